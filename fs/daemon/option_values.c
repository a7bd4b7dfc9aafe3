/* option_values.c - parsers for numbers, sizes and paths in mount options. See option_values.h. */
#include "fs/daemon/option_values.h"

#include "cluster/request.h"

#include <string.h>

GQuark qfs_options_error_quark(void) {
  return g_quark_from_static_string("qfs-options-error");
}

gboolean qfs_option_fail(GError **error, const char *format, ...) {
  va_list args;
  va_start(args, format);
  if (error != NULL)
    *error = g_error_new_valist(QFS_OPTIONS_ERROR, 0, format, args);
  va_end(args);
  return FALSE;
}

gboolean qfs_option_number(const char *name, const char *value, guint min, guint max, guint *out,
                           GError **error) {
  guint64 number;
  if (!g_ascii_string_to_unsigned(value, 10, min, max, &number, NULL))
    return qfs_option_fail(error, "option %s=%s: not a number from %u to %u", name, value, min,
                           max);
  *out = (guint)number;
  return TRUE;
}

gboolean qfs_option_size(const char *name, const char *value, guint64 *out, GError **error) {
  static const char units[] = "KMGT";
  const gsize len = strlen(value);
  const char *unit = len > 0 ? strchr(units, g_ascii_toupper(value[len - 1])) : NULL;
  const guint shift = unit != NULL ? 10 * (guint)(unit - units + 1) : 0;
  g_autofree char *digits = g_strndup(value, len - (unit != NULL));
  guint64 number;
  if (!g_ascii_string_to_unsigned(digits, 10, 0, QFS_VALUE_MAX >> shift, &number, NULL))
    return qfs_option_fail(error, "option %s=%s: not a number of bytes, such as 500M or 10G", name,
                           value);
  *out = number << shift;
  return TRUE;
}

gboolean qfs_option_path(const char *name, const char *value, const char *what, char **out,
                         GError **error) {
  if (*value == '\0')
    return qfs_option_fail(error, "option %s: a %s is missing after '='", name, what);
  /* Expand "~" here. The shell expands it only at the start of a word, and the user does not
   * mean a directory literally named "~". */
  const gboolean is_in_home = strcmp(value, "~") == 0 || g_str_has_prefix(value, "~/");
  g_autofree char *path =
      is_in_home ? g_build_filename(g_get_home_dir(), value + 1, NULL) : g_strdup(value);
  g_free(*out);
  *out = g_canonicalize_filename(path, NULL);
  return TRUE;
}
