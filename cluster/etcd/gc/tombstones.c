/* tombstones.c - scans the tombstones in etcd and deletes the expired ones in batches. */
#include "cluster/etcd/gc/tombstones.h"
#include "storage/broken.h"

void etcd_tombstones_begin(EtcdTombstones *tombstones, gint64 before_ns) {
  tombstones->before_ns = before_ns;
  tombstones->has_removed = tombstones->has_failed = FALSE;
  g_clear_pointer(&tombstones->batch, etcd_txn_free);
  etcd_scan_begin(&tombstones->scan, ETCD_TOMBSTONES, FALSE);
}

void etcd_tombstones_clear(EtcdTombstones *tombstones) {
  etcd_scan_end(&tombstones->scan);
  etcd_txn_free(tombstones->batch);
  etcd_drop(&tombstones->future);
}

static EtcdTxn *add_removal(EtcdTxn *txn, const EtcdRow *row) {
  txn = txn != NULL ? txn : etcd_txn_new();
  etcd_if_revision(txn, ETCD_REVISION_IS, row->key, NULL, row->revision);
  etcd_delete(txn->then, row->key, NULL);
  return txn;
}

/* Builds the transaction that deletes a directory's tombstone if the directory contains no
 * tombstones. It is not batched with other deletions, because that condition often fails. */
static EtcdTxn *removal_of_directory(const EtcdRow *row, guint64 number) {
  g_autofree char *dir = qfs_dir_text(number);
  const EtcdKey table = etcd_directory_table(ETCD_TOMBSTONES, dir);
  EtcdTxn *txn = add_removal(NULL, row);
  if (!BROKEN(etcd_directory_tombstone_early))
    etcd_if_revision(txn, ETCD_REVISION_IS, table.text, etcd_end_of(table.text).text, 0);
  return txn;
}

/* Returns the next transaction that deletes expired tombstones, or NULL if none is ready. */
static EtcdTxn *next_removal(EtcdTombstones *tombstones, EtcdIo *io) {
  for (const EtcdRow *row; (row = etcd_scan_next(&tombstones->scan, io)) != NULL;) {
    g_autoptr(QfsRecord) tombstone = etcd_record_decode("", row->value, NULL, 0, NULL);
    if (tombstone == NULL || tombstone->attr.ctime_ns >= tombstones->before_ns)
      continue;
    if (tombstone->number != 0)
      return removal_of_directory(row, tombstone->number);
    tombstones->batch = add_removal(tombstones->batch, row);
    if (tombstones->batch->then->len == ETCD_COMMIT_OPS_MAX)
      break;
  }
  return g_steal_pointer(&tombstones->batch);
}

static void count_outcome(EtcdTombstones *tombstones) {
  const gboolean succeeded = tombstones->future->reply.succeeded;
  tombstones->removed += succeeded ? tombstones->in_future : 0;
  tombstones->has_removed |= succeeded;
  tombstones->has_failed |= !succeeded;
  etcd_drop(&tombstones->future);
}

gboolean etcd_tombstones_step(EtcdTombstones *tombstones, EtcdCommits *commits) {
  if (tombstones->future != NULL && !tombstones->future->is_done)
    return FALSE;
  if (tombstones->future != NULL)
    count_outcome(tombstones);
  if (!etcd_session_may_write(commits->session))
    return commits->session->full_us != 0;
  EtcdTxn *txn = next_removal(tombstones, commits->session->mirror->io);
  if (txn != NULL) {
    tombstones->in_future = txn->then->len;
    tombstones->future = etcd_commit_detach(etcd_commit_send(commits, txn, NULL));
  } else if (tombstones->scan.table == NULL && tombstones->has_removed && tombstones->has_failed) {
    /* Scan again. A directory's tombstone cannot be deleted while there are tombstones inside
     * the directory, and this scan may have removed those. */
    etcd_tombstones_begin(tombstones, tombstones->before_ns);
  }
  return tombstones->scan.table == NULL && tombstones->future == NULL;
}
