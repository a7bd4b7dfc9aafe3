/* own_locks.h - keeps a command from replacing a file on which it has inherited an exclusive flock(2).
 *
 * Under `flock KEY`, a put of KEY would leave the lock on the old file. The next process would then lock the
 * new file, and run beside those that waited for the old one.
 *
 * The inherited descriptors are found in /proc. No lock is taken, and a store is asked only about a
 * descriptor of the very file that is to be replaced.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include <glib.h>
#include <sys/stat.h>

/* Returns FALSE if no inherited descriptor can belong to the file at `path`, judged by the last name alone.
 * This spares a lookup, but does not see through a final symbolic link. */
gboolean cli_may_inherit_file(const char *path);
/* Fails with an error about `path` if this process has inherited an exclusive lock on `file`. */
gboolean cli_check_own_lock(const char *path, const struct statx *file, GError **error);
