/* view_change.h - proposes and installs views.
 *
 * A view takes effect only when a majority of the nodes and all its in-sync nodes have it on
 * stable storage. Epochs only grow. The durable mark does not move during a view change.
 *
 * All functions run inside the coordinator's events and never block. A proposal that fails is
 * retried, and no error is returned.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Determines whether the store has a quorum (availability.h), and proposes a new cluster view if
 * the in-sync set or anything else that the view records should change. */
void qfs_view_evaluate(QfsCoordinator *c);
/* Proposes a cluster view with a new epoch, the in-sync set `in_sync` and the base set `base`
 * (the nodes among which all keys were last placed completely). Any proposal in progress is
 * superseded. */
void qfs_view_propose(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base);
/* Like qfs_view_propose, but also sets the numbers of nodes and replicas. */
void qfs_view_propose_layout(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base, guint nodes,
                             guint replicas);
/* Restarts the list of past in-sync sets (c->past_sets) after recovery has copied all missed writes
 * to the in-sync nodes. The copied rows have sequence numbers above found_after. */
void qfs_view_restart_past_sets(QfsCoordinator *c, guint64 found_after);
/* Makes `view`, which was found on the nodes at startup, the current view. It is not yet proven. */
void qfs_view_assume(QfsCoordinator *c, const QfsView *view);
/* These two functions enclose a recovery, and update the availability. If the recovery was aborted
 * (`is_complete` is FALSE), the view that it proposed is abandoned. */
void qfs_view_begin_recovery(QfsCoordinator *c);
void qfs_view_end_recovery(QfsCoordinator *c, gboolean is_complete);
