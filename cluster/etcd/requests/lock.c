/* lock.c - serves LOCK requests, which acquire, test and release file locks (coherence/locks.h). */
#include "cluster/etcd/requests/call.h"

/* A request that does not wait for held locks still waits this long for a lock that is marked as
 * closing. The limit matters if the holder keeps closing descriptors, or has died. */
#define CLOSING_WAIT_US (2 * G_USEC_PER_SEC)

/* ---- Acquiring a lock ---- */

typedef struct {
  EtcdCall call;
  EtcdLockWaiter waiter;
  gint64 closing_until_us; /* When the wait for a closing lock ends, or 0 before it has begun. */
} Lock;

/* Polls the commit that writes a file lock to etcd, and returns TRUE if the request must try
 * again. The lock is granted only if this host has received the commit's watch events. If the
 * host missed them, the session that made the commit may have ended since. */
static gboolean await_commit(Lock *lock) {
  EtcdCall *call = &lock->call;
  QfsStatus status;
  if (!etcd_commit_await(call->commit, &status))
    return FALSE;
  const gboolean grants = call->commit->events != NULL && call->request != NULL;
  const gboolean is_uncertain = status == QFS_OK || status == QFS_UNKNOWN;
  call->host->conflicts += call->commit->conflicted;
  /* Without a place in the queue, a distant host could lose every race for a free lock. */
  if (call->commit->conflicted && call->request != NULL)
    etcd_lock_queue_join(&call->host->lock_queue, &lock->waiter);
  g_clear_pointer(&call->commit, etcd_commit_free);
  etcd_locks_end_taking(&call->host->locks, lock->waiter.number, &lock->waiter.wanted,
                        grants         ? ETCD_TAKING_GRANTED
                        : is_uncertain ? ETCD_TAKING_UNCERTAIN
                                       : ETCD_TAKING_FAILED);
  if (grants || status == QFS_NO_SPACE || status == QFS_TOO_BIG)
    etcd_call_answer(call, status);
  return call->request != NULL;
}

/* Returns TRUE if a request without QFS_LOCK_WAIT has waited long enough for a closing lock. */
static gboolean has_awaited_closing(Lock *lock, gint64 wait_us) {
  EtcdHost *host = lock->call.host;
  const gint64 now_us = etcd_now_us(&host->io);
  if (lock->closing_until_us == 0)
    lock->closing_until_us = now_us + wait_us;
  if (now_us < lock->closing_until_us)
    etcd_call_progress(&lock->call);
  return now_us >= lock->closing_until_us &&
         etcd_mirror_confirm(&host->mirror, lock->closing_until_us);
}

static void wait_or_refuse(Lock *lock, EtcdLockState state, const QfsLock *other) {
  EtcdCall *call = &lock->call;
  QfsRequest *request = call->request;
  const gboolean waits = (request->flags.lock & QFS_LOCK_WAIT) != 0;
  /* Release the owner's existing lock first, as flock(2) does. Otherwise two processes that
   * upgrade their shared locks would deadlock. */
  if (request->lock.wanted.is_flock && !(request->flags.lock & QFS_LOCK_TEST))
    etcd_locks_release(&call->host->locks, request->lock.number, &request->lock.wanted);
  if (waits)
    etcd_lock_queue_join(&call->host->lock_queue, &lock->waiter);
  if (!etcd_mirror_confirm(&call->host->mirror, call->since_us))
    return;
  /* While etcd is full, a holder cannot mark its lock as closing, so any lock may be about to be
   * released. */
  const gboolean may_be_closing =
      state == ETCD_LOCK_CLOSING || etcd_space_has_alarm(&call->host->space);
  const gint64 wait_us = may_be_closing               ? CLOSING_WAIT_US
                         : qfs_is_mapping_lock(other) ? QFS_MAPPING_WAIT_US
                                                      : 0;
  if (waits) {
    etcd_call_progress(call);
  } else if (wait_us == 0 || has_awaited_closing(lock, wait_us)) {
    request->lock.conflict = *other;
    if (qfs_is_mapping_lock(other)) /* It keeps out the locks of all bytes. */
      request->lock.conflict = (QfsLock){.mode = QFS_LOCK_EXCLUSIVE, .last = G_MAXINT64};
    etcd_call_answer(call, QFS_BUSY);
  }
}

/* Returns TRUE if `waiter`, which conflicts with no other owner, would make an exclusive lock of its
 * own owner shared. */
static gboolean is_downgrade(EtcdLocks *locks, const EtcdLockWaiter *waiter) {
  QfsLock own;
  return waiter->wanted.mode == QFS_LOCK_SHARED &&
         etcd_locks_conflict(locks, waiter->number, &waiter->wanted, FALSE, &own) != ETCD_LOCK_FREE;
}

static void take_in_turn(Lock *lock) {
  EtcdCall *call = &lock->call;
  EtcdHost *host = call->host;
  EtcdLockWaiter *waiter = &lock->waiter;
  if (!etcd_call_require_committable(call))
    return;
  const gboolean is_first = etcd_lock_queue_poll_turn(&host->lock_queue, waiter);
  if (!is_first && qfs_request_is_interrupted(call->request)) {
    etcd_call_answer(call, QFS_BUSY);
  } else if (!is_first) {
    etcd_lock_queue_join(&host->lock_queue, waiter);
    etcd_call_progress_while_in_touch(call);
  } else if (etcd_locks_prepare_taking(&host->locks, waiter->number, &waiter->wanted)) {
    /* If the commit is applied after the request has timed out, the host releases the lock again. A
     * downgrade cannot be undone, because other hosts may already have taken shared locks. */
    call->undoes_late_commit = !is_downgrade(&host->locks, waiter);
    EtcdTxn *txn = etcd_txn_new();
    etcd_lock_queue_add_to(&host->lock_queue, waiter, txn);
    call->commit = etcd_locks_begin_taking(&host->locks, waiter->number, &waiter->wanted, txn);
  }
}

static void step_lock(EtcdCall *call) {
  Lock *lock = (Lock *)call;
  EtcdLocks *locks = &call->host->locks;
  if (call->commit != NULL && !await_commit(lock))
    return;
  const QfsRequest *request = call->request;
  lock->waiter.number = request->lock.number;
  lock->waiter.wanted = request->lock.wanted;
  QfsLock other;
  const EtcdLockState state =
      etcd_locks_conflict(locks, request->lock.number, &request->lock.wanted, TRUE, &other);
  if (call->host->io.may_only_read && !(request->flags.lock & QFS_LOCK_TEST))
    etcd_call_answer(call, QFS_NO_LOCKS);
  else if (etcd_locks_is_lost(locks, request->lock.number))
    etcd_call_answer(call, QFS_IO);
  else if (state != ETCD_LOCK_FREE && qfs_request_is_interrupted(request))
    etcd_call_answer(call, QFS_BUSY);
  else if (state != ETCD_LOCK_FREE)
    wait_or_refuse(lock, state, &other);
  else if (!(request->flags.lock & QFS_LOCK_TEST))
    take_in_turn(lock);
  else if (etcd_mirror_confirm(&call->host->mirror, call->since_us))
    etcd_call_answer(call, QFS_OK);
}

static void clear_lock(EtcdCall *call) {
  etcd_lock_queue_leave(&call->host->lock_queue, &((Lock *)call)->waiter);
}

const EtcdCallKind etcd_call_lock = {sizeof(Lock), step_lock, clear_lock};

/* ---- Releasing a lock, or announcing that a release may follow ---- */

typedef struct {
  EtcdCall call;
  gboolean has_released;
} Unlock;

static void step_unlock(EtcdCall *call) {
  Unlock *unlock = (Unlock *)call;
  EtcdHost *host = call->host;
  const QfsRequest *request = call->request;
  gboolean has_news;
  if (request->flags.lock & QFS_LOCK_CLOSING) {
    /* Renew the closing mark at each step, so that it lasts its full time after the answer. Wait
     * for etcd to store the mark only while the lease is valid, so that an outage does not delay
     * every close(2). */
    etcd_locks_mark_closing(&host->locks, request->lock.number);
    has_news = host->stepped_us < host->session.valid_until_us;
  } else {
    has_news = unlock->has_released =
        unlock->has_released ||
        etcd_locks_release(&host->locks, request->lock.number, &request->lock.wanted);
  }
  if (!has_news || etcd_locks_are_flushed(&host->locks, request->lock.number))
    etcd_call_answer(call, QFS_OK);
}

const EtcdCallKind etcd_call_unlock = {sizeof(Unlock), step_unlock, NULL};
