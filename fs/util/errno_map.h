/* errno_map.h - the single place where a QfsStatus is converted to an errno value. The function
 * is pure and may be called from any thread. */
#pragma once

#include "cluster/status.h"

/* Returns the positive errno value for `status`, or 0 for QFS_OK. Only QFS_DENIED yields EACCES,
 * and only QFS_CANCELED yields EINTR. */
int qfs_status_to_errno(QfsStatus status);
