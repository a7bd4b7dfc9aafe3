/* store_schemas.c - decides whether this mount can use or convert the schemas of the replicas. */
#include "cluster/embedded/runtime/store_private.h"

#include "cluster/embedded/runtime/store_recovery.h"
#include "storage/label.h"
#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/quarantine.h"

#include <string.h>

/* Returns TRUE if the replica in `dir` must be converted before it can be used. */
static gboolean needs_conversion(const char *dir) {
  const guint schema = qfs_replica_schema(dir);
  return schema != qfs_sqlite_replica_schema() && qfs_sqlite_replica_supports_schema(schema);
}

gboolean qfs_store_check_schemas(const QfsStore *store, GError **error) {
  const guint known = qfs_sqlite_replica_schema();
  guint other = 0;
  for (guint i = 0; i < store->conf.places; i++) {
    const guint schema = qfs_replica_schema(store->node_dirs[i]);
    if (qfs_sqlite_replica_supports_schema(schema))
      return TRUE;
    other = MAX(other, schema);
  }
  if (other == 0)
    return TRUE;
  g_set_error(
      error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
      other > known
          ? "store %s was written by a newer version of quorumfs (schema %u; this version uses "
            "%u); upgrade quorumfs"
          : "store %s was written by an older version of quorumfs (schema %u; this version uses "
            "%u); mount it with that version, and copy its files to a new store",
      store->dir, other, known);
  return FALSE;
}

static gboolean refuse_read_only(const QfsStore *store, const char *change, GError **error) {
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
              "store %s: a read-only mount or a dry run cannot %s; omit that option", store->dir,
              change);
  return FALSE;
}

gboolean qfs_store_check_read_only(const QfsStore *store, const QfsEngineConfig *config,
                                   char *const *previous_dirs, GError **error) {
  if (config->is_read_only && qfs_store_is_resized(store))
    return refuse_read_only(store, "change nodes= or replicas=", error);
  for (guint i = 0; config->is_read_only && i < store->conf.places; i++) {
    g_autofree char *fallback = qfs_default_node_dir(store->dir, i + 1);
    const char *previous = previous_dirs[i] != NULL ? previous_dirs[i] : fallback;
    const char *dir = qfs_holds_replica(store->node_dirs[i]) ? store->node_dirs[i] : previous;
    if (config->node_dirs[i] != NULL && strcmp(dir, store->node_dirs[i]) != 0)
      return refuse_read_only(store, "move a node with nodeN=", error);
    if (!needs_conversion(dir))
      continue;
    g_set_error(
        error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
        "store %s has schema %u, and a read-only mount does not upgrade it to schema %u; to "
        "upgrade it, "
        "mount it once without 'ro', after which earlier versions of quorumfs cannot open it",
        store->dir, qfs_replica_schema(dir), qfs_sqlite_replica_schema());
    return FALSE;
  }
  return TRUE;
}

gboolean qfs_store_check_conversion(const QfsStore *store, GError **error) {
  QfsSalvageSpace space[QFS_NODES_MAX] = {0};
  g_autoptr(GString) lacking = g_string_new(NULL);
  guint converted = 0, old = 0;
  for (guint i = 0; i < store->conf.places; i++) {
    const char *dir = store->node_dirs[i];
    converted += qfs_replica_schema(dir) == qfs_sqlite_replica_schema();
    if (!needs_conversion(dir))
      continue;
    old++;
    qfs_replica_cancel_replacement(dir); /* An interrupted conversion may have left its copy. */
  }
  for (guint i = 0; old > 0 && i < store->conf.places; i++)
    if (qfs_sqlite_replica_rewrites_schema(qfs_replica_schema(store->node_dirs[i])))
      space[i] = qfs_salvage_measure(store->node_dirs[i]);
  for (guint i = 0; i < store->conf.places; i++) {
    guint64 needed = space[i].needed;
    for (guint j = 0; j < store->conf.places; j++)
      needed += j != i && space[j].disk == space[i].disk ? space[j].growth : 0;
    if (space[i].needed != 0 && needed > space[i].available)
      g_string_append_printf(
          lacking, "%s needs %" G_GUINT64_FORMAT " MiB and has %" G_GUINT64_FORMAT "; ",
          store->node_dirs[i], ((needed - 1) >> 20) + 1, space[i].available >> 20);
  }
  if (lacking->len > 0 && converted <= store->conf.places / 2) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
                "store %s cannot be upgraded for lack of free disk space, and was left as it is: "
                "%sfree up space, or move nodes with -o nodeI=DIR",
                store->dir, lacking->str);
    return FALSE;
  }
  if (old > 0)
    g_warning("upgrading store %s to schema %u, which earlier versions of quorumfs cannot open",
              store->dir, qfs_sqlite_replica_schema());
  return TRUE;
}
