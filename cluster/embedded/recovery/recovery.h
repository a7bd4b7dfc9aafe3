/* recovery.h - recovery when the store starts.
 *
 * A recovery completes the writes that are not durable on all replicas before any node counts as in
 * sync. It starts again if it loses a node that it depends on. A permanent failure to start is
 * reported in c->failure. All functions run inside a coordinator event and never block.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Starts a recovery if one is needed and enough nodes are available. */
void qfs_recovery_consider(QfsCoordinator *c);
/* Takes a node's stored metadata into account if the metadata arrives after recovery has chosen
 * the cluster view to start from. */
void qfs_recovery_add_late_node(QfsCoordinator *c, QfsPeer *peer);
/* Aborts the running recovery if it depends on this node. */
void qfs_recovery_peer_changed(QfsCoordinator *c, QfsPeer *peer);
/* Continues the running recovery after a new cluster view has taken effect. */
void qfs_recovery_view_done(QfsCoordinator *c);
void qfs_recovery_free(QfsCoordinator *c);
gboolean qfs_recovery_is_degraded(const QfsCoordinator *c);
/* Records in the proposed cluster view which writes from earlier runs of the daemon are
 * discarded, if the recovery has reached that step. */
void qfs_recovery_mark_view(const QfsCoordinator *c, QfsView *view);
/* Returns TRUE if the recovery should run again. That is the case if keys are blocked and an intact
 * node has not been scanned yet, or if a node that an undecided key awaits is now intact or
 * evicted. */
gboolean qfs_recovery_has_unscanned_node(const QfsCoordinator *c);
