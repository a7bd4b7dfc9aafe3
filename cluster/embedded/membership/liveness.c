/* liveness.c - decides whether to wait for a node that is late or to continue without it.
 *
 * A timeout alone cannot distinguish a dead node from a busy disk. If three nodes share a disk that
 * another program saturates, all of them reply late. Dropping them would lose the quorum and fail
 * writes that only needed more time. But waiting without a limit would let one dead node keep all
 * writes from becoming durable.
 *
 * The rule is that requests wait for disks, but not for unreachable nodes. A node with overdue
 * replies is sent a heartbeat, which needs no disk access. A node that does not answer it is
 * *silent*, meaning that its process or its link is gone. A node that does answer is *slow*. To
 * *suspect* a node is to continue without it.
 *
 * - A silent node is suspected after half the request timeout if the other nodes can do
 *   without it, at once or after a catch-up or a recovery. If they cannot, the requests that need
 *   it fail at their deadlines, and later requests fail at once.
 * - A slow node is suspected only if enough other nodes are several times faster. It still
 *   counts as present, so requests that the others cannot complete alone wait for it.
 * - Request deadlines are paused while the present nodes suffice and one of them waits for its
 *   disk. A suspected node does not count for this while a node from which it must catch up is
 *   silent, while the store waits for missing nodes, or while the store is closing, because it
 *   cannot catch up then.
 * - The deadlines of requests that wait for other requests, for example for the lock of a key,
 *   are also paused while the present nodes suffice, because no node is at fault. They keep running
 *   while a write waits for disk space, which may never become free.
 *
 * The coordinator keeps contacting a suspected node, which catches up when it responds.
 */
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/core/waiters.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"

/* A slow node is removed from the in-sync set only if enough other nodes are faster by this
 * factor. */
#define SLOW_FACTOR 4
/* The speeds of nodes are compared by their worst recent response times, which decay with this
 * half-life. */
#define HALF_LIFE_US (2 * G_USEC_PER_SEC)
/* The longer half-life that applies while the node keeps answering. Busy nodes pause in turn, for
 * example for checkpoints. If their pauses were soon forgotten, the node that is pausing now would
 * seem much slower than the others. */
#define BUSY_HALF_LIFE_US (15 * G_USEC_PER_SEC)
/* While new writes are blocked because too many are in flight, a node counts as slow once a
 * reply has been outstanding for this long. */
#define BACKLOG_SLOW_US (250 * 1000)
#define BACKLOG_POLL_US (50 * 1000)
/* Interval at which work is retried while it waits for a membership change or for a slow node. */
#define QUORUM_WAIT_POLL_US (50 * 1000)
/* The count of how often a node was suspected of failure is reset after the node has been in
 * sync for this long. */
#define SUSPICION_RESET_US (30 * G_USEC_PER_SEC)
#define HUNG_US (600 * G_USEC_PER_SEC)

static gint64 request_timeout_us(const QfsCoordinator *c) {
  return (gint64)c->config.timeout_ms * 1000;
}

/* A silent node is suspected after half of the timeout, which leaves a request the other half. */
static gint64 suspect_after_us(const QfsCoordinator *c) {
  return request_timeout_us(c) / 2;
}

/* Returns the interval between heartbeats. */
static gint64 beat_us(const QfsCoordinator *c) {
  return request_timeout_us(c) / 10;
}

/* Returns the response time above which a node is assumed to be waiting for its disk. */
static gint64 usual_us(const QfsCoordinator *c) {
  return beat_us(c) / 2;
}

/* ---- Heartbeats and replies ---- */

static void note_alive(QfsPeer *peer, gint64 at_us) {
  peer->alive_us = MAX(peer->alive_us, at_us);
  if (peer->silent_since_us != 0)
    peer->silent_since_us = MAX(peer->silent_since_us, at_us);
}

/* A reply to a heartbeat only proves that the node was alive when the heartbeat was sent,
 * because the link may be slow. The reply's cookie holds the time of sending. */
void qfs_heartbeat_receive(QfsCoordinator *c, const QfsMessage *reply) {
  QfsPeer *peer = &c->peer[reply->node];
  if (reply->incarnation != peer->incarnation)
    return;
  note_alive(peer, (gint64)reply->cookie);
  if (peer->state == PEER_OPENING && qfs_rpc_oldest_us(peer, peer->alive_us) >= suspect_after_us(c))
    peer->is_slow = TRUE;
}

void qfs_peer_answered(QfsPeer *peer, gint64 took_us, gint64 now_us) {
  note_alive(peer, now_us);
  if (now_us / BUSY_HALF_LIFE_US != peer->worst_at_us / BUSY_HALF_LIFE_US)
    peer->worst_us /= 2;
  peer->worst_us = MAX(took_us, qfs_peer_worst_latency_us(peer, now_us));
  peer->worst_at_us = now_us;
}

gint64 qfs_peer_worst_latency_us(const QfsPeer *peer, gint64 now_us) {
  const gint64 age = (now_us - peer->worst_at_us) / HALF_LIFE_US;
  return age >= 32 ? 0 : peer->worst_us >> age;
}

/* Returns the age of the node's oldest unanswered request or direct read. */
static gint64 oldest_pending_us(const QfsCoordinator *c, const QfsPeer *peer, gint64 now_us) {
  return MAX(qfs_rpc_oldest_us(peer, now_us), c->listeners->oldest_read_us(c, peer, now_us));
}

/* Returns TRUE if the node was removed from the in-sync set because of its slow disk and has not
 * rejoined. */
static gboolean is_slow_suspect(const QfsPeer *peer) {
  return peer->is_slow && peer->state != PEER_TRUSTED && peer->state != PEER_CLOSED;
}

static void ask_for_heartbeats(QfsCoordinator *c, gint64 now_us) {
  if (now_us < c->liveness->beat_at_us) {
    qfs_wake_at(c, c->liveness->beat_at_us);
    return;
  }
  gboolean asked = FALSE;
  for (guint i = 1; i <= c->n_peers; i++) {
    QfsPeer *peer = &c->peer[i];
    if (peer->state == PEER_CLOSED ||
        (!is_slow_suspect(peer) && oldest_pending_us(c, peer, now_us) < usual_us(c)))
      continue;
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_HEARTBEAT, i);
    message->incarnation = peer->incarnation;
    message->cookie = (guint64)now_us;
    qfs_rpc_post(c, message);
    asked = TRUE;
  }
  if (asked) {
    c->liveness->beat_at_us = now_us + beat_us(c);
    qfs_wake_at(c, c->liveness->beat_at_us);
  }
}

/* ---- Silent nodes ---- */

static gboolean is_silent(const QfsPeer *peer, gint64 for_us, gint64 now_us) {
  return peer->silent_since_us != 0 && now_us - peer->silent_since_us >= for_us;
}

static QfsNodeSet silent_for(const QfsCoordinator *c, gint64 for_us, gint64 now_us) {
  QfsNodeSet silent = 0;
  for (guint i = 1; i <= c->n_peers; i++)
    if (is_silent(&c->peer[i], for_us, now_us))
      silent |= QFS_NODE_BIT(i);
  return silent;
}

QfsNodeSet qfs_peers_silent(const QfsCoordinator *c) {
  gboolean any_pending =
      FALSE; /* Usually no reply is outstanding, and the clock need not be read. */
  for (guint i = 1; i <= c->n_peers; i++)
    any_pending =
        any_pending || (c->peer[i].state == PEER_TRUSTED && c->peer[i].silent_since_us != 0);
  return any_pending ? silent_for(c, suspect_after_us(c) * 3 / 2, qfs_now_us(c)) &
                           qfs_peers_in(c, PEER_TRUSTED)
                     : 0;
}

gboolean qfs_peers_suffice(const QfsCoordinator *c, QfsNodeSet nodes) {
  return qfs_view_has_majority(c, qfs_peers_alive(c) & nodes) &&
         qfs_view_allows(c, qfs_peers_in(c, PEER_TRUSTED) & nodes);
}

QfsNodeSet qfs_peers_silent_for_reads(const QfsCoordinator *c) {
  gboolean any_pending = FALSE;
  for (guint i = 1; i <= c->n_peers; i++)
    any_pending = any_pending || c->peer[i].silent_since_us != 0;
  return any_pending
             ? silent_for(c, suspect_after_us(c), qfs_now_us(c)) & qfs_peers_in(c, PEER_TRUSTED)
             : 0;
}

QfsNodeSet qfs_peers_missing(const QfsCoordinator *c, QfsNodeSet silent) {
  return silent == 0 || qfs_peers_suffice(c, ~silent) ? 0 : silent;
}

static void suspect(QfsCoordinator *c, QfsPeer *peer, const char *why, gint64 now_us) {
  gboolean was_in_sync = peer->state == PEER_TRUSTED;
  if (was_in_sync && now_us - peer->trusted_since_us > SUSPICION_RESET_US)
    peer->suspicions = 0;
  if (was_in_sync || peer->suspicions == 0)
    qfs_log(c, G_LOG_LEVEL_WARNING, "node %u %s; continuing without it", peer->index, why);
  peer->suspicions++;
  qfs_peer_lost(c, peer, PEER_SUSPECT, why);
}

/* Returns TRUE if `nodes` suffice now, or would after a catch-up or a recovery. A catch-up or
 * recovery waits for every trusted node, so it can finish only if the store stops using the other
 * nodes. */
static gboolean can_continue_with(const QfsCoordinator *c, QfsNodeSet nodes) {
  return qfs_peers_suffice(c, nodes) || (qfs_view_has_majority(c, qfs_peers_alive(c) & nodes) &&
                                         c->listeners->can_recover_with(c, nodes));
}

/* Stops using the nodes that have not responded for half the request timeout, and marks them as
 * suspected. An in-sync node is kept if the other nodes cannot do without it. */
static void suspect_silent(QfsCoordinator *c, gint64 now_us) {
  const QfsNodeSet silent = silent_for(c, suspect_after_us(c), now_us) & qfs_peers_alive(c);
  if (silent == 0)
    return;
  const gboolean others_suffice =
      can_continue_with(c, ~silent_for(c, suspect_after_us(c) / 2, now_us));
  QFS_FOR_EACH_NODE (node, silent) {
    QfsPeer *peer = &c->peer[node];
    if (peer->state == PEER_TRUSTED && !others_suffice)
      continue;
    peer->is_slow = FALSE;
    suspect(c, peer, "is not responding", now_us);
  }
}

/* ---- Slow nodes ---- */

gboolean qfs_peer_is_too_slow(const QfsCoordinator *c, const QfsPeer *peer, gint64 took_us) {
  const gint64 now_us = qfs_now_us(c);
  QfsNodeSet quick = 0;
  QFS_FOR_EACH_NODE (node, qfs_peers_alive(c) & ~QFS_NODE_BIT(peer->index)) {
    const QfsPeer *other = &c->peer[node];
    if (MAX(qfs_rpc_oldest_us(other, now_us), qfs_peer_worst_latency_us(other, now_us)) <=
        took_us / SLOW_FACTOR)
      quick |= QFS_NODE_BIT(node);
  }
  /* Replacing an in-sync node interrupts writes. While no write waits for this node, it is
   * therefore dropped only if the fast nodes suffice without a catch-up or a recovery. */
  if (peer->state == PEER_TRUSTED && qfs_all_writes_durable(c))
    return qfs_peers_suffice(c, quick);
  return can_continue_with(c, quick);
}

/* Stops using a slow node, and marks it as suspected, if enough other nodes are several times
 * faster. */
static void suspect_slow(QfsCoordinator *c, gint64 now_us) {
  const gboolean backlogged =
      c->backlog.bytes >= QFS_WRITE_BYTES_MAX || c->backlog.in_flight.length >= QFS_WRITES_MAX;
  if (backlogged)
    qfs_wake_at(c, now_us + BACKLOG_POLL_US);
  QFS_FOR_EACH_NODE (node, qfs_peers_alive(c)) {
    QfsPeer *peer = &c->peer[node];
    const gint64 age_us = qfs_rpc_oldest_us(peer, now_us);
    const gint64 limit_us =
        backlogged ? MIN(BACKLOG_SLOW_US, suspect_after_us(c)) : suspect_after_us(c);
    if (age_us < limit_us || !qfs_peer_is_too_slow(c, peer, age_us))
      continue;
    peer->is_slow = TRUE;
    suspect(c, peer, "is much slower than the other nodes", now_us);
  }
}

/* ---- Working and hung nodes ---- */

const QfsActivity *qfs_peer_activity(const QfsCoordinator *c, const QfsPeer *peer) {
  return c->env->node_activity != NULL ? c->env->node_activity(c->env, peer->index) : NULL;
}

gint64 qfs_peer_stalled_us(const QfsCoordinator *c, const QfsPeer *peer) {
  const QfsActivity *activity = qfs_peer_activity(c, peer);
  const gint64 pending_us = qfs_rpc_oldest_us(peer, qfs_now_us(c)),
               idle_us = activity != NULL ? qfs_activity_idle_us(activity) : G_MAXINT64;
  return MIN(pending_us, idle_us);
}

gboolean qfs_peer_is_hung(const QfsCoordinator *c, const QfsPeer *peer) {
  return peer->state == PEER_OPENING && peer->is_slow && qfs_peer_stalled_us(c, peer) >= HUNG_US;
}

gboolean qfs_peer_is_opening(const QfsCoordinator *c, const QfsPeer *peer) {
  /* A repeated HELLO (hello_sent_us != 0) goes to a node whose replica is already open, so the node
   * counts as opening only if that HELLO asks for a salvage. */
  return peer->state == PEER_OPENING &&
         (peer->hello_sent_us == 0 || peer->salvage == SALVAGE_WANTED) &&
         !qfs_peer_is_hung(c, peer);
}

/* ---- Nodes that are reachable, even if slow ---- */

/* Returns TRUE if the node has responded recently, or if it is open, is not suspected of being
 * slow, and has had no reply outstanding for `answer_timeout_us`. A node that is closed or was
 * suspected for its silence is never present. */
static gboolean is_present(const QfsCoordinator *c, const QfsPeer *peer, gint64 answer_timeout_us,
                           gint64 now_us) {
  if (peer->state == PEER_CLOSED || (peer->state == PEER_SUSPECT && !peer->is_slow))
    return FALSE;
  if (now_us - peer->alive_us <= 2 * beat_us(c) + usual_us(c))
    return TRUE;
  return !is_slow_suspect(peer) && peer->state != PEER_OPENING &&
         oldest_pending_us(c, peer, now_us) < answer_timeout_us;
}

/* Returns TRUE if the nodes in `present` suffice to write every key. Being a valid in-sync set
 * is not enough, because that set may be smaller than a write quorum while other nodes catch up
 * from it. */
static gboolean can_write_all_keys(const QfsCoordinator *c, QfsNodeSet present,
                                   QfsNodeSet with_data) {
  return qfs_view_has_majority(c, present) && qfs_view_allows(c, present & with_data) &&
         qfs_node_set_count(present & with_data) >= qfs_write_quorum(qfs_replicas(c));
}

typedef struct {
  QfsNodeSet present;
  /* Reachable nodes that are out of the in-sync set because of their slow disks. */
  QfsNodeSet outside;
  /* Nodes that answer heartbeats but have overdue replies, apart from those in `outside`. */
  QfsNodeSet waiting;
} Presence;

/* Returns TRUE if all `present` nodes have opened their replicas, no recovery is running, and the
 * store cannot resume with these nodes alone. Waiting for their disks would not help then. */
static gboolean needs_missing_nodes(const QfsCoordinator *c, QfsNodeSet present) {
  return (present & ~qfs_peers_alive(c)) == 0 && !c->work->recovery.is_running &&
         !c->listeners->can_recover_with(c, present);
}

static Presence survey_presence(const QfsCoordinator *c, gint64 answer_timeout_us, gint64 now_us) {
  Presence seen = {0};
  for (guint i = 1; i <= c->n_peers; i++) {
    const QfsPeer *peer = &c->peer[i];
    const QfsNodeSet bit = QFS_NODE_BIT(i);
    if (!is_present(c, peer, answer_timeout_us, now_us))
      continue;
    seen.present |= bit;
    if (is_slow_suspect(peer) && !qfs_peer_needs_rebuild(peer))
      seen.outside |= bit;
    else if (peer->state != PEER_OPENING &&
             peer->alive_us - (now_us - oldest_pending_us(c, peer, now_us)) >= usual_us(c))
      seen.waiting |= bit;
  }
  for (guint i = 1; i <= c->n_peers; i++)
    if (qfs_node_set_has(seen.outside, i) &&
        (c->listeners->catchup_sources(c, &c->peer[i]) & ~seen.present) != 0)
      seen.outside &= ~QFS_NODE_BIT(i);
  if (seen.outside != 0 && needs_missing_nodes(c, seen.present))
    seen.outside = 0;
  if (c->closing)
    seen.outside = 0;
  return seen;
}

/* Returns TRUE if the store can proceed without the nodes that were removed from the in-sync set
 * for slow disks. These nodes do not count towards the majority for a membership change either,
 * because their disks may hang again. */
static gboolean suffice_without_slow(const QfsCoordinator *c, const Presence *seen) {
  QfsNodeSet others = seen->present & qfs_peers_alive(c);
  for (guint i = 1; i <= c->n_peers; i++)
    if (is_slow_suspect(&c->peer[i]))
      others &= ~QFS_NODE_BIT(i);
  return can_write_all_keys(c, others, qfs_peers_in(c, PEER_TRUSTED));
}

static gboolean suffice_with_slow(const QfsCoordinator *c, const Presence *seen) {
  QfsNodeSet with_data = qfs_peers_in(c, PEER_TRUSTED) | seen->outside;
  /* No node is trusted during a recovery, which may itself be waiting for a disk. */
  if (c->work->recovery.is_running && (seen->outside | seen->waiting) != 0)
    with_data |= c->view.in_sync & qfs_peers_intact(c);
  return can_write_all_keys(c, seen->present, with_data);
}

gboolean qfs_waits_for_slow_nodes(const QfsCoordinator *c) {
  gboolean any = FALSE;
  for (guint i = 1; i <= c->n_peers; i++)
    any = any || is_slow_suspect(&c->peer[i]);
  if (!any || !qfs_has_started(c) || c->closing)
    return FALSE;
  /* Requests fail at once if a needed node counts as absent. The timeout passed here is therefore
   * long enough for a node that was idle until now to answer a heartbeat. */
  const Presence seen = survey_presence(c, 2 * beat_us(c) + usual_us(c), qfs_now_us(c));
  return !suffice_without_slow(c, &seen) && suffice_with_slow(c, &seen);
}

/* ---- Waiting for nodes ---- */

gboolean qfs_is_cut_off(const QfsCoordinator *c, QfsNodeSet missing) {
  return missing != 0 && !qfs_view_has_majority(c, qfs_peers_alive(c) & ~missing);
}

QfsNodeSet qfs_peers_salvaging(const QfsCoordinator *c) {
  QfsNodeSet set = 0;
  for (guint i = 1; i <= c->n_peers; i++) {
    const QfsPeer *peer = &c->peer[i];
    const gboolean is_away = peer->state == PEER_CLOSED || peer->state == PEER_TRUSTED;
    if (peer->salvage != SALVAGE_NONE && !is_away && !qfs_peer_needs_rebuild(peer))
      set |= QFS_NODE_BIT(i);
  }
  return set;
}

gboolean qfs_quorum_is_pending(const QfsCoordinator *c) {
  const gboolean passing =
      qfs_has_started(c) && !c->closing && (qfs_view_may_change(c) || qfs_peers_salvaging(c) != 0);
  return (passing && !qfs_is_cut_off(c, qfs_peers_missing(c, qfs_peers_silent(c)))) ||
         qfs_waits_for_slow_nodes(c);
}

gboolean qfs_wait_for_pending_quorum(QfsCoordinator *c, QfsResume again, gpointer data) {
  if (!qfs_quorum_is_pending(c))
    return FALSE;
  if (g_queue_is_empty(&c->liveness->quorum_waiters)) {
    c->liveness->quorum_wait_until_us = qfs_now_us(c) + QUORUM_WAIT_POLL_US;
    qfs_wake_at(c, c->liveness->quorum_wait_until_us);
  }
  qfs_waiters_add(&c->liveness->quorum_waiters, again, data);
  return TRUE;
}

void qfs_quorum_waiters_poll(QfsCoordinator *c) {
  if (qfs_now_us(c) >= c->liveness->quorum_wait_until_us || !qfs_quorum_is_pending(c))
    qfs_waiters_resume(c, &c->liveness->quorum_waiters);
  else
    qfs_wake_at(c, c->liveness->quorum_wait_until_us);
}

/* Pauses request deadlines while enough nodes are reachable, because requests then wait only for
 * slow disks or for each other. */
static void hold_deadlines(QfsCoordinator *c, gint64 now_us) {
  const gint64 since_us = MIN(now_us - c->liveness->looked_us, 2 * beat_us(c));
  c->liveness->looked_us = now_us;
  if ((g_queue_is_empty(&c->ops) && g_queue_is_empty(&c->asks)) || !qfs_has_started(c))
    return;
  const Presence seen = survey_presence(c, usual_us(c), now_us);
  if (!suffice_with_slow(c, &seen))
    return;
  /* A view change waits for each slow node that rejoins the in-sync set, even if the others would
   * suffice. Requests then wait for a slow disk too. */
  const QfsNodeSet rejoining =
      c->view_state->is_stable ? 0 : seen.outside & c->proposal->view.in_sync & ~c->proposal->acked;
  const gboolean disks_are_slow =
      (seen.waiting | rejoining) != 0 || !suffice_without_slow(c, &seen);
  QFS_ANNOUNCE(deadlines_held, c, since_us, disks_are_slow);
}

void qfs_liveness_tick(QfsCoordinator *c, gint64 now_us) {
  ask_for_heartbeats(c, now_us);
  suspect_silent(c, now_us);
  suspect_slow(c, now_us);
  hold_deadlines(c, now_us);
}
