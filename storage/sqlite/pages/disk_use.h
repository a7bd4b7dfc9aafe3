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

/* The largest size that the WAL of the new database reaches (checkpoint.c). */
#define QFS_SALVAGE_WAL_BYTES_MAX (G_GUINT64_CONSTANT(9) << 20)
/* The salvage leaves this much disk space to other nodes and programs. */
#define QFS_SALVAGE_SPARE_BYTES (G_GUINT64_CONSTANT(2) << 20)
/* The new database may be larger than the old one by one part in this many. */
#define QFS_SALVAGE_GROWTH_PARTS 16

/* Returns the bytes of free disk space that the salvage of a database needs whose pages in use take
 * `used_bytes`. The result is a whole number of MiB. */
guint64 qfs_salvage_bytes(guint64 used_bytes);
