/* tombstone_gc.h - collects a tombstone when no older version of its key can exist anywhere.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Starts or resumes a collection of tombstones if one is due and allowed. */
void qfs_tombstone_gc_consider(QfsCoordinator *c);
/* Ends any collection of tombstones, and forgets its progress. */
void qfs_tombstone_gc_stop(QfsCoordinator *c);
/* Returns TRUE if a collection is running, or is about to start or resume. */
gboolean qfs_tombstone_gc_is_active(const QfsCoordinator *c);
/* Returns TRUE if tombstones may be collected, because every node is in sync or evicted and no
 * data is being moved. */
gboolean qfs_tombstone_gc_may_run(const QfsCoordinator *c);
/* Returns a newly allocated description of what the collection of tombstones waits for, or NULL
 * if it only waits for its scheduled time. */
char *qfs_tombstone_gc_reason(const QfsCoordinator *c);
/* Serves an operator's request (QFS_REQUEST_GC) to collect garbage now. */
void qfs_op_gc(QfsCoordinator *c, QfsRequest *request);
/* Notes that the new epoch which the collection may be waiting for has begun. */
void qfs_tombstone_gc_view_adopted(QfsCoordinator *c);

/* The state in c->tombstone_gc. Code in other folders only reads it. */
typedef struct {
  QfsTombstoneGc *run, *interrupted; /* At most one of them is set. */
  gint64 at_us;                      /* Time of the next scheduled collection of tombstones. */
  gboolean is_due;                   /* A collection is running, or is to run as soon as it can. */
  /* TRUE while the tombstone collector waits for the new epoch that it has requested. */
  gboolean wants_epoch;
  /* TRUE if an operator requested the garbage collection, which then ignores the age of
     * tombstones. */
  gboolean forced;
  /* A garbage collection requested by an operator waits until the writes up to this sequence
     * number are durable. */
  guint64 forced_seq;
  /* The last completed collection has examined the tombstones up to this sequence number. */
  guint64 examined_up_to;
  guint64 removed; /* Number of tombstones removed since the last completed collection. */
  guint64 last_removed;
  /* Wall-clock time at which the last garbage collection of tombstones ended, or 0 if none has
     * ended. */
  gint64 last_ms;
} QfsTombstoneGcState;
