/* directed_directories.c - tests directory renames, inode numbers, and deletions inside
 * directories that are moved or created again (directories.c). */
#include "cluster/files/files.h"
#include "hand.h"

static void make_two(Hand *hand, const char *a, const char *b) {
  g_assert_cmpint(hand_mkdir(hand, a), ==, QFS_OK);
  g_assert_cmpint(hand_mkdir(hand, b), ==, QFS_OK);
}

static void test_below_itself(void) {
  Hand *hand = hand_new(3, 3);
  g_autofree char *b = hand_in("a", "b"), *c = hand_in(b, "c");
  make_two(hand, "a", b);
  g_assert_cmpint(hand_rename(hand, "a", c), ==, QFS_INVALID);
  g_assert_cmpint(hand_number_at(hand, "a"), ==, hand_number("a"));
  /* Two directories cannot be exchanged if one is an ancestor of the other. */
  QfsRequest *exchange = hand_two_keys(QFS_REQUEST_RENAME, b, "a");
  exchange->flags = QFS_RENAME_EXCHANGE;
  g_assert_cmpint(hand_wait(hand, exchange), ==, QFS_INVALID);
  g_assert_cmpint(hand_rename(hand, b, "top"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "a", c), ==, QFS_OK);
  g_assert_cmpint(hand_number_at(hand, c), ==, hand_number("a"));
  hand_free(hand);
}

static void test_into_each_other(void) {
  /* Two concurrent renames move two directories into each other. Only one may succeed, so that
   * both directories stay reachable. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *a_in_b = hand_in("b", "a"), *b_in_a = hand_in("a", "b");
  make_two(hand, "a", "b");
  QfsRequest *first = hand_two_keys(QFS_REQUEST_RENAME, "a", a_in_b);
  QfsRequest *second = hand_two_keys(QFS_REQUEST_RENAME, "b", b_in_a);
  hand_submit(hand, first);
  hand_submit(hand, second);
  while (!hand_is_answered(first) || !hand_is_answered(second))
    hand_run(hand, 1000);
  g_assert_cmpint(first->status, ==, QFS_OK);
  g_assert_cmpint(second->status, ==, QFS_INVALID);
  qfs_request_free(first);
  qfs_request_free(second);
  g_assert_cmpint(hand_number_at(hand, "b"), ==, hand_number("b"));
  g_assert_cmpint(hand_number_at(hand, a_in_b), ==, hand_number("a"));
  hand_free(hand);
}

static void lose_at_all(Hand *hand, guint types) {
  for (guint node = 1; node <= 3; node++)
    hand_lose(hand, node, types);
}

static void test_into_one_that_moves(void) {
  /* A directory rename is answered with an unknown outcome and takes effect later. A second
   * rename in the opposite direction must wait for it and then fail. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *a_in_b = hand_in("b", "a"), *b_in_a = hand_in("a", "b");
  make_two(hand, "a", "b");
  QfsRequest *first = hand_two_keys(QFS_REQUEST_RENAME, "a", a_in_b);
  lose_at_all(hand, HAND_TYPE(COMMIT));
  hand_submit(hand, first);
  hand_run(hand, HAND_SECOND / 10);
  lose_at_all(hand, HAND_ALL);
  while (!hand_is_answered(first))
    hand_run(hand, 1000);
  g_assert_cmpint(first->status, ==, QFS_UNKNOWN);
  qfs_request_free(first);
  lose_at_all(hand, 0);
  for (guint node = 1; node <= 3; node++)
    hand_slow_down(hand, node, HAND_TYPE(COMMIT), HAND_SECOND);
  QfsStatus second;
  do
    second = hand_rename(hand, "b", b_in_a);
  while (second == QFS_NO_QUORUM);
  g_assert_cmpint(second, ==, QFS_INVALID);
  hand_wait_idle(hand, NODES(1, 2, 3));
  g_assert_cmpint(hand_number_at(hand, "b"), ==, hand_number("b"));
  g_assert_cmpint(hand_number_at(hand, a_in_b), ==, hand_number("a"));
  hand_free(hand);
}

static void test_full_ones(void) {
  Hand *hand = hand_new(3, 3);
  g_autofree char *file = hand_in("b", "file");
  make_two(hand, "a", "b");
  g_assert_cmpint(hand_put(hand, file, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "a", "b"), ==, QFS_NOT_EMPTY);
  g_assert_cmpint(hand_remove(hand, file), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "a", "b"), ==, QFS_OK);
  g_assert_cmpint(hand_number_at(hand, "b"), ==, hand_number("a"));
  /* The file's parent directory has been replaced. */
  g_assert_cmpint(hand_put(hand, file, "value"), ==, QFS_NOT_FOUND);
  hand_free(hand);
}

/* Creates a directory with an inode number that the store chooses, and returns that number. */
static guint64 make_any(Hand *hand, const char *key) {
  QfsRequest *request = hand_mkdir_request(key);
  request->number = 0;
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  return hand_number_at(hand, key);
}

/* Writes the file "k" in the directory with an explicit timestamp. Returns TRUE if the write
 * became the current version. */
static gboolean takes(Hand *hand, guint64 dir, guint64 timestamp) {
  g_autofree char *key = qfs_key_in(dir, "k"),
                  *value = g_strdup_printf("%" G_GUINT64_FORMAT, timestamp);
  QfsRequest *request = hand_put_request(key, value);
  request->flags |= QFS_WRITE_TIMESTAMP;
  request->timestamp = timestamp;
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
  g_autofree char *found = hand_get(hand, key);
  return g_strcmp0(found, value) == 0;
}

static void delete_at(Hand *hand, guint64 dir, guint64 timestamp) {
  g_autofree char *key = qfs_key_in(dir, "k");
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags = QFS_REMOVE_TIMESTAMP;
  request->timestamp = timestamp;
  g_assert_cmpint(hand_wait(hand, request), ==, QFS_OK);
}

/* Returns the inode number that the store reserves for the missing directory at `key`. */
static guint64 find_place(Hand *hand, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags = QFS_REMOVE_RESERVE;
  hand_submit(hand, request);
  while (!hand_is_answered(request))
    hand_run(hand, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  const guint64 number = request->record->number;
  qfs_request_free(request);
  return number;
}

static void test_stays_deleted(void) {
  /* A delete must keep superseding writes with older timestamps. This also holds if the parent
   * directory was removed and created again, or did not exist at the time of the delete. */
  Hand *hand = hand_new(3, 3);
  const guint64 number = make_any(hand, "a");
  g_assert_true(takes(hand, number, 100));
  delete_at(hand, number, 200);
  g_assert_cmpint(hand_rmdir(hand, "a"), ==, QFS_OK);
  g_assert_cmpuint(make_any(hand, "a"), ==, number);
  g_assert_false(takes(hand, number, 150));
  g_assert_true(takes(hand, number, 250));

  const guint64 later = find_place(hand, "x");
  g_assert_cmpint(hand_number_at(hand, "x"), ==, 0);
  delete_at(hand, later, 200);
  g_assert_cmpuint(make_any(hand, "x"), ==, later);
  g_assert_false(takes(hand, later, 150));
  hand_free(hand);
}

static void test_moved_away(void) {
  /* A directory is renamed, and a new directory gets its old name. Writes into the new directory
   * with timestamps before the rename must count as deleted. */
  Hand *hand = hand_new(3, 3);
  const guint64 number = make_any(hand, "a");
  g_assert_true(takes(hand, number, 100));
  g_assert_cmpint(hand_rename(hand, "a", "b"), ==, QFS_OK);
  const guint64 later = make_any(hand, "a");
  g_assert_cmpuint(later, !=, number);
  g_assert_false(takes(hand, later, 150));
  g_assert_true(takes(hand, number, 150));
  g_assert_cmpint(hand_rmdir(hand, "a"), ==, QFS_OK);
  g_assert_cmpuint(make_any(hand, "a"), ==, later);
  g_assert_false(takes(hand, later, 150));
  g_autofree char *below = qfs_key_in(later, "below");
  g_assert_false(takes(hand, make_any(hand, below), 150));
  /* Old timestamps also count as deleted in a directory that is moved below that path, and in
   * its subdirectories. */
  const guint64 outer = make_any(hand, "outer");
  g_autofree char *inner_key = qfs_key_in(outer, "inner"), *target = qfs_key_in(later, "outer");
  const guint64 inner = make_any(hand, inner_key);
  g_assert_cmpint(hand_rename(hand, "outer", target), ==, QFS_OK);
  g_assert_false(takes(hand, outer, 150));
  g_assert_false(takes(hand, inner, 150));
  /* The deletion floor belongs to the path, so old timestamps are accepted again when the
   * directory moves elsewhere. */
  g_assert_cmpint(hand_rename(hand, target, "elsewhere"), ==, QFS_OK);
  g_assert_true(takes(hand, inner, 150));
  hand_free(hand);
}

static void test_replaced(void) {
  /* A directory is renamed to the name of a removed or empty directory. Files that were deleted
   * under that name must stay deleted. */
  Hand *hand = hand_new(3, 3);
  for (guint is_there = 0; is_there < 2; is_there++) {
    delete_at(hand, make_any(hand, "a"), 200);
    if (!is_there)
      g_assert_cmpint(hand_rmdir(hand, "a"), ==, QFS_OK);
    const guint64 other = make_any(hand, "b");
    g_assert_cmpint(hand_rename(hand, "b", "a"), ==, QFS_OK);
    g_assert_false(takes(hand, other, 150));
    g_assert_cmpint(hand_rename(hand, "a", is_there ? "d" : "c"), ==, QFS_OK);
  }
  hand_free(hand);
}

static guint64 floor_at(Hand *hand, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  hand_submit(hand, request);
  while (!hand_is_answered(request))
    hand_run(hand, 1000);
  g_assert_cmpint(request->status, ==, QFS_OK);
  const guint64 floor = qfs_floor_of(request->record);
  qfs_request_free(request);
  return floor;
}

static void test_moved_below_floor(void) {
  /* A copy of the store has tombstones up to the deletion floor of `a`. A directory that is
   * moved below `a` must get a higher floor, because only that tells the copy that the
   * directory's older files replace those tombstones. */
  Hand *hand = hand_new(3, 3);
  make_any(hand, "a");
  make_any(hand, "old");
  g_assert_cmpint(hand_rename(hand, "a", "b"), ==, QFS_OK);
  g_autofree char *below = qfs_key_in(make_any(hand, "a"), "below");
  g_assert_cmpint(hand_rename(hand, "old", below), ==, QFS_OK);
  g_assert_cmpuint(floor_at(hand, below), >, floor_at(hand, "a"));
  g_assert_cmpint(hand_rename(hand, below, "unused"), ==, QFS_OK);
  g_assert_cmpuint(floor_at(hand, "unused"), ==, 0);
  hand_free(hand);
}

static void test_place_stays(void) {
  /* A file is deleted in a directory that does not exist. The directory's reserved inode number
   * must be kept for as long as the file's tombstone. */
  Hand *hand = hand_new(3, 3);
  hand_kill(hand);
  hand->config.tombstone_grace_s = 100;
  hand->config.tombstone_gc_period_s = 10;
  g_assert_true(hand_start(hand));
  const guint64 number = find_place(hand, "x");
  hand_run(hand, 60 * HAND_SECOND);
  g_assert_cmpuint(find_place(hand, "x"), ==, number);
  delete_at(hand, number, 200);
  hand_run(hand, 60 * HAND_SECOND);
  g_assert_cmpuint(make_any(hand, "x"), ==, number);
  g_assert_false(takes(hand, number, 150));
  hand_free(hand);
}

static void test_late_times(void) {
  /* A directory's mtime is updated a second after its contents change. The update must not be
   * applied to another directory that has taken over the name by then. */
  Hand *hand = hand_new(3, 3);
  make_two(hand, "a", "b");
  g_assert_cmpint(hand_rename(hand, "a", "c"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "b", "a"), ==, QFS_OK);
  for (guint i = 0; i < 2; i++) {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_SETATTR, "a", NULL, NULL);
    request->number = hand_number(i == 0 ? "a" : "b");
    request->mask = QFS_ATTR_MTIME;
    g_assert_cmpint(hand_wait(hand, request), ==, i == 0 ? QFS_STALE : QFS_OK);
  }
  hand_free(hand);
}

static void test_numbers_are_unique(void) {
  /* An inode number must never be issued twice, even if its directory had reached only one node
   * when the daemon was killed. */
  Hand *hand = hand_new(3, 3);
  guint64 greatest = 0;
  for (guint daemon_run = 0; daemon_run < 3; daemon_run++) {
    for (guint i = 0; i < 3; i++) {
      g_autofree char *key = g_strdup_printf("%u-%u", daemon_run, i);
      const guint64 number = make_any(hand, key);
      g_assert_cmpuint(number, >, greatest);
      greatest = number;
    }
    hand_lose(hand, 2, HAND_TYPE(APPLY));
    hand_lose(hand, 3, HAND_TYPE(APPLY));
    QfsRequest *request = hand_mkdir_request("lost");
    request->number = 0;
    hand_submit(hand, request);
    hand_run(hand, 10000);
    greatest++;
    hand_kill(hand);
    hand_lose(hand, 2, 0);
    hand_lose(hand, 3, 0);
    hand->unavailable = NODES(1);
    g_assert_true(hand_start(hand));
    hand->unavailable = 0;
  }
  g_assert_cmpuint(greatest, <, 4 * 65536); /* Restarts must not skip too many inode numbers. */
  hand_free(hand);
}

/* Restarts the store, looks up a file by its inode number as an old file handle would, and
 * returns the status. */
static QfsStatus get_by_number(Hand *hand, guint64 number) {
  hand_kill(hand);
  g_assert_true(hand_start(hand));
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, NULL, NULL, NULL);
  request->number = number;
  hand_submit(hand, request);
  while (!hand_is_answered(request))
    hand_run(hand, 1000);
  const QfsStatus status = request->status;
  g_assert_true(status != QFS_OK || request->record->number == number);
  qfs_request_free(request);
  return status;
}

static void test_found_by_number(void) {
  /* A lookup by inode number must find a file after renames and links, and must not find a later
   * file with the same name. */
  Hand *hand = hand_new(5, 3);
  const guint64 directory = make_any(hand, "a");
  g_autofree char *moved = qfs_key_in(directory, "moved");
  g_assert_cmpint(hand_put(hand, "file", "value"), ==, QFS_OK);
  const guint64 file = hand_number_at(hand, "file");
  g_assert_cmpint(get_by_number(hand, file), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "file", moved), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, "a", "b"), ==, QFS_OK);
  g_assert_cmpint(get_by_number(hand, directory), ==, QFS_OK);
  g_assert_cmpint(get_by_number(hand, file), ==, QFS_OK);
  g_assert_cmpint(hand_link(hand, moved, "file"), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, moved), ==, QFS_OK);
  g_assert_cmpint(get_by_number(hand, file), ==, QFS_OK);
  g_assert_cmpint(hand_remove(hand, "file"), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "file", "another"), ==, QFS_OK);
  g_assert_cmpint(get_by_number(hand, file), ==, QFS_NOT_FOUND);
  hand_free(hand);
}

void directed_directories_add(void) {
  g_test_add_func("/directories/found-by-number", test_found_by_number);
  g_test_add_func("/directories/moved-below-itself", test_below_itself);
  g_test_add_func("/directories/moved-into-each-other", test_into_each_other);
  g_test_add_func("/directories/moved-into-one-that-moves", test_into_one_that_moves);
  g_test_add_func("/directories/full-ones-are-not-replaced", test_full_ones);
  g_test_add_func("/directories/deleted-stays-deleted", test_stays_deleted);
  g_test_add_func("/directories/moved-away-is-deleted-there", test_moved_away);
  g_test_add_func("/directories/replaced-is-deleted-there", test_replaced);
  g_test_add_func("/directories/moved-below-a-floor", test_moved_below_floor);
  g_test_add_func("/directories/number-of-one-that-is-not-there", test_place_stays);
  g_test_add_func("/directories/late-times", test_late_times);
  g_test_add_func("/directories/numbers-are-given-once", test_numbers_are_unique);
}
