/* history.h - creates and deletes snapshots.
 *
 * replication/history_state.h states the invariants and describes how a write preserves history. A
 * function that serves a request takes ownership of it and reports errors in its status. Background
 * work that fails is retried later. All functions run inside a coordinator event and never block.
 */
#pragma once

#include "cluster/embedded/core/config.h"
#include "cluster/embedded/core/types.h"
#include "cluster/embedded/replication/history_state.h"

void qfs_history_init(QfsCoordinator *c);
void qfs_history_clear(QfsCoordinator *c);
/* Performs the snapshot work that is due: loading, creating and deleting snapshots, and deleting
 * the historical versions that no snapshot needs. */
void qfs_history_consider(QfsCoordinator *c);
/* Adapts to a change of the settings, whose old values are in `previous`. If the history is now
 * disabled, all automatic snapshots are deleted. A shorter retention also applies to the existing
 * ones. */
void qfs_history_reconfigure(QfsCoordinator *c, const QfsCoordinatorConfig *previous);
/* Returns TRUE if no work on snapshots or historical versions is pending, or if none can be done at
 * present. During a shutdown, a pending sweep (sweep.h) does not count. */
gboolean qfs_history_is_quiet(const QfsCoordinator *c);
/* Fills in the history fields of `out`. */
void qfs_history_status(const QfsCoordinator *c, QfsEngineStatus *out);
/* Serves a SNAPSHOTS request with any QfsSnapshotAction, such as listing, creating or deleting
 * snapshots. */
void qfs_op_snapshots(QfsCoordinator *c, QfsRequest *request);
/* Takes the automatic snapshot that is pending, if there are a quorum and space for it. Called when
 * the shutdown begins. */
void qfs_history_close(QfsCoordinator *c);

/* Called before each change to the store. Schedules the next automatic snapshot, and records that
 * it is due (discarded.h). Before the first change after mounting, or after the history was deleted
 * or enabled, also takes a snapshot immediately if that is possible. */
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
