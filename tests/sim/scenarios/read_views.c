/* read_views.c - tests the read views of the embedded engine (history/read_view.h). */
#include "cluster/embedded/history/read_view.h"
#include "harness.h"

#include <string.h>

#define ALL qfs_node_set_all(5)
#define LARGE_BYTES (3 * QFS_CHUNK_SIZE)

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

static QfsRequest *ask(Harness *harness, QfsRequest *request) {
  harness_submit(harness, request);
  harness_run_until(harness, is_answered, request);
  return request;
}

static QfsRequest *view_request(QfsSnapshotAction action, guint64 id) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, NULL, NULL);
  request->snapshots.action = action;
  request->snapshots.id = id;
  return request;
}

static guint64 open_view(Harness *harness) {
  QfsRequest *request = ask(harness, view_request(QFS_SNAPSHOTS_OPEN_VIEW, 0));
  const guint64 id = request->snapshots.id;
  g_assert_cmpint(request->status, ==, QFS_OK);
  qfs_request_free(request);
  return id;
}

static void close_view(Harness *harness, guint64 id) {
  g_assert_cmpint(harness_wait(harness, view_request(QFS_SNAPSHOTS_CLOSE_VIEW, id)), ==, QFS_OK);
}

static QfsRequest *get_request(guint64 view, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  request->snapshot = view;
  return request;
}

static QfsRequest *read_request(guint64 view, const QfsRecord *version) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, version->key, NULL, NULL);
  request->snapshot = view;
  request->read.version = qfs_record_ref(version);
  request->read.length = version->attr.size;
  return request;
}

static QfsRequest *list_request(guint64 view, const char *after, guint limit) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  request->snapshot = view;
  request->flags.list = QFS_LIST_VALUES;
  request->list.after = g_strdup(after);
  request->list.limit = limit;
  return request;
}

static char *text_of(GBytes *bytes) {
  return g_strndup(g_bytes_get_size(bytes) > 0 ? g_bytes_get_data(bytes, NULL) : "",
                   g_bytes_get_size(bytes));
}

/* Returns the whole value of `key` in a read view, or NULL if the key is absent. */
static char *get_in(Harness *harness, guint64 view, const char *key) {
  QfsRequest *get = ask(harness, get_request(view, key));
  char *value = NULL;
  if (get->status != QFS_NOT_FOUND) {
    g_assert_cmpint(get->status, ==, QFS_OK);
    QfsRequest *read = read_request(view, get->record);
    g_assert_cmpint(ask(harness, read)->status, ==, QFS_OK);
    value = text_of(read->read.data);
    qfs_request_free(read);
  }
  qfs_request_free(get);
  return value;
}

/* Returns "NAME=VALUE " for each entry of the root, which it lists in pages of `limit` entries. */
static char *list_in(Harness *harness, guint64 view, guint limit) {
  GString *text = g_string_new(NULL);
  g_autofree char *after = NULL;
  for (gboolean more = TRUE; more;) {
    QfsRequest *request = ask(harness, list_request(view, after, limit));
    g_assert_cmpint(request->status, ==, QFS_OK);
    more = request->list.more;
    g_assert_cmpuint(request->list.entries->len, >=, more ? 1 : 0);
    g_assert_cmpuint(request->list.entries->len, <=, limit);
    for (guint i = 0; i < request->list.entries->len; i++) {
      const QfsRecord *entry = request->list.entries->pdata[i];
      g_autofree char *value =
          qfs_record_is_link(entry) ? get_in(harness, view, entry->key) : text_of(entry->tail);
      g_string_append_printf(text, "%s=%s ", entry->key, value);
      g_free(after);
      after = g_strdup(entry->key);
    }
    qfs_request_free(request);
  }
  return g_string_free(text, FALSE);
}

static void assert_shows(Harness *harness, guint64 view, const char *key, const char *expected) {
  g_autofree char *value = get_in(harness, view, key);
  g_assert_true(g_strcmp0(value, expected) == 0);
}

static void put(Harness *harness, const char *key, const char *value) {
  g_assert_cmpint(harness_put(harness, key, value), ==, QFS_OK);
}

/* ---- What a read view shows ---- */

#define NAMES 12

typedef struct {
  guint64 id;
  char *listing, *first_value;
} Opened;

static void change_at_random(Harness *harness, GRand *rand, guint step) {
  const char key[] = {(char)('a' + g_rand_int_range(rand, 0, NAMES)), '\0'};
  const char other[] = {(char)('a' + g_rand_int_range(rand, 0, NAMES)), '\0'};
  g_autofree char *value = g_strdup_printf("%u", step);
  const gint32 kind = g_rand_int_range(rand, 0, 10);
  if (kind < 5)
    put(harness, key, value);
  else if (kind < 8)
    harness_remove(harness, key);
  else
    (kind == 8 ? harness_rename : harness_link)(harness, key, other);
}

static char *list_current(Harness *harness) {
  GString *text = g_string_new(NULL);
  for (char key[] = "a"; *key < 'a' + NAMES; ++*key) {
    g_autofree char *value = harness_get(harness, key);
    if (value != NULL)
      g_string_append_printf(text, "%s=%s ", key, value);
  }
  return g_string_free(text, FALSE);
}

static void test_overlapping_views_keep_their_states(void) {
  /* Read views open and close in any order, while names change and a node leaves and returns. */
  Harness *harness = harness_new(5, 3);
  g_autoptr(GRand) rand = g_rand_new_with_seed(1);
  Opened views[4] = {{0}};
  for (guint step = 0; step < 600; step++) {
    Opened *view = &views[g_rand_int_range(rand, 0, G_N_ELEMENTS(views))];
    change_at_random(harness, rand, step);
    if (step % 100 == 50)
      harness_crash(harness, 1 + step / 100 % 5);
    if (step % 100 == 99)
      harness_wait_idle(harness, ALL);
    if (view->id != 0) {
      g_autofree char *listing = list_in(harness, view->id, (guint)g_rand_int_range(rand, 1, 6));
      g_assert_cmpstr(listing, ==, view->listing);
      assert_shows(harness, view->id, "a", view->first_value);
    }
    if (g_rand_int_range(rand, 0, 4) == 0) {
      close_view(harness, view->id);
      g_free(view->listing);
      g_free(view->first_value);
      *view = (Opened){open_view(harness), list_current(harness), harness_get(harness, "a")};
    }
  }
  for (guint i = 0; i < G_N_ELEMENTS(views); i++) {
    g_free(views[i].listing);
    g_free(views[i].first_value);
  }
  harness_free(harness);
}

static QfsRequest *batch_request(const char *value) {
  GPtrArray *steps = g_ptr_array_new();
  for (char key[] = "a"; *key <= 'd'; ++*key) {
    QfsRequest *step = harness_put_request(key, value);
    step->flags.write |= QFS_WRITE_PUT;
    g_ptr_array_add(steps, step);
  }
  return qfs_batch_request_new(steps, NULL, NULL);
}

static void test_transaction_is_whole(void) {
  /* A read view opens at each stage of a batch and a rename, which reach the nodes at different times. */
  static const char *const states[] = {"a=1 b=1 c=1 d=1 x=1 ", "a=2 b=2 c=2 d=2 x=1 ",
                                       "a=1 b=1 c=1 d=1 y=1 ", "a=2 b=2 c=2 d=2 y=1 ", NULL};
  guint n_old = 0, n_new = 0;
  for (gint64 delay_us = 0; delay_us < 60000; delay_us += 2000) {
    Harness *harness = harness_new(5, 3);
    g_assert_cmpint(harness_wait(harness, batch_request("1")), ==, QFS_OK);
    put(harness, "x", "1");
    harness_wait_idle(harness, ALL);
    for (guint node = 1; node <= 5; node++)
      harness_slow_down(harness, node, HARNESS_TYPE(INTENT) | HARNESS_TYPE(COMMIT), node * 4000);
    QfsRequest *batch = batch_request("2");
    QfsRequest *rename = harness_two_keys(QFS_REQUEST_RENAME, "x", "y");
    harness_submit(harness, batch);
    harness_submit(harness, rename);
    harness_run(harness, delay_us);
    const gboolean were_answered = harness_is_answered(batch) && harness_is_answered(rename);
    const guint64 view = open_view(harness);
    g_autofree char *during = list_in(harness, view, 1);
    g_assert_cmpint(harness_wait(harness, batch), ==, QFS_OK);
    g_assert_cmpint(harness_wait(harness, rename), ==, QFS_OK);
    harness_wait_idle(harness, ALL);
    g_autofree char *after = list_in(harness, view, 100);
    g_assert_cmpstr(during, ==, after);
    g_assert_true(g_strv_contains(were_answered ? states + 3 : states, after));
    n_old += strcmp(after, states[0]) == 0;
    n_new += were_answered;
    harness_free(harness);
  }
  g_assert_true(n_old > 0 && n_new > 0);
}

static void test_timed_out_change_is_awaited(void) {
  Harness *harness = harness_new(3, 3);
  put(harness, "a", "old");
  harness_wait_idle(harness, qfs_node_set_all(3));
  for (guint node = 1; node <= 3; node++)
    harness_drop_requests(harness, node, HARNESS_ALL);
  g_assert_cmpint(harness_put(harness, "a", "new"), ==, QFS_UNKNOWN);
  for (guint node = 1; node <= 3; node++) {
    harness_drop_requests(harness, node, 0);
    harness_slow_down(harness, node, HARNESS_TYPE(APPLY), HARNESS_SECOND);
  }
  harness_run(harness, HARNESS_SECOND / 2);
  assert_shows(harness, open_view(harness), "a", "new");
  harness_free(harness);
}

/* ---- Large values and limits ---- */

static void test_large_values_stay_readable(void) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *before = g_strnfill(LARGE_BYTES, 'o'), *after = g_strnfill(LARGE_BYTES, 'n');
  static const char *const keys[] = {"replaced", "removed", "overwritten", "appended", "cut", NULL};
  for (const char *const *key = keys; *key != NULL; key++)
    put(harness, *key, before);
  const guint64 view = open_view(harness);
  put(harness, "replaced", after);
  g_assert_cmpint(harness_remove(harness, "removed"), ==, QFS_OK);
  QfsRequest *in_place = harness_put_request("overwritten", after);
  in_place->flags.write = 0;
  g_assert_cmpint(harness_wait(harness, in_place), ==, QFS_OK);
  g_assert_cmpint(harness_wait(harness, harness_append_request("appended", after)), ==, QFS_OK);
  QfsRequest *cut = qfs_request_new(QFS_REQUEST_SETATTR, "cut", NULL, NULL);
  cut->setattr.mask = QFS_ATTR_SIZE;
  cut->setattr.attr.size = QFS_CHUNK_SIZE + 1;
  g_assert_cmpint(harness_wait(harness, cut), ==, QFS_OK);
  harness_run(harness, 50 * HARNESS_SECOND);
  for (const char *const *key = keys; *key != NULL; key++) {
    assert_shows(harness, view, *key, before);
    harness_remove(harness, *key);
  }
  close_view(harness, view);
  for (guint node = 1; node <= 5; node++)
    harness_run_until(harness, harness_has_no_chunks, GUINT_TO_POINTER(node));
  harness_free(harness);
}

static void test_filled_hole_stays_empty(void) {
  Harness *harness = harness_new(5, 3);
  put(harness, "sparse", "");
  QfsRequest *end = harness_put_request("sparse", "end"),
             *start = harness_put_request("sparse", "start");
  end->flags.write = start->flags.write = 0;
  end->write.offset = LARGE_BYTES;
  g_assert_cmpint(harness_wait(harness, end), ==, QFS_OK);
  const guint64 view = open_view(harness);
  g_assert_cmpint(harness_wait(harness, start), ==, QFS_OK);
  harness_wait_idle(harness, ALL);
  assert_shows(harness, view, "sparse", "");

  QfsRequest *get = ask(harness, get_request(view, "sparse"));
  QfsRequest *read = read_request(view, get->record);
  qfs_request_free(get);
  close_view(harness, view);
  g_assert_cmpint(harness_wait(harness, read), ==, QFS_STALE);
  harness_free(harness);
}

static void test_full_disk_ends_view(void) {
  Harness *harness = harness_new(5, 3);
  g_autofree char *large = g_strnfill(LARGE_BYTES, 'o');
  put(harness, "large", large);
  const guint64 pinning = open_view(harness);
  g_assert_cmpint(harness_remove(harness, "large"), ==, QFS_OK);
  const guint64 later = open_view(harness);
  harness->full = ALL;
  harness->full_types = HARNESS_TYPE(APPLY);
  g_assert_cmpint(harness_put(harness, "small", "1"), ==, QFS_NO_SPACE);
  harness->full = 0;
  g_assert_cmpint(harness_wait(harness, get_request(pinning, "large")), ==, QFS_STALE);
  assert_shows(harness, later, "large", NULL);
  harness_free(harness);
}

static void test_memory_limit_ends_oldest_view(void) {
  /* One key that changes all the time costs one version, however many short read views see it. */
  Harness *harness = harness_new(1, 1);
  g_autofree char *value = g_strnfill(QFS_INLINE_MAX, 'v');
  const guint n = QFS_READ_VIEW_BYTES_MAX / QFS_INLINE_MAX;
  const guint64 oldest = open_view(harness);
  for (guint i = 0; i <= n; i++) {
    const guint64 brief = open_view(harness);
    put(harness, "hot", value);
    close_view(harness, brief);
  }
  assert_shows(harness, oldest, "hot", NULL);

  /* Read views that stay open each need their own version. */
  guint64 newest = 0;
  for (guint i = 0; i <= n; i++) {
    newest = open_view(harness);
    put(harness, "hot", value);
  }
  g_assert_cmpint(harness_wait(harness, get_request(oldest, "hot")), ==, QFS_STALE);
  g_assert_cmpint(harness_wait(harness, list_request(oldest, NULL, 10)), ==, QFS_STALE);
  assert_shows(harness, newest, "hot", value);
  harness_free(harness);
}

void add_read_views_scenarios(void) {
  harness_add("/read-views/overlapping-views-keep-their-states",
              test_overlapping_views_keep_their_states);
  harness_add("/read-views/transaction-is-whole", test_transaction_is_whole);
  harness_add("/read-views/timed-out-change-is-awaited", test_timed_out_change_is_awaited);
  harness_add("/read-views/large-values-stay-readable", test_large_values_stay_readable);
  harness_add("/read-views/filled-hole-stays-empty", test_filled_hole_stays_empty);
  harness_add("/read-views/full-disk-ends-view", test_full_disk_ends_view);
  harness_add("/read-views/memory-limit-ends-oldest-view", test_memory_limit_ends_oldest_view);
}
