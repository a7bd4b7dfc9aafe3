/* hosts.c - runs the filesystem rules on several hosts concurrently, over one in-memory table
 * (kv_table.h).
 *
 * The seed determines the requests, the order in which hosts run, their delays, and the round
 * trips that fail. The hosts have different clocks. Each decision must match that of a
 * sequential filesystem model (hosts_model.h). Set HOSTS_SEEDS=N in the environment to run more
 * than the default number of seeds, and HOSTS_START to choose the first seed.
 */
#include "hosts_model.h"
#include "tests/sim/random.h"
#include "tests/sim/scenarios/harness.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define SEEDS 200
#define STEPS 2000
#define HOSTS_MAX 6
#define DIRECTORIES_KNOWN 6

typedef enum {
  GET,
  PUT,
  CREATE,
  SWAP,
  APPEND,
  PATCH,
  TRUNCATE,
  SET_TTL,
  EXPIRE,
  UNLINK,
  MKDIR,
  RMDIR,
  RENAME,
  EXCHANGE,
  LINK,
  ACTIONS
} Action;

typedef struct {
  const char *path;
  guint names;           /* Number of file names used in each directory. */
  guint weight[ACTIONS]; /* Frequency of each action in percent. */
} Mix;

static const Mix mixes[] = {
    {"/hosts/one-key",
     1,
     {[GET] = 25,
      [PUT] = 10,
      [CREATE] = 10,
      [SWAP] = 25,
      [PATCH] = 10,
      [TRUNCATE] = 10,
      [UNLINK] = 10}},
    {"/hosts/appends", 2, {[APPEND] = 90, [TRUNCATE] = 2, [RENAME] = 5, [LINK] = 3}},
    {"/hosts/one-directory", 1, {[CREATE] = 20, [UNLINK] = 30, [MKDIR] = 15, [RMDIR] = 35}},
    {"/hosts/renames",
     3,
     {[CREATE] = 4, [UNLINK] = 10, [MKDIR] = 6, [RMDIR] = 15, [RENAME] = 50, [EXCHANGE] = 15}},
    {"/hosts/expiry",
     3,
     {[PUT] = 10,
      [SWAP] = 5,
      [APPEND] = 5,
      [TRUNCATE] = 3,
      [SET_TTL] = 25,
      [EXPIRE] = 25,
      [UNLINK] = 6,
      [MKDIR] = 1,
      [RMDIR] = 5,
      [RENAME] = 8,
      [EXCHANGE] = 3,
      [LINK] = 4}},
    {"/hosts/links",
     3,
     {[GET] = 10,
      [PUT] = 10,
      [APPEND] = 5,
      [UNLINK] = 25,
      [MKDIR] = 2,
      [RMDIR] = 8,
      [RENAME] = 15,
      [EXCHANGE] = 5,
      [LINK] = 20}},
};

typedef struct {
  KvHost host;
  QfsRequest *request; /* The pending request, or NULL if the host is idle. */
  KvCall *call;
  Action action;
  guint sleeps_until; /* Step of the run until which the host is suspended. */
  guint64 seen;       /* Timestamp from the host's last answer, for compare-and-swap. */
} Host;

typedef struct {
  guint done[ACTIONS], conflicts, failed, done_unknown;
} Tally;

typedef struct {
  const Mix *mix;
  SimRandom random;
  KvTable *table;
  HostsModel *model;
  guint step;
  /* Inode numbers of the root and of some created directories, which may since have been
   * removed. */
  guint64 directories[DIRECTORIES_KNOWN];
  Tally *tally;
} Run;

static char *draw_key(Run *run) {
  const char name[] = {(char)('a' + sim_random_below(&run->random, run->mix->names)), '\0'};
  return qfs_key_in(run->directories[sim_random_below(&run->random, DIRECTORIES_KNOWN)], name);
}

/* Returns a random size, usually up to 200 bytes and occasionally several chunks. */
static gsize draw_size(Run *run) {
  return 1 + sim_random_below(&run->random,
                              sim_random_percent(&run->random, 4) ? 3 * QFS_CHUNK_SIZE : 200);
}

static Action draw_action(Run *run) {
  Action action = 0;
  for (guint roll = sim_random_below(&run->random, 100); roll >= run->mix->weight[action]; action++)
    roll -= run->mix->weight[action];
  return action;
}

static QfsRequest *draw_request(Run *run, const Host *host) {
#define WHOLE (QFS_WRITE_CREATE | QFS_WRITE_REPLACE)
  static const struct {
    QfsRequestType type;
    QfsRequestFlags flags;
  } shapes[ACTIONS] = {
      [GET] = {QFS_REQUEST_GET, {0}},
      [PUT] = {QFS_REQUEST_WRITE, {.write = WHOLE}},
      [CREATE] = {QFS_REQUEST_WRITE, {.write = WHOLE | QFS_WRITE_EXCLUSIVE}},
      [SWAP] = {QFS_REQUEST_WRITE, {.write = WHOLE | QFS_WRITE_IF_TIMESTAMP}},
      [APPEND] = {QFS_REQUEST_WRITE, {.write = QFS_WRITE_CREATE | QFS_WRITE_APPEND}},
      [PATCH] = {QFS_REQUEST_WRITE, {0}},
      [TRUNCATE] = {QFS_REQUEST_SETATTR, {0}},
      [SET_TTL] = {QFS_REQUEST_SETATTR, {0}},
      [EXPIRE] = {QFS_REQUEST_REMOVE, {.remove = QFS_REMOVE_EXPIRED}},
      [UNLINK] = {QFS_REQUEST_REMOVE, {.remove = QFS_REMOVE_MUST_EXIST | QFS_REMOVE_NON_DIRECTORY}},
      [MKDIR] = {QFS_REQUEST_CREATE, {0}},
      [RMDIR] = {QFS_REQUEST_REMOVE, {.remove = QFS_REMOVE_DIRECTORY}},
      [RENAME] = {QFS_REQUEST_RENAME, {0}},
      [EXCHANGE] = {QFS_REQUEST_RENAME, {.rename = QFS_RENAME_EXCHANGE}},
      [LINK] = {QFS_REQUEST_LINK, {0}},
  };
  const Action action = host->action;
  QfsRequest *request = qfs_request_new(shapes[action].type, NULL, NULL, NULL);
  request->key = draw_key(run);
  request->flags = shapes[action].flags;
  request->now_ns = (run->step + 1) * G_GINT64_CONSTANT(1000000);
  if (action == MKDIR)
    request->create =
        (QfsCreateRequest){.kind = QFS_KIND_DIRECTORY, .file.attr.mode = S_IFDIR | 0755};
  if (request->type == QFS_REQUEST_WRITE) {
    const gsize size = draw_size(run);
    request->write.if_timestamp = host->seen;
    request->write.file.attr.mode = S_IFREG | 0644;
    request->write.data = g_bytes_new_take(memset(g_malloc(size), 1 + run->step % 255, size), size);
    request->write.offset = action == PATCH ? draw_size(run) : 0;
  }
  if (action == TRUNCATE) {
    request->setattr.mask = QFS_ATTR_SIZE;
    request->setattr.attr.size = draw_size(run) - 1;
  }
  if (action == SET_TTL) {
    request->setattr.mask = QFS_ATTR_DEADLINE;
    if (sim_random_percent(&run->random, 80))
      request->setattr.deadline_ms = run->step + 1 + sim_random_below(&run->random, 100);
  }
  if (action >= RENAME) {
    char *key2 = draw_key(run);
    for (; strcmp(request->key, key2) == 0; key2 = draw_key(run))
      g_free(key2);
    *(action == LINK ? &request->link.key2 : &request->rename.key2) = key2;
  }
  if (action == RENAME && sim_random_percent(&run->random, 20))
    request->flags.rename |= QFS_RENAME_NOREPLACE;
  if ((action == RENAME || action == UNLINK) && sim_random_percent(&run->random, 10))
    (action == UNLINK ? &request->remove.removal : &request->rename.removal)->keep =
        g_strdup_printf("/orphan/%u", run->step);
  return request;
}

static void judge(Run *run, Host *host) {
  const QfsTxn *decision = kv_call_decision(host->call);
  hosts_model_apply(run->model, host->request, decision);
  if (decision->status != QFS_OK)
    return;
  run->tally->done[host->action]++;
  run->tally->done_unknown += host->request->status == QFS_UNKNOWN;
  if (host->action == MKDIR)
    run->directories[1 + sim_random_below(&run->random, DIRECTORIES_KNOWN - 1)] =
        decision->record->number;
}

static void end_call(Host *host) {
  g_clear_pointer(&host->call, kv_call_free);
  g_clear_pointer(&host->request, qfs_request_free);
}

static void take_turn(Run *run, Host *host) {
  if (host->request == NULL) {
    host->action = draw_action(run);
    host->request = draw_request(run, host);
    host->call = kv_call_new(run->table, &host->host, host->request);
  }
  const guint roll = sim_random_below(&run->random, 100);
  const KvStep step =
      kv_call_step(host->call, roll <= KV_FAULT_ANSWER_LOST ? (KvFault)roll : KV_FAULT_NONE);
  if (sim_random_percent(&run->random, 5))
    host->sleeps_until = run->step + sim_random_below(&run->random, 60);
  run->tally->conflicts += step == KV_STEP_CONFLICT;
  run->tally->failed += step == KV_STEP_FAILED;
  if (step == KV_STEP_READ || step == KV_STEP_CONFLICT)
    return;
  if (step == KV_STEP_DECIDED)
    judge(run, host);
  hosts_model_compare(run->model, run->table, sim_random_percent(&run->random, 5));
  host->seen = qfs_record_exists(host->request->record) ? host->request->record->timestamp : 0;
  end_call(host);
}

static void run_seed(const Mix *mix, guint64 seed, Tally *tally) {
  Run run = {mix, {seed}, kv_table_new(), hosts_model_new(), .tally = tally};
  Host hosts[HOSTS_MAX] = {0};
  const guint n = 2 + sim_random_below(&run.random, HOSTS_MAX - 1);
  for (guint i = 0; i < n; i++)
    hosts[i].host.clock = sim_random_below(&run.random, 1000);
  for (guint i = 0; i < DIRECTORIES_KNOWN; i++)
    run.directories[i] = QFS_ROOT_NUMBER;
  for (; run.step < STEPS; run.step++) {
    Host *host = &hosts[sim_random_below(&run.random, n)];
    if (host->sleeps_until <= run.step)
      take_turn(&run, host);
  }
  for (guint i = 0; i < n; i++)
    end_call(&hosts[i]);
  hosts_model_compare(run.model, run.table, TRUE);
  hosts_model_free(run.model);
  kv_table_free(run.table);
}

static void test_mix(gconstpointer data) {
  const Mix *mix = data;
  const guint seeds =
      MAX(SEEDS, g_getenv("HOSTS_SEEDS") != NULL ? atoi(g_getenv("HOSTS_SEEDS")) : 0);
  Tally tally = {0};
  const guint start = g_getenv("HOSTS_START") != NULL ? (guint)atoi(g_getenv("HOSTS_START")) : 1;
  for (guint seed = start; seed < start + seeds; seed++)
    run_seed(mix, seed, &tally);
  g_test_message("%u seeds: %u conflicts, %u calls failed, %u took effect without an answer", seeds,
                 tally.conflicts, tally.failed, tally.done_unknown);
  /* Verify that the runs exercised conflicts, failures, unknown outcomes and every action. */
  g_assert_true(tally.conflicts >= seeds && tally.failed >= seeds && tally.done_unknown > 0);
  for (Action action = 0; action < ACTIONS; action++)
    g_assert_true(mix->weight[action] == 0 || tally.done[action] >= seeds / 10);
}

void add_hosts_scenarios(void) {
  for (guint i = 0; i < G_N_ELEMENTS(mixes); i++)
    harness_add_with_data(mixes[i].path, &mixes[i], test_mix);
}
