/* catchup.c - brings a returning node back into sync while the store keeps running.
 *
 * A returning node lacks the writes that it missed, and it may also have rows that it should not
 * have. Suppose that a write reaches only node 3 before a crash, and the store restarts without
 * that node. Readers see the old value. If node 3 later just copied what it lacks, its own row
 * would win as the newest, and the value would change although nobody has written it.
 *
 * The rule is that a node rolls back such divergent rows, and then copies, before it counts as in
 * sync. As soon as it is JOINING, it receives every new write that belongs on it, so it cannot fall
 * behind again. The sequence numbers above the mark at which it left take three steps:
 * 1. Each row that is newer than the valid version of its key is replaced or removed. It was never
 *    acknowledged: recovery scanned enough replicas without finding it, or ran again with this node
 *    while keys were blocked. Writes of the current run are completed on other nodes anyway. The
 *    chunks of removed rows are left to gc/chunk_gc.c.
 * 2. The chunks and then the records that belong on the node are copied from the trusted nodes. A
 *    corrupt row is copied as a placeholder, which a good copy from another node replaces.
 * 3. The intents of finished transactions are removed, the node syncs, and view_change.c proposes an
 *    in-sync set that includes it.
 *
 * Step 1 must not destroy the last copy of a key. After a degraded start, no replica of the key may
 * be in sync, so a discarded row is also compared with the replicas that are catching up. If no
 * node can show the valid version, the catch-up waits for a missing replica or for a recovery, and
 * keeps the row if neither can help. A node that is being rebuilt counts for no quorum and no
 * recovery, so it keeps such a row only if a trusted node has the same write, which may be corrupt.
 *
 * The cost is normally proportional to the data that the node missed. Everything is copied if the
 * node has been assigned further keys, or if it must be rebuilt, in which case it is wiped first.
 *
 * A catch-up is interrupted if it loses its node, or a node from which it still has to copy. The
 * next one skips step 1 and the rows that have been copied, provided that the replica has stayed
 * open and that there has been no recovery and no move of keys. Rows above the durable mark at which
 * the node joined are copied again, because it may have missed some of them.
 */
#include "cluster/embedded/recovery/catchup.h"
#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/gc/chunk_gc.h"
#include "cluster/embedded/history/snapshot_record.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/partial_starts.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/recovery/degraded_start.h"
#include "cluster/embedded/recovery/progress.h"
#include "cluster/embedded/recovery/recovery_private.h"
#include "cluster/embedded/repair/repair.h"
#include "cluster/embedded/replication/deferred_copies.h"
#include "cluster/embedded/replication/key.h"
#include "cluster/embedded/replication/object.h"
#include "cluster/embedded/replication/prerequisites.h"
#include "cluster/embedded/replication/write.h"

#include <string.h>

#define RECORDS_LIMIT 256
#define CHUNKS_LIMIT 16
/* Delay before a key is fetched again after its replicas did not respond or were corrupt. */
#define SILENT_PAUSE_US (50 * 1000)

typedef enum {
  STAGE_WIPE,
  STAGE_INTENTS,
  STAGE_DIVERGENT,
  STAGE_CHUNKS,
  STAGE_RECORDS,
  STAGE_REMOVE_INTENTS,
  STAGE_SYNC,
  STAGE_READY
} Stage;

/* The search for the valid version of a key that no in-sync replica can read. */
typedef struct {
  QfsNodeSet pending;  /* Nodes that have not replied yet. */
  QfsNodeSet failed;   /* Nodes that were lost or could not read the row. */
  gboolean is_refused; /* Some node has failed for another reason than a corrupt row. */
  /* Some node has returned a valid version, or shown that the key has none. */
  gboolean has_witness;
  /* A trusted node has a row, perhaps corrupt, of the same write as the divergent row. */
  gboolean is_copy;
  QfsRecord *newest; /* The newest valid row so far, or NULL. */
} Inquiry;

struct QfsCatchup {
  guint64 id;
  guint node;
  Stage stage;
  guint64 from, until; /* Range of sequence numbers to copy. */
  /* The sequence number up to which all writes were durable when the node began to join. All
   * writes that the node has received since then have greater sequence numbers. */
  guint64 durable_at_join;
  guint64 live_after;      /* Rows above this sequence number were written after the node joined. */
  gboolean is_rolled_back; /* The node's divergent rows have all been rolled back. */
  /* For each source, how far its rows have been copied. The marks do not exceed marks_limit. */
  QfsScanMarks copied[QFS_NODES_MAX + 1];
  guint64 marks_limit;
  QfsNodeSet counted; /* The sources whose rows are included in `progress`. */
  /* TRUE if all rows must be copied, because the node may also lack rows written before it fell
   * out of sync. */
  gboolean everything;
  /* The nodes that were in sync when this node joined. Each of them is scanned for chunks and
   * then for records to copy. */
  QfsNodeSet all;
  /* TRUE if the nodes in `all` do not have all keys. The returning node may have lost unsynced
   * writes that none of them has, so the coordinator must resend those writes before the node is in
   * sync. */
  gboolean awaits_writes;
  QfsNodeSet sources; /* Source nodes that still have to be scanned in the current stage. */
  guint source;
  QfsScanCursor at;
  gboolean more;
  /* The page of the returning node's records that is being checked for divergent rows (versions
   * that were never acknowledged). */
  GPtrArray *divergent_rows;
  guint next_divergent;
  /* TRUE while the check for unacknowledged rows is paused. The check waits for chunks or a
   * transaction intent in flight, for a replica to respond, or for a recovery. */
  gboolean pauses;
  Inquiry inquiry;
  /* Unavailable replicas that may have the version which the current divergent row replaced. */
  QfsNodeSet awaited;
  /* Records that are copied only after the node has the writes that they depend on
   * (deferred_copies.c). */
  GPtrArray *deferred;
  gboolean copying; /* Rows have been sent to the node, and its reply is outstanding. */
  /* IDs of the finished transactions whose intents are still on the node and must be removed. */
  GArray *intents;
  guint intents_left;
  /* The sequence number up to which the node was last asked to record that its data is durable. */
  guint64 mark;
  guint64 sent;
  QfsProgress progress; /* Progress of the copying stages. */
};

typedef struct {
  guint64 id;
  guint node;
} Ticket;

static Ticket *ticket_new(QfsCatchup *u) {
  Ticket *ticket = g_new(Ticket, 1);
  ticket->id = u->id;
  ticket->node = u->node;
  return ticket;
}

/* Returns the catch-up that a callback belongs to, or NULL if that catch-up has ended. Frees the
 * ticket. */
static QfsCatchup *ticket_use(QfsCoordinator *c, gpointer data) {
  g_autofree Ticket *ticket = data;
  QfsCatchup *u = c->peer[ticket->node].catchup;
  return u != NULL && u->id == ticket->id ? u : NULL;
}

static void catchup_restart(QfsCoordinator *c, QfsCatchup *u);

/* Returns TRUE if the reply is usable. Otherwise the catch-up has been restarted, or has ended
 * because its node was lost. */
static gboolean catchup_accepts(QfsCoordinator *c, QfsCatchup *u, QfsPeer *peer,
                                QfsMessage *reply) {
  guint node = u->node;
  if (qfs_peer_require_reply_ok(c, peer, reply)) {
    qfs_repair_bad_rows(c, peer, reply);
    return c->peer[node].catchup == u;
  }
  if (c->peer[node].catchup == u)
    catchup_restart(c, u);
  return FALSE;
}

static void catchup_step(QfsCoordinator *c, QfsCatchup *u);
static gboolean few_suffice(const QfsCoordinator *c, guint node, QfsNodeSet trusted);
static void check_next_divergent(QfsCoordinator *c, QfsCatchup *u);
static void begin_copying(QfsCoordinator *c, QfsCatchup *u);
static void copied(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data);

void qfs_catchup_stop(QfsCoordinator *c, QfsPeer *peer) {
  QfsCatchup *u = peer->catchup;
  if (u == NULL)
    return;
  peer->catchup = NULL;
  qfs_rpc_fence_to_epoch(peer, copied);
  qfs_scan_cursor_reset(&u->at, 0);
  g_clear_pointer(&u->divergent_rows, g_ptr_array_unref);
  qfs_record_unref(u->inquiry.newest);
  g_ptr_array_unref(u->deferred);
  g_array_unref(u->intents);
  peer->holds_mark = FALSE;
  peer->interrupted = u;
}

/* Aborts a catch-up that cannot continue, for example because a source node was lost. The node
 * returns to the state KNOWN, from which a new catch-up starts. */
static void catchup_restart(QfsCoordinator *c, QfsCatchup *u) {
  QfsPeer *peer = &c->peer[u->node];
  qfs_catchup_stop(c, peer);
  if (peer->state == PEER_JOINING) {
    qfs_peer_move(c, peer, PEER_KNOWN, "its catch-up starts again");
    qfs_writes_recheck_later(c);
  }
  qfs_view_recheck_later(c);
}

void qfs_catchup_restart_all(QfsCoordinator *c) {
  for (guint i = 1; i <= c->n_peers; i++) {
    QfsPeer *peer = &c->peer[i];
    if (peer->catchup != NULL && peer->state == PEER_JOINING) {
      qfs_peer_move(c, peer, PEER_KNOWN, "all catch-ups start again");
      qfs_writes_recheck_later(c);
    }
    qfs_catchup_stop(c, peer);
    g_clear_pointer(&peer->interrupted, g_free);
  }
}

/* The node must have recorded that it has all durable writes. Otherwise its replica would look
 * like an outdated copy at the next start. */
gboolean qfs_catchup_ready(const QfsCoordinator *c, const QfsPeer *peer) {
  return peer->catchup != NULL && peer->catchup->stage == STAGE_READY &&
         peer->catchup->mark >= c->durable_mark &&
         !(peer->catchup->awaits_writes && qfs_writes_are_resent_to(c, peer->index));
}

guint qfs_catchup_progress(const QfsPeer *peer) {
  const QfsCatchup *u = peer->catchup;
  return u == NULL ? 0 : u->stage > STAGE_RECORDS ? 99 : qfs_progress_percent(&u->progress);
}

void qfs_catchup_status(const QfsCoordinator *c, const QfsPeer *peer, QfsNodeStatus *out) {
  const QfsCatchup *u = peer->catchup;
  out->progress = qfs_catchup_progress(peer);
  if (u == NULL || (u->stage != STAGE_CHUNKS && u->stage != STAGE_RECORDS))
    return;
  out->read = u->progress.read;
  out->to_read = qfs_progress_all(&u->progress);
  out->left_s = qfs_progress_left_s(&u->progress, qfs_now_us(c));
}

QfsNodeSet qfs_catchup_sources(const QfsCoordinator *c, const QfsPeer *peer) {
  const QfsCatchup *u = peer->catchup;
  if (u == NULL || u->stage < STAGE_CHUNKS)
    return qfs_peers_in(c, PEER_TRUSTED) | qfs_catchup_waits_for(c, peer);
  if (u->stage == STAGE_CHUNKS)
    return u->all;
  return u->stage == STAGE_RECORDS ? u->sources | (u->source != 0 ? QFS_NODE_BIT(u->source) : 0)
                                   : 0;
}

gboolean qfs_catchup_was_full(const QfsPeer *peer) {
  return peer->catchup != NULL && peer->catchup->everything;
}

static gboolean should_hold(QfsCoordinator *c, QfsCatchup *u, guint64 hash) {
  QfsNodeSet with = c->view.in_sync | QFS_NODE_BIT(u->node);
  return qfs_node_set_has(qfs_placement_replica_set(hash, with, qfs_replicas(c)), u->node);
}

/* ---- Step 1: removing divergent rows, which were never acknowledged ---- */

static void divergent_removed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u != NULL && catchup_accepts(c, u, peer, reply))
    check_next_divergent(c, u);
}

/* Returns TRUE if the node was a regular replica of the key before it left. Otherwise the node
 * has the row only as a substitute for another replica. It must then not be given an older
 * version, because strays.c would never find and remove that version. The rows that
 * belong on the node from now on are copied in any case. */
static gboolean held_before(const QfsCoordinator *c, const QfsCatchup *u, guint64 hash) {
  const QfsNodeSet with = c->view.base | QFS_NODE_BIT(u->node);
  return qfs_node_set_has(qfs_placement_replica_set(hash, with, qfs_replicas(c)), u->node);
}

/* Returns TRUE if a node that substituted for a replica must receive the version that it missed
 * in the same step that removes its unacknowledged row, instead of later during copying. This is
 * necessary when fewer nodes than a write quorum are in sync, as can happen after a degraded
 * start. */
static gboolean is_needed_for_quorum(const QfsCoordinator *c, const QfsCatchup *u,
                                     const QfsRecord *record) {
  return qfs_node_set_count(c->view.in_sync) < qfs_write_quorum(qfs_replicas(c)) &&
         record->seq > u->from;
}

/* Returns TRUE if the key is not blocked and has an in-sync replica, even if that node is not
 * responding now. Waiting for that node costs nothing, because the catch-up could not finish
 * without its replies anyway. */
static gboolean is_at_others(const QfsCoordinator *c, const char *key) {
  const guint64 hash = qfs_key_hash(key);
  return qfs_readable_nodes(c, hash) != 0 && !qfs_is_blocked(c, hash);
}

/* Pauses the catch-up, which later checks the current divergent row again. */
static void pause_at_row(QfsCatchup *u) {
  u->next_divergent--;
  u->pauses = TRUE;
}

/* Replaces the current divergent row by the valid version `record`, or removes it if `record` is
 * NULL. An intact row that is not newer than the valid version is kept. */
static void roll_back(QfsCoordinator *c, QfsCatchup *u, QfsRecord *record) {
  QfsRecord *divergent = u->divergent_rows->pdata[u->next_divergent - 1];
  QfsKey *key = qfs_key_find(c, divergent->key);
  QfsRecord *newest = key != NULL && key->have_base ? key->newest : record;
  if (!divergent->is_placeholder && qfs_record_compare(newest, divergent) >= 0) {
    check_next_divergent(c, u);
    return;
  }
  if (record != NULL && !held_before(c, u, qfs_key_hash(divergent->key)) &&
      !is_needed_for_quorum(c, u, record))
    record = NULL;
  /* The replacement record must wait until the node has the writes that it depends on
   * (prerequisites.c). Keep the node's unacknowledged row until then, so that the key is never
   * missing from the node. */
  if (record != NULL && qfs_node_set_has(qfs_prerequisites_missing(c, record), u->node)) {
    pause_at_row(u);
    qfs_deferred_copies_wait(c);
    return;
  }
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_REMOVE, u->node);
  message->key = g_strdup(divergent->key);
  message->records = qfs_records_new();
  g_ptr_array_add(message->records, qfs_record_ref(divergent));
  if (record != NULL)
    g_ptr_array_add(message->records, qfs_record_ref(record));
  qfs_rpc_send(c, &c->peer[u->node], message, divergent_removed, ticket_new(u));
}

/* Returns TRUE if a recovery has gone on without this row of the out-of-sync `node`, and has
 * thereby discarded it. The row is then valid only if the in-sync nodes have it too. */
static gboolean is_discarded(const QfsCoordinator *c, guint node, const QfsRecord *row) {
  return !qfs_node_set_has(c->view.in_sync, node) &&
         !qfs_was_durable_when_left(c, node, row->seq) &&
         (row->seq < c->view.discard_below ||
          qfs_partial_start_discards(c, row->seq, qfs_key_hash(row->key)) != 0);
}

static QfsNodeSet base_replicas(const QfsCoordinator *c, const char *key) {
  return qfs_placement_replica_set(qfs_key_hash(key), c->view.base, qfs_replicas(c));
}

/* Returns TRUE if the catch-up must wait for a recovery, because an undecided key awaits this node,
 * or because `row` is a discarded row of a blocked key. The catch-up cannot skip the row and leave
 * it to that recovery, which does not scan old rows: a discarded row would then stay on the
 * node. */
static gboolean awaits_recovery(const QfsCoordinator *c, const QfsCatchup *u,
                                const QfsRecord *row) {
  return qfs_node_set_has(c->undecided->awaited, u->node) ||
         (qfs_is_blocked(c, qfs_key_hash(row->key)) && is_discarded(c, u->node, row));
}

/* Pauses the catch-up at the current divergent row until one of the key's missing replicas returns,
 * or all of them are evicted. Returns FALSE, and does nothing, if there is no such replica. */
static gboolean await_missing_replica(QfsCoordinator *c, QfsCatchup *u, const char *key) {
  u->awaited = base_replicas(c, key) & ~qfs_peers_alive(c) & ~qfs_evicted(c);
  if (u->awaited != 0)
    pause_at_row(u);
  return u->awaited != 0;
}

/* Called if no node can show the valid version of the current divergent row's key. A discarded row
 * may or may not be its last copy, and may be part of a transaction, so the catch-up pauses until a
 * recovery has decided the key. Returns FALSE, and does nothing, if the row is not discarded, is
 * corrupt, belongs to the history or a marker, or has already been put to a recovery. */
static gboolean ask_recovery(QfsCoordinator *c, QfsCatchup *u, const QfsRecord *row) {
  QfsPeer *peer = &c->peer[u->node];
  if (!is_discarded(c, u->node, row) || row->is_placeholder || row->seq <= peer->disputed_seq ||
      qfs_key_is_history(row->key) || qfs_key_is_marker(row->key))
    return FALSE;
  peer->disputed_seq = row->seq;
  qfs_undecided_add(c, row->key, QFS_NODE_BIT(u->node));
  qfs_view_recheck_later(c);
  pause_at_row(u);
  return TRUE;
}

static void inquiry_decide(QfsCoordinator *c, QfsCatchup *u) {
  const QfsRecord *divergent = u->divergent_rows->pdata[u->next_divergent - 1];
  g_autoptr(QfsRecord) newest = g_steal_pointer(&u->inquiry.newest);
  if ((u->inquiry.failed & ~qfs_peers_alive(c)) != 0) {
    catchup_restart(c, u);
  } else if (qfs_peer_needs_rebuild(&c->peer[u->node])) {
    if (u->inquiry.is_copy)
      check_next_divergent(c, u);
    else if (u->inquiry.is_refused)
      catchup_restart(c, u);
    else
      roll_back(c, u, NULL);
  } else if ((u->inquiry.failed & c->view.in_sync) == 0 &&
             (u->inquiry.has_witness || qfs_record_is_automatic_snapshot(divergent))) {
    /* The record of an automatic snapshot replaces no older version, so it can be rolled back even
     * if no node has shown the key's valid version. */
    roll_back(c, u, newest);
  } else if (!await_missing_replica(c, u, divergent->key) &&
             (u->inquiry.is_refused || !ask_recovery(c, u, divergent))) {
    check_next_divergent(c, u); /* The row may be the only copy left. */
  }
}

static void inquiry_reply(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  const gboolean is_ok = reply != NULL && qfs_peer_reply_ok(c, peer, reply);
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL)
    return;
  Inquiry *inquiry = &u->inquiry;
  const QfsRecord *divergent = u->divergent_rows->pdata[u->next_divergent - 1];
  QfsRecord *row =
      is_ok && reply->records != NULL && reply->records->len > 0 ? reply->records->pdata[0] : NULL;
  /* On a node that is not a replica of the key, a row from before the degraded start may be an
   * outdated leftover. Only rows written by that start or later count there. */
  const gboolean is_recovered =
      row != NULL && row->seq > c->past_sets->found_after && !is_discarded(c, peer->index, row);
  const gboolean is_valid = qfs_node_set_has(base_replicas(c, divergent->key), peer->index)
                                ? row == NULL || !is_discarded(c, peer->index, row)
                                : is_recovered;
  const QfsRecord *known = reply != NULL && reply->bad != NULL ? reply->bad->placeholder : row;
  inquiry->is_copy |= known != NULL && peer->state == PEER_TRUSTED &&
                      (known->seq == divergent->seq || qfs_record_is_version_of(divergent, known));
  if (!is_ok) {
    inquiry->failed |= QFS_NODE_BIT(peer->index);
    inquiry->is_refused |= reply == NULL || reply->bad == NULL;
  } else if (is_valid) {
    inquiry->has_witness = TRUE;
    if (qfs_record_compare(row, inquiry->newest) > 0) {
      qfs_record_unref(inquiry->newest);
      inquiry->newest = qfs_record_ref(row);
    }
  }
  inquiry->pending &= ~QFS_NODE_BIT(peer->index);
  if (inquiry->pending == 0)
    inquiry_decide(c, u);
}

/* Looks for the valid version of a key that has a discarded row and that no in-sync replica can
 * read. A degraded start gave the trusted nodes every version that some replica has missed. Any
 * earlier version is on each replica where no discarded row has replaced it. */
static void inquire(QfsCoordinator *c, QfsCatchup *u, const char *key) {
  const QfsNodeSet trusted = qfs_peers_in(c, PEER_TRUSTED),
                   replicas = base_replicas(c, key) & qfs_peers_intact(c);
  QfsNodeSet asked = trusted | QFS_NODE_BIT(u->node);
  for (guint i = 1; i <= c->n_peers; i++)
    if (qfs_node_set_has(replicas, i) && few_suffice(c, i, trusted))
      asked |= QFS_NODE_BIT(i);
  u->inquiry = (Inquiry){.pending = asked};
  QFS_FOR_EACH_NODE (node, asked) {
    QfsPeer *peer = &c->peer[node];
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_READ, peer->index);
    message->key = g_strdup(key);
    qfs_rpc_send(c, peer, message, inquiry_reply, ticket_new(u));
  }
}

QfsNodeSet qfs_catchup_waits_for(const QfsCoordinator *c, const QfsPeer *peer) {
  const QfsNodeSet awaited = peer->catchup != NULL ? peer->catchup->awaited : 0;
  return awaited != 0 && (awaited & qfs_peers_alive(c)) == 0 ? awaited & ~qfs_evicted(c) : 0;
}

static void divergent_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record,
                              gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL)
    return;
  QfsRecord *divergent = u->divergent_rows->pdata[u->next_divergent - 1];
  if (status != QFS_OK && qfs_view_may_change(c)) {
    /* The key could not be read because of a membership change or a recovery, so restart the
     * catch-up later. */
    catchup_restart(c, u);
    return;
  }
  const gboolean awaits_repair = status == QFS_IO && qfs_repair_is_imminent(c, divergent->key);
  const gboolean may_be_answered = awaits_repair || status == QFS_NO_QUORUM;
  if (may_be_answered && is_at_others(c, divergent->key)) {
    pause_at_row(u);
    qfs_wake_at(c, qfs_now_us(c) + SILENT_PAUSE_US);
    return;
  }
  const guint64 hash = qfs_key_hash(divergent->key);
  if (status == QFS_IO && qfs_peer_needs_rebuild(&c->peer[u->node]) &&
      is_discarded(c, u->node, divergent)) {
    inquire(c, u, divergent->key);
    return;
  }
  if (status == QFS_IO && ask_recovery(c, u, divergent))
    return;
  if (status == QFS_OK)
    roll_back(c, u, record);
  else if (awaits_recovery(c, u, divergent))
    pause_at_row(u);
  else if (qfs_readable_nodes(c, hash) == 0 && !qfs_is_blocked(c, hash) &&
           is_discarded(c, u->node, divergent) &&
           few_suffice(c, u->node, qfs_peers_in(c, PEER_TRUSTED)))
    inquire(c, u, divergent->key);
  else
    /* No other node can answer for the key, so the row may be the only copy left. */
    check_next_divergent(c, u);
}

/* Makes a node that is being rebuilt store the sequence number up to which its rows have been
 * compared with the other nodes. If the rebuild is interrupted, those rows need not be compared
 * again. */
static void send_durable_mark(QfsCoordinator *c, const QfsCatchup *u) {
  if (c->peer[u->node].rebuild != REBUILD_FILLING)
    return;
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_SYNC, u->node);
  message->sync.durable_mark = u->durable_at_join;
  qfs_rpc_send(c, &c->peer[u->node], message, NULL, NULL);
}

static void check_next_divergent(QfsCoordinator *c, QfsCatchup *u) {
  if (u->next_divergent < u->divergent_rows->len) {
    QfsRecord *divergent = u->divergent_rows->pdata[u->next_divergent++];
    qfs_fetch_any(c, divergent->key, divergent_fetched, ticket_new(u));
    return;
  }
  if (u->more)
    catchup_step(c, u);
  else
    begin_copying(c, u);
}

static void begin_copying(QfsCoordinator *c, QfsCatchup *u) {
  u->stage = STAGE_CHUNKS;
  u->marks_limit = u->durable_at_join;
  /* If keys were reassigned from nodes that are still unavailable, this node must store keys
   * that it never had. Copy everything. */
  if ((c->view.base | QFS_NODE_BIT(u->node)) != qfs_view_all(c))
    u->everything = TRUE;
  if (u->everything)
    u->from = 0;
  send_durable_mark(c, u);
  qfs_scan_cursor_reset(&u->at, u->from);
  u->sources = u->all;
  u->source = 0;
  if (!u->is_rolled_back)
    qfs_progress_begin(&u->progress, qfs_node_set_count(u->all), qfs_now_us(c));
  u->is_rolled_back = TRUE;
  catchup_step(c, u);
}

static void divergent_rows_found(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply,
                                 gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  g_clear_pointer(&u->divergent_rows, g_ptr_array_unref);
  u->divergent_rows = reply->records != NULL ? g_ptr_array_ref(reply->records) : qfs_records_new();
  u->next_divergent = 0;
  u->more = reply->scan.has_more && u->divergent_rows->len > 0;
  if (u->divergent_rows->len > 0) {
    QfsRecord *last = u->divergent_rows->pdata[u->divergent_rows->len - 1];
    qfs_scan_cursor_pass_record(&u->at, last);
  }
  u->more &= u->at.seq <= u->live_after;
  qfs_job_note_progress(c, QFS_JOB_CATCHUP);
  check_next_divergent(c, u);
}

/* ---- Step 2: copying ---- */

static guint64 *current_mark(QfsCatchup *u) {
  QfsScanMarks *marks = &u->copied[u->source];
  return u->stage == STAGE_RECORDS ? &marks->records : &marks->chunks;
}

static void page_done(QfsCoordinator *c, QfsCatchup *u) {
  if (u->source != 0)
    qfs_scan_mark_advance(current_mark(u), &u->at, u->more, u->marks_limit);
  if (!u->more)
    u->source = 0;
  qfs_job_note_progress(c, QFS_JOB_CATCHUP);
  catchup_step(c, u);
}

static void copied(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  u->copying = FALSE;
  page_done(c, u);
}

static void copy_on(QfsCoordinator *c, QfsCatchup *u, QfsMessage *message, guint n) {
  if (n == 0) {
    qfs_message_free(message);
    page_done(c, u);
    return;
  }
  u->sent += n;
  u->copying = TRUE;
  qfs_count_copied(c, message);
  if (qfs_peer_needs_rebuild(&c->peer[u->node]) && c->peer[u->node].restored)
    *(message->chunks != NULL ? &c->restored_chunks : &c->restored_records) += n;
  qfs_rpc_send(c, &c->peer[u->node], message, copied, ticket_new(u));
}

static void source_chunks(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_CHUNKS, u->node);
  message->chunks = qfs_chunks_new();
  guint n = reply->chunks != NULL ? reply->chunks->len : 0;
  if (!qfs_node_set_has(u->counted, peer->index))
    qfs_progress_count(&u->progress, (QfsRows){reply->scan.n_records, reply->scan.n_chunks});
  u->counted |= QFS_NODE_BIT(peer->index);
  qfs_progress_read(&u->progress, (QfsRows){.chunks = n}, qfs_now_us(c));
  for (guint i = 0; i < n; i++) {
    QfsChunk *chunk = reply->chunks->pdata[i];
    if (!should_hold(c, u, chunk->object.placement))
      continue;
    g_ptr_array_add(message->chunks, qfs_chunk_copy(chunk));
  }
  if (n > 0) {
    QfsChunk *last = reply->chunks->pdata[n - 1];
    qfs_scan_cursor_pass_chunk(&u->at, last);
  }
  u->more = reply->scan.has_more && n > 0 && u->at.seq <= u->until;
  copy_on(c, u, message, message->chunks->len);
}

static void source_records(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_APPLY, u->node);
  message->records = qfs_records_new();
  guint n = reply->records != NULL ? reply->records->len : 0;
  qfs_progress_read(&u->progress, (QfsRows){.records = n}, qfs_now_us(c));
  for (guint i = 0; i < n; i++) {
    QfsRecord *record = reply->records->pdata[i];
    guint64 hash = qfs_key_hash(record->key);
    /* A placeholder (for a corrupt row) may replace the node's previous version only if its write
     * is durable, and so has other copies. The coordinator still has every write that is not
     * durable, so copy the intact record from there instead. */
    if (record->is_placeholder)
      record = qfs_write_intact_record(c, record);
    if (!should_hold(c, u, hash))
      continue;
    if (qfs_deferred_copies_add(c, u->deferred, u->node, record))
      u->marks_limit = MIN(u->marks_limit, record->seq - 1);
    else
      g_ptr_array_add(message->records, qfs_record_ref(record));
  }
  if (n > 0) {
    QfsRecord *last = reply->records->pdata[n - 1];
    qfs_scan_cursor_pass_record(&u->at, last);
  }
  u->more = reply->scan.has_more && n > 0 && u->at.seq <= u->until;
  copy_on(c, u, message, message->records->len);
}

static void ask_source(QfsCoordinator *c, QfsCatchup *u) {
  QfsPeer *peer = &c->peer[u->source];
  if (u->stage == STAGE_CHUNKS) {
    QfsMessage *message =
        qfs_message_new_scan(QFS_MESSAGE_SCAN_CHUNKS, peer->index, &u->at, CHUNKS_LIMIT);
    message->scan.with_data = message->scan.with_placeholders = TRUE;
    message->scan.with_count = !qfs_node_set_has(u->counted, peer->index);
    qfs_rpc_send(c, peer, message, source_chunks, ticket_new(u));
  } else {
    QfsMessage *message =
        qfs_message_new_scan(QFS_MESSAGE_SCAN_RECORDS, peer->index, &u->at, RECORDS_LIMIT);
    message->scan.with_placeholders = TRUE;
    qfs_rpc_send(c, peer, message, source_records, ticket_new(u));
  }
}

/* ---- Step 3: flushing and finishing ---- */

static void synced(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  /* If more writes have become durable in the meantime, ask the node to flush again. In a busy
   * store, a node that is slower than the others would never reach the durable mark, so the mark is
   * held back until the node has replied. */
  peer->holds_mark = u->mark < c->durable_mark;
  if (peer->holds_mark) {
    catchup_step(c, u);
    return;
  }
  u->stage = STAGE_READY;
  /* The node may have orphaned chunks, from its unacknowledged records that were removed and
   * from values that the other nodes have since discarded. */
  qfs_chunk_gc_want(c);
  qfs_view_recheck_later(c);
}

static void copy_held(QfsCoordinator *c, QfsCatchup *u) {
  GPtrArray *ready = qfs_deferred_copies_take(c, u->deferred, u->node);
  if (ready == NULL)
    return;
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_APPLY, u->node);
  message->records = ready;
  copy_on(c, u, message, ready->len);
}

static void copy_step(QfsCoordinator *c, QfsCatchup *u) {
  if (u->source == 0) {
    if ((u->sources & ~qfs_peers_in(c, PEER_TRUSTED)) != 0) {
      /* A source node is no longer in sync, and rows that only that node has would be missed. */
      catchup_restart(c, u);
      return;
    }
    if (u->sources == 0 && u->deferred->len > 0) {
      copy_held(c, u);
      return;
    }
    if (u->sources == 0) {
      u->stage = u->stage == STAGE_CHUNKS ? STAGE_RECORDS : STAGE_REMOVE_INTENTS;
      u->sources = u->all;
      qfs_scan_cursor_reset(&u->at, u->from);
      catchup_step(c, u);
      return;
    }
    u->source = qfs_node_set_pop(&u->sources);
    qfs_scan_cursor_reset(&u->at, MAX(u->from, *current_mark(u)));
  }
  if (c->peer[u->source].state != PEER_TRUSTED) {
    catchup_restart(c, u);
    return;
  }
  ask_source(c, u);
}

static void wiped(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  /* The node was not joining yet, so the wipe cannot have erased a new write. */
  QFS_CHECK(c, peer->rebuild == REBUILD_WANTED && peer->state == PEER_KNOWN);
  c->stat.rebuilt += peer->restored; /* A new node had no data, so it does not count as rebuilt. */
  peer->rebuild = REBUILD_FILLING;
  peer->meta.wiped = reply->wipe.epoch;
  peer->meta.durable_mark = 0;
  qfs_peer_note_quarantine(c, peer, &reply->wipe.quarantine);
  qfs_invalidate_caches(c, NULL); /* The node may have served outdated rows. */
  u->stage = STAGE_DIVERGENT;
  qfs_view_recheck_later(c); /* The next cluster view records that the node has been wiped. */
  catchup_step(c, u);
}

static void wipe(QfsCoordinator *c, QfsCatchup *u, QfsPeer *peer) {
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_WIPE, u->node);
  message->wipe.quarantine_for = g_strdup(peer->quarantine_wanted);
  qfs_rpc_send(c, peer, message, wiped, ticket_new(u));
}

/* Handles the reply to the removal of a leftover intent, which is the stored decision of a
 * transaction that ended while the node was unavailable. Whether the transaction was completed
 * or abandoned, its records are compared like all others. The intent must be removed, or a later
 * recovery would roll it forward. It is removed only after the rows have been compared and copied,
 * because until then the node may have a part of the transaction, which would look like an ordinary
 * write. */

static void intent_removed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply) || --u->intents_left > 0)
    return;
  u->stage = STAGE_SYNC;
  catchup_step(c, u);
}

static void remove_intents(QfsCoordinator *c, QfsCatchup *u) {
  u->intents_left = u->intents->len;
  if (u->intents_left == 0) {
    u->stage = STAGE_SYNC;
    catchup_step(c, u);
    return;
  }
  g_autoptr(GArray) ids = g_array_ref(u->intents);
  for (guint i = 0; i < ids->len; i++) {
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_COMMIT, u->node);
    message->intent.id = g_array_index(ids, guint64, i);
    message->records = qfs_records_new();
    qfs_rpc_send(c, &c->peer[u->node], message, intent_removed, ticket_new(u));
  }
}

/* Returns TRUE if a transaction's intent (its stored decision) is still active. An intent is
 * active until the request to remove it has been sent to all nodes. A commit that is being
 * resent to a new replica may still be in flight after that, and does not keep the intent
 * active. */
static gboolean still_counts(const QfsCoordinator *c, guint64 intent) {
  for (const GList *link = c->backlog.in_flight.head; link != NULL; link = link->next) {
    const QfsReplicatedWrite *write = link->data;
    const QfsMessageType type = write->message->type;
    if ((type == QFS_MESSAGE_INTENT || type == QFS_MESSAGE_COMMIT) &&
        write->message->intent.id == intent &&
        (write->seq == intent || !qfs_write_is_acknowledged(write) ||
         qfs_garbage_has_intent(c, intent)))
      return TRUE;
  }
  for (const GList *link = c->writes->retained.head; link != NULL; link = link->next)
    if (((const QfsReplicatedWrite *)link->data)->seq == intent)
      return TRUE;
  return FALSE;
}

static void intents_found(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsCatchup *u = ticket_use(c, data);
  if (u == NULL || !catchup_accepts(c, u, peer, reply))
    return;
  for (guint i = 0; reply->intents.stored != NULL && i < reply->intents.stored->len; i++) {
    const QfsIntent *intent = reply->intents.stored->pdata[i];
    if (!still_counts(c, intent->id))
      g_array_append_val(u->intents, intent->id);
  }
  u->stage = STAGE_DIVERGENT;
  catchup_step(c, u);
}

/* ---- Which nodes can catch up ---- */

/* Returns TRUE if the trusted nodes have a copy of every write made while `node` was
 * unavailable. Each write went to all K replicas under the in-sync set of its time, or is still in
 * flight. Any K nodes of each such set must therefore include a trusted node. Sets that
 * contain `node` are skipped, because the node was present then. */
static gboolean sources_suffice(const QfsCoordinator *c, guint node, QfsNodeSet trusted) {
  if (!c->past_sets->is_known)
    return FALSE;
  for (guint i = 0; i < c->past_sets->n_sets; i++) {
    QfsViewSet set = c->past_sets->sets[i].set;
    guint replica_set = MIN(set.replicas, qfs_node_set_count(set.nodes));
    if (!qfs_node_set_has(set.nodes, node) &&
        qfs_node_set_count(set.nodes & ~trusted) >= replica_set)
      return FALSE;
  }
  return TRUE;
}

/* Returns TRUE if `node` can catch up even though the trusted nodes are too few to form an
 * in-sync set. The node itself must have its data from before it left, and the trusted nodes
 * must have the later writes. This is not the case if the node was wiped or if keys have been
 * reassigned (N, K or the base set has changed). The node would then need keys that it never had
 * and that may be on no trusted node. */
static gboolean few_suffice(const QfsCoordinator *c, guint node, QfsNodeSet trusted) {
  const gboolean has_its_keys = qfs_node_set_has(c->view.base, node) &&
                                (qfs_node_set_has(c->view.in_sync, node) ||
                                 (c->view.left_mark[node - 1] & QFS_MARK_INCOMPLETE) == 0);
  if (!has_its_keys)
    return FALSE;
  return !qfs_peer_needs_rebuild(&c->peer[node]) && sources_suffice(c, node, trusted);
}

/* Returns the nodes in `trusted`, plus the nodes that can catch up from them even if they are
 * too few to form an in-sync set. */
static QfsNodeSet nodes_able_to_catch_up(const QfsCoordinator *c, QfsNodeSet trusted) {
  QfsNodeSet set = trusted;
  for (guint i = 1; i <= MIN(c->n_peers, qfs_view_nodes(c)); i++) {
    const QfsPeer *peer = &c->peer[i];
    if ((peer->state == PEER_KNOWN || peer->state == PEER_JOINING) && few_suffice(c, i, trusted))
      set |= QFS_NODE_BIT(i);
  }
  return set;
}

/* Returns TRUE if the trusted nodes have all the data that `node` lacks. */
static gboolean may_catch_up(const QfsCoordinator *c, guint node) {
  const QfsNodeSet trusted = qfs_peers_in(c, PEER_TRUSTED);
  return trusted != 0 &&
         (qfs_view_allows(c, trusted) || (few_suffice(c, node, trusted) &&
                                          qfs_view_allows(c, nodes_able_to_catch_up(c, trusted))));
}

/* ---- The state machine ---- */

static void catchup_step(QfsCoordinator *c, QfsCatchup *u) {
  QfsPeer *peer = &c->peer[u->node];
  switch (u->stage) {
  case STAGE_WIPE:
    wipe(c, u, peer);
    break;
  case STAGE_INTENTS:
    qfs_rpc_send(c, peer, qfs_message_new(QFS_MESSAGE_INTENTS, u->node), intents_found,
                 ticket_new(u));
    break;
  case STAGE_DIVERGENT: {
    /* The node starts receiving new writes only now, so that a wipe cannot erase any of them. */
    if (peer->state == PEER_KNOWN) {
      if (!may_catch_up(c, u->node)) {
        /* The nodes that were to serve as sources are no longer available. */
        catchup_restart(c, u);
        return;
      }
      qfs_peer_move(c, peer, PEER_JOINING, "it is catching up");
      u->until = c->last_seq;
      u->live_after = MAX(c->last_seq, QFS_SEQ(c->view.epoch, 0));
      u->durable_at_join = c->durable_mark;
      /* Choose the nodes to copy from only now. A node that came into sync after this catch-up
       * began may have writes made since then. */
      u->all = qfs_peers_in(c, PEER_TRUSTED);
      u->awaits_writes = !qfs_view_allows(c, u->all);
      qfs_writes_join(c, u->awaits_writes);
      if (peer->catchup != u)
        return;
    }
    if (u->is_rolled_back) {
      begin_copying(c, u);
      return;
    }
    QfsMessage *message =
        qfs_message_new_scan(QFS_MESSAGE_SCAN_RECORDS, u->node, &u->at, RECORDS_LIMIT);
    message->scan.with_placeholders = TRUE;
    qfs_rpc_send(c, peer, message, divergent_rows_found, ticket_new(u));
    break;
  }
  case STAGE_REMOVE_INTENTS:
    remove_intents(c, u);
    break;
  case STAGE_CHUNKS:
  case STAGE_RECORDS:
    copy_step(c, u);
    break;
  case STAGE_SYNC: {
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_SYNC, u->node);
    /* Make the node record a durable sequence number at least as high as the next cluster view
     * will expect of it. That view may never reach this node, although other nodes act on it. */
    u->mark = message->sync.mark =
        qfs_view_max_durable_mark(c, c->view.in_sync | qfs_peers_in(c, PEER_JOINING));
    qfs_rpc_send(c, peer, message, synced, ticket_new(u));
    break;
  }
  case STAGE_READY:
    break;
  }
}

/* Forgets how far the node's catch-up has copied, where changes to the node or to its sources have
 * made that progress invalid. */
static void forget_invalid_progress(QfsCoordinator *c, QfsPeer *peer) {
  if (peer->state == PEER_CLOSED || peer->state == PEER_TRUSTED || peer->salvage == SALVAGE_WANTED)
    g_clear_pointer(&peer->interrupted, g_free);
  /* A scan of a damaged source may have missed rows, so copy from that source again from the
   * beginning. */
  QfsCatchup *u = peer->catchup != NULL ? peer->catchup : peer->interrupted;
  for (guint i = 1; u != NULL && i <= c->n_peers; i++)
    if (!qfs_peer_keeps_rows(&c->peer[i]))
      u->copied[i] = (QfsScanMarks){0};
}

static void inherit_progress(QfsCatchup *u, const QfsCatchup *earlier) {
  u->is_rolled_back = earlier->is_rolled_back;
  u->everything |= earlier->everything;
  u->counted = earlier->counted;
  u->progress = earlier->progress;
  memcpy(u->copied, earlier->copied, sizeof u->copied);
}

void qfs_catchup_start(QfsCoordinator *c, QfsPeer *peer) {
  static guint64 ids; /* Source of unique IDs, which are only compared for equality. */
  QFS_CHECK(c, peer->state == PEER_KNOWN && peer->catchup == NULL);
  QFS_CHECK(c, !c->work->recovery.is_running);
  QfsNodeSet trusted = qfs_peers_in(c, PEER_TRUSTED);
  if (trusted == 0)
    return; /* There is no node to copy from. */
  QfsCatchup *u = g_new0(QfsCatchup, 1);
  u->id = ++ids;
  u->node = peer->index;
  u->stage = peer->rebuild == REBUILD_WANTED ? STAGE_WIPE : STAGE_INTENTS;
  u->everything = qfs_peer_needs_rebuild(peer) ||
                  (c->view.left_mark[peer->index - 1] & QFS_MARK_INCOMPLETE) != 0;
  u->from = qfs_catchup_from(c, peer);
  qfs_scan_cursor_reset(&u->at, u->from);
  u->deferred = qfs_records_new();
  u->intents = g_array_new(FALSE, FALSE, sizeof(guint64));
  if (peer->interrupted != NULL && u->stage != STAGE_WIPE)
    inherit_progress(u, peer->interrupted);
  g_clear_pointer(&peer->interrupted, g_free);
  peer->catchup = u;
  qfs_log(c, G_LOG_LEVEL_MESSAGE, "node %u %s", peer->index,
          peer->rebuild == REBUILD_FILLING ? "is resuming its rebuild from the other nodes"
          : qfs_peer_needs_rebuild(peer)   ? "is being rebuilt from the other nodes"
                                           : "is catching up");
  catchup_step(c, u);
}

gboolean qfs_catchup_may_complete(const QfsCoordinator *c, QfsNodeSet nodes) {
  QfsNodeSet trusted = qfs_peers_in(c, PEER_TRUSTED) & nodes;
  return trusted != 0 && qfs_view_allows(c, nodes_able_to_catch_up(c, trusted) & nodes);
}

/* Returns TRUE if the catch-up has copied everything except the records that wait for writes
 * that they depend on. */
static gboolean is_waiting(const QfsCatchup *u) {
  return u->stage == STAGE_RECORDS && u->source == 0 && u->sources == 0 && u->deferred->len > 0 &&
         !u->copying;
}

static gboolean may_resume(const QfsCoordinator *c, const QfsPeer *peer) {
  const QfsCatchup *u = peer->catchup;
  return u->pauses && qfs_catchup_waits_for(c, peer) == 0 &&
         !awaits_recovery(c, u, u->divergent_rows->pdata[u->next_divergent]);
}

void qfs_catchup_consider(QfsCoordinator *c) {
  for (guint i = 1; i <= c->n_peers; i++)
    forget_invalid_progress(c, &c->peer[i]);
  if (!qfs_view_is_in_effect(c) || c->closing)
    return;
  QfsNodeSet trusted = qfs_peers_in(c, PEER_TRUSTED);
  for (guint i = 1; i <= MIN(c->n_peers, qfs_view_nodes(c)); i++) {
    QfsPeer *peer = &c->peer[i];
    if (peer->catchup != NULL && may_resume(c, peer)) {
      peer->catchup->awaited = 0;
      peer->catchup->pauses = FALSE;
      check_next_divergent(c, peer->catchup);
    } else if (peer->catchup != NULL && is_waiting(peer->catchup)) {
      copy_held(c, peer->catchup);
    }
    if (peer->catchup != NULL && peer->catchup->stage == STAGE_READY &&
        peer->catchup->mark < c->durable_mark) {
      peer->catchup->stage = STAGE_SYNC;
      catchup_step(c, peer->catchup);
    }
    if (peer->state != PEER_KNOWN || peer->catchup != NULL || trusted == 0)
      continue;
    if ((qfs_has_blocked_keys(c) && !qfs_node_set_has(c->work->recovery.seen, i)) ||
        qfs_node_set_has(c->undecided->awaited, i))
      /* A recovery must scan this node first. After a wipe, the node would count as scanned
       * although its writes were never seen. */
      continue;
    if (qfs_has_lost_keys(c) &&
        (qfs_peer_needs_rebuild(peer) || !qfs_node_set_has(c->view.base, i)))
      /* Delay the catch-up until the rebalance has decided what remains of the keys that lost
       * all their replicas. */
      continue;
    if (may_catch_up(c, i))
      qfs_catchup_start(c, peer);
  }
}
