/* memtable.h - what of a replica is not in SQLite's file yet, for its writer and its readers: the
 * newest records, chunks with their bytes in blocks, intents.
 *
 * Invariants
 *  M1. A record in here is newer than the row of its key, or the very version with a higher number
 *      of its operation.
 *  M2. It leaves after SQLite committed it: who finds nothing here, and looks into the file then,
 *      misses nothing.
 *  M3. While no writer is there, it is empty; who reads then takes the redo log from the disk
 *      (write_buffer.c).
 *
 * All replica objects of a process for one file share one. Threading: any.
 */
#pragma once

#include "storage/log/changes.h"

G_BEGIN_DECLS

typedef struct QfsMemtable QfsMemtable;

/* The one of the replica's file that `file` identifies; to be released once per call. NULL: one
 * that is nobody else's. */
QfsMemtable *qfs_memtable_get(const char *file);
void qfs_memtable_release(QfsMemtable *table); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMemtable, qfs_memtable_release)

/* A writer comes or goes; either empties it. */
void qfs_memtable_set_writer(QfsMemtable *table, gboolean has_writer);
gboolean qfs_memtable_has_writer(QfsMemtable *table);

/* All at once. Chunks that are replaced are appended to `replaced` (QfsPlaced). */
void qfs_memtable_put(QfsMemtable *table, const QfsChanges *changes, GArray *replaced);
void qfs_memtable_clear(QfsMemtable *table);
guint qfs_memtable_size(QfsMemtable *table);                       /* records, chunks and intents */
QfsRecord *qfs_memtable_find(QfsMemtable *table, const char *key); /* a reference; NULL: not here */

/* The chunk of (object, index) with the greatest version <= max_version; *out_newer (set in any
 * case): there is a greater one. FALSE: it is not here. */
gboolean qfs_memtable_find_chunk(QfsMemtable *table, QfsObjectId object, guint64 index,
                                 guint64 max_version, QfsPlaced *out, gboolean *out_newer);
/* At most `limit` of those after `after` (NULL: from the first), in the order of
 * qfs_chunk_order. */
GArray *qfs_memtable_chunks(QfsMemtable *table, const QfsChunk *after, guint limit);

/* Records of directory `dir`, names > after, in the order of qfs_key_order. */
GPtrArray *qfs_memtable_children(QfsMemtable *table, const char *dir, const char *after);

/* Each once: records in the order of qfs_key_order, chunks in that of qfs_chunk_order, intents by
 * id. */
QfsChanges *qfs_memtable_all(QfsMemtable *table);

G_END_DECLS
