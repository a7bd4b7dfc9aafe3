/* compare.c - compares the content and the attributes of two files. See compare.h. */
#include "fs/cli/history/compare.h"
#include "fs/cli/history/history.h"

#include <errno.h>
#include <linux/limits.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define PIECE_BYTES (1 << 17)

QfsVersion qfs_version_find(int top, const char *key) {
  QfsVersion version = {.name = cli_name_of(key)};
  version.parent = cli_open_parent(top, key);
  if (version.parent < 0 ||
      fstatat(version.parent, version.name, &version.st, AT_SYMLINK_NOFOLLOW) != 0)
    version.error = errno;
  return version;
}

void qfs_version_clear(QfsVersion *version) {
  if (version->parent >= 0)
    cli_fd_close(g_steal_fd(&version->parent));
}

gboolean qfs_same_time(struct timespec a, struct timespec b) {
  return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* Returns the first offset from `at` that may hold data. */
static off_t skip_hole(int fd, off_t at, const struct stat *st) {
  const off_t data = st->st_blocks * 512 < st->st_size ? lseek(fd, at, SEEK_DATA) : at;
  return data >= 0 ? data : errno == ENXIO ? st->st_size : at;
}

static gboolean have_same_bytes(const QfsVersion *a, const QfsVersion *b) {
  const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  g_auto(CliFd) fd_a = openat(a->parent, a->name, flags), fd_b = openat(b->parent, b->name, flags);
  g_autofree char *in_a = g_malloc(PIECE_BYTES), *in_b = g_malloc(PIECE_BYTES);
  for (off_t at = 0; fd_a >= 0 && fd_b >= 0;) {
    const off_t data_a = skip_hole(fd_a, at, &a->st), data_b = skip_hole(fd_b, at, &b->st);
    at = MIN(data_a, data_b);
    const gssize len = pread(fd_a, in_a, PIECE_BYTES, at);
    if (len <= 0 || pread(fd_b, in_b, (gsize)len, at) != len || memcmp(in_a, in_b, (gsize)len) != 0)
      return len == 0;
    at += len;
  }
  return FALSE;
}

static gboolean have_same_target(const char *a, const char *b) {
  g_autofree char *of_a = g_file_read_link(a, NULL), *of_b = g_file_read_link(b, NULL);
  return of_a != NULL && g_strcmp0(of_a, of_b) == 0;
}

static gboolean have_same_xattrs(const char *a, const char *b) {
  g_autofree char *names = g_malloc(XATTR_LIST_MAX), *of_a = g_malloc(XATTR_SIZE_MAX),
                  *of_b = g_malloc(XATTR_SIZE_MAX);
  const gssize len = llistxattr(a, names, XATTR_LIST_MAX);
  if (len < 0 || llistxattr(b, NULL, 0) != len)
    return FALSE;
  for (const char *name = names; name < names + len; name += strlen(name) + 1) {
    const gssize size = lgetxattr(a, name, of_a, XATTR_SIZE_MAX);
    if (size < 0 || lgetxattr(b, name, of_b, XATTR_SIZE_MAX) != size ||
        memcmp(of_a, of_b, (gsize)size) != 0)
      return FALSE;
  }
  return TRUE;
}

/* A file in a snapshot never shows an expiry. */
static gboolean expires(const char *path) {
  return lgetxattr(path, "user.quorumfs.expires", NULL, 0) > 0;
}

QfsDifference qfs_version_compare(const QfsVersion *a, const QfsVersion *b) {
  const struct stat *x = &a->st, *y = &b->st;
  if ((x->st_mode & S_IFMT) != (y->st_mode & S_IFMT) || x->st_rdev != y->st_rdev ||
      (!S_ISDIR(x->st_mode) && x->st_size != y->st_size))
    return QFS_CONTENT_DIFFERS;
  const gboolean same_mtime = qfs_same_time(x->st_mtim, y->st_mtim);
  const gboolean same_access =
      x->st_mode == y->st_mode && x->st_uid == y->st_uid && x->st_gid == y->st_gid;
  /* Anyone can set the mtime, so only the ctime shows that a file is unchanged. */
  if (same_mtime && same_access && qfs_same_time(x->st_ctim, y->st_ctim))
    return QFS_NOTHING_DIFFERS;
  g_autofree char *path_a = g_strdup_printf("/proc/self/fd/%d/%s", a->parent, a->name),
                  *path_b = g_strdup_printf("/proc/self/fd/%d/%s", b->parent, b->name);
  if ((S_ISREG(x->st_mode) && !have_same_bytes(a, b)) ||
      (S_ISLNK(x->st_mode) && !have_same_target(path_a, path_b)))
    return QFS_CONTENT_DIFFERS;
  if (!same_access || !have_same_xattrs(path_a, path_b) ||
      (S_ISREG(x->st_mode) && expires(path_a) != expires(path_b)))
    return QFS_ATTRIBUTES_DIFFER;
  return same_mtime ? QFS_NOTHING_DIFFERS : QFS_MTIME_DIFFERS;
}
