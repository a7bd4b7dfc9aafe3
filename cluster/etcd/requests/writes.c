/* writes.c - translates the records that a file operation writes into etcd puts and deletes (see
 * schema.h). */
#include "cluster/etcd/protocol/codec.h"
#include "cluster/etcd/requests/transaction.h"
#include "storage/record/expiry.h"

static gboolean is_file(const QfsRecord *record) {
  return qfs_record_exists(record) && !qfs_record_is_link(record);
}

static gboolean is_same_file(const QfsRecord *a, const QfsRecord *b) {
  return is_file(a) && is_file(b) && a->number == b->number;
}

/* Writes a record as a directory entry or as a tombstone. A deleted internal key gets no
 * tombstone, because no later request can refer to it. */
static void write_record(GArray *ops, const QfsRecord *base, const QfsRecord *record) {
  const gboolean exists = qfs_record_exists(record);
  const EtcdKey entry = etcd_file_key(ETCD_ENTRIES, record->key);
  const EtcdKey tombstone = etcd_file_key(ETCD_TOMBSTONES, record->key);
  if (exists || record->key[0] != '/')
    etcd_put(ops, exists ? entry.text : tombstone.text, etcd_record_encode(record));
  if (base != NULL && qfs_record_exists(base) != exists)
    etcd_delete(ops, exists ? tombstone.text : entry.text, NULL);
}

/* Updates the etcd key that holds a record's inline data separately from the record. A write
 * that replaces the whole value rewrites this key even if the data is unchanged, because other
 * hosts take the old data from the key's watch event. */
static void write_tail(GArray *ops, const QfsRecord *base, const QfsRecord *record,
                       gboolean replaces) {
  const EtcdKey key = etcd_file_key(ETCD_TAILS, record->key);
  if (!replaces && is_same_file(base, record) && g_bytes_equal(base->tail, record->tail))
    return;
  if (etcd_has_separate_tail(record))
    etcd_put(ops, key.text, g_bytes_ref(record->tail));
  else if (etcd_has_separate_tail(base))
    etcd_delete(ops, key.text, NULL);
}

static void write_place(GArray *ops, const QfsRecord *record) {
  GByteArray *out = g_byte_array_new();
  etcd_write_text(out, record->key);
  etcd_put(ops, etcd_key(ETCD_PLACES, record->number).text, etcd_seal(out));
  if (qfs_key_is_in(record->key, QFS_ORPHAN_DIR))
    etcd_put(ops, etcd_key(ETCD_GARBAGE_ORPHANS, record->number).text, qfs_bytes_none());
}

static void write_deadline(GArray *ops, const QfsRecord *base, const QfsRecord *record) {
  if (qfs_expiry_of(base) == qfs_expiry_of(record))
    return;
  g_autoptr(QfsRecord) before = qfs_expiry_entry(base), after = qfs_expiry_entry(record);
  if (before != NULL)
    etcd_delete(ops, etcd_join(ETCD_DEADLINES, qfs_key_name(before->key)).text, NULL);
  if (after != NULL)
    etcd_put(ops, etcd_join(ETCD_DEADLINES, qfs_key_name(after->key)).text, qfs_bytes_none());
}

/* Returns the new version of `file` that the transaction writes under any key, or NULL if the
 * transaction deletes the file. */
static const QfsRecord *next_of(const QfsTxn *decision, const QfsRecord *file) {
  for (guint i = 0; i < decision->n_writes; i++)
    if (is_same_file(decision->writes[i].record, file))
      return decision->writes[i].record;
  return NULL;
}

void etcd_add_writes(const QfsTxn *decision, EtcdTxn *txn) {
  gboolean moves_directory = FALSE;
  for (guint i = 0; i < decision->n_writes; i++) {
    const QfsRecord *base = decision->writes[i].base, *record = decision->writes[i].record;
    const QfsRecord *next = next_of(decision, base);
    write_record(txn->then, base, record);
    write_deadline(txn->then, base, record);
    write_tail(txn->then, base, record, qfs_is_replacing_write(decision->request));
    if (is_file(record) && !is_same_file(base, record))
      write_place(txn->then, record);
    if (is_file(base) && next == NULL)
      etcd_delete(txn->then, etcd_key(ETCD_PLACES, base->number).text, NULL);
    if (qfs_txn_drops_object(decision, i))
      etcd_put(txn->then, etcd_object_key(ETCD_GARBAGE_OBJECTS, base->object).text,
               qfs_bytes_none());
    moves_directory |= next != NULL && next->kind == QFS_KIND_DIRECTORY &&
                       qfs_key_dir(next->key) != qfs_key_dir(base->key);
  }
  if (moves_directory)
    etcd_put(txn->then, ETCD_MOVES, qfs_bytes_none());
}
