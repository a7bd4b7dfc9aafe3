/* directed_passed.c - tests partial starts, which serve the keys that are not blocked by missing
 * nodes. An unacknowledged write to such a key must be discarded if it turns up later on a
 * returning node (partial_starts.c). */
#include "hand.h"

/* Starts the store without the nodes `unavailable`, which include nodes 1 and 4. Checks that a key is
 * blocked if those two nodes form a write quorum for it. */
static void start_without(Hand *hand, QfsNodeSet unavailable) {
  g_autofree char *blocked = hand_key(hand, "blocked", NODES(1, 4, 5));
  hand->unavailable = unavailable;
  g_assert_true(hand_start(hand));
  g_assert_true(qfs_coordinator_is_blocked(hand->coordinator, blocked));
}

static char *child_of(Hand *hand, const char *dir, const char *name) {
  g_autofree char *prefix = hand_in(dir, name);
  return hand_key(hand, prefix, NODES(2, 3, 5));
}

typedef enum { SAME_RUN, NEXT_RUN, RUN_AFTER_NEXT } Return;

/* Brings all nodes back, including node 4. `how` selects whether they return in this daemon run,
 * the next one or the one after that. */
static void return_of_4(Hand *hand, Return how) {
  if (how != SAME_RUN)
    hand_kill(hand);
  if (how == RUN_AFTER_NEXT) {
    start_without(hand, NODES(1, 4));
    hand_kill(hand);
  }
  hand->unavailable = 0;
  if (how != SAME_RUN)
    g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(hand->nodes));
}

static void check_removed_directory(Return how) {
  Hand *hand = hand_new(5, 3);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3, 4));
  g_autofree char *first = child_of(hand, dir, "first"), *second = child_of(hand, dir, "second");
  g_assert_cmpint(hand_wait(hand, hand_mkdir_request(dir)), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_write_only_to(hand, NODES(4), hand_rmdir_request(dir));
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_TOMBSTONE);
  start_without(hand, NODES(1, 4));
  g_assert_cmpint(hand_put(hand, first, "value"), ==, QFS_OK);
  return_of_4(hand, how);
  hand_assert_value(hand, first, "value");
  g_assert_cmpint(hand_put(hand, second, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  hand_free(hand);
}

/* Only node 4 has the unacknowledged removal of a directory. A start without that node creates a
 * file in the directory. The directory and the file must survive the return of node 4. */
static void test_directory(void) {
  check_removed_directory(NEXT_RUN);
}
static void test_directory_same_run(void) {
  check_removed_directory(SAME_RUN);
}
static void test_directory_later(void) {
  check_removed_directory(RUN_AFTER_NEXT);
}

static void test_condition(void) {
  /* Only node 4 has an unacknowledged compare-and-swap with a far-future timestamp. A start
   * without that node acknowledges a competing compare-and-swap, which must still be in effect
   * after node 4 returns. */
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
  hand_wait_idle(hand, qfs_set_all(5));
  hand_write_only_to(hand, NODES(4), hidden);
  start_without(hand, NODES(1, 4));
  g_assert_cmpint(hand_wait(hand, swap), ==, QFS_OK);
  return_of_4(hand, NEXT_RUN);
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_exclusive(void) {
  /* Only node 4 has an unacknowledged exclusive creation over a tombstone. A start without that
   * node acknowledges another exclusive creation of the key, which must still be in effect after
   * node 4 returns. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  QfsRequest *hidden = hand_put_request(key, "hidden"), *other = hand_put_request(key, "other");
  hidden->flags |= QFS_WRITE_EXCLUSIVE | QFS_WRITE_TIMESTAMP;
  hidden->timestamp = G_GUINT64_CONSTANT(1) << 63;
  other->flags |= QFS_WRITE_EXCLUSIVE;
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_write_only_to(hand, NODES(4), hidden);
  start_without(hand, NODES(1, 4));
  g_assert_cmpint(hand_wait(hand, other), ==, QFS_OK);
  return_of_4(hand, NEXT_RUN);
  hand_assert_value(hand, key, "other");
  hand_free(hand);
}

static void test_batch(void) {
  /* Only node 4 has the intent of a rename. A start without that node serves the source key,
   * while the target key is blocked. The whole rename must be discarded when node 4 returns. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from = hand_key(hand, "from", NODES(2, 3, 4)),
                  *to = hand_key(hand, "to", NODES(1, 4, 5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_write_only_to(hand, NODES(4), hand_two_keys(QFS_REQUEST_RENAME, from, to));
  g_assert_cmpuint(hand_intents(hand, 4), ==, 1);
  start_without(hand, NODES(1, 4));
  hand_assert_value(hand, from, "value");
  hand_kill(hand);
  hand->unavailable = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, from, "value");
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, from, "value");
  hand_assert_value(hand, to, NULL);
  hand_free(hand);
}

static void test_blocked_counts(void) {
  /* Node 4 has the acknowledged version of a key that was blocked during a partial start. That
   * version must be used when node 4 returns. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 4, 5));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_lose(hand, 5, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_kill(hand);
  hand_lose(hand, 5, 0);
  start_without(hand, NODES(1, 4));
  hand_kill(hand);
  hand->unavailable = QFS_NODE_BIT(1);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, key, "new");
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void test_united(void) {
  /* Only node 4 has the removal of a directory, and a start without that node serves all keys.
   * Node 5 then fails too. A degraded start has to use nodes 4 and 5, because node 3 is missing.
   * The removal must stay discarded. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3, 4)),
                  *child = child_of(hand, dir, "child");
  g_assert_cmpint(hand_wait(hand, hand_mkdir_request(dir)), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_write_only_to(hand, NODES(4), hand_rmdir_request(dir));
  hand->unavailable = NODES(4);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_put(hand, child, "value"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1, 2, 3, 5));
  hand->unavailable = NODES(4, 5);
  hand_crash(hand, 5);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(5));
  g_assert_cmpint(hand_put(hand, child, "newer"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1, 2, 3));
  hand_kill(hand);
  hand->unavailable = NODES(3);
  g_assert_true(hand_start(hand));
  hand_assert_value(hand, child, "newer");
  hand_wait_idle(hand, NODES(1, 2, 4, 5));
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  g_assert_cmpint(hand_row(hand, 2, dir)->kind, ==, QFS_KIND_DIRECTORY);
  hand_free(hand);
}

/* In a store with seven nodes and four replicas, a start without nodes 1, 3 and 4 creates a file
 * in `dir`. The next start has those three nodes but lacks the two nodes in `missing`. The file
 * must survive. */
static void unite_without(Hand *hand, const char *dir, QfsNodeSet missing) {
  g_autofree char *prefix = hand_in(dir, "child");
  g_autofree char *child = hand_key(hand, prefix, NODES(2, 5, 6, 7));
  hand->unavailable = NODES(1, 3, 4);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_put(hand, child, "value"), ==, QFS_OK);
  hand_kill(hand);
  hand->unavailable = missing;
  g_assert_true(hand_start(hand));
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(7));
  hand_assert_value(hand, child, "value");
}

static void check_directory_of_four(gboolean make_durable, QfsNodeSet removed_at,
                                    QfsNodeSet missing) {
  Hand *hand = hand_new(7, 4);
  g_autofree char *dir = hand_key(hand, "dir", NODES(2, 3, 4, 6));
  g_assert_cmpint(hand_wait(hand, hand_mkdir_request(dir)), ==, QFS_OK);
  if (make_durable)
    hand_wait_idle(hand, qfs_set_all(7));
  hand_write_only_to(hand, removed_at, hand_rmdir_request(dir));
  unite_without(hand, dir, missing);
  g_assert_cmpint(hand_row(hand, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  hand_free(hand);
}

/* One of a directory's four replicas has a discarded removal, and two other nodes are missing.
 * The removal must stay discarded, because a replica still has the directory. */
static void test_replica_is_left(void) {
  check_directory_of_four(TRUE, NODES(4), NODES(5, 7));
}

/* Two of a directory's four replicas have a discarded removal, and the other two are missing.
 * The directory must survive, because an intervening start copied it to nodes 5 and 7. */
static void test_later_row_is_left(void) {
  check_directory_of_four(FALSE, NODES(3, 4), NODES(2, 6));
}

static void test_only_discarded_is_left(void) {
  /* The only available rows of a key are from an unacknowledged write. Once a client has read
   * that version, it must be copied to all replicas. */
  Hand *hand = hand_new(7, 4);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4, 6));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(7));
  hand_write_only_to(hand, NODES(3, 4), hand_put_request(key, "hidden"));
  hand->unavailable = NODES(3, 4);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_put(hand, "other", "value"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1, 2, 5, 6, 7));
  hand_kill(hand);
  hand->unavailable = NODES(2, 6);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, NODES(1, 3, 4, 5, 7));
  hand_assert_value(hand, key, "hidden");
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(7));
  g_assert_cmpuint(hand_row(hand, 2, key)->timestamp, ==, hand_row(hand, 4, key)->timestamp);
  hand_free(hand);
}

static void test_discarded_was_acknowledged(void) {
  /* A start without nodes 2 and 4 gives a value a new sequence number, so the row on node 4
   * counts as discarded. All nodes of that start are then evicted, and recovery begins with node
   * 2, which missed the value. The value must be recovered from node 4. */
  Hand *hand = hand_new(5, 4);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3, 4));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  hand_kill(hand);
  hand_lose(hand, 2, 0);
  hand->unavailable = NODES(2, 4);
  g_assert_true(hand_start(hand));
  for (guint i = 2; i <= 4; i += 2)
    /* Let nodes 2 and 4 learn the next view, but keep them from catching up. */
    hand_lose(hand, i, HAND_TYPE(INTENTS) | HAND_TYPE(SCAN_RECORDS));
  hand->unavailable = 0;
  hand_run(hand, HAND_SECOND);
  hand_make_unavailable(hand, 5);
  hand_run(hand, HAND_SECOND / 10);
  g_assert_cmpuint(hand_meta(hand, 2).view.in_sync, ==, NODES(1, 3));
  hand_kill(hand);
  for (guint i = 2; i <= 4; i += 2)
    hand_lose(hand, i, 0);
  hand->unavailable = NODES(1, 3, 5);
  g_assert_false(hand_start(hand));
  hand_replace(hand, NODES(1, 3, 5));
  hand_wait_idle(hand, qfs_set_all(5));
  hand_assert_value(hand, key, "new");
  hand_free(hand);
}

static void restart(Hand *hand, QfsNodeSet unavailable) {
  hand_kill(hand);
  hand->unavailable = unavailable;
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(hand->nodes) & ~unavailable);
}

static void test_older_copy(void) {
  /* Node 3 has missed a value, node 2 is restored from an older copy, and node 1 is unavailable.
   * The store must not serve requests until node 1 returns. */
  Hand *hand = hand_new(3, 3);
  mem_disk_keep_copy(hand->node[2].disk);
  restart(hand, 0);
  restart(hand, NODES(3));
  g_assert_cmpint(hand_put(hand, "key", "value"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1, 2));
  hand_kill(hand);
  g_assert_true(mem_disk_restore_copy(hand->node[2].disk));
  hand->unavailable = NODES(1);
  g_assert_false(hand_start(hand));
  restart(hand, 0);
  hand_assert_value(hand, "key", "value");
  hand_free(hand);
}

static gboolean is_with_4(Hand *hand, gconstpointer unused) {
  return !hand_is_out_of_sync(hand, GUINT_TO_POINTER(4));
}

static gboolean is_compared(Hand *hand, gconstpointer times) {
  return hand->sent[4][QFS_MESSAGE_SCAN_RECORDS] > GPOINTER_TO_UINT(times);
}

/* Checks that the nodes in `at` have the same version of the key as node 4, and that its value
 * is "old". */
static void check_copies(Hand *hand, const char *key, QfsNodeSet at) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (qfs_set_has(at, i))
      g_assert_cmpuint(hand_row(hand, i, key)->timestamp, ==, hand_row(hand, 4, key)->timestamp);
  hand_assert_value(hand, key, "old");
}

/* Restarts the store with nodes 1 and 5 in sync, using the data of nodes 2 and 3 as well.
 * Recovery does not wait for the slow node 4, which nevertheless becomes the first of the key's
 * replicas (nodes 2 to 4) to be in sync again. */
static void return_of_4_before_2_and_3(Hand *hand) {
  hand->unavailable = 0;
  hand_lose(hand, 4, HAND_TYPE(HELLO));
  g_assert_true(hand_start(hand));
  hand_lose(hand, 2, HAND_TYPE(SCAN_RECORDS));
  hand_lose(hand, 3, HAND_TYPE(SCAN_RECORDS));
  hand_lose(hand, 4, 0);
  hand_run_until(hand, is_with_4, NULL);
  hand_lose(hand, 2, 0);
  hand_lose(hand, 3, 0);
  hand_wait_idle(hand, qfs_set_all(5));
}

static void test_first_to_return(void) {
  /* Nodes 2 and 3 have missed a value, which their stand-ins, nodes 1 and 5, have. Only node 4
   * has a later, unacknowledged version. All replicas must end up with the acknowledged value. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  hand_make_unavailable(hand, 2);
  hand_make_unavailable(hand, 3);
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_write_only_to(hand, NODES(4), hand_put_request(key, "hidden"));
  return_of_4_before_2_and_3(hand);
  check_copies(hand, key, NODES(2, 3));
  hand_free(hand);
}

static void test_undecidable_write(void) {
  /* Only node 4 has the unacknowledged creation of a file, and the other replicas are out of
   * sync. No node can decide whether the file counts until a replica is in sync, so node 4 must
   * not wait for that. In the end, all replicas must have the file or none. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  hand_make_unavailable(hand, 2);
  hand_make_unavailable(hand, 3);
  hand_write_only_to(hand, NODES(4), hand_put_request(key, "hidden"));
  return_of_4_before_2_and_3(hand);
  hand_run(hand, HAND_SECOND);
  /* The file may be kept or discarded, but the replicas must agree. */
  for (guint i = 2; i <= 3; i++)
    g_assert_cmpint(hand_row(hand, i, key) != NULL, ==, hand_row(hand, 4, key) != NULL);
  hand_free(hand);
}

static void test_silent_owner(void) {
  /* Node 4 returns with an unacknowledged version while the only other remaining replica does
   * not respond. That replica must be asked again, so that node 4 gets the acknowledged version. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *key = hand_key(hand, "key", NODES(2, 3, 4));
  g_assert_cmpint(hand_put(hand, key, "old"), ==, QFS_OK);
  hand_write_only_to(hand, NODES(4), hand_put_request(key, "hidden"));
  hand->unavailable = NODES(4);
  g_assert_true(hand_start(hand));
  hand_make_unavailable(hand, 3);
  g_assert_cmpint(hand_put(hand, "other", "value"), ==, QFS_OK);
  hand_lose(hand, 2, HAND_ALL);
  hand_run(hand, 2 * HAND_SECOND);
  hand->unavailable = NODES(3);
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
  hand_wait_idle(hand, qfs_set_all(3));
  hand_write_only_to(hand, NODES(1), hand_put_request(file, "revived"));
  hand->unavailable = NODES(1);
  g_assert_true(hand_start(hand));
  g_assert_cmpint(hand_rmdir(hand, dir), ==, QFS_OK);
  hand_kill(hand);
  hand->unavailable = NODES(2);
  g_assert_true(hand_start(hand));
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(3));
  hand_assert_value(hand, file, NULL);
  hand_free(hand);
}

void directed_passed_add(void) {
  hand_add_known_failure("/known/write-returns-in-removed-directory",
                         test_write_returns_in_removed_directory);
  g_test_add_func("/passed/removal-of-a-directory-at-who-is-united", test_united);
  g_test_add_func("/passed/four-replicas-and-a-holder-is-left", test_replica_is_left);
  g_test_add_func("/passed/four-replicas-and-a-later-row-is-left", test_later_row_is_left);
  g_test_add_func("/passed/four-replicas-and-only-void-rows-are-left", test_only_discarded_is_left);
  g_test_add_func("/passed/void-row-is-the-last-of-what-was-acknowledged",
                  test_discarded_was_acknowledged);
  g_test_add_func("/passed/older-copy-beside-a-straggler", test_older_copy);
  g_test_add_func("/passed/removal-of-a-directory", test_directory);
  g_test_add_func("/passed/removal-of-a-directory-in-the-same-life", test_directory_same_run);
  g_test_add_func("/passed/removal-of-a-directory-two-lives-later", test_directory_later);
  g_test_add_func("/passed/condition-that-no-longer-holds", test_condition);
  g_test_add_func("/passed/made-by-two", test_exclusive);
  g_test_add_func("/passed/batch-of-which-one-key-was-blocked", test_batch);
  g_test_add_func("/passed/blocked-key-counts", test_blocked_counts);
  g_test_add_func("/passed/first-owner-to-return", test_first_to_return);
  g_test_add_func("/passed/nobody-can-tell", test_undecidable_write);
  g_test_add_func("/passed/other-owner-is-silent", test_silent_owner);
}
