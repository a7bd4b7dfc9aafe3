/* stalled_jobs.h - notices background jobs that are due but make no progress.
 *
 * All functions run inside a coordinator event, never block and cannot fail. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Restarts the stall timer of each job that is not due, so that only time with pending work counts
 * as a stall. Must be called at the start and at every timer event. */
void qfs_jobs_tick(QfsCoordinator *c);
/* Fills in stalled_job and is_stall_expected. */
void qfs_stalled_jobs_status(const QfsCoordinator *c, QfsEngineStatus *out);
