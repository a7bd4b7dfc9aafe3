/* secret_file.c - reads a file that holds a password or a key. */
#include "cluster/etcd/client/secret_file.h"

#include "cluster/engine.h"

#include <string.h>

char *secret_file_read(const char *option, const char *path, GError **error) {
  g_autofree char *text = NULL;
  gsize length;
  if (!g_file_get_contents(path, &text, &length, error)) {
    g_prefix_error(error, "%s: ", option);
    return NULL;
  }
  if (strlen(text) != length) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
                "%s: the file contains null bytes, as UTF-16 does; save it as UTF-8", option);
    return NULL;
  }
  while (length > 0 && (text[length - 1] == '\n' || text[length - 1] == '\r'))
    text[--length] = '\0';
  const char *mark = "\xef\xbb\xbf";
  return g_strdup(g_str_has_prefix(text, mark) ? text + strlen(mark) : text);
}
