/* store_retired.c - writes and reads the marks of a store that `quorumfs copy --move` has replaced.
 *
 * A mark is the line "ID to SUCCESSOR". The one in the store's directory is enough to retire the store. The nodes have
 * their own, because they can be mounted without that directory. Those count only for the store with that ID, so that
 * a retired disk does not stop another store.
 */
#include "cluster/embedded/runtime/store_private.h"

#include "storage/os/plain_file.h"

#include <errno.h>
#include <string.h>

#define TO " to "
#define MARK_BYTES_MAX (2 * PATH_MAX)

static char *read_mark(const char *path, GError **error) {
  char *text = qfs_plain_file_read(path, MARK_BYTES_MAX);
  if (text == NULL)
    qfs_store_set_errno_error(error, "read", path, errno);
  else if (g_str_has_suffix(text, "\n"))
    text[strlen(text) - 1] = '\0';
  return text;
}

static gboolean fail_as_moved(const char *mark, char **out_successor, GError **error) {
  const char *to = strstr(mark, TO), *successor = to != NULL ? to + strlen(TO) : mark;
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG, QFS_MOVED_TO "%s",
              qfs_successor_name(successor));
  if (out_successor != NULL)
    *out_successor = g_strdup(successor);
  return FALSE;
}

gboolean qfs_store_check_not_moved(const char *dir, char **out_successor, GError **error) {
  g_autofree char *path = g_build_filename(dir, QFS_MOVED_FILE, NULL);
  if (qfs_presence(path, NULL) == QFS_ABSENT)
    return TRUE;
  g_autofree char *mark = read_mark(path, error);
  return mark != NULL && fail_as_moved(mark, out_successor, error);
}

gboolean qfs_node_check_not_moved(const char *node_dir, const char *uuid, char **out_successor,
                                  GError **error) {
  g_autofree char *path = g_build_filename(node_dir, QFS_NODE_MOVED_FILE, NULL);
  if (qfs_presence(path, NULL) != QFS_PRESENT)
    return TRUE; /* A failed disk must not stop the store. */
  g_autofree char *mark = read_mark(path, error);
  if (mark == NULL)
    return FALSE;
  return !g_str_has_prefix(mark, uuid) || fail_as_moved(mark, out_successor, error);
}

gboolean qfs_store_write_moved(const char *path, const char *uuid, const char *successor,
                               GError **error) {
  g_autofree char *mark = g_strconcat(uuid, TO, successor, "\n", NULL);
  return g_file_set_contents_full(
      path, mark, -1, G_FILE_SET_CONTENTS_CONSISTENT | G_FILE_SET_CONTENTS_DURABLE, 0644, error);
}
