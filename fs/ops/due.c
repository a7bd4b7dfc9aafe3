/* due.c - deletes the expired files that a call has encountered. See due.h. */
#include "fs/ops/due.h"
#include "fs/inode/deadline.h"
#include "fs/ops/control.h"

/* Number of files that are listed and deleted together. */
#define BATCH 128

typedef struct {
  QfsCall *call;
  QfsCallRun then;
  char *dir;        /* The directory to list next, as formatted by qfs_dir_text, or NULL. */
  char *after;      /* The last name that has been listed, or NULL. */
  gint outstanding; /* Atomic: the number of unfinished expiries. */
  gint failure;     /* Atomic: the status of an expiry that has failed, or QFS_OK. */
} Sweep;

static void list_next(Sweep *sweep);

static Sweep *sweep_new(QfsCall *call, QfsCallRun then) {
  Sweep *sweep = g_new(Sweep, 1);
  *sweep = (Sweep){.call = call, .then = then};
  qfs_fs_lock(call->fs);
  call->changes_names = FALSE;
  qfs_inode_unref_locked(call->fs, g_steal_pointer(&call->inode));
  qfs_inode_unref_locked(call->fs, g_steal_pointer(&call->target));
  qfs_fs_unlock(call->fs);
  return sweep;
}

static void finish(Sweep *sweep, QfsStatus status) {
  QfsCall *call = sweep->call;
  const QfsCallRun then = sweep->then;
  g_free(sweep->dir);
  g_free(sweep->after);
  g_free(sweep);
  /* The call must see what the expiry has seen, which may be another host's renewal. */
  call->since_us = 0;
  if (status == QFS_OK)
    then(call);
  else
    qfs_call_reply_status(call, "expiry", status);
}

static void expired(QfsStatus status, gpointer data) {
  Sweep *sweep = data;
  if (status != QFS_OK && status != QFS_NOT_FOUND && status != QFS_STALE)
    g_atomic_int_set(&sweep->failure, (gint)status);
  if (!g_atomic_int_dec_and_test(&sweep->outstanding))
    return;
  const QfsStatus failure = (QfsStatus)g_atomic_int_get(&sweep->failure);
  if (g_atomic_int_get(&sweep->call->is_interrupted))
    finish(sweep, QFS_CANCELED);
  else if (failure == QFS_OK && sweep->dir != NULL)
    list_next(sweep);
  else
    finish(sweep, failure);
}

void qfs_due_expire(QfsCall *call, char *key, QfsCallRun then) {
  Sweep *sweep = sweep_new(call, then);
  sweep->outstanding = 1;
  qfs_rpc_expire(call->fs, key, expired, sweep);
}

static void listed(QfsRequest *request, gpointer data) {
  Sweep *sweep = data;
  QfsFs *fs = sweep->call->fs;
  const GPtrArray *entries = request->list.entries;
  guint n = 0;
  while (request->status == QFS_OK && n < entries->len && qfs_file_is_due(fs, entries->pdata[n]))
    n++;
  if (n > 0 && n == entries->len && request->list.more)
    sweep->after = g_strdup(qfs_key_name(((const QfsRecord *)entries->pdata[n - 1])->key));
  else
    g_clear_pointer(&sweep->dir, g_free);
  /* An expiry may complete at once, so the extra count keeps the sweep alive during the loop. */
  g_atomic_int_set(&sweep->outstanding, (gint)n + 1);
  for (guint i = 0; i < n; i++)
    qfs_rpc_expire(fs, g_strdup(((const QfsRecord *)entries->pdata[i])->key), expired, sweep);
  expired(request->status, sweep);
  qfs_fs_request_end(fs, request);
}

static void list_next(Sweep *sweep) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, sweep->dir, listed, sweep);
  request->list.after = g_steal_pointer(&sweep->after);
  request->list.limit = BATCH;
  qfs_fs_submit(sweep->call->fs, request);
}

static void directory_found(QfsRequest *request, gpointer data) {
  Sweep *sweep = data;
  QfsFs *fs = sweep->call->fs;
  if (request->status == QFS_OK && request->record->kind == QFS_KIND_DIRECTORY) {
    sweep->dir = qfs_dir_text(request->record->number);
    list_next(sweep);
  } else {
    finish(sweep, request->status == QFS_NOT_FOUND ? QFS_OK : request->status);
  }
  qfs_fs_request_end(fs, request);
}

void qfs_due_sweep(QfsCall *call, char *key) {
  QfsRequest *request =
      qfs_request_new(QFS_REQUEST_GET, NULL, directory_found, sweep_new(call, qfs_call_run));
  request->key = key;
  qfs_fs_submit(call->fs, request);
}
