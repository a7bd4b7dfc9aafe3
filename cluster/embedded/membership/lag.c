/* lag.c - counts the keys whose newest version an unavailable node lacks.
 *
 * A key counts once if the node is one of its usual replicas and a write of the key has
 * completed without the node since the node was last in sync. After a node crashes, the count
 * may include keys that it had not yet confirmed as durable. The count is unknown for a node
 * that fell out of sync before this coordinator started, and for a node that must be rebuilt.
 */
#include "cluster/embedded/membership/lag.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/view.h"

void qfs_lag_note(QfsCoordinator *c, const guint64 *hashes, guint n_hashes, QfsNodeSet acked) {
  const QfsNodeSet all = qfs_view_all(c);
  QfsNodeSet without = all & ~qfs_peers_in(c, PEER_TRUSTED) & ~acked;
  QFS_FOR_EACH_NODE (node, without) {
    QfsPeer *peer = &c->peer[node];
    if (peer->missed == NULL)
      peer->missed = g_hash_table_new(NULL, NULL);
    for (guint i = 0; i < n_hashes && g_hash_table_size(peer->missed) < QFS_BEHIND_MAX; i++)
      if (qfs_node_set_has(qfs_placement_replica_set(hashes[i], all, qfs_replicas(c)), peer->index))
        g_hash_table_add(peer->missed, GSIZE_TO_POINTER(hashes[i]));
  }
}

void qfs_lag_forget(QfsPeer *peer) {
  g_clear_pointer(&peer->missed, g_hash_table_unref);
}

gint64 qfs_lag_count(const QfsPeer *peer) {
  if (peer->state == PEER_TRUSTED)
    return 0;
  if (peer->trusted_since_us == 0 || qfs_peer_needs_rebuild(peer) || peer->evicted)
    return -1;
  return peer->missed != NULL ? g_hash_table_size(peer->missed) : 0;
}
