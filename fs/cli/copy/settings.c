/* settings.c - see settings.h. */
#include "fs/cli/copy/settings.h"

#include "fs/cli/client/configure.h"
#include "fs/cli/client/info.h"
#include "fs/cli/common/error.h"

#include <sys/statvfs.h>

/* A bucket lengthens the default of gc_delay, so that only suits a store of the same kind. */
static gboolean passes_gc_delay(const CopyEndpoint *target, const CliStoreInfo *source) {
  if (target->parsed->engine.etcd.s3_url == NULL)
    return !source->etcd.has_bucket;
  return source->etcd.has_bucket || qfs_settings_get(&source->settings, QFS_SETTING_GC_DELAY) !=
                                        qfs_setting_table[QFS_SETTING_GC_DELAY].default_value;
}

/* Returns the source's values of the settings that both stores have, including the defaults. */
static QfsSettings passed_settings(const CopyEndpoint *target, const CliStoreInfo *source) {
  QfsSettings settings = {0};
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    if (qfs_setting_applies(i, source->is_multihost) &&
        qfs_setting_applies(i, target->parsed->is_etcd))
      qfs_settings_set(&settings, i, qfs_settings_get(&source->settings, i));
  if (settings.is_set[QFS_SETTING_GC_DELAY])
    settings.is_set[QFS_SETTING_GC_DELAY] = passes_gc_delay(target, source);
  return settings;
}

/* ---- A new target ---- */

/* Returns the options for the source's numbers of nodes and replicas, as far as the target's own allow them. */
static char *inherit_counts(const CopyEndpoint *target, const CliStoreInfo *source) {
  if (source->is_multihost)
    return g_strdup("");
  guint nodes = MAX(source->embedded.nodes, target->replicas);
  for (guint i = nodes; i < QFS_NODES_MAX; i++)
    if (target->parsed->engine.node_dirs[i] != NULL)
      nodes = i + 1;
  if (target->nodes != 0 && target->nodes < source->embedded.replicas)
    return g_strdup("");
  return g_strdup_printf(",nodes=%u,replicas=%u", nodes, source->embedded.replicas);
}

void copy_settings_inherit(CopyEndpoint *target, const CopyEndpoint *source) {
  const gboolean is_etcd = target->store == NULL;
  if (target->options == NULL || (!is_etcd && copy_endpoint_may_exist(target)))
    return;
  g_autoptr(CliStoreInfo) info = cli_info_read(source->mounted, NULL);
  if (info == NULL)
    return;
  QfsSettings settings = passed_settings(target, info);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    settings.is_set[i] &= settings.value[i] != qfs_setting_table[i].default_value;
  if (is_etcd) {
    target->inherited = settings;
    return;
  }
  g_autofree char *inherited = qfs_settings_to_list(&settings), *given = target->options,
                  *counts = inherit_counts(target, info);
  /* Programs that delete unused files rely on the access times of a store that keeps them. */
  struct statvfs st;
  const gboolean has_atimes =
      (!info->is_multihost && info->embedded.keeps_atimes) ||
      (fstatvfs(source->mounted->root, &st) == 0 && (st.f_flag & ST_NOATIME) == 0);
  target->options = g_strconcat(inherited, counts, has_atimes ? ",relatime," : ",", given, NULL);
}

/* ---- The target of a move ---- */

/* Sets *out_present to the target's settings, and *out_changes to those that it is to have instead. */
static int find_changes(const CopyEndpoint *target, const CopyEndpoint *source,
                        QfsSettings *out_present, QfsSettings *out_changes) {
  g_autoptr(GError) error = NULL;
  g_autoptr(CliStoreInfo) from = cli_info_read(source->mounted, &error),
                          to = from != NULL ? cli_info_read(target->mounted, &error) : NULL;
  if (to == NULL)
    return cli_report_for("copy: cannot read the settings", error);
  *out_present = to->settings;
  *out_changes = passed_settings(target, from);
  qfs_settings_merge(out_changes, &target->parsed->settings);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    out_changes->is_set[i] &= out_changes->value[i] != qfs_settings_get(out_present, i);
  return CLI_OK;
}

static int configure(const CopyEndpoint *target, const QfsSettings *changes) {
  g_autofree char *list = qfs_settings_to_list(changes);
  if (*list == '\0')
    return CLI_OK;
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsRpcMessage) reply = cli_configure(target->mounted, changes, FALSE, &error);
  if (reply != NULL)
    return CLI_OK;
  cli_fail(cli_code(error->code),
           "copy: the source was not retired, because the target cannot be set to %s: %s", list,
           cli_failure_cause(error));
  return CLI_FAILED;
}

int copy_settings_make_room(const CopyEndpoint *target, const CopyEndpoint *source) {
  QfsSettings present = {0}, changes = {0};
  const int status = find_changes(target, source, &present, &changes);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    const guint64 old_value = qfs_settings_get(&present, i), new_value = changes.value[i];
    const gboolean is_limit = i == QFS_SETTING_SIZE || i == QFS_SETTING_ETCD_QUOTA;
    const gboolean rises = old_value != 0 && (new_value == 0 || new_value > old_value);
    changes.is_set[i] &= is_limit && rises;
  }
  return status == CLI_OK ? configure(target, &changes) : status;
}

int copy_settings_hand_over(const CopyEndpoint *target, const CopyEndpoint *source,
                            gboolean shares_etcd) {
  QfsSettings present = {0}, changes = {0};
  const int status = find_changes(target, source, &present, &changes);
  if (status != CLI_OK)
    return status;
  const gboolean inherits_compaction = changes.is_set[QFS_SETTING_COMPACT] &&
                                       changes.value[QFS_SETTING_COMPACT] != 0 &&
                                       !target->parsed->settings.is_set[QFS_SETTING_COMPACT];
  if (inherits_compaction && shares_etcd) {
    changes.is_set[QFS_SETTING_COMPACT] = FALSE;
    g_autofree char *kept = qfs_settings_text(&present, QFS_SETTING_COMPACT);
    cli_warn("copy: the target keeps compact=%s, because other programs may use its etcd", kept);
  }
  return configure(target, &changes);
}
