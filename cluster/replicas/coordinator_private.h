/* coordinator_private.h - the coordinator's state, grouped by the module that owns it.
 *
 * Only code in cluster/replicas may include this header. coordinator.h states the invariants.
 * The environment delivers one event at a time, so no field needs a lock. Nothing here blocks or
 * fails.
 */
#pragma once

#include "cluster/hybrid_clock.h"
#include "cluster/replicas/coordinator.h"
#include "cluster/replicas/history/history.h"
#include "cluster/replicas/listeners.h"
#include "cluster/replicas/membership/peer.h"
#include "cluster/replicas/membership/view.h"
#include "cluster/replicas/protocol/placement.h"
#include "cluster/replicas/rebalance/rebalance.h"
#include "cluster/replicas/recovery/start.h"
#include "cluster/replicas/repair/repair.h"
#include "cluster/replicas/replication/chunked_values.h"
#include "cluster/replicas/replication/disk_space.h"
#include "cluster/replicas/replication/hedged_reads.h"
#include "cluster/replicas/replication/key_state.h"
#include "cluster/replicas/replication/quota.h"
#include "cluster/replicas/replication/replicated_write.h"
#include "cluster/replicas/requests/directories.h"
#include "cluster/replicas/requests/requests.h"
#include "cluster/value_layout.h"

G_BEGIN_DECLS

/* Formats one line and passes it to the environment's log. */
void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Asks the environment for a tick at `at_us` (monotonic), unless an earlier tick is already due. */
void qfs_wake_at(QfsCoordinator *c, gint64 at_us);
/* Runs the follow-up work that any event can make due, such as view changes and garbage
 * collection. */
void qfs_after_event(QfsCoordinator *c);

struct QfsCoordinator {
  QfsEnv *env;
  QfsCoordinatorConfig config;
  char *failure;
  gboolean serving, closing;
  /* Time of the next tick requested from the environment, or 0 if none is requested. */
  gint64 wake_us;
  QfsEngineCounters stat;

  /* ---- membership/ ---- */

  /* Number of node slots in use. The view says how many nodes belong to the store. */
  guint n_peers;
  QfsPeer peer[QFS_NODES_MAX + 1]; /* State of each node, indexed by node number from 1. */
  guint64 next_incarnation;
  /* TRUE if a node that was receiving copies was lost, so that writes that waited only for that
   * node may now be complete. */
  gboolean joiner_lost;
  /* Nodes that had no disk space even for metadata or a removal since the last sync round. */
  QfsNodeSet full;
  /* Nodes with full disks that are kept because the other nodes cannot do without them. */
  QfsNodeSet stays_full;
  /* Evicted nodes that have already been reported to the config.lost callback. */
  QfsNodeSet losses_reported;

  QfsView view; /* The current view, which a majority of the nodes has on stable storage. */
  gboolean view_known;
  /* TRUE if this coordinator saw a majority store the view. FALSE if the view was only chosen
   * from those found at startup. */
  gboolean view_proven;
  gboolean view_stable; /* TRUE if no view proposal is in progress. */
  /* TRUE if some nodes may have promised an epoch newer than the current view's. */
  gboolean view_stale;
  /* TRUE if the state of a node has changed, so that qfs_after_event must re-evaluate the view. */
  gboolean view_dirty;
  /* TRUE if a majority of the nodes responds and enough nodes are in sync to form a valid view. */
  gboolean quorum;
  gint64 view_changed_us; /* Time at which the in-sync set last changed. */
  /* Epoch of the view that introduced the current base set, node count and replica count. */
  guint64 base_epoch;
  /* Operations above this sequence number were sent under the current in-sync set. */
  guint64 set_after;
  guint64 chosen_epoch; /* Epoch of the view that recovery found at startup. */
  guint64 first_epoch;  /* First epoch that this coordinator proposed. */
  guint64 epoch_seen;   /* Highest epoch that this coordinator has seen or proposed. */

  struct {
    QfsView view;
    guint64 id, ceiling, numbers;
    QfsNodeSet sent, promised, acked;
    /* Nodes whose replicas are usable and therefore take the proposed epoch as their generation
     * number. */
    QfsNodeSet usable;
  } proposal;

  /* History of the in-sync sets since the in-sync set was last equal to the base set. */
  struct {
    gboolean is_known; /* TRUE if this history of in-sync sets is complete. */
    /* Rows that recovery copied to the first in-sync set of this history have sequence numbers
     * above this one. */
    guint64 found_after;
    guint n_sets;
    struct {
      QfsViewSet set;
      /* Operations above this sequence number were sent under this in-sync set or a later one. */
      guint64 after;
    } sets[QFS_VIEW_SETS_MAX];
  } phase;

  struct {
    GHashTable *by_cookie; /* Maps a cookie to its unanswered request (QfsRpc). */
    guint64 next_cookie;
    gint64 ping_at_us, repeat_at_us;
  } rpc;

  struct {
    gint64 beat_at_us;
    /* Time at which the coordinator last considered extending request deadlines. */
    gint64 looked_us;
    /* Callbacks that qfs_wait_for_pending_quorum has queued until writes are possible again. */
    GQueue quorum_waiters;
    gint64 quorum_wait_until_us; /* Time at which the queued callbacks are resumed at the latest. */
  } liveness;

  /* ---- replication/ ---- */

  guint64 counter;
  guint64 last_seq; /* Last sequence number that qfs_next_seq issued. */
  /* The durable mark. Operations up to this sequence number are durable on all their replicas. */
  guint64 durable_mark;
  QfsClock clock;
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
    /* Writes that are complete but not yet durable. They are sent again if their replicas
     * change. */
    GQueue retained;
    gsize bytes;        /* Total payload in bytes of the in-flight and the retained writes. */
    GPtrArray *intents; /* The in-flight writes that store an intent or a historical version. */
    /* Maps a key to a GPtrArray of the intent writes on that key that are not yet durable. */
    GHashTable *intents_of;
    /* Time at which writes are retried on nodes with full disks, or 0 if no node is full. */
    gint64 full_retry_us;
    gboolean has_obsolete;
    /* TRUE if some copies of records are held back until the writes that they depend on are
     * stored. */
    gboolean has_deferred;
  } writes;
  guint intents_leaving; /* Number of unanswered requests to remove an intent. */

  struct {
    GHashTable *by_key;
    GQueue order;
    gsize bytes;
    QfsAbsence absent[QFS_ABSENCES];
  } record_cache;
  QfsNewDirectories new_directories;

  struct {
    GHashTable *objects; /* Maps a QfsObjectId to its in-memory state (QfsObject). */
    /* Maps a QfsObjectId to the number of an abandoned write to that object. */
    GHashTable *abandoned;
    /* Set of the objects (QfsObjectId) whose chunks are staged, with no record yet. */
    GHashTable *staged;
    GQueue garbage;      /* Chunks that wait to be discarded, ordered by sequence number. */
    gint64 discarded_us; /* Time at which nodes were last asked to discard chunks, or 0 if never. */
    guint64 discarded_seq; /* Value of c->last_seq when any module last discarded chunk rows. */
    /* A span of write numbers is extended by a new write only if it ends above this number. */
    guint64 extend_above;
    guint64 next_object;
    /* Number of writes that have sent chunks and whose record is not yet on all replicas. */
    guint open_writes;
  } chunks;

  struct {
    GQueue asks; /* Reads that wait for nodes (QfsAsk), ordered by id. */
    guint64 next_ask;
    guint64 ticked; /* Value of stat.node_reads at the last tick. */
  } reads;

  struct {
    gint64 at_us; /* Time of the next sync round, or 0 if none is scheduled. */
    /* Identifiers of the last sync round that started and of the last one that succeeded. */
    guint64 id, done;
    guint64 sent_mark;   /* Highest durable mark that every in-sync node has received. */
    guint64 at_proposal; /* The durable mark at the time when the current view was proposed. */
    guint64 n_issued, n_durable; /* Number of writes issued, and number of them that are durable. */
    /* State of the sync round in progress. */
    gboolean is_running;
    guint64 mark, sent_mark_next, idle_seq, n_issued_at_start;
    QfsNodeSet waiting;
  } sync_round;

  struct {
    gboolean awake; /* TRUE if an operation has started since the last idle marker. */
    /* Highest known sequence numbers at which the store left and entered the idle state
     * (replica.h). */
    guint64 wake_seq, idle_seq;
    guint64 idle_seq_sent; /* Highest idle marker that every in-sync node has received. */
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
    /* For each directory number, how many transactions are creating an entry in that directory,
     * and how many are removing the directory. */
    GHashTable *creating, *removing;
    /* Claims of the one transaction that is moving a directory, or NULL. */
    const QfsClaims *moving;
  } directories;

  /* ---- gc/ ---- */

  struct {
    QfsTombstoneGc *run;
    gint64 at_us;   /* Time of the next scheduled collection of tombstones. */
    gboolean again; /* TRUE if a collection is to start in the new epoch that it requested. */
    /* TRUE while the new epoch that the collection requested has not begun. */
    gboolean wants_epoch;
    /* TRUE if an operator requested the collection, which then ignores the age of tombstones. */
    gboolean forced;
    /* A collection requested by an operator waits until this sequence number is durable. */
    guint64 forced_seq;
    guint64 removed; /* Number of tombstones removed since the last completed collection. */
    guint64 last_removed;
    /* Wall-clock time at which the last collection ended, or 0 if none has ended. */
    gint64 last_ms;
  } tombstone_gc;

  struct {
    QfsChunkGc *run;
    gboolean wanted;
    /* TRUE if an operator's command requested the collection and waits for it to end. */
    gboolean forced;
    guint64 seq;  /* The next collection of chunks waits until this sequence number is durable. */
    gint64 at_us; /* Earliest time at which the next collection of chunks may start. */
    guint64 runs; /* Number of collections of chunks that completed without skipping anything. */
    guint64 last_removed;
    /* All chunk rows with write numbers below this one are known to belong to records. */
    guint64 proven;
    gboolean proving; /* TRUE if a collection has ended and `proof` waits to replace `proven`. */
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
    guint64 done_epoch;     /* Epoch in which a removal of stray rows last completed. */
    guint64 removing_epoch; /* Epoch in which stray rows were last removed. */
    gboolean are_expected;  /* TRUE if the next view must record that nodes may have stray rows. */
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

  /* ---- recovery/ ---- */

  QfsRecovery *recovery;
  QfsNodeSet seen; /* Nodes whose operations above the durable mark have been recovered. */
  /* TRUE if some keys are unavailable because nodes that recovery has not read may have newer
   * versions of them. */
  gboolean blocked;
  /* TRUE if an eviction has unblocked keys, so that recovery must run again to decide on the
   * rows that were kept for them. */
  gboolean recover_again;
  QfsNodeSet waits_logged; /* Missing nodes that the log has already named as being waited for. */
  /* Numbers of records and chunks copied to nodes whose replicas were damaged. */
  guint64 restored_records, restored_chunks;
};

G_END_DECLS
