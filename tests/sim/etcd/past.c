/* past.c - scenarios that read earlier revisions of the store. */
#include "operator.h"

#include "cluster/etcd/protocol/codec.h"
#include "tests/sim/scenarios/harness.h"

#define ASSERT_OK(status) g_assert_cmpint(status, ==, QFS_OK)
#define WRITES 12
#define PAUSE_MS 300

G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRequest, qfs_request_free)

static gint64 store_ms(Host *host) {
  return etcd_host_now_ns(host->product) / 1000000;
}

static QfsStatus find(Site *site, Host *host, gint64 time_ms, gint64 *out_revision) {
  g_autoptr(QfsRequest) request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, NULL, NULL);
  request->snapshots.action = QFS_SNAPSHOTS_FIND;
  request->snapshots.time_ms = time_ms;
  site_submit(site, host, request);
  *out_revision = (gint64)request->snapshots.id;
  return request->status;
}

/* Returns the size of "file" at `revision`, or the negated status of a request that fails. */
static gint64 read_size(Site *site, Host *host, gint64 revision) {
  g_autoptr(QfsRequest) get = qfs_request_new(QFS_REQUEST_GET, "file", NULL, NULL),
                        read = qfs_request_new(QFS_REQUEST_READ, NULL, NULL, NULL);
  get->snapshot = read->snapshot = (guint64)revision;
  if (site_submit(site, host, get) != QFS_OK)
    return -(gint64)get->status;
  read->read.version = qfs_record_ref(get->record);
  read->read.length = G_MAXUINT32;
  return site_submit(site, host, read) == QFS_OK ? (gint64)g_bytes_get_size(read->read.data)
                                                 : -(gint64)read->status;
}

static gint64 size_at_time(Site *site, Host *host, gint64 time_ms) {
  gint64 revision;
  const QfsStatus status = find(site, host, time_ms, &revision);
  return status == QFS_OK ? read_size(site, host, revision) : -(gint64)status;
}

/* Returns the number of names in the root at `revision`, or the negated status. */
static gint64 count_names(Site *site, Host *host, gint64 revision) {
  g_autoptr(QfsRequest) list = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  list->snapshot = (guint64)revision;
  list->list.limit = 10;
  return site_submit(site, host, list) == QFS_OK ? (gint64)list->list.entries->len
                                                 : -(gint64)list->status;
}

/* An explicit timestamp does not advance the clock that issues the others. */
static void put_with_timestamp(Site *site, Host *host, gsize size) {
  g_autoptr(QfsRequest) request = qfs_request_new(QFS_REQUEST_WRITE, "file", NULL, NULL);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE;
  request->write.data = g_bytes_new_take(g_strnfill(size, 'x'), size);
  request->write.timestamp = size;
  ASSERT_OK(site_submit(site, host, request));
}

static void test_time_follows_the_clock_of_the_store(void) {
  g_autoptr(Site) site = site_new();
  site_run(site, PAUSE_MS);
  Host *hosts[] = {site_mount(site, &site->live, 0), site_begin_mount(&site->live, 0, 60000),
                   site_begin_mount(&site->live, 0, -60000)};
  site_run(site, PAUSE_MS);
  gint64 times_ms[WRITES];
  for (guint i = 0; i < WRITES; i++) {
    put_with_timestamp(site, hosts[i % 3], i + 1);
    site_run(site, PAUSE_MS);
    times_ms[i] = store_ms(hosts[0]) - PAUSE_MS / 2;
  }
  for (guint i = 0; i < 3 * WRITES; i++)
    g_assert_cmpint(size_at_time(site, hosts[i / WRITES], times_ms[i % WRITES]), ==,
                    i % WRITES + 1);
  gint64 revision;
  g_assert_cmpint(find(site, hosts[0], times_ms[0] - 10000, &revision), ==, QFS_NOT_FOUND);

  ASSERT_OK(find(site, hosts[0], times_ms[WRITES / 2], &revision));
  server_compact(site->live.server, revision);
  for (guint i = 0; i < WRITES; i++)
    g_assert_cmpint(size_at_time(site, hosts[1], times_ms[i]), ==,
                    i < WRITES / 2 ? -QFS_STALE : (gint64)i + 1);
}

/* Four mounts follow each other. The second has a fast clock, and writes most of the revisions. */
static void test_clock_is_restarted(void) {
  g_autoptr(Site) site = site_new();
  gint64 times_ms[4];
  Host *host = NULL;
  for (guint i = 0; i < G_N_ELEMENTS(times_ms); i++) {
    if (host != NULL)
      site_unmount(site, host);
    site_run(site, 5000); /* The session ends with its lease. */
    host = site_begin_mount(&site->live, 0, i == 1 ? 20000 : 0);
    site_run(site, PAUSE_MS);
    if (i == 2)
      g_assert_cmpint(size_at_time(site, host, store_ms(host) - 1), ==, 2);
    for (guint j = 0; j < (i == 1 ? 100 : 1); j++)
      ASSERT_OK(site_put(site, host, "file", i + 1));
    site_run(site, i == 2 ? 30000 : PAUSE_MS);
    times_ms[i] = store_ms(host) - (i == 2 ? 25000 : PAUSE_MS / 2);
  }
  /* The clock has passed the times of the fast host, so they no longer look wrong. */
  g_assert_cmpint(size_at_time(site, host, times_ms[3]), ==, 4);
  g_assert_cmpint(size_at_time(site, host, times_ms[2]), ==, 3);
  g_assert_cmpint(size_at_time(site, host, times_ms[0] + PAUSE_MS), ==, -QFS_NOT_FOUND);
}

/* Hosts up to version 0.10 end the head after its witness. */
static void test_head_without_a_time(void) {
  g_autoptr(GBytes) note = qfs_bytes_none();
  GByteArray *out = g_byte_array_new();
  etcd_write_number(out, 1);
  etcd_write_number(out, 2);
  etcd_write_number(out, G_GUINT64_CONSTANT(1234) << QFS_CLOCK_MS_SHIFT);
  etcd_write_bytes(out, note);
  etcd_write_number(out, 5);
  g_autoptr(GBytes) old = etcd_seal(out);
  EtcdHead head = etcd_head_decode(old);
  g_assert_cmpint(head.time_ms, ==, 1234);
  g_assert_cmpuint(head.witness, ==, 5);
  g_autoptr(GBytes) new = etcd_head_encode(&head);
  const gsize fields = g_bytes_get_size(old) - sizeof(guint64);
  g_assert_cmpmem(g_bytes_get_data(new, NULL), fields, g_bytes_get_data(old, NULL), fields);
  g_bytes_unref(head.note);
}

static void test_revision_is_exact_or_stale(void) {
  for (MountFlags flags = 0; flags <= MOUNT_NO_BUCKET; flags += MOUNT_NO_BUCKET) {
    g_autoptr(Site) site = site_new();
    Host *writer = site_mount(site, &site->live, flags);
    gint64 large, small, removed;
    ASSERT_OK(site_put(site, writer, "file", SITE_LARGE_BYTES));
    ASSERT_OK(find(site, writer, G_MAXINT64, &large));
    ASSERT_OK(site_put(site, writer, "file", 1000));
    ASSERT_OK(find(site, writer, G_MAXINT64, &small));
    ASSERT_OK(site_remove(site, writer, "file"));
    ASSERT_OK(find(site, writer, G_MAXINT64, &removed));

    Host *reader = site_mount(site, &site->live, flags);
    g_assert_cmpint(read_size(site, reader, large), ==, SITE_LARGE_BYTES);
    g_assert_cmpint(read_size(site, reader, small), ==, 1000);
    g_assert_cmpint(read_size(site, reader, removed), ==, -QFS_NOT_FOUND);
    g_assert_cmpint(read_size(site, reader, removed + 1000), ==, -QFS_INVALID);
    g_assert_cmpint(count_names(site, reader, small), ==, 1);
    g_assert_cmpint(site_get(site, reader, "file"), ==, QFS_NOT_FOUND);

    site_run(site, SITE_COLLECTED_MS);
    reader = site_mount(site, &site->live, flags);
    g_assert_cmpint(read_size(site, reader, large), ==, -QFS_STALE);
    g_assert_cmpint(read_size(site, reader, small), ==, 1000);
    server_compact(site->live.server, removed);
    g_assert_cmpint(read_size(site, reader, small), ==, -QFS_STALE);
    g_assert_cmpint(count_names(site, reader, small), ==, -QFS_STALE);
    g_assert_cmpint(count_names(site, reader, removed), ==, 0);
  }
}

void past_add(void) {
  harness_add("/etcd/past/time-follows-the-clock-of-the-store",
              test_time_follows_the_clock_of_the_store);
  harness_add("/etcd/past/clock-is-restarted", test_clock_is_restarted);
  harness_add("/etcd/past/head-without-a-time", test_head_without_a_time);
  harness_add("/etcd/past/revision-is-exact-or-stale", test_revision_is_exact_or_stale);
}
