/* store.h - the directory of a store, with its lock, its identity and the locations of its
 * nodes.
 *
 * This module owns the file `lock` (held with flock and containing the process id) and
 * `store.conf` (store_conf.h), and it creates and removes the directories. The contents of a
 * node's directory belong to the node.
 *
 * A caller opens the store with qfs_store_open, starts the nodes, and then calls
 * qfs_store_ready. Closing the store before qfs_store_ready undoes the open.
 *
 * Invariants:
 * - At most one process holds a store's lock, and replicas are accessed only while the lock
 *   is held.
 * - A failed open leaves the file system as it was.
 * - While store.conf says `creating`, no write has been acknowledged, and the next open
 *   deletes the replicas and starts again. store.conf says `ready` before the first request is
 *   accepted.
 * - A copy of a store's directory never touches the original's nodes. Node directories
 *   outside the store are used only if the store is still where store.conf was written, or if
 *   the user names them again.
 * - If a killed daemon cannot exit because the disks of fewer than half of the nodes hang,
 *   those nodes stay locked, but another process may take over the store's lock.
 * - If `lock` or `store.conf` disappears while the store is in use, it is recreated as soon
 *   as the store's directory exists (store_guard.h).
 * - Each replica records its node number and is recognized by that number in any of the node
 *   directories, so a user who swapped directories or mounted disks in another order need not
 *   correct that.
 * - A store.conf that is damaged or belongs to another store is never used. The open takes a
 *   node's copy instead, or fails if there is none (store_recovery.h).
 *
 * Threading: only one thread may use a store, unless a function says otherwise. Functions that
 * access files block.
 *
 * Errors: errors are in the domain QFS_ENGINE_ERROR, with a one-line message suitable for
 * standard error.
 */
#pragma once

#include "cluster/engine.h"

typedef struct QfsStore QfsStore;

/* Validates `config`, locks the store, and reads it or creates a new one. Blocks only on file
 * access. Returns NULL and sets `error` on failure. */
QfsStore *qfs_store_open(const QfsEngineConfig *config, GError **error);

/* Returns TRUE if qfs_store_open created the store. */
gboolean qfs_store_is_new(const QfsStore *store);
/* Returns the value of QfsEngineConfig.noatime with which the store was created. */
gboolean qfs_store_is_noatime(const QfsStore *store);
/* Returns TRUE if this mount requests a different number of nodes or replicas than the previous
 * mount did. The result is FALSE once qfs_store_ready has saved the new numbers. */
gboolean qfs_store_is_resized(const QfsStore *store);
/* Gets the numbers of nodes and replicas that this mount requests. */
void qfs_store_layout(const QfsStore *store, guint *out_nodes, guint *out_replicas);
/* Returns the number of nodes that may already hold data according to store.conf. The
 * coordinator opens these nodes when it starts. */
guint qfs_store_known(const QfsStore *store);
/* Returns the number of node directories, which is the larger of qfs_store_known and the number
 * of nodes that this mount requests. */
guint qfs_store_places(const QfsStore *store);
/* Returns the UUID that identifies the store. The string is borrowed. */
const char *qfs_store_uuid(const QfsStore *store);
/* Returns the absolute path of the store's directory. */
const char *qfs_store_dir(const QfsStore *store);
/* Returns the absolute path of a node's directory. Nodes are numbered from 1. */
const char *qfs_store_node_dir(const QfsStore *store, guint node);
/* Returns the nodes whose directories are named STORE/node-I, in any order. */
QfsNodeSet qfs_store_default_dirs(const QfsStore *store);
/* Returns the nodes that this mount has added or has given another directory. */
QfsNodeSet qfs_store_placed_nodes(const QfsStore *store);
/* Returns the text of store.conf as a newly allocated string, for the copies in the node
 * directories. Any thread may call this. */
char *qfs_store_describe(QfsStore *store);
/* If store.conf or the lock file has disappeared and cannot be recreated, returns a newly
 * allocated error. Otherwise returns NULL. Any thread may call this. */
GError *qfs_store_fault(const QfsStore *store);

/* Durably marks the store as ready in store.conf, with the current node directories and the
 * requested numbers of nodes and replicas. If qfs_store_open copied replicas to new directories,
 * this function then deletes the originals. */
gboolean qfs_store_ready(QfsStore *store, GError **error);
/* Removes the surplus nodes from store.conf after a resize has deleted their replicas. Any
 * thread may call this, one at a time. */
gboolean qfs_store_resized(QfsStore *store, GError **error);

/* Returns the settings that are saved in store.conf. Any thread may call this. */
QfsSettings qfs_store_settings(QfsStore *store);
/* Durably saves the settings that are set in `changes`. On failure, the saved settings are
 * unchanged. The store must be ready. Any thread may call this. */
gboolean qfs_store_save_settings(QfsStore *store, const QfsSettings *changes, GError **error);

/* Returns the wall-clock time in milliseconds at which the last scrub ended, as recorded in the
 * file `scrubbed`. Returns 0 if no scrub has ended or the time is unknown. */
gint64 qfs_store_scrubbed_ms(const QfsStore *store);
/* Records that a scrub has ended at the wall-clock time `at_ms`. Also verifies store.conf on the
 * disk, and rewrites it if it is wrong. Failures are only logged. Any thread may call this. */
void qfs_store_note_scrub(QfsStore *store, gint64 at_ms);
/* Like qfs_store_scrubbed_ms and qfs_store_note_scrub, for the last collection of tombstones and
 * the file `collected`. These functions do not verify store.conf, and do not log failures. */
gint64 qfs_store_collected_ms(const QfsStore *store);
void qfs_store_note_collection(QfsStore *store, gint64 at_ms);
/* These functions read and replace the list of the chunk rows (QfsChunk) that no disk could read. The
 * caller frees the result. Errors are ignored, because the next scrub finds such rows again. */
GArray *qfs_store_unreadable_rows(const QfsStore *store);
void qfs_store_note_unreadable_rows(QfsStore *store, const GArray *rows);

/* Records in store.conf that the eviction of `nodes` may have lost data permanently. The entry
 * stays until the operator dismisses it. A failure to write store.conf is only logged. Any
 * thread may call this. */
void qfs_store_note_loss(QfsStore *store, QfsNodeSet nodes);
/* Removes the record of a possible data loss from store.conf. Any thread may call this. */
gboolean qfs_store_forget_loss(QfsStore *store, GError **error);
/* Returns the nodes whose eviction may have lost data, or 0. Sets *out_ms to the wall-clock time
 * of the first such eviction. Any thread may call this, and it never blocks. */
QfsNodeSet qfs_store_loss(const QfsStore *store, gint64 *out_ms);

/* Releases the lock and frees the store. A new store that never became ready is deleted. All
 * files of the nodes must already be closed. Accepts NULL. */
void qfs_store_close(QfsStore *store);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsStore, qfs_store_close)
