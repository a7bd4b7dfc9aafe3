/* record_cache.h - caches the newest acknowledged versions of recently used keys.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

#define QFS_ABSENCES 64

typedef struct {
  GRefString *key; /* A key that had no row, or NULL if this cache slot is free. */
  guint64 counter, epoch;
} QfsAbsence;

void qfs_record_cache_init(QfsCoordinator *c);
void qfs_record_cache_clear(QfsCoordinator *c);
/* Returns the cached record of a key (borrowed) if it is certainly still the newest acknowledged
 * version. Returns NULL if the key must be read from a node. */
QfsRecord *qfs_record_cache_find(QfsCoordinator *c, const char *key);
/* Like qfs_record_cache_find(), but does not count as a use of the record. */
const QfsRecord *qfs_record_cache_peek(const QfsCoordinator *c, const char *key);
/* Returns the number of bytes that a cached record counts towards the memory limit. */
gsize qfs_record_cache_cost(const QfsRecord *record);
/* Evicts records until the cached records and directories together fit into the memory limit. */
void qfs_record_cache_trim(QfsCoordinator *c);
/* Caches `record`, which must be the newest acknowledged version. Does nothing for NULL, a
 * tombstone, a historical version, or a record that would take more than a sixteenth of the
 * cache. */
void qfs_record_cache_note(QfsCoordinator *c, QfsRecord *record);
/* Removes the key's record from the cache, if it is there. */
void qfs_record_cache_forget(QfsCoordinator *c, const char *key);
/* Returns TRUE if the cache knows that the key still has no row. */
gboolean qfs_record_cache_is_absent(QfsCoordinator *c, const char *key, guint64 hash);
/* Caches the fact that the key had no row when its change counter had the value `counter`. */
void qfs_record_cache_note_absent(QfsCoordinator *c, GRefString *key, guint64 hash,
                                  guint64 counter);

/* Returns a counter that changes whenever the key with this hash may have changed. Several keys
 * share each counter. A read that overlaps a change must not be cached. */
guint64 qfs_record_cache_counter(const QfsCoordinator *c, guint64 hash);
/* Notes that the key with this hash may be changing. */
void qfs_record_cache_counter_bump(QfsCoordinator *c, guint64 hash);

#define QFS_CHANGE_COUNTERS 4096

/* The state in c->record_cache. Code in other folders only reads it. */
typedef struct QfsRecordCache {
  GHashTable *by_key;
  GQueue order;
  gsize bytes;
  QfsAbsence absent[QFS_ABSENCES];
  guint64 counters[QFS_CHANGE_COUNTERS];
} QfsRecordCache;
