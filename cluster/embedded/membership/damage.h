/* damage.h - the rows that are known or suspected to be corrupt or missing on some replica.
 *
 * repair/ adds, owns and removes the entries. Other modules consult them before they fail a read,
 * evict a node, or discard a row that may be the last good copy.
 *
 * All functions run inside a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

typedef struct {
  char *key;      /* The key to repair, or NULL for the repair of a chunk row. */
  QfsChunk chunk; /* Name of the chunk row to repair, without data. */
  guint64 hash;   /* Placement hash, which determines the row's replicas. */
  /* For a chunk row: the key of the file that owns it, or NULL if no owner has been found. */
  char *file;
  gboolean lost; /* The last inspection found no good copy of the row. */
} QfsDamagedRow;

typedef struct QfsDamage {
  GQueue queue; /* The rows that await a repair (QfsDamagedRow), in the order of their discovery. */
  GQueue lost;  /* The rows without a good copy. Their repairs are retried one at a time. */
  /* Only a missing node can have an intact copy of some row. This is cleared as soon as it may be
   * false, because the comparison that ends a rebalance finds such rows again. */
  gboolean awaits_return;
  GQueue waiters; /* Callbacks that are resumed whenever a repair ends. */
} QfsDamage;

/* Returns the key of the file that the row belongs to, or NULL if it is not known. */
static inline const char *qfs_damaged_row_file(const QfsDamagedRow *row) {
  return row->key != NULL ? row->key : row->file;
}

/* Returns TRUE if the row has no good copy, and belongs to a current file or is the record of a
 * snapshot. Historical versions do not count as lost, because a user can neither restore nor delete
 * them. */
static inline gboolean qfs_damaged_row_is_lost(const QfsDamagedRow *row) {
  const char *file = qfs_damaged_row_file(row);
  return row->lost && file != NULL && !qfs_key_is_old_version(file);
}

/* Returns TRUE if a queued or running repair, of any row, may still succeed. Repeated checks of
 * rows that are already known to be lost do not count. If this returns TRUE, a read that met
 * corrupt rows on all nodes should wait in c->damage->waiters instead of failing. */
gboolean qfs_repairs_may_succeed(const QfsCoordinator *c);
/* Returns how many files without a good copy have a replica of the affected data on `node`. */
guint qfs_damage_lost_files_on(const QfsCoordinator *c, guint node);
