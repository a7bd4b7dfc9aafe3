/* key.c - the in-memory state of keys that are being changed.
 *
 * A QfsKey exists while an operation uses the key or a write of the key is incomplete. During
 * that time `acked` is the newest acknowledged version, and gets are answered from memory. The
 * key's lock makes operations prepare their versions one after another, each based on `newest`,
 * but their writes may be in flight together.
 */
#include "cluster/embedded/replication/key.h"
#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/cache/new_directories.h"
#include "cluster/embedded/cache/record_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/op.h"
#include "cluster/embedded/replication/quota.h"
#include "cluster/embedded/replication/write.h"
#include "storage/record/hash.h"

#include <string.h>

QfsKey *qfs_key_find(QfsCoordinator *c, const char *key) {
  return g_hash_table_lookup(c->keys->in_use, key);
}

QfsKey *qfs_key_use(QfsCoordinator *c, const char *name) {
  QfsKey *key = qfs_key_find(c, name);
  if (key == NULL) {
    key = g_slice_new0(QfsKey);
    key->key = g_strdup(name);
    key->hash = qfs_key_hash(name);
    g_queue_init(&key->waiting);
    g_queue_init(&key->ack_waiters);
    g_hash_table_insert(c->keys->in_use, key->key, key);
  }
  key->uses++;
  return key;
}

void qfs_key_done(QfsCoordinator *c, QfsKey *key) {
  g_assert(key->uses > 0);
  if (--key->uses > 0)
    return;
  g_assert(key->lock_owner == NULL && g_queue_is_empty(&key->waiting));
  qfs_key_bump(c, key);
  if (key->have_base && key->newest == key->acked)
    qfs_record_cache_note(c, key->acked);
  else if (key->have_base) /* The nodes may have a version that was never acknowledged. */
    qfs_directory_cache_forget(c, key->key);
  g_hash_table_remove(c->keys->in_use, key->key);
  qfs_record_unref(key->acked);
  qfs_record_unref(key->newest);
  g_free(key->key);
  g_slice_free(QfsKey, key);
}

gboolean qfs_key_lock(QfsKey *key, QfsOp *op) {
  if (key->lock_owner == op)
    return TRUE;
  if (key->lock_owner == NULL) {
    key->lock_owner = op;
    return TRUE;
  }
  op->waits_for_requests = TRUE;
  g_queue_push_tail(&key->waiting, qfs_op_ref(op));
  return FALSE;
}

void qfs_key_unlock(QfsCoordinator *c, QfsKey *key, QfsOp *op) {
  g_assert(key->lock_owner == op);
  QfsOp *next = g_queue_pop_head(&key->waiting);
  key->lock_owner = next;
  if (next != NULL) {
    qfs_op_resume(c, next);
    qfs_op_unref(c, next);
  }
}

gboolean qfs_key_wait_acked(QfsKey *key, QfsOp *op) {
  if (!key->have_base || key->newest == key->acked)
    return TRUE;
  op->waits_for_requests = TRUE;
  g_queue_push_tail(&key->ack_waiters, qfs_op_ref(op));
  return FALSE;
}

static void wake_ack_waiters(QfsCoordinator *c, QfsKey *key) {
  key->uses++; /* Keep the key alive, because a waiter may release the last other reference. */
  GQueue waiters = key->ack_waiters;
  g_queue_init(&key->ack_waiters);
  for (QfsOp *op = g_queue_pop_head(&waiters); op != NULL; op = g_queue_pop_head(&waiters)) {
    qfs_op_resume(c, op);
    qfs_op_unref(c, op);
  }
  qfs_key_done(c, key);
}

void qfs_key_acked(QfsCoordinator *c, QfsKey *key, QfsRecord *record) {
  if (qfs_record_compare(record, key->acked) > 0) {
    QFS_ANNOUNCE(version_replaced, c, key->key, key->acked);
    qfs_quota_acked(c, key->acked, record);
    qfs_record_unref(key->acked);
    key->acked = qfs_record_ref(record);
    qfs_key_bump(c, key);
    qfs_directory_cache_note(c, record);
  }
  wake_ack_waiters(c, key);
}

/* The newest remaining version may be in an earlier write that is still in flight. Only
 * single-record writes need to be searched, because a multi-key transaction keeps its keys locked
 * until it is acknowledged. */
void qfs_key_take_back(QfsCoordinator *c, QfsKey *key, const QfsReplicatedWrite *refused) {
  QfsRecord *newest = key->acked;
  for (const GList *link = c->backlog.in_flight.head; link != NULL; link = link->next) {
    const QfsReplicatedWrite *write = link->data;
    if (write == refused || write->message->type != QFS_MESSAGE_APPLY)
      continue;
    QfsRecord *record = write->message->records->pdata[0];
    if (strcmp(record->key, key->key) == 0 && qfs_record_compare(record, newest) > 0)
      newest = record;
  }
  if (newest != NULL)
    qfs_record_ref(newest);
  qfs_record_unref(key->newest);
  key->newest = newest;
  wake_ack_waiters(c, key);
}

void qfs_key_set_base(QfsKey *key, QfsRecord *record) {
  if (key->have_base)
    return;
  key->have_base = TRUE;
  key->acked = record != NULL ? qfs_record_ref(record) : NULL;
  key->newest = record != NULL ? qfs_record_ref(record) : NULL;
}

void qfs_key_bump(QfsCoordinator *c, const QfsKey *key) {
  qfs_record_cache_counter_bump(c, key->hash);
  qfs_new_directories_note_key(c->new_directories, key->key, key->hash);
  qfs_record_cache_forget(c, key->key);
}

void qfs_keys_init(QfsCoordinator *c) {
  c->keys->in_use = g_hash_table_new(qfs_str_hash, g_str_equal);
}

void qfs_keys_clear(QfsCoordinator *c) {
  g_hash_table_unref(c->keys->in_use);
}
