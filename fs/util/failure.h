/* failure.h - messages that explain why a request failed and what the user can do about it. The
 * functions cannot fail and may be called from any thread. */
#pragma once

#include "cluster/engine.h"

#define QFS_ETCD_LIMIT_TEXT                                                                        \
  "the change exceeds etcd's --max-request-bytes or --max-txn-ops; raise them to at least their "  \
  "defaults, "                                                                                     \
  "1572864 and 128"

#define QFS_NO_REPLICAS "not supported by the etcd engine, because etcd manages replication itself"

/* Returns a short static explanation of what the errno value `error` means when a read or write
 * of a key fails with it, or NULL if the standard error text is sufficient. */
const char *qfs_failure_explain(int error);
/* Returns a static string that explains what the errno value `error` means in a multi-host store
 * (etcd engine), or NULL if the error needs no explanation. `bucket_fails` says whether the last
 * request to the object store has failed. */
const char *qfs_failure_explain_multihost(int error, gboolean bucket_fails);
/* Returns a description of `status` for the log, including what the engine knows about the
 * cause. The caller frees the result. */
char *qfs_failure_describe(QfsEngine *engine, QfsStatus status);
/* Returns a shell command line that reclaims space in etcd. The caller frees the result. */
char *qfs_failure_space_commands(const QfsMultihostStatus *multihost);
