/* start.h - start of the store and return of a node: recovery*.c, degraded_start.c, catchup.c. */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

void qfs_recovery_consider(QfsCoordinator *c);
/* The node has told what it remembers, perhaps after the start has chosen a view. */
void qfs_recovery_meet_latecomer(QfsCoordinator *c, QfsPeer *peer);
void qfs_recovery_peer_changed(QfsCoordinator *c, QfsPeer *peer);
void qfs_recovery_view_done(QfsCoordinator *c);
void qfs_recovery_free(QfsCoordinator *c);
gboolean qfs_recovery_is_degraded(const QfsCoordinator *c);
/* the next one; when it is to say what is void */
void qfs_recovery_mark_view(const QfsCoordinator *c, QfsView *view);
/* While keys are blocked, a node whose unsettled operations were not seen yet is a reason to begin
 * again. */
gboolean qfs_recovery_somebody_unseen(const QfsCoordinator *c);

/* In-sync nodes that answer with files that belong to the view. */
QfsNodeSet qfs_members_present(const QfsCoordinator *c);
/* `members` are too few. Is everything acknowledged at those who are there, in-sync nodes or
 * not? */
gboolean qfs_degraded_start_is_possible(const QfsCoordinator *c, QfsNodeSet members);
/* operations above this are to be looked at */
guint64 qfs_degraded_start_from(const QfsCoordinator *c);
/* operations up to this were settled when it left the in-sync set */
guint64 qfs_degraded_start_settled_at(const QfsCoordinator *c, guint node);
/* U3. At how many nodes must a key have void rows, for these to be all that is left of it? 0: they
 * never are. */
guint qfs_degraded_start_voids_needed(const QfsCoordinator *c);
/* the members to begin with */
QfsNodeSet qfs_degraded_start_begin(QfsCoordinator *c, QfsNodeSet members);
void qfs_degraded_start_tell(QfsCoordinator *c);   /* once, what is waited for */
char *qfs_waits_for_text(const QfsCoordinator *c); /* newly allocated; NULL: for nothing */
void qfs_catchup_start(QfsCoordinator *c, QfsPeer *peer);
void qfs_catchup_stop(QfsCoordinator *c, QfsPeer *peer);
void qfs_catchup_restart_all(QfsCoordinator *c); /* all begin anew when they are considered next */
void qfs_catchup_consider(QfsCoordinator *c);
gboolean qfs_catchup_was_from_nothing(const QfsPeer *peer); /* copied all that it has to hold */
/* Who has what the node has still to learn before it is in sync: each of them is needed for
 * that. */
QfsNodeSet qfs_catchup_sources(const QfsCoordinator *c, const QfsPeer *peer);
/* The trusted nodes are too few: will they do with those that can catch up from them? */
gboolean qfs_catchup_may_complete(const QfsCoordinator *c);
gboolean qfs_catchup_ready(const QfsCoordinator *c, const QfsPeer *peer);
guint qfs_catchup_progress(const QfsPeer *peer); /* percent */
void qfs_catchup_status(const QfsCoordinator *c, const QfsPeer *peer, QfsNodeStatus *out);

G_END_DECLS
