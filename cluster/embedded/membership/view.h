/* view.h - views, and the placement of keys under them.
 *
 * A view consists of an epoch, the in-sync set, the number of nodes (N) and the number of
 * replicas per key (K). The base set is the set of nodes among which all keys were last placed
 * completely. The view also lists the in-sync sets under which writes may not be durable yet, so
 * that recovery knows which nodes it must read.
 *
 * view_change.h changes the view. All functions run inside the coordinator's events, never block and
 * cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/membership/peer.h"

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
/* Recomputes whether missing nodes make some keys unavailable, and logs a
 * change. */
void qfs_view_update_blocked(QfsCoordinator *c);
/* Returns the current number of nodes in the store (N). */
guint qfs_view_nodes(const QfsCoordinator *c);
/* Like qfs_view_nodes, but returns the configured number while no view is known. */
guint qfs_nodes(const QfsCoordinator *c);
/* Returns the token for validating cached records; see qfs_coordinator_validity. */
guint64 qfs_view_validity(const QfsCoordinator *c);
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
/* Returns the nodes that have answered HELLO and have not been suspected or closed since, whether
 * in sync or not. */
QfsNodeSet qfs_peers_alive(const QfsCoordinator *c);
/* Returns the nodes of qfs_peers_alive that do not need a rebuild. */
QfsNodeSet qfs_peers_intact(const QfsCoordinator *c);
/* Returns the nodes that were evicted and are not in sync again yet. */
QfsNodeSet qfs_evicted(const QfsCoordinator *c);
/* Returns the evicted nodes that are closed and have not been restarted. */
QfsNodeSet qfs_evicted_closed(const QfsCoordinator *c);
/* Returns TRUE if all nodes in `missing` are evicted, so that the operator has accepted the loss
 * of data that only they have. */
gboolean qfs_all_evicted(const QfsCoordinator *c, QfsNodeSet missing);
/* Returns TRUE if no write is in flight and all issued writes are durable. */
gboolean qfs_all_writes_durable(const QfsCoordinator *c);
/* Returns the replicas of the key with this hash within the current in-sync set. */
QfsNodeSet qfs_replica_set(const QfsCoordinator *c, guint64 hash);
/* Returns TRUE if the key with this hash is unavailable because missing nodes may have a newer
 * version of it. */
gboolean qfs_is_blocked(const QfsCoordinator *c, guint64 hash);
/* Returns the missing nodes that may have acknowledged versions that recovery has not seen. */
QfsNodeSet qfs_view_blocking_nodes(const QfsCoordinator *c);
/* Returns the nodes that may have been given a needed copy of a write, whether or not they still
 * have it. A node that is still being added is not among them, because it has counted for no write
 * quorum. */
QfsNodeSet qfs_view_data_nodes(const QfsCoordinator *c);
/* Returns TRUE if an undecided key awaits a node that a shrink has removed. The earlier in-sync sets
 * must then stay in the view, because only they keep that node's replica from being deleted. */
gboolean qfs_view_awaits_departed_node(const QfsCoordinator *c);
/* Returns entry `i` of the list of in-sync sets whose writes may not be durable yet. An entry that
 * stands for any nodes, as after an overflow of the list, is returned with qfs_view_data_nodes() as
 * its nodes. */
QfsViewSet qfs_view_non_durable_set(const QfsCoordinator *c, guint i);
/* Returns TRUE if a recovery that has read only the nodes in `seen` may have missed a version
 * acknowledged under the in-sync set c->view.non_durable[i]. `hash` selects one key, and NULL
 * means any key. Versions that only the nodes in `evicted` had are ignored. */
gboolean qfs_view_set_hides(const QfsCoordinator *c, guint i, const guint64 *hash, QfsNodeSet seen,
                            QfsNodeSet evicted);
/* Adds `set` to the in-sync sets of `view` under which writes may not be durable yet. */
void qfs_view_add_set(QfsView *view, QfsViewSet set);
/* Records in `view` that any write quorum of nodes may have versions that no other node has. The
 * entry stays until all writes are durable. */
void qfs_view_add_all(QfsView *view);
/* Records in the current cluster view that any write quorum of nodes may have versions that no
 * other node has (qfs_view_add_all). */
void qfs_view_suspect_all(QfsCoordinator *c);

/* The state in c->view_state: how the current view (c->view) came about, and whether it is changing.
 * Code in other folders only reads it. */
typedef struct QfsViewState {
  gboolean is_known;
  /* This coordinator saw a majority of the nodes store the view. FALSE if the view was only chosen
   * from those found on the nodes at startup. */
  gboolean is_proven;
  gboolean is_stable; /* The view is known, and no other one is being proposed. */
  /* Some nodes may have promised to follow a newer epoch, so that they would refuse this
   * coordinator's requests. */
  gboolean is_stale;
  gint64 changed_us; /* Time at which the in-sync set last changed. */
  /* Epoch in which the current node count, replica count and base set took effect. */
  guint64 base_epoch;
  /* Epoch of the last view that was not routine (QfsProposal). Since then, no node has joined or
   * left the in-sync set and no recovery has run. */
  guint64 members_epoch;
  /* Operations with a higher sequence number were sent under the current in-sync set. */
  guint64 set_after;
  guint64 chosen_epoch; /* Epoch of the view that recovery found on the nodes at startup. */
  guint64 first_epoch;  /* First epoch that this coordinator proposed. */
  guint64 epoch_seen;   /* Highest epoch that this coordinator has seen or proposed. */
} QfsViewState;

/* The state in c->proposal. Code in other folders only reads it. */
typedef struct QfsProposal {
  QfsView view;
  guint64 id, ceiling, numbers;
  QfsNodeSet sent, promised, acked;
  /* Nodes whose replicas are usable. These nodes store the proposed epoch as the generation
   * number of their replica. */
  QfsNodeSet usable;
  /* The proposal only begins a new epoch or records the state of a job. It changes neither the
   * nodes that serve a key nor their rows. */
  gboolean is_routine;
} QfsProposal;

/* The state in c->past_sets. Code in other folders only reads it. */
typedef struct QfsPastSets {
  /* TRUE if `sets` lists every in-sync set since the in-sync set last equalled the base set, or
   * since the last degraded start. */
  gboolean is_known;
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
} QfsPastSets;

/* Returns the nodes that can each serve a read of the key with this hash on their own. These are
 * the key's usual replicas that are in sync. A node that only substitutes for an unavailable
 * replica does not qualify, because it lacks older writes. */
QfsNodeSet qfs_readable_nodes(const QfsCoordinator *c, guint64 hash);
