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

G_BEGIN_DECLS

typedef struct {
  QfsForeignFunc listener;
  QfsChangeFunc watcher;
  gpointer user_data;
} EtcdSubscribers;

/* Encodes the note that describes a rule's decision to other hosts. `directories` holds the
 * QfsRecord of each ancestor directory. */
GBytes *etcd_note_new(const QfsTxn *decision, const GPtrArray *directories);

/* Reports the changed records in `events`, an array of EtcdRow, to the listener. If `events` is
 * NULL or a record is corrupt, reports that changes were missed. `note` may be NULL. */
void etcd_notify_listener(const EtcdSubscribers *subscribers, const GArray *events, GBytes *note);
/* Calls the watcher for each change listed in a commit's `note`, taking the records from
 * `events`. */
void etcd_notify_watcher(const EtcdSubscribers *subscribers, const GArray *events, GBytes *note);

G_END_DECLS
