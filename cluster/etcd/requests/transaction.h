/* transaction.h - kv.h over etcd: runs a rule on the mirror, and makes a transaction of its result.
 *
 * A rule sees one revision (mirror.h M1). A question that the mirror cannot answer is fetched, and
 * the rule runs again. Each answer becomes a comparison, so the commit fails if the mirror was
 * behind. Source: optimistic concurrency control, Kung and Robinson, 1981.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/requests/call.h"

G_BEGIN_DECLS

typedef struct {
  QfsTxn decision;     /* first: the rule's pointer is one to this */
  EtcdTxn *txn;        /* the comparisons of the last run; NULL for a GET */
  gint64 revision;     /* of the newest commit that it saw */
  gboolean is_leased;  /* read leases cover all that it saw */
  gboolean lacks_tail; /* QFS_GET_ATTRS */
  gboolean names_chunks;
  GPtrArray *directories; /* above the keys of its events */

  /* private */
  EtcdCall *call;
  GPtrArray *records; /* that the rule has borrowed */
  GPtrArray *wanted;  /* keys that are being fetched */
  EtcdFuture *fetch;
  guint64 number; /* for a new file, the same in each run */
  gboolean waits, holds_parents;
  struct {
    guint64 number; /* of the directory that was looked into */
    char *entry;    /* the key of an entry that it had; NULL: it was empty */
    guint64 asked;  /* the directory of `future` */
    EtcdFuture *future;
  } probe;
} EtcdTransaction;

/* Runs the rule of call->request on a transaction that began zeroed. FALSE: call it again. */
gboolean etcd_transaction_run(EtcdTransaction *transaction, EtcdCall *call);
/* Frees what it has. It may run again. */
void etcd_transaction_clear(EtcdTransaction *transaction);

/* writes.c: adds the puts and deletes of the decision to `txn`, but for those of an upload. */
void etcd_add_writes(const QfsTxn *decision, EtcdTxn *txn);

G_END_DECLS
