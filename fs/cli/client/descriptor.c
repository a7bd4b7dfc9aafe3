/* descriptor.c - see descriptor.h. */
#include "fs/cli/client/descriptor.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

void cli_fd_close(CliFd fd) {
  const int error = errno;
  close(fd);
  errno = error;
}

void cli_fd_replace(int *place, int fd) {
  if (*place >= 0)
    cli_fd_close(*place);
  *place = fd;
}

static int open_resolving(int top, const char *path, int flags, guint64 resolve) {
  struct open_how how = {.flags = (guint)flags | O_CLOEXEC, .resolve = resolve};
  return (int)syscall(SYS_openat2, top, *path != '\0' ? path : ".", &how, sizeof how);
}

static int open_strictly(int top, const char *path, int flags) {
  return open_resolving(top, path, flags, RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV);
}

int cli_open_without_links(int dir, const char *path, int flags) {
  return open_resolving(dir, path, flags, RESOLVE_NO_SYMLINKS);
}

int cli_open_below(int top, const char *path, int flags) {
  g_auto(CliFd) reached = -1;
  const char *slash;
  while (strnlen(path, PATH_MAX) == PATH_MAX && (slash = memrchr(path, '/', PATH_MAX)) != NULL) {
    g_autofree char *part = g_strndup(path, (gsize)(slash - path));
    top = open_strictly(top, part, O_PATH | O_DIRECTORY);
    if (top < 0)
      return -1;
    cli_fd_replace(&reached, top);
    path = slash + 1;
  }
  return open_strictly(top, path, flags);
}

dev_t cli_device_of(int fd) {
  struct statx st = {0};
  statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st);
  return makedev(st.stx_dev_major, st.stx_dev_minor);
}
