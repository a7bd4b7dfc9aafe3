/* job.c - sends the verb JOB. See job.h. */
#include "fs/cli/client/job.h"

#include "cluster/multihost.h"
#include "fs/cli/client/rpc.h"

#define JOB_FLAGS (CLI_RPC_ADMINISTERS | CLI_RPC_WRITES)
#define MEASURE_POLL_US (20 * 1000)
/* On a busy store a measurement may never be current. An earlier one is then used. */
#define MEASURE_POLLS_MAX (10 * G_USEC_PER_SEC / MEASURE_POLL_US)

gboolean cli_job_start(const CliStore *store, QfsJob job, gint64 given_us, GError **error) {
  g_autoptr(CliRpc) rpc = cli_rpc_open(store, JOB_FLAGS, error);
  if (rpc == NULL)
    return FALSE;
  /* The age is taken after the last path lookup, because those block while the host is cut off. Unlike a
   * time, it means the same in the daemon's time namespace. */
  const gint64 age_ms = (qfs_boottime_us() - given_us) / 1000;
  g_assert(age_ms >= 0);
  const QfsRpcMessage request = {.verb = QFS_VERB_JOB,
                                 .job = {.kind = job, .age_ms = (guint32)MIN(age_ms, G_MAXUINT32)}};
  g_autoptr(QfsRpcMessage) reply = cli_rpc_call(rpc, &request, error);
  return reply != NULL;
}

gboolean cli_job_check_permission(const CliStore *store, GError **error) {
  const QfsRpcMessage request = {.verb = QFS_VERB_JOB, .job.is_dry_run = TRUE};
  g_autoptr(QfsRpcMessage) reply = cli_rpc_ask(store, JOB_FLAGS, &request, error);
  return reply != NULL;
}

CliJobState cli_job_state(const CliStoreInfo *info, QfsJob job) {
  switch (job) {
  case QFS_JOB_GC:
    return (CliJobState){.is_running = info->gc.is_running, .waits_for = info->waits_for.gc};
  case QFS_JOB_DISCARD_HISTORY:
  case QFS_JOB_MEASURE_HISTORY:
    return (CliJobState){.is_running = info->history.is_busy, .waits_for = info->waits_for.history};
  case QFS_JOB_SCRUB:
  case QFS_JOB_QUICK_SCRUB:
    return (CliJobState){.is_running = info->scrub.is_requested,
                         .waits_for = info->waits_for.scrub,
                         .has_percent = TRUE,
                         .percent = info->scrub.percent};
  }
  g_assert_not_reached();
}

CliStoreInfo *cli_job_measure_history(const CliStore *store, GError **error) {
  if (!cli_job_start(store, QFS_JOB_MEASURE_HISTORY, qfs_boottime_us(), NULL))
    return cli_info_read(store, error);
  for (guint polls = 0;; polls++) {
    g_autoptr(CliStoreInfo) info = cli_info_read(store, error);
    if (info == NULL)
      return NULL;
    const CliJobState state = cli_job_state(info, QFS_JOB_MEASURE_HISTORY);
    if (!state.is_running || state.waits_for != NULL || polls == MEASURE_POLLS_MAX)
      return g_steal_pointer(&info);
    g_usleep(MEASURE_POLL_US);
  }
}
