/* watchers.c - per-user filtering of change events by directory permissions. See watchers.h. */
#include "fs/control/watchers.h"

#include <unistd.h>

struct QfsWatchers {
  QfsEventsWake wake;
  gpointer user_data;
  gint count; /* Number of watchers; atomic. */
  GMutex lock;
  GQueue all; /* All QfsWatcher objects, protected by `lock`. */
};

struct QfsWatcher {
  QfsWatchers *watchers;
  QfsCaller caller; /* The watcher's credentials, with a private copy of the group list. */
  QfsEvents *events;
  QfsEventsReader *reader;
  GList link;
};

QfsWatchers *qfs_watchers_new(QfsEventsWake wake, gpointer user_data) {
  QfsWatchers *watchers = g_new0(QfsWatchers, 1);
  watchers->wake = wake;
  watchers->user_data = user_data;
  g_mutex_init(&watchers->lock);
  g_queue_init(&watchers->all);
  return watchers;
}

void qfs_watchers_free(QfsWatchers *watchers) {
  g_assert(g_queue_is_empty(&watchers->all));
  g_mutex_clear(&watchers->lock);
  g_free(watchers);
}

QfsWatcher *qfs_watchers_join(QfsWatchers *watchers, const QfsCaller *caller) {
  if (g_atomic_int_add(&watchers->count, 1) >= QFS_WATCHERS_MAX) {
    g_atomic_int_add(&watchers->count, -1);
    return NULL;
  }
  QfsWatcher *watcher = g_new0(QfsWatcher, 1);
  watcher->watchers = watchers;
  watcher->caller = *caller;
  watcher->caller.groups = g_memdup2(caller->groups, caller->n_groups * sizeof *caller->groups);
  watcher->events = qfs_events_new(QFS_WATCHER_BYTES_MAX, watchers->wake, watchers->user_data);
  watcher->reader = qfs_events_open(watcher->events);
  watcher->link.data = watcher;
  g_mutex_lock(&watchers->lock);
  g_queue_push_tail_link(&watchers->all, &watcher->link);
  g_mutex_unlock(&watchers->lock);
  return watcher;
}

void qfs_watchers_leave(QfsWatcher *watcher) {
  if (watcher == NULL)
    return;
  QfsWatchers *watchers = watcher->watchers;
  g_mutex_lock(&watchers->lock);
  g_queue_unlink(&watchers->all, &watcher->link);
  g_mutex_unlock(&watchers->lock);
  g_atomic_int_add(&watchers->count, -1);
  qfs_events_close(watcher->reader);
  qfs_events_free(watcher->events);
  g_free(watcher->caller.groups);
  g_free(watcher);
}

QfsEventsReader *qfs_watcher_reader(QfsWatcher *watcher) {
  return watcher->reader;
}

/* Returns the records of the ancestor directories of `key`, from its parent up to the root.
 * Returns NULL if any of them is unknown. */
static GPtrArray *find_above(const char *key, QfsWatchersFind find, gpointer user_data) {
  g_autoptr(GPtrArray) above = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  guint64 number = qfs_key_dir(key);
  while (number != 0 && find != NULL) {
    QfsRecord *record = find(number, user_data);
    if (record == NULL)
      return NULL;
    g_ptr_array_add(above, record);
    if (above->len > QFS_DEPTH_MAX)
      return NULL;
    number = qfs_key_dir(record->key);
  }
  return above->len > 0 ? g_steal_pointer(&above) : NULL;
}

/* Returns TRUE if the watcher has search permission on all the ancestor directories in `above`
 * and read permission on the first, which is the parent. The two permissions are checked
 * separately, as they are for ls(1), because an ACL may grant them through two different groups
 * of the caller. */
static gboolean may_see(const QfsWatcher *watcher, const GPtrArray *above) {
  for (guint i = 0; above != NULL && i < above->len; i++)
    if (!qfs_access_permits(above->pdata[i], &watcher->caller, X_OK))
      return FALSE;
  return above != NULL && qfs_access_permits(above->pdata[0], &watcher->caller, R_OK);
}

void qfs_watchers_notify(QfsWatchers *watchers, const QfsChange *change, const QfsWatchersPlace *to,
                         const QfsWatchersPlace *from, QfsWatchersFind find, gpointer user_data) {
  if (g_atomic_int_get(&watchers->count) == 0)
    return;
  const gboolean is_pair = change->kind == QFS_CHANGE_RENAME || change->kind == QFS_CHANGE_LINK;
  g_autoptr(GPtrArray) above = find_above(to->key, find, user_data);
  g_autoptr(GPtrArray) old_above = is_pair ? find_above(from->key, find, user_data) : NULL;
  QfsChange appeared = *change, left = *change;
  appeared.kind = qfs_change_kind_for_create(change->record->kind);
  /* To a watcher who may see only the source name, a rename appears as a deletion, and a new
   * hard link appears as a change of attributes (the link count). */
  left.kind = change->kind == QFS_CHANGE_RENAME ? QFS_CHANGE_DELETE : QFS_CHANGE_ATTR;
  g_mutex_lock(&watchers->lock);
  for (GList *link = watchers->all.head; link != NULL; link = link->next) {
    const QfsWatcher *watcher = link->data;
    const gboolean sees = may_see(watcher, above), sees_old = may_see(watcher, old_above);
    if (sees && (sees_old || !is_pair))
      qfs_events_add_as(watcher->events, change, to->path, from->path);
    else if (sees)
      qfs_events_add_as(watcher->events, &appeared, to->path, NULL);
    else if (sees_old)
      qfs_events_add_as(watcher->events, &left, from->path, NULL);
  }
  g_mutex_unlock(&watchers->lock);
}

void qfs_watchers_notify_missed(QfsWatchers *watchers) {
  g_mutex_lock(&watchers->lock);
  for (GList *link = watchers->all.head; link != NULL; link = link->next)
    qfs_events_add_missed(((QfsWatcher *)link->data)->events);
  g_mutex_unlock(&watchers->lock);
}
