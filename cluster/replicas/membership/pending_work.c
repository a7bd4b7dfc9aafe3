/* pending_work.c - reports which background work remains under the current cluster view.
 *
 * The work consists of making writes durable, catching up nodes, resizing, and removing rows
 * from nodes that are not their replicas. Higher modules do this work, and several other modules
 * wait for it.
 */
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

gboolean qfs_all_writes_durable(const QfsCoordinator *c) {
  return c->writes.under_way.length == 0 && c->sync_round.n_durable == c->sync_round.n_issued;
}

guint64 qfs_catchup_from(const QfsCoordinator *c, const QfsPeer *peer) {
  guint64 from = 0;
  if (peer->rebuild_started)
    /* Resume the rebuild from the sequence number that the node has saved. The node had no
     * unacknowledged rows when it received that number. */
    from = peer->meta.durable_mark;
  else if (!peer->rebuild) {
    from = qfs_set_has(c->view.in_sync, peer->index)
               ? c->durable_mark
               : c->view.left_mark[peer->index - 1] & ~QFS_MARK_INCOMPLETE;
    if (BROKEN(catchup_skips_durable_writes))
      from = c->durable_mark;
  }
  if (BROKEN(left_mark_too_high))
    return from;
  return MIN(from, c->durable_mark);
}

gboolean qfs_resize_is_wanted(const QfsCoordinator *c) {
  return c->resize.nodes != 0 && c->serving &&
         (c->resize.nodes != qfs_view_nodes(c) || c->resize.replicas != qfs_replicas(c));
}

gboolean qfs_strays_are_due(const QfsCoordinator *c) {
  QfsNodeSet all = qfs_view_all(c);
  return c->serving && c->recovery == NULL && c->quorum && !c->blocked && !c->closing &&
         c->view.no_strays_up_to != QFS_NO_STRAYS && c->rebalance.run == NULL &&
         !qfs_resize_is_wanted(c) && c->view.in_sync == all && c->view.base == all;
}

gboolean qfs_strays_are_removed(const QfsCoordinator *c) {
  return c->strays.done_epoch == c->view.epoch && qfs_strays_are_due(c);
}
