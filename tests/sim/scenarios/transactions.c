/* transactions.c - tests that a transaction on several keys is atomic, whichever of its
 * nodes keep their data in a failure (atomic_batch.c, write.c). */
#include "harness.h"

#include <string.h>

#define ONLY(node) QFS_NODE_BIT(node)

/* ---- A node lacks the intent ---- */

static gboolean has_row(Harness *harness, guint node, const char *key, QfsKind kind) {
  const QfsRecord *row = harness_row(harness, node, key);
  return row != NULL && row->kind == kind;
}

static gboolean is_open(Harness *harness, gconstpointer node) {
  return harness->node[GPOINTER_TO_UINT(node)].node != NULL;
}

static gboolean lost_name_at_1(Harness *harness, gconstpointer key) {
  return has_row(harness, 1, key, QFS_KIND_TOMBSTONE);
}

static void assert_moved_or_not(Harness *harness, const char *from, const char *to) {
  g_autofree char *old = harness_get(harness, from), *new = harness_get(harness, to);
  g_assert_cmpstr(old != NULL ? old : new, ==, "value");
  g_assert_true(old == NULL || new == NULL);
}

static void test_intent_is_stored_before_its_records(void) {
  /* Node 1 misses the intent of a rename, and is the only node that keeps its unsynced data in a
   * power failure. The file must end up under exactly one name, so node 1 must not have deleted
   * the source without the intent. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from =
      harness_key(harness, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to =
      harness_key(harness, "to", QFS_NODE_BIT(3) | QFS_NODE_BIT(4) | QFS_NODE_BIT(5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 1, HARNESS_TYPE(INTENT));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run(harness, 10000);
  harness_drop_requests(harness, 1, 0);
  harness_lose_power(harness, ONLY(1));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(5));
  assert_moved_or_not(harness, from, to);
  harness_free(harness);
}

static void test_many_renames_are_resent(void) {
  /* One file is replaced many times between two syncs, and then one of its replicas fails. The
   * node that stands in must get the whole series, and each intent only once. A commit is sent
   * again after each view change. */
  enum { RENAMES = 300 };
  Harness *harness = harness_new(5, 3);
  g_autofree char *from = harness_key_with_next(harness, "from", NODES(1, 2, 3), 1, 4),
                  *to = harness_key_with_next(harness, "to", NODES(1, 2, 3), 1, 4);
  char value[16];
  harness_drop_requests(harness, 5, HARNESS_TYPE(SYNC));
  for (guint i = 0; i < RENAMES; i++) {
    g_snprintf(value, sizeof value, "%u", i);
    g_assert_cmpint(harness_put(harness, from, value), ==, QFS_OK);
    g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  }
  harness_make_unavailable(harness, 1);
  harness_drop_requests(harness, 5, 0);
  harness_wait_idle(harness, NODES(2, 3, 4, 5));
  g_assert_cmpuint(harness->sent[4][QFS_MESSAGE_INTENT], ==, RENAMES);
  g_assert_cmpuint(harness->sent[4][QFS_MESSAGE_COMMIT], <=, 2 * RENAMES);
  g_assert_true(has_row(harness, 4, to, QFS_KIND_VALUE));
  harness_assert_value(harness, to, value);
  harness_free(harness);
}

static void test_later_write_waits_for_the_intent(void) {
  /* Node 3 misses the removal of a hard link, and a new file is then written under that name.
   * Only node 3 keeps its unsynced data in a power failure. The old file's link count must still
   * match its names. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "name", "old"), ==, QFS_OK);
  g_assert_cmpint(harness_link(harness, "name", "other"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 3, HARNESS_TYPE(INTENT) | HARNESS_TYPE(COMMIT));
  g_assert_cmpint(harness_remove(harness, "other"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "other", "new"), ==, QFS_OK);
  harness_run(harness, 10000);
  harness_drop_requests(harness, 3, 0);
  harness_lose_power(harness, ONLY(3));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autofree char *other = harness_get(harness, "other");
  g_assert_cmpuint(harness_links(harness, "name"), ==, g_strcmp0(other, "old") == 0 ? 2 : 1);
  harness_free(harness);
}

static void test_replacement_replica_gets_its_part_of_a_rename(void) {
  /* Node 4 has acknowledged its part of a rename, which is the new name. It then replaces node 3
   * as a replica of the old name, and must receive that part too. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from = harness_key_with_next(harness, "from", NODES(1, 2, 3), 3, 4);
  g_autofree char *to = harness_key(harness, "to", NODES(1, 4, 5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_drop_requests(harness, 3, HARNESS_TYPE(COMMIT));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run(harness, 10000);
  g_assert_nonnull(harness_row(harness, 4, to));
  g_assert_null(harness_row(harness, 4, from));
  harness_make_unavailable(harness, 3);
  harness_wait_idle(harness, NODES(1, 2, 4, 5));
  g_assert_nonnull(harness_row(harness, 4, from));
  harness_free(harness);
}

static void test_intent_is_kept_until_new_replicas_apply_it(void) {
  /* A sync round starts after all replicas have their parts of a rename. Node 3 fails without
   * answering, and node 4 replaces it. The intent must be kept until node 4 has its part too. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from = harness_key_with_next(harness, "from", NODES(1, 2, 3), 3, 4);
  g_autofree char *to = harness_key(harness, "to", NODES(1, 2, 5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_run(harness, 2 * HARNESS_SECOND); /* A trickle would postpone the round. */
  harness_drop_replies(harness, 3, HARNESS_TYPE(SYNC));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run(harness, HARNESS_SECOND / 2);
  harness->unavailable = ONLY(3);
  harness_drop_requests(harness, 4, HARNESS_TYPE(COMMIT));
  harness_crash(harness, 3);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(3));
  harness_run(harness, HARNESS_SECOND / 2);
  g_assert_true(qfs_node_set_has(qfs_coordinator_in_sync(harness->coordinator), 4));
  g_assert_null(harness_row(harness, 4, from));
  g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
  harness_drop_requests(harness, 4, 0);
  harness_drop_replies(harness, 3, 0);
  harness->unavailable = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpuint(harness_intents(harness, node), ==, 0);
  assert_moved_or_not(harness, from, to);
  harness_free(harness);
}

static void test_catchup_stores_the_intent_before_its_records(void) {
  /* Node 1 returns after a rename has been applied, and copies its half during catch-up. It must
   * receive the intent too, so that the rename stays atomic in a power failure. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from =
      harness_key(harness, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to =
      harness_key(harness, "to", QFS_NODE_BIT(3) | QFS_NODE_BIT(4) | QFS_NODE_BIT(5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 1);
  harness->unavailable = 0;
  harness_drop_requests(harness, 1, HARNESS_TYPE(HELLO));
  harness_run_until(harness, is_open, GUINT_TO_POINTER(1));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_drop_requests(harness, 1, 0);
  harness_run_until(harness, lost_name_at_1, from);
  harness_lose_power(harness, ONLY(1));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(5));
  assert_moved_or_not(harness, from, to);
  harness_free(harness);
}

static gboolean is_synced_1(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_SYNC] > GPOINTER_TO_UINT(before);
}

static void test_returning_node_keeps_the_intent(void) {
  /* Node 1 receives the intent of a rename while it is catching up. It then crashes, catches up
   * again and receives its part. It must keep the intent until the rename is durable. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *from =
      harness_key(harness, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to =
      harness_key(harness, "to", QFS_NODE_BIT(3) | QFS_NODE_BIT(4) | QFS_NODE_BIT(5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 1);
  harness_wait_idle(harness, qfs_node_set_all(5) & ~ONLY(1));
  for (guint i = 1; i <= 5; i++)
    /* From now on nothing reaches stable storage, so the catch-up cannot finish. */
    harness_drop_requests(harness, i, HARNESS_TYPE(SYNC));
  guint before = harness->sent[1][QFS_MESSAGE_SYNC];
  harness->unavailable = 0;
  harness_run_until(harness, is_synced_1, GUINT_TO_POINTER(before));
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC) | HARNESS_TYPE(COMMIT));
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run(harness, 10000);
  g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
  g_assert_false(lost_name_at_1(harness, from));
  harness_drop_requests(harness, 1, HARNESS_TYPE(SYNC));
  before = harness->sent[1][QFS_MESSAGE_SYNC];
  harness_crash(harness, 1);
  harness_run_until(harness, is_synced_1, GUINT_TO_POINTER(before));
  g_assert_true(lost_name_at_1(harness, from));
  for (guint i = 1; i <= 5; i++)
    harness_drop_requests(harness, i, 0);
  harness_lose_power(harness, ONLY(1));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(5));
  assert_moved_or_not(harness, from, to);
  harness_free(harness);
}

/* ---- Intents of finished transactions ---- */

static gboolean no_intents(Harness *harness, gconstpointer unused) {
  for (guint i = 1; i <= harness->nodes; i++)
    if (harness_intents(harness, i) != 0)
      return FALSE;
  return TRUE;
}

static void test_late_duplicate_intent_is_not_stored(void) {
  /* A duplicate of an intent reaches node 3 after the rename has finished and its intents have
   * been removed. The node must not store the duplicate. */
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "from", "value"), ==, QFS_OK);
  harness_save_requests(harness, 3, QFS_MESSAGE_INTENT);
  g_assert_cmpint(harness_rename(harness, "from", "to"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_run_until(harness, no_intents, NULL);
  g_assert_cmpuint(harness->kept->len, ==, 1);
  harness_deliver_saved(harness);
  harness_run(harness, 10000);
  g_assert_cmpuint(harness_intents(harness, 3), ==, 0);
  harness_free(harness);
}

static void test_finished_intent_is_not_resent(void) {
  /* A write that waits for disk space on node 2 keeps the durable mark from advancing. A later
   * rename nevertheless finishes. When node 1 returns as a replica of one of its keys, it must
   * not be sent the intent again. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *waits = harness_key(harness, "waits", ONLY(2) | ONLY(3) | ONLY(5));
  g_autofree char *from = harness_key_with_next(harness, "from", ONLY(1) | ONLY(3) | ONLY(4), 1, 5);
  g_autofree char *to = harness_key(harness, "to", ONLY(3) | ONLY(4) | ONLY(5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_make_unavailable(harness, 1);
  harness->full = ONLY(2);
  g_assert_cmpint(harness_put(harness, waits, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run(harness, 1000);
  harness_run_until(harness, no_intents, NULL);
  harness->unavailable = 0;
  harness_run_until(harness, lost_name_at_1, from);
  harness->full = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_run(harness, HARNESS_SECOND);
  g_assert_true(no_intents(harness, NULL));
  harness_free(harness);
}

static gboolean no_intent_at_3(Harness *harness, gconstpointer unused) {
  return harness_intents(harness, 3) == 0;
}

static gboolean was_asked_for_intents_1(Harness *harness, gconstpointer before) {
  return harness->sent[1][QFS_MESSAGE_INTENTS] > GPOINTER_TO_UINT(before);
}

static void test_missed_intent_removal_is_retried(void) {
  /* A full disk keeps the durable mark from advancing. Node 1 misses the removal of an intent
   * and crashes. When it returns, the commit is being sent again to its stand-in, node 5. All
   * intents must eventually be removed. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *waits = harness_key(harness, "waits", ONLY(2) | ONLY(3) | ONLY(5));
  g_autofree char *from = harness_key_with_next(harness, "from", ONLY(1) | ONLY(3) | ONLY(4), 1, 5);
  g_autofree char *to = harness_key(harness, "to", ONLY(3) | ONLY(4) | ONLY(5));
  g_assert_cmpint(harness_put(harness, from, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness->full = ONLY(2);
  g_assert_cmpint(harness_put(harness, waits, "value"), ==, QFS_OK);
  g_assert_cmpint(harness_rename(harness, from, to), ==, QFS_OK);
  harness_run_until(harness, lost_name_at_1, from);
  harness_drop_requests(harness, 1, HARNESS_TYPE(COMMIT));
  harness_run_until(harness, no_intent_at_3, NULL);
  g_assert_cmpuint(harness_intents(harness, 1), ==, 1);
  harness_run(harness, 1000);
  harness_drop_requests(harness, 5, HARNESS_TYPE(COMMIT));
  const guint before = harness->sent[1][QFS_MESSAGE_INTENTS];
  harness_make_unavailable(harness, 1);
  harness_drop_requests(harness, 1, 0);
  harness->unavailable = 0;
  harness_run_until(harness, was_asked_for_intents_1, GUINT_TO_POINTER(before));
  harness_run(harness, 10000);
  harness_drop_requests(harness, 5, 0);
  harness->full = 0;
  harness_wait_idle(harness, qfs_node_set_all(5));
  harness_run(harness, HARNESS_SECOND);
  g_assert_true(no_intents(harness, NULL));
  harness_free(harness);
}

/* ---- A node lacks the chunks ---- */

static gboolean scanned(Harness *harness, gconstpointer from) {
  return harness->sent[2][QFS_MESSAGE_SCAN_RECORDS] > GPOINTER_TO_UINT(from);
}

static void test_catchup_stores_chunks_before_the_record(void) {
  /* A large value is written just before node 1 copies records during catch-up, and the chunks
   * sent to node 1 are lost. After a power failure, the value must be complete or absent. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(200000, 'v');
  harness_make_unavailable(harness, 1);
  harness_wait_idle(harness, ONLY(2) | ONLY(3));
  const guint before = harness->sent[2][QFS_MESSAGE_SCAN_RECORDS];
  harness_drop_requests(harness, 2, HARNESS_TYPE(SCAN_RECORDS));
  harness->unavailable = 0;
  harness_run_until(harness, scanned, GUINT_TO_POINTER(before));
  /* Dropping SYNC requests keeps the catch-up from finishing. */
  harness_drop_requests(harness, 1, HARNESS_TYPE(CHUNKS) | HARNESS_TYPE(SYNC));
  g_assert_cmpint(harness_put(harness, "big", value), ==, QFS_OK);
  harness_drop_requests(harness, 2, 0);
  harness_run(harness, 100000);
  harness_drop_requests(harness, 1, 0);
  harness_lose_power(harness, ONLY(1));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autofree char *left = harness_get(harness, "big");
  g_assert_true(left == NULL || strcmp(left, value) == 0);
  harness_free(harness);
}

static void test_rollback_stores_chunks_before_the_record(void) {
  /* Only node 1 has an unacknowledged version with a far-future timestamp. It returns while a
   * large value that must replace that version is not yet durable, and the value's chunks are
   * lost in transit. Node 1 must not store the new record before its chunks. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *value = g_strnfill(200000, 'v');
  g_assert_cmpint(harness_put(harness, "key", "old"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  QfsRequest *extra = harness_put_request("key", "extra");
  extra->flags.write |= QFS_WRITE_TIMESTAMP;
  extra->write.timestamp = G_GUINT64_CONSTANT(1) << 63;
  harness_submit(harness, extra);
  harness_run(harness, 10000);
  harness_kill(harness);
  qfs_request_free(extra);
  harness_drop_requests(harness, 2, 0);
  harness_drop_requests(harness, 3, 0);
  harness->unavailable = ONLY(1);
  g_assert_true(harness_start(harness));
  harness->unavailable = 0;
  harness_drop_requests(harness, 1, HARNESS_TYPE(HELLO));
  harness_run_until(harness, is_open, GUINT_TO_POINTER(1));
  g_assert_cmpint(harness_put(harness, "key", value), ==, QFS_OK);
  harness_drop_requests(harness, 1, HARNESS_TYPE(CHUNKS));
  harness_run(harness, 100000);
  /* Node 1 must keep a row for the key while it waits for the chunks. */
  g_assert_nonnull(harness_row(harness, 1, "key"));
  harness_drop_requests(harness, 1, 0);
  harness_lose_power(harness, ONLY(1));
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(3));
  g_autofree char *left = harness_get(harness, "key");
  g_assert_true(g_strcmp0(left, "old") == 0 || g_strcmp0(left, value) == 0);
  harness_free(harness);
}

static QfsNodeSet replica_set_of_file(Harness *harness, const char *name) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, name, NULL, NULL);
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  const QfsNodeSet replica_set =
      qfs_coordinator_replica_set(harness->coordinator, request->record->key);
  qfs_request_free(request);
  return replica_set;
}

/* Creates a file with two hard links, whose shared record has a replica outside the replicas of
 * the returned name. `out_elsewhere` receives those outside nodes. */
static char *name_of_file_elsewhere(Harness *harness, QfsNodeSet *out_elsewhere) {
  for (guint i = 0;; i++) {
    g_autofree char *prefix = g_strdup_printf("name%u-", i), *other = g_strdup_printf("other%u", i);
    g_autofree char *name =
        harness_key(harness, prefix, QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
    g_assert_cmpint(harness_put(harness, name, "old"), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, name, other), ==, QFS_OK);
    *out_elsewhere =
        replica_set_of_file(harness, name) & ~(QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
    if (*out_elsewhere != 0)
      return g_steal_pointer(&name);
  }
}

static void test_staged_write_to_hard_link_is_atomic(void) {
  /* A large value is staged under a hard link and published in the linked file. Only nodes
   * without its chunks keep their unsynced data in a power failure. The file must then have the
   * old value or the complete new one. */
  Harness *harness = harness_new(5, 3);
  QfsNodeSet elsewhere;
  g_autofree char *value = g_strnfill(200000, 'v'),
                  *name = name_of_file_elsewhere(harness, &elsewhere);
  harness_wait_idle(harness, qfs_node_set_all(5));
  QfsRequest *stage = harness_put_request(name, value);
  stage->flags.write = QFS_WRITE_STAGE;
  harness_submit(harness, stage);
  while (!harness_is_answered(stage))
    harness_run(harness, 1000);
  QfsRequest *publish = qfs_request_new(QFS_REQUEST_WRITE, name, NULL, NULL);
  publish->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_STAGED;
  publish->write.object = stage->write.object;
  publish->write.staged_size = strlen(value);
  qfs_request_free(stage);
  g_assert_cmpint(harness_wait(harness, publish), ==, QFS_OK);
  harness_run(harness, 10000);
  harness_lose_power(harness, elsewhere);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(5));
  g_autofree char *left = harness_get(harness, name);
  g_assert_true(g_strcmp0(left, "old") == 0 || g_strcmp0(left, value) == 0);
  harness_free(harness);
}

/* ---- Earlier transactions that an intent includes ---- */

static QfsNodeSet owners_of_file(Harness *harness, const char *name) {
  QfsNodeSet replica_set = qfs_coordinator_replica_set(harness->coordinator, name);
  g_autofree char *file =
      qfs_record_link_target(harness_row(harness, qfs_node_set_first(replica_set), name));
  return qfs_coordinator_replica_set(harness->coordinator, file);
}

static void test_intent_includes_earlier_transaction_on_same_key(void) {
  /* A name is unlinked from one file and linked to another. Only nodes that took part in the
   * second step alone keep their unsynced data in a power failure. Recovery from their intent
   * must leave both link counts correct. */
  Harness *harness = harness_new(6, 3);
  guint tried = 0;
  for (guint i = 0; tried == 0 && i < 50; i++) {
    g_autofree char *first = g_strdup_printf("first%u", i), *name = g_strdup_printf("name%u", i);
    g_autofree char *second = g_strdup_printf("second%u", i), *more = g_strdup_printf("more%u", i);
    g_assert_cmpint(harness_put(harness, first, "one"), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, first, name), ==, QFS_OK);
    g_assert_cmpint(harness_put(harness, second, "two"), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, second, more), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(6));
    const QfsNodeSet keep = owners_of_file(harness, second) & ~owners_of_file(harness, first) &
                            ~qfs_coordinator_replica_set(harness->coordinator, name);
    if (keep == 0)
      continue;
    tried++;
    g_assert_cmpint(harness_remove(harness, name), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, second, name), ==, QFS_OK);
    harness_lose_power(harness, keep);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, qfs_node_set_all(6));
    g_autofree char *value = harness_get(harness, name);
    g_assert_cmpuint(harness_links(harness, first), ==, g_strcmp0(value, "one") == 0 ? 2 : 1);
    g_assert_cmpuint(harness_links(harness, second), ==, g_strcmp0(value, "two") == 0 ? 3 : 2);
  }
  g_assert_cmpuint(tried, ==, 1);
  harness_free(harness);
}

static void test_intent_includes_indirect_dependencies(void) {
  /* Two names are unlinked from a file, and the second is then linked to another file. The
   * second unlink does not include the first, because its nodes already have it. The link
   * reaches a node that knows of neither. After a power failure, the first file's link count
   * must be correct. */
  Harness *harness = harness_new(6, 3);
  guint tried = 0;
  for (guint i = 0; tried == 0 && i < 200; i++) {
    g_autofree char *file = g_strdup_printf("file%u", i), *other = g_strdup_printf("other%u", i);
    g_autofree char *early = g_strdup_printf("early%u", i), *late = g_strdup_printf("late%u", i);
    g_autofree char *more = g_strdup_printf("more%u", i);
    g_assert_cmpint(harness_put(harness, file, "one"), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, file, early), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, file, late), ==, QFS_OK);
    g_assert_cmpint(harness_put(harness, other, "two"), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, other, more), ==, QFS_OK);
    harness_wait_idle(harness, qfs_node_set_all(6));
    const QfsNodeSet informed =
        owners_of_file(harness, file) | qfs_coordinator_replica_set(harness->coordinator, early);
    const QfsNodeSet keep = owners_of_file(harness, other) & ~informed;
    if (keep == 0 || (qfs_coordinator_replica_set(harness->coordinator, late) & ~informed) != 0)
      continue;
    tried++;
    g_assert_cmpint(harness_remove(harness, early), ==, QFS_OK);
    g_assert_cmpint(harness_remove(harness, late), ==, QFS_OK);
    g_assert_cmpint(harness_link(harness, other, late), ==, QFS_OK);
    harness_lose_power(harness, keep);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, qfs_node_set_all(6));
    g_autofree char *at_early = harness_get(harness, early), *at_late = harness_get(harness, late);
    g_assert_cmpuint(harness_links(harness, file), ==,
                     1u + (g_strcmp0(at_early, "one") == 0) + (g_strcmp0(at_late, "one") == 0));
  }
  g_assert_cmpuint(tried, ==, 1);
  harness_free(harness);
}

/* ---- refused for lack of space ---- */

/* Full disks refuse the request `refused` while an earlier append to the same key is in flight.
 * The next append must still build on the earlier one. */
static void check_refused(QfsRequest *refused) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "log", "a"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  harness_drop_requests(harness, 2, HARNESS_TYPE(APPLY));
  harness_drop_requests(harness, 3, HARNESS_TYPE(APPLY));
  QfsRequest *first = harness_append_request("log", "b");
  harness_submit(harness, first);
  harness_run(harness, 10000);
  g_assert_false(harness_is_answered(first));
  harness->full = qfs_node_set_all(3);
  harness_drop_requests(harness, 2, 0);
  harness_drop_requests(harness, 3, 0);
  g_assert_cmpint(harness_wait(harness, refused), ==, QFS_NO_SPACE);
  g_assert_false(harness_is_answered(first));
  harness->full = 0;
  QfsRequest *next = harness_append_request("log", "c");
  g_assert_cmpint(harness_wait(harness, next), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, first), ==, QFS_OK);
  harness_assert_value(harness, "log", "abc");
  harness_free(harness);
}

static void test_refused_transaction_keeps_in_flight_append(void) {
  check_refused(harness_two_keys(QFS_REQUEST_RENAME, "log", "log2"));
}

static void test_intents_stay_small_with_many_hard_links(void) {
  /* The intent of a link includes the file's earlier links that are not yet durable. Intents
   * must stay small even if a file gets 1000 links in quick succession. */
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_put(harness, "file", "v"), ==, QFS_OK);
  for (guint i = 0; i < 1000; i++) {
    g_autofree char *name = g_strdup_printf("name%u", i);
    g_assert_cmpint(harness_link(harness, "file", name), ==, QFS_OK);
  }
  g_assert_cmpuint(harness_links(harness, "file"), ==, 1001);
  g_assert_cmpuint(harness->longest_intent, <, 70);
  harness_free(harness);
}

static void test_refused_write_keeps_in_flight_append(void) {
  check_refused(harness_put_request("log", "longer"));
}

static QfsStatus set_attributes(Harness *harness, const char *key, const char *attributes) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SETATTR, key, NULL, NULL);
  request->setattr.mask = QFS_ATTR_XATTRS;
  request->setattr.xattrs = g_bytes_new(attributes, strlen(attributes));
  return harness_wait(harness, request);
}

/* Like deletes, shrinking a value or its extended attributes must succeed on full disks. Growing
 * either must fail, even if the value is empty. */
static void test_shrinking_a_value_succeeds_on_full_disks(void) {
  Harness *harness = harness_new(3, 3);
  g_assert_cmpint(harness_put(harness, "empty", ""), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "long", "value"), ==, QFS_OK);
  g_assert_cmpint(set_attributes(harness, "empty", "some"), ==, QFS_OK);
  harness->full = qfs_node_set_all(3);
  g_assert_cmpint(set_attributes(harness, "empty", "some more"), ==, QFS_NO_SPACE);
  g_assert_cmpint(set_attributes(harness, "empty", "few"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "long", "longer"), ==, QFS_NO_SPACE);
  g_assert_cmpint(harness_put(harness, "long", "less"), ==, QFS_OK);
  harness_free(harness);
}

static void test_repair_does_not_precede_the_intent(void) {
  /* The rename reads a corrupt row of node 3, whose repair is durable at once. It must not store the
   * tombstone on a node that still lacks the intent. */
  Harness *harness = harness_new(3, 3);
  g_autofree char *key = harness_key(harness, "a", NODES(1, 2, 3));
  g_assert_cmpint(harness_put(harness, key, "value"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(3));
  mem_disk_corrupt_row(harness->node[3].disk, key);
  harness_drop_requests(harness, 3, HARNESS_TYPE(INTENT));
  g_assert_cmpint(harness_rename(harness, key, "b"), ==, QFS_OK);
  harness_run(harness, 10000);
  g_assert_cmpuint(harness->sent[3][QFS_MESSAGE_INSPECT], >, 0);
  harness_lose_power(harness, 0);
  harness_drop_requests(harness, 3, 0);
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, key, "value");
  harness_assert_value(harness, "b", NULL);
  harness_free(harness);
}

void add_transactions_scenarios(void) {
  harness_add("/transactions/repair-does-not-precede-the-intent",
              test_repair_does_not_precede_the_intent);
  harness_add("/transactions/intent-includes-earlier-transaction-on-same-key",
              test_intent_includes_earlier_transaction_on_same_key);
  harness_add("/transactions/intent-includes-indirect-dependencies",
              test_intent_includes_indirect_dependencies);
  harness_add("/transactions/intents-stay-small-with-many-hard-links",
              test_intents_stay_small_with_many_hard_links);
  harness_add("/transactions/late-duplicate-intent-is-not-stored",
              test_late_duplicate_intent_is_not_stored);
  harness_add("/transactions/finished-intent-is-not-resent", test_finished_intent_is_not_resent);
  harness_add("/transactions/missed-intent-removal-is-retried",
              test_missed_intent_removal_is_retried);
  harness_add("/transactions/intent-is-stored-before-its-records",
              test_intent_is_stored_before_its_records);
  harness_add("/transactions/many-renames-are-resent", test_many_renames_are_resent);
  harness_add("/transactions/later-write-waits-for-the-intent",
              test_later_write_waits_for_the_intent);
  harness_add("/transactions/refused-transaction-keeps-in-flight-append",
              test_refused_transaction_keeps_in_flight_append);
  harness_add("/transactions/refused-write-keeps-in-flight-append",
              test_refused_write_keeps_in_flight_append);
  harness_add("/transactions/shrinking-a-value-succeeds-on-full-disks",
              test_shrinking_a_value_succeeds_on_full_disks);
  harness_add("/transactions/rollback-stores-chunks-before-the-record",
              test_rollback_stores_chunks_before_the_record);
  harness_add("/transactions/catchup-stores-chunks-before-the-record",
              test_catchup_stores_chunks_before_the_record);
  harness_add("/transactions/staged-write-to-hard-link-is-atomic",
              test_staged_write_to_hard_link_is_atomic);
  harness_add("/transactions/catchup-stores-the-intent-before-its-records",
              test_catchup_stores_the_intent_before_its_records);
  harness_add("/transactions/replacement-replica-gets-its-part-of-a-rename",
              test_replacement_replica_gets_its_part_of_a_rename);
  harness_add("/transactions/intent-is-kept-until-new-replicas-apply-it",
              test_intent_is_kept_until_new_replicas_apply_it);
  harness_add("/transactions/returning-node-keeps-the-intent",
              test_returning_node_keeps_the_intent);
}
