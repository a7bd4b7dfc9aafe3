/* directed_resize.c - tests changes of the number of nodes or replicas while a node is
 * unavailable (resize.c, recovery.c, catchup.c). */
#include "harness.h"

static gboolean are_3_left(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_nodes(harness->coordinator) == 3 && !harness_meta(harness, 4).has_view &&
         !harness_meta(harness, 5).has_view && qfs_coordinator_is_quiet(harness->coordinator);
}

static gboolean is_serving(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_serving(harness->coordinator);
}

static void test_recovery_tolerates_node_that_missed_a_shrink(void) {
  /* Node 2 was unavailable while the store shrank from five nodes to three, and is the first to
   * answer at the next start. Recovery must wait for the other nodes and must not fail. */
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_set_all(5));
  harness->unavailable = NODES(2);
  harness_crash(harness, 2);
  harness_wait_idle(harness, NODES(1, 3, 4, 5));
  qfs_coordinator_resize(harness->coordinator, 3, 2);
  harness_run_until(harness, are_3_left, NULL);
  harness_kill(harness);
  harness->unavailable = 0;
  harness->config.nodes = 3;
  harness->config.replicas = 2;
  harness_drop_requests(harness, 1, HARNESS_ALL);
  harness_drop_requests(harness, 3, HARNESS_ALL);
  harness_begin(harness);
  harness_run(harness, 5 * HARNESS_SECOND);
  g_assert_null(qfs_coordinator_failure(harness->coordinator));
  harness_drop_requests(harness, 1, 0);
  harness_drop_requests(harness, 3, 0);
  harness_run_until(harness, is_serving, NULL);
  harness_wait_idle(harness, qfs_set_all(3));
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static gboolean has_2_nodes(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_nodes(harness->coordinator) == 2;
}

static void test_departing_node_is_removed_after_a_repair(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_set_all(3));
  harness->remove_us = HARNESS_SECOND / 2;
  qfs_coordinator_resize(harness->coordinator, 2, 2);
  harness_run_until(harness, has_2_nodes, NULL);
  harness_run(harness, HARNESS_SECOND / 10);
  /* The repair begins while node 3 is being removed, and ends after that. */
  mem_disk_corrupt_row(harness->node[1].disk, "key");
  harness_drop_replies(harness, 2, HARNESS_TYPE(INSPECT));
  QfsRequest *scrub = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  scrub->flags = QFS_SCRUB_VERIFY;
  harness_assert_value(harness, "key", "value");
  g_assert_cmpint(harness_wait(harness, scrub), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND * 3 / 4);
  harness_drop_replies(harness, 2, 0);
  harness_wait_idle(harness, qfs_set_all(2));
  harness_free(harness);
}

static gboolean has_3_replicas(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.replicas == 3;
}

static gboolean is_with_3(Harness *harness, gconstpointer unused) {
  return qfs_set_has(qfs_coordinator_in_sync(harness->coordinator), 3);
}

static gboolean is_stored_at_1(Harness *harness, gconstpointer in_sync) {
  return harness_meta(harness, 1).view.in_sync == *(const QfsNodeSet *)in_sync;
}

static void leave(Harness *harness, guint node, QfsNodeSet others) {
  harness->unavailable |= QFS_NODE_BIT(node);
  harness_crash(harness, node);
  harness_run_until(harness, is_stored_at_1, &others);
}

static void test_returning_node_gets_newly_assigned_keys(void) {
  /* The number of replicas grows while node 3 is unavailable, so that node must store keys that
   * it never had. It returns together with other nodes, when the in-sync nodes alone lack some
   * of those keys. It must have them once it is in sync. */
  Harness *harness = harness_new(7, 2);
  const QfsNodeSet others = NODES(1, 2, 4, 5, 6, 7);
  leave(harness, 3, others);
  qfs_coordinator_resize(harness->coordinator, 7, 3);
  harness_run_until(harness, has_3_replicas, NULL);
  harness->replicas = 3;
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(2, 3, 6), 3, 7);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, others);
  leave(harness, 6, NODES(1, 2, 4, 5, 7));
  leave(harness, 7, NODES(1, 2, 4, 5));
  harness_kill(harness);
  harness->unavailable = QFS_NODE_BIT(2);
  g_assert_true(harness_start(harness));
  harness_run_until(harness, is_with_3, NULL);
  g_assert_nonnull(harness_row(harness, 3, key));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_1_replica(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 2).view.replicas == 1;
}

static gboolean asked_2_for_chunks(Harness *harness, gconstpointer before) {
  return harness->sent[2][QFS_MESSAGE_SCAN_CHUNKS] > GPOINTER_TO_UINT(before);
}

static void test_reducing_then_raising_replicas_keeps_rows(void) {
  /* The store goes from three replicas to one and back to three. Node 2, whose disk hangs, is
   * asked for its stray rows in between and then becomes their replica again. Its late answer
   * must not cause those rows to be removed. */
  Harness *harness = harness_new(3, 3);
  harness->replicas = 1;
  g_autofree char *key = harness_key(harness, "key", NODES(1)), *value = g_strnfill(200000, 'v');
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_set_all(3));
  qfs_coordinator_resize(harness->coordinator, 3, 1);
  harness_run_until(harness, has_1_replica, NULL);
  harness_stall(harness, 2, 2 * HARNESS_SECOND);
  harness_run_until(harness, asked_2_for_chunks,
                    GUINT_TO_POINTER(harness->sent[2][QFS_MESSAGE_SCAN_CHUNKS]));
  qfs_coordinator_resize(harness->coordinator, 3, 3);
  harness_run_until(harness, has_3_replicas, NULL);
  harness_wait_idle(harness, qfs_set_all(3));
  harness_make_unavailable(harness, 1);
  harness->unavailable |= NODES(3);
  harness_crash(harness, 3);
  g_autofree char *found = harness_get(harness, key);
  g_assert_true(g_strcmp0(found, value) == 0);
  harness_free(harness);
}

static gboolean asked_1_to_sync(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_SYNC] > GPOINTER_TO_UINT(before);
}

static void test_rebalance_restarts_after_a_late_node_failure(void) {
  /* The number of replicas grows, and a node fails when all copies are made but not yet durable.
   * The rebalance must restart without that node and finish, so that the key survives two more
   * failures. */
  Harness *harness = harness_new(7, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_set_all(7));
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC));
  qfs_coordinator_resize(harness->coordinator, 7, 3);
  harness_run_until(harness, asked_1_to_sync, GUINT_TO_POINTER(harness->sent[1][QFS_MESSAGE_SYNC]));
  harness_make_unavailable(harness, 7);
  harness_drop_requests(harness, 1, 0);
  harness_run_until(harness, has_3_replicas, NULL);
  harness_wait_idle(harness, qfs_set_all(6));
  harness_make_unavailable(harness, 2);
  harness_make_unavailable(harness, 3);
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_5_nodes(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.nodes == 5;
}

static void test_grown_store_survives_the_loss_of_a_node(void) {
  /* The daemon is killed as soon as the store has grown by two slow nodes, and an old node is
   * lost. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness->nodes = harness->config.nodes = 5;
  for (guint i = 4; i <= 5; i++) {
    harness->node[i].disk = mem_disk_new(i);
    harness_slow_down(harness, i, HARNESS_ALL, HARNESS_SECOND / 1000);
  }
  qfs_coordinator_resize(harness->coordinator, 5, 3);
  harness_run_until(harness, has_5_nodes, NULL);
  harness_kill(harness);
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, "key", "value");
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_free(harness);
}

void directed_resize_add(void) {
  harness_add("/resize/departing-node-is-removed-after-a-repair",
              test_departing_node_is_removed_after_a_repair);
  harness_add("/resize/grown-store-survives-the-loss-of-a-node",
              test_grown_store_survives_the_loss_of_a_node);
  harness_add("/resize/reducing-then-raising-replicas-keeps-rows",
              test_reducing_then_raising_replicas_keeps_rows);
  harness_add("/resize/rebalance-restarts-after-a-late-node-failure",
              test_rebalance_restarts_after_a_late_node_failure);
  harness_add("/resize/returning-node-gets-newly-assigned-keys",
              test_returning_node_gets_newly_assigned_keys);
  harness_add("/resize/recovery-tolerates-node-that-missed-a-shrink",
              test_recovery_tolerates_node_that_missed_a_shrink);
}
