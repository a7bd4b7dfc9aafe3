/* peer.h - what the coordinator knows of a node, and requests to it: coordinator.c, rpc.c. */
#pragma once

#include "cluster/replicas/coordinator_types.h"
#include "cluster/replicas/waiters.h"

G_BEGIN_DECLS

/* CLOSED -> OPENING -> KNOWN -> (TRUSTED | JOINING -> TRUSTED); any -> CLOSED; TRUSTED, JOINING,
 * KNOWN -> SUSPECT (silent) -> OPENING (greeted anew). */
typedef enum {
  PEER_CLOSED,  /* no process */
  PEER_OPENING, /* started, not yet answered HELLO */
  PEER_KNOWN,   /* answered; holds nothing that counts yet */
  PEER_JOINING, /* catching up: gets every new write, counts for nothing */
  PEER_TRUSTED, /* in-sync node and has everything that the in-sync set promises */
  PEER_SUSPECT, /* silent for too long; its process may live */
} QfsPeerState;

typedef struct {
  guint index;
  QfsPeerState state;
  guint64 incarnation;
  guint64 process; /* incarnation of the running process; 0: none */
  gint64 opening_since_us;
  gboolean wanted;  /* to be up: the operator did not close it */
  gboolean crashed; /* closed by QFS_NODE_CRASH */
  gboolean evicted; /* given up by command, until it is in sync again */
  char *quarantine; /* why what lies beside its replica was quarantined; NULL: nothing does */
  guint64 quarantine_process; /* whose news of that were counted */
  char *quarantine_wanted;    /* its replica is to be quarantined for this reason, not emptied */
  guint unreachable_rows;     /* bad ones that were not there by the name they tell */
  guint bad_rows;             /* found since it was started */
  gint64 catchup_at_us;       /* its catch-up met a bad row: again not before */
  gboolean rebuild;           /* what it holds is not to be believed: wipe before joining */
  gboolean filled;            /* ... which was done, and what it holds since then may stay */
  gboolean damaged;           /* to be wiped whatever the view says */
  gboolean restored;          /* the rebuild makes good for what was there and could not be used */
  gboolean retired;           /* no longer part of the store: its replica is being removed */
  char *reason;               /* why it failed; NULL: it did not */
  gint64 retry_at_us;         /* failed: try to open again then */
  guint retries;
  QfsNodeMeta meta; /* as of HELLO */
  QfsReplicaStats stats;
  gint64 silent_since_us; /* latest sign of life while requests are unanswered, else 0 */
  gint64 alive_us;        /* latest sign of life */
  guint64 outstanding;
  GQueue rpcs;                /* QfsRpc not answered, oldest first */
  gint64 rpc_us;              /* usual time from a request to its answer */
  gint64 late_us, late_at_us; /* the longest one lately, as of then: liveness.c */
  gint64 read_us, read_at_us; /* usual time of a direct read, as of then: hedged_reads.c */
  gint64 unread_since_us;  /* first direct read since the latest one that was answered; 0: none */
  gint64 greeted_us;       /* OPENING: greeted anew at; 0: its process was started */
  guint suspicions;        /* SUSPECT so many times in a row: asked less and less often */
  gint64 trusted_since_us; /* 0: it never was */
  GHashTable *missed;      /* hashes of keys: lag.c; NULL: none */
  gboolean is_slow; /* given up because of its disk, and not TRUSTED since; its process is there */
  QfsCatchup *catchup; /* JOINING */
  gboolean stopping;   /* node_stop asked for, not yet gone */
} QfsPeer;

/* Marks the peer for rebuilding if its file does not belong to the view. */
void qfs_peer_judge(QfsCoordinator *c, QfsPeer *peer);
void qfs_peer_start(QfsCoordinator *c, QfsPeer *peer);
void qfs_peer_greet(QfsCoordinator *c, QfsPeer *peer);
void qfs_peer_lost(QfsCoordinator *c, QfsPeer *peer, QfsPeerState state);
void qfs_peer_fail(QfsCoordinator *c, QfsPeer *peer, const char *reason, gboolean rebuild);
/* Takes over what the reply says of a replica that was quarantined. */
void qfs_peer_note_quarantine(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* Every reply passes here: QFS_IO means that the node failed. FALSE: the reply is of no use. After
 * QFS_NO_SPACE the node is there, and the caller asks again or does without. */
gboolean qfs_peer_reply_ok(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* The same for who waits for this very node and asks only once: without space for it the node has
 * failed, too. `reply` may be NULL. */
gboolean qfs_peer_has_done(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* Nodes that lately had no space for their marks, or to remove something, fail if the others can do
 * without them. */
void qfs_peers_leave_full(QfsCoordinator *c);

/* ---- requests to nodes: rpc.c ---- */

/* `reply` NULL: the node is gone or was greeted anew; the outcome is unknown. */
typedef void (*QfsRpcDone)(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data);

typedef struct {
  guint64 cookie;
  guint node;
  gint64 sent_us, first_us;
  guint tries;
  QfsMessage *message; /* kept for repetition */
  QfsRpcDone done;
  gpointer data;
  GList link; /* in its peer's rpcs */
} QfsRpc;

/* Takes `message` over; sets epoch, incarnation and cookie. */
void qfs_rpc_send(QfsCoordinator *c, QfsPeer *peer, QfsMessage *message, QfsRpcDone done,
                  gpointer data);
void qfs_rpc_receive(QfsCoordinator *c, QfsMessage *reply);
void qfs_rpc_drop_peer(QfsCoordinator *c, QfsPeer *peer); /* ends its requests with NULL replies */
/* Nobody waits for the answers any more: these requests are not repeated under epochs to come. The
 * keys that they bring may have been deleted, and forgotten, by then. */
void qfs_rpc_leave_in_epoch(const QfsPeer *peer, QfsRpcDone done);
void qfs_rpc_post(QfsCoordinator *c, QfsMessage *message); /* sends what has no answer of its own */
void qfs_rpc_tick(QfsCoordinator *c, gint64 now_us);
/* the request that waits longest; 0: none does */
gint64 qfs_rpc_oldest_us(const QfsPeer *peer, gint64 now_us);

/* ---- who is away, and who only waits for its disk: liveness.c ---- */

void qfs_liveness_tick(QfsCoordinator *c, gint64 now_us);
void qfs_heartbeat_receive(QfsCoordinator *c, const QfsMessage *reply);
void qfs_peer_answered(QfsPeer *peer, gint64 took_us, gint64 now_us);
gint64 qfs_peer_late_us(const QfsPeer *peer, gint64 now_us);
/* What takes so long is of no use: enough others are several times quicker. */
gboolean qfs_peer_is_left_behind(const QfsCoordinator *c, const QfsPeer *peer, gint64 took_us);
/* Trusted nodes that have given no sign of life for long but can't be given up: nobody should wait
 * for them. */
QfsNodeSet qfs_peers_silent(const QfsCoordinator *c);
/* the same for direct reads, which can go elsewhere: earlier */
QfsNodeSet qfs_peers_mute(const QfsCoordinator *c);
/* Would these nodes do without the others? */
gboolean qfs_peers_suffice(const QfsCoordinator *c, QfsNodeSet nodes);
/* Those of `silent`, which is qfs_peers_silent, that the others can't do without: what needs them
 * fails. */
QfsNodeSet qfs_peers_missing(const QfsCoordinator *c, QfsNodeSet silent);
gboolean qfs_is_cut_off(const QfsCoordinator *c, QfsNodeSet missing); /* the rest is no majority */
/* There is no quorum, and would be with nodes that are present and out of the in-sync set because
 * of their disks: what needs one waits. */
gboolean qfs_waits_for_outsiders(const QfsCoordinator *c);
/* Is what can't be done now possible soon? A new view is being decided, or one is waited for as
 * above. */
gboolean qfs_is_held_up(const QfsCoordinator *c);
/* TRUE: it is; `again` is called when it is not any more, and every now and then. */
gboolean qfs_wait_while_held_up(QfsCoordinator *c, QfsResume again, gpointer data);
void qfs_held_up_look(QfsCoordinator *c); /* after each event, while somebody waits */

/* A background run may end before its replies come. So its requests carry a ticket with its id as
 * their `data`, and no pointer to it. */
static inline gpointer qfs_ticket_new(guint64 id) {
  return g_memdup2(&id, sizeof id);
}

/* Frees the ticket, and returns its id. */
static inline guint64 qfs_ticket_redeem(gpointer ticket) {
  g_autofree guint64 *id = ticket;
  return *id;
}

G_END_DECLS
