/* info.c - asks the daemon to describe its store. See info.h. */
#include "fs/cli/client/info.h"

#include "fs/cli/client/explain.h"
#include "fs/cli/client/rpc.h"

#include <errno.h>

CliStoreInfo *cli_info_read(const CliStore *store, GError **error) {
  g_autoptr(QfsRpcMessage) reply =
      cli_rpc_ask(store, CLI_RPC_DESCRIBES, &(QfsRpcMessage){.verb = QFS_VERB_INFO}, error);
  if (reply == NULL)
    return NULL;
  CliStoreInfo *info = qfs_store_info_decode(reply->data);
  if (info == NULL)
    cli_set_errno(error, NULL, EPROTO, cli_explain(store, CLI_WHILE_DESCRIBING, EPROTO));
  return info;
}

gboolean cli_info_refresh(CliStoreInfo *info, const CliStore *store, GError **error) {
  g_autoptr(CliStoreInfo) other = cli_info_read(store, error);
  if (other == NULL)
    return FALSE;
  const CliStoreInfo earlier = *info;
  *info = *other;
  *other = earlier;
  return TRUE;
}

const QfsSnapshotInfo *cli_info_snapshot(const CliStoreInfo *info, guint index) {
  g_assert(index < info->snapshots->len);
  return &g_array_index(info->snapshots, QfsSnapshotInfo, index);
}

const QfsSnapshotInfo *cli_info_find_snapshot(const CliStoreInfo *info, const char *name) {
  const QfsSnapshotInfo *found = NULL;
  for (guint i = 0; i < info->snapshots->len; i++) {
    const QfsSnapshotInfo *snapshot = cli_info_snapshot(info, i);
    if (g_strcmp0(snapshot->name, name) == 0 && (found == NULL || !snapshot->is_automatic))
      found = snapshot;
  }
  return found;
}

guint cli_info_count_named(const CliStoreInfo *info) {
  guint count = 0;
  for (guint i = 0; i < info->snapshots->len; i++)
    count += !cli_info_snapshot(info, i)->is_automatic;
  return count;
}
