/* Tests the chunk file, which stores the data of chunks outside SQLite. The data must be written
 * only once, survive any process crash and never be confused with another chunk's data. The disk
 * space of removed chunks must be released. */
#include "fault_vfs.h"
#include "replica_fixture.h"

#include "storage/buffer/write_buffer.h"
#include "storage/os/activity.h"
#include "storage/os/chunk_file.h"
#include "storage/os/side_file.h"
#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/chunk.h"
#include "storage/sqlite/tables/quarantine.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#define OBJECT ((QfsObjectId){7, 9})
#define SIZE QFS_CHUNK_SIZE

/* Controls the replacements for fallocate and statvfs in this file, which simulate a small disk
 * or a filesystem without holes. */
static struct {
  gboolean knows_no_holes;
  guint64 left; /* Free bytes that statvfs reports, or 0 to report the real value. */
} disk;

int fallocate(int fd, int mode, off_t offset, off_t len) {
  if (!disk.knows_no_holes)
    return (int)syscall(SYS_fallocate, fd, mode, offset, len);
  errno = EOPNOTSUPP;
  return -1;
}

int statvfs(const char *path, struct statvfs *out) {
  const int fd = open(path, O_RDONLY | O_CLOEXEC);
  const int result = fd >= 0 ? fstatvfs(fd, out) : -1;
  if (fd >= 0)
    close(fd);
  if (result == 0 && disk.left > 0)
    out->f_bavail = disk.left / out->f_frsize;
  return result;
}

/* The time that the replacement for g_get_monotonic_time returns. It advances only when a test
 * changes it. */
static gint64 now_us = G_USEC_PER_SEC;
gint64 g_get_monotonic_time(void) {
  return now_us;
}

/* Sets the simulated free disk space. The sleep is needed because a replica that saw ample space
 * does not check again for AMPLE_SPACE_RECHECK_MS (write_buffer.c). */
static void set_left(guint64 left) {
  disk.left = left;
  g_usleep(40 * 1000);
}

static void set_up(Fixture *fixture, gconstpointer data) {
  fault_vfs_reset();
  fixture_set_up(fixture, data);
  /* The first transaction always goes to SQLite. Only later ones can use the write buffer. */
  put_text(fixture->replica, "first", 1, 1, "1");
}

static void tear_down(Fixture *fixture, gconstpointer data) {
  fault_vfs_reset();
  memset(&disk, 0, sizeof disk);
  fixture_tear_down(fixture, data);
}

static void put_filled(QfsReplica *replica, guint64 index, guint64 version, char with) {
  g_autofree char *text = g_strnfill(SIZE, with);
  put_chunk(replica, OBJECT, index, version, version, text);
}

/* Returns the newest row of chunk `index` up to `max_version`, or NULL if there is none. */
static QfsChunk *chunk_of(QfsReplica *replica, guint64 index, guint64 max_version) {
  g_autoptr(GError) error = NULL;
  QfsChunk *chunk = NULL;
  g_assert_true(replica->ops->chunk_get(replica, OBJECT, index, max_version, &chunk, NULL, &error));
  g_assert_no_error(error);
  return chunk;
}

/* Asserts that a chunk is filled with the byte `with`, or that it does not exist if `with` is 0. */
static void assert_filled(QfsReplica *replica, guint64 index, guint64 max_version, char with) {
  g_autoptr(QfsChunk) chunk = chunk_of(replica, index, max_version);
  if (with == 0) {
    g_assert_null(chunk);
    return;
  }
  g_autofree char *text = g_strnfill(SIZE, with);
  g_assert_nonnull(chunk);
  g_assert_cmpmem(g_bytes_get_data(chunk->data, NULL), g_bytes_get_size(chunk->data), text, SIZE);
}

static gsize file_size(const Fixture *fixture, const char *name, gboolean on_disk) {
  g_autofree char *path = g_build_filename(fixture->dir, name, NULL);
  GStatBuf st;
  if (g_stat(path, &st) != 0)
    return 0;
  return on_disk ? (gsize)st.st_blocks * 512 : (gsize)st.st_size;
}

static gsize data_size(const Fixture *fixture) {
  return file_size(fixture, "replica.db-data", FALSE);
}

static void commit_durably(QfsReplica *replica) {
  begin(replica);
  g_assert_true(replica->ops->commit(replica, TRUE, NULL));
}

static void remove_chunk(QfsReplica *replica, guint64 index, guint64 version) {
  begin(replica);
  g_assert_true(replica->ops->chunk_remove(replica, OBJECT, index, version, NULL));
  commit(replica);
}

static gboolean checkpoint(QfsReplica *replica, GError **error) {
  return replica->ops->checkpoint(replica, TRUE, error);
}

/* Chunk data is stored only in the chunk file, not in the SQLite database or its WAL. The writer
 * and readers can read it both before and after the write buffer is flushed. */
static void chunk_data_is_written_only_once(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  for (guint i = 0; i < 64; i++)
    put_filled(fixture->replica, i, 1, (char)('a' + i % 26));
  assert_filled(fixture->replica, 3, 1, 'd');
  assert_filled(reader, 3, 1, 'd');
  flush_to_tables(fixture->replica);
  assert_filled(fixture->replica, 3, 1, 'd');
  assert_filled(reader, 3, 1, 'd');
  assert_filled(reader, 64, 1, 0);
  g_assert_cmpuint(data_size(fixture), ==, 64 * SIZE);
  g_assert_cmpuint(file_size(fixture, "replica.db", FALSE) +
                       file_size(fixture, "replica.db-wal", FALSE),
                   <, 16 * SIZE);
  g_autofree char *bytes = raw_text(fixture, "select sum(bytes) from chunks"),
                  *blocks = raw_text(fixture, "select count(distinct block) from chunks");
  g_assert_cmpstr(bytes, ==, "4194304");
  g_assert_cmpstr(blocks, ==, "64");
}

static void put_short_chunks(QfsReplica *replica, guint64 from, guint64 to) {
  for (guint64 i = from; i < to; i++) {
    g_autofree char *text = g_strnfill(1 + i * 64, (char)('a' + i % 26));
    put_chunk(replica, OBJECT, i, 1, 1, text);
  }
}

static void assert_short_chunks(QfsReplica *replica, guint64 count) {
  for (guint64 i = 0; i < count; i++) {
    g_autofree char *text = g_strnfill(1 + i * 64, (char)('a' + i % 26));
    g_autoptr(QfsChunk) chunk = chunk_of(replica, i, 1);
    g_assert_nonnull(chunk);
    g_assert_cmpmem(g_bytes_get_data(chunk->data, NULL), g_bytes_get_size(chunk->data), text,
                    strlen(text));
  }
}

/* Short chunks stay in the write buffer like long ones, share blocks and survive a crash. */
static void short_chunks_force_no_flush(Fixture *fixture, gconstpointer data) {
  const gsize wal_size = file_size(fixture, "replica.db-wal", FALSE);
  put_short_chunks(fixture->replica, 0, 64);
  g_assert_cmpuint(file_size(fixture, "replica.db-wal", FALSE), ==, wal_size);
  g_assert_cmpuint(data_size(fixture), >, 3 * SIZE);
  g_assert_cmpuint(data_size(fixture), <=, 4 * SIZE);
  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  assert_short_chunks(left.replica, 64);
  end_left(&left);
}

/* On a nearly full disk, short chunks go into their rows. */
static void short_chunks_take_no_slots_on_a_small_disk(Fixture *fixture, gconstpointer data) {
  put_short_chunks(fixture->replica, 0, 16);
  set_left(8u << 20);
  g_assert_true(checkpoint(fixture->replica, NULL));
  put_short_chunks(fixture->replica, 16, 64);
  g_assert_cmpuint(data_size(fixture), <=, SIZE);
  assert_short_chunks(fixture->replica, 64);
}

/* A chunk has versions in both the write buffer and the tables. A read returns the newest
 * version up to its limit, and a listing contains each version once. */
static void buffered_and_flushed_versions_are_merged(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  put_filled(fixture->replica, 0, 2, 'b');
  put_filled(fixture->replica, 0, 6, 'f');
  flush_to_tables(fixture->replica);
  put_filled(fixture->replica, 0, 4, 'd');
  put_filled(fixture->replica, 0, 6, 'F'); /* Overwrite a version that is already in the tables. */
  put_filled(fixture->replica, 5, 1, 'x');
  put_filled(fixture->replica, 6, 1, 'y'); /* The listing must not end where the tables do. */
  static const char expected[] = {0, 0, 'b', 'b', 'd', 'd', 'F', 'F'};
  for (guint64 version = 1; version < G_N_ELEMENTS(expected); version++) {
    QfsChunk *chunk = NULL;
    gboolean newer = FALSE;
    assert_filled(reader, 0, version, expected[version]);
    g_assert_true(reader->ops->chunk_get(reader, OBJECT, 0, version, &chunk, &newer, NULL));
    g_assert_cmpint(newer, ==, version < 6);
    qfs_chunk_free(chunk);
  }
  GString *listed = g_string_new(NULL);
  g_autoptr(QfsChunk) after = NULL;
  for (gboolean more = TRUE; more;) {
    g_autoptr(GPtrArray) rows = new_chunks();
    g_assert_true(reader->ops->chunk_list(reader, after, 1, rows, &more, NULL));
    if (rows->len == 0)
      break;
    qfs_chunk_free(after);
    after = qfs_chunk_copy(rows->pdata[0]);
    g_string_append_printf(listed, "%u@%u ", (guint)after->index, (guint)after->version);
  }
  g_assert_cmpstr(listed->str, ==, "0@2 0@4 0@6 5@1 6@1 ");
  g_string_free(listed, TRUE);
  /* Only the writer sees its uncommitted chunk, and a rollback removes the chunk. */
  begin(fixture->replica);
  g_autofree char *text = g_strnfill(SIZE, 'z');
  g_autoptr(GBytes) bytes = g_bytes_new(text, SIZE);
  const QfsChunk chunk = {.object = OBJECT, .index = 0, .version = 7, .seq = 7, .data = bytes};
  g_assert_true(fixture->replica->ops->chunk_put(fixture->replica, &chunk, NULL));
  assert_filled(fixture->replica, 0, 9, 'z');
  assert_filled(reader, 0, 9, 'F');
  fixture->replica->ops->rollback(fixture->replica);
  assert_filled(fixture->replica, 0, 9, 'F');
}

/* Committed chunks and records survive two process crashes in a row. */
static void commits_survive_process_crashes(Fixture *fixture, gconstpointer data) {
  put_filled(fixture->replica, 0, 1, 'a');
  flush_to_tables(fixture->replica);
  put_filled(fixture->replica, 1, 1, 'b');
  put_text(fixture->replica, "with", 2, 2, "it");
  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  put_filled(left.replica, 2, 1, 'c');
  Fixture again = fixture_after_death(&left);
  fixture_open(&again);
  for (guint i = 0; i < 3; i++)
    assert_filled(again.replica, i, 1, (char)('a' + i));
  assert_text(again.replica, "with", "it");
  end_left(&again);
  end_left(&left);
}

/* A read error in the chunk file makes opening the replica fail. It must not be mistaken for the
 * end of the redo log. */
static void read_error_does_not_truncate_the_log(Fixture *fixture, gconstpointer data) {
  put_filled(fixture->replica, 0, 1, 'a');
  put_text(fixture->replica, "k", 1, 1, "after");
  Fixture left = fixture_after_death(fixture);
  fault.unreadable = "-data";
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_sqlite_replica_open(left.dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  fault_vfs_reset();
  fixture_open(&left);
  assert_filled(left.replica, 0, 1, 'a');
  assert_text(left.replica, "k", "after");
  end_left(&left);
}

/* A bad sector makes one chunk corrupt, in the redo log or in the tables. It can be replaced. */
static void unreadable_data_is_a_corrupt_row(Fixture *fixture, gconstpointer data) {
  QfsReplica *replica = fixture->replica;
  put_filled(replica, 0, 1, 'a');
  flush_to_tables(replica);
  put_filled(replica, 1, 1, 'b');
  for (guint64 index = 0; index < 2; index++) {
    g_autoptr(GError) error = NULL;
    QfsChunk *chunk = NULL;
    fault.unreadable = "-data";
    g_assert_false(replica->ops->chunk_get(replica, OBJECT, index, 1, &chunk, NULL, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
    fault_vfs_reset();
    put_filled(replica, index, 1, 'c');
    assert_filled(replica, index, 1, 'c');
  }
}

/* A power failure may leave a redo log entry without the chunk data that it refers to. That
 * entry and all later ones are then discarded. */
static void redo_entry_without_data_is_discarded(Fixture *fixture, gconstpointer data) {
  put_filled(fixture->replica, 0, 1, 'a');
  put_text(fixture->replica, "k", 1, 1, "before");
  put_filled(fixture->replica, 1, 1, 'b');
  put_text(fixture->replica, "k", 2, 2, "after");
  Fixture left = fixture_after_death(fixture);
  g_autofree char *path = g_build_filename(left.dir, "replica.db-data", NULL);
  FILE *file = fopen(path, "r+");
  g_assert_cmpint(fseek(file, SIZE + 4096, SEEK_SET), ==, 0);
  g_assert_cmpint(fputc(0, file), ==, 0);
  g_assert_cmpint(fclose(file), ==, 0);
  fixture_open(&left);
  assert_filled(left.replica, 0, 1, 'a');
  assert_filled(left.replica, 1, 1, 0);
  assert_text(left.replica, "k", "before");
  end_left(&left);
}

/* Chunk data is synced before SQLite stores its location. If that sync fails, the replica
 * refuses further transactions. */
static void data_is_synced_before_its_location(Fixture *fixture, gconstpointer data) {
  g_autoptr(GError) error = NULL;
  g_autoptr(GPtrArray) rows = new_records();
  gboolean more;
  put_filled(fixture->replica, 0, 1, 'a');
  fault.countdown = 0;
  fault.syncs_only = TRUE;
  g_assert_false(
      fixture->replica->ops->record_scan(fixture->replica, 0, NULL, 1, rows, &more, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  fault_vfs_reset();
  g_assert_false(fixture->replica->ops->begin(fixture->replica, NULL));
  fixture_close(fixture);
  /* Reopening writes the data again, because the kernel may have dropped it after the failed
   * sync. */
  const guint writes = fault.writes;
  fixture_open(fixture);
  g_assert_cmpuint(fault.writes, >, writes);
  assert_filled(fixture->replica, 0, 1, 'a');
}

/* The block of a removed chunk is reused only after the removal is durable. */
static void block_is_reused_only_after_durable_removal(Fixture *fixture, gconstpointer data) {
  for (guint i = 0; i < 4; i++)
    put_filled(fixture->replica, i, 1, 'a');
  flush_to_tables(fixture->replica);
  commit_durably(fixture->replica);
  remove_chunk(fixture->replica, 2, 1);
  put_filled(fixture->replica, 4, 1, 'b');
  g_assert_cmpuint(data_size(fixture), ==, 5 * SIZE);
  commit_durably(fixture->replica);
  put_filled(fixture->replica, 5, 1, 'c');
  g_assert_cmpuint(data_size(fixture), ==, 5 * SIZE);
  static const char expected[] = {'a', 'a', 0, 'a', 'b', 'c'};
  for (guint i = 0; i < G_N_ELEMENTS(expected); i++)
    assert_filled(fixture->replica, i, 1, expected[i]);
}

/* The block of an overwritten chunk is freed, whether its row was still in the write buffer or
 * already in the tables. */
static void overwritten_block_is_freed(Fixture *fixture, gconstpointer data) {
  put_filled(fixture->replica, 0, 1, 'a');
  put_filled(fixture->replica, 0, 1, 'b');
  flush_to_tables(fixture->replica);
  put_filled(fixture->replica, 0, 1, 'c');
  flush_to_tables(fixture->replica);
  commit_durably(fixture->replica);
  put_filled(fixture->replica, 1, 1, 'x');
  put_filled(fixture->replica, 2, 1, 'y');
  g_assert_cmpuint(data_size(fixture), ==, 3 * SIZE);
  assert_filled(fixture->replica, 0, 1, 'c');
  assert_filled(fixture->replica, 1, 1, 'x');
  assert_filled(fixture->replica, 2, 1, 'y');
}

/* The disk space of removed chunks is returned to the filesystem. */
static void removing_chunks_frees_disk_space(Fixture *fixture, gconstpointer data) {
  gboolean more;
  for (guint i = 0; i < 20; i++)
    put_filled(fixture->replica, i, 1, 'a');
  g_assert_true(checkpoint(fixture->replica, NULL));
  g_assert_cmpuint(file_size(fixture, "replica.db-data", TRUE), >=, 20 * SIZE);
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->object_drop(fixture->replica, OBJECT, 19, &more, NULL));
  commit(fixture->replica);
  g_assert_true(checkpoint(fixture->replica, NULL));
  if (file_size(fixture, "replica.db-data", TRUE) >= 20 * SIZE) {
    g_test_skip("the filesystem cannot punch holes");
    return;
  }
  g_assert_cmpuint(file_size(fixture, "replica.db-data", TRUE), <, 3 * SIZE);
  assert_filled(fixture->replica, 19, 1, 'a');
  for (guint i = 30; i < 50; i++)
    put_filled(fixture->replica, i, 1, 'b');
  g_assert_cmpuint(data_size(fixture), ==, 21 * SIZE);
  assert_filled(fixture->replica, 49, 1, 'b');
}

/* Holes are punched for free blocks only after writing has stopped, or when disk space is low. */
static void holes_are_punched_when_idle(Fixture *fixture, gconstpointer data) {
  enum { N = QFS_CHUNK_FILE_PENDING_MAX + 44 };
  for (guint round = 1; round <= 2; round++) {
    gboolean more;
    set_left(G_GUINT64_CONSTANT(100) << 30);
    for (guint i = 0; i < N; i++)
      put_filled(fixture->replica, i, round, 'a');
    begin(fixture->replica);
    g_assert_true(fixture->replica->ops->object_drop(fixture->replica, OBJECT, N, &more, NULL));
    commit(fixture->replica);
    idle_step(fixture->replica);
    g_assert_cmpuint(file_size(fixture, "replica.db-data", TRUE), >=, N * SIZE);
    if (round == 1)
      now_us += 3 * G_USEC_PER_SEC;
    else
      set_left(250u << 20);
    idle_step(fixture->replica);
    g_assert_cmpuint(file_size(fixture, "replica.db-data", TRUE), <, 3 * SIZE);
  }
}

/* Closing a replica releases the disk space of all removed chunks, including the most recent
 * ones. */
static void closing_frees_disk_space(Fixture *fixture, gconstpointer data) {
  for (guint i = 0; i < 20; i++)
    put_filled(fixture->replica, i, 1, 'a');
  flush_to_tables(fixture->replica);
  for (guint i = 0; i < 19; i++)
    remove_chunk(fixture->replica, i, 1);
  fixture_close(fixture);
  g_assert_cmpuint(file_size(fixture, "replica.db-data", TRUE), <, 3 * SIZE);
  fixture_open(fixture);
  assert_filled(fixture->replica, 19, 1, 'a');
}

/* A quarantine is interrupted after it has renamed the chunk file. Repeating the quarantine must
 * keep that renamed file. */
static void interrupted_quarantine_keeps_chunk_file(Fixture *fixture, gconstpointer data) {
  g_autoptr(GError) error = NULL;
  g_autofree char *live = g_build_filename(fixture->dir, "replica.db-data", NULL);
  g_autofree char *quarantine = g_build_filename(fixture->dir, "replica.damaged-data", NULL);
  put_filled(fixture->replica, 0, 1, 'a');
  fixture_close(fixture);
  g_assert_cmpint(g_rename(live, quarantine), ==, 0);
  g_assert_true(qfs_replica_quarantine(fixture->dir, "tried", NULL, &error));
  g_assert_no_error(error);
  g_assert_true(g_file_test(quarantine, G_FILE_TEST_EXISTS));
  fixture_open(fixture);
}

/* Returns the first byte of the chunk file of the quarantined replica `name`, or 0 if that replica
 * does not exist. */
static char quarantined_byte(Fixture *fixture, const char *name) {
  g_autofree char *database = g_build_filename(fixture->dir, name, NULL),
                  *chunks = g_strconcat(database, "-data", NULL), *bytes = NULL;
  const gboolean exists = g_file_get_contents(chunks, &bytes, NULL, NULL);
  g_assert_cmpint(g_file_test(database, G_FILE_TEST_EXISTS), ==, exists);
  return exists ? bytes[0] : 0;
}

/* An earlier quarantine may have the last copy of some data, even if it has no more records than
 * its successor. The two oldest and the newest are kept, so that they do not fill the disk. */
static void earlier_quarantines_are_kept(Fixture *fixture, gconstpointer data) {
  for (char fill = 'a'; fill <= 'e'; fill++) {
    put_filled(fixture->replica, 0, 1, fill);
    fixture_close(fixture);
    g_assert_true(qfs_replica_quarantine(fixture->dir, "tried", NULL, NULL));
    g_assert_cmpint(quarantined_byte(fixture, "replica.damaged"), ==, fill);
    g_assert_cmpint(quarantined_byte(fixture, "replica.damaged.2"), ==, fill > 'a' ? 'a' : 0);
    g_assert_cmpint(quarantined_byte(fixture, "replica.damaged.3"), ==, fill > 'b' ? 'b' : 0);
    g_assert_cmpint(quarantined_byte(fixture, "replica.damaged.4"), ==, 0);
    fixture_open(fixture);
    put_text(fixture->replica, "first", 1, 1, "1"); /* As in set_up. */
  }
  /* A full disk deletes them all. */
  g_assert_true(qfs_replica_discard_quarantine(fixture->dir, NULL));
  g_assert_cmpint(quarantined_byte(fixture, "replica.damaged"), ==, 0);
  g_assert_cmpint(quarantined_byte(fixture, "replica.damaged.2"), ==, 0);
  g_assert_cmpint(quarantined_byte(fixture, "replica.damaged.3"), ==, 0);
}

/* On a small disk, removing chunks returns their space to the filesystem. The data must not go
 * into the SQLite file, where it would need space in the WAL too. */
static void space_is_freed_on_a_small_disk(Fixture *fixture, gconstpointer data) {
  gboolean more;
  set_left(32u << 20);
  g_assert_true(checkpoint(fixture->replica, NULL));
  for (guint i = 0; i < 40; i++)
    put_filled(fixture->replica, i, 1, 'a');
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->object_drop(fixture->replica, OBJECT, 40, &more, NULL));
  commit(fixture->replica);
  g_assert_true(checkpoint(fixture->replica, NULL));
  const guint64 spare_pages = 256 << 10;
  g_assert_cmpuint(file_size(fixture, "replica.db", TRUE), <, 6 * SIZE + spare_pages);
}

/* If the filesystem cannot punch holes, new chunks on a nearly full disk reuse the blocks of
 * deleted chunks. */
static void blocks_are_reused_without_hole_punching(Fixture *fixture, gconstpointer data) {
  gboolean more;
  disk.knows_no_holes = TRUE;
  for (guint i = 0; i < 20; i++)
    put_filled(fixture->replica, i, 1, 'a');
  set_left(8u << 20);
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->object_drop(fixture->replica, OBJECT, 20, &more, NULL));
  commit(fixture->replica);
  g_assert_true(checkpoint(fixture->replica, NULL));
  g_assert_cmpuint(stats_of(fixture->replica).reusable, >=, 20 * SIZE);
  for (guint i = 0; i < 20; i++)
    put_filled(fixture->replica, i, 2, 'b');
  g_assert_true(checkpoint(fixture->replica, NULL));
  g_assert_cmpuint(data_size(fixture), ==, 20 * SIZE);
  /* The database contains its own pages and its spare space (checkpoint.c), but not the 20
   * chunks. */
  g_assert_cmpuint(file_size(fixture, "replica.db", FALSE), <=, 8 * SIZE);
  assert_filled(fixture->replica, 19, 2, 'b');
}

/* A commit that reports failure may still be visible after the replica is reopened. The blocks
 * that it refers to must therefore not be freed yet. */
static void failed_commit_keeps_its_blocks(Fixture *fixture, gconstpointer data) {
  enum { N = QFS_CHUNK_FILE_PENDING_MAX + 44 };
  g_autofree char *text = g_strnfill(SIZE, 'a');
  g_autoptr(GBytes) bytes = g_bytes_new(text, SIZE);
  g_autoptr(GError) error = NULL;
  gboolean more;
  flush_to_tables(fixture->replica);
  begin(fixture->replica);
  for (guint i = 0; i < N; i++) {
    const QfsChunk chunk = {.object = OBJECT, .index = i, .version = 1, .seq = 1, .data = bytes};
    g_assert_true(fixture->replica->ops->chunk_put(fixture->replica, &chunk, NULL));
  }
  /* Dropping an object forces the transaction to go directly to SQLite. */
  g_assert_true(
      fixture->replica->ops->object_drop(fixture->replica, (QfsObjectId){1, 1}, 1, &more, NULL));
  fault.fails_commit = TRUE;
  g_assert_false(fixture->replica->ops->commit(fixture->replica, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE);
  fixture->replica->ops->rollback(fixture->replica);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, FALSE, NULL));
  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  for (guint i = 0; i < N; i++)
    assert_filled(left.replica, i, 1, 'a');
  end_left(&left);
  /* After a later commit succeeds, the failed commit can no longer reappear, and its blocks are
   * free. */
  put_text(fixture->replica, "k", 2, 2, "v");
  g_assert_true(checkpoint(fixture->replica, NULL));
  for (guint i = 0; i < N; i++)
    put_filled(fixture->replica, i, 2, 'b');
  g_assert_cmpuint(data_size(fixture), ==, N * SIZE);
}

/* A process crash loses track of blocks that were about to be freed. A later checkpoint finds
 * them and makes them reusable. */
static void blocks_leaked_by_a_crash_are_reclaimed(Fixture *fixture, gconstpointer data) {
  for (guint i = 0; i < 3; i++)
    put_filled(fixture->replica, i, 1, 'a');
  flush_to_tables(fixture->replica);
  commit_durably(fixture->replica);
  /* The crash loses the fact that this chunk's block is free. */
  remove_chunk(fixture->replica, 1, 1);
  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  put_filled(left.replica, 3, 1, 'b'); /* The reopened replica has not found its free blocks yet. */
  g_assert_cmpuint(data_size(&left), ==, 4 * SIZE);
  g_assert_true(checkpoint(left.replica, NULL));
  put_filled(left.replica, 4, 1, 'c');
  g_assert_cmpuint(data_size(&left), ==, 4 * SIZE);
  static const char expected[] = {'a', 0, 'a', 'b', 'c'};
  for (guint i = 0; i < G_N_ELEMENTS(expected); i++)
    assert_filled(left.replica, i, 1, expected[i]);
  end_left(&left);
}

/* A committed wipe frees all blocks of the chunk file, and a wipe that is rolled back frees
 * none. */
static void wipe_frees_all_blocks(Fixture *fixture, gconstpointer data) {
  for (guint i = 0; i < 3; i++)
    put_filled(fixture->replica, i, 1, 'a');
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->wipe(fixture->replica, NULL));
  fixture->replica->ops->rollback(fixture->replica);
  put_filled(fixture->replica, 3, 1, 'b');
  g_assert_cmpuint(data_size(fixture), ==, 4 * SIZE);
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->wipe(fixture->replica, NULL));
  g_assert_true(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  for (guint i = 0; i < 4; i++)
    put_filled(fixture->replica, i, 2, 'c');
  g_assert_cmpuint(data_size(fixture), ==, 4 * SIZE);
  assert_filled(fixture->replica, 0, 1, 0);
  assert_filled(fixture->replica, 3, 2, 'c');
}

/* An old chunk row is restored by hand after another chunk has reused its block. The row is
 * reported as corrupt, and removing it must not free the other chunk's block. */
static void block_of_another_chunk_is_not_freed(Fixture *fixture, gconstpointer data) {
  g_autoptr(GError) error = NULL;
  QfsChunk *chunk = NULL;
  put_filled(fixture->replica, 0, 1, 'a');
  raw_sql(fixture, "CREATE TABLE kept AS SELECT * FROM chunk");
  remove_chunk(fixture->replica, 0, 1);
  commit_durably(fixture->replica);
  put_filled(fixture->replica, 1, 1, 'b');
  g_assert_cmpuint(data_size(fixture), ==, SIZE);
  raw_sql(fixture, "INSERT INTO chunk SELECT * FROM kept");
  g_assert_false(
      fixture->replica->ops->chunk_get(fixture->replica, OBJECT, 0, 1, &chunk, NULL, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  fixture_close(fixture);
  fixture_open(fixture); /* Both chunk rows now refer to the same block. */
  g_assert_true(checkpoint(fixture->replica, NULL));
  remove_chunk(fixture->replica, 0, 1);
  commit_durably(fixture->replica);
  put_filled(fixture->replica, 2, 1, 'c');
  assert_filled(fixture->replica, 1, 1, 'b');
  assert_filled(fixture->replica, 2, 1, 'c');
}

/* Runs after a reader has fetched a chunk's row and before it reads the data. It removes the row
 * and reuses the block for a newer version. */
static void replace_under_reader(gpointer data) {
  QfsReplica *replica = data;
  remove_chunk(replica, 0, 1);
  commit_durably(replica);
  put_filled(replica, 0, 2, 'b');
}

static void reader_retries_if_its_block_is_reused(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  put_filled(fixture->replica, 0, 1, 'a');
  flush_to_tables(fixture->replica);
  assert_filled(reader, 0, 9, 'a');
  fault.before_read_data = fixture->replica;
  fault.before_read_of = "-data";
  fault.before_read = replace_under_reader;
  assert_filled(reader, 0, 9, 'b');
  g_assert_cmpuint(data_size(fixture), ==, SIZE);
}

static void delete_file(const char *path) {
  g_assert_cmpint(g_unlink(path), ==, 0);
}
static void cut_file(const char *path) {
  g_assert_cmpint(truncate(path, 5000), ==, 0);
}

/* A replica whose chunk file is missing or truncated reports corruption when it is opened. A
 * salvage then turns the lost chunks into corrupt rows, and keeps everything else.
 * Deleting the file of an open replica is detected by the next checkpoint. */
static void missing_chunk_file_is_detected(Fixture *fixture, gconstpointer data) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-data", NULL);
  void (*const harm[])(const char *) = {delete_file, cut_file};
  for (guint i = 0; i < 3; i++)
    put_filled(fixture->replica, i, 1, 'a');
  for (guint i = 0; i < G_N_ELEMENTS(harm); i++) {
    g_autoptr(GError) error = NULL;
    Fixture left = fixture_after_death(fixture);
    g_autofree char *copy = g_build_filename(left.dir, "replica.db-data", NULL);
    fixture_open(&left);
    fixture_close(&left); /* Closing flushes all rows into the tables. */
    harm[i](copy);
    g_assert_null(qfs_sqlite_replica_open(left.dir, 3, TRUE, FALSE, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
    QfsSalvagePeers peers = {.dirs = (char *[]){NULL}, .is_needed = TRUE};
    /* The file may come back, so neither a conversion nor a needed node gives its data up. */
    g_assert_false(qfs_replica_salvage(left.dir, 3, NULL, NULL, NULL));
    g_assert_false(qfs_replica_salvage(left.dir, 3, &peers, NULL, NULL));
    peers.is_needed = FALSE;
    g_assert_true(qfs_replica_salvage(left.dir, 3, &peers, NULL, NULL));
    fixture_open(&left);
    assert_text(left.replica, "first", "1");
    put_filled(left.replica, 3, 1, 'b'); /* This may reuse the place of a lost block. */
    for (guint64 index = 0; index < 3; index++) {
      QfsChunk *chunk = NULL;
      g_clear_error(&error);
      g_assert_false(
          left.replica->ops->chunk_get(left.replica, OBJECT, index, 1, &chunk, NULL, &error));
      g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
      put_filled(left.replica, index, 1, 'a');
    }
    assert_filled(left.replica, 2, 1, 'a');
    assert_filled(left.replica, 3, 1, 'b');
    end_left(&left);
  }
  g_autoptr(GError) error = NULL;
  delete_file(path);
  g_assert_false(checkpoint(fixture->replica, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
}

/* Failure to open the chunk file is an I/O error, not corruption. The replica is intact once the
 * file can be opened again. */
static void open_error_is_not_corruption(Fixture *fixture, gconstpointer data) {
  g_autoptr(GError) error = NULL;
  put_filled(fixture->replica, 0, 1, 'a');
  fixture_close(fixture);
  fault.unopenable = "-data";
  g_assert_null(qfs_sqlite_replica_open(fixture->dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  fault.unopenable = NULL;
  fixture_open(fixture);
  assert_filled(fixture->replica, 0, 1, 'a');
}

/* If the disk has no space for a block, the whole write fails. Later writes succeed when space
 * is available, and no block is leaked. */
static void full_disk_fails_the_whole_write(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = g_strnfill(SIZE, 'z');
  g_autoptr(GBytes) bytes = g_bytes_new(text, SIZE);
  const QfsChunk chunk = {.object = OBJECT, .index = 1, .version = 1, .seq = 1, .data = bytes};
  g_autoptr(GError) error = NULL;
  put_filled(fixture->replica, 0, 1, 'a');
  fault.space = 0;
  begin(fixture->replica);
  g_assert_false(fixture->replica->ops->chunk_put(fixture->replica, &chunk, &error) &&
                 fixture->replica->ops->commit(fixture->replica, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE);
  fixture->replica->ops->rollback(fixture->replica);
  assert_filled(fixture->replica, 0, 1, 'a');
  assert_filled(fixture->replica, 1, 1, 0);
  fault.space = -1;
  /* This chunk goes directly to SQLite, because the write buffer is bypassed after a failed
   * commit until a commit succeeds. */
  put_filled(fixture->replica, 1, 1, 'b');
  put_filled(fixture->replica, 2, 1, 'c');
  assert_filled(fixture->replica, 1, 1, 'b');
  assert_filled(fixture->replica, 2, 1, 'c');
  g_assert_cmpuint(data_size(fixture), ==, 2 * SIZE);
}

#define ADD_BLOCKS(name, function)                                                                 \
  g_test_add("/storage/blocks/" name, Fixture, NULL, set_up, function, tear_down)

/* Counts the most instructions that one run of a statement has executed. */
static int note_statement(unsigned type, void *out_most, void *statement, void *unused) {
  const int steps = sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, TRUE);
  *(int *)out_most = MAX(*(int *)out_most, steps);
  return 0;
}

/* Returns that number for the search for unused blocks in a replica with this many chunks. */
static int work_of_search(Fixture *fixture, guint chunks) {
  g_autoptr(QfsReplica) tables = qfs_tables_open(fixture->dir, 1, FALSE, FALSE, NULL);
  QfsConnection *connection = qfs_connection(tables);
  g_autofree char *fill = g_strdup_printf(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %u) "
      "INSERT OR IGNORE INTO chunk SELECT 1, 1, i, 1, i, NULL, 1, 1, x'00' FROM n",
      chunks);
  int most = 0;
  g_assert_true(qfs_connection_exec(connection, fill, NULL));
  sqlite3_trace_v2(connection->db, SQLITE_TRACE_PROFILE, note_statement, &most);
  g_assert_true(qfs_chunk_store_search(connection, TRUE, NULL));
  sqlite3_trace_v2(connection->db, 0, NULL, NULL);
  g_assert_false(qfs_chunk_file_is_searching(connection->blocks));
  return most;
}

/* A statement that exceeds the limit on its work counts as corruption. */
static void search_works_in_bounded_statements(Fixture *fixture, gconstpointer data) {
  put_filled(fixture->replica, 0, 2, 'a');
  g_clear_pointer(&fixture->replica, qfs_replica_close);
  const int work = work_of_search(fixture, 20000);
  g_assert_cmpint(work_of_search(fixture, 60000), <, 2 * work);
}

/* Several slow syncs in a row must not add up to a disk that appears to hang. */
static void sync_counts_as_progress(Fixture *fixture, gconstpointer data) {
  static QfsActivity activity;
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-side", NULL);
  qfs_activity_attach(&activity);
  now_us += QFS_STALLED_US;
  sqlite3_file *file = qfs_side_file_open(path, TRUE);
  g_assert_nonnull(file);
  g_assert_cmpint(qfs_activity_idle_us(&activity), ==, 0);
  /* Only the first sync opens the directory. */
  g_assert_cmpint(qfs_side_file_sync(file, SQLITE_SYNC_NORMAL), ==, SQLITE_OK);
  now_us += QFS_STALLED_US;
  g_assert_cmpint(qfs_side_file_sync(file, SQLITE_SYNC_NORMAL), ==, SQLITE_OK);
  g_assert_cmpint(qfs_activity_idle_us(&activity), ==, 0);
  qfs_activity_attach(NULL);
  qfs_side_file_close(file);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  fault_vfs_install();
  ADD_BLOCKS("chunk-data-is-written-only-once", chunk_data_is_written_only_once);
  ADD_BLOCKS("short-chunks-force-no-flush", short_chunks_force_no_flush);
  ADD_BLOCKS("short-chunks-take-no-slots-on-a-small-disk",
             short_chunks_take_no_slots_on_a_small_disk);
  ADD_BLOCKS("buffered-and-flushed-versions-are-merged", buffered_and_flushed_versions_are_merged);
  ADD_BLOCKS("commits-survive-process-crashes", commits_survive_process_crashes);
  ADD_BLOCKS("redo-entry-without-data-is-discarded", redo_entry_without_data_is_discarded);
  ADD_BLOCKS("unreadable-data-is-a-corrupt-row", unreadable_data_is_a_corrupt_row);
  ADD_BLOCKS("read-error-does-not-truncate-the-log", read_error_does_not_truncate_the_log);
  ADD_BLOCKS("data-is-synced-before-its-location", data_is_synced_before_its_location);
  ADD_BLOCKS("block-is-reused-only-after-durable-removal",
             block_is_reused_only_after_durable_removal);
  ADD_BLOCKS("overwritten-block-is-freed", overwritten_block_is_freed);
  ADD_BLOCKS("removing-chunks-frees-disk-space", removing_chunks_frees_disk_space);
  ADD_BLOCKS("holes-are-punched-when-idle", holes_are_punched_when_idle);
  ADD_BLOCKS("closing-frees-disk-space", closing_frees_disk_space);
  ADD_BLOCKS("interrupted-quarantine-keeps-chunk-file", interrupted_quarantine_keeps_chunk_file);
  ADD_BLOCKS("earlier-quarantines-are-kept", earlier_quarantines_are_kept);
  ADD_BLOCKS("space-is-freed-on-a-small-disk", space_is_freed_on_a_small_disk);
  ADD_BLOCKS("blocks-are-reused-without-hole-punching", blocks_are_reused_without_hole_punching);
  ADD_BLOCKS("failed-commit-keeps-its-blocks", failed_commit_keeps_its_blocks);
  ADD_BLOCKS("blocks-leaked-by-a-crash-are-reclaimed", blocks_leaked_by_a_crash_are_reclaimed);
  ADD_BLOCKS("search-works-in-bounded-statements", search_works_in_bounded_statements);
  ADD_BLOCKS("wipe-frees-all-blocks", wipe_frees_all_blocks);
  ADD_BLOCKS("block-of-another-chunk-is-not-freed", block_of_another_chunk_is_not_freed);
  ADD_BLOCKS("reader-retries-if-its-block-is-reused", reader_retries_if_its_block_is_reused);
  ADD_BLOCKS("missing-chunk-file-is-detected", missing_chunk_file_is_detected);
  ADD_BLOCKS("open-error-is-not-corruption", open_error_is_not_corruption);
  ADD_BLOCKS("full-disk-fails-the-whole-write", full_disk_fails_the_whole_write);
  ADD_BLOCKS("sync-counts-as-progress", sync_counts_as_progress);
  return g_test_run();
}
