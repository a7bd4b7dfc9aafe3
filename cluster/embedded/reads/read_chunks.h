/* read_chunks.h - reads the chunks of a large value from one replica, and has a second replica
 * confirm them.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/reads/hedged_reads.h"

typedef struct {
  QfsRecord *record;
  guint64 index;
  guint count;
  QfsNodeSet nodes, bad_at;
  QfsReadDone done;
  gpointer data;
} QfsChunkReadArgs;

/* Reads `count` chunks of the version `record`, starting at `index`, from one of `nodes`. The nodes
 * in `bad_at` are avoided if possible. A lost disk write can hide rows on one node, so a second
 * node, if available, is asked for newer rows unless every chunk comes from the version's last
 * write. The result has the newest copy of each chunk, or NULL if none of the nodes that answered
 * has one. NULL normally means a hole. If the value has no holes (qfs_record_is_dense), all
 * available nodes are asked, and NULL means that the chunk was discarded or lost. `done` is called
 * once, and not before this function returns. */
void qfs_chunks_read(QfsCoordinator *c, const QfsChunkReadArgs *args);
