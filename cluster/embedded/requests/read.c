/* read.c - serves READ and SEEK, which return the bytes and locate the holes of one version of a
 * value. */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/core/waiters.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/reads/hedged_reads.h"
#include "cluster/embedded/reads/read_chunks.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/replication/history_state.h"
#include "cluster/embedded/replication/object.h"
#include "cluster/embedded/replication/op.h"
#include "cluster/embedded/requests/requests.h"
#include "cluster/layout.h"
#include "cluster/seek.h"

#include <string.h>

/* ---- READ ---- */

static void read_after_repair(QfsCoordinator *c, gpointer data) {
  QfsOp *op = data;
  op->bad_at = op->tries = 0;
  qfs_op_resume(c, op);
  qfs_op_unref(c, op);
}

gboolean qfs_op_require_another_source(QfsCoordinator *c, QfsOp *op, QfsObjectId object,
                                       QfsRead *read) {
  const gboolean has_others = qfs_read_failed(c, object.placement, read);
  if (read->bad != NULL)
    op->bad_at |= qfs_read_bit(read);
  if (++op->tries <= c->n_peers && (has_others || read->status != QFS_IO))
    return TRUE;
  /* The read can fail on every node although each chunk has a good copy, because the nodes may have
   * different corrupt chunks in the range. */
  if (op->bad_at != 0 && qfs_repairs_may_succeed(c) &&
      (qfs_can_replicate(c) || qfs_quorum_is_pending(c)))
    qfs_waiters_add(&c->damage->waiters, read_after_repair, qfs_op_ref(op));
  else
    qfs_op_finish(c, op, read->status);
  return FALSE;
}

static void read_step(QfsCoordinator *c, QfsOp *op);

/* Decides whether a read is still valid after it found a chunk row of a newer write, which may
 * have replaced a row of the version being read. If that write never finished, no row was
 * replaced, and a chunk without a row really is a hole. If the value has since been changed in
 * place, the version's own row may have been discarded, and the read fails with QFS_STALE. */
static void hole_compared(QfsCoordinator *c, QfsStatus status, QfsRecord *newest, gpointer data) {
  QfsOp *op = data;
  QfsRequest *request = op->request;
  if (request != NULL) {
    const QfsRecord *record = request->read.version;
    QfsObject *object = qfs_object_find(c, record->object);
    gboolean kept = object != NULL && object->pins > 0;
    if (newest != NULL && qfs_object_equal(newest->object, record->object))
      kept = qfs_record_compare(newest, record) == 0;
    if (status == QFS_OK && !kept)
      status = QFS_STALE;
    if (status != QFS_OK)
      g_clear_pointer(&request->read.data, g_bytes_unref);
    qfs_op_finish(c, op, status);
  }
  qfs_op_unref(c, op);
}

static void end_with(QfsCoordinator *c, QfsOp *op, QfsStatus status) {
  if (op->request != NULL && status != QFS_OK)
    g_clear_pointer(&op->request->read.data, g_bytes_unref);
  qfs_op_finish(c, op, status);
}

static void trash_entry_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *entry,
                                gpointer op) {
  const gboolean is_gone = status == QFS_OK && !qfs_record_is_trash_entry(entry);
  end_with(c, op, is_gone ? QFS_STALE : status);
  qfs_op_unref(c, op);
}

/* Returns QFS_OK if the request's snapshot or read view is still readable. */
static QfsStatus use_snapshot(QfsCoordinator *c, const QfsRequest *request) {
  if (qfs_is_in_read_view(request))
    return c->listeners->read_view_is_open(c, request->snapshot) ? QFS_OK : QFS_STALE;
  return qfs_history_use_snapshot(c, request->snapshot);
}

/* Answers a READ or SEEK, or fails it with QFS_STALE if the version's rows may be gone.
 * `met_newer` means that a row of a newer write may have replaced one of this version. The rows
 * of a historical version stay for as long as its snapshot or trash entry exists. */
static void end_reading(QfsCoordinator *c, QfsOp *op, gboolean met_newer) {
  QfsRequest *request = op->request;
  if (request->snapshot == 0 && met_newer) {
    qfs_fetch_confirmed(c, request->read.version->key, hole_compared, qfs_op_ref(op));
    return;
  }
  if (request->snapshot & QFS_SNAPSHOT_TRASH) {
    g_autofree char *key = qfs_history_key(request->read.version->key, request->read.version->seq);
    qfs_fetch_confirmed(c, key, trash_entry_fetched, qfs_op_ref(op));
    return;
  }
  end_with(c, op, request->snapshot != 0 ? use_snapshot(c, request) : QFS_OK);
}

/* Returns TRUE if garbage collection may have discarded chunk rows of this version. */
static gboolean may_be_discarded(QfsCoordinator *c, const QfsRecord *record) {
  const QfsObject *object = qfs_object_find(c, record->object);
  return qfs_record_newest_write(record) < c->chunks->discarded_seq &&
         (object == NULL || object->pins == 0);
}

/* Returns TRUE if the read may have returned chunk rows that are older than the requested
 * version. This can happen because garbage collection removes the rows of an overwritten
 * version, but leaves still older rows that a snapshot needs. */
static gboolean may_have_read_older(QfsCoordinator *c, const QfsRead *read,
                                    const QfsRecord *record) {
  return read->is_overwritten && may_be_discarded(c, record);
}

/* Returns TRUE if a read of the current state, not of a snapshot, found a chunk without a row, and
 * that row may have been discarded. Replacing, removing or truncating a value leaves no newer row
 * that would show this. */
static gboolean may_have_missed_rows(QfsCoordinator *c, const QfsRead *read,
                                     const QfsRequest *request) {
  return request->snapshot == 0 && qfs_read_has_holes(read) &&
         may_be_discarded(c, request->read.version);
}

/* Completes a read that found chunks without a row. They count as holes only if the key's newest
 * version has the same object ID and has not been truncated. Otherwise their rows may have been
 * discarded. Other changes are ignored, so that writes cannot starve the read. */
static void absence_compared(QfsCoordinator *c, QfsStatus status, QfsRecord *newest,
                             gpointer data) {
  QfsOp *op = data;
  QfsRequest *request = op->request;
  if (request != NULL) {
    const QfsRecord *record = request->read.version;
    if (status == QFS_OK && (newest == NULL || !qfs_object_equal(newest->object, record->object) ||
                             newest->tail_offset < record->tail_offset))
      status = QFS_STALE;
    end_with(c, op, status);
  }
  qfs_op_unref(c, op);
}

/* Fails a read that found a chunk on no available replica, although the value has no holes. If the
 * version has been replaced, the chunk was discarded (QFS_STALE). Otherwise it is lost (QFS_IO). */
static void loss_compared(QfsCoordinator *c, QfsStatus status, QfsRecord *newest, gpointer data) {
  QfsOp *op = data;
  if (op->request != NULL && status == QFS_OK)
    status = qfs_record_compare(newest, op->request->read.version) == 0 ? QFS_IO : QFS_STALE;
  qfs_op_finish(c, op, status);
  qfs_op_unref(c, op);
}

static void chunks_read(QfsCoordinator *c, QfsRead *read, gpointer data) {
  QfsOp *op = data;
  QfsRequest *request = op->request;
  if (request == NULL) {
    qfs_op_unref(c, op);
    return;
  }
  QfsRecord *record = request->read.version;
  if (read->status != QFS_OK) {
    if (qfs_op_require_another_source(c, op, record->object, read))
      read_step(c, op);
  } else if (qfs_read_has_holes(read) && qfs_record_is_dense(record)) {
    if (request->snapshot == 0)
      qfs_fetch_confirmed(c, record->key, loss_compared, qfs_op_ref(op));
    else
      qfs_op_finish(c, op, use_snapshot(c, request) == QFS_STALE ? QFS_STALE : QFS_IO);
  } else {
    request->read.data = qfs_layout_assemble(record, request->read.offset, request->read.length,
                                             read->chunks, read->count);
    const gboolean met_newer = read->newer || may_have_read_older(c, read, record);
    if (!met_newer && may_have_missed_rows(c, read, request))
      qfs_fetch_confirmed(c, record->key, absence_compared, qfs_op_ref(op));
    else
      end_reading(c, op, met_newer);
  }
  qfs_op_unref(c, op);
}

/* Returns the nodes that can serve the chunks of `record` now. If there are none, the operation
 * has been queued for a retry or has failed with QFS_NO_QUORUM. */
static QfsNodeSet nodes_with_chunks(QfsCoordinator *c, QfsOp *op, const QfsRecord *record) {
  QfsNodeSet mute = qfs_peers_silent_for_reads(c);
  QfsNodeSet nodes =
      qfs_object_readable(c, record->object, qfs_record_newest_write(record)) & ~mute;
  if (nodes == 0 &&
      ((qfs_readable_nodes(c, record->object.placement) & ~mute) != 0 || qfs_quorum_is_pending(c)))
    qfs_op_park(c, op); /* Wait for the chunks to reach a readable node. */
  else if (nodes == 0)
    qfs_op_finish(c, op, QFS_NO_QUORUM);
  return nodes;
}

static void read_step(QfsCoordinator *c, QfsOp *op) {
  if (op->request == NULL)
    return;
  QfsRequest *request = op->request;
  QfsRecord *record = request->read.version;
  QfsNodeSet nodes = nodes_with_chunks(c, op, record);
  if (nodes == 0)
    return;
  guint64 end = MIN(request->read.offset + request->read.length, record->tail_offset);
  const guint64 index = request->read.offset / QFS_CHUNK_SIZE;
  const guint count = (guint)((end + QFS_CHUNK_SIZE - 1) / QFS_CHUNK_SIZE - index);
  qfs_chunks_read(c, &(QfsChunkReadArgs){.record = record,
                                         .index = index,
                                         .count = count,
                                         .nodes = nodes,
                                         .bad_at = op->bad_at,
                                         .done = chunks_read,
                                         .data = qfs_op_ref(op)});
}

void qfs_op_read(QfsCoordinator *c, QfsRequest *request) {
  QfsOp *op = qfs_op_new(c, request, read_step);
  QfsRecord *record = request->read.version;
  /* Setting `sent` skips the cleanup after a timeout, which a read does not need because it
   * holds no locks. */
  op->sent = TRUE;
  guint64 size = record->attr.size;
  request->read.offset = MIN(request->read.offset, size);
  request->read.length = MIN(request->read.length, size - request->read.offset);
  if (qfs_record_is_lost(record)) {
    qfs_op_finish(c, op, QFS_IO);
    return;
  }
  if (request->read.offset >= record->tail_offset || request->read.length == 0) {
    request->read.data =
        qfs_layout_assemble(record, request->read.offset, request->read.length, NULL, 0);
    end_reading(c, op, FALSE);
    return;
  }
  qfs_wake_at(c, op->deadline_us);
  read_step(c, op);
}

/* ---- SEEK ---- */

/* State of a search for data or a hole in the chunks from `index` on, using one or two nodes. */
typedef struct {
  guint64 index;
  guint answers;
  QfsNodeSet not_at; /* Nodes that have already been asked. */
  /* TRUE if the search found the requested data or hole in chunk `at`, whose row has `length`
   * bytes. Otherwise all chunks before `at` have been searched without success. */
  gboolean found;
  guint64 at;
  guint length;
  /* At some point in this SEEK, a chunk had no row for this version but had a row of a newer
   * write. */
  gboolean newer;
} QfsSeek;

static QfsSeek *seek_of(const QfsOp *op) {
  return op->extra;
}

static void seek_from(QfsCoordinator *c, QfsOp *op, guint64 index);

static void seek_done(QfsCoordinator *c, QfsOp *op, guint64 offset) {
  op->request->read.offset = MIN(offset, op->request->read.version->attr.size);
  end_reading(c, op, seek_of(op)->newer);
}

/* Merges a node's result into the search. One of the two replicas may have lost a row, so data
 * exists where either has it, and a hole only where neither has data. */
static void seek_merge(QfsOp *op, const QfsRead *read) {
  QfsSeek *seek = seek_of(op);
  gboolean hole = (op->request->flags.seek & QFS_SEEK_HOLE) != 0;
  gboolean better = hole ? read->index > seek->at : read->index < seek->at;
  if (seek->answers > 0 && read->index == seek->at && read->found == seek->found) {
    seek->length = MAX(seek->length, read->length);
  } else if (seek->answers == 0 || better || (read->index == seek->at && read->found != hole)) {
    seek->at = read->index;
    seek->found = read->found;
    seek->length = read->length;
  }
  seek->answers++;
  seek->newer |= read->newer;
}

static void seek_ask(QfsCoordinator *c, QfsOp *op);

static void seek_read(QfsCoordinator *c, QfsRead *read, gpointer data) {
  QfsOp *op = data;
  QfsRequest *request = op->request;
  QfsSeek *seek = seek_of(op);
  guint64 at;
  if (request == NULL) {
    qfs_op_unref(c, op);
    return;
  }
  seek->not_at |= qfs_read_bit(read);
  if (read->status != QFS_OK) {
    if (qfs_op_require_another_source(c, op, request->read.version->object, read))
      seek_from(c, op, seek->index);
  } else {
    op->tries = 0;
    seek_merge(op, read);
    QfsNodeSet nodes = qfs_object_readable(c, request->read.version->object,
                                           qfs_record_newest_write(request->read.version)) &
                       ~qfs_peers_silent_for_reads(c);
    if (seek->answers == 1 && (nodes & ~seek->not_at) != 0)
      seek_ask(c, op);
    else if (seek->found && qfs_seek_in_chunk(request, seek->at, seek->length, &at))
      seek_done(c, op, at);
    else
      seek_from(c, op, seek->found ? seek->at + 1 : seek->at);
  }
  qfs_op_unref(c, op);
}

static void seek_ask(QfsCoordinator *c, QfsOp *op) {
  QfsRequest *request = op->request;
  QfsRecord *record = request->read.version;
  QfsNodeSet nodes = nodes_with_chunks(c, op, record);
  if (nodes == 0)
    return;
  const QfsRead what = {.kind = QFS_READ_SEEK,
                        .object = record->object,
                        .index = seek_of(op)->index,
                        .end = (record->tail_offset + QFS_CHUNK_SIZE - 1) / QFS_CHUNK_SIZE,
                        .hole = (request->flags.seek & QFS_SEEK_HOLE) != 0,
                        .spans = g_bytes_ref(record->spans)};
  QfsNodeSet except = seek_of(op)->not_at | op->bad_at;
  except = (nodes & ~except) != 0 ? except : seek_of(op)->not_at;
  qfs_hedged_reads_ask(c, &what,
                       &(QfsAskArgs){.hash = record->object.placement,
                                     .nodes = nodes,
                                     .except = (nodes & ~except) != 0 ? except : 0,
                                     .need = 1,
                                     .done = seek_read,
                                     .data = qfs_op_ref(op)});
}

/* Starts searching the chunks from `index` on. */
static void seek_from(QfsCoordinator *c, QfsOp *op, guint64 index) {
  const QfsRecord *record = op->request->read.version;
  if (index > seek_of(op)->index)
    qfs_op_note_progress(c, op);
  *seek_of(op) = (QfsSeek){.index = index, .newer = seek_of(op)->newer};
  if (index * QFS_CHUNK_SIZE >= record->tail_offset)
    seek_done(c, op, qfs_seek_in_tail(op->request));
  else
    seek_ask(c, op);
}

static void seek_step(QfsCoordinator *c, QfsOp *op) {
  if (op->request != NULL)
    seek_from(c, op, seek_of(op)->index);
}

void qfs_op_seek(QfsCoordinator *c, QfsRequest *request) {
  QfsOp *op = qfs_op_new(c, request, seek_step);
  op->extra = g_new0(QfsSeek, 1);
  op->extra_free = g_free;
  /* Setting `sent` skips the cleanup after a timeout, which a seek does not need because it
   * holds no locks. */
  op->sent = TRUE;
  if (qfs_record_is_lost(request->read.version)) {
    qfs_op_finish(c, op, QFS_IO);
    return;
  }
  request->read.offset = MIN(request->read.offset, request->read.version->attr.size);
  if (qfs_record_is_dense(request->read.version)) {
    seek_done(c, op,
              request->flags.seek & QFS_SEEK_HOLE ? request->read.version->attr.size
                                                  : request->read.offset);
    return;
  }
  qfs_wake_at(c, op->deadline_us);
  qfs_op_ref(op);
  seek_from(c, op, request->read.offset / QFS_CHUNK_SIZE);
  qfs_op_unref(c, op);
}
