/* bad_row.h - identifies and replaces rows that do not match their checksum. Private to
 * storage/.
 *
 * A corrupt row is replaced only if its stored bytes have not changed since the caller examined
 * it.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

/* These functions remember a record or chunk as the connection's latest corrupt row. The first
 * takes ownership of `placeholder`, and the second copies its argument. */
void qfs_bad_row_note_record(QfsConnection *connection, QfsRecord *placeholder);
void qfs_bad_row_note_chunk(QfsConnection *connection, const QfsChunk *chunk);

/* Returns the fingerprint of the statement's current row, which is a digest of its columns as
 * stored. The result is never 0. */
guint64 qfs_bad_row_fingerprint(sqlite3_stmt *row);

/* These functions implement bad_row, known_damage, record_fingerprint, record_repair and
 * record_walk of QfsReplicaOps. */
gboolean qfs_bad_row_known_damage(QfsReplica *replica, guint limit, GPtrArray *bad, GError **error);
const QfsBadRow *qfs_bad_row(QfsReplica *replica);
gboolean qfs_bad_row_record_fingerprint(QfsReplica *replica, const char *key,
                                        guint64 *out_fingerprint, GError **error);
gboolean qfs_bad_row_record_repair(QfsReplica *replica, const char *key, guint64 fingerprint,
                                   const QfsRecord *record, gboolean *out_done, GError **error);
gboolean qfs_bad_row_record_walk(QfsReplica *replica, const char *after_key, const char *until_key,
                                 gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                                 char **out_end, gboolean *out_more, GError **error);
