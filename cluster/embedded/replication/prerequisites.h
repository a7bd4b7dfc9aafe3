/* prerequisites.h - determines which data a node must have before it receives a record.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Returns the nodes that must not receive `record` yet, because they have not yet stored the
 * record's chunks, or an earlier transaction intent or historical version of its key. */
QfsNodeSet qfs_prerequisites_missing(QfsCoordinator *c, const QfsRecord *record);
/* Returns the nodes that must not receive `write` yet, because they lack one of its
 * prerequisites. */
QfsNodeSet qfs_write_prerequisites_missing(QfsCoordinator *c, const QfsReplicatedWrite *write);
/* Returns the nodes that still lack a chunk of the large value `id` that was written before
 * sequence number `seq`. */
QfsNodeSet qfs_prerequisite_chunks_missing(QfsCoordinator *c, QfsObjectId id, guint64 seq);
/* Returns the incomplete writes (borrowed) that may have waited until `nodes` had stored `first`,
 * oldest first and perhaps with repetitions. `first` is an incomplete write of chunks, of a
 * transaction intent or of a historical version. A write that also waits for a later intent or
 * historical version is left to that one's reply. The caller frees the array. */
GPtrArray *qfs_write_dependents(const QfsReplicatedWrite *first, QfsNodeSet nodes);
/* Returns TRUE if some record in the write refers to the large value `id`. */
gboolean qfs_write_names(const QfsReplicatedWrite *write, QfsObjectId id);
