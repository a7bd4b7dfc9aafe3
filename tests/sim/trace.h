/* trace.h - the human-readable event log of one simulated run.
 *
 * Tracing is off by default and then formats nothing. A failing seed is run again with tracing
 * on, which reproduces the failure because runs are deterministic. Each line is written to a
 * file immediately, so that it survives a crash. Each line is also added to a digest, so that
 * two runs can be compared by one number. A trace is used on one thread, and write errors are
 * ignored.
 */
#pragma once

#include <glib.h>
#include <stdio.h>

#define SIM_TRACE_LINE_MAX 400

typedef struct {
  gboolean on;
  FILE *out; /* Stream that receives the lines, or NULL if they are not printed. */
  guint64 digest;
  guint64 lines;
} SimTrace;

/* Adds a line with the virtual time to the trace, truncated to fit SIM_TRACE_LINE_MAX. */
void sim_trace_line(SimTrace *trace, gint64 now_us, const char *format, ...) G_GNUC_PRINTF(3, 4);

/* Adds a line to the trace. The arguments are not evaluated if tracing is off. */
#define SIM_TRACE(sim, ...)                                                                        \
  G_STMT_START {                                                                                   \
    if (G_UNLIKELY((sim)->trace.on))                                                               \
      sim_trace_line(&(sim)->trace, (sim)->now_us, __VA_ARGS__);                                   \
  }                                                                                                \
  G_STMT_END
