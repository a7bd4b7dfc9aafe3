/* directed_chunks.c - tests chunks whose record is missing, not yet written or deleted
 * (chunked_values.c, cluster/replicas/gc/chunks.c). */
#include "hand.h"

#include <string.h>

#define SIZE 200000

static guint64 chunk_gc_runs(Hand *hand) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(hand->coordinator, status);
  const guint64 runs = status->chunk_gc_runs;
  qfs_engine_status_free(status);
  return runs;
}

static void reclaim(Hand *hand) {
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==, QFS_OK);
}

static void test_staged(void) {
  /* Garbage collection runs while a value is staged and no record refers to its chunks. The
   * chunks must survive, so that the value can be published. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  QfsRequest *stage = hand_put_request("key", value);
  stage->flags = QFS_WRITE_STAGE;
  hand_submit(hand, stage);
  hand_wait_idle(hand, qfs_set_all(3));
  g_assert_true(hand_is_answered(stage));
  const guint64 runs = chunk_gc_runs(hand);
  reclaim(hand);
  hand_run(hand, 10 * HAND_SECOND);
  g_assert_cmpuint(chunk_gc_runs(hand), >, runs);
  QfsRequest *publish = qfs_request_new(QFS_REQUEST_WRITE, "key", NULL, NULL);
  publish->flags = QFS_WRITE_REPLACE | QFS_WRITE_CREATE | QFS_WRITE_STAGED;
  publish->attr.mode = stage->attr.mode;
  publish->object = stage->object;
  publish->staged_size = SIZE;
  qfs_request_free(stage);
  g_assert_cmpint(hand_wait(hand, publish), ==, QFS_OK);
  hand_assert_value(hand, "key", value);
  hand_free(hand);
}

static gboolean asked_1(Hand *hand, gconstpointer before) {
  return hand->sent[1][QFS_MESSAGE_OBJECT_RECORDS] > GPOINTER_TO_UINT(before);
}

static void test_renamed_meanwhile(void) {
  /* Garbage collection searches for the records that refer to a value's chunks. It asks the
   * replicas of the new name before a rename and those of the old name after it, so it finds
   * none. It must keep the chunks nevertheless. */
  Hand *hand = hand_new(6, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *from =
      hand_key(hand, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to = hand_key(hand, "to", QFS_NODE_BIT(4) | QFS_NODE_BIT(5) | QFS_NODE_BIT(6));
  g_assert_cmpint(hand_put(hand, from, value), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(6));
  const gint chunks = g_tree_nnodes(hand->node[1].disk->chunks);
  g_assert_cmpint(chunks, >, 1);
  for (guint i = 1; i <= 3; i++)
    hand_lose(hand, i, HAND_TYPE(OBJECT_RECORDS));
  reclaim(hand);
  hand_run_until(hand, asked_1, GUINT_TO_POINTER(hand->sent[1][QFS_MESSAGE_OBJECT_RECORDS]));
  hand_run(hand, 1000);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run(hand, 1000);
  for (guint i = 1; i <= 3; i++)
    hand_lose(hand, i, 0);
  hand_run(hand, 5 * HAND_SECOND);
  hand_wait_idle(hand, qfs_set_all(6));
  g_assert_cmpint(g_tree_nnodes(hand->node[1].disk->chunks), ==, chunks);
  hand_assert_value(hand, to, value);
  hand_free(hand);
}

static QfsRequest *patch_request(const char *key, guint64 offset, const char *bytes) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->offset = offset;
  request->data = g_bytes_new(bytes, strlen(bytes));
  return request;
}

static void test_kept_size(void) {
  /* A write with QFS_WRITE_KEEP_SIZE must change existing bytes but must not extend the value. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "12345"), ==, QFS_OK);
  QfsRequest *within = patch_request("key", 3, "abcd");
  within->flags = QFS_WRITE_KEEP_SIZE;
  g_assert_cmpint(hand_wait(hand, within), ==, QFS_OK);
  hand_assert_value(hand, "key", "123ab");
  QfsRequest *beyond = patch_request("key", 5, "cd");
  beyond->flags = QFS_WRITE_KEEP_SIZE;
  g_assert_cmpint(hand_wait(hand, beyond), ==, QFS_OK);
  hand_assert_value(hand, "key", "123ab");
  hand_free(hand);
}

static void test_refused_write_leaves_no_bytes(void) {
  /* A write is refused for lack of disk space after node 1 has stored its chunk, and node 1
   * misses the request to discard the chunk. A later write to another chunk must not make the
   * refused bytes part of the value. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(hand_put(hand, "key", value), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, patch_request("key", 0, "A")), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_lose(hand, 1, HAND_TYPE(DISCARD));
  hand->full = QFS_NODE_BIT(2) | QFS_NODE_BIT(3);
  g_assert_cmpint(hand_wait(hand, patch_request("key", 70000, "never")), ==, QFS_NO_SPACE);
  hand->full = 0;
  g_assert_cmpint(hand_wait(hand, patch_request("key", 140000, "B")), ==, QFS_OK);
  value[0] = 'A';
  value[140000] = 'B';
  hand_run(hand, HAND_SECOND);
  hand->unavailable =
      QFS_NODE_BIT(2) | QFS_NODE_BIT(3); /* Only node 1 remains to answer the read. */
  hand_crash(hand, 2);
  hand_crash(hand, 3);
  hand_run(hand, 10000);
  hand_assert_value(hand, "key", value);
  hand_free(hand);
}

static void test_deleted_while_full(void) {
  /* Node 3 has no disk space for the chunks of a value, which is then deleted. When space is
   * available again, node 3 must not receive the chunks, because their garbage collection has
   * already finished. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  hand->full = QFS_NODE_BIT(3);
  hand->full_types = HAND_TYPE(CHUNKS);
  g_assert_cmpint(hand_put(hand, "key", value), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_run_until(hand, hand_has_no_chunks, GUINT_TO_POINTER(1));
  g_assert_false(hand_is_out_of_sync(hand, GUINT_TO_POINTER(3)));
  hand->full = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  for (guint i = 1; i <= 3; i++)
    g_assert_true(hand_has_no_chunks(hand, GUINT_TO_POINTER(i)));
  hand_free(hand);
}

static void test_patch_deleted_while_full(void) {
  /* No node has disk space for a patch whose record was sent together with it. Deleting the
   * value must still succeed, and the patch must not be stored afterwards. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(hand_put(hand, "key", value), ==, QFS_OK);
  hand->full = qfs_set_all(3);
  hand->full_types = HAND_TYPE(CHUNKS);
  QfsRequest *patch = hand_put_request("key", "patch");
  patch->flags = QFS_WRITE_PATCH;
  patch->offset = 10;
  hand_submit(hand, patch);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_false(hand_is_answered(patch));
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_run_until(hand, hand_has_no_chunks, GUINT_TO_POINTER(1));
  hand->full = 0;
  hand_wait(hand, patch);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, "key", NULL);
  for (guint i = 1; i <= 3; i++)
    g_assert_true(hand_has_no_chunks(hand, GUINT_TO_POINTER(i)));
  hand_free(hand);
}

static void test_atime_during_write(void) {
  /* An atime update is submitted while a write of the same key is in flight. The update must not
   * complete before the write, because atime updates cause no change notification. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  QfsRequest *write = hand_put_request("key", "new"),
             *note = qfs_request_new(QFS_REQUEST_SETATTR, "key", NULL, NULL);
  hand_submit(hand, write);
  hand_run(hand, 1000);
  hand_lose(hand, 2, 0);
  hand_lose(hand, 3, 0);
  note->mask = QFS_ATTR_ATIME;
  note->attr.atime_ns = G_GINT64_CONSTANT(1800000000) * 1000000000;
  hand_submit(hand, note);
  while (!hand_is_answered(note))
    hand_run(hand, 100);
  g_assert_true(hand_is_answered(write));
  g_assert_cmpint(hand_wait(hand, note), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, write), ==, QFS_OK);
  hand_free(hand);
}

static void test_renamed_before_power(void) {
  /* A large value is renamed to a key whose replicas have none of its chunks. In a power
   * failure, the nodes with the chunks lose all unsynced data and the replicas of the new key
   * lose nothing. The value must be intact. */
  Hand *hand = hand_new(6, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *from =
      hand_key(hand, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to = hand_key(hand, "to", QFS_NODE_BIT(4) | QFS_NODE_BIT(5) | QFS_NODE_BIT(6));
  g_assert_cmpint(hand_put(hand, from, value), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_lose_power(hand, QFS_NODE_BIT(4) | QFS_NODE_BIT(5) | QFS_NODE_BIT(6));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(6));
  g_autofree char *found = hand_get(hand, to);
  g_assert_true(g_strcmp0(found, value) == 0);
  hand_free(hand);
}

static void test_linked_before_power(void) {
  /* A file with two hard links is overwritten with a large value and gets a third link. In a
   * power failure, the nodes with its chunks lose all unsynced data, but other nodes keep the
   * intent. The value must be intact. */
  Hand *hand = hand_new(7, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(hand_put(hand, "first", "short"), ==, QFS_OK);
  g_assert_cmpint(hand_link(hand, "first", "second"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(7));
  const QfsNodeSet of_first = qfs_coordinator_replica_set(hand->coordinator, "first");
  g_autofree char *file =
      qfs_record_link_target(hand_row(hand, (guint)__builtin_ctzll(of_first) + 1, "first"));
  QfsNodeSet others = qfs_set_all(7) & ~qfs_coordinator_replica_set(hand->coordinator, file);
  g_autofree char *third = hand_key(hand, "third", others & (others - 1));
  g_assert_cmpint(hand_put(hand, "first", value), ==, QFS_OK);
  g_assert_cmpint(hand_link(hand, "first", third), ==, QFS_OK);
  hand_lose_power(hand, others);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(7));
  g_autofree char *found = hand_get(hand, third);
  g_assert_true(g_strcmp0(found, value) == 0);
  hand_free(hand);
}

static gboolean has_row_at_3(Hand *hand, gconstpointer key) {
  return hand_row(hand, 3, key) != NULL;
}

static void test_obsolete(void) {
  /* A value is renamed and deleted while node 3 has no disk space, and its chunks are discarded.
   * When space is available, node 3 must receive the deletion before the original record.
   * Otherwise the loss of the other nodes would resurrect the file, filled with zeros. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *from = hand_key(hand, "from", NODES(1, 2, 3)),
                  *to = hand_key(hand, "to", NODES(1, 2, 4));
  hand->full = NODES(3);
  g_assert_cmpint(hand_put(hand, from, value), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, to), ==, QFS_OK);
  hand_run_until(hand, hand_has_no_chunks, GUINT_TO_POINTER(1));
  hand->full = 0;
  hand_run_until(hand, has_row_at_3, from);
  hand_kill(hand);
  hand->unavailable = NODES(1, 2, 4);
  hand_begin(hand);
  hand_run(hand, 3 * HAND_SECOND);
  hand_replace(hand, NODES(1, 2, 4));
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, from, NULL);
  hand_free(hand);
}

void directed_chunks_add(void) {
  g_test_add_func("/chunks/staged-while-others-are-reclaimed", test_staged);
  g_test_add_func("/chunks/renamed-while-others-are-reclaimed", test_renamed_meanwhile);
  g_test_add_func("/chunks/a-write-that-keeps-the-size", test_kept_size);
  g_test_add_func("/chunks/of-a-write-that-was-given-up", test_refused_write_leaves_no_bytes);
  g_test_add_func("/chunks/of-a-value-deleted-before-they-found-room", test_deleted_while_full);
  g_test_add_func("/chunks/of-a-value-renamed-and-deleted-before-they-found-room", test_obsolete);
  g_test_add_func("/chunks/a-patch-deleted-before-it-found-room", test_patch_deleted_while_full);
  g_test_add_func("/chunks/linked-before-the-power-goes", test_linked_before_power);
  g_test_add_func("/chunks/renamed-before-the-power-goes", test_renamed_before_power);
  g_test_add_func("/chunks/note-of-reading-beside-a-write", test_atime_during_write);
}
