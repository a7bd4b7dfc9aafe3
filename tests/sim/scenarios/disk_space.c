/* disk_space.c - tests full disks on nodes that no other node can replace (disk_space.c).
 * Writes must fail with QFS_NO_SPACE, but deletes and restarts must still work. */
#include "cluster/embedded/core/core.h"
#include "harness.h"

#define SIZE 200000
#define PLENTY (1u << 29)
/* Free space that suffices for pending writes but not for new ones. */
#define SPACE_FOR_PENDING_ONLY (4u << 20)

static Harness *harness_new_of_three(void) {
  Harness *harness = harness_new(5, 3);
  for (guint node = 1; node <= 2; node++) {
    harness_make_unavailable(harness, node);
    harness_wait_idle(harness, qfs_node_set_all(5) & ~qfs_node_set_all(node));
  }
  return harness;
}

static void test_writes_are_refused_if_a_required_node_is_full(void) {
  /* Two nodes are unavailable and the disk of a third is full. The other two replicas could
   * acknowledge writes, but these would pile up for the full node, which cannot be replaced. New
   * writes must therefore be refused. */
  Harness *harness = harness_new_of_three();
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "old", value), ==, QFS_OK);
  harness->node[3].disk->free_bytes = SPACE_FOR_PENDING_ONLY;
  /* The first write may succeed, because the coordinator may not know yet that the disk is full. */
  const QfsStatus first = harness_put(harness, "first", value);
  g_assert_true(first == QFS_OK || first == QFS_NO_SPACE);
  g_assert_cmpint(harness_put(harness, "second", value), ==, QFS_NO_SPACE);
  g_assert_cmpint(harness_put(harness, "short", "value"), ==, QFS_NO_SPACE);
  harness_wait_idle(harness, NODES(3, 4, 5));
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, "old", value);
  g_assert_cmpint(harness_remove(harness, "old"), ==, QFS_OK);
  harness->node[3].disk->free_bytes = PLENTY;
  /* Writes must succeed as soon as there is disk space again. */
  g_assert_cmpint(harness_put(harness, "second", value), ==, QFS_OK);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, "second", value);
  harness_free(harness);
}

static void test_write_waits_for_gc_to_free_space(void) {
  /* All disks are full, and a large value is deleted. The next write must wait until the value's
   * chunks have been collected, and then succeed. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "old", value), ==, QFS_OK);
  for (guint node = 1; node <= 3; node++)
    harness->node[node].disk->free_bytes = SPACE_FOR_PENDING_ONLY;
  g_assert_cmpint(harness_put(harness, "new", value), ==, QFS_NO_SPACE);
  g_assert_cmpint(harness_remove(harness, "old"), ==, QFS_OK);
  QfsRequest *write = harness_put_request("new", value);
  harness_submit(harness, write);
  harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(1));
  for (guint node = 1; node <= 3; node++)
    harness->node[node].disk->free_bytes = PLENTY;
  g_assert_cmpint(harness_wait(harness, write), ==, QFS_OK);
  harness_assert_value(harness, "new", value);
  harness_free(harness);
}

static void test_delete_bypasses_blocked_writes(void) {
  /* An indispensable node refuses so many chunks that new writes must wait. A delete must still
   * be sent, and it clears enough of the backlog for a waiting write to proceed. */
  Harness *harness = harness_new_of_three();
  g_autofree char *value = g_strnfill(1 << 20, 'v');
  harness->full = NODES(3);
  harness->full_types = HARNESS_TYPE(CHUNKS);
  for (guint i = 0; i < QFS_WRITE_BYTES_MAX >> 20; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  }
  QfsRequest *write = harness_put_request("more", value);
  harness_submit(harness, write);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_false(harness_is_answered(write));
  g_assert_cmpint(harness_remove(harness, "key0"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, write), ==, QFS_OK);
  harness->full = 0;
  harness_wait_idle(harness, NODES(3, 4, 5));
  harness_free(harness);
}

static void test_request_behind_blocked_rename_ends_in_time(void) {
  /* One of two replicas has no disk space for a rename, which therefore keeps its keys locked. A
   * request that waits for those keys must still be answered in time. */
  Harness *harness = harness_new(2, 2);
  g_assert_cmpint(harness_put(harness, "a", "value"), ==, QFS_OK);
  harness->full = NODES(1);
  harness->full_types = HARNESS_TYPE(INTENT);
  g_assert_cmpint(harness_rename(harness, "a", "b"), ==, QFS_UNKNOWN);
  QfsRequest *write = harness_put_request("a", "later");
  harness_submit(harness, write);
  harness_run(harness, 2 * (gint64)harness->config.timeout_ms * 1000);
  g_assert_true(harness_is_answered(write));
  g_assert_cmpint(write->status, ==, QFS_NO_QUORUM);
  qfs_request_free(write);
  harness->full = 0;
  harness_wait_idle(harness, NODES(1, 2));
  harness_assert_value(harness, "b", "value");
  harness_free(harness);
}

static void test_refused_write_does_not_affect_queued_requests(void) {
  /* Requests have seen a pending write that is then refused. They must be evaluated again, so
   * that the refused write leaves no trace. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v'), *twice = g_strnfill(2 * SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "long", value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness->full = qfs_node_set_all(3);
  harness->full_types = HARNESS_TYPE(APPLY);
  QfsRequest *refused = harness_put_request("new", "value");
  harness_submit(harness, refused);
  g_assert_cmpint(harness_rmdir(harness, "new"), ==, QFS_NOT_FOUND);
  g_assert_cmpint(harness_wait(harness, refused), ==, QFS_NO_SPACE);

  /* Slow down reads, so that the second append is still reading when the first is refused. */
  harness->read_us = HARNESS_SECOND / 10;
  refused = harness_append_request("long", "refused");
  QfsRequest *append = harness_append_request("long", value);
  harness_submit(harness, refused);
  harness_submit(harness, append);
  g_assert_cmpint(harness_wait(harness, refused), ==, QFS_NO_SPACE);
  harness->full = 0;
  g_assert_cmpint(harness_wait(harness, append), ==, QFS_OK);
  g_autofree char *stored = harness_get(harness, "long");
  g_assert_true(g_strcmp0(stored, twice) == 0);
  harness_free(harness);
}

static void test_node_on_a_shared_full_disk_stays_in_sync(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "old", "value"), ==, QFS_OK);
  for (guint node = 1; node <= 3; node++) {
    harness->node[node].disk->device = 1;
    harness->node[node].disk->free_bytes = SPACE_FOR_PENDING_ONLY;
  }
  harness_wait_idle(harness, qfs_node_set_all(3));
  const guint openings = harness->sent[1][QFS_MESSAGE_HELLO];
  harness->full = NODES(1);
  harness->full_types = HARNESS_TYPE(SYNC);
  g_assert_cmpint(harness_remove(harness, "old"), ==, QFS_OK);
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_false(harness_is_out_of_sync(harness, GUINT_TO_POINTER(1)));
  harness->full = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_HELLO], ==, openings);
  harness_free(harness);
}

static void test_full_node_fails_under_steady_writes(void) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  harness->full = NODES(1);
  harness->full_types = HARNESS_TYPE(APPLY);
  for (guint i = 0; !harness_is_out_of_sync(harness, GUINT_TO_POINTER(1)); i++) {
    g_assert_cmpuint(i, <, 100);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    harness_run(harness, HARNESS_SECOND / 10);
  }
  harness_free(harness);
}

void add_disk_space_scenarios(void) {
  harness_add("/disk-space/full-node-fails-under-steady-writes",
              test_full_node_fails_under_steady_writes);
  harness_add("/disk-space/node-on-a-shared-full-disk-stays-in-sync",
              test_node_on_a_shared_full_disk_stays_in_sync);
  harness_add("/disk-space/refused-write-does-not-affect-queued-requests",
              test_refused_write_does_not_affect_queued_requests);
  harness_add("/disk-space/writes-are-refused-if-a-required-node-is-full",
              test_writes_are_refused_if_a_required_node_is_full);
  harness_add("/disk-space/write-waits-for-gc-to-free-space",
              test_write_waits_for_gc_to_free_space);
  harness_add("/disk-space/delete-bypasses-blocked-writes", test_delete_bypasses_blocked_writes);
  harness_add("/disk-space/request-behind-blocked-rename-ends-in-time",
              test_request_behind_blocked_rename_ends_in_time);
}
