/* orphans.c - tests that a lost directory is created again for its surviving files, and
 * that a deleted directory is not (lost_directories.c). Also tests that a power failure detaches no
 * synced file from the root (tree_order.c). */
#include "harness.h"

static gboolean is_compared(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_scrubs(harness->coordinator) > 0;
}

static void lose_three(Harness *harness) {
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_kill(harness);
  harness->unavailable = NODES(1, 2, 3);
  g_assert_false(harness_start(harness));
  harness_replace(harness, NODES(1, 2, 3));
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_run_until(harness, is_compared, NULL);
  harness_wait_idle(harness, qfs_node_set_all(5));
}

static char *below(Harness *harness, const char *dir, const char *name, QfsNodeSet owners) {
  g_autofree char *prefix = harness_child_key(dir, name);
  return harness_key(harness, prefix, owners);
}

/* Returns TRUE if the directory that was originally created at the key `dir` is now in
 * lost+found. */
static gboolean is_found(Harness *harness, const char *dir) {
  const guint64 place = harness_number_at(harness, "lost+found");
  g_autofree char *name = qfs_dir_text(harness_number(dir)),
                  *key = place != 0 ? qfs_key_in(place, name) : NULL;
  return place != 0 && harness_number_at(harness, key) == harness_number(dir);
}

static void test_lost_directory_reappears_in_lost_and_found(void) {
  /* Two nested directories existed only on evicted nodes, but a file in the inner one has
   * survived. The inner directory must reappear in lost+found. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *outer = harness_key(harness, "outer", NODES(1, 2, 3)),
                  *inner = below(harness, outer, "inner", NODES(1, 2, 3));
  g_autofree char *file = below(harness, inner, "file", NODES(3, 4, 5)),
                  *sibling = below(harness, inner, "beside", NODES(3, 4, 5));
  g_assert_cmpint(harness_mkdir(harness, outer), ==, QFS_OK);
  g_assert_cmpint(harness_mkdir(harness, inner), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  lose_three(harness);
  harness_assert_value(harness, file, "value");
  g_assert_cmpint(harness_put(harness, sibling, "value"), ==, QFS_OK);
  g_assert_true(is_found(harness, inner));
  g_assert_false(is_found(harness, outer)); /* No surviving entry refers to the outer directory. */
  harness_free(harness);
}

static void test_deleted_directory_is_not_recreated(void) {
  /* A file and then its directory are deleted before the directory's replicas are lost. The
   * directory must not reappear in lost+found. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *dir = harness_key(harness, "dir", NODES(1, 2, 3)),
                  *file = below(harness, dir, "file", NODES(3, 4, 5));
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_rmdir(harness, dir), ==, QFS_OK);
  lose_three(harness);
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  g_assert_false(is_found(harness, dir));
  harness_free(harness);
}

static QfsRequest *make_for_children(const char *dir) {
  QfsRequest *request = harness_mkdir_request(dir);
  request->flags.create = QFS_CREATE_NOT_EMPTY;
  return request;
}

/* While the request `change` is removing a directory, asks the store to create that directory
 * again for its surviving files. That second request must fail. */
static void make_during(Harness *harness, const char *dir, QfsRequest *change) {
  QfsRequest *make = make_for_children(dir);
  harness_submit(harness, change);
  harness_run(harness, 100);
  g_assert_false(harness_is_answered(change));
  harness_submit(harness, make);
  while (!harness_is_answered(make) || !harness_is_answered(change))
    harness_run(harness, 1000);
  g_assert_cmpint(change->status, ==, QFS_OK);
  g_assert_cmpint(make->status, ==, QFS_NOT_FOUND);
  qfs_request_free(change);
  qfs_request_free(make);
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
}

static void test_directory_is_not_recreated_during_rmdir(void) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  g_autofree char *file = harness_child_key("dir", "file");
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, file), ==, QFS_OK);
  make_during(harness, "dir", harness_rmdir_request("dir"));
  harness_free(harness);
}

/* A large value is renamed to a key on the last nodes, while its chunks stay on the first nodes.
 * Only the last `left` nodes survive. The store must recover and drop the value whose chunks are
 * lost. */
static void check_renamed_value(guint nodes, guint replicas, guint left) {
  Harness *harness = harness_new(nodes, replicas);
  const QfsNodeSet all = qfs_node_set_all(nodes), lost = qfs_node_set_all(nodes - left),
                   last = all & ~qfs_node_set_all(nodes - replicas);
  g_autofree char *from = harness_key(harness, "from", qfs_node_set_all(replicas)),
                  *to = harness_key(harness, "to", last),
                  *kept = harness_key(harness, "kept", last),
                  *value = g_strnfill(3 * QFS_CHUNK_SIZE, 'v');
  g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, kept, value), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_wait_idle(harness, all);
  harness_kill(harness);
  harness->unavailable = lost;
  g_assert_false(harness_start(harness));
  harness_replace(harness, lost);
  harness_wait_idle(harness, all);
  harness_assert_value(harness, to, NULL);
  harness_assert_value(harness, kept, value);
  g_assert_cmpint(harness_put(harness, to, "new"), ==, QFS_OK);
  harness_free(harness);
}

static void test_value_with_lost_chunks_is_dropped(void) {
  for (guint nodes = 3; nodes <= 7; nodes++)
    for (guint replicas = 1; replicas < nodes; replicas++)
      for (guint left = 1; left <= MIN(nodes - replicas, nodes / 2); left++)
        check_renamed_value(nodes, replicas, left);
}

/* ---- Power failures ---- */

#define TREE_NODES 7
#define LOW NODES(1, 2, 3)
#define HIGH NODES(4, 5, 6)
#define assert_ok(status) g_assert_cmpint(status, ==, QFS_OK)

static void sync_key(Harness *harness, const char *key) {
  assert_ok(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL)));
}

/* Returns a store that is not idle, because the first fsync of an idle store flushes all nodes. */
static Harness *busy_store(void) {
  Harness *harness = harness_new(TREE_NODES, 3);
  assert_ok(harness_put(harness, "busy", "value"));
  sync_key(harness, NULL);
  return harness;
}

static void cut_power(Harness *harness, QfsNodeSet keep) {
  harness_lose_power(harness, keep);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(TREE_NODES) & ~harness->unavailable);
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

/* Adds the records of everything below the directory `number`, except lost+found. */
static void list_tree(Harness *harness, guint64 number, GPtrArray *records) {
  g_autofree char *dir = qfs_dir_text(number);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
  harness_submit(harness, request);
  harness_run_until(harness, is_answered, request);
  assert_ok(request->status);
  g_assert_false(request->list.more);
  for (guint i = 0; i < request->list.entries->len; i++) {
    QfsRecord *entry = request->list.entries->pdata[i];
    if (g_str_equal(entry->key, "lost+found"))
      continue;
    g_ptr_array_add(records, qfs_record_ref(entry));
    if (entry->kind == QFS_KIND_DIRECTORY)
      list_tree(harness, entry->number, records);
  }
  qfs_request_free(request);
}

/* The invariant for each file that was durable or synced: it has a path from the root. */
static gboolean has_path(Harness *harness, guint64 number) {
  g_autoptr(GPtrArray) records = qfs_records_new();
  list_tree(harness, QFS_ROOT_NUMBER, records);
  for (guint i = 0; i < records->len; i++)
    if (((const QfsRecord *)records->pdata[i])->number == number)
      return TRUE;
  return FALSE;
}

/* Moves a synced directory into a new one, whose nodes then lose their unsynced writes. */
static void check_move_into_new_directory(gboolean restarts) {
  Harness *harness = busy_store();
  g_autofree char *from = harness_key(harness, "from", HIGH),
                  *dir = harness_key(harness, "dir", LOW), *to = below(harness, dir, "to", HIGH);
  assert_ok(harness_mkdir(harness, from));
  sync_key(harness, NULL);
  if (restarts) {
    /* Recovery copies the directory from node 1, which does not return after the power failure. */
    harness_write_only_to(harness, NODES(1), harness_mkdir_request(dir));
    g_assert_true(harness_start(harness));
    harness->unavailable = NODES(1);
  } else {
    assert_ok(harness_mkdir(harness, dir));
    sync_key(harness, from); /* This does not flush the nodes of the new directory. */
  }
  assert_ok(harness_rename(harness, from, to));
  cut_power(harness, HIGH);
  g_assert_true(has_path(harness, harness_number(from)));
  harness_free(harness);
}

static void test_tree_moved_into_new_directory_keeps_a_path(void) {
  check_move_into_new_directory(FALSE);
  check_move_into_new_directory(TRUE);
}

static void test_tree_moved_out_of_removed_directory_keeps_a_path(void) {
  for (int replaces = 0; replaces < 2; replaces++) {
    Harness *harness = busy_store();
    g_autofree char *dir = harness_key(harness, "dir", HIGH),
                    *other = harness_key(harness, "other", HIGH),
                    *from = below(harness, dir, "from", LOW), *to = harness_key(harness, "to", LOW);
    assert_ok(harness_mkdir(harness, dir));
    assert_ok(harness_mkdir(harness, other));
    assert_ok(harness_mkdir(harness, from));
    sync_key(harness, NULL);
    assert_ok(harness_rename(harness, from, to));
    assert_ok(replaces ? harness_rename(harness, other, dir) : harness_rmdir(harness, dir));
    cut_power(harness, HIGH);
    g_assert_true(has_path(harness, harness_number(from)));
    harness_free(harness);
  }
}

static void test_power_failure_creates_no_cycle(void) {
  Harness *harness = busy_store();
  g_autofree char *outer = harness_key(harness, "outer", HIGH),
                  *inner = below(harness, outer, "inner", LOW),
                  *top = harness_key(harness, "top", LOW),
                  *bottom = below(harness, inner, "bottom", HIGH);
  assert_ok(harness_mkdir(harness, outer));
  assert_ok(harness_mkdir(harness, inner));
  sync_key(harness, NULL);
  assert_ok(harness_rename(harness, inner, top));
  assert_ok(harness_rename(harness, outer, bottom));
  cut_power(harness, HIGH);
  g_assert_true(has_path(harness, harness_number(outer)));
  harness_free(harness);
}

static void test_synced_file_keeps_its_new_directory(void) {
  for (int is_durable = 0; is_durable < 2; is_durable++) {
    Harness *harness = busy_store();
    g_autofree char *dir = harness_key(harness, "dir", LOW),
                    *file = below(harness, dir, "file", HIGH);
    assert_ok(harness_mkdir(harness, dir));
    QfsRequest *put = harness_put_request(file, "value");
    put->flags.write |= is_durable ? QFS_WRITE_DURABLE : 0;
    assert_ok(harness_wait(harness, put));
    if (!is_durable)
      sync_key(harness, file);
    cut_power(harness, 0);
    g_assert_true(has_path(harness, harness_number(dir)));
    harness_assert_value(harness, file, "value");
    harness_free(harness);
  }
}

static void test_recovery_finds_file_that_outlived_its_directory(void) {
  Harness *harness = busy_store();
  g_autofree char *dir = harness_key(harness, "dir", LOW),
                  *file = below(harness, dir, "file", HIGH);
  assert_ok(harness_mkdir(harness, dir));
  assert_ok(harness_put(harness, file, "value"));
  cut_power(harness, HIGH);
  g_assert_true(is_found(harness, dir));
  harness_free(harness);
}

static void test_only_dependent_changes_flush(void) {
  Harness *harness = busy_store();
  g_autofree char *first = harness_child_key("dir", "first"),
                  *second = harness_child_key("dir", "second");
  const guint before = harness->sent[1][QFS_MESSAGE_SYNC];
  assert_ok(harness_mkdir(harness, "dir"));
  assert_ok(harness_put(harness, first, "value"));
  assert_ok(harness_rename(harness, first, second));
  assert_ok(harness_remove(harness, second));
  assert_ok(harness_mkdir(harness, second));
  assert_ok(harness_rmdir(harness, second));
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_SYNC], ==, before);
  for (int i = 0; i < 3; i++) {
    assert_ok(harness_rename(harness, "busy", first));
    assert_ok(harness_rename(harness, first, "busy"));
  }
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_SYNC], ==, before + 1);
  harness_free(harness);
}

static const QfsRecord *pick(GRand *random, const GPtrArray *records) {
  return records->pdata[g_rand_int_range(random, 0, (gint32)records->len)];
}

/* Tries a random change that deletes no regular file; it may be refused. Adds the numbers of new
 * files, which it syncs, to `synced`. */
static void change_tree(Harness *harness, GRand *random, GArray *synced) {
  g_autoptr(GPtrArray) records = qfs_records_new();
  list_tree(harness, QFS_ROOT_NUMBER, records);
  const QfsRecord *from = pick(random, records), *to = pick(random, records);
  g_autofree char *name = g_strdup_printf("n%u", g_rand_int(random));
  g_autofree char *key =
      qfs_key_in(to->kind == QFS_KIND_DIRECTORY ? to->number : QFS_ROOT_NUMBER, name);
  const gint32 roll = g_rand_int_range(random, 0, 100);
  if (roll < 30) {
    assert_ok(harness_mkdir(harness, key));
  } else if (roll < 40) {
    assert_ok(harness_put(harness, key, "value"));
    sync_key(harness, key);
    const guint64 number = harness_number_at(harness, key);
    g_array_append_val(synced, number);
  } else if (roll < 65) {
    harness_rename(harness, from->key, key);
  } else if (roll < 75) {
    if (harness_link(harness, from->key, key) == QFS_OK)
      assert_ok(harness_remove(harness, from->key));
  } else if (roll < 85) {
    QfsRequest *exchange = harness_two_keys(QFS_REQUEST_RENAME, from->key, to->key);
    exchange->flags.rename = QFS_RENAME_EXCHANGE;
    harness_wait(harness, exchange);
  } else {
    for (guint i = records->len; i-- > 0;)
      harness_rmdir(harness, ((const QfsRecord *)records->pdata[i])->key);
  }
}

static void test_synced_files_keep_a_path_after_random_changes(void) {
  for (guint32 seed = 1; seed <= 40; seed++) {
    g_autoptr(GRand) random = g_rand_new_with_seed(seed);
    g_autoptr(GArray) synced = g_array_new(FALSE, FALSE, sizeof(guint64));
    Harness *harness = busy_store();
    const guint64 first = harness_number_at(harness, "busy");
    g_array_append_val(synced, first);
    for (guint round = 0; round < 6; round++) {
      for (guint i = 0; i < 8; i++)
        change_tree(harness, random, synced);
      cut_power(harness, NODES((guint)g_rand_int_range(random, 1, TREE_NODES + 1)));
      for (guint i = 0; i < synced->len; i++)
        if (!has_path(harness, g_array_index(synced, guint64, i)))
          g_error("seed %u, round %u: synced file %u has no path from the root", seed, round, i);
    }
    harness_free(harness);
  }
}

void add_orphans_scenarios(void) {
  harness_add("/orphans/tree-moved-into-new-directory-keeps-a-path",
              test_tree_moved_into_new_directory_keeps_a_path);
  harness_add("/orphans/tree-moved-out-of-removed-directory-keeps-a-path",
              test_tree_moved_out_of_removed_directory_keeps_a_path);
  harness_add("/orphans/power-failure-creates-no-cycle", test_power_failure_creates_no_cycle);
  harness_add("/orphans/synced-file-keeps-its-new-directory",
              test_synced_file_keeps_its_new_directory);
  harness_add("/orphans/recovery-finds-file-that-outlived-its-directory",
              test_recovery_finds_file_that_outlived_its_directory);
  harness_add("/orphans/only-dependent-changes-flush", test_only_dependent_changes_flush);
  harness_add("/orphans/synced-files-keep-a-path-after-random-changes",
              test_synced_files_keep_a_path_after_random_changes);
  harness_add("/orphans/value-with-lost-chunks-is-dropped", test_value_with_lost_chunks_is_dropped);
  harness_add("/orphans/lost-directory-reappears-in-lost-and-found",
              test_lost_directory_reappears_in_lost_and_found);
  harness_add("/orphans/deleted-directory-is-not-recreated",
              test_deleted_directory_is_not_recreated);
  harness_add("/orphans/directory-is-not-recreated-during-rmdir",
              test_directory_is_not_recreated_during_rmdir);
}
