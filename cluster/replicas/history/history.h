/* history.h - creating, reading and deleting snapshots, and collecting the versions that they no
 * longer need.
 *
 *   snapshots.c        creates and deletes snapshots
 *   budget.c           decides which automatic snapshots to delete to save disk space
 *   snapshot_record.c  converts between a snapshot and the record that stores it
 *   read.c             serves GET and LIST from a snapshot, and GET from the trash
 *   changes.c          finds the names that have changed since a snapshot
 *   sweep.c            deletes unneeded historical versions and counts the size of the rest
 *   object_sweep.c    does the same for the chunks of those versions
 *
 * cluster/replicas/replication/history_state.h states the invariants and describes how a write
 * preserves history.
 *
 * All functions run inside a coordinator event and never block. Functions that serve a request
 * take ownership of it and report errors in its status. Background work that fails is retried
 * later.
 */
#pragma once

#include "cluster/replicas/replication/history_state.h"

G_BEGIN_DECLS

/* ---- snapshots.c ---- */

void qfs_history_init(QfsCoordinator *c);
void qfs_history_clear(QfsCoordinator *c);
/* Performs the snapshot work that is due: loading, creating and deleting snapshots, and deleting
 * the historical versions that no snapshot needs. */
void qfs_history_consider(QfsCoordinator *c);
/* Adapts to a change of the settings, whose old values are in `previous`. If the history is now
 * disabled, all automatic snapshots are deleted. A shorter retention takes effect with the next
 * automatic snapshot. */
void qfs_history_reconfigure(QfsCoordinator *c, const QfsCoordinatorConfig *previous);
/* Returns TRUE if no work on snapshots or historical versions is pending, or if none can be done
 * at present. */
gboolean qfs_history_is_quiet(const QfsCoordinator *c);
/* Fills in the history fields of `out`. */
void qfs_history_status(const QfsCoordinator *c, QfsEngineStatus *out);
/* Serves a request to list, create, delete, hold or release snapshots. */
void qfs_op_snapshots(QfsCoordinator *c, QfsRequest *request);
/* Returns TRUE if the snapshot taken at sequence number `position` may be missing entries of
 * `dir`, or of any directory if that is NULL, because rows were lost. */
gboolean qfs_history_may_lack(const QfsCoordinator *c, guint64 position, const char *dir);
/* Returns TRUE if enough nodes can be read and written to create or delete snapshots and to
 * delete unneeded historical versions. */
gboolean qfs_history_may_work(const QfsCoordinator *c);
/* Marks the snapshot for deletion, which then proceeds in the background. With `is_urgent`, the
 * deletion and the sweep that frees its disk space are started without the usual delays. */
void qfs_snapshot_delete(QfsCoordinator *c, QfsSnapshotEntry *kept, gboolean is_urgent);
/* Returns TRUE while disk space is being freed: a snapshot is being deleted, an urgent sweep
 * (qfs_sweep_want) has not finished, or large values are queued to be searched for unneeded
 * chunks. */
gboolean qfs_history_is_collecting(const QfsCoordinator *c);

/* Called before each change to the store. Schedules the next automatic snapshot. Before the
 * first change after mounting, also takes a snapshot immediately. */
void qfs_history_before_change(QfsCoordinator *c);
/* Handles the `record_lost` event (listeners.h). `lost` is the record that will replace the
 * unrecoverable one. If the key is that of a marker for lost names, this function notes that existing
 * snapshots may lack entries of its directory, or of any directory if the key is
 * QFS_LOST_FILES_NAME in the root. If the key is that of a snapshot, it schedules a rewrite of the
 * snapshot's record from memory. A snapshot that has not been loaded yet cannot be rewritten, and
 * becomes damaged (QfsSnapshot.is_damaged). */
void qfs_history_record_lost(QfsCoordinator *c, const QfsRecord *lost);
/* Called when data was lost with evicted nodes. Notes that existing snapshots may be missing
 * entries of any directory. */
void qfs_history_keys_lost(QfsCoordinator *c);

/* ---- budget.c ---- */

/* Returns the disk space that automatic snapshots and the trash use, and their budget, which is the space that
 * they may use. The budget is G_MAXUINT64 if no limit applies. */
QfsBudget qfs_budget(const QfsCoordinator *c);
/* If the automatic snapshots exceed their budget, takes the next step towards deleting the oldest
 * of them. QfsBudgetState lists the steps. */
void qfs_budget_consider(QfsCoordinator *c);
/* Gives the trash the part of the budget that the snapshots leave. */
void qfs_budget_before_deletion(QfsCoordinator *c);
/* Called each time that a write lacks disk space. If deleting automatic snapshots or old versions
 * may free some space, notes that a write is waiting for it. While a write waits, the budget is
 * computed as if the disks had no free space. */
void qfs_budget_out_of_space(QfsCoordinator *c);
/* Notes that the deletion of old snapshots has made progress in freeing disk space, and extends
 * the deadlines of the writes that wait for that space. */
void qfs_history_note_progress(QfsCoordinator *c);
/* Returns TRUE if the snapshot is held (QFS_SNAPSHOTS_HOLD) or was read in the last minute. */
gboolean qfs_snapshot_is_in_use(const QfsCoordinator *c, const QfsSnapshotEntry *kept);

/* ---- snapshot_record.c ---- */

/* Returns a new record that stores the snapshot, or a tombstone if the snapshot is being
 * deleted. */
QfsRecord *qfs_snapshot_to_record(const QfsSnapshotEntry *kept, gint64 now_ns);
/* Parses a snapshot's record into a newly allocated QfsSnapshotEntry. A tombstone yields a snapshot
 * that is being deleted. Returns NULL if the key is not that of a snapshot. */
QfsSnapshotEntry *qfs_snapshot_from_record(const QfsRecord *record);
/* Returns TRUE if the record, which may have any key, stores an automatic snapshot. */
gboolean qfs_record_is_automatic_snapshot(const QfsRecord *record);

/* ---- read.c ---- */

/* These functions serve GET and LIST from the snapshot request->snapshot. They fail with QFS_STALE
 * if the snapshot has been deleted, and with QFS_IO if the requested names may have been lost. */
void qfs_op_get_history(QfsCoordinator *c, QfsRequest *request);
void qfs_op_list_history(QfsCoordinator *c, QfsRequest *request);

/* ---- changes.c ---- */

/* Serves a QFS_SNAPSHOTS_CHANGES request. */
void qfs_op_changes(QfsCoordinator *c, QfsRequest *request);

/* ---- sweep.c ---- */

/* Starts or continues a sweep, which deletes the historical versions that no snapshot needs, if
 * one is due. */
void qfs_sweep_consider(QfsCoordinator *c);
void qfs_sweep_stop(QfsCoordinator *c);
/* Requests a sweep for unneeded historical versions because a snapshot has been deleted.
 * `is_urgent` means that a request waits for the disk space. */
void qfs_sweep_want(QfsCoordinator *c, gboolean is_urgent);
/* Adds `bytes` to the disk usage of each snapshot taken between the sequence numbers `birth` and
 * `until`. Does nothing unless a history sweep is running. */
void qfs_sweep_count(QfsCoordinator *c, guint64 birth, guint64 until, guint64 bytes);

/* ---- object_sweep.c ---- */

/* Starts discarding the chunks that no record needs from the large values listed in `objects`
 * (QfsObjectId), and takes ownership of the array. If `counts` is set, the size of the remaining
 * chunks is counted. Only one such sweep may run at a time, and its state is
 * c->history.sweep.of_objects. */
void qfs_object_sweep_start(QfsCoordinator *c, GArray *objects, gboolean counts);
void qfs_object_sweep_stop(QfsCoordinator *c);
/* Called for each write, so that a running search for unneeded chunks also sees the records that
 * are written during the search. */
void qfs_object_sweep_note_write(QfsCoordinator *c, const QfsMessage *message);

G_END_DECLS
