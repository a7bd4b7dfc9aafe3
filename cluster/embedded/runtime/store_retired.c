/* store_retired.c - writes and reads the marks of a store that `quorumfs copy --move` has replaced.
 *
 * A mark is the line "ID to SUCCESSOR". The one in the store's directory decides whether the store is retired. The
 * nodes have their own, which count only for a mount without that directory, and only for the store with that ID.
 */
#include "cluster/embedded/runtime/store_private.h"

#include "storage/os/plain_file.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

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

/* Returns the mark of the node with the index `i`, or NULL. A failed disk must not stop the store. */
static char *read_node_mark(const QfsStore *store, guint i) {
  g_autofree char *path = g_build_filename(store->node_dirs[i], QFS_NODE_MOVED_FILE, NULL);
  g_autofree char *mark = read_mark(path, NULL);
  return mark != NULL && g_str_has_prefix(mark, store->conf.uuid) ? g_steal_pointer(&mark) : NULL;
}

gboolean qfs_store_check_nodes_not_moved(const QfsStore *store, GError **error) {
  for (guint i = 0; i < store->conf.places; i++) {
    g_autofree char *mark = read_node_mark(store, i);
    if (mark != NULL)
      return fail_as_moved(mark, NULL, error);
  }
  return TRUE;
}

void qfs_store_unmark_nodes(const QfsStore *store) {
  for (guint i = 0; i < store->conf.places; i++) {
    g_autofree char *mark = read_node_mark(store, i),
                    *path = g_build_filename(store->node_dirs[i], QFS_NODE_MOVED_FILE, NULL);
    if (mark != NULL)
      unlink(path);
  }
}

gboolean qfs_store_write_moved(const char *path, const char *uuid, const char *successor,
                               GError **error) {
  g_autofree char *mark = g_strconcat(uuid, TO, successor, "\n", NULL);
  return g_file_set_contents_full(
      path, mark, -1, G_FILE_SET_CONTENTS_CONSISTENT | G_FILE_SET_CONTENTS_DURABLE, 0644, error);
}
