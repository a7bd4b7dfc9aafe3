/* ephemeral.h - the directory of an ephemeral store, which nothing outlives for long.
 *
 * It is locked while a process that uses it lives. So the next one to be made finds those of
 * processes that were killed, and removes them, with the dead mounts in them.
 * Threading: the main thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* Makes and locks one below the directory for temporary files; newly allocated. The lock is held as
 * long as this process, or one that it forks, lives. */
char *qfs_temporary_make(GError **error);
/* Is what is mounted at `path` in such a directory: does it belong to a command, as a test? */
gboolean qfs_temporary_has(const char *path);
/* Removes `dir` with all that is in it, but for what is mounted there. Accepts NULL. */
void qfs_temporary_remove(const char *dir);

#define QFS_TEMPORARY_MOUNTPOINT "kv"
/* Removes a `dir` that has no store, but at most that mountpoint, whose daemon has ended. */
void qfs_temporary_remove_mountpoint(const char *dir);

G_END_DECLS
