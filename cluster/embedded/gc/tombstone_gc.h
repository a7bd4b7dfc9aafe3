/* tombstone_gc.h - collects a tombstone when no older version of its key can exist anywhere.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

void qfs_tombstone_gc_init(QfsCoordinator *c);
/* Starts or resumes a collection of tombstones if one is due and allowed. */
void qfs_tombstone_gc_consider(QfsCoordinator *c);
/* Like qfs_tombstone_gc_consider, but cheap enough to call after every event. It may miss a
 * scheduled collection. */
void qfs_tombstone_gc_poll(QfsCoordinator *c);
/* Ends any collection of tombstones, and forgets its progress. */
void qfs_tombstone_gc_stop(QfsCoordinator *c);
/* Returns TRUE if a collection is running, due or requested, even if something prevents it. */
gboolean qfs_tombstone_gc_is_pending(const QfsCoordinator *c);
/* Fills in the members of `out` that describe the collection of tombstones and of chunks. */
void qfs_gc_status(const QfsCoordinator *c, QfsEngineStatus *out);
/* Returns TRUE if a collection is running, or is about to start or resume. */
gboolean qfs_tombstone_gc_is_active(const QfsCoordinator *c);
/* Returns TRUE if tombstones may be collected: the store accepts writes and is not closing, every
 * node is in sync or evicted and closed, no view change or move of data is pending, and no record
 * awaits a repair. */
gboolean qfs_tombstone_gc_may_run(const QfsCoordinator *c);
/* Returns a newly allocated description of what the collection of tombstones waits for, or NULL
 * if it only waits for its scheduled time. */
char *qfs_tombstone_gc_reason(const QfsCoordinator *c);
/* Serves an operator's request (QFS_REQUEST_GC) to collect garbage now. */
void qfs_op_gc(QfsCoordinator *c, QfsRequest *request);
/* Starts an early purge of the oldest tombstones of `node`, regardless of their grace period, unless one
 * is under way. Returns FALSE if none can run, or if one has achieved nothing since `since_us`. */
gboolean qfs_tombstone_gc_make_space(QfsCoordinator *c, guint node, gint64 since_us);
/* Notes that the new epoch which the collection may be waiting for has begun. */
void qfs_tombstone_gc_view_adopted(QfsCoordinator *c);
