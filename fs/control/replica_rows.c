/* replica_rows.c - the rows of replica_rows.h, and the verb REPLICAS. */
#include "fs/control/replica_rows.h"

#include "fs/control/call.h"
#include "fs/control/control_private.h"

#include <errno.h>
#include <string.h>

typedef struct {
  const char *key;
  QfsRecord *found;
} Lookup;

static gboolean get_record(QfsReplica *reader, gpointer data, GError **error) {
  Lookup *lookup = data;
  return reader->ops->record_get(reader, lookup->key, &lookup->found, error);
}

static QfsHolding holding_of(QfsStatus status, const QfsRecord *record) {
  if (status == QFS_OK)
    return record != NULL ? QFS_HOLDS_RECORD : QFS_HOLDS_NONE;
  return status == QFS_NO_QUORUM ? QFS_HOLDS_DOWN : QFS_HOLDS_FAILED;
}

GArray *qfs_replica_rows(QfsEngine *engine, const char *key, QfsRecord **out_newest) {
  g_assert(engine->ops->inspect != NULL && engine->ops->replica_set != NULL);
  const QfsNodeSet replicas = engine->ops->replica_set(engine, key);
  GArray *rows = g_array_new(FALSE, FALSE, sizeof(QfsReplicaRow));
  g_autoptr(QfsRecord) newest = NULL;
  for (guint node = 1; node <= engine->config.nodes; node++) {
    Lookup lookup = {.key = key};
    g_autofree char *reason = NULL;
    const QfsStatus status = engine->ops->inspect(engine, node, get_record, &lookup, &reason);
    g_autoptr(QfsRecord) record = lookup.found;
    QfsReplicaRow row = {.node = node,
                         .holding = holding_of(status, record),
                         .stands_in = ((replicas >> (node - 1)) & 1) == 0};
    if (row.holding == QFS_HOLDS_RECORD) {
      row.kind = record->kind;
      row.timestamp = record->timestamp;
    }
    if (row.holding == QFS_HOLDS_RECORD || !row.stands_in)
      g_array_append_val(rows, row);
    if (row.holding == QFS_HOLDS_RECORD &&
        (newest == NULL || record->timestamp > newest->timestamp)) {
      qfs_record_unref(newest);
      newest = g_steal_pointer(&record);
    }
  }
  if (out_newest != NULL)
    *out_newest = g_steal_pointer(&newest);
  return rows;
}

/* ---- The verb ---- */

static gboolean have_all_answered(const GArray *rows) {
  for (guint i = 0; i < rows->len; i++) {
    const QfsHolding holding = g_array_index(rows, QfsReplicaRow, i).holding;
    if (holding == QFS_HOLDS_DOWN || holding == QFS_HOLDS_FAILED)
      return FALSE;
  }
  return TRUE;
}

/* `parent` is the newest record of `path`, or NULL. */
static void fail_at_parent(ControlCall *call, const char *path, const QfsRecord *parent,
                           const GArray *rows) {
  const char *problem = "does not exist";
  guint32 error = ENOENT;
  if (qfs_record_exists(parent)) {
    problem = "is not a directory";
    error = ENOTDIR;
  } else if (!have_all_answered(rows)) {
    problem = "is on no node that answers";
    error = EHOSTDOWN;
  }
  g_autofree char *sentence = g_strdup_printf("its parent '%s' %s", path, problem);
  control_call_reply(call, &(QfsRpcMessage){.error = error, .sentence = sentence});
}

static void reply_with_rows(ControlCall *call, const char *key) {
  g_autoptr(QfsRecord) newest = NULL;
  g_autoptr(GArray) rows = qfs_replica_rows(call->control->engine, key, &newest);
  if (qfs_record_is_link(newest)) {
    g_autofree char *file = qfs_record_link_target(newest);
    g_array_unref(rows);
    rows = qfs_replica_rows(call->control->engine, file, NULL);
  }
  g_autoptr(GBytes) data = g_bytes_new(rows->data, rows->len * sizeof(QfsReplicaRow));
  control_call_reply(call, &(QfsRpcMessage){.data = data});
}

void control_replicas_run(ControlCall *call) {
  QfsEngine *engine = call->control->engine;
  if (engine->ops->inspect == NULL) {
    control_call_reply(
        call, &(QfsRpcMessage){.error = EOPNOTSUPP,
                               .sentence = (char *)"a store in etcd has no nodes, because etcd "
                                                   "replicates its keys"});
    return;
  }
  const char *path = call->request->path;
  guint64 dir = QFS_ROOT_NUMBER;
  for (const char *start = path;;) {
    const char *end = strchrnul(start, '/');
    g_autofree char *name = g_strndup(start, (gsize)(end - start)),
                    *above = g_strndup(path, (gsize)(end - path));
    gboolean is_too_long;
    if (!qfs_name_is_valid(name, &is_too_long)) {
      control_call_end(call, is_too_long ? ENAMETOOLONG : EINVAL);
      return;
    }
    g_autofree char *key = qfs_key_in(dir, name);
    if (*end == '\0') {
      reply_with_rows(call, key);
      return;
    }
    g_autoptr(QfsRecord) parent = NULL;
    g_autoptr(GArray) rows = qfs_replica_rows(engine, key, &parent);
    if (parent == NULL || parent->kind != QFS_KIND_DIRECTORY) {
      fail_at_parent(call, above, parent, rows);
      return;
    }
    dir = parent->number;
    start = end + 1;
  }
}
