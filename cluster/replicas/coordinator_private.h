/* coordinator_private.h - the coordinator's state, grouped by the module that owns it.
 *
 * Only code in cluster/replicas may include this header. coordinator.h states the invariants.
 * The environment delivers one event at a time, so no field needs a lock. Nothing here blocks or
 * fails.
 */
#pragma once

#include "cluster/hybrid_clock.h"
#include "cluster/layout.h"
#include "cluster/replicas/coordinator.h"
#include "cluster/replicas/history/history.h"
#include "cluster/replicas/listeners.h"
#include "cluster/replicas/membership/peer.h"
#include "cluster/replicas/membership/view.h"
#include "cluster/replicas/protocol/placement.h"
#include "cluster/replicas/rebalance/rebalance.h"
#include "cluster/replicas/recovery/start.h"
#include "cluster/replicas/repair/repair.h"
#include "cluster/replicas/replication/directory_cache.h"
#include "cluster/replicas/replication/disk_space.h"
#include "cluster/replicas/replication/hedged_reads.h"
#include "cluster/replicas/replication/key.h"
#include "cluster/replicas/replication/object.h"
#include "cluster/replicas/replication/quota.h"
#include "cluster/replicas/replication/write.h"
#include "cluster/replicas/requests/directories.h"
#include "cluster/replicas/requests/requests.h"

G_BEGIN_DECLS

/* Formats one line and passes it to the environment's log. */
void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Asks the environment to call qfs_coordinator_tick at the monotonic time `at_us`, unless an
 * earlier call has already been requested. */
void qfs_wake_at(QfsCoordinator *c, gint64 at_us);
/* Runs the follow-up work that may be needed after any event, such as updating the set of
 * in-sync nodes and collecting garbage. */
void qfs_after_event(QfsCoordinator *c);

struct QfsCoordinator {
  QfsEnv *env;
  QfsCoordinatorConfig config;
  char *failure;
  gboolean serving, closing;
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
  gboolean view_known;
  /* TRUE if this coordinator saw a majority of the nodes store the current cluster view. FALSE
   * if the view was only chosen from the views found on the nodes at startup. */
  gboolean view_proven;
  /* TRUE unless a change of the cluster view (membership and in-sync set) is in progress. */
  gboolean view_stable;
  /* TRUE if some nodes may have promised to follow a newer epoch than the current one, so that
   * they would refuse this coordinator's requests. */
  gboolean view_stale;
  /* TRUE if the state of a node has changed, so that qfs_after_event must check whether the set
   * of in-sync nodes has to change. */
  gboolean view_dirty;
  /* TRUE if a majority of the nodes responds and enough nodes are in sync to form a valid
   * cluster view. */
  gboolean quorum;
  gint64 view_changed_us; /* Time at which the in-sync set last changed. */
  /* Epoch in which the current node count, replica count and base set (the nodes among which all
   * keys were last fully placed) took effect. */
  guint64 base_epoch;
  /* Operations with a sequence number above this value were sent while the current set of
   * in-sync nodes was in effect. */
  guint64 set_after;
  guint64 chosen_epoch; /* Epoch of the cluster view that recovery found on the nodes at startup. */
  guint64 first_epoch;  /* First epoch that this coordinator proposed. */
  guint64 epoch_seen;   /* Highest epoch that this coordinator has seen or proposed. */

  struct {
    QfsView view;
    guint64 id, ceiling, numbers;
    QfsNodeSet sent, promised, acked;
    /* Nodes whose replicas are usable. These nodes store the proposed epoch as the generation
     * number of their replica. */
    QfsNodeSet usable;
  } proposal;

  /* The successive sets of in-sync nodes since the in-sync set last equalled the base set (the
   * nodes among which all keys were last fully placed). */
  struct {
    gboolean is_known; /* TRUE if this history of in-sync sets is complete. */
    /* The rows that recovery copied to the nodes of sets[0] have sequence numbers above this
     * value. */
    guint64 found_after;
    guint n_sets;
    struct {
      QfsViewSet set;
      /* Operations with a sequence number above this value were sent while this set of in-sync
       * nodes, or a later set, was in effect. */
      guint64 after;
    } sets[QFS_VIEW_SETS_MAX];
  } phase;

  struct {
    /* Maps the identifier (cookie) of each unanswered request to its QfsRpc. */
    GHashTable *by_cookie;
    guint64 next_cookie;
    gint64 ping_at_us, repeat_at_us;
  } rpc;

  struct {
    gint64 beat_at_us;
    /* Time at which the coordinator last considered extending request deadlines. */
    gint64 looked_us;
    /* Callbacks that qfs_wait_for_pending_quorum has queued until writes are possible again. */
    GQueue quorum_waiters;
    /* Latest time at which the callbacks in quorum_waiters are resumed, even without a quorum. */
    gint64 quorum_wait_until_us;
  } liveness;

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

  struct {
    GQueue under_way; /* Writes in flight (QfsReplicatedWrite), ordered by sequence number. */
    /* Writes that have reached all replicas but are not yet durable. They are kept so that they
     * can be sent to nodes that become replicas later. */
    GQueue retained;
    /* Total payload in bytes of the writes that are in flight or are kept until they are
     * durable. */
    gsize bytes;
    /* The in-flight writes that store an intent (the decision of a multi-key transaction) or a
     * historical version of a key. */
    GPtrArray *intents;
    /* Maps a key to a GPtrArray of the writes that store an intent (the decision of a multi-key
     * transaction) or a historical version for that key and are not yet durable. */
    GHashTable *intents_of;
    /* Time at which writes are retried on nodes with full disks, or 0 if no node is full. */
    gint64 full_retry_us;
    gboolean has_obsolete;
    /* TRUE if the copying of some records to a node is postponed until that node has stored the
     * writes that the records depend on. */
    gboolean has_deferred;
  } writes;
  /* Number of unanswered requests that ask a node to remove the intent (stored decision) of a
   * finished transaction. */
  guint intents_leaving;

  struct {
    GHashTable *by_key;
    GQueue order;
    gsize bytes;
    QfsAbsence absent[QFS_ABSENCES];
  } record_cache;
  QfsDirectoryCache directory_cache;
  QfsNewDirectories new_directories;

  struct {
    GHashTable *objects; /* Maps a QfsObjectId to its in-memory state (QfsObject). */
    /* Maps the ID of a large value (QfsObjectId) to the write number of a chunk write that was
     * abandoned for lack of disk space. */
    GHashTable *abandoned;
    /* IDs (QfsObjectId) of the large values whose chunks are being uploaded and that no record
     * refers to yet. */
    GHashTable *staged;
    GQueue garbage;      /* Chunks that wait to be discarded, ordered by sequence number. */
    gint64 discarded_us; /* Time at which nodes were last asked to discard chunks, or 0 if never. */
    guint64 discarded_seq; /* Value of c->last_seq when any module last discarded chunk rows. */
    /* A version lists its chunk rows as ranges (spans) of write numbers. A new write may extend
     * a range only if the range ends above this number. */
    guint64 extend_above;
    guint64 extra_copies_seq; /* Sequence number of the last chunk write with extra copies. */
    guint64 next_object;
    /* Number of writes that have sent chunks and whose record is not yet on all replicas. */
    guint open_writes;
  } chunks;

  struct {
    GQueue asks; /* Reads that wait for nodes (QfsAsk), ordered by id. */
    guint64 next_ask;
    guint64 ticked; /* Value of stat.node_reads at the last timer event. */
  } reads;

  struct {
    gint64 at_us; /* Time of the next sync round, or 0 if none is scheduled. */
    /* Identifiers of the last sync round that started and of the last one that succeeded. */
    guint64 id, done;
    /* Highest durable mark (the sequence number up to which writes are durable) that every
     * in-sync node has received. */
    guint64 sent_mark;
    /* Value of durable_mark at the time when the current cluster view was proposed. */
    guint64 at_proposal;
    guint64 n_issued, n_durable; /* Number of writes issued, and number of them that are durable. */
    /* State of the sync round in progress. */
    gboolean is_running;
    guint64 mark, sent_mark_next, idle_seq, n_issued_at_start;
    QfsNodeSet waiting;
  } sync_round;

  struct {
    gboolean awake; /* TRUE if an operation has started since the store was last marked as idle. */
    /* Highest known sequence numbers at which the store left and entered the idle state
     * (replica.h). */
    guint64 wake_seq, idle_seq;
    /* Highest value of idle_seq, which marks the store as idle, that every in-sync node has
     * received. */
    guint64 idle_seq_sent;
    QfsNodeSet wake_acked; /* Nodes that have recorded that writes have resumed. */
    /* Nodes that have recorded on stable storage that the store has left the idle state. */
    QfsNodeSet wake_synced;
    /* TRUE if nodes are asked to record the end of the idle state on stable storage. */
    gboolean wakes_durably;
  } idle;

  /* ---- requests/ ---- */

  /* Operator commands on nodes (QfsOp of QFS_REQUEST_NODE) that wait to complete. */
  GQueue node_ops;

  struct {
    /* Maps a directory's number to its key, for the directories that are known. */
    GHashTable *places;
    /* Maps the key of a file with hard links to the key of one of those links, for messages. */
    GHashTable *link_names;
    /* For each directory number, how many transactions are creating an entry in that directory,
     * and how many are removing the directory. */
    GHashTable *creating, *removing;
    /* Directory locks (claims) of the one transaction that is moving a directory, or NULL if no
     * directory is being moved. */
    const QfsClaims *moving;
  } directories;

  struct {
    QfsTreeChange last_directory; /* The last creation or rename of a directory. */
    QfsTreeChange last_move;      /* The last move or link from one directory to another. */
    /* Number of such changes acknowledged, and number of them that SYNC requests have flushed. */
    guint64 n_changes, n_flushed;
  } tree;

  /* ---- gc/ ---- */

  struct {
    QfsTombstoneGc *run;
    gint64 at_us; /* Time of the next scheduled collection of tombstones. */
    /* TRUE if the tombstone collector has requested a new epoch and is to run again in that
     * epoch. */
    gboolean again;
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
  } tombstone_gc;

  struct {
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
  } chunk_gc;

  /* ---- rebalance/ ---- */

  struct {
    QfsRebalance *run;
    gint64 at_us; /* Earliest time at which a rebalance may start again after a failure. */
  } rebalance;

  struct {
    QfsStrayRemoval *run;
    /* Epoch in which the removal of stray rows (rows on nodes that are no longer their replicas)
     * last completed. */
    guint64 done_epoch;
    /* Epoch in which stray rows (rows on nodes that are no longer their replicas) were last
     * removed. */
    guint64 removing_epoch;
    /* TRUE if the next cluster view must record that nodes may still hold rows of keys for which
     * they are no longer replicas. */
    gboolean are_expected;
  } strays;

  struct {
    /* Requested numbers of nodes and replicas, or 0 if no resize was requested. */
    guint nodes, replicas;
    gboolean is_reported;
  } resize;

  /* ---- repair/ ---- */

  struct {
    GQueue queue; /* Pending repairs (QfsRepair), in the order in which the damage was found. */
    guint running;
    GQueue lost; /* Repairs (QfsRepair) that found no good copy. They are retried one at a time. */
    gint64 lost_at_us; /* Time of the next retry of a repair that found no good copy. */
    GQueue waiters;    /* Callbacks that are resumed whenever a repair ends. */
  } repair;

  QfsScrub *scrub;            /* The scrub in progress, or NULL. */
  QfsScrubRange *scrub_range; /* The range of rows that the scrub is comparing. */
  QfsScrubState scrub_state;
  /* Maps the number of each directory that a power failure may have lost to one recovered
   * QfsRecord in it. NULL if there is nothing to check. */
  GHashTable *recovered_children;

  /* ---- recovery/ ---- */

  QfsRecovery *recovery;
  /* Nodes from which recovery has already read the operations that were not yet known to be
   * durable. */
  QfsNodeSet seen;
  /* TRUE if some keys are unavailable because nodes that recovery has not read may have newer
   * versions of them. The other keys can be read, but no key can be written. */
  gboolean blocked;
  /* TRUE if the eviction of a node has made unavailable keys available again. Recovery must then
   * run again to decide what happens to the rows that were kept for those keys. */
  gboolean recover_again;
  QfsNodeSet waits_logged; /* Missing nodes that the log has already named as being waited for. */
  /* The nodes that were missing when the last recovery stopped at a discarded row, or 0. It is
   * tried again when that set changes or is evicted (rule U3 in recovery/degraded_start.c). */
  QfsNodeSet degraded_start_lacked;
  /* Numbers of records and chunks copied to nodes whose replicas were damaged. */
  guint64 restored_records, restored_chunks;
};

/* Notifies the caches above the engine that the value of `key` may have changed without a request
 * (QfsEngineWatch). NULL stands for all keys. */
static inline void qfs_invalidate_caches(QfsCoordinator *c, const char *key) {
  qfs_directory_cache_forget(c, key);
  if (c->config.watch != NULL)
    c->config.watch(key, c->config.watch_data);
}

G_END_DECLS
