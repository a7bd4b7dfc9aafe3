/* file_time.h - orders the times of a file without preserving those of a wrong clock.
 *
 * Concurrent changes may finish in any order, so a time normally replaces only an earlier one. But
 * a time that lies in the future came from a clock that has since been set back, and must yield.
 *
 * All times are nanoseconds since 1970. Any thread may call this function.
 */
#pragma once

#include <glib.h>

/* The clocks of two hosts may differ by this much without either being wrong. */
#define QFS_FILE_TIME_SKEW_NS G_GINT64_CONSTANT(1000000000)

/* Returns the time of a file that had `old_ns` and was changed at `new_ns`. `now_ns` is the present
 * wall-clock time. */
static inline gint64 qfs_file_time_advance(gint64 old_ns, gint64 new_ns, gint64 now_ns) {
  return old_ns > now_ns + QFS_FILE_TIME_SKEW_NS ? new_ns : MAX(old_ns, new_ns);
}
