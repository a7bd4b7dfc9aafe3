/* disks.h - determines which nodes share a disk and how many disk failures the store tolerates.
 *
 * Disks are identified by their file system, so two partitions of one disk count as two disks.
 *
 * These are pure functions of the engine's status. They cannot fail, and any thread may call
 * them.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

/* Returns the number of disks that the nodes occupy, or 0 if any node is not in sync. */
guint qfs_disks_count(const QfsEngineStatus *status);
/* Returns a newly allocated description of how the in-sync nodes are spread over disks and how
 * many disks may fail. Returns NULL if no node is in sync. */
char *qfs_disks_describe(const QfsEngineStatus *status);
/* Returns TRUE if node `node` (numbered from 1) was given a directory outside the store's
 * directory. */
gboolean qfs_disks_has_own_dir(const QfsEngineStatus *status, guint node);

/* Looks for a disk that is a single point of failure although the user placed at least one of
 * its nodes explicitly. Losing such a disk would cost the store its majority, or a key all of
 * its replicas. Returns the nodes on that disk, or 0 if there is no such disk. Nodes that are
 * all inside the store's directory are not reported, because they are expected to share a disk. */
QfsNodeSet qfs_disks_shared(const QfsEngineStatus *status);

G_END_DECLS
