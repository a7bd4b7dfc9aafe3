/* view.h - views, the placement of keys under them, sync rounds and the idle marker.
 *
 * A view consists of an epoch, the in-sync set, the number of nodes (N) and the number of
 * replicas per key (K). The base set is the set of nodes among which all keys were last placed
 * completely. The view also lists the in-sync sets under which writes may not be durable yet, so
 * that recovery knows which nodes it must read.
 *
 * A view takes effect only when a majority of the nodes and all its in-sync nodes have it on
 * stable storage. Epochs only grow. The durable mark does not move during a view change.
 *
 * All functions run inside the coordinator's events and never block. A proposal or sync round
 * that fails is retried, and no error is returned.
 */
#pragma once

#include "cluster/replicas/coordinator_types.h"
#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* Updates c->quorum, and proposes a new cluster view if the in-sync set or anything else that
 * the view records should change. */
void qfs_view_evaluate(QfsCoordinator *c);
/* Proposes a cluster view with a new epoch, the in-sync set `in_sync` and the base set `base`
 * (the nodes among which all keys were last placed completely). Any proposal in progress is
 * superseded. */
void qfs_view_propose(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base);
/* Like qfs_view_propose, but also sets the numbers of nodes and replicas. */
void qfs_view_propose_layout(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base, guint nodes,
                             guint replicas);
/* Returns TRUE if the in-sync set may shrink to in_sync. Every key must keep a replica with its
 * complete data, unless all missing nodes were evicted. */
gboolean qfs_view_allows(const QfsCoordinator *c, QfsNodeSet in_sync);
/* Returns the highest durable mark (the sequence number up to which all writes are durable)
 * known to the coordinator or to any node of in_sync. A new cluster view gives this mark to all
 * its members.
 *
 * A node that was missing at startup may know a higher mark than the coordinator. The other
 * members have those writes too, perhaps under other sequence numbers. If they kept their lower
 * marks, the next start would mistake them for outdated copies.
 */
guint64 qfs_view_max_durable_mark(const QfsCoordinator *c, QfsNodeSet in_sync);
/* Returns a static string that says why the replica with metadata `meta` must be rebuilt, or
 * NULL if it is usable under `view`. Sets *out_is_damage to TRUE if the replica is an old copy. */
const char *qfs_view_rebuild_reason(const QfsView *view, const QfsNodeMeta *meta,
                                    guint64 durable_mark, gboolean *out_is_damage);
/* Returns TRUE if the node is partway through a rebuild. It was wiped, and the data copied since
 * then is valid but incomplete. */
gboolean qfs_view_is_rebuilding(const QfsView *view, const QfsNodeMeta *meta);
/* Recomputes c->blocked, which says whether missing nodes make some keys unavailable, and logs a
 * change. */
void qfs_view_update_blocked(QfsCoordinator *c);
/* Restarts the list of past in-sync sets (c->phase) after recovery has copied all missed writes
 * to the in-sync nodes. The copied rows have sequence numbers above found_after. */
void qfs_view_begin_phase(QfsCoordinator *c, guint64 found_after);
/* Returns the current number of nodes in the store (N). */
guint qfs_view_nodes(const QfsCoordinator *c);
/* Returns the current number of replicas per key (K). */
guint qfs_replicas(const QfsCoordinator *c);
/* Returns the set of all current nodes of the store, whether in sync or not. */
QfsNodeSet qfs_view_all(const QfsCoordinator *c);
/* Returns how many of a key's `replicas` must store a write before it is acknowledged. */
static inline guint qfs_write_quorum(guint replicas) {
  return replicas / 2 + 1;
}
/* Returns TRUE if `nodes` are a majority of the nodes in `view`. If that view changed the number
 * of nodes, they must also be a majority of the previous nodes. */
gboolean qfs_view_is_majority(const QfsView *view, QfsNodeSet nodes);
/* Returns TRUE if `nodes` form the majority that is needed to replace the current cluster view. */
gboolean qfs_view_has_majority(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns the replicas that the key with this hash had under the in-sync set `set`. */
QfsNodeSet qfs_view_set_replica_set(const QfsViewSet *set, guint64 hash);
/* Returns TRUE if the nodes in `seen` intersect every write quorum that the key with this hash
 * had under the in-sync set `set`. These nodes then know every write of the key that was
 * acknowledged under that set. */
gboolean qfs_view_set_is_covered(const QfsViewSet *set, guint64 hash, QfsNodeSet seen);
/* Returns the nodes that are in `state`. */
QfsNodeSet qfs_peers_in(const QfsCoordinator *c, QfsPeerState state);
/* Returns the nodes that answer messages, whether in sync or not. */
QfsNodeSet qfs_peers_alive(const QfsCoordinator *c);
/* Returns the nodes that answer messages and do not need a rebuild. */
QfsNodeSet qfs_peers_intact(const QfsCoordinator *c);
/* Returns TRUE if the store is serving and has a quorum, and no recovery or membership change is
 * in progress. */
gboolean qfs_can_write(const QfsCoordinator *c);
/* Returns the replicas of the key with this hash within the current in-sync set. */
QfsNodeSet qfs_replica_set(const QfsCoordinator *c, guint64 hash);
/* Returns TRUE if the key with this hash is unavailable because missing nodes may have a newer
 * version of it. */
gboolean qfs_is_blocked(const QfsCoordinator *c, guint64 hash);
/* Returns the missing nodes that may have acknowledged versions that recovery has not seen. */
QfsNodeSet qfs_view_blocking_nodes(const QfsCoordinator *c);
/* Returns entry `i` of the list of in-sync sets whose writes may not be durable yet. If the list
 * overflowed, the overflow entry is returned as the set of all nodes. */
QfsViewSet qfs_view_non_durable_set(const QfsCoordinator *c, guint i);
/* Returns TRUE if a recovery that has read only the nodes in `seen` may have missed a version
 * acknowledged under the in-sync set c->view.non_durable[i]. `hash` selects one key, and NULL
 * means any key. Versions that only the nodes in `evicted` had are ignored. */
gboolean qfs_view_set_hides(const QfsCoordinator *c, guint i, const guint64 *hash, QfsNodeSet seen,
                            QfsNodeSet evicted);
/* Records in `view` that any write quorum of nodes may have versions that no other node has. The
 * entry stays until all writes are durable. */
void qfs_view_add_all(QfsView *view);
/* Records in the current cluster view that any write quorum of nodes may have versions that no
 * other node has (qfs_view_add_all). */
void qfs_view_suspect_all(QfsCoordinator *c);

/* ---- Starts that went ahead without some nodes (partial_starts.c) ---- */

/* Checks whether a partial start (a start of the daemon with nodes missing) has discarded
 * operation `seq` on the key with this hash. Returns the first sequence number issued after that
 * start, or 0 if the operation was not discarded. */
guint64 qfs_partial_start_discards(const QfsCoordinator *c, guint64 seq, guint64 hash);
/* Records in `view` that the daemon has started without the nodes that recovery could not read. */
void qfs_partial_start_note(const QfsCoordinator *c, QfsView *view);
/* Removes the records of starts with missing nodes from `view`. Called once all writes from
 * earlier runs of the daemon are durable. */
void qfs_partial_starts_clear(const QfsCoordinator *c, QfsView *view);

/* ---- Sync rounds (replication/sync.c) ---- */

#define QFS_SYNC_DELAY_US (300 * 1000)
#define QFS_CLOSING_DELAY_US 2000
#define QFS_CEILING_AHEAD_MS 60000
#define QFS_NUMBERS_AHEAD 65536

/* Schedules a sync round after the usual delay, or at once if many bytes are not yet durable. */
void qfs_sync_round_schedule(QfsCoordinator *c);
/* Schedules a sync round without the usual delay, unless one is running. Used when non-durable
 * writes make further work expensive. */
void qfs_sync_round_schedule_now(QfsCoordinator *c);
/* Issues the sequence number of an empty operation and schedules a sync round. Once all writes
 * up to the returned number are durable, so are all rows that exist now, including those from
 * earlier runs of the daemon. */
guint64 qfs_sync_barrier_seq(QfsCoordinator *c);
/* Starts a sync round now. If a round is already running or the state of the cluster does not
 * allow one, schedules the round for later. */
void qfs_sync_round_start(QfsCoordinator *c);
/* Starts the scheduled sync round if it is due. */
void qfs_sync_round_tick(QfsCoordinator *c, gint64 now_us);

/* Asks the nodes to store higher limits for timestamps and file numbers. The new limits take
 * effect when a majority has stored them. */
void qfs_ceiling_raise(QfsCoordinator *c);
/* Returns a file number that was never issued before. Returns 0 if the reserved numbers are used
 * up, until a majority of the nodes has stored a higher limit. */
guint64 qfs_next_number(QfsCoordinator *c);

/* ---- The idle marker, a record that all writes are durable (replication/idle.c) ---- */

/* Returns TRUE if all writes are durable and the in-sync nodes have stored the idle marker,
 * which records that fact. */
gboolean qfs_is_idle(const QfsCoordinator *c);
/* Returns TRUE if the nodes may record that the store is idle. This is not allowed if one more
 * full disk would leave no majority that can record the end of the idle state. */
gboolean qfs_may_become_idle(const QfsCoordinator *c);
/* Notifies the nodes that the store is no longer idle, because operation c->last_seq has
 * started. With `durable`, the nodes must record that on stable storage. */
void qfs_idle_end(QfsCoordinator *c, gboolean durable);
/* Returns TRUE if a majority of the nodes knows that the store is no longer idle. No write is
 * acknowledged before that. With `durable`, the majority must have recorded this on stable
 * storage. */
gboolean qfs_idle_has_ended(const QfsCoordinator *c, gboolean durable);
/* Sends a WAKE message to those of `nodes` that may not know yet that the store is no longer
 * idle. */
void qfs_idle_send_wake(QfsCoordinator *c, QfsNodeSet nodes);
/* Records whether a reply confirms the end of the idle state. Returns TRUE if this reply
 * completes a majority. */
gboolean qfs_idle_note_reply(QfsCoordinator *c, const QfsMessage *reply);
/* Forgets that a lost node has confirmed the end of the idle state, because the node may return
 * without that record. */
void qfs_idle_forget_peer(QfsCoordinator *c, QfsPeer *peer);
/* If all writes are durable, enters the idle state and returns TRUE. The sync round that is
 * starting must then send c->idle.idle_seq to the nodes, so that they record the idle state. */
gboolean qfs_idle_begin(QfsCoordinator *c);
/* Merges the idle marker (the record that all writes were durable) from the metadata of a newly
 * opened node into the coordinator's state. */
void qfs_idle_merge_meta(QfsCoordinator *c, const QfsNodeMeta *meta);
/* During startup, checks whether a majority of the nodes recorded that all writes were durable.
 * If so, clears the list of in-sync sets with non-durable writes, so that the start need not
 * wait for missing nodes. */
void qfs_idle_consider_start(QfsCoordinator *c);

/* ---- Remaining work (pending_work.c) ---- */

/* Returns TRUE if no write is in flight and all issued writes are durable. */
gboolean qfs_all_writes_durable(const QfsCoordinator *c);
/* Returns the sequence number after which the catch-up of an out-of-sync node starts. Up to that
 * number, the node has only acknowledged writes. */
guint64 qfs_catchup_from(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the requested number of nodes or replicas differs from the current number. */
gboolean qfs_resize_is_wanted(const QfsCoordinator *c);
/* Returns TRUE if the removal of stray rows (rows on nodes that are not their replicas) should
 * start or is in progress. */
gboolean qfs_strays_are_due(const QfsCoordinator *c);
/* Returns TRUE if all rows have been removed from nodes that are not their replicas, so that the
 * next cluster view may record this fact. */
gboolean qfs_strays_are_removed(const QfsCoordinator *c);

G_END_DECLS
