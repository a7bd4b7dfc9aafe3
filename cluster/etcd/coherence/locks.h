/* locks.h - flock(2) and fcntl(2) between hosts.
 *
 * A host keeps the locks of its programs in memory, and publishes those of each file as one key
 * under its session.
 *
 * Invariants
 *  X1. A lock is granted when it is published. That commit compares that no host has published
 *      locks of the file since the mirror showed no conflict.
 *  X2. A new session publishes the locks again, and the host changes no file before that. With the
 *      guard (session.h L1) each change thus happens while the host has all its locks.
 *  X3. A lock is lost if another host took one that conflicts between the sessions, or if the
 *      mirror has missed commits of that time. It stays lost until it is released.
 *
 * Threading: the thread of the environment; any thread may call etcd_locks_is_lost.
 */
#pragma once

#include "cluster/etcd/log/commit.h"

G_BEGIN_DECLS

typedef struct {
  EtcdCommits *commits;
  guint64 session_id; /* at the last step */
  GHashTable *files;  /* number -> this host's locks on it */
  GQueue unsettled;   /* files whose published locks may be other than those in memory */
  GMutex lock;
  GHashTable *lost; /* lock: numbers */
} EtcdLocks;

void etcd_locks_init(EtcdLocks *locks, EtcdCommits *commits);
void etcd_locks_clear(EtcdLocks *locks);
/* X3. The mirror has applied `events`; NULL: it has missed commits. */
void etcd_locks_follow(EtcdLocks *locks, const GArray *events);
void etcd_locks_step(EtcdLocks *locks);

/* Is a lock of this host, or one in the mirror, in the way of `wanted`? Then it is *out. */
gboolean etcd_locks_conflict(EtcdLocks *locks, guint64 number, const QfsLock *wanted, QfsLock *out);
/* Are all releases on the file published? And is no lock being taken either? */
gboolean etcd_locks_are_settled(EtcdLocks *locks, guint64 number);
gboolean etcd_locks_may_take(EtcdLocks *locks, guint64 number);
/* X1. Needs that, no conflict, and etcd_session_may_write. The caller awaits and frees
 * the commit, and then calls etcd_locks_end_taking; `granted` is NULL unless it grants the lock. */
EtcdCommit *etcd_locks_begin_taking(EtcdLocks *locks, guint64 number, const QfsLock *wanted);
void etcd_locks_end_taking(EtcdLocks *locks, guint64 number, const QfsLock *granted);
/* Releases what the owner of `range` has in it. FALSE: it had nothing. */
gboolean etcd_locks_release(EtcdLocks *locks, guint64 number, const QfsLock *range);

/* X2. Has the present session all locks that are not lost? */
gboolean etcd_locks_are_published(const EtcdLocks *locks);
gboolean etcd_locks_is_lost(EtcdLocks *locks, guint64 number);
guint etcd_locks_count_lost(EtcdLocks *locks);

G_END_DECLS
