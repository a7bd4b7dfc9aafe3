/* core.h - the bottom of the coordinator: its environment, configuration, log and timer, and
 * pointers to the state of its modules.
 *
 * A file sees a module's state only if it includes that module's header, and it includes no header
 * of a higher folder (tests/unit/test_layers.py). The state of requests/, repair/, rebalance/, gc/
 * and recovery/ is private to each folder. These folders publish the facts that others need in
 * membership/pending_work.h and membership/damage.h. The view, the peers and the plain fields below
 * are shared.
 *
 * Only code in cluster/embedded may include this header. The environment delivers one event at a
 * time, so no field needs a lock. Nothing here blocks or fails.
 */
#pragma once

#include "cluster/embedded/core/config.h"
#include "cluster/embedded/core/listeners.h"
#include "cluster/embedded/core/types.h"
#include "cluster/engine_status.h"
#include "cluster/hybrid_clock.h"

/* Formats one line and passes it to the environment's log. */
void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Logs one line of the trace. The arguments are evaluated only if the environment traces. They must
 * not include the data of a file. */
#define QFS_TRACE(c, ...)                                                                          \
  G_STMT_START {                                                                                   \
    if (G_UNLIKELY((c)->env->traces))                                                              \
      qfs_log(c, G_LOG_LEVEL_DEBUG, __VA_ARGS__);                                                  \
  }                                                                                                \
  G_STMT_END
/* Checks an invariant, in constant time. A violation aborts a test. A real mount logs an error and
 * continues, because the state derives from disks, and an abort could make a store unmountable. */
#define QFS_CHECK(c, condition)                                                                    \
  G_STMT_START {                                                                                   \
    if (G_UNLIKELY(!(condition)))                                                                  \
      qfs_check_failed(c, "%s in %s", #condition, G_STRFUNC);                                      \
  }                                                                                                \
  G_STMT_END
/* Reports a violated invariant as QFS_CHECK does. The formatted text says which one. */
void qfs_check_failed(const QfsCoordinator *c, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Asks the environment to call qfs_coordinator_tick at the monotonic time `at_us`, unless a call at
 * or before that time has already been requested. */
void qfs_wake_at(QfsCoordinator *c, gint64 at_us);
/* Allocates the sequence number of the next write. The write's records and chunks carry this
 * number. */
guint64 qfs_next_seq(QfsCoordinator *c);

/* The nodes store upper bounds (ceilings) for timestamps and file numbers, so that a restart never
 * issues one twice. A new ceiling is this far ahead of the clock or of the last file number. */
#define QFS_CEILING_AHEAD_MS 60000
#define QFS_NUMBERS_AHEAD 65536

/* Limits on the bytes and the number of writes in flight. Further writes wait, so that memory
 * use stays bounded when a node is slow. */
#define QFS_WRITE_BYTES_MAX (32u << 20)
#define QFS_WRITES_MAX 4096

/* The writes that are not yet durable on all their replicas. */
typedef struct {
  GQueue in_flight; /* QfsReplicatedWrite, ordered by sequence number. */
  gsize bytes; /* The payload of the writes that are in flight or kept until they are durable. */
  guint64 n_issued, n_durable; /* Number of writes issued, and number of them that are durable. */
} QfsBacklog;

struct QfsCoordinator {
  QfsEnv *env;
  QfsCoordinatorConfig config;
  const QfsListenerTable *listeners;
  char *failure;
  gboolean closing;
  /* The time at which the environment has been asked to call qfs_coordinator_tick next, or 0 if no
   * call has been requested. */
  gint64 wake_us;
  /* The work that qfs_view_recheck_later and qfs_writes_recheck_later have requested. */
  struct {
    gboolean view, writes;
  } recheck;
  QfsEngineCounters stat;
  /* Numbers of records and chunks copied to nodes whose replicas were damaged. */
  guint64 restored_records, restored_chunks;

  /* ---- membership/ ---- */

  /* Number of entries in use in the array `peer`. The number of nodes that belong to the store
   * is in `view` and may differ. */
  guint n_peers;
  QfsPeer *peer; /* State of each node, indexed by node number from 1 to QFS_NODES_MAX. */
  guint64 next_incarnation;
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
  struct QfsViewState *view_state;
  /* Epoch in which stray rows (rows on nodes that are no longer their replicas) were last
   * removed. */
  guint64 removing_epoch;

  struct QfsAvailability *availability;
  struct QfsProposal *proposal;
  /* The successive sets of in-sync nodes since the in-sync set last equalled the base set (the
   * nodes among which all keys were last fully placed). */
  struct QfsPastSets *past_sets;
  struct QfsRpcState *rpc;
  struct QfsLiveness *liveness;
  struct QfsIdleState *idle;
  struct QfsUndecided *undecided;
  struct QfsPendingWork *work;
  struct QfsDamage *damage;

  /* ---- replication/, cache/ and reads/ ---- */

  guint64 counter;
  guint64 last_seq; /* Last sequence number that qfs_next_seq issued. */
  /* The durable mark. Operations up to this sequence number are durable on all their replicas. */
  guint64 durable_mark;
  gint64 durable_ms; /* QfsNodeMeta.durable_ms of the last sync round of this mount, or 0. */
  QfsHybridClock clock;
  /* The last file number that was issued, and the highest that may be issued. */
  guint64 next_number, number_ceiling;
  gboolean raising_ceiling;
  /* The time of the next attempt to store a new ceiling, after the nodes lacked the space for
   * it. */
  gint64 ceiling_retry_us;

  GQueue ops;     /* Operations in progress (QfsOp), ordered by deadline. */
  GQueue stalled; /* Operations (QfsOp) that cannot proceed now and wait to be resumed. */
  GQueue asks;    /* Reads that wait for nodes (QfsAsk), ordered by id. */
  QfsBacklog backlog;

  struct QfsKeys *keys;
  struct QfsQuota *quota;
  struct QfsHistoryState *history;
  struct QfsWrites *writes;
  struct QfsObjects *chunks;
  struct QfsSyncRound *sync_round;
  struct QfsNewDirectories *new_directories;
  struct QfsRecordCache *record_cache;
  struct QfsDirectoryCache *directory_cache;
  struct QfsPathCache *path_cache;
  struct QfsHedgedReads *reads;

  /* ---- history/ ---- */

  struct QfsHistoryJobs *history_jobs;
  struct QfsSweepState *sweep;
  struct QfsReadViews *read_views;

  /* ---- Private to one folder ---- */

  struct QfsRequestsState *requests;
  struct QfsDirectories *directories;
  struct QfsRemovalTimes *removal_times;
  struct QfsRepairs *repair;
  struct QfsScrubState *scrub;
  struct QfsRebalanceState *rebalance;
  struct QfsStraysState *strays;
  struct QfsTombstoneGcState *tombstone_gc;
  struct QfsChunkGcState *chunk_gc;
  struct QfsRecovery *recovery; /* NULL unless a recovery is running. */
};

/* Returns the environment's monotonic time in microseconds. */
static inline gint64 qfs_now_us(const QfsCoordinator *c) {
  return c->env->now_us(c->env);
}

/* Called after the state of a node or of a job has changed. At the end of the current event, the
 * coordinator checks whether the view must change, and whether a recovery, a catch-up or a move of
 * keys can proceed. Until then the store is not settled (membership/availability.h). */
static inline void qfs_view_recheck_later(QfsCoordinator *c) {
  c->recheck.view = TRUE;
}

/* Called when an obstacle to writes has disappeared, such as a node that was joining or a write
 * that was refused. Once the view has been checked and is stable, the writes in flight are sent or
 * completed as far as possible. */
static inline void qfs_writes_recheck_later(QfsCoordinator *c) {
  c->recheck.writes = TRUE;
  qfs_view_recheck_later(c);
}
