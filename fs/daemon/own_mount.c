/* own_mount.c - identifies and detaches the mount that this process serves. See own_mount.h. */
#include "fs/daemon/own_mount.h"

#include "fs/daemon/mountpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define DEV_FUSE makedev(10, 229) /* The device number of /dev/fuse is fixed on Linux. */

QfsOwnMount qfs_own_mount_at(const char *path, int device) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  return (QfsOwnMount){.minor = qfs_mount_is_ours(mount) ? mount->minor : 0, .device = device};
}

gboolean qfs_is_on_device(const char *path, guint minor) {
  struct statx st;
  return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_TYPE, &st) == 0 &&
         st.stx_dev_major == 0 && st.stx_dev_minor == minor;
}

/* Returns TRUE if the FUSE connection is still up. The descriptor is first checked to be
 * /dev/fuse, because its number may have been reused for another file. */
static gboolean is_connected(const QfsOwnMount *own) {
  struct pollfd poll_fd = {.fd = own->device};
  struct stat st;
  return own->minor != 0 && fstat(own->device, &st) == 0 && S_ISCHR(st.st_mode) &&
         st.st_rdev == DEV_FUSE && poll(&poll_fd, 1, 0) == 0;
}

int qfs_own_mount_open(const QfsOwnMount *own, const char *path) {
  const int root = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
  if (root < 0)
    return -1;
  g_autoptr(QfsMount) mount = qfs_mounts_find_of(root);
  /* The connection must be checked after `root` is opened, because the open descriptor prevents
   * the kernel from giving the device number to another mount. */
  if (qfs_mount_is_ours(mount) && mount->minor == own->minor && is_connected(own))
    return root;
  close(root);
  return -1;
}

/* The root user unmounts by descriptor, which cannot affect another mount that takes over the
 * path concurrently. Other users need fusermount3, which accepts only a path. */
gboolean qfs_own_mount_detach(int root, const char *path, GError **error) {
  g_autofree char *itself = g_strdup_printf("/proc/self/fd/%d", root);
  gboolean ok = TRUE;
  if (geteuid() != 0) {
    ok = qfs_mountpoint_unmount(path, TRUE, error);
  } else if (umount2(itself, MNT_DETACH) != 0) {
    g_set_error(error, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_SYSTEM, "%s: %s", path,
                g_strerror(errno));
    ok = FALSE;
  }
  close(root);
  return ok;
}
