/* stepfault.c - an LD_PRELOAD library that makes one change of a file system fail.
 *
 * $QFS_FAULT_AT is the number of the change, counting from 1. The change fails with ENOSPC or, if
 * $QFS_FAULT_KILLS is set, the process is killed before it. Only one thread may make changes.
 *
 * Independently, the shell command $QFS_LOOKUP_RUNS runs before the lookup or listing whose number is
 * $QFS_LOOKUP_AT. If $QFS_PAUSES is set, the process stops itself with SIGSTOP before every change, and
 * after it has created a directory. With $QFS_PAUSES_AFTER_WRITE it does so after each pwrite(2).
 */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

static void pause_here(void) {
  if (getenv("QFS_PAUSES") != NULL)
    raise(SIGSTOP);
}

static int fails(void) {
  static long count;
  pause_here();
  const char *at = getenv("QFS_FAULT_AT");
  if (at == NULL || ++count != atol(at))
    return 0;
  dprintf(STDERR_FILENO, "stepfault\n");
  if (getenv("QFS_FAULT_KILLS") != NULL)
    raise(SIGKILL);
  errno = ENOSPC;
  return 1;
}

#define WRAP(type, name, parameters, ...)                                                          \
  type name parameters {                                                                           \
    type(*real) parameters = (type(*) parameters)dlsym(RTLD_NEXT, #name);                          \
    return fails() ? -1 : real(__VA_ARGS__);                                                       \
  }

typedef const char *Name;

/* `restore` tries names for its snapshot until one is free, so those attempts do not count. */
int mkdirat(int dir, Name name, mode_t mode) {
  int (*real)(int, Name, mode_t) = (int (*)(int, Name, mode_t))dlsym(RTLD_NEXT, "mkdirat");
  if (strstr(name, "before-restore-") != NULL)
    return real(dir, name, mode);
  if (fails() || real(dir, name, mode) != 0)
    return -1;
  pause_here();
  return 0;
}

static void count_lookup(void) {
  static _Atomic long count;
  const char *at = getenv("QFS_LOOKUP_AT");
  if (at == NULL || ++count != atol(at))
    return;
  dprintf(STDERR_FILENO, "stepfault\n");
  unsetenv("LD_PRELOAD");
  if (system(getenv("QFS_LOOKUP_RUNS")) != 0)
    abort();
}

#define LOOKUP(name, parameters, ...)                                                              \
  int name parameters {                                                                            \
    int(*real) parameters = (int(*) parameters)dlsym(RTLD_NEXT, #name);                            \
    count_lookup();                                                                                \
    return real(__VA_ARGS__);                                                                      \
  }

typedef const struct dirent64 *Entry;

LOOKUP(fstatat64, (int dir, Name name, struct stat64 *st, int flags), dir, name, st, flags)
LOOKUP(scandirat64,
       (int dir, Name name, struct dirent64 ***list, int (*filter)(Entry),
        int (*order)(Entry *, Entry *)),
       dir, name, list, filter, order)

WRAP(int, symlinkat, (Name target, int dir, Name name), target, dir, name)
WRAP(int, linkat, (int dir, Name name, int to, Name new, int flags), dir, name, to, new, flags)
WRAP(int, renameat, (int dir, Name name, int to, Name new), dir, name, to, new)
WRAP(int, renameat2, (int dir, Name name, int to, Name new, unsigned flags), dir, name, to, new,
     flags)
WRAP(int, unlinkat, (int dir, Name name, int flags), dir, name, flags)
WRAP(int, chmod, (Name path, mode_t mode), path, mode)

ssize_t pwrite64(int fd, const void *bytes, size_t len, off64_t at) {
  __typeof__(&pwrite64) real = (__typeof__(&pwrite64))dlsym(RTLD_NEXT, "pwrite64");
  const ssize_t written = fails() ? -1 : real(fd, bytes, len, at);
  if (getenv("QFS_PAUSES_AFTER_WRITE") != NULL)
    raise(SIGSTOP);
  return written;
}

#define PAUSE(name, parameters, ...)                                                               \
  int name parameters {                                                                            \
    int(*real) parameters = (int(*) parameters)dlsym(RTLD_NEXT, #name);                            \
    pause_here();                                                                                  \
    return real(__VA_ARGS__);                                                                      \
  }

PAUSE(fchownat, (int dir, Name name, uid_t uid, gid_t gid, int flags), dir, name, uid, gid, flags)
PAUSE(setxattr, (Name path, Name name, const void *value, size_t len, int flags), path, name, value,
      len, flags)
PAUSE(removexattr, (Name path, Name name), path, name)
PAUSE(utimensat, (int dir, Name name, const struct timespec times[2], int flags), dir, name, times,
      flags)
