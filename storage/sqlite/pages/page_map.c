/* page_map.c - keeps, loads and saves the checksums of a database's pages; see page_map.h. */
#include "storage/sqlite/pages/page_map.h"

#include "storage/os/side_file.h"
#include "storage/record/checksum.h"
#include "storage/record/hash.h"
#include "storage/replica.h"

#include <pthread.h>
#include <string.h>

#define SUFFIX "-pages"
#define COVERED_AT 8
#define FILE_ID_AT 16
#define COUNT_AT 20
#define HEADER_BYTES 24
#define ENTRY_BYTES 4
#define BLOCK_BYTES 4096
#define READ_BYTES 65536
/* The map covers the first TiB of a database. */
#define ENTRIES_MAX (1u << 28)

struct QfsPageMap {
  char *database;       /* The key in `shared_maps`, or NULL. */
  guint refs;           /* Protected by shared_lock. */
  gint has_writer;      /* Atomic. */
  pthread_mutex_t lock; /* The writer holds it to change `bytes`, and other threads to read them. */
  GArray *bytes;        /* The content of the file. */
  GArray *is_saved;     /* One byte for each block of `bytes`. */
  gboolean is_loaded;   /* The entries stem from the saved map. */
  gboolean awaits_commit; /* The database has not stored the number in `commits` yet. */
  guint32 file_id;
  QfsCommitRange commits;
  char *path;         /* The file, or NULL unless the map has been started. */
  sqlite3_file *file; /* NULL until the first save. */
};

static pthread_mutex_t shared_lock = PTHREAD_MUTEX_INITIALIZER;
static GHashTable *shared_maps;

static gsize end_of_entries(guint32 count) {
  return HEADER_BYTES + (gsize)count * ENTRY_BYTES;
}

static guint8 *bytes_of(const QfsPageMap *map) {
  return (guint8 *)map->bytes->data;
}

/* New bytes are zeros. */
static void resize_locked(QfsPageMap *map, gsize len) {
  if (len > map->bytes->len) /* The file may still have dropped entries in the last block. */
    g_array_set_size(map->is_saved, map->bytes->len / BLOCK_BYTES);
  g_array_set_size(map->bytes, (guint)len);
  g_array_set_size(map->is_saved, (guint)((len + BLOCK_BYTES - 1) / BLOCK_BYTES));
}

QfsPageMap *qfs_page_map_get(const char *path) {
  g_autofree char *database = path != NULL ? qfs_plain_file_key(path) : NULL;
  pthread_mutex_lock(&shared_lock);
  if (shared_maps == NULL)
    shared_maps = g_hash_table_new(qfs_str_hash, g_str_equal);
  QfsPageMap *map = database != NULL ? g_hash_table_lookup(shared_maps, database) : NULL;
  if (map == NULL) {
    map = g_new0(QfsPageMap, 1);
    pthread_mutex_init(&map->lock, NULL);
    map->bytes = g_array_new(FALSE, TRUE, 1);
    map->is_saved = g_array_new(FALSE, TRUE, 1);
    map->database = g_steal_pointer(&database);
    if (map->database != NULL)
      g_hash_table_insert(shared_maps, map->database, map);
  }
  map->refs++;
  pthread_mutex_unlock(&shared_lock);
  return map;
}

void qfs_page_map_release(QfsPageMap *map) {
  if (map == NULL)
    return;
  pthread_mutex_lock(&shared_lock);
  const gboolean is_last = --map->refs == 0;
  if (is_last && map->database != NULL)
    g_hash_table_remove(shared_maps, map->database);
  pthread_mutex_unlock(&shared_lock);
  if (!is_last)
    return;
  g_assert(map->path == NULL);
  g_array_unref(map->bytes);
  g_array_unref(map->is_saved);
  pthread_mutex_destroy(&map->lock);
  g_free(map->database);
  g_free(map);
}

QfsPageMap *qfs_page_map_claim(const char *path) {
  g_autoptr(QfsPageMap) map = qfs_page_map_get(path);
  return g_atomic_int_compare_and_exchange(&map->has_writer, FALSE, TRUE) ? g_steal_pointer(&map)
                                                                          : NULL;
}

/* ---- The file ---- */

/* Returns the newly allocated content of the file if it is valid, and otherwise NULL. */
static guint8 *read_file(sqlite3_file *file, guint32 file_id) {
  guint8 header[HEADER_BYTES];
  if (file->pMethods->xRead(file, header, sizeof header, 0) != SQLITE_OK ||
      qfs_get_u32(header + FILE_ID_AT) != file_id || qfs_get_u32(header + COUNT_AT) > ENTRIES_MAX)
    return NULL;
  const gsize len = end_of_entries(qfs_get_u32(header + COUNT_AT));
  g_autofree guint8 *bytes = g_try_malloc(len);
  for (gsize at = 0; at < len; at += READ_BYTES)
    if (bytes == NULL || file->pMethods->xRead(file, bytes + at, (int)MIN(len - at, READ_BYTES),
                                               (sqlite3_int64)at) != SQLITE_OK)
      return NULL;
  return qfs_get_u64(header) == qfs_digest(bytes + COVERED_AT, len - COVERED_AT)
             ? g_steal_pointer(&bytes)
             : NULL;
}

gboolean qfs_page_map_load(QfsPageMap *map, const char *path, guint32 file_id) {
  g_autofree char *name = g_strconcat(path, SUFFIX, NULL);
  sqlite3_file *file = qfs_side_file_may_exist(name) ? qfs_side_file_open(name, FALSE) : NULL;
  g_autofree guint8 *bytes = file != NULL ? read_file(file, file_id) : NULL;
  qfs_side_file_close(file);
  qfs_page_map_clear(map);
  if (bytes == NULL)
    return FALSE;
  /* No block counts as saved, because it may have reached only the kernel's cache before a crash. */
  pthread_mutex_lock(&map->lock);
  resize_locked(map, end_of_entries(qfs_get_u32(bytes + COUNT_AT)));
  memcpy(bytes_of(map), bytes, map->bytes->len);
  pthread_mutex_unlock(&map->lock);
  map->file_id = file_id;
  map->commits.covered = qfs_get_u64(bytes + COVERED_AT);
  return map->is_loaded = TRUE;
}

static void save(QfsPageMap *map) {
  guint8 *bytes = bytes_of(map);
  const gsize len = map->bytes->len;
  qfs_put_u64(bytes + COVERED_AT, map->commits.covered);
  qfs_put_u32(bytes + FILE_ID_AT, map->file_id);
  qfs_put_u32(bytes + COUNT_AT, (guint32)((len - HEADER_BYTES) / ENTRY_BYTES));
  qfs_put_u64(bytes, qfs_digest(bytes + COVERED_AT, len - COVERED_AT));
  if (map->file == NULL)
    map->file = qfs_side_file_open(map->path, TRUE);
  gboolean ok = map->file != NULL;
  for (gsize at = 0; ok && at < len; at += BLOCK_BYTES)
    if (at == 0 || !map->is_saved->data[at / BLOCK_BYTES]) {
      /* Whole blocks keep the size of the file constant, which makes the sync cheaper. */
      guint8 block[BLOCK_BYTES] = {0};
      memcpy(block, bytes + at, MIN(len - at, sizeof block));
      ok = qfs_side_file_write(map->file, block, sizeof block, at);
    }
  if (ok && qfs_sqlite_replica_syncs())
    ok = qfs_side_file_sync(map->file, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY) == SQLITE_OK;
  memset(map->is_saved->data, ok, map->is_saved->len);
}

gboolean qfs_page_map_is_in(const QfsPageMap *map, QfsCommitRange range) {
  return map->is_loaded && range.covered <= map->commits.covered &&
         map->commits.covered <= range.last;
}

guint64 qfs_page_map_covered(const QfsPageMap *map) {
  return map->commits.covered;
}

void qfs_page_map_clear(QfsPageMap *map) {
  pthread_mutex_lock(&map->lock);
  resize_locked(map, 0);
  pthread_mutex_unlock(&map->lock);
  map->is_loaded = FALSE;
}

void qfs_page_map_start(QfsPageMap *map, const char *path, guint64 last_commit) {
  g_assert(map->path == NULL);
  map->path = g_strconcat(path, SUFFIX, NULL);
  map->commits.last = MAX(map->commits.covered, last_commit);
  map->awaits_commit = !map->is_loaded;
  if (!map->is_loaded)
    map->commits.covered = ++map->commits.last;
}

void qfs_page_map_stop(QfsPageMap *map) {
  /* If another connection keeps the WAL index alive, the next writer does not copy those pages again. */
  if (map->path != NULL && map->bytes->len > 0 && map->commits.covered < map->commits.last)
    save(map);
  g_clear_pointer(&map->file, qfs_side_file_close);
  g_clear_pointer(&map->path, g_free);
  qfs_page_map_clear(map);
  g_atomic_int_set(&map->has_writer, FALSE);
}

/* ---- Pages and commits ---- */

gboolean qfs_page_map_accepts(QfsPageMap *map, const guint8 *page) {
  if (map == NULL)
    return TRUE;
  const gsize at = end_of_entries(qfs_page_number(page) - 1);
  pthread_mutex_lock(&map->lock);
  const guint32 entry = at < map->bytes->len ? qfs_get_u32(bytes_of(map) + at) : 0;
  pthread_mutex_unlock(&map->lock);
  return entry == 0 || entry == qfs_get_u32(page + QFS_PAGE_BYTES - ENTRY_BYTES);
}

void qfs_page_map_set(QfsPageMap *map, const guint8 *page) {
  const guint32 index = qfs_page_number(page) - 1;
  if (index >= ENTRIES_MAX)
    return;
  const gsize at = end_of_entries(index);
  pthread_mutex_lock(&map->lock);
  if (at >= map->bytes->len)
    resize_locked(map, at + ENTRY_BYTES);
  memcpy(bytes_of(map) + at, page + QFS_PAGE_BYTES - ENTRY_BYTES, ENTRY_BYTES);
  pthread_mutex_unlock(&map->lock);
  map->is_saved->data[at / BLOCK_BYTES] = FALSE;
  map->file_id = qfs_page_file_id(page);
}

QfsCommitRange qfs_page_map_next_commit(const QfsPageMap *map) {
  return (QfsCommitRange){map->commits.covered, map->commits.last + 1};
}

void qfs_page_map_note_commit(QfsPageMap *map) {
  map->commits.last++;
  map->awaits_commit = FALSE;
}

void qfs_page_map_note_checkpoint(QfsPageMap *map, guint32 n_pages) {
  if (map->path == NULL || map->awaits_commit)
    return;
  pthread_mutex_lock(&map->lock);
  resize_locked(map, end_of_entries(MIN(n_pages, ENTRIES_MAX)));
  pthread_mutex_unlock(&map->lock);
  map->commits.covered = map->commits.last;
  save(map);
}
