/* Tests the eviction of nodes: which nodes may be evicted, what an eviction unblocks, and that
 * an evicted node returns empty. */
#include "cluster/engine_status.h"
#include "engine_fixture.h"

#define N_KEYS 60

static QfsNodeState state_of(Fixture *f, guint node) {
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  const QfsNodeState state = status->node[node - 1].state;
  qfs_engine_status_free(status);
  return state;
}

static void put_all(Fixture *f, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_cmpint(put(f, key, value), ==, QFS_OK);
  }
}

static void assert_all(Fixture *f, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    QfsStatus status;
    g_autofree char *held = get(f, key, &status);
    g_assert_cmpint(status, ==, value != NULL ? QFS_OK : QFS_NOT_FOUND);
    g_assert_cmpstr(held, ==, value);
  }
}

static char *node_dir(Fixture *f, guint node) {
  g_autofree char *name = g_strdup_printf("node-%u", node);
  return g_build_filename(f->config.store, name, NULL);
}

static void copy_replica(const char *from, const char *to) {
  static const char *const names[] = {"replica.db", "replica.db-wal", "replica.db-shm",
                                      "replica.db-redo", "replica.db-data"};
  g_assert_true(g_mkdir_with_parents(to, 0700) == 0);
  for (guint i = 0; i < G_N_ELEMENTS(names); i++) {
    g_autofree char *source = g_build_filename(from, names[i], NULL);
    g_autofree char *target = g_build_filename(to, names[i], NULL);
    g_autofree char *bytes = NULL;
    gsize len;
    g_unlink(target);
    if (g_file_get_contents(source, &bytes, &len, NULL))
      g_assert_true(g_file_set_contents(target, bytes, (gssize)len, NULL));
  }
}

static void test_active_node_and_last_node_cannot_be_evicted(Fixture *f, gconstpointer data) {
  /* Evicting a node that is in use, or the last node that has data, is refused and changes
   * nothing. */
  put_all(f, "v");
  wait_durable(f, 5);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_EVICT), ==, QFS_BUSY);
  g_assert_cmpint(state_of(f, 2), ==, QFS_NODE_STATE_UP);
  g_assert_cmpint(node_action(f, 6, QFS_NODE_EVICT), ==, QFS_INVALID);
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpint(node_action(f, node, node == 3 ? QFS_NODE_CRASH : QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 5, QFS_NODE_EVICT), ==, QFS_INVALID);
  g_assert_cmpint(state_of(f, 5), ==, QFS_NODE_STATE_DOWN);
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpint(node_action(f, node, QFS_NODE_UP), ==, QFS_OK);
  wait_durable(f, 5);
  assert_all(f, "v");
}

static void test_evicted_node_returns_empty(Fixture *f, gconstpointer data) {
  /* An evicted node stays closed until it is set to `up`. It is then wiped and rebuilt although
   * its files were intact. Afterwards the store tolerates two other failures again. */
  put_all(f, "first");
  wait_durable(f, 5);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_EVICT), ==, QFS_OK);
  g_assert_cmpint(state_of(f, 2), ==, QFS_NODE_STATE_EVICTED);
  /* Evicting the same node again succeeds. */
  g_assert_cmpint(node_action(f, 2, QFS_NODE_EVICT), ==, QFS_OK);
  put_all(f, "second");
  g_assert_cmpint(node_action(f, 2, QFS_NODE_UP), ==, QFS_OK);
  wait_durable(f, 5);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.rebuilt, ==, 1);
  qfs_engine_status_free(status);
  g_assert_cmpint(node_action(f, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_DOWN), ==, QFS_OK);
  assert_all(f, "second");
}

static void test_eviction_survives_a_restart(Fixture *f, gconstpointer data) {
  /* An eviction survives a restart of the daemon. The node is wiped when it is opened with its
   * old files. */
  put_all(f, "v");
  wait_durable(f, 5);
  g_assert_cmpint(node_action(f, 4, QFS_NODE_CRASH), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 4, QFS_NODE_EVICT), ==, QFS_OK);
  close_engine(f);
  open_engine(f);
  wait_durable(f, 5);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.rebuilt, ==, 1);
  qfs_engine_status_free(status);
  assert_all(f, "v");
}

static guint wait_collected(Fixture *f) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL);
  g_assert_cmpint(run_request(f, request), ==, QFS_OK);
  qfs_request_free(request);
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
  for (;;) {
    QfsEngineStatus *status = qfs_engine_status(f->engine);
    const gboolean running = status->tombstone_gc_running;
    const guint64 removed = status->tombstone_gc_last_removed;
    qfs_engine_status_free(status);
    if (!running)
      return (guint)removed;
    g_assert_cmpint(g_get_monotonic_time(), <, until_us);
    g_usleep(1000);
  }
}

static void test_tombstone_gc_does_not_wait_for_evicted_nodes(Fixture *f, gconstpointer data) {
  /* Garbage collection of tombstones does not wait for an evicted node. The node's old copies of
   * the deleted keys must never reappear. */
  put_all(f, "v");
  wait_durable(f, 5);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_DOWN), ==, QFS_OK);
  g_autofree char *dir = node_dir(f, 3);
  g_autofree char *quarantine = g_strconcat(dir, ".aside", NULL);
  copy_replica(dir, quarantine);
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
    g_assert_cmpint(run_request(f, request), ==, QFS_OK);
    qfs_request_free(request);
  }
  wait_durable(f, 4);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_nonnull(status->tombstone_gc_waits_for);
  qfs_engine_status_free(status);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_EVICT), ==, QFS_OK);
  g_assert_cmpuint(wait_collected(f), >=, N_KEYS);
  copy_replica(quarantine, dir);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_UP), ==, QFS_OK);
  wait_durable(f, 5);
  assert_all(f, NULL);
  g_assert_cmpint(node_action(f, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_DOWN), ==, QFS_OK);
  assert_all(f, NULL);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_log_set_always_fatal(G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL);
#define ADD(path, test) g_test_add("/cluster/evict/" path, Fixture, NULL, set_up, test, tear_down)
  ADD("active-node-and-last-node-cannot-be-evicted",
      test_active_node_and_last_node_cannot_be_evicted);
  ADD("evicted-node-returns-empty", test_evicted_node_returns_empty);
  ADD("eviction-survives-a-restart", test_eviction_survives_a_restart);
  ADD("tombstone-gc-does-not-wait-for-evicted-nodes",
      test_tombstone_gc_does_not_wait_for_evicted_nodes);
#undef ADD
  return g_test_run();
}
