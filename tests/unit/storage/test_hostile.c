/* test_hostile.c - tests that an attacker who can write to a replica's directory can damage only
 * that replica. No call may hang, and no file outside the directory may be changed. An unusable
 * replica must be quarantined and replaced by a new one. */
#include "replica_fixture.h"
#include "storage/buffer/write_buffer_private.h"
#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/quarantine.h"
#include "tests/lib/reseal.h"

#include <sys/stat.h>
#include <unistd.h>

#define FOR_EVER                                                                                   \
  "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c"

static void assert_refused(Fixture *fixture, int code) {
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_sqlite_replica_open(fixture->dir, 3, TRUE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, code);
  g_test_message("%s", error->message);
}

static void assert_starts_empty(Fixture *fixture) {
  g_autoptr(GError) error = NULL;
  g_assert_true(qfs_replica_quarantine(fixture->dir, "hostile", NULL, &error));
  g_assert_no_error(error);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", NULL);
  put_text(fixture->replica, "k", 2, 2, "new");
  flush_to_tables(fixture->replica);
  fixture_close(fixture);
  fixture_open(fixture);
  assert_text(fixture->replica, "k", "new");
}

/* ---- the schema ---- */

/* Triggers that an attacker adds never run, whether they are added before the replica is opened
 * or while it is open. */
static void triggers_are_idle(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 1, 1, "x");
  raw_sql(
      fixture,
      "CREATE TABLE t (x); CREATE TRIGGER a AFTER INSERT ON record BEGIN INSERT INTO t " FOR_EVER
      "; END;"
      "CREATE TRIGGER b AFTER UPDATE ON meta BEGIN INSERT INTO t " FOR_EVER "; END;"
      "CREATE TRIGGER c AFTER DELETE ON record BEGIN INSERT INTO t " FOR_EVER "; END");
  for (guint i = 0; i < 2; i++) {
    put_text(fixture->replica, "k", 2 + i, 2 + i, "y");
    put_text(fixture->replica, "l", 2 + i, 2 + i, "y");
    begin(fixture->replica);
    g_assert_true(fixture->replica->ops->record_remove(fixture->replica, "l", NULL));
    commit(fixture->replica);
    fixture_close(fixture);
    fixture_open(fixture);
    assert_text(fixture->replica, "k", "y");
  }
}

/* The replica reports corruption if one of its tables is replaced by a view or by a different
 * table. */
static void replaced_table_is_detected(Fixture *fixture, gconstpointer sql) {
  g_autoptr(GError) error = NULL;
  QfsApplyResult result;
  g_autoptr(QfsRecord) record = value_of("k", 2, 2, "y");
  put_text(fixture->replica, "k", 1, 1, "x");
  raw_sql(fixture, sql);
  begin(fixture->replica);
  g_assert_false(
      fixture->replica->ops->record_apply(fixture->replica, record, TRUE, &result, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  fixture->replica->ops->rollback(fixture->replica);
  fixture_close(fixture);
  assert_refused(fixture, QFS_REPLICA_ERROR_CORRUPT);
  assert_starts_empty(fixture);
}

/* A foreign index that would reject the replica's writes is dropped, and the rows are kept. */
static void foreign_index_is_dropped(Fixture *fixture, gconstpointer data) {
  put_text(fixture->replica, "k", 1, 1, "x");
  raw_sql(fixture, "CREATE UNIQUE INDEX \"mine \"\" too\" ON record (kind)");
  put_text(fixture->replica, "l", 2, 2, "y");
  flush_to_tables(fixture->replica);
  assert_text(fixture->replica, "k", "x");
  assert_text(fixture->replica, "l", "y");
}

/* ---- pages ---- */

static void put_big_endian(guint8 *to, guint n, guint value) {
  while (n-- > 0) {
    to[n] = (guint8)value;
    value >>= 8;
  }
}

/* Crafts a B-tree in which each interior page points 400 times to the next page, so that the
 * table appears to have 400^5 rows. Reading it must fail with a corruption error instead of
 * hanging. */
static void crafted_tree_does_not_hang(Fixture *fixture, gconstpointer data) {
  enum { PAGE = QFS_PAGE_BYTES, USABLE = PAGE - QFS_PAGE_TRAILER_BYTES, LEVELS = 5, CELLS = 400 };
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL), *bytes = NULL;
  gsize len = 0;
  QfsNodeMeta meta = {.node = 3, .has_view = TRUE};
  meta.view = (QfsView){.nodes = 1, .replicas = 1, .epoch = 9, .in_sync = 1};
  store_meta(fixture->replica, &meta);
  fixture_close(fixture);
  g_autofree char *root =
      raw_text(fixture, "select rootpage from sqlite_schema where name = 'view_node'");
  g_assert_true(g_file_get_contents(path, &bytes, &len, NULL));
  const guint first = (guint)atoi(root) - 1, old = (guint)(len / PAGE);
  g_autofree guint8 *file = g_malloc0(len + LEVELS * PAGE);
  memcpy(file, bytes, len);
  memcpy(file + len + (LEVELS - 1) * PAGE, bytes + (gsize)first * PAGE, PAGE);
  for (guint level = 0; level < LEVELS; level++) {
    guint8 *page = file + (gsize)(level == 0 ? first : old + level - 1) * PAGE;
    memset(page, 0, PAGE);
    page[0] = 5; /* SQLite's page type for an interior page of a table B-tree. */
    put_big_endian(page + 3, 2, CELLS);
    put_big_endian(page + 5, 2, USABLE - 5 * CELLS);
    put_big_endian(page + 8, 4, old + level + 1);
    for (guint i = 0; i < CELLS; i++) {
      put_big_endian(page + 12 + 2 * i, 2, USABLE - 5 * (i + 1));
      put_big_endian(page + USABLE - 5 * (i + 1), 4, old + level + 1);
      page[USABLE - 5 * i - 1] = 1;
    }
  }
  put_big_endian(file + 28, 4, old + LEVELS);
  g_assert_true(g_file_set_contents(path, (const char *)file, (gssize)(len + LEVELS * PAGE), NULL));
  g_assert_true(reseal(path));
  fixture_open(fixture);
  /* Reaching the real limit takes more than ten minutes under an emulator. */
  QfsConnection *connection = qfs_connection(qfs_buffer_of(fixture->replica)->tables);
  g_assert_cmpuint(connection->work_max, <=, 500);
  connection->work_max /= 100;
  g_autoptr(GError) error = NULL;
  g_assert_false(fixture->replica->ops->meta_load(fixture->replica, &meta, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  g_assert_null(strstr(error->message, "a page does not match"));
  fixture_close(fixture);
  assert_starts_empty(fixture);
}

/* ---- files ---- */

static const char *const files[] = {"replica.db",         "replica.db-wal",  "replica.db-shm",
                                    "replica.db-journal", "replica.db-redo", "replica.db-data",
                                    "replica.db-pages",   "replica.lock"};

typedef enum { DIRECTORY, PIPE, LINK, DANGLING, KINDS } Kind;

static void plant(Kind kind, const char *path, const char *elsewhere) {
  g_autofree char *inside = g_build_filename(path, "file", NULL),
                  *nowhere = g_strconcat(elsewhere, "-nowhere", NULL);
  g_unlink(path);
  switch (kind) {
  case DIRECTORY:
    g_assert_cmpint(g_mkdir(path, 0700), ==, 0);
    g_assert_true(g_file_set_contents(inside, "x", 1, NULL));
    break;
  case PIPE:
    g_assert_cmpint(mkfifo(path, 0600), ==, 0);
    break;
  case LINK:
    g_assert_cmpint(symlink(elsewhere, path), ==, 0);
    break;
  case DANGLING:
    g_assert_cmpint(symlink(nowhere, path), ==, 0);
    break;
  case KINDS:
    g_assert_not_reached();
  }
}

/* One of the replica's files is replaced by a directory, a FIFO or a symlink. The replica must
 * be quarantined and recreated, without any change to the symlink's target. A replaced lock file
 * needs no quarantine. */
static void special_file_is_quarantined(Fixture *fixture, gconstpointer data) {
  const char *name = data;
  Fixture other;
  fixture_set_up(&other, NULL);
  g_autofree char *path = g_build_filename(fixture->dir, name, NULL),
                  *elsewhere = g_build_filename(other.dir, "file", NULL);
  g_autofree char *nowhere = g_strconcat(elsewhere, "-nowhere", NULL);
  g_assert_true(g_file_set_contents(elsewhere, "precious", -1, NULL));
  /* Try each kind twice, so that earlier quarantined files are in the way of the next
   * quarantine. */
  for (guint i = 0; i < 2 * KINDS; i++) {
    put_text(fixture->replica, "k", 3, 3, "x");
    fixture_close(fixture);
    plant(i % KINDS, path, elsewhere);
    if (strcmp(name, "replica.lock") == 0) {
      fixture_open(fixture);
      assert_text(fixture->replica, "k", "x");
    } else {
      assert_refused(fixture, QFS_REPLICA_ERROR_FOREIGN);
      assert_starts_empty(fixture);
    }
  }
  g_autofree char *text = NULL;
  g_assert_true(g_file_get_contents(elsewhere, &text, NULL, NULL));
  g_assert_cmpstr(text, ==, "precious");
  g_assert_false(g_file_test(nowhere, G_FILE_TEST_EXISTS));
  fixture_tear_down(&other, NULL);
}

/* The temporary directory for a new replica is a symlink to another replica. The files of that
 * other replica must stay intact. */
static void link_to_another_replica(Fixture *fixture, gconstpointer data) {
  Fixture other;
  fixture_set_up(&other, NULL);
  put_text(other.replica, "k", 1, 1, "other");
  fixture_close(&other);
  g_autofree char *fresh = g_build_filename(fixture->dir, "replica.new", NULL);
  for (guint i = 0; i < 2; i++) {
    fixture_close(fixture);
    g_assert_cmpint(symlink(other.dir, fresh), ==, 0);
    if (i == 1) {
      const QfsNodeMeta meta = {.node = 3};
      g_assert_true(qfs_replica_quarantine(fixture->dir, "tried", &meta, NULL));
    }
    fixture_open(fixture);
    g_assert_false(g_file_test(fresh, G_FILE_TEST_IS_SYMLINK));
  }
  fixture_open(&other);
  assert_text(other.replica, "k", "other");
  fixture_tear_down(&other, NULL);
}

/* A new replica can be created even if its temporary directory already contains foreign entries. */
static void foreign_temporary_files(Fixture *fixture, gconstpointer data) {
  g_autofree char *fresh = g_build_filename(fixture->dir, "replica.new", NULL),
                  *file = g_build_filename(fresh, "replica.db", NULL);
  const QfsNodeMeta meta = {.node = 3, .promised_epoch = 7};
  g_autoptr(GError) error = NULL;
  fixture_close(fixture);
  g_assert_cmpint(g_mkdir(fresh, 0700), ==, 0);
  plant(DIRECTORY, file, "");
  g_assert_true(qfs_replica_quarantine(fixture->dir, "tried", &meta, &error));
  g_assert_no_error(error);
  fixture_open(fixture);
  QfsNodeMeta found;
  g_assert_true(fixture->replica->ops->meta_load(fixture->replica, &found, NULL));
  g_assert_cmpuint(found.promised_epoch, ==, 7);
}

/* Reading the reason for a quarantine must not block if the file with the reason is replaced by
 * a FIFO. */
static void pipe_for_a_reason(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = g_build_filename(fixture->dir, "replica.damaged.txt", NULL);
  fixture_close(fixture);
  g_assert_true(qfs_replica_quarantine(fixture->dir, "why", NULL, NULL));
  g_autofree char *why = qfs_replica_quarantine_reason(fixture->dir);
  g_assert_cmpstr(why, ==, "why");
  plant(PIPE, text, NULL);
  g_autofree char *unknown = qfs_replica_quarantine_reason(fixture->dir);
  g_assert_cmpstr(unknown, ==, "damaged");
  fixture_open(fixture);
}

/* A huge sparse chunk file is rejected as corrupt. It costs an attacker nothing to create, but
 * tracking its blocks would exhaust the memory. */
static void huge_chunk_file_is_rejected(Fixture *fixture, gconstpointer data) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db-data", NULL);
  fixture_close(fixture);
  g_assert_true(g_file_set_contents(path, "x", 1, NULL));
  gint64 size = G_GINT64_CONSTANT(1) << 62;
  while (truncate(path, size) != 0)
    size /= 2;
  if (size < G_GINT64_CONSTANT(1) << 43) {
    g_test_skip("the filesystem does not support files of this size");
    fixture_open(fixture);
    return;
  }
  assert_refused(fixture, QFS_REPLICA_ERROR_CORRUPT);
  assert_starts_empty(fixture);
}

static void add(const char *path, gconstpointer data, void (*test)(Fixture *, gconstpointer)) {
  g_test_add(path, Fixture, data, fixture_set_up, test, fixture_tear_down);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  add("/storage/hostile/foreign-triggers-never-run", NULL, triggers_are_idle);
  add("/storage/hostile/table-replaced-by-a-view",
      "DROP TABLE record; CREATE VIEW record AS " FOR_EVER, replaced_table_is_detected);
  add("/storage/hostile/table-with-a-different-definition",
      "DROP TABLE record; CREATE TABLE record (dir, name)", replaced_table_is_detected);
  add("/storage/hostile/foreign-index-is-dropped", NULL, foreign_index_is_dropped);
  add("/storage/hostile/crafted-b-tree-does-not-hang-reads", NULL, crafted_tree_does_not_hang);
  add("/storage/hostile/huge-sparse-chunk-file-is-rejected", NULL, huge_chunk_file_is_rejected);
  for (guint i = 0; i < G_N_ELEMENTS(files); i++) {
    g_autofree char *path = g_strconcat("/storage/hostile/in-the-place-of/", files[i], NULL);
    add(path, files[i], special_file_is_quarantined);
  }
  add("/storage/hostile/symlink-to-another-replica-is-not-followed", NULL, link_to_another_replica);
  add("/storage/hostile/foreign-files-in-the-temporary-directory", NULL, foreign_temporary_files);
  add("/storage/hostile/fifo-as-quarantine-reason-does-not-block", NULL, pipe_for_a_reason);
  return g_test_run();
}
