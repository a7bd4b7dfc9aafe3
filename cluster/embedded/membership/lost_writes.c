/* lost_writes.c - excludes a node that has lost writes while it is an only source; see
 * lost_writes.h. */
#include "cluster/embedded/membership/lost_writes.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/evict.h"

void qfs_lost_writes_check(QfsCoordinator *c, QfsNodeSet nodes, gboolean is_disputed,
                           QfsRpcDone done, gpointer data) {
  QfsPeer *peer = &c->peer[__builtin_ctzll(nodes) + 1];
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_PING, peer->index);
  message->is_only_source = TRUE;
  message->is_disputed = is_disputed;
  qfs_rpc_send(c, peer, message, done, data);
}

void qfs_lost_writes_note(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply) {
  if (reply->is_only_source)
    peer->checked_us = c->env->now_us(c->env);
  if (!reply->has_lost_writes || peer->has_lost_writes)
    return;
  peer->has_lost_writes = TRUE;
  qfs_log(c, G_LOG_LEVEL_WARNING,
          "node %u: its disk has lost writes; a scrub compares it with the other nodes as soon as "
          "all of them are up",
          peer->index);
}

QfsNodeSet qfs_lost_writes_nodes(const QfsCoordinator *c) {
  QfsNodeSet nodes = 0;
  for (guint i = 1; i <= c->n_peers; i++)
    if (c->peer[i].has_lost_writes)
      nodes |= QFS_NODE_BIT(i);
  return nodes & c->view.in_sync;
}

gboolean qfs_lost_writes_are_elsewhere(const QfsCoordinator *c, QfsNodeSet nodes) {
  for (QfsNodeSet rest = c->view.base & ~nodes; rest != 0; rest &= rest - 1) {
    const QfsPeer *other = &c->peer[__builtin_ctzll(rest) + 1];
    if (other->evicted || other->rebuild || other->has_lost_writes)
      return FALSE;
  }
  return qfs_set_size(nodes) == 1 && qfs_replicas(c) > 1;
}

QfsNodeSet qfs_unchecked_sources(const QfsCoordinator *c, QfsNodeSet nodes) {
  QfsNodeSet unchecked = 0;
  for (; nodes != 0; nodes &= nodes - 1) {
    const QfsPeer *peer = &c->peer[__builtin_ctzll(nodes) + 1];
    if (!peer->has_lost_writes &&
        peer->checked_us < MAX(c->views.changed_us, peer->trusted_since_us) &&
        qfs_lost_writes_are_elsewhere(c, QFS_NODE_BIT(peer->index)))
      unchecked |= QFS_NODE_BIT(peer->index);
  }
  return unchecked;
}

gboolean qfs_has_bad_source(const QfsCoordinator *c, QfsNodeSet nodes) {
  for (; nodes != 0; nodes &= nodes - 1)
    if (c->peer[__builtin_ctzll(nodes) + 1].has_lost_writes)
      return qfs_lost_writes_are_elsewhere(c, nodes & -nodes);
  return FALSE;
}

gboolean qfs_accept_only_source(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply) {
  if (!reply->has_lost_writes)
    return TRUE;
  if (!qfs_lost_writes_are_elsewhere(c, QFS_NODE_BIT(peer->index))) {
    qfs_report_loss(c, QFS_NODE_BIT(peer->index));
    return TRUE;
  }
  peer->is_excluded = TRUE;
  qfs_peer_fail(
      c, peer,
      "its disk has lost writes; bring all other nodes back, and replace this one only if "
      "the store still waits for it then",
      FALSE);
  return FALSE;
}

gboolean qfs_stays_excluded(const QfsCoordinator *c, const QfsPeer *peer) {
  return peer->is_excluded && !qfs_accepts_writes(c) &&
         qfs_lost_writes_are_elsewhere(c, QFS_NODE_BIT(peer->index));
}

/* A check blocks its node, so it begins with those that are more likely to be at fault. */
QfsNodeSet qfs_dispute_unchecked(const QfsCoordinator *c, const QfsDispute *dispute,
                                 QfsNodeSet single, QfsNodeSet others) {
  if ((others & (dispute->with_lost_writes | qfs_lost_writes_nodes(c))) != 0)
    return 0;
  return ((others & ~dispute->checked) != 0 ? others : single) & ~dispute->checked;
}

void qfs_dispute_note(QfsDispute *dispute, guint node, gboolean has_lost_writes) {
  dispute->checked |= QFS_NODE_BIT(node);
  if (has_lost_writes)
    dispute->with_lost_writes |= QFS_NODE_BIT(node);
}

gboolean qfs_dispute_rejects(const QfsDispute *dispute, QfsNodeSet single, QfsNodeSet others) {
  return (others & ~dispute->checked) == 0 && dispute->with_lost_writes == single;
}
