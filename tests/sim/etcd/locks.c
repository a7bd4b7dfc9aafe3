/* locks.c - scenarios for file locks: hosts that are away, a full etcd, closes and waiters. */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#define JOB 7
#define OTHER 8
#define AWAY_MS 20000

#define ASSERT_STATUS(status, expected) g_assert_cmpint(status, ==, expected)

/* A request that the scenario does not wait for. */
typedef struct {
  gboolean is_answered;
  QfsStatus status;
  gint is_interrupted;
} Pending;

static QfsRequest *lock_request(guint64 number, QfsLockMode mode, guint flags) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LOCK, NULL, NULL, NULL);
  request->lock.number = number;
  request->lock.wanted = (QfsLock){mode, .owner = 1};
  request->flags.lock = flags;
  return request;
}

static QfsStatus set_lock(Site *site, Host *host, guint64 number, QfsLockMode mode, guint flags) {
  QfsRequest *request = lock_request(number, mode, flags);
  const QfsStatus status = site_submit(site, host, request);
  qfs_request_free(request);
  return status;
}

static QfsStatus take(Site *site, Host *host, guint64 number) {
  return set_lock(site, host, number, QFS_LOCK_EXCLUSIVE, 0);
}

static QfsStatus test_lock(Site *site, Host *host, guint64 number) {
  return set_lock(site, host, number, QFS_LOCK_EXCLUSIVE, QFS_LOCK_TEST);
}

static void release(Site *site, Host *host, guint64 number) {
  ASSERT_STATUS(set_lock(site, host, number, QFS_LOCK_NONE, 0), QFS_OK);
}

static void note_answer(QfsRequest *request, gpointer data) {
  Pending *pending = data;
  pending->is_answered = TRUE;
  pending->status = request->status;
  qfs_request_free(request);
}

/* Submits a request without waiting for the answer. */
static void begin(Host *host, QfsRequest *request, Pending *pending) {
  *pending = (Pending){0};
  request->done = note_answer;
  request->user_data = pending;
  request->is_interrupted = &pending->is_interrupted;
  etcd_host_submit(host->product, request);
}

static void begin_taking(Host *host, guint flags, Pending *pending) {
  begin(host, lock_request(JOB, QFS_LOCK_EXCLUSIVE, flags), pending);
}

static gboolean is_granted(const Pending *pending) {
  return pending->is_answered && pending->status == QFS_OK;
}

static guint count_keys(const Site *site, const char *table) {
  g_autoptr(GArray) rows = server_rows(site->live.server, table, G_MAXINT64);
  return rows->len;
}

static Host *mount_holder(Site *site, MountFlags flags) {
  Host *holder = site_mount(site, &site->live, flags | MOUNT_NO_BUCKET);
  ASSERT_STATUS(take(site, holder, JOB), QFS_OK);
  return holder;
}

static Host *mount_other(Site *site, MountFlags flags) {
  return site_mount(site, &site->live, flags | MOUNT_NO_BUCKET);
}

/* ---- A host is away ---- */

/* Disconnects the host for AWAY_MS, and returns when half of that time has passed. */
static void disconnect(Site *site, Host *host) {
  host->cut_until_us = site->live.now_us + AWAY_MS * MS;
  site_run(site, AWAY_MS / 2);
}

static void commit_and_compact(Site *site, Host *host) {
  ASSERT_STATUS(site_put(site, host, "elsewhere", 1), QFS_OK);
  site->live.server->compacted = site->live.server->revision;
}

static void test_survives_compaction(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  disconnect(site, holder);
  ASSERT_STATUS(test_lock(site, other, JOB), QFS_OK);
  commit_and_compact(site, other);
  site_run(site, AWAY_MS);
  g_assert_cmpuint(holder->product->mirror.gaps, ==, 2);
  ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_OK);
  ASSERT_STATUS(take(site, other, JOB), QFS_BUSY);
}

static void test_loss_is_noticed_after_compaction(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  disconnect(site, holder);
  ASSERT_STATUS(take(site, other, JOB), QFS_OK);
  release(site, other, JOB);
  commit_and_compact(site, other);
  site_run(site, AWAY_MS);
  ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_IO);
  release(site, holder, JOB);
  ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_OK);
}

typedef enum {
  LOCK_KEPT,
  LOCK_RELEASED,
  LOCK_TAKEN_OVER,
  LOCK_TAKEN_OVER_AND_RELEASED,
  CALLER_KILLED,
} Fate;

/* Returns a change of the file "state" of the given kind, or NULL after the last kind. */
static QfsRequest *change_request(guint kind) {
  static const QfsRequestType types[] = {
      QFS_REQUEST_WRITE,  QFS_REQUEST_WRITE,  QFS_REQUEST_WRITE, QFS_REQUEST_SETATTR,
      QFS_REQUEST_REMOVE, QFS_REQUEST_RENAME, QFS_REQUEST_LINK,  QFS_REQUEST_CREATE};
  static const guint write_flags[] = {QFS_WRITE_APPEND, QFS_WRITE_REPLACE | QFS_WRITE_PUT,
                                      QFS_WRITE_REPLACE | QFS_WRITE_DEFERRED};
  if (kind == G_N_ELEMENTS(types))
    return NULL;
  QfsRequest *request =
      qfs_request_new(types[kind], types[kind] == QFS_REQUEST_CREATE ? "new" : "state", NULL, NULL);
  if (request->type == QFS_REQUEST_WRITE) {
    request->flags.write = write_flags[kind];
    request->write.data = g_bytes_new_static("old", 3);
  } else if (request->type == QFS_REQUEST_SETATTR) {
    request->setattr.mask = QFS_ATTR_SIZE;
  } else if (request->type == QFS_REQUEST_RENAME) {
    request->rename.key2 = g_strdup("new");
  } else if (request->type == QFS_REQUEST_LINK) {
    request->link.key2 = g_strdup("new");
  } else if (request->type == QFS_REQUEST_CREATE) {
    request->create.kind = QFS_KIND_VALUE;
  }
  return request;
}

/* Returns TRUE if the store has no trace of any change_request. */
static gboolean is_unchanged(Site *site, Host *host) {
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, "state", NULL, NULL);
  const gboolean is_intact = site_submit(site, host, get) == QFS_OK && get->record->attr.size == 1;
  qfs_request_free(get);
  return is_intact && site_get(site, host, "new") == QFS_NOT_FOUND;
}

/* Submits `request` at the start of an outage that ends the host's session, and returns its status. */
static QfsStatus change_across_outage(QfsRequest *request, Fate fate) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  Pending change, releasing;
  holder->config.timeout_ms = 3 * AWAY_MS;
  ASSERT_STATUS(site_put(site, other, "state", 1), QFS_OK);
  site_run(site, 100);
  holder->cut_until_us = site->live.now_us + AWAY_MS * MS;
  begin(holder, request, &change);
  site_run(site, AWAY_MS / 2);
  g_assert_false(change.is_answered);
  if (fate == LOCK_TAKEN_OVER || fate == LOCK_TAKEN_OVER_AND_RELEASED)
    ASSERT_STATUS(take(site, other, JOB), QFS_OK);
  if (fate == LOCK_RELEASED || fate == LOCK_TAKEN_OVER_AND_RELEASED)
    begin(holder, lock_request(JOB, QFS_LOCK_NONE, 0), &releasing);
  change.is_interrupted = fate == CALLER_KILLED;
  site_run(site, 2 * AWAY_MS);
  g_assert_true(change.is_answered);
  g_assert_cmpint(is_unchanged(site, other), ==, change.status != QFS_OK);
  return change.status;
}

static void assert_every_change(Fate fate, QfsStatus expected) {
  QfsRequest *request;
  for (guint kind = 0; (request = change_request(kind)) != NULL; kind++)
    ASSERT_STATUS(change_across_outage(request, fate), expected);
}

static void test_pending_change_ends_with_its_lock(void) {
  assert_every_change(LOCK_RELEASED, QFS_NO_QUORUM);
  assert_every_change(LOCK_TAKEN_OVER, QFS_IO);
  assert_every_change(LOCK_TAKEN_OVER_AND_RELEASED, QFS_NO_QUORUM);
}

static void test_pending_change_survives_with_its_lock(void) {
  assert_every_change(LOCK_KEPT, QFS_OK);
}

static void test_pending_change_ends_with_its_caller(void) {
  assert_every_change(CALLER_KILLED, QFS_CANCELED);
}

static void test_taken_while_the_holder_returns(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  disconnect(site, holder);
  holder->latency_us = 50 * MS;
  while (holder->product->session.count < 2)
    site_run(site, 1);
  /* The commit that publishes the lock again is on its way, and the holder misses what follows. */
  holder->watch.func = NULL;
  ASSERT_STATUS(take(site, other, JOB), QFS_OK);
  site_run(site, 200);
  commit_and_compact(site, other);
  site_run(site, AWAY_MS);
  ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_IO);
}

static void revoke_session(Site *site, const Host *host) {
  server_revoke(site->live.server, (gint64)host->product->session.id);
  network_spread(&site->live);
}

/* A stalled leader revokes the leases of healthy hosts. An election may follow, in which no host can
 * start a session. */
static void test_survives_revoked_sessions(void) {
  enum { ONE_REVOKED, ALL_REVOKED, ELECTION_FOLLOWS, N_STALLS };
  for (guint stall = 0; stall < N_STALLS; stall++) {
    g_autoptr(Site) site = site_new();
    Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
    Pending waiter;
    other->config.timeout_ms = AWAY_MS;
    begin_taking(other, QFS_LOCK_WAIT, &waiter);
    site_run(site, 3000);
    holder->latency_us = 50 * MS;
    revoke_session(site, holder);
    if (stall != ONE_REVOKED)
      revoke_session(site, other);
    while (stall == ELECTION_FOLLOWS && other->product->session.id != 0)
      site_run(site, 1);
    if (stall == ELECTION_FOLLOWS)
      holder->cut_until_us = other->cut_until_us = site->live.now_us + 3000 * MS;
    site_run(site, AWAY_MS);
    g_assert_false(waiter.is_answered);
    ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_OK);
    release(site, holder, JOB);
    site_run(site, 500);
    g_assert_true(is_granted(&waiter));
  }
}

static void test_other_sessions_prolong_no_grace(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  Pending waiter;
  begin_taking(other, QFS_LOCK_WAIT, &waiter);
  site_unmount(site, holder);
  for (guint64 job = 0; job < 10; job++, site_run(site, 200)) {
    Host *passing = mount_other(site, 0);
    ASSERT_STATUS(take(site, passing, OTHER + job), QFS_OK);
    site_unmount(site, passing);
  }
  g_assert_true(is_granted(&waiter));
}

static void test_command_collects_abandoned_locks(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  ASSERT_STATUS(take(site, other, OTHER), QFS_OK);
  site_unmount(site, holder);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL);
  ASSERT_STATUS(site_submit(site, other, request), QFS_OK);
  qfs_request_free(request);
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpuint(count_keys(site, ETCD_LOCKS), ==, 1);
  ASSERT_STATUS(site_put(site, other, "result", 1), QFS_OK);
}

static void test_uncertain_downgrade_is_kept(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, MOUNT_LONG_LEASE), *other = mount_other(site, 0);
  holder->watch.func = NULL;
  holder->config.timeout_ms = 100;
  ASSERT_STATUS(set_lock(site, holder, JOB, QFS_LOCK_SHARED, 0), QFS_UNKNOWN);
  ASSERT_STATUS(set_lock(site, other, JOB, QFS_LOCK_SHARED, 0), QFS_OK);
  site_run(site, AWAY_MS);
  ASSERT_STATUS(set_lock(site, other, JOB, QFS_LOCK_SHARED, QFS_LOCK_TEST), QFS_OK);
}

/* In each case etcd applies the commit, but the host does not learn of it in time. */
static void test_late_lock_is_refused(void) {
  const QfsLockMode none = QFS_LOCK_NONE, shared = QFS_LOCK_SHARED, exclusive = QFS_LOCK_EXCLUSIVE;
  const struct {
    QfsLockMode held, wanted;
  } cases[] = {{none, shared},
               {none, exclusive},
               {shared, shared},
               {shared, exclusive},
               {exclusive, exclusive}};
  for (guint i = 0; i < G_N_ELEMENTS(cases); i++) {
    g_autoptr(Site) site = site_new();
    Host *host = mount_other(site, MOUNT_LONG_LEASE), *other = mount_other(site, 0);
    ASSERT_STATUS(set_lock(site, host, JOB, cases[i].held, 0), QFS_OK);
    host->watch.func = NULL;
    host->config.timeout_ms = 100;
    ASSERT_STATUS(set_lock(site, host, JOB, cases[i].wanted, 0), QFS_NO_QUORUM);
    g_assert_cmpuint(count_keys(site, ETCD_LOCKS), ==, 1);
    site_run(site, AWAY_MS);
    ASSERT_STATUS(test_lock(site, other, JOB), cases[i].held == none ? QFS_OK : QFS_BUSY);
    ASSERT_STATUS(set_lock(site, other, JOB, shared, QFS_LOCK_TEST),
                  cases[i].held == exclusive ? QFS_BUSY : QFS_OK);
  }
}

/* ---- etcd is full ---- */

static void assert_still_held(Site *site, Host *holder, Host *other) {
  site_run(site, AWAY_MS);
  ASSERT_STATUS(test_lock(site, other, JOB), QFS_BUSY);
  site->live.server->is_full = site->live.server->is_filling = FALSE;
  site_run(site, 1000);
  ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_OK);
  g_assert_cmpuint(holder->product->session.count, ==, 1);
}

static void test_unlock_while_full(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  ASSERT_STATUS(take(site, holder, OTHER), QFS_OK);
  site->live.server->is_full = TRUE;
  release(site, holder, OTHER);
  site_run(site, 100);
  ASSERT_STATUS(test_lock(site, other, OTHER), QFS_OK);
  ASSERT_STATUS(take(site, other, OTHER), QFS_NO_SPACE);
  assert_still_held(site, holder, other);
}

static void test_close_while_full(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = 1 << 30;
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  site->live.server->is_full = TRUE;
  site_run(site, 3000);
  ASSERT_STATUS(take(site, other, JOB), QFS_BUSY);
  ASSERT_STATUS(set_lock(site, holder, JOB, QFS_LOCK_NONE, QFS_LOCK_CLOSING), QFS_OK);
  Pending contender;
  begin_taking(other, 0, &contender);
  site_run(site, 150);
  release(site, holder, JOB);
  site_run(site, 100);
  g_assert_true(contender.is_answered);
  ASSERT_STATUS(contender.status, QFS_NO_SPACE);
}

static void test_fence_while_full(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  holder->cut_until_us = site->live.now_us + 300 * MS;
  commit_and_compact(site, other);
  site->live.server->is_full = TRUE;
  site_run(site, 2000);
  ASSERT_STATUS(site_put(site, holder, "result", 1), QFS_NO_SPACE);
  assert_still_held(site, holder, other);
}

static void test_acknowledgement_while_full(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  holder->config.etcd.read_leases = TRUE;
  while (count_keys(site, ETCD_READ_PERMITS) == 0) {
    ASSERT_STATUS(site_get(site, holder, "read"), QFS_NOT_FOUND);
    site_run(site, 10);
  }
  site->live.server->is_filling = TRUE;
  ASSERT_STATUS(site_put(site, other, "read", 1), QFS_OK);
  ASSERT_STATUS(site_get(site, holder, "read"), QFS_OK);
  assert_still_held(site, holder, other);
}

/* ---- Closing and waiting ---- */

static void test_closing_lock_is_awaited(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *other = mount_other(site, 0);
  holder->latency_us = 100 * MS;
  /* No release follows the first announcement, because a duplicate was closed. */
  ASSERT_STATUS(set_lock(site, holder, JOB, QFS_LOCK_NONE, QFS_LOCK_CLOSING), QFS_OK);
  const gint64 asked_us = site->live.now_us;
  ASSERT_STATUS(take(site, other, JOB), QFS_BUSY);
  g_assert_cmpint(site->live.now_us - asked_us, <, 1000 * MS);
  ASSERT_STATUS(set_lock(site, holder, JOB, QFS_LOCK_NONE, QFS_LOCK_CLOSING), QFS_OK);
  Pending contender;
  begin_taking(other, 0, &contender);
  site_run(site, 150);
  release(site, holder, JOB);
  site_run(site, 100);
  g_assert_true(is_granted(&contender));
}

static void test_waiters_are_served_in_order(void) {
  g_autoptr(Site) site = site_new();
  Host *hosts[] = {mount_holder(site, 0), mount_other(site, 0), mount_other(site, 0)};
  Pending waiters[G_N_ELEMENTS(hosts)];
  hosts[1]->latency_us = 20 * MS;
  for (guint i = 1; i < G_N_ELEMENTS(hosts); i++, site_run(site, 200))
    begin_taking(hosts[i], QFS_LOCK_WAIT, &waiters[i]);
  for (guint turn = 0; turn < 9; turn++) {
    const guint holder = turn % G_N_ELEMENTS(hosts), next = (turn + 1) % G_N_ELEMENTS(hosts);
    release(site, hosts[holder], JOB);
    begin_taking(hosts[holder], QFS_LOCK_WAIT, &waiters[holder]);
    site_run(site, AWAY_MS / 2);
    for (guint i = 0; i < G_N_ELEMENTS(hosts); i++)
      g_assert_true(i == next ? is_granted(&waiters[i]) : !waiters[i].is_answered);
  }
  for (guint i = 0; i < G_N_ELEMENTS(hosts); i++)
    waiters[i].is_interrupted = TRUE;
  site_run(site, 1000);
  ASSERT_STATUS(waiters[1].status, QFS_BUSY);
  g_assert_cmpuint(count_keys(site, ETCD_LOCK_WAITERS), ==, 0);
}

static void test_blocked_waiter_delays_nobody(void) {
  g_autoptr(Site) site = site_new();
  Host *reader = mount_other(site, 0), *writer = mount_other(site, 0);
  Host *nested = mount_other(site, 0);
  Pending waiter;
  ASSERT_STATUS(set_lock(site, reader, JOB, QFS_LOCK_SHARED, 0), QFS_OK);
  begin_taking(writer, QFS_LOCK_WAIT, &waiter);
  site_run(site, 100);
  const gint64 asked_us = site->live.now_us;
  ASSERT_STATUS(set_lock(site, nested, JOB, QFS_LOCK_SHARED, QFS_LOCK_WAIT), QFS_OK);
  g_assert_cmpint(site->live.now_us - asked_us, <, 100 * MS);
  release(site, nested, JOB);
  release(site, reader, JOB);
  site_run(site, 100);
  g_assert_true(is_granted(&waiter));
}

static void test_silent_waiter_loses_its_place(void) {
  g_autoptr(Site) site = site_new();
  Host *holder = mount_holder(site, 0), *silent = mount_other(site, MOUNT_LONG_LEASE);
  Pending first, second;
  begin_taking(silent, QFS_LOCK_WAIT, &first);
  site_run(site, 100);
  silent->asleep_until_us = site->live.now_us + AWAY_MS * MS;
  release(site, holder, JOB);
  begin_taking(holder, QFS_LOCK_WAIT, &second);
  site_run(site, AWAY_MS / 2);
  g_assert_true(is_granted(&second));
  release(site, holder, JOB);
  site_run(site, AWAY_MS);
  g_assert_true(is_granted(&first));
}

void locks_add(void) {
  harness_add("/etcd/lock/survives-compaction", test_survives_compaction);
  harness_add("/etcd/lock/loss-is-noticed-after-compaction", test_loss_is_noticed_after_compaction);
  harness_add("/etcd/lock/pending-change-ends-with-its-lock",
              test_pending_change_ends_with_its_lock);
  harness_add("/etcd/lock/pending-change-survives-with-its-lock",
              test_pending_change_survives_with_its_lock);
  harness_add("/etcd/lock/pending-change-ends-with-its-caller",
              test_pending_change_ends_with_its_caller);
  harness_add("/etcd/lock/taken-while-the-holder-returns", test_taken_while_the_holder_returns);
  harness_add("/etcd/lock/survives-revoked-sessions", test_survives_revoked_sessions);
  harness_add("/etcd/lock/other-sessions-prolong-no-grace", test_other_sessions_prolong_no_grace);
  harness_add("/etcd/lock/command-collects-abandoned-locks", test_command_collects_abandoned_locks);
  harness_add("/etcd/lock/uncertain-downgrade-is-kept", test_uncertain_downgrade_is_kept);
  harness_add("/etcd/lock/late-lock-is-refused", test_late_lock_is_refused);
  harness_add("/etcd/lock/unlock-while-full", test_unlock_while_full);
  harness_add("/etcd/lock/close-while-full", test_close_while_full);
  harness_add("/etcd/lock/fence-while-full", test_fence_while_full);
  harness_add("/etcd/lock/acknowledgement-while-full", test_acknowledgement_while_full);
  harness_add("/etcd/lock/closing-lock-is-awaited", test_closing_lock_is_awaited);
  harness_add("/etcd/lock/waiters-are-served-in-order", test_waiters_are_served_in_order);
  harness_add("/etcd/lock/blocked-waiter-delays-nobody", test_blocked_waiter_delays_nobody);
  harness_add("/etcd/lock/silent-waiter-loses-its-place", test_silent_waiter_loses_its_place);
}
