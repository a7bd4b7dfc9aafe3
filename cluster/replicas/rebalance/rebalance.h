/* rebalance.h - data on the move, and what may go: rebalance.c, resize.c, remove_strays.c, evict.c,
 * cluster/replicas/gc/tombstones.c. */
#pragma once

#include "cluster/replicas/coordinator_types.h"
#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* Where a move leads: `set` becomes the in-sync set and the base set, with this N and K. */
typedef struct {
  QfsNodeSet set;
  guint nodes, replicas;
} QfsMoveTarget;

void qfs_rebalance_consider(QfsCoordinator *c);
void qfs_rebalance_stop(QfsCoordinator *c);
gboolean qfs_rebalance_is_due(const QfsCoordinator *c); /* to be done or under way */
/* the view may switch */
gboolean qfs_rebalance_is_done(const QfsCoordinator *c, QfsMoveTarget *out_target);
guint qfs_rebalance_progress(const QfsCoordinator *c);
/* who is to hold it; 0: no move */
QfsNodeSet qfs_rebalance_holders(const QfsCoordinator *c, guint64 hash);

void qfs_resize_consider(QfsCoordinator *c);
gboolean qfs_resize_is_over(const QfsCoordinator *c);
gboolean qfs_resize_grows(const QfsCoordinator *c); /* the view may take the greater N */
/* new nodes are to get the next view first */
gboolean qfs_resize_introduces(const QfsCoordinator *c);
/* FALSE: nothing to be moved now */
gboolean qfs_resize_target(const QfsCoordinator *c, QfsMoveTarget *out);
/* the next view says that they are unusable */
gboolean qfs_resize_marks_leavers(const QfsCoordinator *c);
guint qfs_resize_progress(const QfsCoordinator *c);
/* What it waits for, newly allocated; NULL: it goes on. */
char *qfs_resize_reason(const QfsCoordinator *c);

void qfs_strays_consider(QfsCoordinator *c);
void qfs_strays_stop(QfsCoordinator *c);

/* ---- evicted nodes: evict.c ---- */

QfsNodeSet qfs_evicted(const QfsCoordinator *c);
QfsNodeSet qfs_evicted_away(const QfsCoordinator *c); /* of these, the ones that are closed */
/* Has the operator accepted the loss of what only these nodes have? */
gboolean qfs_is_given_up(const QfsCoordinator *c, QfsNodeSet missing);
/* Have some keys, or has this one, lost all holders? */
gboolean qfs_has_lost(const QfsCoordinator *c);
gboolean qfs_is_lost(const QfsCoordinator *c, guint64 hash);
void qfs_evict_strays(QfsCoordinator *c); /* before the view that says that others took over */
gboolean qfs_evictions_are_remembered(const QfsCoordinator *c); /* by the view */
/* QFS_OK: decided, the node is to be closed */
QfsStatus qfs_evict(QfsCoordinator *c, QfsPeer *peer);
gboolean qfs_evict_is_done(const QfsCoordinator *c, const QfsPeer *peer);

/* ---- tombstones: cluster/replicas/gc/tombstones.c ---- */

void qfs_tombstone_gc_consider(QfsCoordinator *c);
void qfs_tombstone_gc_stop(QfsCoordinator *c);
/* Every node is in sync or given up, and nothing moves. */
gboolean qfs_tombstone_gc_may_run(const QfsCoordinator *c);
/* What collecting tombstones waits for, newly allocated; NULL: for nothing but its time. */
char *qfs_tombstone_gc_reason(const QfsCoordinator *c);
void qfs_op_gc(QfsCoordinator *c, QfsRequest *request);

G_END_DECLS
