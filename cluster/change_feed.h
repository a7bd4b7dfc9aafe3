/* change_feed.h - describes acknowledged changes, and delivers them from the coordinator to the
 * watcher.
 *
 * The coordinator pushes changes into the feed one at a time. The first thread that calls
 * qfs_change_feed_deliver passes them to the watcher in the same order. The rules in
 * cluster/rules/ decide which changes there are, and fs/control/events.h consumes them.
 *
 * Invariants:
 * - The watcher is called once per change, in the order of acknowledgement. Calls never
 *   overlap, and no lock of the coordinator is held during a call.
 * - If a thread calls qfs_change_feed_deliver before it answers a request, the watcher has
 *   received that request's change before the answer.
 * - The previous watcher is never called after qfs_change_feed_watch has returned.
 *
 * Threading: any thread may call these functions. The watcher must not block or call the engine.
 */
#pragma once

#include "storage/record/record.h"

typedef enum {
  QFS_CHANGE_NONE, /* The change is not reported to watchers. */
  QFS_CHANGE_PUT,  /* A value was created, replaced, written to or truncated. */
  QFS_CHANGE_ATTR, /* Only the mode, owner, times or extended attributes changed. */
  QFS_CHANGE_MKDIR,
  QFS_CHANGE_SYMLINK,
  QFS_CHANGE_MKNOD, /* A FIFO, socket or device was created. */
  /* A file or directory was deleted, or a tombstone was written for an absent key. */
  QFS_CHANGE_DELETE,
  QFS_CHANGE_RENAME,
  QFS_CHANGE_LINK, /* A hard link was created. */
} QfsChangeKind;

typedef struct {
  QfsChangeKind kind;
  /* The record that the change wrote. This is the tombstone for a delete, the record under its
   * new key for a rename, and the link record for a new hard link. For other changes to a file
   * with hard links, it is the file's record below QFS_LINK_DIR. */
  const QfsRecord *record;
  /* For a rename, the old key. For a new hard link, an existing name of the file or the file's
   * internal key. For other changes to a file with hard links, the name used in the request, if
   * any. Otherwise NULL. */
  const char *old_key;
  /* In a multi-host store, the ancestor directories of the record's key and of `old_key`, as the
   * writing host saw them. For a very deep tree only the nearest ancestors are included. In other
   * stores, NULL unless the file has expired or was imported. */
  GPtrArray *directories;
  gboolean is_expiry; /* TRUE for the deletion of a file whose deadline has passed. */
} QfsChange;

typedef void (*QfsChangeFunc)(const QfsChange *change, gpointer user_data);

/* Returns the name of a change kind, such as "put", as a static string. */
const char *qfs_change_kind_name(QfsChangeKind kind);
/* Returns the change kind that reports the creation of a file of the given kind. */
QfsChangeKind qfs_change_kind_for_create(QfsKind kind);

typedef struct QfsChangeFeed QfsChangeFeed;

/* Creates an empty feed without a watcher. */
QfsChangeFeed *qfs_change_feed_new(void);
/* Frees the feed and drops any undelivered changes. Accepts NULL. */
void qfs_change_feed_free(QfsChangeFeed *feed);
/* Sets the callback that receives changes, or removes it if `func` is NULL. The callback itself
 * must not call this function. */
void qfs_change_feed_watch(QfsChangeFeed *feed, QfsChangeFunc func, gpointer user_data);
/* Queues a copy of `change` for delivery. Returns FALSE and queues nothing if there is no
 * watcher. Only one thread at a time may push. */
gboolean qfs_change_feed_push(QfsChangeFeed *feed, const QfsChange *change);
/* Calls the watcher for every queued change. Blocks while another thread is delivering. */
void qfs_change_feed_deliver(QfsChangeFeed *feed);
