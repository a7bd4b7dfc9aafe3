/* refusal.h - the reasons for which a command refuses something on purpose.
 *
 * An error's code gives its broad category. Its reason names the documented rule that stands in the
 * way, so that a script can recognize a refusal without reading the message. error.c
 * maps each reason to its JSON string, and the man page lists those under ERRORS.
 *
 * Threading: as for cli_fail.
 */
#pragma once

#include "fs/cli/common/cli.h"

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
/* Like cli_fail. The JSON object also contains `reason`. */
void cli_refuse(CliCode code, CliReason reason, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Like cli_refuse, with CLI_CODE_AMBIGUOUS. The JSON object also contains `choices`. In text, the
 * message is followed by `lines`, which are not escaped. */
void cli_fail_ambiguous(CliReason reason, const char *message, json_t *choices, const char *lines);
