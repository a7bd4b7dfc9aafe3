/* restore_command.c - the `quorumfs restore` command, which takes a snapshot, runs a rollback
 * (rollback.h) and reports its changes. */
#include "fs/cli/history/compare.h"
#include "fs/cli/history/history.h"
#include "fs/cli/history/rollback.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

#include <errno.h>
#include <unistd.h>

#define UNDO_PREFIX "before-restore-"

typedef struct {
  CliHistory history;
  char *at;
  char *undo; /* The name of the snapshot that was taken first, or NULL. */
  gboolean json, dry_run;
  GPtrArray *done; /* The QfsSteps that are reported as changes. */
  guint failed;
} Restore;

static void restore_clear(Restore *r) {
  cli_history_clear(&r->history);
  g_free(r->at);
  g_free(r->undo);
  g_ptr_array_unref(r->done);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Restore, restore_clear)

/* ---- Reporting ---- */

static const char *const change_names[QFS_STEP_KINDS] = {
    [QFS_STEP_ADD] = "added", [QFS_STEP_CHANGE] = "changed", [QFS_STEP_REMOVE] = "removed"};

static int fail_at(const Restore *r, const char *key, int error) {
  g_autofree char *path = g_build_filename(r->history.root, key, NULL);
  if (error == EAGAIN)
    cli_fail(CLI_CODE_BUSY, "restore: %s: left as it is, because another program is changing it",
             path);
  else if (error == EXDEV)
    cli_fail(CLI_CODE_BUSY, "restore: %s is a mount point; unmount it first", path);
  else
    cli_history_fail(&r->history, path, error);
  return CLI_FAILED;
}

static gboolean print_json(const Restore *r) {
  g_autoptr(JsonObject) result = cli_json_result("restore");
  json_object_set_string_member(result, "at", r->at);
  json_object_set_string_member(result, "undo", r->undo);
  json_object_set_boolean_member(result, "dry_run", r->dry_run);
  json_object_set_int_member(result, "failed", r->failed);
  for (QfsStepKind kind = QFS_STEP_ADD; kind < QFS_STEP_KINDS; kind++)
    json_object_set_array_member(result, change_names[kind], json_array_new());
  for (guint i = 0; i < r->done->len; i++) {
    const QfsStep *step = r->done->pdata[i];
    g_autofree char *path = g_build_filename(r->history.root, step->key, NULL);
    json_array_add_string_element(json_object_get_array_member(result, change_names[step->kind]),
                                  path);
  }
  return cli_print_json(result);
}

static gboolean print_text(const Restore *r) {
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < r->done->len; i++) {
    const QfsStep *step = r->done->pdata[i];
    g_autofree char *path =
        g_build_filename(r->history.root, step->key, step->is_directory ? "/" : "", NULL);
    g_autofree char *quoted = qfs_shell_word(path);
    g_string_append_printf(text, "%-8s %s\n", change_names[step->kind], quoted);
  }
  g_string_append_printf(text, "%u change%s %s to return to snapshot %s\n", r->done->len,
                         r->done->len == 1 ? "" : "s", r->dry_run ? "would be made" : "made",
                         r->at);
  g_autofree char *whole = g_build_filename(r->history.root, r->history.key, NULL);
  g_autofree char *path = qfs_shell_word(whole), *root = qfs_shell_word(r->history.root);
  if (r->undo != NULL)
    g_string_append_printf(text,
                           "To undo this:      quorumfs restore --at %s %s\n"
                           "To free its space: quorumfs snapshot delete %s %s\n",
                           r->undo, path, r->undo, root);
  return cli_print(qfs_printable(text->str));
}

/* ---- Rolling back ---- */

/* Takes the snapshot that undoes the rollback, and opens it. On failure, returns -1 and sets errno. */
static int take_undo_snapshot(Restore *r) {
  g_autofree char *now = qfs_snapshot_time_text(g_get_real_time() / G_USEC_PER_SEC);
  for (guint n = 1;; n++) {
    g_free(r->undo);
    r->undo =
        n == 1 ? g_strconcat(UNDO_PREFIX, now, NULL) : g_strdup_printf(UNDO_PREFIX "%s-%u", now, n);
    errno = cli_history_change_snapshot(&r->history, r->undo, FALSE);
    if (errno == 0)
      return cli_history_open(&r->history, r->undo);
    if (errno != EEXIST)
      return -1;
  }
}

static void apply(Restore *r, QfsRollback *rollback, int backup) {
  const GArray *steps = rollback->steps;
  g_ptr_array_set_size(r->done, 0);
  umask(0);
  cli_stop_at_signals();
  for (guint i = 0; i < steps->len && cli_stopped_by == 0; i++) {
    QfsStep *step = &g_array_index(steps, QfsStep, i);
    if (i % (steps->len / 100 + 1) == 0)
      cli_draw_progress("restore", (gint64)i * 100 / steps->len);
    const int error = qfs_rollback_apply(rollback, step, backup);
    if (error != 0) {
      cli_erase_progress();
      fail_at(r, step->key, error);
      r->failed++;
    } else if (step->kind >= QFS_STEP_ADD) {
      g_ptr_array_add(r->done, step);
    }
  }
  cli_erase_progress();
  if (cli_stopped_by != 0)
    cli_error("restore: interrupted; run the command again with --at %s to finish it", r->at);
}

/* Refuses a path that the snapshot lacks, since the user has probably chosen the wrong one. Undoing
 * a restore must remove the path that it has brought back, however. Returns an exit status. */
static int check_path(const Restore *r, const QfsRollback *rollback) {
  const char *key = r->history.key;
  g_auto(QfsVersion) old = qfs_version_find(rollback->old, key),
                     live = qfs_version_find(rollback->live, key);
  if (old.error != ENOENT || (live.error == 0 && g_str_has_prefix(r->at, UNDO_PREFIX)))
    return CLI_OK;
  cli_fail(CLI_CODE_NOT_FOUND,
           "restore: %s does not exist in snapshot %s; 'quorumfs log' lists its versions",
           r->history.path, r->at);
  return CLI_FAILED;
}

static int run(Restore *r) {
  g_auto(CliFd) old = cli_history_open(&r->history, r->at);
  g_auto(CliFd) live = old >= 0 ? cli_history_open(&r->history, NULL) : -1;
  if (live < 0)
    return cli_history_fail(&r->history, old < 0 ? r->at : r->history.root, errno);
  g_auto(QfsRollback) rollback = {.old = old, .live = live};
  if (check_path(r, &rollback) != CLI_OK)
    return CLI_FAILED;
  const int error = qfs_rollback_plan(&rollback, r->history.key);
  if (error != 0)
    return fail_at(r, rollback.failed_key, error);
  for (guint i = 0; i < rollback.steps->len; i++)
    if (g_array_index(rollback.steps, QfsStep, i).kind >= QFS_STEP_ADD)
      g_ptr_array_add(r->done, &g_array_index(rollback.steps, QfsStep, i));
  if (!r->dry_run && r->done->len > 0) {
    g_auto(CliFd) backup = take_undo_snapshot(r);
    if (backup < 0)
      return cli_history_fail(&r->history, "cannot take a snapshot first", errno);
    apply(r, &rollback, backup);
  }
  const gboolean is_printed = r->json ? print_json(r) : print_text(r);
  return is_printed && r->failed == 0 && cli_stopped_by == 0 ? CLI_OK : CLI_FAILED;
}

int cli_restore(int argc, char **argv) {
  g_auto(Restore) r = {.history.command = "restore", .done = g_ptr_array_new()};
  const GOptionEntry entries[] = {
      {"at", 0, 0, G_OPTION_ARG_FILENAME, &r.at, "return to this snapshot or point in time",
       "WHEN"},
      {"dry-run", 0, 0, G_OPTION_ARG_NONE, &r.dry_run, "only list the changes", NULL},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &r.json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "--at WHEN PATH",
      .summary =
          "Roll a file or directory back to a snapshot. Changed files are replaced, deleted\n"
          "files return, and newer files are removed. The command first takes a named\n"
          "snapshot, and prints how to undo the rollback.",
      .description =
          CLI_HELP_WHEN "\n"
                        "To bring back only deleted files, use 'quorumfs undelete'.\n"
                        "\n"
                        "Exit status:\n"
                        "  0  PATH is now as it was in the snapshot, or the dry run succeeded\n"
                        "  1  the rollback failed or is incomplete\n"
                        "  2  usage error",
      .min = 1,
      .max = 1,
      .too_many = " (give the snapshot with --at)",
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  status = cli_history_find(&r.history, arguments[0], CLI_PATH_CHANGES);
  if (status == CLI_OK && r.at == NULL) {
    cli_fail(CLI_CODE_USAGE, "restore: --at WHEN is required; 'quorumfs log' and 'quorumfs "
                             "snapshot list' show the choices");
    return CLI_USAGE;
  }
  if (status == CLI_OK)
    status = cli_history_resolve(&r.history, &r.at);
  return status == CLI_OK ? run(&r) : status;
}
