/* snapshot.c - the `quorumfs snapshot` command, which creates, lists and deletes snapshots. */
#include "fs/cli/client/job.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/common/history.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/record.h"

#include <string.h>
#include <unistd.h>

/* Returns the disk space of all replicas of `bytes`. */
static gint64 disk_bytes(const CliStoreInfo *info, guint64 bytes) {
  return (gint64)(bytes * info->embedded.replicas);
}

static char *local_time(gint64 time_s) {
  g_autofree char *text = qfs_snapshot_time_text(time_s);
  return cli_local_time(text);
}

static void add_row(CliTable *table, const CliStoreInfo *info, const QfsSnapshotInfo *snapshot) {
  g_autofree char *time = local_time(snapshot->time_s),
                  *size = cli_size_text(disk_bytes(info, snapshot->bytes)),
                  *word = qfs_shell_word(snapshot->name);
  g_autoptr(GString) shown = g_string_new(snapshot->is_automatic ? "(automatic)" : word);
  if (snapshot->is_damaged)
    g_string_append(shown, " (damaged)");
  if (snapshot->undo == QFS_UNDO_EXPIRING) {
    g_autofree char *deadline = local_time(snapshot->time_s + QFS_UNDO_S);
    g_string_append_printf(shown, " (expires %s)", deadline);
  }
  cli_table_add(table, time, size, shown->str);
}

static json_t *snapshot_json(const CliStoreInfo *info, const QfsSnapshotInfo *snapshot) {
  json_t *object = qfs_snapshot_info_json(snapshot);
  qfs_json_set_number(object, "disk_bytes", disk_bytes(info, snapshot->bytes));
  /* In the result of `restore`, the member "undo" is a name. */
  qfs_json_set_flag(object, "is_undo", snapshot->undo != QFS_UNDO_NONE);
  json_object_del(object, "undo");
  return object;
}

static int list(const CliHistory *history) {
  g_autoptr(CliStoreInfo) info = cli_history_measure(history);
  if (info == NULL)
    return CLI_FAILED;
  g_autoptr(json_t) snapshots = json_array();
  g_autoptr(CliTable) table = cli_table_new("time|>holds|name");
  for (guint i = 0; i < info->snapshots->len; i++) {
    json_array_append_new(snapshots, snapshot_json(info, cli_info_snapshot(info, i)));
    add_row(table, info, cli_info_snapshot(info, i));
  }
  g_autofree char *rows = cli_table_text(table),
                  *trash = cli_size_text(disk_bytes(info, info->history.trash_bytes));
  g_autoptr(GString) text = g_string_new(rows);
  if (info->history.trash_bytes > 0 && isatty(STDOUT_FILENO))
    g_string_append_printf(
        text, "The trash holds %s more; see 'quorumfs gc --history --dry-run'.\n", trash);
  g_autoptr(json_t) result = cli_json_result();
  json_object_set(result, "snapshots", snapshots);
  return cli_show(result, text->str);
}

/* Returns the errno value with which the change would fail, or 0. */
static int check_change(const CliHistory *history, const char *name, gboolean deletes) {
  g_autoptr(GError) error = NULL;
  if (!cli_job_check_permission(history->store, &error))
    return error->code;
  if (cli_history_has_snapshot(history, name))
    return deletes ? 0 : EEXIST;
  return deletes || errno != ENOENT ? errno : 0;
}

static int confirm_dry_deletion(const CliHistory *history, const char *name, json_t *result) {
  g_autoptr(CliStoreInfo) info = cli_history_measure(history);
  if (info == NULL)
    return CLI_FAILED;
  const QfsSnapshotInfo *snapshot = cli_info_find_snapshot(info, name);
  if (snapshot == NULL)
    return cli_history_fail(history, name, ESTALE);
  const gint64 bytes = disk_bytes(info, snapshot->bytes);
  g_autofree char *word = qfs_shell_word(name), *size = cli_size_text(bytes);
  qfs_json_set_number(result, "disk_bytes", bytes);
  return cli_confirm(result, "would delete snapshot %s, which holds %s\n", word, size);
}

static int change(const CliHistory *history, gboolean deletes, const char *name) {
  const int error = cli_run.dry_run ? check_change(history, name, deletes)
                                    : cli_history_change_snapshot(history, name, deletes);
  if (error == EEXIST)
    cli_refuse(cli_code(error), CLI_REASON_NAME_TAKEN,
               "snapshot: '%s' already exists; choose another name", name);
  else if (error == ENOENT)
    cli_fail(cli_code(error),
             "snapshot: no snapshot is named '%s'; see 'quorumfs snapshot list', or 'quorumfs gc "
             "--history' for automatic snapshots",
             name);
  else if (error != 0)
    cli_history_fail(history, name, error);
  if (error != 0)
    return CLI_FAILED;
  const char *done = deletes ? "deleted" : "created";
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_text(result, done, name);
  if (cli_run.dry_run && deletes)
    return confirm_dry_deletion(history, name, result);
  g_autofree char *word = qfs_shell_word(name);
  return cli_confirm(result, "%s snapshot %s\n", cli_run.dry_run ? "would create" : done, word);
}

/* Prints an error and returns FALSE unless `arguments` are an action and what it takes. */
static gboolean check_arguments(char **arguments) {
  static const char *const actions[] = {"create", "list", "delete", NULL};
  const char *action = arguments[0], *name = arguments[1];
  const gboolean lists = strcmp(action, "list") == 0;
  const gboolean creates_without_path =
      strcmp(action, "create") == 0 && g_strv_length(arguments) == 2;
  g_autofree char *mountpoint = creates_without_path ? cli_as_mountpoint(name) : NULL;
  g_autofree char *word = mountpoint != NULL ? qfs_shell_word(name) : NULL;
  if (!g_strv_contains(actions, action))
    cli_fail_unknown("snapshot", "action", action, actions, "use create, list or delete");
  else if (lists && g_strv_length(arguments) > 2)
    cli_fail(CLI_CODE_USAGE, "snapshot: too many arguments; use 'quorumfs snapshot list [PATH]'");
  else if (mountpoint != NULL)
    cli_fail(CLI_CODE_USAGE,
             "snapshot: %s is a mount point, but the first argument is the snapshot's name; use: "
             "quorumfs snapshot create NAME %s",
             word, word);
  else if (!lists &&
           (name == NULL || !qfs_name_is_valid(name, NULL) || !g_utf8_validate(name, -1, NULL)))
    cli_fail(CLI_CODE_USAGE,
             "snapshot: expected '%s NAME [PATH]', where NAME is a UTF-8 file name without '/'",
             action);
  else if (!lists && strcmp(action, "create") == 0 && qfs_snapshot_name_is_reserved(name))
    cli_fail(CLI_CODE_USAGE,
             "snapshot: the name '%s' is reserved, because --at gives it another "
             "meaning; choose another name",
             name);
  else
    return TRUE;
  return FALSE;
}

int cli_snapshot(int argc, char **argv) {
  static const CliUsage usage = {
      .arguments = "{create NAME | list | delete NAME} [PATH]",
      .summary = "Create, list or delete snapshots, which are read-only views of the whole store.",
      .description = "A snapshot that you create stays until you delete it. Its files are in\n"
                     ".quorumfs/snapshots/NAME at the top of the mount.\n\n" CLI_HELP_PATH,
      .min = 0,
      .max = 3,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, NULL, &status);
  if (arguments == NULL)
    return status;
  if (arguments[0] == NULL) {
    cli_fail(CLI_CODE_USAGE,
             "snapshot: missing action; use 'create NAME', 'list' or 'delete NAME'");
    return CLI_USAGE;
  }
  cli_move_path_to_end(arguments);
  if (!check_arguments(arguments))
    return CLI_USAGE;
  const gboolean lists = strcmp(arguments[0], "list") == 0,
                 deletes = strcmp(arguments[0], "delete") == 0;
  g_auto(CliHistory) history = {.command = "snapshot"};
  CliAccess access = CLI_HARMLESS;
  if (deletes)
    access = CLI_DISRUPTS;
  else if (lists)
    access = CLI_READS;
  status = cli_history_find_store(&history, arguments[lists ? 1 : 2], access);
  if (status == CLI_OK)
    status = cli_history_require_snapshots(&history);
  if (status != CLI_OK)
    return status;
  return lists ? list(&history) : change(&history, deletes, arguments[1]);
}
