/* quarantine.h - renames an unusable replica, so that it can be inspected while a new one takes
 * its place.
 *
 * A previously quarantined replica may be the last copy of some data. A new quarantine
 * deletes its predecessor only if two older ones are kept and the predecessor holds no more records
 * than the new one. The files are:
 *
 * - replica.damaged, with -wal, -shm and the other suffixes, is the quarantined replica. The
 *   sqlite3 shell can open it. A number is appended to a name that is occupied by something that
 *   cannot be replaced.
 * - replica.damaged.txt gives the reason in one line.
 * - replica.damaged.2, .3 and so on are earlier replicas, the oldest first.
 * - replica.new/replica.db is the new replica before it is moved into place.
 *
 * Threading: this process must not have a connection to the replica open while it is
 * quarantined.
 * Errors: functions with a GError parameter report errors in QFS_REPLICA_ERROR.
 */
#pragma once

#include "storage/replica.h"

/* Renames the files of the corrupt replica in `dir`. With `has_replacement`, the complete replica in
 * the directory of qfs_replica_begin_replacement then takes its place. */
gboolean qfs_replica_set_aside(const char *dir, const char *reason, gboolean has_replacement,
                               GError **error);
/* Returns the directory, newly allocated and not yet created, in which the replacement for the
 * database in `dir` is built. Returns NULL on failure. */
char *qfs_replica_begin_replacement(const char *dir, GError **error);
/* Deletes an unfinished replacement. */
void qfs_replica_cancel_replacement(const char *dir);
/* Deletes the database in `dir` and moves its replacement into place. The replacement must be
 * closed and on stable storage. The redo log and the chunk file stay. Fails with
 * QFS_REPLICA_ERROR_IO. The old database may then be gone already, in which case
 * qfs_replica_end_replacement tries again to finish the move. */
gboolean qfs_replica_replace_database(const char *dir, GError **error);
/* Creates hard links to the database in `dir` and its WAL under the file names of a quarantined
 * replica, so that both survive qfs_replica_replace_database. `reason` is recorded as the reason
 * for the quarantine. Does nothing if a replica is already in quarantine or the file system has no
 * hard links. */
void qfs_replica_keep_database(const char *dir, const char *reason);
/* Completes an interrupted replacement if the old database is gone, and otherwise undoes it.
 * Called when a replica is opened. After a failure, the replacement may be the only database. */
gboolean qfs_replica_end_replacement(const char *dir, GError **error);
/* Fails with QFS_REPLICA_ERROR_FOREIGN if a directory, symbolic link, FIFO or device has the
 * name of one of the replica's files. Opening such an entry could have arbitrary effects. */
gboolean qfs_replica_has_plain_files(const char *dir, GError **error);
/* Renames the entry `name` in `dir` to NAME.damaged if it is not a regular file, so that a file
 * can be created in its place. */
gboolean qfs_replica_clear_place(const char *dir, const char *name, GError **error);
/* Returns TRUE if `dir` contains a quarantined replica. */
gboolean qfs_replica_has_quarantine(const char *dir);
/* Returns the reason why the replica in `dir` was quarantined, or NULL if there is no
 * quarantined replica. The caller frees the result. */
char *qfs_replica_quarantine_reason(const char *dir);
/* Deletes the quarantined replicas in `dir`, except those that may belong to a store other than the
 * one with the UUID `store`. Returns TRUE if it has deleted any. */
gboolean qfs_replica_discard_quarantine(const char *dir, const char *store);

/* Returns TRUE if the label of the replica in `dir`, or else its copy of store.conf, names a store other
 * than the one with the UUID `store`. A NULL or empty `store` matches every replica. */
gboolean qfs_replica_is_foreign(const char *dir, const char *store);
/* Deletes the replica of the store with the UUID `store` from `dir`, including its quarantined
 * predecessors. Keeps all other files, even one such as replica.db.bak, and does nothing if the
 * replica belongs to another store or its label cannot be read. Errors are ignored. */
void qfs_replica_remove(const char *dir, const char *store);
/* The same for a replica that the caller has made itself, whose label need not be readable. */
void qfs_replica_remove_own(const char *dir, const char *store);
