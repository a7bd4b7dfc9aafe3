/* hedged_reads.h - direct reads from nodes that avoid waiting for a slow node.
 *
 * A read goes to a fast node first, and also to further nodes if the reply is late. A reply
 * counts only if its node is still allowed to serve the read when the reply arrives. The code is
 * in hedged_reads.c, read_chunks.c and read_record.c.
 *
 * All functions run inside a coordinator event and never block. Results and errors are delivered
 * to a callback in a QfsRead.
 */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

typedef struct QfsAsk QfsAsk;
/* Receives the result of a direct read. `read` is borrowed. The status QFS_NO_QUORUM means that
 * no eligible node replied; in that case read->node may be 0. */
typedef void (*QfsReadDone)(QfsCoordinator *c, QfsRead *read, gpointer data);
/* Sends the read `what` to `need` eligible nodes that are not in `except`. what->node must be 0.
 * Takes ownership of the members of `what`.
 *
 * The eligible nodes are qfs_readable() for a record, qfs_object_readable() for chunks and
 * qfs_listable() for a listing. The caller passes the current eligible nodes in `all`, leaving
 * out the unresponsive ones.
 *
 * `done` is called once per reply, `need` times in total, but never again after a failure. It is
 * not called before this function returns.
 *
 * With what->last_is_optional, the read fails with `is_late` set as soon as the last reply is late
 * and no other node is left to ask.
 */
void qfs_hedged_reads_ask(QfsCoordinator *c, const QfsRead *what, guint64 hash, QfsNodeSet all,
                          QfsNodeSet except, guint need, QfsReadDone done, gpointer data);
/* Handles a node's reply to a direct read. Takes ownership of `read`. */
void qfs_hedged_reads_receive(QfsCoordinator *c, QfsRead *read);
/* Stops waiting for direct reads at a node that was lost, so that other nodes are asked instead. */
void qfs_hedged_reads_peer_lost(QfsCoordinator *c, QfsPeer *peer);
/* Asks further nodes for reads whose replies are late, and fails reads that have timed out. */
void qfs_hedged_reads_tick(QfsCoordinator *c, gint64 now_us);
/* Frees all pending reads without calling their callbacks. */
void qfs_hedged_reads_clear(QfsCoordinator *c);
/* Returns for how many microseconds the node has left direct reads unanswered, or 0 if no read
 * is pending at that node. */
gint64 qfs_hedged_reads_oldest_us(const QfsCoordinator *c, const QfsPeer *peer, gint64 now_us);
/* Extends the deadlines of all pending reads by `by_us`, but only if the disks are slow. Other
 * delays do not matter, because a read never waits for other requests. */
void qfs_hedged_reads_extend_deadlines(QfsCoordinator *c, gint64 by_us, gboolean disks_are_slow);
/* Returns the estimated duration of a direct read at the node, in microseconds. */
gint64 qfs_hedged_reads_estimate(const QfsPeer *peer, gint64 now_us);
/* Returns the nodes that may serve directory listings. */
QfsNodeSet qfs_listable(const QfsCoordinator *c);
/* Returns the nodes that can each serve a read of the key with this hash on their own. These are
 * the key's usual replicas that are in sync. A node that only substitutes for an unavailable
 * replica does not qualify, because it lacks older writes. */
QfsNodeSet qfs_readable(const QfsCoordinator *c, guint64 hash);
/* Returns the node of `among` that comes first in the placement order of `hash`, or 0 if the set
 * is empty. */
guint qfs_pick(QfsCoordinator *c, guint64 hash, QfsNodeSet among);
/* Returns a node set that contains only read->node, or the empty set if read->node is 0. */
static inline QfsNodeSet qfs_read_bit(const QfsRead *read) {
  return read->node != 0 ? QFS_NODE_BIT(read->node) : 0;
}
/* Returns TRUE if a successful read contradicts the answer that it was to confirm. A tombstone
 * agrees with a missing row, because the nodes do not collect it at the same instant. */
gboolean qfs_read_contradicts(const QfsRead *read);
/* Handles a read that failed with QFS_IO. A corrupt row is queued for repair, and a corrupt
 * database is salvaged. Any other storage failure closes the node, unless `is_needed` says that no
 * other node can take its place. Does nothing for any other status, or if the node is no longer in
 * sync or has restarted since the read. */
void qfs_read_report(QfsCoordinator *c, const QfsRead *read, gboolean is_needed);
/* Reports a failed read of the rows with this hash (qfs_read_report). Returns TRUE if the caller
 * should try again, because another node can serve the read or will be able to after a salvage. */
gboolean qfs_read_failed(QfsCoordinator *c, guint64 hash, QfsRead *read);

/* Reads `count` chunks of the version `record`, starting at `index`, from one of `nodes`. The nodes
 * in `bad_at` are avoided if possible. A lost disk write can hide rows on one node, so a second
 * node, if available, is asked for newer rows unless every chunk comes from the version's last
 * write. The result has the newest copy of each chunk, or NULL if none of the nodes that answered
 * has one. NULL normally means a hole. If the value has no holes (qfs_record_is_dense), all
 * available nodes are asked, and NULL means that the chunk was discarded or lost. `done` is called
 * once, and not before this function returns. */
void qfs_chunks_read(QfsCoordinator *c, QfsRecord *record, guint64 index, guint count,
                     QfsNodeSet nodes, QfsNodeSet bad_at, QfsReadDone done, gpointer data);

G_END_DECLS
