/* rebalance.h - background work that moves or removes data.
 *
 * This header covers rebalancing (rebalance.c), resizing (resize.c), the removal of stray rows
 * (strays.c), eviction (membership/evict.c) and the garbage collection of tombstones
 * (gc/tombstones.c).
 *
 * The placement of keys changes only after the copies on their new replicas are durable. At most
 * one job of each kind runs at a time, and a job that fails is stopped and started again later.
 * All functions run inside the coordinator's events and never block.
 */
#pragma once

#include "cluster/replicas/coordinator_types.h"
#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* The target of a rebalance. When the rebalance completes, all keys are placed on the nodes in
 * `set`, which becomes the in-sync set, and the store has these numbers of nodes and replicas. */
typedef struct {
  QfsNodeSet set;
  guint nodes, replicas;
} QfsMoveTarget;

/* Starts, continues or stops a rebalance, depending on which nodes are in sync and on any
 * requested resize. */
void qfs_rebalance_consider(QfsCoordinator *c);
/* Ends the rebalance in progress, if any. Rows that were already copied stay in place. */
void qfs_rebalance_stop(QfsCoordinator *c);
/* Returns TRUE if a rebalance should start or is in progress. */
gboolean qfs_rebalance_is_due(const QfsCoordinator *c);
/* Returns TRUE if the rebalance has copied all rows durably, so that the store may switch to the
 * placement that is returned in *out_target. */
gboolean qfs_rebalance_is_done(const QfsCoordinator *c, QfsMoveTarget *out_target);
/* Returns the estimated progress of the rebalance in percent, from 0 to 99. */
guint qfs_rebalance_progress(const QfsCoordinator *c);
/* Returns the replicas that the key with this hash will have after the rebalance, or 0 if none
 * is running. */
QfsNodeSet qfs_rebalance_replica_set(const QfsCoordinator *c, guint64 hash);

/* Starts and removes nodes as the requested resize needs, and reports its completion. */
void qfs_resize_consider(QfsCoordinator *c);
/* Returns TRUE if no resize was requested, or it is complete and the surplus nodes are removed. */
gboolean qfs_resize_is_over(const QfsCoordinator *c);
/* Returns TRUE if a resize that adds nodes is ready to take effect with the next membership
 * change. */
gboolean qfs_resize_grows(const QfsCoordinator *c);
/* Returns TRUE if new nodes must first store the current cluster view (the membership record)
 * before the number of nodes can increase. */
gboolean qfs_resize_new_nodes_need_view(const QfsCoordinator *c);
/* Sets *out to the target of the rebalance that the resize needs. Returns FALSE if no data is to
 * be moved now. */
gboolean qfs_resize_target(const QfsCoordinator *c, QfsMoveTarget *out);
/* Returns TRUE if a new cluster view is needed to mark the nodes that are leaving the store as
 * unusable. */
gboolean qfs_resize_marks_leavers(const QfsCoordinator *c);
/* Returns the estimated progress of the resize's current step in percent. */
guint qfs_resize_progress(const QfsCoordinator *c);
/* Returns a newly allocated description of what the resize waits for, or NULL if it is not
 * waiting. */
char *qfs_resize_reason(const QfsCoordinator *c);

/* Starts the job that removes rows from nodes that are not their replicas, if it is due. Stops a
 * running job if the membership has changed or a rebalance has begun. */
void qfs_strays_consider(QfsCoordinator *c);
/* Stops the job that removes rows from nodes that are not their replicas, if it is running. */
void qfs_strays_stop(QfsCoordinator *c);

/* ---- Eviction (membership/evict.c) ---- */

/* Returns the nodes that were evicted and are not in sync again yet. */
QfsNodeSet qfs_evicted(const QfsCoordinator *c);
/* Returns the evicted nodes that are closed and have not been restarted. */
QfsNodeSet qfs_evicted_closed(const QfsCoordinator *c);
/* Returns TRUE if all nodes in `missing` are evicted, so that the operator has accepted the loss
 * of data that only they have. */
gboolean qfs_all_evicted(const QfsCoordinator *c, QfsNodeSet missing);
/* Returns TRUE if so many nodes are evicted that some keys have lost all their replicas. */
gboolean qfs_has_lost_keys(const QfsCoordinator *c);
/* Returns TRUE if all replicas of the key with this hash are evicted. */
gboolean qfs_is_lost(const QfsCoordinator *c, guint64 hash);
/* If keys have lost all their replicas, treats every out-of-sync node as evicted. Call this
 * before proposing the cluster view in which the in-sync nodes take over those keys. */
void qfs_evict_out_of_sync(QfsCoordinator *c);
/* Returns TRUE if no eviction is still waiting to be recorded in the cluster view. */
gboolean qfs_evictions_are_recorded(const QfsCoordinator *c);
/* Evicts a node. After QFS_OK, the caller must close the node. Returns QFS_BUSY if the node is
 * in use, or if `only_redundant` is set and the eviction may lose data. Returns QFS_INVALID if no
 * other node with data is up. */
QfsStatus qfs_evict(QfsCoordinator *c, QfsPeer *peer, gboolean only_redundant);
/* Describes the data of which `peer` may have the last copy, as newly allocated text such as "about
 * 100 files (1.2 MiB) stored only on nodes 3, 4 and 5". Returns NULL if there is no such data,
 * or if the node is evicted already or is serving its data. */
char *qfs_eviction_loss(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE once the eviction of the node has taken effect, so that the command can be
 * answered. */
gboolean qfs_evict_is_done(const QfsCoordinator *c, const QfsPeer *peer);

/* ---- Garbage collection of tombstones (gc/tombstones.c) ---- */

/* Starts a collection of tombstones if one is due and allowed. */
void qfs_tombstone_gc_consider(QfsCoordinator *c);
/* Ends the collection of tombstones in progress, if any. */
void qfs_tombstone_gc_stop(QfsCoordinator *c);
/* Returns TRUE if tombstones may be collected, because every node is in sync or evicted and no
 * data is being moved. */
gboolean qfs_tombstone_gc_may_run(const QfsCoordinator *c);
/* Returns a newly allocated description of what the collection of tombstones waits for, or NULL
 * if it only waits for its scheduled time. */
char *qfs_tombstone_gc_reason(const QfsCoordinator *c);
/* Serves an operator's request (QFS_REQUEST_GC) to collect garbage now. */
void qfs_op_gc(QfsCoordinator *c, QfsRequest *request);

G_END_DECLS
