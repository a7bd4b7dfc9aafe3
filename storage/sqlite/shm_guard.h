/* shm_guard.h - the process survives when the index of a log can't be written.
 *
 * SQLite maps the index of its log (replica.db-shm) into memory, as its own VFS does for every
 * process that uses the file. Writing there needs space on the disk where blocks are smaller than
 * pages, or where the file system writes nothing in place (btrfs): on a full disk the kernel then
 * answers with SIGBUS, which ends the process, and with it all other nodes. The same happens when
 * somebody cuts the file.
 *
 * So SIGBUS is caught. The page becomes memory of this process, with what it held, and the thread
 * goes on where it was. All connections of the process share the mapping, so they agree as before;
 * other processes, such as the sqlite3 shell, don't see any more what happens there. That is why
 * the replica is to be closed at once: its writer asks. Where nothing is left of what the page
 * held, SQLite reads older pages than the newest: every connection asks before it believes what it
 * has read.
 *
 * Threading: any that does not block SIGBUS, which ends the process then. No allocation, and
 * nothing is locked but among threads that were hit.
 */
#pragma once

#include <glib.h>
#include <sqlite3.h>

G_BEGIN_DECLS

typedef enum {
  QFS_SHM_SHARED, /* all is as it should be */
  QFS_SHM_ALONE,  /* some page is this process's own */
  /* ... and what it held is gone: nothing may be read or written by way of this index */
  QFS_SHM_LOST,
} QfsShmState;

/* Once per process; anything but an index that is hit ends the process as ever. */
void qfs_shm_guard_install(void);
/* Pages that were hit so far, for `since`: what happened before a file was opened is not its
 * matter. */
guint qfs_shm_guard_hits(void);
/* Of the index of this database file, which is open. For next to nothing while no page was hit
 * since. */
QfsShmState qfs_shm_guard_state(sqlite3_file *file, guint since);

G_END_DECLS
