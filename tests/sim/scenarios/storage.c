/* storage.c - tests a single SQLite replica on simulated files with I/O errors, power
 * failures and damaged pages (sim_vfs.h). */
#include "harness.h"
#include "storage/buffer/write_buffer.h"
#include "storage/os/side_file.h"
#include "storage/sqlite/pages/page_checksum.h"
#include "storage/sqlite/salvage/salvage.h"
#include "tests/lib/reseal.h"
#include "tests/sim/machine/sim_vfs.h"

#include <glib/gstdio.h>
#include <string.h>

/* Number of seeds per scenario. Each seed makes the failing disk lose different data. */
#define DRAWS 80

typedef struct {
  char *dir; /* Real directory for the lock file. All other files are in the simulated volume. */
  SimVolume *volume;
  QfsReplica *replica;
  gboolean compresses; /* TRUE for even seeds. */
} Disk;

static void disk_open(Disk *disk) {
  g_autoptr(GError) error = NULL;
  disk->replica = qfs_sqlite_replica_open(disk->dir, 1, TRUE, FALSE, &error);
  g_assert_no_error(error);
  qfs_sqlite_replica_set_compression(disk->replica, disk->compresses);
}

static void disk_begin(Disk *disk, guint64 seed) {
  sim_vfs_init();
  disk->dir = g_dir_make_tmp("qfs-sim-XXXXXX", NULL);
  disk->volume = sim_volume_new(disk->dir, seed);
  disk->compresses = seed % 2 == 0;
  disk_open(disk);
}

/* Closes the replica as if its process were killed, so that closing writes nothing to the files. */
static void disk_kill(Disk *disk) {
  disk->volume->dead = TRUE;
  g_clear_pointer(&disk->replica, qfs_replica_close);
  disk->volume->dead = FALSE;
}

/* Simulates a power failure and reopens the replica. */
static void disk_lose_power(Disk *disk) {
  disk_kill(disk);
  sim_volume_lose_power(disk->volume);
  disk_open(disk);
}

static void disk_end(Disk *disk) {
  g_autofree char *lock = g_build_filename(disk->dir, "replica.lock", NULL);
  g_clear_pointer(&disk->replica, qfs_replica_close);
  sim_volume_free(disk->volume);
  g_unlink(lock);
  g_rmdir(disk->dir);
  g_free(disk->dir);
}

static gboolean put(Disk *disk, const char *key, guint64 timestamp, gboolean durable) {
  const QfsReplicaOps *ops = disk->replica->ops;
  g_autoptr(QfsRecord) record = qfs_record_new(key);
  record->timestamp = record->seq = timestamp;
  record->kind = QFS_KIND_VALUE;
  QfsApplyResult result;
  const gboolean ok = ops->begin(disk->replica, NULL) &&
                      ops->record_apply(disk->replica, record, FALSE, &result, NULL) &&
                      ops->commit(disk->replica, durable, NULL);
  if (!ok)
    ops->rollback(disk->replica);
  return ok;
}

/* Returns the timestamp of the key's record, or 0 if there is no record. */
static guint64 version(Disk *disk, const char *key) {
  g_autoptr(QfsRecord) record = NULL;
  g_assert_true(disk->replica->ops->record_get(disk->replica, key, &record, NULL));
  return record != NULL ? record->timestamp : 0;
}

static void test_data_is_durable_again_after_a_failed_sync(void) {
  /* A sync fails, and the kernel drops some writes that it still shows in its cache. After the
   * replica has been reopened and has made a durable commit, all data that it can read must
   * survive a power failure. */
  guint n_failed = 0;
  for (guint64 seed = 1; seed <= DRAWS; seed++) {
    Disk disk;
    disk_begin(&disk, seed);
    for (guint i = 1; i <= 5; i++)
      g_assert_true(put(&disk, "a", i, TRUE));
    for (guint i = 6; i <= 9; i++)
      g_assert_true(put(&disk, i % 2 ? "a" : "b", i, FALSE));
    disk.volume->fail_in = 2; /* Let the write to the log succeed and its sync fail. */
    if (!put(&disk, "c", 10, TRUE)) {
      n_failed++;
      g_assert_false(disk.replica->ops->begin(disk.replica, NULL));
    }
    disk_kill(&disk);
    disk_open(&disk);
    g_assert_true(put(&disk, "d", 11, TRUE));
    const guint64 a = version(&disk, "a"), b = version(&disk, "b"), c = version(&disk, "c");
    g_assert_cmpuint(a, >=, 5);
    disk_lose_power(&disk);
    g_assert_cmpuint(version(&disk, "a"), ==, a);
    g_assert_cmpuint(version(&disk, "b"), ==, b);
    g_assert_cmpuint(version(&disk, "c"), ==, c);
    g_assert_cmpuint(version(&disk, "d"), ==, 11);
    disk_end(&disk);
  }
  g_assert_cmpuint(n_failed, >, DRAWS / 2);
}

static void test_power_failure_leaves_a_prefix_of_commits(void) {
  /* A power failure must leave a prefix of the commits that includes the last durable commit. */
  for (guint64 seed = 1; seed <= DRAWS; seed++) {
    Disk disk;
    disk_begin(&disk, seed);
    for (guint64 i = 1; i <= 60; i++)
      g_assert_true(put(&disk, i % 2 ? "odd" : "even", i, i == 20 + seed % 20));
    disk_kill(&disk);
    disk_open(&disk);
    /* Killing the process without a power failure must lose nothing. */
    g_assert_cmpuint(version(&disk, "even"), ==, 60);
    for (guint64 i = 61; i <= 70; i++)
      g_assert_true(put(&disk, i % 2 ? "odd" : "even", i, FALSE));
    disk_lose_power(&disk);
    const guint64 odd = version(&disk, "odd"), even = version(&disk, "even");
    g_assert_cmpuint(MAX(odd, even), >=, 20 + seed % 20);
    g_assert_true(odd + 1 == even || even + 1 == odd);
    disk_end(&disk);
  }
}

#define MIX_KEYS 4
/* Values of this size bypass the redo log and go directly to the SQLite tables. */
#define LARGE_BYTES 80000

/* Writes version `i` of the key with index i % MIX_KEYS, with a large value if `is_large` is
 * TRUE. */
static gboolean put_mixed(Disk *disk, guint64 i, gboolean is_large, gboolean durable) {
  static const char *const keys[MIX_KEYS] = {"m0", "m1", "m2", "m3"};
  if (!is_large)
    return put(disk, keys[i % MIX_KEYS], i, durable);
  const QfsReplicaOps *ops = disk->replica->ops;
  g_autoptr(QfsRecord) record = qfs_record_new(keys[i % MIX_KEYS]);
  record->timestamp = record->seq = i;
  record->kind = QFS_KIND_VALUE;
  g_bytes_unref(record->tail);
  record->tail = g_bytes_new_take(g_strnfill(LARGE_BYTES, 'x'), LARGE_BYTES);
  record->attr.size = LARGE_BYTES;
  QfsApplyResult result;
  return ops->begin(disk->replica, NULL) &&
         ops->record_apply(disk->replica, record, FALSE, &result, NULL) &&
         ops->commit(disk->replica, durable, NULL);
}

static void move_into_tables(Disk *disk) {
  g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  gboolean more;
  g_assert_true(disk->replica->ops->record_scan(disk->replica, 0, NULL, 1, rows, &more, NULL));
}

/* Returns the number of the last write that survived, and checks that no earlier write is
 * missing. */
static guint64 last_of_mix(Disk *disk) {
  guint64 found[MIX_KEYS], last = 0;
  for (guint i = 0; i < MIX_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("m%u", i);
    last = MAX(last, found[i] = version(disk, key));
  }
  for (guint64 i = last; i > 0 && i + MIX_KEYS > last; i--)
    g_assert_cmpuint(found[i % MIX_KEYS], ==, i);
  return last;
}

static void test_durable_commits_survive_power_failures(void) {
  /* Random durable and non-durable writes go to the redo log and to the tables, with occasional
   * flushes and process kills. Each power failure must leave a prefix of the commits that
   * includes the last durable commit. */
  for (guint64 seed = 1; seed <= 2 * DRAWS; seed++) {
    g_autoptr(GRand) rng = g_rand_new_with_seed((guint32)seed);
    guint64 i = 0;
    Disk disk;
    disk_begin(&disk, seed);
    for (guint round = 0; round < 4; round++) {
      guint64 promised = i;
      const gint durable_of = g_rand_int_range(rng, 2, 12);
      for (gint steps = g_rand_int_range(rng, 1, 30); steps > 0; steps--) {
        const gboolean durable = g_rand_int_range(rng, 0, durable_of) == 0;
        g_assert_true(put_mixed(&disk, ++i, g_rand_int_range(rng, 0, 8) == 0, durable));
        promised = durable ? i : promised;
        if (g_rand_int_range(rng, 0, 8) == 0)
          move_into_tables(&disk);
        if (g_rand_int_range(rng, 0, 12) == 0) {
          disk_kill(&disk);
          disk_open(&disk);
        }
      }
      disk_lose_power(&disk);
      g_assert_cmpuint(last_of_mix(&disk), >=, promised);
      i = last_of_mix(&disk);
      /* This durable commit also makes all surviving writes durable. */
      g_assert_true(put_mixed(&disk, ++i, FALSE, TRUE));
    }
    disk_end(&disk);
  }
}

/* Commits version `i` of a value, as one record and one chunk that is filled with the byte `i`. */
static gboolean put_with_chunk(Disk *disk, guint64 i, gboolean durable) {
  const QfsReplicaOps *ops = disk->replica->ops;
  g_autoptr(QfsRecord) record = qfs_record_new("value");
  g_autofree char *text = g_strnfill(QFS_CHUNK_SIZE, (char)i);
  g_autoptr(GBytes) bytes = g_bytes_new(text, QFS_CHUNK_SIZE);
  const QfsChunk chunk = {.object = {1, 1}, .version = i, .seq = i, .data = bytes};
  record->timestamp = record->seq = i;
  record->kind = QFS_KIND_VALUE;
  QfsApplyResult result;
  return ops->begin(disk->replica, NULL) && ops->chunk_put(disk->replica, &chunk, NULL) &&
         ops->record_apply(disk->replica, record, FALSE, &result, NULL) &&
         ops->commit(disk->replica, durable, NULL);
}

static gboolean trim_chunks(Disk *disk, guint64 keep) {
  const QfsReplicaOps *ops = disk->replica->ops;
  return ops->begin(disk->replica, NULL) &&
         ops->chunk_trim(disk->replica, (QfsObjectId){1, 1}, 0, 0, keep, NULL) &&
         ops->commit(disk->replica, FALSE, NULL);
}

/* Returns the version of the value, or 0 if there is none. Checks that its chunk is present and
 * intact. */
static guint64 whole_version(Disk *disk) {
  const guint64 i = version(disk, "value");
  g_autoptr(QfsChunk) chunk = NULL;
  g_autoptr(GError) error = NULL;
  if (i == 0)
    return 0;
  disk->replica->ops->chunk_get(disk->replica, (QfsObjectId){1, 1}, 0, i, &chunk, NULL, &error);
  g_assert_no_error(error);
  g_assert_nonnull(chunk);
  g_assert_cmpuint(chunk->version, ==, i);
  const char *bytes = g_bytes_get_data(chunk->data, NULL);
  g_assert_true(bytes[0] == (char)i && bytes[QFS_CHUNK_SIZE - 1] == (char)i);
  return i;
}

static gboolean put_lost(Disk *disk, guint64 i) {
  const QfsReplicaOps *ops = disk->replica->ops;
  const QfsChunk chunk = {.object = {1, 1}, .version = i, .seq = i};
  return ops->begin(disk->replica, NULL) && ops->chunk_put(disk->replica, &chunk, NULL) &&
         ops->commit(disk->replica, FALSE, NULL);
}

static void test_lost_chunk_marker_does_not_replace_good_copy(void) {
  /* A request marks a chunk as lost. The replica must keep a good copy if it has one, and
   * otherwise reads of the chunk must fail. Scans must report both cases correctly. */
  g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_chunk_free);
  g_autoptr(GError) error = NULL;
  QfsChunk *chunk = NULL;
  gboolean more;
  Disk disk;
  disk_begin(&disk, 1);
  g_assert_true(put_with_chunk(&disk, 1, FALSE) && put_lost(&disk, 1));
  g_assert_cmpuint(whole_version(&disk), ==, 1);
  g_assert_true(put_lost(&disk, 2));
  g_assert_false(
      disk.replica->ops->chunk_get(disk.replica, (QfsObjectId){1, 1}, 0, 2, &chunk, NULL, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  g_assert_true(disk.replica->ops->chunk_scan(disk.replica, 0, NULL, TRUE, 10, rows, &more, NULL));
  g_assert_cmpuint(rows->len, ==, 2);
  g_assert_nonnull(((QfsChunk *)rows->pdata[0])->data);
  g_assert_null(((QfsChunk *)rows->pdata[1])->data);
  /* A good copy replaces the placeholder for the lost chunk. */
  g_assert_true(put_with_chunk(&disk, 2, FALSE));
  g_assert_cmpuint(whole_version(&disk), ==, 2);
  disk_end(&disk);
}

static void test_surviving_version_has_its_chunk_data(void) {
  /* Whichever version of a value survives a power failure must have its bytes. This must hold
   * although chunks are stored outside the tables and the redo log, and although the disk space
   * of older versions is reused. */
  for (guint64 seed = 1; seed <= DRAWS; seed++) {
    g_autoptr(GRand) rng = g_rand_new_with_seed((guint32)seed);
    guint64 i = 0;
    Disk disk;
    disk_begin(&disk, seed);
    for (guint round = 0; round < 4; round++) {
      guint64 promised = i;
      for (gint steps = g_rand_int_range(rng, 1, 12); steps > 0; steps--) {
        const gboolean durable = g_rand_int_range(rng, 0, 6) == 0;
        g_assert_true(put_with_chunk(&disk, ++i, durable));
        promised = durable ? i : promised;
        if (g_rand_int_range(rng, 0, 3) == 0)
          g_assert_true(trim_chunks(&disk, i));
        if (g_rand_int_range(rng, 0, 4) == 0)
          g_assert_true(disk.replica->ops->checkpoint(disk.replica, FALSE, NULL));
        if (g_rand_int_range(rng, 0, 8) == 0) {
          disk_kill(&disk);
          disk_open(&disk);
        }
      }
      disk_lose_power(&disk);
      g_assert_cmpuint(whole_version(&disk), >=, promised);
      i = whole_version(&disk);
      g_assert_true(put_with_chunk(&disk, ++i, TRUE));
    }
    disk_end(&disk);
  }
}

static void put_patch(Disk *disk, guint64 i) {
  const QfsReplicaOps *ops = disk->replica->ops;
  g_autoptr(GBytes) bytes = g_bytes_new_take(g_strnfill(5000, (char)i), 5000);
  const QfsChunk patch = {{1, 1}, i, i, i, .is_patch = TRUE, .offset = 7, .data = bytes};
  g_assert_true(ops->begin(disk->replica, NULL) && ops->chunk_put(disk->replica, &patch, NULL) &&
                ops->commit(disk->replica, TRUE, NULL));
}

static void test_block_with_live_patches_is_not_reused(void) {
  /* Three patches share a block. After a restart, the two later patches are replayed from the
   * redo log and removed before the search for used blocks has found the first. New writes must
   * not overwrite the first patch. */
  g_autoptr(QfsChunk) first = NULL;
  Disk disk;
  disk_begin(&disk, 1);
  /* Commit a record first, because a replica's first transaction stores its bytes in rows and
   * not in blocks. */
  g_assert_true(put(&disk, "key", 1, TRUE));
  put_patch(&disk, 1);
  g_assert_true(disk.replica->ops->checkpoint(disk.replica, TRUE, NULL));
  put_patch(&disk, 2);
  put_patch(&disk, 3);
  disk_kill(&disk);
  disk_open(&disk);
  const QfsReplicaOps *ops = disk.replica->ops;
  g_assert_true(ops->begin(disk.replica, NULL) &&
                ops->chunk_remove(disk.replica, (QfsObjectId){1, 1}, 2, 2, NULL) &&
                ops->chunk_remove(disk.replica, (QfsObjectId){1, 1}, 3, 3, NULL) &&
                ops->commit(disk.replica, TRUE, NULL));
  for (guint64 i = 4; i < 40; i++)
    put_patch(&disk, i);
  g_assert_true(ops->chunk_get(disk.replica, (QfsObjectId){1, 1}, 1, 1, &first, NULL, NULL));
  g_assert_true(first != NULL && first->is_patch && first->offset == 7);
  disk_end(&disk);
}

static void assert_patch(Disk *disk, guint64 i) {
  g_autoptr(QfsChunk) patch = NULL;
  g_assert_true(
      disk->replica->ops->chunk_get(disk->replica, (QfsObjectId){1, 1}, i, i, &patch, NULL, NULL));
  g_assert_true(patch != NULL &&
                ((const char *)g_bytes_get_data(patch->data, NULL))[4999] == (char)i);
}

static void test_small_durable_commit_needs_one_sync(void) {
  /* A durable commit of a few bytes must need only one flush, so a power failure may leave only
   * their copies in the redo log. Their blocks must still count as used afterwards, even if the
   * end of the block file was lost. */
  for (guint64 seed = 1; seed <= DRAWS; seed++) {
    Disk disk;
    disk_begin(&disk, seed);
    g_assert_true(put(&disk, "key", 1, TRUE));
    for (guint64 i = 1; i <= 60; i++) {
      const guint64 syncs = disk.volume->syncs;
      put_patch(&disk, i);
      g_assert_true(i > 10 || disk.volume->syncs == syncs + 1);
      if (i % 20 == 0)
        disk_lose_power(&disk);
    }
    for (guint64 i = 1; i <= 60; i++)
      assert_patch(&disk, i);
    disk_end(&disk);
  }
}

static void test_read_error_during_replay_loses_no_write(void) {
  /* Each read during the loading of the redo log is made to fail in turn. The replica must
   * either refuse to open or have every write. */
  guint n_refused = 0;
  gboolean has_failed = TRUE;
  for (guint n = 1; has_failed; n++) {
    Disk disk;
    disk_begin(&disk, 1);
    for (guint64 i = 1; i <= 3; i++)
      /* Only the first write is durable, because a sync would copy the chunk's bytes into the
       * redo log. */
      g_assert_true(put_with_chunk(&disk, i, i == 1));
    disk_kill(&disk);
    disk.volume->read_fail_in = n;
    disk.replica = qfs_sqlite_replica_open(disk.dir, 1, FALSE, FALSE, NULL);
    has_failed = disk.volume->read_fail_in == 0;
    disk.volume->read_fail_in = 0;
    if (disk.replica == NULL) {
      n_refused++;
      disk_open(&disk);
    }
    g_assert_cmpuint(whole_version(&disk), ==, 3);
    disk_end(&disk);
  }
  g_assert_cmpuint(n_refused, >, 0);
}

/* ---- Damaged pages ---- */

/* This many records fill several pages of the table and of each index. */
#define MANY_KEYS 600

/* Opens a replica of node 1 that is in sync with node 2, and stores the first `n` of the keys
 * "key0", "key1" and so on in its database. */
static void disk_begin_with_keys(Disk *disk, guint n) {
  g_autofree QfsNodeMeta *meta = g_new0(QfsNodeMeta, 1);
  disk_begin(disk, 1);
  const QfsReplicaOps *ops = disk->replica->ops;
  *meta = (QfsNodeMeta){.node = 1, .has_view = TRUE, .mark = n};
  meta->view = (QfsView){.nodes = 2, .replicas = 2, .in_sync = NODES(1, 2), .base = NODES(1, 2)};
  g_assert_true(ops->begin(disk->replica, NULL) && ops->meta_store(disk->replica, meta, NULL) &&
                ops->commit(disk->replica, FALSE, NULL));
  for (guint i = 0; i < n; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_true(put(disk, key, i + 1, FALSE));
  }
  g_assert_true(ops->checkpoint(disk->replica, TRUE, NULL));
}

static gboolean page_has(const guint8 *page, const char *text) {
  return memmem(page, QFS_PAGE_BYTES, text, strlen(text)) != NULL;
}

typedef enum { TABLE_LEAF = 13, INDEX_LEAF = 10 } PageType;

/* Closes the replica, and makes each page of this type that mentions `key` look empty. */
static void hide_rows(Disk *disk, PageType type, const char *key) {
  g_clear_pointer(&disk->replica, qfs_replica_close);
  GByteArray *bytes = sim_volume_bytes(disk->volume, FALSE);
  for (guint8 *page = bytes->data; page < bytes->data + bytes->len; page += QFS_PAGE_BYTES)
    if (page[0] == type && page_has(page, key))
      memset(page + 1, 0, QFS_PAGE_BYTES - 1);
}

static void assert_get_fails(QfsReplica *replica, const char *key, QfsReplicaError code) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsRecord) record = NULL;
  replica->ops->record_get(replica, key, &record, &error);
  g_assert_error(error, QFS_REPLICA_ERROR, (int)code);
}

static void test_corrupt_page_is_reported(void) {
  /* The page of an index loses its last entry, but remains a valid page for SQLite. */
  Disk disk;
  disk_begin_with_keys(&disk, 3);
  g_clear_pointer(&disk.replica, qfs_replica_close);
  GByteArray *bytes = sim_volume_bytes(disk.volume, FALSE);
  for (guint8 *page = bytes->data; page < bytes->data + bytes->len; page += QFS_PAGE_BYTES)
    if (page[0] == INDEX_LEAF && page_has(page, "key2"))
      page[4]--; /* This is the low byte of the number of cells. */
  QfsReplica *reader = qfs_sqlite_replica_open_reader(disk.dir, NULL);
  assert_get_fails(reader, "key2", QFS_REPLICA_ERROR_CORRUPT);
  qfs_replica_close(reader);
  disk_end(&disk);
}

static void test_ignored_read_error_fails_the_transaction(void) {
  /* SQLite rolls a transaction back if one of its reads meets a corrupt page. The caller ignores
   * that read and goes on writing. */
  Disk disk;
  disk_begin_with_keys(&disk, 3);
  g_clear_pointer(&disk.replica, qfs_replica_close);
  GByteArray *bytes = sim_volume_bytes(disk.volume, FALSE);
  for (guint8 *page = bytes->data; page < bytes->data + bytes->len; page += QFS_PAGE_BYTES)
    if (page[0] == TABLE_LEAF && page_has(page, "key2"))
      page[QFS_PAGE_BYTES / 2] ^= 1;
  disk_open(&disk);
  const QfsReplicaOps *ops = disk.replica->ops;
  g_autoptr(GError) error = NULL;
  g_autoptr(GBytes) data = g_bytes_new_static("x", 1);
  const QfsChunk chunk = {.object = {1, 1}, .version = 1, .seq = 9, .data = data};
  /* The removal moves the transaction from the write buffer into SQLite. */
  g_assert_true(ops->begin(disk.replica, NULL) &&
                ops->chunk_remove(disk.replica, chunk.object, 0, 0, NULL) &&
                ops->chunk_put(disk.replica, &chunk, NULL));
  assert_get_fails(disk.replica, "key2", QFS_REPLICA_ERROR_CORRUPT);
  g_assert_false(ops->chunk_put(disk.replica, &chunk, &error) &&
                 ops->commit(disk.replica, TRUE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  ops->rollback(disk.replica);
  g_autoptr(QfsChunk) stored = NULL;
  g_assert_true(ops->chunk_exact(disk.replica, &chunk, &stored, NULL));
  g_assert_null(stored);
  disk_end(&disk);
}

static void test_corrupt_record_in_valid_page_is_reported(void) {
  /* A record was damaged in memory, before its page got its checksum. */
  Disk disk;
  disk_begin_with_keys(&disk, 1);
  g_clear_pointer(&disk.replica, qfs_replica_close);
  GByteArray *bytes = sim_volume_bytes(disk.volume, FALSE);
  for (guint8 *page = bytes->data; page < bytes->data + bytes->len; page += QFS_PAGE_BYTES)
    if (page[0] == TABLE_LEAF && page_has(page, "key0"))
      page[QFS_PAGE_BYTES - QFS_PAGE_TRAILER_BYTES - 1] ^= 1; /* The only row ends here. */
  g_autofree char *path = g_build_filename(disk.dir, "replica.db", NULL);
  g_assert_true(reseal(path));
  disk_open(&disk);
  assert_get_fails(disk.replica, "key0", QFS_REPLICA_ERROR_BAD_ROW);
  disk_end(&disk);
}

static void test_buffered_intent_reaches_the_tables(void) {
  g_autoptr(GPtrArray) records = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  g_autoptr(GPtrArray) stored = NULL;
  Disk disk;
  disk_begin_with_keys(&disk, 1);
  const QfsReplicaOps *ops = disk.replica->ops;
  g_ptr_array_add(records, qfs_record_new_tombstone("key0", 2));
  g_assert_true(ops->begin(disk.replica, NULL) && ops->intent_put(disk.replica, 2, records, NULL) &&
                ops->commit(disk.replica, FALSE, NULL) &&
                ops->checkpoint(disk.replica, TRUE, NULL));
  disk_lose_power(&disk);
  g_assert_true(ops->intent_get(disk.replica, 2, &stored, NULL));
  g_assert_nonnull(stored);
  disk_end(&disk);
}

static void test_corrupt_chunk_data_is_reported(void) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsChunk) chunk = NULL;
  Disk disk;
  disk_begin_with_keys(&disk, 1);
  g_assert_true(put_with_chunk(&disk, 2, FALSE));
  g_clear_pointer(&disk.replica, qfs_replica_close);
  g_autofree char *path = g_build_filename(disk.dir, "replica.db-data", NULL);
  sqlite3_file *file = qfs_side_file_open(path, TRUE);
  g_assert_cmpint(file->pMethods->xWrite(file, "x", 1, 100), ==, SQLITE_OK);
  qfs_side_file_close(file);
  disk_open(&disk);
  disk.replica->ops->chunk_get(disk.replica, (QfsObjectId){1, 1}, 0, 2, &chunk, NULL, &error);
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  disk_end(&disk);
}

static void test_corrupt_frame_is_reported(void) {
  /* The same happens to a page in the WAL, whose frames SQLite verifies only after a crash. */
  Disk disk;
  disk_begin_with_keys(&disk, 2);
  g_assert_true(put(&disk, "key2", 3, TRUE));
  move_into_tables(&disk);
  GByteArray *bytes = sim_volume_bytes(disk.volume, TRUE);
  for (gsize at = QFS_WAL_HEADER_BYTES; at + QFS_FRAME_BYTES <= bytes->len; at += QFS_FRAME_BYTES) {
    guint8 *page = bytes->data + at + QFS_FRAME_HEADER_BYTES;
    if (page[0] == INDEX_LEAF && page_has(page, "key2"))
      page[4]--;
  }
  QfsReplica *reader = qfs_sqlite_replica_open_reader(disk.dir, NULL);
  assert_get_fails(reader, "key2", QFS_REPLICA_ERROR_CORRUPT);
  qfs_replica_close(reader);
  disk_end(&disk);
}

static void test_frame_from_before_a_restart_is_reported(void) {
  /* The disk loses all writes of the WAL's second generation, which has the same pages as the first. */
  Disk disk;
  disk_begin_with_keys(&disk, 1);
  g_assert_true(put(&disk, "key0", 2, TRUE));
  move_into_tables(&disk);
  GByteArray *bytes = sim_volume_bytes(disk.volume, TRUE);
  const gsize len = bytes->len;
  g_autofree guint8 *old = g_memdup2(bytes->data, len);
  g_assert_true(disk.replica->ops->checkpoint(disk.replica, TRUE, NULL));
  g_assert_true(put(&disk, "key0", 3, TRUE));
  move_into_tables(&disk);
  g_assert_cmpuint(bytes->len, ==, len);
  memcpy(bytes->data, old, len);
  QfsReplica *reader = qfs_sqlite_replica_open_reader(disk.dir, NULL);
  assert_get_fails(reader, "key0", QFS_REPLICA_ERROR_CORRUPT);
  qfs_replica_close(reader);
  disk_end(&disk);
}

/* Adds frames to the WAL until a checkpoint has copied them all, so that the next write restarts it. */
static void fill_wal(Disk *disk) {
  const GByteArray *database = sim_volume_bytes(disk->volume, FALSE);
  for (guint i = 2; memmem(database->data, database->len, "copied", strlen("copied")) == NULL;
       i++) {
    g_assert_true(put(disk, "copied", i, TRUE));
    move_into_tables(disk);
    g_assert_true(disk->replica->ops->checkpoint(disk->replica, FALSE, NULL));
  }
}

static void test_torn_wal_header_is_no_damage(void) {
  /* The write of the new header fails and leaves a part of it. All frames are in the database by then. */
  for (guint64 seed = 1; seed <= DRAWS; seed++) {
    Disk disk;
    disk_begin_with_keys(&disk, 1);
    fill_wal(&disk);
    g_assert_true(put(&disk, "key0", 2, TRUE));
    disk.volume->random = (SimRandom){seed};
    disk.volume->fail_in = 1;
    g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
    gboolean more;
    g_assert_false(disk.replica->ops->record_scan(disk.replica, 0, NULL, 1, rows, &more, NULL));
    disk_kill(&disk);
    disk_open(&disk);
    g_assert_cmpuint(version(&disk, "key0"), ==, 2);
    disk_end(&disk);
  }
}

/* Salvages the replica, and checks that `key` and some other keys are corrupt rows afterwards, and
 * that all remaining keys are intact. */
static void assert_salvage_leaves_placeholder(Disk *disk, const QfsSalvagePeers *peers,
                                              const char *key) {
  g_autoptr(GError) error = NULL;
  guint intact = 0;
  qfs_replica_salvage(disk->dir, 1, peers, NULL, &error);
  g_assert_no_error(error);
  disk_open(disk);
  assert_get_fails(disk->replica, key, QFS_REPLICA_ERROR_BAD_ROW);
  for (guint i = 0; i < MANY_KEYS; i++) {
    g_autofree char *other = g_strdup_printf("key%u", i);
    g_autoptr(QfsRecord) record = NULL;
    if (disk->replica->ops->record_get(disk->replica, other, &record, NULL))
      g_assert_true(record != NULL && record->timestamp == i + 1);
    intact += record != NULL;
  }
  g_assert_cmpuint(intact, >, MANY_KEYS / 2);
}

static void test_salvage_leaves_placeholders(void) {
  /* A page of the table is lost. Its rows might have had any file number or object, so searches by
   * those must fail. Otherwise garbage collection would remove the chunks of such a row. */
  g_autoptr(GPtrArray) found = qfs_records_new();
  Disk disk;
  disk_begin_with_keys(&disk, MANY_KEYS);
  hide_rows(&disk, TABLE_LEAF, "key300");
  assert_salvage_leaves_placeholder(&disk, NULL, "key300");
  g_assert_false(disk.replica->ops->numbered(disk.replica, 7, found, NULL));
  g_assert_false(disk.replica->ops->object_records(disk.replica, (QfsObjectId){1, 1}, found, NULL));
  disk_end(&disk);
}

static gboolean is_replica(const QfsNodeMeta *meta, guint64 hash, guint64 seq) {
  return TRUE;
}

/* Makes the disk that of one of two nodes that have all keys. */
static void store_view(Disk *disk, guint32 node) {
  const QfsNodeMeta meta = {
      .node = node, .has_view = TRUE, .view = {.nodes = 2, .replicas = 2, .in_sync = 3, .base = 3}};
  const QfsReplicaOps *ops = disk->replica->ops;
  g_assert_true(ops->begin(disk->replica, NULL) && ops->meta_store(disk->replica, &meta, NULL) &&
                ops->commit(disk->replica, TRUE, NULL));
}

static void test_salvage_takes_lost_names_from_other_nodes(void) {
  /* A name is lost in the table and in both indexes. */
  Disk disk, other;
  disk_begin_with_keys(&disk, MANY_KEYS);
  disk_begin_with_keys(&other, MANY_KEYS);
  store_view(&disk, 1);
  store_view(&other, 2);
  hide_rows(&disk, TABLE_LEAF, "key300");
  hide_rows(&disk, INDEX_LEAF, "key300");
  char *const dirs[] = {disk.dir, other.dir, NULL}, *const in_outage[] = {
                                                        disk.dir, (char *)"/nonexistent", NULL};
  QfsSalvageReport report = {0};
  g_assert_false(qfs_replica_salvage(
      disk.dir, 1, &(QfsSalvagePeers){in_outage, is_replica, 0, FALSE}, &report, NULL));
  g_assert_cmpuint(report.awaited, ==, 2);
  assert_salvage_leaves_placeholder(&disk, &(QfsSalvagePeers){dirs, is_replica, 0, FALSE},
                                    "key300");
  disk_end(&disk);
  disk_end(&other);
}

static void test_salvage_refuses_outdated_rows(void) {
  /* The disk loses a write to the table and to its indexes, so that they agree on an old version. */
  g_autoptr(GError) error = NULL;
  Disk disk;
  disk_begin_with_keys(&disk, 1);
  GByteArray *bytes = sim_volume_bytes(disk.volume, FALSE);
  const gsize len = bytes->len;
  g_autofree guint8 *old = g_memdup2(bytes->data, len);
  g_assert_true(put(&disk, "key0", 2, TRUE));
  g_assert_true(disk.replica->ops->checkpoint(disk.replica, TRUE, NULL));
  g_clear_pointer(&disk.replica, qfs_replica_close);
  for (gsize at = 0; at < len; at += QFS_PAGE_BYTES)
    if (page_has(old + at, "key0"))
      memcpy(bytes->data + at, old + at, QFS_PAGE_BYTES);
  disk_open(&disk);
  assert_get_fails(disk.replica, "key0", QFS_REPLICA_ERROR_CORRUPT);
  g_clear_pointer(&disk.replica, qfs_replica_close);
  qfs_replica_salvage(disk.dir, 1, NULL, NULL, &error);
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  disk_end(&disk);
}

/* Opens the replica while the requested faults last, and closes it. */
static void disk_try_open(Disk *disk) {
  QfsReplica *replica = qfs_sqlite_replica_open(disk->dir, 1, FALSE, FALSE, NULL);
  g_clear_pointer(&replica, qfs_replica_close);
}

static void test_failed_openings_damage_no_page(void) {
  /* Writes fail from some point of the first opening on, which can interrupt its checkpoint. Then one
   * read of the second opening fails. A quarter of all combinations is tried. */
  Disk disk;
  disk_begin_with_keys(&disk, 100);
  qfs_replica_close(disk.replica);
  /* Without the redo log, the change goes straight to the WAL. */
  disk.replica = qfs_tables_open(disk.dir, 1, FALSE, FALSE, NULL);
  g_assert_true(put(&disk, "key0", 1000, TRUE));
  disk_kill(&disk);
  sim_volume_keep_copy(disk.volume);
  gboolean write_failed = TRUE;
  for (guint n = 1; write_failed; n++) {
    gboolean read_failed = TRUE;
    for (guint m = 1 + n % 4; read_failed; m += 4) {
      g_assert_true(sim_volume_damage(disk.volume, SIM_DAMAGE_OLD_COPY));
      const guint64 before = disk.volume->n_failed;
      disk.volume->fail_in = n;
      disk.volume->stay = disk.volume->lossless_sync_failure = TRUE;
      disk_try_open(&disk);
      write_failed = disk.volume->n_failed > before;
      disk.volume->fail_in = 0;
      disk.volume->read_fail_in = m;
      disk_try_open(&disk);
      read_failed = disk.volume->read_fail_in == 0;
      disk.volume->read_fail_in = 0;
      disk_open(&disk);
      g_assert_cmpuint(version(&disk, "key0"), ==, 1000);
      g_autoptr(GError) error = NULL;
      gboolean is_done = FALSE;
      while (!is_done && disk.replica->ops->verify(disk.replica, &is_done, &error))
        continue;
      g_assert_no_error(error);
      disk_kill(&disk);
    }
  }
  disk_end(&disk);
}

/* Commits the version of "key" that the write `seq` has created. */
static QfsApplyResult put_new_version(Disk *disk, guint64 timestamp, guint64 seq) {
  const QfsReplicaOps *ops = disk->replica->ops;
  g_autoptr(QfsRecord) record = qfs_record_new("key");
  record->timestamp = timestamp;
  record->birth = record->seq = seq;
  record->kind = QFS_KIND_VALUE;
  QfsApplyResult result = QFS_APPLY_SAME;
  g_assert_true(ops->begin(disk->replica, NULL) &&
                ops->record_apply(disk->replica, record, FALSE, &result, NULL) &&
                ops->commit(disk->replica, TRUE, NULL));
  return result;
}

/* A later write with a lower timestamp must lose. The first power failure moves the row into the
 * tables. After the second, only the stored bound tells the replica that it must look at the row. */
static void test_bound_on_timestamps(void) {
  Disk disk = {0};
  disk_begin(&disk, 1);
  g_assert_true(put(&disk, "other", 1, TRUE));
  g_assert_cmpint(put_new_version(&disk, 1000, 10), ==, QFS_APPLY_APPLIED);
  for (guint64 seq = 11; seq <= 12; seq++) {
    disk_lose_power(&disk);
    g_assert_cmpint(put_new_version(&disk, 999, seq), ==, QFS_APPLY_SUPERSEDED);
    g_assert_cmpuint(version(&disk, "key"), ==, 1000);
  }
  disk_end(&disk);
}

void add_storage_scenarios(void) {
  harness_add_known_failure("/storage/torn-wal-header-is-no-damage",
                            test_torn_wal_header_is_no_damage);
  harness_add("/storage/bound-on-timestamps", test_bound_on_timestamps);
  harness_add("/storage/failed-openings-damage-no-page", test_failed_openings_damage_no_page);
  harness_add("/storage/ignored-read-error-fails-the-transaction",
              test_ignored_read_error_fails_the_transaction);
  harness_add("/storage/corrupt-page-is-reported", test_corrupt_page_is_reported);
  harness_add("/storage/corrupt-record-in-valid-page-is-reported",
              test_corrupt_record_in_valid_page_is_reported);
  harness_add("/storage/corrupt-chunk-data-is-reported", test_corrupt_chunk_data_is_reported);
  harness_add("/storage/buffered-intent-reaches-the-tables",
              test_buffered_intent_reaches_the_tables);
  harness_add("/storage/corrupt-frame-is-reported", test_corrupt_frame_is_reported);
  harness_add("/storage/frame-from-before-a-restart-is-reported",
              test_frame_from_before_a_restart_is_reported);
  harness_add("/storage/salvage-leaves-placeholders", test_salvage_leaves_placeholders);
  harness_add("/storage/salvage-takes-lost-names-from-other-nodes",
              test_salvage_takes_lost_names_from_other_nodes);
  harness_add("/storage/salvage-refuses-outdated-rows", test_salvage_refuses_outdated_rows);
  harness_add("/storage/block-with-live-patches-is-not-reused",
              test_block_with_live_patches_is_not_reused);
  harness_add("/storage/read-error-during-replay-loses-no-write",
              test_read_error_during_replay_loses_no_write);
  harness_add("/storage/small-durable-commit-needs-one-sync",
              test_small_durable_commit_needs_one_sync);
  harness_add("/storage/surviving-version-has-its-chunk-data",
              test_surviving_version_has_its_chunk_data);
  harness_add("/storage/lost-chunk-marker-does-not-replace-good-copy",
              test_lost_chunk_marker_does_not_replace_good_copy);
  harness_add("/storage/data-is-durable-again-after-a-failed-sync",
              test_data_is_durable_again_after_a_failed_sync);
  harness_add("/storage/power-failure-leaves-a-prefix-of-commits",
              test_power_failure_leaves_a_prefix_of_commits);
  harness_add("/storage/durable-commits-survive-power-failures",
              test_durable_commits_survive_power_failures);
}
