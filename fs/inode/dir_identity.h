/* dir_identity.h - restricts a system call to the directories whose permissions the kernel has checked.
 *
 * A directory that is created again inherits its predecessor's number, and so the keys of its entries
 * (cluster/rules/create.c). If another host or a command replaces a directory, a late request would
 * therefore reach the successor. Only qfs_reported_ino distinguishes the two.
 *
 * - A change carries the identities, and the engine compares them in its transaction.
 * - A read is checked afterwards. A removed directory never returns, so if the directory still exists
 *   then, the result came from it. This needs a request only if its cached record may be outdated.
 *
 * After a mismatch the old directory counts as removed, and the request fails with QFS_STALE, which makes
 * the kernel look the path up again.
 *
 * Threading: functions whose names end in _locked require fs->lock, and the other one takes it.
 */
#pragma once

#include "fs/inode/call_and_handle.h"

/* Restricts the change `request` to the directories among the call's inodes. */
void qfs_dir_identity_expect_locked(const QfsCall *call, QfsRequest *request);

/* Returns TRUE if the daemon knows that `dir` has existed during all requests that have completed. */
gboolean qfs_dir_identity_is_certain_locked(const QfsFs *fs, const QfsInode *dir);

/* Checks the result of the call's completed `request`, and replaces its status if it is not valid. A GET
 * of a name reads in call->dir, and a LIST in call->inode. Then calls `done` with the request and the call,
 * possibly later and on another thread. */
void qfs_dir_identity_check(QfsCall *call, QfsRequest *request, QfsRequestDone done);
