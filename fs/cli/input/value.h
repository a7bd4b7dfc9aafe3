/* value.h - the values that a command holds until it has checked all of its input.
 *
 * The first few megabytes stay in memory. The rest waits in an unnamed temporary file, which lasts until the
 * process exits or calls cli_values_discard_all. If that file cannot be created, all small values stay in memory.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include <glib.h>

typedef struct {
  GBytes *bytes;  /* NULL if the value is in the temporary file, or if there is no value. */
  guint64 offset; /* Its place in the temporary file. */
  guint64 size;
} CliValue;

/* Returns a value that stays in memory. Takes ownership of `bytes`. */
CliValue cli_value_of(GBytes *bytes);
/* Adds `len` bytes to a value that began as {0}. No other value may grow between two calls for one value.
 * Returns FALSE after printing an error. */
gboolean cli_value_grow(CliValue *value, gconstpointer data, gsize len);
/* Gives up the value that has grown last, and resets it to {0}. */
void cli_value_discard_last(CliValue *value);
/* Frees the space of all values, none of which may be read again. */
void cli_values_discard_all(void);
/* Keeps the later values off the disk, because they belong to an encrypted store. */
void cli_values_stay_in_memory(void);
/* The CliValueReader (client/change.h) of a CliValue. */
gboolean cli_value_read(gconstpointer source, guint64 offset, gsize max, GByteArray *out,
                        GError **error);
