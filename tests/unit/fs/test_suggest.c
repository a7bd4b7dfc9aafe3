/* test_suggest.c - tests the suggestions for mistyped words. */
#include "fs/util/suggest.h"

static const char *const WORDS[] = {"status", "scrub",     "get",      "gc",
                                    "put",    "partition", "undelete", NULL};

static void test_corrects_common_typos(void) {
  g_assert_cmpstr(qfs_suggest("stauts", WORDS), ==, "status");
  g_assert_cmpstr(qfs_suggest("scrb", WORDS), ==, "scrub");
  g_assert_cmpstr(qfs_suggest("putt", WORDS), ==, "put");
  g_assert_cmpstr(qfs_suggest("cg", WORDS), ==, "gc");
  g_assert_cmpstr(qfs_suggest("partishon", WORDS), ==, "partition");
  g_assert_cmpstr(qfs_suggest("STATUS", WORDS), ==, "status");
}

static void test_prefers_the_nearest_then_the_first_candidate(void) {
  const char *const words[] = {"replicas", "replicate", "replica", NULL};
  g_assert_cmpstr(qfs_suggest("replika", words), ==, "replica");
  g_assert_cmpstr(qfs_suggest("gt", WORDS), ==, "get");
}

static void test_completes_a_prefix_of_three_characters(void) {
  g_assert_cmpstr(qfs_suggest("part", WORDS), ==, "partition");
  g_assert_null(qfs_suggest("pa", WORDS));
}

static void test_returns_null_if_nothing_is_close(void) {
  const char *const none[] = {NULL};
  g_assert_null(qfs_suggest("frobnicate", WORDS));
  g_assert_null(qfs_suggest("g", WORDS));
  g_assert_null(qfs_suggest("", WORDS));
  g_assert_null(qfs_suggest("status", none));
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/suggest/corrects-common-typos", test_corrects_common_typos);
  g_test_add_func("/suggest/prefers-the-nearest-then-the-first-candidate",
                  test_prefers_the_nearest_then_the_first_candidate);
  g_test_add_func("/suggest/completes-a-prefix-of-three-characters",
                  test_completes_a_prefix_of_three_characters);
  g_test_add_func("/suggest/returns-null-if-nothing-is-close",
                  test_returns_null_if_nothing_is_close);
  return g_test_run();
}
