/* test_hybrid_clock.c - tests that the timestamps of the hybrid logical clock are unique, increasing
 * and below the ceiling. It also tests the clock that excludes pauses of the process. */
#include "cluster/embedded/runtime/awake_clock.h"
#include "cluster/hybrid_clock.h"

#define MS(x) ((guint64)(x) << QFS_CLOCK_MS_SHIFT)

static void test_timestamps_increase_within_a_millisecond(void) {
  g_test_message("Timestamps increase strictly, even within one millisecond.");
  QfsHybridClock clock;
  qfs_hybrid_clock_init(&clock, 7, 0, G_MAXUINT64);
  guint64 last = 0;
  for (guint i = 0; i < 100000; i++) {
    guint64 now = qfs_hybrid_clock_next(&clock, 1000 + i / 50000);
    g_assert_cmpuint(now, >, last);
    g_assert_cmpuint(now & 0xff, ==, 7);
    last = now;
  }
}

static void test_timestamps_increase_when_the_wall_clock_goes_back(void) {
  g_test_message("Timestamps keep increasing when the wall clock jumps back by hours.");
  QfsHybridClock clock;
  qfs_hybrid_clock_init(&clock, 0, 0, G_MAXUINT64);
  guint64 before = qfs_hybrid_clock_next(&clock, G_GINT64_CONSTANT(100) * 3600 * 1000);
  guint64 after = qfs_hybrid_clock_next(&clock, G_GINT64_CONSTANT(90) * 3600 * 1000);
  g_assert_cmpuint(after, >, before);
  g_assert_cmpuint(qfs_hybrid_clock_next(&clock, -5), >, after);
}

static void test_nothing_is_issued_above_the_ceiling(void) {
  g_test_message(
      "No timestamp exceeds the ceiling, and timestamps continue to increase after it is raised.");
  QfsHybridClock clock;
  qfs_hybrid_clock_init(&clock, 1, MS(10), MS(20));
  guint64 low = qfs_hybrid_clock_next(&clock, 15);
  g_assert_cmpuint(low, >, MS(10));
  g_assert_cmpuint(qfs_hybrid_clock_next(&clock, 21), ==, 0);
  g_assert_cmpuint(qfs_hybrid_clock_next(&clock, 16), >, low);
  clock.ceiling = qfs_hybrid_clock_wanted_ceiling(&clock, 21, 1000);
  g_assert_cmpuint(clock.ceiling, >=, MS(1021));
  g_assert_cmpuint(qfs_hybrid_clock_next(&clock, 21), >=, MS(21));
}

static void test_timestamps_are_not_reused_after_a_restart(void) {
  g_test_message("A clock that restarts above the previous ceiling reuses no timestamp.");
  QfsHybridClock clock, again;
  qfs_hybrid_clock_init(&clock, 0, 0, MS(5000));
  guint64 greatest = 0;
  for (guint i = 0; i < 1000; i++)
    greatest = MAX(greatest, qfs_hybrid_clock_next(&clock, 4999));
  qfs_hybrid_clock_init(&again, 0, clock.ceiling, G_MAXUINT64);
  g_assert_cmpuint(qfs_hybrid_clock_next(&again, 0), >, greatest);
}

static void test_counter_overflow_carries_into_milliseconds(void) {
  g_test_message("An overflow of the counter carries into the milliseconds.");
  QfsHybridClock clock;
  qfs_hybrid_clock_init(&clock, 255, 0, G_MAXUINT64);
  guint64 first = qfs_hybrid_clock_next(&clock, 1);
  guint64 last = first;
  for (guint i = 0; i < 40000; i++) {
    guint64 now = qfs_hybrid_clock_next(&clock, 1);
    g_assert_cmpuint(now, ==, last + (1u << QFS_CLOCK_ID_BITS));
    last = now;
  }
  g_assert_cmpuint(last, >, MS(2));
}

static void test_marks_tell_the_lead(void) {
  g_test_message("Marked timestamps increase, and tell how far the clock led the wall clock.");
  const gint64 ceiling_ms = G_GINT64_CONSTANT(1800000000000);
  QfsHybridClock clock;
  qfs_hybrid_clock_init(&clock, 0, MS(ceiling_ms), G_MAXUINT64);
  guint64 last = 0;
  for (gint64 lead_ms = 61000; lead_ms > -2000; lead_ms -= 7) {
    const guint64 now = qfs_hybrid_clock_next_marked(&clock, ceiling_ms - lead_ms);
    const gint64 marked_ms = qfs_timestamp_lead_ms(now);
    g_assert_cmpuint(now, >, last);
    if (lead_ms < 1000)
      g_assert_cmpint(marked_ms, ==, 0);
    else
      g_assert_true(marked_ms >= lead_ms && marked_ms < lead_ms + QFS_CLOCK_LEAD_UNIT_MS);
    last = now;
  }
  g_assert_cmpint(qfs_timestamp_lead_ms(255), ==, 0);
}

static void test_paused_time_does_not_count_as_elapsed(void) {
  g_test_message(
      "Time during which the whole process was paused does not count, but ordinary sleeping does.");
  QfsAwakeClock clock = {0};
  const gint64 start = 77 * G_USEC_PER_SEC;
  g_assert_cmpint(qfs_awake_clock_read(&clock, start), ==, start);
  clock.beats = TRUE;
  gint64 now = qfs_awake_clock_read(&clock, start + QFS_AWAKE_GAP_MAX_US);
  /* A gap of exactly QFS_AWAKE_GAP_MAX_US does not yet count as a pause. */
  g_assert_cmpint(now, ==, start + QFS_AWAKE_GAP_MAX_US);
  const gint64 resumed = start + QFS_AWAKE_GAP_MAX_US + 3600 * (gint64)G_USEC_PER_SEC;
  g_assert_cmpint(qfs_awake_clock_read(&clock, resumed), ==, now + QFS_AWAKE_GAP_MAX_US);
  g_assert_cmpint(qfs_awake_clock_read(&clock, resumed + 10), ==, now + QFS_AWAKE_GAP_MAX_US + 10);
  clock.beats = FALSE;
  g_assert_cmpint(qfs_awake_clock_read(&clock, resumed + G_USEC_PER_SEC), ==,
                  now + QFS_AWAKE_GAP_MAX_US + G_USEC_PER_SEC);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/cluster/clock/timestamps-increase-within-a-millisecond",
                  test_timestamps_increase_within_a_millisecond);
  g_test_add_func("/cluster/clock/timestamps-increase-when-the-wall-clock-goes-back",
                  test_timestamps_increase_when_the_wall_clock_goes_back);
  g_test_add_func("/cluster/clock/nothing-is-issued-above-the-ceiling",
                  test_nothing_is_issued_above_the_ceiling);
  g_test_add_func("/cluster/clock/timestamps-are-not-reused-after-a-restart",
                  test_timestamps_are_not_reused_after_a_restart);
  g_test_add_func("/cluster/clock/counter-overflow-carries-into-milliseconds",
                  test_counter_overflow_carries_into_milliseconds);
  g_test_add_func("/cluster/clock/marks-tell-the-lead", test_marks_tell_the_lead);
  g_test_add_func("/cluster/clock/paused-time-does-not-count-as-elapsed",
                  test_paused_time_does_not_count_as_elapsed);
  return g_test_run();
}
