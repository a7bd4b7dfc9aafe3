/* repair.h - the queue of repairs of records (repair.c) and of chunk rows (chunk.c).
 *
 * A corrupt row is replaced only if it has not changed since it was inspected, and the
 * replacement is durable before the repair counts as done.
 *
 * All functions run inside a coordinator event and never block. A repair that fails temporarily
 * is retried. A row without a good copy is logged as lost and checked again periodically.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Queues the repair of a row on `peer` that does not match its checksum. If the queue is full,
 * schedules a scrub instead. `reason`, which may be NULL, is logged unless the damage is known
 * already. The arguments are borrowed. */
void qfs_repair_bad_row(QfsCoordinator *c, QfsPeer *peer, const QfsBadRow *bad, const char *reason);
/* Queues and logs the repair of each corrupt row that a node lists in its reply. */
void qfs_repair_bad_rows(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* Queues the repair of the placeholders and lost files that a node lists in its reply to HELLO. */
void qfs_repair_known_damage(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);
/* Called for each write that is sent. If the write stores the record of a lost file
 * (QFS_LOST_OBJECT), as a rename or link of such a file does, queues a repair of that key. The
 * repair then reports the loss under the file's new name. A file with missing chunks is followed
 * to its new name too. */
void qfs_repair_note_write(QfsCoordinator *c, const QfsMessage *message);
/* Queues a repair of `key`, whose replicas a read has found to differ. If the queue is full,
 * schedules a scrub instead. */
void qfs_repair_difference(QfsCoordinator *c, const char *key);
/* Queues a repair of a chunk row that belongs to the record of `key` but is missing from some
 * replica. */
void qfs_repair_missing(QfsCoordinator *c, const QfsChunk *row, const char *key);
/* Starts queued repairs that are due, if the view is stable, the store is not closing and no
 * tombstones are being collected. */
void qfs_repairs_consider(QfsCoordinator *c);
/* Called when `key` has changed. Checks again those rows of the key that had no good copy,
 * because they may no longer be needed. */
void qfs_repairs_recheck_key(QfsCoordinator *c, const char *key);
/* Returns the paths of all files that have data without a good copy or are undecided, each once. The caller
 * owns the array of strings. */
GPtrArray *qfs_repairs_lost_files(const QfsCoordinator *c);
/* Returns TRUE if the repair of some record is queued or running. */
gboolean qfs_repairs_have_records(const QfsCoordinator *c);
/* Returns TRUE if the record of `key` is being repaired, and the repair should finish soon. It may
 * not in three cases: versions cannot be sent to replicas at present (qfs_can_replicate), the repair
 * has already had to wait for an unreadable replica, or it is held up by a request that waits for a
 * quorum. */
gboolean qfs_repair_is_imminent(QfsCoordinator *c, const char *key);
void qfs_repairs_init(QfsCoordinator *c);
void qfs_repairs_clear(QfsCoordinator *c);
