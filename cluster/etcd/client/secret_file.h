/* secret_file.h - reads a file that holds a password or a key. */
#pragma once

#include <glib.h>

/* Returns the newly allocated content of the file `path` without a byte-order mark and trailing
 * line breaks. Error messages name the mount option `option`, and never include the secret. */
char *secret_file_read(const char *option, const char *path, GError **error);
