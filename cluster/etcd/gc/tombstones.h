/* tombstones.h - a pass over all tombstones that removes the expired ones.
 *
 * A tombstone that preserves the number of a directory stays as long as that directory contains
 * tombstones. Otherwise a write with an old timestamp could restore a key that was deleted in
 * it.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/gc/scan.h"
#include "cluster/etcd/log/commit.h"

G_BEGIN_DECLS

typedef struct {
  guint64 removed; /* Number of tombstones removed since the store was mounted. */

  /* The remaining fields are private to tombstones.c. */
  gint64 before_ns;
  EtcdScan scan;
  EtcdTxn *batch;
  EtcdFuture *future;
  guint in_future; /* Number of tombstones that the in-flight commit deletes. */
  /* `has_removed` is TRUE if the current scan has deleted any tombstone, and `has_failed` is
   * TRUE if any of its deletions has failed. */
  gboolean has_removed, has_failed;
} EtcdTombstones;

/* Starts a pass that removes the tombstones created before the wall-clock time `before_ns`. */
void etcd_tombstones_begin(EtcdTombstones *tombstones, gint64 before_ns);
/* Advances the current pass over the tombstones. Returns TRUE if no pass is in progress, or if
 * etcd is too full to grant a session. */
gboolean etcd_tombstones_step(EtcdTombstones *tombstones, EtcdCommits *commits);
/* Abandons the current pass and frees its memory. */
void etcd_tombstones_clear(EtcdTombstones *tombstones);

G_END_DECLS
