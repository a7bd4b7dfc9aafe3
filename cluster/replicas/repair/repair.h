/* repair.h - looking for damage and differences, and repairing them: repair*.c, scrub.c,
 * compare_range.c. */
#pragma once

#include "cluster/replicas/membership/peer.h"

G_BEGIN_DECLS

/* `peer` has this row, and it does not match its checksum. `needed`: something other than a direct
 * read met it, and must go on though there is no good copy. */
void qfs_repair_bad_row(QfsCoordinator *c, QfsPeer *peer, const QfsBadRow *bad, gboolean needed,
                        const char *reason);
/* The holders of `key` differ, or so it seemed without its lock. */
void qfs_repair_key(QfsCoordinator *c, const char *key);
/* Some record has this chunk row, and not all of its holders have it. */
void qfs_repair_missing(QfsCoordinator *c, const QfsChunk *row);
struct QfsRepair {
  char *key;           /* NULL: of a chunk row */
  QfsChunk chunk;      /* no data */
  guint64 hash;        /* who holds it */
  QfsNodeSet subjects; /* nodes to look at beside the holders */
  QfsNodeSet reported; /* of them: told of a bad row */
  QfsNodeSet told;     /* ... ever */
  QfsNodeSet needed;   /* of them: something can't go on before */
  gboolean missing;    /* a chunk row that a record has, and that some holder seemed to lack */
  char *file;    /* of a chunk: the key that has it, as far as it was looked for; NULL: none */
  gboolean lost; /* there was no good copy when it was looked at last */
  gboolean running;
  QfsOp *op; /* running, and waiting for the key's lock */
  gint64 at_us;
  guint tries;
};
/* More rows than this that can't be reached by the names they tell, and the node is rebuilt. */
#define QFS_UNREACHABLE_ROWS_MAX 3
void qfs_repair_over(QfsCoordinator *c, QfsRepair *repair, QfsStatus status);
void qfs_repair_chunk_start(QfsCoordinator *c, QfsRepair *repair); /* chunk.c */
/* from_memory.c: of a bad record, is the version in memory that belongs there? Then the
 * key's lock is not needed. */
gboolean qfs_repair_is_known(QfsCoordinator *c, const QfsRepair *repair);
void qfs_repair_known_start(QfsCoordinator *c, QfsRepair *repair);
/* It told of a bad row and has none by that name: the name is damaged, too, and the row can't be
 * reached. */
void qfs_repair_unreachable(QfsCoordinator *c, QfsPeer *peer);
void qfs_repairs_consider(QfsCoordinator *c);
/* The key was changed: was something lost that it had, it may be so no more. */
void qfs_repairs_look_again(QfsCoordinator *c, const char *key);
/* Paths of files with data of which no good copy is left, each once (element-type char *, newly
 * allocated). */
GPtrArray *qfs_repairs_lost_files(const QfsCoordinator *c);
gboolean qfs_repairs_records(const QfsCoordinator *c); /* are records waiting to be repaired? */
void qfs_repairs_clear(QfsCoordinator *c);
/* ---- looking for damage and differences: scrub.c, compare_range.c ---- */

/* Records are compared, then the names of chunk rows, then chunks are verified node by node. */
typedef enum { QFS_SCRUB_RECORDS, QFS_SCRUB_CHUNKS, QFS_SCRUB_DATA, QFS_SCRUB_OVER } QfsScrubPass;
typedef struct {
  QfsScrubPass pass;
  char *key;      /* RECORDS: this one and those before it are done; NULL: none is */
  QfsChunk chunk; /* the others: the same of the row of this name; object none: none is */
  guint node;     /* DATA: its rows */
} QfsScrubPlace;
typedef struct {
  gboolean forced, forced_verify; /* by command */
  gboolean due;                   /* by schedule */
  gboolean compare;               /* a node came back */
  gboolean lost;       /* nodes were evicted since a run came to its end: directories may be lost */
  guint64 remade_told; /* directories made anew that the log told of */
  gint64 at_us;        /* the next one by schedule */
  gboolean resumes, verifying; /* a run was interrupted, at: */
  QfsScrubPlace at;
  guint64 rows; /* looked at in this run */
  guint64 bad_before, repaired_before;
  guint64 runs;       /* that came to their end */
  gint64 last_ms;     /* wall clock; 0: none yet */
  gint64 scrubbed_ms; /* the same of the last one that verified all data, in earlier lives, too */
  gboolean last_verified;
  guint64 last_bad, last_repaired, last_lost;
} QfsScrubState;
void qfs_scrub_consider(QfsCoordinator *c);
void qfs_scrub_stop(QfsCoordinator *c); /* it goes on when it can */
void qfs_scrub_clear(QfsCoordinator *c);
void qfs_scrub_after_return(QfsCoordinator *c, QfsPeer *peer);
/* all is compared from the beginning, and lost directories are made anew */
void qfs_scrub_after_loss(QfsCoordinator *c);
const char *qfs_scrub_reason(const QfsCoordinator *c); /* what it waits for; NULL: for nothing */
guint qfs_scrub_progress(const QfsCoordinator *c);     /* percent */
void qfs_op_scrub(QfsCoordinator *c, QfsRequest *request);
/* The rows after `at` are compared, at most `rows` of them, and with `orphans` their directories
 * are looked for: compare_range.c. Ends with qfs_scrub_range_done, which moves `at` on, or with
 * qfs_scrub_interrupt; qfs_scrub_stop ends it, too. */
QfsScrubRange *qfs_scrub_range_new(QfsScrubPass pass, gboolean verify, gboolean orphans);
void qfs_scrub_range_free(QfsScrubRange *range); /* accepts NULL */
void qfs_scrub_range_begin(QfsCoordinator *c, QfsScrubRange *range, const QfsScrubPlace *at,
                           guint rows);
/* `end`: the place up to which rows were compared; NULL: all were. */
void qfs_scrub_range_done(QfsCoordinator *c, const QfsScrubPlace *end);
gboolean qfs_scrub_goes_on(QfsCoordinator *c); /* FALSE: it was interrupted */
void qfs_scrub_interrupt(QfsCoordinator *c);
void qfs_scrub_take_bad_rows(QfsCoordinator *c, QfsPeer *peer, const QfsMessage *reply);

/* ---- lost directories: lost_directories.c ---- */

/* `all`: each is there now, or can't be made. */
typedef void (*QfsOrphansDone)(QfsCoordinator *c, gboolean all, gpointer data);
/* children: number of a directory -> a record in it (QfsRecord *); only read before the return.
 * Those directories that are absent are made anew. `done` may be called at once. */
void qfs_orphans_search(QfsCoordinator *c, GHashTable *children, QfsOrphansDone done,
                        gpointer data);

G_END_DECLS
