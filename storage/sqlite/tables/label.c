/* label.c - reads the identity (node and store) and the schema version of a database file; see
 * storage/label.h. The URI parameter "immutable" makes SQLite read only the database file,
 * ignoring its WAL and its locks. */
#include "storage/label.h"

#include "storage/os/activity.h"
#include "storage/os/side_file.h"
#include "storage/sqlite/connection/connection.h"
#include "storage/sqlite/connection/schema.h"
#include "storage/sqlite/pages/page_checksum.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

/* Maximum number of SQLite virtual machine instructions for reading a database's identity. The
 * limit is needed because the file is untrusted. */
#define WORK_MAX 1000000

static int abort_statement(void *data) {
  (void)data;
  return 1;
}

static void take_row(QfsReplicaLabel *label, sqlite3_stmt *row) {
  const char *name = (const char *)sqlite3_column_text(row, 0);
  if (g_strcmp0(name, "node") == 0)
    label->node = (guint32)sqlite3_column_int64(row, 1);
  else if (g_strcmp0(name, "count_records") == 0)
    label->records = (guint64)sqlite3_column_int64(row, 1);
  else if (g_strcmp0(name, "view_store") == 0 && sqlite3_column_text(row, 1) != NULL)
    g_strlcpy(label->store, (const char *)sqlite3_column_text(row, 1), sizeof label->store);
}

/* Reads the label through the VFS that verifies pages, or through the default VFS. */
static QfsPresence read_label(const char *dir, const char *name, gboolean verifies,
                              QfsReplicaLabel *out_label) {
  static const char sql[] =
      "SELECT name, value FROM meta WHERE name IN ('node', 'count_records', 'view_store')";
  g_autofree char *path = g_build_filename(dir, name, NULL),
                  *file = g_filename_to_uri(path, NULL, NULL);
  g_autofree char *uri = g_strconcat(file != NULL ? file : "", "?immutable=1", NULL);
  QfsReplicaLabel label = {.is_intact = verifies};
  sqlite3 *db = NULL;
  sqlite3_stmt *rows = NULL;
  const guint failed_reads = qfs_failed_reads();
  qfs_connection_configure();
  int code = file == NULL ? SQLITE_ERROR
                          : sqlite3_open_v2(uri, &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI,
                                            verifies ? qfs_page_checksum_vfs() : NULL);
  if (code == SQLITE_OK) {
    sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
    sqlite3_progress_handler(db, WORK_MAX, abort_statement, NULL);
    if ((code = sqlite3_prepare_v2(db, sql, -1, &rows, NULL)) == SQLITE_OK)
      while ((code = sqlite3_step(rows)) == SQLITE_ROW)
        take_row(&label, rows);
  }
  const int cause = sqlite3_extended_errcode(db);
  sqlite3_finalize(rows);
  sqlite3_close(db);
  if (code == SQLITE_DONE && label.node != 0) {
    *out_label = label;
    return QFS_PRESENT;
  }
  const gboolean has_failed = qfs_failed_reads() != failed_reads || code == SQLITE_CANTOPEN ||
                              code == SQLITE_NOMEM || cause == SQLITE_IOERR_FSTAT;
  return has_failed && qfs_side_file_may_exist(path) ? QFS_UNDETERMINED : QFS_ABSENT;
}

QfsPresence qfs_replica_find_label(const char *dir, const char *name, QfsReplicaLabel *out_label) {
  const QfsPresence verified = read_label(dir, name, TRUE, out_label);
  return verified == QFS_ABSENT ? read_label(dir, name, FALSE, out_label) : verified;
}

gboolean qfs_replica_label(const char *dir, const char *name, QfsReplicaLabel *out_label) {
  return qfs_replica_find_label(dir, name, out_label) == QFS_PRESENT;
}

/* ---- reading the schema version from the raw file (sqlite.org/fileformat2.html) ---- */

#define HEAD_BYTES 100 /* Size of the database header at the start of the first page. */
#define LOG_HEAD_BYTES 32
#define FRAME_HEAD_BYTES 24

static guint32 number_at(const guint8 *bytes, gsize offset) {
  guint32 number;
  memcpy(&number, bytes + offset, sizeof number);
  return GUINT32_FROM_BE(number);
}

static gboolean read_at(int fd, gint64 offset, guint8 *bytes, gsize len) {
  return fd >= 0 && pread(fd, bytes, len, (off_t)offset) == (gssize)len;
}

static guint schema_at(int fd, gint64 offset) {
  guint8 head[HEAD_BYTES];
  const gboolean is_ours = read_at(fd, offset, head, sizeof head) &&
                           memcmp(head, "SQLite format 3", 16) == 0 &&
                           number_at(head, 68) == QFS_SCHEMA_APPLICATION_ID;
  return is_ours ? number_at(head, 60) : 0;
}

/* Searches the WAL for the database's first page and returns the schema version in it, or 0.
 * This covers a database that was never checkpointed. */
static guint schema_in_log(int fd) {
  guint8 log[LOG_HEAD_BYTES], frame[FRAME_HEAD_BYTES];
  guint schema = 0;
  if (!read_at(fd, 0, log, sizeof log))
    return 0;
  const gint64 step = FRAME_HEAD_BYTES + (gint64)number_at(log, 8);
  for (gint64 at = LOG_HEAD_BYTES;
       schema == 0 && read_at(fd, at, frame, sizeof frame) && memcmp(frame + 8, log + 16, 8) == 0;
       at += step)
    if (number_at(frame, 0) == 1)
      schema = schema_at(fd, at + FRAME_HEAD_BYTES);
  return schema;
}

guint qfs_replica_schema(const char *dir) {
  g_autofree char *path = g_build_filename(dir, "replica.db", NULL),
                  *log_path = g_strconcat(path, "-wal", NULL);
  const int file = qfs_plain_file_open(path, O_RDONLY),
            log = qfs_plain_file_open(log_path, O_RDONLY);
  guint schema = schema_at(file, 0);
  if (schema == 0 && file >= 0)
    schema = schema_in_log(log);
  if (file >= 0)
    close(file);
  if (log >= 0)
    close(log);
  return schema;
}
