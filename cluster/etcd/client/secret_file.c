/* secret_file.c - reads a file that holds a password or a key, and checks that it is private. */
#include "cluster/etcd/client/secret_file.h"

#include "cluster/engine.h"
#include "storage/os/plain_file.h"
#include "storage/record/acl.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

char *secret_file_read(const char *option, const char *path, GError **error) {
  g_autofree char *text = NULL;
  gsize length;
  if (!g_file_get_contents(path, &text, &length, error)) {
    g_prefix_error(error, "%s: ", option);
    return NULL;
  }
  if (strlen(text) != length) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
                "%s: the file contains null bytes, as UTF-16 does; save it as UTF-8", option);
    return NULL;
  }
  while (length > 0 && (text[length - 1] == '\n' || text[length - 1] == '\r'))
    text[--length] = '\0';
  return g_strdup(text + qfs_byte_order_mark_length(text, length));
}

/* ---- Privacy ---- */

/* Returns TRUE if a user besides the owner, the group and this user has one of `rights`, which are
 * given as the mode's bits for others. */
static gboolean admits_others(const char *path, mode_t mode, mode_t rights) {
  g_autofree void *acl = g_malloc(XATTR_SIZE_MAX);
  const gssize len = getxattr(path, QFS_XATTR_ACCESS_ACL, acl, XATTR_SIZE_MAX);
  if (len > 0 && qfs_acl_is_valid(acl, (gsize)len))
    mode |= qfs_acl_named_rights(acl, (gsize)len, geteuid());
  return (mode & rights) != 0;
}

static gboolean is_below_private_directory(const char *path, uid_t file_owner) {
  char above[PATH_MAX];
  if (realpath(path, above) == NULL)
    return FALSE;
  for (char *slash; (slash = strrchr(above, '/')) != above;) {
    struct stat st;
    *slash = '\0';
    if (stat(above, &st) != 0)
      return FALSE;
    const gboolean has_trusted_owner =
        st.st_uid == 0 || st.st_uid == geteuid() || st.st_uid == file_owner;
    if (has_trusted_owner && !admits_others(above, st.st_mode, S_IXOTH))
      return TRUE;
  }
  return FALSE;
}

const char *secret_file_privacy_advice(const char *path) {
  struct statx st;
  if (statx(AT_FDCWD, path, 0, STATX_BASIC_STATS, &st) != 0 ||
      !admits_others(path, st.stx_mode, S_IROTH | S_IWOTH))
    return NULL;
  if (st.stx_nlink == 1 && is_below_private_directory(path, st.stx_uid))
    return NULL;
  struct statvfs volume;
  const gboolean is_read_only = statvfs(path, &volume) == 0 && (volume.f_flag & ST_RDONLY) != 0;
  if (is_read_only && (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0)
    return NULL;
  if (is_read_only)
    return "its filesystem is read-only, so provide it with the mode 440 (defaultMode: 0440 in "
           "Kubernetes), or use a copy made by 'install -m 600'";
  if (geteuid() != 0 && geteuid() != st.stx_uid)
    return "ask its owner to remove their access, or use a copy made by 'install -m 600'";
  return "run 'chmod 600' on it, or move it into a private directory";
}
