/* sampler.c - see sampler.h. */
#include "fs/control/metrics/sampler.h"

/* In each window some 50 to 100 requests are chosen, if there are so many. */
#define WINDOW_US (G_USEC_PER_SEC / 10)
#define CHOSEN_MAX 100
#define PERIOD_MAX (1 << 20)
#define WINDOWS_LATE 100000

static gint period_of(QfsSampler *sampler) {
  return MAX(g_atomic_int_get(&sampler->period), 1);
}

/* How many windows came between. A request that is answered late belongs to the present one: 0. */
static guint windows_since(gint former, gint now) {
  const gint passed = (gint)((guint)now - (guint)former); /* the numbers wrap */
  return passed > 0 ? (guint)passed : passed < -WINDOWS_LATE ? G_MAXUINT : 0;
}

/* Fewer were chosen than might be: more will be, and all after a pause. */
static void begin_window(QfsSampler *sampler, gint window) {
  g_mutex_lock(&sampler->lock);
  const guint passed = windows_since(sampler->window, window);
  if (passed > 0) {
    if (sampler->chosen < CHOSEN_MAX / 2 || passed != 1)
      g_atomic_int_set(&sampler->period, MAX(period_of(sampler) >> MIN(passed, 30), 1));
    sampler->chosen = 0;
    g_atomic_int_set(&sampler->window, window);
  }
  g_mutex_unlock(&sampler->lock);
}

/* G. Marsaglia, "Xorshift RNGs" (2003). */
static guint32 draw(void) {
  static __thread guint32 state = 2463534242u;
  state ^= state << 13;
  state ^= state >> 17;
  state ^= state << 5;
  return state;
}

guint qfs_sampler_weight(QfsSampler *sampler, gint64 now_us) {
  const gint window = (gint)(now_us / WINDOW_US);
  if (G_UNLIKELY(windows_since(g_atomic_int_get(&sampler->window), window) > 0))
    begin_window(sampler, window);
  const gint period = period_of(sampler);
  if (period > 1 && (draw() & (guint)(period - 1)) != 0)
    return 0;
  g_mutex_lock(&sampler->lock);
  if (++sampler->chosen % CHOSEN_MAX == 0 && period_of(sampler) < PERIOD_MAX)
    g_atomic_int_set(&sampler->period, period_of(sampler) * 2);
  g_mutex_unlock(&sampler->lock);
  return (guint)period;
}
