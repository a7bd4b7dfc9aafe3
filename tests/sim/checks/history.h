/* history.h - the record of all client operations and their results, on which the checks rely.
 *
 * The history owns the keys and the operations. For each key it tracks the floor, which is the
 * newest version that some client knows to exist because a write was acknowledged or a read
 * returned it. A later read must not return an older version.
 *
 * Every operation stores its number in the ctime of the record that it writes, and also in the
 * mtime if it writes bytes. A version therefore identifies the operation that wrote it. The exception
 * is a directory, which also gets the times of the operations that add names to it (check_times.c).
 *
 * A change has one of four outcomes. It is APPLIED if it was acknowledged and became a version
 * of its key. It is SUPERSEDED if it was acknowledged but its explicit timestamp lost against a
 * newer version. It is REFUSED if it certainly had no effect, and otherwise it is UNKNOWN. A
 * power failure turns each APPLIED change that was not guaranteed to be on stable storage into
 * an UNKNOWN one.
 *
 * The history is used on one thread. A failed check ends the run through sim_fail.
 */
#pragma once

#include "tests/sim/sim.h"

typedef enum {
  /* Gets complete writes, exclusive creation, compare-and-swap and attribute changes. */
  SIM_KEY_VALUE,
  SIM_KEY_STAMPED,   /* Gets complete writes, some with explicit timestamps. */
  SIM_KEY_LOG,       /* A file to which lines are appended. */
  SIM_KEY_PATCHED,   /* A file of fixed-size cells that are overwritten in place. */
  SIM_KEY_TOKEN,     /* One of several keys between which values are renamed. */
  SIM_KEY_DIRECTORY, /* A directory, which may be created and removed repeatedly. */
  SIM_KEY_CHILD,     /* A file in the directory that is created and removed repeatedly. */
} SimKeyClass;

/* A cached answer of a GET, with the conditions under which it stays valid (check_cache.c). */
typedef struct {
  QfsRecord *record;
  guint64 validity;
  guint run, notifications;
} SimCachedGet;

typedef struct {
  guint index;
  char *name;
  guint64 number; /* Inode number, if the key is a directory. */
  SimKeyClass class;
  guint group;      /* Keys of the same group are checked for linearizability together. */
  QfsRecord *floor; /* Newest version that a client knows, or NULL if no version is known. */
  /* Start time of the operation that wrote `floor`, or -1 if there is none. */
  gint64 floor_invoke_us;
  QfsRecord *acked; /* Newest acknowledged version that no power failure may have undone. */
  gint64 acked_invoke_us, acked_us;
  /* Newest tombstone that some node has collected. The store need not remember any version up to
   * this one. */
  QfsRecord *purged;
  guint64 purged_seq; /* Highest sequence number of any collected tombstone of this key. */
  gint64 purged_us;
  QfsRecord *durable; /* Newest version that must survive a power failure. */
  gint64 durable_invoke_us;
  gboolean survives_loss; /* TRUE if an accepted loss must not affect this key. */
  GPtrArray *ops; /* The operations (SimOp) that may change the key, in order of their start. */
  guint notifications; /* Number of change notifications for this key so far. */
  SimCachedGet
      cached_get; /* The cached answer of the last GET. Its record is NULL if there is none. */
  /* Timestamps of the versions reported to watchers in this daemon run. The table is never
   * iterated, so its order cannot affect a run. */
  GHashTable *notified;
} SimKey;

typedef enum {
  SIM_OP_GET,
  SIM_OP_LIST,
  SIM_OP_SYNC,
  SIM_OP_WRITE, /* Replaces the whole value. */
  SIM_OP_APPEND,
  SIM_OP_PATCH,    /* Overwrites `count` cells, starting at cell `first`. */
  SIM_OP_TRUNCATE, /* Sets the file's size to `first` cells. */
  /* Zeroes or allocates `count` cells from cell `first`, depending on the flags in `zero_flags`. */
  SIM_OP_ZERO,
  SIM_OP_CREATE, /* Creates an empty file, and fails if the key exists. */
  SIM_OP_MKDIR,
  SIM_OP_SETATTR,
  /* Raises the atime to the operation's number without creating a new version. If `count` is not
   * 0, compacts the patches of those cells instead and leaves the atime unchanged. */
  SIM_OP_ATIME_OR_COMPACT,
  SIM_OP_REMOVE,
  SIM_OP_RMDIR,
  SIM_OP_RENAME,
} SimOpKind;

typedef enum {
  SIM_PENDING,
  SIM_ANSWERED, /* A read or sync that succeeded. */
  SIM_APPLIED,
  SIM_SUPERSEDED,
  SIM_REFUSED,
  SIM_UNKNOWN, /* A change with an unknown outcome, or a read or sync that failed. */
} SimOutcome;

typedef struct {
  QfsRecord *record;
  gint64 invoke_us;
} SimFloor;

typedef struct {
  guint id; /* Number of the operation, starting at 1. */
  guint client;
  SimOpKind kind;
  SimKey *key, *key2; /* The affected keys. `key` is NULL for a LIST, and for a SYNC of all keys. */
  char *dir, *after;  /* For a LIST, the directory and the name after which the page starts. */
  guint limit;
  /* Start and end time. `end_us` is G_MAXINT64 while the operation is pending. */
  gint64 invoke_us, end_us;
  /* The wall-clock time of the start, whose fraction of a millisecond is the operation's number. */
  gint64 now_ns;
  gint64 wall_offset_ms; /* The error of the wall clock at the start. */
  SimOutcome outcome;
  QfsStatus status;

  gsize size;         /* Number of bytes of a WRITE or APPEND. */
  guint first, count; /* The first affected cell and the number of cells. */
  /* Flags of a ZERO operation: QFS_WRITE_ZERO, optionally with QFS_WRITE_KEEP_SIZE, or
   * QFS_WRITE_GROW. */
  guint zero_flags;
  gboolean exclusive; /* TRUE if a WRITE or RENAME must not replace an existing file. */
  /* TRUE if a WRITE applies only when the current version has the timestamp `if_timestamp`. */
  gboolean conditional;
  guint64 if_timestamp;
  /* The operation that wrote the expected version, or 0 if the key is expected to be absent. */
  guint if_version;
  gboolean has_timestamp; /* TRUE if a WRITE or REMOVE has an explicit timestamp. */
  guint64 timestamp;
  gboolean durable;

  SimFloor floor, floor2; /* Newest known versions of `key` and `key2` when the operation began. */
  /* For each key, the newest known version (LIST) or the newest acknowledged version (SYNC) when
   * the operation began. */
  SimFloor *floors;
  guint64 issued_floor; /* Highest timestamp that was acknowledged before the operation began. */

  /* The version that the operation wrote or read. It is NULL if the key was absent or the
   * version is unknown. */
  QfsRecord *record;
  guint64 offset; /* For an APPEND, the offset at which the line was written. */
  /* For a GET, the operations that wrote the returned bytes and the returned version. */
  guint seen_content, seen_version;
  gboolean is_lookup; /* The GET may omit the tombstone of an absent key. */
} SimOp;

struct SimHistory {
  GPtrArray *keys;     /* All keys, as SimKey. */
  GPtrArray *ops;      /* All operations, as SimOp. Element i has the id i + 1. */
  GHashTable *by_name; /* Maps names to keys. Never iterated, to keep runs deterministic. */
  /* Highest acknowledged timestamp that the store has issued, ignoring keys that get explicit
   * timestamps. */
  guint64 greatest_issued;
  /* Maps issued timestamps to their SimOp. Never iterated, to keep runs deterministic. */
  GHashTable *issued;
};

/* The atime that an operation sets. An update must raise the atime, so this is ahead of every clock. */
#define SIM_OP_ATIME_NS(id) (2 * SIM_WALL_START_MS * 1000000 + (gint64)(id))
/* Returns the number of the operation with this `now_ns`, or 0 for a time that the engine chose. */
static inline guint sim_op_of_ns(gint64 ns) {
  return (guint)(ns % 1000000);
}

SimHistory *sim_history_new(void);
void sim_history_free(SimHistory *history);
/* Adds a key and returns it. The history owns the key. */
SimKey *sim_history_add_key(SimHistory *history, const char *name, SimKeyClass class, guint group);
/* Returns the key with this name, or NULL if there is none. */
SimKey *sim_history_find_key(const SimHistory *history, const char *name);
/* Returns the operation with this number, or NULL if there is none. */
SimOp *sim_history_op(const SimHistory *history, guint id);

/* Records an operation that begins now. The history owns the result, and the caller fills in the
 * fields that are specific to its kind. */
SimOp *sim_history_begin(Sim *sim, guint client, SimOpKind kind, SimKey *key, SimKey *key2);
/* Records a listing of `dir` that begins now. The listing starts after the name `after`, or at
 * the first name if `after` is NULL. */
SimOp *sim_history_begin_list(Sim *sim, guint client, const char *dir, const char *after,
                              guint limit);
/* Records and checks the answer to an operation. `data` is the complete value that a GET has
 * read, or NULL. */
void sim_history_end(Sim *sim, SimOp *op, const QfsRequest *request, GBytes *data);

/* Records that all versions known so far are on stable storage. Called when the coordinator
 * reports that all writes are durable. */
void sim_history_all_durable(Sim *sim);
/* Records a power failure. Changes that were not guaranteed to be on stable storage get the
 * outcome SIM_UNKNOWN. */
void sim_history_power_lost(Sim *sim);
/* Checks after kill -9 that every acknowledged version is still on a write quorum. */
void sim_history_check_kept(Sim *sim);

/* Records that the write of version `record` of `key` was acknowledged. */
void sim_history_acked(SimKey *key, const SimOp *op, const QfsRecord *record);

/* Compares two versions and returns a negative number, zero or a positive number. NULL is older
 * than any version. The higher timestamp wins, then a tombstone, and then kind, digest and
 * encoded bytes decide. This function follows the specification and is deliberately independent
 * of the store's own comparison. */
int sim_record_order(const QfsRecord *a, const QfsRecord *b);

/* Returns TRUE if `record` is not newer than the newest collected tombstone of the key. */
static inline gboolean sim_is_purged(const SimKey *key, const QfsRecord *record) {
  return key != NULL && record != NULL && key->purged != NULL &&
         sim_record_order(record, key->purged) <= 0;
}
/* Returns TRUE if `record` is a leftover copy of a tombstone that another node has collected.
 * Such a copy is equivalent to no row. */
static inline gboolean sim_is_leftover(const SimKey *key, const QfsRecord *record) {
  return sim_is_purged(key, record) && record->kind == QFS_KIND_TOMBSTONE &&
         record->seq <= key->purged_seq;
}
/* Returns the oldest version that a read may return given `floor`, or NULL if there is no such
 * limit because the key's tombstone has been collected. */
static inline const QfsRecord *sim_floor_record(const SimKey *key, const SimFloor *floor) {
  return sim_is_purged(key, floor->record) ? NULL : floor->record;
}
/* Records that a node has collected `tombstone`. */
void sim_history_purged(Sim *sim, SimKey *key, const QfsRecord *tombstone);

/* Returns TRUE if the operation is a change, as opposed to a get, listing or sync. */
gboolean sim_op_changes(const SimOp *op);
/* Returns TRUE if the operation may have had an effect or may still have one. */
static inline gboolean sim_op_possible(const SimOp *op) {
  return op->outcome == SIM_PENDING || op->outcome == SIM_APPLIED || op->outcome == SIM_UNKNOWN;
}
/* Returns TRUE if the operation, which must be one of the key's changes, deletes `key`. */
gboolean sim_op_removes(const SimOp *op, const SimKey *key);
/* Returns TRUE if the operation, which must be one of the key's changes, can create `key`. */
gboolean sim_op_creates(const SimOp *op, const SimKey *key);
const char *sim_op_kind_name(SimOpKind kind);
/* Returns a description of the operation for messages. The text is in a static buffer that the
 * fourth following call overwrites. */
const char *sim_op_text(const SimOp *op);
