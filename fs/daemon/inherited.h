/* inherited.h - makes the program independent of the state that it inherits across execve(2).
 *
 * A caller may ignore or block signals, close the standard descriptors, leave other descriptors
 * open, or lower its stack limit. This module records that state, replaces it with a known one, and
 * restores it for a command that runs on the caller's behalf. For the limits of the daemon, see
 * process_limits.h.
 *
 * Errors: every step is best effort, and none is reported.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include <glib.h>

/* Unblocks all signals, makes child processes waitable, gives new threads a fixed stack size, and
 * opens /dev/null on closed standard descriptors. Call this first in main. `argv` must stay valid. */
void qfs_inherited_reset(char **argv);

/* Ignores exactly those standard signals that the caller ignores, except SIGCHLD. Call this in a child
 * process, just before it executes the caller's command. */
void qfs_inherited_restore_dispositions(void);
/* Like qfs_inherited_restore_dispositions, but also restores the caller's signal mask and its closed
 * standard descriptors. */
void qfs_inherited_restore(void);

/* Gives up all of the caller's descriptors except standard error, and with them its locks and
 * pipes. A path such as /dev/fd/3 in the program's arguments keeps leading to the same file. Call
 * this at most once, after the files that the options name have been opened. */
void qfs_inherited_close_descriptors(void);

/* Returns TRUE if the caller ignores the standard signal `number`, as nohup(1) does with SIGHUP, and a
 * script with SIGINT for its background jobs. */
gboolean qfs_inherited_ignores(int number);
