/* fairness.h - lets hosts that keep conflicting on one key take turns, so that none starves.
 *
 * When a write fails with a conflict for the second time, the same transaction creates a key
 * that requests a turn. Other writers then wait for the host with the oldest request. Turns are
 * advisory, and correctness does not depend on them.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/log/session.h"

typedef struct {
  /* Hash of the key that several hosts are competing to write, or 0 if this write has not
   * requested a turn. */
  guint64 hash;
} EtcdTurn;

/* Returns TRUE if no other host is ahead of this one in the queue to write `key`. */
gboolean etcd_turn_has_come(const EtcdSession *session, const char *key);
/* Extends `txn`, a write of a key that several hosts compete for. If the transaction succeeds,
 * it removes this host from the queue of writers of `key`. If it fails, it adds this host to
 * that queue. */
void etcd_turn_ask(EtcdTurn *turn, const EtcdSession *session, const char *key, EtcdTxn *txn);
/* Removes this host from the queue of hosts that are waiting to write a key, if it is queued.
 * Call this when a write ends without success. */
void etcd_turn_withdraw(const EtcdTurn *turn, const EtcdSession *session);
