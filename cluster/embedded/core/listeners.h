/* listeners.h - events by which a lower module of the coordinator notifies higher modules.
 *
 * A module announces an event without depending on the modules that handle it. The constant
 * table in coordinator.c lists the listeners of each event in calling order. Listeners run
 * synchronously inside the coordinator's current event. They do not block and return no errors.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Maximum number of listeners of one event, including the terminating NULL. */
#define QFS_LISTENERS_MAX 6

typedef void (*QfsListeners[QFS_LISTENERS_MAX])(QfsCoordinator *c);
typedef void (*QfsPeerListeners[QFS_LISTENERS_MAX])(QfsCoordinator *c, QfsPeer *peer);

typedef struct {
  /* ---- Events before a new cluster view (membership and in-sync set) is proposed ---- */
  /* A rebalance has finished copying keys, and the next cluster view will switch to the new set
   * of nodes. */
  QfsListeners rebalance_accepted;
  /* A new cluster view (membership and in-sync set) is about to be proposed to the nodes.
   * Listeners may add information to `view`. */
  void (*view_drafted[QFS_LISTENERS_MAX])(const QfsCoordinator *c, QfsView *view);
  QfsListeners view_proposed;

  /* ---- Events while a new cluster view takes effect, in the order in which they occur ---- */
  /* Nodes are about to become replicas of keys that they never stored. */
  QfsListeners keys_reassigned;
  QfsListeners layout_ends;  /* The number of nodes or of replicas is about to change. */
  QfsListeners view_adopted; /* c->view has just become the new view. */
  QfsPeerListeners node_in_sync;
  QfsListeners view_installed;
  QfsListeners replica_sets_changed;
  /* Waiting writes may proceed. This event is also announced once a majority of the nodes knows
   * that the store is no longer idle. */
  QfsListeners writes_may_go_on;

  /* ---- Other events ---- */
  QfsPeerListeners node_answered; /* A node has answered HELLO, so its metadata is known. */
  /* A node has listed its corrupt rows and lost files in `hello`. This is announced only if the
   * node's replica will be kept. */
  void (*damage_listed[QFS_LISTENERS_MAX])(QfsCoordinator *c, QfsPeer *peer,
                                           const QfsMessage *hello);
  /* The rows of `key`, or of any key if that is NULL, may have changed without a write. */
  void (*rows_changed[QFS_LISTENERS_MAX])(QfsCoordinator *c, const char *key);
  QfsListeners node_full;        /* A node lacks the disk space even to update its metadata. */
  QfsListeners wake_refused;     /* A node lacks the space to record the end of the idle state. */
  QfsPeerListeners node_leaving; /* Precedes node_lost, while the node still has its old state. */
  /* A node has become unavailable. It may return with less data than it had. */
  QfsPeerListeners node_lost;
  QfsListeners node_evicted;
  /* The surviving nodes have taken over what remains of the keys that lost all their replicas. */
  QfsListeners losses_accepted;
  /* A sync round may be about to tell the nodes the durable mark. */
  QfsListeners round_starting;
  QfsListeners durable_mark;  /* A sync round has succeeded. */
  QfsListeners before_change; /* A record written by a user is about to be sent to the nodes. */
  /* A file is about to be deleted or overwritten, and its old version may go to the trash. */
  QfsListeners before_deletion;
  /* A write has run out of disk space. The write waits if a listener can free some space. */
  QfsListeners out_of_space;
  QfsListeners chunks_orphaned; /* There may be chunks that no record will ever refer to. */
  /* The nodes may have, or may still receive, chunks from writes that the coordinator does not
   * know about. */
  QfsListeners chunks_uncertain;

  /* Request deadlines must be extended by `for_us`. During that time the requests were waiting for
   * slow disks or for each other, and not for missing nodes. */
  void (*deadlines_held[QFS_LISTENERS_MAX])(QfsCoordinator *c, gint64 for_us,
                                            gboolean disks_are_slow);
  /* A read found a row that does not match its checksum. */
  void (*bad_row[QFS_LISTENERS_MAX])(QfsCoordinator *c, QfsPeer *peer, const QfsBadRow *bad,
                                     const char *reason);
  /* A read found that the replicas of `key` disagree about its record. */
  void (*replicas_differ[QFS_LISTENERS_MAX])(QfsCoordinator *c, const char *key);
  /* A replica lacks a chunk row that belongs to the record of `key`. */
  void (*chunk_missing[QFS_LISTENERS_MAX])(QfsCoordinator *c, const QfsChunk *row, const char *key);
  void (*write_sent[QFS_LISTENERS_MAX])(QfsCoordinator *c, const QfsMessage *message);
  void (*spans_grew[QFS_LISTENERS_MAX])(QfsCoordinator *c, GBytes *spans);
  /* An acknowledgement is replacing the acknowledged version of `key`, which may be NULL. */
  void (*version_replaced[QFS_LISTENERS_MAX])(QfsCoordinator *c, const char *key,
                                              const QfsRecord *replaced);
  void (*key_changed[QFS_LISTENERS_MAX])(QfsCoordinator *c, const char *key);
  /* No replica has a good copy of a record, and the repair is about to write `lost`, a tombstone or
   * the record of a lost file, in its place. The event is announced only if the key is that of a
   * snapshot, or if even the timestamp of the original record is unknown. */
  void (*record_lost[QFS_LISTENERS_MAX])(QfsCoordinator *c, const QfsRecord *lost);

  /* Tries to free space for a removal by purging tombstones. Returns TRUE if the removal should
   * wait for that. See gc/tombstone_gc.h. */
  gboolean (*purge_for_space)(QfsCoordinator *c, guint node, gint64 since_us);

  /* See history/read_view.h. */
  gboolean (*read_view_is_open)(const QfsCoordinator *c, guint64 id);

  /* ---- Queries about the jobs that can delay a change of view. They have no side effects. ---- */
  /* See recovery/catchup.h. */
  gboolean (*catchup_ready)(const QfsCoordinator *c, const QfsPeer *peer);
  QfsNodeSet (*catchup_sources)(const QfsCoordinator *c, const QfsPeer *peer);
  gboolean (*catchup_was_full)(const QfsPeer *peer);
  /* See recovery/degraded_start.h. */
  gboolean (*can_recover_with)(const QfsCoordinator *c, QfsNodeSet nodes);
  /* See rebalance/rebalance.h. */
  gboolean (*rebalance_is_done)(const QfsCoordinator *c, QfsMoveTarget *out_target);
  /* See reads/hedged_reads.h. */
  gint64 (*oldest_read_us)(const QfsCoordinator *c, const QfsPeer *peer, gint64 now_us);
} QfsListenerTable;

/* Calls each listener of `event` with the remaining arguments. */
#define QFS_ANNOUNCE(event, c, ...)                                                                \
  do {                                                                                             \
    for (guint listener = 0; (c)->listeners->event[listener] != NULL; listener++)                  \
      (c)->listeners->event[listener](c, ##__VA_ARGS__);                                           \
  } while (0)
