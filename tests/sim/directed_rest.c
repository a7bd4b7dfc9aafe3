/* directed_rest.c - tests the loss of nodes while the daemon is stopped
 * (cluster/replicas/replication/idle.c). Durable data must stay available whichever minority of
 * nodes is missing. A key with a write that was not yet durable must never return an older
 * version. */
#include "hand.h"

#define N_KEYS 20

static char *some_key(guint i) {
  return g_strdup_printf("key%u", i);
}

static void put_all(Hand *hand, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
  }
}

static void assert_all(Hand *hand, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    hand_assert_value(hand, key, value);
  }
}

typedef enum { CLEAN, KILLED, POWER, WAYS } Way;

static gboolean is_closed(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_is_quiet(hand->coordinator);
}

static void end(Hand *hand, Way way) {
  if (way == CLEAN) {
    qfs_coordinator_shutdown(hand->coordinator);
    hand_run_until(hand, is_closed, NULL);
    hand_kill(hand);
    return;
  }
  hand_run(hand, HAND_SECOND); /* Let the store become idle. */
  if (way == KILLED)
    hand_kill(hand);
  else
    hand_lose_power(hand, 0);
}

/* Combines each way of ending the daemon with each set of `lost` missing nodes, and checks that
 * all keys stay readable and writable. */
static void check_losses(guint nodes, guint replicas, guint lost) {
  for (Way way = CLEAN; way < WAYS; way++)
    for (QfsNodeSet unavailable = 1; unavailable < QFS_NODE_BIT(nodes + 1); unavailable++) {
      if (qfs_set_size(unavailable) != lost)
        continue;
      Hand *hand = hand_new(nodes, replicas);
      put_all(hand, "value");
      end(hand, way);
      hand->unavailable = unavailable;
      g_assert_true(hand_start(hand));
      assert_all(hand, "value");
      put_all(hand, "newer");
      assert_all(hand, "newer");
      /* Restart again, because writes made without the missing nodes must become durable too. */
      end(hand, way);
      g_assert_true(hand_start(hand));
      assert_all(hand, "newer");
      hand->unavailable = 0;
      hand_wait_idle(hand, qfs_set_all(nodes));
      assert_all(hand, "newer");
      hand_free(hand);
    }
}

static void test_two_of_five(void) {
  check_losses(5, 3, 2);
}
static void test_three_of_seven(void) {
  check_losses(7, 4, 3);
}

/* Returns an idle store that contains `key`. From then on, the nodes numbered above `reached`
 * drop requests of the types in `others_lose`. */
static Hand *only_for(guint nodes, guint replicas, guint reached, const char *key,
                      guint others_lose) {
  Hand *hand = hand_new(nodes, replicas);
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(nodes));
  for (guint i = reached + 1; i <= nodes; i++)
    hand_lose(hand, i, others_lose);
  return hand;
}

static void start_without(Hand *hand, guint reached, const char *key) {
  for (guint i = reached + 1; i <= hand->nodes; i++)
    hand_lose(hand, i, 0);
  hand->unavailable = qfs_set_all(reached);
  g_assert_true(hand_start(hand));
  g_assert_true(qfs_coordinator_is_blocked(hand->coordinator, key));
}

static void end_with_all(Hand *hand, const char *key) {
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(hand->nodes));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static char *key_of_first(guint nodes, QfsNodeSet owners) {
  Hand *hand = hand_new(nodes, qfs_set_size(owners));
  char *key = hand_key(hand, "key", owners);
  hand_free(hand);
  return key;
}

static void test_write_after_idle(void) {
  /* After an idle period, nodes 1 and 2 acknowledge a write that does not become durable. A
   * start without those nodes must block the key, because a newer version may exist. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Hand *hand = only_for(5, 3, 2, key, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_run(hand, HAND_SECOND * 2 / 3);
  hand_kill(hand);
  start_without(hand, 2, key);
  end_with_all(hand, key);
}

static void test_not_before_others_know(void) {
  /* No write may be acknowledged while only nodes 1 and 2 know that the idle period has ended. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Hand *hand = only_for(5, 3, 2, key, HAND_TYPE(APPLY) | HAND_TYPE(WAKE));
  QfsRequest *request = hand_put_request(key, "new");
  hand_submit(hand, request);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_false(hand_is_answered(request));
  hand_lose(hand, 5, 0); /* The coordinator repeats its WAKE request, which now reaches node 5. */
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  hand_kill(hand);
  start_without(hand, 2, key);
  end_with_all(hand, key);
}

static void test_synced_after_idle(void) {
  /* After an idle period, fsync(2) puts a write on stable storage on nodes 1 and 2. After a
   * power failure, the other nodes must still know that the store was not idle, and must block
   * the key. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Hand *hand = only_for(5, 3, 2, key, HAND_TYPE(APPLY));
  hand_lose(hand, 3, HAND_TYPE(APPLY) | HAND_TYPE(SYNC));
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL)), ==, QFS_OK);
  hand_lose_power(hand, 0);
  start_without(hand, 2, key);
  end_with_all(hand, key);
}

static gboolean is_member(Hand *hand, gconstpointer node) {
  return !hand_is_out_of_sync(hand, node);
}

static void replace(Hand *hand, guint node) {
  const QfsNodeSet unavailable = hand->unavailable;
  hand_make_unavailable(hand, node);
  mem_disk_erase(hand->node[node].disk);
  hand->unavailable = unavailable;
  hand_run_until(hand, is_member, GUINT_TO_POINTER(node));
}

static void test_replaced_after_idle(void) {
  /* Nodes 1 to 3 know that an idle period has ended, and nodes 1 and 2 have a new write. Node 3
   * is then rebuilt and receives no further WAKE request. It must learn from the view that the
   * store is not idle. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 4));
  Hand *hand = only_for(5, 3, 2, key, HAND_TYPE(APPLY) | HAND_TYPE(WAKE));
  hand_lose(hand, 3, 0);
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_lose(hand, 3, HAND_TYPE(WAKE));
  replace(hand, 3);
  hand_kill(hand);
  start_without(hand, 2, key);
  end_with_all(hand, key);
}

void directed_idle_add(void) {
  g_test_add_func("/rest/any-two-of-five", test_two_of_five);
  g_test_add_func("/rest/any-three-of-seven", test_three_of_seven);
  g_test_add_func("/rest/write-after-it", test_write_after_idle);
  g_test_add_func("/rest/nothing-is-acknowledged-before-others-know", test_not_before_others_know);
  g_test_add_func("/rest/synced-after-it", test_synced_after_idle);
  g_test_add_func("/rest/node-that-was-replaced-after-it", test_replaced_after_idle);
}
