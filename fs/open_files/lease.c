/* lease.c - grants and expires the leases of open files, and queues the opens that wait for
 * them. */
#include "fs/open_files/lease.h"

#include <fcntl.h>

/* Interval at which a lease that has outlasted its deadline is examined again. */
#define OVERDUE_POLL_US 5000

/* --- Waiting --- */

static gboolean truncates(const QfsOpenCall *open) {
  return (open->fi.flags & O_TRUNC) != 0 || open->has_truncated;
}

static gboolean conflicts(const QfsHandle *handle, const QfsOpenCall *open) {
  switch (handle->lease) {
  case QFS_LEASE_READ:
    return truncates(open);
  case QFS_LEASE_CREATE:
    return handle->writer == QFS_WRITER_PENDING;
  case QFS_LEASE_WRITE:
    return TRUE;
  case QFS_LEASE_NONE:
    break;
  }
  return FALSE;
}

/* Returns the newest open handle through which the calling thread holds a lease, or NULL. */
static QfsHandle *own_lease_locked(const QfsOpenCall *open) {
  for (const GList *l = open->call.inode->handles.tail; l != NULL; l = l->prev) {
    QfsHandle *handle = l->data;
    if (handle->lease != QFS_LEASE_NONE && !handle->closed &&
        qfs_handle_was_opened_by(handle, open->call.thread))
      return handle;
  }
  return NULL;
}

static gboolean is_behind_conflicting_open_locked(const QfsOpenCall *open) {
  for (const GList *l = open->call.inode->openers.head; l != NULL && l->data != open; l = l->next)
    if (truncates(open) || truncates(l->data))
      return TRUE;
  return FALSE;
}

static gboolean must_wait_locked(const QfsOpenCall *open) {
  for (const GList *l = open->call.inode->handles.head; l != NULL; l = l->next)
    if (conflicts(l->data, open) && !qfs_handle_was_opened_by(l->data, open->call.thread))
      return TRUE;
  return is_behind_conflicting_open_locked(open) && own_lease_locked(open) == NULL;
}

QfsFlow qfs_lease_wait_locked(QfsOpenCall *open) {
  const gboolean is_write_only = (open->fi.flags & O_ACCMODE) == O_WRONLY;
  if (open->has_truncated || (is_write_only && !truncates(open)))
    return QFS_PROCEED;
  const gboolean waits = must_wait_locked(open);
  /* An open that truncates immediately gets its lease only afterwards. Until then, its place in
   * the queue keeps readers away from the empty file. */
  if (!open->is_queued && (waits || (truncates(open) && !is_write_only))) {
    open->is_queued = TRUE;
    g_queue_push_tail(&open->call.inode->openers, open);
  }
  return waits ? qfs_call_park_locked(&open->call, open->call.inode, 0) : QFS_PROCEED;
}

/* --- Expiry --- */

static gboolean may_expire_locked(QfsFs *fs, const QfsHandle *handle) {
  /* A truncation cannot be stored during a rename, and a write in progress may store it. */
  if (handle->writer == QFS_WRITER_PENDING &&
      (handle->inode->blocked > 0 || handle->inode->direct_writes > 0))
    return FALSE;
  return handle->writer != QFS_WRITER_COMMITTING &&
         !qfs_calls_serve_handle_locked(fs, handle, handle->lease_until_us);
}

static QfsHandle *next_expired_locked(QfsFs *fs) {
  const gint64 now_us = g_get_monotonic_time();
  for (const GList *l = fs->leases.head; l != NULL; l = l->next) {
    QfsHandle *handle = l->data;
    if (handle->lease_until_us > now_us)
      break;
    if (may_expire_locked(fs, handle))
      return handle;
  }
  return NULL;
}

static void expire_leases(gpointer data);

static void arm_timer_locked(QfsFs *fs) {
  const QfsHandle *first = g_queue_peek_head(&fs->leases);
  if (fs->leases_armed || first == NULL || g_atomic_int_get(&fs->closing))
    return;
  fs->leases_armed = TRUE;
  qfs_timer_add(fs->timer, MAX(first->lease_until_us, g_get_monotonic_time() + OVERDUE_POLL_US),
                expire_leases, fs);
}

static void expire_leases(gpointer data) {
  QfsFs *fs = data;
  QfsHandle *handle;
  qfs_fs_lock(fs);
  while (!g_atomic_int_get(&fs->closing) && (handle = next_expired_locked(fs)) != NULL) {
    GSList *woken = NULL;
    qfs_lease_end_locked(fs, handle);
    if (handle->writer == QFS_WRITER_PENDING)
      qfs_inode_store_deferred_locked(fs, handle->inode);
    else
      woken = qfs_inode_wake_locked(handle->inode);
    /* A critical section defers at most one action, so the lock is released after each lease. */
    qfs_fs_unlock(fs);
    qfs_calls_run(woken);
    qfs_fs_lock(fs);
  }
  fs->leases_armed = FALSE;
  arm_timer_locked(fs);
  qfs_fs_unlock(fs);
}

/* --- Granting and ending --- */

void qfs_lease_grant_locked(const QfsOpenCall *open, QfsHandle *handle) {
  QfsFs *fs = open->call.fs;
  const QfsLease lease = truncates(open)                        ? QFS_LEASE_WRITE
                         : handle->writer == QFS_WRITER_PENDING ? QFS_LEASE_CREATE
                         : handle->kind == QFS_HANDLE_READER    ? QFS_LEASE_READ
                                                                : QFS_LEASE_NONE;
  if (lease == QFS_LEASE_NONE)
    return;
  /* A thread that has overtaken waiting opens keeps its earlier deadline, or it could starve them
   * by opening the file again and again. A reader that starts to overwrite needs a full lease. */
  QfsHandle *earlier = is_behind_conflicting_open_locked(open) ? own_lease_locked(open) : NULL;
  if (earlier != NULL && (lease == QFS_LEASE_READ || earlier->lease == QFS_LEASE_WRITE)) {
    handle->lease_until_us = earlier->lease_until_us;
    g_queue_insert_after_link(&fs->leases, &earlier->lease_link, &handle->lease_link);
  } else {
    handle->lease_until_us = handle->opened_us + fs->overwrite_wait_us;
    g_queue_push_tail_link(&fs->leases, &handle->lease_link);
  }
  handle->lease = lease;
  arm_timer_locked(fs);
}

void qfs_lease_end_locked(QfsFs *fs, QfsHandle *handle) {
  if (handle->lease != QFS_LEASE_NONE)
    g_queue_unlink(&fs->leases, &handle->lease_link);
  handle->lease = QFS_LEASE_NONE;
}

GSList *qfs_lease_call_ended_locked(QfsCall *call) {
  QfsHandle *handle = call->handle;
  if (handle == NULL || handle->lease != QFS_LEASE_READ || handle->cached ||
      handle->reader == QFS_READER_UNUSED)
    return call->inode != NULL && g_queue_remove(&call->inode->openers, call)
               ? qfs_inode_wake_locked(call->inode)
               : NULL;
  qfs_lease_end_locked(call->fs, handle);
  return qfs_inode_wake_locked(handle->inode);
}
