/* first_write.c - marks the file that a `>` creates, and makes its readers wait. */
#include "fs/multihost/first_write.h"
#include "cluster/hybrid_clock.h"
#include "fs/inode/deadline.h"
#include "fs/inode/moves.h"
#include "fs/multihost/coherence.h"
#include "fs/open_files/unlinked.h"

#include <fcntl.h>

void qfs_first_write_mark(QfsAttr *attr) {
  attr->atime_ns = attr->btime_ns - 1;
}

static gboolean is_marked(const QfsAttr *attr) {
  return attr->size == 0 && attr->atime_ns == attr->btime_ns - 1;
}

static void refresh(gpointer call) {
  qfs_coherence_run(call);
}

QfsFlow qfs_first_write_await_locked(QfsOpenCall *open) {
  QfsCall *call = &open->call;
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  /* Once this host has opened the empty file, its own overwrite holds decide. */
  if ((open->fi.flags & (O_WRONLY | O_TRUNC)) != 0 || inode->empty_since_us != 0 ||
      inode->record == NULL || !is_marked(&inode->record->attr))
    return QFS_PROCEED;
  if (!inode->named) /* The reader gets what has the name now. */
    return qfs_unlinked_retry_open_first_locked(call);
  if (inode->record->attr.ctime_ns != inode->record->attr.btime_ns)
    return QFS_PROCEED;
  const gint64 now_us = g_get_monotonic_time();
  const gint64 age_ms =
      qfs_store_now_ms(fs) - (gint64)(inode->record->timestamp >> QFS_CLOCK_MS_SHIFT);
  /* The timestamp lies in the future if the name had an explicit one before. */
  const gint64 until_us =
      MIN(now_us - age_ms * G_TIME_SPAN_MILLISECOND, call->arrived_us) + fs->overwrite_wait_us;
  if (now_us >= until_us)
    return QFS_PROCEED;
  if (qfs_coherence_is_marked_locked(fs, inode->key, inode->multihost.asked)) {
    qfs_fs_run_after_unlock_locked(fs, refresh, call);
    return QFS_SUSPENDED;
  }
  qfs_call_wake_at(call, until_us);
  return qfs_call_park_locked(call, inode, 0);
}
