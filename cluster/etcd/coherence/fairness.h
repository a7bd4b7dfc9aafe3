/* fairness.h - hosts that keep conflicting at one key take turns, so that none starves.
 *
 * A write that loses a second time puts a key in the same transaction. Other writers wait for the
 * oldest such key. This is only courtesy: nothing goes wrong if a host ignores it.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/log/session.h"

G_BEGIN_DECLS

typedef struct {
  guint64 hash; /* of the key; 0: the write has not asked for a turn */
} EtcdTurn;

/* Is no other host ahead at `key`? */
gboolean etcd_turn_has_come(const EtcdSession *session, const char *key);
/* Makes `txn` end the turn if it succeeds, and ask for one if not. */
void etcd_turn_ask(EtcdTurn *turn, const EtcdSession *session, const char *key, EtcdTxn *txn);
/* For a write that ends without success. */
void etcd_turn_give_up(const EtcdTurn *turn, const EtcdSession *session);

G_END_DECLS
