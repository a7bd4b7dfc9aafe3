/* usage.h - attributes the disk space of history to files and directories, during a sweep.
 *
 * Only what `gc --history` would free is counted, in bytes of one replica. Every directory has a
 * total, but only the files with the most history are remembered by name, which bounds the memory.
 *
 * All functions run inside a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/replication/history_state.h"

QfsUsage *qfs_usage_new(void);
void qfs_usage_free(QfsUsage *usage); /* Accepts NULL. */
/* Counts `bytes` of the historical version `version`. Call it with 0 bytes for a directory whose space
 * does not count, because its name may be needed. */
void qfs_usage_add(QfsUsage *usage, const QfsRecord *version, guint64 bytes);
/* Returns the result of QFS_SNAPSHOTS_USAGE as new bytes. `usage` may be NULL. */
GBytes *qfs_usage_encode(const QfsUsage *usage);
