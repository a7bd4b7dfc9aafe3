/* failure.c - see failure.h. */
#include "fs/util/failure.h"

#include "fs/util/errno_map.h"

#include <errno.h>

G_STATIC_ASSERT(QFS_ETCD_VALUE_MAX == 8 << 20);

const char *qfs_failure_explain_shared(int error) {
  switch (error) {
  case EHOSTDOWN:
    return "etcd does not answer; nothing was changed";
  case ETIMEDOUT:
    return "the outcome is unknown: it may or may not have been applied";
  case EIO:
    return "etcd or the object store failed, or this host lost a lock; see 'quorumfs status'";
  case ENOSPC:
    return "etcd has reached its quota, or the object store is full; see 'quorumfs status'";
  case EFBIG:
    return "a file stores 8 MiB at most, unless the mount has an object store: -o chunks=URL";
  case EOVERFLOW:
    return "no timestamp is above the stored one";
  default:
    return NULL;
  }
}

char *qfs_failure_space_recipe(const QfsSharedStatus *shared) {
  return g_strdup_printf("etcdctl compact --physical %" G_GUINT64_FORMAT
                         "; etcdctl defrag --cluster && etcdctl alarm disarm",
                         shared->revision);
}

/* NULL: the engine knows nothing more. */
static char *find_cause(const QfsSharedStatus *shared, QfsStatus status) {
  if (status == QFS_IO && shared->lost_locks > 0)
    return g_strdup("this host lost a lock, and writes nothing until that is released");
  if (status == QFS_NO_SPACE && (shared->is_full || shared->bucket_fault == NULL)) {
    g_autofree char *recipe = qfs_failure_space_recipe(shared);
    return g_strconcat("etcd has reached its quota; to mend: ", recipe, NULL);
  }
  if ((status == QFS_IO || status == QFS_NO_SPACE) && shared->bucket_fault != NULL)
    return g_strconcat("the object store fails: ", shared->bucket_fault, NULL);
  return NULL;
}

char *qfs_failure_describe(QfsEngine *engine, QfsStatus status) {
  const char *meaning = qfs_failure_explain_shared(qfs_status_to_errno(status));
  const gboolean is_other_limit = status == QFS_TOO_BIG && engine->config.etcd.chunks != NULL;
  if (!qfs_engine_is_shared(engine) || meaning == NULL || is_other_limit)
    return g_strdup(qfs_status_name(status));
  if (status == QFS_TOO_BIG || status == QFS_OVERFLOW)
    return g_strdup(meaning);
  QfsEngineStatus *now = qfs_engine_status(engine);
  const char *last = now->shared->last_fault;
  char *text = find_cause(now->shared, status);
  if (text == NULL)
    text = last != NULL ? g_strdup_printf("%s (last fault: %s)", meaning, last) : g_strdup(meaning);
  qfs_engine_status_free(now);
  return text;
}
