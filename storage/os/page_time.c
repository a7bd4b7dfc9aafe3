/* page_time.c - limits the time that one page takes; see page_time.h. */
#include "storage/os/page_time.h"

#include <stdatomic.h>

typedef gint64 (*Clock)(void);

static _Atomic(Clock) page_clock;

void qfs_page_set_clock(gint64 (*now_us)(void)) {
  atomic_store(&page_clock, now_us);
}

gboolean qfs_page_time_is_limited(void) {
  return atomic_load(&page_clock) != NULL;
}

static gint64 read_clock(void) {
  const Clock now_us = atomic_load(&page_clock);
  return now_us != NULL ? now_us() : 0;
}

gint64 qfs_page_deadline(void) {
  return read_clock() + QFS_PAGE_US;
}

gboolean qfs_page_is_due(gint64 deadline_us, guint n_rows) {
  return n_rows > 0 && read_clock() >= deadline_us;
}

gboolean qfs_chunk_page_is_due(gint64 deadline_us, const GPtrArray *rows, guint start) {
  if (!qfs_page_is_due(deadline_us, rows->len - start))
    return FALSE;
  const QfsChunk *first = rows->pdata[start], *last = rows->pdata[rows->len - 1];
  return !qfs_object_equal(first->object, last->object) || first->index != last->index;
}
