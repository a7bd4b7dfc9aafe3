/* resize_histories.c - random short histories in which the store is being resized.
 *
 * The search (tests/sim/search) has a fixed layout and only small values. These histories check the
 * same contract, with the same model of two keys, while nodes are added or removed and with values
 * that have chunks. At most one disk is damaged, and a power failure spares a random set of disks.
 *
 * RESIZE_START and RESIZE_SEEDS in the environment choose the seeds. A single seed prints its steps
 * and the store's log. With RESIZE_PREFIX and RESIZE_ROUND, all histories follow the prefix seed up to
 * the damage in that round, which explores the neighbours of a rare history.
 *
 * The guided search does that by itself: it counts how often each kind of state is reached, and
 * continues the histories that have led to the rarest ones. RESIZE_CHAIN replays one of its histories.
 */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/idle.h"
#include "cluster/embedded/membership/undecided.h"
#include "cluster/embedded/membership/view.h"
#include "harness.h"
#include "tests/sim/search/outcomes.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

#define DEFAULT_SEEDS 500
#define ROUNDS_MAX 6
/* Longer than the timeout of requests and the first retry of a failed node. */
#define REST_US (4 * HARNESS_SECOND)
/* Longer than the longest pause between two retries of a failed node. */
#define WAIT_TIMEOUT_US (40 * HARNESS_SECOND)

typedef struct {
  guint nodes, replicas;
} Layout;

static const Layout layouts[] = {{2, 2}, {3, 2}, {3, 3}, {4, 2}, {4, 3}, {5, 3}, {5, 2}};
/* Seeds from this one on also lose whole writes, and use the last layout, which has takeovers. */
#define LOST_WRITES_FROM 1000000000

/* The seeds of a history. It begins with seeds[0], and seeds[r] takes over before the damage in round r
 * unless it is 0. Rounds count from 1. */
typedef struct {
  guint32 seeds[ROUNDS_MAX + 1];
  guint rounds; /* If this is 0, the first seed chooses the number of rounds. */
} Chain;

/* A kind of state, and the shortest known history that has led to it. */
typedef struct {
  Chain chain; /* It ends with the round in which the state is reached. */
  guint visits;
} State;

/* The kinds of state that the guided search has reached. */
typedef struct {
  GHashTable *by_description;
  GPtrArray *all; /* Owns the states. */
} States;

typedef struct {
  Harness *harness;
  Chain chain;
  States *states; /* NULL outside the guided search. */
  guint round;
  GRand *random;
  Layout target;
  gboolean has_requested; /* The running daemon has been asked to resize. */
  char keys[SEARCH_KEYS][8];
  gsize value_bytes; /* Value number N consists of this many copies of the digit N. */
  guint victim;      /* The only node whose disk may be damaged. */
  gboolean is_damaged, loses_writes;
  /* A round has ended while a change was not durable yet, and there were only two copies. */
  gboolean was_interrupted_with_two_copies;
  QfsRecord *older[SEARCH_KEYS]; /* The victim's durable rows when the round began. */
  SearchOutcomes outcomes;
  QfsRequest *change;    /* The change that has not been answered yet, or NULL. */
  guint64 until_changes; /* A run ends once the disks have changed this many times. */
  const char *violation;
} History;

static const char wrong_read[] = "a get misses a change, or shows half of a rename";

static gboolean is_verbose;

static void log_line(const Harness *harness, const char *line) {
  if (is_verbose)
    g_test_message("%9.4f %s", (double)harness->now_us / HARNESS_SECOND, line);
}

G_GNUC_PRINTF(2, 3) static void note(const History *h, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  g_autofree char *line = g_strdup_vprintf(format, arguments);
  va_end(arguments);
  log_line(h->harness, line);
}

static void note_disks(const History *h) {
  for (guint i = 1; is_verbose && i <= h->harness->nodes; i++) {
    g_autofree char *text = harness_disk_text(h->harness, i);
    log_line(h->harness, text);
  }
}

static void require(History *h, gboolean holds, const char *violation) {
  if (!holds && h->violation == NULL)
    h->violation = violation;
}

static guint below(History *h, guint limit) {
  return (guint)g_rand_int_range(h->random, 0, (gint32)limit);
}

/* ---- Letting the store run ---- */

static gboolean is_resting(const History *h) {
  const QfsCoordinator *c = h->harness->coordinator;
  return qfs_is_idle(c) && h->change == NULL && g_queue_is_empty(&h->harness->events) &&
         c->damage->queue.length == 0 && qfs_coordinator_is_quiet(c) &&
         qfs_view_nodes(c) == h->target.nodes && qfs_replicas(c) == h->target.replicas &&
         c->view.in_sync == (qfs_view_all(c) & ~h->harness->unavailable);
}

static void take_answer(History *h) {
  if (h->change == NULL || !harness_is_answered(h->change))
    return;
  const QfsStatus status = h->change->status;
  note(h, "the change ends with: %s", qfs_status_name(status));
  g_clear_pointer(&h->change, qfs_request_free);
  if (status != QFS_UNKNOWN)
    search_outcomes_end_change(&h->outcomes, status == QFS_OK ? CHANGE_MADE : CHANGE_REFUSED);
}

static gboolean after_event(Harness *harness, gconstpointer data) {
  History *h = (History *)data;
  take_answer(h);
  if (!h->has_requested && qfs_coordinator_is_serving(harness->coordinator)) {
    h->has_requested = TRUE;
    qfs_coordinator_resize(harness->coordinator, h->target.nodes, h->target.replicas);
  }
  return harness_disk_changes(harness) >= h->until_changes || is_resting(h);
}

static void run_briefly(History *h) {
  h->until_changes = harness_disk_changes(h->harness) + below(h, 4u << below(h, 6));
  harness_run_at_most(h->harness, REST_US, after_event, h);
}

/* Returns TRUE if the resize is complete and the store idle within `time_us`. */
static gboolean rest(History *h, gint64 time_us) {
  h->until_changes = G_MAXUINT64;
  if (!harness_run_at_most(h->harness, time_us, after_event, h))
    return FALSE;
  search_outcomes_end_change(&h->outcomes, CHANGE_UNKNOWN);
  search_outcomes_sync(&h->outcomes);
  return TRUE;
}

static void set_down(History *h, QfsNodeSet down) {
  note(h, "== the set of missing nodes is %x", (guint)down);
  h->has_requested &= h->harness->coordinator != NULL;
  harness_set_down(h->harness, down);
}

/* ---- Steps ---- */

static char *value_new(const History *h, guint number) {
  return g_strnfill(h->value_bytes, (char)('0' + number));
}

/* Checks the value of a key. Returns FALSE if the read fails. */
static gboolean read_key(History *h, guint key) {
  g_autofree char *value = NULL;
  const QfsStatus status = harness_try_get(h->harness, h->keys[key], &value);
  take_answer(h);
  const guint number = value != NULL ? (guint)(value[0] - '0') : 0;
  note(h, "a get of %s gives %u: %s", h->keys[key], number, qfs_status_name(status));
  if (status != QFS_OK && status != QFS_NOT_FOUND)
    return FALSE;
  g_autofree char *whole = value_new(h, number);
  require(h, value == NULL || g_str_equal(value, whole), "a get returns a part of a value");
  const SearchReadResult result = search_outcomes_read(&h->outcomes, key, number);
  require(h, result != READ_IS_WRONG, wrong_read);
  require(h, result != READ_IS_REVIVED || h->is_damaged, "a discarded change returns");
  return TRUE;
}

static void change(History *h) {
  static const SearchStepKind kinds[] = {STEP_PUT, STEP_DELETE, STEP_RENAME, STEP_RENAME};
  if (h->outcomes.is_changing || !qfs_accepts_writes(h->harness->coordinator))
    return;
  SearchStep step = {.kind = (guint8)kinds[below(h, G_N_ELEMENTS(kinds))]};
  step.key = (guint8)below(h, SEARCH_KEYS);
  if (!search_outcomes_may_exist(&h->outcomes, step.key))
    step.kind = STEP_PUT;
  search_outcomes_begin_change(&h->outcomes, &step);
  g_autofree char *text = search_step_text(&step), *value = value_new(h, h->outcomes.last_value);
  note(h, "== %s", text);
  if (step.kind == STEP_PUT) {
    h->change = harness_put_request(h->keys[step.key], value);
  } else if (step.kind == STEP_DELETE) {
    h->change = qfs_request_new(QFS_REQUEST_REMOVE, h->keys[step.key], NULL, NULL);
    h->change->flags.remove = QFS_REMOVE_MUST_EXIST;
  } else {
    h->change = harness_two_keys(QFS_REQUEST_RENAME, h->keys[step.key], h->keys[!step.key]);
  }
  harness_submit(h->harness, h->change);
}

/* The loss shows when the node is reopened, because it reads from its cache until then. */
static void lose_write(History *h) {
  MemDisk *disk = h->harness->node[h->victim].disk;
  const guint key = below(h, SEARCH_KEYS), kind = below(h, 4);
  if (h->change != NULL)
    return;
  harness_crash(h->harness, h->victim);
  if (kind == 0 && g_tree_nnodes(disk->chunks) > 0) {
    note(h, "== disk %u loses its last chunk", h->victim);
    mem_disk_lose_chunk(disk, g_tree_node_value(g_tree_node_last(disk->chunks_by_seq)));
  } else if (kind == 1 && g_tree_nnodes(disk->intents) > 0) {
    note(h, "== disk %u loses its last intent", h->victim);
    const MemIntent *intent = g_tree_node_value(g_tree_node_last(disk->intents));
    mem_disk_lose_intent(disk, intent->id);
  } else {
    note(h, "== disk %u loses writes of %s", h->victim, h->keys[key]);
    mem_disk_lose_write(disk, h->keys[key], kind == 2 ? NULL : h->older[key]);
  }
  h->is_damaged = TRUE;
}

static void damage(History *h) {
  MemDisk *disk = h->harness->node[h->victim].disk;
  const char *key = h->keys[below(h, SEARCH_KEYS)];
  const MemRow *row = mem_disk_row(disk, key);
  const guint kind = below(h, 16);
  if (kind == 0) {
    note(h, "== disk %u is erased", h->victim);
    harness_crash(h->harness, h->victim);
    mem_disk_erase(disk);
  } else if (kind <= 6 && g_tree_nnodes(disk->chunks) > 0) {
    note(h, "== the last chunk on disk %u is corrupted", h->victim);
    mem_disk_corrupt_chunk(disk, g_tree_node_value(g_tree_node_last(disk->chunks_by_seq)));
  } else if (kind >= 13 && row != NULL) {
    note(h, "== disk %u loses the index entry of %s", h->victim, key);
    mem_disk_lose_index_entry(disk, key);
  } else if (row != NULL && row->placeholder == NULL) {
    note(h, "== the %s of %s on disk %u is corrupted", kind % 2 ? "row" : "page", key, h->victim);
    (kind % 2 ? mem_disk_corrupt_row : mem_disk_corrupt_page)(disk, key);
  } else {
    return;
  }
  h->is_damaged = TRUE;
}

/* Returns the newest view on any disk. */
static const QfsView *stored_view(const History *h) {
  const QfsView *view = &h->harness->node[1].disk->meta.view;
  for (guint i = 2; i <= h->harness->nodes; i++)
    if (h->harness->node[i].disk->meta.view.epoch > view->epoch)
      view = &h->harness->node[i].disk->meta.view;
  return view;
}

/* Returns TRUE if the store keeps two replicas, or has only two nodes that are in sync. */
static gboolean has_two_copies(const History *h) {
  const QfsView *view = stored_view(h);
  return MIN(view->replicas, qfs_node_set_count(view->in_sync)) < 3;
}

/* Returns TRUE if some disk has a version of a key that is not known to be durable. */
static gboolean has_recent_row(const History *h) {
  guint64 durable_mark = 0, newest = 0;
  for (guint i = 1; i <= h->harness->nodes; i++) {
    const MemDisk *disk = h->harness->node[i].disk;
    durable_mark = MAX(durable_mark, disk->meta.durable_mark);
    for (guint key = 0; key < SEARCH_KEYS; key++) {
      const MemRow *row = mem_disk_row(disk, h->keys[key]);
      newest = MAX(newest, row != NULL ? row->record->seq : 0);
    }
  }
  return newest > durable_mark;
}

static void crash(History *h) {
  const guint all = (guint)qfs_node_set_all(h->harness->nodes);
  const guint spared = below(h, 2) == 0 ? all : below(h, all);
  note(h, "== a crash spares the disks %x", spared);
  harness_lose_power(h->harness, spared);
  /* The model assumes that no later power failure loses what has survived this crash. */
  for (guint i = 1; i <= h->harness->nodes; i++) {
    mem_disk_begin(h->harness->node[i].disk);
    mem_disk_commit(h->harness->node[i].disk, TRUE);
  }
  g_clear_pointer(&h->change, qfs_request_free);
  search_outcomes_crash(&h->outcomes, spared != all);
}

/* Delays the writes to one node, or the copying to new replicas, so that steps happen meanwhile. */
static void slow_down(History *h) {
  const guint writes =
      HARNESS_TYPE(APPLY) | HARNESS_TYPE(CHUNKS) | HARNESS_TYPE(INTENT) | HARNESS_TYPE(COMMIT);
  const guint slow = below(h, 3 * h->harness->nodes),
              copying = below(h, 2) * HARNESS_TYPE(SCAN_CHUNKS);
  for (guint i = 1; i <= h->harness->nodes; i++)
    harness_slow_down(h->harness, i, copying | (i == slow ? writes : 0), HARNESS_SECOND / 100);
}

static void sync_changes(History *h) {
  if (h->outcomes.is_changing || h->harness->coordinator->undecided->keys != NULL)
    return;
  const QfsStatus status =
      harness_wait(h->harness, qfs_request_new(QFS_REQUEST_SYNC, NULL, NULL, NULL));
  note(h, "== a sync ends with: %s", qfs_status_name(status));
  if (status == QFS_OK)
    search_outcomes_sync(&h->outcomes);
}

/* Returns a number that describes the rows of `key`, and is the higher the more the key is at risk. */
static guint risk_of(const History *h, const char *key) {
  const QfsNodeSet in_sync = stored_view(h)->in_sync;
  guint corrupt = 0, intact = 0, strays = 0;
  gboolean do_differ = FALSE;
  const MemRow *previous = NULL;
  for (guint i = 1; i <= h->harness->nodes; i++) {
    const MemRow *row = mem_disk_row(h->harness->node[i].disk, key);
    if (row == NULL)
      continue;
    if (row->placeholder != NULL)
      corrupt++;
    else if (qfs_node_set_has(in_sync, i))
      intact++;
    else
      strays++;
    do_differ |= previous != NULL && previous->record->birth != row->record->birth;
    previous = row;
  }
  if (previous == NULL)
    return 0;
  return 1000 * MIN(corrupt, 2) + (do_differ ? 100 : 0) + 10 * (2 - MIN(intact, 2)) +
         MIN(strays, 2);
}

/* Returns a newly allocated description of the disks, which omits all but what tends to matter. */
static char *describe_state(const History *h) {
  const QfsView *view = stored_view(h);
  gboolean has_intents = FALSE, has_other_rows = FALSE;
  for (guint i = 1; i <= h->harness->nodes; i++) {
    const MemDisk *disk = h->harness->node[i].disk;
    gint other_rows = g_tree_nnodes(disk->rows);
    for (guint key = 0; key < SEARCH_KEYS; key++)
      other_rows -= mem_disk_row(disk, h->keys[key]) != NULL;
    has_other_rows |= other_rows > 0;
    has_intents |= g_tree_nnodes(disk->intents) > 0;
  }
  guint risk = 0;
  for (guint key = 0; key < SEARCH_KEYS; key++)
    risk = MAX(risk, risk_of(h, h->keys[key]));
  return g_strdup_printf("%u/%u %d/%u %u %u %d %d %d %u %d", view->nodes, view->replicas,
                         h->target.nodes > view->nodes, h->target.replicas,
                         qfs_node_set_count(view->in_sync), qfs_node_set_count(view->base),
                         has_intents, has_other_rows, view->previous_nodes != 0, risk,
                         h->is_damaged);
}

static void count_state(const History *h) {
  g_autofree char *description = describe_state(h);
  State *state = g_hash_table_lookup(h->states->by_description, description);
  if (state == NULL) {
    state = g_new0(State, 1);
    g_ptr_array_add(h->states->all, state);
    g_hash_table_insert(h->states->by_description, g_steal_pointer(&description), state);
  }
  if (state->visits++ == 0 || h->round < state->chain.rounds) {
    state->chain = (Chain){.rounds = h->round};
    memcpy(state->chain.seeds, h->chain.seeds, h->round * sizeof h->chain.seeds[0]);
  }
}

/* Changes, a crash, damage and an outage follow each other, and each may be left out. */
static void play_round(History *h) {
  for (guint key = 0; key < SEARCH_KEYS; key++) {
    const QfsRecord *row = mem_disk_durable_record(h->harness->node[h->victim].disk, h->keys[key]);
    qfs_record_unref(h->older[key]);
    h->older[key] = row != NULL ? qfs_record_ref(row) : NULL;
  }
  slow_down(h);
  run_briefly(h);
  for (guint n = below(h, 3); n > 0; n--) {
    change(h);
    run_briefly(h);
    if (below(h, 3) == 0)
      sync_changes(h);
  }
  if (below(h, 3) > 0)
    crash(h);
  h->was_interrupted_with_two_copies |= has_two_copies(h) && has_recent_row(h);
  h->round++;
  if (h->states != NULL && h->round < ROUNDS_MAX)
    count_state(h);
  if (h->chain.seeds[h->round] != 0)
    g_rand_set_seed(h->random, h->chain.seeds[h->round]);
  if (below(h, 2) > 0)
    (h->loses_writes && below(h, 4) > 0 ? lose_write : damage)(h);
  note_disks(h);
  QfsNodeSet missing = 0;
  for (guint n = h->harness->nodes < 5 ? 1 : 2; n > 0; n--)
    missing |= QFS_NODE_BIT(1 + below(h, h->harness->nodes + 1));
  set_down(h, missing & qfs_node_set_all(h->harness->nodes));
  if (below(h, 2) > 0) {
    rest(h, REST_US);
    for (guint key = 0; key < SEARCH_KEYS; key++)
      read_key(h, key);
  }
}

static void replace_victim(History *h) {
  note_disks(h);
  note(h, "== the operator replaces node %u", h->victim);
  set_down(h, QFS_NODE_BIT(h->victim));
  harness_submit_command(h->harness, h->victim, QFS_NODE_EVICT);
  rest(h, REST_US);
  set_down(h, 0);
}

static void scrub(History *h) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags.scrub = QFS_SCRUB_VERIFY;
  note(h, "== a scrub");
  harness_wait(h->harness, request);
  harness_run(h->harness, REST_US);
  require(h,
          rest(h, WAIT_TIMEOUT_US) &&
              (h->victim > h->target.nodes ||
               mem_disk_corrupt_pages(h->harness->node[h->victim].disk) == 0),
          "a scrub leaves a disk with lost writes");
}

static void finish(History *h) {
  set_down(h, 0);
  if (!rest(h, WAIT_TIMEOUT_US) && h->is_damaged)
    replace_victim(h);
  require(h, rest(h, WAIT_TIMEOUT_US), "the resize does not end with all nodes");
  if (h->violation == NULL && h->loses_writes)
    scrub(h);
  for (guint key = 0; key < SEARCH_KEYS; key++)
    require(h, read_key(h, key), "a key cannot be read although all nodes are back");
  note_disks(h);
}

/* Plays the history h->chain, and leaves its result in *h. All other fields but h->states must be zero. */
static void play(History *h) {
  h->random = g_rand_new_with_seed(h->chain.seeds[0]);
  h->loses_writes = h->chain.seeds[0] >= LOST_WRITES_FROM;
  const guint n_layouts = G_N_ELEMENTS(layouts) - !h->loses_writes;
  const Layout from = layouts[below(h, n_layouts)];
  h->target = layouts[below(h, n_layouts)];
  h->value_bytes = below(h, 4) == 0 ? QFS_CHUNK_SIZE + 1 : 1;
  for (guint key = 0; key < SEARCH_KEYS; key++)
    g_snprintf(h->keys[key], sizeof h->keys[key], "%c%u", 'a' + key, below(h, 1000));
  Harness *harness = h->harness = harness_new(from.nodes, from.replicas);
  g_autofree char *first = value_new(h, 1);
  g_assert_cmpint(harness_put(harness, h->keys[0], first), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(from.nodes));
  search_outcomes_init(&h->outcomes);
  for (; harness->nodes < h->target.nodes; harness->nodes++)
    harness->node[harness->nodes + 1].disk = mem_disk_new(harness->nodes + 1);
  harness->config.nodes = harness->nodes;
  h->victim = 1 + below(h, harness->nodes);
  note(h, "== from %u/%u to %u/%u, with values of %zu bytes", from.nodes, from.replicas,
       h->target.nodes, h->target.replicas, h->value_bytes);
  const guint chosen_rounds = 2 + below(h, 3);
  const guint rounds = h->chain.rounds != 0 ? h->chain.rounds : chosen_rounds;
  while (h->round < rounds && h->violation == NULL)
    play_round(h);
  if (h->violation == NULL)
    finish(h);
  harness_free(harness);
  g_clear_pointer(&h->change, qfs_request_free);
  for (guint key = 0; key < SEARCH_KEYS; key++)
    qfs_record_unref(h->older[key]);
  g_rand_free(h->random);
}

static guint32 setting(const char *name, guint32 otherwise) {
  return g_getenv(name) != NULL ? (guint32)g_ascii_strtoull(g_getenv(name), NULL, 10) : otherwise;
}

/* Returns TRUE for the loss that S110 allows: of only two copies, an interrupted change has overwritten
 * one, and the bad disk has taken the other. */
static gboolean is_allowed_loss(const History *h) {
  return h->violation == wrong_read && h->was_interrupted_with_two_copies && h->is_damaged;
}

static const char *remark(const History *h) {
  return is_allowed_loss(h) ? " (with two copies)" : "";
}

/* Plays one history, and prints its steps and the store's log. */
static void replay(const Chain *chain) {
  harness_log = log_line;
  is_verbose = TRUE;
  History history = {.chain = *chain};
  play(&history);
  if (history.violation != NULL) {
    g_test_message("%s%s", history.violation, remark(&history));
    g_test_fail();
  }
  harness_log = NULL;
}

/* Plays `n` seeds. Unless `round` is 0, each of them takes over from the seed `prefix` in that round. */
static void play_seeds(guint32 start, guint32 n, guint32 prefix, guint round) {
  g_assert_cmpuint(round, <=, ROUNDS_MAX);
  harness_log = log_line;
  is_verbose = n == 1;
  for (guint32 seed = start; seed - start < n; seed++) {
    History history = {.chain.seeds = {prefix}};
    history.chain.seeds[round] = seed;
    play(&history);
    if (history.violation != NULL) {
      g_test_message("RESIZE_START=%u RESIZE_SEEDS=1: %s", seed, history.violation);
      g_test_fail();
    }
  }
  harness_log = NULL;
}

/* ---- The guided search ---- */

/* The number of histories that begin afresh before any is continued. Later, every eighth one does. */
#define FRESH_HISTORIES 200
/* The search continues from the rarest of this many random states. */
#define CANDIDATES 6

/* The setting that replays the current history of the search. */
static char replay_setting[128];

static void set_replay_setting(const Chain *chain) {
  g_autoptr(GString) text = g_string_new("RESIZE_CHAIN=");
  for (guint round = 0; round <= chain->rounds; round++)
    g_string_append_printf(text, "%s%u", round > 0 ? "," : "", chain->seeds[round]);
  g_strlcpy(replay_setting, text->str, sizeof replay_setting);
}

/* A failed assertion of the harness or the store does not name the history. */
static void print_replay_setting(int signal_number) {
  G_GNUC_UNUSED const ssize_t written =
      write(STDERR_FILENO, replay_setting, strlen(replay_setting));
}

static Chain parse_chain(const char *text) {
  g_auto(GStrv) seeds = g_strsplit(text, ",", 0);
  Chain chain = {.rounds = g_strv_length(seeds) - 1};
  g_assert_cmpuint(chain.rounds, <=, ROUNDS_MAX);
  for (guint round = 0; round <= chain.rounds; round++)
    chain.seeds[round] = (guint32)g_ascii_strtoull(seeds[round], NULL, 10);
  return chain;
}

static Chain fresh_chain(GRand *random) {
  return (Chain){.seeds = {(guint32)g_rand_int_range(random, 1, 2 * LOST_WRITES_FROM)},
                 .rounds = 3};
}

static Chain chain_from_rare_state(const States *states, GRand *random) {
  const State *rarest = NULL;
  for (guint i = 0; i < CANDIDATES; i++) {
    const State *state = states->all->pdata[g_rand_int_range(random, 0, (gint32)states->all->len)];
    if (rarest == NULL || state->visits < rarest->visits)
      rarest = state;
  }
  Chain chain = rarest->chain;
  chain.seeds[chain.rounds] = g_rand_int(random) | 1;
  chain.rounds += (guint)g_rand_int_range(random, 0, 2);
  return chain;
}

static void search(guint32 seed, guint n_histories) {
  g_autoptr(GRand) random = g_rand_new_with_seed(seed);
  g_autoptr(GHashTable) by_description =
      g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
  g_autoptr(GPtrArray) all = g_ptr_array_new_with_free_func(g_free);
  States states = {by_description, all};
  guint allowed_losses = 0;
  harness_log = log_line;
  is_verbose = FALSE;
  signal(SIGABRT, print_replay_setting);
  for (guint n = 1; n <= n_histories; n++) {
    const gboolean is_fresh = n <= FRESH_HISTORIES || n % 8 == 0;
    History history = {.chain =
                           is_fresh ? fresh_chain(random) : chain_from_rare_state(&states, random),
                       .states = &states};
    set_replay_setting(&history.chain);
    play(&history);
    if (history.violation == NULL)
      continue;
    g_test_message("%s: %s%s", replay_setting, history.violation, remark(&history));
    if (is_allowed_loss(&history))
      allowed_losses++;
    else
      g_test_fail();
  }
  signal(SIGABRT, SIG_DFL);
  harness_log = NULL;
  g_test_message("%u histories have reached %u kinds of state", n_histories, all->len);
  if (allowed_losses > 0)
    g_test_message("tolerated: %u of %u histories lose a file that had two copies (S110)",
                   allowed_losses, n_histories);
}

/* ---- Scenarios ---- */

/* Seeds that have found a fault. Some are the hints of mutations. If a change makes such a seed take another
 * course, find a new one by running many seeds with --break and that mutation, and the old seed as the prefix. */
static const struct Regression {
  const char *name;
  Chain chain;
} regressions[] = {
    {"stray-row-repairs-its-replicas", {.seeds = {522}}},
    {"shrink-waits-for-the-last-intact-copy", {.seeds = {224541, [1] = 127}}},
    {"repair-waits-for-a-previous-replica", {.seeds = {28204, [3] = 2}}},
    {"missing-replica-may-be-corrupt", {.seeds = {28204, [3] = 24}}},
    {"chunk-is-taken-from-an-older-copy", {.seeds = {128866}}},
    {"later-write-revives-no-rename", {.seeds = {297244}}},
    {"recovery-from-a-damaged-only-source", {.seeds = {3364}}},
    {"catchup-from-a-damaged-only-source", {.seeds = {1000066319}}},
    {"unindexed-half-is-completed", {.seeds = {164188}}},
    {"unindexed-half-is-undone", {.seeds = {149272}}},
    {"new-node-leaves-no-key-undecided", {.seeds = {40478}}},
    {"new-node-gets-a-view-first", {.seeds = {876}}},
    {"new-node-blocks-no-key", {.seeds = {1000015551, [3] = 22}}},
    {"failed-salvage-holds-no-request", {.seeds = {1000000090}}},
    {"rollback-with-a-damaged-witness", {.seeds = {1000013753}}},
    {"lost-chunk-spoils-no-older-version", {.seeds = {1000045266}}},
    {"recovery-after-lost-writes", {.seeds = {1000020961}}},
    {"takeover-after-lost-writes", {.seeds = {1000060947}}},
    {"write-over-a-damaged-only-source", {.seeds = {1000305327}}},
    {"lost-write-outvotes-no-corrupt-row", {.seeds = {1000377043}}},
    {"lost-rollback-revives-no-half", {.seeds = {1000411465}}},
    {"corrupt-row-is-no-large-write", {.seeds = {1000254304}}},
    {"shrink-keeps-an-awaited-node", {.seeds = {1000369201, [1] = 58}}},
    {"lost-index-entry-hides-no-put", {.seeds = {1000064016}}},
    {"salvage-after-a-takeover-keeps-its-names",
     {{1475478152, 0, 826195247, 2868438917}, .rounds = 4}},
    {"get-fails-while-a-repaired-node-cannot-catch-up", {{1806130764, 0, 1924896081}, .rounds = 3}},
};

static void test_seed(gconstpointer data) {
  const struct Regression *regression = data;
  replay(&regression->chain);
}

static void test_random(void) {
  play_seeds(setting("RESIZE_START", 1), setting("RESIZE_SEEDS", DEFAULT_SEEDS),
             setting("RESIZE_PREFIX", 0), setting("RESIZE_ROUND", 0));
}

static void test_guided(void) {
  const char *text = g_getenv("RESIZE_CHAIN");
  if (text != NULL) {
    const Chain chain = parse_chain(text);
    replay(&chain);
  } else {
    search(setting("RESIZE_START", 1), setting("RESIZE_SEEDS", DEFAULT_SEEDS));
  }
}

static void test_lost_writes(void) {
  play_seeds(LOST_WRITES_FROM, DEFAULT_SEEDS, 0, 0);
}

void add_resize_histories_scenarios(void) {
  harness_add("/resize-histories/lost-writes", test_lost_writes);
  harness_add("/resize-histories/random", test_random);
  harness_add("/resize-histories/guided", test_guided);
  for (guint i = 0; i < G_N_ELEMENTS(regressions); i++) {
    g_autofree char *path = g_strconcat("/resize-histories/", regressions[i].name, NULL);
    harness_add_with_data(path, &regressions[i], test_seed);
  }
}
