/* txn.c - builds and frees the data structures that describe an etcd transaction. */
#include "cluster/etcd/protocol/txn.h"

#include <string.h>

static void compare_clear(gpointer data) {
  EtcdCompare *compare = data;
  g_free(compare->key);
  g_free(compare->end);
  g_bytes_unref(compare->value);
}

static void op_clear(gpointer data) {
  EtcdOp *op = data;
  g_free(op->key);
  g_free(op->end);
  g_bytes_unref(op->value);
}

static void row_clear(gpointer data) {
  EtcdRow *row = data;
  g_free(row->key);
  g_bytes_unref(row->value);
  g_bytes_unref(row->before);
}

static GArray *array_new(guint element_size, GDestroyNotify clear) {
  GArray *array = g_array_new(FALSE, TRUE, element_size);
  g_array_set_clear_func(array, clear);
  return array;
}

GArray *etcd_rows_new(void) {
  return array_new(sizeof(EtcdRow), row_clear);
}

EtcdTxn *etcd_txn_new(void) {
  EtcdTxn *txn = g_new0(EtcdTxn, 1);
  txn->compares = array_new(sizeof(EtcdCompare), compare_clear);
  txn->then = array_new(sizeof(EtcdOp), op_clear);
  txn->otherwise = array_new(sizeof(EtcdOp), op_clear);
  return txn;
}

void etcd_txn_free(EtcdTxn *txn) {
  if (txn == NULL)
    return;
  g_array_unref(txn->compares);
  g_array_unref(txn->then);
  g_array_unref(txn->otherwise);
  g_free(txn);
}

static gboolean any_writes(const GArray *ops) {
  for (guint i = 0; i < ops->len; i++)
    if (g_array_index(ops, EtcdOp, i).kind != ETCD_GET)
      return TRUE;
  return FALSE;
}

static gsize item_bytes(const char *key, const char *end, GBytes *value) {
  const gsize overhead = 64; /* The store's prefix and the encoding. */
  return overhead + strlen(key) + (end != NULL ? overhead + strlen(end) : 0) +
         (value != NULL ? g_bytes_get_size(value) + ETCD_CIPHER_BYTES : 0);
}

gsize etcd_txn_bytes(const EtcdTxn *txn) {
  gsize bytes = 0;
  for (guint i = 0; i < txn->compares->len; i++) {
    const EtcdCompare *compare = &g_array_index(txn->compares, EtcdCompare, i);
    bytes += item_bytes(compare->key, compare->end, compare->value);
  }
  for (guint i = 0; i < txn->then->len; i++) {
    const EtcdOp *op = &g_array_index(txn->then, EtcdOp, i);
    bytes += item_bytes(op->key, op->end, op->value);
  }
  return bytes;
}

gboolean etcd_txn_writes(const EtcdTxn *txn) {
  return any_writes(txn->then) || any_writes(txn->otherwise);
}

void etcd_if_revision(EtcdTxn *txn, EtcdTest test, const char *key, const char *end,
                      gint64 revision) {
  const EtcdCompare compare = {test, g_strdup(key), g_strdup(end), revision, NULL};
  g_array_append_val(txn->compares, compare);
}

void etcd_if_value(EtcdTxn *txn, EtcdTest test, const char *key, GBytes *value) {
  const EtcdCompare compare = {test, g_strdup(key), NULL, 0, value};
  g_array_append_val(txn->compares, compare);
}

static EtcdOp *add(GArray *ops, EtcdOp op) {
  g_array_append_val(ops, op);
  return &g_array_index(ops, EtcdOp, ops->len - 1);
}

EtcdOp *etcd_get(GArray *ops, const char *key, const char *end) {
  return add(ops, (EtcdOp){.kind = ETCD_GET, .key = g_strdup(key), .end = g_strdup(end)});
}

EtcdOp *etcd_put(GArray *ops, const char *key, GBytes *value) {
  return add(ops, (EtcdOp){.kind = ETCD_PUT, .key = g_strdup(key), .value = value});
}

void etcd_delete(GArray *ops, const char *key, const char *end) {
  add(ops, (EtcdOp){.kind = ETCD_DELETE, .key = g_strdup(key), .end = g_strdup(end)});
}
