/* test_shm.c - tests the shared-memory index of a replica's WAL.
 *
 * Other programs must be able to use the database safely. Truncation of the index must neither
 * kill the process nor make deleted keys reappear (storage/sqlite/pages/shm_guard.h). The file also
 * tests the read cache, which uses the index to detect commits (storage/sqlite/connection/read_cache.h).
 */
#include "fault_vfs.h"
#include "replica_fixture.h"

#include <unistd.h>

static void put_number(QfsReplica *replica, guint i) {
  g_autofree char *text = g_strdup_printf("%u", i);
  begin(replica);
  for (guint k = 0; k < 2; k++) {
    g_autofree char *key = g_strdup_printf("pair/%u", k);
    g_autoptr(QfsRecord) record = value_of(key, i, i, text);
    apply(replica, record, FALSE);
  }
  commit(replica);
}

static sqlite3 *open_as_others_do(Fixture *fixture) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  sqlite3 *db = NULL;
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  return db;
}

/* Reads both values of the pair with one statement, and therefore from one SQLite snapshot. */
static void read_pair(sqlite3 *db, int *a, int *b) {
  sqlite3_stmt *statement = NULL;
  g_assert_cmpint(
      sqlite3_prepare_v2(
          db,
          "select cast(data as text) from record where dir = 'pair' or dir = 'pair/' order by name",
          -1, &statement, NULL),
      ==, SQLITE_OK);
  g_assert_cmpint(sqlite3_step(statement), ==, SQLITE_ROW);
  *a = sqlite3_column_int(statement, 0);
  g_assert_cmpint(sqlite3_step(statement), ==, SQLITE_ROW);
  *b = sqlite3_column_int(statement, 0);
  sqlite3_finalize(statement);
}

/* Another connection's read transaction stays consistent across commits and checkpoints, and its
 * next transaction sees the latest data. */
static void others_read_what_is_there(Fixture *fixture, gconstpointer data) {
  put_number(fixture->replica, 1);
  sqlite3 *db = open_as_others_do(fixture);
  for (guint i = 2; i <= 400; i++) {
    int a, b;
    g_assert_cmpint(sqlite3_exec(db, "begin", NULL, NULL, NULL), ==, SQLITE_OK);
    read_pair(db, &a, &b);
    g_assert_cmpint(a, ==, (int)i - 1);
    put_number(fixture->replica, i);
    g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, i % 3 == 0, NULL));
    put_number(fixture->replica, ++i);
    read_pair(db, &a, &b);
    g_assert_cmpint(a, ==, (int)i - 2);
    g_assert_cmpint(b, ==, a);
    g_assert_cmpint(sqlite3_exec(db, "commit", NULL, NULL, NULL), ==, SQLITE_OK);
    put_number(fixture->replica, ++i);
    g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  }
  sqlite3_close(db);
}

/* Write transactions of the replica and of another connection exclude each other. */
static void others_write_in_turn(Fixture *fixture, gconstpointer data) {
  sqlite3 *db = open_as_others_do(fixture);
  g_autoptr(QfsRecord) record = value_of("a", 1, 1, "x");
  begin(fixture->replica);
  /* A forced apply bypasses the write buffer and locks the database. */
  apply(fixture->replica, record, TRUE);
  g_assert_cmpint(sqlite3_exec(db, "begin immediate", NULL, NULL, NULL), ==, SQLITE_BUSY);
  commit(fixture->replica);
  g_assert_cmpint(sqlite3_exec(db, "begin immediate", NULL, NULL, NULL), ==, SQLITE_OK);
  g_autoptr(GError) error = NULL;
  QfsApplyResult result;
  begin(fixture->replica);
  /* The apply fails after it has waited for the lock for a while. */
  g_assert_false(
      fixture->replica->ops->record_apply(fixture->replica, record, TRUE, &result, &error));
  fixture->replica->ops->rollback(fixture->replica);
  g_assert_cmpint(sqlite3_exec(db, "commit", NULL, NULL, NULL), ==, SQLITE_OK);
  put_number(fixture->replica, 1);
  sqlite3_close(db);
}

/* A constant stream of short reads does not prevent the WAL from being checkpointed and
 * restarted. */
static void readers_let_the_log_go(Fixture *fixture, gconstpointer data) {
  g_autofree char *log = g_build_filename(fixture->dir, "replica.db-wal", NULL);
  g_autofree char *text = g_strnfill(3000, 'x');
  GStatBuf st;
  QfsReplica *reader[3];
  put_number(fixture->replica, 1);
  for (guint i = 0; i < 3; i++)
    g_assert_nonnull(reader[i] = qfs_sqlite_replica_open_reader(fixture->dir, NULL));
  for (guint i = 1; i <= 6000; i++) {
    g_autoptr(QfsRecord) record = value_of("k", i, i, text);
    begin(fixture->replica);
    apply(fixture->replica, record, FALSE);
    commit(fixture->replica);
    assert_text(reader[i % 3], "k", text);
    g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, FALSE, NULL));
  }
  g_assert_cmpint(g_stat(log, &st), ==, 0);
  g_assert_cmpint(st.st_size, <, 16 * 1024 * 1024);
  for (guint i = 0; i < 3; i++)
    qfs_replica_close(reader[i]);
  fixture_close(fixture);
  /* Closing the last connection checkpoints the WAL and leaves it empty. */
  g_autofree char *content = NULL;
  g_assert_true(g_file_get_contents(log, &content, NULL, NULL));
  g_assert_cmpstr(content, ==, QFS_WAL_EMPTIED);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", text);
}

/* A reader returns cached records until any connection commits (storage/sqlite/connection/read_cache.h). */
static void recalled_until_a_commit(Fixture *fixture, gconstpointer data) {
  put_number(fixture->replica, 1);
  flush_to_tables(fixture->replica);
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  g_autoptr(QfsRecord) read = get(reader, "pair/0"), recalled = get(reader, "pair/0");
  g_assert_true(read == recalled);
  put_number(fixture->replica, 2);
  flush_to_tables(fixture->replica);
  g_autoptr(QfsRecord) newer = get(reader, "pair/0");
  g_assert_cmpuint(newer->timestamp, ==, 2);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  assert_text(reader, "pair/0", "2");
  raw_sql(fixture, "delete from record where name = '0'");
  assert_text(reader, "pair/0", NULL);
  assert_text(reader, "pair/1", "2");
}

/* A reader that finds a key absent caches the whole gap between the neighbouring rows. The gap
 * must never hide a key that exists. */
static void gap_ends_at_rows(Fixture *fixture, gconstpointer data) {
  static const char *const keys[] = {"",          "a",   "b",   "b-",  "z",    "/link/1",
                                     "/orphan/1", "2/a", "2/b", "2/c", "20/a", "3/a"};
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  gboolean is_stored[G_N_ELEMENTS(keys)] = {FALSE};
  for (guint round = 0; round < G_N_ELEMENTS(keys); round++) {
    for (guint first = 0; first < G_N_ELEMENTS(keys); first++)
      for (guint second = 0; second < G_N_ELEMENTS(keys); second++) {
        g_autoptr(QfsRecord) a = get(reader, keys[first]), b = get(reader, keys[second]);
        g_assert_cmpint(a != NULL, ==, is_stored[first]);
        g_assert_cmpint(b != NULL, ==, is_stored[second]);
      }
    const guint next = round * 5 % G_N_ELEMENTS(keys);
    /* This value is too large for the record cache. */
    g_autofree char *text = g_strnfill(6000, 'x');
    g_autoptr(QfsRecord) record = value_of(keys[next], 1, round + 1, text);
    put(fixture->replica, record);
    flush_to_tables(fixture->replica);
    is_stored[next] = TRUE;
  }
}

/* The WAL index is truncated while the replica is open. The process must survive, the replica
 * must report corruption, and committed data must be intact after reopening. */
static void cut_index_is_survived(Fixture *fixture, gconstpointer data) {
  const gint64 left = GPOINTER_TO_INT(data);
  g_autofree char *index = g_build_filename(fixture->dir, "replica.db-shm", NULL);
  QfsReplica *reader = fixture_reader(fixture);
  put_number(fixture->replica, 1);
  flush_to_tables(fixture->replica);
  g_clear_pointer(&reader, qfs_replica_close);
  reader = fixture_reader(fixture);
  assert_text(reader, "pair/0", "1");
  g_assert_cmpint(truncate(index, left), ==, 0);
  g_autoptr(QfsRecord) read = NULL;
  /* Any result is acceptable, provided that the process survives. */
  reader->ops->record_get(reader, "pair/1", &read, NULL);
  g_autoptr(GError) error = NULL;
  QfsReplicaStats stats;
  g_autoptr(QfsRecord) next = value_of("next", 2, 2, "x");
  QfsApplyResult result;
  if (fixture->replica->ops->begin(fixture->replica, NULL) &&
      fixture->replica->ops->record_apply(fixture->replica, next, TRUE, &result, NULL))
    fixture->replica->ops->commit(fixture->replica, FALSE, NULL);
  fixture->replica->ops->rollback(fixture->replica);
  g_assert_false(fixture->replica->ops->stats(fixture->replica, &stats, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  g_assert_nonnull(
      strstr(error->message, "another program truncated the index of the write-ahead log"));
  qfs_replica_close(reader);
  fixture_close(fixture);
  fixture_open(fixture);
  assert_text(fixture->replica, "pair/0", "1");
  assert_text(fixture->replica, "pair/1", "1");
}

#define DELETED_KEYS 100

static void put_or_delete(QfsReplica *replica, guint64 timestamp, QfsKind kind) {
  begin(replica);
  for (guint i = 0; i < DELETED_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("deleted/%u", i);
    g_autoptr(QfsRecord) record = value_of(key, timestamp, timestamp,
                                           "a value that takes some room: there are several pages");
    record->kind = kind;
    apply(replica, record, FALSE);
  }
  commit(replica);
  flush_to_tables(replica);
}

/* Writes and then deletes keys, so that the values are in the database file and the tombstones
 * are only in the WAL. */
static void put_and_delete(QfsReplica *replica) {
  put_or_delete(replica, 1, QFS_KIND_VALUE);
  g_assert_true(replica->ops->checkpoint(replica, TRUE, NULL));
  put_or_delete(replica, 2, QFS_KIND_TOMBSTONE);
}

/* Returns how many deleted keys the reader reports as existing. As in
 * cluster/embedded/runtime/reader_pool.c, a result counts only if the file watch reports no
 * interference afterwards. */
static guint come_back(Fixture *fixture, QfsReplica *reader) {
  guint n = 0;
  for (guint i = 0; i < DELETED_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("deleted/%u", i);
    g_autoptr(QfsRecord) read = NULL;
    const gboolean is_read = reader->ops->record_get(reader, key, &read, NULL);
    n += is_read && qfs_record_exists(read) &&
         qfs_file_watch_quick_check(fixture->replica->ops->watch(fixture->replica), NULL);
  }
  return n;
}

/* Number of readers that are opened one after another. Only the first ones hit a missing page of
 * the WAL index, so the later ones test a different case. */
#define LATER_READERS 8

/* No deleted key may reappear when any of the replica's SQLite files is truncated, to any
 * length, while it is being read. */
static void cut_file_brings_nothing_back(Fixture *fixture, gconstpointer data) {
  static const char *const names[] = {"replica.db", "replica.db-wal", "replica.db-shm"};
  static const guint lengths[] = {0, 200, 3000, 20000, 30000};
  for (guint i = 0; i < G_N_ELEMENTS(names) * G_N_ELEMENTS(lengths); i++) {
    Fixture cut;
    fixture_set_up(&cut, NULL);
    put_and_delete(cut.replica);
    QfsReplica *reader = fixture_reader(&cut);
    g_autofree char *path = g_build_filename(cut.dir, names[i % G_N_ELEMENTS(names)], NULL);
    g_assert_cmpint(truncate(path, lengths[i / G_N_ELEMENTS(names)]), ==, 0);
    for (guint k = 0; k < LATER_READERS && reader != NULL; k++) {
      g_assert_cmpuint(come_back(&cut, reader), ==, 0);
      qfs_replica_close(reader);
      reader = qfs_sqlite_replica_open_reader(cut.dir, NULL);
    }
    qfs_replica_close(reader);
    fixture_tear_down(&cut, NULL);
  }
}

/* Simulates a page of the WAL index that became unreadable, as on a failing disk, while the file
 * has its full length. No deleted key may reappear. */
static void lost_page_brings_nothing_back(Fixture *fixture, gconstpointer data) {
  g_autofree char *index = g_build_filename(fixture->dir, "replica.db-shm", NULL);
  GStatBuf st;
  if (sysconf(_SC_PAGESIZE) > 4096) {
    g_test_skip("a page of memory holds more than the first 4 KiB of the WAL index");
    return;
  }
  put_and_delete(fixture->replica);
  QfsReplica *reader = fixture_reader(fixture);
  g_assert_cmpint(g_stat(index, &st), ==, 0);
  g_assert_cmpint(truncate(index, 4096), ==, 0);
  g_autoptr(QfsRecord) read = NULL;
  g_assert_false(reader->ops->record_get(reader, "deleted/0", &read, NULL));
  g_assert_cmpint(truncate(index, st.st_size), ==, 0);
  g_assert_cmpuint(come_back(fixture, reader), ==, 0);
  qfs_replica_close(reader);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  fault_vfs_install();
  fault_vfs_reset();
  g_test_add("/storage/shm/other-connections-read-consistently", Fixture, NULL, fixture_set_up,
             others_read_what_is_there, fixture_tear_down);
  g_test_add("/storage/shm/write-transactions-exclude-each-other", Fixture, NULL, fixture_set_up,
             others_write_in_turn, fixture_tear_down);
  g_test_add("/storage/shm/short-reads-do-not-block-checkpoints", Fixture, NULL, fixture_set_up,
             readers_let_the_log_go, fixture_tear_down);
  g_test_add("/storage/shm/truncated-wal-index-is-survived", Fixture, NULL, fixture_set_up,
             cut_index_is_survived, fixture_tear_down);
  g_test_add("/storage/shm/truncated-file-resurrects-no-key", Fixture, NULL, fixture_set_up,
             cut_file_brings_nothing_back, fixture_tear_down);
  g_test_add("/storage/shm/unreadable-page-resurrects-no-key", Fixture, NULL, fixture_set_up,
             lost_page_brings_nothing_back, fixture_tear_down);
  g_test_add("/storage/read-cache/cached-gap-hides-no-existing-key", Fixture, NULL, fixture_set_up,
             gap_ends_at_rows, fixture_tear_down);
  g_test_add("/storage/read-cache/commit-invalidates-the-cache", Fixture, NULL, fixture_set_up,
             recalled_until_a_commit, fixture_tear_down);
  return g_test_run();
}
