/* step.h - the steps of which a short history consists, and their text form.
 *
 * A history concerns two keys. It begins with a running, idle store in which "a" exists on the
 * first K nodes and "b", which belongs on the last K nodes, is absent. A step is written as four
 * words, with "-" for an unused one, and steps are separated by commas:
 *
 *   rename a 3 soon, down - 1 kill@9, corrupt a 2 -, start - 3 rest
 *
 * The words are the kind, the key, a set of nodes and the end of the step. The functions are pure.
 */
#pragma once

#include <glib.h>

#define SEARCH_STEPS_MAX 12
#define SEARCH_NODES_MAX 7
#define SEARCH_KEYS 2

typedef enum {
  /* Changes. The nodes miss the change until it is sent again. */
  STEP_PUT,
  STEP_DELETE,
  STEP_TIE,    /* Deletes the first value with its own timestamp. Taken only if it is asked for. */
  STEP_RENAME, /* Renames the key to the other one. */
  /* Outages. */
  STEP_START,  /* The daemon starts without the nodes. */
  STEP_DOWN,   /* From now on, exactly these nodes are down. */
  STEP_STOP,   /* The operator takes the node down. It answers until the store lets it go. */
  STEP_SILENT, /* All nodes return, but this one never answers. The history ends here. */
  /* Damage. All damage in one history is to the same node, and may happen between two runs. */
  STEP_CORRUPT, /* The data of the key's row is corrupted. Its timestamp and birth stay known. */
  STEP_GARBLE,  /* The page of that row is corrupted, so only its sequence number stays known. */
  STEP_ERASE,   /* The disk is emptied. */
  STEP_EVICT,   /* The node goes down and is evicted. A stopped daemon first starts without it. */
  STEP_REPLACE, /* Likewise, and then the node returns. */
  STEP_KINDS
} SearchStepKind;

typedef enum {
  END_NONE,  /* The daemon is not running, so no time passes. */
  END_SOON,  /* The next step follows after the messages of this one, but before any sync round. */
  END_REST,  /* The next step follows once the store has nothing to do and both keys were read. */
  END_KILL,  /* The daemon is killed at the crash point `point`. */
  END_POWER, /* The power fails at the crash point `point`. */
  STEP_ENDS
} SearchStepEnd;

typedef struct {
  guint8 kind, key, nodes, end;
  /* The crash points of a step are numbered from 0. One follows each event that changes a disk or
   * answers a request. */
  guint8 point;
} SearchStep;

typedef struct {
  guint8 n;
  SearchStep steps[SEARCH_STEPS_MAX];
} SearchHistory;

static inline gboolean search_step_is_change(const SearchStep *step) {
  return step->kind <= STEP_RENAME;
}

static inline gboolean search_step_is_damage(const SearchStep *step) {
  return step->kind >= STEP_CORRUPT;
}

/* Returns a new array of every SearchStep for a store with this many nodes, with END_NONE. If `only`
 * is not NULL, it lists the names of the kinds, separated by commas. Steps with two nodes then also
 * need the word "pairs", and changes that miss a node the word "misses". */
GArray *search_steps_new(guint nodes, const char *only);
/* These two functions return newly allocated text. */
char *search_step_text(const SearchStep *step);
char *search_history_text(const SearchHistory *history);
/* Returns FALSE if `text` is not a history. */
gboolean search_history_parse(const char *text, SearchHistory *out);
