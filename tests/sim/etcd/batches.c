/* batches.c - scenarios for QFS_REQUEST_BATCH on the etcd engine. check_hosts.c checks batches in the
 * random runs. */
#include "operator.h"

#include "cluster/etcd/protocol/trash_row.h"
#include "tests/sim/scenarios/harness.h"

#include <sys/stat.h>

#define KEYS QFS_BATCH_KEYS_MAX
#define DIRS QFS_BATCH_DIRECTORIES_MAX
#define ASSERT_STATUS(status, expected) g_assert_cmpint(status, ==, expected)

G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRequest, qfs_request_free)

static QfsRequest *sized_put(const char *key, gsize size, char filler) {
  g_autofree char *value = g_strnfill(size, filler);
  return harness_put_step(key, value);
}

static QfsStatus run(Site *site, Host *host, QfsRequest *request) {
  g_autoptr(QfsRequest) owned = request;
  return site_submit(site, host, owned);
}

static void note_answer(QfsRequest *request, gpointer is_answered) {
  *(gboolean *)is_answered = TRUE;
}

static void begin(Host *host, QfsRequest *request, gboolean *is_answered) {
  *is_answered = FALSE;
  request->done = note_answer;
  request->user_data = is_answered;
  etcd_host_submit(host->product, request);
}

/* ---- The limits of an etcd transaction ---- */

/* Creates directories, and returns a batch that creates as many keys in them as it may. */
static QfsRequest *widest_batch(Site *site, Host *host) {
  GPtrArray *steps = g_ptr_array_new();
  for (guint i = 0; i < DIRS; i++) {
    const char name[] = {(char)('a' + i), '\0'};
    g_autoptr(QfsRequest) mkdir = qfs_request_new(QFS_REQUEST_CREATE, name, NULL, NULL);
    mkdir->create = (QfsCreateRequest){.kind = QFS_KIND_DIRECTORY, .file.attr.mode = S_IFDIR};
    ASSERT_STATUS(site_submit(site, host, mkdir), QFS_OK);
    for (guint k = 0; k < KEYS / DIRS; k++) {
      const char leaf[] = {(char)('a' + k), '\0'};
      g_autofree char *key = qfs_key_in(mkdir->record->number, leaf);
      g_ptr_array_add(steps, sized_put(key, 1000, 'x'));
    }
  }
  QfsRequest *batch = harness_batch_of(steps);
  batch->dates_directories = TRUE;
  batch->now_ns = etcd_host_now_ns(host->product) + G_GINT64_CONSTANT(2000000000);
  return batch;
}

/* The new host fetches the directories one by one, and other files take numbers in between. */
static void test_scattered_numbers_fit(void) {
  g_autoptr(Site) site = site_new();
  g_autoptr(QfsRequest) batch = widest_batch(site, site_mount(site, &site->live, 0));
  Host *host = site_mount(site, &site->live, 0);
  gboolean is_answered;
  host->latency_us = 5 * MS;
  for (begin(host, batch, &is_answered); !is_answered; site_run(site, 1))
    etcd_numbers_take(&host->product->numbers);
  ASSERT_STATUS(batch->status, QFS_OK);
}

/* A file has the last of the batch's numbers, as it may after the host has returned to a snapshot. */
static void test_used_number_is_not_committed(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, 0);
  ASSERT_STATUS(site_put(site, host, "before", 1), QFS_OK);
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  const EtcdKey place = etcd_key(ETCD_PLACES, host->product->numbers.next + 1);
  etcd_put(txn->then, place.text, qfs_bytes_none());
  g_ptr_array_unref(server_txn(site->live.server, txn).ranges);
  network_spread(&site->live);
  run(site, host, HARNESS_BATCH(sized_put("a", 1, 'x'), sized_put("b", 1, 'x')));
  g_assert_cmpuint(g_bytes_get_size(server_value(site->live.server, place.text, G_MAXINT64)), ==,
                   0);
}

/* Another host has just deleted the last key. The batch must not replace that tombstone with an older
 * version. */
static void test_merged_conditions_notice_a_tombstone(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE),
       *other = site_mount(site, &site->live, 0);
  g_autoptr(QfsRequest) batch = widest_batch(site, host);
  QfsRequest *last = batch->batch.steps->pdata[KEYS - 1];
  const char *key = last->key;
  gboolean is_answered;
  last->flags.write |= QFS_WRITE_TIMESTAMP;
  last->write.timestamp = 1;
  batch->now_ns = 0;
  batch->dates_directories = FALSE;
  host->asleep_until_us = site->live.now_us + 500 * MS; /* The host misses the deletion. */
  ASSERT_STATUS(site_remove(site, other, key), QFS_OK);
  begin(host, batch, &is_answered);
  while (!is_answered)
    site_run(site, 1);
  ASSERT_STATUS(batch->status, QFS_STALE);
  g_assert_cmpuint(host->product->conflicts, ==, 1);
}

/* ---- Other writers ---- */

typedef struct {
  Host *host;
  const char *key;
  gboolean stops, has_stopped;
} Writer;

static void write_again(QfsRequest *previous, gpointer data) {
  Writer *writer = data;
  qfs_request_free(previous);
  writer->has_stopped = writer->stops;
  if (writer->stops)
    return;
  QfsRequest *put = sized_put(writer->key, 1, 'x');
  put->done = write_again;
  put->user_data = writer;
  etcd_host_submit(writer->host->product, put);
}

/* Runs a batch on `host` while its second and third keys are written without a pause. */
static QfsStatus run_among_writers(Site *site, Host *host, Host *first, Host *second) {
  Writer writers[] = {{first, "b", FALSE, FALSE}, {second, "c", FALSE, FALSE}};
  write_again(NULL, &writers[0]);
  write_again(NULL, &writers[1]);
  site_run(site, 100);
  const QfsStatus status =
      run(site, host,
          HARNESS_BATCH(sized_put("a", 1, 'y'), sized_put("b", 1, 'y'), sized_put("c", 1, 'y')));
  writers[0].stops = writers[1].stops = TRUE;
  while (!writers[0].has_stopped || !writers[1].has_stopped)
    site_run(site, 1);
  return status;
}

static void test_own_writers_cause_no_conflict(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, 0);
  ASSERT_STATUS(run_among_writers(site, host, host, host), QFS_OK);
  g_assert_cmpuint(host->product->conflicts, ==, 0);
}

static void test_starving_batch_is_busy(void) {
  g_autoptr(Site) site = site_new();
  Host *slow = site_mount(site, &site->live, MOUNT_LONG_LEASE),
       *first = site_mount(site, &site->live, 0), *second = site_mount(site, &site->live, 0);
  slow->latency_us = 50 * MS;
  ASSERT_STATUS(run_among_writers(site, slow, first, second), QFS_BUSY);
  ASSERT_STATUS(site_get(site, first, "a"), QFS_NOT_FOUND);
}

/* ---- Space, the trash and deadlines ---- */

static void test_full_store_admits_only_deletions(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = 4 << 20;
  Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_DEFAULT_SETTINGS);
  QfsStatus status = QFS_OK;
  for (guint i = 0; status == QFS_OK; i++) {
    g_autofree char *key = g_strdup_printf("file%u", i);
    status = site_put(site, host, key, QFS_CHUNK_SIZE / 2);
  }
  ASSERT_STATUS(status, QFS_NO_SPACE);
  ASSERT_STATUS(
      run(site, host, HARNESS_BATCH(harness_delete_step("file0"), sized_put("new", 60000, 'x'))),
      QFS_NO_SPACE);
  ASSERT_STATUS(site_get(site, host, "file0"), QFS_OK);
  ASSERT_STATUS(
      run(site, host, HARNESS_BATCH(harness_delete_step("absent"), harness_delete_step("file0"))),
      QFS_OK);
  ASSERT_STATUS(site_get(site, host, "file0"), QFS_NOT_FOUND);
}

typedef struct {
  guint deleted, replaced, losses, not_kept;
} TrashCount;

/* Replaces `n_puts` of 64 values of 60 kB and deletes the others, on an etcd with this limit on a request. */
static TrashCount change_large_values(guint n_puts, gsize request_bytes_max) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_DEFAULT_SETTINGS);
  GPtrArray *steps = g_ptr_array_new();
  for (guint i = 0; i < KEYS; i++) {
    g_autofree char *key = g_strdup_printf("%02u", i);
    ASSERT_STATUS(site_put(site, host, key, 60000), QFS_OK);
    g_ptr_array_add(steps, i < n_puts ? sized_put(key, 1, 'y') : harness_delete_step(key));
  }
  site->live.server->put_bytes_max = request_bytes_max;
  ASSERT_STATUS(run(site, host, harness_batch_of(steps)), QFS_OK);
  g_assert_nonnull(server_value(site->live.server, ETCD_TRASH_REFUSED, G_MAXINT64));
  TrashCount count = {.not_kept = (guint)host->product->trash.not_kept};
  g_autoptr(GArray) rows = server_rows(site->live.server, ETCD_TRASH, G_MAXINT64);
  for (guint i = 0; i < rows->len; i++) {
    g_autoptr(QfsRecord) row =
        etcd_trash_row_decode(&g_array_index(rows, EtcdRow, i), NULL, NULL, NULL);
    ++*(qfs_record_is_loss(row)            ? &count.losses
        : qfs_trash_entry_is_replaced(row) ? &count.replaced
                                           : &count.deleted);
  }
  g_assert_cmpuint(count.deleted + count.losses, ==, KEYS - n_puts);
  g_assert_cmpuint(count.deleted + count.replaced + count.not_kept, ==, KEYS);
  return count;
}

static void test_trash_keeps_what_fits(void) {
  g_assert_cmpuint(change_large_values(0, ETCD_REQUEST_BYTES_MAX).deleted, >=, 20);
  const TrashCount mixed = change_large_values(KEYS - 10, ETCD_REQUEST_BYTES_MAX);
  g_assert_cmpuint(mixed.deleted, ==, 10);
  g_assert_cmpuint(mixed.replaced, >=, 10);
  g_assert_cmpuint(change_large_values(KEYS - 10, 100000).losses, ==, 10);
}

static QfsStatus expire(Site *site, Host *host, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = QFS_REMOVE_EXPIRED;
  return run(site, host, request);
}

/* The writer's clock lags by 6 s, which must shorten neither lifetime. */
static void test_paused_host_gets_every_lease(void) {
  g_autoptr(Site) site = site_new();
  Host *reaper = site_mount(site, &site->live, MOUNT_LONG_LEASE),
       *paused = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  site_run(site, 10000);
  paused->product->clock.offset_us -= 6000 * MS;
  paused->skew_ms -= 6000;
  QfsRequest *early = sized_put("b", 1, 'x'), *late = sized_put("c", 1, 'x');
  early->write.deadline_ms = etcd_host_now_ns(paused->product) / 1000000 + 8000;
  late->write.deadline_ms = early->write.deadline_ms + 1000;
  ASSERT_STATUS(run(site, paused, HARNESS_BATCH(sized_put("a", 1, 'x'), early, late)), QFS_OK);
  site_run(site, 7800);
  ASSERT_STATUS(expire(site, reaper, "b"), QFS_STALE);
  site_run(site, 1000);
  ASSERT_STATUS(expire(site, reaper, "b"), QFS_OK);
  ASSERT_STATUS(expire(site, reaper, "c"), QFS_STALE);
  site_run(site, 400);
  ASSERT_STATUS(expire(site, reaper, "c"), QFS_OK);
}

void batches_add(void) {
  harness_add("/etcd/batch/scattered-numbers-fit", test_scattered_numbers_fit);
  harness_add("/etcd/batch/used-number-is-not-committed", test_used_number_is_not_committed);
  harness_add("/etcd/batch/merged-conditions-notice-a-tombstone",
              test_merged_conditions_notice_a_tombstone);
  harness_add("/etcd/batch/own-writers-cause-no-conflict", test_own_writers_cause_no_conflict);
  harness_add("/etcd/batch/starving-batch-is-busy", test_starving_batch_is_busy);
  harness_add("/etcd/batch/full-store-admits-only-deletions",
              test_full_store_admits_only_deletions);
  harness_add("/etcd/batch/trash-keeps-what-fits", test_trash_keeps_what_fits);
  harness_add("/etcd/batch/paused-host-gets-every-lease", test_paused_host_gets_every_lease);
}
