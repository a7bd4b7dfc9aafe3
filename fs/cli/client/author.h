/* author.h - how commands show who has made a change.
 *
 * `author` is always the text of a QfsAuthorText (storage/record/author.h). Users get the names that they
 * have on this machine. Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/util/json_text.h"
#include "storage/record/author.h"

/* Returns a new value for a member such as "author": an object with "uid", "user" and "host", or null
 * unless a user is known. */
json_t *cli_author_json(const char *author);
/* Returns a newly allocated ASCII word: "NAME" or "UID", followed by any "@HOST", or "expiry" or "unknown". */
char *cli_author_word(const char *author);
/* Likewise for a result of cli_author_json. */
char *cli_author_word_of_json(const json_t *author);
