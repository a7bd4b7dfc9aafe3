/* key_queue.h - lists the incomplete writes of each key, in the order of their sequence numbers.
 *
 * When a node fails, thousands of writes of one key may be sent again, and each waits for the
 * intents and historical versions before it (prerequisites.h). A search of all incomplete writes
 * after each reply would stall the store for minutes. A queue therefore also remembers how far its
 * earlier searches have come, so that they pass each write only once for each node.
 *
 * That is correct only while acknowledgements are added. After taking any back, the caller must
 * call qfs_key_queues_rewind or qfs_key_queues_rebuild. Keys are identified by their hashes, and
 * writes without records are not listed.
 *
 * All functions run inside a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Appends the newest incomplete write to the queues of its keys, through write->key_links. */
void qfs_key_queues_add(QfsCoordinator *c, QfsReplicatedWrite *write);
void qfs_key_queues_remove(QfsCoordinator *c, QfsReplicatedWrite *write);
/* Makes later searches examine `write` again. */
void qfs_key_queues_rewind(QfsCoordinator *c, const QfsReplicatedWrite *write);
/* Builds all queues anew from c->backlog.in_flight. */
void qfs_key_queues_rebuild(QfsCoordinator *c);

/* Returns those of `nodes` that lack an intent or a historical version of the key `hash` whose
 * sequence number is below `seq`. */
QfsNodeSet qfs_key_queue_lacking(QfsCoordinator *c, guint64 hash, QfsNodeSet nodes, guint64 seq);
/* Returns TRUE if `write` stores a trash entry that fewer than `quorum` nodes have. */
gboolean qfs_write_is_unsafe_entry(const QfsReplicatedWrite *write, guint quorum);
/* Returns the link of the first such write in the queue of the key `hash`, or NULL. */
const GList *qfs_key_queue_first_unsafe_entry(QfsCoordinator *c, guint64 hash, guint quorum);
