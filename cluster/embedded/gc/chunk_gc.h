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
/* Aborts the current run of the chunk collector, if there is one. */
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
/* Prevents the current run of the chunk collector from deleting the large values that the
 * records or chunks in `message` refer to. */
void qfs_chunk_gc_note_write(QfsCoordinator *c, const QfsMessage *message);

/* The state in c->chunk_gc. Code in other folders only reads it. */
typedef struct {
  QfsChunkGc *run;
  gboolean wanted;
  /* TRUE if an operator's command requested the garbage collection of chunks and waits for it
     * to end. */
  gboolean forced;
  guint64 seq;  /* The next collection of chunks waits until this sequence number is durable. */
  gint64 at_us; /* Earliest time at which the next collection of chunks may start. */
  guint64 runs; /* Number of collections of chunks that completed without skipping anything. */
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
