/* missing.h - the ranges of a file whose bytes never reached the store.
 *
 * If the store refuses the pages of a shared mapping, the program may already have ended with success.
 * The file's record then lists those ranges, so that reading them fails instead of returning older bytes
 * or zeros. The list is the hidden extended attribute QFS_XATTR_MISSING, and so moves with the file into
 * snapshots, the trash and copies. Its value has the form of spans.h, with the offsets of the first and
 * last byte of each range.
 *
 * A record has at most QFS_MISSING_RANGES_MAX ranges. Beyond that, the closest ones are joined.
 *
 * The functions are pure and may be called from any thread.
 */
#pragma once

#include "storage/record/record.h"

#define QFS_MISSING_RANGES_MAX 256

/* Returns TRUE if one of the `size` bytes at `offset` is missing. Accepts a NULL record. */
gboolean qfs_missing_overlaps(const QfsRecord *record, guint64 offset, guint64 size);
static inline gboolean qfs_missing_any(const QfsRecord *record) {
  return qfs_missing_overlaps(record, 0, QFS_VALUE_MAX);
}

/* The following functions change a record that is not shared yet. They return FALSE, and change
 * nothing, if its extended attributes would become too large. */

/* Adds the part of `ranges`, an array of QfsSpan, that lies inside the file. */
gboolean qfs_missing_add(QfsRecord *record, const GArray *ranges);
/* Removes the bytes from `start` up to, but not including, `end`. */
gboolean qfs_missing_remove(QfsRecord *record, guint64 start, guint64 end);
/* Gives `record` the same list as `from`. */
gboolean qfs_missing_copy(QfsRecord *record, const QfsRecord *from);
