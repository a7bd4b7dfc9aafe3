/* stale_pages.c - orders write-backs and direct changes, and corrects older pages. See stale_pages.h. */
#include "fs/inode/stale_pages.h"
#include "fs/inode/page_cache.h"
#include "fs/inode/parking.h"

#include <string.h>

#define PROTOCOL_OF_LINUX_6_16 44
/* Number of changes that are remembered after their drop. A write-back that was queued before that many
 * later changes and drops has long arrived. */
#define DROPPED_MAX 8

typedef struct {
  guint64 offset, size;
} Extent;

typedef enum { WRITE_SUBMITTED, WRITE_STORED, WRITE_DROPPED } WriteState;

struct QfsPageWrite {
  GQueue *queue; /* The inode's write_backs or direct_changes. */
  GList link;
  WriteState state;
  Extent bytes;
  guint64 foreign; /* The timestamp of another host's change, whose bytes are unknown, or 0. */
  GBytes *data;    /* Those of a stored direct change. NULL stands for zeros. */
  GArray *refills; /* The Extent of each fill since the change was stored, or NULL. */
};

static gboolean overlaps(const Extent *extent, guint64 offset, guint64 size) {
  return extent->offset < offset + size && offset < extent->offset + extent->size;
}

static void write_free(QfsPageWrite *write) {
  g_queue_unlink(write->queue, &write->link);
  g_bytes_unref(write->data);
  g_clear_pointer(&write->refills, g_array_unref);
  g_slice_free(QfsPageWrite, write);
}

/* Frees the dropped changes that overlap `bytes`, except for the newest `kept` ones. */
static void forget_dropped(QfsInode *inode, Extent bytes, guint kept) {
  for (GList *l = inode->direct_changes.tail, *previous; l != NULL; l = previous) {
    QfsPageWrite *write = l->data;
    previous = l->prev;
    if (write->state != WRITE_DROPPED || !overlaps(&write->bytes, bytes.offset, bytes.size))
      continue;
    if (kept == 0)
      write_free(write);
    else
      kept--;
  }
}

QfsFlow qfs_stale_pages_take_turn_locked(QfsCall *call, guint64 offset, guint64 size,
                                         gboolean is_writeback) {
  QfsInode *inode = call->inode;
  const GQueue *others = is_writeback ? &inode->direct_changes : &inode->write_backs;
  for (const GList *l = others->head; l != NULL; l = l->next) {
    const QfsPageWrite *other = l->data;
    if (other->state == WRITE_SUBMITTED && overlaps(&other->bytes, offset, size))
      return qfs_call_park_locked(call, inode, 0);
  }
  return QFS_PROCEED;
}

static gboolean is_refilled(const QfsPageWrite *write, guint64 offset) {
  for (guint i = 0; write->refills != NULL && i < write->refills->len; i++)
    if (overlaps(&g_array_index(write->refills, Extent, i), offset, 1))
      return TRUE;
  return FALSE;
}

/* A page that was fetched after the change has its bytes, and the mapping may have changed them since. */
static void apply(const QfsPageWrite *write, QfsIoCall *writeback) {
  const guint64 start = MAX(write->bytes.offset, writeback->offset);
  const guint64 end =
      MIN(write->bytes.offset + write->bytes.size, writeback->offset + writeback->size);
  const guint8 *written = write->data != NULL ? g_bytes_get_data(write->data, NULL) : NULL;
  gsize size;
  guint8 *pages = g_bytes_unref_to_data(writeback->data, &size);
  for (guint64 at = start, next; at < end; at = next) {
    next = MIN(at - at % QFS_PAGE_BYTES_MIN + QFS_PAGE_BYTES_MIN, end);
    if (is_refilled(write, at))
      continue;
    if (written != NULL)
      memcpy(pages + (at - writeback->offset), written + (at - write->bytes.offset), next - at);
    else
      memset(pages + (at - writeback->offset), 0, next - at);
  }
  writeback->data = g_bytes_new_take(pages, size);
}

void qfs_stale_pages_correct_locked(QfsIoCall *writeback) {
  for (const GList *l = writeback->call.inode->direct_changes.head; l != NULL; l = l->next) {
    const QfsPageWrite *write = l->data;
    if (write->foreign == 0 && overlaps(&write->bytes, writeback->offset, writeback->size))
      apply(write, writeback);
  }
}

gboolean qfs_stale_pages_would_undo_locked(const QfsIoCall *writeback) {
  const guint64 end = writeback->offset + writeback->size;
  for (const GList *l = writeback->call.inode->direct_changes.head; l != NULL; l = l->next) {
    const QfsPageWrite *write = l->data;
    for (guint64 at = writeback->offset; write->foreign != 0 && at < end; at += QFS_PAGE_BYTES_MIN)
      if (overlaps(&write->bytes, at, MIN(QFS_PAGE_BYTES_MIN, end - at)) && !is_refilled(write, at))
        return TRUE;
  }
  return FALSE;
}

QfsPageWrite *qfs_stale_pages_foreign_locked(QfsInode *inode, guint64 start, guint64 end,
                                             guint64 timestamp) {
  QfsPageWrite *write = g_slice_new(QfsPageWrite);
  *write = (QfsPageWrite){.queue = &inode->direct_changes,
                          .link.data = write,
                          .state = WRITE_STORED,
                          .bytes = {start, end - start},
                          .foreign = MAX(timestamp, 1)};
  g_queue_push_tail_link(write->queue, &write->link);
  return write;
}

QfsPageWrite *qfs_stale_pages_begin_locked(QfsInode *inode, const QfsRequest *request,
                                           gboolean is_writeback) {
  QfsPageWrite *write = g_slice_new0(QfsPageWrite);
  write->queue = is_writeback ? &inode->write_backs : &inode->direct_changes;
  write->link.data = write;
  write->bytes.offset = request->write.offset;
  write->bytes.size =
      request->write.data != NULL ? g_bytes_get_size(request->write.data) : request->write.length;
  g_queue_push_tail_link(write->queue, &write->link);
  return write;
}

void qfs_stale_pages_stored_locked(QfsPageWrite *write, const QfsRequest *request) {
  write->state = WRITE_STORED;
  write->bytes.offset = request->write.offset; /* The store chooses that of an append. */
  write->data = request->write.data != NULL ? g_bytes_ref(request->write.data) : NULL;
}

void qfs_stale_pages_end_locked(QfsPageWrite *write) {
  if (write != NULL)
    write_free(write);
}

void qfs_stale_pages_dropped_locked(const QfsFs *fs, QfsInode *inode, QfsPageWrite *write,
                                    gboolean may_be_mapped) {
  if (may_be_mapped && write->refills == NULL && fs->protocol_minor < PROTOCOL_OF_LINUX_6_16) {
    write->state = WRITE_DROPPED;
    forget_dropped(inode, (Extent){0, QFS_VALUE_MAX}, DROPPED_MAX);
  } else {
    write_free(write);
  }
}

void qfs_stale_pages_note_fill_locked(QfsInode *inode, guint64 offset, guint64 size) {
  forget_dropped(inode, (Extent){offset, size}, 0);
  for (const GList *l = inode->direct_changes.head; l != NULL; l = l->next) {
    QfsPageWrite *write = l->data;
    if (write->state != WRITE_STORED || !overlaps(&write->bytes, offset, size) ||
        (inode->record != NULL && inode->record->timestamp < write->foreign))
      continue;
    if (write->refills == NULL)
      write->refills = g_array_new(FALSE, FALSE, sizeof(Extent));
    g_array_append_vals(write->refills, &(Extent){offset, size}, 1);
  }
}

void qfs_stale_pages_forget_locked(QfsInode *inode) {
  forget_dropped(inode, (Extent){0, QFS_VALUE_MAX}, 0);
}
