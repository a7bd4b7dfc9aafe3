/* trace_summary.h - prints the most relevant lines from the trace of a failed run.
 *
 * The summary contains faults, starts and ends of processes, the store's log messages, the lines
 * about the keys that the failure message names, and the last lines of the trace. The caller
 * produces the trace and owns both streams. The module keeps no state and reports no errors.
 */
#pragma once

#include <glib.h>
#include <stdio.h>

/* Prints a summary of the complete `trace` to `out`, with at most `n` lines in each section.
 * `why` is the failure message. */
void sim_trace_summary_print(FILE *trace, const char *why, guint n, FILE *out);
