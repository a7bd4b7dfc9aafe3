/* chunks.c - tests chunks whose record is missing, not yet written or deleted
 * (object.c, cluster/embedded/gc/chunk_gc.c). */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/engine_status.h"
#include "harness.h"

#include <string.h>

#define SIZE 200000

static guint64 chunk_gc_runs(Harness *harness) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  const guint64 runs = status->chunk_gc_runs;
  qfs_engine_status_free(status);
  return runs;
}

static void reclaim(Harness *harness) {
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
}

static void test_gc_keeps_staged_chunks(void) {
  /* Garbage collection runs while a value is staged and no record refers to its chunks. The
   * chunks must survive, so that the value can be published. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  QfsRequest *stage = harness_put_request("key", value);
  stage->flags.write = QFS_WRITE_STAGE;
  harness_submit(harness, stage);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_true(harness_is_answered(stage));
  const guint64 runs = chunk_gc_runs(harness);
  reclaim(harness);
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_cmpuint(chunk_gc_runs(harness), >, runs);
  QfsRequest *publish = qfs_request_new(QFS_REQUEST_WRITE, "key", NULL, NULL);
  publish->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE | QFS_WRITE_STAGED;
  publish->write.file.attr.mode = stage->write.file.attr.mode;
  publish->write.object = stage->write.object;
  publish->write.staged_size = SIZE;
  qfs_request_free(stage);
  g_assert_cmpint(harness_wait(harness, publish), ==, QFS_OK);
  harness_assert_value(harness, "key", value);
  harness_free(harness);
}

static gboolean is_discarding_at_3(Harness *harness, gconstpointer before) {
  return harness->sent[3][QFS_MESSAGE_DISCARD] > GPOINTER_TO_UINT(before);
}

static void test_gc_collects_orphans_of_an_earlier_run(void) {
  /* The daemon stops before it has collected the chunks of a file that was deleted during an
   * outage. The store is idle, so the next start has nothing to recover. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  harness_drop_requests(harness, 3, HARNESS_TYPE(DISCARD));
  harness->unavailable = 0;
  harness_run_until(harness, is_discarding_at_3,
                    GUINT_TO_POINTER(harness->sent[3][QFS_MESSAGE_DISCARD]));
  harness_kill(harness);
  g_assert_false(harness_has_no_chunks(harness, GUINT_TO_POINTER(3)));
  harness_drop_requests(harness, 3, 0);
  harness->config.scrub_period_s = 40;
  g_assert_true(harness_start(harness));
  harness_run(harness, 60 * HARNESS_SECOND);
  g_assert_true(harness_has_no_chunks(harness, GUINT_TO_POINTER(3)));
  g_assert_cmpuint(chunk_gc_runs(harness), ==, 1);
  harness_free(harness);
}

static gboolean asked_1(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_OBJECT_RECORDS] > GPOINTER_TO_UINT(before);
}

static void test_gc_keeps_chunks_during_a_rename(void) {
  /* Garbage collection searches for the records that refer to a value's chunks. It asks the
   * replicas of the new name before a rename and those of the old name after it, so it finds
   * none. It must keep the chunks nevertheless. */
  Harness *harness = harness_new(6, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *from =
      harness_key(harness, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to =
      harness_key(harness, "to", QFS_NODE_BIT(4) | QFS_NODE_BIT(5) | QFS_NODE_BIT(6));
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(6));
  const gint chunks = g_tree_nnodes(harness->node[1].disk->chunks);
  g_assert_cmpint(chunks, >, 1);
  for (guint i = 1; i <= 3; i++)
    harness_drop_requests(harness, i, HARNESS_TYPE(OBJECT_RECORDS));
  reclaim(harness);
  harness_run_until(harness, asked_1,
                    GUINT_TO_POINTER(harness->sent[1][QFS_MESSAGE_OBJECT_RECORDS]));
  harness_run(harness, 1000);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run(harness, 1000);
  for (guint i = 1; i <= 3; i++)
    harness_drop_requests(harness, i, 0);
  harness_run(harness, 5 * HARNESS_SECOND);
  harness_wait_idle(harness, qfs_node_set_all(6));
  g_assert_cmpint(g_tree_nnodes(harness->node[1].disk->chunks), ==, chunks);
  harness_assert_value(harness, to, value);
  harness_free(harness);
}

static gboolean has_listed_3(Harness *harness, gconstpointer before) {
  return harness->sent[3][QFS_MESSAGE_LIST_CHUNKS] > GPOINTER_TO_UINT(before);
}

/* Starts a collection, and holds it at the first page of node 3. */
static void reclaim_until_node_3(Harness *harness) {
  const guint before = harness->sent[3][QFS_MESSAGE_LIST_CHUNKS];
  harness_drop_requests(harness, 3, HARNESS_TYPE(LIST_CHUNKS));
  reclaim(harness);
  harness_run_until(harness, has_listed_3, GUINT_TO_POINTER(before));
}

static void test_gc_keeps_chunks_in_flight(void) {
  /* Only node 3 has the chunks of a put when it is searched, and no record has been sent yet. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  reclaim_until_node_3(harness);
  for (guint i = 1; i <= 2; i++)
    harness_drop_requests(harness, i, HARNESS_TYPE(CHUNKS));
  QfsRequest *put = harness_put_request("key", value);
  harness_submit(harness, put);
  harness_run(harness, HARNESS_SECOND / 10);
  const gint chunks = g_tree_nnodes(harness->node[3].disk->chunks);
  g_assert_cmpint(chunks, >, 1);
  harness_drop_requests(harness, 3, 0);
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpint(g_tree_nnodes(harness->node[3].disk->chunks), ==, chunks);
  for (guint i = 1; i <= 2; i++)
    harness_drop_requests(harness, i, 0);
  g_assert_cmpint(harness_wait(harness, put), ==, QFS_OK);
  harness_free(harness);
}

static gboolean has_more_runs(Harness *harness, gconstpointer before) {
  return chunk_gc_runs(harness) > GPOINTER_TO_UINT(before);
}

static void test_gc_proves_nothing_after_an_outage(void) {
  /* Node 1 has been searched when it crashes, so it may return with rows that it had discarded. */
  Harness *harness = harness_new(3, 3);
  reclaim_until_node_3(harness);
  const guint64 runs = chunk_gc_runs(harness), proven = harness->coordinator->work->chunk_gc.proven;
  harness_make_unavailable(harness, 1);
  harness_drop_requests(harness, 3, 0);
  harness_drop_requests(harness, 1,
                        HARNESS_TYPE(LIST_CHUNKS)); /* This holds the next collection. */
  harness->unavailable = 0;
  harness_run_until(harness, has_more_runs, GUINT_TO_POINTER(runs));
  g_assert_cmpuint(harness->coordinator->work->chunk_gc.proven, ==, proven);
  harness_drop_requests(harness, 1, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpuint(harness->coordinator->work->chunk_gc.proven, >, proven);
  harness_free(harness);
}

static QfsRequest *patch_request(const char *key, guint64 offset, const char *bytes) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->write.offset = offset;
  request->write.data = g_bytes_new(bytes, strlen(bytes));
  return request;
}

static void test_keep_size_write_does_not_extend_the_value(void) {
  /* A write with QFS_WRITE_KEEP_SIZE must change existing bytes but must not extend the value. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "12345"), ==, QFS_OK);
  QfsRequest *within = patch_request("key", 3, "abcd");
  within->flags.write = QFS_WRITE_KEEP_SIZE;
  g_assert_cmpint(harness_wait(harness, within), ==, QFS_OK);
  harness_assert_value(harness, "key", "123ab");
  QfsRequest *beyond = patch_request("key", 5, "cd");
  beyond->flags.write = QFS_WRITE_KEEP_SIZE;
  g_assert_cmpint(harness_wait(harness, beyond), ==, QFS_OK);
  harness_assert_value(harness, "key", "123ab");
  harness_free(harness);
}

static void test_refused_write_leaves_no_bytes(void) {
  /* A write is refused for lack of disk space after node 1 has stored its chunk, and node 1
   * misses the request to discard the chunk. A later write to another chunk must not make the
   * refused bytes part of the value. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, patch_request("key", 0, "A")), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 1, HARNESS_TYPE(DISCARD));
  harness->full = QFS_NODE_BIT(2) | QFS_NODE_BIT(3);
  g_assert_cmpint(harness_wait(harness, patch_request("key", 70000, "never")), ==, QFS_NO_SPACE);
  harness->full = 0;
  g_assert_cmpint(harness_wait(harness, patch_request("key", 140000, "B")), ==, QFS_OK);
  value[0] = 'A';
  value[140000] = 'B';
  harness_run(harness, HARNESS_SECOND);
  harness->unavailable =
      QFS_NODE_BIT(2) | QFS_NODE_BIT(3); /* Only node 1 remains to answer the read. */
  harness_crash(harness, 2);
  harness_crash(harness, 3);
  harness_run(harness, 10000);
  harness_assert_value(harness, "key", value);
  harness_free(harness);
}

static void test_full_node_gets_no_chunks_of_deleted_value(void) {
  /* Node 3 has no disk space for the chunks of a value, which is then deleted. When space is
   * available again, node 3 must not receive the chunks, because their garbage collection has
   * already finished. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  harness->full = QFS_NODE_BIT(3);
  harness->full_types = HARNESS_TYPE(CHUNKS);
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(1));
  g_assert_false(harness_is_out_of_sync(harness, GUINT_TO_POINTER(3)));
  harness->full = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  for (guint i = 1; i <= 3; i++)
    g_assert_true(harness_has_no_chunks(harness, GUINT_TO_POINTER(i)));
  harness_free(harness);
}

static void test_pending_patch_is_dropped_after_delete(void) {
  /* No node has disk space for a patch whose record was sent together with it. Deleting the
   * value must still succeed, and the patch must not be stored afterwards. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  harness->full = qfs_node_set_all(3);
  harness->full_types = HARNESS_TYPE(CHUNKS);
  QfsRequest *patch = harness_put_request("key", "patch");
  patch->flags.write = QFS_WRITE_PATCH;
  patch->write.offset = 10;
  harness_submit(harness, patch);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_false(harness_is_answered(patch));
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(1));
  harness->full = 0;
  harness_wait(harness, patch);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "key", NULL);
  for (guint i = 1; i <= 3; i++)
    g_assert_true(harness_has_no_chunks(harness, GUINT_TO_POINTER(i)));
  harness_free(harness);
}

static void test_patch_limit_survives_restarts(void) {
  /* The writer never knows the counts, and each write crosses the end of a chunk. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  for (guint i = 1; i <= QFS_PATCHES_MAX + 2; i++) {
    QfsRequest *write = patch_request("key", QFS_CHUNK_SIZE - 1, "ww");
    write->flags.write = QFS_WRITE_PATCH | QFS_WRITE_DURABLE;
    write->write.patches[0] = write->write.patches[1] = QFS_PATCHES_UNKNOWN;
    harness_submit(harness, write);
    while (!harness_is_answered(write))
      harness_run(harness, 1000);
    g_assert_cmpuint(write->write.patches[0], ==, i % (QFS_PATCHES_MAX + 1));
    g_assert_cmpuint(write->write.patches[1], ==, i % (QFS_PATCHES_MAX + 1));
    g_assert_cmpint(harness_wait(harness, write), ==, QFS_OK);
    if (i % 5 == 0) {
      harness_lose_power(harness, 0);
      g_assert_true(harness_start(harness));
    }
  }
  harness_free(harness);
}

static void test_atime_update_waits_for_concurrent_write(void) {
  /* An atime update is submitted while a write of the same key is in flight. The update must not
   * complete before the write, because atime updates cause no change notification. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  QfsRequest *write = harness_put_request("key", "new"),
             *note = qfs_request_new(QFS_REQUEST_SETATTR, "key", NULL, NULL);
  harness_submit(harness, write);
  harness_run(harness, 1000);
  harness_drop_requests(harness, 2, 0);
  harness_drop_requests(harness, 3, 0);
  note->setattr.mask = QFS_ATTR_ATIME;
  note->setattr.attr.atime_ns = G_GINT64_CONSTANT(1800000000) * 1000000000;
  harness_submit(harness, note);
  while (!harness_is_answered(note))
    harness_run(harness, 100);
  g_assert_true(harness_is_answered(write));
  g_assert_cmpint(harness_wait(harness, note), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, write), ==, QFS_OK);
  harness_free(harness);
}

static void test_renamed_value_survives_power_failure(void) {
  /* A large value is renamed to a key whose replicas have none of its chunks. In a power
   * failure, the nodes with the chunks lose all unsynced data and the replicas of the new key
   * lose nothing. The value must be intact. */
  Harness *harness = harness_new(6, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *from =
      harness_key(harness, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to =
      harness_key(harness, "to", QFS_NODE_BIT(4) | QFS_NODE_BIT(5) | QFS_NODE_BIT(6));
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_lose_power(harness, QFS_NODE_BIT(4) | QFS_NODE_BIT(5) | QFS_NODE_BIT(6));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(6));
  g_autofree char *found = harness_get(harness, to);
  g_assert_true(g_strcmp0(found, value) == 0);
  harness_free(harness);
}

typedef enum { UPDATE_SETTLES, UPDATE_SMALL, UPDATE_LARGE, UPDATE_RENAMED_AGAIN } Update;

static void test_update_of_renamed_value(gconstpointer data) {
  /* Only the replicas of the last name survive a power failure with their unsynced data. The update
   * must be complete, and in the end only the replicas of the first name may have chunks. */
  const Update kind = GPOINTER_TO_UINT(data);
  Harness *harness = harness_new(9, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v'),
                  *bytes = g_strnfill(kind == UPDATE_LARGE ? SIZE - 1 : 10, 'w'),
                  *from = harness_key(harness, "from", NODES(1, 2, 3)),
                  *to = harness_key(harness, "to", NODES(4, 5, 6)),
                  *last = kind == UPDATE_RENAMED_AGAIN
                              ? harness_key(harness, "last", NODES(7, 8, 9))
                              : g_strdup(to);
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(9));
  QfsRequest *update = patch_request(to, 1, bytes);
  update->flags.write = QFS_WRITE_PATCH;
  memcpy(value + 1, bytes, strlen(bytes));
  g_assert_cmpint(harness_wait(harness, update), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, to, last), ==, QFS_OK);
  if (kind != UPDATE_SETTLES) {
    harness_lose_power(harness, qfs_coordinator_replica_set(harness->coordinator, last));
    g_assert_true(harness_start(harness));
  }
  for (guint node = 4; node <= 9; node++)
    harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(node));
  g_autofree char *found = harness_get(harness, last);
  g_assert_true(g_strcmp0(found, value) == 0);
  harness_free(harness);
}

static void test_hard_linked_value_survives_power_failure(void) {
  /* A file with two hard links is overwritten with a large value and gets a third link. In a
   * power failure, the nodes with its chunks lose all unsynced data, but other nodes keep the
   * intent. The value must be intact. */
  Harness *harness = harness_new(7, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "first", "short"), ==, QFS_OK);
  g_assert_cmpint(harness_link(harness, "first", "second"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(7));
  const QfsNodeSet of_first = qfs_coordinator_replica_set(harness->coordinator, "first");
  g_autofree char *file =
      qfs_record_link_target(harness_row(harness, qfs_node_set_first(of_first), "first"));
  QfsNodeSet others =
      qfs_node_set_all(7) & ~qfs_coordinator_replica_set(harness->coordinator, file);
  g_autofree char *third = harness_key(harness, "third", others & (others - 1));
  g_assert_cmpint(harness_put(harness, "first", value), ==, QFS_OK);
  g_assert_cmpint(harness_link(harness, "first", third), ==, QFS_OK);
  harness_lose_power(harness, others);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(7));
  g_autofree char *found = harness_get(harness, third);
  g_assert_true(g_strcmp0(found, value) == 0);
  harness_free(harness);
}

static gboolean has_row_at_3(Harness *harness, gconstpointer key) {
  return harness_row(harness, 3, key) != NULL;
}

static void test_full_node_does_not_resurrect_renamed_value(void) {
  /* A value is renamed and deleted while node 3 has no disk space, and its chunks are discarded.
   * When space is available, node 3 must receive the deletion before the original record.
   * Otherwise the loss of the other nodes would resurrect the file, filled with zeros. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2, 3)),
                  *to = harness_key(harness, "to", NODES(1, 2, 4));
  harness->full = NODES(3);
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, to), ==, QFS_OK);
  harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(1));
  harness->full = 0;
  harness_run_until(harness, has_row_at_3, from);
  harness_kill(harness);
  harness->unavailable = NODES(1, 2, 4);
  harness_begin(harness);
  harness_run(harness, 3 * HARNESS_SECOND);
  harness_replace(harness, NODES(1, 2, 4));
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, from, NULL);
  harness_free(harness);
}

void add_chunks_scenarios(void) {
  harness_add("/chunks/gc-keeps-chunks-in-flight", test_gc_keeps_chunks_in_flight);
  harness_add("/chunks/gc-proves-nothing-after-an-outage", test_gc_proves_nothing_after_an_outage);
  harness_add_with_data("/chunks/update-of-renamed-value/settles", GUINT_TO_POINTER(UPDATE_SETTLES),
                        test_update_of_renamed_value);
  harness_add_with_data("/chunks/update-of-renamed-value/small", GUINT_TO_POINTER(UPDATE_SMALL),
                        test_update_of_renamed_value);
  harness_add_with_data("/chunks/update-of-renamed-value/large", GUINT_TO_POINTER(UPDATE_LARGE),
                        test_update_of_renamed_value);
  harness_add_with_data("/chunks/update-of-renamed-value/renamed-again",
                        GUINT_TO_POINTER(UPDATE_RENAMED_AGAIN), test_update_of_renamed_value);
  harness_add("/chunks/gc-collects-orphans-of-an-earlier-run",
              test_gc_collects_orphans_of_an_earlier_run);
  harness_add("/chunks/gc-keeps-staged-chunks", test_gc_keeps_staged_chunks);
  harness_add("/chunks/gc-keeps-chunks-during-a-rename", test_gc_keeps_chunks_during_a_rename);
  harness_add("/chunks/keep-size-write-does-not-extend-the-value",
              test_keep_size_write_does_not_extend_the_value);
  harness_add("/chunks/refused-write-leaves-no-bytes", test_refused_write_leaves_no_bytes);
  harness_add("/chunks/full-node-gets-no-chunks-of-deleted-value",
              test_full_node_gets_no_chunks_of_deleted_value);
  harness_add("/chunks/full-node-does-not-resurrect-renamed-value",
              test_full_node_does_not_resurrect_renamed_value);
  harness_add("/chunks/pending-patch-is-dropped-after-delete",
              test_pending_patch_is_dropped_after_delete);
  harness_add("/chunks/hard-linked-value-survives-power-failure",
              test_hard_linked_value_survives_power_failure);
  harness_add("/chunks/renamed-value-survives-power-failure",
              test_renamed_value_survives_power_failure);
  harness_add("/chunks/patch-limit-survives-restarts", test_patch_limit_survives_restarts);
  harness_add("/chunks/atime-update-waits-for-concurrent-write",
              test_atime_update_waits_for_concurrent_write);
}
