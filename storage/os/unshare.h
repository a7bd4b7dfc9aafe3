/* unshare.h - separates a file from its other hard links before it is changed in place.
 *
 * rsnapshot, `cp -al` and deduplicators link equal files. A write would then also change a backup, or
 * the file of another node.
 *
 * Threading: the function keeps no state, and blocks on disk I/O. It reports progress (activity.h).
 */
#pragma once

#include <glib.h>

/* Replaces the regular file `path` with a synced copy, which it builds under the unused name `part`.
 * The caller syncs the directory. On failure returns FALSE, sets errno and leaves the file as it was.
 * Releases the POSIX locks that this process holds on the file. */
gboolean qfs_unshare_file(const char *path, const char *part);
