/* undelete.c - the `quorumfs undelete` command, which selects a snapshot, runs the restore
 * (restore.h) and reports the result. */
#include "fs/cli/history/compare.h"
#include "fs/cli/history/history.h"
#include "fs/cli/history/restore.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

typedef struct {
  CliHistory history;
  char *at;
  /* Maps a mount point to the snapshot that --at resolved to for an earlier path in that store. */
  GHashTable *snapshots;
  const char *into;
  gboolean json;
  char *target; /* Destination directory, to which the restored paths are relative. */
  gboolean ran_out_of_space;
  JsonArray *skipped; /* With --json, the paths that were skipped because they exist. */
} Undelete;

static void undelete_clear(Undelete *u) {
  g_free(u->at);
  cli_history_clear(&u->history);
  g_free(u->target);
  json_array_unref(u->skipped);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Undelete, undelete_clear)

/* ---- Choosing a snapshot ---- */

/* Adds the number of entries below a directory, recursively, to *n. Returns 0 or an errno value. */
static int count_names(int parent, const char *name, guint64 *n) {
  const int fd = openat(parent, name, CLI_OPEN_DIRECTORY | O_NOFOLLOW);
  DIR *entries = fd >= 0 ? fdopendir(fd) : NULL;
  if (entries == NULL)
    return errno;
  int error = 0;
  const struct dirent *entry;
  while (error == 0 && (errno = 0, entry = readdir(entries)) != NULL) {
    if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
      continue;
    ++*n;
    if (entry->d_type == DT_DIR)
      error = count_names(fd, entry->d_name, n);
  }
  error = error != 0 ? error : errno;
  closedir(entries);
  return error;
}

/* Gets the attributes that the key had in the snapshot `when`. If the key was a directory and
 * `out_names` is not NULL, also counts the entries below it. Returns 0 or an errno value. */
static int stat_in_snapshot(const Undelete *u, const char *when, struct stat *out,
                            guint64 *out_names) {
  g_auto(CliFd) snapshot = cli_history_open(&u->history, when),
                parent = cli_open_parent(snapshot, u->history.key);
  if (parent < 0)
    return errno;
  int error =
      fstatat(parent, cli_name_of(u->history.key), out, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
  if (error == 0 && out_names != NULL && S_ISDIR(out->st_mode))
    error = count_names(parent, cli_name_of(u->history.key), out_names);
  return error;
}

static const char *time_of(JsonArray *snapshots, guint i) {
  return json_object_get_string_member(json_array_get_object_element(snapshots, i), "time");
}

static const char *snapshot_of(JsonArray *snapshots, guint i) {
  return json_object_get_string_member_with_default(json_array_get_object_element(snapshots, i),
                                                    "name", NULL);
}

/* Returns the --at argument that selects snapshot `i`: its name if it has one, and otherwise its
 * time. */
static const char *when_of(JsonArray *snapshots, guint i) {
  return cli_history_when(json_array_get_object_element(snapshots, i));
}

static void append_row(GString *table, JsonArray *snapshots, guint i, guint64 entries) {
  const char *snapshot = snapshot_of(snapshots, i);
  g_autofree char *name = qfs_shell_word(when_of(snapshots, i));
  g_string_append_printf(table, "%s  %10" G_GUINT64_FORMAT "%s%s\n", time_of(snapshots, i), entries,
                         snapshot != NULL ? "  " : "", snapshot != NULL ? name : "");
}

static void append_object(JsonArray *list, JsonArray *snapshots, guint i, guint64 entries) {
  JsonObject *object = json_object_new();
  json_object_set_string_member(object, "time", time_of(snapshots, i));
  json_object_set_int_member(object, "entries", (gint64)entries);
  json_object_set_string_member(object, "at", when_of(snapshots, i));
  json_array_add_object_element(list, object);
}

static int list_snapshots(const Undelete *u, JsonArray *snapshots) {
  g_autoptr(GString) table = g_string_new("snapshot time            entries  name\n");
  g_autoptr(JsonObject) result = cli_json_result("undelete");
  JsonArray *list = json_array_new();
  json_object_set_array_member(result, "snapshots", list);
  for (guint i = 0; i < json_array_get_length(snapshots); i++) {
    struct stat st;
    guint64 names = 0;
    const int error = stat_in_snapshot(u, when_of(snapshots, i), &st, &names);
    if (error == 0 && u->json)
      append_object(list, snapshots, i, names);
    else if (error == 0)
      append_row(table, snapshots, i, names);
    else if (error != ENOENT && error != ESTALE)
      cli_history_fail(&u->history, when_of(snapshots, i), error);
  }
  if (u->json)
    cli_print_json(result);
  else
    cli_print(table->str);
  cli_fail(CLI_CODE_USAGE,
           "undelete: %s is a directory; choose one of the listed snapshots with --at",
           u->history.path);
  return CLI_USAGE;
}

/* Returns TRUE if --into was given and the file in the snapshot `when` has the content and mtime of
 * the current file. The caller then looks for an older version. */
static gboolean equals_live_file(const Undelete *u, const char *when) {
  if (u->into == NULL)
    return FALSE;
  g_auto(CliFd) snapshot = cli_history_open(&u->history, when),
                live = open(u->history.root, CLI_OPEN_DIRECTORY);
  g_auto(QfsVersion) then = qfs_version_find(snapshot, u->history.key),
                     now = qfs_version_find(live, u->history.key);
  return then.error == 0 && now.error == 0 && qfs_same_time(then.st.st_mtim, now.st.st_mtim) &&
         qfs_version_compare(&then, &now) != QFS_CONTENT_DIFFERS;
}

/* Sets u->at to the newest snapshot that contains the key. With --into, a snapshot in which the
 * file differs from the current version is preferred. If the key is a directory, the function
 * instead lists the snapshots that contain it, and fails. Returns an exit status. */
static int choose_snapshot(Undelete *u) {
  g_autoptr(JsonParser) parser = json_parser_new();
  g_autoptr(GError) error = NULL;
  JsonObject *status = cli_read_status(u->history.root, parser, &error);
  if (status == NULL || !json_object_has_member(status, "snapshots")) {
    cli_fail(CLI_CODE_FAILED, "undelete: %s",
             error != NULL ? error->message : "this store keeps no snapshots");
    return CLI_FAILED;
  }
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots");
  for (guint i = json_array_get_length(snapshots); i-- > 0;) {
    struct stat st;
    const int failure = stat_in_snapshot(u, when_of(snapshots, i), &st, NULL);
    if (failure == ENOENT || failure == ESTALE)
      continue;
    if (failure != 0)
      return cli_history_fail(&u->history, u->history.path, failure);
    if (S_ISDIR(st.st_mode))
      return list_snapshots(u, snapshots);
    const gboolean is_other = !equals_live_file(u, when_of(snapshots, i));
    if (is_other || u->at == NULL) {
      g_free(u->at);
      u->at = g_strdup(when_of(snapshots, i));
    }
    if (is_other)
      break;
  }
  if (u->at != NULL)
    return CLI_OK;
  static const char shortened[] =
      " (history was shortened to save disk space; see 'quorumfs status')";
  const gboolean is_shortened =
      json_object_get_int_member_with_default(status, "history_shortened_snapshots", 0) > 0 ||
      json_object_get_int_member_with_default(status, "history_budget_bytes", 1) == 0;
  if (json_array_get_length(snapshots) > 0)
    cli_fail(CLI_CODE_NOT_FOUND,
             "undelete: %s: not found in any snapshot; the oldest snapshot is from %s%s",
             u->history.path, time_of(snapshots, 0), is_shortened ? shortened : "");
  else
    cli_fail(CLI_CODE_NOT_FOUND,
             "undelete: %s: cannot restore it, because the store has no snapshots%s",
             u->history.path,
             json_object_get_int_member(status, "history_s") == 0
                 ? " (automatic snapshots are disabled by history=0)"
             : is_shortened
                 ? shortened
                 : " yet (the setting snapshot_interval determines how soon after a change one is "
                   "taken)");
  return CLI_FAILED;
}

/* ---- Restoring from the snapshot ---- */

static void report_skipped(const char *path, gpointer data) {
  Undelete *u = data;
  g_autofree char *whole = g_build_filename(u->target, path, NULL);
  if (u->json) {
    json_array_add_string_element(u->skipped, whole);
    return;
  }
  g_autofree char *quoted = qfs_shell_word(whole);
  printf("skipped (already exists): %s\n", qfs_printable(quoted));
}

static void report_failed(const char *path, int error, gpointer data) {
  Undelete *u = data;
  g_autofree char *whole = g_build_filename(u->target, path, NULL);
  u->ran_out_of_space |= error == ENOSPC;
  cli_history_fail(&u->history, whole, error);
}

static int print_counts(const Undelete *u, const QfsRestoreCounts *counts) {
  const int outcome = counts->failed == 0 ? CLI_OK : CLI_FAILED;
  if (u->json) {
    g_autoptr(JsonObject) object = cli_json_result("undelete");
    json_object_set_string_member(object, "at", u->at);
    json_object_set_int_member(object, "restored", (gint64)counts->restored);
    json_object_set_int_member(object, "failed", (gint64)counts->failed);
    json_object_set_array_member(object, "skipped", json_array_ref(u->skipped));
    return cli_print_json(object) ? outcome : CLI_FAILED;
  }
  g_autofree char *line =
      g_strdup_printf("%" G_GUINT64_FORMAT " restored from snapshot %s, %" G_GUINT64_FORMAT
                      " skipped, %" G_GUINT64_FORMAT " failed\n",
                      counts->restored, u->at, counts->n_skipped, counts->failed);
  return cli_print(line) ? outcome : CLI_FAILED;
}

/* Prints an error and returns TRUE if the --into directory already has an entry with the name of
 * the file to be restored. Merely skipping the file would be wrong, because the user has asked
 * for a particular version in that directory. */
static gboolean is_name_taken(const Undelete *u, const QfsRestore *what) {
  struct stat st;
  if (fstatat(what->from, what->path, &st, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(st.st_mode) ||
      fstatat(what->to, what->path, &st, AT_SYMLINK_NOFOLLOW) != 0)
    return FALSE;
  cli_fail(cli_code(EEXIST),
           "undelete: %s already contains '%s'; choose another directory for --into", u->target,
           what->path);
  return TRUE;
}

static int fail_with_nothing_missing(const Undelete *u) {
  g_autofree char *path = qfs_shell_word(u->history.path);
  cli_fail(cli_code(EEXIST),
           "undelete: nothing is missing; to get an earlier version, see 'quorumfs log %s' and use "
           "'quorumfs restore', or --into with an empty directory",
           path);
  return CLI_FAILED;
}

static int restore(Undelete *u) {
  QfsRestore what = {
      .skipped = report_skipped, .failed = report_failed, .data = u, .stop = &cli_stopped_by};
  u->target = g_strdup(u->into != NULL ? u->into : u->history.root);
  what.to = open(u->target, CLI_OPEN_DIRECTORY);
  if (what.to < 0)
    return cli_history_fail(&u->history, u->target, errno);
  /* Keeping the snapshot's root open prevents the snapshot from expiring. */
  const int snapshot_fd = cli_history_open(&u->history, u->at);
  const gboolean is_by_name = u->into != NULL && u->history.key[0] != '\0';
  what.from = cli_open_parent(snapshot_fd, is_by_name ? u->history.key : "");
  what.path = is_by_name ? cli_name_of(u->history.key) : u->history.key;
  int status = what.from < 0 ? cli_history_fail(&u->history, u->at, errno) : CLI_OK;
  if (status == CLI_OK && is_by_name && is_name_taken(u, &what))
    status = CLI_FAILED;
  if (status == CLI_OK) {
    cli_stop_at_signals();
    const QfsRestoreCounts counts = qfs_restore(&what);
    status = print_counts(u, &counts);
    if (counts.restored + counts.failed == 0 && cli_stopped_by == 0)
      status = fail_with_nothing_missing(u);
  }
  if (what.from >= 0)
    close(what.from);
  if (cli_stopped_by != 0) {
    cli_fail(CLI_CODE_FAILED,
             "undelete: interrupted; run the command again to restore the remaining files");
    status = CLI_FAILED;
  }
  if (u->ran_out_of_space && !u->json)
    cli_error("undelete: the disk is full, and further writes may delete automatic snapshots to "
              "free space; restore the remaining files to another disk now, with --into");
  if (snapshot_fd >= 0)
    close(snapshot_fd);
  close(what.to);
  return status;
}

/* Resolves --at, and checks that the snapshot contains the key. An age changes its meaning as time
 * passes, so all paths of one store use the first result. Returns an exit status. */
static int check_snapshot(Undelete *u) {
  const char *fixed = g_hash_table_lookup(u->snapshots, u->history.root);
  if (fixed != NULL) {
    g_free(u->at);
    u->at = g_strdup(fixed);
  }
  const int status = fixed != NULL ? CLI_OK : cli_history_resolve(&u->history, &u->at);
  if (status != CLI_OK)
    return status;
  g_hash_table_insert(u->snapshots, g_strdup(u->history.root), g_strdup(u->at));
  struct stat st;
  const int error = stat_in_snapshot(u, u->at, &st, NULL);
  if (error == ENOENT)
    cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s does not exist in snapshot %s", u->history.path,
             u->at);
  return error == 0        ? CLI_OK
         : error == ENOENT ? CLI_FAILED
                           : cli_history_fail(&u->history, u->history.path, error);
}

static gboolean is_in_snapshot(const char *directory) {
  g_autofree char *path = realpath(directory, NULL);
  return path != NULL && (strstr(path, "/.quorumfs/" QFS_SNAPSHOTS_NAME) != NULL ||
                          strstr(path, "/.quorumfs/" QFS_AT_NAME) != NULL);
}

static int run(Undelete *u, const char *path) {
  if (u->into != NULL && is_in_snapshot(u->into))
    return cli_history_fail(&u->history, u->into, EROFS);
  int status = cli_history_find(&u->history, path);
  if (status == CLI_OK)
    status = u->at != NULL ? check_snapshot(u) : choose_snapshot(u);
  return status == CLI_OK ? restore(u) : status;
}

int cli_undelete(int argc, char **argv) {
  g_autofree char *at = NULL, *into = NULL;
  gboolean json = FALSE;
  const GOptionEntry entries[] = {
      {"at", 0, 0, G_OPTION_ARG_FILENAME, &at, "restore from this snapshot or point in time",
       "WHEN"},
      {"into", 0, 0, G_OPTION_ARG_FILENAME, &into, "restore into this existing directory", "DIR"},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH...",
      .summary = "Restore deleted files or directories from a snapshot, with their original\n"
                 "attributes. Existing files are never overwritten; they are listed as skipped.",
      .description =
          "By default, a file is restored from the newest snapshot that contains it. A\n"
          "directory requires --at. Without it, the command lists the snapshots that\n"
          "contain the directory, each with the number of entries below it.\n"
          "\n" CLI_HELP_WHEN "\n"
          "To recover an overwritten file, use --into, which restores the newest version\n"
          "that differs from the current one, or 'quorumfs log' and 'quorumfs restore'.\n"
          "\n"
          "Exit status:\n"
          "  0  all missing files were restored\n"
          "  1  nothing was missing, or some files could not be restored\n"
          "  2  usage error, or a directory without --at",
      .min = 1,
      .max = G_MAXINT,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  status = CLI_OK;
  g_autoptr(GHashTable) snapshots = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
  for (guint i = 0; arguments[i] != NULL && cli_stopped_by == 0; i++) {
    g_auto(Undelete) u = {.history.command = "undelete",
                          .at = g_strdup(at),
                          .snapshots = snapshots,
                          .into = into,
                          .json = json,
                          .skipped = json_array_new()};
    const int own = run(&u, arguments[i]);
    status = MAX(status, own);
  }
  return status;
}
