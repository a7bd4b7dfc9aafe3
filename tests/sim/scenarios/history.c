/* history.c - tests the contents of snapshots, the data that they retain, and their expiry
 * (cluster/embedded/history). */
#include "cluster/engine_status.h"
#include "harness.h"
#include "tests/lib/kv_table.h"

#include <string.h>

#define SIZE 200000
#define ALL qfs_node_set_all(5)
#define STEP_US (QFS_SNAPSHOT_INTERVAL_S * HARNESS_SECOND)

/* ---- helpers ---- */

static Harness *harness_with_replicas_and_history(guint replicas, guint history_s) {
  Harness *harness = harness_new(5, replicas);
  harness_kill(harness);
  harness->config.has_history = TRUE;
  harness->config.history_s = history_s;
  harness->config.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  return harness;
}

static Harness *harness_with_history(guint history_s) {
  return harness_with_replicas_and_history(3, history_s);
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

static QfsRequest *ask(Harness *harness, QfsRequest *request) {
  harness_submit(harness, request);
  harness_run_until(harness, is_answered, request);
  return request;
}

static QfsRequest *snapshots_request(QfsSnapshotAction action, const char *name) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, name, NULL, NULL);
  request->snapshots.action = action;
  return request;
}

static guint64 take_snapshot(Harness *harness, const char *name) {
  QfsRequest *request = ask(harness, snapshots_request(QFS_SNAPSHOTS_CREATE, name));
  const guint64 position = request->snapshots.id;
  g_assert_cmpint(request->status, ==, QFS_OK);
  qfs_request_free(request);
  return position;
}

static void end_snapshot(Harness *harness, const char *name) {
  g_assert_cmpint(harness_wait(harness, snapshots_request(QFS_SNAPSHOTS_REMOVE, name)), ==, QFS_OK);
}

static GArray *snapshots_of(Harness *harness) {
  QfsRequest *request = ask(harness, snapshots_request(QFS_SNAPSHOTS_LIST, NULL));
  GArray *snapshots = g_steal_pointer(&request->snapshots.list);
  g_assert_cmpint(request->status, ==, QFS_OK);
  qfs_request_free(request);
  return snapshots;
}

static guint count_snapshots(Harness *harness) {
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  return snapshots->len;
}

typedef QfsRequest *(*Serve)(gpointer engine, QfsRequest *request);

/* Reads `key` in a snapshot. Returns a newly allocated string with the link count, a colon and
 * the value, or with the name of the error status. */
static char *describe_at(Serve serve, gpointer engine, guint64 snapshot, const char *key) {
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL),
             *read = qfs_request_new(QFS_REQUEST_READ, NULL, NULL, NULL);
  get->snapshot = read->snapshot = snapshot;
  read->status = serve(engine, get)->status;
  if (read->status == QFS_OK) {
    read->read.version = qfs_record_ref(get->record);
    read->read.length = get->record->attr.size;
    serve(engine, read);
  }
  GString *text = g_string_new(read->status != QFS_OK ? qfs_status_name(read->status) : NULL);
  if (read->status == QFS_OK) {
    g_string_printf(text, "%u:", MAX(get->record->attr.nlink, 1));
    g_string_append_len(text, g_bytes_get_data(read->read.data, NULL), (gssize)read->read.length);
    for (gsize i = 0; i < text->len; i++)
      text->str[i] = text->str[i] != '\0' ? text->str[i] : '0';
  }
  qfs_request_free(get);
  qfs_request_free(read);
  return g_string_free(text, FALSE);
}

static QfsRequest *serve_by_store(gpointer harness, QfsRequest *request) {
  return ask(harness, request);
}

static void assert_was(Harness *harness, guint64 snapshot, const char *key, const char *value) {
  g_autofree char *found = describe_at(serve_by_store, harness, snapshot, key),
                  *expected = g_strconcat("1:", value, NULL);
  g_assert_cmpuint(strlen(found), ==, strlen(expected));
  g_assert_true(strcmp(found, expected) == 0);
}

static void assert_fails(Harness *harness, guint64 snapshot, const char *key, QfsStatus status) {
  g_autofree char *found = describe_at(serve_by_store, harness, snapshot, key);
  g_assert_cmpstr(found, ==, qfs_status_name(status));
}

static QfsRequest *patch_request(const char *key, guint64 offset, const char *bytes) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->write.offset = offset;
  request->write.data = g_bytes_new(bytes, strlen(bytes));
  return request;
}

static void patch(Harness *harness, const char *key, guint64 offset, const char *bytes) {
  g_assert_cmpint(harness_wait(harness, patch_request(key, offset, bytes)), ==, QFS_OK);
}

static void put(Harness *harness, const char *key, const char *value) {
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
}

static guint count_chunks(Harness *harness) {
  guint n = 0;
  for (guint node = 1; node <= harness->nodes; node++)
    n += qfs_node_set_has(harness->unavailable, node)
             ? 0
             : (guint)g_tree_nnodes(harness->node[node].disk->chunks);
  return n;
}

static gboolean has_historical_version(Harness *harness, guint node, const char *key,
                                       guint64 until) {
  g_autofree char *history_key = qfs_history_key(key, until);
  return qfs_record_exists(harness_row(harness, node, history_key));
}

/* ---- The contents of a snapshot ---- */

typedef struct {
  KvTable *table;
  KvHost host;
} Model;

static QfsRequest *serve_by_table(gpointer model, QfsRequest *request) {
  kv_table_serve(((Model *)model)->table, &((Model *)model)->host, request);
  return request;
}

static QfsRequest *random_change(guint32 seed, const char *const *keys, guint n_keys) {
  g_autoptr(GRand) rng = g_rand_new_with_seed(seed);
  const char *key = keys[g_rand_int_range(rng, 0, (gint)n_keys)],
             *key2 = keys[g_rand_int_range(rng, 0, (gint)n_keys)];
  g_autofree char *bytes =
      g_strnfill((gsize)g_rand_int_range(rng, 1, g_rand_boolean(rng) ? 50 : SIZE), 'a' + seed % 26);
  switch (g_rand_int_range(rng, 0, 8)) {
  case 0:
    return harness_two_keys(QFS_REQUEST_RENAME, key, key2);
  case 1:
    return harness_two_keys(QFS_REQUEST_LINK, key, key2);
  case 2:
    return qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  case 3:
    return harness_append_request(key, bytes);
  case 4:
  case 5:
    return patch_request(key, (guint64)g_rand_int_range(rng, 0, SIZE), bytes);
  default:
    return harness_put_request(key, bytes);
  }
}

static void test_snapshots_match_the_reference_model(void) {
  /* The reference table copies all data for each snapshot. The replicated store must return the
   * same contents while snapshots are deleted in arbitrary order. The file names are chosen so
   * that the keys of their historical versions could be confused. */
  static const char *const keys[] = {"a", "a\001", "a\001\001", "a\002", "ab", "b"};
  Harness *harness = harness_with_history(0);
  Model model = {.table = kv_table_new()};
  guint64 in_store[4] = {0}, in_table[4];
  for (guint32 step = 1; step <= 600; step++) {
    QfsRequest *expected = serve_by_table(&model, random_change(step, keys, G_N_ELEMENTS(keys)));
    g_assert_cmpint(harness_wait(harness, random_change(step, keys, G_N_ELEMENTS(keys))), ==,
                    expected->status);
    qfs_request_free(expected);
    if (step % 10 != 0)
      continue;
    const guint slot = g_str_hash(keys[step % 6]) * step / 7 % G_N_ELEMENTS(in_store);
    g_autofree char *name = g_strdup_printf("%u", slot);
    if (in_store[slot] != 0) {
      end_snapshot(harness, name);
      qfs_request_free(serve_by_table(&model, snapshots_request(QFS_SNAPSHOTS_REMOVE, name)));
      harness_wait_idle(harness, ALL);
    }
    for (guint i = 0; i < G_N_ELEMENTS(in_store) * G_N_ELEMENTS(keys); i++) {
      const guint other = i / G_N_ELEMENTS(keys);
      const char *key = keys[i % G_N_ELEMENTS(keys)];
      if (in_store[other] == 0)
        continue;
      g_autofree char *found = describe_at(serve_by_store, harness, in_store[other], key),
                      *right = describe_at(serve_by_table, &model, in_table[other], key);
      g_assert_true(strcmp(found, right) == 0);
    }
    in_store[slot] = take_snapshot(harness, name);
    QfsRequest *made = serve_by_table(&model, snapshots_request(QFS_SNAPSHOTS_CREATE, name));
    in_table[slot] = made->snapshots.id;
    qfs_request_free(made);
  }
  kv_table_free(model.table);
  harness_free(harness);
}

static void test_atime_update_creates_no_history(void) {
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  put(harness, key, "value");
  const guint64 snapshot = take_snapshot(harness, "s");
  QfsRequest *note = qfs_request_new(QFS_REQUEST_SETATTR, key, NULL, NULL);
  note->setattr.mask = QFS_ATTR_ATIME;
  note->setattr.attr.atime_ns = G_MAXINT64;
  g_assert_cmpint(harness_wait(harness, note), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  g_assert_cmpint(harness_row(harness, 1, key)->attr.atime_ns, ==, G_MAXINT64);
  g_assert_false(has_historical_version(harness, 1, key, snapshot));
  assert_was(harness, snapshot, key, "value");
  harness_free(harness);
}

static void test_write_keeps_history_while_snapshots_load(void) {
  Harness *harness = harness_with_history(0);
  put(harness, "key", "old");
  const guint64 snapshot = take_snapshot(harness, "s");
  harness_wait_idle(harness, ALL);
  harness_kill(harness);
  harness->read_us = HARNESS_SECOND / 4;
  g_assert_true(harness_start(harness));
  harness->read_us = 0;
  put(harness, "key", "new");
  harness_wait_idle(harness, ALL);
  assert_was(harness, snapshot, "key", "old");
  harness_free(harness);
}

/* ---- Power failures ---- */

static void test_historical_version_comes_first(gconstpointer is_rename) {
  /* Node 1 misses a historical version, and a single node keeps its unsynced data in a power
   * failure. No node may store the new version, or an intent for it, without the historical
   * version, so the snapshot must still show the old value. */
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3)),
                  *to = harness_key(harness, "to", NODES(3, 4, 5));
  put(harness, key, "old");
  const guint64 snapshot = take_snapshot(harness, "s");
  harness_wait_idle(harness, ALL);
  put(harness, "awake", "x");
  QfsRequest *request =
      is_rename ? harness_two_keys(QFS_REQUEST_RENAME, key, to) : harness_put_request(key, "new");
  harness_drop_requests(harness, 1, HARNESS_TYPE(APPLY));
  harness_submit(harness, request);
  harness_run(harness, 2000);
  if (!is_rename) /* Let the next write reach node 1. */
    harness_drop_requests(harness, 1, 0);
  QfsRequest *second = harness_put_request(is_rename ? "other" : key, "newer");
  harness_submit(harness, second);
  harness_run(harness, 2000);
  harness_lose_power(harness, is_rename ? NODES(4) : NODES(1));
  harness_drop_requests(harness, 1, 0);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  assert_was(harness, snapshot, key, "old");
  harness_wait(harness, request);
  harness_wait(harness, second);
  harness_free(harness);
}

static void test_snapshot_deletion_is_durable(void) {
  Harness *harness = harness_with_history(0);
  put(harness, "key", "old");
  take_snapshot(harness, "s");
  end_snapshot(harness, "s");
  harness_lose_power(harness, 0);
  g_assert_true(harness_start(harness));
  g_assert_cmpuint(count_snapshots(harness), ==, 0);
  harness_free(harness);
}

static void test_snapshot_is_atomic_in_a_power_failure(void) {
  /* No write becomes durable while a snapshot is created, and only one node keeps its unsynced
   * data in a power failure. If the snapshot exists afterwards, it must contain the write that
   * preceded it. */
  for (guint keeper = 1; keeper <= 5; keeper++) {
    Harness *harness = harness_with_history(0);
    const QfsNodeSet others = ALL & ~QFS_NODE_BIT(keeper);
    g_autofree char *key = harness_key(harness, "key", others & (others - 1));
    put(harness, key, "value");
    for (guint node = 1; node <= 5; node++)
      harness_drop_requests(harness, node, HARNESS_TYPE(SYNC));
    QfsRequest *request = snapshots_request(QFS_SNAPSHOTS_CREATE, "s");
    harness_submit(harness, request);
    harness_run(harness, HARNESS_SECOND / 10);
    harness_lose_power(harness, QFS_NODE_BIT(keeper));
    for (guint node = 1; node <= 5; node++)
      harness_drop_requests(harness, node, 0);
    g_assert_true(harness_start(harness));
    g_assert_cmpint(harness_wait(harness, request), ==, QFS_UNKNOWN);
    g_autoptr(GArray) snapshots = snapshots_of(harness);
    if (snapshots->len > 0)
      assert_was(harness, g_array_index(snapshots, QfsSnapshot, 0).position, key, "value");
    harness_free(harness);
  }
}

static void test_span_gap_with_historical_chunks_stays_open(void) {
  /* A power failure loses a version but preserves its historical copy and its chunks. The next
   * write leaves a gap in its spans for those chunks. The gap must stay open although a
   * historical record refers to the chunks. */
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3)),
                  *value = g_strnfill(SIZE, 'v');
  put(harness, key, value);
  const guint64 snapshot = take_snapshot(harness, "s");
  g_autoptr(QfsRecord) before = qfs_record_ref(harness_row(harness, 1, key));
  patch(harness, key, 0, "lost");
  harness_wait_idle(harness, ALL);
  harness_kill(harness);
  g_autoptr(QfsRecord) copy = qfs_record_copy(harness_row(harness, 1, key));
  g_free(copy->key);
  copy->key = qfs_history_key(key, snapshot + 1);
  /* Place the copy in the snapshot, so that garbage collection does not remove it early. */
  copy->birth = snapshot;
  for (guint node = 1; node <= 3; node++) {
    mem_disk_begin(harness->node[node].disk);
    mem_disk_set_row(harness->node[node].disk, key, before);
    mem_disk_set_row(harness->node[node].disk, copy->key, copy);
    mem_disk_commit(harness->node[node].disk, TRUE);
  }
  g_assert_true(harness_start(harness));
  patch(harness, key, SIZE - 1, "v");
  /* Restart twice, because garbage collection can only prove gaps from earlier epochs to be
   * empty. */
  for (guint i = 0; i < 2; i++) {
    harness_run(harness, 5 * HARNESS_SECOND);
    harness_kill(harness);
    g_assert_true(harness_start(harness));
    g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                    QFS_OK);
    harness_run(harness, 5 * HARNESS_SECOND);
    patch(harness, key, SIZE - 1, "v");
  }
  harness_assert_value(harness, key, value);
  harness_free(harness);
}

/* ---- Garbage collection ---- */

static void test_gc_works_while_a_node_is_unavailable(void) {
  /* The chunks of patched, replaced and deleted values must be collected when the last snapshot
   * that needs them is deleted, even while a node is unavailable. */
  Harness *harness = harness_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  harness_make_unavailable(harness, 5);
  put(harness, "patched", value);
  harness_wait_idle(harness, NODES(1, 2, 3, 4));
  const guint of_one = count_chunks(harness);
  put(harness, "replaced", value);
  put(harness, "deleted", value);
  const guint64 first = take_snapshot(harness, "first");
  patch(harness, "patched", 0, "w");
  patch(harness, "deleted", 0, "w");
  put(harness, "replaced", "short");
  take_snapshot(harness, "second");
  for (guint i = 0; i < 10; i++)
    patch(harness, "patched", 0, "x");
  g_assert_cmpint(harness_remove(harness, "deleted"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2, 3, 4));
  g_assert_cmpuint(count_chunks(harness), ==, 3 * of_one + 3 * 3);
  end_snapshot(harness, "second");
  harness_wait_idle(harness, NODES(1, 2, 3, 4));
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpuint(count_chunks(harness), ==, 3 * of_one + 3);
  assert_was(harness, first, "patched", value);
  assert_was(harness, first, "deleted", value);
  assert_was(harness, first, "replaced", value);
  end_snapshot(harness, "first");
  harness_wait_idle(harness, NODES(1, 2, 3, 4));
  harness_run(harness, HARNESS_SECOND);
  g_assert_cmpuint(count_chunks(harness), ==, of_one);
  assert_fails(harness, first, "patched", QFS_STALE);
  harness_free(harness);
}

static void test_gc_keeps_chunks_during_a_rename(void) {
  /* Garbage collection asks the replicas of a value's new name before a rename, and those of its
   * old name after the rename. It must not remove the value's chunks. */
  Harness *harness = harness_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  harness->replicas = 2;
  qfs_coordinator_resize(harness->coordinator, 5, 2);
  harness_run(harness, 10 * HARNESS_SECOND);
  g_autofree char *from = harness_key(harness, "from", NODES(1, 2)),
                  *to = harness_key(harness, "to", NODES(3, 4));
  put(harness, from, value);
  take_snapshot(harness, "s");
  patch(harness, from, 0, "v");
  harness_run(harness, 5 * HARNESS_SECOND);
  for (guint node = 1; node <= 2; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(OBJECT_RECORDS));
  end_snapshot(harness, "s");
  harness_run(harness, HARNESS_SECOND / 20);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  for (guint node = 1; node <= 2; node++)
    harness_drop_requests(harness, node, 0);
  harness_run(harness, 5 * HARNESS_SECOND);
  harness_assert_value(harness, to, value);
  harness_free(harness);
}

static void test_gc_keeps_chunks_pinned_by_a_reader(void) {
  /* A reader has pinned a version that is then deleted, while a snapshot keeps an older version
   * of the same value. Garbage collection must keep the reader's chunks. */
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3)),
                  *value = g_strnfill(SIZE, 'v');
  put(harness, key, value);
  take_snapshot(harness, "s");
  patch(harness, key, 0, "w");
  harness_wait_idle(harness, ALL);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, NULL, NULL, NULL);
  read->read.version = qfs_record_ref(harness_row(harness, 1, key));
  read->read.length = 1;
  qfs_coordinator_pin(harness->coordinator, read->read.version->object);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 5 * HARNESS_SECOND);
  g_assert_cmpint(ask(harness, read)->status, ==, QFS_OK);
  g_assert_cmpmem(g_bytes_get_data(read->read.data, NULL), 1, "w", 1);
  qfs_request_free(read);
  harness_free(harness);
}

/* ---- Automatic snapshots ---- */

static gboolean has_snapshot_with(Harness *harness, const char *key, const char *value) {
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  g_autofree char *expected = g_strconcat("1:", value, NULL);
  gboolean has = FALSE;
  for (guint i = 0; i < snapshots->len && !has; i++) {
    g_autofree char *found = describe_at(serve_by_store, harness,
                                         g_array_index(snapshots, QfsSnapshot, i).position, key);
    has = strcmp(found, expected) == 0;
  }
  return has;
}

static void test_first_change_after_mount_takes_a_snapshot(void) {
  Harness *harness = harness_with_history(3600);
  put(harness, "key", "last");
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  const guint before = count_snapshots(harness);
  harness_run(harness, 3 * STEP_US);
  /* No snapshot is taken while nothing changes. */
  g_assert_cmpuint(count_snapshots(harness), ==, before);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  g_assert_true(has_snapshot_with(harness, "key", "last"));
  harness_free(harness);
}

static void test_automatic_snapshots_are_thinned_by_age(void) {
  /* A key changes every five seconds for three hours, while one node is unavailable and the wall
   * clock jumps. Automatic snapshots must be thinned out according to their age. */
  Harness *harness = harness_with_history(QFS_HISTORY_S_DEFAULT);
  harness_make_unavailable(harness, 5);
  for (guint i = 0; i < 3 * 3600 / 5; i++) {
    put(harness, "key", "value");
    harness_run(harness, 5 * HARNESS_SECOND + 1);
    if (i % 100 == 99)
      harness->wall_offset_ms +=
          (i % 200 == 99 ? 1 : -2) * G_GINT64_CONSTANT(100) * 24 * 3600 * 1000;
  }
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  const gint64 now_s = g_array_index(snapshots, QfsSnapshot, snapshots->len - 1).uptime_s;
  guint in_minutes = 0, in_hour = 0, older = 0;
  for (guint i = 0; i < snapshots->len; i++) {
    const gint64 age_s = now_s - g_array_index(snapshots, QfsSnapshot, i).uptime_s;
    ++*(age_s <= 600 ? &in_minutes : age_s <= 3600 ? &in_hour : &older);
  }
  g_test_message("snapshots: %u from the last ten minutes, %u from the last hour, %u older",
                 in_minutes, in_hour, older);
  g_assert_true(in_minutes >= 59 && in_minutes <= 62);
  g_assert_true(in_hour >= 49 && in_hour <= 52);
  g_assert_true(older >= 1 && older <= 3);
  harness_free(harness);
}

static void test_state_before_a_pause_is_not_thinned(void) {
  /* The store is unmounted for a night, which adds only seconds to its uptime. The snapshots on both
   * sides must outlast hours of work, so that a time of that night can be restored. */
  Harness *harness = harness_with_history(QFS_HISTORY_S_DEFAULT);
  harness_run(harness, 70 * HARNESS_SECOND);
  put(harness, "key", "evening");
  harness_run(harness, 2 * STEP_US);
  harness_kill(harness);
  harness->wall_offset_ms += 10 * 3600 * 1000;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  put(harness, "key", "accident");
  for (guint i = 0; i < 70; i++) {
    harness_run(harness, 60 * HARNESS_SECOND);
    put(harness, "other", "x");
  }
  g_assert_true(has_snapshot_with(harness, "key", "evening"));
  harness_free(harness);
}

static void test_snapshots_do_not_expire_while_idle(void) {
  /* Snapshots must not expire while nothing changes, so that the first accidental delete after a
   * long pause can be undone. */
  Harness *harness = harness_with_history(60);
  put(harness, "key", "friday");
  harness_run(harness, 1000 * HARNESS_SECOND);
  g_assert_cmpint(harness_remove(harness, "key"), ==, QFS_OK);
  harness_run(harness, 2 * STEP_US);
  g_assert_true(has_snapshot_with(harness, "key", "friday"));
  for (guint i = 0; i < 15; i++) {
    put(harness, "other", "x");
    harness_run(harness, STEP_US + HARNESS_SECOND);
  }
  g_assert_false(has_snapshot_with(harness, "key", "friday"));
  harness_free(harness);
}

static void test_snapshots_are_deleted_when_space_is_low(void) {
  Harness *harness = harness_with_history(3600);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  put(harness, "kept", "in a snapshot");
  const guint64 snapshot = take_snapshot(harness, "s");
  put(harness, "deleted", value);
  harness_run(harness, 2 * STEP_US);
  g_assert_cmpint(harness_remove(harness, "deleted"), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  for (guint node = 1; node <= 5; node++)
    harness->node[node].disk->free_bytes = 4u << 20;
  const guint before = count_snapshots(harness);
  QfsRequest *request = harness_put_request("new", value);
  harness_submit(harness, request);
  while (count_chunks(harness) > 0 && !harness_is_answered(request))
    harness_run(harness, 1000);
  /* The in-memory disks do not update their free space, so the test does it. */
  for (guint node = 1; node <= 5; node++)
    harness->node[node].disk->free_bytes = 1u << 29;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  g_assert_cmpuint(count_snapshots(harness), <, before);
  g_assert_cmpuint(qfs_coordinator_in_sync(harness->coordinator), ==, ALL);
  assert_was(harness, snapshot, "kept", "in a snapshot");
  harness_free(harness);
}

static void test_expired_versions_leave_no_tombstones(void) {
  /* The tombstone of a deleted file stays for its grace period. It must not hold up the later
   * tombstones of historical versions, neither in the first collection nor in the next ones. */
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness->config.has_history = TRUE;
  harness->config.tombstone_gc_period_s = 10;
  g_assert_true(harness_start(harness));
  for (guint round = 1; round <= 2; round++) {
    g_autofree char *key = g_strdup_printf("deleted%u", round);
    put(harness, key, "value");
    take_snapshot(harness, "s");
    g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
    end_snapshot(harness, "s");
    harness_run(harness, 30 * HARNESS_SECOND);
    for (guint node = 1; node <= 3; node++) {
      g_assert_cmpint(harness_row(harness, node, key)->kind, ==, QFS_KIND_TOMBSTONE);
      g_assert_cmpuint(harness->node[node].disk->tombstones, ==, round);
    }
  }
  harness_free(harness);
}

/* ---- The budget of disk space ---- */

#define MIB (1u << 20)

/* Writes a value of 1 MiB, waits for an automatic snapshot and deletes the value. This adds 3 MiB
 * to the history. */
static void add_history(Harness *harness, const char *key) {
  g_autofree char *value = g_strnfill(MIB, 'v');
  put(harness, key, value);
  harness_run(harness, 2 * STEP_US);
  g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  harness_run(harness, 2 * STEP_US);
}

static QfsEngineStatus *status_of(Harness *harness) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  return status;
}

static void assert_history(Harness *harness, guint mib, QfsHistoryLimit shortened_by) {
  QfsEngineStatus *status = status_of(harness);
  g_assert_cmpuint(status->history_budget.used / MIB, ==, mib);
  g_assert_cmpuint(status->history_shortened.snapshots, >, 0);
  g_assert_cmpint(status->history_shortened.limit, ==, shortened_by);
  qfs_engine_status_free(status);
}

static Harness *harness_with_history_size(guint64 bytes) {
  Harness *harness = harness_with_history(3600);
  harness_kill(harness);
  harness->config.history_size = bytes;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  return harness;
}

static void set_free_bytes(Harness *harness, guint64 bytes) {
  for (guint node = 1; node <= harness->nodes; node++)
    harness->node[node].disk->free_bytes = bytes;
}

static void test_oldest_snapshots_go_beyond_history_size(void) {
  Harness *harness = harness_with_history_size(8 * MIB);
  g_autofree char *value = g_strnfill(MIB, 'v');
  put(harness, "named", value);
  const guint64 snapshot = take_snapshot(harness, "s");
  g_assert_cmpint(harness_remove(harness, "named"), ==, QFS_OK);
  add_history(harness, "first");
  add_history(harness, "second");
  add_history(harness, "third");
  assert_history(harness, 6, QFS_HISTORY_LIMIT_HISTORY_SIZE);
  g_assert_false(has_snapshot_with(harness, "first", value));
  g_assert_true(has_snapshot_with(harness, "second", value));
  g_assert_true(has_snapshot_with(harness, "third", value));
  assert_was(harness, snapshot, "named", value);
  harness_free(harness);
}

static void test_held_snapshot_costs_no_newer_ones(void) {
  Harness *harness = harness_with_history_size(8 * MIB);
  g_autofree char *value = g_strnfill(MIB, 'v');
  add_history(harness, "first");
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  const guint64 held = g_array_index(snapshots, QfsSnapshot, snapshots->len - 2).position;
  QfsRequest *hold = snapshots_request(QFS_SNAPSHOTS_HOLD, NULL),
             *release = snapshots_request(QFS_SNAPSHOTS_RELEASE, NULL);
  hold->snapshots.id = release->snapshots.id = held;
  g_assert_cmpint(harness_wait(harness, hold), ==, QFS_OK);
  add_history(harness, "second");
  add_history(harness, "third");
  assert_was(harness, held, "first", value);
  g_assert_true(has_snapshot_with(harness, "second", value));
  g_assert_cmpint(harness_wait(harness, release), ==, QFS_OK);
  harness_run(harness, 70 * HARNESS_SECOND);
  assert_history(harness, 6, QFS_HISTORY_LIMIT_HISTORY_SIZE);
  harness_free(harness);
}

static void test_chunks_of_an_updated_file_count_as_history(void) {
  /* Only the first update after the snapshot stores a historical version. The truncation stores
   * none, not even in the trash, but leaves all chunks to that version. */
  Harness *harness = harness_with_history_size(2 * MIB);
  g_autofree char *value = g_strnfill(MIB, 'v');
  put(harness, "key", value);
  harness_run(harness, 2 * STEP_US);
  patch(harness, "key", 0, "x");
  harness_run(harness, STEP_US / 2);
  QfsRequest *truncation = qfs_request_new(QFS_REQUEST_SETATTR, "key", NULL, NULL);
  truncation->setattr.mask = QFS_ATTR_SIZE;
  truncation->setattr.attr.size = 5;
  g_assert_cmpint(harness_wait(harness, truncation), ==, QFS_OK);
  harness_run(harness, 2 * STEP_US);
  assert_history(harness, 0, QFS_HISTORY_LIMIT_HISTORY_SIZE);
  harness_free(harness);
}

static void test_a_tenth_of_the_disk_stays_free(void) {
  const guint64 tenth = 24 * MIB;
  Harness *harness = harness_with_history(3600);
  set_free_bytes(harness, 5 * tenth);
  for (guint node = 1; node <= harness->nodes; node++)
    harness->node[node].disk->total_bytes = 10 * tenth;
  g_autofree char *value = g_strnfill(MIB, 'v');
  add_history(harness, "first");
  add_history(harness, "second");
  add_history(harness, "third");
  /* Another program takes slightly too much, and the nodes return the space of the oldest snapshot
   * only a little after its chunks were deleted. One snapshot must suffice nevertheless. */
  const guint chunks = count_chunks(harness);
  set_free_bytes(harness, tenth - MIB / 4);
  for (guint ms = 0; ms < 60000 && count_chunks(harness) == chunks; ms++)
    harness_run(harness, 1000);
  harness_run(harness, HARNESS_SECOND / 2);
  set_free_bytes(harness, tenth + MIB / 4);
  harness_run(harness, 2 * STEP_US);
  assert_history(harness, 6, QFS_HISTORY_LIMIT_DISK);

  /* Inside the margin, history keeps only what fits into a quarter of it. */
  set_free_bytes(harness, tenth - 2 * MIB);
  add_history(harness, "inside");
  assert_history(harness, 3, QFS_HISTORY_LIMIT_DISK);

  set_free_bytes(harness, tenth / 2);
  add_history(harness, "fourth");
  g_assert_cmpuint(count_snapshots(harness), ==, 0);
  g_assert_cmpuint(count_chunks(harness), ==, 0);
  set_free_bytes(harness, 2 * tenth);
  add_history(harness, "fifth");
  g_assert_true(has_snapshot_with(harness, "fifth", value));
  harness_free(harness);
}

/* ---- Data loss ---- */

static void test_reading_a_lost_file_returns_an_error(void) {
  Harness *harness = harness_with_history(0);
  g_autofree char *lost = harness_key(harness, "lost", NODES(1, 2, 3)),
                  *left = harness_key(harness, "left", NODES(3, 4, 5));
  put(harness, lost, "old");
  put(harness, left, "old");
  const guint64 before = take_snapshot(harness, "before");
  put(harness, lost, "new");
  put(harness, left, "new");
  harness_wait_idle(harness, ALL);
  harness->unavailable = NODES(1, 2, 3);
  for (guint node = 1; node <= 3; node++)
    harness_crash(harness, node);
  harness_run(harness, HARNESS_SECOND / 3);
  harness_replace(harness, NODES(1, 2, 3));
  harness_wait_idle(harness, ALL);
  const guint64 after = take_snapshot(harness, "after");
  for (guint daemon_run = 0; daemon_run < 2; daemon_run++) {
    assert_was(harness, before, left, "old");
    assert_fails(harness, before, lost, QFS_IO);
    assert_fails(harness, after, lost, QFS_NOT_FOUND);
    harness_kill(harness);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, ALL);
  }
  harness_free(harness);
}

/* Corrupts all copies of a row. If its page is corrupted, the row's metadata is lost too. */
static void corrupt_everywhere(Harness *harness, const char *key, gboolean whole_page) {
  for (guint node = 1; node <= harness->nodes; node++)
    if (harness_row(harness, node, key) != NULL)
      (whole_page ? mem_disk_corrupt_page : mem_disk_corrupt_row)(harness->node[node].disk, key);
}

static void restart(Harness *harness) {
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_run(harness, 10 * HARNESS_SECOND);
}

static void scrub(Harness *harness) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags.scrub = QFS_SCRUB_VERIFY;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  harness_run(harness, 30 * HARNESS_SECOND);
}

static char *snapshot_key(guint64 position) {
  return g_strdup_printf(QFS_SNAPSHOTS_DIR "/%016" G_GINT64_MODIFIER "x", position);
}

static void test_snapshot_without_good_record_is_damaged(void) {
  for (guint whole_page = 0; whole_page <= 1; whole_page++) {
    Harness *harness = harness_with_history(0);
    g_autofree char *value = g_strnfill(SIZE, 'v');
    put(harness, "key", value);
    const guint64 position = take_snapshot(harness, "first");
    put(harness, "key", "new");
    const guint64 second = take_snapshot(harness, "second");
    harness_wait_idle(harness, ALL);
    g_autofree char *key = snapshot_key(position), *name = qfs_snapshot_damaged_name(position);
    corrupt_everywhere(harness, key, whole_page);
    for (guint daemon_run = 0; daemon_run < 2; daemon_run++) {
      restart(harness);
      g_autoptr(GArray) snapshots = snapshots_of(harness);
      g_assert_cmpuint(snapshots->len, ==, 2);
      g_assert_cmpstr(g_array_index(snapshots, QfsSnapshot, 0).name, ==, name);
      assert_fails(harness, position, "key", QFS_IO);
      assert_was(harness, second, "key", "new");
      g_assert_cmpuint(count_chunks(harness), >, 0);
    }
    end_snapshot(harness, name);
    restart(harness);
    g_assert_cmpuint(count_snapshots(harness), ==, 1);
    g_assert_cmpuint(count_chunks(harness), ==, 0);
    harness_free(harness);
  }
}

static void test_lost_snapshot_records_are_restored_from_memory(void) {
  /* The record of one snapshot and the tombstone of another are lost while the daemon runs. */
  for (guint whole_page = 0; whole_page <= 1; whole_page++) {
    Harness *harness = harness_with_history(0);
    put(harness, "key", "old");
    const guint64 position = take_snapshot(harness, "kept");
    put(harness, "key", "new");
    g_autofree char *key = snapshot_key(position),
                    *deleted = snapshot_key(take_snapshot(harness, "deleted"));
    end_snapshot(harness, "deleted");
    corrupt_everywhere(harness, key, whole_page);
    corrupt_everywhere(harness, deleted, whole_page);
    scrub(harness);
    restart(harness);
    g_assert_cmpuint(count_snapshots(harness), ==, 1);
    assert_was(harness, position, "key", "old");
    end_snapshot(harness, "kept");
    restart(harness);
    g_assert_cmpuint(count_snapshots(harness), ==, 0);
    harness_free(harness);
  }
}

static void test_version_without_good_copy_stays_listed(void) {
  for (guint whole_page = 0; whole_page <= 1; whole_page++) {
    Harness *harness = harness_with_history(0);
    put(harness, "key", "old");
    put(harness, "other", "old");
    const guint64 position = take_snapshot(harness, "before");
    put(harness, "key", "new");
    put(harness, "other", "new");
    harness_wait_idle(harness, ALL);
    g_autofree char *key = qfs_history_key("key", position);
    corrupt_everywhere(harness, key, whole_page);
    scrub(harness);
    QfsRequest *list = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
    list->snapshot = position;
    g_assert_cmpint(ask(harness, list)->status, ==, QFS_OK);
    g_assert_cmpuint(list->list.entries->len, ==, 2);
    g_assert_false(list->list.more);
    qfs_request_free(list);
    assert_fails(harness, position, "key", QFS_IO);
    assert_was(harness, position, "other", "old");
    end_snapshot(harness, "before");
    harness_run(harness, 60 * HARNESS_SECOND);
    for (guint node = 1; node <= harness->nodes; node++)
      g_assert_false(qfs_record_exists(harness_row(harness, node, key)));
    harness_free(harness);
  }
}

static void test_gc_keeps_the_chunk_below_a_patch(void) {
  /* A snapshot is deleted, and garbage collection examines a value that has a patch on top of a
   * chunk. The chunk below the patch must be kept. */
  Harness *harness = harness_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  put(harness, "key", value);
  take_snapshot(harness, "before");
  QfsRequest *request = patch_request("key", 10, "patch");
  request->flags.write = QFS_WRITE_PATCH;
  g_assert_true(ask(harness, request)->write.is_patched);
  qfs_request_free(request);
  memcpy(value + 10, "patch", 5);
  patch(harness, "key", QFS_CHUNK_SIZE, "whole");
  memcpy(value + QFS_CHUNK_SIZE, "whole", 5);
  harness_wait_idle(harness, ALL);
  const guint rows = count_chunks(harness);
  end_snapshot(harness, "before");
  harness_run(harness, 60 * HARNESS_SECOND);
  g_assert_cmpuint(count_chunks(harness), <, rows);
  harness_assert_value(harness, "key", value);
  harness_free(harness);
}

static void test_stale_reader_gets_no_snapshot_bytes(void) {
  /* A reader requests a version whose chunk has been replaced and discarded, while a snapshot
   * keeps an older row of that chunk. The read must fail and must not return the snapshot's
   * bytes. */
  Harness *harness = harness_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  put(harness, "key", value);
  take_snapshot(harness, "before");
  QfsRequest *first = ask(harness, patch_request("key", 0, "1"));
  patch(harness, "key", 0, "2");
  harness_run(harness, 10 * HARNESS_SECOND);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, "key", NULL, NULL);
  read->read.version = qfs_record_ref(first->record);
  read->read.length = 1;
  g_assert_cmpint(harness_wait(harness, read), ==, QFS_STALE);
  qfs_request_free(first);
  harness_free(harness);
}

static void test_stale_reader_gets_no_zeros(void) {
  /* A reader that holds no pin requests a version after the whole value has been replaced and
   * its chunks have been discarded. The read must not take the missing rows for holes, even if the
   * value had holes elsewhere. */
  for (guint is_sparse = 0; is_sparse <= 1; is_sparse++) {
    Harness *harness = harness_with_history(0);
    g_autofree char *value = g_strnfill(SIZE, 'v');
    put(harness, "key", value);
    if (is_sparse)
      patch(harness, "key", 2 * SIZE, "end");
    QfsRequest *get = ask(harness, qfs_request_new(QFS_REQUEST_GET, "key", NULL, NULL));
    put(harness, "key", "new");
    harness_run(harness, 60 * HARNESS_SECOND);
    g_assert_cmpuint(count_chunks(harness), ==, 0);
    QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, "key", NULL, NULL);
    read->read.version = qfs_record_ref(get->record);
    read->read.length = 1;
    g_assert_cmpint(harness_wait(harness, read), ==, QFS_STALE);
    qfs_request_free(get);
    harness_free(harness);
  }
}

static gboolean has_sent_more_to_4(Harness *harness, gconstpointer applies) {
  return harness->sent[4][QFS_MESSAGE_APPLY] > GPOINTER_TO_UINT(applies);
}

static void test_discarded_snapshot_does_not_reappear(void) {
  /* Only node 4 receives the record of an automatic snapshot, and the store restarts without
   * that node. All nodes of that start are then evicted. The other rows of node 4 become valid
   * again, but the snapshot must not reappear. */
  Harness *harness = harness_with_replicas_and_history(5, 3600);
  put(harness, "key", "value");
  harness_run(harness, STEP_US / 2);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, node != 4 ? HARNESS_TYPE(APPLY) : 0);
  harness_run_until(harness, has_sent_more_to_4,
                    GUINT_TO_POINTER(harness->sent[4][QFS_MESSAGE_APPLY]));
  harness_run(harness, HARNESS_SECOND / 100);
  harness_kill(harness);
  /* Let nodes 2 and 4 learn the next view, but keep them from catching up. */
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node,
                          node % 2 == 0 ? HARNESS_TYPE(INTENTS) | HARNESS_TYPE(SCAN_RECORDS) : 0);
  harness->unavailable = NODES(2, 4);
  g_assert_true(harness_start(harness));
  const guint before = count_snapshots(harness);
  harness->unavailable = 0;
  harness_run(harness, HARNESS_SECOND);
  harness_make_unavailable(harness, 5);
  harness_run(harness, HARNESS_SECOND / 10);
  harness_kill(harness);
  harness_drop_requests(harness, 2, 0);
  harness_drop_requests(harness, 4, 0);
  harness->unavailable = NODES(1, 3, 5);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(1, 3, 5));
  harness_wait_idle(harness, ALL);
  g_assert_cmpuint(count_snapshots(harness), ==, before);
  harness_free(harness);
}

static void test_small_puts_do_not_reread_a_large_file(void) {
  /* A sweep lists all chunks of a file that has an old version, however little that version holds. */
  Harness *harness = harness_with_history(3600);
  g_autofree char *key = harness_key(harness, "large", NODES(1, 2, 3));
  put(harness, key, "x");
  for (guint64 i = 1; i <= 600; i++)
    patch(harness, key, i * QFS_CHUNK_SIZE, "x");
  harness_run(harness, 2 * STEP_US);
  patch(harness, key, 600 * QFS_CHUNK_SIZE + 1, "y");
  harness_run(harness, 12 * STEP_US);
  const guint walks = harness->sent[1][QFS_MESSAGE_WALK];
  for (guint i = 0; i < 5; i++) {
    put(harness, "small", "value");
    harness_run(harness, STEP_US);
  }
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_WALK], ==, walks);
  harness_free(harness);
}

static void test_deleted_snapshots_share_a_sweep(void) {
  /* A sweep reads all history, so one sweep for each deleted snapshot would take quadratic time. */
  enum { SNAPSHOTS = 100 };
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  char name[16];
  guint64 positions[SNAPSHOTS];
  for (guint i = 0; i < SNAPSHOTS; i++) {
    g_snprintf(name, sizeof name, "%u", i);
    put(harness, key, name);
    positions[i] = take_snapshot(harness, name);
  }
  put(harness, key, "last");
  harness_wait_idle(harness, ALL);
  const guint walks = harness->sent[1][QFS_MESSAGE_WALK];
  for (guint i = 0; i < SNAPSHOTS; i++) {
    g_snprintf(name, sizeof name, "%u", i);
    g_assert_true(has_historical_version(harness, 1, key, positions[i]));
    end_snapshot(harness, name);
  }
  harness_run(harness, 2 * HARNESS_SECOND);
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_WALK] - walks, <=, SNAPSHOTS / 5);
  for (guint i = 0; i < SNAPSHOTS; i++)
    g_assert_false(has_historical_version(harness, 1, key, positions[i]));
  harness_free(harness);
}

static void test_scrub_does_not_restore_garbage(void) {
  /* A historical version that no snapshot needs is waiting for garbage collection, and one
   * replica has already discarded one of its chunks. A scrub must not restore that chunk. */
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3)),
                  *value = g_strnfill(SIZE, 'v');
  put(harness, key, value);
  take_snapshot(harness, "before");
  patch(harness, key, 0, "first");
  harness_wait_idle(harness, ALL);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node,
                          HARNESS_TYPE(WALK) | (node != 3 ? HARNESS_TYPE(DISCARD) : 0));
  end_snapshot(harness, "before");
  const guint chunks = (guint)g_tree_nnodes(harness->node[3].disk->chunks);
  patch(harness, key, 0, "second");
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 2 * HARNESS_SECOND);
  g_assert_cmpuint(g_tree_nnodes(harness->node[3].disk->chunks), ==, chunks - 1);
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  harness_run(harness, 5 * HARNESS_SECOND);
  g_assert_cmpuint(harness->sent[3][QFS_MESSAGE_REPAIR], ==, 0);
  harness_free(harness);
}

/* An unacknowledged write reaches only node 1. The store restarts without that node and takes a
 * snapshot. Later, recovery has to rely on node 1, and must wait for node 2. */
static void test_discarded_write_stays_out_of_snapshot(void) {
  Harness *harness = harness_with_replicas_and_history(2, 0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2));
  harness_write_only_to(harness, NODES(1), harness_put_request(key, "revived"));
  harness->unavailable = NODES(1);
  g_assert_true(harness_start(harness));
  const guint64 snapshot = take_snapshot(harness, "without");
  assert_fails(harness, snapshot, key, QFS_NOT_FOUND);
  harness_kill(harness);
  harness->unavailable = NODES(2);
  g_assert_false(harness_start(harness));
  g_assert_cmpuint(qfs_coordinator_waits_for(harness->coordinator), ==, NODES(2));
  harness->unavailable = 0;
  harness_wait_idle(harness, ALL);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  assert_fails(harness, snapshot, key, QFS_NOT_FOUND);
  harness_free(harness);
}

static void test_snapshot_survives_a_lost_write(void) {
  /* One disk has lost the write of a snapshot's record. The next mount must still load the snapshot,
   * or it would delete the snapshot's versions. */
  for (guint node = 1; node <= 5; node++) {
    Harness *harness = harness_with_replicas_and_history(5, 0);
    g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
    const guint64 snapshot = take_snapshot(harness, "kept");
    g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
    harness_wait_idle(harness, ALL);
    harness_kill(harness);
    g_autofree char *key =
        g_strdup_printf(QFS_SNAPSHOTS_DIR "/%016" G_GINT64_MODIFIER "x", snapshot);
    MemDisk *disk = harness->node[node].disk;
    g_assert_nonnull(mem_disk_row(disk, key));
    mem_disk_begin(disk);
    mem_disk_set_row(disk, key, NULL);
    mem_disk_commit(disk, TRUE);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, ALL);
    g_assert_cmpuint(count_snapshots(harness), ==, 1);
    assert_was(harness, snapshot, "key", "old");
    harness_free(harness);
  }
}

static gboolean is_scanned(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_SCAN_RECORDS] > *(const guint *)before;
}

/* Returns a store with one snapshot whose start was blocked by two missing nodes, so that the
 * snapshots could not be loaded. The nodes have just returned, and a slow recovery is scanning them. */
static Harness *harness_after_blocked_start(void) {
  Harness *harness = harness_with_history(0);
  take_snapshot(harness, "kept");
  harness_wait_idle(harness, ALL);
  harness_drop_requests(harness, 5, HARNESS_TYPE(SYNC));
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_kill(harness);
  harness_drop_requests(harness, 5, 0);
  harness->unavailable = NODES(1, 2);
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_wait(harness, snapshots_request(QFS_SNAPSHOTS_LIST, NULL)), ==,
                  QFS_NO_QUORUM);
  const guint scans = harness->sent[1][QFS_MESSAGE_SCAN_RECORDS];
  harness_slow_down(harness, 1, HARNESS_TYPE(SCAN_RECORDS), HARNESS_SECOND / 20);
  harness->unavailable = 0;
  harness_run_until(harness, is_scanned, &scans);
  return harness;
}

static void test_snapshots_are_listed_as_soon_as_nodes_return(void) {
  Harness *harness = harness_after_blocked_start();
  g_assert_cmpuint(count_snapshots(harness), ==, 1);
  harness_free(harness);
}

static void test_acknowledged_snapshot_survives_power_failure(void) {
  Harness *harness = harness_with_history(0);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  const guint64 snapshot = take_snapshot(harness, "name");
  harness_lose_power(harness, 0);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  assert_was(harness, snapshot, "key", "value");
  harness_free(harness);
}

/* ---- times that no snapshot serves ---- */

/* Returns the seconds from the snapshot "old" to its gap, or -1 if it has none. */
static gint64 seconds_to_gap(Harness *harness) {
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  const QfsSnapshot *old = qfs_snapshot_list_find_by_name(snapshots, "old");
  return old->gap_s != 0 ? old->gap_s - old->time_s : -1;
}

/* Returns a store whose last snapshot is 100 seconds old, and which has not changed since. */
static Harness *harness_with_old_snapshot(guint history_s) {
  Harness *harness = harness_with_history(history_s);
  put(harness, "key", "first"); /* The first change of a mount would take a snapshot. */
  harness_run(harness, 2 * STEP_US);
  take_snapshot(harness, "old");
  harness_run(harness, 100 * HARNESS_SECOND);
  return harness;
}

static void restart_and_wait(Harness *harness) {
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_run(harness, 3 * STEP_US);
}

static void assert_gap_follows_change(Harness *harness) {
  g_assert_cmpint(seconds_to_gap(harness), >=, 100 + QFS_SNAPSHOT_INTERVAL_S);
  g_assert_cmpint(seconds_to_gap(harness), <=, 103 + QFS_SNAPSHOT_INTERVAL_S);
}

static void test_no_gap_without_a_missed_snapshot(void) {
  Harness *harness = harness_with_old_snapshot(3600);
  restart_and_wait(harness);
  g_assert_cmpint(seconds_to_gap(harness), ==, -1);
  for (guint i = 0; i < 80; i++) { /* This is long enough for snapshots to be thinned out. */
    put(harness, "key", "value");
    harness_run(harness, STEP_US + HARNESS_SECOND);
  }
  harness_run(harness, STEP_US);
  restart_and_wait(harness);
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  g_assert_cmpuint(snapshots->len, <, 80);
  for (guint i = 0; i < snapshots->len; i++)
    g_assert_cmpint(g_array_index(snapshots, QfsSnapshot, i).gap_s, ==, 0);
  harness_free(harness);
}

static void test_gap_begins_when_snapshot_was_due(gconstpointer has_history) {
  Harness *harness = harness_with_old_snapshot(has_history != NULL ? 3600 : 0);
  put(harness, "key", "value");
  harness_run(harness, 2 * HARNESS_SECOND);
  g_assert_cmpint(seconds_to_gap(harness), ==, -1);
  restart_and_wait(harness);
  assert_gap_follows_change(harness);
  put(harness, "key", "later"); /* Later snapshots do not close the gap. */
  harness_run(harness, 2 * STEP_US);
  restart_and_wait(harness);
  assert_gap_follows_change(harness);
  harness_free(harness);
}

static void test_crash_loses_the_due_record(void) {
  /* One node keeps its writes in a power failure. It may have the change without the record. */
  guint n_unknown = 0;
  for (guint node = 1; node <= 5; node++) {
    Harness *harness = harness_with_old_snapshot(3600);
    put(harness, "key", "value");
    harness_lose_power(harness, QFS_NODE_BIT(node));
    restart_and_wait(harness);
    const gint64 gap_s = seconds_to_gap(harness);
    if (gap_s == -1)
      harness_assert_value(harness, "key", "first");
    n_unknown += gap_s == QFS_SNAPSHOT_INTERVAL_S;
    restart_and_wait(harness);
    g_assert_cmpint(seconds_to_gap(harness), ==, gap_s);
    harness_free(harness);
  }
  g_assert_cmpuint(n_unknown, >, 0);
}

static gboolean is_closed(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_quiet(harness->coordinator);
}

static void test_snapshot_that_is_not_readable_leaves_a_gap(void) {
  Harness *harness = harness_with_old_snapshot(3600);
  put(harness, "key", "value");
  harness_run(harness, 2 * HARNESS_SECOND);
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC));
  harness_drop_requests(harness, 2, HARNESS_TYPE(SYNC));
  harness_drop_requests(harness, 3, HARNESS_TYPE(SYNC));
  harness_run(harness, STEP_US);
  assert_gap_follows_change(harness);
  harness_free(harness);
}

static void test_snapshot_of_an_idle_store_needs_no_round_before_its_record(void) {
  Harness *harness = harness_with_old_snapshot(3600);
  put(harness, "key", "value");
  harness_run(harness, 2 * HARNESS_SECOND);
  const guint snapshots = count_snapshots(harness), syncs = harness->sent[1][QFS_MESSAGE_SYNC];
  harness_run(harness, STEP_US);
  g_assert_cmpuint(count_snapshots(harness), ==, snapshots + 1);
  /* One round makes the record durable, and one stores the idle marker. */
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_SYNC] - syncs, ==, 2);
  harness_free(harness);
}

static void test_shutdown_takes_the_due_snapshot(void) {
  Harness *harness = harness_with_old_snapshot(3600);
  put(harness, "key", "value");
  qfs_coordinator_shutdown(harness->coordinator);
  harness_run_until(harness, is_closed, NULL);
  harness_lose_power(harness, 0);
  restart_and_wait(harness);
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  const QfsSnapshot *last = &g_array_index(snapshots, QfsSnapshot, snapshots->len - 1);
  assert_was(harness, last->position, "key", "value");
  g_assert_cmpint(last->gap_s, ==, 0);
  g_assert_cmpint(seconds_to_gap(harness), ==, -1);
  harness_free(harness);
}

/* ---- more changes and mounts than seconds ---- */

typedef enum { STAYS_MOUNTED, UNMOUNTS, CRASHES } Interruption;

static gint64 wall_ms(Harness *harness) {
  return harness->env.wall_ms(&harness->env);
}

/* Stores the wall-clock time, in milliseconds, as the value of "key", and returns it. */
static gint64 put_time(Harness *harness) {
  const gint64 time_ms = wall_ms(harness);
  g_autofree char *value = g_strdup_printf("%" G_GINT64_FORMAT, time_ms);
  put(harness, "key", value);
  return time_ms;
}

static gint64 time_stored_in(Harness *harness, const QfsSnapshot *snapshot) {
  g_autofree char *found = describe_at(serve_by_store, harness, snapshot->position, "key");
  g_assert_true(g_str_has_prefix(found, "1:"));
  return g_ascii_strtoll(found + 2, NULL, 10);
}

static void test_times_do_not_run_ahead(gconstpointer data) {
  const Interruption interruption = GPOINTER_TO_UINT(data);
  Harness *harness = harness_with_history(3600);
  harness->config.snapshot_interval_ms = interruption == STAYS_MOUNTED ? 100 : 3600 * 1000;
  put_time(harness);
  restart_and_wait(harness);
  gint64 written_ms[30];
  for (guint i = 0; i < G_N_ELEMENTS(written_ms); i++) {
    written_ms[i] = put_time(harness);
    harness_run(harness, HARNESS_SECOND / 8);
    count_snapshots(harness); /* A listing completes the newest snapshot. */
    if (interruption == UNMOUNTS) {
      qfs_coordinator_shutdown(harness->coordinator);
      harness_run_until(harness, is_closed, NULL);
    }
    if (interruption != STAYS_MOUNTED) {
      harness_kill(harness);
      g_assert_true(harness_start(harness));
    }
    g_autoptr(GArray) snapshots = snapshots_of(harness);
    const QfsSnapshot *last = &g_array_index(snapshots, QfsSnapshot, snapshots->len - 1);
    g_assert_cmpint(last->time_s, <=, wall_ms(harness) / 1000 + (interruption != STAYS_MOUNTED));
    if (interruption == UNMOUNTS)
      g_assert_cmpint(time_stored_in(harness, last), ==, written_ms[i]);
  }
  harness_run(harness, STEP_US);
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  for (guint i = 0; i < G_N_ELEMENTS(written_ms) && interruption != CRASHES; i++) {
    const QfsSnapshot *found = qfs_snapshot_list_find_by_time(snapshots, written_ms[i] / 1000 + 2);
    g_assert_nonnull(found);
    g_assert_cmpint(time_stored_in(harness, found), >=, written_ms[i]);
  }
  harness_free(harness);
}

static void assert_present_has(Harness *harness, gint64 written_ms) {
  harness_run(harness, 3 * HARNESS_SECOND);
  g_autoptr(GArray) snapshots = snapshots_of(harness);
  const QfsSnapshot *found = qfs_snapshot_list_find_by_time(snapshots, wall_ms(harness) / 1000);
  g_assert_nonnull(found);
  g_assert_cmpint(time_stored_in(harness, found), ==, written_ms);
  for (guint i = 0; i + 1 < snapshots->len; i++)
    g_assert_cmpint(g_array_index(snapshots, QfsSnapshot, i).time_s, !=, found->time_s);
}

static void test_times_after_the_clock_goes_back(void) {
  for (gint64 back_s = 1; back_s <= 20; back_s += back_s < 5 ? 1 : 15) {
    Harness *harness = harness_with_history(3600);
    harness->config.snapshot_interval_ms = 100;
    restart_and_wait(harness);
    for (guint i = 0; i < 100; i++) {
      put_time(harness);
      harness_run(harness, HARNESS_SECOND / 4);
      count_snapshots(harness);
    }
    harness->wall_offset_ms -= back_s * 1000;
    gint64 written_ms = put_time(harness);
    harness_run(harness, HARNESS_SECOND);
    assert_present_has(harness, written_ms);
    written_ms = put_time(harness);
    qfs_coordinator_shutdown(harness->coordinator);
    harness_run_until(harness, is_closed, NULL);
    harness_kill(harness);
    g_assert_true(harness_start(harness));
    assert_present_has(harness, written_ms);
    harness_free(harness);
  }
}

static guint count_sent(const Harness *harness, QfsMessageType type) {
  guint n = 0;
  for (guint node = 1; node <= harness->nodes; node++)
    n += harness->sent[node][type];
  return n;
}

static gboolean has_sent(Harness *harness, gconstpointer type) {
  return count_sent(harness, GPOINTER_TO_UINT(type)) > 0;
}

static void run_until_next(Harness *harness, QfsMessageType type) {
  for (guint node = 1; node <= harness->nodes; node++)
    harness->sent[node][type] = 0;
  harness_run_until(harness, has_sent, GUINT_TO_POINTER(type));
}

static void test_swept_chunks_wait_for_a_new_replica(void) {
  /* A sweep finds a chunk that a recent write has replaced, and then a replica fails. Its stand-in
   * receives the recent versions in order, so the chunk must stay until it has the last one. */
  Harness *harness = harness_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v'),
                  *key = harness_key_with_next(harness, "key", NODES(1, 2, 3), 1, 4),
                  *other = harness_key(harness, "other", NODES(2, 3, 5));
  put(harness, key, value);
  take_snapshot(harness, "old");
  patch(harness, key, 0, "a");
  harness_wait_idle(harness, ALL);
  for (guint node = 1; node <= harness->nodes; node++)
    harness_slow_down(harness, node, HARNESS_TYPE(OBJECT_RECORDS), 20000);
  end_snapshot(harness, "old");
  run_until_next(harness, QFS_MESSAGE_OBJECT_RECORDS);
  patch(harness, key, 0, "b");
  put(harness, other, "value");
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC));
  run_until_next(harness, QFS_MESSAGE_LIST_CHUNKS);
  harness_run(harness, 10000);

  const guint discards = count_sent(harness, QFS_MESSAGE_DISCARD);
  harness_drop_requests(harness, 4, HARNESS_TYPE(CHUNKS));
  harness_make_unavailable(harness, 1);
  run_until_next(harness, QFS_MESSAGE_SYNC);
  harness_run(harness, HARNESS_SECOND / 2);
  g_assert_cmpuint(count_sent(harness, QFS_MESSAGE_DISCARD), ==, discards);
  harness_drop_requests(harness, 4, 0);
  harness_wait_idle(harness, NODES(2, 3, 4, 5));
  g_assert_cmpuint(count_sent(harness, QFS_MESSAGE_DISCARD), >, discards);
  value[0] = 'b';
  harness_assert_value(harness, key, value);
  harness_free(harness);
}

static void test_old_version_travels_with_the_new_one(void) {
  Harness *harness = harness_with_history(0);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  const guint64 snapshot = take_snapshot(harness, "before");
  /* The first change after a snapshot also stores a row of its own. */
  g_assert_cmpint(harness_put(harness, "other", "value"), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  const guint sent = harness->sent[1][QFS_MESSAGE_APPLY];
  g_assert_cmpint(harness_wait(harness, harness_append_request(key, "er")), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_APPLY] - sent, ==, 1);
  harness_lose_power(harness, 0);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, key, "older");
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  get->snapshot = snapshot;
  g_assert_cmpint(ask(harness, get)->status, ==, QFS_OK);
  g_assert_cmpuint(get->record->attr.size, ==, strlen("old"));
  qfs_request_free(get);
  harness_free(harness);
}

void add_history_scenarios(void) {
  harness_add("/history/old-version-travels-with-the-new-one",
              test_old_version_travels_with_the_new_one);
  harness_add("/history/swept-chunks-wait-for-a-new-replica",
              test_swept_chunks_wait_for_a_new_replica);
  harness_add("/history/small-puts-do-not-reread-a-large-file",
              test_small_puts_do_not_reread_a_large_file);
  harness_add("/history/deleted-snapshots-share-a-sweep", test_deleted_snapshots_share_a_sweep);
  harness_add("/history/times/after-the-clock-goes-back", test_times_after_the_clock_goes_back);
  harness_add_with_data("/history/times/with-a-short-interval", GUINT_TO_POINTER(STAYS_MOUNTED),
                        test_times_do_not_run_ahead);
  harness_add_with_data("/history/times/with-short-mounts", GUINT_TO_POINTER(UNMOUNTS),
                        test_times_do_not_run_ahead);
  harness_add_with_data("/history/times/with-frequent-crashes", GUINT_TO_POINTER(CRASHES),
                        test_times_do_not_run_ahead);
  harness_add("/history/gap/while-the-snapshot-is-not-readable",
              test_snapshot_that_is_not_readable_leaves_a_gap);
  harness_add("/history/snapshot-of-an-idle-store-needs-no-round-before-its-record",
              test_snapshot_of_an_idle_store_needs_no_round_before_its_record);
  harness_add("/history/gap/none-without-a-missed-snapshot", test_no_gap_without_a_missed_snapshot);
  harness_add_with_data("/history/gap/after-a-crash", "history",
                        test_gap_begins_when_snapshot_was_due);
  harness_add_with_data("/history/gap/without-history", NULL,
                        test_gap_begins_when_snapshot_was_due);
  harness_add("/history/gap/crash-loses-the-due-record", test_crash_loses_the_due_record);
  harness_add("/history/gap/shutdown-takes-the-due-snapshot", test_shutdown_takes_the_due_snapshot);
  harness_add("/history/acknowledged-snapshot-survives-power-failure",
              test_acknowledged_snapshot_survives_power_failure);
  harness_add("/history/snapshot-survives-a-lost-write", test_snapshot_survives_a_lost_write);
  harness_add("/history/snapshots-are-listed-as-soon-as-nodes-return",
              test_snapshots_are_listed_as_soon_as_nodes_return);
  harness_add("/history/discarded-write-stays-out-of-snapshot",
              test_discarded_write_stays_out_of_snapshot);
  harness_add("/history/discarded-snapshot-does-not-reappear",
              test_discarded_snapshot_does_not_reappear);
  harness_add("/history/scrub-does-not-restore-garbage", test_scrub_does_not_restore_garbage);
  harness_add("/history/snapshots-match-the-reference-model",
              test_snapshots_match_the_reference_model);
  harness_add("/history/atime-update-creates-no-history", test_atime_update_creates_no_history);
  harness_add("/history/write-keeps-history-while-snapshots-load",
              test_write_keeps_history_while_snapshots_load);
  harness_add_with_data("/history/old-version-is-saved-before-a-put", NULL,
                        test_historical_version_comes_first);
  harness_add_with_data("/history/old-version-is-saved-before-an-intent", "rename",
                        test_historical_version_comes_first);
  harness_add("/history/snapshot-deletion-is-durable", test_snapshot_deletion_is_durable);
  harness_add("/history/snapshot-is-atomic-in-a-power-failure",
              test_snapshot_is_atomic_in_a_power_failure);
  harness_add("/history/span-gap-with-historical-chunks-stays-open",
              test_span_gap_with_historical_chunks_stays_open);
  harness_add("/history/gc-works-while-a-node-is-unavailable",
              test_gc_works_while_a_node_is_unavailable);
  harness_add("/history/gc-keeps-chunks-during-a-rename", test_gc_keeps_chunks_during_a_rename);
  harness_add("/history/gc-keeps-chunks-pinned-by-a-reader",
              test_gc_keeps_chunks_pinned_by_a_reader);
  harness_add("/history/first-change-after-mount-takes-a-snapshot",
              test_first_change_after_mount_takes_a_snapshot);
  harness_add("/history/automatic-snapshots-are-thinned-by-age",
              test_automatic_snapshots_are_thinned_by_age);
  harness_add("/history/state-before-a-pause-is-not-thinned",
              test_state_before_a_pause_is_not_thinned);
  harness_add("/history/snapshots-do-not-expire-while-idle",
              test_snapshots_do_not_expire_while_idle);
  harness_add("/history/gc-keeps-the-chunk-below-a-patch", test_gc_keeps_the_chunk_below_a_patch);
  harness_add("/history/stale-reader-gets-no-snapshot-bytes",
              test_stale_reader_gets_no_snapshot_bytes);
  harness_add("/history/stale-reader-gets-no-zeros", test_stale_reader_gets_no_zeros);
  harness_add("/history/snapshots-are-deleted-when-space-is-low",
              test_snapshots_are_deleted_when_space_is_low);
  harness_add("/history/oldest-snapshots-go-beyond-history-size",
              test_oldest_snapshots_go_beyond_history_size);
  harness_add("/history/held-snapshot-costs-no-newer-ones", test_held_snapshot_costs_no_newer_ones);
  harness_add("/history/chunks-of-an-updated-file-count-as-history",
              test_chunks_of_an_updated_file_count_as_history);
  harness_add("/history/a-tenth-of-the-disk-stays-free", test_a_tenth_of_the_disk_stays_free);
  harness_add("/history/expired-versions-leave-no-tombstones",
              test_expired_versions_leave_no_tombstones);
  harness_add("/history/reading-a-lost-file-returns-an-error",
              test_reading_a_lost_file_returns_an_error);
  harness_add("/history/snapshot-without-good-record-is-damaged",
              test_snapshot_without_good_record_is_damaged);
  harness_add("/history/lost-snapshot-records-are-restored-from-memory",
              test_lost_snapshot_records_are_restored_from_memory);
  harness_add("/history/version-without-good-copy-stays-listed",
              test_version_without_good_copy_stays_listed);
}
