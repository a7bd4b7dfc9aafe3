/* thread_exit.h - whether a thread has come to its end: for waiting for threads that a disk may keep. */
#pragma once

#include <glib.h>
#include <pthread.h>

G_BEGIN_DECLS

typedef struct {
  pthread_mutex_t lock;
  pthread_cond_t told;
  gboolean ended; /* lock */
} QfsEnded;

static inline void qfs_ended_init(QfsEnded *self) {
  pthread_condattr_t attr;
  pthread_condattr_init(&attr);
  pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
  pthread_cond_init(&self->told, &attr);
  pthread_condattr_destroy(&attr);
  pthread_mutex_init(&self->lock, NULL);
  self->ended = FALSE;
}

static inline void qfs_ended_clear(QfsEnded *self) {
  pthread_cond_destroy(&self->told);
  pthread_mutex_destroy(&self->lock);
}

/* By the thread, as the last that it does. */
static inline void qfs_ended_tell(QfsEnded *self) {
  pthread_mutex_lock(&self->lock);
  self->ended = TRUE;
  pthread_cond_broadcast(&self->told);
  pthread_mutex_unlock(&self->lock);
}

/* FALSE: not by `until_us` (monotonic). */
static inline gboolean qfs_ended_wait(QfsEnded *self, gint64 until_us) {
  const struct timespec until = {.tv_sec = until_us / G_USEC_PER_SEC,
                                 .tv_nsec = until_us % G_USEC_PER_SEC * 1000};
  pthread_mutex_lock(&self->lock);
  while (!self->ended && g_get_monotonic_time() < until_us)
    pthread_cond_timedwait(&self->told, &self->lock, &until);
  const gboolean ended = self->ended;
  pthread_mutex_unlock(&self->lock);
  return ended;
}

G_END_DECLS
