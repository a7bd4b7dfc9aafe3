/* settings.c - the table of a store's settings. See settings.h. */
#include "cluster/settings.h"

#include "cluster/request.h"
#include "cluster/retention.h"

#include <string.h>

#define ETCD_QUOTA_MIN (1 << 20)
#define DAY_S 86400
#define MONTH_S (G_GUINT64_CONSTANT(30) * DAY_S)
/* 100 years in seconds, which fits in a guint. */
#define CENTURY_S (G_GUINT64_CONSTANT(36500) * DAY_S)

const QfsSettingInfo qfs_setting_table[QFS_N_SETTINGS] = {
    [QFS_SETTING_SYNC] = {.name = "sync",
                          .range = {QFS_UNIT_SWITCH, 0, 1},
                          .help = "flush each write to disk before it returns"},
    [QFS_SETTING_SIZE] = {.name = "size",
                          .range = {QFS_UNIT_BYTES, 0, QFS_VALUE_MAX},
                          .limits_history = TRUE,
                          .help = "limit on the total size of files; 0: none"},
    [QFS_SETTING_COMPRESSION] = {.name = "compression",
                                 .range = {QFS_UNIT_COMPRESSION, 0, 1},
                                 .default_value = 1,
                                 .help = "how new data is compressed: zstd or none"},
    [QFS_SETTING_HISTORY] = {.name = "history",
                             .range = {QFS_UNIT_SECONDS, 0, CENTURY_S},
                             .default_value = QFS_HISTORY_S_DEFAULT,
                             .scope = QFS_SETTING_OF_BOTH,
                             .limits_history = TRUE,
                             .help = "how long history and the trash are kept"},
    [QFS_SETTING_HISTORY_SIZE] = {.name = "history_size",
                                  .range = {QFS_UNIT_BYTES, 0, QFS_VALUE_MAX},
                                  .default_value = QFS_HISTORY_SIZE_DEFAULT,
                                  .scope = QFS_SETTING_OF_BOTH,
                                  .limits_history = TRUE,
                                  .help = "limit on the disk space of history; 0: none"},
    [QFS_SETTING_SNAPSHOT_INTERVAL] = {.name = "snapshot_interval",
                                       .range = {QFS_UNIT_MILLISECONDS, 100, 3600000},
                                       .default_value = (guint64)QFS_SNAPSHOT_INTERVAL_S * 1000,
                                       .help = "time from a change to the next snapshot"},
    [QFS_SETTING_TOMBSTONE_GRACE] = {.name = "tombstone_grace",
                                     .range = {QFS_UNIT_SECONDS, 0, CENTURY_S},
                                     .default_value = DAY_S,
                                     .scope = QFS_SETTING_OF_BOTH,
                                     .help = "how long records of deleted keys are kept"},
    [QFS_SETTING_SCRUB_INTERVAL] = {.name = "scrub_interval",
                                    .range = {QFS_UNIT_SECONDS, 0, CENTURY_S},
                                    .default_value = DAY_S,
                                    .help = "how often all data is verified; 0: never"},
    [QFS_SETTING_GC_DELAY] = {.name = "gc_delay",
                              .range = {QFS_UNIT_SECONDS, 3, MONTH_S},
                              .default_value = 60,
                              .scope = QFS_SETTING_OF_ETCD,
                              .help = "how long unused data of large files is kept"},
    [QFS_SETTING_COMPACT] = {.name = "compact",
                             .range = {QFS_UNIT_SECONDS, 0, MONTH_S},
                             .default_value = 300,
                             .scope = QFS_SETTING_OF_ETCD,
                             .help = "compact older etcd revisions; 0: never"},
    [QFS_SETTING_ETCD_QUOTA] = {.name = "etcd_quota",
                                .range = {QFS_UNIT_BYTES, 0, G_GUINT64_CONSTANT(1) << 40},
                                .scope = QFS_SETTING_OF_ETCD,
                                .help = "a lower quota than etcd's own; 0: none"},
};

GQuark qfs_settings_error_quark(void) {
  return g_quark_from_static_string("qfs-settings-error");
}

gboolean qfs_setting_find(const char *name, QfsSetting *out) {
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    if (strcmp(qfs_setting_table[i].name, name) == 0) {
      *out = i;
      return TRUE;
    }
  return FALSE;
}

gboolean qfs_setting_applies(QfsSetting setting, gboolean is_etcd) {
  return qfs_setting_table[setting].scope !=
         (is_etcd ? QFS_SETTING_OF_EMBEDDED : QFS_SETTING_OF_ETCD);
}

gboolean qfs_setting_discards(const QfsSettings *settings, QfsSetting setting) {
  const guint64 value = qfs_settings_get(settings, setting);
  const gboolean is_lower = value < qfs_setting_table[setting].default_value;
  switch (setting) {
  case QFS_SETTING_HISTORY:
  case QFS_SETTING_TOMBSTONE_GRACE:
  case QFS_SETTING_GC_DELAY:
    return is_lower;
  case QFS_SETTING_HISTORY_SIZE:
    return is_lower && value != 0;
  case QFS_SETTING_ETCD_QUOTA:
    return value != 0;
  default:
    return FALSE;
  }
}

gboolean qfs_settings_check_engine(const QfsSettings *settings, gboolean is_etcd, GError **error) {
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    if (settings->is_set[i] && !qfs_setting_applies(i, is_etcd)) {
      g_set_error(error, QFS_SETTINGS_ERROR, 0, "the setting %s %s a store in etcd",
                  qfs_setting_table[i].name, is_etcd ? "does not apply to" : "applies only to");
      return FALSE;
    }
  return TRUE;
}

guint64 qfs_settings_get(const QfsSettings *settings, QfsSetting setting) {
  return settings->is_set[setting] ? settings->value[setting]
                                   : qfs_setting_table[setting].default_value;
}

char *qfs_settings_text(const QfsSettings *settings, QfsSetting setting) {
  return qfs_unit_format(qfs_setting_table[setting].range.unit,
                         qfs_settings_get(settings, setting));
}

void qfs_settings_set(QfsSettings *settings, QfsSetting setting, guint64 value) {
  const QfsRange *range = &qfs_setting_table[setting].range;
  g_assert(value >= range->min && value <= range->max);
  settings->is_set[setting] = TRUE;
  settings->value[setting] = value;
}

gboolean qfs_settings_parse(QfsSettings *settings, QfsSetting setting, const char *text,
                            GError **error) {
  const QfsSettingInfo *info = &qfs_setting_table[setting];
  guint64 value;
  if (!qfs_range_parse(&info->range, text, &value)) {
    g_autofree char *expected = qfs_range_describe(&info->range);
    g_set_error(error, QFS_SETTINGS_ERROR, 0, "invalid setting %s=%s: expected %s", info->name,
                text, expected);
    return FALSE;
  }
  if (setting == QFS_SETTING_ETCD_QUOTA && value != 0 && value < ETCD_QUOTA_MIN) {
    g_set_error(error, QFS_SETTINGS_ERROR, 0, "invalid setting %s=%s: expected at least 1M, or 0",
                info->name, text);
    return FALSE;
  }
  qfs_settings_set(settings, setting, value);
  return TRUE;
}

gboolean qfs_settings_merge(QfsSettings *settings, const QfsSettings *changes) {
  gboolean is_modified = FALSE;
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    if (changes->is_set[i]) {
      is_modified |= !settings->is_set[i] || settings->value[i] != changes->value[i];
      qfs_settings_set(settings, i, changes->value[i]);
    }
  return is_modified;
}

char *qfs_settings_to_list(const QfsSettings *settings) {
  GString *list = g_string_new(NULL);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    if (settings->is_set[i]) {
      g_autofree char *text = qfs_settings_text(settings, i);
      g_string_append_printf(list, "%s%s=%s", list->len > 0 ? "," : "", qfs_setting_table[i].name,
                             text);
    }
  return g_string_free(list, FALSE);
}
