/* env.h - the interface between the replication logic and the outside world.
 *
 * The coordinator (coordinator.h) and the node (node.h) are state machines. They receive events
 * and cause effects through QfsEnv, and have no threads, clocks or random numbers of their own.
 * The daemon implements QfsEnv in env_thread.c, and the simulator implements it in tests/sim.
 *
 * Every environment guarantees the following:
 * - An effect never calls back into the state machine before the event that caused the
 *   effect has returned. Results, including failures, arrive as later events. (env_thread.c runs
 *   effects right after it releases its lock.)
 * - Each state machine receives one event at a time. (env_thread.c uses one lock.)
 * - Messages and direct reads may be lost or delayed, and messages may be duplicated. Unless
 *   faults are injected (link_faults.h), env_thread.c delivers in order and loses only what was
 *   in transit when a node stopped.
 * - complete() reaches the requester exactly once per request, with no lock held.
 */
#pragma once

#include "cluster/embedded/protocol/message.h"
#include "cluster/request.h"
#include "storage/os/activity.h"

typedef enum {
  QFS_READ_RECORD,
  QFS_READ_CHUNKS,
  QFS_READ_LIST,
  QFS_READ_SEEK,
  QFS_READ_NUMBERED,
  QFS_READ_PATCHES, /* Counts the patches of one chunk. */
  /* Like SEEK, but finds the first missing chunk: one for which neither this version nor a later
   * write has a row with the whole chunk. */
  QFS_READ_GAP
} QfsReadKind;

/* Identifies the rows from which a replica assembled one chunk (qfs_replica_chunk): a row with the
 * whole chunk, and the patches (later partial writes) that were applied to it. Another replica can
 * determine from this whether it has newer data. */
typedef struct {
  gboolean exists; /* FALSE if the replica has no row for the chunk. The other fields are then 0. */
  guint n_patches;
  guint64 version; /* Write number of the row with the whole chunk. */
} QfsChunkRows;

/* A direct read of one node's committed state, which bypasses the node's message queue. This is
 * the fast path of gets. The coordinator fills in the request, and the environment returns the
 * same object through qfs_coordinator_read_done. If the link to the node loses the read, the
 * environment frees it. */
typedef struct {
  QfsReadKind kind;
  guint node;
  /* For the coordinator's use: the ID of the QfsAsk that this read belongs to, and the hash that
   * selects the replicas of the data. */
  guint64 ask, hash;
  /* For the coordinator's use: the node's incarnation when the read was issued. */
  guint64 incarnation;
  gint64 asked_us; /* For the coordinator's use: the time at which the read was issued. */
  /* The key of a RECORD read or the directory of a LIST read. Other reads do not use it. Identical
   * reads of several nodes share the string. */
  GRefString *key;
  char *after;    /* A LIST read returns the directory entries whose names follow this name. */
  guint limit;    /* Maximum number of entries that a LIST read returns. */
  gboolean whole; /* TRUE if a LIST read returns the records with their data. */
  /* ID of the large value whose chunks are read. For each chunk in [index, index + count), a
   * CHUNKS read returns the newest row whose write number lies within the ranges in `spans`. */
  QfsObjectId object;
  /* First chunk index of a read of a large value, or the file number of a NUMBERED read. */
  guint64 index;
  guint64 end; /* A SEEK or GAP read stops before this chunk index. */
  /* TRUE if a SEEK read looks for a chunk that is not full, FALSE if it looks for a chunk with
   * data. */
  gboolean hole;
  guint count;
  GBytes *spans;
  /* NULL unless this is a CHUNKS read that double-checks the answers of other nodes. It is then an
   * array of `count` QfsChunkRows, one for each chunk, that describes the newest data found so far.
   * The node returns a chunk only if it has a row that is not described there, and NULL
   * otherwise. */
  GBytes *known;
  /* TRUE if a RECORD read confirms the answer of another node. That answer is `expected`, or NULL
   * for no row. A node that has the same row returns `expected` without reading its own inline
   * data. */
  gboolean confirms;
  QfsRecord *expected;
  /* For the coordinator's use: TRUE if the last of the requested replies only confirms the others,
   * so that the read may go on without it if it is late. */
  gboolean last_is_optional;
  /* ---- Result of the read ---- */
  /* QFS_OK, QFS_IO if the read failed (see `reason`), or QFS_NO_QUORUM if the node is closed, has
   * not replied in time or may no longer serve the read. */
  QfsStatus status;
  char *reason;
  QfsCause cause;    /* With QFS_IO. */
  gboolean is_late;  /* With QFS_NO_QUORUM, TRUE if only an optional reply is missing. */
  gboolean corrupt;  /* With QFS_IO, TRUE if the node's stored data is corrupt. */
  QfsBadRow *bad;    /* With QFS_IO, the corrupt row if only one row is affected. Otherwise NULL. */
  QfsRecord *record; /* Result of a RECORD read, or NULL if the key is absent. */
  GPtrArray *list;   /* Result of a LIST or NUMBERED read, as an array of QfsRecord. */
  gboolean more;
  /* Result of a CHUNKS read: `count` pointers, with NULL for each chunk that has no row, or none
   * beyond those in `known`. */
  QfsChunk **chunks;
  /* TRUE if a SEEK or GAP read found a matching chunk at `index`. If FALSE, all chunks before `index`
   * have been examined. */
  gboolean found;
  guint length;    /* Number of bytes in the chunk that a SEEK read found. */
  guint n_patches; /* Result of a PATCHES read. */
  /* TRUE if a CHUNKS or SEEK read found a chunk that has no row in the requested version but has
   * a row from a newer write. */
  gboolean newer;
  gboolean is_overwritten; /* TRUE if any chunk of a CHUNKS read has a row from a newer write. */
} QfsRead;
/* Allocates an empty read of the given kind for `node`. */
QfsRead *qfs_read_new(QfsReadKind kind, guint node);
void qfs_read_free(QfsRead *read);  /* Frees the read and its contents. Accepts NULL. */
void qfs_read_clear(QfsRead *read); /* Frees the contents of the read but not the struct itself. */
/* Returns TRUE if the node had no row for at least one of the requested chunks. `read` must be a
 * CHUNKS read that succeeded. */
gboolean qfs_read_has_holes(const QfsRead *read);
/* Executes `read` on the read connection `replica` and fills in the result. Blocks on the disk.
 * Returns FALSE if the read failed with QFS_IO for a reason other than a single corrupt row. The
 * caller should then close the connection. */
gboolean qfs_read_run(QfsRead *read, QfsReplica *replica);
/* Replaces the result of `read` with `status` and a copy of `reason`, which may be NULL. */
void qfs_read_fail(QfsRead *read, QfsStatus status, const char *reason);
/* Replaces the result of `read` with QFS_IO and the details of `error`, which may be NULL. */
void qfs_read_fail_with(QfsRead *read, const GError *error);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRead, qfs_read_free)

typedef struct QfsEnv QfsEnv;
struct QfsEnv {
  /* TRUE if links may lose messages, so that the coordinator must resend unanswered requests. */
  gboolean lossy;
  /* TRUE if the coordinator logs its transitions and messages, with G_LOG_LEVEL_DEBUG. */
  gboolean traces;
  /* Returns monotonic time in microseconds. The value may stay constant during one event. */
  gint64 (*now_us)(QfsEnv *env);
  /* Returns wall-clock time in milliseconds since 1970. This clock may jump. */
  gint64 (*wall_ms)(QfsEnv *env);
  guint64 (*random)(QfsEnv *env);
  /* Sends a request from the coordinator to a node. Takes ownership of the message. */
  void (*send)(QfsEnv *env, QfsMessage *message);
  /* Sends a reply from a node to the coordinator. Takes ownership of the message. */
  void (*reply)(QfsEnv *env, QfsMessage *message);
  /* Starts a direct read of node read->node. The environment owns `read` until it passes it to
   * qfs_coordinator_read_done, and frees it if the read is lost. */
  void (*read)(QfsEnv *env, QfsRead *read);
  /* Returns a finished request to the code that submitted it. */
  void (*complete)(QfsEnv *env, QfsRequest *request);
  /* Requests a call of qfs_coordinator_tick at at_us (monotonic) or shortly after. Only the
   * earliest time requested since the last tick counts. */
  void (*wake_at)(QfsEnv *env, gint64 at_us);
  /* Opens the node's replica and starts the node, whose first reply answers a HELLO. If the
   * replica cannot be opened, the environment calls qfs_coordinator_node_gone. A salvage during
   * this start must not wait for the nodes `evicted`. */
  void (*node_start)(QfsEnv *env, guint node, guint64 incarnation, QfsNodeSet evicted);
  /* Closes the node's files and drops the messages queued for it. The environment then calls
   * qfs_coordinator_node_gone. */
  void (*node_stop)(QfsEnv *env, guint node);
  /* Stops the node if it is running and deletes its replica. The environment then calls
   * qfs_coordinator_node_gone with `incarnation`. */
  void (*node_remove)(QfsEnv *env, guint node, guint64 incarnation);
  /* Returns the activity of the node's thread. NULL in an environment that has no threads. */
  const QfsActivity *(*node_activity)(QfsEnv *env, guint node);
  /* Logs one line for the operator. G_LOG_LEVEL_CRITICAL reports a broken invariant, which must fail
   * a test. */
  void (*log)(QfsEnv *env, GLogLevelFlags level, const char *line);
};
