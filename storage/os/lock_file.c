/* lock_file.c - acquires a lock file with flock(2), replacing it if its holder is exiting. */
#include "storage/os/lock_file.h"

#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns TRUE if `path` still leads to the file `fd`. The previous holder may have removed the
 * file between this process's open and flock calls. */
static gboolean is_still_at(int fd, const char *path) {
  struct stat by_fd, by_path;
  return fstat(fd, &by_fd) == 0 && stat(path, &by_path) == 0 && by_fd.st_ino == by_path.st_ino &&
         by_fd.st_dev == by_path.st_dev;
}

static int holder_of(int fd) {
  char text[32] = "";
  return pread(fd, text, sizeof text - 1, 0) > 0 ? atoi(text) : 0;
}

/* Removes an abandoned lock file. A lock on the parent directory serialises competing processes,
 * so that only one of them removes the file and none removes its replacement. */
static gboolean remove_abandoned(int fd, const char *path) {
  g_autofree char *parent = g_path_get_dirname(path);
  const int dir = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const gboolean is_turn = dir >= 0 && flock(dir, LOCK_EX) == 0;
  const gboolean ok = is_turn && (!is_still_at(fd, path) || unlink(path) == 0);
  if (dir >= 0)
    close(dir);
  return ok;
}

gboolean qfs_lock_file_take(QfsLockFile *out, const char *path, QfsLockIsAbandoned is_abandoned,
                            gconstpointer data) {
  *out = (QfsLockFile){.fd = -1};
  for (;;) {
    out->is_new = !out->was_abandoned && !g_file_test(path, G_FILE_TEST_EXISTS);
    const int fd = qfs_plain_file_open(path, O_RDWR | O_CREAT);
    if (fd < 0)
      return FALSE;
    const int code = flock(fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
    if (code == 0 && is_still_at(fd, path)) {
      out->fd = fd;
      return TRUE;
    }
    out->holder = code == EWOULDBLOCK ? holder_of(fd) : 0;
    const gboolean was_removed =
        out->holder > 0 && is_abandoned(out->holder, data) && remove_abandoned(fd, path);
    out->was_abandoned |= was_removed;
    close(fd);
    if (code != 0 && !was_removed) {
      errno = code;
      return FALSE;
    }
  }
}

gboolean qfs_lock_file_sign(const QfsLockFile *file) {
  char text[32];
  const int len = g_snprintf(text, sizeof text, "%ld\n", (long)getpid());
  /* The file keeps its block, which a full disk might not grant again. */
  return pwrite(file->fd, text, (gsize)len, 0) == len && ftruncate(file->fd, len) == 0;
}
