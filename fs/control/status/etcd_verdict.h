/* etcd_verdict.h - the part of verdict.h for a store in etcd. */
#pragma once

#include "fs/control/status/verdict.h"

G_BEGIN_DECLS

ControlVerdict *control_shared_verdict_new(const QfsEngineStatus *status);

G_END_DECLS
