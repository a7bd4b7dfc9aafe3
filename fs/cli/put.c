/* put.c - the `quorumfs put` command, which stores a value. */
#include "fs/cli/cli.h"

#include <string.h>

int cli_put(int argc, char **argv) {
  g_autofree char *timestamp = NULL, *if_timestamp = NULL;
  gboolean json = FALSE, quiet = FALSE;
  const GOptionEntry entries[] = {
      {"timestamp", 't', 0, G_OPTION_ARG_FILENAME, &timestamp,
       "store under this timestamp, 0 to 2^64-1 (default: the store's clock)", "T"},
      {"if-timestamp", 'i', 0, G_OPTION_ARG_FILENAME, &if_timestamp,
       "only if the stored version has this timestamp (0: if there is none)", "T"},
      {"quiet", 'q', 0, G_OPTION_ARG_NONE, &quiet, "print nothing but errors", NULL},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print JSON, errors too", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH VALUE|-",
      .summary = "Stores VALUE (with '-': all of standard input) as the value of the key PATH, a "
                 "path in the "
                 "mount.\n"
                 "Missing parent directories are made, and symbolic links followed; modes are "
                 "those of '>' and mkdir(1). The value is replaced in one step, whatever "
                 "its size.\n"
                 "Prints 'applied', or 'superseded by T' when a version of the newer timestamp T "
                 "is stored.\n"
                 "With --if-timestamp, compare-and-swap: fails when the stored timestamp differs\n"
                 "('getfattr -n user.quorumfs.timestamp PATH' tells it).\n"
                 "Exit status: 0 a majority acknowledged, 1 not, 2 wrong usage, 3 the stored "
                 "timestamp is another one.",
      .min = 2,
      .max = 2,
      .takes_value = TRUE,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  const CliChange change = {.path = arguments[0],
                            .timestamp = timestamp,
                            .if_timestamp = if_timestamp,
                            .value = strcmp(arguments[1], "-") == 0 ? NULL : arguments[1],
                            .json = json,
                            .quiet = quiet};
  return cli_rpc(&change);
}
