/* version_cache.c - see version_cache.h: a table in which the key alone says where its entry is. */
#include "storage/sqlite/version_cache.h"

#include <string.h>

#define PLACES 512

struct QfsVersionCache {
  QfsHead place[PLACES];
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
  const QfsHead *head = versions != NULL ? &versions->place[place_of(key)] : NULL;
  return head != NULL && head->key != NULL && strcmp(head->key, key) == 0 ? head : NULL;
}

void qfs_version_cache_note(QfsVersionCache *versions, const char *key, guint64 timestamp, int kind,
                            guint64 value_bytes) {
  QfsHead *head = &versions->place[place_of(key)];
  if (head->key == NULL || strcmp(head->key, key) != 0) {
    g_free(head->key);
    head->key = g_strdup(key);
  }
  head->timestamp = timestamp;
  head->kind = kind;
  head->value_bytes = value_bytes;
}

void qfs_version_cache_forget(QfsVersionCache *versions, const char *key) {
  QfsHead *head = &versions->place[place_of(key)];
  if (head->key != NULL && strcmp(head->key, key) == 0)
    g_clear_pointer(&head->key, g_free);
}

void qfs_version_cache_forget_all(QfsVersionCache *versions) {
  for (guint i = 0; i < PLACES; i++)
    g_clear_pointer(&versions->place[i].key, g_free);
}
