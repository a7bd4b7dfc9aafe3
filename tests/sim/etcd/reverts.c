/* reverts.c - scenarios in which the virtual machine of a host returns to a snapshot.
 *
 * The simulator cannot rewind a host. Instead it suspends the host at the snapshot, and writes to
 * etcd what the host would have committed afterwards. The host resumes without a memory of that.
 */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#define AWAY_MS 3000
#define LOCKED_FILE 7
#define FORGOTTEN_SERIALS 1000

/* The way in which the host can learn what has happened since the snapshot. */
typedef enum { WATCH_REPLAYS, HISTORY_COMPACTED, SESSION_ENDED, N_RETURNS } Return;

static void suspend(Site *site, Host *host) {
  site_run(site, 100);
  host->asleep_until_us = site->live.now_us + AWAY_MS * MS;
}

/* Makes a commit of the suspended host, which releases all locks. Returns the ID of the commit. */
static QfsObjectId commit_with_serial(Site *site, const Host *host, guint64 serial) {
  const EtcdSession *session = &host->product->session;
  EtcdHead head = etcd_head_decode(server_value(site->live.server, ETCD_HEAD, G_MAXINT64));
  head.commit = (QfsObjectId){session->id, serial};
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_delete(txn->then, ETCD_LOCKS, etcd_end_of(ETCD_LOCKS).text);
  etcd_put(txn->then, ETCD_HEAD, etcd_head_encode(&head));
  etcd_put(txn->then, etcd_key(ETCD_WITNESSES, head.witness).text, qfs_bytes_none());
  g_ptr_array_unref(server_txn(site->live.server, txn).ranges);
  network_spread(&site->live);
  g_bytes_unref(head.note);
  return head.commit;
}

static QfsObjectId commit_as(Site *site, const Host *host) {
  return commit_with_serial(site, host, host->product->session.last_serial + FORGOTTEN_SERIALS);
}

static void resume(Site *site, Host *host, Host *other, Return how) {
  if (how == SESSION_ENDED)
    server_revoke(site->live.server, (gint64)host->product->session.id);
  g_assert_cmpint(site_put(site, other, "elsewhere", 1), ==, QFS_OK);
  if (how != WATCH_REPLAYS)
    site->live.server->compacted = site->live.server->revision;
  site_run(site, 2 * AWAY_MS);
}

static QfsRecord *look_up(Site *site, Host *host, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  QfsRecord *record = qfs_record_ref(request->record);
  qfs_request_free(request);
  return record;
}

static QfsRecord *create(Site *site, Host *host, const char *key) {
  g_assert_cmpint(site_put(site, host, key, SITE_LARGE_BYTES), ==, QFS_OK);
  return look_up(site, host, key);
}

static void test_file_numbers_are_not_reused(void) {
  for (Return how = 0; how < N_RETURNS; how++) {
    g_autoptr(Site) site = site_new();
    Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
    Host *other = site_mount(site, &site->live, 0);
    g_autoptr(QfsRecord) before = create(site, host, "before");
    suspend(site, host);
    const guint64 reserved_end = host->product->numbers.end;
    commit_as(site, host);
    resume(site, host, other, how);
    g_autoptr(QfsRecord) after = create(site, host, "after");
    g_assert_cmpuint(before->number, <, reserved_end);
    g_assert_cmpuint(after->number, >=, reserved_end);
  }
}

static void test_object_ids_are_not_reused(void) {
  for (Return how = 0; how < N_RETURNS; how++) {
    g_autoptr(Site) site = site_new();
    Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
    Host *other = site_mount(site, &site->live, 0);
    suspend(site, host);
    const QfsObjectId last = commit_as(site, host);
    resume(site, host, other, how);
    g_autoptr(QfsRecord) after = create(site, host, "after");
    g_assert_true(after->object.placement != last.placement || after->object.unique > last.unique);
    /* A compaction alone is common, and must not cost a host its session. */
    g_assert_cmpuint(host->product->session.count, ==, how == HISTORY_COMPACTED ? 1 : 2);
  }
}

static void note_status(QfsRequest *request, gpointer status) {
  *(QfsStatus *)status = request->status;
  qfs_request_free(request);
}

/* Begins to create the file "after". *status is QFS_UNKNOWN until the answer. */
static void begin_put(Host *host, gsize size, char filler, QfsStatus *status) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, "after", note_status, status);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE;
  request->write.data = g_bytes_new_take(g_strnfill(size, filler), size);
  *status = QFS_UNKNOWN;
  etcd_host_submit(host->product, request);
}

static void assert_content(Site *site, Host *host, const char *key, char filler) {
  g_autoptr(QfsRecord) record = look_up(site, host, key);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, key, NULL, NULL);
  request->read.version = qfs_record_ref(record);
  request->read.length = QFS_CHUNK_SIZE;
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  g_autofree char *expected = g_strnfill(QFS_CHUNK_SIZE, filler);
  g_assert_cmpmem(g_bytes_get_data(request->read.data, NULL), g_bytes_get_size(request->read.data),
                  expected, QFS_CHUNK_SIZE);
  qfs_request_free(request);
}

/* The host writes before its watch shows what it has forgotten. Its counters are set back by hand. */
static void write_with_used_ids(gboolean repeats_number, char filler, Return how) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  Host *other = site_mount(site, &site->live, 0);
  g_assert_cmpint(site_get(site, host, "after"), ==, QFS_NOT_FOUND);
  guint64 *counter =
      repeats_number ? &host->product->numbers.next : &host->product->session.last_serial;
  qfs_record_unref(create(site, host, "first"));
  const guint64 at_snapshot = *counter;
  g_autoptr(QfsRecord) forgotten = create(site, host, "forgotten");
  *counter = at_snapshot;
  host->watch.func = NULL;
  commit_as(site, host);
  QfsStatus status;
  begin_put(host, SITE_LARGE_BYTES, filler, &status);
  site_run(site, 20);
  resume(site, host, other, how);
  g_assert_cmpint(status, ==, QFS_OK);
  g_autoptr(QfsRecord) after = look_up(site, other, "after");
  g_assert_cmpuint(after->number, !=, forgotten->number);
  g_assert_false(qfs_object_equal(after->object, forgotten->object));
  assert_content(site, other, "forgotten", 'x');
  assert_content(site, other, "after", filler);
}

static void test_early_write_destroys_nothing(void) {
  for (Return how = 0; how < N_RETURNS; how++) {
    write_with_used_ids(TRUE, 'y', how);
    write_with_used_ids(FALSE, 'y', how);
    write_with_used_ids(FALSE, 'x', how);
  }
}

static void test_forgotten_commit_confirms_no_write(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  Host *other = site_mount(site, &site->live, 0);
  g_assert_cmpint(site_get(site, host, "after"), ==, QFS_NOT_FOUND);
  qfs_record_unref(create(site, host, "first"));
  host->cut_until_us = site->live.now_us + 500 * MS;
  QfsStatus status;
  begin_put(host, 1, 'y', &status);
  g_assert_cmpuint(g_hash_table_size(host->product->commits.by_serial), ==, 1);
  commit_with_serial(site, host, host->product->session.last_serial);
  site_run(site, 2 * AWAY_MS);
  g_assert_cmpint(status, ==, QFS_OK);
  g_assert_cmpint(site_get(site, other, "after"), ==, QFS_OK);
}

static QfsStatus take_lock(Site *site, Host *host) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LOCK, NULL, NULL, NULL);
  request->lock.number = LOCKED_FILE;
  request->lock.wanted = (QfsLock){QFS_LOCK_EXCLUSIVE, .owner = 1};
  const QfsStatus status = site_submit(site, host, request);
  qfs_request_free(request);
  return status;
}

static void test_released_lock_is_lost(void) {
  for (Return how = 0; how < N_RETURNS; how++) {
    g_autoptr(Site) site = site_new();
    Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
    Host *other = site_mount(site, &site->live, 0);
    g_assert_cmpint(take_lock(site, host), ==, QFS_OK);
    suspend(site, host);
    commit_as(site, host);
    site_run(site, 100);
    g_assert_cmpint(take_lock(site, other), ==, QFS_OK);
    resume(site, host, other, how);
    g_assert_cmpint(site_put(site, host, "result", 1), ==, QFS_IO);
  }
}

/* A host has no file numbers between two sessions, and a full etcd grants no new session. */
static void test_full_etcd_refuses_a_new_file(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, 0);
  site->live.server->is_full = TRUE;
  server_revoke(site->live.server, (gint64)host->product->session.id);
  network_spread(&site->live);
  site_run(site, AWAY_MS);
  g_assert_cmpint(site_put(site, host, "new", 1), ==, QFS_NO_SPACE);
}

void reverts_add(void) {
  harness_add("/etcd/revert/file-numbers-are-not-reused", test_file_numbers_are_not_reused);
  harness_add("/etcd/revert/object-ids-are-not-reused", test_object_ids_are_not_reused);
  harness_add("/etcd/revert/early-write-destroys-nothing", test_early_write_destroys_nothing);
  harness_add("/etcd/revert/forgotten-commit-confirms-no-write",
              test_forgotten_commit_confirms_no_write);
  harness_add("/etcd/revert/released-lock-is-lost", test_released_lock_is_lost);
  harness_add("/etcd/revert/full-etcd-refuses-a-new-file", test_full_etcd_refuses_a_new_file);
}
