/* partial_start.c - tests partial starts, which refuse writes and serve reads of the keys
 * that are not blocked by missing nodes. An unacknowledged write to such a key must be discarded if
 * it turns up later on a returning node (partial_starts.c). */
#include "harness.h"

/* Starts the store without the nodes `unavailable`, which include nodes 1 and 4. Checks that a key is
 * blocked if those two nodes form a write quorum for it. */
static void start_without(Harness *harness, QfsNodeSet unavailable) {
  g_autofree char *blocked = harness_key(harness, "blocked", NODES(1, 4, 5));
  harness->unavailable = unavailable;
  g_assert_true(harness_start(harness));
  g_assert_true(qfs_coordinator_is_blocked(harness->coordinator, blocked));
}

static char *child_of(Harness *harness, const char *dir, const char *name) {
  g_autofree char *prefix = harness_child_key(dir, name);
  return harness_key(harness, prefix, NODES(2, 3, 5));
}

typedef enum { SAME_RUN, NEXT_RUN, RUN_AFTER_NEXT } Return;

/* Brings all nodes back, including node 4. `how` selects whether they return in this daemon run,
 * the next one or the one after that. */
static void return_of_4(Harness *harness, Return how) {
  if (how != SAME_RUN)
    harness_kill(harness);
  if (how == RUN_AFTER_NEXT) {
    start_without(harness, NODES(1, 4));
    harness_kill(harness);
  }
  harness->unavailable = 0;
  if (how != SAME_RUN)
    g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes));
}

static void check_removed_directory(Return how) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *dir = harness_key(harness, "dir", NODES(2, 3, 4));
  g_autofree char *child = child_of(harness, dir, "child");
  g_assert_cmpint(harness_wait(harness, harness_mkdir_request(dir)), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(4), harness_rmdir_request(dir));
  g_assert_cmpint(harness_row(harness, 4, dir)->kind, ==, QFS_KIND_TOMBSTONE);
  start_without(harness, NODES(1, 4));
  g_assert_cmpuint(harness_number_at(harness, dir), ==, harness_number(dir));
  return_of_4(harness, how);
  g_assert_cmpint(harness_put(harness, child, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_row(harness, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  harness_free(harness);
}

/* Only node 4 has the unacknowledged removal of a directory. A start without that node shows the
 * directory, which must survive the return of node 4. */
static void test_unseen_rmdir_is_discarded_in_the_next_run(void) {
  check_removed_directory(NEXT_RUN);
}
static void test_unseen_rmdir_is_discarded_in_the_same_run(void) {
  check_removed_directory(SAME_RUN);
}
static void test_unseen_rmdir_is_discarded_two_runs_later(void) {
  check_removed_directory(RUN_AFTER_NEXT);
}

static void test_unseen_compare_and_swap_is_discarded(void) {
  /* Only node 4 has an unacknowledged compare-and-swap with a far-future timestamp. A start
   * without that node shows the old value, so a competing compare-and-swap must succeed after
   * node 4 returns. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  QfsRequest *first = harness_put_request(key, "old"), *hidden = harness_put_request(key, "hidden"),
             *swap = harness_put_request(key, "new");
  first->flags.write |= QFS_WRITE_TIMESTAMP;
  first->write.timestamp = 5;
  hidden->flags.write |= QFS_WRITE_TIMESTAMP | QFS_WRITE_IF_TIMESTAMP;
  hidden->write.timestamp = G_GUINT64_CONSTANT(1) << 63;
  swap->flags.write |= QFS_WRITE_IF_TIMESTAMP;
  hidden->write.if_timestamp = swap->write.if_timestamp = 5;
  g_assert_cmpint(harness_wait(harness, first), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(4), hidden);
  start_without(harness, NODES(1, 4));
  harness_assert_value(harness, key, "old");
  return_of_4(harness, NEXT_RUN);
  g_assert_cmpint(harness_wait(harness, swap), ==, QFS_OK);
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_unseen_exclusive_create_is_discarded(void) {
  /* Only node 4 has an unacknowledged exclusive creation over a tombstone. A start without that
   * node shows no such key, so another exclusive creation must succeed after node 4 returns. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  QfsRequest *hidden = harness_put_request(key, "hidden"),
             *other = harness_put_request(key, "other");
  hidden->flags.write |= QFS_WRITE_EXCLUSIVE | QFS_WRITE_TIMESTAMP;
  hidden->write.timestamp = G_GUINT64_CONSTANT(1) << 63;
  other->flags.write |= QFS_WRITE_EXCLUSIVE;
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(4), hidden);
  start_without(harness, NODES(1, 4));
  harness_assert_value(harness, key, NULL);
  return_of_4(harness, NEXT_RUN);
  g_assert_cmpint(harness_wait(harness, other), ==, QFS_OK);
  harness_assert_value(harness, key, "other");
  harness_free(harness);
}

static void test_rename_with_one_blocked_key_is_discarded(void) {
  /* Only node 4 has the intent of a rename. A start without that node serves the source key,
   * while the target key is blocked. The whole rename must be discarded when node 4 returns. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from = harness_key(harness, "from", NODES(2, 3, 4)),
                  *to = harness_key(harness, "to", NODES(1, 4, 5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(4), harness_two_keys(QFS_REQUEST_RENAME, from, to));
  g_assert_cmpuint(harness_intents(harness, 4), ==, 1);
  start_without(harness, NODES(1, 4));
  harness_assert_value(harness, from, "value");
  harness_kill(harness);
  harness->unavailable = QFS_NODE_BIT(1);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, from, "value");
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, from, "value");
  harness_assert_value(harness, to, NULL);
  harness_free(harness);
}

static void test_write_to_blocked_key_is_kept(void) {
  /* Node 4 has the acknowledged version of a key that was blocked during a partial start. That
   * version must be used when node 4 returns. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 4, 5));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 5, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_kill(harness);
  harness_drop_requests(harness, 5, 0);
  start_without(harness, NODES(1, 4));
  harness_kill(harness);
  harness->unavailable = QFS_NODE_BIT(1);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, key, "new");
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_rmdir_stays_discarded_after_degraded_start(void) {
  /* Only node 4 has the removal of a directory, and a start without that node serves all keys.
   * Node 5 then fails too. A degraded start has to use nodes 4 and 5, because node 3 is missing.
   * The removal must stay discarded. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *dir = harness_key(harness, "dir", NODES(2, 3, 4)),
                  *child = child_of(harness, dir, "child");
  g_assert_cmpint(harness_wait(harness, harness_mkdir_request(dir)), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(4), harness_rmdir_request(dir));
  harness->unavailable = NODES(4);
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_put(harness, child, "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2, 3, 5));
  harness->unavailable = NODES(4, 5);
  harness_crash(harness, 5);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(5));
  g_assert_cmpint(harness_put(harness, child, "newer"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2, 3));
  harness_kill(harness);
  harness->unavailable = NODES(3);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, child, "newer");
  harness_wait_idle(harness, NODES(1, 2, 4, 5));
  g_assert_cmpint(harness_row(harness, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  g_assert_cmpint(harness_row(harness, 2, dir)->kind, ==, QFS_KIND_DIRECTORY);
  harness_free(harness);
}

/* In a store with seven nodes and four replicas, a start without nodes 1, 3 and 4 shows the
 * directory `dir`. The next start has those three nodes but lacks the two nodes in `missing`. The
 * directory must survive. */
static void degraded_start_without(Harness *harness, const char *dir, QfsNodeSet missing) {
  harness->unavailable = NODES(1, 3, 4);
  g_assert_true(harness_start(harness));
  g_assert_cmpuint(harness_number_at(harness, dir), ==, harness_number(dir));
  harness_kill(harness);
  harness->unavailable = missing;
  g_assert_true(harness_start(harness));
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(7));
  g_assert_cmpuint(harness_number_at(harness, dir), ==, harness_number(dir));
}

static void check_directory_of_four(gboolean make_durable, QfsNodeSet removed_at,
                                    QfsNodeSet missing) {
  Harness *harness = harness_new(7, 4);
  g_autofree char *dir = harness_key(harness, "dir", NODES(2, 3, 4, 6));
  g_assert_cmpint(harness_wait(harness, harness_mkdir_request(dir)), ==, QFS_OK);
  if (make_durable)
    harness_wait_idle(harness, qfs_node_set_all(7));
  harness_write_only_to(harness, removed_at, harness_rmdir_request(dir));
  degraded_start_without(harness, dir, missing);
  g_assert_cmpint(harness_row(harness, 4, dir)->kind, ==, QFS_KIND_DIRECTORY);
  harness_free(harness);
}

/* One of a directory's four replicas has a discarded removal, and two other nodes are missing.
 * The removal must stay discarded, because a replica still has the directory. */
static void test_rmdir_stays_discarded_if_a_replica_remains(void) {
  check_directory_of_four(TRUE, NODES(4), NODES(5, 7));
}

/* Two of a directory's four replicas have a discarded removal, and the other two are missing.
 * The directory must survive, because an intervening start copied it to nodes 5 and 7. */
static void test_rmdir_stays_discarded_if_a_later_row_remains(void) {
  check_directory_of_four(FALSE, NODES(3, 4), NODES(2, 6));
}

static void test_discarded_version_is_revived_by_eviction(void) {
  /* The only available rows of a key are from an unacknowledged write. Once the other replicas
   * are evicted, that version is revived, and must be copied to all replicas. */
  Harness *harness = harness_new(7, 4);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4, 6));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(7));
  harness_write_only_to(harness, NODES(3, 4), harness_put_request(key, "hidden"));
  harness->unavailable = NODES(3, 4);
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2, 5, 6, 7));
  harness_kill(harness);
  harness->unavailable = NODES(2, 6);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(2, 6));
  harness_wait_idle(harness, qfs_node_set_all(7));
  harness_assert_value(harness, key, "hidden");
  g_assert_cmpuint(harness_row(harness, 2, key)->timestamp, ==,
                   harness_row(harness, 4, key)->timestamp);
  harness_free(harness);
}

static void test_acknowledged_value_is_recovered_from_last_row(void) {
  /* A start without nodes 2 and 4 gives a value a new sequence number, so the row on node 4
   * counts as discarded. All nodes of that start are then evicted, and recovery begins with node
   * 2, which missed the value. The value must be recovered from node 4. */
  Harness *harness = harness_new(5, 4);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3, 4));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_kill(harness);
  harness_drop_requests(harness, 2, 0);
  harness->unavailable = NODES(2, 4);
  g_assert_true(harness_start(harness));
  for (guint i = 2; i <= 4; i += 2)
    /* Let nodes 2 and 4 learn the next view, but keep them from catching up. */
    harness_drop_requests(harness, i, HARNESS_TYPE(INTENTS) | HARNESS_TYPE(SCAN_RECORDS));
  harness->unavailable = 0;
  harness_run(harness, HARNESS_SECOND);
  harness_make_unavailable(harness, 5);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_cmpuint(harness_meta(harness, 2).view.in_sync, ==, NODES(1, 3));
  harness_kill(harness);
  for (guint i = 2; i <= 4; i += 2)
    harness_drop_requests(harness, i, 0);
  harness->unavailable = NODES(1, 3, 5);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(1, 3, 5));
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void restart(Harness *harness, QfsNodeSet unavailable) {
  harness_kill(harness);
  harness->unavailable = unavailable;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes) & ~unavailable);
}

static void test_stale_node_and_restored_copy_are_no_quorum(void) {
  /* Node 3 has missed a value, node 2 is restored from an older copy, and node 1 is unavailable.
   * The store must not serve requests until node 1 returns. */
  Harness *harness = harness_new(3, 3);
  mem_disk_keep_copy(harness->node[2].disk);
  restart(harness, 0);
  restart(harness, NODES(3));
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  harness_kill(harness);
  g_assert_true(mem_disk_restore_copy(harness->node[2].disk));
  harness->unavailable = NODES(1);
  g_assert_false(harness_start(harness));
  restart(harness, 0);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static gboolean is_with_4(Harness *harness, gconstpointer unused) {
  return !harness_is_out_of_sync(harness, GUINT_TO_POINTER(4));
}

static gboolean is_compared(Harness *harness, gconstpointer times) {
  return harness->sent[4][QFS_MESSAGE_SCAN_RECORDS] > GPOINTER_TO_UINT(times);
}

/* Checks that the nodes in `at` have the same version of the key as node 4, and that its value
 * is "old". */
static void check_copies(Harness *harness, const char *key, QfsNodeSet at) {
  for (guint i = 1; i <= harness->nodes; i++)
    if (qfs_node_set_has(at, i))
      g_assert_cmpuint(harness_row(harness, i, key)->timestamp, ==,
                       harness_row(harness, 4, key)->timestamp);
  harness_assert_value(harness, key, "old");
}

/* Restarts the store with nodes 1 and 5 in sync, using the data of nodes 2 and 3 as well.
 * Recovery does not wait for the slow node 4, which nevertheless becomes the first of the key's
 * replicas (nodes 2 to 4) to be in sync again. */
static void return_of_4_before_2_and_3(Harness *harness) {
  /* Nodes 2 and 3 do not tell the catch-up of node 4 which version they have. */
  harness->full = NODES(2, 3);
  harness->full_types = HARNESS_TYPE(READ);
  harness->refusal = QFS_BUSY;
  harness->unavailable = 0;
  harness_drop_requests(harness, 4, HARNESS_TYPE(HELLO));
  g_assert_true(harness_start(harness));
  harness_drop_requests(harness, 2, HARNESS_TYPE(SCAN_RECORDS));
  harness_drop_requests(harness, 3, HARNESS_TYPE(SCAN_RECORDS));
  harness_drop_requests(harness, 4, 0);
  harness_run_until(harness, is_with_4, NULL);
  harness_drop_requests(harness, 2, 0);
  harness_drop_requests(harness, 3, 0);
  harness_wait_idle(harness, qfs_node_set_all(5));
}

static void test_first_returning_replica_gets_acknowledged_value(void) {
  /* Nodes 2 and 3 have missed a value, which their stand-ins, nodes 1 and 5, have. Only node 4
   * has a later, unacknowledged version. All replicas must end up with the acknowledged value. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  harness_make_unavailable(harness, 2);
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_write_only_to(harness, NODES(4), harness_put_request(key, "hidden"));
  return_of_4_before_2_and_3(harness);
  check_copies(harness, key, NODES(2, 3));
  harness_free(harness);
}

static void test_replicas_agree_on_undecidable_write(void) {
  /* Only node 4 has the unacknowledged creation of a file, and the other replicas are out of
   * sync and refuse to read the key. No node can decide whether the file counts, and node 4 must
   * not wait for that. In the end, all replicas must have the file or none. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  harness_make_unavailable(harness, 2);
  harness_make_unavailable(harness, 3);
  harness_write_only_to(harness, NODES(4), harness_put_request(key, "hidden"));
  return_of_4_before_2_and_3(harness);
  harness_run(harness, HARNESS_SECOND);
  /* The file may be kept or discarded, but the replicas must agree. */
  for (guint i = 2; i <= 3; i++)
    g_assert_cmpint(harness_row(harness, i, key) != NULL, ==, harness_row(harness, 4, key) != NULL);
  harness_free(harness);
}

static void test_catchup_retries_an_unresponsive_replica(void) {
  /* Node 4 returns with an unacknowledged version while the only other remaining replica does
   * not respond. That replica must be asked again, so that node 4 gets the acknowledged version. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_write_only_to(harness, NODES(4), harness_put_request(key, "hidden"));
  harness->unavailable = NODES(4);
  g_assert_true(harness_start(harness));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  harness_drop_requests(harness, 2, HARNESS_ALL);
  harness_run(harness, 2 * HARNESS_SECOND);
  harness->unavailable = NODES(3);
  harness_run_until(harness, is_compared,
                    GUINT_TO_POINTER(harness->sent[4][QFS_MESSAGE_SCAN_RECORDS]));
  harness_run(harness, HARNESS_SECOND / 10);
  harness_drop_requests(harness, 2, 0);
  harness_run_until(harness, is_with_4, NULL);
  harness_run(harness, HARNESS_SECOND);
  check_copies(harness, key, NODES(2));
  harness_free(harness);
}

/* An unacknowledged write reaches only node 1. The store restarts without that node and removes the
 * directory. Later, recovery has to rely on node 1, and must wait for node 2. */
static void test_discarded_write_stays_out_of_removed_directory(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *dir = harness_key(harness, "dir", NODES(2, 3)),
                  *prefix = harness_child_key(dir, "file");
  g_autofree char *file = harness_key(harness, prefix, NODES(1, 2));
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_write_only_to(harness, NODES(1), harness_put_request(file, "revived"));
  harness->unavailable = NODES(1);
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_rmdir(harness, dir), ==, QFS_OK);
  harness_kill(harness);
  harness->unavailable = NODES(2);
  g_assert_false(harness_start(harness));
  g_assert_cmpuint(qfs_coordinator_waits_for(harness->coordinator), ==, NODES(2));
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, file, NULL);
  harness_free(harness);
}

/* Submits every kind of change to keys that are not blocked, and a sync. Each request must be
 * answered with `expected` in much less time than the timeout. */
static void change_in_every_way(Harness *harness, QfsStatus expected) {
  g_autofree char *file = harness_key(harness, "file", NODES(2, 3, 5)),
                  *other = harness_key(harness, "other", NODES(2, 3, 5)),
                  *link = harness_key(harness, "link", NODES(2, 3, 5)),
                  *dir = harness_key(harness, "dir", NODES(2, 3, 5)),
                  *chunk = g_strnfill(QFS_CHUNK_SIZE, 'x'),
                  *large = g_strnfill(3 * QFS_CHUNK_SIZE, 'x');
  QfsRequest *stage = harness_put_request(file, chunk),
             *chmod = qfs_request_new(QFS_REQUEST_SETATTR, file, NULL, NULL),
             *snapshot = qfs_request_new(QFS_REQUEST_SNAPSHOTS, "name", NULL, NULL);
  stage->flags.write = QFS_WRITE_STAGE;
  chmod->setattr.mask = QFS_ATTR_MODE;
  snapshot->snapshots.action = QFS_SNAPSHOTS_CREATE;
  QfsRequest *requests[] = {harness_put_request(file, "new"),
                            harness_append_request(file, "more"),
                            harness_put_request(file, large),
                            stage,
                            chmod,
                            qfs_request_new(QFS_REQUEST_SYNC, file, NULL, NULL),
                            qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL),
                            harness_two_keys(QFS_REQUEST_RENAME, file, other),
                            harness_two_keys(QFS_REQUEST_LINK, other, link),
                            qfs_request_new(QFS_REQUEST_REMOVE, other, NULL, NULL),
                            harness_mkdir_request(dir),
                            harness_rmdir_request(dir),
                            snapshot};
  for (guint i = 0; i < G_N_ELEMENTS(requests); i++) {
    const gint64 began_us = harness->now_us;
    g_assert_cmpint(harness_wait(harness, requests[i]), ==, expected);
    g_assert_cmpint(harness->now_us - began_us, <, harness->config.timeout_ms * 1000 / 2);
  }
}

typedef enum { ONE_RETURNS, BOTH_ARE_EVICTED } Ending;

static void test_writes_are_refused_at_once(gconstpointer ending) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *file = harness_key(harness, "file", NODES(2, 3, 5));
  harness->config.has_history = TRUE;
  g_assert_cmpint(harness_put(harness, file, "old"), ==, QFS_OK);
  harness_kill(harness);
  start_without(harness, NODES(1, 4));
  change_in_every_way(harness, QFS_NO_QUORUM);
  harness_assert_value(harness, file, "old");
  /* A shutdown has nothing to wait for. */
  g_assert_true(qfs_coordinator_is_stuck(harness->coordinator));
  if (GPOINTER_TO_INT(ending) == BOTH_ARE_EVICTED) {
    harness_replace(harness, NODES(1, 4));
    harness_wait_idle(harness, qfs_node_set_all(5));
  } else {
    harness->unavailable = NODES(1);
    harness_wait_idle(harness, NODES(2, 3, 4, 5));
  }
  harness_assert_value(harness, file, "old");
  change_in_every_way(harness, QFS_OK);
  harness_free(harness);
}

/* Leaves a discarded write of `key` on node 4, and stops the daemon when the key's other replicas,
 * nodes 2 and 3, are out of sync or about to be. `old` is the valid value, or NULL for none. Then
 * makes a degraded start without node 3. */
static void start_with_discarded_row_on_4(Harness *harness, const char *key, const char *old) {
  if (old != NULL)
    g_assert_cmpint(harness_put(harness, key, old), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(4), harness_put_request(key, "hidden"));
  restart(harness, NODES(4));
  restart(harness, NODES(2, 4));
  harness_kill(harness);
  harness->unavailable = NODES(3);
  g_assert_true(harness_start(harness));
}

static void test_discarded_row_is_undone_without_in_sync_replica(void) {
  const char *const values[] = {"old", NULL};
  for (guint i = 0; i < G_N_ELEMENTS(values); i++) {
    Harness *harness = harness_new(5, 3);
    g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
    start_with_discarded_row_on_4(harness, key, values[i]);
    harness_wait_idle(harness, NODES(1, 2, 4, 5));
    harness_make_unavailable(harness, 2);
    harness_assert_value(harness, key, values[i]);
    harness_free(harness);
  }
}

static void test_catchup_waits_for_a_replica_with_the_valid_row(void) {
  /* Node 2 fails after the degraded start, before node 4 can compare its row. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  start_with_discarded_row_on_4(harness, key, "old");
  harness_make_unavailable(harness, 2);
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpuint(qfs_coordinator_waits_for(harness->coordinator), ==, NODES(2, 3));
  harness->unavailable = NODES(2);
  harness_wait_idle(harness, NODES(1, 3, 4, 5));
  check_copies(harness, key, NODES(3));
  harness_free(harness);
}

static gboolean has_replicas(Harness *harness, gconstpointer count) {
  return harness_meta(harness, 1).view.replicas == GPOINTER_TO_UINT(count);
}

/* Lets the closed `nodes` return without their data, and with it at the next start. Starts the
 * daemon first if it is not running. */
static void return_empty_at_first(Harness *harness, QfsNodeSet nodes) {
  MemDisk *late[QFS_NODES_MAX + 1] = {NULL};
  for (guint i = 1; i <= harness->nodes; i++)
    if (qfs_node_set_has(nodes, i)) {
      late[i] = harness->node[i].disk;
      harness->node[i].disk = mem_disk_new(i);
    }
  if (harness->coordinator == NULL)
    harness_begin(harness);
  harness_run(harness, 30 * HARNESS_SECOND);
  harness_kill(harness);
  for (guint i = 1; i <= harness->nodes; i++)
    if (late[i] != NULL) {
      mem_disk_free(harness->node[i].disk);
      harness->node[i].disk = late[i];
    }
  g_assert_true(harness_start(harness));
}

static void test_discarded_row_of_a_blocked_key_is_undone(gconstpointer has_late_disks) {
  /* Node 4 returns while the key's other replicas are missing. The recovery that follows their
   * return scans only recent rows, so node 4 must not have joined with its row before. */
  const char *const values[] = {"old", NULL};
  for (guint i = 0; i < G_N_ELEMENTS(values); i++) {
    Harness *harness = harness_new(5, 3);
    g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
    if (values[i] != NULL)
      g_assert_cmpint(harness_put(harness, key, values[i]), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(5));
    harness_write_only_to(harness, NODES(4), harness_put_request(key, "hidden"));
    restart(harness, NODES(4));
    /* After a resize, the other nodes have all keys of node 4, so any two of them can start. */
    for (guint replicas = 4; replicas >= 3; replicas--) {
      qfs_coordinator_resize(harness->coordinator, 5, replicas);
      harness_run_until(harness, has_replicas, GUINT_TO_POINTER(replicas));
    }
    g_assert_cmpint(harness_put(harness, "durable", "value"), ==, QFS_OK);
    harness_wait_idle(harness, NODES(1, 2, 3, 5));
    g_assert_cmpint(harness_put(harness, "recent", "value"), ==, QFS_OK);
    harness_kill(harness);
    harness->unavailable = NODES(2, 3);
    g_assert_true(harness_start(harness));
    harness_run(harness, HARNESS_SECOND);
    g_assert_true(qfs_coordinator_is_blocked(harness->coordinator, key));
    harness->unavailable = 0;
    if (has_late_disks != NULL)
      return_empty_at_first(harness, NODES(2, 3));
    harness_wait_idle(harness, qfs_node_set_all(5));
    g_assert_cmpint(qfs_record_compare(harness_row(harness, 4, key), harness_row(harness, 3, key)),
                    ==, 0);
    harness_assert_value(harness, key, values[i]);
    harness_free(harness);
  }
}

static void test_late_disks_are_accepted(void) {
  /* Only nodes 1 and 4 have an acknowledged write, and a start finds empty replicas in their
   * place. The views of that start must not disqualify the real replicas. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 4, 5));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 5, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_kill(harness);
  harness_drop_requests(harness, 5, 0);
  return_empty_at_first(harness, NODES(1, 4));
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_resize_finds_no_discarded_row(void) {
  /* If node 4 kept its discarded row, the choice of the key's only replica would decide whether
   * the file exists. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  start_with_discarded_row_on_4(harness, key, NULL);
  harness_wait_idle(harness, NODES(1, 2, 4, 5));
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  qfs_coordinator_resize(harness->coordinator, 5, 1);
  harness_run_until(harness, has_replicas, GUINT_TO_POINTER(1));
  for (guint i = 1; i <= 5; i++)
    g_assert_null(harness_row(harness, i, key));
  harness_free(harness);
}

static void test_eviction_reuses_no_timestamp_or_number(void) {
  /* Node 3 misses several runs of the daemon, and is then the only survivor. */
  Harness *harness = harness_new(3, 3);
  for (guint i = 0; i < 3; i++)
    restart(harness, NODES(3));
  g_assert_cmpint(harness_put(harness, "lost", "value"), ==, QFS_OK);
  const guint64 timestamp = harness_row(harness, 1, "lost")->timestamp,
                number = harness_number_at(harness, "lost");
  harness_kill(harness);
  harness->unavailable = NODES(1, 2);
  g_assert_false(harness_start(harness));
  for (guint i = 1; i <= 2; i++)
    mem_disk_erase(harness->node[i].disk);
  harness_replace(harness, NODES(1, 2));
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_assert_cmpint(harness_put(harness, "new", "value"), ==, QFS_OK);
  g_assert_cmpuint(harness_row(harness, 1, "new")->timestamp, >, timestamp);
  g_assert_cmpuint(harness_number_at(harness, "new"), >, number);
  harness_free(harness);
}

void add_partial_start_scenarios(void) {
  harness_add("/partial-start/eviction-reuses-no-timestamp-or-number",
              test_eviction_reuses_no_timestamp_or_number);
  harness_add("/partial-start/resize-finds-no-discarded-row", test_resize_finds_no_discarded_row);
  harness_add("/partial-start/discarded-row-is-undone-without-in-sync-replica",
              test_discarded_row_is_undone_without_in_sync_replica);
  harness_add("/partial-start/catchup-waits-for-a-replica-with-the-valid-row",
              test_catchup_waits_for_a_replica_with_the_valid_row);
  harness_add_with_data("/partial-start/writes-are-refused-until-a-node-returns",
                        GINT_TO_POINTER(ONE_RETURNS), test_writes_are_refused_at_once);
  harness_add_with_data("/partial-start/writes-are-refused-until-the-nodes-are-evicted",
                        GINT_TO_POINTER(BOTH_ARE_EVICTED), test_writes_are_refused_at_once);
  harness_add("/partial-start/discarded-write-stays-out-of-removed-directory",
              test_discarded_write_stays_out_of_removed_directory);
  harness_add("/partial-start/rmdir-stays-discarded-after-degraded-start",
              test_rmdir_stays_discarded_after_degraded_start);
  harness_add("/partial-start/rmdir-stays-discarded-if-a-replica-remains",
              test_rmdir_stays_discarded_if_a_replica_remains);
  harness_add("/partial-start/rmdir-stays-discarded-if-a-later-row-remains",
              test_rmdir_stays_discarded_if_a_later_row_remains);
  harness_add("/partial-start/discarded-version-is-revived-by-eviction",
              test_discarded_version_is_revived_by_eviction);
  harness_add("/partial-start/acknowledged-value-is-recovered-from-last-row",
              test_acknowledged_value_is_recovered_from_last_row);
  harness_add("/partial-start/stale-node-and-restored-copy-are-no-quorum",
              test_stale_node_and_restored_copy_are_no_quorum);
  harness_add("/partial-start/unseen-rmdir-is-discarded-in-the-next-run",
              test_unseen_rmdir_is_discarded_in_the_next_run);
  harness_add("/partial-start/unseen-rmdir-is-discarded-in-the-same-run",
              test_unseen_rmdir_is_discarded_in_the_same_run);
  harness_add("/partial-start/unseen-rmdir-is-discarded-two-runs-later",
              test_unseen_rmdir_is_discarded_two_runs_later);
  harness_add("/partial-start/unseen-compare-and-swap-is-discarded",
              test_unseen_compare_and_swap_is_discarded);
  harness_add("/partial-start/unseen-exclusive-create-is-discarded",
              test_unseen_exclusive_create_is_discarded);
  harness_add("/partial-start/rename-with-one-blocked-key-is-discarded",
              test_rename_with_one_blocked_key_is_discarded);
  harness_add_with_data("/partial-start/discarded-row-of-a-blocked-key-is-undone", NULL,
                        test_discarded_row_of_a_blocked_key_is_undone);
  harness_add_with_data("/partial-start/discarded-row-waits-for-late-disks", "",
                        test_discarded_row_of_a_blocked_key_is_undone);
  harness_add("/partial-start/late-disks-are-accepted", test_late_disks_are_accepted);
  harness_add("/partial-start/write-to-blocked-key-is-kept", test_write_to_blocked_key_is_kept);
  harness_add("/partial-start/first-returning-replica-gets-acknowledged-value",
              test_first_returning_replica_gets_acknowledged_value);
  harness_add("/partial-start/replicas-agree-on-undecidable-write",
              test_replicas_agree_on_undecidable_write);
  harness_add("/partial-start/catchup-retries-an-unresponsive-replica",
              test_catchup_retries_an_unresponsive_replica);
}
