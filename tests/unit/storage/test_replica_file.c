/* Tests the files of the SQLite replica: opening them, detecting corruption, surviving crashes
 * and bounding the size of the WAL. */
#include "replica_fixture.h"

#include "storage/buffer/write_buffer.h"
#include "storage/record/expiry.h"
#include "storage/sqlite/connection/connection.h"

#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static guint64 size_of(Fixture *fixture, const char *name) {
  g_autofree char *path = g_build_filename(fixture->dir, name, NULL);
  struct stat st;
  return stat(path, &st) == 0 ? (guint64)st.st_size : 0;
}

/* Asserts that opening the replica fails with `code`, both as a writer and as a reader. The
 * writer's message must contain `words` unless that is NULL. */
static void assert_refused(Fixture *fixture, gboolean create, int code, const char *words) {
  g_autoptr(GError) error = NULL;
  g_autoptr(GError) reader_error = NULL;

  g_assert_null(qfs_sqlite_replica_open(fixture->dir, 3, create, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, code);
  g_assert_true(words == NULL || strstr(error->message, words) != NULL);
  g_assert_null(qfs_sqlite_replica_open_reader(fixture->dir, &reader_error));
  g_assert_error(reader_error, QFS_REPLICA_ERROR, code);
}

static void write_file(Fixture *fixture, const char *name, const char *bytes, gsize len) {
  g_autofree char *path = g_build_filename(fixture->dir, name, NULL);
  g_assert_true(g_file_set_contents(path, bytes, (gssize)len, NULL));
}

/* Opening a missing replica without `create` reports its absence and creates nothing. */
static void missing_replica_is_reported_not_created(Fixture *fixture, gconstpointer data) {
  g_autofree char *deep = g_build_filename(fixture->dir, "x", "y", NULL);
  g_autoptr(GError) error = NULL;

  g_assert_null(qfs_sqlite_replica_open(deep, 3, FALSE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_ABSENT);
  g_assert_false(g_file_test(deep, G_FILE_TEST_EXISTS));

  g_autoptr(QfsReplica) made = qfs_sqlite_replica_open(deep, 60, TRUE, FALSE, NULL);
  g_assert_nonnull(made);
  QfsNodeMeta meta;
  g_assert_true(made->ops->meta_load(made, &meta, NULL));
  g_assert_cmpuint(meta.node, ==, 60);

  /* A database file that was truncated to zero bytes also counts as absent, and no old data may
   * reappear from its log. */
  put_text(fixture->replica, "k", 1, 1, "x");
  fixture_close(fixture);
  write_file(fixture, "replica.db", "", 0);
  assert_refused(fixture, FALSE, QFS_REPLICA_ERROR_ABSENT, "contains no replica");
  fixture_open(fixture);
  assert_text(fixture->replica, "k", NULL);
}

/* A path that is too long for SQLite produces a clear error message. */
static void overlong_path_gets_a_clear_error(Fixture *fixture, gconstpointer data) {
  g_autofree char *name = g_strnfill(250, 'x'),
                  *dir = g_build_filename(fixture->dir, name, name, NULL);
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_sqlite_replica_open(dir, 3, TRUE, FALSE, &error));
  g_assert_nonnull(strstr(error->message, "the path is too long"));
}

/* The WAL of a deleted database must not be applied to a newly created one. */
static void orphaned_log_is_ignored(Fixture *fixture, gconstpointer data) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  g_autofree char *log = g_build_filename(fixture->dir, "replica.db-wal", NULL);
  g_autofree char *bytes = NULL;
  gsize len;

  put_text(fixture->replica, "k", 1, 1, "x");
  g_assert_true(g_file_get_contents(log, &bytes, &len, NULL));
  g_assert_cmpuint(len, >, 0);
  fixture_close(fixture);
  g_assert_cmpint(g_remove(path), ==, 0);
  write_file(fixture, "replica.db-wal", bytes, len);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", NULL);
}

/* A second writer is refused with a message that names the process of the first writer. */
static void second_writer_is_refused(Fixture *fixture, gconstpointer data) {
  g_autoptr(GError) error = NULL;

  g_assert_null(qfs_sqlite_replica_open(fixture->dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  g_autofree char *own =
      g_strdup_printf("is in use by another process (process %ld)", (long)getpid());
  g_assert_true(g_str_has_suffix(error->message, own));
  put_text(fixture->replica, "k", 1, 1, "x"); /* The first writer is not affected. */
  fixture_close(fixture);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", "x");
}

/* The lock of the directory does not cover a database file that was moved to another directory. */
static void writer_of_moved_database_is_refused(Fixture *fixture, gconstpointer data) {
  g_autofree char *other = g_build_filename(fixture->dir, "other", NULL),
                  *database = g_build_filename(fixture->dir, "replica.db", NULL),
                  *moved = g_build_filename(other, "replica.db", NULL);
  g_autoptr(GError) error = NULL;

  g_assert_cmpint(g_mkdir_with_parents(other, 0700), ==, 0);
  g_assert_cmpint(g_rename(database, moved), ==, 0);
  g_assert_null(qfs_sqlite_replica_open(other, 4, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  g_assert_cmpint(g_rename(moved, database), ==, 0);
  put_text(fixture->replica, "k", 1, 1, "x"); /* The first writer is not affected. */
  fixture_close(fixture);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", "x");
}

/* A database with another schema version, or from another program, is refused and left
 * unchanged. */
static void foreign_files_are_refused(Fixture *fixture, gconstpointer data) {
  fixture_close(fixture);
  raw_sql(fixture, "PRAGMA user_version = 11");
  assert_refused(fixture, TRUE, QFS_REPLICA_ERROR_FORMAT,
                 "has schema version 11, but this program supports only versions 15 to 19");
  raw_sql(fixture, "PRAGMA user_version = 20");
  assert_refused(fixture, TRUE, QFS_REPLICA_ERROR_FORMAT, "has schema version 20");
  g_autofree char *version = raw_text(fixture, "PRAGMA user_version");
  g_assert_cmpstr(version, ==, "20");

  raw_sql(fixture, "PRAGMA user_version = 1; PRAGMA application_id = 77");
  assert_refused(fixture, TRUE, QFS_REPLICA_ERROR_FOREIGN, "another program");

  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  g_assert_cmpint(g_remove(path), ==, 0);
  raw_sql(fixture, "CREATE TABLE mine (x)");
  assert_refused(fixture, TRUE, QFS_REPLICA_ERROR_FOREIGN, "another program");
}

static void put_expiring(QfsReplica *replica, const char *key, guint64 timestamp,
                         gint64 deadline_ms) {
  g_autoptr(QfsRecord) record = value_of(key, timestamp, timestamp, "x");
  g_autoptr(GBytes) value = qfs_expiry_encode(deadline_ms);
  GBytes *list;
  qfs_xattrs_change(NULL, QFS_XATTR_DEADLINE, g_bytes_get_data(value, NULL),
                    g_bytes_get_size(value), QFS_XATTR_SET, &list);
  qfs_set_bytes(&record->xattrs, list);
  put(replica, record);
}

/* Lists the deadlines one at a time, and compares their files with `expected`. */
static void assert_expiring(Fixture *fixture, const char *expected) {
  QfsReplica *reader = fixture_reader(fixture);
  g_autoptr(GPtrArray) entries = new_records();
  g_autoptr(GString) files = g_string_new(NULL);
  const char *after = NULL;
  for (gboolean more = TRUE; more;) {
    g_assert_true(
        reader->ops->record_list(reader, QFS_EXPIRY_DIR, after, 1, FALSE, entries, &more, NULL));
    const QfsRecord *entry = entries->pdata[entries->len - 1];
    g_autofree char *key = qfs_expiry_entry_file(entry);
    if (qfs_record_exists(entry))
      g_string_append_printf(files, "%s ", key);
    after = qfs_key_name(entry->key);
  }
  g_assert_cmpstr(files->str, ==, expected);
  qfs_replica_close(reader);
}

/* The listing combines the tables with the write buffer. It searches an index, which a replica of an
 * earlier version gets when it is opened. */
static void deadlines_are_listed_by_an_index(Fixture *fixture, gconstpointer data) {
  put_expiring(fixture->replica, "7/\xff:", 1, 30);
  put_expiring(fixture->replica, "renewed", 2, 9);
  put_expiring(fixture->replica, "cleared", 3, 10);
  put_expiring(fixture->replica, "/orphan/1", 4, 1);
  fixture_close(fixture);
  raw_sql(fixture, "DROP INDEX record_expiry");
  fixture_open(fixture);
  assert_expiring(fixture, "renewed cleared 7/\xff: ");
  put_expiring(fixture->replica, "renewed", 5, 100);
  put_text(fixture->replica, "cleared", 6, 6, "x");
  assert_expiring(fixture, "7/\xff: renewed ");
  flush_to_tables(fixture->replica);
  assert_expiring(fixture, "7/\xff: renewed ");
  fixture_close(fixture);

  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  g_autofree char *sql =
      g_strconcat("EXPLAIN QUERY PLAN ", qfs_sql_text[QFS_SQL_RECORD_EXPIRING], NULL);
  sqlite3 *db;
  sqlite3_stmt *plan;
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  g_assert_cmpint(sqlite3_prepare_v2(db, sql, -1, &plan, NULL), ==, SQLITE_OK);
  g_assert_cmpint(sqlite3_step(plan), ==, SQLITE_ROW);
  g_assert_true(
      g_pattern_match_simple("SEARCH*record_expiry*", (const char *)sqlite3_column_text(plan, 3)));
  g_assert_cmpint(sqlite3_step(plan), ==, SQLITE_DONE);
  sqlite3_finalize(plan);
  sqlite3_close(db);
}

/* A file that is not a SQLite database is reported as corrupt. */
static void garbage_is_refused(Fixture *fixture, gconstpointer data) {
  g_autofree char *garbage = g_strnfill(20000, 'g');

  fixture_close(fixture);
  write_file(fixture, "replica.db", garbage, 20000);
  assert_refused(fixture, TRUE, QFS_REPLICA_ERROR_CORRUPT, "replica.db");
  write_file(fixture, "replica.db", "SQLite format 3", 16);
  assert_refused(fixture, TRUE, QFS_REPLICA_ERROR_CORRUPT, NULL);
}

static void assert_failed(gboolean ok, GError *error, QfsReplicaError code, const char *words) {
  g_assert_false(ok);
  g_assert_error(error, QFS_REPLICA_ERROR, (gint)code);
  g_assert_true(strstr(error->message, words) != NULL);
  g_error_free(error);
}
/* Asserts that `call` fails with `code` and a message that contains `words`. The call must pass
 * `&error` as its GError argument. */
#define ASSERT_FAILED(call, code, words)                                                           \
  do {                                                                                             \
    GError *error = NULL;                                                                          \
    gboolean call_ok = (call);                                                                     \
    assert_failed(call_ok, error, code, words);                                                    \
  } while (0)
#define ASSERT_CORRUPT(call, words) ASSERT_FAILED(call, QFS_REPLICA_ERROR_CORRUPT, words)
#define ASSERT_BAD_ROW(call, words) ASSERT_FAILED(call, QFS_REPLICA_ERROR_BAD_ROW, words)

/* Corrupts the record "d/k" with `sql`, and asserts that every way of reading it detects the
 * corruption. A listing need not detect corruption of the inline data, which it does not return. */
static void assert_record_damage(Fixture *fixture, const char *sql, gboolean is_in_tail) {
  QfsReplica *replica = fixture->replica;
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  g_autoptr(GPtrArray) out = new_records();
  g_autoptr(QfsRecord) good = value_of("d/k", 5, 5, "some text");
  QfsRecord *found = (QfsRecord *)0x1;
  gboolean more;

  begin(replica);
  apply(replica, good, TRUE);
  commit(replica);
  /* A failing call must leave this existing element in the array. */
  g_ptr_array_add(out, qfs_record_ref(good));
  raw_sql(fixture, sql);
  ASSERT_BAD_ROW(reader->ops->record_get(reader, "d/k", &found, &error), "d/k");
  g_assert_true(found == (QfsRecord *)0x1);
  ASSERT_BAD_ROW(reader->ops->record_scan(reader, 0, NULL, 9, out, &more, &error), "d/k");
  if (!is_in_tail)
    ASSERT_BAD_ROW(reader->ops->record_list(reader, "d", NULL, 9, FALSE, out, &more, &error),
                   "d/k");
  g_assert_cmpuint(out->len, ==, 1);

  /* An earlier write leaves the corrupt row in place, and a later one replaces it. */
  g_assert_cmpint(put_text(replica, "d/k", 5, 4, "earlier"), ==, QFS_APPLY_SAME);
  ASSERT_BAD_ROW(reader->ops->record_get(reader, "d/k", &found, &error), "d/k");
  g_assert_cmpint(put_text(replica, "d/k", 5, 6, "some text"), ==, QFS_APPLY_APPLIED);
  assert_text(reader, "d/k", "some text");
}

/* The checksums detect a change to any stored column, in every way of reading the record. */
static void corrupt_record_is_detected(Fixture *fixture, gconstpointer data) {
  static const char *const columns[] = {
      "seq",           "kind",        "mode",         "uid",
      "gid",           "rdev",        "size",         "atime_ns",
      "mtime_ns",      "ctime_ns",    "btime_ns",     "digest",
      "checksum",      "number",      "timestamp",    "object_placement",
      "object_unique", "tail_offset", "head_checksum"};

  put_text(fixture->replica, "d/k", 1, 1, "x");
  for (guint i = 0; i < G_N_ELEMENTS(columns); i++) {
    g_autofree char *sql = g_strdup_printf("UPDATE record SET %s = %s + 1", columns[i], columns[i]);
    assert_record_damage(fixture, sql, FALSE);
  }
  assert_record_damage(fixture, "UPDATE record SET xattrs = x'00'", FALSE);
  assert_record_damage(fixture, "UPDATE record SET data = CAST('same text' AS BLOB)", TRUE);
  assert_record_damage(fixture, "UPDATE record SET data = x''", TRUE);
  assert_record_damage(fixture, "UPDATE record SET size = 'nine'", FALSE);
}

/* A flipped bit in a column name makes the table unusable, so the replica is reported as corrupt
 * when it is opened. */
static void corrupt_schema_is_detected(Fixture *fixture, gconstpointer data) {
  g_autoptr(GError) error = NULL;

  put_text(fixture->replica, "k", 1, 1, "x");
  fixture_close(fixture);
  raw_sql(fixture, "ALTER TABLE record RENAME COLUMN tail_offset TO tail_offseu");
  g_assert_null(qfs_sqlite_replica_open(fixture->dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  g_assert_nonnull(strstr(error->message, "the definition of table record has been altered"));
}

/* A corrupt timestamp does not make a newer version look superseded. */
static void corrupt_timestamp_is_detected_by_apply(Fixture *fixture, gconstpointer data) {
  QfsReplica *replica = fixture->replica;

  put_text(replica, "k", 5, 5, "old");
  raw_sql(fixture, "UPDATE record SET timestamp = 4611686018427387909");
  /* Reopen, because the writer has cached the correct timestamp (version_cache.h). */
  fixture_close(fixture);
  fixture_open(fixture);
  replica = fixture->replica;
  g_assert_cmpint(put_text(replica, "k", 6, 6, "new"), ==, QFS_APPLY_APPLIED);
  assert_text(replica, "k", "new");
}

static guint64 print_of(QfsReplica *replica, const char *key) {
  guint64 fingerprint = 7;
  g_assert_true(replica->ops->record_fingerprint(replica, key, &fingerprint, NULL));
  return fingerprint;
}

static gboolean repair(QfsReplica *replica, const char *key, guint64 fingerprint,
                       const QfsRecord *record) {
  gboolean done = 7;
  begin(replica);
  g_assert_true(replica->ops->record_repair(replica, key, fingerprint, record, &done, NULL));
  commit(replica);
  return done;
}

/* The replica identifies a corrupt row. A repair replaces the row only if its fingerprint has
 * not changed since it was inspected. */
static void corrupt_row_is_repaired_only_if_unchanged(Fixture *fixture, gconstpointer data) {
  QfsReplica *replica = fixture->replica;
  g_autoptr(QfsRecord) good = value_of("d/k", 5, 5, "good");
  QfsRecord *found = NULL;

  put_text(replica, "d/k", 5, 5, "good");
  guint64 healthy = print_of(replica, "d/k");
  raw_sql(fixture, "UPDATE record SET data = 'bad!'");
  ASSERT_BAD_ROW(replica->ops->record_get(replica, "d/k", &found, &error), "d/k");
  g_assert_false(replica->ops->bad_row(replica)->is_chunk);
  g_assert_cmpstr(replica->ops->bad_row(replica)->key, ==, "d/k");
  guint64 fingerprint = print_of(replica, "d/k");
  g_assert_cmpuint(fingerprint, !=, healthy);
  g_assert_cmpuint(print_of(replica, "other"), ==, 0);
  g_assert_false(repair(replica, "d/k", healthy, good));
  g_assert_false(repair(replica, "other", 0, good));
  g_assert_true(repair(replica, "d/k", fingerprint, good));
  assert_text(replica, "d/k", "good");
  g_assert_cmpuint(print_of(replica, "d/k"), ==, healthy);
  g_assert_false(repair(replica, "d/k", fingerprint, NULL));
  assert_text(replica, "d/k", "good");
  raw_sql(fixture, "UPDATE record SET mode = 1");
  g_assert_true(repair(replica, "d/k", print_of(replica, "d/k"), NULL));
  g_assert_cmpuint(print_of(replica, "d/k"), ==, 0);
}

/* Gets and scans detect a corrupt chunk row. Corruption of the data is detected only by calls
 * that read the data. */
static void corrupt_chunk_is_detected(Fixture *fixture, gconstpointer data) {
  static const char *const damages[] = {
      "UPDATE chunk SET seq = seq + 1", "UPDATE chunk SET checksum = checksum + 1",
      "UPDATE chunk SET head_checksum = 0", "UPDATE chunk SET version = version + 1",
      "UPDATE chunk SET data = x'00'"};
  const QfsObjectId object = {1, 2};
  QfsReplica *replica = fixture->replica;

  for (guint i = 0; i < G_N_ELEMENTS(damages); i++) {
    g_autoptr(GPtrArray) out = new_chunks();
    QfsChunk *chunk = NULL;
    gboolean more, is_in_data = strstr(damages[i], "data") != NULL;
    begin(replica);
    g_assert_true(replica->ops->wipe(replica, NULL));
    commit(replica);
    put_chunk(replica, object, 0, 5, 5, "text");
    raw_sql(fixture, damages[i]);
    ASSERT_BAD_ROW(replica->ops->chunk_get(replica, object, 0, 99, &chunk, NULL, &error),
                   "chunk 0 of object 1-2");
    ASSERT_BAD_ROW(replica->ops->chunk_scan(replica, 0, NULL, TRUE, 9, out, &more, &error),
                   "chunk 0");
    g_assert_cmpuint(out->len, ==, 0);
    if (is_in_data)
      g_assert_true(replica->ops->chunk_scan(replica, 0, NULL, FALSE, 9, out, &more, NULL));
    else
      ASSERT_BAD_ROW(replica->ops->chunk_scan(replica, 0, NULL, FALSE, 9, out, &more, &error),
                     "chunk 0");
  }
}

/* A changed or missing row of an intent or of the metadata is reported as corruption. */
static void corrupt_intent_and_metadata_are_detected(Fixture *fixture, gconstpointer data) {
  QfsReplica *replica = fixture->replica;
  g_autoptr(GPtrArray) records = new_records();
  GPtrArray *found = NULL;
  QfsNodeMeta meta = {.node = 3, .has_view = TRUE, .view = {.nodes = 3, .n_non_durable_sets = 2}};

  for (guint i = 0; i < 3; i++)
    g_ptr_array_add(records, value_of("k", i, i, "x"));
  begin(replica);
  for (guint id = 1; id <= 3; id++)
    g_assert_true(replica->ops->intent_put(replica, id, records, NULL));
  g_assert_true(replica->ops->meta_store(replica, &meta, NULL));
  commit(replica);
  raw_sql(fixture, "DELETE FROM intent WHERE id = 1 AND pos = 2;"
                   "DELETE FROM intent WHERE id = 2 AND pos = 0;"
                   "UPDATE intent SET data = 'y' WHERE id = 3 AND pos = 1");
  ASSERT_CORRUPT(replica->ops->intent_get(replica, 1, &found, &error), "multi-key transaction 1");
  ASSERT_CORRUPT(replica->ops->intent_get(replica, 2, &found, &error), "multi-key transaction 2");
  ASSERT_CORRUPT(replica->ops->intent_get(replica, 3, &found, &error), "\"k\"");

  static const char *const damages[] = {
      "UPDATE meta SET value = value + 1 WHERE name = 'mark'", "DELETE FROM view_unsettled",
      "UPDATE view_node SET in_sync = 1 - in_sync", "INSERT INTO view_node VALUES (65,0,0,0,0)"};
  for (guint i = 0; i < G_N_ELEMENTS(damages); i++) {
    QfsNodeMeta loaded;
    meta.mark = i;
    begin(replica);
    g_assert_true(replica->ops->meta_store(replica, &meta, NULL));
    commit(replica);
    raw_sql(fixture, damages[i]);
    ASSERT_CORRUPT(replica->ops->meta_load(replica, &loaded, &error), "replica.db");
    fixture_close(fixture); /* After reopening, meta_store rewrites all of the metadata. */
    fixture_open(fixture);
    replica = fixture->replica;
    begin(replica);
    g_assert_true(replica->ops->meta_store(replica, &meta, NULL));
    commit(replica);
    raw_sql(fixture, "DELETE FROM view_node WHERE node > 64");
    g_assert_true(replica->ops->meta_load(replica, &loaded, NULL));
  }
}

/* After random bit flips in the database file, a read returns the stored value or an error. It
 * never returns wrong data, and never reports the record as absent. */
static void corrupt_pages_never_return_wrong_data(Fixture *fixture, gconstpointer data) {
  g_autoptr(GRand) rand = g_rand_new_with_seed(11);
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  g_autofree char *bytes = NULL;
  gsize len;

  for (guint i = 0; i < 200; i++) {
    g_autofree char *key = g_strdup_printf("dir/key%u", i);
    put_text(fixture->replica, key, i + 1, i + 1, key);
  }
  fixture_close(fixture);
  g_assert_true(g_file_get_contents(path, &bytes, &len, NULL));
  for (guint round = 0; round < 150; round++) {
    g_autofree char *damaged = g_memdup2(bytes, len);
    for (guint i = 0; i <= round % 20; i++)
      damaged[g_rand_int_range(rand, 100, (gint32)len)] ^=
          (char)(1 << g_rand_int_range(rand, 0, 8));
    write_file(fixture, "replica.db", damaged, len);
    g_autoptr(QfsReplica) reader = qfs_sqlite_replica_open_reader(fixture->dir, NULL);
    for (guint i = 0; reader != NULL && i < 200; i++) {
      g_autofree char *key = g_strdup_printf("dir/key%u", i);
      g_autoptr(QfsRecord) record = NULL;
      if (reader->ops->record_get(reader, key, &record, NULL))
        assert_text(reader, key, key);
    }
    g_autoptr(GPtrArray) out = new_records();
    gboolean more;
    if (reader != NULL && reader->ops->record_scan(reader, 0, NULL, 500, out, &more, NULL))
      for (guint i = 0; i < out->len; i++)
        g_assert_cmpuint(((QfsRecord *)g_ptr_array_index(out, i))->timestamp, <=, 200);
  }
}

/* Committed transactions survive when the process exits without closing the replica. */
static void survives_kill(Fixture *fixture, gconstpointer data) {
  fixture_close(fixture);
  pid_t child = fork();
  if (child == 0) {
    fixture_open(fixture);
    for (guint i = 0; i < 100; i++) {
      g_autofree char *key = g_strdup_printf("k%u", i);
      put_text(fixture->replica, key, 1, i, key);
    }
    g_autoptr(QfsRecord) open = value_of("open", 1, 1, "x");
    begin(fixture->replica);
    apply(fixture->replica, open, FALSE);
    _exit(0);
  }
  int status = -1;
  g_assert_cmpint(waitpid(child, &status, 0), ==, child);
  g_assert_cmpint(status, ==, 0);
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), >, 0);
  /* A reader recovers the log without a writer. */
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  assert_text(reader, "k7", "k7");
  fixture_open(fixture);
  assert_text(fixture->replica, "k99", "k99");
  assert_text(fixture->replica, "open", NULL);
  g_assert_cmpuint(stats_of(fixture->replica).records, ==, 100);
}

static guint64 write_much(Fixture *fixture, guint rounds, QfsReplica *reader, guint64 *timestamp) {
  guint64 longest = 0;

  for (guint i = 0; i < rounds; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i % 20);
    /* Vary the content so that every page is rewritten. */
    g_autofree char *text = g_strnfill(50000, (char)('a' + ++*timestamp % 26));
    put_text(fixture->replica, key, *timestamp, *timestamp, text);
    if (reader != NULL) {
      g_autoptr(QfsRecord) record = get(reader, key);
      g_assert_cmpuint(record->timestamp, ==, *timestamp);
    }
    g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, FALSE, NULL));
    longest = MAX(longest, size_of(fixture, "replica.db-wal"));
  }
  return longest;
}

static guint64 allocated_size_of(Fixture *fixture, const char *name) {
  g_autofree char *path = g_build_filename(fixture->dir, name, NULL);
  struct stat st;
  g_assert_no_errno(stat(path, &st));
  return (guint64)st.st_blocks * 512;
}

/* Asserts that the WAL has no valid frames, and that it has its reserve of 48 frames. */
static void assert_log_is_emptied(Fixture *fixture) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-wal", NULL), *bytes = NULL;
  g_assert_true(g_file_get_contents(path, &bytes, NULL, NULL));
  g_assert_cmpstr(bytes, ==, QFS_WAL_EMPTIED);
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), <=, 48 * QFS_FRAME_BYTES);
  g_assert_cmpuint(allocated_size_of(fixture, "replica.db-wal"), >=, 48 * QFS_FRAME_BYTES);
}

/* The WAL is first unused, then shorter than its reserve, and then longer. */
static void close_empties_the_wal_and_keeps_its_reserve(Fixture *fixture, gconstpointer data) {
  static const guint writes[] = {0, 1, 40};
  guint64 timestamp = 0;
  for (guint i = 0; i < G_N_ELEMENTS(writes); i++) {
    write_much(fixture, writes[i], NULL, &timestamp);
    fixture_close(fixture);
    assert_log_is_emptied(fixture);
    fixture_open(fixture);
  }
}

/* rsync compares lengths. The WAL is unused, short, long, and then reused without growing. */
static void only_a_closed_wal_has_an_odd_length(Fixture *fixture, gconstpointer data) {
  static const guint writes[] = {0, 1, 40, 1, 0};
  guint64 timestamp = 0;
  for (guint i = 0; i < G_N_ELEMENTS(writes); i++) {
    g_assert_cmpuint(size_of(fixture, "replica.db-wal") % 2, ==, 0);
    write_much(fixture, writes[i], NULL, &timestamp);
    g_assert_cmpuint(size_of(fixture, "replica.db-wal") % 2, ==, 0);
    fixture_close(fixture);
    g_assert_cmpuint(size_of(fixture, "replica.db-wal") % 2, ==, 1);
    fixture_open(fixture);
  }
}

/* A start after a crash flushes the redo log. It must neither shorten the WAL first, nor extend it. */
static void wal_has_space_for_the_flush_after_a_crash(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = g_strnfill(2100, 'x'); /* Each row leaves half of its page empty. */
  for (guint i = 1; i <= 250; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    put_text(fixture->replica, key, i, i, text);
  }
  g_assert_cmpuint(size_of(fixture, "replica.db-redo"), >, 500000);
  const guint64 reserved = size_of(fixture, "replica.db-wal");
  g_assert_cmpuint(allocated_size_of(fixture, "replica.db-wal"), >=, reserved);

  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  g_assert_cmpuint(size_of(&left, "replica.db-wal"), ==, reserved);
  assert_text(left.replica, "k250", text);
  end_left(&left);
}

/* The frames that an earlier run has synced remain in the WAL's reserve, behind the new ones. */
static void old_frames_are_not_taken_for_lost_writes(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = g_strnfill(80000, 'x');
  put_text(fixture->replica, "old", 1, 1, text);
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  fixture_close(fixture);
  fixture->replica = qfs_tables_open(fixture->dir, 3, FALSE, FALSE, NULL);
  put_text(fixture->replica, "new", 2, 2, "unsynced");

  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  assert_text(left.replica, "old", text);
  assert_text(left.replica, "new", "unsynced");
  end_left(&left);
}

/* The WAL stays small under constant writing and reading. A checkpoint with `everything` empties
 * it. */
static void checkpoint_bounds_log(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  guint64 timestamp = 0;

  g_assert_cmpuint(write_much(fixture, 1000, reader, &timestamp), <, 8 * 1024 * 1024);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  assert_log_is_emptied(fixture);
}

/* A full checkpoint truncates a long WAL to its reserved size. The old frames
 * that remain must not restore older versions after a crash. */
static void truncated_wal_restores_no_old_versions(Fixture *fixture, gconstpointer data) {
  guint64 timestamp = 0;
  fixture_close(fixture);
  fixture->replica = qfs_tables_open(fixture->dir, 3, FALSE, FALSE, NULL);
  write_much(fixture, 40, NULL, &timestamp);
  const guint64 long_log = size_of(fixture, "replica.db-wal");
  qfs_connection_set_low_on_space(qfs_connection(fixture->replica), TRUE);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), >, 0);
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), <, long_log / 4);

  g_autofree char *killed = g_build_filename(fixture->dir, "killed", NULL);
  g_autofree char *copy = g_strdup_printf(
      "cd '%s' && mkdir killed && cp replica.db replica.db-wal killed", fixture->dir);
  g_assert_cmpint(system(copy), ==, 0);
  g_autoptr(QfsReplica) again = qfs_sqlite_replica_open(killed, 3, FALSE, FALSE, NULL);
  g_assert_nonnull(again);
  g_assert_cmpuint(stats_of(again).records, ==, 20);
  g_autoptr(QfsRecord) record = get(again, "k0");
  g_assert_cmpuint(record->timestamp, ==, 21);
}

/* The writer notices a truncation by the size of the WAL, which a growing reserve must not restore. */
static void reserve_does_not_hide_a_truncated_wal(Fixture *fixture, gconstpointer data) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-wal", NULL);
  g_autoptr(GError) error = NULL;
  fixture_close(fixture);
  fixture->replica = qfs_tables_open(fixture->dir, 3, FALSE, FALSE, NULL);
  put_text(fixture->replica, "k", 1, 1, "x");
  g_assert_cmpint(truncate(path, QFS_PAGE_BYTES), ==, 0);
  qfs_connection_reserve_flush(qfs_connection(fixture->replica), 100, 1 << 20);
  g_assert_false(qfs_connection_check_log(qfs_connection(fixture->replica), &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
}

/* The WAL grows while a reader keeps a transaction open. Its size is bounded again after that
 * transaction ends. */
static void wal_is_bounded_again_after_a_long_read(Fixture *fixture, gconstpointer data) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  guint64 timestamp = 0;
  sqlite3 *db = NULL;

  put_text(fixture->replica, "k", 1, 1, "x");
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  sqlite3_exec(db, "BEGIN; SELECT count(*) FROM record", NULL, NULL, NULL);
  g_assert_cmpuint(write_much(fixture, 400, NULL, &timestamp), >, 8 * 1024 * 1024);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  sqlite3_exec(db, "COMMIT", NULL, NULL, NULL);
  g_assert_cmpint(sqlite3_close(db), ==, SQLITE_OK);

  write_much(fixture, 400, NULL, &timestamp);
  guint64 frames_before = size_of(fixture, "replica.db-wal");
  write_much(fixture, 400, NULL, &timestamp);
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), ==, frames_before);
  g_assert_cmpuint(frames_before, <=, 17 * 1024 * 1024);
}

/* The tables and views of a replica can be queried conveniently with the sqlite3 shell. */
static void file_can_be_queried_with_sqlite3(Fixture *fixture, gconstpointer data) {
  g_autoptr(QfsRecord) directory = qfs_record_new("kv");
  directory->kind = QFS_KIND_DIRECTORY;
  directory->number = 12;
  directory->timestamp = directory->seq = 1;
  put(fixture->replica, directory);
  put_text(fixture->replica, "12/colour", G_MAXUINT64 - 1, 1, "blue");
  put_text(fixture->replica, "13/colour", 1, 1, "of a directory that other nodes have");
  put_text(fixture->replica, "top", 1764547200000, 1, "x");
  put_chunk(fixture->replica, (QfsObjectId){G_MAXUINT64, 7}, 0, 1764547200000, 1, "text");
  const char *const questions[][2] = {
      {"select data from record where dir = '12' and name = 'colour'", "blue"},
      {"select kind from keys where key = '#13/colour'", "value"},
      {"select value from keys where key = 'kv/colour'", "blue"},
      {"select timestamp from keys where key = 'kv/colour'", "18446744073709551614"},
      {"select kind from keys where key = 'top'", "value"},
      {"select timestamp from record where dir = '' and name = 'top'", "1764547200000"},
      {"select object_placement || ' ' || object_unique || ' ' || version from chunks",
       "18446744073709551615 7 1764547200000"},
      {"select value from meta where name = 'node'", "3"},
      {"pragma integrity_check", "ok"}};
  for (guint i = 0; i < G_N_ELEMENTS(questions); i++) {
    g_autofree char *answer = raw_text(fixture, questions[i][0]);
    g_assert_cmpstr(answer, ==, questions[i][1]);
  }
}

typedef struct {
  const char *dir;
  int stop; /* Set atomically to make the reader thread exit. */
  guint reads;
} Reading;

static gpointer read_until_stopped(gpointer data) {
  Reading *reading = data;
  g_autoptr(QfsReplica) reader = qfs_sqlite_replica_open_reader(reading->dir, NULL);
  guint64 latest = 0;

  do {
    g_autoptr(QfsRecord) record = get(reader, "k");
    g_autoptr(GPtrArray) page = new_records();
    gboolean more;
    g_assert_cmpuint(record->timestamp, >=, latest);
    latest = record->timestamp;
    g_assert_true(reader->ops->record_scan(reader, 0, NULL, 10, page, &more, NULL));
    g_assert_cmpuint(page->len, ==, 2);
    reading->reads++;
  } while (!g_atomic_int_get(&reading->stop));
  return NULL;
}

/* While the writer commits and checkpoints, readers in other threads see only complete versions
 * with non-decreasing timestamps. */
static void readers_run_concurrently_with_the_writer(Fixture *fixture, gconstpointer data) {
  Reading readings[3] = {{.dir = fixture->dir}, {.dir = fixture->dir}, {.dir = fixture->dir}};
  GThread *threads[3];

  put_text(fixture->replica, "other", 1, 1, "x");
  put_text(fixture->replica, "k", 1, 1, "x");
  /* Flush, because a reader's scans do not see the write buffer (storage/buffer/write_buffer.h). */
  flush_to_tables(fixture->replica);
  for (guint i = 0; i < 3; i++)
    threads[i] = g_thread_new("reader", read_until_stopped, &readings[i]);
  for (guint64 i = 2; i < 3000; i++) {
    g_autofree char *text = g_strnfill(i * 7 % 20000, 'x');
    put_text(fixture->replica, "k", i, i, text);
    g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, i % 500 == 0, NULL));
  }
  for (guint i = 0; i < 3; i++) {
    g_atomic_int_set(&readings[i].stop, 1);
    g_thread_join(threads[i]);
    g_assert_cmpuint(readings[i].reads, >, 0);
  }
}

/* If SQLite cannot read /dev/urandom, it seeds its generator with the time and the PID, and leaves the
 * rest of the seed zero. A user could then predict the salts, and plant markers in the redo log. */
static void salts_are_seeded_by_the_kernel(Fixture *fixture, gconstpointer data) {
  enum { HALF = 32 };
  static const char zeros[HALF];
  char seed[2 * HALF];
  sqlite3_vfs *vfs = sqlite3_vfs_find("unix");
  vfs->xRandomness(vfs, sizeof seed, seed);
  g_assert_cmpint(memcmp(seed + HALF, zeros, HALF), !=, 0);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  ADD("/storage/replica/missing-replica-is-reported-not-created",
      missing_replica_is_reported_not_created);
  ADD("/storage/replica/orphaned-log-is-ignored", orphaned_log_is_ignored);
  ADD("/storage/replica/overlong-path-gets-a-clear-error", overlong_path_gets_a_clear_error);
  ADD("/storage/replica/second-writer-is-refused", second_writer_is_refused);
  ADD("/storage/replica/writer-of-moved-database-is-refused", writer_of_moved_database_is_refused);
  ADD("/storage/replica/newer-and-foreign-files-are-refused", foreign_files_are_refused);
  ADD("/storage/replica/garbage-is-refused", garbage_is_refused);
  ADD("/storage/replica/corrupt-record-is-detected", corrupt_record_is_detected);
  ADD("/storage/replica/corrupt-schema-is-detected", corrupt_schema_is_detected);
  ADD("/storage/replica/corrupt-timestamp-is-detected-by-apply",
      corrupt_timestamp_is_detected_by_apply);
  ADD("/storage/replica/corrupt-row-is-repaired-only-if-unchanged",
      corrupt_row_is_repaired_only_if_unchanged);
  ADD("/storage/replica/corrupt-chunk-is-detected", corrupt_chunk_is_detected);
  ADD("/storage/replica/corrupt-intent-and-metadata-are-detected",
      corrupt_intent_and_metadata_are_detected);
  ADD("/storage/replica/corrupt-pages-never-return-wrong-data",
      corrupt_pages_never_return_wrong_data);
  ADD("/storage/replica/deadlines-are-listed-by-an-index", deadlines_are_listed_by_an_index);
  ADD("/storage/replica/commits-survive-kill", survives_kill);
  ADD("/storage/replica/checkpoint-bounds-the-log", checkpoint_bounds_log);
  ADD("/storage/replica/close-empties-the-wal-and-keeps-its-reserve",
      close_empties_the_wal_and_keeps_its_reserve);
  ADD("/storage/replica/only-a-closed-wal-has-an-odd-length", only_a_closed_wal_has_an_odd_length);
  ADD("/storage/replica/wal-has-space-for-the-flush-after-a-crash",
      wal_has_space_for_the_flush_after_a_crash);
  ADD("/storage/replica/old-frames-are-not-taken-for-lost-writes",
      old_frames_are_not_taken_for_lost_writes);
  ADD("/storage/replica/truncated-wal-restores-no-old-versions",
      truncated_wal_restores_no_old_versions);
  ADD("/storage/replica/reserve-does-not-hide-a-truncated-wal",
      reserve_does_not_hide_a_truncated_wal);
  ADD("/storage/replica/wal-is-bounded-again-after-a-long-read",
      wal_is_bounded_again_after_a_long_read);
  ADD("/storage/replica/file-can-be-queried-with-sqlite3", file_can_be_queried_with_sqlite3);
  ADD("/storage/replica/readers-run-concurrently-with-the-writer",
      readers_run_concurrently_with_the_writer);
  ADD("/storage/replica/salts-are-seeded-by-the-kernel", salts_are_seeded_by_the_kernel);
  return g_test_run();
}
