/* glib_locks.c - wrappers that report GLib's synchronisation to ThreadSanitizer. GLib is not
 * instrumented and uses its own futexes and reference counts, so all data that they protect
 * would appear to race. This file is linked into every program of a build with
 * b_sanitize=thread. */
#include <dlfcn.h>
#include <glib.h>

void __tsan_acquire(void *address);
void __tsan_release(void *address);

/* Resolves to GLib's original implementation of the function `name`. */
#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

#define LOCKS(name, type)                                                                          \
  void(name)(type * lock) {                                                                        \
    REAL(name)(lock);                                                                              \
    __tsan_acquire(lock);                                                                          \
  }
#define UNLOCKS(name, type)                                                                        \
  void(name)(type * lock) {                                                                        \
    __tsan_release(lock);                                                                          \
    REAL(name)(lock);                                                                              \
  }

LOCKS(g_mutex_lock, GMutex)
UNLOCKS(g_mutex_unlock, GMutex)
LOCKS(g_rw_lock_writer_lock, GRWLock)
UNLOCKS(g_rw_lock_writer_unlock, GRWLock)
LOCKS(g_rw_lock_reader_lock, GRWLock)
UNLOCKS(g_rw_lock_reader_unlock, GRWLock)

gboolean(g_mutex_trylock)(GMutex *mutex) {
  const gboolean locked = REAL(g_mutex_trylock)(mutex);
  if (locked)
    __tsan_acquire(mutex);
  return locked;
}

void(g_cond_wait)(GCond *cond, GMutex *mutex) {
  __tsan_release(mutex);
  REAL(g_cond_wait)(cond, mutex);
  __tsan_acquire(mutex);
}

gboolean(g_cond_wait_until)(GCond *cond, GMutex *mutex, gint64 end_us) {
  __tsan_release(mutex);
  const gboolean signalled = REAL(g_cond_wait_until)(cond, mutex, end_us);
  __tsan_acquire(mutex);
  return signalled;
}

void(g_async_queue_push)(GAsyncQueue *queue, gpointer data) {
  __tsan_release(queue);
  REAL(g_async_queue_push)(queue, data);
}

gpointer(g_async_queue_pop)(GAsyncQueue *queue) {
  gpointer data = REAL(g_async_queue_pop)(queue);
  __tsan_acquire(queue);
  return data;
}

/* The thread that drops the last reference to an object must be ordered after all threads that
 * dropped theirs earlier. GLib frees the object inside the unref call, so the wrapper reports
 * the ordering before that call. No other thread may drop a reference in between, so threads
 * take turns on each object. The turns are hidden from ThreadSanitizer, because they would
 * otherwise order threads that share no object. */
#define UNSEEN __attribute__((no_sanitize_thread, noinline))

typedef struct Turn {
  void *object;
  struct Turn *next;
} Turn;

static Turn *turns;
static gboolean turns_are_locked;

UNSEEN static void lock_turns(void) {
  while (__atomic_exchange_n(&turns_are_locked, TRUE, __ATOMIC_ACQUIRE))
    g_thread_yield();
}

UNSEEN static gboolean take_turn(Turn *turn) {
  lock_turns();
  const Turn *other = turns;
  while (other != NULL && other->object != turn->object)
    other = other->next;
  if (other == NULL) {
    turn->next = turns;
    turns = turn;
  }
  __atomic_store_n(&turns_are_locked, FALSE, __ATOMIC_RELEASE);
  return other == NULL;
}

UNSEEN static void end_turn(const Turn *turn) {
  lock_turns();
  Turn **link = &turns;
  while (*link != turn)
    link = &(*link)->next;
  *link = turn->next;
  __atomic_store_n(&turns_are_locked, FALSE, __ATOMIC_RELEASE);
}

#define UNREFS(name, type)                                                                         \
  void(name)(type * object) {                                                                      \
    __typeof__(&(name)) real = REAL(name);                                                         \
    Turn turn = {object, NULL};                                                                    \
    if (object == NULL)                                                                            \
      return;                                                                                      \
    while (!take_turn(&turn))                                                                      \
      g_thread_yield();                                                                            \
    __tsan_release(object);                                                                        \
    __tsan_acquire(object);                                                                        \
    real(object);                                                                                  \
    end_turn(&turn);                                                                               \
  }

UNREFS(g_ref_string_release, char)
UNREFS(g_bytes_unref, GBytes)
UNREFS(g_ptr_array_unref, GPtrArray)
UNREFS(g_array_unref, GArray)
UNREFS(g_hash_table_unref, GHashTable)

/* Replaces GLib's implementation, whose slices release their parent without passing through the
 * g_bytes_unref wrapper of this file. */
GBytes *(g_bytes_new_from_bytes)(GBytes *bytes, gsize offset, gsize length) {
  if (offset == 0 && length == g_bytes_get_size(bytes))
    return g_bytes_ref(bytes);
  return g_bytes_new_with_free_func((const char *)g_bytes_get_data(bytes, NULL) + offset, length,
                                    (GDestroyNotify)g_bytes_unref, g_bytes_ref(bytes));
}

/* GLib copies interned strings into shared blocks, under an internal lock. */
const gchar *(g_intern_string)(const gchar *string) {
  static GMutex lock;
  g_mutex_lock(&lock);
  const gchar *interned = REAL(g_intern_string)(string);
  g_mutex_unlock(&lock);
  return interned;
}

gboolean(g_atomic_ref_count_dec)(gatomicrefcount *count) {
  __tsan_release((void *)count);
  const gboolean is_last = REAL(g_atomic_ref_count_dec)(count);
  if (is_last)
    __tsan_acquire((void *)count);
  return is_last;
}

/* Threads that find the value initialised read it with an inline atomic load. The matching store
 * is inside GLib, where ThreadSanitizer cannot see it, so this wrapper repeats the store. */
void(g_once_init_leave)(volatile void *location, gsize result) {
  __tsan_release((void *)location);
  REAL(g_once_init_leave)(location, result);
  __atomic_store_n((volatile gsize *)location, result, __ATOMIC_SEQ_CST);
}

gboolean(g_once_init_enter)(volatile void *location) {
  const gboolean is_first = REAL(g_once_init_enter)(location);
  __tsan_acquire((void *)location);
  return is_first;
}
