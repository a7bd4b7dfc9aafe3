/* intent.h - stores intents (decided multi-key transactions) in a SQLite replica. Private to
 * storage/.
 *
 * The functions implement the corresponding members of QfsReplicaOps, which replica.h documents.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

gboolean qfs_intent_store_put(QfsReplica *replica, guint64 id, GPtrArray *records, GError **error);
gboolean qfs_intent_store_get(QfsReplica *replica, guint64 id, GPtrArray **out_records,
                              GError **error);
gboolean qfs_intent_store_remove(QfsReplica *replica, guint64 id, GError **error);
gboolean qfs_intent_store_list(QfsReplica *replica, GArray *out_ids, GError **error);
/* Deletes all stored intents (decided multi-key transactions) as part of the open SQLite
 * transaction. */
gboolean qfs_intent_store_wipe(QfsConnection *connection, GError **error);
