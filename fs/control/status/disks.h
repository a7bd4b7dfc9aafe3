/* disks.h - determines which nodes share a disk and how many disk failures the store tolerates.
 *
 * Disks are identified by their file system, so two partitions of one disk count as two disks.
 *
 * These are pure functions of the engine's status. They cannot fail, and any thread may call
 * them.
 */
#pragma once

#include "cluster/engine.h"

/* Returns the number of disks that the nodes occupy, or 0 if any node is not in sync. */
guint qfs_disks_count(const QfsEngineStatus *status);
/* Returns a newly allocated description of how the in-sync nodes are spread over disks and how
 * many disks may fail. Returns NULL if no node is in sync. */
char *qfs_disks_describe(const QfsEngineStatus *status);

/* Looks for a shared disk that is a single point of failure, because it holds several nodes, and
 * more than may fail at once. Returns the nodes on the worst such disk, or 0 if there is none.
 * The result depends only on where the nodes are, and not on how their directories were
 * configured. A node that is down is assumed to be on its last known disk, and a node that is
 * being removed is ignored. */
QfsNodeSet qfs_disks_shared(const QfsEngineStatus *status);
/* Returns a newly allocated warning about the nodes that qfs_disks_shared reports, such as "all
 * nodes share one disk", or NULL if there are none. */
char *qfs_disks_warning(const QfsEngineStatus *status);
/* Returns newly allocated advice on how to spread the nodes over disks. Returns NULL if
 * qfs_disks_shared finds no shared disk, or if the store has too few nodes or replicas for any
 * layout to survive a disk failure. */
char *qfs_disks_advice(const QfsEngineStatus *status);
/* Returns a newly allocated warning if some node that is up could not repair a corrupt page for lack
 * of disk space, and otherwise NULL. */
char *qfs_disks_salvage_warning(const QfsEngineStatus *status);
