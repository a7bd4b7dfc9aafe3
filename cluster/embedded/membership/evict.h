/* evict.h - handles the operator's declaration that a node's replica is permanently lost.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Returns TRUE if so many nodes are evicted that some keys have lost all their replicas. */
gboolean qfs_has_lost_keys(const QfsCoordinator *c);
/* Returns TRUE if all replicas of the key with this hash are evicted. */
gboolean qfs_is_lost(const QfsCoordinator *c, guint64 hash);
/* Reports any data loss from evictions that were made before a cluster view was known, when the
 * loss could not be determined yet. Call this when the view is chosen. */
void qfs_evict_note_view(QfsCoordinator *c);
/* If keys have lost all their replicas, treats every out-of-sync node as evicted. Call this
 * before proposing the cluster view in which the in-sync nodes take over those keys. */
void qfs_evict_out_of_sync(QfsCoordinator *c);
/* Returns TRUE if no eviction is still waiting to be recorded in the cluster view. */
gboolean qfs_evictions_are_recorded(const QfsCoordinator *c);
/* Decides whether a node may be evicted, and changes nothing. Returns QFS_BUSY if the node is in use,
 * or if `only_redundant` is set and the eviction may lose data. Returns QFS_INVALID if no other node
 * with data is up. *out_sentence receives the newly allocated reason for a refusal, or else the result
 * of qfs_eviction_loss. */
QfsStatus qfs_evict_check(const QfsCoordinator *c, const QfsPeer *peer, gboolean only_redundant,
                          char **out_sentence);
/* Evicts a node that qfs_evict_check has accepted. The caller must then close the node. */
void qfs_evict(QfsCoordinator *c, QfsPeer *peer);
/* Describes the data of which `peer` may have the last copy, as newly allocated text such as "about
 * 100 files (1.2 MiB) stored only on nodes 3, 4 and 5". Returns NULL if there is no such data,
 * or if the node is evicted already or is serving its data. */
char *qfs_eviction_loss(const QfsCoordinator *c, const QfsPeer *peer);
/* Returns TRUE once the eviction of the node has taken effect, so that the command can be
 * answered. */
gboolean qfs_evict_is_done(const QfsCoordinator *c, const QfsPeer *peer);

/* Returns TRUE if the node is in use. To guard against mistakes, only a node that is closed,
 * unresponsive, hung or without usable data may be evicted. */
gboolean qfs_evict_is_in_use(const QfsCoordinator *c, const QfsPeer *peer);
/* Reports to config.lost that data may have been lost with the evicted nodes and with `damaged`. */
void qfs_report_loss(QfsCoordinator *c, QfsNodeSet damaged);
