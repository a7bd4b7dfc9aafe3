/* digest.h - digests of ranges of rows, which a scrub uses to compare replicas.
 *
 * A node groups the rows of a range by the set of nodes that must store them, and computes one
 * digest per set. All members of a set must arrive at the same digest, whatever other rows each
 * has. Nodes compute the digests (handlers.c), and the coordinator compares them
 * (scrub_range.c).
 *
 * The functions keep no state and may be called from any thread. Only qfs_digest_records and
 * qfs_digest_chunks block, and they report storage failures through GError.
 */
#pragma once

#include "cluster/embedded/protocol/message.h"

/* The digest of all rows in a range that have the same replica set, or the digest of a single
 * row. */
typedef struct {
  QfsNodeSet replica_set;
  guint64 digest; /* XOR of the hashes of the rows, which does not depend on their order. */
  guint64 count;
  char *key;      /* The key, if this is the digest of a single record. */
  QfsChunk chunk; /* The row's identifier, if this is the digest of a single chunk row. */
} QfsDigest;
void qfs_digest_free(QfsDigest *digest); /* Frees the digest. Accepts NULL. */
GPtrArray *qfs_digests_new(void); /* Returns an empty array that frees its QfsDigest elements. */

/* Adds the hash of one row to the digest of the replica set `replica_set`. The search is linear,
 * because there are few sets. */
void qfs_digests_add(GPtrArray *digests, QfsNodeSet replica_set, guint64 digest);
/* Returns the digest of the replica set `replica_set`, or NULL. The array keeps ownership. */
const QfsDigest *qfs_digests_find(const GPtrArray *digests, QfsNodeSet replica_set);
/* Appends to `out`, an array of QfsNodeSet, each replica set whose members within `nodes` have
 * different digests. sums[node] is the array of digests from that node, or NULL. */
void qfs_digests_compare(GPtrArray *const *sums, QfsNodeSet nodes, GArray *out);

/* Returns TRUE if both rows belong to the same chunk, that is, to the same object and index. */
gboolean qfs_chunk_same_group(const QfsChunk *a, const QfsChunk *b);
/* Returns TRUE if the chunk row `row` contributes to the contents of `version`. A chunk of a
 * version consists of the version's newest full row, overlaid with its later patches (partial
 * rows). Call this function for the rows of one chunk from newest to oldest, with *is_covered
 * initially FALSE. It sets *is_covered to TRUE when it reaches the full row. */
gboolean qfs_chunk_is_read_by(const QfsChunk *row, const QfsRecord *version, gboolean *is_covered);
/* Returns how many of the sorted `rows` belong to chunks that are listed completely. If `more` is
 * TRUE, the last chunk may continue on the next page, so its rows are not counted. */
guint qfs_chunks_whole_groups(GPtrArray *rows, gboolean more);

/* Fills in the reply of node `number` to a DIGEST request. Returns FALSE on a storage error. */
gboolean qfs_digest_records(QfsReplica *replica, guint number, const QfsMessage *request,
                            QfsMessage *reply, GError **error);
/* Fills in the reply of node `number` to a DIGEST_CHUNKS request. Returns FALSE on a storage
 * error. */
gboolean qfs_digest_chunks(QfsReplica *replica, guint number, const QfsMessage *request,
                           QfsMessage *reply, GError **error);
