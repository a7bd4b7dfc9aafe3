/* links.c - resolves names to files, and contains the rules that create hard links.
 *
 * A file with one name is stored in the record at that name. When the file gets a second name,
 * it moves to its own key, "/link/NUMBER", and each name becomes a record of kind LINK. A name
 * and the file's link count always change in the same transaction.
 */
#include "cluster/rules/rules.h"
#include "storage/record/author.h"

#include <string.h>

gboolean qfs_names_follow(QfsTxn *txn, QfsName *a, QfsName *b) {
  QfsName *links[2];
  guint n = 0;
  if (qfs_record_is_link(a->entry))
    links[n++] = a;
  if (b != NULL && qfs_record_is_link(b->entry))
    links[n++] = b;
  if (n == 0)
    return TRUE;
  g_autofree char *first = qfs_record_link_target(links[0]->entry);
  g_autofree char *second = n > 1 ? qfs_record_link_target(links[1]->entry) : NULL;
  const char *const keys[] = {first, second};
  const QfsRecord *files[2];
  if (!txn->ops->get(txn, keys, n, files))
    return FALSE;
  for (guint i = 0; i < n; i++)
    links[i]->file = files[i];
  return TRUE;
}

gboolean qfs_name_read(QfsTxn *txn, QfsName *out) {
  const QfsRecord *entry;
  if (!qfs_txn_get(txn, txn->request->key, &entry))
    return FALSE;
  *out = (QfsName){txn->request->key, entry, entry};
  if (!qfs_require_expected_directories(txn, out))
    return FALSE;
  return !qfs_record_is_link(entry) || qfs_names_follow(txn, out, NULL);
}

gboolean qfs_names_read(QfsTxn *txn, QfsName *out_from, QfsName *out_to) {
  const char *const keys[] = {txn->request->key, qfs_request_key2(txn->request)};
  const QfsRecord *entries[2];
  if (!txn->ops->get(txn, keys, 2, entries))
    return FALSE;
  *out_from = (QfsName){keys[0], entries[0], entries[0]};
  *out_to = (QfsName){keys[1], entries[1], entries[1]};
  return qfs_require_expected_directories(txn, out_from) &&
         qfs_require_expected_directories(txn, out_to);
}

gboolean qfs_name_dangles(const QfsName *name) {
  return qfs_record_is_link(name->entry) && !qfs_record_exists(name->file);
}

guint64 qfs_name_timestamp(const QfsName *name) {
  const guint64 entry_timestamp = name->entry != NULL ? name->entry->timestamp : 0;
  return qfs_record_exists(name->file) ? MAX(entry_timestamp, name->file->timestamp)
                                       : entry_timestamp;
}

static gboolean has_other_names(const QfsName *name) {
  return name->file != name->entry && name->file->attr.nlink > 1;
}

static gboolean is_kept(const QfsTxn *txn, const QfsName *name) {
  const QfsRemovalArgs removal = qfs_request_removal(txn->request);
  return removal.keep != NULL && qfs_is_expected_file(removal.keep_number, name->file) &&
         !qfs_is_directory(name->file);
}

gboolean qfs_file_survives_unlink(const QfsTxn *txn, const QfsName *name) {
  return qfs_record_exists(name->file) && (has_other_names(name) || is_kept(txn, name));
}

const QfsRecord *qfs_name_drop(QfsTxn *txn, const QfsName *name, guint64 timestamp) {
  const QfsRecord *file = name->file;
  QfsRecord *next = NULL;
  if (!qfs_record_exists(file))
    return NULL;
  if (has_other_names(name)) {
    next = qfs_txn_put(txn, file, qfs_next_version(txn, file, file->key, timestamp));
    next->attr.nlink--;
    return next;
  }
  if (is_kept(txn, name)) {
    next = qfs_txn_put(
        txn, NULL, qfs_next_version(txn, file, qfs_request_removal(txn->request).keep, timestamp));
    next->attr.nlink = 0;
  }
  if (file != name->entry)
    qfs_txn_put(txn, file, qfs_tombstone(txn, file->key, timestamp));
  return next;
}

gboolean qfs_name_drop_imported(QfsTxn *txn, const QfsName *name) {
  if (!qfs_record_exists(name->file))
    return TRUE;
  const gboolean stays = has_other_names(name);
  if (stays && name->file->timestamp == G_MAXUINT64)
    return qfs_txn_refuse(txn, QFS_OVERFLOW);
  qfs_name_drop(txn, name, name->file->timestamp + (stays ? 1 : 0));
  if (stays)
    qfs_author_keep(txn->writes[txn->n_writes - 1].record, name->file);
  return TRUE;
}

/* ---- Creating hard links ---- */

/* Checks that `file` may get one more name. */
static gboolean require_another_name(QfsTxn *txn, const QfsRecord *file) {
  if (qfs_expiry_of(file) != 0)
    return qfs_txn_refuse(txn, QFS_TOO_MANY_LINKS);
  return file->attr.nlink < QFS_LINKS_MAX || qfs_txn_refuse(txn, QFS_TOO_MANY_LINKS);
}

static gboolean read_linkable(QfsTxn *txn, QfsName *from, QfsName *to) {
  if (strcmp(txn->request->key, txn->request->link.key2) == 0)
    return qfs_txn_refuse(txn, QFS_EXISTS);
  if (!qfs_names_read(txn, from, to))
    return FALSE;
  if (!qfs_is_expected_file(txn->request->link.expected_number, from->entry))
    return qfs_txn_refuse(txn, QFS_STALE);
  if (!qfs_record_exists(from->entry) || qfs_key_is_nameless(from->key))
    return qfs_txn_refuse(txn, QFS_NOT_FOUND);
  if (qfs_is_directory(from->entry))
    return qfs_txn_refuse(txn, QFS_IS_DIRECTORY);
  if (qfs_record_exists(to->entry))
    return qfs_txn_refuse(txn, QFS_EXISTS);
  if (!qfs_names_follow(txn, from, NULL))
    return FALSE;
  if (qfs_name_dangles(from))
    return qfs_txn_refuse(txn, QFS_IO);
  return require_another_name(txn, from->file);
}

/* Adds `to` as a hard link to the file of `from`. `file_timestamp` is the timestamp for the
 * file's next version, and `name_timestamp` is the timestamp for the new name. */
static void add_name(QfsTxn *txn, const QfsName *from, const QfsName *to, guint64 file_timestamp,
                     guint64 name_timestamp) {
  QfsRecord *file;
  if (qfs_key_is_in(from->file->key, QFS_LINK_DIR)) {
    file = qfs_txn_put(txn, from->file,
                       qfs_next_version(txn, from->file, from->file->key, file_timestamp));
    file->attr.nlink++;
  } else {
    g_autofree char *own = qfs_link_key(from->file->number);
    file = qfs_txn_put(txn, NULL, qfs_next_version(txn, from->file, own, file_timestamp));
    file->attr.nlink = 2;
    qfs_txn_put(txn, from->entry, qfs_record_new_link(from->key, file, file_timestamp));
  }
  const QfsRecord *link =
      qfs_txn_put(txn, to->entry, qfs_record_new_link(to->key, file, name_timestamp));
  qfs_add_event(txn, QFS_CHANGE_LINK, link, from->key);
  qfs_txn_answer(txn, file, qfs_record_exists(to->file) ? to->file : NULL);
}

void qfs_rule_link(QfsTxn *txn) {
  QfsName from, to;
  guint64 timestamp;
  if (!read_linkable(txn, &from, &to) || !qfs_require_parent(txn, to.key) ||
      !qfs_require_permission(txn, &to) ||
      !qfs_choose_timestamp(txn, MAX(qfs_name_timestamp(&from), qfs_name_timestamp(&to)),
                            &timestamp))
    return;
  add_name(txn, &from, &to, timestamp, timestamp);
}

static gboolean read_importable(QfsTxn *txn, QfsName *from, QfsName *to) {
  const QfsRecord *version = txn->request->link.imported;
  if (strcmp(txn->request->key, txn->request->link.key2) == 0)
    return qfs_txn_refuse(txn, QFS_EXISTS);
  if (!qfs_names_read(txn, from, to))
    return FALSE;
  if (!qfs_record_exists(from->entry) || qfs_is_directory(from->entry) ||
      from->entry->number != version->number)
    return qfs_txn_refuse(txn, QFS_STALE);
  if (qfs_is_directory(to->entry) || (to->entry != NULL && to->entry->number == version->number))
    return qfs_superseded(txn, to->entry, to->entry->timestamp);
  if (!qfs_names_follow(txn, from, to))
    return FALSE;
  if (qfs_name_dangles(from))
    return qfs_txn_refuse(txn, QFS_IO);
  if (to->entry != NULL && version->timestamp <= qfs_name_timestamp(to))
    return qfs_superseded(txn, to->entry, qfs_name_timestamp(to));
  return require_another_name(txn, from->file);
}

/* Imports a hard link from another store. The records written here supersede the stored ones
 * without needing a new timestamp. At equal timestamps a LINK record wins over a file, and a
 * higher link count wins over a lower one. */
void qfs_rule_import_link(QfsTxn *txn) {
  QfsName from, to;
  g_autoptr(GPtrArray) ancestors = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  if (!read_importable(txn, &from, &to) || !qfs_require_parent(txn, to.key) ||
      !qfs_read_ancestors(txn, to.key, ancestors) ||
      !qfs_read_ancestors(txn, from.key, ancestors) || !qfs_name_drop_imported(txn, &to))
    return;
  add_name(txn, &from, &to, from.file->timestamp, txn->request->link.imported->timestamp);
  qfs_author_set(txn->writes[txn->n_writes - 1].record, qfs_author_of(from.file));
  txn->events[0].directories = txn->n_events > 0 ? g_steal_pointer(&ancestors) : NULL;
}
