/* moved_chunks.c - chunks of values that are given another key.
 *
 * Chunks are at the holders of the key that their object was made for, which is its home; a record
 * is at those of its own key. At home whoever has a record has all its chunk rows that are not
 * settled (replicated_write.c). Elsewhere nobody need have any, and after a loss of power a record
 * could be all that is left of a value. So what a record away from home names is on stable storage
 * at a write quorum before anybody gets the record: it is synced before a record leaves, or before
 * pieces staged for a link are published where that leads (here). Later writes ask for it
 * (write_chunks.c, recovery.c).
 *
 * An intent goes to the holders of all its keys. So it takes each of its records away from home,
 * also one that keeps its key.
 */
#include "cluster/replicas/requests/transaction.h"
#include "storage/broken.h"

gboolean qfs_record_is_away(const QfsRecord *record) {
  return !qfs_object_is_none(record->object) &&
         record->object.placement != qfs_key_hash(record->key);
}

static void synced(QfsCoordinator *c, const QfsRequest *request, gpointer data) {
  if (request->status == QFS_OK)
    qfs_transaction_run(c, data);
  else
    qfs_op_finish(c, data, QFS_NO_QUORUM); /* nothing was sent */
  qfs_op_unref(c, data);
}

static gboolean begin_sync(QfsTransaction *t, const char *key, guint64 seq) {
  t->synced = seq;
  qfs_op_sync(t->c, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL), synced, qfs_op_ref(t->op));
  return FALSE;
}

static gboolean leaves_home_unsynced(const QfsTransaction *t, const QfsRecord *base) {
  if (base == NULL || qfs_object_is_none(base->object) ||
      base->seq <= MAX(t->c->settled, t->synced) || qfs_record_is_away(base) ||
      BROKEN(moved_chunks_not_synced))
    return FALSE;
  const QfsRecord *owner = qfs_txn_owner_of(&t->txn, base->object);
  return owner != NULL && (qfs_record_is_away(owner) || !BROKEN(intent_before_chunks_synced));
}

gboolean qfs_chunks_may_move(QfsTransaction *t) {
  const QfsTxn *txn = &t->txn;
  if (txn->n_writes == 1) {
    const gboolean is_staged =
        txn->request->type == QFS_REQUEST_WRITE && (txn->request->flags & QFS_WRITE_STAGED);
    if (!is_staged || t->synced > 0 || !qfs_record_is_away(txn->writes[0].record) ||
        BROKEN(staged_not_synced))
      return TRUE;
    return begin_sync(t, NULL, G_MAXUINT64);
  }
  const char *only = NULL;
  guint64 newest = 0;
  for (guint i = 0; i < txn->n_writes; i++) {
    const QfsRecord *base = txn->writes[i].base;
    if (!leaves_home_unsynced(t, base))
      continue;
    if (!qfs_key_wait_acked(qfs_transaction_key(t, i), t->op)) /* SYNC takes what is acknowledged */
      return FALSE;
    only = newest == 0 ? base->key : NULL;
    newest = MAX(newest, base->seq);
  }
  return newest == 0 || begin_sync(t, only, newest);
}
