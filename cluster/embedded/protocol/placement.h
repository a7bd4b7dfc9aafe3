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

/* Returns the replicas of a key, which are the first `replicas` nodes of `among` in the
 * rendezvous order of `hash`. Returns all of `among` if it has fewer nodes. */
QfsNodeSet qfs_placement_replica_set(guint64 hash, QfsNodeSet among, guint replicas);

/* Writes the nodes of `among` to `out` in rendezvous order and returns their number. `out` must
 * have space for QFS_NODES_MAX elements. */
guint qfs_placement_order(guint64 hash, QfsNodeSet among, guint *out);

/* Returns TRUE if the node with this metadata, which must include a view, is a replica of the row
 * with this hash and sequence number, either regularly (in the view's base set) or as a substitute
 * for an unavailable node. A node whose keys other nodes have taken over still counts as part of
 * the base set, because it gets those keys back when it returns. */
gboolean qfs_placement_is_replica(const QfsNodeMeta *meta, guint64 hash, guint64 seq);

/* The hash and equality functions of a GHashTable whose keys point to a QfsObjectId. */
guint qfs_object_id_hash(gconstpointer p);
gboolean qfs_object_id_equal(gconstpointer a, gconstpointer b);
