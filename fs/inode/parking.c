/* parking.c - makes a call wait on an inode without occupying a thread. */
#include "fs/inode/parking.h"

void qfs_call_run(QfsCall *call) {
  call->run(call);
}

void qfs_call_resume(gpointer call) {
  qfs_call_run(call);
}

void qfs_calls_run(GSList *calls) {
  for (GSList *l = calls; l != NULL; l = l->next)
    qfs_call_run(l->data);
  g_slist_free(calls);
}

void qfs_calls_resume(gpointer calls) {
  qfs_calls_run(calls);
}

QfsCall *qfs_call_ref(QfsCall *call) {
  g_atomic_ref_count_inc(&call->refs);
  return call;
}

void qfs_call_unref(QfsCall *call) {
  if (!g_atomic_ref_count_dec(&call->refs))
    return;
  g_free(call->name);
  g_free(call->name2);
  g_free(call);
}

gboolean qfs_call_unpark_locked(QfsCall *call) {
  QfsInode *inode = g_steal_pointer(&call->parked_on);
  if (inode != NULL)
    g_queue_unlink(&inode->parked, &call->park_link);
  return inode != NULL;
}

gboolean qfs_call_unpark(QfsCall *call) {
  QFS_LOCK_SCOPE(call->fs);
  return qfs_call_unpark_locked(call);
}

static void wake(gpointer call) {
  if (qfs_call_unpark(call))
    qfs_call_run(call);
  qfs_call_unref(call);
}

void qfs_call_wake_at(QfsCall *call, gint64 at_us) {
  qfs_timer_add(call->fs->timer, at_us, wake, qfs_call_ref(call));
}

static void park_timed_out(gpointer data) {
  QfsCall *call = data;
  qfs_fs_lock(call->fs);
  call->waited = TRUE;
  qfs_fs_unlock(call->fs);
  wake(call);
}

QfsFlow qfs_call_park_locked(QfsCall *call, QfsInode *inode, gint64 limit_us) {
  g_assert(call->parked_on == NULL);
  call->parked_on = inode;
  call->has_parked = TRUE;
  g_queue_push_tail_link(&inode->parked, &call->park_link);
  if (limit_us > 0 && !call->timed) {
    call->timed = TRUE;
    qfs_call_ref(call);
    qfs_timer_add(call->fs->timer, g_get_monotonic_time() + limit_us, park_timed_out, call);
  }
  return QFS_SUSPENDED;
}
