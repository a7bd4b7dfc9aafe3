/* transaction.h - kv.h over replicas; for the files of this folder.
 *
 *   transaction.c   locks and reads what the rule asks for, and runs it until it has decided
 *   write_chunks.c  stores the chunks of a long value, before its record
 *   commit.c        sends one record
 *   atomic_batch.c  sends several records, behind an intent
 *   moved_chunks.c  syncs the chunks of a value that gets another key
 */
#pragma once

#include "cluster/replicas/coordinator_private.h"

G_BEGIN_DECLS

typedef struct {
  QfsTxn txn; /* first: the rule's pointer is one to this */
  QfsCoordinator *c;
  QfsOp *op; /* owns the transaction, as its `extra` */

  /* transaction.c */
  gboolean is_deciding; /* the rule runs */
  gboolean is_stopped;  /* a question of this run was not answered */
  gboolean is_note;     /* it only notes that a value was read */
  GPtrArray *answers;   /* about directories, in the order of the questions; or NULL */
  guint n_asked;        /* of these, in this run */
  QfsKey *fetching;     /* the key that is being read */
  guint64 number;       /* for the file that it makes; 0: none was asked for */
  QfsClaims claims;

  struct {
    guint64 number;    /* of the write */
    GPtrArray *rows;   /* QfsChunk that are made so far; once sent, without their data */
    guint unanswered;  /* messages */
    guint64 patch_seq; /* of the only row, if the record goes right behind it; else 0 */
    gboolean may_patch, is_refused;
  } chunks;

  guint64 moment; /* the newest one when the records were sent; 0: none */

  /* moved_chunks.c: chunks of records up to this sequence number are synced, or being so. */
  guint64 synced;
} QfsTransaction;

/* ---- transaction.c ---- */

/* The op's first step: runs the rule, and carries out what it decides. */
void qfs_transaction_run(QfsCoordinator *c, QfsOp *op);
/* The state of the key of write `i`. */
QfsKey *qfs_transaction_key(const QfsTransaction *t, guint i);

/* ---- commit.c ---- */

/* Answers the request with the decision. */
void qfs_commit_answer(QfsTransaction *t);
/* Answers when txn.record, a stored version, is on a write quorum. */
void qfs_commit_confirm(QfsTransaction *t);
/* May the only write take its space? FALSE: parked or answered. */
gboolean qfs_commit_has_space(QfsTransaction *t);
/* Sends the only write, and unlocks the keys. */
void qfs_commit_record(QfsTransaction *t);
/* A message with all writes, which are the newest versions of their keys from now on. */
QfsMessage *qfs_commit_message(QfsTransaction *t, QfsMessageType type);
/* The writes are on a quorum, by operation `seq`: tells watchers, answers, releases the op. */
void qfs_commit_acknowledged(QfsTransaction *t, guint64 seq);

/* ---- atomic_batch.c ---- */

/* Sends several writes. Their keys stay locked until they are acknowledged. */
void qfs_commit_batch(QfsTransaction *t);

/* ---- write_chunks.c ---- */

void qfs_chunks_name(QfsTxn *txn, QfsRecord *record, const QfsRecord *base); /* QfsTxnOps */
/* Makes and sends the chunks of the plan, and then commits the record. */
void qfs_chunks_write(QfsTransaction *t);
/* The record is acknowledged: rows that its chunks replace become garbage. */
void qfs_chunks_retire(QfsTransaction *t);
/* The chunks have their record at all holders, or will never have one. */
void qfs_chunks_close(QfsTransaction *t);

/* ---- moved_chunks.c ---- */

/* Do the chunks that the writes take to other keys survive a loss of power? FALSE: the op is
 * stepped again when they do, or is answered. */
gboolean qfs_chunks_may_move(QfsTransaction *t);

G_END_DECLS
