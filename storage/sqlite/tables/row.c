/* row.c - converts between records and the columns of a SQL statement, and computes and verifies
 * their checksums.
 *
 * The head checksum is always verified, and the full checksum whenever the tail was read.
 * Columns are read without checking their types, since the checksums detect invalid values.
 *
 * Only one thread at a time may use a connection.
 */
#include "storage/sqlite/tables/row.h"

#include "storage/record/author.h"
#include "storage/record/checksum.h"
#include "storage/record/compression.h"
#include "storage/sqlite/tables/bad_row.h"

#include <string.h>

/* Column positions, in the order of the macro HEAD in statements.c. */
enum {
  COLUMN_DIR,
  COLUMN_NAME,
  COLUMN_TIMESTAMP,
  COLUMN_SEQ,
  COLUMN_BIRTH,
  COLUMN_KIND,
  COLUMN_NUMBER,
  COLUMN_MODE,
  COLUMN_UID,
  COLUMN_GID,
  COLUMN_RDEV,
  COLUMN_SIZE,
  COLUMN_ATIME,
  COLUMN_MTIME,
  COLUMN_CTIME,
  COLUMN_BTIME,
  COLUMN_DIGEST,
  COLUMN_OBJECT_PLACEMENT,
  COLUMN_OBJECT_UNIQUE,
  COLUMN_TAIL_OFFSET,
  COLUMN_CHECKSUM,
  COLUMN_HEAD_CHECKSUM,
  COLUMN_XATTRS,
  COLUMN_SPANS,
  COLUMN_DATA,
};
G_STATIC_ASSERT(COLUMN_DATA == QFS_ROW_HEAD_COLUMNS);

void qfs_row_bind_key(sqlite3_stmt *statement, int first, const char *key) {
  gsize dir_len;
  const char *name;

  qfs_key_split(key, &dir_len, &name);
  sqlite3_bind_text(statement, first, key, (int)dir_len, SQLITE_STATIC);
  sqlite3_bind_text(statement, first + 1, name, -1, SQLITE_STATIC);
}

static void bind_xattrs(sqlite3_stmt *statement, int parameter, const QfsRecord *record) {
  const gsize len = qfs_stored_xattrs_size(record);
  if (len == g_bytes_get_size(record->xattrs)) {
    qfs_bind_bytes(statement, parameter, record->xattrs);
    return;
  }
  guint8 *stored = g_malloc(len);
  qfs_stored_xattrs_write(record, stored);
  sqlite3_bind_blob64(statement, parameter, stored, len, g_free);
}

guint64 qfs_row_bind(sqlite3_stmt *statement, int first, const QfsRecord *record,
                     gboolean compresses) {
  const QfsAttr *attr = &record->attr;
  g_autoptr(GBytes) frame =
      compresses && record->kind == QFS_KIND_VALUE ? qfs_compress(record->tail) : NULL;
  guint64 checksum = qfs_record_checksum(record);

  g_assert(record->seq <= G_MAXINT64); /* SQL sorts the sequence number as a signed integer. */
  qfs_row_bind_key(statement, first, record->key);
  qfs_bind_u64(statement, first + COLUMN_TIMESTAMP, record->timestamp);
  qfs_bind_u64(statement, first + COLUMN_SEQ, record->seq);
  qfs_bind_u64(statement, first + COLUMN_BIRTH, record->birth);
  sqlite3_bind_int64(statement, first + COLUMN_KIND,
                     (gint64)record->kind | (gint64)attr->nlink << 8 |
                         (frame != NULL ? QFS_ROW_COMPRESSED : 0));
  qfs_bind_u64(statement, first + COLUMN_NUMBER, record->number);
  sqlite3_bind_int64(statement, first + COLUMN_MODE, attr->mode);
  sqlite3_bind_int64(statement, first + COLUMN_UID, attr->uid);
  sqlite3_bind_int64(statement, first + COLUMN_GID, attr->gid);
  qfs_bind_u64(statement, first + COLUMN_RDEV, attr->rdev);
  qfs_bind_u64(statement, first + COLUMN_SIZE, attr->size);
  sqlite3_bind_int64(statement, first + COLUMN_ATIME, attr->atime_ns);
  sqlite3_bind_int64(statement, first + COLUMN_MTIME, attr->mtime_ns);
  sqlite3_bind_int64(statement, first + COLUMN_CTIME, attr->ctime_ns);
  sqlite3_bind_int64(statement, first + COLUMN_BTIME, attr->btime_ns);
  qfs_bind_u64(statement, first + COLUMN_DIGEST, record->digest);
  qfs_bind_u64(statement, first + COLUMN_OBJECT_PLACEMENT, record->object.placement);
  qfs_bind_u64(statement, first + COLUMN_OBJECT_UNIQUE, record->object.unique);
  qfs_bind_u64(statement, first + COLUMN_TAIL_OFFSET, record->tail_offset);
  qfs_bind_u64(statement, first + COLUMN_CHECKSUM, checksum);
  qfs_bind_u64(statement, first + COLUMN_HEAD_CHECKSUM, qfs_record_head_checksum(record, checksum));
  bind_xattrs(statement, first + COLUMN_XATTRS, record);
  qfs_bind_bytes(statement, first + COLUMN_SPANS, record->spans);
  if (frame != NULL)
    sqlite3_bind_blob64(statement, first + COLUMN_DATA, g_bytes_get_data(frame, NULL),
                        g_bytes_get_size(frame), SQLITE_TRANSIENT);
  else
    qfs_bind_bytes(statement, first + COLUMN_DATA, record->tail);
  return frame != NULL ? g_bytes_get_size(record->tail) - g_bytes_get_size(frame) : 0;
}

gboolean qfs_row_is_compressed(sqlite3_stmt *row) {
  return (sqlite3_column_int64(row, COLUMN_KIND) & QFS_ROW_COMPRESSED) != 0;
}

sqlite3_stmt *qfs_row_find(QfsConnection *connection, QfsSql id, const char *key, gboolean *out_row,
                           GError **error) {
  g_autoptr(QfsCursor) cursor = qfs_connection_statement(connection, id, error);

  if (cursor == NULL)
    return NULL;
  qfs_row_bind_key(cursor, 1, key);
  return qfs_connection_step(connection, cursor, out_row, error) ? g_steal_pointer(&cursor) : NULL;
}

/* Creates an empty record with the key of the current row, or with the key "" if a key column is
 * NULL. */
static QfsRecord *read_key(sqlite3_stmt *row) {
  const char *dir = (const char *)sqlite3_column_text(row, COLUMN_DIR);
  const char *name = (const char *)sqlite3_column_text(row, COLUMN_NAME);
  return dir != NULL && name != NULL ? qfs_record_new_in(dir, name) : qfs_record_new_in("", "");
}

static void read_bytes(sqlite3_stmt *row, int column, GBytes **bytes) {
  g_bytes_unref(*bytes);
  *bytes = qfs_column_bytes(row, column);
}

/* A frame that does not decode leaves the tail empty, so that the row fails its checksum. */
static void read_compressed_tail(sqlite3_stmt *row, QfsRecord *record) {
  const void *frame = sqlite3_column_blob(row, COLUMN_DATA);
  GBytes *tail = qfs_decompress(frame, (gsize)sqlite3_column_bytes(row, COLUMN_DATA),
                                record->attr.size - MIN(record->attr.size, record->tail_offset));
  if (tail != NULL)
    qfs_set_bytes(&record->tail, tail);
}

static QfsRecord *read_columns(sqlite3_stmt *row, gboolean with_tail) {
  QfsRecord *record = read_key(row);
  QfsAttr *attr = &record->attr;

  record->timestamp = qfs_column_u64(row, COLUMN_TIMESTAMP);
  record->seq = qfs_column_u64(row, COLUMN_SEQ);
  record->birth = qfs_column_u64(row, COLUMN_BIRTH);
  gint64 kind = sqlite3_column_int64(row, COLUMN_KIND);
  record->kind = QFS_ROW_KIND(kind);
  attr->nlink = QFS_ROW_NLINK(kind);
  record->number = qfs_column_u64(row, COLUMN_NUMBER);
  attr->mode = (guint32)sqlite3_column_int64(row, COLUMN_MODE);
  attr->uid = (guint32)sqlite3_column_int64(row, COLUMN_UID);
  attr->gid = (guint32)sqlite3_column_int64(row, COLUMN_GID);
  attr->rdev = qfs_column_u64(row, COLUMN_RDEV);
  attr->size = qfs_column_u64(row, COLUMN_SIZE);
  attr->atime_ns = sqlite3_column_int64(row, COLUMN_ATIME);
  attr->mtime_ns = sqlite3_column_int64(row, COLUMN_MTIME);
  attr->ctime_ns = sqlite3_column_int64(row, COLUMN_CTIME);
  attr->btime_ns = sqlite3_column_int64(row, COLUMN_BTIME);
  record->digest = qfs_column_u64(row, COLUMN_DIGEST);
  record->object.placement = qfs_column_u64(row, COLUMN_OBJECT_PLACEMENT);
  record->object.unique = qfs_column_u64(row, COLUMN_OBJECT_UNIQUE);
  record->tail_offset = qfs_column_u64(row, COLUMN_TAIL_OFFSET);
  const guint8 *xattrs = sqlite3_column_blob(row, COLUMN_XATTRS);
  qfs_stored_xattrs_read(record, xattrs,
                         xattrs != NULL ? (gsize)sqlite3_column_bytes(row, COLUMN_XATTRS) : 0);
  read_bytes(row, COLUMN_SPANS, &record->spans);
  if (with_tail && (kind & QFS_ROW_COMPRESSED))
    read_compressed_tail(row, record);
  else if (with_tail)
    read_bytes(row, COLUMN_DATA, &record->tail);
  else if ((kind & QFS_ROW_COMPRESSED) && sqlite3_column_count(row) > COLUMN_DATA)
    record->compressed_bytes = (guint32)MIN(qfs_column_u64(row, COLUMN_DATA), QFS_INLINE_MAX);
  return record;
}

static gboolean has_intact_head(sqlite3_stmt *row, const QfsRecord *record) {
  return qfs_record_is_valid(record) &&
         qfs_column_u64(row, COLUMN_HEAD_CHECKSUM) ==
             qfs_record_head_checksum(record, qfs_column_u64(row, COLUMN_CHECKSUM));
}

static gboolean has_intact_data(sqlite3_stmt *row, const QfsRecord *record, gboolean with_tail) {
  const guint64 checksum = qfs_column_u64(row, COLUMN_CHECKSUM);
  return checksum != QFS_PLACEHOLDER_CHECKSUM &&
         (!with_tail || checksum == qfs_record_checksum(record));
}

QfsRecord *qfs_row_read(QfsConnection *connection, sqlite3_stmt *row, QfsRowShape shape,
                        GError **error) {
  QfsKind kind = QFS_ROW_KIND(sqlite3_column_int64(row, COLUMN_KIND));
  gboolean with_tail =
      shape == QFS_ROW_WHOLE ||
      (shape == QFS_ROW_LISTED && (kind == QFS_KIND_SYMLINK || kind == QFS_KIND_LINK));
  g_autoptr(QfsRecord) record = read_columns(row, with_tail);

  const gboolean has_head = has_intact_head(row, record);
  if (has_head && has_intact_data(row, record, with_tail))
    return g_steal_pointer(&record);
  g_autofree char *key = g_strescape(record->key, NULL);
  qfs_bad_row_note_record(
      connection, qfs_record_new_placeholder(record->key, record->seq, has_head ? record : NULL));
  qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_BAD_ROW, error,
                           "the record of key \"%s\" does not match its checksum", key);
  return NULL;
}

QfsRecord *qfs_row_salvage(sqlite3_stmt *row) {
  g_autoptr(QfsRecord) record = read_columns(row, TRUE);
  /* Corrupt data may have another length, which must not invalidate the head. */
  g_autoptr(GBytes) tail = g_steal_pointer(&record->tail);
  record->tail = qfs_bytes_none();
  if (!has_intact_head(row, record))
    return NULL;
  qfs_set_bytes(&record->tail, g_steal_pointer(&tail));
  return qfs_record_is_valid(record) && has_intact_data(row, record, TRUE)
             ? g_steal_pointer(&record)
             : qfs_record_new_placeholder(record->key, record->seq, record);
}

gboolean qfs_row_fail_bad_index(QfsConnection *connection, const char *what, GError **error) {
  return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_CORRUPT, error,
                                  "the index of %s is corrupt: it points to the wrong row", what);
}

gboolean qfs_row_check_index(QfsConnection *connection, const char *key, QfsGap *out_gap,
                             GError **error) {
  gboolean row;
  g_autoptr(QfsCursor) cursor =
      qfs_row_find(connection, QFS_SQL_RECORD_INDEX_CHECK, key, &row, error);
  if (cursor == NULL)
    return FALSE;
  if (sqlite3_column_type(cursor, 0) == SQLITE_INTEGER ||
      sqlite3_column_type(cursor, 1) == SQLITE_INTEGER)
    return qfs_row_fail_bad_index(connection, "keys", error);
  if (out_gap != NULL)
    *out_gap = (QfsGap){g_strdup((const char *)sqlite3_column_text(cursor, 0)),
                        g_strdup((const char *)sqlite3_column_text(cursor, 1))};
  return TRUE;
}
