/* file_watch.h - detects that another program has deleted, replaced or modified a replica's
 * database file.
 *
 * In WAL mode, the database file changes only when its single writer checkpoints or extends it.
 * Outside interference therefore shows in the file's identity, size or modification time.
 * Without this check, an old copy of the file, whose checksums are valid, would be served as
 * current data.
 *
 * Truncating the WAL index (replica.db-shm) has the same effect, because SQLite then misses the
 * pages in the WAL and reads older ones from the database. The index only grows while the
 * replica is open, so its size reveals a truncation.
 *
 * Threading: only the writer may call qfs_file_watch_begin, qfs_file_watch_end,
 * qfs_file_watch_note_read and qfs_file_watch_quick_check_as_writer. Any thread may call the other
 * functions.
 * Ownership: a watch is reference-counted.
 * Errors: a check fails with QFS_REPLICA_ERROR_CORRUPT if the change has damaged the replica. A file
 * that was moved, or that cannot be examined, may well be intact, and gives QFS_REPLICA_ERROR_IO. A
 * NULL watch passes every check.
 */
#pragma once

#include <glib.h>

typedef struct QfsFileWatch QfsFileWatch;

/* Starts watching the database file at `path`. If the file does not exist, as with a SQLite VFS
 * that uses no real files, the watch never reports a problem. */
QfsFileWatch *qfs_file_watch_new(const char *path);
QfsFileWatch *qfs_file_watch_ref(QfsFileWatch *watch);
void qfs_file_watch_unref(QfsFileWatch *watch); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsFileWatch, qfs_file_watch_unref)

/* The replica's writer brackets its own changes to the database file with these two calls, so
 * that the changes are not attributed to another program. */
void qfs_file_watch_begin(QfsFileWatch *watch);
void qfs_file_watch_end(QfsFileWatch *watch);

#define QFS_FILE_WATCH_INDEX_TRUNCATED "another program truncated the index of the write-ahead log"
/* Returns TRUE if the WAL index is smaller than it was at an earlier check. */
gboolean qfs_file_watch_is_index_truncated(QfsFileWatch *watch);
/* Returns TRUE if the WAL (replica.db-wal) is shorter than the `bytes` that the writer has
 * written to it. SQLite would continue writing after the resulting hole and later checkpoint the
 * hole's zeros into the database. */
gboolean qfs_file_watch_is_log_truncated(const QfsFileWatch *watch, gint64 bytes);

/* Checks whether another program has changed the database file or the WAL index, using two
 * system calls. */
gboolean qfs_file_watch_check(QfsFileWatch *watch, GError **error);
/* qfs_file_watch_quick_check is a cheaper form of qfs_file_watch_check for a caller that has read
 * through an already open connection. It resolves the path at most once in this many
 * microseconds. Modification, deletion and replacement are still detected at once. Only a rename
 * is detected later, and in that case the caller has read the right file anyway. */
#define QFS_FILE_WATCH_PATH_US (10 * 1000)
gboolean qfs_file_watch_quick_check(QfsFileWatch *watch, GError **error);
/* Works like qfs_file_watch_quick_check, but checks the WAL index only if the writer has
 * accessed SQLite since the last call. Most transactions touch only the redo log. */
gboolean qfs_file_watch_quick_check_as_writer(QfsFileWatch *watch, GError **error);
/* Notes that the writer has accessed SQLite, so that its next check of the files includes the
 * WAL index. */
void qfs_file_watch_note_read(QfsFileWatch *watch);

/* Notes that the writer has failed with an I/O error. A failed sync may drop unsynced frames of the WAL
 * that readers still expect. A bad page then proves no damage until the replica is opened again. */
void qfs_file_watch_note_failure(QfsFileWatch *watch);
gboolean qfs_file_watch_has_failed(const QfsFileWatch *watch); /* Accepts NULL. */

typedef struct {
  guint64 device, inode; /* Identity of a file. An inode of 0 means no file. */
} QfsFileId;

/* Returns TRUE if the watched file still exists under another name but no longer at its path.
 * Such a file was moved and is not corrupt. Only in that case is *out_file (may be NULL) set to
 * its identity. `watch` may be NULL. */
gboolean qfs_file_watch_is_moved(const QfsFileWatch *watch, QfsFileId *out_file);
/* Returns TRUE if `path` currently leads to `file`. */
gboolean qfs_file_is_at(const QfsFileId *file, const char *path);
