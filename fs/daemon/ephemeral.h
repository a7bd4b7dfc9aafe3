/* ephemeral.h - the temporary directory of an ephemeral store, which is a store that is deleted
 * at unmount.
 *
 * The directory is locked for as long as a process that uses it is alive. Whenever a new one is
 * created, unlocked directories left by killed processes are removed, together with the dead
 * mounts in them.
 *
 * Errors: only creation reports an error, in the domain G_FILE_ERROR. Removal is best effort.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* Creates and locks a new directory in the system's temporary directory, and returns its newly
 * allocated path. The lock is held until this process and all processes forked from it have
 * exited. On failure, returns NULL and sets *error. */
char *qfs_temporary_make(GError **error);
/* Returns TRUE if `path` is directly inside a directory named like those of qfs_temporary_make.
 * A mount at such a path belongs to a single command, such as a test. */
gboolean qfs_temporary_has(const char *path);
/* Removes `dir` recursively, without descending into file systems mounted inside it. Accepts
 * NULL. */
void qfs_temporary_remove(const char *dir);

#define QFS_TEMPORARY_MOUNTPOINT "kv"
/* Removes the temporary directory `dir`, which must contain nothing except possibly the mount
 * point QFS_TEMPORARY_MOUNTPOINT. The daemon of that mount must have exited. A dead mount that
 * it left behind is unmounted first. */
void qfs_temporary_remove_mountpoint(const char *dir);

G_END_DECLS
