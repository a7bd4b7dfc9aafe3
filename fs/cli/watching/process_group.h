/* process_group.h - runs a command in a process group of its own, which ends with this process.
 *
 * Threading: call this function from the main thread of a process that has no other children.
 */
#pragma once

#include <glib.h>

/* Runs the shell command in `directory` with the environment `env`, either of which is inherited if it is NULL,
 * and waits for it. It has no standard input, but a command that prompts at the terminal gets the terminal until it ends.
 *
 * If SIGHUP, SIGINT, SIGQUIT or SIGTERM arrives and is not ignored, passes it to the group, waits
 * for all members, and dies by that signal. Ctrl-Z suspends both.
 *
 * Returns FALSE with a G_SPAWN_ERROR or G_SPAWN_EXIT_ERROR unless the command exits with 0. */
gboolean cli_process_group_run(const char *command, const char *directory, char **env,
                               GError **error);
