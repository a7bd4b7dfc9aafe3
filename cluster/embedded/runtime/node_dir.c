/* node_dir.c - claims the directory of a node. See node_dir.h. */
#include "cluster/embedded/runtime/node_dir.h"

#include "cluster/embedded/runtime/store_private.h"
#include "storage/os/owner.h"
#include "storage/os/plain_file.h"
#include "storage/os/replica_error.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <unistd.h>

#define LOCK_NAME "replica.lock"

gboolean qfs_node_dir_is_claimed(const char *dir) {
  static const char *const names[] = {"replica.db", LOCK_NAME, "replica.conf"};
  for (gsize i = 0; i < G_N_ELEMENTS(names); i++) {
    g_autofree char *path = g_build_filename(dir, names[i], NULL);
    if (qfs_presence(path, NULL) != QFS_ABSENT)
      return TRUE;
  }
  return FALSE;
}

/* These two functions set errno if they fail. */
static gboolean add_lock_file(const char *dir) {
  g_autofree char *path = g_build_filename(dir, LOCK_NAME, NULL);
  const int fd = qfs_plain_file_open(path, O_RDWR | O_CREAT);
  if (fd < 0)
    return FALSE;
  close(fd);
  return qfs_store_sync_dir(dir, NULL);
}

static gboolean create_claimed(const char *dir) {
  g_autofree char *draft = g_strconcat(dir, ".XXXXXX", NULL), *parent = g_path_get_dirname(dir);
  if (g_mkdtemp(draft) == NULL)
    return FALSE;
  qfs_owner_keep(draft);
  if (add_lock_file(draft) && g_rename(draft, dir) == 0)
    return qfs_store_sync_dir(parent, NULL);
  const int code = errno;
  g_autofree char *lock = g_build_filename(draft, LOCK_NAME, NULL);
  g_unlink(lock);
  g_rmdir(draft);
  errno = code;
  return FALSE;
}

gboolean qfs_node_dir_claim(const char *dir, GError **error) {
  if (qfs_presence(dir, NULL) == QFS_ABSENT ? create_claimed(dir) : add_lock_file(dir))
    return TRUE;
  const int code = errno;
  const gboolean is_full = code == ENOSPC || code == EDQUOT;
  return qfs_replica_fail(error, is_full ? QFS_REPLICA_ERROR_NO_SPACE : QFS_REPLICA_ERROR_IO,
                          qfs_cause_of_errno(code), "%s: cannot create the node's directory: %s",
                          dir, qfs_plain_file_strerror(code));
}
