/* sampler.h - which requests are looked at closely: all while there are few, some, chosen by lot,
 * while there are many.
 *
 * So the closer look costs no more than some 1,000 times a second, and the others pay a few
 * nanoseconds. Each that is chosen stands for a number of them, so that sums stay true on average.
 *
 * Threading: any thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef struct {
  gint period;  /* atomic: one request of so many is chosen; a power of two; 0 is 1 */
  gint window;  /* atomic: number of the present window */
  GMutex lock;  /* protects `chosen`, and changes of what is above */
  guint chosen; /* in this window */
} QfsSampler;   /* all zero at the beginning */

/* How many requests this one, that came at `now_us` (monotonic), stands for; 0: it is not
 * chosen. */
guint qfs_sampler_weight(QfsSampler *sampler, gint64 now_us);

G_END_DECLS
