/* Tests requests that carry a permission callback. The tests check the arguments that the
 * callback receives, and that a denied request changes nothing. */
#include "engine_fixture.h"

/* The arguments of the latest call of the permission callback, and the status that it returns. */
static struct {
  /* The arguments as text: the directory names, then "=", then the file's value and link count,
   * or "-" if there is no file. */
  GString *said;
  QfsStatus answer;
} asked;

static const char *name_in(const char *key) {
  gsize len;
  const char *name;
  qfs_key_split(key, &len, &name);
  return name;
}

static QfsStatus may(const GPtrArray *above, const QfsRecord *file, const QfsRequest *request) {
  g_string_truncate(asked.said, 0);
  for (guint i = 0; i < above->len; i++)
    g_string_append_printf(asked.said, "/%s ", name_in(((const QfsRecord *)above->pdata[i])->key));
  if (file == NULL)
    g_string_append(asked.said, "= -");
  else
    g_string_append_printf(asked.said, "= %.*s %u", (int)file->attr.size,
                           (const char *)g_bytes_get_data(file->tail, NULL),
                           MAX(1, file->attr.nlink));
  return asked.answer;
}

static void set_up_asking(Fixture *f, gconstpointer data) {
  set_up(f, NULL);
  asked.said = g_string_new(NULL);
  asked.answer = QFS_OK;
  QfsRequest *root = qfs_request_new(QFS_REQUEST_CREATE, "", NULL, NULL);
  root->create.kind = QFS_KIND_DIRECTORY;
  root->create.file.attr.mode = S_IFDIR | 0755;
  g_assert_cmpint(run_request(f, root), ==, QFS_OK);
  qfs_request_free(root);
  g_assert_cmpint(put(f, "a/b/k", "old"), ==, QFS_OK);
}

static void tear_down_asking(Fixture *f, gconstpointer data) {
  g_string_free(asked.said, TRUE);
  tear_down(f, data);
}

static QfsStatus change(Fixture *f, QfsRequestType type, const char *path, guint flags) {
  g_autofree char *key = key_of(f, path);
  g_string_assign(asked.said, "nothing");
  QfsRequest *request = qfs_request_new(type, key, NULL, NULL);
  request->change.may = may;
  if (type == QFS_REQUEST_WRITE)
    request->flags.write = flags;
  else
    request->flags.remove = flags;
  if (type == QFS_REQUEST_WRITE) {
    request->write.file.attr.mode = S_IFREG | 0644;
    request->write.data = g_bytes_new("new", 3);
  }
  const QfsStatus status = run_request(f, request);
  qfs_request_free(request);
  return status;
}

static QfsStatus write_new(Fixture *f, const char *key) {
  return change(f, QFS_REQUEST_WRITE, key, QFS_WRITE_REPLACE | QFS_WRITE_CREATE);
}

static QfsStatus delete_key(Fixture *f, const char *key) {
  return change(f, QFS_REQUEST_REMOVE, key, QFS_REMOVE_ANY);
}

static void assert_value(Fixture *f, const char *key, const char *value) {
  g_autofree char *found = get(f, key, NULL);
  g_assert_cmpstr(found, ==, value);
}

static void test_receives_ancestors_and_current_record(Fixture *f, gconstpointer data) {
  /* The permission callback receives every ancestor directory of the key, from the parent up to
   * the root, and the key's current record. */
  g_assert_cmpint(write_new(f, "a/b/k"), ==, QFS_OK);
  g_assert_cmpstr(asked.said->str, ==, "/b /a / = old 1");
  assert_value(f, "a/b/k", "new");
  g_assert_cmpint(write_new(f, "top"), ==, QFS_OK);
  g_assert_cmpstr(asked.said->str, ==, "/ = -");
  g_assert_cmpint(delete_key(f, "a/b/k"), ==, QFS_OK);
  g_assert_cmpstr(asked.said->str, ==, "/b /a / = new 1");
  assert_value(f, "a/b/k", NULL);
  g_assert_cmpint(delete_key(f, "a/b/k"), ==, QFS_OK);
  g_assert_cmpstr(asked.said->str, ==, "/b /a / = -");
}

static void test_denied_request_changes_nothing(Fixture *f, gconstpointer data) {
  /* A denied request changes nothing and leaves no state behind that would block the removal of
   * the directory. */
  asked.answer = QFS_DENIED;
  g_assert_cmpint(write_new(f, "a/b/k"), ==, QFS_DENIED);
  g_assert_cmpint(delete_key(f, "a/b/k"), ==, QFS_DENIED);
  assert_value(f, "a/b/k", "old");
  g_assert_cmpint(write_new(f, "a/b/other"), ==, QFS_DENIED);
  g_assert_cmpint(delete_key(f, "a/b/other"), ==, QFS_DENIED);
  assert_value(f, "a/b/other", NULL);
  asked.answer = QFS_OK;
  g_assert_cmpint(delete_key(f, "a/b/k"), ==, QFS_OK);
  g_assert_cmpint(change(f, QFS_REQUEST_REMOVE, "a/b", QFS_REMOVE_DIRECTORY), ==, QFS_OK);
}

static void test_check_only_request_changes_nothing(Fixture *f, gconstpointer data) {
  g_assert_cmpint(change(f, QFS_REQUEST_WRITE, "a/b/k", QFS_WRITE_CHECK_ONLY), ==, QFS_OK);
  g_assert_cmpint(change(f, QFS_REQUEST_WRITE, "a/b/other", QFS_WRITE_CHECK_ONLY), ==, QFS_OK);
  g_assert_cmpstr(asked.said->str, ==, "/b /a / = -");
  assert_value(f, "a/b/k", "old");
  assert_value(f, "a/b/other", NULL);
  asked.answer = QFS_DENIED;
  g_assert_cmpint(change(f, QFS_REQUEST_WRITE, "a/b/k", QFS_WRITE_CHECK_ONLY), ==, QFS_DENIED);
}

static void test_is_skipped_if_the_parent_is_missing(Fixture *f, gconstpointer data) {
  /* The permission callback is not called if the key's parent directory does not exist. */
  g_assert_cmpint(write_new(f, "#999/k"), ==, QFS_NOT_FOUND);
  g_assert_cmpint(delete_key(f, "#999/k"), ==, QFS_NOT_FOUND);
  g_assert_cmpstr(asked.said->str, ==, "nothing");
}

static void test_receives_the_target_of_a_hard_link(Fixture *f, gconstpointer data) {
  /* For a file with hard links, the permission callback receives the shared file and the
   * ancestors of the name that the request used. */
  g_autofree char *key = key_of(f, "a/b/k");
  QfsRequest *link = qfs_request_new(QFS_REQUEST_LINK, key, NULL, NULL);
  link->link.key2 = key_of(f, "a/name");
  g_assert_cmpint(run_request(f, link), ==, QFS_OK);
  qfs_request_free(link);
  g_assert_cmpint(write_new(f, "a/name"), ==, QFS_OK);
  g_assert_cmpstr(asked.said->str, ==, "/a / = old 2");
  assert_value(f, "a/b/k", "new");
  asked.answer = QFS_DENIED;
  g_assert_cmpint(delete_key(f, "a/b/k"), ==, QFS_DENIED);
  g_assert_cmpstr(asked.said->str, ==, "/b /a / = new 2");
  asked.answer = QFS_OK;
  g_assert_cmpint(delete_key(f, "a/b/k"), ==, QFS_OK);
  assert_value(f, "a/b/k", NULL);
  assert_value(f, "a/name", "new");
}

#define ADD(path, function)                                                                        \
  g_test_add("/cluster/permission-check/" path, Fixture, NULL, set_up_asking, function,            \
             tear_down_asking)

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  ADD("receives-ancestors-and-current-record", test_receives_ancestors_and_current_record);
  ADD("denied-request-changes-nothing", test_denied_request_changes_nothing);
  ADD("check-only-request-changes-nothing", test_check_only_request_changes_nothing);
  ADD("is-skipped-if-the-parent-is-missing", test_is_skipped_if_the_parent_is_missing);
  ADD("receives-the-target-of-a-hard-link", test_receives_the_target_of_a_hard_link);
  return g_test_run();
}
