/* fuzz_replica.c - fuzzes the rows and redo logs of a replica. The inputs model an attacker who
 * can write the replica's files and can therefore compute valid checksums. Every record that is
 * read back is then used as the store would use it.
 *
 * An input describes raw table rows column by column, or records with arbitrary content, or one
 * entry of the redo log, or changes to a compressed row, or changes to the bytes of a database that is
 * then salvaged.
 */
#include "cluster/layout.h"
#include "fuzz.h"
#include "storage/buffer/write_buffer.h"
#include "storage/log/redo.h"
#include "storage/record/checksum.h"
#include "storage/record/spans.h"
#include "storage/record/xattrs.h"
#include "storage/sqlite/connection/connection.h"
#include "storage/sqlite/pages/page_checksum.h"
#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/row.h"
#include "tests/unit/remove_tree.h"

#include <stdlib.h>
#include <xxhash.h>

static char *dir;
static QfsReplica *tables;

static void end(void) {
  qfs_replica_close(tables);
  remove_tree(dir);
}

static void begin(void) {
  fuzz_silence();
  qfs_sqlite_replica_sync_nothing();
  dir = g_dir_make_tmp("qfs-fuzz-XXXXXX", NULL);
  tables = qfs_tables_open(dir, 3, TRUE, FALSE, NULL);
  g_assert_nonnull(tables);
  atexit(end);
}

/* ---- using the records that were read ---- */

static void use_plan(QfsLayout *plan) {
  for (guint i = 0; plan != NULL && i < MIN(plan->chunks->len, 3); i++) {
    const QfsLayoutChunk *chunk = &g_array_index(plan->chunks, QfsLayoutChunk, i);
    g_autoptr(GBytes) data = qfs_layout_chunk_data(chunk, NULL);
    g_assert_cmpuint(g_bytes_get_size(data), <=, QFS_CHUNK_SIZE);
    qfs_layout_wants_row(plan, chunk);
    qfs_layout_count(plan, chunk, NULL, data);
  }
  qfs_layout_free(plan);
}

static void use_record(const QfsRecord *record) {
  g_autoptr(GBytes) word = g_bytes_new_static("word", 4);
  g_byte_array_unref(qfs_xattrs_names(record->xattrs, TRUE));
  qfs_record_newest_write(record);
  qfs_record_owns(record, record->seq);
  qfs_record_value_bytes(record);
  for (guint i = 0; i < qfs_spans_count(record->spans); i++)
    qfs_spans_get(record->spans, i);
  if (qfs_record_is_link(record))
    g_free(qfs_record_link_target(record));
  if (record->kind != QFS_KIND_VALUE)
    return;
  use_plan(qfs_layout_write(record, FALSE, record->attr.size, word));
  use_plan(qfs_layout_write(record, FALSE, 1, word));
  if (qfs_layout_may_cut(record, record->attr.size / 2, G_MAXUINT64))
    use_plan(qfs_layout_truncate(record, record->attr.size / 2));
  use_plan(qfs_layout_truncate(record, 0));
  use_plan(qfs_layout_zero(record, record->attr.size / 2, 10, TRUE));
}

static void use_records(GPtrArray *records) {
  for (guint i = 0; i < records->len; i++) {
    use_record(records->pdata[i]);
    qfs_record_compare(records->pdata[0], records->pdata[i]);
  }
}

/* Calls the replica operations that read the tables, and uses the records that they return. */
static void read_all(QfsReplica *replica) {
  const QfsReplicaOps *ops = replica->ops;
  g_autoptr(GPtrArray) records = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  g_autoptr(GPtrArray) chunks = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_chunk_free);
  g_autoptr(GPtrArray) bad = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_bad_row_free);
  g_autoptr(GArray) intents = g_array_new(FALSE, FALSE, sizeof(guint64));
  g_autofree char *end_key = NULL;
  gboolean more;
  QfsNodeMeta meta;
  ops->record_scan(replica, 0, NULL, 10, records, &more, NULL);
  ops->tombstone_scan(replica, 0, NULL, 10, records, &more, NULL);
  ops->record_list(replica, "", NULL, 10, TRUE, records, &more, NULL);
  ops->record_walk(replica, NULL, NULL, TRUE, 10, records, bad, &end_key, &more, NULL);
  ops->object_records(replica, (QfsObjectId){1, 1}, records, NULL);
  ops->numbered(replica, 1, records, NULL);
  ops->chunk_scan(replica, 0, NULL, TRUE, 10, chunks, &more, NULL);
  ops->chunk_walk(replica, NULL, NULL, TRUE, 10, chunks, bad, &more, NULL);
  ops->chunk_list(replica, NULL, 10, chunks, &more, NULL);
  if (ops->intent_list(replica, intents, NULL))
    for (guint i = 0; i < intents->len; i++) {
      g_autoptr(GPtrArray) of_intent = NULL;
      if (ops->intent_get(replica, g_array_index(intents, guint64, i), &of_intent, NULL) &&
          of_intent != NULL)
        use_records(of_intent);
    }
  if (ops->meta_load(replica, &meta, NULL) && meta.has_view) {
    g_assert_cmpuint(meta.view.nodes, <=, QFS_NODES_MAX);
    g_assert_cmpuint(meta.view.n_non_durable_sets, <=, QFS_VIEW_SETS_MAX);
    g_assert_cmpuint(meta.view.n_partial_starts, <=, QFS_PARTIAL_STARTS_MAX);
  }
  use_records(records);
}

/* ---- inputs ---- */

static QfsRecord *draw_record(FuzzInput *input) {
  g_autofree char *key = fuzz_text(input, fuzz_number(input, 1) % 32);
  QfsRecord *record = qfs_record_new(key);
  GBytes **const parts[] = {&record->tail, &record->xattrs, &record->spans};
  record->kind = (QfsKind)fuzz_any(input);
  record->timestamp = fuzz_any(input);
  record->seq = fuzz_any(input) & G_MAXINT64;
  record->attr.mode = (guint32)fuzz_number(input, 2);
  record->attr.nlink = (guint32)fuzz_any(input);
  record->attr.size = fuzz_any(input);
  record->attr.rdev = fuzz_any(input);
  record->object = (QfsObjectId){fuzz_any(input), fuzz_any(input)};
  record->tail_offset = fuzz_any(input);
  for (gsize i = 0; i < G_N_ELEMENTS(parts); i++) {
    g_bytes_unref(*parts[i]);
    *parts[i] = fuzz_bytes(input, fuzz_number(input, 1));
  }
  return record;
}

/* Inserts a raw row into one of the tables. SQLite accepts a value of any type in any column. */
static void put_row(FuzzInput *input) {
  static const char *const tables_of[] = {"record", "chunk",     "intent",
                                          "meta",   "view_node", "view_unsettled"};
  static const char *const names[] = {"view_nodes", "view_replicas", "view_epoch",  "checksum",
                                      "generation", "mark",          "view_passed", "view_store",
                                      "node",       "count_records"};
  const char *table = tables_of[fuzz_number(input, 1) % G_N_ELEMENTS(tables_of)];
  g_autofree char *count = g_strdup_printf("SELECT count(*) FROM pragma_table_info('%s')", table);
  gint64 columns;
  g_assert_true(qfs_connection_number((QfsConnection *)tables, count, &columns, NULL));
  g_autoptr(GString) sql = g_string_new(NULL);
  g_string_printf(sql, "INSERT OR REPLACE INTO %s VALUES (?1", table);
  for (int i = 2; i <= columns; i++)
    g_string_append_printf(sql, ", ?%d", i);
  g_string_append_c(sql, ')');
  sqlite3_stmt *statement = NULL;
  g_assert_cmpint(sqlite3_prepare_v2(((QfsConnection *)tables)->db, sql->str, -1, &statement, NULL),
                  ==, SQLITE_OK);
  for (int i = 1; i <= columns; i++) {
    const guint64 type = fuzz_number(input, 1) % 5;
    g_autoptr(GBytes) bytes =
        type == 1 || type == 2 ? fuzz_bytes(input, fuzz_number(input, 1)) : NULL;
    if (type == 0)
      sqlite3_bind_int64(statement, i, (sqlite3_int64)fuzz_any(input));
    else if (type == 1)
      sqlite3_bind_blob(statement, i, g_bytes_get_data(bytes, NULL), (int)g_bytes_get_size(bytes),
                        SQLITE_TRANSIENT);
    else if (type == 2)
      sqlite3_bind_text(statement, i, g_bytes_get_data(bytes, NULL), (int)g_bytes_get_size(bytes),
                        SQLITE_TRANSIENT);
    else if (type == 3)
      sqlite3_bind_double(statement, i, (double)fuzz_any(input) / 3);
    else if (i == 1)
      sqlite3_bind_text(statement, i, names[fuzz_number(input, 1) % G_N_ELEMENTS(names)], -1,
                        SQLITE_STATIC);
  }
  sqlite3_step(statement);
  sqlite3_finalize(statement);
}

/* Inserts `record` into the record table with valid checksums. */
static void put_record(const QfsRecord *record) {
  sqlite3_stmt *statement =
      qfs_connection_statement((QfsConnection *)tables, QFS_SQL_RECORD_PUT, NULL);
  qfs_row_bind(statement, 1, record, TRUE);
  sqlite3_step(statement);
  sqlite3_reset(statement);
}

/* Stores a compressed row, and overwrites a part of its frame with the input. */
static void try_frame(FuzzInput *input) {
  g_autoptr(QfsRecord) record = qfs_record_new("compressed");
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < 300; i++)
    g_string_append_printf(text, "line %u\n", i * i);
  record->kind = QFS_KIND_VALUE;
  record->attr.size = text->len;
  qfs_set_bytes(&record->tail, g_bytes_new(text->str, text->len));
  g_assert_true(tables->ops->begin(tables, NULL));
  put_record(record);

  sqlite3_stmt *statement = NULL;
  g_assert_cmpint(sqlite3_prepare_v2(((QfsConnection *)tables)->db,
                                     "UPDATE record SET data = CAST(substr(data, 1, ?1) || ?2 ||"
                                     " substr(data, ?1 + length(?2) + 1) AS BLOB)",
                                     -1, &statement, NULL),
                  ==, SQLITE_OK);
  sqlite3_bind_int64(statement, 1, (sqlite3_int64)fuzz_number(input, 2) % 1024);
  sqlite3_bind_blob(statement, 2, input->at < input->end ? (const void *)input->at : "",
                    (int)(input->end - input->at), SQLITE_TRANSIENT);
  g_assert_cmpint(sqlite3_step(statement), ==, SQLITE_DONE);
  sqlite3_finalize(statement);

  g_autoptr(QfsRecord) found = NULL;
  g_autoptr(GError) error = NULL;
  if (tables->ops->record_get(tables, record->key, &found, &error))
    g_assert_true(g_bytes_equal(found->tail, record->tail));
  else
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  read_all(tables);
  tables->ops->rollback(tables);
}

static void try_rows(FuzzInput *input, gboolean with_sums) {
  g_assert_true(tables->ops->begin(tables, NULL));
  while (input->at < input->end) {
    if (with_sums) {
      g_autoptr(QfsRecord) record = draw_record(input);
      put_record(record);
    } else {
      put_row(input);
    }
  }
  read_all(tables);
  tables->ops->rollback(tables);
}

/* Writes the input as one redo log entry with a valid checksum (see redo.h), and loads the log. */
static void try_log(FuzzInput *input) {
  const gsize len = (gsize)(input->end - input->at), whole = len + 12;
  g_autofree guint8 *entry = g_malloc(whole);
  if (len > 0)
    memcpy(entry + 12, input->at, len);
  qfs_put_u64(qfs_put_u32(entry, (guint32)len),
              XXH3_64bits_withSeed(entry + 12, len, 7 ^ (guint64)whole));
  g_autofree char *path = g_build_filename(dir, "replica.db-redo", NULL);
  g_assert_true(g_file_set_contents_full(path, (const char *)entry, (gssize)whole,
                                         G_FILE_SET_CONTENTS_NONE, 0600, NULL));
  g_autoptr(QfsRedo) redo = qfs_redo_new(dir);
  g_autofree char *database = g_build_filename(dir, "replica.db", NULL);
  g_autoptr(QfsChunkFile) blocks = qfs_chunk_file_new(database);
  g_autoptr(QfsChanges) changes = qfs_changes_new();
  g_assert_cmpint(qfs_redo_load(redo, 7, blocks, changes), !=, QFS_REDO_UNREADABLE);
  use_records(changes->records);
  /* Move the loaded changes into the tables, as the store would. */
  g_assert_true(tables->ops->begin(tables, NULL));
  for (guint i = 0; i < changes->records->len; i++)
    put_record(changes->records->pdata[i]);
  for (guint i = 0; i < changes->intents->len; i++) {
    const QfsIntent *intent = changes->intents->pdata[i];
    if (intent->records != NULL)
      g_assert_true(tables->ops->intent_put(tables, intent->id, intent->records, NULL));
  }
  read_all(tables);
  tables->ops->rollback(tables);
}

/* Returns the file of a small database in which every table has rows (borrowed). */
static GBytes *sample_database(void) {
  static GBytes *sample;
  if (sample != NULL)
    return sample;
  g_autofree char *place = g_build_filename(dir, "sample", NULL);
  g_autofree char *path = g_build_filename(place, "replica.db", NULL);
  g_autoptr(GPtrArray) intent = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  QfsNodeMeta meta = {.node = 3, .has_view = TRUE};
  meta.view = (QfsView){.nodes = 3, .replicas = 3, .in_sync = 7, .n_non_durable_sets = 1};
  QfsReplica *replica = qfs_tables_open(place, 3, TRUE, FALSE, NULL);
  const QfsReplicaOps *ops = replica->ops;
  g_assert_true(ops->begin(replica, NULL) && ops->meta_store(replica, &meta, NULL));
  for (guint i = 1; i <= 12; i++) {
    g_autofree char *key = g_strdup_printf("7/%u", i);
    g_autoptr(QfsRecord) record = qfs_record_new(key);
    QfsApplyResult result;
    ((QfsConnection *)replica)->compresses = i % 2 == 0;
    record->kind = QFS_KIND_VALUE;
    record->timestamp = record->seq = i;
    record->attr.size = 50 * i * i;
    qfs_set_bytes(&record->tail, g_bytes_new_take(g_malloc0(record->attr.size), record->attr.size));
    const QfsChunk chunk = {.object = {1, 1}, .index = i, .seq = i, .data = record->tail};
    g_assert_true(ops->record_apply(replica, record, FALSE, &result, NULL) &&
                  ops->chunk_put(replica, &chunk, NULL));
    if (i <= 2)
      g_ptr_array_add(intent, qfs_record_ref(record));
  }
  g_assert_true(ops->intent_put(replica, 5, intent, NULL) && ops->commit(replica, FALSE, NULL));
  qfs_replica_close(replica);
  char *bytes;
  g_assert_true(g_file_get_contents(path, &bytes, NULL, NULL));
  const gsize pages = qfs_get_u32((const guint8 *)bytes + 28); /* The page count in the header. */
  return sample = g_bytes_new_take(bytes, pages * QFS_PAGE_BYTES);
}

/* Overwrites parts of a database with the input, and salvages it. Each change has a page, an offset,
 * a flag that gives the page a valid checksum, and the bytes. The salvage must either refuse the
 * database for good or produce a sound one. */
static void try_salvage(FuzzInput *input) {
  gsize len;
  g_autofree guint8 *file = g_bytes_unref_to_data(g_bytes_ref(sample_database()), &len);
  const guint32 id = qfs_page_file_id(file);
  while (input->at < input->end) {
    const guint32 index = (guint32)(fuzz_number(input, 1) % (len / QFS_PAGE_BYTES));
    const gsize offset = fuzz_number(input, 2) % QFS_PAGE_BYTES;
    const gboolean is_sealed = fuzz_number(input, 1) % 2;
    const gsize wanted = fuzz_number(input, 1);
    g_autoptr(GBytes) bytes = fuzz_bytes(input, MIN(wanted, QFS_PAGE_BYTES - offset));
    guint8 *page = file + (gsize)index * QFS_PAGE_BYTES;
    if (g_bytes_get_size(bytes) > 0)
      memcpy(page + offset, g_bytes_get_data(bytes, NULL), g_bytes_get_size(bytes));
    if (is_sealed)
      qfs_page_seal(page, id, index + 1);
  }
  g_autofree char *place = g_build_filename(dir, "salvaged", NULL);
  g_autofree char *path = g_build_filename(place, "replica.db", NULL);
  g_autoptr(GError) error = NULL;
  g_assert_cmpint(g_mkdir(place, 0700), ==, 0);
  g_assert_true(g_file_set_contents_full(path, (const char *)file, (gssize)len,
                                         G_FILE_SET_CONTENTS_NONE, 0600, NULL));
  if (qfs_replica_salvage(place, 3, NULL, NULL, &error)) {
    g_autoptr(QfsReplica) replica = qfs_tables_open_reader(place, &error);
    g_assert_no_error(error);
    qfs_connection_check_integrity((QfsConnection *)replica, &error);
    g_assert_no_error(error);
    read_all(replica);
  } else if (error->code != QFS_REPLICA_ERROR_FORMAT) {
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  }
  remove_tree(place);
}

int LLVMFuzzerTestOneInput(const guint8 *data, gsize size) {
  FuzzInput input = {data, data + size};
  if (tables == NULL)
    begin();
  const guint64 first = fuzz_number(&input, 1), kind = first % 4;
  if (first % 8 == 4)
    try_frame(&input);
  else if (kind == 3)
    try_salvage(&input);
  else if (kind == 2)
    try_log(&input);
  else
    try_rows(&input, kind == 1);
  return 0;
}
