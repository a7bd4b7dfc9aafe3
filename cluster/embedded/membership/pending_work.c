/* pending_work.c - reports which background work remains under the current cluster view.
 *
 * The work consists of making writes durable, catching up nodes, resizing, and removing rows
 * from nodes that are not their replicas. Higher modules do this work, and several other modules
 * wait for it.
 */
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/membership/view.h"

guint64 qfs_catchup_from(const QfsCoordinator *c, const QfsPeer *peer) {
  guint64 from = 0;
  if (peer->rebuild == REBUILD_FILLING)
    /* Resume the rebuild from the sequence number that the node has saved. The node had no
     * unacknowledged rows when it received that number. */
    from = peer->meta.durable_mark;
  else if (!qfs_peer_needs_rebuild(peer)) {
    from = qfs_node_set_has(c->view.in_sync, peer->index)
               ? c->durable_mark
               : c->view.left_mark[peer->index - 1] & ~QFS_MARK_INCOMPLETE;
  }
  return MIN(from, c->durable_mark);
}

gboolean qfs_resize_is_wanted(const QfsCoordinator *c) {
  return c->work->resize.nodes != 0 && qfs_has_started(c) &&
         (c->work->resize.nodes != qfs_view_nodes(c) ||
          c->work->resize.replicas != qfs_replicas(c));
}

gboolean qfs_rows_are_in_place(const QfsCoordinator *c) {
  QfsNodeSet all = qfs_view_all(c);
  return qfs_accepts_writes(c) && !c->closing && !c->work->rebalance.is_running &&
         !qfs_resize_is_wanted(c) && c->view.in_sync == all && c->view.base == all;
}

gboolean qfs_strays_are_due(const QfsCoordinator *c) {
  return c->view.no_strays_up_to != QFS_NO_STRAYS && qfs_rows_are_in_place(c);
}

gboolean qfs_strays_are_removed(const QfsCoordinator *c) {
  return c->work->strays.done_epoch == c->view.epoch && qfs_strays_are_due(c);
}

/* ---- The next change of the number of nodes or of the placement ---- */

guint qfs_resize_needed_nodes(const QfsCoordinator *c) {
  QfsNodeSet sets = c->view.in_sync | c->view.base;
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    sets |= c->view.non_durable[i].nodes;
  return MAX(qfs_node_set_last(sets), MAX(qfs_view_nodes(c), c->work->resize.nodes));
}

gboolean qfs_resize_marks_leavers(const QfsCoordinator *c) {
  for (guint i = qfs_resize_needed_nodes(c) + 1; c->work->resize.nodes != 0 && i <= c->n_peers; i++)
    if (c->view.left_mark[i - 1] != QFS_MARK_UNUSABLE)
      return TRUE;
  return FALSE;
}

QfsNodeSet qfs_resize_awaited_nodes(const QfsCoordinator *c) {
  QfsNodeSet awaited = qfs_view_all(c) & ~c->view.in_sync & ~qfs_evicted(c);
  for (guint i = 1; i <= qfs_view_nodes(c); i++)
    if (c->view.left_mark[i - 1] >= QFS_MARK_FILLING(0)) /* Its replica is unusable. */
      awaited &= ~QFS_NODE_BIT(i);
  const guint missing = qfs_node_set_count(awaited | (c->view.base & ~c->view.in_sync));
  return missing + 2 > qfs_replicas(c) || c->damage->awaits_return ? awaited : 0;
}

/* Returns how many of `nodes` may fail while the rest are still a majority of a store with `size`
 * nodes. The result is negative if `nodes` are not a majority even now. */
static int spare_votes(QfsNodeSet nodes, guint size) {
  return (int)qfs_node_set_count(nodes & qfs_node_set_all(size)) - (int)(size / 2 + 1);
}

/* Returns TRUE if the store is waiting to grow, and `nodes` are a majority that tolerates as many
 * failures at the new size as at the old one. Three old nodes are a majority of five, but the
 * store could not start after the loss of one of them. */
static gboolean may_grow(const QfsCoordinator *c, QfsNodeSet nodes) {
  if (!qfs_resize_is_wanted(c) || c->work->resize.nodes <= qfs_view_nodes(c) || c->closing ||
      qfs_has_blocked_keys(c) || qfs_resize_awaited_nodes(c) != 0 ||
      c->work->move_check != QFS_MOVE_CHECK_DONE)
    return FALSE;
  /* Do not grow while nodes that have left may still have writes that are not yet durable. */
  for (guint i = 0; i < c->view.n_non_durable_sets; i++)
    if ((c->view.non_durable[i].nodes & ~qfs_view_all(c)) != 0)
      return FALSE;
  const int spare = spare_votes(nodes, qfs_view_nodes(c));
  /* If the majority cannot spare a node, wait until all new nodes are among `nodes`. With such a
   * narrow majority, a start after an eviction needs a stored view from every node that is not
   * evicted (the rule on missing nodes in evict.c). */
  if (spare == 0 && (qfs_node_set_all(c->work->resize.nodes) & ~qfs_view_all(c) & ~nodes) != 0)
    return FALSE;
  return spare >= 0 && spare_votes(nodes, c->work->resize.nodes) >= spare;
}

/* Returns the responding nodes that have stored a cluster view (the membership record) of this
 * store. */
static QfsNodeSet nodes_with_view(const QfsCoordinator *c) {
  QfsNodeSet nodes = qfs_peers_alive(c);
  for (guint i = 1; i <= c->n_peers; i++)
    if (!c->peer[i].meta.has_view)
      nodes &= ~QFS_NODE_BIT(i);
  return nodes;
}

gboolean qfs_resize_grows(const QfsCoordinator *c) {
  return may_grow(c, nodes_with_view(c));
}

/* Recovery counts only nodes that have stored a cluster view (the membership record), because a
 * node without one may have lost its data. A new node must therefore store the current view
 * before it can count towards a majority. */
gboolean qfs_resize_new_nodes_need_view(const QfsCoordinator *c) {
  return may_grow(c, qfs_peers_alive(c)) && !may_grow(c, nodes_with_view(c));
}

gboolean qfs_resize_target(const QfsCoordinator *c, QfsMoveTarget *out) {
  if (!qfs_resize_is_wanted(c) || c->work->resize.nodes > qfs_view_nodes(c) ||
      c->undecided->keys != NULL)
    return FALSE;
  /* A resize compares the replicas, which is impossible while some keys have none. The surviving
   * nodes must first take over those keys. */
  if (qfs_has_lost_keys(c) || qfs_resize_awaited_nodes(c) != 0)
    return FALSE;
  QfsMoveTarget target = {c->view.in_sync & qfs_node_set_all(c->work->resize.nodes),
                          c->work->resize.nodes, c->work->resize.replicas};
  /* Wait until enough of the remaining nodes are in sync to form a majority and a write quorum
   * at the new size. */
  guint in_sync = qfs_node_set_count(target.set);
  if (in_sync < target.nodes / 2 + 1 || in_sync < qfs_write_quorum(target.replicas))
    return FALSE;
  *out = target;
  return TRUE;
}

/* Returns TRUE if the in-sync nodes should take over the keys of unavailable nodes. They should if
 * such nodes were evicted, or if K is at least 2 and a minority of the nodes could hold all
 * replicas of a key, so that further failures could leave the key without a replica. */
static gboolean takes_over(const QfsCoordinator *c) {
  guint minority = (qfs_view_nodes(c) - 1) / 2;
  gboolean few = qfs_replicas(c) > 1 && qfs_replicas(c) - 1 < minority;
  gboolean evicted = qfs_has_lost_keys(c) || (c->view.base & qfs_evicted_closed(c)) != 0;
  return (few || evicted) && c->view.in_sync != c->view.base;
}

gboolean qfs_rebalance_target(const QfsCoordinator *c, QfsMoveTarget *out) {
  if (!qfs_has_quorum(c) || c->closing)
    return FALSE;
  if (qfs_resize_target(c, out))
    return TRUE;
  *out = (QfsMoveTarget){c->view.in_sync, qfs_view_nodes(c), qfs_replicas(c)};
  return takes_over(c);
}

gboolean qfs_rebalance_is_due(const QfsCoordinator *c) {
  QfsMoveTarget target;
  return qfs_rebalance_target(c, &target);
}

QfsNodeSet qfs_rebalance_replica_set(const QfsCoordinator *c, guint64 hash) {
  const QfsMoveTarget *target = &c->work->rebalance.target;
  return c->work->rebalance.is_running
             ? qfs_placement_replica_set(hash, target->set, target->replicas)
             : 0;
}

/* ---- The progress and the failures of jobs ---- */

void qfs_scan_mark_advance(guint64 *mark, const QfsScanCursor *at, gboolean has_more,
                           guint64 limit) {
  /* The next page may begin with rows that have the same sequence number as the last row of this
   * page, so that number is not finished yet. */
  *mark = MAX(*mark, has_more ? MIN(MAX(at->seq, 1) - 1, limit) : limit);
}

void qfs_job_note_progress(QfsCoordinator *c, QfsJob job) {
  c->work->jobs[job].progress_us = qfs_now_us(c);
}

/* A job is reported when it has failed this often since it last succeeded. */
#define FAILURES_REPORTED 3

void qfs_job_note_reply(QfsCoordinator *c, QfsJob job, const QfsPeer *peer,
                        const QfsMessage *reply) {
  if (reply == NULL || (reply->status != QFS_IO && reply->status != QFS_NO_SPACE))
    return;
  QfsJobState *state = &c->work->jobs[job];
  state->failures = MIN(state->failures + 1, FAILURES_REPORTED);
  state->node = peer->index;
  g_free(state->reason);
  state->reason = g_strdup(reply->reason != NULL ? reply->reason : "storage failure");
}

gboolean qfs_job_reply_ok(QfsCoordinator *c, QfsJob job, QfsPeer *peer, const QfsMessage *reply) {
  qfs_job_note_reply(c, job, peer, reply);
  return reply != NULL && qfs_peer_reply_ok(c, peer, reply);
}

void qfs_job_succeeded(QfsCoordinator *c, QfsJob job) {
  c->work->jobs[job].failures = 0;
}

const char *qfs_job_name(QfsJob job) {
  static const char *const names[QFS_JOBS] = {
      [QFS_JOB_CATCHUP] = "the catch-up of a node",
      [QFS_JOB_REBALANCE] = "the rebalance",
      [QFS_JOB_REPAIR] = "a repair",
      [QFS_JOB_SCRUB] = "the comparison of the replicas",
      [QFS_JOB_STRAYS] = "the removal of surplus copies",
      [QFS_JOB_TOMBSTONE_GC] = "the collection of tombstones",
      [QFS_JOB_CHUNK_GC] = "the collection of unused chunks",
      [QFS_JOB_HISTORY] = "the removal of expired history",
  };
  return names[job];
}

char *qfs_failing_job(const QfsCoordinator *c) {
  for (QfsJob job = 0; job < QFS_JOBS; job++) {
    const QfsJobState *state = &c->work->jobs[job];
    /* Report a failing rebalance only while it is still due. If the missing node returns, the
     * takeover of its keys is dropped, and no success ever resets the count. */
    if (state->failures == FAILURES_REPORTED &&
        (job != QFS_JOB_REBALANCE || qfs_rebalance_is_due(c)))
      return g_strdup_printf("%s keeps failing on node %u: %s", qfs_job_name(job), state->node,
                             state->reason);
  }
  return NULL;
}

void qfs_jobs_clear(QfsCoordinator *c) {
  for (QfsJob job = 0; job < QFS_JOBS; job++)
    g_free(c->work->jobs[job].reason);
}
