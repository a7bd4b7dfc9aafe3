/* watched_path.c - follows the symbolic links in the path of a watch. See watched_path.h. */
#include "fs/cli/watching/watched_path.h"

#include "fs/cli/client/events.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "storage/record/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns the key within `absolute`, or NULL if that lies outside the store. */
static const char *key_in(const CliWatchedPath *path, const char *absolute) {
  const gsize len = strlen(path->top) - 1;
  if (strncmp(absolute, path->top, len) != 0 || (absolute[len] != '/' && absolute[len] != '\0'))
    return NULL;
  return absolute + len + (absolute[len] == '/');
}

static void adopt(CliWatchedPath *path, const CliPath *resolved) {
  g_free(path->key);
  path->key = g_strdup(key_in(path, resolved->absolute));
  for (guint i = 0; i < path->links->len; i++) {
    g_autofree char *below = g_strconcat(path->links->pdata[i], "/", NULL);
    if (g_str_has_prefix(path->key, below)) {
      g_free(path->former_link);
      path->former_link = g_strdup(path->links->pdata[i]);
    }
  }
  g_ptr_array_set_size(path->links, 0);
  g_hash_table_remove_all(path->outside_links);
  for (guint i = 0; i < resolved->followed->len; i++) {
    const char *link = resolved->followed->pdata[i], *key = key_in(path, link);
    if (key != NULL)
      g_ptr_array_add(path->links, g_strdup(key));
    else
      g_hash_table_insert(path->outside_links, g_strdup(link), g_file_read_link(link, NULL));
  }
}

CliWatchedPath *cli_watched_path_new(const char *given, const CliPath *found) {
  CliWatchedPath *path = g_new0(CliWatchedPath, 1);
  /* A relative path must keep its meaning when the working directory is renamed or replaced. */
  g_autofree char *start = *given != '/' ? getcwd(NULL, 0) : NULL;
  g_autofree char *top = g_strndup(found->absolute, (gsize)(found->key - found->absolute));
  path->given = start != NULL ? g_build_filename(start, given, NULL) : g_strdup(given);
  path->top = g_build_filename(top, "/", NULL);
  path->links = g_ptr_array_new_with_free_func(g_free);
  path->outside_links = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free);
  adopt(path, found);
  return path;
}

void cli_watched_path_free(CliWatchedPath *path) {
  if (path == NULL)
    return;
  g_free(path->given);
  g_free(path->top);
  g_free(path->key);
  g_free(path->former_link);
  g_ptr_array_unref(path->links);
  g_hash_table_unref(path->outside_links);
  g_free(path);
}

static gboolean is_switched_outside(const CliWatchedPath *path) {
  GHashTableIter iter;
  gpointer link, target;
  g_hash_table_iter_init(&iter, path->outside_links);
  while (g_hash_table_iter_next(&iter, &link, &target)) {
    g_autofree char *current = g_file_read_link(link, NULL);
    if (g_strcmp0(current, target) != 0)
      return TRUE;
  }
  return FALSE;
}

/* The changing call holds the directory's lock, for which any uncached lookup waits. A name that is too
 * long is never cached. */
void cli_watched_path_await(const CliWatchedPath *path, const char *key) {
  if (key == NULL)
    return;
  g_autofree char *directory = g_path_get_dirname(key), *name = g_strnfill(NAME_MAX + 1, 'x'),
                  *absent = g_build_filename(path->top, directory, name, NULL);
  g_file_test(absent, G_FILE_TEST_EXISTS);
}

gboolean cli_watched_path_is_file_at(const CliWatchedPath *path, const char *key) {
  const gboolean is_target = strcmp(key, path->key) == 0;
  if (!is_target && !g_ptr_array_find_with_equal_func(path->links, key, g_str_equal, NULL))
    return FALSE;
  cli_watched_path_await(path, key);
  g_autofree char *absolute = g_build_filename(path->top, key, NULL);
  struct stat status;
  return lstat(absolute, &status) == 0 ? S_ISREG(status.st_mode) : is_target;
}

/* Returns the deepest existing directory at or above `key`, newly allocated, if the caller may not
 * list it. Otherwise returns NULL. */
static char *find_unlistable(const CliWatchedPath *path, const char *key) {
  g_autofree char *directory = g_build_filename(path->top, key, NULL);
  while (strlen(directory) + 1 >= strlen(path->top)) {
    g_autofree char *inside = g_strconcat(directory, "/.", NULL);
    if (faccessat(AT_FDCWD, inside, R_OK, AT_EACCESS) == 0)
      break;
    if (errno == EACCES)
      return g_steal_pointer(&directory);
    if (errno != ENOENT && errno != ENOTDIR)
      break;
    g_autofree char *missing = directory;
    directory = g_path_get_dirname(missing);
    if (strcmp(directory, missing) == 0)
      break;
  }
  return NULL;
}

/* Prints an error and returns FALSE if the daemon hides the changes of the path, or the switch of a
 * link on its way, from the caller (fs/control/watchers.h). */
static gboolean check_visible(const CliWatchedPath *path) {
  g_autofree char *hidden = find_unlistable(path, path->key);
  for (guint i = 0; hidden == NULL && i < path->links->len; i++) {
    g_autofree char *parent = g_path_get_dirname(path->links->pdata[i]);
    hidden = find_unlistable(path, strcmp(parent, ".") != 0 ? parent : "");
  }
  if (hidden == NULL || cli_events_are_unfiltered(path->top))
    return TRUE;
  cli_fail(CLI_CODE_DENIED,
           "%s: %s: Permission denied; you may not list %s, so its changes are hidden from you",
           cli_run.command, path->given, hidden);
  return FALSE;
}

gboolean cli_watched_path_resolve(CliWatchedPath *path) {
  g_autoptr(CliPath) resolved = cli_resolve(path->given, CLI_PATH_FOLLOW);
  if (resolved == NULL)
    return FALSE;
  const int error = resolved->error;
  if (error != 0 && error != ENOENT && error != ENOTDIR && error != EACCES)
    return TRUE;
  if (key_in(path, resolved->absolute) == NULL) {
    cli_fail(CLI_CODE_FAILED, "%s: %s now leads to %s, which is outside the watched store",
             cli_run.command, path->given, resolved->absolute);
    return FALSE;
  }
  path->has_missed_switch |= is_switched_outside(path);
  adopt(path, resolved);
  return check_visible(path);
}

gboolean cli_watched_path_poll(CliWatchedPath *path, gboolean *out_switched) {
  if (is_switched_outside(path) && !cli_watched_path_resolve(path))
    return FALSE;
  *out_switched = path->has_missed_switch;
  path->has_missed_switch = FALSE;
  return TRUE;
}
