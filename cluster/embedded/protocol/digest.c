/* digest.c - computes and compares the digests of ranges of rows. It keeps no state. */
#include "cluster/embedded/protocol/digest.h"

#include "cluster/embedded/protocol/placement.h"

#include <string.h>

void qfs_digest_free(QfsDigest *digest) {
  if (digest == NULL)
    return;
  g_free(digest->key);
  g_free(digest);
}

GPtrArray *qfs_digests_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_digest_free);
}

const QfsDigest *qfs_digests_find(const GPtrArray *digests, QfsNodeSet replica_set) {
  for (guint i = 0; digests != NULL && i < digests->len; i++) {
    const QfsDigest *digest = g_ptr_array_index(digests, i);
    if (digest->replica_set == replica_set)
      return digest;
  }
  return NULL;
}

void qfs_digests_add(GPtrArray *digests, QfsNodeSet replica_set, guint64 digest) {
  QfsDigest *sum = (QfsDigest *)qfs_digests_find(digests, replica_set);
  if (sum == NULL) {
    sum = g_new0(QfsDigest, 1);
    sum->replica_set = replica_set;
    g_ptr_array_add(digests, sum);
  }
  sum->digest ^= digest;
  sum->count++;
}

/* ---- Comparing digests ---- */

static gboolean same_sum(const QfsDigest *a, const QfsDigest *b) {
  if (a == NULL || b == NULL)
    return a == b;
  return a->count == b->count && a->digest == b->digest;
}

static gboolean replicas_agree(GPtrArray *const *sums, QfsNodeSet among, QfsNodeSet replica_set) {
  guint first = 0;
  QFS_FOR_EACH_NODE (node, among) {
    if (first == 0)
      first = node;
    else if (!same_sum(qfs_digests_find(sums[first], replica_set),
                       qfs_digests_find(sums[node], replica_set)))
      return FALSE;
  }
  return TRUE;
}

static gboolean is_noted(const GArray *sets, QfsNodeSet replica_set) {
  for (guint i = 0; i < sets->len; i++)
    if (g_array_index(sets, QfsNodeSet, i) == replica_set)
      return TRUE;
  return FALSE;
}

void qfs_digests_compare(GPtrArray *const *sums, QfsNodeSet nodes, GArray *out) {
  QFS_FOR_EACH_NODE (node, nodes) {
    const GPtrArray *of_node = sums[node];
    for (guint i = 0; of_node != NULL && i < of_node->len; i++) {
      QfsNodeSet replica_set = ((const QfsDigest *)of_node->pdata[i])->replica_set;
      if (!is_noted(out, replica_set) && !replicas_agree(sums, replica_set & nodes, replica_set))
        g_array_append_val(out, replica_set);
    }
  }
}

/* ---- Computing a node's reply ---- */

/* Adds a row to the reply if this node is one of the row's replicas and the request covers the
 * row. Takes ownership of `one`, which identifies the row. */
static void add_row(QfsMessage *reply, const QfsMessage *request, guint number, guint64 hash,
                    guint64 digest, QfsDigest *one) {
  const QfsDigestMessage *asked = &request->digest;
  QfsNodeSet replica_set =
      qfs_placement_replica_set(hash, asked->base, asked->replicas) & asked->in_sync;
  if (asked->future_replicas != 0)
    replica_set |= qfs_placement_replica_set(hash, asked->future_set, asked->future_replicas);
  one->replica_set = replica_set;
  one->digest = digest;
  one->count = 1;
  if (!qfs_node_set_has(replica_set, number) ||
      (request->digest.replica_set != 0 && request->digest.replica_set != replica_set)) {
    qfs_digest_free(one);
  } else if (request->digest.replica_set == 0) {
    qfs_digests_add(reply->digest.digests, replica_set, digest);
    qfs_digest_free(one);
  } else {
    g_ptr_array_add(reply->digest.digests, one);
  }
}

static void begin_reply(QfsMessage *reply) {
  reply->bad_rows = qfs_bad_rows_new();
  reply->digest.digests = qfs_digests_new();
}

/* Adds to the reply one existing record, without data, from each directory that `records`
 * covers. */
static void add_children(QfsMessage *reply, const GPtrArray *records) {
  const char *last = NULL;
  gsize last_len = 0;
  reply->records = qfs_records_new();
  for (guint i = 0; i < records->len; i++) {
    const QfsRecord *record = g_ptr_array_index(records, i);
    gsize len;
    const char *name;
    qfs_key_split(record->key, &len, &name);
    if (!qfs_record_exists(record) || len == 0 || record->key[0] == '/' ||
        (len == last_len && memcmp(record->key, last, len) == 0))
      continue;
    QfsRecord *child = qfs_record_new(record->key);
    child->kind = record->kind;
    child->attr = record->attr;
    g_ptr_array_add(reply->records, child);
    last = record->key;
    last_len = len;
  }
}

/* Adds to the reply the large files without holes, so that the scrub can check that all their
 * chunks exist. To avoid duplicates, only the lowest-numbered replica of a file reports it. */
static void add_large_files(QfsMessage *reply, const QfsMessage *request, guint number,
                            const GPtrArray *records) {
  for (guint i = 0; i < records->len; i++) {
    QfsRecord *record = records->pdata[i];
    if (!qfs_record_needs_all_chunks(record))
      continue;
    const QfsNodeSet replicas = qfs_placement_replica_set(
        qfs_key_hash(record->key), request->digest.in_sync, request->digest.replicas);
    if ((replicas & -replicas) == QFS_NODE_BIT(number))
      g_ptr_array_add(reply->records, qfs_record_ref(record));
  }
}

gboolean qfs_digest_records(QfsReplica *replica, guint number, const QfsMessage *request,
                            QfsMessage *reply, GError **error) {
  g_autoptr(GPtrArray) records = qfs_records_new();
  begin_reply(reply);
  if (!replica->ops->record_walk(replica, request->key, request->digest.until,
                                 request->digest.with_data, request->digest.limit, records,
                                 reply->bad_rows, &reply->digest.until, &reply->digest.has_more,
                                 error))
    return FALSE;
  reply->digest.n_examined = records->len + reply->bad_rows->len;
  if (request->digest.replica_set == 0) {
    add_children(reply, records);
    add_large_files(reply, request, number, records);
  }
  for (guint i = 0; i < records->len; i++) {
    const QfsRecord *record = g_ptr_array_index(records, i);
    if (qfs_record_is_lost(record))
      g_ptr_array_add(reply->bad_rows, qfs_bad_row_copy(&(QfsBadRow){.key = record->key}));
    if (record->seq > request->digest.up_to_seq)
      continue;
    QfsDigest *one = g_new0(QfsDigest, 1);
    one->key = g_strdup(record->key);
    add_row(reply, request, number, qfs_key_hash(record->key), qfs_record_version_digest(record),
            one);
  }
  return TRUE;
}

gboolean qfs_chunk_same_group(const QfsChunk *a, const QfsChunk *b) {
  return qfs_object_equal(a->object, b->object) && a->index == b->index;
}

gboolean qfs_chunk_is_read_by(const QfsChunk *row, const QfsRecord *version, gboolean *is_covered) {
  if (*is_covered || !qfs_record_owns(version, row->version))
    return FALSE;
  *is_covered = !row->is_patch;
  return TRUE;
}

guint qfs_chunks_whole_groups(GPtrArray *rows, gboolean more) {
  guint n = rows->len;
  if (!more || n == 0)
    return n;
  const QfsChunk *last = rows->pdata[n - 1];
  while (n > 0 && qfs_chunk_same_group(rows->pdata[n - 1], last))
    n--;
  return n;
}

/* Returns a hash of the row's identifier. The data need not be hashed, because a chunk row never
 * changes and its checksum already proves that the data matches the identifier. */
static guint64 name_digest(const QfsChunk *chunk) {
  const guint64 words[] = {chunk->object.placement, chunk->object.unique, chunk->index,
                           chunk->version};
  return qfs_digest(words, sizeof words);
}

gboolean qfs_digest_chunks(QfsReplica *replica, guint number, const QfsMessage *request,
                           QfsMessage *reply, GError **error) {
  const QfsChunk *from = g_ptr_array_index(request->chunks, 0);
  const QfsChunk *until = request->chunks->len > 1 ? g_ptr_array_index(request->chunks, 1) : NULL;
  const QfsChunk *after = qfs_object_is_none(from->object) ? NULL : from;
  g_autoptr(GPtrArray) rows = qfs_chunks_new();
  guint n = 0;
  begin_reply(reply);
  /* One chunk may have more rows than the limit, so double the limit until all rows of a chunk
   * fit. */
  for (guint limit = request->digest.limit; n == 0; limit *= 2) {
    g_ptr_array_set_size(rows, 0);
    g_ptr_array_set_size(reply->bad_rows, 0);
    if (!replica->ops->chunk_walk(replica, after, until, FALSE, limit, rows, reply->bad_rows,
                                  &reply->digest.has_more, error))
      return FALSE;
    n = qfs_chunks_whole_groups(rows, reply->digest.has_more);
    if (!reply->digest.has_more)
      break;
  }
  reply->digest.n_examined = n + reply->bad_rows->len;
  for (guint i = 0; i < n; i++) {
    const QfsChunk *chunk = g_ptr_array_index(rows, i);
    if (request->digest.replica_set == 0 && chunk->seq > request->digest.up_to_seq)
      continue;
    QfsDigest *one = g_new0(QfsDigest, 1);
    one->chunk = *chunk;
    add_row(reply, request, number, chunk->object.placement, name_digest(chunk), one);
  }
  reply->chunks = qfs_chunks_new();
  if (reply->digest.has_more) {
    QfsChunk *end = qfs_chunk_copy(g_ptr_array_index(rows, n - 1));
    end->version = G_MAXUINT64;
    g_ptr_array_add(reply->chunks, end);
  }
  return TRUE;
}
