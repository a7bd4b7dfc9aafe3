/* store.h - a mounted store, and the other mounts inside it. path.h finds the store of a path.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include "fs/cli/client/descriptor.h"

/* A mounted store. The mount is busy until this is freed. */
typedef struct {
  int root;       /* An O_PATH descriptor of the mount point. */
  char *path;     /* The absolute path of the mount point, for messages. */
  char *own_path; /* That path in the mount's own namespace. */
  GPtrArray
      *covers; /* The keys on which the caller has mounts that keep changes from reaching them. */
  GPtrArray *hidden; /* Those of them whose mounts do not show the same key again. Borrows them. */
  int rpc;           /* A handle of .quorumfs/rpc that serves all requests (cli_rpc_keep), or -1. */
} CliStore;

/* Opens the store that is mounted at exactly `mountpoint`. On failure, returns NULL
 * and sets errno, which is ENOTCONN if no whole store is mounted there. */
CliStore *cli_store_at(const char *mountpoint);
void cli_store_free(CliStore *store); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliStore, cli_store_free)

/* Returns the borrowed key of the mount that hides `key`, or NULL. Makes no system call. */
const char *cli_store_cover(const CliStore *store, const char *key);
/* Likewise for reading, which a bind mount of a key onto itself allows. */
const char *cli_store_hider(const CliStore *store, const char *key);
/* Fails if a mount keeps changes from reaching `key`. */
gboolean cli_store_check_uncovered(const CliStore *store, const char *key, GError **error);
