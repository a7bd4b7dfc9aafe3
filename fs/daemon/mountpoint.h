/* mountpoint.h - the kernel's mount table and the directory on which a store is mounted.
 *
 * This module validates and creates the mount point, cleans up dead mounts, and unmounts. A
 * mount is dead if its daemon has gone, for example after a crash. A mount is detached if it was
 * unmounted lazily (umount -l) and is kept alive only by open files.
 *
 * qfs_mountpoint_examine changes nothing. qfs_mountpoint_prepare makes the changes that were
 * found necessary, and qfs_mountpoint_remove_created removes the directories that
 * qfs_mountpoint_prepare created.
 *
 * Ownership: the caller frees every QfsMount and QfsMountpoint that is returned.
 *
 * Errors: errors are one-line messages in the domain QFS_MOUNTPOINT_ERROR.
 *
 * Threading: only one thread at a time may call these functions.
 */
#pragma once

#include <glib.h>

/* One entry of the kernel's mount table. */
typedef struct {
  int id;     /* Mount ID, as shown in /proc/PID/fdinfo. */
  int parent; /* ID of the parent mount. */
  char *path;
  char *root; /* The path within the file system that is mounted at `path`. */
  char *type;
  char *source;
  char *options;      /* Superblock options of the file system. */
  unsigned int major; /* Major device number, which is 0 for a FUSE mount. */
  unsigned int minor; /* Minor device number, which identifies the connection of a FUSE mount. */
  unsigned int uid;   /* For a FUSE mount, the user who mounted it. */
} QfsMount;

void qfs_mount_free(QfsMount *mount); /* Frees a mount table entry. Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMount, qfs_mount_free)

/* Returns a new array of the mounts (QfsMount) of any type that a process sees, oldest first.
 * `pid` is the name of the process's directory in /proc. The array is empty if the table cannot
 * be read. Like all qfs_mounts_* functions, this never accesses a mounted file system, so it does
 * not block on a daemon that hangs. */
GPtrArray *qfs_mounts_of_process(const char *pid);
/* Returns a new array of all quorumfs mounts (QfsMount), oldest first. Never returns NULL. */
GPtrArray *qfs_mounts_list(void);

/* Returns the topmost mount of any type at exactly `path`, or NULL if there is none. `path` must
 * be absolute, with symbolic links resolved. */
QfsMount *qfs_mounts_find(const char *path);
/* Returns the most recent mount of any type on a directory inside `outer`, or NULL if there is
 * none. */
QfsMount *qfs_mounts_find_in(const QfsMount *outer);
/* Returns the most recent overlayfs mount that uses a directory inside the mount `below` as one
 * of its layers, or NULL if there is none. */
QfsMount *qfs_mounts_find_overlay(const QfsMount *below);
/* Returns the mount that contains the open file `fd`, or NULL if that mount is detached. No
 * request is sent to the mount's daemon. */
QfsMount *qfs_mounts_find_of(int fd);
/* Returns the ID of the mount that contains the open file `fd`, or -1 if /proc does not show it. No
 * request is sent to the mount's daemon. */
int qfs_mount_id_of(int fd);
/* Returns TRUE if `mount` is a quorumfs mount. Accepts NULL. */
gboolean qfs_mount_is_ours(const QfsMount *mount);
/* Returns TRUE if `mount` is a bind mount of a subdirectory or a file. */
gboolean qfs_mount_is_partial(const QfsMount *mount);

typedef struct {
  char *path;       /* Absolute path, with symbolic links resolved. */
  gboolean create;  /* Create the directory if it does not exist, and remove it at unmount. */
  gboolean missing; /* The directory did not exist when it was examined. */
  /* Set if the directory holds the dead mount of a crashed daemon. qfs_mountpoint_prepare
   * removes that mount, or leaves it for qfs_mountpoint_replace_dead to replace. */
  gboolean stale;
  gboolean mounted; /* A live quorumfs mount is already there, so the directory cannot be used. */
  GPtrArray *made;  /* The directories that were created, outermost first. Private. */
} QfsMountpoint;

/* Frees `point` without touching the directory. Accepts NULL. */
void qfs_mountpoint_free(QfsMountpoint *point);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMountpoint, qfs_mountpoint_free)

/* Checks whether `path` can serve as a mount point and returns the findings. Fails for a file, a
 * non-empty directory, a broken mount of another file system, and a missing directory unless
 * `create` is set. */
QfsMountpoint *qfs_mountpoint_examine(const char *path, gboolean create, GError **error);
/* Unmounts the mounts that crashed daemons left at the mount point, and creates missing
 * directories if point->create is set. When the caller is root, the bottommost dead mount is
 * kept so that qfs_mountpoint_replace_dead can replace it. */
gboolean qfs_mountpoint_prepare(QfsMountpoint *point, GError **error);
/* Replaces the dead mount at `point` with the mount that is currently at the directory `from`.
 * Requires root. On Linux 6.5 and later the underlying directory is never exposed, so no process
 * can accidentally write files that the new mount would hide; older kernels expose it briefly.
 * Afterwards nothing is mounted at `from`, even on failure. */
gboolean qfs_mountpoint_replace_dead(QfsMountpoint *point, const char *from, GError **error);
/* Removes the directories that qfs_mountpoint_prepare created. Call this when nothing is mounted
 * there any more. A process that keeps writing to the path then gets an error instead of writing
 * to the underlying directory. A different directory that now has the same path is kept. */
void qfs_mountpoint_remove_created(QfsMountpoint *point);
/* After an unmount, removes `path` and its ancestors if they are empty and have the extended
 * attribute that qfs_mountpoint_prepare sets on the directories it creates. This cleans up after
 * a daemon that was killed before it could remove those directories. */
void qfs_mountpoint_remove_marked(const char *path);

/* Returns the newly allocated path of fusermount3, or NULL if it is not installed. As in libfuse,
 * PATH is only the last resort. */
char *qfs_mountpoint_find_fusermount(void);
/* Unmounts `path`, with umount2(2) for root and with fusermount3 for other users. If `lazy` is
 * set, the mount is detached even if files are open. */
gboolean qfs_mountpoint_unmount(const char *path, gboolean lazy, GError **error);

/* Returns TRUE if the daemon of the mount at `path` has gone. Blocks if the daemon exists but
 * does not respond. */
gboolean qfs_mountpoint_is_dead(const char *path);

/* Returns the newly allocated absolute form of `path` with symbolic links resolved. This works
 * even if the last component is missing or is a dead mount. */
char *qfs_mountpoint_resolve(const char *path);

#define QFS_MOUNTPOINT_ERROR (qfs_mountpoint_error_quark())
GQuark qfs_mountpoint_error_quark(void);
typedef enum {
  QFS_MOUNTPOINT_ERROR_UNUSABLE,
  QFS_MOUNTPOINT_ERROR_BUSY,
  QFS_MOUNTPOINT_ERROR_SYSTEM
} QfsMountpointError;
