/* store_info.c - encodes and decodes the description of a store. See store_info.h. */
#include "fs/protocol/store_info.h"

#include "fs/util/snapshot_name.h"

#include <string.h>

#define FIXED_BYTES offsetof(QfsStoreInfo, snapshots)
/* The fixed members, the snapshots, the lost names, the directories, and the four members of `waits_for`. */
#define TYPE "(ayayaayaaymaymaymaymay)"
#define FORMAT "(@ay@ay^aay^aaym^aym^aym^aym^ay)"

static GVariant *bytes_variant(gconstpointer bytes, gsize len) {
  return g_variant_new_fixed_array(G_VARIANT_TYPE_BYTE, bytes, len, 1);
}

GBytes *qfs_store_info_encode(const QfsStoreInfo *info) {
  g_assert(info->snapshots != NULL && info->lost_names != NULL && info->node_dirs != NULL);
  GVariant *snapshots =
      bytes_variant(info->snapshots->data, info->snapshots->len * sizeof(QfsSnapshotInfo));
  g_autoptr(GVariant) all = g_variant_ref_sink(g_variant_new(
      FORMAT, bytes_variant(info, FIXED_BYTES), snapshots, info->lost_names, info->node_dirs,
      info->waits_for.store, info->waits_for.gc, info->waits_for.history, info->waits_for.scrub));
  return g_variant_get_data_as_bytes(all);
}

QfsStoreInfo *qfs_store_info_decode(GBytes *bytes) {
  g_autoptr(GVariant) all =
      g_variant_ref_sink(g_variant_new_from_bytes(G_VARIANT_TYPE(TYPE), bytes, FALSE));
  g_autoptr(QfsStoreInfo) info = g_new0(QfsStoreInfo, 1);
  g_autoptr(GVariant) fixed = NULL, snapshots = NULL;
  g_variant_get(all, FORMAT, &fixed, &snapshots, &info->lost_names, &info->node_dirs,
                &info->waits_for.store, &info->waits_for.gc, &info->waits_for.history,
                &info->waits_for.scrub);
  const gsize snapshots_bytes = g_variant_get_size(snapshots);
  if (g_variant_get_size(fixed) != FIXED_BYTES || snapshots_bytes % sizeof(QfsSnapshotInfo) != 0)
    return NULL;
  memcpy(info, g_variant_get_data(fixed), FIXED_BYTES);
  info->snapshots = g_array_new(FALSE, FALSE, sizeof(QfsSnapshotInfo));
  g_array_append_vals(info->snapshots, g_variant_get_data(snapshots),
                      (guint)(snapshots_bytes / sizeof(QfsSnapshotInfo)));
  info->id[sizeof info->id - 1] = '\0';
  for (guint i = 0; i < info->snapshots->len; i++)
    g_array_index(info->snapshots, QfsSnapshotInfo, i).name[NAME_MAX] = '\0';
  return g_steal_pointer(&info);
}

void qfs_store_info_free(QfsStoreInfo *info) {
  if (info == NULL)
    return;
  g_clear_pointer(&info->snapshots, g_array_unref);
  g_strfreev(info->lost_names);
  g_strfreev(info->node_dirs);
  g_free(info->waits_for.store);
  g_free(info->waits_for.gc);
  g_free(info->waits_for.history);
  g_free(info->waits_for.scrub);
  g_free(info);
}

static void set_time(json_t *object, const char *name, gboolean exists, gint64 time_s) {
  g_autofree char *text = exists ? qfs_snapshot_time_text(time_s) : NULL;
  qfs_json_set_text(object, name, text);
}

json_t *qfs_snapshot_info_json(const QfsSnapshotInfo *snapshot) {
  json_t *object = json_object();
  qfs_json_set_number(object, "id", (gint64)snapshot->id);
  set_time(object, "time", TRUE, snapshot->time_s);
  qfs_json_set_text(object, "name", snapshot->is_automatic ? NULL : snapshot->name);
  qfs_json_set_number(object, "bytes", (gint64)snapshot->bytes);
  qfs_json_set_flag(object, "damaged", snapshot->is_damaged);
  qfs_json_set_flag(object, "undo", snapshot->undo != QFS_UNDO_NONE);
  set_time(object, "expires", snapshot->undo == QFS_UNDO_EXPIRING, snapshot->time_s + QFS_UNDO_S);
  set_time(object, "gap", snapshot->gap_s != 0, snapshot->gap_s);
  qfs_json_set_number(object, "current_for_s", snapshot->current_for_s);
  return object;
}
