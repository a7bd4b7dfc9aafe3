/* patches.h - short writes within long files are stored as patches, and join their chunks later.
 *
 * A patch costs its own bytes (QFS_WRITE_PATCH). But it takes room beside its chunk, and each read of
 * the chunk has to fetch it. So this module remembers which chunks have patches, and bounds them:
 *
 *  J1. A chunk gets 16 patches at most. The next write stores the whole chunk.
 *  J2. A mount has 32,768 patches at most. Beyond that writes store whole chunks. So they do while a
 *      disk has less than 1 GiB free: patches must not take the room that their joins need.
 *  J3. When nobody has patched a file for a second, its patches are joined, one request at a time.
 *      Joins wait while disks are full. One that fails is not tried again.
 *
 * Only memory knows of patches. Those that a crash or an unmount leaves stay until their chunk is
 * written again. A shared store has none.
 *
 * Threading: fs->lock, as named.
 */
#pragma once

#include "fs/inode/inode.h"

G_BEGIN_DECLS

QfsPatches *qfs_patches_new(QfsFs *fs);
/* Before the inodes are freed. */
void qfs_patches_free(QfsPatches *patches);

/* Sets QFS_WRITE_PATCH in a WRITE of `inode`, if J1 and J2 allow it. */
void qfs_patches_allow_locked(const QfsPatches *patches, const QfsInode *inode, QfsRequest *write);
/* That WRITE has succeeded, with or without the flag. */
void qfs_patches_written_locked(QfsPatches *patches, QfsInode *inode, const QfsRequest *write);
/* Unmounting: joins what can be joined within a second. */
void qfs_patches_join_all(QfsPatches *patches);

G_END_DECLS
