/* outcomes.h - the pairs of values that the two keys of a history may have.
 *
 * A change without an answer may or may not have been made, so a history has a set of possible
 * outcomes. Answers and reads narrow the set. Each outcome holds both keys, so half of a rename
 * matches none. The key "a" begins with the value 1, each put writes the next number, and 0 means
 * that a key is absent. At most one change is in flight.
 *
 * The functions change only their argument and cannot fail.
 */
#pragma once

#include "step.h"

#define SEARCH_OUTCOMES_MAX 64

typedef struct {
  guint8 values[SEARCH_KEYS];
  guint8 n_changes; /* The number of the last change that this outcome includes. */
  guint8 is_hidden; /* A read has shown the store without that change. */
  /* An answer or a read has ruled out this outcome, but a power failure could still bring it back. */
  guint8 is_replaced;
} SearchOutcome;

typedef struct {
  guint8 n, n_changes, last_value;
  gboolean is_changing; /* The change number `n_changes` may still take effect. */
  SearchStep change;
  SearchOutcome all[SEARCH_OUTCOMES_MAX];
} SearchOutcomes;

void search_outcomes_init(SearchOutcomes *outcomes);
/* Returns TRUE if `key` exists in some outcome. */
gboolean search_outcomes_may_exist(const SearchOutcomes *outcomes, guint key);

/* Notes that the change `step` has been requested. A put writes outcomes->last_value. */
void search_outcomes_begin_change(SearchOutcomes *outcomes, const SearchStep *step);

typedef enum { CHANGE_MADE, CHANGE_REFUSED, CHANGE_UNKNOWN } SearchChangeResult;
/* Notes that the change in flight can no longer take effect unless it already has. */
void search_outcomes_end_change(SearchOutcomes *outcomes, SearchChangeResult result);

typedef enum {
  READ_IS_RIGHT,
  READ_IS_REVIVED, /* The value is that of an unacknowledged change that earlier reads lacked. */
  READ_IS_WRONG,
} SearchReadResult;
/* Judges a read of `key`, and narrows the outcomes accordingly. */
SearchReadResult search_outcomes_read(SearchOutcomes *outcomes, guint key, guint value);

/* Notes that all changes so far are durable. */
void search_outcomes_sync(SearchOutcomes *outcomes);
/* Notes the end of the daemon. After a crash, the disks keep all that they have. */
void search_outcomes_crash(SearchOutcomes *outcomes, gboolean loses_power);
