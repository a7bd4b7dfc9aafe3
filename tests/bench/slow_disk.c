/* slow_disk.c - an LD_PRELOAD library that adds $QFS_DISK_DELAY_MS milliseconds to each sync, and
 * to each pread that goes to the disk.
 *
 * Threads are delayed independently, as if each had its own disk. The kernel's readahead still
 * works, so sequential reads are delayed less often than random ones.
 */
/* This file defines both pread and pread64. It supports only 64-bit systems. */
#undef _FILE_OFFSET_BITS
#undef _FORTIFY_SOURCE
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

static useconds_t delay_us;

__attribute__((constructor)) static void read_delay(void) {
  const char *text = getenv("QFS_DISK_DELAY_MS");
  delay_us = text != NULL ? (useconds_t)atoi(text) * 1000 : 0;
}

static long blocks_read_by_thread(void) {
  struct rusage usage;
  return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_inblock : 0;
}

ssize_t pread(int fd, void *buffer, size_t len, off_t offset) {
  const long before = blocks_read_by_thread();
  const ssize_t result = syscall(SYS_pread64, fd, buffer, len, offset);
  if (result > 0 && blocks_read_by_thread() != before)
    usleep(delay_us);
  return result;
}

ssize_t pread64(int fd, void *buffer, size_t len, off64_t offset) {
  return pread(fd, buffer, len, offset);
}

int fsync(int fd) {
  usleep(delay_us);
  return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  usleep(delay_us);
  return (int)syscall(SYS_fdatasync, fd);
}
