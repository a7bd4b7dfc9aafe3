/* watch.c - the `quorumfs watch` command, which prints changes as they are acknowledged, or runs a command for
 * each, or for each burst. watching/watching.c does the work. */
#include "cluster/units.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/store_choice.h"
#include "fs/cli/watching/watching.h"

#include <string.h>

int cli_watch(int argc, char **argv) {
  g_autofree char *count = NULL, *command = NULL, *since = NULL, *debounce = NULL, *batch = NULL;
  g_auto(GStrv) excluded = NULL;
  const GOptionEntry entries[] = {
      {"count", 'n', 0, G_OPTION_ARG_FILENAME, &count, "exit after N changes", "N"},
      {"exec", 0, 0, G_OPTION_ARG_FILENAME, &command, "run a shell command for each change",
       "COMMAND"},
      {"batch", 0, 0, G_OPTION_ARG_FILENAME, &batch,
       "run or print at the start and after each burst", "DURATION"},
      {"exclude", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &excluded,
       "ignore matching names and all below them", "GLOB"},
      {"since", 0, 0, G_OPTION_ARG_FILENAME, &since,
       "resume after TOKEN, or start 'now'; fail at a gap", "TOKEN"},
      {"debounce", 0, 0, G_OPTION_ARG_FILENAME, &debounce,
       "merge a file's changes until it is quiet", "DURATION"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "[PATH]",
      .summary = "Print each change to PATH or below it. The default is the whole store.\n\n"
                 "  TIME TIMESTAMP put|attr|mkdir|symlink|mknod|delete KEY\n"
                 "  TIME TIMESTAMP rename|link KEY<tab>NEW-KEY\n"
                 "  TIME 0 lost N      (N changes were missed)",
      .description = "With --exec, $QUORUMFS_CHANGE and $QUORUMFS_PATH describe the change.\n"
                     "To reload a service, use --batch 500ms --exec ./reload.\n",
      .min = 0,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  guint64 left = G_MAXUINT64;
  if (count != NULL && !g_ascii_string_to_unsigned(count, 10, 1, G_MAXUINT64, &left, NULL)) {
    cli_fail(CLI_CODE_USAGE, "watch: --count %s: expected a positive integer", count);
    return CLI_USAGE;
  }
  if (command != NULL && *command == '\0') {
    cli_fail(CLI_CODE_USAGE, "watch: --exec: the command is empty");
    return CLI_USAGE;
  }
  if (batch != NULL && (since != NULL || debounce != NULL)) {
    cli_fail(CLI_CODE_USAGE, "watch: --batch cannot be combined with --since or --debounce");
    return CLI_USAGE;
  }
  if (!cli_check_excluded(excluded))
    return CLI_USAGE;
  const char *quiet = batch != NULL ? batch : debounce;
  guint64 quiet_ms = 0;
  if (!cli_parse_range(batch != NULL ? "batch" : "debounce", CLI_WATCH_QUIET_RANGE, quiet,
                       &quiet_ms))
    return CLI_USAGE;
  QfsEventsPosition position = {0};
  if (since != NULL && strcmp(since, "now") != 0 && !cli_watch_parse_token(since, &position)) {
    cli_fail(CLI_CODE_USAGE, "watch: --since %s: expected the token of a change, or 'now'", since);
    return CLI_USAGE;
  }
  g_autofree char *watched = cli_choose_mount("watch", arguments[0], CLI_READS);
  if (watched == NULL)
    return CLI_USAGE;
  return cli_watch_run(&(CliWatchOptions){.path = watched,
                                          .excluded = excluded,
                                          .command = command,
                                          .quiet_ms = quiet_ms,
                                          .debounces = debounce != NULL,
                                          .batches = batch != NULL,
                                          .resumes = since != NULL,
                                          .prints_first_token = g_strcmp0(since, "now") == 0,
                                          .position = position,
                                          .count = left});
}
