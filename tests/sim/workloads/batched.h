/* batched.h - a workload that changes a group of keys only through batches while faults are injected.
 *
 * A client reads the whole group with one batch of checks. It then changes the first key, on the
 * condition that this is unchanged, together with some of the others. The batches that take effect thus
 * form a chain, and the first key names the last one. That determines the value, mode and deadline of
 * every key, which each read compares. Dry runs and refused batches must never show. Unless the power
 * has failed, the chain never forks, and a read is never older than an earlier answer.
 *
 * The workload is active in some of the seeds without --unlimited. It has its own random generator, so
 * that it does not alter the other seeds, in which its functions do nothing. It runs on the simulator's
 * only thread, and a failed check ends the run.
 */
#pragma once

#include "tests/sim/sim.h"

/* Creates the workload, which the caller frees with g_free. Returns NULL if this seed has none. */
SimBatched *sim_batched_new(Sim *sim);
void sim_batched_start(Sim *sim);
/* Stops the clients and runs the simulation until their requests are answered. */
void sim_batched_stop(Sim *sim);
/* Checks all keys of the workload. The store must be idle. `when` names the preceding test phase in
 * failure messages. */
void sim_batched_check(Sim *sim, const char *when);
