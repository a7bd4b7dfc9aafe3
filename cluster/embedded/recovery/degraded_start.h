/* degraded_start.h - recovers with the help of nodes that are not in sync, when too few in-sync
 * nodes are available.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Returns the in-sync nodes that respond and do not need a rebuild. A provisional member does not
 * count, and neither do members that must wait for more nodes (the rule on new nodes). */
QfsNodeSet qfs_members_present(const QfsCoordinator *c);
/* Called when the available in-sync nodes are too few for a normal recovery. Returns TRUE if the
 * available nodes among `nodes`, in sync or not, together have every acknowledged write that
 * evictions have not given up. Returns FALSE if a catch-up suffices, or if the last attempt had to
 * stop because the same nodes were missing. */
gboolean qfs_degraded_start_is_possible(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns TRUE if the available nodes among `nodes` could form an in-sync set by a recovery, a
 * catch-up or a degraded start. Does not check that they are a majority. */
gboolean qfs_can_recover_with(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns the sequence number above which a degraded start (a recovery that uses out-of-sync
 * nodes) must scan. */
guint64 qfs_degraded_start_from(const QfsCoordinator *c);
/* Returns TRUE if the write `seq` was durable when `node` left the in-sync set. The node's row of
 * that write is then valid, whatever a later recovery has discarded (the rule on discarded rows). */
gboolean qfs_was_durable_when_left(const QfsCoordinator *c, guint node, guint64 seq);
/* A row that an earlier recovery discarded may be its key's last surviving copy, but only if enough
 * nodes hold discarded rows of that key. Returns that number of nodes, or 0 if discarded rows are
 * never needed. */
guint qfs_degraded_start_discarded_needed(const QfsCoordinator *c);
/* Returns the missing nodes that may have data of their own, or 0 if all of them were evicted. */
QfsNodeSet qfs_degraded_start_lacks(const QfsCoordinator *c);
/* Prepares a degraded start (a recovery that uses out-of-sync nodes) and returns its initial
 * in-sync set. That set is `members` or, if `members` is empty, a provisional member:
 * the previous one, or else the available node that left the in-sync set last. */
QfsNodeSet qfs_degraded_start_begin(QfsCoordinator *c, QfsNodeSet members);
/* Returns the missing nodes that the store is waiting for; see qfs_coordinator_waits_for. */
QfsNodeSet qfs_awaited_nodes(const QfsCoordinator *c);
/* Logs the nodes that the store is waiting for, unless the same set has already been logged. */
void qfs_degraded_start_log_waiting(QfsCoordinator *c);
/* Returns a text such as "nodes 2 3" that names the nodes that the store is waiting for, or NULL
 * if there are none. The caller frees the string. */
char *qfs_waits_for_text(const QfsCoordinator *c);
