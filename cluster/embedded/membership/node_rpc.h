/* node_rpc.h - requests to nodes and their replies.
 *
 * The callback of a request is called at most once, with the reply or with NULL if the node was
 * lost first. Replies from an earlier incarnation of a node are dropped. Callers pass each reply to
 * qfs_peer_reply_ok or qfs_peer_require_reply_ok, which handle errors. All functions run inside a
 * coordinator event and never block.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Callback that receives the reply to a request. The reply is freed after the callback returns.
 * `reply` is NULL if the node was lost or got a new incarnation before it replied, and the
 * outcome of the request is then unknown. */
typedef void (*QfsRpcDone)(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data);

typedef struct {
  guint64 cookie;
  guint node;
  gint64 sent_us, first_us;
  guint tries;
  /* Copy of the request for resending, or NULL if links do not lose messages. */
  QfsMessage *message;
  QfsRpcDone done;
  gpointer data;
  GList link; /* Link in the node's queue of unanswered requests (QfsPeer.rpcs). */
} QfsRpc;

/* Sends a request to the node and sets its epoch, incarnation and cookie. Takes ownership of
 * `message`. `done` receives the reply, and may be NULL if no reply is wanted. */
void qfs_rpc_send(QfsCoordinator *c, QfsPeer *peer, QfsMessage *message, QfsRpcDone done,
                  gpointer data);
/* Passes a reply to the callback of its request, unless it is a duplicate or outdated. Frees
 * `reply`. */
void qfs_rpc_receive(QfsCoordinator *c, QfsMessage *reply);
/* Ends all unanswered requests to the node by calling their callbacks with NULL replies. */
void qfs_rpc_drop_peer(QfsCoordinator *c, QfsPeer *peer);
/* Prevents the node's unanswered requests that have the callback `done` from being resent under
 * a later epoch. Call this when their replies are no longer needed. A late resend could
 * otherwise restore a key that has since been deleted and whose tombstone has been collected. */
void qfs_rpc_fence_to_epoch(const QfsPeer *peer, QfsRpcDone done);
/* Pings those of `nodes` that have no unanswered request. A node's silence is noticed only while it
 * owes a reply (liveness.c). */
void qfs_rpc_ping(QfsCoordinator *c, QfsNodeSet nodes);
/* Asks the nodes for their statistics, which otherwise lag behind the writes until a sync round. A
 * node answers before it answers any later request. */
void qfs_rpc_refresh_stats(QfsCoordinator *c);
/* Sends a message without tracking a reply. Takes ownership of `message`. */
void qfs_rpc_post(QfsCoordinator *c, QfsMessage *message);
/* Pings idle nodes, resends unanswered requests on lossy links, and retries failed and
 * unresponsive nodes. */
void qfs_rpc_tick(QfsCoordinator *c, gint64 now_us);
/* Returns the age in microseconds of the node's oldest unanswered request, or 0 if there is
 * none. */
gint64 qfs_rpc_oldest_us(const QfsPeer *peer, gint64 now_us);

/* Allocates a ticket that holds the id of a background job. A job may end before its replies
 * arrive, so its requests carry a ticket as their `data` instead of a pointer to the job. */
static inline gpointer qfs_ticket_new(guint64 id) {
  return g_memdup2(&id, sizeof id);
}

/* Frees a ticket from qfs_ticket_new and returns the job ID that it held. */
static inline guint64 qfs_ticket_take_id(gpointer ticket) {
  g_autofree guint64 *id = ticket;
  return *id;
}
/* These functions allocate and free the module's state. */
void qfs_rpc_init(QfsCoordinator *c);
void qfs_rpc_clear(QfsCoordinator *c);

/* The state in c->rpc. Code in other folders only reads it. */
typedef struct QfsRpcState {
  /* Maps the identifier (cookie) of each unanswered request to its QfsRpc. */
  GHashTable *by_cookie;
  guint64 next_cookie;
  gint64 ping_at_us, repeat_at_us;
} QfsRpcState;
