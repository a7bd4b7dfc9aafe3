/* history_loss.c - see history_loss.h. */
#include "fs/cli/history/common/history_loss.h"

#include "fs/cli/client/configure.h"
#include "fs/cli/client/job.h"
#include "fs/cli/client/rpc.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/common/history.h"

#include <string.h>

void cli_announce_history_loss(const char *command, const CliStore *store,
                               const QfsSettings *changes) {
  if (cli_run.quiet ||
      !(changes->is_set[QFS_SETTING_HISTORY] || changes->is_set[QFS_SETTING_HISTORY_SIZE] ||
        changes->is_set[QFS_SETTING_SIZE] || changes->is_set[QFS_SETTING_ETCD_QUOTA]))
    return;
  qfs_store_info_free(cli_job_measure_history(store, NULL));
  g_autoptr(QfsRpcMessage) reply = cli_configure(store, changes, TRUE, NULL);
  if (reply != NULL && g_bytes_get_size(reply->data) > 0)
    cli_note("%s: %s%.*s", command, cli_run.dry_run ? "this change would mean " : "",
             (int)g_bytes_get_size(reply->data), (const char *)g_bytes_get_data(reply->data, NULL));
}
