/* trace_summary.c - selects and prints the relevant lines from the trace of a failed run. */
#include "trace_summary.h"

#include <string.h>

#define KEYS_MAX 4
#define SUMMARY_LINE_MAX 600

typedef struct {
  char *key[KEYS_MAX];
  guint n_keys;
  GQueue key_lines, events, last; /* The selected lines of each section, oldest first. */
  guint n;                        /* Maximum number of lines in each section. */
} Summary;

/* ---- Finding the keys in a failure message ---- */

static void add_key(Summary *summary, const char *word) {
  g_autofree char *key = g_strndup(word, strcspn(word, "@:,"));
  for (guint i = 0; i < summary->n_keys; i++)
    if (strcmp(summary->key[i], key) == 0)
      return;
  if (strlen(key) >= 2 && summary->n_keys < KEYS_MAX)
    summary->key[summary->n_keys++] = g_steal_pointer(&key);
}

/* Extracts keys from the failure message. A key appears before a version, as in "hot0@17", or in
 * the description of an operation, as in "op 17 write hot0 by ...". */
static void find_keys(Summary *summary, const char *why) {
  g_auto(GStrv) words = g_strsplit_set(why, " \n", -1);
  for (guint i = 0; words[i] != NULL; i++) {
    const char *version = strchr(words[i], '@');
    gboolean in_directory = strchr(words[i], '/') != NULL && g_ascii_isalpha(words[i][0]) &&
                            strstr(words[i], ".db") == NULL;
    if ((version != NULL && version > words[i]) || in_directory)
      add_key(summary, words[i]);
    if (strcmp(words[i], "by") != 0 || i < 3)
      continue;
    /* The keys are the words between "op N kind" and "by". */
    for (guint j = i - 1; j + 4 > i && j > 0; j--)
      if (strcmp(words[j], "->") != 0 && g_ascii_isalpha(words[j][0]) && j + 1 >= i - 2 &&
          (j == i - 1 || strcmp(words[j + 1], "->") == 0))
        add_key(summary, words[j]);
  }
  if (summary->n_keys == 0 && strchr(why, ':') != NULL && g_ascii_isalpha(why[0]))
    add_key(summary, why);
}

/* ---- lines ---- */

static gboolean names_a_key(const Summary *summary, const char *line) {
  if (strstr(line, "read of ") != NULL)
    return FALSE;
  for (guint i = 0; i < summary->n_keys; i++) {
    gsize len = strlen(summary->key[i]);
    for (const char *at = strstr(line, summary->key[i]); at != NULL;
         at = strstr(at + 1, summary->key[i]))
      if (!g_ascii_isalnum(at[len]) && at[len] != '/' && at > line && !g_ascii_isalnum(at[-1]))
        return TRUE;
  }
  return FALSE;
}

static gboolean is_event(const char *line) {
  static const char *const marks[] = {" fault",       " log: ",     " daemon ",      " power ",
                                      " crashes",     " opens: ",   " wiped",        " reverts ",
                                      " idle after ", " status: ",  " damage",       " quarantined",
                                      " clients ",    " history: ", " has stopped: "};
  for (guint i = 0; i < G_N_ELEMENTS(marks); i++)
    if (strstr(line, marks[i]) != NULL)
      return TRUE;
  return FALSE;
}

static void keep(GQueue *lines, const char *line, guint n) {
  g_queue_push_tail(lines, g_strdup(line));
  if (lines->length > n)
    g_free(g_queue_pop_head(lines));
}

static void print_lines(GQueue *lines, const char *title, FILE *out) {
  if (lines->length > 0)
    fprintf(out, "# %s\n", title);
  for (char *line; (line = g_queue_pop_head(lines)) != NULL; g_free(line))
    fprintf(out, "  %s\n", line);
}

void sim_trace_summary_print(FILE *trace, const char *why, guint n, FILE *out) {
  Summary summary = {.n = n};
  char line[SUMMARY_LINE_MAX];
  find_keys(&summary, why);
  rewind(trace);
  while (fgets(line, sizeof line, trace) != NULL) {
    g_strchomp(line);
    if (is_event(line))
      keep(&summary.events, line, n);
    if (names_a_key(&summary, line))
      keep(&summary.key_lines, line, n);
    keep(&summary.last, line, n);
  }
  fprintf(out, "# Each line has the time in seconds and an event.\n"
               "# #C pairs a request with its reply. KEY@T is the version of KEY with "
               "timestamp T.\n# The brackets after an operation contain its outcome and status.\n");
  print_lines(&summary.events,
              "the latest faults, process starts and exits, and log messages:", out);
  for (guint i = 0; i < summary.n_keys; i++)
    fprintf(out, "# key: %s\n", summary.key[i]);
  print_lines(&summary.key_lines, "the latest events that concern these keys:", out);
  print_lines(&summary.last, "the last lines of the trace:", out);
  for (guint i = 0; i < summary.n_keys; i++)
    g_free(summary.key[i]);
}
