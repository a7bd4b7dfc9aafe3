/* memtable.c - the in-memory table of buffered changes, and the process-wide registry through
 * which a replica's writer and readers share it. */
#include "storage/log/memtable.h"
#include "storage/os/plain_file.h"
#include "storage/record/expiry.h"
#include "storage/record/hash.h"

#include <pthread.h>
#include <string.h>

struct QfsMemtable {
  char *file; /* Identifies the database file, or NULL for a private memtable. Constant. */
  guint refs; /* Reference count. Protected by tables_lock. */
  pthread_mutex_t lock;
  /* Maps each key to its QfsRecord, which owns the key string. Protected by `lock`. */
  GHashTable *records;
  GTree *chunks;   /* Set of QfsLocatedChunk, sorted by qfs_chunk_order. Protected by `lock`. */
  GTree *intents;  /* Set of QfsIntent, sorted by id. Protected by `lock`. */
  gint size;       /* Total number of entries in `records`, `chunks` and `intents`. Atomic. */
  gint has_writer; /* TRUE while a writer has the replica open. Atomic. */
  guint writer_changes; /* Atomic. */
};

static pthread_mutex_t tables_lock = PTHREAD_MUTEX_INITIALIZER;
/* Maps each database file to its QfsMemtable. NULL until first use. Protected by tables_lock. */
static GHashTable *tables;

static gint order_chunks(gconstpointer a, gconstpointer b, gpointer data) {
  return qfs_chunk_order(&((const QfsLocatedChunk *)a)->chunk,
                         &((const QfsLocatedChunk *)b)->chunk);
}

static gint order_intents(gconstpointer a, gconstpointer b, gpointer data) {
  const guint64 x = ((const QfsIntent *)a)->id, y = ((const QfsIntent *)b)->id;
  return x < y ? -1 : x > y;
}

static QfsMemtable *table_new(const char *file) {
  QfsMemtable *table = g_new0(QfsMemtable, 1);
  table->file = g_strdup(file);
  pthread_mutex_init(&table->lock, NULL);
  table->records =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, NULL, (GDestroyNotify)qfs_record_unref);
  table->chunks = g_tree_new_full(order_chunks, NULL, g_free, NULL);
  table->intents = g_tree_new_full(order_intents, NULL, (GDestroyNotify)qfs_intent_free, NULL);
  return table;
}

QfsMemtable *qfs_memtable_get(const char *path) {
  g_autofree char *file = path != NULL ? qfs_plain_file_key(path) : NULL;
  pthread_mutex_lock(&tables_lock);
  if (tables == NULL)
    tables = g_hash_table_new(qfs_str_hash, g_str_equal);
  QfsMemtable *table = file != NULL ? g_hash_table_lookup(tables, file) : NULL;
  if (table == NULL) {
    table = table_new(file);
    if (file != NULL)
      g_hash_table_insert(tables, table->file, table);
  }
  table->refs++;
  pthread_mutex_unlock(&tables_lock);
  return table;
}

void qfs_memtable_release(QfsMemtable *table) {
  if (table == NULL)
    return;
  pthread_mutex_lock(&tables_lock);
  const gboolean last = --table->refs == 0;
  if (last && table->file != NULL)
    g_hash_table_remove(tables, table->file);
  pthread_mutex_unlock(&tables_lock);
  if (!last)
    return;
  g_hash_table_unref(table->records);
  g_tree_unref(table->chunks);
  g_tree_unref(table->intents);
  pthread_mutex_destroy(&table->lock);
  g_free(table->file);
  g_free(table);
}

void qfs_memtable_set_writer(QfsMemtable *table, gboolean has_writer) {
  g_atomic_int_set(&table->has_writer, has_writer);
  g_atomic_int_inc(&table->writer_changes);
  if (!has_writer)
    qfs_memtable_clear(table);
}

guint qfs_memtable_writer_changes(QfsMemtable *table) {
  return g_atomic_int_get(&table->writer_changes);
}

gboolean qfs_memtable_has_writer(QfsMemtable *table) {
  return g_atomic_int_get(&table->has_writer);
}

guint qfs_memtable_size(QfsMemtable *table) {
  return (guint)g_atomic_int_get(&table->size);
}

QfsRecord *qfs_memtable_find(QfsMemtable *table, const char *key) {
  if (qfs_memtable_size(table) == 0)
    return NULL;
  pthread_mutex_lock(&table->lock);
  const QfsRecord *record = g_hash_table_lookup(table->records, key);
  QfsRecord *found = record != NULL ? qfs_record_ref(record) : NULL;
  pthread_mutex_unlock(&table->lock);
  return found;
}

static void count_locked(QfsMemtable *table) {
  g_atomic_int_set(&table->size, (gint)g_hash_table_size(table->records) +
                                     g_tree_nnodes(table->chunks) + g_tree_nnodes(table->intents));
}

static void put_chunk_locked(QfsMemtable *table, const QfsLocatedChunk *located, GArray *replaced) {
  const QfsLocatedChunk *before = g_tree_lookup(table->chunks, located);
  if (before != NULL)
    g_array_append_vals(replaced, before, 1);
  QfsLocatedChunk *copy = g_memdup2(located, sizeof *located);
  g_tree_replace(table->chunks, copy, copy);
}

void qfs_memtable_put(QfsMemtable *table, const QfsChanges *changes, GArray *replaced) {
  pthread_mutex_lock(&table->lock);
  for (guint i = 0; i < changes->chunks->len; i++)
    put_chunk_locked(table, &g_array_index(changes->chunks, QfsLocatedChunk, i), replaced);
  for (guint i = 0; i < changes->records->len; i++) {
    QfsRecord *record = qfs_record_ref(changes->records->pdata[i]);
    g_hash_table_replace(table->records, record->key, record);
  }
  for (guint i = 0; i < changes->intents->len; i++) {
    const QfsIntent *intent = changes->intents->pdata[i];
    QfsIntent *copy = qfs_intent_new(intent->id, intent->records);
    g_tree_replace(table->intents, copy, copy);
  }
  count_locked(table);
  pthread_mutex_unlock(&table->lock);
}

void qfs_memtable_clear(QfsMemtable *table) {
  pthread_mutex_lock(&table->lock);
  g_hash_table_remove_all(table->records);
  g_tree_remove_all(table->chunks);
  g_tree_remove_all(table->intents);
  count_locked(table);
  pthread_mutex_unlock(&table->lock);
}

static gint order(gconstpointer a, gconstpointer b) {
  return qfs_key_order((*(QfsRecord *const *)a)->key, (*(QfsRecord *const *)b)->key);
}

/* Returns TRUE if the record is in directory `dir` and its name sorts after `after`. The prefix
 * is compared first, because that rejects most keys cheaply. */
static gboolean is_child(const QfsRecord *record, const char *dir, gsize dir_len,
                         const char *after) {
  gsize len;
  const char *name;
  if (strncmp(record->key, dir, dir_len) != 0)
    return FALSE;
  qfs_key_split(record->key, &len, &name);
  return len == dir_len && strcmp(name, after) > 0;
}

/* Appends to `out` the records in directory `dir` whose names sort after `after`, and sorts the
 * array by key. If `dir` is NULL, appends all records. */
static void collect(QfsMemtable *table, const char *dir, const char *after, GPtrArray *out) {
  GHashTableIter iter;
  gpointer value;
  const gsize dir_len = dir != NULL ? strlen(dir) : 0;
  const gboolean lists_deadlines = qfs_expiry_is_index(dir);
  if (qfs_memtable_size(table) == 0)
    return;
  pthread_mutex_lock(&table->lock);
  g_hash_table_iter_init(&iter, table->records);
  while (g_hash_table_iter_next(&iter, NULL, &value)) {
    g_autoptr(QfsRecord) entry = lists_deadlines ? qfs_expiry_entry(value) : NULL;
    const QfsRecord *record = entry != NULL ? entry : value;
    if (dir == NULL || is_child(record, dir, dir_len, after))
      g_ptr_array_add(out, qfs_record_ref(record));
  }
  pthread_mutex_unlock(&table->lock);
  g_ptr_array_sort(out, order);
}

GPtrArray *qfs_memtable_children(QfsMemtable *table, const char *dir, const char *after) {
  GPtrArray *out = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  collect(table, dir, after, out);
  return out;
}

/* ---- chunks ---- */

static const QfsLocatedChunk *at_node(GTreeNode *node, QfsObjectId object, guint64 index) {
  const QfsLocatedChunk *located = node != NULL ? g_tree_node_key(node) : NULL;
  return located != NULL && qfs_object_equal(located->chunk.object, object) &&
                 located->chunk.index == index
             ? located
             : NULL;
}

gboolean qfs_memtable_find_chunk(QfsMemtable *table, QfsObjectId object, guint64 index,
                                 guint64 max_version, QfsLocatedChunk *out, gboolean *out_newer) {
  const QfsLocatedChunk wanted = {
      .chunk = {.object = object, .index = index, .version = max_version}};
  *out_newer = FALSE;
  if (qfs_memtable_size(table) == 0)
    return FALSE;
  pthread_mutex_lock(&table->lock);
  GTreeNode *above = g_tree_upper_bound(table->chunks, &wanted);
  GTreeNode *below = above != NULL ? g_tree_node_previous(above) : g_tree_node_last(table->chunks);
  const QfsLocatedChunk *found = at_node(below, object, index);
  if (found != NULL)
    *out = *found;
  *out_newer = at_node(above, object, index) != NULL;
  pthread_mutex_unlock(&table->lock);
  return found != NULL;
}

static void collect_chunks(QfsMemtable *table, const QfsChunk *after, guint limit, GArray *out) {
  if (qfs_memtable_size(table) == 0)
    return;
  pthread_mutex_lock(&table->lock);
  GTreeNode *node = after != NULL
                        ? g_tree_upper_bound(table->chunks, &(QfsLocatedChunk){.chunk = *after})
                        : g_tree_node_first(table->chunks);
  for (; node != NULL && out->len < limit; node = g_tree_node_next(node))
    g_array_append_vals(out, g_tree_node_key(node), 1);
  pthread_mutex_unlock(&table->lock);
}

GArray *qfs_memtable_chunks(QfsMemtable *table, const QfsChunk *after, guint limit) {
  GArray *out = g_array_new(FALSE, FALSE, sizeof(QfsLocatedChunk));
  collect_chunks(table, after, limit, out);
  return out;
}

/* ---- copying the whole memtable ---- */

static void collect_intents(QfsMemtable *table, GPtrArray *out) {
  pthread_mutex_lock(&table->lock);
  for (GTreeNode *node = g_tree_node_first(table->intents); node != NULL;
       node = g_tree_node_next(node)) {
    const QfsIntent *intent = g_tree_node_key(node);
    g_ptr_array_add(out, qfs_intent_new(intent->id, intent->records));
  }
  pthread_mutex_unlock(&table->lock);
}

QfsChanges *qfs_memtable_all(QfsMemtable *table) {
  QfsChanges *all = qfs_changes_new();
  collect(table, NULL, NULL, all->records);
  collect_chunks(table, NULL, G_MAXUINT, all->chunks);
  collect_intents(table, all->intents);
  return all;
}
