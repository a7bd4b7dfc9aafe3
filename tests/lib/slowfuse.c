/* slowfuse.c - an LD_PRELOAD library that randomly delays the daemon between the kernel's FUSE
 * requests and the replies.
 *
 * A busy or shared machine can stop any thread at any time. These delays expose bugs that depend
 * on the timing of requests and replies within minutes instead of days. One in $QFS_SLOW_ONE_IN
 * (default 16) reads and writes of /dev/fuse is delayed by up to $QFS_SLOW_US (default 1000)
 * microseconds, before or after the call. If $QFS_SLOW_ANSWER is set, only replies of that many
 * bytes are delayed; for example, the reply to open(2) has 32 bytes. The library is thread-safe.
 */
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static unsigned one_in = 16, longest_us = 1000, answer;

static unsigned number(const char *name, unsigned otherwise) {
  const char *text = getenv(name);
  return text != NULL && atoi(text) > 0 ? (unsigned)atoi(text) : otherwise;
}

__attribute__((constructor)) static void begin(void) {
  one_in = number("QFS_SLOW_ONE_IN", one_in);
  longest_us = number("QFS_SLOW_US", longest_us);
  answer = number("QFS_SLOW_ANSWER", answer);
}

static int is_fuse(int fd) {
  struct stat st;
  return fstat(fd, &st) == 0 && S_ISCHR(st.st_mode) && st.st_rdev == makedev(10, 229);
}

static void hold_up(int fd) {
  static _Thread_local unsigned long state;
  if (state == 0) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    state = ((unsigned long)now.tv_nsec ^ (unsigned long)&state) | 1;
  }
  state = state * 6364136223846793005UL + 1442695040888963407UL;
  const unsigned draw = (unsigned)(state >> 33);
  if (draw % one_in != 0 || !is_fuse(fd))
    return;
  const int error = errno;
  usleep(draw / one_in % longest_us + 1);
  errno = error;
}

ssize_t read(int fd, void *bytes, size_t len) {
  static ssize_t (*real)(int, void *, size_t);
  if (real == NULL)
    *(void **)&real = dlsym(RTLD_NEXT, "read");
  const ssize_t got = real(fd, bytes, len);
  if (answer == 0)
    hold_up(fd);
  return got;
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  static ssize_t (*real)(int, const struct iovec *, int);
  if (real == NULL)
    *(void **)&real = dlsym(RTLD_NEXT, "writev");
  size_t len = 0;
  for (int i = 0; i < count; i++)
    len += parts[i].iov_len;
  const int held_up = answer == 0 || answer == len;
  if (held_up)
    hold_up(fd);
  const ssize_t put = real(fd, parts, count);
  if (held_up)
    hold_up(fd);
  return put;
}
