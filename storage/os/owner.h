/* owner.h - keeps a user's store usable for that user after root has mounted it.
 *
 * Threading: call qfs_owner_set before other threads use the store. Any thread may call the other
 * functions.
 * Errors: they are ignored, as on a file system without owners, and errno is preserved.
 */
#pragma once

#include <glib.h>

/* If this process runs as root and the directory `store_dir` belongs to another user, makes that
 * user the owner for the functions below. Otherwise they do nothing. */
void qfs_owner_set(const char *store_dir);
/* Gives a file or directory that root has created to the store's owner, but only within a directory
 * of that owner. The paths in store.conf, which the owner can edit, thus grant no new access. */
void qfs_owner_keep(const char *path);
/* Like qfs_owner_keep, in any directory. Use it only for a path that root itself has chosen. */
void qfs_owner_grant(const char *path);
