/* replica.h - one node's copy of its records and chunks, behind a table of functions.
 *
 * Owns: what is durable at one node: records, chunks, intents of multi-key batches, and the node's
 * metadata (identity, view of the cluster, marks). The last-writer rule is enforced here, inside
 * the transaction. Leaves to others: which node holds what, sequence numbers, epochs' meaning.
 *
 * Two implementations: SQLite (qfs_sqlite_replica_open, the product) and an in-memory model with
 * faults (tests/sim). Callers use the qfs_replica_* wrappers at the end.
 *
 * Invariants
 *  S1. A stored record is never replaced by an older version (record.h R2), except by
 *      record_apply(force), which repair uses on a node that is not in sync, and the
 *      node on tombstones that were collected elsewhere.
 *  S2. Nothing is visible to other connections before commit returned TRUE; after a FALSE from any
 *      writing call the transaction must be rolled back and the node counts as failed until
 *      reopened.
 *  S3. commit(durable=TRUE) returns TRUE only when this and every earlier commit is on stable
 *      storage.
 *  S4. Records and chunks returned have passed their checksum; a bad one gives
 *      QFS_REPLICA_ERROR_BAD_ROW, and bad_row tells which it is.
 *
 * Threading: one thread at a time per object, no owner thread. A writer object is used by its
 * node's thread; reader objects (open_reader) see committed data only and are pooled by their
 * users. Ownership: out parameters are owned by the caller; untouched on failure.
 * Errors: GError in QFS_REPLICA_ERROR.
 */
#pragma once

#include "storage/files/file_watch.h"
#include "storage/record/record.h"

G_BEGIN_DECLS

#define QFS_REPLICA_ERROR (qfs_replica_error_quark())
GQuark qfs_replica_error_quark(void);
typedef enum {
  QFS_REPLICA_ERROR_IO,       /* SQLite or the operating system failed */
  QFS_REPLICA_ERROR_NO_SPACE, /* the disk is full; nothing of the transaction is kept */
  QFS_REPLICA_ERROR_CORRUPT,  /* the file is damaged */
  /* one record or chunk does not match its checksum; the others are not affected */
  QFS_REPLICA_ERROR_BAD_ROW,
  QFS_REPLICA_ERROR_FORMAT,  /* of another schema */
  QFS_REPLICA_ERROR_FOREIGN, /* a database, but no replica; or of another node or store */
  QFS_REPLICA_ERROR_ABSENT,  /* no replica there and create was not asked for */
} QfsReplicaError;

typedef enum {
  QFS_APPLY_APPLIED, /* stored */
  /* this very version was already stored (seq is raised if the new one is higher) */
  QFS_APPLY_SAME,
  QFS_APPLY_SUPERSEDED, /* a newer version is stored; nothing changed */
} QfsApplyResult;

#define QFS_NODES_MAX 64
#define QFS_VIEW_SETS_MAX 64
#define QFS_PARTIAL_STARTS_MAX 16
/* Left marks that are no operations. What the node holds is not to be believed. */
#define QFS_MARK_UNUSABLE G_MAXUINT64
/* The same, and the operator has accepted the loss of what only that node held. */
#define QFS_MARK_EVICTED (G_MAXUINT64 - 1)
/* It was emptied in this epoch (QfsNodeMeta.wiped), and what it holds since then is sound but not
 * all. */
#define QFS_MARK_FILLING(epoch) (G_GUINT64_CONSTANT(1) << 63 | (epoch))
/* Beside a mark: N or K changed meanwhile, so that it may lack keys from before the mark, too. */
#define QFS_MARK_INCOMPLETE (G_GUINT64_CONSTANT(1) << 62)
/* QfsView.no_strays_up_to: nowhere else are rows at all. */
#define QFS_NO_STRAYS G_MAXUINT64
typedef guint64 QfsNodeSet; /* bit i-1 stands for node i */

/* An in-sync set and the number of replicas of its time: together they say who held a key. */
typedef struct {
  QfsNodeSet nodes; /* 0: too many sets to remember */
  guint32 replicas;
} QfsViewSet;

/* A start went on without having met all nodes: of operations before it nothing else counts where a
 * version of a key is found that was acknowledged, if at all, under the first `n_sets` unsettled
 * sets, and these nodes suffice to know it. */
typedef struct {
  guint64 below; /* number of the first operation that is not before it */
  guint64 n_sets;
  QfsNodeSet seen;     /* nodes that it met */
  QfsNodeSet given_up; /* what only these had is lost by decision */
} QfsPartialStart;

/* Configuration and membership that a majority of nodes remembers; see
 * cluster/replicas/membership/view.h for meaning. */
typedef struct {
  char store[37];   /* UUID text of the store */
  guint32 nodes;    /* N */
  guint32 replicas; /* K */
  /* N before it: a majority of those must know of the change, too; 0: no change */
  guint32 former_nodes;
  guint64 epoch;
  QfsNodeSet in_sync; /* nodes that have all that was acknowledged */
  QfsNodeSet base;    /* the set for which in-sync nodes hold everything */
  /* node i-1: settled mark when it left the in-sync set; or as above */
  guint64 left_mark[QFS_NODES_MAX];
  guint64 generation[QFS_NODES_MAX]; /* least generation that node i-1's file shows */
  guint32 n_unsettled; /* sets of the epochs since the settled mark, without repeats */
  QfsViewSet unsettled[QFS_VIEW_SETS_MAX];
  /* of operations up to here only a key's owners have rows; or QFS_NO_STRAYS */
  guint64 no_strays_up_to;
  guint64 void_below; /* of operations below this only what in-sync nodes have counts */
  /* starts since then that met too few nodes to say so of all keys, in their order */
  guint32 n_partial_starts;
  QfsPartialStart partial_starts[QFS_PARTIAL_STARTS_MAX];
} QfsView;

/* Durable facts of one node beside its data. */
typedef struct {
  guint32 node;           /* own number, from 1 */
  guint64 generation;     /* raised at each opening that a majority remembers */
  guint64 promised_epoch; /* operations of older epochs are refused */
  guint64 mark;           /* every operation up to here that concerned this node is durable here */
  guint64 settled;        /* known: every operation up to here is durable on all its holders */
  guint64 ceiling;        /* the clock issued no timestamp above this */
  guint64 numbers;        /* no file has a greater number */
  guint64 wiped;          /* epoch in which it was emptied last; 0: never */
  /* known: nothing above this operation was acknowledged, and all up to it is settled ... */
  guint64 rested;
  /* ... unless this is greater: the first operation since then; 0: none.
   * cluster/replicas/replication/idle.c */
  guint64 woken;
  gboolean has_view;
  QfsView view;
} QfsNodeMeta;

/* A row of a long value: a whole chunk, or a *patch* of some of its bytes (record.h R5). */
typedef struct {
  QfsObjectId object;
  guint64 index; /* bytes [index * QFS_CHUNK_SIZE, ...) */
  /* number of the write that brought it (record.h R5); 0: staged */
  guint64 version;
  guint64 seq;
  gboolean is_patch;
  gboolean has_patches; /* qfs_replica_chunk only: `data` is of this row and of later patches */
  guint32 offset;       /* of a patch: where `data` lies in the chunk; else 0 */
  GBytes *data; /* at most QFS_CHUNK_SIZE; what is missing reads as zeros; NULL in listings */
} QfsChunk;

/* XXH3 over all fields of the row, with `data` for its own. */
guint64 qfs_chunk_checksum(const QfsChunk *chunk, GBytes *data);
void qfs_chunk_free(QfsChunk *chunk); /* accepts NULL */
QfsChunk *qfs_chunk_copy(const QfsChunk *chunk);
/* By object, index, version: <0, 0, >0. */
int qfs_chunk_order(const QfsChunk *a, const QfsChunk *b);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsChunk, qfs_chunk_free)

/* A batch over several keys that was decided and is to be rolled forward. */
typedef struct {
  guint64 id;
  GPtrArray *records; /* QfsRecord */
} QfsIntent;
/* takes a reference; `records` may be NULL */
QfsIntent *qfs_intent_new(guint64 id, GPtrArray *records);
void qfs_intent_free(QfsIntent *intent); /* accepts NULL */

typedef struct {
  guint64 records; /* rows that are neither tombstones nor of the past */
  guint64 tombstones;
  guint64 chunks;
  guint64 value_bytes; /* of all records: qfs_record_value_bytes */
  guint64 bytes;       /* of the file and its WAL */
  guint64 reusable;    /* bytes of the file that hold nothing: writes go there before it grows */
  guint64 owed;        /* bytes by which the file grows once the log is moved into it */
  guint64 disk;        /* the file system that holds it: those with the same number share it */
  guint64 disk_total, disk_free; /* bytes of the file system that holds it, free to this user */
  guint64 disk_reserved;         /* ... and free to root alone */
  guint64 disk_files, disk_files_free;
  gboolean is_quarantine_gone; /* no damaged replica lies beside it, or not any more */
} QfsReplicaStats;

/* A row that does not match its checksum. What names it is as it is stored, and may be damaged,
 * too, unless the row was asked for by it. */
typedef struct {
  gboolean is_chunk;
  char *key;      /* of a record */
  QfsChunk chunk; /* no data */
} QfsBadRow;
QfsBadRow *qfs_bad_row_copy(const QfsBadRow *bad); /* accepts NULL */
void qfs_bad_row_free(QfsBadRow *bad);             /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsBadRow, qfs_bad_row_free)

typedef struct QfsReplica QfsReplica;

typedef struct {
  void (*close)(QfsReplica *self);

  /* Transactions (writer objects only). Reads on a writer see its own transaction. */
  gboolean (*begin)(QfsReplica *self, GError **error);
  gboolean (*commit)(QfsReplica *self, gboolean durable, GError **error);
  void (*rollback)(QfsReplica *self); /* does nothing when no transaction is open */

  /* Metadata. Storing outside begin/commit is a programmer's error. */
  gboolean (*meta_load)(QfsReplica *self, QfsNodeMeta *out_meta, GError **error);
  gboolean (*meta_store)(QfsReplica *self, const QfsNodeMeta *meta, GError **error);

  /* Records. *out_record is NULL and the result TRUE when there is no row; tombstones are
   * returned. */
  gboolean (*record_get)(QfsReplica *self, const char *key, QfsRecord **out_record, GError **error);
  gboolean (*record_apply)(QfsReplica *self, const QfsRecord *record, gboolean force,
                           QfsApplyResult *out_result, GError **error);
  gboolean (*record_remove)(QfsReplica *self, const char *key, GError **error);
  /* Records with (seq, key) > (after_seq, after_key) in that order, tombstones included, until
   * `limit` records or about 1 MiB; appended to `out` (element-type QfsRecord, owned by the array).
   * after_key NULL: every record with seq > after_seq. */
  gboolean (*record_scan)(QfsReplica *self, guint64 after_seq, const char *after_key, guint limit,
                          GPtrArray *out, gboolean *out_more, GError **error);
  /* Children of directory `dir` with name > `after` (NULL: from the first) in memcmp order of
   * names, tombstones included, tails left out (empty) except for symlinks. `whole`: with all
   * tails, and about 1 MiB at most. The root record is no child of the root. */
  gboolean (*record_list)(QfsReplica *self, const char *dir, const char *after, guint limit,
                          gboolean whole, GPtrArray *out, gboolean *out_more, GError **error);
  /* Living records of the file of this number, tails left out (empty); appended to
   * `out`: itself, its LINKs, and where it was renamed, and the replica has not heard of that, its
   * former name. */
  gboolean (*numbered)(QfsReplica *self, guint64 number, GPtrArray *out, GError **error);
  /* How many records and chunks record_scan and chunk_scan find above after_seq. Where there are
   * more than a million all that are stored may be counted. */
  gboolean (*count_after)(QfsReplica *self, guint64 after_seq, guint64 *out_records,
                          guint64 *out_chunks, GError **error);
  /* As record_scan, of tombstones only. */
  gboolean (*tombstone_scan)(QfsReplica *self, guint64 after_seq, const char *after_key,
                             guint limit, GPtrArray *out, gboolean *out_more, GError **error);

  /* Chunks. chunk_get: the row of (object, index) with the greatest version <= max_version. None:
   * *out_chunk NULL; *out_newer (may be NULL) tells whether a row with a greater version exists. A
   * chunk without data is *lost*: no good copy of it is left. chunk_put stores it where there is no
   * row of its name yet; from then on it is a bad row for all but chunk_scan, which tells it as it
   * was put. */
  gboolean (*chunk_put)(QfsReplica *self, const QfsChunk *chunk, GError **error);
  gboolean (*chunk_get)(QfsReplica *self, QfsObjectId object, guint64 index, guint64 max_version,
                        QfsChunk **out_chunk, gboolean *out_newer, GError **error);
  /* Removes versions of (object, index) from `from` on that are older than `keep`. */
  gboolean (*chunk_trim)(QfsReplica *self, QfsObjectId object, guint64 index, guint64 from,
                         guint64 keep, GError **error);
  /* Removes exactly this version. */
  gboolean (*chunk_remove)(QfsReplica *self, QfsObjectId object, guint64 index, guint64 version,
                           GError **error);
  /* Removes at most `limit` rows of the object; *out_more tells whether some are left. */
  gboolean (*object_drop)(QfsReplica *self, QfsObjectId object, guint limit, gboolean *out_more,
                          GError **error);
  /* Chunks after (after_seq, after object, index, version) in (seq, object, index, version) order;
   * `after` NULL: every chunk with seq > after_seq. with_data FALSE leaves data NULL. */
  gboolean (*chunk_scan)(QfsReplica *self, guint64 after_seq, const QfsChunk *after,
                         gboolean with_data, guint limit, GPtrArray *out, gboolean *out_more,
                         GError **error);

  /* Records from after_key (NULL: from the first) to until_key (NULL: to the last) in the order of
   * directories and names in them, at most `limit` rows or about 1 MiB. Without `whole` tails are
   * left out and not verified. Rows that are bad go to `bad` (element-type QfsBadRow), not to
   * `out`. *out_end (newly allocated): the last key that was looked at, until_key if there is no
   * more. Both orders of keys here are qfs_key_order. */
  gboolean (*record_walk)(QfsReplica *self, const char *after_key, const char *until_key,
                          gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                          char **out_end, gboolean *out_more, GError **error);

  /* Bad rows. The one of the latest QFS_REPLICA_ERROR_BAD_ROW; valid until the next call. */
  const QfsBadRow *(*bad_row)(QfsReplica *self);
  /* Digest of the row as it is stored, whether its checksum holds or not; 0: there is none. */
  gboolean (*record_print)(QfsReplica *self, const char *key, guint64 *out_print, GError **error);
  /* The row goes if it is still the one of `print`, and `record`, unless it is NULL, takes its
   * place. *out_done: it was. A row that is bad never says which version it was: so a late request
   * must not take a later one. */
  gboolean (*record_repair)(QfsReplica *self, const char *key, guint64 print,
                            const QfsRecord *record, gboolean *out_done, GError **error);

  /* The same of the chunk row with exactly this object, index and version. chunk_exact: its data,
   * verified; *out_chunk NULL: there is none. chunk_repair with `print` 0: there is no row, and
   * `chunk` takes the empty place. A lost chunk takes the place of a bad row, too. */
  gboolean (*chunk_exact)(QfsReplica *self, const QfsChunk *id, QfsChunk **out_chunk,
                          GError **error);
  gboolean (*chunk_print)(QfsReplica *self, const QfsChunk *id, guint64 *out_print, GError **error);
  gboolean (*chunk_repair)(QfsReplica *self, const QfsChunk *id, guint64 print,
                           const QfsChunk *chunk, gboolean *out_done, GError **error);
  /* Chunk rows after `after` (NULL: from the first) up to `until` (NULL: to the last) in (object,
   * index, version) order, at most `limit`; bad ones go to `bad`. Without `whole` data is left out
   * and not verified. */
  gboolean (*chunk_walk)(QfsReplica *self, const QfsChunk *after, const QfsChunk *until,
                         gboolean whole, guint limit, GPtrArray *out, GPtrArray *bad,
                         gboolean *out_more, GError **error);
  /* Chunks after `after` (NULL: from the first) in (object, index, version) order, without data. */
  gboolean (*chunk_list)(QfsReplica *self, const QfsChunk *after, guint limit, GPtrArray *out,
                         gboolean *out_more, GError **error);
  /* Records that name the object, tails left out (empty). */
  gboolean (*object_records)(QfsReplica *self, QfsObjectId object, GPtrArray *out, GError **error);

  /* Intents. `records` is not empty; an intent of the same id is replaced. */
  gboolean (*intent_put)(QfsReplica *self, guint64 id, GPtrArray *records, GError **error);
  /* *out_records NULL: there is none. */
  gboolean (*intent_get)(QfsReplica *self, guint64 id, GPtrArray **out_records, GError **error);
  gboolean (*intent_remove)(QfsReplica *self, guint64 id, GError **error);
  gboolean (*intent_list)(QfsReplica *self, GArray *out_ids /* guint64 */, GError **error);

  /* Empties records, chunks and intents (not the metadata) within the transaction. */
  gboolean (*wipe)(QfsReplica *self, GError **error);

  /* Moves the log into the file when it grew, or, with `everything` or on a disk with little
   * space, all that readers let go of; cheap to call often, outside transactions. */
  gboolean (*checkpoint)(QfsReplica *self, gboolean everything, GError **error);
  gboolean (*stats)(QfsReplica *self, QfsReplicaStats *out_stats, GError **error);
  /* What a writer knows of its file; borrowed, NULL: nothing. */
  QfsFileWatch *(*watch)(QfsReplica *self);
  /* Deletes what was quarantined in the replica's directory, to make space. TRUE: there was
   * some. */
  gboolean (*discard_quarantine)(QfsReplica *self);
} QfsReplicaOps;

struct QfsReplica {
  const QfsReplicaOps *ops;
};

static inline void qfs_replica_close(QfsReplica *replica) {
  if (replica != NULL)
    replica->ops->close(replica);
}
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsReplica, qfs_replica_close)

/* The bytes that a version with `spans` has at (object, index): its newest whole row, with its later
 * patches in it. *out_chunk NULL: there is no whole row. *out_newer (may be NULL): there is a row of
 * a write that is newer than `spans`, so that rows of this version may be gone. */
gboolean qfs_replica_chunk(QfsReplica *replica, QfsObjectId object, guint64 index, GBytes *spans,
                           QfsChunk **out_chunk, gboolean *out_newer, GError **error);

/* Opens (and with `create` makes) the SQLite replica in directory `dir` ("replica.db" in it) as its
 * only writer: WAL, exclusive use enforced by a lock file beside it. With create, the directory is
 * made too and a fresh file gets `node` as its number. Blocks for recovery of the log. */
QfsReplica *qfs_sqlite_replica_open(const char *dir, guint32 node, gboolean create,
                                    gboolean sync_always, GError **error);
/* A read-only connection to the same file. It sees what was committed by record_get, record_list
 * and directory; its scans of records see what is in the tables by now: write_buffer.h. */
QfsReplica *qfs_sqlite_replica_open_reader(const char *dir, GError **error);

/* The version of the schema that files get; files of other ones are refused. */
guint qfs_sqlite_replica_schema(void);

/* From now on nothing waits for the disk: for a process whose only store is deleted when it ends.
 * Before anything is opened. */
void qfs_sqlite_replica_sync_nothing(void);
gboolean qfs_sqlite_replica_syncs(void);

G_END_DECLS
