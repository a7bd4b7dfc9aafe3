/* Tests starting a store with too few in-sync nodes. Either the data on the other nodes is
 * sufficient, or the store reports which nodes it is waiting for. */
#include "cluster/engine_status.h"
#include "engine_fixture.h"

#define N_KEYS 60

typedef gboolean (*Condition)(const QfsEngineStatus *status, gconstpointer data);

static void wait_until(Fixture *f, Condition condition, gconstpointer data) {
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
  for (;;) {
    QfsEngineStatus *status = qfs_engine_status(f->engine);
    const gboolean holds = condition(status, data);
    qfs_engine_status_free(status);
    if (holds)
      return;
    g_assert_cmpint(g_get_monotonic_time(), <, until_us);
    g_usleep(1000);
  }
}

static gboolean is_durable(const QfsEngineStatus *status, gconstpointer n_in_sync) {
  guint in_sync = 0;
  for (guint i = 0; i < status->nodes; i++)
    in_sync += status->node[i].in_sync ? 1 : 0;
  return in_sync == GPOINTER_TO_UINT(n_in_sync) && !status->sync_running && status->quorum;
}

static gboolean waits_for(const QfsEngineStatus *status, gconstpointer nodes) {
  return g_strcmp0(status->waits_for, nodes) == 0;
}

static void put_all(Fixture *f, guint first, const char *value) {
  for (guint i = first; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_cmpint(put(f, key, value), ==, QFS_OK);
  }
}

static void assert_all(Fixture *f) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    QfsStatus status;
    g_autofree char *held = get(f, key, &status);
    g_assert_cmpint(status, ==, QFS_OK);
    g_assert_cmpstr(held, ==, i < N_KEYS / 2 ? "first" : "second");
  }
}

/* Writes all keys with every node up, overwrites half of them while nodes 1 and 3 are down, and
 * closes the store. */
static void write_with_two_down(Fixture *f) {
  put_all(f, 0, "first");
  wait_until(f, is_durable, GUINT_TO_POINTER(5));
  g_assert_cmpint(node_action(f, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_DOWN), ==, QFS_OK);
  put_all(f, N_KEYS / 2, "second");
  wait_until(f, is_durable, GUINT_TO_POINTER(3));
  close_engine(f);
}

static void lose(Fixture *f, guint node) {
  g_autofree char *name = g_strdup_printf("node-%u", node);
  g_autofree char *dir = g_build_filename(f->config.store, name, NULL);
  remove_tree(dir);
}

static void test_merges_data_from_out_of_sync_nodes(Fixture *f, gconstpointer data) {
  /* After node 5 is lost, the keys of nodes 1, 3 and 5 have no complete replica. Their older
   * durable versions are on nodes 1 and 3, and the later writes are on nodes 2 and 4. The store
   * must recover everything without an operator. */
  write_with_two_down(f);
  lose(f, 5);
  open_engine(f);
  assert_all(f); /* The keys must be readable before the nodes have caught up. */
  wait_until(f, is_durable, GUINT_TO_POINTER(5));
  assert_all(f);
  g_assert_cmpint(put(f, "k0", "first"), ==, QFS_OK);
}

static void test_idle_store_does_without_two_members(Fixture *f, gconstpointer data) {
  /* Node 2 received all writes while only three nodes were up, and its idle marker shows that the
   * lost nodes have acknowledged no later one. */
  write_with_two_down(f);
  lose(f, 4);
  lose(f, 5);
  open_engine(f);
  wait_until(f, is_durable, GUINT_TO_POINTER(5));
  assert_all(f);
}

static void test_waits_until_lost_nodes_are_evicted(Fixture *f, gconstpointer data) {
  /* Losing all three nodes that were in sync loses the later writes. The store therefore waits until
   * the operator accepts the loss by evicting each of them. */
  write_with_two_down(f);
  lose(f, 2);
  lose(f, 4);
  lose(f, 5);
  open_engine(f);
  wait_until(f, waits_for, "nodes 2 4 5");
  g_assert_cmpint(put(f, "k0", "first"), ==, QFS_NO_QUORUM);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_EVICT), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 4, QFS_NODE_EVICT), ==, QFS_OK);
  wait_until(f, waits_for, "node 5");
  g_assert_cmpint(node_action(f, 5, QFS_NODE_EVICT), ==, QFS_OK);
  wait_until(f, waits_for, NULL);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 4, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 5, QFS_NODE_UP), ==, QFS_OK);
  wait_until(f, is_durable, GUINT_TO_POINTER(5));
  g_assert_cmpint(put(f, "k0", "first"), ==, QFS_OK);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_log_set_always_fatal(G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL);
#define ADD(path, test)                                                                            \
  g_test_add("/cluster/degraded-start/" path, Fixture, NULL, set_up, test, tear_down)
  ADD("merges-data-from-out-of-sync-nodes", test_merges_data_from_out_of_sync_nodes);
  ADD("idle-store-does-without-two-members", test_idle_store_does_without_two_members);
  ADD("waits-until-lost-nodes-are-evicted", test_waits_until_lost_nodes_are_evicted);
#undef ADD
  return g_test_run();
}
