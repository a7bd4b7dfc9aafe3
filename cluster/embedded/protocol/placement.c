/* placement.c - chooses the replicas of a key by rendezvous hashing. */
#include "cluster/embedded/protocol/placement.h"

/* The finalizer of SplitMix64 (Steele, Lea, Flood 2014). Every input bit affects every output
 * bit. */
static guint64 mix(guint64 x) {
  x += G_GUINT64_CONSTANT(0x9e3779b97f4a7c15);
  x = (x ^ (x >> 30)) * G_GUINT64_CONSTANT(0xbf58476d1ce4e5b9);
  x = (x ^ (x >> 27)) * G_GUINT64_CONSTANT(0x94d049bb133111eb);
  return x ^ (x >> 31);
}

static guint64 weight(guint64 hash, guint node) {
  return mix(hash ^ mix(node));
}

guint qfs_placement_order(guint64 hash, QfsNodeSet among, guint *out) {
  guint64 weights[QFS_NODES_MAX];
  guint n = 0;
  QFS_FOR_EACH_NODE (node, among) {
    guint64 w = weight(hash, node);
    guint at = n++;
    for (; at > 0 && weights[at - 1] < w; at--) {
      weights[at] = weights[at - 1];
      out[at] = out[at - 1];
    }
    weights[at] = w;
    out[at] = node;
  }
  return n;
}

QfsNodeSet qfs_placement_replica_set(guint64 hash, QfsNodeSet among, guint replicas) {
  if (qfs_node_set_count(among) <= replicas)
    return among;
  guint order[QFS_NODES_MAX];
  guint n = qfs_placement_order(hash, among, order);
  QfsNodeSet replica_set = 0;
  for (guint i = 0; i < n && i < replicas; i++)
    replica_set |= QFS_NODE_BIT(order[i]);
  return replica_set;
}

gboolean qfs_placement_is_replica(const QfsNodeMeta *meta, guint64 hash, guint64 seq) {
  const QfsView *view = &meta->view;
  const QfsNodeSet stand_ins = seq > view->no_strays_up_to ? view->in_sync : 0;
  const QfsNodeSet base = view->base | (QFS_NODE_BIT(meta->node) & qfs_node_set_all(view->nodes));
  return qfs_node_set_has(qfs_placement_replica_set(hash, base, view->replicas) |
                              qfs_placement_replica_set(hash, stand_ins, view->replicas),
                          meta->node);
}

guint qfs_object_id_hash(gconstpointer p) {
  const QfsObjectId *id = p;
  return (guint)(id->unique ^ (id->unique >> 32) ^ id->placement);
}

gboolean qfs_object_id_equal(gconstpointer a, gconstpointer b) {
  return qfs_object_equal(*(const QfsObjectId *)a, *(const QfsObjectId *)b);
}
