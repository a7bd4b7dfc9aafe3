/* discarded.h - remembers the automatic snapshots that were deleted before they expired, or that
 * were due and have not been taken.
 *
 * The budget, `gc --history` and `history=0` *discard* snapshots. A discarded snapshot keeps its
 * record, but no data, until it would have expired. The record has two purposes:
 *
 * - A lookup by time would find an older snapshot in its place, which may be far older than the
 *   user expects (QfsSnapshot.gap_s).
 * - Trash entries age by the snapshots that follow them, and may outlive those snapshots.
 *
 * A snapshot that is *due* gets the same kind of record, with the time at which it is due. That
 * record is sent just before the first change after a snapshot, and deleted once an automatic
 * snapshot has been taken in time. Whatever prevents that snapshot, be it a crash, a full disk or
 * `history=0`, therefore leaves a gap without having to write anything.
 *
 * All functions run inside a coordinator event, never block and cannot fail. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/replication/history_state.h"

/* Takes ownership of a discarded snapshot whose deletion is on stable storage. */
void qfs_discarded_add(QfsCoordinator *c, QfsSnapshotEntry *entry);
/* Records that an automatic snapshot is due. Does nothing if a gap has already been recorded since
 * the newest snapshot, or if the store has no snapshot. Must be called before a change gets its
 * sequence number. */
void qfs_discarded_note_change(QfsCoordinator *c);
/* Called once the snapshots are loaded. A crash may have kept a change but lost the record, sent
 * just before it, that a snapshot was due. Unless the store was idle when it stopped, this function
 * therefore assumes that a change directly followed the last snapshot. */
void qfs_discarded_note_start(QfsCoordinator *c);
/* Called when the snapshot interval changes by `longer_ms`, which may be negative. Shifts each due
 * time that is still in the future by that amount. */
void qfs_discarded_postpone(QfsCoordinator *c, gint64 longer_ms);
/* Writes the records of due snapshots that could not be written so far, if that is possible now. */
void qfs_discarded_store(QfsCoordinator *c);
/* Deletes the records that say that a snapshot is due, if `taken` was in time for them. Called as
 * soon as the record of `taken` has been sent, so that one sync round covers it and the deletions.
 * If a crash keeps the deletions but loses that record, qfs_discarded_note_start restores the
 * gap. */
void qfs_discarded_note_taken(QfsCoordinator *c, const QfsSnapshotEntry *taken);
/* Returns the wall-clock time of the first automatic snapshot between the positions `position` and
 * `next` that is discarded, due, or stored but not yet readable. Returns 0 if there is none. */
gint64 qfs_discarded_gap(const QfsCoordinator *c, guint64 position, guint64 next);
/* Deletes the records of the snapshots that would have expired now that `newest` is readable. */
void qfs_discarded_expire(QfsCoordinator *c, const QfsSnapshotEntry *newest);
/* Deletes the records that are older than all snapshots and all trash entries, and so are no longer
 * needed. With `history=0` no record expires, so this also deletes all but the first of the records
 * between two snapshots: one is enough to show the gap. */
void qfs_discarded_prune(QfsCoordinator *c);
