/* scrub.h - checks that all replicas of every key have the same data (anti-entropy).
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Starts or continues a scrub if one is due and possible. */
void qfs_scrub_consider(QfsCoordinator *c);
/* Like qfs_scrub_consider, but ignores the schedule. It is cheap enough to follow every event. */
void qfs_scrub_poll(QfsCoordinator *c);
/* Returns TRUE if a scrub or a comparison of any kind is running, interrupted or due. */
gboolean qfs_scrub_is_pending(const QfsCoordinator *c);
/* Returns TRUE if a stray row may be the last intact copy of a damaged row that a scrub has yet to
 * find. */
gboolean qfs_scrub_needs_strays(const QfsCoordinator *c);
/* Returns TRUE if a comparison of the replicas is due, for example because a node has returned. */
gboolean qfs_scrub_comparison_is_due(const QfsCoordinator *c);
/* Returns the number of scrubs that have completed since the store was mounted. */
guint64 qfs_scrub_count(const QfsCoordinator *c);
/* Fills in the members of `out` whose names begin with "scrub". */
void qfs_scrub_status(const QfsCoordinator *c, QfsEngineStatus *out);
/* Schedules the next scrub again after the interval has changed. A running scrub continues. */
void qfs_scrub_reschedule(QfsCoordinator *c);
void qfs_scrub_clear(QfsCoordinator *c);
/* Starts the comparison that precedes a move of keys, or resumes a saved one. It compares the
 * current replicas with each other and with the future replicas of a running
 * rebalance, and repairs all differences. move_check then becomes QFS_MOVE_CHECK_DONE. */
void qfs_scrub_begin_move_check(QfsCoordinator *c);
/* Returns the progress of the comparison before a move, in percent. */
guint qfs_scrub_move_check_progress(const QfsCoordinator *c);
/* Cancels the comparison before a move, or forgets its result. */
void qfs_scrub_end_move_check(QfsCoordinator *c);
/* Saves how far the comparison before a move has got, so that it can resume there when the leaving
 * node is back. */
void qfs_scrub_node_leaving(QfsCoordinator *c, QfsPeer *peer);
/* Forgets the saved progress of the comparisons before a move if a recovery has proposed the
 * view. */
void qfs_scrub_view_proposed(QfsCoordinator *c);
/* Called when a new move of keys begins. Forgets how far the current in-sync nodes were compared
 * for an earlier move. */
void qfs_scrub_forget_move_place(QfsCoordinator *c);
/* Saves how far the in-sync nodes have been compared for a move, unless damage is pending. */
void qfs_scrub_save_move_place(QfsCoordinator *c);
/* Schedules a comparison of the replicas after a node is back in sync, unless the node was merely
 * stopped or slow and no damage is pending. */
void qfs_scrub_after_return(QfsCoordinator *c, QfsPeer *peer);
/* Called after data was lost. Schedules a new comparison of all rows from the beginning, which
 * also recreates lost directories. */
void qfs_scrub_after_loss(QfsCoordinator *c);
/* Reports that any file may be missing or outdated because of `nodes`: in the status, and as the
 * result of every scrub up to the next one that the operator requests. Schedules a comparison. */
void qfs_scrub_note_possible_loss(QfsCoordinator *c, QfsNodeSet nodes);
/* Returns a new description of what a scrub of any kind is waiting for, or NULL if that is unknown. */
char *qfs_scrub_stall_reason(const QfsCoordinator *c);
/* Serves an operator's request for a scrub. The request is answered at once, and the scrub runs
 * in the background. */
void qfs_op_scrub(QfsCoordinator *c, QfsRequest *request);
/* Takes the time of the last scrub from the configuration. */
void qfs_scrub_init(QfsCoordinator *c);
/* Makes the next scrub look for lost directories if the store has started with evicted nodes. */
void qfs_scrub_after_recovery(QfsCoordinator *c);
