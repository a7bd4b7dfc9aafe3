/* recovery.c - tests that the decisions of a recovery still hold when the next start
 * finds different nodes (recovery.c, degraded_start.c). */
#include "cluster/hybrid_clock.h"
#include "harness.h"

#include <string.h>

static gboolean has_lost_name(Harness *harness, gconstpointer key) {
  const QfsRecord *row = harness_row(harness, 1, key);
  return row != NULL && row->kind == QFS_KIND_TOMBSTONE;
}

static gboolean has_view(Harness *harness, gconstpointer in_sync) {
  return qfs_coordinator_in_sync(harness->coordinator) == *(const QfsNodeSet *)in_sync;
}

/* Makes the node leave the in-sync set and return, and keeps its catch-up from finishing. */
static void leave_and_join(Harness *harness, guint node, QfsNodeSet others) {
  const guint before = harness->sent[node][QFS_MESSAGE_SYNC];
  harness->unavailable = QFS_NODE_BIT(node);
  harness_crash(harness, node);
  harness_run_until(harness, has_view, &others);
  harness->unavailable = 0;
  harness_drop_requests(harness, node, HARNESS_TYPE(SYNC));
  while (harness->sent[node][QFS_MESSAGE_SYNC] == before)
    harness_run(harness, 1000);
}

/* Leaves the intent of a rename, and the deletion of its source, only on node 1. That node is
 * catching up during the rename, and a power failure takes the rename from all other nodes. */
static void leave_half_at_1(Harness *harness, const char *from, const char *to) {
  const QfsNodeSet others = qfs_node_set_all(harness->nodes) & ~QFS_NODE_BIT(1);
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes));
  leave_and_join(harness, 1, others);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run_until(harness, has_lost_name, from);
  g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
  harness_drop_requests(harness, 1, 0);
  harness_lose_power(harness, QFS_NODE_BIT(1));
}

/* Starts the store without nodes 5 to 7, and kills the daemon before it has undone the half of a
 * rename that only node 1 has. */
static void cut_off_while_undoing(Harness *harness, const char *from, const char *to) {
  leave_half_at_1(harness, from, to);
  harness->unavailable = NODES(5, 6, 7);
  harness_drop_requests(harness, 1, HARNESS_TYPE(REMOVE));
  g_assert_true(harness_start(harness));
  harness_run(harness, 100000);
  harness_kill(harness);
  harness_drop_requests(harness, 1, 0);
}

static void test_aborted_rename_stays_aborted_while_blocked(void) {
  /* A start discards a rename that only node 1 has, but cannot make that decision final because
   * three nodes are missing. The daemon is killed while node 1 catches up. The next start has
   * the same nodes and must keep the rename discarded. */
  Harness *harness = harness_new(7, 5);
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2, 3, 4, 5));
  g_autofree char *to = harness_key(harness, "to", NODES(2, 3, 4, 5, 6));
  cut_off_while_undoing(harness, from, to);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, from, "value");
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(7));
  harness_assert_value(harness, from, "value");
  harness_assert_value(harness, to, NULL);
  g_assert_cmpuint(harness_intents(harness, 1), ==, 0);
  harness_free(harness);
}

/* Returns a store in which nodes 2 and 1 have left the in-sync set and are catching up. The hard
 * link "second" is then removed. Node 1 stores the intent of that removal but does not apply it. */
static Harness *leave_intent_at_1(void) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "file", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_link(harness, "file", "second"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  leave_and_join(harness, 2, NODES(1, 3, 4, 5));
  /* This write makes node 1 leave at a later sequence number than node 2. */
  g_assert_cmpint(harness_put(harness, "later", "x"), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND);
  leave_and_join(harness, 1, NODES(3, 4, 5));
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC) | HARNESS_TYPE(COMMIT));
  g_assert_cmpint(harness_remove(harness, "second"), ==, QFS_OK);
  harness_run(harness, 10000);
  g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
  return harness;
}

/* Runs the daemon once without node 1, and then evicts all nodes except nodes 1 and 2. */
static void lose_all_in_sync(Harness *harness, const char *new_name) {
  harness_drop_requests(harness, 1, 0);
  harness->unavailable = QFS_NODE_BIT(1);
  g_assert_true(harness_start(harness));
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpint(harness_link(harness, "file", new_name), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND);
  harness_kill(harness);
  g_assert_cmpuint(harness_meta(harness, 2).view.discard_below, >, 0);
  harness_drop_requests(harness, 2, 0);
  harness->unavailable = NODES(3, 4, 5);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(3, 4, 5));
  harness_wait_idle(harness, qfs_node_set_all(5));
}

static void test_aborted_unlink_stays_aborted_on_stale_nodes(void) {
  /* Only node 1 keeps the intent of an unlink, and a daemon run without that node discards the
   * unlink. A later recovery from nodes 1 and 2 must not apply it. */
  Harness *harness = leave_intent_at_1();
  harness_lose_power(harness, QFS_NODE_BIT(1));
  lose_all_in_sync(harness, "third");
  harness_assert_value(harness, "second", "value");
  harness_assert_value(harness, "third", "value");
  g_assert_cmpuint(harness_links(harness, "file"), ==, 3);
  harness_free(harness);
}

static void test_applied_unlink_survives_degraded_start(void) {
  /* A daemon run without node 1 applies an unlink whose intent node 1 still has. After a
   * recovery from nodes 1 and 2, the unlink must remain in effect, although only node 2 knows of
   * it. */
  Harness *harness = leave_intent_at_1();
  harness_kill(harness);
  lose_all_in_sync(harness, "third");
  harness_assert_value(harness, "second", NULL);
  harness_assert_value(harness, "third", "value");
  g_assert_cmpuint(harness_links(harness, "file"), ==, 2);
  harness_free(harness);
}

static void test_degraded_start_does_not_apply_half_a_rename(void) {
  /* A start discards a rename that only node 1 has, and is killed before undoing that node's
   * half. After evictions, a degraded start must merge all available data. It must not apply
   * half of the rename. */
  Harness *harness = harness_new(7, 5);
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2, 3, 4, 5));
  g_autofree char *to = harness_key(harness, "to", NODES(2, 3, 4, 5, 6));
  cut_off_while_undoing(harness, from, to);
  harness->unavailable = NODES(3, 4, 5);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(3, 4, 5));
  harness_wait_idle(harness, qfs_node_set_all(7));
  harness_assert_value(harness, from, "value");
  harness_assert_value(harness, to, NULL);
  harness_free(harness);
}

static guint n_applied(const Harness *harness) {
  guint n = 0;
  for (guint i = 1; i <= harness->nodes; i++)
    n += harness->sent[i][QFS_MESSAGE_APPLY];
  return n;
}

static gboolean has_new_name(Harness *harness, gconstpointer key) {
  const QfsRecord *row = harness_row(harness, 3, key);
  return row != NULL && row->kind == QFS_KIND_VALUE;
}

static gboolean has_mark(Harness *harness, gconstpointer mark) {
  for (guint i = 1; i <= harness->nodes; i++)
    if (harness_meta(harness, i).durable_mark <= *(const guint64 *)mark)
      return FALSE;
  return TRUE;
}

static void test_superseded_intent_is_not_applied(void) {
  /* Node 3 still has the intent of a finished rename, whose keys have since been overwritten
   * durably. Recovery must remove the intent without writing its records again. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "from", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  QfsRequest *rename = harness_two_keys(QFS_REQUEST_RENAME, "from", "to");
  harness_submit(harness, rename);
  harness_run_until(harness, has_new_name, "to");
  harness_drop_requests(harness, 3, HARNESS_TYPE(COMMIT));
  g_assert_cmpint(harness_wait(harness, rename), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "from", "newer"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "to", "newer"), ==, QFS_OK);
  const guint64 last =
      MAX(harness_row(harness, 1, "from")->seq, harness_row(harness, 1, "to")->seq) - 1;
  harness_run_until(harness, has_mark, &last);
  g_assert_cmpuint(harness_intents(harness, 3), ==, 1);
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  const guint before = n_applied(harness);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpuint(n_applied(harness), ==, before);
  g_assert_cmpuint(harness_intents(harness, 3), ==, 0);
  harness_assert_value(harness, "from", "newer");
  harness_assert_value(harness, "to", "newer");
  harness_free(harness);
}

static void test_degraded_start_ignores_superseded_intent(gconstpointer is_corrupt) {
  /* Node 2 still has the intent of a finished rename. The target has since been deleted durably, and
   * neither of its replicas is in sync at the next start. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *from = harness_key(harness, "from", NODES(2, 3));
  g_autofree char *to = harness_key(harness, "to", NODES(1, 3));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_drop_requests(harness, 2, HARNESS_TYPE(COMMIT));
  g_assert_cmpint(harness_remove(harness, to), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_DOWN), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 20);
  g_assert_cmpuint(harness_meta(harness, 2).view.in_sync, ==, NODES(1, 2));
  g_assert_cmpuint(harness_intents(harness, 2), ==, 1);
  harness_kill(harness);
  harness_drop_requests(harness, 2, 0);
  harness->unavailable = NODES(1);
  if (is_corrupt != NULL)
    mem_disk_corrupt_row(harness->node[3].disk, to);
  g_assert_true(harness_start(harness));
  harness_run(harness, 10 * HARNESS_SECOND);
  /* Node 2 stands in for node 1, and must not have been given the deleted version again. */
  g_assert_false(qfs_record_exists(harness_row(harness, 2, to)));
  g_assert_cmpint(harness_read(harness, to), ==, is_corrupt != NULL ? QFS_IO : QFS_NOT_FOUND);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, to, NULL);
  harness_free(harness);
}

static void test_discarded_version_stays_discarded(void) {
  /* Only node 3 has a version, and a start without that node returns the older version and
   * writes nothing. The next start has node 3 but lacks node 2. It must still return the older
   * version. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpint(harness_put(harness, "key", "lost"), ==, QFS_OK);
  harness_run(harness, 10000);
  harness_lose_power(harness, QFS_NODE_BIT(3));
  harness->unavailable = QFS_NODE_BIT(3);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, "key", "old");
  harness_kill(harness);
  harness->unavailable = QFS_NODE_BIT(2);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(1, 3));
  harness_assert_value(harness, "key", "old");
  harness_free(harness);
}

static gboolean is_gone_at_2(Harness *harness, gconstpointer key) {
  const QfsRecord *row = harness_row(harness, 2, key);
  return row != NULL && row->kind == QFS_KIND_TOMBSTONE;
}

static void test_half_applied_rename_is_completed(void) {
  /* Only node 1 has the intent of a rename. Recovery is killed after it has applied one half,
   * and the next start lacks node 1. That start must still complete the rename. */
  Harness *harness = harness_new(6, 3);
  g_autofree char *from = harness_key(harness, "from", NODES(2, 3, 4)),
                  *to = harness_key(harness, "to", NODES(1, 5, 6));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(6));
  for (guint i = 2; i <= 6; i++)
    harness_drop_requests(harness, i, HARNESS_TYPE(INTENT));
  QfsRequest *request = harness_two_keys(QFS_REQUEST_RENAME, from, to);
  harness_submit(harness, request);
  harness_run(harness, 10000);
  harness_kill(harness);
  qfs_request_free(request);
  for (guint i = 1; i <= 6; i++)
    harness_drop_requests(harness, i, i == 1 || i >= 5 ? HARNESS_TYPE(APPLY) : 0);
  g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
  harness_begin(harness);
  harness_run_until(harness, is_gone_at_2, from);
  harness_kill(harness);
  for (guint i = 1; i <= 6; i++)
    harness_drop_requests(harness, i, 0);
  harness->unavailable = QFS_NODE_BIT(1);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(2, 3, 4, 5, 6));
  harness_assert_value(harness, from, NULL);
  harness_assert_value(harness, to, "value");
  harness_free(harness);
}

#define N_KEYS 12

static char *some_key(Harness *harness, guint i) {
  g_autofree char *prefix = g_strdup_printf("key%u-", i);
  return harness_key(harness, prefix, NODES(1, 3, 4));
}

static void put_some(Harness *harness, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(harness, i);
    g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  }
}

static void assert_some(Harness *harness, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(harness, i);
    harness_assert_value(harness, key, value);
  }
}

static void test_view_promised_by_a_minority_never_wins(void) {
  /* The daemon is killed several times while proposing a view that only two nodes have promised.
   * The next start uses the other three nodes. Its acknowledged writes must remain the newest,
   * whichever nodes later starts find. */
  Harness *harness = harness_new(5, 3);
  put_some(harness, "old");
  harness_wait_idle(harness, qfs_node_set_all(5));
  for (guint i = 2; i <= 4; i++)
    harness_drop_requests(harness, i,
                          i == 2 ? HARNESS_TYPE(VIEW) : HARNESS_TYPE(VIEW) | HARNESS_TYPE(PROMISE));
  harness->unavailable = QFS_NODE_BIT(5);
  harness_crash(harness, 5);
  harness_run(harness, 50000);
  harness_kill(harness);
  /* Three more starts are interrupted in the same way, each with its own epoch. */
  for (guint i = 0; i < 3; i++) {
    harness_begin(harness);
    harness_run(harness, 50000);
    harness_kill(harness);
  }
  for (guint i = 1; i <= 5; i++)
    harness_drop_requests(harness, i, 0);
  harness->unavailable = NODES(1, 2);
  g_assert_true(harness_start(harness));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  put_some(harness, "new");
  harness_kill(harness);
  harness->unavailable = NODES(4, 5);
  harness_drop_requests(harness, 3, 0);
  /* This start would succeed if it wrongly used the view that was proposed first. */
  g_assert_false(harness_start(harness));
  harness_kill(harness);
  harness->unavailable = 0;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(5));
  assert_some(harness, "new");
  harness_free(harness);
}

static void test_completes_writes_before_serving(void) {
  /* Node 1 has missed some writes when the daemon is killed. Recovery must send them to node 1
   * before the store serves requests. */
  Harness *harness = harness_new(3, 3);
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 1, HARNESS_TYPE(APPLY));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  }
  harness_kill(harness);
  harness_begin(harness);
  harness_run(harness, 300000);
  harness->drops_reads = NODES(2, 3); /* A second replica would hide what node 1 lacks. */
  for (guint i = 0; i < N_KEYS && qfs_coordinator_is_serving(harness->coordinator); i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    harness_assert_value(harness, key, "new");
  }
  harness_drop_requests(harness, 1, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_free(harness);
}

static gboolean is_durable_at_1(Harness *harness, gconstpointer mark) {
  return harness_meta(harness, 1).durable_mark >= *(const guint64 *)mark;
}

static gboolean are_marked(Harness *harness, gconstpointer mark) {
  for (guint i = 1; i <= 5; i++)
    if (i != 4 && harness_meta(harness, i).mark <= *(const guint64 *)mark)
      return FALSE;
  return TRUE;
}

static void lose_at_2_to_5(Harness *harness, guint types) {
  for (guint i = 2; i <= 5; i++)
    harness_drop_requests(harness, i, types);
}

/* Returns a stopped store of five nodes in which only node 1 knows that the durable mark has
 * reached *out_mark. Node 4 was catching up and has a lower mark. */
static Harness *new_with_durable_mark_at_1(guint64 *out_mark) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "first", "x"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  leave_and_join(harness, 4, NODES(1, 2, 3, 5));
  *out_mark = harness_meta(harness, 1).mark;
  put_some(harness, "value");
  harness_run_until(harness, are_marked, out_mark);
  *out_mark = harness_meta(harness, 1).mark;
  lose_at_2_to_5(harness, HARNESS_TYPE(SYNC));
  harness_run_until(harness, is_durable_at_1, out_mark);
  harness_kill(harness);
  lose_at_2_to_5(harness, 0);
  return harness;
}

static void test_rejoined_node_is_not_mistaken_for_old_copy(void) {
  /* Only node 1 knows the latest durable mark. A daemon run without it admits node 4, which has
   * the same data under other sequence numbers, and then admits node 1. The next run must not
   * mistake node 4 for an older copy and wipe it. */
  guint64 mark;
  Harness *harness = new_with_durable_mark_at_1(&mark);
  harness->unavailable = QFS_NODE_BIT(1);
  g_assert_true(harness_start(harness));
  harness_drop_requests(harness, 2,
                        HARNESS_TYPE(SYNC)); /* From now on, the durable mark cannot advance. */
  const QfsNodeSet others = NODES(2, 3, 4, 5), all = qfs_node_set_all(5);
  harness_run_until(harness, has_view, &others);
  g_assert_cmpuint(harness_meta(harness, 4).mark, <, mark);
  lose_at_2_to_5(harness, HARNESS_TYPE(SYNC));
  harness->unavailable = 0;
  harness_run_until(harness, has_view, &all);
  harness_kill(harness);
  lose_at_2_to_5(harness, 0);
  const guint wipes = harness->sent[4][QFS_MESSAGE_WIPE];
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, all);
  g_assert_cmpuint(harness->sent[4][QFS_MESSAGE_WIPE], ==, wipes);
  assert_some(harness, "value");
  harness_free(harness);
}

static gboolean all_have_view(Harness *harness, gconstpointer in_sync) {
  for (guint i = 1; i <= 5; i++)
    if (i != 4 && harness_meta(harness, i).view.in_sync != *(const QfsNodeSet *)in_sync)
      return FALSE;
  return TRUE;
}

static void test_node_that_missed_a_view_is_not_wiped(void) {
  /* Only node 1 knows the latest durable mark. A daemon run that started without it admits node
   * 1 and then node 4, which never receives that view. The next run starts without node 4 and
   * admits it later. It must not mistake node 4 for an older copy and wipe it. */
  guint64 mark;
  Harness *harness = new_with_durable_mark_at_1(&mark);
  harness->unavailable = NODES(1, 4);
  g_assert_true(harness_start(harness));
  harness_drop_requests(harness, 2,
                        HARNESS_TYPE(SYNC)); /* From now on, the durable mark cannot advance. */
  const QfsNodeSet few = NODES(2, 3, 5), without_4 = NODES(1, 2, 3, 5), all = qfs_node_set_all(5);
  harness_run_until(harness, has_view, &few);
  harness_drop_requests(harness, 5, HARNESS_TYPE(SYNC));
  harness->unavailable = NODES(4);
  harness_run_until(harness, has_view, &without_4);
  harness_drop_requests(harness, 4, HARNESS_TYPE(VIEW));
  harness->unavailable = 0;
  harness_run_until(harness, all_have_view, &all);
  harness_kill(harness);
  lose_at_2_to_5(harness, 0);
  harness->unavailable = NODES(4);
  g_assert_true(harness_start(harness));
  harness_run_until(harness, all_have_view, &without_4);
  const guint wipes = harness->sent[4][QFS_MESSAGE_WIPE];
  harness->unavailable = 0;
  harness_wait_idle(harness, all);
  g_assert_cmpuint(harness->sent[4][QFS_MESSAGE_WIPE], ==, wipes);
  assert_some(harness, "value");
  harness_free(harness);
}

static gboolean has_3_nodes(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_nodes(harness->coordinator) == 3;
}

static void test_shrink_keeps_nodes_until_a_majority_agrees(void) {
  /* The store shrinks from five nodes to three, and two of the three fail before the change is
   * confirmed. The departing nodes must not be removed yet, because a majority of the five must
   * agree on the new size. */
  Harness *harness = harness_new(5, 3);
  put_some(harness, "value");
  harness_wait_idle(harness, qfs_node_set_all(5));
  qfs_coordinator_resize(harness->coordinator, 3, 3);
  harness_run_until(harness, has_3_nodes, NULL);
  harness_drop_replies(harness, 1, HARNESS_TYPE(PROMISE));
  harness_drop_replies(harness, 2, HARNESS_TYPE(PROMISE));
  harness_run(harness, 10000);
  harness->unavailable = NODES(1, 2);
  harness_crash(harness, 1);
  harness_crash(harness, 2);
  harness_run(harness, 100000);
  harness_kill(harness);
  harness_drop_replies(harness, 1, 0);
  harness_drop_replies(harness, 2, 0);
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  assert_some(harness, "value");
  harness_free(harness);
}

static gboolean is_sole_member(Harness *harness, gconstpointer node) {
  const guint number = GPOINTER_TO_UINT(node);
  return harness_meta(harness, number).view.in_sync == QFS_NODE_BIT(number);
}

static void test_interrupted_degraded_start_is_resumed(void) {
  /* Node 3 has left the in-sync set, and node 1 is lost. A degraded start makes node 2 the only
   * in-sync node and is then killed. The next start has the same nodes and must succeed without
   * any others. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *before = harness_key(harness, "before", NODES(1, 3));
  g_autofree char *after = harness_key(harness, "after", NODES(1, 3));
  g_assert_cmpint(harness_put(harness, before, "at 1 and 3"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, after, "at 1 and 2"), ==, QFS_OK);
  harness_kill(harness);
  harness->unavailable = NODES(1);
  harness_drop_requests(harness, 3, HARNESS_TYPE(SCAN_RECORDS));
  harness_begin(harness);
  harness_run_until(harness, is_sole_member, GUINT_TO_POINTER(2));
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(2, 3));
  harness_assert_value(harness, before, "at 1 and 3");
  harness_assert_value(harness, after, "at 1 and 2");
  harness_free(harness);
}

static gboolean is_in_sync(Harness *harness, gconstpointer node) {
  return !harness_is_out_of_sync(harness, node);
}

static void test_adopts_newer_view_from_a_late_node(void) {
  /* Node 1 has left the in-sync set, but its own view says that all nodes are in sync. The next
   * start finds only node 1, and node 3 is evicted. When node 2 arrives, recovery must adopt its
   * newer view. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 1);
  for (guint i = 0; i < 3; i++) {
    g_assert_cmpint(harness_put(harness, i == 0 ? key : "other", "new"), ==, QFS_OK);
    harness_wait_idle(harness, NODES(2, 3));
  }
  harness_kill(harness);
  harness->unavailable = NODES(2, 3);
  g_assert_false(harness_start(harness));
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_EVICT), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND);
  harness->unavailable = NODES(3);
  harness_run_until(harness, is_in_sync, GUINT_TO_POINTER(1));
  g_assert_cmpmem(g_bytes_get_data(harness_row(harness, 1, key)->tail, NULL), 3, "new", 3);
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_eviction_does_not_skip_a_missing_node(gconstpointer nodes) {
  /* Two successive in-sync sets share only their middle node. The next start finds only the other
   * nodes of the older set. An evicted node returns empty and completes a majority, but the missing
   * nodes still have the last write. */
  const guint n = GPOINTER_TO_UINT(nodes);
  const QfsNodeSet older = qfs_node_set_all(n / 2 + 1),
                   newer = qfs_node_set_all(n) & ~qfs_node_set_all(n / 2);
  Harness *harness = harness_new(n, n);
  for (guint i = n / 2 + 2; i <= n; i++)
    harness_make_unavailable(harness, i);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, older);
  harness->unavailable = qfs_node_set_all(n / 2);
  for (guint i = 1; i <= n / 2; i++)
    harness_crash(harness, i);
  harness_wait_idle(harness, newer);
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_wait_idle(harness, newer);
  harness_kill(harness);
  harness->unavailable = newer;
  g_assert_false(harness_start(harness));
  g_assert_cmpint(harness_node_command(harness, n, QFS_NODE_EVICT), ==, QFS_OK);
  harness->unavailable &= ~QFS_NODE_BIT(n);
  g_assert_cmpint(harness_node_command(harness, n, QFS_NODE_UP), ==, QFS_OK);
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_NO_QUORUM);
  g_assert_cmpuint(qfs_coordinator_waits_for(harness->coordinator), ==, harness->unavailable);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(n));
  harness_assert_value(harness, "key", "new");
  harness_free(harness);
}

static void test_timestamps_grow_although_the_clock_jumps(void) {
  /* The wall clock jumps a day ahead, beyond the stored ceiling, and is correct after a restart. */
  Harness *harness = harness_new(3, 3);
  harness->wall_offset_ms = 86400 * 1000;
  g_assert_cmpint(harness_put(harness, "first", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_kill(harness);
  harness->wall_offset_ms = 0;
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_put(harness, "second", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpuint(harness_row(harness, 1, "second")->timestamp, >,
                   harness_row(harness, 1, "first")->timestamp);
  harness_free(harness);
}

static gboolean is_closed(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_quiet(harness->coordinator);
}

static guint64 put_after_shutdown(Harness *harness, const char *key) {
  qfs_coordinator_shutdown(harness->coordinator);
  harness_run_until(harness, is_closed, NULL);
  harness_lose_power(harness, 0);
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  return harness_row(harness, 1, key)->timestamp;
}

static void test_shutdown_returns_unused_timestamps(void) {
  Harness *harness = harness_new(3, 3);
  put_after_shutdown(harness, "first");
  const guint64 second = put_after_shutdown(harness, "second");
  g_assert_cmpint(second >> QFS_CLOCK_MS_SHIFT, <=, harness->env.wall_ms(&harness->env));
  harness->wall_offset_ms = -3600 * G_GINT64_CONSTANT(1000);
  g_assert_cmpuint(put_after_shutdown(harness, "third"), >, second);
  harness_free(harness);
}

static void test_write_survives_eviction_of_only_member(gconstpointer is_interrupted) {
  Harness *harness = harness_new(3, 3);
  harness_make_unavailable(harness, 2);
  harness_wait_idle(harness, NODES(1, 3));
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_kill(harness);
  /* This recovery renumbers the write on node 1 alone, so the copy on node 3 counts as
   * discarded. */
  harness->unavailable = NODES(3);
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  g_assert_true(harness_start(harness));
  harness_kill(harness);
  harness_drop_requests(harness, 2, 0);
  mem_disk_erase(harness->node[1].disk);
  harness->unavailable = NODES(1);
  g_assert_false(harness_start(harness));
  if (is_interrupted != NULL) {
    /* The daemon is killed once a view names one of the two stragglers as in sync. */
    harness_drop_requests(harness, 3, HARNESS_TYPE(SCAN_RECORDS));
    QfsRequest *evict = qfs_request_new(QFS_REQUEST_NODE, NULL, NULL, NULL);
    evict->node.index = 1;
    evict->node.action = QFS_NODE_EVICT;
    harness_submit(harness, evict);
    harness_run_until(harness, is_sole_member, GUINT_TO_POINTER(2));
    harness_kill(harness);
    qfs_request_free(evict);
    harness_drop_requests(harness, 3, 0);
    g_assert_true(harness_start(harness));
  }
  harness_replace(harness, NODES(1));
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_counter_starts_again_in_a_new_epoch(void) {
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness->config.counter_max = 20;
  g_assert_true(harness_start(harness));
  guint64 previous = 0;
  for (guint i = 0; i < 100; i++) {
    g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    const guint64 seq = harness_row(harness, 1, "key")->seq;
    g_assert_cmpuint(seq, >, previous);
    g_assert_cmpuint(QFS_SEQ_COUNTER(seq), <, 2 * harness->config.counter_max);
    previous = seq;
  }
  harness_free(harness);
}

void add_recovery_scenarios(void) {
  harness_add("/recovery/counter-starts-again-in-a-new-epoch",
              test_counter_starts_again_in_a_new_epoch);
  harness_add_with_data("/recovery/eviction-does-not-skip-a-missing-node/3", GUINT_TO_POINTER(3),
                        test_eviction_does_not_skip_a_missing_node);
  harness_add_with_data("/recovery/eviction-does-not-skip-a-missing-node/5", GUINT_TO_POINTER(5),
                        test_eviction_does_not_skip_a_missing_node);
  harness_add_with_data("/recovery/write-survives-eviction-of-only-member/at-once", NULL,
                        test_write_survives_eviction_of_only_member);
  harness_add_with_data("/recovery/write-survives-eviction-of-only-member/interrupted", "",
                        test_write_survives_eviction_of_only_member);
  harness_add("/recovery/timestamps-grow-although-the-clock-jumps",
              test_timestamps_grow_although_the_clock_jumps);
  harness_add("/recovery/shutdown-returns-unused-timestamps",
              test_shutdown_returns_unused_timestamps);
  harness_add("/recovery/adopts-newer-view-from-a-late-node",
              test_adopts_newer_view_from_a_late_node);
  harness_add("/recovery/interrupted-degraded-start-is-resumed",
              test_interrupted_degraded_start_is_resumed);
  harness_add("/recovery/completes-writes-before-serving", test_completes_writes_before_serving);
  harness_add("/recovery/rejoined-node-is-not-mistaken-for-old-copy",
              test_rejoined_node_is_not_mistaken_for_old_copy);
  harness_add("/recovery/node-that-missed-a-view-is-not-wiped",
              test_node_that_missed_a_view_is_not_wiped);
  harness_add("/recovery/shrink-keeps-nodes-until-a-majority-agrees",
              test_shrink_keeps_nodes_until_a_majority_agrees);
  harness_add("/recovery/discarded-version-stays-discarded",
              test_discarded_version_stays_discarded);
  harness_add("/recovery/half-applied-rename-is-completed", test_half_applied_rename_is_completed);
  harness_add("/recovery/view-promised-by-a-minority-never-wins",
              test_view_promised_by_a_minority_never_wins);
  harness_add("/recovery/applied-unlink-survives-degraded-start",
              test_applied_unlink_survives_degraded_start);
  harness_add("/recovery/aborted-unlink-stays-aborted-on-stale-nodes",
              test_aborted_unlink_stays_aborted_on_stale_nodes);
  harness_add("/recovery/aborted-rename-stays-aborted-while-blocked",
              test_aborted_rename_stays_aborted_while_blocked);
  harness_add("/recovery/degraded-start-does-not-apply-half-a-rename",
              test_degraded_start_does_not_apply_half_a_rename);
  harness_add_with_data("/recovery/degraded-start-ignores-superseded-intent/intact", NULL,
                        test_degraded_start_ignores_superseded_intent);
  harness_add_with_data("/recovery/degraded-start-ignores-superseded-intent/corrupt", "",
                        test_degraded_start_ignores_superseded_intent);
  harness_add("/recovery/superseded-intent-is-not-applied", test_superseded_intent_is_not_applied);
}
