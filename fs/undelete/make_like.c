/* make_like.c - see make_like.h. */
#include "fs/undelete/make_like.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define PIECE_BYTES (1 << 20)
/* The store makes a new file and its first write one put. */
#define ONE_WRITE_BYTES 65536
#define XATTR_BYTES 65536 /* Linux's limit, of a value and of the list of names */

static int error_of(long result) {
  return result < 0 ? errno : 0;
}

static int unless_not_permitted(int error) {
  return error == EPERM && geteuid() != 0 ? 0 : error;
}

/* ---- attributes ---- */

/* By path, for a symbolic link or a special file can't be opened; else `from_path` is NULL. */
static int copy_xattrs(int from, int to, const char *from_path, const char *to_path) {
  char names[XATTR_BYTES], value[XATTR_BYTES];
  const gssize len = from_path != NULL ? llistxattr(from_path, names, sizeof names)
                                       : flistxattr(from, names, sizeof names);
  int error = error_of(len);
  for (const char *name = names; error == 0 && name < names + len; name += strlen(name) + 1) {
    const gssize size = from_path != NULL ? lgetxattr(from_path, name, value, sizeof value)
                                          : fgetxattr(from, name, value, sizeof value);
    error = size < 0 ? errno
                     : unless_not_permitted(error_of(
                           from_path != NULL ? lsetxattr(to_path, name, value, (gsize)size, 0)
                                             : fsetxattr(to, name, value, (gsize)size, 0)));
  }
  return error;
}

int qfs_make_attributes_like(int from, const struct stat *st, int to, gboolean has_mode) {
  const struct timespec times[] = {st->st_atim, st->st_mtim};
  int error = 0;
  if (!has_mode) { /* those of the directory would let more people in than the file did */
    fremovexattr(to, "system.posix_acl_access");
    if (S_ISDIR(st->st_mode))
      fremovexattr(to, "system.posix_acl_default");
    error = unless_not_permitted(error_of(fchown(to, st->st_uid, st->st_gid)));
  }
  if (error == 0)
    error = copy_xattrs(from, to, NULL, NULL);
  if (error == 0 && !has_mode)
    error = error_of(fchmod(to, st->st_mode & 07777));
  return error != 0 ? error : error_of(futimens(to, times));
}

/* ---- bytes ---- */

static int copy_range(int from, int to, off_t at, off_t end) {
  g_autofree char *bytes = g_malloc((gsize)MIN(end - at, PIECE_BYTES));
  while (at < end) {
    const gssize len = pread(from, bytes, (gsize)MIN(end - at, PIECE_BYTES), at);
    if (len <= 0)
      return len < 0 ? errno : EIO;
    const gssize written = pwrite(to, bytes, (gsize)len, at);
    if (written < 0)
      return errno;
    at += written;
  }
  return 0;
}

/* Holes stay holes. */
static int copy_bytes(int from, int to, const struct stat *st) {
  if (st->st_size <= ONE_WRITE_BYTES || st->st_blocks * 512 >= st->st_size)
    return copy_range(from, to, 0, st->st_size);
  for (off_t at = 0; at < st->st_size;) {
    const off_t data = lseek(from, at, SEEK_DATA);
    if (data < 0 && errno == ENXIO)
      break;
    at = data >= 0 ? lseek(from, data, SEEK_HOLE) : data;
    const int error = at < 0 ? errno : copy_range(from, to, data, at);
    if (error != 0)
      return error;
  }
  return error_of(ftruncate(to, st->st_size));
}

/* ---- kinds of files ---- */

static int fill(const QfsLike *like, int to, gboolean has_mode) {
  const int from = openat(like->from, like->name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
  if (from < 0)
    return errno;
  int error = copy_bytes(from, to, &like->st);
  if (error == 0)
    error = qfs_make_attributes_like(from, &like->st, to, has_mode);
  close(from);
  return error;
}

/* A long file is written under another name, so that an interruption leaves no half of it. */
static int make_value(const QfsLike *like) {
  const struct stat *st = &like->st;
  const gboolean is_long = st->st_size > ONE_WRITE_BYTES;
  const gboolean has_mode = like->inherits_nothing && st->st_uid == geteuid() &&
                            st->st_gid == getegid() && (st->st_mode & (07000 | S_IWUSR)) == S_IWUSR;
  if (is_long && faccessat(like->to, like->name, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
    return EEXIST;
  g_autofree char *name =
      is_long ? g_strdup_printf(".undelete-%08x%08x", g_random_int(), g_random_int())
              : g_strdup(like->name);
  const int to = openat(like->to, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                        has_mode ? st->st_mode & 0777 : 0600);
  if (to < 0)
    return errno;
  int error = fill(like, to, has_mode);
  if (close(to) != 0 && error == 0)
    error = errno;
  if (error == 0 && is_long)
    error = error_of(renameat2(like->to, name, like->to, like->name, RENAME_NOREPLACE));
  if (error != 0)
    unlinkat(like->to, name, 0);
  return error;
}

static int make_symlink(const QfsLike *like) {
  char target[PATH_MAX + 1];
  const gssize len = readlinkat(like->from, like->name, target, sizeof target - 1);
  if (len < 0)
    return errno;
  target[len] = '\0';
  return error_of(symlinkat(target, like->to, like->name));
}

static int make_other(const QfsLike *like) {
  const struct stat *st = &like->st;
  const struct timespec times[] = {st->st_atim, st->st_mtim};
  int error = S_ISLNK(st->st_mode)
                  ? make_symlink(like)
                  : error_of(mknodat(like->to, like->name, st->st_mode, st->st_rdev));
  if (error != 0)
    return error;
  g_autofree char *from = g_strdup_printf("/proc/self/fd/%d/%s", like->from, like->name),
                  *to = g_strdup_printf("/proc/self/fd/%d/%s", like->to, like->name);
  error = unless_not_permitted(
      error_of(fchownat(like->to, like->name, st->st_uid, st->st_gid, AT_SYMLINK_NOFOLLOW)));
  lremovexattr(to, "system.posix_acl_access");
  if (error == 0)
    error = copy_xattrs(-1, -1, from, to);
  if (error == 0 && !S_ISLNK(st->st_mode))
    error = error_of(fchmodat(like->to, like->name, st->st_mode & 07777, AT_SYMLINK_NOFOLLOW));
  if (error == 0)
    error = error_of(utimensat(like->to, like->name, times, AT_SYMLINK_NOFOLLOW));
  if (error != 0)
    unlinkat(like->to, like->name, 0);
  return error;
}

int qfs_make_like(const QfsLike *like) {
  return S_ISREG(like->st.st_mode) ? make_value(like) : make_other(like);
}
