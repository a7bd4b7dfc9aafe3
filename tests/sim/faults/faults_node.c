/* faults_node.c - injects the faults of one node: crashes, faulty links, disk faults and
 * eviction. */
#include "faults_private.h"

#include "tests/sim/checks/check.h"
#include "triggers.h"

gboolean sim_faults_may_break(const Sim *sim, guint node) {
  const SimFaults *faults = sim->faults;
  return sim->options.unlimited || qfs_node_set_has(faults->broken, node) ||
         qfs_node_set_count(faults->broken) < sim_faults_survivable(sim);
}

static void cut_one_way(Sim *sim, SimNode *node) {
  gboolean to = sim_random_percent(rng(sim), 50);
  node->to.cut = to;
  node->from.cut = !to;
}

/* A version that is not yet durable is only guaranteed to survive the loss of W-1 replicas. In
 * addition, every node that is not in sync counts against the fault budget, whatever made it
 * fall behind. */
gboolean sim_faults_may_lose(Sim *sim, guint number) {
  guint lost = 1, behind = 1;
  if (sim->coordinator == NULL)
    return FALSE;
  const QfsNodeSet in_sync = qfs_coordinator_in_sync(sim->coordinator);
  for (guint i = 1; i <= sim->config.nodes; i++) {
    lost += i != number && sim->disk[i].lost;
    behind += i != number && !qfs_node_set_has(in_sync, i);
  }
  return lost < sim_write_quorum(sim) &&
         (sim->options.unlimited || behind <= sim_faults_survivable(sim));
}

static SimDamage damage_of(Sim *sim, FaultKind kind) {
  static const SimDamage other[] = {SIM_DAMAGE_NO_LOG, SIM_DAMAGE_NO_FILE, SIM_DAMAGE_TRUNCATE,
                                    SIM_DAMAGE_GARBAGE};
  switch (kind) {
  case FAULT_OLD_COPY:
    return SIM_DAMAGE_OLD_COPY;
  case FAULT_BIT_FLIPS:
    return SIM_DAMAGE_FLIP;
  case FAULT_DAMAGE:
    return other[sim_random_below(rng(sim), G_N_ELEMENTS(other))];
  default:
    return SIM_DAMAGE_DELETE;
  }
}

/* Returns TRUE if the node's saved copy could form a majority with nodes that know of no later
 * generation of it. No start can tell such a majority from a store that was stopped earlier. */
static gboolean copy_completes_old_majority(Sim *sim, guint number) {
  g_autofree QfsNodeMeta *meta = g_new0(QfsNodeMeta, 1);
  guint unaware = 1, nodes = sim->config.nodes;
  for (guint i = 1; i <= sim->config.nodes; i++)
    if (i != number && sim_disk_meta(&sim->disk[i], meta) && meta->has_view &&
        meta->view.generation[number - 1] <= sim->disk[number].copy_generation) {
      unaware++;
      nodes = MIN(nodes, meta->view.nodes); /* The store may have grown since. */
    }
  return unaware > nodes / 2;
}

static void damage_disk(Sim *sim, FaultKind kind, guint number) {
  sim_node_crash(sim, number, "injected: damage");
  /* The store cannot detect that a very recent copy has lost writes. It survives that as a
   * single loss. But with --unlimited other nodes may be down too, and the store could not know
   * that a key's newest version is missing, so the fault is skipped. */
  if (kind == FAULT_OLD_COPY && sim->options.unlimited &&
      (sim_disk_copy_is_recent(&sim->disk[number]) || copy_completes_old_majority(sim, number)))
    return;
  sim_disk_damage(&sim->disk[number], damage_of(sim, kind));
}

/* ---- Evicting a node ---- */

typedef struct {
  Sim *sim;
  guint node, run;
} Evict;

static void on_evicted(QfsRequest *request, gpointer data) {
  Evict *evict = data;
  SIM_TRACE(evict->sim, "evicting node %u: %s", evict->node, qfs_status_name(request->status));
  if (request->status == QFS_OK && !evict->sim->node[evict->node].started)
    evict->sim->disk[evict->node].evicted = TRUE;
  g_free(evict);
  qfs_request_free(request);
}

/* Evicts a closed node. Its disk usually keeps its data, with which the node later returns, but
 * is sometimes erased or reverted. */
static void on_evict(Sim *sim, gpointer data) {
  Evict *evict = data;
  guint number = evict->node;
  gboolean gone = sim->coordinator == NULL || sim->run != evict->run ||
                  !qfs_node_set_has(sim->faults->held, number) || sim->node[number].started;
  if (gone || !sim_faults_may_lose(sim, number)) {
    g_free(evict);
    return;
  }
  if (sim_random_percent(rng(sim), 30)) {
    /* A crash can forget the eviction, so the limit of damage_disk() applies here too. */
    const gboolean reverts = sim_random_percent(rng(sim), 50) &&
                             !(sim->options.unlimited && copy_completes_old_majority(sim, number));
    sim_disk_damage(&sim->disk[number], reverts ? SIM_DAMAGE_OLD_COPY : SIM_DAMAGE_DELETE);
  }
  sim->disk[number].lost = sim->disk[number].ever_lost = sim->disk[number].rolled_back = TRUE;
  sim_faults_ask_node_then(sim, number, QFS_NODE_EVICT, on_evicted, evict);
}

static void on_closed_to_evict(QfsRequest *request, gpointer data) {
  Evict *evict = data;
  if (request->status == QFS_OK)
    sim_after(evict->sim, sim_random_spread(rng(evict->sim), 1, 2 * SIM_SECOND), on_evict, evict);
  else
    g_free(evict);
  qfs_request_free(request);
}

static void evict_node(Sim *sim, guint number) {
  Evict *evict = g_new(Evict, 1);
  *evict = (Evict){.sim = sim, .node = number, .run = sim->run};
  sim_faults_ask_node_then(sim, number,
                           sim_random_percent(rng(sim), 70) ? QFS_NODE_CRASH : QFS_NODE_DOWN,
                           on_closed_to_evict, evict);
}

/* ---- Injecting a fault of any kind ---- */

/* Injects I/O errors into the files of a SQLite replica, where real errors would occur. */
static void fail_files(Sim *sim, guint number) {
  SimVolume *volume = sim->disk[number].volume;
  volume->lossless_sync_failure = !sim_faults_may_lose(sim, number);
  if (!volume->lossless_sync_failure)
    sim->disk[number].lost = sim->disk[number].ever_lost = sim->disk[number].rolled_back = TRUE;
  sim->disk[number].was_damaged |= !volume->lossless_sync_failure;
  volume->stay = sim_random_percent(rng(sim), 50);
  volume->fail_in = (guint)sim_random_spread(rng(sim), 1, 400);
}

static void corrupt_rows(Sim *sim, guint number) {
  guint n = 1 + sim_random_below(rng(sim), 4);
  for (guint i = 0; i < n; i++) {
    if (sim_random_percent(rng(sim), 40)) {
      sim_disk_corrupt_chunk(&sim->disk[number]);
      continue;
    }
    const SimKey *key =
        g_ptr_array_index(sim->history->keys, sim_random_below(rng(sim), sim->history->keys->len));
    sim_disk_corrupt_row(&sim->disk[number], key->name);
  }
}

void sim_faults_break_node(Sim *sim, FaultKind kind, guint number) {
  SimNode *node = &sim->node[number];
  SimDisk *disk = &sim->disk[number];
  sim->faults->broken |= QFS_NODE_BIT(number);
  sim->faults->held |= QFS_NODE_BIT(number);
  switch (kind) {
  case FAULT_CRASH:
    sim_node_crash(sim, number, "injected: crash");
    break;
  case FAULT_CRASH_REQUEST:
    sim_faults_ask_node(sim, number, QFS_NODE_CRASH);
    break;
  case FAULT_DOWN_REQUEST:
    sim_faults_ask_node(sim, number, QFS_NODE_DOWN);
    break;
  case FAULT_CRASH_AT_COMMIT:
    disk->crash_point =
        sim_random_percent(rng(sim), 50) ? SIM_CRASH_BEFORE_COMMIT : SIM_CRASH_AFTER_COMMIT;
    disk->crash_in = (guint)sim_random_spread(rng(sim), 1, 20);
    break;
  case FAULT_IO_ERROR:
    if (disk->volume != NULL && sim_random_percent(rng(sim), 80))
      fail_files(sim, number);
    else
      disk->fail_in = (guint)sim_random_spread(rng(sim), 1, 60);
    break;
  case FAULT_READ_ERROR:
    if (disk->volume != NULL)
      disk->volume->read_fail_in = (guint)sim_random_spread(rng(sim), 1, 200);
    else
      disk->read_fail_in = 1 + sim_random_below(rng(sim), 4);
    break;
  case FAULT_FULL_DISK:
    disk->full = TRUE;
    if (disk->volume != NULL)
      disk->volume->full = TRUE;
    break;
  case FAULT_PARTITION:
    node->to.cut = node->from.cut = TRUE;
    break;
  case FAULT_ONE_WAY:
    cut_one_way(sim, node);
    break;
  case FAULT_CRASH_AT_MESSAGE:
    sim_triggers_arm(sim, SIM_TRIGGER_CRASH);
    break;
  case FAULT_SLOW:
    node->to.delay_us = sim_random_spread(rng(sim), SIM_MS, 4 * SIM_SECOND);
    node->from.delay_us = sim_random_percent(rng(sim), 50) ? 0 : node->to.delay_us;
    break;
  case FAULT_LOSSY_NODE:
    node->to.loss_percent = sim_random_below(rng(sim), 60);
    node->from.loss_percent = sim_random_below(rng(sim), 60);
    break;
  case FAULT_BAD_ROWS:
    corrupt_rows(sim, number);
    break;
  case FAULT_DISK_LOST:
  case FAULT_OLD_COPY:
  case FAULT_BIT_FLIPS:
  case FAULT_DAMAGE:
    damage_disk(sim, kind, number);
    break;
  case FAULT_EVICT:
    evict_node(sim, number);
    break;
  default:
    g_assert_not_reached();
  }
}

guint sim_faults_pick_node(Sim *sim) {
  SimFaults *faults = sim->faults;
  faults->broken &= qfs_node_set_all(sim->config.nodes);
  gboolean more =
      sim->options.unlimited || qfs_node_set_count(faults->broken) < sim_faults_survivable(sim);
  QfsNodeSet among = more ? qfs_node_set_all(sim->config.nodes) : faults->broken;
  guint n = qfs_node_set_count(among);
  if (n == 0)
    return 0;
  guint skip = sim_random_below(rng(sim), n);
  for (guint i = 1; i <= sim->config.nodes; i++)
    if (qfs_node_set_has(among, i) && skip-- == 0)
      return i;
  g_assert_not_reached();
}
