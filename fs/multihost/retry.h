/* retry.h - requests to a shared store follow the file that they are meant for.
 *
 * Another host may move or remove a file while a request for it is on its way. The request names
 * the file's number, so it changes no other file. It is then sent again, to where the file is now
 * (relocate.h). A removed file is read from its last version, and is kept in the store
 * (QFS_REQUEST_KEEP) when that is not enough. The requester sees only the last answer.
 *
 * Threading: as named.
 */
#pragma once

#include "fs/inode/inode.h"

G_BEGIN_DECLS

/* Submits a request that is meant for the file of `inode`; NULL: for whatever has its key. */
void qfs_following_submit(QfsFs *fs, QfsInode *inode, QfsRequest *request);
/* Has the store keep a removed file, if it is open and its last version is not enough. */
void qfs_following_keep_locked(QfsFs *fs, QfsInode *inode);

G_END_DECLS
