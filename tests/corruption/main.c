/* main.c - damages the files of a real store in many ways, and checks that no read notices.
 *
 * The test first builds one store for each layout (nodes and replicas). Each case then runs in its
 * own process, on a copy of such a store:
 *
 * 1. It damages one node or all nodes (damage.h), while the store is open, after it was closed, or
 *    after its process was killed.
 * 2. It reads everything and changes some files, in either order, or it does neither. No request may
 *    fail or give a wrong answer.
 * 3. It scrubs the store. A second scrub must find nothing, and everything must read correctly.
 * 4. It closes the store and compares the replicas (replicas.h).
 *
 * The seed and the case number determine all choices. The placement of rows in pages also depends on
 * the timing of threads, so --keep preserves the built stores for an exact repetition. The output
 * is TAP.
 */
#include "cluster/engine_status.h"
#include "tests/corruption/content.h"
#include "tests/corruption/damage.h"
#include "tests/corruption/replicas.h"
#include "tests/unit/remove_tree.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define REQUEST_TIMEOUT_MS 30000
#define CASE_TIMEOUT_S 300
#define JOBS_MAX 64
/* The stores are kept in memory if there is this much space, because syncs are free there. */
#define MEMORY_DIR "/dev/shm"
#define MEMORY_BYTES_MIN (1u << 30)
#define LOG_LINES_SHOWN 25

typedef struct {
  guint nodes, replicas;
} Layout;
static const Layout layouts[] = {{5, 3}, {3, 2}, {3, 3}};
#define LAYOUTS G_N_ELEMENTS(layouts)

typedef enum { WHILE_OPEN, WHILE_CLOSED, AFTER_KILL, STORE_STATES } StoreState;
static const char *const state_names[STORE_STATES] = {"open", "closed", "killed"};

typedef enum { READ_FIRST, WRITE_FIRST, SCRUB_FIRST, ORDERS } Order;
static const char *const order_names[ORDERS] = {"read", "write", "scrub"};

/* A case and its result. It is in memory that the case's process shares with the main process. */
typedef struct {
  guint number;
  pid_t pid; /* 0 if no case is running in this slot. */
  guint layout;
  gboolean on_all_nodes;
  StoreState state;
  Order order;
  gboolean is_damaged; /* The next two fields are set. */
  Fault fault;
  PartKind kind;
  char failure[400];
} Case;

static gint seed = 1, first_case = 0, n_cases = 100, n_jobs = 4;
static gboolean is_verbose, only_one_node, only_all_nodes;
static char *top; /* The directory of all stores. */
static Case *this_case;

void fail(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  g_vsnprintf(this_case->failure, sizeof this_case->failure, format, arguments);
  va_end(arguments);
  _exit(1);
}

/* ---- stores ---- */

static QfsEngine *open_store(const char *store, guint layout) {
  g_autoptr(GError) error = NULL;
  QfsEngineConfig config = {.store = (char *)store,
                            .nodes = layouts[layout].nodes,
                            .replicas = layouts[layout].replicas,
                            .timeout_ms = REQUEST_TIMEOUT_MS};
  qfs_settings_set(&config.settings, QFS_SETTING_HISTORY, 0);
  qfs_settings_set(&config.settings, QFS_SETTING_SCRUB_INTERVAL, 0);
  QfsEngine *engine = qfs_engine_open_embedded(&config, NULL, NULL, &error);
  if (engine == NULL)
    fail("the store does not open: %s", error->message);
  return engine;
}

static void copy_tree(const char *from, const char *to) {
  g_autoptr(GDir) dir = g_dir_open(from, 0, NULL);
  if (dir == NULL) {
    g_autoptr(GMappedFile) file = g_mapped_file_new(from, FALSE, NULL);
    const gsize len = g_mapped_file_get_length(file);
    g_assert_true(g_file_set_contents_full(to, len > 0 ? g_mapped_file_get_contents(file) : "",
                                           (gssize)len, G_FILE_SET_CONTENTS_NONE, 0600, NULL));
    return;
  }
  g_assert_no_errno(g_mkdir(to, 0700));
  for (const char *name; (name = g_dir_read_name(dir)) != NULL;) {
    g_autofree char *source = g_build_filename(from, name, NULL);
    g_autofree char *copy = g_build_filename(to, name, NULL);
    copy_tree(source, copy);
  }
}

/* Returns the path of the store as it was after a step of its history. The step CONTENT_STEPS stands
 * for the store whose process was killed. */
static char *built_store(guint layout, guint step) {
  return g_strdup_printf("%s/built-%u-%u", top, layout, step);
}

static gboolean is_in_sync(const QfsEngineStatus *status) {
  for (guint i = 0; i < status->nodes; i++)
    if (!status->node[i].in_sync || status->node[i].state != QFS_NODE_STATE_UP ||
        status->node[i].lag != 0)
      return FALSE;
  return status->quorum && !status->recovering;
}

static gboolean has_buffered_writes(QfsEngine *engine) {
  wait_until(engine, is_in_sync, "all nodes have all writes");
  QfsEngineStatus *status = qfs_engine_status(engine);
  const gboolean has_some = status->sync_running;
  qfs_engine_status_free(status);
  return has_some;
}

/* Leaves the store with changes in the WAL and in the redo log of its nodes. */
static void write_recent(QfsEngine *engine) {
  content_write_recent(engine);
  while (!has_buffered_writes(engine))
    content_repeat_last_write(engine);
}

/* Builds the stores of one layout. The process must end without closing the last one. */
static void build_stores(guint layout) {
  g_autofree char *store = built_store(layout, CONTENT_STEPS);
  for (guint step = 0; step < CONTENT_STEPS; step++) {
    g_autofree char *copy = built_store(layout, step);
    QfsEngine *engine = open_store(store, layout);
    content_write_step(engine, step);
    qfs_engine_close(engine, REQUEST_TIMEOUT_MS);
    copy_tree(store, copy);
  }
  write_recent(open_store(store, layout));
}

/* ---- one case ---- */

static void expect_content(QfsEngine *engine, gboolean with_snapshots, const char *when) {
  g_autofree char *difference = content_compare(engine, with_snapshots);
  if (difference != NULL)
    fail("%s, %s", when, difference);
}

static gboolean is_scrubbed(const QfsEngineStatus *status) {
  return !status->scrub_wanted && is_in_sync(status);
}

/* Scrubs the store. Returns a number that grows whenever the engine finds or repairs damage. */
static guint64 scrub(QfsEngine *engine) {
  request_simply(engine, QFS_REQUEST_SCRUB, QFS_SCRUB_VERIFY);
  wait_until(engine, is_scrubbed, "the scrub ends");
  QfsEngineStatus *status = qfs_engine_status(engine);
  const QfsEngineCounters count = status->count;
  if (status->lost_files + status->scrub_last_lost + count.lost_values + count.lost_rows +
          count.recreated_directories >
      0)
    fail("the store reports a loss: %u files, %" G_GUINT64_FORMAT " rows", status->lost_files,
         count.lost_rows);
  qfs_engine_status_free(status);
  return count.bad_pages + count.bad_records + count.bad_chunks + count.repaired_records +
         count.repaired_chunks + count.quarantined + count.rebuilt;
}

/* Checks that the scrub has left no trace of a damaged page of the database, unless it was free. */
static void expect_page_replaced(const char *store, const Damage *damage) {
  const Part *part = &damage->part;
  if (part->kind >= PART_FREE_LEAF || damage->fault < FAULT_SWAP)
    return;
  g_autoptr(GBytes) page = read_range(store, damage->node, part->file, part->offset, part->len);
  g_autofree char *dir = node_dir(store, damage->node);
  g_autoptr(GArray) parts = g_bytes_equal(page, damage->written) ? survey_node(dir) : NULL;
  for (guint i = 0; parts != NULL && i < parts->len; i++) {
    const Part *now = &g_array_index(parts, Part, i);
    if (now->kind < PART_FREE_LEAF && now->offset == part->offset)
      fail("the scrub does not find the damaged page");
  }
}

static void run_case(Case *c, const char *store, GRand *rand) {
  g_autofree char *built =
      built_store(c->layout, c->state == AFTER_KILL ? CONTENT_STEPS : CONTENT_STEPS - 1);
  g_autofree char *earlier = built_store(c->layout, g_rand_boolean(rand) ? 0 : 1);
  const Layout layout = layouts[c->layout];
  const DamageTarget target = {
      store, earlier, layout.nodes, layout.replicas, c->state == WHILE_OPEN, c->on_all_nodes};
  copy_tree(built, store);
  QfsEngine *engine = c->state == WHILE_OPEN ? open_store(store, c->layout) : NULL;
  if (c->state == AFTER_KILL)
    content_write_recent(NULL);
  if (c->state == WHILE_OPEN)
    write_recent(engine);

  const Damage damage = damage_store(&target, rand);
  c->fault = damage.fault;
  c->kind = damage.part.kind;
  c->is_damaged = TRUE;

  if (engine == NULL)
    engine = open_store(store, c->layout);
  if (c->order == READ_FIRST)
    expect_content(engine, TRUE, "before the scrub");
  if (c->order != SCRUB_FIRST) {
    content_write_randomly(engine, rand, damage.replaced);
    expect_content(engine, c->order == WRITE_FIRST, "after further writes");
  }
  const guint64 found = scrub(engine);
  /* In other cases a cache or a log may still have the page, or it may be freed without a read. */
  if (found == 0 && c->state == WHILE_CLOSED && c->kind < PART_OVERFLOW &&
      damage.fault != FAULT_LOST_WRITE)
    fail("the damage is not counted");
  if (scrub(engine) != found)
    fail("the second scrub finds more damage");
  expect_content(engine, TRUE, "after the scrub");
  qfs_engine_close(engine, REQUEST_TIMEOUT_MS);
  expect_page_replaced(store, &damage);
  check_replicas(store, layout.nodes, layout.replicas);
}

/* ---- running the cases ---- */

static char *case_path(const Case *c, const char *suffix) {
  return g_strdup_printf("%s/case-%u%s", top, c->number, suffix);
}

/* Forks, and returns TRUE in the new process, whose messages then go to the case's log. */
static gboolean enter_process(Case *c) {
  g_autofree char *log = case_path(c, ".log");
  fflush(stdout);
  const pid_t pid = fork();
  g_assert_no_errno(pid);
  if (pid != 0) {
    c->pid = pid;
    return FALSE;
  }
  this_case = c;
  dup2(open(log, O_WRONLY | O_CREAT | O_TRUNC, 0600), STDERR_FILENO);
  alarm(CASE_TIMEOUT_S);
  return TRUE;
}

/* Consecutive cases go through all combinations of the first four choices. By default, two thirds of
 * the cases damage one node. */
static void start_case(Case *c, guint number) {
  *c = (Case){.number = number,
              .state = number % STORE_STATES,
              .on_all_nodes = only_all_nodes || (!only_one_node && number / STORE_STATES % 3 == 2),
              .layout = number / STORE_STATES / 3 % LAYOUTS,
              .order = number / STORE_STATES / 3 / LAYOUTS % ORDERS};
  if (!enter_process(c))
    return;
  g_autofree char *store = case_path(c, "");
  run_case(c, store, g_rand_new_with_seed_array((guint32[]){(guint32)seed, number}, 2));
  _exit(0);
}

static void print_log(const char *path) {
  g_autofree char *text = NULL;
  g_auto(GStrv) lines =
      g_strsplit(g_file_get_contents(path, &text, NULL, NULL) ? text : "", "\n", 0);
  for (guint i = 0, shown = 0; lines[i] != NULL && (is_verbose || shown < LOG_LINES_SHOWN); i++)
    if (lines[i][0] != '\0' && ++shown > 0)
      printf("#   %s\n", lines[i]);
}

/* Waits for one of the processes, reports it if it has failed, and returns its case. */
static Case *finish_process(Case *slots) {
  int status;
  const pid_t pid = wait(&status);
  Case *c = slots;
  g_assert_no_errno(pid);
  while (c->pid != pid)
    c++;
  c->pid = 0;
  if (status != 0 && c->failure[0] == '\0')
    g_snprintf(c->failure, sizeof c->failure, "the process ends with wait status %d", status);
  g_autofree char *store = case_path(c, ""), *log = case_path(c, ".log");
  if (status != 0 || is_verbose) {
    printf("# case %u (%u/%u, %s, %s, %s first, %s, %s): %s\n", c->number, layouts[c->layout].nodes,
           layouts[c->layout].replicas, c->on_all_nodes ? "all nodes" : "one node",
           state_names[c->state], order_names[c->order],
           c->is_damaged ? fault_names[c->fault] : "no fault",
           c->is_damaged ? part_names[c->kind] : "no part", status != 0 ? c->failure : "passed");
    print_log(log);
  }
  remove_tree(store);
  g_remove(log);
  return c;
}

static gboolean build_all_stores(Case *slots) {
  for (guint layout = 0; layout < LAYOUTS; layout++) {
    g_autofree char *last = built_store(layout, CONTENT_STEPS);
    if (g_file_test(last, G_FILE_TEST_EXISTS))
      continue;
    *slots = (Case){.layout = layout};
    if (enter_process(slots)) {
      build_stores(layout);
      _exit(0);
    }
    if (finish_process(slots)->failure[0] != '\0')
      return FALSE;
  }
  for (guint step = 0; step < CONTENT_STEPS; step++)
    content_write_step(NULL, step);
  return TRUE;
}

typedef struct {
  guint by_kind[PART_KINDS][FAULTS], by_state[PART_KINDS][STORE_STATES];
  guint run[2][LAYOUTS], failed[2][LAYOUTS]; /* The first index is Case.on_all_nodes. */
} Totals;

static void count_case(Totals *totals, const Case *c) {
  totals->by_kind[c->kind][c->fault] += c->is_damaged;
  totals->by_state[c->kind][c->state] += c->is_damaged;
  totals->run[c->on_all_nodes][c->layout]++;
  totals->failed[c->on_all_nodes][c->layout] += c->failure[0] != '\0';
}

static void print_table(const Totals *totals) {
  printf("# %-18s", "first fault in");
  for (guint i = 0; i < FAULTS + STORE_STATES; i++)
    printf("%8s", i < FAULTS ? fault_names[i] : state_names[i - FAULTS]);
  for (guint kind = 0; kind < PART_KINDS; kind++) {
    printf("\n# %-18s", part_names[kind]);
    for (guint i = 0; i < FAULTS + STORE_STATES; i++)
      printf("%8u", i < FAULTS ? totals->by_kind[kind][i] : totals->by_state[kind][i - FAULTS]);
  }
  struct rusage usage;
  getrusage(RUSAGE_CHILDREN, &usage);
  printf("\n# The cases took %ld s of processor time.\n",
         (long)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec));
}

/* Prints the results, and returns TRUE if all cases have passed. */
static gboolean report(const Totals *totals, const char *program) {
  guint n = 0, failed = 0;
  print_table(totals);
  for (guint all = 0; all < 2; all++)
    for (guint i = 0; i < LAYOUTS; i++) {
      failed += totals->failed[all][i];
      printf("%s %u - damage on %s of a %u/%u store: %u of %u cases pass\n",
             totals->failed[all][i] == 0 ? "ok" : "not ok", ++n, all ? "all nodes" : "one node",
             layouts[i].nodes, layouts[i].replicas, totals->run[all][i] - totals->failed[all][i],
             totals->run[all][i]);
    }
  if (failed > 0)
    printf("# To repeat a case, run: %s --seed %d%s --cases 1 --start NUMBER\n", program, seed,
           only_all_nodes  ? " --all-nodes"
           : only_one_node ? " --one-node"
                           : "");
  printf("1..%u\n", n);
  return failed == 0;
}

static void run_cases(Case *slots, Totals *totals) {
  for (gint i = 0; i < n_cases + n_jobs; i++) {
    Case *slot = i < n_jobs ? &slots[i] : finish_process(slots);
    if (i >= n_jobs)
      count_case(totals, slot);
    if (i < n_cases)
      start_case(slot, (guint)(first_case + i));
  }
}

static char *make_temporary_directory(void) {
  struct statvfs memory;
  const gboolean fits = access(MEMORY_DIR, W_OK) == 0 && statvfs(MEMORY_DIR, &memory) == 0 &&
                        (guint64)memory.f_bavail * memory.f_frsize >= MEMORY_BYTES_MIN;
  return g_mkdtemp(
      g_build_filename(fits ? MEMORY_DIR : g_get_tmp_dir(), "qfs-corruption-XXXXXX", NULL));
}

int main(int argc, char **argv) {
  char *kept = NULL;
  const GOptionEntry options[] = {
      {"seed", 0, 0, G_OPTION_ARG_INT, &seed, "Seed of all choices (default: $SEED or 1)", "N"},
      {"start", 0, 0, G_OPTION_ARG_INT, &first_case, "Number of the first case (default: 0)", "N"},
      {"cases", 0, 0, G_OPTION_ARG_INT, &n_cases, "Number of cases (default: 100)", "N"},
      {"jobs", 0, 0, G_OPTION_ARG_INT, &n_jobs, "Cases that run at once (default: 4)", "N"},
      {"one-node", 0, 0, G_OPTION_ARG_NONE, &only_one_node, "Always damage one node", NULL},
      {"all-nodes", 0, 0, G_OPTION_ARG_NONE, &only_all_nodes, "Always damage all nodes", NULL},
      {"wait-timeout", 0, 0, G_OPTION_ARG_INT, &wait_timeout_s, "Longest wait (default: 60)",
       "SECONDS"},
      {"keep", 0, 0, G_OPTION_ARG_FILENAME, &kept, "Build the stores in DIR, or reuse them", "DIR"},
      {"verbose", 'v', 0, G_OPTION_ARG_NONE, &is_verbose, "Print the log of every case", NULL},
      {NULL}};
  g_autoptr(GOptionContext) context = g_option_context_new("- damage stores and check them");
  g_autoptr(GError) error = NULL;
  if (g_getenv("SEED") != NULL)
    seed = (gint)g_ascii_strtoll(g_getenv("SEED"), NULL, 10);
  g_option_context_add_main_entries(context, options, NULL);
  if (!g_option_context_parse(context, &argc, &argv, &error)) {
    g_printerr("%s\n", error->message);
    return 2;
  }
  n_jobs = CLAMP(MIN(n_jobs, n_cases), 1, JOBS_MAX);
  n_cases = MAX(n_cases, 1);
  top = kept != NULL ? kept : make_temporary_directory();
  g_assert_no_errno(g_mkdir_with_parents(top, 0700));
  Case *slots = mmap(NULL, JOBS_MAX * sizeof *slots, PROT_READ | PROT_WRITE,
                     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  Totals totals = {0};
  printf("# seed %d\n", seed);
  const gboolean is_built = build_all_stores(slots);
  if (is_built)
    run_cases(slots, &totals);
  else
    printf("Bail out! The undamaged stores cannot be built.\n");
  if (kept == NULL)
    remove_tree(top);
  return is_built && report(&totals, argv[0]) ? 0 : 1;
}
