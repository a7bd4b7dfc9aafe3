/* Tests the view of one replica as a file tree (storage/replica_tree.h). Listings must contain
 * exactly the live keys in name order for any page size, and values must read back as written. */
#include "storage/replica_tree.h"

#include "tests/unit/storage/replica_fixture.h"

#include <sys/stat.h>

static QfsRecord *directory_of(const char *key, guint64 timestamp) {
  QfsRecord *record = qfs_record_new(key);
  record->timestamp = timestamp;
  record->kind = QFS_KIND_DIRECTORY;
  record->attr.mode = S_IFDIR | 0700;
  record->attr.btime_ns = 5;
  return record;
}

static void store(Fixture *fixture, QfsRecord *record) {
  begin(fixture->replica);
  apply(fixture->replica, record, TRUE);
  commit(fixture->replica);
  qfs_record_unref(record);
}

/* Lists `dir` in pages of `limit` entries. Returns the names separated by spaces, with a '/'
 * after each directory. */
static char *listed(QfsReplica *reader, const char *dir, guint limit) {
  GString *text = g_string_new(NULL);
  g_autofree char *after = NULL;
  gboolean more = TRUE;
  while (more) {
    g_autoptr(GError) error = NULL;
    g_autoptr(GPtrArray) page = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
    g_assert_true(qfs_replica_tree_list(reader, dir, after, limit, page, &more, &error));
    g_assert_no_error(error);
    g_assert_cmpuint(page->len, <=, limit);
    g_assert_true(!more || page->len == limit);
    for (guint i = 0; i < page->len; i++) {
      const QfsRecord *record = page->pdata[i];
      const char *slash = strrchr(record->key, '/');
      g_free(after);
      after = g_strdup(slash != NULL ? slash + 1 : record->key);
      g_string_append_printf(text, "%s%s%s", text->len > 0 ? " " : "", after,
                             record->kind == QFS_KIND_DIRECTORY ? "/" : "");
    }
  }
  return g_string_free(text, FALSE);
}

static void lists(QfsReplica *reader, const char *dir, const char *expected) {
  for (guint limit = 1; limit < 6; limit++) {
    g_autofree char *text = listed(reader, dir, limit);
    g_assert_cmpstr(text, ==, expected);
  }
}

static void test_lists_live_keys(Fixture *fixture, gconstpointer data) {
  store(fixture, directory_of("b", 1));
  store(fixture, value_of("a-b", 1, 2, "2"));
  store(fixture, qfs_record_new_tombstone("c", 2));
  store(fixture, value_of("a", 1, 3, "3"));
  store(fixture, value_of("12/k", 1, 5, "5"));
  store(fixture, value_of("12/a", 1, 5, "5"));
  store(fixture, qfs_record_new_tombstone("13/x", 2));
  store(fixture, value_of("/orphan/1", 1, 7, "7"));
  for (guint i = 0; i < 1500; i++) { /* Create more tombstones than fit in one page of a listing. */
    g_autofree char *key = g_strdup_printf("14/%04u", i);
    store(fixture, i == 1400 ? value_of(key, 1, 8, "8") : qfs_record_new_tombstone(key, 2));
  }
  QfsReplica *reader = fixture_reader(fixture);
  lists(reader, "", "a a-b b/");
  lists(reader, "12", "a k");
  lists(reader, "13", "");
  lists(reader, "14", "1400");
  qfs_replica_close(reader);
}

static void finds(QfsReplica *reader, const char *key, int kind) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsRecord) record = NULL;
  g_assert_true(qfs_replica_tree_lookup(reader, key, &record, &error));
  g_assert_no_error(error);
  g_assert_cmpint(record != NULL ? (int)record->kind : -1, ==, kind);
}

static void test_lookup_finds_every_listed_key(Fixture *fixture, gconstpointer data) {
  store(fixture, value_of("12/x", 1, 1, "1"));
  store(fixture, qfs_record_new_tombstone("12/u", 2));
  store(fixture, directory_of("dir", 1));
  QfsReplica *reader = fixture_reader(fixture);
  finds(reader, "12/x", QFS_KIND_VALUE);
  finds(reader, "12/u", -1);
  finds(reader, "12", -1);
  finds(reader, "dir", QFS_KIND_DIRECTORY);
  finds(reader, "di", -1);
  qfs_replica_close(reader);
}

/* ---- values ---- */

static void reads(QfsReplica *reader, const QfsRecord *record, guint64 offset, gsize length,
                  QfsTreeBytes where, const char *bytes, gsize len) {
  g_autoptr(GError) error = NULL;
  g_autoptr(GBytes) data = NULL;
  QfsTreeBytes got;
  g_assert_true(qfs_replica_tree_read(reader, record, offset, length, &got, &data, &error));
  g_assert_no_error(error);
  g_assert_cmpint(got, ==, where);
  if (where == QFS_TREE_HERE)
    g_assert_cmpmem(g_bytes_get_data(data, NULL), g_bytes_get_size(data), bytes, len);
  else
    g_assert_null(data);
}

static QfsRecord *chunked(const char *key, const char *object_of, guint64 number) {
  QfsRecord *record = value_of(key, number, 1, "tail");
  record->object = (QfsObjectId){qfs_key_hash(object_of), 7};
  record->tail_offset = 2 * QFS_CHUNK_SIZE;
  /* The size exceeds the stored tail by two bytes, which must read as zeros. */
  record->attr.size = record->tail_offset + 6;
  g_bytes_unref(record->spans);
  record->spans = qfs_spans_new(number, number);
  return record;
}

static void store_chunk(Fixture *fixture, QfsObjectId object, guint64 index, guint64 version,
                        const char *text) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsChunk) chunk = g_new0(QfsChunk, 1);
  *chunk = (QfsChunk){object, index, version, 1, .data = g_bytes_new(text, strlen(text))};
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->chunk_put(fixture->replica, chunk, &error));
  g_assert_no_error(error);
  commit(fixture->replica);
}

static void test_reads_values_and_locates_their_chunks(Fixture *fixture, gconstpointer data) {
  guint64 number = (G_GUINT64_CONSTANT(1) << 63) + 5;
  g_autoptr(QfsRecord) small = value_of("s", 1, 1, "hello"), own = chunked("k", "k", number);
  g_autoptr(QfsRecord) moved = chunked("new", "k", number);
  QfsReplica *reader = fixture_reader(fixture);
  reads(reader, small, 1, 3, QFS_TREE_HERE, "ell", 3);
  reads(reader, small, 4, 100, QFS_TREE_HERE, "o", 1);
  reads(reader, small, 5, 100, QFS_TREE_HERE, "", 0);
  reads(reader, small, 500, 100, QFS_TREE_HERE, "", 0);
  /* A missing chunk of a file that was never renamed is taken to be a hole. */
  reads(reader, own, 10, 3, QFS_TREE_HERE, "\0\0\0", 3);
  reads(reader, moved, 10, 3, QFS_TREE_ELSEWHERE, NULL, 0);
  store_chunk(fixture, own->object, 1, number, "chunk");
  qfs_replica_close(reader);
  reader = fixture_reader(fixture);
  reads(reader, moved, QFS_CHUNK_SIZE - 1, 7, QFS_TREE_HERE, "\0chunk\0", 7);
  reads(reader, moved, 10, 3, QFS_TREE_HERE, "\0\0\0", 3);
  reads(reader, own, 2 * QFS_CHUNK_SIZE - 1, 100, QFS_TREE_HERE, "\0tail\0\0", 7);
  g_autoptr(QfsRecord) older = chunked("k", "k", number - 1);
  reads(reader, older, QFS_CHUNK_SIZE, 3, QFS_TREE_CHANGED, NULL, 0);
  qfs_replica_close(reader);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
#define ADD(path, function)                                                                        \
  g_test_add(path, Fixture, NULL, fixture_set_up, function, fixture_tear_down)
  ADD("/storage/tree/lists-live-keys", test_lists_live_keys);
  ADD("/storage/tree/lookup-finds-every-listed-key", test_lookup_finds_every_listed_key);
  ADD("/storage/tree/reads-values-and-locates-their-chunks",
      test_reads_values_and_locates_their_chunks);
  return g_test_run();
}
