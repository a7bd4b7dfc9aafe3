/* settings.c - reads the store's settings from the mirror, and builds the writes that save them. */
#include "cluster/etcd/session/settings.h"

#include <string.h>

static EtcdKey key_of(QfsSetting setting) {
  return etcd_join(ETCD_SETTINGS, qfs_setting_table[setting].name);
}

static void load_saved(EtcdSettings *settings, QfsSetting setting, GBytes *value) {
  gsize size;
  const char *data = g_bytes_get_data(value, &size);
  g_autofree char *text = g_strndup(size > 0 ? data : "", size);
  if (qfs_settings_parse(&settings->current, setting, text, NULL))
    return;
  qfs_settings_set(&settings->current, setting, qfs_setting_table[setting].range.max);
  settings->damaged = qfs_setting_table[setting].name;
}

static void load(EtcdSettings *settings) {
  settings->current = (QfsSettings){0};
  settings->revision = 0;
  settings->damaged = NULL;
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    const EtcdSlot *slot = etcd_mirror_find(settings->mirror, key_of(i).text);
    if (slot != NULL && qfs_setting_applies(i, TRUE))
      load_saved(settings, i, slot->value);
  }
  /* Take the revision from all saved keys, including settings that only another version knows.
   * Guards (gc/guard.h) compare it with the whole range. */
  ETCD_FOR_EACH (slot, settings->mirror, ETCD_SETTINGS)
    settings->revision = MAX(settings->revision, slot->revision);
}

void etcd_settings_init(EtcdSettings *settings, const EtcdMirror *mirror,
                        const QfsEngineConfig *config) {
  *settings = (EtcdSettings){.mirror = mirror, .config = config};
  load(settings);
}

void etcd_settings_follow(EtcdSettings *settings, const GArray *events) {
  gboolean may_have_changed = events == NULL;
  for (guint i = 0; !may_have_changed && i < events->len; i++)
    may_have_changed = g_str_has_prefix(g_array_index(events, EtcdRow, i).key, ETCD_SETTINGS);
  if (may_have_changed)
    load(settings);
}

void etcd_settings_put(const EtcdMirror *unless_in, EtcdTxn *txn, const QfsSettings *changes) {
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    const EtcdKey key = key_of(i);
    if (!changes->is_set[i] || !qfs_setting_applies(i, TRUE) ||
        (unless_in != NULL && etcd_mirror_find(unless_in, key.text) != NULL))
      continue;
    if (unless_in != NULL)
      etcd_if_revision(txn, ETCD_REVISION_IS, key.text, NULL, 0);
    char *text = qfs_settings_text(changes, i);
    etcd_put(txn->then, key.text, g_bytes_new_take(text, strlen(text)));
  }
}

void etcd_settings_status(const EtcdSettings *settings, QfsMultihostStatus *status) {
  if (settings->damaged != NULL)
    qfs_multihost_status_warn(status,
                              "the saved value of the setting %s is invalid, so its maximum "
                              "applies; set it again with 'quorumfs config'",
                              settings->damaged);
}
