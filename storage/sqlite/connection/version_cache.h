/* version_cache.h - caches the timestamps of the rows that a replica's writer stored most
 * recently, or is about to replace.
 *
 * When a key is written repeatedly, the last-writer-wins rule can use the cached timestamp
 * instead of reading the row. The cache also remembers a few ranges of keys in which it has every
 * row. New keys usually fall into such a range, so they need no lookup either.
 *
 * Invariants
 * - A cache hit matches the stored row. The writer reports every row that it stores or
 *   removes. The cache is cleared on a rollback, and at the start of a transaction if another
 *   connection has written to the database.
 * - The cache has a fixed size. A new entry replaces the one in its slot.
 *
 * Threading: only the thread that uses the connection may use its cache. The functions cannot
 * fail.
 */
#pragma once

#include "storage/sqlite/connection/read_cache.h"

typedef struct {
  char *key; /* NULL if the slot is empty. */
  guint64 timestamp, seq;
  guint64 birth, digest, tail_offset; /* With the timestamp, these identify the row's tail. */
  int kind;                           /* The row's QfsKind, or -1 if the key has no row. */
  guint64 value_bytes;                /* Result of qfs_record_value_bytes for the row. */
} QfsHead;

typedef struct QfsVersionCache QfsVersionCache;

QfsVersionCache *qfs_version_cache_new(void);
void qfs_version_cache_free(QfsVersionCache *versions); /* Accepts NULL. */
/* Returns the cached entry for `key` (borrowed), or NULL on a cache miss. `versions` may be
 * NULL. */
const QfsHead *qfs_version_cache_find(QfsVersionCache *versions, const char *key);
/* Caches the head of a record that was just stored or read. If
 * the record is a placeholder, removes the key's entry instead. */
void qfs_version_cache_note(QfsVersionCache *versions, const QfsRecord *record);
/* Notes that a lookup found no row. Returns TRUE for one in eight such lookups. The caller
 * should then query the empty key range around the missing key and cache that range. */
gboolean qfs_version_cache_wants_gap(QfsVersionCache *versions);
/* Caches a range of keys that has no rows. Takes ownership of the strings in `gap`. */
void qfs_version_cache_note_gap(QfsVersionCache *versions, QfsGap gap);
void qfs_version_cache_forget(QfsVersionCache *versions, const char *key);
void qfs_version_cache_forget_all(QfsVersionCache *versions);
