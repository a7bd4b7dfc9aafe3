/* mountpoint.c - reads the mount table, and checks, creates and unmounts mount points. See
 * mountpoint.h. */
#include "fs/daemon/mountpoint.h"

#include "fs/util/shell.h"
#include "storage/os/plain_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libmount.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

/* MOVE_MOUNT_BENEATH was added in Linux 6.5. Older headers lack the flag, and older kernels
 * reject it. */
#ifndef MOVE_MOUNT_BENEATH
#define MOVE_MOUNT_BENEATH 0x200
#endif

/* Maximum number of stacked dead mounts to remove. Repeated crashes can leave several on one
 * mount point. */
#define STALE_LAYERS_MAX 64

GQuark qfs_mountpoint_error_quark(void) {
  return g_quark_from_static_string("qfs-mountpoint-error");
}

void qfs_mount_free(QfsMount *mount) {
  if (mount == NULL)
    return;
  g_free(mount->path);
  g_free(mount->root);
  g_free(mount->type);
  g_free(mount->source);
  g_free(mount->options);
  g_free(mount);
}

gboolean qfs_mount_is_ours(const QfsMount *mount) {
  return mount != NULL && strcmp(mount->type, "fuse.quorumfs") == 0;
}

gboolean qfs_mount_is_partial(const QfsMount *mount) {
  return strcmp(mount->root, "/") != 0;
}

static QfsMount *mount_new(struct libmnt_fs *entry) {
  const char *source = mnt_fs_get_source(entry), *options = mnt_fs_get_fs_options(entry);
  QfsMount *mount = g_new0(QfsMount, 1);
  mount->id = mnt_fs_get_id(entry);
  mount->parent = mnt_fs_get_parent_id(entry);
  mount->path = g_strdup(mnt_fs_get_target(entry));
  mount->root = g_strdup(mnt_fs_get_root(entry));
  mount->type = g_strdup(mnt_fs_get_fstype(entry));
  mount->source = g_strdup(source != NULL ? source : "");
  mount->options = g_strdup(options != NULL ? options : "");
  mount->major = major(mnt_fs_get_devno(entry));
  mount->minor = minor(mnt_fs_get_devno(entry));
  char *user = NULL;
  if (mnt_fs_get_option(entry, "user_id", &user, NULL) == 0 && user != NULL)
    mount->uid = (unsigned)strtoul(user, NULL, 10);
  return mount;
}

/* libmount is used only to parse the table. Its search functions (mnt_table_find_*) may
 * canonicalize mount points, which would block on a FUSE mount whose daemon hangs. */
GPtrArray *qfs_mounts_of_process(const char *pid) {
  GPtrArray *mounts = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_mount_free);
  g_autofree char *file = g_build_filename("/proc", pid, "mountinfo", NULL);
  struct libmnt_table *table = mnt_new_table_from_file(file);
  struct libmnt_iter *iter = mnt_new_iter(MNT_ITER_FORWARD);
  struct libmnt_fs *entry;
  while (table != NULL && iter != NULL && mnt_table_next_fs(table, iter, &entry) == 0)
    g_ptr_array_add(mounts, mount_new(entry));
  mnt_free_iter(iter);
  mnt_unref_table(table);
  return mounts;
}

static GPtrArray *all_mounts(void) {
  return qfs_mounts_of_process("self");
}

GPtrArray *qfs_mounts_list(void) {
  GPtrArray *mounts = all_mounts();
  for (guint i = mounts->len; i-- > 0;)
    if (!qfs_mount_is_ours(g_ptr_array_index(mounts, i)))
      g_ptr_array_remove_index(mounts, i);
  return mounts;
}

QfsMount *qfs_mounts_find(const char *path) {
  g_autoptr(GPtrArray) mounts = all_mounts();
  for (guint i = mounts->len; i-- > 0;) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    if (strcmp(mount->path, path) == 0)
      return g_ptr_array_steal_index(mounts, i);
  }
  return NULL;
}

QfsMount *qfs_mounts_find_in(const QfsMount *outer) {
  g_autoptr(GPtrArray) mounts = all_mounts();
  const gsize len = strlen(outer->path);
  for (guint i = mounts->len; i-- > 0;) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    if (mount->id == outer->id)
      return NULL; /* Mounts older than `outer` are hidden beneath it. */
    if (strncmp(mount->path, outer->path, len) == 0 && mount->path[len] == '/')
      return g_ptr_array_steal_index(mounts, i);
  }
  return NULL;
}

/* Returns TRUE if the overlay has a layer at or below `path`. Its options look like
 * "lowerdir=A:B,upperdir=C". */
static gboolean has_layer_in(const QfsMount *overlay, const char *path) {
  g_auto(GStrv) words = g_strsplit_set(overlay->options, ",=:", -1);
  const gsize len = strlen(path);
  for (guint i = 0; words[i] != NULL; i++)
    if (strncmp(words[i], path, len) == 0 && (words[i][len] == '/' || words[i][len] == '\0'))
      return TRUE;
  return FALSE;
}

QfsMount *qfs_mounts_find_overlay(const QfsMount *below) {
  g_autoptr(GPtrArray) mounts = all_mounts();
  for (guint i = mounts->len; i-- > 0;) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    if (mount->id == below->id)
      return NULL;
    if (strcmp(mount->type, "overlay") == 0 && has_layer_in(mount, below->path))
      return g_ptr_array_steal_index(mounts, i);
  }
  return NULL;
}

int qfs_mount_id_of(int fd) {
  g_autofree char *file = g_strdup_printf("/proc/self/fdinfo/%d", fd);
  g_autofree char *text = NULL;
  const char *id = g_file_get_contents(file, &text, NULL, NULL) ? strstr(text, "mnt_id:") : NULL;
  return id != NULL ? atoi(id + strlen("mnt_id:")) : -1;
}

QfsMount *qfs_mounts_find_of(int fd) {
  const int id = qfs_mount_id_of(fd);
  g_autoptr(GPtrArray) mounts = all_mounts();
  for (guint i = 0; i < mounts->len; i++)
    if (((const QfsMount *)g_ptr_array_index(mounts, i))->id == id)
      return g_ptr_array_steal_index(mounts, i);
  return NULL;
}

char *qfs_mountpoint_resolve(const char *path) {
  g_autofree char *absolute = g_canonicalize_filename(path, NULL);
  char *real = realpath(absolute, NULL);
  if (real == NULL && strcmp(absolute, "/") != 0) {
    /* The last component may be missing or a dead mount. Symbolic links in its parent path must
     * still be resolved. */
    g_autofree char *parent = g_path_get_dirname(absolute);
    g_autofree char *name = g_path_get_basename(absolute);
    g_autofree char *real_parent = qfs_mountpoint_resolve(parent);
    return g_build_filename(real_parent, name, NULL);
  }
  char *result = g_strdup(real != NULL ? real : absolute);
  free(real);
  return result;
}

/* A directory that this process created. */
typedef struct {
  char *path;
  char *identity;
} MadeDirectory;

static void made_directory_free(gpointer data) {
  MadeDirectory *made = data;
  g_free(made->path);
  g_free(made->identity);
  g_free(made);
}

void qfs_mountpoint_free(QfsMountpoint *point) {
  if (point == NULL)
    return;
  g_free(point->path);
  g_ptr_array_unref(point->made);
  g_free(point);
}

static gboolean fail(GError **error, const char *path, const char *reason) {
  g_set_error(error, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_UNUSABLE, "mount point %s: %s",
              path, reason);
  return FALSE;
}

static gboolean check_empty(const char *path, GError **error) {
  DIR *dir = opendir(path);
  if (dir == NULL)
    return fail(error, path, g_strerror(errno));
  gboolean empty = TRUE;
  for (struct dirent *entry; empty && (entry = readdir(dir)) != NULL;)
    empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
  closedir(dir);
  return empty ||
         fail(error, path,
              "the directory is not empty, and mounting would hide its files; choose another "
              "directory, or move the files away, mount, and copy them into the store");
}

/* Checks that `path` can be created, which requires its nearest existing ancestor to be a
 * writable directory. A dangling symbolic link is refused, because mkdir(2) does not follow it. */
static gboolean check_creatable(const char *path, GError **error) {
  g_autofree char *above = g_strdup(path);
  struct stat st;
  while (stat(above, &st) != 0) {
    if (errno != ENOENT || strcmp(above, "/") == 0)
      return fail(error, path, g_strerror(errno));
    if (lstat(above, &st) == 0)
      return fail(error, path, "the path contains a dangling symbolic link; create its target");
    char *next = g_path_get_dirname(above);
    g_free(above);
    above = next;
  }
  if (!S_ISDIR(st.st_mode))
    return fail(error, path, g_strerror(ENOTDIR));
  return access(above, W_OK | X_OK) == 0 || fail(error, path, g_strerror(errno));
}

gboolean qfs_mountpoint_is_dead(const char *path) {
  struct stat st;
  struct statfs fs;
  /* The kernel may answer stat(2) from its cache, but statfs(2) always goes to the daemon. */
  return (stat(path, &st) != 0 || statfs(path, &fs) != 0) &&
         (errno == ENOTCONN || errno == ECONNABORTED);
}

/* Returns TRUE if the topmost mount at `path` is a quorumfs mount whose daemon has gone. */
static gboolean is_own_dead_mount(const char *path) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  return qfs_mount_is_ours(mount) && qfs_mountpoint_is_dead(path);
}

static gboolean examine(QfsMountpoint *point, gboolean create, GError **error) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(point->path);
  struct stat st;
  if (qfs_mountpoint_is_dead(point->path)) {
    point->stale = TRUE;
    return qfs_mount_is_ours(mount) ||
           fail(error, point->path,
                "a broken mount of another filesystem is in the way; unmount it first");
  }
  int result = stat(point->path, &st) == 0 ? 0 : errno;
  if (result == 0 && qfs_mount_is_ours(mount)) {
    point->mounted = TRUE;
    return TRUE;
  }
  if (result == ENOENT) {
    point->missing = TRUE;
    return create ? check_creatable(point->path, error)
                  : fail(error, point->path, g_strerror(ENOENT));
  }
  if (result != 0)
    return fail(error, point->path, g_strerror(result));
  if (!S_ISDIR(st.st_mode))
    return fail(error, point->path, "not a directory");
  return check_empty(point->path, error);
}

QfsMountpoint *qfs_mountpoint_examine(const char *path, gboolean create, GError **error) {
  g_autoptr(QfsMountpoint) point = g_new0(QfsMountpoint, 1);
  point->made = g_ptr_array_new_with_free_func(made_directory_free);
  point->path = qfs_mountpoint_resolve(path);
  point->create = create;
  return examine(point, create, error) ? g_steal_pointer(&point) : NULL;
}

/* Extended attribute that marks a directory for removal by whichever process performs the
 * unmount. Its value is the directory's device, inode number and creation time, so the attribute
 * has no effect on a copy of the directory. */
#define REMOVE_XATTR "user.quorumfs.remove-at-unmount"
#define IDENTITY_BYTES_MAX 128

/* Returns the identity of the directory `path` (device, inode number and creation time), newly
 * allocated. No request is sent to a FUSE daemon that may be mounted there, because the request
 * could hang. */
static char *identify(const char *path) {
  return qfs_plain_file_identity(path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC);
}

/* Removes the directory `path` if it is empty and is still the directory that `identity`
 * (device, inode number and creation time) describes. */
static void remove_if_same(const char *path, const char *identity) {
  g_autofree char *current = identify(path);
  if (g_strcmp0(current, identity) == 0)
    rmdir(path);
}

static gboolean make_directory(QfsMountpoint *point, const char *path, GError **error) {
  struct stat st;
  if (stat(path, &st) == 0)
    return TRUE;
  g_autofree char *parent = g_path_get_dirname(path);
  if (!make_directory(point, parent, error))
    return FALSE;
  if (mkdir(path, 0777) != 0)
    return errno == EEXIST || fail(error, path, g_strerror(errno));
  const MadeDirectory made = {.identity = identify(path), .path = g_strdup(path)};
  g_ptr_array_add(point->made, g_memdup2(&made, sizeof made));
  /* If the extended attribute cannot be set, only this process knows that the directory must be
   * removed at unmount. */
  if (made.identity != NULL)
    lsetxattr(path, REMOVE_XATTR, made.identity, strlen(made.identity), 0);
  return TRUE;
}

static gboolean fail_to_move(GError **error, const char *path) {
  return fail(error, path, g_strerror(errno));
}

gboolean qfs_mountpoint_replace_dead(QfsMountpoint *point, const char *from, GError **error) {
  const int tree = open_tree(AT_FDCWD, from, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
  if (tree < 0) {
    fail_to_move(error, from);
    umount2(from, UMOUNT_NOFOLLOW | MNT_DETACH);
    return FALSE;
  }
  const gboolean is_beneath = move_mount(tree, "", AT_FDCWD, point->path,
                                         MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_BENEATH) == 0;
  gboolean ok = qfs_mountpoint_unmount(point->path, TRUE, error);
  if (ok && !is_beneath)
    ok = move_mount(tree, "", AT_FDCWD, point->path, MOVE_MOUNT_F_EMPTY_PATH) == 0 ||
         fail_to_move(error, point->path);
  close(tree);
  umount2(from, UMOUNT_NOFOLLOW | MNT_DETACH);
  return ok;
}

/* Unmounts the dead mounts that are stacked on the mount point, except the bottommost one, which
 * the new mount will replace. */
static gboolean remove_upper_layers(QfsMountpoint *point, GError **error) {
  guint layers = 0;
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = 0; i < mounts->len; i++)
    layers += strcmp(((const QfsMount *)g_ptr_array_index(mounts, i))->path, point->path) == 0;
  for (; layers > 1 && is_own_dead_mount(point->path); layers--)
    if (!qfs_mountpoint_unmount(point->path, TRUE, error))
      return FALSE;
  return TRUE;
}

gboolean qfs_mountpoint_prepare(QfsMountpoint *point, GError **error) {
  /* Opening the store takes time, during which the dead mount may have been replaced. */
  if (point->stale && geteuid() == 0)
    return remove_upper_layers(point, error) &&
           (is_own_dead_mount(point->path) ||
            fail(error, point->path, "its topmost mount is no longer a dead quorumfs mount"));
  for (int i = 0; point->stale && i < STALE_LAYERS_MAX && is_own_dead_mount(point->path); i++)
    if (!qfs_mountpoint_unmount(point->path, TRUE, error))
      return FALSE;
  if (point->stale && !check_empty(point->path, error))
    return FALSE;
  /* The previous daemon may have removed the mount point since it was examined, so create it
   * even if it was not missing then. */
  return !point->create || make_directory(point, point->path, error);
}

void qfs_mountpoint_remove_created(QfsMountpoint *point) {
  for (guint i = point->made->len; i-- > 0;) {
    const MadeDirectory *made = g_ptr_array_index(point->made, i);
    remove_if_same(made->path, made->identity);
  }
  g_ptr_array_set_size(point->made, 0);
}

void qfs_mountpoint_remove_marked(const char *path) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  g_autofree char *parent = g_path_get_dirname(path);
  char mark[IDENTITY_BYTES_MAX] = "";
  if (mount != NULL)
    return;
  if (lgetxattr(path, REMOVE_XATTR, mark, sizeof mark - 1) > 0)
    remove_if_same(path, mark);
  /* The parent directory may have been created for another mount, whose daemon could not remove
   * it while it still contained `path`. */
  if (access(path, F_OK) != 0 && errno == ENOENT)
    qfs_mountpoint_remove_marked(parent);
}

char *qfs_mountpoint_find_fusermount(void) {
  char *path = qfs_shell_system_program("fusermount3");
  return path != NULL ? path : g_find_program_in_path("fusermount3");
}

static gboolean unmount_by_fusermount(const char *path, gboolean lazy, GError **error) {
  g_autofree char *program = qfs_mountpoint_find_fusermount();
  const char *argv[] = {program != NULL ? program : "/usr/bin/fusermount3",
                        "-u",
                        lazy ? "-z" : "-q",
                        "--",
                        path,
                        NULL};
  g_autofree char *output = NULL;
  g_autoptr(GError) spawn_error = NULL;
  int status;
  if (!g_spawn_sync("/", (char **)argv, NULL, G_SPAWN_STDOUT_TO_DEV_NULL, NULL, NULL, NULL, &output,
                    &status, &spawn_error)) {
    g_set_error(error, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_SYSTEM,
                "cannot unmount %s without fusermount3 (install the package fuse3): %s", path,
                spawn_error->message);
    return FALSE;
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
    return TRUE;
  g_strstrip(output);
  gboolean busy = strcasestr(output, "busy") != NULL || *output == '\0';
  g_set_error(error, QFS_MOUNTPOINT_ERROR,
              busy ? QFS_MOUNTPOINT_ERROR_BUSY : QFS_MOUNTPOINT_ERROR_SYSTEM, "%s: %s", path,
              *output != '\0' ? output
                              : "cannot unmount: the mount is busy or belongs to another user");
  return FALSE;
}

gboolean qfs_mountpoint_unmount(const char *path, gboolean lazy, GError **error) {
  if (geteuid() != 0)
    return unmount_by_fusermount(path, lazy, error);
  if (umount2(path, UMOUNT_NOFOLLOW | (lazy ? MNT_DETACH : 0)) == 0)
    return TRUE;
  g_set_error(error, QFS_MOUNTPOINT_ERROR,
              errno == EBUSY ? QFS_MOUNTPOINT_ERROR_BUSY : QFS_MOUNTPOINT_ERROR_SYSTEM, "%s: %s",
              path, g_strerror(errno));
  return FALSE;
}
