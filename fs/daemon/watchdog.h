/* watchdog.h - ends the kernel's side of a mount whose daemon was killed.
 *
 * A daemon killed in the middle of telling the kernel to forget a name has a thread that waits in
 * the kernel for a directory's lock; the lock's holder waits for the dead daemon; and that thread
 * keeps /dev/fuse open, so the kernel never ends the connection by itself: everyone in the mount
 * would hang, unkillable. The way out is the connection's "abort" file, on the fusectl file system
 * (mounted or, as root, without being mounted). Nothing here looks at a path inside a mount, so
 * nothing here can hang itself.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

/* A process that waits for the end of the thread that started it. At once, whatever ended the
 * daemon, it then ends the connection of its mount, and gives its port back; after an orderly
 * unmount it has nothing to do. It holds no other file open, and ends with its parent. */
typedef struct {
  pid_t process; /* <= 0: there is none */
  int channel;
} QfsWatcher;

/* Call from the main thread, before there are others and before anything of the store is open: a
 * process that is forked keeps what is mapped then, and with it the disk of a node in use. */
QfsWatcher qfs_rescue_start(void);

/* Names the mount, by its minor device number, and the socket at which the daemon listens, -1:
 * none. FALSE: not possible here (no rights to the abort file), and the watcher has ended. */
gboolean qfs_rescue_watch(QfsWatcher *watcher, guint minor, int listens_at);

/* Frees every mount whose daemon is dying: for watchers that were killed too. Called by mount and
 * umount before they look at any mountpoint. Without the rights it does nothing. */
void qfs_rescue_mounts(void);
