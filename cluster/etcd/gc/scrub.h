/* scrub.h - verifies the tree of a store and all data that its files refer to.
 *
 * A scrub makes three passes. The first reads every entry, and checks that its directory exists and
 * that its file can be looked up by number (ETCD_PLACES). The second visits the files by number, so
 * that a rename cannot hide one. It checks each file's record, inline data, link count and chunk
 * map, reads every chunk from its blob, and checks that each directory is reachable from the root.
 * The third checks the records and the data of the trash entries, whose damage is counted separately.
 *
 * Other hosts may write and collect garbage meanwhile. A problem is therefore reported only if the
 * keys that show it were read in a single transaction. A blob is reported only if its file still
 * refers to it after the failed read. A scrub bypasses the host's caches, and changes nothing.
 *
 * Errors: a failed request is repeated until it succeeds. Damage is logged and counted.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/gc/scan.h"

typedef struct {
  guint64 problems;  /* Number of damaged or missing keys and blobs. */
  guint64 in_trash;  /* The part of `problems` that affects only the trash, and has no path. */
  GHashTable *paths; /* The set of the affected paths. */
} EtcdFindings;

/* Only scrub.c modifies these fields. */
typedef struct {
  EtcdIo *io;
  enum { ETCD_SCRUB_IDLE, ETCD_SCRUB_ENTRIES, ETCD_SCRUB_FILES, ETCD_SCRUB_TRASH } pass;
  EtcdScan scan;
  gint64 begun_revision;    /* A revision that etcd had before the scrub began. */
  GPtrArray *checks;        /* The checks in progress, one for each key of the scan. */
  GHashTable *links;        /* Maps the number of each file with hard links to the links found. */
  guint64 entries, files;   /* Number of keys that the first two passes have visited. */
  EtcdFindings found, last; /* The findings of the current and of the last complete scrub. */
  guint64 runs;
  gint64 ended_ms;
  /* Every scrub since this time has found damaged files. 0 if the last scrub found none. */
  gint64 damaged_since_ms;
} EtcdScrub;

/* These functions initialize an idle scrub, which borrows `io`, and free its memory. */
void etcd_scrub_init(EtcdScrub *scrub, EtcdIo *io);
void etcd_scrub_clear(EtcdScrub *scrub);
/* Starts a scrub, or restarts the one that is running. `revision` is a recent revision that etcd
 * has already reached. The link counts of files that have changed after it are not checked. */
void etcd_scrub_begin(EtcdScrub *scrub, gint64 revision);
/* Advances the scrub, if one is running. */
void etcd_scrub_step(EtcdScrub *scrub);
/* Fills in the scrub fields of `status`, and `lost_files` and `lost_names`. */
void etcd_scrub_status(const EtcdScrub *scrub, QfsEngineStatus *status);
