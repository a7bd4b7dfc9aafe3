/* repair.c - makes one key identical on all of its replicas, after a checksum error or a
 * difference was found.
 *
 * The repair takes the key's lock, so that no write is prepared in the meantime, and asks the
 * in-sync replicas for their rows. The correct version is chosen as follows:
 *
 * - A version above the durable mark is in flight to all replicas or has been recovered. The
 *   newest one wins.
 * - A version below the durable mark has been on stable storage on every replica. The newest one
 *   wins, unless more than half of the replicas show that it was deleted and its tombstone
 *   collected. A replica shows this by having no row, or an older version that was written
 *   later. An unreadable row proves nothing, and neither does a version that the candidate
 *   replaced. In this way neither a lost write nor a resurrected row spreads.
 *
 * Every replica is then brought to that version. A corrupt row is replaced only if it is still
 * the row that was inspected (storage/sqlite/bad_row.c). Older rows are replaced by the usual
 * merge rule, and a row that more than half of the replicas lack is removed. Each change is
 * written durably, because the durable mark already covers it.
 *
 * A reader that meets a corrupt row tries another node or starts again. A row without a good
 * copy stays in place and its readers get an error, because its content is not known to be
 * superseded.
 *
 * A catch-up, or any other task that reads all rows, must nevertheless continue. The repair then
 * waits until every replica has replied, or has been evicted or marked for a rebuild. It uses
 * the newest copy on a node that does not serve reads: a stand-in, or a replica that is catching
 * up, possibly the very node that waits for the row. If no such copy exists, the record is
 * removed. For chunks, see chunk.c.
 *
 * A node with too many corrupt rows is rebuilt completely, provided that the other nodes have
 * all of its data.
 */
#include "cluster/replicas/coordinator_private.h"
#include "cluster/replicas/requests/directories.h"
#include "storage/broken.h"

#include <string.h>

/* Maximum number of concurrent repairs. */
#define RUNNING_MAX 4
/* A node is rebuilt if it has reported more corrupt rows than this since it was opened. */
#define BAD_ROWS_MAX 1000
#define RETRY_FIRST_US (20 * 1000)
#define RETRY_MAX_US (1000 * 1000)
/* Interval at which rows without a good copy are checked again. Catch-ups also pause this long
 * for a record that an unavailable node may still have. */
#define LOST_PAUSE_US (1000 * 1000)
/* Maximum number of lost rows that are remembered. */
#define LOST_MAX 1000

typedef struct {
  gboolean bad;
  guint64 fingerprint;
  QfsRecord *record; /* The node's row, or NULL if it has none. */
} Found;

typedef struct {
  QfsRepair *repair; /* The repair that this attempt belongs to. */
  guint64 epoch;
  QfsNodeSet replica_set, asked, changed;
  guint left;
  /* TRUE if the corrupt row blocks other work, so that even nodes that do not serve reads were
   * asked for copies. */
  gboolean needed;
  gboolean failed;
  Found at[QFS_NODES_MAX + 1];
} Work;

static void work_free(gpointer data) {
  Work *work = data;
  for (guint i = 0; i <= QFS_NODES_MAX; i++)
    qfs_record_unref(work->at[i].record);
  g_free(work);
}

static void repair_free(QfsRepair *repair) {
  g_free(repair->key);
  g_free(repair->file);
  g_free(repair);
}

void qfs_repairs_clear(QfsCoordinator *c) {
  while (c->repair.queue.head != NULL)
    repair_free(g_queue_pop_head(&c->repair.queue));
  while (c->repair.lost.head != NULL)
    repair_free(g_queue_pop_head(&c->repair.lost));
}

/* Returns TRUE if the other nodes have all of this node's data. Otherwise the node must not be
 * rebuilt merely because of some corrupt rows. */
static gboolean is_dispensable(const QfsCoordinator *c, const QfsPeer *peer) {
  return BROKEN(last_replica_quarantined) ||
         qfs_view_allows(c, qfs_peers_in(c, PEER_TRUSTED) & ~QFS_NODE_BIT(peer->index));
}

/* Returns the nodes that may have a copy of the key, including those that do not serve reads:
 * substitutes for unavailable replicas, and replicas that are catching up. */
static QfsNodeSet may_have_copies(const QfsCoordinator *c, guint64 hash) {
  const QfsNodeSet stand_ins = qfs_replica_set(c, hash) & qfs_peers_in(c, PEER_TRUSTED);
  const QfsNodeSet owners =
      qfs_placement_replica_set(hash, c->view.base, qfs_replicas(c)) & qfs_peers_alive(c);
  return BROKEN(repair_asks_only_readable_nodes) ? 0 : stand_ins | owners;
}

/* Returns TRUE if a replica that was not asked may still return with a good copy. */
static gboolean may_return(const QfsCoordinator *c, guint64 hash, QfsNodeSet asked) {
  const QfsNodeSet unavailable =
      qfs_placement_replica_set(hash, c->view.base, qfs_replicas(c)) & ~asked;
  for (QfsNodeSet rest = unavailable; rest != 0; rest &= rest - 1) {
    const QfsPeer *peer = &c->peer[__builtin_ctzll(rest) + 1];
    if (!peer->rebuild && !peer->evicted && !BROKEN(record_declared_lost_early))
      return TRUE;
  }
  return FALSE;
}

/* ---- Choosing the correct version ---- */

static guint lacking(const Work *work, const QfsRecord *version) {
  guint n = 0;
  for (QfsNodeSet rest = work->replica_set; rest != 0; rest &= rest - 1) {
    const Found *found = &work->at[__builtin_ctzll(rest) + 1];
    const gboolean was_replaced =
        found->record != NULL && found->record->seq < version->seq && !BROKEN(lost_writes_outvote);
    n += !found->bad && !was_replaced && qfs_record_compare(found->record, version) < 0;
  }
  return n;
}

/* Chooses the correct version from the replicas' rows. Sets *out_winner to that version
 * (borrowed), or to NULL if the key should have no row. Returns FALSE if the row is unreadable
 * on every replica. */
static gboolean decide(QfsCoordinator *c, const Work *work, QfsRecord **out_winner) {
  const guint n = qfs_set_size(work->replica_set);
  gboolean readable = FALSE;
  QfsRecord *winner = NULL;
  for (QfsNodeSet rest = work->replica_set; rest != 0; rest &= rest - 1) {
    const Found *found = &work->at[__builtin_ctzll(rest) + 1];
    readable = readable || !found->bad;
    if (found->record == NULL)
      continue;
    int order = qfs_record_compare(found->record, winner);
    gboolean spreads = found->record->seq > c->durable_mark ||
                       lacking(work, found->record) * 2 <= n || BROKEN(repair_spreads_minority_row);
    if (spreads &&
        ((BROKEN(repair_uses_oldest_version) ? winner == NULL || order < 0 : order > 0) ||
         (order == 0 && found->record->seq > winner->seq)))
      winner = found->record;
  }
  *out_winner = winner;
  return readable;
}

/* Returns the newest copy of the record (borrowed) from the nodes that do not serve reads, or
 * NULL if there is none. The last writes of a node that is catching up may never have been
 * acknowledged, so they are used only if no other copy exists. */
static QfsRecord *copy_of_others(const QfsCoordinator *c, const Work *work) {
  QfsRecord *certain = NULL, *doubtful = NULL;
  for (QfsNodeSet rest = work->asked & ~work->replica_set; rest != 0; rest &= rest - 1) {
    const QfsPeer *peer = &c->peer[__builtin_ctzll(rest) + 1];
    QfsRecord *record = work->at[peer->index].record;
    if (record == NULL)
      continue;
    const gboolean is_certain = peer->state == PEER_TRUSTED ||
                                record->seq <= qfs_catchup_from(c, peer) ||
                                BROKEN(repair_uses_unacknowledged_version);
    QfsRecord **newest = is_certain ? &certain : &doubtful;
    if (qfs_record_compare(record, *newest) > 0)
      *newest = record;
  }
  return certain != NULL || BROKEN(repair_drops_unconfirmed_copy) ? certain : doubtful;
}

/* ---- Writing the correct version to the replicas ---- */

static gboolean may_repair(QfsCoordinator *c, const QfsOp *op) {
  return qfs_can_write(c) && !c->view_dirty && !c->closing && c->tombstone_gc.run == NULL &&
         !qfs_is_blocked(c, op->keys[0]->hash);
}

static void work_over(QfsCoordinator *c, QfsOp *op) {
  Work *work = op->extra;
  if (work->changed != 0)
    qfs_key_bump(c, op->keys[0]->hash);
  qfs_op_finish(c, op, work->failed ? QFS_NO_QUORUM : QFS_OK);
  qfs_op_release(c, op);
}

static void fixed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsOp *op = data;
  Work *work = op->extra;
  gboolean ok = reply != NULL && qfs_peer_reply_ok(c, peer, reply);
  if (ok && (reply->type != QFS_MESSAGE_REPAIR || reply->more)) {
    work->changed |= QFS_NODE_BIT(peer->index);
    c->stat.repaired_records++;
  } else {
    work->failed = TRUE; /* The request failed or the row has changed, so the repair is retried. */
  }
  if (--work->left == 0)
    work_over(c, op);
  qfs_op_unref(c, op);
}

static QfsMessage *fix_for(QfsCoordinator *c, const QfsOp *op, guint node, QfsRecord *winner) {
  const Work *work = op->extra;
  const Found *found = &work->at[node];
  const QfsNodeSet bit = QFS_NODE_BIT(node);
  const gboolean holds =
      (qfs_placement_replica_set(op->keys[0]->hash, c->view.in_sync | bit, qfs_replicas(c)) &
       bit) != 0;
  const int order = qfs_record_compare(found->record, winner);
  if (!found->bad && ((work->replica_set & bit) == 0 || order == 0))
    return NULL;
  QfsMessage *message = qfs_message_new(found->bad  ? QFS_MESSAGE_REPAIR
                                        : order < 0 ? QFS_MESSAGE_APPLY
                                                    : QFS_MESSAGE_REMOVE,
                                        node);
  message->key = g_strdup(op->keys[0]->key);
  message->fingerprint = found->fingerprint;
  message->durable = TRUE;
  message->records = qfs_records_new();
  if (message->type == QFS_MESSAGE_REMOVE)
    g_ptr_array_add(message->records, qfs_record_ref(found->record));
  if (winner != NULL && holds && !(BROKEN(repair_removes_repairable_row) && found->bad))
    g_ptr_array_add(message->records, qfs_record_ref(winner));
  return message;
}

void qfs_repair_unreachable(QfsCoordinator *c, QfsPeer *peer) {
  if (++peer->unreachable_rows >= QFS_UNREACHABLE_ROWS_MAX)
    qfs_peer_fail(c, peer, "corrupt rows cannot be found by their keys, so they cannot be repaired",
                  TRUE);
}

static void check_reported(QfsCoordinator *c, const Work *work) {
  for (QfsNodeSet rest = work->repair->reported & work->asked; rest != 0; rest &= rest - 1) {
    QfsPeer *peer = &c->peer[__builtin_ctzll(rest) + 1];
    const Found *found = &work->at[peer->index];
    if (!found->bad && found->record == NULL)
      qfs_repair_unreachable(c, peer);
  }
}

static void fix(QfsCoordinator *c, QfsOp *op, QfsRecord *winner) {
  Work *work = op->extra;
  const QfsNodeSet lack = winner != NULL ? qfs_prerequisites_missing(c, winner) : 0;
  check_reported(c, work);
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    guint node = (guint)__builtin_ctzll(rest) + 1;
    QfsMessage *message = fix_for(c, op, node, winner);
    if (message == NULL)
      continue;
    if (message->records->len > 0 && message->records->pdata[message->records->len - 1] == winner &&
        qfs_set_has(lack, node)) {
      /* The writes that the record depends on have not reached this node yet. */
      work->failed = TRUE;
      qfs_message_free(message);
      continue;
    }
    op->sent = TRUE; /* Keep the key's lock until the node has replied, even after a timeout. */
    work->left++;
    qfs_rpc_send(c, &c->peer[node], message, fixed, qfs_op_ref(op));
  }
  if (work->left == 0)
    qfs_op_finish(c, op, work->failed ? QFS_NO_QUORUM : QFS_OK);
}

static void log_removed(QfsCoordinator *c, const char *path, gpointer data) {
  (void)data;
  qfs_log(c, G_LOG_LEVEL_WARNING,
          "%s: removed the file because no intact copy of its record remains", path);
}

static void all_inspected(QfsCoordinator *c, QfsOp *op) {
  Work *work = op->extra;
  QfsKey *key = op->keys[0];
  QfsRecord *winner = NULL;
  if (op->request == NULL)
    return;
  if (work->failed || work->epoch != c->view.epoch || !may_repair(c, op) ||
      key->newest != key->acked) {
    qfs_op_finish(c, op, QFS_NO_QUORUM);
    return;
  }
  gboolean readable = decide(c, work, &winner);
  /* Writers build on the acknowledged version in memory, so the repair must agree with it. If
   * that version is not yet durable, the replicas may still lack it, and it wins unless they
   * have a newer one. If it is durable, it must equal the version on the replicas. */
  if (key->have_base && key->acked != NULL && key->acked->seq > c->durable_mark &&
      qfs_record_compare(key->acked, winner) >= 0)
    winner = key->acked;
  else if (!readable && work->needed && !may_return(c, key->hash, work->asked)) {
    winner = copy_of_others(c, work);
    if (winner == NULL) {
      qfs_key_find_path(c, key->key, log_removed, NULL);
      QFS_ANNOUNCE(record_lost, c, key->key);
    }
  } else if (!readable)
    work->failed = TRUE;
  else if (key->have_base && qfs_record_compare(key->acked, winner) != 0) {
    qfs_op_finish(c, op, QFS_NO_QUORUM);
    return;
  }
  if (work->failed)
    qfs_op_finish(c, op, QFS_IO);
  else
    fix(c, op, winner);
}

/* ---- Inspecting the replicas ---- */

static void inspected(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsOp *op = data;
  Work *work = op->extra;
  if (reply != NULL && qfs_peer_reply_ok(c, peer, reply)) {
    Found *found = &work->at[peer->index];
    found->bad = reply->bad != NULL;
    found->fingerprint = reply->fingerprint;
    if (reply->records != NULL && reply->records->len > 0)
      found->record = qfs_record_ref(reply->records->pdata[0]);
  } else {
    work->failed = TRUE;
  }
  if (--work->left == 0)
    all_inspected(c, op);
  qfs_op_unref(c, op);
}

static void repair_step(QfsCoordinator *c, QfsOp *op) {
  if (qfs_op_is_dead(c, op) || op->request == NULL)
    return;
  Work *work = op->extra;
  if (!may_repair(c, op) || qfs_repair_is_known(c, work->repair)) {
    qfs_op_finish(c, op, QFS_NO_QUORUM);
    return;
  }
  work->repair->op = op;
  if (!qfs_op_lock_keys(op) || !qfs_key_wait_acked(op->keys[0], op))
    return;
  work->repair->op = NULL;
  work->epoch = c->view.epoch;
  work->replica_set = qfs_readable(c, op->keys[0]->hash);
  work->needed = work->repair->needed != 0;
  work->asked = work->replica_set | (work->repair->subjects & qfs_peers_alive(c)) |
                (work->needed ? may_have_copies(c, op->keys[0]->hash) : 0);
  work->left = qfs_set_size(work->asked);
  for (QfsNodeSet rest = work->asked; rest != 0; rest &= rest - 1) {
    guint node = (guint)__builtin_ctzll(rest) + 1;
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_INSPECT, node);
    message->key = g_strdup(op->keys[0]->key);
    qfs_rpc_send(c, &c->peer[node], message, inspected, qfs_op_ref(op));
  }
}

/* ---- The repair queue ---- */

/* Handles a lost record that blocks other work. Each node with the corrupt row is rebuilt if the
 * other nodes have all of its data, and catch-ups are paused. */
static void handle_blocking_loss(QfsCoordinator *c, QfsRepair *repair, const char *reason) {
  for (QfsNodeSet rest = repair->key != NULL ? repair->needed & qfs_peers_alive(c) : 0; rest != 0;
       rest &= rest - 1) {
    QfsPeer *peer = &c->peer[__builtin_ctzll(rest) + 1];
    if (is_dispensable(c, peer))
      qfs_peer_fail(c, peer, reason, TRUE);
    for (guint i = 1; i <= c->n_peers; i++)
      c->peer[i].catchup_at_us = c->env->now_us(c->env) + LOST_PAUSE_US;
  }
}

static void log_lost(QfsCoordinator *c, const char *path, gpointer what) {
  qfs_log(c, G_LOG_LEVEL_WARNING, "%s: no intact copy of %s remains", path, (const char *)what);
}

static const char *file_of(const QfsRepair *repair) {
  return repair->key != NULL ? repair->key : repair->file;
}

static gboolean is_lost_file(const GQueue *repairs, const char *file) {
  for (const GList *link = repairs->head; link != NULL; link = link->next)
    if (((const QfsRepair *)link->data)->lost && g_strcmp0(file_of(link->data), file) == 0)
      return TRUE;
  return FALSE;
}

/* Moves a repair that found no good copy of its row to the list of lost rows. The row is checked
 * again later, because the file may be deleted or rewritten, or a good copy may return. */
static void keep_lost(QfsCoordinator *c, QfsRepair *repair) {
  char *what = repair->key != NULL ? "the file's record" : "part of the file's data";
  if (!repair->lost) {
    c->stat.lost_rows++;
    /* Log only one line per file. */
    if (!is_lost_file(&c->repair.lost, file_of(repair)) &&
        !is_lost_file(&c->repair.queue, file_of(repair)))
      qfs_key_find_path(c, file_of(repair), log_lost, what);
  }
  handle_blocking_loss(c, repair, "a record is corrupt, and no intact copy remains");
  repair->lost = TRUE;
  repair->subjects = repair->reported = repair->needed = 0;
  repair->missing = FALSE;
  repair->tries = 0;
  repair->at_us = 0;
  g_queue_remove(&c->repair.queue, repair);
  g_queue_push_tail(&c->repair.lost, repair);
  c->repair.lost_at_us = c->env->now_us(c->env) + LOST_PAUSE_US;
  qfs_wake_at(c, c->repair.lost_at_us);
}

static void look_at_lost(QfsCoordinator *c) {
  if (g_queue_is_empty(&c->repair.lost))
    return;
  if (c->env->now_us(c->env) < c->repair.lost_at_us) {
    qfs_wake_at(c, c->repair.lost_at_us);
    return;
  }
  c->repair.lost_at_us = c->env->now_us(c->env) + LOST_PAUSE_US;
  g_queue_push_tail(&c->repair.queue, g_queue_pop_head(&c->repair.lost));
}

void qfs_repairs_recheck_key(QfsCoordinator *c, const char *key) {
  for (GList *link = c->repair.lost.head; link != NULL;) {
    GList *next = link->next;
    if (g_strcmp0(file_of(link->data), key) == 0) {
      g_queue_unlink(&c->repair.lost, link);
      g_queue_push_tail_link(&c->repair.queue, link);
      qfs_wake_at(c, c->env->now_us(c->env));
    }
    link = next;
  }
}

static void add_lost(const QfsCoordinator *c, GHashTable *seen, GPtrArray *files,
                     const GQueue *repairs) {
  for (const GList *link = repairs->head; link != NULL; link = link->next) {
    const QfsRepair *repair = link->data;
    /* Leave out historical versions, which a user can neither restore nor delete. */
    if (repair->lost && file_of(repair) != NULL && !qfs_key_is_history(file_of(repair)) &&
        g_hash_table_add(seen, (gpointer)file_of(repair)))
      g_ptr_array_add(files, qfs_key_path(c, file_of(repair)));
  }
}

GPtrArray *qfs_repairs_lost_files(const QfsCoordinator *c) {
  g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
  GPtrArray *files = g_ptr_array_new_with_free_func(g_free);
  add_lost(c, seen, files, &c->repair.lost);
  add_lost(c, seen, files, &c->repair.queue);
  return files;
}

void qfs_repair_end_attempt(QfsCoordinator *c, QfsRepair *repair, QfsStatus status) {
  const gboolean waited_for = repair->needed != 0 && (status == QFS_OK || status == QFS_IO);
  const gboolean is_lost = status == QFS_IO && (repair->lost || c->repair.lost.length < LOST_MAX);
  repair->running = FALSE;
  c->repair.running--;
  /* A repair whose nodes are all unavailable is dropped. The damage is found again when a node
   * returns. */
  if (is_lost) {
    keep_lost(c, repair);
  } else if (status == QFS_OK || status == QFS_IO ||
             (!repair->lost && (repair->subjects & qfs_peers_alive(c)) == 0)) {
    g_queue_remove(&c->repair.queue, repair);
    repair_free(repair);
  } else {
    repair->at_us =
        c->env->now_us(c->env) + MIN((gint64)RETRY_FIRST_US << MIN(repair->tries, 6), RETRY_MAX_US);
    repair->tries++;
    qfs_wake_at(c, repair->at_us);
  }
  qfs_waiters_resume(c, &c->repair.waiters);
  /* Resend the writes that the corrupt row blocked. Do so even if the row was found to be good,
   * because it may have been repaired before the node's refusal arrived. */
  if (waited_for)
    qfs_writes_dispatch(c);
}

static void repair_over(QfsCoordinator *c, const QfsRequest *request, gpointer data) {
  ((QfsRepair *)data)->op = NULL;
  qfs_repair_end_attempt(c, data, request->status);
}

static void repair_start(QfsCoordinator *c, QfsRepair *repair) {
  repair->running = TRUE;
  c->repair.running++;
  if (repair->key == NULL) {
    qfs_repair_chunk_start(c, repair);
    return;
  }
  if (qfs_repair_is_known(c, repair)) {
    qfs_repair_known_start(c, repair);
    return;
  }
  QfsOp *op = qfs_op_new(c, qfs_request_new(QFS_REQUEST_GET, repair->key, NULL, NULL), repair_step);
  op->own_done = repair_over;
  op->own_data = repair;
  qfs_op_use_key(c, op, repair->key);
  op->extra = g_new0(Work, 1);
  op->extra_free = work_free;
  ((Work *)op->extra)->repair = repair;
  qfs_wake_at(c, op->deadline_us);
  repair_step(c, op);
}

/* Aborts a repair that waits for a key's lock if the corrupt row can now be repaired from
 * memory. The lock's owner may itself be waiting for that repair, which would deadlock. Returns
 * TRUE if a repair was aborted. The aborted repair restarts without the lock. */
static gboolean abort_lock_wait(QfsCoordinator *c) {
  for (GList *link = c->repair.queue.head; link != NULL; link = link->next) {
    QfsRepair *repair = link->data;
    if (repair->op == NULL || !qfs_repair_is_known(c, repair))
      continue;
    qfs_op_finish(c, repair->op, QFS_NO_QUORUM);
    qfs_wake_at(c, c->env->now_us(c->env));
    return TRUE;
  }
  return FALSE;
}

gboolean qfs_repairs_have_records(const QfsCoordinator *c) {
  for (const GList *link = c->repair.queue.head; link != NULL; link = link->next)
    if (((const QfsRepair *)link->data)->key != NULL)
      return TRUE;
  return FALSE;
}

void qfs_repairs_consider(QfsCoordinator *c) {
  look_at_lost(c);
  if (g_queue_is_empty(&c->repair.queue) || abort_lock_wait(c) || !qfs_can_write(c) ||
      c->view_dirty || c->closing || c->tombstone_gc.run != NULL)
    return;
  gint64 now_us = c->env->now_us(c->env);
  for (GList *link = c->repair.queue.head; link != NULL && c->repair.running < RUNNING_MAX;) {
    QfsRepair *repair = link->data;
    link = link->next;
    if (repair->running)
      continue;
    if (repair->at_us > now_us)
      qfs_wake_at(c, repair->at_us);
    else if (qfs_readable(c, repair->hash) != 0) {
      repair_start(c, repair);
      link = NULL; /* The queue may have changed. Start further repairs after the next event. */
      qfs_wake_at(c, now_us);
    }
  }
}

static gboolean is_same(const QfsRepair *repair, const QfsBadRow *row) {
  if (!row->is_chunk)
    return g_strcmp0(repair->key, row->key) == 0;
  return repair->key == NULL && qfs_object_equal(repair->chunk.object, row->chunk.object) &&
         repair->chunk.index == row->chunk.index && repair->chunk.version == row->chunk.version;
}

static QfsRepair *find_or_add(QfsCoordinator *c, const QfsBadRow *row) {
  for (GList *link = c->repair.queue.head; link != NULL; link = link->next)
    if (is_same(link->data, row))
      return link->data;
  for (GList *link = c->repair.lost.head; link != NULL; link = link->next)
    if (is_same(link->data, row)) {
      g_queue_unlink(&c->repair.lost, link);
      g_queue_push_tail_link(&c->repair.queue, link);
      return link->data;
    }
  QfsRepair *repair = g_new0(QfsRepair, 1);
  repair->key = row->is_chunk ? NULL : g_strdup(row->key);
  repair->chunk = row->chunk;
  repair->hash = row->is_chunk ? row->chunk.object.placement : qfs_key_hash(row->key);
  g_queue_push_tail(&c->repair.queue, repair);
  return repair;
}

/* Returns TRUE if a corrupt chunk of the same large value on this node has already been logged.
 * The log names only one chunk per value and node. */
static gboolean is_logged(const GQueue *repairs, const QfsBadRow *bad, QfsNodeSet node) {
  for (const GList *link = bad->is_chunk ? repairs->head : NULL; link != NULL; link = link->next) {
    const QfsRepair *repair = link->data;
    if (repair->key == NULL && (repair->ever_reported & node) != 0 &&
        qfs_object_equal(repair->chunk.object, bad->chunk.object))
      return TRUE;
  }
  return FALSE;
}

void qfs_repair_bad_row(QfsCoordinator *c, QfsPeer *peer, const QfsBadRow *bad, gboolean needed,
                        const char *reason) {
  const QfsNodeSet bit = QFS_NODE_BIT(peer->index);
  /* If too few nodes are in sync, the store waits for catch-ups, which in turn wait for this
   * corrupt row to be repaired. No repair can run in that state, so rebuild the node from the
   * other nodes instead. */
  gboolean urgent = needed && !qfs_view_allows(c, qfs_peers_in(c, PEER_TRUSTED));
  if (c->recovery != NULL || !c->serving || urgent ||
      (peer->bad_rows >= BAD_ROWS_MAX && is_dispensable(c, peer))) {
    qfs_peer_fail(c, peer, reason, TRUE);
    return;
  }
  QfsRepair *repair = find_or_add(c, bad);
  if ((repair->reported & bit) == 0) {
    peer->bad_rows += !repair->lost;
    if (bad->is_chunk)
      c->stat.bad_chunks++;
    else
      c->stat.bad_records++;
    if (!repair->lost && !is_logged(&c->repair.queue, bad, bit) &&
        !is_logged(&c->repair.lost, bad, bit))
      qfs_log(c, G_LOG_LEVEL_WARNING, "node %u: %s", peer->index, reason);
    repair->ever_reported |= bit;
  }
  repair->subjects |= bit;
  repair->reported |= bit;
  if (needed)
    repair->needed |= bit;
  qfs_wake_at(c, c->env->now_us(c->env));
}

void qfs_repair_missing(QfsCoordinator *c, const QfsChunk *row) {
  const QfsBadRow name = {.is_chunk = TRUE, .chunk = *row};
  QfsRepair *repair = find_or_add(c, &name);
  repair->subjects |= qfs_readable(c, repair->hash);
  repair->missing = TRUE;
  qfs_wake_at(c, c->env->now_us(c->env));
}

void qfs_repair_key(QfsCoordinator *c, const char *key) {
  const QfsBadRow row = {.key = (char *)key};
  QfsRepair *repair = find_or_add(c, &row);
  repair->subjects |= qfs_readable(c, repair->hash);
  qfs_wake_at(c, c->env->now_us(c->env));
}
