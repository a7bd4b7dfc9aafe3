/* check_chunks.c - checks that a node that stores a record also has those of the record's chunk
 * rows that are not yet durable.
 *
 * This is necessary because the node may be the only one with the record after a power failure
 * (recovery/scan.c, write.c). A record whose key differs from the key for which its object
 * was created is exempt. Its chunks reach stable storage on a quorum before the key changes
 * (moved_chunks.c).
 *
 * This file also checks that a sync has put the chunk rows of a record on stable storage.
 */
#include "check.h"

#include "cluster/embedded/protocol/placement.h"
#include "tests/sim/machine/mem_disk.h"

/* Returns the first chunk row of the object on this disk, or NULL if there is none. */
static GTreeNode *first_row(const MemDisk *mem, QfsObjectId object) {
  const QfsChunk probe = {.object = object};
  GTreeNode *at = g_tree_lower_bound(mem->chunks, &probe);
  return at != NULL && qfs_object_equal(((const QfsChunk *)g_tree_node_value(at))->object, object)
             ? at
             : NULL;
}

static GTreeNode *next_row(GTreeNode *at, QfsObjectId object) {
  at = g_tree_node_next(at);
  return at != NULL && qfs_object_equal(((const QfsChunk *)g_tree_node_value(at))->object, object)
             ? at
             : NULL;
}

/* Returns TRUE if the disk has a newer complete row of the same chunk that belongs to `record`.
 * In that case, other nodes may already have discarded `row`. */
static gboolean is_covered(const MemDisk *mem, const QfsChunk *row, const QfsRecord *record) {
  GTreeNode *at = g_tree_upper_bound(mem->chunks, row);
  for (; at != NULL; at = g_tree_node_next(at)) {
    const QfsChunk *later = g_tree_node_value(at);
    if (later->index != row->index || !qfs_object_equal(later->object, row->object))
      return FALSE;
    if (qfs_record_owns(record, later->version) && !later->is_patch)
      return TRUE;
  }
  return FALSE;
}

/* Returns TRUE if the disk has `row`, or a newer complete row of the same chunk that belongs to
 * `record`. */
static gboolean has_or_newer(const MemDisk *mem, const QfsChunk *row, const QfsRecord *record) {
  for (GTreeNode *at = g_tree_lower_bound(mem->chunks, row); at != NULL;
       at = g_tree_node_next(at)) {
    const QfsChunk *own = g_tree_node_value(at);
    if (!qfs_object_equal(own->object, row->object) || own->index != row->index)
      return FALSE;
    if (qfs_record_owns(record, own->version) && (!own->is_patch || own->version == row->version))
      return TRUE;
  }
  return FALSE;
}

static guint64 highest_durable_mark(Sim *sim) {
  guint64 durable_mark = 0;
  for (guint i = 1; i <= sim->nodes_all; i++)
    durable_mark = MAX(durable_mark, sim->disk[i].mem->meta.durable_mark);
  return durable_mark;
}

static gboolean is_whole(const Sim *sim, guint node) {
  const SimDisk *disk = &sim->disk[node];
  return !disk->lost && disk->bad_chunks->len == 0 && disk->lost_chunks->len == 0;
}

void sim_check_has_chunks(Sim *sim, guint node, const QfsRecord *record) {
  const MemDisk *mem = sim->disk[node].mem;
  if (mem == NULL || record->object.placement != qfs_key_hash(record->key) ||
      record->tail_offset == 0 || sim->coordinator == NULL || !is_whole(sim, node) ||
      !qfs_node_set_has(qfs_coordinator_chunk_replica_set(sim->coordinator, record->object), node))
    return;
  const guint64 durable_mark = highest_durable_mark(sim);
  /* Only in-sync nodes are compared, because other nodes may still have discarded rows. */
  const QfsNodeSet in_sync = qfs_coordinator_in_sync(sim->coordinator);
  for (guint i = 1; i <= sim->nodes_all; i++) {
    if (i == node || !is_whole(sim, i) || !qfs_node_set_has(in_sync, i))
      continue;
    for (GTreeNode *at = first_row(sim->disk[i].mem, record->object); at != NULL;
         at = next_row(at, record->object)) {
      const QfsChunk *row = g_tree_node_value(at);
      if (row->seq <= durable_mark || row->seq >= record->seq ||
          row->index * QFS_CHUNK_SIZE >= record->tail_offset ||
          !qfs_record_owns(record, row->version) || is_covered(sim->disk[i].mem, row, record) ||
          is_covered(mem, row, record))
        continue;
      SIM_CHECK(sim, has_or_newer(mem, row, record),
                "node %u has %s@%" G_GUINT64_FORMAT " without its chunk %" G_GUINT64_FORMAT
                "@%" G_GUINT64_FORMAT ", which is on node %u and not yet durable",
                node, record->key, record->timestamp, row->index, row->version, i);
    }
  }
}

/* ---- The chunks of a synced record ---- */

/* Returns TRUE if the node has `row` on stable storage, or a complete row that replaces it. */
static gboolean has_durable_row(Sim *sim, guint node, const QfsChunk *row) {
  for (guint64 newest = G_MAXINT64;;) {
    g_autoptr(QfsChunk) own =
        sim_disk_chunk_row(&sim->disk[node], row->object, row->index, newest, TRUE);
    if (own == NULL || own->version < row->version)
      return FALSE;
    if (own->version == row->version || !own->is_patch)
      return TRUE;
    newest = own->version - 1;
  }
}

/* Returns TRUE if a fault has silently removed `row`. The node stays in sync until a scrub notices. */
static gboolean was_removed(const SimDisk *disk, const QfsChunk *row) {
  for (guint i = 0; i < disk->lost_chunks->len; i++) {
    const QfsChunk *lost = disk->lost_chunks->pdata[i];
    if (qfs_object_equal(lost->object, row->object) && lost->index == row->index &&
        lost->version == row->version)
      return TRUE;
  }
  return FALSE;
}

/* Returns TRUE if some node has a later version of the key that does not need `row`. The nodes may
 * then have discarded the row. */
static gboolean is_obsolete(Sim *sim, const QfsRecord *record, const QfsChunk *row) {
  for (guint i = 1; i <= sim->nodes_all; i++) {
    g_autoptr(QfsRecord) later = sim_disk_record(&sim->disk[i], record->key);
    if (later != NULL && later->seq > record->seq &&
        (!qfs_object_equal(later->object, row->object) || !qfs_record_owns(later, row->version) ||
         row->index * QFS_CHUNK_SIZE >= later->tail_offset))
      return TRUE;
  }
  return FALSE;
}

static void check_durable_row(Sim *sim, const SimOp *op, const QfsRecord *record,
                              const QfsChunk *row) {
  const guint quorum = sim_write_quorum(sim);
  guint n = 0;
  for (guint i = 1; i <= sim->nodes_all && n < quorum; i++)
    n += sim->disk[i].lost || was_removed(&sim->disk[i], row) || has_durable_row(sim, i, row);
  SIM_CHECK(
      sim, n >= quorum || is_obsolete(sim, record, row),
      "chunk %" G_GUINT64_FORMAT "@%" G_GUINT64_FORMAT " of %s@%" G_GUINT64_FORMAT
      " is on stable storage on only %u replicas, but the write quorum is %u (checked after: %s)",
      row->index, row->version, record->key, record->timestamp, n, quorum, sim_op_text(op));
}

/* Checks the rows from which `node` would assemble chunk `index` of the record. `checked` has the
 * versions of the rows that need no further check. */
static void check_rows_of_node(Sim *sim, const SimOp *op, const QfsRecord *record, guint64 index,
                               guint node, GHashTable *checked) {
  for (guint64 newest = qfs_spans_newest(record->spans); newest > 0;) {
    g_autoptr(QfsChunk) row =
        sim_disk_chunk_row(&sim->disk[node], record->object, index, newest, FALSE);
    if (row == NULL)
      return;
    if (qfs_record_owns(record, row->version)) {
      if (g_hash_table_add(checked, g_memdup2(&row->version, sizeof row->version)))
        check_durable_row(sim, op, record, row);
      if (!row->is_patch)
        return;
    }
    newest = MAX(row->version, 1) - 1;
  }
}

void sim_check_durable_chunks(Sim *sim, const SimOp *op, const QfsRecord *record) {
  if (record->kind != QFS_KIND_VALUE || sim->coordinator == NULL)
    return;
  /* Only in-sync nodes tell which rows exist, because other nodes may still have discarded rows. */
  const QfsNodeSet in_sync = qfs_coordinator_in_sync(sim->coordinator);
  for (guint64 index = 0; index * QFS_CHUNK_SIZE < record->tail_offset; index++) {
    g_autoptr(GHashTable) checked =
        g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
    QFS_FOR_EACH_NODE (node, in_sync)
      if (!sim->disk[node].lost)
        check_rows_of_node(sim, op, record, index, node, checked);
  }
}
