/* blobs.c - routes each request for a blob to etcd or to the object store. */
#include "cluster/etcd/values/blobs.h"
#include "storage/broken.h"

#include <string.h>

#define LIST_LIMIT 1000

static void refuse(EtcdFuture *future) {
  future->is_done = TRUE;
  future->done_us = future->sent_us;
  future->reply.outcome = ETCD_REFUSED;
}

/* Creates the future for a request to the object store in *out. If this host has no object
 * store, fails that future and returns FALSE. */
static gboolean for_bucket(EtcdIo *io, EtcdFuture **out) {
  EtcdFuture *future = *out = etcd_future_new(io);
  if (etcd_has_bucket(io))
    return TRUE;
  etcd_note_fault(
      io,
      "another host has stored large values in an S3 bucket; mount with the same s3= as that host");
  io->lacks_bucket = TRUE;
  refuse(future);
  return FALSE;
}

EtcdFuture *etcd_blob_put(EtcdIo *io, const char *name, GBytes *data) {
  EtcdFuture *future;
  if (!etcd_blob_is_in_bucket(name)) {
    EtcdTxn *txn = etcd_txn_new();
    etcd_put(txn->then, etcd_join(ETCD_BLOBS, name).text, g_bytes_ref(data));
    return etcd_send(io, txn);
  }
  io->uploaded_us = etcd_now_us(io);
  if (for_bucket(io, &future))
    io->env->blob_put(io->env, name, data, etcd_future_done, future);
  return future;
}

EtcdFuture *etcd_blob_withdraw(EtcdIo *io, const char *name) {
  EtcdFuture *future;
  if (!etcd_blob_is_in_bucket(name)) {
    EtcdTxn *txn = etcd_txn_new();
    etcd_delete(txn->then, etcd_join(ETCD_BLOBS, name).text, NULL);
    return etcd_send(io, txn);
  }
  if (for_bucket(io, &future))
    io->env->blob_delete(io->env, name, etcd_future_done, future);
  return future;
}

EtcdFuture *etcd_blob_delete(EtcdIo *io, const char *name) {
  if (!etcd_blob_is_in_bucket(name) || !etcd_has_bucket(io) ||
      etcd_now_us(io) < io->may_delete_until_us || BROKEN(etcd_delete_without_ownership))
    return etcd_blob_withdraw(io, name);
  EtcdFuture *future = etcd_future_new(io);
  refuse(future);
  return future;
}

EtcdFuture *etcd_blob_get(EtcdIo *io, const char *name, gsize offset, gsize length) {
  EtcdFuture *future;
  if (!etcd_blob_is_in_bucket(name)) {
    EtcdTxn *txn = etcd_txn_new();
    etcd_get(txn->then, etcd_join(ETCD_BLOBS, name).text, NULL);
    return etcd_send(io, txn);
  }
  if (for_bucket(io, &future))
    io->env->blob_get(io->env, name, offset, length, etcd_future_done, future);
  return future;
}

static const guint8 *part_of(GBytes *bytes, gsize offset, gsize length) {
  return bytes != NULL ? g_bytes_get_region(bytes, 1, offset, length) : NULL;
}

const guint8 *etcd_blob_bytes(const EtcdReply *reply, gsize offset, gsize length) {
  if (reply->ranges == NULL)
    return part_of(reply->data, 0, length);
  const EtcdRow *row = etcd_row(reply, 0, 0);
  return row != NULL ? part_of(row->value, offset, length) : NULL;
}

EtcdFuture *etcd_blobs_list(EtcdIo *io, guint64 session, gboolean in_bucket, const char *after) {
  EtcdFuture *future;
  if (!in_bucket) {
    const EtcdKey table = etcd_table(ETCD_BLOBS, session);
    const EtcdKey from = after != NULL ? etcd_after(etcd_join(ETCD_BLOBS, after).text) : table;
    EtcdTxn *txn = etcd_txn_new();
    EtcdOp *get = etcd_get(txn->then, from.text, etcd_end_of(table.text).text);
    get->limit = LIST_LIMIT;
    get->keys_only = TRUE;
    return etcd_send(io, txn);
  }
  if (for_bucket(io, &future))
    io->env->blob_list(io->env, etcd_table("", session).text, after, etcd_future_done, future);
  return future;
}

const char *etcd_listed_blob(const EtcdReply *reply, guint i) {
  if (reply->ranges == NULL)
    return i < reply->names->len ? reply->names->pdata[i] : NULL;
  const EtcdRow *row = etcd_row(reply, 0, i);
  return row != NULL ? row->key + strlen(ETCD_BLOBS) : NULL;
}
