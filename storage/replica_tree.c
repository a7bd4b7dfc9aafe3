/* replica_tree.c - lookup, listing and reading of files on a single replica. This file keeps no
 * state. */
#include "storage/replica_tree.h"

#include <string.h>

#define LIST_ROWS 512

gboolean qfs_replica_tree_lookup(QfsReplica *replica, const char *key, QfsRecord **out_record,
                                 GError **error) {
  g_autoptr(QfsRecord) record = NULL;
  if (!replica->ops->record_get(replica, key, &record, error))
    return FALSE;
  *out_record = qfs_record_exists(record) ? g_steal_pointer(&record) : NULL;
  return TRUE;
}

static const char *name_of(const QfsRecord *record) {
  return qfs_key_name(record->key);
}

/* Collects the directory's rows page by page, skipping tombstones, until `out` has more than
 * `limit` records or the directory ends. */
static gboolean list(QfsReplica *replica, const char *dir, const char *after, guint limit,
                     GPtrArray *out, GError **error) {
  g_autofree char *from = g_strdup(after);
  gboolean more = TRUE;
  while (more && out->len <= limit) {
    g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
    if (!replica->ops->record_list(replica, dir, from, LIST_ROWS, FALSE, rows, &more, error))
      return FALSE;
    for (guint i = 0; i < rows->len; i++)
      if (qfs_record_exists(rows->pdata[i]))
        g_ptr_array_add(out, qfs_record_ref(rows->pdata[i]));
    g_free(from);
    from = rows->len > 0 ? g_strdup(name_of(rows->pdata[rows->len - 1])) : NULL;
    more = more && from != NULL;
  }
  return TRUE;
}

gboolean qfs_replica_tree_list(QfsReplica *replica, const char *dir, const char *after, guint limit,
                               GPtrArray *out, gboolean *out_more, GError **error) {
  g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  if (!list(replica, dir, after, limit, rows, error))
    return FALSE;
  for (guint i = 0; i < MIN(rows->len, limit); i++)
    g_ptr_array_add(out, qfs_record_ref(rows->pdata[i]));
  *out_more = rows->len > limit;
  return TRUE;
}

/* ---- reading ---- */

static void put_bytes(guint8 *buffer, guint64 from, guint64 to, guint64 at, GBytes *bytes,
                      guint64 end) {
  gsize len;
  const guint8 *data = g_bytes_get_data(bytes, &len);
  guint64 first = MAX(from, at), last = MIN(MIN(to, at + len), end);
  if (first < last)
    memcpy(buffer + (first - from), data + (first - at), last - first);
}

/* Sets *out_has to whether the replica stores any chunk of the large value `object`. */
static gboolean has_chunks(QfsReplica *replica, QfsObjectId object, gboolean *out_has,
                           GError **error) {
  g_autoptr(GPtrArray) rows = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_chunk_free);
  const QfsChunk before = qfs_chunk_before(object, 0);
  gboolean more;
  if (!replica->ops->chunk_list(replica, &before, 1, rows, &more, error))
    return FALSE;
  *out_has = rows->len > 0 && qfs_object_equal(((QfsChunk *)rows->pdata[0])->object, object);
  return TRUE;
}

/* Copies the bytes [from, to) of the value from its chunks into `buffer`. Chunks that this
 * replica does not have are skipped. */
static gboolean read_chunks(QfsReplica *replica, const QfsRecord *record, guint64 from, guint64 to,
                            guint8 *buffer, QfsTreeBytes *out_where, GError **error) {
  gboolean found = FALSE, newer = FALSE, has = TRUE;
  guint64 end = MIN(to, record->tail_offset);
  for (guint64 index = from / QFS_CHUNK_SIZE; index * QFS_CHUNK_SIZE < end; index++) {
    g_autoptr(QfsChunk) chunk = NULL;
    gboolean newer_here = FALSE;
    if (!qfs_replica_chunk(replica, record->object, index, record->spans, &chunk, &newer_here,
                           error))
      return FALSE;
    newer = newer || (newer_here && chunk == NULL);
    found = found || chunk != NULL;
    if (chunk != NULL)
      put_bytes(buffer, from, to, index * QFS_CHUNK_SIZE, chunk->data, record->tail_offset);
  }
  /* The nodes that store a value's chunks are chosen by the value's original key, and a rename
   * does not move the chunks. The chunks of a renamed value may therefore be on other nodes. */
  if (!found && from < end && record->object.placement != qfs_key_hash(record->key) &&
      !has_chunks(replica, record->object, &has, error))
    return FALSE;
  *out_where = newer ? QFS_TREE_CHANGED : has ? QFS_TREE_HERE : QFS_TREE_ELSEWHERE;
  return TRUE;
}

gboolean qfs_replica_tree_read(QfsReplica *replica, const QfsRecord *record, guint64 offset,
                               gsize length, QfsTreeBytes *out_where, GBytes **out_data,
                               GError **error) {
  guint64 from = MIN(offset, record->attr.size), to = from + MIN(length, record->attr.size - from);
  g_autofree guint8 *buffer = g_malloc0(MAX(to - from, 1));
  QfsTreeBytes where = QFS_TREE_HERE;
  if (!qfs_object_is_none(record->object) &&
      !read_chunks(replica, record, from, to, buffer, &where, error))
    return FALSE;
  put_bytes(buffer, from, to, record->tail_offset, record->tail, record->attr.size);
  *out_where = where;
  *out_data = where == QFS_TREE_HERE ? g_bytes_new_take(g_steal_pointer(&buffer), to - from) : NULL;
  return TRUE;
}
