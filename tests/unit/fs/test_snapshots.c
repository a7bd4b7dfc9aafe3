/* test_snapshots.c - tests the selection of snapshots by time, and the keys of historical versions. */
#include "cluster/retention.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/history_key.h"
#include "storage/record/record.h"

#include <string.h>

#define NOON G_GINT64_CONSTANT(1797595200) /* 2026-12-18T12:00:00Z */

static void test_times_are_parsed(void) {
  static const struct {
    const char *text;
    gint64 from_noon_s;
  } good[] = {{"-0s", 0},
              {"-1h30m", -5400},
              {"-1.5h", -5400},
              {"-1w", -7 * 86400},
              {"2026-12-18T10:00:05Z", -7195},
              {"2026-12-18T10:00Z", -7200},
              {"2026-12-18T10:00+02:00", -14400},
              {"2026-12-18 13:00", 0},
              {"13:01", 60},
              {"13:01:02", 62},
              {"2026-12-18", -13 * 3600}};
  static const char *const bad[] = {"",    "-",     "-1",         "1h",   "-1y",
                                    "now", "25:00", "2026-13-01", "\xff", "-9999999999d"};
  gint64 time_s;
  for (gsize i = 0; i < G_N_ELEMENTS(good); i++) {
    g_assert_true(qfs_snapshot_time_parse(good[i].text, NOON, &time_s));
    g_assert_cmpint(time_s - NOON, ==, good[i].from_noon_s);
  }
  for (gsize i = 0; i < G_N_ELEMENTS(bad); i++)
    g_assert_false(qfs_snapshot_time_parse(bad[i], NOON, &time_s));
}

/* Returns the index of the snapshot that `time_s` selects, or -1. `times_s` ends with 0. */
static int selected(const gint64 *times_s, gint64 time_s) {
  g_autoptr(GArray) snapshots = qfs_snapshot_list_new();
  for (guint i = 0; times_s[i] != 0; i++)
    qfs_snapshot_list_add(snapshots, &(QfsSnapshot){.position = i, .time_s = times_s[i]});
  const QfsSnapshot *found = qfs_snapshot_list_find_by_time(snapshots, time_s);
  return found != NULL ? (int)found->position : -1;
}

static void test_unset_clock_answers_no_earlier_time(void) {
  static const gint64 times_s[] = {NOON, NOON + 100, 30, NOON + 300, 0};
  g_assert_cmpint(selected(times_s, NOON - 50), ==, -1);
  g_assert_cmpint(selected(times_s, NOON + 50), ==, 0);
  g_assert_cmpint(selected(times_s, NOON + 200), ==, -1); /* Either 1 or 2 could be right. */
  g_assert_cmpint(selected(times_s, NOON + 300), ==, 3);
  g_assert_cmpint(selected(times_s, 40), ==, 2); /* The clock is still unset. */
}

static void test_fast_clock_hides_no_later_snapshot(void) {
  static const gint64 times_s[] = {NOON + 1000, NOON, 0};
  g_assert_cmpint(selected(times_s, NOON + 500), ==, 1);
  g_assert_cmpint(selected(times_s, NOON + 2000), ==, 1);
}

/* The keys of historical versions sort by the original key and then by time, whatever bytes the
 * name contains. */
static void test_historical_keys_sort_by_key_and_time(void) {
  static const char *const keys[] = {"7/a",     "7/a\1", "7/a\1\1", "7/a\1\2",
                                     "7/a\1ff", "7/a\2", "7/a0",    "7/b"};
  static const guint64 untils[] = {1, 0xf, 0x10, G_MAXUINT64};
  g_autofree char *before = g_strdup("");
  for (gsize i = 0; i < G_N_ELEMENTS(keys); i++)
    for (gsize k = 0; k < G_N_ELEMENTS(untils); k++) {
      guint64 until;
      char *past = qfs_history_key(keys[i], untils[k]);
      g_autofree char *living = qfs_history_key_original(past, &until);
      g_assert_cmpstr(living, ==, keys[i]);
      g_assert_cmpuint(until, ==, untils[k]);
      g_assert_cmpuint(qfs_key_hash(past), ==, qfs_key_hash(keys[i]));
      g_assert_cmpint(strcmp(before, past), <, 0);
      g_free(before);
      before = past;
    }
}

int main(int argc, char **argv) {
  g_setenv("TZ", "CET-1", TRUE);
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/snapshots/times-are-parsed", test_times_are_parsed);
  g_test_add_func("/snapshots/unset-clock-answers-no-earlier-time",
                  test_unset_clock_answers_no_earlier_time);
  g_test_add_func("/snapshots/fast-clock-hides-no-later-snapshot",
                  test_fast_clock_hides_no_later_snapshot);
  g_test_add_func("/snapshots/historical-keys-sort-by-key-and-time",
                  test_historical_keys_sort_by_key_and_time);
  return g_test_run();
}
