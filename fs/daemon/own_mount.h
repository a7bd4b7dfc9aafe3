/* own_mount.h - distinguishes the mount that this process serves from any later mount at the
 * same path.
 *
 * A mount can be detached while its files are open, and another mount can then take its path.
 * The path alone therefore does not identify a mount. Neither does the device number, which the
 * kernel reuses after the mount has ended. Together they do identify it, as long as the FUSE
 * connection is up.
 *
 * Errors: errors are in the domain QFS_MOUNTPOINT_ERROR.
 *
 * Threading: any thread may call these functions.
 */
#pragma once

#include <glib.h>

typedef struct {
  guint minor; /* Minor device number of the mount; 0 if there is no mount. */
  int device;  /* Borrowed descriptor of /dev/fuse, which may have been closed since. */
} QfsOwnMount;

/* Returns the identity of the mount that this process has just made at `path`. `device` is the
 * mount's descriptor of /dev/fuse. The path must be absolute, with symbolic links resolved. */
QfsOwnMount qfs_own_mount_at(const char *path, int device);

/* Returns TRUE if `path`, a link in /proc, points into the mount with the device number
 * 0:`minor`. No request is sent to a daemon. */
gboolean qfs_is_on_device(const char *path, guint minor);

/* Opens the root of this process's mount and returns the descriptor. Returns -1 if `path` now
 * holds a different mount or none. No request is sent to the daemon. */
int qfs_own_mount_open(const QfsOwnMount *own, const char *path);

/* Lazily unmounts this process's mount at `path`, even if it is in use, and closes `root`, the
 * descriptor that qfs_own_mount_open returned. The FUSE connection may already have ended. */
gboolean qfs_own_mount_detach(int root, const char *path, GError **error);
