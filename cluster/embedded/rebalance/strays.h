/* strays.h - removes stray rows, which are rows on nodes that are not their replicas.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

void qfs_strays_init(QfsCoordinator *c);
/* Starts the job that removes rows from nodes that are not their replicas, if it is due. Stops a
 * running job if the membership has changed or a rebalance has begun. */
void qfs_strays_consider(QfsCoordinator *c);
/* Stops the job that removes rows from nodes that are not their replicas, if it is running. */
void qfs_strays_stop(QfsCoordinator *c);
/* Called when a new view takes effect. Clears the request for a view that records that stray rows
 * may exist, because this view does. */
void qfs_strays_view_adopted(QfsCoordinator *c);
