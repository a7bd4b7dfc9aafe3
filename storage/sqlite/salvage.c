/* salvage.c - copies what is readable of a damaged database into a new one; see salvage.h.
 *
 * Records and chunks are handled alike, in three steps:
 * 1. A census lists the names and sequence numbers that the table and its two indexes mention.
 * 2. The digest in the metadata decides which of these rows the replica really has.
 * 3. Each of those rows is copied if it is intact, and otherwise replaced by a placeholder.
 *
 * A raw row is verified by the code that verifies every other row. For that purpose its columns
 * are passed through a statement that only returns its parameters.
 */
#include "storage/sqlite/salvage.h"

#include "storage/log/write_buffer.h"
#include "storage/os/activity.h"
#include "storage/record/hash.h"
#include "storage/sqlite/chunk.h"
#include "storage/sqlite/intent.h"
#include "storage/sqlite/meta.h"
#include "storage/sqlite/quarantine.h"
#include "storage/sqlite/raw_reader.h"
#include "storage/sqlite/record_store.h"
#include "storage/sqlite/row.h"
#include "storage/sqlite/schema.h"

#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* The new database is committed after this many rows or bytes, which keeps its WAL short. */
#define ROWS_PER_COMMIT 256
#define BYTES_PER_COMMIT (256 << 10)
#define MIB (G_GUINT64_CONSTANT(1) << 20)
/* The largest size that the WAL of the new database reaches (checkpoint.c). */
#define WAL_BYTES_MAX (9 * MIB)
/* The salvage leaves this much disk space to other nodes and programs. */
#define SPARE_BYTES (2 * MIB)
/* The new database may be larger than the old one by one part in this many. */
#define GROWTH_PARTS 16
/* If more directories than this may have lost files, only the root reports the loss. */
#define LOST_DIRECTORIES_MAX 16
#define CHUNK_COLUMNS 9
#define CHUNK_ID_COLUMNS 4
#define INTENT_COLUMNS (3 + QFS_ROW_COLUMNS)

/* A database that is being read. */
typedef struct {
  QfsRawReader *reader;
  GHashTable *roots; /* Maps the name of each table and index to the number of its root page. */
} Source;

typedef struct {
  Source source;
  const QfsSalvagePeers *peers;
  QfsConnection *target; /* The new database. */
  QfsChunkFile *blocks;  /* For reading the chunk file. */
  QfsNodeMeta meta;
  QfsCounters expected; /* The counters of the damaged database. */
  gboolean has_digests; /* FALSE for a database of an earlier schema. */
  guint uncommitted;    /* Number of rows stored since the last commit. */
  gsize uncommitted_bytes;
  GError *error; /* The first failure. Nothing is stored after it. */
} Salvage;

/* ---- taking turns ---- */

#define TURN_POLL_US (10 * 1000)

/* Salvages take turns, which limits the extra disk space and memory to that of one replica. */
static struct {
  pthread_mutex_t lock;
  const Salvage *holder;       /* NULL if the turn is free. */
  const QfsActivity *activity; /* The holder's activity, or NULL. */
} turn = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Keeps a database from being replaced while another salvage searches it for names. Replacements
 * share the lock, so that one that hangs does not block the others. */
static pthread_rwlock_t search_lock = PTHREAD_RWLOCK_INITIALIZER;

/* A stalled holder loses its turn, or else one hung disk would keep all nodes from opening. */
static gboolean try_take_turn(const Salvage *s) {
  pthread_mutex_lock(&turn.lock);
  const gboolean takes =
      turn.holder == NULL || turn.holder == s ||
      (turn.activity != NULL && qfs_activity_idle_us(turn.activity) >= QFS_STALLED_US);
  if (takes) {
    turn.holder = s;
    turn.activity = qfs_activity_current();
  }
  pthread_mutex_unlock(&turn.lock);
  return takes;
}

static void await_turn(const Salvage *s) {
  while (!try_take_turn(s)) {
    qfs_activity_begin(QFS_TASK_QUEUED, 0);
    g_usleep(TURN_POLL_US);
  }
  qfs_activity_begin(QFS_TASK_NONE, 0);
}

static void end_turn(const Salvage *s) {
  pthread_mutex_lock(&turn.lock);
  if (turn.holder == s)
    turn.holder = NULL;
  pthread_mutex_unlock(&turn.lock);
  qfs_activity_begin(QFS_TASK_NONE, 0);
}

/* ---- disk space ---- */

static guint64 available_bytes(const char *dir) {
  struct statvfs disk;
  return statvfs(dir, &disk) == 0 && disk.f_blocks != 0 ? (guint64)disk.f_bavail * disk.f_frsize
                                                        : G_MAXUINT64;
}

guint64 qfs_salvage_bytes(guint64 used_bytes) {
  const guint64 bytes =
      used_bytes + used_bytes / GROWTH_PARTS + MIN(used_bytes, WAL_BYTES_MAX) + SPARE_BYTES;
  return (bytes + MIB - 1) / MIB * MIB;
}

QfsSalvageSpace qfs_salvage_measure(const char *dir) {
  QfsSalvageSpace space = {.available = available_bytes(dir)};
  struct stat st;
  qfs_connection_configure();
  g_autoptr(QfsRawReader) reader = qfs_raw_reader_open(dir);
  if (reader == NULL || stat(dir, &st) != 0)
    return space;
  const guint64 used = qfs_raw_reader_used_bytes(reader);
  space.needed = qfs_salvage_bytes(used);
  space.growth = used / GROWTH_PARTS;
  space.disk = st.st_dev;
  return space;
}

static void fail_for_space(Salvage *s) {
  g_set_error_literal(&s->error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE,
                      "the disk has too little");
}

/* ---- raw rows ---- */

static char *text_of(const QfsRawValue *value) {
  return g_strndup(value->len > 0 ? (const char *)value->bytes : "", value->len);
}

static void bind_row(sqlite3_stmt *statement, const QfsRawValue *columns, guint n) {
  for (int i = 0; i < (int)n; i++) {
    const QfsRawValue *value = &columns[i];
    if (value->type == SQLITE_INTEGER)
      sqlite3_bind_int64(statement, i + 1, value->number);
    else if (value->type == SQLITE_TEXT)
      sqlite3_bind_text(statement, i + 1, (const char *)value->bytes, (int)value->len,
                        SQLITE_STATIC);
    else if (value->type == SQLITE_BLOB)
      sqlite3_bind_blob(statement, i + 1, value->bytes, (int)value->len, SQLITE_STATIC);
    else
      sqlite3_bind_null(statement, i + 1);
  }
}

/* Runs the statement `sql` on the new database, with `columns` as its parameters. Returns the
 * statement, which the caller must reset, or NULL after a failure. */
static sqlite3_stmt *run_with(Salvage *s, QfsSql sql, const QfsRawValue *columns, guint n) {
  sqlite3_stmt *statement =
      s->error == NULL ? qfs_connection_statement(s->target, sql, &s->error) : NULL;
  gboolean has_row;
  if (statement == NULL)
    return NULL;
  sqlite3_clear_bindings(statement);
  bind_row(statement, columns, n);
  return qfs_connection_step(s->target, statement, &has_row, &s->error) ? statement : NULL;
}

static gboolean walk(const Source *source, const char *tree, QfsRawVisit visit, QfsRawVisit gap,
                     gpointer data) {
  const guint32 root = GPOINTER_TO_UINT(g_hash_table_lookup(source->roots, tree));
  return root != 0 && qfs_raw_reader_walk(source->reader, root, visit, gap, data);
}

/* Reports that the replica cannot be salvaged. If the disk failed to read, the cause may pass. */
static void give_up(Salvage *s, const char *reason) {
  if (s->error == NULL)
    g_set_error_literal(&s->error, QFS_REPLICA_ERROR,
                        qfs_raw_reader_has_failed(s->source.reader) ? QFS_REPLICA_ERROR_IO
                                                                    : QFS_REPLICA_ERROR_CORRUPT,
                        reason);
}

/* ---- finding the B-trees ---- */

static void note_root(const QfsRawRow *row, gpointer roots) {
  if (row->n_columns == 5 && row->columns[3].number > 0)
    g_hash_table_insert(roots, text_of(&row->columns[1]), GUINT_TO_POINTER(row->columns[3].number));
}

/* Returns the root pages of a new database, which are the same in every replica. */
static GHashTable *usual_roots(Salvage *s) {
  GHashTable *roots = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  g_autoptr(QfsCursor) cursor = qfs_connection_statement(s->target, QFS_SQL_ROOTS, &s->error);
  gboolean has_row;
  while (cursor != NULL && qfs_connection_step(s->target, cursor, &has_row, &s->error) && has_row)
    g_hash_table_insert(roots, g_strdup((const char *)sqlite3_column_text(cursor, 0)),
                        GUINT_TO_POINTER(sqlite3_column_int(cursor, 1)));
  return roots;
}

/* Returns TRUE if `roots` has the same names and the same pages as `usual`, in any assignment. */
static gboolean is_permutation(GHashTable *roots, GHashTable *usual) {
  g_autoptr(GHashTable) pages = g_hash_table_new(NULL, NULL);
  GHashTableIter iter;
  gpointer name, page;
  for (g_hash_table_iter_init(&iter, usual); g_hash_table_iter_next(&iter, &name, NULL);)
    g_hash_table_add(pages, g_hash_table_lookup(roots, name));
  for (g_hash_table_iter_init(&iter, usual); g_hash_table_iter_next(&iter, NULL, &page);)
    if (!g_hash_table_contains(pages, page))
      return FALSE;
  return TRUE;
}

/* Opens the database in `dir` and finds its B-trees. The schema table may be corrupt, so it is
 * believed only in an earlier schema, or if it merely reorders the usual roots as VACUUM does. */
static gboolean open_source(Salvage *s, const char *dir, Source *out) {
  QfsRawReader *reader = qfs_raw_reader_open(dir);
  if (reader == NULL)
    return FALSE;
  g_autoptr(GHashTable) usual = usual_roots(s);
  g_autoptr(GHashTable) stored = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  qfs_raw_reader_walk(reader, 1, note_root, NULL, stored);
  const gboolean believes_schema =
      qfs_raw_reader_schema(reader) == QFS_SCHEMA_OLDEST || is_permutation(stored, usual);
  *out = (Source){reader, g_hash_table_ref(believes_schema ? stored : usual)};
  return TRUE;
}

static void close_source(Source *source) {
  g_clear_pointer(&source->reader, qfs_raw_reader_close);
  g_clear_pointer(&source->roots, g_hash_table_unref);
}

/* ---- the node's metadata ---- */

/* One of the two copies of a table of metadata. */
typedef struct {
  Salvage *salvage; /* NULL if the rows are only hashed, and not stored. */
  QfsSql insert;
  guint n_columns;
  gboolean is_index;
  guint64 digest; /* A digest of the rows that does not depend on their order. */
} MetaCopy;

static void take_meta_row(const QfsRawRow *row, gpointer data) {
  MetaCopy *copy = data;
  const guint n = copy->n_columns;
  QfsRawValue columns[QFS_RAW_COLUMNS_MAX];
  guint64 hash = 0;
  if (row->n_columns != n)
    return;
  for (guint i = 0; i < n; i++) {
    /* An index has the key last. A table has it first, or in the rowid with NULL in its place. */
    columns[i] = row->columns[copy->is_index ? (i + n - 1) % n : i];
    if (i == 0 && columns[i].type == SQLITE_NULL)
      columns[i] = (QfsRawValue){.type = SQLITE_INTEGER, .number = row->rowid};
    const guint64 words[] = {hash, (guint64)columns[i].number,
                             qfs_digest(columns[i].bytes, columns[i].len)};
    hash = qfs_digest(words, sizeof words);
  }
  copy->digest += hash;
  if (copy->salvage != NULL)
    run_with(copy->salvage, copy->insert, columns, n);
}

/* Copies a table of metadata from the only intact copy, or else if both copies agree. Two intact
 * copies differ if one has missed a write, and there is no way to determine which one. */
static void copy_meta_table(Salvage *s, const char *table, QfsSql insert, guint n_columns) {
  g_autofree char *index = g_strconcat(table, "_copy", NULL);
  MetaCopy first = {.insert = insert, .n_columns = n_columns}, second = first;
  second.is_index = TRUE;
  const gboolean is_first_intact = walk(&s->source, table, take_meta_row, NULL, &first);
  const gboolean is_second_intact = walk(&s->source, index, take_meta_row, NULL, &second);
  if (is_first_intact == is_second_intact && first.digest != second.digest)
    give_up(s, "the two copies of the node's metadata differ");
  MetaCopy *chosen = is_first_intact || !is_second_intact ? &first : &second;
  chosen->salvage = s;
  walk(&s->source, chosen->is_index ? index : table, take_meta_row, NULL, chosen);
}

static void copy_metadata(Salvage *s) {
  if (!qfs_connection_exec(s->target, "DELETE FROM meta", &s->error))
    return;
  copy_meta_table(s, "meta", QFS_SQL_META_SET, 2);
  copy_meta_table(s, "view_node", QFS_SQL_VIEW_NODE_SET, 5);
  copy_meta_table(s, "view_unsettled", QFS_SQL_VIEW_NON_DURABLE_SET, 3);
  if (s->error != NULL)
    return;
  if (!qfs_meta_load(&s->target->base, &s->meta, NULL))
    give_up(s, "the node's metadata is corrupt");
  /* The new database counts its rows as they are stored. */
  else if (qfs_meta_load_counters(s->target, &s->expected, &s->error))
    qfs_connection_exec(s->target, "DELETE FROM meta WHERE name GLOB 'count_*'", &s->error);
}

/* Forgets the blocks that a truncated or deleted chunk file has lost. The rows that refer to them
 * become placeholders, like the rows of a corrupt page. */
static void measure_chunk_file(Salvage *s, const char *dir) {
  g_autofree char *path = g_build_filename(dir, "replica.db", NULL);
  g_autoptr(QfsChunkFile) blocks = qfs_chunk_file_new(path);
  const char *damage = NULL;
  if (qfs_chunk_file_open(blocks, 0, &damage) && damage == NULL)
    s->expected.blocks = MIN(s->expected.blocks, qfs_chunk_file_count(blocks));
  s->target->counters.blocks = s->expected.blocks;
  s->blocks = qfs_chunk_file_new(path);
}

/* ---- intents ---- */

static void copy_intent_row(const QfsRawRow *row, gpointer data) {
  Salvage *s = data;
  if (row->n_columns == INTENT_COLUMNS &&
      run_with(s, QFS_SQL_INTENT_PUT, row->columns, INTENT_COLUMNS) != NULL)
    qfs_row_sum_add(&s->target->counters.intent_sum, (guint64)row->columns[0].number, +1);
}

/* Returns TRUE if every intent in the new database can be read. */
static gboolean are_intents_readable(Salvage *s) {
  g_autoptr(GArray) ids = g_array_new(FALSE, FALSE, sizeof(guint64));
  gboolean ok = s->error == NULL && qfs_intent_store_list(&s->target->base, ids, &s->error);
  for (guint i = 0; ok && i < ids->len; i++) {
    g_autoptr(GPtrArray) rows = NULL;
    ok = qfs_intent_store_get(&s->target->base, g_array_index(ids, guint64, i), &rows, NULL);
  }
  return ok;
}

/* An intent has no placeholder. Intents are removed as soon as their transaction is durable, so the
 * table is nearly always empty. */
static void copy_intents(Salvage *s) {
  const gboolean is_intact = walk(&s->source, "intent", copy_intent_row, NULL, s);
  if (!(s->has_digests ? qfs_row_sum_equal(s->target->counters.intent_sum, s->expected.intent_sum)
                       : is_intact) ||
      !are_intents_readable(s))
    give_up(s, "an unfinished multi-key transaction is corrupt");
}

/* ---- records and chunks ---- */

/* The places that can mention a row. */
typedef enum {
  IN_TABLE,        /* A row of the table whose head matches its checksum. */
  IN_INDEX,        /* An entry of the index by sequence number, on any page. */
  IN_INTACT_INDEX, /* The same, on an intact page. */
  IN_KEY_INDEX,    /* An entry of the primary key on an intact page. It has no sequence number. */
  IN_PEER,         /* The database of another node. */
  PLACES
} Place;
#define AT(place) (1u << (place))
/* The places whose mentions are certainly not garbage. */
#define TRUSTED (AT(IN_TABLE) | AT(IN_INTACT_INDEX) | AT(IN_KEY_INDEX))

/* What the census knows about one row. */
typedef struct {
  guint64 seq[PLACES]; /* The highest sequence number that each place mentions. */
  guint8 places;       /* The set of places that mention the row. */
  guint8 is_tombstone; /* The index of tombstones lists the row. */
  guint8 is_stored;    /* The new database has the row. */
} Mentions;

typedef struct Census Census;

/* The differences between the table of records and the table of chunks. A row's name is the key of
 * a record, or the id of a chunk as text. */
typedef struct {
  const char *table, *seq_index, *key_index;
  guint key_columns, seq_index_columns;
  /* Returns the name, newly allocated, from the `n` leading columns of the row's key. */
  char *(*name)(const QfsRawValue *columns, guint n);
  guint64 (*placement_hash)(const char *name);
  /* Returns the row's contribution to the table's digest. */
  guint64 (*digest)(const char *name, guint64 seq);
  /* Verifies a raw row. If its head is intact, sets *out_seq and returns TRUE. With `stores`, also
   * stores the row, or its placeholder if the rest of it is corrupt. */
  gboolean (*take_row)(Salvage *s, const QfsRawRow *row, gboolean stores, guint64 *out_seq);
  void (*store_placeholder)(Salvage *s, const char *name, guint64 seq, gboolean is_tombstone);
} Table;

struct Census {
  Salvage *salvage;
  const Table *table;
  GHashTable *rows; /* Maps each name to its Mentions. */
  guint believed;   /* The set of places from which the replica's rows are taken. */
  /* The directories whose names lie next to or in a corrupt page of the primary key. */
  GHashTable *gap_dirs;
  char *last_name; /* The latest name from an intact page of the primary key, or NULL. */
  gboolean in_gap; /* A corrupt page has followed last_name. */
};

/* `data` is the row's inline data, or NULL. */
static void count_stored_row(Salvage *s, GBytes *data) {
  s->uncommitted_bytes += data != NULL ? g_bytes_get_size(data) : 0;
  if (s->error != NULL ||
      (++s->uncommitted < ROWS_PER_COMMIT && s->uncommitted_bytes < BYTES_PER_COMMIT))
    return;
  s->uncommitted_bytes = s->uncommitted = 0;
  if (available_bytes(s->target->dir) < SPARE_BYTES / 2)
    fail_for_space(s);
  else if (qfs_connection_commit(s->target, FALSE, &s->error) &&
           qfs_connection_checkpoint(s->target, FALSE, &s->error))
    qfs_connection_begin(s->target, &s->error);
}

static char *record_name(const QfsRawValue *columns, guint n) {
  g_autofree char *dir = text_of(&columns[0]), *name = text_of(&columns[n - 1]);
  return n == 1 ? g_steal_pointer(&name) : qfs_key_join(dir, name);
}

static void store_record(Salvage *s, const QfsRecord *record) {
  QfsApplyResult result;
  if (s->error == NULL)
    qfs_record_store_apply(&s->target->base, record, TRUE, &result, &s->error);
  count_stored_row(s, record->tail);
}

static gboolean take_record(Salvage *s, const QfsRawRow *row, gboolean stores, guint64 *out_seq) {
  sqlite3_stmt *cursor = row->n_columns == QFS_ROW_COLUMNS
                             ? run_with(s, QFS_SQL_ECHO, row->columns, QFS_ROW_COLUMNS)
                             : NULL;
  g_autoptr(QfsRecord) record = cursor != NULL ? qfs_row_salvage(cursor) : NULL;
  /* Each row keeps its form, so that the new database needs no more space than the old one. */
  s->target->compresses = cursor != NULL && qfs_row_is_compressed(cursor);
  qfs_cursor_reset(cursor);
  if (record == NULL)
    return FALSE;
  *out_seq = record->seq;
  if (stores)
    store_record(s, record);
  return TRUE;
}

static void store_record_placeholder(Salvage *s, const char *key, guint64 seq,
                                     gboolean is_tombstone) {
  g_autoptr(QfsRecord) placeholder = qfs_record_new_placeholder(key, seq, NULL);
  if (is_tombstone)
    placeholder->kind = QFS_KIND_TOMBSTONE;
  store_record(s, placeholder);
}

#define HEX "%" G_GINT64_MODIFIER "x"
#define CHUNK_NAME HEX " " HEX " " HEX " " HEX

static char *chunk_name(const QfsRawValue *columns, guint n) {
  return g_strdup_printf(CHUNK_NAME, (guint64)columns[0].number ^ QFS_SIGN_BIT,
                         (guint64)columns[1].number ^ QFS_SIGN_BIT,
                         (guint64)columns[2].number & G_MAXINT64,
                         (guint64)columns[3].number ^ QFS_SIGN_BIT);
}

static QfsChunk chunk_id(const char *name) {
  QfsChunk id = {.seq = 0};
  guint64 *const fields[] = {&id.object.placement, &id.object.unique, &id.index, &id.version};
  for (guint i = 0; i < G_N_ELEMENTS(fields); i++)
    *fields[i] = g_ascii_strtoull(name, (char **)&name, 16);
  return id;
}

static guint64 chunk_placement_hash(const char *name) {
  return chunk_id(name).object.placement;
}

static guint64 chunk_digest(const char *name, guint64 seq) {
  const QfsChunk id = chunk_id(name);
  return qfs_chunk_row_digest(&id);
}

static gboolean take_chunk(Salvage *s, const QfsRawRow *row, gboolean stores, guint64 *out_seq) {
  /* The statements select patch_offset after the checksums, but the table stores it before them. */
  const QfsRawValue *c = row->columns;
  const QfsRawValue selected[CHUNK_COLUMNS] = {c[0], c[1], c[2], c[3], c[4],
                                               c[6], c[7], c[5], c[8]};
  sqlite3_stmt *cursor =
      row->n_columns == CHUNK_COLUMNS ? run_with(s, QFS_SQL_ECHO, selected, CHUNK_COLUMNS) : NULL;
  QfsLocatedChunk located;
  const gboolean has_head = cursor != NULL && qfs_chunk_row_salvage(cursor, &located);
  qfs_cursor_reset(cursor);
  if (!has_head)
    return FALSE;
  g_autoptr(GBytes) data = located.chunk.data;
  *out_seq = located.chunk.seq;
  if (!stores)
    return TRUE;
  located.location = qfs_chunk_file_convert_location(s->blocks, located.location);
  /* No checksum of the row covers the location, but a wrong one fails the checksum of the data. */
  if (located.location != 0 && qfs_location_block(located.location) < s->expected.blocks)
    qfs_chunk_store_put_located(&s->target->base, &located, &s->error);
  else
    qfs_chunk_store_put(&s->target->base, &located.chunk, &s->error);
  count_stored_row(s, data);
  return TRUE;
}

static void store_chunk_placeholder(Salvage *s, const char *name, guint64 seq,
                                    gboolean is_tombstone) {
  QfsChunk placeholder = chunk_id(name);
  placeholder.seq = seq;
  placeholder.is_patch = TRUE; /* Unlike a whole chunk, a patch does not make older rows garbage. */
  if (s->error == NULL)
    qfs_chunk_store_put(&s->target->base, &placeholder, &s->error);
  count_stored_row(s, NULL);
}

static const Table records = {.table = "record",
                              .seq_index = "record_seq",
                              .key_index = "sqlite_autoindex_record_1",
                              .key_columns = 2,
                              .seq_index_columns = 3,
                              .name = record_name,
                              .placement_hash = qfs_key_hash,
                              .digest = qfs_record_row_digest,
                              .take_row = take_record,
                              .store_placeholder = store_record_placeholder};
static const Table chunks = {.table = "chunk",
                             .seq_index = "chunk_seq",
                             .key_index = "sqlite_autoindex_chunk_1",
                             .key_columns = CHUNK_ID_COLUMNS,
                             .seq_index_columns = CHUNK_ID_COLUMNS + 2,
                             .name = chunk_name,
                             .placement_hash = chunk_placement_hash,
                             .digest = chunk_digest,
                             .take_row = take_chunk,
                             .store_placeholder = store_chunk_placeholder};

/* ---- step 1: the census ---- */

static void mention(Census *census, const char *name, Place place, guint64 seq) {
  Mentions *row = g_hash_table_lookup(census->rows, name);
  if (row == NULL) {
    row = g_new0(Mentions, 1);
    g_hash_table_insert(census->rows, g_strdup(name), row);
  }
  row->places |= AT(place);
  row->seq[place] = MAX(row->seq[place], seq & G_MAXINT64);
}

/* Returns the highest sequence number that any of `places` mentions for the row. */
static guint64 seq_in(const Mentions *row, guint places) {
  guint64 seq = 0;
  for (guint place = 0; place < PLACES; place++)
    if (places & AT(place))
      seq = MAX(seq, row->seq[place]);
  return seq;
}

static void count_table_row(const QfsRawRow *row, gpointer data) {
  Census *census = data;
  guint64 seq;
  if (!census->table->take_row(census->salvage, row, FALSE, &seq))
    return;
  g_autofree char *name = census->table->name(row->columns, census->table->key_columns);
  mention(census, name, IN_TABLE, seq);
}

/* An entry of the index by sequence number has that number, the name and the rowid. */
static void count_seq_entry(const QfsRawRow *row, gpointer data) {
  Census *census = data;
  if (row->n_columns != census->table->seq_index_columns)
    return;
  g_autofree char *name = census->table->name(row->columns + 1, row->n_columns - 2);
  mention(census, name, IN_INDEX, (guint64)row->columns[0].number);
  if (row->is_intact)
    mention(census, name, IN_INTACT_INDEX, (guint64)row->columns[0].number);
}

static void note_gap_dir(Census *census, const char *key) {
  const guint64 dir = key != NULL ? qfs_key_dir(key) : 0;
  g_hash_table_add(census->gap_dirs, qfs_key_in(MAX(dir, QFS_ROOT_NUMBER), QFS_LOST_FILES_NAME));
}

static void begin_key_gap(const QfsRawRow *row, gpointer data) {
  Census *census = data;
  if (census->last_name != NULL)
    note_gap_dir(census, census->last_name);
  census->in_gap = TRUE;
}

static void count_key_entry(const QfsRawRow *row, gpointer data) {
  Census *census = data;
  if (row->n_columns != census->table->key_columns + 1)
    return;
  g_autofree char *name = census->table->name(row->columns, census->table->key_columns);
  if (!row->is_intact)
    return;
  mention(census, name, IN_KEY_INDEX, 0);
  if (census->in_gap)
    note_gap_dir(census, name);
  census->in_gap = FALSE;
  g_free(census->last_name);
  census->last_name = g_steal_pointer(&name);
}

static void count_tombstone_entry(const QfsRawRow *row, gpointer data) {
  Census *census = data;
  if (row->n_columns != records.seq_index_columns || !row->is_intact)
    return;
  g_autofree char *key = text_of(&row->columns[1]);
  Mentions *mentions = g_hash_table_lookup(census->rows, key);
  if (mentions != NULL)
    mentions->is_tombstone = mentions->seq[IN_INDEX] == (guint64)row->columns[0].number;
}

/* Takes the census of one table. Returns TRUE if the table or its index by sequence number has no
 * corrupt page, so that corruption cannot explain a missing row. */
static gboolean take_census(Salvage *s, const Source *source, const Table *table, Census *census) {
  *census = (Census){.salvage = s,
                     .table = table,
                     .rows = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free),
                     .gap_dirs = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL)};
  const gboolean is_table_intact = walk(source, table->table, count_table_row, NULL, census);
  const gboolean is_index_intact = walk(source, table->seq_index, count_seq_entry, NULL, census);
  walk(source, table->key_index, count_key_entry, begin_key_gap, census);
  if (table == &records)
    walk(source, "record_tombstone", count_tombstone_entry, NULL, census);
  return is_table_intact || is_index_intact;
}

static void clear_census(Census *census) {
  g_hash_table_unref(census->rows);
  g_hash_table_unref(census->gap_dirs);
  g_free(census->last_name);
}

/* ---- step 2: deciding which rows the replica has ---- */

/* Returns the number and the digest of the rows that any of `places` mentions. */
static QfsRowSum sum_of(const Census *census, guint places) {
  QfsRowSum sum = {0};
  GHashTableIter iter;
  gpointer name, row;
  for (g_hash_table_iter_init(&iter, census->rows); g_hash_table_iter_next(&iter, &name, &row);)
    if (((const Mentions *)row)->places & places)
      qfs_row_sum_add(&sum, census->table->digest(name, seq_in(row, places)), +1);
  return sum;
}

/* Believes `places` if the rows that they mention match the stored digest. */
static gboolean try_places(Census *census, guint places, QfsRowSum expected) {
  census->believed = places;
  return qfs_row_sum_equal(sum_of(census, places), expected);
}

/* Adds the rows of another node that belong on this one too. A version that this node was never
 * known to have does not displace the node's own row, because it may be unacknowledged. */
static void add_rows_of_peer(Census *census, const char *dir) {
  Salvage *s = census->salvage;
  Source source;
  Census other;
  GHashTableIter iter;
  gpointer name, row;
  if (!open_source(s, dir, &source))
    return;
  take_census(s, &source, census->table, &other);
  for (g_hash_table_iter_init(&iter, other.rows); g_hash_table_iter_next(&iter, &name, &row);) {
    const Mentions *own = g_hash_table_lookup(census->rows, name);
    const gboolean has_version = own != NULL && (own->places & TRUSTED & ~AT(IN_KEY_INDEX)) != 0;
    const guint64 seq = seq_in(row, TRUSTED);
    if ((((const Mentions *)row)->places & TRUSTED) != 0 &&
        (!has_version || (census->table == &records && seq <= s->meta.mark)) &&
        s->peers->is_replica(&s->meta, census->table->placement_hash(name)))
      mention(census, name, IN_PEER, seq);
  }
  clear_census(&other);
  close_source(&source);
}

static void add_rows_of_peers(Census *census) {
  const Salvage *s = census->salvage;
  if (s->peers == NULL || !s->meta.has_view)
    return;
  for (guint i = 0; i < QFS_NODES_MAX && s->peers->dirs[i] != NULL; i++)
    if (i + 1 != s->meta.node && (s->meta.view.in_sync >> i & 1) != 0)
      add_rows_of_peer(census, s->peers->dirs[i]);
}

/* Sets census->believed. Returns FALSE if the names of some rows are unknown. */
static gboolean choose_rows(Census *census, gboolean is_undamaged, QfsRowSum expected) {
  Salvage *s = census->salvage;
  if (!s->has_digests) {
    /* Nothing can confirm the rows of an earlier schema, so the three trees must agree. */
    const guint64 rows = sum_of(census, TRUSTED).rows;
    census->believed = TRUSTED;
    if (sum_of(census, AT(IN_INDEX)).rows != rows && sum_of(census, AT(IN_TABLE)).rows != rows)
      give_up(s, "both a table and its index are corrupt");
    return TRUE;
  }
  if (try_places(census, AT(IN_TABLE), expected) || try_places(census, AT(IN_INDEX), expected) ||
      try_places(census, TRUSTED, expected))
    return TRUE;
  if (sum_of(census, TRUSTED).rows > expected.rows || is_undamaged) {
    give_up(s, "some pages are older than the rest of the database");
    return TRUE;
  }
  pthread_rwlock_wrlock(&search_lock);
  add_rows_of_peers(census);
  pthread_rwlock_unlock(&search_lock);
  census->believed = TRUSTED | AT(IN_PEER);
  return sum_of(census, census->believed).rows >= expected.rows;
}

/* ---- step 3: storing the rows ---- */

static void copy_row(const QfsRawRow *row, gpointer data) {
  Census *census = data;
  const Table *table = census->table;
  guint64 seq;
  if (!table->take_row(census->salvage, row, FALSE, &seq))
    return;
  g_autofree char *name = table->name(row->columns, table->key_columns);
  Mentions *mentions = g_hash_table_lookup(census->rows, name);
  /* A chunk never changes, so its sequence number does not matter. */
  if (mentions != NULL && (mentions->places & census->believed) != 0 && !mentions->is_stored &&
      (table == &chunks || seq == seq_in(mentions, census->believed)))
    mentions->is_stored = (guint8)table->take_row(census->salvage, row, TRUE, &seq);
}

static void store_rows(Census *census) {
  Salvage *s = census->salvage;
  GHashTableIter iter;
  gpointer name, value;
  /* Pages that are no longer reachable from the table's root may have outdated rows, but the census
   * rejects those. */
  if (!walk(&s->source, census->table->table, copy_row, NULL, census))
    qfs_raw_reader_walk_stray_leaves(s->source.reader, copy_row, census);
  for (g_hash_table_iter_init(&iter, census->rows); g_hash_table_iter_next(&iter, &name, &value);) {
    const Mentions *row = value;
    if ((row->places & census->believed) != 0 && !row->is_stored)
      census->table->store_placeholder(s, name, seq_in(row, census->believed), row->is_tombstone);
  }
}

/* Stores a placeholder named QFS_LOST_FILES_NAME in each directory that may have lost a file. A
 * lost name was on a corrupt page of the primary key, so it is in the directory of a name next to
 * that page or on it, or in a directory between those. */
static void report_lost_names(Census *census) {
  GHashTableIter iter;
  gpointer key, row;
  for (g_hash_table_iter_init(&iter, census->rows); g_hash_table_iter_next(&iter, &key, &row);) {
    const guint places = ((const Mentions *)row)->places;
    if ((places & census->believed) != 0 && (places & AT(IN_KEY_INDEX)) == 0)
      note_gap_dir(census, key);
  }
  const guint n = g_hash_table_size(census->gap_dirs);
  if (n == 0 || n > LOST_DIRECTORIES_MAX) {
    g_hash_table_remove_all(census->gap_dirs);
    note_gap_dir(census, NULL);
  }
  for (g_hash_table_iter_init(&iter, census->gap_dirs); g_hash_table_iter_next(&iter, &key, NULL);)
    store_record_placeholder(census->salvage, key, 0, FALSE);
}

static void copy_table(Salvage *s, const Table *table, QfsRowSum expected) {
  Census census;
  const gboolean is_undamaged = take_census(s, &s->source, table, &census);
  const gboolean is_complete = choose_rows(&census, is_undamaged, expected);
  /* An unknown chunk would read as a hole, and no record could report that. */
  if (!is_complete && table == &chunks)
    give_up(s, "the names of some chunks are lost");
  if (s->error == NULL)
    store_rows(&census);
  if (!is_complete && s->error == NULL)
    report_lost_names(&census);
  clear_census(&census);
}

/* ---- the whole salvage ---- */

static void copy_database(Salvage *s, const char *dir) {
  if (!open_source(s, dir, &s->source)) {
    g_clear_error(&s->error);
    g_set_error(&s->error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO, "cannot read the database");
    return;
  }
  const guint schema = qfs_raw_reader_schema(s->source.reader);
  if (s->error != NULL || (schema != 0 && !qfs_schema_is_supported(schema, &s->error)) ||
      !qfs_connection_begin(s->target, &s->error))
    return;
  /* While a shared disk stalls, each salvage takes the turn from the previous one. */
  await_turn(s);
  /* The tables are read twice, for the census and for the copy. */
  qfs_activity_begin(schema != 0 && schema < QFS_SCHEMA_VERSION ? QFS_TASK_CONVERTING
                                                                : QFS_TASK_SALVAGING,
                     2 * qfs_raw_reader_used_bytes(s->source.reader));
  s->has_digests = schema != QFS_SCHEMA_OLDEST;
  copy_metadata(s);
  measure_chunk_file(s, dir);
  if (s->error == NULL)
    copy_intents(s);
  if (s->error == NULL)
    copy_table(s, &records, s->expected.record_sum);
  if (s->error == NULL)
    copy_table(s, &chunks, s->expected.chunk_sum);
  g_clear_pointer(&s->blocks, qfs_chunk_file_free);
  if (s->error == NULL && qfs_connection_commit(s->target, TRUE, &s->error))
    qfs_connection_checkpoint(s->target, TRUE, &s->error);
}

static gboolean salvage_locked(Salvage *s, const char *dir, guint32 node,
                               const QfsSalvagePeers *peers, guint *out_pages, GError **error) {
  g_autofree char *new_dir = qfs_replica_begin_replacement(dir, error);
  if (new_dir == NULL)
    return FALSE;
  s->peers = peers;
  const QfsSalvageSpace space = qfs_salvage_measure(dir);
  if (space.needed > space.available)
    fail_for_space(s);
  else
    s->target = qfs_connection(qfs_tables_open(new_dir, node, TRUE, FALSE, &s->error));
  if (s->target != NULL) {
    copy_database(s, dir);
    qfs_replica_close(&s->target->base);
  }
  if (s->error == NULL && out_pages != NULL)
    *out_pages = qfs_raw_reader_corrupt_pages(s->source.reader);
  /* Pages that the disk could not read may be readable later, and a repair may then need them. */
  if (s->error == NULL && qfs_raw_reader_has_failed(s->source.reader))
    qfs_replica_keep_database(dir, "the disk could not read some pages of the database");
  close_source(&s->source);
  if (s->error == NULL) {
    pthread_rwlock_rdlock(&search_lock);
    const gboolean is_replaced = qfs_replica_replace_database(dir, error);
    pthread_rwlock_unlock(&search_lock);
    return is_replaced;
  }
  qfs_replica_cancel_replacement(dir);
  if (g_error_matches(s->error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE))
    g_prefix_error(&s->error, QFS_SALVAGE_NEEDS "%" G_GUINT64_FORMAT " MiB of free space: ",
                   space.needed / MIB);
  g_propagate_prefixed_error(error, s->error, "cannot salvage %s/replica.db: ", dir);
  return FALSE;
}

gboolean qfs_replica_salvage(const char *dir, guint32 node, const QfsSalvagePeers *peers,
                             guint *out_pages, GError **error) {
  const int lock_fd = qfs_tables_lock(dir, node, error);
  if (lock_fd < 0)
    return FALSE;
  g_autofree Salvage *s = g_new0(Salvage, 1);
  await_turn(s);
  const gboolean ok = salvage_locked(s, dir, node, peers, out_pages, error);
  end_turn(s);
  close(lock_fd);
  return ok;
}
