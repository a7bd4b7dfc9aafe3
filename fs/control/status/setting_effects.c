/* setting_effects.c - the cost of a change of the settings. See setting_effects.h. */
#include "fs/control/status/setting_effects.h"

#include "cluster/engine_status.h"
#include "fs/control/status/format.h"

#define SMALL_WRITE_BYTES 4096

gboolean qfs_setting_shortens_history(const QfsSettings *current, const QfsSettings *changes,
                                      QfsSetting setting) {
  const guint64 from = qfs_settings_get(current, setting), to = qfs_settings_get(changes, setting);
  if (!changes->is_set[setting])
    return FALSE;
  switch (setting) {
  case QFS_SETTING_HISTORY:
    return to < from;
  case QFS_SETTING_HISTORY_SIZE:
  case QFS_SETTING_SIZE:
  case QFS_SETTING_COMPACT:
  case QFS_SETTING_ETCD_QUOTA:
    return to != 0 && (from == 0 || to < from); /* 0 means no limit. */
  default:
    return FALSE;
  }
}

/* Returns the disk space that the changed settings allow for history, in bytes for all replicas, or
 * G_MAXUINT64 if they set no limit. The engine's rule is in cluster/embedded/history/budget.c. */
static guint64 new_budget(const QfsEngineStatus *status, const QfsSettings *changes) {
  const guint64 history_size = qfs_settings_get(changes, QFS_SETTING_HISTORY_SIZE),
                size = qfs_settings_get(changes, QFS_SETTING_SIZE),
                left = size - MIN(size, status->value_bytes);
  guint64 budget;
  if (size == 0 || !g_uint64_checked_mul(&budget, left, status->replicas))
    budget = G_MAXUINT64;
  return changes->is_set[QFS_SETTING_HISTORY_SIZE] && history_size != 0 ? MIN(budget, history_size)
                                                                        : budget;
}

/* Returns the bytes that the changed etcd_quota leaves for writes, or G_MAXUINT64 if it is not lowered. */
static guint64 left_in_etcd(const QfsEngineStatus *status, const QfsSettings *changes) {
  const guint64 quota = qfs_settings_get(changes, QFS_SETTING_ETCD_QUOTA),
                usable = qfs_etcd_usable_bytes(quota);
  return quota == 0 || status->multihost == NULL
             ? G_MAXUINT64
             : usable - MIN(usable, status->multihost->db_used_bytes);
}

char *qfs_setting_effects_history(const QfsEngineStatus *status, const QfsSettings *changes) {
  const guint64 used = status->disk_use.history, budget = new_budget(status, changes),
                keep_s = qfs_settings_get(changes, QFS_SETTING_HISTORY);
  const gboolean is_shortened = changes->is_set[QFS_SETTING_HISTORY] && keep_s < status->history_s;
  const gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
  guint automatic = 0, expired = 0;
  for (guint i = 0; status->snapshots != NULL && i < status->snapshots->len; i++) {
    const QfsSnapshot *snapshot = &g_array_index(status->snapshots, QfsSnapshot, i);
    if (snapshot->name != NULL)
      continue;
    automatic++;
    expired += keep_s == 0 || (is_shortened && now_s - snapshot->time_s >= (gint64)keep_s);
  }
  if (used == 0)
    return NULL;
  g_autofree char *all = status_size_text(used);
  /* The trash in etcd ages by the clock, and may take a quarter of the space that is left there. */
  const gboolean is_cut_in_etcd =
      status->multihost != NULL &&
      (is_shortened || status->multihost->trash.etcd_bytes > left_in_etcd(status, changes) / 4);
  if (automatic == 0)
    return used > budget || (is_shortened && keep_s == 0) || is_cut_in_etcd
               ? g_strdup_printf("discarding up to %s of files and values in the trash", all)
               : NULL;
  if (used > budget && expired < automatic) {
    g_autofree char *excess = status_size_text(used - budget);
    return g_strdup_printf("discarding the oldest automatic snapshots, with at least %s of the %s "
                           "of old file versions",
                           excess, all);
  }
  if (expired == 0)
    return NULL;
  return g_strdup_printf("discarding %u automatic snapshot%s with %s %s of old file versions",
                         expired, expired == 1 ? "" : "s", expired < automatic ? "up to" : "about",
                         all);
}

char *qfs_setting_effects_writes(const QfsEngineStatus *status, const QfsSettings *changes) {
  const guint64 size = qfs_settings_get(changes, QFS_SETTING_SIZE);
  if (left_in_etcd(status, changes) == 0) {
    g_autofree char *quota = qfs_settings_text(changes, QFS_SETTING_ETCD_QUOTA),
                    *held = status_size_text(status->multihost->db_used_bytes);
    return g_strdup_printf("etcd_quota=%s leaves no space for writes, because etcd holds %s", quota,
                           held);
  }
  if (size == 0 || size >= status->value_bytes + SMALL_WRITE_BYTES)
    return NULL;
  g_autofree char *limit = qfs_settings_text(changes, QFS_SETTING_SIZE),
                  *used = status_size_text(status->value_bytes);
  return g_strdup_printf("size=%s leaves no space for writes, because the files take %s", limit,
                         used);
}
