/* effects.c - implements the per-thread queues of effects, which are the actions that the
 * coordinator requests and that run after its lock is released. It also implements the watcher
 * thread that takes over the work of threads blocked on a disk. Each shared field names the lock
 * that guards it. */
#include "cluster/embedded/runtime/effects.h"

#include "storage/os/process.h"

#include <pthread.h>

/* After this many checks without any disk access, the watcher thread sleeps until the next
 * access. */
#define QUIET_CHECKS_MAX 20

struct QfsEffects {
  pthread_mutex_t lock;
  GArray *queue; /* Queue of QfsEffect. Guarded by `lock`. */
  guint next;    /* Index of the next effect to run. Guarded by `lock`. */
  /* Nodes that this thread has yet to wake, for each QfsDeferredWake. Guarded by `lock`. */
  QfsNodeSet pending_wakes[QFS_WAKE_KINDS];
  gpointer owner; /* The environment to which the nodes to be woken belong. Guarded by `lock`. */
  /* The watcher responsible for this thread's latest disk access. Accessed atomically. */
  QfsEffectsWatch *watch;
  /* Atomic counter that is incremented when a disk access starts and again when it ends. It is
   * therefore odd while an access is in progress. */
  guint visits;
  guint seen; /* Value of `visits` at the watcher's last check. Only the watcher thread uses it. */
  /* The node whose disk the thread is accessing. Atomic, and constant during one access. */
  guint node;
  pthread_t thread;
  char name[16]; /* The thread's original name, saved while is_named is set. Guarded by `lock`. */
  /* TRUE while the thread's name is changed to show which node's disk is blocking it. Atomic,
   * and written under `lock`. */
  gint is_named;
};

struct QfsEffectsWatch {
  gpointer owner;
  void (*wake)(gpointer owner, guint node);
  void (*run)(gpointer owner);
  GThread *thread;
  pthread_mutex_t lock;
  pthread_cond_t called;
  /* TRUE if the watcher sleeps until the next disk access. Atomic, and written under `lock`. */
  gint sleeps;
  gboolean quit; /* Guarded by `lock`. */
};

/* Lock order: take registry_lock before the lock of any QfsEffects. */
static pthread_mutex_t registry_lock = PTHREAD_MUTEX_INITIALIZER;
static GPtrArray *registry; /* The QfsEffects of all threads. Guarded by registry_lock. */
static gint visitors;

static void effects_free(gpointer data) {
  QfsEffects *effects = data;
  pthread_mutex_lock(&registry_lock);
  g_ptr_array_remove_fast(registry, effects);
  pthread_mutex_unlock(&registry_lock);
  g_array_unref(effects->queue);
  pthread_mutex_destroy(&effects->lock);
  g_free(effects);
}

static GPrivate effects_key = G_PRIVATE_INIT(effects_free);

QfsEffects *qfs_effects_current(void) {
  QfsEffects *effects = g_private_get(&effects_key);
  if (effects != NULL)
    return effects;
  effects = g_new0(QfsEffects, 1);
  effects->thread = pthread_self();
  effects->queue = g_array_new(FALSE, FALSE, sizeof(QfsEffect));
  pthread_mutex_init(&effects->lock, NULL);
  g_private_set(&effects_key, effects);
  pthread_mutex_lock(&registry_lock);
  if (registry == NULL)
    registry = g_ptr_array_new();
  g_ptr_array_add(registry, effects);
  pthread_mutex_unlock(&registry_lock);
  return effects;
}

void qfs_effects_push(QfsEffects *mine, const QfsEffect *effect) {
  pthread_mutex_lock(&mine->lock);
  g_array_append_vals(mine->queue, effect, 1);
  pthread_mutex_unlock(&mine->lock);
}

gboolean qfs_effects_pop(QfsEffects *mine, QfsEffect *out) {
  pthread_mutex_lock(&mine->lock);
  const gboolean any = mine->next < mine->queue->len;
  if (any)
    *out = g_array_index(mine->queue, QfsEffect, mine->next++);
  if (mine->next == mine->queue->len) {
    g_array_set_size(mine->queue, 0);
    mine->next = 0;
    /* Compact the queue, so that an endless chain of effects does not make it grow. */
  } else if (mine->next >= 256) {
    g_array_remove_range(mine->queue, 0, mine->next);
    mine->next = 0;
  }
  pthread_mutex_unlock(&mine->lock);
  return any;
}

void qfs_effects_defer_wake(QfsEffects *mine, QfsDeferredWake kind, gpointer owner, guint node) {
  pthread_mutex_lock(&mine->lock);
  g_assert(mine->owner == owner ||
           (mine->pending_wakes[QFS_WAKE_LATER] | mine->pending_wakes[QFS_WAKE_BATCHED]) == 0);
  mine->owner = owner;
  mine->pending_wakes[kind] |= QFS_NODE_BIT(node);
  pthread_mutex_unlock(&mine->lock);
}

guint qfs_effects_pop_wake(QfsEffects *mine, QfsDeferredWake kind) {
  pthread_mutex_lock(&mine->lock);
  const guint node = qfs_node_set_pop(&mine->pending_wakes[kind]);
  pthread_mutex_unlock(&mine->lock);
  return node;
}

/* ---- Disk accesses by request threads ---- */

/* Wakes the watcher if it sleeps. No wakeup is lost, because the caller counts its disk access
 * before it reads `sleeps`, and the watcher checks the counters after it sets `sleeps`. */
static void call_watcher(QfsEffectsWatch *watch) {
  if (!g_atomic_int_get(&watch->sleeps))
    return;
  pthread_mutex_lock(&watch->lock);
  g_atomic_int_set(&watch->sleeps, FALSE);
  pthread_mutex_unlock(&watch->lock);
  pthread_cond_signal(&watch->called);
}

/* Restores the thread's original name. The caller holds effects->lock. */
static void restore_name(QfsEffects *effects) {
  if (g_atomic_int_get(&effects->is_named))
    pthread_setname_np(effects->thread, effects->name);
  g_atomic_int_set(&effects->is_named, FALSE);
}

/* Changes the name of a blocked thread to show which node's disk it waits for. The thread may
 * finish its disk access at the same time. It increments `visits` before it reads is_named, and
 * this function reads `visits` after it sets is_named, so at least one of the two restores the
 * original name. */
static void name_for_disk(QfsEffects *effects, guint visits) {
  char name[sizeof effects->name];
  if (g_atomic_int_get(&effects->is_named))
    return;
  pthread_mutex_lock(&effects->lock);
  g_snprintf(name, sizeof name, QFS_THREAD_NAME_FORMAT, "visit",
             __atomic_load_n(&effects->node, __ATOMIC_RELAXED));
  if (pthread_getname_np(effects->thread, effects->name, sizeof effects->name) == 0 &&
      pthread_setname_np(effects->thread, name) == 0)
    g_atomic_int_set(&effects->is_named, TRUE);
  if (__atomic_load_n(&effects->visits, __ATOMIC_SEQ_CST) != visits)
    restore_name(effects);
  pthread_mutex_unlock(&effects->lock);
}

gboolean qfs_effects_enter_disk(QfsEffects *mine, QfsEffectsWatch *watch, guint node) {
  if (g_atomic_int_add(&visitors, 1) >= QFS_DISK_THREADS_MAX) {
    g_atomic_int_add(&visitors, -1);
    return FALSE;
  }
  __atomic_store_n(&mine->node, node, __ATOMIC_RELAXED);
  __atomic_store_n(&mine->watch, watch, __ATOMIC_SEQ_CST);
  __atomic_add_fetch(&mine->visits, 1, __ATOMIC_SEQ_CST);
  call_watcher(watch);
  return TRUE;
}

void qfs_effects_leave_disk(QfsEffects *mine) {
  __atomic_add_fetch(&mine->visits, 1, __ATOMIC_SEQ_CST);
  g_atomic_int_add(&visitors, -1);
  if (G_LIKELY(!g_atomic_int_get(&mine->is_named)))
    return;
  pthread_mutex_lock(&mine->lock);
  restore_name(mine);
  pthread_mutex_unlock(&mine->lock);
}

/* ---- The watcher thread ---- */

/* Moves the pending effects of a blocked thread to the watcher's queue `mine`. Adds the nodes
 * that the thread had yet to wake to *out_wakes. */
static void take_over(QfsEffects *from, gpointer owner, QfsEffects *mine, QfsNodeSet *out_wakes) {
  pthread_mutex_lock(&from->lock);
  for (; from->next < from->queue->len; from->next++)
    qfs_effects_push(mine, &g_array_index(from->queue, QfsEffect, from->next));
  g_array_set_size(from->queue, 0);
  from->next = 0;
  for (guint kind = 0; kind < QFS_WAKE_KINDS && from->owner == owner; kind++) {
    *out_wakes |= from->pending_wakes[kind];
    from->pending_wakes[kind] = 0;
  }
  pthread_mutex_unlock(&from->lock);
}

/* Checks all threads and takes over the work of those that are blocked on a disk. Returns TRUE
 * if a thread is accessing a disk or has done so since the last check. */
static gboolean check_threads(QfsEffectsWatch *watch) {
  QfsEffects *mine = qfs_effects_current();
  QfsNodeSet pending_wakes = 0;
  gboolean busy = FALSE;
  pthread_mutex_lock(&registry_lock);
  for (guint i = 0; i < registry->len; i++) {
    QfsEffects *effects = registry->pdata[i];
    const guint visits = __atomic_load_n(&effects->visits, __ATOMIC_SEQ_CST);
    if (effects == mine || __atomic_load_n(&effects->watch, __ATOMIC_SEQ_CST) != watch)
      continue;
    busy = busy || visits != effects->seen || visits % 2 == 1;
    if (visits % 2 == 1 && visits == effects->seen) {
      take_over(effects, watch->owner, mine, &pending_wakes);
      name_for_disk(effects, visits);
    }
    effects->seen = visits;
  }
  pthread_mutex_unlock(&registry_lock);
  QFS_FOR_EACH_NODE (node, pending_wakes)
    watch->wake(watch->owner, node);
  watch->run(watch->owner);
  return busy;
}

/* Sleeps until the next check. Returns FALSE if the watcher must exit. */
static gboolean pause_watcher(QfsEffectsWatch *watch, gboolean quiet) {
  struct timespec until;
  clock_gettime(CLOCK_MONOTONIC, &until);
  until.tv_nsec += QFS_DISK_BLOCKED_US * 1000;
  until.tv_sec += until.tv_nsec / 1000000000;
  until.tv_nsec %= 1000000000;
  pthread_mutex_lock(&watch->lock);
  while (!watch->quit && quiet && g_atomic_int_get(&watch->sleeps))
    pthread_cond_wait(&watch->called, &watch->lock);
  if (!watch->quit && !quiet)
    pthread_cond_timedwait(&watch->called, &watch->lock, &until);
  const gboolean quit = watch->quit;
  pthread_mutex_unlock(&watch->lock);
  return !quit;
}

static gpointer run_watcher(gpointer data) {
  QfsEffectsWatch *watch = data;
  guint quiet = 0;
  do {
    const gboolean sleeps = quiet >= QUIET_CHECKS_MAX;
    g_atomic_int_set(&watch->sleeps, sleeps);
    quiet = check_threads(watch) ? 0 : quiet + 1;
  } while (pause_watcher(watch, quiet > QUIET_CHECKS_MAX));
  return NULL;
}

QfsEffectsWatch *qfs_effects_watch_new(gpointer owner, void (*wake)(gpointer owner, guint node),
                                       void (*run)(gpointer owner)) {
  QfsEffectsWatch *watch = g_new0(QfsEffectsWatch, 1);
  pthread_condattr_t attr;
  watch->owner = owner;
  watch->wake = wake;
  watch->run = run;
  pthread_mutex_init(&watch->lock, NULL);
  pthread_condattr_init(&attr);
  pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
  pthread_cond_init(&watch->called, &attr);
  pthread_condattr_destroy(&attr);
  watch->thread = g_thread_new("qfs-watch", run_watcher, watch);
  return watch;
}

void qfs_effects_watch_stop(QfsEffectsWatch *watch) {
  pthread_mutex_lock(&watch->lock);
  watch->quit = TRUE;
  pthread_mutex_unlock(&watch->lock);
  pthread_cond_signal(&watch->called);
  if (watch->thread != NULL)
    g_thread_join(g_steal_pointer(&watch->thread));
}

void qfs_effects_watch_free(QfsEffectsWatch *watch) {
  if (watch == NULL)
    return;
  g_assert(watch->thread == NULL);
  pthread_cond_destroy(&watch->called);
  pthread_mutex_destroy(&watch->lock);
  g_free(watch);
}
