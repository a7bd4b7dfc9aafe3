/* search.c - enumerates histories, and reports those that fail.
 *
 * The work is done by a series of child processes, because a failed assertion must fail only one
 * history, and because a killed coordinator does not free all its memory. The state of the search
 * is in memory that they share with the parent. One child runs at a time.
 */
#include "search.h"

#include "state_hash.h"
#include "tests/sim/random.h"

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* Only the pages that are used take memory. */
#define STATES_MAX (1 << 25)
#define QUEUE_MAX (1 << 24)
#define HISTORIES_PER_CHILD 20000
#define CHILD_CPU_SECONDS 600
#define REPORTS_MAX 20

typedef struct {
  SearchOptions options;
  GArray *steps;
  SearchPlay *origin;
  SearchHistory current; /* The history that is being run. */
  guint64 n_histories, n_states, n_failures;
  /* The histories that are still to be extended, and the next step for the first of them. */
  guint64 head, tail;
  guint next_step;
  gboolean
      is_new_soon; /* In a coarse search: the current step has led to a new state at END_SOON. */
  SearchHistory queue[QUEUE_MAX];
  guint64 states[STATES_MAX]; /* A hash set with open addressing. */
} Search;

static void report(Search *search, const char *violation) {
  if (++search->n_failures > REPORTS_MAX)
    return;
  g_autofree char *text = search_history_text(&search->current);
  printf("# FAILED: %s\n# replay: tests/sim/run.sh --nodes %u --replicas %u --replay '%s'\n",
         violation, search->options.nodes, search->options.replicas, text);
  fflush(stdout);
}

static gboolean is_over(const Search *search) {
  if (search->options.until_failure && search->n_failures > 0)
    return TRUE;
  return search->options.histories != 0 ? search->n_histories >= search->options.histories
                                        : search->head == search->tail;
}

/* Makes the final checks of search->current, and frees `play`. Returns TRUE if they pass. */
static gboolean finish(Search *search, SearchPlay *play) {
  search_play_finish(play);
  const char *violation = play->violation;
  search_play_free(play);
  if (violation != NULL)
    report(search, violation);
  return violation == NULL;
}

/* Returns a new play that has taken the steps of `history` from `first` to before `end`. `before`
 * is the stopped play that precedes step `first`. */
static SearchPlay *play_steps(const SearchPlay *before, const SearchHistory *history, guint first,
                              guint end) {
  SearchPlay *play = search_play_crash(before, FALSE);
  if (first == 0)
    search_play_step(&play, &(SearchStep){.kind = STEP_START, .end = END_SOON}, NULL, NULL);
  for (guint i = first; i < end && play->violation == NULL; i++)
    if (search_play_allows(play, &history->steps[i]))
      search_play_step(&play, &history->steps[i], NULL, NULL);
    else
      play->violation = "the history has an impossible step";
  return play;
}

/* ---- All histories ---- */

static gboolean is_new_state(Search *search, const SearchPlay *play, SearchStepEnd end) {
  const guint64 hash =
      (search->options.is_coarse ? search_coarse_hash : search_state_hash)(play, end);
  guint64 at = hash % STATES_MAX;
  while (search->states[at] != 0 && search->states[at] != hash)
    at = (at + 1) % STATES_MAX;
  if (search->states[at] != 0)
    return FALSE;
  search->states[at] = hash;
  g_assert_cmpuint(++search->n_states, <, STATES_MAX / 10 * 9);
  return TRUE;
}

static SearchStep *last_step(Search *search) {
  return &search->current.steps[search->current.n - 1];
}

/* Queues search->current with another end of its last step. */
static void enqueue(Search *search, SearchStepEnd end, guint point) {
  g_assert_cmpuint(search->tail, <, QUEUE_MAX);
  SearchHistory *history = &search->queue[search->tail++];
  *history = search->current;
  history->steps[history->n - 1].end = (guint8)end;
  history->steps[history->n - 1].point = (guint8)point;
}

static void at_crash_point(const SearchPlay *play, guint point, gpointer data) {
  Search *search = data;
  if (point == SEARCH_POINT_SOON) {
    search->is_new_soon = search->options.is_coarse && is_new_state(search, play, END_SOON);
    return;
  }
  if (is_new_state(search, play, END_KILL))
    enqueue(search, END_KILL, point);
  guint volatile_commits = 0;
  for (guint i = 1; i <= play->harness->nodes; i++)
    volatile_commits += mem_disk_volatile_commits(play->harness->node[i].disk);
  g_autoptr(SearchPlay) stopped = volatile_commits > 0 ? search_play_crash(play, TRUE) : NULL;
  if (stopped != NULL && is_new_state(search, stopped, END_POWER))
    enqueue(search, END_POWER, point);
}

/* Returns TRUE if the step leaves something for a later one to disturb, and otherwise does nothing of
 * interest: a corrupt row is simply repaired, and a change that a node has missed is sent again. */
static gboolean needs_successor(const SearchStep *step) {
  return step->kind == STEP_CORRUPT || step->kind == STEP_GARBLE ||
         (search_step_is_change(step) && step->nodes != 0);
}

/* Takes and checks the last step of search->current, and queues the history with each of the step's
 * ends. A crash is checked by the start that follows it, so a history does not end with one. Frees
 * `play`. */
static void take_last_step(Search *search, SearchPlay *play) {
  SearchStep *step = last_step(search);
  const gboolean goes_on = search->current.n < search->options.depth && step->kind != STEP_SILENT;
  step->end = search_play_would_run(play, step) ? END_REST : END_NONE;
  search_play_step(&play, step, goes_on ? at_crash_point : NULL, search);
  const gboolean is_new =
      goes_on && ((!search->options.is_coarse && !search_play_is_at_rest(play)) ||
                  is_new_state(search, play, step->end));
  if (step->end == END_NONE) {
    search_play_free(play);
  } else {
    search->n_histories++;
    if (!finish(search, play))
      return;
  }
  if (is_new)
    enqueue(search, step->end, 0);
  if (goes_on && step->end == END_REST && (!search->options.is_coarse || search->is_new_soon))
    enqueue(search, END_SOON, 0);
}

/* Extends the first history of the queue by each step. Only its last run has to be repeated. */
static void extend_next(Search *search) {
  const SearchHistory history = search->queue[search->head];
  const guint parts = history.n + 1u == search->options.depth ? MAX(search->options.parts, 1) : 1;
  if ((search->head + search->options.first_seed) % parts != 0) {
    search->head++;
    return;
  }
  guint last_run = history.n;
  while (last_run > 0 && (history.steps[last_run - 1].end == END_SOON ||
                          history.steps[last_run - 1].end == END_REST))
    last_run--;
  g_autoptr(SearchPlay) stopped = last_run > 0 ? play_steps(search->origin, &history, 0, last_run)
                                               : search_play_crash(search->origin, FALSE);
  g_autoptr(SearchPlay) before = play_steps(stopped, &history, last_run, history.n);
  while (search->next_step < search->steps->len && !is_over(search)) {
    const SearchStep *step = &g_array_index(search->steps, SearchStep, search->next_step++);
    const gboolean is_last = history.n + 1u == search->options.depth;
    const gboolean has_changed = search->options.is_coarse && before->outcomes.n_changes > 0;
    if (!search_play_allows(before, step) || (has_changed && search_step_is_change(step)) ||
        (is_last && (needs_successor(step) || !search_play_would_run(before, step))))
      continue;
    search->current = history;
    search->current.steps[search->current.n++] = *step;
    take_last_step(search, play_steps(stopped, &history, last_run, history.n));
  }
  search->head++;
  search->next_step = 0;
}

/* ---- Random histories ---- */

/* Draws the kind first, so that the kinds with many variants do not displace the others. Returns
 * FALSE if the play allows no step. */
static gboolean draw_step(const Search *search, const SearchPlay *play, SimRandom *random,
                          SearchStep *out) {
  static const guint8 kinds[] = {STEP_PUT,     STEP_PUT,     STEP_DELETE, STEP_RENAME, STEP_START,
                                 STEP_START,   STEP_START,   STEP_START,  STEP_DOWN,   STEP_DOWN,
                                 STEP_STOP,    STEP_CORRUPT, STEP_GARBLE, STEP_ERASE,  STEP_EVICT,
                                 STEP_REPLACE, STEP_SILENT};
  for (guint tries = 0; tries < 100; tries++) {
    const guint kind = kinds[sim_random_below(random, G_N_ELEMENTS(kinds))];
    guint n = 0;
    for (guint i = 0; i < search->steps->len; i++) {
      const SearchStep *step = &g_array_index(search->steps, SearchStep, i);
      if (step->kind == kind && search_play_allows(play, step) &&
          sim_random_below(random, ++n) == 0)
        *out = *step;
    }
    /* Damage is most dangerous late in a history, and silence ends it. */
    const gboolean is_early = sim_random_below(random, search->options.depth) > search->current.n;
    if (n > 0 && !(is_early && kind >= STEP_SILENT))
      return TRUE;
  }
  return FALSE;
}

static void draw_end(const SearchPlay *play, SimRandom *random, SearchStep *step) {
  static const guint8 ends[] = {END_SOON, END_SOON, END_SOON, END_REST, END_REST,
                                END_KILL, END_KILL, END_KILL, END_KILL, END_POWER};
  if (step->kind == STEP_SILENT)
    step->end = END_REST;
  else if (search_play_would_run(play, step))
    step->end = ends[sim_random_below(random, G_N_ELEMENTS(ends))];
  const guint points = (search_step_is_change(step) ? 4 : 10) * play->harness->nodes;
  step->point = step->end >= END_KILL ? (guint8)sim_random_below(random, points) : 0;
}

static void play_random(Search *search) {
  SimRandom random = {search->options.first_seed + search->n_histories++};
  SearchHistory *history = &search->current;
  history->n = 0;
  SearchPlay *play = play_steps(search->origin, history, 0, 0);
  SearchStep step;
  while (history->n < search->options.depth && draw_step(search, play, &random, &step)) {
    draw_end(play, &random, &step);
    history->steps[history->n++] = step;
    search_play_step(&play, &step, NULL, NULL);
  }
  finish(search, play);
}

/* ---- Running the search ---- */

static void run_child(Search *search) {
  int status = 0;
  fflush(stdout);
  const pid_t child = fork();
  g_assert(child >= 0);
  if (child == 0) {
    setrlimit(RLIMIT_CPU, &(struct rlimit){CHILD_CPU_SECONDS, CHILD_CPU_SECONDS});
    for (const guint64 end = search->n_histories + HISTORIES_PER_CHILD;
         search->n_histories < end && !is_over(search);)
      (search->options.histories != 0 ? play_random : extend_next)(search);
    _exit(0);
  }
  g_assert(waitpid(child, &status, 0) == child);
  if (status != 0)
    report(search, "the store crashes or hangs");
}

static gboolean are_valid(const SearchOptions *options, SearchHistory *out_replay) {
  if (options->replicas < 2 || options->replicas > options->nodes ||
      options->nodes > SEARCH_NODES_MAX || options->depth > SEARCH_STEPS_MAX) {
    g_printerr("sim: a search needs 2 <= --replicas <= --nodes <= %d, and at most %d steps\n",
               SEARCH_NODES_MAX, SEARCH_STEPS_MAX);
    return FALSE;
  }
  if (options->replay != NULL && !search_history_parse(options->replay, out_replay)) {
    g_printerr("sim: --replay needs steps as described in tests/sim/search/step.h\n");
    return FALSE;
  }
  return TRUE;
}

int search_run(const SearchOptions *options) {
  Search *search = mmap(NULL, sizeof *search, PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  g_assert(search != MAP_FAILED);
  if (!are_valid(options, &search->current))
    return 2;
  setvbuf(stdout, NULL, _IOLBF, 0);
  search->options = *options;
  search->steps = search_steps_new(options->nodes, options->only);
  search->origin = search_play_new(options->nodes, options->replicas, options->replay != NULL);
  if (options->replay != NULL) {
    search->n_histories = 1;
    finish(search, play_steps(search->origin, &search->current, 0, search->current.n));
  } else {
    search->tail = 1; /* The queue begins with the empty history. */
    while (!is_over(search))
      run_child(search);
  }
  printf("1..1\n%s 1 - %u/%u, up to %u steps: %" G_GUINT64_FORMAT " histories, %" G_GUINT64_FORMAT
         " states, %" G_GUINT64_FORMAT " failed\n",
         search->n_failures > 0 ? "not ok" : "ok", options->nodes, options->replicas,
         options->replay != NULL ? search->current.n : options->depth, search->n_histories,
         search->n_states, search->n_failures);
  return search->n_failures > 0;
}

const char *search_replay(guint nodes, guint replicas, const char *steps) {
  SearchHistory history;
  g_assert_true(search_history_parse(steps, &history));
  g_autoptr(SearchPlay) origin = search_play_new(nodes, replicas, FALSE);
  g_autoptr(SearchPlay) play = play_steps(origin, &history, 0, history.n);
  search_play_finish(play);
  harness_log = NULL;
  return play->violation;
}
