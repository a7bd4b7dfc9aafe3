/* slow.c - tests when the store waits for hanging disks or unreachable nodes, and when
 * it continues without them (liveness.c). */
#include "cluster/embedded/replication/op.h"
#include "cluster/engine_status.h"
#include "harness.h"

#define MS 1000

static const guint owners[] = {1, 4, 5, 0};

/* Returns a store with five nodes and one value, whose replicas are nodes 1, 4 and 5. */
static Harness *harness_with_value(char **key) {
  Harness *harness = harness_new(5, 3);
  *key = harness_key(harness, "key", harness_nodes(owners));
  g_assert_cmpint(harness_put(harness, *key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  return harness;
}

static void lose_all(Harness *harness, guint first, guint last) {
  for (guint node = first; node <= last; node++)
    harness_drop_requests(harness, node, HARNESS_ALL);
}

static void stall(Harness *harness, guint first, guint last, gint64 time_us) {
  for (guint node = first; node <= last; node++)
    harness_stall(harness, node, time_us);
}

static gint64 put_takes_us(Harness *harness, const char *key, const char *value, QfsStatus wanted) {
  const gint64 before_us = harness->now_us;
  g_assert_cmpint(harness_put(harness, key, value), ==, wanted);
  return harness->now_us - before_us;
}

static void test_writes_do_not_wait_for_one_hanging_disk(void) {
  /* One disk hangs. Writes must not wait for it, and its node must return to the in-sync set
   * when it responds again. */
  for (guint node = 1; node <= 5; node++) {
    g_autofree char *key = NULL;
    Harness *harness = harness_with_value(&key);
    harness_stall(harness, node, 10 * HARNESS_SECOND);
    for (guint i = 0; i < 800; i++) {
      g_assert_cmpint(put_takes_us(harness, key, i % 2 ? "one" : "another", QFS_OK), <, 100 * MS);
      harness_run(harness, 10 * MS);
    }
    g_assert_true(harness_is_out_of_sync(harness, GUINT_TO_POINTER(node)));
    harness_assert_value(harness, key, "one");
    harness_wait_idle(harness, qfs_node_set_all(5));
    harness_free(harness);
  }
}

/* Writes 300 values of this length, one every millisecond, while node 2 answers late but within
 * the timeout. Returns TRUE if the node was removed from the in-sync set. */
static gboolean is_suspected_after_values_of(gsize length) {
  g_autofree char *value = g_strnfill(length, 'v');
  Harness *harness = harness_new(3, 3);
  gboolean suspected = FALSE;
  harness_slow_down(harness, 2, ~HARNESS_TYPE(HELLO), 600 * MS);
  for (guint i = 0; i < 300 && !suspected; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
    harness_run(harness, MS);
    suspected = harness_is_out_of_sync(harness, GUINT_TO_POINTER(2));
  }
  harness_slow_down(harness, 2, 0, 0);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_free(harness);
  return suspected;
}

static void test_node_is_suspected_only_if_it_blocks_writes(void) {
  /* A slow node is removed from the in-sync set only if its backlog makes new writes wait. */
  g_assert_false(is_suspected_after_values_of(10));
  g_assert_true(is_suspected_after_values_of(1 << 20));
}

static void test_writes_succeed_with_two_hanging_replicas(void) {
  /* The disks of two of a key's three replicas hang. Other nodes must take over, so that writes
   * succeed. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  stall(harness, 4, 5, 20 * HARNESS_SECOND);
  g_assert_cmpint(put_takes_us(harness, key, "new", QFS_OK), <, 2 * HARNESS_SECOND);
  harness_assert_value(harness, key, "new");
  g_assert_cmpint(put_takes_us(harness, key, "newer", QFS_OK), <, 10 * MS);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "newer");
  harness_free(harness);
}

static void test_write_outlives_the_two_replicas_that_have_it(void) {
  /* Node 1 is slow but in sync, so a write reaches only nodes 4 and 5, which then crash. The
   * write is still in flight, so qfs_writes_dispatch must send it to the new replicas. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  const guint64 old_seq = harness_row(harness, 1, key)->seq;
  harness_slow_down(harness, 1, HARNESS_TYPE(APPLY), 3600 * HARNESS_SECOND);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  const guint64 new_seq = harness_row(harness, 4, key)->seq;
  g_assert_cmpuint(new_seq, >, old_seq);
  g_assert_cmpuint(harness_row(harness, 5, key)->seq, ==, new_seq);
  g_assert_cmpuint(harness_row(harness, 1, key)->seq, ==, old_seq);
  g_assert_false(harness_is_out_of_sync(harness, GUINT_TO_POINTER(1)));

  harness_set_down(harness, NODES(4, 5));
  harness_slow_down(harness, 1, 0, 0); /* The first message remains delayed. */
  harness_assert_value(harness, key, "new");
  harness_wait_idle(harness, NODES(1, 2, 3));
  for (guint node = 1; node <= 3; node++) {
    const QfsRecord *row = harness_row(harness, node, key);
    g_assert_nonnull(row);
    g_assert_cmpuint(row->seq, ==, new_seq);
  }
  harness_assert_value(harness, key, "new");
  g_assert_cmpint(harness_put(harness, key, "newer"), ==, QFS_OK);
  harness_assert_value(harness, key, "newer");

  harness_set_down(harness, 0);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_assert_value(harness, key, "newer");
  harness_free(harness);
}

static void test_write_notices_unreachable_replicas_while_it_reads(void) {
  /* Two of a key's three replicas become unreachable, at any time between two periodic pings. A
   * write must first read the key from two replicas, and must still succeed. */
  for (gint64 idle_us = 0; idle_us < 2 * HARNESS_SECOND; idle_us += 250 * MS) {
    g_autofree char *key = NULL;
    Harness *harness = harness_with_value(&key);
    harness_kill(harness);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, qfs_node_set_all(5));
    harness_run(harness, 5 * HARNESS_SECOND + idle_us);
    lose_all(harness, 4, 5);
    harness->drops_reads = QFS_NODE_BIT(4) | QFS_NODE_BIT(5);
    g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
    harness_free(harness);
  }
}

static void test_get_uses_replicas_that_respond_again(void) {
  /* All replicas count as silent when a get begins, but they answer it. The key is older than this
   * run of the daemon, so only a direct read can prove that their version is the newest. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run(harness, 5 * HARNESS_SECOND);
  harness_kill(harness);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  lose_all(harness, 1, 3);
  QfsRequest *put = harness_put_request("other", "value");
  harness_submit(harness, put);
  harness_run(harness, 1100 * MS);
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, 0);
  harness_assert_value(harness, "key", "value");
  g_assert_cmpint(harness_wait(harness, put), ==, QFS_OK);
  harness_free(harness);
}

static void test_view_change_survives_a_power_failure(void) {
  /* Writes rely on a view without node 3 as soon as the other nodes have acknowledged it. */
  Harness *harness = harness_new(3, 3);
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(SYNC));
  harness_make_unavailable(harness, 3);
  harness_run(harness, 10 * MS);
  harness_lose_power(harness, 0);
  for (guint node = 1; node <= 2; node++)
    g_assert_cmpuint(harness_meta(harness, node).view.in_sync, ==, NODES(1, 2));
  harness_free(harness);
}

static void test_reads_wait_for_a_non_durable_version(void) {
  /* The newest version is known to be on only one responsive node. While the two hanging
   * replicas are being replaced, reads must wait for the stand-ins and return that version. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  stall(harness, 4, 5, 20 * HARNESS_SECOND);
  for (const gint64 end_us = harness->now_us + 5 * HARNESS_SECOND; harness->now_us < end_us;
       harness_run(harness, MS / 10))
    harness_assert_value(harness, key, "new");
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_free(harness);
}

static void test_requests_wait_when_all_disks_hang(void) {
  /* All disks hang for many times the timeout. Requests must wait and then succeed, and all
   * nodes must stay in sync. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  stall(harness, 1, 5, 30 * HARNESS_SECOND);
  harness->read_us = 30 * HARNESS_SECOND;
  QfsRequest *sync = qfs_request_new(QFS_REQUEST_SYNC, key, NULL, NULL);
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, "key", NULL, NULL);
  harness_submit(harness, sync);
  harness_submit(harness, get);
  QfsRequest *put = harness_put_request(key, "new");
  harness_submit(harness, put);
  harness_run(harness, 29 * HARNESS_SECOND);
  g_assert_false(harness_is_answered(put));
  harness->read_us = 0; /* Reads that start after the hang are fast again. */
  g_assert_cmpint(harness_wait(harness, put), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, sync), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, get), ==, QFS_NOT_FOUND);
  g_assert_cmpuint(qfs_coordinator_in_sync(harness->coordinator), ==, qfs_node_set_all(5));
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_write_waits_for_suspected_nodes_it_needs(void) {
  /* Nodes 4 and 5 are removed from the in-sync set because their disks hang, and then a third
   * node fails. A write must wait until the two nodes are back. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  stall(harness, 4, 5, 15 * HARNESS_SECOND);
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_make_unavailable(harness, 3);
  g_assert_cmpint(put_takes_us(harness, key, "newer", QFS_OK), >, 5 * HARNESS_SECOND);
  harness_assert_value(harness, key, "newer");
  harness_free(harness);
}

static void test_write_waits_when_an_idle_disk_hangs_too(void) {
  /* A write waits for the disks of nodes 4 and 5 while node 3 is down. Then the disk of node 1 hangs,
   * which has had nothing to answer for a while. It must not count as absent before it has had a
   * heartbeat. */
  for (gint64 idle_us = HARNESS_SECOND; idle_us <= 4 * HARNESS_SECOND; idle_us += 330 * MS) {
    g_autofree char *key = NULL;
    Harness *harness = harness_with_value(&key);
    stall(harness, 4, 5, 15 * HARNESS_SECOND);
    g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
    harness_make_unavailable(harness, 3);
    QfsRequest *request = harness_put_request(key, "newer");
    harness_submit(harness, request);
    harness_run(harness, idle_us);
    harness_stall(harness, 1, 5 * HARNESS_SECOND);
    g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
    harness_assert_value(harness, key, "newer");
    harness_free(harness);
  }
}

static void test_write_waits_if_too_few_nodes_are_in_sync(void) {
  /* All three nodes store every key. Node 1 is removed from the in-sync set because its disk
   * hangs. When it returns, node 2 is removed for the same reason, and node 1 stalls again
   * before it has caught up. Nodes 1 and 3 are a majority, but only node 3 counts towards a
   * write quorum. A write must wait and then succeed. */
  for (guint later = 0; later <= 1; later++) {
    Harness *harness = harness_new(3, 3);
    g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(3));
    harness_stall(harness, 1, 5 * HARNESS_SECOND);
    g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
    harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(1));
    harness_stall(harness, 2, 60 * HARNESS_SECOND);
    QfsRequest *request = harness_put_request("key", "newer");
    if (!later)
      harness_submit(harness, request);
    harness_slow_down(harness, 1, ~HARNESS_TYPE(HELLO), 20 * HARNESS_SECOND);
    harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(2));
    if (later)
      harness_submit(harness, request);
    const gint64 since_us = harness->now_us;
    g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
    g_assert_cmpint(harness->now_us - since_us, >, 5 * HARNESS_SECOND);
    harness_assert_value(harness, "key", "newer");
    harness_free(harness);
  }
}

static gboolean is_open(Harness *harness, gconstpointer node) {
  return harness->node[GPOINTER_TO_UINT(node)].node != NULL;
}

static void test_write_waits_for_a_node_that_is_catching_up(void) {
  /* Node 1 is catching up after a crash when the disk of node 2 hangs. Nodes 1 and 3 are a
   * majority, but node 1 does not count towards a write quorum yet. A write must wait for node 1
   * or node 2 and then succeed. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_make_unavailable(harness, 1);
  g_assert_cmpint(harness_put(harness, "key", "new"), ==, QFS_OK);
  harness_slow_down(harness, 1, ~HARNESS_TYPE(HELLO), 900 * MS);
  harness->unavailable = 0;
  harness_run_until(harness, is_open, GUINT_TO_POINTER(1));
  harness_stall(harness, 2, 30 * HARNESS_SECOND);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(2));
  g_assert_cmpint(put_takes_us(harness, "key", "newer", QFS_OK), >, 0);
  harness_assert_value(harness, "key", "newer");
  harness_free(harness);
}

static void test_write_waits_for_node_needed_for_a_majority(void) {
  /* Four of seven nodes are running. One of them was removed from the in-sync set because its
   * disk hung, and stalls again before it has caught up. The other three are a write quorum, but
   * not the majority that a view change needs. A write must wait for the fourth node. */
  Harness *harness = harness_new(7, 5);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(7));
  harness_stall(harness, 4, 5 * HARNESS_SECOND);
  /* Write two keys, because each is stored on only five of the seven nodes. */
  for (guint i = 0; i < 40; i++)
    g_assert_cmpint(harness_put(harness, i % 2 ? "one" : "another", "new"), ==, QFS_OK);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(4));
  harness_slow_down(harness, 4, ~HARNESS_TYPE(HELLO), 5 * HARNESS_SECOND);
  harness_make_unavailable(harness, 5);
  harness_make_unavailable(harness, 6);
  harness_run(harness, 5 * HARNESS_SECOND);
  harness_make_unavailable(harness, 7);
  g_assert_cmpint(put_takes_us(harness, "key", "newer", QFS_OK), >, 5 * HARNESS_SECOND);
  harness_assert_value(harness, "key", "newer");
  harness_free(harness);
}

/* Submits `n` renames back and forth at once, each of which must wait for the previous one.
 * Returns the total time. */
static gint64 rename_takes_us(Harness *harness, guint n, QfsStatus wanted) {
  const gint64 before_us = harness->now_us;
  g_autoptr(GPtrArray) requests = g_ptr_array_new();
  for (guint i = 0; i < n; i++) {
    g_ptr_array_add(requests, harness_two_keys(QFS_REQUEST_RENAME, i % 2 ? "there" : "key",
                                               i % 2 ? "key" : "there"));
    harness_submit(harness, requests->pdata[i]);
  }
  for (guint i = 0; i < n; i++)
    g_assert_cmpint(harness_wait(harness, requests->pdata[i]), ==, wanted);
  return harness->now_us - before_us;
}

static void test_queued_renames_do_not_time_out(void) {
  /* All nodes respond in time, but thirty renames wait for each other for longer than the
   * request timeout. They must all succeed, because the delay is not caused by an unavailable
   * node. */
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  for (guint node = 1; node <= 5; node++)
    harness_slow_down(harness, node, ~HARNESS_TYPE(HEARTBEAT), 80 * MS);
  g_assert_cmpint(rename_takes_us(harness, 30, QFS_OK), >, 4 * HARNESS_SECOND);
  harness_assert_value(harness, "key", "value");
  harness_free(harness);
}

static void test_directory_times_have_their_own_timeout(void) {
  /* The first creation in each second stores the directory's times and then the file. Each of these
   * writes is in time, but together they take longer than the timeout. */
  Harness *harness = harness_new(3, 3);
  const gint64 timeout_us = (gint64)harness->config.timeout_ms * MS;
  static const char *const names[] = {"a", "b", "c", "d"};
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  harness->link_us = timeout_us * 4 / 5; /* Slow disks would extend the deadline anyway. */
  harness_run(harness, 5 * HARNESS_SECOND);
  for (gsize i = 0; i < G_N_ELEMENTS(names); i++) {
    g_autofree char *key = harness_child_key("dir", names[i]);
    harness_assert_value(harness, key, NULL); /* The creation then needs no read. */
    QfsRequest *request = harness_put_request(key, "value");
    request->dates_directories = TRUE;
    const gint64 began_us = harness->now_us;
    g_assert_cmpint(harness_wait(harness, request), ==, QFS_OK);
    g_assert_cmpint(harness->now_us - began_us, >, timeout_us);
  }
  harness_free(harness);
}

static void test_write_times_out_if_catchup_has_no_source(void) {
  /* Nodes 2 and 3 are removed from the in-sync set because their disks hang. Then nodes 1 and 4,
   * from which they would catch up, become unreachable. Waiting cannot help, so a write must
   * fail on time. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  stall(harness, 2, 3, 5 * HARNESS_SECOND);
  g_assert_cmpint(harness_put(harness, "more", "new"), ==, QFS_OK);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(2));
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(3));
  lose_all(harness, 1, 1);
  lose_all(harness, 4, 4);
  g_assert_cmpint(put_takes_us(harness, key, "new", QFS_NO_QUORUM), <, 3 * HARNESS_SECOND);
  harness_free(harness);
}

static void test_write_outlasts_a_slow_view_change(void) {
  /* Two replicas become unreachable, and each of the two rounds of the view change takes almost
   * as long as a node may be silent. The write must succeed, even though it exceeds its normal
   * deadline. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  lose_all(harness, 4, 5);
  harness_slow_down(harness, 3, HARNESS_TYPE(PROMISE) | HARNESS_TYPE(VIEW), 900 * MS);
  const gint64 took_us = put_takes_us(harness, key, "new", QFS_OK);
  g_assert_cmpint(took_us, >, 2 * HARNESS_SECOND);
  g_assert_cmpint(took_us, <, 4 * HARNESS_SECOND);
  harness_assert_value(harness, key, "new");
  harness_free(harness);
}

static void test_writes_fail_in_time_without_a_majority(void) {
  /* Three of five nodes become unreachable. A write that was already sent must end at its
   * deadline, and later writes must fail immediately. The result must be the same if the disk of
   * a fourth node hangs. */
  for (guint hangs = 0; hangs <= 1; hangs++) {
    g_autofree char *key = NULL;
    Harness *harness = harness_with_value(&key);
    lose_all(harness, 3, 5);
    if (hangs)
      harness_stall(harness, 2, 20 * HARNESS_SECOND);
    const gint64 took_us = put_takes_us(harness, key, "new", QFS_UNKNOWN);
    g_assert_cmpint(took_us, >=, 2 * HARNESS_SECOND);
    g_assert_cmpint(took_us, <, 3 * HARNESS_SECOND);
    g_assert_cmpint(put_takes_us(harness, "more", "new", QFS_NO_QUORUM), <, 1 * MS);
    harness_free(harness);
  }
}

static void test_write_gets_no_credit_for_an_earlier_wait(void) {
  /* A job that frees space reports progress after a minute. A write that has only just begun has not
   * waited for it, and must still end at its own deadline. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  lose_all(harness, 3, 5);
  QfsRequest *request = harness_put_request(key, "new");
  const gint64 since_us = harness->now_us;
  harness_submit(harness, request);
  harness_run(harness, 100 * MS);
  qfs_ops_extend_deadlines(harness->coordinator, 60 * HARNESS_SECOND, TRUE);
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_UNKNOWN);
  g_assert_cmpint(harness->now_us - since_us, <, 3 * HARNESS_SECOND);
  harness_free(harness);
}

static gboolean was_asked(Harness *harness, gconstpointer unused) {
  return harness->sent[3][QFS_MESSAGE_PROMISE] > 1;
}

static void test_write_times_out_if_view_change_is_stuck(void) {
  /* Two nodes are unreachable, and a third becomes unreachable when the view change begins. The
   * view change cannot finish, so the write must end at its deadline. */
  g_autofree char *key = NULL;
  Harness *harness = harness_with_value(&key);
  lose_all(harness, 4, 5);
  QfsRequest *request = harness_put_request(key, "new");
  harness_submit(harness, request);
  const gint64 before_us = harness->now_us;
  harness_slow_down(harness, 3, HARNESS_TYPE(PROMISE), 60 * HARNESS_SECOND);
  harness_run_until(harness, was_asked, NULL);
  lose_all(harness, 3, 3);
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_UNKNOWN);
  g_assert_cmpint(harness->now_us - before_us, <, 3 * HARNESS_SECOND);
  harness_free(harness);
}

static void note_invalidation(const char *key, gpointer keys) {
  g_string_append_printf(keys, "%s ", key != NULL ? key : "*");
}

static void test_get_waits_for_a_rename_that_timed_out(void) {
  g_autoptr(GString) invalidated = g_string_new(NULL);
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness->config.watch = note_invalidation;
  harness->config.watch_data = invalidated;
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_mkdir(harness, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_string_truncate(invalidated, 0);
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(COMMIT));
  QfsRequest *rename = harness_two_keys(QFS_REQUEST_RENAME, "old", "new");
  harness_submit(harness, rename);
  harness_run(harness, 100 * MS);
  lose_all(harness, 1, 3);
  g_assert_cmpint(harness_wait(harness, rename), ==, QFS_UNKNOWN);
  for (guint node = 1; node <= 3; node++) {
    harness_drop_requests(harness, node, 0);
    harness_slow_down(harness, node, HARNESS_TYPE(COMMIT), HARNESS_SECOND);
  }
  harness_run(harness, 500 * MS);
  g_assert_cmpstr(invalidated->str, ==, "");
  g_assert_cmpint(harness_read(harness, "old"), ==, QFS_NOT_FOUND);
  g_assert_nonnull(strstr(invalidated->str, "old "));
  g_assert_nonnull(strstr(invalidated->str, "new "));
  harness_free(harness);
}

static void test_slow_get_ignores_unacknowledged_put(void) {
  /* A put overtakes a slow read, which then finds a version that is not yet acknowledged. The
   * get must return the old version. */
  Harness *harness = harness_new(1, 1);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1));
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, "key", NULL, NULL);
  QfsRequest *put = harness_put_request("key", "newer");
  harness->read_us = HARNESS_SECOND / 20;
  harness_submit(harness, get);
  harness->read_us = 0;
  harness_drop_replies(harness, 1, HARNESS_TYPE(APPLY));
  harness_submit(harness, put);
  harness_run(harness, HARNESS_SECOND / 10);
  g_assert_true(harness_is_answered(get) && !harness_is_answered(put));
  g_assert_cmpuint(get->record->attr.size, ==, strlen("old"));
  harness_drop_replies(harness, 1, 0);
  g_assert_cmpint(harness_wait(harness, put), ==, QFS_OK);
  qfs_request_free(get);
  harness_free(harness);
}

static void test_shutdown_does_not_wait_for_suspected_node(void) {
  /* A put that was already sent needs a node that was removed from the in-sync set because its
   * disk hangs. The store shuts down, so that node will never catch up. The put must end at its
   * deadline. */
  Harness *harness = harness_new(3, 3);
  harness_stall(harness, 1, 30 * HARNESS_SECOND);
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(1));
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  QfsRequest *request = harness_put_request("key", "new");
  harness_submit(harness, request);
  harness_run(harness, 100 * MS);
  harness_make_unavailable(harness, 2);
  harness_run(harness, 5 * HARNESS_SECOND);
  g_assert_false(harness_is_answered(request));
  qfs_coordinator_shutdown(harness->coordinator);
  harness_run(harness, 3 * HARNESS_SECOND);
  g_assert_true(harness_is_answered(request));
  g_assert_cmpint(request->status, ==, QFS_UNKNOWN);
  qfs_request_free(request);
  harness_free(harness);
}

static void test_returned_nodes_replace_a_silent_one(void) {
  /* The view without nodes 1 and 5 needs node 2, which has just been cut off. They return before it
   * is adopted, so four nodes respond and have all data. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(1, 2, 5));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 2, HARNESS_ALL);
  harness_crash(harness, 1);
  harness_crash(harness, 5);
  harness_run(harness, 30 * HARNESS_SECOND);
  harness_assert_value(harness, key, "old");
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_free(harness);
}

/* Nodes 4 and 5 return with old data while node 2, one of the three that are in sync, is silent or
 * has a hanging disk. After a restart, they need a degraded start instead of a plain catch-up. */
static void check_catchup_without_node(gboolean hangs, gboolean restarts) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_key(harness, "key", NODES(2, 4, 5));
  g_assert_cmpint(harness_put(harness, key, "old"), ==, QFS_OK);
  harness_make_unavailable(harness, 4);
  harness_make_unavailable(harness, 5);
  g_assert_cmpint(harness_put(harness, key, "missed"), ==, QFS_OK);
  harness_wait_idle(harness, NODES(1, 2, 3));
  if (restarts) {
    harness_kill(harness);
    g_assert_true(harness_start(harness));
  }
  /* Ending the idle state takes all three nodes. */
  g_assert_cmpint(harness_put(harness, "recent", "first"), ==, QFS_OK);
  if (hangs)
    harness_stall(harness, 2, 3600 * HARNESS_SECOND);
  else
    harness_drop_requests(harness, 2, HARNESS_ALL);
  g_assert_cmpint(harness_put(harness, "recent", "value"), ==, QFS_OK);
  harness->unavailable = 0;
  harness_wait_idle(harness, NODES(1, 3, 4, 5));
  harness_assert_value(harness, key, "missed");
  harness_assert_value(harness, "recent", "value");
  g_assert_cmpint(harness_put(harness, key, "new"), ==, QFS_OK);
  harness_free(harness);
}

static void test_catchup_does_not_wait_for_a_silent_node(void) {
  check_catchup_without_node(FALSE, FALSE);
  check_catchup_without_node(FALSE, TRUE);
}

static void test_catchup_does_not_wait_for_a_hanging_disk(void) {
  check_catchup_without_node(TRUE, FALSE);
  check_catchup_without_node(TRUE, TRUE);
}

static void test_put_waits_for_a_slow_recovery(void) {
  Harness *harness = harness_new(3, 3);
  harness_set_down(harness, qfs_node_set_all(3));
  harness_run(harness, 10000);
  for (guint node = 1; node <= 3; node++)
    harness_slow_down(harness, node, HARNESS_TYPE(SCAN_RECORDS), 10 * HARNESS_SECOND);
  harness_set_down(harness, 0);
  harness_run(harness, 10000);
  g_assert_true(qfs_coordinator_is_recovering(harness->coordinator));
  g_assert_cmpint(harness_put(harness, "key", "value"), ==, QFS_OK);
  harness_free(harness);
}

static const QfsActivity *steady_activity(QfsEnv *env, guint node) {
  static QfsActivity activity;
  activity.progress_us = g_get_monotonic_time();
  return &activity;
}

static void assert_first_node_is_awaited(Harness *harness, gboolean is_awaited) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(harness->coordinator, status);
  g_assert_cmpint(status->node[0].state, ==,
                  is_awaited ? QFS_NODE_STATE_OPENING : QFS_NODE_STATE_FAILED);
  g_assert_cmpint(status->node[0].is_busy, ==, is_awaited);
  g_assert_cmpint(status->node[0].is_evictable, ==, !is_awaited);
  g_assert_cmpint(qfs_coordinator_awaits_opening(harness->coordinator), ==, is_awaited);
  qfs_engine_status_free(status);
}

static void test_hung_after_ten_minutes_without_progress(void) {
  Harness *harness = harness_new(3, 3);
  harness_kill(harness);
  harness_drop_requests(harness, 1, HARNESS_TYPE(HELLO));
  harness_drop_requests(harness, 2, HARNESS_TYPE(HELLO));
  harness_begin(harness);
  harness_run(harness, 590 * HARNESS_SECOND);
  assert_first_node_is_awaited(harness, TRUE);
  harness_run(harness, 20 * HARNESS_SECOND);
  assert_first_node_is_awaited(harness, FALSE);
  harness->env.node_activity = steady_activity;
  assert_first_node_is_awaited(harness, TRUE);
  harness_free(harness);
}

static void test_put_waits_while_a_slow_node_rejoins(void) {
  /* The other disks were slow a moment ago, so node 1 is not dropped again. Its view change takes
   * longer than the timeout. */
  Harness *harness = harness_new(3, 3);
  const gint64 timeout_us = (gint64)harness->config.timeout_ms * MS;
  harness_stall(harness, 1, 20 * timeout_us);
  g_assert_cmpint(harness_put(harness, "key", "first"), ==, QFS_OK);
  harness_run(harness, 2 * timeout_us);
  g_assert_true(harness_is_out_of_sync(harness, GUINT_TO_POINTER(1)));
  stall(harness, 2, 3, 17 * timeout_us);
  harness_slow_down(harness, 1, HARNESS_TYPE(PROMISE) | HARNESS_TYPE(VIEW), timeout_us * 3 / 4);
  for (guint i = 0; harness_is_out_of_sync(harness, GUINT_TO_POINTER(1)); i++) {
    g_assert_cmpuint(i, <, 1000);
    g_assert_cmpint(harness_put(harness, "key", "next"), ==, QFS_OK);
    harness_run(harness, 50 * MS);
  }
  harness_free(harness);
}

#define DELETED_FILES 600

static gboolean has_no_tombstones(Harness *harness, gconstpointer unused) {
  g_assert_cmpuint(qfs_coordinator_in_sync(harness->coordinator), ==, qfs_node_set_all(5));
  for (guint node = 1; node <= 5; node++)
    if (g_tree_nnodes(harness->node[node].disk->rows) > 1)
      return FALSE;
  return TRUE;
}

/* Deletes more files than fit on a page, and requests a collection. */
static Harness *harness_with_collection(void) {
  Harness *harness = harness_new(5, 3);
  for (guint i = 0; i < DELETED_FILES; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
    g_assert_cmpint(harness_remove(harness, key), ==, QFS_OK);
  }
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness->env.lossy = FALSE; /* As in a real daemon, a slow request is not sent again. */
  g_assert_cmpint(harness_wait(harness, qfs_request_new(QFS_REQUEST_GC, NULL, NULL, NULL)), ==,
                  QFS_OK);
  return harness;
}

static void test_scans_drop_no_node(void) {
  Harness *harness = harness_with_collection();
  harness->row_us = 8 * MS;
  harness_run_until(harness, has_no_tombstones, NULL);
  harness_free(harness);
}

static void test_purges_delay_no_write_for_long(void) {
  Harness *harness = harness_with_collection();
  harness->purge_us = 8 * MS;
  const gint64 until_us = harness->now_us + 5 * HARNESS_SECOND;
  while (harness->now_us < until_us) {
    g_assert_cmpint(put_takes_us(harness, "beat", "value", QFS_OK), <, 500 * MS);
    harness_run(harness, 50 * MS);
  }
  g_assert_cmpuint(harness->sent[1][QFS_MESSAGE_PURGE], >, 2);
  harness_free(harness);
}

void add_slow_scenarios(void) {
  harness_add("/slow/scans-drop-no-node", test_scans_drop_no_node);
  harness_add("/slow/purges-delay-no-write-for-long", test_purges_delay_no_write_for_long);
  harness_add("/slow/put-waits-while-a-slow-node-rejoins",
              test_put_waits_while_a_slow_node_rejoins);
  harness_add("/slow/hung-after-ten-minutes-without-progress",
              test_hung_after_ten_minutes_without_progress);
  harness_add("/slow/put-waits-for-a-slow-recovery", test_put_waits_for_a_slow_recovery);
  harness_add("/slow/catchup-does-not-wait-for-a-silent-node",
              test_catchup_does_not_wait_for_a_silent_node);
  harness_add("/slow/catchup-does-not-wait-for-a-hanging-disk",
              test_catchup_does_not_wait_for_a_hanging_disk);
  harness_add("/slow/returned-nodes-replace-a-silent-one",
              test_returned_nodes_replace_a_silent_one);
  harness_add("/slow/shutdown-does-not-wait-for-suspected-node",
              test_shutdown_does_not_wait_for_suspected_node);
  harness_add("/slow/slow-get-ignores-unacknowledged-put",
              test_slow_get_ignores_unacknowledged_put);
  harness_add("/slow/writes-do-not-wait-for-one-hanging-disk",
              test_writes_do_not_wait_for_one_hanging_disk);
  harness_add("/slow/node-is-suspected-only-if-it-blocks-writes",
              test_node_is_suspected_only_if_it_blocks_writes);
  harness_add("/slow/writes-succeed-with-two-hanging-replicas",
              test_writes_succeed_with_two_hanging_replicas);
  harness_add("/slow/write-outlives-the-two-replicas-that-have-it",
              test_write_outlives_the_two_replicas_that_have_it);
  harness_add("/slow/write-notices-unreachable-replicas-while-it-reads",
              test_write_notices_unreachable_replicas_while_it_reads);
  harness_add("/slow/get-uses-replicas-that-respond-again",
              test_get_uses_replicas_that_respond_again);
  harness_add("/slow/view-change-survives-a-power-failure",
              test_view_change_survives_a_power_failure);
  harness_add("/slow/reads-wait-for-a-non-durable-version",
              test_reads_wait_for_a_non_durable_version);
  harness_add("/slow/requests-wait-when-all-disks-hang", test_requests_wait_when_all_disks_hang);
  harness_add("/slow/write-waits-for-suspected-nodes-it-needs",
              test_write_waits_for_suspected_nodes_it_needs);
  harness_add("/slow/write-waits-when-an-idle-disk-hangs-too",
              test_write_waits_when_an_idle_disk_hangs_too);
  harness_add("/slow/write-waits-if-too-few-nodes-are-in-sync",
              test_write_waits_if_too_few_nodes_are_in_sync);
  harness_add("/slow/write-waits-for-a-node-that-is-catching-up",
              test_write_waits_for_a_node_that_is_catching_up);
  harness_add("/slow/write-waits-for-node-needed-for-a-majority",
              test_write_waits_for_node_needed_for_a_majority);
  harness_add("/slow/get-waits-for-a-rename-that-timed-out",
              test_get_waits_for_a_rename_that_timed_out);
  harness_add("/slow/queued-renames-do-not-time-out", test_queued_renames_do_not_time_out);
  harness_add("/slow/directory-times-have-their-own-timeout",
              test_directory_times_have_their_own_timeout);
  harness_add("/slow/write-times-out-if-catchup-has-no-source",
              test_write_times_out_if_catchup_has_no_source);
  harness_add("/slow/write-outlasts-a-slow-view-change", test_write_outlasts_a_slow_view_change);
  harness_add("/slow/writes-fail-in-time-without-a-majority",
              test_writes_fail_in_time_without_a_majority);
  harness_add("/slow/write-gets-no-credit-for-an-earlier-wait",
              test_write_gets_no_credit_for_an_earlier_wait);
  harness_add("/slow/write-times-out-if-view-change-is-stuck",
              test_write_times_out_if_view_change_is_stuck);
}
