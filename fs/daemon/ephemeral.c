/* ephemeral.c - creates, locks and removes the temporary directories of ephemeral stores. See
 * ephemeral.h. */
#include "fs/daemon/ephemeral.h"

#include "fs/daemon/mountpoint.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX "quorumfs-"
/* The marker is a symbolic link, because a link and its content are created in one atomic step. */
#define MARKER ".quorumfs-temporary"

/* Returns the newly allocated content that the marker in `dir` must have. It does not fit a copy of
 * the directory, nor the directory itself after a user has renamed it in order to keep it. */
static char *marker_text(const char *dir) {
  g_autofree char *name = g_path_get_basename(dir),
                  *identity = qfs_plain_file_identity(dir, AT_SYMLINK_NOFOLLOW);
  return g_strconcat(name, " ", identity, NULL);
}

static gboolean is_ours(const char *dir) {
  g_autofree char *name = g_path_get_basename(dir);
  if (!g_str_has_prefix(name, PREFIX))
    return FALSE;
  /* A mount point is never ours, and looking into it could block. */
  g_autoptr(QfsMount) mount = qfs_mounts_find(dir);
  if (mount != NULL)
    return FALSE;
  g_autofree char *marker = g_build_filename(dir, MARKER, NULL),
                  *found = g_file_read_link(marker, NULL), *expected = marker_text(dir);
  return g_strcmp0(found, expected) == 0;
}

gboolean qfs_ephemeral_has(const char *path) {
  g_autofree char *dir = g_path_get_dirname(path);
  return is_ours(dir);
}

/* Unmounts the dead mount in `dir`, if there is one. Returns FALSE if anything else is mounted in
 * `dir`. */
static gboolean clear_mounts(const char *dir) {
  g_autofree char *prefix = g_strconcat(dir, "/", NULL),
                  *mountpoint = g_strconcat(prefix, QFS_TEMPORARY_MOUNTPOINT, NULL);
  g_autoptr(QfsMount) own = qfs_mounts_find(mountpoint);
  if (qfs_mount_is_ours(own) && qfs_mountpoint_is_dead(mountpoint))
    qfs_mountpoint_unmount(mountpoint, TRUE, NULL);
  g_autoptr(GPtrArray) mounts = qfs_mounts_of_process("self");
  for (guint i = 0; i < mounts->len; i++)
    if (g_str_has_prefix(((const QfsMount *)g_ptr_array_index(mounts, i))->path, prefix))
      return FALSE;
  /* The list is empty only if the mount table could not be read, and then anything may be mounted. */
  return mounts->len > 0;
}

static int remove_unless_marker(const char *path, const struct stat *st, int type,
                                struct FTW *walk) {
  if (walk->level == 0 || (walk->level == 1 && strcmp(path + walk->base, MARKER) == 0))
    return 0;
  return remove(path);
}

void qfs_ephemeral_remove(const char *dir) {
  if (dir == NULL || !is_ours(dir) || !clear_mounts(dir))
    return;
  /* The marker goes last, so that another process can finish an interrupted removal. */
  g_autofree char *marker = g_build_filename(dir, MARKER, NULL);
  if (nftw(dir, remove_unless_marker, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) != 0 ||
      unlink(marker) != 0 || rmdir(dir) != 0)
    g_warning("%s: %s", dir, g_strerror(errno));
}

/* Locks the directory `path` and returns the descriptor that holds the lock. Returns -1 if
 * another process holds the lock, or if it is not a private directory of this user. */
static int lock(const char *path) {
  const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  struct stat st;
  if (fd >= 0 && fstat(fd, &st) == 0 && st.st_uid == geteuid() && (st.st_mode & 077) == 0 &&
      flock(fd, LOCK_EX | LOCK_NB) == 0)
    return fd;
  if (fd >= 0)
    close(fd);
  return -1;
}

/* Removes `dir` if its creator has exited, unless a user has since mounted the store in it, for
 * example to rescue its files. */
static void remove_if_abandoned(const char *dir) {
  const int dir_lock = is_ours(dir) ? lock(dir) : -1;
  if (dir_lock < 0)
    return;
  g_autofree char *path = g_build_filename(dir, "store", "lock", NULL);
  const int store_lock = qfs_plain_file_open(path, O_RDONLY);
  if (store_lock >= 0 ? flock(store_lock, LOCK_EX | LOCK_NB) == 0 : errno == ENOENT)
    qfs_ephemeral_remove(dir);
  if (store_lock >= 0)
    close(store_lock);
  close(dir_lock);
}

static gboolean mark(const char *dir) {
  g_autofree char *marker = g_build_filename(dir, MARKER, NULL), *text = marker_text(dir);
  return symlink(text, marker) == 0;
}

char *qfs_ephemeral_make(GError **error) {
  /* The paths are compared with the mount table, which has no symbolic links. */
  g_autofree char *base = qfs_mountpoint_resolve(g_get_tmp_dir());
  g_autoptr(GDir) listing = g_dir_open(base, 0, NULL);
  for (const char *name; listing != NULL && (name = g_dir_read_name(listing)) != NULL;) {
    g_autofree char *dir = g_build_filename(base, name, NULL);
    remove_if_abandoned(dir);
  }
  g_autofree char *path = g_build_filename(base, PREFIX "XXXXXX", NULL);
  const gboolean is_made = g_mkdtemp(path) != NULL;
  /* The directory is locked before it is marked, so it never looks abandoned. */
  if (is_made && chmod(path, 0700) == 0 && lock(path) >= 0 && mark(path))
    return g_steal_pointer(&path);
  g_set_error(error, G_FILE_ERROR, g_file_error_from_errno(errno), "%s: %s", path,
              g_strerror(errno));
  if (is_made)
    rmdir(path);
  return NULL;
}
