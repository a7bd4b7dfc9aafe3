/* read_cache.h - records that a read connection read lately, for as long as nothing is committed to
 * its file.
 *
 * Most of a read is SQLite's way to the row and the sums over it. Whether there was a commit since,
 * SQLite learns from the header of the log's index, which all connections share; so does this.
 *
 * Invariants
 *  K1. What is found is what a transaction that begins to read now would find, verified when it was
 *      read.
 *  K2. Bounded: a record takes the place of another one, and long ones are not kept.
 *
 * Threading: the connection's.
 */
#pragma once

#include "storage/record/record.h"

#include <sqlite3.h>

G_BEGIN_DECLS

typedef struct QfsReadCache QfsReadCache;

/* No row lies between these keys, by qfs_key_order. NULL: there is none on that side at all. */
typedef struct {
  char *below, *above;
} QfsGap;
void qfs_gap_clear(QfsGap *gap);
gboolean qfs_gap_has(const QfsGap *gap, const char *key);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsGap, qfs_gap_clear)

QfsReadCache *qfs_read_cache_new(sqlite3_file *file); /* of the database; must not outlive it */
void qfs_read_cache_free(QfsReadCache *read_cache);   /* accepts NULL */
/* TRUE: *out_record is a new reference, or NULL if the key has no row. FALSE: it is to be read.
 * Outside of transactions only. */
gboolean qfs_read_cache_find(QfsReadCache *read_cache, const char *key, QfsRecord **out_record);
/* What was read since the last find: a record, or the gap where a key has no row. */
void qfs_read_cache_note(QfsReadCache *read_cache, QfsRecord *record);
void qfs_read_cache_note_gap(QfsReadCache *read_cache, const QfsGap *gap);

G_END_DECLS
