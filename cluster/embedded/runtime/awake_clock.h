/* awake_clock.h - a monotonic clock that excludes the time during which the process was paused.
 *
 * When the process is stopped by a signal, runs on a paused virtual machine or is starved of
 * CPU, the coordinator and its nodes stop together. By the monotonic clock, all nodes would
 * appear to have been silent and would be suspected as soon as the process resumes, before any
 * could answer.
 *
 * This clock leaves such pauses out. While `beats` is set, the owner must read the clock every
 * QFS_AWAKE_BEAT_US, and a gap between two readings counts for at most QFS_AWAKE_GAP_MAX_US. The
 * clock never goes backwards.
 *
 * Threading: one thread at a time. Nothing blocks or fails.
 */
#pragma once

#include <glib.h>

#define QFS_AWAKE_BEAT_US (100 * 1000)
#define QFS_AWAKE_GAP_MAX_US (250 * 1000)

typedef struct {
  /* Set by the owner while it reads the clock regularly. If FALSE, long gaps are ordinary sleep
   * and count in full. */
  gboolean beats;
  gint64 seen_us; /* Monotonic time of the last reading. */
  gint64 left_out_us;
} QfsAwakeClock; /* Initialize with zeros. */

/* Returns the clock's time in microseconds, given the current monotonic time. monotonic_us must
 * not be less than in the previous call. */
gint64 qfs_awake_clock_read(QfsAwakeClock *clock, gint64 monotonic_us);
