/* access.c - gives a file of the copy the readers of its key, and never more.
 *
 * Every file belongs to the caller, and nobody else may write to it, because a change of the copy would bypass the
 * check. The owner of a key reads its copy through an entry of the ACL.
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

/* Gives the file the group `gid` if the caller may, and stores its attributes in *out. */
static gboolean try_group(int fd, gid_t gid, struct stat *out) {
  if (fstat(fd, out) != 0)
    return FALSE;
  if (out->st_gid == gid)
    return TRUE;
  return fchown(fd, (uid_t)-1, gid) == 0 ? fstat(fd, out) == 0 : is_impossible(errno);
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
  if (S_ISDIR(st->st_mode))
    owner = S_IRWXO; /* The check may add files. */
  return (owner << OWNER_SHIFT | group << GROUP_SHIFT | others) & COPIED_BITS;
}

/* Returns TRUE if the mode alone would take a right from a user of the key. */
static gboolean needs_acl(const QfsScanAccess *access, uid_t owner) {
  const mode_t mode = access->mode, of_owner = mode >> OWNER_SHIFT;
  const mode_t differences = (of_owner ^ mode >> GROUP_SHIFT) | (of_owner ^ mode);
  return access->acl_digest != 0 || (access->uid != owner && (differences & (R_OK | X_OK)) != 0);
}

gboolean sync_rights_give(int fd, const SyncRights *rights) {
  const QfsScanAccess *access = &rights->access;
  struct stat st;
  if (!try_group(fd, access->gid, &st))
    return FALSE;
  const mode_t mode = narrowed_mode(access, &st);
  if (st.st_gid == access->gid && needs_acl(access, st.st_uid)) {
    QfsProtection key = {.uid = access->uid, .gid = access->gid, .mode = access->mode};
    if (rights->acl != NULL)
      key.acl = qfs_xattrs_find(rights->acl, QFS_XATTR_ACCESS_ACL, &key.acl_len);
    g_autoptr(GBytes) acl = qfs_acl_for_read_only_copy(&key, st.st_uid, mode >> OWNER_SHIFT);
    if (fsetxattr(fd, QFS_XATTR_ACCESS_ACL, g_bytes_get_data(acl, NULL), g_bytes_get_size(acl),
                  0) == 0)
      return TRUE;
    if (!is_impossible(errno))
      return FALSE;
  }
  return fchmod(fd, mode) == 0;
}
