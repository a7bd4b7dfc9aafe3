/* read_chunks.c - reads the chunks of a large value from one replica, and confirms holes with a
 * second replica.
 *
 * A chunk index without a row is a hole and reads as zeros. However, a row may also have been
 * lost, or be hidden by a damaged page. A hole is therefore confirmed by a second replica if one
 * is available, just like the absence of a record.
 *
 * If only the second replica has the row, that row is used. It is also copied to the first
 * replica (cluster/replicas/repair/chunk.c) if the version being read is still the newest of its
 * key, because a version's rows are not replaced before a later version is acknowledged. A row
 * that is overlaid by patches (later partial writes) is left for the scrub to repair. The first
 * replica may lack the patches too, and would return old bytes if it had only the row.
 */
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

typedef struct {
  QfsRecord *record;
  QfsRead *first;    /* The first node's reply, with chunks from later replies merged in. */
  QfsNodeSet not_at; /* Nodes that must not be asked again. */
  guint answers;
  /* Rows that the first node lacked and a later node had (QfsChunk without data). */
  GPtrArray *missing;
  QfsReadDone done;
  gpointer data;
} ChunkRead;

static void chunk_read_free(ChunkRead *cr) {
  qfs_record_unref(cr->record);
  qfs_read_free(cr->first);
  g_ptr_array_unref(cr->missing);
  g_free(cr);
}

/* ---- Reporting rows that a replica lacks ---- */

typedef struct {
  QfsRecord *record;
  GPtrArray *missing;
} Lack;

static void lack_compared(QfsCoordinator *c, QfsStatus status, QfsRecord *newest, gpointer data) {
  Lack *lack = data;
  if (status == QFS_OK && qfs_record_compare(newest, lack->record) == 0)
    for (guint i = 0; i < lack->missing->len; i++)
      QFS_ANNOUNCE(chunk_missing, c, lack->missing->pdata[i]);
  qfs_record_unref(lack->record);
  g_ptr_array_unref(lack->missing);
  g_free(lack);
}

static void report_missing(QfsCoordinator *c, const ChunkRead *cr) {
  if (cr->missing->len == 0)
    return;
  Lack *lack = g_new(Lack, 1);
  lack->record = qfs_record_ref(cr->record);
  lack->missing = g_ptr_array_ref(cr->missing);
  qfs_fetch(c, lack->record->key, lack_compared, lack);
}

/* ---- Reading ---- */

static void answered(QfsCoordinator *c, QfsRead *read, gpointer data);

static QfsRead question(const ChunkRead *cr, guint64 index, guint count) {
  return (QfsRead){.kind = QFS_READ_CHUNKS,
                   .object = cr->record->object,
                   .index = index,
                   .count = count,
                   .spans = g_bytes_ref(cr->record->spans)};
}

static void take_answer(ChunkRead *cr, QfsRead *read) {
  cr->answers++;
  if (cr->first == NULL) {
    cr->first = qfs_read_new(read->kind, read->node);
    cr->first->object = read->object;
    cr->first->index = read->index;
    cr->first->count = read->count;
    cr->first->chunks = g_steal_pointer(&read->chunks);
  }
  cr->first->newer |= read->newer;
  cr->first->is_overwritten |= read->is_overwritten;
  for (guint i = 0; read->chunks != NULL && i < read->count; i++) {
    if (cr->first->chunks[i] != NULL || read->chunks[i] == NULL)
      continue;
    cr->first->chunks[i] = g_steal_pointer(&read->chunks[i]);
    if (cr->first->chunks[i]->has_patches && !BROKEN(read_repair_omits_patches))
      continue;
    QfsChunk *name = g_memdup2(cr->first->chunks[i], sizeof(QfsChunk));
    name->data = NULL;
    g_ptr_array_add(cr->missing, name);
  }
}

static void over(QfsCoordinator *c, ChunkRead *cr, QfsRead *read) {
  cr->done(c, read, cr->data);
  chunk_read_free(cr);
}

static void answered(QfsCoordinator *c, QfsRead *read, gpointer data) {
  ChunkRead *cr = data;
  const QfsObjectId id = cr->record->object;
  cr->not_at |= qfs_read_bit(read);
  if (read->status != QFS_OK && cr->first == NULL) {
    over(c, cr, read);
    return;
  }
  if (read->status == QFS_OK)
    take_answer(cr, read);
  else
    qfs_read_failed(c, id.placement, read);
  QfsNodeSet nodes = qfs_object_readable(c, id, qfs_record_newest_write(cr->record)) &
                     ~qfs_peers_silent_for_reads(c);
  if (cr->answers < (BROKEN(hole_not_confirmed) ? 1 : 2) && qfs_read_has_holes(cr->first) &&
      (nodes & ~cr->not_at) != 0) {
    const QfsRead what = question(cr, cr->first->index, cr->first->count);
    qfs_ask(c, &what, id.placement, nodes, cr->not_at, 1, answered, cr);
    return;
  }
  report_missing(c, cr);
  cr->first->newer = cr->first->newer && qfs_read_has_holes(cr->first);
  over(c, cr, cr->first);
}

void qfs_chunks_read(QfsCoordinator *c, QfsRecord *record, guint64 index, guint count,
                     QfsNodeSet nodes, QfsNodeSet bad_at, QfsReadDone done, gpointer data) {
  ChunkRead *cr = g_new0(ChunkRead, 1);
  cr->record = qfs_record_ref(record);
  /* If all nodes have returned corrupt rows, try them all again: the rows may have been
   * repaired. */
  cr->not_at = (nodes & ~bad_at) != 0 ? bad_at : 0;
  cr->missing = qfs_chunks_new();
  cr->done = done;
  cr->data = data;
  const QfsRead what = question(cr, index, count);
  qfs_ask(c, &what, record->object.placement, nodes, cr->not_at, 1, answered, cr);
}
