/* error.h - prints the errors and warnings of the commands.
 *
 * Each goes to standard error as one line, "quorumfs: ...", or with --json as an object. An error's code gives
 * its broad category. Its reason names the documented rule that stands in the way, so that a script can
 * recognize a refusal without reading the message. The man page lists both under ERRORS.
 *
 * Threading: any thread may print an error.
 */
#pragma once

#include "fs/cli/client/failure.h"
#include "fs/util/exit_status.h"
#include "fs/util/json_text.h"

/* Prints an error to standard error as one line: "quorumfs: " and the message, with control
 * characters escaped. If cli_parse has seen --json, the line is a JSON object with the members
 * "code" and "message" instead. For a documented refusal, use cli_refuse . */
void cli_fail(CliCode code, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Like cli_fail. The JSON object also contains `reason`. */
void cli_refuse(CliCode code, CliReason reason, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Like cli_refuse, with CLI_CODE_AMBIGUOUS. The JSON object also contains `choices`. In text, the
 * message is followed by `lines`, which are not escaped. */
void cli_fail_ambiguous(CliReason reason, const char *message, json_t *choices, const char *lines);
/* Like cli_fail, for a failed --if-timestamp condition. The JSON object also contains
 * `timestamp`, which is the stored timestamp, or "0" if the key does not exist, and `key` unless
 * that is NULL. */
void cli_fail_conflict(const char *key, const char *timestamp, const char *format, ...)
    G_GNUC_PRINTF(3, 4);
/* Prints the usage error for an unknown `word`. The message suggests the most similar of the
 * NULL-terminated `candidates`. If no candidate is close, the message gives `hint` (which may be
 * NULL) and refers to the help.
 *
 * `kind` says what the word should have been, such as "option". `command` is NULL for the
 * arguments of the program itself. Options are listed in `candidates` by their long names,
 * without dashes.
 */
void cli_fail_unknown(const char *command, const char *kind, const char *word,
                      const char *const *candidates, const char *hint);
/* Prints an error as cli_fail does, with the generic category CLI_CODE_FAILED. */
void cli_error(const char *format, ...) G_GNUC_PRINTF(1, 2);
/* Like cli_fail, with CLI_CODE_WARNING. */
void cli_warn(const char *format, ...) G_GNUC_PRINTF(1, 2);
/* Prints a remark about the command's work as cli_fail does, with CLI_CODE_WARNING. Unlike a
 * warning about a problem, it is suppressed by --quiet. */
void cli_note(const char *format, ...) G_GNUC_PRINTF(1, 2);
/* Reports that `command` has automatically chosen the store at `mountpoint`. This prints a note
 * or, with --json, adds the member "mountpoint" to all later JSON results and errors. */
void cli_announce_mount(const char *command, const char *mountpoint);
/* Returns the exit status of the program for a command that has returned `status`. CLI_FAILED
 * becomes CLI_USAGE if an error with CLI_CODE_USAGE or CLI_CODE_OUTSIDE was printed since the last call. */
int cli_exit_status(int status);

/* Prints an error of the client. Returns CLI_UNKNOWN if a change may have been applied, and otherwise
 * CLI_FAILED. */
int cli_report(const GError *error);
/* Likewise for an error without a subject, whose message gets the prefix "SUBJECT: ". */
int cli_report_for(const char *subject, const GError *error);
/* Prints the error that cli_set_errno makes of these arguments, and returns CLI_FAILED. */
int cli_fail_errno(const char *subject, int number, const char *explanation);
