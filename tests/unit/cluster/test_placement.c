/* test_placement.c - tests the placement of keys on nodes by rendezvous hashing. */
#include "cluster/embedded/protocol/placement.h"

static void test_a_key_has_exactly_k_replicas(void) {
  g_test_message(
      "A key has K replicas among the given nodes, or all of them if there are fewer than K.");
  for (guint64 hash = 1; hash < 2000; hash++) {
    QfsNodeSet all = qfs_node_set_all(7);
    QfsNodeSet replica_set = qfs_placement_replica_set(hash * 7919, all, 4);
    g_assert_cmpuint(qfs_node_set_count(replica_set), ==, 4);
    g_assert_cmpuint(replica_set & ~all, ==, 0);
    g_assert_cmpuint(qfs_placement_replica_set(hash, 0x15, 4), ==, 0x15);
  }
  g_assert_cmpuint(qfs_placement_replica_set(5, 0, 3), ==, 0);
  g_assert_cmpuint(qfs_node_set_all(64), ==, G_MAXUINT64);
}

static void test_losing_a_node_moves_only_its_keys(void) {
  g_test_message("Removing a node gives each of its keys one new replica and moves no other key.");
  for (guint64 hash = 1; hash < 2000; hash++) {
    QfsNodeSet all = qfs_node_set_all(5), without = all & ~QFS_NODE_BIT(3);
    QfsNodeSet before = qfs_placement_replica_set(hash * 104729, all, 3);
    QfsNodeSet after = qfs_placement_replica_set(hash * 104729, without, 3);
    if (!qfs_node_set_has(before, 3))
      g_assert_cmpuint(before, ==, after);
    else
      g_assert_cmpuint(qfs_node_set_count(before & after), ==, 2);
  }
}

static void test_replicas_are_the_first_nodes_in_placement_order(void) {
  g_test_message("The replicas are the first K nodes in the rendezvous order.");
  guint order[QFS_NODES_MAX];
  for (guint64 hash = 1; hash < 500; hash++) {
    guint n = qfs_placement_order(hash, qfs_node_set_all(9), order);
    g_assert_cmpuint(n, ==, 9);
    for (guint k = 1; k <= 9; k++) {
      QfsNodeSet first = 0;
      for (guint i = 0; i < k; i++)
        first |= QFS_NODE_BIT(order[i]);
      g_assert_cmpuint(first, ==, qfs_placement_replica_set(hash, qfs_node_set_all(9), k));
    }
  }
}

static void test_a_directory_spreads_over_all_nodes(void) {
  g_test_message("Of 20,000 keys in one directory, each node gets within 10%% of the mean.");
  guint count[6] = {0};
  for (guint i = 0; i < 20000; i++) {
    g_autofree char *key = g_strdup_printf("dir/file-%u", i);
    QfsNodeSet replica_set = qfs_placement_replica_set(qfs_key_hash(key), qfs_node_set_all(5), 3);
    for (guint node = 1; node <= 5; node++)
      count[node] += qfs_node_set_has(replica_set, node);
  }
  for (guint node = 1; node <= 5; node++) {
    g_assert_cmpuint(count[node], >, 12000 * 9 / 10);
    g_assert_cmpuint(count[node], <, 12000 * 11 / 10);
  }
}

static void test_algorithm_never_changes(void) {
  g_test_message(
      "Placement must not change between versions, or existing data would not be found.");
  static const QfsNodeSet expected[] = {0x0d, 0x07, 0x1c, 0x0b};
  for (guint64 i = 0; i < G_N_ELEMENTS(expected); i++)
    g_assert_cmpuint(qfs_placement_replica_set((i + 1) * 1000003, qfs_node_set_all(5), 3), ==,
                     expected[i]);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/cluster/placement/a-key-has-exactly-K-replicas",
                  test_a_key_has_exactly_k_replicas);
  g_test_add_func("/cluster/placement/losing-a-node-moves-only-its-keys",
                  test_losing_a_node_moves_only_its_keys);
  g_test_add_func("/cluster/placement/replicas-are-the-first-nodes-in-placement-order",
                  test_replicas_are_the_first_nodes_in_placement_order);
  g_test_add_func("/cluster/placement/a-directory-spreads-over-all-nodes",
                  test_a_directory_spreads_over_all_nodes);
  g_test_add_func("/cluster/placement/algorithm-never-changes", test_algorithm_never_changes);
  return g_test_run();
}
