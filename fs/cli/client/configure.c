/* configure.c - see configure.h. */
#include "fs/cli/client/configure.h"

#include <string.h>

QfsRpcMessage *cli_configure(const CliStore *store, const QfsSettings *changes, gboolean is_dry_run,
                             GError **error) {
  char *list = qfs_settings_to_list(changes);
  g_autoptr(GBytes) data = g_bytes_new_take(list, strlen(list));
  const QfsRpcMessage request = {
      .verb = QFS_VERB_CONFIGURE, .data = data, .configure.is_dry_run = is_dry_run};
  return cli_rpc_ask(store, CLI_RPC_ADMINISTERS | CLI_RPC_WRITES, &request, error);
}
