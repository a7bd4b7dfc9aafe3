/* job.h - starts the daemon's background jobs, and tells how far they are.
 *
 * Errors and threading: as in rpc.h.
 */
#pragma once

#include "fs/cli/client/info.h"
#include "fs/protocol/rpc_message.h"

typedef struct {
  gboolean is_running;
  const char *waits_for; /* What blocks the job, or NULL. It belongs to the description. */
  gboolean has_percent;
  guint percent;
} CliJobState;

/* Starts `job`, without waiting for its end. `given_us` is the qfs_boottime_us at which the user gave the
 * command; what was deleted later is not discarded. */
gboolean cli_job_start(const CliStore *store, QfsJob job, gint64 given_us, GError **error);
/* Fails unless the caller may start jobs, which also decides whether she may change snapshots. */
gboolean cli_job_check_permission(const CliStore *store, GError **error);
CliJobState cli_job_state(const CliStoreInfo *info, QfsJob job);

/* Like cli_info_read, but first waits up to ten seconds until the history has been measured, if the caller
 * may start that job. */
CliStoreInfo *cli_job_measure_history(const CliStore *store, GError **error);
