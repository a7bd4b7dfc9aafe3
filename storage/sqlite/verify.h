/* verify.h - checks a replica's database as it is on the disk. Private to storage/.
 *
 * The check moves the logs into the database, evicts the database and the chunk file from the
 * kernel's page cache, and runs SQLite's `PRAGMA integrity_check` on a new connection. That reads
 * every page in use from the disk and verifies its checksum (page_checksum.h). It also compares
 * each index with its table, which reveals a lost write. The data of chunks is verified later, by
 * chunk_walk, whose reads then come from the disk too.
 *
 * A write that is lost in a table and in all its indexes passes that check. The rows are therefore
 * also compared with their sums in the metadata (QfsCounters). The sums go on differing after the
 * rows have been repaired, until qfs_verify_correct_sums is called.
 *
 * SQLite cannot pause its check, so a large database is checked by a separate thread. The WAL
 * cannot restart while that thread runs.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection.h"

/* These functions implement verify, verify_scans and correct_sums of QfsReplicaOps. */
gboolean qfs_verify_step(QfsReplica *replica, gboolean *out_done, gboolean *out_has_lost_writes,
                         GError **error);
gboolean qfs_verify_scans(QfsReplica *replica, gboolean is_thorough, gboolean *out_has_lost_writes,
                          GError **error);
gboolean qfs_verify_correct_sums(QfsReplica *replica, GError **error);
/* Returns how often the check has read a page so far, or 0 if `verify` is NULL. */
guint qfs_verify_pages_read(const QfsVerify *verify);
/* Cancels a running check and forgets all results. Must be called when the sums are replaced. */
void qfs_verify_forget(QfsConnection *connection);
/* Cancels the check, waits for its thread and frees it. Accepts NULL. */
void qfs_verify_free(QfsVerify *verify);
