/* listeners.h - what a lower room tells the rooms above it, without knowing them.
 *
 * listeners.c says who hears each event, and in which order.
 */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

#define QFS_LISTENERS_MAX 6 /* of one event, with the NULL behind the last */

typedef void (*QfsListeners[QFS_LISTENERS_MAX])(QfsCoordinator *c);
typedef void (*QfsPeerListeners[QFS_LISTENERS_MAX])(QfsCoordinator *c, QfsPeer *peer);

typedef struct {
  /* Before a view is proposed. */
  QfsListeners rebalance_accepted; /* the view will have the holders that keys were copied to */
  void (*view_drafted[QFS_LISTENERS_MAX])(const QfsCoordinator *c,
                                          QfsView *view); /* may add to it */

  /* While a view is installed, in this order. */
  QfsListeners keys_reassigned; /* nodes are about to own keys that they never had */
  QfsListeners layout_ends;     /* the number of nodes or of replicas is about to change */
  QfsPeerListeners node_in_sync;
  QfsListeners view_installed;
  QfsListeners holders_changed;
  QfsListeners writes_may_go_on; /* also when a majority knows that a rest has ended */

  QfsPeerListeners node_lost; /* it does not count any more, and may return with less than it had */
  QfsListeners node_evicted;
  QfsListeners losses_accepted;  /* other nodes have taken over what is left of lost keys */
  QfsListeners settled;          /* a round of settling has ended well */
  QfsListeners before_change;    /* a record of a user is about to be sent */
  QfsListeners space_lacks;      /* a write found no space, and waits if some may come */
  QfsListeners chunks_orphaned;  /* there may be chunks that no record will name */
  QfsListeners chunks_uncertain; /* chunks of unknown writes may come to light */

  /* The last `for_us` do not count against deadlines (liveness.c L3, L4). */
  void (*deadlines_held[QFS_LISTENERS_MAX])(QfsCoordinator *c, gint64 for_us,
                                            gboolean disks_are_slow);
  /* A read met a row that does not match its checksum. `needed`: the node can't go on without
   * it. */
  void (*bad_row[QFS_LISTENERS_MAX])(QfsCoordinator *c, QfsPeer *peer, const QfsBadRow *bad,
                                     gboolean needed, const char *reason);
  void (*chunk_missing[QFS_LISTENERS_MAX])(QfsCoordinator *c, const QfsChunk *row);
  void (*write_sent[QFS_LISTENERS_MAX])(QfsCoordinator *c, const QfsMessage *message);
  void (*spans_grew[QFS_LISTENERS_MAX])(QfsCoordinator *c, GBytes *spans);
  void (*key_changed[QFS_LISTENERS_MAX])(QfsCoordinator *c, const char *key);
  void (*record_lost[QFS_LISTENERS_MAX])(QfsCoordinator *c, const char *key); /* for good */
} QfsListenerTable;

extern const QfsListenerTable qfs_listeners;

/* Calls each listener of `event` with these arguments. */
#define QFS_ANNOUNCE(event, ...)                                                                   \
  do {                                                                                             \
    for (guint listener = 0; qfs_listeners.event[listener] != NULL; listener++)                    \
      qfs_listeners.event[listener](__VA_ARGS__);                                                  \
  } while (0)

G_END_DECLS
