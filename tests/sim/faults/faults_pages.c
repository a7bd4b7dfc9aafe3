/* faults_pages.c - corrupts database pages outside the fault budget, on any number of nodes at once.
 * The store must not lose anything as long as each row has one good copy. */
#include "faults_private.h"

#include "cluster/embedded/protocol/placement.h"

/* Returns TRUE if one of `nodes` has an intact copy of the same write as `row`. */
static gboolean has_good_record(Sim *sim, QfsNodeSet nodes, const MemRow *row) {
  QFS_FOR_EACH_NODE (node, nodes) {
    const MemRow *copy = mem_disk_row(sim->disk[node].mem, row->record->key);
    if (copy != NULL && copy->placeholder == NULL && copy->record->seq == row->record->seq)
      return TRUE;
  }
  return FALSE;
}

static gboolean has_good_chunk(Sim *sim, QfsNodeSet nodes, const QfsChunk *chunk) {
  QFS_FOR_EACH_NODE (node, nodes) {
    const QfsChunk *copy = g_tree_lookup(sim->disk[node].mem->chunks, chunk);
    if (copy != NULL && !mem_chunk_is_bad(copy))
      return TRUE;
  }
  return FALSE;
}

/* Returns those of `owners` whose copy of a row counts as the good one if the copy on `disk` is
 * corrupted. A resize soon deletes the copies on previous replicas, and no read need find the damage
 * before that. A future replica may therefore lose its copy only if another one has the row. */
static QfsNodeSet good_copy_nodes(const Sim *sim, const SimDisk *disk, guint64 hash,
                                  QfsNodeSet owners) {
  const QfsNodeSet future =
      qfs_placement_replica_set(hash, qfs_node_set_all(sim->nodes_n), sim->replicas_k);
  return owners & ~QFS_NODE_BIT(disk->node) &
         (qfs_node_set_has(future, disk->node) ? future : owners);
}

/* Corrupts the pages of about `percent` percent of those rows that another replica has too. */
static void corrupt_in_memory(Sim *sim, SimDisk *disk, guint percent) {
  for (GTreeNode *at = g_tree_node_first(disk->mem->rows); at != NULL; at = g_tree_node_next(at)) {
    const MemRow *row = g_tree_node_value(at);
    const QfsNodeSet others =
        good_copy_nodes(sim, disk, qfs_key_hash(row->record->key),
                        qfs_coordinator_owners(sim->coordinator, row->record->key));
    if (sim_random_percent(rng(sim), percent) && has_good_record(sim, others, row))
      sim_disk_corrupt_page_of(disk, &(QfsBadRow){.key = row->record->key});
  }
  for (GTreeNode *at = g_tree_node_first(disk->mem->chunks); at != NULL;
       at = g_tree_node_next(at)) {
    const QfsChunk *chunk = g_tree_node_value(at);
    const QfsNodeSet others =
        good_copy_nodes(sim, disk, chunk->object.placement,
                        qfs_coordinator_chunk_replica_set(sim->coordinator, chunk->object));
    if (sim_random_percent(rng(sim), percent) && has_good_chunk(sim, others, chunk))
      sim_disk_corrupt_page_of(disk, &(QfsBadRow){.is_chunk = TRUE, .chunk = *chunk});
  }
}

void sim_faults_corrupt_pages(Sim *sim) {
  const guint nodes = sim->config.nodes, first = sim_random_below(rng(sim), nodes);
  const guint n = sim_random_percent(rng(sim), 25) ? 1 : nodes;
  const guint percent = (guint)sim_random_spread(rng(sim), 2, 100);
  SIM_TRACE(sim, "fault: corrupt pages on %u nodes", n);
  sim_faults_count(sim, FAULT_PAGES);
  for (guint i = 0; i < n; i++) {
    SimDisk *disk = &sim->disk[1 + (first + i) % nodes];
    if (disk->mem != NULL)
      corrupt_in_memory(sim, disk, percent);
    else
      /* It is unknown which rows a page holds, so fewer nodes than a write quorum lose any. */
      sim_disk_damage_page(disk, i + 1 < sim_write_quorum(sim) ? SIM_PAGE_DESTROYED
                                                               : SIM_PAGE_WRONG_CHECKSUM);
  }
}

void sim_faults_lose_write(Sim *sim) {
  const guint number = 1 + sim_random_below(rng(sim), sim->nodes_n);
  sim_node_crash(sim, number, "injected: a lost write");
  if (sim_disk_damage_page(&sim->disk[number], SIM_PAGE_OUTDATED))
    sim_faults_count(sim, FAULT_LOST_WRITE);
}
