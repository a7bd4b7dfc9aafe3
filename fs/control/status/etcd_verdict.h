/* etcd_verdict.h - the health verdict (see verdict.h) of a store in etcd.
 *
 * The verdict is a pure function of the engine's status. It cannot fail, and any thread may
 * compute it.
 */
#pragma once

#include "cluster/engine_status.h"
#include "fs/control/status/verdict.h"

/* Returns the health verdict of a store in etcd; status->multihost must not be NULL. Free the
 * result with control_verdict_free. */
ControlVerdict *control_etcd_verdict_new(const QfsEngineStatus *status);
/* Returns TRUE if a host that may only read has lost that right too. */
gboolean control_etcd_denies_reads(const QfsEngineStatus *status);
