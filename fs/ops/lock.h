/* lock.h - flock(2) and fcntl(2) locks of a shared store, which hold for all hosts.
 *
 * The engine has the locks (QFS_REQUEST_LOCK). The kernel does not release them: it only tells who
 * closes a file. So this mount remembers who may have one. Locks of directories never come here.
 *
 * Threading: any thread; they take fs->lock.
 */
#pragma once

#include "fs/file/handle.h"

G_BEGIN_DECLS

void qfs_ops_lock_init(struct fuse_lowlevel_ops *ops);
/* FLUSH: releases the closing process's fcntl(2) locks on the file. Then answers the call with
 * call->failure. */
void qfs_locks_flush(QfsCall *call);
/* RELEASE: releases what is left of the locks that were set through `handle`. */
void qfs_locks_release(QfsFs *fs, const QfsHandle *handle);

G_END_DECLS
