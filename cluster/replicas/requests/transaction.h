/* transaction.h - the implementation of kv.h transactions over replicas, private to this folder.
 *
 *   transaction.c   locks and reads the keys that a rule asks for, and runs the rule
 *   write_chunks.c  stores the chunks of a large value before its record
 *   commit.c        sends a single record
 *   atomic_batch.c  sends several records atomically, using an intent
 *   moved_chunks.c  flushes the chunks of a value before the value moves to another key
 *
 * A transaction is owned by its operation. The keys that its rule has read stay locked at least
 * until the new records have been sent. All functions run inside a coordinator event and never
 * block. An error is reported by answering the operation's request.
 */
#pragma once

#include "cluster/replicas/coordinator_private.h"

G_BEGIN_DECLS

typedef struct {
  /* Must be the first member, because the QfsTxn pointer that the rule passes back is cast to
   * this structure. */
  QfsTxn txn;
  QfsCoordinator *c;
  QfsOp *op; /* The operation that owns this transaction through op->extra. */

  /* The following fields belong to transaction.c. */
  gboolean is_deciding; /* The rule is currently executing. */
  /* The rule asked for something that is not available yet, and must be run again. */
  gboolean is_stopped;
  gboolean is_atime_update; /* The transaction only updates a file's atime. */
  /* Results of the rule's directory queries, in the order in which it asked; may be NULL. */
  GPtrArray *answers;
  guint n_asked;    /* Number of directory queries in the current run of the rule. */
  QfsKey *fetching; /* The key whose stored version is being fetched. */
  /* Number allocated for the file being created, or 0 if the rule has not asked for one. */
  guint64 number;
  QfsClaims claims;

  struct {
    guint64 number; /* Write number of the new chunk rows. */
    /* The chunks (QfsChunk) built so far. After sending, only their names remain, without data. */
    GPtrArray *rows;
    /* Number of chunk messages that have neither reached a quorum nor been refused. */
    guint unanswered;
    /* Sequence number of a single patch that the record follows without waiting for a quorum;
     * otherwise 0. */
    guint64 patch_seq;
    gboolean may_patch, is_refused;
  } chunks;

  /* Position of the newest snapshot at the time the records were sent, or 0 if there was none. */
  guint64 snapshot;

  /* The chunks of records up to this sequence number have been flushed to stable storage, or are
   * being flushed (moved_chunks.c). */
  guint64 synced;
} QfsTransaction;

/* ---- transaction.c ---- */

/* Runs the transaction's rule and carries out its decision. This is the first step of the
 * operation. */
void qfs_transaction_run(QfsCoordinator *c, QfsOp *op);
/* Returns the in-memory state of the key that the transaction's write `i` changes. */
QfsKey *qfs_transaction_key(const QfsTransaction *t, guint i);

/* ---- commit.c ---- */

/* Answers the request with the result that the rule has decided on. */
void qfs_commit_answer(QfsTransaction *t);
/* Answers the request once txn.record, a version that is already stored, is on a write quorum. */
void qfs_commit_confirm(QfsTransaction *t);
/* Returns TRUE if the transaction's single write fits within the size limit and on the disks.
 * Otherwise the operation has been parked or has failed with QFS_NO_SPACE. */
gboolean qfs_commit_has_space(QfsTransaction *t);
/* Sends the transaction's single record to its replicas and releases the key locks. */
void qfs_commit_record(QfsTransaction *t);
/* Returns a new message with all records of the transaction, and makes them the newest versions
 * of their keys. First stores the replaced versions that a snapshot needs. */
QfsMessage *qfs_commit_message(QfsTransaction *t, QfsMessageType type);
/* Finishes a transaction whose records have reached a write quorum in operation `seq`. Notifies
 * watchers, answers the request and releases the operation's locks. */
void qfs_commit_acknowledged(QfsTransaction *t, guint64 seq);

/* ---- atomic_batch.c ---- */

/* Sends several records as one atomic batch. Their keys stay locked until the batch is
 * acknowledged. */
void qfs_commit_batch(QfsTransaction *t);

/* ---- write_chunks.c ---- */

/* Allocates a write number and sets the record's object and spans for the new chunks. Implements
 * QfsTxnOps.name_chunks. */
void qfs_chunks_name(QfsTxn *txn, QfsRecord *record, const QfsRecord *base);
/* Builds and sends the chunks in the transaction's plan, and then commits the record. */
void qfs_chunks_write(QfsTransaction *t);
/* Called when the record has been acknowledged. Queues the rows that the new chunks replace for
 * garbage collection. */
void qfs_chunks_retire(QfsTransaction *t);
/* Ends the transaction's chunk write. Called when the record has reached all replicas, or when
 * no record will ever refer to the chunks. */
void qfs_chunks_close(QfsTransaction *t);

/* ---- moved_chunks.c ---- */

/* Returns TRUE if all chunks that the transaction moves to another key would survive a power
 * failure. Otherwise the operation is resumed after the chunks have been flushed, or fails. */
gboolean qfs_chunks_may_move(QfsTransaction *t);

G_END_DECLS
