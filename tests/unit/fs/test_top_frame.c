/* Tests that `quorumfs top` shows the activity between two readings of status.json, and the
 * repairs in progress. */
#include "fs/cli/common/wrap.h"
#include "fs/cli/top/frame.h"

#include <string.h>

/* Renders an 80-column frame from two JSON readings that are `seconds` apart. Returns its text
 * with runs of spaces collapsed. */
static char *frame(const char *previous, const char *now, double seconds, TopSort sort) {
  g_autoptr(json_t) before = json_loads(previous, 0, NULL), node = json_loads(now, 0, NULL);
  g_assert_true(before != NULL && node != NULL);
  const TopView view = {.previous = before,
                        .now = node,
                        .seconds = seconds,
                        .mountpoint = "/mnt/kv",
                        .sort = sort,
                        .width = 80};
  g_autoptr(GPtrArray) lines = top_frame_new(&view);
  g_autoptr(GString) text = g_string_new("\n");
  for (guint i = 0; i < lines->len; i++) {
    const TopLine *line = g_ptr_array_index(lines, i);
    g_assert_cmpint(g_utf8_strlen(line->text, -1), <=, 80);
    g_string_append_printf(text, "%s\n", line->text);
  }
  while (g_string_replace(text, "  ", " ", 0) > 0)
    ;
  return g_string_free(g_steal_pointer(&text), FALSE);
}

static void assert_shows(const char *text, const char *lines) {
  if (strstr(text, lines) == NULL)
    g_error("'%s' is not in '%s'", lines, text);
}

/* The frame must describe only the puts since the previous reading, of which 98 took 20 us and
 * two took 3 ms. It must ignore the 1000 earlier puts of 5 ms. */
static void test_shows_operations_since_the_previous_sample(void) {
  g_autofree char *text =
      frame("{\"operations\": {\"get\": {\"count\": 7, \"latency_us\": [[9, 7]]},"
            " \"put\": {\"count\": 1000, \"latency_us\": [[5000, 1000]]}}}",
            "{\"operations\": {\"get\": {\"count\": 7, \"latency_us\": [[9, 7]]},"
            " \"put\": {\"count\": 1100, \"latency_us\": [[20, 98], [3000, 2], [5000, 1000]]}}}",
            2, TOP_BY_NUMBER);
  assert_shows(text, "\noperation ops/s median p99\nget 0 - -\nput 50 20 us 3.0 ms\n");
}

static void test_shows_repairs_in_progress(void) {
  g_autofree char *none =
      frame("{}", "{\"node\": [{\"number\": 1, \"state\": \"up\"}]}", 1, TOP_BY_NUMBER);
  assert_shows(none, "\nbackground tasks: none\n");
  g_autofree char *text = frame("{}",
                                "{\"node\": [{\"number\": 1, \"state\": \"rebuilding\", "
                                "\"progress_percent\": 41, \"seconds_left\": 250}]}",
                                1, TOP_BY_NUMBER);
  assert_shows(text, "\nbackground tasks: node 1 rebuilding 41% (about 4 minutes left)\n");
  g_autofree char *moving =
      frame("{}",
            "{\"rebalancing\": true, \"target_nodes\": 7, \"rebalance_percent\": 3, "
            "\"rebalance_waits_for\": \"node 2\"}",
            1, TOP_BY_NUMBER);
  assert_shows(moving, "\nbackground tasks: rebalancing to 7 nodes 3% (waiting for node 2)\n");
  g_autofree char *others =
      frame("{}", "{\"scrub_running\": true, \"scrub_progress_percent\": 9, \"gc_running\": true}",
            1, TOP_BY_NUMBER);
  assert_shows(others, "\nbackground tasks: scrubbing 9%, purging tombstones\n");
}

static void assert_order(TopSort sort, const char *first, const char *second) {
  static const char status[] =
      "{\"node\": ["
      "{\"number\": 1, \"state\": \"up\", \"in_sync\": true, \"lag\": 0, "
      "\"keys\": 5, \"bytes\": 1024},"
      "{\"number\": 2, \"state\": \"down\", \"in_sync\": false, \"behind\": "
      "3, \"keys\": 4, \"bytes\": 2048}]}";
  g_autofree char *text = frame("{}", status, 1, sort);
  const char *one = strstr(text, first), *other = strstr(text, second);
  g_assert_true(one != NULL && other != NULL && one < other);
}

static void test_sorts_nodes_in_the_requested_order(void) {
  static const char first[] = "\n1 up 0 5 1.0 KiB -\n", second[] = "\n2 down 3 keys 4 2.0 KiB -\n";
  assert_order(TOP_BY_NUMBER, first, second);
  assert_order(TOP_BY_LAG, second, first);
  assert_order(TOP_BY_KEYS, first, second);
  assert_order(TOP_BY_SIZE, second, first);
}

static void assert_wraps(const char *text, guint width, const char *expected) {
  g_auto(GStrv) lines = cli_wrap(text, width, 2);
  g_autofree char *joined = g_strjoinv("\n", lines);
  g_assert_cmpstr(joined, ==, expected);
}

/* A wrapped command must stay valid for a shell, even if a path in it contains a space. */
static void test_wrapped_commands_stay_valid(void) {
  assert_wraps("", 10, "");
  assert_wraps("  a   b", 10, "  a   b");
  assert_wraps("it isn't too long", 10, "it isn't\n  too long");
  assert_wraps("fix with: q '/my kv' 2 up", 25, "fix with: q '/my kv' 2 up");
  assert_wraps("fix with: q '/my kv' 2 up", 24, "fix with:\n  q '/my kv' 2 up");
  assert_wraps("fix with: q '/my kv' 2 up", 13, "fix with:\n  q \\\n  '/my kv' \\\n  2 up");
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/top/shows-operations-since-the-previous-sample",
                  test_shows_operations_since_the_previous_sample);
  g_test_add_func("/fs/top/shows-repairs-in-progress", test_shows_repairs_in_progress);
  g_test_add_func("/fs/top/sorts-nodes-in-the-requested-order",
                  test_sorts_nodes_in_the_requested_order);
  g_test_add_func("/fs/top/wrapped-commands-stay-valid", test_wrapped_commands_stay_valid);
  return g_test_run();
}
