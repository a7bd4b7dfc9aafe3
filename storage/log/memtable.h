/* memtable.h - the in-memory table of a replica's committed changes that are not yet in SQLite.
 *
 * The memtable holds the newest records, chunk locations and intents. The writer and all readers
 * of one database file in a process share one memtable.
 *
 * Invariants
 * - A record in the memtable is newer than the SQLite row of its key, or is the same version
 *   with a higher sequence number.
 * - An entry is removed only after SQLite has committed it. A reader that checks the memtable
 *   first and the database second therefore misses nothing.
 * - The memtable is not used while the replica has no writer. Readers then load the redo log
 *   from disk (write_buffer_read.c).
 *
 * Threading: any thread may call these functions. They cannot fail.
 * Ownership: the caller owns the returned arrays and records.
 */
#pragma once

#include "storage/log/changes.h"

typedef struct QfsMemtable QfsMemtable;

/* Returns the shared memtable of the database at `path`, or a private memtable if
 * `path` is NULL. Each call must be paired with qfs_memtable_release. */
QfsMemtable *qfs_memtable_get(const char *path);
void qfs_memtable_release(QfsMemtable *table); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMemtable, qfs_memtable_release)

/* Records that a writer has loaded the redo log, or has closed the replica, which empties the memtable. */
void qfs_memtable_set_writer(QfsMemtable *table, gboolean has_writer);
gboolean qfs_memtable_has_writer(QfsMemtable *table);
/* Returns how often a writer has opened or closed the replica, modulo 2^32. */
guint qfs_memtable_writer_changes(QfsMemtable *table);

/* Adds all `changes` atomically. Chunks that they replace are appended to `replaced` (an array
 * of QfsLocatedChunk). */
void qfs_memtable_put(QfsMemtable *table, const QfsChanges *changes, GArray *replaced);
void qfs_memtable_clear(QfsMemtable *table);
/* Returns the total number of entries of all kinds in the memtable. */
guint qfs_memtable_size(QfsMemtable *table);
/* Returns a new reference to the record of `key`, or NULL if the memtable has none. */
QfsRecord *qfs_memtable_find(QfsMemtable *table, const char *key);

/* Finds the newest version, up to max_version, of chunk number `index` of the large value
 * `object`. Returns FALSE if the memtable has none. Always sets *out_newer to whether the
 * memtable has a version above max_version. */
gboolean qfs_memtable_find_chunk(QfsMemtable *table, QfsObjectId object, guint64 index,
                                 guint64 max_version, QfsLocatedChunk *out, gboolean *out_newer);
/* Returns at most `limit` chunks (QfsLocatedChunk) in the order of qfs_chunk_order, starting after
 * `after`, or at the first chunk if that is NULL. */
GArray *qfs_memtable_chunks(QfsMemtable *table, const QfsChunk *after, guint limit);

/* Returns the records in directory `dir` whose names sort after `after`, in the order of
 * qfs_key_order. For QFS_EXPIRY_DIR, these are the index entries of the records. */
GPtrArray *qfs_memtable_children(QfsMemtable *table, const char *dir, const char *after);

/* Returns the whole content of the memtable, without duplicates. Records are sorted by
 * qfs_key_order, chunks by qfs_chunk_order, and intents by id. */
QfsChanges *qfs_memtable_all(QfsMemtable *table);
