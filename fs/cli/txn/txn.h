/* txn.h - runs entries as one transaction. */
#pragma once

#include "fs/cli/txn/entry.h"

/* Checks the limits that do not depend on the store. Prints an error and returns FALSE if the entries
 * exceed one. */
gboolean cli_txn_check_limits(const GPtrArray *entries);
/* Runs `entries`, which are all of values, below the directory `top`, and prints the outcome. The missing
 * parents of puts are created first. `path` names `top` in messages. Returns the exit status. */
int cli_txn_run(const CliPath *top, const char *path, const GPtrArray *entries);
