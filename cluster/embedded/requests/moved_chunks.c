/* moved_chunks.c - flushes the chunks of a value before the value moves to another key.
 *
 * Chunks are stored on the replicas of the key under which their value was created, called the
 * home key. A record is stored on the replicas of its own key. Under the home key, a node that
 * has a record also has all of the record's chunk rows that are not yet durable
 * (write.c). Under another key, the record's replicas may have none of the chunks, so
 * a power failure could leave the record without its data.
 *
 * The chunks of a record outside its home key must therefore be on stable storage on a write
 * quorum before any node receives the record. This file flushes them before a record leaves its
 * home key, and before chunks that were uploaded in advance under the name of a hard link are
 * published under the linked file's key. Later writes request a flush themselves
 * (write_chunks.c, recovery/scan.c), except small ones. Those send extra copies to the replicas of the
 * record, whose key then acts as a home key until they are durable.
 *
 * The intent (stored decision) of a multi-key transaction goes to the replicas of all of its
 * keys. Every record in an intent therefore counts as leaving its home key, even a record whose
 * key does not change.
 */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/key.h"
#include "cluster/embedded/replication/object.h"
#include "cluster/embedded/requests/requests.h"
#include "cluster/embedded/requests/transaction.h"
#include "cluster/kv.h"

gboolean qfs_record_is_moved(const QfsRecord *record) {
  return !qfs_object_is_none(record->object) &&
         record->object.placement != qfs_key_hash(record->key);
}

static gboolean begin_sync(QfsQuorumTxn *t, const char *key, guint64 seq) {
  t->synced = seq;
  qfs_quorum_txn_flush(t, key);
  return FALSE;
}

static gboolean leaves_home_unsynced(const QfsQuorumTxn *t, const QfsRecord *base) {
  if (base == NULL || qfs_object_is_none(base->object) ||
      base->seq <= MAX(t->c->durable_mark, t->synced))
    return FALSE;
  const gboolean may_have_extra_copies = t->c->chunks->extra_copies_seq > t->c->durable_mark;
  if (qfs_record_is_moved(base) && !may_have_extra_copies)
    return FALSE;
  return qfs_txn_owner_of(&t->txn, base->object) != NULL;
}

gboolean qfs_chunks_require_durable(QfsQuorumTxn *t) {
  const QfsTxn *txn = &t->txn;
  if (txn->n_writes == 1) {
    const gboolean is_staged =
        txn->request->type == QFS_REQUEST_WRITE && (txn->request->flags.write & QFS_WRITE_STAGED);
    if (!is_staged || t->synced > 0 || !qfs_record_is_moved(txn->writes[0].record))
      return TRUE;
    return begin_sync(t, NULL, G_MAXUINT64);
  }
  const char *only = NULL;
  guint64 newest = 0;
  for (guint i = 0; i < txn->n_writes; i++) {
    const QfsRecord *base = txn->writes[i].base;
    if (!leaves_home_unsynced(t, base))
      continue;
    /* Wait until the key's newest version is acknowledged, because a SYNC request flushes only
     * acknowledged writes. */
    if (!qfs_key_wait_acked(qfs_quorum_txn_key(t, i), t->op))
      return FALSE;
    only = newest == 0 ? base->key : NULL;
    newest = MAX(newest, base->seq);
  }
  return newest == 0 || begin_sync(t, only, newest);
}
