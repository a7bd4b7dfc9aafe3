/* read_only_users.c - scenarios for hosts that etcd allows only to read. network.c checks that such a
 * host never writes. */
#include "operator.h"

#include "cluster/etcd/protocol/format.h"
#include "tests/sim/scenarios/harness.h"

#include <string.h>

#define SLEEP_MS 20000
#define HOUR_MS G_GINT64_CONSTANT(3600000)

#define ASSERT_STATUS(actual, expected) g_assert_cmpint(actual, ==, expected)

static void test_locks_are_refused(void) {
  g_autoptr(Site) site = site_new();
  Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY_USER);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LOCK, NULL, NULL, NULL);
  request->lock.number = 7;
  request->lock.wanted = (QfsLock){QFS_LOCK_SHARED, .owner = 1};
  ASSERT_STATUS(site_submit(site, reader, request), QFS_NO_LOCKS);
  qfs_request_free(request);
}

/* The last commit is outside the directory of the read permit, so its holder has not acknowledged it. */
static void test_mounts_beside_read_permits(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  ASSERT_STATUS(site_put(site, writer, "key", 1), QFS_OK);
  Host *holder = site_mount(site, &site->live, MOUNT_READ_PERMITS);
  for (guint i = 0; i < 10; i++)
    ASSERT_STATUS(site_get(site, holder, "key"), QFS_OK);
  site_mount(site, &site->live, 0);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY_USER);
  const gint64 asked_us = site->live.now_us;
  ASSERT_STATUS(site_get(site, reader, "key"), QFS_OK);
  g_assert_cmpint(site->live.now_us - asked_us, <, 1000 * MS);
}

static void test_idle_copy_stays_current(void) {
  g_autoptr(Site) site = site_new();
  ASSERT_STATUS(site_put(site, site_mount(site, &site->live, 0), "key", 1), QFS_OK);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY_USER | MOUNT_STALE_READS);
  site_run(site, 2 * SITE_STALE_MS);
  reader->cut_until_us = G_MAXINT64;
  ASSERT_STATUS(site_get(site, reader, "key"), QFS_OK);
}

static void convert(Site *site) {
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  char *later = g_strdup_printf("quorumfs %u%s", ETCD_FORMAT + 1, strrchr(SERVER_FORMAT, ' '));
  etcd_put(txn->then, ETCD_FORMAT_KEY, g_bytes_new_take(later, strlen(later)));
  etcd_put(txn->then, ETCD_OWNER, qfs_bytes_none());
  g_ptr_array_unref(server_txn(site->live.server, txn).ranges);
  network_spread(&site->live);
}

/* The long lease keeps the periodic check out of the way. */
static void test_conversion_is_noticed(void) {
  for (guint has_gap = 0; has_gap <= 1; has_gap++) {
    g_autoptr(Site) site = site_new();
    Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY_USER | MOUNT_LONG_LEASE);
    Host *writer = site_mount(site, &site->live, 0);
    reader->asleep_until_us = site->live.now_us + 1000 * MS;
    convert(site);
    ASSERT_STATUS(site_put(site, writer, "key", 1), QFS_OK);
    if (has_gap)
      site->live.server->compacted = site->live.server->revision;
    site_run(site, 1000);
    ASSERT_STATUS(site_get(site, reader, "key"), QFS_NO_QUORUM);
    g_assert_true(reader->product->io.is_outdated);
  }
}

static void test_restore_is_noticed(void) {
  for (guint bump = 0; bump <= 1000; bump += 1000) {
    g_autoptr(Site) site = site_new();
    Host *writer = site_mount(site, &site->live, MOUNT_NO_BUCKET);
    Host *reader = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_READ_ONLY_USER);
    Server *snapshot = server_restore(site->live.server, bump);
    ASSERT_STATUS(site_put(site, writer, "later", 1), QFS_OK);
    ASSERT_STATUS(site_get(site, reader, "later"), QFS_OK);
    site_unmount(site, writer);
    site_restore(site, snapshot);
    site_run(site, SLEEP_MS);
    g_assert_nonnull(reader->product->io.loss);
    ASSERT_STATUS(site_get(site, reader, "later"), QFS_NO_QUORUM);
  }
}

static gint64 lead_ms(const Host *host) {
  return (etcd_host_now_ns(host->product) / 1000 - host->world->now_us) / MS;
}

static Site *site_at_noon(void) {
  Site *site = site_new();
  site->live.now_us = 12 * HOUR_MS * MS;
  return site;
}

static Host *mount_skewed(Site *site, MountFlags flags, gint64 skew_ms) {
  Host *host = site_begin_mount(&site->live, flags, skew_ms);
  for (guint i = 0; !etcd_host_is_ready(host->product); i++, site_run(site, 1))
    g_assert_cmpuint(i, <, 40000);
  return host;
}

/* The reader starts with its own clock if that is plausible, and otherwise never runs ahead of the
 * writer. It catches up with the next sample, and outlasts the writer. */
static void test_clock_follows_the_writer(void) {
  const struct {
    gint64 skew_ms, first_lead_ms;
  } cases[] = {{-HOUR_MS, -10000}, {0, 0}, {5000, 5000}, {HOUR_MS, 0}};
  for (guint i = 0; i < G_N_ELEMENTS(cases); i++) {
    g_autoptr(Site) site = site_at_noon();
    Host *writer = site_mount(site, &site->live, 0);
    site_run(site, 10000);
    Host *reader = mount_skewed(site, MOUNT_READ_ONLY_USER, cases[i].skew_ms);
    g_assert_cmpint(lead_ms(reader), <=, cases[i].first_lead_ms);
    g_assert_cmpint(lead_ms(reader), >, cases[i].first_lead_ms - 1000);
    site_run(site, 30000);
    site_unmount(site, writer);
    g_assert_cmpint(ABS(lead_ms(reader)), <, 20);
  }
}

/* etcd revives the lease of a writer that has died with it, however long ago that was. */
static void test_clock_ignores_a_dead_writer(void) {
  const gint64 outages_ms[] = {20000, 8 * HOUR_MS};
  for (guint i = 0; i < G_N_ELEMENTS(outages_ms); i++) {
    g_autoptr(Site) site = site_at_noon();
    Host *writer = mount_skewed(site, 0, -outages_ms[i]);
    writer->is_dead = TRUE;
    site_unmount(site, writer);
    network_restart_etcd(&site->live);
    Host *reader = mount_skewed(site, MOUNT_READ_ONLY_USER, 0);
    g_assert_cmpint(ABS(lead_ms(reader)), <, 20);
    site_run(site, 10000);
    g_assert_cmpint(ABS(lead_ms(reader)), <, 20);
  }
}

static void test_clock_follows_a_younger_writer(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *oldest = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  site_mount(site, &site->live, 0);
  oldest->is_dead = TRUE;
  site_unmount(site, oldest);
  Host *reader = mount_skewed(site, MOUNT_READ_ONLY_USER | MOUNT_LONG_LEASE, 300000);
  site_run(site, 31000);
  g_assert_cmpint(ABS(lead_ms(reader)), <, 20);
}

static void test_wall_clock_counts_until_a_report(void) {
  g_autoptr(Site) site = site_at_noon();
  site_unmount(site, site_mount(site, &site->live, 0));
  Host *reader = mount_skewed(site, MOUNT_READ_ONLY_USER, HOUR_MS);
  reader->skew_ms = 0;
  site_run(site, 1000);
  g_assert_cmpint(ABS(lead_ms(reader)), <, 20);

  site_mount(site, &site->live, 0);
  site_run(site, 1000);
  reader->skew_ms = HOUR_MS;
  site_run(site, 1000);
  g_assert_cmpint(ABS(lead_ms(reader)), <, 20);
}

/* The writer reports the time and leaves while the reader is cut off. */
static void test_clock_ignores_a_backlog(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *writer = site_mount(site, &site->live, 0);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY_USER);
  reader->cut_until_us = site->live.now_us + 100000 * MS;
  site_run(site, 40000);
  site_unmount(site, writer);
  site_run(site, 90000);
  ASSERT_STATUS(site_get(site, reader, "key"), QFS_NOT_FOUND);
  g_assert_cmpint(ABS(lead_ms(reader)), <, 20);
}

static void test_changes_are_refused_at_once(void) {
  g_autoptr(Site) site = site_new();
  ASSERT_STATUS(site_put(site, site_mount(site, &site->live, 0), "key", 1), QFS_OK);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY_USER);
  const gint64 asked_us = site->live.now_us;
  ASSERT_STATUS(site_put(site, reader, "key", 2), QFS_DENIED);
  ASSERT_STATUS(site_remove(site, reader, "key"), QFS_DENIED);
  g_assert_cmpint(site->live.now_us - asked_us, <, 100 * MS);
}

void read_only_users_add(void) {
  harness_add("/etcd/read-only-users/locks-are-refused", test_locks_are_refused);
  harness_add("/etcd/read-only-users/mounts-beside-read-permits", test_mounts_beside_read_permits);
  harness_add("/etcd/read-only-users/idle-copy-stays-current", test_idle_copy_stays_current);
  harness_add("/etcd/read-only-users/conversion-is-noticed", test_conversion_is_noticed);
  harness_add("/etcd/read-only-users/restore-is-noticed", test_restore_is_noticed);
  harness_add("/etcd/read-only-users/clock-follows-the-writer", test_clock_follows_the_writer);
  harness_add("/etcd/read-only-users/clock-ignores-a-dead-writer",
              test_clock_ignores_a_dead_writer);
  harness_add("/etcd/read-only-users/clock-follows-a-younger-writer",
              test_clock_follows_a_younger_writer);
  harness_add("/etcd/read-only-users/wall-clock-counts-until-a-report",
              test_wall_clock_counts_until_a_report);
  harness_add("/etcd/read-only-users/clock-ignores-a-backlog", test_clock_ignores_a_backlog);
  harness_add("/etcd/read-only-users/changes-are-refused-at-once",
              test_changes_are_refused_at_once);
}
