/* Tests the sampled metrics. The busiest keys must be found among many at a cost that does not
 * grow with the request rate, and latencies must be accurate to one eighth. */
#include "fs/metrics/hot_keys.h"
#include "fs/metrics/operations.h"

#include <string.h>

#define START_US (1000 * (gint64)G_USEC_PER_SEC)

static void ask(QfsHotKeys *busiest, QfsSampler *sampler, const char *key, gint64 now_us,
                guint *counted) {
  const guint weight = qfs_sampler_weight(sampler, now_us);
  if (weight == 0)
    return;
  qfs_hot_keys_count(busiest, key, weight, now_us);
  if (counted != NULL)
    ++*counted;
}

static void assert_first(QfsHotKeys *busiest, gint64 now_us, const char *key, double at_least,
                         double at_most) {
  g_autoptr(GPtrArray) keys = qfs_hot_keys_list(busiest, now_us);
  g_assert_cmpuint(keys->len, >, 0);
  const QfsHotKey *first = g_ptr_array_index(keys, 0);
  g_assert_cmpstr(first->key, ==, key);
  g_assert_cmpfloat(first->per_second, >=, at_least);
  g_assert_cmpfloat(first->per_second, <=, at_most);
}

/* At 20 requests per second, every request is counted. */
static void test_every_request_is_counted_at_a_low_rate(void) {
  QfsHotKeys *busiest = qfs_hot_keys_new(START_US);
  QfsSampler sampler = {0};
  gint64 now_us = START_US;
  for (int i = 0; i < 20 * 60; i++, now_us += G_USEC_PER_SEC / 20)
    ask(busiest, &sampler, i % 4 == 0 ? "seldom" : "often", now_us, NULL);
  assert_first(busiest, now_us, "often", 14, 16);
  /* Keys that have been idle for a minute drop out of the list. */
  now_us += 60 * (gint64)G_USEC_PER_SEC;
  g_autoptr(GPtrArray) keys = qfs_hot_keys_list(busiest, now_us);
  g_assert_cmpuint(keys->len, ==, 0);
  ask(busiest, &sampler, "new", now_us, NULL);
  assert_first(busiest, now_us, "new", 0.3, 0.4);
  qfs_hot_keys_free(busiest);
}

/* Sampling finds the hot key at 100,000 requests per second. One request in ten is for that key,
 * and the rest are spread over 50,000 others. */
static void test_sampling_finds_the_hot_key(void) {
  QfsHotKeys *busiest = qfs_hot_keys_new(START_US);
  QfsSampler sampler = {0};
  gint64 now_us = START_US;
  guint counted = 0;
  for (guint i = 0; i < 20 * 100000; i++, now_us += 10) {
    g_autofree char *other = g_strdup_printf("key%u", i * 7919 % 50000);
    ask(busiest, &sampler, i % 10 == 3 ? "hot" : other, now_us, &counted);
  }
  assert_first(busiest, now_us, "hot", 6000, 14000);
  g_assert_cmpuint(counted, <, 20 * 1500);
  g_assert_cmpuint(counted, >, 20 * 300);
  /* After an idle period, the sampler counts every request again. */
  now_us += 120 * (gint64)G_USEC_PER_SEC;
  g_assert_cmpuint(qfs_sampler_weight(&sampler, now_us), ==, 1);
  qfs_hot_keys_free(busiest);
}

static void test_latencies_are_accurate_to_one_eighth(void) {
  static const guint us[] = {0, 1, 7, 8, 9, 15, 16, 100, 1000, 65535, 65536, 123456789, 1000000000};
  for (gsize i = 0; i < G_N_ELEMENTS(us); i++) {
    QfsOperations *operations = g_new0(QfsOperations, 1);
    const gint64 began_us = g_get_monotonic_time();
    g_assert_cmpuint(qfs_operations_record(operations, QFS_OPERATION_GET, began_us - us[i]), ==, 1);
    const guint most_us = us[i] + (guint)(g_get_monotonic_time() - began_us);
    guint bucket = 0;
    while (qfs_operations_bucket_count(operations, QFS_OPERATION_GET, bucket) == 0)
      g_assert_cmpuint(++bucket, <, QFS_OPERATION_BUCKETS);
    g_assert_cmpuint(qfs_operations_bucket_max_us(bucket), >=, us[i]);
    g_assert_cmpuint(qfs_operations_bucket_max_us(bucket), <=, most_us + most_us / 8);
    if (bucket > 0)
      g_assert_cmpuint(qfs_operations_bucket_max_us(bucket - 1), <, most_us);
    g_free(operations);
  }
}

/* Prints the time that recording one operation takes. The time is not checked. */
static void test_recording_overhead(void) {
  enum { ROUNDS = 10000000 };
  QfsOperations *operations = g_new0(QfsOperations, 1);
  const gint64 began_us = g_get_monotonic_time();
  gint64 now_us = began_us;
  for (guint i = 0; i < ROUNDS; i++) {
    qfs_operations_record(operations, QFS_OPERATION_GET, now_us);
    /* Simulate the clock, because reading it would cost more than the measured call. */
    now_us += i % 32 == 0;
  }
  g_test_message("%.0f ns for each answer",
                 (double)(g_get_monotonic_time() - began_us) * 1000 / ROUNDS);
  g_assert_cmpint(operations->count[QFS_OPERATION_GET], ==, ROUNDS);
  g_free(operations);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/busiest/every-request-is-counted-at-a-low-rate",
                  test_every_request_is_counted_at_a_low_rate);
  g_test_add_func("/fs/busiest/sampling-finds-the-hot-key", test_sampling_finds_the_hot_key);
  g_test_add_func("/fs/operations/latencies-are-accurate-to-one-eighth",
                  test_latencies_are_accurate_to_one_eighth);
  g_test_add_func("/fs/operations/recording-overhead", test_recording_overhead);
  return g_test_run();
}
