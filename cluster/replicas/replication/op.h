/* op.h - the life of a request in the coordinator: its deadline, its locks, its answer.
 *
 * An op that cannot go on waits in exactly one place: for a lock, an acknowledgement, a node's
 * answer, or parked. Its `step` is called when it may go on. An op is answered at its deadline at
 * the latest, and lives on while something refers to it.
 */
#pragma once

#include "cluster/kv.h"
#include "cluster/replicas/replication/key_state.h"

G_BEGIN_DECLS

#define QFS_NODE_PATIENCE 10 /* timeouts until a request to open or close a node ends */

typedef void (*QfsOpStep)(QfsCoordinator *c, QfsOp *op);
/* The answer to a request of the coordinator itself. The request is freed afterwards. */
typedef void (*QfsOwnDone)(QfsCoordinator *c, const QfsRequest *request, gpointer data);

struct QfsOp {
  QfsRequest *request; /* NULL once answered */
  QfsOwnDone own_done; /* NULL: the request is a user's */
  gpointer own_data;
  gint64 began_us, deadline_us;
  GList link; /* in c->ops, by deadline */
  guint refs;
  QfsOpStep step;                 /* NULL: it never parks or locks */
  QfsOpStep on_release;           /* gives up what it holds beside keys; or NULL */
  gboolean sent;                  /* something left for a node: the outcome is no longer certain */
  gboolean dead;                  /* answered before anything was sent */
  gboolean stalled;               /* in c->stalled */
  gboolean waits_its_turn;        /* for other requests of this mount, not for nodes */
  QfsKey *keys[QFS_TXN_KEYS_MAX]; /* in use; in the order of locking */
  guint n_keys;
  struct {
    guint asked;      /* nodes whose figures are awaited */
    gint64 again_us;  /* not asked again before */
    gboolean is_last; /* if there is no space by the figures asked for last, there is none */
  } space;            /* disk_space.c */
  guint64 reserved;   /* bytes of the store's size: quota.h */

  /* For the code that serves the request. */
  guint stage, tries;
  QfsNodeSet bad_at; /* nodes where its read met a bad row */
  gpointer extra;
  GDestroyNotify extra_free;
};

QfsOp *qfs_op_new(QfsCoordinator *c, QfsRequest *request, QfsOpStep step);
QfsOp *qfs_op_ref(QfsOp *op);
void qfs_op_unref(QfsCoordinator *c, QfsOp *op);
/* Answers the request, once. An op that has sent nothing is dead then, and is released. */
void qfs_op_finish(QfsCoordinator *c, QfsOp *op, QfsStatus status);
/* At the head of every step. A dead op passes on the lock that it has just been given. */
gboolean qfs_op_is_dead(QfsCoordinator *c, QfsOp *op);
/* Where requests of this kind are counted; NULL: they change nothing. */
guint64 *qfs_change_counter(QfsCoordinator *c, const QfsRequest *request);

/* ---- keys ---- */

/* Adds a key to op->keys, unless it is there. */
QfsKey *qfs_op_use_key(QfsCoordinator *c, QfsOp *op, const char *name);
/* FALSE: the op waits for one of them. */
gboolean qfs_op_lock_keys(QfsOp *op);
void qfs_op_unlock_keys(QfsCoordinator *c, QfsOp *op);
/* Gives up the keys and all else that others may wait for. */
void qfs_op_release(QfsCoordinator *c, QfsOp *op);
/* Can its keys be written now? FALSE: the op is parked, or was refused. */
gboolean qfs_op_may_write(QfsCoordinator *c, QfsOp *op);
gboolean qfs_key_has_quorum(QfsCoordinator *c, const QfsKey *key, QfsNodeSet silent);

/* ---- waiting ---- */

/* The op is stepped again after the next event. */
void qfs_op_park(QfsCoordinator *c, QfsOp *op);
/* The same when it waits for other requests: that time does not count for its deadline. */
void qfs_op_park_behind_others(QfsCoordinator *c, QfsOp *op);
void qfs_op_resume(QfsCoordinator *c, QfsOp *op);
void qfs_ops_resume(QfsCoordinator *c); /* all that are parked */

/* ---- deadlines ---- */

/* It takes many steps, and has got one further: its time begins again. */
void qfs_op_goes_on(QfsCoordinator *c, QfsOp *op);
/* All deadlines but those of NODE; or of these only those of requests that wait for others. */
void qfs_ops_prolong(QfsCoordinator *c, gint64 by_us, gboolean all);
void qfs_ops_tick(QfsCoordinator *c, gint64 now_us);

G_END_DECLS
