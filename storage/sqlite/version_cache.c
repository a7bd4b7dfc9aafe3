/* version_cache.c - a direct-mapped cache of stored timestamps, in which the hash of a key
 * selects its slot. */
#include "storage/sqlite/version_cache.h"

#include "storage/broken.h"

#include <string.h>

#define PLACES 512
#define MISSES_PER_GAP 8

struct QfsVersionCache {
  QfsHead place[PLACES];
  gboolean has_gap;
  QfsGap gap;
  guint misses;
};

QfsVersionCache *qfs_version_cache_new(void) {
  return g_new0(QfsVersionCache, 1);
}

void qfs_version_cache_free(QfsVersionCache *versions) {
  if (versions == NULL)
    return;
  qfs_version_cache_forget_all(versions);
  g_free(versions);
}

static guint place_of(const char *key) {
  return g_str_hash(key) % PLACES;
}

const QfsHead *qfs_version_cache_find(const QfsVersionCache *versions, const char *key) {
  static const QfsHead no_row = {.kind = -1};
  if (versions == NULL)
    return NULL;
  const QfsHead *head = &versions->place[place_of(key)];
  if (head->key != NULL && strcmp(head->key, key) == 0)
    return head;
  return versions->has_gap && qfs_gap_has(&versions->gap, key) ? &no_row : NULL;
}

gboolean qfs_version_cache_wants_gap(QfsVersionCache *versions) {
  return versions != NULL && versions->misses++ % MISSES_PER_GAP == 0;
}

void qfs_version_cache_note_gap(QfsVersionCache *versions, QfsGap gap) {
  qfs_gap_clear(&versions->gap);
  versions->gap = gap;
  versions->has_gap = TRUE;
}

void qfs_version_cache_note(QfsVersionCache *versions, const QfsRecord *record) {
  const char *key = record->key;
  QfsHead *head = &versions->place[place_of(key)];
  if (head->key == NULL || strcmp(head->key, key) != 0) {
    g_free(head->key);
    head->key = g_strdup(key);
  }
  if (versions->has_gap && qfs_gap_has(&versions->gap, key) &&
      !BROKEN(storage_stale_absent_range_trusted)) {
    g_free(versions->gap.below);
    versions->gap.below = g_strdup(key);
  }
  head->timestamp = record->timestamp;
  head->seq = record->seq;
  head->kind = (int)record->kind;
  head->value_bytes = qfs_record_value_bytes(record);
  if (record->is_placeholder) /* Its timestamp must not be compared. */
    qfs_version_cache_forget(versions, key);
}

void qfs_version_cache_forget(QfsVersionCache *versions, const char *key) {
  QfsHead *head = &versions->place[place_of(key)];
  if (head->key != NULL && strcmp(head->key, key) == 0)
    g_clear_pointer(&head->key, g_free);
}

void qfs_version_cache_forget_all(QfsVersionCache *versions) {
  versions->has_gap = FALSE;
  qfs_gap_clear(&versions->gap);
  for (guint i = 0; i < PLACES; i++)
    g_clear_pointer(&versions->place[i].key, g_free);
}
