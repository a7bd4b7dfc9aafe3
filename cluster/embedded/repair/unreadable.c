/* unreadable.c - see unreadable.h. */
#include "cluster/embedded/repair/unreadable.h"
#include "cluster/embedded/cache/path_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/repair/repair_private.h"
#include "cluster/embedded/replication/history_state.h"
#include "storage/record/checksum.h"

/* Returns the name of a named snapshot that contains the record that owns `row`, or NULL. */
static const char *snapshot_with(const QfsCoordinator *c, const QfsDamagedRow *row) {
  guint64 until = G_MAXUINT64;
  g_free(qfs_key_is_old_version(row->file) ? qfs_history_key_original(row->file, &until) : NULL);
  for (guint i = 0; i < c->history->snapshots->len; i++) {
    const QfsSnapshotEntry *entry = c->history->snapshots->pdata[i];
    if (entry->snapshot.name != NULL && entry->state != SNAPSHOT_DELETING &&
        qfs_snapshot_contains(entry, row->birth, until))
      return entry->snapshot.name;
  }
  return NULL;
}

char *qfs_unreadable_reason(const QfsCoordinator *c) {
  const QfsDamagedRow *row = qfs_damage_find_stranded_row(c);
  if (row == NULL)
    return g_strdup("a disk to read data that it could not; mount the store again to look for it");
  if (row->file == NULL)
    return g_strdup("corrupt rows to be repaired");
  g_autofree char *path = qfs_key_path(c, row->file);
  const char *snapshot = snapshot_with(c, row);
  GString *reason = g_string_new(NULL);
  g_string_printf(reason, "a disk to read %s; if that stays unreadable, ", path);
  if (!qfs_key_is_old_version(row->file))
    g_string_append(reason, "delete the file and ");
  if (snapshot != NULL)
    g_string_append_printf(reason, "delete the snapshot %s and ", snapshot);
  g_string_append(reason, "run 'quorumfs gc --history MOUNTPOINT'");
  return g_string_free(reason, FALSE);
}

void qfs_unreadable_save(QfsCoordinator *c) {
  g_autoptr(GArray) rows = g_array_new(FALSE, FALSE, sizeof(QfsChunk));
  guint64 digest = 0;
  for (const GList *link = c->damage->lost.head; link != NULL; link = link->next) {
    const QfsDamagedRow *row = link->data;
    if (row->unreadable == 0)
      continue;
    g_array_append_val(rows, row->chunk);
    digest += qfs_chunk_row_digest(&row->chunk);
  }
  if (digest != c->repair->saved_digest && c->config.unreadable != NULL)
    c->config.unreadable(rows, c->config.unreadable_data);
  c->repair->saved_digest = digest;
}
