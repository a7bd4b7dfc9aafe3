/* missing.c - reads and edits the list of a file's missing ranges. See missing.h. */
#include "storage/record/missing.h"
#include "storage/record/xattrs.h"

/* Returns the stored list, which points into the record, or NULL if there is none. */
static GBytes *list_of(const QfsRecord *record) {
  gsize len;
  const guint8 *value =
      record != NULL ? qfs_xattrs_find(record->xattrs, QFS_XATTR_MISSING, &len) : NULL;
  return value != NULL ? g_bytes_new_static(value, len) : NULL;
}

static GArray *decode(const QfsRecord *record) {
  g_autoptr(GBytes) list = list_of(record);
  GArray *ranges = g_array_new(FALSE, FALSE, sizeof(QfsSpan));
  for (guint i = 0; list != NULL && i < qfs_spans_count(list); i++) {
    const QfsSpan range = qfs_spans_get(list, i);
    if (range.lo <= range.hi && range.hi < QFS_VALUE_MAX)
      g_array_append_val(ranges, range);
  }
  return ranges;
}

static gint by_start(gconstpointer a, gconstpointer b) {
  const guint64 first = ((const QfsSpan *)a)->lo, second = ((const QfsSpan *)b)->lo;
  return (first > second) - (first < second);
}

/* Joins the sorted ranges that begin at most `distance` bytes after the last byte of their predecessor. */
static void join(GArray *ranges, guint64 distance) {
  QfsSpan *all = (QfsSpan *)ranges->data;
  guint n = 0;
  for (guint i = 0; i < ranges->len; i++) {
    if (n > 0 && all[i].lo <= all[n - 1].hi + distance)
      all[n - 1].hi = MAX(all[n - 1].hi, all[i].hi);
    else
      all[n++] = all[i];
  }
  g_array_set_size(ranges, n);
}

static gboolean store(QfsRecord *record, GArray *ranges) {
  if (ranges->len == 0 && !qfs_missing_any(record))
    return TRUE;
  g_array_sort(ranges, by_start);
  join(ranges, 1);
  for (guint64 distance = 2; ranges->len > QFS_MISSING_RANGES_MAX; distance *= 2)
    join(ranges, distance);
  guint64 value[2 * QFS_MISSING_RANGES_MAX];
  for (guint i = 0; i < ranges->len; i++) {
    value[2 * i] = GUINT64_TO_BE(g_array_index(ranges, QfsSpan, i).lo);
    value[2 * i + 1] = GUINT64_TO_BE(g_array_index(ranges, QfsSpan, i).hi);
  }
  GBytes *xattrs;
  if (qfs_xattrs_change(record->xattrs, QFS_XATTR_MISSING, ranges->len > 0 ? value : NULL,
                        ranges->len * sizeof(QfsSpan), QFS_XATTR_SET, &xattrs) != 0)
    return FALSE;
  qfs_set_bytes(&record->xattrs, xattrs);
  return TRUE;
}

gboolean qfs_missing_overlaps(const QfsRecord *record, guint64 offset, guint64 size) {
  g_autoptr(GBytes) list = list_of(record);
  guint64 last;
  return list != NULL && size > 0 && qfs_spans_floor(list, offset + size - 1, &last) &&
         last >= offset;
}

gboolean qfs_missing_add(QfsRecord *record, const GArray *ranges) {
  g_autoptr(GArray) all = decode(record);
  for (guint i = 0; i < ranges->len; i++) {
    QfsSpan range = g_array_index(ranges, QfsSpan, i);
    if (range.lo >= record->attr.size)
      continue;
    range.hi = MIN(range.hi, record->attr.size - 1);
    g_array_append_val(all, range);
  }
  return store(record, all);
}

gboolean qfs_missing_remove(QfsRecord *record, guint64 start, guint64 end) {
  if (!qfs_missing_overlaps(record, start, end - start))
    return TRUE;
  g_autoptr(GArray) before = decode(record);
  g_autoptr(GArray) after = g_array_new(FALSE, FALSE, sizeof(QfsSpan));
  for (guint i = 0; i < before->len; i++) {
    const QfsSpan range = g_array_index(before, QfsSpan, i);
    if (range.lo < start)
      g_array_append_vals(after, &(QfsSpan){range.lo, MIN(range.hi, start - 1)}, 1);
    if (range.hi >= end)
      g_array_append_vals(after, &(QfsSpan){MAX(range.lo, end), range.hi}, 1);
  }
  return store(record, after);
}

gboolean qfs_missing_copy(QfsRecord *record, const QfsRecord *from) {
  g_autoptr(GArray) ranges = decode(from);
  return store(record, ranges);
}
