/* busy_store.c - the clients, the model and the slow disks of a store that never rests. */
#include "busy_store.h"
#include "cluster/engine_status.h"
#include "storage/record/expiry.h"

#define MS 1000
/* A node is dropped after half of this time, which the scaled pages do not reach. The scenarios
 * /slow/scans-* and /slow/purges-* have whole pages and the default timeout. */
#define TIMEOUT_MS 5000
#define SHORT_PAUSE_US (1000 * MS)
#define LONG_PAUSE_US (6000 * MS)
#define PAGE_DIVISOR 32
#define ROW_US (25 * MS)
#define SYNC_US (8 * MS)
/* The check of one database outlasts the intervals between pauses and between collections. */
#define CHECK_US (70 * HARNESS_SECOND)
#define CONDITION_US (5 * HARNESS_SECOND)
#define QUEUE_LENGTH 3
#define LOG_LINES 40 /* The log is then rotated, so that the live data does not grow. */
#define LOG_LINE_BYTES 4000
#define LIST_LIMIT 4096 /* A single page covers the queue with its tombstones, or all deadlines. */
#define SPARSE_TEXT "original"
#define PATCH_TEXT "ORI"
#define PATCHED_TEXT "ORIginal"

G_GNUC_PRINTF(2, 3) static void note_violation(BusyStore *store, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  if (store->violation == NULL)
    store->violation = g_strdup_vprintf(format, arguments);
  va_end(arguments);
}

QfsEngineStatus *busy_status(BusyStore *store) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  qfs_coordinator_status(store->harness->coordinator, status);
  return status;
}

/* ---- Requests, which update the model in advance because none may fail ---- */

static gint64 wall_ms(BusyStore *store) {
  return store->harness->env.wall_ms(&store->harness->env);
}

static char *numbered_key(const char *dir, guint i) {
  g_autofree char *name = g_strdup_printf("%06u", i);
  return harness_child_key(dir, name);
}

static void expect(BusyStore *store, const char *key, const char *value) {
  g_tree_insert(store->model, g_strdup(key), g_strdup(value));
}

static QfsRequest *put_request(BusyStore *store, const char *key, guint ttl_s) {
  g_autofree char *value = g_strdup_printf("%u", sim_random_below(&store->random, G_MAXUINT));
  QfsRequest *request = harness_put_request(key, value);
  request->write.file.attr.btime_ns = wall_ms(store) * 1000000;
  if (ttl_s != 0) {
    request->flags.write |= QFS_WRITE_PUT;
    request->write.deadline_ms = wall_ms(store) + ttl_s * 1000;
  }
  expect(store, key, value);
  return request;
}

static QfsRequest *remove_request(BusyStore *store, const char *key, guint flags) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = flags;
  expect(store, key, NULL);
  return request;
}

static QfsRequest *rename_request(BusyStore *store, const char *from, const char *to) {
  expect(store, to, g_tree_lookup(store->model, from));
  expect(store, from, NULL);
  return harness_two_keys(QFS_REQUEST_RENAME, from, to);
}

static QfsRequest *list_request(const char *dir) {
  g_autofree char *key = dir != NULL ? qfs_dir_text(harness_number(dir)) : g_strdup(QFS_EXPIRY_DIR);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, key, NULL, NULL);
  request->list.limit = LIST_LIMIT;
  return request;
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

/* Runs a request that must succeed, and returns it. */
static QfsRequest *ask(BusyStore *store, QfsRequest *request) {
  harness_submit(store->harness, request);
  harness_run_until(store->harness, is_answered, request);
  g_assert_cmpint(request->status, ==, QFS_OK);
  return request;
}

/* ---- The clients. Each returns its request for the given step, or NULL. ---- */

static QfsRequest *overwrite(BusyStore *store, guint step) {
  return put_request(store, "heartbeat", 0);
}

static QfsRequest *replace_by_rename(BusyStore *store, guint step) {
  return step % 2 == 0 ? put_request(store, "state.new", 0)
                       : rename_request(store, "state.new", "state");
}

static QfsRequest *use_queue(BusyStore *store, guint step) {
  const guint job = step / 4;
  if (step % 4 == 0) {
    g_autofree char *newest = numbered_key("queue", job);
    return put_request(store, newest, 0);
  }
  if (job < QUEUE_LENGTH)
    return NULL;
  if (step % 4 == 1)
    return list_request("queue");
  g_autofree char *oldest = numbered_key("queue", job - QUEUE_LENGTH);
  return step % 4 == 2 ? rename_request(store, oldest, "claimed")
                       : remove_request(store, "claimed", QFS_REMOVE_MUST_EXIST);
}

static QfsRequest *append(BusyStore *store, guint step) {
  if (step % LOG_LINES == 0)
    return put_request(store, "log", 0);
  if (step % LOG_LINES == LOG_LINES - 1)
    return rename_request(store, "log", "log.1");
  g_autofree char *line = g_strnfill(LOG_LINE_BYTES, (char)('a' + step % 26));
  g_tree_insert(store->model, g_strdup("log"),
                g_strconcat(g_tree_lookup(store->model, "log"), line, NULL));
  return harness_append_request("log", line);
}

static QfsRequest *take_lease(BusyStore *store, guint step) {
  g_autofree char *key = numbered_key("leases", step);
  return put_request(store, key, 10 + sim_random_below(&store->random, 20));
}

static QfsRequest *lock_or_unlock(BusyStore *store, guint step) {
  if (step % 2 == 1)
    return harness_rmdir_request("lock");
  QfsRequest *request = harness_mkdir_request("lock");
  request->create.file.number = 0;
  request->create.file.attr.btime_ns = wall_ms(store) * 1000000;
  return request;
}

static QfsRequest *reap(BusyStore *store, guint step) {
  g_autofree char *key = g_queue_pop_head(&store->due_keys);
  return key != NULL ? remove_request(store, key, QFS_REMOVE_EXPIRED) : list_request(NULL);
}

static QfsRequest *compact(BusyStore *store, guint step) {
  if (store->compacted_files == store->patched_files)
    return NULL;
  g_autofree char *key = numbered_key("sparse", store->compacted_files++);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SETATTR, key, NULL, NULL);
  request->flags.setattr = QFS_SETATTR_COMPACT;
  request->setattr.compact_length = BUSY_SPARSE_CHUNKS * QFS_CHUNK_SIZE;
  return request;
}

static const struct {
  QfsRequest *(*next)(BusyStore *store, guint step);
  gint64 interval_us; /* Average time from one request to the next. */
} clients[BUSY_CLIENTS] = {
    [BUSY_OVERWRITER] = {overwrite, 2500 * MS}, [BUSY_RENAMER] = {replace_by_rename, 600 * MS},
    [BUSY_QUEUE] = {use_queue, 2000 * MS},      [BUSY_APPENDER] = {append, 2500 * MS},
    [BUSY_LEASES] = {take_lease, 8000 * MS},    [BUSY_LOCKER] = {lock_or_unlock, 5000 * MS},
    [BUSY_REAPER] = {reap, 20000 * MS},         [BUSY_COMPACTOR] = {compact, 10000 * MS},
};

static void note_due_keys(BusyStore *store, const GPtrArray *entries) {
  for (guint i = 0; i < entries->len; i++) {
    g_autofree char *key = qfs_expiry_entry_file(entries->pdata[i]);
    /* The index also lists the stray rows of files that have been deleted. */
    if (qfs_expiry_entry_deadline(entries->pdata[i]) < wall_ms(store) &&
        g_tree_lookup(store->model, key) != NULL)
      g_queue_push_tail(&store->due_keys, g_steal_pointer(&key));
  }
}

static void take_answer(BusyStore *store, BusyClientKind kind) {
  BusyClient *client = &store->client[kind];
  QfsRequest *request = g_steal_pointer(&client->request);
  store->operations++;
  if (request->status != QFS_OK)
    note_violation(store, "a request failed: type %d on %s, %s", request->type, request->key,
                   qfs_status_name(request->status));
  else if (request->type == QFS_REQUEST_LIST && kind == BUSY_REAPER)
    note_due_keys(store, request->list.entries);
  else if (request->type == QFS_REQUEST_LIST && request->list.entries->len != QUEUE_LENGTH + 1)
    note_violation(store, "the queue lists %u jobs", request->list.entries->len);
  qfs_request_free(request);
}

/* Returns the time at which the client acts next unless it gets an answer. */
static gint64 advance_client(BusyStore *store, BusyClientKind kind) {
  BusyClient *client = &store->client[kind];
  const gint64 now_us = store->harness->now_us;
  const gint64 interval_us =
      kind == BUSY_RENAMER && store->has_fast_renames ? 100 * MS : clients[kind].interval_us;
  if (client->request != NULL && harness_is_answered(client->request))
    take_answer(store, kind);
  if (client->request != NULL && now_us > client->at_us + BUSY_MINUTE)
    note_violation(store, "a request on %s has waited for a minute", client->request->key);
  if (client->request != NULL || (store->idle_clients >> kind & 1) != 0)
    return G_MAXINT64;
  if (now_us >= client->at_us || (kind == BUSY_REAPER && store->due_keys.length > 0)) {
    client->at_us = now_us + sim_random_range(&store->random, interval_us / 2, interval_us * 3 / 2);
    client->request = clients[kind].next(store, client->steps++);
    if (client->request != NULL)
      harness_submit(store->harness, client->request);
  }
  return client->at_us;
}

/* ---- Running ---- */

static gboolean has_answer(Harness *harness, gconstpointer data) {
  const BusyStore *store = data;
  for (guint i = 0; i < BUSY_CLIENTS; i++)
    if (store->client[i].request != NULL && harness_is_answered(store->client[i].request))
      return TRUE;
  return FALSE;
}

static void pause_if_due(BusyStore *store) {
  Harness *harness = store->harness;
  if (harness->now_us < store->pause_at_us)
    return;
  /* The interval varies so that the pauses meet every phase of the periodic jobs. */
  store->pause_at_us = harness->now_us + sim_random_range(&store->random, 55, 65) * HARNESS_SECOND;
  if (store->pauses != BUSY_NO_PAUSES)
    harness_stall(harness, store->pausing_node,
                  store->pauses == BUSY_LONG_PAUSES ? LONG_PAUSE_US : SHORT_PAUSE_US);
  g_autofree char *state = busy_describe(store);
  harness->env.log(&harness->env, G_LOG_LEVEL_INFO, state);
}

gboolean busy_run(BusyStore *store, gint64 time_us, BusyCondition condition) {
  Harness *harness = store->harness;
  const gint64 until_us = harness->now_us + time_us;
  gint64 test_at_us = harness->now_us + CONDITION_US;
  while (store->violation == NULL && harness->now_us < until_us) {
    if (harness->now_us >= test_at_us) {
      if (condition != NULL && condition(store))
        return TRUE;
      test_at_us = harness->now_us + CONDITION_US;
    }
    pause_if_due(store);
    gint64 next_us = MIN(test_at_us, store->pause_at_us);
    for (guint i = 0; i < BUSY_CLIENTS; i++) {
      const gint64 at_us = advance_client(store, i);
      next_us = MIN(next_us, at_us);
    }
    harness_run_at_most(harness, next_us - harness->now_us, has_answer, store);
  }
  return FALSE;
}

void busy_slow_down(BusyStore *store) {
  Harness *harness = store->harness;
  guint64 old_seq = 0;
  for (guint i = 1; i <= harness->nodes; i++) {
    GTreeNode *last = g_tree_node_last(harness->node[i].disk->rows_by_seq);
    if (last != NULL)
      old_seq = MAX(old_seq, ((const MemRow *)g_tree_node_value(last))->record->seq);
  }
  for (guint i = 1; i <= harness->nodes; i++) {
    MemMeter *meter = &harness->node[i].meter;
    meter->page_divisor = PAGE_DIVISOR;
    meter->check_us = CHECK_US;
    meter->old_seq = old_seq;
    meter->checks = 0;
    /* Polling for the end of a check would otherwise take most of the processor time. */
    harness_slow_down(harness, i, HARNESS_TYPE(VERIFY_PAGES), 100 * MS);
  }
  memset(harness->old_scanned, 0, sizeof harness->old_scanned);
  harness->row_us = ROW_US;
  harness->sync_us = SYNC_US;
  store->pause_at_us = harness->now_us + sim_random_range(&store->random, 0, BUSY_MINUTE);
}

/* ---- Creating and filling the store ---- */

static int compare_keys(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

BusyStore *busy_new(guint32 seed, BusyPauses pauses, guint retention_s) {
  static const char *const dirs[] = {"files", "sparse", "queue", "leases"};
  BusyStore *store = g_new0(BusyStore, 1);
  Harness *harness = store->harness = harness_new(BUSY_NODES, BUSY_REPLICAS);
  store->random.state = harness->random = seed;
  store->model = g_tree_new_full(compare_keys, NULL, g_free, g_free);
  store->pauses = pauses;
  store->pausing_node = 1 + sim_random_below(&store->random, BUSY_NODES);
  harness_kill(harness);
  harness->nodes++;
  harness->node[harness->nodes].disk = mem_disk_new(harness->nodes);
  harness->env.lossy = FALSE; /* As in a real daemon, a slow request is not sent again. */
  harness->config.timeout_ms = TIMEOUT_MS;
  harness->config.tombstone_gc_period_s = 60;
  harness->config.tombstone_grace_s = harness->config.history_s = retention_s;
  harness->config.has_history = TRUE;
  harness->config.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  harness->config.record_cache_bytes = 32u << 20;
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(BUSY_NODES));
  for (guint i = 0; i < G_N_ELEMENTS(dirs); i++)
    g_assert_cmpint(harness_mkdir(harness, dirs[i]), ==, QFS_OK);
  return store;
}

void busy_free(BusyStore *store) {
  harness_free(store->harness);
  for (guint i = 0; i < BUSY_CLIENTS; i++)
    qfs_request_free(store->client[i].request);
  g_queue_clear_full(&store->due_keys, g_free);
  g_tree_unref(store->model);
  g_free(store->violation);
  g_free(store);
}

char *busy_file_key(guint i) {
  return numbered_key("files", i);
}

void busy_put_files(BusyStore *store, guint n, guint ttl_s) {
  for (guint i = 0; i < n; i++) {
    g_autofree char *key = busy_file_key(i);
    qfs_request_free(ask(store, put_request(store, key, ttl_s)));
  }
}

void busy_remove_files(BusyStore *store, guint n) {
  for (guint i = 0; i < n; i++) {
    g_autofree char *key = busy_file_key(i);
    qfs_request_free(ask(store, remove_request(store, key, QFS_REMOVE_ANY)));
  }
}

guint busy_list_files(BusyStore *store) {
  QfsRequest *list = ask(store, list_request("files"));
  const guint n = list->list.entries->len;
  qfs_request_free(list);
  return n;
}

static void write_sparse_files(BusyStore *store, const char *text, guint flags) {
  for (guint i = 0; i < store->sparse_files; i++) {
    g_autofree char *key = numbered_key("sparse", i);
    /* Writing backwards keeps the chunks from being padded with zeros. */
    for (guint chunk = BUSY_SPARSE_CHUNKS; chunk-- > 0;) {
      QfsRequest *request = harness_put_request(key, text);
      request->flags.write = flags;
      request->write.offset = (guint64)chunk * QFS_CHUNK_SIZE;
      qfs_request_free(ask(store, request));
    }
  }
}

void busy_add_sparse_files(BusyStore *store, guint n) {
  store->sparse_files = n;
  write_sparse_files(store, SPARSE_TEXT, QFS_WRITE_CREATE);
}

void busy_patch_sparse_files(BusyStore *store) {
  store->patched_files = store->sparse_files;
  write_sparse_files(store, PATCH_TEXT, QFS_WRITE_PATCH);
}

/* ---- Inspecting the store ---- */

static void compare_sparse_file(BusyStore *store, guint i) {
  const char *text = i < store->patched_files ? PATCHED_TEXT : SPARSE_TEXT;
  g_autoptr(GBytes) expected = g_bytes_new_static(text, strlen(text));
  g_autofree char *key = numbered_key("sparse", i);
  QfsRequest *get = ask(store, qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL));
  for (guint chunk = 0; chunk < BUSY_SPARSE_CHUNKS; chunk++) {
    QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, key, NULL, NULL);
    read->read.version = qfs_record_ref(get->record);
    read->read.offset = (guint64)chunk * QFS_CHUNK_SIZE;
    read->read.length = strlen(text);
    if (!g_bytes_equal(ask(store, read)->read.data, expected))
      g_error("chunk %u of %s differs from the model", chunk, key);
    qfs_request_free(read);
  }
  qfs_request_free(get);
}

static void compare_with_model(BusyStore *store) {
  for (GTreeNode *at = g_tree_node_first(store->model); at != NULL; at = g_tree_node_next(at)) {
    const char *key = g_tree_node_key(at);
    g_autofree char *value = harness_get(store->harness, key);
    if (g_strcmp0(value, g_tree_node_value(at)) != 0)
      g_error("%s differs from the model", key);
  }
  for (guint i = 0; i < store->sparse_files; i++)
    compare_sparse_file(store, i);
  g_assert_cmpuint(harness_number_at(store->harness, "lock") != 0, ==,
                   store->client[BUSY_LOCKER].steps % 2);
}

static gboolean have_clients_stopped(BusyStore *store) {
  for (guint i = 0; i < BUSY_CLIENTS; i++)
    if (store->client[i].request != NULL)
      return FALSE;
  return TRUE;
}

void busy_verify(BusyStore *store) {
  Harness *harness = store->harness;
  store->idle_clients = ~0u;
  store->pauses = BUSY_NO_PAUSES;
  if (!busy_run(store, 2 * BUSY_MINUTE, have_clients_stopped))
    return;
  harness->row_us = 0;
  compare_with_model(store);
  /* The restart empties the caches, which could hide what a job has done to the disks. */
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  harness_kill(harness);
  harness->config.nodes = status->nodes;
  g_assert_true(harness_start(harness));
  compare_with_model(store);
}

guint busy_stored_rows(const BusyStore *store) {
  gint rows = 0;
  for (guint i = 1; i <= store->harness->nodes; i++) {
    const MemDisk *disk = store->harness->node[i].disk;
    rows += g_tree_nnodes(disk->rows) + g_tree_nnodes(disk->chunks) + g_tree_nnodes(disk->intents);
  }
  return (guint)rows;
}

char *busy_describe(BusyStore *store) {
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  GString *text = g_string_new(NULL);
  g_string_printf(text, "epoch %u, %u rows", (guint)status->epoch, busy_stored_rows(store));
  if (status->tombstone_gc_waits_for != NULL)
    g_string_append_printf(text, "; collection waits for %s", status->tombstone_gc_waits_for);
  if (status->scrub_running)
    g_string_append_printf(text, "; scrub at %u%%", status->scrub_progress);
  if (status->resizing)
    g_string_append_printf(text, "; resize at %u%%", status->resize_progress);
  g_string_append(text, "; old rows read:");
  for (guint type = 0; type < QFS_MESSAGE_TYPES; type++)
    if (store->harness->old_scanned[type] > 0)
      g_string_append_printf(text, " %s %" G_GUINT64_FORMAT, qfs_message_type_names[type],
                             store->harness->old_scanned[type]);
  return g_string_free(text, FALSE);
}
