/* sweep.c - deletes the historical versions that no snapshot needs, and counts the disk space of
 * the rest.
 *
 * A sweep walks the historical versions on each node without reading their data. Each key is
 * handled at its first replica. If no snapshot was taken while a version was valid (from its
 * `birth` to the sequence number in its history key), the version gets a tombstone and its
 * chunks are passed to object_sweep.c. That file then also counts the chunks of the remaining
 * versions.
 *
 * The trash decides on its own entries (replication/trash.h), and may replace them by losses.
 *
 * A snapshot can hold entries beyond their expiry, when the losses and the other entries of their time
 * are gone. One range that begins at the start of time, the *expiry mark*, then covers those entries.
 * If entries expire in the middle of a removal, the mark also covers the start of what remains.
 *
 * Tombstones are ordinary writes, so a sweep can run while nodes are unavailable. Its cost is
 * proportional to the number of historical versions. Each sweep is therefore followed by a pause
 * twenty times as long, up to one minute, unless a request is waiting for disk space.
 */
#include "cluster/embedded/history/sweep.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/history/budget.h"
#include "cluster/embedded/history/history.h"
#include "cluster/embedded/history/object_sweep.h"
#include "cluster/embedded/history/usage.h"
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/replication/disk_space.h"

#define ROWS_LIMIT 256
#define OBJECTS_LIMIT 256
/* The pause between two history sweeps is PAUSE_FACTOR times the duration of the last sweep,
 * within these limits. */
#define PAUSE_US G_USEC_PER_SEC
#define PAUSE_MAX_US (60 * G_USEC_PER_SEC)
#define PAUSE_FACTOR 20
/* Deletions count as paused after this time. */
#define DELETIONS_PAUSE_US (250 * 1000)

struct QfsSweep {
  guint64 id;
  guint64 epoch; /* Epoch of the cluster view in which this sweep runs. */
  gint64 began_us;
  /* TRUE if a snapshot was deleted during this sweep, so that another sweep is needed. */
  gboolean is_outdated;
  /* Nodes that still have to be scanned. The one with the lowest number is being scanned now. */
  QfsNodeSet nodes;
  char *at; /* The last key handled on the current node, or NULL before the first page. */
  gboolean is_asking;
  /* Sequence number of the last write of tombstones or ranges. The next page of keys is read only
   * after that write has completed. */
  guint64 deleted_seq;
  /* Set of the large values (QfsObjectId) that belong to historical versions that are kept. */
  GHashTable *objects;
  /* The undecided trash entries of the last name, which may continue on the next page. */
  GPtrArray *namesakes;
  char *name;
  gboolean has_trash;
  GPtrArray *marks;     /* The expiry marks found, oldest first. */
  guint64 first_held;   /* The lowest UNTIL among the deleted files that snapshots hold. */
  guint64 last_expired; /* The highest UNTIL among the deletions that have expired. */
  gint64 expired_ns, unexpired_ns; /* The times of the last of those, and of the first other one. */
  QfsUsage *usage;
  guint64 snapshots_bytes, history_bytes;
};

void qfs_sweep_stop(QfsCoordinator *c) {
  QfsSweep *sweep = g_steal_pointer(&c->history.sweep.run);
  if (sweep == NULL)
    return;
  g_hash_table_unref(sweep->objects);
  qfs_usage_free(sweep->usage);
  g_free(sweep->at);
  g_ptr_array_unref(sweep->namesakes);
  g_ptr_array_unref(sweep->marks);
  g_free(sweep->name);
  g_free(sweep);
}

static void begin_again(QfsCoordinator *c) {
  qfs_sweep_stop(c);
  c->history.sweep.is_wanted = c->history.is_busy = TRUE;
  c->history.sweep.failed_until_us = c->env->now_us(c->env) + PAUSE_US / 4;
}

/* ---- Counting the disk space of snapshots ---- */

void qfs_sweep_count(QfsCoordinator *c, guint64 birth, guint64 until, guint64 bytes) {
  QfsSweep *sweep = c->history.sweep.run;
  gboolean is_in_snapshot = FALSE;
  QfsSnapshotEntry *newest_automatic = NULL;
  for (guint i = 0; sweep != NULL && i < c->history.snapshots->len; i++) {
    QfsSnapshotEntry *kept = c->history.snapshots->pdata[i];
    if (qfs_snapshot_contains(kept, birth, until)) {
      kept->counted += bytes;
      is_in_snapshot |= kept->snapshot.name != NULL;
      if (qfs_snapshot_is_automatic(kept))
        newest_automatic = kept;
    }
  }
  if (newest_automatic != NULL && !is_in_snapshot)
    newest_automatic->counted_freed += bytes;
  if (sweep != NULL)
    *(is_in_snapshot ? &sweep->snapshots_bytes : &sweep->history_bytes) += bytes;
}

void qfs_sweep_attribute(QfsCoordinator *c, const QfsRecord *version, guint64 birth, guint64 until,
                         guint64 bytes) {
  if (c->history.sweep.run == NULL)
    return;
  for (guint i = 0; i < c->history.snapshots->len; i++) {
    const QfsSnapshotEntry *kept = c->history.snapshots->pdata[i];
    if (kept->snapshot.name != NULL && qfs_snapshot_contains(kept, birth, until))
      bytes = 0;
  }
  qfs_usage_add(c->history.sweep.run->usage, version, bytes);
}

/* ---- Scanning the historical versions ---- */

/* The changes that one page causes. */
typedef struct {
  GPtrArray *records; /* Tombstones and losses. */
  GArray *objects;    /* The large values (QfsObjectId) of the versions that they replace. */
} Garbage;

static void discard(QfsCoordinator *c, const QfsRecord *record, gboolean is_lost,
                    Garbage *garbage) {
  QfsRecord *successor = is_lost ? qfs_history_loss_new(record)
                                 : qfs_record_new_tombstone(record->key, record->timestamp);
  if (!is_lost)
    successor->attr.ctime_ns = c->env->wall_ms(c->env) * 1000000;
  g_ptr_array_add(garbage->records, successor);
  if (!qfs_object_is_none(record->object))
    g_array_append_val(garbage->objects, record->object);
  c->history.sweep.is_wanted |= is_lost; /* The next sweep counts the loss. */
}

/* Counts a historical version, or adds it to `garbage`. */
static void decide(QfsCoordinator *c, QfsSweep *sweep, const QfsRecord *record, gboolean is_surplus,
                   Garbage *garbage) {
  guint64 until;
  g_autofree char *key = qfs_history_key_original(record->key, &until);
  const gboolean is_in_snapshot = qfs_history_contains(c, record->birth, until);
  const QfsSurplusFate fate = is_surplus && !is_in_snapshot
                                  ? qfs_losses_judge_surplus(c->history.losses, record, until)
                                  : QFS_SURPLUS_WAITS;
  if (!is_in_snapshot &&
      (fate != QFS_SURPLUS_WAITS || !qfs_trash_sweep_keeps(c->history.trash, record, until))) {
    discard(c, record,
            fate != QFS_SURPLUS_GOES && qfs_record_is_trash_entry(record) &&
                qfs_trash_entry_leaves_loss(record, key) &&
                !qfs_trash_is_expired(c->history.trash, until),
            garbage);
    return;
  }
  const guint64 bytes = qfs_disk_use_of_record(record);
  qfs_sweep_attribute(c, record, record->birth, until, bytes);
  if (is_in_snapshot)
    qfs_sweep_count(c, record->birth, until, bytes);
  if (qfs_record_is_trash_entry(record))
    qfs_trash_sweep_note(c->history.trash, record, key, until, is_in_snapshot ? 0 : bytes);
  if (!qfs_object_is_none(record->object))
    g_hash_table_add(sweep->objects, g_memdup2(&record->object, sizeof record->object));
}

/* Decides on the trash entries of the previous name, unless that is `key`, which may be NULL. */
static void enter_name(QfsCoordinator *c, QfsSweep *sweep, const char *key, Garbage *garbage) {
  if (g_strcmp0(key, sweep->name) == 0)
    return;
  for (guint i = 0; i < sweep->namesakes->len; i++)
    decide(c, sweep, sweep->namesakes->pdata[i], FALSE, garbage);
  g_ptr_array_set_size(sweep->namesakes, 0);
  g_free(sweep->name);
  sweep->name = g_strdup(key);
}

/* Collects what update_mark needs to know about an entry or a loss. */
static void note_for_mark(QfsCoordinator *c, QfsSweep *sweep, const QfsRecord *row, guint64 until) {
  if (!qfs_trash_entry_is_replaced(row) && qfs_history_contains(c, row->birth, until))
    sweep->first_held = MIN(sweep->first_held, until);
  else if (!qfs_trash_entry_extends_removal(row))
    return;
  if (qfs_trash_is_expired(c->history.trash, until)) {
    sweep->last_expired = MAX(sweep->last_expired, until);
    sweep->expired_ns = MAX(sweep->expired_ns, qfs_trash_entry_time(row));
  } else {
    sweep->unexpired_ns = MIN(sweep->unexpired_ns, qfs_trash_entry_time(row));
  }
}

static void judge_trash(QfsCoordinator *c, QfsSweep *sweep, const QfsRecord *record,
                        const char *key, guint64 until, Garbage *garbage) {
  if (qfs_is_expiry_mark(record)) {
    g_ptr_array_add(sweep->marks, qfs_record_ref(record));
    return;
  }
  note_for_mark(c, sweep, record, until);
  const gboolean stays = !qfs_trash_is_expired(c->history.trash, until) &&
                         qfs_losses_note(c->history.losses, record, key, until);
  sweep->has_trash |= stays;
  if (qfs_record_is_loss(record)) {
    if (!stays)
      discard(c, record, FALSE, garbage);
  } else if (qfs_trash_entry_is_for_link(record, key)) {
    decide(c, sweep, record, FALSE, garbage);
  } else {
    enter_name(c, sweep, key, garbage);
    g_ptr_array_add(sweep->namesakes, qfs_record_ref(record));
    g_autoptr(QfsRecord) surplus = qfs_trash_entry_take_surplus(sweep->namesakes);
    if (surplus != NULL)
      decide(c, sweep, surplus, TRUE, garbage);
  }
}

static void sweep_page(QfsCoordinator *c, QfsSweep *sweep, const QfsMessage *page) {
  g_autoptr(GPtrArray) records = qfs_records_new();
  g_autoptr(GArray) objects = g_array_new(FALSE, FALSE, sizeof(QfsObjectId));
  Garbage garbage = {records, objects};
  for (guint i = 0; i < page->records->len; i++) {
    const QfsRecord *record = page->records->pdata[i];
    guint64 until;
    g_autofree char *key = qfs_history_key_original(record->key, &until);
    if (key == NULL || !qfs_record_exists(record))
      continue;
    const guint64 hash = qfs_key_hash(key);
    if (qfs_pick(c, hash, qfs_readable(c, hash)) != page->node)
      continue;
    if (!qfs_record_is_in_trash(record))
      decide(c, sweep, record, FALSE, &garbage);
    else if (!qfs_trash_is_unswept(c->history.trash, until))
      judge_trash(c, sweep, record, key, until, &garbage);
    else
      note_for_mark(c, sweep, record, until);
  }
  if (!page->walk.has_more)
    enter_name(c, sweep, NULL, &garbage);
  if (records->len > 0)
    sweep->deleted_seq = qfs_history_write(c, g_steal_pointer(&records));
  for (guint i = 0; i < objects->len; i++)
    qfs_history_sweep_object(c, sweep->deleted_seq, g_array_index(objects, QfsObjectId, i));
}

static void walked(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  const guint64 id = qfs_ticket_redeem(data);
  const gboolean ok = qfs_job_reply_ok(c, QFS_JOB_HISTORY, peer, reply);
  QfsSweep *sweep = c->history.sweep.run;
  if (sweep == NULL || sweep->id != id)
    return;
  if (!ok || sweep->epoch != c->view.epoch || !qfs_history_may_work(c)) {
    begin_again(c);
    return;
  }
  sweep->is_asking = FALSE;
  sweep_page(c, sweep, reply);
  g_free(sweep->at);
  sweep->at = reply->walk.has_more ? g_strdup(reply->walk.until) : NULL;
  if (!reply->walk.has_more)
    sweep->nodes &= sweep->nodes - 1;
  qfs_history_note_progress(c);
}

static void walk_on(QfsCoordinator *c, QfsSweep *sweep) {
  QfsPeer *peer = &c->peer[__builtin_ctzll(sweep->nodes) + 1];
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_WALK, peer->index);
  message->key = g_strdup(sweep->at != NULL ? sweep->at : QFS_HISTORY_PREFIX);
  message->walk.until = g_strdup(QFS_AFTER_ALL_HISTORY);
  message->walk.limit = qfs_disk_space_rows(c, ROWS_LIMIT);
  sweep->is_asking = TRUE;
  qfs_rpc_send(c, peer, message, walked, qfs_ticket_new(sweep->id));
}

/* ---- Sweeping the chunks of large values ---- */

static gboolean has_ripe_object(QfsCoordinator *c) {
  const QfsSweepCandidate *first = g_queue_peek_head(&c->history.sweep.objects);
  return first != NULL && !qfs_write_is_under_way(c, first->seq);
}

static void sweep_queued_objects(QfsCoordinator *c) {
  GArray *objects = g_array_new(FALSE, FALSE, sizeof(QfsObjectId));
  while (objects->len < OBJECTS_LIMIT && has_ripe_object(c)) {
    g_autofree QfsSweepCandidate *suspect = g_queue_pop_head(&c->history.sweep.objects);
    g_array_append_val(objects, suspect->object);
  }
  qfs_object_sweep_start(c, objects, FALSE);
}

static void count_objects(QfsCoordinator *c, QfsSweep *sweep) {
  GArray *objects = g_array_new(FALSE, FALSE, sizeof(QfsObjectId));
  GHashTableIter iter;
  gpointer object;
  g_hash_table_iter_init(&iter, sweep->objects);
  while (objects->len < OBJECTS_LIMIT && g_hash_table_iter_next(&iter, &object, NULL)) {
    g_array_append_vals(objects, object, 1);
    g_hash_table_iter_remove(&iter);
  }
  qfs_object_sweep_start(c, objects, TRUE);
}

/* ---- Starting and ending a sweep ---- */

static void sweep_start(QfsCoordinator *c) {
  static guint64 ids; /* Source of unique IDs, which are only compared for equality. */
  QfsSweep *sweep = c->history.sweep.run = g_new(QfsSweep, 1);
  *sweep = (QfsSweep){
      .id = ++ids,
      .epoch = c->view.epoch,
      .began_us = c->env->now_us(c->env),
      .nodes = qfs_listable(c),
      .deleted_seq = c->history.sweep.ranges_seq,
      .usage = qfs_usage_new(),
      .namesakes = qfs_records_new(),
      .marks = qfs_records_new(),
      .first_held = G_MAXUINT64,
      .unexpired_ns = G_MAXINT64,
      .objects = g_hash_table_new_full(qfs_object_id_hash, qfs_object_id_equal, g_free, NULL)};
  c->history.sweep.is_wanted = FALSE;
  const guint64 last_seq = MAX(c->last_seq, QFS_SEQ(c->views.first_epoch, 0));
  if (c->config.history_s == 0)
    qfs_trash_expire(c->history.trash, last_seq);
  qfs_trash_sweep_begin(c->history.trash, last_seq, c->durable_mark);
  qfs_losses_begin(c->history.losses, c->durable_mark);
  for (guint i = 0; i < c->history.snapshots->len; i++) {
    QfsSnapshotEntry *kept = c->history.snapshots->pdata[i];
    kept->counted = kept->counted_freed = 0;
  }
}

/* A range may replace a narrower one with the same UNTIL, or its tombstone. */
static void add_range(const QfsCoordinator *c, QfsRecord *range, guint64 until,
                      GPtrArray *records) {
  g_autofree char *key = range->key;
  range->key = qfs_history_key(key, until);
  range->timestamp = MAX(c->last_seq, QFS_SEQ(c->view.epoch, 0));
  g_ptr_array_add(records, qfs_history_loss_new(range));
}

static gboolean is_near_unexpired(const QfsSweep *sweep, gint64 time_ns) {
  return ABS(sweep->unexpired_ns - time_ns) <= QFS_REMOVAL_PAUSE_NS;
}

static void update_mark(QfsCoordinator *c, const QfsSweep *sweep, GPtrArray *records) {
  const gboolean cuts_removal = is_near_unexpired(sweep, sweep->expired_ns);
  guint64 needed =
              cuts_removal || sweep->first_held <= sweep->last_expired ? sweep->last_expired : 0,
          until = 0;
  for (guint i = sweep->marks->len; i-- > 0;) {
    const QfsRecord *mark = sweep->marks->pdata[i];
    g_free(qfs_history_key_original(mark->key, &until));
    if (until >= needed &&
        (until >= sweep->first_held || is_near_unexpired(sweep, qfs_trash_entry_time(mark))))
      needed = G_MAXUINT64;
    else
      discard(c, mark, FALSE, &(Garbage){records, NULL});
  }
  if (needed == 0 || needed == G_MAXUINT64)
    return;
  g_autoptr(QfsRecord) mark =
      qfs_loss_new_range(QFS_RANGE_OF_STORE, QFS_START_OF_TIME,
                         sweep->expired_ns + (cuts_removal ? QFS_REMOVAL_PAUSE_NS : 0));
  add_range(c, mark, needed, records);
}

/* A range expires with the last loss that it covers. */
static void store_ranges(QfsCoordinator *c, const QfsSweep *sweep) {
  gboolean is_unfinished;
  g_autoptr(GPtrArray) ranges = qfs_losses_end(c->history.losses, QFS_LOSSES_MAX, &is_unfinished);
  g_autoptr(GPtrArray) records = qfs_records_new();
  for (guint i = 0; i < ranges->len; i++)
    add_range(c, ranges->pdata[i], ((const QfsRecord *)ranges->pdata[i])->seq, records);
  update_mark(c, sweep, records);
  if (records->len > 0)
    c->history.sweep.ranges_seq = qfs_history_write(c, g_steal_pointer(&records));
  c->history.sweep.is_wanted |= is_unfinished;
}

static void sweep_end(QfsCoordinator *c, QfsSweep *sweep) {
  const gint64 now_us = c->env->now_us(c->env);
  for (guint i = 0; i < c->history.snapshots->len; i++) {
    QfsSnapshotEntry *kept = c->history.snapshots->pdata[i];
    kept->snapshot.space = kept->counted;
    kept->freed_bytes = kept->counted_freed;
  }
  qfs_job_succeeded(c, QFS_JOB_HISTORY);
  qfs_trash_sweep_end(c->history.trash);
  store_ranges(c, sweep);
  c->history.has_trash = sweep->has_trash;
  qfs_usage_free(c->history.usage);
  c->history.usage = g_steal_pointer(&sweep->usage);
  c->history.snapshots_bytes = sweep->snapshots_bytes;
  c->history.history_bytes = sweep->history_bytes;
  c->history.sweep.at_us =
      now_us + CLAMP((now_us - sweep->began_us) * PAUSE_FACTOR, PAUSE_US, PAUSE_MAX_US);
  if (!sweep->is_outdated)
    c->history.sweep.has_garbage = c->history.sweep.is_urgent = FALSE;
  qfs_sweep_stop(c);
}

void qfs_sweep_want(QfsCoordinator *c, gboolean is_urgent) {
  c->history.sweep.is_urgent |= is_urgent;
  c->history.sweep.is_wanted = c->history.sweep.has_garbage = c->history.is_busy = TRUE;
  if (c->history.sweep.run != NULL)
    c->history.sweep.run->is_outdated = TRUE;
}

static gboolean is_due(QfsCoordinator *c) {
  if (c->closing || (!c->history.sweep.is_wanted && !c->history.sweep.is_urgent))
    return FALSE;
  gint64 at_us = c->history.sweep.at_us;
  /* A sweep makes each node flush its write buffer, for which deletions would have to wait. If it has
   * only to count, it waits for them instead. The budget meanwhile relies on estimates. */
  if (!c->history.sweep.has_garbage && c->history.sweep.trashed_us != 0)
    at_us = MAX(at_us, c->history.sweep.trashed_us + DELETIONS_PAUSE_US);
  /* It also waits until shortly before a trickle ends, so that its writes share the next round. */
  if (!c->history.sweep.has_garbage)
    at_us = MAX(at_us, qfs_sync_round_trickle_end_us(c) - QFS_SYNC_DELAY_US);
  if (c->history.sweep.is_urgent || c->env->now_us(c->env) >= at_us)
    return TRUE;
  qfs_wake_at(c, at_us);
  return FALSE;
}

void qfs_sweep_consider(QfsCoordinator *c) {
  QfsSweep *sweep = c->history.sweep.run;
  if (sweep != NULL && (c->closing || sweep->epoch != c->view.epoch))
    begin_again(c);
  const gboolean has_objects = c->history.sweep.objects.length > 0;
  if (c->history.sweep.run == NULL && c->history.sweep.of_objects == NULL && !has_objects &&
      !is_due(c))
    return;
  c->history.is_busy = TRUE;
  if (!qfs_history_may_work(c) || qfs_has_lost_keys(c) ||
      c->env->now_us(c->env) < c->history.sweep.failed_until_us)
    return;
  if (c->history.sweep.of_objects == NULL && has_ripe_object(c))
    sweep_queued_objects(c);
  if (c->history.sweep.run == NULL && is_due(c))
    sweep_start(c);
  sweep = c->history.sweep.run;
  if (sweep == NULL || sweep->is_asking || qfs_write_is_under_way(c, sweep->deleted_seq))
    return;
  if (sweep->nodes != 0)
    walk_on(c, sweep);
  else if (c->history.sweep.of_objects == NULL && g_hash_table_size(sweep->objects) > 0)
    count_objects(c, sweep);
  else if (c->history.sweep.of_objects == NULL)
    sweep_end(c, sweep);
}
