/* schema.c - the tables of a replica, which the sqlite3 shell can read.
 *
 * A replica is one SQLite database, replica.db, with its WAL (replica.db-wal) and WAL index
 * (replica.db-shm). The data of large values is in replica.db-data (chunk_file.h). The database
 * header holds QFS_SCHEMA_APPLICATION_ID, and the schema version as user_version. A file with
 * another id or an unsupported version is refused and left unchanged. Every page ends with a
 * checksum (page_checksum.h), so the shell must not be used to change a replica. Without
 * immutable=1, even a query would checkpoint the WAL of a crashed replica, and break the checksums.
 *
 *   sqlite3 'file:replica.db?immutable=1' "select dir, name, data from record where name = 'colour'"
 *   sqlite3 'file:replica.db?immutable=1' "select * from keys"
 *
 * SQLite's integers are signed, whereas quorumfs uses unsigned 64-bit numbers. Most are stored
 * with the same bit pattern and are compared only in C. Values below 2^63, including every
 * timestamp that the clock issues, print correctly, and printf('%u', x) prints all values. The
 * table `chunk` is the exception. Its object id and version are stored with the sign bit
 * flipped, so that SQL's order is the unsigned order and finding the greatest version up to V
 * takes one descent of the tree. The view `chunks` shows the original values.
 *
 * Keys are stored as TEXT without conversion. They may contain any byte except NUL, and are
 * compared by memcmp (collation BINARY).
 *
 * The column `data` comes last, so that a listing can read the other columns without touching
 * the overflow pages that hold the data. A row therefore has two checksums. `checksum` covers
 * the record with its data, and `head_checksum` covers every column before `data`, including
 * `checksum` (see checksum.c). Both cover the plain bytes, even if `data` is compressed.
 *
 * The tables that hold data are rowid tables with a separate index on the key. In a WITHOUT ROWID
 * table, every comparison with an overflowing row would read the whole row, and each search makes
 * several comparisons. The drawback is that an index page that missed a write can lead to a
 * different row that has a valid checksum. Every read through an index therefore checks that it got
 * the requested rows, in the right order.
 *
 * An index entry with a wrong key hides its row and misdirects searches for other keys. Such a
 * search ends next to the wrong entry. A result of "no row" is therefore trusted only if the
 * index entries on both sides have the same keys as their rows. The same check precedes the
 * repair of a corrupt row by its key.
 *
 * The index record_seq uses the joined key, because (dir, name) sorts differently. For example,
 * the key "a/b" comes after "a-" and before "a0".
 *
 * SQL comments inside the statements are stored in the database, where `.schema` shows them.
 */
#include "storage/sqlite/connection/schema.h"

#include "storage/sqlite/pages/page_checksum.h"

#include <string.h>

/* The columns of a record, which the tables `record` and `intent` share. */
#define RECORD_COLUMNS                                                                             \
  "  dir TEXT NOT NULL,            -- file number of the parent directory; '' for the root\n"      \
  "  name TEXT NOT NULL,           -- file name; the root itself has dir = '' and name = ''\n"     \
  "  timestamp INTEGER NOT NULL,   -- unsigned; the version with the highest one wins\n"           \
  "  seq INTEGER NOT NULL,         -- sequence number of the write: epoch << 35 | counter\n"       \
  "  birth INTEGER NOT NULL,       -- sequence number of the first write of this version\n"        \
  "  kind INTEGER NOT NULL,        -- low byte: 0 tombstone, 1 regular file, 2 directory,\n"       \
  "                                -- 3 symlink, 4 special file, 5 hard link; bits 8 to 39:\n"     \
  "                                -- the number of hard links that refer to this record;\n"       \
  "                                -- bit 40: data is a Zstandard frame\n"                         \
  "  number INTEGER NOT NULL,      -- file number; a directory's entries have it as dir\n"         \
  "  mode INTEGER NOT NULL,\n"                                                                     \
  "  uid INTEGER NOT NULL,\n"                                                                      \
  "  gid INTEGER NOT NULL,\n"                                                                      \
  "  rdev INTEGER NOT NULL,\n"                                                                     \
  "  size INTEGER NOT NULL,        -- size in bytes, including the data in chunks\n"               \
  "  atime_ns INTEGER NOT NULL,\n"                                                                 \
  "  mtime_ns INTEGER NOT NULL,\n"                                                                 \
  "  ctime_ns INTEGER NOT NULL,\n"                                                                 \
  "  btime_ns INTEGER NOT NULL,\n"                                                                 \
  "  digest INTEGER NOT NULL,      -- hash of the whole value\n"                                   \
  "  object_placement INTEGER NOT NULL, -- first half of the id of the value's chunks\n"           \
  "  object_unique INTEGER NOT NULL, -- second half; both are 0 if there are no chunks\n"          \
  "  tail_offset INTEGER NOT NULL, -- bytes before this offset are in chunks, the rest in data\n"  \
  "  checksum INTEGER NOT NULL,    -- XXH3 of the record, including data\n"                        \
  "  head_checksum INTEGER NOT NULL, -- XXH3 of all columns except data\n"                         \
  "  xattrs BLOB NOT NULL,         -- extended attributes\n"                                       \
  "  spans BLOB NOT NULL,          -- (from, to) ranges of chunk.version that form this value\n"

#define KIND_WORD                                                                                  \
  "CASE kind & 255 WHEN 0 THEN 'tombstone' WHEN 1 THEN 'value' WHEN 2 THEN 'directory'"            \
  " WHEN 3 THEN 'symlink' WHEN 4 THEN 'special' WHEN 5 THEN 'link' ELSE kind END"

/* SQL expression that restores the flipped sign bit of a column and formats it as an unsigned
 * number. */
#define PLAIN(column)                                                                              \
  "printf('%u', CASE WHEN " column " < 0 THEN " column " + 9223372036854775807 + 1"                \
  " ELSE " column " - 9223372036854775807 - 1 END)"

/* Garbage collection uses this index to find the oldest tombstones. */
#define TOMBSTONE_INDEX                                                                            \
  "CREATE INDEX record_tombstone ON record (seq, " QFS_SCHEMA_KEY ") WHERE kind = 0;\n"
/* Garbage collection uses this index to find the records that refer to the chunks of a given
 * large value. */
#define OBJECT_INDEX                                                                               \
  "CREATE INDEX record_object ON record (object_placement, object_unique)"                         \
  " WHERE object_unique <> 0;\n"

/* This index finds the names of a file from its file number. Old versions are left out, because each
 * would dirty a random page of the index. QFS_SQL_RECORD_NUMBERED must repeat the condition. */
#define NUMBER_INDEX                                                                               \
  "CREATE INDEX record_number ON record (number) WHERE kind <> 0 AND dir NOT LIKE '/past/%';\n"

/* This index finds the files that expire next. It needs no schema version of its own: programs that
 * do not know it drop it, and qfs_schema_check creates it again. */
#define EXPIRY_INDEX                                                                               \
  "record_expiry ON record (" QFS_SCHEMA_EXPIRY_NAME ") WHERE " QFS_SCHEMA_EXPIRES ";\n"

/* This table holds the newest version of every key, including tombstones, and the old versions
 * kept for snapshots (storage/record/history_key.h). When another node catches up on missed
 * writes, the table is read in the order of sequence numbers. */
#define RECORD_TABLE                                                                               \
  "CREATE TABLE record (\n" RECORD_COLUMNS                                                         \
  "  data BLOB NOT NULL,           -- the value from tail_offset on, or a link's target\n"         \
  "  PRIMARY KEY (dir, name)\n"                                                                    \
  ");\n"                                                                                           \
  "CREATE INDEX record_seq ON record (seq, " QFS_SCHEMA_KEY                                        \
  ");\n" TOMBSTONE_INDEX OBJECT_INDEX NUMBER_INDEX
/* This table holds the multi-key transactions that were decided and must be rolled forward. */
#define INTENT_TABLE                                                                               \
  "CREATE TABLE intent (\n"                                                                        \
  "  id INTEGER NOT NULL,\n"                                                                       \
  "  pos INTEGER NOT NULL,         -- position of the record in the transaction, from 0\n"         \
  "  total INTEGER NOT NULL,       -- number of records in the transaction\n" RECORD_COLUMNS       \
  "  data BLOB NOT NULL,\n"                                                                        \
  "  PRIMARY KEY (id, pos)\n"                                                                      \
  ");\n"
/* This SQL view shows the records with their paths, for users of the sqlite3 shell. A directory
 * whose record is on other nodes appears as its number. */
#define KEYS_VIEW                                                                                  \
  "CREATE VIEW keys AS WITH RECURSIVE directory (dir, path) AS (\n"                                \
  "  SELECT '', '' UNION ALL\n"                                                                    \
  "  SELECT CAST(number AS TEXT), path || name || '/' FROM directory JOIN record USING (dir)\n"    \
  "  WHERE kind = 2 AND name <> '')\n"                                                             \
  "SELECT\n"                                                                                       \
  "  coalesce(path, '#' || dir || '/') || name AS key,\n"                                          \
  "  " KIND_WORD " AS kind,\n"                                                                     \
  "  printf('%u', timestamp) AS timestamp,\n"                                                      \
  "  size,\n"                                                                                      \
  "  CASE WHEN kind & 255 IN (1, 3, 5) AND tail_offset = 0 AND kind >> 40 = 0 THEN data END AS "   \
  "value\n"                                                                                        \
  "  -- value is NULL if the data is compressed or stored in chunks\n"                             \
  "FROM record LEFT JOIN directory USING (dir) WHERE dir NOT LIKE '/past/%';\n"

/* This SQL view shows the table `chunk` in readable form. A chunk's data begins at offset 65536
 * * block + 4096 * slot in replica.db-data. */
/* clang-format off */
#define CHUNKS_VIEW \
  "CREATE VIEW chunks AS SELECT\n" \
  "  " PLAIN("object_placement") " AS object_placement,\n" \
  "  " PLAIN("object_unique") " AS object_unique,\n" \
  "  idx,\n" \
  "  " PLAIN("version") " AS version,\n" \
  "  seq,\n" \
  "  patch_offset,\n" \
  "  CASE typeof(data) WHEN 'integer' THEN data & 131071 ELSE length(data) END AS bytes,\n" \
  "  CASE typeof(data) WHEN 'integer' THEN data >> 17 & 2147483647 END AS block, -- NULL if inline\n" \
  "  CASE typeof(data) WHEN 'integer' THEN max((data >> 48 & 31) - 1, 0) END AS slot,\n" \
  "  typeof(data) = 'integer' AND data >> 56 <> 0 AS compressed\n" \
  "FROM chunk;\n"
/* clang-format on */

/* The views come first. If the last object is a view, SQLite 3.40 mistakes `PRAGMA integrity_check`
 * for the check of a single table, and skips the free list and the search for unused pages. */
static const char create_sql[] = KEYS_VIEW CHUNKS_VIEW RECORD_TABLE

    /* This table holds the chunks of large values. A chunk is replaced by adding a row with a
     * higher `version`. Each record lists, in its column `spans`, the ranges of versions whose
     * rows make up its value. */
    "CREATE TABLE chunk (\n"
    "  object_placement INTEGER NOT NULL, -- sign bit flipped; the view `chunks` undoes that\n"
    "  object_unique INTEGER NOT NULL, -- sign bit flipped\n"
    "  idx INTEGER NOT NULL,         -- the chunk covers bytes [65536 * idx, 65536 * (idx + 1))\n"
    "  version INTEGER NOT NULL,     -- number of the write that stored the row; sign bit flipped\n"
    "  seq INTEGER NOT NULL,\n"
    "  patch_offset INTEGER,         -- NULL for a whole chunk; otherwise the offset at which\n"
    "                                -- data overlays the older rows of this chunk\n"
    "  checksum INTEGER NOT NULL,    -- XXH3 of the chunk, including data\n"
    "  head_checksum INTEGER NOT NULL, -- XXH3 of all columns except data\n"
    "  data BLOB NOT NULL,           -- up to 65536 bytes (missing bytes read as zeros), or their\n"
    "                                -- location in replica.db-data; see the view `chunks`\n"
    "  PRIMARY KEY (object_placement, object_unique, idx, version)\n"
    ");\n"
    "CREATE INDEX chunk_seq ON chunk (seq, object_placement, object_unique, idx, version);\n"
    "CREATE INDEX chunk_placeholder ON chunk (checksum) WHERE checksum = 0;\n"

    INTENT_TABLE

    /* This table holds the node's metadata as named values; see meta.c. */
    "CREATE TABLE meta (\n"
    "  name TEXT NOT NULL PRIMARY KEY,\n"
    "  value\n"
    ") WITHOUT ROWID;\n"
    /* The next two tables hold the membership that a majority has agreed on. They complement the
     * view_* rows of the table `meta`. */
    "CREATE TABLE view_node (\n"
    "  node INTEGER PRIMARY KEY,     -- node number, from 1\n"
    "  in_sync INTEGER NOT NULL,     -- 1 if the node has every write that belongs on it\n"
    "  base INTEGER NOT NULL,        -- 1 if the node is in the base set, the nodes among which\n"
    "                                -- all keys were last placed completely\n"
    "  left_mark INTEGER NOT NULL,   -- the durable mark when the node was last in sync\n"
    "  generation INTEGER NOT NULL   -- a replica with a lower generation is an outdated copy\n"
    ");\n"
    "CREATE TABLE view_unsettled (\n"
    "  pos INTEGER PRIMARY KEY,      -- position in the list, from 0\n"
    "  nodes INTEGER NOT NULL,       -- a set of nodes that may have writes that are not yet\n"
    "                                -- durable; bit i-1 stands for node i\n"
    "  replicas INTEGER NOT NULL     -- number of replicas of each key when the set was in use\n"
    ");\n"
    /* No other node can supply the last three tables. Each therefore has an index on all of its
     * columns, which is a second copy in another page (salvage.h). */
    "CREATE INDEX meta_copy ON meta (value);\n"
    "CREATE INDEX view_node_copy ON view_node (in_sync, base, left_mark, generation);\n"
    "CREATE INDEX view_unsettled_copy ON view_unsettled (nodes, replicas);\n"
    "CREATE INDEX " EXPIRY_INDEX;

/* ---- checking the schema ---- */

/* Returns a newly allocated copy of `sql` without comments and white space. */
static char *plain(const char *sql) {
  GString *text = g_string_new(NULL);
  for (; *sql != '\0'; sql++) {
    const char *end = g_str_has_prefix(sql, "--")   ? "\n"
                      : g_str_has_prefix(sql, "/*") ? "*/"
                                                    : NULL;
    if (end != NULL) {
      sql = strstr(sql + 2, end);
      if (sql == NULL)
        break;
      sql += strlen(end) - 1;
    } else if (!g_ascii_isspace(*sql)) {
      g_string_append_c(text, *sql);
    }
  }
  return g_string_free(text, FALSE);
}

/* Returns TRUE if `sql` equals one of the statements that create a new database, ignoring
 * comments and white space. */
static gboolean is_schema_statement(const char *sql) {
  static gsize all = 0;
  if (g_once_init_enter(&all)) {
    g_autofree char *text = plain(create_sql);
    g_once_init_leave(&all, (gsize)g_strconcat(";", text, NULL));
  }
  g_autofree char *one = plain(sql), *whole = g_strconcat(";", one, ";", NULL);
  return strstr((const char *)all, whole) != NULL;
}

gboolean qfs_schema_check(QfsConnection *connection, GError **error) {
  static const char sql_all[] = "SELECT type = 'index', name, sql FROM sqlite_schema WHERE sql IS "
                                "NOT NULL AND type <> 'trigger'"
                                " AND lower(tbl_name) IN ('record', 'chunk', 'intent', 'meta', "
                                "'view_node', 'view_unsettled')";
  g_autoptr(GString) changes = g_string_new(NULL);
  g_autofree char *foreign = NULL;
  gboolean has_expiry_index = FALSE;
  gint64 version;
  sqlite3_stmt *statement = NULL;
  if (sqlite3_prepare_v2(connection->db, sql_all, -1, &statement, NULL) != SQLITE_OK)
    return qfs_connection_fail(connection, "cannot read the database schema", error);
  int code;
  while ((code = sqlite3_step(statement)) == SQLITE_ROW) {
    const char *name = (const char *)sqlite3_column_text(statement, 1),
               *sql = (const char *)sqlite3_column_text(statement, 2);
    if (name == NULL || sql == NULL || is_schema_statement(sql)) {
      has_expiry_index |= g_strcmp0(name, "record_expiry") == 0;
      continue;
    }
    char *quoted = sqlite3_mprintf("%w", name);
    if (sqlite3_column_int(statement, 0))
      g_string_append_printf(changes, "DROP INDEX \"%s\";", quoted);
    else if (foreign == NULL)
      foreign = g_strescape(name, NULL);
    sqlite3_free(quoted);
  }
  if (code != SQLITE_DONE)
    qfs_connection_fail(connection, "cannot read the database schema", error);
  sqlite3_finalize(statement);
  if (code != SQLITE_DONE)
    return FALSE;
  if (foreign != NULL)
    return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_CORRUPT, error,
                                    "the definition of table %s has been altered", foreign);
  if (!qfs_connection_number(connection, "PRAGMA user_version", &version, error))
    return FALSE;
  if (version < QFS_SCHEMA_VERSION)
    g_string_append(changes, "PRAGMA user_version = " G_STRINGIFY(QFS_SCHEMA_VERSION));
  if (changes->len > 0 && !qfs_connection_change(connection, changes->str, error))
    return FALSE;
  /* A full disk must not keep the replica from opening. Without the index, listings are only slower. */
  if (!has_expiry_index)
    qfs_connection_change(connection, "CREATE INDEX " EXPIRY_INDEX, NULL);
  return TRUE;
}

gboolean qfs_schema_is_supported(gint64 version, GError **error) {
  if (version >= QFS_SCHEMA_OLDEST && version <= QFS_SCHEMA_VERSION)
    return TRUE;
  return qfs_replica_fail(
      error, QFS_REPLICA_ERROR_FORMAT,
      version > QFS_SCHEMA_VERSION ? QFS_CAUSE(NEWER) : QFS_CAUSE(OTHER),
      "the replica has schema version %" G_GINT64_FORMAT
      ", but this program supports only versions %d to %d; %s",
      version, QFS_SCHEMA_OLDEST, QFS_SCHEMA_VERSION,
      version > QFS_SCHEMA_VERSION
          ? "use a newer quorumfs"
          : "mount the store with the quorumfs version that created it, and copy its files "
            "to a new store");
}

gboolean qfs_schema_inspect(QfsConnection *connection, QfsSchemaState *out_state, GError **error) {
  gint64 application_id, version, tables;

  if (!qfs_connection_number(connection, "PRAGMA application_id", &application_id, error) ||
      !qfs_connection_number(connection, "PRAGMA user_version", &version, error) ||
      !qfs_connection_number(connection, "SELECT count(*) FROM sqlite_schema", &tables, error))
    return FALSE;
  if (application_id == 0 && version == 0 && tables == 0) {
    *out_state = QFS_SCHEMA_EMPTY;
    return TRUE;
  }
  if (application_id != QFS_SCHEMA_APPLICATION_ID)
    return qfs_connection_fail_with(
        connection, QFS_REPLICA_ERROR_FOREIGN, error,
        "the database belongs to another program and is not a quorumfs replica");
  if (!qfs_schema_is_supported(version, error)) {
    g_prefix_error(error, "%s: ", connection->path);
    return FALSE;
  }
  if (version >= QFS_SCHEMA_SAME_TABLES &&
      !qfs_page_checksums_are_used(qfs_connection_file(connection)))
    return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_CORRUPT, error,
                                    "the pages of the database have no checksums");
  *out_state = version >= QFS_SCHEMA_SAME_TABLES ? QFS_SCHEMA_CURRENT : QFS_SCHEMA_EARLIER;
  return TRUE;
}

static gboolean stamp(QfsConnection *connection, GError **error) {
  g_autofree char *sql = g_strdup_printf("PRAGMA application_id = %d; PRAGMA user_version = %d",
                                         QFS_SCHEMA_APPLICATION_ID, QFS_SCHEMA_VERSION);
  return qfs_connection_exec(connection, sql, error);
}

gboolean qfs_schema_create(QfsConnection *connection, GError **error) {
  return qfs_connection_exec(connection, create_sql, error) && stamp(connection, error);
}
