/* process_limits.h - checks the process's resource limits on open files, memory and threads.
 *
 * A limit that is too low would otherwise appear much later, as a misleading error on whichever
 * disk is accessed next. The limits are therefore checked at startup, and the error names the
 * limit. The file size limit is not checked, because the store treats it like a full disk.
 */
#pragma once

#include <glib.h>

/* Raises the soft limits on memory, processor time, file size, open files and processes to the hard
 * limits. The caller's soft limits were chosen for its own work, and not for a daemon.
 * Also raises the amount of free memory that malloc keeps. By default, glibc returns the buffers of
 * each large read to the kernel, and the next read takes a page fault for each of their pages. */
void qfs_process_limits_raise(void);

/* If a limit is too low for a store with
 * `nodes` nodes, returns FALSE and sets *error (G_FILE_ERROR) to a message that names the limit.
 * Call this before starting other threads. */
gboolean qfs_process_limits_check(guint nodes, GError **error);
