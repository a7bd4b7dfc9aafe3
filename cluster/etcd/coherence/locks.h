/* locks.h - flock(2) and fcntl(2) locks that work across hosts.
 *
 * A host keeps the locks of its processes in memory. It publishes the locks on each file as one
 * etcd key that is attached to its session.
 *
 * Invariants:
 * - X1. A lock is granted only once it is published. The publishing commit checks that no host
 *   has published locks on the file since the mirror (the host's copy of the keys) showed no
 *   conflict.
 * - X2. A new session publishes the locks again, and the host changes no file until then. Every
 *   commit also checks that its session is alive, so each change happens while the host holds
 *   all its locks.
 * - X3. A lock is lost if another host took a conflicting lock between two sessions of this
 *   host, or if the mirror skipped commits from that period. The lock stays lost until it is
 *   released.
 *
 * Threading: any thread may call etcd_locks_is_lost. Only the environment's thread (env.h) may
 * call the other functions. None of them blocks.
 */
#pragma once

#include "cluster/etcd/log/commit.h"

G_BEGIN_DECLS

typedef struct {
  EtcdCommits *commits;
  guint64 session_id; /* The session ID at the last step, used to detect a new session. */
  GHashTable *files;  /* Maps a file number to this host's locks on that file. */
  GQueue unpublished; /* Files whose locks in etcd may differ from the locks in memory. */
  GMutex lock;
  GHashTable *lost; /* Numbers of the files on which a lock was lost. Protected by `lock`. */
} EtcdLocks;

/* These functions initialize an empty lock table, which borrows `commits`, and free its memory. */
void etcd_locks_init(EtcdLocks *locks, EtcdCommits *commits);
void etcd_locks_clear(EtcdLocks *locks);
/* Checks whether the watch events in `events` show that this host has lost any file locks to
 * another host. `events` is NULL if this host has missed commits. */
void etcd_locks_follow(EtcdLocks *locks, const GArray *events);
/* Writes pending changes of this host's file locks to etcd, and writes all its locks again after
 * a new session has begun. */
void etcd_locks_step(EtcdLocks *locks);

/* Returns TRUE if a lock of this host, or a known lock of another host, conflicts with `wanted`.
 * The conflicting lock is stored in *out. */
gboolean etcd_locks_conflict(EtcdLocks *locks, guint64 number, const QfsLock *wanted, QfsLock *out);
/* Returns TRUE if all of this host's lock releases on the file have been published in etcd. */
gboolean etcd_locks_releases_are_published(EtcdLocks *locks, guint64 number);
/* Returns TRUE if all lock releases on the file are published and no other request is acquiring
 * a lock on it. */
gboolean etcd_locks_may_take(EtcdLocks *locks, guint64 number);
/* Sends the commit that publishes the lock `wanted`. There must be no conflicting lock, and
 * etcd_locks_may_take and etcd_session_may_write must be TRUE. The caller awaits and frees the
 * commit, and then calls etcd_locks_end_taking. */
EtcdCommit *etcd_locks_begin_taking(EtcdLocks *locks, guint64 number, const QfsLock *wanted);
/* Finishes an attempt to acquire a lock. `granted` is the lock that was acquired, or NULL if the
 * attempt failed. */
void etcd_locks_end_taking(EtcdLocks *locks, guint64 number, const QfsLock *granted);
/* Releases the locks that the owner of `range` holds in that range. Returns FALSE if it held
 * none. */
gboolean etcd_locks_release(EtcdLocks *locks, guint64 number, const QfsLock *range);

/* Returns TRUE if the current session has published locks for every file that this host has
 * locked. The host must not change any file until then. */
gboolean etcd_locks_are_published(const EtcdLocks *locks);
/* Returns TRUE if this host has lost a lock on the file with the given number. */
gboolean etcd_locks_is_lost(EtcdLocks *locks, guint64 number);
/* Returns the number of files on which this host has lost a lock. */
guint etcd_locks_count_lost(EtcdLocks *locks);

G_END_DECLS
