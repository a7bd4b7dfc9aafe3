/* many.h - `quorumfs get --json` of several paths or of trees. */
#pragma once

#include <glib.h>

/* Prints a line for each of the `paths`, and with `is_recursive` for each key below them. `when` selects
 * an earlier state, or is NULL. Returns the exit status. */
int cli_get_many(char **paths, gboolean is_recursive, const char *when);
