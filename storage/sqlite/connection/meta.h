/* meta.h - stores the node's metadata and row counters in the tables meta, view_node and
 * view_unsettled. Private to storage/.
 *
 * A checksum protects the metadata, but not the counters or the salt. Functions that store
 * require an open transaction.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

/* These functions implement meta_load and meta_store of QfsReplicaOps. */
gboolean qfs_meta_load(QfsReplica *replica, QfsNodeMeta *out_meta, GError **error);
gboolean qfs_meta_store(QfsReplica *replica, const QfsNodeMeta *meta, GError **error);

/* Reads the stored row counters into *out_counters. A missing counter is 0. */
gboolean qfs_meta_load_counters(QfsConnection *connection, QfsCounters *out_counters,
                                GError **error);
/* Stores the row counters that the open transaction has changed, as part of that transaction. */
gboolean qfs_meta_store_counters(QfsConnection *connection, GError **error);

/* These functions load and store the salt, which seeds the checksums of the redo log (redo.h).
 * The loaded salt is 0 if none has been stored yet. */
gboolean qfs_meta_load_salt(QfsConnection *connection, guint64 *out_salt, GError **error);
gboolean qfs_meta_store_salt(QfsConnection *connection, guint64 salt, GError **error);
