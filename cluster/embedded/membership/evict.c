/* evict.c - handles the operator's declaration that a node's replica is permanently lost.
 *
 * The operator accepts the loss of data that only an evicted node had, so nothing waits for that
 * node any more. A key whose newest version may be on missing nodes stays blocked only while one
 * of them is not evicted. The in-sync set may shrink without the node, and tombstones are
 * collected without it. The view records the eviction (QFS_MARK_EVICTED), and the node's replica
 * is wiped before it rejoins, whatever it contains by then. Without a majority, the eviction
 * takes effect at once in memory and is stored with the next view.
 *
 * An eviction that may destroy the last copy of some data must be forced. The refusal estimates how
 * much data that is.
 *
 * If K or more nodes are evicted, some keys have lost all their replicas. The surviving nodes
 * then take over (rebalance.c) before any node may rejoin. Such a key keeps the newest version
 * that the survivors happen to have, or disappears. A value that has lost all replicas of its
 * chunks is removed, because it would otherwise read as holes. The scrub that follows recreates
 * lost directories (lost_directories.c).
 *
 * Invariants:
 * - An evicted node joins no in-sync set until it has been wiped and has caught up.
 * - Missing nodes: The store still waits for the data that a missing node may have, unless that
 *   node is evicted. That includes a newer view, so an evicted node does not vote in its place.
 */
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/membership/view.h"

static void mark_evicted(QfsPeer *peer) {
  peer->evicted = TRUE;
  if (!qfs_peer_needs_rebuild(peer))
    peer->rebuild = REBUILD_WANTED;
}

#define FILES_OF_DAMAGED_NODES "the last copy of files that a damaged node has lost"

static gboolean is_recorded(const QfsCoordinator *c, guint node) {
  return qfs_node_set_has(c->view.in_sync, node) || node > qfs_view_nodes(c) ||
         c->view.left_mark[node - 1] == QFS_MARK_EVICTED;
}

gboolean qfs_evictions_are_recorded(const QfsCoordinator *c) {
  QFS_FOR_EACH_NODE (node, qfs_evicted(c))
    if (!is_recorded(c, node))
      return FALSE;
  return TRUE;
}

/* ---- Determining what is lost ---- */

gboolean qfs_has_lost_keys(const QfsCoordinator *c) {
  guint replica_set = MIN(qfs_replicas(c), qfs_node_set_count(c->view.base));
  return replica_set > 0 && qfs_node_set_count(c->view.base & qfs_evicted(c)) >= replica_set;
}

gboolean qfs_is_lost(const QfsCoordinator *c, guint64 hash) {
  QfsNodeSet replica_set = qfs_placement_replica_set(hash, c->view.base, qfs_replicas(c));
  return replica_set != 0 && qfs_all_evicted(c, replica_set);
}

/* Returns TRUE if evicted nodes alone may have formed the write quorum of a write that was
 * acknowledged but not yet durable. */
static gboolean has_lost_writes(const QfsCoordinator *c) {
  for (guint i = 0; i < c->view.n_non_durable_sets; i++) {
    const QfsViewSet set = qfs_view_non_durable_set(c, i);
    if (qfs_node_set_count(set.nodes & ~c->work->recovery.seen & qfs_evicted(c)) >=
        qfs_write_quorum(set.replicas))
      return TRUE;
  }
  return FALSE;
}

/* Reports a loss if `damaged` is not empty, or if a node has been evicted since the last report.
 * Each new eviction is reported, because the operator may have dismissed the earlier report. */
void qfs_report_loss(QfsCoordinator *c, QfsNodeSet damaged) {
  const QfsNodeSet nodes = qfs_evicted(c);
  if (c->config.lost != NULL && (damaged | (nodes & ~c->losses_reported)) != 0)
    c->config.lost(nodes | damaged, c->config.lost_data);
  c->losses_reported = nodes;
}

void qfs_evict_note_view(QfsCoordinator *c) {
  if (qfs_has_lost_keys(c) || has_lost_writes(c))
    qfs_report_loss(c, 0);
}

/* Accepts the loss of keys after the surviving nodes have taken over what remains of them. Every
 * node that is out of sync is treated as evicted too, because it may have other versions of
 * these keys, which must not reappear. */
void qfs_evict_out_of_sync(QfsCoordinator *c) {
  if (!qfs_has_lost_keys(c))
    return;
  QFS_ANNOUNCE(losses_accepted, c);
  /* The run of the daemon that evicted the nodes may have ended before it could report the loss. */
  qfs_report_loss(c, 0);
  for (guint i = 1; i <= c->n_peers; i++)
    if (!qfs_node_set_has(c->view.in_sync, i) && !c->peer[i].evicted) {
      qfs_log(c, G_LOG_LEVEL_WARNING,
              "node %u will be wiped and rebuilt too, because it may have outdated versions of the "
              "lost keys",
              i);
      mark_evicted(&c->peer[i]);
    }
}

/* ---- The evict command ---- */

/* Returns TRUE if the node has the store's data, as far as is known now. Until recovery ends no
 * node is in sync, so any node that has stored a cluster view (the membership record) counts. */
static gboolean has_data(const QfsCoordinator *c, const QfsPeer *peer) {
  if (peer->evicted || qfs_peer_needs_rebuild(peer))
    return FALSE;
  if (qfs_peers_in(c, PEER_TRUSTED) != 0)
    return peer->state == PEER_TRUSTED;
  return (peer->state == PEER_KNOWN || peer->state == PEER_JOINING) && peer->meta.has_view;
}

/* Returns TRUE if the node has most of its data, but its salvage waits for other nodes. */
static gboolean is_waiting(const QfsPeer *peer) {
  return peer->awaited != 0 && !peer->evicted && !qfs_peer_needs_rebuild(peer);
}

static gboolean is_last(const QfsCoordinator *c, guint node) {
  for (guint i = 1; i <= c->n_peers; i++)
    if (i != node && (has_data(c, &c->peer[i]) || is_waiting(&c->peer[i])))
      return FALSE;
  return TRUE;
}

gboolean qfs_evict_is_in_use(const QfsCoordinator *c, const QfsPeer *peer) {
  switch (peer->state) {
  case PEER_CLOSED:
  case PEER_SUSPECT:
    return FALSE;
  case PEER_OPENING:
    return qfs_peer_is_opening(c, peer);
  case PEER_KNOWN:
  case PEER_JOINING:
    return !qfs_peer_needs_rebuild(peer) && peer->meta.has_view;
  case PEER_TRUSTED:
    return TRUE;
  }
  g_assert_not_reached();
}

/* Describes the files whose replicas are all among the nodes `away`, which are part of `placed`.
 * Keys are spread evenly, so the statistics of the other nodes give an estimate. */
static char *describe_files_on(const QfsCoordinator *c, QfsNodeSet away, QfsNodeSet placed,
                               guint replicas) {
  const guint nodes = qfs_node_set_count(placed), others = qfs_node_set_count(placed & ~away);
  if (others == 0)
    return g_strdup("all files");
  double files = 0, bytes = 0, share = (double)nodes / others / replicas;
  QFS_FOR_EACH_NODE (node, placed & ~away) {
    files += (double)c->peer[node].stats.records;
    bytes += (double)c->peer[node].stats.value_bytes;
  }
  for (guint i = 0; i < replicas; i++)
    share *= (double)(qfs_node_set_count(away) - i) / (nodes - i);
  const guint64 count = MAX((guint64)(files * share + 0.5), 1);
  g_autofree char *size = g_format_size_full((guint64)(bytes * share), G_FORMAT_SIZE_IEC_UNITS);
  return g_strdup_printf("about %" G_GUINT64_FORMAT " file%s (%s)", count, count == 1 ? "" : "s",
                         size);
}

/* Describes the writes that are not known to be durable on all their replicas. */
static char *describe_recent_writes(const QfsCoordinator *c) {
  guint64 since_ms = (guint64)c->durable_ms;
  for (guint i = 1; i <= c->n_peers && c->durable_ms == 0; i++)
    if (has_data(c, &c->peer[i]) && c->peer[i].meta.durable_mark == c->durable_mark)
      since_ms = MAX(since_ms, c->peer[i].meta.durable_ms);
  g_autoptr(GDateTime) since =
      since_ms != 0 ? g_date_time_new_from_unix_utc((gint64)(since_ms / 1000)) : NULL;
  return since != NULL ? g_date_time_format(since, "the writes since %FT%TZ, even synced ones")
                       : g_strdup("the last seconds of writes, even synced ones");
}

char *qfs_eviction_loss(const QfsCoordinator *c, const QfsPeer *peer) {
  if (peer->evicted || has_data(c, peer))
    return NULL;
  const QfsNodeSet placed = c->view_state->is_known ? c->view.base : qfs_node_set_all(c->n_peers);
  const guint replicas = c->view_state->is_known ? qfs_replicas(c) : c->config.replicas,
              copies = MIN(replicas, qfs_node_set_count(placed));
  QfsNodeSet away = 0, waiting = 0;
  for (guint i = 1; i <= c->n_peers; i++)
    if (i != peer->index && is_waiting(&c->peer[i]))
      waiting |= QFS_NODE_BIT(i);
    else if (!has_data(c, &c->peer[i]))
      away |= QFS_NODE_BIT(i);
  const char *more = waiting != 0 ? ", and " FILES_OF_DAMAGED_NODES : "";
  const char *plural = qfs_node_set_count(away) > 1 ? "s" : "";
  g_autoptr(GString) names = g_string_new(NULL);
  QFS_FOR_EACH_NODE (node, away) {
    const gboolean is_last = (away & ~qfs_node_set_all(node)) == 0;
    g_string_append_printf(names, "%s%u", names->len == 0 ? "" : is_last ? " and " : ", ", node);
  }
  if (qfs_node_set_has(placed, peer->index) && qfs_node_set_count(away & placed) >= copies) {
    g_autofree char *files = describe_files_on(c, away & placed, placed, copies);
    return g_strdup_printf("%s stored only on node%s %s%s", files, plural, names->str, more);
  }
  /* A store that does not accept writes may not have found all acknowledged writes yet. If the
   * absent nodes could form a write quorum, they may have the only copies. */
  if (!qfs_accepts_writes(c) && qfs_node_set_count(away) >= qfs_write_quorum(replicas)) {
    g_autofree char *writes = describe_recent_writes(c);
    return g_strdup_printf("%s, which may exist only on node%s %s%s", writes, plural, names->str,
                           more);
  }
  if (waiting != 0 && qfs_node_set_count(away | waiting) >=
                          (qfs_accepts_writes(c) ? copies : qfs_write_quorum(replicas)))
    return g_strdup(FILES_OF_DAMAGED_NODES);
  if (qfs_node_set_has(c->work->recovery.lacked | c->undecided->awaited, peer->index))
    return g_strdup("the last acknowledged version of files that were being written at a crash");
  const guint corrupt = qfs_damage_lost_files_on(c, peer->index);
  return corrupt == 0 ? NULL
                      : g_strdup_printf("the last intact copy of %u damaged file%s", corrupt,
                                        corrupt == 1 ? "" : "s");
}

static gboolean stays_evicted(const QfsPeer *peer) {
  return peer->evicted && peer->goal != GOAL_UP;
}

QfsStatus qfs_evict_check(const QfsCoordinator *c, const QfsPeer *peer, gboolean only_redundant,
                          char **out_sentence) {
  const guint node = peer->index;
  if (stays_evicted(peer))
    return QFS_OK;
  if (qfs_evict_is_in_use(c, peer)) {
    *out_sentence = g_strdup_printf(
        "node %u cannot be evicted while it is in use; 'quorumfs status' shows its state", node);
    return QFS_BUSY;
  }
  if (is_last(c, node)) {
    *out_sentence =
        g_strdup_printf("node %u cannot be evicted because no other node with data is up", node);
    return QFS_INVALID;
  }
  g_autofree char *loss = qfs_eviction_loss(c, peer);
  if (loss != NULL && only_redundant) {
    *out_sentence = g_strdup_printf("node %u was not evicted, because that may discard %s; bring "
                                    "the node back, or see 'quorumfs status'",
                                    node, loss);
    return QFS_BUSY;
  }
  *out_sentence = g_steal_pointer(&loss);
  return QFS_OK;
}

void qfs_evict(QfsCoordinator *c, QfsPeer *peer) {
  const guint node = peer->index;
  if (stays_evicted(peer))
    return;
  mark_evicted(peer);
  c->losses_reported &= ~QFS_NODE_BIT(node);
  qfs_log(c, G_LOG_LEVEL_WARNING,
          "node %u has been evicted: data that existed only on this node is lost, and the node "
          "will be wiped before it rejoins",
          node);
  if (qfs_has_lost_keys(c))
    qfs_log(c, G_LOG_LEVEL_WARNING,
            "some keys are lost because all nodes that stored them have been evicted");
  QFS_ANNOUNCE(node_evicted, c);
  gboolean was_blocked = qfs_has_blocked_keys(c);
  if (qfs_has_lost_keys(c) || (was_blocked && has_lost_writes(c)))
    qfs_report_loss(c, 0);
  qfs_view_update_blocked(c);
  c->work->recovery.must_repeat = c->work->recovery.must_repeat ||
                                  (qfs_has_started(c) && was_blocked && !qfs_has_blocked_keys(c));
  qfs_view_recheck_later(c);
}

/* Returns TRUE once the evicted node is closed, no recovery or check of the view is pending, and
 * the view records the eviction or there is no quorum to store a new view. A node that is marked as
 * slow need not be closed, because it cannot close while its disk hangs. */
gboolean qfs_evict_is_done(const QfsCoordinator *c, const QfsPeer *peer) {
  if ((peer->process != 0 && !peer->is_slow) || c->recheck.view || c->work->recovery.is_running)
    return FALSE;
  if (!c->view_state->is_known || !qfs_has_quorum(c))
    return TRUE;
  return c->view_state->is_stable && !qfs_node_set_has(c->view.in_sync, peer->index) &&
         is_recorded(c, peer->index);
}
