/* damage.c - see damage.h. */
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/view.h"
#include "storage/record/hash.h"

gboolean qfs_repairs_may_succeed(const QfsCoordinator *c) {
  for (const GList *link = c->damage->queue.head; link != NULL; link = link->next)
    if (!((const QfsDamagedRow *)link->data)->lost)
      return TRUE;
  return FALSE;
}

guint qfs_damage_lost_files_on(const QfsCoordinator *c, guint node) {
  g_autoptr(GHashTable) files = g_hash_table_new(qfs_str_hash, g_str_equal);
  const GQueue *const lists[] = {&c->damage->lost, &c->damage->queue};
  for (guint i = 0; i < G_N_ELEMENTS(lists); i++)
    for (const GList *link = lists[i]->head; link != NULL; link = link->next) {
      const QfsDamagedRow *row = link->data;
      if (qfs_damaged_row_is_lost(row) &&
          qfs_node_set_has(qfs_placement_replica_set(row->hash, c->view.base, qfs_replicas(c)),
                           node))
        g_hash_table_add(files, (gpointer)qfs_damaged_row_file(row));
    }
  return g_hash_table_size(files);
}
