/* Goal: a record's list of missing ranges covers exactly the bytes that were added and not removed, until it
 * has too many ranges. It then still covers all of them. */
#include "storage/record/missing.h"

#define BYTES 200

static QfsRecord *file_of_size(guint64 size) {
  QfsRecord *record = qfs_record_new("f");
  record->kind = QFS_KIND_VALUE;
  record->attr.size = size;
  return record;
}

static void test_matches_a_bitmap(void) {
  g_autoptr(QfsRecord) record = file_of_size(BYTES);
  g_autoptr(GRand) random = g_rand_new_with_seed(1);
  gboolean is_missing[BYTES + 50] = {0};
  for (guint round = 0; round < 2000; round++) {
    const guint64 start = (guint64)g_rand_int_range(random, 0, BYTES + 20);
    const guint64 end = start + (guint64)g_rand_int_range(random, 1, 30);
    const gboolean adds = g_rand_boolean(random);
    g_autoptr(GArray) ranges = g_array_new(FALSE, FALSE, sizeof(QfsSpan));
    g_array_append_vals(ranges, &(QfsSpan){start, end - 1}, 1);
    g_assert_true(adds ? qfs_missing_add(record, ranges) : qfs_missing_remove(record, start, end));
    for (guint64 at = start; at < end; at++)
      is_missing[at] = adds && at < BYTES;
    for (guint at = 0; at < BYTES + 40; at++) {
      g_assert_cmpint(qfs_missing_overlaps(record, at, 1), ==, is_missing[at]);
      g_assert_cmpint(qfs_missing_overlaps(record, at, 2), ==,
                      is_missing[at] || is_missing[at + 1]);
    }
  }
  g_assert_true(qfs_missing_remove(record, 0, QFS_VALUE_MAX));
  g_assert_cmpuint(g_bytes_get_size(record->xattrs), ==, 0);
}

static void test_joins_the_closest_ranges(void) {
  const guint64 far = G_GUINT64_CONSTANT(1) << 40, n = 3 * QFS_MISSING_RANGES_MAX;
  g_autoptr(QfsRecord) record = file_of_size(2 * far);
  g_autoptr(GArray) ranges = g_array_new(FALSE, FALSE, sizeof(QfsSpan));
  g_array_append_vals(ranges, &(QfsSpan){far, far}, 1);
  for (guint64 i = 0; i < n; i++)
    g_array_append_vals(ranges, &(QfsSpan){10 * i, 10 * i + 1}, 1);
  g_assert_true(qfs_missing_add(record, ranges));
  for (guint64 i = 0; i < n; i++)
    g_assert_true(qfs_missing_overlaps(record, 10 * i + 1, 1));
  g_assert_true(qfs_missing_overlaps(record, far, 1));
  g_assert_false(qfs_missing_overlaps(record, 10 * n, far - 10 * n));
  g_assert_cmpuint(g_bytes_get_size(record->xattrs), <, 100);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/missing/matches-a-bitmap", test_matches_a_bitmap);
  g_test_add_func("/missing/joins-the-closest-ranges", test_joins_the_closest_ranges);
  return g_test_run();
}
