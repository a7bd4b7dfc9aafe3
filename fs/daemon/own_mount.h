/* own_mount.h - the mount that this process serves, told from whatever else is mounted at its place
 * later.
 *
 * A mount can be detached while files in it are open, and another one can take its place. So a path
 * does not name it, and its device number alone does not either: the next mount gets it once this
 * one has ended. Both together do, as long as the connection to the kernel is up.
 *
 * Any thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef struct {
  guint minor; /* of its device number; 0: there is no mount */
  int device;  /* descriptor of /dev/fuse, borrowed; may be closed by now */
} QfsOwnMount;

/* What was mounted on `path` (absolute, symlinks resolved) a moment ago. */
QfsOwnMount qfs_own_mount_at(const char *path, int device);

/* Does `path`, a link in /proc, lead into the mount of this device number? Asks no daemon. */
gboolean qfs_is_on_device(const char *path, guint minor);

/* A descriptor of the mount's root; -1: another one or none is at `path`. Asks the daemon
 * nothing. */
int qfs_own_mount_open(const QfsOwnMount *own, const char *path);

/* Detaches the mount that qfs_own_mount_open gave, whoever uses it, and closes `root`. The
 * connection may have ended. */
gboolean qfs_own_mount_detach(int root, const char *path, GError **error);

G_END_DECLS
