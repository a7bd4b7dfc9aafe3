/* faults_heal.c - ends the faults of nodes and restarts broken nodes until the store is healthy
 * again. */
#include "faults_private.h"

#include "cluster/engine_status.h"
#include "tests/sim/checks/check.h"

/* Interval at which broken nodes are checked and restarted. */
#define RESTART_INTERVAL_US (200 * SIM_MS)

static void request_over(QfsRequest *request, gpointer unused) {
  qfs_request_free(request);
}

void sim_faults_ask_node_then(Sim *sim, guint node, QfsNodeAction action, QfsRequestDone done,
                              gpointer data) {
  if (sim->coordinator == NULL)
    return;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_NODE, NULL, done, data);
  request->node.index = node;
  request->node.action = action;
  sim->evictions_at_start +=
      action == QFS_NODE_EVICT && !qfs_coordinator_is_serving(sim->coordinator);
  qfs_coordinator_submit(sim->coordinator, request);
}

void sim_faults_ask_node(Sim *sim, guint node, QfsNodeAction action) {
  sim_faults_ask_node_then(sim, node, action, request_over, NULL);
}

static QfsNodeSet closed_nodes(const Sim *sim) {
  QfsNodeSet closed = 0;
  for (guint i = 1; i <= sim->config.nodes; i++) {
    QfsNodeState state = qfs_coordinator_node_state(sim->coordinator, i);
    if (state == QFS_NODE_STATE_DOWN || state == QFS_NODE_STATE_CRASHED ||
        state == QFS_NODE_STATE_FAILED || state == QFS_NODE_STATE_EVICTED)
      closed |= QFS_NODE_BIT(i);
  }
  return closed;
}

/* Checks that a node that has just become in sync has all of its data. A node with a faulty link
 * is skipped, because writes may reach it much later. */
static void check_recovered_nodes(Sim *sim, guint node, gboolean is_in_sync) {
  const SimLink *to = &sim->node[node].to;
  gboolean good = !to->cut && to->loss_percent == 0 && to->delay_us == 0;
  gboolean in_sync = is_in_sync && sim->node[node].node != NULL && sim_daemon_is_up(sim);
  if (in_sync && !sim->faults->was_in_sync[node] && good)
    sim_check_caught_up(sim, node);
  sim->faults->was_in_sync[node] = in_sync;
}

void sim_faults_restart_nodes(Sim *sim, gpointer unused) {
  SimFaults *faults = sim->faults;
  sim_faults_check_idle_restart(sim);
  sim->lost_cache = sim_daemon_owed_nodes(sim) & qfs_node_set_all(sim->config.nodes);
  if (sim->coordinator != NULL && !sim->closing) {
    const QfsNodeSet in_sync = qfs_coordinator_in_sync(sim->coordinator),
                     closed = closed_nodes(sim);
    faults->broken &= qfs_node_set_all(sim->config.nodes);
    for (guint i = 1; i <= sim->config.nodes; i++) {
      check_recovered_nodes(sim, i, qfs_node_set_has(in_sync, i));
      if (qfs_node_set_has(faults->held, i))
        continue;
      if (qfs_node_set_has(closed, i))
        sim_faults_ask_node(sim, i, QFS_NODE_UP);
      else if (qfs_node_set_has(in_sync, i) && sim->node[i].node != NULL && !sim->disk[i].corrupt &&
               !sim_disk_has_bad_rows(&sim->disk[i]) &&
               g_hash_table_size(sim->disk[i].planted) == 0) {
        faults->broken &= ~QFS_NODE_BIT(i);
        sim->disk[i].lost = sim->disk[i].fresh = FALSE;
      }
      if (faults->active && sim_random_percent(rng(sim), 4))
        sim_disk_keep_copy(&sim->disk[i]);
    }
  }
  sim_after(sim, RESTART_INTERVAL_US, sim_faults_restart_nodes, NULL);
}

/* ---- Ending faults ---- */

void sim_faults_heal_node(Sim *sim, guint number) {
  SimNode *node = &sim->node[number];
  SimDisk *disk = &sim->disk[number];
  SIM_TRACE(sim, "fault of node %u is over", number);
  sim->faults->held &= ~QFS_NODE_BIT(number);
  node->to = (SimLink){.last_us = node->to.last_us};
  node->from = (SimLink){.last_us = node->from.last_us};
  sim_disk_heal(disk);
}

typedef struct {
  guint node;
  guint64 id;
} Heal;

/* Randomly chooses another node to be unavailable at the restart at which `node` returns.
 * Returns 0 for none. */
static guint another_node(Sim *sim, guint node) {
  guint other = 1 + sim_random_below(rng(sim), sim->config.nodes);
  return other != node && sim_random_percent(rng(sim), 50) ? other : 0;
}

static void on_heal(Sim *sim, gpointer data) {
  Heal *heal = data;
  SimFaults *faults = sim->faults;
  if (faults->heal_id[heal->node] == heal->id) {
    sim_faults_heal_node(sim, heal->node);
    if (faults->active && faults->returns_at_restart[heal->node])
      sim_faults_end_daemon(sim, another_node(sim, heal->node));
    faults->returns_at_restart[heal->node] = FALSE;
  }
  g_free(heal);
}

void sim_faults_heal_later(Sim *sim, guint node) {
  Heal *heal = g_new(Heal, 1);
  *heal = (Heal){.node = node, .id = ++sim->faults->heal_id[node]};
  gint64 us = sim_random_spread(rng(sim), 20 * SIM_MS, 8 * SIM_SECOND);
  sim_after(sim, us, on_heal, heal);
}

/* ---- Testing whether the store is healthy ---- */

/* Returns TRUE if the node is closed or has failed, even if the coordinator does not know this
 * yet. */
static gboolean has_failed(const SimNode *node) {
  return node->node == NULL || qfs_node_meta(node->node) == NULL;
}

static gboolean are_healthy(Sim *sim, QfsNodeSet nodes) {
  /* A daemon that has not yet been given the desired N and K may be idle at the previous size. */
  if (!sim_daemon_is_up(sim) || sim->asked_in != sim->run ||
      !qfs_coordinator_is_quiet(sim->coordinator))
    return FALSE;
  const QfsNodeSet in_sync = qfs_coordinator_in_sync(sim->coordinator);
  for (guint i = 1; i <= sim->config.nodes; i++)
    if (qfs_node_set_has(nodes, i) &&
        (!qfs_node_set_has(in_sync, i) || sim->disk[i].lost || has_failed(&sim->node[i])))
      return FALSE;
  return TRUE;
}

gboolean sim_is_healthy(Sim *sim) {
  return are_healthy(sim, qfs_node_set_all(sim->nodes_n));
}

gboolean sim_has_quorum(Sim *sim) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(sim->coordinator, status);
  const gboolean quorum = status->quorum;
  qfs_engine_status_free(status);
  return quorum;
}

gboolean sim_is_healthy_except_faulty(Sim *sim) {
  return are_healthy(sim, qfs_node_set_all(sim->nodes_n) & ~sim->faults->held);
}
