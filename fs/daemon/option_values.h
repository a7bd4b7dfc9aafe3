/* option_values.h - the kinds of values that mount options have.
 *
 * `name` is the option's, for the error, which is one line in QFS_OPTIONS_ERROR. On failure *out is
 * untouched. Any thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_OPTIONS_ERROR (qfs_options_error_quark())
GQuark qfs_options_error_quark(void);

/* Sets *error and returns FALSE. */
gboolean qfs_option_fail(GError **error, const char *format, ...) G_GNUC_PRINTF(2, 3);

gboolean qfs_option_number(const char *name, const char *value, guint min, guint max, guint *out,
                           GError **error);
/* Bytes, or K, M, G or T of them, each 1024 times the one before. */
gboolean qfs_option_size(const char *name, const char *value, guint64 *out, GError **error);
/* Frees *out and sets it to the absolute path. `what`: "file" or "directory". */
gboolean qfs_option_path(const char *name, const char *value, const char *what, char **out,
                         GError **error);

G_END_DECLS
