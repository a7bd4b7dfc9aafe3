/* version_cache.h - what the writer of a replica knows of rows without reading them: the timestamps
 * that it stored last.
 *
 * A key that is written again and again need not be read for the last-writer rule: the writer
 * itself wrote what is stored.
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

#include <glib.h>

G_BEGIN_DECLS

typedef struct {
  char *key; /* NULL: none */
  guint64 timestamp;
  int kind;
  guint64 value_bytes; /* qfs_record_value_bytes */
} QfsHead;

typedef struct QfsVersionCache QfsVersionCache;

QfsVersionCache *qfs_version_cache_new(void);
void qfs_version_cache_free(QfsVersionCache *versions); /* accepts NULL */
/* NULL: not known; accepts NULL */
const QfsHead *qfs_version_cache_find(const QfsVersionCache *versions, const char *key);
void qfs_version_cache_note(QfsVersionCache *versions, const char *key, guint64 timestamp, int kind,
                            guint64 value_bytes);
void qfs_version_cache_forget(QfsVersionCache *versions, const char *key);
void qfs_version_cache_forget_all(QfsVersionCache *versions);

G_END_DECLS
