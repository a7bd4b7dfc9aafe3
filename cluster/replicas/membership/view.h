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

/* Updates c->quorum, and proposes a new view if the in-sync set or other contents of the view
 * should change. */
void qfs_view_evaluate(QfsCoordinator *c);
/* Proposes a view with a new epoch and the given in-sync and base sets. It supersedes any
 * proposal in progress. */
void qfs_view_propose(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base);
/* Like qfs_view_propose, but also sets the numbers of nodes and replicas. */
void qfs_view_propose_layout(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base, guint nodes,
                             guint replicas);
/* Returns TRUE if the in-sync set may shrink to in_sync. Every key must keep a replica with its
 * complete data, unless all missing nodes were evicted. */
gboolean qfs_view_allows(const QfsCoordinator *c, QfsNodeSet in_sync);
/* Returns the highest durable mark known to the coordinator or to any node of in_sync. A new
 * view gives this mark to all its members. A member may know a higher mark from an earlier run
 * than a coordinator that started without it. The other members have those writes, perhaps under
 * other sequence numbers, but with lower marks they would look like old copies at the next
 * start. */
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
/* Restarts the history of in-sync sets (c->phase) after recovery has copied all missed writes to
 * the in-sync nodes. These copies have sequence numbers above found_after. */
void qfs_view_begin_phase(QfsCoordinator *c, guint64 found_after);
/* Returns the number of nodes (N) in the current view. */
guint qfs_view_nodes(const QfsCoordinator *c);
/* Returns the number of replicas per key (K) in the current view. */
guint qfs_replicas(const QfsCoordinator *c);
/* Returns the set of all nodes of the current view, whether in sync or not. */
QfsNodeSet qfs_view_all(const QfsCoordinator *c);
/* Returns how many of a key's `replicas` must store a write before it is acknowledged. */
static inline guint qfs_write_quorum(guint replicas) {
  return replicas / 2 + 1;
}
/* Returns TRUE if `nodes` are a majority of the view's nodes and, if the view changed the node
 * count, also of the previous nodes. */
gboolean qfs_view_is_majority(const QfsView *view, QfsNodeSet nodes);
/* Returns TRUE if `nodes` are enough to decide on a successor to the current view. */
gboolean qfs_view_has_majority(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns the replicas that the key with this hash had under the in-sync set `set`. */
QfsNodeSet qfs_view_set_replica_set(const QfsViewSet *set, guint64 hash);
/* Returns TRUE if `seen` intersects every write quorum of the key under `set`, so that these
 * nodes know every write of the key that was acknowledged under it. */
gboolean qfs_view_set_is_covered(const QfsViewSet *set, guint64 hash, QfsNodeSet seen);
/* Returns the nodes that are in `state`. */
QfsNodeSet qfs_peers_in(const QfsCoordinator *c, QfsPeerState state);
/* Returns the nodes that answer messages, whether in sync or not. */
QfsNodeSet qfs_peers_alive(const QfsCoordinator *c);
/* Returns the nodes that answer messages and do not need a rebuild. */
QfsNodeSet qfs_peers_intact(const QfsCoordinator *c);
/* Returns TRUE if the store is serving and has a quorum, and no recovery or view change is in
 * progress. */
gboolean qfs_can_write(const QfsCoordinator *c);
/* Returns the replicas of the key with this hash within the current in-sync set. */
QfsNodeSet qfs_replica_set(const QfsCoordinator *c, guint64 hash);
/* Returns TRUE if the key with this hash is unavailable because missing nodes may have a newer
 * version of it. */
gboolean qfs_is_blocked(const QfsCoordinator *c, guint64 hash);
/* Returns the missing nodes that may have acknowledged versions that recovery has not seen. */
QfsNodeSet qfs_view_blocking_nodes(const QfsCoordinator *c);
/* Returns entry `i` of the view's list of in-sync sets with non-durable writes. If the list
 * overflowed, the overflow entry is returned as the set of all nodes. */
QfsViewSet qfs_view_non_durable_set(const QfsCoordinator *c, guint i);
/* Returns TRUE if a start that has read only the nodes in `seen` may have missed a version
 * acknowledged under entry `i` of the view's list of in-sync sets. `hash` selects one key, and
 * NULL means any key. Versions that only the nodes in `evicted` had are ignored. */
gboolean qfs_view_set_hides(const QfsCoordinator *c, guint i, const guint64 *hash, QfsNodeSet seen,
                            QfsNodeSet evicted);
/* Records in `view` that any write quorum of nodes may have versions that no other node has. The
 * entry stays until all writes are durable. */
void qfs_view_add_all(QfsView *view);
/* Applies qfs_view_add_all to the coordinator's current view. */
void qfs_view_suspect_all(QfsCoordinator *c);

/* ---- Starts that went ahead without some nodes (partial_starts.c) ---- */

/* Checks whether a partial start has discarded operation `seq` on the key with this hash.
 * Returns the first sequence number of the run that started without the operation, or 0 if there
 * is no such run. */
guint64 qfs_partial_start_discards(const QfsCoordinator *c, guint64 seq, guint64 hash);
/* Records in `view` that this run has started without the nodes that recovery could not read. */
void qfs_partial_start_note(const QfsCoordinator *c, QfsView *view);
/* Clears the partial starts from `view`, once all writes from before this run are durable. */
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
/* Issues the sequence number of an empty operation and schedules a sync round. Once the durable
 * mark has passed this number, it has passed all rows that exist now, including those of earlier
 * runs. */
guint64 qfs_sync_barrier_seq(QfsCoordinator *c);
/* Starts a sync round now. If one is running or the view does not allow one, schedules it for
 * later. */
void qfs_sync_round_start(QfsCoordinator *c);
/* Starts the scheduled sync round if it is due. */
void qfs_sync_round_tick(QfsCoordinator *c, gint64 now_us);

/* Asks the nodes to store higher limits for timestamps and file numbers. The new limits take
 * effect when a majority has stored them. */
void qfs_ceiling_raise(QfsCoordinator *c);
/* Returns a file number that was never issued before. Returns 0 if the reserved numbers are used
 * up, until a majority of the nodes has stored a higher limit. */
guint64 qfs_next_number(QfsCoordinator *c);

/* ---- The idle marker, which lets a start do without missing nodes (replication/idle.c) ---- */

/* Returns TRUE if all writes are durable and the in-sync nodes have stored the idle marker. */
gboolean qfs_is_idle(const QfsCoordinator *c);
/* Returns TRUE if the store may become idle. It may not if one more full disk would leave no
 * majority that can record the end of the idle state. */
gboolean qfs_may_become_idle(const QfsCoordinator *c);
/* Notifies the nodes that the store is no longer idle, because operation c->last_seq has
 * started. With `durable`, the nodes must record that on stable storage. */
void qfs_idle_end(QfsCoordinator *c, gboolean durable);
/* Returns TRUE if a majority knows that the store is no longer idle. No write is acknowledged
 * before that. With `durable`, the majority must have it on stable storage. */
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
/* Enters the idle state if all writes are durable and returns TRUE. The sync round that is
 * starting must then send the idle marker c->idle.idle_seq. */
gboolean qfs_idle_begin(QfsCoordinator *c);
/* Merges the idle marker from the metadata of a newly opened node into the coordinator's state. */
void qfs_idle_merge_meta(QfsCoordinator *c, const QfsNodeMeta *meta);
/* During startup, clears the view's list of in-sync sets with non-durable writes if a majority
 * shows that the store was idle. */
void qfs_idle_consider_start(QfsCoordinator *c);

/* ---- Remaining work (pending_work.c) ---- */

/* Returns TRUE if no write is in flight and all issued writes are durable. */
gboolean qfs_all_writes_durable(const QfsCoordinator *c);
/* Returns the sequence number after which the catch-up of an out-of-sync node starts. Up to that
 * number, the node has only acknowledged writes. */
guint64 qfs_catchup_from(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the requested number of nodes or replicas differs from the current view's. */
gboolean qfs_resize_is_wanted(const QfsCoordinator *c);
/* Returns TRUE if a removal of stray rows should start or is in progress. */
gboolean qfs_strays_are_due(const QfsCoordinator *c);
/* Returns TRUE if all stray rows have been removed, so that the next view may record that. */
gboolean qfs_strays_are_removed(const QfsCoordinator *c);

G_END_DECLS
