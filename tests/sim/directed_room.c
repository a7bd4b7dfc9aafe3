/* directed_room.c - tests full disks on nodes that no other node can replace (disk_space.c).
 * Writes must fail with QFS_NO_SPACE, but deletes and restarts must still work. */
#include "cluster/replicas/replication/replicated_write.h"
#include "hand.h"

#define SIZE 200000
#define PLENTY (1u << 29)
/* Free space that suffices for pending writes but not for new ones. */
#define SPACE_FOR_PENDING_ONLY (4u << 20)

static Hand *hand_new_of_three(void) {
  Hand *hand = hand_new(5, 3);
  for (guint node = 1; node <= 2; node++) {
    hand_make_unavailable(hand, node);
    hand_wait_idle(hand, qfs_set_all(5) & ~qfs_set_all(node));
  }
  return hand;
}

static void test_one_full(void) {
  /* Two nodes are unavailable and the disk of a third is full. The other two replicas could
   * acknowledge writes, but these would pile up for the full node, which cannot be replaced. New
   * writes must therefore be refused. */
  Hand *hand = hand_new_of_three();
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(hand_put(hand, "old", value), ==, QFS_OK);
  hand->node[3].disk->free_bytes = SPACE_FOR_PENDING_ONLY;
  /* The first write may succeed, because the coordinator may not know yet that the disk is full. */
  const QfsStatus first = hand_put(hand, "first", value);
  g_assert_true(first == QFS_OK || first == QFS_NO_SPACE);
  g_assert_cmpint(hand_put(hand, "second", value), ==, QFS_NO_SPACE);
  g_assert_cmpint(hand_put(hand, "short", "value"), ==, QFS_NO_SPACE);
  hand_wait_idle(hand, NODES(3, 4, 5));
  hand_kill(hand);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, "old", value);
  g_assert_cmpint(hand_remove(hand, "old"), ==, QFS_OK);
  hand->node[3].disk->free_bytes = PLENTY;
  /* Writes must succeed as soon as there is disk space again. */
  g_assert_cmpint(hand_put(hand, "second", value), ==, QFS_OK);
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, "second", value);
  hand_free(hand);
}

static void test_garbage(void) {
  /* All disks are full, and a large value is deleted. The next write must wait until the value's
   * chunks have been collected, and then succeed. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(hand_put(hand, "old", value), ==, QFS_OK);
  for (guint node = 1; node <= 3; node++)
    hand->node[node].disk->free_bytes = SPACE_FOR_PENDING_ONLY;
  g_assert_cmpint(hand_put(hand, "new", value), ==, QFS_NO_SPACE);
  g_assert_cmpint(hand_remove(hand, "old"), ==, QFS_OK);
  QfsRequest *write = hand_put_request("new", value);
  hand_submit(hand, write);
  hand_run_until(hand, hand_has_no_chunks, GUINT_TO_POINTER(1));
  for (guint node = 1; node <= 3; node++)
    hand->node[node].disk->free_bytes = PLENTY;
  g_assert_cmpint(hand_wait(hand, write), ==, QFS_OK);
  hand_assert_value(hand, "new", value);
  hand_free(hand);
}

static void test_delete(void) {
  /* An indispensable node refuses so many chunks that new writes must wait. A delete must still
   * be sent, and it clears enough of the backlog for a waiting write to proceed. */
  Hand *hand = hand_new_of_three();
  g_autofree char *value = g_strnfill(1 << 20, 'v');
  hand->full = NODES(3);
  hand->full_types = HAND_TYPE(CHUNKS);
  for (guint i = 0; i < QFS_WRITE_BYTES_MAX >> 20; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
  }
  QfsRequest *write = hand_put_request("more", value);
  hand_submit(hand, write);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_false(hand_is_answered(write));
  g_assert_cmpint(hand_remove(hand, "key0"), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, write), ==, QFS_OK);
  hand->full = 0;
  hand_wait_idle(hand, NODES(3, 4, 5));
  hand_free(hand);
}

static void test_behind_stuck(void) {
  /* One of two replicas has no disk space for a rename, which therefore keeps its keys locked. A
   * request that waits for those keys must still be answered in time. */
  Hand *hand = hand_new(2, 2);
  g_assert_cmpint(hand_put(hand, "a", "value"), ==, QFS_OK);
  hand->full = NODES(1);
  hand->full_types = HAND_TYPE(INTENT);
  g_assert_cmpint(hand_rename(hand, "a", "b"), ==, QFS_UNKNOWN);
  QfsRequest *write = hand_put_request("a", "later");
  hand_submit(hand, write);
  hand_run(hand, 2 * (gint64)hand->config.timeout_ms * 1000);
  g_assert_true(hand_is_answered(write));
  g_assert_cmpint(write->status, ==, QFS_NO_QUORUM);
  qfs_request_free(write);
  hand->full = 0;
  hand_wait_idle(hand, NODES(1, 2));
  hand_assert_value(hand, "b", "value");
  hand_free(hand);
}

static void test_behind_refused(void) {
  /* Requests have seen a pending write that is then refused. They must be evaluated again, so
   * that the refused write leaves no trace. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v'), *twice = g_strnfill(2 * SIZE, 'v');
  g_assert_cmpint(hand_put(hand, "long", value), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand->full = qfs_set_all(3);
  hand->full_types = HAND_TYPE(APPLY);
  QfsRequest *refused = hand_put_request("new", "value");
  hand_submit(hand, refused);
  g_assert_cmpint(hand_rmdir(hand, "new"), ==, QFS_NOT_FOUND);
  g_assert_cmpint(hand_wait(hand, refused), ==, QFS_NO_SPACE);

  /* Slow down reads, so that the second append is still reading when the first is refused. */
  hand->read_us = HAND_SECOND / 10;
  refused = hand_append_request("long", "refused");
  QfsRequest *append = hand_append_request("long", value);
  hand_submit(hand, refused);
  hand_submit(hand, append);
  g_assert_cmpint(hand_wait(hand, refused), ==, QFS_NO_SPACE);
  hand->full = 0;
  g_assert_cmpint(hand_wait(hand, append), ==, QFS_OK);
  g_autofree char *stored = hand_get(hand, "long");
  g_assert_true(g_strcmp0(stored, twice) == 0);
  hand_free(hand);
}

void directed_disk_space_add(void) {
  g_test_add_func("/room/behind-a-refused-write", test_behind_refused);
  g_test_add_func("/room/one-full-disk-that-is-needed", test_one_full);
  g_test_add_func("/room/garbage-is-waited-for", test_garbage);
  g_test_add_func("/room/delete-behind-what-has-no-room", test_delete);
  g_test_add_func("/room/behind-a-write-without-space", test_behind_stuck);
}
