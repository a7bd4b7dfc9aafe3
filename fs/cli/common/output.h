/* output.h - the output convention that all commands follow. The man page states it under
 * CONVENTIONS, and tests/mount/commands/test_conventions.sh checks it for every command.
 *
 * A command builds its result both as JSON and as text, and passes both to cli_show or cli_confirm,
 * which apply --json and --quiet. Errors are printed by the functions in cli.h.
 *
 * Errors: a function that returns an exit status or FALSE has printed its error.
 *
 * Threading: any thread may print and set the progress. Only the main thread may change `cli_run`,
 * and start or stop the progress bar.
 */
#pragma once

#include "fs/util/json_text.h"

#include <glib.h>

/* What a command does, as the table in main.c declares it. cli_parse derives the common options
 * from this. */
typedef enum {
  CLI_HAS_RESULT = 1 << 0, /* It has --json. */
  CLI_CHANGES = 1 << 1,    /* It can change something, and has --quiet. */
  CLI_DISCARDS = 1 << 2,   /* It can discard data, and has --dry-run. */
  /* Another program may set its pace, so it has no progress bar unless it asks for one. */
  CLI_STREAMS = 1 << 3,
} CliTraits;

/* The command that this process runs. */
typedef struct {
  const char *command; /* NULL until the command is known. */
  CliTraits traits;
  gboolean json, quiet, dry_run; /* The common options. */
  const char *mountpoint;        /* If not NULL, every JSON object gets this member. */
  /* If not NULL, nothing is printed. This object gets the members of a result, and errors in "errors". */
  json_t *reply;
  guint offers; /* The number of choices that cli_fail_ambiguous has just printed. */
} CliRun;
extern CliRun cli_run;

/* ---- Results ---- */

/* Returns a new object with the member "command" and, in a dry run, "dry_run". */
json_t *cli_json_result(void);
/* Serializes `object` as one newly allocated line of JSON. */
char *cli_json_line(json_t *object);
/* Prints the answer to a query: `result` with --json, and otherwise `text`. The one that is not
 * printed may be NULL. Returns the exit status. */
int cli_show(json_t *result, const char *text);
/* Like cli_show, for the confirmation of a change, which --quiet suppresses. */
int cli_confirm(json_t *result, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Writes `text` to standard output, with its control characters masked, and flushes it. */
gboolean cli_print(const char *text);

/* ---- Terminals ---- */

/* Returns TRUE if standard output is a terminal with colours, and NO_COLOR is unset or empty. */
gboolean cli_has_colour(void);
/* Like cli_print, in the style with the SGR parameters `style`, such as "32", if cli_has_colour. */
gboolean cli_print_styled(const char *style, const char *text);
/* Formats seconds since 1970 for standard output: as local time with its offset on a terminal, and
 * otherwise in UTC. --at accepts both forms. The caller frees the result. */
char *cli_time_text(gint64 time_s);
/* Like cli_time_text, for a time in the form 2026-12-18T10:00:00Z. Any other text is copied. */
char *cli_local_time(const char *text);
/* Returns a copy of the report or message `text` for the descriptor `fd`. On a terminal, the times
 * that it states become local. Paths, names and suggested commands are left as they are. */
char *cli_local_times(const char *text, int fd);

/* ---- Tables (table.c) ---- */

typedef struct CliTable CliTable;
/* Creates a table from its lower-case headings, which are separated by '|'. A heading that starts
 * with '>' belongs to a column of numbers or sizes, which is aligned to the right. */
CliTable *cli_table_new(const char *headings);
/* Adds a row, given as one string for each column. Only the last one may be other than ASCII. */
void cli_table_add(CliTable *table, ...);
/* Returns the newly allocated lines of the table, starting with the headings. */
char *cli_table_text(const CliTable *table);
void cli_table_free(CliTable *table);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliTable, cli_table_free)
/* Returns a newly allocated size such as "1.5 MiB", or "-" if `bytes` is negative. */
char *cli_size_text(gint64 bytes);

/* ---- The progress bar (progress.c) ---- */

/* Starts or stops the thread that draws the bar, which must not run across the fork of a daemon.
 * The bar appears two seconds after the first start, if standard error is a terminal and the
 * command has neither --quiet, --json nor CLI_STREAMS. Stopping erases it. */
void cli_progress_run(gboolean runs);
/* Starts the bar for a command with CLI_STREAMS, if the value passes through `fd` and that is a
 * regular file. `fd` is -1 if there is no stream. */
void cli_progress_run_for(int fd);
/* Says that `done` of `total` units of work are finished. While the total is 0, as it is at first,
 * the bar shows only that the command is working. */
void cli_progress_set(guint64 done, guint64 total);
/* Erases the bar, and keeps it away until a second after cli_progress_resume, so that a line can be printed. */
void cli_progress_suspend(void);
void cli_progress_resume(void);
