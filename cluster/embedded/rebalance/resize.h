/* resize.h - changes the number of nodes (N) or of replicas per key (K).
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Sets the size that the store should have; see qfs_coordinator_resize(). */
void qfs_resize_request(QfsCoordinator *c, guint nodes, guint replicas);
/* Starts and removes nodes as the requested resize needs, and reports its completion. */
void qfs_resize_consider(QfsCoordinator *c);
/* Returns TRUE if no resize was requested, or it is complete and the surplus nodes are removed. */
gboolean qfs_resize_is_over(const QfsCoordinator *c);
/* Returns a newly allocated description of what the resize waits for, or NULL if it is not
 * waiting. */
char *qfs_resize_reason(const QfsCoordinator *c);
