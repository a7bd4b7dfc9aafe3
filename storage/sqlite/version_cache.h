/* version_cache.h - what the writer of a replica knows of rows without reading them: the timestamps
 * that it stored last.
 *
 * A key that is written again and again need not be read for the last-writer rule: the writer
 * itself wrote what is stored. Nor need new keys be looked for one by one: they mostly follow each
 * other in one gap between the rows.
 *
 * Invariants
 *  H1. What is found here is what the row of that key holds: the writer tells of each row that it
 *      stores or removes, and all is forgotten when a transaction is rolled back and, at the next
 *      one, when somebody else wrote to the file.
 *  H2. Bounded: an entry takes the place of another one.
 *
 * Threading: the connection's.
 */
#pragma once

#include "storage/sqlite/read_cache.h"

G_BEGIN_DECLS

typedef struct {
  char *key; /* NULL: none */
  guint64 timestamp;
  int kind;            /* -1: the key has no row */
  guint64 value_bytes; /* qfs_record_value_bytes */
} QfsHead;

typedef struct QfsVersionCache QfsVersionCache;

QfsVersionCache *qfs_version_cache_new(void);
void qfs_version_cache_free(QfsVersionCache *versions); /* accepts NULL */
/* NULL: not known; accepts NULL */
const QfsHead *qfs_version_cache_find(const QfsVersionCache *versions, const char *key);
void qfs_version_cache_note(QfsVersionCache *versions, const char *key, guint64 timestamp, int kind,
                            guint64 value_bytes);
/* A key had no row. TRUE: the gap around it is worth a query; that is so for one miss in eight. */
gboolean qfs_version_cache_wants_gap(QfsVersionCache *versions);
void qfs_version_cache_note_gap(QfsVersionCache *versions, QfsGap gap); /* takes it over */
void qfs_version_cache_forget(QfsVersionCache *versions, const char *key);
void qfs_version_cache_forget_all(QfsVersionCache *versions);

G_END_DECLS
