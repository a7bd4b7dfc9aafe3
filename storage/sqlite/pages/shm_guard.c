/* shm_guard.c - the SIGBUS handler that replaces faulting pages of a WAL index. Everything that
 * on_bus calls must be safe to call in a signal handler. */
#include "storage/sqlite/pages/shm_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#define HITS_KEPT 1024
#define LOST_BIT 1u

/* Ring buffer of the addresses of the most recently replaced pages. LOST_BIT marks a page whose
 * content was lost. Atomic. */
static guintptr hits[HITS_KEPT];
static guint n_hits; /* Total number of replaced pages. Atomic. */
static gint is_busy; /* Spin lock held by the thread that is handling a fault. */
/* The size of a page of memory. Atomic. A signal handler may not call sysconf. */
static gsize system_page_bytes;

/* ---- identifying the mapping of an address ---- */

typedef enum { OF_INDEX, OF_MEMORY, OF_OTHERS } Owner;

static gboolean ends_with(const char *line, gsize len, const char *end) {
  const gsize n = strlen(end);
  return len >= n && memcmp(line + len - n, end, n) == 0;
}

static const char *take_number(const char *at, guintptr *out) {
  for (*out = 0; g_ascii_isxdigit(*at); at++)
    *out = *out << 4 | (guintptr)g_ascii_xdigit_value(*at);
  return at;
}

/* Returns TRUE if a line of /proc/self/maps describes the mapping that contains `page`. A line
 * has the form "FROM-TO PERMISSIONS OFFSET DEVICE INODE PATH". */
static gboolean is_line_of(const char *line, guintptr page) {
  guintptr from, to;
  line = take_number(line, &from);
  take_number(line + 1, &to);
  return page >= from && page < to;
}

static Owner owner_by(const char *line, gsize len) {
  static const char deleted[] = " (deleted)";
  if (ends_with(line, len, deleted))
    len -= sizeof deleted - 1;
  if (ends_with(line, len, "-shm"))
    return OF_INDEX;
  return memchr(line, '/', len) == NULL ? OF_MEMORY : OF_OTHERS;
}

static Owner owner_of(guintptr page) {
  char line[8192] = "", block[1024];
  gsize len = 0;
  Owner owner = OF_OTHERS;
  const int fd = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
  for (gssize n = 1; fd >= 0 && (n = read(fd, block, sizeof block)) > 0;) {
    for (gssize i = 0; i < n; i++) {
      if (block[i] != '\n') {
        line[len] = block[i];
        len = MIN(len + 1, sizeof line - 1);
        continue;
      }
      line[len] = '\0';
      if (is_line_of(line, page))
        owner = owner_by(line, len);
      len = 0;
    }
  }
  if (fd >= 0)
    close(fd);
  return owner;
}

/* ---- the signal handler ---- */

/* Replaces a mapped page with a private copy. The replacement is atomic, because other threads
 * may be reading the page. */
static gboolean replace(guintptr page, gsize page_bytes) {
  void *fresh = mmap(NULL, page_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (fresh == MAP_FAILED)
    return FALSE;
  const struct iovec to = {fresh, page_bytes}, from = {(void *)page, page_bytes};
  /* Copy the page with a system call, which returns an error where a direct read would raise
   * another SIGBUS. */
  const gboolean is_whole = process_vm_readv(getpid(), &to, 1, &from, 1, 0) == (gssize)page_bytes;
  /* Record the fault before remapping, so that any thread that reads the new page also sees the
   * fault when it checks afterwards. */
  const guint hit = __atomic_load_n(&n_hits, __ATOMIC_RELAXED);
  __atomic_store_n(&hits[hit % HITS_KEPT], page | (is_whole ? 0 : LOST_BIT), __ATOMIC_RELAXED);
  __atomic_store_n(&n_hits, hit + 1, __ATOMIC_SEQ_CST);
  return mremap(fresh, page_bytes, page_bytes, MREMAP_MAYMOVE | MREMAP_FIXED, (void *)page) !=
         MAP_FAILED;
}

static void on_bus(int number, siginfo_t *info, void *context) {
  const gsize page_bytes = __atomic_load_n(&system_page_bytes, __ATOMIC_SEQ_CST);
  const guintptr page = (guintptr)info->si_addr & ~(guintptr)(page_bytes - 1);
  const int saved_errno = errno;
  while (!g_atomic_int_compare_and_exchange(&is_busy, 0, 1))
    sched_yield();
  const Owner owner = owner_of(page);
  /* If the page is already anonymous memory, another thread faulted on it too and has replaced
   * it. */
  const gboolean goes_on = info->si_code == BUS_ADRERR &&
                           (owner == OF_MEMORY || (owner == OF_INDEX && replace(page, page_bytes)));
  g_atomic_int_set(&is_busy, 0);
  if (!goes_on)
    signal(SIGBUS, SIG_DFL); /* The access faults again and terminates the process. */
  errno = saved_errno;
}

void qfs_shm_guard_install(void) {
  struct sigaction action = {.sa_sigaction = on_bus, .sa_flags = SA_SIGINFO | SA_RESTART};
  __atomic_store_n(&system_page_bytes, (gsize)sysconf(_SC_PAGESIZE), __ATOMIC_SEQ_CST);
  sigemptyset(&action.sa_mask);
  sigaction(SIGBUS, &action, NULL);
}

/* ---- querying the state of a WAL index ---- */

guint qfs_shm_guard_hits(void) {
  return __atomic_load_n(&n_hits, __ATOMIC_ACQUIRE);
}

static gboolean is_mapped_at(sqlite3_file *file, guintptr page) {
  volatile void *region = NULL;
  for (int i = 0; file->pMethods->xShmMap(file, i, QFS_SHM_REGION_BYTES, 0, &region) == SQLITE_OK &&
                  region != NULL;
       i++)
    if (page >= (guintptr)region && page < (guintptr)region + QFS_SHM_REGION_BYTES)
      return TRUE;
  return FALSE;
}

QfsShmState qfs_shm_guard_state(sqlite3_file *file, guint since) {
  const guint now = qfs_shm_guard_hits();
  QfsShmState state = QFS_SHM_SHARED;
  if (now - since > HITS_KEPT) /* The ring buffer has overflowed, so assume the worst. */
    return QFS_SHM_LOST;
  for (guint i = since; i != now && state != QFS_SHM_LOST; i++) {
    const guintptr hit = __atomic_load_n(&hits[i % HITS_KEPT], __ATOMIC_RELAXED);
    if (is_mapped_at(file, hit & ~(guintptr)LOST_BIT))
      state = hit & LOST_BIT ? QFS_SHM_LOST : QFS_SHM_PRIVATE;
  }
  return state;
}
