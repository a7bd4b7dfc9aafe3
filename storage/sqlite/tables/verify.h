/* verify.h - checks a replica's database as it is on the disk. Private to storage/.
 *
 * The check moves the logs into the database, evicts the database and the chunk file from the
 * kernel's page cache, and runs SQLite's `PRAGMA integrity_check` on a new connection. That reads
 * every page in use from the disk and verifies its checksum (page_checksum.h). It also compares
 * each index with its table, which reveals a lost write. The data of chunks is verified later, by
 * chunk_walk, whose reads then come from the disk too.
 *
 * The rows are also compared with their sums in the metadata (QfsCounters). That reveals a write that
 * was lost in a table and in all its indexes, even without a map of the pages (page_map.h).
 *
 * SQLite cannot pause its check, so the daemon runs it on a separate thread. The WAL
 * cannot restart while that thread runs.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

/* Implements `verify` of QfsReplicaOps. */
gboolean qfs_verify_step(QfsReplica *replica, gboolean *out_done, GError **error);
/* Loads the counters of a writer that is being opened, and starts the map of its pages. If no saved map
 * fits, the calling thread checks the whole database first, and reports its progress to its activity.
 * A failure leaves the database and the saved map as they are. If the saved map is newer than the
 * database, this function sets has_lost_commits instead of starting the map. */
gboolean qfs_verify_start_map(QfsConnection *connection, GError **error);
/* Returns how often the check has read a page so far, or 0 if `verify` is NULL. */
guint qfs_verify_pages_read(const QfsVerify *verify);
/* Cancels the check, waits for its thread and frees it. Accepts NULL. */
void qfs_verify_free(QfsVerify *verify);
/* Implements QfsReplicaOps.forget_lost_commits: lets the new map replace the saved one. */
void qfs_verify_forget_lost_commits(QfsReplica *replica);
