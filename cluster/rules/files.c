/* files.c - dispatches each request to its rule (the function that decides the request's
 * outcome), gives the new versions their author, and contains the rule for GET. */
#include "cluster/rules/rules.h"
#include "storage/record/author.h"

static void rule_get(QfsTxn *txn) {
  QfsName name;
  if (txn->request->snapshot != 0 && !txn->ops->has_history) {
    qfs_txn_refuse(txn, QFS_UNSUPPORTED);
    return;
  }
  if (txn->request->key != NULL ? !qfs_name_read(txn, &name)
                                : !txn->ops->numbered(txn, txn->request->get.number, &name.file))
    return;
  qfs_txn_answer(txn, name.file, NULL);
  if (!qfs_record_exists(name.file))
    qfs_txn_refuse(txn, QFS_NOT_FOUND);
}

/* Returns TRUE if the write only maintains its file, which then keeps its author. Another author must
 * also not decide the order of two versions, as it would if their timestamps and attributes were equal. */
static gboolean keeps_author(const QfsRequest *request, const QfsTxnWrite *write) {
  const QfsRecord *base = write->base, *record = write->record;
  const gboolean keeps_timestamp = base != NULL && base->timestamp == record->timestamp;
  if (request->author.kind == QFS_AUTHOR_UNKNOWN)
    return keeps_timestamp || request->type == QFS_REQUEST_SETATTR;
  return qfs_is_atime_update(request) ||
         (keeps_timestamp && base->digest == record->digest &&
          memcmp(&base->attr, &record->attr, sizeof base->attr) == 0);
}

static void set_authors(QfsTxn *txn) {
  for (guint i = 0; i < txn->n_writes; i++) {
    const QfsTxnWrite *write = &txn->writes[i];
    if (keeps_author(txn->request, write))
      qfs_author_keep(write->record, write->base);
    else
      qfs_author_set(write->record, txn->request->author);
  }
}

void qfs_files_decide(QfsTxn *txn) {
  static void (*const rules[])(QfsTxn *) = {
      [QFS_REQUEST_GET] = rule_get,           [QFS_REQUEST_WRITE] = qfs_rule_write,
      [QFS_REQUEST_CREATE] = qfs_rule_create, [QFS_REQUEST_SETATTR] = qfs_rule_setattr,
      [QFS_REQUEST_REMOVE] = qfs_rule_remove, [QFS_REQUEST_RENAME] = qfs_rule_rename,
      [QFS_REQUEST_LINK] = qfs_rule_link,     [QFS_REQUEST_KEEP] = qfs_rule_keep,
      [QFS_REQUEST_BATCH] = qfs_rule_batch,
  };
  const QfsRequestType type = txn->request->type;
  g_assert(type < G_N_ELEMENTS(rules) && rules[type] != NULL);
  if (type == QFS_REQUEST_WRITE && (txn->request->flags.write & QFS_WRITE_IMPORT))
    qfs_rule_import(txn);
  else if (type == QFS_REQUEST_LINK && (txn->request->flags.link & QFS_LINK_IMPORT))
    qfs_rule_import_link(txn);
  else if (type == QFS_REQUEST_REMOVE && (txn->request->flags.remove & QFS_REMOVE_EXPIRED))
    qfs_rule_expire(txn);
  else {
    rules[type](txn);
    set_authors(txn); /* The three rules above choose other authors than the requester. */
  }
}
