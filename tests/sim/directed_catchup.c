/* directed_catchup.c - tests the catch-up of returning nodes, and listings while a node lags
 * (catchup.c, cluster/replicas/requests/list.c). */
#include "hand.h"

#include <string.h>

#define N_KEYS 700

static gboolean is_with(Hand *hand, gconstpointer node) {
  return !hand_is_out_of_sync(hand, node);
}

static gboolean is_open(Hand *hand, gconstpointer unused) {
  return hand->node[1].node != NULL;
}

static gboolean is_durable_at_2(Hand *hand, gconstpointer unused) {
  return hand_meta(hand, 2).mark > 0;
}

static gboolean has_first(Hand *hand, gconstpointer unused) {
  return hand_row(hand, 1, "key0") != NULL;
}

static void test_much_missed(void) {
  /* Node 1 has missed more writes than fit into one page, and none of them is durable when it
   * returns. It must have all of them as soon as it is in sync. */
  Hand *hand = hand_new(3, 3);
  QfsRequest *request[N_KEYS];
  hand_make_unavailable(hand, 1);
  hand->unavailable = 0;
  hand_lose(hand, 1, HAND_TYPE(HELLO));
  hand_run_until(hand, is_open, NULL);
  hand_lose(hand, 2, HAND_TYPE(SYNC));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    request[i] = hand_put_request(key, key);
    hand_submit(hand, request[i]);
  }
  for (guint i = 0; i < N_KEYS; i++)
    g_assert_cmpint(hand_wait(hand, request[i]), ==, QFS_OK);
  /* Delay the end of the catch-up until all writes are durable. */
  hand_lose(hand, 1, HAND_TYPE(SYNC));
  hand_run_until(hand, has_first, NULL);
  hand_lose(hand, 2, 0);
  hand_run_until(hand, is_durable_at_2, NULL);
  hand_run(hand, 10000);
  hand_lose(hand, 1, 0);
  /* Check immediately, before a scrub could fill in missing rows. */
  hand_run_until(hand, is_with, GUINT_TO_POINTER(1));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_nonnull(hand_row(hand, 1, key));
  }
  hand_free(hand);
}

static gboolean lists(Hand *hand, const char *dir, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
  gboolean found = FALSE;
  request->limit = 100;
  hand_submit(hand, request);
  while (!hand_is_answered(request))
    hand_run(hand, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  for (guint i = 0; i < request->entries->len; i++)
    found = found || strcmp(((const QfsRecord *)request->entries->pdata[i])->key, key) == 0;
  qfs_request_free(request);
  return found;
}

static void test_listing(void) {
  /* Each node in turn misses an acknowledged write and then a delete. A listing must show the
   * key after the write and omit it after the delete. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *dir = qfs_dir_text(hand_number("dir"));
  g_assert_cmpint(hand_mkdir(hand, "dir"), ==, QFS_OK);
  for (guint node = 1; node <= 3; node++) {
    g_autofree char *name = g_strdup_printf("key%u", node), *key = hand_in("dir", name);
    hand_lose(hand, node, HAND_TYPE(APPLY));
    g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
    g_assert_true(lists(hand, dir, key));
    hand_lose(hand, node, 0);
    hand_wait_idle(hand, qfs_set_all(3));
    hand_lose(hand, node, HAND_TYPE(APPLY));
    g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
    g_assert_false(lists(hand, dir, key));
    hand_lose(hand, node, 0);
    hand_wait_idle(hand, qfs_set_all(3));
  }
  hand_free(hand);
}

/* Returns a store in which nodes 1 and 2 have missed many writes and are starting to catch up.
 * The other nodes drop requests of the types in `lost`. */
static Hand *let_two_return(guint lost) {
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_act(hand, 1, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(hand_act(hand, 2, QFS_NODE_DOWN), ==, QFS_OK);
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, key), ==, QFS_OK);
  }
  for (guint node = 3; node <= 5; node++)
    hand_lose(hand, node, lost);
  g_assert_cmpint(hand_act(hand, 1, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(hand_act(hand, 2, QFS_NODE_UP), ==, QFS_OK);
  return hand;
}

static void test_down_waits(void) {
  /* An operator brings two nodes up and immediately takes two others down. The store must remain
   * writable. */
  Hand *hand = let_two_return(0);
  g_assert_cmpint(hand_act(hand, 3, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "between", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_act(hand, 5, QFS_NODE_DOWN), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "after", "value"), ==, QFS_OK);
  hand_assert_value(hand, "key7", "key7");
  /* No other node is catching up, so stopping node 4 would lose the quorum. */
  g_assert_cmpint(hand_act(hand, 4, QFS_NODE_DOWN), ==, QFS_BUSY);
  g_assert_cmpint(hand_put(hand, "still", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_act(hand, 4, QFS_NODE_CRASH), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "too-few", "value"), ==, QFS_NO_QUORUM);
  hand_free(hand);
}

static void test_down_is_refused(void) {
  /* The returning nodes make no progress. A command to stop a node that is still needed must be
   * refused, but a command to crash it must succeed. */
  Hand *hand = let_two_return(HAND_TYPE(SCAN_RECORDS));
  g_assert_cmpint(hand_act(hand, 3, QFS_NODE_DOWN), ==, QFS_BUSY);
  g_assert_cmpint(hand_put(hand, "after", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_act(hand, 3, QFS_NODE_CRASH), ==, QFS_OK);
  hand_free(hand);
}

static void crash_and_evict(Hand *hand, guint node) {
  hand->unavailable |= QFS_NODE_BIT(node);
  hand_crash(hand, node);
  g_assert_cmpint(hand_act(hand, node, QFS_NODE_EVICT), ==, QFS_OK);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(node));
}

static gboolean is_durable_at_4(Hand *hand, gconstpointer key) {
  return hand_meta(hand, 4).durable_mark >= hand_row(hand, 4, key)->seq;
}

static void test_later_source(void) {
  /* Each key has one replica, and the evicted nodes 4 and 5 return. While node 5 is being wiped,
   * node 4 becomes in sync and receives a value that belongs on node 5. Node 5 must copy it from
   * node 4, although node 4 was not in sync when the rebuild began. */
  Hand *hand = hand_new(5, 1);
  g_autofree char *key = hand_key_with_next(hand, "key", NODES(5), 5, 4);
  crash_and_evict(hand, 4);
  crash_and_evict(hand, 5);
  hand->unavailable = 0;
  hand_lose(hand, 5, HAND_TYPE(WIPE));
  g_assert_cmpint(hand_act(hand, 5, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(hand_act(hand, 4, QFS_NODE_UP), ==, QFS_OK);
  hand_run_until(hand, is_with, GUINT_TO_POINTER(4));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_run_until(hand, is_durable_at_4, key);
  hand_lose(hand, 5, 0);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static void test_no_source(void) {
  /* The evicted node 1 is still being wiped when the last in-sync node fails. Node 2 returns, so
   * a majority is running. The empty node 1 must not become the source for the others, or the
   * value would be lost. */
  Hand *hand = hand_new(3, 3);
  crash_and_evict(hand, 1);
  hand->unavailable = 0;
  hand_lose(hand, 1, HAND_TYPE(WIPE));
  g_assert_cmpint(hand_act(hand, 1, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  hand_make_unavailable(hand, 2);
  hand_run(hand, HAND_SECOND); /* Let node 3 make the value durable. */
  hand_make_unavailable(hand, 3);
  hand->unavailable = NODES(3);
  hand_run(hand, 5 * HAND_SECOND);
  hand_lose(hand, 1, 0);
  hand_run(hand, 5 * HAND_SECOND);
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, "key", "value");
  hand_free(hand);
}

static gboolean is_ahead(Hand *hand, gconstpointer key) {
  return hand_row(hand, 1, key)->timestamp > hand_row(hand, 2, key)->timestamp;
}

static gboolean has_same(Hand *hand, gconstpointer key) {
  return !is_ahead(hand, key);
}

static void test_counts_later(void) {
  /* A write has reached only node 1 when all other nodes fail. Two nodes return but cannot catch
   * up yet. Node 2 receives the write because it was in sync before. Its copy must not count
   * towards the write quorum until it is in sync again, because a get would not read from it. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  for (guint node = 1; node <= 3; node++)
    /* Dropping scans prevents both rebalancing and catch-up. */
    hand_lose(hand, node, HAND_TYPE(SCAN_RECORDS) | HAND_TYPE(SCAN_CHUNKS));
  hand_make_unavailable(hand, 4);
  hand_make_unavailable(hand, 5);
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  QfsRequest *request = hand_put_request(key, "new");
  hand_submit(hand, request);
  hand_run_until(hand, is_ahead, key);
  hand_lose(hand, 2, 0);
  hand->unavailable = NODES(3, 5);
  hand_crash(hand, 3);
  hand_crash(hand, 2);
  hand_run_until(hand, has_same, key);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_false(hand_is_answered(request));
  hand_lose(hand, 1, 0);
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

/* Samples of the status of node 1 during its catch-up. */
typedef struct {
  GArray *looks; /* The samples, as Look structs. */
} Course;
typedef struct {
  gint64 at_us;
  QfsNodeStatus reported;
} Look;

static gboolean is_followed(Hand *hand, gconstpointer data) {
  const Course *course = data;
  g_autofree QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  if (is_with(hand, GUINT_TO_POINTER(1)))
    return TRUE;
  qfs_coordinator_status(hand->coordinator, status);
  const Look look = {hand->now_us, status->node[0]};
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
                 left_s = (last->at_us - look->at_us) / HAND_SECOND;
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

static guint64 count_rows(Hand *hand) {
  guint64 rows = 0;
  for (guint node = 2; node <= hand->nodes; node++) {
    QfsReplicaStats stats;
    g_assert_true(hand->node[node].reader->ops->stats(hand->node[node].reader, &stats, NULL));
    rows += stats.records + stats.tombstones + stats.chunks;
  }
  return rows;
}

static void write_much(Hand *hand, const char *prefix) {
  g_autofree char *large_value = g_strnfill(20 * QFS_CHUNK_SIZE, 'x');
  for (guint i = 0; i < 3 * N_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("%s%u", prefix, i);
    g_assert_cmpint(hand_put(hand, key, i % 210 == 0 ? large_value : key), ==, QFS_OK);
  }
}

static void test_progress(gconstpointer is_rebuilt) {
  /* Node 1 returns empty or without half of the data, and each page that it copies takes half a
   * second. The status must report its progress accurately. */
  Hand *hand = hand_new(3, 3);
  const Course course = {g_array_new(FALSE, FALSE, sizeof(Look))};
  write_much(hand, "old");
  hand_wait_idle(hand, qfs_set_all(3));
  const guint64 before = count_rows(hand);
  hand_make_unavailable(hand, 1);
  write_much(hand, "new");
  hand_wait_idle(hand, NODES(2, 3));
  if (is_rebuilt != NULL) {
    mem_disk_free(hand->node[1].disk);
    hand->node[1].disk = mem_disk_new(1);
  }
  for (guint node = 2; node <= 3; node++)
    hand_slow_down(hand, node, HAND_TYPE(SCAN_RECORDS) | HAND_TYPE(SCAN_CHUNKS), HAND_SECOND / 2);
  hand->unavailable = 0;
  hand_run_until(hand, is_followed, &course);
  assert_even(&course, count_rows(hand) - (is_rebuilt != NULL ? 0 : before));
  g_array_unref(course.looks);
  hand_free(hand);
}

static void test_stand_in(void) {
  /* A stand-in has an unacknowledged write, and the store restarts without that node. When the
   * node returns, the write must be removed from it and must not be replaced there by the
   * previous version. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 3));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_make_unavailable(hand, 1);
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  hand_submit(hand, hand_put_request(key, "lost"));
  hand_run(hand, HAND_SECOND / 20);
  g_assert_nonnull(hand_row(hand, 2, key));
  hand_kill(hand);
  hand_lose(hand, 3, 0);
  hand->unavailable = NODES(2);
  g_assert_true(hand_start(hand));
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  hand_run(hand, 10 * HAND_SECOND);
  g_assert_null(hand_row(hand, 2, key));
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static gboolean has_lost_large_value(Hand *hand, gconstpointer key) {
  const QfsRecord *row = hand_row(hand, 2, key);
  return row == NULL || row->attr.size == 1;
}

static void test_stand_in_is_needed(void) {
  /* Node 2 stands in for node 1 and has an unacknowledged write on top of an acknowledged one. A
   * degraded start leaves only node 3 in sync. When node 2 returns, its row must be replaced and
   * not removed, because the write quorum needs it. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 3));
  hand_make_unavailable(hand, 1);
  g_assert_cmpint(hand_put(hand, key, "v"), ==, QFS_OK);
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  hand_submit(hand, hand_put_request(key, "long value"));
  hand_run(hand, HAND_SECOND / 20);
  hand_kill(hand);
  hand_lose(hand, 3, 0);
  hand_lose(hand, 1, HAND_TYPE(APPLY));
  hand->unavailable = NODES(2);
  g_assert_true(hand_start(hand));
  hand->unavailable = 0;
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  hand_run_until(hand, has_lost_large_value, key);
  g_assert_null(hand_row(hand, 1, key));
  g_assert_nonnull(hand_row(hand, 2, key));
  hand_lose(hand, 1, 0);
  hand_lose(hand, 2, 0);
  hand_wait_idle(hand, qfs_set_all(3));
  g_assert_null(hand_row(hand, 2, key));
  hand_assert_value(hand, key, "v");
  hand_free(hand);
}

void directed_catchup_add(void) {
  g_test_add_func("/catchup/who-stood-in-is-needed-for-the-quorum", test_stand_in_is_needed);
  g_test_add_func("/catchup/who-stood-in-is-given-nothing-older", test_stand_in);
  g_test_add_data_func("/catchup/status-tells-how-far-it-is", NULL, test_progress);
  g_test_add_data_func("/catchup/status-tells-how-far-rebuilding-is", "is rebuilt", test_progress);
  g_test_add_func("/catchup/down-waits-for-who-returns", test_down_waits);
  g_test_add_func("/catchup/down-is-refused-when-that-takes-long", test_down_is_refused);
  g_test_add_func("/catchup/much-is-missed-and-not-settled", test_much_missed);
  g_test_add_func("/catchup/from-who-was-in-sync-only-later", test_later_source);
  g_test_add_func("/catchup/from-nobody", test_no_source);
  g_test_add_func("/catchup/what-is-applied-meanwhile-counts-later", test_counts_later);
  g_test_add_func("/catchup/listing-while-a-node-lags", test_listing);
}
