/* suggest.h - finds the word that a user probably meant, for "did you mean" messages. The function
 * cannot fail and may be called from any thread. */
#pragma once

#include <glib.h>

/* Returns the element of the NULL-terminated list `candidates` that is most similar to `word`, or
 * NULL if none is close. Of equally similar candidates, it returns the first.
 *
 * A candidate is close if few edits turn `word` into it: one edit for every three characters of
 * `word`, but at least one and at most three. An edit inserts, deletes or replaces a character, or
 * swaps two adjacent ones (the optimal string alignment distance). ASCII case is ignored. If no
 * candidate is that close, the first one that starts with `word` is returned, provided that `word`
 * has at least three characters. */
const char *qfs_suggest(const char *word, const char *const *candidates);
