/* directed.c - registers and runs the scripted scenarios, which cover situations that random
 * faults produce too rarely (see harness.h).
 *
 * Each scenario is a separate test point. The first failure ends the process.
 */
#include "harness.h"

static const char *requested_path;

void harness_add_known_failure(const char *path, GTestFunc scenario) {
  if (g_strcmp0(path, requested_path) == 0)
    g_test_add_func(path, scenario);
}

int harness_run_directed(char *program, char *path, gboolean tap, gboolean list) {
  char quiet[] = "-q", points[] = "--tap", names[] = "-l", only[] = "-p";
  char *how = list ? names : tap ? points : quiet;
  char *arguments[] = {program, how, path != NULL ? only : NULL, path, NULL};
  char **argv = arguments;
  int argc = path != NULL ? 4 : 2;
  g_test_init(&argc, &argv, NULL);
  requested_path = path;
  directed_transactions_add();
  directed_recovery_add();
  directed_resize_add();
  directed_directories_add();
  directed_corruption_add();
  directed_purge_add();
  directed_partial_start_add();
  directed_catchup_add();
  directed_chunks_add();
  directed_one_node_add();
  directed_slow_add();
  directed_idle_add();
  directed_disk_space_add();
  directed_history_add();
  directed_orphans_add();
  directed_listing_add();
  directed_storage_add();
  directed_hosts_add();
  /* The etcd simulations are slow, so they run only on request, as a separate test. */
  if (path != NULL || list)
    directed_etcd_add();
  return g_test_run();
}
