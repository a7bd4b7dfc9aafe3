/* placement.h - chooses the nodes that store a key, by rendezvous (highest random weight)
 * hashing.
 *
 * Each node gets a pseudo-random weight from the key's hash. The nodes sorted by descending
 * weight are the key's rendezvous order. Removing a node from a set moves only the keys that
 * this node stored.
 *
 * Source: Thaler, Ravishankar, "Using Name-Based Mappings to Increase Hit Rates", 1998.
 *
 * All functions are pure, cannot fail and may be called from any thread.
 */
#pragma once

#include "storage/replica.h"

#define QFS_NODE_BIT(node) (G_GUINT64_CONSTANT(1) << ((node) - 1))

static inline guint qfs_set_size(QfsNodeSet set) {
  return (guint)__builtin_popcountll(set);
}
static inline gboolean qfs_set_has(QfsNodeSet set, guint node) {
  return (set & QFS_NODE_BIT(node)) != 0;
}
/* Returns the set of the nodes 1 to `nodes`. */
static inline QfsNodeSet qfs_set_all(guint nodes) {
  return nodes == 64 ? ~G_GUINT64_CONSTANT(0) : (G_GUINT64_CONSTANT(1) << nodes) - 1;
}

/* Returns the replicas of a key, which are the first `replicas` nodes of `among` in the
 * rendezvous order of `hash`. Returns all of `among` if it has fewer nodes. */
QfsNodeSet qfs_placement_replica_set(guint64 hash, QfsNodeSet among, guint replicas);

/* Writes the nodes of `among` to `out` in rendezvous order and returns their number. `out` must
 * have space for QFS_NODES_MAX elements. */
guint qfs_placement_order(guint64 hash, QfsNodeSet among, guint *out);

/* Returns TRUE if the node with this metadata, which must include a view, is a replica of the row
 * with this hash and sequence number, either in the view's base set or as a stand-in. */
gboolean qfs_placement_is_replica(const QfsNodeMeta *meta, guint64 hash, guint64 seq);

/* The hash and equality functions of a GHashTable whose keys point to a QfsObjectId. */
guint qfs_object_id_hash(gconstpointer p);
gboolean qfs_object_id_equal(gconstpointer a, gconstpointer b);
