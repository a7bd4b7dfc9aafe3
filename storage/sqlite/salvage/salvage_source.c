/* salvage_source.c - finds the B-trees and the metadata of a damaged database; see salvage_private.h. */
#include "storage/sqlite/salvage/salvage_private.h"

#include "storage/record/hash.h"
#include "storage/sqlite/connection/meta.h"
#include "storage/sqlite/connection/schema.h"

/* ---- raw rows ---- */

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

sqlite3_stmt *qfs_salvage_run(Salvage *s, QfsSql sql, const QfsRawValue *columns, guint n) {
  sqlite3_stmt *statement =
      s->error == NULL ? qfs_connection_statement(s->target, sql, &s->error) : NULL;
  gboolean has_row;
  if (statement == NULL)
    return NULL;
  sqlite3_clear_bindings(statement);
  bind_row(statement, columns, n);
  return qfs_connection_step(s->target, statement, &has_row, &s->error) ? statement : NULL;
}

gboolean qfs_salvage_walk(const Source *source, const char *tree, QfsRawVisit visit,
                          QfsRawVisit gap, gpointer data) {
  const guint32 root = GPOINTER_TO_UINT(g_hash_table_lookup(source->roots, tree));
  return root != 0 && qfs_raw_reader_walk(source->reader, root, visit, gap, data);
}

/* ---- finding the B-trees ---- */

static void note_root(const QfsRawRow *row, gpointer roots) {
  if (row->n_columns == 5 && row->columns[3].number > 0)
    g_hash_table_insert(roots, qfs_raw_text(&row->columns[1]),
                        GUINT_TO_POINTER(row->columns[3].number));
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

/* The schema table may be corrupt, so it is believed only in an earlier schema,
 * or if it merely reorders the usual roots as VACUUM does. */
gboolean qfs_salvage_open_source(Salvage *s, const char *dir, Source *out) {
  QfsRawReader *reader = qfs_raw_reader_open(dir);
  if (reader == NULL)
    return FALSE;
  g_autoptr(GHashTable) usual = usual_roots(s);
  g_autoptr(GHashTable) stored = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  qfs_raw_reader_walk(reader, 1, note_root, NULL, stored);
  const gboolean believes_schema =
      qfs_raw_reader_schema(reader) == QFS_SCHEMA_OLDEST || is_permutation(stored, usual);
  *out = (Source){.reader = reader, .roots = g_hash_table_ref(believes_schema ? stored : usual)};
  return TRUE;
}

void qfs_salvage_close_source(Source *source) {
  g_clear_pointer(&source->reader, qfs_raw_reader_close);
  g_clear_pointer(&source->roots, g_hash_table_unref);
}

/* ---- the node's metadata ---- */

static const struct {
  const char *table, *index;
  QfsSql insert;
  guint n_columns;
} meta_tables[] = {{"meta", "meta_copy", QFS_SQL_META_SET, 2},
                   {"view_node", "view_node_copy", QFS_SQL_VIEW_NODE_SET, 5},
                   {"view_unsettled", "view_unsettled_copy", QFS_SQL_VIEW_NON_DURABLE_SET, 3}};

/* Each of these tables has four copies, whose numbers consist of these bits. */
enum { COPY_IS_INDEX = 1, COPY_IS_SPARE = 2, COPIES = 4 };

typedef struct {
  Salvage *salvage; /* NULL if the rows are only hashed, and not stored. */
  QfsSql insert;
  guint n_columns;
  gboolean is_index, is_intact;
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
    qfs_salvage_run(copy->salvage, copy->insert, columns, n);
}

/* Reads one copy of one of the meta_tables. Also stores its rows unless `s` is NULL. */
static MetaCopy read_copy(Salvage *s, const Source *source, guint table, guint number) {
  MetaCopy copy = {.salvage = s,
                   .insert = meta_tables[table].insert,
                   .n_columns = meta_tables[table].n_columns,
                   .is_index = (number & COPY_IS_INDEX) != 0};
  qfs_raw_reader_use_spare(source->reader, (number & COPY_IS_SPARE) != 0);
  copy.is_intact =
      qfs_salvage_walk(source, copy.is_index ? meta_tables[table].index : meta_tables[table].table,
                       take_meta_row, NULL, &copy);
  qfs_raw_reader_use_spare(source->reader, FALSE);
  return copy;
}

/* Loads one copy of the table `meta`, with those copies of the other two that match its checksum. The
 * checksum does not cover the counters, so a corrupt copy must agree with its twin. */
static gboolean load_copy(Salvage *s, Source *source, guint number) {
  const MetaCopy copy = read_copy(NULL, source, 0, number);
  if (!copy.is_intact && copy.digest != read_copy(NULL, source, 0, number ^ COPY_IS_INDEX).digest)
    return FALSE;
  for (guint others = 0; others < COPIES * COPIES && s->error == NULL; others++) {
    qfs_connection_exec(s->target,
                        "DELETE FROM meta; DELETE FROM view_node; DELETE FROM view_unsettled",
                        &s->error);
    read_copy(s, source, 0, number);
    read_copy(s, source, 1, others % COPIES);
    read_copy(s, source, 2, others / COPIES);
    if (s->error == NULL && qfs_meta_load(&s->target->base, &source->meta, &s->error))
      return qfs_meta_load_counters(s->target, &source->counters, &s->error) &&
             qfs_meta_load_salt(s->target, &source->redo_salt, &s->error);
    if (g_error_matches(s->error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT))
      g_clear_error(&s->error);
  }
  return FALSE;
}

gboolean qfs_salvage_load_metadata(Salvage *s, Source *source) {
  QfsRawReader *reader = source->reader;
  guint newest = COPIES;
  guint64 last_commit = 0;
  for (guint number = 0; number < COPIES; number++)
    if (load_copy(s, source, number) &&
        (newest == COPIES || source->counters.commits.last > last_commit)) {
      newest = number;
      last_commit = source->counters.commits.last;
    }
  if (newest == COPIES || !load_copy(s, source, newest))
    return FALSE;
  /* The sqlite3 shell checkpoints the WAL without updating the side files. */
  const MetaCopy spare = read_copy(NULL, source, 0, COPY_IS_SPARE);
  if (newest < COPY_IS_SPARE && spare.is_intact &&
      spare.digest != read_copy(NULL, source, 0, newest).digest)
    qfs_raw_reader_drop_spare(reader);
  qfs_raw_reader_use_map(reader, TRUE);
  source->has_map = qfs_raw_reader_map(reader) != NULL && !qfs_raw_reader_has_corrupt_wal(reader) &&
                    qfs_page_map_is_in(qfs_raw_reader_map(reader), source->counters.commits) &&
                    read_copy(NULL, source, 0, newest).is_intact;
  qfs_raw_reader_use_map(reader, FALSE);
  return TRUE;
}
