/* child.h - code for subcommands that run the user's command and stand in for it: they pass signals
 * on to it, and end as it did.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include <glib.h>
#include <signal.h>

/* The exit status if the subcommand itself fails, as for env(1) and timeout(1). */
enum { CLI_CHILD_NOT_STARTED = 125 };

/* Makes process 1 of a PID namespace, for which the kernel discards signals without a handler, exit at
 * the signals of cli_child_is_stop_signal. Has no effect on any other process. */
void cli_child_obey_signals_as_init(void);

/* Returns TRUE for SIGHUP, SIGINT, SIGQUIT and SIGTERM, by which a process is asked to end. */
gboolean cli_child_is_stop_signal(int number);

/* Has the calling child process signalled when `parent` dies: with SIGTERM, or with SIGKILL if the command
 * is going to ignore that. */
void cli_child_end_with_parent(pid_t parent);

/* Blocks SIGCHLD and the signals that are passed on, and stores that set for sigwaitinfo(2). A signal that
 * this program's caller ignores is not passed on. */
void cli_child_block_signals(sigset_t *out_blocked);

/* Returns TRUE if the terminal sent this signal, so that the whole process group has received it. */
gboolean cli_child_is_from_terminal(const siginfo_t *info);

/* Executes the NULL-terminated `command` with the state that this program inherited. On failure, prints
 * an error and exits with 127 if the command was not found, and otherwise with 126. */
G_GNUC_NORETURN void cli_child_execute(char **command);

/* Returns the exit status for the command's wait status. If a signal killed the command, this
 * process dies by the same signal instead, because only that makes a shell stop a loop at Ctrl-C. */
int cli_child_end_like(int status);
