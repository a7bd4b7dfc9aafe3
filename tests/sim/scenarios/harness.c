/* harness.c - implements the test harness for scripted scenarios. */
#include "harness.h"
#include "storage/os/page_time.h"

#include <string.h>
#include <sys/stat.h>

#define LATENCY_US 100
#define WAIT_TIMEOUT_US (60 * HARNESS_SECOND)
#define WALL_START_MS G_GINT64_CONSTANT(1700000000000)

/* ---- events ---- */

typedef enum {
  EVENT_REQUEST,
  EVENT_REPLY,
  EVENT_READ,
  EVENT_READ_DONE,
  EVENT_COMPLETE,
  EVENT_OPEN,
  EVENT_CLOSE,
  EVENT_REMOVE
} EventKind;

typedef struct {
  gint64 at_us;
  guint64 id;
  EventKind kind;
  gpointer object; /* The message, read or request, depending on `kind`. */
  guint node;
  guint64 process;
} Event;

static Harness *harness_of(QfsEnv *env) {
  return (Harness *)env;
}

static void event_free(gpointer data) {
  Event *event = data;
  if (event->kind == EVENT_REQUEST || event->kind == EVENT_REPLY)
    qfs_message_free(event->object);
  else if (event->kind == EVENT_READ || event->kind == EVENT_READ_DONE)
    qfs_read_free(event->object);
  g_free(event);
}

static gint by_time(gconstpointer a, gconstpointer b, gpointer unused) {
  const Event *x = a, *y = b;
  if (x->at_us != y->at_us)
    return x->at_us < y->at_us ? -1 : 1;
  return x->id < y->id ? -1 : x->id > y->id;
}

static void after(Harness *harness, gint64 delay_us, EventKind kind, gpointer object, guint node,
                  guint64 process) {
  Event *event = g_new(Event, 1);
  *event = (Event){harness->now_us + delay_us, ++harness->next_id, kind, object, node, process};
  g_queue_insert_sorted(&harness->events, event, by_time, NULL);
}

/* ---- the environment ---- */

static gint64 env_now_us(QfsEnv *env) {
  return harness_of(env)->now_us;
}

static gint64 env_wall_ms(QfsEnv *env) {
  return WALL_START_MS + harness_of(env)->now_us / 1000 + ((Harness *)env)->wall_offset_ms;
}

static guint64 env_random(QfsEnv *env) {
  Harness *harness = harness_of(env);
  harness->random = harness->random * G_GUINT64_CONSTANT(6364136223846793005) + 1442695040888963407;
  return harness->random ^ harness->random >> 29;
}

static gint64 travel_us(const Harness *harness, const HarnessNode *node, QfsMessageType type) {
  if (type == QFS_MESSAGE_HEARTBEAT)
    return LATENCY_US + harness->link_us;
  const gint64 late_us = (node->late >> type & 1) != 0 ? node->late_us : 0;
  return MAX(LATENCY_US + harness->link_us + late_us, node->still_us - harness->now_us);
}

static void env_send(QfsEnv *env, QfsMessage *message) {
  Harness *harness = harness_of(env);
  const HarnessNode *node = &harness->node[message->node];
  harness->sent[message->node][message->type]++;
  if (message->type == QFS_MESSAGE_INTENT)
    harness->longest_intent = MAX(harness->longest_intent, message->records->len);
  if (harness->kept_node == message->node && harness->kept_type == message->type)
    g_ptr_array_add(harness->kept, qfs_message_copy(message, message->node));
  if ((node->to_lost >> message->type & 1) != 0)
    qfs_message_free(message);
  else
    after(harness, travel_us(harness, node, message->type), EVENT_REQUEST, message, message->node,
          node->process);
}

/* Keeps the node busy for `work_us` and for the rows that it has scanned since the last call. Returns
 * the time until it has done all its work. */
static gint64 occupy(const Harness *harness, HarnessNode *node, gint64 work_us) {
  work_us += (gint64)(node->meter.scanned - node->timed_rows) * harness->row_us;
  node->timed_rows = node->meter.scanned;
  node->busy_until_us = MAX(node->busy_until_us, harness->now_us) + work_us;
  return node->busy_until_us - harness->now_us;
}

/* The disk of the node that is handling a request. */
static struct {
  const MemMeter *meter;
  gint64 row_us;
} scanning;

static gint64 scan_clock(void) {
  return (gint64)scanning.meter->scanned * scanning.row_us;
}

static void env_reply(QfsEnv *env, QfsMessage *message) {
  Harness *harness = harness_of(env);
  const gint64 disk_us = message->type == QFS_MESSAGE_HEARTBEAT
                             ? 0
                             : occupy(harness, &harness->node[message->node], 0);
  if ((harness->node[message->node].from_lost >> message->type & 1) != 0)
    qfs_message_free(message);
  else
    after(harness, LATENCY_US + disk_us, EVENT_REPLY, message, message->node, 0);
}

static void env_read(QfsEnv *env, QfsRead *read) {
  Harness *harness = harness_of(env);
  if (qfs_node_set_has(harness->drops_reads, read->node))
    qfs_read_free(read);
  else
    after(harness, LATENCY_US + harness->read_us + harness->node[read->node].read_us, EVENT_READ,
          read, read->node, 0);
}

static void env_complete(QfsEnv *env, QfsRequest *request) {
  after(harness_of(env), 1, EVENT_COMPLETE, request, 0, 0);
}

static void env_wake_at(QfsEnv *env, gint64 at_us) {
  harness_of(env)->wake_us = MIN(harness_of(env)->wake_us, at_us);
}

static void env_node_start(QfsEnv *env, guint node, guint64 incarnation, QfsNodeSet evicted) {
  Harness *harness = harness_of(env);
  g_assert_cmpuint(harness->node[node].process, ==, 0);
  harness->node[node].process = incarnation;
  after(harness, LATENCY_US, EVENT_OPEN, NULL, node, incarnation);
}

static void env_node_stop(QfsEnv *env, guint node) {
  after(harness_of(env), LATENCY_US, EVENT_CLOSE, NULL, node, harness_of(env)->node[node].process);
}

static void env_node_remove(QfsEnv *env, guint node, guint64 incarnation) {
  after(harness_of(env), LATENCY_US + harness_of(env)->remove_us, EVENT_REMOVE, NULL, node,
        incarnation);
}

void (*harness_log)(const Harness *harness, const char *line);

static void env_log(QfsEnv *env, GLogLevelFlags level, const char *line) {
  if (level == G_LOG_LEVEL_CRITICAL)
    g_error("%s", line);
  if (harness_log != NULL)
    harness_log(harness_of(env), line);
  else if (g_getenv("HARNESS_LOG") != NULL)
    g_printerr("%9.4f %s\n", (double)harness_of(env)->now_us / HARNESS_SECOND, line);
  else
    g_test_message("%s", line);
}

/* ---- nodes ---- */

static void close_node(HarnessNode *node) {
  g_clear_pointer(&node->reader, qfs_replica_close);
  g_clear_pointer(&node->node, qfs_node_free);
  node->process = 0;
}

/* Notifies the coordinator that a node has closed. `reason` is NULL unless it has failed. */
static void report_gone(Harness *harness, guint node, guint64 process, const char *reason,
                        QfsNodeSet awaited) {
  g_autoptr(GError) failure =
      reason != NULL ? g_error_new_literal(QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO, reason) : NULL;
  qfs_coordinator_node_gone(harness->coordinator, node, process, failure, awaited);
}

static void on_open(Harness *harness, const Event *event) {
  HarnessNode *node = &harness->node[event->node];
  g_autoptr(GError) error = NULL;
  if (node->process != event->process || node->node != NULL)
    return;
  if (qfs_node_set_has(harness->unavailable, event->node)) {
    node->process = 0;
    report_gone(harness, event->node, event->process, "injected: the node is unavailable", 0);
    return;
  }
  node->meter.now_us = &harness->now_us;
  node->disk->meter = &node->meter;
  node->node = qfs_node_new(&harness->env, event->node, event->process,
                            mem_replica_open(node->disk), &error);
  g_assert_no_error(error);
}

static void end_node(Harness *harness, guint number, const char *reason) {
  const guint64 process = harness->node[number].process;
  close_node(&harness->node[number]);
  if (process != 0 && harness->coordinator != NULL)
    report_gone(harness, number, process, reason, 0);
}

static void remove_node(Harness *harness, guint number, guint64 incarnation) {
  HarnessNode *node = &harness->node[number];
  close_node(node);
  mem_disk_free(node->disk);
  node->disk = mem_disk_new(number);
  report_gone(harness, number, incarnation, NULL, 0);
}

static gboolean takes_space(const Harness *harness, const QfsMessage *message) {
  if (harness->full_types != 0)
    return (harness->full_types & (1u << message->type)) != 0;
  return message->type == QFS_MESSAGE_CHUNKS ||
         (message->type == QFS_MESSAGE_INTENT && !message->intent.makes_space) ||
         (message->type == QFS_MESSAGE_APPLY && !message->apply.makes_space);
}

/* Salvages the replica, or quarantines it if that fails, as cluster/embedded/runtime/node_thread.c
 * does before a HELLO or a WIPE that asks for it. */
static void replace_replica(Harness *harness, const QfsMessage *message) {
  HarnessNode *node = &harness->node[message->node];
  const guint64 process = node->process;
  const QfsNodeMeta meta = node->disk->meta;
  const guint pages = mem_disk_corrupt_pages(node->disk);
  close_node(node);
  MemDisk *peers[QFS_NODES_MAX + 1] = {NULL};
  for (guint i = 1; i <= harness->nodes; i++)
    peers[i] = qfs_node_set_has(harness->unavailable, i) ? NULL : harness->node[i].disk;
  const QfsNodeSet awaited = message->type == QFS_MESSAGE_HELLO
                                 ? mem_disk_find_names(node->disk, peers, message->hello.evicted)
                                 : 0;
  if (awaited != 0) {
    report_gone(harness, message->node, process, "it lacks names", awaited);
    return;
  }
  const gboolean is_salvaged = message->type == QFS_MESSAGE_HELLO && mem_disk_salvage(node->disk);
  if (!is_salvaged)
    mem_disk_quarantine(node->disk, message->type == QFS_MESSAGE_HELLO ? NULL : &meta);
  node->disk->meter = &node->meter;
  node->process = process;
  node->node = qfs_node_new(&harness->env, message->node, message->incarnation,
                            mem_replica_open(node->disk), NULL);
  node->salvages += is_salvaged;
  if (is_salvaged)
    qfs_node_note_salvage(node->node, pages);
  else
    qfs_node_note_quarantine(node->node, "injected: damage", TRUE);
}

static void on_request(Harness *harness, Event *event) {
  HarnessNode *node = &harness->node[event->node];
  QfsMessage *message = event->object;
  if (node->process != event->process)
    return;
  if (message->type == QFS_MESSAGE_HEARTBEAT)
    env_reply(&harness->env, qfs_message_new_reply(message));
  if (node->node == NULL || message->type == QFS_MESSAGE_HEARTBEAT)
    return;
  if (qfs_node_set_has(harness->full, event->node) && takes_space(harness, message)) {
    QfsMessage *reply = qfs_message_new_reply(message);
    reply->status = harness->refusal != QFS_OK ? harness->refusal : QFS_NO_SPACE;
    env_reply(&harness->env, reply);
    return;
  }
  if ((message->type == QFS_MESSAGE_HELLO && message->hello.salvage) ||
      (message->type == QFS_MESSAGE_WIPE && message->wipe.quarantine_for != NULL))
    replace_replica(harness, message);
  if (node->node == NULL)
    return;
  const QfsMessageType type = message->type;
  const guint64 old_scanned = node->meter.old_scanned;
  if (message->durable || type == QFS_MESSAGE_SYNC)
    occupy(harness, node, harness->sync_us);
  if (type == QFS_MESSAGE_PURGE)
    occupy(harness, node, message->records->len * harness->purge_us);
  g_autoptr(GPtrArray) batch = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_message_free);
  g_ptr_array_add(batch, g_steal_pointer(&event->object));
  /* A fraction of a page stands for a whole one, whose time is not modelled row by row. */
  scanning.meter = &node->meter;
  scanning.row_us = node->meter.page_divisor == 0 ? harness->row_us : 0;
  qfs_page_set_clock(scan_clock);
  qfs_node_handle(node->node, batch);
  qfs_page_set_clock(NULL);
  harness->old_scanned[type] += node->meter.old_scanned - old_scanned;
  /* A check that takes time continues whether or not the coordinator asks for its result. */
  if (type == QFS_MESSAGE_VERIFY_PAGES || node->meter.check_us != 0)
    qfs_node_idle(node->node);
}

static void on_read(Harness *harness, Event *event) {
  HarnessNode *node = &harness->node[event->node];
  QfsRead *read = g_steal_pointer(&event->object);
  if (node->node == NULL) {
    qfs_read_fail(read, QFS_NO_QUORUM, "closed");
  } else {
    if (node->reader == NULL)
      node->reader = mem_replica_open_reader(node->disk);
    g_assert_true(qfs_read_run(read, node->reader) || read->corrupt);
  }
  after(harness, LATENCY_US, EVENT_READ_DONE, read, event->node, 0);
}

/* ---- the loop ---- */

static void handle(Harness *harness, Event *event) {
  QfsRequest *request = event->kind == EVENT_COMPLETE ? event->object : NULL;
  switch (event->kind) {
  case EVENT_REQUEST:
    on_request(harness, event);
    break;
  case EVENT_REPLY:
    qfs_coordinator_receive(harness->coordinator, g_steal_pointer(&event->object));
    break;
  case EVENT_READ:
    on_read(harness, event);
    break;
  case EVENT_READ_DONE:
    qfs_coordinator_read_done(harness->coordinator, g_steal_pointer(&event->object));
    break;
  case EVENT_COMPLETE:
    request->done(request, request->user_data);
    break;
  case EVENT_OPEN:
    on_open(harness, event);
    break;
  case EVENT_CLOSE:
    if (harness->node[event->node].process == event->process)
      end_node(harness, event->node, NULL);
    break;
  case EVENT_REMOVE:
    remove_node(harness, event->node, event->process);
    break;
  }
}

/* Runs the next event or tick. If none is due by `until_us`, advances the clock to that time. */
static void step(Harness *harness, gint64 until_us) {
  Event *event = g_queue_peek_head(&harness->events);
  const gint64 event_us = event != NULL ? event->at_us : G_MAXINT64;
  if (MIN(event_us, harness->wake_us) > until_us) {
    harness->now_us = until_us;
  } else if (event_us <= harness->wake_us) {
    g_queue_pop_head(&harness->events);
    harness->now_us = MAX(harness->now_us, event_us);
    handle(harness, event);
    event_free(event);
  } else {
    /* A coordinator that keeps asking to be woken at once would spin in a real daemon. */
    harness->ticks_now = harness->wake_us > harness->now_us ? 0 : harness->ticks_now + 1;
    g_assert_cmpuint(harness->ticks_now, <, 100000);
    harness->now_us = MAX(harness->now_us, harness->wake_us);
    harness->wake_us = G_MAXINT64;
    qfs_coordinator_tick(harness->coordinator);
  }
}

void harness_run(Harness *harness, gint64 time_us) {
  const gint64 until_us = harness->now_us + time_us;
  while (harness->now_us < until_us)
    step(harness, until_us);
}

gboolean harness_run_at_most(Harness *harness, gint64 time_us, HarnessCondition condition,
                             gconstpointer data) {
  const gint64 until_us = harness->now_us + time_us;
  while (!condition(harness, data)) {
    if (harness->now_us >= until_us)
      return FALSE;
    step(harness, until_us);
  }
  return TRUE;
}

void harness_run_until(Harness *harness, HarnessCondition condition, gconstpointer data) {
  g_assert_true(harness_run_at_most(harness, WAIT_TIMEOUT_US, condition, data));
}

static gboolean is_idle_with(Harness *harness, gconstpointer in_sync) {
  return qfs_coordinator_is_serving(harness->coordinator) &&
         qfs_coordinator_in_sync(harness->coordinator) == *(const QfsNodeSet *)in_sync &&
         qfs_coordinator_is_quiet(harness->coordinator);
}

gboolean harness_has_no_chunks(Harness *harness, gconstpointer node) {
  return g_tree_nnodes(harness->node[GPOINTER_TO_UINT(node)].disk->chunks) == 0;
}

gboolean harness_is_out_of_sync(Harness *harness, gconstpointer node) {
  return !qfs_node_set_has(qfs_coordinator_in_sync(harness->coordinator), GPOINTER_TO_UINT(node));
}

void harness_make_unavailable(Harness *harness, guint node) {
  harness->unavailable |= QFS_NODE_BIT(node);
  harness_crash(harness, node);
  harness_run_until(harness, harness_is_out_of_sync, GUINT_TO_POINTER(node));
}

void harness_wait_idle(Harness *harness, QfsNodeSet in_sync) {
  harness_run_until(harness, is_idle_with, &in_sync);
}

void harness_drop_requests(Harness *harness, guint node, guint types) {
  harness->node[node].to_lost = types;
}

void harness_drop_replies(Harness *harness, guint node, guint types) {
  harness->node[node].from_lost = types;
}

void harness_slow_down(Harness *harness, guint node, guint types, gint64 late_us) {
  harness->node[node].late = types;
  harness->node[node].late_us = late_us;
}

void harness_stall(Harness *harness, guint node, gint64 time_us) {
  harness->node[node].still_us = harness->now_us + time_us;
}

void harness_save_requests(Harness *harness, guint node, QfsMessageType type) {
  harness->kept_node = node;
  harness->kept_type = type;
}

void harness_deliver_saved(Harness *harness) {
  harness->kept_node = 0;
  for (guint i = 0; i < harness->kept->len; i++) {
    QfsMessage *message = harness->kept->pdata[i];
    after(harness, LATENCY_US, EVENT_REQUEST, qfs_message_copy(message, message->node),
          message->node, harness->node[message->node].process);
  }
  g_ptr_array_set_size(harness->kept, 0);
}

/* ---- Starting and stopping the daemon ---- */

static gboolean has_started(Harness *harness, gconstpointer unused) {
  return qfs_coordinator_is_serving(harness->coordinator) ||
         qfs_coordinator_is_stuck(harness->coordinator);
}

void harness_begin(Harness *harness) {
  g_assert_null(harness->coordinator);
  harness->wake_us = G_MAXINT64;
  harness->coordinator = qfs_coordinator_new(&harness->env, &harness->config);
  qfs_coordinator_start(harness->coordinator);
}

gboolean harness_start(Harness *harness) {
  harness_begin(harness);
  harness_run_until(harness, has_started, NULL);
  harness->config.create = FALSE;
  return qfs_coordinator_is_serving(harness->coordinator);
}

/* Discards all pending events except the answers to requests, which are delivered because the
 * test outlives the daemon. */
static void drop_events(Harness *harness) {
  GQueue events = harness->events;
  g_queue_init(&harness->events);
  for (Event *event = g_queue_pop_head(&events); event != NULL; event = g_queue_pop_head(&events)) {
    if (event->kind == EVENT_COMPLETE)
      handle(harness, event);
    event_free(event);
  }
}

void harness_kill(Harness *harness) {
  g_clear_pointer(&harness->coordinator, qfs_coordinator_free);
  for (guint i = 1; i <= harness->nodes; i++)
    close_node(&harness->node[i]);
  drop_events(harness);
}

void harness_lose_power(Harness *harness, QfsNodeSet keep) {
  harness_kill(harness);
  for (guint i = 1; i <= harness->nodes; i++)
    if (!qfs_node_set_has(keep, i))
      mem_disk_lose_power(harness->node[i].disk, 0);
}

void harness_crash(Harness *harness, guint node) {
  end_node(harness, node, "its process ended");
}

QfsNodeSet harness_nodes(const guint *numbers) {
  QfsNodeSet set = 0;
  for (; *numbers != 0; numbers++)
    set |= QFS_NODE_BIT(*numbers);
  return set;
}

Harness *harness_new(guint nodes, guint replicas) {
  Harness *harness = g_new0(Harness, 1);
  harness->env = (QfsEnv){.lossy = TRUE,
                          .now_us = env_now_us,
                          .wall_ms = env_wall_ms,
                          .random = env_random,
                          .send = env_send,
                          .reply = env_reply,
                          .read = env_read,
                          .complete = env_complete,
                          .wake_at = env_wake_at,
                          .node_start = env_node_start,
                          .node_stop = env_node_stop,
                          .node_remove = env_node_remove,
                          .log = env_log};
  harness->nodes = nodes;
  harness->replicas = replicas;
  harness->random = 1;
  harness->kept = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_message_free);
  harness->config = (QfsCoordinatorConfig){.nodes = nodes,
                                           .replicas = replicas,
                                           .timeout_ms = 2000,
                                           .tombstone_grace_s = 86400,
                                           .tombstone_gc_period_s = 86400,
                                           .create = TRUE};
  g_strlcpy(harness->config.store, "00000000-0000-4000-8000-000000000000",
            sizeof harness->config.store);
  for (guint i = 1; i <= nodes; i++)
    harness->node[i].disk = mem_disk_new(i);
  g_assert_true(harness_start(harness));
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  return harness;
}

Harness *harness_copy(const Harness *harness, gboolean loses_power) {
  Harness *copy = g_new0(Harness, 1);
  copy->env = harness->env;
  copy->nodes = harness->nodes;
  copy->replicas = harness->replicas;
  copy->now_us = harness->now_us;
  copy->wall_offset_ms = harness->wall_offset_ms;
  copy->random = harness->random;
  copy->config = harness->config;
  copy->kept = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_message_free);
  for (guint i = 1; i <= harness->nodes; i++)
    copy->node[i].disk = mem_disk_copy(harness->node[i].disk, loses_power);
  return copy;
}

void harness_free(Harness *harness) {
  harness_kill(harness);
  for (guint i = 1; i <= harness->nodes; i++)
    mem_disk_free(harness->node[i].disk);
  g_ptr_array_unref(harness->kept);
  g_free(harness);
}

/* ---- requests ---- */

static void on_answered(QfsRequest *request, gpointer data) {
  request->mark = 1;
}

gboolean harness_is_answered(const QfsRequest *request) {
  return request->mark != 0;
}

void harness_submit(Harness *harness, QfsRequest *request) {
  request->done = on_answered;
  request->now_ns = env_wall_ms(&harness->env) * 1000000;
  qfs_coordinator_submit(harness->coordinator, request);
}

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

static void finish(Harness *harness, QfsRequest *request) {
  if (request->done == NULL)
    harness_submit(harness, request);
  harness_run_until(harness, is_answered, request);
}

QfsStatus harness_wait(Harness *harness, QfsRequest *request) {
  finish(harness, request);
  const QfsStatus status = request->status;
  qfs_request_free(request);
  return status;
}

void harness_write_only_to(Harness *harness, QfsNodeSet nodes, QfsRequest *request) {
  const guint types = HARNESS_TYPE(APPLY) | HARNESS_TYPE(INTENT) | HARNESS_TYPE(COMMIT);
  for (guint i = 1; i <= harness->nodes; i++)
    harness_drop_requests(harness, i, qfs_node_set_has(nodes, i) ? 0 : types);
  harness_submit(harness, request);
  harness_run(harness, 10000);
  g_assert_false(harness_is_answered(request));
  harness_kill(harness);
  qfs_request_free(request);
  for (guint i = 1; i <= harness->nodes; i++)
    harness_drop_requests(harness, i, 0);
}

QfsRequest *harness_put_request(const char *key, const char *value) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE;
  request->write.file.attr.mode = S_IFREG | 0644;
  request->write.data = g_bytes_new(value, strlen(value));
  return request;
}

QfsRequest *harness_append_request(const char *key, const char *value) {
  QfsRequest *request = harness_put_request(key, value);
  request->flags.write = QFS_WRITE_APPEND;
  return request;
}

QfsRequest *harness_two_keys(QfsRequestType type, const char *key, const char *key2) {
  QfsRequest *request = qfs_request_new(type, key, NULL, NULL);
  *(type == QFS_REQUEST_LINK ? &request->link.key2 : &request->rename.key2) = g_strdup(key2);
  return request;
}

QfsRequest *harness_put_step(const char *key, const char *value) {
  QfsRequest *step = harness_put_request(key, value);
  step->flags.write |= QFS_WRITE_PUT;
  return step;
}

QfsRequest *harness_delete_step(const char *key) {
  QfsRequest *step = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  step->flags.remove = QFS_REMOVE_NON_DIRECTORY;
  return step;
}

QfsRequest *harness_check_step(const char *key, guint64 timestamp) {
  QfsRequest *step = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  step->get.if_timestamp = timestamp;
  return step;
}

static gint by_key(gconstpointer a, gconstpointer b) {
  return strcmp((*(QfsRequest *const *)a)->key, (*(QfsRequest *const *)b)->key);
}

QfsRequest *harness_batch_of(GPtrArray *steps) {
  g_ptr_array_sort(steps, by_key);
  return qfs_batch_request_new(steps, NULL, NULL);
}

QfsRequest *harness_batch_of_list(QfsRequest *const *list) {
  GPtrArray *steps = g_ptr_array_new();
  while (*list != NULL)
    g_ptr_array_add(steps, *list++);
  return harness_batch_of(steps);
}

QfsStatus harness_put(Harness *harness, const char *key, const char *value) {
  return harness_wait(harness, harness_put_request(key, value));
}

QfsStatus harness_rename(Harness *harness, const char *key, const char *key2) {
  return harness_wait(harness, harness_two_keys(QFS_REQUEST_RENAME, key, key2));
}

QfsStatus harness_link(Harness *harness, const char *key, const char *key2) {
  return harness_wait(harness, harness_two_keys(QFS_REQUEST_LINK, key, key2));
}

QfsStatus harness_remove(Harness *harness, const char *key) {
  return harness_wait(harness, qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL));
}

guint64 harness_number(const char *key) {
  return 1000000 + qfs_key_hash(key) % 1000000000;
}

char *harness_child_key(const char *dir, const char *name) {
  return qfs_key_in(harness_number(dir), name);
}

guint64 harness_number_at(Harness *harness, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  harness_submit(harness, request);
  while (!harness_is_answered(request))
    harness_run(harness, 1000);
  const guint64 number = request->status == QFS_OK ? request->record->number : 0;
  qfs_request_free(request);
  return number;
}

QfsRequest *harness_mkdir_request(const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_CREATE, key, NULL, NULL);
  request->create.file.number = harness_number(key);
  request->create.kind = QFS_KIND_DIRECTORY;
  request->create.file.attr.mode = S_IFDIR | 0755;
  return request;
}

QfsRequest *harness_rmdir_request(const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
  request->flags.remove = QFS_REMOVE_DIRECTORY | QFS_REMOVE_MUST_EXIST;
  return request;
}

QfsStatus harness_mkdir(Harness *harness, const char *key) {
  return harness_wait(harness, harness_mkdir_request(key));
}

QfsStatus harness_rmdir(Harness *harness, const char *key) {
  return harness_wait(harness, harness_rmdir_request(key));
}

QfsStatus harness_node_command(Harness *harness, guint node, QfsNodeAction action) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_NODE, NULL, NULL, NULL);
  request->node.index = node;
  request->node.action = action;
  return harness_wait(harness, request);
}

static void ignore_answer(QfsRequest *request, gpointer data) {
  qfs_request_free(request);
}

void harness_submit_command(Harness *harness, guint node, QfsNodeAction action) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_NODE, NULL, ignore_answer, NULL);
  request->node.index = node;
  request->node.action = action;
  qfs_coordinator_submit(harness->coordinator, request);
}

void harness_set_down(Harness *harness, QfsNodeSet down) {
  const QfsNodeSet before = harness->unavailable;
  harness->unavailable = down;
  if (harness->coordinator == NULL) {
    harness_begin(harness);
    return;
  }
  for (guint i = 1; i <= harness->nodes; i++)
    if (qfs_node_set_has(down & ~before, i))
      harness_crash(harness, i);
    else if (qfs_node_set_has(before & ~down, i))
      harness_submit_command(harness, i, QFS_NODE_UP);
}

void harness_replace(Harness *harness, QfsNodeSet nodes) {
  QFS_FOR_EACH_NODE (node, nodes)
    g_assert_cmpint(harness_node_command(harness, node, QFS_NODE_EVICT), ==, QFS_OK);
  harness->unavailable = 0;
  QFS_FOR_EACH_NODE (node, nodes)
    g_assert_cmpint(harness_node_command(harness, node, QFS_NODE_UP), ==, QFS_OK);
}

static QfsRecord *get_record(Harness *harness, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  finish(harness, request);
  QfsRecord *record = request->status == QFS_OK ? qfs_record_ref(request->record) : NULL;
  g_assert_true(request->status == QFS_OK || request->status == QFS_NOT_FOUND);
  qfs_request_free(request);
  return record;
}

char *harness_get(Harness *harness, const char *key) {
  g_autoptr(QfsRecord) record = get_record(harness, key);
  if (record == NULL)
    return NULL;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, NULL, NULL, NULL);
  request->read.version = qfs_record_ref(record);
  request->read.length = record->attr.size;
  finish(harness, request);
  g_assert_cmpint(request->status, ==, QFS_OK);
  char *value =
      g_strndup(g_bytes_get_data(request->read.data, NULL), g_bytes_get_size(request->read.data));
  qfs_request_free(request);
  return value;
}

QfsStatus harness_try_get(Harness *harness, const char *key, char **out_value) {
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  finish(harness, get);
  if (get->status != QFS_OK)
    return harness_wait(harness, get);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, key, NULL, NULL);
  read->read.version = qfs_record_ref(get->record);
  read->read.length = get->record->attr.size;
  qfs_request_free(get);
  finish(harness, read);
  if (read->status == QFS_OK && out_value != NULL)
    *out_value =
        g_strndup(g_bytes_get_data(read->read.data, NULL), g_bytes_get_size(read->read.data));
  return harness_wait(harness, read);
}

QfsStatus harness_read(Harness *harness, const char *key) {
  return harness_try_get(harness, key, NULL);
}

guint harness_links(Harness *harness, const char *key) {
  g_autoptr(QfsRecord) record = get_record(harness, key);
  return record != NULL ? MAX(record->attr.nlink, 1) : 0;
}

/* ---- Inspecting the store ---- */

char *harness_key_with_next(Harness *harness, const char *prefix, QfsNodeSet owners, guint gone,
                            guint next) {
  const QfsNodeSet all = qfs_node_set_all(harness->nodes),
                   others = gone != 0 ? all & ~QFS_NODE_BIT(gone) : all;
  for (guint i = 0; i < 100000; i++) {
    g_autofree char *key = g_strdup_printf("%s%u", prefix, i);
    const guint64 hash = qfs_key_hash(key);
    if (qfs_placement_replica_set(hash, all, harness->replicas) == owners &&
        (gone == 0 ||
         qfs_node_set_has(qfs_placement_replica_set(hash, others, harness->replicas), next)))
      return g_steal_pointer(&key);
  }
  g_assert_not_reached();
}

char *harness_key(Harness *harness, const char *prefix, QfsNodeSet owners) {
  return harness_key_with_next(harness, prefix, owners, 0, 0);
}

const QfsRecord *harness_row(Harness *harness, guint node, const char *key) {
  const MemRow *row = mem_disk_row(harness->node[node].disk, key);
  return row != NULL ? row->record : NULL;
}

guint64 harness_disk_changes(const Harness *harness) {
  guint64 changes = 0;
  for (guint i = 1; i <= harness->nodes; i++)
    changes += harness->node[i].disk->changes;
  return changes;
}

char *harness_disk_text(const Harness *harness, guint node) {
  const MemDisk *disk = harness->node[node].disk;
  g_autoptr(GString) rows = g_string_new(NULL);
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n)) {
    const MemRow *row = g_tree_node_value(n);
    g_string_append_printf(
        rows, "; %s=%u%s seq %" G_GINT64_MODIFIER "x birth %" G_GINT64_MODIFIER "x",
        row->record->key, (guint)row->record->attr.size,
        row->placeholder != NULL ? " (corrupt)" : "", row->record->seq, row->record->birth);
  }
  return g_strdup_printf(
      "disk %u: view %u with the set %x, durable %" G_GINT64_MODIFIER "x, %d intents, %d chunks%s",
      node, (guint)disk->meta.view.epoch, (guint)disk->meta.view.in_sync, disk->meta.durable_mark,
      g_tree_nnodes(disk->intents), g_tree_nnodes(disk->chunks), rows->str);
}

guint harness_intents(Harness *harness, guint node) {
  return (guint)g_tree_nnodes(harness->node[node].disk->intents);
}

QfsNodeMeta harness_meta(Harness *harness, guint node) {
  return harness->node[node].disk->meta;
}
