/* corruption.c - tests how reads, writes, catch-up and garbage collection deal with corrupt
 * rows (repair.c, cluster/embedded/gc/tombstone_gc.c). */
#include "cluster/engine_status.h"
#include "harness.h"

static gboolean is_purged(Harness *harness, gconstpointer key) {
  for (guint i = 1; i <= harness->nodes; i++)
    if (harness_row(harness, i, key) != NULL)
      return FALSE;
  return TRUE;
}

static void set_row(Harness *harness, guint node, const char *key, const QfsRecord *record) {
  MemDisk *disk = harness->node[node].disk;
  mem_disk_begin(disk);
  mem_disk_set_row(disk, key, record);
  mem_disk_commit(disk, TRUE);
}

static void test_corrupt_tombstone_is_repaired_and_purged(void) {
  /* A requested garbage collection finds a corrupt tombstone. The tombstone must be repaired and
   * then collected on all nodes. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  mem_disk_corrupt_row(harness->node[3].disk, "key");
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run_until(harness, is_purged, "key");
  harness_free(harness);
}

static void test_get_finds_row_missing_on_one_replica(void) {
  /* A damaged page hides a row on one node. A get that asks this node first must still find the
   * key on another node. */
  Harness *harness = harness_new(3, 3);
  for (guint i = 1; i <= 3; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    /* Hide the row on each node in turn, because any node may be asked first. */
    for (guint node = 1; node <= 3; node++) {
      g_autoptr(QfsRecord) row = qfs_record_ref((QfsRecord *)harness_row(harness, node, key));
      set_row(harness, node, key, NULL);
      harness_assert_value(harness, key, "value");
      set_row(harness, node, key, row);
    }
  }
  harness_free(harness);
}

static void test_rmdir_finds_entry_missing_on_one_replica(void) {
  /* One disk has lost the write of a directory's only entry. The directory must not count as empty,
   * whichever node is asked first. */
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_new(3, 3);
    g_autofree char *key = harness_child_key("dir", "file");
    g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    set_row(harness, node, key, NULL);
    g_assert_cmpint(harness_rmdir(harness, "dir"), ==, QFS_NOT_EMPTY);
    harness_free(harness);
  }
}

static void test_append_ignores_row_outdated_on_one_replica(void) {
  /* One disk has lost a write and keeps the previous version. An append must not build on that
   * version, whichever node is asked first. */
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_new(3, 3);
    g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, node, "key"));
    g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    set_row(harness, node, "key", old);
    g_assert_cmpint(harness_wait(harness, harness_append_request("key", "er")), ==, QFS_OK);
    harness_assert_value(harness, "key", "newer");
    harness_free(harness);
  }
}

static void test_write_replaces_corrupt_row(void) {
  /* A write needs the node with a corrupt row for its quorum, and must replace that row. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness->unavailable = NODES(2);
  harness_crash(harness, 2);
  harness_wait_idle(harness, NODES(1, 3));
  mem_disk_corrupt_row(harness->node[1].disk, "key");
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 3));
  g_assert_nonnull(harness_row(harness, 1, "key"));
  harness_assert_value(harness, "key", "new");
  harness_free(harness);
}

#define SIZE 200000

static void corrupt_chunk(Harness *harness, guint node) {
  MemDisk *disk = harness->node[node].disk;
  mem_disk_corrupt_chunk(disk, g_tree_node_key(g_tree_node_first(disk->chunks)));
}

static guint bad_chunks(Harness *harness, guint node) {
  guint n = 0;
  for (GTreeNode *at = g_tree_node_first(harness->node[node].disk->chunks); at != NULL;
       at = g_tree_node_next(at))
    n += mem_chunk_is_bad(g_tree_node_value(at));
  return n;
}

static void lose_disk(Harness *harness, guint node) {
  harness_make_unavailable(harness, node);
  mem_disk_erase(harness->node[node].disk);
  harness->unavailable = 0;
}

static void test_read_of_unrepairable_chunk_fails(void) {
  /* A chunk is corrupted on node 1, and the other replica loses its disk. All other values must
   * be copied to the new disk. The chunk must be marked as lost there, so that a read fails and
   * does not return zeros. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  g_autofree char *other = harness_key(harness, "other", NODES(1, 2));
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, other, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  corrupt_chunk(harness, 1);
  lose_disk(harness, 2);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, other, "value");
  g_assert_cmpuint(bad_chunks(harness, 1), ==, 1);
  g_assert_cmpuint(bad_chunks(harness, 2), ==, 1);
  g_assert_cmpint(harness_read(harness, key), ==, QFS_IO);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  harness_free(harness);
}

static void test_unrepairable_record_affects_only_its_key(void) {
  /* A record is corrupted on node 1, and the other replica loses its disk. That key is lost, but
   * all other keys must survive. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  g_autofree char *other = harness_key(harness, "other", NODES(1, 2));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, other, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  mem_disk_corrupt_row(harness->node[1].disk, key);
  lose_disk(harness, 2);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, other, "value");
  g_assert_cmpint(harness_read(harness, key), ==, QFS_IO);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static gboolean has_joined(Harness *harness, gconstpointer node) {
  return qfs_node_set_has(harness_meta(harness, GPOINTER_TO_UINT(node)).view.in_sync,
                          GPOINTER_TO_UINT(node));
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

/* Writes `length` bytes at `offset` of the existing "key". */
static void write_at(Harness *harness, guint64 offset, gsize length, guint flags) {
  g_autofree char *bytes = g_strnfill(length, 'w');
  QfsRequest *request = harness_put_request("key", bytes);
  request->flags.write = flags;
  request->write.offset = offset;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
}

/* Returns a store of three nodes in which "key" has data, then a hole of one chunk, and more data. */
static Harness *harness_with_sparse_value(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", ""), ==, QFS_OK);
  write_at(harness, 0, QFS_CHUNK_SIZE, 0);
  write_at(harness, 2 * QFS_CHUNK_SIZE, 2 * QFS_CHUNK_SIZE, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  return harness;
}

/* Silently removes all rows of the first chunk from a node. */
static void lose_first_chunk(Harness *harness, guint node) {
  MemDisk *disk = harness->node[node].disk;
  mem_disk_begin(disk);
  for (GTreeNode *at; (at = g_tree_node_first(disk->chunks)) != NULL;) {
    const QfsChunk id = *(const QfsChunk *)g_tree_node_value(at);
    if (id.index != 0)
      break;
    mem_disk_unset_chunk(disk, &id);
  }
  mem_disk_commit(disk, TRUE);
}

static void test_seek_finds_chunk_missing_on_one_replica(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_with_sparse_value();
    lose_first_chunk(harness, node);
    QfsRequest *seek = qfs_request_new(QFS_REQUEST_SEEK, "key", NULL, NULL);
    seek->read.version = qfs_record_copy(harness_row(harness, node, "key"));
    harness_submit(harness, seek);
    harness_run_until(harness, is_answered, seek);
    g_assert_cmpuint(seek->read.offset, ==, 0);
    g_assert_cmpint(harness_wait(harness, seek), ==, QFS_OK);
    harness_free(harness);
  }
}

static void test_punch_removes_chunk_missing_on_one_replica(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_new(3, 3);
    g_assert_cmpint(harness_put(harness, "key", ""), ==, QFS_OK);
    write_at(harness, 5 * QFS_CHUNK_SIZE, QFS_CHUNK_SIZE, 0);
    write_at(harness, 9 * QFS_CHUNK_SIZE, QFS_CHUNK_SIZE, 0);
    harness_wait_idle(harness, qfs_node_set_all(3));
    MemDisk *disk = harness->node[node].disk;
    const QfsChunk lost = *(const QfsChunk *)g_tree_node_value(g_tree_node_first(disk->chunks));
    mem_disk_begin(disk);
    mem_disk_unset_chunk(disk, &lost);
    mem_disk_commit(disk, TRUE);

    QfsRequest *punch = qfs_request_new(QFS_REQUEST_WRITE, "key", NULL, NULL);
    punch->flags.write = QFS_WRITE_ZERO;
    punch->write.length = 9 * QFS_CHUNK_SIZE;
    harness_submit(harness, punch);
    g_assert_cmpint(harness_wait(harness, punch), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    g_assert_cmpuint(qfs_record_stored(harness_row(harness, node, "key")), ==, QFS_CHUNK_SIZE);
    harness_free(harness);
  }
}

/* Silently removes the newest row of the first chunk from a node. */
static void lose_newest_row(Harness *harness, guint node) {
  MemDisk *disk = harness->node[node].disk;
  QfsChunk id = {.seq = 0};
  for (GTreeNode *at = g_tree_node_first(disk->chunks); at != NULL; at = g_tree_node_next(at))
    if (((const QfsChunk *)g_tree_node_value(at))->index == 0)
      id = *(const QfsChunk *)g_tree_node_value(at);
  mem_disk_begin(disk);
  mem_disk_unset_chunk(disk, &id);
  mem_disk_commit(disk, TRUE);
}

static void test_read_finds_rows_lost_by_one_replica(void) {
  /* One write changes two chunks, and a node loses one, two or all three rows of the first chunk.
   * Neither a read nor a later write may use what remains there. */
  for (guint i = 0; i < 3 * 3 * 2; i++) {
    const guint node = 1 + i % 3, rows = 1 + i / 3 % 3;
    Harness *harness = harness_new(3, 3);
    g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
    g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
    write_at(harness, 10, 5, QFS_WRITE_PATCH);
    write_at(harness, QFS_CHUNK_SIZE - 5, 10, QFS_WRITE_PATCH);
    memset(value + 10, 'w', 5);
    memset(value + QFS_CHUNK_SIZE - 5, 'w', 10);
    harness_wait_idle(harness, qfs_node_set_all(3));
    for (guint row = 0; row < rows; row++)
      lose_newest_row(harness, node);
    if (i >= 3 * 3) {
      write_at(harness, 100, 5, 0);
      memset(value + 100, 'w', 5);
    }
    g_autofree char *found = harness_get(harness, "key");
    g_assert_true(strcmp(found, value) == 0);
    harness_free(harness);
  }
}

static void test_missing_chunk_is_not_a_hole(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  for (guint node = 1; node <= 3; node++)
    lose_first_chunk(harness, node);
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_IO);
  QfsRequest *write = harness_put_request("key", "w");
  write->flags.write = 0;
  g_assert_cmpint(harness_wait(harness, write), ==, QFS_IO);
  write_at(harness, 0, QFS_CHUNK_SIZE, 0);
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_OK);
  harness_free(harness);
}

static void test_get_ignores_large_value_outdated_on_one_replica(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_new(3, 3);
    g_autofree char *value = g_strnfill(SIZE, 'v');
    g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, node, "key"));
    g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
    harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(node));
    set_row(harness, node, "key", old);
    harness_assert_value(harness, "key", "new");
    harness_free(harness);
  }
}

static void test_read_repair_keeps_patches(void) {
  /* One node has lost a chunk and the patch on top of it. A read must not restore only the chunk,
   * because the node would return its old bytes if no other replica were available. */
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_new(3, 3);
    g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
    g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
    write_at(harness, 10, 5, QFS_WRITE_PATCH);
    memset(value + 10, 'w', 5);
    harness_run(harness, HARNESS_SECOND / 10);
    lose_first_chunk(harness, node);
    for (guint i = 0; i < 3; i++) {
      harness_assert_value(harness, "key", value);
      harness_run(harness, HARNESS_SECOND / 10);
    }
    g_assert_cmpint(g_tree_nnodes(harness->node[node].disk->chunks), !=, 3);
    harness_free(harness);
  }
}

static void test_overwriting_a_lost_chunk_keeps_the_holes(void) {
  /* The write cannot read the chunk that it replaces, so it cannot count the value's holes. */
  Harness *harness = harness_with_sparse_value();
  for (guint node = 1; node <= 3; node++) {
    MemDisk *disk = harness->node[node].disk;
    mem_disk_corrupt_chunk(disk, g_tree_node_value(g_tree_node_first(disk->chunks)));
  }
  write_at(harness, 0, QFS_CHUNK_SIZE, 0);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_cmpuint(harness_row(harness, 1, "key")->attr.holes, !=, 0);
  harness_free(harness);
}

static void test_record_is_repaired_from_returning_node(void) {
  /* A record is corrupted on one replica, the second replica loses its disk, and the third is
   * temporarily unavailable. The key must be restored from the third replica when it returns. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 3);
  mem_disk_corrupt_row(harness->node[1].disk, key);
  harness_make_unavailable(harness, 2);
  mem_disk_erase(harness->node[2].disk);
  harness->unavailable = NODES(3);
  harness_run(harness, 10 * HARNESS_SECOND);
  harness->unavailable = 0;
  harness_run_until(harness, has_joined, GUINT_TO_POINTER(3));
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_run(harness, 10 * HARNESS_SECOND);
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static void test_chunk_is_repaired_from_returning_node(void) {
  /* A chunk is corrupted on one replica, and the second replica loses its disk. The third
   * replica has returned but not yet caught up when the new disk is rebuilt. Its good copy of
   * the chunk must be used. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 3);
  harness_make_unavailable(harness, 2);
  mem_disk_erase(harness->node[2].disk);
  corrupt_chunk(harness, 1);
  harness_drop_requests(harness, 3, HARNESS_TYPE(SCAN_RECORDS));
  harness->unavailable = 0;
  harness_run_until(harness, has_joined, GUINT_TO_POINTER(2));
  g_assert_false(has_joined(harness, GUINT_TO_POINTER(3)));
  g_assert_cmpuint(bad_chunks(harness, 1) + bad_chunks(harness, 2), ==, 0);
  harness_assert_value(harness, key, value);
  harness_free(harness);
}

static void test_repair_uses_newest_copy_on_stand_in(void) {
  /* A key is written while one replica is unavailable, and the row on the other replica is then
   * corrupted. The repair must use the stand-in, which has the newest version. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 2);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  mem_disk_corrupt_row(harness->node[3].disk, key);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_catchup_finishes_despite_corrupt_source_row(void) {
  /* A returning node must read all rows of the other nodes to catch up. One of those rows is
   * corrupt, and the returning node has its only good copy. The catch-up must finish and the
   * value must survive. */
  Harness *harness = harness_new(5, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 5);
  harness_run(harness, 10 * HARNESS_SECOND); /* Let the other nodes take over the keys of node 5. */
  harness_make_unavailable(harness, 2);
  mem_disk_corrupt_row(harness->node[3].disk, key);
  harness->unavailable = NODES(5);
  harness_wait_idle(harness, NODES(1, 2, 3, 4));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static void test_repair_ignores_unacknowledged_version(void) {
  /* A row is corrupted on one replica, and the other replica returns with a newer version that
   * was never acknowledged and that a restart has discarded. The repair must use the
   * acknowledged version. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_drop_requests(harness, 3, HARNESS_ALL);
  harness_submit(harness, harness_put_request(key, "lost"));
  harness_run(harness, HARNESS_SECOND / 20);
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  mem_disk_corrupt_row(harness->node[3].disk, key);
  const guint scans = harness->sent[3][QFS_MESSAGE_INTENTS];
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, key, "value");
  /* The catch-up has waited for the repair, instead of holding up all requests for a recovery. */
  g_assert_cmpuint(harness->sent[3][QFS_MESSAGE_INTENTS], ==, scans);
  harness_free(harness);
}

static void test_repair_uses_unconfirmed_last_copy(void) {
  /* Node 3 fails just after a write, so it is unknown whether its last row was acknowledged.
   * Then the row is corrupted on node 2, and node 1 loses its disk. The repair must use the row
   * of node 3, which is the last copy. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_make_unavailable(harness, 3);
  harness_wait_idle(harness, NODES(1, 2));
  mem_disk_corrupt_row(harness->node[2].disk, "key");
  harness_crash(harness, 1);
  mem_disk_erase(harness->node[1].disk);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_only_node_keeps_serving_with_corrupt_rows(void) {
  /* The only node has more corrupt rows than the list of lost rows can hold. It must stay in
   * service, so that its intact rows remain readable. */
  Harness *harness = harness_new(1, 1);
  for (guint i = 0; i < 1100; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(1));
  for (guint i = 1; i < 1100; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    mem_disk_corrupt_row(harness->node[1].disk, key);
  }
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 60 * HARNESS_SECOND);
  harness_assert_value(harness, "key0", "value");
  g_assert_cmpint(harness_put(harness, "key0", "new"), ==, QFS_OK);
  harness_free(harness);
}

static guint64 scrubs(Harness *harness) {
  return qfs_coordinator_scrubs(harness->coordinator);
}

static void assert_lost_file(Harness *harness, const char *key) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  g_assert_cmpuint(status->lost_files, ==, key != NULL);
  g_assert_cmpstr(status->lost_names[0], ==, key);
  qfs_engine_status_free(status);
}

static void scrub_and_settle(Harness *harness) {
  const guint64 before = scrubs(harness);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_cmpuint(scrubs(harness), >, before);
}

static void test_scrub_reports_chunk_missing_everywhere(void) {
  /* The record has moved to nodes that have none of its chunks. The report must follow a further
   * rename, and end when the chunk is written again. */
  Harness *harness = harness_new(6, 3);
  g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v'),
                  *from = harness_key(harness, "from", NODES(1, 2, 3)),
                  *to = harness_key(harness, "to", NODES(4, 5, 6));
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(6));
  lose_first_chunk(harness, 1);
  lose_first_chunk(harness, 2);
  scrub_and_settle(harness);
  assert_lost_file(harness, NULL);
  for (guint node = 1; node <= 3; node++)
    lose_first_chunk(harness, node);
  scrub_and_settle(harness);
  assert_lost_file(harness, qfs_key_name(to));
  g_assert_cmpint(harness_rename(harness, to, "key"), ==, QFS_OK);
  harness_run(harness, 3 * HARNESS_SECOND);
  assert_lost_file(harness, "key");
  write_at(harness, 0, QFS_CHUNK_SIZE, 0);
  harness_run(harness, 3 * HARNESS_SECOND);
  assert_lost_file(harness, NULL);
  harness_free(harness);
}

static void test_scrub_accepts_holes(void) {
  Harness *harness = harness_with_sparse_value();
  scrub_and_settle(harness);
  assert_lost_file(harness, NULL);
  harness_free(harness);
}

static void test_overdue_scrub_starts_after_a_restart(void) {
  /* The daemon is restarted more often than the scrub period. An overdue scrub must begin soon
   * after a start, and a scrub that is not due must not. */
  Harness *harness = harness_new(3, 3);
  harness->config.scrub_period_s = 86400;
  harness->config.scrubbed_ms =
      harness->env.wall_ms(&harness->env) - G_GINT64_CONSTANT(86400) * 1000;
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_run(harness, 1200 * HARNESS_SECOND);
  g_assert_cmpuint(scrubs(harness), ==, 1);
  harness->config.scrubbed_ms = harness->env.wall_ms(&harness->env);
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_run(harness, 1200 * HARNESS_SECOND);
  g_assert_cmpuint(scrubs(harness), ==, 0);
  /* The last scrub ended while the clock was a year ahead. */
  harness->config.scrubbed_ms += G_GINT64_CONSTANT(365) * 86400 * 1000;
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_run(harness, 1200 * HARNESS_SECOND);
  g_assert_cmpuint(scrubs(harness), ==, 1);
  harness_free(harness);
}

static gboolean has_scrubbed_since(Harness *harness, gconstpointer runs) {
  return qfs_coordinator_scrubs(harness->coordinator) > *(const guint64 *)runs;
}

static void test_scrub_restores_write_lost_by_two_replicas(void) {
  /* Two disks lose a write and keep the previous version. A scrub must restore the new version
   * from the third disk. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, 1, "key"));
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  set_row(harness, 1, "key", old);
  set_row(harness, 2, "key", old);
  const guint64 runs = qfs_coordinator_scrubs(harness->coordinator);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run_until(harness, has_scrubbed_since, &runs);
  for (guint node = 1; node <= 3; node++)
    g_assert_cmpint(qfs_record_compare(harness_row(harness, node, "key"), old), >, 0);
  harness_free(harness);
}

static void scrub(Harness *harness) {
  const guint64 runs = qfs_coordinator_scrubs(harness->coordinator);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run_until(harness, has_scrubbed_since, &runs);
}

static void test_renumbered_old_version_does_not_outvote(void) {
  /* Two disks lose a write, and get the previous version from a recovery that has given it a new
   * sequence number. That does not show that the write was deleted. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autoptr(QfsRecord) old = qfs_record_copy(harness_row(harness, 1, "key"));
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "later", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  old->seq = harness_row(harness, 1, "later")->seq;
  set_row(harness, 1, "key", old);
  set_row(harness, 2, "key", old);
  scrub(harness);
  for (guint node = 1; node <= 3; node++)
    g_assert_cmpint(qfs_record_compare(harness_row(harness, node, "key"), old), >, 0);
  harness_free(harness);
}

static void test_repair_waits_for_missing_stand_in(void) {
  /* Node 2 stands in for node 3, and is gone when node 3 copies the corrupt row of node 1. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  mem_disk_corrupt_row(harness->node[1].disk, key);
  harness->unavailable = NODES(2);
  harness_crash(harness, 2);
  harness_run(harness, 30 * HARNESS_SECOND);
  g_assert_cmpint(harness_read(harness, key), ==, QFS_IO);
  harness_run(harness, 5 * HARNESS_SECOND);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run(harness, 5 * HARNESS_SECOND);
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static void test_repair_leaves_no_old_row_on_a_stand_in(void) {
  /* Node 2 stands in for node 3, and has a corrupt row of a key that was last written before. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  set_row(harness, 2, key, harness_row(harness, 1, key));
  harness_wait_idle(harness, NODES(1, 2));
  harness_kill(harness);
  mem_disk_corrupt_page(harness->node[2].disk, key);
  g_assert_true(mem_disk_salvage(harness->node[2].disk));
  g_assert_true(harness_start(harness));
  harness_run(harness, 10 * HARNESS_SECOND);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_null(harness_row(harness, 2, key));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_row_on_3(Harness *harness, gconstpointer key) {
  return harness_row(harness, 3, key) != NULL;
}

static void test_repaired_recent_write_leaves_no_stray_row(void) {
  /* The last write before a crash is intact only on node 3, which is being added and so is not
   * scanned. The repair restores it with its old sequence number, also on node 2. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 3));
  qfs_coordinator_resize(harness->coordinator, 2, 2);
  harness_run(harness, 10 * HARNESS_SECOND);
  harness_drop_requests(harness, 3, HARNESS_TYPE(SYNC));
  qfs_coordinator_resize(harness->coordinator, 3, 2);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_run_until(harness, has_row_on_3, key);
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  mem_disk_corrupt_row(harness->node[1].disk, key);
  mem_disk_corrupt_row(harness->node[2].disk, key);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, key, "value");
  g_assert_null(harness_row(harness, 2, key));
  harness_free(harness);
}

static void test_scrub_restores_newest_chunk_row(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  write_at(harness, 10, 5, QFS_WRITE_PATCH);
  harness_wait_idle(harness, qfs_node_set_all(3));
  lose_newest_row(harness, 1);
  scrub(harness);
  g_assert_cmpint(g_tree_nnodes(harness->node[1].disk->chunks), ==, 4);
  harness_free(harness);
}

static void test_scrub_removes_resurrected_row(void) {
  /* One disk has lost the deletion of a key, and the other nodes have collected the tombstone. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, 1, "key"));
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run_until(harness, is_purged, "key");
  harness_wait_idle(harness, qfs_node_set_all(3));
  set_row(harness, 1, "key", old);
  scrub(harness);
  g_assert_true(is_purged(harness, "key"));
  harness_free(harness);
}

static void test_read_avoids_nodes_that_await_chunks(void) {
  /* Two of five replicas have not received a write yet. They must not confirm each other. */
  for (guint a = 1; a <= 5; a++)
    for (guint b = a + 1; b <= 5; b++) {
      Harness *harness = harness_new(5, 5);
      g_autofree char *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
      g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
      harness_wait_idle(harness, qfs_node_set_all(5));
      harness_drop_requests(harness, a, HARNESS_TYPE(CHUNKS));
      harness_drop_requests(harness, b, HARNESS_TYPE(CHUNKS));
      write_at(harness, 0, QFS_CHUNK_SIZE, 0);
      memset(value, 'w', QFS_CHUNK_SIZE);
      g_autofree char *found = harness_get(harness, "key");
      g_assert_true(strcmp(found, value) == 0);
      harness_free(harness);
    }
}

static void count_invalidation(const char *key, gpointer count) {
  *(guint *)count += g_strcmp0(key, "key") == 0;
}

static void test_repair_invalidates_caches(void) {
  Harness *harness = harness_new(3, 3);
  guint invalidations = 0;
  harness_kill(harness);
  harness->config.watch = count_invalidation;
  harness->config.watch_data = &invalidations;
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, 1, "key"));
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  set_row(harness, 1, "key", old);
  scrub(harness);
  g_assert_cmpuint(invalidations, ==, 1);
  harness_free(harness);
}

static void test_scrub_restores_missing_tombstone(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  set_row(harness, 1, "key", NULL);
  scrub(harness);
  g_assert_nonnull(harness_row(harness, 1, "key"));
  harness_free(harness);
}

/* ---- Corrupt rows of which there are few copies ---- */

static QfsRequest *stamped(QfsRequest *request, guint64 timestamp) {
  if (request->type == QFS_REQUEST_REMOVE) {
    request->flags.remove |= QFS_REMOVE_TIMESTAMP;
    request->remove.timestamp = timestamp;
  } else {
    request->flags.write |= QFS_WRITE_TIMESTAMP;
    request->write.timestamp = timestamp;
  }
  return request;
}

/* Node 1 misses `change`, whose timestamp is that of the version which it replaces. Node 1 then
 * catches up from a corrupt row. Returns the store after the only good copy has returned. */
static Harness *catch_up_from_corrupt_tie(const char *first, QfsRequest *change) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_wait(harness, stamped(harness_put_request("key", first), 7)), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 1);
  if (harness_wait(harness, stamped(change, 7)) != QFS_OK ||
      qfs_record_compare(harness_row(harness, 1, "key"), harness_row(harness, 2, "key")) == 0) {
    harness_free(harness);
    return NULL; /* The change has lost the tie. */
  }
  harness_wait_idle(harness, NODES(2, 3));
  mem_disk_corrupt_row(harness->node[2].disk, "key");
  harness->unavailable = NODES(3);
  harness_crash(harness, 3);
  harness_run_until(harness, has_joined, GUINT_TO_POINTER(1));
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_IO);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run(harness, 10 * HARNESS_SECOND);
  return harness;
}

static void test_repair_does_not_restore_loser_of_a_tie(void) {
  Harness *harness =
      catch_up_from_corrupt_tie("value", qfs_request_new(QFS_REQUEST_REMOVE, "key", NULL, NULL));
  harness_assert_value(harness, "key", NULL);
  harness_free(harness);

  /* The digests decide which of two values wins. */
  const char *winner = "two";
  harness = catch_up_from_corrupt_tie("one", harness_put_request("key", winner));
  if (harness == NULL) {
    winner = "one";
    harness = catch_up_from_corrupt_tie("two", harness_put_request("key", winner));
  }
  harness_assert_value(harness, "key", winner);
  harness_free(harness);
}

/* Leaves a store in which node 1 is out of sync, and node 2 has the only copy of an unacknowledged
 * version of `key`. That copy is corrupt. The daemon is not running. */
static void corrupt_unacknowledged_record(Harness *harness, const char *key) {
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes));
  harness_make_unavailable(harness, 1);
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes) & ~NODES(1));
  harness_write_only_to(harness, NODES(2), harness_put_request(key, "new"));
  mem_disk_corrupt_row(harness->node[2].disk, key);
  harness->unavailable = 0;
}

static void test_catchup_does_not_spread_corrupt_unacknowledged_record(void) {
  /* The repair is slower than the catch-up of node 1. Node 3 has the acknowledged version. */
  Harness *harness = harness_new(3, 3);
  corrupt_unacknowledged_record(harness, "key");
  harness_drop_replies(harness, 3, HARNESS_TYPE(INSPECT));
  g_assert_true(harness_start(harness));
  harness_run(harness, HARNESS_SECOND / 10);
  harness_drop_replies(harness, 3, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run(harness, 10 * HARNESS_SECOND);
  harness_assert_value(harness, "key", "old");
  harness_free(harness);
}

static void test_stand_in_shows_that_a_write_was_not_acknowledged(void) {
  /* Node 2 is the only replica in sync. The write needed the stand-in for node 1, which lacks it. */
  Harness *harness = harness_new(4, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  corrupt_unacknowledged_record(harness, key);
  harness_start(harness);
  harness_assert_value(harness, key, "old");
  harness_wait_idle(harness, qfs_node_set_all(4));
  for (guint node = 1; node <= 2; node++)
    g_assert_null(mem_disk_row(harness->node[node].disk, key)->placeholder);
  harness_assert_value(harness, key, "old");
  harness_free(harness);
}

static void corrupt_newest_chunk(Harness *harness, guint node) {
  MemDisk *disk = harness->node[node].disk;
  const QfsChunk *newest = NULL;
  for (GTreeNode *at = g_tree_node_first(disk->chunks); at != NULL; at = g_tree_node_next(at))
    if (newest == NULL || ((const QfsChunk *)g_tree_node_key(at))->version > newest->version)
      newest = g_tree_node_key(at);
  mem_disk_corrupt_chunk(disk, newest);
}

/* Kills the daemon after only `receivers` have received a patch of `key`, and corrupts it on them. */
static void corrupt_unacknowledged_patch(Harness *harness, const char *key, QfsNodeSet receivers) {
  const guint nodes = harness->nodes;
  QfsRequest *patch = harness_put_request(key, "patch");
  patch->flags.write = QFS_WRITE_PATCH;
  patch->write.offset = 100;
  for (guint i = 1; i <= nodes; i++)
    harness_drop_requests(
        harness, i,
        qfs_node_set_has(receivers, i) ? 0 : HARNESS_TYPE(APPLY) | HARNESS_TYPE(CHUNKS));
  harness_submit(harness, patch);
  harness_run(harness, HARNESS_SECOND / 100);
  g_assert_false(harness_is_answered(patch));
  harness_kill(harness);
  qfs_request_free(patch);
  for (guint i = 1; i <= nodes; i++) {
    harness_drop_requests(harness, i, 0);
    if (qfs_node_set_has(receivers, i))
      corrupt_newest_chunk(harness, i);
  }
}

static void check_corrupt_unacknowledged_patch(guint nodes, guint replicas, QfsNodeSet receivers) {
  Harness *harness = harness_new(nodes, replicas);
  g_autofree char *key = harness_key(harness, "key", qfs_node_set_all(replicas));
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  corrupt_unacknowledged_patch(harness, key, receivers);
  harness_start(harness);
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  harness_run(harness, 10 * HARNESS_SECOND);
  harness_assert_value(harness, key, value);
  for (guint i = 1; i <= nodes; i++)
    g_assert_cmpuint(bad_chunks(harness, i), ==, 0);
  harness_free(harness);
}

static void test_recovery_discards_corrupt_unacknowledged_patch(void) {
  check_corrupt_unacknowledged_patch(3, 3, NODES(1));
  check_corrupt_unacknowledged_patch(4, 2, NODES(2));
  check_corrupt_unacknowledged_patch(5, 3, NODES(3));
  check_corrupt_unacknowledged_patch(5, 5, NODES(2, 4));
}

static void test_corrupt_recent_writes_on_two_nodes_do_not_block(void) {
  /* Node 1 has the only copy of a patch, which is corrupt, and node 2 has a corrupt copy of an
   * acknowledged write. Each key is decided by itself. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  corrupt_unacknowledged_patch(harness, "key", NODES(1));
  mem_disk_corrupt_row(harness->node[1].disk, "other");
  mem_disk_corrupt_row(harness->node[2].disk, "other");
  harness_start(harness);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "other", "value");
  harness_assert_value(harness, "key", value);
  harness_free(harness);
}

static void test_recovery_ignores_corrupt_replaced_chunk(void) {
  /* Node 1 has missed the removal of a recent chunk row that a later write has replaced. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 100);
  const QfsChunk old =
      *(const QfsChunk *)g_tree_node_key(g_tree_node_first(harness->node[1].disk->chunks));
  write_at(harness, 0, QFS_CHUNK_SIZE, 0);
  harness_run(harness, HARNESS_SECOND / 100);
  harness_kill(harness);
  mem_disk_corrupt_chunk(harness->node[1].disk, &old);
  for (guint node = 2; node <= 3; node++) {
    mem_disk_begin(harness->node[node].disk);
    mem_disk_unset_chunk(harness->node[node].disk, &old);
    mem_disk_commit(harness->node[node].disk, TRUE);
  }
  g_assert_true(harness_start(harness));
  g_assert_cmpuint(harness_meta(harness, 2).view.in_sync, ==, qfs_node_set_all(3));
  g_assert_cmpuint(bad_chunks(harness, 2), ==, 0);
  harness_run(harness, 10 * HARNESS_SECOND);
  memset(value, 'w', QFS_CHUNK_SIZE);
  harness_assert_value(harness, "key", value);
  g_assert_cmpuint(bad_chunks(harness, 1), ==, 0);
  harness_free(harness);
}

static void test_short_page_recreates_no_directory(void) {
  /* A purged file of a removed directory returns on one replica. That node names it in a range which
   * nodes with more rows then shorten. The row must be removed, and must not count as an orphan. */
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  g_autofree char *prefix = harness_child_key("dir", "file"),
                  *file = harness_key(harness, prefix, NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  g_autoptr(QfsRecord) record = qfs_record_ref(harness_row(harness, 1, file));
  g_assert_cmpint(harness_remove(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_rmdir(harness, "dir"), ==, QFS_OK);
  for (guint i = 0; i < 40; i++) {
    g_autofree char *name = g_strdup_printf("key%u-", i),
                    *key = harness_key(harness, name, NODES(3, 4, 5));
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(5));
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run_until(harness, is_purged, file);
  set_row(harness, 1, file, record);
  harness->row_us = 8000;
  scrub(harness);
  g_assert_true(is_purged(harness, file));
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  g_assert_cmpuint(status->count.recreated_directories, ==, 0);
  qfs_engine_status_free(status);
  harness_free(harness);
}

void add_corruption_scenarios(void) {
  harness_add("/corruption/short-page-recreates-no-directory",
              test_short_page_recreates_no_directory);
  harness_add("/corruption/corrupt-recent-writes-on-two-nodes-do-not-block",
              test_corrupt_recent_writes_on_two_nodes_do_not_block);
  harness_add("/corruption/recovery-ignores-corrupt-replaced-chunk",
              test_recovery_ignores_corrupt_replaced_chunk);
  harness_add("/corruption/repair-does-not-restore-loser-of-a-tie",
              test_repair_does_not_restore_loser_of_a_tie);
  harness_add("/corruption/catchup-does-not-spread-corrupt-unacknowledged-record",
              test_catchup_does_not_spread_corrupt_unacknowledged_record);
  harness_add("/corruption/stand-in-shows-that-a-write-was-not-acknowledged",
              test_stand_in_shows_that_a_write_was_not_acknowledged);
  harness_add("/corruption/renumbered-old-version-does-not-outvote",
              test_renumbered_old_version_does_not_outvote);
  harness_add("/corruption/repair-leaves-no-old-row-on-a-stand-in",
              test_repair_leaves_no_old_row_on_a_stand_in);
  harness_add("/corruption/repaired-recent-write-leaves-no-stray-row",
              test_repaired_recent_write_leaves_no_stray_row);
  harness_add("/corruption/repair-waits-for-missing-stand-in",
              test_repair_waits_for_missing_stand_in);
  harness_add("/corruption/recovery-discards-corrupt-unacknowledged-patch",
              test_recovery_discards_corrupt_unacknowledged_patch);
  harness_add("/corruption/scrub-restores-missing-tombstone",
              test_scrub_restores_missing_tombstone);
  harness_add("/corruption/scrub-restores-newest-chunk-row", test_scrub_restores_newest_chunk_row);
  harness_add("/corruption/scrub-removes-resurrected-row", test_scrub_removes_resurrected_row);
  harness_add("/corruption/read-avoids-nodes-that-await-chunks",
              test_read_avoids_nodes_that_await_chunks);
  harness_add("/corruption/repair-invalidates-caches", test_repair_invalidates_caches);
  harness_add("/corruption/read-finds-rows-lost-by-one-replica",
              test_read_finds_rows_lost_by_one_replica);
  harness_add("/corruption/missing-chunk-is-not-a-hole", test_missing_chunk_is_not_a_hole);
  harness_add("/corruption/scrub-reports-chunk-missing-everywhere",
              test_scrub_reports_chunk_missing_everywhere);
  harness_add("/corruption/scrub-accepts-holes", test_scrub_accepts_holes);
  harness_add("/corruption/get-ignores-large-value-outdated-on-one-replica",
              test_get_ignores_large_value_outdated_on_one_replica);
  harness_add("/corruption/scrub-restores-write-lost-by-two-replicas",
              test_scrub_restores_write_lost_by_two_replicas);
  harness_add("/corruption/overdue-scrub-starts-after-a-restart",
              test_overdue_scrub_starts_after_a_restart);
  harness_add("/corruption/record-is-repaired-from-returning-node",
              test_record_is_repaired_from_returning_node);
  harness_add("/corruption/chunk-is-repaired-from-returning-node",
              test_chunk_is_repaired_from_returning_node);
  harness_add("/corruption/repair-uses-newest-copy-on-stand-in",
              test_repair_uses_newest_copy_on_stand_in);
  harness_add("/corruption/catchup-finishes-despite-corrupt-source-row",
              test_catchup_finishes_despite_corrupt_source_row);
  harness_add("/corruption/repair-ignores-unacknowledged-version",
              test_repair_ignores_unacknowledged_version);
  harness_add("/corruption/repair-uses-unconfirmed-last-copy",
              test_repair_uses_unconfirmed_last_copy);
  harness_add("/corruption/only-node-keeps-serving-with-corrupt-rows",
              test_only_node_keeps_serving_with_corrupt_rows);
  harness_add("/corruption/read-of-unrepairable-chunk-fails",
              test_read_of_unrepairable_chunk_fails);
  harness_add("/corruption/unrepairable-record-affects-only-its-key",
              test_unrepairable_record_affects_only_its_key);
  harness_add("/corruption/append-ignores-row-outdated-on-one-replica",
              test_append_ignores_row_outdated_on_one_replica);
  harness_add("/corruption/get-finds-row-missing-on-one-replica",
              test_get_finds_row_missing_on_one_replica);
  harness_add("/corruption/rmdir-finds-entry-missing-on-one-replica",
              test_rmdir_finds_entry_missing_on_one_replica);
  harness_add("/corruption/punch-removes-chunk-missing-on-one-replica",
              test_punch_removes_chunk_missing_on_one_replica);
  harness_add("/corruption/seek-finds-chunk-missing-on-one-replica",
              test_seek_finds_chunk_missing_on_one_replica);
  harness_add("/corruption/read-repair-keeps-patches", test_read_repair_keeps_patches);
  harness_add("/corruption/overwriting-a-lost-chunk-keeps-the-holes",
              test_overwriting_a_lost_chunk_keeps_the_holes);
  harness_add("/corruption/write-replaces-corrupt-row", test_write_replaces_corrupt_row);
  harness_add("/corruption/corrupt-tombstone-is-repaired-and-purged",
              test_corrupt_tombstone_is_repaired_and_purged);
}
