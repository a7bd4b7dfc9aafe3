/* changes.c - allocates and clears the list of a transaction's buffered changes. */
#include "storage/log/changes.h"

QfsChanges *qfs_changes_new(void) {
  QfsChanges *changes = g_new(QfsChanges, 1);
  *changes =
      (QfsChanges){.records = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref),
                   .chunks = g_array_new(FALSE, FALSE, sizeof(QfsLocatedChunk)),
                   .intents = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_intent_free),
                   .references = g_ptr_array_new()};
  return changes;
}

void qfs_changes_free(QfsChanges *changes) {
  if (changes == NULL)
    return;
  g_ptr_array_unref(changes->records);
  g_array_unref(changes->chunks);
  g_ptr_array_unref(changes->intents);
  g_ptr_array_unref(changes->references);
  g_free(changes);
}

void qfs_changes_clear(QfsChanges *changes) {
  g_ptr_array_set_size(changes->records, 0);
  g_array_set_size(changes->chunks, 0);
  g_ptr_array_set_size(changes->intents, 0);
  g_ptr_array_set_size(changes->references, 0);
}

guint qfs_changes_count(const QfsChanges *changes) {
  return changes->records->len + changes->chunks->len + changes->intents->len;
}
