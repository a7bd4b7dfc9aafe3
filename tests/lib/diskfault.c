/* diskfault.c - an LD_PRELOAD library that makes file operations fail according to the rule in
 * the file $QFS_FAULTS.
 *
 * The file contains "CALLS ERRNO PREFIX [SKIPPED COUNT]\n", padded to LENGTH bytes. A test changes the
 * rule by replacing the content with one write(2). The calls selected by CALLS fail with ERRNO on every
 * file whose path begins with PREFIX. A PREFIX with a * is a pattern for the whole path. With the last
 * two numbers, the first SKIPPED such calls of the process succeed, and only the next COUNT fail.
 * CALLS is "-" for none, or any of these letters:
 *
 *   w  write, truncate, allocate, remove, rename, and open for writing
 *   s  sync
 *   r  read
 *   o  open
 *   m  rename
 *   p  start a thread, as if its path were "/"
 *   t  stat, lstat and access
 *   b  read of data that contains the text "<bad sector>"
 *
 * If ERRNO is 0, the calls instead block for as long as the rule selects them.
 *
 * Access through memory mappings is not affected. The library is thread-safe.
 */
/* This file defines both the plain and the *64 variant of each call. It supports only 64-bit
 * systems. */
#undef _FILE_OFFSET_BITS
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define LENGTH 512
#define BAD_SECTOR "<bad sector>"

static const char *rule;

#define REAL(name, result, ...)                                                                    \
  static result (*real_##name)(__VA_ARGS__);                                                       \
  if (real_##name == NULL && (*(void **)&real_##name = dlsym(RTLD_NEXT, #name)) == NULL)           \
  abort()

__attribute__((constructor)) static void begin(void) {
  const char *name = getenv("QFS_FAULTS");
  REAL(open, int, const char *, int, ...);
  const int fd = name != NULL ? real_open(name, O_RDONLY | O_CLOEXEC) : -1;
  void *mapped = fd >= 0 ? mmap(NULL, LENGTH, PROT_READ, MAP_SHARED, fd, 0) : MAP_FAILED;
  if (mapped != MAP_FAILED)
    rule = mapped;
}

/* Returns nonzero and sets errno if the current rule selects `call` on `path`. */
static int is_selected(char call, const char *path) {
  char copy[LENGTH + 1] = "", calls[16] = "", prefix[LENGTH] = "";
  static int seen;
  int code = 0, skipped = 0, count = 0;
  if (rule == NULL || rule[0] == '-')
    return 0;
  memcpy(copy, rule, LENGTH);
  if (sscanf(copy, "%15s %d %511s %d %d", calls, &code, prefix, &skipped, &count) < 3 ||
      strchr(calls, call) == NULL ||
      (strchr(prefix, '*') != NULL ? fnmatch(prefix, path, 0)
                                   : strncmp(path, prefix, strlen(prefix))) != 0)
    return 0;
  const int n = count > 0 ? __atomic_fetch_add(&seen, 1, __ATOMIC_SEQ_CST) - skipped : 0;
  if (count > 0 && (n < 0 || n >= count))
    return 0;
  errno = code;
  return 1;
}

static int fails_path(char call, const char *path) {
  while (is_selected(call, path)) {
    if (errno != 0)
      return 1;
    usleep(10000);
  }
  return 0;
}

static int fails(char call, int fd) {
  char name[64], path[PATH_MAX];
  const int saved = errno;
  if (rule == NULL || rule[0] == '-')
    return 0;
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  const ssize_t len = readlink(name, path, sizeof path - 1);
  errno = saved;
  if (len < 0)
    return 0;
  path[len] = '\0';
  return fails_path(call, path);
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *),
                   void *data) {
  REAL(pthread_create, int, pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
  return fails_path('p', "/") ? errno : real_pthread_create(thread, attr, run, data);
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t offset) {
  REAL(pwrite, ssize_t, int, const void *, size_t, off_t);
  return fails('w', fd) ? -1 : real_pwrite(fd, data, len, offset);
}
ssize_t pwrite64(int fd, const void *data, size_t len, off64_t offset) {
  return pwrite(fd, data, len, offset);
}

ssize_t write(int fd, const void *data, size_t len) {
  REAL(write, ssize_t, int, const void *, size_t);
  return fails('w', fd) ? -1 : real_write(fd, data, len);
}

ssize_t pread(int fd, void *data, size_t len, off_t offset) {
  REAL(pread, ssize_t, int, void *, size_t, off_t);
  const ssize_t n = fails('r', fd) ? -1 : real_pread(fd, data, len, offset);
  if (n <= 0 || rule == NULL || rule[0] == '-' ||
      memmem(data, (size_t)n, BAD_SECTOR, strlen(BAD_SECTOR)) == NULL || !fails('b', fd))
    return n;
  memset(data, 0, (size_t)n);
  return -1;
}
ssize_t pread64(int fd, void *data, size_t len, off64_t offset) {
  return pread(fd, data, len, offset);
}

/* A fortified program calls this function instead of pread64 if it knows the size of the buffer. */
/* NOLINTBEGIN(bugprone-reserved-identifier): the C library prescribes this name. */
ssize_t __pread64_chk(int fd, void *data, size_t len, off64_t offset, size_t size);
ssize_t __pread64_chk(int fd, void *data, size_t len, off64_t offset, size_t size) {
  if (len > size)
    abort();
  return pread64(fd, data, len, offset);
}
/* NOLINTEND(bugprone-reserved-identifier) */
int ftruncate(int fd, off_t size) {
  REAL(ftruncate, int, int, off_t);
  return fails('w', fd) ? -1 : real_ftruncate(fd, size);
}
int ftruncate64(int fd, off64_t size) {
  return ftruncate(fd, size);
}

int fallocate(int fd, int mode, off_t offset, off_t len) {
  REAL(fallocate, int, int, int, off_t, off_t);
  return fails('w', fd) ? -1 : real_fallocate(fd, mode, offset, len);
}
int fallocate64(int fd, int mode, off64_t offset, off64_t len) {
  return fallocate(fd, mode, offset, len);
}

int fsync(int fd) {
  REAL(fsync, int, int);
  return fails('s', fd) ? -1 : real_fsync(fd);
}

int fdatasync(int fd) {
  REAL(fdatasync, int, int);
  return fails('s', fd) ? -1 : real_fdatasync(fd);
}

#define TEST_OF_EXISTENCE(name, type)                                                              \
  int name(const char *path, type argument) {                                                      \
    REAL(name, int, const char *, type);                                                           \
    return fails_path('t', path) ? -1 : real_##name(path, argument);                               \
  }
TEST_OF_EXISTENCE(stat, struct stat *)
TEST_OF_EXISTENCE(stat64, struct stat64 *)
TEST_OF_EXISTENCE(lstat, struct stat *)
TEST_OF_EXISTENCE(lstat64, struct stat64 *)
TEST_OF_EXISTENCE(access, int)

int unlink(const char *path) {
  REAL(unlink, int, const char *);
  return fails_path('w', path) ? -1 : real_unlink(path);
}

int rename(const char *from, const char *to) {
  REAL(rename, int, const char *, const char *);
  return fails_path('w', to) || fails_path('m', to) ? -1 : real_rename(from, to);
}

int open(const char *path, int flags, ...) {
  REAL(open, int, const char *, int, ...);
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  if (fails_path('o', path) || ((flags & O_ACCMODE) != O_RDONLY && fails_path('w', path)))
    return -1;
  return real_open(path, flags, mode);
}

int open64(const char *path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  return open(path, flags, mode);
}
