/* lost_writes.h - keeps a node whose disk has lost writes from being the only source of any data.
 *
 * A disk that loses the same write in a table and in all its indexes leaves a valid database. Only
 * the row sums in its metadata show the loss (storage/sqlite/verify.h), and they do not say which
 * rows it affects. If other nodes caught up from that disk alone, they would later outvote the
 * intact copies.
 *
 * Such a node is therefore *excluded* when it would be an only source. It counts as down until the
 * store accepts writes without it, and then catches up. Nothing is deleted from it. Once all nodes
 * are back, a scrub repairs its rows and corrects its sums (repair/scrub.c).
 *
 * Likewise, nothing is changed or deleted on the evidence of one replica until its node has been checked
 * (qfs_unchecked_sources, qfs_has_bad_source). This applies to the record and the chunks on which a write
 * builds, to the coordinator's own listings, and to the search for the owners of chunks.
 *
 * If a second disk is bad or evicted, or keys have only one replica, waiting may never bring a better
 * copy, so the node is used as it is, and a catch-up from it reports the possible loss.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/membership/node_rpc.h"

/* Asks the lowest of `nodes`, which must be responding, whether it has lost writes. `done` receives
 * the reply as from qfs_rpc_send(). For is_disputed, see QfsMessage. */
void qfs_lost_writes_check(QfsCoordinator *c, QfsNodeSet nodes, gboolean is_disputed,
                           QfsRpcDone done, gpointer data);
/* Records and logs that the node has lost writes, if its successful `reply` says so. */
void qfs_lost_writes_note(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* Returns the in-sync nodes that are known to have lost writes. */
QfsNodeSet qfs_lost_writes_nodes(const QfsCoordinator *c);
/* Returns TRUE if `nodes` is a single node, and other nodes must have what it has lost. */
gboolean qfs_lost_writes_are_elsewhere(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns those of `nodes` that must be checked before a change relies on one of them alone. A check
 * is valid until the in-sync set changes. */
QfsNodeSet qfs_unchecked_sources(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns TRUE if one of `nodes` is known to have lost writes that other nodes must have. */
gboolean qfs_has_bad_source(const QfsCoordinator *c, QfsNodeSet nodes);
/* Called with a successful reply that is about to be used as an only source. Returns FALSE if the
 * node has been excluded instead, which has the effects of qfs_peer_fail(). */
gboolean qfs_accept_only_source(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* Returns TRUE if the node has been excluded and must not be restarted yet. */
gboolean qfs_stays_excluded(const QfsCoordinator *c, const QfsPeer *peer);

/* A durable version has been on all its replicas. If only one has it now, either the others have lost
 * its write, or that one has lost its removal. The version is invalid only if its disk is shown to
 * have lost writes and the others to be intact. A zeroed struct is a new dispute. */
typedef struct {
  QfsNodeSet checked, with_lost_writes;
} QfsDispute;

/* Returns the nodes to check next, or 0 if the dispute is decided. `single` has the version, and
 * `others` contradict it. */
QfsNodeSet qfs_dispute_unchecked(const QfsCoordinator *c, const QfsDispute *dispute,
                                 QfsNodeSet single, QfsNodeSet others);
/* Records the result of a check of `node`. */
void qfs_dispute_note(QfsDispute *dispute, guint node, gboolean has_lost_writes);
/* Returns TRUE if the version on `single` is invalid. */
gboolean qfs_dispute_rejects(const QfsDispute *dispute, QfsNodeSet single, QfsNodeSet others);
