/* waiters.c - implements the queues of callbacks that waiters.h declares. */
#include "cluster/embedded/core/waiters.h"

typedef struct {
  QfsResume resume;
  gpointer data;
} Waiter;

void qfs_waiters_add(GQueue *waiters, QfsResume resume, gpointer data) {
  Waiter *waiter = g_new(Waiter, 1);
  *waiter = (Waiter){resume, data};
  g_queue_push_tail(waiters, waiter);
}

void qfs_waiters_resume(QfsCoordinator *c, GQueue *waiters) {
  GQueue batch = *waiters;
  g_queue_init(waiters);
  for (Waiter *waiter = g_queue_pop_head(&batch); waiter != NULL;
       waiter = g_queue_pop_head(&batch)) {
    waiter->resume(c, waiter->data);
    g_free(waiter);
  }
}

void qfs_waiters_clear(GQueue *waiters) {
  g_queue_clear_full(waiters, g_free);
}
