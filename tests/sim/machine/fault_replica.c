/* fault_replica.c - a wrapper around a replica that injects the faults requested in its SimDisk
 * and checks each storage step against the invariants in disk.h. Operations that merely forward
 * to the inner replica are at the end of the file. */
#include "disk_private.h"

#include "cluster/embedded/protocol/placement.h"
#include "storage/os/page_time.h"
#include "tests/sim/checks/check.h"

typedef struct {
  QfsReplica base;
  QfsReplica *inner;
  SimDisk *disk;
  gboolean reader;
  gboolean in_transaction;
  gboolean wrote; /* TRUE if this transaction has written data that needs disk space. */
  gboolean wiped; /* TRUE if this transaction has wiped the replica. */
  /* Keys whose rows this transaction has removed or reverted. At commit, their acknowledged
   * versions must still be on a write quorum. */
  GPtrArray *watched;
} FaultReplica;

static FaultReplica *fault(QfsReplica *self) {
  return (FaultReplica *)self;
}
static QfsReplica *inner(QfsReplica *self) {
  return fault(self)->inner;
}

static gboolean is_corrupt_now(SimDisk *disk, const char *what, GError **error) {
  if (disk->corrupt_in == 0 || --disk->corrupt_in > 0)
    return FALSE;
  SIM_TRACE(disk->sim, "disk %u is damaged at %s", disk->node, what);
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT, "injected: damage at %s", what);
  return TRUE;
}

static gboolean io_error(GError **error, const char *what) {
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO, "injected: %s", what);
  return FALSE;
}

/* Counts one storage step and injects any fault that is due. Returns FALSE and sets `error` if
 * the step fails. */
static gboolean step(QfsReplica *self, const char *what, GError **error) {
  SimDisk *disk = fault(self)->disk;
  if (is_corrupt_now(disk, what, error)) {
    disk->failed = disk->failed || !fault(self)->reader;
    return FALSE;
  }
  if (fault(self)->reader) {
    if (disk->read_fail_in > 0 && --disk->read_fail_in == 0) {
      disk->read_failed_us = disk->sim->now_us;
      return io_error(error, what);
    }
    return TRUE;
  }
  if (disk->fail_in > 0 && --disk->fail_in == 0) {
    disk->failed = TRUE;
    SIM_TRACE(disk->sim, "disk %u fails at %s", disk->node, what);
  }
  return disk->failed || disk->crashed ? io_error(error, what) : TRUE;
}

static gboolean space(QfsReplica *self, const char *what, GError **error) {
  if (!step(self, what, error))
    return FALSE;
  fault(self)->wrote = TRUE;
  /* With SQLite storage, the simulated files report the full disk themselves. */
  if (!fault(self)->disk->full || fault(self)->disk->mem == NULL)
    return TRUE;
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE, "injected: disk full at %s",
              what);
  return FALSE;
}

static void fault_close(QfsReplica *self) {
  FaultReplica *replica = fault(self);
  SimVolume *volume = replica->disk->volume;
  if (volume != NULL)
    volume->dead = replica->disk->dying;
  if (replica->in_transaction)
    replica->inner->ops->rollback(replica->inner);
  qfs_replica_close(replica->inner);
  if (volume != NULL)
    volume->dead = FALSE;
  if (!replica->reader)
    replica->disk->writer_open = FALSE;
  g_ptr_array_unref(replica->watched);
  g_free(replica);
}

/* ---- transactions ---- */

static gboolean fault_begin(QfsReplica *self, GError **error) {
  FaultReplica *replica = fault(self);
  g_assert(!replica->in_transaction);
  if (!step(self, "begin", error) || !replica->inner->ops->begin(replica->inner, error))
    return FALSE;
  replica->in_transaction = TRUE;
  replica->wrote = replica->wiped = FALSE;
  g_ptr_array_set_size(replica->watched, 0);
  return TRUE;
}

static void fault_rollback(QfsReplica *self) {
  FaultReplica *replica = fault(self);
  if (replica->in_transaction)
    replica->inner->ops->rollback(replica->inner);
  replica->in_transaction = FALSE;
}

static gboolean commit_inner(FaultReplica *replica, gboolean durable, GError **error) {
  if (!replica->inner->ops->commit(replica->inner, durable, error))
    return FALSE;
  replica->in_transaction = FALSE;
  /* A wipe also verifies the database (storage/sqlite/tables/tables.c), so no corruption remains. */
  if (replica->wiped) {
    replica->disk->wiped_incarnation = replica->disk->wipe_incarnation;
    replica->disk->corrupt = replica->disk->evicted = FALSE;
  }
  for (guint i = 0; i < replica->watched->len; i++)
    sim_check_still_on_quorum(replica->disk->sim, g_ptr_array_index(replica->watched, i));
  return TRUE;
}

/* Crashes the node just before or just after this commit takes effect. */
static gboolean crash_here(FaultReplica *replica, gboolean durable, GError **error) {
  SimDisk *disk = replica->disk;
  SIM_TRACE(disk->sim, "disk %u crashes %s commit", disk->node,
            disk->crash_point == SIM_CRASH_AFTER_COMMIT ? "after" : "before");
  if (disk->crash_point == SIM_CRASH_AFTER_COMMIT)
    commit_inner(replica, durable, NULL);
  disk->crash_point = SIM_CRASH_NONE;
  disk->crashed = TRUE;
  return io_error(error, "crash at commit");
}

static gboolean fault_commit(QfsReplica *self, gboolean durable, GError **error) {
  FaultReplica *replica = fault(self);
  SimDisk *disk = replica->disk;
  g_assert(replica->in_transaction);
  gboolean failed_before = disk->failed;
  if (!step(self, "commit", error)) {
    /* A commit that reports an error may nevertheless have taken effect. */
    if (!failed_before && !disk->crashed && sim_random_percent(&disk->sim->random, 50))
      commit_inner(replica, durable, NULL);
    return FALSE;
  }
  if (disk->crash_point != SIM_CRASH_NONE && --disk->crash_in == 0)
    return crash_here(replica, durable, error);
  return commit_inner(replica, durable, error);
}

/* ---- Operations that can lose data ---- */

static void watch(QfsReplica *self, const char *key) {
  g_ptr_array_add(fault(self)->watched, g_strdup(key));
}

/* Reads a row before it is changed, for the checks. Failure to read a corrupt row is ignored,
 * because the row may still be overwritten. Such a row yields its placeholder. */
static gboolean get_old(SimDisk *disk, QfsReplica *real, const char *key, QfsRecord **out_old,
                        GError **error) {
  g_autoptr(GError) local = NULL;
  if (real->ops->record_get(real, key, out_old, &local))
    return TRUE;
  if (g_error_matches(local, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW))
    *out_old = qfs_record_ref(real->ops->bad_row(real)->placeholder);
  if (*out_old != NULL || disk->corrupt)
    return TRUE;
  g_propagate_error(error, g_steal_pointer(&local));
  return FALSE;
}

/* Checks a write in which the new or the stored row is corrupt, so that their versions cannot be
 * compared. An earlier write must not replace a later one, nor a placeholder its own good copy. */
static void check_displaced(SimDisk *disk, const QfsRecord *old, const QfsRecord *new) {
  const gboolean is_newer = old->timestamp != 0 && new->timestamp > old->timestamp;
  const gboolean is_same =
      !new->is_placeholder && (new->seq == old->seq || new->birth == old->birth);
  const gboolean has_births = old->timestamp != 0 && new->timestamp != 0 &&
                              (new->is_placeholder || !qfs_record_is_lost(new));
  SIM_CHECK(disk->sim,
            is_same || is_newer || new->birth > old->birth || (!has_births && new->seq > old->seq),
            "node %u replaced the %s of %s by the %s of a write that is not later", disk->node,
            old->is_placeholder ? "corrupt row" : "record", old->key,
            new->is_placeholder ? "placeholder" : "record");
}

static gboolean fault_record_apply(QfsReplica *self, const QfsRecord *record, gboolean force,
                                   QfsApplyResult *out_result, GError **error) {
  SimDisk *disk = fault(self)->disk;
  QfsReplica *real = inner(self);
  g_autoptr(QfsRecord) old = NULL;
  if (!space(self, "record_apply", error) || !get_old(disk, real, record->key, &old, error) ||
      !real->ops->record_apply(real, record, force, out_result, error))
    return FALSE;
  if (*out_result == QFS_APPLY_APPLIED)
    sim_check_has_chunks(disk->sim, disk->node, record);
  if (*out_result == QFS_APPLY_APPLIED && record->is_placeholder)
    sim_disk_note_bad_row(disk, &(QfsBadRow){.key = record->key});
  if (record->is_placeholder || (old != NULL && old->is_placeholder)) {
    if (old != NULL && !force && *out_result == QFS_APPLY_APPLIED)
      check_displaced(disk, old, record);
    return TRUE;
  }
  if (!force && !disk->corrupt)
    sim_check_merge(disk->sim, disk->node, old, record, *out_result);
  if (*out_result != QFS_APPLY_SUPERSEDED && sim_record_order(record, old) < 0 &&
      !g_hash_table_contains(disk->planted, record->key)) {
    sim_check_regress(disk->sim, disk->node, old, record, force);
    watch(self, record->key);
  }
  return TRUE;
}

static gboolean fault_record_remove(QfsReplica *self, const char *key, GError **error) {
  SimDisk *disk = fault(self)->disk;
  QfsReplica *real = inner(self);
  g_autoptr(QfsRecord) old = NULL;
  if (!step(self, "record_remove", error) || !get_old(disk, real, key, &old, error))
    return FALSE;
  if (old != NULL && !old->is_placeholder && !g_hash_table_contains(disk->planted, key)) {
    sim_check_regress(disk->sim, disk->node, old, NULL, TRUE);
    watch(self, key);
  }
  return real->ops->record_remove(real, key, error);
}

/* Returns the record that the row had before any corruption, or NULL if it is unknown. The disk
 * owns the record. */
static const QfsRecord *truth_of(const SimDisk *disk, const char *key) {
  const MemRow *row = disk->mem != NULL ? mem_disk_row(disk->mem, key) : NULL;
  const QfsRecord *record = row != NULL ? row->record : g_hash_table_lookup(disk->bad_rows, key);
  return record != NULL && !record->is_placeholder ? record : NULL;
}

static gboolean fault_record_repair(QfsReplica *self, const char *key, guint64 fingerprint,
                                    const QfsRecord *record, gboolean *out_done, GError **error) {
  SimDisk *disk = fault(self)->disk;
  QfsReplica *real = inner(self);
  const QfsRecord *known = truth_of(disk, key);
  g_autoptr(QfsRecord) truth = known != NULL ? qfs_record_ref(known) : NULL;
  if (!space(self, "record_mend", error) ||
      !real->ops->record_repair(real, key, fingerprint, record, out_done, error))
    return FALSE;
  if (*out_done && truth != NULL && sim_record_order(record, truth) < 0) {
    /* A stray row may be repaired to an older version, provided that the key's replicas have the
     * acknowledged one. */
    if (qfs_node_set_has(qfs_coordinator_replica_set(disk->sim->coordinator, key), disk->node))
      sim_check_repaired(disk->sim, disk->node, truth, record);
    watch(self, key);
  }
  return TRUE;
}

static gboolean fault_wipe(QfsReplica *self, GError **error) {
  SimDisk *disk = fault(self)->disk;
  if (!step(self, "wipe", error))
    return FALSE;
  sim_check_wipe(disk->sim, disk->node);
  fault(self)->wiped = TRUE;
  return inner(self)->ops->wipe(inner(self), error);
}

static gboolean fault_meta_store(QfsReplica *self, const QfsNodeMeta *meta, GError **error) {
  SimDisk *disk = fault(self)->disk;
  QfsReplica *real = inner(self);
  QfsNodeMeta old;
  if (!space(self, "meta_store", error))
    return FALSE;
  if (real->ops->meta_load(real, &old, NULL))
    sim_check_promises(disk->sim, disk->node, &old, meta);
  return real->ops->meta_store(real, meta, error);
}

/* ---- Operations that are forwarded to the inner replica ---- */

#define PASS(check, name, ...)                                                                     \
  return check(self, #name, error) && inner(self)->ops->name(inner(self), __VA_ARGS__, error)

/* The generator of the disk that is reading a page, and the time that pages have taken. */
static SimRandom *page_random;
static gint64 page_now_us;

static gint64 erratic_clock(void) {
  if (sim_random_percent(page_random, 30))
    page_now_us += QFS_PAGE_US;
  return page_now_us;
}

/* Lets half of the pages run out of time after a few rows. This happens inside the replica, so it also
 * affects the code that merges a page with the write buffer. */
static gboolean begin_page(QfsReplica *self, const char *what, GError **error) {
  SimDisk *disk = fault(self)->disk;
  if (!step(self, what, error))
    return FALSE;
  page_random = &disk->page_random;
  if (disk->cuts_pages && sim_random_percent(page_random, 50))
    qfs_page_set_clock(erratic_clock);
  return TRUE;
}

/* The checks read the replicas directly, and expect whole pages. */
static gboolean end_page(gboolean ok) {
  qfs_page_set_clock(NULL);
  return ok;
}

#define PASS_PAGE(name, ...)                                                                       \
  return begin_page(self, #name, error) &&                                                         \
         end_page(inner(self)->ops->name(inner(self), __VA_ARGS__, error))

static gboolean fault_meta_load(QfsReplica *self, QfsNodeMeta *out_meta, GError **error) {
  PASS(step, meta_load, out_meta);
}
static gboolean fault_record_get(QfsReplica *self, const char *key, QfsRecord **out,
                                 GError **error) {
  PASS(step, record_get, key, out);
}
static gboolean fault_record_head(QfsReplica *self, const char *key, QfsRecord **out,
                                  GError **error) {
  PASS(step, record_head, key, out);
}
static gboolean fault_record_walk(QfsReplica *self, const char *after, const char *until,
                                  gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                                  char **end, gboolean *more, GError **error) {
  PASS_PAGE(record_walk, after, until, whole, limit, out, bad, end, more);
}
static gboolean fault_chunk_exact(QfsReplica *self, const QfsChunk *id, QfsChunk **out,
                                  GError **error) {
  PASS(step, chunk_exact, id, out);
}
static gboolean fault_chunk_print(QfsReplica *self, const QfsChunk *id, guint64 *out,
                                  GError **error) {
  PASS(step, chunk_fingerprint, id, out);
}
static gboolean has_lost(const SimDisk *disk, const QfsChunk *id) {
  for (guint i = 0; i < disk->lost_chunks->len; i++)
    if (qfs_chunk_order(disk->lost_chunks->pdata[i], id) == 0)
      return TRUE;
  for (guint i = 0; i < disk->reinstated->len; i++) {
    const QfsRecord *record = disk->reinstated->pdata[i];
    if (qfs_object_equal(record->object, id->object) && qfs_record_owns(record, id->version))
      return TRUE;
  }
  return disk->had_outdated_page;
}
/* Checks that a fault has cost the node the missing chunk row that a repair has just restored. A
 * replica never lacks a needed row for any other reason. While a rebalance is running, the row may
 * have been removed from the node that the copies came from. */
static void check_was_lost(SimDisk *disk, const QfsChunk *id) {
  Sim *sim = disk->sim;
  const gboolean is_new_replica =
      sim->coordinator == NULL ||
      !qfs_node_set_has(qfs_coordinator_chunk_replica_set(sim->coordinator, id->object),
                        disk->node);
  for (guint node = 1; node <= sim->nodes_all; node++)
    if ((node == disk->node || is_new_replica) && has_lost(&sim->disk[node], id))
      return;
  SIM_CHECK(disk->sim, FALSE,
            "a repair sent node %u the chunk %" G_GUINT64_FORMAT "@%" G_GUINT64_FORMAT
            " of object %08x, which it had not lost",
            disk->node, id->index, id->version, (guint)id->object.unique);
}
static gboolean fault_chunk_repair(QfsReplica *self, const QfsChunk *id, guint64 fingerprint,
                                   const QfsChunk *chunk, gboolean *done, GError **error) {
  if (!space(self, "chunk_mend", error) ||
      !inner(self)->ops->chunk_repair(inner(self), id, fingerprint, chunk, done, error))
    return FALSE;
  if (fingerprint == 0 && *done)
    check_was_lost(fault(self)->disk, id);
  return TRUE;
}
static gboolean fault_chunk_walk(QfsReplica *self, const QfsChunk *after, const QfsChunk *until,
                                 gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                                 gboolean *more, GError **error) {
  PASS_PAGE(chunk_walk, after, until, whole, limit, out, bad, more);
}
static const QfsBadRow *fault_bad_row(QfsReplica *self) {
  return inner(self)->ops->bad_row(inner(self));
}
static gboolean fault_record_print(QfsReplica *self, const char *key, guint64 *out,
                                   GError **error) {
  PASS(step, record_fingerprint, key, out);
}
static gboolean fault_record_scan(QfsReplica *self, guint64 seq, const char *key, guint limit,
                                  GPtrArray *out, gboolean *more, GError **error) {
  PASS_PAGE(record_scan, seq, key, limit, out, more);
}
/* This count only feeds progress reports, so no fault is injected. */
static gboolean fault_count_after(QfsReplica *self, guint64 seq, guint64 *records, guint64 *chunks,
                                  GError **error) {
  return inner(self)->ops->count_after(inner(self), seq, records, chunks, error);
}
static gboolean fault_tombstone_scan(QfsReplica *self, guint64 seq, const char *key, guint limit,
                                     GPtrArray *out, gboolean *more, GError **error) {
  PASS_PAGE(tombstone_scan, seq, key, limit, out, more);
}
static gboolean fault_record_list(QfsReplica *self, const char *dir, const char *after, guint limit,
                                  gboolean whole, GPtrArray *out, gboolean *more, GError **error) {
  PASS_PAGE(record_list, dir, after, limit, whole, out, more);
}

static gboolean fault_numbered(QfsReplica *self, guint64 number, GPtrArray *out, GError **error) {
  PASS(step, numbered, number, out);
}
static gboolean fault_chunk_put(QfsReplica *self, const QfsChunk *chunk, GError **error) {
  if (chunk->data == NULL)
    sim_disk_note_bad_row(fault(self)->disk, &(QfsBadRow){.is_chunk = TRUE, .chunk = *chunk});
  PASS(space, chunk_put, chunk);
}
static gboolean fault_chunk_get(QfsReplica *self, QfsObjectId object, guint64 index,
                                guint64 max_version, QfsChunk **out, gboolean *newer,
                                GError **error) {
  PASS(step, chunk_get, object, index, max_version, out, newer);
}
static gboolean fault_chunk_trim(QfsReplica *self, QfsObjectId object, guint64 index, guint64 from,
                                 guint64 keep, GError **error) {
  PASS(step, chunk_trim, object, index, from, keep);
}
static gboolean fault_chunk_remove(QfsReplica *self, QfsObjectId object, guint64 index,
                                   guint64 version, GError **error) {
  PASS(step, chunk_remove, object, index, version);
}
static gboolean fault_object_drop(QfsReplica *self, QfsObjectId object, guint limit, gboolean *more,
                                  GError **error) {
  PASS(step, object_drop, object, limit, more);
}
static gboolean fault_chunk_scan(QfsReplica *self, guint64 seq, const QfsChunk *after,
                                 gboolean with_data, guint limit, GPtrArray *out, gboolean *more,
                                 GError **error) {
  PASS_PAGE(chunk_scan, seq, after, with_data, limit, out, more);
}
static gboolean fault_chunk_list(QfsReplica *self, const QfsChunk *after, guint limit,
                                 GPtrArray *out, gboolean *more, GError **error) {
  PASS_PAGE(chunk_list, after, limit, out, more);
}
static gboolean fault_chunk_skip_empty(QfsReplica *self, QfsObjectId object, guint64 newest,
                                       guint64 *index, GError **error) {
  PASS(step, chunk_skip_empty, object, newest, index);
}
static gboolean fault_object_records(QfsReplica *self, QfsObjectId object, GPtrArray *out,
                                     GError **error) {
  PASS(step, object_records, object, out);
}
static gboolean fault_intent_put(QfsReplica *self, guint64 id, GPtrArray *records, GError **error) {
  PASS(space, intent_put, id, records);
}
static gboolean fault_intent_get(QfsReplica *self, guint64 id, GPtrArray **out, GError **error) {
  PASS(step, intent_get, id, out);
}
static gboolean fault_intent_remove(QfsReplica *self, guint64 id, GError **error) {
  PASS(step, intent_remove, id);
}
static gboolean fault_intent_list(QfsReplica *self, GArray *out, GError **error) {
  PASS(step, intent_list, out);
}
static gboolean fault_checkpoint(QfsReplica *self, gboolean everything, GError **error) {
  PASS(step, checkpoint, everything);
}
static gboolean fault_known_damage(QfsReplica *self, guint limit, GPtrArray *bad, GError **error) {
  PASS(step, known_damage, limit, bad);
}
static gboolean fault_verify(QfsReplica *self, gboolean *done, GError **error) {
  PASS(step, verify, done);
}
/* The call is not forwarded, because the SQLite replica decides by the real clock, and a run could
 * not be replayed. tests/unit/storage/test_shrink.c injects faults into each step instead. */
static gboolean fault_shrink(QfsReplica *self, gint64 *out_wait_us, GError **error) {
  *out_wait_us = QFS_WAIT_FOREVER;
  return TRUE;
}
static gboolean fault_stats(QfsReplica *self, QfsReplicaStats *out, GError **error) {
  PASS(step, stats, out);
}

static QfsFileWatch *fault_watch(QfsReplica *self) {
  return inner(self)->ops->watch(inner(self));
}
static gboolean fault_discard_quarantine(QfsReplica *self) {
  return inner(self)->ops->discard_quarantine(inner(self));
}
static QfsReplica *fault_open_quarantine(QfsReplica *self) {
  return inner(self)->ops->open_quarantine(inner(self));
}

static void fault_forget_lost_commits(QfsReplica *self) {
  QfsReplica *real = ((FaultReplica *)self)->inner;
  self->has_lost_commits = FALSE;
  real->ops->forget_lost_commits(real);
}

static const QfsReplicaOps fault_ops = {
    .close = fault_close,
    .begin = fault_begin,
    .commit = fault_commit,
    .rollback = fault_rollback,
    .meta_load = fault_meta_load,
    .meta_store = fault_meta_store,
    .record_get = fault_record_get,
    .record_head = fault_record_head,
    .record_apply = fault_record_apply,
    .record_remove = fault_record_remove,
    .record_scan = fault_record_scan,
    .count_after = fault_count_after,
    .tombstone_scan = fault_tombstone_scan,
    .record_list = fault_record_list,
    .numbered = fault_numbered,
    .record_walk = fault_record_walk,
    .chunk_exact = fault_chunk_exact,
    .chunk_fingerprint = fault_chunk_print,
    .chunk_repair = fault_chunk_repair,
    .chunk_walk = fault_chunk_walk,
    .bad_row = fault_bad_row,
    .record_fingerprint = fault_record_print,
    .record_repair = fault_record_repair,
    .chunk_put = fault_chunk_put,
    .chunk_get = fault_chunk_get,
    .chunk_trim = fault_chunk_trim,
    .chunk_remove = fault_chunk_remove,
    .object_drop = fault_object_drop,
    .chunk_scan = fault_chunk_scan,
    .chunk_list = fault_chunk_list,
    .chunk_skip_empty = fault_chunk_skip_empty,
    .object_records = fault_object_records,
    .intent_put = fault_intent_put,
    .intent_get = fault_intent_get,
    .intent_remove = fault_intent_remove,
    .intent_list = fault_intent_list,
    .wipe = fault_wipe,
    .checkpoint = fault_checkpoint,
    .shrink = fault_shrink,
    .stats = fault_stats,
    .watch = fault_watch,
    .discard_quarantine = fault_discard_quarantine,
    .open_quarantine = fault_open_quarantine,
    .known_damage = fault_known_damage,
    .verify = fault_verify,
    .forget_lost_commits = fault_forget_lost_commits,
};

QfsReplica *sim_fault_replica_new(SimDisk *disk, QfsReplica *real, gboolean reader) {
  FaultReplica *replica = g_new0(FaultReplica, 1);
  replica->base.ops = &fault_ops;
  replica->base.has_lost_commits = real->has_lost_commits;
  replica->inner = real;
  replica->disk = disk;
  replica->reader = reader;
  replica->watched = g_ptr_array_new_with_free_func(g_free);
  return &replica->base;
}
