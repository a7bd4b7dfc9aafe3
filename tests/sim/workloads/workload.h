/* workload.h - the main workload of a run: a set of keys and random operations on them.
 *
 * A few hot keys make operations conflict, and a directory of rarely used keys provides entries
 * for listings. There are also keys for appends, for writes in place, for explicit timestamps
 * and for renames, and a directory that is repeatedly created and removed.
 *
 * This module owns the clients. It runs on the simulator's only thread, and a failed check ends
 * the run.
 */
#pragma once

#include "client.h"

/* Creates the clients and adds their keys to the history. sim_clients_prepare later creates the
 * permanent directories. */
SimClients *sim_clients_new(Sim *sim);
void sim_clients_free(SimClients *clients);
/* Creates the permanent directories. The store must be serving. */
void sim_clients_prepare(Sim *sim);

/* Starts clients that run `operations` operations in total and then stop. */
void sim_clients_start(Sim *sim, guint operations);
void sim_clients_stop(Sim *sim); /* Prevents the clients from starting further operations. */
/* Returns TRUE if no operation is pending and none remains to be started. */
gboolean sim_clients_are_idle(Sim *sim);

/* Gets the key with a dedicated client, and runs the simulation until the operation has ended.
 * The history owns the returned operation. */
SimOp *sim_clients_get(Sim *sim, SimKey *key);
/* Makes a simple change that suits the class of the key, and waits for the result. */
SimOp *sim_clients_change(Sim *sim, SimKey *key);
/* Removes the key and waits for the result. */
SimOp *sim_clients_remove(Sim *sim, SimKey *key);
