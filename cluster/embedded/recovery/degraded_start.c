/* degraded_start.c - recovers with the help of nodes that are not in sync, when too few in-sync
 * nodes are available.
 *
 * Suppose that nodes 4 and 5 go down, and the store continues on nodes 1 to 3. The daemon crashes,
 * and at the next start nodes 1 and 2 are missing, while 4 and 5 are back. A majority is up, but
 * only node 3 is in sync. An old key whose replicas are nodes 1, 4 and 5 can then be found only on
 * nodes that are behind.
 *
 * In this situation some keys have no complete replica in the in-sync set (qfs_view_allows).
 * However, every acknowledged version has always been on at least a write quorum. Some available
 * node therefore has it if fewer than a write quorum of all nodes are missing, or if all missing
 * nodes were evicted. A straggler, which is a node that has left the in-sync set, has the
 * versions that were durable when it left. Later versions are found by scanning.
 *
 * Recovery then scans above the lowest mark at which a node left instead of above the
 * durable mark, and completes those writes on the in-sync nodes. Afterwards the in-sync nodes
 * have everything that the stragglers missed, the stragglers catch up as usual, and a view with
 * both becomes possible. The cost is proportional to the number of missed writes.
 *
 * If the in-sync set is smaller than a write quorum, only its members can prove by their marks
 * that they have all durable writes; a straggler that also had them may since have been replaced
 * by an outdated copy. At least one member of the in-sync set must then be available.
 *
 * - The lowest mark: The lowest mark also covers nodes that are still unavailable. The members
 *   then have everything that such a node missed, whatever the in-sync sets were in between.
 * - Provisional members: A straggler joins no in-sync set before it has caught up, so a crash
 *   leaves the same state as before. If no member is left, one straggler has to start
 *   nevertheless. Its view marks it as provisional (QFS_MARK_INCOMPLETE) until the recovered
 *   writes are durable, and a later start does not count it as a member. That view also records
 *   that any write quorum may have versions that no other node has, and its durable mark is no
 *   higher than the lowest mark.
 * - Discarded rows: A straggler may have a row that an earlier recovery discarded (batches.c),
 *   and whose sequence number makes it look durable. Up to the mark at which the straggler left,
 *   the row really is durable. Above that mark it is not needed: the earlier recovery found and
 *   renumbered every acknowledged write that was not yet durable on all K replicas. A discarded
 *   version may have replaced a durable one on fewer than a write quorum of those replicas, and
 *   other replicas may be missing. As long as one of the K is left, ignoring discarded rows loses
 *   nothing. Otherwise (K is even, or nodes were evicted) a discarded row may be the last copy.
 *   This is decided per key, because later writes may have built on the key: it is possible if
 *   the nodes with discarded rows and the missing nodes together number K, and no row of a later
 *   run is found. After an eviction one discarded row is enough, because the version may have
 *   been on fewer than K nodes. Snapshots and removed directories rely on the absence of a
 *   discarded row, so it is revived only if all missing nodes were evicted, and then with its
 *   whole transaction. Otherwise the recovery stops before it writes a row, which is as safe as a
 *   crash, and waits for the missing nodes.
 * - Missing replicas: A durable write is on all K replicas, so all but one of them may be
 *   missing. Any other acknowledged write is on a write quorum of the nodes that have been in
 *   sync since the durable mark. There is no such write while the idle marker holds (the rule on
 *   idle markers in idle.c).
 * - New nodes: A node that is still being added votes, but cannot keep an intent for too few
 *   members as a straggler does (batches.c). A transaction that they complete would then depend
 *   on one disk. Recovery therefore needs a write quorum of other nodes, as it did before the
 *   store grew.
 */
#include "cluster/embedded/recovery/degraded_start.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/membership/idle.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/recovery/catchup.h"
#include "cluster/embedded/recovery/recovery.h"
#include "cluster/embedded/replication/sync_round.h"

static gboolean is_plain(guint64 mark) {
  return mark < QFS_MARK_INCOMPLETE;
}

static QfsNodeSet named_in_sync(const QfsCoordinator *c) {
  return qfs_peers_intact(c) & c->view.in_sync;
}

static gboolean is_provisional(const QfsCoordinator *c) {
  return qfs_node_set_count(c->view.in_sync) == 1 &&
         (c->view.left_mark[qfs_node_set_first(c->view.in_sync) - 1] & QFS_MARK_INCOMPLETE) != 0;
}

/* Returns TRUE if some nodes are still being added or rebuilt, a node of the base set is missing,
 * and the other nodes that respond or are evicted are fewer than a write quorum (the rule on new
 * nodes). */
static gboolean awaits_filled_nodes(const QfsCoordinator *c) {
  const QfsNodeSet filled = qfs_view_data_nodes(c),
                   present = filled & (qfs_peers_alive(c) | qfs_evicted(c));
  return (qfs_view_all(c) & ~filled) != 0 && (c->view.base & ~present) != 0 &&
         qfs_node_set_count(present) < qfs_write_quorum(qfs_replicas(c));
}

QfsNodeSet qfs_members_present(const QfsCoordinator *c) {
  return is_provisional(c) || awaits_filled_nodes(c) ? 0 : named_in_sync(c);
}

static QfsNodeSet stragglers(const QfsCoordinator *c) {
  QfsNodeSet set = qfs_peers_intact(c) & c->view.base & ~c->view.in_sync;
  QFS_FOR_EACH_NODE (node, set)
    if (!is_plain(c->view.left_mark[node - 1]))
      set &= ~QFS_NODE_BIT(node);
  return set;
}

guint64 qfs_degraded_start_from(const QfsCoordinator *c) {
  guint64 from = c->durable_mark;
  for (guint i = 1; i <= qfs_view_nodes(c); i++)
    if (!qfs_node_set_has(c->view.in_sync, i) && is_plain(c->view.left_mark[i - 1]))
      from = MIN(from, c->view.left_mark[i - 1]);
  return from;
}

gboolean qfs_was_durable_when_left(const QfsCoordinator *c, guint node, guint64 seq) {
  const guint64 mark = c->view.left_mark[node - 1] & ~QFS_MARK_INCOMPLETE;
  return is_plain(mark) && seq <= mark;
}

/* Returns the nodes that may have been sent writes that are not yet durable. */
static QfsNodeSet recent_members(const QfsCoordinator *c) {
  QfsNodeSet set = c->view.in_sync;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    set |= qfs_view_non_durable_set(c, i).nodes;
  return set;
}

/* Returns the nodes that may have data that no other node has. A node that has never been in sync
 * since all keys were last placed cannot have such data. */
static QfsNodeSet nodes_with_data(const QfsCoordinator *c) {
  return qfs_view_all(c) & (c->view.base | recent_members(c));
}

/* Returns the nodes of nodes_with_data() that are unavailable or damaged. */
static QfsNodeSet missing_nodes(const QfsCoordinator *c) {
  return nodes_with_data(c) & ~qfs_peers_intact(c);
}

gboolean qfs_degraded_start_is_possible(const QfsCoordinator *c, QfsNodeSet nodes) {
  gboolean helped = qfs_has_started(c) && !qfs_recovery_has_unscanned_node(c) &&
                    qfs_catchup_may_complete(c, nodes);
  if (helped || !qfs_view_allows(c, (named_in_sync(c) | stragglers(c)) & nodes))
    return FALSE;
  const QfsNodeSet missing = nodes_with_data(c) & ~(qfs_peers_intact(c) & nodes);
  const guint replicas = qfs_replicas(c), recent = qfs_node_set_count(missing & recent_members(c));
  gboolean has_member = (qfs_members_present(c) & nodes) != 0;
  /* A durable write is on all K replicas, so fewer than K nodes may be missing. Any other
   * acknowledged write is on a write quorum of the recently in-sync nodes, so fewer than a write
   * quorum of those may be missing, unless the store is idle (the rule on missing replicas). */
  const gboolean has_durable_writes = qfs_node_set_count(missing) < replicas;
  const gboolean is_idle = qfs_idle_marker_holds(c);
  const gboolean has_recent_writes = recent < qfs_write_quorum(replicas) || is_idle;
  return qfs_all_evicted(c, missing) || (missing != c->work->recovery.lacked && has_member &&
                                         has_durable_writes && has_recent_writes);
}

gboolean qfs_can_recover_with(const QfsCoordinator *c, QfsNodeSet nodes) {
  return qfs_view_allows(c, qfs_members_present(c) & nodes) || qfs_catchup_may_complete(c, nodes) ||
         qfs_degraded_start_is_possible(c, nodes);
}

QfsNodeSet qfs_degraded_start_lacks(const QfsCoordinator *c) {
  const QfsNodeSet missing = missing_nodes(c);
  return qfs_all_evicted(c, missing) ? 0 : missing;
}

guint qfs_degraded_start_discarded_needed(const QfsCoordinator *c) {
  const guint replicas = qfs_replicas(c), missing = qfs_node_set_count(missing_nodes(c));
  /* Discarded rows can be ruled out only if a member is present. An earlier recovery gave the
   * acknowledged writes new sequence numbers only on its members, which may have been fewer than a
   * write quorum. On other nodes, those writes look discarded. */
  const gboolean has_member = qfs_members_present(c) != 0;
  if (has_member && missing + qfs_write_quorum(replicas) <= replicas)
    return 0;
  return qfs_evicted(c) != 0 ? 1 : replicas - missing;
}

/* Returns a set that contains only the node of `nodes` that left the in-sync set last. */
static QfsNodeSet latest(const QfsCoordinator *c, QfsNodeSet nodes) {
  g_assert(nodes != 0);
  guint best = 0;
  QFS_FOR_EACH_NODE (node, nodes)
    if (best == 0 || c->view.left_mark[node - 1] > c->view.left_mark[best - 1])
      best = node;
  return QFS_NODE_BIT(best);
}

QfsNodeSet qfs_degraded_start_begin(QfsCoordinator *c, QfsNodeSet members) {
  if (members != 0)
    return members;
  qfs_sync_round_resume_from(c, qfs_degraded_start_from(c));
  qfs_view_suspect_all(c);
  return named_in_sync(c) != 0 ? named_in_sync(c) : latest(c, stragglers(c));
}

/* ---- Reporting the nodes that the store is waiting for ---- */

static gboolean is_any_node_opening(const QfsCoordinator *c) {
  gint64 since_us = qfs_now_us(c) - (gint64)c->config.timeout_ms * 1000;
  for (guint i = 1; i <= c->n_peers; i++)
    if (c->peer[i].state == PEER_OPENING && c->peer[i].opening_since_us > since_us)
      return TRUE;
  return FALSE;
}

/* Returns the nodes that have not reported a usable cluster view (membership record). Startup
 * can choose a view only after a majority has reported one. */
static QfsNodeSet silent_about_view(const QfsCoordinator *c) {
  QfsNodeSet set = qfs_node_set_all(c->n_peers) & ~qfs_peers_intact(c);
  for (guint i = 1; i <= c->n_peers; i++)
    if (!c->peer[i].meta.has_view)
      set |= QFS_NODE_BIT(i);
  return set;
}

QfsNodeSet qfs_awaited_nodes(const QfsCoordinator *c) {
  QfsNodeSet wanted = 0;
  if (c->closing || c->failure != NULL || c->recovery != NULL)
    return 0;
  if (c->view_state->is_known && qfs_has_blocked_keys(c))
    wanted = qfs_view_blocking_nodes(c) & ~qfs_peers_intact(c) & ~qfs_evicted(c);
  /* A node that has returned without its data is not rebuilt while an undecided key awaits it. */
  wanted |= c->undecided->awaited & qfs_peers_alive(c) & ~qfs_peers_intact(c) & ~qfs_evicted(c);
  for (guint i = 1; i <= c->n_peers; i++)
    wanted |= qfs_catchup_waits_for(c, &c->peer[i]);
  if (wanted != 0 || is_any_node_opening(c))
    return wanted;
  if (!c->view_state->is_known)
    wanted = silent_about_view(c);
  else if (qfs_can_recover_with(c, qfs_peers_alive(c)))
    return 0;
  else
    wanted = missing_nodes(c);
  return wanted & ~qfs_evicted(c);
}

char *qfs_waits_for_text(const QfsCoordinator *c) {
  QfsNodeSet nodes = qfs_awaited_nodes(c);
  if (nodes == 0)
    return NULL;
  GString *text = g_string_new(qfs_node_set_count(nodes) > 1 ? "nodes" : "node");
  QFS_FOR_EACH_NODE (node, nodes)
    g_string_append_printf(text, " %u", node);
  return g_string_free(text, FALSE);
}

void qfs_degraded_start_log_waiting(QfsCoordinator *c) {
  QfsNodeSet nodes = qfs_awaited_nodes(c);
  if (nodes == c->work->recovery.waits_logged)
    return;
  c->work->recovery.waits_logged = nodes;
  g_autofree char *text = qfs_waits_for_text(c);
  if (text != NULL)
    qfs_log(c, G_LOG_LEVEL_WARNING,
            "too many in-sync nodes are missing; waiting for %s to return with intact data", text);
}
