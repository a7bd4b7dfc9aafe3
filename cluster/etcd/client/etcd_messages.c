/* etcd_messages.c - builds etcd's protobuf requests, parses its replies, and classifies its
 * errors. */
#include "cluster/etcd/client/etcd_messages.h"

GBytes *rpc_pack(const ProtobufCMessage *message) {
  guint8 *data = g_malloc(protobuf_c_message_get_packed_size(message) + 1);
  return g_bytes_new_take(data, protobuf_c_message_pack(message, data));
}

gpointer rpc_unpack(const ProtobufCMessageDescriptor *type, const GrpcResult *result) {
  if (result->code != GRPC_OK)
    return NULL;
  return protobuf_c_message_unpack(type, NULL, g_bytes_get_size(result->message),
                                   g_bytes_get_data(result->message, NULL));
}

void rpc_clear(gpointer message_pointer) {
  ProtobufCMessage *message;
  memcpy(&message, message_pointer, sizeof message);
  protobuf_c_message_free_unpacked(message, NULL);
}

/* ---- Building requests ---- */

typedef struct {
  const RpcStore *store;
  GPtrArray *parts; /* Owns the allocations of the message that is being built. */
} Builder;

static gpointer keep(Builder *builder, gpointer part) {
  g_ptr_array_add(builder->parts, part);
  return part;
}

static gpointer new_message(Builder *builder, const ProtobufCMessageDescriptor *type) {
  gpointer message = keep(builder, g_malloc(type->sizeof_message));
  protobuf_c_message_init(type, message);
  return message;
}

static ProtobufCBinaryData build_key(Builder *builder, const char *key) {
  char *whole = keep(builder, g_strconcat(*key == '/' ? "" : builder->store->prefix, key, NULL));
  return (ProtobufCBinaryData){strlen(whole), (uint8_t *)whole};
}

static ProtobufCBinaryData build_end(Builder *builder, const char *end) {
  if (end == NULL)
    return (ProtobufCBinaryData){0};
  const ProtobufCBinaryData whole = build_key(builder, end);
  if (*end == '\0')
    whole.data[whole.len - 1]++;
  return whole;
}

static ProtobufCBinaryData build_value(GBytes *value) {
  if (value == NULL || g_bytes_get_size(value) == 0)
    return (ProtobufCBinaryData){0, (uint8_t *)""};
  return (ProtobufCBinaryData){g_bytes_get_size(value), (uint8_t *)g_bytes_get_data(value, NULL)};
}

static ProtobufCBinaryData build_stored_value(Builder *builder, const EtcdOp *op) {
  const ProtobufCBinaryData value = build_value(op->value);
  if (!cipher_covers(builder->store->cipher, op->key, value.len))
    return value;
  guint8 *stored = keep(builder, g_malloc(value.len + ETCD_CIPHER_BYTES));
  cipher_encrypt_value(builder->store->cipher, op->key, value.data, value.len, stored);
  return (ProtobufCBinaryData){value.len + ETCD_CIPHER_BYTES, stored};
}

static Pb__Compare *build_compare(Builder *builder, const EtcdCompare *compare) {
  Pb__Compare *out = new_message(builder, &pb__compare__descriptor);
  out->key = build_key(builder, compare->key);
  out->range_end = build_end(builder, compare->end);
  if (compare->test == ETCD_REVISION_BELOW || compare->test == ETCD_VALUE_BELOW)
    out->result = PB__COMPARE__RESULT__LESS;
  else if (compare->test == ETCD_REVISION_ABOVE)
    out->result = PB__COMPARE__RESULT__GREATER;
  switch (compare->test) {
  case ETCD_REVISION_IS:
  case ETCD_REVISION_BELOW:
  case ETCD_REVISION_ABOVE:
    out->target = PB__COMPARE__TARGET__MOD;
    out->with_case = PB__COMPARE__WITH_MOD_REVISION;
    out->mod_revision = compare->revision;
    break;
  case ETCD_VALUE_IS:
  case ETCD_VALUE_BELOW:
    out->target = PB__COMPARE__TARGET__VALUE;
    out->with_case = PB__COMPARE__WITH_VALUE;
    out->value = build_value(compare->value);
    g_assert(!cipher_covers(builder->store->cipher, compare->key, out->value.len));
    break;
  }
  return out;
}

static Pb__RequestOp *build_op(Builder *builder, const EtcdOp *op) {
  Pb__RequestOp *out = new_message(builder, &pb__request_op__descriptor);
  switch (op->kind) {
  case ETCD_GET:
    out->range = new_message(builder, &pb__range_request__descriptor);
    out->range->key = build_key(builder, op->key);
    out->range->range_end = build_end(builder, op->end);
    out->range->limit = op->limit;
    out->range->revision = op->revision;
    out->range->keys_only = op->keys_only;
    out->range->count_only = op->count_only;
    break;
  case ETCD_PUT:
    out->put = new_message(builder, &pb__put_request__descriptor);
    out->put->key = build_key(builder, op->key);
    out->put->value = build_stored_value(builder, op);
    out->put->lease = op->lease;
    break;
  case ETCD_DELETE:
    out->delete_range = new_message(builder, &pb__delete_request__descriptor);
    out->delete_range->key = build_key(builder, op->key);
    out->delete_range->range_end = build_end(builder, op->end);
    break;
  }
  return out;
}

static Pb__RequestOp **build_ops(Builder *builder, const GArray *ops, size_t *out_count) {
  Pb__RequestOp **out = keep(builder, g_new(Pb__RequestOp *, ops->len));
  for (guint i = 0; i < ops->len; i++)
    out[i] = build_op(builder, &g_array_index(ops, EtcdOp, i));
  *out_count = ops->len;
  return out;
}

/* Distributes the operations of the first branch over nested transactions without conditions. etcd
 * applies them all at one revision. The last two, the puts of a commit's head and witness, stay
 * outside, because many versions of etcd overlook nested puts when they enforce their quota. */
static void nest(Builder *builder, Pb__TxnRequest *request) {
  const gsize size = ETCD_OPS_MAX - MAX(request->n_compare, ETCD_OPS_MAX / 2);
  const gsize n_nested = request->n_success - 2, n = (n_nested + size - 1) / size;
  Pb__RequestOp **groups = keep(builder, g_new(Pb__RequestOp *, n + 2));
  for (gsize i = 0; i < n; i++) {
    groups[i] = new_message(builder, &pb__request_op__descriptor);
    groups[i]->txn = new_message(builder, &pb__txn_request__descriptor);
    groups[i]->txn->success = request->success + i * size;
    groups[i]->txn->n_success = MIN(size, n_nested - i * size);
  }
  groups[n] = request->success[n_nested];
  groups[n + 1] = request->success[n_nested + 1];
  request->success = groups;
  request->n_success = n + 2;
}

gboolean rpc_is_range(const EtcdTxn *txn) {
  return txn->compares->len == 0 && txn->then->len == 1 && !etcd_txn_writes(txn);
}

GBytes *rpc_pack_txn(const RpcStore *store, const EtcdTxn *txn) {
  g_autoptr(GPtrArray) parts = g_ptr_array_new_with_free_func(g_free);
  Builder builder = {store, parts};
  Pb__TxnRequest request = PB__TXN_REQUEST__INIT;
  request.success = build_ops(&builder, txn->then, &request.n_success);
  if (rpc_is_range(txn))
    return rpc_pack(&request.success[0]->range->base);
  request.failure = build_ops(&builder, txn->otherwise, &request.n_failure);
  request.n_compare = txn->compares->len;
  request.compare = keep(&builder, g_new(Pb__Compare *, request.n_compare));
  for (guint i = 0; i < request.n_compare; i++)
    request.compare[i] = build_compare(&builder, &g_array_index(txn->compares, EtcdCompare, i));
  if (txn->may_nest && request.n_success > ETCD_OPS_MAX &&
      request.n_compare <= ETCD_NESTED_COMPARES_MAX)
    nest(&builder, &request);
  return rpc_pack(&request.base);
}

GBytes *rpc_pack_watch(const RpcStore *store, const char *key, const char *end, gint64 revision) {
  g_autoptr(GPtrArray) parts = g_ptr_array_new_with_free_func(g_free);
  Builder builder = {store, parts};
  Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;
  request.create = new_message(&builder, &pb__watch_create__descriptor);
  request.create->key = build_key(&builder, key);
  request.create->range_end = build_end(&builder, end);
  request.create->start_revision = revision;
  request.create->prev_kv = TRUE;
  return rpc_pack(&request.base);
}

/* ---- Parsing replies and errors ---- */

EtcdRow *rpc_add_row(GArray *rows, const RpcStore *store, const Pb__KeyValue *kv) {
  const gsize skip = strlen(store->prefix);
  if (kv == NULL || kv->key.len < skip || memcmp(kv->key.data, store->prefix, skip) != 0)
    return NULL;
  char *key = g_strndup((const char *)kv->key.data + skip, kv->key.len - skip);
  const EtcdRow row = {.key = key,
                       .value =
                           cipher_read_value(store->cipher, key, kv->value.data, kv->value.len),
                       .revision = kv->mod_revision,
                       .version = kv->version};
  g_array_append_val(rows, row);
  return &g_array_index(rows, EtcdRow, rows->len - 1);
}

gboolean rpc_add_range(GPtrArray *ranges, const RpcStore *store, const Pb__RangeResponse *range) {
  GArray *rows = etcd_rows_new();
  g_ptr_array_add(ranges, rows);
  for (gsize i = 0; i < range->n_kvs; i++)
    if (rpc_add_row(rows, store, range->kvs[i]) == NULL)
      return FALSE;
  return TRUE;
}

/* The error text is checked too, because some etcd services return permission errors without a
 * specific gRPC code. */
gboolean rpc_is_denied(const GrpcResult *result) {
  return result->code == GRPC_PERMISSION_DENIED ||
         strstr(result->reason, "auth: permission denied") ||
         strstr(result->reason, "user name not found");
}

gboolean rpc_wants_login(const GrpcResult *result) {
  return result->code == GRPC_UNAUTHENTICATED || strstr(result->reason, "user name is empty") ||
         strstr(result->reason, "invalid auth token") ||
         strstr(result->reason, "revision of auth store is old") ||
         strstr(result->reason, "revision in header is old");
}

/* Errors are recognized by their text, because one gRPC code covers several errors. The texts
 * are part of etcd's API (rpctypes). */
EtcdOutcome rpc_outcome(const GrpcResult *result) {
  static const struct {
    const char *text;
    EtcdOutcome outcome;
  } known[] = {
      {"etcdserver: no leader", ETCD_REFUSED},
      {"etcdserver: too many requests", ETCD_REFUSED},
      {"database space exceeded", ETCD_NO_SPACE},
      {"request is too large", ETCD_TOO_BIG},
      {"too many operations in txn", ETCD_TOO_BIG},
      {"received message larger than max", ETCD_TOO_BIG},
      {"required revision has been compacted", ETCD_COMPACTED},
      {"requested lease not found", ETCD_NOT_FOUND},
  };
  if (result->code == GRPC_NOT_SENT)
    return ETCD_REFUSED;
  for (guint i = 0; result->code > GRPC_OK && i < G_N_ELEMENTS(known); i++)
    if (strstr(result->reason, known[i].text) != NULL)
      return known[i].outcome;
  if (result->code == GRPC_PERMISSION_DENIED || result->code == GRPC_INVALID_ARGUMENT ||
      result->code == GRPC_UNAUTHENTICATED)
    return ETCD_REFUSED;
  return ETCD_UNKNOWN;
}
