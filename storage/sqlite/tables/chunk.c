/* chunk.c - the chunk rows of a SQLite replica.
 *
 * A row is identified by (object, index, version), where the version is the number of the write
 * that created it. Writing part of a value adds a row with a higher version. Readers of the old
 * value still find their rows, which are trimmed later. Object and version are stored with the
 * sign bit flipped (schema.c), so that SQL sorts them as unsigned numbers.
 *
 * The column `data` holds either the chunk's bytes or their location in the chunk file
 * (chunk_file.h).
 *
 * A placeholder stands for a chunk whose data this node has lost. Its row has no data and the
 * checksum QFS_PLACEHOLDER_CHECKSUM, so a read reports a corrupt row. Only a scan returns it.
 *
 * Only one thread at a time may use a connection.
 */
#include "storage/sqlite/tables/chunk.h"

#include "storage/os/page_time.h"
#include "storage/record/checksum.h"
#include "storage/sqlite/tables/bad_row.h"
#include "storage/sqlite/tables/row.h"

/* Approximate maximum size of the data that one call of chunk_walk returns. */
#define WALK_BYTES (1024 * 1024)

enum {
  COLUMN_OBJECT_PLACEMENT,
  COLUMN_OBJECT_UNIQUE,
  COLUMN_INDEX,
  COLUMN_VERSION,
  COLUMN_SEQ,
  COLUMN_CHECKSUM,
  COLUMN_HEAD_CHECKSUM,
  COLUMN_PATCH_OFFSET,
  COLUMN_DATA,
  /* Column of the data's location, in statements that select only the chunk's id and location. */
  COLUMN_LOCATION = COLUMN_VERSION + 1,
};

/* Binds the two halves of the object id to parameters ?1 and ?2, and the chunk index to ?3. */
static void bind_object_index(sqlite3_stmt *statement, QfsObjectId object, guint64 index) {
  g_assert(index <= G_MAXINT64); /* SQL sorts the index as a signed integer. */
  qfs_bind_ordered(statement, 1, object.placement);
  qfs_bind_ordered(statement, 2, object.unique);
  qfs_bind_u64(statement, 3, index);
}

/* Runs statement `sql` for the exact object, index and version of `id`, and sets *out_row if it
 * found a row. Returns the statement, which the caller must reset (QfsCursor), or NULL on
 * failure. */
static sqlite3_stmt *find_exact(QfsConnection *connection, QfsSql sql, const QfsChunk *id,
                                gboolean *out_row, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, sql, error);
  if (statement == NULL)
    return NULL;
  bind_object_index(statement, id->object, id->index);
  qfs_bind_ordered(statement, 4, id->version);
  return qfs_connection_step(connection, statement, out_row, error) ? statement : NULL;
}

/* Verifies that the index entries on both sides of `id` match their rows. Fails with
 * QFS_REPLICA_ERROR_CORRUPT if they do not. */
static gboolean check_index(QfsConnection *connection, const QfsChunk *id, GError **error) {
  gboolean differs;
  g_autoptr(QfsCursor) cursor =
      find_exact(connection, QFS_SQL_CHUNK_INDEX_CHECK, id, &differs, error);
  return cursor != NULL && (!differs || qfs_row_fail_bad_index(connection, "chunks", error));
}

/* Binds all columns of a chunk row. `location` says where the data is in the chunk file. If it
 * is 0, the data is stored in the row itself. */
static void bind_chunk(sqlite3_stmt *statement, const QfsChunk *chunk, guint64 checksum,
                       guint64 location) {
  bind_object_index(statement, chunk->object, chunk->index);
  qfs_bind_ordered(statement, 4, chunk->version);
  qfs_bind_u64(statement, 5, chunk->seq);
  qfs_bind_u64(statement, 6, checksum);
  qfs_bind_u64(statement, 7, qfs_chunk_head_checksum(chunk, checksum));
  if (chunk->is_patch)
    qfs_bind_u64(statement, 8, chunk->offset);
  else
    sqlite3_bind_null(statement, 8);
  if (location != 0)
    qfs_bind_u64(statement, 9, location);
  else
    qfs_bind_bytes(statement, 9, chunk->data);
}

QfsChunk qfs_chunk_row_id(sqlite3_stmt *row) {
  return (QfsChunk){.object = {.placement = qfs_column_ordered(row, COLUMN_OBJECT_PLACEMENT),
                               .unique = qfs_column_ordered(row, COLUMN_OBJECT_UNIQUE)},
                    .index = qfs_column_u64(row, COLUMN_INDEX),
                    .version = qfs_column_ordered(row, COLUMN_VERSION)};
}

static void uncount_saved_bytes(QfsConnection *connection, guint64 location) {
  guint64 *saved = &connection->counters.chunk_saved_bytes;
  *saved -= MIN(*saved, qfs_location_saved_bytes(location));
}

/* Releases the chunk file block, if any, of a row that is being deleted or replaced. */
static void release_row_block(QfsConnection *connection, sqlite3_stmt *row) {
  const QfsChunk id = qfs_chunk_row_id(row);
  if (sqlite3_column_type(row, COLUMN_LOCATION) != SQLITE_INTEGER)
    return;
  const guint64 location = qfs_column_u64(row, COLUMN_LOCATION);
  uncount_saved_bytes(connection, location);
  qfs_chunk_file_remove(connection->blocks, &id, location);
}

/* Looks up the stored row that `chunk` is about to replace and releases its block in the chunk
 * file. */
static gboolean release_replaced_block(QfsConnection *connection, const QfsChunk *chunk,
                                       GError **error) {
  gboolean row;
  g_autoptr(QfsCursor) cursor = find_exact(connection, QFS_SQL_CHUNK_LOCATION, chunk, &row, error);

  if (cursor == NULL)
    return FALSE;
  if (row)
    release_row_block(connection, cursor);
  return TRUE;
}

static gboolean run_with_chunk(QfsConnection *connection, QfsSql id, const QfsChunk *chunk,
                               guint64 checksum, guint64 location, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, id, error);

  if (statement == NULL)
    return FALSE;
  bind_chunk(statement, chunk, checksum, location);
  if (!qfs_connection_run(connection, statement, error))
    return FALSE;
  if (sqlite3_changes64(connection->db) > 0)
    connection->counters.chunk_saved_bytes += qfs_location_saved_bytes(location);
  return TRUE;
}

static gboolean put(QfsConnection *connection, const QfsChunk *chunk, guint64 checksum,
                    guint64 location, GError **error) {
  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  g_assert(chunk->seq <= G_MAXINT64);
  /* Try an insert first, because most chunk rows are new. */
  if (!run_with_chunk(connection, QFS_SQL_CHUNK_INSERT, chunk, checksum, location, error))
    return qfs_connection_wrote(connection, FALSE);
  if (sqlite3_changes64(connection->db) > 0) {
    qfs_row_sum_add(&connection->counters.chunk_sum, qfs_chunk_row_digest(chunk), +1);
    return TRUE;
  }
  if (checksum == QFS_PLACEHOLDER_CHECKSUM)
    /* A placeholder for a lost chunk must not replace an existing row, which may be a good copy. */
    return TRUE;
  return qfs_connection_wrote(connection, release_replaced_block(connection, chunk, error) &&
                                              run_with_chunk(connection, QFS_SQL_CHUNK_UPDATE,
                                                             chunk, checksum, location, error));
}

gboolean qfs_chunk_store_put(QfsReplica *replica, const QfsChunk *chunk, GError **error) {
  g_assert(chunk->data == NULL || g_bytes_get_size(chunk->data) <= QFS_CHUNK_SIZE);
  const guint64 checksum =
      chunk->data != NULL ? qfs_chunk_checksum(chunk, chunk->data) : QFS_PLACEHOLDER_CHECKSUM;
  return put(qfs_connection(replica), chunk, checksum, 0, error);
}

gboolean qfs_chunk_store_put_located(QfsReplica *replica, const QfsLocatedChunk *located,
                                     GError **error) {
  QfsConnection *connection = qfs_connection(replica);

  connection->counters.blocks =
      MAX(connection->counters.blocks, qfs_location_block(located->location) + 1);
  return put(connection, &located->chunk, located->checksum, located->location, error);
}

gboolean qfs_chunk_store_find_copy(QfsReplica *replica, const QfsChunk *chunk,
                                   guint64 *out_location, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  gboolean row;
  g_autoptr(QfsCursor) cursor = find_exact(connection, QFS_SQL_CHUNK_LOCATION, chunk, &row, error);

  if (cursor == NULL)
    return FALSE;
  *out_location = 0;
  if (!row || chunk->data == NULL || sqlite3_column_type(cursor, COLUMN_LOCATION) != SQLITE_INTEGER)
    return TRUE;
  const guint64 location = qfs_column_u64(cursor, COLUMN_LOCATION);
  g_autoptr(GBytes) stored = qfs_chunk_file_read(connection->blocks, location, NULL);
  if (stored != NULL && g_bytes_equal(stored, chunk->data))
    *out_location = location;
  return TRUE;
}

gboolean qfs_chunk_store_put_again(QfsReplica *replica, const QfsChunk *chunk, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  guint64 location;

  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  if (!qfs_chunk_store_find_copy(replica, chunk, &location, error))
    return qfs_connection_wrote(connection, FALSE);
  if (location == 0)
    return qfs_chunk_store_put(replica, chunk, error);
  uncount_saved_bytes(connection, location);
  const guint64 checksum = qfs_chunk_checksum(chunk, chunk->data);
  return qfs_connection_wrote(connection, run_with_chunk(connection, QFS_SQL_CHUNK_UPDATE, chunk,
                                                         checksum, location, error));
}

static gboolean is_sum(const QfsChunk *chunk, guint64 checksum) {
  return chunk->data != NULL && checksum == qfs_chunk_checksum(chunk, chunk->data);
}

/* Records `chunk` as the latest corrupt row and sets QFS_REPLICA_ERROR_BAD_ROW. Always returns
 * FALSE. Data that the disk cannot read is reported like this too, so that a bad sector costs one
 * chunk and not the whole node. */
static gboolean fail_bad(QfsConnection *connection, const QfsChunk *chunk, gboolean is_unreadable,
                         GError **error) {
  qfs_bad_row_note_chunk(connection, chunk);
  connection->bad_row->is_unreadable = is_unreadable;
  return qfs_connection_fail_with(connection, QFS_REPLICA_ERROR_BAD_ROW, error,
                                  "chunk %" G_GUINT64_FORMAT " of object %" G_GINT64_MODIFIER
                                  "x-%" G_GINT64_MODIFIER "x %s",
                                  chunk->index, chunk->object.placement, chunk->object.unique,
                                  is_unreadable ? "cannot be read" : "does not match its checksum");
}

QfsChunk *qfs_chunk_store_read_located(QfsReplica *replica, const QfsLocatedChunk *located,
                                       GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  g_autoptr(QfsChunk) chunk = qfs_chunk_copy(&located->chunk);
  gboolean failed = FALSE;

  chunk->data = qfs_chunk_file_read_verified(connection->blocks, located, &failed);
  if (chunk->data != NULL)
    return g_steal_pointer(&chunk);
  fail_bad(connection, chunk, failed, error);
  return NULL;
}

/* Reads all columns of the current row except the data. Returns TRUE if they match their
 * checksum. */
static gboolean read_head(sqlite3_stmt *row, QfsChunk *chunk) {
  *chunk = qfs_chunk_row_id(row);
  chunk->seq = qfs_column_u64(row, COLUMN_SEQ);
  chunk->is_patch = sqlite3_column_type(row, COLUMN_PATCH_OFFSET) != SQLITE_NULL;
  chunk->offset = (guint32)qfs_column_u64(row, COLUMN_PATCH_OFFSET);
  return chunk->index <= G_MAXINT64 && chunk->seq <= G_MAXINT64 &&
         qfs_column_u64(row, COLUMN_HEAD_CHECKSUM) ==
             qfs_chunk_head_checksum(chunk, qfs_column_u64(row, COLUMN_CHECKSUM));
}

/* Reads and verifies the chunk in the current row. Returns NULL with QFS_REPLICA_ERROR_BAD_ROW
 * if it is corrupt. With lost_too, a row that marks its chunk as lost is returned without data
 * instead of causing an error. */
static QfsChunk *read_chunk(QfsConnection *connection, sqlite3_stmt *row, gboolean with_data,
                            gboolean lost_too, GError **error) {
  g_autoptr(QfsChunk) chunk = g_new0(QfsChunk, 1);
  guint64 checksum = qfs_column_u64(row, COLUMN_CHECKSUM);
  gboolean failed = FALSE;

  const gboolean has_head = read_head(row, chunk);
  if (with_data)
    chunk->data =
        sqlite3_column_type(row, COLUMN_DATA) == SQLITE_INTEGER
            ? qfs_chunk_file_read(connection->blocks, qfs_column_u64(row, COLUMN_DATA), &failed)
            : qfs_column_bytes(row, COLUMN_DATA);
  else if (sqlite3_column_count(row) > COLUMN_DATA) /* A listing selects the size instead. */
    chunk->listed_bytes = (guint32)MIN(qfs_column_u64(row, COLUMN_DATA), QFS_CHUNK_SIZE);
  chunk->is_listed_empty =
      !with_data && chunk->listed_bytes == 0 && checksum == qfs_chunk_checksum(chunk, NULL);
  if (lost_too && checksum == QFS_PLACEHOLDER_CHECKSUM)
    g_clear_pointer(&chunk->data, g_bytes_unref);
  const gboolean is_intact =
      has_head &&
      (checksum == QFS_PLACEHOLDER_CHECKSUM ? lost_too : !with_data || is_sum(chunk, checksum));
  if (is_intact)
    return g_steal_pointer(&chunk);
  fail_bad(connection, chunk, has_head && failed, error);
  return NULL;
}

gboolean qfs_chunk_store_get(QfsReplica *replica, QfsObjectId object, guint64 index,
                             guint64 max_version, QfsChunk **out_chunk, gboolean *out_newer,
                             GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_CHUNK_GET, error);
  g_autoptr(QfsChunk) found = NULL;
  gboolean row, newer = FALSE;

  if (statement == NULL)
    return FALSE;
  g_autoptr(QfsCursor) cursor = statement;
  bind_object_index(cursor, object, index);
  qfs_bind_ordered(cursor, 4, max_version);
  /* The statement returns at most two rows: the newest version up to max_version, and the next
   * version above it. */
  while (found == NULL) {
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row)
      break;
    if (qfs_column_ordered(cursor, COLUMN_VERSION) > max_version) {
      newer = TRUE;
      continue;
    }
    found = read_chunk(connection, cursor, TRUE, FALSE, error);
    if (found == NULL)
      return FALSE;
    if (!qfs_object_equal(found->object, object) || found->index != index)
      return qfs_row_fail_bad_index(connection, "chunks", error);
  }
  const QfsChunk wanted = {.object = object, .index = index, .version = max_version};
  if (found == NULL && !check_index(connection, &wanted, error))
    return FALSE;
  if (out_newer != NULL)
    *out_newer = newer;
  *out_chunk = g_steal_pointer(&found);
  return TRUE;
}

/* Runs a DELETE statement on chunk rows and releases their blocks. The statement's parameters
 * are the object (two values) and `index`, optionally followed by `version` and `from`. */
static gboolean delete_rows(QfsConnection *connection, QfsSql id, QfsObjectId object, guint64 index,
                            guint64 version, guint64 from, GError **error) {
  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  sqlite3_stmt *statement = qfs_connection_statement(connection, id, error);
  if (statement == NULL)
    return qfs_connection_wrote(connection, FALSE);
  bind_object_index(statement, object, index);
  if (sqlite3_bind_parameter_count(statement) >= 4)
    qfs_bind_ordered(statement, 4, version);
  if (sqlite3_bind_parameter_count(statement) >= 5)
    qfs_bind_ordered(statement, 5, from);
  gboolean row;
  do {
    if (!qfs_connection_step(connection, statement, &row, error))
      return qfs_connection_wrote(connection, FALSE);
    if (row) {
      const QfsChunk removed = qfs_chunk_row_id(statement);
      qfs_row_sum_add(&connection->counters.chunk_sum, qfs_chunk_row_digest(&removed), -1);
      release_row_block(connection, statement);
    }
  } while (row);
  return TRUE;
}

gboolean qfs_chunk_store_trim(QfsReplica *replica, QfsObjectId object, guint64 index, guint64 from,
                              guint64 keep, GError **error) {
  return delete_rows(qfs_connection(replica), QFS_SQL_CHUNK_TRIM, object, index, keep, from, error);
}

gboolean qfs_chunk_store_remove(QfsReplica *replica, QfsObjectId object, guint64 index,
                                guint64 version, GError **error) {
  return delete_rows(qfs_connection(replica), QFS_SQL_CHUNK_REMOVE, object, index, version, 0,
                     error);
}

gboolean qfs_chunk_store_drop(QfsReplica *replica, QfsObjectId object, guint limit,
                              gboolean *out_more, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  gboolean row;

  /* Pass `limit` in place of the chunk index, because this statement uses parameter ?3 as its
   * LIMIT. */
  if (!delete_rows(connection, QFS_SQL_CHUNK_DROP, object, limit, 0, 0, error))
    return FALSE;
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_CHUNK_ANY, error);
  if (statement == NULL)
    return qfs_connection_wrote(connection, FALSE);
  g_autoptr(QfsCursor) cursor = statement;
  qfs_bind_ordered(cursor, 1, object.placement);
  qfs_bind_ordered(cursor, 2, object.unique);
  if (!qfs_connection_step(connection, cursor, &row, error))
    return qfs_connection_wrote(connection, FALSE);
  *out_more = row;
  return TRUE;
}

/* Compares two chunks by (object, index, version). With by_seq, the sequence number is compared
 * first. */
static int compare_positions(const QfsChunk *a, const QfsChunk *b, gboolean by_seq) {
  if (by_seq && a->seq != b->seq)
    return a->seq < b->seq ? -1 : 1;
  return qfs_chunk_order(a, b);
}

static void bind_after(sqlite3_stmt *statement, const QfsChunk *location) {
  qfs_bind_u64(statement, 1, location->seq);
  qfs_bind_ordered(statement, 2, location->object.placement);
  qfs_bind_ordered(statement, 3, location->object.unique);
  qfs_bind_u64(statement, 4, MIN(location->index, (guint64)G_MAXINT64));
  qfs_bind_ordered(statement, 5, location->version);
}

/* Fails if the current row of a scan does not match its checksum only because its entry in the index
 * of sequence numbers is outdated. SQLite takes the indexed columns from that entry. A repair would
 * find nothing wrong with the row, so the index is reported instead, which leads to a salvage. */
static gboolean check_seq_entry(QfsConnection *connection, sqlite3_stmt *entry, GError **error) {
  QfsChunk head;
  gboolean row;
  if (read_head(entry, &head))
    return TRUE;
  g_autoptr(QfsCursor) cursor = find_exact(connection, QFS_SQL_CHUNK_EXACT, &head, &row, error);
  if (cursor == NULL)
    return FALSE;
  return (row && !read_head(cursor, &head)) ||
         qfs_row_fail_bad_index(connection, "operations", error);
}

/* Appends to `out` at most `limit` chunk rows that sort after the chunk `location`. Resets the
 * statement. */
static gboolean collect(QfsConnection *connection, sqlite3_stmt *statement,
                        const QfsChunk *location, gboolean by_seq, gboolean with_data, guint limit,
                        GPtrArray *out, gboolean *out_more, GError **error) {
  const guint start = out->len;
  const gint64 deadline_us = qfs_page_deadline();
  g_autoptr(QfsCursor) cursor = statement;
  bind_after(cursor, location);
  for (const QfsChunk *last = location;; last = g_ptr_array_index(out, out->len - 1)) {
    gboolean row;
    g_autoptr(QfsChunk) chunk = NULL;
    gboolean ok = qfs_connection_step(connection, cursor, &row, error);
    if (ok &&
        (!row || out->len - start >= limit || qfs_chunk_page_is_due(deadline_us, out, start))) {
      *out_more = row;
      return TRUE;
    }
    if (ok && (!by_seq || check_seq_entry(connection, cursor, error)))
      chunk = read_chunk(connection, cursor, with_data, TRUE, error);
    /* A corrupt index can return chunks out of order, which could make the caller's paging loop
     * forever. */
    if (chunk != NULL && compare_positions(last, chunk, by_seq) >= 0) {
      qfs_row_fail_bad_index(connection, by_seq ? "operations" : "chunks", error);
      g_clear_pointer(&chunk, qfs_chunk_free);
    }
    if (chunk == NULL) {
      g_ptr_array_set_size(out, (int)start);
      return FALSE;
    }
    g_ptr_array_add(out, g_steal_pointer(&chunk));
  }
}

gboolean qfs_chunk_store_list(QfsReplica *replica, const QfsChunk *after, guint limit,
                              GPtrArray *out, gboolean *out_more, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  const QfsChunk first = {.seq = 0};
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_CHUNK_LIST, error);

  return statement != NULL && collect(connection, statement, after != NULL ? after : &first, FALSE,
                                      FALSE, limit, out, out_more, error);
}

gboolean qfs_chunk_store_skip_empty(QfsReplica *replica, QfsObjectId object, guint64 newest,
                                    guint64 *index, GError **error) {
  const QfsChunk from = {.object = object, .index = *index, .version = newest};
  gboolean row;
  g_autoptr(QfsCursor) cursor =
      find_exact(qfs_connection(replica), QFS_SQL_CHUNK_SKIP_EMPTY, &from, &row, error);

  if (cursor == NULL)
    return FALSE;
  /* A corrupt index entry must not send the caller backwards. */
  *index = row ? CLAMP(qfs_column_u64(cursor, 0), from.index, (guint64)G_MAXINT64) : G_MAXINT64;
  return TRUE;
}

gboolean qfs_chunk_store_scan(QfsReplica *replica, guint64 after_seq, const QfsChunk *after,
                              gboolean with_data, guint limit, GPtrArray *out, gboolean *out_more,
                              GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  /* The scan returns the rows that sort after this chunk id. If `after` is NULL, the id sorts
   * after every row whose sequence number is after_seq. */
  const QfsChunk location = {
      .seq = after_seq,
      .object = after != NULL ? after->object : (QfsObjectId){G_MAXUINT64, G_MAXUINT64},
      .index = after != NULL ? after->index : G_MAXUINT64,
      .version = after != NULL ? after->version : G_MAXUINT64,
  };
  sqlite3_stmt *statement = qfs_connection_statement(
      connection, with_data ? QFS_SQL_CHUNK_SCAN_DATA : QFS_SQL_CHUNK_SCAN, error);

  if (statement == NULL)
    return FALSE;
  if (after_seq > G_MAXINT64) { /* No stored sequence number exceeds G_MAXINT64. */
    *out_more = FALSE;
    return TRUE;
  }
  return collect(connection, statement, &location, TRUE, with_data, limit, out, out_more, error);
}

gboolean qfs_chunk_store_wipe(QfsConnection *connection, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_CHUNK_CLEAR, error);

  if (statement == NULL || !qfs_connection_run(connection, statement, error))
    return FALSE;
  connection->counters.chunk_sum = (QfsRowSum){0};
  connection->counters.chunk_saved_bytes = 0;
  qfs_chunk_file_remove_all(connection->blocks);
  return TRUE;
}

/* Number of rows that the search for unreferenced blocks examines in one step, which takes a few
 * milliseconds. */
#define SEARCH_ROWS 10000

static gboolean search_step(QfsConnection *connection, GError **error) {
  gboolean row = TRUE;

  if (!qfs_chunk_file_is_searching(connection->blocks))
    return TRUE;
  g_autoptr(QfsCursor) cursor =
      qfs_connection_statement(connection, QFS_SQL_CHUNK_LOCATIONS, error);
  if (cursor == NULL)
    return FALSE;
  qfs_bind_u64(cursor, 1, connection->searched);
  for (guint n = 0; n < SEARCH_ROWS; n++) {
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row) {
      qfs_chunk_file_end_search(connection->blocks);
      return TRUE;
    }
    const QfsChunk id = qfs_chunk_row_id(cursor);
    if (sqlite3_column_type(cursor, COLUMN_LOCATION) == SQLITE_INTEGER)
      qfs_chunk_file_found(connection->blocks, &id, qfs_column_u64(cursor, COLUMN_LOCATION));
    connection->searched = qfs_column_u64(cursor, COLUMN_LOCATION + 1);
  }
  return TRUE;
}

/* One statement for all rows of a large replica would exceed the limit on its work. */
gboolean qfs_chunk_store_search(QfsConnection *connection, gboolean to_the_end, GError **error) {
  do {
    if (!search_step(connection, error))
      return FALSE;
  } while (to_the_end && qfs_chunk_file_is_searching(connection->blocks));
  return TRUE;
}

/* ---- corrupt rows ---- */

gboolean qfs_chunk_row_salvage(sqlite3_stmt *row, QfsLocatedChunk *out) {
  *out = (QfsLocatedChunk){.checksum = qfs_column_u64(row, COLUMN_CHECKSUM)};
  if (!read_head(row, &out->chunk))
    return FALSE;
  if (sqlite3_column_type(row, COLUMN_DATA) == SQLITE_INTEGER) {
    out->location = qfs_column_u64(row, COLUMN_DATA);
    return TRUE;
  }
  out->chunk.data = qfs_column_bytes(row, COLUMN_DATA);
  if (g_bytes_get_size(out->chunk.data) > QFS_CHUNK_SIZE || !is_sum(&out->chunk, out->checksum))
    g_clear_pointer(&out->chunk.data, g_bytes_unref);
  return TRUE;
}

gboolean qfs_chunk_store_placeholders(QfsConnection *connection, guint limit, GPtrArray *bad,
                                      GError **error) {
  g_autoptr(QfsCursor) cursor =
      qfs_connection_statement(connection, QFS_SQL_CHUNK_PLACEHOLDERS, error);
  for (gboolean row; cursor != NULL && qfs_connection_step(connection, cursor, &row, error);) {
    if (!row || bad->len >= limit)
      return TRUE;
    QfsBadRow placeholder = {.is_chunk = TRUE};
    read_head(cursor, &placeholder.chunk);
    g_ptr_array_add(bad, qfs_bad_row_copy(&placeholder));
  }
  return FALSE;
}

gboolean qfs_chunk_store_exact(QfsReplica *replica, const QfsChunk *id, QfsChunk **out_chunk,
                               GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  gboolean row;
  g_autoptr(QfsCursor) cursor = find_exact(connection, QFS_SQL_CHUNK_EXACT, id, &row, error);

  if (cursor == NULL)
    return FALSE;
  QfsChunk *found = row ? read_chunk(connection, cursor, TRUE, FALSE, error) : NULL;
  if (row ? found == NULL : !check_index(connection, id, error))
    return FALSE;
  *out_chunk = found;
  return TRUE;
}

gboolean qfs_chunk_store_fingerprint(QfsReplica *replica, const QfsChunk *id,
                                     guint64 *out_fingerprint, GError **error) {
  gboolean row;
  g_autoptr(QfsCursor) cursor =
      find_exact(qfs_connection(replica), QFS_SQL_CHUNK_EXACT, id, &row, error);

  if (cursor == NULL || !check_index(qfs_connection(replica), id, error))
    return FALSE;
  *out_fingerprint = row ? qfs_bad_row_fingerprint(cursor) : 0;
  return TRUE;
}

/* Sets *out_may_be if the data of the row `id` is intact, or if the disk fails to read it. */
static gboolean may_be_intact(QfsConnection *connection, const QfsChunk *id, gboolean *out_may_be,
                              GError **error) {
  gboolean row, failed = FALSE;
  QfsLocatedChunk located;
  g_autoptr(QfsCursor) cursor = find_exact(connection, QFS_SQL_CHUNK_EXACT, id, &row, error);
  if (cursor == NULL)
    return FALSE;
  *out_may_be = FALSE;
  if (!row || sqlite3_column_type(cursor, COLUMN_DATA) != SQLITE_INTEGER ||
      !qfs_chunk_row_salvage(cursor, &located))
    return TRUE;
  g_autoptr(GBytes) data = qfs_chunk_file_read_verified(connection->blocks, &located, &failed);
  *out_may_be = data != NULL || failed;
  return TRUE;
}

gboolean qfs_chunk_store_repair(QfsReplica *replica, const QfsChunk *id, guint64 fingerprint,
                                const QfsChunk *chunk, gboolean *out_done, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  guint64 found = 0;

  if (!qfs_connection_may_write(connection, error) ||
      !qfs_chunk_store_fingerprint(replica, id, &found, error))
    return FALSE;
  /* A read error may pass, so only a good copy may replace data that was not seen to be wrong. */
  gboolean is_kept = FALSE;
  if ((chunk == NULL || chunk->data == NULL) && !may_be_intact(connection, id, &is_kept, error))
    return FALSE;
  *out_done = !is_kept && found == fingerprint && (found != 0 || chunk != NULL);
  if (!*out_done)
    return TRUE;
  /* A placeholder for a lost chunk never replaces an existing row, so the corrupt row must be
   * removed before a placeholder is stored. */
  return (found == 0 || (chunk != NULL && chunk->data != NULL) ||
          qfs_chunk_store_remove(replica, id->object, id->index, id->version, error)) &&
         (chunk == NULL || qfs_chunk_store_put(replica, chunk, error));
}

/* Reads the chunk in the current row and checks that it sorts after `last`, the previous good
 * chunk. If the row is corrupt, appends it to `bad` and returns NULL. On any other error,
 * returns NULL and sets *out_failed. */
static QfsChunk *walk_row(QfsConnection *connection, sqlite3_stmt *row, gboolean whole,
                          const QfsChunk *last, GPtrArray *bad, gboolean *out_failed,
                          GError **error) {
  g_autoptr(GError) local = NULL;
  g_autoptr(QfsChunk) chunk = read_chunk(connection, row, whole, FALSE, &local);
  *out_failed = FALSE;
  if (chunk == NULL && g_error_matches(local, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW)) {
    g_ptr_array_add(bad, qfs_bad_row_copy(connection->bad_row));
    return NULL;
  }
  if (chunk == NULL)
    g_propagate_error(error, g_steal_pointer(&local));
  /* Chunks out of order could make the caller's paging loop forever. */
  else if (qfs_chunk_order(last, chunk) >= 0)
    qfs_row_fail_bad_index(connection, "chunks", error);
  else
    return g_steal_pointer(&chunk);
  *out_failed = TRUE;
  return NULL;
}

gboolean qfs_chunk_store_walk(QfsReplica *replica, const QfsChunk *after, const QfsChunk *until,
                              gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                              gboolean *out_more, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  /* No real chunk has an all-zero id, so this id sorts before every chunk. */
  const QfsChunk first = {.seq = 0};
  const QfsChunk *last = after != NULL ? after : &first;
  sqlite3_stmt *statement =
      qfs_connection_statement(connection, whole ? QFS_SQL_CHUNK_WALK : QFS_SQL_CHUNK_LIST, error);
  const guint start = out->len;
  const gint64 deadline_us = qfs_page_deadline();
  gsize bytes = 0;

  if (statement == NULL)
    return FALSE;
  g_autoptr(QfsCursor) cursor = statement;
  bind_after(cursor, last);
  for (guint n = 0;; n++) {
    gboolean row, failed;
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row || n >= limit || bytes >= WALK_BYTES ||
        qfs_chunk_page_is_due(deadline_us, out, start)) {
      *out_more = row;
      return TRUE;
    }
    g_autoptr(QfsChunk) chunk = walk_row(connection, cursor, whole, last, bad, &failed, error);
    if (failed)
      return FALSE;
    if (chunk == NULL)
      continue;
    if (until != NULL && qfs_chunk_order(chunk, until) > 0) {
      *out_more = FALSE;
      return TRUE;
    }
    bytes += chunk->data != NULL ? g_bytes_get_size(chunk->data) : 0;
    last = chunk;
    g_ptr_array_add(out, g_steal_pointer(&chunk));
  }
}
