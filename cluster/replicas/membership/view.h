/* view.h - epochs, the in-sync set and who holds what; what is settled: view.c, partial_starts.c,
 * pending_work.c, cluster/replicas/replication/sync.c, cluster/replicas/replication/idle.c. */
#pragma once

#include "cluster/replicas/coordinator_types.h"
#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* Looks whether the in-sync set should change and whether quorum is there; starts a proposal if
 * so. */
void qfs_view_evaluate(QfsCoordinator *c);
void qfs_view_propose(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base);
void qfs_view_propose_layout(QfsCoordinator *c, QfsNodeSet in_sync, QfsNodeSet base, guint nodes,
                             guint replicas);
/* May the in-sync set shrink to `in_sync` without leaving a key with no holder that is whole? */
gboolean qfs_view_allows(const QfsCoordinator *c, QfsNodeSet in_sync);
/* The mark of who is in the in-sync set. One of the in-sync set may know of settled operations of
 * earlier lives of which this one, started without it, did not: the others have them, by other
 * numbers perhaps. Their marks follow, or by its word they would look like older copies to the next
 * start. */
guint64 qfs_view_settled_by_any(const QfsCoordinator *c, QfsNodeSet in_sync);
/* Why the node's file does not belong to this view and must be rebuilt; NULL: it does. */
const char *qfs_view_objection(const QfsView *view, const QfsNodeMeta *meta, guint64 settled,
                               gboolean *out_is_damage);
/* It was emptied, and what it holds since then is sound, but not all. */
gboolean qfs_view_is_filled(const QfsView *view, const QfsNodeMeta *meta);
void qfs_view_update_blocked(QfsCoordinator *c);
/* All that anybody missed is at the in-sync nodes: what is known of earlier sets does not matter
 * any more. What they were given of that has numbers above `found_after`. */
void qfs_view_begin_phase(QfsCoordinator *c, guint64 found_after);
/* N and K of the view in force, and its nodes. A majority of K replicas acknowledges. */
guint qfs_view_nodes(const QfsCoordinator *c);
guint qfs_replicas(const QfsCoordinator *c);
QfsNodeSet qfs_view_all(const QfsCoordinator *c);
static inline guint qfs_write_quorum(guint replicas) {
  return replicas / 2 + 1;
}
gboolean qfs_view_is_majority(const QfsView *view, QfsNodeSet nodes);
/* Are there enough nodes in `nodes` for a decision on the view? */
gboolean qfs_view_has_majority(const QfsCoordinator *c, QfsNodeSet nodes);
/* Who held the key under such a set; and: have so many of them been seen that every write that they
 * may have acknowledged was? */
QfsNodeSet qfs_set_holders(const QfsViewSet *set, guint64 hash);
gboolean qfs_set_was_met(const QfsViewSet *set, guint64 hash, QfsNodeSet seen);
QfsNodeSet qfs_peers_in(const QfsCoordinator *c, QfsPeerState state);
QfsNodeSet qfs_peers_alive(const QfsCoordinator *c); /* answer messages */
/* answer with files that belong to the view */
QfsNodeSet qfs_peers_intact(const QfsCoordinator *c);
gboolean qfs_can_write(const QfsCoordinator *c);
QfsNodeSet qfs_holders(const QfsCoordinator *c, guint64 hash); /* in the in-sync set */
/* an unseen newer version may exist */
gboolean qfs_is_blocked(const QfsCoordinator *c, guint64 hash);
QfsNodeSet qfs_view_hidden(const QfsCoordinator *c); /* nodes that may have such versions */
/* An unsettled set of the view; of too many to remember any node may have been a member. */
QfsViewSet qfs_view_unsettled(const QfsCoordinator *c, guint i);
/* May the unsettled set `i` hide versions of the key, or of some key (NULL), from a start that met
 * these nodes? */
gboolean qfs_view_set_hides(const QfsCoordinator *c, guint i, const guint64 *hash, QfsNodeSet seen,
                            QfsNodeSet given_up);
/* Any write quorum may have what nobody else has, until everything is settled. */
void qfs_view_add_all(QfsView *view);
void qfs_view_suspect_all(QfsCoordinator *c);

/* ---- what starts did without, that could not say so of all keys: partial_starts.c ---- */

/* 0: nothing is known that speaks against operation `seq` on the key; else the number from which on
 * operations are of lives that began without it. */
guint64 qfs_partial_start_voids(const QfsCoordinator *c, guint64 seq, guint64 hash);
/* this life has begun without whom it did not meet */
void qfs_partial_start_note(const QfsCoordinator *c, QfsView *view);
/* all of before this life is */
void qfs_partial_starts_settled(const QfsCoordinator *c, QfsView *view);

/* ---- settling: cluster/replicas/replication/sync.c ---- */

#define QFS_SETTLE_DELAY_US (300 * 1000)
#define QFS_CLOSING_DELAY_US 2000
#define QFS_CEILING_AHEAD_MS 60000
#define QFS_NUMBERS_AHEAD 65536

void qfs_settle_dirty(QfsCoordinator *c);
/* Without the usual delay: what is not settled makes further work dear. */
void qfs_settle_soon(QfsCoordinator *c);
/* The number of an operation that does nothing. When the settled mark has passed it, it has passed
 * all rows that are there now, also those of earlier lives. */
guint64 qfs_settle_position(QfsCoordinator *c);
void qfs_settle_now(QfsCoordinator *c);
void qfs_settle_tick(QfsCoordinator *c, gint64 now_us);

void qfs_ceiling_raise(QfsCoordinator *c);
/* A file's number that was never given before; 0: not before c->raising_ceiling has ended, or not
 * without a majority. */
guint64 qfs_next_number(QfsCoordinator *c);

/* ---- what a start needs to know of that, whoever is missing: cluster/replicas/replication/idle.c ---- */

/* all is settled, and the in-sync nodes know that */
gboolean qfs_is_at_rest(const QfsCoordinator *c);
gboolean qfs_may_rest(const QfsCoordinator *c);
/* An operation has begun, with the number c->last_seq. */
void qfs_rest_end(QfsCoordinator *c, gboolean durable);
/* Does a majority know that? Before that nothing is acknowledged. `durable`: on stable storage. */
gboolean qfs_rest_has_ended(const QfsCoordinator *c, gboolean durable);
/* those of them who may not know it */
void qfs_rest_tell_woken(QfsCoordinator *c, QfsNodeSet nodes);
/* TRUE: now a majority does */
gboolean qfs_rest_note_reply(QfsCoordinator *c, const QfsMessage *reply);
/* it may come back with less than it knew */
void qfs_rest_forget_peer(QfsCoordinator *c, QfsPeer *peer);
/* TRUE: all is settled, and the round of settling that begins says so: c->rest.rested. */
gboolean qfs_rest_begin(QfsCoordinator *c);
void qfs_rest_learn(QfsCoordinator *c, const QfsNodeMeta *meta); /* of a node that was opened */
/* The store was at rest: what the view calls unsettled is settled. */
void qfs_rest_consider_start(QfsCoordinator *c);

/* ---- what is left to do: pending_work.c ---- */

gboolean qfs_is_settled(const QfsCoordinator *c);
/* The number up to which the node, which is not in sync, has only what was acknowledged. */
guint64 qfs_catchup_from(const QfsCoordinator *c, const QfsPeer *peer);
gboolean qfs_resize_is_wanted(const QfsCoordinator *c);
gboolean qfs_strays_are_due(const QfsCoordinator *c);     /* to be done or under way */
gboolean qfs_strays_are_removed(const QfsCoordinator *c); /* the next view may say so */

G_END_DECLS
