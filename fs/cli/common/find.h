/* find.h - the functions of client/path.h, for a command that only prints their errors.
 *
 * Errors: a function that returns NULL or FALSE has printed its error.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/cli/client/path.h"

CliPath *cli_resolve(const char *path, CliPathFlags flags);
/* Checks a path that will be opened by name and changed. */
gboolean cli_check_links(const char *path);
CliPath *cli_find(const char *path, CliPathFlags flags);
/* Like cli_find, but also fails for the mount point, which cannot hold a value. */
CliPath *cli_find_key(const char *path, CliPathFlags flags);
/* Finds the directory `path`, which need not exist, for a command that changes keys below it. */
CliPath *cli_find_top(const char *path);
/* Prints an error and returns TRUE if cli_key_check_reserved fails. */
gboolean cli_refuse_reserved(const char *path, const char *key);
/* Like cli_probe_check_responsive. `command` begins the message. */
gboolean cli_check_responsive(const char *command, const char *path);
