/* directed_passed.c - a start serves the keys that are not blocked; what comes to light of these
 * afterwards is void (partial_starts.c). */
#include "hand.h"

/* Nodes 1 and 4 are away, so that what is at both of them and only there is blocked. */
static void start_without(Hand *hand, QfsNodeSet away) {
  g_autofree char *blocked = hand_key(hand, "blocked", NODES(1, 4, 5));
  hand->away = away;
  g_assert_true(hand_start(hand));
  g_assert_true(qfs_coordinator_is_blocked(hand->coordinator, blocked));
}

static char *child_of(Hand *hand, const char *dir, const char *name) {
  g_autofree char *prefix = hand_in(dir, name);
  return hand_key(hand, prefix, NODES(2, 3, 5));
}

typedef enum { SAME_LIFE, NEXT_LIFE, LIFE_AFTER_NEXT } Return;

/* Node 4 returns, to whom `how` says; in the end all are there. */
static void return_of_4(Hand *hand, Return how) {
  if (how != SAME_LIFE)
    hand_kill(hand);
  if (how == LIFE_AFTER_NEXT) {
    start_without(hand, NODES(1, 4));
    hand_kill(hand);
  }
  hand->away = 0;
  if (how != SAME_LIFE)
    g_assert_true(hand_start(hand));
  hand_settle(hand, qfs_set_all(hand->nodes));
}

static void check_removed_directory(Return how) {
  Hand *hand = hand_new(5, 3);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3, 4));
  g_autofree char *first = child_of(hand, dir, "first"), *second = child_of(hand, dir, "second");
  g_assert_cmpint(hand_wait(hand, hand_mkdir_request(dir)), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_leave_at(hand, NODES(4), hand_rmdir_request(dir));
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_TOMBSTONE);
  start_without(hand, NODES(1, 4));
  g_assert_cmpint(hand_put(hand, first, "value"), ==, QFS_OK);
  return_of_4(hand, how);
  hand_assert_value(hand, first, "value");
  g_assert_cmpint(hand_put(hand, second, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  hand_free(hand);
}

/* A file was made in a directory whose removal only node 4 has. */
static void test_directory(void) {
  check_removed_directory(NEXT_LIFE);
}
static void test_directory_same_life(void) {
  check_removed_directory(SAME_LIFE);
}
static void test_directory_later(void) {
  check_removed_directory(LIFE_AFTER_NEXT);
}

static void test_condition(void) {
  /* Node 4 has a version of the far future whose condition no longer holds: somebody else's
   * compare-and-swap was acknowledged. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  QfsRequest *first = hand_put_request(key, "old"), *hidden = hand_put_request(key, "hidden"),
             *swap = hand_put_request(key, "new");
  first->flags |= QFS_WRITE_TIMESTAMP;
  first->timestamp = 5;
  hidden->flags |= QFS_WRITE_TIMESTAMP | QFS_WRITE_IF_TIMESTAMP;
  hidden->timestamp = G_GUINT64_CONSTANT(1) << 63;
  swap->flags |= QFS_WRITE_IF_TIMESTAMP;
  hidden->if_timestamp = swap->if_timestamp = 5;
  g_assert_cmpint(hand_wait(hand, first), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_leave_at(hand, NODES(4), hidden);
  start_without(hand, NODES(1, 4));
  g_assert_cmpint(hand_wait(hand, swap), ==, QFS_OK);
  return_of_4(hand, NEXT_LIFE);
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_exclusive(void) {
  /* The same of a file that was made where a tombstone was: two made it, and each was to be the
   * only one. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  QfsRequest *hidden = hand_put_request(key, "hidden"), *other = hand_put_request(key, "other");
  hidden->flags |= QFS_WRITE_EXCLUSIVE | QFS_WRITE_TIMESTAMP;
  hidden->timestamp = G_GUINT64_CONSTANT(1) << 63;
  other->flags |= QFS_WRITE_EXCLUSIVE;
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_leave_at(hand, NODES(4), hidden);
  start_without(hand, NODES(1, 4));
  g_assert_cmpint(hand_wait(hand, other), ==, QFS_OK);
  return_of_4(hand, NEXT_LIFE);
  hand_assert_value(hand, key, "other");
  hand_free(hand);
}

static void test_batch(void) {
  /* Only node 4 has the intent of a rename, of whose keys the former name was accounted for and the
   * other was blocked. It is void as a whole, as the half of it at the former name would be. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from = hand_key(hand, "from", NODES(2, 3, 4)),
                  *to = hand_key(hand, "to", NODES(1, 4, 5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_leave_at(hand, NODES(4), hand_two_keys(QFS_REQUEST_RENAME, from, to));
  g_assert_cmpuint(hand_intents(hand, 4), ==, 1);
  start_without(hand, NODES(1, 4));
  hand_assert_value(hand, from, "value");
  hand_kill(hand);
  hand->away = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, from, "value");
  hand->away = 0;
  hand_settle(hand, qfs_set_all(5));
  hand_assert_value(hand, from, "value");
  hand_assert_value(hand, to, NULL);
  hand_free(hand);
}

static void test_blocked_counts(void) {
  /* Of a key that was blocked node 4 has what was acknowledged; it counts when it is met. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 4, 5));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_lose(hand, 5, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_kill(hand);
  hand_lose(hand, 5, 0);
  start_without(hand, NODES(1, 4));
  hand_kill(hand);
  hand->away = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, key, "new");
  hand->away = 0;
  hand_settle(hand, qfs_set_all(5));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_united(void) {
  /* The start without node 4 accounted for everything. Then node 5 leaves, too, and the next start
   * meets these two and not node 3: they are united with those who are left, and what only node 4
   * has stays void. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3, 4)),
                  *child = child_of(hand, dir, "child");
  g_assert_cmpint(hand_wait(hand, hand_mkdir_request(dir)), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_leave_at(hand, NODES(4), hand_rmdir_request(dir));
  hand->away = NODES(4);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_put(hand, child, "value"), ==, QFS_OK);
  hand_settle(hand, NODES(1, 2, 3, 5));
  hand->away = NODES(4, 5);
  hand_crash(hand, 5);
  hand_run_until(hand, hand_is_without, GUINT_TO_POINTER(5));
  g_assert_cmpint(hand_put(hand, child, "newer"), ==, QFS_OK);
  hand_settle(hand, NODES(1, 2, 3));
  hand_kill(hand);
  hand->away = NODES(3);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, child, "newer");
  hand_settle(hand, NODES(1, 2, 4, 5));
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  g_assert_cmpint(hand_row(hand, 2, dir)->kind, ==, QFS_KIND_DIRECTORY);
  hand_free(hand);
}

/* Seven nodes and four replicas. A start without nodes 1, 3 and 4 makes a file in `dir`. The next
 * start meets these three, and not two of the others. */
static void unite_without(Hand *hand, const char *dir, QfsNodeSet missing) {
  g_autofree char *prefix = hand_in(dir, "child");
  g_autofree char *child = hand_key(hand, prefix, NODES(2, 5, 6, 7));
  hand->away = NODES(1, 3, 4);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_put(hand, child, "value"), ==, QFS_OK);
  hand_kill(hand);
  hand->away = missing;
  g_assert_true(hand_start(hand));
  hand->away = 0;
  hand_settle(hand, qfs_set_all(7));
  hand_assert_value(hand, child, "value");
}

static void check_directory_of_four(gboolean is_settled, QfsNodeSet removed_at,
                                    QfsNodeSet missing) {
  Hand *hand = hand_new(7, 4);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3, 4, 6));
  g_assert_cmpint(hand_wait(hand, hand_mkdir_request(dir)), ==, QFS_OK);
  if (is_settled)
    hand_settle(hand, qfs_set_all(7));
  hand_leave_at(hand, removed_at, hand_rmdir_request(dir));
  unite_without(hand, dir, missing);
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  hand_free(hand);
}

/* One void row and two missing nodes are not four: a holder has the directory. */
static void test_holder_is_left(void) {
  check_directory_of_four(TRUE, NODES(4), NODES(5, 7));
}

/* No holder has the directory. But the start in between gave it to nodes 5 and 7. */
static void test_later_row_is_left(void) {
  check_directory_of_four(FALSE, NODES(3, 4), NODES(2, 6));
}

static void test_void_is_left(void) {
  /* Only rows that nobody acknowledged are left of the key. It was read, so all holders come to have it. */
  Hand *hand = hand_new(7, 4);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4, 6));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(7));
  hand_leave_at(hand, NODES(3, 4), hand_put_request(key, "hidden"));
  hand->away = NODES(3, 4);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_put(hand, "other", "value"), ==, QFS_OK);
  hand_settle(hand, NODES(1, 2, 5, 6, 7));
  hand_kill(hand);
  hand->away = NODES(2, 6);
  g_assert_true(hand_start(hand));
  hand_settle(hand, NODES(1, 3, 4, 5, 7));
  hand_assert_value(hand, key, "hidden");
  hand->away = 0;
  hand_settle(hand, qfs_set_all(7));
  g_assert_cmpuint(hand_row(hand, 2, key)->timestamp, ==, hand_row(hand, 4, key)->timestamp);
  hand_free(hand);
}

static void test_void_is_acknowledged(void) {
  /* A start without nodes 2 and 4 gave the value a new number, so node 4's row counts as void. Then
   * all nodes of that start are evicted. Node 2 begins, which has missed the value. */
  Hand *hand = hand_new(5, 4);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3, 4));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(5));
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_kill(hand);
  hand_lose(hand, 2, 0);
  hand->away = NODES(2, 4);
  g_assert_true(hand_start(hand));
  for (guint i = 2; i <= 4;
       i += 2) /* they return to learn the next view, and catch up no further */
    hand_lose(hand, i, HAND_TYPE(INTENTS) | HAND_TYPE(SCAN_RECORDS));
  hand->away = 0;
  hand_run(hand, HAND_SECOND);
  hand_take_away(hand, 5);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_cmpuint(hand_meta(hand, 2).view.in_sync, ==, NODES(1, 3));
  hand_kill(hand);
  for (guint i = 2; i <= 4; i += 2)
    hand_lose(hand, i, 0);
  hand->away = NODES(1, 3, 5);
  g_assert_false(hand_start(hand));
  hand_replace(hand, NODES(1, 3, 5));
  hand_settle(hand, qfs_set_all(5));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void restart(Hand *hand, QfsNodeSet away) {
  hand_kill(hand);
  hand->away = away;
  g_assert_true(hand_start(hand));
  hand_settle(hand, qfs_set_all(hand->nodes) & ~away);
}

static void test_older_copy(void) {
  /* Node 3 has missed a value, node 2 is put back to an older copy, and node 1 is away. */
  Hand *hand = hand_new(3, 3);
  mem_disk_keep_copy(hand->node[2].disk);
  restart(hand, 0);
  restart(hand, NODES(3));
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  hand_settle(hand, NODES(1, 2));
  hand_kill(hand);
  g_assert_true(mem_disk_restore_copy(hand->node[2].disk));
  hand->away = NODES(1);
  g_assert_false(hand_start(hand));
  restart(hand, 0);
  hand_assert_value(hand, "key", "value");
  hand_free(hand);
}

static gboolean is_with_4(Hand *hand, gconstpointer unused) {
  return !hand_is_without(hand, GUINT_TO_POINTER(4));
}

static gboolean is_compared(Hand *hand, gconstpointer times) {
  return hand->sent[4][QFS_MESSAGE_SCAN_RECORDS] > GPOINTER_TO_UINT(times);
}

/* Whoever is asked says the same. */
static void check_copies(Hand *hand, const char *key, QfsNodeSet at) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (qfs_set_has(at, i))
      g_assert_cmpuint(hand_row(hand, i, key)->timestamp, ==, hand_row(hand, 4, key)->timestamp);
  hand_assert_value(hand, key, "old");
}

/* Nodes 1 and 5 go on with what they and nodes 2 and 3 have. Of the owners, nodes 2 to 4, node 4 is
 * the first to be in sync again, though its disk was slow and the start did not wait for it. */
static void return_of_4_before_2_and_3(Hand *hand) {
  hand->away = 0;
  hand_lose(hand, 4, HAND_TYPE(HELLO));
  g_assert_true(hand_start(hand));
  hand_lose(hand, 2, HAND_TYPE(SCAN_RECORDS));
  hand_lose(hand, 3, HAND_TYPE(SCAN_RECORDS));
  hand_lose(hand, 4, 0);
  hand_run_until(hand, is_with_4, NULL);
  hand_lose(hand, 2, 0);
  hand_lose(hand, 3, 0);
  hand_settle(hand, qfs_set_all(5));
}

static void test_first_to_return(void) {
  /* Nodes 2 and 3 missed the value. Only node 4 has a later one, which was never acknowledged:
   * nodes 1 and 5 know better. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  hand_take_away(hand, 2);
  hand_take_away(hand, 3);
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_leave_at(hand, NODES(4), hand_put_request(key, "hidden"));
  return_of_4_before_2_and_3(hand);
  check_copies(hand, key, NODES(2, 3));
  hand_free(hand);
}

static void test_nobody_can_tell(void) {
  /* The same of a file that is new: nobody can tell until an owner is in sync, so node 4 does not
   * wait for that; and in the end all owners have the file, or none. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  hand_take_away(hand, 2);
  hand_take_away(hand, 3);
  hand_leave_at(hand, NODES(4), hand_put_request(key, "hidden"));
  return_of_4_before_2_and_3(hand);
  hand_run(hand, HAND_SECOND);
  for (guint i = 2; i <= 3; i++) /* whether it counts or not */
    g_assert_cmpint(hand_row(hand, i, key) != NULL, ==, hand_row(hand, 4, key) != NULL);
  hand_free(hand);
}

static void test_silent_owner(void) {
  /* Node 4 returns with such a value while the only other owner that is left gives no answer: it is
   * asked again. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_leave_at(hand, NODES(4), hand_put_request(key, "hidden"));
  hand->away = NODES(4);
  g_assert_true(hand_start(hand));
  hand_take_away(hand, 3);
  g_assert_cmpint(hand_put(hand, "other", "value"), ==, QFS_OK);
  hand_lose(hand, 2, HAND_ALL);
  hand_run(hand, 2 * HAND_SECOND);
  hand->away = NODES(3);
  hand_run_until(hand, is_compared, GUINT_TO_POINTER(hand->sent[4][QFS_MESSAGE_SCAN_RECORDS]));
  hand_run(hand, HAND_SECOND / 10);
  hand_lose(hand, 2, 0);
  hand_run_until(hand, is_with_4, NULL);
  hand_run(hand, HAND_SECOND);
  check_copies(hand, key, NODES(2));
  hand_free(hand);
}

/* An unacknowledged write reaches only node 1. The store restarts without that node and removes the
 * directory. Later, recovery has to rely on node 1, and it revives the write. */
static void test_write_returns_in_removed_directory(void) {
  Hand *hand = hand_new(3, 2);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3)), *prefix = hand_in(dir, "file");
  g_autofree char *file = hand_key(hand, prefix, NODES(1, 2));
  g_assert_cmpint(hand_mkdir(hand, dir), ==, QFS_OK);
  hand_settle(hand, qfs_set_all(3));
  hand_leave_at(hand, NODES(1), hand_put_request(file, "revived"));
  hand->away = NODES(1);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_rmdir(hand, dir), ==, QFS_OK);
  hand_kill(hand);
  hand->away = NODES(2);
  g_assert_true(hand_start(hand));
  hand->away = 0;
  hand_settle(hand, qfs_set_all(3));
  hand_assert_value(hand, file, NULL);
  hand_free(hand);
}

void directed_passed_add(void) {
  hand_add_known_failure("/known/write-returns-in-removed-directory",
                         test_write_returns_in_removed_directory);
  g_test_add_func("/passed/removal-of-a-directory-at-who-is-united", test_united);
  g_test_add_func("/passed/four-replicas-and-a-holder-is-left", test_holder_is_left);
  g_test_add_func("/passed/four-replicas-and-a-later-row-is-left", test_later_row_is_left);
  g_test_add_func("/passed/four-replicas-and-only-void-rows-are-left", test_void_is_left);
  g_test_add_func("/passed/void-row-is-the-last-of-what-was-acknowledged",
                  test_void_is_acknowledged);
  g_test_add_func("/passed/older-copy-beside-a-straggler", test_older_copy);
  g_test_add_func("/passed/removal-of-a-directory", test_directory);
  g_test_add_func("/passed/removal-of-a-directory-in-the-same-life", test_directory_same_life);
  g_test_add_func("/passed/removal-of-a-directory-two-lives-later", test_directory_later);
  g_test_add_func("/passed/condition-that-no-longer-holds", test_condition);
  g_test_add_func("/passed/made-by-two", test_exclusive);
  g_test_add_func("/passed/batch-of-which-one-key-was-blocked", test_batch);
  g_test_add_func("/passed/blocked-key-counts", test_blocked_counts);
  g_test_add_func("/passed/first-owner-to-return", test_first_to_return);
  g_test_add_func("/passed/nobody-can-tell", test_nobody_can_tell);
  g_test_add_func("/passed/other-owner-is-silent", test_silent_owner);
}
