/* coordinator.c - creates and frees the coordinator, dispatches its events, and tracks the state
 * of each node. */
#include "cluster/replicas/coordinator_private.h"
#include "cluster/replicas/node/node.h"
#include "storage/broken.h"

#include <string.h>

#define RETRY_FIRST_US (1000 * 1000)
#define RETRY_MAX_US (30 * 1000 * 1000)
#define SUSPECT_RETRY_US (500 * 1000)
#define SUSPECT_DOUBLINGS_MAX 3

void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) {
  va_list args;
  va_start(args, format);
  g_autofree char *line = g_strdup_vprintf(format, args);
  va_end(args);
  c->env->log(c->env, level, line);
}

void qfs_wake_at(QfsCoordinator *c, gint64 at_us) {
  if (c->wake_us != 0 && c->wake_us <= at_us)
    return;
  c->wake_us = at_us;
  c->env->wake_at(c->env, at_us);
}

guint64 qfs_next_seq(QfsCoordinator *c) {
  /* A sequence number uses the epoch of the current cluster view, which a majority of the nodes
   * has stored. A higher epoch that some node has promised is not used, because it may belong to
   * another coordinator. */
  c->last_seq = QFS_SEQ(c->view.epoch, ++c->counter);
  return c->last_seq;
}

QfsCoordinator *qfs_coordinator_new(QfsEnv *env, const QfsCoordinatorConfig *config) {
  g_assert(config->nodes >= 1 && config->nodes <= QFS_NODES_MAX);
  g_assert(config->replicas >= 1 && config->replicas <= config->nodes);
  QfsCoordinator *c = g_new0(QfsCoordinator, 1);
  c->env = env;
  c->config = *config;
  c->scrub_state.scrubbed_ms = config->scrubbed_ms;
  c->n_peers = config->nodes;
  for (guint i = 1; i <= QFS_NODES_MAX; i++)
    c->peer[i].index = i;
  c->rpc.by_cookie = g_hash_table_new(g_int64_hash, g_int64_equal);
  c->keys = g_hash_table_new(g_str_hash, g_str_equal);
  qfs_record_cache_init(c);
  qfs_directory_cache_init(c);
  qfs_directories_init(c);
  c->writes.intents = g_ptr_array_new();
  c->writes.intents_of =
      g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)g_ptr_array_unref);
  c->chunks.objects = g_hash_table_new(qfs_object_id_hash, qfs_object_id_equal);
  c->chunks.abandoned =
      g_hash_table_new_full(qfs_object_id_hash, qfs_object_id_equal, g_free, g_free);
  c->chunks.staged = g_hash_table_new_full(qfs_object_id_hash, qfs_object_id_equal, g_free, NULL);
  c->chunks.next_object = env->random(env);
  qfs_history_init(c);
  return c;
}

void qfs_coordinator_start(QfsCoordinator *c) {
  for (guint i = 1; i <= c->n_peers; i++) {
    c->peer[i].wanted = TRUE;
    qfs_peer_start(c, &c->peer[i]);
  }
  qfs_wake_at(c, c->env->now_us(c->env) + (gint64)c->config.timeout_ms * 1000);
  qfs_after_event(c);
}

void qfs_coordinator_free(QfsCoordinator *c) {
  if (c == NULL)
    return;
  c->closing = TRUE;
  for (GList *link = c->ops.head; link != NULL; link = link->next) {
    QfsOp *op = link->data;
    if (op->request != NULL) {
      QfsRequest *request = op->request;
      op->request = NULL;
      request->status = QFS_UNKNOWN;
      if (op->own_done != NULL)
        qfs_request_free(request); /* The coordinator created this request itself. */
      else
        c->env->complete(c->env, request);
    }
  }
  /* Only the containers are freed here. The operations, writes and callbacks that still wait for
   * nodes will never be answered, and their memory is released when the process exits. */
  g_hash_table_unref(c->rpc.by_cookie);
  g_hash_table_unref(c->keys);
  qfs_record_cache_clear(c);
  qfs_directory_cache_clear(c);
  g_free(c->new_directories.changed);
  qfs_directories_clear(c);
  g_clear_pointer(&c->recovered_children, g_hash_table_unref);
  g_hash_table_unref(c->chunks.objects);
  g_ptr_array_unref(c->writes.intents);
  g_hash_table_unref(c->writes.intents_of);
  g_hash_table_unref(c->chunks.abandoned);
  g_hash_table_unref(c->chunks.staged);
  qfs_hedged_reads_clear(c);
  qfs_history_clear(c);
  qfs_repairs_clear(c);
  qfs_scrub_clear(c);
  qfs_waiters_clear(&c->repair.waiters);
  qfs_waiters_clear(&c->liveness.quorum_waiters);
  for (guint i = 1; i <= QFS_NODES_MAX; i++) {
    g_free(c->peer[i].reason);
    g_free(c->peer[i].quarantine);
    g_free(c->peer[i].quarantine_wanted);
    qfs_lag_forget(&c->peer[i]);
  }
  g_free(c->failure);
  g_free(c);
}

void qfs_after_event(QfsCoordinator *c) {
  for (guint round = 0; c->view_dirty && round < 16; round++) {
    c->view_dirty = FALSE;
    qfs_recovery_consider(c);
    qfs_view_evaluate(c);
    qfs_catchup_consider(c);
    qfs_resize_consider(c);
    qfs_rebalance_consider(c);
    qfs_strays_consider(c);
    /* Re-examine the writes that waited for a node that has been lost. If the cluster view (the
     * set of in-sync nodes) is changing, they are re-examined when the new view is installed. */
    if (c->joiner_lost && c->view_stable) {
      c->joiner_lost = FALSE;
      qfs_writes_dispatch(c);
    }
  }
  if (c->tombstone_gc.run != NULL || c->tombstone_gc.forced || c->tombstone_gc.again)
    qfs_tombstone_gc_consider(c);
  qfs_repairs_consider(c);
  if (c->recovered_children != NULL)
    qfs_lost_directories_consider(c);
  if (c->scrub != NULL || c->scrub_state.forced)
    qfs_scrub_consider(c);
  if (c->chunk_gc.run != NULL || c->chunk_gc.wanted || c->chunk_gc.proving)
    qfs_chunk_gc_consider(c);
  if (!g_queue_is_empty(&c->stalled))
    qfs_ops_resume(c);
  if (c->history.is_busy)
    qfs_history_consider(c);
  if (!g_queue_is_empty(&c->liveness.quorum_waiters))
    qfs_quorum_waiters_poll(c);
  if (!g_queue_is_empty(&c->node_ops))
    qfs_op_node_poll(c);
  if (c->view_dirty)
    qfs_wake_at(c, c->env->now_us(c->env));
}

/* ---- Events ---- */

void qfs_coordinator_submit(QfsCoordinator *c, QfsRequest *request) {
  guint64 *counter = qfs_change_counter(c, request);
  if (counter != NULL)
    ++*counter;
  switch (request->type) {
  case QFS_REQUEST_GET:
    (request->snapshot != 0 ? qfs_op_get_history : qfs_op_get)(c, request);
    break;
  case QFS_REQUEST_READ:
    qfs_op_read(c, request);
    break;
  case QFS_REQUEST_SEEK:
    qfs_op_seek(c, request);
    break;
  case QFS_REQUEST_LIST:
    (request->snapshot != 0 ? qfs_op_list_history : qfs_op_list)(c, request);
    break;
  case QFS_REQUEST_WRITE:
  case QFS_REQUEST_CREATE:
  case QFS_REQUEST_SETATTR:
  case QFS_REQUEST_REMOVE:
  case QFS_REQUEST_RENAME:
  case QFS_REQUEST_LINK:
    if (request->type == QFS_REQUEST_WRITE && (request->flags & QFS_WRITE_STAGE))
      qfs_op_stage(c, request);
    else
      qfs_op_change(c, request, NULL, NULL);
    break;
  case QFS_REQUEST_SYNC:
    qfs_op_sync(c, request, NULL, NULL);
    break;
  case QFS_REQUEST_NODE:
    qfs_op_node(c, request);
    break;
  case QFS_REQUEST_GC:
    qfs_op_gc(c, request);
    break;
  case QFS_REQUEST_SCRUB:
    qfs_op_scrub(c, request);
    break;
  case QFS_REQUEST_SNAPSHOTS:
    qfs_op_snapshots(c, request);
    break;
  case QFS_REQUEST_KEEP:
  case QFS_REQUEST_LOCK:
  case QFS_REQUEST_PROGRAM:
    g_assert_not_reached(); /* Only the etcd engine receives these requests. */
  }
  qfs_after_event(c);
}

void qfs_coordinator_receive(QfsCoordinator *c, QfsMessage *reply) {
  qfs_rpc_receive(c, reply);
  qfs_after_event(c);
}

void qfs_coordinator_read_done(QfsCoordinator *c, QfsRead *read) {
  qfs_hedged_reads_receive(c, read);
  qfs_after_event(c);
}

void qfs_coordinator_tick(QfsCoordinator *c) {
  gint64 now_us = c->env->now_us(c->env);
  c->wake_us = 0;
  qfs_rpc_tick(c, now_us);
  qfs_liveness_tick(c, now_us);
  qfs_hedged_reads_tick(c, now_us);
  qfs_writes_tick(c, now_us);
  qfs_sync_round_tick(c, now_us);
  qfs_ops_tick(c, now_us);
  qfs_recovery_consider(c);
  qfs_catchup_consider(c);
  qfs_rebalance_consider(c);
  qfs_strays_consider(c);
  qfs_tombstone_gc_consider(c);
  qfs_scrub_consider(c);
  qfs_chunk_gc_consider(c);
  c->history.is_busy = c->config.has_history;
  qfs_after_event(c);
}

void qfs_coordinator_config_set(QfsCoordinatorConfig *config, const QfsSettings *settings) {
  config->sync = qfs_settings_get(settings, QFS_SETTING_SYNC) != 0;
  config->size_max = qfs_settings_get(settings, QFS_SETTING_SIZE);
  config->history_s = (guint)qfs_settings_get(settings, QFS_SETTING_HISTORY);
  config->history_size = qfs_settings_get(settings, QFS_SETTING_HISTORY_SIZE);
  config->snapshot_interval_ms = (guint)qfs_settings_get(settings, QFS_SETTING_SNAPSHOT_INTERVAL);
  config->tombstone_grace_s = (guint)qfs_settings_get(settings, QFS_SETTING_TOMBSTONE_GRACE);
  config->scrub_period_s = (guint)qfs_settings_get(settings, QFS_SETTING_SCRUB_INTERVAL);
}

void qfs_coordinator_configure(QfsCoordinator *c, const QfsSettings *settings) {
  const QfsCoordinatorConfig previous = c->config;
  qfs_coordinator_config_set(&c->config, settings);
  if (c->config.size_max != previous.size_max)
    c->quota.refused = 0;
  if (c->config.scrub_period_s != previous.scrub_period_s)
    qfs_scrub_reschedule(c);
  qfs_history_reconfigure(c, &previous);
  qfs_after_event(c);
}

void qfs_coordinator_node_gone(QfsCoordinator *c, guint node, guint64 incarnation,
                               const char *reason) {
  QfsPeer *peer = &c->peer[node];
  if (incarnation != peer->process)
    return;
  gboolean expected = peer->stopping;
  peer->stopping = FALSE;
  peer->process = 0;
  if (reason != NULL && !expected)
    qfs_peer_fail(c, peer, reason, FALSE);
  if (peer->state != PEER_CLOSED)
    qfs_peer_lost(c, peer, PEER_CLOSED);
  if (peer->wanted && peer->reason == NULL)
    peer->retry_at_us = c->env->now_us(c->env);
  if (peer->wanted && peer->retry_at_us != 0)
    qfs_wake_at(c, peer->retry_at_us);
  c->view_dirty = TRUE;
  qfs_after_event(c);
}

void qfs_coordinator_shutdown(QfsCoordinator *c) {
  c->closing = TRUE;
  qfs_sync_round_start(c);
  qfs_after_event(c);
}

/* ---- Peers ---- */

/* Returns TRUE if the node is no longer a member of the cluster and cannot have any write that
 * is not yet durable, so that nothing in its replica is needed. */
static gboolean is_removed_node(const QfsCoordinator *c, guint node) {
  QfsNodeSet sets = qfs_view_all(c) | c->view.in_sync;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    sets |= c->view.non_durable[i].nodes;
  return !qfs_set_has(sets, node);
}

static void want_quarantine(QfsPeer *peer, const char *reason) {
  g_free(peer->quarantine_wanted);
  peer->quarantine_wanted = g_strdup(reason);
}

void qfs_peer_note_quarantine(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply) {
  g_free(peer->quarantine);
  peer->quarantine = g_strdup(reply->quarantine);
  /* The node's last statistics are older than this reply. */
  peer->stats.is_quarantine_gone = FALSE;
  if (!reply->more)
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
    peer->rebuild = TRUE;
    peer->rebuild_started = peer->restored = FALSE;
    return;
  }
  gboolean is_damage = FALSE;
  if (peer->evicted && BROKEN(evicted_not_wiped))
    peer->rebuild = FALSE;
  const gboolean is_evicted = peer->evicted && !BROKEN(evicted_not_wiped);
  const char *rebuild_reason =
      is_evicted ? "it was evicted"
                 : qfs_view_rebuild_reason(&c->view, &peer->meta, c->durable_mark, &is_damage);
  if (!peer->damaged && !peer->evicted && qfs_view_is_rebuilding(&c->view, &peer->meta) &&
      peer->meta.generation >= c->view.generation[peer->index - 1]) {
    peer->rebuild = peer->rebuild_started = TRUE; /* The node resumes its interrupted rebuild. */
    return;
  }
  peer->rebuild_started = FALSE;
  if (rebuild_reason == NULL || peer->rebuild)
    return;
  peer->rebuild = peer->restored = TRUE;
  if (is_damage)
    want_quarantine(peer, rebuild_reason);
  if (c->view.epoch != 0)
    qfs_log(c, G_LOG_LEVEL_WARNING,
            "node %u: its replica is unusable because %s; rebuilding it from the other nodes",
            peer->index, rebuild_reason);
}

static void hello_done(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  if (reply == NULL)
    return;
  if (reply->status != QFS_OK || reply->meta == NULL) {
    qfs_peer_storage_failed(c, peer, reply->reason, reply->corrupt);
    return;
  }
  c->stat.bad_pages += reply->salvaged_pages;
  /* The damage may have been a lost write, and it is unknown which rows that affected. */
  if (peer->salvage == SALVAGE_WANTED || reply->salvaged_pages > 0)
    qfs_invalidate_caches(c, NULL);
  if (peer->salvage == SALVAGE_WANTED)
    peer->salvage = SALVAGE_DONE;
  gint64 took_us = peer->hello_sent_us != 0 ? c->env->now_us(c->env) - peer->hello_sent_us : 0;
  const gboolean others_count = c->serving && c->recovery == NULL && !c->blocked;
  if (others_count && took_us > (gint64)c->config.timeout_ms * 375 &&
      qfs_peer_is_too_slow(c, peer, took_us)) {
    /* The node is too slow to catch up now. It is contacted again after a pause. */
    peer->is_slow = TRUE;
    peer->suspicions++;
    peer->rpc_us = took_us;
    qfs_peer_lost(c, peer, PEER_SUSPECT);
    return;
  }
  peer->meta = *reply->meta;
  qfs_peer_note_quarantine(c, peer, reply);
  /* A replica that has never stored a cluster view is new, so it has no data to quarantine. */
  if (!peer->meta.has_view)
    g_clear_pointer(&peer->quarantine_wanted, g_free);
  peer->stats = reply->stats;
  if (peer->meta.has_view && c->config.store[0] != '\0' &&
      strcmp(peer->meta.view.store, c->config.store) != 0) {
    qfs_peer_fail(c, peer, "its replica belongs to another store", FALSE);
    return;
  }
  c->epoch_seen = MAX(c->epoch_seen, peer->meta.promised_epoch);
  g_clear_pointer(&peer->reason, g_free);
  peer->retry_at_us = 0;
  peer->state = PEER_KNOWN;
  qfs_idle_merge_meta(c, &peer->meta);
  qfs_idle_send_wake(c, QFS_NODE_BIT(peer->index));
  qfs_recovery_meet_latecomer(c, peer);
  if (c->view_known)
    qfs_peer_check_replica(c, peer);
  if (!peer->rebuild)
    qfs_repair_known_damage(c, peer, reply);
  c->view_dirty = TRUE;
}

static void send_hello(QfsCoordinator *c, QfsPeer *peer) {
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_HELLO, peer->index);
  message->salvage = peer->salvage == SALVAGE_WANTED;
  qfs_rpc_send(c, peer, message, hello_done, NULL);
}

void qfs_peer_send_hello(QfsCoordinator *c, QfsPeer *peer) {
  if (peer->state != PEER_OPENING)
    peer->state = PEER_OPENING;
  qfs_rpc_drop_peer(c, peer);
  peer->incarnation = ++c->next_incarnation;
  peer->hello_sent_us = c->env->now_us(c->env);
  send_hello(c, peer);
}

void qfs_peer_start(QfsCoordinator *c, QfsPeer *peer) {
  g_assert(peer->state == PEER_CLOSED && !peer->stopping);
  peer->state = PEER_OPENING;
  peer->crashed = FALSE;
  peer->hello_sent_us = 0;
  peer->is_slow = FALSE;
  qfs_rpc_drop_peer(c, peer); /* Fail the requests that were sent while the node was closed. */
  peer->incarnation = peer->process = ++c->next_incarnation;
  peer->opening_since_us = c->env->now_us(c->env);
  c->env->node_start(c->env, peer->index, peer->incarnation);
  send_hello(c, peer);
  qfs_wake_at(c, peer->opening_since_us + (gint64)c->config.timeout_ms * 1000);
}

void qfs_peer_lost(QfsCoordinator *c, QfsPeer *peer, QfsPeerState state) {
  qfs_catchup_stop(c, peer);
  c->joiner_lost = c->joiner_lost || peer->state == PEER_JOINING;
  peer->state = state;
  if (peer->salvage == SALVAGE_DONE)
    peer->salvage = SALVAGE_NONE;
  /* Any proposal for a new cluster view went to the node before it was lost, so the proposal no
   * longer counts as sent to this node. */
  c->proposal.sent &= ~QFS_NODE_BIT(peer->index);
  if (state == PEER_SUSPECT) {
    guint doublings = MIN(MAX(peer->suspicions, 1) - 1, SUSPECT_DOUBLINGS_MAX);
    peer->retry_at_us = c->env->now_us(c->env) + ((gint64)SUSPECT_RETRY_US << doublings);
    qfs_wake_at(c, peer->retry_at_us);
  }
  qfs_rpc_drop_peer(c, peer);
  QFS_ANNOUNCE(node_lost, c, peer);
  c->view_dirty = TRUE;
}

void qfs_peer_fail(QfsCoordinator *c, QfsPeer *peer, const char *reason, gboolean rebuild) {
  if (peer->state == PEER_CLOSED && peer->reason != NULL)
    return;
  char *copy = g_strdup(reason);
  if (rebuild)
    want_quarantine(peer, reason);
  g_free(peer->reason);
  peer->reason = copy;
  peer->rebuild = peer->rebuild || rebuild;
  peer->damaged = peer->damaged || rebuild;
  peer->restored = peer->restored || rebuild;
  qfs_log(c, G_LOG_LEVEL_WARNING, "node %u failed: %s", peer->index, peer->reason);
  gint64 pause = MIN((gint64)RETRY_FIRST_US << MIN(peer->retries, 5), RETRY_MAX_US);
  peer->retries++;
  peer->retry_at_us = c->env->now_us(c->env) + pause;
  qfs_wake_at(c, peer->retry_at_us);
  if (peer->state != PEER_CLOSED)
    qfs_peer_lost(c, peer, PEER_CLOSED);
  if (peer->process != 0 && !peer->stopping) {
    peer->stopping = TRUE;
    c->env->node_stop(c->env, peer->index);
  }
}

/* A node that is being salvaged is treated like one with a slow disk. The store continues without
 * it if it can, requests wait for it otherwise, and it catches up afterwards. */
void qfs_peer_storage_failed(QfsCoordinator *c, QfsPeer *peer, const char *reason,
                             gboolean is_corrupt) {
  reason = reason != NULL ? reason : "storage failure";
  if (!is_corrupt || BROKEN(corrupt_node_rebuilt)) {
    qfs_peer_fail(c, peer, reason, is_corrupt);
    return;
  }
  if (peer->state == PEER_CLOSED || peer->state == PEER_SUSPECT)
    return;
  qfs_log(c, G_LOG_LEVEL_WARNING, "node %u is repairing its replica: %s", peer->index, reason);
  /* A node that fails again before it is back in sync must wait, as a slow one does. */
  const gboolean starts_at_once = peer->state == PEER_TRUSTED || peer->salvage == SALVAGE_NONE;
  peer->suspicions += !starts_at_once;
  peer->salvage = SALVAGE_WANTED;
  peer->is_slow = TRUE;
  peer->alive_us = c->env->now_us(c->env);
  qfs_peer_lost(c, peer, PEER_SUSPECT);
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
    if (reply->epoch > (c->view_stable ? c->view.epoch : c->proposal.view.epoch)) {
      c->epoch_seen = MAX(c->epoch_seen, reply->epoch);
      c->view_stale = TRUE;
      c->view_dirty = TRUE;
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
      qfs_sync_round_schedule(c);
    }
    return FALSE;
  default:
    if (reply->bad != NULL)
      qfs_repair_bad_row(c, peer, reply->bad, reply->reason);
    else
      qfs_peer_storage_failed(c, peer, reply->reason, reply->corrupt);
    return FALSE;
  }
}

gboolean qfs_peer_require_reply_ok(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply) {
  if (reply == NULL || reply->status != QFS_NO_SPACE)
    return reply != NULL && qfs_peer_reply_ok(c, peer, reply);
  qfs_peer_fail(c, peer, reply->reason ? reply->reason : "disk full", FALSE);
  return FALSE;
}

/* Returns `full` and the other nodes on their disks, if those disks are nearly full. It is a matter
 * of chance which node on such a disk runs out of space first, and none can replace another. */
static QfsNodeSet with_disk_sharers(const QfsCoordinator *c, QfsNodeSet full) {
  const guint replicas = qfs_replicas(c), files = MAX(qfs_coordinator_nodes(c), replicas);
  for (QfsNodeSet rest = full; rest != 0; rest &= rest - 1) {
    const QfsReplicaStats *stats = &c->peer[__builtin_ctzll(rest) + 1].stats;
    if (stats->disk_total == 0 ||
        stats->disk_free >= qfs_node_stats_headroom(stats, files, replicas) ||
        BROKEN(node_replaced_on_its_own_full_disk))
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
  for (QfsNodeSet rest = full; rest != 0; rest &= rest - 1)
    qfs_peer_fail(c, &c->peer[__builtin_ctzll(rest) + 1],
                  "disk full: the node cannot even record which writes it has stored", FALSE);
}

/* ---- Queries ---- */

gboolean qfs_coordinator_is_serving(const QfsCoordinator *c) {
  return c->serving;
}

gboolean qfs_coordinator_is_stuck(const QfsCoordinator *c) {
  /* A node that has just been found corrupt is about to be opened again. */
  const QfsNodeSet opening =
      qfs_peers_in(c, PEER_OPENING) | (qfs_peers_in(c, PEER_SUSPECT) & qfs_peers_salvaging(c));
  return (!c->serving || c->blocked) && c->recovery == NULL && opening == 0;
}

gboolean qfs_coordinator_serves_all_it_can(const QfsCoordinator *c) {
  const QfsNodeSet trusted = qfs_peers_in(c, PEER_TRUSTED);
  const gboolean lacks_nodes =
      !qfs_view_allows(c, trusted) || qfs_set_size(trusted) < qfs_write_quorum(qfs_replicas(c));
  for (guint i = 1; lacks_nodes && i <= c->n_peers; i++)
    if (c->peer[i].catchup != NULL)
      return qfs_coordinator_waits_for(c) != 0 && !c->blocked;
  return TRUE;
}

gboolean qfs_coordinator_is_quiet(const QfsCoordinator *c) {
  if (!c->serving || c->recovery != NULL || !c->view_stable || !qfs_all_writes_durable(c))
    return FALSE;
  if (!qfs_is_idle(c) && qfs_may_become_idle(c) && c->quorum && !c->blocked)
    return FALSE;
  return c->sync_round.sent_mark >= c->durable_mark && !c->sync_round.is_running &&
         !qfs_garbage_waits(c) && c->tombstone_gc.run == NULL && !c->tombstone_gc.again &&
         qfs_history_is_quiet(c) && (c->closing || !qfs_chunk_gc_is_due(c)) &&
         qfs_peers_in(c, PEER_JOINING) == 0 &&
         (qfs_peers_in(c, PEER_KNOWN) & qfs_view_all(c)) == 0 && !c->view_dirty &&
         (c->closing ||
          (!qfs_rebalance_is_due(c) && !qfs_strays_are_due(c) && qfs_resize_is_over(c)));
}

const char *qfs_coordinator_failure(const QfsCoordinator *c) {
  return c->failure;
}

QfsNodeSet qfs_coordinator_replica_set(const QfsCoordinator *c, const char *key) {
  return qfs_replica_set(c, qfs_key_hash(key));
}

QfsNodeSet qfs_coordinator_chunk_replica_set(const QfsCoordinator *c, QfsObjectId object) {
  return qfs_replica_set(c, object.placement);
}

QfsNodeSet qfs_coordinator_owners(const QfsCoordinator *c, const char *key) {
  return qfs_placement_replica_set(qfs_key_hash(key), qfs_view_all(c), qfs_replicas(c));
}

gboolean qfs_coordinator_is_blocked(const QfsCoordinator *c, const char *key) {
  return qfs_is_blocked(c, qfs_key_hash(key));
}
