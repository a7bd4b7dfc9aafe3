/* repair_private.h - the state and the functions that the files of this folder share.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/membership/damage.h"

/* ---- Repairs ---- */

/* The state in c->repair. */
typedef struct QfsRepairs {
  guint running;
  gint64 lost_at_us; /* Time of the next retry of a repair that found no good copy. */
  /* Maps the number of each directory that a power failure may have lost to one recovered
   * QfsRecord in it. NULL if there is nothing to check. */
  GHashTable *recovered_children;
  /* TRUE once the repairs of the rows in QfsCoordinatorConfig.unreadable_rows have been queued. */
  gboolean has_queued_saved_rows;
  /* The sum of the digests of the unreadable rows that were last saved (unreadable.h). It shows
   * whether the list has changed. */
  guint64 saved_digest;
} QfsRepairs;

/* A QfsDamagedRow with this chunk index is not a single row, but a check of all chunks of a value
 * (qfs_repair_check_chunks). No real chunk has this index. */
#define QFS_REPAIR_ALL_CHUNKS G_MAXUINT64

typedef struct {
  QfsDamagedRow row;   /* Must be the first member, because the queues of c->damage point to it. */
  QfsNodeSet subjects; /* Nodes to inspect in addition to the row's replicas. */
  QfsNodeSet subjects_at_start; /* Value of `subjects` when the latest attempt began. */
  /* Result of qfs_repair_future_replicas when the latest attempt began. */
  QfsNodeSet future_at_start;
  QfsNodeSet reported; /* Nodes that have reported the row as corrupt. */
  /* Nodes that have ever reported the row as corrupt. Unlike `reported`, this set is never
   * cleared. */
  QfsNodeSet ever_reported;
  /* Nodes whose copy of the record is already included in the statistic repaired_records. */
  QfsNodeSet repaired;
  gboolean missing; /* The chunk row belongs to a record, and some replica appeared to lack it. */
  /* TRUE if some attempt has found no good copy of the record while a replica that may have one
   * could not be read. The flag is never cleared. */
  gboolean awaits_node;
  gboolean running;
  gint64 at_us;
  guint tries;
} QfsRepair;

/* Indicates whether a repair that found no good copy of a row may still get one from a replica that
 * is currently unreadable. */
typedef enum {
  QFS_SOURCE_NONE,        /* Every replica can be read or has been evicted. */
  QFS_SOURCE_UNAVAILABLE, /* Some replica, or a node that may have stood in for one, is unavailable. */
  QFS_SOURCE_RECOVERING, /* Some replica is being salvaged or is catching up. */
} QfsSourceAvailability;

/* Returns the QfsSourceAvailability for the rows with this placement hash. */
QfsSourceAvailability qfs_repair_source_availability(const QfsCoordinator *c, guint64 hash);
/* Notes that no available node has an intact copy of a row with this hash. If a missing node may
 * have one, resizes and the removal of stray rows wait until that copy has been looked for. */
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
/* Starts a check that qfs_repair_check_chunks() has queued. The check ends with
 * qfs_repair_end_attempt(). */
void qfs_lost_chunks_start(QfsCoordinator *c, QfsRepair *repair);
/* Queues a repair of `key`, whose replicas appeared to differ when they were compared without
 * the key's lock. */
void qfs_repair_key(QfsCoordinator *c, const char *key);
/* Queues a check that each chunk of `record` (qfs_record_needs_all_chunks) is on some replica. */
void qfs_repair_check_chunks(QfsCoordinator *c, const QfsRecord *record);
/* Returns the number of rows of current files that have no good copy. */
guint qfs_repairs_lost_rows(const QfsCoordinator *c);
/* Returns TRUE if some row is lost, or is known or suspected to be damaged and not yet repaired. */
gboolean qfs_repairs_are_pending(const QfsCoordinator *c);

/* ---- Scrubs ---- */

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

/* How far the comparison before a move had got when one of its nodes left. */
typedef struct {
  QfsNodeSet nodes; /* The in-sync set at that time, or 0 if there is no such comparison. */
  QfsScrubPlace at;
  guint64 rows, base_epoch;
  /* The count of corrupt pages and rows found plus the count of repairs, at that time. */
  guint64 damage;
} QfsMovePlace;

typedef struct QfsScrub QfsScrub;
typedef struct QfsScrubRange QfsScrubRange;

/* The state in c->scrub. */
typedef struct QfsScrubState {
  QfsScrub *run;        /* The scrub in progress, or NULL. */
  QfsScrubRange *range; /* The range of rows that the scrub is comparing. */
  /* The saved progress of comparisons before a move, indexed by the size of the in-sync set. */
  QfsMovePlace move_place[QFS_NODES_MAX + 1];
  /* `forced` is set if an operator has requested a scrub, and `forced_verify` if that scrub must
   * also verify all data. */
  gboolean forced, forced_verify;
  gboolean due; /* A scheduled scrub is due. */
  /* A comparison of the replicas is due, because a node has returned or damage was found. */
  gboolean compare;
  /* A node has returned since the current scrub began, so another comparison must follow. */
  gboolean compare_again;
  /* Directories may be lost, because nodes were evicted or records were lost since the last
   * complete scrub. */
  gboolean lost;
  /* Stray rows must be kept until all nodes have been compared. One of them may be the last intact
   * copy of a damaged row that did not fit into the bounded list of such rows. */
  gboolean needs_strays;
  guint64 recreated_logged; /* Number of recreated directories that have been logged. */
  gint64 at_us;             /* Time of the next scheduled scrub. */
  /* `resumes` is set if a scrub was interrupted and will continue from the row saved in `at`.
   * `verifying` is set if that scrub verifies all data. */
  gboolean resumes, verifying;
  QfsScrubPlace at;
  guint64 rows; /* Number of rows examined in the current scrub. */
  /* Identifies the current scrub's check of the databases, which outlasts interruptions. */
  guint64 check;
  guint64 checked_pages; /* The pages that this check has read so far on its current node. */
  /* Unknown files may have been lost, and no scrub that the operator requested has reported that
   * yet. */
  gboolean has_unnamed_loss;
  guint64 bad_before, repaired_before;
  guint64 runs;   /* Number of completed scrubs. */
  gint64 last_ms; /* Wall-clock time at which the last scrub ended, or 0 if none has. */
  /* Wall-clock time at which the last scrub that verified all data ended, even before a restart. */
  gint64 scrubbed_ms;
  gboolean last_verified;
  guint64 last_bad, last_repaired, last_lost, last_lost_history;
} QfsScrubState;

/* Suspends the running scrub, which later resumes where it stopped. */
void qfs_scrub_stop(QfsCoordinator *c);
/* Advances the scrub after a range of rows has been compared. `end` is the last row of the
 * range, or NULL if the current pass is complete. */
void qfs_scrub_range_done(QfsCoordinator *c, const QfsScrubPlace *end);
/* Returns TRUE if the scrub may continue. Otherwise interrupts the scrub and returns FALSE. */
gboolean qfs_scrub_require_same_view(QfsCoordinator *c);
/* Suspends the running scrub and schedules an attempt to resume it. */
void qfs_scrub_interrupt(QfsCoordinator *c);
