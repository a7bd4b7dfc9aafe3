/* deletions.h - finds the latest deletion below a directory that no longer exists.
 *
 * The tombstones of a directory are found through its number, which a file of the same name does not
 * keep. The file's timestamp then stands for all of them (qfs_floor_of), so it must not be lower than
 * any. Threading: any thread may call the function, without holding a lock.
 */
#pragma once

#include "cluster/engine.h"

/* Is called exactly once. `timestamp` is valid only if `status` is QFS_OK. */
typedef void (*ControlDeletionFound)(QfsStatus status, guint64 timestamp, gpointer user_data);
/* Finds the highest timestamp of all tombstones and floors below `tombstone`, at any depth. */
void control_find_latest_deletion(QfsEngine *engine, const QfsRecord *tombstone,
                                  ControlDeletionFound found, gpointer user_data);
