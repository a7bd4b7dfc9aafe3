/* replica_tree.h - what one replica alone holds, for looking at: its rows as files.
 *
 * Owns: what a replica's rows look like as names, sizes and bytes. A replica holds some of the keys
 * only; tombstones are not shown. Leaves to others: whether the replica is whole, current, or of
 * use at all.
 *
 * Threading and errors: the replica's, which may be a reader. Each call sees the rows of its own
 * moments.
 */
#pragma once

#include "storage/replica.h"

G_BEGIN_DECLS

typedef enum {
  QFS_TREE_HERE,
  QFS_TREE_ELSEWHERE, /* a renamed value, of which other replicas have the chunks */
  QFS_TREE_CHANGED,   /* that version's chunks were replaced meanwhile */
} QfsTreeBytes;

/* *out_record NULL: there is nothing. */
gboolean qfs_tree_lookup(QfsReplica *replica, const char *key, QfsRecord **out_record,
                         GError **error);
/* What is in `dir` (qfs_dir_text) with name > `after` (NULL: from the first) by name, at most
 * `limit` (not 0); appended to `out` (owned by it), without tails but for symlinks. */
gboolean qfs_tree_list(QfsReplica *replica, const char *dir, const char *after, guint limit,
                       GPtrArray *out, gboolean *out_more, GError **error);
/* Bytes of the value `record`, cut at its size. *out_data is NULL unless *out_where is HERE. Chunks
 * that the replica lacks and holes look alike: both read as zeros, unless it has none at all of a
 * renamed value. */
gboolean qfs_tree_read(QfsReplica *replica, const QfsRecord *record, guint64 offset, gsize length,
                       QfsTreeBytes *out_where, GBytes **out_data, GError **error);

G_END_DECLS
