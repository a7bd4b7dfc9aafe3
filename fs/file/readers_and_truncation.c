/* readers_and_truncation.c - makes readers and O_TRUNC writers of one file wait for each other
 * at open, and keeps the replaced version available to readers. */
#include "fs/file/readers_and_truncation.h"

#include <fcntl.h>

/* A thread that has used this much CPU time without touching its open file is assumed to be busy
 * with other work. */
#define RAN_NS (10 * G_GUINT64_CONSTANT(1000000))

/* --- Keeping the previous version readable while a file is being rewritten --- */

static gboolean is_partly_written(const QfsHandle *handle) {
  return handle->replace_timestamp != 0 && !handle->closed && !handle->long_lived;
}

gboolean qfs_contention_complete_version_locked(const QfsInode *inode, QfsRecord **out_record) {
  const guint64 timestamp = inode->record != NULL ? inode->record->timestamp : 0;
  gboolean whole = !inode->pending;
  *out_record = inode->record;
  for (const GList *l = inode->handles.head; l != NULL; l = l->next) {
    const QfsHandle *handle = l->data;
    if (is_partly_written(handle) && handle->replaced_version != NULL) {
      *out_record = handle->replaced_version;
      return TRUE;
    }
    if (is_partly_written(handle) || (handle->first_write && timestamp != handle->base))
      whole = FALSE;
  }
  return whole;
}

gboolean qfs_contention_pin_before_replace_unlock(QfsCall *call) {
  QfsRecord *whole;
  qfs_contention_complete_version_locked(call->inode, &whole);
  if (qfs_call_pin_first_unlock(call, whole))
    return TRUE;
  call->handle->base = call->inode->record != NULL ? call->inode->record->timestamp : 0;
  return FALSE;
}

static void expire_replaced_versions(gpointer data);

static void arm_expiry_timer_locked(QfsFs *fs) {
  const QfsHandle *first = g_queue_peek_head(&fs->replacing_handles);
  if (fs->replacing_timer_armed || first == NULL)
    return;
  fs->replacing_timer_armed = TRUE;
  qfs_timer_add(fs->timer, first->replaced_us + QFS_REPLACED_VERSION_US, expire_replaced_versions,
                fs);
}

GSList *qfs_contention_closed_locked(QfsFs *fs, QfsHandle *handle, GSList *pins) {
  if (handle->replaced_version == NULL)
    return pins;
  g_queue_unlink(&fs->replacing_handles, &handle->replacing_link);
  return g_slist_prepend(pins, g_steal_pointer(&handle->replaced_version));
}

GSList *qfs_contention_mark_long_lived_locked(QfsFs *fs, QfsHandle *handle, GSList *pins) {
  handle->long_lived = TRUE;
  return qfs_contention_closed_locked(fs, handle, pins);
}

static void expire_replaced_versions(gpointer data) {
  QfsFs *fs = data;
  GSList *pins = NULL;
  g_mutex_lock(&fs->lock);
  const gint64 now_us = g_get_monotonic_time();
  QfsHandle *first;
  while ((first = g_queue_peek_head(&fs->replacing_handles)) != NULL &&
         first->replaced_us + QFS_REPLACED_VERSION_US <= now_us)
    pins = qfs_contention_mark_long_lived_locked(fs, first, pins);
  fs->replacing_timer_armed = FALSE;
  if (!g_atomic_int_get(&fs->closing))
    arm_expiry_timer_locked(fs);
  g_mutex_unlock(&fs->lock);
  qfs_fs_drop_pins(fs, pins);
}

/* The version kept for readers is normally the one that this WRITE replaced. If another O_TRUNC
 * writer is still writing the file, the version which that writer replaced is kept instead,
 * because it is the last complete one. */
void qfs_contention_replaced_locked(QfsCall *call, const QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsHandle *handle = call->handle;
  QfsRecord *whole;
  if (!qfs_contention_complete_version_locked(call->inode, &whole) || whole == call->inode->record)
    whole = request->replaced;
  handle->replace_timestamp = call->inode->record != NULL ? call->inode->record->timestamp : 0;
  handle->replaced_us = g_get_monotonic_time();
  if (whole == NULL || !qfs_record_exists(whole) || handle->replaced_version != NULL ||
      handle->closed)
    return;
  /* The kept version's chunks must not be garbage-collected, so the handle takes over the call's
   * pin on them. */
  if (!qfs_object_is_none(whole->object)) {
    if (call->pin == NULL || !qfs_object_equal(whole->object, call->pin->object))
      return;
    qfs_record_unref(g_steal_pointer(&call->pin));
  }
  handle->replaced_version = qfs_record_ref(whole);
  g_queue_push_tail_link(&fs->replacing_handles, &handle->replacing_link);
  arm_expiry_timer_locked(fs);
}

GSList *qfs_contention_changed_in_place_locked(QfsFs *fs, QfsInode *inode, GSList *pins) {
  for (GList *l = inode->handles.head; l != NULL; l = l->next)
    if (is_partly_written(l->data))
      pins = qfs_contention_mark_long_lived_locked(fs, l->data, pins);
  return pins;
}

/* --- Deciding which open handles a new open must wait for --- */

gboolean qfs_inode_is_contended_locked(const QfsInode *inode) {
  if (g_get_monotonic_time() < inode->contended_until_us)
    return TRUE;
  for (const GList *l = inode->handles.head; l != NULL; l = l->next) {
    const QfsHandle *handle = l->data;
    if (handle->truncates || handle->publish_pending)
      return TRUE;
  }
  return FALSE;
}

void qfs_contention_note_activity_locked(QfsHandle *handle) {
  handle->active_us = g_get_monotonic_time();
  handle->paused = handle->is_opening = FALSE;
  handle->slept_us = 0;
  handle->ran_ns = 0;
}

static gboolean is_writer(const QfsCall *call) {
  return (call->fi.flags & O_ACCMODE) == O_WRONLY;
}

/* Returns TRUE if a new open must wait for `handle`. An O_TRUNC writer waits for readers that
 * use the page cache. A reader waits for writers that truncate or create the file. */
static gboolean opposes(const QfsHandle *handle, gboolean writer) {
  if (handle->long_lived || handle->paused)
    return FALSE;
  if (writer)
    return handle->kind == QFS_HANDLE_READER && handle->cached;
  return handle->truncates || handle->publish_pending;
}

/* Returns TRUE if the handle has used the file, or is about to, since the open in `call` began
 * to wait. An O_TRUNC writer that has made exactly one write does not count, because it may
 * already have written the whole value. */
static gboolean has_moved(const QfsHandle *handle, const QfsCall *call) {
  if (handle->replace_timestamp != 0 && handle->writes == 1)
    return FALSE;
  return handle->active_us > call->queued_us || handle->refs > 1;
}

/* Returns TRUE if a reader whose wait for the writer `handle` has timed out may now open the
 * file. A read-only open may proceed if the writer has not replaced the value yet or is still
 * actively writing. */
static gboolean is_no_obstacle(const QfsHandle *handle, const QfsCall *call) {
  /* An O_RDWR open always sees the newest version, so it waits until the truncating writer has
   * stored its first write. */
  if ((call->fi.flags & O_ACCMODE) != O_RDONLY)
    return handle->replace_timestamp != 0;
  return handle->replace_timestamp == 0 || has_moved(handle, call);
}

/* Marks the handles for which this open has waited in vain, so that later opens skip them. A
 * handle is skipped either permanently (`long_lived`) or until it next uses the file (`paused`). */
static void pass_by_locked(QfsCall *call, gboolean writer) {
  for (GList *l = call->inode->handles.head; l != NULL; l = l->next) {
    QfsHandle *handle = l->data;
    if (!opposes(handle, writer))
      continue;
    if (writer || (handle->replace_timestamp != 0 && handle->replaced_version == NULL))
      handle->long_lived = TRUE;
    else if (handle->replace_timestamp == 0 || !has_moved(handle, call))
      handle->paused = TRUE;
  }
}

gboolean qfs_contention_must_wait_locked(QfsCall *call) {
  QfsInode *inode = call->inode;
  const gboolean writer = is_writer(call);
  const gint64 now_us = g_get_monotonic_time();
  QfsRecord *record;
  const gboolean whole = (call->fi.flags & O_ACCMODE) != O_RDONLY ||
                         qfs_contention_complete_version_locked(inode, &record);
  gboolean wait = FALSE, obstacle = FALSE;
  for (GList *l = inode->handles.head; l != NULL; l = l->next) {
    const QfsHandle *handle = l->data;
    if (writer && handle->kind == QFS_HANDLE_READER && !handle->cached)
      /* Readers and O_TRUNC writers still overlap on this file, so new readers continue to
       * bypass the page cache. */
      inode->contended_until_us = now_us + QFS_CONTENDED_US;
    if (!opposes(handle, writer))
      continue;
    wait = TRUE;
    obstacle = obstacle || !whole || !is_no_obstacle(handle, call);
  }
  if (wait)
    inode->contended_until_us = now_us + QFS_CONTENDED_US;
  if (call->waited && (!obstacle || now_us - call->queued_us >= QFS_OPEN_WAIT_MAX_US)) {
    pass_by_locked(call, writer);
    return FALSE;
  }
  if (call->waited)
    call->waited = call->timed = FALSE; /* Allow the open another timed wait. */
  for (GList *l = inode->openers.head; l != NULL && l->data != call && !wait; l = l->next)
    wait = is_writer(l->data) != writer;
  if (!wait)
    return FALSE;
  if (!call->queued) {
    call->queued = TRUE;
    call->queued_us = now_us;
    g_queue_push_tail_link(&inode->openers, &call->opener_link);
  }
  return TRUE;
}

GSList *qfs_contention_leave_queue_locked(QfsCall *call) {
  if (!call->queued)
    return NULL;
  g_queue_unlink(&call->inode->openers, &call->opener_link);
  call->queued = FALSE;
  if (call->waited)
    call->waited = call->timed = FALSE;
  return qfs_inode_wake_locked(call->inode);
}

typedef struct {
  /* This pointer is only compared, because the handle may have been freed. */
  const QfsHandle *handle;
  pid_t thread;
  char state;
  guint64 ran_ns;
  gint64 at_us;
  gboolean asks; /* TRUE if the thread is waiting for a reply from this mount. */
} Look;

/* Returns TRUE if the handle's thread is asleep for a reason other than a request to this mount.
 * That is certain only once the daemon has read all requests that the kernel sent before the
 * thread was seen asleep. */
static gboolean sleeps_elsewhere_locked(QfsHandle *handle, const Look *look, const QfsCall *call) {
  /* The handle's thread is the one that is waiting in this open, so it cannot use the handle. */
  if (look->thread == call->thread)
    return TRUE;
  if (look->asks)
    handle->slept_us = 0;
  else if (handle->slept_us == 0)
    handle->slept_us = look->at_us;
  return handle->slept_us != 0 && qfs_session_has_read(call->fs->session, handle->slept_us);
}

/* Returns TRUE if a waiting open may treat the handle as idle. The handle must have been unused
 * for a while, and its thread must be neither waiting for a CPU nor waiting for this mount. */
static gboolean is_idle_locked(QfsHandle *handle, const Look *look, const QfsCall *call) {
  const gboolean busy = look->state == 'R' || look->state == 'D';
  const gint64 idle_us = is_writer(call) || call->inode->pending ? QFS_ACTIVE_US : QFS_OPEN_WAIT_US;
  if (has_moved(handle, call) || g_get_monotonic_time() - handle->active_us < idle_us)
    return FALSE;
  if (busy && handle->ran_ns == 0)
    handle->ran_ns = MAX(look->ran_ns, 1);
  if (busy)
    return look->ran_ns >= handle->ran_ns + RAN_NS;
  return look->state != 'S' || sleeps_elsewhere_locked(handle, look, call);
}

static GSList *judge_locked(const Look *look, const QfsCall *call, GSList *pins) {
  for (GList *l = call->inode->handles.head; l != NULL; l = l->next) {
    QfsHandle *handle = l->data;
    if (handle != look->handle || handle->thread != look->thread ||
        !opposes(handle, is_writer(call)) || !is_idle_locked(handle, look, call))
      continue;
    const gboolean stopped = look->state == 'T' || look->state == 't';
    if (is_writer(call) || (handle->replace_timestamp != 0 && !stopped))
      pins = qfs_contention_mark_long_lived_locked(call->fs, handle, pins);
    else
      handle->paused = TRUE;
  }
  return pins;
}

void qfs_contention_check_idle_handles(QfsCall *call) {
  QfsFs *fs = call->fs;
  GSList *pins = NULL;
  g_autoptr(GArray) looks = g_array_new(FALSE, FALSE, sizeof(Look));
  g_mutex_lock(&fs->lock);
  for (const GList *l = call->inode->handles.head; l != NULL; l = l->next) {
    const Look look = {.handle = l->data, .thread = ((const QfsHandle *)l->data)->thread};
    if (opposes(look.handle, is_writer(call)))
      g_array_append_val(looks, look);
  }
  g_mutex_unlock(&fs->lock);
  for (guint i = 0; i < looks->len; i++) {
    Look *look = &g_array_index(looks, Look, i);
    look->state = qfs_thread_state(look->thread, &look->ran_ns);
    look->at_us = g_get_monotonic_time();
    look->asks = look->state == 'S' && qfs_calls_pending_for_thread(fs, look->thread);
  }
  g_mutex_lock(&fs->lock);
  for (guint i = 0; i < looks->len; i++)
    pins = judge_locked(&g_array_index(looks, Look, i), call, pins);
  g_mutex_unlock(&fs->lock);
  qfs_fs_drop_pins(fs, pins);
}
