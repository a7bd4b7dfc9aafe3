/* record_repair.c - repairs corrupt records, and walks the record table for a scrub; see bad_row.h.
 *
 * The version of a corrupt row is unknown, so the row cannot be compared with its replacement.
 * It is therefore replaced only if it is still, byte for byte, the row that the caller examined.
 * A fingerprint, which is a digest of the stored columns, verifies this.
 *
 * Only one thread at a time may use a connection.
 */
#include "storage/sqlite/tables/bad_row.h"

#include "storage/os/page_time.h"
#include "storage/sqlite/tables/chunk.h"
#include "storage/sqlite/tables/record_store.h"
#include "storage/sqlite/tables/row.h"

gboolean qfs_bad_row_record_fingerprint(QfsReplica *replica, const char *key,
                                        guint64 *out_fingerprint, GError **error) {
  gboolean row;
  g_autoptr(QfsCursor) cursor =
      qfs_row_find(qfs_connection(replica), QFS_SQL_RECORD_GET, key, &row, error);

  if (cursor == NULL || !qfs_row_check_index(qfs_connection(replica), key, NULL, error))
    return FALSE;
  *out_fingerprint = row ? qfs_bad_row_fingerprint(cursor) : 0;
  return TRUE;
}

gboolean qfs_bad_row_record_repair(QfsReplica *replica, const char *key, guint64 fingerprint,
                                   const QfsRecord *record, gboolean *out_done, GError **error) {
  guint64 found = 0;
  QfsApplyResult result;

  if (!qfs_connection_may_write(qfs_connection(replica), error) ||
      !qfs_bad_row_record_fingerprint(replica, key, &found, error))
    return FALSE;
  *out_done = found != 0 && found == fingerprint;
  if (!*out_done)
    return TRUE;
  return record != NULL ? qfs_record_store_apply(replica, record, TRUE, &result, error)
                        : qfs_record_store_remove(replica, key, error);
}

/* Approximate maximum size of the records that one call of record_walk returns. */
#define WALK_BYTES (1024 * 1024)

/* Appends the current row to `out`, or to `bad` if it is corrupt. Returns FALSE only on other
 * errors. */
static gboolean take_row(QfsConnection *connection, sqlite3_stmt *row, gboolean whole,
                         GPtrArray *out, GPtrArray *bad, gssize *bytes_left, GError **error) {
  g_autoptr(GError) local = NULL;
  QfsRecord *record = qfs_row_read(connection, row, whole ? QFS_ROW_WHOLE : QFS_ROW_HEAD, &local);
  if (record != NULL) {
    *bytes_left -= (gssize)(sizeof *record + g_bytes_get_size(record->tail) +
                            g_bytes_get_size(record->xattrs));
    g_ptr_array_add(out, record);
    return TRUE;
  }
  if (!g_error_matches(local, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW)) {
    g_propagate_error(error, g_steal_pointer(&local));
    return FALSE;
  }
  g_ptr_array_add(bad, qfs_bad_row_copy(connection->bad_row));
  return TRUE;
}

/* Returns the newly allocated key of the current row, whose first two columns must be dir and
 * name. */
static char *key_in(sqlite3_stmt *row) {
  const char *dir = (const char *)sqlite3_column_text(row, 0);
  const char *name = (const char *)sqlite3_column_text(row, 1);
  return qfs_key_join(dir != NULL ? dir : "", name != NULL ? name : "");
}

gboolean qfs_bad_row_known_damage(QfsReplica *replica, guint limit, GPtrArray *bad,
                                  GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  g_autoptr(QfsCursor) cursor = qfs_connection_statement(connection, QFS_SQL_RECORD_LOST, error);
  for (gboolean row; cursor != NULL && qfs_connection_step(connection, cursor, &row, error);) {
    if (!row || bad->len >= limit)
      return qfs_chunk_store_placeholders(connection, limit, bad, error);
    g_autoptr(QfsRecord) lost = qfs_row_read(connection, cursor, QFS_ROW_HEAD, NULL);
    if (lost == NULL)
      g_ptr_array_add(bad, qfs_bad_row_copy(connection->bad_row));
    else if (!qfs_key_is_old_version(lost->key))
      g_ptr_array_add(bad, qfs_bad_row_copy(&(QfsBadRow){.key = lost->key}));
  }
  return FALSE;
}

gboolean qfs_bad_row_record_walk(QfsReplica *replica, const char *after_key, const char *until_key,
                                 gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                                 char **out_end, gboolean *out_more, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  sqlite3_stmt *statement = qfs_connection_statement(
      connection, whole ? QFS_SQL_RECORD_WALK : QFS_SQL_RECORD_WALK_HEADS, error);
  gssize bytes_left = WALK_BYTES;
  const gint64 deadline_us = qfs_page_deadline();
  g_autofree char *last = g_strdup(after_key);
  gboolean row;

  if (statement == NULL)
    return FALSE;
  g_autoptr(QfsCursor) cursor = statement;
  qfs_row_bind_key(cursor, 1, after_key != NULL ? after_key : "");
  for (guint n = 0;;) {
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    g_autofree char *key = row ? key_in(cursor) : NULL;
    if (row && after_key != NULL && qfs_key_order(key, after_key) == 0)
      continue;
    if (!row || (until_key != NULL && qfs_key_order(key, until_key) > 0)) {
      *out_more = FALSE;
      *out_end = g_strdup(until_key != NULL ? until_key : last);
      return TRUE;
    }
    if (n >= limit || bytes_left <= 0 || qfs_page_is_due(deadline_us, n)) {
      *out_more = TRUE;
      *out_end = g_steal_pointer(&last);
      return TRUE;
    }
    /* A corrupt index can return keys out of order, which could make the caller's paging loop
     * forever. */
    if (last != NULL && qfs_key_order(key, last) <= 0)
      return qfs_row_fail_bad_index(connection, "keys", error);
    if (!take_row(connection, cursor, whole, out, bad, &bytes_left, error))
      return FALSE;
    n++;
    g_free(last);
    last = g_steal_pointer(&key);
  }
}
