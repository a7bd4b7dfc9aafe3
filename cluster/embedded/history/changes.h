/* changes.h - finds the names that may have changed since a snapshot.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Serves a QFS_SNAPSHOTS_CHANGES request. */
void qfs_op_changes(QfsCoordinator *c, QfsRequest *request);
