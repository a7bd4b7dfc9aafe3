/* chunked_values.h - chunks of values, and what becomes of those that no record has:
 * chunked_values.c, cluster/replicas/gc/chunks.c. */
#pragma once

#include "cluster/replicas/replication/replicated_write.h"

G_BEGIN_DECLS

typedef struct {
  QfsObjectId id;
  guint pins;
  GPtrArray *writes; /* chunk writes not complete */
} QfsObject;

QfsObject *qfs_object_find(QfsCoordinator *c, QfsObjectId id);
QfsObject *qfs_object_use(QfsCoordinator *c, QfsObjectId id);
void qfs_object_release_if_idle(QfsCoordinator *c, QfsObject *object);
/* Chunks write; registers it with its object until complete. */
QfsReplicatedWrite *qfs_object_send_chunks(QfsCoordinator *c, QfsObjectId id, GPtrArray *chunks,
                                           gboolean durable, gpointer data, QfsWriteDone on_quorum,
                                           QfsWriteDone on_refused);
/* Chunk writes that are not at all holders: known to their object. */
void qfs_object_add_write(QfsCoordinator *c, QfsReplicatedWrite *write);
/* does nothing when it is not there */
void qfs_object_remove_write(QfsCoordinator *c, QfsReplicatedWrite *write);
/* Nodes that have every chunk of the object up to write number `version`. */
QfsNodeSet qfs_object_readable(QfsCoordinator *c, QfsObjectId id, guint64 version);
/* Garbage: removed once operation `seq` is durable at all holders and nobody pins the object. Takes
 * `chunks` over. */
void qfs_garbage_add(QfsCoordinator *c, guint64 seq, QfsDiscard discard, QfsObjectId id,
                     GPtrArray *chunks);
/* The same of the rows that `chunks` replace. Those of writes before `from` stay. */
void qfs_garbage_add_older(QfsCoordinator *c, guint64 seq, guint64 from, GPtrArray *chunks);
/* The intent `id` is removed everywhere once the batch of operation `seq` is durable at all
 * holders. */
void qfs_garbage_add_intent(QfsCoordinator *c, guint64 seq, guint64 id);
void qfs_garbage_collect(QfsCoordinator *c);
#define QFS_ANY_INTENT 0
/* The removal of the intent `id`, or of QFS_ANY_INTENT, is queued and was not sent yet. */
gboolean qfs_garbage_has_intent(const QfsCoordinator *c, guint64 id);
gboolean qfs_garbage_waits(const QfsCoordinator *c); /* for a round to begin, not for a pin */
void qfs_garbage_round(QfsCoordinator *c);           /* a round of settling begins */

guint qfs_object_id_hash(gconstpointer id);
gboolean qfs_object_id_equal(gconstpointer a, gconstpointer b);
/* A write's number: of the rows that it brings, above those of every earlier write, never given
 * again. */
guint64 qfs_next_write(QfsCoordinator *c);
/* Rows of writes up to now may come to light that no version that is known has: a new life began,
 * or the trusted nodes were lost and what they find now is all that is believed. */
void qfs_writes_uncertain(QfsCoordinator *c);
/* The write's chunks found no space and no record will have them, but they may be at some nodes. */
void qfs_object_give_up(QfsCoordinator *c, QfsObjectId id, guint64 number);
/* Are the rows newer than `newest`, up to now, all known? */
gboolean qfs_object_may_extend(QfsCoordinator *c, QfsObjectId id, guint64 newest);
/* An object that is built piece by piece in this life, before a record names it. */
void qfs_object_stage(QfsCoordinator *c, QfsObjectId id);
void qfs_object_unstage(QfsCoordinator *c, QfsObjectId id);
gboolean qfs_object_is_staged(const QfsCoordinator *c, QfsObjectId id);

/* ---- orphans: cluster/replicas/gc/chunks.c ---- */

/* something happened that may leave chunk rows that no record has */
void qfs_chunk_gc_want(QfsCoordinator *c);
void qfs_chunk_gc_consider(QfsCoordinator *c);
void qfs_chunk_gc_stop(QfsCoordinator *c);
/* A run is under way, or could be at once. */
gboolean qfs_chunk_gc_is_due(const QfsCoordinator *c);
/* A write was given up: what was proved of its time does not hold any more. */
void qfs_chunk_gc_unprove(QfsCoordinator *c);
/* A version has these: so many that a run which proves that gaps between them are empty is worth
 * it? */
void qfs_chunk_gc_note_spans(QfsCoordinator *c, GBytes *spans);
/* The write carries records or chunks: their objects are alive. */
void qfs_chunk_gc_note_write(QfsCoordinator *c, const QfsMessage *message);

G_END_DECLS
