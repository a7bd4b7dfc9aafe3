/* remove.c - handles REMOVE requests, which write a tombstone for unlink(2), rmdir(2) and
 * `quorumfs delete`, and KEEP requests, which preserve an open file that another host has
 * removed. */
#include "cluster/rules/rules.h"

static gboolean require_removable(QfsTxn *txn, const QfsRecord *entry) {
  const QfsRemoveFlags flags = txn->request->flags.remove;
  if (!qfs_record_exists(entry))
    return !(flags & (QFS_REMOVE_MUST_EXIST | QFS_REMOVE_DIRECTORY)) ||
           qfs_txn_refuse(txn, QFS_NOT_FOUND);
  if (!qfs_is_directory(entry))
    return !(flags & QFS_REMOVE_DIRECTORY) || qfs_txn_refuse(txn, QFS_NOT_DIRECTORY);
  if (flags & QFS_REMOVE_NON_DIRECTORY)
    return qfs_txn_refuse(txn, QFS_IS_DIRECTORY);
  return qfs_require_empty(txn, entry);
}

/* Chooses the timestamp of a tombstone. A tombstone wins over a version with an equal timestamp,
 * so even a version with the maximum timestamp can be removed. */
static gboolean choose_tombstone_timestamp(QfsTxn *txn, guint64 stored, guint64 *out) {
  const gboolean is_given = (txn->request->flags.remove & QFS_REMOVE_TIMESTAMP) != 0;
  *out = is_given ? txn->request->remove.timestamp : G_MAXUINT64;
  return is_given || stored == G_MAXUINT64 || qfs_choose_timestamp(txn, stored, out);
}

/* Returns a tombstone for `entry`. It preserves the number and the floor (deletion timestamp) of
 * the last directory with this name, so that keys deleted in that directory stay deleted. */
static QfsRecord *tombstone_over(QfsTxn *txn, const QfsRecord *entry, guint64 timestamp) {
  QfsRecord *tombstone = qfs_tombstone(txn, txn->request->key, timestamp);
  if (entry != NULL && (qfs_is_directory(entry) || !qfs_record_exists(entry))) {
    tombstone->number = entry->number;
    tombstone->digest = entry->digest;
  }
  return tombstone;
}

/* Removes a name in the simple case where only a tombstone has to be written. */
static void remove_entry(QfsTxn *txn, const QfsName *name) {
  const QfsRecord *entry = name->entry;
  guint64 timestamp;
  if (!choose_tombstone_timestamp(txn, qfs_name_timestamp(name), &timestamp))
    return;
  const gboolean is_repeated =
      entry != NULL && !qfs_record_exists(entry) && entry->timestamp == timestamp;
  QfsRecord *tombstone =
      is_repeated ? qfs_record_ref(entry) : tombstone_over(txn, entry, timestamp);
  if (qfs_put_if_newer(txn, entry, tombstone))
    qfs_add_event(txn, QFS_CHANGE_DELETE, tombstone, NULL);
}

/* Removes a name and also updates the record of the file that the name refers to. This is needed
 * if the name is a hard link, or if the file must be preserved under the key request->keep. */
static void remove_name_of_file(QfsTxn *txn, const QfsName *name) {
  const guint64 stored = qfs_name_timestamp(name);
  guint64 name_timestamp;
  if (!choose_tombstone_timestamp(txn, stored, &name_timestamp))
    return;
  if (name_timestamp < stored) {
    qfs_superseded(txn, name->file, stored);
    return;
  }
  guint64 file_timestamp = name_timestamp;
  const gboolean is_from_clock =
      !(txn->request->flags.remove & QFS_REMOVE_TIMESTAMP) && name_timestamp > stored;
  if (!is_from_clock && qfs_file_survives_unlink(txn, name) &&
      !qfs_choose_timestamp(txn, stored, &file_timestamp))
    return;
  const QfsRecord *tombstone =
      qfs_txn_put(txn, name->entry, qfs_tombstone(txn, name->key, name_timestamp));
  const QfsRecord *left = qfs_name_drop(txn, name, file_timestamp);
  qfs_add_event(txn, QFS_CHANGE_DELETE, tombstone, NULL);
  qfs_txn_answer(txn, left != NULL ? left : tombstone, name->file);
}

/* Checks the permission to remove a name. The check is skipped if the parent directory has only
 * been reserved (QFS_REMOVE_RESERVE), because a directory has no permissions until it is
 * created. */
static gboolean require_permission_to_remove(QfsTxn *txn, const QfsName *name) {
  if ((txn->request->flags.remove & QFS_REMOVE_IN_RESERVED) && !qfs_record_exists(name->entry)) {
    const QfsRecord *directory;
    if (!txn->ops->directory(txn, qfs_key_dir(name->key), QFS_HOLD_NOTHING, &directory))
      return FALSE;
    if (directory == NULL)
      return TRUE;
  }
  return qfs_require_permission(txn, name);
}

/* Reserves the number that a future directory with this name will get (QFS_REMOVE_RESERVE).
 * Reserving needs the same permission as deleting the name. */
static void reserve_directory(QfsTxn *txn, const QfsName *name) {
  const QfsRecord *entry = name->entry;
  guint64 number = entry != NULL ? entry->number : 0;
  if (qfs_record_exists(entry)) {
    qfs_txn_answer(txn, entry, NULL);
    return;
  }
  if (!require_permission_to_remove(txn, name) || (number == 0 && !qfs_choose_number(txn, &number)))
    return;
  /* This tombstone only records the reserved directory number and deletes nothing. It gets a
   * fresh ctime so that garbage collection does not remove it before the tombstones that are
   * about to be written inside the reserved directory. */
  QfsRecord *tombstone = tombstone_over(txn, entry, qfs_name_timestamp(name));
  tombstone->number = number;
  tombstone->digest = qfs_floor_of(entry);
  if (entry != NULL)
    tombstone->attr.ctime_ns = MAX(tombstone->attr.ctime_ns, entry->attr.ctime_ns + 1);
  qfs_txn_answer(txn, qfs_txn_put(txn, entry, tombstone), entry);
}

static void decide_removal(QfsTxn *txn) {
  const QfsRemoveFlags flags = txn->request->flags.remove;
  QfsName name;
  if (!qfs_name_read(txn, &name))
    return;
  if (flags & QFS_REMOVE_RESERVE) {
    reserve_directory(txn, &name);
    return;
  }
  const QfsRecord *stored = qfs_name_dangles(&name) ? name.entry : name.file;
  if (!qfs_require_not_due(txn, name.entry) || !require_permission_to_remove(txn, &name) ||
      !require_removable(txn, name.entry) ||
      ((flags & QFS_REMOVE_IF_TIMESTAMP) &&
       !qfs_require_timestamp(txn, stored, txn->request->remove.if_timestamp)))
    return;
  txn->is_durable = (flags & QFS_REMOVE_DURABLE) != 0;
  if (stored != name.entry || qfs_file_survives_unlink(txn, &name))
    remove_name_of_file(txn, &name);
  else
    remove_entry(txn, &name);
}

void qfs_rule_remove(QfsTxn *txn) {
  decide_removal(txn);
  if (txn->request->flags.remove & QFS_REMOVE_DRY_RUN)
    qfs_txn_discard_changes(txn);
}

/* Restores a file under an internal key after another host removed it without knowing that this
 * host has it open. */
void qfs_rule_keep(QfsTxn *txn) {
  const QfsRequest *request = txn->request;
  const QfsRecord *kept;
  if (!qfs_txn_get(txn, request->key, &kept))
    return;
  if (!qfs_record_exists(kept)) {
    QfsRecord *file =
        qfs_next_version(txn, request->keep.last, request->key, request->keep.last->timestamp);
    file->attr.nlink = 0;
    kept = qfs_txn_put(txn, kept, file);
  }
  qfs_txn_answer(txn, kept, NULL);
}
