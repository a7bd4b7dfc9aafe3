/* check_chunks.c - checks that a node that stores a record also has those of the record's chunk
 * rows that are not yet durable.
 *
 * This is necessary because the node may be the only one with the record after a power failure
 * (recovery/scan.c, write.c). A record whose key differs from the key for which its object
 * was created is exempt. Its chunks reach stable storage on a quorum before the key changes
 * (moved_chunks.c).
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
