/* counters.h - what each counter of the engine is called in status, status.json and metrics. */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

typedef struct {
  gsize offset;       /* in QfsEngineCounters */
  const char *member; /* of status.json; NULL: it is none */
  const char *damage; /* its words in the text, if it tells of damage; else NULL */
  const char *metric; /* without "quorumfs_"; NULL: it is none */
  const char *labels;
  const char *help; /* NULL: the metric is that of the row before */
} ControlCounter;

extern const ControlCounter control_counters[];
extern const guint control_n_counters;

static inline guint64 control_counter_value(const ControlCounter *counter,
                                            const QfsEngineCounters *count) {
  return G_STRUCT_MEMBER(guint64, count, counter->offset);
}

G_END_DECLS
