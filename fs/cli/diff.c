/* diff.c - the `quorumfs diff` command, which prints the changes (diff.h) since a snapshot. */
#include "fs/cli/history/common/diff.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/when/when.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <string.h>

static const char *const kind_names[QFS_DIFF_KINDS] = {[QFS_DIFF_REMOVED] = "removed",
                                                       [QFS_DIFF_RENAMED] = "renamed",
                                                       [QFS_DIFF_ADDED] = "added",
                                                       [QFS_DIFF_CHANGED] = "changed",
                                                       [QFS_DIFF_ATTRIBUTES] = "attributes"};

static gboolean print_json(const CliHistory *history, const CliState *from, const CliState *to,
                           const GArray *changes) {
  g_autoptr(json_t) result = cli_json_result();
  json_t *list = json_array();
  qfs_json_set_text(result, "from", from->name);
  qfs_json_set_text(result, "to", to->kind != CLI_STATE_NOW ? to->name : NULL);
  json_object_set_new(result, "changes", list);
  for (guint i = 0; i < changes->len; i++) {
    const QfsDiffChange *change = &g_array_index(changes, QfsDiffChange, i);
    g_autofree char *old = g_build_filename(history->root, change->from, NULL),
                    *now = g_build_filename(history->root, change->to, NULL);
    json_t *object = json_object();
    qfs_json_set_text(object, "change", kind_names[change->kind]);
    qfs_json_set_text(object, "path", change->to != NULL ? now : old);
    if (change->kind == QFS_DIFF_RENAMED)
      qfs_json_set_text(object, "old_path", old);
    qfs_json_set_flag(object, "directory", change->is_directory);
    json_array_append_new(list, object);
  }
  return cli_show(result, NULL) == CLI_OK;
}

static gboolean print_text(const CliHistory *history, const GArray *changes) {
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < changes->len; i++) {
    const QfsDiffChange *change = &g_array_index(changes, QfsDiffChange, i);
    g_autofree char *old = cli_path_word(history->root, change->from, change->is_directory),
                    *now = cli_path_word(history->root, change->to, change->is_directory);
    g_string_append_printf(text, "%-10s ", kind_names[change->kind]);
    if (change->kind == QFS_DIFF_RENAMED)
      g_string_append_printf(text, "%s -> ", old);
    g_string_append_printf(text, "%s\n", change->to != NULL ? now : old);
  }
  return cli_print(text->str);
}

static int run(const CliHistory *history, const CliState *from, const CliState *to) {
  g_auto(CliFd) old = cli_state_open(history, from),
                now = old >= 0 ? cli_state_open(history, to) : -1;
  if (now < 0)
    return cli_history_fail_reading(history, (old < 0 ? from : to)->name, errno);
  g_auto(CliFile) before = cli_file_find(old, history->key),
                  after = cli_file_find(now, history->key);
  if (before.error == ENOENT && after.error == ENOENT)
    return cli_history_fail(history, history->path, ENOENT);
  int status;
  g_autoptr(GArray) changes =
      qfs_diff(history, (QfsDiffState){from->id, old}, (QfsDiffState){to->id, now}, &status);
  if (status != CLI_OK && changes->len == 0)
    return status;
  int error = cli_state_check(history, from, old);
  if (error != 0 || (error = cli_state_check(history, to, now)) != 0)
    return cli_history_fail_reading(history, history->path, error);
  return (cli_run.json ? print_json(history, from, to, changes) : print_text(history, changes))
             ? status
             : CLI_FAILED;
}

/* Returns TRUE if the last of `count` arguments is PATH. No snapshot has a slash in its name. */
static gboolean ends_with_path(gboolean follows_dashes, char **arguments, guint count) {
  return count == 3 || (count == 2 && (follows_dashes || cli_is_evident_path(arguments[1])));
}

/* Prints a usage error and returns TRUE if one of `whens` is a path. */
static gboolean refuse_misplaced_path(char **whens) {
  for (; *whens != NULL; whens++) {
    g_autofree char *mountpoint = cli_as_mountpoint(*whens);
    if (mountpoint == NULL && strchr(*whens, '/') == NULL)
      continue;
    g_autofree char *word = qfs_shell_word(*whens);
    cli_fail(CLI_CODE_USAGE,
             "diff: expected a time or the name of a snapshot, not a path; put the path after "
             "'--', as in: quorumfs diff 1h -- %s",
             word);
    return TRUE;
  }
  return FALSE;
}

int cli_diff(int argc, char **argv) {
  static const CliUsage usage = {
      .arguments = "FROM [TO] [PATH]",
      .summary = "List the files that were added, changed, removed or renamed between two\n"
                 "snapshots. TO defaults to now, and PATH to the whole store.",
      .description = "FROM and TO are each a WHEN.\n" CLI_HELP_WHEN
                     "PATH must contain '/', be '.', or follow '--' or TO.\n",
      .min = 1,
      .max = 3,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, NULL, &status);
  if (arguments == NULL)
    return status;
  const gboolean follows_dashes = g_str_equal(argv[argc - 2], "--");
  if (!follows_dashes)
    cli_move_path_to_end(arguments);
  const guint count = g_strv_length(arguments);
  g_autofree char *path = ends_with_path(follows_dashes, arguments, count)
                              ? g_steal_pointer(&arguments[count - 1])
                              : NULL;
  /* This comes first, because such a path is probably the store that the user wants to choose. */
  if (path == NULL && refuse_misplaced_path(arguments))
    return CLI_USAGE;
  g_auto(CliHistory) history = {.command = "diff"};
  status = path != NULL ? cli_history_find(&history, path, 0)
                        : cli_history_find_store(&history, NULL, CLI_READS);
  CliState states[2] = {{0}, arguments[1] != NULL ? (CliState){0} : *CLI_NOW};
  for (guint i = 0; status == CLI_OK && arguments[i] != NULL; i++)
    status = cli_state_resolve(&history, arguments[i], CLI_SCOPE_UNCHECKED, &states[i]);
  if (status == CLI_OK && states[0].kind == CLI_STATE_NOW) {
    cli_fail(CLI_CODE_USAGE, "diff: FROM must be an earlier state; only TO can be 'now'");
    return CLI_USAGE;
  }
  return status == CLI_OK ? run(&history, &states[0], &states[1]) : status;
}
