/* retry.h - retries requests on a multi-host store when their file has moved.
 *
 * Another host may rename or remove a file while a request for it is outstanding. The request
 * carries the file's number, so it cannot change a different file. This module resubmits it with
 * the file's current key (moves.h). A removed file is read from its last version. If that is
 * not sufficient, the file is stored under an orphan key (QFS_REQUEST_KEEP).
 *
 * Errors: the requester sees only the result of the last attempt. Retries end with QFS_NO_QUORUM
 * after the engine's timeout.
 *
 * Threading: qfs_retry_submit takes fs->lock, and qfs_retry_keep_removed_locked requires it.
 */
#pragma once

#include "fs/inode/inode.h"

/* Submits a request that is addressed to the file of `inode`. If `inode` is NULL, the request
 * applies to whichever file has the request's key. */
void qfs_retry_submit(QfsFs *fs, QfsInode *inode, QfsRequest *request);
/* Preserves a file that was removed while it is open, by asynchronously storing it under the
 * hidden key "/orphan/NUMBER". Does nothing if the last version in memory is enough to serve the
 * open handles. */
void qfs_retry_keep_removed_locked(QfsFs *fs, QfsInode *inode);
