/* triggers.h - faults that are triggered by a chosen message or acknowledgement.
 *
 * A fault at a random time rarely hits the few microseconds between two protocol steps, whereas
 * a triggered fault always does. This module tracks the armed triggers, at most one of each
 * kind. faults.c decides when to arm them, and the functions of faults.h carry out the faults.
 * Triggers fire only while faults are active. All functions run on the simulator's only thread
 * and cannot fail.
 */
#pragma once

#include "tests/sim/sim.h"

typedef enum {
  SIM_TRIGGER_CRASH, /* Crashes a node with a current fault after it handles the message. */
  SIM_TRIGGER_KILL,  /* Kills the daemon after a node handles the message. */
  /* Kills the daemon after a node handles the message, and makes that node unavailable at the
   * restart. */
  SIM_TRIGGER_KILL_AND_NODE_DOWN,
  SIM_TRIGGER_KILL_AT_ACK, /* Kills the daemon after a change is acknowledged. */
  SIM_TRIGGER_LATE_COPY,   /* Delivers a duplicate of the message much later. */
  /* Saves the node's files after it handles the message, and restores them later. */
  SIM_TRIGGER_KEEP_COPY,
  SIM_TRIGGER_SHARED_DISK, /* Makes the shared disk fail after a node handles the message. */
  SIM_TRIGGERS,
} SimTrigger;

/* Arms a trigger for one of the next few messages of a random type, or for one of the next few
 * acknowledgements. Replaces an armed trigger of the same kind. */
void sim_triggers_arm(Sim *sim, SimTrigger trigger);

/* Fires any triggers that are due after a node has handled a batch. `types` is the bit mask of
 * the message types in the batch. */
void sim_triggers_handled(Sim *sim, guint node, guint types);
/* Fires the acknowledgement trigger if it is due. Called whenever a change is acknowledged. */
void sim_triggers_acknowledged(Sim *sim);
/* Returns the delay in microseconds after which a duplicate of this message is to arrive, or 0
 * if the message is not to be duplicated. */
gint64 sim_triggers_duplicate_delay_us(Sim *sim, const QfsMessage *message);
