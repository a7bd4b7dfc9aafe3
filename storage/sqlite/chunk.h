/* chunk.h - chunk rows of a SQLite replica: see QfsReplicaOps for effects. Private to storage/. */
#pragma once

#include "storage/sqlite/connection.h"

G_BEGIN_DECLS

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
/* A chunk whose bytes are in a block already. */
gboolean qfs_chunk_store_put_placed(QfsReplica *replica, const QfsPlaced *placed, GError **error);
/* Its chunk, with its bytes; NULL with `error`, as chunk_get. */
QfsChunk *qfs_chunk_store_read_placed(QfsReplica *replica, const QfsPlaced *placed, GError **error);
/* Goes on looking for blocks that nobody names (chunk_file.h B4), for some milliseconds unless
 * `to_the_end`. Outside transactions. */
gboolean qfs_chunk_store_search(QfsConnection *connection, gboolean to_the_end, GError **error);
gboolean qfs_chunk_store_wipe(QfsConnection *connection, GError **error);

/* Bad rows. */
gboolean qfs_chunk_store_exact(QfsReplica *replica, const QfsChunk *id, QfsChunk **out_chunk,
                               GError **error);
gboolean qfs_chunk_store_print(QfsReplica *replica, const QfsChunk *id, guint64 *out_print,
                               GError **error);
gboolean qfs_chunk_store_repair(QfsReplica *replica, const QfsChunk *id, guint64 print,
                                const QfsChunk *chunk, gboolean *out_done, GError **error);
gboolean qfs_chunk_store_walk(QfsReplica *replica, const QfsChunk *after, const QfsChunk *until,
                              gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                              gboolean *out_more, GError **error);

G_END_DECLS
