/* snapshot_record.h - stores a snapshot as an ordinary record, so that nodes replicate it like any
 * other.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/replication/history_state.h"

/* Returns a new record that stores the snapshot, or a tombstone if the snapshot is being
 * deleted and is not a discarded one. */
QfsRecord *qfs_snapshot_to_record(const QfsSnapshotEntry *kept, gint64 now_ns);
/* Parses a snapshot's record into a newly allocated QfsSnapshotEntry. A tombstone or a discarded
 * snapshot yields one that is being deleted. Returns NULL if the key is not that of a snapshot. */
QfsSnapshotEntry *qfs_snapshot_from_record(const QfsRecord *record);
/* Returns TRUE if the record, which may have any key, stores an automatic snapshot, or says that
 * one is due. */
gboolean qfs_record_is_automatic_snapshot(const QfsRecord *record);
