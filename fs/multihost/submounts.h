/* submounts.h - finds the mounts that the rename of a directory could remove.
 *
 * On a multi-host store, the kernel asks again for the names that it has cached. If a rename overtakes
 * such a lookup, the answer is that the old name is gone, and the kernel detaches all mounts at and
 * below the directory. No other answer would be true, so the rename is refused instead.
 *
 * Only the mount namespaces of the daemon and of the caller count. Otherwise any user could block a
 * rename, with a mount in a private namespace that nobody else can see or remove.
 *
 * Threading: any thread may call qfs_submounts_exist, without fs->lock.
 *
 * Errors: a mount table that cannot be read counts as empty.
 */
#pragma once

#include "fs/fuse/fs_private.h"

typedef struct QfsSubmounts QfsSubmounts;

/* These functions create and free the state. The second accepts NULL. */
QfsSubmounts *qfs_submounts_new(void);
void qfs_submounts_free(QfsSubmounts *submounts);

/* Returns TRUE if `name` in `dir` is a directory with a mount at or below it. `thread` is the caller of
 * the rename. The daemon's mount table is read only if it has changed or has a mount inside the store. */
gboolean qfs_submounts_exist(QfsFs *fs, pid_t thread, QfsInode *dir, const char *name);
