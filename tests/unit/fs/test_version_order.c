/* Goal: versions are ordered by their numbers, and a release candidate precedes its release. */
#include "fs/util/build_id.h"

static void test_order(void) {
  static const char *const ASCENDING[] = {"0.9.0",     "0.12.0",     "1.0.0-rc1",
                                          "1.0.0-rc2", "1.0.0-rc10", "1.0.0",
                                          "1.0.1-rc1", "1.0.1",      "1.10.0"};
  for (guint i = 0; i < G_N_ELEMENTS(ASCENDING); i++)
    for (guint j = 0; j < G_N_ELEMENTS(ASCENDING); j++) {
      const int order = qfs_compare_versions(ASCENDING[i], ASCENDING[j]);
      g_assert_cmpint((order > 0) - (order < 0), ==, (i > j) - (i < j));
    }
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/versions/order", test_order);
  return g_test_run();
}
