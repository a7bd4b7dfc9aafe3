/* engine.h - the store as fs/ and other users in the process see it.
 *
 * Owns: the set of operations that every engine offers. Two engines: the embedded cluster
 * (qfs_engine_open_embedded) and etcd (qfs_engine_open_etcd).
 * Threading: any thread may call anything except close. submit never blocks on nodes (unless
 * request->run_inline allows it to do their work): it returns when the request is answered or
 * queued; a hot get is answered inside submit by the calling thread. Nothing here calls `done` with
 * a lock held.
 */
#pragma once

#include "cluster/change_feed.h"
#include "cluster/replicas/protocol/link_faults.h"
#include "cluster/replicas/protocol/message.h"
#include "cluster/replicas/recovery/progress.h"
#include "cluster/replicas/runtime/reader_pool.h"
#include "cluster/request.h"

G_BEGIN_DECLS

typedef struct {
  char *store;                    /* directory of the store */
  guint nodes;                    /* N, 1..QFS_NODES_MAX */
  guint replicas;                 /* K, 1..N */
  char *node_dirs[QFS_NODES_MAX]; /* NULL: store/node-I */
  gboolean sync;                  /* every put is durable before it is acknowledged */
  guint timeout_ms;               /* deadline of a request */
  guint tombstone_grace_s;
  guint scrub_period_s; /* 0: only by command */
  guint history_s;      /* automatic moments are kept for so long; 0: none are made */
  guint moment_step_ms; /* ... and are so far apart */
  guint64 size_max;     /* bytes that all values may take, of one copy each; 0: as many as fit */
  gboolean faults;      /* fault injection allowed */
  gboolean existing;    /* no store is to be made; for the embedded engine the caller checks that */
  /* the store is deleted when the process ends, which has no other one: nothing is synced */
  gboolean temporary;
  QfsEtcdConfig etcd; /* that engine also uses timeout_ms and tombstone_grace_s */
} QfsEngineConfig;

typedef enum {
  QFS_NODE_STATE_DOWN,    /* closed by command */
  QFS_NODE_STATE_CRASHED, /* closed by command, without settling */
  QFS_NODE_STATE_OPENING,
  QFS_NODE_STATE_CATCHING_UP, /* progress in percent */
  QFS_NODE_STATE_REBUILDING,
  QFS_NODE_STATE_UP,      /* in sync */
  QFS_NODE_STATE_FAILED,  /* reason */
  QFS_NODE_STATE_EVICTED, /* closed and given up; comes up empty */
} QfsNodeState;

#define QFS_BEHIND_MAX 100000

typedef struct {
  QfsNodeState state;
  guint progress; /* percent, for CATCHING_UP and REBUILDING */
  /* ... of the others' replicas, first chunks; 0: it has not begun, or is done */
  QfsRows read, to_read;
  gint64 left_s;    /* ... seconds that it will take, about; -1: it cannot be told */
  char *reason;     /* for FAILED, else NULL */
  char *quarantine; /* why a damaged replica lies beside its present one; NULL: none does */
  char *dir;
  gboolean in_sync;
  gboolean is_full;          /* its disk had no space for new values, at its last report */
  gboolean is_nearly_full;   /* ... none for long writes */
  gboolean is_irreplaceable; /* the other disks lack the room to take its place */
  guint64 lag;               /* operations sent and not yet acknowledged */
  /* keys of which it lacks the newest version, QFS_BEHIND_MAX at most; -1: it is not known */
  gint64 behind;
  guint64 answer_us, read_us; /* usual time of a request, and of a direct read */
  QfsReplicaStats replica;    /* as of the node's last report */
} QfsNodeStatus;

/* What happened since the start. */
typedef struct {
  guint64 puts, gets, deletes, renames;
  guint64 acknowledged;       /* of puts, deletes and renames */
  guint64 timed_out, refused; /* of these and of syncs */
  /* by QfsMessageType; repeats count */
  guint64 sent[QFS_MESSAGE_TYPES], received[QFS_MESSAGE_TYPES];
  guint64 tombstones_collected;
  guint64 chunks_reclaimed; /* chunk rows that no record had */
  guint64 node_reads;       /* direct reads of replicas, which are no messages */
  guint64 hedged;           /* direct reads that were sent to another node because one was late */
  guint64 written_back; /* versions that a read found at too few nodes and wrote to a majority */
  guint64 bad_records, bad_chunks; /* rows that did not match their checksum */
  /* rows that were replaced by a good copy, or taken away; those of replicas that were rebuilt
   * because of damage as well */
  guint64 repaired_records, repaired_chunks;
  guint64 lost_rows;          /* bad rows for which there was no good copy */
  guint64 quarantined;        /* replicas that could not be used and were kept under another name */
  guint64 rebuilt;            /* replicas that were found unusable and wiped, to be copied anew */
  guint64 lost_values;        /* removed because their data was only at evicted nodes */
  guint64 remade_directories; /* that were lost, and made anew for what is in them */
  guint64 copied_records, copied_chunks; /* to nodes that caught up or took over */
  guint64 strays_removed;                /* rows removed from nodes that do not own them */
} QfsEngineCounters;

typedef struct {
  guint nodes, replicas, write_quorum;
  guint64 epoch;
  gboolean quorum;       /* writes are possible */
  gboolean recovering;   /* start is not finished */
  QfsNodeSet waited_for; /* nodes that are to return with their files, or to be evicted */
  char *waits_for;       /* their names; NULL: none */
  guint64 value_bytes;   /* that all values take, of one copy each, without holes */
  guint64 size_max;      /* what they may come to, by configuration; 0: as many as fit */
  /* a write that adds so many bytes was refused for that, and would be again; 0: none */
  guint64 size_lacks;
  guint64 unsettled; /* versions not yet on stable storage on all holders */
  QfsEngineCounters count;
  guint nodes_in_force; /* N; `nodes` counts those that come or go, too */
  /* each key has its replicas on `replicas` of these nodes, but for those that are not in sync */
  QfsNodeSet placed;
  gboolean resizing; /* to these: */
  guint wanted_nodes, wanted_replicas;
  guint resize_progress;         /* percent of the step under way */
  char *resize_waits_for;        /* NULL: it goes on */
  gboolean tombstone_gc_running; /* or asked for and waiting; reclaiming by command, too */
  /* collecting tombstones waits for this; NULL: for nothing but its time */
  char *tombstone_gc_waits_for;
  gint64 tombstone_gc_last_ms;       /* wall clock of the end of the last run; 0: none yet */
  guint64 tombstone_gc_last_removed; /* tombstones that it collected */
  gboolean scrub_running;            /* or waiting */
  gboolean scrub_wanted;             /* by command */
  gboolean scrub_verifies;     /* it reads all data (scrub), or only compares versions (repair) */
  const char *scrub_waits_for; /* static; NULL: for nothing */
  guint scrub_progress;        /* percent */
  guint64 scrub_runs;          /* that came to their end since the start */
  gint64 scrub_last_ms;        /* wall clock of the end of the last one; 0: none yet */
  gint64 scrubbed_ms;          /* the same of the last scrub, also of earlier mounts */
  gboolean scrub_last_verified;
  /* rows that it found bad; that were repaired meanwhile */
  guint64 scrub_last_bad, scrub_last_repaired;
  guint64 scrub_last_lost;       /* for which there is no good copy */
  guint lost_files;              /* files with data of which no good copy is left */
  char **lost_names;             /* their paths, as far as these are known; NULL: not told */
  guint64 chunk_gc_last_removed; /* chunk rows that the last run of reclaiming discarded */
  guint64 chunk_gc_runs; /* that looked at all chunk rows and are settled, since the start */
  GArray *moments; /* QfsMoment that can be read; NULL: they are not known, or there is no past */
  guint history_s;
  /* bytes of past versions, of one copy each: those that snapshots need, and all others */
  guint64 snapshots_room, history_room;
  gboolean past_is_collecting; /* moments have ended, and their room is not yet free */
  char store[37];
  char *store_dir; /* NULL in an engine without */
  /* data may have been lost for good when these were, and nobody has seen that yet */
  QfsNodeSet given_up;
  gint64 given_up_ms; /* wall clock: since then */
  /* why the store's own files are gone from there, and not written again; NULL: they are there */
  char *store_fault;
  QfsNodeStatus node[QFS_NODES_MAX]; /* node i-1 */
  QfsSharedStatus *shared;           /* of a shared store, which has no nodes; else NULL */
} QfsEngineStatus;

typedef struct QfsEngine QfsEngine;

typedef struct {
  void (*submit)(QfsEngine *engine, QfsRequest *request);
  /* Nodes go on with what the calling thread submitted with QFS_INLINE_BATCH, mostly in this
   * thread. NULL in an engine that does not batch. */
  void (*release)(QfsEngine *engine);
  /* A snapshot that touches no replica and never blocks on one; free with
   * qfs_engine_status_free. */
  QfsEngineStatus *(*status)(QfsEngine *engine);
  /* While pinned, the chunks of `object` are not dropped though their record was replaced or
   * removed. Counts; a zero object is ignored. Pin between the GET that gave the record and the
   * first READ. */
  void (*pin)(QfsEngine *engine, QfsObjectId object);
  void (*unpin)(QfsEngine *engine, QfsObjectId object);
  /* Drops a staged object that will not be published. */
  void (*discard)(QfsEngine *engine, QfsObjectId object);
  /* Injected faults of the links; an engine without such has NULL for both. Editing is for engines
   * that were opened with `faults` only. `edit` is called once, before return. */
  void (*read_links)(QfsEngine *engine, QfsLinks *out);
  void (*edit_links)(QfsEngine *engine, QfsLinksEdit edit, gpointer user_data);
  /* `func` is told every change that is acknowledged from now on (W1, W2; before the request is
   * answered), until another is given; NULL: none. A change whose request ended QFS_UNKNOWN is told
   * if it is applied after all. NULL in an engine without. */
  void (*watch)(QfsEngine *engine, QfsChangeFunc func, gpointer user_data);
  /* Calls `inspect` in this thread with a read connection of the replica of `node`,
   * 1..config.nodes, whatever the coordinator thinks of that node and its links. QFS_NO_QUORUM: it
   * is closed; QFS_IO: *out_reason (newly allocated). NULL in an engine without replicas of its
   * own. */
  QfsStatus (*inspect)(QfsEngine *engine, guint node, QfsReaderFunc inspect, gpointer user_data,
                       char **out_reason);
  /* The nodes that own `key` or stand in for an owner now. NULL where inspect is. */
  QfsNodeSet (*holders)(QfsEngine *engine, const char *key);
  /* A number to compare with an earlier one: while it stays the same, an answer to a GET that was
   * asked for under it, and to whose key no change was told since (`watch`, QfsEngineWatch, own
   * requests), is what a GET would still answer. 0, or NULL in an engine without: ask. Never
   * blocks. */
  guint64 (*validity)(QfsEngine *engine);
  /* A number for a file that is about to be made (QfsRequest.number), never given before; 0: none
   * can be had now. */
  guint64 (*number)(QfsEngine *engine);
  /* Somebody has seen what status.given_up tells: it is told no more. NULL in an engine without. */
  gboolean (*forget_loss)(QfsEngine *engine, GError **error);
  /* Settles what can be settled within `timeout_ms`, stops all threads, frees the engine. Call
   * once, when no request is under way or all are to be cut off (they end with QFS_UNKNOWN). FALSE:
   * threads are kept by disks that do not answer. The store is closed and unlocked without them,
   * and the process is to end soon. */
  gboolean (*close)(QfsEngine *engine, guint timeout_ms);

  /* Only the engine of a shared store has these (multihost.h). */

  /* Sets the listener; NULL: none. On return the former one is not called any more. */
  void (*listen)(QfsEngine *engine, QfsForeignFunc func, gpointer user_data);
  /* Was the caller told of all changes of `key` that a system call has to see which began at
   * `since_us` (as in QfsRequest)? Negative: no, submit a GET. Else yes; and that stays so for
   * so many microseconds, for which the kernel may keep it. Takes only a leaf lock. */
  gint64 (*current_us)(QfsEngine *engine, const char *key, gint64 since_us);
  /* Has this host lost a lock on the file of this number? Takes only a leaf lock. */
  gboolean (*has_lost_lock)(QfsEngine *engine, guint64 number);
} QfsEngineOps;

struct QfsEngine {
  const QfsEngineOps *ops;
  QfsEngineConfig config;
};

void qfs_engine_status_free(QfsEngineStatus *status);

/* What `key` last changed to although nobody asked through this engine's submit (recovery): caches
 * must forget it. Called without locks, from any thread. */
typedef void (*QfsEngineWatch)(const char *key, gpointer user_data);

/* Opens or creates the embedded store and returns when it serves (or when it serves as far as it
 * can: a store without a majority of its nodes opens and answers QFS_NO_QUORUM). Blocks. Fails,
 * changing nothing, on: bad configuration, a store locked by another process, another N or K than
 * the store has while it lacks a majority of its nodes, a newer format, a directory that can't be
 * made. Another N or K is reached in the background. Errors are one line, fit for standard
 * error. */
QfsEngine *qfs_engine_open_embedded(const QfsEngineConfig *config, QfsEngineWatch watch,
                                    gpointer watch_data, GError **error);

/* Loads the etcd engine, and opens or creates the store of config->etcd. Blocks. Errors are one
 * line; QFS_ENGINE_ERROR_CONFIG: endpoints, certificates, login, rights or bucket are wrong. */
QfsEngine *qfs_engine_open_etcd(const QfsEngineConfig *config, GError **error);

/* N and K of the store in directory `dir`, as its store.conf tells, or where that is gone its
 * nodes, in their usual places or in `node_dirs` (NULL: none is named), so that defaults can follow
 * an existing store. FALSE, outputs untouched: no store there, or its store.conf can't be read.
 * Takes no lock, changes nothing. */
gboolean qfs_store_probe(const char *dir, char *const *node_dirs, guint *out_nodes,
                         guint *out_replicas);

#define QFS_ENGINE_ERROR (qfs_engine_error_quark())
GQuark qfs_engine_error_quark(void);
typedef enum {
  QFS_ENGINE_ERROR_CONFIG,
  QFS_ENGINE_ERROR_LOCKED,
  QFS_ENGINE_ERROR_FAILED
} QfsEngineError;

static inline gboolean qfs_engine_is_shared(const QfsEngine *engine) {
  return engine->ops->listen != NULL;
}
static inline void qfs_engine_submit(QfsEngine *engine, QfsRequest *request) {
  engine->ops->submit(engine, request);
}
static inline void qfs_engine_release(QfsEngine *engine) {
  if (engine->ops->release != NULL)
    engine->ops->release(engine);
}
static inline QfsEngineStatus *qfs_engine_status(QfsEngine *engine) {
  return engine->ops->status(engine);
}
static inline void qfs_engine_pin(QfsEngine *engine, QfsObjectId object) {
  engine->ops->pin(engine, object);
}
static inline void qfs_engine_unpin(QfsEngine *engine, QfsObjectId object) {
  engine->ops->unpin(engine, object);
}
static inline void qfs_engine_discard(QfsEngine *engine, QfsObjectId object) {
  engine->ops->discard(engine, object);
}
static inline guint64 qfs_engine_number(QfsEngine *engine) {
  return engine->ops->number(engine);
}
static inline guint64 qfs_engine_validity(QfsEngine *engine) {
  return engine->ops->validity != NULL ? engine->ops->validity(engine) : 0;
}
static inline gboolean qfs_engine_close(QfsEngine *engine, guint timeout_ms) {
  return engine->ops->close(engine, timeout_ms);
}

G_END_DECLS
