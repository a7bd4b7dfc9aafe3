/* process_limits.c - raises and checks the daemon's resource limits. See process_limits.h. */
#include "fs/daemon/process_limits.h"

#include <malloc.h>
#include <pthread.h>
#include <string.h>
#include <sys/resource.h>

/* Resources required by the daemon and by each node. In measurements, an idle node used 14 open
 * files and 5 more for each reading thread, and a store with five nodes used 21 threads. */
#define FILES 64
#define FILES_OF_NODE 32
#define THREADS 16
#define THREADS_OF_NODE 3
/* Virtual address space that the daemon and each node require. Most of it is never touched. */
#define MEMORY_BYTES (G_GUINT64_CONSTANT(1) << 30)
#define MEMORY_BYTES_OF_NODE (100u << 20)
/* The largest request has 1 MiB, and a read of that size allocates about three times as much. */
#define HEAP_BLOCK_MAX_BYTES (2 << 20)
#define HEAP_SPARE_BYTES (4 << 20)

void qfs_process_limits_raise(void) {
  static const int resources[] = {RLIMIT_AS,     RLIMIT_CPU,   RLIMIT_DATA, RLIMIT_FSIZE,
                                  RLIMIT_NOFILE, RLIMIT_NPROC, RLIMIT_STACK};
  for (gsize i = 0; i < G_N_ELEMENTS(resources); i++) {
    struct rlimit limit;
    if (getrlimit(resources[i], &limit) != 0)
      continue;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(resources[i], &limit);
  }
#ifdef M_TRIM_THRESHOLD
  mallopt(M_MMAP_THRESHOLD, HEAP_BLOCK_MAX_BYTES);
  mallopt(M_TRIM_THRESHOLD, HEAP_SPARE_BYTES);
#endif
}

static gpointer wait_for_all(gpointer gate) {
  pthread_mutex_lock(gate);
  pthread_mutex_unlock(gate);
  return NULL;
}

/* Tests whether `wanted` threads can run at once by starting them. No single limit gives the
 * answer, because the user's other processes and container limits count too. Returns 0 or an
 * errno value. */
static int try_threads(guint wanted) {
  g_autofree pthread_t *threads = g_new(pthread_t, wanted);
  pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;
  guint n = 0;
  int code = 0;
  pthread_mutex_lock(&gate);
  while (n < wanted && (code = pthread_create(&threads[n], NULL, wait_for_all, &gate)) == 0)
    n++;
  pthread_mutex_unlock(&gate);
  while (n > 0)
    pthread_join(threads[--n], NULL);
  return code;
}

gboolean qfs_process_limits_check(guint nodes, GError **error) {
  const struct {
    int resource;
    guint64 needed, unit;
    const char *what, *option;
  } limits[] = {
      {RLIMIT_NOFILE, FILES + FILES_OF_NODE * nodes, 1, "open files", "-n"},
      {RLIMIT_AS, MEMORY_BYTES + MEMORY_BYTES_OF_NODE * (guint64)nodes, 1024, "KiB of memory",
       "-v"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(limits); i++) {
    struct rlimit limit;
    const rlim_t granted =
        getrlimit(limits[i].resource, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
    if (granted == RLIM_INFINITY || granted >= limits[i].needed)
      continue;
    g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_MFILE,
                "the limit of %" G_GUINT64_FORMAT " %s is too low: %u nodes need %" G_GUINT64_FORMAT
                "; raise the hard limit (ulimit -H %s)",
                (guint64)granted / limits[i].unit, limits[i].what, nodes,
                limits[i].needed / limits[i].unit, limits[i].option);
    return FALSE;
  }
  const guint threads = THREADS + THREADS_OF_NODE * nodes;
  const int code = try_threads(threads);
  if (code != 0)
    g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN,
                "%u nodes need %u threads, which cannot be started: %s; raise the process limit of "
                "the user (ulimit -H -u) or of the container",
                nodes, threads, g_strerror(code));
  return code == 0;
}
