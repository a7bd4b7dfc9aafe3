/* jobs.h - runs seeds in child processes, so that a crash fails only one seed.
 *
 * This module owns the child processes and the memory shared with them, and determines how each
 * seed ended. One process runs several seeds in sequence, because reusing memory is cheaper than
 * mapping new memory. After a failure, the remaining seeds of that process move to a new one.
 * main.c reports the results.
 *
 * The functions block until their seeds have ended, and are called on one thread. A failure of
 * fork or mmap aborts the program.
 */
#pragma once

#include "sim.h"

#define SIM_JOBS_MAX 64
#define SIM_BATCH_MAX 16

typedef struct {
  SimOptions options; /* Options for all runs. Each run substitutes its own seed. */
  gint timeout_s;     /* CPU seconds after which a seed counts as hanging. */
  gboolean until_failure;
  guint jobs;
} SimJobsConfig;

/* Called when a seed has ended. `why` describes the failure, or is NULL if the seed passed.
 * `log` is the standard error output of a failed seed, or NULL. */
typedef void (*SimSeedDone)(guint64 seed, const SimResult *result, const char *why, const char *log,
                            gpointer data);

/* Runs `n` consecutive seeds, starting at `first`, and calls `done` for each. */
void sim_jobs_run(const SimJobsConfig *config, guint64 first, guint64 n, SimSeedDone done,
                  gpointer data);

/* Runs one seed and writes its trace to `out`, unless `out` is NULL. Returns a newly allocated
 * description of the failure, or NULL if the seed passed. */
char *sim_jobs_trace(const SimJobsConfig *config, guint64 seed, FILE *out, SimResult *out_result);
