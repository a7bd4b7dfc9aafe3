/* core.h - the bottom of the coordinator: its environment, configuration, log and timer, and the
 * memory of its modules.
 *
 * A module declares the struct of its state in its own header, and only the module's folder
 * assigns to it (tests/unit/test_layers.py). The view, the peers and the other plain fields are
 * shared.
 *
 * Only code in cluster/embedded may include this header. The
 * environment delivers one event at a time, so no field needs a lock. Nothing here blocks or fails.
 */
#pragma once

#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/cache/record_cache.h"
#include "cluster/embedded/coordinator.h"
#include "cluster/embedded/core/listeners.h"
#include "cluster/embedded/gc/chunk_gc.h"
#include "cluster/embedded/gc/tombstone_gc.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/idle.h"
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/protocol/placement.h"
#include "cluster/embedded/reads/hedged_reads.h"
#include "cluster/embedded/rebalance/rebalance.h"
#include "cluster/embedded/rebalance/resize.h"
#include "cluster/embedded/rebalance/strays.h"
#include "cluster/embedded/repair/repair.h"
#include "cluster/embedded/repair/scrub.h"
#include "cluster/embedded/replication/history_state.h"
#include "cluster/embedded/replication/key.h"
#include "cluster/embedded/replication/new_directories.h"
#include "cluster/embedded/replication/object.h"
#include "cluster/embedded/replication/quota.h"
#include "cluster/embedded/replication/sync_round.h"
#include "cluster/embedded/replication/write.h"
#include "cluster/embedded/requests/directories.h"
#include "cluster/embedded/requests/tree_order.h"
#include "cluster/hybrid_clock.h"
#include "cluster/layout.h"

/* Formats one line and passes it to the environment's log. */
void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Asks the environment to call qfs_coordinator_tick at the monotonic time `at_us`, unless an
 * earlier call has already been requested. */
void qfs_wake_at(QfsCoordinator *c, gint64 at_us);
/* Allocates the sequence number of the next write. The write's records and chunks carry this
 * number. */
guint64 qfs_next_seq(QfsCoordinator *c);

struct QfsCoordinator {
  QfsEnv *env;
  QfsCoordinatorConfig config;
  const QfsListenerTable *listeners;
  char *failure;
  gboolean closing;
  /* Time for which the next timer event has been requested from the environment, or 0 if none
   * has been requested. */
  gint64 wake_us;
  QfsEngineCounters stat;

  /* ---- membership/ ---- */

  /* Number of entries in use in the array `peer`. The number of nodes that belong to the store
   * is in `view` and may differ. */
  guint n_peers;
  QfsPeer peer[QFS_NODES_MAX + 1]; /* State of each node, indexed by node number from 1. */
  guint64 next_incarnation;
  /* TRUE if a node was lost while it was catching up. Writes that waited only for that node may
   * now be complete. */
  gboolean joiner_lost;
  /* Nodes that have, since the last sync round, lacked the disk space even to update their
   * metadata or to remove a row. */
  QfsNodeSet full;
  /* Nodes that stay in service despite their full disks, because the other nodes would be too
   * few without them. */
  QfsNodeSet stays_full;
  /* Evicted nodes that have already been reported to the config.lost callback. */
  QfsNodeSet losses_reported;

  /* The current cluster view (membership and in-sync set), which a majority of the nodes has on
   * stable storage. */
  QfsView view;
  QfsViews views;
  /* TRUE if the state of a node has changed, so that after_event must check whether the set
   * of in-sync nodes has to change. Any module may set it. */
  gboolean view_dirty;
  /* Epoch in which stray rows (rows on nodes that are no longer their replicas) were last
   * removed. */
  guint64 removing_epoch;

  QfsAvailability availability;
  QfsProposal proposal;
  /* The successive sets of in-sync nodes since the in-sync set last equalled the base set (the
   * nodes among which all keys were last fully placed). */
  QfsPhase phase;
  QfsRpcState rpc;
  QfsLiveness liveness;
  QfsIdleState idle;
  QfsUndecided undecided;

  /* ---- replication/ ---- */

  guint64 counter;
  guint64 last_seq; /* Last sequence number that qfs_next_seq issued. */
  /* The durable mark. Operations up to this sequence number are durable on all their replicas. */
  guint64 durable_mark;
  QfsHybridClock clock;
  /* The last file number that was issued, and the highest that may be issued. */
  guint64 next_number, number_ceiling;
  gboolean raising_ceiling;

  GQueue ops;       /* Operations in progress (QfsOp), ordered by deadline. */
  GQueue stalled;   /* Operations (QfsOp) that cannot proceed now and wait to be resumed. */
  GHashTable *keys; /* Maps a key to its in-memory state (QfsKey). */
  guint64 key_counters[QFS_KEY_COUNTERS];
  QfsQuota quota;
  QfsHistoryState history;

  QfsWrites writes;

  QfsRecordCache record_cache;
  QfsDirectoryCache directory_cache;
  QfsNewDirectories new_directories;

  QfsObjects chunks;
  QfsHedgedReads reads;
  QfsSyncRound sync_round;

  /* ---- requests/ ---- */

  /* Operator commands on nodes (QfsOp of QFS_REQUEST_NODE) that wait to complete. */
  GQueue node_ops;

  QfsDirectories directories;
  QfsTreeOrder tree;

  /* ---- gc/ ---- */

  QfsTombstoneGcState tombstone_gc;
  QfsChunkGcState chunk_gc;

  /* ---- rebalance/ ---- */

  QfsRebalanceState rebalance;
  QfsStraysState strays;
  QfsResizeState resize;

  /* ---- repair/ ---- */

  QfsRepairs repair;
  QfsScrub *scrub;            /* The scrub in progress, or NULL. */
  QfsScrubRange *scrub_range; /* The range of rows that the scrub is comparing. */
  QfsScrubState scrub_state;
  QfsJobState jobs[QFS_JOBS];
  /* Maps the number of each directory that a power failure may have lost to one recovered
   * QfsRecord in it. NULL if there is nothing to check. */
  GHashTable *recovered_children;

  /* ---- recovery/ ---- */

  QfsRecovery *recovery;
  /* Nodes from which recovery has already read the operations that were not yet known to be
   * durable. */
  QfsNodeSet seen;
  /* TRUE if the eviction of a node has made unavailable keys available again. Recovery must then
   * run again to decide what happens to the rows that were kept for those keys. */
  gboolean recover_again;
  QfsNodeSet waits_logged; /* Missing nodes that the log has already named as being waited for. */
  /* The nodes that were missing when the last recovery stopped at a discarded row, or 0. It is
   * tried again when that set changes or is evicted (rule DS3 in recovery/degraded_start.c). */
  QfsNodeSet degraded_start_lacked;
  /* Numbers of records and chunks copied to nodes whose replicas were damaged. */
  guint64 restored_records, restored_chunks;
};

/* Returns the environment's monotonic time in microseconds. */
static inline gint64 qfs_now_us(const QfsCoordinator *c) {
  return c->env->now_us(c->env);
}
