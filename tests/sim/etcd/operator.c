/* operator.c - runs simulated etcd clusters step by step. See operator.h. */
#include "operator.h"

#include <string.h>

#define WAIT_TIMEOUT_MS 60000

static int compare_names(gconstpointer a, gconstpointer b, gpointer data) {
  return strcmp(a, b);
}

static void host_free(gpointer data) {
  Host *host = data;
  etcd_host_free(host->product);
  g_free(host);
}

static void world_init(World *world, Server *server, GTree *bucket, gint64 now_us) {
  *world = (World){.random = {1}, .now_us = now_us, .is_operated = TRUE, .server = server};
  world->bucket = bucket;
  world->hosts = g_ptr_array_new_with_free_func(host_free);
  judge_init(world);
}

static void world_clear(World *world) {
  if (world->server == NULL)
    return;
  sim_queue_clear(&world->queue);
  g_ptr_array_unref(world->hosts);
  g_tree_unref(world->bucket);
  judge_clear(world);
  server_free(world->server);
}

static void be_quiet(const char *domain, GLogLevelFlags level, const char *text, gpointer data) {}

Site *site_new(void) {
  Site *site = g_new0(Site, 1);
  site->log_handler = g_log_set_handler(G_LOG_DOMAIN, G_LOG_LEVEL_MESSAGE, be_quiet, NULL);
  world_init(&site->live, server_new(),
             g_tree_new_full(compare_names, NULL, g_free, (GDestroyNotify)g_bytes_unref),
             10000 * MS);
  return site;
}

void site_free(Site *site) {
  while (site->live.n_machines > 0)
    site_unmount(site, site->live.machines[0]);
  while (site->copy.n_machines > 0)
    site_unmount(site, site->copy.machines[0]);
  site_run(site, WAIT_TIMEOUT_MS);
  world_clear(&site->live);
  world_clear(&site->copy);
  g_log_remove_handler(G_LOG_DOMAIN, site->log_handler);
  g_free(site);
}

static void run_until(World *world, gint64 until_us) {
  SimEvent event;
  while (world->server != NULL && sim_queue_next_us(&world->queue) <= until_us &&
         sim_queue_pop(&world->queue, &event)) {
    world->now_us = event.at_us;
    event.fn(NULL, event.data);
  }
  world->now_us = until_us;
}

void site_run(Site *site, guint span_ms) {
  for (guint i = 0; i < span_ms; i++) {
    run_until(&site->live, site->live.now_us + MS);
    run_until(&site->copy, site->live.now_us);
  }
}

void site_start_copy(Site *site, Server *snapshot) {
  world_init(&site->copy, snapshot, g_tree_ref(site->live.bucket), site->live.now_us);
}

void site_restore(Site *site, Server *snapshot) {
  World *world = &site->live;
  server_free(world->server);
  world->server = snapshot;
  world->judged = snapshot->revision;
  for (guint i = 0; i < world->n_machines; i++)
    network_end_watch(world->machines[i], ETCD_UNKNOWN);
}

/* ---- Hosts ---- */

static void tick(Sim *sim, gpointer data) {
  Host *host = data;
  if (host->is_dead || host_defers(host, tick, host))
    return;
  etcd_host_tick(host->product);
  world_at(host->world, ETCD_TICK_MS * MS, tick, host);
}

static void ignore_writes(const QfsForeignWrite *writes, guint n, gpointer data) {}

static void ignore_change(const QfsChange *change, gpointer data) {}

Host *site_begin_mount(World *world, MountFlags flags, gint64 skew_ms) {
  Host *host = g_new0(Host, 1);
  host->world = world;
  host->skew_ms = skew_ms;
  host->latency_us = MS;
  host->config.timeout_ms = 5000;
  host->may_only_read = (flags & MOUNT_READ_ONLY_USER) != 0;
  host->config.is_read_only = (flags & MOUNT_READ_ONLY) != 0 || host->may_only_read;
  host->config.etcd = (QfsEtcdConfig){.lease_s = flags & MOUNT_LONG_LEASE ? 3600 : 2,
                                      .read_leases = (flags & MOUNT_READ_PERMITS) != 0};
  if (!(flags & MOUNT_DEFAULT_SETTINGS)) {
    qfs_settings_set(&host->config.settings, QFS_SETTING_GC_DELAY, SITE_GARBAGE_DELAY_S);
    qfs_settings_set(&host->config.settings, QFS_SETTING_COMPACT, 0);
    qfs_settings_set(&host->config.settings, QFS_SETTING_HISTORY, 0);
  }
  if (flags & MOUNT_SMALL_QUOTA)
    qfs_settings_set(&host->config.settings, QFS_SETTING_ETCD_QUOTA, 1 << 20);
  network_create_store(host);
  network_connect(host, !(flags & MOUNT_NO_BUCKET));
  host->config.etcd.stale_reads_ms = flags & MOUNT_STALE_READS ? SITE_STALE_MS : 0;
  host->config.etcd.offers_settings = (flags & MOUNT_OFFERS_SETTINGS) != 0;
  if (flags & MOUNT_SMALL_CACHE)
    host->env.cache_bytes = 100000;
  host->product =
      etcd_host_new(&host->env, &host->config, SERVER_FORMAT, ignore_writes, ignore_change, host);
  if (host->may_only_read)
    etcd_host_note_read_only_user(host->product);
  g_ptr_array_add(world->hosts, host);
  g_assert_cmpuint(world->n_machines, <, MACHINES_MAX);
  world->machines[world->n_machines++] = host;
  world_at(world, 0, tick, host);
  return host;
}

Host *site_mount(Site *site, World *world, MountFlags flags) {
  Host *host = site_begin_mount(world, flags, 0);
  for (guint i = 0; !etcd_host_is_ready(host->product); i++, site_run(site, 1))
    g_assert_cmpuint(i, <, WAIT_TIMEOUT_MS);
  site_run(site, 100);
  return host;
}

void site_unmount(Site *site, Host *host) {
  World *world = host->world;
  etcd_host_close(host->product);
  host->is_dead = TRUE;
  for (guint i = 0; i < world->n_machines; i++)
    if (world->machines[i] == host)
      world->machines[i] = world->machines[--world->n_machines];
  site_run(site, 100);
}

/* ---- Requests ---- */

static void note_answer(QfsRequest *request, gpointer data) {
  *(gboolean *)data = TRUE;
}

QfsStatus site_submit(Site *site, Host *host, QfsRequest *request) {
  gboolean is_answered = FALSE;
  request->done = note_answer;
  request->user_data = &is_answered;
  etcd_host_submit(host->product, request);
  guint waited_ms = 0;
  while (!is_answered) {
    g_assert_cmpuint(waited_ms, <, WAIT_TIMEOUT_MS);
    site_run(site, 1);
    waited_ms++;
  }
  return request->status;
}

static QfsStatus submit_and_free(Site *site, Host *host, QfsRequest *request) {
  const QfsStatus status = site_submit(site, host, request);
  qfs_request_free(request);
  return status;
}

QfsStatus site_put(Site *site, Host *host, const char *key, gsize size) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, NULL, NULL);
  request->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE;
  request->write.data = g_bytes_new_take(g_strnfill(size, 'x'), size);
  return submit_and_free(site, host, request);
}

QfsStatus site_get(Site *site, Host *host, const char *key) {
  return submit_and_free(site, host, qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL));
}

QfsStatus site_remove(Site *site, Host *host, const char *key) {
  return submit_and_free(site, host, qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL));
}

char *site_objects(const Site *site, gboolean with_claims) {
  GString *names = g_string_new(NULL);
  for (GTreeNode *node = g_tree_node_first(site->live.bucket); node; node = g_tree_node_next(node))
    if (with_claims || !g_str_has_prefix(g_tree_node_key(node), ETCD_CLAIMS))
      g_string_append_printf(names, "%s\n", (const char *)g_tree_node_key(node));
  return g_string_free(names, FALSE);
}
