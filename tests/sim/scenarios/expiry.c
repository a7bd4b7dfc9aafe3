/* expiry.c - tests that the embedded engine lists every deadline and deletes only due files,
 * through kills, power failures and lost nodes. hosts/hosts.c tests the rules in detail. */
#include "storage/record/expiry.h"
#include "harness.h"
#include "tests/sim/random.h"

#define SEEDS 20
#define STEPS 150
#define KEYS 12
#define ABSENT (-1)

static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", ":"};

static gint64 now_ms(Harness *harness) {
  return harness->env.wall_ms(&harness->env);
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

/* Lists the index in small pages, and requests the expiry of each file, whether it is due or not. */
static void reap(Harness *harness) {
  g_autofree char *after = NULL;
  for (gboolean more = TRUE; more;) {
    QfsRequest *list = qfs_request_new(QFS_REQUEST_LIST, QFS_EXPIRY_DIR, NULL, NULL);
    list->list.after = g_strdup(after);
    list->list.limit = 2;
    harness_submit(harness, list);
    harness_run_until(harness, is_answered, list);
    g_assert_cmpint(list->status, ==, QFS_OK);
    for (guint i = 0; i < list->list.entries->len; i++) {
      const QfsRecord *entry = list->list.entries->pdata[i];
      g_assert_cmpstr(qfs_key_name(entry->key), >, after);
      g_free(after);
      after = g_strdup(qfs_key_name(entry->key));
      g_autofree char *key = qfs_expiry_entry_file(entry);
      QfsRequest *expire = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
      expire->flags.remove = QFS_REMOVE_EXPIRED;
      harness_wait(harness, expire);
    }
    more = list->list.more;
    qfs_request_free(list);
  }
}

/* `deadlines` is the model. It has the deadline of each key, 0, or ABSENT. */
static void reap_and_compare(Harness *harness, gint64 *deadlines) {
  const gint64 begun_ms = now_ms(harness);
  reap(harness);
  for (guint i = 0; i < KEYS; i++) {
    if (harness_number_at(harness, keys[i]) != 0) {
      g_assert_true(deadlines[i] == 0 || deadlines[i] > begun_ms);
    } else {
      g_assert_true(deadlines[i] != 0 && deadlines[i] <= now_ms(harness));
      deadlines[i] = ABSENT;
    }
  }
}

/* Checks that a change was refused if and only if its file was due. */
static gboolean is_applied(Harness *harness, QfsStatus status, gint64 deadline_ms,
                           gint64 begun_ms) {
  if (status == QFS_EXPIRED) {
    g_assert_true(deadline_ms > 0 && deadline_ms <= now_ms(harness));
    return FALSE;
  }
  g_assert_cmpint(status, ==, QFS_OK);
  g_assert_true(deadline_ms <= 0 || deadline_ms > begun_ms);
  return TRUE;
}

static void change(Harness *harness, SimRandom *random, gint64 *deadlines) {
  const guint i = sim_random_below(random, KEYS), j = sim_random_below(random, KEYS);
  const gint64 begun_ms = now_ms(harness);
  if (deadlines[i] != ABSENT && i != j && sim_random_percent(random, 40)) {
    if (!is_applied(harness, harness_rename(harness, keys[i], keys[j]), deadlines[i], begun_ms))
      return;
    deadlines[j] = deadlines[i];
    deadlines[i] = ABSENT;
    return;
  }
  g_autofree char *value = g_strnfill(sim_random_percent(random, 10) ? 2 * QFS_CHUNK_SIZE : 1, 'x');
  QfsRequest *put = harness_put_request(keys[i], value);
  put->flags.write |= QFS_WRITE_PUT;
  const gint64 deadline_ms = put->write.deadline_ms =
      sim_random_percent(random, 80) ? now_ms(harness) + sim_random_below(random, 5000) : 0;
  if (is_applied(harness, harness_wait(harness, put), deadlines[i], begun_ms))
    deadlines[i] = deadline_ms;
}

static void disturb(Harness *harness, SimRandom *random) {
  if (harness->unavailable == 0 && sim_random_percent(random, 50)) {
    harness_wait_idle(harness, qfs_node_set_all(5));
    harness_make_unavailable(harness, 1 + sim_random_below(random, 5));
  } else if (harness->unavailable != 0 && sim_random_percent(random, 30)) {
    harness_replace(harness, harness->unavailable);
  } else {
    if (sim_random_percent(random, 50)) {
      harness_kill(harness);
    } else {
      QfsRequest *sync = qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL);
      g_assert_cmpint(harness_wait(harness, sync), ==, QFS_OK);
      harness_lose_power(harness, 0);
    }
    harness->unavailable = 0;
    g_assert_true(harness_start(harness));
  }
}

static void test_agrees_with_a_model_through_faults(void) {
  for (guint64 seed = 1; seed <= SEEDS; seed++) {
    SimRandom random = {seed};
    Harness *harness = harness_new(5, 3);
    gint64 deadlines[KEYS];
    for (guint i = 0; i < KEYS; i++)
      deadlines[i] = ABSENT;
    for (guint step = 0; step < STEPS; step++) {
      change(harness, &random, deadlines);
      if (sim_random_percent(&random, 8))
        disturb(harness, &random);
      harness_run(harness, sim_random_below(&random, HARNESS_SECOND / 4));
      if (sim_random_percent(&random, 20))
        reap_and_compare(harness, deadlines);
    }
    harness_free(harness);
  }
}

void add_expiry_scenarios(void) {
  harness_add("/expiry/agrees-with-a-model-through-faults",
              test_agrees_with_a_model_through_faults);
}
