/* hybrid_clock.h - a hybrid logical clock with 64-bit timestamps.
 *
 * A timestamp consists of 42 bits of milliseconds since 1970 (enough until the year 2109), a
 * 14-bit counter and an 8-bit coordinator ID. Source: Kulkarni et al., "Logical Physical
 * Clocks", 2014, simplified to one issuer.
 *
 * Invariants:
 * - Every timestamp issued is greater than all earlier ones, even if the wall clock jumps.
 * - The clock issues no timestamp above its ceiling. The caller stores a new ceiling durably
 *   on a majority of the nodes before raising it here, and a new clock starts above the stored
 *   ceiling. Timestamps therefore also increase across restarts.
 * - A clock that has been stopped issues nothing, so the stored ceiling may then be lowered to its last
 *   timestamp. The next clock then starts at the true time, and not ahead of it.
 * - Explicit timestamps: Timestamps supplied by users never advance the clock, even if they are
 *   far in the future.
 *
 * After a crash, a clock starts at its ceiling and so leads the wall clock. A store with one coordinator
 * then replaces the ID with a *mark*, which is 128 plus the lead in half seconds. The mark travels with the
 * timestamp, so that a copy can tell when a change was really made. The writers of a store in etcd have
 * IDs below 128.
 *
 * Threading: the caller must serialize access to a clock. No function blocks.
 */
#pragma once

#include <glib.h>

#define QFS_CLOCK_MS_SHIFT 22
#define QFS_CLOCK_ID_BITS 8
#define QFS_CLOCK_LEAD_UNIT_MS 500
/* The start of 2020. An earlier timestamp is a user's choice, such as a counter or nanoseconds since 1970. */
#define QFS_CLOCK_MIN_S 1577836800

typedef struct {
  guint64 last;    /* The greatest timestamp issued so far, or the initial lower bound. */
  guint64 ceiling; /* The greatest timestamp that the clock may issue. */
  guint id;
  gboolean is_stopped;
} QfsHybridClock;

/* Initializes a clock that issues timestamps greater than `floor` and at most `ceiling`. The
 * caller must already have saved `ceiling` on stable storage. */
void qfs_hybrid_clock_init(QfsHybridClock *clock, guint id, guint64 floor, guint64 ceiling);
/* Returns the next timestamp, or 0 if that would exceed the clock's upper limit (`ceiling`). The
 * caller must then raise the limit and try again, unless the clock is stopped. */
guint64 qfs_hybrid_clock_next(QfsHybridClock *clock, gint64 wall_ms);
/* Like qfs_hybrid_clock_next, but marks a lead of one second up to about a minute. */
guint64 qfs_hybrid_clock_next_marked(QfsHybridClock *clock, gint64 wall_ms);
/* Returns the lead that `timestamp` is marked with, rounded up to QFS_CLOCK_LEAD_UNIT_MS, or 0. */
gint64 qfs_timestamp_lead_ms(guint64 timestamp);
/* Returns the upper limit for timestamps that the caller should save so that the clock can run
 * for another `ahead_ms` milliseconds. */
guint64 qfs_hybrid_clock_wanted_ceiling(const QfsHybridClock *clock, gint64 wall_ms,
                                        guint ahead_ms);
/* Stops the clock for good, and returns the lowest positive ceiling that covers its timestamps. */
guint64 qfs_hybrid_clock_stop(QfsHybridClock *clock);
/* Returns by how many seconds the timestamps are ahead of the wall clock, or 0 if they are not. */
guint64 qfs_hybrid_clock_lead_s(const QfsHybridClock *clock, gint64 wall_ms);
