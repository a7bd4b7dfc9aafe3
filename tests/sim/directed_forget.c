/* directed_forget.c - tests the removal of tombstones and stray rows when delayed or duplicate
 * requests arrive afterwards (cluster/replicas/gc/tombstones.c, remove_strays.c, rpc.c). */
#include "hand.h"

static gboolean is_forgotten(Hand *hand, gconstpointer key) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (hand_row(hand, i, key) != NULL)
      return FALSE;
  return TRUE;
}

/* Runs garbage collection and waits until no node has a row for `key`, not even a tombstone. */
static void forget(Hand *hand, const char *key) {
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==, QFS_OK);
  hand_run_until(hand, is_forgotten, key);
}

static void test_late_put(void) {
  /* A duplicate of a put reaches node 3 after the key has been deleted and its tombstone
   * collected. The key must stay deleted. */
  Hand *hand = hand_new(3, 3);
  hand_keep(hand, 3, QFS_MESSAGE_APPLY);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  forget(hand, "key");
  g_assert_cmpuint(hand->kept->len, ==, 2);
  /* Keep only the put, because a duplicate of the delete would hide the bug. */
  g_ptr_array_set_size(hand->kept, 1);
  hand_deliver_kept(hand);
  hand_run(hand, 10000);
  g_assert_true(is_forgotten(hand, "key"));
  hand_assert_value(hand, "key", NULL);
  hand_free(hand);
}

static gboolean is_in_sync(Hand *hand, gconstpointer in_sync) {
  return qfs_coordinator_in_sync(hand->coordinator) == *(const QfsNodeSet *)in_sync;
}

static gboolean is_asked_to_promise(Hand *hand, gconstpointer before) {
  return hand->sent[3][QFS_MESSAGE_PROMISE] > GPOINTER_TO_UINT(before);
}

static gboolean is_kept(Hand *hand, gconstpointer unused) {
  return hand->kept->len > 0;
}

static void test_late_repeated_put(void) {
  /* A put and a delete are in flight to node 3 during the view change that records the removal
   * of stray rows. Both are sent again, and a duplicate of the put arrives after the tombstone
   * has been collected. The key must stay deleted. */
  Hand *hand = hand_new(3, 3);
  const QfsNodeSet all = qfs_set_all(3);
  hand_make_unavailable(hand, 2);
  hand->unavailable = 0;
  hand_run_until(hand, is_in_sync, &all);
  hand_lose(hand, 3, HAND_TYPE(APPLY) | HAND_TYPE(SCAN_CHUNKS) | HAND_TYPE(SCAN_RECORDS));
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  hand_slow_down(hand, 1, HAND_TYPE(VIEW), HAND_SECOND / 2);
  hand_run_until(hand, is_asked_to_promise, GUINT_TO_POINTER(hand->sent[3][QFS_MESSAGE_PROMISE]));
  hand_keep(hand, 3, QFS_MESSAGE_APPLY);
  hand_run_until(hand, is_kept, NULL);
  /* Keep only the put, because a duplicate of the delete would hide the bug. */
  g_ptr_array_set_size(hand->kept, 1);
  hand_keep(hand, 0, 0);
  hand_lose(hand, 3, 0);
  forget(hand, "key");
  hand_deliver_kept(hand);
  hand_run(hand, 10000);
  g_assert_true(is_forgotten(hand, "key"));
  hand_assert_value(hand, "key", NULL);
  hand_free(hand);
}

/* Returns a store with a long timeout, in which the coordinator waits for a silent node and
 * repeats its requests for half a minute. */
static Hand *new_patient(guint nodes, guint replicas) {
  Hand *hand = hand_new(nodes, replicas);
  hand_kill(hand);
  hand->config.timeout_ms = 60000;
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(nodes));
  return hand;
}

/* Node 3 returns before its stand-in, node 4, has received the key. Messages reach node 4 again
 * only after the key has been deleted and its tombstone collected. Node 4 then stands in again
 * while all usual replicas fail. The key must stay deleted. */
static void return_and_delete(Hand *hand, const char *key) {
  const QfsNodeSet all = qfs_set_all(7);
  hand->unavailable = 0;
  hand_run_until(hand, is_in_sync, &all);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  forget(hand, key);
  hand_lose(hand, 4, 0);
  hand_run(hand, HAND_SECOND);
  hand_make_unavailable(hand, 3);
  hand_wait_idle(hand, all & ~NODES(3));
  hand_make_unavailable(hand, 1);
  hand_make_unavailable(hand, 2);
  hand_assert_value(hand, key, NULL);
}

static void test_lost_on_its_way(void) {
  /* Node 4 stands in for node 3, and every transmission of a put to node 4 is lost. A retry must
   * not resurrect the key after it has been deleted. */
  Hand *hand = new_patient(7, 3);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(1, 2, 3), 3, 4);
  hand_make_unavailable(hand, 3);
  hand_lose(hand, 4, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  return_and_delete(hand, key);
  hand_free(hand);
}

static gboolean was_given_to_4(Hand *hand, gconstpointer before) {
  return hand->sent[4][QFS_MESSAGE_APPLY] > GPOINTER_TO_UINT(before);
}

static void test_copy_lost_on_its_way(void) {
  /* Node 4 takes over from node 3, and every copy of a key that is sent to node 4 is lost. A
   * retry must not resurrect the key after it has been deleted. */
  Hand *hand = new_patient(7, 3);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(1, 2, 3), 3, 4);
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(7));
  hand_lose(hand, 4, HAND_TYPE(APPLY));
  hand_make_unavailable(hand, 3);
  hand_run_until(hand, was_given_to_4, GUINT_TO_POINTER(hand->sent[4][QFS_MESSAGE_APPLY]));
  return_and_delete(hand, key);
  hand_free(hand);
}

static gboolean asked_3_to_remove(Hand *hand, gconstpointer before) {
  return hand->sent[3][QFS_MESSAGE_PURGE] > GPOINTER_TO_UINT(before);
}

static void test_late_removal(void) {
  /* Node 3 has stood in for node 1, and the request to remove its stray row is delayed. Node 1
   * fails again, so node 3 stands in once more and soon has the only copy. The delayed request
   * must not remove that copy. */
  Hand *hand = new_patient(5, 2);
  const QfsNodeSet others = NODES(2, 3, 4, 5);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(1, 2), 1, 3);
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 1);
  hand_wait_idle(hand, others);
  const guint removals = hand->sent[3][QFS_MESSAGE_PURGE];
  hand_lose(hand, 3, HAND_TYPE(PURGE));
  hand->unavailable = 0;
  hand_run_until(hand, asked_3_to_remove, GUINT_TO_POINTER(removals));
  hand_make_unavailable(hand, 1);
  hand_wait_idle(hand, others);
  hand_lose(hand, 3, 0);
  hand_run(hand, HAND_SECOND);
  hand_make_unavailable(hand, 2);
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static gboolean has_kind(Hand *hand, guint node, const char *key, QfsKind kind) {
  const QfsRecord *row = hand_row(hand, node, key);
  return row != NULL && row->kind == kind;
}

static void test_leaver(void) {
  /* The store shrinks to three nodes. Node 5 still has a value that was deleted while the node
   * was unavailable. The tombstone must be kept until the replica of node 5 has been removed. */
  Hand *hand = hand_new(5, 3);
  const QfsNodeSet others = NODES(1, 2, 3, 4);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 5));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand->unavailable = NODES(5);
  hand_crash(hand, 5);
  hand_run_until(hand, is_in_sync, &others);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  hand_wait_idle(hand, others);
  hand->remove_us = 5 * HAND_SECOND;
  qfs_coordinator_resize(hand->coordinator, 3, 3);
  QfsRequest *collect = qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL);
  hand_submit(hand, collect);
  for (const gint64 until_us = hand->now_us + 60 * HAND_SECOND; hand_row(hand, 5, key) != NULL;
       hand_run(hand, 1000)) {
    g_assert_cmpint(hand->now_us, <, until_us);
    g_assert_true(has_kind(hand, 1, key, QFS_KIND_TOMBSTONE) &&
                  has_kind(hand, 2, key, QFS_KIND_TOMBSTONE));
  }
  hand_wait(hand, collect); /* The status is ignored, because the request may have timed out. */
  forget(hand, key);
  hand_free(hand);
}

void directed_forget_add(void) {
  g_test_add_func("/forget/not-before-who-leaves-the-store-is-gone", test_leaver);
  g_test_add_func("/forget/late-copy-of-a-put", test_late_put);
  g_test_add_func("/forget/late-copy-of-a-put-that-was-repeated-for-a-view",
                  test_late_repeated_put);
  g_test_add_func("/forget/late-removal-of-a-row", test_late_removal);
  g_test_add_func("/forget/lost-on-its-way-to-who-held-it-then", test_lost_on_its_way);
  g_test_add_func("/forget/copy-lost-on-its-way-to-who-was-to-take-over",
                  test_copy_lost_on_its_way);
}
