/* file_watch.h - is a replica's file still the one that was opened, and written by nobody else?
 *
 * In write-ahead logging the file itself changes only when its one writer moves the log into it. So
 * whoever deleted it, put another one in its place or wrote to it is found by its identity, size
 * and time of change. Without that, what a copy of an older time holds, with good checksums, would
 * be served as if it were current.
 *
 * The same is so when somebody cuts the index of the log (replica.db-shm): SQLite finds no page in
 * the log any more, and reads the older one in the file. The index only grows while the replica is
 * open, so its size tells.
 *
 * Threading: begin, end, note_read and glance_as_writer belong to the writer; anything else to any
 * thread. Shared by reference count.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef struct QfsFileWatch QfsFileWatch;

/* A file that is not there at first (it is behind another file system layer of SQLite) is never
 * missed. */
QfsFileWatch *qfs_file_watch_new(const char *path);
QfsFileWatch *qfs_file_watch_ref(QfsFileWatch *watch);
void qfs_file_watch_unref(QfsFileWatch *watch); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsFileWatch, qfs_file_watch_unref)

/* Around what the writer itself does to the file. */
void qfs_file_watch_begin(QfsFileWatch *watch);
void qfs_file_watch_end(QfsFileWatch *watch);

#define QFS_FILE_WATCH_INDEX_CUT "somebody cut the index of its log"
gboolean qfs_file_watch_is_index_cut(QfsFileWatch *watch);
/* Is the log (replica.db-wal) shorter than the `bytes` that the writer has put there? SQLite would write on behind a hole, and move the hole's zeros into the file. */
gboolean qfs_file_watch_is_log_cut(const QfsFileWatch *watch, gint64 bytes);

/* NULL: all is well; else what happened, for people. Two system calls. */
const char *qfs_file_watch_objection(QfsFileWatch *watch);
/* The same for who read by a connection that was open before, at a fraction of the cost: the path
 * is followed only every QFS_FILE_WATCH_PATH_US. A file that was written to, deleted or replaced is
 * noticed at once all the same; one that was moved away and goes on under another name, which is
 * the very file that was read, a little later. */
#define QFS_FILE_WATCH_PATH_US (10 * 1000)
const char *qfs_file_watch_glance(QfsFileWatch *watch);
/* The same for the writer, which notes each use of the tables. Most of its transactions go to the
 * redo log alone, and those need no look at the index. */
const char *qfs_file_watch_glance_as_writer(QfsFileWatch *watch);
void qfs_file_watch_note_read(QfsFileWatch *watch);

typedef struct {
  guint64 device, inode; /* inode 0: none */
} QfsFileId;

/* Does the path lead elsewhere, while the file goes on under another name? Then it was moved, and
 * is not damaged. *out_file (may be NULL) is set only then. Accepts NULL. */
gboolean qfs_file_watch_is_moved(const QfsFileWatch *watch, QfsFileId *out_file);
gboolean qfs_file_is_at(const QfsFileId *file, const char *path);

G_END_DECLS
