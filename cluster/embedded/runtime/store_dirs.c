/* store_dirs.c - creates and examines the directories of a store that is being opened. */
#include "cluster/embedded/runtime/store_private.h"

#include "cluster/embedded/runtime/store_recovery.h"
#include "storage/os/owner.h"
#include "storage/os/plain_file.h"
#include "storage/os/sync_switch.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void qfs_store_set_errno_error(GError **error, const char *what, const char *path, int err) {
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED, "cannot %s %s: %s", what, path,
              qfs_plain_file_strerror(err));
}

gboolean qfs_store_sync_dir(const char *path, GError **error) {
  if (qfs_sync_directory(path))
    return TRUE;
  qfs_store_set_errno_error(error, "sync", path, errno);
  return FALSE;
}

gboolean qfs_store_make_dirs(QfsStore *store, const char *path, GError **error) {
  if (g_file_test(path, G_FILE_TEST_IS_DIR))
    return TRUE;
  g_autofree char *parent = g_path_get_dirname(path);
  if (strcmp(parent, path) != 0 && !qfs_store_make_dirs(store, parent, error))
    return FALSE;
  if (g_mkdir(path, 0700) < 0) {
    qfs_store_set_errno_error(error, "create directory", path, errno);
    return FALSE;
  }
  qfs_owner_keep(path);
  g_ptr_array_add(store->made_dirs, g_strdup(path));
  return qfs_store_sync_dir(parent, error);
}

/* Returns TRUE if node_dir, with symbolic links resolved, is inside the store's directory. If
 * node_dir does not exist, its nearest existing ancestor is tested. */
static gboolean lies_in_store(const QfsStore *store, const char *node_dir) {
  g_autofree char *at = g_strdup(node_dir);
  char *real = NULL;
  while ((real = realpath(at, NULL)) == NULL && errno == ENOENT &&
         !g_file_test(at, G_FILE_TEST_IS_SYMLINK)) {
    char *parent = g_path_get_dirname(at);
    g_free(at);
    at = parent;
  }
  char *top = realpath(store->dir, NULL);
  const gsize len = top != NULL ? strlen(top) : 0;
  const gboolean lies = real != NULL && top != NULL && strncmp(real, top, len) == 0 &&
                        (real[len] == '/' || real[len] == '\0');
  free(real);
  free(top);
  return lies;
}

QfsNodeSet qfs_store_default_dirs(const QfsStore *store) {
  QfsNodeSet nodes = 0;
  for (guint number = 1; number <= qfs_store_places(store); number++) {
    g_autofree char *usual = qfs_default_node_dir(store->dir, number);
    for (guint node = 1; node <= qfs_store_places(store); node++)
      if (strcmp(usual, store->node_dirs[node - 1]) == 0)
        nodes |= QFS_NODE_BIT(node);
  }
  return nodes;
}

gboolean qfs_store_may_be_of_original(const QfsStore *store, const QfsStoreConf *conf,
                                      const char *node_dir) {
  return conf->is_moved && !lies_in_store(store, node_dir);
}

gboolean qfs_store_look_for_replica(const char *dir, gboolean *out_holds, GError **error) {
  const QfsPresence replica = qfs_find_replica(dir);
  if (replica == QFS_UNDETERMINED)
    qfs_store_set_errno_error(error, "look for a replica in", dir, errno);
  *out_holds = replica == QFS_PRESENT;
  return replica != QFS_UNDETERMINED;
}

gboolean qfs_store_parent_is_there(const QfsStore *store, guint node, GError **error) {
  g_autofree char *parent = g_path_get_dirname(store->node_dirs[node - 1]);
  g_autoptr(GError) problem = NULL;
  if (qfs_directory_check(parent, &problem))
    return TRUE;
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
              "node%u=%s: %s; mount its disk or create the directory", node,
              store->node_dirs[node - 1], problem->message);
  return FALSE;
}
