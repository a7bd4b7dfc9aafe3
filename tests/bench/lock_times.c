/* lock_times.c - LD_PRELOAD: for how long a daemon holds each of its mutexes.
 *
 * $QFS_LOCK_TIMES is a file of SLOTS pairs of 64-bit numbers, which this maps: the address of a
 * mutex, with its lowest bit set if it is GLib's, and the nanoseconds for which it was held. A hold
 * counts LONGEST_NS at most: a longer one has lost its processor. Safe for any threads.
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
static gint64 since_ns[SLOTS]; /* the mutex guards its own */

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("QFS_LOCK_TIMES");
  const int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
  if (fd < 0)
    return;
  void *map = mmap(NULL, SLOTS * sizeof(Slot), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  slots = map != MAP_FAILED ? map : NULL;
  close(fd);
}

/* Mutexes that come when the table is nearly full are not counted: the busy ones are old. */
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

/* A wait lets the mutex go. */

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
