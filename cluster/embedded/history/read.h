/* read.h - serves GET and LIST from a snapshot.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* These functions serve GET and LIST from the snapshot request->snapshot. They fail with QFS_STALE
 * if the snapshot has been deleted, and with QFS_IO if the requested names may have been lost. */
void qfs_op_get_history(QfsCoordinator *c, QfsRequest *request);
void qfs_op_list_history(QfsCoordinator *c, QfsRequest *request);
