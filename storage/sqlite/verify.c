/* verify.c - looks for corrupt pages and lost writes in a database; see verify.h. */
#include "storage/sqlite/verify.h"

#include "storage/os/plain_file.h"
#include "storage/sqlite/chunk.h"
#include "storage/sqlite/meta.h"
#include "storage/sqlite/page_checksum.h"

#include <fcntl.h>
#include <unistd.h>

/* A database of up to this many pages (8 MiB) is checked without a thread, because that takes no
 * longer than a checkpoint. */
#define INLINE_PAGES_MAX 2048
/* The check looks for a cancellation after this many instructions of SQLite's virtual machine. */
#define CANCEL_STEP 10000
/* Reading a large index can make the node seem slow, which restarts the catch-up that asked for it.
 * The result therefore stays valid for this long. */
#define SCANS_VERIFIED_US (60 * G_USEC_PER_SEC)
/* An intact database with up to this many rows is checked each time, which takes milliseconds. */
#define SMALL_ROWS 2000

/* ---- The row sums ---- */

static guint64 record_entry_digest(sqlite3_stmt *entry) {
  const char *key = (const char *)sqlite3_column_text(entry, 1);
  return qfs_record_row_digest(key != NULL ? key : "", qfs_column_u64(entry, 0));
}

static guint64 chunk_entry_digest(sqlite3_stmt *entry) {
  const QfsChunk id = qfs_chunk_row_id(entry);
  return qfs_chunk_row_digest(&id);
}

static void subtract(QfsRowSum *sum, QfsRowSum amount) {
  sum->rows -= amount.rows;
  sum->digest -= amount.digest;
}

static gboolean subtract_index(QfsConnection *connection, QfsSql sql,
                               guint64 (*digest)(sqlite3_stmt *), guint64 limit, QfsRowSum *sum,
                               GError **error) {
  g_autoptr(QfsCursor) cursor = qfs_connection_statement(connection, sql, error);
  gboolean has_row = TRUE;
  for (guint64 n = 0; has_row && n <= limit; n++) {
    if (cursor == NULL || !qfs_connection_step(connection, cursor, &has_row, error))
      return FALSE;
    if (has_row)
      qfs_row_sum_add(sum, digest(cursor), -1);
  }
  return TRUE;
}

/* Compares the indexes that scans use with the `stored` sums. A damaged index may be endless, so each
 * is read only until it has shown more than `limit` entries. */
static gboolean measure_sums(QfsConnection *connection, const QfsCounters *stored, guint64 limit,
                             QfsSumErrors *errors, GError **error) {
  *errors = (QfsSumErrors){stored->record_sum, stored->chunk_sum};
  return subtract_index(connection, QFS_SQL_RECORD_SEQ_INDEX, record_entry_digest, limit,
                        &errors->records, error) &&
         subtract_index(connection, QFS_SQL_CHUNK_SEQ_INDEX, chunk_entry_digest, limit,
                        &errors->chunks, error);
}

static gboolean has_errors(const QfsSumErrors *errors) {
  const QfsRowSum none = {0};
  return !qfs_row_sum_equal(errors->records, none) || !qfs_row_sum_equal(errors->chunks, none);
}

/* ---- The full check ---- */

struct QfsVerify {
  QfsConnection *reader;
  sqlite3_file *file;         /* The reader's database file. */
  GThread *thread;            /* NULL if the check runs on the writer's thread. */
  GError *error;              /* The result, which is valid once is_done is set. */
  QfsSumErrors sum_errors;    /* Likewise, unless `error` is set. */
  gint is_done, is_cancelled; /* Atomic. */
};

static int is_cancelled(void *data) {
  return g_atomic_int_get(&((QfsVerify *)data)->is_cancelled);
}

static gpointer run(gpointer data) {
  QfsVerify *verify = data;
  QfsConnection *reader = verify->reader;
  QfsCounters stored;
  gboolean opened = FALSE;
  sqlite3_progress_handler(reader->db, CANCEL_STEP, is_cancelled, verify);
  if (qfs_connection_begin_read(reader, &opened, &verify->error) &&
      qfs_connection_check_integrity(reader, &verify->error) &&
      qfs_meta_load_counters(reader, &stored, &verify->error))
    measure_sums(reader, &stored, G_MAXUINT64, &verify->sum_errors, &verify->error);
  qfs_connection_end_read(reader, opened);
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
  if (pages > INLINE_PAGES_MAX)
    connection->verify->thread = g_thread_new("qfs-verify", run, connection->verify);
  else
    run(connection->verify);
  return TRUE;
}

gboolean qfs_verify_step(QfsReplica *replica, gboolean *out_done, gboolean *out_has_lost_writes,
                         GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  if (connection->verify == NULL && !start(connection, error))
    return FALSE;
  *out_done = g_atomic_int_get(&connection->verify->is_done);
  if (!*out_done)
    return TRUE;
  GError *result = g_steal_pointer(&connection->verify->error);
  const QfsSumErrors errors = connection->verify->sum_errors;
  qfs_verify_forget(connection);
  if (result != NULL) {
    g_propagate_error(error, result);
    return FALSE;
  }
  connection->counters.sum_errors = connection->committed_counters.sum_errors = errors;
  *out_has_lost_writes = has_errors(&errors);
  return TRUE;
}

void qfs_verify_forget(QfsConnection *connection) {
  g_clear_pointer(&connection->verify, qfs_verify_free);
  connection->counters.sum_errors = (QfsSumErrors){0};
  connection->scans_verified_until_us = 0;
}

gboolean qfs_verify_correct_sums(QfsReplica *replica, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  QfsCounters *counters = &connection->counters;
  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  subtract(&counters->record_sum, counters->sum_errors.records);
  subtract(&counters->chunk_sum, counters->sum_errors.chunks);
  qfs_verify_forget(connection);
  return TRUE;
}

/* ---- The check on the writer's thread ---- */

/* After a difference, the far slower integrity check shows whether a salvage can help. */
static gboolean check_indexes(QfsConnection *connection, gboolean is_thorough, GError **error) {
  const QfsCounters *stored = &connection->counters;
  const guint64 rows = stored->record_sum.rows + stored->chunk_sum.rows;
  QfsSumErrors errors;
  connection->scans_verified_until_us = 0;
  if (!measure_sums(connection, stored, rows, &errors, error))
    return FALSE;
  connection->has_lost_writes = has_errors(&errors);
  connection->was_verified_thoroughly = is_thorough || connection->has_lost_writes;
  if (connection->was_verified_thoroughly && !qfs_connection_check_integrity(connection, error))
    return FALSE;
  if (rows > SMALL_ROWS || connection->has_lost_writes)
    connection->scans_verified_until_us = g_get_monotonic_time() + SCANS_VERIFIED_US;
  return TRUE;
}

gboolean qfs_verify_scans(QfsReplica *replica, gboolean is_thorough, gboolean *out_has_lost_writes,
                          GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  const guint64 work_max = connection->work_max;
  connection->work_max = G_MAXUINT64;
  const gboolean is_known = g_get_monotonic_time() < connection->scans_verified_until_us &&
                            (connection->was_verified_thoroughly || !is_thorough);
  const gboolean ok = is_known || check_indexes(connection, is_thorough, error);
  connection->work_max = work_max;
  if (ok)
    *out_has_lost_writes = connection->has_lost_writes;
  return ok;
}
