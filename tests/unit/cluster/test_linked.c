/* Tests hard links through the public interface of the embedded engine. */
#include "engine_fixture.h"

#include "storage/replica.h"

static QfsStatus run(Fixture *f, QfsRequest *request, QfsRecord **out_record) {
  const QfsStatus status = run_request(f, request);
  if (out_record != NULL)
    *out_record = request->record != NULL ? qfs_record_ref(request->record) : NULL;
  qfs_request_free(request);
  return status;
}

static QfsStatus link_to(Fixture *f, const char *path, const char *name, QfsRecord **out_file) {
  g_autofree char *key = key_of(f, path);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LINK, key, NULL, NULL);
  request->link.key2 = key_of(f, name);
  return run(f, request, out_file);
}

static QfsStatus rename_to(Fixture *f, const char *path, const char *name, guint flags,
                           const char *keep) {
  g_autofree char *key = key_of(f, path);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_RENAME, key, NULL, NULL);
  request->rename.key2 = key_of(f, name);
  request->flags.rename = flags;
  request->rename.removal.keep = g_strdup(keep);
  return run(f, request, NULL);
}

static QfsStatus unlink_name(Fixture *f, const char *path, const char *keep,
                             QfsRecord **out_record) {
  g_autofree char *key = key_of(f, path);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = QFS_REMOVE_MUST_EXIST | QFS_REMOVE_NON_DIRECTORY;
  request->remove.removal.keep = g_strdup(keep);
  return run(f, request, out_record);
}

static QfsRecord *record_of(Fixture *f, const char *path) {
  g_autofree char *key = key_of(f, path);
  QfsRecord *record = NULL;
  QfsStatus status = run(f, qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL), &record);
  g_assert_cmpint(status, ==, qfs_record_exists(record) ? QFS_OK : QFS_NOT_FOUND);
  if (status != QFS_OK)
    g_clear_pointer(&record, qfs_record_unref);
  return record;
}

/* Asserts that `key` has `value` and the link count `nlink`. A count of 0 means a file that has
 * never been linked, and a NULL value means that the key does not exist. */
static void assert_is(Fixture *f, const char *key, const char *value, guint nlink) {
  g_autofree char *found = get(f, key, NULL);
  g_assert_cmpstr(found, ==, value);
  g_autoptr(QfsRecord) record = record_of(f, key);
  g_assert_cmpuint(record != NULL ? record->attr.nlink : 0, ==, nlink);
}

static void assert_count(Fixture *f, const char *dir, guint n) {
  g_assert_cmpuint(count_entries(f, dir), ==, n);
}

static void test_links_share_value_and_attributes(Fixture *f, gconstpointer data) {
  /* All hard links of a file share its value and attributes, whichever link is used to change
   * it. Removing the last link removes the file. */
  g_autoptr(QfsRecord) file = NULL;
  g_assert_cmpint(put(f, "a", "one"), ==, QFS_OK);
  g_autoptr(QfsRecord) before = record_of(f, "a");
  g_assert_cmpint(link_to(f, "a", "b", &file), ==, QFS_OK);
  g_assert_true(g_str_has_prefix(file->key, QFS_LINK_DIR "/"));
  g_assert_cmpint(file->attr.btime_ns, ==, before->attr.btime_ns);
  g_assert_cmpint(file->attr.mtime_ns, ==, before->attr.mtime_ns);
  g_assert_cmpint(file->attr.ctime_ns, >, before->attr.ctime_ns);
  g_assert_cmpint(link_to(f, "b", "c", NULL), ==, QFS_OK);
  g_assert_cmpint(link_to(f, file->key, "d", NULL), ==, QFS_OK);
  assert_is(f, "a", "one", 4);
  g_assert_cmpint(put(f, "c", "two"), ==, QFS_OK);
  for (const char *name = "abcd"; *name != '\0'; name++) {
    const char key[] = {*name, '\0'};
    assert_is(f, key, "two", 4);
  }
  assert_is(f, file->key, "two", 4);
  g_assert_cmpint(unlink_name(f, "a", NULL, NULL), ==, QFS_OK);
  g_assert_cmpint(unlink_name(f, "d", "/orphan/1", NULL), ==, QFS_OK);
  assert_is(f, "a", NULL, 0);
  assert_is(f, "b", "two", 2);
  assert_count(f, "/orphan", 0);
  close_engine(f);
  open_engine(f);
  assert_is(f, "c", "two", 2);
  g_assert_cmpint(unlink_name(f, "b", NULL, NULL), ==, QFS_OK);
  assert_is(f, "c", "two", 1);
  g_assert_cmpint(unlink_name(f, "c", NULL, NULL), ==, QFS_OK);
  assert_count(f, QFS_LINK_DIR, 0);
  assert_count(f, "", 0);
}

static void test_refused_requests_change_nothing(Fixture *f, gconstpointer data) {
  /* A link or rename with an invalid source or destination is refused and changes nothing. */
  g_assert_cmpint(put(f, "d/a", "one"), ==, QFS_OK);
  g_assert_cmpint(put(f, "b", "two"), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "d", "e", NULL), ==, QFS_IS_DIRECTORY);
  g_assert_cmpint(link_to(f, "d/a", "b", NULL), ==, QFS_EXISTS);
  g_assert_cmpint(link_to(f, "d/a", "d/a", NULL), ==, QFS_EXISTS);
  g_assert_cmpint(link_to(f, "none", "e", NULL), ==, QFS_NOT_FOUND);
  g_assert_cmpint(link_to(f, "d/a", "#999/e", NULL), ==, QFS_NOT_FOUND);
  assert_is(f, "d/a", "one", 0);
  assert_count(f, QFS_LINK_DIR, 0);
  g_assert_cmpint(link_to(f, "d/a", "e", NULL), ==, QFS_OK);
  g_assert_cmpint(rename_to(f, "e", "d", 0, NULL), ==, QFS_IS_DIRECTORY);
  g_assert_cmpint(rename_to(f, "d", "e", 0, NULL), ==, QFS_NOT_DIRECTORY);
  g_assert_cmpint(rename_to(f, "e", "d/a", QFS_RENAME_NOREPLACE, NULL), ==, QFS_EXISTS);
}

static void test_rename_affects_only_the_name(Fixture *f, gconstpointer data) {
  /* Renaming, replacing or exchanging a hard link affects only the name. A rename between two
   * links to the same file changes nothing. */
  g_assert_cmpint(put(f, "a", "one"), ==, QFS_OK);
  g_assert_cmpint(put(f, "p", "plain"), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "a", "b", NULL), ==, QFS_OK);
  g_assert_cmpint(rename_to(f, "a", "b", 0, NULL), ==, QFS_OK);
  assert_is(f, "a", "one", 2);
  g_assert_cmpint(rename_to(f, "a", "c", 0, NULL), ==, QFS_OK);
  assert_is(f, "a", NULL, 0);
  assert_is(f, "c", "one", 2);
  g_assert_cmpint(rename_to(f, "c", "p", QFS_RENAME_EXCHANGE, NULL), ==, QFS_OK);
  assert_is(f, "c", "plain", 0);
  assert_is(f, "p", "one", 2);
  g_assert_cmpint(rename_to(f, "c", "p", 0, "/orphan/1"), ==, QFS_OK);
  assert_is(f, "p", "plain", 0);
  assert_is(f, "b", "one", 1);
  assert_count(f, "/orphan", 0);
  g_assert_cmpint(rename_to(f, "p", "b", 0, "/orphan/2"), ==, QFS_OK);
  assert_is(f, "b", "plain", 0);
  assert_is(f, "/orphan/2", "one", 0);
  assert_count(f, QFS_LINK_DIR, 0);
  g_assert_cmpint(put(f, "q", "other"), ==, QFS_OK);
  g_assert_cmpint(rename_to(f, "q", "b", 0, "/orphan/3"), ==, QFS_OK);
  assert_is(f, "/orphan/3", "plain", 0);
}

static void test_links_in_a_renamed_directory(Fixture *f, gconstpointer data) {
  /* Hard links inside a directory still refer to the same file after the directory is renamed. */
  g_assert_cmpint(put(f, "d/s/a", "one"), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "d/s/a", "d/b", NULL), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "d/b", "out", NULL), ==, QFS_OK);
  g_assert_cmpint(rename_to(f, "d", "e", 0, NULL), ==, QFS_OK);
  assert_is(f, "e/s/a", "one", 3);
  g_assert_cmpint(put(f, "e/b", "two"), ==, QFS_OK);
  assert_is(f, "out", "two", 3);
  g_assert_cmpint(unlink_name(f, "e/b", NULL, NULL), ==, QFS_OK);
  assert_is(f, "e/s/a", "two", 2);
}

static void test_kept_file_is_readable_after_the_last_unlink(Fixture *f, gconstpointer data) {
  /* A large file loses its last link with a request that sets `keep`. The file must stay
   * readable under that key. */
  g_autofree char *large = g_strnfill(300000, 'x');
  g_autoptr(QfsRecord) kept = NULL;
  g_assert_cmpint(put(f, "a", large), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "a", "b", NULL), ==, QFS_OK);
  g_assert_cmpint(unlink_name(f, "b", "/orphan/1", NULL), ==, QFS_OK);
  g_assert_cmpint(unlink_name(f, "a", "/orphan/2", &kept), ==, QFS_OK);
  g_assert_cmpstr(kept->key, ==, "/orphan/2");
  assert_count(f, "/orphan", 1);
  assert_count(f, QFS_LINK_DIR, 0);
  wait_durable(f, 5);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, kept->key, NULL, NULL);
  request->read.version = qfs_record_ref(kept);
  request->read.length = 300000;
  g_assert_cmpint(run_request(f, request), ==, QFS_OK);
  g_assert_cmpmem(g_bytes_get_data(request->read.data, NULL), g_bytes_get_size(request->read.data),
                  large, 300000);
  qfs_request_free(request);
  g_assert_cmpint(link_to(f, kept->key, "c", NULL), ==, QFS_NOT_FOUND);
}

static QfsStatus delete_at(Fixture *f, const char *key, guint64 timestamp,
                           gboolean *out_superseded) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = QFS_REMOVE_TIMESTAMP;
  request->remove.timestamp = timestamp;
  const QfsStatus status = run_request(f, request);
  *out_superseded = request->change.superseded;
  qfs_request_free(request);
  return status;
}

static QfsStatus put_at(Fixture *f, const char *key, const char *value, guint64 timestamp) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE | QFS_WRITE_TIMESTAMP;
  request->write.data = g_bytes_new(value, strlen(value));
  request->write.timestamp = timestamp;
  return run(f, request, NULL);
}

static void test_explicit_timestamps(Fixture *f, gconstpointer data) {
  /* A delete with an explicit timestamp removes a hard link only if the file has no newer
   * version. The deletion then also supersedes older puts to that name. */
  gboolean superseded;
  g_assert_cmpint(put(f, "a", "one"), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "a", "b", NULL), ==, QFS_OK);
  g_autoptr(QfsRecord) file = record_of(f, "a");
  const guint64 above = file->timestamp + 1000;
  g_assert_cmpint(put_at(f, "b", "two", above), ==, QFS_OK);
  assert_is(f, "a", "two", 2);
  g_assert_cmpint(delete_at(f, "a", above - 1, &superseded), ==, QFS_OK);
  g_assert_true(superseded);
  assert_is(f, "a", "two", 2);
  g_assert_cmpint(delete_at(f, "a", above, &superseded), ==, QFS_OK);
  g_assert_false(superseded);
  assert_is(f, "a", NULL, 0);
  assert_is(f, "b", "two", 1);
  g_assert_cmpint(put_at(f, "a", "old", above - 1), ==, QFS_OK);
  assert_is(f, "a", NULL, 0);
  g_assert_cmpint(put_at(f, "b", "last", G_MAXUINT64), ==, QFS_OK);
  g_assert_cmpint(unlink_name(f, "b", NULL, NULL), ==, QFS_OK);
  assert_count(f, QFS_LINK_DIR, 0);
}

static void test_link_count_can_exceed_255(Fixture *f, gconstpointer data) {
  /* The link count can exceed 255. */
  g_assert_cmpint(put(f, "n0", "one"), ==, QFS_OK);
  guint n = 1;
  for (; n < 300; n++) {
    g_autofree char *name = g_strdup_printf("n%u", n);
    g_assert_cmpint(link_to(f, "n0", name, NULL), ==, QFS_OK);
  }
  assert_is(f, "n17", "one", 300);
}

/* Sets the link count of the file `key` directly in the replicas of the closed store, without
 * creating the links. Returns the number of nodes that store the file. */
static guint claim_names(Fixture *f, const char *key, guint nlink) {
  guint replica_set = 0;
  for (guint node = 1; node <= f->config.nodes; node++) {
    g_autofree char *dir = g_strdup_printf("%s/node-%u", f->config.store, node);
    g_autoptr(GError) error = NULL;
    g_autoptr(QfsReplica) replica = qfs_sqlite_replica_open(dir, node, FALSE, TRUE, &error);
    g_assert_no_error(error);
    g_autoptr(QfsRecord) record = NULL;
    g_assert_true(replica->ops->record_get(replica, key, &record, NULL));
    if (record == NULL)
      continue;
    g_autoptr(QfsRecord) changed = qfs_record_copy(record);
    changed->attr.nlink = nlink;
    QfsApplyResult result;
    g_assert_true(replica->ops->begin(replica, NULL) &&
                  replica->ops->record_apply(replica, changed, TRUE, &result, NULL) &&
                  replica->ops->commit(replica, TRUE, NULL));
    replica_set++;
  }
  return replica_set;
}

static void test_link_count_is_limited_to_65000(Fixture *f, gconstpointer data) {
  /* A file can have exactly QFS_LINKS_MAX hard links. One more is refused without any change,
   * and succeeds after another link is removed. */
  g_autoptr(QfsRecord) file = NULL;
  g_assert_cmpint(put(f, "a", "one"), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "a", "b", &file), ==, QFS_OK);
  wait_durable(f, 5);
  close_engine(f);
  g_assert_cmpuint(claim_names(f, file->key, QFS_LINKS_MAX - 1), ==, 3);
  open_engine(f);
  g_assert_cmpint(link_to(f, "a", "c", NULL), ==, QFS_OK);
  assert_is(f, "c", "one", QFS_LINKS_MAX);
  g_assert_cmpint(link_to(f, "a", "d", NULL), ==, QFS_TOO_MANY_LINKS);
  assert_is(f, "d", NULL, 0);
  assert_is(f, "a", "one", QFS_LINKS_MAX);
  g_assert_cmpint(unlink_name(f, "c", NULL, NULL), ==, QFS_OK);
  g_assert_cmpint(link_to(f, "a", "d", NULL), ==, QFS_OK);
  assert_is(f, "d", "one", QFS_LINKS_MAX);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
#define ADD(path, func)                                                                            \
  g_test_add("/cluster/hard-links/" path, Fixture, NULL, set_up, func, tear_down)
  ADD("links-share-value-and-attributes", test_links_share_value_and_attributes);
  ADD("refused-requests-change-nothing", test_refused_requests_change_nothing);
  ADD("rename-affects-only-the-name", test_rename_affects_only_the_name);
  ADD("links-in-a-renamed-directory", test_links_in_a_renamed_directory);
  ADD("kept-file-is-readable-after-the-last-unlink",
      test_kept_file_is_readable_after_the_last_unlink);
  ADD("explicit-timestamps", test_explicit_timestamps);
  ADD("link-count-can-exceed-255", test_link_count_can_exceed_255);
  ADD("link-count-is-limited-to-65000", test_link_count_is_limited_to_65000);
  return g_test_run();
}
