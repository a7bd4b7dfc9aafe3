/* Tests that the record of a large value stays small when the value is overwritten in place in
 * each of many runs of the daemon. */
#include "cluster/engine_status.h"
#include "engine_fixture.h"

#define RUNS 40

static guint spans_of(Fixture *f, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  g_assert_cmpint(run_request(f, request), ==, QFS_OK);
  const guint n = qfs_spans_count(request->record->spans);
  qfs_request_free(request);
  return n;
}

static void wait_for_reclaiming(Fixture *f) {
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
  for (gboolean done = FALSE; !done; g_usleep(2000)) {
    QfsEngineStatus *status = qfs_engine_status(f->engine);
    done = status->chunk_gc_runs > 0;
    qfs_engine_status_free(status);
    g_assert_cmpint(g_get_monotonic_time(), <, until_us);
  }
}

static void test_spans(Fixture *f, gconstpointer timeout_ms) {
  /* Each run adds a span to the record, because the previous run may have left unknown chunk
   * rows. After a run has completed a garbage collection of chunks, at most two spans may
   * remain: one for all earlier runs and one for the current run. */
  g_autofree char *value = g_strnfill(300000, 'v');
  g_assert_cmpint(put(f, "big", value), ==, QFS_OK);
  for (guint i = 0; i < RUNS; i++) {
    qfs_engine_close(g_steal_pointer(&f->engine), GPOINTER_TO_UINT(timeout_ms));
    open_engine(f);
    g_assert_cmpint(patch(f, "big", i * 1000, "p"), ==, QFS_OK);
    g_assert_cmpuint(spans_of(f, "big"), <=, i + 2);
  }
  g_test_message("%u spans after %u daemon runs", spans_of(f, "big"), RUNS);
  wait_for_reclaiming(f);
  g_assert_cmpint(patch(f, "big", 7, "q"), ==, QFS_OK);
  g_assert_cmpuint(spans_of(f, "big"), <=, 2);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_log_set_always_fatal(G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL);
  g_test_add("/cluster/restarts/span-count-is-bounded-after-clean-shutdowns", Fixture,
             GUINT_TO_POINTER(5000), set_up_without_faults, test_spans, tear_down);
  g_test_add("/cluster/restarts/span-count-is-bounded-after-abrupt-shutdowns", Fixture,
             GUINT_TO_POINTER(0), set_up_without_faults, test_spans, tear_down);
  return g_test_run();
}
