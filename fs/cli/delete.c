/* delete.c - the `quorumfs delete` command, which deletes a key. */
#include "fs/cli/cli.h"

int cli_delete(int argc, char **argv) {
  g_autofree char *timestamp = NULL, *if_timestamp = NULL;
  gboolean json = FALSE, quiet = FALSE;
  const GOptionEntry entries[] = {
      {"timestamp", 't', 0, G_OPTION_ARG_FILENAME, &timestamp,
       "delete as of this timestamp, 0 to 2^64-1 (default: the store's clock)", "T"},
      {"if-timestamp", 'i', 0, G_OPTION_ARG_FILENAME, &if_timestamp,
       "only if the stored version has this timestamp (0: if there is none)", "T"},
      {"quiet", 'q', 0, G_OPTION_ARG_NONE, &quiet, "print nothing but errors", NULL},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print JSON, errors too", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH",
      .summary =
          "Deletes the key PATH, a path in the mount; deleting an absent key succeeds and is "
          "remembered.\n"
          "Prints 'applied', or 'superseded by T' when a version of the newer timestamp T is "
          "stored.\n"
          "With --if-timestamp it deletes only the version that you know: 'get --json PATH' tells "
          "its timestamp.\n"
          "Exit status: 0 a majority acknowledged, 1 not, 2 wrong usage, 3 the stored timestamp is "
          "another one.",
      .min = 1,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  const CliChange change = {.path = arguments[0],
                            .timestamp = timestamp,
                            .if_timestamp = if_timestamp,
                            .deletes = TRUE,
                            .json = json,
                            .quiet = quiet};
  return cli_rpc(&change);
}
