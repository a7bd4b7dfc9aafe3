/* batches.c - tests QFS_REQUEST_BATCH on the embedded engine (cluster/rules/batch.c). */
#include "harness.h"
#include "storage/record/history_key.h"
#include "storage/record/trash_entry.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define ALL qfs_node_set_all(5)
#define KEYS QFS_BATCH_KEYS_MAX

static Harness *harness_with_history(void) {
  Harness *harness = harness_new(5, 3);
  harness_kill(harness);
  harness->config.has_history = TRUE;
  harness->config.history_s = 3600;
  harness->config.history_size = 1 << 24;
  harness->config.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, ALL);
  return harness;
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

static QfsRequest *ask(Harness *harness, QfsRequest *request) {
  harness_submit(harness, request);
  harness_run_until(harness, is_answered, request);
  return request;
}

/* ---- Crashes ---- */

/* Generation g gives the value g to the keys from `first` on, except that it deletes every fourth. */
static gboolean is_deleted(guint i, guint generation) {
  return (i + generation) % 4 == 0;
}

static QfsRequest *generation_request(guint generation, guint first, guint n) {
  GPtrArray *steps = g_ptr_array_new();
  g_autofree char *value = g_strdup_printf("%u", generation);
  for (guint i = first; i < first + n; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_ptr_array_add(steps, is_deleted(i, generation) ? harness_delete_step(key)
                                                     : harness_put_step(key, value));
  }
  return harness_batch_of(steps);
}

/* Returns the generation of the keys, which must all have the same one. */
static guint read_generation(Harness *harness, guint first, guint n) {
  g_autoptr(GPtrArray) values = g_ptr_array_new_with_free_func(g_free);
  guint generation = 0;
  for (guint i = first; i < first + n; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    char *value = harness_get(harness, key);
    g_ptr_array_add(values, value);
    generation = value != NULL ? (guint)atoi(value) : generation;
  }
  g_autofree char *expected = g_strdup_printf("%u", generation);
  for (guint i = first; i < first + n; i++)
    g_assert_cmpstr(values->pdata[i - first], ==, is_deleted(i, generation) ? NULL : expected);
  return generation;
}

static guint count_trash_entries(Harness *harness) {
  QfsRequest *list = qfs_request_new(QFS_REQUEST_LIST, QFS_HISTORY_PREFIX, NULL, NULL);
  guint n = 0;
  list->list.limit = 4096;
  g_assert_cmpint(ask(harness, list)->status, ==, QFS_OK);
  for (guint i = 0; i < list->list.entries->len; i++)
    n += qfs_record_is_trash_entry(list->list.entries->pdata[i]);
  qfs_request_free(list);
  return n;
}

static gboolean has_changed(Harness *harness, gconstpointer changes) {
  return harness_disk_changes(harness) != *(const guint64 *)changes;
}

/* Ends a copy of the store, in which the nodes `keep` retain their unsynced data. Restarts it
 * without the nodes `down`, and then with all. Returns the generation, which must stay the same. */
static guint recover_copy(const Harness *harness, QfsNodeSet keep, QfsNodeSet down) {
  Harness *copy = harness_copy(harness, FALSE);
  harness_lose_power(copy, keep);
  copy->unavailable = down;
  g_assert_true(harness_start(copy));
  const guint generation = read_generation(copy, 0, KEYS);
  copy->unavailable = 0;
  harness_wait_idle(copy, ALL);
  if (down != 0)
    g_assert_cmpuint(read_generation(copy, 0, KEYS), ==, generation);
  harness_free(copy);
  return generation;
}

static void test_crash_at_every_step(void) {
  /* Two transactions of 64 keys follow each other. After each change of a disk, the daemon is killed
   * or the power fails, and perhaps a node stays away. */
  Harness *harness = harness_with_history();
  g_autoptr(GRand) rand = g_rand_new_with_seed(1);
  guint outcomes[4] = {0};
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS)), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  QfsRequest *requests[] = {generation_request(2, 0, KEYS), generation_request(3, 0, KEYS)};
  harness_submit(harness, requests[0]);
  harness_submit(harness, requests[1]);
  for (guint64 changes = harness_disk_changes(harness);
       harness_run_at_most(harness, 3 * HARNESS_SECOND, has_changed, &changes);
       changes = harness_disk_changes(harness)) {
    const guint acknowledged =
        1 + harness_is_answered(requests[0]) + harness_is_answered(requests[1]);
    const gboolean has_intent = harness_intents(harness, 1) > 0;
    if (!has_intent && g_rand_int_range(rand, 0, 8) != 0)
      continue; /* Most changes only store trash entries. */
    const guint generation = recover_copy(harness, ALL, 0);
    g_assert_cmpuint(generation, >=, acknowledged);
    outcomes[generation]++;
    const QfsNodeSet down = QFS_NODE_BIT(g_rand_int_range(rand, 1, 6));
    g_assert_cmpuint(recover_copy(harness, ALL, down), >=, acknowledged);
    outcomes[recover_copy(harness, QFS_NODE_BIT(g_rand_int_range(rand, 1, 6)), 0)]++;
    outcomes[recover_copy(harness, g_rand_int(rand) & ALL, down)]++;
  }
  g_test_message("recoveries that ended in generation 1, 2 and 3: %u, %u, %u", outcomes[1],
                 outcomes[2], outcomes[3]);
  g_assert_true(outcomes[1] > 0 && outcomes[2] > 0 && outcomes[3] > 0);
  qfs_request_free(requests[0]);
  qfs_request_free(requests[1]);
  harness_free(harness);
}

static void test_recovery_repeats_no_trash_entry(void) {
  Harness *harness = harness_with_history();
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS)), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(COMMIT));
  QfsRequest *request = generation_request(2, 0, KEYS);
  harness_submit(harness, request);
  harness_run(harness, 50000);
  harness_kill(harness);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, 0);
  g_assert_true(harness_start(harness));
  g_assert_cmpuint(read_generation(harness, 0, KEYS), ==, 2);
  g_assert_cmpuint(count_trash_entries(harness), ==, KEYS * 3 / 4);
  qfs_request_free(request);
  harness_free(harness);
}

/* Returns the trash entries as "KEY:KIND ", in a new string. */
static char *describe_trash(Harness *harness) {
  g_autofree char *dir = qfs_dir_text(QFS_ROOT_NUMBER),
                  *key = g_strconcat(QFS_HISTORY_PREFIX, dir, NULL);
  QfsRequest *list = qfs_request_new(QFS_REQUEST_LIST, key, NULL, NULL);
  GString *text = g_string_new(NULL);
  list->list.limit = KEYS;
  g_assert_cmpint(ask(harness, list)->status, ==, QFS_OK);
  for (guint i = 0; i < list->list.entries->len; i++) {
    const QfsRecord *entry = list->list.entries->pdata[i];
    guint64 until;
    g_autofree char *name = qfs_history_key_original(entry->key, &until);
    if (qfs_record_is_trash_entry(entry))
      g_string_append_printf(text, "%s:%s ", name,
                             qfs_trash_entry_is_replaced(entry) ? "replaced" : "deleted");
  }
  qfs_request_free(list);
  return g_string_free(text, FALSE);
}

/* Interrupts a batch by a power failure, in which only `survivor` keeps its intent and trash entries.
 * Returns TRUE if the recovery has completed the batch. */
static gboolean recover_puts_and_deletion(guint survivor) {
  Harness *harness = harness_with_history();
  const char *const keys[] = {"changed", "removed", "same"};
  for (guint i = 0; i < G_N_ELEMENTS(keys); i++)
    g_assert_cmpint(harness_put(harness, keys[i], "old"), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, HARNESS_TYPE(COMMIT) | HARNESS_TYPE(SYNC));
  QfsRequest *batch =
      HARNESS_BATCH(harness_put_step("changed", "new"), harness_delete_step("removed"),
                    harness_put_step("same", "old"));
  batch->now_ns = harness->env.wall_ms(&harness->env) * 1000000;
  for (guint i = 0; i < G_N_ELEMENTS(keys); i++)
    ((QfsRequest *)batch->batch.steps->pdata[i])->now_ns = batch->now_ns;
  harness_submit(harness, batch);
  harness_run(harness, 10000);
  harness_lose_power(harness, QFS_NODE_BIT(survivor));
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, 0);
  g_assert_true(harness_start(harness));
  g_autofree char *value = harness_get(harness, "changed"), *trash = describe_trash(harness);
  const gboolean is_complete = g_str_equal(value, "new");
  if (is_complete)
    g_assert_cmpstr(trash, ==, "changed:replaced removed:deleted ");
  qfs_request_free(batch);
  harness_free(harness);
  return is_complete;
}

static void test_recovery_tells_puts_from_deletions(void) {
  guint completed = 0;
  for (guint survivor = 1; survivor <= 5; survivor++)
    completed += recover_puts_and_deletion(survivor);
  g_assert_cmpuint(completed, >, 3);
}

static void test_new_directory_is_flushed_first(void) {
  /* The directory is on other nodes than the one that keeps the intent in a power failure. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *dir = harness_key(harness, "dir", NODES(3, 4, 5)),
                  *outside = harness_key(harness, "outside", NODES(1, 2, 3)),
                  *inside = harness_child_key(dir, "inside");
  harness_run(harness, 2 * HARNESS_SECOND);
  g_assert_cmpint(harness_mkdir(harness, dir), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, HARNESS_BATCH(harness_put_step(inside, "1"),
                                                      harness_put_step(outside, "1"))),
                  ==, QFS_OK);
  harness_lose_power(harness, NODES(1));
  g_assert_true(harness_start(harness));
  harness_assert_value(harness, outside, "1");
  g_assert_cmpuint(harness_number_at(harness, dir), !=, 0);
  harness_free(harness);
}

static void test_timed_out_batch_is_whole(void) {
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS)), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, node >= 4 ? 0 : HARNESS_TYPE(COMMIT));
  QfsRequest *request = generation_request(2, 0, KEYS);
  harness_submit(harness, request);
  harness_run(harness, HARNESS_SECOND / 10);
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, HARNESS_ALL);
  g_assert_cmpint(harness_wait(harness, request), ==, QFS_UNKNOWN);
  for (guint node = 1; node <= 5; node++)
    harness_drop_requests(harness, node, 0);
  harness_wait_idle(harness, ALL);
  g_assert_cmpuint(read_generation(harness, 0, KEYS), ==, 2);
  harness_free(harness);
}

/* ---- Order ---- */

static void test_checked_key_stays_locked(void) {
  /* A put of the checked key follows the transaction, so it must not be acknowledged first. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *written = harness_key(harness, "written", NODES(1, 2, 3)),
                  *checked = harness_key(harness, "checked", NODES(3, 4, 5));
  harness_slow_down(harness, 1, HARNESS_TYPE(APPLY), 50000);
  harness_slow_down(harness, 2, HARNESS_TYPE(APPLY), 50000);
  QfsRequest *batch = HARNESS_BATCH(harness_check_step(checked, 0), harness_put_step(written, "1"));
  harness_submit(harness, batch);
  harness_run(harness, 5000);
  g_assert_cmpint(harness_put(harness, checked, "1"), ==, QFS_OK);
  harness_assert_value(harness, written, "1");
  g_assert_cmpint(harness_wait(harness, batch), ==, QFS_OK);
  harness_free(harness);
}

static void test_directory_key_does_not_deadlock(void) {
  /* A creation needs the key of its directory, to store that directory's times. A transaction has
   * locked that key, and waits for the key that is being created. */
  Harness *harness = harness_new(5, 3);
  g_assert_cmpint(harness_mkdir(harness, "!"), ==, QFS_OK);
  harness_run(harness, 2 * HARNESS_SECOND);
  g_autofree char *key = harness_child_key("!", "file");
  QfsRequest *put = harness_put_request(key, "1"),
             *batch = HARNESS_BATCH(harness_check_step("!", 0), harness_put_step(key, "2"));
  put->dates_directories = TRUE;
  harness_submit(harness, put);
  harness_submit(harness, batch);
  g_assert_cmpint(harness_wait(harness, put), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, batch), ==, QFS_IS_DIRECTORY);
  harness_free(harness);
}

/* ---- Random requests ---- */

#define DIRS 4
#define ACCOUNTS 12
#define CLIENTS 8

/* Returns a key in one of a few directories, which other requests remove and replace. */
static char *random_entry(GRand *rand) {
  g_autofree char *dir = g_strdup_printf("%d", g_rand_int_range(rand, 0, DIRS)),
                  *name = g_strdup_printf("%d", g_rand_int_range(rand, 0, 3));
  return harness_child_key(dir, name);
}

static QfsRequest *random_request(GRand *rand) {
  g_autofree char *dir = g_strdup_printf("%d", g_rand_int_range(rand, 0, DIRS)),
                  *entry = random_entry(rand), *other = random_entry(rand);
  switch (g_rand_int_range(rand, 0, 8)) {
  case 0:
    return harness_mkdir_request(dir);
  case 1:
    return harness_rmdir_request(dir);
  case 2:
    return harness_mkdir_request(entry);
  case 3:
    return harness_two_keys(QFS_REQUEST_RENAME, entry, other);
  case 4:
    return qfs_request_new(QFS_REQUEST_REMOVE, entry, NULL, NULL);
  case 5:
    return HARNESS_BATCH(harness_check_step(dir, 0), harness_put_step(entry, "x"));
  default:
    break;
  }
  GPtrArray *steps = g_ptr_array_new();
  for (guint i = 0; i < DIRS; i++) {
    g_autofree char *name = g_strdup_printf("%u", i),
                    *leaf = g_strdup_printf("%d", g_rand_int_range(rand, 0, 6)),
                    *key = harness_child_key(name, leaf);
    if (i == 0 || g_rand_boolean(rand))
      g_ptr_array_add(steps,
                      g_rand_boolean(rand) ? harness_put_step(key, "x") : harness_delete_step(key));
  }
  return harness_batch_of(steps);
}

typedef struct {
  guint64 timestamp;
  int balance;
} Account;

static Account read_account(Harness *harness, guint i) {
  g_autofree char *key = g_strdup_printf("account%u", i);
  QfsRequest *get = ask(harness, qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL));
  g_assert_cmpint(get->status, ==, QFS_OK);
  gsize len;
  const char *data = g_bytes_get_data(get->record->tail, &len);
  g_autofree char *text = g_strndup(data, len);
  const Account account = {get->record->timestamp, atoi(text)};
  qfs_request_free(get);
  return account;
}

static QfsRequest *transfer_request(Harness *harness, GRand *rand) {
  GPtrArray *steps = g_ptr_array_new();
  const guint first = (guint)g_rand_int_range(rand, 0, ACCOUNTS),
              n = (guint)g_rand_int_range(rand, 2, 5);
  for (guint i = 0; i < n; i++) {
    const Account account = read_account(harness, (first + i) % ACCOUNTS);
    g_autofree char *key = g_strdup_printf("account%u", (first + i) % ACCOUNTS),
                    *value = g_strdup_printf("%d", account.balance + (i == 0 ? 1 - (int)n : 1));
    QfsRequest *step = harness_put_step(key, value);
    step->flags.write |= QFS_WRITE_IF_TIMESTAMP;
    step->write.if_timestamp = account.timestamp;
    g_ptr_array_add(steps, step);
  }
  return harness_batch_of(steps);
}

static void run_random(guint32 seed, guint *applied) {
  Harness *harness = harness_with_history();
  g_autoptr(GRand) rand = g_rand_new_with_seed(seed);
  QfsRequest *running[CLIENTS] = {NULL};
  for (guint i = 0; i < ACCOUNTS; i++) {
    g_autofree char *key = g_strdup_printf("account%u", i);
    g_assert_cmpint(harness_put(harness, key, "0"), ==, QFS_OK);
  }
  harness_wait_idle(harness, ALL);
  for (guint round = 0; round < 5; round++) {
    for (guint node = 1; node <= 5; node++)
      harness_slow_down(harness, node, HARNESS_ALL, g_rand_int_range(rand, 0, 3) * 2000);
    for (gint n = g_rand_int_range(rand, 1, 100); n > 0; n--) {
      QfsRequest **request = &running[g_rand_int_range(rand, 0, CLIENTS)];
      if (*request != NULL) {
        const gboolean is_batch = (*request)->type == QFS_REQUEST_BATCH;
        const QfsStatus status = harness_wait(harness, *request); /* Fails after a deadlock. */
        g_assert_true(status != QFS_UNKNOWN && status != QFS_NO_QUORUM);
        *applied += is_batch && status == QFS_OK;
      }
      *request = g_rand_boolean(rand) ? transfer_request(harness, rand) : random_request(rand);
      (*request)->dates_directories = TRUE;
      harness->wall_offset_ms += g_rand_int_range(rand, 0, 300);
      harness_submit(harness, *request);
    }
    harness_run(harness, g_rand_int_range(rand, 1, 5000));
    harness_lose_power(harness, g_rand_int(rand) & ALL);
    for (guint i = 0; i < CLIENTS; i++)
      g_clear_pointer(&running[i], qfs_request_free);
    g_assert_true(harness_start(harness));
    harness_wait_idle(harness, ALL);
    int sum = 0;
    for (guint i = 0; i < ACCOUNTS; i++)
      sum += read_account(harness, i).balance;
    g_assert_cmpint(sum, ==, 0);
  }
  harness_free(harness);
}

static void test_random(void) {
  const guint seeds = g_getenv("BATCH_SEEDS") != NULL ? (guint)atoi(g_getenv("BATCH_SEEDS")) : 20;
  guint applied = 0;
  for (guint seed = 1; seed <= seeds; seed++)
    run_random(seed, &applied);
  g_test_message("%u transactions were applied", applied);
}

static void test_claims_do_not_deadlock(void) {
  /* The transaction creates in `inner` and then in `outer`. A rename over `inner` creates in `outer`
   * and waits for the transaction. An rmdir of `outer` waits for the rename, and blocks the
   * transaction. */
  Harness *harness = harness_new(5, 3);
  g_autofree char *inner = NULL, *first = NULL, *second = harness_child_key("outer", "second");
  for (guint i = 0; first == NULL || strcmp(first, second) > 0; i++) {
    g_autofree char *name = g_strdup_printf("inner%u", i);
    g_free(inner);
    g_free(first);
    inner = harness_child_key("outer", name);
    first = harness_child_key(inner, "first");
  }
  const char *const dirs[] = {"outer", inner, "source"};
  for (guint i = 0; i < G_N_ELEMENTS(dirs); i++)
    g_assert_cmpint(harness_mkdir(harness, dirs[i]), ==, QFS_OK);
  for (gint64 delay_us = 1; delay_us < 2000; delay_us += 50) {
    harness_wait_idle(harness, ALL);
    Harness *copy = harness_copy(harness, FALSE);
    g_assert_true(harness_start(copy));
    harness_wait_idle(copy, ALL);
    g_assert_cmpuint(harness_number_at(copy, "source"), !=, 0);
    g_assert_cmpuint(harness_number_at(copy, "outer"), !=, 0);
    QfsRequest *requests[] = {
        HARNESS_BATCH(harness_put_step(first, "1"), harness_put_step(second, "1")),
        harness_two_keys(QFS_REQUEST_RENAME, "source", inner), harness_rmdir_request("outer")};
    harness_submit(copy, requests[0]);
    harness_run(copy, delay_us);
    harness_submit(copy, requests[1]);
    harness_run(copy, 500);
    harness_submit(copy, requests[2]);
    for (guint i = 0; i < G_N_ELEMENTS(requests); i++)
      g_assert_cmpint(harness_wait(copy, requests[i]), !=, QFS_NO_QUORUM);
    harness_free(copy);
  }
  harness_free(harness);
}

/* ---- Refusals and history ---- */

static void test_refusals_change_nothing(void) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *large = g_strnfill(QFS_INLINE_MAX + 1, 'x'),
                  *astray = harness_child_key("none", "x");
  g_assert_cmpint(harness_put(harness, "linked", "1"), ==, QFS_OK);
  g_assert_cmpint(harness_link(harness, "linked", "other"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, "plain", "1"), ==, QFS_OK);
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  QfsRequest *old = harness_put_step("plain", "2");
  old->flags.write |= QFS_WRITE_TIMESTAMP;
  old->write.timestamp = 1;
  const struct {
    QfsRequest *step;
    QfsStatus status;
  } cases[] = {{harness_put_step("linked", "2"), QFS_TOO_MANY_LINKS},
               {harness_delete_step("dir"), QFS_IS_DIRECTORY},
               {harness_put_step("large", large), QFS_TOO_BIG},
               {harness_put_step(astray, "2"), QFS_NOT_FOUND},
               {harness_check_step("plain", 0), QFS_STALE},
               {old, QFS_STALE},
               {harness_check_step("!first", 0), QFS_INVALID}};
  for (guint i = 0; i < G_N_ELEMENTS(cases); i++) {
    g_assert_cmpint(
        harness_wait(harness, HARNESS_BATCH(harness_put_step("!first", "2"), cases[i].step)), ==,
        cases[i].status);
    harness_assert_value(harness, "!first", NULL);
  }
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS + 1)), ==, QFS_TOO_BIG);
  harness->full = ALL;
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS)), ==, QFS_NO_SPACE);
  g_assert_cmpint(
      harness_wait(harness, HARNESS_BATCH(harness_check_step("a", 0), harness_put_step("b", "1"))),
      ==, QFS_NO_SPACE);
  harness_assert_value(harness, "key1", NULL);
  harness_kill(harness);
  harness->full = 0;
  harness->config.size_max = 40;
  g_assert_true(harness_start(harness));
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS)), ==, QFS_NO_SPACE);
  harness_free(harness);
}

static void test_deletion_dates_its_directory(void) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *key = harness_child_key("dir", "file");
  g_assert_cmpint(harness_mkdir(harness, "dir"), ==, QFS_OK);
  g_assert_cmpint(harness_put(harness, key, "1"), ==, QFS_OK);
  harness_run(harness, 5 * HARNESS_SECOND);
  QfsRequest *batch = HARNESS_BATCH(harness_delete_step(key), harness_put_step("other", "1"));
  const gint64 now_ns = batch->now_ns = harness->env.wall_ms(&harness->env) * 1000000;
  batch->dates_directories = TRUE;
  g_assert_cmpint(harness_wait(harness, batch), ==, QFS_OK);
  harness_run(harness, 5 * HARNESS_SECOND);
  QfsRequest *get = ask(harness, qfs_request_new(QFS_REQUEST_GET, "dir", NULL, NULL));
  g_assert_cmpint(get->record->attr.mtime_ns, >=, now_ns);
  qfs_request_free(get);
  harness_free(harness);
}

static void test_snapshot_has_all_or_none(void) {
  Harness *harness = harness_with_history();
  g_assert_cmpint(harness_wait(harness, generation_request(1, 0, KEYS)), ==, QFS_OK);
  for (guint generation = 2; generation < 12; generation++) {
    g_autofree char *name = g_strdup_printf("snapshot%u", generation);
    QfsRequest *batch = generation_request(generation, 0, KEYS),
               *snapshot = qfs_request_new(QFS_REQUEST_SNAPSHOTS, name, NULL, NULL);
    snapshot->snapshots.action = QFS_SNAPSHOTS_CREATE;
    harness_submit(harness, generation % 3 == 0 ? snapshot : batch);
    harness_run(harness, generation * 60);
    harness_submit(harness, generation % 3 == 0 ? batch : snapshot);
    g_assert_cmpint(harness_wait(harness, batch), ==, QFS_OK);
    harness_run_until(harness, is_answered, snapshot);
    guint n_new = 0, n_old = 0;
    for (guint i = 0; i < KEYS; i++) {
      g_autofree char *key = g_strdup_printf("key%u", i), *text = g_strdup_printf("%u", generation);
      QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
      g_autoptr(GBytes) value = g_bytes_new(text, strlen(text));
      get->snapshot = snapshot->snapshots.id;
      if (ask(harness, get)->status == QFS_OK)
        ++*(g_bytes_equal(get->record->tail, value) ? &n_new : &n_old);
      qfs_request_free(get);
    }
    g_assert_true(n_new + n_old == KEYS * 3 / 4 && (n_new == 0 || n_old == 0));
    qfs_request_free(snapshot);
  }
  harness_free(harness);
}

void add_batches_scenarios(void) {
  harness_add("/batches/refusals-change-nothing", test_refusals_change_nothing);
  harness_add("/batches/checked-key-stays-locked", test_checked_key_stays_locked);
  harness_add("/batches/directory-key-does-not-deadlock", test_directory_key_does_not_deadlock);
  harness_add("/batches/claims-do-not-deadlock", test_claims_do_not_deadlock);
  harness_add("/batches/new-directory-is-flushed-first", test_new_directory_is_flushed_first);
  harness_add("/batches/recovery-repeats-no-trash-entry", test_recovery_repeats_no_trash_entry);
  harness_add("/batches/recovery-tells-puts-from-deletions",
              test_recovery_tells_puts_from_deletions);
  harness_add("/batches/deletion-dates-its-directory", test_deletion_dates_its_directory);
  harness_add("/batches/snapshot-has-all-or-none", test_snapshot_has_all_or_none);
  harness_add("/batches/timed-out-batch-is-whole", test_timed_out_batch_is_whole);
  harness_add("/batches/crash-at-every-step", test_crash_at_every_step);
  harness_add("/batches/random", test_random);
}
