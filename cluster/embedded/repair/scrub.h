/* scrub.h - checks that all replicas of every key have the same data (anti-entropy).
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/membership/peer.h"

/* The passes of a scrub. It verifies the pages of each node's database, compares the records,
 * compares the names of the chunk rows, and finally verifies the chunk data on each node. */
typedef enum {
  QFS_SCRUB_PAGES,
  QFS_SCRUB_RECORDS,
  QFS_SCRUB_CHUNKS,
  QFS_SCRUB_DATA,
  QFS_SCRUB_OVER
} QfsScrubPass;
typedef struct {
  QfsScrubPass pass;
  /* While the scrub compares records: the last key that has been compared, or NULL at the start. */
  char *key;
  /* While the scrub compares or verifies chunks: the last chunk row that has been handled. At
   * the start, its object ID is unset. */
  QfsChunk chunk;
  guint node; /* While the scrub verifies pages or chunk data: the node that is being read. */
} QfsScrubPlace;
/* How far the comparison before a move had got when one of its nodes left. */
typedef struct {
  QfsNodeSet nodes; /* The in-sync set at that time, or 0 if there is no such comparison. */
  QfsScrubPlace at;
  guint64 check, rows, base_epoch;
  guint64 damage; /* The number of rows that had been found corrupt or repaired. */
} QfsMovePlace;
/* The state of the comparison that must end before keys move to other nodes. */
typedef enum { QFS_MOVE_CHECK_NONE, QFS_MOVE_CHECK_WANTED, QFS_MOVE_CHECK_DONE } QfsMoveCheck;
typedef struct {
  QfsMoveCheck move_check;                    /* While it is wanted, no other scrub runs. */
  QfsMovePlace move_place[QFS_NODES_MAX + 1]; /* Indexed by the number of nodes. */
  /* `forced` is set if an operator has requested a scrub, and `forced_verify` if that scrub must
   * also verify all data. */
  gboolean forced, forced_verify;
  gboolean due;           /* A scheduled scrub is due. */
  gboolean compare;       /* A comparison of the replicas is due because a node has returned. */
  gboolean compare_again; /* The node has returned after the current scrub began. */
  /* Nodes have been evicted since the last complete scrub, so directories may be lost. */
  gboolean lost;
  /* A stray row may be the last intact copy of a row that only a comparison of all nodes will find,
   * because the list of damaged rows is bounded. */
  gboolean needs_strays;
  guint64 recreated_logged; /* Number of recreated directories that have been logged. */
  gint64 at_us;             /* Time of the next scheduled scrub. */
  /* `resumes` is set if a scrub was interrupted and will continue from the row saved in `at`.
   * `verifying` is set if that scrub verifies all data. */
  gboolean resumes, verifying;
  QfsScrubPlace at;
  guint64 rows; /* Number of rows examined in the current scrub. */
  /* Identifies the current scrub's check of the databases, which outlasts interruptions. */
  guint64 check;
  guint64 checked_pages;     /* The pages that this check has read so far on its current node. */
  gboolean has_unnamed_loss; /* A salvage has reported a possible loss since the last scrub. */
  guint64 bad_before, repaired_before;
  guint64 runs;   /* Number of completed scrubs. */
  gint64 last_ms; /* Wall-clock time at which the last scrub ended, or 0 if none has. */
  /* Wall-clock time at which the last scrub that verified all data ended, even before a restart. */
  gint64 scrubbed_ms;
  gboolean last_verified;
  guint64 last_bad, last_repaired, last_lost, last_lost_history;
} QfsScrubState;
/* Starts or continues a scrub if one is due and possible. */
void qfs_scrub_consider(QfsCoordinator *c);
/* Schedules the next scrub again after the interval has changed. A running scrub continues. */
void qfs_scrub_reschedule(QfsCoordinator *c);
/* Suspends the running scrub, which later resumes where it stopped. */
void qfs_scrub_stop(QfsCoordinator *c);
void qfs_scrub_clear(QfsCoordinator *c);
/* Starts the comparison that precedes a move of keys, or resumes it at move_place. It checks each
 * node's database, compares the current replicas with each other and with the future replicas of a running
 * rebalance, and repairs all differences. move_check then becomes QFS_MOVE_CHECK_DONE. */
void qfs_scrub_begin_move_check(QfsCoordinator *c);
/* Cancels that comparison, or forgets its result. */
void qfs_scrub_end_move_check(QfsCoordinator *c);
/* Saves the place of that comparison, so that it can resume there when the node is back. */
void qfs_scrub_node_leaving(QfsCoordinator *c, QfsPeer *peer);
/* Forgets the saved place if the view is that of a recovery. */
void qfs_scrub_view_proposed(QfsCoordinator *c);
/* Forgets a place that was saved for the current in-sync set, because a new move begins. */
void qfs_scrub_forget_move_place(QfsCoordinator *c);
/* Saves how far the in-sync nodes have been compared for a move, unless damage is pending. */
void qfs_scrub_save_move_place(QfsCoordinator *c);
/* Schedules a comparison of the replicas after a node is back in sync, unless the node was merely
 * stopped or slow and no damage is pending. */
void qfs_scrub_after_return(QfsCoordinator *c, QfsPeer *peer);
/* Called after data was lost. Schedules a new comparison of all rows from the beginning, which
 * also recreates lost directories. */
void qfs_scrub_after_loss(QfsCoordinator *c);
/* Returns a static text that names the condition a running or requested scrub is waiting for, or
 * NULL if it is not waiting. */
const char *qfs_scrub_reason(const QfsCoordinator *c);
/* Returns a new description of what a scrub of any kind is waiting for, or NULL if that is unknown. */
char *qfs_scrub_stall_reason(const QfsCoordinator *c);
/* Returns the progress of the current scrub in percent. */
guint qfs_scrub_progress(const QfsCoordinator *c);
/* Serves an operator's request for a scrub. The request is answered at once, and the scrub runs
 * in the background. */
void qfs_op_scrub(QfsCoordinator *c, QfsRequest *request);
/* Advances the scrub after a range of rows has been compared. `end` is the last row of the
 * range, or NULL if the current pass is complete. */
void qfs_scrub_range_done(QfsCoordinator *c, const QfsScrubPlace *end);
/* Returns TRUE if the scrub may continue. Otherwise interrupts the scrub and returns FALSE. */
gboolean qfs_scrub_may_continue(QfsCoordinator *c);
/* Suspends the running scrub and schedules an attempt to resume it. */
void qfs_scrub_interrupt(QfsCoordinator *c);
/* Takes the time of the last scrub from the configuration. */
void qfs_scrub_init(QfsCoordinator *c);
/* Makes the next scrub look for lost directories if the store has started with evicted nodes. */
void qfs_scrub_after_recovery(QfsCoordinator *c);
