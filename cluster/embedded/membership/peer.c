/* peer.c - starts, greets and fails nodes, and handles the errors in their replies. */
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/membership/idle.h"
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/node/node.h"

#include <string.h>

#define RETRY_FIRST_US (1000 * 1000)
#define RETRY_MAX_US (30 * 1000 * 1000)
#define SUSPECT_RETRY_US (500 * 1000)
#define SUSPECT_DOUBLINGS_MAX 3

#define TO(state) (1u << (state))
#define TO_UNAVAILABLE (TO(PEER_SUSPECT) | TO(PEER_CLOSED))

static const struct {
  const char *name;
  guint successors;
} states[] = {
    [PEER_CLOSED] = {"closed", TO(PEER_OPENING)},
    [PEER_OPENING] = {"opening", TO(PEER_KNOWN) | TO_UNAVAILABLE},
    [PEER_KNOWN] = {"known", TO(PEER_JOINING) | TO_UNAVAILABLE},
    /* The node is KNOWN again if its catch-up or the recovery must start over. */
    [PEER_JOINING] = {"joining", TO(PEER_TRUSTED) | TO(PEER_KNOWN) | TO_UNAVAILABLE},
    /* A recovery trusts none of its members until it ends. */
    [PEER_TRUSTED] = {"trusted", TO(PEER_JOINING) | TO_UNAVAILABLE},
    [PEER_SUSPECT] = {"suspect", TO(PEER_OPENING) | TO(PEER_CLOSED)},
};

void qfs_peer_move(QfsCoordinator *c, QfsPeer *peer, QfsPeerState state, const char *reason) {
  const char *from = states[peer->state].name, *to = states[state].name;
  QFS_TRACE(c, "node %u: %s -> %s: %s", peer->index, from, to, reason);
  if ((states[peer->state].successors & TO(state)) == 0)
    qfs_check_failed(c, "a node may go from %s to %s", from, to);
  /* A joining node receives writes, so a node that needs a rebuild must have been wiped by now. The
   * exception is a node that was evicted during its catch-up, because the next view restarts that
   * catch-up. */
  if (state == PEER_JOINING)
    QFS_CHECK(c, peer->rebuild != REBUILD_WANTED || peer->evicted);
  if (state == PEER_TRUSTED) {
    QFS_CHECK(c, qfs_node_set_has(c->view.in_sync, peer->index));
    QFS_CHECK(c, !qfs_peer_needs_rebuild(peer) && !peer->evicted);
  }
  peer->state = state;
}

/* Returns TRUE if the node is no longer a member of the cluster and cannot have any write that
 * is not yet durable, so that nothing in its replica is needed. */
static gboolean is_removed_node(const QfsCoordinator *c, guint node) {
  QfsNodeSet sets = qfs_view_all(c) | c->view.in_sync;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    sets |= c->view.non_durable[i].nodes;
  return !qfs_node_set_has(sets, node);
}

void qfs_peer_note_quarantine(QfsCoordinator *c, QfsPeer *peer, const QfsQuarantineReport *report) {
  g_free(peer->quarantine);
  peer->quarantine = g_strdup(report->reason);
  /* The node's last statistics are older than this reply. If they say that the quarantined replica
   * is gone, that may no longer be true. */
  peer->stats.is_quarantine_gone = FALSE;
  if (!report->is_new)
    return;
  /* The node has just quarantined its damaged replica (renamed it for later examination) and
   * started a new, empty one. */
  g_clear_pointer(&peer->quarantine_wanted, g_free);
  if (peer->quarantine_process != peer->process)
    c->stat.quarantined++;
  peer->quarantine_process = peer->process;
}

void qfs_peer_check_replica(QfsCoordinator *c, QfsPeer *peer) {
  if (is_removed_node(c, peer->index)) {
    peer->rebuild = REBUILD_WANTED;
    peer->restored = FALSE;
    return;
  }
  /* An interrupted catch-up shows that the replica has stayed open since it was wiped, so its
   * rebuild can continue. The checks below would wipe an evicted node again, because the view does
   * not record the wipe of such a node. */
  if (peer->rebuild == REBUILD_FILLING && peer->interrupted != NULL)
    return;
  gboolean is_damage = FALSE;
  const char *rebuild_reason =
      peer->evicted ? "it was evicted"
                    : qfs_view_rebuild_reason(&c->view, &peer->meta, c->durable_mark, &is_damage);
  if (!peer->evicted && qfs_view_is_rebuilding(&c->view, &peer->meta) &&
      peer->meta.generation >= c->view.generation[peer->index - 1]) {
    peer->rebuild = REBUILD_FILLING; /* The node resumes its interrupted rebuild. */
    return;
  }
  if (qfs_peer_needs_rebuild(peer))
    peer->rebuild = REBUILD_WANTED;
  else if (rebuild_reason != NULL)
    qfs_peer_reject_replica(c, peer, rebuild_reason, is_damage);
}

void qfs_peer_reject_replica(QfsCoordinator *c, QfsPeer *peer, const char *reason,
                             gboolean is_damage) {
  QFS_CHECK(c, !qfs_peer_needs_rebuild(peer));
  peer->rebuild = REBUILD_WANTED;
  peer->restored = TRUE;
  /* The salvage marked this node as slow, which makes requests wait for it. Clear that mark:
   * requests must not wait for a rebuild, which may need nodes that never return. */
  if (peer->salvage == SALVAGE_DONE)
    peer->is_slow = FALSE;
  if (is_damage) {
    g_free(peer->quarantine_wanted);
    peer->quarantine_wanted = g_strdup(reason);
  }
  if (c->view.epoch != 0)
    qfs_log(
        c, G_LOG_LEVEL_WARNING,
        "node %u: its replica is unusable because %s; it needs a full copy from the other nodes",
        peer->index, reason);
}

static void hello_done(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  if (reply == NULL)
    return;
  if (reply->status != QFS_OK || reply->hello.meta == NULL) {
    qfs_peer_storage_failed(c, peer, reply->cause, reply->reason, reply->corrupt);
    return;
  }
  peer->awaited = 0;
  c->stat.bad_pages += reply->hello.salvaged_pages;
  peer->is_merely_away &= reply->hello.salvaged_pages == 0;
  /* The damage may have been a lost write, so the node may have served outdated rows. It is unknown
   * which ones, so all caches are invalidated. */
  if (peer->salvage == SALVAGE_WANTED || reply->hello.salvaged_pages > 0)
    QFS_ANNOUNCE(rows_changed, c, NULL);
  if (peer->salvage == SALVAGE_WANTED)
    peer->salvage = SALVAGE_DONE;
  gint64 took_us = peer->hello_sent_us != 0 ? qfs_now_us(c) - peer->hello_sent_us : 0;
  const gboolean others_count = qfs_knows_all_keys(c);
  if (others_count && took_us > (gint64)c->config.timeout_ms * 375 &&
      qfs_peer_is_too_slow(c, peer, took_us)) {
    /* The node is too slow to catch up now. It is contacted again after a pause. */
    peer->is_slow = TRUE;
    peer->suspicions++;
    peer->rpc_us = took_us;
    qfs_peer_lost(c, peer, PEER_SUSPECT, "it was too slow to answer HELLO");
    return;
  }
  peer->meta = *reply->hello.meta;
  if (reply->hello.has_lost_commits)
    peer->lost_commits = LOST_COMMITS_UNDECIDED;
  else if (peer->lost_commits == LOST_COMMITS_UNDECIDED)
    peer->lost_commits = LOST_COMMITS_NONE;
  qfs_peer_note_quarantine(c, peer, &reply->hello.quarantine);
  /* A replica that has never stored a cluster view is new, so it has no data to quarantine. */
  if (!peer->meta.has_view)
    g_clear_pointer(&peer->quarantine_wanted, g_free);
  peer->stats = reply->stats;
  if (peer->meta.has_view && c->config.store[0] != '\0' &&
      strcmp(peer->meta.view.store, c->config.store) != 0) {
    qfs_peer_fail(c, peer, QFS_CAUSE(OTHER_STORE), "its replica belongs to another store");
    return;
  }
  c->view_state->epoch_seen = MAX(c->view_state->epoch_seen, peer->meta.promised_epoch);
  g_clear_pointer(&peer->reason, g_free);
  peer->retry_at_us = 0;
  qfs_peer_move(c, peer, PEER_KNOWN, "it has answered HELLO");
  qfs_idle_merge_meta(c, &peer->meta);
  qfs_idle_send_wake(c, QFS_NODE_BIT(peer->index));
  QFS_ANNOUNCE(node_answered, c, peer);
  if (c->view_state->is_known)
    qfs_peer_check_replica(c, peer);
  if (!qfs_peer_needs_rebuild(peer))
    QFS_ANNOUNCE(damage_listed, c, peer, reply);
  qfs_view_recheck_later(c);
}

static void send_hello(QfsCoordinator *c, QfsPeer *peer) {
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_HELLO, peer->index);
  message->hello.salvage = peer->salvage == SALVAGE_WANTED;
  message->hello.evicted = qfs_evicted(c);
  qfs_rpc_send(c, peer, message, hello_done, NULL);
}

void qfs_peer_send_hello(QfsCoordinator *c, QfsPeer *peer) {
  qfs_peer_move(c, peer, PEER_OPENING, "it is contacted again");
  qfs_rpc_drop_peer(c, peer);
  peer->incarnation = ++c->next_incarnation;
  peer->hello_sent_us = qfs_now_us(c);
  send_hello(c, peer);
}

void qfs_peer_start(QfsCoordinator *c, QfsPeer *peer) {
  g_assert(peer->state == PEER_CLOSED && !peer->stopping);
  qfs_peer_move(c, peer, PEER_OPENING, "it is being started");
  peer->is_merely_away &= !peer->crashed;
  peer->crashed = FALSE;
  peer->hello_sent_us = 0;
  peer->is_slow = FALSE;
  qfs_rpc_drop_peer(c, peer); /* Fail the requests that were sent while the node was closed. */
  peer->incarnation = peer->process = ++c->next_incarnation;
  peer->opening_since_us = qfs_now_us(c);
  c->env->node_start(c->env, peer->index, peer->incarnation, qfs_evicted(c));
  send_hello(c, peer);
  qfs_wake_at(c, peer->opening_since_us + (gint64)c->config.timeout_ms * 1000);
}

void qfs_peer_lost(QfsCoordinator *c, QfsPeer *peer, QfsPeerState state, const char *reason) {
  QFS_CHECK(c, state == PEER_SUSPECT || state == PEER_CLOSED);
  QFS_ANNOUNCE(node_leaving, c, peer);
  if (peer->state == PEER_JOINING)
    qfs_writes_recheck_later(c);
  peer->is_merely_away = qfs_peer_keeps_rows(peer) && peer->salvage != SALVAGE_WANTED;
  qfs_peer_move(c, peer, state, reason);
  if (peer->salvage == SALVAGE_DONE)
    peer->salvage = SALVAGE_NONE;
  /* Any proposal for a new cluster view went to the node before it was lost, so the proposal no
   * longer counts as sent to this node. */
  c->proposal->sent &= ~QFS_NODE_BIT(peer->index);
  if (state == PEER_SUSPECT) {
    guint doublings = MIN(MAX(peer->suspicions, 1) - 1, SUSPECT_DOUBLINGS_MAX);
    peer->retry_at_us = qfs_now_us(c) + ((gint64)SUSPECT_RETRY_US << doublings);
    qfs_wake_at(c, peer->retry_at_us);
  }
  /* Request the check of the view before failing the node's requests. Their callbacks can resume a
   * write, which must then wait for the next view. */
  qfs_view_recheck_later(c);
  qfs_rpc_drop_peer(c, peer);
  QFS_ANNOUNCE(node_lost, c, peer);
}

void qfs_peer_fail(QfsCoordinator *c, QfsPeer *peer, QfsCause cause, const char *reason) {
  if (peer->state == PEER_CLOSED && peer->reason != NULL)
    return;
  char *copy = g_strdup(reason);
  g_free(peer->reason);
  peer->reason = copy;
  peer->cause = cause;
  qfs_log(c, G_LOG_LEVEL_WARNING, "node %u %s: %s", peer->index,
          peer->awaited != 0 ? "is waiting" : "failed", peer->reason);
  gint64 pause = MIN((gint64)RETRY_FIRST_US << MIN(peer->retries, 5), RETRY_MAX_US);
  peer->retries++;
  peer->retry_at_us = qfs_now_us(c) + pause;
  qfs_wake_at(c, peer->retry_at_us);
  if (peer->state != PEER_CLOSED)
    qfs_peer_lost(c, peer, PEER_CLOSED, peer->reason);
  peer->is_merely_away = FALSE;
  if (peer->process != 0 && !peer->stopping) {
    peer->stopping = TRUE;
    c->env->node_stop(c->env, peer->index);
  }
}

/* A node that is being salvaged is treated like one with a slow disk. The store continues without
 * it if it can, requests wait for it otherwise, and it catches up afterwards. */
void qfs_peer_storage_failed(QfsCoordinator *c, QfsPeer *peer, QfsCause cause, const char *reason,
                             gboolean is_corrupt) {
  reason = reason != NULL ? reason : "storage failure";
  if (!is_corrupt) {
    qfs_peer_fail(c, peer, cause, reason);
    return;
  }
  if (peer->state == PEER_CLOSED || peer->state == PEER_SUSPECT)
    return;
  qfs_log(c, G_LOG_LEVEL_WARNING, "node %u is repairing its replica: %s", peer->index, reason);
  /* If the node fails again before it is back in sync, the next salvage starts only after a growing
   * pause, like the retry of a slow node. */
  const gboolean starts_at_once = peer->state == PEER_TRUSTED || peer->salvage == SALVAGE_NONE;
  peer->suspicions += !starts_at_once;
  peer->salvage = SALVAGE_WANTED;
  g_free(peer->salvage_reason);
  peer->salvage_reason = g_strdup(reason);
  peer->salvage_cause = cause;
  peer->is_slow = TRUE;
  peer->alive_us = qfs_now_us(c);
  qfs_peer_lost(c, peer, PEER_SUSPECT, peer->salvage_reason);
  if (starts_at_once) {
    peer->retry_at_us = peer->alive_us;
    qfs_wake_at(c, peer->retry_at_us);
  }
}

/* Returns TRUE for message types that add data. A node that is short of disk space refuses these
 * while it still accepts all others. Refused writes wait (write.c), and refused
 * repairs are retried. */
static gboolean brings_data(QfsMessageType type) {
  return type == QFS_MESSAGE_APPLY || type == QFS_MESSAGE_CHUNKS || type == QFS_MESSAGE_INTENT ||
         type == QFS_MESSAGE_REPAIR;
}

gboolean qfs_peer_reply_ok(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply) {
  switch (reply->status) {
  case QFS_OK:
    return TRUE;
  /* The node refused the request because it has promised to follow a newer epoch of the cluster
   * view. Propose a still higher epoch, unless the coordinator has already reached the node's
   * epoch in the meantime. */
  case QFS_STALE:
    if (reply->epoch > (c->view_state->is_stable ? c->view.epoch : c->proposal->view.epoch)) {
      c->view_state->epoch_seen = MAX(c->view_state->epoch_seen, reply->epoch);
      c->view_state->is_stale = TRUE;
      qfs_view_recheck_later(c);
    }
    return FALSE;
  /* A record reached the node before the patch (partial chunk write) that the record refers to. */
  case QFS_BUSY:
    return FALSE;
  case QFS_NO_SPACE:
    if (!brings_data(reply->type)) {
      c->full |= QFS_NODE_BIT(peer->index);
      if (reply->stats.disk_total != 0)
        peer->stats = reply->stats;
      QFS_ANNOUNCE(node_full, c);
    }
    return FALSE;
  default:
    if (reply->bad != NULL)
      QFS_ANNOUNCE(bad_row, c, peer, reply->bad, reply->reason);
    else
      qfs_peer_storage_failed(c, peer, reply->cause, reply->reason, reply->corrupt);
    return FALSE;
  }
}

gboolean qfs_peer_require_reply_ok(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply) {
  if (reply == NULL || reply->status != QFS_NO_SPACE)
    return reply != NULL && qfs_peer_reply_ok(c, peer, reply);
  qfs_peer_fail(c, peer, reply->reason ? reply->cause : QFS_CAUSE(FULL),
                reply->reason ? reply->reason : "disk full");
  return FALSE;
}

/* Returns `full` plus all nodes that share a nearly full disk with one of them. Which node on such
 * a disk runs out of space first is a matter of chance, so none of them can replace another. */
static QfsNodeSet with_disk_sharers(const QfsCoordinator *c, QfsNodeSet full) {
  const guint replicas = qfs_replicas(c), files = MAX(qfs_nodes(c), replicas);
  QFS_FOR_EACH_NODE (node, full) {
    const QfsReplicaStats *stats = &c->peer[node].stats;
    if (stats->disk_total == 0 ||
        stats->disk_free >= qfs_node_stats_headroom(stats, files, replicas))
      continue;
    for (guint i = 1; i <= c->n_peers; i++)
      if (c->peer[i].stats.disk == stats->disk)
        full |= QFS_NODE_BIT(i);
  }
  return full;
}

void qfs_peers_fail_full(QfsCoordinator *c) {
  const QfsNodeSet full = c->full & qfs_peers_alive(c);
  c->full = 0;
  c->stays_full = qfs_peers_suffice(c, ~with_disk_sharers(c, full)) ? 0 : full;
  /* Keep the nodes with full disks in service if the other nodes are too few without them, as
   * when all nodes share one disk. Marking the full nodes as failed would make their data
   * unreadable too. */
  if (full == 0 || c->stays_full != 0)
    return;
  QFS_FOR_EACH_NODE (node, full)
    qfs_peer_fail(c, &c->peer[node], QFS_CAUSE(FULL),
                  "disk full: the node cannot even record which writes it has stored");
}

QfsNodeSet qfs_peer_awaited(const QfsCoordinator *c, const QfsPeer *peer) {
  QfsNodeSet awaited = peer->awaited & ~qfs_evicted(c);
  if (c->view_state->is_known)
    awaited &= c->view.base | c->view.in_sync;
  for (guint i = 1; i <= c->n_peers && awaited != 0; i++)
    if (c->peer[i].awaited != 0 ||
        (qfs_node_set_has(qfs_peers_intact(c), i) && c->peer[i].meta.has_view))
      awaited &= ~QFS_NODE_BIT(i);
  return awaited;
}

void qfs_peer_gone(QfsCoordinator *c, QfsPeer *peer, const GError *failure, QfsNodeSet awaited) {
  gboolean expected = peer->stopping;
  peer->awaited = expected ? 0 : awaited;
  peer->stopping = FALSE;
  peer->process = 0;
  if (failure != NULL && !expected)
    qfs_peer_fail(c, peer, qfs_cause_of(failure), failure->message);
  if (peer->state != PEER_CLOSED)
    qfs_peer_lost(c, peer, PEER_CLOSED, "it has stopped");
  if (peer->goal == GOAL_UP && peer->reason == NULL)
    peer->retry_at_us = qfs_now_us(c);
  if (peer->goal == GOAL_UP && peer->retry_at_us != 0)
    qfs_wake_at(c, peer->retry_at_us);
  qfs_view_recheck_later(c);
}
