/* directed_sizes.c - tests changes of the number of nodes or replicas while a node is
 * unavailable (resize.c, recovery.c, catchup.c). */
#include "hand.h"

static gboolean are_3_left(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_nodes(hand->coordinator) == 3 && !hand_meta(hand, 4).has_view &&
         !hand_meta(hand, 5).has_view && qfs_coordinator_is_quiet(hand->coordinator);
}

static gboolean is_serving(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_is_serving(hand->coordinator);
}

static void test_straggler_first(void) {
  /* Node 2 was unavailable while the store shrank from five nodes to three, and is the first to
   * answer at the next start. Recovery must wait for the other nodes and must not fail. */
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand->unavailable = NODES(2);
  hand_crash(hand, 2);
  hand_wait_idle(hand, NODES(1, 3, 4, 5));
  qfs_coordinator_resize(hand->coordinator, 3, 2);
  hand_run_until(hand, are_3_left, NULL);
  hand_kill(hand);
  hand->unavailable = 0;
  hand->config.nodes = 3;
  hand->config.replicas = 2;
  hand_lose(hand, 1, HAND_ALL);
  hand_lose(hand, 3, HAND_ALL);
  hand_begin(hand);
  hand_run(hand, 5 * HAND_SECOND);
  g_assert_null(qfs_coordinator_failure(hand->coordinator));
  hand_lose(hand, 1, 0);
  hand_lose(hand, 3, 0);
  hand_run_until(hand, is_serving, NULL);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, "key", "value");
  hand_free(hand);
}

static gboolean has_3_replicas(Hand *hand, gconstpointer unused) {
  return hand_meta(hand, 1).view.replicas == 3;
}

static gboolean is_with_3(Hand *hand, gconstpointer unused) {
  return qfs_set_has(qfs_coordinator_in_sync(hand->coordinator), 3);
}

static gboolean is_stored_at_1(Hand *hand, gconstpointer in_sync) {
  return hand_meta(hand, 1).view.in_sync == *(const QfsNodeSet *)in_sync;
}

static void leave(Hand *hand, guint node, QfsNodeSet others) {
  hand->unavailable |= QFS_NODE_BIT(node);
  hand_crash(hand, node);
  hand_run_until(hand, is_stored_at_1, &others);
}

static void test_other_replicas(void) {
  /* The number of replicas grows while node 3 is unavailable, so that node must store keys that
   * it never had. It returns together with other nodes, when the in-sync nodes alone lack some
   * of those keys. It must have them once it is in sync. */
  Hand *hand = hand_new(7, 2);
  const QfsNodeSet others = NODES(1, 2, 4, 5, 6, 7);
  leave(hand, 3, others);
  qfs_coordinator_resize(hand->coordinator, 7, 3);
  hand_run_until(hand, has_3_replicas, NULL);
  hand->replicas = 3;
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(2, 3, 6), 3, 7);
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, others);
  leave(hand, 6, NODES(1, 2, 4, 5, 7));
  leave(hand, 7, NODES(1, 2, 4, 5));
  hand_kill(hand);
  hand->unavailable = QFS_NODE_BIT(2);
  g_assert_true(hand_start(hand));
  hand_run_until(hand, is_with_3, NULL);
  g_assert_nonnull(hand_row(hand, 3, key));
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static gboolean has_1_replica(Hand *hand, gconstpointer unused) {
  return hand_meta(hand, 2).view.replicas == 1;
}

static gboolean asked_2_for_chunks(Hand *hand, gconstpointer before) {
  return hand->sent[2][QFS_MESSAGE_SCAN_CHUNKS] > GPOINTER_TO_UINT(before);
}

static void test_more_again(void) {
  /* The store goes from three replicas to one and back to three. Node 2, whose disk hangs, is
   * asked for its stray rows in between and then becomes their replica again. Its late answer
   * must not cause those rows to be removed. */
  Hand *hand = hand_new(3, 3);
  hand->replicas = 1;
  g_autofree char *key = hand_key(hand, "key", NODES(1)), *value = g_strnfill(200000, 'v');
  g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  qfs_coordinator_resize(hand->coordinator, 3, 1);
  hand_run_until(hand, has_1_replica, NULL);
  hand_stall(hand, 2, 2 * HAND_SECOND);
  hand_run_until(hand, asked_2_for_chunks,
                 GUINT_TO_POINTER(hand->sent[2][QFS_MESSAGE_SCAN_CHUNKS]));
  qfs_coordinator_resize(hand->coordinator, 3, 3);
  hand_run_until(hand, has_3_replicas, NULL);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_make_unavailable(hand, 1);
  hand->unavailable |= NODES(3);
  hand_crash(hand, 3);
  g_autofree char *found = hand_get(hand, key);
  g_assert_true(g_strcmp0(found, value) == 0);
  hand_free(hand);
}

static gboolean asked_1_to_sync(Hand *hand, gconstpointer before) {
  return hand->sent[1][QFS_MESSAGE_SYNC] > GPOINTER_TO_UINT(before);
}

static void test_failure_at_the_end(void) {
  /* The number of replicas grows, and a node fails when all copies are made but not yet durable.
   * The rebalance must restart without that node and finish, so that the key survives two more
   * failures. */
  Hand *hand = hand_new(7, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(7));
  hand_lose(hand, 1, HAND_TYPE(SYNC));
  qfs_coordinator_resize(hand->coordinator, 7, 3);
  hand_run_until(hand, asked_1_to_sync, GUINT_TO_POINTER(hand->sent[1][QFS_MESSAGE_SYNC]));
  hand_make_unavailable(hand, 7);
  hand_lose(hand, 1, 0);
  hand_run_until(hand, has_3_replicas, NULL);
  hand_wait_idle(hand, qfs_set_all(6));
  hand_make_unavailable(hand, 2);
  hand_make_unavailable(hand, 3);
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

void directed_sizes_add(void) {
  g_test_add_func("/sizes/fewer-replicas-and-more-again", test_more_again);
  g_test_add_func("/sizes/more-replicas-and-a-node-fails-at-the-end", test_failure_at_the_end);
  g_test_add_func("/sizes/more-replicas-since-a-node-left", test_other_replicas);
  g_test_add_func("/sizes/who-knows-of-more-nodes-answers-first", test_straggler_first);
}
