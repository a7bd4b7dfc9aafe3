/* twins.c - creates a store whose files cannot be told apart by their times.
 *
 *   twins STORE PATH...
 *
 * The files share their timestamp, their size and all their times, like those that 1.0.0-rc4 wrote in one
 * transaction. Each has its own content. `quorumfs copy` takes them into a store of either engine.
 */
#include "cluster/engine.h"
#include "cluster/hybrid_clock.h"

#include <sys/stat.h>
#include <unistd.h>

#define TIMEOUT_MS 600000

static void done(QfsRequest *request, gpointer queue) {
  g_async_queue_push(queue, request);
}

/* Runs and frees the request. Returns the number of the file that it has created. */
static guint64 create(QfsEngine *engine, QfsRequest *request) {
  g_autoptr(GAsyncQueue) queue = g_async_queue_new();
  request->user_data = queue;
  qfs_engine_submit(engine, request);
  g_async_queue_pop(queue);
  g_assert_cmpstr(qfs_status_name(request->status), ==, qfs_status_name(QFS_OK));
  const guint64 number = request->record->number;
  qfs_request_free(request);
  return number;
}

static QfsAttr attr_of(mode_t mode, gint64 time_ns) {
  QfsAttr attr = {.mode = mode, .uid = getuid(), .gid = getgid()};
  attr.atime_ns = attr.mtime_ns = attr.ctime_ns = attr.btime_ns = time_ns;
  return attr;
}

/* Creates the missing parents of `path`, and returns its key. `numbers` maps their keys to their numbers. */
static char *make_parents(QfsEngine *engine, GHashTable *numbers, const char *path) {
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  char *key = qfs_key_in(QFS_ROOT_NUMBER, names[0]);
  for (guint i = 1; names[i] != NULL; i++) {
    g_autofree char *parent = key;
    if (!g_hash_table_contains(numbers, parent)) {
      QfsRequest *request = qfs_request_new(QFS_REQUEST_CREATE, parent, done, NULL);
      request->now_ns = g_get_real_time() * 1000;
      request->create.kind = QFS_KIND_DIRECTORY;
      request->create.file.attr = attr_of(S_IFDIR | 0755, request->now_ns);
      g_hash_table_insert(numbers, g_strdup(parent), GSIZE_TO_POINTER(create(engine, request)));
    }
    key = qfs_key_in(GPOINTER_TO_SIZE(g_hash_table_lookup(numbers, parent)), names[i]);
  }
  return key;
}

int main(int argc, char **argv) {
  g_assert_cmpint(argc, >, 2);
  g_autoptr(GError) error = NULL;
  QfsEngineConfig config = {.store = argv[1], .nodes = 1, .replicas = 1, .timeout_ms = TIMEOUT_MS};
  QfsEngine *engine = qfs_engine_open_embedded(&config, NULL, NULL, &error);
  g_assert_no_error(error);
  g_autoptr(GHashTable) numbers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
  const gint64 now_us = g_get_real_time();
  for (int i = 2; i < argc; i++) {
    g_autofree char *key = make_parents(engine, numbers, argv[i]),
                    *text = g_strdup_printf("[%08d]", i);
    QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, key, done, NULL);
    request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE | QFS_WRITE_TIMESTAMP;
    request->now_ns = now_us * 1000;
    request->write.timestamp = (guint64)(now_us / 1000) << QFS_CLOCK_MS_SHIFT;
    request->write.file.attr = attr_of(S_IFREG | 0644, request->now_ns);
    request->write.data = g_bytes_new(text, strlen(text));
    create(engine, request);
  }
  return qfs_engine_close(engine, TIMEOUT_MS) ? 0 : 1;
}
