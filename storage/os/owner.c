/* owner.c - gives the files that root creates in a store to the store's owner. See owner.h. */
#include "storage/os/owner.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

static uid_t owner; /* 0 if files stay as they are created. */
static gid_t group;

void qfs_owner_set(const char *store_dir) {
  struct stat st;
  if (geteuid() != 0 || stat(store_dir, &st) != 0 || st.st_uid == owner)
    return;
  owner = st.st_uid;
  group = st.st_gid;
}

/* The checks use descriptors and refuse links, because the owner can replace the entry at any time. */
static void give(const char *path, gboolean in_any_directory) {
  if (owner == 0)
    return;
  const int code = errno;
  g_autofree char *parent = g_path_get_dirname(path), *name = g_path_get_basename(path);
  const int dir = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
  const int fd = dir >= 0 ? openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1;
  struct stat above, st;
  if (fd >= 0 && fstat(dir, &above) == 0 && (in_any_directory || above.st_uid == owner) &&
      !g_str_equal(name, "..") && fstat(fd, &st) == 0 && st.st_uid == 0 &&
      (S_ISDIR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_nlink == 1)))
    (void)!fchownat(fd, "", owner, group, AT_EMPTY_PATH);
  if (fd >= 0)
    close(fd);
  if (dir >= 0)
    close(dir);
  errno = code;
}

void qfs_owner_keep(const char *path) {
  give(path, FALSE);
}

void qfs_owner_grant(const char *path) {
  give(path, TRUE);
}
