/* mem_disk.h - the in-memory disk of one node, on which mem_replica.c stores its rows.
 *
 * The disk owns the records, chunks, intents and metadata, indexed in the orders in which a
 * replica is scanned. It also owns the open transaction and the undo log back to the last
 * durable commit. mem_replica.c implements the replica's rules, and disk.h injects the faults.
 *
 * Invariants:
 * - Every change of a row goes through one of the mem_disk_set functions and leaves an undo
 *   entry. A rollback and a power failure both apply undo entries, newest first.
 * - A power failure leaves the state after some commit that is not older than the last durable
 *   commit.
 *
 * A disk is used on one thread. Its functions report no errors, and misuse fails an assertion.
 */
#pragma once

#include "storage/replica.h"

typedef struct {
  QfsRecord *record; /* The record as it was stored, which the checks see despite corruption. */
  /* If the row is corrupt, what the replica still knows of it. Otherwise NULL. */
  QfsRecord *placeholder;
  gboolean is_on_corrupt_page; /* TRUE if every access to the row fails until a salvage. */
  gboolean is_unindexed; /* TRUE if scans by sequence number fail at the row until a salvage. */
} MemRow;

typedef struct {
  guint64 id;
  GPtrArray *records;
  gboolean is_corrupt; /* Reading it fails until it is written again. */
} MemIntent;

/* Counts what is read from a disk, and makes a small disk act like a large one. */
typedef struct {
  guint page_divisor;   /* If not 0, a node's scans return only this fraction of a page. */
  gint64 check_us;      /* Duration of a check of the whole database (the op `verify`). */
  const gint64 *now_us; /* The clock for `check_us`. */
  guint64 old_seq;      /* Rows up to this sequence number count as old. */
  guint64 scanned,
      old_scanned; /* Rows that the node's scans have read, and the old ones among them. */
  guint64 fetched; /* Rows that were read by lookups, listings and direct reads. */
  guint checks;    /* Checks of the whole database that have begun. */
} MemMeter;

typedef struct MemDisk MemDisk;
struct MemDisk {
  QfsNodeMeta meta;
  GHashTable *row_of; /* Maps keys to MemRow. Never iterated, to keep runs deterministic. */
  GTree *rows;        /* All MemRow values, sorted by directory and name. */
  guint tombstones;   /* Number of rows that are tombstones. */
  guint64 value_bytes;
  GTree *rows_by_seq; /* All MemRow values, sorted by sequence number and key. */
  /* The part of `rows` that has chunks, a deadline or a placeholder, for faster searches. */
  GTree *special_rows;
  GTree *chunks; /* All QfsChunk rows, sorted by object, index and version. */
  GTree *chunks_by_seq;
  GTree *intents;     /* All MemIntent values, sorted by id. */
  GPtrArray *undo;    /* Undo entries of the open transaction, or NULL if none is open. */
  GPtrArray *commits; /* Undo arrays of the commits since the last durable one, oldest first. */
  /* Undo arrays of the durable commits since mem_disk_keep_copy, or NULL if no copy was saved. */
  GPtrArray *older;
  guint64 changes;     /* Number of times that a row, an intent or the metadata was set. */
  guint64 total_bytes; /* The size that the disk reports. */
  guint64 free_bytes;  /* Free space that the disk reports. Storing data does not change it. */
  guint64 device;      /* The device number to report, or 0 for one that no other disk has. */
  gboolean open;       /* TRUE while a writer has the disk open. */
  gboolean has_corrupt_index; /* TRUE if a page is corrupt that only the op `verify` reads. */
  gboolean is_unsalvageable;  /* TRUE if a salvage fails, so that the replica must be rebuilt. */
  gboolean
      lacks_names; /* The corrupt pages are outdated in all trees, so a salvage needs other nodes. */
  gboolean lacks_intent; /* A write of an intent was lost, so that listing the intents fails. */
  MemMeter *meter;       /* Borrowed. May be NULL. */
  MemDisk *quarantined;  /* The contents before the latest mem_disk_quarantine, or NULL. */
};

MemDisk *mem_disk_new(guint32 node);
void mem_disk_free(MemDisk *disk);
/* Returns a closed disk whose durable contents are those that `disk` would have after a crash, or
 * with `loses_power` after a power failure. `disk` must have no open transaction. */
MemDisk *mem_disk_copy(const MemDisk *disk, gboolean loses_power);

void mem_disk_begin(MemDisk *disk);
/* Commits the open transaction. If `durable` is TRUE, all commits so far survive a power
 * failure. */
void mem_disk_commit(MemDisk *disk, gboolean durable);
void mem_disk_rollback(MemDisk *disk); /* Rolls back the open transaction, if there is one. */

/* Simulates a power failure that preserves only the oldest `keep` of the commits that are not
 * yet durable. */
void mem_disk_lose_power(MemDisk *disk, guint keep);
/* Returns the number of commits that are not yet durable. */
guint mem_disk_volatile_commits(const MemDisk *disk);

/* Saves the current state for mem_disk_restore_copy. Returns FALSE and keeps the previously
 * saved state if some commit is not yet durable. */
gboolean mem_disk_keep_copy(MemDisk *disk);
/* Reverts the disk to the saved state. Returns FALSE if no state was saved. */
gboolean mem_disk_restore_copy(MemDisk *disk);
/* Erases all contents, as if the disk had been replaced. */
void mem_disk_erase(MemDisk *disk);

/* Moves all contents to disk->quarantined. If `meta` is not NULL, the empty disk keeps the
 * node's promises from it. */
void mem_disk_quarantine(MemDisk *disk, const QfsNodeMeta *meta);

/* Marks the existing row of `key` as corrupt, so that reading it fails. */
void mem_disk_corrupt_row(MemDisk *disk, const char *key);
/* These two functions corrupt the page of an existing row, which then counts as the only row on that
 * page. Reading or overwriting the row fails with QFS_REPLICA_ERROR_CORRUPT. */
void mem_disk_corrupt_page(MemDisk *disk, const char *key);
void mem_disk_corrupt_chunk_page(MemDisk *disk, const QfsChunk *id);
/* Undoes the write of the index page through which scans find the existing row of `key`. */
void mem_disk_lose_index_entry(MemDisk *disk, const char *key);
/* These functions lose a write in a table and in all its indexes, which makes those pages corrupt. If
 * `key` has no row, the lost write is the removal of `older`, which may be NULL. All commits become
 * durable. */
void mem_disk_lose_write(MemDisk *disk, const char *key, const QfsRecord *older);
void mem_disk_lose_chunk(MemDisk *disk, const QfsChunk *id);
void mem_disk_lose_intent(MemDisk *disk, guint64 id);
/* Returns the number of corrupt pages. */
guint mem_disk_corrupt_pages(const MemDisk *disk);
/* Models qfs_replica_salvage. The row on each corrupt page becomes a placeholder, and all commits
 * become durable. Returns FALSE if the disk is unsalvageable. The disk must be closed. */
gboolean mem_disk_salvage(MemDisk *disk);
/* Models the search for names that must precede that salvage. Element i of `peers` is the disk of node i,
 * or NULL if it is unavailable. Returns the nodes to wait for, and changes nothing unless that is 0. */
QfsNodeSet mem_disk_find_names(MemDisk *disk, MemDisk *const *peers, QfsNodeSet evicted);

/* Corrupts an existing chunk row, so that its data no longer matches its checksum. */
void mem_disk_corrupt_chunk(MemDisk *disk, const QfsChunk *id);
/* Returns TRUE if the chunk row is corrupt or is a placeholder for a lost chunk. */
gboolean mem_chunk_is_bad(const QfsChunk *chunk);
gboolean mem_chunk_is_on_corrupt_page(const QfsChunk *chunk);
/* Returns the static marker that stands in for the data of a lost chunk. */
GBytes *mem_chunk_lost(void);

/* These lookups return a row that the disk owns, or NULL if there is no such row. */
const MemRow *mem_disk_row(const MemDisk *disk, const char *key);
const MemIntent *mem_disk_intent(const MemDisk *disk, guint64 id);
/* Returns the record that `key` would have after the loss of all commits that are not yet
 * durable, or NULL. */
const QfsRecord *mem_disk_durable_record(const MemDisk *disk, const char *key);
/* Returns the newest row of the same chunk as `limit` whose version is not above that of `limit`, or
 * NULL. With `durable`, the commits that are not yet durable count as lost. */
const QfsChunk *mem_disk_chunk_up_to(const MemDisk *disk, const QfsChunk *limit, gboolean durable);

/* These functions change rows within the open transaction. Passing NULL for `record` or
 * `records` removes the row. */
void mem_disk_set_row(MemDisk *disk, const char *key, const QfsRecord *record);
void mem_disk_set_chunk(MemDisk *disk, const QfsChunk *chunk);
void mem_disk_unset_chunk(MemDisk *disk, const QfsChunk *chunk);
void mem_disk_set_intent(MemDisk *disk, guint64 id, GPtrArray *records);
void mem_disk_set_meta(MemDisk *disk, const QfsNodeMeta *meta);

/* These functions return the first tree node after the given position, for scans. In
 * mem_disk_rows_after_seq, a NULL key skips all rows with sequence number `seq`, except that the
 * scan starts at the first row if `seq` is 0. */
GTreeNode *mem_disk_rows_after(const MemDisk *disk, const char *key);
GTreeNode *mem_disk_rows_after_seq(const MemDisk *disk, guint64 seq, const char *key);
