/* rpc.h - translates between txn.h and etcd's messages. Pure, no state.
 *
 * `prefix` ends with "/". The key "x" is PREFIXx in etcd. The empty `end` is the end of the prefix.
 */
#pragma once

#include "cluster/etcd/client/grpc.h"
#include "cluster/etcd/client/rpc.pb-c.h"
#include "cluster/etcd/protocol/txn.h"

#define ETCD_METHOD(name) "/etcdserverpb." name
#define ETCD_MALFORMED "its reply is malformed"

GBytes *rpc_pack(const ProtobufCMessage *message);
/* NULL: the call failed, or the message is malformed. Assign it to a RPC_AUTO variable. */
gpointer rpc_unpack(const ProtobufCMessageDescriptor *type, const GrpcResult *result);
void rpc_clear(gpointer message_pointer);
#define RPC_AUTO __attribute__((cleanup(rpc_clear)))

/* Is it one GET and nothing else? That goes as KV/Range, which costs etcd less than KV/Txn. */
gboolean rpc_is_range(const EtcdTxn *txn);
GBytes *rpc_pack_txn(const char *prefix, const EtcdTxn *txn);
GBytes *rpc_pack_watch(const char *prefix, const char *key, const char *end, gint64 revision);

/* Appends an EtcdRow. NULL: `kv` is missing, or lies outside of the prefix. */
EtcdRow *rpc_add_row(GArray *rows, const char *prefix, const Pb__KeyValue *kv);
/* Appends the rows of `range` to `ranges`, as one array. FALSE: it is malformed. */
gboolean rpc_add_range(GPtrArray *ranges, const char *prefix, const Pb__RangeResponse *range);

/* What a failed call has done. ETCD_UNKNOWN unless etcd's answer leaves no doubt. */
EtcdOutcome rpc_outcome(const GrpcResult *result);
/* Does the user lack a right? */
gboolean rpc_is_denied(const GrpcResult *result);
/* Has etcd refused the call because its token is missing, expired or out of date? */
gboolean rpc_wants_login(const GrpcResult *result);
