/* record_cache.c - the newest acknowledged versions of keys that were used lately, as a base for
 * writes.
 *
 * A write builds on the version before it; programs write the same keys again and again, and all
 * names of a directory ask for its record. An entry is a direct read that may have taken long: it
 * counts like one (C3), while the key's counter and the epoch are what they were when it was made,
 * and where a direct read would be possible now. Only versions that exist: whether a tombstone is
 * still there is the nodes' to say. Gets do not use it: they are to find rows that have gone bad.
 *
 * The kernel looks a name up before it creates it. So the last keys without a row are kept, too,
 * apart from the versions: a search for a program or a header would push those out.
 */
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

#include <string.h>

typedef struct {
  QfsRecord *record;
  guint64 counter, epoch;
  gsize size;
  GList link; /* in c->record_cache.order, the one used last at its head */
} Cached;

static void cached_free(gpointer data) {
  Cached *recent = data;
  qfs_record_unref(recent->record);
  g_slice_free(Cached, recent);
}

void qfs_record_cache_init(QfsCoordinator *c) {
  c->record_cache.by_key = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, cached_free);
  g_queue_init(&c->record_cache.order);
}

void qfs_record_cache_clear(QfsCoordinator *c) {
  g_clear_pointer(&c->record_cache.by_key, g_hash_table_unref);
  for (guint i = 0; i < QFS_ABSENCES; i++)
    g_clear_pointer(&c->record_cache.absent[i].key, g_ref_string_release);
}

static gboolean is_current(QfsCoordinator *c, guint64 hash, guint64 counter, guint64 epoch) {
  return epoch == c->view.epoch &&
         (counter == qfs_key_counter(c, hash) || BROKEN(recent_kept_too_long));
}

gboolean qfs_record_cache_is_absent(QfsCoordinator *c, const char *key, guint64 hash) {
  const QfsAbsence *absence = &c->record_cache.absent[hash % QFS_ABSENCES];
  return absence->key != NULL && strcmp(absence->key, key) == 0 &&
         (is_current(c, hash, absence->counter, absence->epoch) || BROKEN(absence_kept_too_long));
}

void qfs_record_cache_note_absent(QfsCoordinator *c, GRefString *key, guint64 hash,
                                  guint64 counter) {
  QfsAbsence *absence = &c->record_cache.absent[hash % QFS_ABSENCES];
  if (c->config.record_cache_bytes == 0)
    return;
  g_clear_pointer(&absence->key, g_ref_string_release);
  *absence = (QfsAbsence){g_ref_string_acquire(key), counter, c->view.epoch};
}

static void drop(QfsCoordinator *c, Cached *recent) {
  c->record_cache.bytes -= recent->size;
  g_queue_unlink(&c->record_cache.order, &recent->link);
  g_hash_table_remove(c->record_cache.by_key, recent->record->key);
}

QfsRecord *qfs_record_cache_find(QfsCoordinator *c, const char *key, guint64 hash) {
  Cached *recent = g_hash_table_lookup(c->record_cache.by_key, key);
  if (recent == NULL)
    return NULL;
  if (!is_current(c, hash, recent->counter, recent->epoch)) {
    drop(c, recent);
    return NULL;
  }
  g_queue_unlink(&c->record_cache.order, &recent->link);
  g_queue_push_head_link(&c->record_cache.order, &recent->link);
  return recent->record;
}

static gsize size_of(const QfsRecord *record) {
  return sizeof(Cached) + sizeof *record + strlen(record->key) + g_bytes_get_size(record->tail) +
         g_bytes_get_size(record->xattrs) + g_bytes_get_size(record->spans);
}

void qfs_record_cache_note(QfsCoordinator *c, QfsRecord *record, guint64 hash) {
  gsize size = qfs_record_exists(record) && !qfs_key_is_past(record->key) ? size_of(record) : 0;
  if (size == 0 || size > c->config.record_cache_bytes / 16)
    return;
  Cached *recent = g_hash_table_lookup(c->record_cache.by_key, record->key);
  if (recent != NULL)
    drop(c, recent);
  recent = g_slice_new0(Cached);
  recent->record = qfs_record_ref(record);
  recent->counter = qfs_key_counter(c, hash);
  recent->epoch = c->view.epoch;
  recent->size = size;
  recent->link.data = recent;
  g_hash_table_insert(c->record_cache.by_key, record->key, recent);
  g_queue_push_head_link(&c->record_cache.order, &recent->link);
  c->record_cache.bytes += size;
  while (c->record_cache.bytes > c->config.record_cache_bytes)
    drop(c, g_queue_peek_tail(&c->record_cache.order));
}
