/* directed_listing.c - tests the listing and removal of directories that contain many tombstones
 * (cluster/replicas/requests/list.c). */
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
  request->limit = 16;
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  g_assert_cmpuint(request->entries->len, ==, 1);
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

void directed_listing_add(void) {
  harness_add("/listing/rmdir-succeeds-with-many-tombstones",
              test_rmdir_succeeds_with_many_tombstones);
  harness_add("/listing/succeeds-with-many-tombstones", test_succeeds_with_many_tombstones);
  harness_add("/listing/times-out-if-nodes-do-not-respond", test_times_out_if_nodes_do_not_respond);
}
