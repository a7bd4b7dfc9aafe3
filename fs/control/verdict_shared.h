/* verdict_shared.h - the part of control_verdict.h for a store in etcd. */
#pragma once

#include "fs/control/control_verdict.h"

G_BEGIN_DECLS

ControlVerdict *control_shared_verdict_new(const QfsEngineStatus *status);

G_END_DECLS
