/* own_locks.c - finds the locks that this process has inherited. See own_locks.h. */
#include "fs/cli/client/own_locks.h"

#include "fs/cli/client/failure.h"
#include "fs/cli/client/lifeline.h"
#include "fs/ops/flock_query.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* An inherited descriptor of a regular file that may be in a store. */
typedef struct {
  int fd;
  struct statx st;
  char *name; /* The last name of its path. */
} OpenFile;

static gboolean is_described_as(int fd, const char *pattern) {
  g_autofree char *path = g_strdup_printf("/proc/self/fdinfo/%d", fd), *info = NULL;
  return g_file_get_contents(path, &info, NULL, NULL) && g_pattern_match_simple(pattern, info);
}

static gboolean stat_cached(int fd, struct statx *out) {
  return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO | STATX_NLINK,
               out) == 0;
}

static void add_file(GArray *files, int fd) {
  OpenFile file = {.fd = fd};
  if (!stat_cached(fd, &file.st))
    return;
  /* The command of `quorumfs lock` inherits a socket in which the locked descriptor waits. */
  if (S_ISSOCK(file.st.stx_mode) && fd > STDERR_FILENO && is_described_as(fd, "*\nscm_fds: 1\n*") &&
      ((file.fd = lock_lifeline_copy_locked_fd(fd)) < 0 || !stat_cached(file.fd, &file.st)))
    return;
  if (!S_ISREG(file.st.stx_mode) || file.st.stx_dev_major != 0)
    return;
  g_autofree char *link = g_strdup_printf("/proc/self/fd/%d", file.fd),
                  *path = g_file_read_link(link, NULL);
  file.name = g_path_get_basename(path != NULL ? path : "");
  g_array_append_val(files, file);
}

/* The list lasts until the process exits. The program's own descriptors are all closed on exec. */
static const GArray *inherited_files(void) {
  static GArray *files;
  if (files != NULL)
    return files;
  files = g_array_new(FALSE, FALSE, sizeof(OpenFile));
  g_autoptr(GDir) dir = g_dir_open("/proc/self/fd", 0, NULL);
  for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;)
    if (fcntl(atoi(name), F_GETFD) == 0)
      add_file(files, atoi(name));
  return files;
}

gboolean cli_may_inherit_file(const char *path) {
  const GArray *files = inherited_files();
  const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
  for (guint i = 0; i < files->len; i++) {
    const OpenFile *file = &g_array_index(files, OpenFile, i);
    /* The kernel also calls a file deleted if it has merely forgotten the name, as after a rename on
     * another host. */
    if (strcmp(file->name, name) == 0 || file->st.stx_nlink > 1 ||
        (file->st.stx_nlink > 0 && g_str_has_suffix(file->name, " (deleted)")))
      return TRUE;
  }
  return FALSE;
}

gboolean cli_check_own_lock(const char *path, const struct statx *file, GError **error) {
  const GArray *files = inherited_files();
  for (guint i = 0; i < files->len; i++) {
    const OpenFile *held = &g_array_index(files, OpenFile, i);
    if (held->st.stx_ino != file->stx_ino || held->st.stx_dev_minor != file->stx_dev_minor ||
        !(is_described_as(held->fd, "*\nlock:* FLOCK  ADVISORY  WRITE *") ||
          ioctl(held->fd, QFS_IOCTL_HAS_FLOCK) == 0))
      continue;
    return cli_set_failure(
        error, CLI_CODE_BUSY, CLI_REASON_NONE,
        "%s: this command runs under a lock on the key, and replacing the key would let "
        "others past that lock; use a separate lock file, such as %s.lock",
        path, path);
  }
  return TRUE;
}
