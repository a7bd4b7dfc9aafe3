/* replica_tree.h - presents the rows of a single replica as a tree of files, for inspection.
 *
 * A replica holds only some of the store's keys, and tombstones are not shown. These functions
 * do not check whether the replica is complete, current or usable.
 *
 * Threading and errors: as in replica.h. The replica may be a reader. Each call sees the rows as
 * they are while it runs, so successive calls may see different states.
 */
#pragma once

#include "storage/replica.h"

/* Says whether qfs_replica_tree_read found the requested bytes on this replica. */
typedef enum {
  QFS_TREE_HERE,
  QFS_TREE_ELSEWHERE, /* The value was renamed, and its chunks are on other replicas. */
  QFS_TREE_CHANGED,   /* The chunks of this version have been replaced in the meantime. */
} QfsTreeBytes;

/* Reads the record of `key`. Sets *out_record to NULL if the key has no row or is deleted. */
gboolean qfs_replica_tree_lookup(QfsReplica *replica, const char *key, QfsRecord **out_record,
                                 GError **error);
/* Appends to `out` at most `limit` (> 0) entries of `dir`, sorted by name and starting after
 * `after` (from the first if NULL). `dir` has the form that qfs_dir_text returns. The array owns
 * the records. Their inline data is omitted except for symlinks and hard links. */
gboolean qfs_replica_tree_list(QfsReplica *replica, const char *dir, const char *after, guint limit,
                               GPtrArray *out, gboolean *out_more, GError **error);
/* Reads up to `length` bytes at `offset` of the value `record`, stopping at the end of the
 * value. *out_data is NULL unless *out_where is QFS_TREE_HERE. A chunk that this replica lacks
 * cannot be distinguished from a hole and reads as zeros. The exception is a renamed value of
 * which the replica has no chunk at all, which yields QFS_TREE_ELSEWHERE. */
gboolean qfs_replica_tree_read(QfsReplica *replica, const QfsRecord *record, guint64 offset,
                               gsize length, QfsTreeBytes *out_where, GBytes **out_data,
                               GError **error);
