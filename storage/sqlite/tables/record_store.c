/* record_store.c - the records of a SQLite replica: the last-writer-wins rule, scans and
 * listings.
 *
 * A new record is compared with the stored one in C, because timestamps are unsigned. The
 * timestamps nearly always decide, so only the stored row's head (everything but its data) is
 * read. The head's checksum is verified, so that a corrupt timestamp cannot cause a newer
 * version to be rejected. If the timestamps are equal, the whole row is read. The heads of rows
 * that this connection stored recently are cached (version_cache.h).
 *
 * Only one thread at a time may use a connection.
 */
#include "storage/sqlite/tables/record_store.h"
#include "storage/os/activity.h"
#include "storage/os/page_time.h"
#include "storage/record/expiry.h"
#include "storage/sqlite/tables/row.h"

#include <string.h>

/* Approximate maximum size of the records that one scan returns. */
#define SCAN_BYTES (1024 * 1024)

/* Reads the row of `key`, with or without its data according to `shape`. Sets *out_record to
 * NULL if there is no row. */
static gboolean read_row(QfsConnection *connection, const char *key, QfsRowShape shape,
                         QfsRecord **out_record, GError **error) {
  gboolean row;
  g_autoptr(QfsCursor) cursor =
      qfs_row_find(connection, shape == QFS_ROW_WHOLE ? QFS_SQL_RECORD_GET : QFS_SQL_RECORD_HEAD,
                   key, &row, error);

  if (cursor == NULL)
    return FALSE;
  QfsRecord *record = NULL;
  if (row) {
    record = qfs_row_read(connection, cursor, shape, error);
    if (record == NULL)
      return FALSE;
    if (strcmp(record->key, key) != 0) {
      qfs_record_unref(record);
      return qfs_row_fail_bad_index(connection, "keys", error);
    }
  }
  *out_record = record;
  return TRUE;
}

gboolean qfs_record_store_get(QfsReplica *replica, const char *key, QfsRecord **out_record,
                              GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  /* Inside a transaction the cache is bypassed, because reads must see the transaction's own
   * state. */
  QfsReadCache *read_cache = sqlite3_get_autocommit(connection->db) ? connection->read_cache : NULL;

  if (read_cache != NULL && qfs_read_cache_find(read_cache, key, out_record))
    return TRUE;
  g_auto(QfsGap) gap = {NULL, NULL};
  if (!read_row(connection, key, QFS_ROW_WHOLE, out_record, error) ||
      (*out_record == NULL && !qfs_row_check_index(connection, key, &gap, error)))
    return FALSE;
  if (read_cache != NULL && *out_record != NULL)
    qfs_read_cache_note(read_cache, *out_record);
  else if (read_cache != NULL)
    qfs_read_cache_note_gap(read_cache, &gap);
  return TRUE;
}

gboolean qfs_record_store_get_head(QfsReplica *replica, const char *key, QfsRecord **out_record,
                                   GError **error) {
  return read_row(qfs_connection(replica), key, QFS_ROW_HEAD, out_record, error);
}

/* Updates the replica's row and byte counts for a row that is added (change = +1) or removed
 * (change = -1). A count never drops below 0, even if corruption has made it too low. */
static void count_row(QfsConnection *connection, const char *key, QfsCounted row, int change) {
  qfs_row_sum_add(&connection->counters.record_sum, qfs_record_row_digest(key, row.seq), change);
  if (row.kind != QFS_KIND_TOMBSTONE && qfs_key_is_history(key))
    return;
  QfsCounters *counters = &connection->counters;
  guint64 *counter = row.kind == QFS_KIND_TOMBSTONE ? &counters->tombstones : &counters->records;
  if (change > 0) {
    (*counter)++;
    counters->value_bytes += row.value_bytes;
  } else {
    *counter -= MIN(*counter, 1);
    counters->value_bytes -= MIN(counters->value_bytes, row.value_bytes);
  }
}

static QfsCounted noted_row(const QfsConnection *connection) {
  return (QfsCounted){connection->noted.kind, connection->noted.value_bytes, connection->noted.seq};
}

/* Runs a bound statement that describes the row of `key` in connection->noted. */
static gboolean run_noting(QfsConnection *connection, sqlite3_stmt *statement, const char *key,
                           GError **error) {
  connection->noted = (QfsNotedRow){.key = key, .kind = -1};
  return qfs_connection_run(connection, statement, error) &&
         (!connection->noted.has_other_key || qfs_row_fail_bad_index(connection, "keys", error));
}

static gboolean run_on_key(QfsConnection *connection, QfsSql sql, const char *key, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, sql, error);
  if (statement == NULL)
    return FALSE;
  qfs_row_bind_key(statement, 1, key);
  return run_noting(connection, statement, key, error);
}

/* Subtracts the row that the last statement has replaced or deleted, if there was one. */
static void uncount_noted_row(QfsConnection *connection) {
  guint64 *saved = &connection->counters.record_saved_bytes;
  if (connection->noted.kind < 0)
    return;
  count_row(connection, connection->noted.key, noted_row(connection), -1);
  *saved -= MIN(*saved, connection->noted.saved_bytes);
}

static gboolean remove_row(QfsConnection *connection, const char *key, GError **error) {
  qfs_version_cache_forget(connection->versions, key);
  if (!run_on_key(connection, QFS_SQL_RECORD_REMOVE, key, error))
    return FALSE;
  uncount_noted_row(connection);
  return TRUE;
}

/* Stores `record` without verifying the old row, which a repair may be replacing. SQLite frees a page
 * when rows are removed from it, but not when they shrink. A row is therefore overwritten in place
 * only by a version of the same file that is not much smaller. Otherwise the old row is deleted,
 * and the record is inserted among other new rows. */
static gboolean put_row(QfsConnection *connection, const QfsRecord *record, GError **error) {
  sqlite3_stmt *put = qfs_connection_statement(connection, QFS_SQL_RECORD_PUT, error);
  if (put == NULL)
    return FALSE;
  const guint64 saved = qfs_row_bind(put, 1, record, connection->compresses);
  /* A tombstone rarely replaces a tombstone, so the first attempt would be in vain. */
  if ((record->kind == QFS_KIND_TOMBSTONE && !remove_row(connection, record->key, error)) ||
      !run_noting(connection, put, record->key, error))
    return FALSE;
  if (sqlite3_changes(connection->db) == 0 && (!remove_row(connection, record->key, error) ||
                                               !run_noting(connection, put, record->key, error)))
    return FALSE;
  if (sqlite3_changes(connection->db) == 0) /* The index has a second entry for this key. */
    return qfs_row_fail_bad_index(connection, "keys", error);
  uncount_noted_row(connection);
  count_row(connection, record->key, qfs_record_counted(record), +1);
  connection->counters.record_saved_bytes += saved;
  connection->timestamp_max = MAX(connection->timestamp_max, record->timestamp);
  qfs_version_cache_note(connection->versions, record);
  return TRUE;
}

/* Reads the kind and value size of the key's row, without verifying its checksum. */
static gboolean stored_count(QfsConnection *connection, const char *key, QfsCounted *out_stored,
                             GError **error) {
  if (!run_on_key(connection, QFS_SQL_RECORD_NOTE, key, error))
    return FALSE;
  *out_stored = noted_row(connection);
  return TRUE;
}

/* Returns the timestamp, kind and value size of the key's row, from the version cache if
 * possible. */
static gboolean stored_head(QfsConnection *connection, const char *key, guint64 *out_timestamp,
                            QfsCounted *out_stored, GError **error) {
  const QfsHead *known = qfs_version_cache_find(connection->versions, key);
  if (known != NULL) {
    *out_timestamp = known->timestamp;
    *out_stored = (QfsCounted){known->kind, known->value_bytes, known->seq};
    return TRUE;
  }
  g_autoptr(QfsRecord) head = NULL;
  if (!read_row(connection, key, QFS_ROW_HEAD, &head, error))
    return FALSE;
  if (head == NULL && qfs_version_cache_wants_gap(connection->versions)) {
    QfsGap gap;
    if (!qfs_row_check_index(connection, key, &gap, error))
      return FALSE;
    qfs_version_cache_note_gap(connection->versions, gap);
  }
  *out_timestamp = head != NULL ? head->timestamp : 0;
  *out_stored = head != NULL ? qfs_record_counted(head) : (QfsCounted){.kind = -1};
  return TRUE;
}

/* Compares `record` with the stored row. Fails with QFS_REPLICA_ERROR_BAD_ROW if that is
 * corrupt. */
static gboolean judge_by_version(QfsConnection *connection, const QfsRecord *record,
                                 QfsVerdict *out_verdict, GError **error) {
  guint64 timestamp;
  QfsCounted stored;

  if (!stored_head(connection, record->key, &timestamp, &stored, error))
    return FALSE;
  /* The tombstone of a historical version has that version's timestamp, and wins the tie. */
  const gboolean wins_tie = record->kind == QFS_KIND_TOMBSTONE && !record->is_placeholder &&
                            stored.kind > (int)QFS_KIND_TOMBSTONE && timestamp == record->timestamp;
  if (wins_tie) {
    *out_verdict = (QfsVerdict){QFS_APPLY_APPLIED, TRUE, stored, FALSE};
    return TRUE;
  }
  const gboolean needs_row =
      stored.kind >= 0 && (timestamp == record->timestamp || record->is_placeholder);
  if (needs_row && connection->versions != NULL) {
    /* A record with the same timestamp as the stored row may be a repair of that row, so bypass
     * the cache and read the row itself. */
    qfs_version_cache_forget(connection->versions, record->key);
    if (!stored_head(connection, record->key, &timestamp, &stored, error))
      return FALSE;
  }
  if (stored.kind < 0 || (timestamp != record->timestamp && !record->is_placeholder)) {
    const gboolean newer = stored.kind < 0 || record->timestamp > timestamp;
    *out_verdict =
        (QfsVerdict){newer ? QFS_APPLY_APPLIED : QFS_APPLY_SUPERSEDED, newer, stored, FALSE};
    return TRUE;
  }
  g_autoptr(QfsRecord) whole = NULL;
  if (!read_row(connection, record->key, QFS_ROW_WHOLE, &whole, error))
    return FALSE;
  if (whole == NULL) /* The row was just found, so the index must be corrupt. */
    return qfs_row_fail_bad_index(connection, "keys", error);
  *out_verdict = qfs_record_store_compare(record, whole);
  return TRUE;
}

gboolean qfs_record_store_judge(QfsReplica *replica, const QfsRecord *record,
                                QfsVerdict *out_verdict, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  g_autoptr(GError) local = NULL;
  if (judge_by_version(connection, record, out_verdict, &local))
    return TRUE;
  if (!g_error_matches(local, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW)) {
    g_propagate_error(error, g_steal_pointer(&local));
    return FALSE;
  }
  *out_verdict = qfs_record_store_compare(record, connection->bad_row->placeholder);
  return stored_count(connection, record->key, &out_verdict->stored, error);
}

gboolean qfs_record_store_has_version(QfsReplica *replica, const char *key,
                                      const QfsRecord *record) {
  QfsConnection *connection = qfs_connection(replica);
  const QfsHead *row = qfs_version_cache_find(connection->versions, key);
  if (row == NULL) {
    g_autoptr(QfsRecord) head = NULL;
    if (!read_row(connection, key, QFS_ROW_HEAD, &head, NULL) || head == NULL)
      return FALSE;
    /* The write that replaces the row follows, and need not read it again. */
    qfs_version_cache_note(connection->versions, head);
    row = qfs_version_cache_find(connection->versions, key);
  }
  return row != NULL && row->kind == (int)record->kind && row->timestamp == record->timestamp &&
         row->birth == record->birth && row->digest == record->digest &&
         row->tail_offset == record->tail_offset;
}

/* Reports progress for each row, because a large replica would otherwise pass for a hung disk. */
static gboolean read_all_timestamps(QfsConnection *connection) {
  g_autoptr(QfsCursor) cursor =
      qfs_connection_statement(connection, QFS_SQL_RECORD_TIMESTAMPS, NULL);
  gboolean has_row;
  while (cursor != NULL && qfs_connection_step(connection, cursor, &has_row, NULL)) {
    if (!has_row)
      return TRUE;
    connection->timestamp_max = MAX(connection->timestamp_max, qfs_column_u64(cursor, 0));
    qfs_activity_advance(0);
  }
  return FALSE;
}

void qfs_record_store_bound_timestamps(QfsConnection *connection) {
  if (connection->counters.timestamp_proof == qfs_counters_proof(&connection->counters)) {
    connection->timestamp_max = connection->counters.timestamp_max;
    connection->has_timestamp_max = TRUE;
    return;
  }
  qfs_activity_begin(QFS_TASK_CHECKING, 0);
  connection->has_timestamp_max = read_all_timestamps(connection);
  qfs_activity_begin(QFS_TASK_NONE, 0);
}

guint64 qfs_record_store_timestamp_max(QfsReplica *replica) {
  const QfsConnection *connection = qfs_connection(replica);
  return connection->has_timestamp_max ? connection->timestamp_max : G_MAXUINT64;
}

gboolean qfs_record_store_last_seq(QfsReplica *replica, guint64 *out_seq, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  gboolean row;
  g_autoptr(QfsCursor) cursor =
      qfs_connection_statement(connection, QFS_SQL_RECORD_LAST_SEQ, error);
  if (cursor == NULL || !qfs_connection_step(connection, cursor, &row, error))
    return FALSE;
  *out_seq = row ? qfs_column_u64(cursor, 0) : 0;
  return TRUE;
}

/* A version that is already stored is written again only to raise its sequence number. */
QfsVerdict qfs_record_store_compare(const QfsRecord *record, const QfsRecord *stored) {
  if (record->is_placeholder || stored->is_placeholder) {
    const gboolean stores = qfs_record_displaces(record, stored);
    return (QfsVerdict){stores ? QFS_APPLY_APPLIED : QFS_APPLY_SAME, stores,
                        qfs_record_counted(stored), stored->is_placeholder};
  }
  const int order = qfs_record_compare(record, stored);
  return (QfsVerdict){order > 0    ? QFS_APPLY_APPLIED
                      : order == 0 ? QFS_APPLY_SAME
                                   : QFS_APPLY_SUPERSEDED,
                      order > 0 || (order == 0 && record->seq > stored->seq),
                      qfs_record_counted(stored), FALSE};
}

static gboolean apply(QfsConnection *connection, const QfsRecord *record, gboolean force,
                      QfsApplyResult *out_result, GError **error) {
  QfsVerdict verdict = {.result = QFS_APPLY_APPLIED, .stores = TRUE};

  if ((!force && !qfs_record_store_judge(&connection->base, record, &verdict, error)) ||
      (verdict.stores && !put_row(connection, record, error)))
    return FALSE;
  *out_result = verdict.result;
  return TRUE;
}

gboolean qfs_record_store_apply(QfsReplica *replica, const QfsRecord *record, gboolean force,
                                QfsApplyResult *out_result, GError **error) {
  QfsConnection *connection = qfs_connection(replica);

  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  return qfs_connection_wrote(connection, apply(connection, record, force, out_result, error));
}

gboolean qfs_record_store_counted(QfsReplica *replica, const char *key, QfsCounted *out_stored,
                                  GError **error) {
  return stored_count(qfs_connection(replica), key, out_stored, error);
}

gboolean qfs_record_store_remove(QfsReplica *replica, const char *key, GError **error) {
  QfsConnection *connection = qfs_connection(replica);

  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  return qfs_connection_wrote(connection, remove_row(connection, key, error));
}

/* Like qfs_row_read, for a row that was found through a secondary index. SQLite takes the indexed
 * columns from the index, so an outdated entry makes an intact row fail its checksum. A repair would
 * find nothing wrong with that row, so the index is reported instead, which leads to a salvage. */
static QfsRecord *read_indexed_row(QfsConnection *connection, sqlite3_stmt *row, QfsRowShape shape,
                                   GError **error) {
  QfsRecord *record = qfs_row_read(connection, row, shape, NULL);
  if (record != NULL)
    return record;
  g_autofree char *key = g_strdup(connection->bad_row->key);
  g_autoptr(QfsRecord) by_key = NULL;
  if (read_row(connection, key, shape == QFS_ROW_HEAD ? shape : QFS_ROW_WHOLE, &by_key, error))
    qfs_row_fail_bad_index(connection, "records", error);
  return NULL;
}

/* The state of a scan or listing while it collects one page of records. */
typedef struct {
  GPtrArray *out;
  guint start, limit; /* The page begins at out[start], and has at most `limit` records. */
  gssize bytes_left;
  gint64 deadline_us;
  const char *dir;  /* The directory that is being listed, or NULL for a scan. */
  gboolean whole;   /* The listing includes the data of each record. */
  guint64 last_seq; /* In a scan, the sequence number of the previous record. */
  /* The previous key of a scan, or the previous name of a listing. In a scan, NULL means that
   * the next record's sequence number must exceed last_seq. */
  const char *last;
} Page;

/* Remembers `record` as the last one returned by the scan or listing. Returns FALSE if it does
 * not sort after the previous record. This detects a corrupt index, which could make the
 * caller's paging loop forever. */
static gboolean advance_in_order(Page *page, const QfsRecord *record) {
  gsize dir_len;
  const char *name;

  if (page->dir == NULL) {
    gboolean is_above =
        record->seq > page->last_seq || (record->seq == page->last_seq && page->last != NULL &&
                                         strcmp(record->key, page->last) > 0);
    page->last_seq = record->seq;
    page->last = record->key;
    return is_above;
  }
  qfs_key_split(record->key, &dir_len, &name);
  gboolean is_child = strlen(page->dir) == dir_len && memcmp(page->dir, record->key, dir_len) == 0;
  gboolean is_above = strcmp(name, page->last) > 0;
  page->last = name;
  return is_child && is_above;
}

static gboolean is_full(const Page *page) {
  const guint n = page->out->len - page->start;
  return n >= page->limit || page->bytes_left <= 0 || qfs_page_is_due(page->deadline_us, n);
}

/* Appends the statement's rows to the page until the rows end or the page is full. Sets
 * *out_more if another row follows. Resets the statement. */
static gboolean collect(QfsConnection *connection, sqlite3_stmt *statement, Page *page,
                        gboolean *out_more, GError **error) {
  g_autoptr(QfsCursor) cursor = statement;
  const gboolean lists_deadlines = qfs_expiry_is_index(page->dir);
  const QfsRowShape shape = lists_deadlines                     ? QFS_ROW_HEAD
                            : page->dir != NULL && !page->whole ? QFS_ROW_LISTED
                                                                : QFS_ROW_WHOLE;

  while (TRUE) {
    gboolean row;
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row || is_full(page)) {
      *out_more = row;
      return TRUE;
    }
    QfsRecord *record = read_indexed_row(connection, cursor, shape, error);
    if (record == NULL)
      return FALSE;
    if (lists_deadlines) {
      g_autoptr(QfsRecord) file = record;
      record = qfs_expiry_entry(file);
      if (record == NULL)
        continue;
    }
    g_ptr_array_add(page->out, record);
    if (!advance_in_order(page, record))
      return qfs_row_fail_bad_index(connection, page->dir != NULL ? "keys" : "operations", error);
    page->bytes_left -= (gssize)(sizeof *record + strlen(record->key) +
                                 g_bytes_get_size(record->tail) + g_bytes_get_size(record->xattrs));
  }
}

/* Scans in two steps: first the remaining rows whose sequence number equals after_seq, then the
 * rows above it. SQLite can seek in the index for an equality plus one inequality, but not for a
 * comparison of pairs that contains an expression. */
static gboolean scan_rows(QfsConnection *connection, gboolean tombstones, Page *page,
                          gboolean *out_more, GError **error) {
  guint64 after_seq = page->last_seq;
  sqlite3_stmt *statement;

  if (page->last != NULL) {
    statement = qfs_connection_statement(
        connection, tombstones ? QFS_SQL_TOMBSTONE_SCAN_EQUAL : QFS_SQL_RECORD_SCAN_EQUAL, error);
    if (statement == NULL)
      return FALSE;
    qfs_bind_u64(statement, 1, after_seq);
    sqlite3_bind_text(statement, 2, page->last, -1, SQLITE_STATIC);
    if (!collect(connection, statement, page, out_more, error))
      return FALSE;
    if (*out_more)
      return TRUE;
  }
  statement = qfs_connection_statement(
      connection, tombstones ? QFS_SQL_TOMBSTONE_SCAN_ABOVE : QFS_SQL_RECORD_SCAN_ABOVE, error);
  if (statement == NULL)
    return FALSE;
  qfs_bind_u64(statement, 1, after_seq);
  return collect(connection, statement, page, out_more, error);
}

static gboolean scan(QfsReplica *replica, gboolean tombstones, guint64 after_seq,
                     const char *after_key, guint limit, GPtrArray *out, gboolean *out_more,
                     GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  guint start = out->len;
  Page page = {.out = out,
               .start = start,
               .limit = limit,
               .deadline_us = qfs_page_deadline(),
               .bytes_left = SCAN_BYTES,
               .last_seq = after_seq,
               .last = after_key};
  gboolean opened, more = FALSE;

  if (after_seq > G_MAXINT64) { /* No stored sequence number exceeds G_MAXINT64. */
    *out_more = FALSE;
    return TRUE;
  }
  if (!qfs_connection_begin_read(connection, &opened, error))
    return FALSE;
  gboolean ok = scan_rows(connection, tombstones, &page, &more, error);
  qfs_connection_end_read(connection, opened);
  if (ok)
    *out_more = more;
  else
    g_ptr_array_set_size(out, (int)start);
  return ok;
}

gboolean qfs_record_store_scan(QfsReplica *replica, guint64 after_seq, const char *after_key,
                               guint limit, GPtrArray *out, gboolean *out_more, GError **error) {
  return scan(replica, FALSE, after_seq, after_key, limit, out, out_more, error);
}

gboolean qfs_record_store_tombstone_scan(QfsReplica *replica, guint64 after_seq,
                                         const char *after_key, guint limit, GPtrArray *out,
                                         gboolean *out_more, GError **error) {
  return scan(replica, TRUE, after_seq, after_key, limit, out, out_more, error);
}

gboolean qfs_record_store_list(QfsReplica *replica, const char *dir, const char *after, guint limit,
                               gboolean whole, GPtrArray *out, gboolean *out_more, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  guint start = out->len;
  Page page = {.out = out,
               .start = start,
               .limit = limit,
               .deadline_us = qfs_page_deadline(),
               .bytes_left = SCAN_BYTES,
               .dir = dir,
               .whole = whole,
               /* Only the root has an empty name, so starting after "" omits the root. */
               .last = after != NULL ? after : ""};
  gboolean more = FALSE;
  const QfsSql sql = qfs_expiry_is_index(dir) ? QFS_SQL_RECORD_EXPIRING
                     : whole                  ? QFS_SQL_RECORD_LIST_WHOLE
                                              : QFS_SQL_RECORD_LIST;
  sqlite3_stmt *statement = qfs_connection_statement(connection, sql, error);

  if (statement == NULL)
    return FALSE;
  sqlite3_bind_text(statement, 1, dir, -1, SQLITE_STATIC);
  sqlite3_bind_text(statement, 2, page.last, -1, SQLITE_STATIC);
  gboolean ok = collect(connection, statement, &page, &more, error);
  if (ok)
    *out_more = more;
  else
    g_ptr_array_set_size(out, (int)start);
  return ok;
}

/* Appends all rows of a bound statement to `out` as records without their data. Resets the
 * statement. */
static gboolean collect_heads(QfsConnection *connection, sqlite3_stmt *statement, GPtrArray *out,
                              GError **error) {
  g_autoptr(QfsCursor) cursor = statement;
  while (TRUE) {
    gboolean row;
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row)
      return TRUE;
    QfsRecord *record = read_indexed_row(connection, cursor, QFS_ROW_HEAD, error);
    if (record == NULL)
      return FALSE;
    g_ptr_array_add(out, record);
  }
}

/* Fails with QFS_REPLICA_ERROR_BAD_ROW if the table has a placeholder, which could stand for any
 * file number or object. */
static gboolean require_no_placeholder(QfsConnection *connection, GError **error) {
  g_autoptr(GPtrArray) lost = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_LOST, error);
  return statement != NULL && collect_heads(connection, statement, lost, error);
}

gboolean qfs_record_store_numbered(QfsReplica *replica, guint64 number, GPtrArray *out,
                                   GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  if (!require_no_placeholder(connection, error))
    return FALSE;
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_NUMBERED, error);
  const guint start = out->len;

  if (statement == NULL)
    return FALSE;
  qfs_bind_u64(statement, 1, number);
  if (!collect_heads(connection, statement, out, error))
    return FALSE;
  for (guint i = start; i < out->len; i++)
    if (((const QfsRecord *)out->pdata[i])->number != number)
      return qfs_row_fail_bad_index(connection, "numbers", error);
  return TRUE;
}

gboolean qfs_record_store_object_records(QfsReplica *replica, QfsObjectId object, GPtrArray *out,
                                         GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  if (!require_no_placeholder(connection, error))
    return FALSE;
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_OF_OBJECT, error);
  const guint start = out->len;

  if (statement == NULL)
    return FALSE;
  qfs_bind_u64(statement, 1, object.placement);
  qfs_bind_u64(statement, 2, object.unique);
  if (!collect_heads(connection, statement, out, error))
    return FALSE;
  for (guint i = start; i < out->len; i++)
    if (!qfs_object_equal(((const QfsRecord *)out->pdata[i])->object, object))
      return qfs_row_fail_bad_index(connection, "objects", error);
  return TRUE;
}

gboolean qfs_record_store_wipe(QfsConnection *connection, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_CLEAR, error);

  if (statement == NULL || !qfs_connection_run(connection, statement, error))
    return FALSE;
  connection->counters.records = connection->counters.tombstones =
      connection->counters.value_bytes = connection->counters.record_saved_bytes = 0;
  connection->counters.record_sum = (QfsRowSum){0};
  qfs_version_cache_forget_all(connection->versions);
  return TRUE;
}
