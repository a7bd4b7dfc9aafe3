/* search.h - runs every short history of a small store, or a sample of longer ones.
 *
 * Most faults of recovery need only three nodes, two keys and four events, in an order that random
 * seeds rarely produce. The search therefore takes every sequence of steps (step.h) up to a depth,
 * with a crash at every crash point, and makes the checks of play.h after each.
 *
 * Only the disks survive a crash. The search proceeds breadth first and continues from each state
 * of the disks only once (state_hash.h), so the first failure is a shortest one. It treats an idle
 * daemon like a stopped one, because that has nothing of importance in memory. The number of
 * states does not converge, so a pass says nothing about longer histories.
 */
#pragma once

#include <glib.h>

typedef struct {
  guint nodes, replicas;
  guint depth;        /* The number of steps, at most SEARCH_STEPS_MAX. */
  guint64 histories;  /* The number of random histories, or 0 to take all histories. */
  guint64 first_seed; /* That of the first random history. It also chooses the part. */
  guint parts;        /* If not 0, only one in so many of the longest histories is run. */
  const char *only;   /* The kinds of steps (search_steps_new), or NULL for all. */
  const char *replay; /* If not NULL, only this history is run, with the store's log. */
  gboolean is_coarse; /* States are identified by search_coarse_hash, and there is one change. */
  gboolean until_failure;
} SearchOptions;

/* Runs the search in child processes and prints the result as TAP. The result depends only on the
 * options. Returns the exit status: 1 after a violation, and 2 for wrong options. */
int search_run(const SearchOptions *options);
/* Runs one history in this process. Returns a static description of the violation, or NULL. */
const char *search_replay(guint nodes, guint replicas, const char *steps);
