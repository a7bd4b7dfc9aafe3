/* strays.h - removes stray rows, which are rows on nodes that are not their replicas.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/membership/pending_work.h"

/* Starts the job that removes rows from nodes that are not their replicas, if it is due. Stops a
 * running job if the membership has changed or a rebalance has begun. */
void qfs_strays_consider(QfsCoordinator *c);
/* Stops the job that removes rows from nodes that are not their replicas, if it is running. */
void qfs_strays_stop(QfsCoordinator *c);
/* Notes that the new view records any expected stray rows. */
void qfs_strays_view_adopted(QfsCoordinator *c);

/* The state in c->strays. Code in other folders only reads it. */
typedef struct {
  QfsStrayRemoval *run;
  /* Epoch in which the removal of stray rows (rows on nodes that are no longer their replicas)
     * last completed. */
  guint64 done_epoch;
  /* For each node, how far the strays have been removed. */
  QfsScanMarks removed[QFS_NODES_MAX + 1];
  /* TRUE if the next cluster view must record that nodes may still hold rows of keys for which
     * they are no longer replicas. */
  gboolean are_expected;
} QfsStraysState;
