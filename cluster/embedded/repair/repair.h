/* repair.h - the queue of repairs of records (repair.c) and of chunk rows (chunk.c).
 *
 * A corrupt row is replaced only if it has not changed since it was inspected, and the
 * replacement is durable before the repair counts as done. The coordinator owns each QfsRepair.
 *
 * All functions run inside a coordinator event and never block. A repair that fails temporarily
 * is retried. A row without a good copy is logged as lost and checked again periodically.
 */
#pragma once

#include "cluster/embedded/membership/node_rpc.h"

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
/* Queues a repair of `key`, whose replicas appeared to differ when they were compared without
 * the key's lock. */
void qfs_repair_key(QfsCoordinator *c, const char *key);
/* Like qfs_repair_key(), for a difference that a read has met. If the queue is full, schedules a
 * scrub instead. */
void qfs_repair_difference(QfsCoordinator *c, const char *key);
/* Queues a repair of a chunk row that belongs to the record of `key` but is missing from some
 * replica. */
void qfs_repair_missing(QfsCoordinator *c, const QfsChunk *row, const char *key);
/* Queues a check that each chunk of `record` (qfs_record_needs_all_chunks) is on some replica. */
void qfs_repair_check_chunks(QfsCoordinator *c, const QfsRecord *record);
/* The index in QfsRepair.chunk that stands for that check. No chunk has it. */
#define QFS_REPAIR_ALL_CHUNKS G_MAXUINT64
struct QfsRepair {
  char *key;                    /* The key to repair, or NULL for the repair of a chunk row. */
  QfsChunk chunk;               /* Name of the chunk row to repair, without data. */
  guint64 hash;                 /* Placement hash, which determines the row's replicas. */
  QfsNodeSet subjects;          /* Nodes to inspect in addition to the row's replicas. */
  QfsNodeSet subjects_at_start; /* Value of `subjects` when the latest attempt began. */
  QfsNodeSet future_at_start;   /* Likewise, the result of qfs_repair_future_replicas. */
  QfsNodeSet reported;          /* Nodes that have reported the row as corrupt. */
  /* Nodes that have ever reported the row as corrupt. Unlike `reported`, this set is never
   * cleared. */
  QfsNodeSet ever_reported;
  /* Nodes whose copy of the record is already included in the statistic repaired_records. */
  QfsNodeSet repaired;
  gboolean missing; /* The chunk row belongs to a record, and some replica appeared to lack it. */
  /* For a chunk row: the key of the file that owns it, or NULL if no owner has been found. */
  char *file;
  gboolean lost; /* The last inspection found no good copy of the row. */
  /* TRUE if some attempt has found no good copy of the record while a replica that may have one
   * could not be read. The flag is never cleared. */
  gboolean awaits_node;
  gboolean running;
  gint64 at_us;
  guint tries;
};
/* Returns the key of the file that the row belongs to, or NULL if it is not known. */
static inline const char *qfs_repair_file(const QfsRepair *repair) {
  return repair->key != NULL ? repair->key : repair->file;
}
/* Returns TRUE if the row has no good copy, and belongs to a current file or is the record of a
 * snapshot. Historical versions do not count as lost, because a user can neither restore nor delete
 * them. */
static inline gboolean qfs_repair_is_lost(const QfsRepair *repair) {
  const char *file = qfs_repair_file(repair);
  return repair->lost && file != NULL && !qfs_key_is_old_version(file);
}
/* Indicates whether a repair that found no good copy of a row may still get one from a replica that
 * is currently unreadable. */
typedef enum {
  QFS_HOPE_NONE,  /* Every replica can be read or has been evicted. */
  QFS_HOPE_LATER, /* Some replica, or a node that may have stood in for one, is unavailable. */
  QFS_HOPE_SOON,  /* Some replica is being salvaged or is catching up. */
} QfsHope;
/* Returns the QfsHope for the rows with this placement hash. */
QfsHope qfs_repair_hope(const QfsCoordinator *c, guint64 hash);
/* Notes that no available node has an intact copy of such a row. If a missing node may have one,
 * neither a resize nor the removal of stray rows discards it before it has been looked for. */
void qfs_repair_note_no_copy(QfsCoordinator *c, guint64 hash);
/* Returns the nodes that a repair inspects: the replicas, even if they are catching up, the nodes
 * that may have a stray copy of the row, and the nodes that reported the row. */
QfsNodeSet qfs_repair_nodes(const QfsCoordinator *c, const QfsRepair *repair);
/* Returns the future replicas that a repair corrects too, once a rebalance has copied the rows to
 * them. Their rows came from one replica, so they have no vote on the correct version. */
QfsNodeSet qfs_repair_future_replicas(const QfsCoordinator *c, guint64 hash);
/* Ends one attempt at a repair, and may free `repair`. QFS_OK means that the repair is done,
 * QFS_IO that no good copy exists, and any other status that the attempt should be repeated. */
void qfs_repair_end_attempt(QfsCoordinator *c, QfsRepair *repair, QfsStatus status);
/* Starts the repair of a chunk row, which ends with qfs_repair_end_attempt(). */
void qfs_repair_chunk_start(QfsCoordinator *c, QfsRepair *repair);
/* Starts a check of qfs_repair_check_chunks(), which ends with qfs_repair_end_attempt(). */
void qfs_lost_chunks_start(QfsCoordinator *c, QfsRepair *repair);
/* Starts queued repairs that are due, if the store can be written. */
void qfs_repairs_consider(QfsCoordinator *c);
/* Called when `key` has changed. Checks again those rows of the key that had no good copy,
 * because they may no longer be needed. */
void qfs_repairs_recheck_key(QfsCoordinator *c, const char *key);
/* Returns the paths of all files that have data without a good copy or are undecided, each once. The caller
 * owns the array of strings. */
GPtrArray *qfs_repairs_lost_files(const QfsCoordinator *c);
/* Returns the number of rows of current files that have no good copy. */
guint qfs_repairs_lost_rows(const QfsCoordinator *c);
/* Returns TRUE if some row is lost, or is known or suspected to be damaged and not yet repaired. */
gboolean qfs_repairs_are_pending(const QfsCoordinator *c);
/* Returns TRUE if the repair of some record is queued or running. */
gboolean qfs_repairs_have_records(const QfsCoordinator *c);
/* Returns TRUE if a repair of the record of `key` is queued or running and is worth waiting for,
 * because the store can be written and the repair has not had to wait for an unreadable replica,
 * and is not held up by a request that waits for a quorum. */
gboolean qfs_repair_is_imminent(QfsCoordinator *c, const char *key);
void qfs_repairs_clear(QfsCoordinator *c);
/* The state in c->repair. Code in other folders only reads it. */
typedef struct {
  GQueue queue; /* Pending repairs (QfsRepair), in the order in which the damage was found. */
  guint running;
  GQueue lost; /* Repairs (QfsRepair) that found no good copy. They are retried one at a time. */
  /* Only a missing node can have an intact copy of some row. This is cleared as soon as it may be
   * false, because the comparison that ends a rebalance finds such rows again. */
  gboolean awaits_return;
  gint64 lost_at_us; /* Time of the next retry of a repair that found no good copy. */
  GQueue waiters;    /* Callbacks that are resumed whenever a repair ends. */
} QfsRepairs;
