/* transaction.h - implements the transactions of kv.h on top of etcd.
 *
 * A rule is a pure function in cluster/rules that decides what a request writes. This module
 * runs the rule against the mirror (the host's copy of the etcd keys), so the rule sees the
 * store at one revision. If the rule needs a key that the mirror lacks, the key is fetched and
 * the rule runs again. Each read that must stay valid becomes a condition of the etcd
 * transaction, so the commit fails if the mirror was outdated. Source: optimistic concurrency
 * control, Kung and Robinson, 1981.
 *
 * Errors: corrupt data makes the decision fail with QFS_IO.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/requests/call.h"

typedef struct {
  /* The status and the writes that were decided for the request. This must be the first member,
   * because the callbacks cast a QfsTxn pointer to this struct. */
  QfsTxn decision;
  /* The etcd transaction, whose conditions check that the keys read for the decision are
   * unchanged. NULL for a GET. */
  EtcdTxn *txn;
  gint64 revision; /* Revision of the newest commit that the decision depends on. */
  /* TRUE if this host's read permits cover all keys that were read for the decision. */
  gboolean has_permits;
  gboolean lacks_tail; /* The record's inline data was not fetched, as QFS_GET_ATTRS allows. */
  gboolean names_chunks;
  GPtrArray *directories; /* Records of the ancestor directories of the changed keys. */

  /* The remaining fields are private to transaction.c. */
  EtcdCall *call;
  GPtrArray *records; /* Owns the records that were read for the current decision. */
  GPtrArray *wanted;  /* The keys that are being fetched from etcd. */
  /* The prefix that is being listed along with them, unless the limit on its names is 0. */
  EtcdKey listed;
  guint listed_max;
  EtcdFuture *fetch;
  /* The numbers allocated for new files. They are reused if the request has to be decided again in
   * the same session. The current run has asked for `n_numbers` of them. */
  guint64 numbers[QFS_BATCH_KEYS_MAX], number_session;
  guint n_numbers;
  gboolean waits, holds_parents;
  struct {
    guint64 number; /* The directory that was last checked for emptiness. */
    char *entry;    /* Key of an entry found in the directory, or NULL if it was empty. */
    guint64 asked;  /* The directory whose emptiness check is in flight. */
    EtcdFuture *future;
  } probe;
} EtcdMirrorTxn;

/* Decides what call->request writes, by running its rule from cluster/rules. The transaction must
 * be zeroed before its first use. Returns FALSE if data or a file number must first be fetched from
 * etcd, in which case the caller tries again at its next step. */
gboolean etcd_mirror_txn_run(EtcdMirrorTxn *transaction, EtcdCall *call);
/* Records that the decided writes were committed at `revision`, which the mirror has reached. */
void etcd_mirror_txn_note_commit(EtcdMirrorTxn *transaction, gint64 revision);
/* Frees the resources of the transaction, which can then be run again. */
void etcd_mirror_txn_clear(EtcdMirrorTxn *transaction);
/* Adds the condition that the numbers which the decision gives to new files are still unused. If this
 * host's virtual machine has returned to a snapshot, it may have handed them out once before. */
void etcd_mirror_txn_guard_numbers(const EtcdMirrorTxn *transaction, EtcdTxn *txn);

/* Adds the etcd puts and deletes for the records that `decision` writes to `txn`. Changes of the
 * chunk map are added separately by etcd_upload_add_to. */
void etcd_add_writes(const QfsTxn *decision, EtcdTxn *txn);
/* Returns a new array of the trash entries (QfsRecord) for the files that `decision` deletes at
 * `now_ns`, and for the values that it replaces, where bit i of `kept` stands for write i. If there
 * are any, it also
 * sets the ctime of the written records, except directories, to `now_ns`, so it must precede
 * etcd_add_writes. */
GPtrArray *etcd_make_trash_entries(QfsTxn *decision, guint64 kept, gint64 now_ns);
