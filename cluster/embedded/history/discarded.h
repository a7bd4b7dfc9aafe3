/* discarded.h - remembers the automatic snapshots that were deleted before they expired.
 *
 * The budget, `gc --history` and `history=0` *discard* snapshots. A discarded snapshot keeps its
 * record, but no data, until it would have expired. The record has two purposes:
 *
 * - A lookup by time would find an older snapshot in its place, which may be far older than the
 *   user expects (QfsSnapshot.gap_s).
 * - Trash entries age by the snapshots that follow them, and may outlive those snapshots.
 *
 * All functions run inside a coordinator event, never block and cannot fail. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/replication/history_state.h"

/* Takes ownership of a discarded snapshot whose deletion is on stable storage. */
void qfs_discarded_add(QfsCoordinator *c, QfsSnapshotEntry *entry);
/* Returns QfsSnapshot.gap_s for the snapshot at `position`. The next readable snapshot is at
 * `next`, which is G_MAXUINT64 if there is none. */
gint64 qfs_discarded_gap(const QfsCoordinator *c, guint64 position, guint64 next);
/* Deletes the records of the snapshots that would have expired now that `newest` is readable. */
void qfs_discarded_expire(QfsCoordinator *c, const QfsSnapshotEntry *newest);
/* Deletes the records that neither a snapshot nor a trash entry precedes. */
void qfs_discarded_prune(QfsCoordinator *c);
