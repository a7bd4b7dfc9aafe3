/* idle.c - maintains the idle marker, which lets the store start without any minority of its
 * nodes.
 *
 * A version is acknowledged when a write quorum of its K replicas has it, and durable when all
 * of them have it. If a write quorum of a key's replicas is missing at startup, those nodes
 * might have an acknowledged version that no other node has, so the key is blocked (view.c). The
 * idle marker rules this out by recording that all writes were durable.
 *
 * T1. When all writes are durable, a SYNC message gives the in-sync nodes the idle marker, the
 *     sequence number `rested`.
 * T2. Before any later write is acknowledged or shown, a WAKE message gives a majority of the
 *     nodes `woken`, the sequence number of the first new operation, which is greater than
 *     `rested`. A write that must be durable waits until a majority has `woken` on stable
 *     storage.
 * T3. Both numbers only grow, even across restarts. A recovery that reaches a majority therefore
 *     sees the greatest `woken` after which anything was acknowledged. If one of those nodes has
 *     a `rested` that is not smaller, the store was idle, and the missing nodes have no
 *     acknowledged data that the others lack.
 * T4. Each view carries both numbers, because a node with a new replica also counts towards a
 *     majority.
 * T5. While a disk is full, the store becomes idle only if it could resume writing after one
 *     more disk has filled up. In that case each remaining node would have to store `woken`.
 *
 * The first write after an idle period costs one extra message to each node, and waits for a
 * majority of the nodes.
 */
#include "cluster/replicas/coordinator_private.h"
#include "cluster/replicas/node/node.h"
#include "storage/broken.h"

#define FULL_RETRY_US (250 * 1000)

gboolean qfs_is_at_rest(const QfsCoordinator *c) {
  return !c->rest.awake && c->rest.rested != 0 && c->rest.rested_told == c->rest.rested;
}

static gboolean is_a_disk_full(const QfsCoordinator *c) {
  const guint files = MAX(qfs_coordinator_nodes(c), qfs_replicas(c));
  gboolean any = FALSE;
  for (guint i = 1; i <= c->n_peers; i++)
    any = any || qfs_node_stats_are_full(&c->peer[i].stats, files);
  return any;
}

/* While a disk is full, the idle marker is set only if a majority could still record the next
 * write after one more disk has filled up. */
gboolean qfs_may_rest(const QfsCoordinator *c) {
  const QfsNodeSet spacious = qfs_peers_alive(c) & ~c->stays_full;
  return !is_a_disk_full(c) || qfs_view_has_majority(c, spacious & (spacious - 1));
}

/* ---- Entering and leaving the idle state ---- */

static void told(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  if (reply == NULL || qfs_peer_reply_ok(c, peer, reply) || reply->status != QFS_NO_SPACE)
    return;
  /* qfs_writes_tick() resends the WAKE message to nodes that had no disk space. */
  c->writes.full_retry_us = c->env->now_us(c->env) + FULL_RETRY_US;
  qfs_wake_at(c, c->writes.full_retry_us);
}

void qfs_rest_tell_woken(QfsCoordinator *c, QfsNodeSet nodes) {
  nodes &= c->rest.awake ? qfs_peers_alive(c) &
                               ~(c->rest.wakes_durably ? c->rest.woken_synced : c->rest.woken_at)
                         : 0;
  for (; nodes != 0; nodes &= nodes - 1) {
    QfsPeer *peer = &c->peer[__builtin_ctzll(nodes) + 1];
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_WAKE, peer->index);
    message->woken = c->rest.woken;
    message->durable = c->rest.wakes_durably;
    qfs_rpc_send(c, peer, message, told, NULL);
  }
}

void qfs_rest_end(QfsCoordinator *c, gboolean durable) {
  if (c->rest.awake && (c->rest.wakes_durably || !durable))
    return;
  if (!c->rest.awake) {
    c->rest.woken = c->last_seq;
    c->rest.woken_at = c->rest.woken_synced = 0;
    g_assert(c->rest.woken > c->rest.rested);
  }
  c->rest.awake = TRUE;
  c->rest.wakes_durably = durable;
  qfs_rest_tell_woken(c, ~(QfsNodeSet)0);
}

gboolean qfs_rest_has_ended(const QfsCoordinator *c, gboolean durable) {
  return c->rest.awake &&
         (BROKEN(rest_ends_unheard) ||
          qfs_view_has_majority(c, durable && !BROKEN(rest_ends_unsynced) ? c->rest.woken_synced
                                                                          : c->rest.woken_at));
}

gboolean qfs_rest_note_reply(QfsCoordinator *c, const QfsMessage *reply) {
  if (!c->rest.awake || reply->status != QFS_OK || reply->woken != c->rest.woken)
    return FALSE;
  const gboolean had = qfs_rest_has_ended(c, FALSE), had_synced = qfs_rest_has_ended(c, TRUE);
  c->rest.woken_at |= QFS_NODE_BIT(reply->node);
  if (reply->durable)
    c->rest.woken_synced |= QFS_NODE_BIT(reply->node);
  return had != qfs_rest_has_ended(c, FALSE) || had_synced != qfs_rest_has_ended(c, TRUE);
}

void qfs_rest_forget_peer(QfsCoordinator *c, QfsPeer *peer) {
  c->rest.woken_at &= ~QFS_NODE_BIT(peer->index);
  c->rest.woken_synced &= ~QFS_NODE_BIT(peer->index);
}

gboolean qfs_rest_begin(QfsCoordinator *c) {
  if (((!qfs_is_settled(c) || c->view.n_partial_starts > 0) && !BROKEN(rest_before_settled)) ||
      !qfs_may_rest(c))
    return FALSE;
  c->rest.awake = FALSE;
  /* Using the current epoch puts the idle marker above every `woken` number of earlier runs. */
  c->rest.rested = MAX(c->last_seq, QFS_SEQ(c->view.epoch, 0));
  return TRUE;
}

/* ---- Startup ---- */

void qfs_rest_learn(QfsCoordinator *c, const QfsNodeMeta *meta) {
  c->rest.woken = MAX(c->rest.woken, meta->woken);
  c->rest.rested = MAX(c->rest.rested, meta->rested);
}

/* Returns TRUE if the store was idle when it stopped: a majority of the nodes is present, and
 * none of them knows of an operation after the newest idle marker. */
static gboolean was_at_rest(const QfsCoordinator *c) {
  const QfsNodeSet present = qfs_peers_intact(c);
  guint64 woken = 0, rested = 0;
  for (QfsNodeSet rest = present; rest != 0; rest &= rest - 1) {
    const QfsNodeMeta *meta = &c->peer[__builtin_ctzll(rest) + 1].meta;
    woken = MAX(woken, meta->woken);
    rested = MAX(rested, meta->rested);
  }
  return rested != 0 && rested >= woken && c->view.n_partial_starts == 0 &&
         qfs_view_is_majority(&c->view, present);
}

void qfs_rest_consider_start(QfsCoordinator *c) {
  if (c->serving || !was_at_rest(c) || BROKEN(rest_forgotten))
    return;
  c->view.n_unsettled = 0;
  /* The view that is proposed next delivers the idle marker to the nodes. */
  c->rest.rested_told = c->rest.rested;
}
