/* disks.h - which nodes share a disk, and how many disks may fail.
 *
 * A disk is a filesystem: two partitions of one disk look like two. Pure functions of an engine's
 * status; any thread.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

/* On how many disks the nodes are; 0: not all of them are in sync. */
guint qfs_disks_count(const QfsEngineStatus *status);
/* "nodes 4 and 5 share one; any one of 4 may fail", of the nodes in sync; newly allocated, NULL:
 * there is none. */
char *qfs_disks_describe(const QfsEngineStatus *status);
/* Was the node given a directory outside of the store's? */
gboolean qfs_disks_is_own(const QfsEngineStatus *status, guint node);

/* The nodes of a disk whose loss would cost the store its majority, or a key all its replicas,
 * though some of them were given directories of their own; 0: there is none. In the store's own
 * directory nobody expects disks of their own. */
QfsNodeSet qfs_disks_shared(const QfsEngineStatus *status);

G_END_DECLS
