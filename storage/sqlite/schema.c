/* schema.c - the tables of a replica, readable with the sqlite3 shell.
 *
 * A replica is one SQLite file, replica.db, with its log (replica.db-wal) and the log's index
 * (replica.db-shm) beside it, and the bytes of long values in replica.db-data (chunk_file.h). Its
 * header carries QFS_SCHEMA_APPLICATION_ID, and the version of the schema as user_version; a file
 * with another id, or of another version, is refused and not changed.
 *
 *   sqlite3 replica.db "select dir, name, data from record where name = 'colour'"
 *   sqlite3 replica.db "select * from keys"
 *
 * Numbers. SQLite's integers are signed, ours are unsigned 64-bit. Most are stored as two's
 * complement: what is below 2^63, as every timestamp that the clock issues, prints as it is, and
 * printf('%u', x) prints all of them. SQL never compares them; that is done in C. The exception is
 * the table `chunk`, whose object id and version have their sign bit flipped, so that SQL's signed
 * order is the unsigned one and "the greatest version up to V" is one descent of the tree. The view
 * `chunks` prints them plainly.
 *
 * Keys are TEXT without conversion: any bytes but NUL, compared by memcmp (collation BINARY).
 *
 * Columns stand in the order of their use: `data` is last, so that reading what is before it never
 * touches the overflow pages that hold a long value. That is what listings read. So a row has two
 * sums: `head_checksum` covers every column before `data`, with `checksum` among them, and
 * `checksum` covers the record with its data (checksum.c).
 *
 * The tables with data are rowid tables, each with its key in an index: in a WITHOUT ROWID table
 * every comparison with a row that overflows reads the whole row, and every search makes several.
 * The price is that a damaged index may lead to another row, intact and with a good sum, so whoever
 * reads by an index checks that it got what it asked for, and in order.
 *
 * An entry whose key has rotted hides its row, and leads searches for other keys astray. Such a
 * search ends beside that entry. So "there is no row" is believed only if the entries on both sides
 * have the keys of their rows. The same is checked before a bad row is repaired by its key.
 *
 * The index record_seq spells the key out, because (dir, name) does not sort like the key: "a/b"
 * comes after "a-" and before "a0".
 *
 * Comments inside the statements end up in the file: `.schema` shows them.
 */
#include "storage/sqlite/schema.h"

#include <string.h>

/* The columns of a version of a key, shared by record and intent. */
#define RECORD_COLUMNS                                                                             \
  "  dir TEXT NOT NULL,               -- number of the directory that it is in; '': the root\n"    \
  "  name TEXT NOT NULL,              -- what follows; '' in '' is the root\n"                     \
  "  timestamp INTEGER NOT NULL,      -- unsigned, the greatest wins\n"                            \
  "  seq INTEGER NOT NULL,            -- operation that wrote it: epoch << 35 | counter\n"         \
  "  birth INTEGER NOT NULL,          -- operation that first wrote this version\n"                \
  "  kind INTEGER NOT NULL,           -- 0 tombstone 1 value 2 directory 3 symlink 4 special 5 "   \
  "link\n"                                                                                         \
  "                                   -- + 256 * number of links that name it\n"                   \
  "  number INTEGER NOT NULL,         -- of the file; what is in a directory has its number as "   \
  "dir\n"                                                                                          \
  "  mode INTEGER NOT NULL,\n"                                                                     \
  "  uid INTEGER NOT NULL,\n"                                                                      \
  "  gid INTEGER NOT NULL,\n"                                                                      \
  "  rdev INTEGER NOT NULL,\n"                                                                     \
  "  size INTEGER NOT NULL,           -- bytes, chunks included\n"                                 \
  "  atime_ns INTEGER NOT NULL,\n"                                                                 \
  "  mtime_ns INTEGER NOT NULL,\n"                                                                 \
  "  ctime_ns INTEGER NOT NULL,\n"                                                                 \
  "  btime_ns INTEGER NOT NULL,\n"                                                                 \
  "  digest INTEGER NOT NULL,         -- of the whole value\n"                                     \
  "  object_placement INTEGER NOT NULL, -- with object_unique: names the chunks; 0, 0: none\n"     \
  "  object_unique INTEGER NOT NULL,\n"                                                            \
  "  tail_offset INTEGER NOT NULL,    -- bytes before it are in chunks, the rest in data\n"        \
  "  checksum INTEGER NOT NULL,       -- XXH3 of everything\n"                                     \
  "  head_checksum INTEGER NOT NULL,  -- XXH3 of everything but data\n"                            \
  "  xattrs BLOB NOT NULL,\n"                                                                      \
  "  spans BLOB NOT NULL,             -- numbers of the writes whose chunks it has: pairs (from, " \
  "to)\n"

#define KIND_WORD                                                                                  \
  "CASE kind & 255 WHEN 0 THEN 'tombstone' WHEN 1 THEN 'value' WHEN 2 THEN 'directory'"            \
  " WHEN 3 THEN 'symlink' WHEN 4 THEN 'special' WHEN 5 THEN 'link' ELSE kind END"

/* Flips the sign bit back and prints unsigned. */
#define PLAIN(column)                                                                              \
  "printf('%u', CASE WHEN " column " < 0 THEN " column " + 9223372036854775807 + 1"                \
  " ELSE " column " - 9223372036854775807 - 1 END)"

/* Collecting tombstones looks at the oldest of them. */
#define TOMBSTONE_INDEX                                                                            \
  "CREATE INDEX record_tombstone ON record (seq, " QFS_SCHEMA_KEY ") WHERE kind = 0;\n"
/* Reclaiming asks which records name an object. */
#define OBJECT_INDEX                                                                               \
  "CREATE INDEX record_object ON record (object_placement, object_unique)"                         \
  " WHERE object_unique <> 0;\n"

/* Whoever has a file's number finds its name. */
#define NUMBER_INDEX "CREATE INDEX record_number ON record (number) WHERE kind <> 0;\n"

/* Every key's newest version, tombstones included, and past versions (storage/record/history_key.h).
 * Catch-up reads in the order of operations. */
#define RECORD_TABLE                                                                               \
  "CREATE TABLE record (\n" RECORD_COLUMNS "  data BLOB NOT NULL,              -- the value from " \
  "tail_offset on; a symlink's target; a link's file\n"                                            \
  "  PRIMARY KEY (dir, name)\n"                                                                    \
  ");\n"                                                                                           \
  "CREATE INDEX record_seq ON record (seq, " QFS_SCHEMA_KEY                                        \
  ");\n" TOMBSTONE_INDEX OBJECT_INDEX NUMBER_INDEX
/* Batches over several keys that were decided and are to be rolled forward. */
#define INTENT_TABLE                                                                               \
  "CREATE TABLE intent (\n"                                                                        \
  "  id INTEGER NOT NULL,\n"                                                                       \
  "  pos INTEGER NOT NULL,            -- from 0\n"                                                 \
  "  total INTEGER NOT NULL,          -- records of this batch, the same in every "                \
  "row\n" RECORD_COLUMNS "  data BLOB NOT NULL,\n"                                                 \
  "  PRIMARY KEY (id, pos)\n"                                                                      \
  ");\n"
/* For people. Directories whose records other nodes have are called by their numbers. */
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
  "  CASE WHEN kind & 255 IN (1, 3, 5) AND tail_offset = 0 THEN data END AS value -- NULL: in "    \
  "chunks\n"                                                                                       \
  "FROM record LEFT JOIN directory USING (dir) WHERE dir NOT LIKE '/past/%';\n"

/* The same of chunk. Bytes begin at 65536 * block + 4096 * slot in replica.db-data. */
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
  "  CASE typeof(data) WHEN 'integer' THEN data >> 17 & 2147483647 END AS block, -- NULL: in the row\n" \
  "  CASE typeof(data) WHEN 'integer' THEN max((data >> 48) - 1, 0) END AS slot\n" \
  "FROM chunk;\n"
/* clang-format on */

static const char create_sql[] = RECORD_TABLE

    /* The parts of long values. A row is replaced by adding one of a higher version; it belongs to
     * the records of which `spans` have its version. */
    "CREATE TABLE chunk (\n"
    "  object_placement INTEGER NOT NULL, -- sign bit flipped, see the view chunks\n"
    "  object_unique INTEGER NOT NULL,  -- sign bit flipped\n"
    "  idx INTEGER NOT NULL,            -- covers bytes [65536 * idx, 65536 * (idx + 1))\n"
    "  version INTEGER NOT NULL,        -- number of the write that brought it; sign bit flipped\n"
    "  seq INTEGER NOT NULL,\n"
    "  patch_offset INTEGER,            -- NULL: whole; else where data lies over the older rows\n"
    "  checksum INTEGER NOT NULL,       -- XXH3 of everything\n"
    "  head_checksum INTEGER NOT NULL,  -- XXH3 of everything but data\n"
    "  data BLOB NOT NULL,              -- up to 65536 bytes, what is missing reads as zeros; or "
    "an integer,\n"
    "                                   -- which tells where they are: see the view chunks\n"
    "  PRIMARY KEY (object_placement, object_unique, idx, version)\n"
    ");\n"
    "CREATE INDEX chunk_seq ON chunk (seq, object_placement, object_unique, idx, version);\n"

    INTENT_TABLE

    /* What the node knows about itself, by name; see meta.c. */
    "CREATE TABLE meta (\n"
    "  name TEXT NOT NULL PRIMARY KEY,\n"
    "  value\n"
    ") WITHOUT ROWID;\n"
    /* Membership as a majority remembers it, beside the rows view_* of meta. */
    "CREATE TABLE view_node (\n"
    "  node INTEGER PRIMARY KEY,        -- from 1\n"
    "  in_sync INTEGER NOT NULL,        -- 1: holds everything that it has to\n"
    "  base INTEGER NOT NULL,           -- 1: in the set for which in-sync nodes hold everything\n"
    "  left_mark INTEGER NOT NULL,      -- settled mark when it was last in sync\n"
    "  generation INTEGER NOT NULL      -- least that its file shows\n"
    ");\n"
    "CREATE TABLE view_unsettled (\n"
    "  pos INTEGER PRIMARY KEY,         -- from 0\n"
    "  nodes INTEGER NOT NULL,          -- bit i-1 stands for node i\n"
    "  replicas INTEGER NOT NULL        -- of each key, at that time\n"
    ");\n"

    KEYS_VIEW CHUNKS_VIEW;

/* ---- is it ours? ---- */

/* Without comments and white space. */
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

/* Is it one of the statements that make a new file? */
static gboolean makes(const char *sql) {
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
  g_autoptr(GString) drop = g_string_new(NULL);
  g_autofree char *foreign = NULL;
  sqlite3_stmt *statement = NULL;
  if (sqlite3_prepare_v2(connection->db, sql_all, -1, &statement, NULL) != SQLITE_OK)
    return qfs_connection_fail(connection, "its schema can't be read", error);
  int code;
  while ((code = sqlite3_step(statement)) == SQLITE_ROW) {
    const char *name = (const char *)sqlite3_column_text(statement, 1),
               *sql = (const char *)sqlite3_column_text(statement, 2);
    if (name == NULL || sql == NULL || makes(sql))
      continue;
    char *quoted = sqlite3_mprintf("%w", name);
    if (sqlite3_column_int(statement, 0))
      g_string_append_printf(drop, "DROP INDEX \"%s\";", quoted);
    else if (foreign == NULL)
      foreign = g_strescape(name, NULL);
    sqlite3_free(quoted);
  }
  if (code != SQLITE_DONE)
    qfs_connection_fail(connection, "its schema can't be read", error);
  sqlite3_finalize(statement);
  if (code != SQLITE_DONE)
    return FALSE;
  if (foreign != NULL)
    return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_CORRUPT, error,
                                    "its table %s is not as it was made", foreign);
  return drop->len == 0 || qfs_connection_exec(connection, drop->str, error);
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
    return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_FOREIGN, error,
                                    "is a database of another program, not a replica");
  if (version > QFS_SCHEMA_VERSION)
    return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_FORMAT, error,
                                    "has schema version %" G_GINT64_FORMAT
                                    ", and this program knows none above %d: use a newer quorumfs",
                                    version, QFS_SCHEMA_VERSION);
  if (version < QFS_SCHEMA_VERSION)
    return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_FORMAT, error,
                                    "has schema version %" G_GINT64_FORMAT
                                    ", and this program knows %d: mount the store with"
                                    " the quorumfs that made it, and copy its files to a new one",
                                    version, QFS_SCHEMA_VERSION);
  *out_state = QFS_SCHEMA_CURRENT;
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
