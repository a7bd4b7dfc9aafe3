/* faults_outage.c - makes reads fail on all disks at once, as when a shared disk is away for a moment.
 * The disks lose nothing, so neither may the store. */
#include "faults_private.h"

#include "tests/sim/checks/check.h"

#define OUTAGE_MAX_US (19 * SIM_SECOND)

gint64 sim_faults_begin_read_outage(Sim *sim) {
  static const guint shares[] = {0, 3, 10, 30, 100};
  const gint64 length_us = sim_random_spread(rng(sim), 20 * SIM_MS, OUTAGE_MAX_US);
  SimOutage outage = {.now_us = &sim->now_us, .until_us = sim->now_us + length_us};
  outage.seed = sim_random_u64(rng(sim));
  outage.page_percent = shares[sim_random_below(rng(sim), G_N_ELEMENTS(shares))];
  outage.chunk_percent = outage.page_percent == 0 || sim_random_percent(rng(sim), 50) ? 100 : 0;
  SIM_TRACE(sim,
            "fault: read outage of %" G_GINT64_FORMAT
            " us, for %u %% of the pages and %u %% of the chunks",
            length_us, outage.page_percent, outage.chunk_percent);
  sim_faults_count(sim, FAULT_READ_OUTAGE);
  sim_vfs_set_outage(outage);
  sim->has_read_outage = TRUE;
  return length_us;
}

void sim_faults_end_read_outage(Sim *sim) {
  sim_vfs_set_outage((SimOutage){0});
  sim->has_read_outage = FALSE;
  for (guint i = 1; i <= sim->nodes_n; i++)
    SIM_CHECK(sim, sim_disk_count_placeholders(&sim->disk[i]) == 0,
              "node %u has given up rows that it could not read for a while", i);
}
