/* directory_cache.h - the part of the coordinator's cache that serves listings.
 *
 * For each cached directory, the cache covers the names from the first one up to some name, or all
 * names. In that range it has the newest acknowledged version of every existing entry, in the form
 * in which a node lists it, and no tombstones. Listings that two replicas have confirmed extend the
 * range, a new directory is covered from the start, and acknowledged writes update the entries. A
 * directory is forgotten when one of its keys is repaired or qfs_coordinator_validity() changes.
 *
 * Directories and records (record_cache.c) share the limit config.record_cache_bytes. Directories
 * cost more to read again, so they displace records, but take at most half of the limit. A larger
 * directory keeps only its first names. Internal directories, which begin with "/", are not cached.
 *
 * All functions run inside a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

typedef struct QfsDirectoryCache {
  GHashTable *by_name;
  GQueue order; /* The most recently used directory comes first. */
  gsize bytes;
  guint64 last_ticket;
} QfsDirectoryCache;

void qfs_directory_cache_init(QfsCoordinator *c);
void qfs_directory_cache_clear(QfsCoordinator *c);

/* Returns a new array of up to `limit` entries of `dir` that follow the name `*after` (NULL for the
 * beginning), and sets `out_more` if others may follow. Returns NULL if the nodes must be asked. In
 * that case the allocated string `*after` is advanced past the names that are known not to exist. */
GPtrArray *qfs_directory_cache_list(QfsCoordinator *c, const char *dir, char **after, guint limit,
                                    gboolean *out_more);
/* Starts to track the changes of `dir`, before the nodes are asked to list it. Returns a ticket for
 * qfs_directory_cache_fill(), or 0 if the directory cannot be cached. */
guint64 qfs_directory_cache_begin(QfsCoordinator *c, const char *dir);
/* Adds the result of a confirmed listing. `entries` are all existing entries after the name `after`
 * up to and including `until`, where NULL means no bound. Does nothing if that range does not extend
 * the covered one, or if the cache has lost track of a change since it issued `ticket`. */
void qfs_directory_cache_fill(QfsCoordinator *c, const char *dir, guint64 ticket, const char *after,
                              const char *until, const GPtrArray *entries);
/* Notes that `record` has become the newest acknowledged version of its key. */
void qfs_directory_cache_note(QfsCoordinator *c, const QfsRecord *record);
/* Forgets the directory that contains `key`, or all directories if `key` is NULL. */
void qfs_directory_cache_forget(QfsCoordinator *c, const char *key);
/* Returns TRUE if the cache covers `key`, and sets `out_record` to its entry (borrowed), or to NULL
 * if it does not exist. This does not count as a use of the directory. */
gboolean qfs_directory_cache_peek(const QfsCoordinator *c, const char *key,
                                  const QfsRecord **out_record);

/* Notifies the caches above the engine that the value of `key` may have changed without a request
 * (QfsEngineWatch). NULL stands for all keys. */
void qfs_invalidate_caches(QfsCoordinator *c, const char *key);
