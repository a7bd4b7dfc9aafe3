/* walk.h - a workload that repeatedly renames a directory while faults are injected.
 *
 * One client renames the directory among three names, and another client concurrently creates
 * files in it. The checks require that the directory has exactly one name at a time, that every
 * file known to be in it is present and intact, and that it contains nothing else.
 *
 * The workload is active in some of the seeds that do not use --unlimited. In the other seeds,
 * its functions do nothing. It runs on the simulator's only thread, and a failed check ends the
 * run.
 */
#pragma once

#include "tests/sim/sim.h"

/* Creates the workload. Returns NULL if this seed does not use it. */
SimWalk *sim_walk_new(Sim *sim);
void sim_walk_free(SimWalk *walk); /* Frees the workload. Accepts NULL. */
/* Creates the directory and its first files. The store must be serving. */
void sim_walk_prepare(Sim *sim);
void sim_walk_start(Sim *sim);
/* Stops both clients and runs the simulation until their requests are answered. */
void sim_walk_stop(Sim *sim);
/* Returns a new array of strings with the keys of the files that may be in the directory. */
GPtrArray *sim_walk_keys(const Sim *sim);
/* Checks the directory's name and contents. The store must be idle. `when` names the preceding
 * test phase in failure messages. */
void sim_walk_check(Sim *sim, const char *when);
