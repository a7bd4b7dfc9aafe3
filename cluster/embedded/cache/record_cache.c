/* record_cache.c - caches the newest acknowledged versions of recently used keys.
 *
 * The cache serves gets and the versions that writes build on. Each hit saves reading two replicas.
 * It shares its memory limit with the cached directories (directory_cache.h).
 *
 * An entry is valid until its key or the in-sync set changes, and is used only when a direct read
 * would be possible. Tombstones are not cached, because only the nodes know whether a tombstone has been
 * collected. While a record is cached, only a scrub finds corruption in its rows.
 *
 * The kernel looks up a name before it creates it, so recent keys without a row are cached too.
 * They have a separate table, because a search for a program or a header file would otherwise
 * push the versions out of the cache.
 */
#include "cluster/embedded/cache/record_cache.h"
#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/view.h"
#include "storage/record/hash.h"

#include <string.h>

typedef struct {
  QfsRecord *record;
  guint64 epoch;
  gsize size;
  GList link; /* Link in the LRU list c->record_cache->order, most recently used first. */
} Cached;

static void cached_free(gpointer data) {
  Cached *recent = data;
  qfs_record_unref(recent->record);
  g_slice_free(Cached, recent);
}

void qfs_record_cache_init(QfsCoordinator *c) {
  c->record_cache->by_key = g_hash_table_new_full(qfs_str_hash, g_str_equal, NULL, cached_free);
  g_queue_init(&c->record_cache->order);
}

void qfs_record_cache_clear(QfsCoordinator *c) {
  g_clear_pointer(&c->record_cache->by_key, g_hash_table_unref);
  for (guint i = 0; i < QFS_ABSENCES; i++)
    g_clear_pointer(&c->record_cache->absent[i].key, g_ref_string_release);
}

gboolean qfs_record_cache_is_absent(QfsCoordinator *c, const char *key, guint64 hash) {
  const QfsAbsence *absence = &c->record_cache->absent[hash % QFS_ABSENCES];
  return absence->key != NULL && strcmp(absence->key, key) == 0 &&
         absence->epoch == c->view_state->members_epoch &&
         absence->counter == qfs_record_cache_counter(c, hash);
}

void qfs_record_cache_note_absent(QfsCoordinator *c, GRefString *key, guint64 hash,
                                  guint64 counter) {
  QfsAbsence *absence = &c->record_cache->absent[hash % QFS_ABSENCES];
  if (c->config.record_cache_bytes == 0)
    return;
  g_clear_pointer(&absence->key, g_ref_string_release);
  *absence = (QfsAbsence){g_ref_string_acquire(key), counter, c->view_state->members_epoch};
}

static void drop(QfsCoordinator *c, Cached *recent) {
  c->record_cache->bytes -= recent->size;
  g_queue_unlink(&c->record_cache->order, &recent->link);
  g_hash_table_remove(c->record_cache->by_key, recent->record->key);
}

void qfs_record_cache_forget(QfsCoordinator *c, const char *key) {
  Cached *recent = g_hash_table_lookup(c->record_cache->by_key, key);
  if (recent != NULL)
    drop(c, recent);
}

QfsRecord *qfs_record_cache_find(QfsCoordinator *c, const char *key) {
  Cached *recent = g_hash_table_lookup(c->record_cache->by_key, key);
  if (recent == NULL)
    return NULL;
  if (recent->epoch != c->view_state->members_epoch) {
    drop(c, recent);
    return NULL;
  }
  g_queue_unlink(&c->record_cache->order, &recent->link);
  g_queue_push_head_link(&c->record_cache->order, &recent->link);
  return recent->record;
}

const QfsRecord *qfs_record_cache_peek(const QfsCoordinator *c, const char *key) {
  const Cached *recent = g_hash_table_lookup(c->record_cache->by_key, key);
  return recent != NULL && recent->epoch == c->view_state->members_epoch ? recent->record : NULL;
}

gsize qfs_record_cache_cost(const QfsRecord *record) {
  return sizeof(Cached) + sizeof *record + strlen(record->key) + g_bytes_get_size(record->tail) +
         g_bytes_get_size(record->xattrs) + g_bytes_get_size(record->spans);
}

void qfs_record_cache_note(QfsCoordinator *c, QfsRecord *record) {
  gsize size = qfs_record_exists(record) && !qfs_key_is_history(record->key)
                   ? qfs_record_cache_cost(record)
                   : 0;
  if (size == 0 || size > c->config.record_cache_bytes / 16)
    return;
  qfs_record_cache_forget(c, record->key);
  Cached *recent = g_slice_new0(Cached);
  recent->record = qfs_record_ref(record);
  recent->epoch = c->view_state->members_epoch;
  recent->size = size;
  recent->link.data = recent;
  g_hash_table_insert(c->record_cache->by_key, record->key, recent);
  g_queue_push_head_link(&c->record_cache->order, &recent->link);
  c->record_cache->bytes += size;
  qfs_record_cache_trim(c);
}

void qfs_record_cache_trim(QfsCoordinator *c) {
  while (c->record_cache->bytes > 0 &&
         c->record_cache->bytes + c->directory_cache->bytes > c->config.record_cache_bytes)
    drop(c, g_queue_peek_tail(&c->record_cache->order));
}

guint64 qfs_record_cache_counter(const QfsCoordinator *c, guint64 hash) {
  return c->record_cache->counters[qfs_int64_hash(&hash) % QFS_CHANGE_COUNTERS];
}

void qfs_record_cache_counter_bump(QfsCoordinator *c, guint64 hash) {
  c->record_cache->counters[qfs_int64_hash(&hash) % QFS_CHANGE_COUNTERS]++;
}
