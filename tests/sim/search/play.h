/* play.h - runs the steps of a history on the harness, and checks what the store does.
 *
 * The checks are those of the contract in fs/doc/reference.md, for at most one bad disk:
 * - No read misses an acknowledged change or shows half of a rename.
 * - A change that reads have shown to be absent does not appear later, unless a disk was damaged.
 * - A store with at most one missing node and no damage accepts writes, unless that node has the only
 *   certain copy of some key.
 * - Once all nodes are back, and the damaged one was evicted if the store waits for it, both keys
 *   can be read, their replicas agree, and no stray row or intent is left.
 *
 * A violation is stored in `violation`, and further steps then do nothing. One thread only.
 */
#pragma once

#include "outcomes.h"
#include "tests/sim/scenarios/harness.h"

typedef struct SearchPlay SearchPlay;
/* Called at each crash point of a step. It may call search_play_crash. It is also called with
 * SEARCH_POINT_SOON at the time at which the step would end with END_SOON. */
#define SEARCH_POINT_SOON G_MAXUINT
typedef void (*SearchCrashPoint)(const SearchPlay *play, guint point, gpointer data);

struct SearchPlay {
  Harness *harness;
  SearchOutcomes outcomes;
  guint victim;          /* The node whose disk was damaged, or 0. */
  gboolean is_over;      /* No further step is possible. */
  QfsRequest *change;    /* The change that has not been answered yet, or NULL. */
  const char *violation; /* A static description, or NULL. */
};

/* Returns the stopped store with which all histories begin. With `is_verbose`, all plays of this
 * process print their steps, their reads and the store's log. */
SearchPlay *search_play_new(guint nodes, guint replicas, gboolean is_verbose);
void search_play_free(SearchPlay *play);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(SearchPlay, search_play_free)
/* Returns a new play that continues from a crash of `play`, which itself goes on. For a play that is
 * not running, this is a copy. */
SearchPlay *search_play_crash(const SearchPlay *play, gboolean loses_power);

static inline gboolean search_play_is_running(const SearchPlay *play) {
  return play->harness->coordinator != NULL;
}

/* Returns TRUE if the daemon is stopped, or is idle with all nodes that are not down. */
gboolean search_play_is_at_rest(const SearchPlay *play);

/* Returns TRUE if the daemon runs during `step`. */
static inline gboolean search_play_would_run(const SearchPlay *play, const SearchStep *step) {
  return search_play_is_running(play) || step->kind == STEP_START || step->kind >= STEP_EVICT;
}

/* Returns FALSE if `step` is impossible now, or would do nothing or the same as another step. */
gboolean search_play_allows(const SearchPlay *play, const SearchStep *step);
/* Takes an allowed step. `at_point` may be NULL. A step that ends in a crash replaces *play. If it
 * has fewer crash points than step->point, it crashes after the last one. */
void search_play_step(SearchPlay **play, const SearchStep *step, SearchCrashPoint at_point,
                      gpointer data);
/* Brings all nodes back and makes the final checks. */
void search_play_finish(SearchPlay *play);
