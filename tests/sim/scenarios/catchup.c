/* catchup.c - tests the catch-up of returning nodes, and listings while a node lags
 * (catchup.c, cluster/embedded/requests/list.c). */
#include "cluster/engine_status.h"
#include "harness.h"

#include <string.h>

#define N_KEYS 700

static gboolean is_with(Harness *harness, gconstpointer node) {
  return !harness_is_out_of_sync(harness, node);
}

static gboolean is_open(Harness *harness, gconstpointer unused) {
  return harness->node[1].node != NULL;
}

static gboolean is_durable_at_2(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 2).mark > 0;
}

static gboolean has_first(Harness *harness, gconstpointer unused) {
  return harness_row(harness, 1, "key0") != NULL;
}

static void test_copies_many_non_durable_writes(void) {
  /* Node 1 has missed more writes than fit into one page, and none of them is durable when it
   * returns. It must have all of them as soon as it is in sync. */
  Harness *harness = harness_new(3, 3);
  QfsRequest *request[N_KEYS];
  harness_make_unavailable(harness, 1);
  harness->unavailable = 0;
  harness_drop_requests(harness, 1, HARNESS_TYPE(HELLO));
  harness_run_until(harness, is_open, NULL);
  harness_drop_requests(harness, 2, HARNESS_TYPE(SYNC));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    request[i] = harness_put_request(key, key);
    harness_submit(harness, request[i]);
  }
  for (guint i = 0; i < N_KEYS; i++)
    g_assert_cmpint(harness_wait(harness, request[i]), ==, QFS_OK);
  /* Delay the end of the catch-up until all writes are durable. */
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC));
  harness_run_until(harness, has_first, NULL);
  harness_drop_requests(harness, 2, 0);
  harness_run_until(harness, is_durable_at_2, NULL);
  harness_run(harness, 10000);
  harness_drop_requests(harness, 1, 0);
  /* Check immediately, before a scrub could fill in missing rows. */
  harness_run_until(harness, is_with, GUINT_TO_POINTER(1));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_nonnull(harness_row(harness, 1, key));
  }
  harness_free(harness);
}

/* Returns TRUE if a listing shows `key` while no second replica can correct the rows of `node`. */
static gboolean lists(Harness *harness, guint node, const char *dir, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
  gboolean found = FALSE;
  request->list.limit = 100;
  harness->drops_reads = ~QFS_NODE_BIT(node);
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  for (guint i = 0; i < request->list.entries->len; i++)
    found = found || strcmp(((const QfsRecord *)request->list.entries->pdata[i])->key, key) == 0;
  harness->drops_reads = 0;
  qfs_request_free(request);
  return found;
}

static void test_listing_is_correct_while_a_node_lags(void) {
  /* Each node in turn misses an acknowledged write and then a delete. A listing must show the
   * key after the write and omit it after the delete. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *dir = qfs_dir_text(harness_number("dir"));
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  for (guint node = 1; node <= 3; node++) {
    g_autofree char *name = g_strdup_printf("key%u", node), *key = harness_child_key("dir", name);
    harness_drop_requests(harness, node, HARNESS_TYPE(APPLY));
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    g_assert_true(lists(harness, node, dir, key));
    harness_drop_requests(harness, node, 0);
    harness_wait_idle(harness, qfs_node_set_all(3));
    harness_drop_requests(harness, node, HARNESS_TYPE(APPLY));
    g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
    g_assert_false(lists(harness, node, dir, key));
    harness_drop_requests(harness, node, 0);
    harness_wait_idle(harness, qfs_node_set_all(3));
  }
  harness_free(harness);
}

/* Returns a store in which nodes 1 and 2 have missed many writes and are starting to catch up.
 * The other nodes drop requests of the types in `lost`. */
static Harness *let_two_return(guint lost) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_node_command(harness, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_DOWN), ==, QFS_OK);
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, key), ==, QFS_OK);
  }
  for (guint node = 3; node <= 5; node++)
    harness_drop_requests(harness, node, lost);
  g_assert_cmpint(harness_node_command(harness, 1, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_UP), ==, QFS_OK);
  return harness;
}

static void test_node_down_waits_for_returning_nodes(void) {
  /* An operator brings two nodes up and immediately takes two others down. The store must remain
   * writable. */
  Harness *harness = let_two_return(0);
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "between", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 5, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "after", "value"), ==, QFS_OK);
  harness_assert_value(harness, "key7", "key7");
  /* No other node is catching up, so stopping node 4 would lose the quorum. */
  g_assert_cmpint(harness_node_command(harness, 4, QFS_NODE_DOWN), ==, QFS_BUSY);
  g_assert_cmpint(harness_put(harness, "still", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 4, QFS_NODE_CRASH), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "too-few", "value"), ==, QFS_NO_QUORUM);
  harness_free(harness);
}

static void test_node_down_is_refused_if_catchup_stalls(void) {
  /* The returning nodes make no progress. A command to stop a node that is still needed must be
   * refused, but a command to crash it must succeed. */
  Harness *harness = let_two_return(HARNESS_TYPE(SCAN_RECORDS));
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_DOWN), ==, QFS_BUSY);
  g_assert_cmpint(harness_put(harness, "after", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_CRASH), ==, QFS_OK);
  harness_free(harness);
}

static void crash_and_evict(Harness *harness, guint node) {
  harness->unavailable |= QFS_NODE_BIT(node);
  harness_crash(harness, node);
  g_assert_cmpint(harness_node_command(harness, node, QFS_NODE_EVICT), ==, QFS_OK);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(node));
}

static gboolean is_durable_at_4(Harness *harness, gconstpointer key) {
  return harness_meta(harness, 4).durable_mark >= harness_row(harness, 4, key)->seq;
}

static void test_copies_from_a_node_that_synced_later(void) {
  /* Each key has one replica, and the evicted nodes 4 and 5 return. While node 5 is being wiped,
   * node 4 becomes in sync and receives a value that belongs on node 5. Node 5 must copy it from
   * node 4, although node 4 was not in sync when the rebuild began. */
  Harness *harness = harness_new(5, 1);
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(5), 5, 4);
  crash_and_evict(harness, 4);
  crash_and_evict(harness, 5);
  harness->unavailable = 0;
  harness_drop_requests(harness, 5, HARNESS_TYPE(WIPE));
  g_assert_cmpint(harness_node_command(harness, 5, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 4, QFS_NODE_UP), ==, QFS_OK);
  harness_run_until(harness, is_with, GUINT_TO_POINTER(4));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_run_until(harness, is_durable_at_4, key);
  harness_drop_requests(harness, 5, 0);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static void test_does_not_finish_without_a_source_node(void) {
  /* The evicted node 1 is still being wiped when the last in-sync node fails. Node 2 returns, so
   * a majority is running. The empty node 1 must not become the source for the others, or the
   * value would be lost. */
  Harness *harness = harness_new(3, 3);
  crash_and_evict(harness, 1);
  harness->unavailable = 0;
  harness_drop_requests(harness, 1, HARNESS_TYPE(WIPE));
  g_assert_cmpint(harness_node_command(harness, 1, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_make_unavailable(harness, 2);
  harness_run(harness, HARNESS_SECOND); /* Let node 3 make the value durable. */
  harness_make_unavailable(harness, 3);
  harness->unavailable = NODES(3);
  harness_run(harness, 5 * HARNESS_SECOND);
  harness_drop_requests(harness, 1, 0);
  harness_run(harness, 5 * HARNESS_SECOND);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static gboolean is_ahead(Harness *harness, gconstpointer key) {
  return harness_row(harness, 1, key)->timestamp > harness_row(harness, 2, key)->timestamp;
}

static gboolean has_same(Harness *harness, gconstpointer key) {
  return !is_ahead(harness, key);
}

static void test_node_counts_for_quorum_only_when_in_sync(void) {
  /* A write has reached only node 1 when all other nodes fail. Two nodes return but cannot catch
   * up yet. Node 2 receives the write because it was in sync before. Its copy must not count
   * towards the write quorum until it is in sync again, because a get would not read from it. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  for (guint node = 1; node <= 3; node++)
    /* Dropping scans prevents both rebalancing and catch-up. */
    harness_drop_requests(harness, node, HARNESS_TYPE(SCAN_RECORDS) | HARNESS_TYPE(SCAN_CHUNKS));
  harness_make_unavailable(harness, 4);
  harness_make_unavailable(harness, 5);
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  QfsRequest *request = harness_put_request(key, "new");
  harness_submit(harness, request);
  harness_run_until(harness, is_ahead, key);
  harness_drop_requests(harness, 2, 0);
  harness->unavailable = NODES(3, 5);
  harness_crash(harness, 3);
  harness_crash(harness, 2);
  harness_run_until(harness, has_same, key);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_false(harness_is_answered(request));
  harness_drop_requests(harness, 1, 0);
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

/* Samples of the status of node 1 during its catch-up. */
typedef struct {
  GArray *looks; /* The samples, as Look structs. */
} Course;
typedef struct {
  gint64 at_us;
  QfsNodeStatus reported;
} Look;

static gboolean is_followed(Harness *harness, gconstpointer data) {
  const Course *course = data;
  g_autofree QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  if (is_with(harness, GUINT_TO_POINTER(1)))
    return TRUE;
  qfs_coordinator_status(harness->coordinator, status);
  const Look look = {harness->now_us, status->node[0]};
  g_assert_cmpint(look.reported.left_s, >=, -1);
  if (look.reported.to_read.records > 0)
    g_array_append_val(course->looks, look);
  g_free(status->waits_for);
  return FALSE;
}

/* Checks the reported progress and remaining time. All pages take equally long, so progress must
 * be roughly proportional to the elapsed time. */
static void assert_even(const Course *course, guint64 rows) {
  const Look *first = &g_array_index(course->looks, Look, 0);
  const Look *last = &g_array_index(course->looks, Look, course->looks->len - 1);
  const gint64 all_us = last->at_us - first->at_us;
  guint estimates = 0;
  for (const Look *look = first; look <= last; look++) {
    const gint64 passed_us = look->at_us - first->at_us,
                 left_s = (last->at_us - look->at_us) / HARNESS_SECOND;
    g_assert_cmpuint(look->reported.progress, >=, look > first ? look[-1].reported.progress : 0);
    g_assert_cmpint(ABS((gint64)look->reported.progress - passed_us * 100 / all_us), <=, 15);
    g_assert_cmpuint(look->reported.read.chunks, <=, look->reported.to_read.chunks);
    g_assert_cmpuint(look->reported.read.records, <=, look->reported.to_read.records);
    if (look->reported.left_s < 0)
      continue;
    estimates++;
    g_assert_cmpint(ABS(look->reported.left_s - left_s), <=, left_s / 3 + 3);
  }
  g_assert_cmpuint(estimates, >, 0);
  g_assert_cmpuint(last->reported.to_read.records + last->reported.to_read.chunks, ==, rows);
  g_assert_cmpuint(last->reported.read.records + last->reported.read.chunks, ==, rows);
}

static guint64 count_rows(Harness *harness) {
  guint64 rows = 0;
  for (guint node = 2; node <= harness->nodes; node++) {
    QfsReplicaStats stats;
    g_assert_true(harness->node[node].reader->ops->stats(harness->node[node].reader, &stats, NULL));
    rows += stats.records + stats.tombstones + stats.chunks;
  }
  return rows;
}

static void write_much(Harness *harness, const char *prefix) {
  g_autofree char *large_value = g_strnfill(20 * QFS_CHUNK_SIZE, 'x');
  for (guint i = 0; i < 3 * N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("%s%u", prefix, i);
    g_assert_cmpint(harness_put(harness, key, i % 210 == 0 ? large_value : key), ==, QFS_OK);
  }
}

static void test_progress(gconstpointer is_rebuilt) {
  /* Node 1 returns empty or without half of the data, and each page that it copies takes half a
   * second. The status must report its progress accurately. */
  Harness *harness = harness_new(3, 3);
  const Course course = {g_array_new(FALSE, FALSE, sizeof(Look))};
  write_much(harness, "old");
  harness_wait_idle(harness, qfs_node_set_all(3));
  const guint64 before = count_rows(harness);
  harness_make_unavailable(harness, 1);
  write_much(harness, "new");
  harness_wait_idle(harness, NODES(2, 3));
  if (is_rebuilt != NULL) {
    mem_disk_free(harness->node[1].disk);
    harness->node[1].disk = mem_disk_new(1);
  }
  for (guint node = 2; node <= 3; node++)
    harness_slow_down(harness, node, HARNESS_TYPE(SCAN_RECORDS) | HARNESS_TYPE(SCAN_CHUNKS),
                      HARNESS_SECOND / 2);
  harness->unavailable = 0;
  harness_run_until(harness, is_followed, &course);
  assert_even(&course, count_rows(harness) - (is_rebuilt != NULL ? 0 : before));
  g_array_unref(course.looks);
  harness_free(harness);
}

static void test_stand_in_is_not_sent_an_older_version(void) {
  /* A stand-in has an unacknowledged write, and the store restarts without that node. When the
   * node returns, the write must be removed from it and must not be replaced there by the
   * previous version. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 1);
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  harness_submit(harness, harness_put_request(key, "lost"));
  harness_run(harness, HARNESS_SECOND / 20);
  g_assert_nonnull(harness_row(harness, 2, key));
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_null(harness_row(harness, 2, key));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_lost_large_value(Harness *harness, gconstpointer key) {
  const QfsRecord *row = harness_row(harness, 2, key);
  return row == NULL || row->attr.size == 1;
}

static void test_stand_in_keeps_a_row_that_the_quorum_needs(void) {
  /* Node 2 stands in for node 1 and has an unacknowledged write on top of an acknowledged one. A
   * degraded start leaves only node 3 in sync. When node 2 returns, its row must be replaced and
   * not removed, because the write quorum needs it. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 3));
  harness_make_unavailable(harness, 1);
  g_assert_cmpint(harness_put(harness, key, "v"), ==, QFS_OK);
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  harness_submit(harness, harness_put_request(key, "long value"));
  harness_run(harness, HARNESS_SECOND / 20);
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  harness_drop_requests(harness, 1, HARNESS_TYPE(APPLY));
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  harness->unavailable = 0;
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  harness_run_until(harness, has_lost_large_value, key);
  g_assert_null(harness_row(harness, 1, key));
  g_assert_nonnull(harness_row(harness, 2, key));
  harness_drop_requests(harness, 1, 0);
  harness_drop_requests(harness, 2, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_null(harness_row(harness, 2, key));
  harness_assert_value(harness, key, "v");
  harness_free(harness);
}

static void test_slow_node_draws_level(void) {
  /* The other nodes complete several sync rounds during each sync of the returning node. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(100000, 'v');
  harness_make_unavailable(harness, 3);
  harness_slow_down(harness, 3, HARNESS_TYPE(SYNC), HARNESS_SECOND);
  harness->unavailable = 0;
  for (guint i = 0; harness_is_out_of_sync(harness, GUINT_TO_POINTER(3)); i++) {
    g_assert_cmpuint(i, <, 1500);
    g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
    harness_run(harness, HARNESS_SECOND / 100);
  }
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_free(harness);
}

/* Returns the number of ranges that are compared after node 3 has been away because of `action`. */
static guint ranges_compared_after(Harness *harness, QfsNodeAction action) {
  const guint before = harness->sent[3][QFS_MESSAGE_DIGEST];
  if (action == QFS_NODE_EVICT)
    g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 3, action), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_UP), ==, QFS_OK);
  harness_run(harness, 20 * HARNESS_SECOND);
  return harness->sent[3][QFS_MESSAGE_DIGEST] - before;
}

static void test_only_a_failure_causes_a_comparison(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpuint(ranges_compared_after(harness, QFS_NODE_DOWN), ==, 0);
  g_assert_cmpuint(ranges_compared_after(harness, QFS_NODE_CRASH), >, 0);
  g_assert_cmpuint(ranges_compared_after(harness, QFS_NODE_EVICT), >, 0);
  g_assert_cmpuint(ranges_compared_after(harness, QFS_NODE_DOWN), ==, 0);
  harness_free(harness);
}

static void test_waits_for_no_quorum_that_needs_the_node(void) {
  /* Node 2 returns with a write that is not durable. Node 1 answers no direct read, so the catch-up
   * looks the key up by a majority read. That read cannot write its result back without node 2. */
  Harness *harness = harness_new(2, 2);
  harness_drop_requests(harness, 2, HARNESS_TYPE(SYNC));
  g_assert_cmpint(harness_put(harness, "a", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "b", "value"), ==, QFS_OK);
  harness_set_down(harness, NODES(2));
  harness_run(harness, HARNESS_SECOND);
  harness_drop_requests(harness, 2, 0);
  harness->drops_reads = NODES(1);
  harness_set_down(harness, 0);
  harness_run(harness, 20 * HARNESS_SECOND);
  harness->drops_reads = 0;
  harness_wait_idle(harness, qfs_node_set_all(2));
  g_assert_cmpint(harness_put(harness, "a", "new"), ==, QFS_OK);
  harness_assert_value(harness, "b", "value");
  harness_free(harness);
}

void add_catchup_scenarios(void) {
  harness_add("/catchup/waits-for-no-quorum-that-needs-the-node",
              test_waits_for_no_quorum_that_needs_the_node);
  harness_add("/catchup/slow-node-draws-level", test_slow_node_draws_level);
  harness_add("/catchup/only-a-failure-causes-a-comparison",
              test_only_a_failure_causes_a_comparison);
  harness_add("/catchup/stand-in-keeps-a-row-that-the-quorum-needs",
              test_stand_in_keeps_a_row_that_the_quorum_needs);
  harness_add("/catchup/stand-in-is-not-sent-an-older-version",
              test_stand_in_is_not_sent_an_older_version);
  harness_add_with_data("/catchup/status-reports-catchup-progress", NULL, test_progress);
  harness_add_with_data("/catchup/status-reports-rebuild-progress", "is rebuilt", test_progress);
  harness_add("/catchup/node-down-waits-for-returning-nodes",
              test_node_down_waits_for_returning_nodes);
  harness_add("/catchup/node-down-is-refused-if-catchup-stalls",
              test_node_down_is_refused_if_catchup_stalls);
  harness_add("/catchup/copies-many-non-durable-writes", test_copies_many_non_durable_writes);
  harness_add("/catchup/copies-from-a-node-that-synced-later",
              test_copies_from_a_node_that_synced_later);
  harness_add("/catchup/does-not-finish-without-a-source-node",
              test_does_not_finish_without_a_source_node);
  harness_add("/catchup/node-counts-for-quorum-only-when-in-sync",
              test_node_counts_for_quorum_only_when_in_sync);
  harness_add("/catchup/listing-is-correct-while-a-node-lags",
              test_listing_is_correct_while_a_node_lags);
}
