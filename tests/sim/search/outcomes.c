/* outcomes.c - tracks the possible values of the keys of a history. */
#include "outcomes.h"

#include <string.h>

void search_outcomes_init(SearchOutcomes *outcomes) {
  *outcomes = (SearchOutcomes){.n = 1, .last_value = 1, .all = {{.values = {1, 0}}}};
}

gboolean search_outcomes_may_exist(const SearchOutcomes *outcomes, guint key) {
  for (guint i = 0; i < outcomes->n; i++)
    if (outcomes->all[i].values[key] != 0 && !outcomes->all[i].is_replaced &&
        !outcomes->all[i].is_hidden)
      return TRUE;
  return FALSE;
}

static void add(SearchOutcomes *outcomes, const SearchOutcome *outcome) {
  for (guint i = 0; i < outcomes->n; i++)
    if (memcmp(&outcomes->all[i], outcome, sizeof *outcome) == 0)
      return;
  g_assert(outcomes->n < SEARCH_OUTCOMES_MAX);
  outcomes->all[outcomes->n++] = *outcome;
}

static void remove_if(SearchOutcomes *outcomes,
                      gboolean (*is_removed)(const SearchOutcomes *, const SearchOutcome *)) {
  guint8 n = 0;
  for (guint i = 0; i < outcomes->n; i++)
    if (!is_removed(outcomes, &outcomes->all[i]))
      outcomes->all[n++] = outcomes->all[i];
  outcomes->n = n;
}

static gboolean has_last_change(const SearchOutcomes *outcomes, const SearchOutcome *outcome) {
  return outcome->n_changes == outcomes->n_changes;
}

static gboolean is_replaced(const SearchOutcomes *outcomes, const SearchOutcome *outcome) {
  return outcome->is_replaced;
}

void search_outcomes_begin_change(SearchOutcomes *outcomes, const SearchStep *step) {
  outcomes->is_changing = TRUE;
  outcomes->change = *step;
  outcomes->n_changes++;
  outcomes->last_value += step->kind == STEP_PUT;
  for (guint i = 0, n = outcomes->n; i < n; i++) {
    SearchOutcome next = outcomes->all[i];
    guint8 *value = &next.values[step->key];
    if (step->kind != STEP_PUT && *value == 0)
      continue;
    /* A power failure may lose an earlier change and keep this one. A rename then still moves the
     * value that it has read. */
    if (step->kind == STEP_RENAME && next.is_replaced)
      continue;
    if (step->kind == STEP_RENAME)
      next.values[!step->key] = *value;
    *value = step->kind == STEP_PUT ? outcomes->last_value : 0;
    next.n_changes = outcomes->n_changes;
    add(outcomes, &next);
  }
}

void search_outcomes_end_change(SearchOutcomes *outcomes, SearchChangeResult result) {
  outcomes->is_changing = FALSE;
  if (result == CHANGE_REFUSED)
    remove_if(outcomes, has_last_change);
  for (guint i = 0; result == CHANGE_MADE && i < outcomes->n; i++)
    outcomes->all[i].is_replaced |= !has_last_change(outcomes, &outcomes->all[i]);
}

SearchReadResult search_outcomes_read(SearchOutcomes *outcomes, guint key, guint value) {
  SearchReadResult result = READ_IS_WRONG;
  guint oldest = G_MAXUINT;
  for (guint i = 0; i < outcomes->n; i++) {
    const SearchOutcome *outcome = &outcomes->all[i];
    if (outcome->values[key] == value && !outcome->is_replaced) {
      result = MIN(result, outcome->is_hidden ? READ_IS_REVIVED : READ_IS_RIGHT);
      oldest = MIN(oldest, outcome->n_changes);
    }
  }
  for (guint i = 0; result != READ_IS_WRONG && i < outcomes->n; i++) {
    SearchOutcome *outcome = &outcomes->all[i];
    if (outcome->values[key] == value)
      continue;
    if (outcome->n_changes <= oldest)
      outcome->is_replaced = TRUE;
    else if (!outcomes->is_changing || !has_last_change(outcomes, outcome))
      outcome->is_hidden = TRUE;
  }
  return result;
}

void search_outcomes_sync(SearchOutcomes *outcomes) {
  remove_if(outcomes, is_replaced);
}

void search_outcomes_crash(SearchOutcomes *outcomes, gboolean loses_power) {
  outcomes->is_changing = FALSE;
  for (guint i = 0; loses_power && i < outcomes->n; i++)
    outcomes->all[i].is_replaced = FALSE;
  remove_if(outcomes, is_replaced);
}
