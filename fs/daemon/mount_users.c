/* mount_users.c - searches /proc for the processes that use a mount. See mount_users.h. */
#include "fs/daemon/mount_users.h"

#include "fs/daemon/mountpoint.h"
#include "fs/daemon/own_mount.h"
#include "storage/os/plain_file.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define NAMED_MAX 5

static char *read_of(const char *pid, const char *name) {
  g_autofree char *path = g_build_filename("/proc", pid, name, NULL);
  char *text = NULL;
  return g_file_get_contents(path, &text, NULL, NULL) ? text : NULL;
}

/* Returns the mount as it appears in the mount namespace of process `pid`, or NULL if the process
 * does not see it. A NULL `source` matches any mount source. */
static QfsMount *find_view(const char *pid, guint minor, const char *source) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_of_process(pid);
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    if (mount->major == 0 && mount->minor == minor &&
        (source == NULL || strcmp(mount->source, source) == 0))
      return g_ptr_array_steal_index(mounts, i);
  }
  return NULL;
}

/* Returns the process's working or root directory if it is inside the mount, and otherwise NULL. */
static char *directory_in(const char *pid, const QfsMount *view) {
  static const char *const names[] = {"cwd", "root"};
  for (gsize i = 0; i < G_N_ELEMENTS(names); i++) {
    g_autofree char *link = g_build_filename("/proc", pid, names[i], NULL);
    g_autofree char *path = g_file_read_link(link, NULL);
    if (path != NULL && qfs_path_is_within(path, view->path))
      return g_steal_pointer(&path);
  }
  return NULL;
}

static char *open_file_in(const char *pid, const QfsMount *view) {
  g_autofree char *infos = g_build_filename("/proc", pid, "fdinfo", NULL);
  g_autofree char *wanted = g_strdup_printf("mnt_id:\t%d\n", view->id);
  g_autoptr(GDir) dir = g_dir_open(infos, 0, NULL);
  for (const char *fd; dir != NULL && (fd = g_dir_read_name(dir)) != NULL;) {
    g_autofree char *name = g_build_filename("fdinfo", fd, NULL);
    g_autofree char *text = read_of(pid, name);
    if (text == NULL || strstr(text, wanted) == NULL)
      continue;
    g_autofree char *link = g_build_filename("/proc", pid, "fd", fd, NULL);
    char *path = g_file_read_link(link, NULL);
    return path != NULL ? path : g_strdup(view->path);
  }
  return NULL;
}

static char *mapped_file_in(const char *pid, guint minor, const QfsMount *view) {
  g_autofree char *text = read_of(pid, "maps");
  g_autofree char *device = g_strdup_printf(" 00:%02x ", minor);
  return text != NULL && strstr(text, device) != NULL ? g_strdup(view->path) : NULL;
}

/* Returns the newly allocated path through which the process uses the mount, or NULL if it does
 * not use the mount. */
static char *use_of(const char *pid, guint minor) {
  g_autoptr(QfsMount) view = find_view(pid, minor, NULL);
  if (view == NULL)
    return NULL;
  char *where = directory_in(pid, view);
  if (where == NULL)
    where = open_file_in(pid, view);
  return where != NULL ? where : mapped_file_in(pid, minor, view);
}

/* Like use_of, but matches by device number only, because a detached mount appears in no mount
 * table. */
static char *use_of_device(const char *pid, guint minor) {
  static const char *const names[] = {"cwd", "root"};
  for (gsize i = 0; i < G_N_ELEMENTS(names); i++) {
    g_autofree char *link = g_build_filename("/proc", pid, names[i], NULL);
    if (qfs_is_on_device(link, minor))
      return g_file_read_link(link, NULL);
  }
  g_autofree char *fds = g_build_filename("/proc", pid, "fd", NULL);
  g_autoptr(GDir) dir = g_dir_open(fds, 0, NULL);
  for (const char *fd; dir != NULL && (fd = g_dir_read_name(dir)) != NULL;) {
    g_autofree char *link = g_build_filename(fds, fd, NULL);
    if (qfs_is_on_device(link, minor))
      return g_file_read_link(link, NULL);
  }
  return NULL;
}

/* Returns the minor device number of the mount that a daemon serves, or 0 if it is unknown. */
static guint device_of_daemon(int daemon) {
  g_autofree char *infos = g_strdup_printf("/proc/%d/fdinfo", daemon);
  g_autoptr(GDir) dir = g_dir_open(infos, 0, NULL);
  for (const char *fd; dir != NULL && (fd = g_dir_read_name(dir)) != NULL;) {
    g_autofree char *path = g_build_filename(infos, fd, NULL), *text = NULL;
    const char *line =
        g_file_get_contents(path, &text, NULL, NULL) ? strstr(text, "fuse_connection:") : NULL;
    if (line != NULL)
      return (guint)atoi(line + strlen("fuse_connection:"));
  }
  return 0;
}

static gboolean is_pid(const char *name) {
  return strspn(name, "0123456789") == strlen(name);
}

static char *list_users(char *(*find_use)(const char *pid, guint minor), guint minor) {
  g_autoptr(GString) out = g_string_new(NULL);
  guint named = 0;
  g_autoptr(GDir) proc = g_dir_open("/proc", 0, NULL);
  for (const char *pid;
       proc != NULL && named < NAMED_MAX && (pid = g_dir_read_name(proc)) != NULL;) {
    g_autofree char *where = is_pid(pid) ? find_use(pid, minor) : NULL;
    if (where == NULL)
      continue;
    g_autofree char *name = read_of(pid, "comm");
    g_string_append_printf(out, "%sprocess %s (%s, in %s)", named++ > 0 ? ", " : "", pid,
                           name != NULL ? g_strchomp(name) : "?", where);
  }
  return named > 0 ? g_string_free(g_steal_pointer(&out), FALSE) : NULL;
}

/* Returns TRUE if the process's command line is `quorumfs watch` or `quorumfs sync`. A copy of the program under
 * another name is not recognized. */
static gboolean is_watcher(const char *pid) {
  g_autofree char *text = read_of(pid, "cmdline");
  g_autofree char *program = text != NULL && *text != '\0' ? g_path_get_basename(text) : NULL;
  if (g_strcmp0(program, "quorumfs") != 0)
    return FALSE;
  const char *command = text + strlen(text) + 1;
  return strcmp(command, "watch") == 0 || strcmp(command, "sync") == 0;
}

gboolean qfs_mount_end_watchers(guint minor) {
  g_autoptr(GArray) watchers = g_array_new(FALSE, FALSE, sizeof(int));
  g_autoptr(GDir) proc = g_dir_open("/proc", 0, NULL);
  for (const char *pid; proc != NULL && (pid = g_dir_read_name(proc)) != NULL;) {
    g_autofree char *where = is_pid(pid) ? use_of(pid, minor) : NULL;
    const int number = where != NULL ? atoi(pid) : 0;
    if (where != NULL && !is_watcher(pid))
      return FALSE;
    if (where != NULL)
      g_array_append_val(watchers, number);
  }
  gboolean is_asked = watchers->len > 0;
  for (guint i = 0; i < watchers->len; i++)
    is_asked = kill(g_array_index(watchers, int, i), QFS_WATCH_END) == 0 && is_asked;
  return is_asked;
}

char *qfs_mount_users(guint minor) {
  return list_users(use_of, minor);
}

char *qfs_mount_users_of(int pid) {
  const guint minor = device_of_daemon(pid);
  return minor != 0 ? list_users(use_of_device, minor) : NULL;
}

int qfs_mount_elsewhere(guint minor, const char *source, char **out_path) {
  g_autoptr(GDir) proc = g_dir_open("/proc", 0, NULL);
  for (const char *pid; proc != NULL && (pid = g_dir_read_name(proc)) != NULL;) {
    g_autoptr(QfsMount) view = is_pid(pid) ? find_view(pid, minor, source) : NULL;
    if (view == NULL)
      continue;
    *out_path = g_steal_pointer(&view->path);
    return atoi(pid);
  }
  return 0;
}
