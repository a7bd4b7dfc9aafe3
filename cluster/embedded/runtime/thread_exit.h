/* thread_exit.h - lets one thread wait, with a timeout, for another thread to exit.
 *
 * A thread that is blocked on a disk may never exit, so joining it directly could hang. The
 * thread instead sets a flag as its last action, and the owner joins it only after seeing the
 * flag. The flag is never reset. Setting it and waiting for it are thread-safe, and no function
 * reports errors.
 */
#pragma once

#include <glib.h>
#include <pthread.h>

typedef struct {
  pthread_mutex_t lock;
  pthread_cond_t signalled;
  gboolean ended; /* Guarded by `lock`. */
} QfsThreadExit;

static inline void qfs_thread_exit_init(QfsThreadExit *self) {
  pthread_condattr_t attr;
  pthread_condattr_init(&attr);
  pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
  pthread_cond_init(&self->signalled, &attr);
  pthread_condattr_destroy(&attr);
  pthread_mutex_init(&self->lock, NULL);
  self->ended = FALSE;
}

static inline void qfs_thread_exit_clear(QfsThreadExit *self) {
  pthread_cond_destroy(&self->signalled);
  pthread_mutex_destroy(&self->lock);
}

/* Signals that the calling thread is exiting. This must be the thread's last action. */
static inline void qfs_thread_exit_signal(QfsThreadExit *self) {
  pthread_mutex_lock(&self->lock);
  self->ended = TRUE;
  pthread_cond_broadcast(&self->signalled);
  pthread_mutex_unlock(&self->lock);
}

/* Waits until the thread signals its exit. Returns FALSE if it has not done so by the monotonic
 * time until_us. */
static inline gboolean qfs_thread_exit_wait(QfsThreadExit *self, gint64 until_us) {
  const struct timespec until = {.tv_sec = until_us / G_USEC_PER_SEC,
                                 .tv_nsec = until_us % G_USEC_PER_SEC * 1000};
  pthread_mutex_lock(&self->lock);
  while (!self->ended && g_get_monotonic_time() < until_us)
    pthread_cond_timedwait(&self->signalled, &self->lock, &until);
  const gboolean ended = self->ended;
  pthread_mutex_unlock(&self->lock);
  return ended;
}
