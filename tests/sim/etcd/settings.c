/* settings.c - scenarios in which hosts share the store's settings. */
#include "operator.h"

#include "cluster/etcd/requests/call.h"
#include "cluster/etcd/values/blobs.h"
#include "tests/sim/scenarios/harness.h"

#define HOUR_S 3600

static guint64 delay_of(const Host *host) {
  return qfs_settings_get(&host->product->settings.current, QFS_SETTING_GC_DELAY);
}

static QfsRequest *delay_request(guint64 delay_s, guint flags) {
  QfsSettings changes = {0};
  qfs_settings_set(&changes, QFS_SETTING_GC_DELAY, delay_s);
  QfsRequest *request = qfs_configure_request_new(&changes, NULL, NULL);
  request->flags.configure = flags;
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
  Host *hosts[] = {site_mount(site, &site->live, MOUNT_DEFAULT_SETTINGS),
                   site_mount(site, &site->live, 0)};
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

/* ---- Deletions by a host that is out of date (cluster/etcd/gc/guard.h) ---- */

static void save(Site *site, Host *host, QfsSetting setting, guint64 value) {
  QfsSettings changes = {0};
  qfs_settings_set(&changes, setting, value);
  QfsRequest *request = qfs_configure_request_new(&changes, NULL, NULL);
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  qfs_request_free(request);
}

static guint count_rows(const Site *site, const char *table, gint64 revision) {
  g_autoptr(GArray) rows = server_rows(site->live.server, table, revision);
  return rows->len;
}

static guint count_keys(const Site *site, const char *table) {
  return count_rows(site, table, G_MAXINT64);
}

static void put_and_remove(Site *site, Host *host, const char *key, gsize size) {
  g_assert_cmpint(site_put(site, host, key, size), ==, QFS_OK);
  g_assert_cmpint(site_remove(site, host, key), ==, QFS_OK);
}

static const QfsSetting periods[] = {QFS_SETTING_HISTORY, QFS_SETTING_TOMBSTONE_GRACE,
                                     QFS_SETTING_GC_DELAY, QFS_SETTING_COMPACT};

static void test_old_settings_delete_nothing(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  Host *other = site_mount(site, &site->live, 0);
  put_and_remove(site, other, "garbage", SITE_LARGE_BYTES);
  for (guint i = 0; i < G_N_ELEMENTS(periods); i++)
    save(site, other, periods[i], SITE_GARBAGE_DELAY_S);
  put_and_remove(site, other, "entry", 1);
  site_run(site, (SITE_GARBAGE_DELAY_S - 1) * 1000);
  g_autofree char *before = site_objects(site, FALSE);

  collector->watch.func = NULL;
  collector->asleep_until_us = site->live.now_us + 2 * SITE_GARBAGE_DELAY_S * 1000 * MS;
  for (guint i = 0; i < G_N_ELEMENTS(periods); i++)
    save(site, other, periods[i], HOUR_S);
  const gint64 compacted = site->live.server->compacted;
  site_run(site, SITE_COLLECTED_MS);
  g_autofree char *after = site_objects(site, FALSE);
  g_assert_cmpstr(before, !=, "");
  g_assert_cmpstr(after, ==, before);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, 1);
  g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), ==, 2);
  g_assert_cmpint(site->live.server->compacted, ==, compacted);
}

static void test_host_without_a_session_deletes_nothing(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, 0);
  save(site, host, QFS_SETTING_HISTORY, SITE_GARBAGE_DELAY_S);
  put_and_remove(site, host, "entry", 1);
  site_run(site, 3000);
  host->watch.func = NULL;
  host->asleep_until_us = site->live.now_us + 2 * SITE_GARBAGE_DELAY_S * 1000 * MS;
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, 0);
  gint64 deleted = site->live.server->revision;
  while (count_rows(site, ETCD_TRASH, deleted - 1) == 0)
    deleted--;
  g_assert_cmpuint(count_rows(site, ETCD_GUARDS, deleted), ==, 1);
}

static void test_full_etcd_is_emptied_without_a_session(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  put_and_remove(site, host, "garbage", SITE_LARGE_BYTES);
  site_unmount(site, host);
  site_run(site, 100);
  site->live.server->is_full = TRUE;
  g_assert_cmpuint(count_keys(site, ETCD_BLOBS), >, 0);
  site_mount(site, &site->live, MOUNT_NO_BUCKET);
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpuint(count_keys(site, ETCD_BLOBS), ==, 0);
}

static void test_blob_of_ended_session_gets_full_delay(void) {
  for (guint after_s = 0; after_s <= 2 * SITE_GARBAGE_DELAY_S; after_s++) {
    g_autoptr(Site) site = site_new();
    Host *collector = site_mount(site, &site->live, 0), *first = site_mount(site, &site->live, 0);
    g_assert_cmpint(site_put(site, first, "large", SITE_LARGE_BYTES), ==, QFS_OK);
    g_autofree char *blob = site_objects(site, FALSE);
    site_unmount(site, first);
    site_run(site, after_s * 1000);
    QfsRequest *in_place = qfs_request_new(QFS_REQUEST_WRITE, "large", NULL, NULL);
    in_place->write.data = g_bytes_new_take(g_strnfill(SITE_LARGE_BYTES, 'y'), SITE_LARGE_BYTES);
    g_assert_cmpint(site_submit(site, collector, in_place), ==, QFS_OK);
    qfs_request_free(in_place);
    site_run(site, SITE_GARBAGE_DELAY_S * 1000 - 100);
    g_autofree char *kept = site_objects(site, FALSE);
    g_assert_nonnull(strstr(kept, blob));
    site_run(site, SITE_COLLECTED_MS);
    g_autofree char *left = site_objects(site, FALSE);
    g_assert_null(strstr(left, blob));
  }
}

/* Returns the simulated milliseconds that a collection takes. */
static guint collect(Site *site, Host *host) {
  const guint64 runs = host->product->collector.command.runs;
  QfsRequest *gc = qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL);
  g_assert_cmpint(site_submit(site, host, gc), ==, QFS_OK);
  qfs_request_free(gc);
  guint ms = 0;
  for (; ms < 30000 && host->product->collector.command.runs == runs; ms += 100)
    site_run(site, 100);
  g_assert_cmpuint(host->product->collector.command.runs, ==, runs + 1);
  return ms;
}

/* No list of garbage names the blobs of an unfinished upload, and a full etcd accepts no new list. */
static void test_one_gc_frees_unfinished_upload(void) {
  for (gboolean is_full = FALSE; is_full <= TRUE; is_full++) {
    g_autoptr(Site) site = site_new();
    Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_DEFAULT_SETTINGS);
    const EtcdKey blob =
        etcd_blob_name((QfsObjectId){host->product->session.id, 2}, (QfsObjectId){1, 1}, 0);
    g_autoptr(GBytes) data = g_bytes_new_static("data", 4);
    EtcdFuture *upload = etcd_blob_put(&host->product->io, blob.text, data);
    site_run(site, 100);
    etcd_drop(&upload);
    site_unmount(site, host);
    site->live.server->is_full = is_full;
    g_assert_cmpuint(count_keys(site, ETCD_BLOBS), >, 0);
    host = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_DEFAULT_SETTINGS);
    collect(site, host);
    g_assert_cmpuint(count_keys(site, ETCD_BLOBS), ==, 0);
  }
}

static void test_gc_waits_only_for_garbage(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  site_mount(site, &site->live, MOUNT_NO_BUCKET);
  put_and_remove(site, host, "small", 1);
  g_assert_cmpuint(collect(site, host), <, 1000);
  g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), ==, 0);

  put_and_remove(site, host, "large", SITE_LARGE_BYTES);
  g_assert_cmpuint(collect(site, host), >=, 3000);
  g_assert_cmpuint(count_keys(site, ETCD_BLOBS), ==, 0);
}

static QfsStatus trash_command(Site *site, Host *host, QfsSnapshotAction action) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, NULL, NULL);
  request->snapshots.action = action;
  const QfsStatus status = site_submit(site, host, request);
  qfs_request_free(request);
  return status;
}

static void cut_off(Sim *sim, gpointer data) {
  Host *host = data;
  host->cut_until_us = host->world->now_us + 30000 * MS;
}

static void test_failed_command_does_nothing_later(void) {
  /* The host is cut off before the command, or after it has fixed its bound. */
  for (guint cut_ms = 0; cut_ms <= 4; cut_ms++) {
    g_autoptr(Site) site = site_new();
    Host *other = site_mount(site, &site->live, MOUNT_DEFAULT_SETTINGS);
    Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
    put_and_remove(site, other, "before", 1);
    world_at(&site->live, cut_ms * MS, cut_off, host);
    site_run(site, cut_ms == 0);
    const QfsStatus status = trash_command(site, host, QFS_SNAPSHOTS_REMOVE_AUTOMATIC);
    QfsRequest *gc = qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL);
    g_assert_cmpint(site_submit(site, host, gc), ==, QFS_NO_QUORUM);
    qfs_request_free(gc);
    const guint left = count_keys(site, ETCD_TRASH);
    g_assert_true(status != QFS_OK || left == 0);
    put_and_remove(site, other, "after", 1);
    site_run(site, 2 * SITE_COLLECTED_MS);
    g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, left + 1);
    g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), ==, 2);
  }
}

static void assert_success(QfsRequest *request, gpointer data) {
  g_assert_cmpint(request->status, ==, QFS_OK);
  qfs_request_free(request);
}

static void test_late_command_keeps_later_entries(void) {
  g_autoptr(Site) site = site_new();
  Host *other = site_mount(site, &site->live, MOUNT_DEFAULT_SETTINGS);
  Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  host->cut_until_us = site->live.now_us + 2000 * MS;
  put_and_remove(site, other, "before", 1);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, assert_success, NULL);
  request->snapshots.action = QFS_SNAPSHOTS_REMOVE_AUTOMATIC;
  etcd_host_submit(host->product, request);
  site_run(site, 1000);
  put_and_remove(site, other, "after", 1);
  site_run(site, SITE_COLLECTED_MS);
  g_autoptr(GArray) rows = server_rows(site->live.server, ETCD_TRASH, G_MAXINT64);
  g_assert_cmpuint(rows->len, ==, 2);
  for (guint i = 0; i < rows->len; i++) {
    g_autoptr(QfsRecord) row =
        etcd_trash_row_decode(&g_array_index(rows, EtcdRow, i), NULL, NULL, NULL);
    g_assert_true(i == 0 ? qfs_is_expiry_mark(row) : g_str_equal(row->key, "after"));
  }
}

static void test_measuring_deletes_nothing(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  Host *host = site_mount(site, &site->live, 0);
  save(site, host, QFS_SETTING_HISTORY, 1);
  collector->asleep_until_us = site->live.now_us + 20000 * MS;
  put_and_remove(site, host, "entry", 1);
  site_run(site, 3000);
  g_assert_cmpint(trash_command(site, host, QFS_SNAPSHOTS_MEASURE), ==, QFS_OK);
  site_run(site, 3000);
  g_autoptr(GArray) rows = server_rows(site->live.server, ETCD_TRASH, G_MAXINT64);
  g_assert_cmpuint(rows->len, ==, 1);
  g_autoptr(QfsRecord) entry =
      etcd_trash_row_decode(&g_array_index(rows, EtcdRow, 0), NULL, NULL, NULL);
  g_assert_true(qfs_record_exists(entry)); /* An expiry would leave one row too, its mark. */
}

/* ---- Mount options ---- */

static void test_options_discard_nothing(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = 1 << 30;
  Host *creator = site_mount(site, &site->live, MOUNT_DEFAULT_SETTINGS | MOUNT_NO_BUCKET);
  g_assert_cmpint(site_put(site, creator, "live", 1 << 20), ==, QFS_OK);
  put_and_remove(site, creator, "entry", 1);
  site_unmount(site, creator);
  Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_SMALL_QUOTA);
  site_run(site, SITE_COLLECTED_MS);
  g_autoptr(GArray) rows = server_rows(site->live.server, ETCD_TRASH, G_MAXINT64);
  g_assert_cmpuint(rows->len, ==, 1);
  g_autoptr(QfsRecord) entry =
      etcd_trash_row_decode(&g_array_index(rows, EtcdRow, 0), NULL, NULL, NULL);
  g_assert_true(qfs_record_exists(entry));
  g_assert_cmpint(site_put(site, host, "more", 1000), ==, QFS_NO_SPACE);
}

/* Deletes a file, and mounts the store again when the default periods have passed. */
static Host *mount_two_days_after_a_deletion(Site *site) {
  Host *creator = site_mount(site, &site->live, MOUNT_DEFAULT_SETTINGS);
  put_and_remove(site, creator, "entry", 1);
  site_unmount(site, creator);
  Host *host = site_begin_mount(&site->live, MOUNT_DEFAULT_SETTINGS | MOUNT_OFFERS_SETTINGS,
                                48 * HOUR_S * 1000);
  site_run(site, 5000);
  return host;
}

static void test_options_apply_before_collection(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_two_days_after_a_deletion(site);
  QfsSettings options = {0};
  qfs_settings_set(&options, QFS_SETTING_HISTORY, 72 * HOUR_S);
  qfs_settings_set(&options, QFS_SETTING_TOMBSTONE_GRACE, 72 * HOUR_S);
  QfsRequest *request = qfs_configure_request_new(&options, NULL, NULL);
  request->flags.configure = QFS_CONFIGURE_UNSAVED;
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  qfs_request_free(request);
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, 1);
  g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), ==, 1);

  save(site, host, QFS_SETTING_HISTORY, HOUR_S);
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, 0);
}

static void test_refused_options_do_not_stop_collection(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_two_days_after_a_deletion(site);
  site->live.server->is_full = TRUE;
  QfsRequest *request = delay_request(HOUR_S, QFS_CONFIGURE_UNSAVED);
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_NO_SPACE);
  qfs_request_free(request);
  site->live.server->is_full = FALSE;
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, 0);
  g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), ==, 0);
}

static void test_saved_quota_option_follows_the_setting(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = 1 << 30;
  Host *creator = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_SMALL_QUOTA);
  save(site, creator, QFS_SETTING_ETCD_QUOTA, 0);
  for (guint i = 0; i < 2; i++, site_run(site, 3000))
    g_assert_cmpint(site_put(site, creator, "large", 1 << 20), ==, QFS_OK);
}

static void test_quota_is_not_guessed_at_once(void) {
  g_autoptr(Site) site = site_new();
  const EtcdSpace *space = &site_mount(site, &site->live, 0)->product->space;
  g_assert_cmpuint(etcd_space_trash_budget(space), >, QFS_ETCD_QUOTA_DEFAULT);
  site_run(site, 301 * 1000);
  g_assert_cmpuint(etcd_space_trash_budget(space), <, QFS_ETCD_QUOTA_DEFAULT);
}

/* The wall clock is right after a long pause, while the monotonic clock has not counted it. */
static void test_returning_host_restarts_from_its_wall_clock(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, 0);
  host->asleep_until_us = site->live.now_us + 5000 * MS;
  host->skew_ms += HOUR_S * 1000;
  site_run(site, 10000);
  g_assert_true(etcd_store_clock_is_known(&host->product->clock));
  g_assert_cmpint(ABS(host->env.wall_ns(&host->env) - etcd_host_now_ns(host->product)), <,
                  1000000000);
}

void settings_add(void) {
  harness_add("/etcd/settings/late-command-keeps-later-entries",
              test_late_command_keeps_later_entries);
  harness_add("/etcd/settings/saved-quota-option-follows-the-setting",
              test_saved_quota_option_follows_the_setting);
  harness_add("/etcd/settings/quota-is-not-guessed-at-once", test_quota_is_not_guessed_at_once);
  harness_add("/etcd/settings/returning-host-restarts-from-its-wall-clock",
              test_returning_host_restarts_from_its_wall_clock);
  harness_add("/etcd/settings/old-settings-delete-nothing", test_old_settings_delete_nothing);
  harness_add("/etcd/settings/host-without-a-session-deletes-nothing",
              test_host_without_a_session_deletes_nothing);
  harness_add("/etcd/settings/blob-of-ended-session-gets-full-delay",
              test_blob_of_ended_session_gets_full_delay);
  harness_add("/etcd/settings/one-gc-frees-unfinished-upload", test_one_gc_frees_unfinished_upload);
  harness_add("/etcd/settings/gc-waits-only-for-garbage", test_gc_waits_only_for_garbage);
  harness_add("/etcd/settings/full-etcd-is-emptied-without-a-session",
              test_full_etcd_is_emptied_without_a_session);
  harness_add("/etcd/settings/failed-command-does-nothing-later",
              test_failed_command_does_nothing_later);
  harness_add("/etcd/settings/measuring-deletes-nothing", test_measuring_deletes_nothing);
  harness_add("/etcd/settings/options-apply-before-collection",
              test_options_apply_before_collection);
  harness_add("/etcd/settings/refused-options-do-not-stop-collection",
              test_refused_options_do_not_stop_collection);
  harness_add("/etcd/settings/options-discard-nothing", test_options_discard_nothing);
  harness_add("/etcd/settings/saved-delay-binds-the-collector",
              test_saved_delay_binds_the_collector);
  harness_add("/etcd/settings/one-of-two-options-is-saved", test_one_of_two_options_is_saved);
}
