/* etcd_messages.h - translates between the structures of txn.h and etcd's protobuf messages.
 *
 * The key "x" is stored in etcd as the store's prefix followed by "x". An empty range end stands for the end of the prefix.
 *
 * Threading: the functions have no shared state and do no I/O.
 */
#pragma once

#include "cluster/etcd/client/cipher.h"
#include "cluster/etcd/client/grpc.h"
#include "cluster/etcd/client/rpc.pb-c.h"
#include "cluster/etcd/protocol/txn.h"

#define ETCD_METHOD(name) "/etcdserverpb." name
#define ETCD_MALFORMED "the server's reply is malformed"

/* How the keys and values of a store appear in etcd. */
typedef struct {
  char *prefix;   /* The store's key prefix, ending with "/". */
  Cipher *cipher; /* NULL if the mount has no encryption key. */
} RpcStore;

/* Serializes a protobuf message. The caller owns the result. */
GBytes *rpc_pack(const ProtobufCMessage *message);
/* Parses the response of a call. Returns NULL if the call failed or the message is malformed.
 * Assign the result to an RPC_AUTO variable, which frees it. */
gpointer rpc_unpack(const ProtobufCMessageDescriptor *type, const GrpcResult *result);
void rpc_clear(gpointer message_pointer);
#define RPC_AUTO __attribute__((cleanup(rpc_clear)))

/* Returns TRUE if the transaction is a single read. Such a read is sent as KV/Range, which is
 * cheaper for etcd than KV/Txn. */
gboolean rpc_is_range(const EtcdTxn *txn);
/* These functions serialize the request for a transaction and for a watch. The caller owns the
 * result. */
GBytes *rpc_pack_txn(const RpcStore *store, const EtcdTxn *txn);
GBytes *rpc_pack_watch(const RpcStore *store, const char *key, const char *end, gint64 revision);

/* Appends `kv` to `rows` as an EtcdRow and returns that row. Returns NULL if `kv` is NULL or its
 * key is outside the prefix. */
EtcdRow *rpc_add_row(GArray *rows, const RpcStore *store, const Pb__KeyValue *kv);
/* Appends the rows of `range` to `ranges` as one array. Returns FALSE if the response is
 * malformed. */
gboolean rpc_add_range(GPtrArray *ranges, const RpcStore *store, const Pb__RangeResponse *range);

/* Classifies the effect of a failed call. The result is ETCD_UNKNOWN unless etcd's error leaves
 * no doubt. */
EtcdOutcome rpc_outcome(const GrpcResult *result);
/* Returns TRUE if the call failed because the user lacks a permission. */
gboolean rpc_is_denied(const GrpcResult *result);
/* Returns TRUE if etcd rejected the call because its token is missing, expired or outdated. */
gboolean rpc_wants_login(const GrpcResult *result);
