/* starting.c - publishes and finds the progress of a slow start. See starting.h. */
#include "fs/daemon/starting.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

/* The content of the file. Its size is fixed, so that one write replaces it. */
typedef struct {
  char mountpoint[PATH_MAX], line[2 * PATH_MAX];
} Notice;

static char *own_path;
static int own_fd = -1;

/* g_get_user_runtime_dir would create ~/.cache, even for a command that only reads. */
static char *notice_dir(void) {
  const char *dir = geteuid() == 0 ? "/run" : g_getenv("XDG_RUNTIME_DIR");
  return g_build_filename(dir != NULL && *dir != '\0' ? dir : g_get_user_cache_dir(), "quorumfs",
                          NULL);
}

static char *name_prefix(void) {
  g_autofree char *namespace = g_file_read_link("/proc/self/ns/mnt", NULL);
  return g_strconcat("starting-", namespace, NULL);
}

void qfs_starting_publish(const char *mountpoint, const char *line) {
  if (own_path == NULL) {
    g_autofree char *dir = notice_dir(), *prefix = name_prefix();
    g_mkdir_with_parents(dir, 0700);
    own_path = g_strdup_printf("%s/%s-XXXXXX", dir, prefix);
    own_fd = g_mkstemp_full(own_path, O_RDWR | O_CLOEXEC, 0600);
  }
  Notice notice = {0};
  g_strlcpy(notice.mountpoint, mountpoint, sizeof notice.mountpoint);
  g_strlcpy(notice.line, line, sizeof notice.line);
  if (own_fd >= 0 && flock(own_fd, LOCK_EX | LOCK_NB) == 0)
    (void)!pwrite(own_fd, &notice, sizeof notice, 0);
}

void qfs_starting_withdraw(void) {
  if (own_fd >= 0) {
    unlink(own_path);
    close(own_fd);
  }
  own_fd = -1;
  g_clear_pointer(&own_path, g_free);
}

/* Returns TRUE if `path` holds the notice of a live daemon. Deletes that of a killed one. */
static gboolean read_notice(const char *path, Notice *out) {
  const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
  if (fd < 0)
    return FALSE;
  const gboolean is_whole = pread(fd, out, sizeof *out, 0) == sizeof *out;
  const gboolean is_stale = is_whole && flock(fd, LOCK_SH | LOCK_NB) == 0;
  if (is_stale)
    unlink(path);
  close(fd);
  return is_whole && !is_stale;
}

char *qfs_starting_find(const char *mountpoint) {
  g_autofree char *dir = notice_dir(), *prefix = name_prefix();
  g_autoptr(GDir) names = g_dir_open(dir, 0, NULL);
  for (const char *name; names != NULL && (name = g_dir_read_name(names)) != NULL;) {
    g_autofree char *path = g_build_filename(dir, name, NULL);
    Notice notice;
    if (g_str_has_prefix(name, prefix) && read_notice(path, &notice) &&
        (mountpoint == NULL || strncmp(notice.mountpoint, mountpoint, PATH_MAX) == 0))
      return g_strndup(notice.line, sizeof notice.line);
  }
  return NULL;
}
