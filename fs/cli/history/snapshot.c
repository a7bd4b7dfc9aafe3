/* snapshot.c - the `quorumfs snapshot` command, which creates, lists and deletes snapshots. */
#include "fs/cli/history/history.h"
#include "fs/control/status/format.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "storage/record/record.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

static int list(const CliHistory *history, gboolean json) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_read_measured_status(history->store, parser);
  if (status == NULL)
    return cli_history_fail(history, "cannot read the status", EIO);
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots");
  g_autoptr(GString) table = g_string_new("time                       holds  name\n");
  for (guint i = 0; i < json_array_get_length(snapshots); i++) {
    JsonObject *snapshot = json_array_get_object_element(snapshots, i);
    const gint64 bytes = cli_number(snapshot, "bytes") * cli_number(status, "replicas");
    const char *name = json_object_get_string_member(snapshot, "name");
    g_autofree char *size = status_size_text((guint64)bytes);
    g_autofree char *shown = name != NULL ? qfs_shell_word(name) : g_strdup("(automatic)");
    json_object_set_int_member(snapshot, "disk_bytes", bytes);
    g_string_append_printf(table, "%s  %10s  %s%s", json_object_get_string_member(snapshot, "time"),
                           size, shown,
                           json_object_get_boolean_member(snapshot, "damaged") ? " (damaged)" : "");
    const char *expires = json_object_get_string_member_with_default(snapshot, "expires", NULL);
    if (expires != NULL)
      g_string_append_printf(table, " (expires %s)", expires);
    g_string_append_c(table, '\n');
  }
  g_autofree char *trash = status_size_text(
      (guint64)(cli_number(status, "trash_bytes") * cli_number(status, "replicas")));
  if (!json && cli_number(status, "trash_bytes") > 0 && isatty(STDOUT_FILENO))
    g_string_append_printf(
        table, "The trash holds %s more; see 'quorumfs gc --history --dry-run'.\n", trash);
  g_autoptr(JsonObject) result = cli_json_result("snapshot");
  json_object_set_array_member(result, "snapshots", json_array_ref(snapshots));
  return (json ? cli_print_json(result) : cli_print(qfs_printable(table->str))) ? CLI_OK
                                                                                : CLI_FAILED;
}

static int change(const CliHistory *history, gboolean deletes, const char *name, gboolean json) {
  const int error = cli_history_change_snapshot(history, name, deletes);
  if (error == EEXIST)
    cli_fail(cli_code(error), "snapshot: '%s' already exists; choose another name", name);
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
  g_autoptr(JsonObject) result = cli_json_result("snapshot");
  json_object_set_string_member(result, done, name);
  g_autofree char *word = qfs_shell_word(name),
                  *line = g_strdup_printf("%s snapshot %s\n", done, word);
  return (json ? cli_print_json(result) : cli_print(qfs_printable(line))) ? CLI_OK : CLI_FAILED;
}

/* Prints an error and returns FALSE unless `arguments` are an action and what it takes. */
static gboolean check_arguments(char **arguments) {
  static const char *const actions[] = {"create", "list", "delete", NULL};
  const char *action = arguments[0], *name = arguments[1];
  const gboolean lists = strcmp(action, "list") == 0;
  if (!g_strv_contains(actions, action))
    cli_fail_unknown("snapshot", "action", action, actions, "use create, list or delete");
  else if (lists && g_strv_length(arguments) > 2)
    cli_fail(CLI_CODE_USAGE, "snapshot: too many arguments; use 'quorumfs snapshot list [PATH]'");
  else if (!lists &&
           (name == NULL || !qfs_name_is_valid(name, NULL) || !g_utf8_validate(name, -1, NULL)))
    cli_fail(CLI_CODE_USAGE,
             "snapshot: expected '%s NAME [PATH]', where NAME is a UTF-8 file name without '/'",
             action);
  else
    return TRUE;
  return FALSE;
}

int cli_snapshot(int argc, char **argv) {
  gboolean json = FALSE;
  const GOptionEntry entries[] = {
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "{create NAME | list | delete NAME} [PATH]",
      .summary = "Create, list or delete snapshots, which are read-only views of the whole store.\n"
                 "A named snapshot stays until you delete it. Automatic snapshots expire, and so\n"
                 "do those that 'quorumfs restore' takes.",
      .description = CLI_HELP_PATH
      "\n"
      "The list shows the disk space of the replaced or deleted data that each snapshot\n"
      "holds. Several snapshots may hold the same data.\n"
      "\n"
      "The files of a snapshot are in .quorumfs/snapshots/NAME at the top of the mount.\n"
      "'quorumfs restore' and 'quorumfs undelete' bring them back.\n"
      "\n"
      "Exit status:\n"
      "  0  success\n"
      "  1  failure\n"
      "  2  usage error, or no store could be chosen",
      .min = 1,
      .max = 3,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  if (!check_arguments(arguments))
    return CLI_USAGE;
  const gboolean lists = strcmp(arguments[0], "list") == 0,
                 deletes = strcmp(arguments[0], "delete") == 0;
  g_auto(CliHistory) history = {.command = "snapshot"};
  status = cli_history_find_store(&history, arguments[lists ? 1 : 2],
                                  deletes ? CLI_DISRUPTS
                                  : lists ? CLI_READS
                                          : CLI_HARMLESS);
  if (status == CLI_OK)
    status = cli_history_require_snapshots(&history);
  if (status != CLI_OK)
    return status;
  return lists ? list(&history, json) : change(&history, deletes, arguments[1], json);
}
