/* compare.c - compares the content and the attributes of two files. See compare.h. */
#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"
#include "fs/util/time_xattrs.h"
#include "storage/os/process.h"
#include "storage/record/acl.h"
#include "storage/record/expiry.h"
#include "storage/record/xattrs.h"

#include <errno.h>
#include <linux/limits.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define PIECE_BYTES (1 << 17)
#define SMALL_XATTR_BYTES 64

CliFile cli_file_of(int fd) {
  CliFile file = {.fd = fd};
  if (fd < 0 || fstatat(fd, "", &file.st, AT_EMPTY_PATH) != 0)
    file.error = errno;
  return file;
}

CliFile cli_file_in(int dir, const char *name) {
  return cli_file_of(dir >= 0 ? openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1);
}

CliFile cli_file_find(int top, const char *key) {
  g_auto(CliFd) parent = cli_open_parent(top, key);
  return cli_file_in(parent, cli_name_of(key));
}

char *qfs_descriptor_path(int fd) {
  return g_strdup_printf("/proc/self/fd/%d", fd);
}

int cli_file_open(const CliFile *file) {
  if (file->saved != NULL)
    return fcntl(file->saved->spool, F_DUPFD_CLOEXEC, 0);
  g_autofree char *path = qfs_descriptor_path(file->fd);
  return open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
}

gssize cli_file_pread(const CliFile *file, int fd, void *bytes, gsize len, off_t at) {
  if (file->saved == NULL)
    return pread(fd, bytes, len, at);
  const gsize left = (gsize)MAX(file->st.st_size - at, 0);
  return pread(fd, bytes, MIN(len, left), file->saved->offset + at);
}

off_t cli_file_lseek(const CliFile *file, int fd, off_t at, int data_or_hole) {
  if (file->saved == NULL)
    return lseek(fd, at, data_or_hole);
  const off_t start = file->saved->offset, found = lseek(fd, start + at, data_or_hole);
  if (found < 0)
    return -1;
  if (found - start < file->st.st_size || data_or_hole == SEEK_HOLE)
    return MIN(found - start, file->st.st_size);
  errno = ENXIO;
  return -1;
}

/* Returns saved bytes as getxattr does. */
static gssize give(GBytes *bytes, void *buffer, gsize size) {
  gsize len;
  gconstpointer data = g_bytes_get_data(bytes, &len);
  if (size > 0 && len > size) {
    errno = ERANGE;
    return -1;
  }
  if (size > 0 && len > 0)
    memcpy(buffer, data, len);
  return (gssize)len;
}

gssize cli_file_readlink(const CliFile *file, char *target, gsize size) {
  if (file->saved == NULL)
    return readlinkat(file->fd, "", target, size);
  g_autoptr(GBytes) bytes = g_bytes_new_static(file->saved->target, strlen(file->saved->target));
  return give(bytes, target, size);
}

gssize cli_file_listxattr(const CliFile *file, char *names, gsize size) {
  if (file->saved != NULL)
    return give(file->saved->xattr_names, names, size);
  g_autofree char *path = qfs_descriptor_path(file->fd);
  const gssize len = listxattr(path, names, size);
  for (char *name = names; name < names + len; name += strlen(name) + 1)
    if (strcmp(name, QFS_XATTR_EXPIRES) == 0) {
      const char *rest = name + sizeof QFS_XATTR_EXPIRES;
      memmove(name, rest, (gsize)(names + len - rest));
      return len - (gssize)sizeof QFS_XATTR_EXPIRES;
    }
  return len;
}

gssize cli_file_getxattr(const CliFile *file, const char *name, void *value, gsize size) {
  if (file->saved == NULL) {
    g_autofree char *path = qfs_descriptor_path(file->fd);
    return getxattr(path, name, value, size);
  }
  const GPtrArray *values = file->saved->xattr_values;
  const char *listed = g_bytes_get_data(file->saved->xattr_names, NULL);
  for (guint i = 0; i < values->len; i++, listed += strlen(listed) + 1)
    if (strcmp(listed, name) == 0)
      return give(values->pdata[i], value, size);
  errno = ENODATA;
  return -1;
}

void cli_file_clear(CliFile *file) {
  if (file->fd >= 0)
    cli_fd_close(g_steal_fd(&file->fd));
}

gboolean qfs_same_time(struct timespec a, struct timespec b) {
  return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

gboolean cli_file_has_times(const CliFile *file) {
  return file->st.st_ctim.tv_sec != 0;
}

gboolean cli_file_is_database(const CliFile *file) {
  static const char header[] = "SQLite format 3";
  if (file->error != 0)
    return file->error != ELOOP && file->error != ENOENT;
  if (!S_ISREG(file->st.st_mode) || file->st.st_size < (off_t)sizeof header)
    return FALSE;
  g_auto(CliFd) fd = cli_file_open(file);
  char start[sizeof header] = "";
  return fd < 0 || cli_file_pread(file, fd, start, sizeof start, 0) < 0 ||
         memcmp(start, header, sizeof header) == 0;
}

/* Reads an attribute into `value`, which is all zeros and stays terminated. Returns its length, or -1. */
static gssize read_xattr(const CliFile *file, const char *name, char *value) {
  if (file->error != 0 || !(S_ISREG(file->st.st_mode) || S_ISDIR(file->st.st_mode)))
    return -1;
  return cli_file_getxattr(file, name, value, SMALL_XATTR_BYTES - 1);
}

char *cli_file_xattr(const CliFile *file, const char *name) {
  char value[SMALL_XATTR_BYTES] = "";
  const gssize len = read_xattr(file, name, value);
  return len >= 0 ? g_base64_encode((const guchar *)value, (gsize)len) : NULL;
}

QfsIdentity cli_file_identity(const CliFile *file) {
  if (file->saved != NULL)
    return file->saved->identity;
  char value[SMALL_XATTR_BYTES] = "";
  if (file->error == 0)
    cli_file_getxattr(file, QFS_XATTR_IDENTITY, value, sizeof value - 1);
  return qfs_identity_parse(value);
}

gint64 cli_file_deadline(const CliFile *file) {
  char value[SMALL_XATTR_BYTES] = "";
  return S_ISREG(file->st.st_mode) && read_xattr(file, QFS_XATTR_EXPIRES, value) > 0
             ? qfs_deadline_parse(value)
             : 0;
}

gboolean qfs_deadline_has_passed(gint64 deadline_ms, gint64 skew_ms) {
  return qfs_expiry_is_due(deadline_ms, g_get_real_time() / 1000 - skew_ms);
}

/* Returns the first offset from `at` that may hold data. */
static off_t skip_hole(const CliFile *file, int fd, off_t at) {
  const struct stat *st = &file->st;
  const off_t data =
      st->st_blocks * 512 < st->st_size ? cli_file_lseek(file, fd, at, SEEK_DATA) : at;
  return data >= 0 ? data : errno == ENXIO ? st->st_size : at;
}

static gboolean have_same_bytes(const CliFile *a, const CliFile *b) {
  g_auto(CliFd) fd_a = cli_file_open(a), fd_b = cli_file_open(b);
  g_autofree char *in_a = g_malloc(PIECE_BYTES), *in_b = g_malloc(PIECE_BYTES);
  for (off_t at = 0; fd_a >= 0 && fd_b >= 0;) {
    const off_t data_a = skip_hole(a, fd_a, at), data_b = skip_hole(b, fd_b, at);
    at = MIN(data_a, data_b);
    const gssize len = cli_file_pread(a, fd_a, in_a, PIECE_BYTES, at);
    if (len <= 0 || cli_file_pread(b, fd_b, in_b, (gsize)len, at) != len ||
        memcmp(in_a, in_b, (gsize)len) != 0)
      return len == 0;
    at += len;
  }
  return FALSE;
}

static gboolean have_same_target(const CliFile *a, const CliFile *b) {
  char of_a[PATH_MAX], of_b[PATH_MAX];
  const gssize len = cli_file_readlink(a, of_a, sizeof of_a);
  return len >= 0 && cli_file_readlink(b, of_b, sizeof of_b) == len &&
         memcmp(of_a, of_b, (gsize)len) == 0;
}

static gboolean have_same_xattrs(const CliFile *a, const CliFile *b) {
  g_autofree char *names = g_malloc(XATTR_LIST_MAX), *of_a = g_malloc(XATTR_SIZE_MAX),
                  *of_b = g_malloc(XATTR_SIZE_MAX);
  const gssize len = cli_file_listxattr(a, names, XATTR_LIST_MAX);
  if (len < 0 || cli_file_listxattr(b, of_b, XATTR_LIST_MAX) != len)
    return FALSE;
  for (const char *name = names; name < names + len; name += strlen(name) + 1) {
    const gssize size = cli_file_getxattr(a, name, of_a, XATTR_SIZE_MAX);
    if (size < 0 || cli_file_getxattr(b, name, of_b, XATTR_SIZE_MAX) != size ||
        memcmp(of_a, of_b, (gsize)size) != 0)
      return FALSE;
  }
  return TRUE;
}

static gboolean have_same_mode(const struct stat *x, const struct stat *y) {
  return x->st_mode == y->st_mode && x->st_uid == y->st_uid && x->st_gid == y->st_gid;
}

gboolean cli_file_has_same_owner_and_xattrs(const CliFile *a, const CliFile *b) {
  return a->st.st_uid == b->st.st_uid && a->st.st_gid == b->st.st_gid && have_same_xattrs(a, b);
}

gboolean cli_file_has_same_access(const CliFile *a, const CliFile *b) {
  return a->st.st_mode == b->st.st_mode && cli_file_has_same_owner_and_xattrs(a, b);
}

gboolean cli_file_is_same(const CliFile *a, const CliFile *b) {
  const struct stat *x = &a->st, *y = &b->st;
  /* The stored version may lack a change that stat already shows, such as a deferred truncation. */
  if (a->error != 0 || b->error != 0 || x->st_dev != y->st_dev || x->st_size != y->st_size ||
      !have_same_mode(x, y) || !qfs_same_time(x->st_mtim, y->st_mtim) ||
      !qfs_same_time(x->st_ctim, y->st_ctim))
    return FALSE;
  const QfsIdentity identity = cli_file_identity(a);
  return identity.file != 0 && identity.version == cli_file_identity(b).version;
}

QfsDifference cli_file_compare(const CliFile *a, const CliFile *b) {
  const struct stat *x = &a->st, *y = &b->st;
  if ((x->st_mode & S_IFMT) != (y->st_mode & S_IFMT) || x->st_rdev != y->st_rdev ||
      (!S_ISDIR(x->st_mode) && x->st_size != y->st_size))
    return QFS_CONTENT_DIFFERS;
  if (cli_file_is_same(a, b))
    return QFS_NOTHING_DIFFERS;
  if ((S_ISREG(x->st_mode) && !have_same_bytes(a, b)) ||
      (S_ISLNK(x->st_mode) && !have_same_target(a, b)))
    return QFS_CONTENT_DIFFERS;
  if (!cli_file_has_same_access(a, b))
    return QFS_ATTRIBUTES_DIFFER;
  return qfs_same_time(x->st_mtim, y->st_mtim) ? QFS_NOTHING_DIFFERS : QFS_MTIME_DIFFERS;
}

static gboolean is_same_directory(const CliFile *from, const CliFile *to) {
  const guint64 file = from->st.st_dev == to->st.st_dev ? cli_file_identity(from).file : 0;
  return file != 0 && file == cli_file_identity(to).file;
}

/* `acl` is a buffer of QFS_XATTR_VALUE_MAX bytes, which *out borrows. Returns FALSE on failure. */
static gboolean read_protection(const CliFile *dir, char *acl, QfsProtection *out) {
  struct stat st = dir->st;
  const gssize len = cli_file_getxattr(dir, QFS_XATTR_ACCESS_ACL, acl, QFS_XATTR_VALUE_MAX);
  if ((len < 0 && errno != ENODATA && errno != EOPNOTSUPP) ||
      (dir->saved == NULL && fstat(dir->fd, &st) != 0))
    return FALSE;
  *out = (QfsProtection){st.st_uid, st.st_gid, st.st_mode, acl, (gsize)MAX(len, 0)};
  return TRUE;
}

gboolean qfs_directory_grants_no_more(const CliFile *to, const CliFile *from) {
  g_autofree char *acls = g_malloc_n(2, QFS_XATTR_VALUE_MAX);
  QfsProtection now, before;
  return read_protection(to, acls, &now) &&
         read_protection(from, acls + QFS_XATTR_VALUE_MAX, &before) &&
         qfs_is_same_user(now.uid, before.uid) && qfs_protection_grants_no_more(&now, &before);
}

gboolean qfs_directory_admits_no_more(const CliFile *to, const CliFile *from) {
  g_autofree char *acls = g_malloc_n(2, QFS_XATTR_VALUE_MAX);
  QfsProtection now, before;
  return read_protection(to, acls, &now) &&
         read_protection(from, acls + QFS_XATTR_VALUE_MAX, &before) &&
         (qfs_is_same_user(now.uid, before.uid) || qfs_is_same_user(now.uid, geteuid())) &&
         qfs_protection_admits_no_more(&now, &before);
}

static gboolean is_private(const CliFile *dir) {
  g_autofree char *acl = g_malloc(QFS_XATTR_VALUE_MAX);
  QfsProtection protection;
  return !read_protection(dir, acl, &protection) || qfs_protection_is_private(&protection);
}

gboolean qfs_directory_was_opened(const CliFile *from, const CliFile *to) {
  const gboolean is_given_away =
      to->st.st_uid != 0 && !qfs_is_same_user(to->st.st_uid, from->st.st_uid);
  return is_private(from) && (is_given_away || ((to->st.st_mode & (S_IXGRP | S_IXOTH)) != 0 &&
                                                !qfs_directory_grants_no_more(to, from)));
}

gboolean qfs_directory_exposes(const CliFile *from, const CliFile *to, gboolean parent_exposes) {
  return !is_same_directory(from, to) &&
         (parent_exposes || !qfs_directory_grants_no_more(to, from));
}
