/* deferred_copies.c - delays the copying of a record to a node until the node has the data that
 * the record depends on, such as its chunks.
 *
 * An ordinary write already waits until the node has these prerequisites (prerequisites.c,
 * write.c). This file applies the same rule to records that are copied from another
 * node, which already has both the record and its prerequisites.
 */
#include "cluster/embedded/replication/deferred_copies.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/prerequisites.h"
#include "cluster/embedded/replication/write.h"

static gboolean must_wait(QfsCoordinator *c, guint node, const QfsRecord *record) {
  return qfs_node_set_has(qfs_prerequisites_missing(c, record), node);
}

gboolean qfs_deferred_copies_add(QfsCoordinator *c, GPtrArray *deferred, guint node,
                                 QfsRecord *record) {
  if (!must_wait(c, node, record))
    return FALSE;
  g_ptr_array_add(deferred, qfs_record_ref(record));
  return TRUE;
}

GPtrArray *qfs_deferred_copies_take(QfsCoordinator *c, GPtrArray *deferred, guint node) {
  GPtrArray *ready = NULL;
  /* Stop at the first record that must wait. This function runs after each reply, so checking
   * every record would take quadratic time for many versions of one key. */
  while (deferred->len > 0 && !must_wait(c, node, deferred->pdata[0])) {
    if (ready == NULL)
      ready = qfs_records_new();
    g_ptr_array_add(ready, g_ptr_array_steal_index(deferred, 0));
  }
  c->writes->has_deferred |= deferred->len > 0;
  return ready;
}

void qfs_deferred_copies_wake(QfsCoordinator *c) {
  if (c->writes->has_deferred)
    qfs_view_recheck_later(c);
  c->writes->has_deferred = FALSE;
}

void qfs_count_copied(QfsCoordinator *c, const QfsMessage *message) {
  if (message->chunks != NULL)
    c->stat.copied_chunks += message->chunks->len;
  else
    c->stat.copied_records += message->records->len;
}

void qfs_deferred_copies_wait(QfsCoordinator *c) {
  c->writes->has_deferred = TRUE;
}
