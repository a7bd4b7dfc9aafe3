/* directed.c - registers and runs the scripted scenarios, which cover situations that random
 * faults produce too rarely (see harness.h).
 *
 * Each scenario is a separate test point. The first failure ends the process.
 */
#include "harness.h"

static const char *requested_path; /* The argument of --scenario, or NULL to run all scenarios. */
static guint n_registered;

/* Returns TRUE if `path` is the requested path or lies below it. */
static gboolean is_requested(const char *path) {
  if (requested_path == NULL)
    return TRUE;
  g_autofree char *prefix = g_strconcat(requested_path, "/", NULL);
  return g_str_equal(path, requested_path) || g_str_has_prefix(path, prefix);
}

void harness_add(const char *path, GTestFunc scenario) {
  if (!is_requested(path))
    return;
  g_test_add_func(path, scenario);
  n_registered++;
}

void harness_add_with_data(const char *path, gconstpointer data, GTestDataFunc scenario) {
  if (!is_requested(path))
    return;
  g_test_add_data_func(path, data, scenario);
  n_registered++;
}

void harness_add_known_failure(const char *path, GTestFunc scenario) {
  if (g_strcmp0(path, requested_path) == 0)
    harness_add(path, scenario);
}

int harness_run_directed(char *program, const char *path, gboolean tap, gboolean list) {
  char quiet[] = "-q", points[] = "--tap", names[] = "-l";
  char *arguments[] = {program, list ? names : tap ? points : quiet, NULL};
  char **argv = arguments;
  int argc = 2;
  g_test_init(&argc, &argv, NULL);
  requested_path = path;
  directed_transactions_add();
  directed_recovery_add();
  directed_resize_add();
  directed_resize_histories_add();
  directed_directories_add();
  directed_corruption_add();
  directed_undecided_add();
  directed_lost_write_add();
  directed_salvage_add();
  directed_purge_add();
  directed_partial_start_add();
  directed_catchup_add();
  directed_chunks_add();
  directed_one_node_add();
  directed_slow_add();
  directed_idle_add();
  directed_disk_space_add();
  directed_history_add();
  directed_expiry_add();
  directed_trash_add();
  directed_orphans_add();
  directed_listing_add();
  directed_storage_add();
  directed_hosts_add();
  /* These simulations are slow, so they run only on request, as separate tests. */
  if (path != NULL || list) {
    directed_busy_add();
    directed_etcd_add();
  }
  if (n_registered == 0) {
    g_printerr("sim: no scenario matches '%s'; --directed --list shows all scenarios\n", path);
    return 2;
  }
  return g_test_run();
}
