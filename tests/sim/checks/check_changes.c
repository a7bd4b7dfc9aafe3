/* check_changes.c - checks that watchers are notified of each acknowledged change exactly once,
 * and of nothing else. */
#include "check.h"

static gboolean is_reported(const SimKey *key, const QfsRecord *record) {
  return g_hash_table_contains(key->notified, &record->timestamp);
}

/* Records a notification and checks that it is not a duplicate. A timestamp identifies a
 * version, except on keys with explicit timestamps, which can be equal. */
static void record_notification(Sim *sim, SimKey *key, const QfsRecord *record) {
  SIM_CHECK(sim, key->class == SIM_KEY_STAMPED || !is_reported(key, record),
            "watchers were notified twice of %s@%" G_GUINT64_FORMAT, record->key,
            record->timestamp);
  g_hash_table_add(key->notified, g_memdup2(&record->timestamp, sizeof record->timestamp));
}

void sim_check_changed(const QfsChange *change, gpointer data) {
  Sim *sim = data;
  const QfsRecord *record = change->record;
  SIM_TRACE(sim, "notification: %s %s@%" G_GUINT64_FORMAT, qfs_change_kind_name(change->kind),
            record->key, record->timestamp);
  SIM_CHECK(sim, (change->kind == QFS_CHANGE_DELETE) == (record->kind == QFS_KIND_TOMBSTONE),
            "a record of kind %d caused a notification of the wrong type, %s", record->kind,
            qfs_change_kind_name(change->kind));
  SIM_CHECK(sim, (change->kind == QFS_CHANGE_MKDIR) <= (record->kind == QFS_KIND_DIRECTORY),
            "a record of kind %d, which is not a directory, caused a mkdir notification",
            record->kind);
  SimKey *key = sim_history_find_key(sim->history, record->key);
  if (key == NULL)
    return; /* The history does not track this key. */
  key->notifications++;
  record_notification(sim, key, record);
  if (change->kind == QFS_CHANGE_RENAME) {
    sim_get_cache_invalidate(change->old_key, sim);
    SIM_CHECK(sim, sim_history_find_key(sim->history, change->old_key) != NULL,
              "the rename notification for %s has the unknown source %s", record->key,
              change->old_key);
  }
  const SimOp *op = sim_history_op(sim->history, sim_op_of_ns(record->attr.ctime_ns));
  if (record->kind != QFS_KIND_TOMBSTONE)
    SIM_CHECK(sim, op != NULL && op->outcome != SIM_REFUSED,
              "watchers were notified of a refused or unknown operation: %s", sim_op_text(op));
  sim_check_on_quorum(sim, key->name, record);
}

void sim_check_notified(Sim *sim, const SimOp *op, const SimKey *key, const QfsRecord *record) {
  /* Such an operation may repeat an existing version, which causes no notification. The original
   * version may have been written in an earlier daemon run. */
  if (op->has_timestamp || record->timestamp == G_MAXUINT64)
    return;
  SIM_CHECK(sim, is_reported(key, record), "%s was acknowledged, but watchers were not notified",
            sim_op_text(op));
}

void sim_check_changes_reset(Sim *sim) {
  for (guint i = 0; i < sim->history->keys->len; i++)
    g_hash_table_remove_all(((SimKey *)g_ptr_array_index(sim->history->keys, i))->notified);
}
