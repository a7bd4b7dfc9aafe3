/* verify.c - runs SQLite's integrity check on the disk's copy of a database; see verify.h. */
#include "storage/sqlite/verify.h"

#include "storage/os/plain_file.h"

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

struct QfsVerify {
  QfsConnection *reader;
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
  qfs_connection_check_integrity(verify->reader, &verify->error);
  g_atomic_int_set(&verify->is_done, TRUE);
  return NULL;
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
  if (pages > INLINE_PAGES_MAX)
    connection->verify->thread = g_thread_new("qfs-verify", run, connection->verify);
  else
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

/* ---- The indexes of sequence numbers ---- */

static guint64 record_entry_digest(sqlite3_stmt *entry) {
  const char *key = (const char *)sqlite3_column_text(entry, 1);
  return qfs_record_row_digest(key != NULL ? key : "", qfs_column_u64(entry, 0));
}

static guint64 chunk_entry_digest(sqlite3_stmt *entry) {
  const QfsChunk id = {
      .object = {.placement = qfs_column_ordered(entry, 0), .unique = qfs_column_ordered(entry, 1)},
      .index = qfs_column_u64(entry, 2),
      .version = qfs_column_ordered(entry, 3)};
  return qfs_chunk_row_digest(&id);
}

/* Sets *differs if the entries that `sql` selects do not add up to `expected`. */
static gboolean compare_index(QfsConnection *connection, QfsSql sql,
                              guint64 (*digest)(sqlite3_stmt *), QfsRowSum expected,
                              gboolean *differs, GError **error) {
  g_autoptr(QfsCursor) cursor = qfs_connection_statement(connection, sql, error);
  QfsRowSum sum = {0};
  for (gboolean has_row = TRUE; has_row && sum.rows <= expected.rows;) {
    if (cursor == NULL || !qfs_connection_step(connection, cursor, &has_row, error))
      return FALSE;
    if (has_row)
      qfs_row_sum_add(&sum, digest(cursor), +1);
  }
  *differs |= sum.rows != expected.rows || sum.digest != expected.digest;
  return TRUE;
}

/* The sums in the metadata only spare most replicas the far slower integrity check. They cannot prove
 * damage, because they stay wrong after the repair of a row that had changed or vanished. */
gboolean qfs_verify_scans(QfsReplica *replica, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  if (g_get_monotonic_time() < connection->scans_verified_until_us)
    return TRUE;
  const QfsCounters *sums = &connection->counters;
  const guint64 work_max = connection->work_max;
  connection->work_max = G_MAXUINT64;
  gboolean differs = FALSE;
  const gboolean is_intact =
      compare_index(connection, QFS_SQL_RECORD_SEQ_INDEX, record_entry_digest, sums->record_sum,
                    &differs, error) &&
      compare_index(connection, QFS_SQL_CHUNK_SEQ_INDEX, chunk_entry_digest, sums->chunk_sum,
                    &differs, error) &&
      (!differs || qfs_connection_check_integrity(connection, error));
  connection->work_max = work_max;
  if (is_intact)
    connection->scans_verified_until_us = g_get_monotonic_time() + SCANS_VERIFIED_US;
  return is_intact;
}
