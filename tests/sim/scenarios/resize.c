/* resize.c - tests changes of the number of nodes or replicas while a node is
 * unavailable or has a bad disk (resize.c, rebalance.c, recovery.c, catchup.c). */
#include "cluster/engine_status.h"
#include "harness.h"

static gboolean has_3_nodes(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.nodes == 3;
}

static gboolean are_3_left(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_nodes(harness->coordinator) == 3 && !harness_meta(harness, 4).has_view &&
         !harness_meta(harness, 5).has_view && qfs_coordinator_is_quiet(harness->coordinator);
}

static gboolean is_serving(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_serving(harness->coordinator);
}

/* Returns a store that has shrunk from five nodes to three while node 2 was unavailable. */
static Harness *shrink_without_node_2(guint replicas) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness->unavailable = NODES(2);
  harness_crash(harness, 2);
  harness_wait_idle(harness, NODES(1, 3, 4, 5));
  qfs_coordinator_resize(harness->coordinator, 3, replicas);
  harness_run_until(harness, has_3_nodes, NULL);
  return harness;
}

static void test_departing_nodes_stay_while_a_key_has_one_replica(void) {
  for (guint evicts = 0; evicts <= 1; evicts++) {
    Harness *harness = shrink_without_node_2(2);
    harness_run(harness, 20 * HARNESS_SECOND);
    g_assert_true(harness_meta(harness, 4).has_view && harness_meta(harness, 5).has_view);
    g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
    if (evicts)
      g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_EVICT), ==, QFS_OK);
    else
      harness->unavailable = 0;
    harness_run_until(harness, are_3_left, NULL);
    harness_assert_value(harness, "key", "new");
    harness_free(harness);
  }
}

static void test_recovery_tolerates_node_that_missed_a_shrink(void) {
  /* Node 2 is the first to answer at the next start. Recovery must wait for the other nodes and
   * must not fail. */
  Harness *harness = shrink_without_node_2(3);
  harness_run_until(harness, are_3_left, NULL);
  harness_kill(harness);
  harness->unavailable = 0;
  harness->config.nodes = 3;
  harness_drop_requests(harness, 1, HARNESS_ALL);
  harness_drop_requests(harness, 3, HARNESS_ALL);
  harness_begin(harness);
  harness_run(harness, 5 * HARNESS_SECOND);
  g_assert_null(qfs_coordinator_failure(harness->coordinator));
  harness_drop_requests(harness, 1, 0);
  harness_drop_requests(harness, 3, 0);
  harness_run_until(harness, is_serving, NULL);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static gboolean has_2_nodes(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_nodes(harness->coordinator) == 2;
}

static void test_departing_node_is_removed_after_a_repair(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness->remove_us = HARNESS_SECOND / 2;
  qfs_coordinator_resize(harness->coordinator, 2, 2);
  harness_run_until(harness, has_2_nodes, NULL);
  harness_run(harness, HARNESS_SECOND / 10);
  /* The repair begins while node 3 is being removed, and ends after that. */
  mem_disk_corrupt_row(harness->node[1].disk, "key");
  harness_drop_replies(harness, 2, HARNESS_TYPE(INSPECT));
  QfsRequest *scrub = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  scrub->flags.scrub = QFS_SCRUB_VERIFY;
  harness_assert_value(harness, "key", "value");
  g_assert_cmpint(harness_wait(harness, scrub), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND * 3 / 4);
  harness_drop_replies(harness, 2, 0);
  harness_wait_idle(harness, qfs_node_set_all(2));
  harness_free(harness);
}

static gboolean has_3_replicas(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.replicas == 3;
}

static gboolean has_4_replicas(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.replicas == 4;
}

static gboolean is_with_3(Harness *harness, gconstpointer unused) {
  return qfs_node_set_has(qfs_coordinator_in_sync(harness->coordinator), 3);
}

static gboolean is_stored_at_1(Harness *harness, gconstpointer in_sync) {
  return harness_meta(harness, 1).view.in_sync == *(const QfsNodeSet *)in_sync;
}

static void leave(Harness *harness, guint node, QfsNodeSet others) {
  harness->unavailable |= QFS_NODE_BIT(node);
  harness_crash(harness, node);
  harness_run_until(harness, is_stored_at_1, &others);
}

static void test_returning_node_gets_newly_assigned_keys(void) {
  /* The number of replicas grows while node 3 is unavailable, so that node must store keys that
   * it never had. It returns together with other nodes, when the in-sync nodes alone lack some
   * of those keys. It must have them once it is in sync. */
  Harness *harness = harness_new(9, 3);
  const QfsNodeSet others = NODES(1, 2, 4, 5, 6, 7, 8, 9);
  leave(harness, 3, others);
  qfs_coordinator_resize(harness->coordinator, 9, 4);
  harness_run_until(harness, has_4_replicas, NULL);
  harness->replicas = 4;
  g_autofree char *key = harness_key_with_next(harness, "key", NODES(2, 3, 6, 8), 3, 7);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, others);
  leave(harness, 6, NODES(1, 2, 4, 5, 7, 8, 9));
  leave(harness, 7, NODES(1, 2, 4, 5, 8, 9));
  leave(harness, 8, NODES(1, 2, 4, 5, 9));
  harness_kill(harness);
  harness->unavailable = QFS_NODE_BIT(2);
  g_assert_true(harness_start(harness));
  harness_run_until(harness, is_with_3, NULL);
  g_assert_nonnull(harness_row(harness, 3, key));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_1_replica(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 2).view.replicas == 1;
}

static gboolean asked_2_for_chunks(Harness *harness, gconstpointer before) {
  return harness->sent[2][QFS_MESSAGE_SCAN_CHUNKS] > GPOINTER_TO_UINT(before);
}

static void test_reducing_then_raising_replicas_keeps_rows(void) {
  /* The store goes from three replicas to one and back to three. Node 2, whose disk hangs, is
   * asked for its stray rows in between and then becomes their replica again. Its late answer
   * must not cause those rows to be removed. */
  Harness *harness = harness_new(3, 3);
  harness->replicas = 1;
  g_autofree char *key = harness_key(harness, "key", NODES(1)), *value = g_strnfill(200000, 'v');
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  qfs_coordinator_resize(harness->coordinator, 3, 1);
  harness_run_until(harness, has_1_replica, NULL);
  harness_stall(harness, 2, 2 * HARNESS_SECOND);
  harness_run_until(harness, asked_2_for_chunks,
                    GUINT_TO_POINTER(harness->sent[2][QFS_MESSAGE_SCAN_CHUNKS]));
  const guint discards = harness->sent[2][QFS_MESSAGE_DISCARD];
  qfs_coordinator_resize(harness->coordinator, 3, 3);
  harness_run_until(harness, has_3_replicas, NULL);
  /* The comparison at the end of the rebalance would restore the rows, and so hide the mistake. */
  g_assert_cmpuint(harness->sent[2][QFS_MESSAGE_DISCARD], ==, discards);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 1);
  harness->unavailable |= NODES(3);
  harness_crash(harness, 3);
  g_autofree char *found = harness_get(harness, key);
  g_assert_true(g_strcmp0(found, value) == 0);
  harness_free(harness);
}

static gboolean asked_1_to_sync(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_SYNC] > GPOINTER_TO_UINT(before);
}

static void test_rebalance_restarts_after_a_late_node_failure(void) {
  /* The number of replicas grows, and a node fails when all copies are made but not yet durable.
   * The rebalance must restart without that node and finish, so that the key survives three more
   * failures. */
  Harness *harness = harness_new(9, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3, 4));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(9));
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC));
  qfs_coordinator_resize(harness->coordinator, 9, 4);
  harness_run_until(harness, asked_1_to_sync, GUINT_TO_POINTER(harness->sent[1][QFS_MESSAGE_SYNC]));
  harness_make_unavailable(harness, 9);
  harness_drop_requests(harness, 1, 0);
  harness_run_until(harness, has_4_replicas, NULL);
  harness_wait_idle(harness, qfs_node_set_all(8));
  harness_make_unavailable(harness, 4);
  harness_make_unavailable(harness, 2);
  harness_make_unavailable(harness, 3);
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static gboolean has_5_nodes(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.nodes == 5;
}

static void test_grown_store_survives_the_loss_of_a_node(void) {
  /* The daemon is killed as soon as the store has grown by two slow nodes, and an old node is
   * lost. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness->nodes = harness->config.nodes = 5;
  for (guint i = 4; i <= 5; i++) {
    harness->node[i].disk = mem_disk_new(i);
    harness_slow_down(harness, i, HARNESS_ALL, HARNESS_SECOND / 1000);
  }
  qfs_coordinator_resize(harness->coordinator, 5, 3);
  harness_run_until(harness, has_5_nodes, NULL);
  harness_kill(harness);
  harness->unavailable = NODES(2);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, "key", "value");
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_free(harness);
}

/* ---- Resizes while one disk is bad ---- */

#define LARGE_BYTES 400000

typedef enum {
  ROW_MISSING,
  ROW_OUTDATED,
  ROW_UNDELETED,
  ROW_CORRUPT,
  CHUNK_MISSING,
  CHUNKS_CORRUPT,
  DAMAGES
} Damage;

static void set_row(Harness *harness, guint node, const char *key, const QfsRecord *record) {
  mem_disk_begin(harness->node[node].disk);
  mem_disk_set_row(harness->node[node].disk, key, record);
  mem_disk_commit(harness->node[node].disk, TRUE);
}

static void damage_chunks(MemDisk *disk, Damage damage) {
  g_autoptr(GPtrArray) chunks = qfs_chunks_new();
  for (GTreeNode *at = g_tree_node_first(disk->chunks); at != NULL; at = g_tree_node_next(at))
    g_ptr_array_add(chunks, qfs_chunk_copy(g_tree_node_value(at)));
  g_assert_cmpuint(chunks->len, >, 3);
  for (guint i = 0; damage == CHUNKS_CORRUPT && i < chunks->len; i++)
    mem_disk_corrupt_chunk(disk, chunks->pdata[i]);
  if (damage == CHUNK_MISSING) {
    mem_disk_begin(disk);
    mem_disk_unset_chunk(disk, chunks->pdata[1]);
    mem_disk_commit(disk, TRUE);
  }
}

/* Writes `key` and damages it on `node`. Returns the correct value, which the caller frees. */
static char *write_and_damage(Harness *harness, const char *key, guint node, Damage damage) {
  const QfsNodeSet all = qfs_node_set_all(harness->nodes);
  char *value = damage == ROW_UNDELETED ? NULL : g_strnfill(LARGE_BYTES, 'v');
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, all);
  g_autoptr(QfsRecord) old = qfs_record_copy(harness_row(harness, node, key));
  g_assert_cmpint(value != NULL ? harness_put(harness, key, value) : harness_remove(harness, key),
                  ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 12 * HARNESS_SECOND);
  harness_wait_idle(harness, all);
  g_assert_true((harness_row(harness, node, key) == NULL) == (value == NULL));
  if (damage == ROW_CORRUPT)
    mem_disk_corrupt_row(harness->node[node].disk, key);
  else if (damage >= CHUNK_MISSING)
    damage_chunks(harness->node[node].disk, damage);
  else
    set_row(harness, node, key, damage == ROW_MISSING ? NULL : old);
  return value;
}

static void resize(Harness *harness, guint nodes, guint replicas) {
  for (; harness->nodes < nodes; harness->nodes++)
    harness->node[harness->nodes + 1].disk = mem_disk_new(harness->nodes + 1);
  qfs_coordinator_resize(harness->coordinator, nodes, replicas);
}

static void test_rename_needs_two_filled_nodes(void) {
  Harness *harness = harness_new(2, 2);
  g_assert_cmpint(harness_put(harness, "from", "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  /* The new node is never filled, because its sources do not answer. */
  for (guint i = 1; i <= 2; i++)
    harness_drop_replies(harness, i, HARNESS_TYPE(SCAN_CHUNKS));
  resize(harness, 3, 2);
  harness->config.nodes = 3;
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_cmpuint(harness_meta(harness, 2).view.nodes, ==, 3);
  harness_write_only_to(harness, NODES(2), harness_two_keys(QFS_REQUEST_RENAME, "from", "to"));
  g_assert_cmpuint(harness_intents(harness, 2), ==, 1);
  for (guint i = 1; i <= 2; i++)
    harness_drop_replies(harness, i, 0);
  harness_drop_requests(harness, 3, HARNESS_TYPE(INTENTS) | HARNESS_TYPE(WIPE));
  harness_set_down(harness, NODES(1));
  harness_run(harness, HARNESS_SECOND / 2);
  harness_kill(harness);
  if (harness_row(harness, 2, "to") != NULL)
    mem_disk_corrupt_page(harness->node[2].disk, "to");
  harness_drop_requests(harness, 3, 0);
  harness_set_down(harness, 0);
  harness_wait_idle(harness, NODES(1, 2, 3));
  harness_assert_value(harness, "to", "value");
  harness_assert_value(harness, "from", NULL);
  harness_free(harness);
}

static void assert_large_value(Harness *harness, const char *key, const char *value) {
  g_autofree char *found = harness_get(harness, key);
  g_assert_true(g_strcmp0(found, value) == 0);
}

static void test_shrink_survives_one_bad_disk(void) {
  static const guint sizes[][2] = {{1, 1}, {2, 2}, {3, 3}, {5, 1}};
  for (guint size = 0; size < G_N_ELEMENTS(sizes); size++)
    for (Damage damage = 0; damage < DAMAGES; damage++)
      for (guint node = 3; node <= 5; node++) {
        Harness *harness = harness_new(5, 3);
        g_autofree char *key = harness_key(harness, "key", NODES(3, 4, 5));
        g_autofree char *value = write_and_damage(harness, key, node, damage);
        resize(harness, sizes[size][0], sizes[size][1]);
        harness_wait_idle(harness, qfs_node_set_all(sizes[size][0]));
        assert_large_value(harness, key, value);
        harness_free(harness);
      }
}

static void test_growth_survives_one_bad_disk(void) {
  for (Damage damage = 0; damage < DAMAGES; damage++)
    for (guint node = 1; node <= 3; node++) {
      Harness *harness = harness_new(3, 3);
      g_autofree char *key = NULL;
      for (guint i = 0;
           key == NULL || qfs_placement_replica_set(qfs_key_hash(key), qfs_node_set_all(5), 3) !=
                              NODES(node, 4, 5);
           i++) {
        g_free(key);
        key = g_strdup_printf("key%u", i);
      }
      g_autofree char *value = write_and_damage(harness, key, node, damage);
      resize(harness, 5, 3);
      harness_wait_idle(harness, qfs_node_set_all(5));
      assert_large_value(harness, key, value);
      harness_free(harness);
    }
}

static void test_rebalance_continues_after_corrupt_rows(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = write_and_damage(harness, "key", 3, CHUNKS_CORRUPT);
  const guint scans = harness->sent[1][QFS_MESSAGE_SCAN_CHUNKS];
  resize(harness, 2, 2);
  harness_run_until(harness, has_2_nodes, NULL);
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_SCAN_CHUNKS], ==, scans + 1);
  assert_large_value(harness, "key", value);
  harness_free(harness);
}

static gboolean asked_1_for_chunk_digests(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_DIGEST_CHUNKS] > GPOINTER_TO_UINT(before);
}

static void test_write_after_the_comparison_reaches_new_replicas(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  const guint digests = harness->sent[1][QFS_MESSAGE_DIGEST_CHUNKS];
  harness_drop_requests(harness, 1, HARNESS_TYPE(DIGEST_CHUNKS));
  resize(harness, 1, 1);
  harness_run_until(harness, asked_1_for_chunk_digests, GUINT_TO_POINTER(digests));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 2);
  g_assert_nonnull(harness_row(harness, 1, key));
  harness_drop_requests(harness, 1, 0);
  harness_wait_idle(harness, qfs_node_set_all(1));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

static QfsEngineStatus *status_of(Harness *harness) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  return status;
}

static void test_resize_waits_for_a_second_replica(void) {
  /* The only replica that is available has lost the write. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_autofree char *value = write_and_damage(harness, key, 2, ROW_OUTDATED);
  harness_make_unavailable(harness, 3);
  resize(harness, 2, 2);
  harness_run(harness, 20 * HARNESS_SECOND);
  QfsEngineStatus *status = status_of(harness);
  g_assert_cmpstr(status->resize_waits_for, ==, "node 3");
  qfs_engine_status_free(status);
  harness->unavailable = 0;
  harness_run_until(harness, has_2_nodes, NULL);
  harness_wait_idle(harness, qfs_node_set_all(2));
  assert_large_value(harness, key, value);
  harness_free(harness);
}

static void test_eviction_ends_the_wait_for_a_second_replica(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_autofree char *value = write_and_damage(harness, key, 3, ROW_OUTDATED);
  harness_make_unavailable(harness, 3);
  resize(harness, 2, 2);
  harness_run(harness, 20 * HARNESS_SECOND);
  g_assert_cmpint(harness_node_command(harness, 3, QFS_NODE_EVICT), ==, QFS_OK);
  harness_run_until(harness, has_2_nodes, NULL);
  assert_large_value(harness, key, value);
  harness_free(harness);
}

static gboolean is_failing(Harness *harness, gconstpointer expected) {
  QfsEngineStatus *status = status_of(harness);
  const gboolean result = expected != NULL ? status->failing_job != NULL &&
                                                 g_str_has_prefix(status->failing_job, expected)
                                           : status->failing_job == NULL;
  qfs_engine_status_free(status);
  return result;
}

static void test_status_shows_a_repair_that_keeps_failing(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = write_and_damage(harness, "key", 1, CHUNK_MISSING);
  harness->full = NODES(1);
  harness->full_types = HARNESS_TYPE(REPAIR);
  resize(harness, 1, 1);
  harness_run_until(harness, is_failing, "a repair keeps failing on node 1: ");
  g_assert_cmpuint(qfs_coordinator_nodes(harness->coordinator), ==, 3);
  harness->full = 0;
  harness_wait_idle(harness, qfs_node_set_all(1));
  g_assert_true(is_failing(harness, NULL));
  assert_large_value(harness, "key", value);
  harness_free(harness);
}

static void test_keys_spread_over_all_nodes(void) {
  Harness *harness = harness_new(5, 3);
  guint rows[6] = {0};
  for (guint i = 0; i < 200; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    harness_run(harness, HARNESS_SECOND / 10);
    for (guint node = 1; node <= 5; node++)
      rows[node] += harness_row(harness, node, key) != NULL;
  }
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpfloat_with_epsilon(rows[node], 200.0 * 3 / 5, 30);
  harness_free(harness);
}

/* Sets one bit of *data for each quarter of the progress that the status shows. */
static gboolean has_grown(Harness *harness, gconstpointer data) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  const gboolean is_over = status->node[3].in_sync && !status->resizing;
  if (status->node[3].state == QFS_NODE_STATE_REBUILDING) {
    g_assert_true(status->resizing && status->added_nodes == NODES(4));
    *(guint *)data |= 1u << status->resize_progress / 25;
  }
  qfs_engine_status_free(status);
  return is_over;
}

static void test_growth_shows_progress_and_checks_no_pages(void) {
  Harness *harness = harness_new(3, 3);
  for (guint i = 0; i < 200; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness->node[++harness->nodes].disk = mem_disk_new(4);
  harness->row_us = 8000;
  guint quarters = 0;
  qfs_coordinator_resize(harness->coordinator, 4, 3);
  harness_run_until(harness, has_grown, &quarters);
  g_assert_cmphex(quarters, ==, 0xf);
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_VERIFY_PAGES], ==, 0);
  harness_free(harness);
}

void add_resize_scenarios(void) {
  harness_add("/resize/growth-shows-progress-and-checks-no-pages",
              test_growth_shows_progress_and_checks_no_pages);
  harness_add("/resize/keys-spread-over-all-nodes", test_keys_spread_over_all_nodes);
  harness_add("/resize/rename-needs-two-filled-nodes", test_rename_needs_two_filled_nodes);
  harness_add("/resize/write-after-the-comparison-reaches-new-replicas",
              test_write_after_the_comparison_reaches_new_replicas);
  harness_add("/resize/shrink-survives-one-bad-disk", test_shrink_survives_one_bad_disk);
  harness_add("/resize/growth-survives-one-bad-disk", test_growth_survives_one_bad_disk);
  harness_add("/resize/rebalance-continues-after-corrupt-rows",
              test_rebalance_continues_after_corrupt_rows);
  harness_add("/resize/resize-waits-for-a-second-replica", test_resize_waits_for_a_second_replica);
  harness_add("/resize/eviction-ends-the-wait-for-a-second-replica",
              test_eviction_ends_the_wait_for_a_second_replica);
  harness_add("/resize/status-shows-a-repair-that-keeps-failing",
              test_status_shows_a_repair_that_keeps_failing);
  harness_add("/resize/departing-node-is-removed-after-a-repair",
              test_departing_node_is_removed_after_a_repair);
  harness_add("/resize/departing-nodes-stay-while-a-key-has-one-replica",
              test_departing_nodes_stay_while_a_key_has_one_replica);
  harness_add("/resize/grown-store-survives-the-loss-of-a-node",
              test_grown_store_survives_the_loss_of_a_node);
  harness_add("/resize/reducing-then-raising-replicas-keeps-rows",
              test_reducing_then_raising_replicas_keeps_rows);
  harness_add("/resize/rebalance-restarts-after-a-late-node-failure",
              test_rebalance_restarts_after_a_late_node_failure);
  harness_add("/resize/returning-node-gets-newly-assigned-keys",
              test_returning_node_gets_newly_assigned_keys);
  harness_add("/resize/recovery-tolerates-node-that-missed-a-shrink",
              test_recovery_tolerates_node_that_missed_a_shrink);
}
