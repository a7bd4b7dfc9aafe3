/* deadline.c - limits the kernel's caching of files that expire. See deadline.h. */
#include "fs/inode/deadline.h"
#include "fs/fuse/notify.h"
#include "fs/fuse/sharing.h"
#include "fs/inode/path.h"
#include "storage/record/expiry.h"

/* The kernel starts a timeout only when the caller runs again, and rounds it up to a tick. */
#define SLACK_MS 250
/* The kernel's timeouts ignore steps of the wall clock, which are noticed within this time. */
#define TIMEOUT_MAX_MS 1000

gint64 qfs_store_now_ms(const QfsFs *fs) {
  return qfs_engine_now_us(fs->engine) / 1000;
}

gint64 qfs_file_due_ms(const QfsFs *fs, const QfsRecord *record) {
  const gint64 deadline_ms = qfs_expiry_of(record);
  return deadline_ms != 0 ? qfs_engine_due_ms(fs->engine, deadline_ms) : 0;
}

gboolean qfs_file_is_due(const QfsFs *fs, const QfsRecord *record) {
  const gint64 due_ms = qfs_file_due_ms(fs, record);
  return due_ms != 0 && qfs_expiry_is_due(due_ms, qfs_store_now_ms(fs));
}

gboolean qfs_file_has_expired(const QfsFs *fs, const QfsRecord *record) {
  const gint64 stale_ms = fs->engine->config.etcd.stale_reads_ms;
  const gboolean is_due = qfs_file_is_due(fs, record);
  if (!is_due || stale_ms == 0)
    return is_due;
  /* A call that begins `stale_reads` after the deadline must see every change before the deadline. */
  const gint64 now_us = qfs_boottime_us(),
               overdue_ms = qfs_store_now_ms(fs) - qfs_file_due_ms(fs, record);
  const gint64 since_us = MAX(now_us + (stale_ms - overdue_ms) * 1000, 1);
  return fs->engine->ops->current_us(fs->engine, record->key, since_us) >= 0;
}

gint64 qfs_deadline_cap_locked(const QfsFs *fs, const QfsInode *inode, gint64 timeout_us) {
  const gint64 deadline_ms = qfs_expiry_of(inode->record);
  if (deadline_ms == 0)
    return timeout_us;
  const gint64 left_ms = deadline_ms - qfs_store_now_ms(fs) - SLACK_MS;
  return MIN(timeout_us, CLAMP(left_ms, 0, TIMEOUT_MAX_MS) * 1000);
}

void qfs_deadline_changed_locked(QfsFs *fs, QfsInode *inode, gint64 before_ms) {
  const gint64 deadline_ms = qfs_expiry_of(inode->record);
  if (deadline_ms == 0 || (before_ms != 0 && before_ms <= deadline_ms) || inode->nlookup == 0 ||
      !inode->named)
    return;
  /* The kernel retries only once, so ESTALE must be rare. */
  if (fs->sharing->may_have_entry_locked(inode))
    inode->entry_outlives_deadline = TRUE;
  qfs_paths_drop_entry_locked(fs, inode->key, TRUE);
  qfs_notify_attr(fs->notify, inode->ino);
}

gboolean qfs_deadline_needs_lookup_locked(const QfsFs *fs, const QfsInode *inode) {
  return inode->entry_outlives_deadline && inode->handles.length == 0 &&
         qfs_file_is_due(fs, inode->record);
}
