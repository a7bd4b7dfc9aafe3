/* disk.h - the simulated storage of one node: a replica with fault injection.
 *
 * A SimDisk owns the node's storage, which is either the in-memory model or a SQLite replica. It
 * injects faults into the storage steps, and lets the checks inspect the data without going
 * through the node. It outlives all node processes and daemon runs, and is used on one thread.
 *
 * The run fails if a storage step violates one of these invariants:
 * - A stored record is replaced by an older version only by a forced write, and only on a node
 *   that is not in sync.
 * - Live rows are removed only from a node that is not in sync. A row that a node kept as a
 *   stand-in is removed only if the acknowledged version is on a write quorum without it.
 * - A replica is never wiped unless it has lost synced data or was evicted. A power failure is no
 *   reason for a wipe.
 * - After a failed step, the node works again only after its replica has been reopened.
 * - A node's stored epoch, view, generation and clock ceiling never decrease, except that a shutdown
 *   returns the unused timestamps.
 * - A replica is reported as corrupt only if a fault has damaged it. A crash or a power failure
 *   is no such fault.
 */
#pragma once

#include "mem_replica.h"
#include "sim_vfs.h"
#include "storage/sqlite/salvage/salvage.h"
#include "tests/sim/random.h"

typedef struct Sim Sim;

typedef enum { SIM_CRASH_NONE, SIM_CRASH_BEFORE_COMMIT, SIM_CRASH_AFTER_COMMIT } SimCrashPoint;

typedef struct {
  Sim *sim;
  guint node;
  MemDisk *mem;      /* The in-memory storage model, or NULL if the node uses SQLite. */
  char *dir;         /* Directory of the SQLite replica, or NULL for in-memory storage. */
  SimVolume *volume; /* The simulated files of the SQLite replica. */
  QfsReplica *peek;  /* SQLite reader for the checks, opened on first use. */
  /* View of the SQLite data that was certainly on stable storage as of `stable_syncs`. */
  SimVolume *stable;
  QfsReplica *stable_peek;
  guint64 stable_syncs;
  guint64 orphans; /* Value of volume->n_orphans when `peek` was opened. */
  gboolean writer_open;
  /* Decides where pages end. It is separate so that it does not change the other choices of a seed. */
  SimRandom page_random;
  gboolean cuts_pages;

  /* The following fields request faults. */
  gboolean absent;      /* TRUE if opening the replica fails. */
  gboolean full;        /* TRUE if the disk has no space for new data. */
  gint64 full_until_us; /* Time at which the disk last ceased to be full, or 0. */
  guint fail_in;        /* If nonzero, the n-th storage step from now and all later steps fail. */
  guint read_fail_in;   /* If nonzero, the n-th direct read from now fails once. */
  /* If nonzero, the n-th storage step or direct read from now reports corruption. Used only with
   * in-memory storage. */
  guint corrupt_in;
  SimCrashPoint crash_point;
  guint crash_in; /* The node crashes at the n-th commit from now. */

  /* The following fields record the effects of faults. `failed` and `crashed` are reset when the
   * replica is reopened. */
  gboolean failed;
  gboolean crashed;
  gint64 read_failed_us;      /* Time at which `read_fail_in` last failed a read, or 0. */
  gboolean rolled_back;       /* TRUE if the disk may ever have lost synced data. */
  gboolean had_outdated_page; /* TRUE if a page has ever lost a write, and with it unknown rows. */
  gboolean was_damaged;       /* TRUE if a fault may ever have changed data that was synced. */
  gboolean dying; /* TRUE while the node is being killed, so that closing writes nothing. */
  /* TRUE if a fault has destroyed data. The checks count that data as present until the node is
   * in sync again. */
  gboolean lost;
  gboolean ever_lost; /* Set together with `lost`, but not reset when the node is in sync again. */
  gboolean evicted;   /* TRUE if the node was evicted in this daemon run and not wiped since. */
  gboolean fresh;     /* TRUE if the node has not been in sync since it was added to the store. */
  /* TRUE if the SQLite files were corrupted and have not been replaced, salvaged or wiped since. */
  gboolean corrupt;
  GPtrArray *bad_chunks;  /* Chunk rows that were ever corrupt, as QfsChunk without data. */
  GHashTable *planted;    /* Keys whose rows sim_disk_plant has changed. */
  GPtrArray *lost_chunks; /* Chunk rows removed by sim_disk_lose_chunk, as QfsChunk without data. */
  /* The older versions (QfsRecord) that have replaced corrupt records. The node may already have
   * discarded their chunk rows. */
  GPtrArray *reinstated;
  /* Maps each key whose row was ever corrupt to the QfsRecord that it had before, or to NULL if
   * that is unknown. */
  GHashTable *bad_rows;

  guint64 copy_generation;   /* The node's generation in the saved copy of its files. */
  gboolean collecting;       /* TRUE if the node's current batch contains a PURGE request. */
  guint64 wipe_incarnation;  /* Node incarnation named by the current WIPE request. */
  guint64 wiped_incarnation; /* Node incarnation in which the replica was last wiped. */
} SimDisk;

/* Initialises the disk. It uses in-memory storage if `dir` is NULL, and otherwise SQLite in that
 * directory. Takes ownership of `dir`. */
void sim_disk_init(SimDisk *disk, Sim *sim, guint node, char *dir);
/* Frees the disk's storage. The node's writer must be closed. */
void sim_disk_clear(SimDisk *disk);

/* Opens the replica for writing, and creates it if necessary when `create` is TRUE. The caller
 * closes the result. Returns NULL and sets `error` on failure. */
QfsReplica *sim_disk_open(SimDisk *disk, gboolean create, GError **error);
/* Opens the replica for direct reads. The caller closes the result. Returns NULL and sets
 * `error` on failure. */
QfsReplica *sim_disk_open_reader(SimDisk *disk, GError **error);

/* Simulates a power failure by discarding a random part of the data that is not on stable
 * storage. */
void sim_disk_lose_power(SimDisk *disk);
/* Damages the files of a closed node. In-memory storage has no files to truncate or overwrite,
 * so those kinds of damage erase it. Returns FALSE if nothing was damaged. */
gboolean sim_disk_damage(SimDisk *disk, SimDamage damage);
/* Corrupts the row of `key` on an open node, so that the row no longer matches its checksum.
 * Returns FALSE if no row was corrupted. */
gboolean sim_disk_corrupt_row(SimDisk *disk, const char *key);
/* Corrupts a random chunk row on an open node. Returns FALSE if no row was corrupted. */
gboolean sim_disk_corrupt_chunk(SimDisk *disk);
/* Corrupts the page of an existing row in in-memory storage. */
void sim_disk_corrupt_page_of(SimDisk *disk, const QfsBadRow *row);
/* Damages a random page of a SQLite database. Returns FALSE if no page was damaged. */
gboolean sim_disk_damage_page(SimDisk *disk, SimPageDamage damage);
/* Silently replaces the row of `key` with `record`, or removes the row if `record` is NULL. The
 * result is indistinguishable from a write by the node. Returns FALSE if the change is not
 * possible. */
gboolean sim_disk_plant(SimDisk *disk, const char *key, const QfsRecord *record);
/* Silently removes a random chunk row, provided that the removal exposes no older row of the
 * same chunk. Returns FALSE if no row was removed. */
gboolean sim_disk_lose_chunk(SimDisk *disk);
/* Returns TRUE if the disk still has a corrupted record or chunk row that was not repaired. */
gboolean sim_disk_has_bad_rows(SimDisk *disk);
/* Returns the number of placeholders and lost files in SQLite storage. */
guint sim_disk_count_placeholders(SimDisk *disk);
/* Saves a copy of the current files, which SIM_DAMAGE_OLD_COPY restores later. */
void sim_disk_keep_copy(SimDisk *disk);
/* Returns TRUE if the saved copy has the node's current generation. If its durable mark is the
 * same too, the store cannot distinguish the restored copy from the current files. */
gboolean sim_disk_copy_is_recent(SimDisk *disk);
/* Rewrites the corrupt database of a closed node, like qfs_replica_salvage. */
gboolean sim_disk_salvage(SimDisk *disk, QfsNodeSet evicted, QfsSalvageReport *report,
                          GError **error);
/* Quarantines a replica that cannot be salvaged, as cluster/embedded/runtime/node_thread.c does. */
void sim_disk_quarantine(SimDisk *disk);
void sim_disk_heal(SimDisk *disk); /* Cancels all requested faults. */

/* Returns a new reference to the committed record of `key`. Returns NULL if there is no row, or
 * if damage has made the row unreadable. */
QfsRecord *sim_disk_record(SimDisk *disk, const char *key);
/* Returns a new array with the records of all historical versions and snapshots, without their
 * inline data. */
GPtrArray *sim_disk_historical_records(SimDisk *disk);
/* Returns a new reference to the record of `key` that would certainly survive a power failure,
 * or NULL if there is none. */
QfsRecord *sim_disk_durable_record(SimDisk *disk, const char *key);
/* Returns TRUE if a failed sync of a shared disk has dropped data. sim_disk_record may then find no
 * row although one is on stable storage, because its reader still expects the dropped pages. */
gboolean sim_disk_has_dropped(const SimDisk *disk);
/* Returns the number of intents stored on the disk. */
guint sim_disk_intents(SimDisk *disk);
/* Reads the node's committed metadata. Returns FALSE if the metadata is unreadable. */
gboolean sim_disk_meta(SimDisk *disk, QfsNodeMeta *out_meta);
/* Returns a new array of all chunk rows without their data, sorted by object, index and version. */
GPtrArray *sim_disk_chunks(SimDisk *disk);
/* Returns the newest single row of chunk `index` of `object` up to version `newest`, or NULL if there
 * is none or it is unreadable. With `durable`, only the rows that would certainly survive a power failure
 * count. The caller frees the result. */
QfsChunk *sim_disk_chunk_row(SimDisk *disk, QfsObjectId object, guint64 index, guint64 newest,
                             gboolean durable);
/* Returns the newest row of chunk `index` of `object` whose version lies within `spans`, or NULL
 * if there is none. The caller frees the result. */
QfsChunk *sim_disk_chunk(SimDisk *disk, QfsObjectId object, guint64 index, GBytes *spans);
