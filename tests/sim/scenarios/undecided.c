/* undecided.c - scenarios in which a recent write is corrupt when the store starts, and
 * histories in which the search (tests/sim/search) has found a fault. */
#include "cluster/engine_status.h"
#include "harness.h"
#include "tests/sim/search/play.h"
#include "tests/sim/search/search.h"

#include <string.h>

#define LARGE_BYTES (3 * QFS_CHUNK_SIZE)

typedef enum { DAMAGE_ROW, DAMAGE_PAGE, DAMAGE_CHUNK, DAMAGES } Damage;

static void damage(Harness *harness, guint node, const char *key, Damage kind) {
  MemDisk *disk = harness->node[node].disk;
  if (kind == DAMAGE_ROW)
    mem_disk_corrupt_row(disk, key);
  else if (kind == DAMAGE_PAGE)
    mem_disk_corrupt_page(disk, key);
  else
    mem_disk_corrupt_chunk(disk, g_tree_node_value(g_tree_node_last(disk->chunks_by_seq)));
}

static void start_without(Harness *harness, QfsNodeSet missing) {
  harness_kill(harness);
  harness->unavailable = missing;
  harness_begin(harness);
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes) & ~missing);
}

static void note_loss(QfsNodeSet nodes, gpointer lost) {
  *(QfsNodeSet *)lost |= nodes;
}

/* Returns a stopped store of three nodes in which "key" was "old" and then became `value` on node 1,
 * which is corrupt, and perhaps on node 2. Reported losses are added to *lost. */
static Harness *corrupt_recent_write(const char *value, gboolean is_acknowledged, Damage kind,
                                     QfsNodeSet *lost) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 2, is_acknowledged ? 0 : HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY) | HARNESS_TYPE(CHUNKS));
  QfsRequest *put = harness_put_request("key", value);
  harness_submit(harness, put);
  harness_run(harness, 10000);
  g_assert_cmpint(harness_is_answered(put), ==, is_acknowledged);
  harness_kill(harness);
  qfs_request_free(put);
  harness_drop_requests(harness, 2, 0);
  harness_drop_requests(harness, 3, 0);
  damage(harness, 1, "key", kind);
  harness->config.lost = note_loss;
  harness->config.lost_data = lost;
  return harness;
}

static gboolean lists(Harness *harness, const char *key) {
  QfsRequest *list = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  gboolean is_listed = FALSE;
  harness_submit(harness, list);
  harness_run(harness, 10000);
  g_assert_true(harness_is_answered(list));
  g_assert_cmpint(list->status, ==, QFS_OK);
  for (guint i = 0; i < list->list.entries->len; i++)
    is_listed |= strcmp(((const QfsRecord *)list->list.entries->pdata[i])->key, key) == 0;
  qfs_request_free(list);
  return is_listed;
}

static void assert_only_key_is_unavailable(Harness *harness) {
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_IO);
  g_assert_cmpint(harness_put(harness, "key", "later"), ==, QFS_IO);
  g_assert_true(lists(harness, "key"));
  g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  harness_assert_value(harness, "other", "value");
}

static QfsStatus sync_key(Harness *harness, const char *key) {
  return harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL));
}

static void test_only_a_sync_of_the_key_fails(void) {
  QfsNodeSet lost = 0;
  Harness *harness = corrupt_recent_write("new", TRUE, DAMAGE_ROW, &lost);
  start_without(harness, NODES(2));
  g_assert_cmpint(sync_key(harness, "key"), ==, QFS_IO);
  g_assert_cmpint(sync_key(harness, NULL), ==, QFS_OK);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_lose_power(harness, 0);
  start_without(harness, NODES(2));
  harness_assert_value(harness, "key", "new");
  harness_free(harness);
}

static void test_key_waits_for_the_missing_node(gconstpointer is_acknowledged) {
  g_autofree char *value = g_strnfill(LARGE_BYTES, 'v');
  for (Damage kind = 0; kind < DAMAGES; kind++)
    /* The missing node returns to the running store, or to a start without the corrupt node. */
    for (guint restarts = 0; restarts <= 1; restarts++) {
      QfsNodeSet lost = 0;
      Harness *harness = corrupt_recent_write(value, is_acknowledged != NULL, kind, &lost);
      for (guint starts = 0; starts < 2; starts++) {
        start_without(harness, NODES(2));
        assert_only_key_is_unavailable(harness);
      }
      if (restarts) {
        start_without(harness, NODES(1));
        harness_assert_value(harness, "key", is_acknowledged != NULL ? value : "old");
      }
      harness->unavailable = 0;
      harness_wait_idle(harness, qfs_node_set_all(3));
      harness_run(harness, 10 * HARNESS_SECOND);
      for (guint node = 1; node <= 3; node++) {
        start_without(harness, NODES(node));
        harness_assert_value(harness, "key", is_acknowledged != NULL ? value : "old");
        g_assert_cmpuint(harness->sent[node][QFS_MESSAGE_WIPE], ==, 0);
      }
      g_assert_cmpuint(lost, ==, 0);
      harness_free(harness);
    }
}

/* Returns a stopped store of three nodes that was renaming "from" to "to". Only the nodes `with` have
 * the intent, and node 1's copy is corrupt. */
static Harness *corrupt_intent(QfsNodeSet with) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "from", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node,
                          HARNESS_TYPE(COMMIT) | HARNESS_TYPE(APPLY) |
                              (qfs_node_set_has(with, node) ? 0 : HARNESS_TYPE(INTENT)));
  QfsRequest *rename = harness_two_keys(QFS_REQUEST_RENAME, "from", "to");
  harness_submit(harness, rename);
  harness_run(harness, 10000);
  harness_kill(harness);
  qfs_request_free(rename);
  for (guint node = 1; node <= 3; node++) {
    harness_drop_requests(harness, node, 0);
    g_assert_cmpuint(harness_intents(harness, node), ==, qfs_node_set_has(with, node));
  }
  MemIntent *intent = g_tree_node_value(g_tree_node_first(harness->node[1].disk->intents));
  intent->is_corrupt = TRUE;
  return harness;
}

static void test_corrupt_intent_is_taken_from_another_node(void) {
  Harness *harness = corrupt_intent(NODES(1) | NODES(2));
  for (guint missing = 3; missing >= 1; missing--) {
    start_without(harness, NODES(missing));
    g_assert_cmpint(harness_read(harness, "from"), ==, QFS_NOT_FOUND);
    harness_assert_value(harness, "to", "value");
    g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_WIPE], ==, 0);
    harness->unavailable = 0;
    harness_wait_idle(harness, qfs_node_set_all(3));
  }
  harness_free(harness);
}

static void test_only_copy_of_an_intent_is_corrupt(void) {
  Harness *harness = corrupt_intent(NODES(1));
  start_without(harness, 0);
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_WIPE], >, 0);
  harness_assert_value(harness, "from", "value");
  g_assert_cmpint(harness_read(harness, "to"), ==, QFS_NOT_FOUND);
  harness_free(harness);
}

static gboolean has_discarded_at_1(Harness *harness, gconstpointer rows) {
  return harness->sent[1][QFS_MESSAGE_DISCARD] > 0 &&
         g_tree_nnodes(harness->node[1].disk->chunks) == GPOINTER_TO_INT(rows);
}

/* Nodes 1 and 2 overwrite a chunk and discard its old row. Then node 1's record is corrupt and node
 * 2 is missing, so node 1 gets the old record from node 3, without the row that it needs. */
static void test_older_version_regains_its_chunks(gconstpointer is_evicted) {
  g_autofree char *old = g_strnfill(LARGE_BYTES, 'o'), *new = g_strdup(old);
  memset(new, 'n', QFS_CHUNK_SIZE);
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", old), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  const gint rows = g_tree_nnodes(harness->node[1].disk->chunks);
  harness_make_unavailable(harness, 3);
  QfsRequest *write = qfs_request_new(QFS_REQUEST_WRITE, "key", NULL, NULL);
  write->write.data = g_bytes_new(new, QFS_CHUNK_SIZE);
  g_assert_cmpint(harness_wait(harness, write), ==, QFS_OK);
  harness_run_until(harness, has_discarded_at_1, GINT_TO_POINTER(rows));
  harness_kill(harness);
  damage(harness, 1, "key", DAMAGE_ROW);
  start_without(harness, NODES(2));
  assert_only_key_is_unavailable(harness);
  if (is_evicted != NULL)
    harness_replace(harness, NODES(2));
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run(harness, 30 * HARNESS_SECOND);
  for (guint node = 1; node <= 3; node++)
    g_assert_cmpint(g_tree_nnodes(harness->node[node].disk->chunks), ==, rows);
  for (guint node = 1; node <= 3; node++) {
    start_without(harness, NODES(node));
    harness_assert_value(harness, "key", is_evicted != NULL ? old : new);
  }
  harness_free(harness);
}

static void test_eviction_ends_the_wait_and_is_reported(void) {
  QfsNodeSet lost = 0;
  Harness *harness = corrupt_recent_write("new", TRUE, DAMAGE_ROW, &lost);
  start_without(harness, NODES(2));
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  g_assert_cmpstr(status->lost_names[0], ==, "key");
  g_assert_nonnull(status->node[1].eviction_loss);
  qfs_engine_status_free(status);
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_EVICT), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 3));
  harness_assert_value(harness, "key", "old");
  g_assert_cmpuint(lost, ==, NODES(2));
  harness_free(harness);
}

static void test_corrupt_marker_still_makes_the_key_wait(void) {
  /* Node 1 is the only member when the marker is written, and then that is corrupted too. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_kill(harness);
  damage(harness, 1, "key", DAMAGE_ROW);
  harness->unavailable = NODES(2);
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  g_assert_true(harness_start(harness));
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  damage(harness, 1, "/undecided/kkey", DAMAGE_PAGE);
  start_without(harness, NODES(2));
  assert_only_key_is_unavailable(harness);
  start_without(harness, 0);
  harness_assert_value(harness, "key", "new");
  harness_free(harness);
}

static void test_store_does_not_shrink_meanwhile(void) {
  Harness *harness = harness_new(4, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 4));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_kill(harness);
  damage(harness, 1, key, DAMAGE_ROW);
  start_without(harness, NODES(4));
  qfs_coordinator_resize(harness->coordinator, 3, 2);
  harness_run(harness, 30 * HARNESS_SECOND);
  g_assert_cmpuint(qfs_coordinator_nodes(harness->coordinator), ==, 4);
  harness->unavailable = 0;
  harness_run(harness, 40 * HARNESS_SECOND);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

/* Returns a stopped store in which only the replicas 2 and 3 have the version "old" of `*out_key`.
 * They are out of sync, and an unacknowledged write on node 1 is corrupt. */
static Harness *corrupt_only_replica_in_sync(char **out_key) {
  Harness *harness = harness_new(5, 3);
  char *key = *out_key = harness_key(harness, "a", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 2);
  harness_make_unavailable(harness, 3);
  harness_wait_idle(harness, NODES(1, 4, 5));
  harness_write_only_to(harness, NODES(1), harness_put_request(key, "new"));
  damage(harness, 1, key, DAMAGE_ROW);
  return harness;
}

static void test_stand_ins_do_not_show_that_a_key_is_absent(void) {
  g_autofree char *key = NULL;
  Harness *harness = corrupt_only_replica_in_sync(&key);
  start_without(harness, NODES(2, 3));
  g_assert_cmpint(harness_read(harness, key), ==, QFS_IO);
  /* The durable version was on three nodes, so one of the two is enough. */
  harness->unavailable = NODES(3);
  harness_wait_idle(harness, NODES(1, 2, 4, 5));
  harness_assert_value(harness, key, "old");
  harness_free(harness);
}

static void test_corrupt_row_condemns_no_node(void) {
  g_autofree char *key = NULL;
  Harness *harness = corrupt_only_replica_in_sync(&key);
  const QfsNodeSet missing[] = {0, NODES(4), 0};
  for (guint i = 0; i < G_N_ELEMENTS(missing); i++) {
    start_without(harness, missing[i]);
    harness_assert_value(harness, key, "old");
    g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  }
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpuint(harness->sent[node][QFS_MESSAGE_WIPE], ==, 0);
  harness_free(harness);
}

static void test_corrupt_write_of_the_only_member(void) {
  /* A recovery completes a write on node 1 alone, where it counts as durable and is then corrupted.
   * Node 3 catches up next, and must keep the version that the write has replaced. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  harness_write_only_to(harness, NODES(1), harness_put_request("key", "new"));
  harness->unavailable = NODES(2);
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  g_assert_true(harness_start(harness));
  harness_run(harness, 9 * HARNESS_SECOND / 10);
  g_assert_cmpuint(harness_meta(harness, 1).durable_mark, >=, harness_row(harness, 1, "key")->seq);
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  damage(harness, 1, "key", DAMAGE_ROW);
  start_without(harness, NODES(2));
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_IO);
  g_assert_null(mem_disk_row(harness->node[3].disk, "key")->placeholder);
  start_without(harness, 0);
  harness_assert_value(harness, "key", "old");
  harness_free(harness);
}

static void test_corrupt_discarded_write_is_rolled_back(void) {
  /* No repair runs, so only the catch-up of node 1 can remove the row. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_write_only_to(harness, NODES(1), harness_put_request(key, "new"));
  damage(harness, 1, key, DAMAGE_ROW);
  start_without(harness, NODES(1));
  harness_drop_requests(harness, 1, HARNESS_TYPE(INSPECT));
  harness->unavailable = 0;
  g_assert_cmpint(harness_node_command(harness, 1, QFS_NODE_UP), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_cmpuint(qfs_coordinator_in_sync(harness->coordinator), ==, qfs_node_set_all(3));
  harness_drop_requests(harness, 1, 0);
  start_without(harness, NODES(2));
  harness_assert_value(harness, key, "old");
  harness_free(harness);
}

static void test_catchup_copies_no_corrupt_write_in_flight(void) {
  /* The write is complete but not yet durable when node 3 returns, and node 1 has the only copy that
   * the catch-up reads before the daemon is killed. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  damage(harness, 1, "key", DAMAGE_ROW);
  harness_drop_requests(harness, 2, HARNESS_TYPE(SCAN_RECORDS));
  harness_drop_requests(harness, 1, HARNESS_TYPE(INSPECT));
  harness->unavailable = 0;
  QfsRequest *up = qfs_request_new(QFS_REQUEST_NODE, NULL, NULL, NULL);
  up->node.index = 3;
  up->node.action = QFS_NODE_UP;
  harness_submit(harness, up);
  harness_run(harness, HARNESS_SECOND / 100);
  g_assert_cmpuint(harness->sent[2][QFS_MESSAGE_SCAN_RECORDS], >, 1);
  g_assert_null(mem_disk_row(harness->node[3].disk, "key")->placeholder);
  harness_free(harness);
  qfs_request_free(up);
}

static void test_catchup_does_not_undo_a_deletion(void) {
  /* A deletion has reached only node 1 when that node fails. The recovery gives the previous version
   * a higher sequence number, which must not let a catch-up copy it over the tombstone. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "a", NODES(1, 2, 3));
  start_without(harness, NODES(2, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 4, 5));
  QfsRequest *removal = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  for (guint node = 4; node <= 5; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(APPLY));
  harness_submit(harness, removal);
  harness_run(harness, 3000);
  for (guint node = 4; node <= 5; node++)
    harness_drop_requests(harness, node, 0);
  harness->unavailable = NODES(1);
  harness_crash(harness, 1);
  for (guint node = 2; node <= 3; node++)
    g_assert_cmpint(harness_node_command(harness, node, QFS_NODE_UP), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, removal), ==, QFS_OK);
  harness_wait_idle(harness, NODES(2, 3, 4, 5));
  start_without(harness, NODES(1));
  harness_assert_value(harness, key, NULL);
  harness_free(harness);
}

/* ---- Histories (tests/sim/search/step.h) ---- */

typedef struct {
  const char *name;
  guint nodes, replicas;
  const char *steps;
} History;

static const History histories[] = {
    {"finished-rename-survives-a-corrupt-tombstone", 3, 2,
     "rename a 3 soon, down - 1 rest, corrupt a 2 kill@0, start - 3 rest"},
    {"discarded-row-does-not-replace-a-corrupt-one", 3, 2,
     "down - 2 rest, put a 1 kill@2, start - 3 rest, corrupt a 2 kill@0, start - 1 soon"},
    {"rename-survives-the-loss-of-the-only-member", 3, 3,
     "stop - 2 soon, rename a 1 kill@9, start - 3 kill@12, erase - 1 -, evict - 1 rest"},
    {"last-copy-revives-its-rename/evicted", 3, 2,
     "rename a - power@11, start - 1 kill@4, evict - 2 rest"},
    {"last-copy-revives-its-rename/provisional", 3, 2,
     "rename a - kill@1, start - 2 kill@6, start - 1 kill@11, evict - 3 rest"},
    {"rename-of-the-only-member-stays-whole/corrupt", 3, 2,
     "rename a - kill@1, start - 2 kill@5, start - 1 kill@13, corrupt b 3 -, start - 1 rest"},
    {"rename-of-the-only-member-stays-whole/evicted", 3, 3,
     "rename a - kill@1, start - 3 kill@6, start - 1 kill@3, start - - kill@19, evict - 2 rest"},
    {"rename-of-the-only-member-stays-whole/undecided", 3, 2,
     "rename a - kill@1, start - 2 kill@3, start - 3 kill@14, garble a 1 -, start - 2 rest"},
    {"leftover-intent-does-not-hide-an-intact-copy", 3, 3,
     "rename a - soon, put a 3 kill@3, corrupt a 1 -, start - 2 rest"},
    {"paused-catchup-does-not-hold-up-a-get", 3, 2,
     "garble a 2 soon, rename a - power@15, garble b 2 -, start - 1 rest"},
    {"marker-follows-the-version", 3, 2,
     "put a - kill@1, start - 1 kill@7, corrupt a 2 -, start - 3 kill@13, start - - rest"},
    {"marker-outlasts-the-corrupt-row", 3, 3,
     "put a 1 kill@6, garble a 2 -, start - 3 kill@24, garble a 2 -, start - 1 kill@11, start - - "
     "rest"},
    {"marker-keeps-awaiting-a-node", 3, 3,
     "put a 1 kill@6, garble a 2 -, start - 3 kill@24, garble a 2 -, start - 1 kill@11, start - 3 "
     "rest"},
    {"straggler-loses-its-corrupt-row", 3, 2,
     "delete a - soon, down - 1 power@10, garble a 2 -, start - - kill@11, start - 1 rest"},
    {"discarded-row-is-no-witness", 5, 3,
     "put a - kill@1, start - 1 kill@13, corrupt a 2 -, start - 3 rest"},
    {"last-copy-revives-its-rename/corrupt", 3, 2,
     "rename a - power@11, corrupt a 2 -, start - 1 rest"},
    {"last-copy-revives-its-rename/overwritten", 3, 2,
     "garble a 1 rest, rename a - power@12, start - 2 rest"},
    {"discarded-row-is-the-last-copy", 3, 2,
     "stop - 3 rest, put a 2 soon, down - 23 soon, corrupt a 2 kill@0, start - 1 rest"},
};

static void test_history(gconstpointer data) {
  const History *history = data;
  g_assert_cmpstr(search_replay(history->nodes, history->replicas, history->steps), ==, NULL);
}

/* ---- Recoveries and catch-ups that must end ---- */

/* Three nodes salvage their replicas at once, and "key" is corrupt on the other two. */
static void test_write_does_not_block_the_catchup(void) {
  for (gint64 delay_us = 0; delay_us < 3000; delay_us += 100) {
    Harness *harness = harness_new(5, 5);
    g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(5));
    g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
    harness_kill(harness); /* The write stays recent, but leaves the cache. */
    g_assert_true(harness_start(harness));
    damage(harness, 1, "key", DAMAGE_ROW);
    damage(harness, 2, "key", DAMAGE_ROW);
    for (guint node = 2; node <= 5; node++)
      damage(harness, node, "other", node == 2 ? DAMAGE_ROW : DAMAGE_PAGE);
    QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, "other", NULL, NULL);
    harness_submit(harness, get);
    harness_run(harness, delay_us);
    const QfsStatus status = harness_put(harness, "key", "new");
    g_assert_cmpint(harness_wait(harness, get), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(5));
    harness_assert_value(harness, "key", status == QFS_OK ? "new" : "old");
    harness_free(harness);
  }
}

static gboolean third_node_has_key(Harness *harness, gconstpointer key) {
  return harness_row(harness, 3, key) != NULL;
}

/* Returns a stopped store in which "key" is intact only on node 3, whose rebuild was interrupted. */
static Harness *last_copy_on_rebuilt_node(void) {
  Harness *harness = harness_new(3, 3);
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  harness_drop_requests(harness, 3, HARNESS_TYPE(SYNC));
  mem_disk_quarantine(harness->node[3].disk, NULL);
  harness->unavailable = 0;
  harness_run_until(harness, third_node_has_key, "key");
  harness_kill(harness);
  harness_drop_requests(harness, 3, 0);
  for (guint node = 1; node <= 2; node++)
    damage(harness, node, "key", DAMAGE_ROW);
  return harness;
}

static void test_key_awaits_no_rebuilt_node(void) {
  Harness *harness = last_copy_on_rebuilt_node();
  /* The catch-up's read of the key fails only after the repair has ended. */
  for (guint node = 1; node <= 2; node++)
    harness_slow_down(harness, node, HARNESS_TYPE(READ), HARNESS_SECOND / 20);
  start_without(harness, 0);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_rebuilt_node_keeps_the_last_copy(void) {
  Harness *harness = last_copy_on_rebuilt_node();
  start_without(harness, NODES(3));
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_IO);
  harness_run(harness, HARNESS_SECOND / 2);
  /* The catch-up reaches the row before the repair does. */
  harness_slow_down(harness, 3, HARNESS_TYPE(INSPECT), HARNESS_SECOND / 20);
  harness_set_down(harness, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

/* ---- Discarded renames next to a corrupt row ---- */

static gboolean fourth_node_joins(Harness *harness, gconstpointer unused) {
  return harness->sent[4][QFS_MESSAGE_SCAN_RECORDS] > 0;
}

static void test_new_node_drops_a_discarded_row(void) {
  for (Damage kind = DAMAGE_ROW; kind <= DAMAGE_PAGE; kind++) {
    Harness *harness = harness_new(3, 2);
    harness->node[4].disk = mem_disk_new(4);
    harness->nodes = harness->config.nodes = 4;
    g_autofree char *from = harness_key_with_next(harness, "from", NODES(1, 4), 4, 2);
    g_autofree char *to = harness_key(harness, "to", NODES(1, 3));
    g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    harness_drop_requests(harness, 1, HARNESS_TYPE(SCAN_CHUNKS));
    qfs_coordinator_resize(harness->coordinator, 4, 2);
    harness_run_until(harness, fourth_node_joins, NULL);
    harness_run(harness, 20000);
    g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
    harness_lose_power(harness, NODES(4));
    g_assert_nonnull(harness_row(harness, 4, from));
    harness_drop_requests(harness, 1, 0);
    damage(harness, 1, from, kind);
    start_without(harness, NODES(2));
    g_assert_cmpint(harness_read(harness, from), ==, QFS_IO);
    harness_set_down(harness, 0);
    harness_wait_idle(harness, qfs_node_set_all(4));
    harness_assert_value(harness, from, "value");
    harness_assert_value(harness, to, NULL);
    harness_free(harness);
  }
}

/* The tombstone of a key is corrupt on node 2, and a rename has replaced it on node 1. */
static void test_abandoned_row_may_hide_the_corrupt_write(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *from = harness_key(harness, "from", NODES(2, 3));
  g_autofree char *to = harness_key(harness, "to", NODES(1, 3));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, to, "deleted"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_remove(harness, to), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_lose_power(harness, NODES(1));
  damage(harness, 2, to, DAMAGE_PAGE);
  start_without(harness, NODES(1));
  g_assert_cmpint(harness_read(harness, to), ==, QFS_IO);
  start_without(harness, 0);
  harness_assert_value(harness, to, "value");
  harness_assert_value(harness, from, NULL);
  harness_free(harness);
}

/* Adds an intent like the disk's last one, as an interrupted recovery that revives it does. */
static void repeat_intent(MemDisk *disk) {
  const MemIntent *last = g_tree_node_value(g_tree_node_last(disk->intents));
  g_autoptr(GPtrArray) records = qfs_records_new();
  for (guint i = 0; i < last->records->len; i++) {
    QfsRecord *copy = qfs_record_copy(last->records->pdata[i]);
    copy->seq = last->id + 1;
    g_ptr_array_add(records, copy);
  }
  mem_disk_begin(disk);
  mem_disk_set_intent(disk, last->id + 1, records);
  mem_disk_commit(disk, TRUE);
}

/* Returns the number of intents that a recovery stores to revive a rename with `repeats` further intents. */
static guint intents_to_revive(guint repeats) {
  SearchHistory history;
  g_assert_true(search_history_parse(
      "start - - soon, rename a - power@11, corrupt a 2 -, start - 1 rest", &history));
  g_autoptr(SearchPlay) play = search_play_new(3, 2, FALSE);
  for (guint i = 0; i + 1 < history.n; i++)
    search_play_step(&play, &history.steps[i], NULL, NULL);
  for (guint node = 1; node <= 3; node++)
    for (guint i = 0; i < repeats && harness_intents(play->harness, node) > 0; i++)
      repeat_intent(play->harness->node[node].disk);
  search_play_step(&play, &history.steps[history.n - 1], NULL, NULL);
  search_play_finish(play);
  harness_log = NULL;
  g_assert_cmpstr(play->violation, ==, NULL);
  return play->harness->sent[3][QFS_MESSAGE_INTENT];
}

static void test_transaction_is_revived_once(void) {
  g_assert_cmpuint(intents_to_revive(0), >, 0);
  g_assert_cmpuint(intents_to_revive(3), ==, intents_to_revive(0));
}

static void test_missing_replica_may_be_corrupt_too(void) {
  Harness *harness = harness_new(5, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_write_only_to(harness, NODES(2), harness_put_request(key, "new"));
  damage(harness, 3, key, DAMAGE_ROW);
  /* The other nodes take over the keys of node 2, and copy the placeholder of node 3. */
  harness_set_down(harness, NODES(2));
  harness_run(harness, 30 * HARNESS_SECOND);
  g_assert_cmpuint(harness_meta(harness, 1).view.base, ==, NODES(1, 3, 4, 5));
  /* The write was durable on node 3, but node 2 has the only intact row. */
  harness_kill(harness);
  harness_set_down(harness, NODES(3));
  harness_run(harness, 30 * HARNESS_SECOND);
  start_without(harness, 0);
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

void add_undecided_scenarios(void) {
  harness_add("/undecided/missing-replica-may-be-corrupt-too",
              test_missing_replica_may_be_corrupt_too);
  harness_add("/undecided/write-does-not-block-the-catchup", test_write_does_not_block_the_catchup);
  harness_add("/undecided/key-awaits-no-rebuilt-node", test_key_awaits_no_rebuilt_node);
  harness_add("/undecided/rebuilt-node-keeps-the-last-copy", test_rebuilt_node_keeps_the_last_copy);
  harness_add("/undecided/new-node-drops-a-discarded-row", test_new_node_drops_a_discarded_row);
  harness_add("/undecided/abandoned-row-may-hide-the-corrupt-write",
              test_abandoned_row_may_hide_the_corrupt_write);
  harness_add("/undecided/transaction-is-revived-once", test_transaction_is_revived_once);
  harness_add("/undecided/only-a-sync-of-the-key-fails", test_only_a_sync_of_the_key_fails);
  harness_add_with_data("/undecided/key-waits-for-the-missing-node/acknowledged", "",
                        test_key_waits_for_the_missing_node);
  harness_add_with_data("/undecided/key-waits-for-the-missing-node/unacknowledged", NULL,
                        test_key_waits_for_the_missing_node);
  harness_add_with_data("/undecided/older-version-regains-its-chunks/evicted", "",
                        test_older_version_regains_its_chunks);
  harness_add_with_data("/undecided/older-version-regains-its-chunks/returned", NULL,
                        test_older_version_regains_its_chunks);
  harness_add("/undecided/eviction-ends-the-wait-and-is-reported",
              test_eviction_ends_the_wait_and_is_reported);
  harness_add("/undecided/corrupt-marker-still-makes-the-key-wait",
              test_corrupt_marker_still_makes_the_key_wait);
  harness_add("/undecided/corrupt-intent-is-taken-from-another-node",
              test_corrupt_intent_is_taken_from_another_node);
  harness_add("/undecided/only-copy-of-an-intent-is-corrupt",
              test_only_copy_of_an_intent_is_corrupt);
  harness_add("/undecided/store-does-not-shrink-meanwhile", test_store_does_not_shrink_meanwhile);
  harness_add("/undecided/stand-ins-do-not-show-that-a-key-is-absent",
              test_stand_ins_do_not_show_that_a_key_is_absent);
  harness_add("/undecided/corrupt-row-condemns-no-node", test_corrupt_row_condemns_no_node);
  harness_add("/undecided/corrupt-write-of-the-only-member", test_corrupt_write_of_the_only_member);
  harness_add("/undecided/corrupt-discarded-write-is-rolled-back",
              test_corrupt_discarded_write_is_rolled_back);
  harness_add("/undecided/catchup-copies-no-corrupt-write-in-flight",
              test_catchup_copies_no_corrupt_write_in_flight);
  harness_add("/catchup/does-not-undo-a-deletion", test_catchup_does_not_undo_a_deletion);
  for (guint i = 0; i < G_N_ELEMENTS(histories); i++) {
    g_autofree char *path = g_strconcat("/histories/", histories[i].name, NULL);
    harness_add_with_data(path, &histories[i], test_history);
  }
}
