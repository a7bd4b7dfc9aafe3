/* replica_rows.c - reads a key from each replica. See replica_rows.h. */
#include "fs/control/replica_rows.h"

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

/* ---- Paths ---- */

static gboolean have_all_answered(const GArray *rows) {
  for (guint i = 0; i < rows->len; i++) {
    const QfsHolding holding = g_array_index(rows, QfsReplicaRow, i).holding;
    if (holding == QFS_HOLDS_DOWN || holding == QFS_HOLDS_FAILED)
      return FALSE;
  }
  return TRUE;
}

/* `parent` is the newest record of `path`, or NULL. Returns an errno value. */
static int explain_parent(const char *path, const QfsRecord *parent, const GArray *rows,
                          char **out_sentence) {
  const char *problem = "does not exist";
  int error = ENOENT;
  if (qfs_record_exists(parent)) {
    problem = "is not a directory";
    error = ENOTDIR;
  } else if (!have_all_answered(rows)) {
    problem = "is on no node that answers";
    error = EHOSTDOWN;
  }
  *out_sentence = g_strdup_printf("its parent '%s' %s", path, problem);
  return error;
}

int qfs_replica_rows_of_path(QfsEngine *engine, const char *path, GArray **out_rows,
                             char **out_sentence) {
  if (engine->ops->inspect == NULL) {
    *out_sentence = g_strdup("a store in etcd has no nodes, because etcd replicates its keys");
    return EOPNOTSUPP;
  }
  guint64 dir = QFS_ROOT_NUMBER;
  for (const char *start = path;;) {
    const char *end = strchrnul(start, '/');
    g_autofree char *name = g_strndup(start, (gsize)(end - start));
    gboolean is_too_long;
    if (!qfs_name_is_valid(name, &is_too_long))
      return is_too_long ? ENAMETOOLONG : EINVAL;
    g_autofree char *key = qfs_key_in(dir, name);
    g_autoptr(QfsRecord) newest = NULL;
    g_autoptr(GArray) rows = qfs_replica_rows(engine, key, &newest);
    if (*end == '\0') {
      g_autofree char *file = qfs_record_is_link(newest) ? qfs_record_link_target(newest) : NULL;
      *out_rows = file != NULL ? qfs_replica_rows(engine, file, NULL) : g_steal_pointer(&rows);
      return 0;
    }
    if (newest == NULL || newest->kind != QFS_KIND_DIRECTORY) {
      g_autofree char *parent = g_strndup(path, (gsize)(end - path));
      return explain_parent(parent, newest, rows, out_sentence);
    }
    dir = newest->number;
    start = end + 1;
  }
}
