/* replicated_write.h - replicated writes on their way to the nodes, and what has to be there before
 * them. */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* More than this on its way and new writes wait: memory stays bounded when a node is slow. */
#define QFS_WRITE_BYTES_MAX (32u << 20)
#define QFS_WRITES_MAX 4096

typedef void (*QfsWriteDone)(QfsCoordinator *c, QfsReplicatedWrite *write, gpointer data);

struct QfsReplicatedWrite {
  guint64 seq;
  QfsMessage *message; /* template; records are cut down to each node's own */
  guint n_hashes;
  guint64 *hashes; /* one per record; or one for all that the message carries */
  gboolean split;  /* node gets only the records it holds (hashes[i] belongs to record i) */
  QfsNodeSet acked, outstanding, full;
  gint64 full_since_us; /* first answer for lack of space; 0: none */
  gboolean tainted;     /* lack of space does not prove that it was not applied */
  gboolean quorum;
  gboolean precedes_versions; /* an intent or a past version: later versions of its keys wait */
  /* what it names is being discarded: newer versions are known, and a node gets these before */
  gboolean obsolete;
  /* complete when all holders have it, though the in-sync set be smaller than a write quorum */
  gboolean recovery;
  guint round; /* of split writes: answers of an earlier round are for other parts */
  gsize bytes;
  QfsWriteDone on_quorum; /* once; NULL after it was called */
  /* once, when every holder has it; the write is kept until it is settled */
  QfsWriteDone on_complete;
  /* no space anywhere, nothing applied; the write is freed afterwards; or NULL */
  QfsWriteDone on_refused;
  gpointer data;
  GList link; /* in c->writes.under_way, by seq */
};

/* Sends a write under the number that qfs_next_seq gave last; hashes are copied. Must be called
 * only while writes are possible. */
QfsReplicatedWrite *qfs_write_start(QfsCoordinator *c, QfsMessage *message, const guint64 *hashes,
                                    guint n_hashes, gboolean split, gpointer data,
                                    QfsWriteDone on_quorum, QfsWriteDone on_complete,
                                    QfsWriteDone on_refused);
/* The number of the next write; records and chunks of it carry it. */
guint64 qfs_next_seq(QfsCoordinator *c);
void qfs_writes_dispatch(QfsCoordinator *c); /* after a view change or a new joiner */
gboolean qfs_write_is_under_way(QfsCoordinator *c, guint64 seq); /* not yet at all holders */
void qfs_write_forget(QfsCoordinator *c, guint64 seq); /* complete, and not to be sent again */
/* The object is garbage: who lacks chunks of it, perhaps for want of space, does not get them after
 * they were discarded. */
void qfs_writes_end_chunks(QfsCoordinator *c, QfsObjectId id);
/* Has a node refused a write for lack of space that is still under way? That may last for ever. */
gboolean qfs_writes_lack_space(const QfsCoordinator *c);
void qfs_writes_tick(QfsCoordinator *c, gint64 now_us);
void qfs_writes_revive(QfsCoordinator *c);                     /* after the in-sync set changed */
void qfs_writes_join(QfsCoordinator *c);                       /* after a node began to join */
void qfs_writes_settled(QfsCoordinator *c);                    /* after the mark moved */
void qfs_writes_forget_peer(QfsCoordinator *c, QfsPeer *peer); /* its outstanding bits */
QfsNodeSet qfs_write_targets(QfsCoordinator *c, const QfsReplicatedWrite *write);
QfsNodeSet qfs_key_targets(QfsCoordinator *c, guint64 hash); /* of what changes the key alone */

/* ---- what nodes that are away miss: cluster/replicas/membership/lag.c ---- */

void qfs_missed_note(QfsCoordinator *c, const QfsReplicatedWrite *write); /* it is complete */
void qfs_missed_forget(QfsPeer *peer); /* it is in sync, or ends */
/* keys, QFS_BEHIND_MAX at most; -1: it is not known */
gint64 qfs_missed_count(const QfsPeer *peer);

/* ---- what must come first: prerequisites.c ---- */

/* Nodes that must not get it yet: what has to be there before it is on its way to them. */
QfsNodeSet qfs_prerequisites_missing(QfsCoordinator *c, const QfsRecord *record);
QfsNodeSet qfs_write_prerequisites_missing(QfsCoordinator *c, const QfsReplicatedWrite *write);
/* The same of the chunks of the object which a record with number `seq` may name. */
QfsNodeSet qfs_prerequisite_chunks_missing(QfsCoordinator *c, QfsObjectId id, guint64 seq);
/* May `write` have been held back because of `first`, which is chunks or an intent? */
gboolean qfs_write_waits_for(const QfsReplicatedWrite *write, const QfsReplicatedWrite *first);
/* Does some record of it name the object? */
gboolean qfs_write_names(const QfsReplicatedWrite *write, QfsObjectId id);

/* ---- records to be copied to a node that lacks what must come first: deferred_copies.c ---- */

/* TRUE: not yet, and it was added to `deferred`. */
gboolean qfs_deferred_add(QfsCoordinator *c, GPtrArray *deferred, guint node, QfsRecord *record);
/* Takes those out that need not wait any more; NULL: none. Then the view is evaluated again when
 * that may have changed. */
GPtrArray *qfs_deferred_take(QfsCoordinator *c, GPtrArray *deferred, guint node);
void qfs_deferred_wake(QfsCoordinator *c); /* something has arrived somewhere, or does not come */
/* For the metrics: the rows of the message are copied to a node. */
void qfs_count_copied(QfsCoordinator *c, const QfsMessage *message);

G_END_DECLS
