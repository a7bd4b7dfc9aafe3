/* lock.c - serves LOCK requests, which acquire, test and release file locks (coherence/locks.h). */
#include "cluster/etcd/requests/call.h"

#define WAIT_US 200000

typedef struct {
  EtcdCall call;
  guint64 number;
  gint64 wait_until_us;
  gboolean has_begun;
} Lock;

/* ---- Acquiring a lock ---- */

/* Polls the commit that writes a file lock to etcd, and returns TRUE if the request must try
 * again. The lock is granted only if this host has received the commit's watch events. If the
 * host missed them, the session that made the commit may have ended since. */
static gboolean await_commit(Lock *lock) {
  EtcdCall *call = &lock->call;
  QfsStatus status;
  if (!etcd_commit_await(call->commit, &status))
    return FALSE;
  const gboolean grants = call->commit->events != NULL && call->request != NULL;
  call->host->conflicts += call->commit->conflicted;
  g_clear_pointer(&call->commit, etcd_commit_free);
  etcd_locks_end_taking(&call->host->locks, lock->number, grants ? &call->request->lock : NULL);
  if (grants || status == QFS_NO_SPACE || status == QFS_TOO_BIG)
    etcd_call_answer(call, status);
  return call->request != NULL;
}

static void refuse(Lock *lock, const QfsLock *other) {
  EtcdCall *call = &lock->call;
  QfsRequest *request = call->request;
  /* Release the owner's existing lock first, as flock(2) does. Otherwise two processes that
   * upgrade their shared locks would deadlock. */
  if (request->lock.is_flock && !(request->flags & QFS_LOCK_TEST))
    etcd_locks_release(&call->host->locks, lock->number, &request->lock);
  if (!etcd_mirror_confirm(&call->host->mirror, call->since_us))
    return;
  etcd_call_progress(call);
  if (etcd_now_us(&call->host->io) < lock->wait_until_us)
    return;
  request->lock = *other;
  etcd_call_answer(call, QFS_BUSY);
}

static void step_lock(EtcdCall *call) {
  Lock *lock = (Lock *)call;
  EtcdLocks *locks = &call->host->locks;
  if (call->commit != NULL && !await_commit(lock))
    return;
  const QfsRequest *request = call->request;
  if (!lock->has_begun && (request->flags & QFS_LOCK_WAIT))
    lock->wait_until_us = etcd_now_us(&call->host->io) + WAIT_US;
  lock->has_begun = TRUE;
  lock->number = request->number;
  QfsLock other;
  if (etcd_locks_is_lost(locks, lock->number)) {
    etcd_call_answer(call, QFS_IO);
  } else if (etcd_locks_conflict(locks, lock->number, &request->lock, &other)) {
    refuse(lock, &other);
  } else if (request->flags & QFS_LOCK_TEST) {
    if (etcd_mirror_confirm(&call->host->mirror, call->since_us))
      etcd_call_answer(call, QFS_OK);
  } else if (etcd_call_may_commit(call) && etcd_locks_may_take(locks, lock->number)) {
    call->commit = etcd_locks_begin_taking(locks, lock->number, &request->lock);
  }
}

const EtcdCallKind etcd_call_lock = {sizeof(Lock), step_lock, NULL};

/* ---- Releasing a lock ---- */

static void step_unlock(EtcdCall *call) {
  Lock *lock = (Lock *)call;
  EtcdLocks *locks = &call->host->locks;
  const QfsRequest *request = call->request;
  lock->has_begun = lock->has_begun || etcd_locks_release(locks, request->number, &request->lock);
  if (!lock->has_begun || etcd_locks_releases_are_published(locks, request->number))
    etcd_call_answer(call, QFS_OK);
}

const EtcdCallKind etcd_call_unlock = {sizeof(Lock), step_unlock, NULL};
