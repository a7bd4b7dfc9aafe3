/* network.c - implements the etcd engine's env.h on a simulated network. A request that has
 * timed out may still reach the server. */
#include "world.h"

#include <string.h>

#define DEADLINE_US (1000 * MS)
#define LISTED_MAX 3

typedef struct {
  enum { TXN, GRANT, RENEW, REVOKE, COMPACT, BLOB_PUT, BLOB_GET, BLOB_DELETE, BLOB_LIST } kind;
  EtcdDone done;
  gpointer user_data;
  EtcdTxn *txn;
  gint64 number;
  char *name, *after;
  GBytes *data;
  gsize offset, length;
  Host *host;
  EtcdReply reply;
  gint64 back_us; /* Delay of the reply, or a negative number if the reply is lost. */
} Message;

static gboolean happens(Host *host, guint per_thousand) {
  return host->world->has_faults && sim_random_below(&host->world->random, 1000) < per_thousand;
}

static gboolean is_cut_off(const Host *host) {
  return host->is_dead || host->world->now_us < host->cut_until_us;
}

static gint64 draw_delay_us(Host *host) {
  SimRandom *random = &host->world->random;
  return happens(host, 40)
             ? sim_random_spread(random, 2 * MS, happens(host, 100) ? 3000 * MS : 200 * MS)
             : sim_random_range(random, host->latency_us, 2 * host->latency_us);
}

gboolean host_defers(Host *host, SimEventFn fn, gpointer data) {
  World *world = host->world;
  const gint64 left_us = host->asleep_until_us - world->now_us;
  if (left_us > 0)
    world_at(world, left_us + sim_random_below(&world->random, MS), fn, data);
  return left_us > 0;
}

/* ---- the watch ---- */

static void deliver(Sim *sim, gpointer data);

static void schedule_watch(Host *host, gint64 delay_us) {
  host->watch.is_scheduled = TRUE;
  world_at(host->world, delay_us, deliver, host);
}

void network_end_watch(Host *host, EtcdOutcome outcome) {
  const EtcdWatchFunc func = host->watch.func;
  host->watch.func = NULL;
  if (func != NULL)
    func(outcome, NULL, host->watch.user_data);
}

static void deliver(Sim *sim, gpointer data) {
  Host *host = data;
  const Server *server = host->world->server;
  if (host->is_dead || host_defers(host, deliver, host))
    return;
  host->watch.is_scheduled = FALSE;
  if (host->watch.func == NULL || host->watch.next > server->revision)
    return;
  if (is_cut_off(host)) {
    schedule_watch(host, host->cut_until_us - host->world->now_us);
  } else if (host->watch.next <= server->compacted) {
    network_end_watch(host, ETCD_COMPACTED);
  } else {
    g_autoptr(GArray) events = server_events(server, ETCD_WATCHED, host->watch.next++);
    if (host->watch.next <= server->revision)
      schedule_watch(host, 20);
    if (events->len > 0)
      host->watch.func(ETCD_OK, events, host->watch.user_data);
    judge_note_commits(host);
  }
}

static void watch(EtcdEnv *env, const char *key, const char *end, gint64 revision,
                  EtcdWatchFunc func, gpointer user_data) {
  Host *host = (Host *)env;
  host->watch.func = func;
  host->watch.user_data = user_data;
  host->watch.next = revision;
  if (!host->watch.is_scheduled)
    schedule_watch(host, draw_delay_us(host));
}

void network_spread(World *world) {
  if (world->judged == world->server->revision)
    return;
  if (world->is_operated)
    world->judged = world->server->revision;
  while (world->judged < world->server->revision)
    judge_revision(world, ++world->judged);
  for (guint i = 0; i < world->n_machines; i++)
    if (!world->machines[i]->watch.is_scheduled)
      schedule_watch(world->machines[i], draw_delay_us(world->machines[i]));
}

/* ---- the servers ---- */

void network_restart_etcd(World *world) {
  server_revive(world->server, world->now_us);
  for (guint i = 0; i < world->n_machines; i++)
    if (!world->machines[i]->is_dead)
      network_end_watch(world->machines[i], ETCD_UNKNOWN);
}

static EtcdReply get_blob(const Message *message) {
  World *world = message->host->world;
  GBytes *blob = g_tree_lookup(world->bucket, message->name);
  if (blob == NULL)
    return (EtcdReply){.outcome = ETCD_NOT_FOUND};
  GBytes *data = g_bytes_new_from_bytes(blob, message->offset, message->length);
  if (happens(message->host, 20)) {
    GByteArray *corrupt = g_bytes_unref_to_array(data);
    corrupt->data[sim_random_below(&world->random, corrupt->len)] ^= 1;
    data = g_byte_array_free_to_bytes(corrupt);
    world->corrupt_read_us = world->now_us;
  }
  return (EtcdReply){.data = data};
}

static EtcdReply list_blobs(GTree *bucket, const char *prefix, const char *after) {
  GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
  for (GTreeNode *node = g_tree_upper_bound(bucket, after != NULL ? after : prefix);
       node != NULL && g_str_has_prefix(g_tree_node_key(node), prefix) && names->len < LISTED_MAX;
       node = g_tree_node_next(node))
    g_ptr_array_add(names, g_strdup(g_tree_node_key(node)));
  return (EtcdReply){.names = names};
}

static EtcdReply serve_txn(World *world, const EtcdTxn *txn) {
  const EtcdReply reply = server_txn(world->server, txn);
  for (guint i = 0; reply.ranges != NULL && i < reply.ranges->len; i++) {
    const GArray *rows = reply.ranges->pdata[i];
    const char *first = rows->len > 0 ? g_array_index(rows, EtcdRow, 0).key : "";
    if (g_str_has_prefix(first, ETCD_TRASH) || g_str_has_prefix(first, ETCD_HOLDS))
      world->trash_rows_read += rows->len;
  }
  return reply;
}

static EtcdReply serve(World *world, const Message *message) {
  switch (message->kind) {
  case TXN:
    return serve_txn(world, message->txn);
  case GRANT:
    return server_grant(world->server, message->number, world->now_us);
  case RENEW:
    return server_renew(world->server, message->number, world->now_us);
  case REVOKE:
    return server_revoke(world->server, message->number);
  case BLOB_GET:
    return get_blob(message);
  case BLOB_LIST:
    return list_blobs(world->bucket, message->name, message->after);
  case COMPACT:
    if (world->server->denies_compaction)
      return (EtcdReply){.outcome = ETCD_REFUSED, .reason = "permission denied"};
    server_compact(world->server, message->number);
    break;
  case BLOB_PUT:
    g_tree_replace(world->bucket, g_strdup(message->name), g_bytes_ref(message->data));
    break;
  case BLOB_DELETE:
    g_tree_remove(world->bucket, message->name);
    break;
  }
  return (EtcdReply){0};
}

/* ---- messages ---- */

static void message_clear(gpointer data) {
  Message *message = data;
  etcd_txn_free(message->txn);
  g_free(message->name);
  g_free(message->after);
  g_bytes_unref(message->data);
  g_clear_pointer(&message->reply.ranges, g_ptr_array_unref);
  g_clear_pointer(&message->reply.names, g_ptr_array_unref);
  g_bytes_unref(message->reply.data);
}

static void end(Sim *sim, gpointer data) {
  static const EtcdReply unknown = {.outcome = ETCD_UNKNOWN, .reason = "no reply"};
  Message *message = data;
  if (host_defers(message->host, end, message))
    return;
  message->done(message->back_us < 0 ? &unknown : &message->reply, message->user_data);
  judge_note_commits(message->host);
  g_rc_box_release_full(message, message_clear);
}

static guint64 count_value_bytes(const EtcdReply *reply) {
  guint64 bytes = 0;
  for (guint i = 0; reply->ranges != NULL && i < reply->ranges->len; i++) {
    const GArray *rows = reply->ranges->pdata[i];
    for (guint j = 0; j < rows->len; j++) {
      GBytes *value = g_array_index(rows, EtcdRow, j).value;
      bytes += value != NULL ? g_bytes_get_size(value) : 0;
    }
  }
  return bytes;
}

static void arrive(Sim *sim, gpointer data) {
  Message *message = data;
  World *world = message->host->world;
  server_expire(world->server, world->now_us);
  message->reply = serve(world, message);
  message->host->largest_reply =
      MAX(message->host->largest_reply, count_value_bytes(&message->reply));
  network_spread(world);
  g_rc_box_release_full(message, message_clear);
}

static void send_message(EtcdEnv *env, Message values) {
  Host *host = values.host = (Host *)env;
  g_assert_true(!host->may_only_read || values.kind == BLOB_GET || values.kind == BLOB_LIST ||
                (values.kind == TXN && !etcd_txn_writes(values.txn)));
  Message *message = g_rc_box_dup(sizeof values, &values);
  const gint64 there_us = draw_delay_us(host) + (values.kind == BLOB_PUT ? host->upload_us : 0);
  gint64 end_us = there_us + (message->back_us = draw_delay_us(host));
  const gboolean is_lost =
      is_cut_off(host) || (values.kind == BLOB_LIST && host->loses_listings) || happens(host, 10);
  if (!is_lost)
    world_at(host->world, there_us, arrive, g_rc_box_acquire(message));
  if (is_lost && happens(host, 500)) {
    message->reply = (EtcdReply){.outcome = ETCD_REFUSED, .reason = "no connection"};
  } else if (is_lost || end_us > DEADLINE_US || happens(host, there_us > 10 * MS ? 300 : 10)) {
    message->back_us = -1;
    end_us = sim_random_spread(&host->world->random, 100, DEADLINE_US);
  }
  world_at(host->world, MIN(end_us, DEADLINE_US), end, message);
}

/* ---- env.h ---- */

static gint64 now_us(EtcdEnv *env) {
  return ((Host *)env)->world->now_us;
}

static gint64 wall_ns(EtcdEnv *env) {
  return (now_us(env) + ((Host *)env)->skew_ms * MS) * 1000;
}

static void send_txn(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer data) {
  send_message(env, (Message){TXN, done, data, .txn = txn});
}

static void grant(EtcdEnv *env, guint ttl_s, EtcdDone done, gpointer data) {
  send_message(env, (Message){GRANT, done, data, .number = ttl_s});
}

static void renew(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer data) {
  /* Suspending the host during a lease renewal is the worst case for leases. */
  if (happens((Host *)env, 10))
    ((Host *)env)->asleep_until_us = now_us(env) + 2500 * MS;
  send_message(env, (Message){RENEW, done, data, .number = lease});
}

static void revoke_lease(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer data) {
  send_message(env, (Message){REVOKE, done, data, .number = lease});
}

static void compact(EtcdEnv *env, gint64 revision, EtcdDone done, gpointer data) {
  send_message(env, (Message){COMPACT, done, data, .number = revision});
}

/* A measurement arrives at the next call, so that it is always somewhat out of date. */
static EtcdUsage usage(EtcdEnv *env, gint64 age_max_us) {
  Host *host = (Host *)env;
  const Server *server = host->world->server;
  host->usage = host->next_usage;
  if (server->quota_bytes != 0 && now_us(env) - host->usage.measured_us >= age_max_us)
    host->next_usage = (EtcdUsage){server_used_bytes(server), server->quota_bytes, now_us(env),
                                   server->is_full, server->denies_compaction};
  return host->usage;
}

static void blob_put(EtcdEnv *env, const char *name, GBytes *bytes, EtcdDone done, gpointer data) {
  if (!g_str_has_prefix(name, ETCD_CLAIMS))
    judge_blob(((Host *)env)->world, name);
  send_message(env,
               (Message){BLOB_PUT, done, data, .name = g_strdup(name), .data = g_bytes_ref(bytes)});
}

static void blob_get(EtcdEnv *env, const char *name, gsize offset, gsize length, EtcdDone done,
                     gpointer data) {
  send_message(env, (Message){BLOB_GET, done, data, .name = g_strdup(name), .offset = offset,
                              .length = length});
}

static void blob_delete(EtcdEnv *env, const char *name, EtcdDone done, gpointer data) {
  send_message(env, (Message){BLOB_DELETE, done, data, .name = g_strdup(name)});
}

static void blob_list(EtcdEnv *env, const char *prefix, const char *after, EtcdDone done,
                      gpointer data) {
  send_message(
      env, (Message){BLOB_LIST, done, data, .name = g_strdup(prefix), .after = g_strdup(after)});
}

void network_create_store(Host *host) {
  World *world = host->world;
  if (world->hosts->len > 0 || server_value(world->server, ETCD_HEAD, G_MAXINT64) != NULL)
    return;
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_settings_put(NULL, txn, &host->config.settings);
  g_ptr_array_unref(server_txn(world->server, txn).ranges);
  world->judged = world->server->revision;
}

void network_connect(Host *host, gboolean has_bucket) {
  host->env = (EtcdEnv){.now_us = now_us,
                        .wall_ns = wall_ns,
                        .txn = send_txn,
                        .watch = watch,
                        .grant = grant,
                        .renew = renew,
                        .revoke = revoke_lease,
                        .compact = compact,
                        .usage = usage};
  if (!has_bucket)
    return;
  host->env.blob_put = blob_put;
  host->env.blob_get = blob_get;
  host->env.blob_delete = blob_delete;
  host->env.blob_list = blob_list;
}
