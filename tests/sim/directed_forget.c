/* directed_forget.c - rows that are removed, and late copies of what removes or brings them
 * (cluster/replicas/gc/tombstones.c, remove_strays.c, rpc.c). */
#include "hand.h"

static gboolean is_forgotten(Hand *hand, gconstpointer key) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (hand_row(hand, i, key) != NULL)
      return FALSE;
  return TRUE;
}

/* That the key was deleted, too. */
static void forget(Hand *hand, const char *key) {
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==, QFS_OK);
  hand_run_until(hand, is_forgotten, key);
}

static void test_late_put(void) {
  /* A copy of a put arrives at node 3 when the key was deleted, and the delete is forgotten. */
  Hand *hand = hand_new(3, 3);
  hand_keep(hand, 3, QFS_MESSAGE_APPLY);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(3));
  forget(hand, "key");
  g_assert_cmpuint(hand->kept->len, ==, 2);
  g_ptr_array_set_size(hand->kept, 1); /* the put; with the delete it would be no test */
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
  /* A put and a delete are on their way to node 3 while a view is decided: the one that says that
   * rows which are no owner's were removed. They are sent again, and a copy of the put arrives when
   * the delete is forgotten. */
  Hand *hand = hand_new(3, 3);
  const QfsNodeSet all = qfs_set_all(3);
  hand_take_away(hand, 2);
  hand->away = 0;
  hand_run_until(hand, is_in_sync, &all);
  hand_lose(hand, 3, HAND_TYPE(APPLY) | HAND_TYPE(SCAN_CHUNKS) | HAND_TYPE(SCAN_RECORDS));
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  hand_slow_down(hand, 1, HAND_TYPE(VIEW), HAND_SECOND / 2);
  hand_run_until(hand, is_asked_to_promise, GUINT_TO_POINTER(hand->sent[3][QFS_MESSAGE_PROMISE]));
  hand_keep(hand, 3, QFS_MESSAGE_APPLY);
  hand_run_until(hand, is_kept, NULL);
  g_ptr_array_set_size(hand->kept, 1); /* the put; with the delete it would be no test */
  hand_keep(hand, 0, 0);
  hand_lose(hand, 3, 0);
  forget(hand, "key");
  hand_deliver_kept(hand);
  hand_run(hand, 10000);
  g_assert_true(is_forgotten(hand, "key"));
  hand_assert_value(hand, "key", NULL);
  hand_free(hand);
}

/* Who owes an answer is waited for, and what it was asked is repeated, for half a minute. */
static Hand *new_patient(guint nodes, guint replicas) {
  Hand *hand = hand_new(nodes, replicas);
  hand_kill(hand);
  hand->config.timeout_ms = 60000;
  g_assert_true(hand_start(hand));
  hand_settle(hand, qfs_set_all(nodes));
  return hand;
}

/* Node 3 returns while node 4 has not been given the key: what is on its way there arrives when the
 * key was deleted, and the delete is forgotten. Then node 4 stands in once more, and is the last of
 * those who hold the key: it stays deleted. */
static void return_and_delete(Hand *hand, const char *key) {
  const QfsNodeSet all = qfs_set_all(7);
  hand->away = 0;
  hand_run_until(hand, is_in_sync, &all);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  forget(hand, key);
  hand_lose(hand, 4, 0);
  hand_run(hand, HAND_SECOND);
  hand_take_away(hand, 3);
  hand_settle(hand, all & ~NODES(3));
  hand_take_away(hand, 1);
  hand_take_away(hand, 2);
  hand_assert_value(hand, key, NULL);
}

static void test_lost_on_its_way(void) {
  /* Node 4 stands in for node 3, and a put is lost on its way there, again and again. */
  Hand *hand = new_patient(7, 3);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(1, 2, 3), 3, 4);
  hand_take_away(hand, 3);
  hand_lose(hand, 4, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  return_and_delete(hand, key);
  hand_free(hand);
}

static gboolean was_given_to_4(Hand *hand, gconstpointer before) {
  return hand->sent[4][QFS_MESSAGE_APPLY] > GPOINTER_TO_UINT(before);
}

static void test_copy_lost_on_its_way(void) {
  /* Node 4 is to take over from node 3, and the copies that it is given are lost on their way,
   * again and again. */
  Hand *hand = new_patient(7, 3);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(1, 2, 3), 3, 4);
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(7));
  hand_lose(hand, 4, HAND_TYPE(APPLY));
  hand_take_away(hand, 3);
  hand_run_until(hand, was_given_to_4, GUINT_TO_POINTER(hand->sent[4][QFS_MESSAGE_APPLY]));
  return_and_delete(hand, key);
  hand_free(hand);
}

static gboolean asked_3_to_remove(Hand *hand, gconstpointer before) {
  return hand->sent[3][QFS_MESSAGE_PURGE] > GPOINTER_TO_UINT(before);
}

static void test_late_removal(void) {
  /* Node 3 stood in for node 1, and is to give the row up. It does not hear of that before node 1
   * is away again, and node 3 stands in for it once more, and is soon the only one who has the
   * key. */
  Hand *hand = new_patient(5, 2);
  const QfsNodeSet others = NODES(2, 3, 4, 5);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(1, 2), 1, 3);
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_take_away(hand, 1);
  hand_settle(hand, others);
  const guint removals = hand->sent[3][QFS_MESSAGE_PURGE];
  hand_lose(hand, 3, HAND_TYPE(PURGE));
  hand->away = 0;
  hand_run_until(hand, asked_3_to_remove, GUINT_TO_POINTER(removals));
  hand_take_away(hand, 1);
  hand_settle(hand, others);
  hand_lose(hand, 3, 0);
  hand_run(hand, HAND_SECOND);
  hand_take_away(hand, 2);
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static gboolean has_kind(Hand *hand, guint node, const char *key, QfsKind kind) {
  const QfsRecord *row = hand_row(hand, node, key);
  return row != NULL && row->kind == kind;
}

static void test_leaver(void) {
  /* The store becomes smaller. Node 5, which is above its nodes then, has a value that was deleted
   * while it was away, until its replica is removed: the delete is remembered as long. */
  Hand *hand = hand_new(5, 3);
  const QfsNodeSet others = NODES(1, 2, 3, 4);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 5));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand->away = NODES(5);
  hand_crash(hand, 5);
  hand_run_until(hand, is_in_sync, &others);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  hand_settle(hand, others);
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
  hand_wait(hand, collect); /* it may have taken too long */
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
