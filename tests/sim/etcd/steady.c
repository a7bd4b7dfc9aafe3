/* steady.c - scenarios in which the clients never pause. */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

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
  request->flags = QFS_WRITE_CREATE | QFS_WRITE_REPLACE;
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

void steady_add(void) {
  harness_add("/etcd/steady/writers-take-turns", test_writers_take_turns);
  harness_add("/etcd/steady/rename-gets-a-turn", test_rename_gets_a_turn);
  harness_add("/etcd/steady/dead-host-delays-once", test_dead_host_delays_once);
}
