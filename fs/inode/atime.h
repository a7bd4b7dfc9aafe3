/* atime.h - maintains access times according to the "relatime" rule.
 *
 * Opening a file for reading updates its atime if the atime is not later than the mtime or
 * ctime, or is more than a day old. The new atime is reported from memory immediately and is
 * stored within a second, by a QFS_REQUEST_SETATTR that preserves the ctime and the version's
 * timestamp. Only a few such requests run at a time, so that they do not slow down users of the
 * files.
 *
 * Errors: a failed update is ignored. It is not retried until another open updates the atime.
 *
 * Threading: functions whose names end in _locked require fs->lock.
 */
#pragma once

#include "fs/inode/inode.h"

G_BEGIN_DECLS

/* Initializes atime handling from the mount options. */
void qfs_atime_init(QfsFs *fs, const QfsFsConfig *config);
/* Records a read of `inode` through a handle with the given open(2) flags, and updates the atime
 * if an update is due. */
void qfs_atime_note_locked(QfsFs *fs, QfsInode *inode, int flags);
/* Starts storing all pending atimes during unmount. Updates that have not started within a
 * second are dropped. */
void qfs_atime_store_all(QfsFs *fs);

G_END_DECLS
