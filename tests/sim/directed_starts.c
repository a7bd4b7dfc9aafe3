/* directed_starts.c - tests that the decisions of a recovery still hold when the next start
 * finds different nodes (recovery.c, degraded_start.c). */
#include "hand.h"

#include <string.h>

static gboolean has_lost_name(Hand *hand, gconstpointer key) {
  const QfsRecord *row = hand_row(hand, 1, key);
  return row != NULL && row->kind == QFS_KIND_TOMBSTONE;
}

static gboolean has_view(Hand *hand, gconstpointer in_sync) {
  return qfs_coordinator_in_sync(hand->coordinator) == *(const QfsNodeSet *)in_sync;
}

/* Makes the node leave the in-sync set and return, and keeps its catch-up from finishing. */
static void leave_and_join(Hand *hand, guint node, QfsNodeSet others) {
  const guint before = hand->sent[node][QFS_MESSAGE_SYNC];
  hand->unavailable = QFS_NODE_BIT(node);
  hand_crash(hand, node);
  hand_run_until(hand, has_view, &others);
  hand->unavailable = 0;
  hand_lose(hand, node, HAND_TYPE(SYNC));
  while (hand->sent[node][QFS_MESSAGE_SYNC] == before)
    hand_run(hand, 1000);
}

/* Leaves the intent of a rename, and the deletion of its source, only on node 1. That node is
 * catching up during the rename, and a power failure takes the rename from all other nodes. */
static void leave_half_at_1(Hand *hand, const char *from, const char *to) {
  const QfsNodeSet others = qfs_set_all(hand->nodes) & ~QFS_NODE_BIT(1);
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(hand->nodes));
  leave_and_join(hand, 1, others);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run_until(hand, has_lost_name, from);
  g_assert_cmpuint(hand_intents(hand, 1), ==, 1);
  hand_lose(hand, 1, 0);
  hand_lose_power(hand, QFS_NODE_BIT(1));
}

/* Starts the store without nodes 5 to 7, and kills the daemon before it has undone the half of a
 * rename that only node 1 has. */
static void cut_off_while_undoing(Hand *hand, const char *from, const char *to) {
  leave_half_at_1(hand, from, to);
  hand->unavailable = NODES(5, 6, 7);
  hand_lose(hand, 1, HAND_TYPE(REMOVE));
  g_assert_true(hand_start(hand));
  hand_run(hand, 100000);
  hand_kill(hand);
  hand_lose(hand, 1, 0);
}

static void test_abandoned_while_blocked(void) {
  /* A start discards a rename that only node 1 has, but cannot make that decision final because
   * three nodes are missing. The daemon is killed while node 1 catches up. The next start has
   * the same nodes and must keep the rename discarded. */
  Hand *hand = hand_new(7, 5);
  g_autofree char *from = hand_key(hand, "from", NODES(1, 2, 3, 4, 5));
  g_autofree char *to = hand_key(hand, "to", NODES(2, 3, 4, 5, 6));
  cut_off_while_undoing(hand, from, to);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, from, "value");
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(7));
  hand_assert_value(hand, from, "value");
  hand_assert_value(hand, to, NULL);
  g_assert_cmpuint(hand_intents(hand, 1), ==, 0);
  hand_free(hand);
}

/* Returns a store in which nodes 2 and 1 have left the in-sync set and are catching up. The hard
 * link "second" is then removed. Node 1 stores the intent of that removal but does not apply it. */
static Hand *leave_intent_at_1(void) {
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_put(hand, "file", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_link(hand, "file", "second"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  leave_and_join(hand, 2, NODES(1, 3, 4, 5));
  /* This write makes node 1 leave at a later sequence number than node 2. */
  g_assert_cmpint(hand_put(hand, "later", "x"), ==, QFS_OK);
  hand_run(hand, HAND_SECOND);
  leave_and_join(hand, 1, NODES(3, 4, 5));
  hand_lose(hand, 1, HAND_TYPE(SYNC) | HAND_TYPE(COMMIT));
  g_assert_cmpint(hand_remove(hand, "second"), ==, QFS_OK);
  hand_run(hand, 10000);
  g_assert_cmpuint(hand_intents(hand, 1), ==, 1);
  return hand;
}

/* Runs the daemon once without node 1, and then evicts all nodes except nodes 1 and 2. */
static void lose_all_in_sync(Hand *hand, const char *new_name) {
  hand_lose(hand, 1, 0);
  hand->unavailable = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_run(hand, HAND_SECOND);
  g_assert_cmpint(hand_link(hand, "file", new_name), ==, QFS_OK);
  hand_run(hand, HAND_SECOND);
  hand_kill(hand);
  g_assert_cmpuint(hand_meta(hand, 2).view.discard_below, >, 0);
  hand_lose(hand, 2, 0);
  hand->unavailable = NODES(3, 4, 5);
  g_assert_false(hand_start(hand));
  hand_replace(hand, NODES(3, 4, 5));
  hand_wait_idle(hand, qfs_set_all(5));
}

static void test_abandoned_at_straggler(void) {
  /* Only node 1 keeps the intent of an unlink, and a daemon run without that node discards the
   * unlink. A later recovery from nodes 1 and 2 must not apply it. */
  Hand *hand = leave_intent_at_1();
  hand_lose_power(hand, QFS_NODE_BIT(1));
  lose_all_in_sync(hand, "third");
  hand_assert_value(hand, "second", "value");
  hand_assert_value(hand, "third", "value");
  g_assert_cmpuint(hand_links(hand, "file"), ==, 3);
  hand_free(hand);
}

static void test_carried_out_before_straggler(void) {
  /* A daemon run without node 1 applies an unlink whose intent node 1 still has. After a
   * recovery from nodes 1 and 2, the unlink must remain in effect, although only node 2 knows of
   * it. */
  Hand *hand = leave_intent_at_1();
  hand_kill(hand);
  lose_all_in_sync(hand, "third");
  hand_assert_value(hand, "second", NULL);
  hand_assert_value(hand, "third", "value");
  g_assert_cmpuint(hand_links(hand, "file"), ==, 2);
  hand_free(hand);
}

static void test_abandoned_then_united(void) {
  /* A start discards a rename that only node 1 has, and is killed before undoing that node's
   * half. After evictions, a degraded start must merge all available data. It must not apply
   * half of the rename. */
  Hand *hand = hand_new(7, 5);
  g_autofree char *from = hand_key(hand, "from", NODES(1, 2, 3, 4, 5));
  g_autofree char *to = hand_key(hand, "to", NODES(2, 3, 4, 5, 6));
  cut_off_while_undoing(hand, from, to);
  hand->unavailable = NODES(3, 4, 5);
  g_assert_false(hand_start(hand));
  hand_replace(hand, NODES(3, 4, 5));
  hand_wait_idle(hand, qfs_set_all(7));
  hand_assert_value(hand, from, "value");
  hand_assert_value(hand, to, NULL);
  hand_free(hand);
}

static guint n_applied(const Hand *hand) {
  guint n = 0;
  for (guint i = 1; i <= hand->nodes; i++)
    n += hand->sent[i][QFS_MESSAGE_APPLY];
  return n;
}

static gboolean has_new_name(Hand *hand, gconstpointer key) {
  const QfsRecord *row = hand_row(hand, 3, key);
  return row != NULL && row->kind == QFS_KIND_VALUE;
}

static gboolean has_mark(Hand *hand, gconstpointer mark) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (hand_meta(hand, i).durable_mark <= *(const guint64 *)mark)
      return FALSE;
  return TRUE;
}

static void test_overtaken_intent(void) {
  /* Node 3 still has the intent of a finished rename, whose keys have since been overwritten
   * durably. Recovery must remove the intent without writing its records again. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "from", "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  QfsRequest *rename = hand_two_keys(QFS_REQUEST_RENAME, "from", "to");
  hand_submit(hand, rename);
  hand_run_until(hand, has_new_name, "to");
  hand_lose(hand, 3, HAND_TYPE(COMMIT));
  g_assert_cmpint(hand_wait(hand, rename), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "from", "newer"), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "to", "newer"), ==, QFS_OK);
  const guint64 last = MAX(hand_row(hand, 1, "from")->seq, hand_row(hand, 1, "to")->seq) - 1;
  hand_run_until(hand, has_mark, &last);
  g_assert_cmpuint(hand_intents(hand, 3), ==, 1);
  hand_kill(hand);
  hand_lose(hand, 3, 0);
  const guint before = n_applied(hand);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(3));
  g_assert_cmpuint(n_applied(hand), ==, before);
  g_assert_cmpuint(hand_intents(hand, 3), ==, 0);
  hand_assert_value(hand, "from", "newer");
  hand_assert_value(hand, "to", "newer");
  hand_free(hand);
}

static void test_discarded_version(void) {
  /* Only node 3 has a version, and a start without that node returns the older version and
   * writes nothing. The next start has node 3 but lacks node 2. It must still return the older
   * version. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  g_assert_cmpint(hand_put(hand, "key", "lost"), ==, QFS_OK);
  hand_run(hand, 10000);
  hand_lose_power(hand, QFS_NODE_BIT(3));
  hand->unavailable = QFS_NODE_BIT(3);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, "key", "old");
  hand_kill(hand);
  hand->unavailable = QFS_NODE_BIT(2);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, NODES(1, 3));
  hand_assert_value(hand, "key", "old");
  hand_free(hand);
}

static gboolean is_gone_at_2(Hand *hand, gconstpointer key) {
  const QfsRecord *row = hand_row(hand, 2, key);
  return row != NULL && row->kind == QFS_KIND_TOMBSTONE;
}

static void test_rolled_forward_by_half(void) {
  /* Only node 1 has the intent of a rename. Recovery is killed after it has applied one half,
   * and the next start lacks node 1. That start must still complete the rename. */
  Hand *hand = hand_new(6, 3);
  g_autofree char *from = hand_key(hand, "from", NODES(2, 3, 4)),
                  *to = hand_key(hand, "to", NODES(1, 5, 6));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(6));
  for (guint i = 2; i <= 6; i++)
    hand_lose(hand, i, HAND_TYPE(INTENT));
  QfsRequest *request = hand_two_keys(QFS_REQUEST_RENAME, from, to);
  hand_submit(hand, request);
  hand_run(hand, 10000);
  hand_kill(hand);
  qfs_request_free(request);
  for (guint i = 1; i <= 6; i++)
    hand_lose(hand, i, i == 1 || i >= 5 ? HAND_TYPE(APPLY) : 0);
  g_assert_cmpuint(hand_intents(hand, 1), ==, 1);
  hand_begin(hand);
  hand_run_until(hand, is_gone_at_2, from);
  hand_kill(hand);
  for (guint i = 1; i <= 6; i++)
    hand_lose(hand, i, 0);
  hand->unavailable = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, NODES(2, 3, 4, 5, 6));
  hand_assert_value(hand, from, NULL);
  hand_assert_value(hand, to, "value");
  hand_free(hand);
}

#define N_KEYS 12

static char *some_key(Hand *hand, guint i) {
  g_autofree char *prefix = g_strdup_printf("key%u-", i);
  return hand_key(hand, prefix, NODES(1, 3, 4));
}

static void put_some(Hand *hand, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(hand, i);
    g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
  }
}

static void assert_some(Hand *hand, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(hand, i);
    hand_assert_value(hand, key, value);
  }
}

static void test_view_by_few(void) {
  /* The daemon is killed several times while proposing a view that only two nodes have promised.
   * The next start uses the other three nodes. Its acknowledged writes must remain the newest,
   * whichever nodes later starts find. */
  Hand *hand = hand_new(5, 3);
  put_some(hand, "old");
  hand_wait_idle(hand, qfs_set_all(5));
  for (guint i = 2; i <= 4; i++)
    hand_lose(hand, i, i == 2 ? HAND_TYPE(VIEW) : HAND_TYPE(VIEW) | HAND_TYPE(PROMISE));
  hand->unavailable = QFS_NODE_BIT(5);
  hand_crash(hand, 5);
  hand_run(hand, 50000);
  hand_kill(hand);
  /* Three more starts are interrupted in the same way, each with its own epoch. */
  for (guint i = 0; i < 3; i++) {
    hand_begin(hand);
    hand_run(hand, 50000);
    hand_kill(hand);
  }
  for (guint i = 1; i <= 5; i++)
    hand_lose(hand, i, 0);
  hand->unavailable = NODES(1, 2);
  g_assert_true(hand_start(hand));
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  put_some(hand, "new");
  hand_kill(hand);
  hand->unavailable = NODES(4, 5);
  hand_lose(hand, 3, 0);
  /* This start would succeed if it wrongly used the view that was proposed first. */
  g_assert_false(hand_start(hand));
  hand_kill(hand);
  hand->unavailable = 0;
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(5));
  assert_some(hand, "new");
  hand_free(hand);
}

static void test_found_is_completed(void) {
  /* Node 1 has missed some writes when the daemon is killed. Recovery must send them to node 1
   * before the store serves requests. */
  Hand *hand = hand_new(3, 3);
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  }
  hand_wait_idle(hand, qfs_set_all(3));
  hand_lose(hand, 1, HAND_TYPE(APPLY));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  }
  hand_kill(hand);
  hand_begin(hand);
  hand_run(hand, 300000);
  for (guint i = 0; i < N_KEYS && qfs_coordinator_is_serving(hand->coordinator); i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    hand_assert_value(hand, key, "new");
  }
  hand_lose(hand, 1, 0);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_free(hand);
}

static gboolean is_durable_at_1(Hand *hand, gconstpointer mark) {
  return hand_meta(hand, 1).durable_mark >= *(const guint64 *)mark;
}

static gboolean are_marked(Hand *hand, gconstpointer mark) {
  for (guint i = 1; i <= 5; i++)
    if (i != 4 && hand_meta(hand, i).mark <= *(const guint64 *)mark)
      return FALSE;
  return TRUE;
}

static void lose_at_2_to_5(Hand *hand, guint types) {
  for (guint i = 2; i <= 5; i++)
    hand_lose(hand, i, types);
}

/* Returns a stopped store of five nodes in which only node 1 knows that the durable mark has
 * reached *out_mark. Node 4 was catching up and has a lower mark. */
static Hand *new_with_durable_mark_at_1(guint64 *out_mark) {
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_put(hand, "first", "x"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  leave_and_join(hand, 4, NODES(1, 2, 3, 5));
  *out_mark = hand_meta(hand, 1).mark;
  put_some(hand, "value");
  hand_run_until(hand, are_marked, out_mark);
  *out_mark = hand_meta(hand, 1).mark;
  lose_at_2_to_5(hand, HAND_TYPE(SYNC));
  hand_run_until(hand, is_durable_at_1, out_mark);
  hand_kill(hand);
  lose_at_2_to_5(hand, 0);
  return hand;
}

static void test_marks_follow(void) {
  /* Only node 1 knows the latest durable mark. A daemon run without it admits node 4, which has
   * the same data under other sequence numbers, and then admits node 1. The next run must not
   * mistake node 4 for an older copy and wipe it. */
  guint64 mark;
  Hand *hand = new_with_durable_mark_at_1(&mark);
  hand->unavailable = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_lose(hand, 2, HAND_TYPE(SYNC)); /* From now on, the durable mark cannot advance. */
  const QfsNodeSet others = NODES(2, 3, 4, 5), all = qfs_set_all(5);
  hand_run_until(hand, has_view, &others);
  g_assert_cmpuint(hand_meta(hand, 4).mark, <, mark);
  lose_at_2_to_5(hand, HAND_TYPE(SYNC));
  hand->unavailable = 0;
  hand_run_until(hand, has_view, &all);
  hand_kill(hand);
  lose_at_2_to_5(hand, 0);
  const guint wipes = hand->sent[4][QFS_MESSAGE_WIPE];
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, all);
  g_assert_cmpuint(hand->sent[4][QFS_MESSAGE_WIPE], ==, wipes);
  assert_some(hand, "value");
  hand_free(hand);
}

static gboolean all_have_view(Hand *hand, gconstpointer in_sync) {
  for (guint i = 1; i <= 5; i++)
    if (i != 4 && hand_meta(hand, i).view.in_sync != *(const QfsNodeSet *)in_sync)
      return FALSE;
  return TRUE;
}

static void test_unseen_view(void) {
  /* Only node 1 knows the latest durable mark. A daemon run that started without it admits node
   * 1 and then node 4, which never receives that view. The next run starts without node 4 and
   * admits it later. It must not mistake node 4 for an older copy and wipe it. */
  guint64 mark;
  Hand *hand = new_with_durable_mark_at_1(&mark);
  hand->unavailable = NODES(1, 4);
  g_assert_true(hand_start(hand));
  hand_lose(hand, 2, HAND_TYPE(SYNC)); /* From now on, the durable mark cannot advance. */
  const QfsNodeSet few = NODES(2, 3, 5), without_4 = NODES(1, 2, 3, 5), all = qfs_set_all(5);
  hand_run_until(hand, has_view, &few);
  hand_lose(hand, 5, HAND_TYPE(SYNC));
  hand->unavailable = NODES(4);
  hand_run_until(hand, has_view, &without_4);
  hand_lose(hand, 4, HAND_TYPE(VIEW));
  hand->unavailable = 0;
  hand_run_until(hand, all_have_view, &all);
  hand_kill(hand);
  lose_at_2_to_5(hand, 0);
  hand->unavailable = NODES(4);
  g_assert_true(hand_start(hand));
  hand_run_until(hand, all_have_view, &without_4);
  const guint wipes = hand->sent[4][QFS_MESSAGE_WIPE];
  hand->unavailable = 0;
  hand_wait_idle(hand, all);
  g_assert_cmpuint(hand->sent[4][QFS_MESSAGE_WIPE], ==, wipes);
  assert_some(hand, "value");
  hand_free(hand);
}

static gboolean has_3_nodes(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_nodes(hand->coordinator) == 3;
}

static void test_fewer_nodes(void) {
  /* The store shrinks from five nodes to three, and two of the three fail before the change is
   * confirmed. The departing nodes must not be removed yet, because a majority of the five must
   * agree on the new size. */
  Hand *hand = hand_new(5, 3);
  put_some(hand, "value");
  hand_wait_idle(hand, qfs_set_all(5));
  qfs_coordinator_resize(hand->coordinator, 3, 3);
  hand_run_until(hand, has_3_nodes, NULL);
  hand_lose_replies(hand, 1, HAND_TYPE(PROMISE));
  hand_lose_replies(hand, 2, HAND_TYPE(PROMISE));
  hand_run(hand, 10000);
  hand->unavailable = NODES(1, 2);
  hand_crash(hand, 1);
  hand_crash(hand, 2);
  hand_run(hand, 100000);
  hand_kill(hand);
  hand_lose_replies(hand, 1, 0);
  hand_lose_replies(hand, 2, 0);
  hand->unavailable = NODES(2);
  g_assert_true(hand_start(hand));
  assert_some(hand, "value");
  hand_free(hand);
}

static gboolean is_sole_member(Hand *hand, gconstpointer node) {
  const guint number = GPOINTER_TO_UINT(node);
  return hand_meta(hand, number).view.in_sync == QFS_NODE_BIT(number);
}

static void test_degraded_start_cut_off(void) {
  /* Node 3 has left the in-sync set, and node 1 is lost. A degraded start makes node 2 the only
   * in-sync node and is then killed. The next start has the same nodes and must succeed without
   * any others. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *before = hand_key(hand, "before", NODES(1, 3));
  g_autofree char *after = hand_key(hand, "after", NODES(1, 3));
  g_assert_cmpint(hand_put(hand, before, "at 1 and 3"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_make_unavailable(hand, 3);
  g_assert_cmpint(hand_put(hand, after, "at 1 and 2"), ==, QFS_OK);
  hand_kill(hand);
  hand->unavailable = NODES(1);
  hand_lose(hand, 3, HAND_TYPE(SCAN_RECORDS));
  hand_begin(hand);
  hand_run_until(hand, is_sole_member, GUINT_TO_POINTER(2));
  hand_kill(hand);
  hand_lose(hand, 3, 0);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, NODES(2, 3));
  hand_assert_value(hand, before, "at 1 and 3");
  hand_assert_value(hand, after, "at 1 and 2");
  hand_free(hand);
}

static gboolean is_in_sync(Hand *hand, gconstpointer node) {
  return !hand_is_out_of_sync(hand, node);
}

static void test_latecomer_with_newer_view(void) {
  /* Node 1 has left the in-sync set, but its own view says that all nodes are in sync. The next
   * start finds only node 1, and node 3 is evicted. When node 2 arrives, recovery must adopt its
   * newer view. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_make_unavailable(hand, 1);
  for (guint i = 0; i < 3; i++) {
    g_assert_cmpint(hand_put(hand, i == 0 ? key : "other", "new"), ==, QFS_OK);
    hand_wait_idle(hand, NODES(2, 3));
  }
  hand_kill(hand);
  hand->unavailable = NODES(2, 3);
  g_assert_false(hand_start(hand));
  g_assert_cmpint(hand_act(hand, 3, QFS_NODE_EVICT), ==, QFS_OK);
  hand_run(hand, HAND_SECOND);
  hand->unavailable = NODES(3);
  hand_run_until(hand, is_in_sync, GUINT_TO_POINTER(1));
  g_assert_cmpmem(g_bytes_get_data(hand_row(hand, 1, key)->tail, NULL), 3, "new", 3);
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

void directed_starts_add(void) {
  g_test_add_func("/starts/latecomer-with-a-newer-view", test_latecomer_with_newer_view);
  g_test_add_func("/starts/degraded-start-that-is-cut-off", test_degraded_start_cut_off);
  g_test_add_func("/starts/what-is-found-is-completed-first", test_found_is_completed);
  g_test_add_func("/starts/marks-follow-who-returns", test_marks_follow);
  g_test_add_func("/starts/marks-precede-the-view", test_unseen_view);
  g_test_add_func("/starts/fewer-nodes", test_fewer_nodes);
  g_test_add_func("/starts/version-that-a-start-did-without", test_discarded_version);
  g_test_add_func("/starts/batch-rolled-forward-by-half", test_rolled_forward_by_half);
  g_test_add_func("/starts/view-that-few-promised", test_view_by_few);
  g_test_add_func("/starts/batch-that-was-carried-out-without-the-last-who-are-left",
                  test_carried_out_before_straggler);
  g_test_add_func("/starts/abandoned-batch-at-the-last-who-are-left", test_abandoned_at_straggler);
  g_test_add_func("/starts/abandoned-batch-stays-so-while-keys-are-blocked",
                  test_abandoned_while_blocked);
  g_test_add_func("/starts/abandoned-batch-before-nodes-are-united", test_abandoned_then_united);
  g_test_add_func("/starts/intent-that-was-overtaken", test_overtaken_intent);
}
