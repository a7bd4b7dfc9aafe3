/* chunk_gc.h - collects orphaned chunk rows, which belong to no record.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

void qfs_chunk_gc_init(QfsCoordinator *c);
/* Requests a run of the chunk collector, after an event that may have left chunk rows that no
 * record refers to. */
void qfs_chunk_gc_want(QfsCoordinator *c);
/* Discards any progress and requests an immediate run, for an operator's command. */
void qfs_chunk_gc_force(QfsCoordinator *c);
/* Starts or continues a run of the chunk collector if one was requested and is possible now. */
void qfs_chunk_gc_consider(QfsCoordinator *c);
/* Ends any run of the chunk collector, and forgets its progress. */
void qfs_chunk_gc_stop(QfsCoordinator *c);
/* Returns TRUE if a run has begun or was requested, and qfs_tombstone_gc_may_run holds. The run may
 * still have to wait for a sync round, for the tombstone collector or for its retry delay. */
gboolean qfs_chunk_gc_is_due(const QfsCoordinator *c);
/* Returns TRUE if a run has begun, or was requested and its retry delay has passed, even if
 * something prevents it from running. */
gboolean qfs_chunk_gc_is_pending(const QfsCoordinator *c);
/* Fills in the chunk_gc members of `out`, and sets tombstone_gc_running if a forced run is due. */
void qfs_chunk_gc_status(const QfsCoordinator *c, QfsEngineStatus *out);
/* Called when nodes may have unknown chunk rows, for example from an abandoned write. Makes the
 * chunk collector forget its finding that all rows below a certain write number belong to
 * records. */
void qfs_chunk_gc_invalidate(QfsCoordinator *c);
/* Requests a run of the chunk collector if a version has many spans (ranges of write numbers).
 * The run proves that the gaps between the ranges contain no chunk rows, so that the ranges can
 * be merged. */
void qfs_chunk_gc_note_spans(QfsCoordinator *c, GBytes *spans);
/* Prevents the current run of the chunk collector from deleting the rows that the records in
 * `message` need. */
void qfs_chunk_gc_note_write(QfsCoordinator *c, const QfsMessage *message);
