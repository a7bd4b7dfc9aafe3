/* replica_chunk.c - implements qfs_replica_chunk, which assembles one chunk of a version from
 * its whole row and its patches. */
#include "storage/broken.h"
#include "storage/replica.h"

#include <string.h>

/* The newest row up to `wanted` that `spans` have. */
static gboolean next_row(QfsReplica *replica, QfsObjectId object, guint64 index, GBytes *spans,
                         guint64 wanted, QfsChunk **out_row, gboolean *out_newer, GError **error) {
  for (*out_row = NULL;; out_newer = NULL) {
    g_autoptr(QfsChunk) row = NULL;
    if (!replica->ops->chunk_get(replica, object, index, wanted, &row, out_newer, error))
      return FALSE;
    if (row == NULL || !qfs_spans_floor(spans, row->version, &wanted))
      return TRUE;
    if (wanted == row->version || BROKEN(read_ignores_spans)) {
      *out_row = g_steal_pointer(&row);
      return TRUE;
    }
  }
}

/* `patches`: the newest first. No store makes one that reaches beyond the chunk's bytes. */
static void apply_patches(QfsChunk *chunk, const GPtrArray *patches) {
  gsize size, len;
  guint8 *bytes = g_bytes_unref_to_data(chunk->data, &size);
  for (guint i = patches->len; i-- > 0;) {
    const QfsChunk *patch = patches->pdata[BROKEN(older_patch_wins) ? patches->len - 1 - i : i];
    gconstpointer data = g_bytes_get_data(patch->data, &len);
    if (patch->offset < size && len > 0)
      memcpy(bytes + patch->offset, data, MIN(len, size - patch->offset));
  }
  chunk->data = g_bytes_new_take(bytes, size);
  chunk->has_patches = TRUE;
}

gboolean qfs_replica_chunk(QfsReplica *replica, QfsObjectId object, guint64 index, GBytes *spans,
                           QfsChunk **out_chunk, gboolean *out_newer, GError **error) {
  const guint64 newest = qfs_spans_newest(spans);
  g_autoptr(GPtrArray) patches = NULL;
  g_autoptr(QfsChunk) row = NULL, again = NULL;
  gboolean newer = FALSE;
  if (!next_row(replica, object, index, spans, newest, &row, &newer, error))
    return FALSE;
  while (row != NULL && row->is_patch) {
    const guint64 version = row->version;
    if (patches == NULL)
      patches = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_chunk_free);
    g_ptr_array_add(patches, g_steal_pointer(&row));
    if (version > 0 && !next_row(replica, object, index, spans, version - 1, &row, NULL, error))
      return FALSE;
  }
  /* Several looks are no snapshot: a newer row may have come meanwhile, and older ones gone. */
  if (patches != NULL && !newer &&
      !replica->ops->chunk_get(replica, object, index, newest, &again, &newer, error))
    return FALSE;
  if (patches != NULL && row != NULL)
    apply_patches(row, patches);
  if (out_newer != NULL)
    *out_newer = newer;
  *out_chunk = g_steal_pointer(&row);
  return TRUE;
}
