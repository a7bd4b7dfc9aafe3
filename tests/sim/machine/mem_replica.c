/* mem_replica.c - implements the replica operations on an in-memory disk. */
#include "mem_replica.h"
#include "storage/os/page_time.h"
#include "storage/record/expiry.h"

#include <string.h>

/* Approximate maximum number of bytes that one scan returns. */
#define SCAN_BYTES (1024 * 1024)
#define PAGE_ROWS_MIN 4

typedef struct {
  QfsReplica base;
  MemDisk *disk;
  gboolean reader;
  QfsBadRow *bad;
  gint64 check_ends_us; /* End of the running check of the database, or 0. */
} MemReplica;

static MemDisk *disk_of(QfsReplica *self) {
  return ((MemReplica *)self)->disk;
}

static MemDisk *writable(QfsReplica *self) {
  MemDisk *disk = disk_of(self);
  g_assert(!((MemReplica *)self)->reader && disk->undo != NULL);
  return disk;
}

static guint page_limit(QfsReplica *self, guint limit) {
  const MemMeter *meter = disk_of(self)->meter;
  if (meter == NULL || meter->page_divisor == 0 || ((MemReplica *)self)->reader)
    return limit;
  return MAX(limit / meter->page_divisor, MIN(limit, PAGE_ROWS_MIN));
}

static void count_fetched(QfsReplica *self) {
  if (disk_of(self)->meter != NULL)
    disk_of(self)->meter->fetched++;
}

static void count_scanned(QfsReplica *self, guint64 seq) {
  MemMeter *meter = disk_of(self)->meter;
  if (meter == NULL || ((MemReplica *)self)->reader) {
    count_fetched(self);
    return;
  }
  meter->scanned++;
  meter->old_scanned += seq <= meter->old_seq;
}

static gboolean fail_at_page(GError **error) {
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT,
              "a page does not match its checksum");
  return FALSE;
}

/* These two functions fail if the row, which may be NULL, is on a corrupt page. */
static gboolean is_reachable(const MemRow *row, GError **error) {
  return row == NULL || !row->is_on_corrupt_page || fail_at_page(error);
}

static gboolean is_chunk_reachable(const QfsChunk *chunk, GError **error) {
  return chunk == NULL || !mem_chunk_is_on_corrupt_page(chunk) || fail_at_page(error);
}

/* Fails if the row or its page is corrupt, and remembers a corrupt row for bad_row. */
static gboolean is_readable(QfsReplica *self, const MemRow *row, GError **error) {
  MemReplica *replica = (MemReplica *)self;
  if (row == NULL || row->placeholder == NULL)
    return TRUE;
  if (!is_reachable(row, error))
    return FALSE;
  qfs_bad_row_free(replica->bad);
  replica->bad =
      qfs_bad_row_copy(&(QfsBadRow){.key = row->record->key, .placeholder = row->placeholder});
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW, "%s is corrupt",
              row->record->key);
  return FALSE;
}

static void mem_close(QfsReplica *self) {
  MemReplica *replica = (MemReplica *)self;
  if (!replica->reader) {
    mem_disk_rollback(replica->disk);
    replica->disk->open = FALSE;
  }
  qfs_bad_row_free(replica->bad);
  g_free(replica);
}

/* ---- transactions and metadata ---- */

static gboolean mem_begin(QfsReplica *self, GError **error) {
  g_assert(!((MemReplica *)self)->reader);
  mem_disk_begin(disk_of(self));
  return TRUE;
}

static gboolean mem_commit(QfsReplica *self, gboolean durable, GError **error) {
  mem_disk_commit(writable(self), durable);
  return TRUE;
}

static void mem_rollback(QfsReplica *self) {
  mem_disk_rollback(disk_of(self));
}

static gboolean mem_meta_load(QfsReplica *self, QfsNodeMeta *out_meta, GError **error) {
  *out_meta = disk_of(self)->meta;
  return TRUE;
}

static gboolean mem_meta_store(QfsReplica *self, const QfsNodeMeta *meta, GError **error) {
  mem_disk_set_meta(writable(self), meta);
  return TRUE;
}

/* ---- records ---- */

static gboolean mem_record_get(QfsReplica *self, const char *key, QfsRecord **out_record,
                               GError **error) {
  const MemRow *row = mem_disk_row(disk_of(self), key);
  count_fetched(self);
  if (!is_readable(self, row, error))
    return FALSE;
  *out_record = row != NULL ? qfs_record_ref(row->record) : NULL;
  return TRUE;
}

static gboolean mem_record_apply(QfsReplica *self, const QfsRecord *record, gboolean force,
                                 QfsApplyResult *out_result, GError **error) {
  MemDisk *disk = writable(self);
  const MemRow *row = mem_disk_row(disk, record->key);
  if (!is_reachable(row, error))
    return FALSE;
  if (!force && row != NULL && (row->placeholder != NULL || record->is_placeholder)) {
    const gboolean stores =
        qfs_record_displaces(record, row->placeholder != NULL ? row->placeholder : row->record);
    if (stores)
      mem_disk_set_row(disk, record->key, record);
    *out_result = stores ? QFS_APPLY_APPLIED : QFS_APPLY_SAME;
    return TRUE;
  }
  int order = row != NULL ? qfs_record_compare(record, row->record) : 1;
  if (order < 0 && !force) {
    *out_result = QFS_APPLY_SUPERSEDED;
    return TRUE;
  }
  if (order != 0 || force) {
    mem_disk_set_row(disk, record->key, record);
    *out_result = QFS_APPLY_APPLIED;
    return TRUE;
  }
  if (record->seq > row->record->seq) {
    mem_disk_set_row(disk, record->key, record);
  }
  *out_result = QFS_APPLY_SAME;
  return TRUE;
}

static gboolean mem_record_remove(QfsReplica *self, const char *key, GError **error) {
  MemDisk *disk = writable(self);
  if (!is_reachable(mem_disk_row(disk, key), error))
    return FALSE;
  if (mem_disk_row(disk, key) != NULL)
    mem_disk_set_row(disk, key, NULL);
  return TRUE;
}

static gboolean cut_back(GPtrArray *out, guint len) {
  g_ptr_array_set_size(out, (gint)len);
  return FALSE;
}

static gboolean mem_record_scan(QfsReplica *self, guint64 after_seq, const char *after_key,
                                guint limit, GPtrArray *out, gboolean *out_more, GError **error) {
  const guint start = out->len;
  guint n = 0;
  gsize bytes = 0;
  /* As in SQLite, a scan from the start omits the placeholders without a sequence number. */
  GTreeNode *at =
      mem_disk_rows_after_seq(disk_of(self), after_seq, after_key != NULL ? after_key : "\xff");
  const gint64 deadline_us = qfs_page_deadline();
  limit = page_limit(self, limit);
  for (; at != NULL && n < limit && bytes < SCAN_BYTES && !qfs_page_is_due(deadline_us, n);
       at = g_tree_node_next(at)) {
    const MemRow *row = g_tree_node_value(at);
    if (row->is_unindexed && !fail_at_page(error))
      return cut_back(out, start);
    count_scanned(self, row->record->seq);
    if (!is_readable(self, row, error))
      return cut_back(out, start);
    bytes += sizeof *row->record + g_bytes_get_size(row->record->tail);
    g_ptr_array_add(out, qfs_record_ref(row->record));
    n++;
  }
  *out_more = at != NULL;
  return TRUE;
}

static gboolean mem_count_after(QfsReplica *self, guint64 after_seq, guint64 *out_records,
                                guint64 *out_chunks, GError **error) {
  const QfsChunk last = {.seq = after_seq,
                         .object = {G_MAXUINT64, G_MAXUINT64},
                         .index = G_MAXUINT64,
                         .version = G_MAXUINT64};
  *out_records = *out_chunks = 0;
  for (GTreeNode *at = mem_disk_rows_after_seq(disk_of(self), after_seq, NULL); at != NULL;
       at = g_tree_node_next(at))
    ++*out_records;
  for (GTreeNode *at = g_tree_upper_bound(disk_of(self)->chunks_by_seq, &last); at != NULL;
       at = g_tree_node_next(at))
    ++*out_chunks;
  return TRUE;
}

static gboolean mem_tombstone_scan(QfsReplica *self, guint64 after_seq, const char *after_key,
                                   guint limit, GPtrArray *out, gboolean *out_more,
                                   GError **error) {
  const guint start = out->len;
  guint n = 0;
  GTreeNode *at = mem_disk_rows_after_seq(disk_of(self), after_seq, after_key);
  const gint64 deadline_us = qfs_page_deadline();
  limit = page_limit(self, limit);
  for (; at != NULL && n < limit; at = g_tree_node_next(at)) {
    const MemRow *row = g_tree_node_value(at);
    if (row->record->kind != QFS_KIND_TOMBSTONE)
      continue;
    if (qfs_page_is_due(deadline_us, n))
      break;
    count_scanned(self, row->record->seq);
    if (!is_readable(self, row, error))
      return cut_back(out, start);
    g_ptr_array_add(out, qfs_record_ref(row->record));
    n++;
  }
  *out_more = at != NULL;
  return TRUE;
}

static gboolean is_in(const char *key, const char *dir) {
  gsize dir_len;
  const char *name;
  qfs_key_split(key, &dir_len, &name);
  return dir_len == strlen(dir) && memcmp(key, dir, dir_len) == 0;
}

/* Returns the record as a listing reports it, which is without inline data unless the record is
 * a link. */
static QfsRecord *listed(const QfsRecord *record) {
  if (record->kind == QFS_KIND_SYMLINK || record->kind == QFS_KIND_LINK ||
      g_bytes_get_size(record->tail) == 0)
    return qfs_record_ref(record);
  QfsRecord *copy = qfs_record_copy(record);
  g_bytes_unref(copy->tail);
  copy->tail = g_bytes_new_static("", 0);
  return copy;
}

static int by_record_key(gconstpointer a, gconstpointer b) {
  return strcmp((*(QfsRecord *const *)a)->key, (*(QfsRecord *const *)b)->key);
}

static gboolean list_deadlines(QfsReplica *self, const char *after, guint limit, GPtrArray *out,
                               gboolean *out_more, GError **error) {
  g_autoptr(GPtrArray) entries = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  for (GTreeNode *at = g_tree_node_first(disk_of(self)->special_rows); at != NULL;
       at = g_tree_node_next(at)) {
    const MemRow *row = g_tree_node_value(at);
    g_autoptr(QfsRecord) entry = qfs_expiry_entry(row->record);
    if (entry == NULL || g_strcmp0(qfs_key_name(entry->key), after) <= 0)
      continue;
    count_fetched(self);
    if (!is_readable(self, row, error))
      return FALSE;
    g_ptr_array_add(entries, g_steal_pointer(&entry));
  }
  g_ptr_array_sort(entries, by_record_key);
  const gint64 deadline_us = qfs_page_deadline();
  guint n = 0;
  for (; n < MIN(limit, entries->len) && !qfs_page_is_due(deadline_us, n); n++)
    g_ptr_array_add(out, qfs_record_ref(entries->pdata[n]));
  *out_more = entries->len > n;
  return TRUE;
}

static gboolean mem_record_list(QfsReplica *self, const char *dir, const char *after, guint limit,
                                gboolean whole, GPtrArray *out, gboolean *out_more,
                                GError **error) {
  if (qfs_expiry_is_index(dir))
    return list_deadlines(self, after, limit, out, out_more, error);
  g_autofree char *from = qfs_key_join(dir, after != NULL ? after : "");
  const guint start = out->len;
  guint n = 0;
  GTreeNode *at = mem_disk_rows_after(disk_of(self), from);
  const gint64 deadline_us = qfs_page_deadline();
  for (; at != NULL && n < limit && !qfs_page_is_due(deadline_us, n);
       at = g_tree_node_next(at), n++) {
    const MemRow *row = g_tree_node_value(at);
    if (!is_in(row->record->key, dir))
      break;
    count_fetched(self);
    if (!is_readable(self, row, error))
      return cut_back(out, start);
    g_ptr_array_add(out, whole ? qfs_record_ref(row->record) : listed(row->record));
  }
  *out_more = at != NULL && is_in(((const MemRow *)g_tree_node_value(at))->record->key, dir);
  return TRUE;
}

/* Returns TRUE if the row's file number and object are unknown. That is not the case for a row of
 * which only the data is corrupt. */
static gboolean is_placeholder(const MemRow *row) {
  return row->record->is_placeholder ||
         (row->placeholder != NULL && row->placeholder->timestamp == 0);
}

static gboolean has_no_placeholder(QfsReplica *self, GError **error) {
  for (GTreeNode *at = g_tree_node_first(disk_of(self)->special_rows); at != NULL;
       at = g_tree_node_next(at))
    if (is_placeholder(g_tree_node_value(at)))
      return is_readable(self, g_tree_node_value(at), error);
  return TRUE;
}

static gboolean mem_numbered(QfsReplica *self, guint64 number, GPtrArray *out, GError **error) {
  const guint start = out->len;
  if (!has_no_placeholder(self, error))
    return FALSE;
  for (GTreeNode *at = g_tree_node_first(disk_of(self)->rows); at != NULL;
       at = g_tree_node_next(at)) {
    const MemRow *row = g_tree_node_value(at);
    if (is_placeholder(row) || !qfs_record_exists(row->record) || row->record->number != number ||
        qfs_key_is_history(row->record->key))
      continue;
    if (!is_readable(self, row, error))
      return cut_back(out, start);
    g_ptr_array_add(out, listed(row->record));
  }
  return TRUE;
}

/* ---- Finding and repairing corrupt rows ---- */

static gboolean mem_record_walk(QfsReplica *self, const char *after_key, const char *until_key,
                                gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                                char **out_end, gboolean *out_more, GError **error) {
  const char *last = after_key;
  GTreeNode *at = after_key != NULL ? mem_disk_rows_after(disk_of(self), after_key)
                                    : g_tree_node_first(disk_of(self)->rows);
  const gint64 deadline_us = qfs_page_deadline();
  limit = page_limit(self, limit);
  for (guint n = 0; at != NULL; at = g_tree_node_next(at), n++) {
    const MemRow *row = g_tree_node_value(at);
    if (until_key != NULL && qfs_key_order(row->record->key, until_key) > 0)
      break;
    if (n >= limit || qfs_page_is_due(deadline_us, n)) {
      *out_more = TRUE;
      *out_end = g_strdup(last);
      return TRUE;
    }
    last = row->record->key;
    count_scanned(self, row->record->seq);
    if (!is_reachable(row, error))
      return FALSE;
    if (is_readable(self, row, NULL))
      g_ptr_array_add(out, qfs_record_ref(row->record));
    else
      g_ptr_array_add(bad, qfs_bad_row_copy(((MemReplica *)self)->bad));
  }
  *out_more = FALSE;
  *out_end = g_strdup(until_key != NULL ? until_key : last);
  return TRUE;
}

static const QfsBadRow *mem_bad_row(QfsReplica *self) {
  return ((MemReplica *)self)->bad;
}

static gboolean mem_record_print(QfsReplica *self, const char *key, guint64 *out_fingerprint,
                                 GError **error) {
  const MemRow *row = mem_disk_row(disk_of(self), key);
  *out_fingerprint =
      row != NULL ? qfs_record_checksum(row->record) + row->record->seq + (row->placeholder != NULL)
                  : 0;
  return is_reachable(row, error);
}

static gboolean mem_record_repair(QfsReplica *self, const char *key, guint64 fingerprint,
                                  const QfsRecord *record, gboolean *out_done, GError **error) {
  guint64 found = 0;
  if (!mem_record_print(self, key, &found, error))
    return FALSE;
  *out_done = found != 0 && found == fingerprint;
  if (*out_done)
    mem_disk_set_row(writable(self), key, record);
  return TRUE;
}

/* ---- chunks ---- */

static QfsChunk *chunk_dup(const QfsChunk *chunk, gboolean with_data) {
  QfsChunk *copy = g_new(QfsChunk, 1);
  *copy = *chunk;
  copy->data = with_data ? g_bytes_ref(chunk->data) : NULL;
  copy->listed_bytes = chunk->data != NULL ? (guint32)g_bytes_get_size(chunk->data) : 0;
  copy->is_listed_empty = copy->listed_bytes == 0 && !mem_chunk_is_bad(chunk);
  return copy;
}

static gboolean is_chunk_readable(QfsReplica *self, const QfsChunk *chunk, GError **error) {
  MemReplica *replica = (MemReplica *)self;
  if (chunk == NULL || !mem_chunk_is_bad(chunk))
    return TRUE;
  if (!is_chunk_reachable(chunk, error))
    return FALSE;
  qfs_bad_row_free(replica->bad);
  replica->bad = g_new0(QfsBadRow, 1);
  replica->bad->is_chunk = TRUE;
  replica->bad->chunk = *chunk;
  replica->bad->chunk.data = NULL;
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW, "a chunk is corrupt");
  return FALSE;
}

static gboolean mem_chunk_exact(QfsReplica *self, const QfsChunk *id, QfsChunk **out_chunk,
                                GError **error) {
  const QfsChunk *found = g_tree_lookup(disk_of(self)->chunks, id);
  if (!is_chunk_readable(self, found, error))
    return FALSE;
  *out_chunk = found != NULL ? chunk_dup(found, TRUE) : NULL;
  return TRUE;
}

static gboolean mem_chunk_print(QfsReplica *self, const QfsChunk *id, guint64 *out_fingerprint,
                                GError **error) {
  const QfsChunk *found = g_tree_lookup(disk_of(self)->chunks, id);
  *out_fingerprint = found != NULL ? qfs_chunk_checksum(found, found->data) : 0;
  return is_chunk_reachable(found, error);
}

static void set_chunk(QfsReplica *self, const QfsChunk *chunk) {
  QfsChunk row = *chunk;
  if (row.data == NULL)
    row.data = mem_chunk_lost();
  mem_disk_set_chunk(writable(self), &row);
}

static gboolean mem_chunk_repair(QfsReplica *self, const QfsChunk *id, guint64 fingerprint,
                                 const QfsChunk *chunk, gboolean *out_done, GError **error) {
  guint64 found = 0;
  if (!mem_chunk_print(self, id, &found, error))
    return FALSE;
  *out_done = found == fingerprint && (found != 0 || chunk != NULL);
  if (*out_done && chunk != NULL)
    set_chunk(self, chunk);
  else if (*out_done)
    mem_disk_unset_chunk(writable(self), id);
  return TRUE;
}

static gboolean mem_chunk_walk(QfsReplica *self, const QfsChunk *after, const QfsChunk *until,
                               gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                               gboolean *out_more, GError **error) {
  GTree *chunks = disk_of(self)->chunks;
  GTreeNode *at = after != NULL ? g_tree_upper_bound(chunks, after) : g_tree_node_first(chunks);
  const gint64 deadline_us = qfs_page_deadline();
  limit = page_limit(self, limit);
  const guint start = out->len;
  for (guint n = 0; at != NULL && n < limit && !qfs_chunk_page_is_due(deadline_us, out, start);
       at = g_tree_node_next(at), n++) {
    const QfsChunk *chunk = g_tree_node_value(at);
    if (until != NULL && qfs_chunk_order(chunk, until) > 0) {
      *out_more = FALSE;
      return TRUE;
    }
    count_scanned(self, chunk->seq);
    if (!is_chunk_reachable(chunk, error))
      return FALSE;
    if ((!whole && chunk->data != mem_chunk_lost()) || is_chunk_readable(self, chunk, NULL))
      g_ptr_array_add(out, chunk_dup(chunk, whole));
    else
      g_ptr_array_add(bad, qfs_bad_row_copy(((MemReplica *)self)->bad));
  }
  *out_more = at != NULL;
  return TRUE;
}

static gboolean mem_chunk_put(QfsReplica *self, const QfsChunk *chunk, GError **error) {
  g_assert(chunk->data == NULL || g_bytes_get_size(chunk->data) <= QFS_CHUNK_SIZE);
  const QfsChunk *stored = g_tree_lookup(disk_of(self)->chunks, chunk);
  if (!is_chunk_reachable(stored, error))
    return FALSE;
  if (chunk->data != NULL || stored == NULL)
    set_chunk(self, chunk);
  return TRUE;
}

static gboolean same_place(const QfsChunk *chunk, QfsObjectId object, guint64 index) {
  return qfs_object_equal(chunk->object, object) && chunk->index == index;
}

static gboolean mem_chunk_get(QfsReplica *self, QfsObjectId object, guint64 index,
                              guint64 max_version, QfsChunk **out_chunk, gboolean *out_newer,
                              GError **error) {
  GTree *chunks = disk_of(self)->chunks;
  QfsChunk probe = {.object = object, .index = index, .version = max_version};
  GTreeNode *above = g_tree_upper_bound(chunks, &probe);
  GTreeNode *below = above != NULL ? g_tree_node_previous(above) : g_tree_node_last(chunks);
  const QfsChunk *newer = above != NULL ? g_tree_node_value(above) : NULL;
  const QfsChunk *found = below != NULL ? g_tree_node_value(below) : NULL;
  count_fetched(self);
  if (found != NULL && same_place(found, object, index) && !is_chunk_readable(self, found, error))
    return FALSE;
  *out_chunk = found != NULL && same_place(found, object, index) ? chunk_dup(found, TRUE) : NULL;
  if (out_newer != NULL)
    *out_newer = newer != NULL && same_place(newer, object, index);
  return TRUE;
}

static gboolean mem_chunk_trim(QfsReplica *self, QfsObjectId object, guint64 index, guint64 from,
                               guint64 keep, GError **error) {
  MemDisk *disk = writable(self);
  for (;;) {
    QfsChunk probe = {.object = object, .index = index, .version = from};
    GTreeNode *at = g_tree_lower_bound(disk->chunks, &probe);
    const QfsChunk *chunk = at != NULL ? g_tree_node_value(at) : NULL;
    if (chunk == NULL || !same_place(chunk, object, index) || chunk->version >= keep)
      return TRUE;
    mem_disk_unset_chunk(disk, chunk);
  }
}

static gboolean mem_chunk_remove(QfsReplica *self, QfsObjectId object, guint64 index,
                                 guint64 version, GError **error) {
  MemDisk *disk = writable(self);
  QfsChunk probe = {.object = object, .index = index, .version = version};
  if (g_tree_lookup(disk->chunks, &probe) != NULL)
    mem_disk_unset_chunk(disk, &probe);
  return TRUE;
}

static gboolean mem_object_drop(QfsReplica *self, QfsObjectId object, guint limit,
                                gboolean *out_more, GError **error) {
  MemDisk *disk = writable(self);
  for (guint n = 0;; n++) {
    QfsChunk probe = {.object = object};
    GTreeNode *at = g_tree_lower_bound(disk->chunks, &probe);
    const QfsChunk *chunk = at != NULL ? g_tree_node_value(at) : NULL;
    gboolean more = chunk != NULL && qfs_object_equal(chunk->object, object);
    if (!more || n == limit) {
      *out_more = more;
      return TRUE;
    }
    mem_disk_unset_chunk(disk, chunk);
  }
}

static gboolean mem_chunk_scan(QfsReplica *self, guint64 after_seq, const QfsChunk *after,
                               gboolean with_data, guint limit, GPtrArray *out, gboolean *out_more,
                               GError **error) {
  QfsChunk probe = {.seq = after_seq};
  if (after != NULL)
    probe = (QfsChunk){.seq = after_seq,
                       .object = after->object,
                       .index = after->index,
                       .version = after->version};
  else
    probe = (QfsChunk){.seq = after_seq,
                       .object = {G_MAXUINT64, G_MAXUINT64},
                       .index = G_MAXUINT64,
                       .version = G_MAXUINT64};
  const guint start = out->len;
  guint n = 0;
  gsize bytes = 0;
  GTreeNode *at = g_tree_upper_bound(disk_of(self)->chunks_by_seq, &probe);
  const gint64 deadline_us = qfs_page_deadline();
  limit = page_limit(self, limit);
  for (; at != NULL && n < limit && bytes < SCAN_BYTES &&
         !qfs_chunk_page_is_due(deadline_us, out, start);
       at = g_tree_node_next(at), n++) {
    const QfsChunk *chunk = g_tree_node_value(at);
    count_scanned(self, chunk->seq);
    const gboolean include_data = with_data && chunk->data != mem_chunk_lost();
    if (include_data ? !is_chunk_readable(self, chunk, error) : !is_chunk_reachable(chunk, error))
      return cut_back(out, start);
    bytes += include_data ? g_bytes_get_size(chunk->data) : 0;
    g_ptr_array_add(out, chunk_dup(chunk, include_data));
  }
  *out_more = at != NULL;
  return TRUE;
}

static gboolean mem_chunk_list(QfsReplica *self, const QfsChunk *after, guint limit, GPtrArray *out,
                               gboolean *out_more, GError **error) {
  const QfsChunk first = {.index = 0};
  guint n = 0;
  GTreeNode *at = g_tree_upper_bound(disk_of(self)->chunks, after != NULL ? after : &first);
  const gint64 deadline_us = qfs_page_deadline();
  limit = page_limit(self, limit);
  for (; at != NULL && n < limit && !qfs_chunk_page_is_due(deadline_us, out, out->len - n);
       at = g_tree_node_next(at), n++) {
    count_scanned(self, ((const QfsChunk *)g_tree_node_value(at))->seq);
    if (!is_chunk_reachable(g_tree_node_value(at), error))
      return cut_back(out, out->len - n);
    g_ptr_array_add(out, chunk_dup(g_tree_node_value(at), FALSE));
  }
  *out_more = at != NULL;
  return TRUE;
}

static gboolean mem_chunk_skip_empty(QfsReplica *self, QfsObjectId object, guint64 newest,
                                     guint64 *index, GError **error) {
  const QfsChunk before = qfs_chunk_before(object, *index);
  GTreeNode *at = g_tree_upper_bound(disk_of(self)->chunks, &before);
  for (; at != NULL; at = g_tree_node_next(at)) {
    const QfsChunk *row = g_tree_node_value(at);
    if (!qfs_object_equal(row->object, object))
      break;
    if (!is_chunk_reachable(row, error))
      return FALSE;
    if (row->version > newest || mem_chunk_is_bad(row) || g_bytes_get_size(row->data) > 0) {
      *index = row->index;
      return TRUE;
    }
  }
  *index = G_MAXINT64;
  return TRUE;
}

static gboolean mem_object_records(QfsReplica *self, QfsObjectId object, GPtrArray *out,
                                   GError **error) {
  if (!has_no_placeholder(self, error))
    return FALSE;
  for (GTreeNode *n = g_tree_node_first(disk_of(self)->special_rows); n != NULL;
       n = g_tree_node_next(n)) {
    const MemRow *row = g_tree_node_value(n);
    if (!is_placeholder(row) && qfs_object_equal(row->record->object, object))
      g_ptr_array_add(out, listed(row->record));
  }
  return TRUE;
}

/* This reads only indexes, so it does not notice a corrupt page. */
static gboolean mem_known_damage(QfsReplica *self, guint limit, GPtrArray *bad, GError **error) {
  const MemDisk *disk = disk_of(self);
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n)) {
    const MemRow *row = g_tree_node_value(n);
    const gboolean is_lost =
        qfs_record_is_lost(row->record) && !qfs_key_is_old_version(row->record->key);
    if (bad->len < limit && !row->is_on_corrupt_page && (is_placeholder(row) || is_lost))
      g_ptr_array_add(bad, qfs_bad_row_copy(&(QfsBadRow){.key = row->record->key,
                                                         .placeholder = row->placeholder}));
  }
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL; n = g_tree_node_next(n)) {
    const QfsChunk *chunk = g_tree_node_value(n);
    if (bad->len < limit && chunk->data == mem_chunk_lost())
      g_ptr_array_add(bad, qfs_bad_row_copy(&(QfsBadRow){.is_chunk = TRUE, .chunk = *chunk}));
  }
  return TRUE;
}

/* ---- Intents and other operations ---- */

static gboolean mem_intent_put(QfsReplica *self, guint64 id, GPtrArray *records, GError **error) {
  mem_disk_set_intent(writable(self), id, records);
  return TRUE;
}

static gboolean mem_intent_get(QfsReplica *self, guint64 id, GPtrArray **out_records,
                               GError **error) {
  const MemIntent *intent = mem_disk_intent(disk_of(self), id);
  if (intent != NULL && intent->is_corrupt) {
    g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT, "an intent is corrupt");
    return FALSE;
  }
  *out_records = intent != NULL ? g_ptr_array_ref(intent->records) : NULL;
  return TRUE;
}

static gboolean mem_intent_remove(QfsReplica *self, guint64 id, GError **error) {
  MemDisk *disk = writable(self);
  if (mem_disk_intent(disk, id) != NULL)
    mem_disk_set_intent(disk, id, NULL);
  return TRUE;
}

static gboolean mem_intent_list(QfsReplica *self, GArray *out_ids, GError **error) {
  if (disk_of(self)->lacks_intent)
    return fail_at_page(error);
  for (GTreeNode *n = g_tree_node_first(disk_of(self)->intents); n != NULL; n = g_tree_node_next(n))
    g_array_append_val(out_ids, ((const MemIntent *)g_tree_node_value(n))->id);
  return TRUE;
}

static gboolean mem_wipe(QfsReplica *self, GError **error) {
  MemDisk *disk = writable(self);
  disk->lacks_intent = disk->lacks_names = FALSE;
  for (GTreeNode *n; (n = g_tree_node_first(disk->rows)) != NULL;) {
    g_autofree char *key = g_strdup(((const MemRow *)g_tree_node_value(n))->record->key);
    mem_disk_set_row(disk, key, NULL);
  }
  for (GTreeNode *n; (n = g_tree_node_first(disk->chunks)) != NULL;)
    mem_disk_unset_chunk(disk, g_tree_node_value(n));
  for (GTreeNode *n; (n = g_tree_node_first(disk->intents)) != NULL;)
    mem_disk_set_intent(disk, ((const MemIntent *)g_tree_node_value(n))->id, NULL);
  return TRUE;
}

static gboolean mem_checkpoint(QfsReplica *self, gboolean everything, GError **error) {
  return TRUE;
}

/* Begins a check of the database unless one is running, and returns TRUE when its time is over. */
static gboolean advance_check(MemReplica *replica) {
  MemMeter *meter = replica->disk->meter;
  if (meter == NULL)
    return TRUE;
  if (replica->check_ends_us == 0) {
    meter->checks++;
    replica->check_ends_us = *meter->now_us + meter->check_us;
  }
  if (*meter->now_us < replica->check_ends_us)
    return FALSE;
  replica->check_ends_us = 0;
  return TRUE;
}

static gboolean mem_verify(QfsReplica *self, gboolean *out_done, GError **error) {
  *out_done = advance_check((MemReplica *)self);
  if (!*out_done)
    return TRUE;
  return mem_disk_corrupt_pages(disk_of(self)) == 0 || fail_at_page(error);
}

static gboolean mem_shrink(QfsReplica *self, gint64 *out_wait_us, GError **error) {
  *out_wait_us = QFS_WAIT_FOREVER;
  return TRUE;
}

static gboolean mem_stats(QfsReplica *self, QfsReplicaStats *out_stats, GError **error) {
  const MemDisk *disk = disk_of(self);
  const guint rows = g_hash_table_size(disk->row_of);
  *out_stats = (QfsReplicaStats){.records = rows - disk->tombstones,
                                 .tombstones = disk->tombstones,
                                 .value_bytes = disk->value_bytes,
                                 .chunks = (guint64)g_tree_nnodes(disk->chunks),
                                 .disk = disk->device != 0 ? disk->device : (guint64)(gsize)disk,
                                 .disk_total = disk->total_bytes,
                                 .disk_free = disk->free_bytes};
  return TRUE;
}

static QfsFileWatch *mem_watch(QfsReplica *self) {
  return NULL;
}

static gboolean mem_discard_quarantine(QfsReplica *self) {
  return FALSE;
}

static QfsReplica *mem_open_quarantine(QfsReplica *self) {
  MemDisk *quarantined = disk_of(self)->quarantined;
  return quarantined != NULL ? mem_replica_open_reader(quarantined) : NULL;
}

static const QfsReplicaOps mem_ops = {
    .close = mem_close,
    .begin = mem_begin,
    .commit = mem_commit,
    .rollback = mem_rollback,
    .meta_load = mem_meta_load,
    .meta_store = mem_meta_store,
    .record_get = mem_record_get,
    .record_head = mem_record_get,
    .record_apply = mem_record_apply,
    .record_remove = mem_record_remove,
    .record_scan = mem_record_scan,
    .count_after = mem_count_after,
    .tombstone_scan = mem_tombstone_scan,
    .record_list = mem_record_list,
    .numbered = mem_numbered,
    .record_walk = mem_record_walk,
    .bad_row = mem_bad_row,
    .record_fingerprint = mem_record_print,
    .record_repair = mem_record_repair,
    .chunk_exact = mem_chunk_exact,
    .chunk_fingerprint = mem_chunk_print,
    .chunk_repair = mem_chunk_repair,
    .chunk_walk = mem_chunk_walk,
    .chunk_put = mem_chunk_put,
    .chunk_get = mem_chunk_get,
    .chunk_trim = mem_chunk_trim,
    .chunk_remove = mem_chunk_remove,
    .object_drop = mem_object_drop,
    .chunk_scan = mem_chunk_scan,
    .chunk_list = mem_chunk_list,
    .chunk_skip_empty = mem_chunk_skip_empty,
    .object_records = mem_object_records,
    .intent_put = mem_intent_put,
    .intent_get = mem_intent_get,
    .intent_remove = mem_intent_remove,
    .intent_list = mem_intent_list,
    .wipe = mem_wipe,
    .checkpoint = mem_checkpoint,
    .shrink = mem_shrink,
    .stats = mem_stats,
    .watch = mem_watch,
    .discard_quarantine = mem_discard_quarantine,
    .open_quarantine = mem_open_quarantine,
    .known_damage = mem_known_damage,
    .verify = mem_verify,
};

static QfsReplica *open_as(MemDisk *disk, gboolean reader) {
  MemReplica *replica = g_new0(MemReplica, 1);
  replica->base.ops = &mem_ops;
  replica->disk = disk;
  replica->reader = reader;
  return &replica->base;
}

QfsReplica *mem_replica_open(MemDisk *disk) {
  g_assert(!disk->open);
  disk->open = TRUE;
  return open_as(disk, FALSE);
}

QfsReplica *mem_replica_open_reader(MemDisk *disk) {
  return open_as(disk, TRUE);
}
