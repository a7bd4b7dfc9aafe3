/* expiring.h - a workload that puts, renews and expires a few keys while faults are injected.
 *
 * Several clients race with each other and with steps of the wall clock. They check that no file
 * expires early, that no due file is renewed or replaced, and that an expired file never returns,
 * unless a power failure or the loss of too many nodes has undone its expiry. When the store is idle,
 * the index must list every deadline.
 *
 * The workload is active in some of the seeds. It has its own random generator, so that it does not
 * alter the other seeds, in which its functions do nothing. It runs on the simulator's only thread,
 * and a failed check ends the run.
 */
#pragma once

#include "tests/sim/sim.h"

/* Creates the workload, which the caller frees with g_free. Returns NULL if this seed has none. */
SimExpiring *sim_expiring_new(Sim *sim);
void sim_expiring_start(Sim *sim);
/* Stops the clients and runs the simulation until their requests are answered. */
void sim_expiring_stop(Sim *sim);
/* Checks all keys of the workload. The store must be idle. `when` names the preceding test phase in
 * failure messages. */
void sim_expiring_check(Sim *sim, const char *when);
