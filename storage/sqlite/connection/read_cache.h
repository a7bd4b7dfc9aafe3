/* read_cache.h - caches the records that a read connection has recently read, until the next
 * commit to the database.
 *
 * Most of the cost of a read is SQLite's search for the row and the verification of its
 * checksums. The cache detects commits as SQLite does, from the header of the WAL index, which
 * all connections share.
 *
 * Invariants
 * - A cache hit returns what a read transaction that starts now would return. The record was
 *   verified when it was read.
 * - The cache has a fixed size. A new record replaces the one in its slot, and large records
 *   are not cached.
 *
 * Threading: only the thread that uses the connection may use its cache. The functions cannot
 * fail.
 */
#pragma once

#include "storage/record/record.h"

#include <sqlite3.h>

typedef struct QfsReadCache QfsReadCache;

/* A range of keys that has no rows, bounded by two keys in the order of qfs_key_order. A NULL
 * bound means that the range is unlimited on that side. */
typedef struct {
  char *below, *above;
} QfsGap;
void qfs_gap_clear(QfsGap *gap);
/* Returns TRUE if `key` lies strictly between the bounds of the key range `gap`. */
gboolean qfs_gap_has(const QfsGap *gap, const char *key);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsGap, qfs_gap_clear)

/* Creates a cache for the database `file`. The cache must not outlive the file. */
QfsReadCache *qfs_read_cache_new(sqlite3_file *file);
void qfs_read_cache_free(QfsReadCache *read_cache); /* Accepts NULL. */
/* Looks up `key` and returns FALSE on a cache miss. On a hit, *out_record is a new reference, or
 * NULL if the key is known to have no row. Must be called outside a transaction. */
gboolean qfs_read_cache_find(QfsReadCache *read_cache, const char *key, QfsRecord **out_record);
/* These functions cache the result of the database read that followed a miss in
 * qfs_read_cache_find. The result is either a record or, if the key has no row, the empty key
 * range around it. The caller keeps ownership of the argument. */
void qfs_read_cache_note(QfsReadCache *read_cache, QfsRecord *record);
void qfs_read_cache_note_gap(QfsReadCache *read_cache, const QfsGap *gap);
