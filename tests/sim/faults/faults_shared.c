/* faults_shared.c - faults of a disk that several or all nodes share, while the daemon keeps running.
 *
 * The disk loses nothing that was synced, so these faults are outside the fault budget (S141). The
 * coordinator still has the other writes, and therefore no acknowledged write may be lost either.
 * Only if the daemon ends before those writes are durable again do the checks treat the fault as a
 * power failure (daemon.c).
 */
#include "faults_private.h"

typedef enum {
  SHARED_VANISHES,            /* The nodes end, and the disk is mounted again without its cache. */
  SHARED_FAILS_THEN_VANISHES, /* Writes and syncs fail first. */
  SHARED_HANGS_THEN_VANISHES,
  SHARED_FILLS_THEN_VANISHES,
  SHARED_FAILS, /* Writes and syncs fail for a while. A failed sync drops data, but may leave it cached. */
  SHARED_FILLS,
  SHARED_KINDS,
} SharedKind;

static void begin(Sim *sim, SharedKind kind, guint number, gint64 length_us) {
  SimDisk *disk = &sim->disk[number];
  SimNode *node = &sim->node[number];
  if (kind == SHARED_HANGS_THEN_VANISHES) {
    node->hangs_until_us = MAX(node->hangs_until_us, sim->now_us + length_us);
    sim->hung_until_us = MAX(sim->hung_until_us, node->hangs_until_us);
  } else if (kind == SHARED_FILLS || kind == SHARED_FILLS_THEN_VANISHES) {
    disk->full = TRUE;
    if (disk->volume != NULL)
      disk->volume->full = TRUE;
  } else if (kind != SHARED_VANISHES && disk->volume == NULL) {
    disk->fail_in = (guint)sim_random_spread(rng(sim), 1, 20);
  } else if (kind != SHARED_VANISHES) {
    disk->volume->lossless_sync_failure = FALSE;
    disk->volume->stay = TRUE;
    disk->volume->fail_in = (guint)sim_random_spread(rng(sim), 1, 40);
  }
}

static void on_vanishes(Sim *sim, gpointer data) {
  const guint number = GPOINTER_TO_UINT(data);
  SimDisk *disk = &sim->disk[number];
  sim_node_crash(sim, number, "injected: the disk has vanished");
  if (sim->faults->loses_whole_cache && disk->mem != NULL)
    mem_disk_lose_power(disk->mem, 0);
  else
    sim_disk_lose_power(disk);
  disk->absent = TRUE;
  sim_daemon_note_lost_cache(sim, number);
}

static void on_returns(Sim *sim, gpointer data) {
  const guint number = GPOINTER_TO_UINT(data);
  SIM_TRACE(sim, "the shared disk is back for node %u", number);
  sim->faults->on_failed_disk &= ~QFS_NODE_BIT(number);
  if (sim->sqlite && sim->coordinator != NULL) /* A failed sync may have dropped writes. */
    sim_daemon_note_lost_cache(sim, number);
  if (sim_faults_holds(sim, number))
    return; /* The end of the node's own fault ends this one too. */
  sim_disk_heal(&sim->disk[number]);
  if (number <= sim->config.nodes && !sim->node[number].started && sim_random_percent(rng(sim), 50))
    sim_faults_ask_node(sim, number, QFS_NODE_UP);
}

/* Returns the time over which the nodes notice an event. */
static gint64 draw_spread_us(Sim *sim) {
  return sim_random_percent(rng(sim), 40) ? 0 : sim_random_spread(rng(sim), 10, 500 * SIM_MS);
}

void sim_faults_fail_shared_disk(Sim *sim) {
  /* A daemon that is still starting does not have the writes of its predecessor. */
  if (sim->faults->on_failed_disk != 0 || sim->coordinator == NULL ||
      !qfs_coordinator_is_serving(sim->coordinator))
    return;
  const SharedKind kind =
      sim_random_percent(rng(sim), 40) ? SHARED_VANISHES : sim_random_below(rng(sim), SHARED_KINDS);
  const guint share = sim_random_percent(rng(sim), 65) ? 100 : 50;
  const gint64 lead_us =
      kind == SHARED_VANISHES ? 0 : sim_random_spread(rng(sim), SIM_MS, 3 * SIM_SECOND);
  const gint64 leave_us = draw_spread_us(sim), return_us = draw_spread_us(sim);
  const gint64 back_us = lead_us + leave_us + sim_random_spread(rng(sim), SIM_MS, SIM_SECOND);
  SIM_TRACE(sim, "fault: %s, kind %d, %u %% of the nodes", sim_fault_name(FAULT_SHARED_DISK), kind,
            share);
  sim_faults_count(sim, FAULT_SHARED_DISK);
  /* The kernel writes back after many seconds, so a real disk usually has none of the recent writes. */
  sim->faults->loses_whole_cache = sim_random_percent(rng(sim), 50);
  for (guint i = 1; i <= sim->nodes_all; i++) {
    if (!sim_random_percent(rng(sim), share))
      continue;
    sim->faults->on_failed_disk |= QFS_NODE_BIT(i);
    begin(sim, kind, i, lead_us + leave_us + 1);
    if (kind < SHARED_FAILS)
      sim_after_in_run(sim, lead_us + sim_random_range(rng(sim), 0, leave_us), on_vanishes,
                       GUINT_TO_POINTER(i), NULL);
    if (kind == SHARED_FAILS || kind == SHARED_FAILS_THEN_VANISHES)
      sim_daemon_note_lost_cache(sim, i);
    sim_after(sim, back_us + sim_random_range(rng(sim), 0, return_us), on_returns,
              GUINT_TO_POINTER(i));
  }
}

gboolean sim_faults_shared_disk_works(Sim *sim) {
  return sim->faults->on_failed_disk == 0;
}
