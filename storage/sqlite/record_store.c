/* record_store.c - records of a SQLite replica: the last-writer rule, scans and listings.
 *
 * The rule (S1): what is stored is compared with what comes, in C and as unsigned. Timestamps
 * decide nearly always, so only the head of the stored row is read, and its sum verified: a
 * timestamp that rotted must not turn a newer version away. Equal timestamps read the whole row.
 * Of a row that this connection stored lately the head is known (version_cache.h).
 *
 * One thread at a time, like the connection.
 */
#include "storage/sqlite/record_store.h"
#include "storage/broken.h"
#include "storage/sqlite/row.h"

#include <string.h>

/* A scan stops after about this much. */
#define SCAN_BYTES (1024 * 1024)

/* The stored row of `key` in `shape` (whole or head); *out_record NULL when there is none. */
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
      return qfs_row_astray(connection, "keys", error);
    }
  }
  *out_record = record;
  return TRUE;
}

gboolean qfs_record_store_get(QfsReplica *replica, const char *key, QfsRecord **out_record,
                              GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  /* Within a transaction its snapshot counts. */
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

/* Counts a row in (+1) or out (-1). A count that rot made wrong stays at 0. */
static void count_row(QfsConnection *connection, const char *key, QfsCounted row, int change) {
  if (row.kind != QFS_KIND_TOMBSTONE && qfs_key_is_past(key))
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

static gboolean delete_row(QfsConnection *connection, const char *key, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_REMOVE, error);

  if (statement == NULL)
    return FALSE;
  qfs_row_bind_key(statement, 1, key);
  return qfs_connection_run(connection, statement, error);
}

static gboolean write_row(QfsConnection *connection, QfsSql sql, const QfsRecord *record,
                          GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, sql, error);

  if (statement == NULL)
    return FALSE;
  qfs_row_bind(statement, 1, record);
  return qfs_connection_run(connection, statement, error);
}

/* Stores `record` whatever is there: `old`. SQLite gives a page free when rows are removed from it,
 * not when they become shorter. So a tombstone does not take the place of the value, but one beside
 * other new rows. */
static gboolean put_row(QfsConnection *connection, const QfsRecord *record, QfsCounted old,
                        GError **error) {
  if (record->kind == QFS_KIND_TOMBSTONE && old.kind > QFS_KIND_TOMBSTONE &&
      !delete_row(connection, record->key, error))
    return FALSE;
  gboolean is_renewed = FALSE;
  if (old.kind == (int)record->kind && record->kind != QFS_KIND_TOMBSTONE) {
    if (!write_row(connection, QFS_SQL_RECORD_RENEW, record, error))
      return FALSE;
    is_renewed = sqlite3_changes(connection->db) > 0;
  }
  if (!is_renewed && !write_row(connection, QFS_SQL_RECORD_PUT, record, error))
    return FALSE;
  const QfsCounted now = qfs_record_counted(record);
  if (old.kind >= 0)
    count_row(connection, record->key, old, -1);
  count_row(connection, record->key, now, +1);
  qfs_version_cache_note(connection->versions, record->key, record->timestamp, now.kind,
                         now.value_bytes);
  return TRUE;
}

/* Of the row of `key`, without a look at its sum. */
static gboolean stored_count(QfsConnection *connection, const char *key, QfsCounted *out_stored,
                             GError **error) {
  const QfsHead *known = qfs_version_cache_find(connection->versions, key);
  gboolean row;

  if (known != NULL) {
    *out_stored = (QfsCounted){known->kind, known->value_bytes};
    return TRUE;
  }
  g_autoptr(QfsCursor) cursor = qfs_row_find(connection, QFS_SQL_RECORD_KIND, key, &row, error);

  if (cursor == NULL)
    return FALSE;
  if (row) {
    const char *dir = (const char *)sqlite3_column_text(cursor, 0);
    const char *name = (const char *)sqlite3_column_text(cursor, 1);
    g_autofree char *found = dir != NULL && name != NULL ? qfs_key_join(dir, name) : NULL;
    if (g_strcmp0(found, key) != 0)
      return qfs_row_astray(connection, "keys", error);
  }
  *out_stored = (QfsCounted){-1, 0};
  if (!row)
    return TRUE;
  const QfsAttr attr = {.size = qfs_column_u64(cursor, 3), .holes = qfs_column_u64(cursor, 4)};
  out_stored->kind = (int)QFS_ROW_KIND(MAX(sqlite3_column_int(cursor, 2), 0));
  out_stored->value_bytes = out_stored->kind == QFS_KIND_VALUE ? qfs_attr_stored(&attr) : 0;
  return TRUE;
}

/* Repair overwrites rows that are corrupt, so the old row is not verified. */
static gboolean apply_by_force(QfsConnection *connection, const QfsRecord *record,
                               QfsApplyResult *out_result, GError **error) {
  QfsCounted old;

  if (!stored_count(connection, record->key, &old, error) ||
      !put_row(connection, record, old, error))
    return FALSE;
  *out_result = QFS_APPLY_APPLIED;
  return TRUE;
}

/* What decides by the rule, and what is counted, of the row that is stored. */
static gboolean stored_head(QfsConnection *connection, const char *key, guint64 *out_timestamp,
                            QfsCounted *out_stored, GError **error) {
  const QfsHead *known = qfs_version_cache_find(connection->versions, key);
  if (known != NULL) {
    *out_timestamp = known->timestamp;
    *out_stored = (QfsCounted){known->kind, known->value_bytes};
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
  *out_stored = head != NULL ? qfs_record_counted(head) : (QfsCounted){-1, 0};
  return TRUE;
}

gboolean qfs_record_store_judge(QfsReplica *replica, const QfsRecord *record,
                                QfsVerdict *out_verdict, GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  guint64 timestamp;
  QfsCounted stored;

  if (!stored_head(connection, record->key, &timestamp, &stored, error))
    return FALSE;
  if (stored.kind >= 0 && timestamp == record->timestamp && connection->versions != NULL) {
    /* a repair, perhaps of what was written: the row itself counts */
    qfs_version_cache_forget(connection->versions, record->key);
    if (!stored_head(connection, record->key, &timestamp, &stored, error))
      return FALSE;
  }
  if (stored.kind < 0 || timestamp != record->timestamp) {
    const gboolean newer =
        stored.kind < 0 || record->timestamp > timestamp || BROKEN(storage_no_last_writer);
    *out_verdict = (QfsVerdict){newer ? QFS_APPLY_APPLIED : QFS_APPLY_SUPERSEDED, newer, stored};
    return TRUE;
  }
  g_autoptr(QfsRecord) whole = NULL;
  if (!read_row(connection, record->key, QFS_ROW_WHOLE, &whole, error))
    return FALSE;
  if (whole == NULL) /* it was there a moment ago */
    return qfs_row_astray(connection, "keys", error);
  *out_verdict = qfs_record_store_compare(record, whole);
  return TRUE;
}

/* Of the very version that is stored the seq may rise. */
QfsVerdict qfs_record_store_compare(const QfsRecord *record, const QfsRecord *stored) {
  const int order = qfs_record_compare(record, stored);
  return (QfsVerdict){order > 0    ? QFS_APPLY_APPLIED
                      : order == 0 ? QFS_APPLY_SAME
                                   : QFS_APPLY_SUPERSEDED,
                      order > 0 || (order == 0 && record->seq > stored->seq),
                      qfs_record_counted(stored)};
}

static gboolean apply_by_rule(QfsConnection *connection, const QfsRecord *record,
                              QfsApplyResult *out_result, GError **error) {
  QfsVerdict verdict;

  if (!qfs_record_store_judge(&connection->base, record, &verdict, error) ||
      (verdict.stores && !put_row(connection, record, verdict.stored, error)))
    return FALSE;
  *out_result = verdict.result;
  return TRUE;
}

gboolean qfs_record_store_apply(QfsReplica *replica, const QfsRecord *record, gboolean force,
                                QfsApplyResult *out_result, GError **error) {
  QfsConnection *connection = qfs_connection(replica);

  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  return qfs_connection_wrote(connection,
                              force ? apply_by_force(connection, record, out_result, error)
                                    : apply_by_rule(connection, record, out_result, error));
}

gboolean qfs_record_store_counted(QfsReplica *replica, const char *key, QfsCounted *out_stored,
                                  GError **error) {
  return stored_count(qfs_connection(replica), key, out_stored, error);
}

static gboolean remove_row(QfsConnection *connection, const char *key, GError **error) {
  QfsCounted stored;

  if (!stored_count(connection, key, &stored, error))
    return FALSE;
  qfs_version_cache_forget(connection->versions, key);
  if (stored.kind < 0)
    return TRUE;
  if (!delete_row(connection, key, error))
    return FALSE;
  count_row(connection, key, stored, -1);
  return TRUE;
}

gboolean qfs_record_store_remove(QfsReplica *replica, const char *key, GError **error) {
  QfsConnection *connection = qfs_connection(replica);

  if (!qfs_connection_may_write(connection, error))
    return FALSE;
  return qfs_connection_wrote(connection, remove_row(connection, key, error));
}

/* A page of records that is being collected. */
typedef struct {
  GPtrArray *out;
  gsize end; /* of `out` when it is full */
  gssize bytes_left;
  const char *dir;  /* a listing's directory; NULL: a scan */
  gboolean whole;   /* a listing with the data */
  guint64 last_seq; /* the place after which the next record must be ... */
  const char *last; /* ... with the key of a scan (NULL: after last_seq), the name of a listing */
} Page;

/* Is the record where the index says it is? Otherwise paging might go round for ever. */
static gboolean is_next(Page *page, const QfsRecord *record) {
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

/* Appends rows to the page until they end (*out_more FALSE) or it is full while another row follows
 * (*out_more TRUE). Resets the statement. */
static gboolean collect(QfsConnection *connection, sqlite3_stmt *statement, Page *page,
                        gboolean *out_more, GError **error) {
  g_autoptr(QfsCursor) cursor = statement;
  QfsRowShape shape = page->dir != NULL && !page->whole ? QFS_ROW_LISTED : QFS_ROW_WHOLE;

  while (TRUE) {
    gboolean row;
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row || page->out->len >= page->end || page->bytes_left <= 0) {
      *out_more = row;
      return TRUE;
    }
    QfsRecord *record = qfs_row_read(connection, cursor, shape, error);
    if (record == NULL)
      return FALSE;
    g_ptr_array_add(page->out, record);
    if (!is_next(page, record))
      return qfs_row_astray(connection, page->dir != NULL ? "keys" : "operations", error);
    page->bytes_left -= (gssize)(sizeof *record + strlen(record->key) +
                                 g_bytes_get_size(record->tail) + g_bytes_get_size(record->xattrs));
  }
}

/* The rest of after_seq, then what is above it: SQLite finds the place in the index for an equality
 * and one inequality, not for an inequality of pairs with an expression among them. */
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
               .end = (gsize)start + limit,
               .bytes_left = SCAN_BYTES,
               .last_seq = after_seq,
               .last = after_key};
  gboolean opened, more = FALSE;

  if (after_seq > G_MAXINT64) { /* nothing can be above it */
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
               .end = (gsize)start + limit,
               .bytes_left = whole ? SCAN_BYTES : G_MAXSSIZE,
               .dir = dir,
               .whole = whole,
               /* Names are not empty but for the root's, which is so left out. */
               .last = after != NULL ? after : ""};
  gboolean more = FALSE;
  sqlite3_stmt *statement = qfs_connection_statement(
      connection, whole ? QFS_SQL_RECORD_LIST_WHOLE : QFS_SQL_RECORD_LIST, error);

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

/* The heads of all rows of a statement that is bound; resets it. */
static gboolean collect_heads(QfsConnection *connection, sqlite3_stmt *statement, GPtrArray *out,
                              GError **error) {
  g_autoptr(QfsCursor) cursor = statement;
  while (TRUE) {
    gboolean row;
    if (!qfs_connection_step(connection, cursor, &row, error))
      return FALSE;
    if (!row)
      return TRUE;
    QfsRecord *record = qfs_row_read(connection, cursor, QFS_ROW_HEAD, error);
    if (record == NULL)
      return FALSE;
    g_ptr_array_add(out, record);
  }
}

gboolean qfs_record_store_numbered(QfsReplica *replica, guint64 number, GPtrArray *out,
                                   GError **error) {
  QfsConnection *connection = qfs_connection(replica);
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_NUMBERED, error);
  const guint start = out->len;

  if (statement == NULL)
    return FALSE;
  qfs_bind_u64(statement, 1, number);
  if (!collect_heads(connection, statement, out, error))
    return FALSE;
  for (guint i = start; i < out->len; i++)
    if (((const QfsRecord *)out->pdata[i])->number != number)
      return qfs_row_astray(connection, "numbers", error);
  return TRUE;
}

gboolean qfs_record_store_object_records(QfsReplica *replica, QfsObjectId object, GPtrArray *out,
                                         GError **error) {
  QfsConnection *connection = qfs_connection(replica);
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
      return qfs_row_astray(connection, "objects", error);
  return TRUE;
}

gboolean qfs_record_store_wipe(QfsConnection *connection, GError **error) {
  sqlite3_stmt *statement = qfs_connection_statement(connection, QFS_SQL_RECORD_CLEAR, error);

  if (statement == NULL || !qfs_connection_run(connection, statement, error))
    return FALSE;
  connection->counters.records = connection->counters.tombstones =
      connection->counters.value_bytes = 0;
  qfs_version_cache_forget_all(connection->versions);
  return TRUE;
}
