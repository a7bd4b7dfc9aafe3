/* Tests that a replica returns unused space to the file system: in bounded steps, on a full disk,
 * and across failures. Space that writes are about to reuse must stay. */
#include "fault_vfs.h"
#include "replica_fixture.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define MIB ((guint64)1 << 20)
#define PLENTY (1024 * MIB)
/* The most that the files of a nearly empty replica may occupy. */
#define KEPT_MAX (11 * MIB)

/* The free bytes that the replacement for statvfs reports. */
static guint64 disk_free = PLENTY - 1;
int statvfs(const char *path, struct statvfs *out) {
  const int fd = open(path, O_RDONLY | O_CLOEXEC);
  const int result = fd >= 0 ? fstatvfs(fd, out) : -1;
  if (fd >= 0)
    close(fd);
  if (result == 0)
    out->f_bavail = disk_free / out->f_frsize;
  return result;
}

/* The time advances only when a test changes it. */
static gint64 now_us = G_USEC_PER_SEC;
gint64 g_get_monotonic_time(void) {
  return now_us;
}

static void set_up(Fixture *fixture, gconstpointer data) {
  fault_vfs_reset();
  disk_free = PLENTY - 1; /* Below 1 GiB, a replica checks the disk at every opportunity. */
  fixture_set_up(fixture, data);
}

static guint64 size_of(const Fixture *fixture, const char *name) {
  g_autofree char *path = g_build_filename(fixture->dir, name, NULL);
  GStatBuf st;
  return g_stat(path, &st) == 0 ? (guint64)st.st_size : 0;
}

static guint64 version;

/* Stores the keys from `first` to before `end` in one transaction. */
static void put_keys(QfsReplica *replica, guint first, guint end, gsize bytes, gsize xattr_bytes) {
  g_autofree char *text = g_strnfill(bytes, 'v');
  begin(replica);
  for (guint i = first; i < end; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    version++;
    g_autoptr(QfsRecord) record = value_of(key, version, version, text);
    g_bytes_unref(record->xattrs);
    record->xattrs = g_bytes_new_take(g_malloc0(xattr_bytes), xattr_bytes);
    apply(replica, record, FALSE);
  }
  commit(replica);
}

static void remove_keys(QfsReplica *replica, guint first, guint end) {
  begin(replica);
  for (guint i = first; i < end; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    g_assert_true(replica->ops->record_remove(replica, key, NULL));
  }
  commit(replica);
}

static void assert_keys(Fixture *fixture, guint first, guint end, gsize bytes) {
  g_autofree char *text = g_strnfill(bytes, 'v');
  for (guint i = first; i < end; i++) {
    g_autofree char *key = g_strdup_printf("k%u", i);
    assert_text(fixture->replica, key, text);
  }
  g_assert_cmpuint(stats_of(fixture->replica).records, ==, end - first);
  g_autofree char *verdict = raw_text(fixture, "PRAGMA integrity_check");
  g_assert_cmpstr(verdict, ==, "ok");
}

/* Does background work until none is left, and lets time pass whenever the replica asks for it. */
static void settle(QfsReplica *replica) {
  gint64 wait_us;
  for (guint steps = 0; (wait_us = idle_step(replica)) != QFS_WAIT_FOREVER; steps++) {
    g_assert_cmpuint(steps, <, 10000);
    now_us += wait_us;
  }
}

/* The remaining rows are at the end of the file, so their pages have to be moved. */
static void removed_rows_are_returned_in_steps(Fixture *fixture, gconstpointer data) {
  put_keys(fixture->replica, 0, 2000, 15000, 0);
  remove_keys(fixture->replica, 0, 1900);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  const guint64 before = stats_of(fixture->replica).reusable;
  now_us += idle_step(fixture->replica);
  g_assert_cmpint(idle_step(fixture->replica), ==, 0);
  g_assert_cmpuint(before - stats_of(fixture->replica).reusable, <=, 2 * MIB);
  settle(fixture->replica);
  g_assert_cmpuint(stats_of(fixture->replica).bytes, <, KEPT_MAX + 2 * MIB);
  assert_keys(fixture, 1900, 2000, 15000);
}

/* Each row fills a page, first with its value and then with its attributes. */
static void shortened_rows_are_returned(Fixture *fixture, gconstpointer data) {
  for (gsize xattr_bytes = 0; xattr_bytes <= 3000; xattr_bytes += 3000) {
    put_keys(fixture->replica, 0, 4000, 3001 - xattr_bytes, xattr_bytes);
    settle(fixture->replica);
    put_keys(fixture->replica, 0, 4000, 1, 0);
    settle(fixture->replica);
    g_assert_cmpuint(stats_of(fixture->replica).bytes, <, KEPT_MAX);
    assert_keys(fixture, 0, 4000, 1);
  }
}

static void long_logs_are_returned(Fixture *fixture, gconstpointer data) {
  put_keys(fixture->replica, 0, 1000, 15000, 0);
  put_text(fixture->replica, "buffered", 1, 1, "value");
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), >, 14 * MIB);
  g_assert_cmpuint(size_of(fixture, "replica.db-redo"), >, 0);
  settle(fixture->replica);
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), <, MIB / 4); /* Its reserve remains. */
  g_assert_cmpuint(size_of(fixture, "replica.db-redo"), ==, 0);
  put_text(fixture->replica, "later", 1, 1, "value");
  Fixture left = fixture_after_death(fixture);
  fixture_open(&left);
  assert_text(left.replica, "buffered", "value");
  assert_text(left.replica, "later", "value");
  end_left(&left);
}

/* Rows arrive steadily and are removed in bursts, as the history of overwritten files is. The file
 * keeps its size, until the writes slow down to a trickle. */
static void space_in_demand_is_kept(Fixture *fixture, gconstpointer data) {
  guint64 size = 0;
  for (guint round = 0; round < 3; round++) {
    for (guint second = 0; second < 30; second++) {
      put_keys(fixture->replica, 30 * second, 30 * (second + 1), 15000, 0);
      flush_to_tables(fixture->replica);
      g_assert_cmpint(idle_step(fixture->replica), >, 0);
      /* Each checkpoint gives up the small reserve at the end of the file. */
      g_assert_cmpuint(size_of(fixture, "replica.db") + MIB / 2, >=, size);
      size = MAX(size, size_of(fixture, "replica.db"));
      now_us += G_USEC_PER_SEC;
    }
    remove_keys(fixture->replica, 0, 900);
    g_assert_cmpint(idle_step(fixture->replica), >, 0);
  }
  for (guint second = 0; second < 10; second++) {
    put_keys(fixture->replica, second, second + 1, 15000, 0);
    flush_to_tables(fixture->replica);
    while (idle_step(fixture->replica) == 0) {
    }
    now_us += G_USEC_PER_SEC;
  }
  g_assert_cmpuint(size_of(fixture, "replica.db"), <, size / 2);
}

/* Another program takes every byte that the replica returns. */
static void space_is_returned_on_a_full_disk(Fixture *fixture, gconstpointer data) {
  put_keys(fixture->replica, 0, 400, 15000, 0);
  remove_keys(fixture->replica, 0, 350);
  disk_free = 0;
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  do
    fault.space = 0;
  while (idle_step(fixture->replica) == 0);
  g_assert_cmpuint(size_of(fixture, "replica.db") + size_of(fixture, "replica.db-wal"), <, 6 * MIB);
  fault_vfs_reset();
  assert_keys(fixture, 350, 400, 15000);
}

/* A reader with an open transaction prevents checkpoints. The replica must neither spin nor fill
 * the disk with its WAL, and must continue afterwards. */
static void long_read_only_delays_the_return(Fixture *fixture, gconstpointer data) {
  g_autofree char *path = g_build_filename(fixture->dir, "replica.db", NULL);
  sqlite3 *db = NULL;
  put_keys(fixture->replica, 0, 2400, 15000, 0);
  remove_keys(fixture->replica, 0, 1200);
  g_assert_true(fixture->replica->ops->checkpoint(fixture->replica, TRUE, NULL));
  const guint64 size = size_of(fixture, "replica.db");
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  sqlite3_exec(db, "BEGIN; SELECT count(*) FROM sqlite_schema", NULL, NULL, NULL);
  for (guint waits = 0, steps = 0; waits < 4; steps++) {
    const gint64 wait_us = idle_step(fixture->replica);
    g_assert_cmpuint(steps, <, 100);
    g_assert_cmpint(wait_us, !=, QFS_WAIT_FOREVER);
    waits += wait_us > 0;
    now_us += wait_us;
  }
  g_assert_cmpuint(size_of(fixture, "replica.db-wal"), <, 10 * MIB);
  g_assert_cmpint(sqlite3_close(db), ==, SQLITE_OK);
  settle(fixture->replica);
  g_assert_cmpuint(stats_of(fixture->replica).bytes, <, size / 2 + KEPT_MAX);
}

/* Does background work on a disk without free space until it ends or fails. Returns FALSE if it
 * failed. */
static gboolean shrink_until_failure(QfsReplica *replica) {
  gint64 wait_us = 0;
  while (wait_us == 0)
    if (!replica->ops->checkpoint(replica, FALSE, NULL) ||
        !replica->ops->shrink(replica, &wait_us, NULL))
      return FALSE;
  return TRUE;
}

/* The disk fails at each write, truncation and sync in turn. No row may be lost, whether the
 * unsynced data survives or not. */
static void interrupted_return_loses_nothing(Fixture *fixture, gconstpointer data) {
  put_keys(fixture->replica, 0, 142, 15000, 0);
  remove_keys(fixture->replica, 0, 139);
  fixture_close(fixture);
  disk_free = 0;
  gboolean is_complete = FALSE;
  int step = 0;
  for (; !is_complete; step++) {
    Fixture running = fixture_after_death(fixture), synced = fixture_after_death(fixture);
    fixture_open(&running);
    fault.image_dir = synced.dir;
    fault.countdown = step;
    is_complete = shrink_until_failure(running.replica);
    Fixture killed = fixture_after_death(&running);
    fault_vfs_reset();
    Fixture *const survivors[] = {&killed, &synced};
    for (guint i = 0; i < G_N_ELEMENTS(survivors); i++) {
      fixture_open(survivors[i]);
      assert_keys(survivors[i], 139, 142, 15000);
      end_left(survivors[i]);
    }
    end_left(&running);
  }
  g_assert_cmpint(step, >, 20);
  g_test_message("%d steps", step);
}

#define ADD_TEST(path, function)                                                                   \
  g_test_add(path, Fixture, NULL, set_up, function, fixture_tear_down)

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  fault_vfs_install();
  ADD_TEST("/shrink/removed-rows-are-returned-in-steps", removed_rows_are_returned_in_steps);
  ADD_TEST("/shrink/shortened-rows-are-returned", shortened_rows_are_returned);
  ADD_TEST("/shrink/long-logs-are-returned", long_logs_are_returned);
  ADD_TEST("/shrink/space-in-demand-is-kept", space_in_demand_is_kept);
  ADD_TEST("/shrink/space-is-returned-on-a-full-disk", space_is_returned_on_a_full_disk);
  ADD_TEST("/shrink/long-read-only-delays-the-return", long_read_only_delays_the_return);
  ADD_TEST("/shrink/interrupted-return-loses-nothing", interrupted_return_loses_nothing);
  return g_test_run();
}
