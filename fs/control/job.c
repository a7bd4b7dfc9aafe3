/* job.c - starts a background job, for the verb JOB and the files .quorumfs/gc and .quorumfs/scrub. */
#include "fs/control/control_private.h"
#include "fs/util/log.h"

#include <errno.h>

static QfsRequest *new_request(const ControlOrigin *origin, QfsRequestType type) {
  return qfs_request_new(type, NULL, control_request_done, g_memdup2(origin, sizeof *origin));
}

static void log_history_loss(QfsEngine *engine) {
  QfsEngineStatus *status = qfs_engine_status(engine);
  control_log_effects(status, &(QfsSettings){.is_set[QFS_SETTING_HISTORY] = TRUE});
  qfs_engine_status_free(status);
}

void control_start_job(const ControlOrigin *origin, QfsJob job, gint64 age_ms) {
  QfsEngine *engine = origin->control->engine;
  if (job == QFS_JOB_QUICK_SCRUB && qfs_engine_is_multihost(engine)) {
    g_log(G_LOG_DOMAIN, QFS_LOG_REFUSAL, "a quick scrub is not supported by the etcd engine");
    origin->answer(origin, EOPNOTSUPP, NULL);
    return;
  }
  QfsRequest *request = NULL;
  switch (job) {
  case QFS_JOB_GC:
    request = new_request(origin, QFS_REQUEST_GC);
    break;
  case QFS_JOB_DISCARD_HISTORY:
    log_history_loss(engine);
    request = new_request(origin, QFS_REQUEST_SNAPSHOTS);
    request->snapshots.action = QFS_SNAPSHOTS_REMOVE_AUTOMATIC;
    request->snapshots.age_us = age_ms * 1000;
    break;
  case QFS_JOB_MEASURE_HISTORY:
    request = new_request(origin, QFS_REQUEST_SNAPSHOTS);
    request->snapshots.action = QFS_SNAPSHOTS_MEASURE;
    break;
  case QFS_JOB_SCRUB:
    request = new_request(origin, QFS_REQUEST_SCRUB);
    request->flags.scrub = QFS_SCRUB_VERIFY;
    break;
  case QFS_JOB_QUICK_SCRUB:
    request = new_request(origin, QFS_REQUEST_SCRUB);
    break;
  }
  g_assert(request != NULL);
  qfs_engine_submit(engine, request);
}
