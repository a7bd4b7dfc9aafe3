/* replica_chunk.c - implements qfs_replica_chunk, which assembles a chunk from its last complete
 * copy and the later partial writes (patches) to it. */
#include "storage/replica.h"

#include <string.h>

/* Reads the chunk's newest row whose write number is at most `wanted` and is contained in the
 * set `spans`. Sets *out_row to NULL if there is no such row. */
static gboolean next_row(QfsReplica *replica, QfsObjectId object, guint64 index, GBytes *spans,
                         guint64 wanted, QfsChunk **out_row, gboolean *out_newer, GError **error) {
  for (*out_row = NULL;; out_newer = NULL) {
    g_autoptr(QfsChunk) row = NULL;
    if (!replica->ops->chunk_get(replica, object, index, wanted, &row, out_newer, error))
      return FALSE;
    if (row == NULL || !qfs_spans_floor(spans, row->version, &wanted))
      return TRUE;
    if (wanted == row->version) {
      *out_row = g_steal_pointer(&row);
      return TRUE;
    }
  }
}

/* Applies partial writes (patches) to the chunk's data, oldest first. The array `patches` is
 * sorted newest first. A valid patch never extends beyond the chunk's data, so any excess bytes
 * are ignored. */
static void apply_patches(QfsChunk *chunk, const GPtrArray *patches) {
  gsize size, len;
  guint8 *bytes = g_bytes_unref_to_data(chunk->data, &size);
  for (guint i = patches->len; i-- > 0;) {
    const QfsChunk *patch = patches->pdata[i];
    gconstpointer data = g_bytes_get_data(patch->data, &len);
    if (patch->offset < size && len > 0)
      memcpy(bytes + patch->offset, data, MIN(len, size - patch->offset));
  }
  chunk->data = g_bytes_new_take(bytes, size);
  chunk->n_patches = patches->len;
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
  /* The rows were not read in one transaction, so a concurrent write may have added a newer row
   * and removed older ones in between. Check again for a newer row. */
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
