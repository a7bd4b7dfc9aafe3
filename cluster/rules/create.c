/* create.c - handles requests that create directories, symlinks, special files and empty files,
 * and sets the initial attributes of a new file. */
#include "cluster/rules/rules.h"

#include <sys/stat.h>

static const QfsNewFile *new_file_of(const QfsRequest *request) {
  static const QfsNewFile none;
  return request->type == QFS_REQUEST_WRITE    ? &request->write.file
         : request->type == QFS_REQUEST_CREATE ? &request->create.file
         : request->type == QFS_REQUEST_RENAME ? &request->rename.whiteout
                                               : &none;
}

gboolean qfs_choose_number(QfsTxn *txn, guint64 *out) {
  *out = txn->request->key[0] == '\0' ? QFS_ROOT_NUMBER : new_file_of(txn->request)->number;
  return *out != 0 || txn->ops->number(txn, out);
}

gboolean qfs_begin_lifetime(QfsTxn *txn, QfsRecord *directory, const QfsRecord *last) {
  directory->inherited_until = last->birth;
  return txn->ops->number(txn, &directory->attr.own_number);
}

QfsRecord *qfs_new_file(const QfsRequest *request, QfsKind kind, guint64 number,
                        guint64 timestamp) {
  const QfsNewFile *file = new_file_of(request);
  QfsRecord *record = qfs_record_new(request->key);
  QfsAttr *attr = &record->attr;
  record->kind = kind;
  record->number = number;
  record->timestamp = timestamp;
  *attr = file->attr;
  attr->size = 0;
  if (kind == QFS_KIND_VALUE)
    attr->holes = 0;
  if (kind == QFS_KIND_VALUE && (attr->mode & S_IFMT) == 0)
    attr->mode |= S_IFREG;
  if (file->xattrs != NULL)
    qfs_set_bytes(&record->xattrs, g_bytes_ref(file->xattrs));
  gint64 *const times[] = {&attr->atime_ns, &attr->btime_ns, &attr->mtime_ns, &attr->ctime_ns};
  for (guint i = 0; i < G_N_ELEMENTS(times); i++)
    if (*times[i] == 0)
      *times[i] = request->now_ns;
  return record;
}

static gboolean read_free_name(QfsTxn *txn, QfsName *name) {
  if (!qfs_name_read(txn, name))
    return FALSE;
  if (qfs_name_dangles(name))
    return qfs_txn_refuse(txn, QFS_IO);
  if (!qfs_record_exists(name->file))
    return qfs_require_parent(txn, name->key);
  qfs_txn_answer(txn, name->file, NULL);
  return qfs_txn_refuse(txn, QFS_EXISTS);
}

/* Checks that the directory to be recreated still has entries. A directory whose record was lost
 * is recreated only in that case. */
static gboolean require_orphans(QfsTxn *txn) {
  gboolean is_empty;
  if (!txn->ops->is_empty(txn, txn->request->create.file.number, &is_empty))
    return FALSE;
  return !is_empty || qfs_txn_refuse(txn, QFS_NOT_FOUND);
}

void qfs_rule_create(QfsTxn *txn) {
  const QfsRequest *request = txn->request;
  QfsName name;
  if (!read_free_name(txn, &name) ||
      ((request->flags.create & QFS_CREATE_NOT_EMPTY) && !require_orphans(txn)))
    return;
  /* A new directory inherits the number and the floor (deletion timestamp) of the previous
   * directory with this name, so that keys deleted in that directory stay deleted. */
  const QfsRecord *last = request->create.kind == QFS_KIND_DIRECTORY ? name.entry : NULL;
  guint64 timestamp, number = 0;
  if (last != NULL && request->create.file.number == 0)
    number = last->number;
  if ((number == 0 && !qfs_choose_number(txn, &number)) ||
      !qfs_choose_timestamp(txn, qfs_name_timestamp(&name), &timestamp))
    return;
  QfsRecord *record = qfs_new_file(request, request->create.kind, number, timestamp);
  if (request->create.kind == QFS_KIND_DIRECTORY) {
    record->digest = qfs_floor_of(last);
    record->attr.own_number = 0;
  }
  if (last != NULL && number == last->number && !qfs_begin_lifetime(txn, record, last)) {
    qfs_record_unref(record);
    return;
  }
  if (request->create.target != NULL) {
    qfs_set_bytes(&record->tail, g_bytes_ref(request->create.target));
    record->attr.size = g_bytes_get_size(request->create.target);
    record->digest = qfs_digest(g_bytes_get_data(request->create.target, NULL), record->attr.size);
  }
  if (qfs_put_if_newer(txn, name.entry, record))
    qfs_add_event(txn, qfs_change_kind_for_create(request->create.kind), record, NULL);
}
