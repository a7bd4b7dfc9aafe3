/* submounts.c - searches the mount tables for mounts inside the store. See submounts.h. */
#include "fs/multihost/submounts.h"
#include "fs/daemon/mountpoint.h"
#include "fs/inode/path.h"
#include "fs/multihost/multihost_private.h"
#include "storage/os/process.h"

#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

struct QfsSubmounts {
  GMutex lock;       /* Protects `has_none`, and serializes the reading of mount tables. */
  int table;         /* The daemon's mount table, for which poll reports each change once. */
  char *namespace;   /* The name of the daemon's mount namespace, or NULL if it is unknown. */
  gboolean has_none; /* The table had no mount inside the store when it was last read. */
};

QfsSubmounts *qfs_submounts_new(void) {
  QfsSubmounts *submounts = g_new0(QfsSubmounts, 1);
  g_mutex_init(&submounts->lock);
  submounts->table = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
  submounts->namespace = g_file_read_link("/proc/self/ns/mnt", NULL);
  return submounts;
}

void qfs_submounts_free(QfsSubmounts *submounts) {
  if (submounts == NULL)
    return;
  if (submounts->table >= 0)
    close(submounts->table);
  g_mutex_clear(&submounts->lock);
  g_free(submounts->namespace);
  g_free(submounts);
}

/* Returns the mount points inside the store that the process `pid` sees, as paths from the store's
 * root. The store may be mounted in several places, and also in part. */
static GPtrArray *list_points(const QfsFs *fs, const char *pid) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_of_process(pid);
  g_autoptr(GHashTable) own = g_hash_table_new(g_int_hash, g_int_equal);
  for (guint i = 0; i < mounts->len; i++) {
    QfsMount *mount = mounts->pdata[i];
    if (qfs_mount_is_ours(mount) && mount->minor == fs->own.minor)
      g_hash_table_insert(own, &mount->id, mount);
  }
  GPtrArray *points = g_ptr_array_new_with_free_func(g_free);
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *mount = mounts->pdata[i], *parent = g_hash_table_lookup(own, &mount->parent);
    /* A mount that covers the root of its parent does not depend on any name. */
    if (parent != NULL && strlen(mount->path) > strlen(parent->path))
      g_ptr_array_add(points,
                      g_build_filename(parent->root, mount->path + strlen(parent->path), NULL));
  }
  return points;
}

static gboolean has_point_in(const GPtrArray *points, const char *path) {
  const gsize length = strlen(path);
  for (guint i = 0; i < points->len; i++) {
    const char *point = (const char *)points->pdata[i] + strlen("/");
    if (strncmp(point, path, length) == 0 && (point[length] == '/' || point[length] == '\0'))
      return TRUE;
  }
  return FALSE;
}

static gboolean daemon_sees_mount(const QfsFs *fs, QfsSubmounts *submounts, const char *path) {
  struct pollfd change = {.fd = submounts->table, .events = POLLPRI};
  if (poll(&change, 1, 0) == 0 && submounts->table >= 0 && submounts->has_none)
    return FALSE;
  g_autoptr(GPtrArray) points = list_points(fs, "self");
  submounts->has_none = points->len == 0;
  return has_point_in(points, path);
}

static gboolean caller_sees_mount(const QfsFs *fs, const QfsSubmounts *submounts, pid_t thread,
                                  const char *path) {
  g_autofree char *link = qfs_thread_path(thread, "ns/mnt");
  g_autofree char *namespace = link != NULL ? g_file_read_link(link, NULL) : NULL;
  if (link == NULL || (namespace != NULL && g_strcmp0(namespace, submounts->namespace) == 0))
    return FALSE;
  g_autofree char *pid = g_strdup_printf("%d", thread);
  g_autoptr(GPtrArray) points = list_points(fs, pid);
  return has_point_in(points, path);
}

/* Returns the key of `name` in `dir`, or NULL if that is known to be no directory. */
static char *key_of_directory(QfsFs *fs, QfsInode *dir, const char *name) {
  g_autofree char *key = NULL;
  QFS_LOCK_SCOPE(fs);
  if (qfs_inode_child_key_locked(dir, name, &key) != 0)
    return NULL;
  const QfsInode *inode = qfs_inode_by_key_locked(fs, key);
  return inode == NULL || qfs_inode_is_dir(inode) ? g_steal_pointer(&key) : NULL;
}

gboolean qfs_submounts_exist(QfsFs *fs, pid_t thread, QfsInode *dir, const char *name) {
  QfsSubmounts *submounts = fs->multihost->submounts;
  g_autofree char *key = key_of_directory(fs, dir, name);
  if (key == NULL)
    return FALSE;
  g_autofree char *path = qfs_paths_of_key(key, fs);
  g_mutex_lock(&submounts->lock);
  const gboolean has_mount =
      daemon_sees_mount(fs, submounts, path) || caller_sees_mount(fs, submounts, thread, path);
  g_mutex_unlock(&submounts->lock);
  return has_mount;
}
