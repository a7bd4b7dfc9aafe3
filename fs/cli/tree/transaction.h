/* transaction.h - runs entries as one transaction. */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/cli/input/entry.h"

/* Checks the limits that do not depend on the store. Prints an error and returns FALSE if the entries
 * exceed one. */
gboolean cli_txn_check_limits(const GPtrArray *entries);
/* Runs `entries`, which are all of values, below the directory `top`, and prints the outcome. The missing
 * parents of puts are created first. `path` names `top` in messages. Returns the exit status. */
int cli_txn_run(const CliPath *top, const char *path, const GPtrArray *entries);
/* Like cli_txn_run for the entries of several transactions. It makes one attempt, which follows no link and
 * creates no directory. Any result but CLI_OK and CLI_UNKNOWN means that nothing has changed. */
int cli_txn_run_joined(const CliPath *top, const char *path, const GPtrArray *entries);

/* The function `admit` of a CliReading for a transaction. */
gboolean cli_txn_admit(const GPtrArray *entries);
/* Checks the entries, creates the directories that they name, and passes the rest to cli_txn_run. */
int cli_txn_submit(CliPath *top, const char *path, int top_mode, const GPtrArray *entries);
