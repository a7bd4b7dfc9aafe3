/* clocks.c - scenarios in which the hosts' wall clocks are wrong (session/store_clock.h). */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#define HOUR_MS G_GINT64_CONSTANT(3600000)
/* The hosts agree on the time to within a few messages, each of which takes up to 2 ms. */
#define ERROR_MS 20

#define ASSERT_STATUS(actual, expected) g_assert_cmpint(actual, ==, expected)

/* Returns how far the store's clock on `host` is ahead of the true time. */
static gint64 lead_ms(const Host *host) {
  return (etcd_host_now_ns(host->product) / 1000 - host->world->now_us) / MS;
}

static void assert_lead(const Host *host, gint64 expected_ms) {
  g_assert_cmpint(ABS(lead_ms(host) - expected_ms), <=, ERROR_MS);
}

/* Mounts a host, and checks its time as soon as it is ready. */
static Host *mount_skewed(Site *site, gint64 skew_ms, gint64 expected_lead_ms) {
  Host *host = site_begin_mount(&site->live, 0, skew_ms);
  while (!etcd_host_is_ready(host->product))
    site_run(site, 1);
  assert_lead(host, expected_lead_ms);
  site_run(site, 100);
  return host;
}

static QfsStatus put_sized(Site *site, Host *host, gint64 ttl_ms, gsize size) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, "key", NULL, NULL);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE | QFS_WRITE_PUT | QFS_WRITE_TTL;
  request->write.data = g_bytes_new_take(g_strnfill(size, 'x'), size);
  request->write.deadline_ms = etcd_host_now_ns(host->product) / 1000000 + ttl_ms;
  const QfsStatus status = site_submit(site, host, request);
  qfs_request_free(request);
  return status;
}

static QfsStatus put_expiring(Site *site, Host *host, gint64 ttl_ms) {
  return put_sized(site, host, ttl_ms, 1);
}

static QfsStatus expire(Site *site, Host *host) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, "key", NULL, NULL);
  request->flags.remove = QFS_REMOVE_EXPIRED;
  const QfsStatus status = site_submit(site, host, request);
  qfs_request_free(request);
  return status;
}

static Site *site_at_noon(void) {
  Site *site = site_new();
  site->live.now_us = 12 * HOUR_MS * MS;
  return site;
}

static void test_wrong_clock_expires_nothing(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *right = mount_skewed(site, 0, 0);
  site_run(site, 10000);
  Host *hosts[] = {right, mount_skewed(site, HOUR_MS, 0), mount_skewed(site, -HOUR_MS, 0),
                   mount_skewed(site, 5000, 0)};
  for (guint writer = 0; writer < G_N_ELEMENTS(hosts); writer++)
    for (guint reaper = 0; reaper < G_N_ELEMENTS(hosts); reaper++) {
      ASSERT_STATUS(put_expiring(site, hosts[writer], 1000), QFS_OK);
      site_run(site, 900);
      ASSERT_STATUS(expire(site, hosts[reaper]), QFS_STALE);
      site_run(site, 150);
      ASSERT_STATUS(expire(site, hosts[reaper]), QFS_OK);
    }
}

static gint64 reported_skew_ms(const Host *observer, const Host *host) {
  return etcd_store_clock_skew_ms(&observer->product->clock, host->product->session.id);
}

static void test_successor_continues_the_clock(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *first = mount_skewed(site, 0, 0), *fast = mount_skewed(site, HOUR_MS, 0);
  g_assert_cmpint(ABS(reported_skew_ms(first, fast) - HOUR_MS), <=, ERROR_MS);

  /* A step of the oldest host's wall clock is reported, and moves nothing. */
  first->skew_ms = -2 * HOUR_MS;
  site_run(site, 70000);
  g_assert_cmpint(ABS(reported_skew_ms(fast, first) + 2 * HOUR_MS), <=, ERROR_MS);
  assert_lead(first, 0);
  assert_lead(fast, 0);

  site_unmount(site, first);
  Host *slow = mount_skewed(site, -HOUR_MS, 0);
  /* Both hosts lose their sessions, and the wrong one returns first. */
  fast->cut_until_us = site->live.now_us + 10000 * MS;
  slow->cut_until_us = site->live.now_us + 15000 * MS;
  for (guint i = 0; i < 700; i++) {
    site_run(site, 100);
    assert_lead(fast, 0);
    assert_lead(slow, 0);
  }
  g_assert_cmpuint(fast->product->session.count, ==, 2);

  /* The clock restarts only after the last session has ended. */
  site_unmount(site, fast);
  site_unmount(site, slow);
  mount_skewed(site, 5000, 5000);
}

static void test_returning_host_adopts_a_restarted_clock(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *fast = mount_skewed(site, HOUR_MS, HOUR_MS);
  fast->cut_until_us = site->live.now_us + 10000 * MS;
  site_run(site, 5000);
  Host *right = mount_skewed(site, 0, 0);
  ASSERT_STATUS(put_expiring(site, right, 60000), QFS_OK);
  site_run(site, 4500);
  ASSERT_STATUS(expire(site, fast), QFS_STALE);
  assert_lead(fast, 0);
  assert_lead(right, 0);
}

static void test_silent_hosts(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *first = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  site_run(site, 10000);
  first->asleep_until_us = site->live.now_us + 5000 * MS;

  /* A correct clock is kept. */
  site_unmount(site, mount_skewed(site, 0, 0));
  g_assert_cmpint(site->live.now_us, <, first->asleep_until_us);
  /* A wrong one waits for the answer. */
  Host *fast = site_begin_mount(&site->live, 0, HOUR_MS);
  site_run(site, 3000);
  g_assert_false(etcd_host_is_ready(fast->product));
  g_assert_cmpuint(etcd_store_clock_awaited(&fast->product->clock), ==, first->product->session.id);
  site_run(site, 3000);
  g_assert_true(etcd_host_is_ready(fast->product));
  assert_lead(fast, 0);

  /* Any host answers for an oldest one that is silent. */
  first->asleep_until_us = site->live.now_us + 5000 * MS;
  mount_skewed(site, 5000, 0);
}

static void test_remount_continues_exactly(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *first = site_begin_mount(&site->live, MOUNT_LONG_LEASE, 0);
  first->env.clock_id = 7;
  site_run(site, 10000);
  first->asleep_until_us = site->live.now_us + 5000 * MS;
  /* This wall clock is too close to the right time to be recognized as wrong. */
  Host *second = site_begin_mount(&site->live, 0, 15000);
  second->env.clock_id = 7;
  site_run(site, 1000);
  g_assert_true(etcd_host_is_ready(second->product));
  assert_lead(second, 0);
}

/* Ends a host without telling etcd, whose restart gives the host's lease its full time again. */
static void fail_power(Site *site, Host *host) {
  host->is_dead = TRUE;
  site_unmount(site, host);
  network_restart_etcd(&site->live);
}

static void test_clock_survives_an_outage(void) {
  for (guint is_restored = 0; is_restored <= 1; is_restored++) {
    g_autoptr(Site) site = site_at_noon();
    Host *before = mount_skewed(site, -5 * HOUR_MS, -5 * HOUR_MS);
    ASSERT_STATUS(put_expiring(site, before, HOUR_MS), QFS_OK);
    fail_power(site, before);
    if (is_restored)
      site_restore(site, server_restore(site->live.server, 1000));
    Host *reader = site_begin_mount(&site->live, MOUNT_READ_ONLY, 0);
    Host *first = site_begin_mount(&site->live, 0, 0);
    site_run(site, 100);
    Host *second = mount_skewed(site, HOUR_MS, 0);
    assert_lead(first, 0);
    assert_lead(reader, 0);
    ASSERT_STATUS(expire(site, second), QFS_OK);
  }
}

static Host *begin_fast_mount(Site *site) {
  Host *host = site_begin_mount(&site->live, 0, 2 * HOUR_MS);
  etcd_host_note_clock_lead(host->product, 2 * HOUR_MS / 1000);
  return host;
}

static void test_fast_clock_starts_nothing(void) {
  for (guint has_crashed = 0; has_crashed <= 1; has_crashed++) {
    g_autoptr(Site) site = site_at_noon();
    Host *right = mount_skewed(site, 0, 0), *follower = begin_fast_mount(site);
    ASSERT_STATUS(put_expiring(site, right, HOUR_MS), QFS_OK);
    ASSERT_STATUS(expire(site, follower), QFS_STALE);
    site_unmount(site, follower);
    (has_crashed ? fail_power : site_unmount)(site, right);
    Host *first = begin_fast_mount(site);
    site_run(site, 10000);
    g_assert_true(etcd_host_is_stopped(first->product));
    ASSERT_STATUS(expire(site, mount_skewed(site, 0, 0)), QFS_STALE);
  }
}

static void test_guess_of_a_full_store_is_not_inherited(void) {
  g_autoptr(Site) site = site_at_noon();
  fail_power(site, mount_skewed(site, -5 * HOUR_MS, -5 * HOUR_MS));
  site->live.server->is_full = TRUE;
  Host *host = site_begin_mount(&site->live, 0, 0);
  site_run(site, 500);
  g_assert_true(etcd_host_is_ready(host->product));
  g_assert_cmpint(lead_ms(host), <, -4 * HOUR_MS);
  site->live.server->is_full = FALSE;
  site_run(site, 10000);
  g_assert_true(etcd_store_clock_is_known(&host->product->clock));
  assert_lead(host, 0);
}

/* Mounts a host, and pauses it for `pause_ms` as soon as it has a session. */
static Host *mount_paused(Site *site, gint64 skew_ms, gint64 pause_ms) {
  Host *host = site_begin_mount(&site->live, MOUNT_LONG_LEASE, skew_ms);
  while (server_value(site->live.server,
                      etcd_session_key(&host->product->session, ETCD_GUARDS).text,
                      G_MAXINT64) == NULL)
    site_run(site, 1);
  host->asleep_until_us = site->live.now_us + pause_ms * MS;
  return host;
}

static void test_slow_first_host_is_awaited(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *slow = mount_paused(site, 0, 5000);
  mount_skewed(site, HOUR_MS, 0);
  assert_lead(slow, 0);
}

/* The last host with the time leaves while two others, of which the older is wrong, are joining. */
static void test_one_clock_at_a_time(void) {
  for (guint delay_ms = 0; delay_ms < 400; delay_ms += 10) {
    g_autoptr(Site) site = site_at_noon();
    Host *leaving = site_mount(site, &site->live, MOUNT_LONG_LEASE);
    leaving->cut_until_us = G_MAXINT64;
    Host *wrong = site_begin_mount(&site->live, MOUNT_LONG_LEASE, 3 * HOUR_MS);
    site_run(site, 100);
    Host *right = site_begin_mount(&site->live, MOUNT_LONG_LEASE, 0);
    site_run(site, 300);
    wrong->latency_us = right->latency_us = 50 * MS;
    site_run(site, delay_ms);
    server_revoke(site->live.server, (gint64)leaving->product->session.id);
    network_spread(&site->live);
    for (guint i = 0; i < 2000; i++, site_run(site, 1))
      judge_clocks(&site->live);
    g_assert_true(etcd_host_is_ready(wrong->product) && etcd_host_is_ready(right->product));
    leaving->is_dead = TRUE;
  }
}

static void test_read_only_host_follows(void) {
  for (gint64 skew_ms = 5000; skew_ms <= 48 * HOUR_MS; skew_ms *= 100) {
    g_autoptr(Site) site = site_at_noon();
    Host *reader = site_begin_mount(&site->live, MOUNT_READ_ONLY, skew_ms);
    site_run(site, 10000);
    assert_lead(reader, skew_ms);
    Host *writer = mount_skewed(site, 0, 0);
    assert_lead(reader, 0);
    g_assert_cmpint(ABS(reported_skew_ms(writer, reader) - skew_ms), <=, ERROR_MS);
    /* Nor does it hand on the time that it has followed. */
    site_unmount(site, writer);
    mount_skewed(site, HOUR_MS, HOUR_MS);
    assert_lead(reader, HOUR_MS);
  }
}

static void test_idle_hosts_write_rarely(void) {
  g_autoptr(Site) site = site_at_noon();
  for (guint i = 0; i < MACHINES_MAX; i++)
    mount_skewed(site, (gint64)i * 3000, 0);
  const gint64 before = site->live.server->revision;
  site_run(site, 120000);
  /* Each host asks twice a minute, and each question has at most one answer. */
  g_assert_cmpint(site->live.server->revision - before, <=, 2 * 4 * MACHINES_MAX);
}

static void test_late_put_is_refused(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *host = mount_skewed(site, 0, 0);
  ASSERT_STATUS(put_expiring(site, host, HOUR_MS), QFS_OK);
  /* The deadline passes while the put waits for a new session. */
  host->cut_until_us = site->live.now_us + 3000 * MS;
  site_run(site, 2500);
  etcd_session_end(&host->product->session);
  ASSERT_STATUS(put_expiring(site, host, 100), QFS_TOO_LATE);
  ASSERT_STATUS(expire(site, host), QFS_STALE);

  /* It passes between the decision and the commit, while the chunks are uploaded. */
  host->latency_us = 50 * MS;
  ASSERT_STATUS(put_sized(site, host, 60, SITE_LARGE_BYTES), QFS_TOO_LATE);
  ASSERT_STATUS(expire(site, host), QFS_STALE);
  site_run(site, SITE_COLLECTED_MS);
  g_autofree char *objects = site_objects(site, FALSE);
  g_assert_cmpstr(objects, ==, "");
}

/* Sets the host's reading of the store's clock back, as a pause of its virtual machine does. */
static void lag(Host *host, gint64 lag_ms) {
  host->product->clock.offset_us -= lag_ms * MS;
  host->skew_ms -= lag_ms;
}

static void assert_lifetime(Site *site, Host *reaper, guint left_ms) {
  site_run(site, left_ms - 200);
  ASSERT_STATUS(expire(site, reaper), QFS_STALE);
  site_run(site, 400);
  ASSERT_STATUS(expire(site, reaper), QFS_OK);
}

/* The paused host's clock is corrected during the longer lifetime, and a sweep of the table passes. */
static void test_paused_host_gets_its_whole_lease(void) {
  for (guint ttl_ms = 8000; ttl_ms <= 80000; ttl_ms *= 10)
    for (guint paused = 0; paused < 2; paused++)
      for (guint reaper = 0; reaper < 2; reaper++) {
        g_autoptr(Site) site = site_at_noon();
        Host *hosts[2];
        for (guint i = 0; i < 2; i++)
          hosts[i] = site_mount(site, &site->live, MOUNT_LONG_LEASE);
        site_run(site, 10000);
        lag(hosts[paused], 6000);
        ASSERT_STATUS(put_expiring(site, hosts[paused], ttl_ms), QFS_OK);
        assert_lifetime(site, hosts[reaper], ttl_ms);
        site_run(site, 70000);
        g_assert_cmpuint(g_hash_table_size(hosts[reaper]->product->deadlines.seen), ==, 0);
      }
}

/* The pause has cost the host its session, so its clock is corrected while the put waits. */
static void test_correction_shortens_no_pending_lease(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *other = mount_skewed(site, 0, 0), *paused = mount_skewed(site, 0, 0);
  lag(paused, 6000);
  etcd_session_end(&paused->product->session);
  ASSERT_STATUS(put_expiring(site, paused, 8000), QFS_OK);
  assert_lead(paused, 0);
  assert_lifetime(site, other, 8000);
}

/* A known failure (the exception in session/store_clock.h). The younger host cannot publish the time that it has
 * inherited, so the older one restarts the clock. */
static void test_one_clock_in_a_full_store(void) {
  g_autoptr(Site) site = site_at_noon();
  Host *leaving = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  leaving->cut_until_us = G_MAXINT64;
  site_begin_mount(&site->live, MOUNT_LONG_LEASE, 3 * HOUR_MS);
  site_run(site, 100);
  Host *right = mount_paused(site, 0, 0);
  site->live.server->is_full = TRUE;
  site_run(site, 5000);
  g_assert_true(etcd_store_clock_is_known(&right->product->clock));
  server_revoke(site->live.server, (gint64)leaving->product->session.id);
  network_spread(&site->live);
  for (guint i = 0; i < 2000; i++, site_run(site, 1))
    judge_clocks(&site->live);
}

void clocks_add(void) {
  harness_add_known_failure("/etcd/clocks/one-clock-in-a-full-store",
                            test_one_clock_in_a_full_store);
  harness_add("/etcd/clocks/late-put-is-refused", test_late_put_is_refused);
  harness_add("/etcd/clocks/paused-host-gets-its-whole-lease",
              test_paused_host_gets_its_whole_lease);
  harness_add("/etcd/clocks/correction-shortens-no-pending-lease",
              test_correction_shortens_no_pending_lease);
  harness_add("/etcd/clocks/wrong-clock-expires-nothing", test_wrong_clock_expires_nothing);
  harness_add("/etcd/clocks/successor-continues-the-clock", test_successor_continues_the_clock);
  harness_add("/etcd/clocks/returning-host-adopts-a-restarted-clock",
              test_returning_host_adopts_a_restarted_clock);
  harness_add("/etcd/clocks/remount-continues-exactly", test_remount_continues_exactly);
  harness_add("/etcd/clocks/clock-survives-an-outage", test_clock_survives_an_outage);
  harness_add("/etcd/clocks/guess-of-a-full-store-is-not-inherited",
              test_guess_of_a_full_store_is_not_inherited);
  harness_add("/etcd/clocks/fast-clock-starts-nothing", test_fast_clock_starts_nothing);
  harness_add("/etcd/clocks/slow-first-host-is-awaited", test_slow_first_host_is_awaited);
  harness_add("/etcd/clocks/one-clock-at-a-time", test_one_clock_at_a_time);
  harness_add("/etcd/clocks/read-only-host-follows", test_read_only_host_follows);
  harness_add("/etcd/clocks/silent-hosts", test_silent_hosts);
  harness_add("/etcd/clocks/idle-hosts-write-rarely", test_idle_hosts_write_rarely);
}
