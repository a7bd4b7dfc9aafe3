/* bad_row.c - remembers the latest corrupt row of a connection, and fingerprints rows. */
#include "storage/sqlite/tables/bad_row.h"

static QfsBadRow *note(QfsConnection *connection) {
  qfs_bad_row_free(connection->bad_row);
  return connection->bad_row = g_new0(QfsBadRow, 1);
}

void qfs_bad_row_note_record(QfsConnection *connection, QfsRecord *placeholder) {
  QfsBadRow *bad = note(connection);
  bad->key = g_strdup(placeholder->key);
  bad->placeholder = placeholder;
}

void qfs_bad_row_note_chunk(QfsConnection *connection, const QfsChunk *chunk) {
  QfsBadRow *bad = note(connection);
  bad->is_chunk = TRUE;
  bad->chunk = *chunk;
  bad->chunk.data = NULL;
}

const QfsBadRow *qfs_bad_row(QfsReplica *replica) {
  return qfs_connection(replica)->bad_row;
}

/* The fingerprint includes each column's type and length, so that different rows never produce
 * the same hash input. */
guint64 qfs_bad_row_fingerprint(sqlite3_stmt *row) {
  g_autoptr(GByteArray) bytes = g_byte_array_new();
  for (int i = 0; i < sqlite3_column_count(row); i++) {
    const gint32 type = sqlite3_column_type(row, i);
    const void *data = sqlite3_column_blob(row, i);
    const gint32 head[] = {type, sqlite3_column_bytes(row, i)};
    g_byte_array_append(bytes, (const guint8 *)head, sizeof head);
    if (head[1] > 0)
      g_byte_array_append(bytes, data, (guint)head[1]);
  }
  return MAX(qfs_digest(bytes->data, bytes->len), 1);
}
