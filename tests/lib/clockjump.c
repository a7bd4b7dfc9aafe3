/* clockjump.c - an LD_PRELOAD library that shifts the wall clock by the number of seconds in the
 * file $QFS_CLOCK.
 *
 * The file contains a decimal number. A test may change the offset at any time by replacing the
 * file's 32 bytes with one write(2). Other clocks are not affected. The library is thread-safe.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>

#define LENGTH 32

static const char *text;

__attribute__((constructor)) static void begin(void) {
  const char *name = getenv("QFS_CLOCK");
  const int fd = name != NULL ? open(name, O_RDONLY | O_CLOEXEC) : -1;
  if (fd < 0)
    return;
  void *mapped = mmap(NULL, LENGTH, PROT_READ, MAP_SHARED, fd, 0);
  if (mapped != MAP_FAILED)
    text = mapped;
}

static long offset_s(void) {
  char copy[LENGTH + 1] = "";
  if (text == NULL)
    return 0;
  memcpy(copy, text, LENGTH);
  return strtol(copy, NULL, 10);
}

int clock_gettime(clockid_t clock, struct timespec *out) {
  static int (*real)(clockid_t, struct timespec *);
  if (real == NULL)
    *(void **)&real = dlsym(RTLD_NEXT, "clock_gettime");
  const int result = real(clock, out);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
    out->tv_sec += offset_s();
  return result;
}

int gettimeofday(struct timeval *restrict out, void *restrict zone) {
  struct timespec now;
  const int result = clock_gettime(CLOCK_REALTIME, &now);
  out->tv_sec = now.tv_sec;
  out->tv_usec = now.tv_nsec / 1000;
  return result;
}

time_t time(time_t *out) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (out != NULL)
    *out = now.tv_sec;
  return now.tv_sec;
}
