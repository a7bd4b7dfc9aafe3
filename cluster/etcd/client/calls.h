/* calls.h - the requests of env.h to etcd: transactions, leases and compaction.
 *
 * A request goes to one member, and the caller repeats it. It ends early when that member fails or
 * another leader is elected: etcd lets a proposal for a dead leader hang for 7 seconds.
 */
#pragma once

#include "cluster/etcd/client/members.h"
#include "cluster/etcd/protocol/txn.h"

/* Begins as {.members = members}. */
typedef struct {
  Members *members;
  GQueue under_way;                    /* the oldest first */
  guint64 requests, read_us, write_us; /* as in QfsSharedStatus */
  gboolean may_not_compact;            /* etcd has denied the last compaction */
} Calls;

void calls_txn(Calls *calls, const EtcdTxn *txn, EtcdDone done, gpointer user_data);
void calls_grant(Calls *calls, guint ttl_s, EtcdDone done, gpointer user_data);
void calls_renew(Calls *calls, gint64 lease, EtcdDone done, gpointer user_data);
void calls_revoke(Calls *calls, gint64 lease, EtcdDone done, gpointer user_data);
void calls_compact(Calls *calls, gint64 revision, EtcdDone done, gpointer user_data);

/* Ends the requests that will get no reply in time. */
void calls_tick(Calls *calls);
/* Has a request waited so long that its member may have failed? */
gboolean calls_are_late(Calls *calls);
/* Fills in `requests` and the times, and may add to `warning`. */
void calls_status(const Calls *calls, QfsSharedStatus *status);
/* Ends all requests. */
void calls_abort(Calls *calls);
