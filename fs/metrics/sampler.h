/* sampler.h - selects the requests to measure in detail: all requests at low load, and a random
 * sample at high load.
 *
 * Detailed measurement therefore happens at most about 1,000 times per second, and a request
 * that is not sampled costs only a few nanoseconds. Each sampled request gets a weight, which is
 * the number of requests that it represents, so that sums are correct on average.
 *
 * Threading: any thread may use a sampler. Sampling cannot fail.
 */
#pragma once

#include <glib.h>

typedef struct {
  gint period;  /* Atomic. One in `period` requests is sampled. A power of two; 0 means 1. */
  gint window;  /* Atomic. Number of the current time window. */
  GMutex lock;  /* Protects `chosen`, and is held when `period` or `window` is written. */
  guint chosen; /* Number of requests sampled in the current window. */
} QfsSampler;   /* Initialize this structure by zeroing it. */

/* Decides whether to sample a request that arrived at the monotonic time `now_us`. Returns the
 * number of requests that the sample represents, or 0 if the request is not sampled. */
guint qfs_sampler_weight(QfsSampler *sampler, gint64 now_us);
