/* watchers.h - other users than the one who mounted the store read `events`: each is told of the
 * changes that he may see.
 *
 * Owns: who they are, and what each may see. Leaves to others: the text of changes, and reading it
 * (events.h).
 *
 * As with inotify(7), a watcher learns what happens from the time on at which he opened the file,
 * and the names in a directory only if he may list it: he needs to read it, and to search it and
 * all directories above. What counts are the permissions at the time of the change. Of a rename or
 * link of which he may see one side he is told as if that were all: something was made, or deleted.
 *
 * The kernel knows the directories above whatever is changed through it, and `quorumfs put` and
 * `delete` look them up before they ask the daemon. Of what is in a directory that it does not know
 * a watcher is told nothing. A change of a shared store brings its directories along.
 *
 * Threading: any thread; one lock, which is a leaf but for those of events.h. `find` is called
 * without it.
 */
#pragma once

#include "fs/control/events.h"
#include "fs/inode/access.h"

G_BEGIN_DECLS

/* There may be so many at once, each of which takes memory. */
#define QFS_WATCHERS_MAX 64
#define QFS_WATCHER_BYTES_MAX (256u << 10)

typedef struct QfsWatchers QfsWatchers;
typedef struct QfsWatcher QfsWatcher;

/* What the kernel knows of the directory of this number, referenced; NULL: nothing. */
typedef QfsRecord *(*QfsWatchersFind)(guint64 number, gpointer user_data);

/* Where something happened, as the store and as people call it. */
typedef struct {
  const char *key, *path;
} QfsWatchersPlace;

QfsWatchers *qfs_watchers_new(QfsEventsWake wake, gpointer user_data);
void qfs_watchers_free(QfsWatchers *watchers); /* after all have left */

/* `caller` is copied. NULL: there are too many. */
QfsWatcher *qfs_watchers_join(QfsWatchers *watchers, const QfsCaller *caller);
void qfs_watchers_leave(QfsWatcher *watcher); /* accepts NULL */
QfsEventsReader *qfs_watcher_reader(QfsWatcher *watcher);

/* `to` and `from` are what qfs_events_add_as calls key and former_key. */
void qfs_watchers_tell(QfsWatchers *watchers, const QfsChange *change, const QfsWatchersPlace *to,
                       const QfsWatchersPlace *from, QfsWatchersFind find, gpointer user_data);
void qfs_watchers_tell_missed(QfsWatchers *watchers); /* qfs_events_add_missed */

G_END_DECLS
