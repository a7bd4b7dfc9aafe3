/* undecided.c - the table of undecided keys. */
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/core/core.h"
#include "storage/record/hash.h"

#include <string.h>

void qfs_undecided_add(QfsCoordinator *c, const char *key, QfsNodeSet unread) {
  if (c->undecided->keys == NULL)
    c->undecided->keys = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  g_hash_table_add(c->undecided->keys, g_strdup(key));
  c->undecided->awaited |= unread;
}

void qfs_undecided_clear(QfsCoordinator *c) {
  g_clear_pointer(&c->undecided->keys, g_hash_table_unref);
  c->undecided->awaited = 0;
}

gboolean qfs_is_undecided(const QfsCoordinator *c, const char *key) {
  return c->undecided->keys != NULL && g_hash_table_contains(c->undecided->keys, key);
}

GList *qfs_undecided_keys(const QfsCoordinator *c) {
  return c->undecided->keys != NULL ? g_hash_table_get_keys(c->undecided->keys) : NULL;
}

static gint by_key(gconstpointer a, gconstpointer b) {
  return strcmp((*(QfsRecord *const *)a)->key, (*(QfsRecord *const *)b)->key);
}

GPtrArray *qfs_undecided_list(const QfsCoordinator *c, const char *dir, const char *after) {
  GPtrArray *records = qfs_records_new();
  g_autoptr(GList) keys = qfs_undecided_keys(c);
  for (const GList *link = keys; link != NULL; link = link->next) {
    const char *key = link->data;
    const char *name = qfs_key_name(key);
    g_autofree char *in_dir = qfs_key_join(dir, name);
    if (strcmp(in_dir, key) != 0 || strcmp(name, after != NULL ? after : "") <= 0)
      continue;
    QfsRecord *record = qfs_record_new_placeholder(key, G_MAXINT64, NULL);
    record->kind = QFS_KIND_SPECIAL;
    record->timestamp = G_MAXUINT64;
    record->number = G_MAXINT64; /* Some readers of directories skip the number 0. */
    g_ptr_array_add(records, record);
  }
  g_ptr_array_sort(records, by_key);
  return records;
}
