/* chunk_gc.c - collects orphaned chunk rows, which belong to no record.
 *
 * An object is the set of chunks of one large value. Orphaned rows are left by unfinished
 * writes, by values that were replaced just before the daemon stopped or while a node was
 * unavailable, and by stand-ins (nodes that took the writes of an unavailable replica). Orphans
 * use disk space but are harmless, because a record reads only the rows whose write numbers lie
 * in its own ranges, which are called spans (storage/record/spans.h).
 *
 * The collector uses mark and sweep under the same conditions as the tombstone collector
 * (tombstone_gc.c): no data is being moved, and every node is in sync or evicted. (An evicted node
 * is wiped before it returns.) For each node, the collector reads pages of row names in object
 * order, asks all nodes for the records that refer to those objects, and discards the rows that
 * none of the records needs. These are rows of other writes, and rows replaced by a newer row of
 * the same or a later write. Rows on nodes that are not their replicas are removed beforehand by
 * strays.c, except for the extra copies of a renamed file (requests/moved_chunks.c).
 *
 * A row is kept in any of these cases:
 * - A record that was in flight when the nodes were asked, or has been sent since, needs it. (A
 *   renamed record may briefly be found under neither key.)
 * - Its write is at least as new as some write of chunks that was in flight then.
 * - The object is staged, which means that a put has stored its chunks but not yet its record.
 * - A reader has pinned the object, and some record of the object has owned the row.
 *
 * A row whose record has not arrived yet is therefore safe, because some write of its object is
 * in flight from the first chunk until the record is stored. The exception is a change of the
 * cluster view, which interrupts the collection and makes nodes refuse its earlier requests. It
 * repeats its current page once the earlier writes are durable.
 *
 * Nothing is discarded until a sync round has made the reported records durable, because a power
 * failure must not restore an older record without its chunks. For the same reason, the intents of
 * finished renames do not matter: each of their records has been reported, or has been replaced
 * durably on all replicas, in which case a recovery skips it.
 *
 * A collection that skipped nothing proves that all rows written before its first epoch belong to
 * some record, since nodes refuse messages from those epochs. The gaps between a record's spans
 * can then be closed (qfs_spans_merge), once a sync round has made the discards durable and an
 * older copy of a replica would be recognized as outdated. A record therefore has few spans
 * apart from those of the current epoch, unless the daemon never runs long enough to finish a
 * collection. There is no proof if a node has left or joined meanwhile, because it may have lost
 * its discards or copied orphans from a node that had not been searched yet.
 */
#include "cluster/embedded/gc/chunk_gc.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/gc/tombstone_gc.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/protocol/digest.h"
#include "cluster/embedded/replication/object.h"
#include "cluster/embedded/replication/sync_round.h"
#include "cluster/embedded/replication/write.h"

#define ROWS_LIMIT 256
#define RETRY_US (60 * 1000 * 1000)
#define RETRY_DOUBLINGS_MAX 10
#define SPANS_MANY 8

typedef struct {
  guint64 id; /* 0 while the collection is interrupted. */
  /* A sequence number in the epoch in which the collection began. No earlier write has a higher
   * one. */
  guint64 began;
  guint64 epoch;    /* Epoch of the cluster view in which this collection runs. */
  gboolean whole;   /* TRUE while the collection has skipped no chunk row that may be an orphan. */
  QfsNodeSet nodes; /* Nodes that still have to be searched for orphaned chunks. */
  guint node;       /* The node that is being searched for orphaned chunks. */
  /* The last chunk row examined on the current node. Its object ID is unset before the first
   * page. */
  QfsChunk at;
  guint limit;
  gboolean more;
  /* The current page of chunk rows. The rows of one chunk are never split across pages. */
  GPtrArray *rows;
  /* The records that refer to the large values whose chunk rows are on the current page. */
  GPtrArray *records;
  /* The lowest write number among the chunks that were in flight when the nodes were asked. */
  guint64 open_from;
  guint waiting;
  /* The unneeded chunk rows of the current page. They are discarded when a sync round later than
   * `after_round` has completed. */
  GPtrArray *garbage;
  guint64 after_round;
  guint64 removed;
} QfsChunkGc;

/* The state in c->chunk_gc. */
typedef struct QfsChunkGcState {
  QfsChunkGc *run; /* The collection that has begun, even while it is interrupted, or NULL. */
  gboolean wanted; /* A further collection is needed. */
  /* TRUE if an operator's command requested the garbage collection of chunks and waits for it
   * to end. */
  gboolean forced;
  guint64 seq;   /* A collection starts or resumes when this sequence number is durable. */
  guint retries; /* Number of consecutive collections that have skipped something. */
  gint64 at_us;  /* Earliest time at which the next collection of chunks may start. */
  guint64 last_removed;
  /* TRUE if a garbage collection of chunks has ended and its result, `proof`, has not yet been
   * copied to c->work->chunk_gc.proven. */
  gboolean proving;
  /* The next value of `proven`. It takes effect when all nodes know that proof_seq is durable. */
  guint64 proof;
  guint64 proof_seq;
} QfsChunkGcState;

void qfs_chunk_gc_init(QfsCoordinator *c) {
  c->chunk_gc = g_new0(QfsChunkGcState, 1);
}

static void chunk_gc_step(QfsCoordinator *c);

static void forget_page(QfsChunkGc *r) {
  g_clear_pointer(&r->rows, g_ptr_array_unref);
  g_clear_pointer(&r->records, g_ptr_array_unref);
  g_clear_pointer(&r->garbage, g_ptr_array_unref);
}

void qfs_chunk_gc_stop(QfsCoordinator *c) {
  if (c->chunk_gc->run != NULL)
    forget_page(c->chunk_gc->run);
  g_clear_pointer(&c->chunk_gc->run, g_free);
}

/* ---- Conditions for collecting orphaned chunks ---- */

void qfs_chunk_gc_want(QfsCoordinator *c) {
  c->chunk_gc->wanted = TRUE;
  c->chunk_gc->seq = 0;
}

gboolean qfs_chunk_gc_is_due(const QfsCoordinator *c) {
  return (c->chunk_gc->run != NULL || c->chunk_gc->wanted) && qfs_tombstone_gc_may_run(c);
}

/* ---- Requests to the nodes ---- */

static QfsChunkGc *chunk_gc_of_ticket(QfsCoordinator *c, gpointer data) {
  const guint64 id = qfs_ticket_take_id(data);
  return c->chunk_gc->run != NULL && c->chunk_gc->run->id == id ? c->chunk_gc->run : NULL;
}

static void interrupt(QfsCoordinator *c) {
  forget_page(c->chunk_gc->run);
  c->chunk_gc->run->id = c->chunk_gc->seq = 0;
}

/* Returns TRUE if the node's reply is usable and the chunk collection is still running. After a
 * failure the collection is interrupted. */
static gboolean chunk_gc_accepts(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply) {
  guint64 id = c->chunk_gc->run->id;
  gboolean ok = qfs_job_reply_ok(c, QFS_JOB_CHUNK_GC, peer, reply);
  if (c->chunk_gc->run == NULL || c->chunk_gc->run->id != id)
    return FALSE;
  if (!ok)
    interrupt(c);
  return ok;
}

/* ---- Deciding which chunk rows to keep ---- */

void qfs_chunk_gc_note_write(QfsCoordinator *c, const QfsMessage *message) {
  GPtrArray *records = c->chunk_gc->run != NULL ? c->chunk_gc->run->records : NULL;
  for (guint i = 0; records != NULL && message->records != NULL && i < message->records->len; i++)
    if (!qfs_object_is_none(((const QfsRecord *)message->records->pdata[i])->object))
      g_ptr_array_add(records, qfs_record_ref(message->records->pdata[i]));
}

/* Returns the lowest write number of the chunks in flight, or G_MAXUINT64 if there is none. Staged
 * chunks, whose write number is 0, do not count. */
static guint64 first_open_write(const QfsCoordinator *c) {
  guint64 first = G_MAXUINT64;
  for (const GList *link = c->backlog.in_flight.head; link != NULL; link = link->next) {
    const GPtrArray *chunks = ((const QfsReplicatedWrite *)link->data)->message->chunks;
    const guint64 number = chunks != NULL ? ((const QfsChunk *)chunks->pdata[0])->version : 0;
    if (number != 0)
      first = MIN(first, number);
  }
  return first;
}

/* Returns the write number below which a complete collection proves that there are no orphans. */
static guint64 proof_of(const QfsChunkGc *r) {
  return QFS_SEQ(QFS_SEQ_EPOCH(r->began), 0);
}

/* Sets needed[i] for each of the `n` rows of one chunk that `record` reads. Rows beyond the end
 * of the value count too. If the value grows, an empty row there may be all that hides older
 * data on a node that the collector has not visited yet. */
static void mark_needed(const QfsRecord *record, QfsChunk *const *rows, guint n, gboolean *needed) {
  gboolean is_covered = FALSE;
  for (guint i = n; i-- > 0;)
    needed[i] |= qfs_chunk_is_read_by(rows[i], record, &is_covered);
}

/* Returns TRUE if a historical version owns the chunk row but a current version of the same
 * value does not. This happens when a power failure loses a version but not its historical copy.
 * Later versions then have a gap in their spans (the ranges of write numbers that they own), and
 * the gap must not be closed while the row exists. */
static gboolean is_in_gap(const QfsChunkGc *r, const QfsChunk *row) {
  gboolean history_owns = FALSE, current_lacks = FALSE;
  for (guint k = 0; k < r->records->len; k++) {
    const QfsRecord *record = r->records->pdata[k];
    if (!qfs_object_equal(record->object, row->object))
      continue;
    const gboolean owns = qfs_record_owns(record, row->version);
    history_owns |= qfs_key_is_history(record->key) && owns;
    current_lacks |= !qfs_key_is_history(record->key) && !owns;
  }
  return history_owns && current_lacks;
}

/* Returns TRUE if the row is a durable leftover copy on a node that is not its replica. No row
 * counts as a leftover while repairs are queued, because it may be the last good copy. */
static gboolean is_extra_copy(const QfsCoordinator *c, const QfsChunkGc *r, const QfsChunk *row) {
  return !qfs_node_set_has(qfs_replica_set(c, row->object.placement), r->node) &&
         row->seq <= c->durable_mark && c->damage->queue.length == 0;
}

/* Adds the unneeded rows among r->rows[from] to r->rows[to - 1] to `garbage`. These rows all
 * belong to one chunk and are sorted by write number. */
static void sweep_group(QfsCoordinator *c, QfsChunkGc *r, guint from, guint to,
                        GPtrArray *garbage) {
  const QfsChunk *first = r->rows->pdata[from];
  if (qfs_object_is_staged(c, first->object))
    return;
  QfsObject *object = qfs_object_find(c, first->object);
  gboolean pinned = object != NULL && object->pins > 0;
  /* `named` counts the current (not historical) records of the value. If there are any, they own
   * every chunk row that a reader may need. */
  guint n = to - from, named = 0;
  g_autofree gboolean *owned = g_new0(gboolean, n), *needed = g_new0(gboolean, n);
  for (guint k = 0; k < r->records->len; k++) {
    const QfsRecord *record = r->records->pdata[k];
    if (!qfs_object_equal(record->object, first->object))
      continue;
    named += !qfs_key_is_history(record->key);
    mark_needed(record, (QfsChunk **)r->rows->pdata + from, n, needed);
    for (guint i = 0; i < n; i++)
      owned[i] = owned[i] ||
                 qfs_record_owns(record, ((const QfsChunk *)r->rows->pdata[from + i])->version);
  }
  for (guint i = 0; i < n; i++) {
    const QfsChunk *row = r->rows->pdata[from + i];
    gboolean may_be_read = needed[i] || (pinned && (named == 0 || owned[i]));
    if (may_be_read && is_in_gap(r, row))
      r->whole &= row->version > proof_of(r);
    if (row->version >= r->open_from) {
      r->whole &= may_be_read || row->version > r->began;
      continue;
    }
    if (may_be_read && !is_extra_copy(c, r, row))
      continue;
    if (may_be_read)
      c->removing_epoch = r->epoch;
    QfsChunk *name = g_memdup2(row, sizeof *row);
    name->data = NULL;
    g_ptr_array_add(garbage, name);
  }
}

/* ---- Processing one page of chunk rows ---- */

static void page_done(QfsCoordinator *c, QfsChunkGc *r) {
  r->at = *(const QfsChunk *)r->rows->pdata[r->rows->len - 1];
  forget_page(r);
  qfs_job_note_progress(c, QFS_JOB_CHUNK_GC);
  chunk_gc_step(c);
}

static void discarded(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsChunkGc *r = chunk_gc_of_ticket(c, data);
  if (r != NULL && chunk_gc_accepts(c, peer, reply))
    page_done(c, r);
}

static void sweep_page(QfsCoordinator *c, QfsChunkGc *r) {
  g_autoptr(GPtrArray) garbage = qfs_chunks_new();
  for (guint from = 0, to; from < r->rows->len; from = to) {
    for (to = from + 1;
         to < r->rows->len && qfs_chunk_same_group(r->rows->pdata[from], r->rows->pdata[to]);)
      to++;
    sweep_group(c, r, from, to, garbage);
  }
  if (garbage->len == 0) {
    page_done(c, r);
    return;
  }
  g_clear_pointer(&r->records, g_ptr_array_unref);
  r->garbage = g_steal_pointer(&garbage);
  r->after_round = c->sync_round->id;
  qfs_sync_round_start(c);
}

static void discard_page(QfsCoordinator *c, QfsChunkGc *r) {
  r->removed += r->garbage->len;
  qfs_objects_note_discard(c);
  c->stat.chunks_reclaimed += r->garbage->len;
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_DISCARD, r->node);
  message->fenced = TRUE;
  message->discard.rows = QFS_DISCARD_VERSION;
  message->chunks = g_steal_pointer(&r->garbage);
  qfs_rpc_send(c, &c->peer[r->node], message, discarded, qfs_ticket_new(r->id));
}

static void records_found(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsChunkGc *r = chunk_gc_of_ticket(c, data);
  if (r == NULL || !chunk_gc_accepts(c, peer, reply))
    return;
  for (guint i = 0; reply->records != NULL && i < reply->records->len; i++)
    g_ptr_array_add(r->records, qfs_record_ref(reply->records->pdata[i]));
  if (--r->waiting == 0)
    sweep_page(c, r);
}

static void ask_for_records(QfsCoordinator *c, QfsChunkGc *r) {
  g_autoptr(GPtrArray) objects = qfs_chunks_new();
  for (guint i = 0; i < r->rows->len; i++) {
    const QfsChunk *row = r->rows->pdata[i];
    if (i > 0 && qfs_object_equal(((const QfsChunk *)r->rows->pdata[i - 1])->object, row->object))
      continue;
    QfsChunk *name = g_new0(QfsChunk, 1);
    name->object = row->object;
    g_ptr_array_add(objects, name);
  }
  r->records = qfs_records_new();
  r->open_from = first_open_write(c);
  for (GList *link = c->backlog.in_flight.head; link != NULL; link = link->next)
    qfs_chunk_gc_note_write(c, ((const QfsReplicatedWrite *)link->data)->message);
  r->waiting = qfs_node_set_count(c->view.in_sync);
  for (guint i = 1; i <= c->n_peers; i++) {
    if (!qfs_node_set_has(c->view.in_sync, i))
      continue;
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_OBJECT_RECORDS, i);
    message->chunks = g_ptr_array_ref(objects);
    qfs_rpc_send(c, &c->peer[i], message, records_found, qfs_ticket_new(r->id));
  }
}

static void listed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsChunkGc *r = chunk_gc_of_ticket(c, data);
  if (r == NULL || !chunk_gc_accepts(c, peer, reply))
    return;
  /* The rows of one chunk can only be judged together. If the last chunk may have further rows,
   * leave that chunk for the next page. */
  guint n = reply->chunks != NULL
                ? qfs_chunks_whole_groups(reply->chunks, reply->list_chunks.has_more)
                : 0;
  r->more = reply->list_chunks.has_more;
  if (n == 0) {
    r->limit *= 2; /* One chunk has more rows than fit on a page, so ask for a larger page. */
    chunk_gc_step(c);
    return;
  }
  r->limit = ROWS_LIMIT;
  r->more = TRUE; /* The next page will show whether any rows remain. */
  r->rows = qfs_chunks_new();
  for (guint i = 0; i < n; i++)
    g_ptr_array_add(r->rows, g_memdup2(reply->chunks->pdata[i], sizeof(QfsChunk)));
  ask_for_records(c, r);
}

/* ---- Starting and ending a collection ---- */

static void chunk_gc_end(QfsCoordinator *c, QfsChunkGc *r) {
  if (r->removed > 0)
    qfs_log(c, G_LOG_LEVEL_MESSAGE,
            "garbage collection removed %" G_GUINT64_FORMAT " unused chunks", r->removed);
  c->chunk_gc->last_removed = r->removed;
  c->chunk_gc->forced = FALSE;
  if (r->whole) {
    c->chunk_gc->proving = TRUE;
    c->chunk_gc->proof = proof_of(r);
    c->chunk_gc->retries = 0;
    c->chunk_gc->proof_seq = qfs_sync_barrier_seq(c);
  } else {
    qfs_chunk_gc_want(c);
    /* Back off exponentially, because each attempt reads everything and may well skip the same
     * rows: a row in a gap (is_in_gap) stays as long as its snapshot exists. */
    c->chunk_gc->at_us = qfs_now_us(c) + ((gint64)RETRY_US << c->chunk_gc->retries);
    c->chunk_gc->retries = MIN(c->chunk_gc->retries + 1, RETRY_DOUBLINGS_MAX);
    qfs_wake_at(c, c->chunk_gc->at_us);
  }
  qfs_chunk_gc_stop(c);
}

static void chunk_gc_step(QfsCoordinator *c) {
  QfsChunkGc *r = c->chunk_gc->run;
  if (r->epoch != c->view.epoch || !qfs_tombstone_gc_may_run(c)) {
    interrupt(c);
    return;
  }
  if (!r->more) {
    if (r->nodes == 0) {
      chunk_gc_end(c, r);
      return;
    }
    r->node = qfs_node_set_pop(&r->nodes);
    r->at = (QfsChunk){.seq = 0};
    r->limit = ROWS_LIMIT;
    r->more = TRUE;
  }
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_LIST_CHUNKS, r->node);
  message->list_chunks.limit = r->limit;
  if (!qfs_object_is_none(r->at.object)) {
    message->chunks = qfs_chunks_new();
    g_ptr_array_add(message->chunks, g_memdup2(&r->at, sizeof r->at));
  }
  qfs_rpc_send(c, &c->peer[r->node], message, listed, qfs_ticket_new(r->id));
}

/* Resumes the interrupted collection unless keys have moved since, and otherwise starts a new one. */
static void chunk_gc_start(QfsCoordinator *c) {
  static guint64 ids; /* Source of unique IDs, which are only compared for equality. */
  QfsChunkGc *r = c->chunk_gc->run;
  if (r == NULL || QFS_SEQ_EPOCH(r->began) < c->view_state->base_epoch) {
    qfs_chunk_gc_stop(c);
    c->chunk_gc->wanted = FALSE;
    r = c->chunk_gc->run = g_new0(QfsChunkGc, 1);
    r->began = MAX(c->chunk_gc->seq, QFS_SEQ(c->view.epoch, 0));
    r->nodes = c->view.in_sync;
    /* A write in flight may still deliver orphans to nodes that the collector has visited. */
    r->whole = first_open_write(c) > proof_of(r);
  }
  r->id = ++ids;
  r->epoch = c->view.epoch;
  chunk_gc_step(c);
}

static gboolean is_running(const QfsCoordinator *c) {
  return c->chunk_gc->run != NULL && c->chunk_gc->run->id != 0;
}

/* Requests a chunk collection if that would shorten a record's long list of spans (the ranges of
 * write numbers that it owns). Each run of the daemon adds a span to every value that it
 * modifies, so without collections the record would grow forever. */
void qfs_chunk_gc_note_spans(QfsCoordinator *c, GBytes *spans) {
  if (qfs_spans_count(spans) <= SPANS_MANY || c->chunk_gc->run != NULL || c->chunk_gc->wanted ||
      c->chunk_gc->proving)
    return;
  g_autoptr(GBytes) fewer = qfs_spans_merge(spans, QFS_SEQ(c->view.epoch, 0));
  /* A collection does not help if all of the record's write-number ranges are from the current
   * epoch. */
  if (qfs_spans_count(fewer) < qfs_spans_count(spans))
    qfs_chunk_gc_want(c);
}

void qfs_chunk_gc_invalidate(QfsCoordinator *c) {
  c->work->chunk_gc.proven = 0;
  c->chunk_gc->proving = FALSE;
  if (c->chunk_gc->run != NULL)
    c->chunk_gc->run->whole = FALSE;
}

void qfs_chunk_gc_consider(QfsCoordinator *c) {
  if (c->chunk_gc->run == NULL && !c->chunk_gc->wanted && !c->chunk_gc->proving)
    return;
  gint64 now_us = qfs_now_us(c);
  if (is_running(c) &&
      (c->chunk_gc->run->epoch != c->view.epoch || !c->view_state->is_stable || c->closing))
    interrupt(c);
  if (c->chunk_gc->proving && c->sync_round->sent_mark >= c->chunk_gc->proof_seq) {
    c->chunk_gc->proving = FALSE;
    if (QFS_SEQ_EPOCH(c->chunk_gc->proof) >= c->view_state->members_epoch)
      c->work->chunk_gc.proven = MAX(c->work->chunk_gc.proven, c->chunk_gc->proof);
    c->work->chunk_gc.runs++;
    qfs_job_succeeded(c, QFS_JOB_CHUNK_GC);
  }
  if (c->chunk_gc->run != NULL && c->chunk_gc->run->garbage != NULL &&
      c->sync_round->done > c->chunk_gc->run->after_round)
    discard_page(c, c->chunk_gc->run);
  if (is_running(c) || !qfs_chunk_gc_is_due(c) || qfs_tombstone_gc_is_active(c))
    return;
  if (c->chunk_gc->seq == 0)
    c->chunk_gc->seq = qfs_sync_barrier_seq(c);
  if (c->sync_round->sent_mark < c->chunk_gc->seq)
    return;
  if (now_us < c->chunk_gc->at_us)
    qfs_wake_at(c, c->chunk_gc->at_us);
  else
    chunk_gc_start(c);
}

void qfs_chunk_gc_force(QfsCoordinator *c) {
  qfs_chunk_gc_stop(c);
  qfs_chunk_gc_want(c);
  c->chunk_gc->at_us = 0;
  c->chunk_gc->forced = TRUE;
}

gboolean qfs_chunk_gc_is_pending(const QfsCoordinator *c) {
  return c->chunk_gc->run != NULL || (c->chunk_gc->wanted && qfs_now_us(c) >= c->chunk_gc->at_us);
}

void qfs_chunk_gc_status(const QfsCoordinator *c, QfsEngineStatus *out) {
  out->tombstone_gc_running = out->tombstone_gc_running || c->chunk_gc->forced;
  out->chunk_gc_last_removed = c->chunk_gc->last_removed;
  out->chunk_gc_runs = c->work->chunk_gc.runs;
}
