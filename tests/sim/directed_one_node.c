/* directed_one_node.c - tests that a disk fault on one node affects only that node. The store
 * must finish its current task and keep serving, and the node must return by itself when its
 * disk has recovered.
 *
 * Each task of the store is combined with each fault of node 2. The fault begins when the task
 * begins.
 */
#include "hand.h"

#define SICK 2
#define OTHER 4 /* The node that the tasks stop, restart and evict. */
#define WRITES                                                                                     \
  (HAND_TYPE(PROMISE) | HAND_TYPE(VIEW) | HAND_TYPE(APPLY) | HAND_TYPE(CHUNKS) |                   \
   HAND_TYPE(INTENT) | HAND_TYPE(COMMIT) | HAND_TYPE(SYNC) | HAND_TYPE(REMOVE) | HAND_TYPE(WIPE) | \
   HAND_TYPE(PURGE) | HAND_TYPE(REPAIR))

/* ---- faults ---- */

static void refuse(Hand *hand, guint types, QfsStatus refusal) {
  hand->full = QFS_NODE_BIT(SICK);
  hand->full_types = types;
  hand->refusal = refusal;
}

static void fill_up(Hand *hand) {
  refuse(hand, 0, QFS_NO_SPACE);
}
static void fill_to_the_last_byte(Hand *hand) {
  refuse(hand, WRITES, QFS_NO_SPACE);
}
static void fail_writes(Hand *hand) {
  refuse(hand, WRITES, QFS_IO);
}
static void hang(Hand *hand) {
  hand_lose(hand, SICK, HAND_ALL);
}
static void become_unavailable(Hand *hand) {
  hand->unavailable |= QFS_NODE_BIT(SICK);
  if (hand->coordinator != NULL)
    hand_crash(hand, SICK);
}

static const struct {
  const char *name;
  void (*begin)(Hand *hand);
  /* TRUE if the node reports the fault, so that the store needs no timeout to detect it. */
  gboolean is_reported;
} faults[] = {
    {"little-room", fill_up, TRUE},     {"full", fill_to_the_last_byte, TRUE},
    {"failing", fail_writes, TRUE},     {"hanging", hang, FALSE},
    {"gone", become_unavailable, TRUE},
};

static void heal(Hand *hand) {
  refuse(hand, 0, QFS_OK);
  hand->full = 0;
  hand->unavailable &= ~QFS_NODE_BIT(SICK);
  hand_lose(hand, SICK, 0);
}

/* ---- Tasks of the store ---- */

static gboolean is_serving(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_is_serving(hand->coordinator);
}
static gboolean is_quiet(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_is_quiet(hand->coordinator);
}
static gboolean is_with_other(Hand *hand, gconstpointer unused) {
  return qfs_set_has(qfs_coordinator_in_sync(hand->coordinator), OTHER);
}

/* Kills the daemon after a request has reached all of its replicas except node 2, so that the
 * next recovery must send the write to node 2. */
static void be_killed_at(Hand *hand, QfsRequest *request) {
  hand_lose(hand, SICK, HAND_ALL);
  hand_submit(hand, request);
  hand_run(hand, HAND_SECOND / 2);
  hand_kill(hand);
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  hand_lose(hand, SICK, 0);
}

static void be_killed_at_batch(Hand *hand) {
  be_killed_at(hand, hand_two_keys(QFS_REQUEST_RENAME, "from", "to"));
}

static void be_killed_at_chunks(Hand *hand) {
  g_autofree char *large = g_strnfill(200000, 'l'),
                  *key = hand_key(hand, "chunks", NODES(1, SICK, 3));
  be_killed_at(hand, hand_put_request(key, large));
}

static void be_killed_at_record(Hand *hand) {
  g_autofree char *key = hand_key(hand, "record", NODES(1, SICK, 3));
  be_killed_at(hand, hand_put_request(key, "new"));
}

static void start(Hand *hand) {
  hand_begin(hand);
  hand_run_until(hand, is_serving, NULL);
}

static void lose_other(Hand *hand) {
  hand_make_unavailable(hand, OTHER);
  for (guint i = 0; i < 6; i++) {
    g_autofree char *key = g_strdup_printf("small%u", i);
    g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  }
  hand_run_until(hand, is_quiet, NULL);
}

static void catch_up(Hand *hand) {
  hand->unavailable &= ~QFS_NODE_BIT(OTHER);
  hand_run_until(hand, is_with_other, NULL);
}

static void ask_node(Hand *hand, QfsNodeAction action) {
  g_assert_cmpint(hand_act(hand, OTHER, action), ==, QFS_OK);
}

static void evict(Hand *hand) {
  ask_node(hand, QFS_NODE_EVICT);
  hand->unavailable &= ~QFS_NODE_BIT(OTHER);
  ask_node(hand, QFS_NODE_UP);
  hand_run_until(hand, is_with_other, NULL);
}

static void take_down(Hand *hand) {
  g_assert_cmpint(hand_put(hand, "small1", "newer"), ==, QFS_OK);
  ask_node(hand, QFS_NODE_DOWN);
  ask_node(hand, QFS_NODE_UP);
  hand_run_until(hand, is_with_other, NULL);
}

static gboolean has_2_replicas(Hand *hand, gconstpointer unused) {
  return hand_meta(hand, 1).view.replicas == 2;
}

static void resize(Hand *hand) {
  qfs_coordinator_resize(hand->coordinator, 5, 2);
  hand_run_until(hand, has_2_replicas, NULL);
  hand->replicas = 2;
}

static guint64 scrubs;

static gboolean has_scrubbed(Hand *hand, gconstpointer unused) {
  return qfs_coordinator_scrubs(hand->coordinator) > scrubs;
}

/* Returns TRUE if the scrub has finished or node 2 is out of sync. A scrub compares all
 * replicas, so it waits while one is missing. */
static gboolean has_scrubbed_or_waits(Hand *hand, gconstpointer unused) {
  return has_scrubbed(hand, unused) || hand_is_out_of_sync(hand, GUINT_TO_POINTER(SICK));
}

static void scrub(Hand *hand) {
  scrubs = qfs_coordinator_scrubs(hand->coordinator);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags = QFS_SCRUB_VERIFY;
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  hand_run_until(hand, has_scrubbed_or_waits, NULL);
}

static void end_scrub(Hand *hand) {
  hand_run_until(hand, has_scrubbed, NULL);
}

static void move(Hand *hand) {
  g_assert_cmpint(hand_rename(hand, "from", "to"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "large1", "large9"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "large9", "large1"), ==, QFS_OK);
}

static void sync_all(Hand *hand) {
  g_assert_cmpint(hand_put(hand, "small1", "newer"), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL)), ==, QFS_OK);
}

/* Makes a write durable whose key is not stored on node 2. That node only has to take part in
 * the sync round. */
static void run_sync_round(Hand *hand) {
  g_autofree char *key = hand_key(hand, "elsewhere", NODES(1, 3, OTHER));
  g_assert_cmpint(hand_put(hand, key, "x"), ==, QFS_OK);
  hand_run_until(hand, is_quiet, NULL);
}

static void close_store(Hand *hand) {
  g_assert_cmpint(hand_put(hand, "small1", "newer"), ==, QFS_OK);
  move(hand);
  qfs_coordinator_shutdown(hand->coordinator);
  hand_run_until(hand, is_quiet, NULL);
  hand_kill(hand);
  start(hand);
}

static const struct {
  const char *name;
  void (*prepare)(Hand *hand);
  void (*run)(Hand *hand);
  gint64 limit_us; /* Time limit for the task if the node reports its fault, or 0 for no limit. */
  void (*end)(Hand *hand); /* Called after the disk has recovered. May be NULL. */
} steps[] = {
    {"start-after-a-batch", be_killed_at_batch, start, HAND_SECOND, NULL},
    {"start-after-chunks", be_killed_at_chunks, start, HAND_SECOND, NULL},
    {"start-after-a-record", be_killed_at_record, start, HAND_SECOND, NULL},
    {"return-of-a-node", lose_other, catch_up, 0, NULL},
    {"eviction", lose_other, evict, 0, NULL},
    {"taking-a-node-down", NULL, take_down, 0, NULL},
    {"other-replicas", NULL, resize, 0, NULL},
    {"scrub", NULL, scrub, 0, end_scrub},
    {"rename", NULL, move, HAND_SECOND, NULL},
    {"sync", NULL, sync_all, 0, NULL},
    {"settling", NULL, run_sync_round, 0, NULL},
    {"closing", NULL, close_store, 0, NULL},
};

/* ---- Combining each task with each fault ---- */

static void check_values(Hand *hand, const char *large) {
  for (guint i = 0; i < 6; i++) {
    g_autofree char *small_key = g_strdup_printf("small%u", i),
                    *large_key = g_strdup_printf("large%u", i);
    g_autofree char *small = hand_get(hand, small_key);
    g_assert_nonnull(small);
    hand_assert_value(hand, large_key, large);
  }
}

static void cross(gconstpointer data) {
  const guint step = GPOINTER_TO_UINT(data) / G_N_ELEMENTS(faults),
              fault = GPOINTER_TO_UINT(data) % G_N_ELEMENTS(faults);
  g_autofree char *large = g_strnfill(200000, 'l');
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_put(hand, "from", "moved"), ==, QFS_OK);
  for (guint i = 0; i < 6; i++) {
    g_autofree char *small_key = g_strdup_printf("small%u", i),
                    *large_key = g_strdup_printf("large%u", i);
    g_assert_cmpint(hand_put(hand, small_key, "old"), ==, QFS_OK);
    g_assert_cmpint(hand_put(hand, large_key, large), ==, QFS_OK);
  }
  hand_wait_idle(hand, qfs_set_all(5));
  if (steps[step].prepare != NULL)
    steps[step].prepare(hand);

  const gint64 before_us = hand->now_us;
  faults[fault].begin(hand);
  steps[step].run(hand);
  if (steps[step].limit_us != 0 && faults[fault].is_reported)
    g_assert_cmpint(hand->now_us - before_us, <, steps[step].limit_us);
  for (guint i = 0; i < 6; i++) {
    g_autofree char *key = g_strdup_printf("meanwhile%u", i);
    g_assert_cmpint(hand_put(hand, key, "x"), ==, QFS_OK);
  }
  check_values(hand, large);

  heal(hand);
  if (steps[step].end != NULL)
    steps[step].end(hand);
  hand_wait_idle(hand, qfs_set_all(5));
  check_values(hand, large);
  hand_free(hand);
}

void directed_one_node_add(void) {
  for (guint i = 0; i < G_N_ELEMENTS(steps) * G_N_ELEMENTS(faults); i++) {
    g_autofree char *path = g_strdup_printf("/one-node/%s/%s", steps[i / G_N_ELEMENTS(faults)].name,
                                            faults[i % G_N_ELEMENTS(faults)].name);
    g_test_add_data_func(path, GUINT_TO_POINTER(i), cross);
  }
}
