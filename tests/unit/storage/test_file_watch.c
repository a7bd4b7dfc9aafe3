/* test_file_watch.c - tests that storage/os/file_watch.h detects when another program changes
 * a replica's files. */
#include "tests/unit/remove_tree.h"

#include "storage/os/file_watch.h"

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

/* Asserts that the watch reports the interference `what`, both immediately after a full check
 * and after enough time for the quick check to resolve the path again. */
static void assert_noticed(Fixture *f, const char *what) {
  g_assert_cmpstr(qfs_file_watch_quick_check(f->watch), ==, what);
  g_assert_cmpstr(qfs_file_watch_check(f->watch), ==, what);
  g_assert_cmpstr(qfs_file_watch_quick_check(f->watch), ==, what);
  g_usleep(3 * QFS_FILE_WATCH_PATH_US);
  g_assert_cmpstr(qfs_file_watch_quick_check(f->watch), ==, what);
}

static void own_writes_are_not_reported(Fixture *f, gconstpointer unused) {
  assert_noticed(f, NULL);
  qfs_file_watch_begin(f->watch);
  write_file(f->path, "more");
  assert_noticed(f, NULL);
  qfs_file_watch_end(f->watch);
  assert_noticed(f, NULL);
}

static void foreign_write_is_detected_immediately(Fixture *f, gconstpointer unused) {
  g_assert_null(qfs_file_watch_check(f->watch));
  write_file(f->path, "more");
  assert_noticed(f, "another program modified the database file");
}

static void deletion_is_detected_immediately(Fixture *f, gconstpointer unused) {
  g_assert_null(qfs_file_watch_check(f->watch));
  g_assert_cmpint(g_unlink(f->path), ==, 0);
  assert_noticed(f, "the database file was deleted");
}

static void replacement_is_detected_immediately(Fixture *f, gconstpointer unused) {
  write_file(f->other, "text");
  g_assert_null(qfs_file_watch_check(f->watch));
  g_assert_cmpint(g_rename(f->other, f->path), ==, 0);
  assert_noticed(f, "the database file was replaced by another file");
}

/* A renamed file is still the file that was opened, so only a check that resolves the path
 * detects the rename. */
static void rename_is_detected_by_the_path_check(Fixture *f, gconstpointer unused) {
  g_assert_null(qfs_file_watch_check(f->watch));
  g_assert_cmpint(g_rename(f->path, f->other), ==, 0);
  g_assert_cmpstr(qfs_file_watch_check(f->watch), ==, "the database file was deleted");
  write_file(f->path, "text");
  g_assert_cmpstr(qfs_file_watch_check(f->watch), ==,
                  "the database file was replaced by another file");
  g_usleep(3 * QFS_FILE_WATCH_PATH_US);
  g_assert_cmpstr(qfs_file_watch_quick_check(f->watch), ==,
                  "the database file was replaced by another file");
}

/* A loop of symbolic links makes stat fail with an error other than ENOENT. */
static void make_unreachable(Fixture *f) {
  g_assert_cmpint(g_rename(f->path, f->other), ==, 0);
  g_assert_cmpint(symlink(f->path, f->path), ==, 0);
}

static void failed_stat_is_no_damage(Fixture *f, gconstpointer unused) {
  make_unreachable(f);
  const char *problem = qfs_file_watch_check(f->watch);
  g_assert_true(g_str_has_prefix(problem, "cannot examine the database file: "));
  g_assert_cmpint(g_rename(f->other, f->path), ==, 0);
  g_assert_false(qfs_file_watch_is_damage(f->watch, problem));
  assert_noticed(f, NULL);
  write_file(f->path, "more");
  g_assert_true(qfs_file_watch_is_damage(f->watch, qfs_file_watch_check(f->watch)));
}

static void own_write_before_a_failed_stat_is_no_damage(Fixture *f, gconstpointer unused) {
  qfs_file_watch_begin(f->watch);
  write_file(f->path, "more");
  make_unreachable(f);
  qfs_file_watch_end(f->watch);
  g_assert_cmpint(g_rename(f->other, f->path), ==, 0);
  g_assert_false(qfs_file_watch_is_damage(f->watch, qfs_file_watch_check(f->watch)));
}

/* SQLite only ever grows the WAL index, so any truncation of the index must be reported. */
static void truncated_wal_index_is_detected_immediately(Fixture *f, gconstpointer unused) {
  g_autofree char *index = g_strconcat(f->path, "-shm", NULL);
  write_file(index, "index");
  g_autoptr(QfsFileWatch) watch = qfs_file_watch_new(f->path);
  write_file(index, "more");
  g_assert_null(qfs_file_watch_quick_check(watch));
  g_assert_null(qfs_file_watch_check(watch));
  /* The index shrinks but stays longer than its initial size. */
  g_assert_cmpint(truncate(index, 8), ==, 0);
  g_assert_cmpstr(qfs_file_watch_quick_check(watch), ==, QFS_FILE_WATCH_INDEX_TRUNCATED);
  qfs_file_watch_note_read(watch);
  g_assert_cmpstr(qfs_file_watch_quick_check_as_writer(watch), ==, QFS_FILE_WATCH_INDEX_TRUNCATED);
  g_assert_cmpstr(qfs_file_watch_check(watch), ==, QFS_FILE_WATCH_INDEX_TRUNCATED);
}

static void file_that_never_existed_is_not_reported(Fixture *f, gconstpointer unused) {
  g_autoptr(QfsFileWatch) watch = qfs_file_watch_new(f->other);
  g_assert_null(qfs_file_watch_quick_check(watch));
  g_assert_null(qfs_file_watch_check(watch));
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
