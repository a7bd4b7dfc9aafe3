/* lock_times.c - an LD_PRELOAD library that measures how long a daemon holds each mutex.
 *
 * The library maps the file $QFS_LOCK_TIMES, which contains SLOTS pairs of 64-bit numbers. The
 * first number is the address of a mutex, with the lowest bit set for a GLib mutex. The second
 * is the total time for which the mutex was held, in nanoseconds. One hold counts as at most
 * LONGEST_NS, because a longer hold means that the thread was preempted. The library is
 * thread-safe.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <glib.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define SLOTS 4096
#define LONGEST_NS 200000
#define OF_GLIB 1

typedef struct {
  guint64 mutex, held_ns;
} Slot;

static Slot *slots;
/* Time at which each mutex was locked. An entry is guarded by the mutex that it describes. */
static gint64 since_ns[SLOTS];

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("QFS_LOCK_TIMES");
  const int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
  if (fd < 0)
    return;
  void *map = mmap(NULL, SLOTS * sizeof(Slot), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  slots = map != MAP_FAILED ? map : NULL;
  close(fd);
}

/* Records that `mutex` was locked or is about to be unlocked. A mutex that first appears when
 * the table is nearly full is not counted. This is acceptable because the busy mutexes appear
 * early. */
static void note(const void *mutex, guint kind, gboolean is_taken) {
  const guint64 name = (guint64)(gsize)mutex | kind;
  for (guint i = 0; slots != NULL && i < 8; i++) {
    const guint at = (guint)((name * G_GUINT64_CONSTANT(0x9e3779b97f4a7c15) >> 40) + i) % SLOTS;
    if (slots[at].mutex != name && !__sync_bool_compare_and_swap(&slots[at].mutex, 0, name))
      continue;
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    const gint64 now_ns = now.tv_sec * 1000000000 + now.tv_nsec;
    if (!is_taken && since_ns[at] != 0)
      slots[at].held_ns += (guint64)MIN(now_ns - since_ns[at], LONGEST_NS);
    since_ns[at] = is_taken ? now_ns : 0;
    return;
  }
}

#define NEXT(name)                                                                                 \
  static __typeof__(name) *next;                                                                   \
  if (next == NULL)                                                                                \
  next = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

int pthread_mutex_lock(pthread_mutex_t *mutex) {
  NEXT(pthread_mutex_lock);
  const int code = next(mutex);
  note(mutex, 0, TRUE);
  return code;
}

int pthread_mutex_unlock(pthread_mutex_t *mutex) {
  NEXT(pthread_mutex_unlock);
  note(mutex, 0, FALSE);
  return next(mutex);
}

void g_mutex_lock(GMutex *mutex) {
  NEXT(g_mutex_lock);
  next(mutex);
  note(mutex, OF_GLIB, TRUE);
}

void g_mutex_unlock(GMutex *mutex) {
  NEXT(g_mutex_unlock);
  note(mutex, OF_GLIB, FALSE);
  next(mutex);
}

/* Waiting on a condition variable releases the mutex, so the wait does not count as hold time. */

int pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex) {
  NEXT(pthread_cond_wait);
  note(mutex, 0, FALSE);
  const int code = next(cond, mutex);
  note(mutex, 0, TRUE);
  return code;
}

int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex,
                           const struct timespec *until) {
  NEXT(pthread_cond_timedwait);
  note(mutex, 0, FALSE);
  const int code = next(cond, mutex, until);
  note(mutex, 0, TRUE);
  return code;
}

void g_cond_wait(GCond *cond, GMutex *mutex) {
  NEXT(g_cond_wait);
  note(mutex, OF_GLIB, FALSE);
  next(cond, mutex);
  note(mutex, OF_GLIB, TRUE);
}

gboolean g_cond_wait_until(GCond *cond, GMutex *mutex, gint64 until) {
  NEXT(g_cond_wait_until);
  note(mutex, OF_GLIB, FALSE);
  const gboolean signalled = next(cond, mutex, until);
  note(mutex, OF_GLIB, TRUE);
  return signalled;
}
