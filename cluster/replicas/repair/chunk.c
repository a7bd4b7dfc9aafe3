/* chunk.c - one chunk row that does not match its checksum, or that some holder has lost:
 * replaced by another holder's.
 *
 * A row never changes: object, index and version name it for good. So no lock is needed, and any
 * copy that matches its checksum is the right one. A bad row that no other holder has goes, if
 * nothing is on its way to them: nobody was promised it; unless a record is known to have it.
 *
 * Is there no good copy, the row stays, and who reads it gets an error. What has to read all rows,
 * such as a node's catch-up, must go on: for it the row becomes a lost one (replica.h), which is
 * copied as such. A good copy that returns later takes its place.
 *
 * Is a missing one given back that has been replaced since it was looked for, it is hidden by the
 * newer one, and garbage (cluster/replicas/gc/chunks.c). No other version comes to read it: its number is in spans of
 * this object, and objects that are gone never return.
 */
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

typedef struct {
  gboolean bad;
  guint64 print;
  gboolean lacks;
} Found;

typedef struct {
  QfsRepair *repair;
  guint64 epoch;
  QfsNodeSet holders, asked;
  guint left;
  gboolean failed;
  gboolean lost;  /* ... and none is left */
  QfsChunk *copy; /* NULL: no good one was found */
  Found at[QFS_NODES_MAX + 1];
} Work;

static void over(QfsCoordinator *c, Work *work, QfsStatus status) {
  if (status == QFS_IO && work->repair->file == NULL)
    status = QFS_OK; /* garbage */
  QfsRepair *repair = work->repair;
  qfs_chunk_free(work->copy);
  g_free(work);
  qfs_repair_over(c, repair, status);
}

static gboolean may_repair(QfsCoordinator *c) {
  return qfs_can_write(c) && !c->view_dirty && !c->closing && c->tombstone_gc.run == NULL;
}

/* Is every row that anybody was promised at all holders? */
static gboolean is_at_rest(QfsCoordinator *c, const Work *work) {
  const QfsObject *object = qfs_object_find(c, work->repair->chunk.object);
  return qfs_is_settled(c) && (object == NULL || object->writes->len == 0) &&
         c->chunks.open_writes == 0;
}

static void fixed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  Work *work = data;
  if (reply != NULL && qfs_peer_reply_ok(c, peer, reply))
    c->stat.repaired_chunks += reply->more && !work->lost;
  else
    work->failed = TRUE;
  if (--work->left > 0)
    return;
  over(c, work, work->failed ? QFS_NO_QUORUM : work->lost ? QFS_IO : QFS_OK);
}

static gboolean is_missing(const Work *work, guint node) {
  return work->repair->missing && (work->copy != NULL || work->lost) && work->at[node].lacks &&
         qfs_set_has(work->holders, node);
}

static void fix(QfsCoordinator *c, Work *work) {
  work->left = 1; /* until all are sent */
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    guint node = (guint)__builtin_ctzll(rest) + 1;
    if (!work->at[node].bad && !is_missing(work, node))
      continue;
    if (!work->at[node].bad)
      qfs_chunk_gc_want(c); /* should it be garbage by now */
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_REPAIR, node);
    message->print = work->at[node].print;
    message->durable = TRUE;
    message->force = work->lost;
    message->chunks = qfs_chunks_new();
    g_ptr_array_add(message->chunks,
                    qfs_chunk_copy(work->copy != NULL ? work->copy : &work->repair->chunk));
    work->left++;
    qfs_rpc_send(c, &c->peer[node], message, fixed, work);
  }
  if (--work->left == 0)
    over(c, work, QFS_OK);
}

/* What has to read all rows goes on: see above. A bad row may tell any number. */
static void mark_lost(QfsCoordinator *c, Work *work) {
  if ((work->repair->needed == 0 && !work->repair->missing) || BROKEN(lost_chunk_stops_others)) {
    over(c, work, QFS_IO);
    return;
  }
  work->lost = TRUE;
  work->repair->chunk.seq = MIN(work->repair->chunk.seq, c->last_seq);
  fix(c, work);
}

/* ---- whose is it? ---- */

static void owner_told(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  Work *work = data;
  QfsRepair *repair = work->repair;
  const gboolean ok = reply != NULL && qfs_peer_reply_ok(c, peer, reply);
  work->failed = work->failed || !ok;
  for (guint i = 0; ok && i < reply->records->len; i++) {
    const QfsRecord *record = reply->records->pdata[i];
    if (repair->file != NULL && !qfs_key_is_past(repair->file)) /* a living file goes first */
      break;
    if (qfs_set_has(qfs_holders(c, qfs_key_hash(record->key)), peer->index) &&
        qfs_record_owns(record, repair->chunk.version)) { /* others' may be leftovers */
      g_free(repair->file);
      repair->file = g_strdup(record->key);
    }
  }
  if (--work->left > 0)
    return;
  if (work->failed)
    over(c, work, QFS_NO_QUORUM);
  else
    mark_lost(c, work);
}

/* Its name may be another one now. */
static void find_owner(QfsCoordinator *c, Work *work) {
  const QfsNodeSet nodes = qfs_peers_in(c, PEER_TRUSTED);
  g_clear_pointer(&work->repair->file, g_free);
  work->left = qfs_set_size(nodes);
  for (QfsNodeSet rest = nodes; rest != 0; rest &= rest - 1) {
    const guint node = (guint)__builtin_ctzll(rest) + 1;
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_OBJECT_RECORDS, node);
    message->chunks = qfs_chunks_new();
    g_ptr_array_add(message->chunks, qfs_chunk_copy(&work->repair->chunk));
    qfs_rpc_send(c, &c->peer[node], message, owner_told, work);
  }
}

static void check_subjects(QfsCoordinator *c, const Work *work) {
  for (QfsNodeSet rest = work->repair->reported & work->asked; rest != 0; rest &= rest - 1) {
    QfsPeer *peer = &c->peer[__builtin_ctzll(rest) + 1];
    if (work->at[peer->index].lacks)
      qfs_repair_unreachable(c, peer);
  }
}

static void all_inspected(QfsCoordinator *c, Work *work) {
  guint n_lack = 0, n_bad = 0;
  if (work->failed || work->epoch != c->view.epoch || !may_repair(c)) {
    over(c, work, QFS_NO_QUORUM);
    return;
  }
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    const guint node = (guint)__builtin_ctzll(rest) + 1;
    n_bad += work->at[node].bad;
    n_lack += work->at[node].lacks && qfs_set_has(work->holders, node);
  }
  if (n_bad == 0)
    check_subjects(c, work);
  if (work->copy != NULL) {
    fix(c, work);
  } else if (n_bad == 0) {
    over(c, work, QFS_OK);
  } else if (n_lack == 0 || work->repair->missing) {
    find_owner(c, work);
  } else if (is_at_rest(c, work)) {
    fix(c, work);
  } else {
    over(c, work, QFS_NO_QUORUM);
  }
}

static void inspected(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  Work *work = data;
  if (reply != NULL && qfs_peer_reply_ok(c, peer, reply)) {
    Found *found = &work->at[peer->index];
    const QfsChunk *chunk =
        reply->chunks != NULL && reply->chunks->len > 0 ? reply->chunks->pdata[0] : NULL;
    found->bad = reply->bad != NULL;
    found->print = reply->print;
    found->lacks = !found->bad && chunk == NULL;
    if (chunk != NULL && work->copy == NULL)
      work->copy = qfs_chunk_copy(chunk);
  } else {
    work->failed = TRUE;
  }
  if (--work->left == 0)
    all_inspected(c, work);
}

void qfs_repair_chunk_start(QfsCoordinator *c, QfsRepair *repair) {
  Work *work = g_new0(Work, 1);
  work->repair = repair;
  work->epoch = c->view.epoch;
  work->holders = qfs_readable(c, repair->chunk.object.placement);
  work->asked = work->holders | (repair->subjects & qfs_peers_alive(c));
  /* Before a row is called lost: nodes that are catching up may have the only good copy. */
  if (repair->needed != 0 && !BROKEN(lost_chunk_unsought))
    work->asked |= qfs_peers_alive(c);
  work->left = qfs_set_size(work->asked);
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    guint node = (guint)__builtin_ctzll(rest) + 1;
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_INSPECT, node);
    message->chunks = qfs_chunks_new();
    g_ptr_array_add(message->chunks, qfs_chunk_copy(&repair->chunk));
    qfs_rpc_send(c, &c->peer[node], message, inspected, work);
  }
}
