/* lock.h - flock(2) and fcntl(2) locks that apply across all hosts of a multi-host store.
 *
 * The engine manages the locks (QFS_REQUEST_LOCK). The kernel does not release them; it only
 * reports which owner closes a file. The mount therefore remembers which owners may hold a lock.
 * The kernel never forwards locks on directories to the daemon.
 *
 * Threading: any thread may call these functions, which take fs->lock.
 *
 * Errors: a failure to release a lock at close is not reported, because the release takes effect
 * eventually.
 */
#pragma once

#include "fs/open_files/handle.h"

/* A request for a file lock, or a FLUSH, which sets only lock.owner. */
typedef struct {
  QfsCall call;
  QfsLock lock;
  guint flags;        /* QFS_LOCK_* */
  guint page_drops;   /* How often the call has had the file's pages written back and dropped. */
  gboolean ends_turn; /* It ends an exclusive lock on the whole file. */
} QfsLockCall;

/* Adds the lock handlers to the FUSE operation table. */
void qfs_ops_lock_init(struct fuse_lowlevel_ops *ops);
/* Keeps signals from ending a FLUSH that has fcntl(2) locks to release. They would otherwise remain for as
 * long as another process shares the descriptor. */
void qfs_locks_prepare_flush(QfsCall *call);
/* Completes a FLUSH. Releases the closing process's fcntl(2) locks on the file, announces that
 * the handle's other locks may be about to be released, and replies with the status in
 * call->failure. */
void qfs_locks_flush(QfsCall *call);
/* Asynchronously releases all remaining locks that were set through `handle`. Called for
 * RELEASE. */
void qfs_locks_release(QfsFs *fs, const QfsHandle *handle);
/* Returns TRUE if an exclusive flock(2) is held through `handle`. */
gboolean qfs_locks_have_exclusive_flock(QfsFs *fs, const QfsHandle *handle);
/* Returns TRUE if a process of this host has an exclusive lock on the whole file. */
gboolean qfs_locks_have_whole_file(QfsFs *fs, const QfsInode *inode);
