/* shared_disk.c - tests a running daemon whose nodes return without their unsynced writes. */
#include "cluster/engine_status.h"
#include "harness.h"

#define SIZE (3 * QFS_CHUNK_SIZE)
#define HISTORY_S 200
#define ROUNDS_MAX 12

static Harness *harness_with_trash(void) {
  Harness *harness = harness_new(5, 3);
  harness_kill(harness);
  harness->config.has_history = TRUE;
  harness->config.history_s = HISTORY_S;
  harness->config.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(5));
  return harness;
}

static gboolean accepts_writes(Harness *harness, gconstpointer unused) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  const gboolean accepts = status->quorum && !status->recovering;
  qfs_engine_status_free(status);
  return accepts;
}

static gboolean refuses_writes(Harness *harness, gconstpointer unused) {
  return !accepts_writes(harness, NULL);
}

/* Returns at the moment at which the store has recovered. */
static void remount_disk(Harness *harness) {
  harness_run(harness, HARNESS_SECOND / 100);
  harness_set_down(harness, qfs_node_set_all(harness->nodes));
  for (guint i = 1; i <= harness->nodes; i++)
    mem_disk_lose_power(harness->node[i].disk, 0);
  harness_run(harness, HARNESS_SECOND);
  harness_set_down(harness, 0);
  harness_run_until(harness, accepts_writes, NULL);
}

/* Deletes and creates the file `rounds` times, and returns its last value. Each trash entry is a
 * prerequisite of the later versions, so these writes are sent again one after another. */
static char *recreate(Harness *harness, guint rounds, gsize size) {
  g_assert_cmpint(harness_put(harness, "f", "synced"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  char *value = NULL;
  for (guint i = 0; i < rounds; i++) {
    g_free(value);
    value = g_strnfill(size, (char)('a' + i));
    g_assert_cmpint(harness_remove(harness, "f"), ==, QFS_OK);
    g_assert_cmpint(harness_put(harness, "f", value), ==, QFS_OK);
  }
  return value;
}

static void test_first_read_is_not_stale(void) {
  for (guint rounds = 1; rounds <= ROUNDS_MAX; rounds++) {
    Harness *harness = harness_with_trash();
    g_autofree char *value = recreate(harness, rounds, 1);
    remount_disk(harness);
    harness_assert_value(harness, "f", value);
    harness_free(harness);
  }
}

static void test_first_append_extends_newest(void) {
  for (guint rounds = 1; rounds <= ROUNDS_MAX; rounds++) {
    Harness *harness = harness_with_trash();
    g_autofree char *value = recreate(harness, rounds, SIZE);
    remount_disk(harness);
    g_assert_cmpint(harness_wait(harness, harness_append_request("f", "!")), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(5));
    g_autofree char *wanted = g_strconcat(value, "!", NULL), *got = harness_get(harness, "f");
    g_assert_true(g_str_equal(got, wanted));
    harness_free(harness);
  }
}

/* All replicas of the key share a disk. No recovery begins while nodes 2 and 3 are opening, so node 1
 * catches up from the two other nodes, which never had the key. */
static void test_catchup_receives_lost_write(void) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "f", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, "synced"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  g_autofree char *value = g_strnfill(SIZE, 'u');
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 100);
  const guint64 timestamp = harness_row(harness, 1, key)->timestamp;
  for (guint i = 1; i <= 3; i++) {
    harness_crash(harness, i);
    mem_disk_lose_power(harness->node[i].disk, 0);
    /* On node 1 the record waits for its chunks, so it arrives after all copies of the catch-up. */
    if (i == 1)
      harness_slow_down(harness, i, HARNESS_TYPE(CHUNKS), HARNESS_SECOND / 20);
    else
      harness_drop_replies(harness, i, HARNESS_TYPE(HELLO));
  }
  g_assert_cmpuint(harness_row(harness, 1, key)->timestamp, <, timestamp);
  harness_run_until(harness, refuses_writes, NULL);
  harness_run_until(harness, accepts_writes, NULL);
  g_assert_cmpuint(harness_row(harness, 1, key)->timestamp, ==, timestamp);
  g_autofree char *got = harness_get(harness, key);
  g_assert_true(g_strcmp0(got, value) == 0);
  harness_free(harness);
}

/* The recovery finds the intent that the coordinator has just sent again, and removes it. A power
 * failure then takes the unsynced writes of one node, which has the only copy of one name. */
static void test_recovered_rename_is_flushed(void) {
  for (guint survivor = 1; survivor <= 2; survivor++) {
    Harness *harness = harness_new(2, 1);
    g_autofree char *from = harness_key(harness, "from", NODES(1)),
                    *to = harness_key(harness, "to", NODES(2));
    g_assert_cmpint(harness_put(harness, to, "value"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(2));
    /* The first recovery with an intent flushes anyway, to discard the writes of earlier runs. */
    g_assert_cmpint(harness_rename(harness, to, from), ==, QFS_OK);
    remount_disk(harness);
    harness_wait_idle(harness, qfs_node_set_all(2));
    g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
    remount_disk(harness);
    harness_lose_power(harness, NODES(survivor));
    g_assert_true(harness_start(harness));
    harness_assert_value(harness, from, NULL);
    harness_assert_value(harness, to, "value");
    harness_free(harness);
  }
}

void add_shared_disk_scenarios(void) {
  harness_add("/shared-disk/catchup-receives-lost-write", test_catchup_receives_lost_write);
  harness_add("/shared-disk/first-read-is-not-stale", test_first_read_is_not_stale);
  harness_add("/shared-disk/first-append-extends-newest", test_first_append_extends_newest);
  harness_add("/shared-disk/recovered-rename-is-flushed", test_recovered_rename_is_flushed);
}
