/* test_file_watch.c - tests that storage/os/file_watch.h detects when another program changes
 * a replica's files. */
#include "tests/unit/remove_tree.h"

#include "storage/os/file_watch.h"
#include "storage/os/replica_error.h"

#include <glib/gstdio.h>
#include <unistd.h>

typedef struct {
  char *dir, *path, *other;
  QfsFileWatch *watch;
} Fixture;

static void write_file(const char *path, const char *text) {
  FILE *file = g_fopen(path, "a");
  g_assert_nonnull(file);
  g_assert_cmpint(fputs(text, file), >=, 0);
  g_assert_cmpint(fclose(file), ==, 0);
}

static void set_up(Fixture *f, gconstpointer unused) {
  f->dir = g_dir_make_tmp("quorumfs-watch-XXXXXX", NULL);
  f->path = g_build_filename(f->dir, "file", NULL);
  f->other = g_build_filename(f->dir, "other", NULL);
  write_file(f->path, "text");
  f->watch = qfs_file_watch_new(f->path);
}

static void tear_down(Fixture *f, gconstpointer unused) {
  qfs_file_watch_unref(f->watch);
  remove_tree(f->dir);
  g_free(f->dir);
  g_free(f->path);
  g_free(f->other);
}

/* Runs a check, and returns the cause of its failure, or NOTHING. */
#define NOTHING (-1)
static int found_by(gboolean (*check)(QfsFileWatch *, GError **), QfsFileWatch *watch) {
  g_autoptr(GError) error = NULL;
  const gboolean ok = check(watch, &error);
  g_assert_cmpint(ok, ==, error == NULL);
  return ok ? NOTHING : (int)qfs_cause_of(error).kind;
}

static void assert_check_fails_with(Fixture *f, QfsReplicaError code) {
  g_autoptr(GError) error = NULL;
  g_assert_false(qfs_file_watch_check(f->watch, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, (int)code);
}

/* Asserts that the watch reports the interference `what`, both immediately after a full check
 * and after enough time for the quick check to resolve the path again. */
static void assert_noticed(Fixture *f, int what) {
  g_assert_cmpint(found_by(qfs_file_watch_quick_check, f->watch), ==, what);
  g_assert_cmpint(found_by(qfs_file_watch_check, f->watch), ==, what);
  g_assert_cmpint(found_by(qfs_file_watch_quick_check, f->watch), ==, what);
  g_usleep(3 * QFS_FILE_WATCH_PATH_US);
  g_assert_cmpint(found_by(qfs_file_watch_quick_check, f->watch), ==, what);
}

static void own_writes_are_not_reported(Fixture *f, gconstpointer unused) {
  assert_noticed(f, NOTHING);
  qfs_file_watch_begin(f->watch);
  write_file(f->path, "more");
  assert_noticed(f, NOTHING);
  qfs_file_watch_end(f->watch);
  assert_noticed(f, NOTHING);
}

static void foreign_write_is_detected_immediately(Fixture *f, gconstpointer unused) {
  g_assert_true(qfs_file_watch_check(f->watch, NULL));
  write_file(f->path, "more");
  assert_noticed(f, QFS_CAUSE_MODIFIED);
}

static void deletion_is_detected_immediately(Fixture *f, gconstpointer unused) {
  g_assert_true(qfs_file_watch_check(f->watch, NULL));
  g_assert_cmpint(g_unlink(f->path), ==, 0);
  assert_noticed(f, QFS_CAUSE_DELETED);
}

static void replacement_is_detected_immediately(Fixture *f, gconstpointer unused) {
  write_file(f->other, "text");
  g_assert_true(qfs_file_watch_check(f->watch, NULL));
  g_assert_cmpint(g_rename(f->other, f->path), ==, 0);
  assert_noticed(f, QFS_CAUSE_REPLACED);
}

/* A renamed file is still the file that was opened, so only a check that resolves the path
 * detects the rename. */
static void rename_is_detected_by_the_path_check(Fixture *f, gconstpointer unused) {
  g_assert_true(qfs_file_watch_check(f->watch, NULL));
  g_assert_cmpint(g_rename(f->path, f->other), ==, 0);
  g_assert_cmpint(found_by(qfs_file_watch_check, f->watch), ==, QFS_CAUSE_DELETED);
  write_file(f->path, "text");
  g_assert_cmpint(found_by(qfs_file_watch_check, f->watch), ==, QFS_CAUSE_REPLACED);
  g_usleep(3 * QFS_FILE_WATCH_PATH_US);
  g_assert_cmpint(found_by(qfs_file_watch_quick_check, f->watch), ==, QFS_CAUSE_REPLACED);
}

/* A loop of symbolic links makes stat fail with an error other than ENOENT. */
static void make_unreachable(Fixture *f) {
  g_assert_cmpint(g_rename(f->path, f->other), ==, 0);
  g_assert_cmpint(symlink(f->path, f->path), ==, 0);
}

static void failed_stat_is_no_damage(Fixture *f, gconstpointer unused) {
  make_unreachable(f);
  assert_check_fails_with(f, QFS_REPLICA_ERROR_IO);
  g_assert_cmpint(g_rename(f->other, f->path), ==, 0);
  assert_noticed(f, NOTHING);
  write_file(f->path, "more");
  assert_check_fails_with(f, QFS_REPLICA_ERROR_CORRUPT);
}

static void own_write_before_a_failed_stat_is_no_damage(Fixture *f, gconstpointer unused) {
  qfs_file_watch_begin(f->watch);
  write_file(f->path, "more");
  make_unreachable(f);
  qfs_file_watch_end(f->watch);
  g_assert_cmpint(g_rename(f->other, f->path), ==, 0);
  assert_check_fails_with(f, QFS_REPLICA_ERROR_IO);
}

/* SQLite only ever grows the WAL index, so any truncation of the index must be reported. */
static void truncated_wal_index_is_detected_immediately(Fixture *f, gconstpointer unused) {
  g_autofree char *index = g_strconcat(f->path, "-shm", NULL);
  write_file(index, "index");
  g_autoptr(QfsFileWatch) watch = qfs_file_watch_new(f->path);
  write_file(index, "more");
  g_assert_true(qfs_file_watch_quick_check(watch, NULL));
  g_assert_true(qfs_file_watch_check(watch, NULL));
  /* The index shrinks but stays longer than its initial size. */
  g_assert_cmpint(truncate(index, 8), ==, 0);
  g_assert_cmpint(found_by(qfs_file_watch_quick_check, watch), ==, QFS_CAUSE_MODIFIED);
  qfs_file_watch_note_read(watch);
  g_assert_cmpint(found_by(qfs_file_watch_quick_check_as_writer, watch), ==, QFS_CAUSE_MODIFIED);
  g_assert_cmpint(found_by(qfs_file_watch_check, watch), ==, QFS_CAUSE_MODIFIED);
}

static void file_that_never_existed_is_not_reported(Fixture *f, gconstpointer unused) {
  g_autoptr(QfsFileWatch) watch = qfs_file_watch_new(f->other);
  g_assert_true(qfs_file_watch_quick_check(watch, NULL));
  g_assert_true(qfs_file_watch_check(watch, NULL));
}

#define ADD(name, function)                                                                        \
  g_test_add("/storage/file-watch/" name, Fixture, NULL, set_up, function, tear_down)

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  ADD("own-writes-are-not-reported", own_writes_are_not_reported);
  ADD("foreign-write-is-detected-immediately", foreign_write_is_detected_immediately);
  ADD("deletion-is-detected-immediately", deletion_is_detected_immediately);
  ADD("replacement-is-detected-immediately", replacement_is_detected_immediately);
  ADD("rename-is-detected-by-the-path-check", rename_is_detected_by_the_path_check);
  ADD("failed-stat-is-no-damage", failed_stat_is_no_damage);
  ADD("own-write-before-a-failed-stat-is-no-damage", own_write_before_a_failed_stat_is_no_damage);
  ADD("truncated-wal-index-is-detected-immediately", truncated_wal_index_is_detected_immediately);
  ADD("file-that-never-existed-is-not-reported", file_that_never_existed_is_not_reported);
  return g_test_run();
}
