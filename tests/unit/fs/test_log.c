/* Tests the daemon's log. Messages must reach the log file in order, even if the file is renamed
 * or the daemon aborts. Lost messages must be reported, and the latest messages must be kept in
 * memory. */
#include "fs/util/log.h"
#include "fs/util/log_file.h"

#include <glib/gstdio.h>
#include <string.h>
#include <unistd.h>

#define WAIT_TIMEOUT_US (60 * G_USEC_PER_SEC)

typedef struct {
  char *dir, *path, *other;
  QfsLogFile *file;
} Fixture;

static void set_up(Fixture *fixture, gconstpointer data) {
  GError *error = NULL;
  fixture->dir = g_dir_make_tmp("quorumfs-log-XXXXXX", &error);
  g_assert_no_error(error);
  fixture->path = g_build_filename(fixture->dir, "log", NULL);
  fixture->other = g_build_filename(fixture->dir, "other", NULL);
}

static void tear_down(Fixture *fixture, gconstpointer data) {
  g_unlink(fixture->path);
  g_unlink(fixture->other);
  g_assert_cmpint(g_rmdir(fixture->dir), ==, 0);
  g_free(fixture->dir);
  g_free(fixture->path);
  g_free(fixture->other);
}

static void open_file(Fixture *fixture) {
  GError *error = NULL;
  fixture->file = qfs_log_file_open(fixture->path, &error);
  g_assert_no_error(error);
  qfs_log_file_start(fixture->file);
}

static void add(Fixture *fixture, const char *line) {
  qfs_log_file_add(fixture->file, line);
  qfs_log_file_flush(fixture->file, WAIT_TIMEOUT_US);
}

static char *read_file(const char *path) {
  char *text = NULL;
  GError *error = NULL;
  g_file_get_contents(path, &text, NULL, &error);
  g_assert_no_error(error);
  return text;
}

static void assert_holds(const char *path, const char *expected) {
  g_autofree char *text = read_file(path);
  g_assert_cmpstr(text, ==, expected);
}

static void test_file_is_recreated_after_a_rename(Fixture *fixture, gconstpointer data) {
  open_file(fixture);
  add(fixture, "one");
  add(fixture, "two");
  assert_holds(fixture->path, "one\ntwo\n");
  g_assert_cmpint(g_rename(fixture->path, fixture->other), ==, 0);
  add(fixture, "three");
  assert_holds(fixture->other, "one\ntwo\n");
  assert_holds(fixture->path, "three\n");
}

static void test_file_is_appended_to(Fixture *fixture, gconstpointer data) {
  g_assert_true(g_file_set_contents(fixture->path, "before\n", -1, NULL));
  open_file(fixture);
  add(fixture, "after");
  assert_holds(fixture->path, "before\nafter\n");
}

static void test_lost_messages_are_reported(Fixture *fixture, gconstpointer data) {
  g_assert_cmpint(symlink("/dev/full", fixture->path), ==, 0);
  open_file(fixture);
  add(fixture, "one");
  add(fixture, "two");
  /* Removing the link to /dev/full simulates freeing disk space. */
  g_assert_cmpint(g_unlink(fixture->path), ==, 0);
  add(fixture, "three");
  assert_holds(fixture->path, "(2 log messages were dropped here)\nthree\n");
}

static void test_queued_messages_keep_their_order(Fixture *fixture, gconstpointer data) {
  /* Logging does not block while the disk is stalled, which the test simulates by starting the
   * writer thread late. A note replaces the messages that overflowed the queue, even if nothing
   * else is logged. */
  GError *error = NULL;
  g_autoptr(GString) expected = g_string_new(NULL);
  fixture->file = qfs_log_file_open(fixture->path, &error);
  g_assert_no_error(error);
  for (guint i = 0; i < QFS_LOG_FILE_WAITING_MAX + 7; i++) {
    g_autofree char *line = g_strdup_printf("line %u", i);
    qfs_log_file_add(fixture->file, line);
    if (i < QFS_LOG_FILE_WAITING_MAX)
      g_string_append_printf(expected, "%s\n", line);
  }
  qfs_log_file_start(fixture->file);
  qfs_log_file_flush(fixture->file, WAIT_TIMEOUT_US);
  g_string_append(expected, "(7 log messages were dropped here)\n");
  assert_holds(fixture->path, expected->str);
  add(fixture, "after");
  g_string_append(expected, "after\n");
  assert_holds(fixture->path, expected->str);
}

/* A failed assertion must reach the log file. The subprocess acts as a background daemon whose
 * standard error is not read. */
static void test_failed_assertion_is_logged(Fixture *fixture, gconstpointer data) {
  if (g_test_subprocess()) {
    GError *error = NULL;
    /* The subprocess aborts before its teardown, so it removes its own directory now. */
    g_assert_cmpint(g_rmdir(fixture->dir), ==, 0);
    g_assert_true(qfs_log_open(g_getenv("QFS_TEST_LOG"), &error));
    qfs_log_init(FALSE, NULL);
    qfs_log_to_system();
    g_assert_cmpint(1 + 1, ==, 3);
  }
  g_setenv("QFS_TEST_LOG", fixture->path, TRUE);
  g_test_trap_subprocess(NULL, WAIT_TIMEOUT_US, G_TEST_SUBPROCESS_DEFAULT);
  g_test_trap_assert_failed();
  g_autofree char *text = read_file(fixture->path);
  g_assert_nonnull(strstr(text, " error: "));
  g_assert_nonnull(strstr(text, "assertion failed (1 + 1 == 3)"));
}

static void test_recent_messages_are_kept_with_their_times(void) {
  gint64 at_us = 0;
  const gint64 before_us = g_get_real_time();
  qfs_log_init(FALSE, NULL);
  for (int i = 0; i < QFS_LOG_KEPT + 50; i++)
    g_message("message %d", i);
  g_assert_null(qfs_log_last_fault(&at_us));
  g_log(G_LOG_DOMAIN, QFS_LOG_REFUSAL, "no such thing");
  g_autofree char *refusal = qfs_log_last_fault(&at_us);
  g_assert_true(g_str_has_suffix(refusal, " notice: no such thing"));
  g_assert_cmpint(at_us, ==, 0);

  g_warning("strange\x1b[31m\nline");
  g_autofree char *fault = qfs_log_last_fault(&at_us);
  g_assert_true(g_regex_match_simple(
      "^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d[-+]\\d\\d:\\d\\d warning: strange\\?\\[31m line$",
      fault, 0, 0));
  g_assert_cmpint(at_us, >=, before_us);
  g_autofree char *text = qfs_log_recent();
  g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
  /* The extra element is the empty string after the last newline. */
  g_assert_cmpuint(g_strv_length(lines), ==, QFS_LOG_KEPT + 1);
  g_assert_true(g_str_has_suffix(lines[0], " notice: message 52"));
  g_assert_cmpstr(lines[QFS_LOG_KEPT - 1], ==, fault);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_log_set_always_fatal(G_LOG_FATAL_MASK);
  /* Restore the default log handler, because the test handler of newer GLib versions swallows
   * messages. */
  g_log_set_default_handler(g_log_default_handler, NULL);
#define CASE(path, function) g_test_add("/fs/log/" path, Fixture, NULL, set_up, function, tear_down)
  CASE("file-is-recreated-after-a-rename", test_file_is_recreated_after_a_rename);
  CASE("file-is-appended-to", test_file_is_appended_to);
  CASE("lost-messages-are-reported", test_lost_messages_are_reported);
  CASE("queued-messages-keep-their-order", test_queued_messages_keep_their_order);
  CASE("failed-assertion-is-logged", test_failed_assertion_is_logged);
  g_test_add_func("/fs/log/recent-messages-are-kept-with-their-times",
                  test_recent_messages_are_kept_with_their_times);
  return g_test_run();
}
