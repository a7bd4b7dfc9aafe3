/* schema.h - creates and checks the tables of a replica's database. Private to storage/.
 *
 * schema.c describes the format. A database with an unsupported schema version is refused and
 * left unchanged.
 *
 * Threading and errors: as in connection.h.
 */
#pragma once

#include "storage/sqlite/connection/connection.h"

#define QFS_SCHEMA_VERSION 19
/* The oldest version whose tables are those of the current one, so that it is upgraded in place. */
#define QFS_SCHEMA_SAME_TABLES 18
/* The oldest version that can be converted (salvage.h). It has no page checksums. Users
 * are promised that this number never rises. */
#define QFS_SCHEMA_OLDEST 15

/* SQL expression for the key of a row in the table `record`, as the index record_seq uses it. It
 * is equivalent to qfs_key_join. */
#define QFS_SCHEMA_KEY "CASE WHEN ltrim(dir, '/') = '' THEN dir || name ELSE dir || '/' || name END"

/* SQL expressions for the index record_expiry: whether a row may have a deadline, and the name of
 * its entry (storage/record/expiry.h). */
#define QFS_SCHEMA_EXPIRES "xattrs > x'0721' AND xattrs < x'0722' AND substr(dir, 1, 1) <> '/'"
#define QFS_SCHEMA_EXPIRY_NAME "substr(xattrs, 13, 16) || dir || ':' || name"

typedef enum {
  /* The database has no tables, because it is new or its creation never committed. */
  QFS_SCHEMA_EMPTY,
  QFS_SCHEMA_CURRENT, /* The database has the tables of the current version. */
  QFS_SCHEMA_EARLIER, /* The database must be converted before it is used. */
} QfsSchemaState;

/* Fails with QFS_REPLICA_ERROR_FORMAT if a database of this version can be neither used nor
 * converted. */
gboolean qfs_schema_is_supported(gint64 version, GError **error);

/* Determines the state of the database without changing it. Fails if the file is unreadable, is
 * not a replica (QFS_REPLICA_ERROR_FOREIGN), or has an unsupported schema version
 * (QFS_REPLICA_ERROR_FORMAT). */
gboolean qfs_schema_inspect(QfsConnection *connection, QfsSchemaState *out_state, GError **error);
/* Verifies that the tables of a database of the current version are defined as this program
 * creates them, and fails with QFS_REPLICA_ERROR_CORRUPT otherwise. Other tables are ignored, and so
 * are triggers and views, which connection.c disables. Indexes that were added are dropped, the index
 * of deadlines is created if it is missing, and the schema version is raised. Outside a transaction,
 * such a change is committed at once. */
gboolean qfs_schema_check(QfsConnection *connection, GError **error);
/* Creates the tables and sets the schema version and application id, within the caller's
 * transaction. */
gboolean qfs_schema_create(QfsConnection *connection, GError **error);
