/* mountpoint.h - the directory that a store is mounted on: may it be used, making it, cleaning up
 * what a crashed daemon left, unmounting.
 *
 * Nothing is changed by examine; prepare changes what examine promised and withdraw takes it back.
 * Threading: one thread at a time. Errors are one line, in QFS_MOUNTPOINT_ERROR.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* One line of the kernel's list of mounts. */
typedef struct {
  int id;     /* of the mount, as /proc/PID/fdinfo has it */
  int parent; /* id of the mount that it was mounted in */
  char *path;
  char *type;
  char *source;
  char *options;      /* of the filesystem */
  unsigned int minor; /* of the device: names the connection of a FUSE mount */
  unsigned int uid;   /* who mounted it, if it is a FUSE mount */
} QfsMount;

void qfs_mount_free(QfsMount *mount); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMount, qfs_mount_free)

/* All mounts of quorumfs, oldest first; never NULL. */
GPtrArray *qfs_mounts_list(void);

/* The uppermost mount at exactly `path` (absolute, symlinks resolved), of whatever type; NULL:
 * none. */
QfsMount *qfs_mounts_find(const char *path);
/* The latest mount on a directory in `outer`, of whatever type; NULL: none. */
QfsMount *qfs_mounts_find_in(const QfsMount *outer);
/* The latest overlay that has a layer in `below`, as far as its options tell; NULL: none. */
QfsMount *qfs_mounts_find_overlay(const QfsMount *below);
/* The mount that an open file lies in, found without a question to its daemon; NULL: it is
 * detached. */
QfsMount *qfs_mounts_find_of(int fd);
/* Is something else mounted over `key`, or over a directory on the way to it? `key` is relative to
 * the root of the mount that the open file lies in. Asks no daemon. */
gboolean qfs_mounts_hide(int fd, const char *key);
gboolean qfs_mount_is_ours(const QfsMount *mount);

typedef struct {
  char *path;       /* absolute, symlinks resolved */
  gboolean create;  /* prepare makes it when it is not there */
  gboolean remove;  /* what prepare made is to be removed at unmount */
  gboolean missing; /* it was not there yet */
  /* a crashed daemon's mount is there; prepare will remove it, or leave it for take */
  gboolean stale;
  gboolean mounted; /* a live quorumfs mount is there: not to be used */
  GPtrArray *made;  /* element-type char*: directories that prepare made, outermost first */
} QfsMountpoint;

void qfs_mountpoint_free(QfsMountpoint *point); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMountpoint, qfs_mountpoint_free)

/* Fails on what can't be a mountpoint: a file, a non-empty directory, another file system's broken
 * mount; and on a missing one unless `create`. */
QfsMountpoint *qfs_mountpoint_examine(const char *path, gboolean create, GError **error);
gboolean qfs_mountpoint_prepare(QfsMountpoint *point, GError **error);
/* Moves the mount at the directory `from` to a point whose mount is dead, without a moment in which
 * the bare directory is seen: who writes there meanwhile would write below the mount. Before Linux
 * 6.5 there is such a moment. Root only. Nothing is mounted at `from` afterwards, also where it
 * fails. */
gboolean qfs_mountpoint_take(QfsMountpoint *point, const char *from, GError **error);
/* Removes what prepare made, once nothing is mounted there: who writes there then gets an error,
 * and not the bare directory. */
void qfs_mountpoint_withdraw(QfsMountpoint *point);
/* After an unmount: removes the empty directories that an earlier mount with `remove` made for
 * `path`, and could not remove because it was killed. */
void qfs_mountpoint_remove_marked(const char *path);

/* Unmounts, as root by umount2(2), else by fusermount3. `lazy` detaches although files are open. */
gboolean qfs_mountpoint_unmount(const char *path, gboolean lazy, GError **error);

/* Is the daemon behind the mount at `path` gone? */
gboolean qfs_mountpoint_is_dead(const char *path);

/* The symlink-free absolute form of `path`, also when its last component is a dead mount or
 * missing. */
char *qfs_mountpoint_resolve(const char *path);

#define QFS_MOUNTPOINT_ERROR (qfs_mountpoint_error_quark())
GQuark qfs_mountpoint_error_quark(void);
typedef enum {
  QFS_MOUNTPOINT_ERROR_UNUSABLE,
  QFS_MOUNTPOINT_ERROR_BUSY,
  QFS_MOUNTPOINT_ERROR_SYSTEM
} QfsMountpointError;

G_END_DECLS
