/* quota.c - scenarios in which the hosts write more than etcd's quota can hold. */
#include "operator.h"

#include "tests/sim/harness.h"

#define QUOTA_BYTES (16 << 20)
#define FILE_BYTES (2 * QFS_CHUNK_SIZE)
#define RECOVERY_MS 15000

#define ASSERT_STATUS(status, expected) g_assert_cmpint(status, ==, expected)

/* Mounts a host with the default delays, which keep garbage for longer than a scenario lasts. */
static Host *mount_writer(Site *site) {
  site->live.server->quota_bytes = QUOTA_BYTES;
  Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  host->config.etcd.garbage_delay_s = 60;
  host->config.etcd.compact_s = 300;
  return host;
}

static void assert_peak_below(const Site *site, guint percent) {
  const Server *server = site->live.server;
  g_assert_cmpuint(MAX(server->peak_bytes, server_used_bytes(server)), <,
                   QUOTA_BYTES / 100 * percent);
}

static void test_overwriting_is_slowed(void) {
  g_autoptr(Site) site = site_new();
  Host *hosts[] = {mount_writer(site), mount_writer(site)};
  for (guint i = 0; i < 2 * QUOTA_BYTES / FILE_BYTES; i++)
    ASSERT_STATUS(site_put(site, hosts[i % 2], "file", FILE_BYTES), QFS_OK);
  assert_peak_below(site, QFS_ETCD_REFUSE_PERCENT);
}

static void test_full_store_recovers(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = mount_writer(site), *writer = mount_writer(site);
  guint files = 0;
  for (QfsStatus status = QFS_OK; status != QFS_NO_SPACE; files += status == QFS_OK) {
    g_autofree char *key = g_strdup_printf("%u", files);
    status = site_put(site, writer, key, FILE_BYTES);
    g_assert_true(status == QFS_OK || status == QFS_NO_SPACE);
    assert_peak_below(site, 90);
  }
  g_assert_cmpuint(files * FILE_BYTES, >, QUOTA_BYTES / 4 * 3);
  site_run(site, RECOVERY_MS);
  ASSERT_STATUS(site_put(site, collector, "more", 1), QFS_NO_SPACE);
  ASSERT_STATUS(site_put(site, writer, "0", 0), QFS_OK);
  for (guint i = 1; i < 5; i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    ASSERT_STATUS(site_remove(site, writer, key), QFS_OK);
  }
  site_run(site, RECOVERY_MS);
  ASSERT_STATUS(site_put(site, writer, "more", FILE_BYTES), QFS_OK);
}

void quota_add(void) {
  harness_add("/etcd/quota/overwriting-is-slowed", test_overwriting_is_slowed);
  harness_add("/etcd/quota/full-store-recovers", test_full_store_recovers);
}
