/* notify.h - converts the watch events of a commit into notifications for the listener and the
 * watcher.
 *
 * The listener invalidates caches (cluster/multihost.h), and the watcher receives the change
 * feed (cluster/change_feed.h). etcd's events contain only the old and new values of keys. The
 * writer therefore attaches a note to each commit, which gives the kind of change and the
 * ancestor directories that other hosts need to build its path.
 *
 * Threading: the functions have no shared state, and run the callbacks in the calling thread.
 */
#pragma once

#include "cluster/kv.h"

typedef struct {
  QfsForeignFunc listener;
  QfsChangeFunc watcher;
  gpointer user_data;
} EtcdSubscribers;

/* Encodes the note that is attached to a commit and shows other hosts what kind of change
 * `decision` makes. `directories` holds the QfsRecord of each ancestor directory. */
GBytes *etcd_note_new(const QfsTxn *decision, const GPtrArray *directories);

/* Reports the changed records in `events`, an array of EtcdRow, to the listener that invalidates
 * caches. If `events` is NULL or a record is corrupt, reports that changes were missed. `note`
 * is the writer's description of the commit, and may be NULL. */
void etcd_notify_listener(const EtcdSubscribers *subscribers, const GArray *events, GBytes *note);
/* Reports a commit to the change feed. The watcher callback is called for each change listed in
 * `note`, the writer's description of the commit, with the records taken from `events`. */
void etcd_notify_watcher(const EtcdSubscribers *subscribers, const GArray *events, GBytes *note);
