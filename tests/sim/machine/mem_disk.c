/* mem_disk.c - implements the in-memory disk with its indexes and its undo log. */
#include "mem_disk.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/protocol/placement.h"
#include "storage/record/expiry.h"
#include "storage/sqlite/salvage/salvage.h"

#include <string.h>

typedef enum { UNDO_ROW, UNDO_CHUNK, UNDO_INTENT, UNDO_META } UndoKind;

/* An undo entry with the previous contents of one row. The pointer to those contents is NULL if
 * the row did not exist. */
typedef struct {
  UndoKind kind;
  char *key;
  MemRow *row;
  QfsChunk chunk; /* Identifies the chunk row, and has no data. */
  QfsChunk *old_chunk;
  guint64 intent;
  GPtrArray *records;
  QfsNodeMeta *meta;
} Undo;

static void row_free(MemRow *row) {
  if (row == NULL)
    return;
  qfs_record_unref(row->record);
  qfs_record_unref(row->placeholder);
  g_free(row);
}

static void undo_free(gpointer data) {
  Undo *undo = data;
  g_free(undo->key);
  row_free(undo->row);
  qfs_chunk_free(undo->old_chunk);
  g_clear_pointer(&undo->records, g_ptr_array_unref);
  g_free(undo->meta);
  g_free(undo);
}

/* ---- Sort orders ---- */

static int compare_u64(guint64 a, guint64 b) {
  return a < b ? -1 : a > b;
}

static int compare_rows(gconstpointer a, gconstpointer b, gpointer unused) {
  return qfs_key_order(((const MemRow *)a)->record->key, ((const MemRow *)b)->record->key);
}

static int compare_rows_by_seq(gconstpointer a, gconstpointer b, gpointer unused) {
  const QfsRecord *x = ((const MemRow *)a)->record, *y = ((const MemRow *)b)->record;
  int order = compare_u64(x->seq, y->seq);
  return order != 0 ? order : strcmp(x->key, y->key);
}

static int compare_chunks(gconstpointer a, gconstpointer b, gpointer unused) {
  const QfsChunk *x = a, *y = b;
  int order = compare_u64(x->object.placement, y->object.placement);
  if (order == 0)
    order = compare_u64(x->object.unique, y->object.unique);
  if (order == 0)
    order = compare_u64(x->index, y->index);
  return order != 0 ? order : compare_u64(x->version, y->version);
}

static int compare_chunks_by_seq(gconstpointer a, gconstpointer b, gpointer unused) {
  int order = compare_u64(((const QfsChunk *)a)->seq, ((const QfsChunk *)b)->seq);
  return order != 0 ? order : compare_chunks(a, b, NULL);
}

static int compare_intents(gconstpointer a, gconstpointer b, gpointer unused) {
  return compare_u64(((const MemIntent *)a)->id, ((const MemIntent *)b)->id);
}

/* ---- Creating and freeing ---- */

MemDisk *mem_disk_new(guint32 node) {
  MemDisk *disk = g_new0(MemDisk, 1);
  disk->meta.node = node;
  disk->total_bytes = 1 << 30;
  disk->free_bytes = 1 << 29;
  disk->row_of = g_hash_table_new(g_str_hash, g_str_equal);
  disk->rows = g_tree_new_full(compare_rows, NULL, NULL, NULL);
  disk->special_rows = g_tree_new_full(compare_rows, NULL, NULL, NULL);
  disk->rows_by_seq = g_tree_new_full(compare_rows_by_seq, NULL, NULL, NULL);
  disk->chunks = g_tree_new_full(compare_chunks, NULL, NULL, NULL);
  disk->chunks_by_seq = g_tree_new_full(compare_chunks_by_seq, NULL, NULL, NULL);
  disk->intents = g_tree_new_full(compare_intents, NULL, NULL, NULL);
  disk->commits = g_ptr_array_new_with_free_func((GDestroyNotify)g_ptr_array_unref);
  return disk;
}

void mem_disk_free(MemDisk *disk) {
  if (disk == NULL)
    return;
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n))
    row_free(g_tree_node_value(n));
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL; n = g_tree_node_next(n))
    qfs_chunk_free(g_tree_node_value(n));
  for (GTreeNode *n = g_tree_node_first(disk->intents); n != NULL; n = g_tree_node_next(n)) {
    MemIntent *intent = g_tree_node_value(n);
    g_ptr_array_unref(intent->records);
    g_free(intent);
  }
  g_hash_table_unref(disk->row_of);
  g_tree_unref(disk->rows);
  g_tree_unref(disk->special_rows);
  g_tree_unref(disk->rows_by_seq);
  g_tree_unref(disk->chunks);
  g_tree_unref(disk->chunks_by_seq);
  g_tree_unref(disk->intents);
  g_clear_pointer(&disk->undo, g_ptr_array_unref);
  g_ptr_array_unref(disk->commits);
  g_clear_pointer(&disk->older, g_ptr_array_unref);
  mem_disk_free(disk->quarantined);
  g_free(disk);
}

/* ---- Replacing a row without an undo entry, and returning the old row ---- */

static MemRow *find_row(const MemDisk *disk, const char *key) {
  return g_hash_table_lookup(disk->row_of, key);
}

static gboolean is_special(const MemRow *row) {
  return row->placeholder != NULL || !qfs_object_is_none(row->record->object) ||
         qfs_expiry_of(row->record) != 0;
}

static void take_row(MemDisk *disk, MemRow *row) {
  disk->tombstones -= row->record->kind == QFS_KIND_TOMBSTONE;
  disk->value_bytes -= qfs_record_value_bytes(row->record);
  g_hash_table_remove(disk->row_of, row->record->key);
  g_tree_remove(disk->rows, row);
  if (is_special(row))
    g_tree_remove(disk->special_rows, row);
  g_tree_remove(disk->rows_by_seq, row);
}

static MemRow *place_row(MemDisk *disk, const char *key, MemRow *row) {
  MemRow *old = find_row(disk, key);
  if (old != NULL)
    take_row(disk, old);
  if (row != NULL) {
    disk->tombstones += row->record->kind == QFS_KIND_TOMBSTONE;
    disk->value_bytes += qfs_record_value_bytes(row->record);
    g_hash_table_insert(disk->row_of, row->record->key, row);
    g_tree_insert(disk->rows, row, row);
    if (is_special(row))
      g_tree_insert(disk->special_rows, row, row);
    g_tree_insert(disk->rows_by_seq, row, row);
  }
  return old;
}

static QfsChunk *place_chunk(MemDisk *disk, const QfsChunk *id, QfsChunk *chunk) {
  QfsChunk *old = g_tree_lookup(disk->chunks, id);
  if (old != NULL) {
    g_tree_remove(disk->chunks, old);
    g_tree_remove(disk->chunks_by_seq, old);
  }
  if (chunk != NULL) {
    g_tree_insert(disk->chunks, chunk, chunk);
    g_tree_insert(disk->chunks_by_seq, chunk, chunk);
  }
  return old;
}

static GPtrArray *place_intent(MemDisk *disk, guint64 id, GPtrArray *records) {
  MemIntent probe = {.id = id};
  MemIntent *old = g_tree_lookup(disk->intents, &probe);
  GPtrArray *old_records = NULL;
  if (old != NULL) {
    g_tree_remove(disk->intents, old);
    old_records = old->records;
    g_free(old);
  }
  if (records != NULL) {
    MemIntent *intent = g_new(MemIntent, 1);
    *intent = (MemIntent){.id = id, .records = records};
    g_tree_insert(disk->intents, intent, intent);
  }
  return old_records;
}

/* ---- changes with undo ---- */

static Undo *undo_new(MemDisk *disk, UndoKind kind) {
  g_assert(disk->undo != NULL);
  Undo *undo = g_new0(Undo, 1);
  undo->kind = kind;
  disk->changes++;
  g_ptr_array_add(disk->undo, undo);
  return undo;
}

void mem_disk_set_row(MemDisk *disk, const char *key, const QfsRecord *record) {
  MemRow *row = NULL;
  if (record != NULL) {
    row = g_new0(MemRow, 1);
    *row = (MemRow){.record = qfs_record_ref(record),
                    .placeholder = record->is_placeholder ? qfs_record_ref(record) : NULL};
  }
  Undo *undo = undo_new(disk, UNDO_ROW);
  undo->key = g_strdup(key);
  undo->row = place_row(disk, key, row);
}

static QfsChunk *chunk_copy(const QfsChunk *chunk) {
  QfsChunk *copy = g_new(QfsChunk, 1);
  *copy = *chunk;
  copy->data = chunk->data != NULL ? g_bytes_ref(chunk->data) : NULL;
  return copy;
}

static Undo *undo_new_chunk(MemDisk *disk, const QfsChunk *chunk) {
  Undo *undo = undo_new(disk, UNDO_CHUNK);
  undo->chunk = *chunk;
  undo->chunk.data = NULL;
  return undo;
}

void mem_disk_set_chunk(MemDisk *disk, const QfsChunk *chunk) {
  Undo *undo = undo_new_chunk(disk, chunk);
  undo->old_chunk = place_chunk(disk, chunk, chunk_copy(chunk));
}

void mem_disk_unset_chunk(MemDisk *disk, const QfsChunk *chunk) {
  Undo *undo = undo_new_chunk(disk, chunk);
  undo->old_chunk = place_chunk(disk, &undo->chunk, NULL);
}

void mem_disk_set_intent(MemDisk *disk, guint64 id, GPtrArray *records) {
  Undo *undo = undo_new(disk, UNDO_INTENT);
  undo->intent = id;
  undo->records = place_intent(disk, id, records != NULL ? g_ptr_array_ref(records) : NULL);
}

void mem_disk_set_meta(MemDisk *disk, const QfsNodeMeta *meta) {
  Undo *undo = undo_new(disk, UNDO_META);
  undo->meta = g_memdup2(&disk->meta, sizeof disk->meta);
  disk->meta = *meta;
}

static void undo_one(MemDisk *disk, Undo *undo) {
  switch (undo->kind) {
  case UNDO_ROW:
    row_free(place_row(disk, undo->key, g_steal_pointer(&undo->row)));
    break;
  case UNDO_CHUNK:
    qfs_chunk_free(place_chunk(disk, &undo->chunk, g_steal_pointer(&undo->old_chunk)));
    break;
  case UNDO_INTENT: {
    g_autoptr(GPtrArray) records =
        place_intent(disk, undo->intent, g_steal_pointer(&undo->records));
    break;
  }
  case UNDO_META:
    disk->meta = *undo->meta;
    break;
  }
}

static void undo_all(MemDisk *disk, GPtrArray *entries) {
  for (guint i = entries->len; i-- > 0;)
    undo_one(disk, g_ptr_array_index(entries, i));
}

/* ---- copies ---- */

static MemRow *row_copy(const MemRow *row) {
  MemRow *copy = g_memdup2(row, sizeof *row);
  if (row != NULL)
    qfs_record_ref(row->record);
  if (row != NULL && row->placeholder != NULL)
    qfs_record_ref(row->placeholder);
  return copy;
}

/* Applies an undo entry of another disk, which keeps the entry. */
static void undo_on_copy(MemDisk *copy, const Undo *undo) {
  Undo own = *undo;
  own.row = row_copy(undo->row);
  own.old_chunk = undo->old_chunk != NULL ? chunk_copy(undo->old_chunk) : NULL;
  own.records = undo->records != NULL ? g_ptr_array_ref(undo->records) : NULL;
  undo_one(copy, &own);
}

MemDisk *mem_disk_copy(const MemDisk *disk, gboolean loses_power) {
  g_assert(disk->undo == NULL);
  MemDisk *copy = mem_disk_new(disk->meta.node);
  copy->meta = disk->meta;
  copy->lacks_intent = disk->lacks_intent;
  copy->lacks_names = disk->lacks_names;
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n)) {
    MemRow *row = row_copy(g_tree_node_value(n));
    place_row(copy, row->record->key, row);
  }
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL; n = g_tree_node_next(n))
    place_chunk(copy, g_tree_node_value(n), chunk_copy(g_tree_node_value(n)));
  for (GTreeNode *n = g_tree_node_first(disk->intents); n != NULL; n = g_tree_node_next(n)) {
    const MemIntent *intent = g_tree_node_value(n);
    place_intent(copy, intent->id, g_ptr_array_ref(intent->records));
  }
  for (guint i = loses_power ? disk->commits->len : 0; i-- > 0;) {
    const GPtrArray *commit = g_ptr_array_index(disk->commits, i);
    for (guint j = commit->len; j-- > 0;)
      undo_on_copy(copy, g_ptr_array_index(commit, j));
  }
  if (disk->quarantined != NULL)
    copy->quarantined = mem_disk_copy(disk->quarantined, FALSE);
  return copy;
}

/* ---- transactions ---- */

void mem_disk_begin(MemDisk *disk) {
  g_assert(disk->undo == NULL);
  disk->undo = g_ptr_array_new_with_free_func(undo_free);
}

static void make_stable(MemDisk *disk) {
  if (disk->older == NULL) {
    g_ptr_array_set_size(disk->commits, 0);
    return;
  }
  for (guint i = 0; i < disk->commits->len; i++)
    g_ptr_array_add(disk->older, g_ptr_array_ref(disk->commits->pdata[i]));
  g_ptr_array_set_size(disk->commits, 0);
}

void mem_disk_commit(MemDisk *disk, gboolean durable) {
  g_assert(disk->undo != NULL);
  g_ptr_array_add(disk->commits, g_steal_pointer(&disk->undo));
  if (durable)
    make_stable(disk);
}

void mem_disk_rollback(MemDisk *disk) {
  if (disk->undo == NULL)
    return;
  undo_all(disk, disk->undo);
  g_clear_pointer(&disk->undo, g_ptr_array_unref);
}

void mem_disk_lose_power(MemDisk *disk, guint keep) {
  g_assert(!disk->open && disk->undo == NULL);
  for (guint i = disk->commits->len; i-- > keep;)
    undo_all(disk, g_ptr_array_index(disk->commits, i));
  g_ptr_array_set_size(disk->commits, (gint)MIN(keep, disk->commits->len));
  make_stable(disk); /* The commits that survived the power failure are on stable storage. */
}

gboolean mem_disk_keep_copy(MemDisk *disk) {
  g_assert(disk->undo == NULL);
  if (disk->commits->len > 0)
    return FALSE;
  g_clear_pointer(&disk->older, g_ptr_array_unref);
  disk->older = g_ptr_array_new_with_free_func((GDestroyNotify)g_ptr_array_unref);
  return TRUE;
}

static void undo_commits(MemDisk *disk, GPtrArray *commits) {
  for (guint i = commits->len; i-- > 0;)
    undo_all(disk, g_ptr_array_index(commits, i));
  g_ptr_array_set_size(commits, 0);
}

gboolean mem_disk_restore_copy(MemDisk *disk) {
  g_assert(!disk->open && disk->undo == NULL);
  if (disk->older == NULL)
    return FALSE;
  undo_commits(disk, disk->commits);
  undo_commits(disk, disk->older);
  g_clear_pointer(&disk->older, g_ptr_array_unref);
  return TRUE;
}

/* Empties the disk and returns a new disk with its previous contents. */
static MemDisk *take_contents(MemDisk *disk) {
  g_assert(!disk->open && disk->undo == NULL);
  MemDisk *other = mem_disk_new(disk->meta.node), old = *disk;
  *disk = *other;
  *other = old;
  return other;
}

void mem_disk_erase(MemDisk *disk) {
  mem_disk_free(take_contents(disk));
}

void mem_disk_quarantine(MemDisk *disk, const QfsNodeMeta *meta) {
  g_clear_pointer(&disk->quarantined, mem_disk_free);
  MemDisk *contents = take_contents(disk);
  disk->quarantined = contents;
  if (meta != NULL) {
    disk->meta = *meta;
    disk->meta.mark = disk->meta.durable_mark = 0;
  }
}

guint mem_disk_volatile_commits(const MemDisk *disk) {
  return disk->commits->len;
}

/* ---- corruption ---- */

/* `head` is NULL if only the name and the sequence number of the row are still known. */
static void set_placeholder(MemDisk *disk, MemRow *row, const QfsRecord *head) {
  g_tree_insert(disk->special_rows, row, row);
  qfs_record_unref(row->placeholder);
  row->placeholder = qfs_record_new_placeholder(row->record->key, row->record->seq, head);
}

void mem_disk_corrupt_row(MemDisk *disk, const char *key) {
  MemRow *row = find_row(disk, key);
  set_placeholder(disk, row, row->record);
}

void mem_disk_corrupt_page(MemDisk *disk, const char *key) {
  MemRow *row = find_row(disk, key);
  set_placeholder(disk, row, NULL);
  if (row->record->kind == QFS_KIND_TOMBSTONE) /* An index lists the tombstones. */
    row->placeholder->kind = QFS_KIND_TOMBSTONE;
  row->is_on_corrupt_page = TRUE;
}

/* Returns the static marker that replaces the data of a corrupted chunk. It is recognised by its
 * address, so it cannot be confused with real data. */
static GBytes *corrupt(void) {
  static GBytes *bytes;
  if (bytes == NULL)
    bytes = g_bytes_new_static("rotten", 6);
  return bytes;
}

/* Returns the marker for the data of a chunk on a corrupt page. */
static GBytes *unreadable(void) {
  static GBytes *bytes;
  if (bytes == NULL)
    bytes = g_bytes_new_static("unreadable", 10);
  return bytes;
}

void mem_disk_corrupt_chunk(MemDisk *disk, const QfsChunk *id) {
  QfsChunk *chunk = g_tree_lookup(disk->chunks, id);
  qfs_set_bytes(&chunk->data, g_bytes_ref(corrupt()));
}

void mem_disk_corrupt_chunk_page(MemDisk *disk, const QfsChunk *id) {
  QfsChunk *chunk = g_tree_lookup(disk->chunks, id);
  qfs_set_bytes(&chunk->data, g_bytes_ref(unreadable()));
}

/* Like the marker for corrupt data, the marker for a lost chunk is recognised by its address. */
GBytes *mem_chunk_lost(void) {
  static GBytes *bytes;
  if (bytes == NULL)
    bytes = g_bytes_new_static("lost", 4);
  return bytes;
}

gboolean mem_chunk_is_bad(const QfsChunk *chunk) {
  return chunk->data == corrupt() || chunk->data == mem_chunk_lost() || chunk->data == unreadable();
}

gboolean mem_chunk_is_on_corrupt_page(const QfsChunk *chunk) {
  return chunk->data == unreadable();
}

void mem_disk_lose_index_entry(MemDisk *disk, const char *key) {
  find_row(disk, key)->is_unindexed = disk->has_corrupt_index = TRUE;
}

void mem_disk_lose_write(MemDisk *disk, const char *key, const QfsRecord *older) {
  mem_disk_begin(disk);
  if (find_row(disk, key) == NULL && older != NULL)
    mem_disk_set_row(disk, key, older);
  mem_disk_commit(disk, TRUE);
  if (find_row(disk, key) == NULL)
    return;
  mem_disk_corrupt_page(disk, key);
  disk->lacks_names = TRUE;
}

void mem_disk_lose_chunk(MemDisk *disk, const QfsChunk *id) {
  make_stable(disk);
  mem_disk_corrupt_chunk_page(disk, id);
  disk->lacks_names = TRUE;
}

void mem_disk_lose_intent(MemDisk *disk, guint64 id) {
  mem_disk_begin(disk);
  mem_disk_set_intent(disk, id, NULL);
  mem_disk_commit(disk, TRUE);
  disk->lacks_intent = disk->has_corrupt_index = TRUE;
}

static void store_placeholder(MemDisk *disk, const char *key, guint64 seq) {
  g_autoptr(QfsRecord) placeholder = qfs_record_new_placeholder(key, seq, NULL);
  mem_disk_set_row(disk, key, placeholder);
}

static void remove_rows_on_corrupt_pages(MemDisk *disk) {
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL;) {
    const MemRow *row = g_tree_node_value(n);
    g_autofree char *key = g_strdup(row->record->key);
    if (row->is_on_corrupt_page)
      mem_disk_set_row(disk, key, NULL);
    n = mem_disk_rows_after(disk, key);
  }
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL;) {
    const QfsChunk chunk = *(const QfsChunk *)g_tree_node_value(n);
    if (mem_chunk_is_on_corrupt_page(&chunk))
      mem_disk_unset_chunk(disk, &chunk);
    n = g_tree_upper_bound(disk->chunks, &chunk);
  }
}

/* Follows add_rows_of_peer in storage/sqlite/salvage/salvage_census.c. `added` is the set of the keys so far. */
static void add_names(MemDisk *disk, const MemDisk *peer, const QfsView *view, GHashTable *added) {
  const guint node = peer->meta.node;
  const gboolean is_below_write_quorum =
      qfs_node_set_count(view->in_sync) < qfs_write_quorum(view->replicas);
  const guint64 valid_up_to = qfs_node_set_has(view->in_sync, node) || is_below_write_quorum
                                  ? G_MAXUINT64
                                  : view->left_mark[node - 1] & ~QFS_MARK_INCOMPLETE;
  for (GTreeNode *n = g_tree_node_first(peer->rows); n != NULL; n = g_tree_node_next(n)) {
    const QfsRecord *record = ((const MemRow *)g_tree_node_value(n))->record;
    const MemRow *own = find_row(disk, record->key);
    const guint64 seq =
        record->seq > valid_up_to && record->seq < view->discard_below ? 0 : record->seq;
    if (!qfs_placement_is_replica(&disk->meta, qfs_key_hash(record->key), record->seq))
      continue;
    if (own == NULL)
      g_hash_table_add(added, record->key);
    if (own == NULL || (own->record->seq < seq &&
                        (seq <= disk->meta.mark || g_hash_table_contains(added, record->key))))
      store_placeholder(disk, record->key, seq);
  }
  for (GTreeNode *n = g_tree_node_first(peer->chunks); n != NULL; n = g_tree_node_next(n)) {
    QfsChunk chunk = *(const QfsChunk *)g_tree_node_value(n);
    chunk.data = unreadable();
    if (g_tree_lookup(disk->chunks, &chunk) == NULL &&
        qfs_placement_is_replica(&disk->meta, chunk.object.placement, chunk.seq))
      mem_disk_set_chunk(disk, &chunk);
  }
}

/* Returns TRUE if the disk has lost a chunk, and has a recent record that none of `nodes` has. */
static gboolean may_lack_recent_chunks(const MemDisk *disk, MemDisk *const *peers,
                                       QfsNodeSet nodes) {
  gboolean lacks_chunk = FALSE;
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL; n = g_tree_node_next(n))
    lacks_chunk |= mem_chunk_is_on_corrupt_page(g_tree_node_value(n));
  for (GTreeNode *n = mem_disk_rows_after_seq(disk, disk->meta.durable_mark, NULL);
       lacks_chunk && n != NULL; n = g_tree_node_next(n)) {
    const QfsRecord *record = ((const MemRow *)g_tree_node_value(n))->record;
    gboolean is_elsewhere = FALSE;
    for (guint i = 1; i <= QFS_NODES_MAX; i++) {
      const MemRow *row = qfs_node_set_has(nodes, i) ? find_row(peers[i], record->key) : NULL;
      is_elsewhere |= row != NULL && row->record->seq >= record->seq;
    }
    if (!is_elsewhere)
      return TRUE;
  }
  return FALSE;
}

QfsNodeSet mem_disk_find_names(MemDisk *disk, MemDisk *const *peers, QfsNodeSet evicted) {
  const QfsNodeSet own = QFS_NODE_BIT(disk->meta.node);
  QfsView view = disk->meta.view;
  QfsNodeSet found = 0, needed = 0;
  if (!disk->lacks_names)
    return 0;
  for (guint i = 1; i <= QFS_NODES_MAX; i++)
    if (peers[i] != NULL && peers[i]->meta.has_view && !qfs_node_set_has(evicted | own, i)) {
      found |= QFS_NODE_BIT(i);
      if (peers[i]->meta.view.epoch > view.epoch)
        view = peers[i]->meta.view;
    }
  for (guint i = 1; i <= QFS_NODES_MAX; i++)
    if (qfs_node_set_has(view.in_sync, i) ||
        (qfs_node_set_has(view.base, i) && view.left_mark[i - 1] < QFS_MARK_FILLING(0)))
      needed |= QFS_NODE_BIT(i) & ~evicted;
  const gboolean is_needed = (evicted & own) == 0 && qfs_view_relies_on(&view, disk->meta.node);
  /* A durable row is on a write quorum, and on every in-sync node up to the number of replicas. It
   * may be lost if that many nodes cannot be consulted. */
  const guint durable_copies =
      CLAMP(qfs_node_set_count(view.in_sync), qfs_write_quorum(view.replicas), view.replicas);
  const guint unconsulted = qfs_node_set_count((view.base | view.in_sync) & ~(needed & found));
  const gboolean may_have_lost = is_needed && unconsulted >= durable_copies;
  if (is_needed && view.replicas > 1 && (needed & ~found & ~own) != 0 &&
      (may_have_lost || qfs_view_may_have_recent_writes(&view, disk->meta.node)))
    return needed & ~found & ~own;
  disk->is_unsalvageable |= !may_have_lost && may_lack_recent_chunks(disk, peers, needed & found);
  g_autoptr(GHashTable) added = g_hash_table_new(g_str_hash, g_str_equal);
  mem_disk_begin(disk);
  remove_rows_on_corrupt_pages(disk);
  for (guint i = 1; i <= QFS_NODES_MAX; i++)
    if (qfs_node_set_has(needed & found, i))
      add_names(disk, peers[i], &view, added);
  if (may_have_lost)
    store_placeholder(disk, QFS_POSSIBLE_LOSS_KEY, 0);
  mem_disk_commit(disk, TRUE);
  disk->lacks_names = FALSE;
  return 0;
}

guint mem_disk_corrupt_pages(const MemDisk *disk) {
  guint pages = disk->has_corrupt_index ? 1 : 0;
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n))
    pages += ((const MemRow *)g_tree_node_value(n))->is_on_corrupt_page;
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL; n = g_tree_node_next(n))
    pages += mem_chunk_is_on_corrupt_page(g_tree_node_value(n));
  return pages;
}

gboolean mem_disk_salvage(MemDisk *disk) {
  g_assert(!disk->open && disk->undo == NULL && !disk->lacks_names);
  if (disk->is_unsalvageable || disk->lacks_intent)
    return FALSE;
  for (GTreeNode *n = g_tree_node_first(disk->intents); n != NULL; n = g_tree_node_next(n))
    if (((const MemIntent *)g_tree_node_value(n))->is_corrupt)
      return FALSE;
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n)) {
    MemRow *row = g_tree_node_value(n);
    row->is_on_corrupt_page = row->is_unindexed = FALSE;
  }
  for (GTreeNode *n = g_tree_node_first(disk->chunks); n != NULL; n = g_tree_node_next(n)) {
    QfsChunk *chunk = g_tree_node_value(n);
    if (!mem_chunk_is_on_corrupt_page(chunk))
      continue;
    /* The salvage cannot tell whether the row was a patch, and assumes that it was. */
    qfs_set_bytes(&chunk->data, g_bytes_ref(mem_chunk_lost()));
    chunk->is_patch = TRUE;
    chunk->offset = 0;
  }
  disk->has_corrupt_index = FALSE;
  make_stable(disk);
  return TRUE;
}

/* ---- lookups ---- */

const MemRow *mem_disk_row(const MemDisk *disk, const char *key) {
  return find_row(disk, key);
}

const MemIntent *mem_disk_intent(const MemDisk *disk, guint64 id) {
  MemIntent probe = {.id = id};
  return g_tree_lookup(disk->intents, &probe);
}

const QfsRecord *mem_disk_durable_record(const MemDisk *disk, const char *key) {
  for (guint i = 0; i < disk->commits->len; i++) {
    const GPtrArray *commit = g_ptr_array_index(disk->commits, i);
    for (guint j = 0; j < commit->len; j++) {
      const Undo *undo = g_ptr_array_index(commit, j);
      if (undo->kind == UNDO_ROW && strcmp(undo->key, key) == 0)
        return undo->row != NULL ? undo->row->record : NULL;
    }
  }
  const MemRow *row = find_row(disk, key);
  return row != NULL ? row->record : NULL;
}

static gboolean is_up_to(const QfsChunk *row, const QfsChunk *limit) {
  return qfs_object_equal(row->object, limit->object) && row->index == limit->index &&
         row->version <= limit->version;
}

const QfsChunk *mem_disk_chunk_up_to(const MemDisk *disk, const QfsChunk *limit, gboolean durable) {
  /* The oldest undo entry of a row has its durable state. */
  g_autoptr(GHashTable) undone = g_hash_table_new(g_int64_hash, g_int64_equal);
  const QfsChunk *newest = NULL;
  for (guint i = 0; durable && i < disk->commits->len; i++) {
    const GPtrArray *commit = g_ptr_array_index(disk->commits, i);
    for (guint j = 0; j < commit->len; j++) {
      Undo *undo = g_ptr_array_index(commit, j);
      if (undo->kind == UNDO_CHUNK && is_up_to(&undo->chunk, limit) &&
          g_hash_table_add(undone, &undo->chunk.version) && undo->old_chunk != NULL &&
          (newest == NULL || undo->chunk.version > newest->version))
        newest = undo->old_chunk;
    }
  }
  const QfsChunk first = {.object = limit->object, .index = limit->index};
  for (GTreeNode *at = g_tree_lower_bound(disk->chunks, &first);
       at != NULL && is_up_to(g_tree_node_value(at), limit); at = g_tree_node_next(at)) {
    const QfsChunk *row = g_tree_node_value(at);
    if (!g_hash_table_contains(undone, &row->version) &&
        (newest == NULL || row->version > newest->version))
      newest = row;
  }
  return newest;
}

GTreeNode *mem_disk_rows_after(const MemDisk *disk, const char *key) {
  QfsRecord probe_record = {.key = (char *)key};
  MemRow probe = {.record = &probe_record};
  return g_tree_upper_bound(disk->rows, &probe);
}

GTreeNode *mem_disk_rows_after_seq(const MemDisk *disk, guint64 seq, const char *key) {
  if (key == NULL && seq == 0)
    return g_tree_node_first(disk->rows_by_seq);
  if (key == NULL)
    return mem_disk_rows_after_seq(disk, seq, "\xff");
  QfsRecord probe_record = {.key = (char *)key, .seq = seq};
  MemRow probe = {.record = &probe_record};
  return g_tree_upper_bound(disk->rows_by_seq, &probe);
}
