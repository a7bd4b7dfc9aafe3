/* idle.c - tests the loss of nodes while the daemon is stopped
 * (cluster/embedded/membership/idle.c). Durable data must stay available whichever minority of
 * nodes is missing. A key with a write that was not yet durable must never return an older
 * version. */
#include "cluster/engine_status.h"
#include "harness.h"

#define N_KEYS 20

static char *some_key(guint i) {
  return g_strdup_printf("key%u", i);
}

static void put_all(Harness *harness, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  }
}

static void assert_all(Harness *harness, const char *value) {
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    harness_assert_value(harness, key, value);
  }
}

typedef enum { CLEAN, KILLED, POWER, WAYS } Way;

static gboolean is_closed(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_quiet(harness->coordinator);
}

static void end(Harness *harness, Way way) {
  if (way == CLEAN) {
    qfs_coordinator_shutdown(harness->coordinator);
    harness_run_until(harness, is_closed, NULL);
    harness_kill(harness);
    return;
  }
  harness_run(harness, HARNESS_SECOND); /* Let the store become idle. */
  if (way == KILLED)
    harness_kill(harness);
  else
    harness_lose_power(harness, 0);
}

/* Combines each way of ending the daemon with each set of `lost` missing nodes, and checks that
 * all keys stay readable and writable. */
static void check_losses(guint nodes, guint replicas, guint lost) {
  for (Way way = CLEAN; way < WAYS; way++)
    for (QfsNodeSet unavailable = 1; unavailable < QFS_NODE_BIT(nodes + 1); unavailable++) {
      if (qfs_node_set_count(unavailable) != lost)
        continue;
      Harness *harness = harness_new(nodes, replicas);
      put_all(harness, "value");
      end(harness, way);
      harness->unavailable = unavailable;
      g_assert_true(harness_start(harness));
      assert_all(harness, "value");
      put_all(harness, "newer");
      assert_all(harness, "newer");
      /* Restart again, because writes made without the missing nodes must become durable too. */
      end(harness, way);
      g_assert_true(harness_start(harness));
      assert_all(harness, "newer");
      harness->unavailable = 0;
      harness_wait_idle(harness, qfs_node_set_all(nodes));
      assert_all(harness, "newer");
      harness_free(harness);
    }
}

static void test_store_survives_losing_any_two_of_five_nodes(void) {
  check_losses(5, 3, 2);
}
static void test_store_survives_losing_any_three_of_seven_nodes(void) {
  check_losses(7, 4, 3);
}

/* Returns an idle store that contains `key`. From then on, the nodes numbered above `reached`
 * drop requests of the types in `others_lose`. */
static Harness *only_for(guint nodes, guint replicas, guint reached, const char *key,
                         guint others_lose) {
  Harness *harness = harness_new(nodes, replicas);
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  for (guint i = reached + 1; i <= nodes; i++)
    harness_drop_requests(harness, i, others_lose);
  return harness;
}

static void start_without(Harness *harness, guint reached, const char *key) {
  for (guint i = reached + 1; i <= harness->nodes; i++)
    harness_drop_requests(harness, i, 0);
  harness->unavailable = qfs_node_set_all(reached);
  g_assert_true(harness_start(harness));
  g_assert_true(qfs_coordinator_is_blocked(harness->coordinator, key));
}

static void end_with_all(Harness *harness, const char *key) {
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static char *key_of_first(guint nodes, QfsNodeSet owners) {
  Harness *harness = harness_new(nodes, qfs_node_set_count(owners));
  char *key = harness_key(harness, "key", owners);
  harness_free(harness);
  return key;
}

static void test_write_invalidates_the_idle_marker(void) {
  /* After an idle period, nodes 1 and 2 acknowledge a write that does not become durable. A
   * start without those nodes must block the key, because a newer version may exist. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND * 2 / 3);
  harness_kill(harness);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

static void test_write_waits_until_majority_leaves_idle_state(void) {
  /* No write may be acknowledged while only nodes 1 and 2 know that the idle period has ended. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY) | HARNESS_TYPE(WAKE));
  QfsRequest *request = harness_put_request(key, "new");
  harness_submit(harness, request);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_false(harness_is_answered(request));
  harness_drop_requests(
      harness, 5, 0); /* The coordinator repeats its WAKE request, which now reaches node 5. */
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_kill(harness);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

static void test_fsync_makes_the_end_of_idle_state_durable(void) {
  /* After an idle period, fsync(2) puts a write on stable storage on nodes 1 and 2. After a
   * power failure, the other nodes must still know that the store was not idle, and must block
   * the key. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 3));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY) | HARNESS_TYPE(SYNC));
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL)), ==,
                  QFS_OK);
  harness_lose_power(harness, 0);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

static gboolean is_member(Harness *harness, gconstpointer node) {
  return !harness_is_out_of_sync(harness, node);
}

static void replace(Harness *harness, guint node) {
  const QfsNodeSet unavailable = harness->unavailable;
  harness_make_unavailable(harness, node);
  mem_disk_erase(harness->node[node].disk);
  harness->unavailable = unavailable;
  harness_run_until(harness, is_member, GUINT_TO_POINTER(node));
}

static void test_rebuilt_node_learns_that_idle_state_ended(void) {
  /* Nodes 1 to 3 know that an idle period has ended, and nodes 1 and 2 have a new write. Node 3
   * is then rebuilt and receives no further WAKE request. It must learn from the view that the
   * store is not idle. */
  g_autofree char *key = key_of_first(5, NODES(1, 2, 4));
  Harness *harness = only_for(5, 3, 2, key, HARNESS_TYPE(APPLY) | HARNESS_TYPE(WAKE));
  harness_drop_requests(harness, 3, 0);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_drop_requests(harness, 3, HARNESS_TYPE(WAKE));
  replace(harness, 3);
  harness_kill(harness);
  start_without(harness, 2, key);
  end_with_all(harness, key);
}

/* Returns an idle store in which the nodes `behind` are down and have missed the value "new". */
static Harness *store_with_stragglers(guint nodes, QfsNodeSet behind) {
  Harness *harness = harness_new(nodes, 3);
  put_all(harness, "old");
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  for (guint i = 1; i <= nodes; i++)
    if (qfs_node_set_has(behind, i))
      harness_make_unavailable(harness, i);
  put_all(harness, "new");
  harness_wait_idle(harness, qfs_node_set_all(nodes) & ~behind);
  return harness;
}

static void assert_serves(Harness *harness) {
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes) & ~harness->unavailable);
  assert_all(harness, "new");
  put_all(harness, "newer");
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes));
  assert_all(harness, "newer");
}

static void test_other_majority_serves_after_a_restart(void) {
  for (Way way = CLEAN; way < WAYS; way++)
    for (QfsNodeSet unavailable = 1; unavailable < qfs_node_set_all(5); unavailable++) {
      if (qfs_node_set_count(unavailable) != 2)
        continue;
      Harness *harness = store_with_stragglers(5, NODES(2, 3));
      end(harness, way);
      harness->unavailable = unavailable;
      g_assert_true(harness_start(harness));
      assert_serves(harness);
      harness_free(harness);
    }
}

static void test_other_majority_takes_over_a_running_store(void) {
  /* After the restart, the daemon does not know which writes nodes 2 and 3 have missed. */
  Harness *harness = store_with_stragglers(5, NODES(2, 3));
  end(harness, CLEAN);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(1, 4, 5));
  harness->unavailable = NODES(4, 5);
  harness_crash(harness, 4);
  harness_crash(harness, 5);
  assert_serves(harness);
  harness_free(harness);
}

/* Starts without `unavailable`, and checks that the store serves nothing until those nodes return. */
static void assert_waits_for(Harness *harness, QfsNodeSet unavailable) {
  harness->unavailable = unavailable;
  g_assert_false(harness_start(harness));
  for (guint i = 0; i < N_KEYS; i++) {
    g_autofree char *key = some_key(i);
    g_assert_cmpint(harness_read(harness, key), ==, QFS_NO_QUORUM);
  }
  harness->unavailable = 0;
  assert_serves(harness);
  harness_free(harness);
}

static void test_majority_without_any_replica_of_a_key_waits(void) {
  Harness *harness = store_with_stragglers(7, NODES(1, 2));
  end(harness, CLEAN);
  assert_waits_for(harness, NODES(5, 6, 7));
}

static void test_majority_with_an_emptied_member_waits(void) {
  Harness *harness = store_with_stragglers(5, NODES(2, 3));
  end(harness, CLEAN);
  mem_disk_erase(harness->node[1].disk);
  assert_waits_for(harness, NODES(4, 5));
}

static void test_other_majority_waits_for_a_recent_write(void) {
  Harness *harness = store_with_stragglers(5, NODES(2, 3));
  harness_drop_requests(harness, 1, HARNESS_TYPE(APPLY));
  g_assert_cmpint(harness_put(harness, "recent", "value"), ==, QFS_OK);
  harness_kill(harness);
  harness_drop_requests(harness, 1, 0);
  assert_waits_for(harness, NODES(4, 5));
}

static void test_leftover_intent_does_not_undo_a_rename(void) {
  /* Node 3 leaves with the intent of a rename that the others finish. In the end, only node 1 has
   * the new name, and it is not in sync. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2, 3));
  g_autofree char *to = harness_key_with_next(harness, "to", NODES(3, 4, 5), 3, 1);
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 3, HARNESS_TYPE(COMMIT));
  harness_make_unavailable(harness, 2);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_make_unavailable(harness, 3);
  harness_drop_requests(harness, 3, 0);
  harness_wait_idle(harness, NODES(1, 4, 5));
  g_assert_cmpuint(harness_intents(harness, 3), ==, 1);
  /* Otherwise the tombstone would show that the rename has taken effect. */
  g_assert_cmpint(harness_put(harness, from, "again"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 4, 5));
  harness->unavailable = NODES(1, 3);
  harness_crash(harness, 1);
  harness_wait_idle(harness, NODES(2, 4, 5));
  end(harness, CLEAN);
  harness->unavailable = NODES(4, 5);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(1, 2, 3));
  harness_assert_value(harness, from, "again");
  harness_assert_value(harness, to, "value");
  harness_free(harness);
}

static void test_stand_in_gives_up_a_discarded_write(void) {
  /* Only node 4, which stands in for node 1, gets a write. A start without it discards the write.
   * Node 4 returns when no replica of the key is in sync. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(1, 2, 3), 1, 4);
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 1);
  harness_wait_idle(harness, NODES(2, 3, 4, 5));
  harness_write_only_to(harness, NODES(4), harness_put_request(key, "discarded"));
  harness->unavailable = NODES(1, 4);
  g_assert_true(harness_start(harness));
  harness_kill(harness);
  /* An interrupted degraded start leaves only nodes 2 and 5 in sync. */
  harness->unavailable = NODES(3);
  harness_drop_requests(harness, 1, HARNESS_TYPE(SCAN_RECORDS));
  harness_begin(harness);
  harness_run(harness, HARNESS_SECOND / 100);
  harness_kill(harness);
  harness_drop_requests(harness, 1, 0);
  g_assert_cmpuint(harness_meta(harness, 5).view.in_sync, ==, NODES(2, 5));
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(1, 3, 4, 5));
  g_assert_null(harness_row(harness, 4, key));
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "old");
  harness_free(harness);
}

/* ---- A trickle of small writes (cluster/embedded/replication/sync_round.c) ---- */

/* Puts "beat" once a second, and returns right after the last put, which writes `value`. */
static void trickle(Harness *harness, guint seconds, const char *value) {
  for (guint i = 1; i <= seconds; i++) {
    harness_run(harness, HARNESS_SECOND);
    g_assert_cmpint(harness_put(harness, "beat", i < seconds ? "earlier" : value), ==, QFS_OK);
  }
}

static guint64 non_durable(Harness *harness) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  const guint64 n = status->non_durable;
  qfs_engine_status_free(status);
  return n;
}

static void test_trickle_is_synced_without_storing_marks(void) {
  Harness *harness = harness_new(5, 3);
  trickle(harness, 2, "first");
  const guint64 mark = harness_meta(harness, 1).mark;
  trickle(harness, 20, "last");
  g_assert_cmpuint(non_durable(harness), ==, 1);
  harness_run(harness, HARNESS_SECOND / 2);
  g_assert_cmpuint(harness_meta(harness, 1).mark, ==, mark);
  Harness *after = harness_copy(harness, TRUE);
  g_assert_true(harness_start(after));
  harness_assert_value(after, "beat", "last");
  harness_free(after);
  g_assert_cmpuint(non_durable(harness), ==, 0);
  trickle(harness, 11, "later");
  g_assert_cmpuint(harness_meta(harness, 1).mark, >, mark);
  harness_free(harness);
}

/* Like trickle, but replaces "beat" by a rename. Returns how often node 1 stored a new mark. */
static guint trickle_of_renames(Harness *harness, guint seconds, const char *value) {
  guint marks = 0;
  for (guint i = 1; i <= seconds; i++) {
    const guint64 mark = harness_meta(harness, 1).mark;
    harness_run(harness, HARNESS_SECOND);
    g_assert_cmpint(harness_put(harness, "new", i < seconds ? "earlier" : value), ==, QFS_OK);
    g_assert_cmpint(harness_rename(harness, "new", "beat"), ==, QFS_OK);
    marks += harness_meta(harness, 1).mark != mark;
  }
  return marks;
}

static void test_renames_are_synced_without_storing_marks(void) {
  Harness *harness = harness_new(5, 3);
  trickle_of_renames(harness, 2, "first");
  g_assert_cmpuint(trickle_of_renames(harness, 40, "last"), ==, 1);
  harness_run(harness, HARNESS_SECOND / 2);
  Harness *after = harness_copy(harness, TRUE);
  g_assert_true(harness_start(after));
  harness_assert_value(after, "beat", "last");
  g_assert_cmpint(harness_read(after, "new"), ==, QFS_NOT_FOUND);
  harness_free(after);
  harness_run(harness, 2 * HARNESS_SECOND);
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpuint(harness_intents(harness, node), ==, 0);
  harness_free(harness);
}

static void test_space_returns_during_a_trickle(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *large = g_strnfill(2 * QFS_CHUNK_SIZE, 'x');
  g_assert_cmpint(harness_put(harness, "large", large), ==, QFS_OK);
  trickle_of_renames(harness, 5, "value");
  g_assert_false(harness_has_no_chunks(harness, GUINT_TO_POINTER(1)));
  g_assert_cmpint(harness_remove(harness, "large"), ==, QFS_OK);
  trickle_of_renames(harness, 1, "value");
  g_assert_true(harness_has_no_chunks(harness, GUINT_TO_POINTER(1)));
  harness_free(harness);
}

/* Checks S10 after a trickle that ended with the value "last", and frees the harness. */
static void check_idle_soon(Harness *harness) {
  /* This stands for the times of a directory, which the mount stores a second after a change. */
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND);
  for (QfsNodeSet lost = 1; lost <= qfs_node_set_all(5); lost++) {
    if (qfs_node_set_count(lost) != 2)
      continue;
    Harness *after = harness_copy(harness, TRUE);
    after->unavailable = lost;
    g_assert_true(harness_start(after));
    harness_assert_value(after, "beat", "last");
    put_all(after, "value");
    harness_free(after);
  }
  harness_free(harness);
}

static void test_store_is_idle_soon_after_a_trickle(void) {
  Harness *harness = harness_new(5, 3);
  trickle(harness, 5, "last");
  check_idle_soon(harness);
}

static void test_store_is_idle_soon_after_renames(void) {
  Harness *harness = harness_new(5, 3);
  trickle_of_renames(harness, 5, "last");
  check_idle_soon(harness);
}

static void test_collection_does_not_wait_for_a_trickle(void) {
  Harness *harness = harness_new(3, 3);
  trickle(harness, 3, "value");
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  trickle(harness, 5, "value");
  g_assert_null(harness_row(harness, 1, "key"));
  harness_free(harness);
}

void add_idle_scenarios(void) {
  harness_add("/idle/trickle/renames-are-synced-without-storing-marks",
              test_renames_are_synced_without_storing_marks);
  harness_add("/idle/trickle/store-is-idle-soon-after-renames",
              test_store_is_idle_soon_after_renames);
  harness_add("/idle/trickle/space-returns", test_space_returns_during_a_trickle);
  harness_add("/idle/trickle/is-synced-without-storing-marks",
              test_trickle_is_synced_without_storing_marks);
  harness_add("/idle/trickle/store-is-idle-soon-afterwards",
              test_store_is_idle_soon_after_a_trickle);
  harness_add("/idle/trickle/collection-does-not-wait",
              test_collection_does_not_wait_for_a_trickle);
  harness_add("/idle/stand-in-gives-up-a-discarded-write",
              test_stand_in_gives_up_a_discarded_write);
  harness_add("/idle/other-majority-serves-after-a-restart",
              test_other_majority_serves_after_a_restart);
  harness_add("/idle/other-majority-takes-over-a-running-store",
              test_other_majority_takes_over_a_running_store);
  harness_add("/idle/majority-without-any-replica-of-a-key-waits",
              test_majority_without_any_replica_of_a_key_waits);
  harness_add("/idle/majority-with-an-emptied-member-waits",
              test_majority_with_an_emptied_member_waits);
  harness_add("/idle/other-majority-waits-for-a-recent-write",
              test_other_majority_waits_for_a_recent_write);
  harness_add("/idle/leftover-intent-does-not-undo-a-rename",
              test_leftover_intent_does_not_undo_a_rename);
  harness_add("/idle/store-survives-losing-any-two-of-five-nodes",
              test_store_survives_losing_any_two_of_five_nodes);
  harness_add("/idle/store-survives-losing-any-three-of-seven-nodes",
              test_store_survives_losing_any_three_of_seven_nodes);
  harness_add("/idle/write-invalidates-the-idle-marker", test_write_invalidates_the_idle_marker);
  harness_add("/idle/write-waits-until-majority-leaves-idle-state",
              test_write_waits_until_majority_leaves_idle_state);
  harness_add("/idle/fsync-makes-the-end-of-idle-state-durable",
              test_fsync_makes_the_end_of_idle_state_durable);
  harness_add("/idle/rebuilt-node-learns-that-idle-state-ended",
              test_rebuilt_node_learns_that_idle_state_ended);
}
