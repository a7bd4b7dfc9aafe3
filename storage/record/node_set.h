/* node_set.h - sets of a store's nodes, which are numbered from 1 to QFS_NODES_MAX.
 *
 * The operators |, & and ~ give unions, intersections and complements, and 0 is the empty set. All
 * functions are pure, cannot fail and may be called from any thread.
 */
#pragma once

#include <glib.h>

#define QFS_NODES_MAX 64

typedef guint64 QfsNodeSet; /* Bit i-1 stands for node i. */

/* The set that has only `node`. */
#define QFS_NODE_BIT(node) (G_GUINT64_CONSTANT(1) << ((node) - 1))

/* Returns the set of the nodes 1 to `nodes`. */
static inline QfsNodeSet qfs_node_set_all(guint nodes) {
  return nodes == QFS_NODES_MAX ? ~G_GUINT64_CONSTANT(0) : (G_GUINT64_CONSTANT(1) << nodes) - 1;
}
static inline guint qfs_node_set_count(QfsNodeSet set) {
  return (guint)__builtin_popcountll(set);
}
static inline gboolean qfs_node_set_has(QfsNodeSet set, guint node) {
  return (set & QFS_NODE_BIT(node)) != 0;
}
/* Returns the lowest node of a set that is not empty. */
static inline guint qfs_node_set_first(QfsNodeSet set) {
  return (guint)__builtin_ctzll(set) + 1;
}

/* Returns the highest node of `set`, or 0 if the set is empty. */
static inline guint qfs_node_set_last(QfsNodeSet set) {
  return set != 0 ? 64 - (guint)__builtin_clzll(set) : 0;
}

/* Removes and returns the lowest node of `*set`, or returns 0 if the set is empty. */
static inline guint qfs_node_set_pop(QfsNodeSet *set) {
  if (*set == 0)
    return 0;
  const guint node = qfs_node_set_first(*set);
  *set &= ~QFS_NODE_BIT(node);
  return node;
}
static inline QfsNodeSet qfs_node_set_without_first(QfsNodeSet set) {
  return set & (set - 1);
}

/* Runs the next statement for each member of `set` in ascending order, with its number in the new guint
 * `node`. `set` is evaluated once. `break` and `continue` work as in any loop. */
#define QFS_FOR_EACH_NODE(node, set)                                                               \
  for (QfsNodeSet node##_rest = (set); node##_rest != 0; node##_rest = 0)                          \
    for (guint node; node##_rest != 0 && (node = qfs_node_set_first(node##_rest), TRUE);           \
         node##_rest = qfs_node_set_without_first(node##_rest))
