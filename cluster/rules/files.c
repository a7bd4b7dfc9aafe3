/* files.c - dispatches each request to its rule (the function that decides the request's
 * outcome), and contains the rule for GET. */
#include "cluster/rules/rules.h"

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
  else
    rules[type](txn);
}
