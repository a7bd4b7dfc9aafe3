/* faults_hang.c - simulates hanging disks. One, several or all nodes stay alive but handle no
 * requests for some seconds.
 *
 * The fault occurs only in some seeds. It has its own random generator, so that it does not
 * alter the other seeds. Half of the affected seeds have no other faults. In those, no request
 * may fail and the quorum must never be lost.
 */
#include "faults_private.h"

#include "tests/sim/checks/check.h"

#define SEEDS_PER_HANG 12

/* Makes a node's disk hang until `until_us`. Writes always block, but reads usually still
 * succeed, as if they were served from a cache. */
static void hang(Sim *sim, guint number, gint64 until_us) {
  SimNode *node = &sim->node[number];
  node->hangs_until_us = MAX(node->hangs_until_us, until_us);
  if (sim_random_percent(&sim->faults->hang_rng, 40))
    node->unread_until_us = node->hangs_until_us;
  sim->hung_until_us = MAX(sim->hung_until_us, node->hangs_until_us);
}

static void on_hang(Sim *sim, gpointer unused) {
  SimFaults *faults = sim->faults;
  SimRandom *rng = &faults->hang_rng;
  if (!faults->active)
    return;
  SIM_CHECK(sim, !sim_faults_only_hangs(sim) || sim_has_quorum(sim),
            "the quorum was lost although the only faults were slow disks");
  const gint64 until_us = sim->now_us + sim_random_spread(rng, 20 * SIM_MS, 12 * SIM_SECOND);
  const guint share = 10 + sim_random_below(rng, 91); /* Percentage of the disks that hang. */
  SIM_TRACE(sim, "fault: %s", sim_fault_name(FAULT_HANG));
  sim_faults_count(sim, FAULT_HANG);
  for (guint i = 1; i <= sim->nodes_all; i++)
    if (sim_random_percent(rng, share))
      hang(sim, i, until_us);
  sim_after(sim, sim_random_spread(rng, 50 * SIM_MS, 8 * SIM_SECOND), on_hang, NULL);
}

void sim_faults_hang_start(Sim *sim) {
  const guint64 mixed = sim_mix(sim->options.seed + 2);
  if (mixed % SEEDS_PER_HANG != 0 || sim->faults->hang_rng.state != 0)
    return;
  sim->faults->hang_rng.state = mixed;
  sim->faults->only_hangs = !sim->options.shared_disk && mixed / SEEDS_PER_HANG % 2 == 0;
  sim_after(sim, sim_random_spread(&sim->faults->hang_rng, 10 * SIM_MS, 1 * SIM_SECOND), on_hang,
            NULL);
}

void sim_faults_hang_stop(Sim *sim) {
  for (guint i = 1; i <= sim->nodes_all; i++)
    sim->node[i].hangs_until_us = sim->node[i].unread_until_us = 0;
}

gboolean sim_faults_only_hangs(const Sim *sim) {
  return sim->faults->active && sim->faults->only_hangs;
}
