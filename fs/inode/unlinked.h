/* unlinked.h - inodes whose name has gone to somebody else, or is gone: the file was removed, another
 * one was renamed over it, or `quorumfs put` or `delete` replaced it.
 *
 * An OPEN carries the inode's number and holds no lock of the directory, so it may come after the
 * name was taken: who opened the name in time reads the file that had it. And who has it open
 * already goes on with that, whole. (A file that is open while its last name is removed or renamed
 * over stays writable, too: fs/ops/namespace.c.)
 *
 * Invariants
 *   O1. A former inode has no key, and its record is the last version under its name. With
 *       QFS_KNOWN_ALL it has the bytes: in memory, or in chunks that are pinned from before the
 *       change until the kernel forgets the inode. Without, OPEN and READ fail with ESTALE, at
 *       which open(2) looks the name up again, and never invent zeros.
 *
 *   O2. A handle that only writes, or appends, and an OPEN for one, goes on with the file that
 *       has the name now: `>>` into a log does not end when somebody puts the log. The kernel takes
 *       such a handle for one of the former inode: an open with O_TRUNC empties the pages of that
 *       one, and waits for its readers, too. So each WRITE must tell the kernel that the new inode
 *       has changed. A handle never goes on with another file than its own, and an OPEN only if
 *       the caller owns that file, or is root.
 *
 *   O3. An open(2) that fails with ESTALE is tried again by the kernel once. So for a while after
 *       that files which are removed in this directory are kept as if they were open.
 *
 *   O4. chmod, utime, truncate, setxattr and getxattr of a path carry a number, too. Who found the
 *       name in time has changed, or reads, what it was then: that counts as having come before the
 *       change of the name.
 *
 * Threading: fs->lock, as named.
 */
#pragma once

#include "fs/file/handle.h"

G_BEGIN_DECLS

/* The name of `inode` (may be NULL) is to be taken: what is kept of it will be its last version, so
 * the engine is asked if that is not known. Before `inode` is blocked. Lock held. FALSE: held
 * still, go on. TRUE: released, the call runs again. */
gboolean qfs_former_get_first_unlock(QfsCall *call, QfsInode *inode);
/* The name is about to be taken: `inode` is blocked (inode.h I4), and nothing is under way there.
 * Releases the lock for a moment. */
void qfs_former_prepare_locked(QfsFs *fs, QfsInode *inode);
/* After the change, whether it succeeded or not: without a key the inode goes on as `last` (NULL:
 * unknown). Returns what qfs_fs_drop_pins gets after unlocking. */
GSList *qfs_former_begin_locked(QfsInode *inode, const QfsRecord *last);
/* `quorumfs put`, on whichever host, has replaced `last`: the inode goes on as that, and its names
 * get another one. `last` may be NULL unless the store is shared. The result as above. */
GSList *qfs_former_put_over_locked(QfsFs *fs, QfsInode *inode, const QfsRecord *last);
/* The kernel forgets it. The result as above. */
GSList *qfs_former_end_locked(QfsInode *inode);

/* O3: an OPEN of the former `inode` fails. */
void qfs_former_missed_locked(QfsFs *fs, const QfsInode *inode);
/* O4: changes what is kept of `inode`: attributes (qfs_attr_change) and, unless NULL, the list of
 * extended attributes. FALSE: it can't be: the inode has its name still, or nothing is known of it,
 * or the size is to change of what somebody has open. */
gboolean qfs_former_change_locked(QfsInode *inode, guint mask, const QfsAttr *wish, GBytes *xattrs);
/* O2: for a call of such a writer whose inode is a former one. Lock held. FALSE:
 * held still, there is nothing to follow. TRUE: released; the call runs again with the inode that
 * has the name now, or fails with ESTALE. */
gboolean qfs_former_follow_unlock(QfsCall *call);

G_END_DECLS
