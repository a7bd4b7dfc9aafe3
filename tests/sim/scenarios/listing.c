/* listing.c - tests the listing and removal of directories that contain many tombstones
 * (cluster/embedded/requests/list.c), and the cache of directories (directory_cache.h). */
#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/cache/record_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/sync_round.h"
#include "harness.h"

/* Number of deleted files. It is enough for a dozen pages, although page sizes grow fourfold. */
#define NAMES 6000

static void fill_and_empty(Harness *harness, const char *dir) {
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  for (guint i = 0; i < NAMES; i++) {
    g_autofree char *name = g_strdup_printf("%u", i), *key = harness_child_key(dir, name);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  }
  /* Each read is well within the request timeout, but all reads together exceed it. */
  harness->read_us = 500000;
}

static void test_rmdir_succeeds_with_many_tombstones(void) {
  Harness *harness = harness_new(5, 3);
  fill_and_empty(harness, "dir");
  const gint64 before_us = harness->now_us;
  g_assert_cmpint(harness_rmdir(harness, "dir"), ==, QFS_OK);
  g_assert_cmpint(harness->now_us - before_us, >, 2 * HARNESS_SECOND);
  harness_free(harness);
}

static void test_succeeds_with_many_tombstones(void) {
  Harness *harness = harness_new(5, 3);
  fill_and_empty(harness, "dir");
  g_autofree char *last = harness_child_key("dir", "last"),
                  *text = qfs_dir_text(harness_number("dir"));
  g_assert_cmpint(harness_put(harness, last, "value"), ==, QFS_OK);
  const gint64 before_us = harness->now_us;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, text, NULL, NULL);
  request->list.limit = 16;
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  g_assert_cmpuint(request->list.entries->len, ==, 1);
  g_assert_cmpint(harness->now_us - before_us, >, 2 * HARNESS_SECOND);
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_free(harness);
}

static void test_times_out_if_nodes_do_not_respond(void) {
  /* A slow scan may exceed the timeout, but a request must fail on time if the nodes do not
   * respond at all. */
  Harness *harness = harness_new(5, 3);
  fill_and_empty(harness, "dir");
  harness->read_us = 60 * HARNESS_SECOND;
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, HARNESS_ALL);
  const gint64 before_us = harness->now_us;
  g_assert_cmpint(harness_rmdir(harness, "dir"), ==, QFS_NO_QUORUM);
  g_assert_cmpint(harness->now_us - before_us, <, 3 * HARNESS_SECOND);
  harness_free(harness);
}

/* ---- The cache of directories ---- */

#define SMALL_CACHE (16 << 10)
#define LARGE_CACHE (1 << 20)

/* Returns a store of three nodes whose root directory has the files "000", "001" and so on. */
static Harness *harness_with_cache(gsize cache_bytes, guint files) {
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness->config.record_cache_bytes = cache_bytes;
  g_assert_true(harness_start(harness));
  for (guint i = 0; i < files; i++) {
    g_autofree char *key = g_strdup_printf("%03u", i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(3));
  return harness;
}

/* Lists `dir` in small pages, and returns the number of entries that follow the name `after`. */
static guint count_after(Harness *harness, const char *dir, const char *after) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
  request->list.after = g_strdup(after);
  request->list.limit = 16;
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 100);
  g_assert_cmpint(request->status, ==, QFS_OK);
  guint count = request->list.entries->len;
  if (request->list.more) {
    const QfsRecord *last = request->list.entries->pdata[count - 1];
    count += count_after(harness, dir, qfs_key_name(last->key));
  }
  harness_wait(harness, request);
  return count;
}

/* Counts the entries of `dir` while no node can be read. */
static guint count_cached(Harness *harness, const char *dir) {
  harness->drops_reads = qfs_node_set_all(3);
  const guint count = count_after(harness, dir, NULL);
  harness->drops_reads = 0;
  return count;
}

static void lose_row(Harness *harness, QfsNodeSet nodes, const char *key) {
  for (guint node = 1; node <= 3; node++) {
    if (!qfs_node_set_has(nodes, node))
      continue;
    mem_disk_begin(harness->node[node].disk);
    mem_disk_set_row(harness->node[node].disk, key, NULL);
    mem_disk_commit(harness->node[node].disk, TRUE);
  }
}

static void test_cache_reads_no_node_after_churn_in_a_new_directory(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 0);
  QfsRequest *mkdir = harness_mkdir_request("dir");
  mkdir->create.file.number = qfs_next_number(harness->coordinator);
  g_autofree char *dir = qfs_dir_text(mkdir->create.file.number), *kept = qfs_key_join(dir, "kept");
  g_assert_cmpint(harness_wait(harness, mkdir), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, kept, "value"), ==, QFS_OK);
  const gsize bytes = harness->coordinator->directory_cache->bytes;
  for (guint i = 0; i < 50; i++) {
    g_autofree char *key = g_strdup_printf("%s/%u", dir, i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    g_assert_cmpint(harness_rename(harness, key, kept), ==, QFS_OK);
  }
  g_assert_cmpuint(harness->coordinator->directory_cache->bytes, ==, bytes);
  g_assert_cmpuint(count_cached(harness, dir), ==, 1);

  /* A new version of the directory's own record does not make it empty again. */
  qfs_directory_cache_forget(harness->coordinator, NULL);
  g_assert_cmpint(harness_rename(harness, "dir", "moved"), ==, QFS_OK);
  g_assert_cmpint(harness_rmdir(harness, "moved"), ==, QFS_NOT_EMPTY);
  harness_free(harness);
}

static void test_cache_is_filled_by_pages_without_gaps(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 50);
  g_assert_cmpuint(count_after(harness, "", "029"), ==, 20);
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 50);
  g_assert_cmpuint(count_cached(harness, ""), ==, 50);
  harness_free(harness);
}

static void test_cache_keeps_writes_during_a_listing(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 3);
  QfsCoordinator *c = harness->coordinator;
  const guint64 ticket = qfs_directory_cache_begin(c, "");
  g_autoptr(GPtrArray) rows = qfs_records_new();
  g_ptr_array_add(rows, qfs_record_ref(harness_row(harness, 1, "000")));
  g_ptr_array_add(rows, qfs_record_ref(harness_row(harness, 1, "001")));
  g_ptr_array_add(rows, qfs_record_ref(harness_row(harness, 1, "002")));
  g_assert_cmpint(harness_remove(harness, "000"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "001", "new"), ==, QFS_OK);
  qfs_directory_cache_fill(c, "", ticket, NULL, NULL, rows);
  g_assert_cmpuint(count_cached(harness, ""), ==, 2);
  harness_free(harness);
}

static void test_cache_stays_within_its_limit(void) {
  Harness *harness = harness_with_cache(SMALL_CACHE, 300);
  const QfsCoordinator *c = harness->coordinator;
  for (guint round = 0; round < 2; round++)
    g_assert_cmpuint(count_after(harness, "", NULL), ==, 300);
  gsize held = 0;
  for (guint i = 0; i < 300; i++) {
    g_autofree char *key = g_strdup_printf("%03u", i);
    const QfsRecord *entry, *record = qfs_record_cache_peek(c, key);
    held += record != NULL ? qfs_record_cache_cost(record) : 0;
    held += qfs_directory_cache_peek(c, key, &entry) ? qfs_record_cache_cost(entry) : 0;
  }
  g_assert_cmpuint(held, >, SMALL_CACHE / 2);
  g_assert_cmpuint(held, <=, SMALL_CACHE);
  for (guint i = 0; i < 300; i++) { /* Empty directories count too. */
    g_autofree char *dir = qfs_dir_text(1000 + i);
    g_assert_cmpuint(count_after(harness, dir, NULL), ==, 0);
  }
  g_assert_cmpuint(c->directory_cache->order.length, <, 50);
  harness_free(harness);
}

static void test_cache_ignores_an_unconfirmed_listing(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 1);
  harness->node[2].read_us = harness->node[3].read_us = HARNESS_SECOND / 5;
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 1);
  const QfsRecord *entry;
  g_assert_false(qfs_directory_cache_peek(harness->coordinator, "000", &entry));
  harness_run(harness, HARNESS_SECOND);
  harness_free(harness);
}

/* One replica at a time returns to the row that the listing has seen replaced. */
static void test_cache_confirms_no_outdated_row_for_a_change(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_with_cache(LARGE_CACHE, 1);
    g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, node, "000"));
    g_assert_cmpint(harness_put(harness, "000", "newer"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    const guint64 digest = harness_row(harness, node, "000")->digest;
    harness_kill(harness);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, qfs_node_set_all(3));
    g_assert_cmpuint(count_after(harness, "", NULL), ==, 1);
    g_assert_null(qfs_record_cache_peek(harness->coordinator, "000"));
    mem_disk_begin(harness->node[node].disk);
    mem_disk_set_row(harness->node[node].disk, "000", old);
    mem_disk_commit(harness->node[node].disk, TRUE);
    g_assert_cmpint(harness_rename(harness, "000", "moved"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    g_assert_cmpuint(harness_row(harness, node, "moved")->digest, ==, digest);
    harness_free(harness);
  }
}

static QfsStatus look_up(Harness *harness, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  request->flags.get = QFS_GET_ATTRS;
  return harness_wait(harness, request);
}

static void test_cache_answers_a_lookup_of_an_absent_name(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 2);
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 2);
  harness->drops_reads = qfs_node_set_all(3);
  g_assert_cmpint(look_up(harness, "absent"), ==, QFS_NOT_FOUND);
  harness->drops_reads = 0;
  g_assert_cmpint(harness_rename(harness, "000", "absent"), ==, QFS_OK);
  g_assert_cmpint(look_up(harness, "absent"), ==, QFS_OK);
  g_assert_cmpint(look_up(harness, "000"), ==, QFS_NOT_FOUND);
  harness_free(harness);
}

static void test_cache_follows_a_repair(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 2);
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 2);
  lose_row(harness, NODES(1, 2), "000"); /* The repair then removes the third copy. */
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, HARNESS_SECOND);
  g_assert_null(harness_row(harness, 3, "000"));
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 1);
  harness_free(harness);
}

static void test_cache_follows_a_view_change(void) {
  Harness *harness = harness_with_cache(LARGE_CACHE, 2);
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 2);
  lose_row(harness, NODES(1, 2), "000");
  harness_make_unavailable(harness, 3);
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 1);
  harness_free(harness);
}

static void test_waits_for_a_removal_that_timed_out(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_autofree char *other_dir = qfs_dir_text(harness_number("dir"));
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 2);
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, HARNESS_ALL);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_UNKNOWN);
  for (guint node = 1; node <= 3; node++) {
    harness_drop_requests(harness, node, 0);
    harness_slow_down(harness, node, HARNESS_TYPE(APPLY), HARNESS_SECOND);
  }
  harness_run(harness, HARNESS_SECOND / 2);
  /* Only the directory of the removed name has to wait. */
  const gint64 before_us = harness->now_us;
  g_assert_cmpuint(count_after(harness, other_dir, NULL), ==, 0);
  g_assert_cmpint(harness->now_us - before_us, <, HARNESS_SECOND / 10);
  g_assert_cmpuint(count_after(harness, "", NULL), ==, 1);
  harness_free(harness);
}

void add_listing_scenarios(void) {
  harness_add("/listing/cache/reads-no-node-after-churn-in-a-new-directory",
              test_cache_reads_no_node_after_churn_in_a_new_directory);
  harness_add("/listing/cache/is-filled-by-pages-without-gaps",
              test_cache_is_filled_by_pages_without_gaps);
  harness_add("/listing/cache/keeps-writes-during-a-listing",
              test_cache_keeps_writes_during_a_listing);
  harness_add("/listing/cache/stays-within-its-limit", test_cache_stays_within_its_limit);
  harness_add("/listing/cache/ignores-an-unconfirmed-listing",
              test_cache_ignores_an_unconfirmed_listing);
  harness_add("/listing/cache/confirms-no-outdated-row-for-a-change",
              test_cache_confirms_no_outdated_row_for_a_change);
  harness_add("/listing/cache/answers-a-lookup-of-an-absent-name",
              test_cache_answers_a_lookup_of_an_absent_name);
  harness_add("/listing/cache/follows-a-repair", test_cache_follows_a_repair);
  harness_add("/listing/cache/follows-a-view-change", test_cache_follows_a_view_change);
  harness_add("/listing/rmdir-succeeds-with-many-tombstones",
              test_rmdir_succeeds_with_many_tombstones);
  harness_add("/listing/succeeds-with-many-tombstones", test_succeeds_with_many_tombstones);
  harness_add("/listing/times-out-if-nodes-do-not-respond", test_times_out_if_nodes_do_not_respond);
  harness_add("/listing/waits-for-a-removal-that-timed-out",
              test_waits_for_a_removal_that_timed_out);
}
