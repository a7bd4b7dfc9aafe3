/* budget.h - limits the disk space that automatic snapshots and the trash use.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/replication/history_state.h"

/* Returns the disk space that automatic snapshots and the trash use, and their budget, which is the space that
 * they may use. The budget is G_MAXUINT64 if no limit applies. */
QfsBudget qfs_budget(const QfsCoordinator *c);
/* If the automatic snapshots and the trash exceed their budget, takes the next step towards
 * deleting the oldest snapshots or trimming the trash. QfsBudgetState lists the steps. */
void qfs_budget_consider(QfsCoordinator *c);
/* Called before a file goes to the trash. Tells the trash how much space it may use: the part of
 * the budget that the snapshots leave, and the reserve for small entries. The trash gets no space
 * while history is disabled or a write lacks disk space. */
void qfs_budget_before_deletion(QfsCoordinator *c);
/* Called each time that a write lacks disk space. If deleting automatic snapshots or old versions
 * may free some space, notes that a write is waiting for it. While a write waits, the budget is
 * computed as if the disks had no free space. */
void qfs_budget_out_of_space(QfsCoordinator *c);
