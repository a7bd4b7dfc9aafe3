/* rebalance.h - copies keys to their future replicas.
 *
 * The placement of keys changes only after the copies are durable and have been compared with
 * the current replicas. One rebalance runs at a time,
 * and one that fails is started again later. All functions run inside a coordinator event and never
 * block.
 */
#pragma once

#include "cluster/embedded/core/types.h"

void qfs_rebalance_init(QfsCoordinator *c);
/* Starts, continues or stops a rebalance, depending on which nodes are in sync and on any
 * requested resize. */
void qfs_rebalance_consider(QfsCoordinator *c);
/* Ends the rebalance in progress, if any. Rows that were already copied stay in place. */
void qfs_rebalance_stop(QfsCoordinator *c);
/* Returns TRUE if the store may switch to the placement that is returned in *out_target. The copies
 * must be durable. Unless keys have lost all their replicas, the copies must also have been
 * compared, and no stranded row may prevent a shrink (membership/damage.h). */
gboolean qfs_rebalance_is_done(const QfsCoordinator *c, QfsMoveTarget *out_target);
/* Returns the estimated progress of the rebalance in percent, from 0 to 99. */
guint qfs_rebalance_progress(const QfsCoordinator *c);
