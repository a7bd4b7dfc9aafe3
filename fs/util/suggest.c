/* suggest.c - finds the candidate with the smallest edit distance from a mistyped word. */
#include "fs/util/suggest.h"

#include <string.h>

enum { CHARACTERS_PER_EDIT = 3, MAX_EDITS = 3, MIN_PREFIX = 3 };

static gboolean same_letter(char a, char b) {
  return g_ascii_tolower(a) == g_ascii_tolower(b);
}

/* Returns the optimal string alignment distance. Cell (i, j) of the table holds the distance
 * between the first i characters of `a` and the first j characters of `b`. */
static gsize edit_distance(const char *a, const char *b) {
  const gsize rows = strlen(a) + 1, columns = strlen(b) + 1;
  g_autofree gsize *table = g_new0(gsize, rows * columns);
  for (gsize i = 0; i < rows; i++) {
    for (gsize j = 0; j < columns; j++) {
      gsize best = MAX(i, j);
      if (i > 0 && j > 0) {
        best = table[(i - 1) * columns + j - 1] + (same_letter(a[i - 1], b[j - 1]) ? 0 : 1);
        best = MIN(best, table[(i - 1) * columns + j] + 1);
        best = MIN(best, table[i * columns + j - 1] + 1);
      }
      if (i > 1 && j > 1 && same_letter(a[i - 1], b[j - 2]) && same_letter(a[i - 2], b[j - 1]))
        best = MIN(best, table[(i - 2) * columns + j - 2] + 1);
      table[i * columns + j] = best;
    }
  }
  return table[rows * columns - 1];
}

const char *qfs_suggest(const char *word, const char *const *candidates) {
  const gsize length = strlen(word);
  gsize limit = CLAMP(length / CHARACTERS_PER_EDIT, 1, MAX_EDITS) + 1;
  const char *nearest = NULL, *completion = NULL;
  for (; *candidates != NULL; candidates++) {
    const gsize distance = edit_distance(word, *candidates);
    /* Require fewer edits than the word has characters. Otherwise a very short word would match
     * a candidate that has nothing in common with it. */
    if (distance < limit && distance < length) {
      limit = distance;
      nearest = *candidates;
    }
    if (completion == NULL && length >= MIN_PREFIX &&
        g_ascii_strncasecmp(word, *candidates, length) == 0)
      completion = *candidates;
  }
  return nearest != NULL ? nearest : completion;
}
