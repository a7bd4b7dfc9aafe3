/* restores.c - scenarios in which etcd is restored from a snapshot, either in place or as a second
 * cluster that shares the bucket. The simulated clusters have no cluster IDs and no Raft log, so
 * only the witnesses and the claims distinguish them. */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#define BUMP 1000
#define SLEEP_MS 20000

#define ASSERT_OK(status) g_assert_cmpint(status, ==, QFS_OK)

static QfsOwnership ownership_of(const Host *host) {
  return etcd_ownership_state(&host->product->ownership);
}

static void assert_objects(const Site *site, gboolean with_claims, const char *expected) {
  g_autofree char *objects = site_objects(site, with_claims);
  g_assert_cmpstr(objects, ==, expected);
}

static void assert_stopped(Site *site, Host *host) {
  g_assert_nonnull(host->product->io.loss);
  g_assert_cmpint(etcd_host_current_us(host->product, "saved", 0), <, 0);
  g_assert_cmpint(site_get(site, host, "saved"), ==, QFS_NO_QUORUM);
  g_assert_cmpint(site_put(site, host, "saved", 1), ==, QFS_NO_QUORUM);
}

/* ---- A restore in place ---- */

/* Returns a host that has seen another host's commit, and has then slept through a restore that
 * undid it. A new host has made `commits` commits since. The host's session has survived. */
static Host *sleep_through_restore(Site *site, guint bump, guint commits) {
  Host *sleeper = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_LONG_LEASE);
  Host *writer = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  ASSERT_OK(site_put(site, writer, "saved", 1));
  Server *snapshot = server_restore(site->live.server, bump);
  ASSERT_OK(site_put(site, writer, "later", 1));
  ASSERT_OK(site_get(site, sleeper, "later"));
  g_assert_cmpint(site_get(site, sleeper, "new"), ==, QFS_NOT_FOUND);
  site_unmount(site, writer);
  sleeper->asleep_until_us = site->live.now_us + SLEEP_MS * MS;
  site_restore(site, snapshot);
  Host *newcomer = commits > 0 ? site_mount(site, &site->live, MOUNT_NO_BUCKET) : NULL;
  for (guint i = 0; i < commits; i++)
    ASSERT_OK(site_put(site, newcomer, "other", 1 + i));
  return sleeper;
}

static void test_sleeper_stops(void) {
  for (guint bump = 0; bump <= BUMP; bump += BUMP)
    for (guint commits = 0; commits <= 8; commits++) {
      g_autoptr(Site) site = site_new();
      Host *sleeper = sleep_through_restore(site, bump, commits);
      site_run(site, SLEEP_MS + 1000);
      assert_stopped(site, sleeper);
    }
}

static void test_sleeper_cannot_commit(void) {
  for (guint bump = 0; bump <= BUMP; bump += BUMP) {
    g_autoptr(Site) site = site_new();
    Host *sleeper = sleep_through_restore(site, bump, 8);
    /* The request leaves before the host has received anything from the restored cluster. */
    g_assert_cmpint(site_put(site, sleeper, "new", 1), !=, QFS_OK);
    g_assert_null(judge_record(&site->live, "new", site->live.server->revision));
    assert_stopped(site, sleeper);
  }
}

static void test_compaction_is_no_restore(void) {
  g_autoptr(Site) site = site_new();
  Host *sleeper = site_mount(site, &site->live, 0);
  ASSERT_OK(site_put(site, sleeper, "saved", 1));
  sleeper->asleep_until_us = site->live.now_us + SLEEP_MS * MS;
  for (guint i = 0; i < 20; i++) {
    Host *other = site_mount(site, &site->live, 0);
    ASSERT_OK(site_put(site, other, "other", 1 + i));
    site_unmount(site, other);
  }
  site->live.server->compacted = site->live.server->revision;
  site_run(site, SLEEP_MS);
  ASSERT_OK(site_put(site, sleeper, "saved", 2));
}

/* The environment's original `txn` operation, while a scenario replaces it. */
static void (*deliver_txn)(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer user_data);

/* Makes the condition of every reservation of file numbers fail. */
static void refuse_numbers(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer user_data) {
  for (guint i = 0; i < txn->then->len; i++)
    if (strcmp(g_array_index(txn->then, EtcdOp, i).key, ETCD_NUMBERS) == 0)
      etcd_if_value(txn, ETCD_VALUE_IS, ETCD_NUMBERS, g_bytes_new_static("x", 1));
  deliver_txn(env, txn, done, user_data);
}

/* A host that has missed commits waits for the acknowledgements of all hosts with read permits. It
 * makes no commit that would reveal a silently dead watch, so such a host must acknowledge without
 * being asked. */
static void test_return_after_compaction_is_acknowledged(void) {
  g_autoptr(Site) site = site_new();
  Host *sleeper = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_PERMITS);
  for (guint i = 0; i < 10; i++)
    g_assert_cmpint(site_get(site, reader, "later"), ==, QFS_NOT_FOUND);
  sleeper->asleep_until_us = site->live.now_us + 500 * MS;
  ASSERT_OK(site_put(site, reader, "later", 1));
  site_run(site, 100);
  reader->watch.func = NULL;
  /* The sleeper also reserves new file numbers, and that commit would change the head. */
  deliver_txn = sleeper->env.txn;
  sleeper->env.txn = refuse_numbers;
  site->live.server->compacted = site->live.server->revision;
  site_run(site, 500);
  const gint64 begun_us = site->live.now_us;
  ASSERT_OK(site_get(site, sleeper, "later"));
  g_assert_cmpint(site->live.now_us - begun_us, <, 5000 * MS);
}

static void lose_reply(const EtcdReply *reply, gpointer data) {
  const EtcdFuture *future = data;
  Server *server = ((Host *)future->io->env)->world->server;
  server->compacted = server->revision;
  etcd_future_done(&(EtcdReply){.outcome = ETCD_UNKNOWN, .reason = "no reply"}, data);
}

static void lose_next_write(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer user_data) {
  const gboolean writes = etcd_txn_writes(txn);
  if (writes)
    env->txn = deliver_txn;
  deliver_txn(env, txn, writes ? lose_reply : done, user_data);
}

/* A commit whose reply and whose event are both lost is neither repeated nor taken for a restore. */
static void test_compacted_commit_is_not_repeated(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_LONG_LEASE);
  ASSERT_OK(site_put(site, host, "saved", 1));
  host->watch.func = NULL;
  deliver_txn = host->env.txn;
  host->env.txn = lose_next_write;
  g_assert_cmpint(site_put(site, host, "saved", 2), ==, QFS_UNKNOWN);
  ASSERT_OK(site_put(site, host, "saved", 3));
}

static void test_lost_reservation_stops_the_host(void) {
  g_autoptr(Site) site = site_new();
  Host *first = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  ASSERT_OK(site_put(site, first, "saved", 1));
  site_unmount(site, first);
  Server *snapshot = server_restore(site->live.server, BUMP);
  /* This host changes no file, but it has reserved file numbers. */
  Host *idle = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  site_restore(site, snapshot);
  site_run(site, 1000);
  assert_stopped(site, idle);
}

/* ---- A second cluster with the same bucket ---- */

/* Starts a copy of the live cluster that has the large file "saved" and lacks the large file
 * "later". Returns the live host that has written both. */
static Host *start_older_copy(Site *site, guint bump) {
  Host *live = site_mount(site, &site->live, 0);
  ASSERT_OK(site_put(site, live, "saved", SITE_LARGE_BYTES));
  site_start_copy(site, server_restore(site->live.server, bump));
  ASSERT_OK(site_put(site, live, "later", SITE_LARGE_BYTES));
  return live;
}

static void test_copy_changes_no_object(void) {
  for (guint bump = 0; bump <= BUMP; bump += BUMP)
    for (MountFlags flags = 0; flags <= MOUNT_READ_ONLY; flags++) {
      g_autoptr(Site) site = site_new();
      Host *live = start_older_copy(site, bump);
      site_run(site, 1500);
      live->asleep_until_us = site->live.now_us + (SITE_COLLECTED_MS + 5000) * MS;
      site_run(site, 100);
      g_autofree char *objects = site_objects(site, TRUE);
      Host *copy = site_mount(site, &site->copy, flags);
      if (flags != MOUNT_READ_ONLY)
        ASSERT_OK(site_remove(site, copy, "saved"));
      site_run(site, SITE_COLLECTED_MS);
      g_assert_cmpint(ownership_of(copy), ==, QFS_OWNERSHIP_COPY);
      site_unmount(site, copy);
      assert_objects(site, TRUE, objects);
      site_run(site, 10000);
      g_assert_true(ownership_of(live) == QFS_OWNERSHIP_OWNER &&
                    etcd_host_owns_bucket(live->product));
    }
}

static void test_unmount_claims_the_last_commit(void) {
  g_autoptr(Site) site = site_new();
  site_unmount(site, start_older_copy(site, 0));
  g_assert_cmpint(ownership_of(site_mount(site, &site->copy, 0)), ==, QFS_OWNERSHIP_COPY);
}

/* Begins a new generation in a cluster, as a takeover of some other folder does, and returns it. */
static guint64 begin_generation(World *world) {
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  const EtcdOwner owner = {etcd_next_generation(ETCD_FIRST_GENERATION, 0), 1, 0, NULL};
  etcd_put(txn->then, ETCD_OWNER, etcd_owner_encode(&owner));
  g_ptr_array_unref(server_txn(world->server, txn).ranges);
  network_spread(world);
  return owner.generation;
}

/* Does what `quorumfs takeover` does to a cluster and to the site's bucket. */
static void take_over(World *world) {
  const EtcdKey claim = etcd_claim_name((EtcdClaim){begin_generation(world), 0, 0});
  g_tree_insert(world->bucket, g_strdup(claim.text), qfs_bytes_none());
}

static void test_takeover_applies_to_one_folder(void) {
  g_autoptr(Site) site = site_new();
  Host *live = start_older_copy(site, 0);
  begin_generation(&site->copy);
  site_run(site, SITE_COLLECTED_MS);
  g_autofree char *objects = site_objects(site, TRUE);
  Host *copy = site_mount(site, &site->copy, 0);
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpint(ownership_of(copy), ==, QFS_OWNERSHIP_COPY);
  g_assert_cmpint(ownership_of(live), ==, QFS_OWNERSHIP_OWNER);
  assert_objects(site, TRUE, objects);
}

static void test_check_during_a_takeover_is_no_dispute(void) {
  g_autoptr(Site) site = site_new();
  Host *live = start_older_copy(site, 0);
  begin_generation(&site->live);
  site_run(site, SITE_COLLECTED_MS);
  take_over(&site->live);
  site_run(site, SITE_COLLECTED_MS);
  g_assert_cmpint(ownership_of(live), ==, QFS_OWNERSHIP_OWNER);
}

static void test_exact_copy_is_disputed(void) {
  g_autoptr(Site) site = site_new();
  Host *live = site_mount(site, &site->live, 0);
  ASSERT_OK(site_put(site, live, "saved", SITE_LARGE_BYTES));
  site_run(site, SITE_COLLECTED_MS);
  g_autofree char *objects = site_objects(site, FALSE);
  site_start_copy(site, server_restore(site->live.server, 0));
  Host *copy = site_mount(site, &site->copy, 0);
  ASSERT_OK(site_remove(site, copy, "saved"));
  site_run(site, SITE_COLLECTED_MS);
  assert_objects(site, FALSE, objects);
  g_assert_cmpint(ownership_of(live), ==, QFS_OWNERSHIP_DISPUTED);
  g_assert_cmpint(ownership_of(copy), ==, QFS_OWNERSHIP_DISPUTED);

  take_over(&site->live);
  site_run(site, SITE_COLLECTED_MS);
  assert_stopped(site, copy);
  assert_objects(site, FALSE, objects);
  ASSERT_OK(site_remove(site, live, "saved"));
  site_run(site, SITE_COLLECTED_MS);
  assert_objects(site, FALSE, "");
}

static void test_takeover_stops_the_old_cluster(void) {
  g_autoptr(Site) site = site_new();
  Host *old = start_older_copy(site, 0);
  take_over(&site->copy);
  Host *successor = site_mount(site, &site->copy, 0);
  site_run(site, SITE_GARBAGE_DELAY_S * 1000 / 2);
  assert_stopped(site, old);
  g_assert_cmpint(ownership_of(old), ==, QFS_OWNERSHIP_SUPERSEDED);
  ASSERT_OK(site_remove(site, successor, "saved"));
  site_run(site, SITE_COLLECTED_MS);
  assert_objects(site, FALSE, "");
}

static void test_read_only_host_changes_nothing(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  ASSERT_OK(site_put(site, writer, "garbage", SITE_LARGE_BYTES));
  ASSERT_OK(site_remove(site, writer, "garbage"));
  site_unmount(site, writer);
  g_autofree char *objects = site_objects(site, TRUE);
  site_mount(site, &site->live, MOUNT_READ_ONLY);
  site_run(site, SITE_COLLECTED_MS);
  assert_objects(site, TRUE, objects);
  g_autoptr(GArray) values = server_rows(site->live.server, ETCD_OBJECTS, G_MAXINT64);
  g_assert_cmpuint(values->len, ==, 1);

  /* The read-only host was there first, but it does not keep a writable host from collecting. */
  site_mount(site, &site->live, 0);
  site_run(site, SITE_COLLECTED_MS);
  assert_objects(site, FALSE, "");
}

/* ---- A mount that cannot check the bucket ---- */

static Host *mount_unchecked(Site *site, World *world, MountFlags flags) {
  Host *host = site_begin_mount(world, flags, 0);
  host->loses_listings = TRUE;
  site_run(site, SLEEP_MS);
  g_assert_true(etcd_host_is_ready(host->product));
  ASSERT_OK(site_get(site, host, "saved"));
  return host;
}

static void test_unchecked_bucket_is_left_alone(void) {
  g_autoptr(Site) site = site_new();
  Host *first = site_mount(site, &site->live, 0);
  ASSERT_OK(site_put(site, first, "saved", SITE_LARGE_BYTES));
  site_start_copy(site, server_restore(site->live.server, 0));
  ASSERT_OK(site_put(site, first, "later", SITE_LARGE_BYTES));
  site_unmount(site, first);
  g_autofree char *objects = site_objects(site, TRUE);
  Host *owner = mount_unchecked(site, &site->live, 0),
       *copy = mount_unchecked(site, &site->copy, 0);
  Host *reader = mount_unchecked(site, &site->copy, MOUNT_READ_ONLY);
  ASSERT_OK(site_put(site, owner, "small", 1));
  ASSERT_OK(site_put(site, copy, "saved", 1));
  g_assert_cmpint(site_put(site, copy, "large", SITE_LARGE_BYTES), ==, QFS_IO);
  copy->loses_listings = reader->loses_listings = FALSE;
  site_run(site, SITE_COLLECTED_MS);
  assert_stopped(site, copy);
  ASSERT_OK(site_get(site, reader, "saved"));
  g_assert_cmpint(ownership_of(reader), ==, QFS_OWNERSHIP_COPY);
  assert_objects(site, TRUE, objects);
  owner->loses_listings = FALSE;
  ASSERT_OK(site_put(site, owner, "large", SITE_LARGE_BYTES));
}

static guint count_rows(const Site *site, const char *table) {
  g_autoptr(GArray) rows = server_rows(site->live.server, table, G_MAXINT64);
  return rows->len;
}

static void configure(Site *site, Host *host, QfsSetting setting, guint64 value) {
  QfsSettings changes = {0};
  qfs_settings_set(&changes, setting, value);
  QfsRequest *request = qfs_configure_request_new(&changes, NULL, NULL);
  ASSERT_OK(site_submit(site, host, request));
  qfs_request_free(request);
}

/* The oldest host has never reached the bucket, has lost it, or was mounted before it was added. */
static void test_host_with_the_bucket_collects(void) {
  enum { UNCHECKED, LOST, ABSENT };
  for (guint fault = UNCHECKED; fault <= ABSENT; fault++) {
    g_autoptr(Site) site = site_new();
    Host *oldest = site_begin_mount(&site->live, fault == ABSENT ? MOUNT_NO_BUCKET : 0, 0);
    site_run(site, fault == LOST ? SLEEP_MS : 0);
    oldest->loses_listings = TRUE;
    site_run(site, SITE_COLLECTED_MS);
    const guint64 session = oldest->product->session.id;
    Host *able = site_mount(site, &site->live, 0);
    configure(site, able, QFS_SETTING_COMPACT, 10);
    /* The trash first holds the blobs, and then releases them in a sweep by the oldest host. */
    for (guint history_s = 0; history_s <= 60; history_s += 60) {
      configure(site, able, QFS_SETTING_HISTORY, history_s);
      ASSERT_OK(site_put(site, able, "garbage", SITE_LARGE_BYTES));
      ASSERT_OK(site_remove(site, able, "garbage"));
      site_run(site, 2 * history_s * 1000 + 2000 + 3 * SITE_GARBAGE_DELAY_S * 1000);
      assert_objects(site, FALSE, "");
    }
    g_assert_cmpuint(oldest->product->session.id, ==, session);
    g_assert_cmpuint(oldest->product->collector.compactions, >, 0);
    g_assert_cmpuint(able->product->collector.compactions, ==, 0);
    if (fault == ABSENT)
      continue;

    oldest->loses_listings = FALSE;
    site_run(site, SITE_COLLECTED_MS);
    g_assert_cmpuint(count_rows(site, ETCD_BLOCKED), ==, 0);
    const guint64 collected = able->product->collector.blobs;
    configure(site, able, QFS_SETTING_HISTORY, 0);
    ASSERT_OK(site_put(site, able, "garbage", SITE_LARGE_BYTES));
    ASSERT_OK(site_remove(site, able, "garbage"));
    site_run(site, SITE_COLLECTED_MS);
    assert_objects(site, FALSE, "");
    g_assert_cmpuint(able->product->collector.blobs, ==, collected);
  }
}

void restores_add(void) {
  harness_add("/etcd/host-with-the-bucket-collects", test_host_with_the_bucket_collects);
  harness_add("/etcd/unchecked-bucket-is-left-alone", test_unchecked_bucket_is_left_alone);
  harness_add("/etcd/restores/sleeper-stops", test_sleeper_stops);
  harness_add("/etcd/restores/sleeper-cannot-commit", test_sleeper_cannot_commit);
  harness_add("/etcd/restores/compaction-is-no-restore", test_compaction_is_no_restore);
  harness_add("/etcd/restores/return-after-compaction-is-acknowledged",
              test_return_after_compaction_is_acknowledged);
  harness_add("/etcd/restores/compacted-commit-is-not-repeated",
              test_compacted_commit_is_not_repeated);
  harness_add("/etcd/restores/lost-reservation-stops-the-host",
              test_lost_reservation_stops_the_host);
  harness_add("/etcd/restores/copy-changes-no-object", test_copy_changes_no_object);
  harness_add("/etcd/restores/unmount-claims-the-last-commit", test_unmount_claims_the_last_commit);
  harness_add("/etcd/restores/exact-copy-is-disputed", test_exact_copy_is_disputed);
  harness_add("/etcd/restores/takeover-stops-the-old-cluster", test_takeover_stops_the_old_cluster);
  harness_add("/etcd/restores/takeover-applies-to-one-folder", test_takeover_applies_to_one_folder);
  harness_add("/etcd/restores/check-during-a-takeover-is-no-dispute",
              test_check_during_a_takeover_is_no_dispute);
  harness_add("/etcd/restores/read-only-host-changes-nothing", test_read_only_host_changes_nothing);
}
