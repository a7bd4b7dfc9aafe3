/* steady.c - scenarios in which the clients never pause. */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#include <sys/stat.h>

#define TIMEOUT_MS 5000 /* That of site_mount. */

#define ASSERT_OK(status) g_assert_cmpint(status, ==, QFS_OK)

G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRequest, qfs_request_free)

static guint count_keys(const Site *site, const char *table) {
  g_autoptr(GArray) rows = server_rows(site->live.server, table, G_MAXINT64);
  return rows->len;
}

static void rename_file(Site *site, Host *host, const char *from, const char *to) {
  g_autoptr(QfsRequest) request = qfs_request_new(QFS_REQUEST_RENAME, from, NULL, NULL);
  request->rename.key2 = g_strdup(to);
  ASSERT_OK(site_submit(site, host, request));
}

/* ---- Several hosts write one file ---- */

/* A client that replaces the file "shared" until its host ends. No write may fail before that. */
typedef struct {
  Host *host;
  gsize bytes;
  guint writes;
} Writer;

static void write_next(Sim *sim, gpointer data);

static void written(QfsRequest *request, gpointer data) {
  Writer *writer = data;
  if (!writer->host->product->is_closed && !writer->host->is_dead) {
    ASSERT_OK(request->status);
    writer->writes++;
    world_at(writer->host->world, 0, write_next, writer);
  }
  qfs_request_free(request);
}

static void write_next(Sim *sim, gpointer data) {
  Writer *writer = data;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, "shared", written, writer);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE;
  request->write.data = g_bytes_new_take(g_strnfill(writer->bytes, 'x'), writer->bytes);
  etcd_host_submit(writer->host->product, request);
}

static void start_writer(Site *site, Writer *writer, gsize bytes, guint upload_ms) {
  *writer = (Writer){site_mount(site, &site->live, MOUNT_LONG_LEASE), bytes, 0};
  writer->host->upload_us = upload_ms * MS;
  writer->host->config.timeout_ms = 1000; /* Less than two slow turns. */
  write_next(NULL, writer);
}

static void test_writers_take_turns(void) {
  Writer writers[MACHINES_MAX];
  g_autoptr(Site) site = site_new();
  for (guint i = 0; i < MACHINES_MAX; i++)
    start_writer(site, &writers[i], SITE_LARGE_BYTES, 500 + 100 * i);
  site_run(site, 60000);
  for (guint i = 0; i < MACHINES_MAX; i++)
    g_assert_cmpuint(writers[i].writes, >=, 5);
}

static void test_rename_gets_a_turn(void) {
  Writer writer;
  g_autoptr(Site) site = site_new();
  Host *slow = site_mount(site, &site->live, 0);
  start_writer(site, &writer, 1, 0);
  slow->latency_us = 50 * MS;
  site_run(site, 100);
  rename_file(site, slow, "shared", "rotated");
  rename_file(site, slow, "rotated", "shared");
}

/* Returns the outcome of a write whose uploads outlast its turns, and checks that it leaves no turn. */
static QfsStatus write_too_slowly(gint is_interrupted) {
  Writer fast;
  g_autoptr(Site) site = site_new();
  Host *slow = site_mount(site, &site->live, 0);
  start_writer(site, &fast, 1, 0);
  fast.host->product->turns.turn_us = 100 * MS;
  slow->upload_us = 500 * MS;
  g_autoptr(QfsRequest) request = qfs_request_new(QFS_REQUEST_WRITE, "shared", NULL, NULL);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE;
  request->write.data = g_bytes_new_take(g_strnfill(SITE_LARGE_BYTES, 'x'), SITE_LARGE_BYTES);
  request->is_interrupted = &is_interrupted;
  const QfsStatus status = site_submit(site, slow, request);
  site_run(site, 1000);
  g_assert_cmpuint(count_keys(site, ETCD_TURNS), ==, 0);
  return status;
}

static void test_starving_write_ends(void) {
  g_assert_cmpint(write_too_slowly(FALSE), ==, QFS_UNKNOWN);
}

static void test_abandoned_write_ends(void) {
  g_assert_cmpint(write_too_slowly(TRUE), ==, QFS_CANCELED);
}

static void test_dead_host_delays_once(void) {
  Writer fast, slow;
  g_autoptr(Site) site = site_new();
  start_writer(site, &fast, 1, 0);
  start_writer(site, &slow, SITE_LARGE_BYTES, 500);
  for (guint i = 0; count_keys(site, ETCD_TURNS) == 0; i++, site_run(site, 1))
    g_assert_cmpuint(i, <, TIMEOUT_MS);
  slow.host->is_dead = TRUE;
  site_unmount(site, slow.host);
  fast.writes = 0;
  site_run(site, TIMEOUT_MS - 500);
  g_assert_cmpuint(fast.writes, ==, 0);
  site_run(site, 1000);
  g_assert_cmpuint(fast.writes, >, 10);
  g_assert_cmpuint(count_keys(site, ETCD_TURNS), ==, 0);
}

/* ---- Background work ---- */

#define OLD_FILES 1000
#define LOCKS 3 /* In each step. A later lock displaces each from the trash, which leaves a loss. */
#define QUEUE_LENGTH 5
#define VISIT_S 3 /* The time between short mounts, which is less than SITE_GARBAGE_DELAY_S. */

static void configure(Site *site, Host *host, QfsSetting setting, guint64 value) {
  QfsSettings changes = {0};
  qfs_settings_set(&changes, setting, value);
  g_autoptr(QfsRequest) request = qfs_configure_request_new(&changes, NULL, NULL);
  ASSERT_OK(site_submit(site, host, request));
}

static void append_line(Site *site, Host *host) {
  g_autoptr(QfsRequest) request = qfs_request_new(QFS_REQUEST_WRITE, "log", NULL, NULL);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_APPEND;
  request->write.data = g_bytes_new_static("\n", 1);
  ASSERT_OK(site_submit(site, host, request));
}

/* Takes one step of each client: two heartbeats, a queue, a log and a lock directory. That adds six
 * rows to the trash. */
static void work(Site *site, Host *host, guint step) {
  g_autofree char *job = g_strdup_printf("job-%u", step),
                  *done = g_strdup_printf("job-%u", step - QUEUE_LENGTH);
  ASSERT_OK(site_put(site, host, "beat", 1 + step % 7));
  ASSERT_OK(site_put(site, host, "new", 1));
  rename_file(site, host, "new", "renamed-beat");
  ASSERT_OK(site_put(site, host, "new", 1));
  rename_file(site, host, "new", job);
  if (step >= QUEUE_LENGTH)
    ASSERT_OK(site_remove(site, host, done));
  append_line(site, host);
  for (guint i = 0; i < LOCKS; i++) {
    g_autoptr(QfsRequest) lock = qfs_request_new(QFS_REQUEST_CREATE, "lock", NULL, NULL);
    lock->create.kind = QFS_KIND_DIRECTORY;
    lock->create.file.attr.mode = S_IFDIR | 0755;
    ASSERT_OK(site_submit(site, host, lock));
    ASSERT_OK(site_remove(site, host, "lock"));
  }
}

/* Takes the steps from `first` to before `end`, about one a second, some of them on short mounts. */
static void work_with_visitors(Site *site, Host *host, guint first, guint end) {
  for (guint step = first; step < end; step++, site_run(site, 1000)) {
    Host *worker = step % VISIT_S == 0 ? site_mount(site, &site->live, 0) : host;
    work(site, worker, step);
    if (worker != host)
      site_unmount(site, worker);
  }
}

/* Mounts a host that has a free clock ID below its own. */
static Host *mount_successor(Site *site, guint history_s) {
  Host *first = site_mount(site, &site->live, 0),
       *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  site_unmount(site, first);
  configure(site, host, QFS_SETTING_HISTORY, history_s);
  return host;
}

static void fill_trash(Site *site, Host *host) {
  for (guint i = 0; i < OLD_FILES; i++) {
    g_autofree char *key = g_strdup_printf("old-%u", i);
    ASSERT_OK(site_put(site, host, key, 1));
    ASSERT_OK(site_remove(site, host, key));
  }
  etcd_trash_measure(&host->product->trash);
  site_run(site, 10000);
  site->live.trash_rows_read = 0;
}

static void test_jobs_end_while_hosts_come_and_go(void) {
  const guint retention_s = 20;
  g_autoptr(Site) site = site_new();
  Host *host = mount_successor(site, retention_s);
  configure(site, host, QFS_SETTING_TOMBSTONE_GRACE, retention_s);
  configure(site, host, QFS_SETTING_COMPACT, retention_s);
  for (guint step = 0; step < 180; step += 60) {
    ASSERT_OK(site_put(site, host, "large", SITE_LARGE_BYTES));
    ASSERT_OK(site_remove(site, host, "large"));
    const gint64 revision = site->live.server->revision;
    work_with_visitors(site, host, step, step + 60);
    g_autofree char *objects = site_objects(site, FALSE);
    g_assert_cmpstr(objects, ==, "");
    g_assert_cmpint(site->live.server->compacted, >=, revision);
    g_assert_cmpuint(count_keys(site, ETCD_TRASH), <, (3 + LOCKS) * retention_s);
    g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), <, 2 * retention_s);
    g_assert_cmpuint(count_keys(site, ETCD_GARBAGE), <, retention_s);
  }
}

static void test_sweeps_follow_change(void) {
  const guint steps = 120, added_rows = 6 * steps;
  g_autoptr(Site) site = site_new();
  Host *host = mount_successor(site, 86400);
  fill_trash(site, host);
  for (guint i = 0; i < OLD_FILES / 4; i++, site_run(site, 100))
    append_line(site, host);
  g_assert_cmpuint(site->live.trash_rows_read, ==, 0);
  work_with_visitors(site, host, 0, steps);
  /* An eighth of new rows causes up to three sweeps. */
  g_assert_cmpuint(site->live.trash_rows_read, <=, 3 * 9 * added_rows);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), <, (OLD_FILES + (1 + LOCKS) * steps) * 5 / 4);
}

static void test_small_change_is_swept_within_an_hour(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_successor(site, 86400);
  fill_trash(site, host);
  for (gsize size = 1; size <= 10; size++, site_run(site, 2000))
    ASSERT_OK(site_put(site, host, "beat", size));
  g_assert_cmpuint(site->live.trash_rows_read, ==, 0);
  site_run(site, 3600 * 1000);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, OLD_FILES + QFS_TRASH_PER_NAME);
}

static void test_held_objects_are_not_reread(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_successor(site, 86400);
  ASSERT_OK(site_put(site, host, "held", SITE_LARGE_BYTES));
  ASSERT_OK(site_remove(site, host, "held"));
  ASSERT_OK(site_put(site, host, "large", SITE_LARGE_BYTES));
  site_run(site, SITE_COLLECTED_MS);
  site->live.trash_rows_read = 0;
  for (guint i = 0; i < 20; i++, site_run(site, 1000))
    append_line(site, host);
  g_assert_cmpuint(site->live.trash_rows_read, ==, 0);

  /* An abandoned upload is garbage that causes no sweep. */
  g_autoptr(QfsRequest) upload = qfs_request_new(QFS_REQUEST_WRITE, "upload", NULL, NULL);
  upload->flags.write = QFS_WRITE_STAGE;
  upload->write.data = g_bytes_new_take(g_strnfill(SITE_LARGE_BYTES, 'x'), SITE_LARGE_BYTES);
  ASSERT_OK(site_submit(site, host, upload));
  g_assert_cmpuint(count_keys(site, ETCD_OBJECTS), ==, 3);
  etcd_host_discard(host->product, upload->write.object);
  site_run(site, 3 * SITE_GARBAGE_DELAY_S * 1000);
  g_assert_cmpuint(count_keys(site, ETCD_OBJECTS), ==, 2);
  configure(site, host, QFS_SETTING_HISTORY, 1);
  site_run(site, 3 * SITE_GARBAGE_DELAY_S * 1000);
  g_assert_cmpuint(count_keys(site, ETCD_OBJECTS), ==, 1);
}

/* Each new host takes a higher clock ID, until the clock IDs of the writable hosts are used up. */
static void test_rolling_restarts_leave_a_collector(void) {
  g_autoptr(Site) site = site_new();
  Host *top = site_mount(site, &site->live, MOUNT_READ_ONLY);
  site_mount(site, &site->live, MOUNT_READ_ONLY);
  site_unmount(site, top);
  Host *host = site_mount(site, &site->live, 0);
  for (guint i = 0; i <= 1u << QFS_CLOCK_ID_BITS; i++) {
    g_assert_true(etcd_collector_is_responsible(&host->product->collector));
    Host *next = site_mount(site, &site->live, 0);
    site_unmount(site, host);
    host = next;
  }
}

void steady_add(void) {
  harness_add("/etcd/steady/starving-write-ends", test_starving_write_ends);
  harness_add("/etcd/steady/abandoned-write-ends", test_abandoned_write_ends);
  harness_add("/etcd/steady/jobs-end-while-hosts-come-and-go",
              test_jobs_end_while_hosts_come_and_go);
  harness_add("/etcd/steady/held-objects-are-not-reread", test_held_objects_are_not_reread);
  harness_add("/etcd/steady/sweeps-follow-change", test_sweeps_follow_change);
  harness_add("/etcd/steady/small-change-is-swept-within-an-hour",
              test_small_change_is_swept_within_an_hour);
  harness_add("/etcd/steady/rolling-restarts-leave-a-collector",
              test_rolling_restarts_leave_a_collector);
  harness_add("/etcd/steady/writers-take-turns", test_writers_take_turns);
  harness_add("/etcd/steady/rename-gets-a-turn", test_rename_gets_a_turn);
  harness_add("/etcd/steady/dead-host-delays-once", test_dead_host_delays_once);
}
