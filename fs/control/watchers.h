/* watchers.h - filters the changes for the readers of .quorumfs/public-events.
 *
 * A watcher is a reader of that file who is neither root nor the user who mounted the store.
 * This module tracks the watchers and decides which changes each may see. Formatting and reading
 * the events is done by events.h.
 *
 * As with inotify(7), a watcher sees only changes made after it opened the file. It sees a name
 * only if it may list the directory, which requires read permission on that directory and search
 * permission on the directory and all its ancestors. The permissions at the time of the change
 * apply. If a watcher may see only one of the two names in a rename or link, it gets an event
 * for that name alone, such as a creation or a deletion.
 *
 * Watchers with the same credentials share one filtered log. It keeps recording after they have
 * left, so a later watcher can resume with qfs_events_start_at and gets exactly the events that
 * it would have seen live. An unused log is freed when other credentials need its place.
 *
 * The permission check needs the records of the ancestor directories. The kernel knows the
 * ancestors of everything that is changed through it, and `quorumfs put` and `quorumfs delete`
 * look them up before they contact the daemon. An expiry, an import and every change in a
 * multi-host store carry their directories. A change in an unknown directory is reported to every
 * watcher as lost, in a line that has no name.
 *
 * Threading: any thread may call these functions. The module has one lock. While holding it, the
 * module takes the locks of events.h and may call the `wake` callback. The `find` callback is
 * called without the lock.
 */
#pragma once

#include "fs/control/events.h"
#include "fs/inode/access.h"

/* Limits on the watchers of one user, on the logs of all users and of one user, and on the size of
 * each log. They bound the memory use, and keep one user from taking the places of the others. */
#define QFS_USER_WATCHERS_MAX 64
#define QFS_WATCHER_LOGS_MAX 64
#define QFS_USER_LOGS_MAX 8
#define QFS_WATCHER_BYTES_MAX (256u << 10)
G_STATIC_ASSERT(QFS_WATCHER_BYTES_MAX >= QFS_EVENTS_LINE_MAX);

/* The most ancestors that are followed to locate a change. It bounds the time for which one change
 * delays the others. */
#define QFS_WATCH_DEPTH_MAX 65536

typedef struct QfsWatchers QfsWatchers;
typedef struct QfsWatcher QfsWatcher;

/* Callback that returns a new reference to the record of the directory with the given number, or
 * NULL if the directory is unknown. */
typedef QfsRecord *(*QfsWatchersFind)(guint64 number, gpointer user_data);

/* Creates an empty set of watchers. The callback `wake` notifies a watcher that is polling for
 * events; see QfsEventsWake. */
QfsWatchers *qfs_watchers_new(QfsEventsWake wake, gpointer user_data);
void qfs_watchers_free(QfsWatchers *watchers); /* Frees the set of watchers, which must be empty. */

/* Adds a watcher with the credentials of `caller`, which is copied. Returns NULL if that would
 * exceed one of the limits above. */
QfsWatcher *qfs_watchers_join(QfsWatchers *watchers, const QfsCaller *caller);
/* Removes and frees a watcher, and closes its reader. Accepts NULL. */
void qfs_watchers_leave(QfsWatcher *watcher);
/* Returns the reader of the watcher's filtered events. The watcher owns the reader. */
QfsEventsReader *qfs_watcher_reader(QfsWatcher *watcher);

/* Reports `change` to every watcher that may see it. `to` is the name that changed, and `from`
 * is the source name of a rename or link. For other changes the members of `from` are NULL, but
 * `from` itself must not be. `find` looks up the ancestor directories for the permission check. */
void qfs_watchers_notify(QfsWatchers *watchers, const QfsChange *change, const QfsEventsPlace *to,
                         const QfsEventsPlace *from, QfsWatchersFind find, gpointer user_data);
/* Notifies all watchers that this host has missed changes; see qfs_events_add_missed. */
void qfs_watchers_notify_missed(QfsWatchers *watchers);
