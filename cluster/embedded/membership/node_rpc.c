/* node_rpc.c - sends requests to nodes, matches replies to them, and resends them on lossy
 * links. */
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/idle.h"
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/view.h"

#define REPEAT_FIRST_US (20 * 1000)
/* A request is first resent after this multiple of the node's typical response time. */
#define REPEAT_FACTOR 4
#define REPEAT_MAX_US (200 * 1000)
#define REPEAT_POLL_US (5 * 1000) /* Minimum interval between scans for requests to resend. */

static void rpc_free(QfsRpc *rpc) {
  qfs_message_free(rpc->message);
  g_slice_free(QfsRpc, rpc);
}

/* Returns the interval at which unanswered requests are checked. */
static gint64 tick_us(const QfsCoordinator *c) {
  return (gint64)c->config.timeout_ms * 100;
}

/* Returns how long to wait for a reply before the request is resent. */
static gint64 repeat_pause_us(const QfsPeer *peer, const QfsRpc *rpc) {
  gint64 first = MAX(REPEAT_FIRST_US, REPEAT_FACTOR * peer->rpc_us);
  return MIN(first << MIN(rpc->tries - 1, 6), MAX(first, REPEAT_MAX_US));
}

static void repeat_by(QfsCoordinator *c, gint64 at_us) {
  if (!c->env->lossy || (c->rpc->repeat_at_us != 0 && c->rpc->repeat_at_us <= at_us))
    return;
  c->rpc->repeat_at_us = at_us;
  qfs_wake_at(c, at_us);
}

static void trace_message(QfsCoordinator *c, const QfsMessage *message) {
  g_autofree char *text = qfs_message_describe(message);
  QFS_TRACE(c, "%s node %u: %s", message->is_reply ? "from" : "to", message->node, text);
}

void qfs_rpc_post(QfsCoordinator *c, QfsMessage *message) {
  if (G_UNLIKELY(c->env->traces))
    trace_message(c, message);
  c->stat.sent[message->type]++;
  c->env->send(c->env, message);
}

void qfs_rpc_send(QfsCoordinator *c, QfsPeer *peer, QfsMessage *message, QfsRpcDone done,
                  gpointer data) {
  QFS_CHECK(c, c->view_state->epoch_seen >= c->view.epoch);
  gint64 now = qfs_now_us(c);
  message->node = peer->index;
  message->incarnation = peer->incarnation;
  message->may_use_reserve = message->may_use_reserve || peer->state != PEER_TRUSTED;
  /* Use the newest epoch ever proposed, so that a node that has already promised that epoch does
   * not refuse requests sent during the membership change. */
  message->epoch = message->fenced ? c->view.epoch : c->view_state->epoch_seen;
  if (done != NULL) {
    QfsRpc *rpc = g_slice_new0(QfsRpc);
    rpc->cookie = message->cookie = ++c->rpc->next_cookie;
    rpc->node = peer->index;
    rpc->sent_us = rpc->first_us = now;
    rpc->tries = 1;
    rpc->message = c->env->lossy ? qfs_message_copy(message, peer->index) : NULL;
    rpc->done = done;
    rpc->data = data;
    rpc->link.data = rpc;
    g_hash_table_insert(c->rpc->by_cookie, &rpc->cookie, rpc);
    g_queue_push_tail_link(&peer->rpcs, &rpc->link);
    if (peer->outstanding++ == 0)
      peer->silent_since_us = now;
    repeat_by(c, now + repeat_pause_us(peer, rpc));
    qfs_wake_at(c, now + tick_us(c));
  }
  qfs_rpc_post(c, message);
}

/* Updates the node's typical response time. Only requests that were sent once enter the average,
 * because it is unknown which copy of a resent request was answered. */
static void note_time(QfsCoordinator *c, QfsPeer *peer, const QfsRpc *rpc, gint64 now_us) {
  if (rpc->tries == 1)
    peer->rpc_us += (now_us - rpc->first_us - peer->rpc_us) / 8;
  else
    peer->rpc_us = MAX(peer->rpc_us, MIN(now_us - rpc->sent_us, tick_us(c) * 5));
}

void qfs_rpc_receive(QfsCoordinator *c, QfsMessage *reply) {
  g_assert(reply->is_reply && reply->node >= 1 && reply->node <= QFS_NODES_MAX);
  QfsPeer *peer = &c->peer[reply->node];
  gint64 now_us = qfs_now_us(c);
  if (G_UNLIKELY(c->env->traces))
    trace_message(c, reply);
  c->stat.received[reply->type]++;
  if (reply->type == QFS_MESSAGE_HEARTBEAT) {
    qfs_heartbeat_receive(c, reply);
    qfs_message_free(reply);
    return;
  }
  QfsRpc *rpc = g_hash_table_lookup(c->rpc->by_cookie, &reply->cookie);
  if (rpc == NULL || reply->incarnation != peer->incarnation || rpc->node != reply->node) {
    qfs_message_free(reply); /* The reply is a duplicate or is outdated. */
    return;
  }
  g_hash_table_steal(c->rpc->by_cookie, &rpc->cookie);
  g_queue_unlink(&peer->rpcs, &rpc->link);
  note_time(c, peer, rpc, now_us);
  qfs_peer_answered(peer, now_us - rpc->first_us, now_us);
  peer->outstanding--;
  QFS_CHECK(c, peer->outstanding == peer->rpcs.length);
  peer->silent_since_us = peer->outstanding > 0 ? now_us : 0;
  reply->repeated = rpc->tries > 1;
  const gboolean idle_ended = qfs_idle_note_reply(c, reply);
  rpc->done(c, peer, reply, rpc->data);
  qfs_message_free(reply);
  rpc_free(rpc);
  if (idle_ended)
    QFS_ANNOUNCE(writes_may_go_on, c);
}

void qfs_rpc_drop_peer(QfsCoordinator *c, QfsPeer *peer) {
  GQueue dropped = peer->rpcs; /* The requests are ended in the order in which they were sent. */
  for (GList *link = dropped.head; link != NULL; link = link->next)
    g_hash_table_steal(c->rpc->by_cookie, &((QfsRpc *)link->data)->cookie);
  g_queue_init(&peer->rpcs);
  peer->outstanding = 0;
  peer->silent_since_us = 0;
  for (GList *link = dropped.head; link != NULL;) {
    QfsRpc *rpc = link->data;
    link = link->next;
    rpc->done(c, peer, NULL, rpc->data);
    rpc_free(rpc);
  }
}

void qfs_rpc_fence_to_epoch(const QfsPeer *peer, QfsRpcDone done) {
  for (const GList *link = peer->rpcs.head; link != NULL; link = link->next) {
    const QfsRpc *rpc = link->data;
    if (rpc->done == done && rpc->message != NULL)
      rpc->message->fenced = TRUE;
  }
}

static void repeat_lost(QfsCoordinator *c, gint64 now_us) {
  if (now_us < c->rpc->repeat_at_us) {
    qfs_wake_at(c, c->rpc->repeat_at_us);
    return;
  }
  gint64 next_us = G_MAXINT64;
  for (guint i = 1; i <= c->n_peers; i++) {
    const QfsPeer *peer = &c->peer[i];
    for (GList *link = peer->rpcs.head; link != NULL; link = link->next) {
      QfsRpc *rpc = link->data;
      if (now_us >= rpc->sent_us + repeat_pause_us(peer, rpc)) {
        rpc->sent_us = now_us;
        rpc->tries++;
        if (!rpc->message->fenced)
          /* The request still comes from this coordinator, so it may use the newest epoch. */
          rpc->message->epoch = MAX(rpc->message->epoch, c->view_state->epoch_seen);
        qfs_rpc_post(c, qfs_message_copy(rpc->message, rpc->node));
      }
      next_us = MIN(next_us, rpc->sent_us + repeat_pause_us(peer, rpc));
    }
  }
  c->rpc->repeat_at_us = 0;
  if (next_us != G_MAXINT64)
    repeat_by(c, MAX(next_us, now_us + REPEAT_POLL_US));
}

static void pong(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  if (reply != NULL && qfs_peer_reply_ok(c, peer, reply))
    peer->stats = reply->stats;
}

gint64 qfs_rpc_oldest_us(const QfsPeer *peer, gint64 now_us) {
  const QfsRpc *rpc = peer->rpcs.head != NULL ? peer->rpcs.head->data : NULL;
  return rpc != NULL ? now_us - rpc->first_us : 0;
}

static void ping(QfsCoordinator *c, guint node) {
  qfs_rpc_send(c, &c->peer[node], qfs_message_new(QFS_MESSAGE_PING, node), pong, NULL);
}

void qfs_rpc_ping(QfsCoordinator *c, QfsNodeSet nodes) {
  QFS_FOR_EACH_NODE (node, nodes & qfs_peers_alive(c))
    if (c->peer[node].outstanding == 0)
      ping(c, node);
}

void qfs_rpc_refresh_stats(QfsCoordinator *c) {
  QFS_FOR_EACH_NODE (node, qfs_peers_alive(c))
    ping(c, node);
}

/* Pings the idle nodes once per request timeout, so that the failure of an idle node is noticed
 * before another node fails too. */
static void ping_idle(QfsCoordinator *c, gint64 now_us) {
  if (now_us < c->rpc->ping_at_us) {
    qfs_wake_at(c, c->rpc->ping_at_us);
    return;
  }
  c->rpc->ping_at_us = now_us + (gint64)c->config.timeout_ms * 1000;
  qfs_wake_at(c, c->rpc->ping_at_us);
  qfs_rpc_ping(c, qfs_peers_alive(c));
}

void qfs_rpc_tick(QfsCoordinator *c, gint64 now_us) {
  ping_idle(c, now_us);
  if (c->env->lossy)
    repeat_lost(c, now_us);
  for (guint i = 1; i <= c->n_peers; i++) {
    QfsPeer *peer = &c->peer[i];
    gboolean silent = peer->state == PEER_SUSPECT;
    gboolean failed = peer->state == PEER_CLOSED && peer->goal == GOAL_UP && !peer->stopping &&
                      peer->retry_at_us != 0 && !c->closing;
    if (!silent && !failed)
      continue;
    if (now_us < peer->retry_at_us)
      qfs_wake_at(c, peer->retry_at_us);
    else if (silent)
      qfs_peer_send_hello(c, peer);
    else if (peer->awaited != 0 && qfs_peer_awaited(c, peer) == peer->awaited)
      qfs_wake_at(c, now_us + tick_us(c));
    else
      qfs_peer_start(c, peer);
  }
  if (g_hash_table_size(c->rpc->by_cookie) > 0)
    qfs_wake_at(c, now_us + tick_us(c));
}

void qfs_rpc_init(QfsCoordinator *c) {
  c->rpc->by_cookie = g_hash_table_new(g_int64_hash, g_int64_equal);
}

void qfs_rpc_clear(QfsCoordinator *c) {
  g_hash_table_unref(c->rpc->by_cookie);
}
