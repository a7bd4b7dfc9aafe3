/* arguments.h - parses the arguments of a command, and prints its help.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "cluster/settings.h"

/* The help text and the argument rules of one subcommand. */
typedef struct {
  const char *arguments;   /* Synopsis of the arguments, shown in the first line of the help. */
  const char *summary;     /* Help text shown before the list of options. */
  const char *description; /* Help text shown after the list of options; ends with a newline. */
  int min, max;            /* Minimum and maximum number of non-option arguments. */
  /* Set if the arguments form another command to run. Option parsing then stops at the first
   * non-option argument. */
  gboolean runs_command;
  gboolean is_ephemeral; /* The command mounts a temporary store. */
  gboolean takes_value;  /* An argument may be arbitrary text, even text that starts with '-'. */
  const char *too_many;  /* Hint appended to the error "too many arguments"; may be NULL. */
} CliUsage;

/* Parses argv using the options in `entries`, which may be NULL, and the common options of
 * cli_run.traits, which it stores in `cli_run`. Then starts the progress bar. Returns the
 * non-option arguments as a newly allocated, NULL-terminated array. Returns NULL after printing the
 * help, the version or an error; *out_status is then the exit status. */
char **cli_parse(int argc, char **argv, const CliUsage *usage, const GOptionEntry *entries,
                 int *out_status);
/* Parses the value `text` of a long option, unless that is NULL. Returns FALSE after printing an error. */
gboolean cli_parse_range(const char *option, const QfsRange *range, const char *text, guint64 *out);
/* Checks the values of --exclude, which may be NULL. Returns FALSE after printing an error. */
gboolean cli_check_excluded(char **patterns);
/* Returns TRUE if one of those patterns matches the single `name`. */
gboolean cli_is_excluded(char **patterns, const char *name);
/* A command that acts on a store takes its path first or last. At the end that its usage line does
 * not show, a word is a path only if it contains '/' or is "." or "..", which no other argument of
 * these commands can. This function returns TRUE for such a word. `word` may be NULL. */
gboolean cli_is_evident_path(const char *word);
/* Removes the last of two or more `arguments` and returns it, if it is evidently a path. Otherwise
 * returns NULL. The caller frees the result. */
char *cli_take_last_path(char **arguments);
/* Moves the first of `arguments` behind the others, if it is evidently a path. */
void cli_move_path_to_end(char **arguments);
/* Returns TRUE if the words after argv[0] include --json. This needs no valid arguments, so that
 * errors in them can be printed as JSON too. `entries` has the command's options, or is NULL. */
gboolean cli_asks_for_json(char **argv, const GOptionEntry *entries);
/* Prints the program version and the store schema version. Returns the exit status. */
int cli_print_version(void);
