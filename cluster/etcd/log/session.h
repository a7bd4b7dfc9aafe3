/* session.h - this host's lease in etcd, and what it has under it: a guard and a clock.
 *
 * Invariants
 *  L1. Every write compares the guard, a key under the lease. So a host whose lease has ended
 *      writes nothing, however late its requests arrive.
 *  L2. The guard holds an epoch. A fence raises it, and so voids all writes that are under way.
 *      Source: the sequencers of Burrows, "The Chubby lock service", 2006.
 *  L3. The lease lasts at least until `valid_until_us`, which counts from when a renewal was sent.
 *  L4. A session that has joined ends when the mirror shows that. Then a new one begins.
 *  L5. Only a host whose mirror keeps up renews its lease: others may be waiting for it.
 *
 * Threading: the thread of the environment; any thread may read `valid_until_us`.
 */
#pragma once

#include "cluster/etcd/log/mirror.h"
#include "cluster/hybrid_clock.h"
#include "cluster/multihost.h"

G_BEGIN_DECLS

typedef struct {
  EtcdMirror *mirror;
  const QfsEtcdConfig *config;
  guint64 id; /* the lease, once the mirror has the guard; else 0 */
  guint64 epoch;
  _Atomic gint64 valid_until_us;
  gint64 full_us; /* when etcd last had no space for a session; 0: it has given one since */
  guint64 count;  /* of sessions so far */
  QfsClock clock; /* its id is that of the seat */

  /* private */
  gint64 lease, renew_us;
  guint64 wanted_epoch, last_serial;
  gboolean is_ending;
  EtcdFuture *of_lease, *of_guard, *of_all_guards;
} EtcdSession;

void etcd_session_init(EtcdSession *session, EtcdMirror *mirror, const QfsEtcdConfig *config);
/* Revokes the lease, and waits for nothing. */
void etcd_session_close(EtcdSession *session);
/* L4. Call it whenever the mirror has changed, before anybody looks at `id` or `epoch`. */
void etcd_session_follow(EtcdSession *session);
void etcd_session_step(EtcdSession *session, gboolean may_renew);

/* Would a write be accepted, as far as this host knows? */
gboolean etcd_session_may_write(const EtcdSession *session);
/* L1. Adds the comparison of the guard. */
void etcd_session_guard(const EtcdSession *session, EtcdTxn *txn);
/* L2. */
void etcd_session_fence(EtcdSession *session);
/* Ends the session. That is possible also when etcd is full. */
void etcd_session_end(EtcdSession *session);

/* This session's key in `table`; a put of it under the lease, which takes `value` over. */
EtcdKey etcd_session_key(const EtcdSession *session, const char *table);
void etcd_session_put(const EtcdSession *session, GArray *ops, const char *table, GBytes *value);
/* The session of such a key. */
guint64 etcd_session_of(const char *key);
/* The session and a serial number: a name that nobody else ever has. */
QfsObjectId etcd_session_unique(EtcdSession *session);

G_END_DECLS
