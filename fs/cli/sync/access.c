/* access.c - gives a file of the copy the readers of its key, and never more.
 *
 * Only the owner may write to a file, because a change of the copy would bypass the check.
 */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/history/common/compare.h"
#include "fs/cli/tree/tree.h"
#include "storage/record/acl.h"
#include "storage/record/xattrs.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

/* This leaves out the set-ID bits too. */
#define COPIED_BITS (S_IRWXU | S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH)
#define OWNER_SHIFT 6
#define GROUP_SHIFT 3

gboolean sync_access_equal(const QfsScanAccess *a, const QfsScanAccess *b) {
  return a->uid == b->uid && a->gid == b->gid && a->mode == b->mode &&
         a->acl_digest == b->acl_digest;
}

gboolean sync_rights_read(int fd, SyncRights *out) {
  g_autofree char *path = qfs_descriptor_path(fd);
  struct statx st;
  /* The event of a change may arrive before the kernel has dropped the old attributes. */
  if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &st) != 0)
    return FALSE;
  GBytes *acl = cli_read_acl(path);
  if (acl != NULL)
    *out = (SyncRights){qfs_scan_access_of(acl, st.stx_uid, st.stx_gid, st.stx_mode), acl};
  return acl != NULL;
}

static gboolean remove_acl(int fd, const char *name) {
  return fremovexattr(fd, name) == 0 || errno == ENODATA || errno == EOPNOTSUPP;
}

gboolean sync_rights_reset(int fd) {
  return remove_acl(fd, QFS_ACL_DEFAULT) && remove_acl(fd, QFS_XATTR_ACCESS_ACL) &&
         fchmod(fd, S_IRWXU) == 0;
}

/* EINVAL means that the caller's user namespace lacks an ID. */
static gboolean is_impossible(int error) {
  return error == EPERM || error == EINVAL || error == EOPNOTSUPP;
}

/* Gives the file as much of its owner and group as the caller may, and stores its attributes in *out. */
static gboolean give_away(int fd, const QfsScanAccess *access, struct stat *out) {
  if (fstat(fd, out) != 0)
    return FALSE;
  if (out->st_uid == access->uid && out->st_gid == access->gid)
    return TRUE;
  const gboolean is_given = fchown(fd, access->uid, access->gid) == 0 ||
                            (is_impossible(errno) && fchown(fd, (uid_t)-1, access->gid) == 0);
  return (is_given || is_impossible(errno)) && fstat(fd, out) == 0;
}

/* Returns the mode for a file without an ACL that has the owner and group in `st`. A user who may have moved to
 * another class limits the rights of that class. */
static mode_t narrowed_mode(const QfsScanAccess *access, const struct stat *st) {
  const mode_t mode = access->strict_mode;
  mode_t owner = mode >> OWNER_SHIFT & S_IRWXO, group = mode >> GROUP_SHIFT & S_IRWXO,
         others = mode & S_IRWXO;
  if (st->st_gid != access->gid)
    group = others = group & others;
  if (st->st_uid != access->uid) {
    group &= owner;
    others &= owner;
    owner |= R_OK; /* The caller has read the key. */
  }
  return owner << OWNER_SHIFT | group << GROUP_SHIFT | others;
}

gboolean sync_rights_give(int fd, const SyncRights *rights) {
  const QfsScanAccess *access = &rights->access;
  struct stat st;
  if (!give_away(fd, access, &st))
    return FALSE;
  mode_t mode = narrowed_mode(access, &st);
  gsize len = 0;
  const void *acl =
      rights->acl != NULL ? qfs_xattrs_find(rights->acl, QFS_XATTR_ACCESS_ACL, &len) : NULL;
  const gboolean has_same_owners = st.st_uid == access->uid && st.st_gid == access->gid;
  /* The kernel ignores an ACL whose mask is empty, even the entries that deny. */
  const gboolean has_mask = (access->mode & COPIED_BITS & S_IRWXG) != 0;
  if (acl != NULL && has_same_owners && has_mask) {
    if (fsetxattr(fd, QFS_XATTR_ACCESS_ACL, acl, len, 0) == 0)
      mode = access->mode;
    else if (!is_impossible(errno))
      return FALSE;
  }
  if (S_ISDIR(st.st_mode) && st.st_uid == geteuid())
    mode |= S_IRWXU; /* The check may add files. */
  return fchmod(fd, mode & COPIED_BITS) == 0;
}
