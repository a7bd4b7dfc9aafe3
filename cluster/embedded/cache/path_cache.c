/* path_cache.c - see path_cache.h. */
#include "cluster/embedded/cache/path_cache.h"
#include "cluster/embedded/core/core.h"
#include "storage/record/hash.h"

/* Maximum number of entries in each table. A full table is cleared. */
#define ENTRIES_MAX 65536

/* The state in c->path_cache. */
typedef struct QfsPathCache {
  GHashTable *places;     /* Maps a directory's number to its key. */
  GHashTable *link_names; /* Maps the key of a file with hard links to the key of one link. */
} QfsPathCache;

void qfs_path_cache_init(QfsCoordinator *c) {
  c->path_cache = g_new0(QfsPathCache, 1);
  c->path_cache->places = g_hash_table_new_full(NULL, NULL, NULL, g_free);
  c->path_cache->link_names = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free);
}

void qfs_path_cache_clear(QfsCoordinator *c) {
  g_hash_table_unref(c->path_cache->places);
  g_hash_table_unref(c->path_cache->link_names);
}

static void insert(GHashTable *table, gpointer id, const char *key) {
  if (g_hash_table_size(table) >= ENTRIES_MAX)
    g_hash_table_remove_all(table);
  g_hash_table_insert(table, id, g_strdup(key));
}

static const char *place_of(guint64 number, gconstpointer places) {
  return g_hash_table_lookup((GHashTable *)places, GSIZE_TO_POINTER(number));
}

void qfs_path_cache_note_directory(QfsCoordinator *c, const QfsRecord *record) {
  if (record->kind != QFS_KIND_DIRECTORY || record->number == 0 || qfs_key_is_history(record->key))
    return;
  if (g_strcmp0(place_of(record->number, c->path_cache->places), record->key) != 0)
    insert(c->path_cache->places, GSIZE_TO_POINTER(record->number), record->key);
}

const char *qfs_path_cache_find_directory(const QfsCoordinator *c, guint64 number) {
  return place_of(number, c->path_cache->places);
}

void qfs_path_cache_forget_directory(QfsCoordinator *c, guint64 number) {
  g_hash_table_remove(c->path_cache->places, GSIZE_TO_POINTER(number));
}

void qfs_path_cache_note_link(QfsCoordinator *c, const char *file, const char *link) {
  insert(c->path_cache->link_names, g_strdup(file), link);
}

char *qfs_key_path(const QfsCoordinator *c, const char *key) {
  /* A message mentions a snapshot's record only if that record is corrupt, so use the name under
   * which a damaged snapshot appears. */
  if (qfs_snapshot_key_position(key) != 0) {
    g_autofree char *name = qfs_snapshot_damaged_name(qfs_snapshot_key_position(key));
    return g_strconcat(".quorumfs/snapshots/", name, NULL);
  }
  g_autofree char *original_key =
      qfs_key_is_history(key) ? qfs_history_key_original(key, NULL) : NULL;
  const char *name = g_hash_table_lookup(c->path_cache->link_names, key);
  if (name == NULL)
    name = original_key != NULL ? original_key : key;
  g_autofree char *path = qfs_key_to_path(name, place_of, c->path_cache->places);
  return g_strconcat(original_key != NULL ? "a historical version of " : "", path, NULL);
}
