/* copy_file.c - copies the data and attributes of a single file. See copy_file.h. */
#include "fs/cli/history/common/copy_file.h"

#include "fs/cli/history/common/history.h"
#include "fs/util/time_xattrs.h"
#include "storage/os/process.h"
#include "storage/record/acl.h"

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

static int copy_xattr(const CliFile *from, const char *to, const char *name) {
  char value[XATTR_BYTES];
  const gssize size = cli_file_getxattr(from, name, value, sizeof value);
  return size < 0 ? errno
                  : unless_not_permitted(error_of(setxattr(to, name, value, (gsize)size, 0)));
}

/* Copies all extended attributes except the access ACL, and reports whether the source has one. */
static int copy_xattrs(const CliFile *from, const char *to, gboolean *out_has_acl) {
  char names[XATTR_BYTES];
  const gssize len = cli_file_listxattr(from, names, sizeof names);
  int error = error_of(len);
  for (const char *name = names; error == 0 && name < names + len; name += strlen(name) + 1)
    if (strcmp(name, QFS_XATTR_ACCESS_ACL) == 0)
      *out_has_acl = TRUE;
    else
      error = copy_xattr(from, to, name);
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
  if (has_group && qfs_is_same_user(now.st_uid, st->st_uid))
    return 0;
  *out_mode &= ~(mode_t)(S_ISUID | S_ISGID);
  if (!has_group) /* The members of the new group had only the permissions of other users. */
    *out_mode &= ~(mode_t)S_IRWXG | (*out_mode & S_IRWXO) << 3;
  return QFS_EOWNER;
}

int qfs_copy_times(const CliFile *from, int to) {
  const struct timespec times[] = {from->st.st_atim, from->st.st_mtim};
  g_autofree char *path = qfs_descriptor_path(to);
  return cli_file_has_times(from) ? error_of(utimensat(AT_FDCWD, path, times, 0)) : 0;
}

/* An inherited ACL could grant more than the original did. */
static int remove_acl(const char *path, const char *name) {
  return getxattr(path, name, NULL, 0) < 0 && (errno == ENODATA || errno == EOPNOTSUPP)
             ? 0
             : error_of(removexattr(path, name));
}

/* `has_mode` is set if `to` already has the right owner and mode, and no ACL. */
static int copy_attributes(const CliFile *from, int to, gboolean has_mode) {
  g_autofree char *path = qfs_descriptor_path(to);
  mode_t mode = from->st.st_mode & 07777;
  int owner_error = has_mode ? 0 : remove_acl(path, QFS_XATTR_ACCESS_ACL);
  if (owner_error == 0 && S_ISDIR(from->st.st_mode))
    owner_error = remove_acl(path, QFS_ACL_DEFAULT);
  if (owner_error == 0 && !has_mode)
    owner_error = give_owner(to, &from->st, &mode);
  gboolean has_acl = FALSE;
  int error = qfs_is_copied(owner_error) ? copy_xattrs(from, path, &has_acl) : owner_error;
  /* Setting the ACL opens the file, so it follows the sticky bit. It is left out if the mode had to be
   * narrowed for another group. */
  if (error == 0 && has_acl && (mode & S_ISVTX) != 0)
    error = error_of(chmod(path, S_ISVTX | S_IRWXU));
  if (has_acl && ((mode ^ from->st.st_mode) & S_IRWXG) != 0)
    mode &= ~(mode_t)(S_IRWXG | S_IRWXO);
  else if (error == 0 && has_acl)
    error = copy_xattr(from, path, QFS_XATTR_ACCESS_ACL);
  if (error == 0 && !has_mode && !S_ISLNK(from->st.st_mode))
    error = error_of(chmod(path, mode));
  if (error == 0)
    error = qfs_copy_times(from, to);
  return error != 0 ? error : owner_error;
}

int qfs_copy_attributes(const CliFile *from, int to) {
  return copy_attributes(from, to, FALSE);
}

/* ---- Copying file data ---- */

/* `fd` is the open `from`. */
static int copy_range(const CliFile *from, int fd, off_t at, off_t end, int to, off_t offset) {
  g_autofree char *bytes = g_malloc((gsize)MIN(end - at, PIECE_BYTES));
  while (at < end) {
    const gssize len = cli_file_pread(from, fd, bytes, (gsize)MIN(end - at, PIECE_BYTES), at);
    if (len <= 0)
      return len < 0 ? errno : EIO;
    const gssize written = to >= 0 ? pwrite(to, bytes, (gsize)len, offset + at) : len;
    if (written < 0)
      return errno;
    at += written;
  }
  return 0;
}

int qfs_copy_data(const CliFile *from, int to, off_t offset) {
  const struct stat *st = &from->st;
  g_auto(CliFd) fd = cli_file_open(from);
  if (fd < 0)
    return errno;
  if (st->st_blocks * 512 >= st->st_size)
    return copy_range(from, fd, 0, st->st_size, to, offset);
  for (off_t at = 0; at < st->st_size;) {
    const off_t data = cli_file_lseek(from, fd, at, SEEK_DATA);
    if (data < 0 && errno == ENXIO)
      break;
    at = data >= 0 ? cli_file_lseek(from, fd, data, SEEK_HOLE) : data;
    const int error = at < 0 ? errno : copy_range(from, fd, data, at, to, offset);
    if (error != 0)
      return error;
  }
  return to >= 0 ? error_of(ftruncate(to, offset + st->st_size)) : 0;
}

/* ---- Creating each type of file ---- */

static int fill(const QfsFileCopy *spec, int to) {
  const int error = qfs_copy_data(spec->from, to, 0);
  if (error != 0 || spec->deadline_ms == 0)
    return error;
  g_autofree char *text = qfs_deadline_text(spec->deadline_ms);
  return error_of(fsetxattr(to, QFS_XATTR_EXPIRES, text, strlen(text), 0));
}

/* The mode of such a file must not apply before the ACL that restricts it. */
static gboolean may_have_acl(const CliFile *version) {
  return cli_file_getxattr(version, QFS_XATTR_ACCESS_ACL, NULL, 0) >= 0 || errno != ENODATA;
}

static int make_value(const QfsFileCopy *spec, struct stat *out_made) {
  const struct stat *st = &spec->from->st;
  const gboolean has_mode = spec->inherits_nothing && st->st_uid == geteuid() &&
                            st->st_gid == getegid() &&
                            (st->st_mode & (07000 | S_IWUSR)) == S_IWUSR &&
                            (spec->is_private || !may_have_acl(spec->from));
  /* Avoid O_EXCL where that is safe, because it makes quorumfs store the empty file in a
   * separate write. Without O_EXCL, the file is stored together with its first data. */
  const int to = openat(spec->to, spec->name,
                        O_WRONLY | O_CREAT | O_CLOEXEC | (spec->is_private ? O_NOFOLLOW : O_EXCL),
                        has_mode ? st->st_mode & 0777 : 0600);
  if (to < 0)
    return errno;
  int error = fill(spec, to);
  if (error == 0)
    error = copy_attributes(spec->from, to, has_mode);
  if (qfs_is_copied(error) && out_made != NULL && fstat(to, out_made) != 0)
    error = errno;
  return close(to) != 0 && qfs_is_copied(error) ? errno : error;
}

static int make_symlink(const QfsFileCopy *spec) {
  char target[PATH_MAX + 1] = "";
  return cli_file_readlink(spec->from, target, sizeof target - 1) < 0
             ? errno
             : error_of(symlinkat(target, spec->to, spec->name));
}

static int make_other(const QfsFileCopy *spec, struct stat *out_made) {
  const struct stat *st = &spec->from->st;
  int error = S_ISLNK(st->st_mode)
                  ? make_symlink(spec)
                  : error_of(mknodat(spec->to, spec->name, st->st_mode & S_IFMT, st->st_rdev));
  if (error != 0)
    return error;
  g_auto(CliFile) made = cli_file_in(spec->to, spec->name);
  if (made.error != 0)
    return made.error;
  /* These calls return no descriptor, so another user may have swapped in another file. */
  if ((made.st.st_mode & S_IFMT) != (st->st_mode & S_IFMT) || made.st.st_rdev != st->st_rdev ||
      made.st.st_nlink != 1 || (!spec->is_private && made.st.st_uid != geteuid()))
    return EAGAIN;
  error = qfs_copy_attributes(spec->from, made.fd);
  return qfs_is_copied(error) && out_made != NULL && fstat(made.fd, out_made) != 0 ? errno : error;
}

int qfs_copy_file(const QfsFileCopy *spec, struct stat *out_made) {
  const int error = (S_ISREG(spec->from->st.st_mode) ? make_value : make_other)(spec, out_made);
  if (!qfs_is_copied(error) && error != EEXIST)
    unlinkat(spec->to, spec->name, 0);
  return error;
}

/* ---- Temporary and final file names ---- */

char *qfs_draft_name(void) {
  return g_strdup_printf(QFS_DRAFT_PREFIX "%08x%08x", g_random_int(), g_random_int());
}

gboolean qfs_name_is_taken(int dir, const char *name) {
  struct stat st;
  return fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

int qfs_draft_publish(int dir, const char *draft, const char *name) {
  const int error = error_of(renameat2(dir, draft, dir, name, RENAME_NOREPLACE));
  if (error != EINVAL) /* EINVAL means that the file system, such as NFS, lacks RENAME_NOREPLACE. */
    return error;
  if (qfs_name_is_taken(dir, name))
    return EEXIST;
  return errno == ENOENT ? error_of(renameat(dir, draft, dir, name)) : errno;
}
