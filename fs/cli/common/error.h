/* error.h - prints the errors and warnings of the commands.
 *
 * Each goes to standard error as one line, "quorumfs: ...", or with --json as an object. An error's code gives
 * its broad category. Its reason names the documented rule that stands in the way, so that a script can
 * recognize a refusal without reading the message. The man page lists both under ERRORS.
 *
 * Threading: any thread may print an error.
 */
#pragma once

#include "fs/util/exit_status.h"
#include "fs/util/json_text.h"

/* Error categories that scripts see with --json. error.c maps each category to its JSON string. */
typedef enum {
  CLI_CODE_FAILED, /* An error that fits no other category. */
  CLI_CODE_USAGE,
  CLI_CODE_OUTSIDE,     /* A path that the user gave is not in a store. */
  CLI_CODE_NOT_MOUNTED, /* The store has been unmounted, or cannot be reached by this path. */
  CLI_CODE_NO_ANSWER,   /* The daemon does not respond. */
  CLI_CODE_NOT_A_KEY,   /* The path cannot hold a value (a directory, for example). */
  CLI_CODE_NOT_FOUND,
  CLI_CODE_CONFLICT,  /* The stored timestamp differs from the one given with --if-timestamp. */
  CLI_CODE_AMBIGUOUS, /* The user must choose among several moments or versions. */
  CLI_CODE_NO_QUORUM,
  CLI_CODE_TIMEOUT, /* The request timed out, and its outcome is unknown. */
  CLI_CODE_BLOCKED, /* A background job is blocked and will resume automatically. */
  CLI_CODE_BUSY,
  CLI_CODE_DENIED,
  CLI_CODE_NO_SPACE,
  CLI_CODE_TOO_LARGE,
  CLI_CODE_OVERFLOW,
  CLI_CODE_TOO_OLD, /* The changes after a token of `watch` are not all available. */
  CLI_CODE_IO,
  CLI_CODE_UNSUPPORTED, /* The store's engine does not support the command. */
  CLI_CODE_WARNING,     /* Not an error: the command continues. */
} CliCode;
CliCode cli_code(int error); /* Returns the error category of the errno value `error`. */

typedef enum {
  CLI_REASON_NONE, /* The error is no documented refusal, and has no member "reason". */
  CLI_REASON_INVALID_KEY,
  CLI_REASON_WRONG_TYPE,
  CLI_REASON_NOT_EMPTY,
  CLI_REASON_HARD_LINK,
  CLI_REASON_INNER_MOUNT,
  CLI_REASON_UNTRUSTED_LINK,
  CLI_REASON_LATER_DELETION,
  CLI_REASON_EXPIRING_KEY,
  CLI_REASON_EXPIRED,
  CLI_REASON_TRANSACTION_LIMIT,
  CLI_REASON_EMPTY_SOURCE,
  CLI_REASON_NESTED_TREES,
  CLI_REASON_WOULD_EXPOSE,
  CLI_REASON_NO_VERSION,
  CLI_REASON_SEVERAL_VERSIONS,
  CLI_REASON_NOTHING_MISSING,
  CLI_REASON_NAME_TAKEN,
  CLI_REASON_DATABASE_JOURNAL,
  CLI_REASON_TARGET_DIFFERS,
} CliReason;

/* Returns the reason for which the store refuses a key with the errno value `error`, or
 * CLI_REASON_NONE. */
CliReason cli_reason(int error);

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
