/* repair.h - finding and repairing corrupt rows and differences between replicas.
 *
 *   repair.c            keeps the queue of repairs, and repairs records
 *   chunk.c             repairs chunk rows
 *   scrub.c             schedules and runs scrubs
 *   scrub_range.c     compares one range of rows across the replicas
 *   lost_directories.c  recreates lost directories in lost+found
 *
 * A corrupt row is replaced only if it has not changed since it was inspected, and the
 * replacement is durable before the repair counts as done. The coordinator owns each QfsRepair.
 *
 * All functions run inside a coordinator event and never block. A repair that fails temporarily
 * is retried. A row without a good copy is logged as lost and checked again periodically.
 */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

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
 * repair then reports the loss under the file's new name. */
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
struct QfsRepair {
  char *key;           /* The key to repair, or NULL for the repair of a chunk row. */
  QfsChunk chunk;      /* Name of the chunk row to repair, without data. */
  guint64 hash;        /* Placement hash, which determines the row's replicas. */
  QfsNodeSet subjects; /* Nodes to inspect in addition to the row's replicas. */
  QfsNodeSet reported; /* Nodes that have reported the row as corrupt. */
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
  QFS_HOPE_LATER, /* Some replica is unavailable. */
  QFS_HOPE_SOON,  /* Some replica is being salvaged or is catching up. */
} QfsHope;
/* Returns the QfsHope for the rows with this placement hash. */
QfsHope qfs_repair_hope(const QfsCoordinator *c, guint64 hash);
/* Returns the nodes that a repair inspects: the replicas, even if they are catching up, the nodes
 * that may have a stray copy of the row, and the nodes that reported the row. */
QfsNodeSet qfs_repair_nodes(const QfsCoordinator *c, const QfsRepair *repair);
/* Ends one attempt at a repair, and may free `repair`. QFS_OK means that the repair is done,
 * QFS_IO that no good copy exists, and any other status that the attempt should be repeated. */
void qfs_repair_end_attempt(QfsCoordinator *c, QfsRepair *repair, QfsStatus status);
/* Starts the repair of a chunk row, which ends with qfs_repair_end_attempt(). */
void qfs_repair_chunk_start(QfsCoordinator *c, QfsRepair *repair);
/* Starts queued repairs that are due, if the store can be written. */
void qfs_repairs_consider(QfsCoordinator *c);
/* Called when `key` has changed. Checks again those rows of the key that had no good copy,
 * because they may no longer be needed. */
void qfs_repairs_recheck_key(QfsCoordinator *c, const char *key);
/* Returns the paths of all files that have data without a good copy, each path once. The caller
 * owns the array of strings. */
GPtrArray *qfs_repairs_lost_files(const QfsCoordinator *c);
/* Returns the number of rows of current files that have no good copy. */
guint qfs_repairs_lost_rows(const QfsCoordinator *c);
/* Returns TRUE if the repair of some record is queued or running. */
gboolean qfs_repairs_have_records(const QfsCoordinator *c);
/* Returns TRUE if a repair of the record of `key` is queued or running and is worth waiting for,
 * because the store can be written and the repair has not had to wait for an unreadable replica. */
gboolean qfs_repair_is_imminent(QfsCoordinator *c, const char *key);
void qfs_repairs_clear(QfsCoordinator *c);
/* ---- Searching for damage and differences: scrub.c, scrub_range.c ---- */

/* The passes of a scrub. It verifies the pages of each node's database, compares the records,
 * compares the names of the chunk rows, and finally verifies the chunk data on each node. */
typedef enum {
  QFS_SCRUB_PAGES,
  QFS_SCRUB_RECORDS,
  QFS_SCRUB_CHUNKS,
  QFS_SCRUB_DATA,
  QFS_SCRUB_OVER
} QfsScrubPass;
typedef struct {
  QfsScrubPass pass;
  /* While the scrub compares records: the last key that has been compared, or NULL at the start. */
  char *key;
  /* While the scrub compares or verifies chunks: the last chunk row that has been handled. At
   * the start, its object ID is unset. */
  QfsChunk chunk;
  guint node; /* While the scrub verifies pages or chunk data: the node that is being read. */
} QfsScrubPlace;
typedef struct {
  /* `forced` is set if an operator has requested a scrub, and `forced_verify` if that scrub must
   * also verify all data. */
  gboolean forced, forced_verify;
  gboolean due;     /* A scheduled scrub is due. */
  gboolean compare; /* A comparison of the replicas is due because a node has returned. */
  /* Nodes have been evicted since the last complete scrub, so directories may be lost. */
  gboolean lost;
  guint64 recreated_logged; /* Number of recreated directories that have been logged. */
  gint64 at_us;             /* Time of the next scheduled scrub. */
  /* `resumes` is set if a scrub was interrupted and will continue from the row saved in `at`.
   * `verifying` is set if that scrub verifies all data. */
  gboolean resumes, verifying;
  QfsScrubPlace at;
  guint64 rows; /* Number of rows examined in the current scrub. */
  guint64 bad_before, repaired_before;
  guint64 runs;   /* Number of completed scrubs. */
  gint64 last_ms; /* Wall-clock time at which the last scrub ended, or 0 if none has. */
  /* Wall-clock time at which the last scrub that verified all data ended, even before a restart. */
  gint64 scrubbed_ms;
  gboolean last_verified;
  guint64 last_bad, last_repaired, last_lost, last_lost_history;
} QfsScrubState;
/* Starts or continues a scrub if one is due and possible. */
void qfs_scrub_consider(QfsCoordinator *c);
/* Schedules the next scrub again after the interval has changed. A running scrub continues. */
void qfs_scrub_reschedule(QfsCoordinator *c);
/* Suspends the running scrub, which later resumes where it stopped. */
void qfs_scrub_stop(QfsCoordinator *c);
void qfs_scrub_clear(QfsCoordinator *c);
/* Schedules a comparison of the replicas after a node is back in sync. */
void qfs_scrub_after_return(QfsCoordinator *c, QfsPeer *peer);
/* Called after data was lost. Schedules a new comparison of all rows from the beginning, which
 * also recreates lost directories. */
void qfs_scrub_after_loss(QfsCoordinator *c);
/* Returns a static text that names the condition a running or requested scrub is waiting for, or
 * NULL if it is not waiting. */
const char *qfs_scrub_reason(const QfsCoordinator *c);
/* Returns the progress of the current scrub in percent. */
guint qfs_scrub_progress(const QfsCoordinator *c);
/* Serves an operator's request for a scrub. The request is answered at once, and the scrub runs
 * in the background. */
void qfs_op_scrub(QfsCoordinator *c, QfsRequest *request);
/* Creates the state for comparing ranges of rows in one scrub pass. With `verify`, the records'
 * data is checked too. With `orphans`, the comparison also checks that each record's directory
 * exists. */
QfsScrubRange *qfs_scrub_range_new(QfsScrubPass pass, gboolean verify, gboolean orphans);
/* Frees a range comparison. `range` may be NULL. */
void qfs_scrub_range_free(QfsScrubRange *range);
/* Compares about `rows` rows across the replicas, starting after the row `at`. The comparison
 * ends with a call to qfs_scrub_range_done() or qfs_scrub_interrupt(). qfs_scrub_stop() cancels
 * it. */
void qfs_scrub_range_begin(QfsCoordinator *c, QfsScrubRange *range, const QfsScrubPlace *at,
                           guint rows);
/* Advances the scrub after a range of rows has been compared. `end` is the last row of the
 * range, or NULL if the current pass is complete. */
void qfs_scrub_range_done(QfsCoordinator *c, const QfsScrubPlace *end);
/* Returns TRUE if the scrub may continue. Otherwise interrupts the scrub and returns FALSE. */
gboolean qfs_scrub_may_continue(QfsCoordinator *c);
/* Suspends the running scrub and schedules an attempt to resume it. */
void qfs_scrub_interrupt(QfsCoordinator *c);

/* ---- Lost directories: lost_directories.c ---- */

/* Receives the result of qfs_lost_directories_search(). `all` is TRUE if each directory now exists or can
 * never be created, and FALSE if the search must be repeated. */
typedef void (*QfsOrphansDone)(QfsCoordinator *c, gboolean all, gpointer data);
/* Recreates in lost+found those directories in `children` that do not exist. `children` maps a
 * directory number to one QfsRecord in that directory, and is not used after the function
 * returns. `done` may be called before the function returns. */
void qfs_lost_directories_search(QfsCoordinator *c, GHashTable *children, QfsOrphansDone done,
                                 gpointer data);
/* Remembers the directories of the recovered `records` (QfsRecord), which are borrowed. */
void qfs_lost_directories_note_recovered(QfsCoordinator *c, const GPtrArray *records);
/* Recreates the lost ones among the remembered directories, if the store accepts writes. */
void qfs_lost_directories_consider(QfsCoordinator *c);

G_END_DECLS
