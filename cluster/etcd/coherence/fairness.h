/* fairness.h - lets hosts that keep conflicting on one key take turns, so that none starves.
 *
 * When a write fails with a conflict for the second time, the same transaction creates a key
 * that requests a turn. Other writers then wait for the host with the oldest request. Turns are
 * advisory, and correctness does not depend on them.
 *
 * A turn lasts for a limited time from when it comes first in its queue. A waiting host then deletes
 * it, so a dead host delays the others once. A write that has requested a turn waits in no other
 * queue, which rules out deadlocks.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/session/session.h"
#include "cluster/kv.h"

/* The turns of one host. The caller sets the first two fields, and zeroes the last. */
typedef struct {
  const EtcdSession *session;
  gint64 turn_us; /* How long this host waits for one turn of another host. */
  GSList *wanted; /* The EtcdTurn of each write in progress that has requested one. */
} EtcdTurns;

typedef struct {
  /* Hash of the key that several hosts are competing to write, or 0 if this write has not
   * requested a turn. */
  guint64 hash;
} EtcdTurn;

/* Starts the time limit of each turn that has reached the front of its queue. Also deletes this
 * host's requests for turns that no write needs any more. */
void etcd_turns_step(const EtcdTurns *turns);

/* Returns TRUE if no other host is ahead of this one in a queue for the keys that `decision`
 * writes. If a host is ahead and has exceeded its time limit, also ends its turn. Once the write
 * has requested `turn`, only the queue of that turn is checked. */
gboolean etcd_turn_has_come(const EtcdTurns *turns, const EtcdTurn *turn, const QfsTxn *decision);
/* Extends `txn`, the commit of a `decision` whose earlier attempts have conflicted. If the
 * transaction succeeds, it removes this host from the queue of writers. If it fails, it adds this
 * host to that queue. `turns` refers to `turn` until etcd_turn_end. */
void etcd_turn_ask(EtcdTurns *turns, EtcdTurn *turn, const QfsTxn *decision, EtcdTxn *txn);
/* Releases the turn, if the write has requested one. */
void etcd_turn_end(EtcdTurns *turns, EtcdTurn *turn);
