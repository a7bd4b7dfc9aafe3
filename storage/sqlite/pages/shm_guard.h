/* shm_guard.h - keeps the process alive when a WAL index cannot be written.
 *
 * SQLite maps the WAL index (replica.db-shm) into the memory of every process that uses the
 * database. A write to the mapping may need disk space, if the file system's blocks are smaller
 * than a page or if it uses copy-on-write (btrfs). On a full disk the kernel then raises SIGBUS,
 * which would kill the process and all of its nodes. The same happens if another program
 * truncates the file.
 *
 * This module catches SIGBUS, replaces the faulting page with a private copy, and lets the
 * thread continue. All connections of the process share the mapping and so remain consistent.
 * Other processes, such as the sqlite3 shell, no longer see changes to that page, so the writer
 * checks the state and the replica must be closed at once. If the page's content could not be
 * copied, SQLite may read outdated database pages. Every connection therefore checks the state
 * before it trusts a result.
 *
 * Threading: any thread may call these functions. A thread that blocks SIGBUS is not protected.
 * The handler does not call malloc, and its only lock is shared among faulting threads.
 * Errors: a SIGBUS that cannot be handled terminates the process.
 */
#pragma once

#include <glib.h>
#include <sqlite3.h>

/* SQLite maps the WAL index in regions of this size. */
#define QFS_SHM_REGION_BYTES 32768

typedef enum {
  QFS_SHM_SHARED,  /* The WAL index is intact and shared with other processes. */
  QFS_SHM_PRIVATE, /* A page of the WAL index was replaced by a private copy. */
  /* A page of the WAL index was replaced and its content is lost. The index must not be used for
   * reading or writing. */
  QFS_SHM_LOST,
} QfsShmState;

/* Installs the SIGBUS handler. Call this once per process. A SIGBUS outside a WAL index still
 * terminates the process. */
void qfs_shm_guard_install(void);
/* Returns the number of WAL index pages that the SIGBUS handler has replaced so far. Pass it
 * later as `since` to qfs_shm_guard_state, so that faults from before a database was opened are
 * ignored. */
guint qfs_shm_guard_hits(void);
/* Returns the state of the WAL index of the open database `file`, considering only the faults
 * after `since`. The call is very cheap if there were none. */
QfsShmState qfs_shm_guard_state(sqlite3_file *file, guint since);
