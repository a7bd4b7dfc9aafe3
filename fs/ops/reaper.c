/* reaper.c - schedules and paces the deletion of expired files. See reaper.h. */
#include "fs/ops/reaper.h"
#include "fs/inode/deadline.h"
#include "fs/ops/control.h"
#include "storage/record/expiry.h"

#define NEVER G_MAXINT64
/* Number of files that are listed and deleted together. */
#define BATCH 32
/* The minimum time between passes over the index, so that close deadlines share a pass. */
#define PASS_GAP_MS 100
/* At the start of a pass, files that have been due for less than this are not part of the
 * backlog. */
#define RECENT_MS 2000
#define RETRY_MS 500
/* A listing may lack an entry if a replica is slow, so a store with deadlines is listed this
 * often. */
#define RECHECK_MS 10000
/* A step of the wall clock is noticed within this time. */
#define CLOCK_CHECK_MS 500
/* While clients are active, a pause of this many times its duration follows each batch. The
 * factor also allows for the work that the nodes do after they have answered. */
#define PAUSE_FACTOR 30
#define PAUSE_MAX_MS 500
/* A host takes over if no other has deleted an expired file for this time, plus its own delay. */
#define STANDBY_MS (PAUSE_MAX_MS + 100)

struct QfsReaper {
  QfsFs *fs;
  GThread *thread;
  gint64 delay_ms; /* How long this host waits after a deadline; constant. */

  GMutex lock; /* Protects the remaining fields. */
  GCond wake;
  gboolean is_stopping;
  gint64 due_ms;       /* The earliest known deadline, or NEVER. */
  gint64 recheck_us;   /* Monotonic time of the next pass even if nothing is due, or NEVER. */
  gint64 standby_us;   /* Monotonic time before which no batch starts. */
  guint outstanding;   /* Number of unfinished requests. */
  gboolean has_failed; /* A request of the current pass has failed. */
  guint new_deadlines; /* Number of changes with a deadline since the current batch began. */
  guint foreign_changes;
};

static gint64 from_now_us(gint64 ms) {
  return g_get_monotonic_time() + ms * 1000;
}

/* ---- Learning of deadlines ---- */

static void schedule_locked(QfsReaper *reaper, gint64 deadline_ms) {
  if (deadline_ms >= reaper->due_ms)
    return;
  reaper->due_ms = deadline_ms;
  reaper->recheck_us = MIN(reaper->recheck_us, from_now_us(RECHECK_MS));
  g_cond_signal(&reaper->wake);
}

void qfs_reaper_note_change(QfsReaper *reaper, const QfsChange *change) {
  const gint64 deadline_ms = qfs_expiry_of(change->record);
  if (deadline_ms == 0)
    return;
  g_mutex_lock(&reaper->lock);
  schedule_locked(reaper, deadline_ms);
  if (++reaper->new_deadlines == BATCH / 2)
    g_cond_signal(&reaper->wake);
  g_mutex_unlock(&reaper->lock);
}

void qfs_reaper_note_unknown(QfsReaper *reaper) {
  g_mutex_lock(&reaper->lock);
  reaper->due_ms = 0;
  g_cond_signal(&reaper->wake);
  g_mutex_unlock(&reaper->lock);
}

void qfs_reaper_note_foreign(QfsReaper *reaper, const QfsForeignWrite *writes, guint n) {
  if (n == 0)
    qfs_reaper_note_unknown(reaper);
  const gint64 deadline_ms = n == 1 && writes->after == NULL ? qfs_expiry_of(writes->before) : 0;
  g_mutex_lock(&reaper->lock);
  reaper->foreign_changes++;
  if (qfs_expiry_is_due(deadline_ms, qfs_store_now_ms(reaper->fs)))
    reaper->standby_us = from_now_us(STANDBY_MS + reaper->delay_ms);
  g_mutex_unlock(&reaper->lock);
}

/* ---- Requests ---- */

static void request_begins(QfsReaper *reaper) {
  g_mutex_lock(&reaper->lock);
  reaper->outstanding++;
  g_mutex_unlock(&reaper->lock);
}

static void request_ended(QfsStatus status, gpointer data) {
  QfsReaper *reaper = data;
  g_mutex_lock(&reaper->lock);
  reaper->has_failed |= status != QFS_OK && status != QFS_NOT_FOUND;
  if (--reaper->outstanding == 0)
    g_cond_signal(&reaper->wake);
  g_mutex_unlock(&reaper->lock);
}

static void await_requests(QfsReaper *reaper) {
  g_mutex_lock(&reaper->lock);
  while (reaper->outstanding > 0)
    g_cond_wait(&reaper->wake, &reaper->lock);
  g_mutex_unlock(&reaper->lock);
}

static void listed(QfsRequest *request, gpointer reaper) {
  request_ended(request->status, reaper);
}

/* Returns the index entries that follow the name `after`, or NULL after a failure. */
static GPtrArray *list_index(QfsReaper *reaper, const char *after, gboolean *out_more) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, QFS_EXPIRY_DIR, listed, reaper);
  request->list.after = g_strdup(after);
  request->list.limit = BATCH;
  request_begins(reaper);
  qfs_engine_submit(reaper->fs->engine, request);
  await_requests(reaper);
  GPtrArray *entries = request->status == QFS_OK ? g_steal_pointer(&request->list.entries) : NULL;
  *out_more = request->list.more;
  qfs_request_free(request);
  return entries;
}

/* Starts to delete the file of `entry`. If it is not due or the store refuses writes, schedules
 * another pass and returns FALSE. */
static gboolean reap(QfsReaper *reaper, const QfsRecord *entry) {
  const gint64 deadline_ms = qfs_expiry_entry_deadline(entry);
  if ((deadline_ms != 0 && !qfs_expiry_is_due(deadline_ms, qfs_store_now_ms(reaper->fs))) ||
      !qfs_fs_may_write(reaper->fs)) {
    g_mutex_lock(&reaper->lock);
    schedule_locked(reaper, deadline_ms);
    g_mutex_unlock(&reaper->lock);
    return FALSE;
  }
  /* A postponed deadline does not hold up the later ones. */
  const gint64 due_ms = qfs_engine_due_ms(reaper->fs->engine, deadline_ms);
  if (due_ms > deadline_ms && !qfs_expiry_is_due(due_ms, qfs_store_now_ms(reaper->fs))) {
    g_mutex_lock(&reaper->lock);
    schedule_locked(reaper, due_ms);
    g_mutex_unlock(&reaper->lock);
    return TRUE;
  }
  char *key = qfs_expiry_entry_file(entry);
  if (key != NULL) {
    request_begins(reaper);
    qfs_rpc_expire(reaper->fs, key, request_ended, reaper);
  }
  return TRUE;
}

/* Deletes the due files among the entries that follow `*after`, and advances that name. Returns
 * TRUE if more files may be due. */
static gboolean reap_batch(QfsReaper *reaper, char **after) {
  gboolean more;
  g_autoptr(GPtrArray) entries = list_index(reaper, *after, &more);
  if (entries == NULL || entries->len == 0)
    return FALSE;
  guint n = 0;
  while (n < entries->len && reap(reaper, entries->pdata[n]))
    n++;
  await_requests(reaper);
  const QfsRecord *last = entries->pdata[entries->len - 1];
  g_free(*after);
  *after = g_strdup(qfs_key_name(last->key));
  return more && n == entries->len;
}

/* Deletes one batch of the files that became due after `since_ms`, unless the pass has reached them
 * at the name `after`. A short-lived key then does not have to wait for a backlog of older
 * deadlines. */
static void reap_recent(QfsReaper *reaper, const char *after, gint64 since_ms) {
  g_autofree char *from = qfs_expiry_name_before(since_ms);
  if (g_strcmp0(after, from) < 0)
    reap_batch(reaper, &from);
}

/* ---- Pacing ---- */

/* Returns a number that changes when a client of this host calls, or one of another host writes. */
static guint client_activity(QfsReaper *reaper) {
  g_mutex_lock(&reaper->fs->calls_lock);
  guint count = reaper->fs->calls_begun;
  g_mutex_unlock(&reaper->fs->calls_lock);
  g_mutex_lock(&reaper->lock);
  count += reaper->foreign_changes;
  g_mutex_unlock(&reaper->lock);
  return count;
}

/* Pauses between two batches. New deadlines shorten the pause, so that a backlog shrinks however
 * fast clients add to it. Returns FALSE if the pass must end. */
static gboolean pause_for(QfsReaper *reaper, gint64 pause_us) {
  const gint64 until_us = g_get_monotonic_time() + MIN(pause_us, PAUSE_MAX_MS * 1000);
  g_mutex_lock(&reaper->lock);
  while (!reaper->is_stopping && reaper->new_deadlines < BATCH / 2 &&
         g_cond_wait_until(&reaper->wake, &reaper->lock, until_us))
    continue;
  reaper->new_deadlines = 0;
  const gboolean continues = !reaper->is_stopping && reaper->standby_us <= g_get_monotonic_time();
  if (!continues)
    reaper->due_ms = 0;
  g_mutex_unlock(&reaper->lock);
  return continues;
}

static void run_pass(QfsReaper *reaper) {
  g_autofree char *after = NULL;
  gint64 pause_us, since_ms = qfs_store_now_ms(reaper->fs) - RECENT_MS;
  do {
    const gint64 begun_us = g_get_monotonic_time();
    const guint activity = client_activity(reaper);
    if (!reap_batch(reaper, &after))
      return;
    const gint64 now_ms = qfs_store_now_ms(reaper->fs);
    reap_recent(reaper, after, since_ms);
    since_ms = now_ms;
    const gint64 took_us = g_get_monotonic_time() - begun_us;
    pause_us = client_activity(reaper) != activity ? PAUSE_FACTOR * took_us : 0;
  } while (pause_for(reaper, pause_us));
}

/* Returns the microseconds until the next pass, or NEVER. */
static gint64 time_to_pass_locked(const QfsReaper *reaper) {
  if (reaper->due_ms == NEVER && reaper->recheck_us == NEVER)
    return NEVER;
  const gint64 now_us = g_get_monotonic_time();
  gint64 left_us = reaper->recheck_us - now_us;
  if (reaper->due_ms != NEVER) {
    const gint64 left_ms = reaper->due_ms + reaper->delay_ms - qfs_store_now_ms(reaper->fs);
    left_us = MIN(left_us, MIN(left_ms, CLOCK_CHECK_MS) * 1000);
  }
  return MAX(left_us, reaper->standby_us - now_us);
}

/* Sleeps until a pass is needed. Returns FALSE if the reaper was stopped. */
static gboolean begin_pass(QfsReaper *reaper) {
  g_mutex_lock(&reaper->lock);
  for (gint64 left_us; !reaper->is_stopping && (left_us = time_to_pass_locked(reaper)) > 0;) {
    if (left_us == NEVER)
      g_cond_wait(&reaper->wake, &reaper->lock);
    else
      g_cond_wait_until(&reaper->wake, &reaper->lock, g_get_monotonic_time() + left_us);
  }
  if (reaper->recheck_us != NEVER)
    reaper->recheck_us = from_now_us(RECHECK_MS);
  reaper->due_ms = NEVER;
  reaper->has_failed = FALSE;
  const gboolean runs = !reaper->is_stopping;
  if (runs) /* Under the lock, so that an unmount sees every pass that began before the stop. */
    g_atomic_int_inc(&reaper->fs->in_flight);
  g_mutex_unlock(&reaper->lock);
  return runs;
}

static void end_pass(QfsReaper *reaper) {
  g_mutex_lock(&reaper->lock);
  if (reaper->has_failed)
    reaper->due_ms = 0;
  const gint64 next_us = from_now_us(reaper->has_failed ? RETRY_MS : PASS_GAP_MS);
  reaper->standby_us = MAX(reaper->standby_us, next_us);
  g_mutex_unlock(&reaper->lock);
}

/* ---- The thread ---- */

static gpointer reaper_main(gpointer data) {
  QfsReaper *reaper = data;
  while (begin_pass(reaper)) {
    run_pass(reaper);
    end_pass(reaper);
    g_atomic_int_add(&reaper->fs->in_flight, -1);
  }
  return NULL;
}

QfsReaper *qfs_reaper_new(QfsFs *fs) {
  QfsReaper *reaper = g_new0(QfsReaper, 1);
  reaper->fs = fs;
  /* With different delays, one host usually starts first and the others stand by. */
  reaper->delay_ms = g_random_int_range(0, fs->sharing->expiry_delay_max_ms + 1);
  reaper->recheck_us = NEVER;
  g_mutex_init(&reaper->lock);
  g_cond_init(&reaper->wake);
  return reaper;
}

void qfs_reaper_start(QfsReaper *reaper) {
  reaper->thread = g_thread_new("qfs-reaper", reaper_main, reaper);
}

void qfs_reaper_stop(QfsReaper *reaper) {
  g_mutex_lock(&reaper->lock);
  reaper->is_stopping = TRUE;
  g_cond_signal(&reaper->wake);
  g_mutex_unlock(&reaper->lock);
}

void qfs_reaper_free(QfsReaper *reaper) {
  if (reaper->thread != NULL)
    g_thread_join(reaper->thread);
  g_mutex_clear(&reaper->lock);
  g_cond_clear(&reaper->wake);
  g_free(reaper);
}
