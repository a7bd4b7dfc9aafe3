/* checkpoint.c - keeping the log short, and putting it on stable storage.
 *
 * Commits append frames (a page each) to the log. A checkpoint copies frames into the file; when
 * all are copied and no reader needs the log, SQLite's next write begins the log anew from its
 * start.
 *
 *   below LOG_SMALL_FRAMES   nothing to do: moving costs two syncs whatever the amount. With little
 *                            space on the disk that is so below LOG_TIGHT_FRAMES only
 *   from there on            a passive checkpoint, which waits for nobody. Readers hold snapshots
 *                            for microseconds, so nearly always everything is copied
 *   from LOG_LARGE_FRAMES    readers kept that from happening: one that waits for them a moment,
 *                            until each has let go of the log, and new ones read the file
 *
 * If somebody else takes the disk's last byte, deletes still find space, and give back some: a log
 * that was emptied keeps LOG_KEPT_BYTES, and the file has space for what is in the log, and
 * FILE_SPARE_PAGES more. So the log can always be emptied. With little space on the disk a
 * checkpoint lets go of neither for a moment: somebody else would take it.
 *
 * After each attempt the next is due when the log has grown by another step, so a reader that holds
 * its snapshot for long costs an attempt per step and not per call.
 *
 * Threading: the writer's thread.
 */
#include "storage/broken.h"
#include "storage/sqlite/connection.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOG_SMALL_FRAMES 1024 /* 4 MiB of 4 KiB pages */
#define LOG_TIGHT_FRAMES 32
#define PAGE_BYTES 4096
#define FRAME_BYTES (PAGE_BYTES + 24) /* a page with its header */
#define LOG_KEPT_BYTES (48 * FRAME_BYTES)
#define LOG_HEADER_BYTES 32
#define FILE_SPARE_PAGES 64
#define FILE_STEP_BYTES (256 * 1024)
#define LOG_LARGE_FRAMES 2048
#define LOG_STEP_FRAMES 512
/* What a checkpoint waits for readers. */
#define READERS_WAIT_MS 50
#define WRITER_BUSY_MS 1000

static guint small_frames(const QfsConnection *connection) {
  return connection->is_tight ? LOG_TIGHT_FRAMES : LOG_SMALL_FRAMES;
}

static int on_commit(void *data, sqlite3 *db, const char *schema, int frames) {
  QfsConnection *connection = data;

  if ((guint)frames < connection->log_frames)
    connection->checkpoint_due = small_frames(connection); /* begun anew */
  connection->log_frames = (guint)frames;
  return SQLITE_OK;
}

void qfs_connection_watch_log(QfsConnection *connection) {
  connection->checkpoint_due = LOG_SMALL_FRAMES;
  sqlite3_wal_hook(connection->db, on_commit, connection);
  int step = FILE_STEP_BYTES;
  sqlite3_file_control(connection->db, "main", SQLITE_FCNTL_CHUNK_SIZE, &step);
}

void qfs_connection_hold_space(QfsConnection *connection) {
  gint64 pages;
  if (!qfs_connection_number(connection, "PRAGMA page_count", &pages, NULL) ||
      pages + FILE_SPARE_PAGES / 2 <= connection->pages_held)
    return;
  sqlite3_int64 bytes = (pages + FILE_SPARE_PAGES) * PAGE_BYTES;
  if (connection->watch != NULL)
    qfs_file_watch_begin(connection->watch);
  if (sqlite3_file_control(connection->db, "main", SQLITE_FCNTL_SIZE_HINT, &bytes) == SQLITE_OK)
    connection->pages_held = pages + FILE_SPARE_PAGES;
  if (connection->watch != NULL)
    qfs_file_watch_end(connection->watch);
}

/* Where the file system can't do it, or has no space, there is none. */
static void keep_space(const QfsConnection *connection) {
  g_autofree char *path = g_build_filename(connection->dir, "replica.db-wal", NULL);
  const int fd = open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
  if (fd < 0)
    return;
  (void)!fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, LOG_KEPT_BYTES);
  close(fd);
}

static _Thread_local gboolean keeps_space; /* this thread is in a checkpoint on a tight disk */

/* A checkpoint cuts the file to its pages, and the log to nothing. A log that stays whole does no
 * harm, for the file has all of it. Its beginning alone would undo later commits, so its header
 * goes first (sqlite.org/fileformat2.html, 4.1). */
int qfs_connection_ftruncate(int fd, off_t length) {
  static const char no_header[LOG_HEADER_BYTES];
  struct stat st;
  if (!keeps_space)
    return ftruncate(fd, length);
  if (length > 0 || (fstat(fd, &st) == 0 && st.st_size <= LOG_KEPT_BYTES))
    return 0;
  const gboolean is_void =
      pwrite(fd, no_header, sizeof no_header, 0) == sizeof no_header && fdatasync(fd) == 0;
  return ftruncate(fd, is_void ? LOG_KEPT_BYTES : 0);
}

gboolean qfs_connection_has_log(const QfsConnection *connection) {
  return connection->log_frames > 0 ||
         qfs_connection_file_size(connection, "replica.db-wal") > LOG_KEPT_BYTES;
}

gboolean qfs_connection_check_log(QfsConnection *connection, GError **error) {
  const gint64 bytes = LOG_HEADER_BYTES + (gint64)connection->log_frames * FRAME_BYTES;
  if (connection->watch == NULL || connection->log_frames == 0 ||
      !qfs_file_watch_is_log_cut(connection->watch, bytes))
    return TRUE;
  return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_CORRUPT, error,
                                  "somebody cut its log");
}

gboolean qfs_connection_checkpoint(QfsConnection *connection, gboolean everything, GError **error) {
  int frames = -1, copied = -1;
  int mode = SQLITE_CHECKPOINT_PASSIVE;

  g_assert(connection->is_writer);
  g_assert(!connection->in_transaction);
  if (!qfs_connection_is_usable(connection, error) || !qfs_connection_check_log(connection, error))
    return FALSE;
  if (everything)
    mode = SQLITE_CHECKPOINT_TRUNCATE;
  else if (connection->log_frames < connection->checkpoint_due)
    return TRUE;
  else if (connection->log_frames >= LOG_LARGE_FRAMES)
    mode = SQLITE_CHECKPOINT_RESTART;

  const char *objection =
      connection->watch != NULL ? qfs_file_watch_objection(connection->watch) : NULL;
  if (objection != NULL)
    return qfs_connection_fail_with(connection,
                                    qfs_file_watch_is_moved(connection->watch, NULL)
                                        ? QFS_REPLICA_ERROR_IO
                                        : QFS_REPLICA_ERROR_CORRUPT,
                                    error, "%s", objection);
  if (connection->watch != NULL)
    qfs_file_watch_begin(connection->watch);
  sqlite3_busy_timeout(connection->db, READERS_WAIT_MS);
  keeps_space = connection->is_tight;
  int code = sqlite3_wal_checkpoint_v2(connection->db, "main", mode, &frames, &copied);
  keeps_space = FALSE;
  sqlite3_busy_timeout(connection->db, WRITER_BUSY_MS);
  if (code == SQLITE_OK && everything)
    keep_space(connection);
  connection->pages_held = 0; /* SQLite may have cut the file to what it needs */
  if (connection->watch != NULL)
    qfs_file_watch_end(connection->watch);
  /* Busy: a reader is in the way. What could be copied was; nothing is lost by trying again later.
   */
  if (code != SQLITE_OK && (code & 0xff) != SQLITE_BUSY)
    return qfs_connection_fail(connection, "can't move the log into the file", error);

  if (frames >= 0)
    connection->log_frames = (guint)frames;
  const guint small = small_frames(connection);
  connection->checkpoint_due =
      connection->log_frames < small ? small : connection->log_frames + MIN(small, LOG_STEP_FRAMES);
  return TRUE;
}

void qfs_connection_set_tight(QfsConnection *connection, gboolean is_tight) {
  if (connection->is_tight == is_tight)
    return;
  connection->is_tight = is_tight;
  connection->checkpoint_due = small_frames(connection);
}

static gboolean sync_log(QfsConnection *connection, GError **error) {
  sqlite3_file *log = NULL;

  int code = sqlite3_file_control(connection->db, "main", SQLITE_FCNTL_JOURNAL_POINTER, &log);
  g_assert(code == SQLITE_OK && log != NULL && log->pMethods != NULL);
  code = BROKEN(storage_log_not_synced)
             ? SQLITE_OK
             : log->pMethods->xSync(log, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY);
  if (code == SQLITE_OK)
    return TRUE;
  g_autofree char *what = g_strdup_printf("the log can't be synced: %s", sqlite3_errstr(code));
  return qfs_connection_give_up(connection, error, what);
}

gboolean qfs_connection_sync_log(QfsConnection *connection, GError **error) {
  if (qfs_sqlite_replica_syncs() && !sync_log(connection, error))
    return FALSE;
  qfs_blocks_settled(connection->blocks);
  return TRUE;
}
