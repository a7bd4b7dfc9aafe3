/* test_chunk_survey.c - tests the direct reads that work from the listing of a value's rows. */
#include "tests/unit/storage/replica_fixture.h"

#include "cluster/embedded/protocol/env.h"

#define REMOVED 200
#define END (REMOVED + 10)

static const QfsObjectId object = {7, 1};
static const QfsReplicaOps *real_ops;
static guint chunks_read;

static gboolean counted_get(QfsReplica *replica, QfsObjectId id, guint64 index, guint64 max_version,
                            QfsChunk **out_chunk, gboolean *out_newer, GError **error) {
  chunks_read++;
  return real_ops->chunk_get(replica, id, index, max_version, out_chunk, out_newer, error);
}

/* Runs a read of the version with the writes 1 to `newest`, and sets chunks_read. */
static QfsRead *run(QfsReplica *replica, QfsReadKind kind, guint64 index, guint64 newest) {
  QfsRead *read = qfs_read_new(kind, 1);
  read->object = object;
  read->index = index;
  read->end = END;
  read->spans = qfs_spans_new(1, newest);
  real_ops = replica->ops;
  QfsReplicaOps ops = *real_ops;
  ops.chunk_get = counted_get;
  replica->ops = &ops;
  chunks_read = 0;
  g_assert_true(qfs_read_run(read, replica));
  replica->ops = real_ops;
  return read;
}

static void put_row(QfsReplica *replica, QfsChunk row) {
  row.object = object;
  row.seq = 1;
  begin(replica);
  g_assert_true(replica->ops->chunk_put(replica, &row, NULL));
  commit(replica);
}

static void seek_does_not_read_removed_chunks(Fixture *fixture, gconstpointer data) {
  for (guint i = 0; i < REMOVED; i++) {
    if (i % 2 == 1)
      put_chunk(fixture->replica, object, i, 1, 1, "kept for a snapshot");
    put_chunk(fixture->replica, object, i, 2, 2, "");
  }
  put_chunk(fixture->replica, object, REMOVED, 1, 1, "data");
  g_autoptr(QfsRead) now = run(fixture->replica, QFS_READ_SEEK, 0, 2);
  g_assert_true(now->found);
  g_assert_cmpuint(now->index, ==, REMOVED);
  g_assert_cmpuint(chunks_read, ==, 1);
  g_autoptr(QfsRead) before = run(fixture->replica, QFS_READ_SEEK, 0, 1);
  g_assert_true(before->found && before->newer);
  g_assert_cmpuint(before->index, ==, 1);
}

static void replica_skips_only_chunks_without_data(Fixture *fixture, gconstpointer data) {
  QfsReplica *replica = fixture->replica;
  for (guint i = 0; i < 10; i++)
    put_chunk(replica, object, i, i == 7 ? 3 : 2, 2, "");
  put_chunk(replica, object, 4, 1, 1, "hidden");
  put_chunk(replica, (QfsObjectId){7, 2}, 20, 1, 1, "other");
  const guint64 steps[][2] = {{0, 4}, {4, 4}, {5, 7}, {8, G_MAXINT64}};
  for (guint i = 0; i < G_N_ELEMENTS(steps); i++) {
    guint64 index = steps[i][0];
    g_assert_true(replica->ops->chunk_skip_empty(replica, object, 2, &index, NULL));
    g_assert_cmpuint(index, ==, steps[i][1]);
  }
}

static void seek_stops_at_a_placeholder(Fixture *fixture, gconstpointer data) {
  put_chunk(fixture->replica, object, 0, 1, 1, "");
  put_row(fixture->replica, (QfsChunk){.index = 1, .version = 1});
  g_autoptr(QfsRead) read = run(fixture->replica, QFS_READ_SEEK, 0, 1);
  g_assert_cmpint(read->status, ==, QFS_IO);
  g_assert_cmpuint(read->index, ==, 1);
}

static void patches_need_a_whole_row(Fixture *fixture, gconstpointer data) {
  g_autoptr(GBytes) byte = g_bytes_new_static("p", 1);
  for (guint version = 1; version <= 9; version++)
    for (guint index = 0; index <= 1; index++)
      put_row(fixture->replica, (QfsChunk){.index = index,
                                           .version = version,
                                           .is_patch = index == 1 || version != 3,
                                           .data = byte});
  g_autoptr(QfsRead) count = run(fixture->replica, QFS_READ_PATCHES, 0, 8);
  g_assert_cmpuint(count->n_patches, ==, 5);
  g_autoptr(QfsRead) gap = run(fixture->replica, QFS_READ_GAP, 0, 8);
  g_assert_true(gap->found);
  g_assert_cmpuint(gap->index, ==, 1);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  ADD("/chunk-survey/seek-does-not-read-removed-chunks", seek_does_not_read_removed_chunks);
  ADD("/chunk-survey/replica-skips-only-chunks-without-data",
      replica_skips_only_chunks_without_data);
  ADD("/chunk-survey/seek-stops-at-a-placeholder", seek_stops_at_a_placeholder);
  ADD("/chunk-survey/patches-need-a-whole-row", patches_need_a_whole_row);
  return g_test_run();
}
