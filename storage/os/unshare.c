/* unshare.c - replaces a file with a copy of itself; see unshare.h. */
#include "storage/os/unshare.h"

#include "storage/os/activity.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define STEP_BYTES ((off_t)8 * 1024 * 1024)

/* A node repeats a failed start, and must not fill the disk each time. */
static gboolean has_space_for(int fd, const struct stat *st) {
  struct statvfs disk;
  if (fstatvfs(fd, &disk) != 0 || disk.f_blocks == 0 ||
      (guint64)MIN(st->st_size, st->st_blocks * 512) <= (guint64)disk.f_bavail * disk.f_frsize)
    return TRUE;
  errno = ENOSPC;
  return FALSE;
}

/* Keeps the holes, because deleted data must take no space in the copy either. Each step is written
 * out at once, so that the final sync does not look like a disk that hangs. */
static gboolean copy_data(int from, int to, off_t size) {
  off_t at = 0;
  while ((at = lseek(from, at, SEEK_DATA)) >= 0) {
    const off_t start = at, hole = lseek(from, at, SEEK_HOLE);
    off_t to_at = at;
    errno = hole < 0 ? errno : EIO; /* A file that ends early sets no error. */
    if (hole < 0 ||
        copy_file_range(from, &at, to, &to_at, (size_t)MIN(hole - at, STEP_BYTES), 0) <= 0 ||
        (at / STEP_BYTES != start / STEP_BYTES && fdatasync(to) != 0))
      return FALSE;
    qfs_activity_advance(0);
  }
  return errno == ENXIO && ftruncate(to, size) == 0;
}

gboolean qfs_unshare_file(const char *path, const char *part) {
  struct stat st;
  const int from = qfs_plain_file_open(path, O_RDONLY),
            to = from >= 0 ? qfs_plain_file_open(part, O_WRONLY | O_CREAT | O_EXCL) : -1;
  const gboolean ok = to >= 0 && fstat(from, &st) == 0 &&
                      (ioctl(to, FICLONE, from) == 0 ||
                       (has_space_for(to, &st) && copy_data(from, to, st.st_size))) &&
                      fsync(to) == 0 && rename(part, path) == 0;
  const int code = errno;
  if (!ok && to >= 0)
    unlink(part);
  if (from >= 0)
    close(from);
  if (to >= 0)
    close(to);
  errno = code;
  return ok;
}
