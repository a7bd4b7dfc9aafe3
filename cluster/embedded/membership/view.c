/* view.c - answers questions about the current view and its nodes. view_change.c changes the view. */
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/undecided.h"

guint qfs_view_nodes(const QfsCoordinator *c) {
  return c->view.nodes;
}

guint qfs_replicas(const QfsCoordinator *c) {
  return c->view.replicas;
}

QfsNodeSet qfs_view_all(const QfsCoordinator *c) {
  return qfs_node_set_all(c->view.nodes);
}

static gboolean is_majority_of(guint nodes, QfsNodeSet set) {
  return nodes > 0 && qfs_node_set_count(set & qfs_node_set_all(nodes)) >= nodes / 2 + 1;
}

gboolean qfs_view_is_majority(const QfsView *view, QfsNodeSet nodes) {
  return is_majority_of(view->nodes, nodes) &&
         (view->previous_nodes == 0 || is_majority_of(view->previous_nodes, nodes));
}

/* Once a cluster view that changed the number of nodes is known to be durable, a majority of the
 * old nodes is no longer needed. Any majority that a later start contacts includes a node that
 * knows the new view. */
gboolean qfs_view_has_majority(const QfsCoordinator *c, QfsNodeSet nodes) {
  return c->view_state->is_proven ? is_majority_of(c->view.nodes, nodes)
                                  : qfs_view_is_majority(&c->view, nodes);
}

QfsNodeSet qfs_peers_in(const QfsCoordinator *c, QfsPeerState state) {
  QfsNodeSet set = 0;
  for (guint i = 1; i <= c->n_peers; i++)
    if (c->peer[i].state == state)
      set |= QFS_NODE_BIT(i);
  return set;
}

QfsNodeSet qfs_peers_alive(const QfsCoordinator *c) {
  return qfs_peers_in(c, PEER_KNOWN) | qfs_peers_in(c, PEER_JOINING) |
         qfs_peers_in(c, PEER_TRUSTED);
}

QfsNodeSet qfs_peers_intact(const QfsCoordinator *c) {
  QfsNodeSet set = qfs_peers_in(c, PEER_TRUSTED);
  for (guint i = 1; i <= c->n_peers; i++)
    if ((c->peer[i].state == PEER_KNOWN || c->peer[i].state == PEER_JOINING) &&
        !qfs_peer_needs_rebuild(&c->peer[i]))
      set |= QFS_NODE_BIT(i);
  return set;
}

QfsNodeSet qfs_replica_set(const QfsCoordinator *c, guint64 hash) {
  return qfs_placement_replica_set(hash, c->view.in_sync, qfs_replicas(c));
}

QfsNodeSet qfs_view_set_replica_set(const QfsViewSet *set, guint64 hash) {
  return qfs_placement_replica_set(hash, set->nodes, set->replicas);
}

gboolean qfs_view_set_is_covered(const QfsViewSet *set, guint64 hash, QfsNodeSet seen) {
  QfsNodeSet replica_set = qfs_view_set_replica_set(set, hash);
  guint size = qfs_node_set_count(replica_set), quorum = qfs_write_quorum(set->replicas);
  return size < quorum || qfs_node_set_count(replica_set & seen) >= size - quorum + 1;
}

gboolean qfs_view_allows(const QfsCoordinator *c, QfsNodeSet in_sync) {
  QfsNodeSet missing = c->view.base & ~in_sync;
  guint replica_set = MIN(qfs_replicas(c), qfs_node_set_count(c->view.base));
  return qfs_node_set_count(missing) < replica_set || (in_sync != 0 && qfs_all_evicted(c, missing));
}

static gboolean is_filling(guint64 mark) {
  return mark < QFS_MARK_EVICTED && (mark & QFS_MARK_FILLING(0)) != 0;
}

gboolean qfs_view_is_rebuilding(const QfsView *view, const QfsNodeMeta *meta) {
  return !qfs_node_set_has(view->in_sync, meta->node) && meta->wiped != 0 &&
         meta->node <= view->nodes &&
         view->left_mark[meta->node - 1] == QFS_MARK_FILLING(meta->wiped);
}

const char *qfs_view_rebuild_reason(const QfsView *view, const QfsNodeMeta *meta,
                                    guint64 durable_mark, gboolean *out_is_damage) {
  guint i = meta->node - 1;
  *out_is_damage = FALSE;
  if (!meta->has_view)
    return "it has no data (the node is new, or its files were lost)";
  if (meta->generation < view->generation[i]) {
    *out_is_damage = TRUE;
    return "it is an outdated copy (its generation number is too low)";
  }
  /* Expect the node to have all currently durable writes only if the cluster view stored on the
   * node itself also lists it as in sync. A view that the node never received says nothing about
   * its data. */
  gboolean member = qfs_node_set_has(view->in_sync & meta->view.in_sync, meta->node);
  gboolean named = qfs_node_set_has(view->in_sync, meta->node);
  if (!named && view->left_mark[i] == QFS_MARK_EVICTED)
    return "it was evicted";
  if (!named && (view->left_mark[i] == QFS_MARK_UNUSABLE || is_filling(view->left_mark[i])))
    return "it is incomplete";
  const guint64 expected_mark = member ? durable_mark : view->left_mark[i] & ~QFS_MARK_INCOMPLETE;
  if (meta->mark < expected_mark) {
    *out_is_damage = TRUE;
    return "it is an outdated copy (it lacks durable writes)";
  }
  return NULL;
}

/* Returns TRUE if a version acknowledged under `set` may exist only on replicas that recovery
 * has not read (those not in `seen`). Any write quorum of the replicas may have acknowledged it.
 * A version that only evicted nodes had counts as lost and is not waited for. */
static gboolean hides_from(const QfsViewSet *set, QfsNodeSet replica_set, QfsNodeSet seen,
                           QfsNodeSet evicted) {
  QfsNodeSet missing = replica_set & ~seen;
  return qfs_node_set_count(missing) >= qfs_write_quorum(set->replicas) &&
         (missing & ~evicted) != 0;
}

static gboolean hides(const QfsCoordinator *c, const QfsViewSet *set, QfsNodeSet replica_set) {
  return hides_from(set, replica_set, c->work->recovery.seen, qfs_evicted(c));
}

gboolean qfs_view_set_hides(const QfsCoordinator *c, guint i, const guint64 *hash, QfsNodeSet seen,
                            QfsNodeSet evicted) {
  const QfsViewSet set = qfs_view_non_durable_set(c, i);
  const gboolean of_key = hash != NULL && c->view.non_durable[i].nodes != 0;
  return hides_from(&set, of_key ? qfs_view_set_replica_set(&set, *hash) : set.nodes, seen,
                    evicted);
}

QfsNodeSet qfs_view_data_nodes(const QfsCoordinator *c) {
  QfsNodeSet nodes = c->view.base | c->view.in_sync;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    nodes |= c->view.non_durable[i].nodes;
  for (guint i = 1; i <= c->view.nodes; i++)
    if (c->view.left_mark[i - 1] != QFS_MARK_UNUSABLE && !is_filling(c->view.left_mark[i - 1]))
      nodes |= QFS_NODE_BIT(i);
  return nodes;
}

QfsViewSet qfs_view_non_durable_set(const QfsCoordinator *c, guint i) {
  QfsViewSet set = c->view.non_durable[i];
  if (set.nodes == 0)
    set.nodes = qfs_node_set_all(c->n_peers) & qfs_view_data_nodes(c);
  return set;
}

gboolean qfs_is_blocked(const QfsCoordinator *c, guint64 hash) {
  if (!qfs_has_blocked_keys(c))
    return FALSE;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    if (qfs_view_set_hides(c, i, &hash, c->work->recovery.seen, qfs_evicted(c)))
      return TRUE;
  return FALSE;
}

QfsNodeSet qfs_view_blocking_nodes(const QfsCoordinator *c) {
  QfsNodeSet hidden = 0;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++) {
    QfsViewSet set = qfs_view_non_durable_set(c, i);
    if (hides(c, &set, set.nodes))
      hidden |= set.nodes & ~c->work->recovery.seen;
  }
  return hidden;
}

void qfs_view_update_blocked(QfsCoordinator *c) {
  gboolean blocked = FALSE;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    blocked = blocked || qfs_view_set_hides(c, i, NULL, c->work->recovery.seen, qfs_evicted(c));
  if (qfs_has_blocked_keys(c) && !blocked)
    qfs_log(
        c, G_LOG_LEVEL_MESSAGE,
        "all keys are available again: the nodes that are up have the newest version of every key");
  else if (blocked && !qfs_has_blocked_keys(c))
    qfs_log(c, G_LOG_LEVEL_WARNING,
            "some keys are unavailable and all writes will fail, because the newest version of "
            "those keys may exist only on nodes that are not up; "
            "'quorumfs status' shows what to do");
  c->availability->is_blocked = blocked;
}

void qfs_view_add_set(QfsView *view, QfsViewSet set) {
  for (guint i = 0; i < view->n_non_durable_sets; i++)
    if (view->non_durable[i].nodes == set.nodes && view->non_durable[i].replicas == set.replicas)
      return;
  if (view->n_non_durable_sets == QFS_VIEW_SETS_MAX)
    view->non_durable[QFS_VIEW_SETS_MAX - 1] = (QfsViewSet){.nodes = 0, .replicas = view->replicas};
  else
    view->non_durable[view->n_non_durable_sets++] = set;
}

void qfs_view_add_all(QfsView *view) {
  qfs_view_add_set(view, (QfsViewSet){.nodes = 0, .replicas = view->replicas});
}

void qfs_view_suspect_all(QfsCoordinator *c) {
  qfs_view_add_all(&c->view);
}

guint64 qfs_view_max_durable_mark(const QfsCoordinator *c, QfsNodeSet in_sync) {
  guint64 durable_mark = c->durable_mark;
  QFS_FOR_EACH_NODE (node, in_sync)
    durable_mark = MAX(durable_mark, c->peer[node].meta.durable_mark);
  return durable_mark;
}

guint qfs_nodes(const QfsCoordinator *c) {
  return c->view_state->is_known ? qfs_view_nodes(c) : c->config.nodes;
}

guint64 qfs_view_validity(const QfsCoordinator *c) {
  if (!qfs_knows_all_keys(c) || (!c->view_state->is_stable && !c->proposal->is_routine))
    return 0;
  /* The multiplier is odd, so different epochs give different products. */
  const guint64 spread = G_GUINT64_CONSTANT(0x9e3779b97f4a7c15);
  return MAX(c->view_state->members_epoch * spread ^ qfs_peers_in(c, PEER_TRUSTED), 1);
}

QfsNodeSet qfs_readable_nodes(const QfsCoordinator *c, guint64 hash) {
  if (!qfs_has_started(c))
    return 0;
  return qfs_placement_replica_set(hash, c->view.base, qfs_replicas(c)) & c->view.in_sync &
         qfs_peers_in(c, PEER_TRUSTED);
}

QfsNodeSet qfs_evicted(const QfsCoordinator *c) {
  QfsNodeSet set = 0;
  for (guint i = 1; i <= c->n_peers; i++)
    if (c->peer[i].evicted)
      set |= QFS_NODE_BIT(i);
  return set;
}

QfsNodeSet qfs_evicted_closed(const QfsCoordinator *c) {
  QfsNodeSet set = 0;
  for (guint i = 1; i <= c->n_peers; i++)
    if (c->peer[i].evicted && c->peer[i].goal != GOAL_UP && c->peer[i].state == PEER_CLOSED)
      set |= QFS_NODE_BIT(i);
  return set;
}

gboolean qfs_all_evicted(const QfsCoordinator *c, QfsNodeSet missing) {
  return (missing & ~qfs_evicted(c)) == 0;
}

gboolean qfs_all_writes_durable(const QfsCoordinator *c) {
  return c->backlog.in_flight.length == 0 && c->backlog.n_durable == c->backlog.n_issued;
}

gboolean qfs_view_awaits_departed_node(const QfsCoordinator *c) {
  return (c->undecided->awaited & ~qfs_view_all(c)) != 0;
}
