/* mount_users.h - finds the processes that keep a mount busy.
 *
 * These functions read only /proc and never a path inside the mount, so an unresponsive daemon
 * cannot block them. Only root can see the processes of other users. A process that cannot be
 * inspected is skipped without an error.
 *
 * Threading: only one thread at a time may call these functions.
 */
#pragma once

#include <glib.h>
#include <signal.h>

/* Describes up to five processes that have an open file, a working directory or a memory mapping
 * in the mount with the device number 0:`minor`. Returns a newly allocated, comma-separated list
 * of items such as "process 123 (bash, in /home/me/kv/src)", or NULL if no such process is
 * visible. */
char *qfs_mount_users(guint minor);

/* Sends the signal QFS_WATCH_END to every `quorumfs watch` or `sync` process that uses the mount with the
 * device number 0:`minor`, provided that no other process uses that mount. Returns FALSE if
 * another process uses the mount, if there is no watch process, or if one could not be signaled. */
gboolean qfs_mount_end_watchers(guint minor);
#define QFS_WATCH_END SIGUSR1

/* Like qfs_mount_users, for the mount that the daemon `pid` serves. This also works after the
 * mount was detached (umount -l). Returns NULL on kernels that do not expose a daemon's FUSE
 * connection number. */
char *qfs_mount_users_of(int pid);

/* Finds a process in another mount namespace that still has a mount which was unmounted in this
 * namespace. Returns the PID and stores the newly allocated mount point in *out_path, or returns
 * 0 if no such process is visible. The mount is matched by both `minor` and `source`, because
 * the kernel reuses the device number of a mount that is gone. */
int qfs_mount_elsewhere(guint minor, const char *source, char **out_path);
