/* directed_batches.c - tests that a transaction on several keys is atomic, whichever of its
 * nodes keep their data in a failure (atomic_batch.c, replicated_write.c). */
#include "hand.h"

#include <string.h>

#define ONLY(node) QFS_NODE_BIT(node)

/* ---- A node lacks the intent ---- */

static gboolean has_row(Hand *hand, guint node, const char *key, QfsKind kind) {
  const QfsRecord *row = hand_row(hand, node, key);
  return row != NULL && row->kind == kind;
}

static gboolean is_open(Hand *hand, gconstpointer node) {
  return hand->node[GPOINTER_TO_UINT(node)].node != NULL;
}

static gboolean lost_name_at_1(Hand *hand, gconstpointer key) {
  return has_row(hand, 1, key, QFS_KIND_TOMBSTONE);
}

static void assert_moved_or_not(Hand *hand, const char *from, const char *to) {
  g_autofree char *old = hand_get(hand, from), *new = hand_get(hand, to);
  g_assert_cmpstr(old != NULL ? old : new, ==, "value");
  g_assert_true(old == NULL || new == NULL);
}

static void test_commit(void) {
  /* Node 1 misses the intent of a rename, and is the only node that keeps its unsynced data in a
   * power failure. The file must end up under exactly one name, so node 1 must not have deleted
   * the source without the intent. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from =
      hand_key(hand, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to = hand_key(hand, "to", QFS_NODE_BIT(3) | QFS_NODE_BIT(4) | QFS_NODE_BIT(5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_lose(hand, 1, HAND_TYPE(INTENT));
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run(hand, 10000);
  hand_lose(hand, 1, 0);
  hand_lose_power(hand, ONLY(1));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(5));
  assert_moved_or_not(hand, from, to);
  hand_free(hand);
}

static void test_write_after(void) {
  /* Node 3 misses the removal of a hard link, and a new file is then written under that name.
   * Only node 3 keeps its unsynced data in a power failure. The old file's link count must still
   * match its names. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "name", "old"), ==, QFS_OK);
  g_assert_cmpint(hand_link(hand, "name", "other"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_lose(hand, 3, HAND_TYPE(INTENT) | HAND_TYPE(COMMIT));
  g_assert_cmpint(hand_remove(hand, "other"), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "other", "new"), ==, QFS_OK);
  hand_run(hand, 10000);
  hand_lose(hand, 3, 0);
  hand_lose_power(hand, ONLY(3));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(3));
  g_autofree char *other = hand_get(hand, "other");
  g_assert_cmpuint(hand_links(hand, "name"), ==, g_strcmp0(other, "old") == 0 ? 2 : 1);
  hand_free(hand);
}

static void test_another_part(void) {
  /* Node 4 has acknowledged its part of a rename, which is the new name. It then replaces node 3
   * as a replica of the old name, and must receive that part too. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from = hand_key_with_next(hand, "from", NODES(1, 2, 3), 3, 4);
  g_autofree char *to = hand_key(hand, "to", NODES(1, 4, 5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_lose(hand, 3, HAND_TYPE(COMMIT));
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run(hand, 10000);
  g_assert_nonnull(hand_row(hand, 4, to));
  g_assert_null(hand_row(hand, 4, from));
  hand_make_unavailable(hand, 3);
  hand_wait_idle(hand, NODES(1, 2, 4, 5));
  g_assert_nonnull(hand_row(hand, 4, from));
  hand_free(hand);
}

static void test_intent_kept_for_new_replica(void) {
  /* A sync round starts after all replicas have their parts of a rename. Node 3 fails without
   * answering, and node 4 replaces it. The intent must be kept until node 4 has its part too. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from = hand_key_with_next(hand, "from", NODES(1, 2, 3), 3, 4);
  g_autofree char *to = hand_key(hand, "to", NODES(1, 2, 5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_lose_replies(hand, 3, HAND_TYPE(SYNC));
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run(hand, HAND_SECOND / 2);
  hand->unavailable = ONLY(3);
  hand_lose(hand, 4, HAND_TYPE(COMMIT));
  hand_crash(hand, 3);
  hand_run_until(hand, hand_is_out_of_sync, GUINT_TO_POINTER(3));
  hand_run(hand, HAND_SECOND / 2);
  g_assert_true(qfs_set_has(qfs_coordinator_in_sync(hand->coordinator), 4));
  g_assert_null(hand_row(hand, 4, from));
  g_assert_cmpuint(hand_intents(hand, 1), ==, 1);
  hand_lose(hand, 4, 0);
  hand_lose_replies(hand, 3, 0);
  hand->unavailable = 0;
  hand_wait_idle(hand, qfs_set_all(5));
  for (guint node = 1; node <= 5; node++)
    g_assert_cmpuint(hand_intents(hand, node), ==, 0);
  assert_moved_or_not(hand, from, to);
  hand_free(hand);
}

static void test_copied(void) {
  /* Node 1 returns after a rename has been applied, and copies its half during catch-up. It must
   * receive the intent too, so that the rename stays atomic in a power failure. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from =
      hand_key(hand, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to = hand_key(hand, "to", QFS_NODE_BIT(3) | QFS_NODE_BIT(4) | QFS_NODE_BIT(5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 1);
  hand->unavailable = 0;
  hand_lose(hand, 1, HAND_TYPE(HELLO));
  hand_run_until(hand, is_open, GUINT_TO_POINTER(1));
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_lose(hand, 1, 0);
  hand_run_until(hand, lost_name_at_1, from);
  hand_lose_power(hand, ONLY(1));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(5));
  assert_moved_or_not(hand, from, to);
  hand_free(hand);
}

static gboolean is_synced_1(Hand *hand, gconstpointer before) {
  return hand->sent[1][QFS_MESSAGE_SYNC] > GPOINTER_TO_UINT(before);
}

static void test_kept(void) {
  /* Node 1 receives the intent of a rename while it is catching up. It then crashes, catches up
   * again and receives its part. It must keep the intent until the rename is durable. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *from =
      hand_key(hand, "from", QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
  g_autofree char *to = hand_key(hand, "to", QFS_NODE_BIT(3) | QFS_NODE_BIT(4) | QFS_NODE_BIT(5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 1);
  hand_wait_idle(hand, qfs_set_all(5) & ~ONLY(1));
  for (guint i = 1; i <= 5; i++)
    /* From now on nothing reaches stable storage, so the catch-up cannot finish. */
    hand_lose(hand, i, HAND_TYPE(SYNC));
  guint before = hand->sent[1][QFS_MESSAGE_SYNC];
  hand->unavailable = 0;
  hand_run_until(hand, is_synced_1, GUINT_TO_POINTER(before));
  hand_lose(hand, 1, HAND_TYPE(SYNC) | HAND_TYPE(COMMIT));
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run(hand, 10000);
  g_assert_cmpuint(hand_intents(hand, 1), ==, 1);
  g_assert_false(lost_name_at_1(hand, from));
  hand_lose(hand, 1, HAND_TYPE(SYNC));
  before = hand->sent[1][QFS_MESSAGE_SYNC];
  hand_crash(hand, 1);
  hand_run_until(hand, is_synced_1, GUINT_TO_POINTER(before));
  g_assert_true(lost_name_at_1(hand, from));
  for (guint i = 1; i <= 5; i++)
    hand_lose(hand, i, 0);
  hand_lose_power(hand, ONLY(1));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(5));
  assert_moved_or_not(hand, from, to);
  hand_free(hand);
}

/* ---- Intents of finished transactions ---- */

static gboolean no_intents(Hand *hand, gconstpointer unused) {
  for (guint i = 1; i <= hand->nodes; i++)
    if (hand_intents(hand, i) != 0)
      return FALSE;
  return TRUE;
}

static void test_late_intent(void) {
  /* A duplicate of an intent reaches node 3 after the rename has finished and its intents have
   * been removed. The node must not store the duplicate. */
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "from", "value"), ==, QFS_OK);
  hand_keep(hand, 3, QFS_MESSAGE_INTENT);
  g_assert_cmpint(hand_rename(hand, "from", "to"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_run_until(hand, no_intents, NULL);
  g_assert_cmpuint(hand->kept->len, ==, 1);
  hand_deliver_kept(hand);
  hand_run(hand, 10000);
  g_assert_cmpuint(hand_intents(hand, 3), ==, 0);
  hand_free(hand);
}

static void test_intent_again(void) {
  /* A write that waits for disk space on node 2 keeps the durable mark from advancing. A later
   * rename nevertheless finishes. When node 1 returns as a replica of one of its keys, it must
   * not be sent the intent again. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *waits = hand_key(hand, "waits", ONLY(2) | ONLY(3) | ONLY(5));
  g_autofree char *from = hand_key_with_next(hand, "from", ONLY(1) | ONLY(3) | ONLY(4), 1, 5);
  g_autofree char *to = hand_key(hand, "to", ONLY(3) | ONLY(4) | ONLY(5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand_make_unavailable(hand, 1);
  hand->full = ONLY(2);
  g_assert_cmpint(hand_put(hand, waits, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run(hand, 1000);
  hand_run_until(hand, no_intents, NULL);
  hand->unavailable = 0;
  hand_run_until(hand, lost_name_at_1, from);
  hand->full = 0;
  hand_wait_idle(hand, qfs_set_all(5));
  hand_run(hand, HAND_SECOND);
  g_assert_true(no_intents(hand, NULL));
  hand_free(hand);
}

static gboolean no_intent_at_3(Hand *hand, gconstpointer unused) {
  return hand_intents(hand, 3) == 0;
}

static gboolean was_asked_for_intents_1(Hand *hand, gconstpointer before) {
  return hand->sent[1][QFS_MESSAGE_INTENTS] > GPOINTER_TO_UINT(before);
}

static void test_removal_missed(void) {
  /* A full disk keeps the durable mark from advancing. Node 1 misses the removal of an intent
   * and crashes. When it returns, the commit is being sent again to its stand-in, node 5. All
   * intents must eventually be removed. */
  Hand *hand = hand_new(5, 3);
  g_autofree char *waits = hand_key(hand, "waits", ONLY(2) | ONLY(3) | ONLY(5));
  g_autofree char *from = hand_key_with_next(hand, "from", ONLY(1) | ONLY(3) | ONLY(4), 1, 5);
  g_autofree char *to = hand_key(hand, "to", ONLY(3) | ONLY(4) | ONLY(5));
  g_assert_cmpint(hand_put(hand, from, "value"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(5));
  hand->full = ONLY(2);
  g_assert_cmpint(hand_put(hand, waits, "value"), ==, QFS_OK);
  g_assert_cmpint(hand_rename(hand, from, to), ==, QFS_OK);
  hand_run_until(hand, lost_name_at_1, from);
  hand_lose(hand, 1, HAND_TYPE(COMMIT));
  hand_run_until(hand, no_intent_at_3, NULL);
  g_assert_cmpuint(hand_intents(hand, 1), ==, 1);
  hand_run(hand, 1000);
  hand_lose(hand, 5, HAND_TYPE(COMMIT));
  const guint before = hand->sent[1][QFS_MESSAGE_INTENTS];
  hand_make_unavailable(hand, 1);
  hand_lose(hand, 1, 0);
  hand->unavailable = 0;
  hand_run_until(hand, was_asked_for_intents_1, GUINT_TO_POINTER(before));
  hand_run(hand, 10000);
  hand_lose(hand, 5, 0);
  hand->full = 0;
  hand_wait_idle(hand, qfs_set_all(5));
  hand_run(hand, HAND_SECOND);
  g_assert_true(no_intents(hand, NULL));
  hand_free(hand);
}

/* ---- A node lacks the chunks ---- */

static gboolean scanned(Hand *hand, gconstpointer from) {
  return hand->sent[2][QFS_MESSAGE_SCAN_RECORDS] > GPOINTER_TO_UINT(from);
}

static void test_copied_value(void) {
  /* A large value is written just before node 1 copies records during catch-up, and the chunks
   * sent to node 1 are lost. After a power failure, the value must be complete or absent. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(200000, 'v');
  hand_make_unavailable(hand, 1);
  hand_wait_idle(hand, ONLY(2) | ONLY(3));
  const guint before = hand->sent[2][QFS_MESSAGE_SCAN_RECORDS];
  hand_lose(hand, 2, HAND_TYPE(SCAN_RECORDS));
  hand->unavailable = 0;
  hand_run_until(hand, scanned, GUINT_TO_POINTER(before));
  /* Dropping SYNC requests keeps the catch-up from finishing. */
  hand_lose(hand, 1, HAND_TYPE(CHUNKS) | HAND_TYPE(SYNC));
  g_assert_cmpint(hand_put(hand, "big", value), ==, QFS_OK);
  hand_lose(hand, 2, 0);
  hand_run(hand, 100000);
  hand_lose(hand, 1, 0);
  hand_lose_power(hand, ONLY(1));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(3));
  g_autofree char *left = hand_get(hand, "big");
  g_assert_true(left == NULL || strcmp(left, value) == 0);
  hand_free(hand);
}

static void test_put_back(void) {
  /* Only node 1 has an unacknowledged version with a far-future timestamp. It returns while a
   * large value that must replace that version is not yet durable, and the value's chunks are
   * lost in transit. Node 1 must not store the new record before its chunks. */
  Hand *hand = hand_new(3, 3);
  g_autofree char *value = g_strnfill(200000, 'v');
  g_assert_cmpint(hand_put(hand, "key", "old"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  QfsRequest *extra = hand_put_request("key", "extra");
  extra->flags |= QFS_WRITE_TIMESTAMP;
  extra->timestamp = G_GUINT64_CONSTANT(1) << 63;
  hand_submit(hand, extra);
  hand_run(hand, 10000);
  hand_kill(hand);
  qfs_request_free(extra);
  hand_lose(hand, 2, 0);
  hand_lose(hand, 3, 0);
  hand->unavailable = ONLY(1);
  g_assert_true(hand_start(hand));
  hand->unavailable = 0;
  hand_lose(hand, 1, HAND_TYPE(HELLO));
  hand_run_until(hand, is_open, GUINT_TO_POINTER(1));
  g_assert_cmpint(hand_put(hand, "key", value), ==, QFS_OK);
  hand_lose(hand, 1, HAND_TYPE(CHUNKS));
  hand_run(hand, 100000);
  /* Node 1 must keep a row for the key while it waits for the chunks. */
  g_assert_nonnull(hand_row(hand, 1, "key"));
  hand_lose(hand, 1, 0);
  hand_lose_power(hand, ONLY(1));
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(3));
  g_autofree char *left = hand_get(hand, "key");
  g_assert_true(g_strcmp0(left, "old") == 0 || g_strcmp0(left, value) == 0);
  hand_free(hand);
}

static QfsNodeSet replica_set_of_file(Hand *hand, const char *name) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, name, NULL, NULL);
  hand_submit(hand, request);
  while (!hand_is_answered(request))
    hand_run(hand, 1000);
  const QfsNodeSet replica_set =
      qfs_coordinator_replica_set(hand->coordinator, request->record->key);
  qfs_request_free(request);
  return replica_set;
}

/* Creates a file with two hard links, whose shared record has a replica outside the replicas of
 * the returned name. `out_elsewhere` receives those outside nodes. */
static char *name_of_file_elsewhere(Hand *hand, QfsNodeSet *out_elsewhere) {
  for (guint i = 0;; i++) {
    g_autofree char *prefix = g_strdup_printf("name%u-", i), *other = g_strdup_printf("other%u", i);
    g_autofree char *name =
        hand_key(hand, prefix, QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
    g_assert_cmpint(hand_put(hand, name, "old"), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, name, other), ==, QFS_OK);
    *out_elsewhere =
        replica_set_of_file(hand, name) & ~(QFS_NODE_BIT(1) | QFS_NODE_BIT(2) | QFS_NODE_BIT(3));
    if (*out_elsewhere != 0)
      return g_steal_pointer(&name);
  }
}

static void test_staged(void) {
  /* A large value is staged under a hard link and published in the linked file. Only nodes
   * without its chunks keep their unsynced data in a power failure. The file must then have the
   * old value or the complete new one. */
  Hand *hand = hand_new(5, 3);
  QfsNodeSet elsewhere;
  g_autofree char *value = g_strnfill(200000, 'v'),
                  *name = name_of_file_elsewhere(hand, &elsewhere);
  hand_wait_idle(hand, qfs_set_all(5));
  QfsRequest *stage = hand_put_request(name, value);
  stage->flags = QFS_WRITE_STAGE;
  hand_submit(hand, stage);
  while (!hand_is_answered(stage))
    hand_run(hand, 1000);
  QfsRequest *publish = qfs_request_new(QFS_REQUEST_WRITE, name, NULL, NULL);
  publish->flags = QFS_WRITE_REPLACE | QFS_WRITE_STAGED;
  publish->object = stage->object;
  publish->staged_size = strlen(value);
  qfs_request_free(stage);
  g_assert_cmpint(hand_wait(hand, publish), ==, QFS_OK);
  hand_run(hand, 10000);
  hand_lose_power(hand, elsewhere);
  g_assert_true(hand_start(hand));
  hand_wait_idle(hand, qfs_set_all(5));
  g_autofree char *left = hand_get(hand, name);
  g_assert_true(g_strcmp0(left, "old") == 0 || g_strcmp0(left, value) == 0);
  hand_free(hand);
}

/* ---- Earlier transactions that an intent includes ---- */

static QfsNodeSet owners_of_file(Hand *hand, const char *name) {
  QfsNodeSet replica_set = qfs_coordinator_replica_set(hand->coordinator, name);
  g_autofree char *file =
      qfs_record_link_target(hand_row(hand, (guint)__builtin_ctzll(replica_set) + 1, name));
  return qfs_coordinator_replica_set(hand->coordinator, file);
}

static void test_carried(void) {
  /* A name is unlinked from one file and linked to another. Only nodes that took part in the
   * second step alone keep their unsynced data in a power failure. Recovery from their intent
   * must leave both link counts correct. */
  Hand *hand = hand_new(6, 3);
  guint tried = 0;
  for (guint i = 0; tried == 0 && i < 50; i++) {
    g_autofree char *first = g_strdup_printf("first%u", i), *name = g_strdup_printf("name%u", i);
    g_autofree char *second = g_strdup_printf("second%u", i), *more = g_strdup_printf("more%u", i);
    g_assert_cmpint(hand_put(hand, first, "one"), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, first, name), ==, QFS_OK);
    g_assert_cmpint(hand_put(hand, second, "two"), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, second, more), ==, QFS_OK);
    hand_wait_idle(hand, qfs_set_all(6));
    const QfsNodeSet keep = owners_of_file(hand, second) & ~owners_of_file(hand, first) &
                            ~qfs_coordinator_replica_set(hand->coordinator, name);
    if (keep == 0)
      continue;
    tried++;
    g_assert_cmpint(hand_remove(hand, name), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, second, name), ==, QFS_OK);
    hand_lose_power(hand, keep);
    g_assert_true(hand_start(hand));
    hand_wait_idle(hand, qfs_set_all(6));
    g_autofree char *value = hand_get(hand, name);
    g_assert_cmpuint(hand_links(hand, first), ==, g_strcmp0(value, "one") == 0 ? 2 : 1);
    g_assert_cmpuint(hand_links(hand, second), ==, g_strcmp0(value, "two") == 0 ? 3 : 2);
  }
  g_assert_cmpuint(tried, ==, 1);
  hand_free(hand);
}

static void test_carried_chain(void) {
  /* Two names are unlinked from a file, and the second is then linked to another file. The
   * second unlink does not include the first, because its nodes already have it. The link
   * reaches a node that knows of neither. After a power failure, the first file's link count
   * must be correct. */
  Hand *hand = hand_new(6, 3);
  guint tried = 0;
  for (guint i = 0; tried == 0 && i < 200; i++) {
    g_autofree char *file = g_strdup_printf("file%u", i), *other = g_strdup_printf("other%u", i);
    g_autofree char *early = g_strdup_printf("early%u", i), *late = g_strdup_printf("late%u", i);
    g_autofree char *more = g_strdup_printf("more%u", i);
    g_assert_cmpint(hand_put(hand, file, "one"), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, file, early), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, file, late), ==, QFS_OK);
    g_assert_cmpint(hand_put(hand, other, "two"), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, other, more), ==, QFS_OK);
    hand_wait_idle(hand, qfs_set_all(6));
    const QfsNodeSet informed =
        owners_of_file(hand, file) | qfs_coordinator_replica_set(hand->coordinator, early);
    const QfsNodeSet keep = owners_of_file(hand, other) & ~informed;
    if (keep == 0 || (qfs_coordinator_replica_set(hand->coordinator, late) & ~informed) != 0)
      continue;
    tried++;
    g_assert_cmpint(hand_remove(hand, early), ==, QFS_OK);
    g_assert_cmpint(hand_remove(hand, late), ==, QFS_OK);
    g_assert_cmpint(hand_link(hand, other, late), ==, QFS_OK);
    hand_lose_power(hand, keep);
    g_assert_true(hand_start(hand));
    hand_wait_idle(hand, qfs_set_all(6));
    g_autofree char *at_early = hand_get(hand, early), *at_late = hand_get(hand, late);
    g_assert_cmpuint(hand_links(hand, file), ==,
                     1u + (g_strcmp0(at_early, "one") == 0) + (g_strcmp0(at_late, "one") == 0));
  }
  g_assert_cmpuint(tried, ==, 1);
  hand_free(hand);
}

/* ---- refused for lack of space ---- */

/* Full disks refuse the request `refused` while an earlier append to the same key is in flight.
 * The next append must still build on the earlier one. */
static void check_refused(QfsRequest *refused) {
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "log", "a"), ==, QFS_OK);
  hand_wait_idle(hand, qfs_set_all(3));
  hand_lose(hand, 2, HAND_TYPE(APPLY));
  hand_lose(hand, 3, HAND_TYPE(APPLY));
  QfsRequest *first = hand_append_request("log", "b");
  hand_submit(hand, first);
  hand_run(hand, 10000);
  g_assert_false(hand_is_answered(first));
  hand->full = qfs_set_all(3);
  hand_lose(hand, 2, 0);
  hand_lose(hand, 3, 0);
  g_assert_cmpint(hand_wait(hand, refused), ==, QFS_NO_SPACE);
  g_assert_false(hand_is_answered(first));
  hand->full = 0;
  QfsRequest *next = hand_append_request("log", "c");
  g_assert_cmpint(hand_wait(hand, next), ==, QFS_OK);
  g_assert_cmpint(hand_wait(hand, first), ==, QFS_OK);
  hand_assert_value(hand, "log", "abc");
  hand_free(hand);
}

static void test_refused_batch(void) {
  check_refused(hand_two_keys(QFS_REQUEST_RENAME, "log", "log2"));
}

static void test_many_names(void) {
  /* The intent of a link includes the file's earlier links that are not yet durable. Intents
   * must stay small even if a file gets 1000 links in quick succession. */
  Hand *hand = hand_new(5, 3);
  g_assert_cmpint(hand_put(hand, "file", "v"), ==, QFS_OK);
  for (guint i = 0; i < 1000; i++) {
    g_autofree char *name = g_strdup_printf("name%u", i);
    g_assert_cmpint(hand_link(hand, "file", name), ==, QFS_OK);
  }
  g_assert_cmpuint(hand_links(hand, "file"), ==, 1001);
  g_assert_cmpuint(hand->longest_intent, <, 70);
  hand_free(hand);
}

static void test_refused_write(void) {
  check_refused(hand_put_request("log", "longer"));
}

static QfsStatus set_attributes(Hand *hand, const char *key, const char *attributes) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SETATTR, key, NULL, NULL);
  request->mask = QFS_ATTR_XATTRS;
  request->data = g_bytes_new(attributes, strlen(attributes));
  return hand_wait(hand, request);
}

/* Like deletes, shrinking a value or its extended attributes must succeed on full disks. Growing
 * either must fail, even if the value is empty. */
static void test_shrinking_on_full_disks(void) {
  Hand *hand = hand_new(3, 3);
  g_assert_cmpint(hand_put(hand, "empty", ""), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "long", "value"), ==, QFS_OK);
  g_assert_cmpint(set_attributes(hand, "empty", "some"), ==, QFS_OK);
  hand->full = qfs_set_all(3);
  g_assert_cmpint(set_attributes(hand, "empty", "some more"), ==, QFS_NO_SPACE);
  g_assert_cmpint(set_attributes(hand, "empty", "few"), ==, QFS_OK);
  g_assert_cmpint(hand_put(hand, "long", "longer"), ==, QFS_NO_SPACE);
  g_assert_cmpint(hand_put(hand, "long", "less"), ==, QFS_OK);
  hand_free(hand);
}

void directed_batches_add(void) {
  g_test_add_func("/batches/intent-says-what-an-earlier-one-did-to-the-key", test_carried);
  g_test_add_func("/batches/intent-says-what-led-to-an-earlier-one", test_carried_chain);
  g_test_add_func("/batches/many-names-of-a-file-make-no-link-dear", test_many_names);
  g_test_add_func("/batches/late-copy-of-an-intent", test_late_intent);
  g_test_add_func("/batches/intent-is-not-told-again", test_intent_again);
  g_test_add_func("/batches/a-missed-removal-is-made-up-for", test_removal_missed);
  g_test_add_func("/batches/a-part-waits-for-the-intent", test_commit);
  g_test_add_func("/batches/a-write-after-it-waits-for-the-intent", test_write_after);
  g_test_add_func("/batches/refused-beside-a-write-on-its-way", test_refused_batch);
  g_test_add_func("/batches/write-refused-beside-another-on-its-way", test_refused_write);
  g_test_add_func("/batches/what-makes-room-on-full-disks", test_shrinking_on_full_disks);
  g_test_add_func("/batches/a-value-put-back-waits-for-its-chunks", test_put_back);
  g_test_add_func("/batches/a-copy-of-a-value-waits-for-its-chunks", test_copied_value);
  g_test_add_func("/batches/staged-under-one-key-and-published-under-another", test_staged);
  g_test_add_func("/batches/a-copy-of-a-part-waits-for-the-intent", test_copied);
  g_test_add_func("/batches/a-new-holder-gets-another-part", test_another_part);
  g_test_add_func("/batches/intents-stay-until-new-holders-have-their-part",
                  test_intent_kept_for_new_replica);
  g_test_add_func("/batches/who-returns-keeps-the-intent", test_kept);
}
