/* failedcalls.c - an LD_PRELOAD library that makes file calls fail without changing any file.
 *
 * The searches of tests/mount/search control it through the shared file $QFS_FAILED_CALLS, which holds
 * a Plan. Unlike diskfault.c, it chooses calls by their origin or by chance, and not by their path:
 *
 * - A *site* is a call, the name of its file and the nearest callers inside the program. Sites are the
 *   same in every run, whereas the number of a call depends on how the threads were scheduled.
 * - An *outage* fails calls of some kinds for a time. Reads of the databases may instead be answered by
 *   the page cache.
 *
 * The library supports only 64-bit Linux, and is thread-safe.
 */
#undef _FILE_OFFSET_BITS
#include <ctype.h>
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define CALLERS 5
#define FRAMES_MAX 48
#define PAGE 4096

enum { OFF, LIST_SITES, FAIL_SITE, OUTAGE };
enum { READS = 1, SYNCS = 2, OTHERS = 4 };

/* disk_errors.py has the same layout. */
typedef struct {
  int64_t mode, error;
  int64_t skipped; /* This many of the chosen calls succeed before the first one fails. */
  /* An outage fails `percent` of the calls of these kinds for length_ns. */
  int64_t kinds, percent, length_ns, seed;
  int64_t uncached; /* The percentage of the pages outside the chunk files that are not cached. */
  int64_t seen, failed, began_ns; /* The library's results. */
  char root[256];                 /* Only files below this directory are affected. */
  char site[512];                 /* The site that fails, or the file to which sites are listed. */
} Plan;

static Plan *plan;
static uintptr_t program_start, program_end;
static __thread ino_t evicted; /* The file whose cached pages this thread has dropped last. */

static int find_program(struct dl_phdr_info *info, size_t size, void *data) {
  program_start = info->dlpi_addr;
  for (int i = 0; i < info->dlpi_phnum; i++)
    if (info->dlpi_phdr[i].p_type == PT_LOAD)
      program_end = program_start + info->dlpi_phdr[i].p_vaddr + info->dlpi_phdr[i].p_memsz;
  return 1;
}

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("QFS_FAILED_CALLS");
  const int fd = path != NULL ? (int)syscall(SYS_openat, AT_FDCWD, path, O_RDWR) : -1;
  void *frame;
  if (fd < 0)
    return;
  backtrace(&frame, 1); /* The first call loads a library. */
  dl_iterate_phdr(find_program, NULL);
  plan = mmap(NULL, sizeof *plan, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  close(fd);
}

static ino_t inode_of(int fd) {
  struct stat st;
  return syscall(SYS_fstat, fd, &st) == 0 ? st.st_ino : 0;
}

int posix_fadvise64(int fd, off64_t offset, off64_t len, int advice) {
  if (advice == POSIX_FADV_DONTNEED)
    evicted = inode_of(fd);
  return 0;
}

/* Writes the path of a call's file below the root to `out`. Returns 0 for any other file. */
static int name_file(int fd, const char *path, char out[PATH_MAX]) {
  char dir[PATH_MAX] = "", full[2 * PATH_MAX], link[40];
  if (path == NULL || *path != '/') {
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    syscall(SYS_readlinkat, AT_FDCWD, link, dir, sizeof dir - 1);
  }
  snprintf(full, sizeof full, "%s%s%s", dir, *dir && path ? "/" : "", path ? path : "");
  if (strncmp(full, plan->root, strlen(plan->root)) != 0)
    return 0;
  return snprintf(out, PATH_MAX, "%.4000s", full + strlen(plan->root)) >= 0;
}

/* ---- sites ---- */

/* Node numbers and the random suffixes of temporary files are left out. */
static void name_site(const char *call, const char *file, char *out, size_t size) {
  void *frames[FRAMES_MAX];
  const char *dot = strrchr(file, '.');
  const char *end = dot != NULL && strlen(dot) == 7 && strpbrk(dot, "-/") == NULL ? dot : NULL;
  size_t len = (size_t)snprintf(out, size, "%s .", call);
  for (; *file != '\0' && file != end && len < size / 2; file++)
    if (!isdigit(*file) && *file != ' ')
      out[len++] = *file;
  out[len] = '\0';
  const int n = backtrace(frames, FRAMES_MAX);
  for (int i = 0, callers = 0; i < n && callers < CALLERS; i++) {
    const uintptr_t address = (uintptr_t)frames[i];
    if (address < program_start || address >= program_end)
      continue;
    len += (size_t)snprintf(out + len, size - len, " %lx", (long)(address - program_start - 1));
    callers++;
  }
}

static int is_chosen_site(const char *call, const char *file) {
  char site[sizeof plan->site];
  if (plan->mode == FAIL_SITE && (plan->failed || strncmp(plan->site, call, strlen(call)) != 0))
    return 0;
  name_site(call, file, site, sizeof site - 1);
  if (plan->mode == FAIL_SITE)
    return strcmp(site, plan->site) == 0 &&
           __atomic_fetch_add(&plan->seen, 1, __ATOMIC_SEQ_CST) == plan->skipped;
  const int list = (int)syscall(SYS_openat, AT_FDCWD, plan->site, O_WRONLY | O_APPEND | O_CLOEXEC);
  strcat(site, "\n");
  syscall(SYS_write, list, site, strlen(site));
  close(list);
  return 0;
}

/* ---- outages ---- */

static int64_t roll_percent(uint64_t x) {
  x = (x ^ x >> 31) * 0x9e3779b97f4a7c15 + (uint64_t)plan->seed;
  x = (x ^ x >> 29) * 0xbf58476d1ce4e5b9;
  return (int64_t)((x ^ x >> 32) % 100);
}

static int is_cached(int fd, const char *file, int64_t offset) {
  uint64_t page = (uint64_t)offset / PAGE;
  if (strstr(file, "-data") != NULL || (evicted != 0 && evicted == inode_of(fd)))
    return 0;
  for (; *file != '\0'; file++)
    page = page * 131 + (uint8_t)*file;
  return roll_percent(page) >= plan->uncached;
}

static int meets_outage(const char *call, int fd, const char *file, int64_t offset) {
  const int kind = strcmp(call, "read") == 0 ? READS : strcmp(call, "sync") == 0 ? SYNCS : OTHERS;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  const int64_t now_ns = now.tv_sec * 1000000000LL + now.tv_nsec;
  if (!(plan->kinds & kind) || (plan->began_ns != 0 && now_ns > plan->began_ns + plan->length_ns) ||
      (kind == READS && is_cached(fd, file, offset)))
    return 0;
  const int64_t n = __atomic_fetch_add(&plan->seen, 1, __ATOMIC_SEQ_CST);
  if (n == plan->skipped)
    plan->began_ns = now_ns;
  return n >= plan->skipped && roll_percent(~(uint64_t)n) < plan->percent;
}

/* ---- the calls ---- */

static int fails(const char *call, int fd, const char *path, int64_t offset) {
  char file[PATH_MAX];
  const int before = errno;
  const int is_chosen =
      plan != NULL && plan->mode != OFF && name_file(fd, path, file) &&
      (plan->mode == OUTAGE ? meets_outage(call, fd, file, offset) : is_chosen_site(call, file));
  if (is_chosen)
    __atomic_add_fetch(&plan->failed, 1, __ATOMIC_SEQ_CST);
  errno = is_chosen ? (int)plan->error : before;
  return is_chosen;
}

/* Each wrapper passes on six machine words, which suits all of these functions. */
#define WRAP(symbol, call, fd, path, offset, failure)                                              \
  long wrap_##symbol(long a, long b, long c, long d, long e, long f) __asm__(#symbol);             \
  long wrap_##symbol(long a, long b, long c, long d, long e, long f) {                             \
    static long (*real)(long, ...);                                                                \
    if (real == NULL)                                                                              \
      *(void **)&real = dlsym(RTLD_NEXT, #symbol);                                                 \
    return fails(call, (int)(fd), (const char *)(path), offset) ? (failure)                        \
                                                                : real(a, b, c, d, e, f);          \
  }
#define BY_PATH(symbol, call) WRAP(symbol, call, AT_FDCWD, a, 0, -1)
#define BY_FD(symbol, call) WRAP(symbol, call, a, NULL, 0, -1)
#define BY_BOTH(symbol, call) WRAP(symbol, call, a, b, 0, -1)
#define AT_OFFSET(symbol, call) WRAP(symbol, call, a, NULL, d, -1)

BY_PATH(open, "open")
BY_PATH(open64, "open")
BY_PATH(stat, "stat")
BY_PATH(stat64, "stat")
BY_PATH(lstat, "stat")
BY_PATH(lstat64, "stat")
BY_PATH(access, "access")
BY_PATH(statvfs64, "statvfs")
BY_PATH(readlink, "readlink")
BY_PATH(mkdir, "mkdir")
BY_PATH(rmdir, "rmdir")
BY_PATH(unlink, "unlink")
BY_PATH(remove, "unlink")
BY_PATH(rename, "rename")
BY_PATH(link, "link")
BY_BOTH(openat, "open")
BY_BOTH(openat64, "open")
BY_BOTH(fstatat64, "stat")
BY_BOTH(statx, "stat")
BY_BOTH(faccessat, "access")
BY_BOTH(unlinkat, "unlink")
BY_FD(fstat, "fstat")
BY_FD(fstat64, "fstat")
BY_FD(flock, "flock")
BY_FD(lseek64, "lseek")
BY_FD(read, "read")
BY_FD(write, "write")
BY_FD(pwrite, "write")
BY_FD(pwrite64, "write")
BY_FD(fsync, "sync")
BY_FD(fdatasync, "sync")
BY_FD(ftruncate, "truncate")
BY_FD(ftruncate64, "truncate")
BY_FD(fallocate, "allocate")
BY_FD(fallocate64, "allocate")
AT_OFFSET(pread, "read")
AT_OFFSET(pread64, "read")
AT_OFFSET(__pread64_chk, "read")
WRAP(posix_fallocate64, "allocate", a, NULL, 0, errno)
WRAP(realpath, "realpath", AT_FDCWD, a, 0, 0)
WRAP(opendir, "opendir", AT_FDCWD, a, 0, 0)
