/* disk_use.h - measures the disk space of a replica's files. replica.h declares the estimates for
 * single rows.
 *
 * Threading: the function has no state, and any thread may call it.
 */
#pragma once

#include "storage/replica.h"

/* Returns the bytes on disk of the directory `dir` and of all the replica's files in it, including
 * quarantined ones, as du(1) counts it. Files that cannot be examined count as 0. Blocks. */
guint64 qfs_disk_use_of_replica(const char *dir);
