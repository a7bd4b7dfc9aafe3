/* directed_orphans.c - tests that a lost directory is created again for its surviving files, and
 * that a deleted directory is not (lost_directories.c). */
#include "hand.h"

static gboolean is_compared(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_scrubs(hand->coordinator) > 0;
}

static void lose_three(Hand *hand) {
  hand_wait_idle(hand, qfs_set_all(5));
  hand_kill(hand);
  hand->unavailable = NODES(1, 2, 3);
  g_assert_false(hand_start(hand));
  hand_replace(hand, NODES(1, 2, 3));
  hand_wait_idle(hand, qfs_set_all(5));
  hand_run_until(hand, is_compared, NULL);
  hand_wait_idle(hand, qfs_set_all(5));
}

static char *below(Hand *hand, const char *dir, const char *name, QfsNodeSet owners) {
  g_autofree char *prefix = hand_in(dir, name);
  return hand_key(hand, prefix, owners);
}

/* Returns TRUE if the directory that was originally created at the key `dir` is now in
 * lost+found. */
static gboolean is_found(Hand *hand, const char *dir) {
  const guint64 place = hand_number_at(hand, "lost+found");
  g_autofree char *name = qfs_dir_text(hand_number(dir)),
                  *key = place != 0 ? qfs_key_in(place, name) : NULL;
  return place != 0 && hand_number_at(hand, key) == hand_number(dir);
}

static void test_lost(void) {
  /* Two nested directories existed only on evicted nodes, but a file in the inner one has
   * survived. The inner directory must reappear in lost+found. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *outer = hand_key(hand, "outer", NODES(1, 2, 3)),
                  *inner = below(hand, outer, "inner", NODES(1, 2, 3));
  g_autofree char *file = below(hand, inner, "file", NODES(3, 4, 5)),
                  *sibling = below(hand, inner, "beside", NODES(3, 4, 5));
  g_assert_cmpint(hand_mkdir(hand, outer), ==, QFS_OK);
  g_assert_cmpint(hand_mkdir(hand, inner), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, file, "value"), ==, QFS_OK);
  lose_three(hand);
  hand_assert_value(hand, file, "value");
  g_assert_cmpint(hand_put(hand, sibling, "value"), ==, QFS_OK);
  g_assert_true(is_found(hand, inner));
  g_assert_false(is_found(hand, outer)); /* No surviving entry refers to the outer directory. */
  hand_free(hand);
}

static void test_deleted(void) {
  /* A file and then its directory are deleted before the directory's replicas are lost. The
   * directory must not reappear in lost+found. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *dir = hand_key(hand, "dir", NODES(1, 2, 3)),
                  *file = below(hand, dir, "file", NODES(3, 4, 5));
  g_assert_cmpint(hand_mkdir(hand, dir), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, file, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, file), ==, QFS_OK);
  g_assert_cmpint(hand_rmdir(hand, dir), ==, QFS_OK);
  lose_three(hand);
  g_assert_cmpint(hand_mkdir(hand, dir), ==, QFS_OK);
  g_assert_false(is_found(hand, dir));
  hand_free(hand);
}

static QfsRequest *make_for_children(const char *dir) {
  QfsRequest *request = hand_mkdir_request(dir);
  request->flags = QFS_CREATE_NOT_EMPTY;
  return request;
}

/* While the request `change` is removing a directory, asks the store to create that directory
 * again for its surviving files. That second request must fail. */
static void make_during(Hand *hand, const char *dir, QfsRequest *change) {
  QfsRequest *make = make_for_children(dir);
  hand_submit(hand, change);
  hand_run(hand, 100);
  g_assert_false(hand_is_answered(change));
  hand_submit(hand, make);
  while (!hand_is_answered(make) || !hand_is_answered(change))
    hand_run(hand, 1000);
  g_assert_cmpint(change->status, ==, QFS_OK);
  g_assert_cmpint(make->status, ==, QFS_NOT_FOUND);
  qfs_request_free(change);
  qfs_request_free(make);
  g_assert_cmpint(hand_mkdir(hand, dir), ==, QFS_OK);
}

static void test_removal_under_way(void) {
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_mkdir(hand, "dir"), ==, QFS_OK);
  g_autofree char *file = hand_in("dir", "file");
  g_assert_cmpint(hand_put(hand, file, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, file), ==, QFS_OK);
  make_during(hand, "dir", hand_rmdir_request("dir"));
  hand_free(hand);
}

/* A large value is renamed to a key on the last nodes, while its chunks stay on the first nodes.
 * Only the last `left` nodes survive. The store must recover and drop the value whose chunks are
 * lost. */
static void check_renamed_value(guint nodes, guint replicas, guint left) {
  Hand *hand = hand_new(nodes, replicas);
  const QfsNodeSet all = qfs_set_all(nodes), lost = qfs_set_all(nodes - left),
                   last = all & ~qfs_set_all(nodes - replicas);
  g_autofree char *from = hand_key(hand, "from", qfs_set_all(replicas)),
                  *to = hand_key(hand, "to", last), *kept = hand_key(hand, "kept", last),
                  *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
  g_assert_cmpint(hand_put(hand, from, value), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, kept, value), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_wait_idle(hand, all);
  hand_kill(hand);
  hand->unavailable = lost;
  g_assert_false(hand_start(hand));
  hand_replace(hand, lost);
  hand_wait_idle(hand, all);
  hand_assert_value(hand, to, NULL);
  hand_assert_value(hand, kept, value);
  g_assert_cmpint(hand_put(hand, to, "new"), ==, QFS_OK);
  hand_free(hand);
}

static void test_renamed_value(void) {
  for (guint nodes = 3; nodes <= 7; nodes++)
    for (guint replicas = 1; replicas < nodes; replicas++)
      for (guint left = 1; left <= MIN(nodes - replicas, nodes / 2); left++)
        check_renamed_value(nodes, replicas, left);
}

void directed_orphans_add(void) {
  g_test_add_func("/orphans/a-value-without-chunks-goes-however-few-are-left", test_renamed_value);
  g_test_add_func("/orphans/lost-directories-are-made-anew", test_lost);
  g_test_add_func("/orphans/deleted-ones-stay-deleted", test_deleted);
  g_test_add_func("/orphans/none-is-made-during-its-removal", test_removal_under_way);
}
