/* mount_users.h - which processes keep a mount in use.
 *
 * Reads /proc only, never a path inside the mount, so that a silent daemon cannot hold it up. A
 * process of another user is seen by root alone. One thread at a time.
 */
#pragma once

#include <glib.h>
#include <signal.h>

G_BEGIN_DECLS

/* Who has files open, works or maps files in the mount with the device number 0:`minor`, such as
 * "process 123 (bash, in /home/me/kv/src)"; several with commas, at most five. NULL: nobody is
 * seen. Newly allocated. */
char *qfs_mount_users(guint minor);

/* Asks each 'quorumfs watch' in the mount to end, by QFS_WATCH_END, if nobody else uses the mount.
 * FALSE: somebody does, or nobody was asked. */
gboolean qfs_mount_end_watchers(guint minor);
#define QFS_WATCH_END SIGUSR1

/* As qfs_mount_users, of the mount that the daemon `pid` serves, also where it was detached (umount
 * -l) and nobody sees it. NULL on kernels, too, that do not tell which connection a daemon has. */
char *qfs_mount_users_of(int pid);

/* A process whose mount namespace has the mount of `source` while this one's has not; 0: none is
 * seen. *out_path (newly allocated): where it is mounted there. The device number alone does not
 * tell: once a mount is gone the next one gets it. */
int qfs_mount_elsewhere(guint minor, const char *source, char **out_path);

G_END_DECLS
