/* page_cache.c - drops the kernel's cached pages, and delays requests that would make those
 * pages inconsistent with the file size. */
#include "fs/file/page_cache.h"

/* Interval at which a waiting READ checks whether a truncating thread has processed its reply. */
#define CUT_LOOK_US 1000

void qfs_pages_fill_locked(QfsInode *inode) {
  inode->fills++;
}

void qfs_pages_truncating_open_locked(QfsHandle *handle) {
  handle->fills_at_open = handle->inode->fills;
}

void qfs_pages_write_begins_locked(QfsHandle *handle) {
  if (handle->truncates && handle->replacing)
    handle->inode->clean_fills = MAX(handle->inode->clean_fills, handle->fills_at_open);
}

typedef struct {
  QfsFs *fs;
  QfsInode *inode;
  guint64 mark;
  QfsNotifyThen then;
  gpointer data;
  /* Another host's version, whose size the kernel gets after the drop, or NULL. */
  QfsRecord *version;
} Drop;

/* Raises the kernel's file size to that of `version` by storing the version's last byte in the
 * page cache. The store is counted as a fill beforehand, so that any later version causes
 * another drop after it. */
static void grow(QfsFs *fs, QfsInode *inode, const QfsRecord *version) {
  gsize len;
  const guint8 *tail = g_bytes_get_data(version->tail, &len);
  g_mutex_lock(&fs->lock);
  const guint64 newest = MAX(MAX(inode->shared.replaced, inode->shared.patched),
                             inode->record != NULL ? inode->record->timestamp : 0);
  const gboolean grows =
      len > 0 && newest <= version->timestamp && !qfs_inode_is_truncated_locked(inode);
  if (grows)
    qfs_pages_fill_locked(inode);
  g_mutex_unlock(&fs->lock);
  if (grows)
    qfs_notify_store(fs->notify, inode->ino, version->tail_offset + len - 1, tail[len - 1]);
}

static void dropped(gpointer data) {
  Drop *drop = data;
  QfsFs *fs = drop->fs;
  QfsInode *inode = drop->inode;
  if (drop->version != NULL)
    grow(fs, inode, drop->version);
  qfs_record_unref(drop->version);
  g_mutex_lock(&fs->lock);
  inode->clean_fills = MAX(inode->clean_fills, drop->mark);
  GSList *woken = --inode->dropping == 0 ? qfs_inode_wake_locked(inode) : NULL;
  qfs_inode_unref_locked(fs, inode);
  g_mutex_unlock(&fs->lock);
  if (drop->then != NULL)
    drop->then(drop->data);
  qfs_calls_run(woken);
  g_slice_free(Drop, drop);
}

static void drop_locked(Drop drop) {
  drop.mark = qfs_inode_ref_locked(drop.inode)->fills;
  drop.inode->dropping++;
  qfs_notify_pages(drop.fs->notify, drop.inode->ino, dropped, g_slice_dup(Drop, &drop));
}

void qfs_pages_drop_locked(QfsFs *fs, QfsInode *inode, QfsNotifyThen then, gpointer data) {
  drop_locked((Drop){.fs = fs, .inode = inode, .then = then, .data = data});
}

gboolean qfs_pages_outdated_locked(QfsFs *fs, QfsInode *inode, QfsNotifyThen then, gpointer data) {
  if (inode->fills == inode->clean_fills)
    return FALSE;
  qfs_pages_drop_locked(fs, inode, then, data);
  return TRUE;
}

void qfs_pages_follow_locked(QfsFs *fs, QfsInode *inode, const QfsRecord *version) {
  drop_locked((Drop){.fs = fs, .inode = inode, .version = qfs_record_ref(version)});
}

gboolean qfs_pages_call_waits_locked(QfsCall *call, QfsInode *inode) {
  if (inode->dropping == 0 ||
      (inode->dropping == 1 && call->thread != 0 && inode->unnamed_by == call->thread))
    return FALSE;
  qfs_call_park_locked(call, inode, 0);
  return TRUE;
}

/* A truncation that shrinks a file. It is tracked until the kernel has also reduced its cached
 * size. */
typedef struct {
  const QfsCall *call; /* The truncating call, or NULL once it has sent its reply. */
  guint64 version;     /* Timestamp of the version that the truncation replaces. */
  pid_t by;
  gint64 answered_us;
  guint64 ran_ns; /* CPU time sample for qfs_thread_went_on. */
} Cut;

static void cut_free(gpointer cut) {
  g_slice_free(Cut, cut);
}

void qfs_pages_forget_cuts(QfsInode *inode) {
  g_slist_free_full(g_steal_pointer(&inode->cuts), cut_free);
}

static gboolean is_over(QfsFs *fs, Cut *cut, pid_t asking) {
  return cut->call == NULL && (cut->by == asking || qfs_thread_went_on(fs, cut->by, &cut->ran_ns) ||
                               g_get_monotonic_time() >= cut->answered_us + QFS_GOES_ON_MAX_US);
}

/* Discards the truncations that the kernel has finished processing. Returns a remaining
 * truncation that a page fill must wait for, or NULL. */
static const Cut *look_at_cuts_locked(const QfsCall *call) {
  QfsInode *inode = call->inode;
  const Cut *awaited = NULL;
  for (GSList *l = inode->cuts, *next; l != NULL; l = next) {
    Cut *cut = l->data;
    next = l->next;
    if (is_over(call->fs, cut, call->thread)) {
      cut_free(cut);
      inode->cuts = g_slist_delete_link(inode->cuts, l);
    } else if (inode->record != NULL && inode->record->timestamp != cut->version) {
      awaited = cut;
    }
  }
  return awaited;
}

void qfs_pages_cut_begins_locked(QfsCall *call, guint64 size) {
  QfsInode *inode = call->inode;
  look_at_cuts_locked(call);
  call->cuts = inode->record != NULL && size < inode->record->attr.size;
  if (!call->cuts)
    return;
  Cut *cut = g_slice_new(Cut);
  *cut = (Cut){.call = call, .version = inode->record->timestamp, .by = call->thread};
  inode->cuts = g_slist_prepend(inode->cuts, cut);
}

GSList *qfs_pages_cut_ends_locked(QfsCall *call) {
  for (GSList *l = call->inode->cuts; l != NULL; l = l->next) {
    Cut *cut = l->data;
    if (cut->call != call)
      continue;
    cut->call = NULL;
    cut->answered_us = g_get_monotonic_time();
  }
  return qfs_inode_wake_locked(call->inode);
}

void qfs_pages_cached_write_locked(QfsCall *call) {
  /* The kernel does not drop a page during writeback, so writeback needs no tracking. */
  if (!call->fi.writepage)
    call->inode->cached_write = call;
}

void qfs_pages_cached_write_ended_locked(const QfsCall *call) {
  if (call->inode->cached_write == call)
    call->inode->cached_write = NULL;
}

gboolean qfs_pages_are_being_written_locked(const QfsInode *inode, guint64 offset, gsize size) {
  const QfsCall *write = inode->cached_write;
  return write != NULL && write->offset < offset + size && offset < write->offset + write->size;
}

gboolean qfs_pages_fill_waits_unlock(QfsCall *call) {
  QfsInode *inode = call->inode;
  const gboolean is_written = qfs_pages_are_being_written_locked(inode, call->offset, call->size);
  const Cut *cut = is_written ? NULL : look_at_cuts_locked(call);
  if (!is_written && cut == NULL)
    return FALSE;
  if (call->waited)
    call->waited = call->timed = FALSE; /* Allow another timed wait. */
  qfs_call_park_locked(call, inode, cut != NULL && cut->call == NULL ? CUT_LOOK_US : 0);
  g_mutex_unlock(&call->fs->lock);
  return TRUE;
}
