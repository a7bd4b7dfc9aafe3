/* option_values.h - parsers for the types of values that mount options take.
 *
 * Errors: on failure, a parser returns FALSE, leaves *out unchanged, and sets a one-line error
 * in the domain QFS_OPTIONS_ERROR. The `name` parameter is the option's name, for use in that
 * message.
 *
 * Threading: any thread may call these functions.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_OPTIONS_ERROR (qfs_options_error_quark())
GQuark qfs_options_error_quark(void);

/* Sets *error to the formatted message and returns FALSE. */
gboolean qfs_option_fail(GError **error, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* Parses a decimal number from `min` to `max`, inclusive. */
gboolean qfs_option_number(const char *name, const char *value, guint min, guint max, guint *out,
                           GError **error);
/* Parses a number of bytes with an optional suffix K, M, G or T (powers of 1024). */
gboolean qfs_option_size(const char *name, const char *value, guint64 *out, GError **error);
/* Parses a path, expanding a leading "~". Frees the old *out and sets it to the newly allocated
 * absolute path. `what` is "file" or "directory", for the error message. */
gboolean qfs_option_path(const char *name, const char *value, const char *what, char **out,
                         GError **error);

G_END_DECLS
