/* recovery.h - the state of a recovery, shared by the files that implement it.
 *
 *   recovery.c  chooses the view and the participating nodes, and ends the recovery
 *   scan.c      finds the writes that are not durable and completes them on all replicas
 *   batches.c   decides which intents to roll forward, and which rows of non-members count
 *
 * The members of a recovery are the nodes that form its new in-sync set. Other available nodes
 * are scanned as well. At most one recovery runs at a time, and the coordinator owns it as
 * c->recovery.
 *
 * All functions run inside a coordinator event and never block. If a participating node fails,
 * the recovery is abandoned and starts again with the remaining nodes.
 */
#pragma once

#include "cluster/replicas/coordinator_private.h"

G_BEGIN_DECLS

typedef struct {
  QfsChunk id; /* The name of the chunk row, without data. */
  QfsNodeSet at;
} QfsFoundChunk;

typedef struct {
  guint64 id;
  GPtrArray *records;
  QfsNodeSet at;
  /* The intent is not rolled forward. This is decided once, from the results of the scans. */
  gboolean abandoned;
  /* Operations from this sequence number on belong to runs that already knew the outcome of this
   * intent; 0 if no earlier run knew it. */
  guint64 discarded_since;
  /* Every acknowledged write of the intent's keys is also on scanned nodes that do not have the
   * intent. */
  gboolean seen_without;
} QfsFoundIntent;

/* A row found on a node that is not a member of the recovery's in-sync set. */
typedef struct {
  guint node;
  QfsRecord *record;
  /* If not 0, an earlier recovery discarded this row, and operations from this sequence number
   * on were made without it. */
  guint64 discarded_since;
} QfsNonMemberRow;

struct QfsRecovery {
  /* Identifies this attempt, so that callbacks of earlier attempts are ignored. */
  guint64 generation;
  gboolean removing_intents;
  /* The view that declares unrecovered writes of earlier runs to be discarded is being
   * installed. */
  gboolean marking;
  /* The discarding of unrecovered writes applies to all keys, and not only to keys that are not
   * blocked. */
  gboolean marks_all;
  /* The view's discard_below when this recovery began. Writes below it count only if in-sync nodes
   * have them. */
  guint64 discard_below;
  /* The recovery also relies on nodes that have left the in-sync set (degraded_start.c). */
  gboolean is_degraded;
  guint
      discarded_needed; /* In a degraded start: the result of qfs_degraded_start_discarded_needed(). */
  /* In a degraded start: the nodes that the recovery depends on. Losing any of them aborts it. */
  QfsNodeSet relied;
  guint64 from;        /* Operations above this sequence number are scanned. */
  guint64 begun_after; /* Recovered rows are given new sequence numbers above this one. */
  QfsNodeSet members, scanned;
  QfsNodeSet seen_before; /* Value to which c->seen is restored if the recovery is aborted. */
  guint left; /* Number of outstanding scans or requests in the current step of the recovery. */
  /* Maps each key to the newest QfsRecord found. Until all scans have finished, only the rows of
   * in-sync nodes are included. */
  GHashTable *records;
  /* Maps each key to a GPtrArray of the rows (QfsNonMemberRow) found on nodes outside the
   * in-sync set. The intents later decide which of these rows count. */
  GHashTable *non_member_rows;
  /* Maps a QfsObjectId to the newest record in `records` that refers to the object. */
  GHashTable *winners;
  GHashTable *chunks;  /* Set of the chunk rows found (QfsFoundChunk). */
  GHashTable *intents; /* Maps an intent's ID to its QfsFoundIntent. */
  GPtrArray *todo_records, *todo_chunks;
  guint next_record, next_chunk, in_flight;
};

/* Identifies the recovery attempt and the node that a callback belongs to. */
typedef struct {
  guint64 generation;
  guint node;
} QfsRecoveryStep;

/* Returns new callback data for this recovery attempt. The callback frees it with g_free(). */
QfsRecoveryStep *qfs_recovery_step(QfsRecovery *r, guint node);
/* Returns TRUE if `step` belongs to the recovery that is running now. */
gboolean qfs_recovery_is_current(QfsCoordinator *c, const QfsRecoveryStep *step);
/* Returns TRUE if the reply reports success and `step` belongs to the recovery that is still
 * running. */
gboolean qfs_recovery_reply_ok(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply,
                               QfsRecoveryStep *step);
/* Called when all recovered writes have reached their replicas. If necessary, flushes them and
 * installs a view that discards all other writes of earlier runs. Then removes the intents. */
void qfs_recovery_mark(QfsCoordinator *c);
/* Finishes the recovery: its members become trusted and the store starts serving. */
void qfs_recovery_end(QfsCoordinator *c);

/* ---- scan.c ---- */

void qfs_recovery_init_rows(QfsRecovery *r);
/* Scans a node's records from the position (`after_seq`, `after`) on, and then its chunk rows
 * and intents. */
void qfs_recovery_scan_records(QfsCoordinator *c, QfsPeer *peer, guint64 after_seq,
                               const char *after);
/* Keeps `record` as the version to recover for its key, unless a newer version has been found. */
void qfs_recovery_take_record(QfsRecovery *r, QfsRecord *record);
/* Called when all scans have finished. Builds the lists of rows to write and starts distributing
 * the intents. */
void qfs_recovery_everything_found(QfsCoordinator *c);
/* Sends further recovered rows to their replicas, chunks before records. Calls
 * qfs_recovery_mark() when all have arrived. */
void qfs_recovery_write_more(QfsCoordinator *c);

/* ---- batches.c ---- */

void qfs_recovery_init_batches(QfsRecovery *r);
/* Notes a row found on `node`, which is not a member of the recovery's in-sync set. */
void qfs_recovery_note_non_member_row(QfsCoordinator *c, guint node, QfsRecord *record);
/* Asks a node for its intents. This is the last step in scanning a node. */
void qfs_recovery_scan_intents(QfsCoordinator *c, QfsPeer *peer);
/* Stores each intent that will be rolled forward durably on all in-sync nodes, and then starts
 * writing the recovered rows. */
void qfs_recovery_spread_intents(QfsCoordinator *c);
/* Removes the recovered intents from the nodes, and then ends the recovery. */
void qfs_recovery_remove_intents(QfsCoordinator *c);

G_END_DECLS
