/* faults_idle.c - loses nodes while the daemon of an idle store is stopped. All writes were
 * durable when the daemon ended, so every key must stay available as long as the losses are
 * within the fault budget. */
#include "faults_private.h"

#include "tests/sim/checks/history.h"

/* Returns the first key that is blocked by a missing node, or NULL if there is none. */
static const char *blocked_key(const Sim *sim) {
  for (guint i = 0; i < sim->history->keys->len; i++) {
    const SimKey *key = g_ptr_array_index(sim->history->keys, i);
    if (qfs_coordinator_is_blocked(sim->coordinator, key->name))
      return key->name;
  }
  return NULL;
}

/* Blocked keys are tested separately, because a store that is shutting down reports that it
 * waits for no node even if some keys are blocked. */
void sim_faults_note_idle(Sim *sim) {
  const gboolean is_quiet = sim->coordinator != NULL &&
                            qfs_coordinator_is_serving(sim->coordinator) &&
                            sim->asked_in == sim->run && qfs_coordinator_is_quiet(sim->coordinator);
  sim->faults->idle_run =
      is_quiet && qfs_coordinator_waits_for(sim->coordinator) == 0 && blocked_key(sim) == NULL
          ? sim->run
          : 0;
  if (is_quiet)
    sim->faults->out_of_sync_when_idle = ~qfs_coordinator_in_sync(sim->coordinator);
}

static void lose_one(Sim *sim, guint number) {
  SimDisk *disk = &sim->disk[number];
  SIM_TRACE(sim, "fault: node %u is lost while the daemon is stopped", number);
  sim_faults_count(sim, FAULT_LOST_WHILE_IDLE);
  sim->faults->broken |= QFS_NODE_BIT(number);
  sim->faults->held |= QFS_NODE_BIT(number);
  const guint how = sim_random_below(rng(sim), 3);
  if (how == 0)
    disk->absent = TRUE;
  else
    sim_disk_damage(disk, how == 1 ? SIM_DAMAGE_DELETE : SIM_DAMAGE_OLD_COPY);
}

/* Loses nodes until the fault budget is used up. Nodes that are already broken, or were removed
 * from the in-sync set for being slow, count against the budget. */
static void lose_some(Sim *sim) {
  const QfsNodeSet out = sim->faults->out_of_sync_when_idle & qfs_node_set_all(sim->config.nodes);
  guint number;
  while (qfs_node_set_count(sim->faults->broken | out) < sim_faults_survivable(sim)) {
    do
      number = 1 + sim_random_below(rng(sim), sim->config.nodes);
    while (qfs_node_set_has(sim->faults->broken, number));
    lose_one(sim, number);
    if (sim->faults->active)
      sim_faults_heal_later(sim, number);
  }
}

void sim_faults_lose_while_idle(Sim *sim) {
  sim->faults->broken &= qfs_node_set_all(sim->config.nodes);
  if (sim->faults->idle_run == 0 || !sim->faults->active || sim->options.unlimited ||
      sim_random_percent(rng(sim), 50))
    return;
  lose_some(sim);
}

void sim_faults_check_idle_restart(Sim *sim) {
  SimFaults *faults = sim->faults;
  if (faults->idle_run == 0 || sim->run == faults->idle_run || !sim_daemon_is_up(sim) ||
      !qfs_coordinator_is_serving(sim->coordinator))
    return;
  const char *key = sim->options.unlimited ? NULL : blocked_key(sim);
  SIM_CHECK(sim, key == NULL, "%s is unavailable although the store was idle when the daemon ended",
            key);
  faults->idle_run = 0;
}

void sim_faults_restart_without(Sim *sim) {
  while (!sim_is_healthy(sim)) /* A scrub may have started in the meantime. */
    sim_run_for(sim, SIM_MS);
  const guint how = sim_random_below(rng(sim), 3);
  if (how == 0)
    sim_faults_shut_down(sim);
  else if (how == 1)
    sim_faults_kill_daemon(sim);
  else
    sim_faults_lose_power(sim);
  while (sim->coordinator != NULL)
    sim_run_for(sim, 1);
  SIM_CHECK(sim, sim->faults->idle_run != 0, "the store was not idle when its daemon ended");
  lose_some(sim);
}
