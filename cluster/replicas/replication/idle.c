/* idle.c - the nodes know when everything is settled, so that a start can do without any minority
 * of them.
 *
 * A version is acknowledged when a write quorum of its K holders has it, and settled when all have.
 * A start that misses a write quorum of a key can't tell whether they have a version that was
 * acknowledged and not settled: the key is blocked (view.c). Of a store that was at rest it can
 * tell.
 *
 * T1. When everything is settled the in-sync nodes are told so (SYNC): there was no operation above
 *     the number `rested` that is not settled.
 * T2. Before anything after that is acknowledged or shown a majority of the nodes is told (WAKE)
 *     that there is something: the number `woken` of the first operation, which is greater. What is
 *     to be durable waits until a majority has that on stable storage.
 * T3. Both numbers only grow, also from one life to the next. So a start that meets a majority
 *     meets the greatest `woken` of which anything was acknowledged. If somebody there knows a
 *     `rested` that is not less, the store was at rest, and who is missing has nothing that counts
 *     and that others do not have.
 * T4. A view brings both numbers: a node whose file is new counts in a majority, too.
 *
 * T5. While disks fill up no rest begins that could not end if one more were full: each node that
 *     is left would have to write down that there is something.
 *
 * The first write after a rest costs one more message to each node, and waits for a majority of the
 * nodes.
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

/* T5. */
gboolean qfs_may_rest(const QfsCoordinator *c) {
  const QfsNodeSet spacious = qfs_peers_alive(c) & ~c->stays_full;
  return !is_a_disk_full(c) || qfs_view_has_majority(c, spacious & (spacious - 1));
}

/* ---- beginning and ending a rest ---- */

static void told(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  if (reply == NULL || qfs_peer_reply_ok(c, peer, reply) || reply->status != QFS_NO_SPACE)
    return;
  c->writes.full_retry_us = c->env->now_us(c->env) + FULL_RETRY_US; /* qfs_writes_tick asks again */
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
  /* above what earlier lives called woken */
  c->rest.rested = MAX(c->last_seq, QFS_SEQ(c->view.epoch, 0));
  return TRUE;
}

/* ---- at a start ---- */

void qfs_rest_learn(QfsCoordinator *c, const QfsNodeMeta *meta) {
  c->rest.woken = MAX(c->rest.woken, meta->woken);
  c->rest.rested = MAX(c->rest.rested, meta->rested);
}

/* T3. */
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
  c->rest.rested_told = c->rest.rested; /* by the view that comes now */
}
