/* load.c - fills an unmounted store with many small keys by calling the engine directly.
 *
 *   load STORE NODES REPLICAS KEYS [SIZE [PER_DIRECTORY]]
 *
 * The program creates the store if necessary. It writes the keys load/DDD/N with values of SIZE
 * bytes (default 40), and puts PER_DIRECTORY keys (default 1000) in each directory. It keeps
 * enough requests in flight to fill the nodes' transactions. The last line of the output reports
 * the elapsed time.
 */
#include "cluster/engine.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define UNDER_WAY_MAX 512

typedef struct {
  pthread_mutex_t lock;
  pthread_cond_t changed;
  guint under_way;   /* Number of requests in flight. Guarded by `lock`. */
  guint64 failed;    /* Number of requests that failed. Guarded by `lock`. */
  guint64 directory; /* Number of the directory created last. Guarded by `lock`. */
  QfsStatus first_failure;
} Load;

static void done(QfsRequest *request, gpointer user_data) {
  Load *load = user_data;
  pthread_mutex_lock(&load->lock);
  if (request->status != QFS_OK && load->failed++ == 0)
    load->first_failure = request->status;
  load->under_way--;
  pthread_cond_signal(&load->changed);
  pthread_mutex_unlock(&load->lock);
  qfs_request_free(request);
}

static void wait_until(Load *load, guint under_way) {
  pthread_mutex_lock(&load->lock);
  while (load->under_way > under_way)
    pthread_cond_wait(&load->changed, &load->lock);
  pthread_mutex_unlock(&load->lock);
}

static void directory_made(QfsRequest *request, gpointer user_data) {
  Load *load = user_data;
  pthread_mutex_lock(&load->lock);
  load->directory = request->record != NULL ? request->record->number : 0;
  pthread_mutex_unlock(&load->lock);
  done(request, load);
}

/* Creates the directory `name` in `parent` and returns its number. Exits on failure. */
static guint64 make_directory(QfsEngine *engine, Load *load, guint64 parent, const char *name) {
  g_autofree char *key = qfs_key_in(parent, name);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_CREATE, key, directory_made, load);
  request->create.kind = QFS_KIND_DIRECTORY;
  request->create.file.attr.mode = S_IFDIR | 0755;
  request->create.file.attr.uid = getuid();
  request->create.file.attr.gid = getgid();
  request->now_ns = g_get_real_time() * 1000;
  pthread_mutex_lock(&load->lock);
  load->under_way++;
  pthread_mutex_unlock(&load->lock);
  qfs_engine_submit(engine, request);
  wait_until(load, 0);
  if (load->directory == 0) {
    g_printerr("load: directory %s can't be made\n", name);
    exit(1);
  }
  return load->directory;
}

static void put(QfsEngine *engine, Load *load, const char *key, GBytes *value) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, done, load);
  request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE;
  request->write.file.attr.mode = S_IFREG | 0644;
  request->write.file.attr.uid = getuid();
  request->write.file.attr.gid = getgid();
  request->now_ns = g_get_real_time() * 1000;
  request->write.data = g_bytes_ref(value);
  pthread_mutex_lock(&load->lock);
  load->under_way++;
  pthread_mutex_unlock(&load->lock);
  qfs_engine_submit(engine, request);
}

int main(int argc, char **argv) {
  if (argc < 5) {
    g_printerr("usage: load STORE NODES REPLICAS KEYS [SIZE [PER_DIRECTORY]]\n");
    return 2;
  }
  g_autoptr(GError) error = NULL;
  QfsEngineConfig config = {.store = argv[1],
                            .nodes = (guint)atoi(argv[2]),
                            .replicas = (guint)atoi(argv[3]),
                            .timeout_ms = 600000};
  qfs_settings_set(&config.settings, QFS_SETTING_HISTORY, 0);
  qfs_settings_set(&config.settings, QFS_SETTING_SCRUB_INTERVAL, 0);
  const guint64 keys = g_ascii_strtoull(argv[4], NULL, 10);
  const gsize size = argc > 5 ? (gsize)atol(argv[5]) : 40;
  const guint64 per_directory = argc > 6 ? MAX(g_ascii_strtoull(argv[6], NULL, 10), 1) : 1000;
  g_autofree char *text = g_malloc(size);
  memset(text, 'v', size);
  g_autoptr(GBytes) value = g_bytes_new(text, size);

  QfsEngine *engine = qfs_engine_open_embedded(&config, NULL, NULL, &error);
  if (engine == NULL) {
    g_printerr("load: %s\n", error->message);
    return 1;
  }
  Load load = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
  const gint64 started_us = g_get_monotonic_time();
  const guint64 top = make_directory(engine, &load, QFS_ROOT_NUMBER, "load");
  guint64 directory = 0;
  for (guint64 i = 0; i < keys; i++) {
    if (i % per_directory == 0) {
      g_autofree char *name = g_strdup_printf("%03" G_GUINT64_FORMAT, i / per_directory);
      directory = make_directory(engine, &load, top, name);
    }
    g_autofree char *name = g_strdup_printf("%" G_GUINT64_FORMAT, i);
    g_autofree char *key = qfs_key_in(directory, name);
    put(engine, &load, key, value);
    wait_until(&load, UNDER_WAY_MAX);
  }
  wait_until(&load, 0);
  const double seconds = (double)(g_get_monotonic_time() - started_us) / 1e6;
  qfs_engine_close(engine, 600000);
  if (load.failed > 0) {
    g_printerr("load: %" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT
               " keys failed, the first with %s\n",
               load.failed, keys, qfs_status_name(load.first_failure));
    return 1;
  }
  g_print("%" G_GUINT64_FORMAT " keys in %.1f s, %.0f a second\n", keys, seconds,
          (double)keys / MAX(seconds, 1e-6));
  return 0;
}
