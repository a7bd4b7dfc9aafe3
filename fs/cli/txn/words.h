/* words.h - parses the steps that `txn` is given as arguments. */
#pragma once

#include "fs/cli/input/entry.h"

/* Adds the entries of the steps of `txn` in `words`. Returns an exit status. */
int cli_parse_steps(char **words, GPtrArray *entries);
