/* verify.c - looks for corrupt pages and lost writes in a database; see verify.h. */
#include "storage/sqlite/tables/verify.h"

#include "storage/os/activity.h"
#include "storage/os/page_time.h"
#include "storage/os/plain_file.h"
#include "storage/sqlite/connection/meta.h"
#include "storage/sqlite/pages/page_checksum.h"
#include "storage/sqlite/tables/chunk.h"

#include <fcntl.h>
#include <unistd.h>

/* A database of up to this many pages (8 MiB) is checked without a thread, which is repeatable. That
 * can take seconds on a hard disk, so it is not done while other requests wait (os/page_time.h). */
#define INLINE_PAGES_MAX 2048
/* The check looks for a cancellation after this many instructions of SQLite's virtual machine. */
#define CANCEL_STEP 10000
/* Checking this many pages takes less than one unit of QfsConnection.work. */
#define PAGES_PER_WORK 16

/* ---- The row sums ---- */

static guint64 record_entry_digest(sqlite3_stmt *entry) {
  const char *key = (const char *)sqlite3_column_text(entry, 1);
  return qfs_record_row_digest(key != NULL ? key : "", qfs_column_u64(entry, 0));
}

static guint64 chunk_entry_digest(sqlite3_stmt *entry) {
  const QfsChunk id = qfs_chunk_row_id(entry);
  return qfs_chunk_row_digest(&id);
}

static gboolean check_sum(QfsConnection *connection, QfsSql index,
                          guint64 (*digest)(sqlite3_stmt *), QfsRowSum stored, GError **error) {
  g_autoptr(QfsCursor) cursor = qfs_connection_statement(connection, index, error);
  QfsRowSum sum = {0};
  for (gboolean has_row = TRUE; has_row;) {
    if (cursor == NULL || !qfs_connection_step(connection, cursor, &has_row, error))
      return FALSE;
    if (has_row)
      qfs_row_sum_add(&sum, digest(cursor), +1);
  }
  return qfs_row_sum_equal(sum, stored) ||
         qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_CORRUPT, error,
                                  "the integrity check failed: the rows do not match their sums");
}

static gboolean check_database(QfsConnection *connection, GError **error) {
  QfsCounters stored;
  gboolean opened = FALSE;
  const gboolean ok =
      qfs_connection_begin_read(connection, &opened, error) &&
      qfs_connection_check_integrity(connection, error) &&
      qfs_meta_load_counters(connection, &stored, error) &&
      check_sum(connection, QFS_SQL_RECORD_SEQ_INDEX, record_entry_digest, stored.record_sum,
                error) &&
      check_sum(connection, QFS_SQL_CHUNK_SEQ_INDEX, chunk_entry_digest, stored.chunk_sum, error);
  qfs_connection_end_read(connection, opened);
  return ok;
}

/* ---- The check of a scrub ---- */

struct QfsVerify {
  QfsConnection *reader;
  sqlite3_file *file;         /* The reader's database file. */
  GThread *thread;            /* NULL if the check runs on the writer's thread. */
  GError *error;              /* The result, which is valid once is_done is set. */
  gint is_done, is_cancelled; /* Atomic. */
};

static int is_cancelled(void *data) {
  return g_atomic_int_get(&((QfsVerify *)data)->is_cancelled);
}

static gpointer run(gpointer data) {
  QfsVerify *verify = data;
  sqlite3_progress_handler(verify->reader->db, CANCEL_STEP, is_cancelled, verify);
  check_database(verify->reader, &verify->error);
  g_atomic_int_set(&verify->is_done, TRUE);
  return NULL;
}

guint qfs_verify_pages_read(const QfsVerify *verify) {
  return verify != NULL ? qfs_pages_read(verify->file) : 0;
}

void qfs_verify_free(QfsVerify *verify) {
  if (verify == NULL)
    return;
  g_atomic_int_set(&verify->is_cancelled, TRUE);
  /* Before version 3.41, SQLite does not call the progress handler while it checks the pages. An
   * interrupt alone would be lost if the statement has not started yet. */
  sqlite3_interrupt(verify->reader->db);
  if (verify->thread != NULL)
    g_thread_join(verify->thread);
  qfs_connection_close(verify->reader);
  g_clear_error(&verify->error);
  g_free(verify);
}

/* Evicts the database and the chunk file from the writer's caches and from the kernel's. The kernel
 * keeps dirty pages, but a checkpoint has just synced both files. */
static void evict_from_cache(QfsConnection *connection) {
  sqlite3_db_release_memory(connection->db);
  qfs_version_cache_forget_all(connection->versions);
  if (connection->cache_fd < 0)
    connection->cache_fd = qfs_plain_file_open(connection->path, O_RDONLY);
  if (connection->cache_fd >= 0)
    posix_fadvise(connection->cache_fd, 0, 0, POSIX_FADV_DONTNEED);
  qfs_chunk_file_evict_from_cache(connection->blocks);
}

static gboolean start(QfsConnection *connection, GError **error) {
  gint64 pages;
  if (!qfs_connection_number(connection, "PRAGMA page_count", &pages, error))
    return FALSE;
  evict_from_cache(connection);
  QfsConnection *reader = qfs_connection_open(connection->dir, "replica.db", FALSE, FALSE, error);
  if (reader == NULL)
    return FALSE;
  connection->verify = g_new0(QfsVerify, 1);
  connection->verify->reader = reader;
  connection->verify->file = qfs_connection_file(reader);
  if (pages > INLINE_PAGES_MAX || qfs_page_time_is_limited())
    connection->verify->thread = g_thread_try_new("qfs-verify", run, connection->verify, NULL);
  /* At a limit on processes, even a large database is checked on the writer's thread. */
  if (connection->verify->thread == NULL)
    run(connection->verify);
  return TRUE;
}

gboolean qfs_verify_step(QfsReplica *replica, gboolean *out_done, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  if (connection->verify == NULL && !start(connection, error))
    return FALSE;
  *out_done = g_atomic_int_get(&connection->verify->is_done);
  if (!*out_done)
    return TRUE;
  GError *result = g_steal_pointer(&connection->verify->error);
  g_clear_pointer(&connection->verify, qfs_verify_free);
  if (result != NULL)
    g_propagate_error(error, result);
  return result == NULL;
}

/* ---- The check of a database without a map ---- */

/* The pages are entered first, because one sequential pass brings them into the kernel's cache. */
static gboolean build_map(QfsConnection *connection, GError **error) {
  sqlite3_file *file = qfs_connection_file(connection);
  guint8 page[QFS_PAGE_BYTES];
  gint64 pages;
  qfs_page_map_clear(connection->map);
  if (!qfs_connection_number(connection, "PRAGMA page_count", &pages, error))
    return FALSE;
  qfs_activity_begin(QFS_TASK_CHECKING, (guint64)pages * sizeof page);
  for (gint64 i = 0; i < pages; i++) {
    if (file->pMethods->xRead(file, page, sizeof page, i * QFS_PAGE_BYTES) == SQLITE_OK)
      qfs_page_map_set(connection->map, page);
    qfs_activity_advance(sizeof page);
  }
  const guint64 work_max = connection->work_max;
  connection->work_max += (guint64)pages / PAGES_PER_WORK;
  const gboolean ok = check_database(connection, error) &&
                      qfs_meta_load_counters(connection, &connection->counters, error);
  connection->work_max = work_max;
  qfs_activity_begin(QFS_TASK_NONE, 0);
  return ok;
}

static void start_saving(QfsConnection *connection, gboolean is_new) {
  qfs_page_map_start(connection->map, connection->path, connection->counters.commits.last);
  /* Only a checkpoint that has a commit to copy saves the new map. A failure costs another check. */
  if (is_new)
    qfs_connection_change(connection, "", NULL);
}

gboolean qfs_verify_start_map(QfsConnection *connection, GError **error) {
  const guint32 file_id = qfs_database_file_id(qfs_connection_file(connection));
  sqlite3_db_release_memory(connection->db); /* The cached pages were read without the map. */
  const gboolean is_valid = qfs_page_map_load(connection->map, connection->path, file_id);
  const guint64 saved = qfs_page_map_covered(connection->map);
  const gboolean fits = is_valid &&
                        qfs_meta_load_counters(connection, &connection->counters, NULL) &&
                        qfs_page_map_is_in(connection->map, connection->counters.commits);
  if (!fits && !build_map(connection, error))
    return FALSE;
  connection->committed_counters = connection->counters;
  connection->base.has_lost_commits = is_valid && saved > connection->counters.commits.last;
  if (!connection->base.has_lost_commits)
    start_saving(connection, !fits);
  return TRUE;
}

void qfs_verify_forget_lost_commits(QfsReplica *replica) {
  g_assert(replica->has_lost_commits);
  replica->has_lost_commits = FALSE;
  start_saving(qfs_connection(replica), TRUE);
  /* After a failure, the next opening reports the loss again. */
  qfs_connection_sync_log(qfs_connection(replica), NULL);
}
