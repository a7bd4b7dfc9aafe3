/* rpc.h - the one call through which a command sends a request to the daemon. The protocol is in
 * fs/protocol/rpc_message.h.
 *
 * Errors: the code is an errno value, which is EPROTO if the daemon speaks another protocol. The message has
 * no subject. It explains the value with the daemon's sentence, or else with cli_explain.
 *
 * Threading: one thread at a time may use a handle. Calls block until the daemon replies.
 */
#pragma once

#include "fs/cli/client/failure.h"
#include "fs/cli/client/store.h"
#include "fs/protocol/rpc_message.h"

/* An open handle of .quorumfs/rpc, which carries one request at a time. */
typedef struct CliRpc CliRpc;

typedef enum {
  CLI_RPC_WRITES = 1 << 0, /* The handle can also carry the verbs that change something. */
  /* It is for the verbs that work on records, so opening it fails for a user who may not send those. */
  CLI_RPC_RECORDS = 1 << 1,
  CLI_RPC_ADMINISTERS = 1 << 2, /* It is for the verbs that administer the store. */
  CLI_RPC_DESCRIBES = 1 << 3, /* It is for INFO, whose errors are explained without another INFO. */
} CliRpcFlags;

/* Opens a handle, which `store` must outlive. */
CliRpc *cli_rpc_open(const CliStore *store, CliRpcFlags flags, GError **error);
/* Makes cli_rpc_open use the same descriptor until the store is freed, if the caller may write. That saves
 * half of the daemon's round trips, but only one request may then be in progress. */
void cli_rpc_keep(CliStore *store);
void cli_rpc_close(CliRpc *rpc); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliRpc, cli_rpc_close)

/* Executes a request, and returns the reply, which has the members that its verb promises. */
QfsRpcMessage *cli_rpc_call(CliRpc *rpc, const QfsRpcMessage *request, GError **error);
/* Like cli_rpc_call, on a handle of its own. */
QfsRpcMessage *cli_rpc_ask(const CliStore *store, CliRpcFlags flags, const QfsRpcMessage *request,
                           GError **error);
