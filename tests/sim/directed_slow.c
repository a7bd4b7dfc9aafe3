/* directed_slow.c - tests when the store waits for hanging disks or unreachable nodes, and when
 * it continues without them (liveness.c). */
#include "hand.h"

#define MS 1000

static const guint owners[] = {1, 4, 5, 0};

/* Returns a store with five nodes and one value, whose replicas are nodes 1, 4 and 5. */
static Hand *hand_with(char **key) {
  Hand *hand = hand_new(5, 3);
  *key = hand_key(hand, "key", hand_nodes(owners));
  g_assert_cmpint(hand_put(hand, *key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  return hand;
}

static void lose_all(Hand *hand, guint first, guint last) {
  for (guint node = first; node <= last; node++)
    hand_lose(hand, node, HAND_ALL);
}

static void stall(Hand *hand, guint first, guint last, gint64 time_us) {
  for (guint node = first; node <= last; node++)
    hand_stall(hand, node, time_us);
}

static gint64 put_takes_us(Hand *hand, const char *key, const char *value, QfsStatus wanted) {
  const gint64 before_us = hand->now_us;
  g_assert_cmpint(hand_put(hand, key, value), ==, wanted);
  return hand->now_us - before_us;
}

static void test_each_in_turn(void) {
  /* One disk hangs. Writes must not wait for it, and its node must return to the in-sync set
   * when it responds again. */
  for (guint node = 1; node <= 5; node++) {
    g_autofree char *key = NULL;
    Hand *hand = hand_with(&key);
    hand_stall(hand, node, 10 * HAND_SECOND);
    for (guint i = 0; i < 800; i++) {
      g_assert_cmpint(put_takes_us(hand, key, i % 2 ? "one" : "another", QFS_OK), <, 100 * MS);
      hand_run(hand, 10 * MS);
    }
    g_assert_true(hand_is_out_of_sync(hand, GUINT_TO_POINTER(node)));
    hand_assert_value(hand, key, "one");
    hand_wait_idle(hand, qfs_set_all(5));
    hand_free(hand);
  }
}

/* Writes 300 values of this length, one every millisecond, while node 2 answers late but within
 * the timeout. Returns TRUE if the node was removed from the in-sync set. */
static gboolean is_suspected_after_values_of(gsize length) {
  g_autofree char *value = g_strnfill(length, 'v');
  Hand *hand = hand_new(3, 3);
  gboolean suspected = FALSE;
  hand_slow_down(hand, 2, ~HAND_TYPE(HELLO), 600 * MS);
  for (guint i = 0; i < 300 && !suspected; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
    hand_run(hand, MS);
    suspected = hand_is_out_of_sync(hand, GUINT_TO_POINTER(2));
  }
  hand_slow_down(hand, 2, 0, 0);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_free(hand);
  return suspected;
}

static void test_back_pressure(void) {
  /* A slow node is removed from the in-sync set only if its backlog makes new writes wait. */
  g_assert_false(is_suspected_after_values_of(10));
  g_assert_true(is_suspected_after_values_of(1 << 20));
}

static void test_two(void) {
  /* The disks of two of a key's three replicas hang. Other nodes must take over, so that writes
   * succeed. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  stall(hand, 4, 5, 20 * HAND_SECOND);
  g_assert_cmpint(put_takes_us(hand, key, "new", QFS_OK), <, 2 * HAND_SECOND);
  hand_assert_value(hand, key, "new");
  g_assert_cmpint(put_takes_us(hand, key, "newer", QFS_OK), <, 10 * MS);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, key, "newer");
  hand_free(hand);
}

static void test_not_yet_durable(void) {
  /* The newest version is known to be on only one responsive node. While the two hanging
   * replicas are being replaced, reads must wait for the stand-ins and return that version. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  stall(hand, 4, 5, 20 * HAND_SECOND);
  for (const gint64 end_us = hand->now_us + 5 * HAND_SECOND; hand->now_us < end_us;
       hand_run(hand, MS / 10))
    hand_assert_value(hand, key, "new");
  hand_wait_idle(hand, qfs_set_all(5));
  hand_free(hand);
}

static void test_all(void) {
  /* All disks hang for many times the timeout. Requests must wait and then succeed, and all
   * nodes must stay in sync. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  stall(hand, 1, 5, 30 * HAND_SECOND);
  hand->read_us = 30 * HAND_SECOND;
  QfsRequest *sync = qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL);
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, "key", NULL, NULL);
  hand_submit(hand, sync);
  hand_submit(hand, get);
  g_assert_cmpint(put_takes_us(hand, key, "new", QFS_OK), >=, 29 * HAND_SECOND);
  hand->read_us = 0;
  g_assert_cmpint(hand_wait(hand, sync), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, get), ==, QFS_NOT_FOUND);
  g_assert_cmpuint(qfs_coordinator_in_sync(hand->coordinator), ==, qfs_set_all(5));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_needed_again(void) {
  /* Nodes 4 and 5 are removed from the in-sync set because their disks hang, and then a third
   * node fails. A write must wait until the two nodes are back. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  stall(hand, 4, 5, 15 * HAND_SECOND);
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_make_unavailable(hand, 3);
  g_assert_cmpint(put_takes_us(hand, key, "newer", QFS_OK), >, 5 * HAND_SECOND);
  hand_assert_value(hand, key, "newer");
  hand_free(hand);
}

static void test_too_few_in_sync(void) {
  /* All three nodes store every key. Node 1 is removed from the in-sync set because its disk
   * hangs. When it returns, node 2 is removed for the same reason, and node 1 stalls again
   * before it has caught up. Nodes 1 and 3 are a majority, but only node 3 counts towards a
   * write quorum. A write must wait and then succeed. */
  for (guint later = 0; later <= 1; later++) {
    Hand *hand = hand_new(3, 3);
    g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
    hand_wait_idle(hand, qfs_set_all(3));
    hand_stall(hand, 1, 5 * HAND_SECOND);
    g_assert_cmpint(hand_put(hand, "key", "new"), ==, QFS_OK);
    hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(1));
    hand_stall(hand, 2, 60 * HAND_SECOND);
    QfsRequest *request = hand_put_request("key", "newer");
    if (!later)
      hand_submit(hand, request);
    hand_slow_down(hand, 1, ~HAND_TYPE(HELLO), 20 * HAND_SECOND);
    hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(2));
    if (later)
      hand_submit(hand, request);
    const gint64 since_us = hand->now_us;
    g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
    g_assert_cmpint(hand->now_us - since_us, >, 5 * HAND_SECOND);
    hand_assert_value(hand, "key", "newer");
    hand_free(hand);
  }
}

static gboolean is_open(Hand *hand, gconstpointer node) {
  return hand->node[GPOINTER_TO_UINT(node)].node != NULL;
}

static void test_too_few_during_catch_up(void) {
  /* Node 1 is catching up after a crash when the disk of node 2 hangs. Nodes 1 and 3 are a
   * majority, but node 1 does not count towards a write quorum yet. A write must wait for node 1
   * or node 2 and then succeed. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_make_unavailable(hand, 1);
  g_assert_cmpint(hand_put(hand, "key", "new"), ==, QFS_OK);
  hand_slow_down(hand, 1, ~HAND_TYPE(HELLO), 900 * MS);
  hand->unavailable = 0;
  hand_run_until(hand, is_open, GUINT_TO_POINTER(1));
  hand_stall(hand, 2, 30 * HAND_SECOND);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(2));
  g_assert_cmpint(put_takes_us(hand, "key", "newer", QFS_OK), >, 0);
  hand_assert_value(hand, "key", "newer");
  hand_free(hand);
}

static void test_needed_for_majority(void) {
  /* Four of seven nodes are running. One of them was removed from the in-sync set because its
   * disk hung, and stalls again before it has caught up. The other three are a write quorum, but
   * not the majority that a view change needs. A write must wait for the fourth node. */
  Hand *hand = hand_new(7, 5);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(7));
  hand_stall(hand, 4, 5 * HAND_SECOND);
  /* Write two keys, because each is stored on only five of the seven nodes. */
  for (guint i = 0; i < 40; i++)
    g_assert_cmpint(hand_put(hand, i % 2 ? "one" : "another", "new"), ==, QFS_OK);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(4));
  hand_slow_down(hand, 4, ~HAND_TYPE(HELLO), 5 * HAND_SECOND);
  hand_make_unavailable(hand, 5);
  hand_make_unavailable(hand, 6);
  hand_run(hand, 5 * HAND_SECOND);
  hand_make_unavailable(hand, 7);
  g_assert_cmpint(put_takes_us(hand, "key", "newer", QFS_OK), >, 5 * HAND_SECOND);
  hand_assert_value(hand, "key", "newer");
  hand_free(hand);
}

/* Submits `n` renames back and forth at once, each of which must wait for the previous one.
 * Returns the total time. */
static gint64 rename_takes_us(Hand *hand, guint n, QfsStatus wanted) {
  const gint64 before_us = hand->now_us;
  g_autoptr(GPtrArray) requests = g_ptr_array_new();
  for (guint i = 0; i < n; i++) {
    g_ptr_array_add(requests, hand_two_keys(QFS_REQUEST_RENAME, i % 2 ? "there" : "key",
                                            i % 2 ? "key" : "there"));
    hand_submit(hand, requests->pdata[i]);
  }
  for (guint i = 0; i < n; i++)
    g_assert_cmpint(hand_wait(hand, requests->pdata[i]), ==, wanted);
  return hand->now_us - before_us;
}

static void test_turns(void) {
  /* All nodes respond in time, but thirty renames wait for each other for longer than the
   * request timeout. They must all succeed, because the delay is not caused by an unavailable
   * node. */
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  for (guint node = 1; node <= 5; node++)
    hand_slow_down(hand, node, ~HAND_TYPE(HEARTBEAT), 80 * MS);
  g_assert_cmpint(rename_takes_us(hand, 30, QFS_OK), >, 4 * HAND_SECOND);
  hand_assert_value(hand, "key", "value");
  hand_free(hand);
}

static void test_learns_from_nobody(void) {
  /* Nodes 2 and 3 are removed from the in-sync set because their disks hang. Then nodes 1 and 4,
   * from which they would catch up, become unreachable. Waiting cannot help, so a write must
   * fail on time. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  stall(hand, 2, 3, 5 * HAND_SECOND);
  g_assert_cmpint(hand_put(hand, "more", "new"), ==, QFS_OK);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(2));
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(3));
  lose_all(hand, 1, 1);
  lose_all(hand, 4, 4);
  g_assert_cmpint(put_takes_us(hand, key, "new", QFS_NO_QUORUM), <, 3 * HAND_SECOND);
  hand_free(hand);
}

static void test_slow_view(void) {
  /* Two replicas become unreachable, and each of the two rounds of the view change takes almost
   * as long as a node may be silent. The write must succeed, even though it exceeds its normal
   * deadline. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  lose_all(hand, 4, 5);
  hand_slow_down(hand, 3, HAND_TYPE(PROMISE) | HAND_TYPE(VIEW), 900 * MS);
  const gint64 took_us = put_takes_us(hand, key, "new", QFS_OK);
  g_assert_cmpint(took_us, >, 2 * HAND_SECOND);
  g_assert_cmpint(took_us, <, 4 * HAND_SECOND);
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_no_majority(void) {
  /* Three of five nodes become unreachable. A write that was already sent must end at its
   * deadline, and later writes must fail immediately. The result must be the same if the disk of
   * a fourth node hangs. */
  for (guint hangs = 0; hangs <= 1; hangs++) {
    g_autofree char *key = NULL;
    Hand *hand = hand_with(&key);
    lose_all(hand, 3, 5);
    if (hangs)
      hand_stall(hand, 2, 20 * HAND_SECOND);
    const gint64 took_us = put_takes_us(hand, key, "new", QFS_UNKNOWN);
    g_assert_cmpint(took_us, >=, 2 * HAND_SECOND);
    g_assert_cmpint(took_us, <, 3 * HAND_SECOND);
    g_assert_cmpint(put_takes_us(hand, "more", "new", QFS_NO_QUORUM), <, 1 * MS);
    hand_free(hand);
  }
}

static gboolean was_asked(Hand *hand, gconstpointer unused) {
  return hand->sent[3][QFS_MESSAGE_PROMISE] > 1;
}

static void test_stuck_view(void) {
  /* Two nodes are unreachable, and a third becomes unreachable when the view change begins. The
   * view change cannot finish, so the write must end at its deadline. */
  g_autofree char *key = NULL;
  Hand *hand = hand_with(&key);
  lose_all(hand, 4, 5);
  QfsRequest *request = hand_put_request(key, "new");
  hand_submit(hand, request);
  const gint64 before_us = hand->now_us;
  hand_slow_down(hand, 3, HAND_TYPE(PROMISE), 60 * HAND_SECOND);
  hand_run_until(hand, was_asked, NULL);
  lose_all(hand, 3, 3);
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_UNKNOWN);
  g_assert_cmpint(hand->now_us - before_us, <, 3 * HAND_SECOND);
  hand_free(hand);
}

static void test_read_overtaken(void) {
  /* A put overtakes a slow read, which then finds a version that is not yet acknowledged. The
   * get must return the old version. */
  Hand *hand = hand_new(1, 1);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1));
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, "key", NULL, NULL);
  QfsRequest *put = hand_put_request("key", "newer");
  hand->read_us = HAND_SECOND / 20;
  hand_submit(hand, get);
  hand->read_us = 0;
  hand_lose_replies(hand, 1, HAND_TYPE(APPLY));
  hand_submit(hand, put);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_true(hand_is_answered(get) && !hand_is_answered(put));
  g_assert_cmpuint(get->record->attr.size, ==, strlen("old"));
  hand_lose_replies(hand, 1, 0);
  g_assert_cmpint(hand_wait(hand, put), ==, QFS_OK);
  qfs_request_free(get);
  hand_free(hand);
}

static void test_closing(void) {
  /* A put that was already sent needs a node that was removed from the in-sync set because its
   * disk hangs. The store shuts down, so that node will never catch up. The put must end at its
   * deadline. */
  Hand *hand = hand_new(3, 3);
  hand_stall(hand, 1, 30 * HAND_SECOND);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(1));
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  QfsRequest *request = hand_put_request("key", "new");
  hand_submit(hand, request);
  hand_run(hand, 100 * MS);
  hand_make_unavailable(hand, 2);
  hand_run(hand, 5 * HAND_SECOND);
  g_assert_false(hand_is_answered(request));
  qfs_coordinator_shutdown(hand->coordinator);
  hand_run(hand, 3 * HAND_SECOND);
  g_assert_true(hand_is_answered(request));
  g_assert_cmpint(request->status, ==, QFS_UNKNOWN);
  qfs_request_free(request);
  hand_free(hand);
}

void directed_slow_add(void) {
  g_test_add_func("/slow/given-up-and-the-store-closes", test_closing);
  g_test_add_func("/slow/read-that-a-put-overtakes", test_read_overtaken);
  g_test_add_func("/slow/each-disk-in-turn", test_each_in_turn);
  g_test_add_func("/slow/back-pressure", test_back_pressure);
  g_test_add_func("/slow/two-of-three-owners", test_two);
  g_test_add_func("/slow/unsettled-version", test_not_yet_durable);
  g_test_add_func("/slow/all-disks", test_all);
  g_test_add_func("/slow/given-up-and-needed-again", test_needed_again);
  g_test_add_func("/slow/too-few-in-sync", test_too_few_in_sync);
  g_test_add_func("/slow/too-few-in-sync-beside-who-returns", test_too_few_during_catch_up);
  g_test_add_func("/slow/needed-for-a-majority", test_needed_for_majority);
  g_test_add_func("/slow/waiting-for-one-another", test_turns);
  g_test_add_func("/slow/given-up-and-nobody-to-learn-from", test_learns_from_nobody);
  g_test_add_func("/slow/view-that-takes-longer-than-the-deadline", test_slow_view);
  g_test_add_func("/slow/cut-off-from-a-majority", test_no_majority);
  g_test_add_func("/slow/view-that-can-not-come", test_stuck_view);
}
