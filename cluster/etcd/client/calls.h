/* calls.h - the etcd requests of env.h: transactions, leases and compaction.
 *
 * Each request goes to one etcd member, and the caller is responsible for retries. A request
 * fails early if that member fails or a new leader is elected, because etcd would let a proposal
 * to a dead leader hang for 7 seconds.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks. No function
 * blocks.
 */
#pragma once

#include "cluster/etcd/client/members.h"
#include "cluster/etcd/protocol/txn.h"

/* The requests in flight to etcd, and their statistics. Initialize it as {.members = members}. */
typedef struct {
  Members *members;
  GQueue under_way; /* The requests in flight, oldest first. */
  /* Number of transactions sent, and typical latencies of reads and writes, for the status
   * report. */
  guint64 requests, read_us, write_us;
  gboolean may_not_compact; /* etcd denied permission for the last compaction. */
} Calls;

/* The following functions start the etcd requests described in env.h. calls_txn only borrows
 * `txn`. */
void calls_txn(Calls *calls, const EtcdTxn *txn, EtcdDone done, gpointer user_data);
void calls_grant(Calls *calls, guint ttl_s, EtcdDone done, gpointer user_data);
void calls_renew(Calls *calls, gint64 lease, EtcdDone done, gpointer user_data);
void calls_revoke(Calls *calls, gint64 lease, EtcdDone done, gpointer user_data);
void calls_compact(Calls *calls, gint64 revision, EtcdDone done, gpointer user_data);

/* Fails the requests that can no longer get a reply in time. Call it periodically. */
void calls_tick(Calls *calls);
/* Returns TRUE if a request has waited so long that its etcd member may have failed. */
gboolean calls_are_late(Calls *calls);
/* Sets the request count and the latencies in `status`, and may append a warning. */
void calls_status(const Calls *calls, QfsMultihostStatus *status);
/* Fails all requests that are in flight. */
void calls_abort(Calls *calls);
