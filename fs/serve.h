/* serve.h - the main routine of the daemon.
 *
 * The daemon opens the store, mounts it, serves requests until it is unmounted or receives a
 * termination signal, and then shuts everything down in the right order.
 *
 * Errors: startup errors are reported through daemon.h and result in a nonzero exit status.
 *
 * Threading: call these functions from the main thread only. A process may call qfs_serve only
 * once.
 */
#pragma once

#include "fs/daemon/daemon.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"

/* Mounts the store described by `options` on `point`, both of which must have been validated.
 * Reports the outcome of the startup through `daemon`, blocks until the store is unmounted, and
 * returns the exit status. A failed startup removes any mount point that it created. */
int qfs_serve(QfsOptions *options, QfsMountpoint *point, QfsDaemon *daemon, gboolean quiet);

/* Runs qfs_serve in quiet mode, in a child process that exits when this process does. Returns
 * the exit status of the startup. *out_child receives the child's PID, or 0 if no child was
 * started. */
int qfs_serve_in_child(QfsOptions *options, QfsMountpoint *point, QfsDaemon daemon,
                       pid_t *out_child);

/* Returns the newly allocated message that the user sees after mounting. Its first line is
 * `what`, such as "mounted", followed by the mount point. The second line names the store and
 * says whether it is new, and the third gives the command to unmount. */
char *qfs_serve_describe(const char *what, const char *mountpoint, const char *store,
                         gboolean is_new);
