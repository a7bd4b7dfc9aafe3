/* rpc.c - prepares the mount for a request to .quorumfs/rpc (fs/control/call.h). */
#include "fs/control/call.h"
#include "fs/history/history.h"
#include "fs/ops/control.h"

static QfsInode *find_dir_storing_times_locked(QfsFs *fs) {
  GHashTableIter iter;
  gpointer dir;
  g_hash_table_iter_init(&iter, fs->by_number);
  while (g_hash_table_iter_next(&iter, NULL, &dir))
    if (((QfsInode *)dir)->times_storing)
      return dir;
  return NULL;
}

/* Stores all modified directory times before `quorumfs copy` begins. Those times stay in memory
 * for up to a second, and the copy sees only stored records. Two rounds are needed, because the
 * first skips any directory whose earlier times are still being stored. */
static void run_begin(QfsCall *call) {
  QfsFs *fs = call->fs;
  qfs_fs_lock(fs);
  qfs_inode_unref_locked(fs, g_steal_pointer(&call->dir));
  QfsInode *dir = call->waited ? NULL : find_dir_storing_times_locked(fs);
  if (dir != NULL) {
    call->dir = qfs_inode_ref_locked(dir);
    qfs_call_park_locked(call, dir, (gint64)fs->engine->config.timeout_ms * 1000);
  }
  qfs_fs_unlock(fs);
  if (dir != NULL)
    return;
  if (call->attempts++ < 2) {
    qfs_fs_store_dir_times(fs);
    run_begin(call);
  } else {
    qfs_control_read_now(call);
  }
}

static void run_changes(QfsCall *call) {
  if (qfs_history_await_changes(call, &((QfsControlRead *)call)->storing) == QFS_SUSPENDED)
    return;
  g_atomic_int_set(&qfs_control_call_of(call->handle->control)->truncations,
                   g_atomic_int_get(&call->fs->deferred_changes));
  qfs_control_read_now(call);
}

void qfs_rpc_read_call(QfsCall *call) {
  const ControlPlan plan = control_call_plan(qfs_control_call_of(call->handle->control));
  g_auto(GStrv) keys = plan.keys;
  switch (plan.first) {
  case CONTROL_FIRST_NOTHING:
    qfs_control_read_now(call);
    break;
  case CONTROL_FIRST_CLOSED_FILES:
    qfs_call_start_change(call, qfs_control_read_now);
    break;
  case CONTROL_FIRST_DIR_TIMES:
  case CONTROL_FIRST_CHANGES:
    call->run = plan.first == CONTROL_FIRST_CHANGES ? run_changes : run_begin;
    call->run(call);
    break;
  case CONTROL_FIRST_KEYS:
    if (plan.is_transaction)
      qfs_rpc_batch_call(call, g_steal_pointer(&keys));
    else
      qfs_rpc_change_call(call, plan.deletes ? QFS_OPERATION_DELETE : QFS_OPERATION_PUT,
                          g_strdup(keys[0]));
    break;
  }
}
