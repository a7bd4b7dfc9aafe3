/* quota.c - scenarios in which the hosts write more than etcd's quota can hold. */
#include "operator.h"

#include "cluster/engine_status.h"
#include "tests/sim/scenarios/harness.h"

#define QUOTA_BYTES (16 << 20)
#define LIMIT_BYTES qfs_etcd_usable_bytes(QUOTA_BYTES)
#define MIB (1 << 20)
#define FILE_BYTES (2 * QFS_CHUNK_SIZE)
#define RECOVERY_MS 15000

#define ASSERT_STATUS(status, expected) g_assert_cmpint(status, ==, expected)

/* Mounts a host with the default delays, which keep garbage for longer than a scenario lasts. */
static Host *mount_writer(Site *site) {
  site->live.server->quota_bytes = QUOTA_BYTES;
  return site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_DEFAULT_SETTINGS);
}

static guint64 peak_bytes(const Site *site) {
  return MAX(site->live.server->peak_bytes, server_used_bytes(site->live.server));
}

/* Writes files named 0, 1, ... until the store is full, and returns their number. */
static guint fill(Site *site, Host *host, gsize file_bytes) {
  guint files = 0;
  for (QfsStatus status = QFS_OK; status != QFS_NO_SPACE; files += status == QFS_OK) {
    g_autofree char *key = g_strdup_printf("%u", files);
    status = site_put(site, host, key, file_bytes);
    g_assert_true(status == QFS_OK || status == QFS_NO_SPACE);
    g_assert_cmpuint(peak_bytes(site), <, QUOTA_BYTES);
  }
  return files;
}

/* Deletes the files of `fill` whose numbers are at least `first` and below `end`. */
static void remove_files(Site *site, Host *host, guint first, guint end) {
  for (guint i = first; i < end; i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    ASSERT_STATUS(site_remove(site, host, key), QFS_OK);
  }
}

static void test_overwriting_is_slowed(void) {
  g_autoptr(Site) site = site_new();
  Host *hosts[] = {mount_writer(site), mount_writer(site)};
  for (guint i = 0; i < 2 * QUOTA_BYTES / FILE_BYTES; i++)
    ASSERT_STATUS(site_put(site, hosts[i % 2], "file", FILE_BYTES), QFS_OK);
  g_assert_cmpuint(peak_bytes(site), <, LIMIT_BYTES / 10 * 11);
}

static void test_full_store_recovers(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = mount_writer(site), *writer = mount_writer(site);
  const guint files = fill(site, writer, FILE_BYTES);
  g_assert_cmpuint(files * FILE_BYTES, >, LIMIT_BYTES / 10 * 9);
  site_run(site, RECOVERY_MS);
  ASSERT_STATUS(site_put(site, collector, "more", 1), QFS_NO_SPACE);
  ASSERT_STATUS(site_put(site, writer, "0", 0), QFS_OK);
  remove_files(site, writer, 1, 5);
  site_run(site, RECOVERY_MS);
  ASSERT_STATUS(site_put(site, writer, "more", FILE_BYTES), QFS_OK);
}

static void test_deleting_copies_few_blobs(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  const guint files = fill(site, host, MIB);
  remove_files(site, host, 0, files);
  site_run(site, RECOVERY_MS);
  g_assert_cmpuint(peak_bytes(site), <, files * MIB / 10 * 11);
  g_assert_cmpuint(server_used_bytes(site->live.server), <, LIMIT_BYTES);
}

static void test_copies_of_a_compaction_fit(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  const guint files = fill(site, host, 60000);
  remove_files(site, host, 0, 10);
  site_run(site, RECOVERY_MS);
  for (guint i = 10; i < files; i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    QfsRequest *chmod = qfs_request_new(QFS_REQUEST_SETATTR, key, NULL, NULL);
    chmod->setattr.mask = QFS_ATTR_MODE;
    chmod->setattr.attr.mode = 0600;
    ASSERT_STATUS(site_submit(site, host, chmod), QFS_OK);
    qfs_request_free(chmod);
  }
  site_run(site, RECOVERY_MS);
  g_assert_cmpuint(peak_bytes(site), <, QUOTA_BYTES / 100 * 95);
}

static gboolean has_tombstone(const Site *site, const char *key) {
  const Server *server = site->live.server;
  return server_value(server, etcd_file_key(ETCD_TOMBSTONES, key).text, server->revision) != NULL;
}

static void assert_warning(Host *host, const char *pattern) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  status->multihost = qfs_multihost_status_new();
  etcd_host_status(host->product, status);
  g_assert_nonnull(status->multihost->warning);
  g_assert_true(g_pattern_match_simple(pattern, status->multihost->warning));
  qfs_engine_status_free(status);
}

static void test_job_queue_never_fills_the_store(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = mount_writer(site), *writer = mount_writer(site);
  site->live.server->quota_bytes = MIB / 2;
  const guint jobs = 1000;
  for (guint left = jobs; left > 0; left--) {
    g_autofree char *key = g_strdup_printf("%0250u", left);
    ASSERT_STATUS(site_put(site, writer, key, 0), QFS_OK);
    ASSERT_STATUS(site_remove(site, writer, key), QFS_OK);
  }
  site_run(site, RECOVERY_MS);
  guint kept = 0;
  for (guint age = 1; age <= jobs; age++) {
    g_autofree char *key = g_strdup_printf("%0250u", age);
    kept += has_tombstone(site, key);
    g_assert_true(kept == age || !has_tombstone(site, key));
  }
  g_assert_true(kept > 0 && kept < jobs);
  assert_warning(collector, "*purged early*");
  assert_warning(writer, "*purged early*");
}

/* Only etcd itself compacts, and space returns four times later than the usual rate allows for. */
static void test_writers_await_auto_compaction(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  Server *server = site->live.server;
  server->quota_bytes = 64 * MIB;
  server->denies_compaction = TRUE;
  site_run(site, 3000);
  gint64 retained = server->revision;
  for (guint period = 0; period < 3; period++) {
    for (const gint64 end_us = site->live.now_us + 40000 * MS; site->live.now_us < end_us;)
      ASSERT_STATUS(site_put(site, host, "file", FILE_BYTES), QFS_OK);
    assert_warning(host, "*writes are slowed*");
    server_compact(server, retained);
    retained = server->revision;
  }
}

static void test_few_tombstones_stay_in_a_full_store(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  fill(site, host, FILE_BYTES);
  remove_files(site, host, 0, 1);
  site_run(site, RECOVERY_MS);
  g_assert_true(has_tombstone(site, "0"));
}

/* A writer that sends its requests while the scenario does something else. */
typedef struct {
  QfsRequest *request;
  gboolean is_answered;
} Writer;

static void note_answer(QfsRequest *request, gpointer writer) {
  ((Writer *)writer)->is_answered = TRUE;
}

static void begin_write(Writer *writer, Host *host, const char *key, guint flags, gsize size) {
  QfsRequest *previous = writer->request;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, note_answer, writer);
  request->flags.write = flags;
  request->write.data = g_bytes_new_take(g_strnfill(size, 'x'), size);
  if (previous != NULL) {
    request->write.object = previous->write.object;
    request->write.offset = previous->write.offset + g_bytes_get_size(previous->write.data);
    qfs_request_free(previous);
  }
  *writer = (Writer){.request = request};
  etcd_host_submit(host->product, request);
}

static void test_names_do_not_wait_for_data(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  site_run(site, 3000);
  Writer writers[12] = {0};
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    begin_write(&writers[i], host, key, QFS_WRITE_CREATE | QFS_WRITE_REPLACE, MIB);
  }
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++) {
    for (guint n = 0; !writers[i].is_answered; n++) {
      g_autofree char *key = g_strdup_printf("empty %u %u", i, n);
      QfsRequest *create = qfs_request_new(QFS_REQUEST_CREATE, key, NULL, NULL);
      const gint64 asked_us = site->live.now_us;
      const QfsStatus status = site_submit(site, host, create);
      qfs_request_free(create);
      g_assert_true(status == QFS_OK || status == QFS_NO_SPACE);
      g_assert_cmpint(site->live.now_us - asked_us, <, 500 * MS);
      site_run(site, 500);
    }
    qfs_request_free(writers[i].request);
  }
}

static void test_renewals_do_not_wait_for_data(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  site_run(site, 3000);
  ASSERT_STATUS(site_put(site, host, "heartbeat", 10), QFS_OK);
  Writer writers[7] = {0};
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    begin_write(&writers[i], host, key, QFS_WRITE_CREATE | QFS_WRITE_REPLACE, MIB);
  }
  guint beats = 0;
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++) {
    for (; !writers[i].is_answered; beats++) {
      const gint64 asked_us = site->live.now_us;
      ASSERT_STATUS(site_put(site, host, "heartbeat", 10 + beats % 2), QFS_OK);
      g_assert_cmpint(site->live.now_us - asked_us, <, 50 * MS);
      site_run(site, 200);
    }
    qfs_request_free(writers[i].request);
  }
  g_assert_cmpuint(beats, >, 10); /* The uploads were throttled. */
}

static void test_renewals_are_slowed(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  for (guint i = 0; i < 3 * QUOTA_BYTES / 2 / 4000; i++)
    ASSERT_STATUS(site_put(site, host, "file", 4000), QFS_OK);
  g_assert_cmpuint(peak_bytes(site), <, LIMIT_BYTES / 10 * 11);
}

/* The store has space for one of the uploads, but not for a part of each. */
static void test_uploads_take_turns(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  site_run(site, 3000);
  const gsize step = MIB / 2, size = 4 * MIB;
  Writer writers[4] = {0};
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++)
    begin_write(&writers[i], host, "file", QFS_WRITE_STAGE, step);
  for (guint finished = 0; finished < G_N_ELEMENTS(writers); site_run(site, 10)) {
    for (Writer *writer = writers; writer < writers + G_N_ELEMENTS(writers); writer++) {
      if (!writer->is_answered)
        continue;
      ASSERT_STATUS(writer->request->status, QFS_OK);
      if (writer->request->write.offset + step < size) {
        begin_write(writer, host, "file", QFS_WRITE_STAGE, step);
        continue;
      }
      etcd_host_discard(host->product, writer->request->write.object);
      qfs_request_free(writer->request);
      *writer = (Writer){0};
      finished++;
    }
  }
}

static void test_idle_upload_delays_nobody(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_writer(site);
  site_run(site, 3000);
  Writer writers[2] = {0};
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++)
    begin_write(&writers[i], host, "file", QFS_WRITE_STAGE, FILE_BYTES);
  site_run(site, 2000);
  for (guint i = 0; i < G_N_ELEMENTS(writers); i++) {
    g_assert_true(writers[i].is_answered);
    ASSERT_STATUS(writers[i].request->status, QFS_OK);
    qfs_request_free(writers[i].request);
  }
}

static guint64 timestamp_of(const Site *site, const char *key) {
  g_autoptr(QfsRecord) record = judge_record(&site->live, key, site->live.server->revision);
  return record->timestamp;
}

/* The last commit comes from a host that has not yet seen the fast clock, so only the tombstone
 * remembers that clock. */
static void test_timestamps_rise_after_a_purge(void) {
  g_autoptr(Site) site = site_new();
  Host *fast = mount_writer(site), *slow = mount_writer(site);
  ASSERT_STATUS(site_put(site, fast, "key", 1), QFS_OK);
  ASSERT_STATUS(site_put(site, slow, "other", 1), QFS_OK);
  fast->product->clock.offset_us += G_GINT64_CONSTANT(3600000) * MS;
  slow->latency_us = 100 * MS;
  Writer writer = {0};
  begin_write(&writer, slow, "other", QFS_WRITE_REPLACE, 1);
  ASSERT_STATUS(site_remove(site, fast, "key"), QFS_OK);
  site_run(site, 1000);
  g_assert_true(writer.is_answered);
  qfs_request_free(writer.request);
  const guint64 deleted = timestamp_of(site, "key");
  g_assert_cmpuint(timestamp_of(site, "other"), <, deleted);
  site_unmount(site, fast);
  site_unmount(site, slow);

  Host *host = mount_writer(site);
  etcd_collector_command(&host->product->collector);
  site_run(site, RECOVERY_MS);
  g_assert_false(has_tombstone(site, "key"));
  site_unmount(site, host);
  ASSERT_STATUS(site_put(site, mount_writer(site), "key", 1), QFS_OK);
  g_assert_cmpuint(timestamp_of(site, "key"), >, deleted);
}

void quota_add(void) {
  harness_add("/etcd/quota/renewals-do-not-wait-for-data", test_renewals_do_not_wait_for_data);
  harness_add("/etcd/quota/renewals-are-slowed", test_renewals_are_slowed);
  harness_add("/etcd/quota/auto-compaction", test_writers_await_auto_compaction);
  harness_add("/etcd/quota/job-queue", test_job_queue_never_fills_the_store);
  harness_add("/etcd/quota/few-tombstones-stay", test_few_tombstones_stay_in_a_full_store);
  harness_add("/etcd/quota/timestamps-rise-after-a-purge", test_timestamps_rise_after_a_purge);
  harness_add("/etcd/quota/overwriting-is-slowed", test_overwriting_is_slowed);
  harness_add("/etcd/quota/full-store-recovers", test_full_store_recovers);
  harness_add("/etcd/quota/deleting-copies-few-blobs", test_deleting_copies_few_blobs);
  harness_add("/etcd/quota/copies-of-a-compaction-fit", test_copies_of_a_compaction_fit);
  harness_add("/etcd/quota/names-do-not-wait-for-data", test_names_do_not_wait_for_data);
  harness_add("/etcd/quota/uploads-take-turns", test_uploads_take_turns);
  harness_add("/etcd/quota/idle-upload-delays-nobody", test_idle_upload_delays_nobody);
}
