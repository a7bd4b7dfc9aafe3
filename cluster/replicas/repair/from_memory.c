/* from_memory.c - repairs the corrupt record of a key that is being written, using the newest
 * acknowledged version in memory.
 *
 * Unlike repair.c, this repair waits neither for the key's lock nor for the writes in flight. A
 * node cannot compare a write with a corrupt row and refuses the write, so a write that needs
 * this node for its quorum is itself waiting for the repair.
 *
 * Afterwards the writes in flight are sent to the node again. This includes writes that the node
 * had already acknowledged, because the replaced row may have been one of them.
 */
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

typedef struct {
  gboolean bad, absent;
  guint64 fingerprint;
} Found;

typedef struct {
  QfsRepair *repair;
  QfsKey *key;
  guint64 epoch;
  QfsNodeSet asked;
  guint left;
  gboolean failed;
  Found at[QFS_NODES_MAX + 1];
} Work;

gboolean qfs_repair_is_known(QfsCoordinator *c, const QfsRepair *repair) {
  const QfsKey *key =
      repair->key != NULL && repair->reported != 0 ? qfs_key_find(c, repair->key) : NULL;
  return key != NULL && key->have_base && !BROKEN(repair_waits_for_writes);
}

static void over(QfsCoordinator *c, Work *work, QfsStatus status) {
  QfsRepair *repair = work->repair;
  if (status == QFS_OK) {
    repair->reported &= ~work->asked;
    repair->subjects &= ~work->asked;
    if ((repair->subjects & qfs_peers_alive(c)) != 0)
      /* Other nodes appeared to have a different version of the key. Retry the repair later, so
       * that those nodes are inspected when no write is in flight. */
      status = QFS_NO_QUORUM;
  }
  qfs_key_bump(c, work->key->hash);
  qfs_repair_end_attempt(c, repair, status);
  qfs_key_done(c, work->key);
  g_free(work);
  /* Resend the writes that the node refused because of the corrupt row, and those that may have
   * been lost with that row. */
  qfs_writes_dispatch(c);
}

static void fixed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  Work *work = data;
  if (reply != NULL && qfs_peer_reply_ok(c, peer, reply) && reply->more)
    c->stat.repaired_records++;
  else
    work->failed = TRUE; /* The request failed or the row has changed, so the repair is retried. */
  if (--work->left == 0)
    over(c, work, work->failed ? QFS_NO_QUORUM : QFS_OK);
}

static void repair_at(QfsCoordinator *c, Work *work, guint node) {
  const QfsKey *key = work->key;
  const QfsNodeSet bit = QFS_NODE_BIT(node);
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_REPAIR, node);
  message->key = g_strdup(key->key);
  message->fingerprint = work->at[node].fingerprint;
  message->durable = TRUE;
  message->records = qfs_records_new();
  if (key->acked != NULL &&
      (qfs_placement_replica_set(key->hash, c->view.in_sync | bit, qfs_replicas(c)) & bit) != 0)
    g_ptr_array_add(message->records, qfs_record_ref(key->acked));
  qfs_writes_lost_row(c, key, node);
  work->left++;
  qfs_rpc_send(c, &c->peer[node], message, fixed, work);
}

static void all_inspected(QfsCoordinator *c, Work *work) {
  if (work->failed || work->epoch != c->view.epoch || !qfs_can_write(c) || c->view_dirty ||
      c->closing || c->tombstone_gc.run != NULL || qfs_is_blocked(c, work->key->hash)) {
    over(c, work, QFS_NO_QUORUM);
    return;
  }
  const QfsRecord *acked = work->key->acked;
  QfsNodeSet lack = acked != NULL ? qfs_prerequisites_missing(c, acked) : 0;
  work->left = 1; /* This extra count keeps the repair alive until all requests are sent. */
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    QfsPeer *peer = &c->peer[__builtin_ctzll(rest) + 1];
    const Found *found = &work->at[peer->index];
    if (found->bad && qfs_set_has(lack, peer->index))
      /* The writes that the record depends on have not reached this node yet, so the repair is
       * retried. */
      work->failed = TRUE;
    else if (found->bad)
      repair_at(c, work, peer->index);
    else if (found->absent)
      qfs_repair_unreachable(c, peer);
  }
  if (--work->left == 0)
    over(c, work, work->failed ? QFS_NO_QUORUM : QFS_OK);
}

static void inspected(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  Work *work = data;
  if (reply != NULL && qfs_peer_reply_ok(c, peer, reply)) {
    Found *found = &work->at[peer->index];
    found->bad = reply->bad != NULL;
    found->fingerprint = reply->fingerprint;
    found->absent = !found->bad && (reply->records == NULL || reply->records->len == 0);
  } else {
    work->failed = TRUE;
  }
  if (--work->left == 0)
    all_inspected(c, work);
}

void qfs_repair_known_start(QfsCoordinator *c, QfsRepair *repair) {
  Work *work = g_new0(Work, 1);
  work->repair = repair;
  work->key = qfs_key_use(c, repair->key);
  work->epoch = c->view.epoch;
  work->asked = repair->reported & qfs_peers_alive(c);
  work->left = qfs_set_size(work->asked);
  if (work->left == 0) {
    over(c, work, QFS_NO_QUORUM);
    return;
  }
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    guint node = (guint)__builtin_ctzll(rest) + 1;
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_INSPECT, node);
    message->key = g_strdup(repair->key);
    qfs_rpc_send(c, &c->peer[node], message, inspected, work);
  }
}
