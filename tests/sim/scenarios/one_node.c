/* one_node.c - tests that a disk fault on one node affects only that node. The store
 * must finish its current task and keep serving, and the node must return by itself when its
 * disk has recovered.
 *
 * Each task of the store is combined with each fault of node 2. The fault begins when the task
 * begins.
 */
#include "harness.h"

#define SICK 2
#define OTHER 4 /* The node that the tasks stop, restart and evict. */
#define WRITES                                                                                     \
  (HARNESS_TYPE(PROMISE) | HARNESS_TYPE(VIEW) | HARNESS_TYPE(APPLY) | HARNESS_TYPE(CHUNKS) |       \
   HARNESS_TYPE(INTENT) | HARNESS_TYPE(COMMIT) | HARNESS_TYPE(SYNC) | HARNESS_TYPE(REMOVE) |       \
   HARNESS_TYPE(WIPE) | HARNESS_TYPE(PURGE) | HARNESS_TYPE(REPAIR))

/* ---- faults ---- */

static void refuse(Harness *harness, guint types, QfsStatus refusal) {
  harness->full = QFS_NODE_BIT(SICK);
  harness->full_types = types;
  harness->refusal = refusal;
}

static void fill_up(Harness *harness) {
  refuse(harness, 0, QFS_NO_SPACE);
}
static void refuse_intents(Harness *harness) {
  refuse(harness, HARNESS_TYPE(INTENT), QFS_NO_SPACE);
}
static void fill_to_the_last_byte(Harness *harness) {
  refuse(harness, WRITES, QFS_NO_SPACE);
}
static void fail_writes(Harness *harness) {
  refuse(harness, WRITES, QFS_IO);
}
static void hang(Harness *harness) {
  harness_drop_requests(harness, SICK, HARNESS_ALL);
}
static void become_unavailable(Harness *harness) {
  harness->unavailable |= QFS_NODE_BIT(SICK);
  if (harness->coordinator != NULL)
    harness_crash(harness, SICK);
}

static const struct {
  const char *name;
  void (*begin)(Harness *harness);
  /* TRUE if the node reports the fault, so that the store needs no timeout to detect it. */
  gboolean is_reported;
} faults[] = {
    {"low-space", fill_up, TRUE},
    {"no-space-for-intents", refuse_intents, TRUE},
    {"full", fill_to_the_last_byte, TRUE},
    {"failing", fail_writes, TRUE},
    {"hanging", hang, FALSE},
    {"unavailable", become_unavailable, TRUE},
};

static void heal(Harness *harness) {
  refuse(harness, 0, QFS_OK);
  harness->full = 0;
  harness->unavailable &= ~QFS_NODE_BIT(SICK);
  harness_drop_requests(harness, SICK, 0);
}

/* ---- Tasks of the store ---- */

static gboolean is_serving(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_serving(harness->coordinator);
}
static gboolean is_quiet(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_quiet(harness->coordinator);
}
static gboolean is_with_other(Harness *harness, gconstpointer unused) {
  return qfs_node_set_has(qfs_coordinator_in_sync(harness->coordinator), OTHER);
}

/* Kills the daemon after a request has reached all of its replicas except node 2, so that the
 * next recovery must send the write to node 2. */
static void be_killed_at(Harness *harness, QfsRequest *request) {
  harness_drop_requests(harness, SICK, HARNESS_ALL);
  harness_submit(harness, request);
  harness_run(harness, HARNESS_SECOND / 2);
  harness_kill(harness);
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_drop_requests(harness, SICK, 0);
}

static void be_killed_at_batch(Harness *harness) {
  be_killed_at(harness, harness_two_keys(QFS_REQUEST_RENAME, "from", "to"));
}

static void be_killed_at_chunks(Harness *harness) {
  g_autofree char *large = g_strnfill(200000, 'l'),
                  *key = harness_key(harness, "chunks", NODES(1, SICK, 3));
  be_killed_at(harness, harness_put_request(key, large));
}

static void be_killed_at_record(Harness *harness) {
  g_autofree char *key = harness_key(harness, "record", NODES(1, SICK, 3));
  be_killed_at(harness, harness_put_request(key, "new"));
}

static void start(Harness *harness) {
  harness_begin(harness);
  harness_run_until(harness, is_serving, NULL);
}

static void lose_other(Harness *harness) {
  harness_make_unavailable(harness, OTHER);
  for (guint i = 0; i < 6; i++) {
    g_autofree char *key = g_strdup_printf("small%u", i);
    g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  }
  harness_run_until(harness, is_quiet, NULL);
}

static void catch_up(Harness *harness) {
  harness->unavailable &= ~QFS_NODE_BIT(OTHER);
  harness_run_until(harness, is_with_other, NULL);
}

static void ask_node(Harness *harness, QfsNodeAction action) {
  g_assert_cmpint(harness_node_command(harness, OTHER, action), ==, QFS_OK);
}

static void evict(Harness *harness) {
  ask_node(harness, QFS_NODE_EVICT);
  harness->unavailable &= ~QFS_NODE_BIT(OTHER);
  ask_node(harness, QFS_NODE_UP);
  harness_run_until(harness, is_with_other, NULL);
}

static void take_down(Harness *harness) {
  g_assert_cmpint(harness_put(harness, "small1", "newer"), ==, QFS_OK);
  ask_node(harness, QFS_NODE_DOWN);
  ask_node(harness, QFS_NODE_UP);
  harness_run_until(harness, is_with_other, NULL);
}

static gboolean has_2_replicas(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.replicas == 2;
}

static void resize(Harness *harness) {
  qfs_coordinator_resize(harness->coordinator, 5, 2);
  harness_run_until(harness, has_2_replicas, NULL);
  harness->replicas = 2;
}

static guint64 scrubs;

static gboolean has_scrubbed(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_scrubs(harness->coordinator) > scrubs;
}

/* Returns TRUE if the scrub has finished or node 2 is out of sync. A scrub compares all
 * replicas, so it waits while one is missing. */
static gboolean has_scrubbed_or_waits(Harness *harness, gconstpointer unused) {
  return has_scrubbed(harness, unused) || harness_is_out_of_sync(harness, GUINT_TO_POINTER(SICK));
}

static void scrub(Harness *harness) {
  scrubs = qfs_coordinator_scrubs(harness->coordinator);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags.scrub = QFS_SCRUB_VERIFY;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_run_until(harness, has_scrubbed_or_waits, NULL);
}

static void end_scrub(Harness *harness) {
  harness_run_until(harness, has_scrubbed, NULL);
}

static void move(Harness *harness) {
  g_assert_cmpint(harness_rename(harness, "from", "to"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "large1", "large9"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "large9", "large1"), ==, QFS_OK);
}

static void sync_all(Harness *harness) {
  g_assert_cmpint(harness_put(harness, "small1", "newer"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL)), ==,
                  QFS_OK);
}

/* Makes a write durable whose key is not stored on node 2. That node only has to take part in
 * the sync round. */
static void run_sync_round(Harness *harness) {
  g_autofree char *key = harness_key(harness, "elsewhere", NODES(1, 3, OTHER));
  g_assert_cmpint(harness_put(harness, key, "x"), ==, QFS_OK);
  harness_run_until(harness, is_quiet, NULL);
}

static void close_store(Harness *harness) {
  g_assert_cmpint(harness_put(harness, "small1", "newer"), ==, QFS_OK);
  move(harness);
  qfs_coordinator_shutdown(harness->coordinator);
  harness_run_until(harness, is_quiet, NULL);
  harness_kill(harness);
  start(harness);
}

static const struct {
  const char *name;
  void (*prepare)(Harness *harness);
  void (*run)(Harness *harness);
  gint64 limit_us; /* Time limit for the task if the node reports its fault, or 0 for no limit. */
  void (*end)(Harness *harness); /* Called after the disk has recovered. May be NULL. */
} steps[] = {
    {"start-after-a-transaction", be_killed_at_batch, start, HARNESS_SECOND, NULL},
    {"start-after-chunks", be_killed_at_chunks, start, HARNESS_SECOND, NULL},
    {"start-after-a-record", be_killed_at_record, start, HARNESS_SECOND, NULL},
    {"return-of-a-node", lose_other, catch_up, 0, NULL},
    {"eviction", lose_other, evict, 0, NULL},
    {"taking-a-node-down", NULL, take_down, 0, NULL},
    {"replica-count-change", NULL, resize, 0, NULL},
    {"scrub", NULL, scrub, 0, end_scrub},
    {"rename", NULL, move, HARNESS_SECOND, NULL},
    {"sync", NULL, sync_all, 0, NULL},
    {"sync-round", NULL, run_sync_round, 0, NULL},
    {"shutdown", NULL, close_store, 0, NULL},
};

/* ---- Combining each task with each fault ---- */

static void check_values(Harness *harness, const char *large) {
  for (guint i = 0; i < 6; i++) {
    g_autofree char *small_key = g_strdup_printf("small%u", i),
                    *large_key = g_strdup_printf("large%u", i);
    g_autofree char *small = harness_get(harness, small_key);
    g_assert_nonnull(small);
    harness_assert_value(harness, large_key, large);
  }
}

static void cross(gconstpointer data) {
  const guint step = GPOINTER_TO_UINT(data) / G_N_ELEMENTS(faults),
              fault = GPOINTER_TO_UINT(data) % G_N_ELEMENTS(faults);
  g_autofree char *large = g_strnfill(200000, 'l');
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "from", "moved"), ==, QFS_OK);
  for (guint i = 0; i < 6; i++) {
    g_autofree char *small_key = g_strdup_printf("small%u", i),
                    *large_key = g_strdup_printf("large%u", i);
    g_assert_cmpint(harness_put(harness, small_key, "old"), ==, QFS_OK);
    g_assert_cmpint(harness_put(harness, large_key, large), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(5));
  if (steps[step].prepare != NULL)
    steps[step].prepare(harness);

  const gint64 before_us = harness->now_us;
  faults[fault].begin(harness);
  steps[step].run(harness);
  if (steps[step].limit_us != 0 && faults[fault].is_reported)
    g_assert_cmpint(harness->now_us - before_us, <, steps[step].limit_us);
  for (guint i = 0; i < 6; i++) {
    g_autofree char *key = g_strdup_printf("meanwhile%u", i);
    g_assert_cmpint(harness_put(harness, key, "x"), ==, QFS_OK);
  }
  check_values(harness, large);

  heal(harness);
  if (steps[step].end != NULL)
    steps[step].end(harness);
  harness_wait_idle(harness, qfs_node_set_all(5));
  check_values(harness, large);
  harness_free(harness);
}

void add_one_node_scenarios(void) {
  for (guint i = 0; i < G_N_ELEMENTS(steps) * G_N_ELEMENTS(faults); i++) {
    g_autofree char *path = g_strdup_printf("/one-node/%s/%s", steps[i / G_N_ELEMENTS(faults)].name,
                                            faults[i % G_N_ELEMENTS(faults)].name);
    harness_add_with_data(path, GUINT_TO_POINTER(i), cross);
  }
}
