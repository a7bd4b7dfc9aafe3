/* play.c - runs the steps of a history and checks the store. */
#include "play.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/idle.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/recovery/degraded_start.h"

#include <stdio.h>

/* Long enough for a recovery and a catch-up, and too short for a retransmission or a sync round. */
#define SOON_US 8000
/* Longer than the timeout of requests and the first retry of a failed node. */
#define REST_US (4 * HARNESS_SECOND)
/* Longer than the longest pause between two retries of a failed node. */
#define WAIT_TIMEOUT_US (40 * HARNESS_SECOND)

static char *key_names[SEARCH_KEYS];
static guint64 first_timestamp;
static gboolean prints_log;

static void log_line(const Harness *harness, const char *line) {
  if (prints_log)
    printf("# %9.4f   %s\n", (double)harness->now_us / HARNESS_SECOND, line);
}

G_GNUC_PRINTF(2, 3) static void note(const SearchPlay *play, const char *format, ...) {
  if (!prints_log)
    return;
  va_list arguments;
  va_start(arguments, format);
  g_autofree char *line = g_strdup_vprintf(format, arguments);
  va_end(arguments);
  log_line(play->harness, line);
}

static void note_disks(const SearchPlay *play) {
  for (guint i = 1; prints_log && i <= play->harness->nodes; i++) {
    g_autofree char *text = harness_disk_text(play->harness, i);
    log_line(play->harness, text);
  }
}

static void violate(SearchPlay *play, const char *violation) {
  if (play->violation == NULL)
    play->violation = violation;
}

SearchPlay *search_play_new(guint nodes, guint replicas, gboolean is_verbose) {
  SearchPlay *play = g_new0(SearchPlay, 1);
  harness_log = log_line;
  Harness *harness = play->harness = harness_new(nodes, replicas);
  for (guint key = 0; key < SEARCH_KEYS; key++)
    g_free(key_names[key]);
  key_names[0] = harness_key(harness, "a", qfs_node_set_all(replicas));
  key_names[1] =
      harness_key(harness, "b", qfs_node_set_all(nodes) & ~qfs_node_set_all(nodes - replicas));
  g_assert_cmpint(harness_put(harness, key_names[0], "v"), ==, QFS_OK);
  harness_wait_idle(harness, qfs_node_set_all(nodes));
  harness_kill(harness);
  first_timestamp = harness_row(harness, 1, key_names[0])->timestamp;
  search_outcomes_init(&play->outcomes);
  prints_log = is_verbose;
  return play;
}

void search_play_free(SearchPlay *play) {
  harness_free(play->harness);
  g_clear_pointer(&play->change, qfs_request_free);
  g_free(play);
}

SearchPlay *search_play_crash(const SearchPlay *play, gboolean loses_power) {
  SearchPlay *next = g_memdup2(play, sizeof *play);
  next->harness = harness_copy(play->harness, loses_power);
  next->change = NULL;
  search_outcomes_crash(&next->outcomes, loses_power);
  return next;
}

/* ---- Letting the store run ---- */

typedef struct {
  SearchPlay *play;
  HarnessCondition is_done; /* May be NULL. */
  SearchCrashPoint at_point;
  gpointer data;
  guint64 disk_changes;
  guint n_points, last_point;
} Watch;

static gboolean has_crashed(const Watch *watch) {
  return watch->n_points > watch->last_point;
}

/* Returns TRUE if the change has just been answered. */
static gboolean take_answer(SearchPlay *play) {
  if (play->change == NULL || !harness_is_answered(play->change))
    return FALSE;
  const QfsStatus status = play->change->status;
  note(play, "the change ends with: %s", qfs_status_name(status));
  g_clear_pointer(&play->change, qfs_request_free);
  /* The store goes on with a change that has timed out. */
  if (status != QFS_UNKNOWN)
    search_outcomes_end_change(&play->outcomes, status == QFS_OK ? CHANGE_MADE : CHANGE_REFUSED);
  return TRUE;
}

/* A request to take a node down waits for a sync round, so it may take effect after a later step has
 * asked for the node again. The operator then repeats that request. */
static void restart_stopped_nodes(Harness *harness) {
  for (guint i = 1; i <= harness->nodes; i++)
    if (harness->coordinator->peer[i].goal != GOAL_UP && !qfs_node_set_has(harness->unavailable, i))
      harness_submit_command(harness, i, QFS_NODE_UP);
}

static gboolean after_event(Harness *harness, gconstpointer data) {
  Watch *watch = (Watch *)data;
  restart_stopped_nodes(harness);
  const guint64 disk_changes = harness_disk_changes(harness);
  if (take_answer(watch->play) || disk_changes != watch->disk_changes) {
    watch->disk_changes = disk_changes;
    if (watch->at_point != NULL && watch->n_points < G_MAXUINT8)
      watch->at_point(watch->play, watch->n_points, watch->data);
    watch->n_points++;
  }
  return has_crashed(watch) || (watch->is_done != NULL && watch->is_done(harness, watch->play));
}

/* Returns TRUE if `is_done` holds, or the crash point is reached, within `time_us`. */
static gboolean run(Watch *watch, gint64 time_us, HarnessCondition is_done) {
  watch->is_done = is_done;
  return has_crashed(watch) ||
         harness_run_at_most(watch->play->harness, time_us, after_event, watch);
}

static gboolean run_unwatched(SearchPlay *play, gint64 time_us, HarnessCondition is_done) {
  return run(&(Watch){.play = play, .last_point = G_MAXUINT}, time_us, is_done);
}

static gboolean is_resting(Harness *harness, gconstpointer play) {
  const QfsCoordinator *c = harness->coordinator;
  return qfs_is_idle(c) && ((const SearchPlay *)play)->change == NULL &&
         g_queue_is_empty(&harness->events) && g_queue_is_empty((GQueue *)&c->damage->queue) &&
         c->view.in_sync == (qfs_node_set_all(harness->nodes) & ~harness->unavailable) &&
         qfs_coordinator_is_quiet(c);
}

gboolean search_play_is_at_rest(const SearchPlay *play) {
  return !search_play_is_running(play) || is_resting(play->harness, play);
}

/* ---- Checks ---- */

static gboolean is_answered(Harness *harness, gconstpointer request) {
  return harness_is_answered(request);
}

/* Reads a key and checks its value. Returns the value, or -1 if the read fails. */
static int read_key(SearchPlay *play, guint key) {
  QfsRequest *get = qfs_request_new(QFS_REQUEST_GET, key_names[key], NULL, NULL);
  harness_submit(play->harness, get);
  harness_run_until(play->harness, is_answered, get);
  take_answer(play);
  const gboolean is_lost = get->status == QFS_OK && qfs_record_is_lost(get->record);
  const int value = get->status == QFS_OK          ? (int)get->record->attr.size
                    : get->status == QFS_NOT_FOUND ? 0
                                                   : -1;
  note(play, "a get of %s gives %d: %s", key_names[key], value, qfs_status_name(get->status));
  qfs_request_free(get);
  const SearchReadResult result =
      value >= 0 ? search_outcomes_read(&play->outcomes, key, (guint)value) : READ_IS_RIGHT;
  if (is_lost)
    violate(play, "a file is declared lost");
  else if (result == READ_IS_WRONG)
    violate(play, "a get misses an acknowledged change, or shows half of a rename");
  else if (result == READ_IS_REVIVED && play->victim == 0)
    violate(play, "a discarded change returns");
  return value;
}

static gboolean accepts_writes(Harness *harness, gconstpointer unused) {
  const QfsCoordinator *c = harness->coordinator;
  return qfs_accepts_writes(c) && qfs_all_writes_durable(c) &&
         qfs_node_set_count(qfs_peers_in(c, PEER_TRUSTED)) >= qfs_write_quorum(harness->replicas);
}

/* Returns TRUE if each replica of the key except `node` has a row that a recovery has discarded. */
static gboolean is_overwritten_elsewhere(const Harness *harness, const char *key, QfsNodeSet node) {
  const QfsCoordinator *c = harness->coordinator;
  const QfsNodeSet owners = qfs_coordinator_owners(c, key);
  for (guint i = 1; i <= harness->nodes; i++) {
    const MemRow *row = mem_disk_row(harness->node[i].disk, key);
    if (qfs_node_set_has(owners & ~node, i) &&
        (row == NULL || qfs_node_set_has(c->view.in_sync, i) ||
         row->record->seq >= c->view.discard_below ||
         qfs_was_durable_when_left(c, i, row->record->seq)))
      return FALSE;
  }
  return (owners & node) != 0;
}

/* Returns TRUE if the store has one of the two reasons that fs/doc/reference.md gives for waiting for
 * a single node. Either it was the only node in sync, or all other replicas of a key have replaced the
 * valid version with a write that was discarded. */
static gboolean needs_node(const Harness *harness, QfsNodeSet node) {
  const QfsCoordinator *c = harness->coordinator;
  for (guint key = 0; key < SEARCH_KEYS; key++)
    if (qfs_coordinator_waits_for(c) == node &&
        is_overwritten_elsewhere(harness, key_names[key], node))
      return TRUE;
  return c->view.in_sync == node;
}

/* Checks that the store does without the one node that does not answer. */
static void check_serves_without(SearchPlay *play, QfsNodeSet node) {
  if (play->victim == 0 && !needs_node(play->harness, node) &&
      !run_unwatched(play, WAIT_TIMEOUT_US, accepts_writes) && !needs_node(play->harness, node))
    violate(play, "the store accepts no writes although only one node is missing");
}

static void check_replicas(SearchPlay *play, guint key, int value) {
  Harness *harness = play->harness;
  const QfsNodeSet owners = qfs_coordinator_owners(harness->coordinator, key_names[key]);
  for (guint i = 1; i <= harness->nodes; i++) {
    const MemRow *row = mem_disk_row(harness->node[i].disk, key_names[key]);
    /* No read has had a reason to meet such a row yet. A scrub would repair it. */
    if (row != NULL && row->placeholder != NULL && !row->record->is_placeholder)
      continue;
    if (!qfs_node_set_has(owners, i) && row != NULL)
      violate(play, "a stray row remains");
    else if (qfs_node_set_has(owners, i) &&
             (row != NULL && qfs_record_exists(row->record) ? (int)row->record->attr.size : 0) !=
                 value)
      violate(play, "the replicas differ");
    else if (row != NULL && row->placeholder != NULL)
      violate(play, "a placeholder remains");
    if (harness_intents(harness, i) > 0)
      violate(play, "an intent remains");
  }
}

static gboolean is_resting_or_waits_for_victim(Harness *harness, gconstpointer data) {
  const SearchPlay *play = data;
  return is_resting(harness, play) ||
         (play->victim != 0 && g_queue_is_empty(&harness->events) &&
          qfs_peer_needs_rebuild(&harness->coordinator->peer[play->victim]) &&
          qfs_coordinator_waits_for(harness->coordinator) == QFS_NODE_BIT(play->victim));
}

void search_play_finish(SearchPlay *play) {
  Harness *harness = play->harness;
  if (play->violation != NULL)
    return;
  note(play, "== all nodes return");
  for (guint i = 1; i <= harness->nodes; i++)
    harness_drop_requests(harness, i, 0);
  harness_set_down(harness, 0);
  run_unwatched(play, WAIT_TIMEOUT_US, is_resting_or_waits_for_victim);
  if (play->victim != 0 && !is_resting(harness, play)) {
    note(play, "== the operator replaces node %u", play->victim);
    harness_set_down(harness, QFS_NODE_BIT(play->victim));
    harness_submit_command(harness, play->victim, QFS_NODE_EVICT);
    run_unwatched(play, SOON_US, NULL);
    harness_set_down(harness, 0);
  }
  if (!run_unwatched(play, WAIT_TIMEOUT_US, is_resting))
    violate(play, "the store does not become idle with all nodes");
  int values[SEARCH_KEYS];
  for (guint key = 0; key < SEARCH_KEYS && play->violation == NULL; key++)
    if ((values[key] = read_key(play, key)) < 0)
      violate(play, "a key cannot be read although all nodes are back");
  if (play->violation == NULL && !run_unwatched(play, WAIT_TIMEOUT_US, is_resting))
    violate(play, "the store does not become idle after the final reads");
  for (guint key = 0; key < SEARCH_KEYS && play->violation == NULL; key++)
    check_replicas(play, key, values[key]);
  note_disks(play);
}

/* ---- Steps ---- */

static gboolean allows_change(const SearchPlay *play, const SearchStep *step) {
  const QfsCoordinator *c = play->harness->coordinator;
  if (c == NULL || !qfs_accepts_writes(c) || play->outcomes.is_changing ||
      (step->kind == STEP_TIE && play->outcomes.n_changes > 0) ||
      (step->kind != STEP_PUT && !search_outcomes_may_exist(&play->outcomes, step->key)))
    return FALSE;
  QfsNodeSet targets = qfs_coordinator_replica_set(c, key_names[step->key]);
  if (step->kind == STEP_RENAME)
    targets |= qfs_coordinator_replica_set(c, key_names[!step->key]);
  /* The change misses at most one node, or reaches only one. */
  return (step->nodes & ~targets) == 0 && step->nodes != targets &&
         (qfs_node_set_count(step->nodes) <= 1 || qfs_node_set_count(targets & ~step->nodes) == 1);
}

gboolean search_play_allows(const SearchPlay *play, const SearchStep *step) {
  const Harness *harness = play->harness;
  const guint node = step->nodes != 0 ? (guint)__builtin_ctz(step->nodes) + 1 : 0;
  const gboolean is_running = search_play_is_running(play);
  if (play->is_over || play->violation != NULL ||
      (search_step_is_damage(step) && play->victim != 0 && play->victim != node))
    return FALSE;
  switch (step->kind) {
  case STEP_START:
    return !is_running;
  case STEP_DOWN:
    return is_running && step->nodes != harness->unavailable;
  case STEP_STOP:
    return is_running && harness->unavailable == 0;
  case STEP_SILENT:
    return is_running && play->victim == 0;
  case STEP_CORRUPT:
  case STEP_GARBLE: {
    const MemRow *row = mem_disk_row(harness->node[node].disk, key_names[step->key]);
    return row != NULL && row->placeholder == NULL;
  }
  case STEP_ERASE:
    return harness->node[node].disk->meta.has_view;
  case STEP_EVICT:
  case STEP_REPLACE:
    return TRUE;
  default:
    return allows_change(play, step);
  }
}

static void request_change(SearchPlay *play, const SearchStep *step) {
  const char *key = key_names[step->key];
  search_outcomes_begin_change(&play->outcomes, step);
  if (step->kind == STEP_PUT) {
    g_autofree char *value = g_strnfill(play->outcomes.last_value, 'v');
    play->change = harness_put_request(key, value);
  } else if (step->kind == STEP_DELETE) {
    play->change = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
    play->change->flags.remove = QFS_REMOVE_MUST_EXIST;
  } else if (step->kind == STEP_TIE) {
    play->change = qfs_request_new(QFS_REQUEST_REMOVE, key, NULL, NULL);
    play->change->flags.remove = QFS_REMOVE_TIMESTAMP;
    play->change->remove.timestamp = first_timestamp;
  } else {
    play->change = harness_two_keys(QFS_REQUEST_RENAME, key, key_names[!step->key]);
  }
  for (guint i = 1; i <= play->harness->nodes; i++)
    if (qfs_node_set_has(step->nodes, i))
      harness_drop_requests(play->harness, i,
                            HARNESS_TYPE(APPLY) | HARNESS_TYPE(INTENT) | HARNESS_TYPE(COMMIT));
  harness_submit(play->harness, play->change);
}

static void begin_step(Watch *watch, const SearchStep *step) {
  SearchPlay *play = watch->play;
  Harness *harness = play->harness;
  const guint node = step->nodes != 0 ? (guint)__builtin_ctz(step->nodes) + 1 : 0;
  if (search_step_is_damage(step))
    play->victim = node;
  switch (step->kind) {
  case STEP_START:
  case STEP_DOWN:
    harness_set_down(harness, step->nodes);
    break;
  case STEP_STOP:
    harness->unavailable |= step->nodes;
    harness_submit_command(harness, node, QFS_NODE_DOWN);
    break;
  case STEP_SILENT:
    harness_drop_requests(harness, node, HARNESS_ALL);
    harness_set_down(harness, 0);
    play->is_over = TRUE;
    break;
  case STEP_CORRUPT:
    mem_disk_corrupt_row(harness->node[node].disk, key_names[step->key]);
    break;
  case STEP_GARBLE:
    mem_disk_corrupt_page(harness->node[node].disk, key_names[step->key]);
    break;
  case STEP_ERASE:
    harness_crash(harness, node);
    mem_disk_erase(harness->node[node].disk);
    break;
  case STEP_EVICT:
  case STEP_REPLACE:
    harness_set_down(harness, harness->unavailable | step->nodes);
    run(watch, SOON_US, NULL);
    if (!has_crashed(watch))
      harness_submit_command(harness, node, QFS_NODE_EVICT);
    if (step->kind == STEP_REPLACE && !run(watch, SOON_US, NULL))
      harness_set_down(harness, harness->unavailable & ~step->nodes);
    break;
  default:
    request_change(play, step);
  }
}

/* Makes the checks at the end of a step that has let the store come to rest. */
static void check_rest(SearchPlay *play, const SearchStep *step) {
  Harness *harness = play->harness;
  if (step->kind == STEP_SILENT)
    check_serves_without(play, step->nodes);
  else if (qfs_node_set_count(harness->unavailable) == 1)
    check_serves_without(play, harness->unavailable);
  if (is_resting(harness, play)) {
    search_outcomes_end_change(&play->outcomes, CHANGE_UNKNOWN);
    search_outcomes_sync(&play->outcomes);
  }
  for (guint key = 0; key < SEARCH_KEYS; key++)
    read_key(play, key);
}

void search_play_step(SearchPlay **play, const SearchStep *step, SearchCrashPoint at_point,
                      gpointer data) {
  Harness *harness = (*play)->harness;
  const gboolean crashes = step->end >= END_KILL;
  Watch watch = {.play = *play,
                 .at_point = at_point,
                 .data = data,
                 .disk_changes = harness_disk_changes(harness) - 1,
                 .last_point = crashes ? step->point : G_MAXUINT};
  if (prints_log) {
    g_autofree char *text = search_step_text(step);
    note(*play, "== %s", text);
  }
  begin_step(&watch, step);
  if (search_play_is_running(*play)) {
    run(&watch, SOON_US, NULL);
    for (guint i = 1; search_step_is_change(step) && i <= harness->nodes; i++)
      harness_drop_requests(harness, i, 0);
    if (at_point != NULL)
      at_point(*play, SEARCH_POINT_SOON, data);
    if (step->end != END_SOON)
      run(&watch, REST_US, is_resting);
    if (step->end == END_REST)
      check_rest(*play, step);
  }
  if (crashes) {
    SearchPlay *next = search_play_crash(*play, step->end == END_POWER);
    search_play_free(*play);
    *play = next;
  }
  note_disks(*play);
}
