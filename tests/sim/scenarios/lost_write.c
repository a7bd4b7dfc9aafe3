/* lost_write.c - tests that reads notice a write that one disk has lost
 * (cluster/embedded/reads/read_record.c, cluster/embedded/requests/list.c).
 *
 * Any node may be asked first, so the scenarios let the nodes lose the write in turn.
 */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/damage.h"
#include "harness.h"

#define KEY "key"
#define SLOW_US (HARNESS_SECOND / 5)

static gboolean replicas_agree(Harness *harness, gconstpointer unused) {
  for (guint node = 2; node <= 3; node++)
    if (qfs_record_compare(harness_row(harness, 1, KEY), harness_row(harness, node, KEY)) != 0)
      return FALSE;
  return TRUE;
}

static gboolean is_purged(Harness *harness, gconstpointer unused) {
  return harness_row(harness, 1, KEY) == NULL && replicas_agree(harness, NULL);
}

/* Returns a store with an empty record cache, in which `node` has lost the change of KEY from the
 * value `before` to the value `after`. NULL stands for no row. */
static Harness *harness_with_lost_write(guint node, const char *before, const char *after) {
  Harness *harness = harness_new(3, 3);
  g_autoptr(QfsRecord) old = NULL;
  if (before != NULL) {
    g_assert_cmpint(harness_put(harness, KEY, before), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    old = qfs_record_ref(harness_row(harness, node, KEY));
  }
  if (after != NULL) {
    g_assert_cmpint(harness_put(harness, KEY, after), ==, QFS_OK);
  } else {
    g_assert_cmpint(harness_remove(harness, KEY), ==, QFS_OK);
    g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                    QFS_OK);
    harness_run_until(harness, is_purged, NULL);
  }
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_kill(harness);
  harness->config.record_cache_bytes = 1 << 20;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  MemDisk *disk = harness->node[node].disk;
  mem_disk_begin(disk);
  mem_disk_set_row(disk, KEY, old);
  mem_disk_commit(disk, TRUE);
  return harness;
}

/* Returns the node that a read of this key or directory asks first (rank 0) or second (rank 1). */
static guint asked_node(const char *key, guint rank) {
  guint order[QFS_NODES_MAX];
  qfs_placement_order(qfs_key_hash(key), qfs_node_set_all(3), order);
  return order[rank];
}

static void slow_down_others(Harness *harness, guint fast) {
  for (guint node = 1; node <= 3; node++)
    harness->node[node].read_us = node == fast ? 0 : SLOW_US;
}

/* Returns the size of KEY according to a listing of its directory. */
static guint64 listed_size(Harness *harness) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 100);
  g_assert_cmpint(request->status, ==, QFS_OK);
  g_assert_cmpuint(request->list.entries->len, ==, 1);
  const guint64 size = ((const QfsRecord *)request->list.entries->pdata[0])->attr.size;
  harness_wait(harness, request);
  return size;
}

static void test_get_returns_newest_version_and_repairs(void) {
  for (guint rank = 0; rank < 2; rank++) {
    const guint node = asked_node(KEY, rank);
    Harness *harness = harness_with_lost_write(node, "old", "new");
    harness_assert_value(harness, KEY, "new");
    harness_run_until(harness, replicas_agree, NULL);
    harness_assert_value(harness, KEY, "new");
    harness_free(harness);
  }
}

static void test_deleted_key_stays_deleted(void) {
  for (guint rank = 0; rank < 2; rank++) {
    const guint node = asked_node(KEY, rank);
    Harness *harness = harness_with_lost_write(node, "old", NULL);
    harness_slow_down(harness, node, HARNESS_TYPE(INSPECT), SLOW_US); /* The get ends first. */
    harness_assert_value(harness, KEY, NULL);
    harness_run_until(harness, replicas_agree, NULL);
    g_assert_null(harness_row(harness, node, KEY));
    harness_free(harness);
  }
}

static void test_listing_shows_newest_version_and_repairs(void) {
  for (guint rank = 0; rank < 2; rank++) {
    const guint node = asked_node("", rank);
    Harness *harness = harness_with_lost_write(node, "old", "newer");
    g_assert_cmpint(listed_size(harness), ==, 5);
    harness_run_until(harness, replicas_agree, NULL);
    harness_free(harness);
  }
}

static void test_listing_shows_hidden_name_and_repairs(void) {
  for (guint rank = 0; rank < 2; rank++) {
    const guint node = asked_node("", rank);
    Harness *harness = harness_with_lost_write(node, NULL, "new");
    g_assert_cmpint(listed_size(harness), ==, 3);
    harness_run_until(harness, replicas_agree, NULL);
    harness_free(harness);
  }
}

static void test_third_replica_confirms_for_a_slow_one(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_with_lost_write(node, "old", "newer");
    harness->node[node % 3 + 1].read_us = SLOW_US;
    const gint64 before_us = harness->now_us;
    harness_assert_value(harness, KEY, "newer");
    g_assert_cmpint(harness->now_us - before_us, <, SLOW_US / 2);
    harness_free(harness);
  }
}

static void test_reads_do_not_wait_for_late_replicas(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_with_lost_write(node, "old", "new");
    slow_down_others(harness, node);
    const gint64 before_us = harness->now_us;
    g_assert_cmpint(harness_read(harness, KEY), ==, QFS_OK);
    g_assert_cmpint(listed_size(harness), ==, 3);
    g_assert_cmpint(harness->now_us - before_us, <, SLOW_US / 2);
    harness_run_until(harness, replicas_agree, NULL); /* The late answer starts a repair. */
    harness_assert_value(harness, KEY, "new");
    harness_free(harness);
  }
}

static void test_write_waits_for_late_replicas(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_with_lost_write(node, "old", "new");
    slow_down_others(harness, node);
    g_assert_cmpint(harness_read(harness, KEY), ==, QFS_OK); /* This must not fill the cache. */
    g_assert_cmpint(harness_wait(harness, harness_append_request(KEY, "er")), ==, QFS_OK);
    harness_assert_value(harness, KEY, "newer");
    harness_free(harness);
  }
}

static void test_cache_serves_gets_until_the_key_changes(void) {
  for (guint node = 1; node <= 3; node++) {
    Harness *harness = harness_with_lost_write(node, "old", "new");
    g_assert_cmpint(harness_put(harness, KEY, "cached"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    harness->drops_reads = qfs_node_set_all(3);
    harness_assert_value(harness, KEY, "cached");
    harness->drops_reads = 0;
    g_assert_cmpint(harness_remove(harness, KEY), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    harness_assert_value(harness, KEY, NULL);
    harness_free(harness);
  }
}

/* ---- Lost writes that the map of the pages shows (storage/sqlite/pages/page_map.h) ---- */

static gboolean is_repaired(Harness *harness, gconstpointer disk) {
  return mem_disk_corrupt_pages(disk) == 0 && qfs_coordinator_is_quiet(harness->coordinator) &&
         qfs_node_set_has(qfs_coordinator_in_sync(harness->coordinator),
                          ((const MemDisk *)disk)->meta.node) &&
         harness->coordinator->damage->queue.length == 0;
}

static void note_loss(QfsNodeSet nodes, gpointer reported) {
  *(QfsNodeSet *)reported = nodes;
}

/* Nodes 1 and 2 have stored KEY and "other" without node 3. Node 1 has lost KEY, and the store has
 * been started without node 2. */
static Harness *harness_with_bad_source(QfsNodeSet *out_reported) {
  Harness *harness = harness_new(3, 3);
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, KEY, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2));
  harness_kill(harness);
  mem_disk_lose_write(harness->node[1].disk, KEY, NULL);
  harness->config.lost = note_loss;
  harness->config.lost_data = out_reported;
  harness_set_down(harness, NODES(2));
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_cmpint(harness_read(harness, KEY), ==, QFS_NO_QUORUM);
  return harness;
}

static void test_only_source_waits_for_the_other_nodes(void) {
  QfsNodeSet reported = 0;
  Harness *harness = harness_with_bad_source(&reported);
  harness_set_down(harness, 0);
  harness_run_until(harness, is_repaired, harness->node[1].disk);
  g_assert_true(replicas_agree(harness, NULL));
  g_assert_cmpuint(reported, ==, 0);
  harness_assert_value(harness, KEY, "value");
  harness_free(harness);
}

static void test_only_source_serves_after_an_eviction(void) {
  QfsNodeSet reported = 0;
  Harness *harness = harness_with_bad_source(&reported);
  g_assert_cmpint(harness_node_command(harness, 2, QFS_NODE_EVICT), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 3));
  harness_assert_value(harness, "other", "value");
  g_assert_cmpuint(reported, ==, NODES(1, 2));
  harness_run_until(harness, is_repaired, harness->node[1].disk);
  harness_free(harness);
}

static void test_intact_disk_wins_a_tie(void) {
  for (guint node = 1; node <= 2; node++) {
    Harness *harness = harness_new(2, 2);
    g_assert_cmpint(harness_put(harness, KEY, "deleted"), ==, QFS_OK);
    g_assert_cmpint(harness_put(harness, "other", "kept"), ==, QFS_OK);
    g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, node, KEY));
    g_assert_cmpint(harness_remove(harness, KEY), ==, QFS_OK);
    harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL));
    harness_run(harness, 10 * HARNESS_SECOND);
    g_assert_null(harness_row(harness, node, KEY));
    mem_disk_lose_write(harness->node[node].disk, KEY, old);
    mem_disk_lose_write(harness->node[node].disk, "other", NULL);
    harness_assert_value(harness, KEY, NULL);
    harness_run_until(harness, is_repaired, harness->node[node].disk);
    g_assert_null(harness_row(harness, node, KEY));
    g_assert_nonnull(harness_row(harness, node, "other"));
    harness_free(harness);
  }
}

/* Returns the nodes for which a scrub with these flags reports a loss, after node 1 has lost KEY. */
static QfsNodeSet scrub_after_loss(guint nodes, guint flags) {
  QfsNodeSet reported = 0;
  Harness *harness = harness_new(nodes, nodes);
  g_assert_cmpint(harness_put(harness, KEY, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  harness_kill(harness);
  mem_disk_lose_write(harness->node[1].disk, KEY, NULL);
  harness->config.lost = note_loss;
  harness->config.lost_data = &reported;
  g_assert_true(harness_start(harness));
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags.scrub = flags;
  harness_wait(harness, request);
  harness_run_until(harness, is_repaired, harness->node[1].disk);
  harness_free(harness);
  return reported;
}

static void test_quick_scrub_repairs_the_disk(void) {
  g_assert_cmpuint(scrub_after_loss(3, 0), ==, 0);
}

static void test_loss_on_all_replicas_is_reported(void) {
  g_assert_cmpuint(scrub_after_loss(1, QFS_SCRUB_VERIFY), ==, NODES(1));
}

static void test_crash_with_all_nodes_needs_no_operator(void) {
  Harness *harness = harness_new(2, 2);
  g_autofree char *value = g_strnfill(QFS_CHUNK_SIZE + 1, 'v');
  g_assert_cmpint(harness_put(harness, KEY, value), ==, QFS_OK);
  harness_kill(harness);
  MemDisk *disk = harness->node[1].disk;
  mem_disk_lose_chunk(disk, g_tree_node_value(g_tree_node_last(disk->chunks)));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, NODES(1, 2));
  harness_assert_value(harness, KEY, value);
  harness_free(harness);
}

/* ---- Changes that would rely on a bad disk alone ---- */

static Harness *harness_with_snapshots(void) {
  Harness *harness = harness_new(3, 2);
  harness_kill(harness);
  harness->config.has_history = TRUE;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  return harness;
}

/* Creates or removes the only snapshot, and returns its ID. */
static guint64 change_snapshot(Harness *harness, QfsSnapshotAction action) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, "name", NULL, NULL);
  request->snapshots.action = action;
  harness_submit(harness, request);
  harness_run(harness, 10 * HARNESS_SECOND);
  const guint64 id = request->snapshots.id;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  return id;
}

static void bring_all_back(Harness *harness) {
  harness_set_down(harness, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
}

static QfsStatus overwrite(Harness *harness, const char *key, guint64 offset, const char *text) {
  QfsRequest *request = harness_put_request(key, text);
  request->flags.write = 0;
  request->write.offset = offset;
  return harness_wait(harness, request);
}

/* After a rename, the record and the chunks of a file have different replicas. */
static void test_write_checks_the_source_of_its_chunk(void) {
  Harness *harness = harness_with_snapshots();
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2)),
                  *to = harness_key(harness, "to", NODES(1, 3)),
                  *value = g_strnfill(QFS_CHUNK_SIZE + 1, 'v');
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  change_snapshot(harness, QFS_SNAPSHOTS_CREATE); /* It keeps the older row of the chunk. */
  g_assert_cmpint(overwrite(harness, to, 0, "a"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  MemDisk *disk = harness->node[1].disk;
  mem_disk_lose_chunk(disk, g_tree_node_value(g_tree_node_last(disk->chunks_by_seq)));
  harness_make_unavailable(harness, 2);
  g_assert_cmpint(overwrite(harness, to, 1, "b"), ==, QFS_NO_QUORUM);
  bring_all_back(harness);
  g_assert_cmpint(overwrite(harness, to, 2, "c"), ==, QFS_OK);
  value[0] = 'a';
  value[2] = 'c';
  harness_assert_value(harness, to, value);
  harness_free(harness);
}

static void test_chunks_survive_their_lost_record(void) {
  Harness *harness = harness_with_snapshots();
  g_autofree char *from = harness_key(harness, "from", NODES(1, 3)),
                  *to = harness_key(harness, "to", NODES(1, 2)),
                  *value = g_strnfill(QFS_CHUNK_SIZE + 1, 'v');
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  change_snapshot(harness, QFS_SNAPSHOTS_CREATE);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  mem_disk_lose_write(harness->node[1].disk, to, NULL);
  harness_make_unavailable(harness, 2);
  change_snapshot(harness, QFS_SNAPSHOTS_REMOVE);
  bring_all_back(harness);
  harness_assert_value(harness, to, value);
  harness_free(harness);
}

/* Returns the newly allocated key of the oldest snapshot's record. */
static char *snapshot_key(Harness *harness) {
  QfsRequest *list = qfs_request_new(QFS_REQUEST_LIST, QFS_SNAPSHOTS_DIR, NULL, NULL);
  harness_submit(harness, list);
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpuint(list->list.entries->len, >, 0);
  char *key = g_strdup(((const QfsRecord *)list->list.entries->pdata[0])->key);
  harness_wait(harness, list);
  return key;
}

static void test_snapshot_survives_its_lost_record(void) {
  Harness *harness = harness_with_snapshots();
  g_assert_cmpint(harness_put(harness, KEY, "value"), ==, QFS_OK);
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, KEY, NULL, NULL);
  get->snapshot = change_snapshot(harness, QFS_SNAPSHOTS_CREATE);
  g_assert_cmpint(harness_remove(harness, KEY), ==, QFS_OK);
  g_autofree char *key = snapshot_key(harness);
  harness_run(harness, 10 * HARNESS_SECOND);
  harness_kill(harness);
  mem_disk_lose_write(harness->node[asked_node(key, 0)].disk, key, NULL);
  harness_set_down(harness, NODES(asked_node(key, 1)));
  harness_run(harness, 10 * HARNESS_SECOND);
  g_autofree char *other =
      harness_key(harness, "other", NODES(asked_node(key, 0), asked_node(key, 2)));
  g_assert_cmpint(harness_put(harness, other, "value"), ==, QFS_NO_QUORUM);
  harness_kill(harness);
  bring_all_back(harness);
  g_assert_cmpint(harness_wait(harness, get), ==, QFS_OK);
  harness_free(harness);
}

static void test_rmdir_checks_its_sources(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *child = harness_child_key("dir", "child");
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, child, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_kill(harness);
  bring_all_back(harness);
  mem_disk_lose_write(harness->node[asked_node(child, 0)].disk, child, NULL);
  harness_make_unavailable(harness, asked_node(child, 1));
  g_assert_cmpint(harness_rmdir(harness, "dir"), ==, QFS_IO);
  bring_all_back(harness);
  g_assert_cmpint(harness_rmdir(harness, "dir"), ==, QFS_NOT_EMPTY);
  harness_free(harness);
}

static void test_scrub_removes_returned_strays(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *key = harness_key(harness, KEY, NODES(2, 3));
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(harness_put(harness, key, "deleted"), ==, QFS_OK);
  g_autoptr(QfsRecord) stray = qfs_record_ref(harness_row(harness, 1, key));
  bring_all_back(harness);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL));
  harness_run(harness, 10 * HARNESS_SECOND);
  g_assert_null(harness_row(harness, 2, key));
  mem_disk_lose_write(harness->node[1].disk, key, stray);
  QfsRequest *scrub = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  scrub->flags.scrub = QFS_SCRUB_VERIFY;
  harness_wait(harness, scrub);
  harness_run_until(harness, is_repaired, harness->node[1].disk);
  harness_make_unavailable(harness, 3);
  harness_replace(harness, NODES(3));
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_assert_value(harness, key, NULL);
  harness_free(harness);
}

/* Node 1 has lost both halves of the move of `from` into `top`, and the creation of `hidden`. */
static void test_no_change_builds_on_a_lost_directory(void) {
  Harness *harness = harness_new(3, 2);
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2)),
                  *hidden = harness_key(harness, "hidden", NODES(1, 2)),
                  *top = harness_key(harness, "top", NODES(1, 3)),
                  *in_top = harness_child_key(top, "name"),
                  *in_from = harness_child_key(from, "name"),
                  *to = harness_key(harness, in_top, NODES(1, 2)),
                  *child = harness_key(harness, in_from, NODES(1, 3));
  g_assert_cmpint(harness_mkdir(harness, from), ==, QFS_OK);
  g_assert_cmpint(harness_mkdir(harness, hidden), ==, QFS_OK);
  g_assert_cmpint(harness_mkdir(harness, top), ==, QFS_OK);
  g_autoptr(QfsRecord) old = qfs_record_ref(harness_row(harness, 1, from));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_kill(harness);
  bring_all_back(harness);
  mem_disk_lose_write(harness->node[1].disk, from, old);
  mem_disk_lose_write(harness->node[1].disk, to, NULL);
  mem_disk_lose_write(harness->node[1].disk, hidden, NULL);
  harness_make_unavailable(harness, 2);
  g_assert_cmpint(harness_mkdir(harness, hidden), ==, QFS_NO_QUORUM);
  g_assert_cmpint(harness_rename(harness, from, top), ==, QFS_NO_QUORUM);
  g_assert_cmpint(harness_rename(harness, top, child), ==, QFS_NO_QUORUM);
  bring_all_back(harness);
  g_assert_cmpint(harness_mkdir(harness, hidden), ==, QFS_EXISTS);
  g_assert_cmpint(harness_put(harness, child, "value"), ==, QFS_OK);
  harness_free(harness);
}

/* The only available record of a snapshot is corrupt, so no sweep can run. */
static void test_trash_keeps_its_budget_without_snapshots(void) {
  const guint budget_chunks = 20;
  g_autofree char *value = g_strnfill(2 * QFS_CHUNK_SIZE, 'v');
  Harness *harness = harness_with_snapshots();
  g_autofree char *snapshot = g_strdup_printf(QFS_SNAPSHOTS_DIR "/%016" G_GINT64_MODIFIER "x",
                                              change_snapshot(harness, QFS_SNAPSHOTS_CREATE));
  const QfsNodeSet all = qfs_node_set_all(3),
                   replicas = qfs_placement_replica_set(qfs_key_hash(snapshot), all, 2),
                   missing = qfs_node_set_without_first(replicas);
  MemDisk *disk = harness->node[qfs_node_set_first(replicas)].disk;
  harness_kill(harness);
  harness->config.history_s = 3600;
  harness->config.history_size = budget_chunks * QFS_CHUNK_SIZE;
  harness->config.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  mem_disk_corrupt_row(disk, snapshot);
  harness_set_down(harness, missing);
  harness_run(harness, 10 * HARNESS_SECOND);
  for (guint i = 0; i < 2 * budget_chunks; i++) {
    g_autofree char *prefix = g_strdup_printf("%u-", i),
                    *key = harness_key(harness, prefix, all & ~missing);
    g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
    harness_run(harness, 15 * HARNESS_SECOND);
    g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  }
  g_assert_cmpuint(g_tree_nnodes(disk->chunks), <=, budget_chunks);
  harness_free(harness);
}

/* The comparison before the takeover finds the write only on the node that stood in for node 2. */
static void test_stand_in_keeps_a_lost_write(void) {
  Harness *harness = harness_new(5, 2);
  g_autofree char *key = harness_key(harness, KEY, NODES(1, 2));
  harness_make_unavailable(harness, 2);
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  mem_disk_lose_write(harness->node[1].disk, key, NULL);
  harness_run(harness, 10 * HARNESS_SECOND);
  harness_set_down(harness, 0);
  harness_run_until(harness, is_repaired, harness->node[1].disk);
  harness_assert_value(harness, key, "value");
  harness_free(harness);
}

void add_lost_write_scenarios(void) {
  harness_add("/lost-write/stand-in-keeps-a-lost-write", test_stand_in_keeps_a_lost_write);
  harness_add("/lost-write/no-change-builds-on-a-lost-directory",
              test_no_change_builds_on_a_lost_directory);
  harness_add("/lost-write/write-checks-the-source-of-its-chunk",
              test_write_checks_the_source_of_its_chunk);
  harness_add("/lost-write/snapshot-survives-its-lost-record",
              test_snapshot_survives_its_lost_record);
  harness_add("/lost-write/chunks-survive-their-lost-record",
              test_chunks_survive_their_lost_record);
  harness_add("/lost-write/trash-keeps-its-budget-without-snapshots",
              test_trash_keeps_its_budget_without_snapshots);
  harness_add("/lost-write/rmdir-checks-its-sources", test_rmdir_checks_its_sources);
  harness_add("/lost-write/scrub-removes-returned-strays", test_scrub_removes_returned_strays);
  harness_add("/lost-write/quick-scrub-repairs-the-disk", test_quick_scrub_repairs_the_disk);
  harness_add("/lost-write/loss-on-all-replicas-is-reported",
              test_loss_on_all_replicas_is_reported);
  harness_add("/lost-write/crash-with-all-nodes-needs-no-operator",
              test_crash_with_all_nodes_needs_no_operator);
  harness_add("/lost-write/only-source-waits-for-the-other-nodes",
              test_only_source_waits_for_the_other_nodes);
  harness_add("/lost-write/only-source-serves-after-an-eviction",
              test_only_source_serves_after_an_eviction);
  harness_add("/lost-write/intact-disk-wins-a-tie", test_intact_disk_wins_a_tie);
  harness_add("/lost-write/get-returns-newest-version-and-repairs",
              test_get_returns_newest_version_and_repairs);
  harness_add("/lost-write/deleted-key-stays-deleted", test_deleted_key_stays_deleted);
  harness_add("/lost-write/listing-shows-newest-version-and-repairs",
              test_listing_shows_newest_version_and_repairs);
  harness_add("/lost-write/listing-shows-hidden-name-and-repairs",
              test_listing_shows_hidden_name_and_repairs);
  harness_add("/lost-write/third-replica-confirms-for-a-slow-one",
              test_third_replica_confirms_for_a_slow_one);
  harness_add("/lost-write/reads-do-not-wait-for-late-replicas",
              test_reads_do_not_wait_for_late_replicas);
  harness_add("/lost-write/write-waits-for-late-replicas", test_write_waits_for_late_replicas);
  harness_add("/lost-write/cache-serves-gets-until-the-key-changes",
              test_cache_serves_gets_until_the_key_changes);
}
