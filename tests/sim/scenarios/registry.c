/* registry.c - registers and runs the scripted scenarios, which cover situations that random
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

int harness_run_scenarios(char *program, const char *path, gboolean tap, gboolean list) {
  char quiet[] = "-q", points[] = "--tap", names[] = "-l";
  char *arguments[] = {program, list ? names : tap ? points : quiet, NULL};
  char **argv = arguments;
  int argc = 2;
  g_test_init(&argc, &argv, NULL);
  requested_path = path;
  add_transactions_scenarios();
  add_batches_scenarios();
  add_read_views_scenarios();
  add_recovery_scenarios();
  add_resize_scenarios();
  add_resize_histories_scenarios();
  add_directories_scenarios();
  add_corruption_scenarios();
  add_undecided_scenarios();
  add_lost_write_scenarios();
  add_salvage_scenarios();
  add_purge_scenarios();
  add_partial_start_scenarios();
  add_catchup_scenarios();
  add_chunks_scenarios();
  add_one_node_scenarios();
  add_slow_scenarios();
  add_idle_scenarios();
  add_disk_space_scenarios();
  add_history_scenarios();
  add_expiry_scenarios();
  add_trash_scenarios();
  add_orphans_scenarios();
  add_shared_disk_scenarios();
  add_listing_scenarios();
  add_storage_scenarios();
  add_hosts_scenarios();
  /* These simulations are slow, so they run only on request, as separate tests. */
  if (path != NULL || list) {
    add_busy_scenarios();
    add_etcd_scenarios();
  }
  if (n_registered == 0) {
    g_printerr("sim: no scenario matches '%s'; --scenarios --list shows all scenarios\n", path);
    return 2;
  }
  return g_test_run();
}
