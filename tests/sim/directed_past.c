/* directed_past.c - tests the contents of snapshots, the data that they retain, and their expiry
 * (cluster/replicas/history). */
#include "hand.h"
#include "tests/lib/kv_table.h"

#include <string.h>

#define SIZE 200000
#define ALL qfs_set_all(5)
#define STEP_US (QFS_SNAPSHOT_INTERVAL_S * HAND_SECOND)

/* ---- helpers ---- */

static Hand *hand_with_replicas_and_history(guint replicas, guint history_s) {
  Hand *hand = hand_new(5, replicas);
  hand_kill(hand);
  hand->config.has_history = TRUE;
  hand->config.history_s = history_s;
  hand->config.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, ALL);
  return hand;
}

static Hand *hand_with_history(guint history_s) {
  return hand_with_replicas_and_history(3, history_s);
}

static gboolean is_answered(Hand *hand, gconstpointer request) {
  return hand_is_answered(request);
}

static QfsRequest *ask(Hand *hand, QfsRequest *request) {
  hand_submit(hand, request);
  hand_run_until(hand, is_answered, request);
  return request;
}

static QfsRequest *snapshots_request(QfsSnapshotAction action, const char *name) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, name, NULL, NULL);
  request->flags = action;
  return request;
}

static guint64 take_snapshot(Hand *hand, const char *name) {
  QfsRequest *request = ask(hand, snapshots_request(QFS_SNAPSHOTS_CREATE, name));
  const guint64 position = request->snapshot;
  g_assert_cmpint(request->status, ==, QFS_OK);
  qfs_request_free(request);
  return position;
}

static void end_snapshot(Hand *hand, const char *name) {
  g_assert_cmpint(hand_wait(hand, snapshots_request(QFS_SNAPSHOTS_REMOVE, name)), ==, QFS_OK);
}

static GArray *snapshots_of(Hand *hand) {
  QfsRequest *request = ask(hand, snapshots_request(QFS_SNAPSHOTS_LIST, NULL));
  GArray *snapshots = g_steal_pointer(&request->snapshots);
  g_assert_cmpint(request->status, ==, QFS_OK);
  qfs_request_free(request);
  return snapshots;
}

static guint count_snapshots(Hand *hand) {
  g_autoptr(GArray) snapshots = snapshots_of(hand);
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
    read->record = qfs_record_ref(get->record);
    read->length = get->record->attr.size;
    serve(engine, read);
  }
  GString *text = g_string_new(read->status != QFS_OK ? qfs_status_name(read->status) : NULL);
  if (read->status == QFS_OK) {
    g_string_printf(text, "%u:", MAX(get->record->attr.nlink, 1));
    g_string_append_len(text, g_bytes_get_data(read->data, NULL), (gssize)read->length);
    for (gsize i = 0; i < text->len; i++)
      text->str[i] = text->str[i] != '\0' ? text->str[i] : '0';
  }
  qfs_request_free(get);
  qfs_request_free(read);
  return g_string_free(text, FALSE);
}

static QfsRequest *serve_by_hand(gpointer hand, QfsRequest *request) {
  return ask(hand, request);
}

static void assert_was(Hand *hand, guint64 snapshot, const char *key, const char *value) {
  g_autofree char *found = describe_at(serve_by_hand, hand, snapshot, key),
                  *expected = g_strconcat("1:", value, NULL);
  g_assert_cmpuint(strlen(found), ==, strlen(expected));
  g_assert_true(strcmp(found, expected) == 0);
}

static void assert_fails(Hand *hand, guint64 snapshot, const char *key, QfsStatus status) {
  g_autofree char *found = describe_at(serve_by_hand, hand, snapshot, key);
  g_assert_cmpstr(found, ==, qfs_status_name(status));
}

static QfsRequest *patch_request(const char *key, guint64 offset, const char *bytes) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->offset = offset;
  request->data = g_bytes_new(bytes, strlen(bytes));
  return request;
}

static void patch(Hand *hand, const char *key, guint64 offset, const char *bytes) {
  g_assert_cmpint(hand_wait(hand, patch_request(key, offset, bytes)), ==, QFS_OK);
}

static void put(Hand *hand, const char *key, const char *value) {
  g_assert_cmpint(hand_put(hand, key, value), ==, QFS_OK);
}

static guint count_chunks(Hand *hand) {
  guint n = 0;
  for (guint node = 1; node <= hand->nodes; node++)
    n += qfs_set_has(hand->unavailable, node) ? 0
                                              : (guint)g_tree_nnodes(hand->node[node].disk->chunks);
  return n;
}

static gboolean has_historical_version(Hand *hand, guint node, const char *key, guint64 until) {
  g_autofree char *past_key = qfs_history_key(key, until);
  return qfs_record_exists(hand_row(hand, node, past_key));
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
    return hand_two_keys(QFS_REQUEST_RENAME, key, key2);
  case 1:
    return hand_two_keys(QFS_REQUEST_LINK, key, key2);
  case 2:
    return qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  case 3:
    return hand_append_request(key, bytes);
  case 4:
  case 5:
    return patch_request(key, (guint64)g_rand_int_range(rng, 0, SIZE), bytes);
  default:
    return hand_put_request(key, bytes);
  }
}

static void test_as_the_table(void) {
  /* The reference table copies all data for each snapshot. The replicated store must return the
   * same contents while snapshots are deleted in arbitrary order. The file names are chosen so
   * that the keys of their historical versions could be confused. */
  static const char *const keys[] = {"a", "a\001", "a\001\001", "a\002", "ab", "b"};
  Hand *hand = hand_with_history(0);
  Model model = {.table = kv_table_new()};
  guint64 at_hand[4] = {0}, at_table[4];
  for (guint32 step = 1; step <= 600; step++) {
    QfsRequest *expected = serve_by_table(&model, random_change(step, keys, G_N_ELEMENTS(keys)));
    g_assert_cmpint(hand_wait(hand, random_change(step, keys, G_N_ELEMENTS(keys))), ==,
                    expected->status);
    qfs_request_free(expected);
    if (step % 10 != 0)
      continue;
    const guint slot = g_str_hash(keys[step % 6]) * step / 7 % G_N_ELEMENTS(at_hand);
    g_autofree char *name = g_strdup_printf("%u", slot);
    if (at_hand[slot] != 0) {
      end_snapshot(hand, name);
      qfs_request_free(serve_by_table(&model, snapshots_request(QFS_SNAPSHOTS_REMOVE, name)));
      hand_wait_idle(hand, ALL);
    }
    for (guint i = 0; i < G_N_ELEMENTS(at_hand) * G_N_ELEMENTS(keys); i++) {
      const guint other = i / G_N_ELEMENTS(keys);
      const char *key = keys[i % G_N_ELEMENTS(keys)];
      if (at_hand[other] == 0)
        continue;
      g_autofree char *found = describe_at(serve_by_hand, hand, at_hand[other], key),
                      *right = describe_at(serve_by_table, &model, at_table[other], key);
      g_assert_true(strcmp(found, right) == 0);
    }
    at_hand[slot] = take_snapshot(hand, name);
    QfsRequest *made = serve_by_table(&model, snapshots_request(QFS_SNAPSHOTS_CREATE, name));
    at_table[slot] = made->snapshot;
    qfs_request_free(made);
  }
  kv_table_free(model.table);
  hand_free(hand);
}

static void test_reading_keeps_nothing(void) {
  Hand *hand = hand_with_history(0);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3));
  put(hand, key, "value");
  const guint64 snapshot = take_snapshot(hand, "s");
  QfsRequest *note = qfs_request_new(QFS_REQUEST_SETATTR, key, NULL, NULL);
  note->mask = QFS_ATTR_ATIME;
  note->attr.atime_ns = G_MAXINT64;
  g_assert_cmpint(hand_wait(hand, note), ==, QFS_OK);
  hand_wait_idle(hand, ALL);
  g_assert_cmpint(hand_row(hand, 1, key)->attr.atime_ns, ==, G_MAXINT64);
  g_assert_false(has_historical_version(hand, 1, key, snapshot));
  assert_was(hand, snapshot, key, "value");
  hand_free(hand);
}

static void test_write_before_snapshots_are_loaded(void) {
  Hand *hand = hand_with_history(0);
  put(hand, "key", "old");
  const guint64 snapshot = take_snapshot(hand, "s");
  hand_wait_idle(hand, ALL);
  hand_kill(hand);
  hand->read_us = HAND_SECOND / 4;
  g_assert_true(hand_start(hand));
  hand->read_us = 0;
  put(hand, "key", "new");
  hand_wait_idle(hand, ALL);
  assert_was(hand, snapshot, "key", "old");
  hand_free(hand);
}

/* ---- Power failures ---- */

static void test_historical_version_comes_first(gconstpointer is_rename) {
  /* Node 1 misses a historical version, and a single node keeps its unsynced data in a power
   * failure. No node may store the new version, or an intent for it, without the historical
   * version, so the snapshot must still show the old value. */
  Hand *hand = hand_with_history(0);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3)),
                  *to = hand_key(hand, "to", NODES(3, 4, 5));
  put(hand, key, "old");
  const guint64 snapshot = take_snapshot(hand, "s");
  hand_wait_idle(hand, ALL);
  put(hand, "awake", "x");
  QfsRequest *request =
      is_rename ? hand_two_keys(QFS_REQUEST_RENAME, key, to) : hand_put_request(key, "new");
  hand_lose(hand, 1, HAND_TYPE(APPLY));
  hand_submit(hand, request);
  hand_run(hand, 2000);
  if (!is_rename) /* Let the next write reach node 1. */
    hand_lose(hand, 1, 0);
  QfsRequest *second = hand_put_request(is_rename ? "other" : key, "newer");
  hand_submit(hand, second);
  hand_run(hand, 2000);
  hand_lose_power(hand, is_rename ? NODES(4) : NODES(1));
  hand_lose(hand, 1, 0);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, ALL);
  assert_was(hand, snapshot, key, "old");
  hand_wait(hand, request);
  hand_wait(hand, second);
  hand_free(hand);
}

static void test_deletion_is_durable(void) {
  Hand *hand = hand_with_history(0);
  put(hand, "key", "old");
  take_snapshot(hand, "s");
  end_snapshot(hand, "s");
  hand_lose_power(hand, 0);
  g_assert_true(hand_start(hand));
  g_assert_cmpuint(count_snapshots(hand), ==, 0);
  hand_free(hand);
}

static void test_whole_or_not_there(void) {
  /* No write becomes durable while a snapshot is created, and only one node keeps its unsynced
   * data in a power failure. If the snapshot exists afterwards, it must contain the write that
   * preceded it. */
  for (guint keeper = 1; keeper <= 5; keeper++) {
    Hand *hand = hand_with_history(0);
    const QfsNodeSet others = ALL & ~QFS_NODE_BIT(keeper);
    g_autofree char *key = hand_key(hand, "key", others & (others - 1));
    put(hand, key, "value");
    for (guint node = 1; node <= 5; node++)
      hand_lose(hand, node, HAND_TYPE(SYNC));
    QfsRequest *request = snapshots_request(QFS_SNAPSHOTS_CREATE, "s");
    hand_submit(hand, request);
    hand_run(hand, HAND_SECOND / 10);
    hand_lose_power(hand, QFS_NODE_BIT(keeper));
    for (guint node = 1; node <= 5; node++)
      hand_lose(hand, node, 0);
    g_assert_true(hand_start(hand));
    g_assert_cmpint(hand_wait(hand, request), ==, QFS_UNKNOWN);
    g_autoptr(GArray) snapshots = snapshots_of(hand);
    if (snapshots->len > 0)
      assert_was(hand, g_array_index(snapshots, QfsSnapshot, 0).position, key, "value");
    hand_free(hand);
  }
}

static void test_gap_of_historical_version(void) {
  /* A power failure loses a version but preserves its historical copy and its chunks. The next
   * write leaves a gap in its spans for those chunks. The gap must stay open although a
   * historical record refers to the chunks. */
  Hand *hand = hand_with_history(0);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3)), *value = g_strnfill(SIZE, 'v');
  put(hand, key, value);
  const guint64 snapshot = take_snapshot(hand, "s");
  g_autoptr(QfsRecord) before = qfs_record_ref(hand_row(hand, 1, key));
  patch(hand, key, 0, "lost");
  hand_wait_idle(hand, ALL);
  hand_kill(hand);
  g_autoptr(QfsRecord) copy = qfs_record_copy(hand_row(hand, 1, key));
  g_free(copy->key);
  copy->key = qfs_history_key(key, snapshot + 1);
  /* Place the copy in the snapshot, so that garbage collection does not remove it early. */
  copy->birth = snapshot;
  for (guint node = 1; node <= 3; node++) {
    mem_disk_begin(hand->node[node].disk);
    mem_disk_set_row(hand->node[node].disk, key, before);
    mem_disk_set_row(hand->node[node].disk, copy->key, copy);
    mem_disk_commit(hand->node[node].disk, TRUE);
  }
  g_assert_true(hand_start(hand));
  patch(hand, key, SIZE - 1, "v");
  /* Restart twice, because garbage collection can only prove gaps from earlier epochs to be
   * empty. */
  for (guint i = 0; i < 2; i++) {
    hand_run(hand, 5 * HAND_SECOND);
    hand_kill(hand);
    g_assert_true(hand_start(hand));
    g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==, QFS_OK);
    hand_run(hand, 5 * HAND_SECOND);
    patch(hand, key, SIZE - 1, "v");
  }
  hand_assert_value(hand, key, value);
  hand_free(hand);
}

/* ---- Garbage collection ---- */

static void test_collected_without_a_node(void) {
  /* The chunks of patched, replaced and deleted values must be collected when the last snapshot
   * that needs them is deleted, even while a node is unavailable. */
  Hand *hand = hand_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  hand_make_unavailable(hand, 5);
  put(hand, "patched", value);
  hand_wait_idle(hand, NODES(1, 2, 3, 4));
  const guint of_one = count_chunks(hand);
  put(hand, "replaced", value);
  put(hand, "deleted", value);
  const guint64 first = take_snapshot(hand, "first");
  patch(hand, "patched", 0, "w");
  patch(hand, "deleted", 0, "w");
  put(hand, "replaced", "short");
  take_snapshot(hand, "second");
  for (guint i = 0; i < 10; i++)
    patch(hand, "patched", 0, "x");
  g_assert_cmpint(hand_remove(hand, "deleted"), ==, QFS_OK);
  hand_wait_idle(hand, NODES(1, 2, 3, 4));
  g_assert_cmpuint(count_chunks(hand), ==, 3 * of_one + 3 * 3);
  end_snapshot(hand, "second");
  hand_wait_idle(hand, NODES(1, 2, 3, 4));
  hand_run(hand, HAND_SECOND);
  g_assert_cmpuint(count_chunks(hand), ==, 3 * of_one + 3);
  assert_was(hand, first, "patched", value);
  assert_was(hand, first, "deleted", value);
  assert_was(hand, first, "replaced", value);
  end_snapshot(hand, "first");
  hand_wait_idle(hand, NODES(1, 2, 3, 4));
  hand_run(hand, HAND_SECOND);
  g_assert_cmpuint(count_chunks(hand), ==, of_one);
  assert_fails(hand, first, "patched", QFS_STALE);
  hand_free(hand);
}

static void test_renamed_while_swept(void) {
  /* Garbage collection asks the replicas of a value's new name before a rename, and those of its
   * old name after the rename. It must not remove the value's chunks. */
  Hand *hand = hand_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  hand->replicas = 2;
  qfs_coordinator_resize(hand->coordinator, 5, 2);
  hand_run(hand, 10 * HAND_SECOND);
  g_autofree char *from = hand_key(hand, "from", NODES(1, 2)),
                  *to = hand_key(hand, "to", NODES(3, 4));
  put(hand, from, value);
  take_snapshot(hand, "s");
  patch(hand, from, 0, "v");
  hand_run(hand, 5 * HAND_SECOND);
  for (guint node = 1; node <= 2; node++)
    hand_lose(hand, node, HAND_TYPE(OBJECT_RECORDS));
  end_snapshot(hand, "s");
  hand_run(hand, HAND_SECOND / 20);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  for (guint node = 1; node <= 2; node++)
    hand_lose(hand, node, 0);
  hand_run(hand, 5 * HAND_SECOND);
  hand_assert_value(hand, to, value);
  hand_free(hand);
}

static void test_pinned_with_snapshot(void) {
  /* A reader has pinned a version that is then deleted, while a snapshot keeps an older version
   * of the same value. Garbage collection must keep the reader's chunks. */
  Hand *hand = hand_with_history(0);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3)), *value = g_strnfill(SIZE, 'v');
  put(hand, key, value);
  take_snapshot(hand, "s");
  patch(hand, key, 0, "w");
  hand_wait_idle(hand, ALL);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, NULL, NULL, NULL);
  read->record = qfs_record_ref(hand_row(hand, 1, key));
  read->length = 1;
  qfs_coordinator_pin(hand->coordinator, read->record->object);
  g_assert_cmpint(hand_remove(hand, key), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==, QFS_OK);
  hand_run(hand, 5 * HAND_SECOND);
  g_assert_cmpint(ask(hand, read)->status, ==, QFS_OK);
  g_assert_cmpmem(g_bytes_get_data(read->data, NULL), 1, "w", 1);
  qfs_request_free(read);
  hand_free(hand);
}

/* ---- Automatic snapshots ---- */

static gboolean has_snapshot_with(Hand *hand, const char *key, const char *value) {
  g_autoptr(GArray) snapshots = snapshots_of(hand);
  g_autofree char *expected = g_strconcat("1:", value, NULL);
  gboolean has = FALSE;
  for (guint i = 0; i < snapshots->len && !has; i++) {
    g_autofree char *found =
        describe_at(serve_by_hand, hand, g_array_index(snapshots, QfsSnapshot, i).position, key);
    has = strcmp(found, expected) == 0;
  }
  return has;
}

static void test_first_change_of_a_mount(void) {
  Hand *hand = hand_with_history(3600);
  put(hand, "key", "last");
  hand_kill(hand);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, ALL);
  const guint before = count_snapshots(hand);
  hand_run(hand, 3 * STEP_US);
  /* No snapshot is taken while nothing changes. */
  g_assert_cmpuint(count_snapshots(hand), ==, before);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_wait_idle(hand, ALL);
  g_assert_true(has_snapshot_with(hand, "key", "last"));
  hand_free(hand);
}

static void test_thinning(void) {
  /* A key changes every five seconds for three hours, while one node is unavailable and the wall
   * clock jumps. Automatic snapshots must be thinned out according to their age. */
  Hand *hand = hand_with_history(QFS_HISTORY_S_DEFAULT);
  hand_make_unavailable(hand, 5);
  for (guint i = 0; i < 3 * 3600 / 5; i++) {
    put(hand, "key", "value");
    hand_run(hand, 5 * HAND_SECOND + 1);
    if (i % 100 == 99)
      hand->wall_offset_ms += (i % 200 == 99 ? 1 : -2) * G_GINT64_CONSTANT(100) * 24 * 3600 * 1000;
  }
  g_autoptr(GArray) snapshots = snapshots_of(hand);
  const gint64 now_s = g_array_index(snapshots, QfsSnapshot, snapshots->len - 1).uptime_s;
  guint in_minutes = 0, in_hour = 0, older = 0;
  for (guint i = 0; i < snapshots->len; i++) {
    const gint64 age_s = now_s - g_array_index(snapshots, QfsSnapshot, i).uptime_s;
    ++*(age_s <= 600 ? &in_minutes : age_s <= 3600 ? &in_hour : &older);
  }
  g_test_message("%u of ten minutes, %u of the hour, %u older", in_minutes, in_hour, older);
  g_assert_true(in_minutes >= 59 && in_minutes <= 62);
  g_assert_true(in_hour >= 49 && in_hour <= 52);
  g_assert_true(older >= 1 && older <= 3);
  hand_free(hand);
}

static void test_quiet_days(void) {
  /* Snapshots must not expire while nothing changes, so that the first accidental delete after a
   * long pause can be undone. */
  Hand *hand = hand_with_history(60);
  put(hand, "key", "friday");
  hand_run(hand, 1000 * HAND_SECOND);
  g_assert_cmpint(hand_remove(hand, "key"), ==, QFS_OK);
  hand_run(hand, 2 * STEP_US);
  g_assert_true(has_snapshot_with(hand, "key", "friday"));
  for (guint i = 0; i < 15; i++) {
    put(hand, "other", "x");
    hand_run(hand, STEP_US + HAND_SECOND);
  }
  g_assert_false(has_snapshot_with(hand, "key", "friday"));
  hand_free(hand);
}

static void test_giving_way(void) {
  Hand *hand = hand_with_history(3600);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  put(hand, "kept", "in a snapshot");
  const guint64 snapshot = take_snapshot(hand, "s");
  put(hand, "deleted", value);
  hand_run(hand, 2 * STEP_US);
  g_assert_cmpint(hand_remove(hand, "deleted"), ==, QFS_OK);
  hand_wait_idle(hand, ALL);
  for (guint node = 1; node <= 5; node++)
    hand->node[node].disk->free_bytes = 4u << 20;
  const guint before = count_snapshots(hand);
  QfsRequest *request = hand_put_request("new", value);
  hand_submit(hand, request);
  while (count_chunks(hand) > 0 && !hand_is_answered(request))
    hand_run(hand, 1000);
  /* The in-memory disks do not update their free space, so the test does it. */
  for (guint node = 1; node <= 5; node++)
    hand->node[node].disk->free_bytes = 1u << 29;
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  g_assert_cmpuint(count_snapshots(hand), <, before);
  g_assert_cmpuint(qfs_coordinator_in_sync(hand->coordinator), ==, ALL);
  assert_was(hand, snapshot, "kept", "in a snapshot");
  hand_free(hand);
}

/* ---- Data loss ---- */

static void test_lost_is_an_error(void) {
  Hand *hand = hand_with_history(0);
  g_autofree char *lost = hand_key(hand, "lost", NODES(1, 2, 3)),
                  *left = hand_key(hand, "left", NODES(3, 4, 5));
  put(hand, lost, "old");
  put(hand, left, "old");
  const guint64 before = take_snapshot(hand, "before");
  put(hand, lost, "new");
  put(hand, left, "new");
  hand_wait_idle(hand, ALL);
  hand->unavailable = NODES(1, 2, 3);
  for (guint node = 1; node <= 3; node++)
    hand_crash(hand, node);
  hand_run(hand, HAND_SECOND / 3);
  hand_replace(hand, NODES(1, 2, 3));
  hand_wait_idle(hand, ALL);
  const guint64 after = take_snapshot(hand, "after");
  for (guint daemon_run = 0; daemon_run < 2; daemon_run++) {
    assert_was(hand, before, left, "old");
    assert_fails(hand, before, lost, QFS_IO);
    assert_fails(hand, after, lost, QFS_NOT_FOUND);
    hand_kill(hand);
    g_assert_true(hand_start(hand));
    hand_wait_idle(hand, ALL);
  }
  hand_free(hand);
}

static void test_patches_stay(void) {
  /* A snapshot is deleted, and garbage collection examines a value that has a patch on top of a
   * chunk. The chunk below the patch must be kept. */
  Hand *hand = hand_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  put(hand, "key", value);
  take_snapshot(hand, "before");
  QfsRequest *request = patch_request("key", 10, "patch");
  request->flags = QFS_WRITE_PATCH;
  g_assert_true(ask(hand, request)->is_patched);
  qfs_request_free(request);
  memcpy(value + 10, "patch", 5);
  patch(hand, "key", QFS_CHUNK_SIZE, "whole");
  memcpy(value + QFS_CHUNK_SIZE, "whole", 5);
  hand_wait_idle(hand, ALL);
  const guint rows = count_chunks(hand);
  end_snapshot(hand, "before");
  hand_run(hand, 60 * HAND_SECOND);
  g_assert_cmpuint(count_chunks(hand), <, rows);
  hand_assert_value(hand, "key", value);
  hand_free(hand);
}

static void test_late_reader(void) {
  /* A reader requests a version whose chunk has been replaced and discarded, while a snapshot
   * keeps an older row of that chunk. The read must fail and must not return the snapshot's
   * bytes. */
  Hand *hand = hand_with_history(0);
  g_autofree char *value = g_strnfill(SIZE, 'v');
  put(hand, "key", value);
  take_snapshot(hand, "before");
  QfsRequest *first = ask(hand, patch_request("key", 0, "1"));
  patch(hand, "key", 0, "2");
  hand_run(hand, 10 * HAND_SECOND);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, "key", NULL, NULL);
  read->record = qfs_record_ref(first->record);
  read->length = 1;
  g_assert_cmpint(hand_wait(hand, read), ==, QFS_STALE);
  qfs_request_free(first);
  hand_free(hand);
}

static gboolean has_sent_more_to_4(Hand *hand, gconstpointer applies) {
  return hand->sent[4][QFS_MESSAGE_APPLY] > GPOINTER_TO_UINT(applies);
}

static void test_discarded_snapshot(void) {
  /* Only node 4 receives the record of an automatic snapshot, and the store restarts without
   * that node. All nodes of that start are then evicted. The other rows of node 4 become valid
   * again, but the snapshot must not reappear. */
  Hand *hand = hand_with_replicas_and_history(5, 3600);
  put(hand, "key", "value");
  hand_run(hand, STEP_US / 2);
  for (guint node = 1; node <= 5; node++)
    hand_lose(hand, node, node != 4 ? HAND_TYPE(APPLY) : 0);
  hand_run_until(hand, has_sent_more_to_4, GUINT_TO_POINTER(hand->sent[4][QFS_MESSAGE_APPLY]));
  hand_run(hand, HAND_SECOND / 100);
  hand_kill(hand);
  /* Let nodes 2 and 4 learn the next view, but keep them from catching up. */
  for (guint node = 1; node <= 5; node++)
    hand_lose(hand, node, node % 2 == 0 ? HAND_TYPE(INTENTS) | HAND_TYPE(SCAN_RECORDS) : 0);
  hand->unavailable = NODES(2, 4);
  g_assert_true(hand_start(hand));
  const guint before = count_snapshots(hand);
  hand->unavailable = 0;
  hand_run(hand, HAND_SECOND);
  hand_make_unavailable(hand, 5);
  hand_run(hand, HAND_SECOND / 10);
  hand_kill(hand);
  hand_lose(hand, 2, 0);
  hand_lose(hand, 4, 0);
  hand->unavailable = NODES(1, 3, 5);
  g_assert_false(hand_start(hand));
  hand_replace(hand, NODES(1, 3, 5));
  hand_wait_idle(hand, ALL);
  g_assert_cmpuint(count_snapshots(hand), ==, before);
  hand_free(hand);
}

static void test_scrub_skips_garbage(void) {
  /* A historical version that no snapshot needs is waiting for garbage collection, and one
   * replica has already discarded one of its chunks. A scrub must not restore that chunk. */
  Hand *hand = hand_with_history(0);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2, 3)), *value = g_strnfill(SIZE, 'v');
  put(hand, key, value);
  take_snapshot(hand, "before");
  patch(hand, key, 0, "first");
  hand_wait_idle(hand, ALL);
  for (guint node = 1; node <= 5; node++)
    hand_lose(hand, node, HAND_TYPE(WALK) | (node != 3 ? HAND_TYPE(DISCARD) : 0));
  end_snapshot(hand, "before");
  const guint chunks = (guint)g_tree_nnodes(hand->node[3].disk->chunks);
  patch(hand, key, 0, "second");
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL)), ==, QFS_OK);
  hand_run(hand, 2 * HAND_SECOND);
  g_assert_cmpuint(g_tree_nnodes(hand->node[3].disk->chunks), ==, chunks - 1);
  g_assert_cmpint(hand_wait(hand, qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL)), ==,
                  QFS_OK);
  g_assert_cmpuint(hand->sent[3][QFS_MESSAGE_REPAIR], ==, 0);
  hand_free(hand);
}

/* An unacknowledged write reaches only node 1. The store restarts without that node and takes a
 * snapshot. Later, recovery has to rely on node 1, and the write appears in the snapshot. */
static void test_write_returns_in_snapshot(void) {
  Hand *hand = hand_with_replicas_and_history(2, 0);
  g_autofree char *key = hand_key(hand, "key", NODES(1, 2));
  hand_write_only_to(hand, NODES(1), hand_put_request(key, "revived"));
  hand->unavailable = NODES(1);
  g_assert_true(hand_start(hand));
  const guint64 snapshot = take_snapshot(hand, "without");
  assert_fails(hand, snapshot, key, QFS_NOT_FOUND);
  hand_kill(hand);
  hand->unavailable = NODES(2);
  g_assert_true(hand_start(hand));
  hand->unavailable = 0;
  hand_wait_idle(hand, ALL);
  g_assert_cmpint(hand_put(hand, key, "new"), ==, QFS_OK);
  assert_fails(hand, snapshot, key, QFS_NOT_FOUND);
  hand_free(hand);
}

void directed_history_add(void) {
  hand_add_known_failure("/known/write-returns-in-snapshot", test_write_returns_in_snapshot);
  g_test_add_func("/past/a-void-moment-stays-gone", test_discarded_snapshot);
  g_test_add_func("/past/a-scrub-beside-an-uncollected-version", test_scrub_skips_garbage);
  g_test_add_func("/past/as-the-table-in-memory", test_as_the_table);
  g_test_add_func("/past/reading-keeps-nothing", test_reading_keeps_nothing);
  g_test_add_func("/past/write-before-moments-are-known", test_write_before_snapshots_are_loaded);
  g_test_add_data_func("/past/comes-before-a-put", NULL, test_historical_version_comes_first);
  g_test_add_data_func("/past/comes-with-an-intent", "rename", test_historical_version_comes_first);
  g_test_add_func("/past/ended-for-good", test_deletion_is_durable);
  g_test_add_func("/past/whole-or-not-there", test_whole_or_not_there);
  g_test_add_func("/past/gap-of-a-past-version", test_gap_of_historical_version);
  g_test_add_func("/past/collected-without-a-node", test_collected_without_a_node);
  g_test_add_func("/past/renamed-while-swept", test_renamed_while_swept);
  g_test_add_func("/past/pinned-beside-the-past", test_pinned_with_snapshot);
  g_test_add_func("/past/first-change-of-a-mount", test_first_change_of_a_mount);
  g_test_add_func("/past/thinning", test_thinning);
  g_test_add_func("/past/quiet-days", test_quiet_days);
  g_test_add_func("/past/the-sweep-leaves-what-lies-below-a-patch", test_patches_stay);
  g_test_add_func("/past/a-late-reader-gets-no-bytes-of-a-moment", test_late_reader);
  g_test_add_func("/past/giving-way", test_giving_way);
  g_test_add_func("/past/lost-is-an-error", test_lost_is_an_error);
}
