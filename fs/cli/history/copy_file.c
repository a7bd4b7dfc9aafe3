/* copy_file.c - copies the data and attributes of a single file. See copy_file.h. */
#include "fs/cli/history/copy_file.h"

#include "fs/util/time_xattrs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define PIECE_BYTES (1 << 20)
/* Linux's size limit for an xattr value and for the list of xattr names. */
#define XATTR_BYTES 65536

static int error_of(long result) {
  return result < 0 ? errno : 0;
}

static int unless_not_permitted(int error) {
  return error == EPERM && geteuid() != 0 ? 0 : error;
}

/* ---- Copying attributes ---- */

/* Copies all extended attributes, by descriptor if `from_path` is NULL and otherwise by path.
 * Paths are needed for symbolic links and special files, which cannot be opened. A symbolic link
 * at `from_path` is not followed, but one at `to_path` is. */
static int copy_xattrs(int from, int to, const char *from_path, const char *to_path) {
  char names[XATTR_BYTES], value[XATTR_BYTES];
  const gssize len = from_path != NULL ? llistxattr(from_path, names, sizeof names)
                                       : flistxattr(from, names, sizeof names);
  int error = error_of(len);
  for (const char *name = names; error == 0 && name < names + len; name += strlen(name) + 1) {
    const gssize size = from_path != NULL ? lgetxattr(from_path, name, value, sizeof value)
                                          : fgetxattr(from, name, value, sizeof value);
    error = size < 0
                ? errno
                : unless_not_permitted(error_of(from_path != NULL
                                                    ? setxattr(to_path, name, value, (gsize)size, 0)
                                                    : fsetxattr(to, name, value, (gsize)size, 0)));
  }
  return error;
}

/* Gives the file `to`, which may be an O_PATH descriptor, the owner and group of `st`, and sets
 * *out_mode to the mode that is safe for it. Returns 0, QFS_EOWNER or an errno value. */
static int give_owner(int to, const struct stat *st, mode_t *out_mode) {
  *out_mode = st->st_mode & 07777;
  if (fchownat(to, "", st->st_uid, st->st_gid, AT_EMPTY_PATH) == 0)
    return 0;
  if (errno != EPERM && errno != EINVAL) /* EINVAL: the user namespace does not map the ID. */
    return errno;
  struct stat now;
  const gboolean has_set_group = fchownat(to, "", (uid_t)-1, st->st_gid, AT_EMPTY_PATH) == 0;
  if (fstat(to, &now) != 0)
    return errno;
  const gboolean has_group = has_set_group || now.st_gid == st->st_gid;
  if (has_group && now.st_uid == st->st_uid)
    return 0;
  *out_mode &= ~(mode_t)(S_ISUID | S_ISGID);
  if (!has_group) /* The members of the new group had only the permissions of other users. */
    *out_mode &= ~(mode_t)S_IRWXG | (*out_mode & S_IRWXO) << 3;
  return QFS_EOWNER;
}

int qfs_copy_attributes(int from, const struct stat *st, int to, gboolean has_mode) {
  const struct timespec times[] = {st->st_atim, st->st_mtim};
  int owner_error = 0;
  mode_t mode = 0;
  /* Remove the ACLs inherited from the directory, which could grant more access than the
   * original file did. */
  if (!has_mode) {
    fremovexattr(to, "system.posix_acl_access");
    if (S_ISDIR(st->st_mode))
      fremovexattr(to, "system.posix_acl_default");
    owner_error = give_owner(to, st, &mode);
  }
  int error = qfs_is_copied(owner_error) ? copy_xattrs(from, to, NULL, NULL) : owner_error;
  if (error == 0 && !has_mode)
    error = error_of(fchmod(to, mode));
  if (error == 0)
    error = error_of(futimens(to, times));
  return error != 0 ? error : owner_error;
}

/* ---- Copying file data ---- */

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

/* Copies the data of a regular file, preserving its holes. */
static int copy_bytes(int from, int to, const struct stat *st) {
  if (st->st_blocks * 512 >= st->st_size)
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

/* ---- Creating each type of file ---- */

static int fill(const QfsFileCopy *spec, int to, gboolean has_mode) {
  const int from = openat(spec->from, spec->name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
  if (from < 0)
    return errno;
  int error = copy_bytes(from, to, &spec->st);
  if (error == 0 && spec->deadline_ms != 0) {
    g_autofree char *text = qfs_deadline_text(spec->deadline_ms);
    error = error_of(fsetxattr(to, QFS_XATTR_EXPIRES, text, strlen(text), 0));
  }
  if (error == 0)
    error = qfs_copy_attributes(from, &spec->st, to, has_mode);
  close(from);
  return error;
}

static int make_value(const QfsFileCopy *spec, const char *name) {
  const struct stat *st = &spec->st;
  const gboolean has_mode = spec->inherits_nothing && st->st_uid == geteuid() &&
                            st->st_gid == getegid() && (st->st_mode & (07000 | S_IWUSR)) == S_IWUSR;
  /* Avoid O_EXCL where that is safe, because it makes quorumfs store the empty file in a
   * separate write. Without O_EXCL, the file is stored together with its first data. */
  const int to = openat(spec->to, name,
                        O_WRONLY | O_CREAT | O_CLOEXEC | (spec->is_private ? O_NOFOLLOW : O_EXCL),
                        has_mode ? st->st_mode & 0777 : 0600);
  if (to < 0)
    return errno;
  const int error = fill(spec, to, has_mode);
  return close(to) != 0 && qfs_is_copied(error) ? errno : error;
}

static int make_symlink(const QfsFileCopy *spec, const char *name) {
  char target[PATH_MAX + 1];
  const gssize len = readlinkat(spec->from, spec->name, target, sizeof target - 1);
  if (len < 0)
    return errno;
  target[len] = '\0';
  return error_of(symlinkat(target, spec->to, name));
}

/* Applies the source's attributes to the new symbolic link or special file `made`, an O_PATH
 * descriptor. The file type is verified first, because the directory's owner may have swapped in
 * another file. */
static int give_attributes(const QfsFileCopy *spec, int made) {
  const struct stat *st = &spec->st;
  const struct timespec times[] = {st->st_atim, st->st_mtim};
  struct stat now;
  if (fstat(made, &now) != 0)
    return errno;
  if ((now.st_mode & S_IFMT) != (st->st_mode & S_IFMT) || now.st_rdev != st->st_rdev)
    return EBUSY;
  g_autofree char *from = g_strdup_printf("/proc/self/fd/%d/%s", spec->from, spec->name),
                  *to = g_strdup_printf("/proc/self/fd/%d", made);
  removexattr(to, "system.posix_acl_access");
  mode_t mode;
  const int owner_error = give_owner(made, st, &mode);
  int error = qfs_is_copied(owner_error) ? copy_xattrs(-1, -1, from, to) : owner_error;
  if (error == 0 && !S_ISLNK(st->st_mode))
    error = error_of(chmod(to, mode));
  if (error == 0)
    error = error_of(utimensat(AT_FDCWD, to, times, 0));
  return error != 0 ? error : owner_error;
}

static int make_other(const QfsFileCopy *spec, const char *name) {
  const struct stat *st = &spec->st;
  int error = S_ISLNK(st->st_mode)
                  ? make_symlink(spec, name)
                  : error_of(mknodat(spec->to, name, st->st_mode & S_IFMT, st->st_rdev));
  if (error != 0)
    return error;
  const int made = openat(spec->to, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
  if (made < 0)
    return errno;
  error = give_attributes(spec, made);
  close(made);
  return error;
}

/* ---- Temporary and final file names ---- */

char *qfs_draft_name(void) {
  return g_strdup_printf(".undelete-%08x%08x", g_random_int(), g_random_int());
}

static gboolean is_there(int dir, const char *name) {
  struct stat st;
  return fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

int qfs_draft_publish(int dir, const char *draft, const char *name) {
  const int error = error_of(renameat2(dir, draft, dir, name, RENAME_NOREPLACE));
  if (error != EINVAL) /* EINVAL means that the file system, such as NFS, lacks RENAME_NOREPLACE. */
    return error;
  return is_there(dir, name) ? EEXIST : error_of(renameat(dir, draft, dir, name));
}

int qfs_copy_file(const QfsFileCopy *spec) {
  if (!spec->is_in_draft && !spec->replaces && is_there(spec->to, spec->name))
    return EEXIST;
  g_autofree char *name = spec->is_in_draft ? g_strdup(spec->name) : qfs_draft_name();
  const int made = S_ISREG(spec->st.st_mode) ? make_value(spec, name) : make_other(spec, name);
  if (made == EEXIST)
    return made;
  int error = qfs_is_copied(made) ? 0 : made;
  if (error == 0 && spec->replaces)
    error = error_of(renameat(spec->to, name, spec->to, spec->name));
  else if (error == 0 && !spec->is_in_draft)
    error = qfs_draft_publish(spec->to, name, spec->name);
  if (error != 0)
    unlinkat(spec->to, name, 0);
  return error != 0 ? error : made;
}
