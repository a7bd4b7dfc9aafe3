/* step.c - lists, prints and parses the steps of a history. */
#include "step.h"

#include <stdio.h>
#include <string.h>

static const char *const kind_names[STEP_KINDS] = {
    "put",    "delete",  "tie",    "rename", "start", "down",    "stop",
    "silent", "corrupt", "garble", "erase",  "evict", "replace",
};
static const char *const end_names[STEP_ENDS] = {"-", "soon", "rest", "kill", "power"};

static gboolean has_key(const SearchStep *step) {
  return search_step_is_change(step) || step->kind == STEP_CORRUPT || step->kind == STEP_GARBLE;
}

static gboolean is_listed(const SearchStep *step) {
  const int n_nodes = __builtin_popcount(step->nodes);
  /* The key "b" comes into being only as the target of a rename. */
  if (step->key != 0 &&
      (!has_key(step) || (search_step_is_change(step) && step->kind != STEP_DELETE)))
    return FALSE;
  if (search_step_is_change(step))
    return TRUE;
  return step->kind == STEP_START || step->kind == STEP_DOWN ? n_nodes <= 2 : n_nodes == 1;
}

static gboolean is_wanted(const SearchStep *step, const char *const *words) {
  return g_strv_contains(words, kind_names[step->kind]) &&
         (search_step_is_change(step)
              ? step->nodes == 0 || g_strv_contains(words, "misses")
              : __builtin_popcount(step->nodes) < 2 || g_strv_contains(words, "pairs"));
}

GArray *search_steps_new(guint nodes, const char *only) {
  g_auto(GStrv) words = only != NULL ? g_strsplit(only, ",", -1) : NULL;
  GArray *steps = g_array_new(FALSE, FALSE, sizeof(SearchStep));
  for (guint kind = 0; kind < STEP_KINDS; kind++)
    for (guint key = 0; key < SEARCH_KEYS; key++)
      for (guint set = 0; set < 1u << nodes; set++) {
        const SearchStep step = {.kind = (guint8)kind, .key = (guint8)key, .nodes = (guint8)set};
        if (is_listed(&step) &&
            (words != NULL ? is_wanted(&step, (const char *const *)words) : kind != STEP_TIE))
          g_array_append_val(steps, step);
      }
  return steps;
}

char *search_step_text(const SearchStep *step) {
  GString *text = g_string_new(kind_names[step->kind]);
  g_string_append_printf(text, " %c %s", has_key(step) ? 'a' + step->key : '-',
                         step->nodes == 0 ? "-" : "");
  for (guint i = 0; i < SEARCH_NODES_MAX; i++)
    if ((step->nodes >> i & 1) != 0)
      g_string_append_c(text, (char)('1' + i));
  g_string_append_printf(text, " %s", end_names[step->end]);
  if (step->end >= END_KILL)
    g_string_append_printf(text, "@%u", step->point);
  return g_string_free(text, FALSE);
}

char *search_history_text(const SearchHistory *history) {
  GString *text = g_string_new(NULL);
  for (guint i = 0; i < history->n; i++) {
    g_autofree char *step = search_step_text(&history->steps[i]);
    g_string_append_printf(text, "%s%s", i > 0 ? ", " : "", step);
  }
  return g_string_free(text, FALSE);
}

static guint8 index_of(const char *const *names, guint8 n, const char *name) {
  guint8 i = 0;
  while (i < n && strcmp(names[i], name) != 0)
    i++;
  return i;
}

static gboolean parse_step(const char *text, SearchStep *out) {
  char kind[16], key, nodes[16], end[16];
  guint8 point = 0;
  if (sscanf(text, " %15s %c %15[-1-7] %15[-a-z]@%hhu", kind, &key, nodes, end, &point) < 4)
    return FALSE;
  *out = (SearchStep){.kind = index_of(kind_names, STEP_KINDS, kind),
                      .key = key == 'b',
                      .end = index_of(end_names, STEP_ENDS, end),
                      .point = point};
  for (const char *digit = nodes; g_ascii_isdigit(*digit); digit++)
    out->nodes |= (guint8)(1 << (*digit - '1'));
  return out->kind < STEP_KINDS && out->end < STEP_ENDS && is_listed(out);
}

gboolean search_history_parse(const char *text, SearchHistory *out) {
  g_auto(GStrv) steps = g_strsplit(text, ",", -1);
  for (out->n = 0; steps[out->n] != NULL; out->n++)
    if (out->n == SEARCH_STEPS_MAX || !parse_step(steps[out->n], &out->steps[out->n]))
      return FALSE;
  return TRUE;
}
