/* expiry.c - decides which files may have a deadline, and contains the rule that deletes a file
 * whose deadline has passed (QFS_REMOVE_EXPIRED). No other file of rules compares a deadline with a
 * clock.
 *
 * Setting or clearing a deadline changes the file's timestamp, and needs permission both to write and to
 * delete the file. The tombstone of an expired file has the file's timestamp plus one. A lookup deletes
 * a due file before it reports it as absent, so it fails if the store cannot write. A put with a
 * deadline changes nothing if that passes before the commit, and fails with ETIMEDOUT if it passes
 * before the answer.
 */
#include "cluster/rules/rules.h"
#include "storage/record/author.h"

static gboolean require_expirable(QfsTxn *txn, const QfsRecord *file) {
  if (file->kind != QFS_KIND_VALUE)
    return qfs_txn_refuse(txn, qfs_is_directory(file) ? QFS_IS_DIRECTORY : QFS_INVALID);
  if (qfs_key_is_nameless(file->key))
    return qfs_txn_refuse(txn, QFS_NOT_FOUND);
  /* No transaction could find and remove all the names of a file with hard links. */
  if (qfs_key_is_in(file->key, QFS_LINK_DIR))
    return qfs_txn_refuse(txn, QFS_TOO_MANY_LINKS);
  return TRUE;
}

static gboolean is_due(QfsTxn *txn, gint64 deadline_ms) {
  return deadline_ms != 0 && qfs_expiry_is_due(deadline_ms, qfs_txn_store_ns(txn) / 1000000);
}

static gint64 due_ms_of(QfsTxn *txn, const QfsRecord *file) {
  const gint64 deadline_ms = qfs_expiry_of(file);
  return deadline_ms != 0 && txn->ops->due_ms != NULL ? txn->ops->due_ms(txn, deadline_ms)
                                                      : deadline_ms;
}

gboolean qfs_files_is_too_late(QfsTxn *txn, const QfsRequest *request) {
  for (guint i = 0; request->type == QFS_REQUEST_BATCH && i < request->batch.steps->len; i++)
    if (qfs_files_is_too_late(txn, request->batch.steps->pdata[i]))
      return TRUE;
  return request->type == QFS_REQUEST_WRITE && (request->flags.write & QFS_WRITE_TTL) &&
         is_due(txn, request->write.deadline_ms);
}

gboolean qfs_set_deadline(QfsTxn *txn, QfsRecord *record, gint64 deadline_ms) {
  if (deadline_ms == 0 && qfs_expiry_of(record) == 0)
    return TRUE;
  if (!require_expirable(txn, record))
    return FALSE;
  if (qfs_files_is_too_late(txn, txn->request))
    return qfs_txn_refuse(txn, QFS_TOO_LATE);
  g_autoptr(GBytes) encoded = deadline_ms != 0 ? qfs_expiry_encode(deadline_ms) : NULL;
  gsize len = 0;
  const void *value = encoded != NULL ? g_bytes_get_data(encoded, &len) : NULL;
  GBytes *list;
  if (qfs_xattrs_change(record->xattrs, QFS_XATTR_DEADLINE, value, len, QFS_XATTR_SET, &list) != 0)
    return qfs_txn_refuse(txn, QFS_NO_SPACE);
  qfs_set_bytes(&record->xattrs, list);
  return TRUE;
}

gboolean qfs_require_not_due(QfsTxn *txn, const QfsRecord *file) {
  if (is_due(txn, due_ms_of(txn, file)))
    return qfs_txn_refuse(txn, QFS_EXPIRED);
  return TRUE;
}

static gboolean require_due(QfsTxn *txn, const QfsRecord *file) {
  const gint64 deadline_ms = due_ms_of(txn, file);
  if (!qfs_record_exists(file))
    return qfs_txn_refuse(txn, QFS_NOT_FOUND);
  if (deadline_ms == 0 || !is_due(txn, deadline_ms))
    return qfs_txn_refuse(txn, QFS_STALE);
  return TRUE;
}

void qfs_rule_expire(QfsTxn *txn) {
  const char *key = txn->request->key;
  const QfsRecord *file;
  g_autoptr(GPtrArray) ancestors = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  if (!qfs_txn_get(txn, key, &file) || !require_due(txn, file) ||
      !qfs_read_ancestors(txn, key, ancestors))
    return;
  /* The tombstone directly follows the expired version. With the clock's timestamp, it would also
   * supersede a renewal in another store that `quorumfs copy` has yet to deliver. */
  const guint64 timestamp = MIN(file->timestamp, G_MAXUINT64 - 1) + 1;
  QfsRecord *tombstone = qfs_txn_put(txn, file, qfs_tombstone(txn, key, timestamp));
  qfs_author_set(tombstone, (QfsAuthor){.kind = QFS_AUTHOR_EXPIRY});
  txn->skips_trash = TRUE;
  qfs_txn_add_event(txn, QFS_CHANGE_DELETE, tombstone, NULL);
  txn->events[0].is_expiry = TRUE;
  txn->events[0].directories = g_steal_pointer(&ancestors);
  qfs_txn_answer(txn, tombstone, file);
}
