/* ephemeral.h - the temporary directory of an ephemeral store, which is a store that is deleted
 * at unmount.
 *
 * The directory is locked for as long as a process that uses it is alive. Whenever a new one is
 * created, unlocked directories left by killed processes are removed, together with the dead
 * mounts in them. Only a directory that contains a marker with its own identity is ever removed,
 * because other programs may choose the same names.
 *
 * Errors: only creation reports an error, in the domain G_FILE_ERROR. Removal is best effort.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include <glib.h>

/* Creates and locks a new directory in the system's temporary directory, and returns its newly
 * allocated path. The lock is held until this process and all processes forked from it have
 * exited. On failure, returns NULL and sets *error. */
char *qfs_ephemeral_make(GError **error);
/* Returns TRUE if `path` is directly inside a directory that qfs_ephemeral_make created.
 * A mount at such a path belongs to a single command, such as a test. */
gboolean qfs_ephemeral_has(const char *path);
/* Removes the temporary directory `dir` recursively, after unmounting a dead mount at
 * QFS_TEMPORARY_MOUNTPOINT. Does nothing if `dir` is NULL, if qfs_ephemeral_make did not create it,
 * or if anything else is mounted inside it. */
void qfs_ephemeral_remove(const char *dir);

/* The name of the mount point in a temporary directory. */
#define QFS_TEMPORARY_MOUNTPOINT "kv"
