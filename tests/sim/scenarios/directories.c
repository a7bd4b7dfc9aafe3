/* directories.c - tests directory renames, inode numbers, times, and deletions inside
 * directories that are moved or created again (directories.c). */
#include "cluster/rules/files.h"
#include "harness.h"

static void make_two(Harness *harness, const char *a, const char *b) {
  g_assert_cmpint(harness_mkdir(harness, a), ==, QFS_OK);
  g_assert_cmpint(harness_mkdir(harness, b), ==, QFS_OK);
}

static void test_exchange_with_an_ancestor_is_refused(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *b = harness_child_key("a", "b"), *c = harness_child_key(b, "c");
  make_two(harness, "a", b);
  g_assert_cmpint(harness_rename(harness, "a", c), ==, QFS_INVALID);
  g_assert_cmpint(harness_number_at(harness, "a"), ==, harness_number("a"));
  /* Two directories cannot be exchanged if one is an ancestor of the other. */
  QfsRequest *exchange = harness_two_keys(QFS_REQUEST_RENAME, b, "a");
  exchange->flags.rename = QFS_RENAME_EXCHANGE;
  g_assert_cmpint(harness_wait(harness, exchange), ==, QFS_INVALID);
  g_assert_cmpint(harness_rename(harness, b, "top"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "a", c), ==, QFS_OK);
  g_assert_cmpint(harness_number_at(harness, c), ==, harness_number("a"));
  harness_free(harness);
}

static void test_concurrent_renames_create_no_cycle(void) {
  /* Two concurrent renames move two directories into each other. Only one may succeed, so that
   * both directories stay reachable. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *a_in_b = harness_child_key("b", "a"), *b_in_a = harness_child_key("a", "b");
  make_two(harness, "a", "b");
  QfsRequest *first = harness_two_keys(QFS_REQUEST_RENAME, "a", a_in_b);
  QfsRequest *second = harness_two_keys(QFS_REQUEST_RENAME, "b", b_in_a);
  harness_submit(harness, first);
  harness_submit(harness, second);
  while (!harness_is_answered(first) || !harness_is_answered(second))
    harness_run(harness, 1000);
  g_assert_cmpint(first->status, ==, QFS_OK);
  g_assert_cmpint(second->status, ==, QFS_INVALID);
  qfs_request_free(first);
  qfs_request_free(second);
  g_assert_cmpint(harness_number_at(harness, "b"), ==, harness_number("b"));
  g_assert_cmpint(harness_number_at(harness, a_in_b), ==, harness_number("a"));
  harness_free(harness);
}

static void lose_at_all(Harness *harness, guint types) {
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, types);
}

static void test_rename_waits_for_pending_opposite_rename(void) {
  /* A directory rename is answered with an unknown outcome and takes effect later. A second
   * rename in the opposite direction must wait for it and then fail. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *a_in_b = harness_child_key("b", "a"), *b_in_a = harness_child_key("a", "b");
  make_two(harness, "a", "b");
  QfsRequest *first = harness_two_keys(QFS_REQUEST_RENAME, "a", a_in_b);
  lose_at_all(harness, HARNESS_TYPE(COMMIT));
  harness_submit(harness, first);
  harness_run(harness, HARNESS_SECOND / 10);
  lose_at_all(harness, HARNESS_ALL);
  while (!harness_is_answered(first))
    harness_run(harness, 1000);
  g_assert_cmpint(first->status, ==, QFS_UNKNOWN);
  qfs_request_free(first);
  lose_at_all(harness, 0);
  for (guint node = 1; node <= 3; node++)
    harness_slow_down(harness, node, HARNESS_TYPE(COMMIT), HARNESS_SECOND);
  QfsStatus second;
  do
    second = harness_rename(harness, "b", b_in_a);
  while (second == QFS_NO_QUORUM);
  g_assert_cmpint(second, ==, QFS_INVALID);
  harness_wait_idle(harness, NODES(1, 2, 3));
  g_assert_cmpint(harness_number_at(harness, "b"), ==, harness_number("b"));
  g_assert_cmpint(harness_number_at(harness, a_in_b), ==, harness_number("a"));
  harness_free(harness);
}

static void test_nonempty_directory_is_not_replaced(void) {
  Harness *harness = harness_new(3, 3);
  g_autofree char *file = harness_child_key("b", "file");
  make_two(harness, "a", "b");
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "a", "b"), ==, QFS_NOT_EMPTY);
  g_assert_cmpint(harness_remove(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "a", "b"), ==, QFS_OK);
  g_assert_cmpint(harness_number_at(harness, "b"), ==, harness_number("a"));
  /* The file's parent directory has been replaced. */
  g_assert_cmpint(harness_put(harness, file, "value"), ==, QFS_NOT_FOUND);
  harness_free(harness);
}

/* Creates a directory with an inode number that the store chooses, and returns that number. */
static guint64 make_any(Harness *harness, const char *key) {
  QfsRequest *request = harness_mkdir_request(key);
  request->create.file.number = 0;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
  return harness_number_at(harness, key);
}

static QfsStatus run_in(Harness *harness, QfsDirectoryId directory, QfsRequest *request) {
  request->change.directories[request->change.n_directories++] = directory;
  return harness_wait(harness, request);
}

static void test_late_change_skips_recreated_directory(void) {
  Harness *harness = harness_new(3, 3);
  const guint64 number = make_any(harness, "d");
  const QfsDirectoryId first = {number, number};
  g_autofree char *taken = qfs_key_in(number, "taken"), *absent = qfs_key_in(number, "absent");
  g_assert_cmpint(run_in(harness, first, harness_rmdir_request("d")), ==, QFS_OK);
  g_assert_cmpuint(make_any(harness, "d"), ==, number);
  g_assert_cmpint(harness_put(harness, taken, "secret"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "own", "planted"), ==, QFS_OK);
  QfsRequest *const late[] = {
      harness_mkdir_request(absent),
      harness_mkdir_request(taken),
      harness_two_keys(QFS_REQUEST_LINK, "own", absent),
      harness_two_keys(QFS_REQUEST_RENAME, "own", absent),
      harness_two_keys(QFS_REQUEST_RENAME, "own", taken),
      harness_two_keys(QFS_REQUEST_RENAME, taken, "own"),
      harness_two_keys(QFS_REQUEST_RENAME, "d", "moved"),
      qfs_request_new(QFS_REQUEST_REMOVE, taken, NULL, NULL),
      qfs_request_new(QFS_REQUEST_SETATTR, "d", NULL, NULL),
  };
  for (guint i = 0; i < G_N_ELEMENTS(late); i++)
    g_assert_cmpint(run_in(harness, first, late[i]), ==, QFS_STALE);
  harness_assert_value(harness, taken, "secret");
  const QfsDirectoryId second = {number, harness_row(harness, 1, "d")->attr.own_number};
  g_assert_cmpint(run_in(harness, second, harness_mkdir_request(absent)), ==, QFS_OK);
  harness_free(harness);
}

/* Writes the file "k" in the directory with an explicit timestamp. Returns TRUE if the write
 * became the current version. */
static gboolean takes(Harness *harness, guint64 dir, guint64 timestamp) {
  g_autofree char *key = qfs_key_in(dir, "k"),
                  *value = g_strdup_printf("%" G_GUINT64_FORMAT, timestamp);
  QfsRequest *request = harness_put_request(key, value);
  request->flags.write |= QFS_WRITE_TIMESTAMP;
  request->write.timestamp = timestamp;
  const QfsStatus status = harness_wait(harness, request);
  g_assert_true(status == QFS_OK || status == QFS_TOO_OLD);
  g_autofree char *found = harness_get(harness, key);
  return g_strcmp0(found, value) == 0;
}

static void delete_at(Harness *harness, guint64 dir, guint64 timestamp) {
  g_autofree char *key = qfs_key_in(dir, "k");
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = QFS_REMOVE_TIMESTAMP;
  request->remove.timestamp = timestamp;
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
}

/* Returns the inode number that the store reserves for the missing directory at `key`. */
static guint64 find_place(Harness *harness, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = QFS_REMOVE_RESERVE;
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  const guint64 number = request->record->number;
  qfs_request_free(request);
  return number;
}

static void test_deletes_survive_recreating_the_parent(void) {
  /* A delete must keep superseding writes with older timestamps. This also holds if the parent
   * directory was removed and created again, or did not exist at the time of the delete. */
  Harness *harness = harness_new(3, 3);
  const guint64 number = make_any(harness, "a");
  g_assert_true(takes(harness, number, 100));
  delete_at(harness, number, 200);
  g_assert_cmpint(harness_rmdir(harness, "a"), ==, QFS_OK);
  g_assert_cmpuint(make_any(harness, "a"), ==, number);
  g_assert_false(takes(harness, number, 150));
  g_assert_true(takes(harness, number, 250));

  const guint64 later = find_place(harness, "x");
  g_assert_cmpint(harness_number_at(harness, "x"), ==, 0);
  delete_at(harness, later, 200);
  g_assert_cmpuint(make_any(harness, "x"), ==, later);
  g_assert_false(takes(harness, later, 150));
  harness_free(harness);
}

static void test_old_path_supersedes_writes_before_rename(void) {
  /* A directory is renamed, and a new directory gets its old name. Writes into the new directory
   * with timestamps before the rename must count as deleted. */
  Harness *harness = harness_new(3, 3);
  const guint64 number = make_any(harness, "a");
  g_assert_true(takes(harness, number, 100));
  g_assert_cmpint(harness_rename(harness, "a", "b"), ==, QFS_OK);
  const guint64 later = make_any(harness, "a");
  g_assert_cmpuint(later, !=, number);
  g_assert_false(takes(harness, later, 150));
  g_assert_true(takes(harness, number, 150));
  g_assert_cmpint(harness_rmdir(harness, "a"), ==, QFS_OK);
  g_assert_cmpuint(make_any(harness, "a"), ==, later);
  g_assert_false(takes(harness, later, 150));
  g_autofree char *below = qfs_key_in(later, "below");
  g_assert_false(takes(harness, make_any(harness, below), 150));
  /* Old timestamps also count as deleted in a directory that is moved below that path, and in
   * its subdirectories. */
  const guint64 outer = make_any(harness, "outer");
  g_autofree char *inner_key = qfs_key_in(outer, "inner"), *target = qfs_key_in(later, "outer");
  const guint64 inner = make_any(harness, inner_key);
  g_assert_cmpint(harness_rename(harness, "outer", target), ==, QFS_OK);
  g_assert_false(takes(harness, outer, 150));
  g_assert_false(takes(harness, inner, 150));
  /* The deletion floor belongs to the path, so old timestamps are accepted again when the
   * directory moves elsewhere. */
  g_assert_cmpint(harness_rename(harness, target, "elsewhere"), ==, QFS_OK);
  g_assert_true(takes(harness, inner, 150));
  harness_free(harness);
}

static void test_deletes_survive_replacing_the_parent(void) {
  /* A directory is renamed to the name of a removed or empty directory. Files that were deleted
   * under that name must stay deleted. */
  Harness *harness = harness_new(3, 3);
  for (guint is_there = 0; is_there < 2; is_there++) {
    delete_at(harness, make_any(harness, "a"), 200);
    if (!is_there)
      g_assert_cmpint(harness_rmdir(harness, "a"), ==, QFS_OK);
    const guint64 other = make_any(harness, "b");
    g_assert_cmpint(harness_rename(harness, "b", "a"), ==, QFS_OK);
    g_assert_false(takes(harness, other, 150));
    g_assert_cmpint(harness_rename(harness, "a", is_there ? "d" : "c"), ==, QFS_OK);
  }
  harness_free(harness);
}

static guint64 floor_at(Harness *harness, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  const guint64 floor = qfs_floor_of(request->record);
  qfs_request_free(request);
  return floor;
}

static void test_moved_directory_gets_higher_deletion_floor(void) {
  /* A copy of the store has tombstones up to the deletion floor of `a`. A directory that is
   * moved below `a` must get a higher floor, because only that tells the copy that the
   * directory's older files replace those tombstones. */
  Harness *harness = harness_new(3, 3);
  make_any(harness, "a");
  make_any(harness, "old");
  g_assert_cmpint(harness_rename(harness, "a", "b"), ==, QFS_OK);
  g_autofree char *below = qfs_key_in(make_any(harness, "a"), "below");
  g_assert_cmpint(harness_rename(harness, "old", below), ==, QFS_OK);
  g_assert_cmpuint(floor_at(harness, below), >, floor_at(harness, "a"));
  g_assert_cmpint(harness_rename(harness, below, "unused"), ==, QFS_OK);
  g_assert_cmpuint(floor_at(harness, "unused"), ==, 0);
  harness_free(harness);
}

static void test_reserved_inode_lasts_as_long_as_tombstones(void) {
  /* A file is deleted in a directory that does not exist. The directory's reserved inode number
   * must be kept for as long as the file's tombstone. */
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness->config.tombstone_grace_s = 100;
  harness->config.tombstone_gc_period_s = 10;
  g_assert_true(harness_start(harness));
  const guint64 number = find_place(harness, "x");
  harness_run(harness, 60 * HARNESS_SECOND);
  g_assert_cmpuint(find_place(harness, "x"), ==, number);
  delete_at(harness, number, 200);
  harness_run(harness, 60 * HARNESS_SECOND);
  g_assert_cmpuint(make_any(harness, "x"), ==, number);
  g_assert_false(takes(harness, number, 150));
  harness_free(harness);
}

static void test_delayed_mtime_skips_replacement_directory(void) {
  /* A directory's mtime is updated a second after its contents change. The update must not be
   * applied to another directory that has taken over the name by then. */
  Harness *harness = harness_new(3, 3);
  make_two(harness, "a", "b");
  g_assert_cmpint(harness_rename(harness, "a", "c"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "b", "a"), ==, QFS_OK);
  for (guint i = 0; i < 2; i++) {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_SETATTR, "a", NULL, NULL);
    request->setattr.expected_number = harness_number(i == 0 ? "a" : "b");
    request->setattr.mask = QFS_ATTR_MTIME;
    g_assert_cmpint(harness_wait(harness, request), ==, i == 0 ? QFS_STALE : QFS_OK);
  }
  harness_free(harness);
}

static void test_inode_numbers_are_never_reused(void) {
  /* An inode number must never be issued twice, even if its directory had reached only one node
   * when the daemon was killed. */
  Harness *harness = harness_new(3, 3);
  guint64 greatest = 0;
  for (guint daemon_run = 0; daemon_run < 3; daemon_run++) {
    for (guint i = 0; i < 3; i++) {
      g_autofree char *key = g_strdup_printf("%u-%u", daemon_run, i);
      const guint64 number = make_any(harness, key);
      g_assert_cmpuint(number, >, greatest);
      greatest = number;
    }
    harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
    harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
    QfsRequest *request = harness_mkdir_request("lost");
    request->create.file.number = 0;
    harness_submit(harness, request);
    harness_run(harness, 10000);
    greatest++;
    harness_kill(harness);
    harness_drop_requests(harness, 2, 0);
    harness_drop_requests(harness, 3, 0);
    harness->unavailable = NODES(1);
    g_assert_true(harness_start(harness));
    harness->unavailable = 0;
  }
  g_assert_cmpuint(greatest, <, 4 * 65536); /* Restarts must not skip too many inode numbers. */
  harness_free(harness);
}

/* Restarts the store, looks up a file by its inode number as an old file handle would, and
 * returns the status. */
static QfsStatus get_by_number(Harness *harness, guint64 number) {
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, NULL, NULL, NULL);
  request->get.number = number;
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  const QfsStatus status = request->status;
  g_assert_true(status != QFS_OK || request->record->number == number);
  qfs_request_free(request);
  return status;
}

static void test_files_are_found_by_inode_number(void) {
  /* A lookup by inode number must find a file after renames and links, and must not find a later
   * file with the same name. */
  Harness *harness = harness_new(5, 3);
  const guint64 directory = make_any(harness, "a");
  g_autofree char *moved = qfs_key_in(directory, "moved");
  g_assert_cmpint(harness_put(harness, "file", "value"), ==, QFS_OK);
  const guint64 file = harness_number_at(harness, "file");
  g_assert_cmpint(get_by_number(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "file", moved), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, "a", "b"), ==, QFS_OK);
  g_assert_cmpint(get_by_number(harness, directory), ==, QFS_OK);
  g_assert_cmpint(get_by_number(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_link(harness, moved, "file"), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, moved), ==, QFS_OK);
  g_assert_cmpint(get_by_number(harness, file), ==, QFS_OK);
  g_assert_cmpint(harness_remove(harness, "file"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "file", "another"), ==, QFS_OK);
  g_assert_cmpint(get_by_number(harness, file), ==, QFS_NOT_FOUND);
  harness_free(harness);
}

/* ---- The times of directories ---- */

#define DIR_NODES NODES(1, 2, 3)
#define FILE_NODES NODES(4, 5, 6)

/* A store with a directory from an earlier second, and a free name in it that is on other nodes. */
typedef struct {
  Harness *harness;
  char *dir, *file;
  gint64 old_ns;
} Dating;

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

static gint64 mtime_of(Harness *harness, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  harness_submit(harness, request);
  harness_run_until(harness, is_answered, request);
  g_assert_cmpint(request->status, ==, QFS_OK);
  const gint64 mtime_ns = request->record->attr.mtime_ns;
  qfs_request_free(request);
  return mtime_ns;
}

static void sync_key(Harness *harness, const char *key) {
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL)), ==,
                  QFS_OK);
}

static Dating dating_begin(void) {
  Harness *harness = harness_new(7, 3);
  char *dir = harness_key(harness, "dir", DIR_NODES);
  g_autofree char *prefix = harness_child_key(dir, "file");
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  sync_key(harness, NULL);
  harness->wall_offset_ms += 2000;
  return (Dating){harness, dir, harness_key(harness, prefix, FILE_NODES), mtime_of(harness, dir)};
}

static void dating_end(Dating *dating) {
  harness_free(dating->harness);
  g_free(dating->dir);
  g_free(dating->file);
}

static QfsRequest *dating_put(const Dating *dating) {
  QfsRequest *request = harness_put_request(dating->file, "value");
  request->dates_directories = TRUE;
  return request;
}

static gboolean has_changed_a_disk(Harness *harness, gconstpointer before) {
  return harness_disk_changes(harness) != *(const guint64 *)before;
}

static gboolean is_quiet(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_quiet(harness->coordinator);
}

static gboolean serves_all(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_serves_all_it_can(harness->coordinator);
}

static void test_times_survive_a_kill_with_the_name(void) {
  /* The daemon is killed after each change of a disk. The directory's nodes are the slower ones. */
  Dating dating = dating_begin();
  QFS_FOR_EACH_NODE (node, DIR_NODES)
    harness_slow_down(dating.harness, node, HARNESS_TYPE(APPLY), 10000);
  QfsRequest *put = dating_put(&dating);
  harness_submit(dating.harness, put);
  while (!harness_is_answered(put)) {
    const guint64 before = harness_disk_changes(dating.harness);
    harness_run_until(dating.harness, has_changed_a_disk, &before);
    Harness *copy = harness_copy(dating.harness, FALSE);
    g_assert_true(harness_start(copy));
    if (harness_number_at(copy, dating.file) != 0)
      g_assert_cmpint(mtime_of(copy, dating.dir), ==, put->now_ns);
    harness_free(copy);
  }
  g_assert_cmpint(harness_wait(dating.harness, put), ==, QFS_OK);
  dating_end(&dating);
}

static void test_times_survive_a_power_failure_with_a_synced_name(void) {
  for (int is_durable = 0; is_durable < 2; is_durable++) {
    Dating dating = dating_begin();
    QfsRequest *put = dating_put(&dating);
    put->flags.write |= is_durable ? QFS_WRITE_DURABLE : 0;
    g_assert_cmpint(harness_wait(dating.harness, put), ==, QFS_OK);
    if (!is_durable)
      sync_key(dating.harness, dating.file);
    harness_lose_power(dating.harness, 0);
    g_assert_true(harness_start(dating.harness));
    harness_assert_value(dating.harness, dating.file, "value");
    g_assert_cmpint(mtime_of(dating.harness, dating.dir), >, dating.old_ns);
    dating_end(&dating);
  }
}

static void test_removal_stores_no_times(void) {
  Dating dating = dating_begin();
  g_assert_cmpint(harness_put(dating.harness, dating.file, "value"), ==, QFS_OK);
  QfsRequest *removal = qfs_request_new(QFS_REQUEST_REMOVE, dating.file, NULL, NULL);
  removal->dates_directories = TRUE;
  g_assert_cmpint(harness_wait(dating.harness, removal), ==, QFS_OK);
  g_assert_cmpint(mtime_of(dating.harness, dating.dir), ==, dating.old_ns);
  dating_end(&dating);
}

static void assert_removal_is_dated(const Dating *dating, gboolean loses_power) {
  Harness *copy = harness_copy(dating->harness, loses_power);
  g_assert_true(harness_start(copy));
  harness_run_until(copy, serves_all, NULL);
  g_assert_cmpuint(harness_number_at(copy, dating->file), ==, 0);
  g_assert_cmpint(mtime_of(copy, dating->dir), >, dating->old_ns);
  harness_free(copy);
}

static void test_times_survive_a_crash_with_a_removal(void) {
  Dating dating = dating_begin();
  g_assert_cmpint(harness_put(dating.harness, dating.file, "value"), ==, QFS_OK);
  harness_run_until(dating.harness, is_quiet, NULL);
  QfsRequest *removal = qfs_request_new(QFS_REQUEST_REMOVE, dating.file, NULL, NULL);
  removal->dates_directories = TRUE;
  g_assert_cmpint(harness_wait(dating.harness, removal), ==, QFS_OK);
  assert_removal_is_dated(&dating, FALSE);
  sync_key(dating.harness, dating.file);
  assert_removal_is_dated(&dating, TRUE);
  /* Once the nodes know that the removal is durable, no recovery finds its tombstone. */
  harness_run_until(dating.harness, is_quiet, NULL);
  assert_removal_is_dated(&dating, TRUE);
  dating_end(&dating);
}

void add_directories_scenarios(void) {
  harness_add("/directories/times-survive-a-crash-with-a-removal",
              test_times_survive_a_crash_with_a_removal);
  harness_add("/directories/times-survive-a-kill-with-the-name",
              test_times_survive_a_kill_with_the_name);
  harness_add("/directories/times-survive-a-power-failure-with-a-synced-name",
              test_times_survive_a_power_failure_with_a_synced_name);
  harness_add("/directories/removal-stores-no-times", test_removal_stores_no_times);
  harness_add("/directories/files-are-found-by-inode-number", test_files_are_found_by_inode_number);
  harness_add("/directories/exchange-with-an-ancestor-is-refused",
              test_exchange_with_an_ancestor_is_refused);
  harness_add("/directories/concurrent-renames-create-no-cycle",
              test_concurrent_renames_create_no_cycle);
  harness_add("/directories/rename-waits-for-pending-opposite-rename",
              test_rename_waits_for_pending_opposite_rename);
  harness_add("/directories/nonempty-directory-is-not-replaced",
              test_nonempty_directory_is_not_replaced);
  harness_add("/directories/deletes-survive-recreating-the-parent",
              test_deletes_survive_recreating_the_parent);
  harness_add("/directories/old-path-supersedes-writes-before-rename",
              test_old_path_supersedes_writes_before_rename);
  harness_add("/directories/deletes-survive-replacing-the-parent",
              test_deletes_survive_replacing_the_parent);
  harness_add("/directories/moved-directory-gets-higher-deletion-floor",
              test_moved_directory_gets_higher_deletion_floor);
  harness_add("/directories/reserved-inode-lasts-as-long-as-tombstones",
              test_reserved_inode_lasts_as_long_as_tombstones);
  harness_add("/directories/delayed-mtime-skips-replacement-directory",
              test_delayed_mtime_skips_replacement_directory);
  harness_add("/directories/late-change-skips-recreated-directory",
              test_late_change_skips_recreated_directory);
  harness_add("/directories/inode-numbers-are-never-reused", test_inode_numbers_are_never_reused);
}
