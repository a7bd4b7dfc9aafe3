/* random.h - the pseudo-random generator behind every random decision of a simulated run.
 *
 * The algorithm is SplitMix64 (Steele, Lea, Flood, "Fast splittable pseudorandom number
 * generators", 2014). It hashes a counter, so any seed is suitable. It uses only integers, so it
 * produces the same numbers on every machine. A generator is not thread-safe, and its functions
 * cannot fail.
 */
#pragma once

#include <glib.h>

typedef struct {
  guint64 state;
} SimRandom;

static inline guint64 sim_mix(guint64 x) {
  x = (x ^ (x >> 30)) * G_GUINT64_CONSTANT(0xbf58476d1ce4e5b9);
  x = (x ^ (x >> 27)) * G_GUINT64_CONSTANT(0x94d049bb133111eb);
  return x ^ (x >> 31);
}

static inline guint64 sim_random_u64(SimRandom *random) {
  random->state += G_GUINT64_CONSTANT(0x9e3779b97f4a7c15);
  return sim_mix(random->state);
}

/* Returns a random number from 0 to n - 1. `n` must be positive. */
static inline guint sim_random_below(SimRandom *random, guint n) {
  return (guint)(sim_random_u64(random) % n);
}

/* Returns a random number from `low` to `high` inclusive. */
static inline gint64 sim_random_range(SimRandom *random, gint64 low, gint64 high) {
  return low + (gint64)(sim_random_u64(random) % (guint64)(high - low + 1));
}

static inline gboolean sim_random_percent(SimRandom *random, guint percent) {
  return sim_random_below(random, 100) < percent;
}

/* Returns a random number from `low` to `high` with a roughly logarithmic distribution, so that
 * most results are small and a few are large. `low` must be positive. */
static inline gint64 sim_random_spread(SimRandom *random, gint64 low, gint64 high) {
  guint doublings = 0;
  while ((low << (doublings + 1)) <= high)
    doublings++;
  gint64 from = low << sim_random_below(random, doublings + 1);
  return MIN(sim_random_range(random, from, 2 * from - 1), high);
}
