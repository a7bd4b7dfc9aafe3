/* store.c - finds and opens the store that contains a path. See store.h and path.h. */
#include "fs/cli/client/store.h"

#include "fs/cli/client/path.h"
#include "fs/cli/client/probe.h"
#include "fs/control/control.h"
#include "fs/daemon/remount.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

/* ---- Opening a store ---- */

void cli_store_free(CliStore *store) {
  if (store == NULL)
    return;
  cli_fd_close(store->root);
  cli_fd_replace(&store->rpc, -1);
  g_free(store->path);
  g_free(store->own_path);
  g_ptr_array_unref(store->covers);
  g_ptr_array_unref(store->hidden);
  g_free(store);
}

/* Returns the part of `absolute` below the directory `top`, or NULL if it lies elsewhere. */
static const char *below(const char *absolute, const char *top) {
  const gsize len = strcmp(top, "/") == 0 ? 0 : strlen(top);
  if (strncmp(absolute, top, len) != 0 || (absolute[len] != '/' && absolute[len] != '\0'))
    return NULL;
  return absolute + len + (absolute[len] == '/');
}

static const char *find_above(const GPtrArray *tops, const char *key) {
  for (guint i = 0; i < tops->len; i++)
    if (below(key, tops->pdata[i]) != NULL)
      return tops->pdata[i];
  return NULL;
}

const char *cli_store_cover(const CliStore *store, const char *key) {
  return find_above(store->covers, key);
}

const char *cli_store_hider(const CliStore *store, const char *key) {
  return find_above(store->hidden, key);
}

static gboolean fail_as_covered(const char *path, const char *store, GError **error) {
  return cli_set_failure(
      error, CLI_CODE_OUTSIDE, CLI_REASON_INNER_MOUNT,
      "%s: this path is on another filesystem that is mounted inside the store at %s", path, store);
}

gboolean cli_store_check_uncovered(const CliStore *store, const char *key, GError **error) {
  if (cli_store_cover(store, key) == NULL)
    return TRUE;
  g_autofree char *path = g_build_filename(store->path, key, NULL);
  return fail_as_covered(path, store->path, error);
}

static gboolean is_mount_point(int fd) {
  struct statx st;
  return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &st) == 0 &&
         (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

/* A mount that is covered by another one of the whole store can be reached only through that. */
static gboolean is_in_mount(int fd, const QfsMount *mount) {
  if (qfs_mount_id_of(fd) == mount->id)
    return TRUE;
  g_autoptr(QfsMount) top = qfs_mounts_find_of(fd);
  return qfs_mount_is_ours(top) && top->minor == mount->minor && !qfs_mount_is_partial(top);
}

/* A mount, and the table that has it. */
typedef struct {
  const QfsMount *mount; /* NULL if it was not found. */
  GPtrArray *table;
  char *root; /* The path of its mount point, which leads through /proc from another namespace. */
} Found;

static void found_clear(Found *found) {
  g_ptr_array_unref(found->table);
  g_free(found->root);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Found, found_clear)

static gboolean is_writable_directory(const CliStore *store, const char *key) {
  g_auto(CliFd) fd = openat(store->root, key, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  struct statfs st;
  return fd >= 0 && fstatfs(fd, &st) == 0 && (st.f_flags & ST_RDONLY) == 0;
}

/* Returns TRUE if a later mount on a directory above `mount` has hidden it. */
static gboolean is_covered(const Found *found, const QfsMount *mount) {
  for (guint i = 0; i < found->table->len; i++) {
    const QfsMount *other = found->table->pdata[i];
    const char *rest = other->parent == mount->parent ? below(mount->path, other->path) : NULL;
    if (rest != NULL && *rest != '\0' && other->id != mount->parent)
      return TRUE;
  }
  return FALSE;
}

/* Adds the mounts that lie on `outer`, which shows keys of the store in their own places. */
static void add_covers(CliStore *store, const Found *found, const QfsMount *outer) {
  for (guint i = 0; i < found->table->len; i++) {
    const QfsMount *inner = found->table->pdata[i];
    const char *key = inner->parent == outer->id && inner != outer
                          ? below(inner->path, found->mount->path)
                          : NULL;
    if (key == NULL || *key == '\0' || is_covered(found, inner))
      continue;
    const gboolean is_same = qfs_mount_is_ours(inner) && inner->minor == outer->minor &&
                             strcmp(inner->root + 1, key) == 0;
    if (!is_same || !is_writable_directory(store, key))
      g_ptr_array_add(store->covers, g_strdup(key));
    if (is_same)
      add_covers(store, found, inner);
    else
      g_ptr_array_add(store->hidden, store->covers->pdata[store->covers->len - 1]);
  }
}

/* Opens the mount point `path`, which must be that of the found mount. Fails with ENOTCONN if the
 * daemon has died, and with EXDEV if the path leads elsewhere. */
static CliStore *open_store(const char *path, const Found *found) {
  g_auto(CliFd) root = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (root < 0)
    return NULL;
  if (!is_in_mount(root, found->mount)) {
    errno = EXDEV;
    return NULL;
  }
  /* The kernel may answer a lookup from its cache, but statfs(2) always goes to the daemon. */
  g_auto(CliFd) control = cli_open_below(root, ".quorumfs", O_PATH);
  struct statfs fs;
  if (control < 0 || fstatfs(control, &fs) != 0)
    return NULL;
  if (!is_mount_point(root)) {
    errno = EXDEV;
    return NULL;
  }
  CliStore store = {g_steal_fd(&root),
                    g_strdup(path),
                    g_strdup(found->mount->path),
                    g_ptr_array_new_with_free_func(g_free),
                    g_ptr_array_new(),
                    -1};
  add_covers(&store, found, found->mount);
  return g_memdup2(&store, sizeof store);
}

static void look_in_table(Found *found, const char *pid, int id) {
  g_clear_pointer(&found->table, g_ptr_array_unref);
  found->table = qfs_mounts_of_process(pid);
  for (guint i = 0; i < found->table->len; i++)
    if (((const QfsMount *)found->table->pdata[i])->id == id)
      found->mount = found->table->pdata[i];
}

/* Finds the mount of `fd`, also if it belongs to another namespace. */
static Found find_mount(int fd) {
  const int id = qfs_mount_id_of(fd);
  Found found = {0};
  look_in_table(&found, "self", id);
  found.root = found.mount != NULL ? g_strdup(found.mount->path) : NULL;
  g_autoptr(GDir) processes = found.mount == NULL ? g_dir_open("/proc", 0, NULL) : NULL;
  const char *pid;
  while (found.mount == NULL && processes != NULL && (pid = g_dir_read_name(processes)) != NULL) {
    g_autofree char *top = g_build_filename("/proc", pid, "root", NULL);
    if (g_ascii_isdigit(*pid) && access(top, F_OK) == 0)
      look_in_table(&found, pid, id);
    if (found.mount != NULL)
      found.root = g_build_filename(top, found.mount->path, NULL);
  }
  return found;
}

CliStore *cli_store_at(const char *mountpoint) {
  g_auto(CliFd) fd = open(mountpoint, O_PATH | O_CLOEXEC);
  if (fd >= 0) {
    g_auto(Found) found = find_mount(fd);
    if (qfs_mount_is_ours(found.mount) && !qfs_mount_is_partial(found.mount))
      return open_store(mountpoint, &found);
  }
  errno = ENOTCONN;
  return NULL;
}

/* ---- Finding the store of a path ---- */

/* If another user mounted the store without allow_other, the message names that cause, because the
 * kernel then denies access to everyone else, including root. */
static void fail_as_denied(const char *path, const char *absolute, const QfsMount *mount,
                           GError **error) {
  const struct passwd *user = mount->uid != geteuid() ? getpwuid(mount->uid) : NULL;
  if (user == NULL || access(mount->path, F_OK) == 0) {
    cli_set_errno(error, path, EACCES, NULL);
    return;
  }
  g_autofree char *word = qfs_shell_word(absolute);
  g_autofree char *command =
      g_str_has_suffix(g_get_prgname(), " copy")
          ? g_strdup("; unmount it and specify the store's directory instead")
          : g_strdup_printf("; run the command as that user: sudo -u %s %s %s", user->pw_name,
                            g_get_prgname(), word);
  cli_set_failure(error, CLI_CODE_DENIED, CLI_REASON_NONE,
                  "%s: %s (user %s mounted it without allow_other)%s", path, g_strerror(EACCES),
                  user->pw_name, geteuid() == 0 ? command : "");
}

static void fail_as_unusable(const char *path, const char *absolute, const QfsMount *mount,
                             int number, GError **error) {
  if (number == EACCES) {
    fail_as_denied(path, absolute, mount, error);
  } else if (number == EXDEV) {
    cli_set_failure(
        error, CLI_CODE_NOT_MOUNTED, CLI_REASON_NONE,
        "%s: the store at %s was moved or is covered by another mount; specify an absolute path",
        path, mount->path);
  } else if (cli_code(number) == CLI_CODE_NOT_MOUNTED) {
    g_autofree char *command = qfs_remount_command(mount);
    cli_set_failure(
        error, CLI_CODE_NOT_MOUNTED, CLI_REASON_NONE,
        "%s: the daemon that served %s is no longer running; run 'quorumfs umount' on that "
        "mount point, or mount again with: %s",
        path, mount->path, command);
  } else {
    cli_set_errno(error, path, number, NULL);
  }
}

/* The command does not continue through another mount of the store, because that would evade the
 * bind mount's options. */
static void fail_as_partial(const char *path, const char *key, const QfsMount *part,
                            GError **error) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  g_autofree char *other = NULL;
  for (guint i = 0; i < mounts->len && other == NULL; i++) {
    const QfsMount *whole = g_ptr_array_index(mounts, i);
    if (whole->minor == part->minor && !qfs_mount_is_partial(whole))
      other = g_build_filename(whole->path, part->root, key, NULL);
  }
  cli_set_failure(
      error, CLI_CODE_NOT_MOUNTED, CLI_REASON_NONE,
      "%s: %s is a bind mount of part of a store and lacks the .quorumfs directory that this "
      "command needs; bind the store's whole mount point instead%s%s",
      path, part->path, other != NULL ? ", or use the path " : "", other != NULL ? other : "");
}

/* Returns the whole store in which the mount point of `mount` lies, or NULL. Accepts NULL. */
static QfsMount *store_around(const QfsMount *mount) {
  g_autofree char *above = mount != NULL ? g_path_get_dirname(mount->path) : NULL;
  g_autoptr(QfsMount) around = above != NULL ? cli_mount_of(above) : NULL;
  return qfs_mount_is_ours(around) && !qfs_mount_is_partial(around) ? g_steal_pointer(&around)
                                                                    : NULL;
}

/* If `path` looks like the bare name of a key, returns its path in a mounted store as a shell word.
 * Otherwise returns NULL. */
static char *example_key_path(const char *path, const CliPath *resolved) {
  if (*path == '/' || *path == '.' || resolved->links > 0 ||
      (resolved->error == 0 && S_ISDIR(resolved->st.stx_mode)))
    return NULL;
  g_autofree char *mountpoint = cli_example_mount();
  if (mountpoint == NULL)
    return NULL;
  g_autofree char *example = g_build_filename(mountpoint, path, NULL);
  return qfs_shell_word(example);
}

static void fail_as_outside(const char *path, const CliPath *resolved, const QfsMount *around,
                            GError **error) {
  g_autofree char *example = example_key_path(path, resolved);
  if (around != NULL)
    fail_as_covered(path, around->path, error);
  else if (resolved->error == EACCES)
    cli_set_errno(error, path, EACCES, NULL);
  else if (access("/proc/self/mountinfo", R_OK) != 0)
    cli_set_failure(error, CLI_CODE_NOT_MOUNTED, CLI_REASON_NONE,
                    "%s: cannot read the mount table; mount /proc first", path);
  else if (example != NULL)
    cli_set_failure(
        error, CLI_CODE_OUTSIDE, CLI_REASON_NONE,
        "%s: not in a mounted quorumfs store; give the key's path, such as %s%s", path, example,
        /* The first component may be the mount point of a store that is not mounted. */
        strchr(path, '/') != NULL ? ", or mount its store with 'quorumfs mount MOUNTPOINT'" : "");
  else
    cli_set_failure(error, CLI_CODE_OUTSIDE, CLI_REASON_NONE,
                    "%s: not in a mounted quorumfs store; %s",
                    resolved->links > 0 ? resolved->absolute : path,
                    faccessat(resolved->file, "store.conf", F_OK, 0) == 0
                        ? "this is a store's directory, so specify its mount point instead"
                        : "to mount one, run 'quorumfs mount MOUNTPOINT'");
}

gboolean cli_path_open_store(CliPath *resolved, const char *path, GError **error) {
  /* A final directory may be an automount point, which the walk has not triggered. */
  const int entered =
      resolved->error == 0 && S_ISDIR(resolved->st.stx_mode) && *resolved->rest != '\0' &&
              is_mount_point(resolved->file)
          ? openat(resolved->dir, resolved->rest, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
          : -1;
  if (entered >= 0)
    cli_fd_replace(&resolved->file, entered);
  g_auto(Found) found = find_mount(resolved->file >= 0 ? resolved->file : resolved->dir);
  const QfsMount *mount = found.mount;
  const gboolean is_whole = qfs_mount_is_ours(mount) && !qfs_mount_is_partial(mount);
  g_autoptr(QfsMount) around = is_whole ? NULL : store_around(mount);
  if (!qfs_mount_is_ours(mount) || around != NULL) {
    fail_as_outside(path, resolved, around, error);
    return FALSE;
  }
  resolved->key = below(resolved->absolute, mount->path);
  if (resolved->key == NULL)
    fail_as_unusable(path, resolved->absolute, mount, EXDEV, error);
  else if (qfs_mount_is_partial(mount))
    fail_as_partial(path, resolved->key, mount, error);
  else if ((resolved->store = open_store(found.root, &found)) == NULL)
    fail_as_unusable(path, resolved->absolute, mount, errno, error);
  return resolved->store != NULL;
}

CliPath *cli_path_find(const char *path, CliPathFlags flags, GError **error) {
  if (!cli_probe_check_running(path, error))
    return NULL;
  g_autoptr(CliPath) resolved = cli_path_resolve(path, flags, error);
  if (resolved == NULL || !cli_path_open_store(resolved, path, error))
    return NULL;
  return g_steal_pointer(&resolved);
}

CliPath *cli_path_find_in(const CliStore *store, const char *path, CliPathFlags flags,
                          GError **error) {
  g_autoptr(CliPath) found = cli_path_resolve(path, flags, error);
  if (found == NULL)
    return NULL;
  found->key = below(found->absolute, store->own_path);
  if (found->key != NULL && cli_store_hider(store, found->key) != NULL &&
      !cli_store_check_uncovered(store, found->key, error))
    return NULL;
  if (found->key != NULL &&
      cli_device_of(found->file >= 0 ? found->file : found->dir) == cli_device_of(store->root))
    return g_steal_pointer(&found);
  cli_set_failure(error, CLI_CODE_OUTSIDE, CLI_REASON_NONE, "%s leads out of the store at %s", path,
                  store->path);
  return NULL;
}

gboolean cli_path_is_current(const CliPath *found, const char *path) {
  if (found->error != 0 || found->links > 0)
    return FALSE;
  g_auto(CliFd) fd = cli_open_without_links(AT_FDCWD, path, O_PATH | O_DIRECTORY);
  struct statx st;
  return fd >= 0 && statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
         st.stx_ino == found->st.stx_ino && st.stx_dev_major == found->st.stx_dev_major &&
         st.stx_dev_minor == found->st.stx_dev_minor;
}

gboolean cli_path_has_same_store(const CliPath *found, const char *path) {
  const gsize len = strlen(found->absolute);
  struct statx st;
  return found->error == 0 && found->links == 0 && g_str_has_prefix(path, found->absolute) &&
         path[len + strspn(path + len, "/.")] == '\0' && strstr(path + len, "..") == NULL &&
         statx(AT_FDCWD, found->store->own_path, AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
         st.stx_ino == QFS_ROOT_NUMBER && st.stx_dev_major == found->st.stx_dev_major &&
         st.stx_dev_minor == found->st.stx_dev_minor;
}
