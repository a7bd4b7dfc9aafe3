/* counters.h - the names under which each engine counter appears in `status`, `status.json` and
 * `metrics`.
 *
 * The table is constant, so any thread may read it.
 */
#pragma once

#include "cluster/engine_status.h"

typedef struct {
  gsize offset;       /* Offset of the counter in QfsEngineCounters. */
  const char *member; /* Member name in status.json; NULL if the counter is not listed there. */
  /* Label in the status text if the counter is about corruption; otherwise NULL. */
  const char *damage;
  const char *metric; /* Prometheus metric name without "quorumfs_"; NULL if not exported. */
  /* Prometheus labels including the braces, or NULL if the metric has none. */
  const char *labels;
  /* Prometheus help text. It is NULL if the counter is not exported, or if it shares its metric
   * with the previous row of the table and differs only in its labels. */
  const char *help;
} ControlCounter;

extern const ControlCounter control_counters[];
extern const guint control_n_counters;

/* Returns the value that `counter` has in `count`. */
static inline guint64 control_counter_value(const ControlCounter *counter,
                                            const QfsEngineCounters *count) {
  return G_STRUCT_MEMBER(guint64, count, counter->offset);
}
