/* linked.h - a workload that links, renames and removes a few names while faults are injected.
 *
 * In most seeds, one client keeps a model of the file behind each name. After an unknown outcome
 * or a power failure, it rebuilds the model. To do so, it sends a change to each name, which
 * waits for all earlier requests on that name, and then reads all names. In the other seeds, two
 * clients run concurrently without a model.
 *
 * The following invariants are checked when the store is idle, and continuously by the single
 * client. All hard links to a file show the same value. A file's link count equals its number of
 * names, and no file is left without a name. Acknowledged changes are in effect. An unlinked
 * file that was to be kept open still exists.
 *
 * The workload is active in some of the seeds that do not use --unlimited. It has its own random
 * generator, so that it does not alter the other seeds. In those seeds, its functions do
 * nothing. It runs on the simulator's only thread, and a failed check ends the run.
 */
#pragma once

#include "tests/sim/sim.h"

/* Creates the workload. Returns NULL if this seed does not use it. */
SimLinked *sim_linked_new(Sim *sim);
void sim_linked_free(SimLinked *linked); /* Frees the workload. Accepts NULL. */
void sim_linked_start(Sim *sim);
/* Stops the clients and runs the simulation until their requests are answered. */
void sim_linked_stop(Sim *sim);
/* Returns a new array of strings with the keys of this workload that may have chunks. */
GPtrArray *sim_linked_keys(const Sim *sim);
/* Checks all names and files of the workload. The store must be idle. `when` names the preceding
 * test phase in failure messages. */
void sim_linked_check(Sim *sim, const char *when);
