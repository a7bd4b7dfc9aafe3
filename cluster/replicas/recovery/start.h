/* start.h - recovery when the store starts, and catch-up when a node returns.
 *
 * A recovery (recovery.c, degraded_start.c) completes the writes that are not durable on all
 * replicas before any node counts as in sync. A catch-up (catchup.c) gives a returning node the
 * versions that it has missed; the node is in sync only after it has flushed them.
 *
 * All functions run inside a coordinator event and never block. A recovery or catch-up that
 * loses a node that it depends on is started again. A permanent failure to start is reported in
 * c->failure.
 */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* Starts a recovery if one is needed and enough nodes are available. */
void qfs_recovery_consider(QfsCoordinator *c);
/* Takes a node's stored metadata into account if the metadata arrives after recovery has chosen
 * the cluster view to start from. */
void qfs_recovery_meet_latecomer(QfsCoordinator *c, QfsPeer *peer);
/* Aborts the running recovery if it depends on this node. */
void qfs_recovery_peer_changed(QfsCoordinator *c, QfsPeer *peer);
/* Continues the running recovery after a new cluster view has taken effect. */
void qfs_recovery_view_done(QfsCoordinator *c);
void qfs_recovery_free(QfsCoordinator *c);
gboolean qfs_recovery_is_degraded(const QfsCoordinator *c);
/* Records in the proposed cluster view which writes from earlier runs of the daemon are
 * discarded, if the recovery has reached that step. */
void qfs_recovery_mark_view(const QfsCoordinator *c, QfsView *view);
/* Returns TRUE if some keys are unavailable because writes may be missing, and an available node
 * has not been scanned by a recovery yet. That node may have the missing writes, so the recovery
 * should run again. */
gboolean qfs_recovery_has_unscanned_node(const QfsCoordinator *c);

/* Returns the in-sync nodes that respond and do not need a rebuild. */
QfsNodeSet qfs_members_present(const QfsCoordinator *c);
/* Called when the available in-sync nodes, `members`, are too few for a normal recovery. Returns
 * TRUE if the available nodes, in sync or not, together have every acknowledged write. */
gboolean qfs_degraded_start_is_possible(const QfsCoordinator *c, QfsNodeSet members);
/* Returns the sequence number above which a degraded start (a recovery that uses out-of-sync
 * nodes) must scan. */
guint64 qfs_degraded_start_from(const QfsCoordinator *c);
/* Returns the sequence number up to which all writes were durable when the node left the in-sync
 * set. */
guint64 qfs_degraded_start_durable_at(const QfsCoordinator *c, guint node);
/* Returns how many nodes must hold a row of a key that an earlier recovery discarded before such
 * a row could be the key's last surviving copy. Returns 0 if discarded rows are never needed. */
guint qfs_degraded_start_discarded_needed(const QfsCoordinator *c);
/* Returns the missing nodes that may have data of their own, or 0 if all of them were evicted. */
QfsNodeSet qfs_degraded_start_lacks(const QfsCoordinator *c);
/* Prepares a degraded start (a recovery that uses out-of-sync nodes) and returns its initial
 * in-sync set. That set is `members` or, if `members` is empty, the available node that left the
 * in-sync set last. */
QfsNodeSet qfs_degraded_start_begin(QfsCoordinator *c, QfsNodeSet members);
/* Logs the nodes that the store is waiting for, unless the same set has already been logged. */
void qfs_degraded_start_log_waiting(QfsCoordinator *c);
/* Returns a text such as "nodes 2 3" that names the nodes that the store is waiting for, or NULL
 * if there are none. The caller frees the string. */
char *qfs_waits_for_text(const QfsCoordinator *c);
/* Starts the catch-up or rebuild of a node. Does nothing if there is no trusted node to copy
 * from. */
void qfs_catchup_start(QfsCoordinator *c, QfsPeer *peer);
/* Ends and frees the node's catch-up, if it has one. */
void qfs_catchup_stop(QfsCoordinator *c, QfsPeer *peer);
/* Aborts all catch-ups. The next qfs_catchup_consider() starts them again. */
void qfs_catchup_restart_all(QfsCoordinator *c);
/* Starts the catch-ups that are now possible, and resumes those that have paused. */
void qfs_catchup_consider(QfsCoordinator *c);
/* Returns TRUE if the node's catch-up copies all data that belongs on the node, and not only the
 * writes that the node missed. */
gboolean qfs_catchup_was_full(const QfsPeer *peer);
/* Returns the nodes from which this node still has to copy. The catch-up needs every one of
 * them. */
QfsNodeSet qfs_catchup_sources(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the trusted nodes, together with the nodes that can catch up from them, would
 * be enough to form an in-sync set. */
gboolean qfs_catchup_may_complete(const QfsCoordinator *c);
/* Returns the unavailable nodes for which the node's catch-up has paused, or 0. The catch-up
 * continues when one of them returns or all of them are evicted. */
QfsNodeSet qfs_catchup_waits_for(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the node has finished its catch-up and may be added to the in-sync set. */
gboolean qfs_catchup_ready(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns the progress of the node's catch-up in percent. */
guint qfs_catchup_progress(const QfsPeer *peer);
/* Fills in the progress and the estimated remaining time of the node's catch-up in `out`. */
void qfs_catchup_status(const QfsCoordinator *c, const QfsPeer *peer, QfsNodeStatus *out);

G_END_DECLS
