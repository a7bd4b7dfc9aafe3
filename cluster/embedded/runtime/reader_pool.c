/* reader_pool.c - implements the pool of read connections. `lock` guards all fields that follow
 * it in QfsReaderPool.
 *
 * This file and the other threaded files use POSIX locks instead of GLib's. ThreadSanitizer
 * understands them, and signalling a condition that has no waiters costs no system call.
 */
#include "cluster/embedded/runtime/reader_pool.h"

#include <pthread.h>

struct QfsReaderPool {
  char *dir; /* The replica's directory. Constant while the pool is open. */
  pthread_mutex_t lock;
  pthread_cond_t returned;
  gboolean open;
  /* Detects outside changes to the replica's file, or is NULL. Constant while the pool is open. */
  QfsFileWatch *watch;
  guint n_in_use;
  guint n_idle;
  /* The idle connections, kept as a stack so that the most recently used one is reused first. */
  QfsReplica *idle[QFS_READERS_IDLE_MAX];
};

QfsReaderPool *qfs_reader_pool_new(void) {
  QfsReaderPool *pool = g_new0(QfsReaderPool, 1);
  pthread_mutex_init(&pool->lock, NULL);
  pthread_cond_init(&pool->returned, NULL);
  return pool;
}

void qfs_reader_pool_free(QfsReaderPool *pool) {
  if (pool == NULL)
    return;
  qfs_reader_pool_close(pool);
  pthread_cond_destroy(&pool->returned);
  pthread_mutex_destroy(&pool->lock);
  g_free(pool->dir);
  g_free(pool);
}

void qfs_reader_pool_open(QfsReaderPool *pool, const char *dir, QfsFileWatch *watch) {
  pthread_mutex_lock(&pool->lock);
  g_free(pool->dir);
  pool->dir = g_strdup(dir);
  pool->watch = watch != NULL ? qfs_file_watch_ref(watch) : NULL;
  pool->open = TRUE;
  pthread_mutex_unlock(&pool->lock);
}

void qfs_reader_pool_close(QfsReaderPool *pool) {
  pthread_mutex_lock(&pool->lock);
  pool->open = FALSE;
  while (pool->n_in_use > 0)
    pthread_cond_wait(&pool->returned, &pool->lock);
  pthread_mutex_unlock(&pool->lock);
  /* No lock is needed, because the pool is closed and no connection is in use. */
  while (pool->n_idle > 0)
    qfs_replica_close(pool->idle[--pool->n_idle]);
  g_clear_pointer(&pool->watch, qfs_file_watch_unref);
}

/* Takes a connection from the pool, or returns FALSE if the node is closed. If *out_reader is
 * NULL, the caller opens a new connection. After TRUE, the caller must call return_reader. */
static gboolean take_reader(QfsReaderPool *pool, QfsReplica **out_reader) {
  pthread_mutex_lock(&pool->lock);
  const gboolean open = pool->open;
  if (open) {
    *out_reader = pool->n_idle > 0 ? pool->idle[--pool->n_idle] : NULL;
    pool->n_in_use++;
  }
  pthread_mutex_unlock(&pool->lock);
  return open;
}

static void return_reader(QfsReaderPool *pool, QfsReplica *reader, gboolean usable) {
  if (reader != NULL && !usable)
    g_clear_pointer(&reader, qfs_replica_close);
  pthread_mutex_lock(&pool->lock);
  if (reader != NULL && pool->open && pool->n_idle < QFS_READERS_IDLE_MAX)
    pool->idle[pool->n_idle++] = g_steal_pointer(&reader);
  if (reader != NULL) {
    /* Close the connection without holding the lock. It still counts as in use, so
     * qfs_reader_pool_close waits for it. */
    pthread_mutex_unlock(&pool->lock);
    qfs_replica_close(reader);
    pthread_mutex_lock(&pool->lock);
  }
  if (--pool->n_in_use == 0 && !pool->open)
    pthread_cond_signal(&pool->returned);
  pthread_mutex_unlock(&pool->lock);
}

void qfs_reader_pool_run(QfsReaderPool *pool, QfsRead *read) {
  QfsReplica *reader = NULL;
  if (!take_reader(pool, &reader)) {
    qfs_read_fail(read, QFS_NO_QUORUM, "the node is down");
    return;
  }
  gboolean usable = FALSE;
  /* A new connection opens the database by its path, so the check below must also verify that
   * the path still leads to the same file. */
  const gboolean is_new = reader == NULL;
  g_autoptr(GError) error = NULL;
  if (is_new)
    reader = qfs_sqlite_replica_open_reader(pool->dir, &error);
  if (reader == NULL)
    qfs_read_fail_with(read, error);
  else
    usable = qfs_read_run(read, reader);
  /* After the writer has had an I/O error, as in a failed checkpoint, a bad page does not prove
   * corruption (file_watch.h). The coordinator may not know of that error yet, so do not report
   * corruption to it. */
  read->corrupt &= !qfs_file_watch_has_failed(pool->watch);
  /* Check the file after the read. If it is unchanged now, the data that was read is valid. */
  g_autoptr(GError) change = NULL;
  if (!(is_new ? qfs_file_watch_check : qfs_file_watch_quick_check)(pool->watch, &change)) {
    qfs_read_fail_with(read, change);
    usable = FALSE;
  }
  return_reader(pool, reader, usable);
}

QfsStatus qfs_reader_pool_inspect(QfsReaderPool *pool, QfsReaderFunc inspect, gpointer user_data,
                                  char **out_reason) {
  QfsReplica *reader = NULL;
  if (!take_reader(pool, &reader))
    return QFS_NO_QUORUM;
  g_autoptr(GError) error = NULL;
  if (reader == NULL)
    reader = qfs_sqlite_replica_open_reader(pool->dir, &error);
  gboolean ok = reader != NULL && inspect(reader, user_data, &error);
  g_autoptr(GError) change = NULL;
  qfs_file_watch_check(pool->watch, &change);
  gboolean usable = ok || g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  if (!ok || change != NULL)
    *out_reason = g_strdup(change != NULL  ? change->message
                           : error != NULL ? error->message
                                           : "cannot read the replica");
  return_reader(pool, reader, usable && change == NULL);
  return ok && change == NULL ? QFS_OK : QFS_IO;
}
