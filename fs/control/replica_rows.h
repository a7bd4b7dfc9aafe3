/* replica_rows.h - finds out what each node of an embedded store holds for a key.
 *
 * The replicas are read directly, so no quorum is needed. They are read one after another, so the rows are not of one
 * point in time.
 *
 * Threading: any thread but the engine's may call these functions, which block.
 */
#pragma once

#include "cluster/engine.h"
#include "fs/protocol/replica_row.h"

/* Returns a QfsReplicaRow for each of the key's replicas, and for each other node that has a record. Unless it is NULL,
 * `out_newest` receives the record with the highest timestamp, or NULL. */
GArray *qfs_replica_rows(QfsEngine *engine, const char *key, QfsRecord **out_newest);
/* Likewise for a path below the mount point, in which the newest record of each parent counts. A hard link gives the
 * rows of its file. Returns 0 or an errno value, for which it may allocate *out_sentence. */
int qfs_replica_rows_of_path(QfsEngine *engine, const char *path, GArray **out_rows,
                             char **out_sentence);
