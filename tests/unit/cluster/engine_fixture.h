/* engine_fixture.h - a test fixture that opens a real store of 5 nodes and 3 replicas in a
 * temporary directory.
 *
 * The helpers submit requests to the embedded engine and block until they complete. They may be
 * called from several threads while the engine is open. A helper fails the test if it waits
 * longer than DEADLINE_S seconds.
 */
#pragma once

#include "cluster/engine_status.h"
#include "tests/unit/remove_tree.h"

#include <glib/gstdio.h>
#include <pthread.h>
#include <sys/stat.h>

#define DEADLINE_S 60

typedef struct {
  char *top;
  QfsEngineConfig config;
  QfsEngine *engine;
} Fixture;

static void open_engine(Fixture *f) {
  g_autoptr(GError) error = NULL;
  f->engine = qfs_engine_open_embedded(&f->config, NULL, NULL, &error);
  g_assert_no_error(error);
  g_assert_nonnull(f->engine);
}

static void close_engine(Fixture *f) {
  qfs_engine_close(g_steal_pointer(&f->engine), 5000);
}

/* Disables automatic snapshots and scrubs, which would add rows and messages, and lets tombstones be
 * collected at any age. */
static void disable_background_work(QfsEngineConfig *config) {
  qfs_settings_set(&config->settings, QFS_SETTING_HISTORY, 0);
  qfs_settings_set(&config->settings, QFS_SETTING_SCRUB_INTERVAL, 0);
  qfs_settings_set(&config->settings, QFS_SETTING_TOMBSTONE_GRACE, 0);
}

/* Creates and opens the store. Fault injection is enabled if `faults` is not NULL. */
static void set_up(Fixture *f, gconstpointer faults) {
  f->top = g_dir_make_tmp("qfs-engine-XXXXXX", NULL);
  f->config =
      (QfsEngineConfig){.nodes = 5, .replicas = 3, .timeout_ms = 10000, .faults = faults != NULL};
  disable_background_work(&f->config);
  f->config.store = g_build_filename(f->top, "store", NULL);
  open_engine(f);
}

G_GNUC_UNUSED static void set_up_without_faults(Fixture *f, gconstpointer how) {
  set_up(f, NULL);
}

static void tear_down(Fixture *f, gconstpointer data) {
  if (f->engine != NULL)
    close_engine(f);
  remove_tree(f->top);
  g_free(f->config.store);
  g_free(f->top);
}

/* Lets a test thread wait until one request has completed. */

typedef struct {
  pthread_mutex_t lock;
  pthread_cond_t cond;
  gboolean done;
} Waiter;

static void wake_waiter(QfsRequest *request, gpointer user_data) {
  Waiter *waiter = user_data;
  pthread_mutex_lock(&waiter->lock);
  g_assert_false(waiter->done);
  waiter->done = TRUE;
  pthread_cond_signal(&waiter->cond);
  pthread_mutex_unlock(&waiter->lock);
}

static gint requests_run; /* Number of requests submitted so far. It is updated atomically. */

/* Submits `request`, waits for it and returns its status. Every second request allows inline
 * execution, so that the tests cover both modes. */
static QfsStatus run_request(Fixture *f, QfsRequest *request) {
  Waiter waiter = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, FALSE};
  request->done = wake_waiter;
  request->user_data = &waiter;
  request->now_ns = g_get_real_time() * 1000;
  request->run_inline = (g_atomic_int_add(&requests_run, 1) & 1) != 0;
  qfs_engine_submit(f->engine, request);
  struct timespec until;
  clock_gettime(CLOCK_REALTIME, &until);
  until.tv_sec += DEADLINE_S;
  pthread_mutex_lock(&waiter.lock);
  while (!waiter.done)
    g_assert_cmpint(pthread_cond_timedwait(&waiter.cond, &waiter.lock, &until), ==, 0);
  pthread_mutex_unlock(&waiter.lock);
  return request->status;
}

/* Returns the newly allocated key for `path`, and creates any missing parent directories. A path
 * of the form "#KEY" stands for the literal key KEY. */
static char *key_of(Fixture *f, const char *path) {
  guint64 dir = QFS_ROOT_NUMBER;
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  if (*path == '/' || *path == '\0')
    return g_strdup(path);
  if (*path == '#')
    return g_strdup(path + 1);
  char **name = names;
  for (; name[1] != NULL; name++) {
    g_autofree char *key = qfs_key_in(dir, *name);
    QfsRequest *request = qfs_request_new(QFS_REQUEST_CREATE, key, NULL, NULL);
    request->create.kind = QFS_KIND_DIRECTORY;
    request->create.file.attr.mode = S_IFDIR | 0755;
    const QfsStatus status = run_request(f, request);
    g_assert_true(status == QFS_OK || status == QFS_EXISTS);
    dir = request->record->number;
    qfs_request_free(request);
  }
  return qfs_key_in(dir, *name);
}

static QfsStatus put(Fixture *f, const char *path, const char *value) {
  g_autofree char *key = key_of(f, path);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE;
  request->write.file.attr.mode = S_IFREG | 0644;
  request->write.data = g_bytes_new(value, strlen(value));
  const QfsStatus status = run_request(f, request);
  qfs_request_free(request);
  return status;
}

/* Returns the inline value at `path` as a newly allocated string, or NULL if the request fails.
 * The status is stored in `out_status` unless that is NULL. */
G_GNUC_UNUSED static char *get(Fixture *f, const char *path, QfsStatus *out_status) {
  g_autofree char *key = key_of(f, path);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  const QfsStatus status = run_request(f, request);
  char *value = NULL;
  if (status == QFS_OK) {
    const QfsRecord *record = request->record;
    g_assert_cmpuint(record->tail_offset, ==, 0);
    value = g_strndup(g_bytes_get_data(record->tail, NULL), record->attr.size);
  }
  if (out_status != NULL)
    *out_status = status;
  qfs_request_free(request);
  return value;
}

/* Overwrites a part of the value at `path`, starting at `offset`. */
G_GNUC_UNUSED static QfsStatus patch(Fixture *f, const char *path, guint64 offset,
                                     const char *bytes) {
  g_autofree char *key = key_of(f, path);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->write.offset = offset;
  request->write.data = g_bytes_new(bytes, strlen(bytes));
  const QfsStatus status = run_request(f, request);
  qfs_request_free(request);
  return status;
}

G_GNUC_UNUSED static QfsStatus node_action(Fixture *f, guint node, QfsNodeAction action) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_NODE, NULL, NULL, NULL);
  request->node.index = node;
  request->node.action = action;
  const QfsStatus status = run_request(f, request);
  qfs_request_free(request);
  return status;
}

/* Waits until exactly `n_in_sync` nodes are in sync, the store has a quorum and all writes are
 * durable. */
G_GNUC_UNUSED static void wait_durable(Fixture *f, guint n_in_sync) {
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
  for (;;) {
    QfsEngineStatus *status = qfs_engine_status(f->engine);
    guint in_sync = 0;
    for (guint i = 0; i < status->nodes; i++)
      in_sync += status->node[i].in_sync ? 1 : 0;
    const gboolean durable_mark = in_sync == n_in_sync && !status->sync_running && status->quorum;
    qfs_engine_status_free(status);
    if (durable_mark)
      return;
    g_assert_cmpint(g_get_monotonic_time(), <, until_us);
    g_usleep(1000);
  }
}

/* Counts the entries of `dir` on all pages. A slow machine may end a page after any entry. */
G_GNUC_UNUSED static guint count_entries(Fixture *f, const char *dir) {
  char *after = NULL;
  guint n = 0;
  do {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
    request->list.after = g_steal_pointer(&after);
    g_assert_cmpint(run_request(f, request), ==, QFS_OK);
    const GPtrArray *entries = request->list.entries;
    n += entries->len;
    if (request->list.more) {
      g_assert_cmpuint(entries->len, >, 0);
      after = g_strdup(qfs_key_name(((const QfsRecord *)entries->pdata[entries->len - 1])->key));
    }
    qfs_request_free(request);
  } while (after != NULL);
  return n;
}
