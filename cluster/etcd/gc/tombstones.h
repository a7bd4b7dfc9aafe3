/* tombstones.h - one pass over all tombstones, which removes the old ones.
 *
 * A tombstone that keeps the number of a directory stays while there are tombstones in that
 * directory (files.h F4). Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/gc/scan.h"
#include "cluster/etcd/log/commit.h"

G_BEGIN_DECLS

typedef struct {
  guint64 removed; /* since the start */

  /* private */
  gint64 before_ns;
  EtcdScan scan;
  EtcdTxn *batch;
  EtcdFuture *future;
  guint in_future;                  /* tombstones */
  gboolean has_removed, has_failed; /* in this scan */
} EtcdTombstones;

/* Removes those that were made before this time of the wall clock. */
void etcd_tombstones_begin(EtcdTombstones *tombstones, gint64 before_ns);
/* TRUE: no pass is under way. */
gboolean etcd_tombstones_step(EtcdTombstones *tombstones, EtcdCommits *commits);
void etcd_tombstones_clear(EtcdTombstones *tombstones);

G_END_DECLS
