/* faults_busy.c - simulates an overloaded machine, on which all nodes are slow for some seconds.
 *
 * The fault occurs only in some seeds. It has its own random generator, so that it does not
 * alter the other seeds.
 */
#include "faults_private.h"

#define SEEDS_PER_BUSY 20

static void on_busy(Sim *sim, gpointer unused);

static void on_idle(Sim *sim, gpointer unused) {
  SimFaults *faults = sim->faults;
  for (guint i = 1; i <= sim->nodes_all; i++)
    sim->node[i].busy_us = 0;
  if (faults->active)
    sim_after(sim, sim_random_spread(&faults->busy_rng, 100 * SIM_MS, 8 * SIM_SECOND), on_busy,
              NULL);
}

/* Partitions one node from the coordinator. Detecting this and continuing without the node is
 * especially slow on an overloaded machine. */
static void cut_off_one(Sim *sim) {
  const guint number = sim->coordinator != NULL ? sim_faults_pick_node(sim) : 0;
  if (number == 0)
    return;
  SIM_TRACE(sim, "fault: %s at node %u", sim_fault_name(FAULT_PARTITION), number);
  sim_faults_count(sim, FAULT_PARTITION);
  sim_faults_break_node(sim, FAULT_PARTITION, number);
  sim_faults_heal_later(sim, number);
}

static void on_busy(Sim *sim, gpointer unused) {
  SimFaults *faults = sim->faults;
  if (!faults->active)
    return;
  SIM_TRACE(sim, "fault: %s", sim_fault_name(FAULT_BUSY));
  sim_faults_count(sim, FAULT_BUSY);
  const gint64 most_us = sim_random_range(&faults->busy_rng, 50 * SIM_MS, 700 * SIM_MS);
  for (guint i = 1; i <= sim->nodes_all; i++)
    sim->node[i].busy_us = sim_random_range(&faults->busy_rng, most_us / 2, most_us);
  while (sim_random_percent(&faults->busy_rng, 60))
    cut_off_one(sim);
  const gint64 span_us = sim_random_spread(&faults->busy_rng, 500 * SIM_MS, 8 * SIM_SECOND);
  sim->slow_until_us = sim->now_us + span_us;
  sim_after(sim, span_us, on_idle, NULL);
}

void sim_faults_busy_start(Sim *sim) {
  const guint64 mixed = sim_mix(sim->options.seed + 1);
  if (mixed % SEEDS_PER_BUSY != 0 || sim->faults->busy_rng.state != 0)
    return;
  sim->faults->busy_rng.state = mixed;
  sim_after(sim, sim_random_spread(&sim->faults->busy_rng, 100 * SIM_MS, 8 * SIM_SECOND), on_busy,
            NULL);
}

void sim_faults_busy_stop(Sim *sim) {
  for (guint i = 1; i <= sim->nodes_all; i++)
    sim->node[i].busy_us = 0;
}
