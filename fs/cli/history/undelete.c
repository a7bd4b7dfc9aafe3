/* undelete.c - the `quorumfs undelete` command, which selects a removal (deleted.h) or a snapshot, runs the restore
 * (restore.h) and reports the result. */
#include "fs/cli/history/compare.h"
#include "fs/cli/history/deleted.h"
#include "fs/cli/history/history.h"
#include "fs/cli/history/restore.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/hash.h"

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
  const CliPath *into; /* The directory of --into, or NULL. */
  gboolean json, list, all;
  int entry;                 /* The argument of --entry, or 0. */
  const QfsRemoval *removal; /* What is restored from the trash, or NULL if `at` is used. */
  const QfsRecord *last;     /* The last deletion of that removal, or NULL with --all. */
  char *target;              /* Destination directory, to which the restored paths are relative. */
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

/* Gets the attributes that the key had in the snapshot `when`. Returns 0 or an errno value. */
static int stat_in_snapshot(const Undelete *u, const char *when, struct stat *out) {
  g_auto(CliFd) snapshot = cli_history_open(&u->history, when);
  g_auto(QfsVersion) version = qfs_version_find(snapshot, u->history.key);
  *out = version.st;
  return version.error;
}

/* Returns TRUE if the file in the snapshot `when` has the content and mtime of the current file. */
static gboolean equals_live_file(const Undelete *u, const char *when) {
  g_auto(CliFd) snapshot = cli_history_open(&u->history, when),
                live = cli_history_open(&u->history, NULL);
  g_auto(QfsVersion) then = qfs_version_find(snapshot, u->history.key),
                     now = qfs_version_find(live, u->history.key);
  return then.error == 0 && now.error == 0 && qfs_same_time(then.st.st_mtim, now.st.st_mtim) &&
         qfs_version_compare(&then, &now) != QFS_CONTENT_DIFFERS;
}

/* Returns the newest snapshot in `status` that has the key in a version other than the current one,
 * or NULL. A snapshot that cannot be read counts too, so that using it reports the error. */
static const char *find_snapshot(const Undelete *u, JsonObject *status, struct stat *out) {
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots");
  for (guint i = json_array_get_length(snapshots); i-- > 0;) {
    const char *when = cli_history_when(json_array_get_object_element(snapshots, i));
    const int error = stat_in_snapshot(u, when, out);
    if (error != ENOENT && error != ESTALE && !equals_live_file(u, when))
      return when;
  }
  return NULL;
}

/* ---- Explaining that nothing can be restored ---- */

static const char *why_not_kept(const QfsDeleted *node, JsonObject *status) {
  if (cli_number(status, "history_s") == 0)
    return " (the trash is disabled by history=0)";
  if (cli_number(status, "history_shortened_snapshots") > 0 ||
      cli_number(status, "history_budget_bytes") == 0)
    return " (history was shortened to save disk space; see 'quorumfs status')";
  return node->lost != NULL ? " (it has expired, or was discarded to save disk space)" : "";
}

static int fail_not_in_trash(const Undelete *u, const QfsDeleted *node, JsonObject *status) {
  struct stat st;
  const char *when = find_snapshot(u, status, &st);
  g_autofree char *path = qfs_shell_word(u->history.path),
                  *at = qfs_shell_word(when != NULL ? when : ""),
                  *above = g_path_get_dirname(u->history.path), *dir = qfs_shell_word(above);
  g_autofree char *hint =
      when != NULL ? g_strdup_printf(
                         "a snapshot has a version that may be older: quorumfs undelete --at %s %s",
                         at, path)
                   : g_strdup_printf("no snapshot has it either; 'quorumfs undelete --list %s' "
                                     "shows what can be restored",
                                     dir);
  cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s: %snot in the trash%s; %s", u->history.path,
           node->lost != NULL ? "its last version is " : "", why_not_kept(node, status), hint);
  return CLI_FAILED;
}

/* ---- Restoring ---- */

static void report_restored(guint64 count, gpointer data) {
  const Undelete *u = data;
  if (u->removal != NULL && count % 256 == 0)
    cli_draw_progress("undelete", (gint64)MIN(count * 100 / u->removal->count, 100));
}

static void report_skipped(const char *path, gpointer data) {
  Undelete *u = data;
  g_autofree char *whole = g_build_filename(u->target, path, NULL);
  if (u->json) {
    json_array_add_string_element(u->skipped, whole);
    return;
  }
  g_autofree char *quoted = qfs_shell_word(whole);
  cli_erase_progress();
  printf("skipped (already exists): %s\n", qfs_printable(quoted));
}

static void fail_as_exposed(const Undelete *u, const char *path) {
  cli_fail(CLI_CODE_DENIED,
           "undelete: %s: not restored, because a directory above it was replaced by one with "
           "another owner or group, or with wider permissions; %s",
           path,
           u->into == NULL ? "use --into with a private directory"
                           : "name this file, and use --into with an empty directory");
}

static void report_failed(const char *path, int error, gpointer data) {
  Undelete *u = data;
  g_autofree char *whole = g_build_filename(u->target, path, NULL);
  u->ran_out_of_space |= error == ENOSPC;
  cli_erase_progress();
  if (error == QFS_EEXPOSED)
    fail_as_exposed(u, whole);
  else
    cli_history_fail(&u->history, whole, error);
}

/* Reports the files of the removal that were not selected, and returns their number. */
static guint report_left_out(const Undelete *u) {
  for (guint i = 0; i < u->removal->exposed->len; i++) {
    g_autofree char *path = qfs_deleted_path(u->removal->exposed->pdata[i], u->history.root);
    fail_as_exposed(u, path);
  }
  for (guint i = 0; i < u->removal->lost->len; i++) {
    g_autofree char *path = qfs_deleted_path(u->removal->lost->pdata[i], u->history.root);
    cli_fail(CLI_CODE_NOT_FOUND,
             "undelete: %s: no longer in the trash; 'quorumfs log' shows whether a snapshot has it",
             path);
  }
  return u->removal->exposed->len + u->removal->lost->len;
}

static int print_counts(const Undelete *u, const QfsRestoreCounts *counts) {
  const int outcome = counts->failed == 0 ? CLI_OK : CLI_FAILED;
  const guint left = u->removal != NULL ? u->removal->left : 0;
  g_autofree char *deleted =
      u->last != NULL
          ? qfs_snapshot_time_text(qfs_trash_entry_time(u->last) / 1000 / G_USEC_PER_SEC)
          : NULL;
  if (u->json) {
    g_autoptr(JsonObject) object = cli_json_result("undelete");
    json_object_set_string_member(object, "at", u->at);
    json_object_set_string_member(object, "deleted", deleted);
    json_object_set_int_member(object, "left", left);
    json_object_set_int_member(object, "restored", (gint64)counts->restored);
    json_object_set_int_member(object, "failed", (gint64)counts->failed);
    json_object_set_array_member(object, "skipped", json_array_ref(u->skipped));
    return cli_print_json(object) ? outcome : CLI_FAILED;
  }
  g_autoptr(GString) text = g_string_new(NULL);
  g_string_printf(text, "%" G_GUINT64_FORMAT " restored from %s%s", counts->restored,
                  u->at != NULL ? "snapshot " : "the trash", u->at != NULL ? u->at : "");
  if (deleted != NULL)
    g_string_append_printf(text, " (deleted %s)", deleted);
  g_string_append_printf(text, ", %" G_GUINT64_FORMAT " skipped, %" G_GUINT64_FORMAT " failed\n",
                         counts->n_skipped, counts->failed);
  if (left > 0)
    g_string_append_printf(
        text,
        "%u deleted by other commands (often temporary files) stay in the trash; see --list\n",
        left);
  return cli_print(text->str) ? outcome : CLI_FAILED;
}

/* Prints an error and returns TRUE if the --into directory already has an entry with the name of
 * the file to be restored. Merely skipping the file would be wrong, because the user has asked
 * for a particular version in that directory. */
static gboolean is_name_taken(const Undelete *u, const QfsRestore *what) {
  struct stat st;
  const gboolean is_tree =
      what->nodes != NULL
          ? what->nodes->len == 0 || ((QfsRestoreNode *)what->nodes->pdata[0])->children->len > 0
          : fstatat(what->from, what->path, &st, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(st.st_mode);
  if (is_tree || fstatat(what->to, what->path, &st, AT_SYMLINK_NOFOLLOW) != 0)
    return FALSE;
  cli_fail(cli_code(EEXIST),
           "undelete: %s already contains '%s'; choose another directory for --into", u->target,
           what->path);
  return TRUE;
}

static int fail_with_nothing_missing(const Undelete *u) {
  g_autofree char *path = qfs_shell_word(u->history.path);
  cli_fail(
      cli_code(EEXIST),
      "undelete: nothing is missing%s; to get an earlier version, see 'quorumfs log %s' and use "
      "'quorumfs restore', or --into with an empty directory",
      u->at == NULL ? " that the last command deleted" : "", path);
  return CLI_FAILED;
}

static int restore(Undelete *u) {
  u->target = g_strdup(u->into != NULL ? u->into->absolute : u->history.root);
  g_auto(CliFd) to = cli_open_below(u->into != NULL ? u->into->file : u->history.store->root, "",
                                    CLI_OPEN_DIRECTORY);
  if (to < 0)
    return cli_history_fail(&u->history, u->target, errno);
  const gboolean is_by_name = u->into != NULL && u->history.key[0] != '\0';
  /* Keeping the snapshot's root open prevents the snapshot from expiring. */
  g_auto(CliFd) trash = cli_open_control(u->history.store, QFS_AT_NAME, O_PATH),
                top = cli_history_open(&u->history, u->at),
                from = cli_open_parent(top, is_by_name ? u->history.key : "");
  if (from < 0 && u->at != NULL)
    return cli_history_fail(&u->history, u->at, errno);
  const QfsRestore what = {.from = from >= 0 ? from : top,
                           .to = to,
                           .path = is_by_name ? cli_name_of(u->history.key) : u->history.key,
                           .nodes = u->removal != NULL ? u->removal->nodes : NULL,
                           .trash = trash,
                           .skipped = report_skipped,
                           .failed = report_failed,
                           .restored = report_restored,
                           .data = u,
                           .stop = &cli_stopped_by};
  if (is_by_name && is_name_taken(u, &what))
    return CLI_FAILED;
  cli_stop_at_signals();
  QfsRestoreCounts counts = qfs_restore(&what);
  cli_erase_progress();
  if (u->removal != NULL)
    counts.failed += report_left_out(u);
  int status = print_counts(u, &counts);
  if (counts.restored + counts.failed == 0 && cli_stopped_by == 0)
    status = fail_with_nothing_missing(u);
  if (cli_stopped_by != 0) {
    cli_fail(CLI_CODE_FAILED,
             "undelete: interrupted; run the command again to restore the remaining files");
    status = CLI_FAILED;
  }
  if (u->ran_out_of_space && !u->json)
    cli_error("undelete: the disk is full, and further writes may discard history to "
              "free space; restore the remaining files to another disk now, with --into");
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
  const int error = stat_in_snapshot(u, u->at, &st);
  if (error == ENOENT)
    cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s does not exist in snapshot %s", u->history.path,
             u->at);
  return error == 0        ? CLI_OK
         : error == ENOENT ? CLI_FAILED
                           : cli_history_fail(&u->history, u->history.path, error);
}

/* With --into, chooses a snapshot if it has a later version of an overwritten file than the trash. */
static void choose_earlier_version(Undelete *u, JsonObject *status) {
  struct stat st;
  const char *when = find_snapshot(u, status, &st);
  if (when == NULL || (u->last != NULL && st.st_ctim.tv_sec * 1000 + st.st_ctim.tv_nsec / 1000000 <=
                                              qfs_trash_entry_time(u->last) / 1000000))
    return;
  u->at = g_strdup(when);
  u->last = NULL;
}

static int restore_deleted(Undelete *u, QfsDeleted *top, JsonObject *status) {
  u->last = u->entry != 0 ? qfs_deleted_entry(top, (guint)u->entry) : qfs_deleted_last(top);
  if (u->entry != 0 && u->last == NULL) {
    cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s has no entry %d; see 'quorumfs undelete --list'",
             u->history.path, u->entry);
    return CLI_FAILED;
  }
  const gboolean is_overwritten = top->live != NULL && top->live->kind != QFS_KIND_DIRECTORY;
  if (is_overwritten && u->into != NULL && u->entry == 0)
    choose_earlier_version(u, status);
  if (u->at != NULL)
    return restore(u);
  if (top->live == NULL && !qfs_record_exists(u->last))
    return fail_not_in_trash(u, top, status);
  if (u->last == NULL)
    return fail_with_nothing_missing(u);
  if (u->all)
    u->last = NULL;
  g_auto(QfsRemoval) removal = qfs_deleted_select(top, u->last, u->into == NULL);
  u->removal = &removal;
  const int outcome = restore(u);
  u->removal = NULL;
  return outcome;
}

static int use_trash(Undelete *u) {
  /* While this directory is open, the restored files cannot push the others out of the trash. */
  g_autofree char *name = qfs_trash_name(QFS_ROOT_NUMBER, 0);
  g_auto(CliFd) hold = cli_history_open(&u->history, name);
  if (hold < 0)
    return cli_history_fail(&u->history, u->history.path, errno == ENOENT ? EPROTO : errno);
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_history_status(&u->history, parser);
  g_autoptr(QfsDeleted) top = status != NULL ? qfs_deleted_load(&u->history) : NULL;
  if (top == NULL)
    return CLI_FAILED;
  return u->list ? cli_undelete_list(&u->history, top, u->json) : restore_deleted(u, top, status);
}

static gboolean is_in_snapshot(const char *path) {
  return strstr(path, "/.quorumfs/" QFS_SNAPSHOTS_NAME) != NULL ||
         strstr(path, "/.quorumfs/" QFS_AT_NAME) != NULL;
}

/* Resolves the argument of --into. On failure, prints an error and returns NULL. */
static CliPath *resolve_into(const char *into) {
  g_autofree char *directory = g_strconcat(into, "/", NULL);
  g_autoptr(CliPath) found = cli_resolve(directory, CLI_PATH_CHANGES);
  if (found == NULL)
    return NULL;
  const int error = *into == '\0' ? ENOENT : is_in_snapshot(found->absolute) ? EROFS : found->error;
  if (error == 0)
    return g_steal_pointer(&found);
  cli_fail(cli_code(error), "undelete: %s: %s", into, g_strerror(error));
  return NULL;
}

static int run(Undelete *u, const char *path) {
  int status = cli_history_find(&u->history, path, u->list ? 0 : CLI_PATH_CHANGES);
  if (status == CLI_OK && u->at == NULL)
    return use_trash(u);
  if (status == CLI_OK)
    status = check_snapshot(u);
  return status == CLI_OK ? restore(u) : status;
}

int cli_undelete(int argc, char **argv) {
  g_autofree char *at = NULL, *into = NULL;
  gboolean json = FALSE, list = FALSE, all = FALSE;
  int entry = G_MININT;
  const GOptionEntry entries[] = {
      {"list", 'l', 0, G_OPTION_ARG_NONE, &list, "list what the trash has at and below PATH", NULL},
      {"all", 0, 0, G_OPTION_ARG_NONE, &all, "restore all missing files, even old lock files",
       NULL},
      {"entry", 0, 0, G_OPTION_ARG_INT, &entry, "restore this entry of --list; 1 is the newest",
       "N"},
      {"at", 0, 0, G_OPTION_ARG_FILENAME, &at, "restore from this snapshot, not from the trash",
       "WHEN"},
      {"into", 0, 0, G_OPTION_ARG_FILENAME, &into, "restore into this existing directory", "DIR"},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH...",
      .summary = "Restore deleted files or directories from the trash, with their original\n"
                 "attributes. Existing files are never overwritten; they are listed as skipped.",
      .description =
          "A file returns exactly as it was when it was deleted. For a directory, the last\n"
          "command that deleted something in it is undone, such as 'rm -r'.\n"
          "\n" CLI_HELP_WHEN "\n"
          "To recover an overwritten file, use --into, which restores the newest version\n"
          "that differs from the current one, or 'quorumfs log' and 'quorumfs restore'.\n"
          "\n"
          "Exit status:\n"
          "  0  all missing files were restored\n"
          "  1  nothing was missing, or some files could not be restored\n"
          "  2  usage error",
      .min = 1,
      .max = G_MAXINT,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  if (list + all + (entry != G_MININT) + (at != NULL) > 1 || (list && into != NULL)) {
    cli_fail(
        CLI_CODE_USAGE,
        "undelete: give only one of --list, --all, --entry and --at, and no --into with --list");
    return CLI_USAGE;
  }
  if (entry != G_MININT && entry < 1) {
    cli_fail(CLI_CODE_USAGE, "undelete: --entry expects a number from 1, as --list shows it");
    return CLI_USAGE;
  }
  g_autoptr(CliPath) destination = into != NULL ? resolve_into(into) : NULL;
  if (into != NULL && destination == NULL)
    return CLI_FAILED;
  status = CLI_OK;
  g_autoptr(GHashTable) snapshots =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free);
  for (guint i = 0; arguments[i] != NULL && cli_stopped_by == 0; i++) {
    g_auto(Undelete) u = {.history.command = "undelete",
                          .at = g_strdup(at),
                          .snapshots = snapshots,
                          .into = destination,
                          .json = json,
                          .list = list,
                          .all = all,
                          .entry = MAX(entry, 0),
                          .skipped = json_array_new()};
    const int own = run(&u, arguments[i]);
    status = MAX(status, own);
  }
  return status;
}
