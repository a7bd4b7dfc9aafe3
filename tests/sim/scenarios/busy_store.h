/* busy_store.h - a store on the harness whose disks are slow and whose clients never pause.
 *
 * The clients run concurrently, each on its own keys: heartbeats by overwriting and by rename, a
 * queue, an appended log, expiring keys and a lock directory. Two more stand in for the threads of
 * fs/ that delete expired files and compact patches. Every request must succeed, and a model has
 * the value of every file.
 *
 * A store of realistic size would take too much processor time. Scans therefore return short pages
 * and are slow, so that a few thousand rows take hundreds of requests and several minutes.
 *
 * The seed determines the whole run. A failed request is noted in `violation`, and ends all waits.
 */
#pragma once

#include "harness.h"
#include "tests/sim/random.h"

#define BUSY_MINUTE (60 * HARNESS_SECOND)
#define BUSY_NODES 5 /* The harness has one more disk, so that the store can grow. */
#define BUSY_REPLICAS 3
#define BUSY_RETENTION_S 120  /* The usual retention of history and of tombstones. */
#define BUSY_SPARSE_CHUNKS 16 /* Chunks of each file of busy_add_sparse_files. */

/* How one node's disk pauses every minute. A long pause takes the node out of the in-sync set. */
typedef enum { BUSY_NO_PAUSES, BUSY_SHORT_PAUSES, BUSY_LONG_PAUSES, BUSY_PAUSE_KINDS } BusyPauses;

typedef enum {
  BUSY_OVERWRITER,
  BUSY_RENAMER,
  BUSY_QUEUE,
  BUSY_APPENDER,
  BUSY_LEASES,
  BUSY_LOCKER,
  BUSY_REAPER,
  BUSY_COMPACTOR,
  BUSY_CLIENTS
} BusyClientKind;

typedef struct {
  QfsRequest *request; /* The request in flight, or NULL. */
  guint steps;
  gint64 at_us; /* Time at which the next request is due. */
} BusyClient;

typedef struct {
  Harness *harness;
  SimRandom random;
  GTree *model; /* Maps each key that was ever used to its value, or to NULL if it is deleted. */
  guint sparse_files, patched_files, compacted_files;
  BusyClient client[BUSY_CLIENTS];
  guint idle_clients;        /* Bit mask of the clients that submit nothing. */
  gboolean has_fast_renames; /* Five renames a second leave no moment without an intent. */
  GQueue due_keys;           /* The keys that the reaper is going to delete. */
  guint64 operations;
  BusyPauses pauses;
  guint pausing_node;
  gint64 pause_at_us;
  char *violation; /* Describes the first failed request, or is NULL. */
} BusyStore;

typedef gboolean (*BusyCondition)(BusyStore *store);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsEngineStatus, qfs_engine_status_free)

/* Returns a store whose disks are still fast, so that a scenario can fill it. */
BusyStore *busy_new(guint32 seed, BusyPauses pauses, guint retention_s);
void busy_free(BusyStore *store);
/* Returns a new copy of the store's status. */
QfsEngineStatus *busy_status(BusyStore *store);

/* Returns the newly allocated key of the i-th file of a directory that the clients do not use. */
char *busy_file_key(guint i);
/* Puts the first `n` of those files. They expire after `ttl_s`, unless that is 0. */
void busy_put_files(BusyStore *store, guint n, guint ttl_s);
void busy_remove_files(BusyStore *store, guint n);
/* Lists their directory, and returns the number of entries on the first page. */
guint busy_list_files(BusyStore *store);
/* Creates `n` files that have a few bytes in each chunk. */
void busy_add_sparse_files(BusyStore *store, guint n);
/* Writes a patch to each of their chunks, for the compactor to merge. */
void busy_patch_sparse_files(BusyStore *store);

/* Makes the disks slow, declares all stored rows old, and resets the counts of old rows and checks. */
void busy_slow_down(BusyStore *store);
/* Runs the clients and the pauses until `condition` holds, which is tested every few seconds and may
 * be NULL. Returns FALSE after `time_us`, or after a violation. */
gboolean busy_run(BusyStore *store, gint64 time_us, BusyCondition condition);
/* Stops the clients, and compares all files with the model, before and after a restart. A difference
 * aborts the process. Does nothing after a violation, because the model may then be wrong. */
void busy_verify(BusyStore *store);
/* Returns the number of records, chunks and intents on all disks. */
guint busy_stored_rows(const BusyStore *store);
/* Returns a newly allocated line on what the jobs wait for, and which requests have read old rows. */
char *busy_describe(BusyStore *store);
