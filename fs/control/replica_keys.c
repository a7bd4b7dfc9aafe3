/* replica_keys.c - implements nodes/I/keys, a read-only view of the files as one replica stores
 * them (see replica_tree.h).
 *
 * Every access reads the replica directly through a separate read connection, bypassing the
 * coordinator. The functions keep no state and are thread-safe.
 */
#include "fs/control/control_private.h"

#include "fs/util/errno_map.h"
#include "fs/util/log.h"
#include "storage/replica_tree.h"

#include <errno.h>
#include <string.h>

typedef struct {
  const char *key, *after;
  guint limit;
  const QfsRecord *record;
  guint64 offset;
  gsize size;
  QfsRecord *found;
  GPtrArray *entries;
  gboolean more;
  QfsTreeBytes where;
  GBytes *data;
} ReplicaQuery;

static int query_replica(QfsControl *control, guint node, QfsReaderFunc inspect,
                         ReplicaQuery *state) {
  g_autofree char *reason = NULL;
  if (control->engine->ops->inspect == NULL)
    return EOPNOTSUPP;
  QfsStatus status = control->engine->ops->inspect(control->engine, node, inspect, state, &reason);
  if (status == QFS_IO) {
    g_autofree char *key =
        state->entries != NULL ? qfs_key_join(state->key, "") : g_strdup(state->key);
    g_autofree char *path = control_path_of(control, key);
    qfs_log_key(path, "node %u: cannot read '%s' from its replica: %s", node, path, reason);
  }
  return qfs_status_to_errno(status);
}

/* --- names --- */

static gboolean do_lookup(QfsReplica *reader, gpointer data, GError **error) {
  ReplicaQuery *state = data;
  return qfs_replica_tree_lookup(reader, state->key, &state->found, error);
}

/* Looks up `key` in the replica of one node. *out_record is NULL if the node does not have the
 * key. */
static int look_up(QfsControl *control, guint node, const char *key, QfsRecord **out_record) {
  ReplicaQuery state = {.key = key};
  const int error = query_replica(control, node, do_lookup, &state);
  *out_record = state.found;
  return error;
}

/* Looks up `key` on `node`. If that node lacks the key but another node stores a directory with
 * that key, returns that directory. *out_record is NULL if neither exists. */
static int find(QfsControl *control, guint node, const char *key, QfsRecord **out_record) {
  const int error = look_up(control, node, key, out_record);
  for (guint other = 1; error == 0 && *out_record == NULL && other <= control->engine->config.nodes;
       other++) {
    QfsRecord *record = NULL;
    if (other != node && look_up(control, other, key, &record) == 0 && record != NULL &&
        record->kind == QFS_KIND_DIRECTORY)
      *out_record = record;
    else
      qfs_record_unref(record);
  }
  return error;
}

int qfs_control_key_lookup(QfsControl *control, guint node, const char *below,
                           QfsRecord **out_record) {
  guint64 dir = QFS_ROOT_NUMBER;
  g_autofree char *key = g_strdup("");
  g_auto(GStrv) names = g_strsplit(below, "/", -1);
  for (char **name = names; *name != NULL; name++) {
    g_autoptr(QfsRecord) above = NULL;
    gboolean is_too_long;
    if (!qfs_name_is_valid(*name, &is_too_long))
      return is_too_long ? ENAMETOOLONG : ENOENT;
    const int error = name != names ? find(control, node, key, &above) : 0;
    if (error != 0 || (name != names && above == NULL))
      return error != 0 ? error : ENOENT;
    if (above != NULL && above->kind != QFS_KIND_DIRECTORY)
      return ENOTDIR;
    dir = above != NULL ? above->number : dir;
    g_free(key);
    key = qfs_key_in(dir, *name);
  }
  const int error = find(control, node, key, out_record);
  return error == 0 && *out_record == NULL ? ENOENT : error;
}

/* --- listing --- */

static gboolean do_list(QfsReplica *reader, gpointer data, GError **error) {
  ReplicaQuery *state = data;
  return qfs_replica_tree_list(reader, state->key, state->after, state->limit, state->entries,
                               &state->more, error);
}

static gint by_key(gconstpointer a, gconstpointer b) {
  return strcmp((*(QfsRecord *const *)a)->key, (*(QfsRecord *const *)b)->key);
}

/* Sorts `entries` by key, keeps only the first of duplicate keys, and drops the keys after `end`
 * unless `end` is NULL. */
static void sort_and_trim(GPtrArray *entries, const char *end) {
  g_ptr_array_sort(entries, by_key); /* The sort is stable. */
  for (guint i = entries->len; i > 0; i--) {
    const QfsRecord *entry = entries->pdata[i - 1];
    const gboolean is_double =
        i > 1 && strcmp(((const QfsRecord *)entries->pdata[i - 2])->key, entry->key) == 0;
    if (is_double || (end != NULL && strcmp(entry->key, end) > 0))
      g_ptr_array_remove_index(entries, i - 1);
  }
}

/* Lists one page of a directory as `node` stores it, merged with the subdirectories that the
 * other nodes store. Each node supplies up to `limit` entries. If some nodes have more, the
 * merged page ends at the lowest of the last keys that those nodes supplied. *out_end receives
 * that key, newly allocated, or NULL if the listing is complete. */
static int list(QfsControl *control, guint node, const char *dir, const char *after, guint limit,
                GPtrArray *entries, char **out_end) {
  g_autofree char *end = NULL;
  for (guint i = 0; i <= control->engine->config.nodes; i++) {
    const guint at = i == 0 ? node : i; /* List `node` first so that its entries take precedence. */
    g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
    ReplicaQuery state = {.key = dir, .after = after, .limit = limit, .entries = rows};
    const int error = i > 0 && at == node ? 0 : query_replica(control, at, do_list, &state);
    if (error != 0 && at == node)
      return error;
    for (guint n = 0; n < rows->len; n++)
      if (at == node || ((const QfsRecord *)rows->pdata[n])->kind == QFS_KIND_DIRECTORY)
        g_ptr_array_add(entries, qfs_record_ref(rows->pdata[n]));
    const char *last =
        state.more && rows->len > 0 ? ((const QfsRecord *)rows->pdata[rows->len - 1])->key : NULL;
    if (last != NULL && (end == NULL || strcmp(last, end) < 0)) {
      g_free(end);
      end = g_strdup(last);
    }
  }
  sort_and_trim(entries, end);
  *out_end = g_steal_pointer(&end);
  return 0;
}

int qfs_control_key_list(QfsControl *control, guint node, const char *below, const char *after,
                         guint limit, GPtrArray **out_entries, gboolean *out_more) {
  g_autoptr(QfsRecord) record = NULL;
  int error = *below != '\0' ? qfs_control_key_lookup(control, node, below, &record) : 0;
  if (error == 0 && record != NULL && record->kind != QFS_KIND_DIRECTORY)
    error = ENOTDIR;
  if (error != 0)
    return error;
  g_autofree char *dir = qfs_dir_text(record != NULL ? record->number : QFS_ROOT_NUMBER);
  g_autofree char *end = NULL;
  g_autoptr(GPtrArray) entries = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  /* A page of the listing can be empty if it covers only files that are stored on other nodes.
   * In that case, continue with the next page. */
  do {
    g_autofree char *from = g_strdup(end != NULL ? qfs_key_name(end) : after);
    g_clear_pointer(&end, g_free);
    error = list(control, node, dir, from, limit, entries, &end);
  } while (error == 0 && entries->len == 0 && end != NULL);
  if (error != 0)
    return error;
  *out_more = end != NULL;
  *out_entries = g_steal_pointer(&entries);
  return 0;
}

/* --- bytes --- */

static gboolean do_read(QfsReplica *reader, gpointer data, GError **error) {
  ReplicaQuery *state = data;
  return qfs_replica_tree_read(reader, state->record, state->offset, state->size, &state->where,
                               &state->data, error);
}

int control_key_read(QfsControl *control, guint node, const QfsRecord *record, guint64 offset,
                     gsize size, GBytes **out_data) {
  ReplicaQuery state = {.key = record->key, .record = record, .offset = offset, .size = size};
  int error = query_replica(control, node, do_read, &state);
  if (error == 0 && state.where != QFS_TREE_HERE)
    error = state.where == QFS_TREE_ELSEWHERE ? ENODATA : ESTALE;
  if (error == 0)
    *out_data = state.data;
  else
    g_clear_pointer(&state.data, g_bytes_unref);
  return error;
}
