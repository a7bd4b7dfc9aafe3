/* node.h - one node, which applies requests to its replica in batches and answers them.
 *
 * A node owns its replica, the epoch that it has promised, the transaction of the current batch
 * (group commit), and an in-memory copy of its committed metadata. Queues and threads belong to
 * the environment (node_thread.h).
 *
 * Invariants:
 * - A reply is sent only after the transaction with the request's effect has committed.
 * - A request with an epoch older than promised_epoch changes nothing and is answered with
 *   QFS_STALE.
 * - After a storage failure, the batch is rolled back and all its requests fail. The node
 *   then refuses every request with QFS_IO until it is reopened. Two failures affect only one
 *   request: a full disk (QFS_NO_SPACE) and a row that does not match its checksum (QFS_IO with
 *   `bad`).
 * - A HELLO with a higher incarnation starts a new session with the coordinator. Requests to
 *   an earlier incarnation are dropped without a reply, as on a closed connection.
 * - The node never answers from a file that another program has deleted, replaced or written
 *   to, or whose write-ahead log index was truncated (file_watch.h).
 *
 * Threading: one thread at a time may use a node. Functions that access the replica block on the
 * disk.
 */
#pragma once

#include "cluster/embedded/protocol/env.h"

typedef struct QfsNode QfsNode;

/* Creates node number `node` and loads its metadata. Takes ownership of `replica`, even on
 * failure. Returns NULL and sets `error` if the metadata cannot be read or belongs to another
 * node. */
QfsNode *qfs_node_new(QfsEnv *env, guint node, guint64 incarnation, QfsReplica *replica,
                      GError **error);
void qfs_node_free(QfsNode *node); /* Closes the replica and frees the node. Accepts NULL. */

/* Records why an earlier, corrupt replica of the node was set aside (quarantined), for the reply
 * to HELLO. `reason` is NULL if no replica is in quarantine. is_new is TRUE if the quarantine
 * happened since the node was asked to start. */
void qfs_node_note_quarantine(QfsNode *node, const char *reason, gboolean is_new);
/* Records the number of corrupt pages that were found while the node's database was rewritten
 * (storage/sqlite/salvage/salvage.h). The next reply to HELLO reports them in salvaged_pages. */
void qfs_node_note_salvage(QfsNode *node, guint pages);
/* Returns the watch that detects outside changes to the replica's file, or NULL if there is
 * none. */
QfsFileWatch *qfs_node_watch(const QfsNode *node);
/* Returns the node's last committed metadata, or NULL if the node has failed. The node keeps
 * ownership. */
const QfsNodeMeta *qfs_node_meta(const QfsNode *node);

/* Serves the QfsMessage requests in `batch` in order, in as few transactions as possible, and
 * sends the replies through env->reply. Frees the requests and leaves `batch` empty. */
void qfs_node_handle(QfsNode *node, GPtrArray *batch);

/* Returns TRUE if a node with these statistics refuses even values of a few KiB. `files` is the
 * number of replica databases that may share its disk. */
gboolean qfs_node_stats_are_full(const QfsReplicaStats *stats, guint files);
/* Returns the number of free bytes below which a node with these statistics counts as nearly full.
 * The node's disk may have to hold `replicas` copies of each write and may be shared by `files`
 * replica databases. */
guint64 qfs_node_stats_headroom(const QfsReplicaStats *stats, guint files, guint replicas);
/* Returns TRUE if a node with these statistics refuses the largest writes, or will after one
 * more such write. */
gboolean qfs_node_stats_are_nearly_full(const QfsReplicaStats *stats, guint files, guint replicas);
/* Returns TRUE if a node with these statistics would accept `payload` bytes. Its disk may have
 * to hold `replicas` copies of them and may be shared by `files` replica databases. */
gboolean qfs_node_stats_have_space(const QfsReplicaStats *stats, gsize payload, guint replicas,
                                   guint files);
/* Does one bounded step of background work: checkpoints the log, returns unused space to the file
 * system, continues a requested check of the database and removes garbage chunk rows. Returns the
 * delay in microseconds after which to call this again even if no request arrives. The delay is 0
 * if the next step is due now, and QFS_WAIT_FOREVER if none is due before the next request. An
 * unfinished check of the database does not shorten the delay, because the scrub polls for the
 * result, and each of those requests is followed by another step. */
gint64 qfs_node_idle(QfsNode *node);
/* Makes the next qfs_node_idle move all rows from the logs into the database file. */
void qfs_node_request_checkpoint(QfsNode *node);
