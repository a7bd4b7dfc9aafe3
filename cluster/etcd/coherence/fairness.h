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

G_BEGIN_DECLS

typedef struct {
  guint64 hash; /* Hash of the contended key, or 0 if the write has not requested a turn. */
} EtcdTurn;

/* Returns TRUE if no other host is ahead of this one in the queue to write `key`. */
gboolean etcd_turn_has_come(const EtcdSession *session, const char *key);
/* Extends `txn` so that it ends this host's turn to write `key` if it succeeds, and requests a
 * turn if it fails. */
void etcd_turn_ask(EtcdTurn *turn, const EtcdSession *session, const char *key, EtcdTxn *txn);
/* Withdraws the request for a turn, if any, when a write ends without success. */
void etcd_turn_withdraw(const EtcdTurn *turn, const EtcdSession *session);

G_END_DECLS
