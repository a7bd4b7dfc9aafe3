/* liveness.h - distinguishes nodes that are unreachable from nodes that only wait for their disks.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/core/waiters.h"

/* Sends heartbeats, stops using unresponsive and slow nodes, and pauses request deadlines while
 * requests wait only for disks or for each other. */
void qfs_liveness_tick(QfsCoordinator *c, gint64 now_us);
/* Records a node's reply to a heartbeat. The caller keeps ownership of `reply`. */
void qfs_heartbeat_receive(QfsCoordinator *c, const QfsMessage *reply);
/* Records that the node has answered a request after took_us microseconds. */
void qfs_peer_answered(QfsPeer *peer, gint64 took_us, gint64 now_us);
/* Returns the node's worst recent response time in microseconds. The value decays over time. */
gint64 qfs_peer_worst_latency_us(const QfsPeer *peer, gint64 now_us);
/* Returns TRUE if the store can do without a node that takes took_us to respond, because enough
 * other nodes are several times faster. */
gboolean qfs_peer_is_too_slow(const QfsCoordinator *c, const QfsPeer *peer, gint64 took_us);
/* Returns the in-sync nodes that have been silent for a long time but could not be removed from
 * the in-sync set. Requests should not wait for them. */
QfsNodeSet qfs_peers_silent(const QfsCoordinator *c);
/* Like qfs_peers_silent, but with a shorter time limit. Used for direct reads, which can go to
 * another replica. */
QfsNodeSet qfs_peers_silent_for_reads(const QfsCoordinator *c);
/* Returns TRUE if `nodes` include a responding majority and enough in-sync nodes to form a valid
 * in-sync set. */
gboolean qfs_peers_suffice(const QfsCoordinator *c, QfsNodeSet nodes);
/* Returns the unresponsive nodes `silent` (from qfs_peers_silent) if the store cannot do without
 * them, and 0 otherwise. Requests that need the returned nodes fail. */
QfsNodeSet qfs_peers_missing(const QfsCoordinator *c, QfsNodeSet silent);
/* Returns TRUE if nodes are missing and the remaining nodes are not a majority. */
gboolean qfs_is_cut_off(const QfsCoordinator *c, QfsNodeSet missing);
/* Returns TRUE if the reachable nodes can write every key only with the help of nodes that were
 * removed from the in-sync set for slow disks. Requests that need a quorum then wait instead of
 * failing. Returns FALSE before the store has started and while it is closing. */
gboolean qfs_waits_for_slow_nodes(const QfsCoordinator *c);
/* Returns the nodes that are rewriting a corrupt database or catching up afterwards. */
QfsNodeSet qfs_peers_salvaging(const QfsCoordinator *c);
/* Returns TRUE if requests that cannot proceed now should wait, because slow nodes are expected to
 * restore the quorum, or because a recovery, a view change or a salvage is in progress and a
 * majority still responds. Returns FALSE before the store has started and while it is closing. */
gboolean qfs_quorum_is_pending(const QfsCoordinator *c);
/* If a quorum is expected soon (qfs_quorum_is_pending), queues the callback `again` and returns
 * TRUE. The callback is called once, when the wait ends or after a short interval. */
gboolean qfs_wait_for_pending_quorum(QfsCoordinator *c, QfsResume again, gpointer data);
/* Calls the callbacks that qfs_wait_for_pending_quorum has queued, if they are due. Called after
 * each event while any callback is queued. */
void qfs_quorum_waiters_poll(QfsCoordinator *c);

/* The state in c->liveness. Code in other folders only reads it. */
typedef struct QfsLiveness {
  gint64 beat_at_us;
  /* Time at which the coordinator last considered extending request deadlines. */
  gint64 looked_us;
  /* Callbacks that qfs_wait_for_pending_quorum has queued until writes are possible again. */
  GQueue quorum_waiters;
  /* Latest time at which the callbacks in quorum_waiters are resumed, even without a quorum. */
  gint64 quorum_wait_until_us;
} QfsLiveness;

/* Returns the activity of the node's thread, or NULL if the environment reports none. */
const QfsActivity *qfs_peer_activity(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns the microseconds for which the node has had a request pending without any progress. */
gint64 qfs_peer_stalled_us(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the node is reachable, but its disk has kept it from answering a HELLO and has
 * completed nothing for ten minutes. */
gboolean qfs_peer_is_hung(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE if the node is opening, converting or salvaging its replica, or waiting for its turn
 * to do so, and is not hung. */
gboolean qfs_peer_is_opening(const QfsCoordinator *c, const QfsPeer *peer);
