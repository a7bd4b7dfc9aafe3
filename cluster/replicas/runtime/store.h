/* store.h - the directory of a store, with its lock, its identity and the locations of its
 * nodes.
 *
 * This module owns the file `lock` (held with flock and containing the process id) and
 * `store.conf` (store_conf.h), and it creates and removes the directories. The contents of a
 * node's directory belong to the node.
 *
 * Invariants:
 * - D1. At most one process holds a store, and replicas are accessed only while it is held.
 * - D2. A failed open leaves the file system as it was.
 * - D3. While store.conf says `creating`, no write has been acknowledged, and the next open
 *   deletes the replicas and starts again. store.conf says `ready` before the first request is
 *   accepted.
 * - D4. A copy of a store's directory never touches the original's nodes. Node directories
 *   outside the store are used only if the store is still where store.conf was written, or if
 *   the user names them again.
 * - D5. A killed process that is blocked on the disks of fewer than half of the nodes keeps
 *   those nodes locked, but not the store.
 * - D6. If `lock` or `store.conf` disappears while the store is in use, it is recreated as soon
 *   as the store's directory exists (store_guard.h).
 * - D7. Each replica is found by its label in any of the node directories, so a user who swapped
 *   directories or mounted disks in another order need not correct that.
 *
 * Threading: one thread, unless a function says otherwise. Functions that access files block.
 *
 * Errors: QFS_ENGINE_ERROR, with a one-line message suitable for standard error.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

typedef struct QfsStore QfsStore;

/* Validates `config`, locks the store, and reads it or creates a new one. Blocks only on file
 * access. Returns NULL and sets `error` on failure. */
QfsStore *qfs_store_open(const QfsEngineConfig *config, GError **error);

/* Returns TRUE if qfs_store_open created the store. */
gboolean qfs_store_is_new(const QfsStore *store);
/* Returns TRUE if this mount requests a different number of nodes or replicas than the last one. */
gboolean qfs_store_is_resized(const QfsStore *store);
/* Returns the number of nodes that may hold data. The coordinator opens these when it starts. */
guint qfs_store_known(const QfsStore *store);
/* Returns the number of node directories, which covers both the existing and the requested
 * nodes. */
guint qfs_store_places(const QfsStore *store);
const char *qfs_store_uuid(const QfsStore *store);
/* Returns the absolute path of the store's directory. */
const char *qfs_store_dir(const QfsStore *store);
/* Returns the absolute path of a node's directory. Nodes are numbered from 1. */
const char *qfs_store_node_dir(const QfsStore *store, guint node);
/* Returns the text of store.conf as a newly allocated string, for the copies in the node
 * directories. Any thread may call this. */
char *qfs_store_describe(QfsStore *store);
/* Returns a newly allocated message that says why the missing store.conf or lock file cannot be
 * recreated, or NULL if both exist. Any thread may call this. */
char *qfs_store_fault(const QfsStore *store);

/* Durably marks the store as ready in store.conf, with the current node directories and the
 * requested numbers of nodes and replicas. Then deletes moved replicas from their old
 * directories. */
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
/* Records that a scrub has ended at the wall-clock time `at_ms`. Any thread may call this, one at
 * a time. */
void qfs_store_note_scrub(const QfsStore *store, gint64 at_ms);

/* Records in store.conf that the eviction of `nodes` may have lost data permanently. The record
 * stays until the operator dismisses it. Any thread may call this. */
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

G_END_DECLS
