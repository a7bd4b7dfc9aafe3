/* triggers.c - arms and fires the faults that are triggered by a message or an acknowledgement. */
#include "triggers.h"

#include "faults.h"

G_STATIC_ASSERT(SIM_TRIGGERS <= SIM_TRIGGERS_MAX);

static guint draw_type(Sim *sim) {
  static const guint types[] = {
      1u << QFS_MESSAGE_APPLY,  1u << QFS_MESSAGE_CHUNKS,       1u << QFS_MESSAGE_INTENT,
      1u << QFS_MESSAGE_COMMIT, 1u << QFS_MESSAGE_VIEW,         1u << QFS_MESSAGE_SYNC,
      1u << QFS_MESSAGE_WIPE,   1u << QFS_MESSAGE_REMOVE,       1u << QFS_MESSAGE_DISCARD,
      1u << QFS_MESSAGE_PURGE,  1u << QFS_MESSAGE_SCAN_RECORDS, 1u << QFS_MESSAGE_PROMISE,
  };
  return types[sim_random_below(&sim->random, G_N_ELEMENTS(types))];
}

void sim_triggers_arm(Sim *sim, SimTrigger trigger) {
  gboolean at_ack = trigger == SIM_TRIGGER_KILL_AT_ACK;
  guint left = sim_random_percent(&sim->random, 40) ? 1 : 1 + sim_random_below(&sim->random, 6);
  sim->awaited[trigger] = (SimArmedTrigger){.types = at_ack ? 0 : draw_type(sim), .left = left};
}

/* Counts an event against an armed trigger, and returns TRUE if the trigger fires now. */
static gboolean trigger_fires(Sim *sim, SimTrigger trigger, guint types) {
  SimArmedTrigger *awaited = &sim->awaited[trigger];
  if (awaited->left == 0 || !sim_faults_are_active(sim) ||
      (awaited->types != 0 && (types & awaited->types) == 0) || --awaited->left > 0)
    return FALSE;
  SIM_TRACE(sim, "fault: a trigger fires");
  return TRUE;
}

static void on_end(Sim *sim, gpointer unavailable) {
  if (sim_faults_are_active(sim))
    sim_faults_end_daemon(sim, GPOINTER_TO_UINT(unavailable));
}

static void on_shared_disk(Sim *sim, gpointer unused) {
  if (sim_faults_are_active(sim))
    sim_faults_fail_shared_disk(sim);
}

void sim_triggers_handled(Sim *sim, guint node, guint types) {
  if (trigger_fires(sim, SIM_TRIGGER_SHARED_DISK, types))
    sim_after(sim, 0, on_shared_disk, NULL);
  if (trigger_fires(sim, SIM_TRIGGER_KILL, types))
    sim_after(sim, 0, on_end, NULL);
  if (trigger_fires(sim, SIM_TRIGGER_KILL_AND_NODE_DOWN, types))
    sim_after(sim, 0, on_end, GUINT_TO_POINTER(node));
  if (trigger_fires(sim, SIM_TRIGGER_CRASH, types) && sim_faults_holds(sim, node))
    /* The caller in env_sim.c sees this flag and ends the node's process. */
    sim->disk[node].crashed = TRUE;
  if (!sim->disk[node].crashed && trigger_fires(sim, SIM_TRIGGER_KEEP_COPY, types))
    sim_faults_keep_copy(sim, node);
}

void sim_triggers_acknowledged(Sim *sim) {
  if (trigger_fires(sim, SIM_TRIGGER_KILL_AT_ACK, 0))
    sim_after(sim, 0, on_end, NULL);
}

gint64 sim_triggers_duplicate_delay_us(Sim *sim, const QfsMessage *message) {
  if (!trigger_fires(sim, SIM_TRIGGER_LATE_COPY, 1u << message->type))
    return 0;
  sim->result->duplicated++;
  return sim_random_spread(&sim->random, 1 * SIM_MS, 4 * SIM_SECOND);
}
