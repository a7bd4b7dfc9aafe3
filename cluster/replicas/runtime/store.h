/* store.h - the directory of a store: its lock, its identity, the places of its nodes.
 *
 * Owns: `lock` (flock, holds the process id), `store.conf` (store_conf.h), making and unmaking the
 * directories. Leaves to others: what is inside a node's directory.
 *
 * Invariants
 *  D1. At most one process holds a store. Replicas are touched only while it is held.
 *  D2. A failed open leaves the file system as it was.
 *  D3. While store.conf says `creating`, nothing was ever acknowledged: the next open removes
 *      what the nodes hold and begins again. It says `ready` before the first request is taken.
 *  D4. A copy of the store's directory never touches the original's nodes: places outside of it
 *      that store.conf remembers are used only where store.conf was written, or when they are given
 *      again.
 *  D5. A process that was killed, and waits for the disks of less than half of the nodes, holds
 *      these nodes and not the store.
 *  D6. While the store is in use, `lock` and `store.conf` are written again when they are gone,
 *      with or without the directory, as soon as that is there (store_guard.h).
 *  D7. A node's replica is where its label says, among the directories of all nodes: whoever
 *      exchanged them, or mounted the disks in another order, need not put that right.
 *
 * Threading: one thread. Errors: QFS_ENGINE_ERROR, one line, fit for standard error.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

typedef struct QfsStore QfsStore;

/* Checks `config`, takes the lock, and reads the store or makes a new one. Blocks on files only. */
QfsStore *qfs_store_open(const QfsEngineConfig *config, GError **error);

gboolean qfs_store_is_new(const QfsStore *store);
gboolean qfs_store_is_resized(const QfsStore *store); /* another N or K is wanted than last time */
/* nodes that may hold something: opened at the start */
guint qfs_store_known(const QfsStore *store);
guint qfs_store_places(const QfsStore *store); /* these and those that are wanted */
const char *qfs_store_uuid(const QfsStore *store);
const char *qfs_store_dir(const QfsStore *store);                  /* absolute */
const char *qfs_store_node_dir(const QfsStore *store, guint node); /* absolute; from 1 */
char *qfs_store_describe(const QfsStore *store); /* store.conf, for copies of it; newly allocated */
/* Why the store's own files are gone and cannot be written again; newly allocated, NULL: they are
 * there. Any thread. */
char *qfs_store_fault(const QfsStore *store);

/* The store serves: store.conf says so durably, with the places of the nodes as they are (D3), and
 * the N and K that are wanted. Replicas that were moved are removed from where they were. */
gboolean qfs_store_ready(QfsStore *store, GError **error);
/* Nodes above N hold nothing any more: store.conf forgets them. Any thread, one at a time. */
gboolean qfs_store_resized(QfsStore *store, GError **error);

/* Wall clock, as noted by the latter, in the file `scrubbed`: when the last scrub ended; 0: none
 * did, or it is not known. */
gint64 qfs_store_scrubbed_ms(const QfsStore *store);
void qfs_store_note_scrub(const QfsStore *store); /* one has ended now. Any thread, one at a time */

/* Nodes were given up, and data may have been lost for good with them: store.conf says so until
 * somebody has seen it. Any thread. */
void qfs_store_note_loss(QfsStore *store, QfsNodeSet nodes);
gboolean qfs_store_forget_loss(QfsStore *store, GError **error);
/* All those nodes, and when the first of them was given up (wall clock); 0: none. Any thread, never
 * blocks. */
QfsNodeSet qfs_store_loss(const QfsStore *store, gint64 *out_ms);

/* Gives the lock back. A new store that never became ready is removed (D2). Accepts NULL. No file
 * of a node may be open. */
void qfs_store_close(QfsStore *store);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsStore, qfs_store_close)

G_END_DECLS
