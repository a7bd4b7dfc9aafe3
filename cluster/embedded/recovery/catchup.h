/* catchup.h - brings a returning node back into sync by copying the versions that it missed.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/engine_status.h"

/* Starts the catch-up or rebuild of a node. Does nothing if there is no trusted node to copy
 * from. */
void qfs_catchup_start(QfsCoordinator *c, QfsPeer *peer);
/* Ends the node's catch-up, if it has one, and keeps its progress in peer->interrupted. */
void qfs_catchup_stop(QfsCoordinator *c, QfsPeer *peer);
/* Aborts all catch-ups and forgets their progress. The next qfs_catchup_consider() starts them
 * again. */
void qfs_catchup_restart_all(QfsCoordinator *c);
/* Starts the catch-ups that are now possible, and resumes those that have paused. */
void qfs_catchup_consider(QfsCoordinator *c);
/* Returns TRUE if the node's catch-up copies all data that belongs on the node, and not only the
 * writes that the node missed. */
gboolean qfs_catchup_was_full(const QfsPeer *peer);
/* Returns the nodes from which this node still has to copy, or for which it has paused. The catch-up
 * needs every one of them. */
QfsNodeSet qfs_catchup_sources(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the trusted nodes among `nodes`, together with those of `nodes` that can catch up
 * from them, would be enough to form an in-sync set. */
gboolean qfs_catchup_may_complete(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns the unavailable nodes for which the node's catch-up has paused, or 0. The catch-up
 * continues when one of them returns or all of them are evicted. */
QfsNodeSet qfs_catchup_waits_for(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the node has finished its catch-up and may be added to the in-sync set. */
gboolean qfs_catchup_ready(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns the progress of the node's catch-up in percent. */
guint qfs_catchup_progress(const QfsPeer *peer);
/* Fills in the progress and the estimated remaining time of the node's catch-up in `out`. */
void qfs_catchup_status(const QfsCoordinator *c, const QfsPeer *peer, QfsNodeStatus *out);
