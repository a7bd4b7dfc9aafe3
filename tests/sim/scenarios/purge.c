/* purge.c - tests the removal of tombstones and stray rows when delayed or duplicate
 * requests arrive afterwards (cluster/embedded/gc/tombstone_gc.c, strays.c, node_rpc.c). */
#include "cluster/embedded/replication/sync_round.h"
#include "cluster/engine_status.h"
#include "harness.h"

static gboolean is_purged(Harness *harness, gconstpointer key) {
  for (guint i = 1; i <= harness->nodes; i++)
    if (harness_row(harness, i, key) != NULL)
      return FALSE;
  return TRUE;
}

/* Runs garbage collection and waits until no node has a row for `key`, not even a tombstone. */
static void purge(Harness *harness, const char *key) {
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run_until(harness, is_purged, key);
}

static void test_duplicate_put_does_not_resurrect_key(void) {
  /* A duplicate of a put reaches node 3 after the key has been deleted and its tombstone
   * collected. The key must stay deleted. */
  Harness *harness = harness_new(3, 3);
  harness_save_requests(harness, 3, QFS_MESSAGE_APPLY);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  purge(harness, "key");
  g_assert_cmpuint(harness->kept->len, ==, 2);
  /* Keep only the put, because a duplicate of the delete would hide the bug. */
  g_ptr_array_set_size(harness->kept, 1);
  harness_deliver_saved(harness);
  harness_run(harness, 10000);
  g_assert_true(is_purged(harness, "key"));
  harness_assert_value(harness, "key", NULL);
  harness_free(harness);
}

static gboolean is_in_sync(Harness *harness, gconstpointer in_sync) {
  return qfs_coordinator_in_sync(harness->coordinator) == *(const QfsNodeSet *)in_sync;
}

static gboolean is_asked_to_promise(Harness *harness, gconstpointer before) {
  return harness->sent[3][QFS_MESSAGE_PROMISE] > GPOINTER_TO_UINT(before);
}

static gboolean is_kept(Harness *harness, gconstpointer unused) {
  return harness->kept->len > 0;
}

static void test_put_resent_in_new_view_does_not_resurrect_key(void) {
  /* A put and a delete are in flight to node 3 during the view change that records the removal
   * of stray rows. Both are sent again, and a duplicate of the put arrives after the tombstone
   * has been collected. The key must stay deleted. */
  Harness *harness = harness_new(3, 3);
  const QfsNodeSet all = qfs_node_set_all(3);
  harness_make_unavailable(harness, 2);
  harness->unavailable = 0;
  harness_run_until(harness, is_in_sync, &all);
  harness_drop_requests(
      harness, 3, HARNESS_TYPE(APPLY) | HARNESS_TYPE(SCAN_CHUNKS) | HARNESS_TYPE(SCAN_RECORDS));
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  harness_slow_down(harness, 1, HARNESS_TYPE(VIEW), HARNESS_SECOND / 2);
  harness_run_until(harness, is_asked_to_promise,
                    GUINT_TO_POINTER(harness->sent[3][QFS_MESSAGE_PROMISE]));
  harness_save_requests(harness, 3, QFS_MESSAGE_APPLY);
  harness_run_until(harness, is_kept, NULL);
  /* Keep only the put, because a duplicate of the delete would hide the bug. */
  g_ptr_array_set_size(harness->kept, 1);
  harness_save_requests(harness, 0, 0);
  harness_drop_requests(harness, 3, 0);
  purge(harness, "key");
  harness_deliver_saved(harness);
  harness_run(harness, 10000);
  g_assert_true(is_purged(harness, "key"));
  harness_assert_value(harness, "key", NULL);
  harness_free(harness);
}

/* Returns a store with a long timeout, in which the coordinator waits for a silent node and
 * repeats its requests for half a minute. */
static Harness *new_patient(guint nodes, guint replicas) {
  Harness *harness = harness_new(nodes, replicas);
  harness_kill(harness);
  harness->config.timeout_ms = 60000;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  return harness;
}

/* Node 3 returns before its stand-in, node 4, has received the key. Messages reach node 4 again
 * only after the key has been deleted and its tombstone collected. Node 4 then stands in again
 * while all usual replicas fail. The key must stay deleted. */
static void return_and_delete(Harness *harness, const char *key) {
  const QfsNodeSet all = qfs_node_set_all(7);
  harness->unavailable = 0;
  harness_run_until(harness, is_in_sync, &all);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  purge(harness, key);
  harness_drop_requests(harness, 4, 0);
  harness_run(harness, HARNESS_SECOND);
  /* The comparison at the end of the takeover would remove the row, and so hide the mistake. */
  g_assert_null(harness_row(harness, 4, key));
  harness_make_unavailable(harness, 3);
  harness_wait_idle(harness, all & ~NODES(3));
  harness_make_unavailable(harness, 1);
  harness_make_unavailable(harness, 2);
  harness_assert_value(harness, key, NULL);
}

static void test_retry_to_stand_in_does_not_resurrect_key(void) {
  /* Node 4 stands in for node 3, and every transmission of a put to node 4 is lost. A retry must
   * not resurrect the key after it has been deleted. */
  Harness *harness = new_patient(7, 3);
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(1, 2, 3), 3, 4);
  harness_make_unavailable(harness, 3);
  harness_drop_requests(harness, 4, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  return_and_delete(harness, key);
  harness_free(harness);
}

static gboolean was_sent_to_4(Harness *harness, gconstpointer before) {
  return harness->sent[4][QFS_MESSAGE_APPLY] > GPOINTER_TO_UINT(before);
}

static void test_rebalance_retry_does_not_resurrect_key(void) {
  /* Node 4 takes over from node 3, and every copy of a key that is sent to node 4 is lost. A
   * retry must not resurrect the key after it has been deleted. */
  Harness *harness = new_patient(7, 3);
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(1, 2, 3), 3, 4);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(7));
  harness_drop_requests(harness, 4, HARNESS_TYPE(APPLY));
  harness_make_unavailable(harness, 3);
  harness_run_until(harness, was_sent_to_4, GUINT_TO_POINTER(harness->sent[4][QFS_MESSAGE_APPLY]));
  return_and_delete(harness, key);
  harness_free(harness);
}

static gboolean asked_3_to_remove(Harness *harness, gconstpointer before) {
  return harness->sent[3][QFS_MESSAGE_PURGE] > GPOINTER_TO_UINT(before);
}

static void test_delayed_stray_removal_keeps_the_last_copy(void) {
  /* Node 3 has stood in for node 1, and the request to remove its stray row is delayed. Node 1
   * fails again, so node 3 stands in once more and soon has the only copy. The delayed request
   * must not remove that copy. */
  Harness *harness = new_patient(5, 2);
  const QfsNodeSet others = NODES(2, 3, 4, 5);
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(1, 2), 1, 3);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 1);
  harness_wait_idle(harness, others);
  const guint removals = harness->sent[3][QFS_MESSAGE_PURGE];
  harness_drop_requests(harness, 3, HARNESS_TYPE(PURGE));
  harness->unavailable = 0;
  harness_run_until(harness, asked_3_to_remove, GUINT_TO_POINTER(removals));
  harness_make_unavailable(harness, 1);
  harness_wait_idle(harness, others);
  harness_drop_requests(harness, 3, 0);
  harness_run(harness, HARNESS_SECOND);
  harness_make_unavailable(harness, 2);
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_kind(Harness *harness, guint node, const char *key, QfsKind kind) {
  const QfsRecord *row = harness_row(harness, node, key);
  return row != NULL && row->kind == kind;
}

static void test_waits_until_departing_nodes_are_removed(void) {
  /* The store shrinks to three nodes. Node 5 still has a value that was deleted while the node
   * was unavailable. The tombstone must be kept until the replica of node 5 has been removed. */
  Harness *harness = harness_new(5, 3);
  const QfsNodeSet others = NODES(1, 2, 3, 4);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 5));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness->unavailable = NODES(5);
  harness_crash(harness, 5);
  harness_run_until(harness, is_in_sync, &others);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  harness_wait_idle(harness, others);
  harness->remove_us = 5 * HARNESS_SECOND;
  qfs_coordinator_resize(harness->coordinator, 3, 3);
  QfsRequest *collect = qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL);
  harness_submit(harness, collect);
  for (const gint64 until_us = harness->now_us + 60 * HARNESS_SECOND;
       harness_row(harness, 5, key) != NULL; harness_run(harness, 1000)) {
    g_assert_cmpint(harness->now_us, <, until_us);
    g_assert_true(has_kind(harness, 1, key, QFS_KIND_TOMBSTONE) &&
                  has_kind(harness, 2, key, QFS_KIND_TOMBSTONE));
  }
  harness_wait(harness,
               collect); /* The status is ignored, because the request may have timed out. */
  purge(harness, key);
  harness_free(harness);
}

static void test_intents_carry_no_durable_records(void) {
  /* Each rename repeats the records of earlier ones that are not yet durable. A recovery would restore
   * any older record whose tombstone has been collected. */
  Harness *harness = harness_new(9, 3);
  for (guint i = 1; i <= 9; i++)
    harness_slow_down(harness, i, HARNESS_TYPE(SYNC), HARNESS_SECOND / 10);
  for (guint i = 0; i < 400; i++) {
    g_autofree char *name = g_strdup_printf("state.%u", i);
    g_assert_cmpint(harness_put(harness, name, "alive"), ==, QFS_OK);
    g_assert_cmpint(harness_rename(harness, name, "state"), ==, QFS_OK);
    harness_run(harness, HARNESS_SECOND / 50);
  }
  g_assert_cmpuint(harness->longest_intent, <, 100);
  harness_free(harness);
}

static void assert_stalled(Harness *harness, const char *expected) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  g_assert_cmpstr(status->stalled_job, ==, expected);
  g_assert_null(status->failing_job);
  qfs_engine_status_free(status);
}

static void test_stalled_collection_is_reported(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_DOWN), ==, QFS_OK);
  harness_run(harness, 700 * HARNESS_SECOND);
  assert_stalled(harness, NULL);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 590 * HARNESS_SECOND);
  assert_stalled(harness, NULL);
  harness_run(harness, 20 * HARNESS_SECOND);
  assert_stalled(harness, "the collection of tombstones has made no progress for 10 minutes and is "
                          "waiting for node 2 to be in sync");
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_UP), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  assert_stalled(harness, NULL);
  harness_free(harness);
}

static void note_collection(gint64 at_ms, gpointer harness) {
  ((Harness *)harness)->config.collected_ms = at_ms;
}

static void test_short_mount_collects_if_overdue(void) {
  static const struct {
    guint grace_s;
    gint64 deleted_s_ago, collected_s_ago;
    gboolean is_read_only, collects, purges;
  } cases[] = {
      {86400, 90000, 3700, .collects = TRUE, .purges = TRUE},
      {86400, 90000, 3500, .collects = FALSE},
      {86400, 90000, -100, .collects = TRUE, .purges = TRUE},
      {86400, 80000, 3700, .collects = TRUE},
      {86400, 90000, 3700, .is_read_only = TRUE},
      {100, 200, 110, .collects = TRUE, .purges = TRUE},
      {100, 200, 90, .collects = FALSE},
  };
  for (guint i = 0; i < G_N_ELEMENTS(cases); i++) {
    Harness *harness = harness_new(3, 3);
    g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
    g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    harness_kill(harness);
    harness->wall_offset_ms += cases[i].deleted_s_ago * 1000;
    const gint64 collected_ms =
        harness->env.wall_ms(&harness->env) - cases[i].collected_s_ago * 1000;
    harness->config.collected_ms = collected_ms;
    harness->config.collected = note_collection;
    harness->config.collected_data = harness;
    harness->config.tombstone_grace_s = cases[i].grace_s;
    harness->config.is_read_only = cases[i].is_read_only;
    g_assert_true(harness_start(harness));
    harness_run(harness, HARNESS_SECOND / 10);
    g_assert_cmpint(harness->config.collected_ms != collected_ms, ==, cases[i].collects);
    g_assert_cmpint(is_purged(harness, "key"), ==, cases[i].purges);
    harness_free(harness);
  }
}

static void put_and_remove(Harness *harness, const char *key) {
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->now_ns = harness->env.wall_ms(&harness->env) * 1000000;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
}

static void test_future_tombstone_holds_up_no_other(void) {
  /* One key is deleted while the clock is a year ahead. Several collections see the next tombstone
   * during its grace period. */
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness->config.tombstone_grace_s = 200;
  harness->config.tombstone_gc_period_s = 60;
  g_assert_true(harness_start(harness));
  harness->wall_offset_ms = G_GINT64_CONSTANT(365) * 86400 * 1000;
  put_and_remove(harness, "early");
  harness->wall_offset_ms = 0;
  put_and_remove(harness, "late");
  harness_run(harness, 150 * HARNESS_SECOND);
  g_assert_false(is_purged(harness, "late"));
  harness_run(harness, 150 * HARNESS_SECOND);
  g_assert_true(is_purged(harness, "late"));
  g_assert_false(is_purged(harness, "early"));
  harness_free(harness);
}

static void test_requested_collection_awaits_no_delayed_round(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  const gint64 before_us = harness->now_us;
  purge(harness, "key");
  g_assert_cmpint(harness->now_us - before_us, <, QFS_SYNC_DELAY_US);
  harness_free(harness);
}

void add_purge_scenarios(void) {
  harness_add("/purge/requested-collection-awaits-no-delayed-round",
              test_requested_collection_awaits_no_delayed_round);
  harness_add("/purge/future-tombstone-holds-up-no-other", test_future_tombstone_holds_up_no_other);
  harness_add("/purge/short-mount-collects-if-overdue", test_short_mount_collects_if_overdue);
  harness_add("/purge/intents-carry-no-durable-records", test_intents_carry_no_durable_records);
  harness_add("/purge/stalled-collection-is-reported", test_stalled_collection_is_reported);
  harness_add("/purge/waits-until-departing-nodes-are-removed",
              test_waits_until_departing_nodes_are_removed);
  harness_add("/purge/duplicate-put-does-not-resurrect-key",
              test_duplicate_put_does_not_resurrect_key);
  harness_add("/purge/put-resent-in-new-view-does-not-resurrect-key",
              test_put_resent_in_new_view_does_not_resurrect_key);
  harness_add("/purge/delayed-stray-removal-keeps-the-last-copy",
              test_delayed_stray_removal_keeps_the_last_copy);
  harness_add("/purge/retry-to-stand-in-does-not-resurrect-key",
              test_retry_to_stand_in_does_not_resurrect_key);
  harness_add("/purge/rebalance-retry-does-not-resurrect-key",
              test_rebalance_retry_does_not_resurrect_key);
}
