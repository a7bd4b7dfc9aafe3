/* replaced.c - puts the files that a recovered transaction deletes into the trash.
 *
 * Suppose that the power fails during "mv new old", and the recovery completes the rename. The user
 * must still be able to get the former "old" back from the trash.
 *
 * A transaction's trash entries are stored before its intent, but are not flushed. A power failure
 * may therefore keep the intent, on a node that never had the entries, and lose them. The entries are
 * then made again from the versions that the transaction is about to replace. Like all historical
 * versions, they reach each node before the transaction's records.
 *
 * The puts of a BATCH get their entries in the same way. These are replaced values, which `undelete`
 * does not bring back.
 */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/recovery/recovery_private.h"
#include "cluster/embedded/replication/history_state.h"
#include "cluster/embedded/replication/trash.h"
#include "cluster/kv.h"
#include "cluster/trash_policy.h"
#include "storage/record/expiry.h"

/* Each record of a transaction stores at most a trash entry and a version for the snapshots. */
#define ENTRIES_SPAN (2 * QFS_TXN_WRITES_MAX)
/* The longer span of a BATCH may include the entries of earlier transactions. */
#define BATCH_ENTRIES_SPAN (2 * QFS_BATCH_KEYS_MAX)

void qfs_recovery_note_replaced(QfsRecovery *r, QfsRecord *record, QfsRecord *stored) {
  GPtrArray *versions = g_hash_table_lookup(r->replaced, record->key);
  if (versions == NULL) {
    versions = qfs_records_new();
    g_hash_table_insert(r->replaced, g_strdup(record->key), versions);
  }
  QfsRecord *const known[] = {record, stored, g_hash_table_lookup(r->records, record->key)};
  for (guint i = 0; i < G_N_ELEMENTS(known); i++)
    if (known[i] != NULL)
      g_ptr_array_add(versions, qfs_record_ref(known[i]));
}

/* Returns the newest known version before `record`, or NULL if there is none or `record` has
 * already been applied. */
static QfsRecord *base_of(const QfsRecovery *r, const QfsRecord *record) {
  GPtrArray *versions = g_hash_table_lookup(r->replaced, record->key);
  QfsRecord *base = NULL;
  if (versions == NULL || !g_ptr_array_find(versions, record, NULL))
    return NULL;
  for (guint i = 0; i < versions->len; i++)
    if (qfs_record_compare(versions->pdata[i], record) < 0 &&
        qfs_record_compare(versions->pdata[i], base) > 0)
      base = versions->pdata[i];
  return base;
}

/* Returns TRUE if the trash entry for the version that `record` replaces has survived. The record's
 * `birth` is the sequence number of its intent, and the trash entries have the numbers directly
 * before that. The scans do not show durable entries, so an entry that old is assumed to exist. */
static gboolean has_entry(const QfsRecovery *r, const QfsTxnWrite *write) {
  const QfsRecord *record = write->record;
  for (guint back = 0; back <= BATCH_ENTRIES_SPAN && back < record->birth; back++) {
    g_autofree char *key = qfs_history_key(record->key, record->birth - back);
    const QfsRecord *found = g_hash_table_lookup(r->records, key);
    if (qfs_record_is_in_trash(found) &&
        (back <= ENTRIES_SPAN || found->timestamp >= write->base->timestamp))
      return TRUE;
  }
  return record->birth - 1 <= r->from;
}

static void keep(QfsRecovery *r, const QfsTxnWrite *write) {
  g_autoptr(QfsRecord) entry = qfs_record_copy(write->base);
  g_free(entry->key);
  entry->key = qfs_history_key(write->record->key, write->record->birth);
  if (write->is_put)
    qfs_trash_entry_mark_replaced(entry, write->record, write->record->attr.ctime_ns);
  else
    qfs_trash_entry_mark(entry, write->record, 0, write->record->attr.ctime_ns);
  /* After a degraded start, the version may come from an out-of-sync node, and its chunks may have
   * been collected. The trash then only records that the file was lost. */
  const gboolean is_intact =
      !qfs_record_is_lost(entry) && (!r->is_degraded || qfs_object_is_none(entry->object));
  g_autoptr(QfsRecord) row = is_intact ? qfs_record_ref(entry) : qfs_history_loss_new(entry);
  if (!is_intact)
    row->birth = write->record->birth;
  if (is_intact || qfs_trash_entry_leaves_loss(entry, write->record->key))
    qfs_recovery_take_record(r, row);
}

/* Returns TRUE if `write` is a put. An intent does not say so, and like a rename over a file, a put gives
 * the name another file number. But it keeps the birth time, and takes its number from no other name. */
static gboolean is_put(const QfsTxnWrite *writes, guint n, const QfsTxnWrite *write) {
  const QfsRecord *base = write->base, *record = write->record;
  if (!qfs_record_exists(base) || base->kind != QFS_KIND_VALUE || record->kind != QFS_KIND_VALUE ||
      record->attr.btime_ns != base->attr.btime_ns ||
      record->attr.mtime_ns != record->attr.ctime_ns)
    return FALSE;
  for (guint i = 0; i < n; i++)
    if (qfs_record_exists(writes[i].base) && writes[i].base->number == record->number)
      return FALSE;
  return TRUE;
}

static gboolean needs_entry(const QfsTxnWrite *writes, guint n, guint i) {
  const QfsRecord *base = writes[i].base;
  return writes[i].is_put ? base->attr.size > 0 && base->digest != writes[i].record->digest
                          : qfs_writes_delete_file(writes, n, i);
}

static void keep_deleted_by(QfsRecovery *r, const GPtrArray *records) {
  g_autofree QfsTxnWrite *writes = g_new0(QfsTxnWrite, records->len);
  guint n = 0;
  for (guint i = 0; i < records->len; i++) {
    QfsRecord *record = records->pdata[i];
    if (record->key[0] != '/' || qfs_key_is_in(record->key, QFS_LINK_DIR))
      writes[n++] = (QfsTxnWrite){.base = base_of(r, record), .record = record};
  }
  for (guint i = 0; i < n; i++)
    writes[i].is_put = is_put(writes, n, &writes[i]);
  /* A file with an expiry time gets no entry. It may have been deleted because it expired, and
   * expired files do not go to the trash. */
  for (guint i = 0; i < n; i++)
    if (needs_entry(writes, n, i) && qfs_expiry_of(writes[i].base) == 0 &&
        !has_entry(r, &writes[i]))
      keep(r, &writes[i]);
}

void qfs_recovery_keep_deleted(QfsCoordinator *c) {
  if (!c->config.has_history || c->config.history_s == 0)
    return;
  GHashTableIter iter;
  const QfsFoundIntent *found;
  g_hash_table_iter_init(&iter, c->recovery->intents);
  while (g_hash_table_iter_next(&iter, NULL, (gpointer *)&found))
    keep_deleted_by(c->recovery, found->records);
}
