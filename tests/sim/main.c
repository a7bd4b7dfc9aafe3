/* main.c - the simulator's command line and its reports.
 *
 * With -v, the program prints a line for each seed. For a failure, it prints the seed, the
 * violated invariant, an excerpt of the trace, and the command that replays the seed. The trace
 * comes from a second run of the same seed. With --tap, groups of seeds are reported as TAP test
 * points.
 */
#include "jobs.h"
#include "mutation.h"
#include "storage/record/hash.h"
#include "tests/sim/faults/faults.h"
#include "tests/sim/scenarios/harness.h"
#include "tests/sim/search/search.h"
#include "trace_summary.h"

#include <string.h>

const char *sim_mutation;

static struct {
  gint64 seeds, start, seed;
  gboolean unlimited, history, shared_disk, verbose, trace, until_failure, all_scenarios, list,
      coarse;
  char *storage;
  gint jobs, nodes, replicas, tail;
  gint timeout_s; /* CPU seconds after which a seed counts as hanging. */
  char *tap, *scenario, *replay, *only;
  gint depth, parts;
  gint64 histories;
} arguments = {.seeds = 100, .start = 1, .seed = -1, .jobs = 2, .tail = 40, .timeout_s = 60};

typedef struct {
  guint64 seeds, failed, sqlite, waiting;
  guint64 operations, acked_puts, gets, crashes, node_crashes, lost, faults, events, hedged,
      trusted, prolonged;
  guint64 linear_checked, linear_open;
  gint64 virtual_us;
  guint64 duplicated;
  guint64 fault_count[SIM_FAULT_KINDS_MAX];
} Totals;

static SimStorage storage_wanted(void) {
  if (g_strcmp0(arguments.storage, "sqlite") == 0)
    return SIM_STORAGE_SQLITE;
  return g_strcmp0(arguments.storage, "memory") == 0 ? SIM_STORAGE_MEMORY : SIM_STORAGE_AUTO;
}

static SimJobsConfig jobs_config(void) {
  return (SimJobsConfig){.options = {.unlimited = arguments.unlimited,
                                     .history = arguments.history,
                                     .shared_disk = arguments.shared_disk,
                                     .storage = storage_wanted(),
                                     .nodes = (guint)arguments.nodes,
                                     .replicas = (guint)arguments.replicas},
                         .timeout_s = arguments.timeout_s,
                         .until_failure = arguments.until_failure,
                         .jobs = (guint)CLAMP(arguments.jobs, 1, SIM_JOBS_MAX)};
}

static const char *replay_options(void) {
  static char text[128];
  g_snprintf(text, sizeof text, "%s%s%s%s%s", arguments.unlimited ? " --unlimited" : "",
             arguments.shared_disk ? " --shared-disk" : "", arguments.history ? " --history" : "",
             arguments.storage != NULL ? " --storage " : "",
             arguments.storage != NULL ? arguments.storage : "");
  if (arguments.nodes != 0)
    g_snprintf(text + strlen(text), sizeof text - strlen(text), " --nodes %d --replicas %d",
               arguments.nodes, arguments.replicas);
  return text;
}

/* Reports a failed seed. The seed is run again with tracing on, which reproduces the same
 * events. */
static void report_failure(guint64 seed, const char *why, const char *log) {
  printf("# seed %" G_GUINT64_FORMAT " FAILED: %s\n", seed, why);
  if (log != NULL)
    fputs(log, stdout);
  FILE *trace = arguments.tail > 0 ? tmpfile() : NULL;
  if (trace != NULL) {
    SimJobsConfig config = jobs_config();
    setvbuf(trace, NULL, _IOLBF, 0);
    g_autofree char *again = sim_jobs_trace(&config, seed, trace, NULL);
    if (g_strcmp0(again, why) != 0)
      printf("# the replay had a different result: %s\n", again != NULL ? again : "passed");
    sim_trace_summary_print(trace, why, (guint)arguments.tail, stdout);
    fclose(trace);
  }
  printf("# replay: tests/sim/run.sh --seed %" G_GUINT64_FORMAT " --trace%s\n", seed,
         replay_options());
}

/* ---- many seeds ---- */

static void add_totals(Totals *totals, const SimResult *result) {
  totals->operations += result->operations;
  totals->acked_puts += result->acked_puts;
  totals->gets += result->gets;
  totals->crashes += result->crashes;
  totals->node_crashes += result->node_crashes;
  totals->lost += result->lost;
  totals->faults += result->faults;
  totals->events += result->events;
  totals->hedged += result->hedged;
  totals->trusted += result->trusted;
  totals->prolonged += result->prolonged;
  totals->virtual_us += result->virtual_us;
  totals->linear_checked += result->linear_checked;
  totals->linear_open += result->linear_open;
  totals->duplicated += result->duplicated;
  totals->sqlite += result->sqlite;
  totals->waiting += result->waiting;
  for (guint i = 0; i < SIM_FAULT_KINDS_MAX; i++)
    totals->fault_count[i] += result->fault_count[i];
}

static void print_seed(guint64 seed, const SimResult *r) {
  printf("# seed %" G_GUINT64_FORMAT ": %u/%u%s, %" G_GUINT64_FORMAT
         " operations, %" G_GUINT64_FORMAT " acknowledged puts, %" G_GUINT64_FORMAT
         " gets, %" G_GUINT64_FORMAT " crashes, %" G_GUINT64_FORMAT
         " node crashes, %" G_GUINT64_FORMAT " lost messages, %" G_GUINT64_FORMAT
         " faults, %" G_GUINT64_FORMAT " events, %.1f s\n",
         seed, r->nodes, r->replicas, r->sqlite ? " sqlite" : "", r->operations, r->acked_puts,
         r->gets, r->crashes, r->node_crashes, r->lost, r->faults, r->events,
         (double)r->virtual_us / SIM_SECOND);
}

static void on_seed_done(guint64 seed, const SimResult *result, const char *why, const char *log,
                         gpointer data) {
  Totals *totals = data;
  totals->seeds++;
  add_totals(totals, result);
  if (arguments.verbose)
    print_seed(seed, result);
  if (why != NULL) {
    totals->failed++;
    report_failure(seed, why, log);
  }
}

static void run_seeds(guint64 first, guint64 n, Totals *totals) {
  SimJobsConfig config = jobs_config();
  sim_jobs_run(&config, first, n, on_seed_done, totals);
}

static void print_fault_counts(const Totals *t) {
  printf("# %" G_GUINT64_FORMAT " seeds on SQLite; messages: %" G_GUINT64_FORMAT
         " lost, %" G_GUINT64_FORMAT " repeated; faults by kind:\n",
         t->sqlite, t->lost, t->duplicated);
  for (guint i = 0; sim_fault_name(i) != NULL; i++)
    printf("# %10" G_GUINT64_FORMAT " %s\n", t->fault_count[i], sim_fault_name(i));
}

static void print_totals(const Totals *t, gint64 real_us) {
  double n = (double)MAX(t->seeds, 1);
  printf("# per seed: %.0f operations, %.0f acknowledged puts, %.0f gets, %.1f crashes, %.1f node "
         "crashes, %.0f lost messages, %.1f hedged reads, %.1f valid cache hits, %.1f faults, %.0f "
         "events, %.1f s; %" G_GUINT64_FORMAT " linearizable histories, %" G_GUINT64_FORMAT
         " undecided, %" G_GUINT64_FORMAT " answers with an extended deadline\n",
         (double)t->operations / n, (double)t->acked_puts / n, (double)t->gets / n,
         (double)t->crashes / n, (double)t->node_crashes / n, (double)t->lost / n,
         (double)t->hedged / n, (double)t->trusted / n, (double)t->faults / n,
         (double)t->events / n, (double)t->virtual_us / n / SIM_SECOND, t->linear_checked,
         t->linear_open, t->prolonged);
  if (t->waiting > 0)
    printf("# %" G_GUINT64_FORMAT
           " seeds ended waiting for a lost disk, after more failures than the store tolerates\n",
           t->waiting);
  if (arguments.verbose)
    print_fault_counts(t);
  printf("%" G_GUINT64_FORMAT " seeds, %" G_GUINT64_FORMAT " failed, %.0f times real time\n",
         t->seeds, t->failed, (double)t->virtual_us / (double)MAX(real_us, 1));
}

/* ---- test points ---- */

/* Runs this program on one seed and returns its trace. The new process has different memory
 * addresses, but must produce the same trace. */
static char *replay(guint64 seed) {
  g_autofree char *number = g_strdup_printf("%" G_GUINT64_FORMAT, seed);
  char *command[] = {"/proc/self/exe", "--seed", number, "--trace", NULL};
  char *out = NULL;
  g_autoptr(GError) error = NULL;
  if (!g_spawn_sync(NULL, command, NULL, G_SPAWN_DEFAULT, NULL, NULL, &out, NULL, NULL, &error))
    g_error("cannot replay: %s", error->message);
  return out;
}

static gboolean same_trace_twice(guint64 seed) {
  g_autofree char *first = replay(seed), *second = replay(seed);
  return strlen(first) > 1000 && strcmp(first, second) == 0;
}

static int test_points(void) {
  gboolean same = g_strcmp0(arguments.tap, "same") == 0;
  guint points = same ? 10 : (guint)MAX(1, arguments.seeds / 250), bad = 0;
  printf("1..%u\n", points);
  for (guint i = 0; i < points; i++) {
    Totals totals = {0};
    const guint64 before = same ? 13 * i : (guint64)arguments.seeds * i / points;
    const guint64 n = same ? 1 : (guint64)arguments.seeds * (i + 1) / points - before;
    const guint64 first = (guint64)arguments.start + before;
    if (same)
      totals.failed = !same_trace_twice(first);
    else
      run_seeds(first, n, &totals);
    bad += totals.failed > 0;
    printf("%s %u - %s: seeds %" G_GUINT64_FORMAT " to %" G_GUINT64_FORMAT,
           totals.failed > 0 ? "not ok" : "ok", i + 1, arguments.tap, first, first + n - 1);
    printf(", %" G_GUINT64_FORMAT " failed, %.1f faults and %.1f crashes each\n", totals.failed,
           (double)totals.faults / (double)n,
           (double)(totals.crashes + totals.node_crashes) / (double)n);
    fflush(stdout);
  }
  return bad > 0;
}

static int trace_one(void) {
  SimJobsConfig config = jobs_config();
  SimResult result;
  g_autofree char *why =
      sim_jobs_trace(&config, (guint64)arguments.seed, arguments.trace ? stdout : NULL, &result);
  print_seed((guint64)arguments.seed, &result);
  printf("# %s\n", why != NULL ? why : "passed");
  return why != NULL;
}

int main(int argc, char **argv) {
  const GOptionEntry entries[] = {
      {"seeds", 0, 0, G_OPTION_ARG_INT64, &arguments.seeds, "Number of seeds to run (default: 100)",
       "N"},
      {"start", 0, 0, G_OPTION_ARG_INT64, &arguments.start, "First seed to run (default: 1)", "S"},
      {"seed", 0, 0, G_OPTION_ARG_INT64, &arguments.seed, "Run only this seed", "S"},
      {"trace", 0, 0, G_OPTION_ARG_NONE, &arguments.trace, "With --seed: print every event", NULL},
      {"history", 0, 0, G_OPTION_ARG_NONE, &arguments.history,
       "Enable snapshots and add a client that checks them", NULL},
      {"shared-disk", 0, 0, G_OPTION_ARG_NONE, &arguments.shared_disk,
       "Add faults of a disk that the nodes share", NULL},
      {"unlimited", 0, 0, G_OPTION_ARG_NONE, &arguments.unlimited,
       "Let more nodes fail at once than the store tolerates", NULL},
      {"storage", 0, 0, G_OPTION_ARG_STRING, &arguments.storage,
       "Storage: memory or sqlite (default: sqlite for every 20th seed)", "KIND"},
      {"nodes", 0, 0, G_OPTION_ARG_INT, &arguments.nodes, "Number of nodes (default: random)", "N"},
      {"replicas", 0, 0, G_OPTION_ARG_INT, &arguments.replicas,
       "Number of replicas (default: random)", "K"},
      {"jobs", 'j', 0, G_OPTION_ARG_INT, &arguments.jobs,
       "Number of seeds to run in parallel (default: 2)", "J"},
      {"until-failure", 0, 0, G_OPTION_ARG_NONE, &arguments.until_failure,
       "Stop after the first failing seed", NULL},
      {"timeout", 0, 0, G_OPTION_ARG_INT, &arguments.timeout_s,
       "CPU seconds after which a seed counts as hanging (default: 60)", "S"},
      {"tail", 0, 0, G_OPTION_ARG_INT, &arguments.tail,
       "Trace lines in each section of a failure report (default: 40)", "N"},
      {"verbose", 'v', 0, G_OPTION_ARG_NONE, &arguments.verbose,
       "Print a line for each seed, and the number of faults of each kind", NULL},
      {"scenarios", 0, 0, G_OPTION_ARG_NONE, &arguments.all_scenarios,
       "Run the scripted scenarios instead of random seeds", NULL},
      {"list", 0, 0, G_OPTION_ARG_NONE, &arguments.list,
       "With --scenarios: list the scenarios instead of running them", NULL},
      {"scenario", 0, 0, G_OPTION_ARG_STRING, &arguments.scenario,
       "Run only this scenario, or all scenarios below this path", "/PATH"},
      {"search", 0, 0, G_OPTION_ARG_INT, &arguments.depth,
       "Run all histories of this many steps, with --nodes and --replicas", "DEPTH"},
      {"histories", 0, 0, G_OPTION_ARG_INT64, &arguments.histories,
       "With --search: run only N random histories, drawn from the seeds from --start on", "N"},
      {"parts", 0, 0, G_OPTION_ARG_INT, &arguments.parts,
       "With --search: divide the last step into N parts, and run the one that --start selects",
       "N"},
      {"coarse", 0, 0, G_OPTION_ARG_NONE, &arguments.coarse,
       "With --search: continue from only one of several similar states", NULL},
      {"only", 0, 0, G_OPTION_ARG_STRING, &arguments.only,
       "With --search: take only these kinds of steps, such as put,down,corrupt", "KINDS"},
      {"replay", 0, 0, G_OPTION_ARG_STRING, &arguments.replay,
       "Run one history that --search has printed, and show the store's log", "STEPS"},
      {"break", 0, 0, G_OPTION_ARG_STRING, &sim_mutation,
       "Enable this mutation from tests/sim/mutations", "NAME"},
      {"tap", 0, 0, G_OPTION_ARG_STRING, &arguments.tap,
       "Print TAP under this name; the name \"same\" checks that runs are deterministic", "NAME"},
      {NULL},
  };
  qfs_hash_set_key(0, 0); /* The order of a table can affect a run, which must be repeatable. */
  g_autoptr(GOptionContext) context =
      g_option_context_new("- run the store under simulated faults");
  g_autoptr(GError) error = NULL;
  g_option_context_add_main_entries(context, entries, NULL);
  if (!g_option_context_parse(context, &argc, &argv, &error)) {
    fprintf(stderr, "sim: %s\n", error->message);
    return 2;
  }
  if (sim_mutation != NULL && !g_strv_contains(sim_mutation_names, sim_mutation)) {
    fprintf(stderr, "sim: this program has no mutation '%s'; %s\n", sim_mutation,
            sim_mutation_names[0] == NULL ? "use tests/sim/run.sh --break NAME"
                                          : "see tests/sim/mutations");
    return 2;
  }
  if (arguments.all_scenarios || arguments.scenario != NULL)
    return harness_run_scenarios(argv[0], arguments.scenario, arguments.tap != NULL,
                                 arguments.list);
  if (arguments.depth > 0 || arguments.replay != NULL)
    return search_run(&(SearchOptions){.nodes = (guint)arguments.nodes,
                                       .replicas = (guint)arguments.replicas,
                                       .depth = (guint)arguments.depth,
                                       .histories = (guint64)arguments.histories,
                                       .first_seed = (guint64)arguments.start,
                                       .parts = (guint)arguments.parts,
                                       .only = arguments.only,
                                       .is_coarse = arguments.coarse,
                                       .replay = arguments.replay,
                                       .until_failure = arguments.until_failure});
  if (arguments.seed >= 0)
    return trace_one();
  if (arguments.tap != NULL)
    return test_points();
  Totals totals = {0};
  gint64 begin_us = g_get_monotonic_time();
  run_seeds((guint64)arguments.start, (guint64)MAX(arguments.seeds, 0), &totals);
  print_totals(&totals, g_get_monotonic_time() - begin_us);
  return totals.failed > 0;
}
