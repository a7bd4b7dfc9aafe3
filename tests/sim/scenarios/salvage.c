/* salvage.c - tests corrupt pages, the placeholders that a salvage leaves in their place,
 * and files of which no good copy remains (storage/sqlite/salvage/salvage.h, repair.c). */
#include "cluster/engine_status.h"
#include "harness.h"

#include <string.h>

#define LARGE_BYTES 200000

static MemDisk *disk_of(Harness *harness, guint node) {
  return harness->node[node].disk;
}

static void put(Harness *harness, const char *key, const char *value) {
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
}

static void wait_for_all(Harness *harness) {
  harness_wait_idle(harness, qfs_node_set_all(harness->nodes));
}

static void restart(Harness *harness) {
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  wait_for_all(harness);
}

static gboolean has_scrubbed_since(Harness *harness, gconstpointer runs) {
  return qfs_coordinator_scrubs(harness->coordinator) > *(const guint64 *)runs;
}

static void scrub(Harness *harness) {
  const guint64 runs = qfs_coordinator_scrubs(harness->coordinator);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags.scrub = QFS_SCRUB_VERIFY;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_run_until(harness, has_scrubbed_since, &runs);
  wait_for_all(harness);
}

static const QfsChunk *nth_chunk(Harness *harness, guint node, guint n) {
  GTreeNode *at = g_tree_node_first(disk_of(harness, node)->chunks);
  for (; n > 0; n--)
    at = g_tree_node_next(at);
  return g_tree_node_value(at);
}

/* A HarnessCondition that holds when no node has a corrupt page, a corrupt row or a placeholder. */
static gboolean is_repaired(Harness *harness, gconstpointer unused) {
  for (guint node = 1; node <= harness->nodes; node++) {
    const MemDisk *disk = disk_of(harness, node);
    for (GTreeNode *at = g_tree_node_first(disk->rows); at != NULL; at = g_tree_node_next(at))
      if (((const MemRow *)g_tree_node_value(at))->placeholder != NULL)
        return FALSE;
    for (GTreeNode *at = g_tree_node_first(disk->chunks); at != NULL; at = g_tree_node_next(at))
      if (mem_chunk_is_bad(g_tree_node_value(at)))
        return FALSE;
  }
  return TRUE;
}

/* A HarnessCondition that holds when the status names exactly the files in `names`, which are
 * separated by spaces. */
static gboolean names_as_lost(Harness *harness, gconstpointer names) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  g_autofree char *named =
      status->lost_names != NULL ? g_strjoinv(" ", status->lost_names) : g_strdup("");
  qfs_engine_status_free(status);
  return strcmp(named, names) == 0;
}

/* Returns the number of entries in the root directory. */
static guint list_root(Harness *harness) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  request->list.limit = 1000;
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  const guint n = request->list.entries->len;
  qfs_request_free(request);
  return n;
}

/* ---- Corrupt pages, while each row still has a good copy ---- */

#define FILES 15

static char *file_name(guint i) {
  return g_strdup_printf("file%u", i);
}

/* Returns the contents of a file. Every third file has chunks, and every fifth is deleted. */
static char *file_value(guint i, char letter) {
  return i % 5 == 4 ? NULL : g_strnfill(i % 3 == 0 ? LARGE_BYTES : 10 + i, letter);
}

static void write_files(Harness *harness, char letter) {
  for (guint i = 0; i < FILES; i++) {
    g_autofree char *name = file_name(i), *value = file_value(i, letter);
    put(harness, name, value != NULL ? value : "deleted");
    if (value == NULL)
      g_assert_cmpint(harness_remove(harness, name), ==, QFS_OK);
  }
}

static void assert_files(Harness *harness, char letter) {
  for (guint i = 0; i < FILES; i++) {
    g_autofree char *name = file_name(i), *value = file_value(i, letter);
    harness_assert_value(harness, name, value);
  }
  g_assert_cmpuint(list_root(harness), ==, FILES - FILES / 5);
}

/* Returns all of `copies` except one, which is another one for each value of `turn`. */
static QfsNodeSet all_but_one(QfsNodeSet copies, guint turn) {
  QfsNodeSet rest = copies;
  for (guint skip = turn % qfs_node_set_count(copies); skip > 0; skip--)
    qfs_node_set_pop(&rest);
  return copies & ~(rest & -rest);
}

/* Corrupts all copies of the newest record of `key` but one, as far as they are on `nodes`. */
static void corrupt_record(Harness *harness, const char *key, QfsNodeSet nodes, guint turn) {
  QfsNodeSet copies = 0;
  guint64 newest = 0;
  for (guint node = 1; node <= harness->nodes; node++) {
    const QfsRecord *row = harness_row(harness, node, key);
    if (row != NULL && row->seq >= newest) {
      copies = (row->seq == newest ? copies : 0) | QFS_NODE_BIT(node);
      newest = row->seq;
    }
  }
  for (guint node = 1; node <= harness->nodes; node++)
    if (qfs_node_set_has(all_but_one(copies, turn) & nodes, node))
      mem_disk_corrupt_page(disk_of(harness, node), key);
}

static void corrupt_chunk(Harness *harness, const QfsChunk *id, QfsNodeSet nodes) {
  QfsNodeSet copies = 0;
  for (guint node = 1; node <= harness->nodes; node++)
    if (g_tree_lookup(disk_of(harness, node)->chunks, id) != NULL)
      copies |= QFS_NODE_BIT(node);
  for (guint node = 1; node <= harness->nodes; node++)
    if (qfs_node_set_has(all_but_one(copies, (guint)id->index) & nodes, node))
      mem_disk_corrupt_chunk_page(disk_of(harness, node), id);
}

/* Corrupts as many pages of `nodes` as possible while each row keeps one good copy. */
static void corrupt_files(Harness *harness, QfsNodeSet nodes) {
  for (guint i = 0; i < FILES; i++) {
    g_autofree char *name = file_name(i);
    corrupt_record(harness, name, nodes, i);
  }
  for (guint node = 1; node <= harness->nodes; node++)
    for (GTreeNode *at = g_tree_node_first(disk_of(harness, node)->chunks); at != NULL;
         at = g_tree_node_next(at))
      corrupt_chunk(harness, g_tree_node_value(at), nodes);
  for (guint node = 1; node <= harness->nodes; node++)
    g_assert_true(!qfs_node_set_has(nodes, node) ||
                  mem_disk_corrupt_pages(disk_of(harness, node)) > 0);
}

/* Each of the following functions corrupts the pages of `nodes` at a particular moment, and leaves
 * files that are filled with 'b'. The files were filled with 'a' before. */

static void while_mounted(Harness *harness, QfsNodeSet nodes) {
  write_files(harness, 'b');
  wait_for_all(harness);
  corrupt_files(harness, nodes);
}

static void at_rest(Harness *harness, QfsNodeSet nodes) {
  while_mounted(harness, nodes);
  harness_kill(harness);
  g_assert_true(harness_start(harness));
}

static void during_writes(Harness *harness, QfsNodeSet nodes) {
  corrupt_files(harness, nodes);
  write_files(harness, 'b');
}

/* The last good copy of some rows is on a stand-in. */
static void during_catchup(Harness *harness, QfsNodeSet nodes) {
  harness_make_unavailable(harness, 2);
  write_files(harness, 'b');
  harness->unavailable = 0;
  corrupt_files(harness, nodes & ~NODES(2));
  wait_for_all(harness);
}

static gboolean has_replicas(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.replicas == harness->replicas;
}

/* Reducing the number of replicas makes the last good copy of some rows a stray row. */
static void during_rebalance(Harness *harness, QfsNodeSet nodes) {
  while_mounted(harness, nodes);
  harness->replicas = harness->replicas == 2 ? 3 : 2;
  qfs_coordinator_resize(harness->coordinator, harness->nodes, harness->replicas);
  harness_run_until(harness, has_replicas, NULL);
}

static gboolean has_nodes(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.nodes == harness->nodes;
}

/* New nodes take over rows, so the last good copy of some rows is on a previous replica. */
static void during_growth(Harness *harness, QfsNodeSet nodes) {
  while_mounted(harness, nodes);
  for (guint added = 0; added < 2; added++) {
    const guint node = harness->config.nodes = ++harness->nodes;
    harness->node[node].disk = mem_disk_new(node);
  }
  qfs_coordinator_resize(harness->coordinator, harness->nodes, harness->replicas);
  harness_run_until(harness, has_nodes, NULL);
  wait_for_all(harness);
}

/* The writes are not durable yet, so recovery must read them. */
static void during_recovery(Harness *harness, QfsNodeSet nodes) {
  for (guint node = 1; node <= harness->nodes; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(SYNC));
  write_files(harness, 'b');
  harness_kill(harness);
  for (guint node = 1; node <= harness->nodes; node++)
    harness_drop_requests(harness, node, 0);
  corrupt_files(harness, nodes);
  g_assert_true(harness_start(harness));
}

typedef void (*Moment)(Harness *harness, QfsNodeSet nodes);

static void run_with_corrupt_pages(guint nodes, guint replicas, Moment moment, QfsNodeSet corrupt) {
  g_test_message("%u nodes, %u replicas", nodes, replicas);
  Harness *harness = harness_new(nodes, replicas);
  write_files(harness, 'a');
  wait_for_all(harness);
  moment(harness, corrupt);
  assert_files(harness, 'b');
  scrub(harness);
  harness_run_until(harness, is_repaired, NULL);
  g_assert_true(names_as_lost(harness, ""));
  for (guint node = 1; node <= nodes; node++)
    g_assert_null(disk_of(harness, node)->quarantined);
  restart(harness);
  assert_files(harness, 'b');
  harness_free(harness);
}

static void test_pages_are_corrupt(gconstpointer moment) {
  /* Pages are corrupt on one node, or on all nodes at once. No request may fail, and a scrub must
   * leave every copy intact without rebuilding a node. */
  static const guint sizes[][2] = {{5, 3}, {3, 2}, {3, 3}};
  for (guint i = 0; i < G_N_ELEMENTS(sizes); i++) {
    run_with_corrupt_pages(sizes[i][0], sizes[i][1], *(const Moment *)moment, NODES(1));
    run_with_corrupt_pages(sizes[i][0], sizes[i][1], *(const Moment *)moment,
                           qfs_node_set_all(sizes[i][0]));
  }
}

static void test_recovery_completes_rename_of_corrupt_row(void) {
  /* A rename still has its intent when the daemon is killed. Its new row is corrupt on one node or
   * on two. */
  for (QfsNodeSet corrupt = 1; corrupt < qfs_node_set_all(3); corrupt++) {
    Harness *harness = harness_new(3, 3);
    put(harness, "from", "value");
    wait_for_all(harness);
    for (guint node = 1; node <= 3; node++)
      harness_drop_requests(harness, node, HARNESS_TYPE(SYNC));
    g_assert_cmpint(harness_rename(harness, "from", "to"), ==, QFS_OK);
    harness_run(harness, HARNESS_SECOND / 100);
    g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
    harness_kill(harness);
    for (guint node = 1; node <= 3; node++) {
      harness_drop_requests(harness, node, 0);
      if (qfs_node_set_has(corrupt, node))
        mem_disk_corrupt_page(disk_of(harness, node), "to");
    }
    g_assert_true(harness_start(harness));
    harness_assert_value(harness, "to", "value");
    harness_free(harness);
  }
}

static void test_recovery_uses_node_that_returns_during_its_scan(void) {
  /* Node 1 is missing when a recovery begins, but is back when that finds a corrupt recent write on
   * node 3. There is then no reason to wipe node 3. */
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "value");
  harness_run(harness, 10000);
  harness_kill(harness);
  mem_disk_corrupt_page(disk_of(harness, 3), "key");
  g_assert_true(mem_disk_salvage(disk_of(harness, 3)));
  harness->unavailable = NODES(1);
  harness_slow_down(harness, 3, HARNESS_TYPE(SCAN_RECORDS), HARNESS_SECOND / 4);
  harness_begin(harness);
  harness_run(harness, HARNESS_SECOND / 10);
  harness->unavailable = 0;
  g_assert_cmpint(harness_node_command(harness, 1, QFS_NODE_UP), ==, QFS_OK);
  wait_for_all(harness);
  harness_run_until(harness, is_repaired, NULL);
  g_assert_cmpuint(harness->sent[3][QFS_MESSAGE_WIPE], ==, 0);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_placeholders_are_repaired_without_a_scrub(void) {
  /* A node is salvaged, and the daemon is killed before any repair. The next daemon must repair the
   * placeholders although nothing reads them. */
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "value");
  wait_for_all(harness);
  harness_kill(harness);
  mem_disk_corrupt_page(disk_of(harness, 2), "key");
  g_assert_true(mem_disk_salvage(disk_of(harness, 2)));
  g_assert_true(harness_start(harness));
  harness_run_until(harness, is_repaired, NULL);
  harness_free(harness);
}

static void test_scrub_finds_page_that_nothing_reads(void) {
  Harness *harness = harness_new(3, 3);
  disk_of(harness, 2)->has_corrupt_index = TRUE;
  scrub(harness);
  g_assert_cmpuint(harness->node[2].salvages, ==, 1);
  harness_free(harness);
}

static void test_read_waits_for_repair_of_chunks(void) {
  /* Each replica has another corrupt chunk of one file, so neither can serve the whole read. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  g_autofree char *value = g_strnfill(LARGE_BYTES, 'v');
  put(harness, key, value);
  wait_for_all(harness);
  for (guint node = 1; node <= 2; node++) {
    mem_disk_corrupt_chunk(disk_of(harness, node), nth_chunk(harness, node, node));
    harness_slow_down(harness, node, HARNESS_TYPE(INSPECT), HARNESS_SECOND / 10);
  }
  harness_assert_value(harness, key, value);
  harness_free(harness);
}

static void test_get_uses_node_that_rejoins(void) {
  /* Nodes 1 and 2 have a corrupt row, and node 3, which has the good copy, is being salvaged. Node 3
   * rejoins while the get still waits for a slow majority read. */
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "value");
  put(harness, "other", "value");
  wait_for_all(harness);
  for (guint node = 1; node <= 2; node++) {
    mem_disk_corrupt_row(disk_of(harness, node), "key");
    harness_slow_down(harness, node, HARNESS_TYPE(READ), HARNESS_SECOND / 5);
  }
  mem_disk_corrupt_page(disk_of(harness, 3), "other");
  QfsRequest *write = harness_put_request("other", "new");
  harness_submit(harness, write);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(3));
  harness_assert_value(harness, "key", "value");
  g_assert_cmpint(harness_wait(harness, write), ==, QFS_OK);
  harness_free(harness);
}

static void test_placeholder_does_not_replace_good_copy(void) {
  /* A rebuilt node first copies a good row, and then a placeholder for the same write. It must keep
   * the good row, because the node that it came from fails before any repair. */
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "value");
  wait_for_all(harness);
  harness_make_unavailable(harness, 3);
  mem_disk_erase(disk_of(harness, 3));
  mem_disk_corrupt_row(disk_of(harness, 2), "key");
  harness_slow_down(harness, 1, HARNESS_TYPE(INSPECT), HARNESS_SECOND);
  harness->unavailable = 0;
  while (harness_is_out_of_sync(harness, GUINT_TO_POINTER(3)))
    harness_run(harness, 1000);
  harness_make_unavailable(harness, 1);
  mem_disk_erase(disk_of(harness, 1));
  harness->unavailable = 0;
  wait_for_all(harness);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_quarantined_replica_is_the_last_source(void) {
  /* Node 1 cannot be salvaged and is rebuilt from node 2, whose copies of a record and of a chunk
   * are corrupt. Both must be restored from the quarantined replica of node 1. */
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  g_autofree char *value = g_strnfill(LARGE_BYTES, 'v');
  put(harness, key, value);
  wait_for_all(harness);
  mem_disk_corrupt_row(disk_of(harness, 2), key);
  mem_disk_corrupt_chunk(disk_of(harness, 2), nth_chunk(harness, 2, 1));
  disk_of(harness, 1)->has_corrupt_index = disk_of(harness, 1)->is_unsalvageable = TRUE;
  scrub(harness);
  g_assert_nonnull(disk_of(harness, 1)->quarantined);
  harness_run_until(harness, is_repaired, NULL);
  harness_assert_value(harness, key, value);
  harness_free(harness);
}

/* Turns the node's first chunk row into a placeholder, as a salvage does, without reporting it. */
static void lose_first_chunk(Harness *harness, guint node) {
  QfsChunk placeholder = *nth_chunk(harness, node, 0);
  placeholder.data = mem_chunk_lost();
  mem_disk_begin(disk_of(harness, node));
  mem_disk_set_chunk(disk_of(harness, node), &placeholder);
  mem_disk_commit(disk_of(harness, node), TRUE);
}

static void test_shrink_keeps_the_good_copy_of_a_chunk(void) {
  /* Both replicas of a value leave the store. Either may be the source of the rebalance. */
  g_autofree char *value = g_strnfill(LARGE_BYTES, 'v');
  for (guint node = 2; node <= 3; node++) {
    Harness *harness = harness_new(3, 2);
    g_autofree char *key = harness_key(harness, "key", NODES(2, 3));
    put(harness, key, value);
    wait_for_all(harness);
    lose_first_chunk(harness, node);
    qfs_coordinator_resize(harness->coordinator, 1, 1);
    harness_run(harness, 20 * HARNESS_SECOND);
    g_assert_false(harness_meta(harness, 2).has_view || harness_meta(harness, 3).has_view);
    harness_assert_value(harness, key, value);
    harness_free(harness);
  }
}

static void test_running_repair_includes_a_late_node(void) {
  /* Node 2 reports its placeholder while the repair of the same row of node 1 waits for node 3. It
   * cannot finish its catch-up, so no new view and no scrub repeat the repair. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(LARGE_BYTES, 'v');
  put(harness, "key", value);
  wait_for_all(harness);
  harness_make_unavailable(harness, 2);
  harness_wait_idle(harness, NODES(1, 3));
  harness_kill(harness);
  lose_first_chunk(harness, 1);
  lose_first_chunk(harness, 2);
  harness_slow_down(harness, 3, HARNESS_TYPE(INSPECT), HARNESS_SECOND / 10);
  harness_drop_requests(harness, 2, HARNESS_TYPE(SYNC));
  harness_begin(harness);
  for (const guint before = harness->sent[3][QFS_MESSAGE_INSPECT];
       harness->sent[3][QFS_MESSAGE_INSPECT] == before;)
    harness_run(harness, 1000);
  harness->unavailable = 0;
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_UP), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 2);
  g_assert_false(mem_chunk_is_bad(nth_chunk(harness, 2, 0)));
  harness_free(harness);
}

static void test_repair_uses_quarantined_copy_from_before_a_recovery(void) {
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "value");
  harness_run(harness, 10000);
  harness_kill(harness);
  disk_of(harness, 3)->quarantined = mem_disk_copy(disk_of(harness, 3), FALSE);
  const guint64 first_seq = harness_row(harness, 3, "key")->seq;
  g_assert_true(harness_start(harness));
  wait_for_all(harness);
  g_assert_cmpuint(harness_row(harness, 3, "key")->seq, >, first_seq);
  for (guint node = 1; node <= 3; node++)
    mem_disk_corrupt_row(disk_of(harness, node), "key");
  scrub(harness);
  harness_run_until(harness, is_repaired, NULL);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_repair_uses_copy_from_before_a_recovery(void) {
  /* A recovery without node 3 renumbers a write, which is then corrupted on nodes 1 and 2. */
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "value");
  harness_run(harness, 10000);
  harness_kill(harness);
  harness->unavailable = NODES(3);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(1, 2));
  g_assert_cmpuint(harness_row(harness, 3, "key")->seq, <, harness_row(harness, 1, "key")->seq);
  for (guint node = 1; node <= 2; node++)
    mem_disk_corrupt_row(disk_of(harness, node), "key");
  harness->unavailable = 0;
  wait_for_all(harness);
  scrub(harness);
  harness_run_until(harness, is_repaired, NULL);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

/* ---- Files without a good copy ---- */

/* Checks that the only file of the store is listed and named as lost, and cannot be read. */
static void assert_lost(Harness *harness, const char *key) {
  harness_run_until(harness, names_as_lost, key);
  g_assert_cmpint(harness_read(harness, key), ==, QFS_IO);
  g_assert_cmpuint(list_root(harness), ==, 1);
}

/* Checks that a lost file stays lost after a restart and a rename, until it is deleted or replaced. */
static void assert_lost_until_replaced(Harness *harness, gboolean deletes) {
  g_assert_cmpint(harness_read(harness, "key"), ==, QFS_IO);
  scrub(harness);
  assert_lost(harness, "key");
  restart(harness);
  assert_lost(harness, "key");
  g_assert_cmpint(harness_rename(harness, "key", "moved"), ==, QFS_OK);
  assert_lost(harness, "moved");
  g_assert_cmpint(deletes ? harness_remove(harness, "moved") : harness_put(harness, "moved", "new"),
                  ==, QFS_OK);
  harness_assert_value(harness, "moved", deletes ? NULL : "new");
  harness_run_until(harness, names_as_lost, "");
}

static void test_file_without_good_record_is_lost(void) {
  /* The record of a file is on a corrupt page, or is itself corrupt, on all replicas. */
  for (guint variant = 0; variant < 4; variant++) {
    Harness *harness = harness_new(variant < 2 ? 5 : 3, variant < 2 ? 3 : 2);
    put(harness, "key", "old");
    put(harness, "key", "value");
    wait_for_all(harness);
    for (guint node = 1; node <= harness->nodes; node++)
      if (harness_row(harness, node, "key") != NULL)
        (variant % 2 ? mem_disk_corrupt_row : mem_disk_corrupt_page)(disk_of(harness, node), "key");
    assert_lost_until_replaced(harness, variant == 0 || variant == 3);
    harness_free(harness);
  }
}

static void test_file_without_good_chunk_is_lost(void) {
  for (guint variant = 0; variant < 2; variant++) {
    Harness *harness = harness_new(3, 3);
    g_autofree char *value = g_strnfill(LARGE_BYTES, 'v');
    put(harness, "key", value);
    wait_for_all(harness);
    for (guint node = 1; node <= 3; node++)
      (variant == 0 ? mem_disk_corrupt_chunk : mem_disk_corrupt_chunk_page)(
          disk_of(harness, node), nth_chunk(harness, node, 1));
    assert_lost_until_replaced(harness, variant == 0);
    harness_free(harness);
  }
}

/* Returns a store of three nodes in which `node` has lost the second of two writes of "key". */
static Harness *harness_with_lost_write(guint node) {
  Harness *harness = harness_new(3, 3);
  put(harness, "key", "old");
  wait_for_all(harness);
  g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, node, "key"));
  put(harness, "key", "new");
  wait_for_all(harness);
  mem_disk_begin(disk_of(harness, node));
  mem_disk_set_row(disk_of(harness, node), "key", old);
  mem_disk_commit(disk_of(harness, node), TRUE);
  return harness;
}

static void test_older_version_does_not_hide_a_loss(void) {
  /* One replica has lost a write that is corrupt on the other two. */
  Harness *harness = harness_with_lost_write(3);
  mem_disk_corrupt_page(disk_of(harness, 1), "key");
  mem_disk_corrupt_page(disk_of(harness, 2), "key");
  scrub(harness);
  assert_lost(harness, "key");
  harness_free(harness);
}

static void test_older_version_does_not_replace_placeholder(void) {
  /* A rebuilt node copies a placeholder, and then the older version from a node that has lost the
   * write. */
  Harness *harness = harness_with_lost_write(2);
  harness_make_unavailable(harness, 3);
  mem_disk_erase(disk_of(harness, 3));
  mem_disk_corrupt_row(disk_of(harness, 1), "key");
  harness_slow_down(harness, 1, HARNESS_TYPE(INSPECT), HARNESS_SECOND / 2);
  harness->unavailable = 0;
  wait_for_all(harness);
  assert_lost(harness, "key");
  harness_free(harness);
}

void add_salvage_scenarios(void) {
  harness_add("/salvage/recovery-uses-node-that-returns-during-its-scan",
              test_recovery_uses_node_that_returns_during_its_scan);
  static const struct {
    const char *path;
    Moment moment;
  } moments[] = {{"/salvage/pages-are-corrupt/while-mounted", while_mounted},
                 {"/salvage/pages-are-corrupt/at-rest", at_rest},
                 {"/salvage/pages-are-corrupt/during-writes", during_writes},
                 {"/salvage/pages-are-corrupt/during-catchup", during_catchup},
                 {"/salvage/pages-are-corrupt/during-rebalance", during_rebalance},
                 {"/salvage/pages-are-corrupt/during-growth", during_growth},
                 {"/salvage/pages-are-corrupt/during-recovery", during_recovery}};
  for (guint i = 0; i < G_N_ELEMENTS(moments); i++)
    harness_add_with_data(moments[i].path, &moments[i].moment, test_pages_are_corrupt);
  harness_add("/salvage/shrink-keeps-the-good-copy-of-a-chunk",
              test_shrink_keeps_the_good_copy_of_a_chunk);
  harness_add("/salvage/running-repair-includes-a-late-node",
              test_running_repair_includes_a_late_node);
  harness_add("/salvage/repair-uses-quarantined-copy-from-before-a-recovery",
              test_repair_uses_quarantined_copy_from_before_a_recovery);
  harness_add("/salvage/repair-uses-copy-from-before-a-recovery",
              test_repair_uses_copy_from_before_a_recovery);
  harness_add("/salvage/recovery-completes-rename-of-corrupt-row",
              test_recovery_completes_rename_of_corrupt_row);
  harness_add("/salvage/placeholders-are-repaired-without-a-scrub",
              test_placeholders_are_repaired_without_a_scrub);
  harness_add("/salvage/scrub-finds-page-that-nothing-reads",
              test_scrub_finds_page_that_nothing_reads);
  harness_add("/salvage/read-waits-for-repair-of-chunks", test_read_waits_for_repair_of_chunks);
  harness_add("/salvage/get-uses-node-that-rejoins", test_get_uses_node_that_rejoins);
  harness_add("/salvage/placeholder-does-not-replace-good-copy",
              test_placeholder_does_not_replace_good_copy);
  harness_add("/salvage/quarantined-replica-is-the-last-source",
              test_quarantined_replica_is_the_last_source);
  harness_add("/salvage/file-without-good-record-is-lost", test_file_without_good_record_is_lost);
  harness_add("/salvage/file-without-good-chunk-is-lost", test_file_without_good_chunk_is_lost);
  harness_add("/salvage/older-version-does-not-hide-a-loss",
              test_older_version_does_not_hide_a_loss);
  harness_add("/salvage/older-version-does-not-replace-placeholder",
              test_older_version_does_not_replace_placeholder);
}
