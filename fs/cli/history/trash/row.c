/* row.c - decodes the rows of the trash. See row.h. */
#include "fs/cli/history/trash/row.h"

#include "fs/util/snapshot_name.h"
#include "storage/record/xattrs.h"

#include <sys/stat.h>

#define NS_PER_S G_GINT64_CONSTANT(1000000000)
/* The birth time that a loss has if the real one is unknown. */
#define UNKNOWN_BIRTH_NS 1

guint64 qfs_directory_of_key(const char *key) {
  return MAX(qfs_key_dir(key), QFS_ROOT_NUMBER);
}

static QfsTrashRowKind kind_of_loss(const QfsRecord *loss) {
  if (qfs_is_expiry_mark(loss))
    return QFS_ROW_EXPIRY_MARK;
  if (qfs_is_advance_range(loss))
    return QFS_ROW_ADVANCE_RANGE;
  const gboolean has_first_time = loss->attr.mtime_ns != 0;
  return has_first_time ? QFS_ROW_RANGE : QFS_ROW_LOST;
}

static QfsTrashRowKind kind_of_entry(const QfsRecord *entry) {
  if (qfs_trash_entry_is_replaced(entry))
    return QFS_ROW_REPLACED;
  if (qfs_trash_entry_process(entry) == QFS_PROCESS_RENAME)
    return QFS_ROW_RENAMED_OVER;
  return QFS_ROW_DELETED;
}

static void decode_loss(QfsTrashRow *row, const QfsRecord *loss) {
  row->kind = kind_of_loss(loss);
  row->is_directory = S_ISDIR(loss->attr.mode);
  if (row->kind == QFS_ROW_EXPIRY_MARK) {
    row->expired_ns = loss->attr.btime_ns != UNKNOWN_BIRTH_NS ? loss->attr.btime_ns : G_MAXINT64;
    row->born_ns = UNKNOWN_BIRTH_NS;
  }
}

static void decode_entry(QfsTrashRow *row, const QfsRecord *entry) {
  gsize len;
  row->kind = kind_of_entry(entry);
  row->changed_ns = entry->attr.ctime_ns;
  row->modified_ns = entry->attr.mtime_ns;
  row->process = qfs_trash_entry_process(entry);
  row->is_directory = entry->kind == QFS_KIND_DIRECTORY;
  row->has_deadline = qfs_xattrs_find(entry->xattrs, QFS_XATTR_DEADLINE, &len) != NULL;
  row->file = qfs_record_ref(entry);
}

QfsTrashRow *qfs_trash_row_new(const QfsRecord *record) {
  guint64 until;
  g_autofree char *key = qfs_history_key_original(record->key, &until);
  const gboolean is_loss = qfs_record_is_loss(record);
  if (key == NULL || !(is_loss || qfs_record_is_trash_entry(record)))
    return NULL;
  QfsTrashRow *row = g_new(QfsTrashRow, 1);
  *row = (QfsTrashRow){.until = until,
                       .directory = qfs_directory_of_key(key),
                       .at_number = qfs_directory_of_key(key),
                       .time_ns = qfs_trash_entry_time(record),
                       .born_ns = record->attr.btime_ns,
                       .remover = qfs_remover_of(record)};
  if (is_loss)
    decode_loss(row, record);
  else
    decode_entry(row, record);
  return row;
}

QfsTrashRow *qfs_trash_row_copy_for_link(const QfsTrashRow *value, guint64 directory) {
  g_assert(value->kind == QFS_ROW_REPLACED);
  QfsTrashRow *row = g_memdup2(value, sizeof *value);
  row->directory = directory;
  row->at_number = value->file->number;
  row->file = qfs_record_ref(value->file);
  return row;
}

void qfs_trash_row_free(QfsTrashRow *row) {
  qfs_record_unref(row->file);
  g_free(row);
}

gboolean qfs_trash_row_is_loss(const QfsTrashRow *row) {
  return row->kind == QFS_ROW_LOST || qfs_trash_row_is_range(row);
}

gboolean qfs_trash_row_is_range(const QfsTrashRow *row) {
  return row->kind == QFS_ROW_RANGE || row->kind == QFS_ROW_ADVANCE_RANGE ||
         row->kind == QFS_ROW_EXPIRY_MARK;
}

gboolean qfs_trash_row_is_later(const QfsTrashRow *a, const QfsTrashRow *b) {
  /* A range may have been stored by a sweep, long after its deletions. */
  if (qfs_trash_row_is_range(a) || qfs_trash_row_is_range(b))
    return a->time_ns > b->time_ns;
  return a->until > b->until;
}

gint64 qfs_trash_row_time_s(const QfsTrashRow *row) {
  return row->time_ns / NS_PER_S;
}

char *qfs_trash_row_name(const QfsTrashRow *row) {
  return qfs_trash_name(row->at_number, row->until);
}
