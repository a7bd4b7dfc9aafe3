/* chunk.h - the chunk operations of a SQLite replica. Private to storage/.
 *
 * A function without a comment implements the corresponding member of QfsReplicaOps, which
 * replica.h documents.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

gboolean qfs_chunk_store_put(QfsReplica *replica, const QfsChunk *chunk, GError **error);
gboolean qfs_chunk_store_get(QfsReplica *replica, QfsObjectId object, guint64 index,
                             guint64 max_version, QfsChunk **out_chunk, gboolean *out_newer,
                             GError **error);
gboolean qfs_chunk_store_trim(QfsReplica *replica, QfsObjectId object, guint64 index, guint64 from,
                              guint64 keep, GError **error);
gboolean qfs_chunk_store_remove(QfsReplica *replica, QfsObjectId object, guint64 index,
                                guint64 version, GError **error);
gboolean qfs_chunk_store_drop(QfsReplica *replica, QfsObjectId object, guint limit,
                              gboolean *out_more, GError **error);
gboolean qfs_chunk_store_scan(QfsReplica *replica, guint64 after_seq, const QfsChunk *after,
                              gboolean with_data, guint limit, GPtrArray *out, gboolean *out_more,
                              GError **error);
gboolean qfs_chunk_store_list(QfsReplica *replica, const QfsChunk *after, guint limit,
                              GPtrArray *out, gboolean *out_more, GError **error);
gboolean qfs_chunk_store_skip_empty(QfsReplica *replica, QfsObjectId object, guint64 newest,
                                    guint64 *index, GError **error);
/* Stores the row of a chunk whose data is already in the chunk file. */
gboolean qfs_chunk_store_put_located(QfsReplica *replica, const QfsLocatedChunk *located,
                                     GError **error);
/* Sets *out_location to the place in the chunk file where the stored row of `chunk` has the same data,
 * or to 0 if it has not. Reads that data, and fails only if the database cannot be read. */
gboolean qfs_chunk_store_find_copy(QfsReplica *replica, const QfsChunk *chunk,
                                   guint64 *out_location, GError **error);
/* Like qfs_chunk_store_put, but keeps the data in the chunk file if the stored row has it there. */
gboolean qfs_chunk_store_put_again(QfsReplica *replica, const QfsChunk *chunk, GError **error);
/* Reads and verifies a chunk whose data is in the chunk file. Returns a new chunk with its data.
 * On failure returns NULL and sets `error`, as chunk_get does. */
QfsChunk *qfs_chunk_store_read_located(QfsReplica *replica, const QfsLocatedChunk *located,
                                       GError **error);
/* Continues the search for unreferenced blocks in the chunk file. Works for a few milliseconds,
 * or until the search is complete if to_the_end is set. Must be called outside a transaction. */
gboolean qfs_chunk_store_search(QfsConnection *connection, gboolean to_the_end, GError **error);
/* Deletes all chunk rows as part of the open transaction. */
gboolean qfs_chunk_store_wipe(QfsConnection *connection, GError **error);

/* Reads the chunk in the statement's current row into *out. The caller must unref out->chunk.data
 * if it is not NULL. Returns FALSE if the row's metadata (its head) is corrupt. If only the inline
 * data is corrupt, returns TRUE with neither data nor a location. Data in the chunk file is not
 * read or verified. */
gboolean qfs_chunk_row_salvage(sqlite3_stmt *row, QfsLocatedChunk *out);
/* Appends the placeholders to `bad` (as QfsBadRow) until that has `limit` elements. */
gboolean qfs_chunk_store_placeholders(QfsConnection *connection, guint limit, GPtrArray *bad,
                                      GError **error);

/* These functions implement chunk_exact, chunk_fingerprint, chunk_repair and chunk_walk, which find
 * and repair corrupt rows. */
gboolean qfs_chunk_store_exact(QfsReplica *replica, const QfsChunk *id, QfsChunk **out_chunk,
                               GError **error);
gboolean qfs_chunk_store_fingerprint(QfsReplica *replica, const QfsChunk *id,
                                     guint64 *out_fingerprint, GError **error);
gboolean qfs_chunk_store_repair(QfsReplica *replica, const QfsChunk *id, guint64 fingerprint,
                                const QfsChunk *chunk, gboolean *out_done, GError **error);
gboolean qfs_chunk_store_walk(QfsReplica *replica, const QfsChunk *after, const QfsChunk *until,
                              gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                              gboolean *out_more, GError **error);
/* Returns the object, index and version in the first four columns of the current row. */
QfsChunk qfs_chunk_row_id(sqlite3_stmt *row);
