/* lock_queue.h - serves the requests that wait for file locks in order, across all hosts.
 *
 * A request that cannot take its lock at once creates a key under ETCD_LOCK_WAITERS. The revision
 * of that key is its place in the file's queue. A request yields to every earlier waiter whose lock
 * could be granted now. It does not yield to a waiter that is itself blocked, because that could
 * create deadlocks that do not exist on a local file system. As on Linux, overlapping shared locks
 * can therefore delay an exclusive one indefinitely.
 *
 * The queue is advisory, and mutual exclusion does not depend on it (see locks.h).
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/coherence/locks.h"

typedef struct {
  EtcdLocks *locks;
  gint64 claim_timeout_us;
  guint64 last_serial;
  GHashTable *serials; /* The serial numbers of this host's waiters. */
} EtcdLockQueue;

/* One request for a lock. The caller zeroes it, sets `number` and `wanted`, and keeps it at the
 * same address until etcd_lock_queue_leave. */
typedef struct {
  guint64 number; /* The number of the file. */
  QfsLock wanted;

  /* The remaining fields are private to lock_queue.c. */
  guint64 serial; /* Identifies the waiter on this host, or is 0 if it has not joined the queue. */
  gint64 join_us; /* Earliest time for the next attempt to create the waiter's key. */
  /* The place (key revision) of the waiter to which this one last yielded, or 0, and the time at
   * which it first yielded to that waiter. */
  gint64 ahead, ahead_since_us;
} EtcdLockWaiter;

/* Initializes an empty queue, which borrows `locks`. A waiter that does not take an available lock
 * within `claim_timeout_us` loses its place, because its host may have died. */
void etcd_lock_queue_init(EtcdLockQueue *queue, EtcdLocks *locks, gint64 claim_timeout_us);
void etcd_lock_queue_clear(EtcdLockQueue *queue);
/* Deletes the keys of this host's waiters that have left the queue. */
void etcd_lock_queue_step(EtcdLockQueue *queue);

/* Gives the waiter a place in the queue unless it has one. Call it at each step while the request
 * waits, because the waiter's key is deleted when the host's session ends. */
void etcd_lock_queue_join(EtcdLockQueue *queue, EtcdLockWaiter *waiter);
/* Returns TRUE if no earlier waiter could take its lock now. A waiter without a key in etcd comes
 * after all others. Also deletes the key of an earlier waiter that has exceeded `claim_timeout_us`. */
gboolean etcd_lock_queue_poll_turn(EtcdLockQueue *queue, EtcdLockWaiter *waiter);
/* Extends `txn`, which acquires the waiter's lock, so that it also dequeues the waiter. */
void etcd_lock_queue_add_to(const EtcdLockQueue *queue, const EtcdLockWaiter *waiter, EtcdTxn *txn);
/* Removes the waiter from the queue, if it has joined. */
void etcd_lock_queue_leave(EtcdLockQueue *queue, EtcdLockWaiter *waiter);
