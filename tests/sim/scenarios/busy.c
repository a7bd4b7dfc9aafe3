/* busy.c - tests that background jobs keep up in a store that never rests (busy_store.h).
 *
 * Every job must follow three rules:
 * - It waits only for work that began before it. It must therefore end within a time limit.
 * - An interruption keeps its valid progress. The same limits apply while a node pauses every minute.
 * - Its cost follows what has changed. The rows that existed at the start may be read only a given
 *   number of times, and each database may be checked only once.
 *
 * The checks use only requests, the status and the simulated disks. These variables of the
 * environment control a run:
 *
 *   BUSY_START, BUSY_SEEDS  the first seed and the number of seeds
 *   BUSY_LOG                if set, the store's log is printed
 *   BUSY_EXCEPT             the path of known_failures.txt, whose scenarios are then left out
 */
#include "busy_store.h"
#include "cluster/engine_status.h"

#define FILES 1800
#define SPARSE_FILES 12
#define MANY_SPARSE_FILES 120
#define EXPIRING_FILES 1000
#define DAMAGE_STRIDE 10 /* One in this many rows becomes corrupt, or gets an orphan. */
#define ORPHAN_ID G_GUINT64_CONSTANT(0x0123456789abcdef)
#define DAY_S 86400
/* The clients continue for this long after a job, to show whether it begins again. */
#define AFTERMATH_US (2 * BUSY_MINUTE)

/* ---- Looking at the disks ---- */

/* Counts the rows on all disks whose keys begin with `prefix` and the directory of busy_file_key. */
static guint count_rows(BusyStore *store, const char *prefix,
                        gboolean (*matches)(const MemRow *row), guint limit) {
  g_autofree char *dir = harness_child_key("files", ""), *start = g_strconcat(prefix, dir, NULL);
  guint n = 0;
  for (guint i = 1; i <= store->harness->nodes; i++)
    for (GTreeNode *at = mem_disk_rows_after(store->harness->node[i].disk, start);
         at != NULL && n < limit; at = g_tree_node_next(at)) {
      const MemRow *row = g_tree_node_value(at);
      if (!g_str_has_prefix(row->record->key, start))
        break;
      n += matches == NULL || matches(row);
    }
  return n;
}

static gboolean is_live(const MemRow *row) {
  return qfs_record_exists(row->record);
}

static gboolean is_corrupt(const MemRow *row) {
  return row->placeholder != NULL;
}

static gboolean has_chunk(BusyStore *store, gboolean (*matches)(const QfsChunk *chunk)) {
  for (guint i = 1; i <= store->harness->nodes; i++)
    for (GTreeNode *at = g_tree_node_first(store->harness->node[i].disk->chunks); at != NULL;
         at = g_tree_node_next(at))
      if (matches(g_tree_node_value(at)))
        return TRUE;
  return FALSE;
}

static gboolean is_orphan(const QfsChunk *chunk) {
  return chunk->object.unique == ORPHAN_ID;
}

static gboolean is_patch(const QfsChunk *chunk) {
  return chunk->is_patch;
}

static guint64 rows_read(BusyStore *store) {
  guint64 rows = 0;
  for (guint i = 1; i <= store->harness->nodes; i++)
    rows += store->harness->node[i].meter.scanned + store->harness->node[i].meter.fetched;
  return rows;
}

/* ---- The jobs: how each is caused, and how its end shows ---- */

/* Lets the writes become durable and enter a snapshot. */
static void await_snapshot(BusyStore *store) {
  harness_run(store->harness, 2 * QFS_SNAPSHOT_INTERVAL_S * HARNESS_SECOND);
}

static void fill(BusyStore *store) {
  busy_put_files(store, FILES, 0);
  busy_add_sparse_files(store, SPARSE_FILES);
  await_snapshot(store);
}

static void command(BusyStore *store, QfsRequestType type, guint flags) {
  QfsRequest *request = qfs_request_new(type, NULL, NULL, NULL);
  request->flags.scrub = flags;
  busy_slow_down(store);
  g_assert_cmpint(harness_wait(store->harness, request), ==, QFS_OK);
}

static guint steady_node(const BusyStore *store) {
  return store->pausing_node % BUSY_NODES + 1;
}

static void leave_tombstones(BusyStore *store) {
  busy_remove_files(store, 2 * FILES);
}

static void rename_beside_tombstones(BusyStore *store) {
  busy_remove_files(store, FILES / 10);
  store->has_fast_renames = TRUE;
}

static gboolean are_tombstones_gone(BusyStore *store) {
  return count_rows(store, "", NULL, 1) == 0;
}

static void collect_orphans(BusyStore *store) {
  busy_add_sparse_files(store, MANY_SPARSE_FILES);
  await_snapshot(store);
  for (guint i = 1; i <= BUSY_NODES; i++) {
    MemDisk *disk = store->harness->node[i].disk;
    g_autoptr(GArray) orphans = g_array_new(FALSE, FALSE, sizeof(QfsChunk));
    for (GTreeNode *at = g_tree_node_first(disk->chunks); at != NULL; at = g_tree_node_next(at)) {
      QfsChunk orphan = *(const QfsChunk *)g_tree_node_value(at);
      orphan.object.unique = ORPHAN_ID;
      if (orphan.index == 0 && sim_random_below(&store->random, DAMAGE_STRIDE) == 0)
        g_array_append_val(orphans, orphan);
    }
    mem_disk_begin(disk);
    for (guint k = 0; k < orphans->len; k++)
      mem_disk_set_chunk(disk, &g_array_index(orphans, QfsChunk, k));
    mem_disk_commit(disk, TRUE);
  }
  command(store, QFS_REQUEST_GC, 0);
}

static gboolean is_collected(BusyStore *store) {
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  return !status->tombstone_gc_running && !has_chunk(store, is_orphan);
}

static void leave_history(BusyStore *store) {
  busy_put_files(store, FILES, 0);
  await_snapshot(store);
  busy_put_files(store, FILES, 0);
  await_snapshot(store);
}

static gboolean is_history_gone(BusyStore *store) {
  return count_rows(store, QFS_HISTORY_PREFIX, is_live, 1) == 0;
}

static void set_deadlines(BusyStore *store) {
  busy_put_files(store, EXPIRING_FILES, 60);
}

static gboolean have_files_expired(BusyStore *store) {
  return count_rows(store, "", is_live, 1) == 0;
}

static void leave_patches(BusyStore *store) {
  busy_add_sparse_files(store, SPARSE_FILES);
  busy_patch_sparse_files(store);
}

static gboolean are_patches_gone(BusyStore *store) {
  return !has_chunk(store, is_patch);
}

static void scrub(BusyStore *store) {
  fill(store);
  command(store, QFS_REQUEST_SCRUB, QFS_SCRUB_VERIFY);
}

static gboolean is_scrubbed(BusyStore *store) {
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  return status->scrubbed_ms != 0;
}

static void repair(BusyStore *store) {
  fill(store);
  MemDisk *disk = store->harness->node[steady_node(store)].disk;
  for (guint i = 0; i < FILES; i += DAMAGE_STRIDE) {
    g_autofree char *key = busy_file_key(i);
    if (mem_disk_row(disk, key) != NULL)
      mem_disk_corrupt_row(disk, key);
  }
  command(store, QFS_REQUEST_SCRUB, 0);
}

static gboolean is_repaired(BusyStore *store) {
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  return !status->scrub_wanted && count_rows(store, "", is_corrupt, 1) == 0;
}

static void miss_writes(BusyStore *store, guint node) {
  g_assert_cmpint(harness_node_command(store->harness, node, QFS_NODE_DOWN), ==, QFS_OK);
  fill(store);
  harness_submit_command(store->harness, node, QFS_NODE_UP);
}

static void catch_up_pausing_node(BusyStore *store) {
  miss_writes(store, store->pausing_node);
}

static void catch_up_steady_node(BusyStore *store) {
  miss_writes(store, steady_node(store));
}

static void replace_disk(BusyStore *store, guint node) {
  fill(store);
  harness_make_unavailable(store->harness, node);
  mem_disk_erase(store->harness->node[node].disk);
  harness_set_down(store->harness, 0);
}

static void rebuild_pausing_node(BusyStore *store) {
  replace_disk(store, store->pausing_node);
}

static void rebuild_steady_node(BusyStore *store) {
  replace_disk(store, steady_node(store));
}

static gboolean are_all_in_sync(BusyStore *store) {
  return qfs_coordinator_in_sync(store->harness->coordinator) == qfs_node_set_all(BUSY_NODES);
}

static void evict(BusyStore *store) {
  fill(store);
  harness_make_unavailable(store->harness, steady_node(store));
  harness_submit_command(store->harness, steady_node(store), QFS_NODE_EVICT);
}

static gboolean is_taken_over(BusyStore *store) {
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  return !qfs_node_set_has(status->placed, steady_node(store));
}

static void grow(BusyStore *store) {
  fill(store);
  qfs_coordinator_resize(store->harness->coordinator, BUSY_NODES + 1, BUSY_REPLICAS);
}

static void shrink(BusyStore *store) {
  fill(store);
  qfs_coordinator_resize(store->harness->coordinator, BUSY_NODES - 1, BUSY_REPLICAS);
}

static gboolean is_resized(BusyStore *store) {
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  return !status->resizing;
}

static void lose_node_during_resize(BusyStore *store) {
  fill(store);
  busy_slow_down(store);
  qfs_coordinator_resize(store->harness->coordinator, BUSY_NODES, BUSY_REPLICAS + 1);
  harness_run(store->harness, 10 * HARNESS_SECOND);
  g_assert_cmpint(harness_node_command(store->harness, steady_node(store), QFS_NODE_DOWN), ==,
                  QFS_OK);
}

static gboolean has_more_replicas(BusyStore *store) {
  return harness_meta(store->harness, store->pausing_node).view.replicas > BUSY_REPLICAS;
}

static gboolean has_fewer_replicas(Harness *harness, gconstpointer unused) {
  return harness_meta(harness, 1).view.replicas == BUSY_REPLICAS;
}

static void leave_strays(BusyStore *store) {
  qfs_coordinator_resize(store->harness->coordinator, BUSY_NODES, BUSY_REPLICAS + 1);
  await_snapshot(store);
  fill(store);
  qfs_coordinator_resize(store->harness->coordinator, BUSY_NODES, BUSY_REPLICAS);
  harness_run_until(store->harness, has_fewer_replicas, NULL);
}

static gboolean are_strays_gone(BusyStore *store) {
  /* The first test is much cheaper. */
  g_autoptr(QfsEngineStatus) status = busy_status(store);
  return status->count.strays_removed > 0 &&
         count_rows(store, "", NULL, G_MAXUINT) == FILES * BUSY_REPLICAS;
}

/* One disk hangs, long after all disks were briefly slow. */
static void hang_after_common_stall(BusyStore *store) {
  for (guint i = 1; i <= BUSY_NODES; i++)
    harness_stall(store->harness, i, 10 * HARNESS_SECOND);
  busy_run(store, BUSY_MINUTE, NULL);
  harness_stall(store->harness, store->pausing_node, BUSY_MINUTE / 2);
}

static gboolean is_node_dropped(BusyStore *store) {
  return !are_all_in_sync(store);
}

/* ---- Situations in which no job has a reason to read the old rows ---- */

static void put_beside_history(BusyStore *store) {
  leave_history(store);
  harness_run(store->harness, 2 * BUSY_MINUTE);
  store->idle_clients = ~(1u << BUSY_OVERWRITER);
}

static void stop_node_briefly(BusyStore *store) {
  fill(store);
  busy_slow_down(store);
  g_assert_cmpint(harness_node_command(store->harness, steady_node(store), QFS_NODE_DOWN), ==,
                  QFS_OK);
  busy_run(store, BUSY_MINUTE / 2, NULL);
  harness_submit_command(store->harness, steady_node(store), QFS_NODE_UP);
}

/* ---- The checks. Each returns a newly allocated description of a violation, or NULL. ---- */

typedef struct Scenario Scenario;
struct Scenario {
  const char *name;
  char *(*check)(BusyStore *store, const Scenario *scenario);
  void (*prepare)(BusyStore *store); /* Runs while the disks are fast. */
  BusyCondition has_ended;
  guint minutes;     /* The time limit of the job, or the duration of a scenario without an end. */
  double passes;     /* How often the old rows may be read, on average. */
  guint checks;      /* How often each database may be checked. */
  guint retention_s; /* 0 selects BUSY_RETENTION_S. */
};

static char *check_cost(BusyStore *store, const Scenario *scenario, guint old_rows) {
  guint64 scanned = 0;
  for (guint type = 0; type < QFS_MESSAGE_TYPES; type++)
    scanned += store->harness->old_scanned[type];
  /* Each return of a node is a new cause for a collection of chunks. */
  if (store->pauses == BUSY_LONG_PAUSES)
    scanned -= store->harness->old_scanned[QFS_MESSAGE_LIST_CHUNKS];
  const double passes = (double)scanned / old_rows;
  g_test_message("%.2f passes over %u rows", passes, old_rows);
  for (guint i = 1; i <= store->harness->nodes; i++)
    if (store->harness->node[i].meter.checks > scenario->checks)
      return g_strdup_printf("a database was checked too often: %u times on node %u",
                             store->harness->node[i].meter.checks, i);
  if (passes > scenario->passes)
    return g_strdup_printf("old rows were read too often: %.2f times, with a limit of %.2f", passes,
                           scenario->passes);
  return NULL;
}

static char *check_job(BusyStore *store, const Scenario *scenario) {
  const guint old_rows = busy_stored_rows(store);
  const gint64 began_us = store->harness->now_us;
  g_assert_false(scenario->has_ended(store));
  if (!busy_run(store, scenario->minutes * BUSY_MINUTE, scenario->has_ended))
    return g_strdup_printf("the job did not end within %u minutes", scenario->minutes);
  g_test_message("ended after %.1f minutes",
                 (double)(store->harness->now_us - began_us) / BUSY_MINUTE);
  busy_run(store, AFTERMATH_US, NULL);
  return check_cost(store, scenario, old_rows);
}

static char *check_no_job(BusyStore *store, const Scenario *scenario) {
  const guint old_rows = busy_stored_rows(store);
  busy_run(store, scenario->minutes * BUSY_MINUTE, NULL);
  return check_cost(store, scenario, old_rows);
}

/* Lists a directory of tombstones while the collection of other tombstones begins new epochs. */
static char *check_caches(BusyStore *store, const Scenario *scenario) {
  g_assert_cmpuint(busy_list_files(store), ==, 0);
  /* A heartbeat suffices, because the tombstones of its history have no grace period. */
  store->idle_clients = ~(1u << BUSY_OVERWRITER);
  const guint64 epoch = harness_meta(store->harness, 1).view.epoch;
  for (guint minute = 0; minute < scenario->minutes; minute++) {
    busy_run(store, BUSY_MINUTE, NULL);
    const guint64 before = rows_read(store);
    g_assert_cmpuint(busy_list_files(store), ==, 0);
    if (rows_read(store) - before >= FILES)
      return g_strdup("a listing read the tombstones again");
  }
  return harness_meta(store->harness, 1).view.epoch == epoch ? g_strdup("no routine epoch began")
                                                             : NULL;
}

typedef struct {
  double stored, read_per_operation;
} Load;

static Load measure_load(BusyStore *store, guint minutes) {
  const guint64 read = rows_read(store), operations = store->operations;
  const guint samples = minutes * 6;
  Load load = {0};
  for (guint i = 0; i < samples; i++) {
    busy_run(store, BUSY_MINUTE / 6, NULL);
    load.stored += (double)busy_stored_rows(store) / samples;
  }
  load.read_per_operation =
      (double)(rows_read(store) - read) / (double)MAX(store->operations - operations, 1);
  g_test_message("%.0f rows stored, %.1f read for each operation", load.stored,
                 load.read_per_operation);
  return load;
}

/* Compares the second and the last third of the run. Steady growth would give a ratio of 5 to 3. */
static char *check_growth(BusyStore *store, const Scenario *scenario) {
  const double ratio_max = 1.25;
  measure_load(store, scenario->minutes / 3);
  const Load early = measure_load(store, scenario->minutes / 3);
  const Load late = measure_load(store, scenario->minutes / 3);
  if (late.stored > early.stored * ratio_max)
    return g_strdup_printf("the stored rows keep growing: from %.0f to %.0f", early.stored,
                           late.stored);
  if (late.read_per_operation > early.read_per_operation * ratio_max)
    return g_strdup_printf("the rows read for each operation keep growing: from %.1f to %.1f",
                           early.read_per_operation, late.read_per_operation);
  return NULL;
}

/* The limits on passes allow for the jobs that follow. A rebuild or a resize, for example, copies the
 * rows, compares them, and searches them for strays. A node that returns during a repair causes
 * another comparison, and the small puts add up to enough changes for one sweep. */
static const Scenario scenarios[] = {
    {"tombstones", check_job, leave_tombstones, are_tombstones_gone, 20, .passes = 2},
    {"renames", check_job, rename_beside_tombstones, are_tombstones_gone, 8, .passes = 5},
    {"chunks", check_job, collect_orphans, is_collected, 20, .passes = 1.6},
    {"history", check_job, leave_history, is_history_gone, 20, .passes = 2},
    {"expiry", check_job, set_deadlines, have_files_expired, 10, .passes = 0.5},
    {"compaction", check_job, leave_patches, are_patches_gone, 20, .passes = 5},
    {"scrub", check_job, scrub, is_scrubbed, 25, .passes = 2, .checks = 1},
    {"repair", check_job, repair, is_repaired, 20, .passes = 4, .checks = 1},
    {"catch-up", check_job, catch_up_pausing_node, are_all_in_sync, 15, .passes = 4},
    {"catch-up-source", check_job, catch_up_steady_node, are_all_in_sync, 15, .passes = 4},
    {"rebuild", check_job, rebuild_pausing_node, are_all_in_sync, 15, .passes = 4.5},
    {"rebuild-source", check_job, rebuild_steady_node, are_all_in_sync, 15, .passes = 4.5},
    {"takeover", check_job, evict, is_taken_over, 25, .passes = 4.5},
    {"grow", check_job, grow, is_resized, 30, .passes = 5.5},
    {"shrink", check_job, shrink, is_resized, 30, .passes = 4.5},
    {"degraded-resize", check_job, lose_node_during_resize, has_more_replicas, 30, .passes = 5.5},
    {"strays", check_job, leave_strays, are_strays_gone, 15, .passes = 1.5},
    {"hung-disk", check_job, hang_after_common_stall, is_node_dropped, 1, .passes = 20},
    {"untouched-files", check_no_job, fill, NULL, 5, .passes = 0.25},
    {"outage", check_no_job, stop_node_briefly, NULL, 5, .passes = 0.5},
    {"small-puts", check_no_job, put_beside_history, NULL, 10, .passes = 0.6, .retention_s = DAY_S},
    {"caches", check_caches, leave_tombstones, NULL, 8, .retention_s = DAY_S},
    {"growth", check_growth, await_snapshot, .minutes = 60},
};

/* ---- Running the seeds ---- */

static guint32 setting(const char *name, guint32 otherwise) {
  return g_getenv(name) != NULL ? (guint32)g_ascii_strtoull(g_getenv(name), NULL, 10) : otherwise;
}

static void log_line(const Harness *harness, const char *line) {
  if (g_getenv("BUSY_LOG") != NULL)
    g_printerr("%8.2f %s\n", (double)harness->now_us / HARNESS_SECOND, line);
}

static void play(const Scenario *scenario, BusyPauses pauses, guint32 seed) {
  g_test_message("seed %u", seed);
  BusyStore *store =
      busy_new(seed, pauses, scenario->retention_s != 0 ? scenario->retention_s : BUSY_RETENTION_S);
  scenario->prepare(store);
  busy_slow_down(store);
  g_autofree char *violation = scenario->check(store, scenario);
  g_autofree char *state = busy_describe(store);
  busy_verify(store);
  if (store->violation != NULL || violation != NULL) {
    g_printerr("ERROR: BUSY_START=%u %s: %s (%s)\n", seed, g_test_get_path(),
               store->violation != NULL ? store->violation : violation, state);
    g_test_fail();
  }
  busy_free(store);
}

static void test_scenario(gconstpointer data) {
  const guint index = GPOINTER_TO_UINT(data);
  harness_log = log_line;
  for (guint32 i = 0; i < setting("BUSY_SEEDS", 1); i++)
    play(&scenarios[index / BUSY_PAUSE_KINDS], index % BUSY_PAUSE_KINDS,
         setting("BUSY_START", 1) + i);
  harness_log = NULL;
}

static gboolean applies(const Scenario *scenario, BusyPauses pauses) {
  /* An epoch in which a node leaves or returns is not routine, and may empty the caches. */
  if (scenario->check == check_caches)
    return pauses != BUSY_LONG_PAUSES;
  if (scenario->prepare == hang_after_common_stall || scenario->prepare == rename_beside_tombstones)
    return pauses == BUSY_NO_PAUSES;
  if (scenario->prepare == lose_node_during_resize)
    return pauses == BUSY_LONG_PAUSES;
  /* Without pauses, these would repeat the scenarios in which the joining node pauses. */
  return pauses != BUSY_NO_PAUSES || !g_str_has_suffix(scenario->name, "-source");
}

void add_busy_scenarios(void) {
  static const char *const pause_names[BUSY_PAUSE_KINDS] = {"no-pauses", "short-pauses",
                                                            "long-pauses"};
  g_autofree char *known_failures = NULL;
  if (g_getenv("BUSY_EXCEPT") != NULL)
    g_assert_true(g_file_get_contents(g_getenv("BUSY_EXCEPT"), &known_failures, NULL, NULL));
  for (guint i = 0; i < G_N_ELEMENTS(scenarios) * BUSY_PAUSE_KINDS; i++) {
    const Scenario *scenario = &scenarios[i / BUSY_PAUSE_KINDS];
    const BusyPauses pauses = i % BUSY_PAUSE_KINDS;
    g_autofree char *path = g_strdup_printf("/busy/%s/%s", scenario->name, pause_names[pauses]);
    if (applies(scenario, pauses) &&
        (known_failures == NULL || strstr(known_failures, path) == NULL))
      harness_add_with_data(path, GUINT_TO_POINTER(i), test_scenario);
  }
}
