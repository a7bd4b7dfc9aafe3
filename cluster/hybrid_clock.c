/* hybrid_clock.c - issues strictly increasing timestamps that follow the wall clock. */
#include "cluster/hybrid_clock.h"

/* A clock that is ahead of the wall clock advances only by counting, and this much time holds 1.6
 * million timestamps. A large reserve would push the clock further ahead at every restart. */
#define COUNTER_RESERVE_MS 100

#define MARK_BIT (1u << (QFS_CLOCK_ID_BITS - 1))
#define MARKED_LEAD_MIN_MS 1000
#define MARKED_LEAD_MAX_MS ((gint64)(MARK_BIT - 1) * QFS_CLOCK_LEAD_UNIT_MS)

void qfs_hybrid_clock_init(QfsHybridClock *clock, guint id, guint64 floor, guint64 ceiling) {
  g_assert(id < (1u << QFS_CLOCK_ID_BITS));
  *clock = (QfsHybridClock){.last = floor, .ceiling = ceiling, .id = id};
}

static guint64 at_wall(const QfsHybridClock *clock, gint64 wall_ms) {
  guint64 ms = wall_ms > 0 ? (guint64)wall_ms : 0;
  return (ms << QFS_CLOCK_MS_SHIFT) | clock->id;
}

/* Returns a timestamp with this clock's ID and the next counter value after the last timestamp
 * issued. */
static guint64 successor(const QfsHybridClock *clock) {
  guint64 step = G_GUINT64_CONSTANT(1) << QFS_CLOCK_ID_BITS;
  return (clock->last & ~(step - 1)) + step + clock->id;
}

guint64 qfs_hybrid_clock_next(QfsHybridClock *clock, gint64 wall_ms) {
  if (clock->is_stopped)
    return 0;
  guint64 next = MAX(at_wall(clock, wall_ms), successor(clock));
  if (next > clock->ceiling)
    return 0;
  /* Timestamps must increase even if the wall clock goes backwards. */
  g_assert(next > clock->last);
  clock->last = next;
  return next;
}

guint64 qfs_hybrid_clock_next_marked(QfsHybridClock *clock, gint64 wall_ms) {
  const gint64 lead_ms = (gint64)(successor(clock) >> QFS_CLOCK_MS_SHIFT) - wall_ms;
  QfsHybridClock marked = *clock;
  if (lead_ms >= MARKED_LEAD_MIN_MS && lead_ms <= MARKED_LEAD_MAX_MS)
    marked.id = MARK_BIT + (guint)((lead_ms + QFS_CLOCK_LEAD_UNIT_MS - 1) / QFS_CLOCK_LEAD_UNIT_MS);
  const guint64 next = qfs_hybrid_clock_next(&marked, wall_ms);
  clock->last = marked.last;
  return next;
}

gint64 qfs_timestamp_lead_ms(guint64 timestamp) {
  if ((timestamp & MARK_BIT) == 0 || (timestamp >> QFS_CLOCK_MS_SHIFT) / 1000 < QFS_CLOCK_MIN_S)
    return 0;
  return (gint64)(timestamp & (MARK_BIT - 1)) * QFS_CLOCK_LEAD_UNIT_MS;
}

guint64 qfs_hybrid_clock_wanted_ceiling(const QfsHybridClock *clock, gint64 wall_ms,
                                        guint ahead_ms) {
  if (clock->is_stopped)
    return clock->last;
  return MAX(at_wall(clock, wall_ms) + ((guint64)ahead_ms << QFS_CLOCK_MS_SHIFT),
             successor(clock) + ((guint64)COUNTER_RESERVE_MS << QFS_CLOCK_MS_SHIFT));
}

guint64 qfs_hybrid_clock_stop(QfsHybridClock *clock) {
  clock->is_stopped = TRUE;
  return MAX(clock->last, 1);
}

guint64 qfs_hybrid_clock_lead_s(const QfsHybridClock *clock, gint64 wall_ms) {
  return (guint64)MAX((gint64)(clock->last >> QFS_CLOCK_MS_SHIFT) - wall_ms, 0) / 1000;
}
