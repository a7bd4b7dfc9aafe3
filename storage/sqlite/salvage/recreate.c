/* recreate.c - replaces a replica that cannot be salvaged with an empty one; see salvage.h. */
#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/quarantine.h"

static gboolean make_new(const char *dir, const QfsNodeMeta *meta, GError **error) {
  g_autofree char *fresh = qfs_replica_begin_replacement(dir, error);
  QfsNodeMeta empty = *meta;
  empty.mark = empty.durable_mark = 0;
  if (fresh == NULL)
    return FALSE;
  QfsReplica *replica = qfs_tables_open(fresh, meta->node, TRUE, FALSE, error);
  const gboolean ok = replica != NULL && replica->ops->begin(replica, error) &&
                      replica->ops->meta_store(replica, &empty, error) &&
                      replica->ops->commit(replica, TRUE, error) &&
                      replica->ops->checkpoint(replica, TRUE, error);
  g_clear_pointer(&replica, qfs_replica_close);
  if (!ok)
    qfs_replica_cancel_replacement(dir);
  return ok;
}

gboolean qfs_replica_quarantine(const char *dir, const char *reason, const QfsNodeMeta *meta,
                                GError **error) {
  return (meta == NULL || make_new(dir, meta, error)) &&
         qfs_replica_set_aside(dir, reason, meta != NULL, error);
}
