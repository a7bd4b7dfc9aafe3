/* snapshots.h - a client that reads snapshots concurrently with the other workloads and the faults.
 *
 * The option --history enables snapshots and this client. When the coordinator takes a snapshot,
 * the recorded operations limit the version that each key may have in it. That version must not
 * be older than any version that a client knew at the time, and must not come from an operation
 * that began later. All gets and listings of one snapshot must also agree with each other,
 * whatever fails in between.
 *
 * The functions do nothing in a run without --history. They run on the simulator's only thread, and
 * a failed check ends the run.
 */
#pragma once

#include "tests/sim/sim.h"

/* Enables snapshots in the store's configuration and returns the client. Returns NULL in a run
 * without --history. */
SimSnapshots *sim_snapshots_new(Sim *sim);
void sim_snapshots_free(SimSnapshots *reader);
/* Records any snapshots that the coordinator has just taken. Must be called after every event. */
void sim_snapshots_after_event(Sim *sim);
/* Returns TRUE if `record` is a historical version that at most deleted snapshots contain. */
gboolean sim_snapshots_is_invisible(Sim *sim, const QfsRecord *record);
void sim_snapshots_start(Sim *sim);
void sim_snapshots_stop(Sim *sim);
/* Checks that every named snapshot exists, and reads all keys of the named snapshots and of a
 * few automatic ones. The store must be idle. */
void sim_snapshots_check(Sim *sim, const char *when);
/* Deletes all snapshots and checks that no historical version remains. */
void sim_snapshots_delete_all(Sim *sim);
