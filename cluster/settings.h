/* settings.h - the settings of a store: their names, ranges, defaults and help texts.
 *
 * A setting describes the store, as opposed to one mount of it. The embedded engine saves the
 * settings in store.conf and the etcd engine saves them in etcd, and all of them can be changed
 * while the store is in use. The mount options, their help text, store.conf and `quorumfs config`
 * are all derived from qfs_setting_table.
 *
 * Errors: one-line messages in the domain QFS_SETTINGS_ERROR. Outputs are unchanged on failure.
 *
 * Threading: the functions have no shared state and never block.
 */
#pragma once

#include "cluster/units.h"

typedef enum {
  QFS_SETTING_SYNC,
  QFS_SETTING_SIZE,
  QFS_SETTING_COMPRESSION,
  QFS_SETTING_HISTORY,
  QFS_SETTING_HISTORY_SIZE,
  QFS_SETTING_SNAPSHOT_INTERVAL,
  QFS_SETTING_TOMBSTONE_GRACE,
  QFS_SETTING_SCRUB_INTERVAL,
  QFS_SETTING_GC_DELAY,
  QFS_SETTING_COMPACT,
  QFS_SETTING_ETCD_QUOTA,
  QFS_N_SETTINGS
} QfsSetting;

/* The engines whose stores have a setting. */
typedef enum { QFS_SETTING_OF_EMBEDDED, QFS_SETTING_OF_ETCD, QFS_SETTING_OF_BOTH } QfsSettingScope;

typedef struct {
  const char *name;
  QfsRange range;
  guint64 default_value;
  QfsSettingScope scope;
  /* TRUE if lowering this setting may make the store remove automatic snapshots. */
  gboolean limits_history;
  const char *help;
} QfsSettingInfo;

extern const QfsSettingInfo qfs_setting_table[QFS_N_SETTINGS];

/* Values for some or all of the settings. A zero-initialized struct has none set. */
typedef struct {
  gboolean is_set[QFS_N_SETTINGS];
  /* Each value is in the unit that qfs_setting_table gives for its setting. */
  guint64 value[QFS_N_SETTINGS];
} QfsSettings;

#define QFS_SETTINGS_ERROR (qfs_settings_error_quark())
GQuark qfs_settings_error_quark(void);

/* Looks up a setting by name. Returns FALSE if there is none. */
gboolean qfs_setting_find(const char *name, QfsSetting *out);
/* Returns TRUE if a store of the etcd engine (`is_etcd`) or of the embedded engine has `setting`. */
gboolean qfs_setting_applies(QfsSetting setting, gboolean is_etcd);
/* Returns TRUE if `settings` has a value for `setting` with which a store in etcd may discard data
 * that it keeps by default. */
gboolean qfs_setting_discards(const QfsSettings *settings, QfsSetting setting);
/* Fails if a setting that is set in `settings` does not apply to the given engine. */
gboolean qfs_settings_check_engine(const QfsSettings *settings, gboolean is_etcd, GError **error);

/* Returns the value of `setting`, or its default if it is not set. */
guint64 qfs_settings_get(const QfsSettings *settings, QfsSetting setting);
/* Returns the result of qfs_settings_get as newly allocated text with a unit, such as "7d". */
char *qfs_settings_text(const QfsSettings *settings, QfsSetting setting);
/* Sets `setting` to `value`, which must be in its range. */
void qfs_settings_set(QfsSettings *settings, QfsSetting setting, guint64 value);
/* Sets `setting` from text such as "7d". Fails if the text is not a valid value. */
gboolean qfs_settings_parse(QfsSettings *settings, QfsSetting setting, const char *text,
                            GError **error);
/* Copies the values that are set in `changes` to `settings`. Returns TRUE if that modified
 * `settings`. */
gboolean qfs_settings_merge(QfsSettings *settings, const QfsSettings *changes);
/* Returns the values that are set as a newly allocated, possibly empty list such as
 * "sync=on,history=7d". */
char *qfs_settings_to_list(const QfsSettings *settings);
