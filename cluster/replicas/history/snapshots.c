/* snapshots.c - creates, stores and deletes snapshots.
 *
 * A new snapshot is first given a position. Its record is stored when all operations before that
 * position are durable, and it becomes readable when the record is durable. A deleted snapshot
 * is forgotten when its tombstone is on stable storage.
 *
 * An automatic snapshot is taken QFS_MOMENT_STEP_S seconds after a change. One is also taken
 * before the first change of a mount, so that the last changes of the previous mount can be
 * restored, and likewise after history was deleted on request.
 *
 * Automatic snapshots expire when a new one becomes readable (cluster/retention.h). They may use
 * as much of a disk as is still free on it; beyond that, the older half is deleted. When a write
 * waits for disk space, all of them are deleted. A snapshot that is held is deleted only on
 * request. No automatic snapshot is taken while a disk is nearly full, so that deleting a file
 * frees space.
 */
#include "cluster/replicas/coordinator_private.h"
#include "cluster/replicas/node/node.h"
#include "storage/broken.h"

#include <string.h>

#define RETRY_US (500 * 1000)
/* A snapshot that was read within this time is deleted automatically only if a write needs the
 * space, because a user may be copying from it. */
#define IN_USE_US (60 * G_USEC_PER_SEC)
/* A request to list the snapshots waits for an unfinished snapshot that was taken within this
 * time. */
#define AWAITED_US (2 * G_USEC_PER_SEC)
#define ANY_DIRECTORY "*"

static gint64 now_us(const QfsCoordinator *c) {
  return c->env->now_us(c->env);
}

static QfsKeptMoment *moment_at(const QfsCoordinator *c, guint i) {
  return c->past.moments->pdata[i];
}

static void moment_free(gpointer data) {
  QfsKeptMoment *kept = data;
  g_free(kept->moment.name);
  g_free(kept->lost_in);
  g_free(kept);
}

static gboolean is_automatic(const QfsKeptMoment *kept) {
  return kept->moment.name == NULL && kept->lost_in == NULL && kept->state != MOMENT_ENDING;
}

typedef enum { FOR_THRIFT, FOR_A_WRITE, ON_REQUEST } Why;

static gboolean may_end(const QfsCoordinator *c, const QfsKeptMoment *kept, Why why) {
  const gboolean is_in_use = kept->read_us != 0 && now_us(c) - kept->read_us < IN_USE_US;
  return is_automatic(kept) && (why == ON_REQUEST || kept->holds == 0) &&
         (why != FOR_THRIFT || !is_in_use);
}

static guint count_that_may_end(const QfsCoordinator *c, Why why) {
  guint n = 0;
  for (guint i = 0; i < c->past.moments->len; i++)
    n += may_end(c, moment_at(c, i), why);
  return n;
}

gboolean qfs_past_may_work(const QfsCoordinator *c) {
  return qfs_can_write(c) && !c->view_dirty && !c->blocked &&
         (c->view.in_sync & ~qfs_peers_in(c, PEER_TRUSTED)) == 0 &&
         qfs_set_size(c->view.in_sync) >= qfs_write_quorum(qfs_replicas(c));
}

/* ---- Creating and deleting snapshots ---- */

static QfsKeptMoment *take(QfsCoordinator *c) {
  QfsKeptMoment *kept = g_new0(QfsKeptMoment, 1);
  kept->moment.position = qfs_settle_position(c);
  kept->moment.time_s = c->env->wall_ms(c->env) / 1000;
  kept->taken_us = now_us(c);
  g_ptr_array_add(c->past.moments, kept);
  c->past.is_busy = TRUE;
  return kept;
}

static void end(QfsCoordinator *c, QfsKeptMoment *kept, gboolean is_urgent) {
  kept->state = MOMENT_ENDING;
  kept->is_urgent = is_urgent;
  kept->seq = kept->round = 0;
  c->past.is_busy = TRUE;
}

static void end_oldest_automatic(QfsCoordinator *c, guint n, Why why) {
  for (guint i = 0; i < c->past.moments->len && n > 0; i++)
    if (may_end(c, moment_at(c, i), why)) {
      end(c, moment_at(c, i), TRUE);
      n--;
    }
}

static void end_by_age(QfsCoordinator *c, const QfsKeptMoment *newest) {
  gint64 next_s = newest->moment.uptime_s;
  for (guint i = c->past.moments->len; i-- > 0;) {
    QfsKeptMoment *kept = moment_at(c, i);
    if (kept->moment.position >= newest->moment.position || kept->state != MOMENT_KEPT ||
        !is_automatic(kept))
      continue;
    if (!may_end(c, kept, FOR_THRIFT) ||
        qfs_moment_is_worth_keeping(kept->moment.uptime_s, next_s, newest->moment.uptime_s,
                                    c->config.history_s))
      next_s = kept->moment.uptime_s;
    else
      end(c, kept, FALSE);
  }
}

/* ---- Disk space ---- */

static gboolean is_a_disk_nearly_full(const QfsCoordinator *c) {
  const guint replicas = qfs_replicas(c), files = MAX(qfs_coordinator_nodes(c), replicas);
  for (QfsNodeSet rest = qfs_peers_in(c, PEER_TRUSTED); rest != 0; rest &= rest - 1)
    if (qfs_node_stats_are_nearly_full(&c->peer[__builtin_ctzll(rest) + 1].stats, files, replicas))
      return TRUE;
  return FALSE;
}

static gboolean is_room_short(const QfsCoordinator *c) {
  const guint replicas = qfs_replicas(c);
  const QfsNodeSet nodes = qfs_peers_in(c, PEER_TRUSTED);
  if (c->config.size_max != 0 && qfs_quota_used(c) + c->past.history_room > c->config.size_max)
    return TRUE;
  for (QfsNodeSet rest = nodes; rest != 0; rest &= rest - 1) {
    const QfsReplicaStats *stats = &c->peer[__builtin_ctzll(rest) + 1].stats;
    guint sharers = 0;
    for (guint i = 1; i <= c->n_peers; i++)
      sharers += qfs_set_has(nodes, i) && c->peer[i].stats.disk == stats->disk;
    const guint64 taken = c->past.history_room * replicas * sharers / qfs_set_size(nodes);
    if (stats->disk_total != 0 && taken > stats->disk_free + stats->reusable * sharers)
      return TRUE;
  }
  return is_a_disk_nearly_full(c);
}

static gboolean is_making_room(const QfsCoordinator *c) {
  for (guint i = 0; i < c->past.moments->len; i++)
    if (moment_at(c, i)->state == MOMENT_ENDING)
      return TRUE;
  return c->past.sweep.is_urgent || qfs_past_has_suspects(c);
}

void qfs_past_give_way(QfsCoordinator *c) {
  const guint n = BROKEN(history_stays_on_full_disk) ? 0 : count_that_may_end(c, FOR_A_WRITE);
  if (n > 0)
    qfs_log(c, G_LOG_LEVEL_MESSAGE, "a write needs room: all automatic moments end");
  end_oldest_automatic(c, n, FOR_A_WRITE);
  if (c->past.sweep.has_garbage && !c->past.sweep.is_urgent)
    qfs_sweep_want(c, TRUE);
  if (c->past.gave_way_us == 0 && is_making_room(c))
    c->past.gave_way_us = c->past.made_room_us = now_us(c);
}

void qfs_past_note_progress(QfsCoordinator *c) {
  if (c->past.gave_way_us == 0)
    return;
  qfs_ops_prolong(c, now_us(c) - c->past.made_room_us, TRUE);
  c->past.made_room_us = now_us(c);
}

static void mind_room(QfsCoordinator *c) {
  if (is_making_room(c))
    return;
  if (c->past.gave_way_us != 0 && qfs_garbage_waits(c))
    qfs_settle_soon(c);
  c->past.gave_way_us = 0;
  const guint n = count_that_may_end(c, FOR_THRIFT);
  if (n == 0 || c->past.history_room == 0 || !is_room_short(c))
    return;
  if (c->past.sweep.has_garbage) {
    qfs_sweep_want(c, TRUE);
    return;
  }
  qfs_log(c, G_LOG_LEVEL_MESSAGE, "room is short: %u of %u automatic moments end", (n + 1) / 2, n);
  end_oldest_automatic(c, (n + 1) / 2, FOR_THRIFT);
}

/* ---- Automatic snapshots ---- */

static gboolean has_rows(const QfsCoordinator *c) {
  for (guint i = 1; i <= c->n_peers; i++)
    if (c->peer[i].stats.records > 0)
      return TRUE;
  return FALSE;
}

static gboolean may_take_automatic(const QfsCoordinator *c) {
  return !c->blocked && !qfs_has_lost(c) && c->past.gave_way_us == 0 && !is_a_disk_nearly_full(c);
}

void qfs_past_before_change(QfsCoordinator *c) {
  if (c->config.history_s == 0 || c->past.due_us != 0)
    return;
  if (c->past.needs_first && has_rows(c) && may_take_automatic(c))
    take(c);
  c->past.needs_first = FALSE;
  c->past.due_us = now_us(c) + (gint64)c->config.moment_step_ms * 1000;
  qfs_wake_at(c, c->past.due_us);
}

static gboolean is_one_on_its_way(const QfsCoordinator *c) {
  const guint n = c->past.moments->len;
  return n > 0 && moment_at(c, n - 1)->state < MOMENT_KEPT && is_automatic(moment_at(c, n - 1));
}

static void take_automatic_if_due(QfsCoordinator *c) {
  if (c->past.due_us == 0 || c->closing)
    return;
  if (now_us(c) >= c->past.due_us) {
    const gboolean may = qfs_past_may_work(c) && may_take_automatic(c) && !is_one_on_its_way(c);
    c->past.due_us = may ? 0 : now_us(c) + RETRY_US;
    if (may)
      take(c);
  }
  if (c->past.due_us != 0)
    qfs_wake_at(c, c->past.due_us);
}

/* ---- Lost rows ---- */

gboolean qfs_past_may_lack(const QfsCoordinator *c, guint64 position, const char *dir) {
  for (guint i = 0; i < c->past.moments->len; i++) {
    const QfsKeptMoment *note = moment_at(c, i);
    if (note->lost_in != NULL && note->moment.position > position &&
        (strcmp(note->lost_in, ANY_DIRECTORY) == 0 || strcmp(note->lost_in, dir) == 0))
      return !BROKEN(past_loss_untold);
  }
  return qfs_has_lost(c);
}

static void note_loss(QfsCoordinator *c, const char *dir) {
  const guint64 newest = qfs_past_newest(c);
  for (guint i = c->past.moments->len; i-- > 0 && moment_at(c, i)->moment.position > newest;)
    if (g_strcmp0(moment_at(c, i)->lost_in, dir) == 0)
      return;
  if (newest != 0)
    take(c)->lost_in = g_strdup(dir);
}

void qfs_past_record_lost(QfsCoordinator *c, const char *key) {
  g_autofree char *living = qfs_past_key_living(key, NULL);
  gsize dir_len;
  const char *name;
  qfs_key_split(living != NULL ? living : key, &dir_len, &name);
  g_autofree char *dir = g_strndup(living != NULL ? living : key, dir_len);
  note_loss(c, dir);
  for (guint i = 0; strcmp(dir, QFS_MOMENTS_DIR) == 0 && i < c->past.moments->len; i++)
    moment_at(c, i)->seq = 0;
}

void qfs_past_keys_lost(QfsCoordinator *c) {
  note_loss(c, ANY_DIRECTORY);
  /* The snapshots' own records may be lost too, so store them again. */
  for (guint i = 0; i < c->past.moments->len; i++)
    moment_at(c, i)->seq = moment_at(c, i)->round = 0;
}

static void end_notes_of_no_moment(QfsCoordinator *c) {
  for (guint i = 0; i < c->past.moments->len && moment_at(c, i)->lost_in != NULL; i++)
    if (moment_at(c, i)->state == MOMENT_KEPT)
      end(c, moment_at(c, i), FALSE);
}

/* ---- State transitions ---- */

static void answer(QfsCoordinator *c, QfsKeptMoment *kept) {
  QfsOp *op = g_steal_pointer(&kept->op);
  if (op == NULL)
    return;
  if (op->request != NULL)
    op->request->moment = kept->moment.position;
  qfs_op_finish(c, op, QFS_OK);
  qfs_op_unref(c, op);
}

static gboolean is_time_taken(const QfsCoordinator *c, const QfsKeptMoment *kept) {
  for (guint i = 0; moment_at(c, i) != kept; i++)
    if (is_automatic(moment_at(c, i)) && moment_at(c, i)->moment.time_s == kept->moment.time_s)
      return TRUE;
  return FALSE;
}

static void store(QfsCoordinator *c, QfsKeptMoment *kept) {
  if (kept->state == MOMENT_TAKEN) {
    kept->state = MOMENT_STORED;
    kept->moment.uptime_s = MAX(kept->taken_us - c->past.uptime_base_us, 0) / G_USEC_PER_SEC;
    while (is_automatic(kept) && is_time_taken(c, kept))
      kept->moment.time_s++;
  }
  GPtrArray *records = qfs_records_new();
  g_ptr_array_add(records, qfs_moment_record(kept, c->env->wall_ms(c->env) * 1000000));
  kept->seq = qfs_past_write(c, records);
}

/* Returns TRUE once the snapshot's tombstone is on stable storage on all replicas. This counts
 * sync rounds instead of using the durable mark, which a write that waits for disk space holds
 * back. */
static gboolean has_ended(QfsCoordinator *c, QfsKeptMoment *kept) {
  if (BROKEN(moment_ends_before_durable))
    return kept->seq != 0;
  if (kept->seq == 0 || qfs_write_is_under_way(c, kept->seq))
    kept->round = 0;
  else if (kept->round == 0)
    kept->round = c->settle.id + 1;
  return kept->round != 0 && kept->round <= c->settle.done;
}

/* Moves a snapshot to its next state if possible. Returns TRUE if its deletion is complete. */
static gboolean advance(QfsCoordinator *c, QfsKeptMoment *kept) {
  const gboolean is_ripe = kept->state != MOMENT_TAKEN || kept->lost_in != NULL ||
                           (c->past.is_loaded && (c->settled >= kept->moment.position ||
                                                  BROKEN(moment_stored_unsettled)));
  if (kept->seq == 0 && is_ripe && qfs_past_may_work(c))
    store(c, kept);
  if (kept->state == MOMENT_STORED && kept->seq != 0 &&
      (c->settled >= kept->seq || BROKEN(moment_kept_unsettled))) {
    kept->state = MOMENT_KEPT;
    answer(c, kept);
    if (is_automatic(kept))
      end_by_age(c, kept);
    if (kept->is_urgent) /* Wake up any parked request that waits to list this snapshot. */
      qfs_wake_at(c, now_us(c));
  }
  if (kept->state == MOMENT_ENDING && has_ended(c, kept)) {
    qfs_sweep_want(c, kept->is_urgent || c->past.gave_way_us != 0);
    qfs_past_note_progress(c);
    answer(c, kept);
    return TRUE;
  }
  if (kept->state == MOMENT_KEPT && kept->seq != 0)
    return FALSE;
  c->past.is_busy = TRUE;
  if (!qfs_past_may_work(c) || qfs_write_is_under_way(c, kept->seq))
    return FALSE;
  if (kept->is_urgent && kept->hurried != kept->state + 1 && !c->settle.is_running) {
    kept->hurried = kept->state + 1;
    qfs_settle_soon(c);
  } else if (kept->state == MOMENT_ENDING) {
    qfs_settle_dirty(c);
  }
  return FALSE;
}

/* ---- Loading snapshots at startup ---- */

static gint by_position(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(QfsKeptMoment *const *)a)->moment.position,
                y = (*(QfsKeptMoment *const *)b)->moment.position;
  return (x > y) - (x < y);
}

static gboolean is_known(const QfsCoordinator *c, guint64 position) {
  for (guint i = 0; i < c->past.moments->len; i++)
    if (moment_at(c, i)->moment.position == position)
      return TRUE;
  return FALSE;
}

static void end_loading(QfsCoordinator *c) {
  gint64 uptime_s = 0;
  for (guint i = 0; i < c->past.moments->len; i++)
    uptime_s = MAX(uptime_s, moment_at(c, i)->moment.uptime_s);
  /* Each mount adds at least one snapshot interval to the uptime, so that snapshots still expire
   * when all mounts are short. */
  c->past.uptime_base_us -= (uptime_s + QFS_MOMENT_STEP_S) * G_USEC_PER_SEC;
  c->past.is_loaded = TRUE;
  qfs_sweep_want(c, FALSE); /* The previous run may have stopped before it finished its sweep. */
  if (c->config.history_s == 0)
    end_oldest_automatic(c, G_MAXUINT, ON_REQUEST);
}

static void listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                   gpointer data) {
  for (guint i = 0; status == QFS_OK && i < records->len; i++) {
    const QfsRecord *record = records->pdata[i];
    /* A snapshot whose tombstone is not yet durable is loaded too. A power failure could still
     * undo the deletion, so its versions must be preserved. */
    QfsKeptMoment *kept =
        qfs_record_exists(record) || record->seq > c->settled ? qfs_moment_of_record(record) : NULL;
    if (kept != NULL && is_known(c, kept->moment.position))
      moment_free(kept);
    else if (kept != NULL)
      g_ptr_array_add(c->past.moments, kept);
  }
  g_ptr_array_sort(c->past.moments, by_position);
  if (status == QFS_OK && more) {
    const char *last = ((const QfsRecord *)records->pdata[records->len - 1])->key;
    qfs_list_whole(c, QFS_MOMENTS_DIR, strrchr(last, '/') + 1, listed, NULL);
    return;
  }
  c->past.is_loading = FALSE;
  c->past.is_busy = TRUE;
  c->past.load_status = status;
  c->past.load_at_us = now_us(c) + RETRY_US;
  if (status == QFS_OK)
    end_loading(c);
}

static void load_if_due(QfsCoordinator *c) {
  if (c->past.is_loading || !c->serving || c->recovery != NULL)
    return;
  if (now_us(c) < c->past.load_at_us) {
    qfs_wake_at(c, c->past.load_at_us);
    return;
  }
  c->past.is_loading = TRUE;
  qfs_list_whole(c, QFS_MOMENTS_DIR, NULL, listed, NULL);
}

/* ---- Events ---- */

void qfs_past_init(QfsCoordinator *c) {
  c->past.moments = g_ptr_array_new_with_free_func(moment_free);
  c->past.uptime_base_us = now_us(c);
  c->past.is_busy = c->config.has_past;
  c->past.needs_first = !c->config.create;
}

void qfs_past_clear(QfsCoordinator *c) {
  qfs_sweep_stop(c);
  qfs_object_sweep_stop(c);
  g_queue_clear_full(&c->past.sweep.objects, g_free);
  g_ptr_array_unref(c->past.moments);
}

void qfs_past_consider(QfsCoordinator *c) {
  if (!c->config.has_past)
    return;
  if (!c->past.is_loaded)
    load_if_due(c);
  c->past.is_busy = !c->past.is_loaded;
  if (c->serving && qfs_has_lost(c))
    note_loss(c, ANY_DIRECTORY);
  take_automatic_if_due(c);
  for (guint i = 0; i < c->past.moments->len;)
    if (advance(c, moment_at(c, i)))
      g_ptr_array_remove_index(c->past.moments, i);
    else
      i++;
  if (!c->past.is_loaded)
    return;
  end_notes_of_no_moment(c);
  qfs_sweep_consider(c);
  mind_room(c);
  if (c->past.is_busy)
    qfs_wake_at(c, now_us(c) + RETRY_US);
}

gboolean qfs_past_is_quiet(const QfsCoordinator *c) {
  if (!c->config.has_past || !qfs_past_may_work(c) || qfs_has_lost(c) ||
      c->past.load_status != QFS_OK)
    return TRUE;
  for (guint i = 0; i < c->past.moments->len; i++)
    if (moment_at(c, i)->state != MOMENT_KEPT)
      return FALSE;
  return c->past.is_loaded && c->past.sweep.objects.length == 0 &&
         c->past.sweep.of_objects == NULL &&
         (c->closing || (c->past.sweep.run == NULL && !c->past.sweep.is_wanted));
}

/* ---- Requests ---- */

static GArray *readable_moments(const QfsCoordinator *c) {
  GArray *moments = qfs_moments_new();
  for (guint i = 0; i < c->past.moments->len; i++)
    if (moment_at(c, i)->state == MOMENT_KEPT && moment_at(c, i)->lost_in == NULL)
      qfs_moments_add(moments, &moment_at(c, i)->moment);
  return moments;
}

void qfs_past_status(const QfsCoordinator *c, QfsEngineStatus *out) {
  out->moments = c->past.is_loaded ? readable_moments(c) : NULL;
  out->history_s = c->config.history_s;
  out->history_room = c->past.history_room;
  out->snapshots_room = c->past.snapshots_room;
  out->past_is_collecting = is_making_room(c);
}

static QfsKeptMoment *snapshot_named(const QfsCoordinator *c, const char *name) {
  for (guint i = 0; i < c->past.moments->len; i++)
    if (g_strcmp0(moment_at(c, i)->moment.name, name) == 0)
      return moment_at(c, i);
  return NULL;
}

static void await(QfsKeptMoment *kept, QfsOp *op) {
  op->sent = TRUE;
  kept->op = qfs_op_ref(op);
  kept->is_urgent = TRUE;
}

static void make_snapshot(QfsCoordinator *c, QfsOp *op) {
  if (snapshot_named(c, op->request->key) != NULL) {
    qfs_op_finish(c, op, QFS_EXISTS);
    return;
  }
  QfsKeptMoment *kept = take(c);
  kept->moment.name = g_strdup(op->request->key);
  await(kept, op);
}

static void end_snapshot(QfsCoordinator *c, QfsOp *op) {
  QfsKeptMoment *kept = snapshot_named(c, op->request->key);
  if (kept == NULL || kept->state != MOMENT_KEPT) {
    qfs_op_finish(c, op, QFS_NOT_FOUND);
    return;
  }
  end(c, kept, TRUE);
  await(kept, op);
}

static void end_history(QfsCoordinator *c, QfsOp *op) {
  end_oldest_automatic(c, G_MAXUINT, ON_REQUEST);
  c->past.due_us = 0;
  c->past.needs_first = TRUE;
  qfs_sweep_want(c, TRUE);
  qfs_op_finish(c, op, QFS_OK);
}

/* Returns TRUE if a listing of the snapshots should wait for the newest one to become readable.
 * Otherwise `rm f; undelete f` would miss the snapshot that was taken before the rm. */
static gboolean awaits_newest(QfsCoordinator *c) {
  if (!is_one_on_its_way(c) || !qfs_past_may_work(c))
    return FALSE;
  QfsKeptMoment *newest = moment_at(c, c->past.moments->len - 1);
  if (now_us(c) >= newest->taken_us + AWAITED_US)
    return FALSE;
  newest->is_urgent = TRUE;
  qfs_wake_at(c, newest->taken_us + AWAITED_US);
  return TRUE;
}

static QfsStatus hold(QfsCoordinator *c, guint64 position, gboolean begins) {
  for (guint i = 0; i < c->past.moments->len; i++) {
    QfsKeptMoment *kept = moment_at(c, i);
    if (kept->moment.position == position && kept->state == MOMENT_KEPT) {
      kept->holds += begins ? 1 : -1;
      return QFS_OK;
    }
  }
  return QFS_STALE;
}

static void moments_step(QfsCoordinator *c, QfsOp *op) {
  if (op->request == NULL)
    return;
  const QfsMomentAction action = (QfsMomentAction)op->request->flags;
  const gboolean is_possible = c->past.is_loaded && (action == QFS_MOMENTS_LIST ||
                                                     (qfs_past_may_work(c) && !qfs_has_lost(c)));
  if (action == QFS_MOMENTS_HOLD || action == QFS_MOMENTS_RELEASE) {
    qfs_op_finish(c, op, hold(c, op->request->moment, action == QFS_MOMENTS_HOLD));
  } else if (!is_possible) {
    if (!c->past.is_loaded && c->past.load_status != QFS_OK && !qfs_is_held_up(c))
      qfs_op_finish(c, op, c->past.load_status);
    else if (!c->quorum && !c->past.is_loading && !qfs_is_held_up(c))
      qfs_op_finish(c, op, QFS_NO_QUORUM);
    else
      qfs_op_park(c, op);
  } else if (action == QFS_MOMENTS_LIST && awaits_newest(c)) {
    qfs_op_park(c, op);
  } else if (action == QFS_MOMENTS_LIST) {
    op->request->moments = readable_moments(c);
    qfs_op_finish(c, op, QFS_OK);
  } else if (action == QFS_MOMENTS_SNAPSHOT) {
    make_snapshot(c, op);
  } else if (action == QFS_MOMENTS_END_SNAPSHOT) {
    end_snapshot(c, op);
  } else {
    end_history(c, op);
  }
}

void qfs_op_moments(QfsCoordinator *c, QfsRequest *request) {
  QfsOp *op = qfs_op_new(c, request, moments_step);
  qfs_wake_at(c, op->deadline_us);
  if (c->config.has_past)
    moments_step(c, op);
  else
    qfs_op_finish(c, op, QFS_UNSUPPORTED);
}
