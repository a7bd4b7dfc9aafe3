/* directed_damage.c - tests how reads, writes, catch-up and garbage collection deal with corrupt
 * rows (repair.c, cluster/replicas/gc/tombstones.c). */
#include "hand.h"

static gboolean is_forgotten(Hand *hand, gconstpointer key) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (hand_row(hand, i, key) != NULL)
      return FALSE;
  return TRUE;
}

static void set_row(Hand *hand, guint node, const char *key, const QfsRecord *record) {
  MemDisk *disk = hand->node[node].disk;
  mem_disk_begin(disk);
  mem_disk_set_row(disk, key, record);
  mem_disk_commit(disk, TRUE);
}

static void test_purge(void) {
  /* A requested garbage collection finds a corrupt tombstone. The tombstone must be repaired and
   * then collected on all nodes. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  mem_disk_corrupt_row(hand->node[3].disk, "key");
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==, QFS_OK);
  hand_run_until(hand, is_forgotten, "key");
  hand_free(hand);
}

static void test_hidden_row(void) {
  /* A damaged page hides a row on one node. A get that asks this node first must still find the
   * key on another node. */
  Hand *hand = hand_new(3, 3);
  for (guint i = 1; i <= 3; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
    hand_wait_idle(hand, qfs_set_all(3));
    /* Hide the row on each node in turn, because any node may be asked first. */
    for (guint node = 1; node <= 3; node++) {
      g_autoptr(QfsRecord) row = qfs_record_ref((QfsRecord *)hand_row(hand, node, key));
      set_row(hand, node, key, NULL);
      hand_assert_value(hand, key, "value");
      set_row(hand, node, key, row);
    }
  }
  hand_free(hand);
}

static void test_write_meets_bad_row(void) {
  /* A write needs the node with a corrupt row for its quorum. The row must be repaired while the
   * write waits. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand->unavailable = NODES(2);
  hand_crash(hand, 2);
  hand_wait_idle(hand, NODES(1, 3));
  mem_disk_corrupt_row(hand->node[1].disk, "key");
  g_assert_cmpint(hand_put(hand, "key", "new"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1, 3));
  g_assert_nonnull(hand_row(hand, 1, "key"));
  hand_assert_value(hand, "key", "new");
  hand_free(hand);
}

#define SIZE 200000

static void corrupt_chunk(Hand *hand, guint node) {
  MemDisk *disk = hand->node[node].disk;
  mem_disk_corrupt_chunk(disk, g_tree_node_key(g_tree_node_first(disk->chunks)));
}

static guint bad_chunks(Hand *hand, guint node) {
  guint n = 0;
  for (GTreeNode *at = g_tree_node_first(hand->node[node].disk->chunks); at != NULL;
       at = g_tree_node_next(at))
    n += mem_chunk_is_bad(g_tree_node_value(at));
  return n;
}

static void lose_disk(Hand *hand, guint node) {
  hand_make_unavailable(hand, node);
  mem_disk_erase(hand->node[node].disk);
  hand->unavailable = 0;
}

static gboolean is_answered(Hand *hand, gconstpointer request) {
  return hand_is_answered(request);
}

static QfsStatus read_status(Hand *hand, const char *key) {
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  hand_submit(hand, get);
  hand_run_until(hand, is_answered, get);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, key, NULL, NULL);
  read->record = qfs_record_ref(get->record);
  read->length = SIZE;
  qfs_request_free(get);
  return hand_wait(hand, read);
}

static void test_lost_chunk(void) {
  /* A chunk is corrupted on node 1, and the other replica loses its disk. All other values must
   * be copied to the new disk. The chunk must be marked as lost there, so that a read fails and
   * does not return zeros. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2));
  g_autofree char *other = hand_key(hand, "other", NODES(1, 2));
  g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, other, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  corrupt_chunk(hand, 1);
  lose_disk(hand, 2);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, other, "value");
  g_assert_cmpuint(bad_chunks(hand, 1), ==, 1);
  g_assert_cmpuint(bad_chunks(hand, 2), ==, 1);
  g_assert_cmpint(read_status(hand, key), ==, QFS_IO);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  hand_free(hand);
}

static void test_lost_record(void) {
  /* A record is corrupted on node 1, and the other replica loses its disk. That key is lost, but
   * all other keys must survive. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2));
  g_autofree char *other = hand_key(hand, "other", NODES(1, 2));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, other, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  mem_disk_corrupt_row(hand->node[1].disk, key);
  lose_disk(hand, 2);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, other, "value");
  hand_assert_value(hand, key, NULL);
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_free(hand);
}

static gboolean has_joined(Hand *hand, gconstpointer node) {
  return qfs_set_has(hand_meta(hand, GPOINTER_TO_UINT(node)).view.in_sync, GPOINTER_TO_UINT(node));
}

static void test_record_that_returns(void) {
  /* A record is corrupted on one replica, the second replica loses its disk, and the third is
   * temporarily unavailable. The key must be restored from the third replica when it returns. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 3);
  mem_disk_corrupt_row(hand->node[1].disk, key);
  hand_make_unavailable(hand, 2);
  mem_disk_erase(hand->node[2].disk);
  hand->unavailable = NODES(3);
  hand_run(hand, 10 * HAND_SECOND);
  hand->unavailable = 0;
  hand_run_until(hand, has_joined, GUINT_TO_POINTER(3));
  hand_wait_idle(hand, qfs_set_all(5));
  hand_run(hand, 10 * HAND_SECOND);
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static void test_chunk_that_returns(void) {
  /* A chunk is corrupted on one replica, and the second replica loses its disk. The third
   * replica has returned but not yet caught up when the new disk is rebuilt. Its good copy of
   * the chunk must be used. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3));
  g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 3);
  hand_make_unavailable(hand, 2);
  mem_disk_erase(hand->node[2].disk);
  corrupt_chunk(hand, 1);
  hand_lose(hand, 3, HAND_TYPE(SCAN_RECORDS));
  hand->unavailable = 0;
  hand_run_until(hand, has_joined, GUINT_TO_POINTER(2));
  g_assert_false(has_joined(hand, GUINT_TO_POINTER(3)));
  g_assert_cmpuint(bad_chunks(hand, 1) + bad_chunks(hand, 2), ==, 0);
  hand_assert_value(hand, key, value);
  hand_free(hand);
}

static void test_stand_in(void) {
  /* A key is written while one replica is unavailable, and the row on the other replica is then
   * corrupted. The repair must use the stand-in, which has the newest version. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_make_unavailable(hand, 2);
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  mem_disk_corrupt_row(hand->node[3].disk, key);
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_returning_replica(void) {
  /* A returning node must read all rows of the other nodes to catch up. One of those rows is
   * corrupt, and the returning node has its only good copy. The catch-up must finish and the
   * value must survive. */
  Hand *hand = hand_new(5, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 5);
  hand_run(hand, 10 * HAND_SECOND); /* Let the other nodes take over the keys of node 5. */
  hand_make_unavailable(hand, 2);
  mem_disk_corrupt_row(hand->node[3].disk, key);
  hand->unavailable = NODES(5);
  hand_wait_idle(hand, NODES(1, 2, 3, 4));
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static void test_unacknowledged(void) {
  /* A row is corrupted on one replica, and the other replica returns with a newer version that
   * was never acknowledged and that a restart has discarded. The repair must use the
   * acknowledged version. */
  Hand *hand = hand_new(3, 2);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3));
  g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  hand_lose(hand, 3, HAND_ALL);
  hand_submit(hand, hand_put_request(key, "lost"));
  hand_run(hand, HAND_SECOND / 20);
  hand_kill(hand);
  hand_lose(hand, 3, 0);
  hand->unavailable = NODES(2);
  g_assert_true(hand_start(hand));
  mem_disk_corrupt_row(hand->node[3].disk, key);
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, key, "value");
  hand_free(hand);
}

static void test_doubtful_copy(void) {
  /* Node 3 fails just after a write, so it is unknown whether its last row was acknowledged.
   * Then the row is corrupted on node 2, and node 1 loses its disk. The repair must use the row
   * of node 3, which is the last copy. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  hand_make_unavailable(hand, 3);
  hand_wait_idle(hand, NODES(1, 2));
  mem_disk_corrupt_row(hand->node[2].disk, "key");
  hand_crash(hand, 1);
  mem_disk_erase(hand->node[1].disk);
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, "key", "value");
  hand_free(hand);
}

static void test_many_bad_rows(void) {
  /* The only node has so many corrupt rows that it would normally be rebuilt. It must stay in
   * service, so that its intact rows remain readable. */
  Hand *hand = hand_new(1, 1);
  for (guint i = 0; i < 1100; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(hand_put(hand, key, "value"), ==, QFS_OK);
  }
  hand_wait_idle(hand, qfs_set_all(1));
  for (guint i = 1; i < 1100; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    mem_disk_corrupt_row(hand->node[1].disk, key);
  }
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  hand_run(hand, 60 * HAND_SECOND);
  hand_assert_value(hand, "key0", "value");
  g_assert_cmpint(hand_put(hand, "key0", "new"), ==, QFS_OK);
  hand_free(hand);
}

static guint64 scrubs(Hand *hand) {
  return qfs_coordinator_scrubs(hand->coordinator);
}

static void test_overdue_scrub(void) {
  /* The daemon is restarted more often than the scrub period. An overdue scrub must begin soon
   * after a start, and a scrub that is not due must not. */
  Hand *hand = hand_new(3, 3);
  hand->config.scrub_period_s = 86400;
  hand->config.scrubbed_ms = hand->env.wall_ms(&hand->env) - G_GINT64_CONSTANT(86400) * 1000;
  hand_kill(hand);
  g_assert_true(hand_start(hand));
  hand_run(hand, 1200 * HAND_SECOND);
  g_assert_cmpuint(scrubs(hand), ==, 1);
  hand->config.scrubbed_ms = hand->env.wall_ms(&hand->env);
  hand_kill(hand);
  g_assert_true(hand_start(hand));
  hand_run(hand, 1200 * HAND_SECOND);
  g_assert_cmpuint(scrubs(hand), ==, 0);
  hand_free(hand);
}

static gboolean has_scrubbed_since(Hand *hand, gconstpointer runs) {
  return qfs_coordinator_scrubs(hand->coordinator) > *(const guint64 *)runs;
}

static void test_lost_write(void) {
  /* Two disks lose a write and keep the previous version. A scrub must restore the new version
   * from the third disk. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  g_autoptr(QfsRecord) old = qfs_record_ref(hand_row(hand, 1, "key"));
  g_assert_cmpint(hand_put(hand, "key", "new"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  set_row(hand, 1, "key", old);
  set_row(hand, 2, "key", old);
  const guint64 runs = qfs_coordinator_scrubs(hand->coordinator);
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  hand_run_until(hand, has_scrubbed_since, &runs);
  for (guint node = 1; node <= 3; node++)
    g_assert_cmpint(qfs_record_compare(hand_row(hand, node, "key"), old), >, 0);
  hand_free(hand);
}

void directed_damage_add(void) {
  g_test_add_func("/damage/write-lost-at-most-holders", test_lost_write);
  g_test_add_func("/damage/scrub-that-is-overdue", test_overdue_scrub);
  g_test_add_func("/damage/record-that-returns-with-its-node", test_record_that_returns);
  g_test_add_func("/damage/chunk-that-returns-with-its-node", test_chunk_that_returns);
  g_test_add_func("/damage/newest-copy-at-who-stood-in", test_stand_in);
  g_test_add_func("/damage/only-copy-at-who-returns", test_returning_replica);
  g_test_add_func("/damage/unacknowledged-copy-at-who-returns", test_unacknowledged);
  g_test_add_func("/damage/doubtful-copy-is-the-last", test_doubtful_copy);
  g_test_add_func("/damage/many-bad-rows-of-the-only-node", test_many_bad_rows);
  g_test_add_func("/damage/chunk-without-a-good-copy", test_lost_chunk);
  g_test_add_func("/damage/record-without-a-good-copy", test_lost_record);
  g_test_add_func("/damage/row-that-is-hidden", test_hidden_row);
  g_test_add_func("/damage/write-that-meets-a-bad-row", test_write_meets_bad_row);
  g_test_add_func("/damage/tombstone-that-rotted-is-collected", test_purge);
}
