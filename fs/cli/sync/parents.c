/* parents.c - checks the directories above LOCAL, as StrictModes does in sshd(8).
 *
 * A user who can rename one of them could show the check one tree, and the service another.
 */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/client/link_trust.h"
#include "fs/cli/common/error.h"
#include "fs/cli/tree/tree.h"
#include "fs/util/shell.h"
#include "storage/record/acl.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>

/* Returns TRUE if `gid` is the primary group of the user `uid`, has that user's name, and lists nobody else. */
static gboolean is_private_group(gid_t gid, uid_t uid) {
  const struct passwd *user = getpwuid(uid);
  const struct group *group = getgrgid(gid);
  if (user == NULL || group == NULL || user->pw_gid != gid ||
      strcmp(user->pw_name, group->gr_name) != 0)
    return FALSE;
  for (char **member = group->gr_mem; *member != NULL; member++)
    if (strcmp(*member, user->pw_name) != 0)
      return FALSE;
  return TRUE;
}

static gboolean lets_others_rename(const char *path, const struct stat *st) {
  if ((st->st_mode & S_ISVTX) != 0 || (st->st_mode & (S_IWGRP | S_IWOTH)) == 0)
    return FALSE;
  g_autoptr(GBytes) xattrs = cli_read_acl(path);
  if (xattrs == NULL || (st->st_mode & S_IWOTH) != 0)
    return TRUE;
  gsize len = 0;
  const void *acl = qfs_xattrs_find(xattrs, QFS_XATTR_ACCESS_ACL, &len);
  if (acl != NULL && (qfs_acl_named_rights(acl, len, geteuid()) & W_OK) != 0)
    return TRUE;
  const gboolean group_writes = (qfs_acl_mode_without(xattrs, st->st_mode) & S_IWGRP) != 0;
  return group_writes && !is_private_group(st->st_gid, 0) &&
         !is_private_group(st->st_gid, geteuid());
}

static gboolean check_directory(const char *path, const char *local) {
  struct stat st;
  if (lstat(path, &st) != 0) {
    cli_fail_errno(path, errno, "nothing was published");
    return FALSE;
  }
  /* In a container, the directories of the machine's root have an unmapped owner. */
  if (!cli_is_root_or_caller(st.st_uid) && !qfs_uid_is_unmapped(st.st_uid)) {
    cli_fail(CLI_CODE_DENIED,
             "sync: %s belongs to another user, who could replace %s; choose a directory elsewhere",
             path, local);
    return FALSE;
  }
  if (!lets_others_rename(path, &st))
    return TRUE;
  g_autofree char *word = qfs_shell_path(path);
  cli_fail(CLI_CODE_DENIED,
           "sync: other users could replace %s; choose a directory elsewhere, or run: chmod +t %s",
           local, word);
  return FALSE;
}

/* Checks the directories above `path`, which is absolute and leads through no link. */
static gboolean check_above(const char *path, const char *local) {
  for (const char *slash = path; slash != NULL; slash = strchr(slash + 1, '/')) {
    g_autofree char *directory = g_strndup(path, (gsize)MAX(slash - path, 1));
    if (!check_directory(directory, local))
      return FALSE;
  }
  return TRUE;
}

gboolean sync_check_parents(const CliPath *local) {
  for (guint i = 0; i < local->followed->len; i++)
    if (!check_above(local->followed->pdata[i], local->absolute))
      return FALSE;
  return check_above(local->absolute, local->absolute);
}
