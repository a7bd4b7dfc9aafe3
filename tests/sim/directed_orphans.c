/* directed_orphans.c - tests that a lost directory is created again for its surviving files, and
 * that a deleted directory is not (lost_directories.c). */
#include "harness.h"

static gboolean is_compared(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_scrubs(harness->coordinator) > 0;
}

static void lose_three(Harness *harness) {
  harness_wait_idle(harness, qfs_set_all(5));
  harness_kill(harness);
  harness->unavailable = NODES(1, 2, 3);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(1, 2, 3));
  harness_wait_idle(harness, qfs_set_all(5));
  harness_run_until(harness, is_compared, NULL);
  harness_wait_idle(harness, qfs_set_all(5));
}

static char *below(Harness *harness, const char *dir, const char *name, QfsNodeSet owners) {
  g_autofree char *prefix = harness_child_key(dir, name);
  return harness_key(harness, prefix, owners);
}

/* Returns TRUE if the directory that was originally created at the key `dir` is now in
 * lost+found. */
static gboolean is_found(Harness *harness, const char *dir) {
  const guint64 place = harness_number_at(harness, "lost+found");
  g_autofree char *name = qfs_dir_text(harness_number(dir)),
                  *key = place != 0 ? qfs_key_in(place, name) : NULL;
  return place != 0 && harness_number_at(harness, key) == harness_number(dir);
}

static void test_lost_directory_reappears_in_lost_and_found(void) {
  /* Two nested directories existed only on evicted nodes, but a file in the inner one has
   * survived. The inner directory must reappear in lost+found. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *outer = harness_key(harness, "outer", NODES(1, 2, 3)),
                  *inner = below(harness, outer, "inner", NODES(1, 2, 3));
  g_autofree char *file = below(harness, inner, "file", NODES(3, 4, 5)),
                  *sibling = below(harness, inner, "beside", NODES(3, 4, 5));
  g_assert_cmpint(harness_mkdir(harness, outer), ==, QFS_OK);
  g_assert_cmpint(harness_mkdir(harness, inner), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  lose_three(harness);
  harness_assert_value(harness, file, "value");
  g_assert_cmpint(harness_put(harness, sibling, "value"), ==, QFS_OK);
  g_assert_true(is_found(harness, inner));
  g_assert_false(is_found(harness, outer)); /* No surviving entry refers to the outer directory. */
  harness_free(harness);
}

static void test_deleted_directory_is_not_recreated(void) {
  /* A file and then its directory are deleted before the directory's replicas are lost. The
   * directory must not reappear in lost+found. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *dir = harness_key(harness, "dir", NODES(1, 2, 3)),
                  *file = below(harness, dir, "file", NODES(3, 4, 5));
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_rmdir(harness, dir), ==, QFS_OK);
  lose_three(harness);
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  g_assert_false(is_found(harness, dir));
  harness_free(harness);
}

static QfsRequest *make_for_children(const char *dir) {
  QfsRequest *request = harness_mkdir_request(dir);
  request->flags = QFS_CREATE_NOT_EMPTY;
  return request;
}

/* While the request `change` is removing a directory, asks the store to create that directory
 * again for its surviving files. That second request must fail. */
static void make_during(Harness *harness, const char *dir, QfsRequest *change) {
  QfsRequest *make = make_for_children(dir);
  harness_submit(harness, change);
  harness_run(harness, 100);
  g_assert_false(harness_is_answered(change));
  harness_submit(harness, make);
  while (!harness_is_answered(make) || !harness_is_answered(change))
    harness_run(harness, 1000);
  g_assert_cmpint(change->status, ==, QFS_OK);
  g_assert_cmpint(make->status, ==, QFS_NOT_FOUND);
  qfs_request_free(change);
  qfs_request_free(make);
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
}

static void test_directory_is_not_recreated_during_rmdir(void) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  g_autofree char *file = harness_child_key("dir", "file");
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, file), ==, QFS_OK);
  make_during(harness, "dir", harness_rmdir_request("dir"));
  harness_free(harness);
}

/* A large value is renamed to a key on the last nodes, while its chunks stay on the first nodes.
 * Only the last `left` nodes survive. The store must recover and drop the value whose chunks are
 * lost. */
static void check_renamed_value(guint nodes, guint replicas, guint left) {
  Harness *harness = harness_new(nodes, replicas);
  const QfsNodeSet all = qfs_set_all(nodes), lost = qfs_set_all(nodes - left),
                   last = all & ~qfs_set_all(nodes - replicas);
  g_autofree char *from = harness_key(harness, "from", qfs_set_all(replicas)),
                  *to = harness_key(harness, "to", last),
                  *kept = harness_key(harness, "kept", last),
                  *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, kept, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_wait_idle(harness, all);
  harness_kill(harness);
  harness->unavailable = lost;
  g_assert_false(harness_start(harness));
  harness_replace(harness, lost);
  harness_wait_idle(harness, all);
  harness_assert_value(harness, to, NULL);
  harness_assert_value(harness, kept, value);
  g_assert_cmpint(harness_put(harness, to, "new"), ==, QFS_OK);
  harness_free(harness);
}

static void test_value_with_lost_chunks_is_dropped(void) {
  for (guint nodes = 3; nodes <= 7; nodes++)
    for (guint replicas = 1; replicas < nodes; replicas++)
      for (guint left = 1; left <= MIN(nodes - replicas, nodes / 2); left++)
        check_renamed_value(nodes, replicas, left);
}

void directed_orphans_add(void) {
  harness_add("/orphans/value-with-lost-chunks-is-dropped", test_value_with_lost_chunks_is_dropped);
  harness_add("/orphans/lost-directory-reappears-in-lost-and-found",
              test_lost_directory_reappears_in_lost_and_found);
  harness_add("/orphans/deleted-directory-is-not-recreated",
              test_deleted_directory_is_not_recreated);
  harness_add("/orphans/directory-is-not-recreated-during-rmdir",
              test_directory_is_not_recreated_during_rmdir);
}
