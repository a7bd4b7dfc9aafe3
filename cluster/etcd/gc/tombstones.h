/* tombstones.h - a pass over all tombstones that removes the expired ones.
 *
 * A tombstone that preserves the number of a directory stays as long as that directory contains
 * tombstones. Otherwise a write with an old timestamp could restore a key that was deleted in
 * it.
 *
 * A key that is created again must get a higher timestamp than its purged tombstone had. The
 * commit that removes a tombstone therefore raises ETCD_CLOCK_FLOOR to at least its timestamp,
 * unless that is an explicit timestamp in the future (the rule on explicit timestamps in
 * cluster/hybrid_clock.h).
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/gc/guard.h"
#include "cluster/etcd/gc/scan.h"
#include "cluster/etcd/session/commit.h"

/* Statistics of the tombstones that a pass has kept. */
typedef struct {
  guint64 count, bytes; /* `bytes` estimates their size in etcd. */
  double mean_revision;
} EtcdKeptTombstones;

/* A transaction that deletes tombstones, with what it must record about them. */
typedef struct {
  EtcdTxn *txn;
  /* The highest timestamp of these tombstones that may have come from a clock. */
  guint64 timestamp;
  gint64 early_ns; /* The latest deletion time of a tombstone that has not expired, or 0. */
} EtcdPurge;

typedef struct {
  guint64 removed;         /* Number of tombstones removed since the store was mounted. */
  EtcdKeptTombstones kept; /* Describes the current or the last pass. */

  /* The remaining fields are private to tombstones.c. */
  EtcdGuard guard;
  gint64 before_ns, revision_max;
  EtcdScan scan;
  EtcdPurge batch;
  EtcdFuture *future;
  guint in_future; /* Number of tombstones that the in-flight commit deletes. */
  /* `has_removed` is TRUE if the current scan has deleted any tombstone, and `has_failed` is
   * TRUE if any of its deletions has failed. */
  gboolean has_removed, has_failed;
} EtcdTombstones;

/* Starts a pass that removes the tombstones whose ctime is before `before_ns`, and also those that
 * were written at or before `revision_max`. The latter count as purged early, unless `before_ns` is
 * 0. The pass removes none once `guard` fails. */
void etcd_tombstones_begin(EtcdTombstones *tombstones, EtcdGuard guard, gint64 before_ns,
                           gint64 revision_max);
/* Advances the current pass over the tombstones. Returns TRUE if no pass is in progress. While the
 * session cannot write, the pass pauses, and the result is TRUE only if the reason is a full
 * etcd. */
gboolean etcd_tombstones_step(EtcdTombstones *tombstones, EtcdCommits *commits);
/* Abandons the current pass and frees its memory. */
void etcd_tombstones_clear(EtcdTombstones *tombstones);
