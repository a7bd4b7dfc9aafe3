/* directed_idle.c - tests the loss of nodes while the daemon is stopped
 * (cluster/embedded/membership/idle.c). Durable data must stay available whichever minority of
 * nodes is missing. A key with a write that was not yet durable must never return an older
 * version. */
#include "harness.h"

#define N_KEYS 20

static char *some_key(guint i) {
  return g_strdup_printf("key%u", i);
}

static void put_all(Harness *harness, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  }
}

static void assert_all(Harness *harness, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    harness_assert_value(harness, key, value);
  }
}

typedef enum { CLEAN, KILLED, POWER, WAYS } Way;

static gboolean is_closed(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_quiet(harness->coordinator);
}

static void end(Harness *harness, Way way) {
  if (way == CLEAN) {
    qfs_coordinator_shutdown(harness->coordinator);
    harness_run_until(harness, is_closed, NULL);
    harness_kill(harness);
    return;
  }
  harness_run(harness, HARNESS_SECOND); /* Let the store become idle. */
  if (way == KILLED)
    harness_kill(harness);
  else
    harness_lose_power(harness, 0);
}

/* Combines each way of ending the daemon with each set of `lost` missing nodes, and checks that
 * all keys stay readable and writable. */
static void check_losses(guint nodes, guint replicas, guint lost) {
  for (Way way = CLEAN; way < WAYS; way++)
    for (QfsNodeSet unavailable = 1; unavailable < QFS_NODE_BIT(nodes + 1); unavailable++) {
      if (qfs_set_size(unavailable) != lost)
        continue;
      Harness *harness = harness_new(nodes, replicas);
      put_all(harness, "value");
      end(harness, way);
      harness->unavailable = unavailable;
      g_assert_true(harness_start(harness));
      assert_all(harness, "value");
      put_all(harness, "newer");
      assert_all(harness, "newer");
      /* Restart again, because writes made without the missing nodes must become durable too. */
      end(harness, way);
      g_assert_true(harness_start(harness));
      assert_all(harness, "newer");
      harness->unavailable = 0;
      harness_wait_idle(harness, qfs_set_all(nodes));
      assert_all(harness, "newer");
      harness_free(harness);
    }
}

static void test_store_survives_losing_any_two_of_five_nodes(void) {
  check_losses(5, 3, 2);
}
static void test_store_survives_losing_any_three_of_seven_nodes(void) {
  check_losses(7, 4, 3);
}

/* Returns an idle store that contains `key`. From then on, the nodes numbered above `reached`
 * drop requests of the types in `others_lose`. */
static Harness *only_for(guint nodes, guint replicas, guint reached, const char *key,
                         guint others_lose) {
  Harness *harness = harness_new(nodes, replicas);
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_set_all(nodes));
  for (guint i = reached + 1; i <= nodes; i++)
    harness_drop_requests(harness, i, others_lose);
  return harness;
}

static void start_without(Harness *harness, guint reached, const char *key) {
  for (guint i = reached + 1; i <= harness->nodes; i++)
    harness_drop_requests(harness, i, 0);
  harness->unavailable = qfs_set_all(reached);
  g_assert_true(harness_start(harness));
  g_assert_true(qfs_coordinator_is_blocked(harness->coordinator, key));
}

static void end_with_all(Harness *harness, const char *key) {
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_set_all(harness->nodes));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static char *key_of_first(guint nodes, QfsNodeSet owners) {
  Harness *harness = harness_new(nodes, qfs_set_size(owners));
  char *key = harness_key(harness, "key", owners);
  harness_free(harness);
  return key;
}

static void test_write_invalidates_the_idle_marker(void) {
  /* After an idle period, nodes 1 and 2 acknowledge a write that does not become durable. A
   * start without those nodes must block the key, because a newer version may exist. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND * 2 / 3);
  harness_kill(harness);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

static void test_write_waits_until_majority_leaves_idle_state(void) {
  /* No write may be acknowledged while only nodes 1 and 2 know that the idle period has ended. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY) | HARNESS_TYPE(WAKE));
  QfsRequest *request = harness_put_request(key, "new");
  harness_submit(harness, request);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_false(harness_is_answered(request));
  harness_drop_requests(
      harness, 5, 0); /* The coordinator repeats its WAKE request, which now reaches node 5. */
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_kill(harness);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

static void test_fsync_makes_the_end_of_idle_state_durable(void) {
  /* After an idle period, fsync(2) puts a write on stable storage on nodes 1 and 2. After a
   * power failure, the other nodes must still know that the store was not idle, and must block
   * the key. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY) | HARNESS_TYPE(SYNC));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL)), ==,
                  QFS_OK);
  harness_lose_power(harness, 0);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

static gboolean is_member(Harness *harness, gconstpointer node) {
  return !harness_is_out_of_sync(harness, node);
}

static void replace(Harness *harness, guint node) {
  const QfsNodeSet unavailable = harness->unavailable;
  harness_make_unavailable(harness, node);
  mem_disk_erase(harness->node[node].disk);
  harness->unavailable = unavailable;
  harness_run_until(harness, is_member, GUINT_TO_POINTER(node));
}

static void test_rebuilt_node_learns_that_idle_state_ended(void) {
  /* Nodes 1 to 3 know that an idle period has ended, and nodes 1 and 2 have a new write. Node 3
   * is then rebuilt and receives no further WAKE request. It must learn from the view that the
   * store is not idle. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 4));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY) | HARNESS_TYPE(WAKE));
  harness_drop_requests(harness, 3, 0);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_drop_requests(harness, 3, HARNESS_TYPE(WAKE));
  replace(harness, 3);
  harness_kill(harness);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

void directed_idle_add(void) {
  harness_add("/idle/store-survives-losing-any-two-of-five-nodes",
              test_store_survives_losing_any_two_of_five_nodes);
  harness_add("/idle/store-survives-losing-any-three-of-seven-nodes",
              test_store_survives_losing_any_three_of_seven_nodes);
  harness_add("/idle/write-invalidates-the-idle-marker", test_write_invalidates_the_idle_marker);
  harness_add("/idle/write-waits-until-majority-leaves-idle-state",
              test_write_waits_until_majority_leaves_idle_state);
  harness_add("/idle/fsync-makes-the-end-of-idle-state-durable",
              test_fsync_makes_the_end_of_idle_state_durable);
  harness_add("/idle/rebuilt-node-learns-that-idle-state-ended",
              test_rebuilt_node_learns_that_idle_state_ended);
}
