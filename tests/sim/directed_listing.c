/* directed_listing.c - tests the listing and removal of directories that contain many tombstones
 * (cluster/replicas/requests/list.c). */
#include "hand.h"

/* Number of deleted files. It is enough for a dozen pages, although page sizes grow fourfold. */
#define NAMES 6000

static void fill_and_empty(Hand *hand, const char *dir) {
  g_assert_cmpint(hand_mkdir(hand, dir), ==, QFS_OK);
  for (guint i = 0; i < NAMES; i++) {
    g_autofree char *name = g_strdup_printf("%u", i), *key = hand_in(dir, name);
    g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
    g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  }
  /* Each read is well within the request timeout, but all reads together exceed it. */
  hand->read_us = 500000;
}

static void test_rmdir(void) {
  Hand *hand = hand_new(5, 3);
  fill_and_empty(hand, "dir");
  const gint64 before_us = hand->now_us;
  g_assert_cmpint(hand_rmdir(hand, "dir"), ==, QFS_OK);
  g_assert_cmpint(hand->now_us - before_us, >, 2 * HAND_SECOND);
  hand_free(hand);
}

static void test_list(void) {
  Hand *hand = hand_new(5, 3);
  fill_and_empty(hand, "dir");
  g_autofree char *last = hand_in("dir", "last"), *text = qfs_dir_text(hand_number("dir"));
  g_assert_cmpint(hand_put(hand, last, "value"), ==, QFS_OK);
  const gint64 before_us = hand->now_us;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, text, NULL, NULL);
  request->limit = 16;
  hand_submit(hand, request);
  while (!hand_is_answered(request))
    hand_run(hand, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  g_assert_cmpuint(request->entries->len, ==, 1);
  g_assert_cmpint(hand->now_us - before_us, >, 2 * HAND_SECOND);
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  hand_free(hand);
}

static void test_silence(void) {
  /* A slow scan may exceed the timeout, but a request must fail on time if the nodes do not
   * respond at all. */
  Hand *hand = hand_new(5, 3);
  fill_and_empty(hand, "dir");
  hand->read_us = 60 * HAND_SECOND;
  for (guint node = 1; node <= 5; node++)
    hand_lose(hand, node, HAND_ALL);
  const gint64 before_us = hand->now_us;
  g_assert_cmpint(hand_rmdir(hand, "dir"), ==, QFS_NO_QUORUM);
  g_assert_cmpint(hand->now_us - before_us, <, 3 * HAND_SECOND);
  hand_free(hand);
}

void directed_listing_add(void) {
  g_test_add_func("/listing/removal-of-what-was-very-full", test_rmdir);
  g_test_add_func("/listing/of-what-was-very-full", test_list);
  g_test_add_func("/listing/of-nodes-that-are-silent", test_silence);
}
