/* row.h - converts between records and the columns of a SQL statement. Private to storage/.
 *
 * The column positions follow the macro HEAD in statements.c. Every record that is read has its
 * checksums verified.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

/* Says whether a result row includes the record's inline data, which is stored in the column
 * `data`. */
typedef enum {
  QFS_ROW_WHOLE,  /* The row includes the inline data. */
  QFS_ROW_LISTED, /* The row includes the inline data only for symlinks and hard links. */
  QFS_ROW_HEAD,   /* The row has the length of `data` in its place, or no such column. */
} QfsRowShape;

/* The column `kind` holds the QfsKind in its low 8 bits and the link count in the next 32. The
 * flag QFS_ROW_COMPRESSED says that the column `data` is a Zstandard frame. */
#define QFS_ROW_COMPRESSED (G_GINT64_CONSTANT(1) << 40)
#define QFS_ROW_KIND(column) ((QfsKind)((column) & 255))
#define QFS_ROW_NLINK(column) ((guint32)((column) >> 8))

#define QFS_ROW_HEAD_COLUMNS 24
/* Number of columns of a whole record. Any other columns of a statement come after these. */
#define QFS_ROW_COLUMNS (QFS_ROW_HEAD_COLUMNS + 1)

/* Binds the directory of `key` to parameter `first` and its name to the next parameter. The key
 * must stay valid until the statement is reset. */
void qfs_row_bind_key(sqlite3_stmt *statement, int first, const char *key);
/* Runs statement `id` for `key`, and sets *out_row if it found a row. Returns the statement,
 * which the caller must reset (QfsCursor), or NULL on failure. */
sqlite3_stmt *qfs_row_find(QfsConnection *connection, QfsSql id, const char *key, gboolean *out_row,
                           GError **error);
/* Binds all columns of `record`, including its checksums, starting at parameter `first`. The
 * record must stay valid until the statement is reset. With `compresses`, a file's inline data is
 * compressed if that saves space. Returns the number of bytes saved. */
guint64 qfs_row_bind(sqlite3_stmt *statement, int first, const QfsRecord *record,
                     gboolean compresses);
/* Returns TRUE if the inline data of the current row is compressed. */
gboolean qfs_row_is_compressed(sqlite3_stmt *row);

/* Returns the record in the current row after verifying its checksums. Returns NULL with
 * QFS_REPLICA_ERROR_BAD_ROW if the row is corrupt. If the query did not select the inline data,
 * the record's `tail` is empty. */
QfsRecord *qfs_row_read(QfsConnection *connection, sqlite3_stmt *row, QfsRowShape shape,
                        GError **error);

/* Returns a new record from the statement's current row, or a new placeholder if only the row's
 * inline data is corrupt. Returns NULL if the row's metadata (its head) is corrupt, so that not
 * even the key can be trusted. */
QfsRecord *qfs_row_salvage(sqlite3_stmt *row);

/* Sets QFS_REPLICA_ERROR_CORRUPT because an index led to an intact row other than the requested
 * one. `what` names the index in the message. Always returns FALSE. */
gboolean qfs_row_fail_bad_index(QfsConnection *connection, const char *what, GError **error);

/* Verifies that the index entries on both sides of `key` match their rows, and fails with
 * QFS_REPLICA_ERROR_CORRUPT if they do not. On success, *out_gap (may be NULL) receives copies
 * of the two neighbouring keys. */
gboolean qfs_row_check_index(QfsConnection *connection, const char *key, QfsGap *out_gap,
                             GError **error);
