/* Tests the write buffer and redo log in front of SQLite. A committed change must be visible
 * immediately and survive a process crash, and an obsolete log entry must never be replayed. */
#include "fault_vfs.h"
#include "replica_fixture.h"

#include "storage/buffer/write_buffer_private.h"
#include "storage/os/page_time.h"
#include "storage/sqlite/tables/quarantine.h"
#include "storage/sqlite/tables/record_store.h"
#include <sys/stat.h>

#define ROWS_IN_TABLES                                                                             \
  "select group_concat(dir || '/' || name || '=' || cast(data as text), ' ') from record"

/* Returns the records in the SQLite tables as text, without flushing the write buffer. */
static char *in_tables(Fixture *fixture) {
  Fixture other = {.dir = fixture->dir};
  return raw_text(&other, ROWS_IN_TABLES);
}

static void assert_in_tables(Fixture *fixture, const char *expected) {
  g_autofree char *rows = in_tables(fixture);
  g_assert_cmpstr(rows, ==, expected);
}

/* Opens a replica and makes its first commit. That commit stores the salt of the redo log, so it
 * always goes directly to the tables. */
static void set_up(Fixture *fixture, gconstpointer data) {
  fault_vfs_reset();
  fixture_set_up(fixture, data);
  put_text(fixture->replica, "first", 1, 1, "1");
  assert_in_tables(fixture, "/first=1");
}

static void tear_down(Fixture *fixture, gconstpointer data) {
  fault_vfs_reset();
  fixture_tear_down(fixture, data);
}

/* Simulates a process crash that leaves the first `n_redo` bytes of the redo log, or all of it
 * if `n_redo` is -1. */
static Fixture after_crash(const Fixture *fixture, gssize n_redo) {
  Fixture left = fixture_after_death(fixture);
  g_autofree char *redo = g_build_filename(left.dir, "replica.db-redo", NULL);
  if (n_redo >= 0 && g_file_test(redo, G_FILE_TEST_EXISTS))
    g_assert_cmpint(truncate(redo, n_redo), ==, 0);
  return left;
}

static void assert_after_death(const Fixture *fixture, const char *key, const char *text) {
  Fixture left = after_crash(fixture, -1);
  fixture_open(&left);
  assert_text(left.replica, key, text);
  end_left(&left);
}

static gsize redo_size(const Fixture *fixture) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  GStatBuf st;
  return g_stat(path, &st) == 0 ? (gsize)st.st_size : 0;
}

static gboolean has_redo(const Fixture *fixture) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  return g_file_test(path, G_FILE_TEST_EXISTS);
}

static char *listing(QfsReplica *replica, const char *dir, guint limit, gboolean whole) {
  GString *text = g_string_new(NULL);
  g_autofree char *after = NULL;
  gboolean more = TRUE;
  while (more) {
    g_autoptr(GPtrArray) rows = new_records();
    g_assert_true(replica->ops->record_list(replica, dir, after, limit, whole, rows, &more, NULL));
    g_assert_cmpuint(rows->len, <=, limit);
    g_assert_true(rows->len > 0 || !more);
    for (guint i = 0; i < rows->len; i++) {
      const QfsRecord *record = rows->pdata[i];
      g_string_append_printf(text, "%s@%" G_GUINT64_FORMAT ":%d:%.*s ", record->key,
                             record->timestamp, (int)record->kind,
                             (int)g_bytes_get_size(record->tail),
                             (const char *)g_bytes_get_data(record->tail, NULL));
      g_free(after);
      after =
          g_strdup(strrchr(record->key, '/') != NULL ? strrchr(record->key, '/') + 1 : record->key);
    }
  }
  return g_string_free(text, FALSE);
}

static gint by_key(gconstpointer a, gconstpointer b) {
  return strcmp((*(QfsRecord *const *)a)->key, (*(QfsRecord *const *)b)->key);
}

#define NUMBERS_MAX 4

/* Returns the keys of the records with the file numbers 1 to NUMBERS_MAX, as "number:key" pairs. */
static char *directories(QfsReplica *replica) {
  GString *text = g_string_new(NULL);
  for (guint64 number = 1; number <= NUMBERS_MAX; number++) {
    g_autoptr(GPtrArray) rows = new_records();
    g_assert_true(replica->ops->numbered(replica, number, rows, NULL));
    g_ptr_array_sort(rows, by_key);
    for (guint i = 0; i < rows->len; i++)
      g_string_append_printf(text, "%" G_GUINT64_FORMAT ":%s ", number,
                             ((const QfsRecord *)rows->pdata[i])->key);
  }
  return g_string_free(text, FALSE);
}

static QfsRecord *directory_at(const char *key, guint64 number, guint64 timestamp) {
  QfsRecord *record = qfs_record_new(key);
  record->kind = QFS_KIND_DIRECTORY;
  record->number = number;
  record->timestamp = record->seq = timestamp;
  return record;
}

/* A small transaction stays in the write buffer, but the writer and all readers see it
 * immediately. */
static void commit_is_visible_immediately(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  g_autoptr(QfsReplica) other = fixture_reader(fixture);
  put_text(fixture->replica, "d/k", 2, 2, "new");
  assert_in_tables(fixture, "/first=1");
  assert_text(fixture->replica, "d/k", "new");
  assert_text(reader, "d/k", "new");
  assert_text(other, "d/k", "new");
  g_autoptr(QfsRecord) directory = directory_at("e", 3, 2), moved = directory_at("f", 3, 3);
  put(fixture->replica, directory);
  g_autofree char *rows = listing(reader, "d", 10, TRUE), *dirs = directories(reader);
  g_assert_cmpstr(rows, ==, "d/k@2:1:new ");
  g_assert_cmpstr(dirs, ==, "3:e ");
  begin(fixture->replica);
  g_autoptr(QfsRecord) gone = qfs_record_new_tombstone("e", 3);
  apply(fixture->replica, gone, FALSE);
  apply(fixture->replica, moved, FALSE);
  commit(fixture->replica);
  g_autofree char *dirs_later = directories(reader);
  g_assert_cmpstr(dirs_later, ==, "3:f ");
  QfsReplicaStats stats;
  g_assert_true(fixture->replica->ops->stats(fixture->replica, &stats, NULL));
  g_assert_cmpuint(stats.records, ==, 3);
  g_assert_cmpuint(stats.pending_bytes, >=, redo_size(fixture));

  /* Only the writer sees an uncommitted change, and no connection sees it after a rollback. */
  g_autoptr(QfsRecord) later = value_of("d/k", 3, 3, "later");
  begin(fixture->replica);
  apply(fixture->replica, later, FALSE);
  assert_text(fixture->replica, "d/k", "later");
  assert_text(reader, "d/k", "new");
  g_autofree char *own = listing(fixture->replica, "d", 10, TRUE);
  g_assert_cmpstr(own, ==, "d/k@3:1:later ");
  fixture->replica->ops->rollback(fixture->replica);
  assert_text(fixture->replica, "d/k", "new");
}

/* The last-writer-wins rule also applies to records in the write buffer. */
static void last_writer_wins(Fixture *fixture, gconstpointer data) {
  QfsReplica *replica = fixture->replica;
  g_assert_cmpint(put_text(replica, "first", 1, 1, "1"), ==, QFS_APPLY_SAME);
  g_assert_cmpint(put_text(replica, "k", 5, 5, "five"), ==, QFS_APPLY_APPLIED);
  g_assert_cmpint(put_text(replica, "k", 4, 6, "four"), ==, QFS_APPLY_SUPERSEDED);
  g_assert_cmpint(put_text(replica, "k", 5, 5, "five"), ==, QFS_APPLY_SAME);
  g_assert_cmpint(put_text(replica, "k", 5, 7, "five"), ==, QFS_APPLY_SAME);
  g_assert_cmpint(put_text(replica, "k", 5, 3, "five"), ==, QFS_APPLY_SAME);
  g_autoptr(QfsRecord) tombstone = qfs_record_new_tombstone("k", 5);
  /* A tombstone wins over a value with the same timestamp. */
  g_assert_cmpint(put(replica, tombstone), ==, QFS_APPLY_APPLIED);
  g_assert_cmpint(put_text(replica, "k", 5, 8, "five"), ==, QFS_APPLY_SUPERSEDED);
  g_assert_cmpint(put_text(replica, "k", 6, 9, "six"), ==, QFS_APPLY_APPLIED);
  begin(replica); /* The rule also applies between writes of the same transaction. */
  g_autoptr(QfsRecord) seven = value_of("k", 7, 10, "seven"), old = value_of("k", 6, 11, "old");
  g_assert_cmpint(apply(replica, seven, FALSE), ==, QFS_APPLY_APPLIED);
  g_assert_cmpint(apply(replica, old, FALSE), ==, QFS_APPLY_SUPERSEDED);
  commit(replica);
  assert_in_tables(fixture, "/first=1");
  flush_to_tables(replica);
  assert_in_tables(fixture, "/first=1 /k=seven");
  g_autoptr(QfsRecord) found = get(replica, "k");
  g_assert_cmpuint(found->seq, ==, 10);
}

/* Applying the stored version with a higher sequence number raises that number, both in the
 * write buffer and after the flush. */
static void higher_seq_is_kept(Fixture *fixture, gconstpointer data) {
  g_assert_cmpint(put_text(fixture->replica, "first", 1, 9, "1"), ==, QFS_APPLY_SAME);
  g_autoptr(QfsRecord) before = get(fixture->replica, "first");
  flush_to_tables(fixture->replica);
  g_autoptr(QfsRecord) after = get(fixture->replica, "first");
  g_assert_cmpuint(before->seq, ==, 9);
  g_assert_cmpuint(after->seq, ==, 9);
}

/* Asserts that the concatenated keys of the intent `id` equal `expected`, which is "none" if the
 * intent must not exist. */
static void assert_intent(QfsReplica *replica, guint64 id, const char *expected) {
  g_autoptr(GPtrArray) records = NULL;
  g_autoptr(GArray) ids = g_array_new(FALSE, FALSE, sizeof(guint64));
  g_autoptr(GString) keys = g_string_new(NULL);
  gboolean is_listed = FALSE;
  g_assert_true(replica->ops->intent_get(replica, id, &records, NULL));
  g_assert_true(replica->ops->intent_list(replica, ids, NULL));
  for (guint i = 0; i < ids->len; i++)
    is_listed |= g_array_index(ids, guint64, i) == id;
  for (guint i = 0; records != NULL && i < records->len; i++)
    g_string_append(keys, ((QfsRecord *)records->pdata[i])->key);
  g_assert_cmpstr(records != NULL ? keys->str : "none", ==, expected);
  g_assert_true(is_listed == (records != NULL));
}

static void put_intent(QfsReplica *replica, guint64 id, const char *a, const char *b) {
  g_autoptr(GPtrArray) records = new_records();
  g_ptr_array_add(records, value_of(a, id, id, "a"));
  g_ptr_array_add(records, value_of(b, id, id, "b"));
  begin(replica);
  g_assert_true(replica->ops->intent_put(replica, id, records, NULL));
  commit(replica);
}

static void remove_intent(QfsReplica *replica, guint64 id) {
  begin(replica);
  g_assert_true(replica->ops->intent_remove(replica, id, NULL));
  commit(replica);
}

static void assert_intents_after_death(const Fixture *fixture, const char *one, const char *two) {
  Fixture left = after_crash(fixture, -1);
  fixture_open(&left);
  assert_intent(left.replica, 1, one);
  assert_intent(left.replica, 2, two);
  end_left(&left);
}

/* Storing and removing intents goes through the write buffer and survives a crash. This includes
 * the removal of an intent that was already flushed. */
static void intents_are_buffered(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  Fixture other = {.dir = fixture->dir};
  put_intent(fixture->replica, 1, "a", "b");
  put_intent(fixture->replica, 2, "c", "d");
  g_autofree char *rows = raw_text(&other, "select count(*) from intent");
  g_assert_cmpstr(rows, ==, "0");
  assert_intent(reader, 1, "ab");
  assert_intents_after_death(fixture, "ab", "cd");

  remove_intent(fixture->replica, 1);
  assert_intent(reader, 1, "none");
  assert_intents_after_death(fixture, "none", "cd");
  /* Listing the intents through the writer flushes the write buffer. */
  assert_intent(fixture->replica, 2, "cd");
  g_autofree char *moved = raw_text(&other, "select group_concat(id) from intent");
  g_assert_cmpstr(moved, ==, "2,2");

  remove_intent(fixture->replica, 2);
  assert_intent(reader, 2, "none");
  assert_intents_after_death(fixture, "none", "none");
  put_intent(fixture->replica, 2, "e", "f");
  assert_intent(reader, 2, "ef");
  assert_intents_after_death(fixture, "none", "ef");
}

/* Every field of a record survives replay of the redo log. */
static void every_field_survives_replay(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) record = value_of("d/e/k\377", G_MAXUINT64 - 5, 77, "tail");
  record->kind = QFS_KIND_SPECIAL;
  record->attr = (QfsAttr){.mode = 020644,
                           .uid = 1,
                           .gid = 2,
                           .nlink = 3,
                           .rdev = 4,
                           .size = 5,
                           .atime_ns = -6,
                           .mtime_ns = 7,
                           .ctime_ns = -8,
                           .btime_ns = G_MAXINT64};
  record->object = (QfsObjectId){G_MAXUINT64, 9};
  record->tail_offset = 65536;
  record->digest = G_MAXUINT64 - 1;
  g_bytes_unref(record->xattrs);
  record->xattrs = g_bytes_new("x\0y", 3);
  g_bytes_unref(record->spans);
  record->spans = qfs_spans_new(3, 9);
  put(fixture->replica, record);
  g_assert_cmpuint(redo_size(fixture), >, 0);
  Fixture left = after_crash(fixture, -1);
  /* Open a reader before any writer has recovered the log. */
  g_autoptr(QfsReplica) reader = fixture_reader(&left);
  fixture_open(&left);
  QfsReplica *const where[] = {fixture->replica, reader, left.replica};
  for (guint i = 0; i < G_N_ELEMENTS(where); i++) {
    g_autoptr(QfsRecord) found = get(where[i], record->key);
    g_assert_nonnull(found);
    g_assert_cmpint(qfs_record_compare(found, record), ==, 0);
    g_assert_cmpuint(found->seq, ==, 77);
    g_assert_cmpmem(&found->attr, sizeof found->attr, &record->attr, sizeof record->attr);
    g_assert_true(g_bytes_equal(found->spans, record->spans) &&
                  g_bytes_equal(found->xattrs, record->xattrs));
  }
  g_clear_pointer(&reader, qfs_replica_close);
  end_left(&left);
}

/* Wherever the redo log is cut off, recovery yields a prefix of the committed transactions. A
 * reader and the next writer must recover the same prefix. */
static void crash_leaves_a_prefix_of_commits(Fixture *fixture, gconstpointer data) {
  for (guint i = 1; i <= 4; i++) {
    g_autofree char *text = g_strdup_printf("%u", i);
    g_autoptr(QfsRecord) a = value_of("a", i + 1, i, text), b = value_of("b", i + 1, i, text);
    begin(fixture->replica);
    apply(fixture->replica, a, FALSE);
    apply(fixture->replica, b, FALSE);
    commit(fixture->replica);
  }
  const gsize size = redo_size(fixture);
  guint64 last = 0;
  g_assert_cmpuint(size, >, 400);
  for (gsize cut = 0; cut <= size; cut += cut + 40 < size ? 37 : 1) {
    Fixture left = after_crash(fixture, (gssize)cut);
    QfsReplica *reader = fixture_reader(&left);
    g_autoptr(QfsRecord) seen = get(reader, "a");
    qfs_replica_close(reader);
    fixture_open(&left);
    g_autoptr(QfsRecord) a = get(left.replica, "a"), b = get(left.replica, "b");
    const guint64 version = a != NULL ? a->timestamp : 0;
    g_assert_cmpuint(version, ==, b != NULL ? b->timestamp : 0);
    g_assert_cmpuint(version, ==, seen != NULL ? seen->timestamp : 0);
    g_assert_cmpuint(version, >=, last);
    last = version;
    /* The recovered data is now in the tables, so a second crash must give the same state. */
    Fixture again = after_crash(&left, -1);
    fixture_open(&again);
    g_autoptr(QfsRecord) still = get(again.replica, "a");
    g_assert_cmpuint(still != NULL ? still->timestamp : 0, ==, version);
    end_left(&again);
    end_left(&left);
  }
  g_assert_cmpuint(last, ==, 5);
}

/* A redo log that belongs to an earlier state of the tables is not applied to a later state. */
static void flushed_log_is_not_replayed(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "old");
  g_autofree char *redo = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  g_autofree char *bytes = NULL;
  gsize len;
  g_assert_true(g_file_get_contents(redo, &bytes, &len, NULL));
  flush_to_tables(fixture->replica);
  begin(fixture->replica);
  /* Remove the row, as garbage collection would. */
  g_assert_true(fixture->replica->ops->record_remove(fixture->replica, "k", NULL));
  commit(fixture->replica);
  Fixture left = after_crash(fixture, -1);
  g_autofree char *to = g_build_filename(left.dir, "replica.db-redo", NULL);
  g_assert_true(g_file_set_contents(to, bytes, (gssize)len, NULL));
  fixture_open(&left);
  assert_text(left.replica, "k", NULL);
  end_left(&left);
  /* Log entries from before a flush must not be replayed after newer entries, wherever the newer
   * ones end. */
  put_text(fixture->replica, "x", 6, 6, "a");
  Fixture after = after_crash(fixture, -1);
  fixture_open(&after);
  assert_text(after.replica, "x", "a");
  assert_text(after.replica, "k", NULL);
  end_left(&after);
}

/* Closing the replica flushes the write buffer and deletes the redo log. */
static void close_deletes_the_log(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "x");
  g_assert_true(has_redo(fixture));
  fixture_close(fixture);
  g_assert_false(has_redo(fixture));
  assert_in_tables(fixture, "/first=1 /k=x");
  fixture_open(fixture);
}

/* If another program deletes the redo log, the replica creates a new one after the next flush. */
static void deleted_log_is_recreated(Fixture *fixture, gconstpointer data) {
  g_autofree char *redo = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  put_text(fixture->replica, "k", 5, 5, "x");
  g_assert_cmpint(g_unlink(redo), ==, 0);
  put_text(fixture->replica, "k", 6, 6, "y");
  flush_to_tables(fixture->replica);
  put_text(fixture->replica, "k", 7, 7, "z");
  assert_in_tables(fixture, "/first=1 /k=y");
  assert_after_death(fixture, "k", "z");
}

/* A transaction goes directly to the tables if the redo log cannot be written. If that fails
 * too, the commit fails and leaves no trace. */
static void log_failure_falls_back_to_the_tables(Fixture *fixture, gconstpointer data) {
  g_autofree char *redo = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  g_assert_cmpint(g_mkdir(redo, 0700), ==, 0);
  put_text(fixture->replica, "k", 5, 5, "x");
  assert_in_tables(fixture, "/first=1 /k=x");
  g_assert_cmpint(g_rmdir(redo), ==, 0);

  put_text(fixture->replica, "k", 6, 6, "y");
  g_autoptr(QfsRecord) record = value_of("k", 7, 7, "z");
  begin(fixture->replica);
  apply(fixture->replica, record, FALSE);
  fault.countdown = 0;
  fault.code = SQLITE_FULL;
  g_autoptr(GError) error = NULL;
  g_assert_false(fixture->replica->ops->commit(fixture->replica, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE);
  fixture->replica->ops->rollback(fixture->replica);
  assert_text(fixture->replica, "k", "y");
  fault_vfs_reset(); /* Disk space is available again. */
  assert_after_death(fixture, "k", "y");
  put_text(fixture->replica, "k", 8, 8, "later");
  assert_after_death(fixture, "k", "later");
}

/* A failed SQLite commit may or may not be visible after a crash. Earlier and later commits must
 * survive in either case. */
static void failed_commit_loses_no_other_commit(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "x");
  fault.lies = TRUE;
  fault.code = SQLITE_FULL;
  begin(fixture->replica);
  fault.countdown = 0;
  g_assert_false(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  fixture->replica->ops->rollback(fixture->replica);
  fault_vfs_reset();
  assert_after_death(fixture, "k", "x");
  put_text(fixture->replica, "k", 6, 6, "y");
  assert_after_death(fixture, "k", "y");
}

/* After a crash, the changes in the redo log are readable even on a full disk. They are flushed
 * once space is available. */
static void log_is_readable_on_a_full_disk(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "x");
  Fixture left = after_crash(fixture, -1);
  Fixture check = after_crash(fixture, -1);
  fault.countdown = 0;
  fault.code = SQLITE_FULL;
  fixture_open(&left);
  g_autoptr(QfsReplica) reader = fixture_reader(&left);
  assert_text(left.replica, "k", "x");
  assert_text(reader, "k", "x");
  QfsReplicaStats stats;
  g_assert_true(left.replica->ops->stats(left.replica, &stats, NULL));
  g_assert_cmpuint(stats.records, ==, 2);
  fault_vfs_reset();
  put_text(left.replica, "k2", 6, 6, "y");
  flush_to_tables(left.replica);
  assert_in_tables(&left, "/first=1 /k=x /k2=y");
  g_clear_pointer(&reader, qfs_replica_close);
  end_left(&left);
  end_left(&check);
}

/* After a failed sync, the replica does not append to the redo log either, because the state of
 * the tables that the log builds on may be lost. */
static void failed_sync_stops_log_appends(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "x");
  begin(fixture->replica);
  fault.syncs_only = TRUE;
  fault.countdown = 0;
  g_assert_false(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  fixture->replica->ops->rollback(fixture->replica);
  fault_vfs_reset();
  const gsize size = redo_size(fixture);
  g_assert_false(fixture->replica->ops->begin(fixture->replica, NULL));
  g_assert_cmpuint(redo_size(fixture), ==, size);
  fixture_close(fixture);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", "x");
}

static void flip(const Fixture *fixture, gsize at) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  g_autofree char *bytes = NULL;
  gsize len;
  g_assert_true(g_file_get_contents(path, &bytes, &len, NULL));
  g_assert_cmpuint(at, <, len);
  bytes[at] ^= 1;
  g_assert_true(g_file_set_contents(path, bytes, (gssize)len, NULL));
}

/* The log entries after a corrupt one are discarded permanently, even if the corrupt entry is
 * later written again with identical bytes. */
static void entries_after_corruption_stay_discarded(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "damaged");
  put_text(fixture->replica, "x", 6, 6, "behind it");
  Fixture left = after_crash(fixture, -1);
  flip(&left, 60);
  fixture_open(&left);
  assert_text(left.replica, "k", NULL);
  assert_text(left.replica, "x", NULL);
  g_autofree char *long_text = g_strnfill(80000, 'y');
  put_text(left.replica, "x", 20, 20, long_text);
  put_text(left.replica, "k", 5, 5, "damaged");
  Fixture again = after_crash(&left, -1);
  fixture_open(&again);
  assert_text(again.replica, "k", "damaged");
  assert_text(again.replica, "x", long_text);
  end_left(&again);
  end_left(&left);
}

/* An append to the redo log reports failure but writes its entry. That entry must not be
 * replayed after the change has gone to the tables. */
static void failed_append_is_not_replayed(Fixture *fixture, gconstpointer data) {
  fault.lies = fault.once = TRUE;
  fault.code = SQLITE_FULL;
  fault.countdown = 0;
  put_text(fixture->replica, "k", 5, 5, "old");
  fault_vfs_reset();
  assert_in_tables(fixture, "/first=1 /k=old");
  g_autofree char *long_text = g_strnfill(80000, 'y');
  put_text(fixture->replica, "k", 6, 6, long_text);
  Fixture left = after_crash(fixture, -1);
  fixture_open(&left);
  assert_text(left.replica, "k", long_text);
  end_left(&left);
}

/* Garbage after the last redo log entry does not invalidate the entries, and recovery reads no
 * more than the maximum size of a log. */
static void trailing_garbage_is_ignored(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "x");
  Fixture left = after_crash(fixture, -1);
  g_autofree char *redo = g_build_filename(left.dir, "replica.db-redo", NULL);
  g_assert_cmpint(truncate(redo, G_GINT64_CONSTANT(3) << 30), ==, 0);
  fixture_open(&left);
  assert_text(left.replica, "k", "x");
  g_assert_cmpuint(redo_size(&left), <, 1000000);
  end_left(&left);
}

/* On a full disk, the WAL is checkpointed even though the write buffer cannot be flushed yet.
 * The checkpoint frees the space that the flush needs. */
static void checkpoint_frees_space_on_a_full_disk(Fixture *fixture, gconstpointer data) {
  g_autofree char *long_text = g_strnfill(80000, 'y');
  put_text(fixture->replica, "long", 2, 2, long_text);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  for (guint i = 3; i < 20; i++)
    put_text(fixture->replica, "long", i, i, long_text);
  put_text(fixture->replica, "k", 5, 5, "x");
  fault.space = 0;
  g_autoptr(GError) error = NULL;
  fixture->replica->ops->checkpoint(fixture->replica, TRUE, &error);
  g_assert_no_error(error);
  g_assert_cmpint(fault.space, >, 0);
  fault_vfs_reset();
  g_autofree char *k = raw_text(&(Fixture){.dir = fixture->dir},
                                "select cast(data as text) from record where name = 'k'");
  g_assert_cmpstr(k, ==, "x");
}

/* Asserts that a reader of a replica without a writer reports `code` instead of older data. */
static void assert_reader_fails(Fixture *left, QfsReplicaError code) {
  g_autoptr(QfsReplica) reader = fixture_reader(left);
  g_autoptr(GPtrArray) rows = new_records();
  g_autoptr(GError) error = NULL;
  QfsRecord *record = NULL;
  QfsChunk *chunk = NULL;
  gboolean more;
  g_assert_false(reader->ops->record_get(reader, "k", &record, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, (gint)code);
  g_assert_false(reader->ops->record_list(reader, "", NULL, 10, FALSE, rows, &more, NULL));
  g_assert_false(reader->ops->chunk_get(reader, (QfsObjectId){1, 1}, 0, 1, &chunk, NULL, NULL));
}

/* A redo log that exists but cannot be read is an I/O error. It must not be treated as empty. */
static void unreadable_log_is_an_io_error(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 5, 5, "x");
  Fixture left = after_crash(fixture, -1);
  fault.unreadable = "-redo";
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_sqlite_replica_open(left.dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  assert_reader_fails(&left, QFS_REPLICA_ERROR_IO);
  fault_vfs_reset();
  fixture_open(&left);
  assert_text(left.replica, "k", "x");
  end_left(&left);
}

/* A large transaction bypasses the write buffer and goes to the tables completely. */
static void large_transactions_bypass_the_buffer(Fixture *fixture, gconstpointer data) {
  begin(fixture->replica);
  for (guint i = 0; i < 1000; i++) {
    g_autofree char *key = g_strdup_printf("many/%u", i);
    g_autoptr(QfsRecord) record = value_of(key, 5, 5, "x");
    apply(fixture->replica, record, FALSE);
  }
  commit(fixture->replica);
  g_autofree char *count =
      raw_text(&(Fixture){.dir = fixture->dir}, "select count(*) from record where dir = 'many'");
  g_assert_cmpstr(count, ==, "1000");
}

/* The size of the redo log is bounded, and large records bypass the write buffer. */
static void log_size_is_bounded(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = g_strnfill(7000, 'x'), *long_text = g_strnfill(80000, 'y');
  gsize most = 0;
  for (guint i = 2; i <= 400; i++) {
    /* Vary the value, because the log would store identical data only once. */
    text[0] = (char)('a' + i % 2);
    put_text(fixture->replica, "k", i, i, text);
    most = MAX(most, redo_size(fixture));
  }
  g_assert_cmpuint(most, >, 1024 * 1024);
  g_assert_cmpuint(most, <=, 2048 * 1024);
  put_text(fixture->replica, "long", 2, 2, long_text);
  g_autofree char *long_one = g_strdup_printf("/first=1 /k=%s /long=%s", text, long_text);
  /* The buffered record must reach the tables no later than the large record that followed it. */
  assert_in_tables(fixture, long_one);
  /* A routine checkpoint flushes the write buffer only if enough data has accumulated. */
  put_text(fixture->replica, "k", 500, 500, "few");
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, FALSE, NULL));
  assert_in_tables(fixture, long_one);
  for (guint i = 501; i <= 730; i++) {
    text[0] = (char)('a' + i % 2);
    put_text(fixture->replica, "k", i, i, text);
  }
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, FALSE, NULL));
  g_autofree char *value =
      raw_text(&(Fixture){.dir = fixture->dir}, "select timestamp from record where name = 'k'");
  g_assert_cmpstr(value, ==, "730");
}

static void put_as(Fixture *fixture, const char *key, guint64 timestamp, const char *text,
                   gboolean durable) {
  g_autoptr(QfsRecord) record = value_of(key, timestamp, timestamp, text);
  begin(fixture->replica);
  apply(fixture->replica, record, FALSE);
  g_assert_true(fixture->replica->ops->commit(fixture->replica, durable, NULL));
}

/* Once the tables have been synced, a durable commit also stays in the write buffer and costs
 * one sync. */
static void durable_commit_is_buffered(Fixture *fixture, gconstpointer data) {
  put_as(fixture, "first", 2, "2", TRUE);
  assert_in_tables(fixture, "/first=2");
  for (guint i = 3; i < 10; i++) {
    const guint before = fault.syncs;
    g_autofree char *text = g_strdup_printf("%u", i);
    put_as(fixture, "k", i, text, TRUE);
    assert_in_tables(fixture, "/first=2");
    g_assert_cmpuint(fault.syncs, ==, before + 1);
    begin(fixture->replica); /* An empty durable commit needs no further sync. */
    g_assert_true(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
    g_assert_cmpuint(fault.syncs, ==, before + 1);
  }
  guint before = fault.syncs; /* Flushing durable changes must sync the tables. */
  flush_to_tables(fixture->replica);
  g_assert_cmpuint(fault.syncs, ==, before + 1);
  put_as(fixture, "k", 10, "10", TRUE);
  assert_in_tables(fixture, "/first=2 /k=9");
  put_as(fixture, "k", 11, "11", FALSE);
  flush_to_tables(fixture->replica);
  put_as(fixture, "k", 12, "12", FALSE);
  before = fault.syncs;
  flush_to_tables(fixture->replica); /* Flushing non-durable changes needs no sync. */
  g_assert_cmpuint(fault.syncs, ==, before);
  put_as(fixture, "k", 13, "13", TRUE);
  assert_in_tables(fixture, "/first=2 /k=13");
}

/* The redo log is extended in large steps, so that few syncs have to update the file's length.
 * Recovery must not mistake the preallocated space for entries. */
static void log_is_preallocated(Fixture *fixture, gconstpointer data) {
  put_as(fixture, "first", 2, "2", TRUE); /* The first durable commit syncs the tables. */
  guint grown = 0;
  gsize size = 0;
  for (guint i = 3; i < 1000; i++) {
    put_as(fixture, "k", i, "x", TRUE);
    grown += redo_size(fixture) != size;
    size = redo_size(fixture);
  }
  assert_in_tables(fixture, "/first=2");
  g_assert_cmpuint(grown, <, 10);
  Fixture left = after_crash(fixture, -1);
  fixture_open(&left);
  g_autoptr(QfsRecord) found = get(left.replica, "k");
  g_assert_cmpuint(found->timestamp, ==, 999);
  end_left(&left);
}

#define PAGE_BYTES 4096
#define SECTOR_BYTES 512

/* Makes `n` commits that take about 1 KiB each in the log. Their timestamps begin with `first`. */
static void fill_log(Fixture *fixture, guint first, guint n, gboolean durable) {
  for (guint i = first; i < first + n; i++) {
    g_autofree char *text = g_strnfill(800, (char)('a' + i % 2));
    put_as(fixture, "k", i, text, durable);
  }
}

static GBytes *log_of(const Fixture *fixture) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  char *bytes = NULL;
  gsize len;
  g_assert_true(g_file_get_contents(path, &bytes, &len, NULL));
  return g_bytes_new_take(bytes, len);
}

/* Replaces the log with `log`, in which the `len` bytes at offset `at` are taken from `bytes`. */
static void set_log(const Fixture *fixture, GBytes *log, gsize at, const void *bytes, gsize len) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-redo", NULL),
                  *all = g_memdup2(g_bytes_get_data(log, NULL), g_bytes_get_size(log));
  memcpy(all + at, bytes, len);
  g_assert_true(g_file_set_contents_full(path, all, (gssize)g_bytes_get_size(log),
                                         G_FILE_SET_CONTENTS_NONE, 0600, NULL));
}

static void assert_is_corrupt(const Fixture *left) {
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_sqlite_replica_open(left->dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
}

/* Damage to synced entries does not pass for the end of the log. If the mirror is lost too, the
 * replica refuses to open, at every attempt, because it would lack durable commits. */
static void damage_to_synced_entries_is_corruption(Fixture *fixture, gconstpointer data) {
  static const char zeros[SECTOR_BYTES];
  Fixture other = {0};
  set_up(&other, NULL);
  Fixture *const both[] = {fixture, &other};
  for (guint i = 0; i < G_N_ELEMENTS(both); i++) {
    put_as(both[i], "first", 2, "2", TRUE); /* The first durable commit syncs the tables. */
    fill_log(both[i], 10, 15, FALSE);
    fill_log(both[i], 25, 1, TRUE);
  }
  g_autoptr(GBytes) log = log_of(fixture), foreign = log_of(&other);
  const char *bytes = g_bytes_get_data(log, NULL), *foreign_bytes = g_bytes_get_data(foreign, NULL);
  tear_down(&other, NULL);
  Fixture left = after_crash(fixture, -1);
  g_autofree char *mirror = g_build_filename(left.dir, "replica.db-mirror", NULL);
  g_assert_no_errno(g_unlink(mirror));
  /* Flip a bit in each byte of the first entry's head, and then all over the log. */
  for (gsize at = 0; at < 15 * 1000; at += at < 12 ? 1 : 499) {
    set_log(&left, log, at, &(char){(char)(bytes[at] ^ 1 << at % 8)}, 1);
    assert_is_corrupt(&left);
  }
  for (gsize at = 0; at < 3 * PAGE_BYTES; at += PAGE_BYTES) {
    set_log(&left, log, at, zeros, SECTOR_BYTES);
    assert_is_corrupt(&left);
    set_log(&left, log, at, foreign_bytes + at, PAGE_BYTES);
    assert_is_corrupt(&left);
    /* Swap the page with the last one, which has the only sync marker. */
    set_log(&left, log, at, bytes + 3 * PAGE_BYTES, PAGE_BYTES);
    g_autoptr(GBytes) half = log_of(&left);
    set_log(&left, half, 3 * PAGE_BYTES, bytes + at, PAGE_BYTES);
    assert_is_corrupt(&left);
  }
  assert_reader_fails(&left, QFS_REPLICA_ERROR_CORRUPT);
  set_log(&left, log, 0, bytes, 1);
  fixture_open(&left);
  g_autoptr(QfsRecord) found = get(left.replica, "k");
  g_assert_cmpuint(found->timestamp, ==, 25);
  end_left(&left);
}

/* A power failure may lose any sector that was written after the last sync and keep later ones.
 * That is no corruption, and neither are the markers of an earlier log. */
static void damage_after_the_last_sync_ends_the_log(Fixture *fixture, gconstpointer data) {
  static const char zeros[SECTOR_BYTES];
  put_as(fixture, "first", 2, "2", TRUE);
  fill_log(fixture, 10, 30, TRUE);
  flush_to_tables(fixture->replica);
  fill_log(fixture, 40, 1, TRUE);
  fill_log(fixture, 41, 10, FALSE);
  g_autoptr(GBytes) log = log_of(fixture);
  for (gsize at = 2 * SECTOR_BYTES; at < 2 * PAGE_BYTES; at += 3 * SECTOR_BYTES) {
    Fixture left = after_crash(fixture, -1);
    set_log(&left, log, at, zeros, SECTOR_BYTES);
    fixture_open(&left);
    g_autoptr(QfsRecord) found = get(left.replica, "k");
    g_assert_cmpuint(found->timestamp, >=, 40);
    g_assert_cmpuint(found->timestamp, <, 50);
    end_left(&left);
  }
}

/* Returns a copy of the replica as a power failure may leave it. Each file whose bit is set in
 * `stale` has only its synced content, and the others have their current content. */
static Fixture after_power_cut(const Fixture *fixture, const char *synced_dir, guint stale) {
  static const char *const names[] = {"replica.db", "replica.db-wal", "replica.db-redo"};
  Fixture left = {.dir = g_dir_make_tmp("qfs-cut-XXXXXX", NULL)};
  for (guint i = 0; i < G_N_ELEMENTS(names); i++) {
    g_autofree char *command =
        g_strdup_printf("cp '%s/%s' '%s' 2>/dev/null",
                        (stale >> i & 1) != 0 ? synced_dir : fixture->dir, names[i], left.dir);
    /* The copy may fail, because some of the files may not exist. */
    g_assert_cmpint(system(command), !=, -1);
  }
  return left;
}

/* If a power failure loses a SQLite transaction, the redo log entries that followed it are
 * discarded too, although they are in another file. */
static void log_is_discarded_with_lost_table_commits(Fixture *fixture, gconstpointer data) {
  g_autofree char *synced_dir = g_dir_make_tmp("qfs-synced-XXXXXX", NULL);
  g_autofree char *long_text = g_strnfill(80000, 'y');
  fault.image_dir = synced_dir;
  put_as(fixture, "first", 2, "2", FALSE);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  /* This large value goes directly to the tables while the write buffer is empty. */
  put_text(fixture->replica, "first", 3, 3, long_text);
  put_text(fixture->replica, "second", 4, 4, "x");
  fault.image_dir = NULL;
  Fixture left = after_power_cut(fixture, synced_dir, 1 << 1);
  fixture_open(&left);
  assert_text(left.replica, "first", "2");
  g_assert_null(get(left.replica, "second"));
  end_left(&left);
  remove_tree(synced_dir);
}

#define CUT_KEYS 5

/* Asserts that the replica contains exactly the puts 1 to n, for some n between `least` and
 * `most`. Put i wrote the key i % CUT_KEYS. */
static void assert_is_prefix(Fixture *left, guint least, guint most) {
  guint64 found[CUT_KEYS], last = 0;
  for (guint i = 0; i < CUT_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("cut/%u", i);
    g_autoptr(QfsRecord) record = get(left->replica, key);
    found[i] = record != NULL ? record->timestamp : 0;
    last = MAX(last, found[i]);
  }
  g_assert_cmpuint(last, >=, least);
  g_assert_cmpuint(last, <=, most);
  for (guint64 i = last; i > 0 && i + CUT_KEYS > last; i--)
    g_assert_cmpuint(found[i % CUT_KEYS], ==, i);
}

static void cut_power(Fixture *fixture, const char *synced_dir, guint least, guint most) {
  fault.image_dir = NULL;
  for (guint stale = 0; stale < 8; stale++) {
    Fixture left = after_power_cut(fixture, synced_dir, stale);
    fixture_open(&left);
    assert_is_prefix(&left, least, most);
    end_left(&left);
  }
  fault.image_dir = synced_dir;
}

/* Simulates a process crash and reopens the replica. */
static void live_again(Fixture *fixture) {
  const char *const synced_dir = fault.image_dir;
  fault.image_dir = NULL;
  Fixture left = after_crash(fixture, -1);
  end_left(fixture);
  *fixture = left;
  fault.image_dir = synced_dir;
  fixture_open(fixture);
}

/* A power failure may lose the unsynced data of any combination of files. The result must be a
 * prefix of the commits that includes every durable one. */
static void durable_commits_survive_power_failures(Fixture *fixture, gconstpointer data) {
  enum { PUTS = 500, STEPS = 14 };
  g_autofree char *synced_dir = g_dir_make_tmp("qfs-synced-XXXXXX", NULL);
  g_autofree char *long_text = g_strnfill(80000, 'y');
  g_autoptr(GRand) dice = g_rand_new_with_seed(11);
  guint durable_up_to = 0;
  fixture_close(fixture);
  g_autofree char *copy = g_strdup_printf("cp '%s'/replica.* '%s'", fixture->dir, synced_dir);
  g_assert_cmpint(system(copy), ==, 0);
  fault.image_dir = synced_dir;
  fixture_open(fixture);
  for (guint i = 1; i <= PUTS; i++) {
    const gint step = g_rand_int_range(dice, 0, 100);
    const gboolean durable = g_rand_int_range(dice, 0, i / 100 % 2 == 0 ? 3 : 20) == 0;
    g_autofree char *key = g_strdup_printf("cut/%u", i % CUT_KEYS);
    put_as(fixture, key, i, step < 4 ? long_text : "x", durable);
    durable_up_to = durable ? i : durable_up_to;
    if (step >= 90 && step < 94)
      flush_to_tables(fixture->replica);
    else if (step == 94)
      g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
    else if (step >= 95 && step < 97)
      live_again(fixture);
    if (g_rand_int_range(dice, 0, STEPS) == 0)
      cut_power(fixture, synced_dir, durable_up_to, i);
  }
  fault_vfs_reset();
  remove_tree(synced_dir);
}

/* After random changes, listings, lookups by number and counters give the same results before
 * and after a flush of the write buffer. */
static void flush_does_not_change_query_results(Fixture *fixture, gconstpointer data) {
  static const char *const dirs[] = {"", "a", "a/b", "a-", "b"};
  g_autoptr(GRand) dice = g_rand_new_with_seed(7);
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  for (guint round = 0; round < 300; round++) {
    for (guint n = (guint)g_rand_int_range(dice, 1, 12), i = 0; i < n; i++) {
      g_autofree char *name = g_strdup_printf("n%d", g_rand_int_range(dice, 0, 9));
      g_autofree char *key = qfs_key_join(dirs[g_rand_int_range(dice, 0, 5)], name);
      const guint64 timestamp = (guint64)g_rand_int_range(dice, 1, 60);
      g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT, timestamp);
      g_autoptr(QfsRecord) record = g_rand_int_range(dice, 0, 3) == 0
                                        ? qfs_record_new_tombstone(key, timestamp)
                                        : value_of(key, timestamp, round * 20 + i, text);
      if (record->kind == QFS_KIND_VALUE) {
        record->number = (guint64)g_rand_int_range(dice, 1, NUMBERS_MAX + 1);
      }
      if (g_rand_int_range(dice, 0, 20) == 0) {
        begin(fixture->replica);
        g_assert_true(fixture->replica->ops->record_remove(fixture->replica, key, NULL));
        commit(fixture->replica);
      } else {
        put(fixture->replica, record);
      }
    }
    const guint limit = (guint)g_rand_int_range(dice, 1, 8);
    QfsReplicaStats stats_before, stats_after;
    g_assert_true(fixture->replica->ops->stats(fixture->replica, &stats_before, NULL));
    g_autofree char *live_before = directories(reader);
    g_autoptr(GPtrArray) before = g_ptr_array_new_with_free_func(g_free);
    for (guint d = 0; d < G_N_ELEMENTS(dirs); d++)
      g_ptr_array_add(before, listing(reader, dirs[d], limit, round % 2));
    flush_to_tables(fixture->replica);
    g_autofree char *live_after = directories(reader);
    g_assert_cmpstr(live_before, ==, live_after);
    for (guint d = 0; d < G_N_ELEMENTS(dirs); d++) {
      g_autofree char *after = listing(reader, dirs[d], limit, round % 2);
      g_assert_cmpstr(before->pdata[d], ==, after);
    }
    g_assert_true(fixture->replica->ops->stats(fixture->replica, &stats_after, NULL));
    g_assert_cmpuint(stats_before.records, ==, stats_after.records);
    g_assert_cmpuint(stats_before.tombstones, ==, stats_after.tombstones);
    g_assert_cmpuint(stats_before.value_bytes, ==, stats_after.value_bytes);
  }
}

/* State of a reader thread that checks that it never misses a committed record while the write
 * buffer is being flushed. */
typedef struct {
  QfsReplica *reader;
  gint committed, quit; /* The latest committed timestamp and the stop flag. Both are atomic. */
} Watcher;

static gpointer watch(gpointer data) {
  Watcher *watcher = data;
  while (!g_atomic_int_get(&watcher->quit)) {
    const guint64 least = (guint64)g_atomic_int_get(&watcher->committed);
    g_autoptr(QfsRecord) found = get(watcher->reader, "k");
    g_assert_cmpuint(found != NULL ? found->timestamp : 0, >=, least);
    g_autoptr(GPtrArray) rows = new_records();
    gboolean more;
    const guint64 listed_least = (guint64)g_atomic_int_get(&watcher->committed);
    g_assert_true(
        watcher->reader->ops->record_list(watcher->reader, "", NULL, 10, FALSE, rows, &more, NULL));
    g_assert_cmpuint(rows->len, ==, 2);
    g_assert_cmpuint(((QfsRecord *)rows->pdata[1])->timestamp, >=, listed_least);
  }
  return NULL;
}

static void concurrent_readers_miss_no_commit(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 2, 2, "x");
  Watcher watcher = {.reader = fixture_reader(fixture), .committed = 2};
  GThread *thread = g_thread_new("watch", watch, &watcher);
  for (guint i = 3; i < 6000; i++) {
    put_text(fixture->replica, "k", i, i, "x");
    g_atomic_int_set(&watcher.committed, (gint)i);
    if (i % 3 == 0)
      flush_to_tables(fixture->replica);
  }
  g_atomic_int_set(&watcher.quit, 1);
  g_thread_join(thread);
  qfs_replica_close(watcher.reader);
}

/* The keys are more than the version cache holds, and all lie in a range that it saw empty. */
static void older_versions_lose_after_cache_evictions(Fixture *fixture, gconstpointer data) {
  const guint n = 10000;
  begin(fixture->replica);
  for (guint i = 0; i < 2 * n; i++) {
    g_autofree char *key = g_strdup_printf("%u/%u", i % n % 7, i * 7919 % n);
    g_autoptr(QfsRecord) record = value_of(key, i < n ? 3 : 2, 2, "x");
    g_assert_cmpint(apply(fixture->replica, record, FALSE), ==,
                    i < n ? QFS_APPLY_APPLIED : QFS_APPLY_SUPERSEDED);
  }
  fixture->replica->ops->rollback(fixture->replica);
}

/* ---- Versions that are later than every row ---- */

static int count_read(unsigned event, void *count, void *statement, void *sql) {
  char *expanded = sqlite3_expanded_sql(statement);
  *(guint *)count +=
      g_str_has_prefix(expanded, "SELECT") && strstr(expanded, "name = 'key'") != NULL;
  sqlite3_free(expanded);
  return 0;
}

/* Counts the writer's queries for the row of "key" in *count, or stops if that is NULL. */
static void count_reads(Fixture *fixture, guint *count) {
  sqlite3_trace_v2(qfs_connection(qfs_buffer_of(fixture->replica)->tables)->db,
                   count != NULL ? SQLITE_TRACE_STMT : 0, count_read, count);
}

static QfsApplyResult put_new_version(Fixture *fixture, guint64 timestamp, guint64 seq,
                                      const char *text) {
  g_autoptr(QfsRecord) record = value_of("key", timestamp, seq, text);
  record->birth = seq;
  return put(fixture->replica, record);
}

static void test_new_version_needs_no_query(Fixture *fixture, gconstpointer data) {
  guint reads = 0;
  count_reads(fixture, &reads);
  for (guint i = 2; i < 5; i++) {
    g_assert_cmpint(put_new_version(fixture, i, i, "new"), ==, QFS_APPLY_APPLIED);
    flush_to_tables(fixture->replica);
  }
  count_reads(fixture, NULL);
  g_assert_cmpuint(reads, ==, 0);
}

static void test_new_version_is_counted_once(Fixture *fixture, gconstpointer data) {
  put_new_version(fixture, 2, 2, "old value");
  flush_to_tables(fixture->replica);
  put_new_version(fixture, 3, 3, "newer");
  put_new_version(fixture, 4, 4, "new");
  for (guint i = 0; i < 3; i++) {
    g_assert_cmpuint(stats_of(fixture->replica).records, ==, 2);
    g_assert_cmpuint(stats_of(fixture->replica).value_bytes, ==, strlen("1") + strlen("new"));
    if (i == 1)
      flush_to_tables(fixture->replica);
  }
}

/* `data` is SQL that leaves the counters as an earlier release would have, or NULL. */
static void test_new_version_loses_to_higher_timestamp(Fixture *fixture, gconstpointer data) {
  put_new_version(fixture, G_MAXUINT64 - 1, 2, "future");
  fixture_close(fixture);
  if (data != NULL)
    raw_sql(fixture, data);
  for (guint i = 3; i < 5; i++) {
    fixture_open(fixture);
    g_assert_cmpint(put_new_version(fixture, 1000, 10 * i, "now"), ==, QFS_APPLY_SUPERSEDED);
    put_text(fixture->replica, "other", i, i, "");
    fixture_close(fixture);
  }
  fixture_open(fixture);
}

/* An earlier release raises a timestamp without changing the digest if it repairs a placeholder. */
#define COMMIT_OF_EARLIER_RELEASE                                                                  \
  "UPDATE meta SET value = 1 WHERE name = 'count_timestamp_max';"                                  \
  "UPDATE meta SET value = value + 1 WHERE name = 'count_commits'"

static void test_found_bound_is_stored_without_a_record(Fixture *fixture, gconstpointer data) {
  put_new_version(fixture, 7, 2, "value");
  fixture_close(fixture);
  raw_sql(fixture, "DELETE FROM meta WHERE name GLOB 'count_timestamp_*'");
  for (guint opening = 0; opening < 2; opening++) {
    fixture_open(fixture);
    QfsReplica *tables = qfs_buffer_of(fixture->replica)->tables;
    const QfsConnection *connection = qfs_connection(tables);
    const gboolean has_scanned = connection->statements[QFS_SQL_RECORD_TIMESTAMPS] != NULL;
    g_assert_cmpint(has_scanned, ==, opening == 0);
    g_assert_cmpuint(qfs_record_store_timestamp_max(tables), ==, 7);
    begin(fixture->replica);
    g_assert_true(fixture->replica->ops->record_remove(fixture->replica, "absent", NULL));
    commit(fixture->replica);
    fixture_close(fixture);
  }
  fixture_open(fixture);
}

/* ---- References to stored tails ---- */

/* Deletes `key` as the store does, and returns the historical version. */
static QfsRecord *move_to_history(Fixture *fixture, const QfsRecord *version) {
  QfsRecord *entry = qfs_record_copy(version);
  g_free(entry->key);
  entry->key = qfs_history_key(version->key, 10);
  entry->seq = 10;
  g_autoptr(QfsRecord) tombstone = qfs_record_new_tombstone(version->key, 11);
  tombstone->seq = 11;
  begin(fixture->replica);
  apply(fixture->replica, entry, FALSE);
  apply(fixture->replica, tombstone, FALSE);
  commit(fixture->replica);
  return entry;
}

static goffset redo_bytes(const Fixture *fixture) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-redo", NULL);
  GStatBuf st;
  return g_stat(path, &st) == 0 ? st.st_size : 0;
}

/* Stores a value in the tables, and leaves no redo log. */
static QfsRecord *store_long_value(Fixture *fixture, char letter) {
  g_autofree char *text = g_strnfill(30000, letter);
  QfsRecord *version = value_of("key", 2, 2, text);
  put(fixture->replica, version);
  fixture_close(fixture);
  fixture_open(fixture);
  return version;
}

static void assert_entry_survives_crash(Fixture *fixture, const QfsRecord *entry) {
  Fixture left = after_crash(fixture, -1);
  g_autoptr(QfsReplica) reader = fixture_reader(&left);
  g_autoptr(QfsRecord) read = get(reader, entry->key);
  assert_same(read, entry);
  g_clear_pointer(&reader, qfs_replica_close);
  fixture_open(&left);
  g_autoptr(QfsRecord) recovered = get(left.replica, entry->key);
  g_autoptr(QfsRecord) tombstone = get(left.replica, "key");
  assert_same(recovered, entry);
  g_assert_false(qfs_record_exists(tombstone));
  end_left(&left);
}

static void test_deletion_does_not_log_the_value_again(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) version = store_long_value(fixture, 'a');
  g_autoptr(QfsRecord) entry = move_to_history(fixture, version);
  g_assert_cmpint(redo_bytes(fixture), >, 0);
  g_assert_cmpint(redo_bytes(fixture), <, 1000);
  assert_entry_survives_crash(fixture, entry);
}

static void test_replica_without_the_version_logs_it(Fixture *fixture, gconstpointer data) {
  /* The replica has another value with the same timestamp. */
  qfs_record_unref(store_long_value(fixture, 'a'));
  g_autofree char *text = g_strnfill(30000, 'b');
  g_autoptr(QfsRecord) version = value_of("key", 2, 2, text);
  g_autoptr(QfsRecord) entry = move_to_history(fixture, version);
  g_assert_cmpint(redo_bytes(fixture), >, 30000);
  assert_entry_survives_crash(fixture, entry);
}

/* Like store_long_value, but the writer's version cache knows the row. */
static QfsRecord *store_cached_value(Fixture *fixture) {
  g_autofree char *text = g_strnfill(30000, 'a');
  QfsRecord *version = value_of("key", 2, 2, text);
  put(fixture->replica, version);
  flush_to_tables(fixture->replica);
  return version;
}

static int count_head_read(unsigned event, void *count, void *statement, void *sql) {
  char *expanded = sqlite3_expanded_sql(statement);
  *(guint *)count += g_str_has_prefix(expanded, "SELECT dir, name, ") &&
                     g_str_has_suffix(expanded, "name = 'key'");
  sqlite3_free(expanded);
  return 0;
}

/* Deletes `version` and flushes the change. Returns how often the writer has read the row's head. */
static guint head_reads_of_deletion(Fixture *fixture, const QfsRecord *version) {
  const QfsWriteBuffer *buffer = qfs_buffer_of(fixture->replica);
  sqlite3 *db = qfs_connection(buffer->tables)->db;
  const guint64 before = stats_of(fixture->replica).value_bytes;
  guint count = 0;
  sqlite3_trace_v2(db, SQLITE_TRACE_STMT, count_head_read, &count);
  g_autoptr(QfsRecord) entry = move_to_history(fixture, version);
  g_assert_cmpuint(buffer->referenced_bytes, ==, 30000);
  assert_entry_survives_crash(fixture, entry);
  flush_to_tables(fixture->replica);
  sqlite3_trace_v2(db, 0, NULL, NULL);
  g_assert_cmpuint(stats_of(fixture->replica).value_bytes, ==, before - 30000);
  return count;
}

static void test_deletion_does_not_read_a_cached_row(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) version = store_cached_value(fixture);
  g_assert_cmpuint(head_reads_of_deletion(fixture, version), ==, 0);
}

static void test_deletion_reads_another_row_once(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) version = store_long_value(fixture, 'a');
  /* A writer's first SQLite transaction clears its version cache. */
  put_text(fixture->replica, "other", 3, 3, "");
  flush_to_tables(fixture->replica);
  g_assert_cmpuint(head_reads_of_deletion(fixture, version), ==, 1);
}

static void assert_deletion_logs_the_value(Fixture *fixture, const QfsRecord *version) {
  g_autoptr(QfsRecord) entry = move_to_history(fixture, version);
  g_assert_cmpuint(qfs_buffer_of(fixture->replica)->referenced_bytes, ==, 0);
  assert_entry_survives_crash(fixture, entry);
}

static void test_cached_row_with_other_bytes_is_no_reference(Fixture *fixture, gconstpointer data) {
  qfs_record_unref(store_cached_value(fixture));
  g_autofree char *text = g_strnfill(30000, 'b');
  g_autoptr(QfsRecord) version = value_of("key", 2, 2, text);
  assert_deletion_logs_the_value(fixture, version);
}

static void test_removed_row_is_no_reference(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) version = store_cached_value(fixture);
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->record_remove(fixture->replica, "key", NULL));
  commit(fixture->replica);
  assert_deletion_logs_the_value(fixture, version);
}

static void test_rolled_back_row_is_no_reference(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "key", 1, 1, "older");
  flush_to_tables(fixture->replica);
  g_autofree char *text = g_strnfill(30000, 'a');
  g_autoptr(QfsRecord) version = value_of("key", 2, 2, text);
  begin(fixture->replica);
  apply(fixture->replica, version, TRUE);
  fixture->replica->ops->rollback(fixture->replica);
  assert_deletion_logs_the_value(fixture, version);
}

static void test_reference_to_corrupt_row_is_reported(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) version = store_long_value(fixture, 'a');
  g_autoptr(QfsRecord) entry = move_to_history(fixture, version);
  Fixture left = after_crash(fixture, -1);
  raw_sql(&left,
          "UPDATE record SET data = CAST('b' || substr(data, 2) AS BLOB) WHERE name = 'key'");
  fixture_open(&left);
  g_autoptr(GError) error = NULL;
  QfsRecord *record = NULL;
  g_assert_false(left.replica->ops->record_get(left.replica, entry->key, &record, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  put(left.replica, entry);
  g_autoptr(QfsRecord) repaired = get(left.replica, entry->key);
  assert_same(repaired, entry);
  end_left(&left);
}

static gint64 racing_clock(void) {
  static gint64 now_us;
  return now_us += QFS_PAGE_US;
}

static void test_late_pages_skip_no_record(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "a", 2, 2, "2");
  put_text(fixture->replica, "b", 3, 3, "3");
  flush_to_tables(fixture->replica);
  put_text(fixture->replica, "c", 4, 4, "4");
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  g_autofree char *expected = listing(reader, "", 100, TRUE);
  qfs_page_set_clock(racing_clock);
  g_autofree char *found = listing(reader, "", 100, TRUE);
  g_assert_cmpstr(found, ==, expected);

  const QfsReplicaOps *ops = fixture->replica->ops;
  g_autoptr(GPtrArray) rows = new_records();
  g_autofree char *end = NULL;
  gboolean more[3];
  g_assert_true(ops->record_list(fixture->replica, "", NULL, 100, FALSE, rows, &more[0], NULL));
  g_assert_true(ops->record_scan(fixture->replica, 0, NULL, 100, rows, &more[1], NULL));
  g_assert_true(
      ops->record_walk(fixture->replica, NULL, NULL, FALSE, 100, rows, NULL, &end, &more[2], NULL));
  qfs_page_set_clock(NULL);
  g_assert_cmpuint(rows->len, ==, 3);
  g_assert_true(more[0] && more[1] && more[2]);
  g_assert_cmpstr(end, ==, "a");
}

static void test_late_page_ends_in_second_chunk(Fixture *fixture, gconstpointer data) {
  const QfsObjectId object = {1, 1};
  guint64 seq = 1;
  for (guint index = 0; index < 2; index++)
    for (guint version = 1; version <= 3; version++)
      put_chunk(fixture->replica, object, index, version, ++seq, "stored");
  flush_to_tables(fixture->replica);
  g_autofree char *buffered =
      g_strnfill(QFS_CHUNK_SIZE, 'x'); /* A small row would bypass the buffer. */
  put_chunk(fixture->replica, object, 2, 1, ++seq, buffered);
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  qfs_page_set_clock(racing_clock);
  for (guint kind = 0; kind < 3; kind++) {
    QfsReplica *writer = fixture->replica;
    g_autoptr(GPtrArray) rows = new_chunks();
    gboolean more;
    g_assert_true(
        kind == 0 ? reader->ops->chunk_list(reader, NULL, 100, rows, &more, NULL)
        : kind == 1
            ? writer->ops->chunk_scan(writer, 0, NULL, FALSE, 100, rows, &more, NULL)
            : writer->ops->chunk_walk(writer, NULL, NULL, FALSE, 100, rows, NULL, &more, NULL));
    g_assert_cmpuint(rows->len, ==, 4);
    g_assert_true(more);
  }
  qfs_page_set_clock(NULL);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  fault_vfs_install();
#define FRONT(path, function)                                                                      \
  g_test_add("/storage/write-buffer/" path, Fixture, NULL, set_up, function, tear_down)
  FRONT("commit-is-visible-immediately", commit_is_visible_immediately);
  FRONT("last-writer-wins", last_writer_wins);
  FRONT("older-versions-lose-after-cache-evictions", older_versions_lose_after_cache_evictions);
  FRONT("new-version-needs-no-query", test_new_version_needs_no_query);
  FRONT("new-version-is-counted-once", test_new_version_is_counted_once);
  FRONT("new-version-loses-to-higher-timestamp", test_new_version_loses_to_higher_timestamp);
  g_test_add("/storage/write-buffer/outdated-timestamp-bound-is-not-used", Fixture,
             COMMIT_OF_EARLIER_RELEASE, set_up, test_new_version_loses_to_higher_timestamp,
             tear_down);
  FRONT("found-bound-is-stored-without-a-record", test_found_bound_is_stored_without_a_record);
  FRONT("higher-seq-is-kept", higher_seq_is_kept);
  FRONT("intents-are-buffered", intents_are_buffered);
  FRONT("every-field-survives-replay", every_field_survives_replay);
  FRONT("crash-leaves-a-prefix-of-commits", crash_leaves_a_prefix_of_commits);
  FRONT("flushed-log-is-not-replayed", flushed_log_is_not_replayed);
  FRONT("close-deletes-the-log", close_deletes_the_log);
  FRONT("deleted-log-is-recreated", deleted_log_is_recreated);
  FRONT("log-failure-falls-back-to-the-tables", log_failure_falls_back_to_the_tables);
  FRONT("failed-commit-loses-no-other-commit", failed_commit_loses_no_other_commit);
  FRONT("log-is-readable-on-a-full-disk", log_is_readable_on_a_full_disk);
  FRONT("failed-sync-stops-log-appends", failed_sync_stops_log_appends);
  FRONT("entries-after-corruption-stay-discarded", entries_after_corruption_stay_discarded);
  FRONT("failed-append-is-not-replayed", failed_append_is_not_replayed);
  FRONT("trailing-garbage-is-ignored", trailing_garbage_is_ignored);
  FRONT("checkpoint-frees-space-on-a-full-disk", checkpoint_frees_space_on_a_full_disk);
  FRONT("unreadable-log-is-an-io-error", unreadable_log_is_an_io_error);
  FRONT("large-transactions-bypass-the-buffer", large_transactions_bypass_the_buffer);
  FRONT("log-size-is-bounded", log_size_is_bounded);
  FRONT("durable-commit-is-buffered", durable_commit_is_buffered);
  FRONT("log-is-preallocated", log_is_preallocated);
  FRONT("damage-to-synced-entries-is-corruption", damage_to_synced_entries_is_corruption);
  FRONT("damage-after-the-last-sync-ends-the-log", damage_after_the_last_sync_ends_the_log);
  FRONT("log-is-discarded-with-lost-table-commits", log_is_discarded_with_lost_table_commits);
  FRONT("durable-commits-survive-power-failures", durable_commits_survive_power_failures);
  FRONT("flush-does-not-change-query-results", flush_does_not_change_query_results);
  FRONT("concurrent-readers-miss-no-commit", concurrent_readers_miss_no_commit);
  FRONT("deletion-does-not-log-the-value-again", test_deletion_does_not_log_the_value_again);
  FRONT("replica-without-the-version-logs-it", test_replica_without_the_version_logs_it);
  FRONT("deletion-does-not-read-a-cached-row", test_deletion_does_not_read_a_cached_row);
  FRONT("deletion-reads-another-row-once", test_deletion_reads_another_row_once);
  FRONT("cached-row-with-other-bytes-is-no-reference",
        test_cached_row_with_other_bytes_is_no_reference);
  FRONT("removed-row-is-no-reference", test_removed_row_is_no_reference);
  FRONT("rolled-back-row-is-no-reference", test_rolled_back_row_is_no_reference);
  FRONT("reference-to-corrupt-row-is-reported", test_reference_to_corrupt_row_is_reported);
  FRONT("late-pages-skip-no-record", test_late_pages_skip_no_record);
  FRONT("late-page-ends-in-second-chunk", test_late_page_ends_in_second_chunk);
  return g_test_run();
}
