/* watchers.c - per-user filtering of change events by directory permissions. See watchers.h. */
#include "fs/control/watchers.h"

#include <string.h>
#include <unistd.h>

struct QfsWatchers {
  QfsEventsWake wake;
  gpointer user_data;
  gint has_logs; /* Set once `logs` is not empty; atomic. */
  GMutex lock;   /* Protects the following fields and UserLog.readers. */
  guint count;   /* Number of watchers. */
  GQueue logs;   /* The UserLog objects, the least recently left first. */
};

/* The events that one set of credentials may see. */
typedef struct {
  QfsCaller caller; /* Has a private copy of the group list. */
  QfsEvents *events;
  guint readers;
} UserLog;

struct QfsWatcher {
  QfsWatchers *watchers;
  UserLog *log;
  QfsEventsReader *reader;
};

static void user_log_free(gpointer data) {
  UserLog *log = data;
  qfs_events_free(log->events);
  g_free(log->caller.groups);
  g_free(log);
}

QfsWatchers *qfs_watchers_new(QfsEventsWake wake, gpointer user_data) {
  QfsWatchers *watchers = g_new0(QfsWatchers, 1);
  watchers->wake = wake;
  watchers->user_data = user_data;
  g_mutex_init(&watchers->lock);
  g_queue_init(&watchers->logs);
  return watchers;
}

void qfs_watchers_free(QfsWatchers *watchers) {
  g_assert(watchers->count == 0);
  g_queue_clear_full(&watchers->logs, user_log_free);
  g_mutex_clear(&watchers->lock);
  g_free(watchers);
}

static gboolean is_same_caller(const QfsCaller *a, const QfsCaller *b) {
  return a->uid == b->uid && a->gid == b->gid && a->n_groups == b->n_groups &&
         (a->n_groups == 0 || memcmp(a->groups, b->groups, a->n_groups * sizeof *a->groups) == 0);
}

/* Finds or creates the log for another watcher of `caller`, or returns NULL at a limit. A user who
 * has too many logs replaces one of them, so that the logs of other users survive. */
static UserLog *log_of_locked(QfsWatchers *watchers, const QfsCaller *caller) {
  UserLog *same = NULL, *unused = NULL, *own_unused = NULL;
  guint own_logs = 0, own_watchers = 0;
  for (GList *link = watchers->logs.head; link != NULL; link = link->next) {
    UserLog *log = link->data;
    if (unused == NULL && log->readers == 0)
      unused = log;
    if (log->caller.uid != caller->uid)
      continue;
    own_logs++;
    own_watchers += log->readers;
    if (own_unused == NULL && log->readers == 0)
      own_unused = log;
    if (is_same_caller(&log->caller, caller))
      same = log;
  }
  if (own_watchers == QFS_USER_WATCHERS_MAX)
    return NULL;
  if (same != NULL)
    return same;
  if (own_logs == QFS_USER_LOGS_MAX || watchers->logs.length == QFS_WATCHER_LOGS_MAX) {
    UserLog *replaced = own_logs == QFS_USER_LOGS_MAX ? own_unused : unused;
    if (replaced == NULL)
      return NULL;
    g_queue_remove(&watchers->logs, replaced);
    user_log_free(replaced);
  }
  UserLog *log = g_new0(UserLog, 1);
  log->caller = *caller;
  log->caller.groups = g_memdup2(caller->groups, caller->n_groups * sizeof *caller->groups);
  log->events = qfs_events_new(QFS_WATCHER_BYTES_MAX, watchers->wake, watchers->user_data);
  g_queue_push_tail(&watchers->logs, log);
  g_atomic_int_set(&watchers->has_logs, TRUE);
  return log;
}

QfsWatcher *qfs_watchers_join(QfsWatchers *watchers, const QfsCaller *caller) {
  QfsWatcher *watcher = NULL;
  g_mutex_lock(&watchers->lock);
  UserLog *log = log_of_locked(watchers, caller);
  if (log != NULL) {
    watcher = g_new0(QfsWatcher, 1);
    watcher->watchers = watchers;
    watcher->log = log;
    watcher->reader = qfs_events_open_at_end(watcher->log->events);
    watcher->log->readers++;
    watchers->count++;
  }
  g_mutex_unlock(&watchers->lock);
  return watcher;
}

void qfs_watchers_leave(QfsWatcher *watcher) {
  if (watcher == NULL)
    return;
  QfsWatchers *watchers = watcher->watchers;
  qfs_events_close(watcher->reader);
  g_mutex_lock(&watchers->lock);
  watcher->log->readers--;
  watchers->count--;
  g_queue_remove(&watchers->logs, watcher->log);
  g_queue_push_tail(&watchers->logs, watcher->log);
  g_mutex_unlock(&watchers->lock);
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
    if (above->len > QFS_WATCH_DEPTH_MAX)
      return NULL;
    number = qfs_key_dir(record->key);
  }
  return number == 0 ? g_steal_pointer(&above) : NULL;
}

/* Returns TRUE if the log's user has search permission on all the ancestor directories in `above`
 * and read permission on the first, which is the parent. The two permissions are checked
 * separately, as they are for ls(1), because an ACL may grant them through two different groups
 * of the caller. Every user may see the root, which has no ancestors. */
static gboolean may_see(const UserLog *log, const GPtrArray *above) {
  for (guint i = 0; above != NULL && i < above->len; i++)
    if (!qfs_access_permits(above->pdata[i], &log->caller, X_OK))
      return FALSE;
  return above != NULL &&
         (above->len == 0 || qfs_access_permits(above->pdata[0], &log->caller, R_OK));
}

/* Returns TRUE if the line for `place` reveals no name, so that every watcher may see it. */
static gboolean may_be_anywhere(const QfsEventsPlace *place) {
  return place->is_partial && *place->path == '\0';
}

void qfs_watchers_notify(QfsWatchers *watchers, const QfsChange *change, const QfsEventsPlace *to,
                         const QfsEventsPlace *from, QfsWatchersFind find, gpointer user_data) {
  if (!g_atomic_int_get(&watchers->has_logs))
    return;
  const gboolean is_pair = change->kind == QFS_CHANGE_RENAME || change->kind == QFS_CHANGE_LINK;
  g_autoptr(GPtrArray) above = find_above(to->key, find, user_data);
  g_autoptr(GPtrArray) old_above = is_pair ? find_above(from->key, find, user_data) : NULL;
  /* Without the ancestors, a name can be neither shown nor ruled out. */
  const QfsEventsPlace *anywhere = QFS_EVENTS_ANYWHERE;
  to = above != NULL ? to : anywhere;
  from = old_above != NULL ? from : anywhere;
  QfsChange appeared = *change, left = *change;
  appeared.kind = qfs_change_kind_for_create(change->record->kind);
  /* To a watcher who may see only the source name, a rename appears as a deletion, and a new
   * hard link appears as a change of attributes (the link count). */
  left.kind = change->kind == QFS_CHANGE_RENAME ? QFS_CHANGE_DELETE : QFS_CHANGE_ATTR;
  g_mutex_lock(&watchers->lock);
  for (GList *link = watchers->logs.head; link != NULL; link = link->next) {
    const UserLog *log = link->data;
    const gboolean sees = may_be_anywhere(to) || may_see(log, above);
    const gboolean sees_old = is_pair && (may_be_anywhere(from) || may_see(log, old_above));
    if (sees && (sees_old || !is_pair))
      qfs_events_add_as(log->events, change, to, from);
    else if (sees)
      qfs_events_add_as(log->events, &appeared, to, NULL);
    else if (sees_old)
      qfs_events_add_as(log->events, &left, from, NULL);
  }
  g_mutex_unlock(&watchers->lock);
}

void qfs_watchers_notify_missed(QfsWatchers *watchers) {
  g_mutex_lock(&watchers->lock);
  for (GList *link = watchers->logs.head; link != NULL; link = link->next)
    qfs_events_add_missed(((UserLog *)link->data)->events);
  g_mutex_unlock(&watchers->lock);
}
