/* ephemeral.c - creates, locks and removes the temporary directories of ephemeral stores. See
 * ephemeral.h. */
#include "fs/daemon/ephemeral.h"

#include "fs/daemon/mountpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX "quorumfs-"
#define SUFFIX_LEN 6

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk) {
  return remove(path);
}

void qfs_temporary_remove(const char *dir) {
  if (dir != NULL && nftw(dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) != 0)
    g_warning("%s: %s", dir, g_strerror(errno));
}

/* Locks the directory `path` and returns the descriptor that holds the lock. Returns -1 if
 * another process holds the lock and `wait` is FALSE, if the directory was just removed, or if
 * it is not a private directory of this user. */
static int lock(const char *path, gboolean wait) {
  const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  struct stat st;
  if (fd >= 0 && fstat(fd, &st) == 0 && st.st_uid == geteuid() && (st.st_mode & 077) == 0 &&
      flock(fd, LOCK_EX | (wait ? 0 : LOCK_NB)) == 0 && fstat(fd, &st) == 0 && st.st_nlink > 0)
    return fd;
  if (fd >= 0)
    close(fd);
  return -1;
}

static void unmount_below(const char *dir) {
  g_autofree char *prefix = g_strconcat(dir, "/", NULL);
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = mounts->len; i-- > 0;) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    if (g_str_has_prefix(mount->path, prefix))
      qfs_mountpoint_unmount(mount->path, TRUE, NULL);
  }
}

void qfs_temporary_remove_mountpoint(const char *dir) {
  g_autofree char *path = g_build_filename(dir, QFS_TEMPORARY_MOUNTPOINT, NULL);
  if (qfs_mountpoint_is_dead(path))
    unmount_below(dir);
  rmdir(path);
  rmdir(dir);
}

static gboolean is_ours(const char *name) {
  return g_str_has_prefix(name, PREFIX) && strlen(name) == strlen(PREFIX) + SUFFIX_LEN;
}

gboolean qfs_temporary_has(const char *path) {
  g_autofree char *dir = g_path_get_dirname(path), *name = g_path_get_basename(dir);
  return is_ours(name);
}

/* Removes the temporary directories that killed processes left behind. */
static void remove_abandoned(void) {
  g_autoptr(GDir) dir = g_dir_open(g_get_tmp_dir(), 0, NULL);
  for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
    if (!is_ours(name))
      continue;
    g_autofree char *path = g_build_filename(g_get_tmp_dir(), name, NULL);
    g_autofree char *store = g_build_filename(path, "store", NULL);
    const int fd = lock(path, FALSE);
    if (fd < 0)
      continue;
    if (access(store, F_OK) == 0) {
      unmount_below(path);
      qfs_temporary_remove(path);
    } else {
      /* A directory without a store may be so new that its creator has not locked it yet.
       * Removing it is safe, because the creator then retries with another directory. */
      qfs_temporary_remove_mountpoint(path);
    }
    close(fd);
  }
}

char *qfs_temporary_make(GError **error) {
  remove_abandoned();
  for (;;) {
    g_autofree char *path = g_build_filename(g_get_tmp_dir(), PREFIX "XXXXXX", NULL);
    if (g_mkdtemp(path) == NULL) {
      g_set_error(error, G_FILE_ERROR, g_file_error_from_errno(errno), "%s: %s", path,
                  g_strerror(errno));
      return NULL;
    }
    if (lock(path, TRUE) >= 0)
      return g_steal_pointer(&path);
    if (rmdir(path) == 0) {
      g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED,
                  "cannot lock the temporary directory %s", path);
      return NULL;
    }
  }
}
