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
static QfsObjectId commit_as(Site *site, const Host *host) {
  const EtcdSession *session = &host->product->session;
  EtcdHead head = etcd_head_decode(server_value(site->live.server, ETCD_HEAD, G_MAXINT64));
  head.commit = (QfsObjectId){session->id, session->last_serial + FORGOTTEN_SERIALS};
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_delete(txn->then, ETCD_LOCKS, etcd_end_of(ETCD_LOCKS).text);
  etcd_put(txn->then, ETCD_HEAD, etcd_head_encode(&head));
  etcd_put(txn->then, etcd_key(ETCD_WITNESSES, head.witness).text, qfs_bytes_none());
  g_ptr_array_unref(server_txn(site->live.server, txn).ranges);
  network_spread(&site->live);
  g_bytes_unref(head.note);
  return head.commit;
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
  harness_add("/etcd/revert/released-lock-is-lost", test_released_lock_is_lost);
  harness_add("/etcd/revert/full-etcd-refuses-a-new-file", test_full_etcd_refuses_a_new_file);
}
