/* failure.h - why a request failed, in words, with the way out. Any thread. */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

#define QFS_NO_REPLICAS "does not apply to a store in etcd, which keeps the replicas itself"

/* What `error` (an errno) means in a shared store; static. NULL: it speaks for itself. */
const char *qfs_failure_explain_shared(int error);
/* For the log, with what the engine knows of the cause; newly allocated. */
char *qfs_failure_describe(QfsEngine *engine, QfsStatus status);
/* The commands that give etcd its space back, one line for a shell; newly allocated. */
char *qfs_failure_space_recipe(const QfsSharedStatus *shared);

G_END_DECLS
