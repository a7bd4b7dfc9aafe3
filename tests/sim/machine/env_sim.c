/* env_sim.c - implements QfsEnv, the environment of the coordinator and its nodes, in virtual
 * time.
 *
 * The arrival of a message is an event. Messages wait in a node's inbox until the node handles
 * some of them as a batch. A direct read is one event at the node and another at the
 * coordinator, and the completion of a request is an event too. Any other event can therefore
 * occur between any two of these steps.
 */
#include "tests/sim/faults/triggers.h"
#include "tests/sim/sim.h"

/* Factor by which an occasional slow message exceeds the usual latency. */
#define STRAGGLER 20

static Sim *sim_of(QfsEnv *env) {
  return (Sim *)env;
}

/* ---- Clocks and random numbers ---- */

static gint64 env_now_us(QfsEnv *env) {
  return sim_of(env)->now_us - sim_of(env)->monotonic_base_us;
}

static gint64 env_wall_ms(QfsEnv *env) {
  Sim *sim = sim_of(env);
  gint64 wall_ms = SIM_WALL_START_MS + sim->now_us / 1000 + sim->wall_offset_ms;
  sim->greatest_wall_ms = MAX(sim->greatest_wall_ms, wall_ms);
  return wall_ms;
}

static guint64 env_random(QfsEnv *env) {
  return sim_random_u64(&sim_of(env)->random);
}

static void on_tick(Sim *sim, gpointer data) {
  if (GPOINTER_TO_SIZE(data) != sim->wake_id)
    return; /* A request for an earlier tick has replaced this one. */
  sim->wake_us = G_MAXINT64;
  qfs_coordinator_tick(sim->coordinator);
}

static void env_wake_at(QfsEnv *env, gint64 at_us) {
  Sim *sim = sim_of(env);
  gint64 wanted_us = MAX(at_us + sim->monotonic_base_us, sim->now_us);
  if (wanted_us >= sim->wake_us)
    return;
  sim->wake_us = wanted_us;
  gint64 late_us = sim_random_range(&sim->random, 0, 200);
  sim_after_in_run(sim, wanted_us - sim->now_us + late_us, on_tick,
                   GSIZE_TO_POINTER(++sim->wake_id), NULL);
}

/* ---- links ---- */

/* Returns the arrival time of a message that is sent over `link` now. */
static gint64 arrival_us(Sim *sim, SimLink *link) {
  gint64 latency_us = sim_random_range(&sim->random, sim->latency_us / 4 + 1, sim->latency_us + 1);
  if (sim_random_below(&sim->random, 64) == 0)
    latency_us *= STRAGGLER;
  if (link->delay_us > 0)
    latency_us += sim_random_range(&sim->random, link->delay_us / 2, link->delay_us);
  gint64 at_us = sim->now_us + latency_us;
  if (!sim->reorder)
    at_us = MAX(at_us, link->last_us);
  link->last_us = MAX(link->last_us, at_us);
  return at_us;
}

/* Returns how many copies of a message arrive: 0 if it is lost, 1 normally, or 2 if it is
 * duplicated. */
static guint copies(Sim *sim, const SimLink *link) {
  if (link->cut ||
      (link->loss_percent > 0 && sim_random_percent(&sim->random, link->loss_percent))) {
    sim->result->lost++;
    /* A node behind a lossy link may answer only its heartbeats, and then looks like a node with
     * a slow disk. */
    if (!link->cut)
      sim->slow_until_us = MAX(sim->slow_until_us, sim->now_us);
    return 0;
  }
  gboolean twice =
      link->duplicate_percent > 0 && sim_random_percent(&sim->random, link->duplicate_percent);
  sim->result->duplicated += twice;
  return twice ? 2 : 1;
}

/* Returns the delay of the i-th copy of a message. A duplicate may arrive much later than the
 * original. */
static gint64 copy_delay_us(Sim *sim, SimLink *link, guint i) {
  if (i > 0 && sim_random_percent(&sim->random, sim->late_duplicate_percent))
    return sim_random_spread(&sim->random, 1 * SIM_MS, 4 * SIM_SECOND);
  return arrival_us(sim, link) - sim->now_us;
}

static void trace_loss(Sim *sim, const QfsMessage *message) {
  g_autofree char *text = sim->trace.on ? qfs_message_describe(message) : NULL;
  SIM_TRACE(sim, "lost %s node %u: %s", message->is_reply ? "from" : "to", message->node, text);
}

static void message_drop(gpointer message) {
  qfs_message_free(message);
}

/* A message in transit to a particular incarnation of a node. */
typedef struct {
  QfsMessage *message;
  guint64 process;
} Delivery;

static void delivery_drop(gpointer data) {
  Delivery *delivery = data;
  qfs_message_free(delivery->message);
  g_free(delivery);
}

/* Adds a message to its node's inbox, provided that the process to which it was sent is still
 * running. */
static void on_request_arrives(Sim *sim, gpointer data) {
  Delivery *delivery = data;
  SimNode *node = &sim->node[delivery->message->node];
  if (!node->started || node->process != delivery->process) {
    sim->result->lost++;
    delivery_drop(delivery);
    return;
  }
  /* A heartbeat is answered immediately, even if the node is busy or its disk hangs. */
  if (delivery->message->type == QFS_MESSAGE_HEARTBEAT) {
    sim->env.reply(&sim->env, qfs_message_new_reply(delivery->message));
    delivery_drop(delivery);
    return;
  }
  const QfsMessage *message = delivery->message;
  if (message->type == QFS_MESSAGE_PROMISE)
    node->promise_epoch = MAX(node->promise_epoch, message->promise.epoch);
  else if (message->type == QFS_MESSAGE_DISCARD && message->cookie == 0)
    sim->has_overtaken_discard |= sim->reorder && message->epoch < node->promise_epoch;
  g_ptr_array_add(node->inbox, delivery->message);
  g_free(delivery);
  sim_env_poke(sim, node);
}

static void deliver(Sim *sim, SimNode *node, const QfsMessage *message, gint64 delay_us) {
  Delivery *delivery = g_new(Delivery, 1);
  *delivery =
      (Delivery){.message = qfs_message_copy(message, message->node), .process = node->process};
  sim_after_in_run(sim, delay_us, on_request_arrives, delivery, delivery_drop);
}

static void env_send(QfsEnv *env, QfsMessage *message) {
  Sim *sim = sim_of(env);
  SimNode *node = &sim->node[message->node];
  guint n = copies(sim, &node->to);
  for (guint i = 0; i < n; i++)
    deliver(sim, node, message, copy_delay_us(sim, &node->to, i));
  if (n == 0)
    trace_loss(sim, message);
  gint64 late_us = sim_triggers_duplicate_delay_us(sim, message);
  if (late_us > 0)
    deliver(sim, node, message, late_us);
  qfs_message_free(message);
}

static void on_reply_arrives(Sim *sim, gpointer data) {
  sim->node[((const QfsMessage *)data)->node].replied_us = sim->now_us;
  qfs_coordinator_receive(sim->coordinator, data);
}

/* Sends a node's reply to the coordinator. The reply is dropped if the node has crashed during
 * the current batch. */
static void env_reply(QfsEnv *env, QfsMessage *message) {
  Sim *sim = sim_of(env);
  SimNode *node = &sim->node[message->node];
  guint n = sim->disk[message->node].crashed ? 0 : copies(sim, &node->from);
  for (guint i = 0; i < n; i++)
    sim_after_in_run(sim, copy_delay_us(sim, &node->from, i), on_reply_arrives,
                     qfs_message_copy(message, message->node), message_drop);
  if (n == 0)
    trace_loss(sim, message);
  qfs_message_free(message);
}

static void note_replacement(SimDisk *disk, const QfsRecord *removed, QfsRecord *replacement) {
  if (removed->is_placeholder && replacement->timestamp < removed->timestamp)
    g_ptr_array_add(disk->reinstated, qfs_record_ref(replacement));
}

/* ---- Handling batches on a node ---- */

static void on_node_works(Sim *sim, gpointer data) {
  SimNode *node = data;
  if (node->hangs_until_us > sim->now_us) {
    sim_after_in_run(sim, node->hangs_until_us - sim->now_us, on_node_works, node, NULL);
    return;
  }
  node->working = FALSE;
  if (node->node == NULL)
    return;
  if (node->inbox->len == 0) {
    if (qfs_node_idle(node->node) == 0)
      sim_env_poke(sim, node);
  } else {
    /* The node usually handles its whole inbox, but sometimes only the first few messages. */
    guint n = node->inbox->len;
    if (sim_random_percent(&sim->random, 20))
      n = 1 + sim_random_below(&sim->random, n);
    g_autoptr(GPtrArray) batch = g_ptr_array_new_with_free_func(message_drop);
    for (guint i = 0; i < n; i++)
      g_ptr_array_add(batch, g_ptr_array_index(node->inbox, i));
    g_ptr_array_set_free_func(node->inbox, NULL);
    g_ptr_array_remove_range(node->inbox, 0, n);
    g_ptr_array_set_free_func(node->inbox, message_drop);
    SIM_TRACE(sim, "node %u handles %u messages", node->number, n);
    guint types = 0;
    for (guint i = 0; i < n; i++) {
      const QfsMessage *message = g_ptr_array_index(batch, i);
      types |= 1u << message->type;
      if (message->type == QFS_MESSAGE_WIPE)
        sim->disk[node->number].wipe_incarnation = message->incarnation;
      if (message->type == QFS_MESSAGE_WIPE && message->wipe.quarantine_for != NULL &&
          node->node != NULL)
        sim_node_quarantine(sim, node, message);
      if (message->type == QFS_MESSAGE_REMOVE && message->records->len == 2)
        note_replacement(&sim->disk[node->number], message->records->pdata[0],
                         message->records->pdata[1]);
      if (message->type == QFS_MESSAGE_HELLO && message->hello.salvage && node->node != NULL)
        sim_node_salvage(sim, node, message);
    }
    if (node->node == NULL)
      return;
    sim->disk[node->number].collecting = (types >> QFS_MESSAGE_PURGE & 1) != 0;
    qfs_node_handle(node->node, batch);
    sim_triggers_handled(sim, node->number, types);
    sim_env_poke(sim, node);
  }
  if (sim->disk[node->number].crashed)
    sim_node_crash(sim, node->number, "injected: crash at a commit");
}

void sim_env_poke(Sim *sim, SimNode *node) {
  if (node->working || node->node == NULL)
    return;
  node->working = TRUE;
  gint64 us = node->inbox->len > 0 ? sim_random_range(&sim->random, 10, node->service_us) : 2000;
  if (node->inbox->len > 0 && node->busy_us > 0)
    us += sim_random_range(&sim->random, node->busy_us / 2, node->busy_us);
  sim_after_in_run(sim, us, on_node_works, node, NULL);
}

/* ---- direct reads ---- */

static void read_drop(gpointer read) {
  qfs_read_free(read);
}

static void on_read_answered(Sim *sim, gpointer data) {
  QfsRead *read = data;
  SIM_TRACE(sim, "read of %u answered: %s %s", read->node, read->key != NULL ? read->key : "chunks",
            qfs_status_name(read->status));
  for (guint i = 0; read->chunks != NULL && i < read->count; i++)
    SIM_TRACE(sim,
              "  chunk %" G_GUINT64_FORMAT " at most @%" G_GUINT64_FORMAT ": @%" G_GUINT64_FORMAT,
              read->index + i, qfs_spans_newest(read->spans),
              read->chunks[i] != NULL ? read->chunks[i]->version : 0);
  qfs_coordinator_read_done(sim->coordinator, read);
}

/* Sends a direct read to a node or back. A real direct read uses no link, but the simulator
 * applies the link's partitions, losses and delays to it. */
static void read_goes(Sim *sim, SimLink *link, SimEventFn arrives, QfsRead *read) {
  if (copies(sim, link) == 0) {
    SIM_TRACE(sim, "read of %u lost: %s", read->node, read->key != NULL ? read->key : "chunks");
    qfs_read_free(read);
    return;
  }
  gint64 us = sim_random_range(&sim->random, 1, sim->read_us);
  if (link->delay_us > 0)
    us += sim_random_range(&sim->random, link->delay_us / 2, link->delay_us);
  if (sim_random_below(&sim->random, 64) == 0) /* Occasionally the disk is slow to answer a read. */
    us += sim_random_spread(&sim->random, SIM_MS, 200 * SIM_MS);
  sim_after_in_run(sim, us, arrives, read, read_drop);
}

static void on_read_runs(Sim *sim, gpointer data) {
  QfsRead *read = data;
  SimNode *node = &sim->node[read->node];
  if (node->unread_until_us > sim->now_us) {
    sim_after_in_run(sim, node->unread_until_us - sim->now_us, on_read_runs, read, read_drop);
    return;
  }
  SIM_TRACE(sim, "read of %u runs: %s", read->node, read->key != NULL ? read->key : "chunks");
  g_autoptr(GError) error = NULL;
  if (node->node == NULL) {
    qfs_read_fail(read, QFS_NO_QUORUM, "closed");
  } else {
    if (node->reader == NULL)
      node->reader = sim_disk_open_reader(&sim->disk[read->node], &error);
    if (node->reader == NULL) {
      qfs_read_fail(read, QFS_IO, error->message);
      read->corrupt = g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
    } else if (!qfs_read_run(read, node->reader)) {
      g_clear_pointer(&node->reader, qfs_replica_close);
    }
    read->corrupt &=
        !qfs_file_watch_has_failed(qfs_node_watch(node->node)); /* As in reader_pool.c. */
  }
  read_goes(sim, &node->from, on_read_answered, read);
}

static void env_read(QfsEnv *env, QfsRead *read) {
  read_goes(sim_of(env), &sim_of(env)->node[read->node].to, on_read_runs, read);
}

/* ---- Completing requests ---- */

static void on_complete(Sim *sim, gpointer data) {
  QfsRequest *request = data;
  request->done(request, request->user_data);
}

/* Completes a request with QFS_UNKNOWN, because the daemon ended before the client received the
 * answer. */
static void complete_drop(gpointer data) {
  QfsRequest *request = data;
  request->status = QFS_UNKNOWN;
  request->done(request, request->user_data);
}

static void env_complete(QfsEnv *env, QfsRequest *request) {
  Sim *sim = sim_of(env);
  sim_after_in_run(sim, sim_random_range(&sim->random, 1, 30), on_complete, request, complete_drop);
}

/* ---- Starting and stopping nodes, and logging ---- */

static void env_node_start(QfsEnv *env, guint node, guint64 incarnation, QfsNodeSet evicted) {
  sim_node_start(sim_of(env), node, incarnation, evicted);
}

static void env_node_stop(QfsEnv *env, guint node) {
  sim_node_stop(sim_of(env), node);
}

static void env_node_remove(QfsEnv *env, guint node, guint64 incarnation) {
  sim_node_remove(sim_of(env), node, incarnation);
}

static void env_log(QfsEnv *env, GLogLevelFlags level, const char *line) {
  SIM_TRACE(sim_of(env), "%s%s", level == G_LOG_LEVEL_DEBUG ? "" : "log: ", line);
  if (level == G_LOG_LEVEL_CRITICAL)
    g_error("%s", line);
}

void sim_env_init(Sim *sim) {
  sim->env = (QfsEnv){
      .traces = sim->trace.on,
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
      .log = env_log,
      .lossy = TRUE,
  };
}
