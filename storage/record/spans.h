/* spans.h - the set of writes whose chunk rows belong to a version.
 *
 * Each write has a unique number. It labels its chunk rows with that number and adds the number
 * to the spans of its record. If a write never stores its record, its rows therefore belong to
 * no version, and no later version can mistake them for its own, wherever and whenever they turn
 * up.
 *
 * A set is a list of sorted, disjoint ranges. It is kept in its stored form, as pairs (lo, hi)
 * of big-endian 64-bit numbers.
 *
 * The functions are pure, cannot fail, and may be called from any thread. Each GBytes result is
 * a new reference.
 */
#pragma once

#include <glib.h>

typedef struct {
  guint64 lo, hi; /* First and last write number of the range, inclusive. */
} QfsSpan;

/* Returns a set that consists of the single range [lo, hi]. */
GBytes *qfs_spans_new(guint64 lo, guint64 hi);
guint qfs_spans_count(GBytes *spans);
/* Returns range `i`, which must be less than qfs_spans_count. */
QfsSpan qfs_spans_get(GBytes *spans, guint i);
/* Returns the greatest write number in `spans`, or 0 if the set is empty. */
guint64 qfs_spans_newest(GBytes *spans);
gboolean qfs_spans_have(GBytes *spans, guint64 number);
/* Finds the greatest write number in `spans` that is at most `number`. Returns FALSE if there is
 * none. */
gboolean qfs_spans_floor(GBytes *spans, guint64 number, guint64 *out);
/* Returns a copy of `spans` whose last range is extended to the write number `number`, which
 * must exceed all numbers in the set. The caller must know that no unrelated write in the added
 * range has stored chunks for this value. */
GBytes *qfs_spans_extend(GBytes *spans, guint64 number);
/* Returns a copy of `spans` with a new range that contains only `number`. The number must exceed
 * all numbers in the set. */
GBytes *qfs_spans_append(GBytes *spans, guint64 number);
/* Returns a copy of `spans` in which adjacent ranges are merged wherever the gap between them
 * lies below `number`. The caller must know that no chunks of unrelated writes remain in those
 * gaps. */
GBytes *qfs_spans_merge(GBytes *spans, guint64 number);
