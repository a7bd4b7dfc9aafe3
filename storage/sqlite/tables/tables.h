/* tables.h - opens the SQLite tables of a replica, without a write buffer. Private to storage/.
 *
 * Threading and errors: as in replica.h.
 */
#pragma once

#include "storage/replica.h"

/* These functions open the tables as a writer or as a reader. They take the arguments of
 * qfs_sqlite_replica_open and qfs_sqlite_replica_open_reader, and the result is a QfsConnection.
 * If the database must first be converted (salvage.h), qfs_tables_open_current sets
 * *out_is_earlier and returns NULL without an error. */
QfsReplica *qfs_tables_open_current(const char *dir, guint32 node, gboolean create,
                                    gboolean sync_always, gboolean *out_is_earlier, GError **error);
QfsReplica *qfs_tables_open_reader(const char *dir, GError **error);
/* Locks the lock file of the replica in `dir` and returns its descriptor. The caller closes the
 * descriptor to release the lock. On failure returns -1 and sets `error`, which is
 * QFS_REPLICA_ERROR_IO if another process holds the lock. */
int qfs_tables_lock(const char *dir, guint32 node, GError **error);
