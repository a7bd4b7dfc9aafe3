/* key.h - the order of changes to a key, and how to find the key's newest record.
 *
 * The coordinator keeps a QfsKey in memory while an operation or an incomplete write uses the
 * key. Only the operation that holds the key's lock may prepare a new version, but several
 * versions may be in flight together. The code is in key.c, new_directories.c,
 * record_cache.c and read_record.c.
 *
 * All functions run inside a coordinator event and never block. A fetch reports errors to its
 * callback; the other functions cannot fail.
 */
#pragma once

#include "cluster/replicas/replication/write.h"

G_BEGIN_DECLS

#define QFS_KEY_COUNTERS 4096

typedef struct {
  char *key;
  guint64 hash;
  /* Reference count: operations that hold or wait for the key, plus incomplete writes of the
   * key. */
  guint uses;
  /* The operation that holds the key's lock, or NULL. */
  QfsOp *lock_owner;
  GQueue waiting;     /* Operations (QfsOp) waiting for the key's lock. */
  gboolean have_base; /* The stored version has been read, so `acked` and `newest` are valid. */
  GQueue ack_waiters; /* Operations (QfsOp) to resume when a write of the key is acknowledged. */
  QfsRecord *acked;   /* Newest acknowledged version, or NULL if the key has no row. */
  QfsRecord *newest;  /* Newest version that has been sent to the nodes. */
} QfsKey;

/* Returns the in-memory state of a key (borrowed), or NULL if the key is not in use. */
QfsKey *qfs_key_find(QfsCoordinator *c, const char *key);
/* Returns a new reference to the in-memory state of a key, and creates the state if necessary. */
QfsKey *qfs_key_use(QfsCoordinator *c, const char *key);
/* Releases a reference from qfs_key_use(). The last release frees the key's state. */
void qfs_key_done(QfsCoordinator *c, QfsKey *key);
/* Acquires the key's lock for `op`. Returns TRUE if `op` holds the lock now. Otherwise `op` is
 * queued, and op->step is called when it gets the lock. */
gboolean qfs_key_lock(QfsKey *key, QfsOp *op);
/* Returns TRUE if no version in flight is newer than the key's acknowledged version. Otherwise
 * `op` is resumed after the next acknowledgement. */
gboolean qfs_key_wait_acked(QfsKey *key, QfsOp *op);
/* Notes that `record` has been acknowledged, and resumes the operations that wait for an
 * acknowledgement of this key. */
void qfs_key_acked(QfsCoordinator *c, QfsKey *key, QfsRecord *record);
/* Rolls back key->newest after all nodes have refused the write `refused`. The newest version
 * that was sent before that write becomes key->newest again. */
void qfs_key_take_back(QfsCoordinator *c, QfsKey *key, const QfsReplicatedWrite *refused);
/* Initializes the key's in-memory state with `record`, the version stored on the nodes, unless
 * that version is already known. `record` is NULL if the key has no row. */
void qfs_key_set_base(QfsKey *key, QfsRecord *record);
/* Releases the key's lock. The next waiting operation gets the lock and runs before this
 * function returns. */
void qfs_key_unlock(QfsCoordinator *c, QfsKey *key, QfsOp *op);
/* Returns a counter that changes whenever the key with this hash may have changed. Several keys
 * share each counter. */
guint64 qfs_key_counter(QfsCoordinator *c, guint64 hash);
/* Increments the key's change counter, which invalidates reads in progress, and removes the key
 * from the record cache. */
void qfs_key_bump(QfsCoordinator *c, const QfsKey *key);

/* ---- Proving that a name is absent from a new directory: new_directories.c ---- */

typedef struct {
  guint64 first, last; /* Range of consecutive file numbers that this coordinator has allocated. */
  /* Bloom filter of the keys that have changed since `first` was allocated, or NULL if no file
   * number has been allocated yet. */
  guint8 *changed;
  guint n_set;
} QfsNewDirectories;

/* Notes that a file number has just been allocated. */
void qfs_new_directories_note_number(QfsNewDirectories *dirs, guint64 number);
/* Notes that `key`, which has this hash, may be changing. */
void qfs_new_directories_note_key(QfsNewDirectories *dirs, const char *key, guint64 hash);
/* Returns TRUE if the directory with this number has certainly never had an entry. */
gboolean qfs_new_directories_is_empty(const QfsNewDirectories *dirs, guint64 number);
/* Returns TRUE if the key is in a newly created directory and has certainly never had a row.
 * FALSE means that the key may have a row. */
gboolean qfs_new_directories_lack(const QfsNewDirectories *dirs, const char *key, guint64 hash);

/* ---- Cache of recently used records: record_cache.c ---- */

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
/* Evicts records until they fit into the memory that the cached directories leave. */
void qfs_record_cache_trim(QfsCoordinator *c);
/* Caches `record`, which must be the newest acknowledged version. `record` may be NULL. */
void qfs_record_cache_note(QfsCoordinator *c, QfsRecord *record);
/* Removes the key's record from the cache, if it is there. */
void qfs_record_cache_forget(QfsCoordinator *c, const char *key);
/* Returns TRUE if the cache knows that the key still has no row. */
gboolean qfs_record_cache_is_absent(QfsCoordinator *c, const char *key, guint64 hash);
/* Caches the fact that the key had no row when its change counter had the value `counter`. */
void qfs_record_cache_note_absent(QfsCoordinator *c, GRefString *key, guint64 hash,
                                  guint64 counter);

/* ---- Reading the newest record of a key: read_record.c ---- */

/* Receives the result of a fetch. With QFS_OK, `record` (borrowed) is the key's version, a
 * tombstone, or NULL if the key has no row. The callback is called exactly once, possibly before
 * the fetch function returns. */
typedef void (*QfsFetchDone)(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data);
/* Fetches the newest acknowledged version of a key. Fails with QFS_NO_QUORUM if too few replicas
 * are available, or with QFS_IO if the only readable replica cannot read the row. A record that is
 * not cached is confirmed by a second replica, unless that answer is late. */
void qfs_fetch(QfsCoordinator *c, const char *key, QfsFetchDone done, gpointer data);
/* Like qfs_fetch(), but waits for the second replica even if it is late. Used to get the version
 * that a write builds on. */
void qfs_fetch_confirmed(QfsCoordinator *c, const char *key, QfsFetchDone done, gpointer data);
/* Like qfs_fetch_confirmed(), but also returns a version that was recovered and perhaps never
 * acknowledged, so the result must not be shown to users. It bypasses the record cache, and fails
 * instead of waiting if no replica is in sync. */
void qfs_fetch_any(QfsCoordinator *c, const char *key, QfsFetchDone done, gpointer data);

G_END_DECLS
