/* Tests the embedded engine through its public interface, on a real store with 5 nodes and 3
 * replicas. */
#include "cluster/engine_status.h"
#include "engine_fixture.h"

static void assert_holds(Fixture *f, const char *key, const char *expected) {
  QfsStatus status;
  g_autofree char *value = get(f, key, &status);
  if (status != (expected != NULL ? QFS_OK : QFS_NOT_FOUND))
    g_error("get %s: %s", key, qfs_status_name(status));
  g_assert_cmpstr(value, ==, expected);
}

static QfsStatus delete(Fixture *f, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  const QfsStatus status = run_request(f, request);
  qfs_request_free(request);
  return status;
}

/* Tests. */

static void test_put_get_list_and_delete(Fixture *f, gconstpointer data) {
  /* A value that was put can be read and listed, and it disappears after a delete. */
  g_assert_cmpint(put(f, "colour", "blue"), ==, QFS_OK);
  g_assert_cmpint(put(f, "a/b/c", "deep"), ==, QFS_OK);
  assert_holds(f, "colour", "blue");
  assert_holds(f, "a/b/c", "deep");
  g_assert_cmpint(put(f, "colour", "red"), ==, QFS_OK);
  assert_holds(f, "colour", "red");
  g_assert_cmpuint(count_entries(f, ""), ==, 2);
  g_assert_cmpint(delete (f, "colour"), ==, QFS_OK);
  assert_holds(f, "colour", NULL);
  g_assert_cmpuint(count_entries(f, ""), ==, 1);
  g_assert_cmpint(put(f, "colour/x", "no"), ==, QFS_OK);
}

static void test_acknowledged_counter_counts_only_changes(Fixture *f, gconstpointer data) {
  /* The counter of acknowledged requests includes puts and deletes, but not syncs or scrubs. */
  QfsRequest *sync = qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL),
             *scrub = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  g_assert_cmpint(put(f, "a", "1"), ==, QFS_OK);
  g_assert_cmpint(put(f, "b", "2"), ==, QFS_OK);
  g_assert_cmpint(delete (f, "a"), ==, QFS_OK);
  g_assert_cmpint(run_request(f, sync), ==, QFS_OK);
  g_assert_cmpint(run_request(f, scrub), ==, QFS_OK);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.puts, ==, 2);
  g_assert_cmpuint(status->count.deletes, ==, 1);
  g_assert_cmpuint(status->count.acknowledged, ==, 3);
  qfs_engine_status_free(status);
  qfs_request_free(sync);
  qfs_request_free(scrub);
}

static void test_data_survives_restarts(Fixture *f, gconstpointer data) {
  /* Data survives closing and reopening the store, and existing keys can still be overwritten. */
  for (guint i = 0; i < 100; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_cmpint(put(f, key, key), ==, QFS_OK);
  }
  for (guint round = 0; round < 3; round++) {
    close_engine(f);
    open_engine(f);
    for (guint i = 0; i < 100; i++) {
      g_autofree char *key = g_strdup_printf("k%u", i);
      assert_holds(f, key, key);
    }
    g_assert_cmpint(put(f, "k0", "k0"), ==, QFS_OK);
    g_assert_cmpuint(count_entries(f, ""), ==, 100);
  }
}

static void test_two_of_five_may_be_down(Fixture *f, gconstpointer data) {
  /* With two of five nodes down, every key stays readable and writable. The nodes catch up when
   * they return. */
  for (guint i = 0; i < 50; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_cmpint(put(f, key, "before"), ==, QFS_OK);
  }
  g_assert_cmpint(node_action(f, 2, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 4, QFS_NODE_CRASH), ==, QFS_OK);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  /* The two unavailable nodes still count for placement, so their replicas count as missing. */
  g_assert_cmphex(status->placed, ==, 0x1f);
  qfs_engine_status_free(status);
  for (guint i = 0; i < 50; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    assert_holds(f, key, "before");
    g_assert_cmpint(put(f, key, "while"), ==, QFS_OK);
  }
  g_assert_cmpint(node_action(f, 2, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 4, QFS_NODE_UP), ==, QFS_OK);
  wait_durable(f, 5);
  g_assert_cmpint(node_action(f, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_DOWN), ==, QFS_OK);
  for (guint i = 0; i < 50; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    assert_holds(f, key, "while");
  }
}

static void test_puts_are_refused_without_a_majority(Fixture *f, gconstpointer data) {
  /* The engine refuses to take down a node that the write quorum needs. If a crash removes the
   * majority anyway, puts are refused until one node returns. */
  g_assert_cmpint(put(f, "a", "1"), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_DOWN), ==, QFS_BUSY);
  g_assert_cmpint(put(f, "a", "1"), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 3, QFS_NODE_CRASH), ==, QFS_OK);
  g_assert_cmpint(put(f, "a", "2"), ==, QFS_NO_QUORUM);
  g_assert_cmpint(node_action(f, 1, QFS_NODE_UP), ==, QFS_OK);
  wait_durable(f, 3);
  assert_holds(f, "a", "1");
  g_assert_cmpint(put(f, "a", "3"), ==, QFS_OK);
  assert_holds(f, "a", "3");
}

static void test_deleted_replica_is_rebuilt(Fixture *f, gconstpointer data) {
  /* A replica that was deleted while the store was closed is rebuilt. */
  for (guint i = 0; i < 50; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_cmpint(put(f, key, key), ==, QFS_OK);
  }
  wait_durable(f, 5);
  close_engine(f);
  g_autofree char *dir = g_build_filename(f->config.store, "node-3", NULL);
  remove_tree(dir);
  open_engine(f);
  wait_durable(f, 5);
  g_assert_cmpint(node_action(f, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 2, QFS_NODE_DOWN), ==, QFS_OK);
  for (guint i = 0; i < 50; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    assert_holds(f, key, key);
  }
}

static void test_second_mount_is_refused(Fixture *f, gconstpointer data) {
  /* Opening a store that is already in use fails, and does not disturb the first user. */
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_engine_open_embedded(&f->config, NULL, NULL, &error));
  g_assert_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_LOCKED);
  g_clear_error(&error);
  g_assert_cmpint(put(f, "a", "1"), ==, QFS_OK);
  close_engine(f);
  open_engine(f);
  assert_holds(f, "a", "1");
}

/* Waits until the store has finished rebalancing to `nodes` nodes and `replicas` replicas. */
static void wait_moved(Fixture *f, guint nodes, guint replicas) {
  const gint64 deadline_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
  for (gboolean moved = FALSE; !moved; g_usleep(20000)) {
    g_assert_cmpint(g_get_monotonic_time(), <, deadline_us);
    QfsEngineStatus *status = qfs_engine_status(f->engine);
    /* Rebalancing must not cause any node to be rebuilt. */
    g_assert_cmpuint(status->count.rebuilt, ==, 0);
    moved = !status->resizing && status->nodes == nodes && status->replicas == replicas &&
            status->tombstone_gc_waits_for == NULL;
    qfs_engine_status_free(status);
  }
}

static void resize(Fixture *f, guint nodes, guint replicas) {
  close_engine(f);
  f->config.nodes = nodes;
  f->config.replicas = replicas;
  open_engine(f);
}

static guint64 count_records(Fixture *f) {
  guint64 n = 0;
  wait_durable(f, f->config.nodes);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  for (guint i = 0; i < status->nodes; i++)
    n += status->node[i].replica.records;
  qfs_engine_status_free(status);
  return n;
}

static void test_resize_rebalances_the_data(Fixture *f, gconstpointer data) {
  /* Changes the numbers of nodes and replicas several times. Every key stays readable during
   * rebalancing and ends up with exactly K replicas. The directories of removed nodes are
   * deleted. */
  static const guint sizes[][2] = {{7, 5}, {5, 2}, {3, 3}, {1, 1}, {5, 3}};
  for (guint i = 0; i < 300; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_cmpint(put(f, key, key), ==, QFS_OK);
  }
  for (guint n = 0; n < G_N_ELEMENTS(sizes); n++) {
    resize(f, sizes[n][0], sizes[n][1]);
    for (guint i = 0; i < 300; i++) {
      g_autofree char *key = g_strdup_printf("k%u", i);
      g_autofree char *new_key = g_strdup_printf("n%u-%u", n, i);
      assert_holds(f, key, key);
      if (i % 10 == 0)
        g_assert_cmpint(put(f, new_key, new_key), ==, QFS_OK);
    }
    wait_moved(f, sizes[n][0], sizes[n][1]);
    /* Poll, because the nodes report their record counts only periodically. */
    const gint64 deadline_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
    const guint64 expected = (300 + 30 * (n + 1)) * sizes[n][1];
    while (count_records(f) != expected) {
      g_assert_cmpint(g_get_monotonic_time(), <, deadline_us);
      g_usleep(20000);
    }
    g_autofree char *sixth = g_build_filename(f->config.store, "node-6", NULL);
    g_assert_cmpint(g_file_test(sixth, G_FILE_TEST_EXISTS), ==, sizes[n][0] >= 6);
  }
}

typedef struct {
  Fixture *f;
  guint number;
} Client;

static gpointer run_client(gpointer data) {
  Client *client = data;
  g_autofree char *own = g_strdup_printf("own-%u", client->number);
  for (guint i = 0; i < 200; i++) {
    g_autofree char *value = g_strdup_printf("%u", i);
    g_assert_cmpint(put(client->f, own, value), ==, QFS_OK);
    assert_holds(client->f, own, value);
    g_assert_cmpint(put(client->f, "shared", value), ==, QFS_OK);
    g_autofree char *shared = get(client->f, "shared", NULL);
    g_assert_nonnull(shared);
  }
  return NULL;
}

static void test_each_client_sees_its_own_writes(Fixture *f, gconstpointer data) {
  /* Several threads put and get concurrently while a node goes down and up. Each thread must
   * read its own writes. */
  Client clients[4];
  GThread *threads[4];
  for (guint i = 0; i < 4; i++) {
    clients[i] = (Client){.f = f, .number = i};
    threads[i] = g_thread_new("client", run_client, &clients[i]);
  }
  g_assert_cmpint(node_action(f, 5, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(node_action(f, 5, QFS_NODE_UP), ==, QFS_OK);
  for (guint i = 0; i < 4; i++)
    g_thread_join(threads[i]);
  wait_durable(f, 5);
}

/* Prints the latency of puts and gets from a single thread. The times are not checked. */
static void test_speed(Fixture *f, gconstpointer data) {
  enum { ROUNDS = 20000 };
  g_assert_cmpint(put(f, "k", "value"), ==, QFS_OK);
  gint64 begun_us = g_get_monotonic_time();
  for (guint i = 0; i < ROUNDS; i++)
    g_assert_cmpint(put(f, "k", "value"), ==, QFS_OK);
  g_test_message("put: %.1f us", (double)(g_get_monotonic_time() - begun_us) / ROUNDS);
  begun_us = g_get_monotonic_time();
  for (guint i = 0; i < ROUNDS; i++)
    assert_holds(f, "k", "value");
  g_test_message("get: %.1f us", (double)(g_get_monotonic_time() - begun_us) / ROUNDS);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_log_set_always_fatal(G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL);
#define ADD(path, test) g_test_add("/cluster/engine/" path, Fixture, NULL, set_up, test, tear_down)
  ADD("put-get-list-and-delete", test_put_get_list_and_delete);
  ADD("data-survives-restarts", test_data_survives_restarts);
  ADD("two-of-five-may-be-down", test_two_of_five_may_be_down);
  ADD("puts-are-refused-without-a-majority", test_puts_are_refused_without_a_majority);
  ADD("deleted-replica-is-rebuilt", test_deleted_replica_is_rebuilt);
  ADD("acknowledged-counter-counts-only-changes", test_acknowledged_counter_counts_only_changes);
  ADD("second-mount-is-refused", test_second_mount_is_refused);
  ADD("resize-rebalances-the-data", test_resize_rebalances_the_data);
  ADD("each-client-sees-its-own-writes", test_each_client_sees_its_own_writes);
  if (g_test_perf())
    ADD("speed", test_speed);
#undef ADD
  return g_test_run();
}
