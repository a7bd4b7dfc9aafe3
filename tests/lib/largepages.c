/* largepages.c - an LD_PRELOAD library that gives mmap and mremap the rules of a kernel whose pages
 * have 64 KiB, the largest size that Linux uses on arm64. */
#include <dlfcn.h>
#include <errno.h>
#include <stdarg.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PAGE_BYTES 65536ul

static uintptr_t round_up(uintptr_t bytes) {
  return (bytes + PAGE_BYTES - 1) & ~(PAGE_BYTES - 1);
}

int getpagesize(void) {
  return PAGE_BYTES;
}

long sysconf(int name) {
  long (*real)(int) = dlsym(RTLD_NEXT, "sysconf");
  return name == _SC_PAGESIZE ? (long)PAGE_BYTES : real(name);
}

void *mmap64(void *at, size_t len, int protection, int flags, int fd, off64_t offset) {
  if (at == NULL) {
    const long reserved = syscall(SYS_mmap, NULL, round_up(len) + PAGE_BYTES, PROT_NONE,
                                  MAP_PRIVATE | MAP_ANONYMOUS, -1, 0L);
    if (reserved == -1)
      return MAP_FAILED;
    at = (void *)round_up((uintptr_t)reserved);
    flags |= MAP_FIXED;
  }
  return (void *)syscall(SYS_mmap, at, round_up(len), protection, flags, fd, offset);
}

void *mremap(void *from, size_t old_len, size_t new_len, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  void *to = flags & MREMAP_FIXED ? va_arg(arguments, void *) : NULL;
  va_end(arguments);
  if (((uintptr_t)from | (uintptr_t)to) % PAGE_BYTES != 0) {
    errno = EINVAL;
    return MAP_FAILED;
  }
  return (void *)syscall(SYS_mremap, from, round_up(old_len), round_up(new_len), flags, to);
}
