/* Tests creating, locking, moving and recovering the directory of a store. A failed open must
 * leave all files unchanged. */
#include "cluster/embedded/runtime/store.h"

#include "cluster/embedded/runtime/store_conf.h"
#include "storage/os/checked_file.h"

#include <fcntl.h>
#include <glib/gstdio.h>
#include <unistd.h>

typedef struct {
  char *top;
  QfsEngineConfig config; /* A store below `top` with 3 nodes and 2 replicas. */
} Fixture;

static void set_up(Fixture *f, gconstpointer data) {
  f->top = g_dir_make_tmp("qfs-store-XXXXXX", NULL);
  f->config = (QfsEngineConfig){.nodes = 3, .replicas = 2};
  f->config.store = g_build_filename(f->top, "deep", "store", NULL);
}

/* Appends every path below `path` to `out`, and removes the files too if `and_remove` is set. */
static void walk(const char *path, GPtrArray *out, gboolean and_remove) {
  g_autoptr(GDir) dir = g_dir_open(path, 0, NULL);
  const char *name = NULL;
  while (dir != NULL && (name = g_dir_read_name(dir)) != NULL) {
    g_autofree char *child = g_build_filename(path, name, NULL);
    g_ptr_array_add(out, g_strdup(child));
    walk(child, out, and_remove);
    if (and_remove)
      g_remove(child);
  }
}

static gint compare_paths(gconstpointer a, gconstpointer b) {
  return strcmp(*(char *const *)a, *(char *const *)b);
}

static char *tree(const Fixture *f) {
  g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
  walk(f->top, paths, FALSE);
  g_ptr_array_sort(paths, compare_paths);
  g_ptr_array_add(paths, NULL);
  return g_strjoinv("\n", (char **)paths->pdata);
}

static void tear_down(Fixture *f, gconstpointer data) {
  g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
  walk(f->top, paths, TRUE);
  g_remove(f->top);
  g_free(f->top);
  g_free(f->config.store);
  for (guint i = 0; i < QFS_NODES_MAX; i++)
    g_free(f->config.node_dirs[i]);
}

static QfsStore *open_ok(const Fixture *f) {
  g_autoptr(GError) error = NULL;
  QfsStore *store = qfs_store_open(&f->config, &error);
  g_assert_no_error(error);
  return store;
}

/* Asserts that opening the store fails with `code` and a one-line message that contains `text`,
 * and that no file was created or removed. */
static void assert_refused(const Fixture *f, QfsEngineError code, const char *text) {
  g_autofree char *before = tree(f);
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_store_open(&f->config, &error));
  g_assert_error(error, QFS_ENGINE_ERROR, (gint)code);
  if (strstr(error->message, text) == NULL || strchr(error->message, '\n') != NULL)
    g_error("message \"%s\" lacks \"%s\"", error->message, text);
  g_autofree char *after = tree(f);
  g_assert_cmpstr(after, ==, before);
}

/* Creates a store, marks it as ready and closes it. Returns its UUID, which the caller frees. */
static char *make_ready(const Fixture *f) {
  g_autoptr(QfsStore) store = open_ok(f);
  g_autoptr(GError) error = NULL;
  g_assert_true(qfs_store_is_new(store));
  g_assert_true(qfs_store_ready(store, &error));
  g_assert_no_error(error);
  return g_strdup(qfs_store_uuid(store));
}

static void make_replica(const char *dir, guint node, const QfsView *view) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsReplica) replica = qfs_sqlite_replica_open(dir, node, TRUE, FALSE, &error);
  g_assert_no_error(error);
  g_autofree QfsNodeMeta *meta = g_new0(QfsNodeMeta, 1);
  g_assert_true(replica->ops->meta_load(replica, meta, NULL));
  if (view == NULL)
    return;
  meta->has_view = TRUE;
  meta->view = *view;
  g_assert_true(replica->ops->begin(replica, NULL));
  g_assert_true(replica->ops->meta_store(replica, meta, NULL));
  g_assert_true(replica->ops->commit(replica, TRUE, NULL));
}

static char *node_dir(const Fixture *f, guint node) {
  return g_strdup_printf("%s/node-%u", f->config.store, node);
}

static void test_identity_and_settings_persist(Fixture *f, gconstpointer data) {
  /* A store that has become ready keeps its identity and settings when it is opened again. */
  guint nodes = 0, replicas = 0;
  g_assert_false(qfs_store_probe(f->config.store, NULL, &nodes, &replicas));
  g_autofree char *uuid = make_ready(f);
  g_assert_true(qfs_store_probe(f->config.store, NULL, &nodes, &replicas));
  g_assert_cmpuint(nodes, ==, 3);
  g_assert_cmpuint(replicas, ==, 2);
  g_autoptr(QfsStore) store = open_ok(f);
  g_assert_false(qfs_store_is_new(store));
  g_assert_cmpstr(qfs_store_uuid(store), ==, uuid);
  g_autofree char *dir = node_dir(f, 3);
  g_assert_cmpstr(qfs_store_node_dir(store, 3), ==, dir);
}

static void test_unfinished_creation_leaves_no_files(Fixture *f, gconstpointer data) {
  /* A new store that never became ready leaves nothing behind, neither files nor directories. */
  g_autofree char *before = tree(f);
  QfsStore *store = open_ok(f);
  make_replica(qfs_store_node_dir(store, 1), 1, NULL);
  qfs_store_close(store);
  g_autofree char *after = tree(f);
  g_assert_cmpstr(after, ==, before);
}

static void test_invalid_settings_get_a_one_line_error(Fixture *f, gconstpointer data) {
  /* Each invalid setting is refused with a clear one-line message, and nothing is created. */
  f->config.replicas = 4;
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "replicas=4 must not be greater than nodes=3");
  f->config.replicas = 0;
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "replicas=0");
  f->config.replicas = 2;
  f->config.nodes = 0;
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "nodes=0");
  f->config.nodes = 65;
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "nodes=65");
  f->config.nodes = 3;
  f->config.node_dirs[3] = g_strdup("/x");
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "node4=/x: the store has only 3 nodes");
  g_clear_pointer(&f->config.node_dirs[3], g_free);
  f->config.node_dirs[0] = g_build_filename(f->top, "a", NULL);
  f->config.node_dirs[2] = g_build_filename(f->top, "b", "..", "a", NULL);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "two nodes cannot share the directory");
  g_clear_pointer(&f->config.node_dirs[2], g_free);
  g_free(f->config.node_dirs[0]);
  f->config.node_dirs[0] = g_build_filename(f->top, "no-such-disk", "a", NULL);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "no-such-disk is missing");
}

static void test_regular_file_in_the_path_is_refused(Fixture *f, gconstpointer data) {
  /* Opening fails if a regular file is in the path of the store's directory. */
  g_autofree char *deep = g_path_get_dirname(f->config.store);
  g_assert_true(g_file_set_contents(deep, "x", 1, NULL));
  assert_refused(f, QFS_ENGINE_ERROR_FAILED, "cannot create directory");
}

static void test_resize_needs_a_majority(Fixture *f, gconstpointer data) {
  /* The numbers of nodes and replicas can change only while a majority of the nodes is present.
   * After shrinking, the store remembers the directories of the removed nodes until rebalancing
   * has finished. */
  g_autofree char *uuid = make_ready(f);
  g_autofree char *dir[2] = {node_dir(f, 1), node_dir(f, 2)};
  f->config.nodes = 5;
  f->config.replicas = 3;
  QfsView view = {.nodes = 3, .replicas = 2, .epoch = 4};
  make_replica(dir[0], 1, &view);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG,
                 "requires a majority of its nodes, but only 1 are available");
  make_replica(dir[1], 2, &view);
  QfsStore *store = open_ok(f);
  g_assert_true(qfs_store_is_resized(store));
  g_assert_cmpuint(qfs_store_known(store), ==, 3);
  g_assert_cmpuint(qfs_store_places(store), ==, 5);
  g_assert_true(qfs_store_ready(store, NULL));
  g_assert_true(qfs_store_resized(store, NULL));
  qfs_store_close(store);
  f->config.nodes = f->config.replicas = 2;
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "requires a majority of its nodes");
  g_autofree char *third = node_dir(f, 3);
  make_replica(third, 3, &view);
  store = open_ok(f);
  g_assert_true(qfs_store_ready(store, NULL));
  qfs_store_close(store);
  store = open_ok(f); /* Reopen as if the daemon had been killed before rebalancing finished. */
  g_assert_false(qfs_store_is_resized(store));
  g_assert_cmpuint(qfs_store_known(store), ==, 5);
  g_assert_true(qfs_store_ready(store, NULL));
  g_assert_true(qfs_store_resized(store, NULL));
  qfs_store_close(store);
  store = open_ok(f);
  g_assert_cmpuint(qfs_store_known(store), ==, 2);
  qfs_store_close(store);
}

/* Creates a sparse 16 MiB chunk file with a few bytes of data in the middle. */
static void make_data(const char *dir) {
  g_autofree char *path = g_build_filename(dir, "replica.db-data", NULL);
  const int fd = open(path, O_WRONLY | O_CREAT, 0600);
  g_assert_cmpint(pwrite(fd, "chunk", 5, 8 << 20), ==, 5);
  g_assert_cmpint(ftruncate(fd, 16 << 20), ==, 0);
  g_assert_cmpint(close(fd), ==, 0);
}

static void assert_data(const char *dir) {
  g_autofree char *path = g_build_filename(dir, "replica.db-data", NULL);
  g_autofree char *bytes = NULL;
  gsize len;
  GStatBuf st;
  g_assert_true(g_file_get_contents(path, &bytes, &len, NULL));
  g_assert_cmpuint(len, ==, 16 << 20);
  g_assert_cmpmem(bytes + (8 << 20), 5, "chunk", 5);
  g_assert_cmpint(g_stat(path, &st), ==, 0);
  g_assert_cmpint(st.st_blocks * 512, <, 1 << 20);
}

static void test_replica_moves_to_a_new_node_directory(Fixture *f, gconstpointer data) {
  /* When a node is given a new directory, its replica is moved there unless it is there already.
   * A directory with the replica of another node or store is refused, and a failed open moves
   * nothing. */
  g_autofree char *uuid = make_ready(f);
  QfsView view = {.nodes = 3, .replicas = 2, .epoch = 4};
  g_strlcpy(view.store, uuid, sizeof view.store);
  g_autofree char *usual = node_dir(f, 2), *elsewhere = g_build_filename(f->top, "disk", NULL);
  g_autofree char *before = g_build_filename(usual, "replica.db", NULL);
  g_autofree char *after = g_build_filename(elsewhere, "replica.db", NULL);
  make_replica(usual, 2, &view);
  make_data(usual);
  const char *const logs[] = {"replica.db-redo", "replica.db-mirror", "replica.db-synced"};
  for (guint i = 0; i < G_N_ELEMENTS(logs); i++) {
    g_autofree char *path = g_build_filename(usual, logs[i], NULL);
    g_assert_true(g_file_set_contents(path, "", 0, NULL));
  }
  f->config.node_dirs[1] = g_strdup(elsewhere);
  qfs_store_close(open_ok(f)); /* The store is closed before it becomes ready. */
  g_assert_true(g_file_test(before, G_FILE_TEST_EXISTS));
  g_assert_false(g_file_test(after, G_FILE_TEST_EXISTS));
  QfsStore *store = open_ok(f);
  g_assert_true(g_file_test(after, G_FILE_TEST_EXISTS));
  assert_data(elsewhere);
  for (guint i = 0; i < G_N_ELEMENTS(logs); i++) {
    g_autofree char *path = g_build_filename(elsewhere, logs[i], NULL);
    g_assert_true(g_file_test(path, G_FILE_TEST_EXISTS));
  }
  g_assert_true(qfs_store_ready(store, NULL));
  g_assert_false(g_file_test(before, G_FILE_TEST_EXISTS));
  qfs_store_close(store);

  g_autofree char *theirs = g_build_filename(f->top, "theirs", NULL);
  make_replica(theirs, 3, &view);
  g_free(f->config.node_dirs[1]);
  f->config.node_dirs[1] = g_strdup(theirs);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "holds the replica of node 3");
  g_autofree char *foreign = g_build_filename(f->top, "foreign", NULL);
  g_strlcpy(view.store, "0a1b2c3d-0000-4000-8000-000000000009", sizeof view.store);
  make_replica(foreign, 2, &view);
  g_free(f->config.node_dirs[1]);
  f->config.node_dirs[1] = g_strdup(foreign);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "already holds a replica of another store");

  /* The store remembers a node directory that was given earlier. */
  g_clear_pointer(&f->config.node_dirs[1], g_free);
  store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 2), ==, elsewhere);
  qfs_store_close(store);
  g_autofree char *by_hand = g_build_filename(f->top, "by-hand", NULL);
  g_assert_cmpint(g_rename(elsewhere, by_hand), ==, 0);
  f->config.node_dirs[1] = g_strdup(by_hand);
  store = open_ok(f);
  g_assert_true(qfs_store_ready(store, NULL));
  g_autofree char *moved = g_build_filename(by_hand, "replica.db", NULL);
  g_assert_true(g_file_test(moved, G_FILE_TEST_EXISTS));
  qfs_store_close(store);
}

/* A misdirected write has put the pages with node 3's metadata into the database of node 1, and the
 * header of node 3 is corrupt. */
static void test_misdirected_label(Fixture *f, gconstpointer data) {
  g_autofree char *uuid = make_ready(f), *first = node_dir(f, 1), *third = node_dir(f, 3);
  g_autofree char *to = g_build_filename(first, "replica.db", NULL), *to_bytes = NULL;
  g_autofree char *from = g_build_filename(third, "replica.db", NULL), *from_bytes = NULL;
  gsize len;
  make_replica(first, 1, NULL);
  make_replica(third, 3, NULL);
  g_assert_true(g_file_get_contents(to, &to_bytes, NULL, NULL));
  g_assert_true(g_file_get_contents(from, &from_bytes, &len, NULL));
  memcpy(from_bytes, to_bytes, 4096);
  g_assert_true(g_file_set_contents(to, from_bytes, (gssize)len, NULL));
  from_bytes[11] ^= 1;
  g_assert_true(g_file_set_contents(from, from_bytes, (gssize)len, NULL));
  g_autoptr(QfsStore) store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 1), ==, first);
  g_assert_cmpstr(qfs_store_node_dir(store, 3), ==, third);
}

static void test_second_mount_error_names_the_process(Fixture *f, gconstpointer data) {
  /* Opening a store that is in use fails with a message that names the process. It succeeds
   * after the store is closed. */
  g_autofree char *uuid = make_ready(f);
  QfsStore *first = open_ok(f);
  g_autofree char *process =
      g_strdup_printf("is in use by another mount (process %ld)", (long)getpid());
  assert_refused(f, QFS_ENGINE_ERROR_LOCKED, process);
  qfs_store_close(first);
  g_autoptr(QfsStore) second = open_ok(f);
  g_assert_nonnull(second);
}

static void set_conf(const Fixture *f, const char *text) {
  g_autofree char *path = g_build_filename(f->config.store, "store.conf", NULL);
  g_assert_true(g_file_set_contents(path, text, -1, NULL));
}

static void test_newer_or_corrupt_store_conf_is_refused(Fixture *f, gconstpointer data) {
  /* A store.conf with a newer format and a corrupt one are refused with different messages. */
  g_autofree char *uuid = make_ready(f);
  set_conf(f, "[store]\nformat=2\nfuture=yes\n");
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG,
                 "has format version 2, but this quorumfs supports only up to version 1");
  set_conf(f, "");
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "store.conf is damaged: ");
  set_conf(f, "[store]\nformat=1\nuuid=nonsense\nnodes=3\nreplicas=2\n");
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "store.conf is damaged: ");
  set_conf(f, "\x01\x02 no key file");
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "store.conf is damaged: ");
}

static void test_interrupted_creation_starts_over(Fixture *f, gconstpointer data) {
  /* An interrupted creation of a store starts over, even with different settings, because no
   * write was acknowledged. Replicas in directories that the first attempt did not use are left
   * untouched. */
  g_assert_cmpint(g_mkdir_with_parents(f->config.store, 0700), ==, 0);
  QfsStoreConf conf = {.nodes = 3, .replicas = 3, .creating = TRUE};
  g_autofree char *old_uuid = g_uuid_string_random();
  g_strlcpy(conf.uuid, old_uuid, sizeof conf.uuid);
  g_assert_true(qfs_store_conf_write(f->config.store, &conf, NULL));
  g_autofree char *first = node_dir(f, 1);
  make_replica(first, 1, &(QfsView){.nodes = 3, .replicas = 3, .epoch = 1});

  f->config.node_dirs[1] = g_build_filename(f->top, "other", NULL);
  make_replica(f->config.node_dirs[1], 2, NULL);
  g_autoptr(GError) error = NULL;
  g_assert_null(qfs_store_open(&f->config, &error));
  g_assert_nonnull(strstr(error->message, "already holds a replica of another store"));
  g_autofree char *others = g_build_filename(f->config.node_dirs[1], "replica.db", NULL);
  g_assert_true(g_file_test(others, G_FILE_TEST_EXISTS));
  g_clear_pointer(&f->config.node_dirs[1], g_free);

  g_autoptr(QfsStore) store = open_ok(f);
  g_assert_true(qfs_store_is_new(store));
  g_assert_cmpstr(qfs_store_uuid(store), !=, old_uuid);
  g_autofree char *left = g_build_filename(first, "replica.db", NULL);
  g_assert_false(g_file_test(left, G_FILE_TEST_EXISTS));
}

static void test_lost_store_conf_is_rebuilt_from_a_majority(Fixture *f, gconstpointer data) {
  /* If store.conf is lost, it can be reconstructed from a majority of the replicas but not from
   * a minority. */
  QfsView view = {.nodes = 3, .replicas = 2, .epoch = 4};
  g_strlcpy(view.store, "0a1b2c3d-0000-4000-8000-000000000001", sizeof view.store);
  g_assert_cmpint(g_mkdir_with_parents(f->config.store, 0700), ==, 0);
  g_autofree char *first = node_dir(f, 1);
  g_autofree char *third = node_dir(f, 3);
  make_replica(first, 1, &view);
  assert_refused(f, QFS_ENGINE_ERROR_FAILED, "too few to recover it");
  view.epoch = 5;
  make_replica(third, 3, &view);
  QfsStore *store = open_ok(f);
  g_assert_false(qfs_store_is_new(store));
  g_assert_cmpstr(qfs_store_uuid(store), ==, view.store);
  g_assert_true(qfs_store_ready(store, NULL));
  qfs_store_close(store);
  guint nodes = 0, replicas = 0;
  g_assert_true(qfs_store_probe(f->config.store, NULL, &nodes, &replicas));
  g_assert_cmpuint(nodes, ==, 3);
}

static void name_node(Fixture *f, guint node, const char *dir) {
  g_free(f->config.node_dirs[node - 1]);
  f->config.node_dirs[node - 1] = g_strdup(dir);
}

static void remove_store(const Fixture *f) {
  g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
  walk(f->config.store, paths, TRUE);
  g_assert_cmpint(g_rmdir(f->config.store), ==, 0);
}

/* Creates a store with three nodes in the directories `disks`, and then deletes the store's own
 * directory. Returns the store's UUID. */
static char *lose_directory(Fixture *f, char *disks[3]) {
  for (guint i = 0; i < 3; i++)
    name_node(f, i + 1, disks[i]);
  QfsStore *store = open_ok(f);
  QfsView view = {.nodes = 3, .replicas = 2, .epoch = 4};
  g_strlcpy(view.store, qfs_store_uuid(store), sizeof view.store);
  g_autofree char *conf = qfs_store_describe(store);
  for (guint i = 0; i < 3; i++) {
    make_replica(disks[i], i + 1, &view);
    g_assert_true(qfs_store_conf_write_copy(disks[i], conf, NULL));
    name_node(f, i + 1, NULL);
  }
  g_assert_true(qfs_store_ready(store, NULL));
  qfs_store_close(store);
  remove_store(f);
  return g_strdup(view.store);
}

static void test_lost_directory_is_recovered_from_any_node(Fixture *f, gconstpointer data) {
  /* After the store's directory is lost, the directory of any one node is enough to find all the
   * others. A new store that was created in its place must be moved away first. */
  g_autofree char *first = g_build_filename(f->top, "disk1", NULL),
                  *second = g_build_filename(f->top, "disk2", NULL);
  g_autofree char *third = g_build_filename(f->top, "disk3", NULL);
  char *disks[] = {first, second, third};
  g_autofree char *uuid = lose_directory(f, disks);
  g_autofree char *other = make_ready(f);
  g_assert_cmpstr(other, !=, uuid);
  name_node(f, 2, second);
  g_autofree char *advice = g_strdup_printf("'mv %s %s.new' and repeat this mount command",
                                            f->config.store, f->config.store);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, advice);
  remove_store(f);
  guint nodes = 0, replicas = 0;
  g_assert_true(qfs_store_probe(f->config.store, f->config.node_dirs, &nodes, &replicas));
  g_assert_cmpuint(nodes * 10 + replicas, ==, 32);
  QfsStore *store = open_ok(f);
  g_assert_cmpstr(qfs_store_uuid(store), ==, uuid);
  for (guint i = 0; i < 3; i++)
    g_assert_cmpstr(qfs_store_node_dir(store, i + 1), ==, disks[i]);
  qfs_store_close(store);

  /* The store is also recovered if the other nodes are missing, because their disks may not be
   * mounted. */
  g_autofree char *away = g_build_filename(f->top, "away", NULL),
                  *gone = g_build_filename(f->top, "gone", NULL);
  g_assert_cmpint(g_rename(first, away), ==, 0);
  g_assert_cmpint(g_rename(third, gone), ==, 0);
  store = open_ok(f);
  g_assert_cmpstr(qfs_store_uuid(store), ==, uuid);
  g_assert_cmpstr(qfs_store_node_dir(store, 3), ==, third);
  qfs_store_close(store);
}

static void test_lost_directory_elsewhere(Fixture *f, gconstpointer data) {
  /* A store that is recovered in a different directory could be a copy. The user must then name
   * all node directories, and the error message lists the options for that. */
  g_autofree char *first = g_build_filename(f->top, "disk1", NULL),
                  *second = g_build_filename(f->top, "disk2", NULL);
  g_autofree char *third = g_build_filename(f->top, "disk3", NULL);
  char *disks[] = {first, second, third};
  g_autofree char *uuid = lose_directory(f, disks);
  g_free(f->config.store);
  f->config.store = g_build_filename(f->top, "elsewhere", NULL);
  name_node(f, 1, first);
  g_autofree char *options = g_strdup_printf("-o node2=%s,node3=%s", second, third);
  assert_refused(f, QFS_ENGINE_ERROR_FAILED, options);
  name_node(f, 2, second);
  name_node(f, 3, third);
  QfsStore *store = open_ok(f);
  g_assert_cmpstr(qfs_store_uuid(store), ==, uuid);
  qfs_store_close(store);
}

static gboolean wait_for_fault(const QfsStore *store, const char *part) {
  for (guint i = 0; i < 6000; i++) {
    g_autoptr(GError) fault = qfs_store_fault(store);
    if (part == NULL ? fault == NULL : fault != NULL && strstr(fault->message, part) != NULL)
      return TRUE;
    g_usleep(10000);
  }
  return FALSE;
}

static void test_open_store_rewrites_its_deleted_files(Fixture *f, gconstpointer data) {
  /* If the directory of an open store is deleted and created again, the store rewrites its files
   * there and locks out other users again. */
  /* The store logs warnings in this test, so they must not be fatal. */
  const GLogLevelFlags fatal = g_log_set_always_fatal(G_LOG_FATAL_MASK);
  QfsStore *store = open_ok(f);
  g_assert_true(qfs_store_ready(store, NULL));
  g_autofree char *conf = g_build_filename(f->config.store, "store.conf", NULL);
  remove_store(f);
  g_assert_true(wait_for_fault(store, "is missing"));
  g_assert_cmpint(g_mkdir(f->config.store, 0700), ==, 0);
  g_assert_true(wait_for_fault(store, NULL));
  g_assert_true(g_file_test(conf, G_FILE_TEST_EXISTS));
  assert_refused(f, QFS_ENGINE_ERROR_LOCKED, "is in use");
  g_autofree char *uuid = g_strdup(qfs_store_uuid(store));
  qfs_store_close(store);
  store = open_ok(f);
  g_assert_cmpstr(qfs_store_uuid(store), ==, uuid);
  qfs_store_close(store);
  g_log_set_always_fatal(fatal);
}

static void test_node_directories_are_remembered(Fixture *f, gconstpointer data) {
  /* The store remembers the directory given for a node until a different one is given. */
  f->config.node_dirs[1] = g_build_filename(f->top, "disk", NULL);
  g_autofree char *uuid = make_ready(f);
  g_autofree char *disk = g_steal_pointer(&f->config.node_dirs[1]);
  QfsStore *store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 2), ==, disk);
  qfs_store_close(store);
  f->config.node_dirs[1] = g_build_filename(f->top, "disk2", NULL);
  store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 2), ==, f->config.node_dirs[1]);
  qfs_store_close(store);
}

static void copy_conf(const Fixture *f, const char *to) {
  g_autofree char *from_path = g_build_filename(f->config.store, "store.conf", NULL);
  g_autofree char *to_path = g_build_filename(to, "store.conf", NULL);
  g_autofree char *text = NULL;
  g_assert_cmpint(g_mkdir(to, 0700), ==, 0);
  g_assert_true(g_file_get_contents(from_path, &text, NULL, NULL));
  g_assert_true(g_file_set_contents(to_path, text, -1, NULL));
}

static void become(Fixture *f, const char *dir) {
  g_free(f->config.store);
  f->config.store = g_strdup(dir);
}

static void test_copy_does_not_use_the_nodes_of_the_original(Fixture *f, gconstpointer data) {
  /* A copy of a store must not use the node directories of the original, whether store.conf or a
   * symlink refers to them. It must not move replicas out of them either. */
  g_autofree char *disk = g_build_filename(f->top, "disk", NULL),
                  *copy = g_build_filename(f->top, "copy", NULL);
  g_autofree char *replica = g_build_filename(disk, "replica.db", NULL),
                  *link = g_build_filename(copy, "node-3", NULL);
  f->config.node_dirs[1] = g_strdup(disk);
  g_autofree char *uuid = make_ready(f);
  g_clear_pointer(&f->config.node_dirs[1], g_free);
  QfsView view = {.nodes = 3, .replicas = 2, .epoch = 4};
  g_strlcpy(view.store, uuid, sizeof view.store);
  make_replica(disk, 2, &view);
  copy_conf(f, copy);
  g_autofree char *original = g_strdup(f->config.store);
  become(f, copy);
  g_autofree char *expected =
      g_strdup_printf("copied or moved from %s, and some of its nodes are in other directories; if "
                      "it was moved, mount with -o node2=%s;",
                      original, disk);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, expected);
  f->config.node_dirs[1] = g_build_filename(f->top, "disk-copy", NULL);
  g_assert_cmpint(symlink(disk, link), ==, 0);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "node3=");
  g_assert_cmpint(g_unlink(link), ==, 0);
  QfsStore *store = open_ok(f);
  g_assert_true(qfs_store_ready(store, NULL));
  qfs_store_close(store);
  g_assert_true(g_file_test(replica, G_FILE_TEST_EXISTS));

  /* From now on, the copy and the original are independent. */
  g_clear_pointer(&f->config.node_dirs[1], g_free);
  qfs_store_close(open_ok(f));
  become(f, original);
  store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 2), ==, disk);
  qfs_store_close(store);
}

static void test_copy_of_unfinished(Fixture *f, gconstpointer data) {
  /* A copy of a store was taken while the store was being created. Opening the copy must not
   * remove the replicas that the original has created since. */
  g_autofree char *disk = g_build_filename(f->top, "disk", NULL),
                  *copy = g_build_filename(f->top, "copy", NULL);
  g_autofree char *replica = g_build_filename(disk, "replica.db", NULL);
  f->config.node_dirs[1] = g_strdup(disk);
  QfsStore *store = open_ok(f);
  copy_conf(f, copy);
  make_replica(disk, 2, NULL);
  g_assert_true(qfs_store_ready(store, NULL));
  qfs_store_close(store);
  g_clear_pointer(&f->config.node_dirs[1], g_free);
  become(f, copy);
  store = open_ok(f);
  g_assert_true(qfs_store_is_new(store));
  qfs_store_close(store);
  g_assert_true(g_file_test(replica, G_FILE_TEST_EXISTS));
}

static void test_moved_store_finds_its_nodes(Fixture *f, gconstpointer data) {
  /* A store whose directory was renamed still finds its nodes, both inside and outside that
   * directory. So does a store whose store.conf does not record its own location. */
  g_autofree char *disk = g_build_filename(f->top, "disk", NULL),
                  *moved = g_build_filename(f->top, "moved", NULL);
  g_autofree char *below = g_build_filename(moved, "below", NULL);
  f->config.node_dirs[0] = g_build_filename(f->config.store, "below", NULL);
  f->config.node_dirs[1] = g_strdup(disk);
  g_autofree char *uuid = make_ready(f);
  g_clear_pointer(&f->config.node_dirs[0], g_free);
  g_clear_pointer(&f->config.node_dirs[1], g_free);
  g_assert_cmpint(g_rename(f->config.store, moved), ==, 0);
  become(f, moved);
  QfsStore *store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 1), ==, below);
  g_assert_cmpstr(qfs_store_node_dir(store, 2), ==, disk);
  qfs_store_close(store);
  g_autofree char *text =
      g_strdup_printf("[store]\nformat=1\nuuid=%s\nnodes=3\nreplicas=2\nnode2=%s\n", uuid, disk);
  set_conf(f, text);
  store = open_ok(f);
  g_assert_cmpstr(qfs_store_node_dir(store, 2), ==, disk);
  qfs_store_close(store);
}

/* ---- Damaged files ---- */

typedef struct {
  char *uuid, *conf_path, *conf;
  char *disks[3], *copy_paths[3];
} Intact;

static void intact_clear(Intact *intact) {
  g_free(intact->uuid);
  g_free(intact->conf_path);
  g_free(intact->conf);
  for (guint i = 0; i < 3; i++) {
    g_free(intact->disks[i]);
    g_free(intact->copy_paths[i]);
  }
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Intact, intact_clear)

static char *contents_of(const char *path) {
  char *text = NULL;
  g_assert_true(g_file_get_contents(path, &text, NULL, NULL));
  return text;
}

static void overwrite(const char *path, const char *bytes, gsize len) {
  g_assert_true(
      g_file_set_contents_full(path, bytes, (gssize)len, G_FILE_SET_CONTENTS_NONE, 0600, NULL));
}

static void write_flipped(const char *path, const char *text, gsize bit) {
  g_autofree char *bytes = g_strdup(text);
  bytes[bit / 8] = (char)(bytes[bit / 8] ^ 1 << bit % 8);
  overwrite(path, bytes, strlen(text));
}

/* Creates a store with a setting, a warning about data loss, and replicas with copies of
 * store.conf. With `is_outside`, only store.conf says where the nodes are. */
static Intact make_intact(Fixture *f, gboolean is_outside) {
  Intact intact = {.conf_path = g_build_filename(f->config.store, "store.conf", NULL)};
  for (guint i = 0; i < 3; i++) {
    intact.disks[i] = is_outside ? g_strdup_printf("%s/disk%u", f->top, i + 1) : node_dir(f, i + 1);
    intact.copy_paths[i] = g_build_filename(intact.disks[i], "replica.conf", NULL);
    name_node(f, i + 1, is_outside ? intact.disks[i] : NULL);
  }
  g_autoptr(QfsStore) store = open_ok(f);
  QfsSettings settings = {0};
  g_assert_true(qfs_store_ready(store, NULL));
  g_assert_true(qfs_settings_parse(&settings, QFS_SETTING_HISTORY, "30d", NULL));
  g_assert_true(qfs_store_save_settings(store, &settings, NULL));
  qfs_store_note_loss(store, 2);
  intact.uuid = g_strdup(qfs_store_uuid(store));
  QfsView view = {.nodes = 3, .replicas = 2, .epoch = 4};
  g_strlcpy(view.store, intact.uuid, sizeof view.store);
  g_autofree char *text = qfs_store_describe(store);
  for (guint i = 0; i < 3; i++) {
    make_replica(intact.disks[i], i + 1, &view);
    g_assert_true(qfs_store_conf_write_copy(intact.disks[i], text, NULL));
    name_node(f, i + 1, NULL);
  }
  intact.conf = contents_of(intact.conf_path);
  return intact;
}

/* Asserts that the store opens with its original configuration, and writes that to store.conf. */
static void assert_repaired(const Fixture *f, const Intact *intact) {
  guint nodes = 0, replicas = 0;
  g_assert_true(qfs_store_probe(f->config.store, NULL, &nodes, &replicas));
  g_assert_cmpuint(nodes * 10 + replicas, ==, 32);
  const GLogLevelFlags fatal = g_log_set_always_fatal(G_LOG_FATAL_MASK); /* A repair warns. */
  g_autoptr(QfsStore) store = open_ok(f);
  g_log_set_always_fatal(fatal);
  g_assert_true(qfs_store_ready(store, NULL));
  g_autofree char *conf = contents_of(intact->conf_path);
  g_assert_cmpstr(conf, ==, intact->conf);
}

static void test_every_flipped_bit_is_detected(Fixture *f, gconstpointer data) {
  /* No flipped bit, truncation or run of zeros in store.conf or in a copy goes unnoticed. This
   * includes damage that makes the checksum line unrecognizable. */
  g_auto(Intact) intact = make_intact(f, TRUE);
  const gsize len = strlen(intact.conf);
  QfsStoreConf conf = {0};
  gboolean found = FALSE;
  for (gsize bit = 0; bit < len * 8; bit++) {
    g_autoptr(GError) error = NULL;
    write_flipped(intact.conf_path, intact.conf, bit);
    g_assert_false(qfs_store_conf_read(f->config.store, &conf, &found, &error));
    g_assert_cmpstr(error->message, ==, "it does not match its checksum");
    write_flipped(intact.copy_paths[0], intact.conf, bit);
    g_assert_false(qfs_store_conf_read_copy(f->config.store, intact.disks[0], &conf));
  }
  for (gsize at = 0; at < len; at++) {
    overwrite(intact.conf_path, intact.conf, at);
    g_assert_false(qfs_store_conf_read(f->config.store, &conf, &found, NULL));
    g_autofree char *zeroed = g_strdup(intact.conf);
    memset(zeroed + at, 0, MIN(len - at, 128));
    overwrite(intact.conf_path, zeroed, len);
    g_assert_false(qfs_store_conf_read(f->config.store, &conf, &found, NULL));
  }
}

static void test_damaged_store_conf_is_restored_from_a_node(Fixture *f, gconstpointer data) {
  /* Whichever line of store.conf is damaged, the one intact copy is found and restores it. */
  g_auto(Intact) intact = make_intact(f, TRUE);
  write_flipped(intact.copy_paths[0], intact.conf, 8 * 100);
  overwrite(intact.copy_paths[2], "", 0);
  for (const char *end = intact.conf; (end = strchr(end + 1, '\n')) != NULL;) {
    /* The path of the node with the intact copy is the only trace of that node. */
    if (strncmp(end - 5, "disk2", 5) == 0)
      overwrite(intact.copy_paths[2], intact.conf, strlen(intact.conf));
    write_flipped(intact.conf_path, intact.conf, (gsize)(end - 1 - intact.conf) * 8 + 1);
    assert_repaired(f, &intact);
  }
}

static void test_damaged_store_conf_without_a_copy_is_refused(Fixture *f, gconstpointer data) {
  /* Without an intact copy the store is refused, until the user vouches for store.conf by deleting
   * its checksum. Such a file is also what earlier versions wrote, and it gets a checksum. */
  g_auto(Intact) intact = make_intact(f, FALSE);
  write_flipped(intact.conf_path, intact.conf, 8 * 100);
  for (guint i = 0; i < 3; i++)
    write_flipped(intact.copy_paths[i], intact.conf, 8 * 100);
  assert_refused(f, QFS_ENGINE_ERROR_CONFIG, "no node with an intact copy was found; give the");
  set_conf(f, strchr(intact.conf, '\n') + 1);
  assert_repaired(f, &intact);
}

static void test_slips_in_an_edit_are_named(Fixture *f, gconstpointer data) {
  static const char *const slips[][2] = {
      {"history=7h", "belongs in the group [settings]"},
      {"Node1=/a", "unknown in [store]"},
      {"[settings]\nhistory[1]=7h", "unknown in [settings]"},
      {"[Settings]\nhistory=7h", "'history=7h' is in a group other than"},
      {"[settings]\nhistory=7h\nhistory=2h", "repeats the key"},
      {"places=four", "'places=four' does not have a number"},
      {"node4=/a", "a node that the store does not have"},
      {"node1=\"/a\"", "does not begin with /"},
      {"node1=~/a", "does not begin with /"},
      {"node1=./a\t", "ends in a space"},
      {"node1=./a # new disk", "has a comment"},
  };
  g_autofree char *uuid = make_ready(f);
  g_autofree char *start =
      g_strdup_printf("[store]\nformat=1\nuuid=%s\nnodes=3\nreplicas=2\n", uuid);
  QfsStoreConf conf = {0};
  gboolean found = FALSE;
  for (gsize i = 0; i < G_N_ELEMENTS(slips); i++) {
    g_autoptr(GError) error = NULL;
    g_autofree char *text = g_strconcat(start, slips[i][0], "\n", NULL);
    set_conf(f, text);
    g_assert_false(qfs_store_conf_read(f->config.store, &conf, &found, &error));
    g_assert_nonnull(strstr(error->message, slips[i][1]));
  }
  /* Every key that a release has written is accepted, and so is an odd directory that exists. */
  g_autofree char *odd = g_build_filename(f->config.store, "a #1 ", NULL);
  g_autofree char *text = g_strconcat(
      start,
      "state=ready\nplaces=4\ngiven_up=2\ngiven_up_ms=5\nnode4=./a #1 \n"
      "directory=/a\nidentity=8:1 2 3.4\n[settings]\nrevision=1\ncut=2\nsync=on\nsize=1G\n"
      "compression=none\nhistory=1d\nhistory_size=1G\nsnapshot_interval=1s\n"
      "tombstone_grace=1d\nscrub_interval=1d\n",
      NULL);
  g_assert_cmpint(g_mkdir_with_parents(odd, 0700), ==, 0);
  set_conf(f, text);
  g_assert_true(qfs_store_conf_read(f->config.store, &conf, &found, NULL));
  g_assert_cmpstr(conf.node_dirs[3], ==, odd);
  /* Under a checksum, that directory may also be away. */
  g_assert_true(qfs_store_conf_write(f->config.store, &conf, NULL));
  qfs_store_conf_clear(&conf);
  g_assert_cmpint(rmdir(odd), ==, 0);
  g_assert_true(qfs_store_conf_read(f->config.store, &conf, &found, NULL));
  qfs_store_conf_clear(&conf);
}

static void test_conf_of_other_store(Fixture *f, gconstpointer data) {
  /* The intact store.conf of another store is used neither as store.conf nor as a node's copy. */
  g_auto(Intact) intact = make_intact(f, FALSE);
  QfsStoreConf other = {.uuid = "0a1b2c3d-0000-4000-8000-000000000001",
                        .nodes = 7,
                        .replicas = 5,
                        .settings_revision = G_MAXINT64};
  g_autofree char *text = qfs_store_conf_to_text(f->top, &other);
  g_assert_true(qfs_checked_file_write(intact.conf_path, "", text, G_FILE_SET_CONTENTS_NONE, NULL));
  assert_repaired(f, &intact);
  g_assert_true(qfs_store_conf_write_copy(intact.disks[2], text, NULL));
  assert_repaired(f, &intact);
  set_conf(f, "");
  assert_repaired(f, &intact);
}

static void test_damaged_time_of_the_last_scrub_is_ignored(Fixture *f, gconstpointer data) {
  /* A damaged or foreign time of the last scrub counts as unknown and cannot postpone a scrub. */
  g_autofree char *path = g_build_filename(f->config.store, "scrubbed", NULL);
  g_autoptr(QfsStore) store = open_ok(f);
  qfs_store_note_scrub(store, 1234);
  g_assert_cmpint(qfs_store_scrubbed_ms(store), ==, 1234);
  g_autofree char *text = contents_of(path);
  for (gsize bit = 0; bit < strlen(text) * 8; bit++) {
    write_flipped(path, text, bit);
    g_assert_cmpint(qfs_store_scrubbed_ms(store), ==, 0);
  }
  g_assert_true(qfs_checked_file_write(path, "other", "1234\n", G_FILE_SET_CONTENTS_NONE, NULL));
  g_assert_cmpint(qfs_store_scrubbed_ms(store), ==, 0);
  overwrite(path, "1234\n", 5); /* Earlier versions wrote no checksum. */
  g_assert_cmpint(qfs_store_scrubbed_ms(store), ==, 1234);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
#define ADD(path, test) g_test_add("/cluster/store/" path, Fixture, NULL, set_up, test, tear_down)
  ADD("identity-and-settings-persist", test_identity_and_settings_persist);
  ADD("unfinished-creation-leaves-no-files", test_unfinished_creation_leaves_no_files);
  ADD("invalid-settings-get-a-one-line-error", test_invalid_settings_get_a_one_line_error);
  ADD("regular-file-in-the-path-is-refused", test_regular_file_in_the_path_is_refused);
  ADD("resize-needs-a-majority", test_resize_needs_a_majority);
  ADD("replica-moves-to-a-new-node-directory", test_replica_moves_to_a_new_node_directory);
  ADD("page-of-another-replica-does-not-exchange-directories", test_misdirected_label);
  ADD("second-mount-error-names-the-process", test_second_mount_error_names_the_process);
  ADD("newer-or-corrupt-store-conf-is-refused", test_newer_or_corrupt_store_conf_is_refused);
  ADD("interrupted-creation-starts-over", test_interrupted_creation_starts_over);
  ADD("lost-store-conf-is-rebuilt-from-a-majority",
      test_lost_store_conf_is_rebuilt_from_a_majority);
  ADD("lost-directory-is-recovered-from-any-node", test_lost_directory_is_recovered_from_any_node);
  ADD("recovery-in-another-directory-needs-all-node-paths", test_lost_directory_elsewhere);
  ADD("open-store-rewrites-its-deleted-files", test_open_store_rewrites_its_deleted_files);
  ADD("node-directories-are-remembered", test_node_directories_are_remembered);
  ADD("copy-does-not-use-the-nodes-of-the-original",
      test_copy_does_not_use_the_nodes_of_the_original);
  ADD("copy-of-an-unfinished-store-removes-nothing", test_copy_of_unfinished);
  ADD("moved-store-finds-its-nodes", test_moved_store_finds_its_nodes);
  ADD("every-flipped-bit-is-detected", test_every_flipped_bit_is_detected);
  ADD("damaged-store-conf-is-restored-from-a-node",
      test_damaged_store_conf_is_restored_from_a_node);
  ADD("damaged-store-conf-without-a-copy-is-refused",
      test_damaged_store_conf_without_a_copy_is_refused);
  ADD("slips-in-an-edit-are-named", test_slips_in_an_edit_are_named);
  ADD("store-conf-of-another-store-is-not-used", test_conf_of_other_store);
  ADD("damaged-time-of-the-last-scrub-is-ignored", test_damaged_time_of_the_last_scrub_is_ignored);
#undef ADD
  return g_test_run();
}
