/* settings.c - scenarios in which hosts share the store's settings. */
#include "operator.h"

#include "cluster/etcd/requests/call.h"
#include "tests/sim/scenarios/harness.h"

#define HOUR_S 3600

static guint64 delay_of(const Host *host) {
  return qfs_settings_get(&host->product->settings.current, QFS_SETTING_GC_DELAY);
}

static QfsRequest *delay_request(guint64 delay_s, guint flags) {
  QfsSettings changes = {0};
  qfs_settings_set(&changes, QFS_SETTING_GC_DELAY, delay_s);
  QfsRequest *request = qfs_configure_request_new(&changes, NULL, NULL);
  request->flags = flags;
  return request;
}

static void save_delay(Site *site, Host *host, guint64 delay_s, guint flags) {
  QfsRequest *request = delay_request(delay_s, flags);
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  qfs_request_free(request);
}

/* Each host of a site has a short delay among its mount options. */
static void test_saved_delay_binds_the_collector(void) {
  g_autoptr(Site) site = site_new();
  Host *first = site_mount(site, &site->live, 0);
  save_delay(site, first, HOUR_S, 0);
  g_assert_cmpint(site_put(site, first, "large", SITE_LARGE_BYTES), ==, QFS_OK);
  g_autofree char *before = site_objects(site, FALSE);
  g_assert_cmpint(site_remove(site, first, "large"), ==, QFS_OK);
  site_unmount(site, first);

  site_mount(site, &site->live, 0);
  Host *other = site_mount(site, &site->live, 0);
  save_delay(site, other, SITE_GARBAGE_DELAY_S, QFS_CONFIGURE_UNSAVED);
  site_run(site, SITE_COLLECTED_MS);
  g_autofree char *kept = site_objects(site, FALSE);
  g_assert_cmpstr(kept, ==, before);

  save_delay(site, other, SITE_GARBAGE_DELAY_S, 0);
  site_run(site, SITE_COLLECTED_MS);
  g_autofree char *left = site_objects(site, FALSE);
  g_assert_cmpstr(left, ==, "");
}

static void note_delay(QfsRequest *request, gpointer data) {
  g_assert_cmpint(request->status, ==, QFS_OK);
  request->mark = delay_of(data);
}

static void test_one_of_two_options_is_saved(void) {
  g_autoptr(Site) site = site_new();
  Host *hosts[] = {site_mount(site, &site->live, 0), site_mount(site, &site->live, 0)};
  QfsRequest *requests[2];
  for (guint i = 0; i < 2; i++) {
    requests[i] = delay_request(HOUR_S + i, QFS_CONFIGURE_UNSAVED);
    requests[i]->done = note_delay;
    requests[i]->user_data = hosts[i];
    etcd_host_submit(hosts[i]->product, requests[i]);
  }
  site_run(site, 1000);
  g_assert_cmpuint(delay_of(hosts[0]), >=, HOUR_S);
  for (guint i = 0; i < 2; i++) {
    g_assert_cmpuint(requests[i]->mark, ==, delay_of(hosts[0]));
    qfs_request_free(requests[i]);
  }
}

void settings_add(void) {
  harness_add("/etcd/settings/saved-delay-binds-the-collector",
              test_saved_delay_binds_the_collector);
  harness_add("/etcd/settings/one-of-two-options-is-saved", test_one_of_two_options_is_saved);
}
