/* choice.h - lets a user at a terminal run one of the commands that an undo command has offered.
 *
 * A command asks only in the foreground, if all three standard streams are terminals, and without
 * --json and --quiet. Threading: only the main thread may call these functions.
 */
#pragma once

#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"

gboolean cli_choice_is_possible(void);
/* Remembers the running command with `--at at` as the offer `number`. The number 1 starts a new list. */
void cli_choice_add(const CliHistory *history, const char *at, guint number);
/* Appends an escaped line about `version` to `text`: the target of a link, or the first line of a text
 * file that differs from `live`, which need not exist. Compares at most the first MiB. */
void cli_choice_append_preview(GString *text, const CliFile *version, const CliFile *live);
/* If cli_fail_ambiguous has printed offers since the last call, waits for a choice, runs it and
 * returns its exit status. Without a choice, returns `status`. No file of the store may be open. */
int cli_choice_run(int status);
