/* chunk_gc.h - collects orphaned chunk rows, which belong to no record.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Requests a run of the chunk collector, after an event that may have left chunk rows that no
 * record refers to. */
void qfs_chunk_gc_want(QfsCoordinator *c);
/* Starts or continues a run of the chunk collector if one was requested and is possible now. */
void qfs_chunk_gc_consider(QfsCoordinator *c);
/* Ends any run of the chunk collector, and forgets its progress. */
void qfs_chunk_gc_stop(QfsCoordinator *c);
/* Returns TRUE if the chunk collector is running or could start immediately. */
gboolean qfs_chunk_gc_is_due(const QfsCoordinator *c);
/* Called when nodes may have unknown chunk rows, for example from an abandoned write. Makes the
 * chunk collector forget its finding that all rows below a certain write number belong to
 * records. */
void qfs_chunk_gc_unprove(QfsCoordinator *c);
/* Requests a run of the chunk collector if a version has many spans (ranges of write numbers).
 * The run proves that the gaps between the ranges contain no chunk rows, so that the ranges can
 * be merged. */
void qfs_chunk_gc_note_spans(QfsCoordinator *c, GBytes *spans);
/* Prevents the current run of the chunk collector from deleting the rows that the records in
 * `message` need. */
void qfs_chunk_gc_note_write(QfsCoordinator *c, const QfsMessage *message);

/* The state in c->chunk_gc. Code in other folders only reads it. */
typedef struct {
  QfsChunkGc *run; /* The collection that has begun, even while it is interrupted, or NULL. */
  gboolean wanted; /* A further collection is needed. */
  /* TRUE if an operator's command requested the garbage collection of chunks and waits for it
     * to end. */
  gboolean forced;
  guint64 seq;   /* A collection starts or resumes when this sequence number is durable. */
  guint retries; /* Number of consecutive collections that have skipped something. */
  gint64 at_us;  /* Earliest time at which the next collection of chunks may start. */
  guint64 runs;  /* Number of collections of chunks that completed without skipping anything. */
  guint64 last_removed;
  /* All chunk rows with write numbers below this one are known to belong to records. */
  guint64 proven;
  /* TRUE if a garbage collection of chunks has ended and its result, `proof`, has not yet been
     * copied to `proven`. */
  gboolean proving;
  /* The next value of `proven`. It takes effect when all nodes know that proof_seq is durable. */
  guint64 proof;
  guint64 proof_seq;
} QfsChunkGcState;
