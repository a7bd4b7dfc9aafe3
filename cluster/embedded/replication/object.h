/* object.h - chunk writes, pins and garbage collection for large values.
 *
 * An object is the set of chunks of one large value. object.c tracks the chunk writes in
 * flight and a queue of chunks that are known to be garbage. cluster/embedded/gc/chunk_gc.c
 * searches the nodes for orphaned chunks that this queue does not know about.
 *
 * Invariant: a queued chunk is discarded only after the operation that made the chunk obsolete
 * is durable on all replicas, and only while no reader has pinned the object.
 *
 * All functions run inside a coordinator event and never block. A chunk write reports failure
 * through its callbacks; the other functions cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/replication/write.h"

typedef struct {
  QfsObjectId id;
  guint pins;
  GPtrArray *writes; /* Chunk writes that have not yet reached all replicas. */
} QfsObject;

/* Returns the in-memory state of the large value `id` (borrowed), or NULL if the coordinator has
 * none. */
QfsObject *qfs_object_find(QfsCoordinator *c, QfsObjectId id);
/* Returns the in-memory state of the large value `id` (borrowed), and creates the state if
 * necessary. */
QfsObject *qfs_object_use(QfsCoordinator *c, QfsObjectId id);
/* Frees the in-memory state of a large value if no reader has pinned the value and none of its
 * chunks is being written. */
void qfs_object_release_if_idle(QfsCoordinator *c, QfsObject *object);
/* These implement qfs_coordinator_pin, qfs_coordinator_unpin and qfs_coordinator_discard. */
void qfs_object_pin(QfsCoordinator *c, QfsObjectId id);
void qfs_object_unpin(QfsCoordinator *c, QfsObjectId id);
void qfs_object_discard(QfsCoordinator *c, QfsObjectId id);

typedef struct {
  QfsObjectId id; /* The large value to which the chunks belong. */
  /* A key's placement hash. If it differs from id.placement, that key's replicas get extra copies
   * of the chunks, which they keep until the write is durable. */
  guint64 hash;
  GPtrArray *chunks;
  gboolean durable;
  QfsWriteDone on_quorum;  /* May be NULL. */
  QfsWriteDone on_refused; /* If NULL, the write waits for disk space instead of failing. */
  gpointer data;
} QfsChunkWriteArgs;

/* Starts a replicated write of args->chunks, and takes ownership of that array. The write stays
 * registered with the large value until all replicas have the chunks. */
QfsReplicatedWrite *qfs_object_send_chunks(QfsCoordinator *c, const QfsChunkWriteArgs *args);
/* Discards the extra copies (see QfsChunkWriteArgs.hash) of the chunks whose writes have become
 * durable. */
void qfs_object_discard_extra_copies(QfsCoordinator *c);
/* Registers an incomplete chunk write with the large value that it belongs to. Reads of the
 * value, and records that refer to it, then wait for the chunks. */
void qfs_object_add_write(QfsCoordinator *c, QfsReplicatedWrite *write);
/* Removes a chunk write from the incomplete writes of its large value. Does nothing if the write
 * is not registered there. */
void qfs_object_remove_write(QfsCoordinator *c, QfsReplicatedWrite *write);
/* Returns the nodes that may serve reads and have every chunk of the large value `id` up to
 * write number `version`. */
QfsNodeSet qfs_object_readable(QfsCoordinator *c, QfsObjectId id, guint64 version);
/* Queues chunks of the large value `id` for deletion. The chunks are deleted once operation
 * `seq` is durable on all replicas and no reader has pinned the value. Takes ownership of
 * `chunks`, which may be NULL if the whole value is deleted. */
void qfs_garbage_add(QfsCoordinator *c, guint64 seq, QfsDiscard discard, QfsObjectId id,
                     GPtrArray *chunks);
/* Like qfs_garbage_add(), but queues the older rows that `chunks` replace. Rows with a write
 * number below `from` are kept. */
void qfs_garbage_add_older(QfsCoordinator *c, guint64 seq, guint64 from, GPtrArray *chunks);
/* Like qfs_garbage_add(), for rows that were replaced by an earlier write whose sequence number is
 * unknown. No present replica needs them, but they stay until every new replica has received the
 * earlier writes of the value. */
void qfs_garbage_add_replaced(QfsCoordinator *c, QfsObjectId id, GPtrArray *chunks);
/* Queues the intent `id` (the stored decision of a multi-key transaction) for removal from all
 * nodes. The intent is removed once operation `seq`, which commits the transaction, is durable on
 * all replicas. This asks for no sync round, so the intent may stay for 30 s while a trickle of
 * small writes postpones the rounds (sync_round.c). */
void qfs_garbage_add_intent(QfsCoordinator *c, guint64 seq, guint64 id);
/* Sends the deletion requests for all queued garbage that is now safe to delete. */
void qfs_garbage_collect(QfsCoordinator *c);
/* Returns TRUE if a request to remove the transaction intent `id` is queued and has not been
 * sent to the nodes yet. */
gboolean qfs_garbage_has_intent(const QfsCoordinator *c, guint64 id);
/* Returns TRUE if a responding node may have, or may still receive, an intent whose ID is lower than
 * `seq`. The cost is proportional to the number of writes that are not yet durable. */
gboolean qfs_has_intent_before(const QfsCoordinator *c, guint64 seq);
/* Returns TRUE if some queued garbage needs another sync round before it can be deleted. Garbage
 * that only waits for a reader to finish does not count. */
gboolean qfs_garbage_waits(const QfsCoordinator *c);
/* Like qfs_garbage_waits(), but ignores intents, whose removal frees hardly any space. */
gboolean qfs_garbage_chunks_wait(const QfsCoordinator *c);
/* Called when a sync round begins. Each queued deletion whose triggering write has reached all
 * replicas is marked as safe to carry out once this round has ended. */
void qfs_garbage_round(QfsCoordinator *c);

/* Allocates the write number for a new set of chunk rows. The number is greater than all earlier
 * write numbers and is never reused, even after a restart. */
guint64 qfs_next_write(QfsCoordinator *c);
/* Notes that nodes may have chunk rows of earlier writes that belong to no known version. This
 * happens when the daemon starts, and when in-sync nodes were lost so that only the rows on the
 * remaining nodes count. After this call, new writes do not extend a version's existing ranges
 * of write numbers (spans), so that no version includes such rows. */
void qfs_writes_uncertain(QfsCoordinator *c);
/* Notes that the chunk write `number` was abandoned for lack of disk space. No record will refer
 * to its chunks, but some nodes may have stored them. */
void qfs_object_abandon_write(QfsCoordinator *c, QfsObjectId id, guint64 number);
/* Returns TRUE if the large value `id` cannot have unknown chunk rows with a write number above
 * `newest`. A new write may then extend the value's last range of write numbers (span) instead
 * of starting another range. */
gboolean qfs_object_may_extend(QfsCoordinator *c, QfsObjectId id, guint64 newest);
/* Marks the large value `id` as staged, which means that it is being uploaded piece by piece and
 * no record refers to it yet. This protects its chunks from garbage collection until
 * qfs_object_unstage() is called or the daemon exits. */
void qfs_object_stage(QfsCoordinator *c, QfsObjectId id);
void qfs_object_unstage(QfsCoordinator *c, QfsObjectId id);
gboolean qfs_object_is_staged(const QfsCoordinator *c, QfsObjectId id);
/* These functions allocate and free the module's state. */
void qfs_objects_init(QfsCoordinator *c);
void qfs_objects_clear(QfsCoordinator *c);
/* Notes that nodes have been asked to discard chunk rows. */
void qfs_objects_note_discard(QfsCoordinator *c);
/* These functions count a write from its first chunk until its record is on all replicas. */
void qfs_objects_open_write(QfsCoordinator *c);
void qfs_objects_close_write(QfsCoordinator *c);
/* Returns an unused ID for a large value that is placed like the key with this hash. */
QfsObjectId qfs_object_new_id(QfsCoordinator *c, guint64 hash);

/* The state in c->chunks. Code in other folders only reads it. */
typedef struct QfsObjects {
  GHashTable *objects; /* Maps a QfsObjectId to its in-memory state (QfsObject). */
  /* Maps the ID of a large value (QfsObjectId) to the write number of a chunk write that was
   * abandoned for lack of disk space. */
  GHashTable *abandoned;
  /* IDs (QfsObjectId) of the large values whose chunks are being uploaded and that no record
   * refers to yet. */
  GHashTable *staged;
  /* The chunks that wait to be discarded and the intents that wait to be removed, in the order in
   * which they were queued. */
  GQueue garbage;
  gint64 discarded_us;   /* Time at which nodes were last asked to discard chunks, or 0 if never. */
  guint64 discarded_seq; /* Value of c->last_seq when any module last discarded chunk rows. */
  /* A version lists its chunk rows as ranges (spans) of write numbers. A new write may extend
   * a range only if the range ends above this number. */
  guint64 extend_above;
  guint64 extra_copies_seq; /* Sequence number of the last chunk write with extra copies. */
  guint64 next_object;
  /* Number of writes that have sent chunks and whose record is not yet on all replicas. */
  guint open_writes;
} QfsObjects;
