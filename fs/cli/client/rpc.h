/* rpc.h - the client of .quorumfs/rpc, whose protocol is in fs/protocol/rpc_message.h.
 *
 * Errors: a function that returns an exit status has printed its error.
 *
 * Threading: one thread at a time may use a handle. Calls block until the daemon replies.
 */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/protocol/rpc_message.h"

/* ---- Requests ---- */

typedef struct {
  CliFd fd;
  gboolean writes;   /* The handle can carry the verbs that change something. */
  gboolean was_sent; /* The last request has arrived whole, and may have been executed. */
  gboolean is_kept;  /* The descriptor belongs to the store. */
} CliRpc;

/* Opens a handle. Returns 0 or an errno value; cli_rpc_close accepts *out in either case. */
int cli_rpc_open(const CliStore *store, gboolean writes, CliRpc *out);
/* Makes cli_rpc_open return the same handle until the store is freed, if the caller may write. That saves
 * half of the daemon's round trips, but only one request may then be in progress. */
void cli_rpc_keep(CliStore *store);
void cli_rpc_close(CliRpc *rpc);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliRpc, cli_rpc_close)
/* Executes a request. Returns 0 or an errno value, which is EPROTO if the daemon speaks another protocol.
 * *out_reply is set if the daemon has replied, also with an error, and the caller frees it. */
int cli_rpc_call(CliRpc *rpc, const QfsRpcMessage *request, QfsRpcMessage **out_reply);
/* Like cli_rpc_call, on a handle of its own. */
int cli_rpc_ask(const CliStore *store, gboolean writes, const QfsRpcMessage *request,
                QfsRpcMessage **out_reply);
/* What every command says about EPROTO. */
#define CLI_OTHER_PROTOCOL                                                                         \
  "the daemon runs a different version of quorumfs; unmount the store and mount it again"

/* ---- Keys ---- */

/* Returns the last directory that exists on the way to found->key. */
QfsAnchor cli_path_anchor(const CliPath *found);
/* Returns the directory that contains `key`, given its inode number. */
QfsAnchor cli_anchor_above(const char *key, guint64 ino);
/* Returns the newly allocated start of found->key, up to the first name after that directory. */
char *cli_path_first_name(const CliPath *found);
/* Creates the missing parent directories of a path, and makes the last one its directory. This is
 * done through the mount, so that they get the attributes that mkdir(1) would give them. Returns 0
 * or an errno value. */
int cli_path_make_parents(CliPath *found);
/* Returns TRUE if `key` or one of its names is too long. */
gboolean cli_key_is_too_long(const char *key);

/* ---- Errors ---- */

/* These functions print an error about `path`, and return the exit status. `explanation` may be NULL. */
int cli_fail_errno(const char *path, int error, const char *explanation);
/* For an error that has left the key alone. A timeout concerns an earlier step, such as the creation of
 * a parent directory. */
int cli_rpc_failed_in_store(const CliStore *store, const char *path, int error);
