/* key.c - checks the path of a key, and binds a step to its directory. See key.h. */
#include "fs/cli/client/key.h"

#include "fs/cli/client/explain.h"
#include "fs/cli/client/own_locks.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

/* ---- Checks ---- */

gboolean cli_is_within(const char *path, const char *dir) {
  return qfs_path_is_within(path, dir);
}

gboolean cli_key_check_reserved(const char *key, const char *path, GError **error) {
  if (strcmp(key, ".quorumfs") != 0 && !g_str_has_prefix(key, ".quorumfs/"))
    return TRUE;
  return cli_set_failure(error, CLI_CODE_NOT_A_KEY, CLI_REASON_INVALID_KEY,
                         "%s: the name .quorumfs is reserved", path);
}

gboolean cli_key_is_too_long(const char *key) {
  for (const char *name = key; *name != '\0';) {
    const gsize len = strcspn(name, "/");
    if (len > QFS_NAME_MAX)
      return TRUE;
    name += len + (name[len] == '/');
  }
  return strlen(key) > QFS_PATH_MAX;
}

gboolean cli_key_check_name(const CliStore *store, const char *key, const char *path, CliKeyUse use,
                            GError **error) {
  if (!cli_key_check_reserved(key, path, error))
    return FALSE;
  const gboolean changes_this_key = use != CLI_USE_READ && use != CLI_USE_CHANGE_BELOW;
  if (changes_this_key && !cli_store_check_uncovered(store, key, error))
    return FALSE;
  return !cli_key_is_too_long(key) || cli_set_errno(error, path, ENAMETOOLONG, NULL);
}

/* Returns the errno value with which the type of an existing file rules out `use`, or 0. */
static int check_type(const CliPath *found, CliKeyUse use) {
  const gboolean is_directory = S_ISDIR(found->st.stx_mode);
  if (use == CLI_USE_CHANGE_BELOW)
    return is_directory ? 0 : ENOTDIR;
  return is_directory && use != CLI_USE_DELETE_ANY ? EISDIR : 0;
}

/* The daemon can replace or delete a file whose record is unreadable. That file may be a link, but the
 * daemon follows none. */
static gboolean is_left_to_daemon(const CliPath *found, CliKeyUse use) {
  const gboolean is_last_name = strchr(found->rest, '/') == NULL;
  return use != CLI_USE_CHANGE_BELOW && is_last_name && found->error != ENOTDIR &&
         found->error != EACCES;
}

gboolean cli_key_check(const CliStore *store, const CliPath *found, const char *path, CliKeyUse use,
                       GError **error) {
  if (!cli_key_check_name(store, found->key, path, use, error))
    return FALSE;
  if (found->error != 0) {
    if (found->error == ENOENT || is_left_to_daemon(found, use))
      return TRUE;
    return cli_set_errno(error, path, found->error,
                         cli_explain(store, CLI_WHILE_PREPARING, found->error));
  }
  const int clash = check_type(found, use);
  if (clash != 0)
    return cli_set_errno(error, path, clash, NULL);
  return use != CLI_USE_PUT || cli_check_own_lock(path, &found->st, error);
}

/* ---- Directories ---- */

QfsAnchor cli_anchor_above(const char *key, guint64 ino) {
  QfsAnchor anchor = {.ino = ino};
  for (const char *at = key; *at != '\0'; at++)
    anchor.depth += *at == '/';
  return anchor;
}

QfsAnchor cli_path_anchor(const CliPath *found) {
  g_autofree char *first = cli_path_first_name(found);
  return cli_anchor_above(first, found->dir_ino);
}

char *cli_path_first_name(const CliPath *found) {
  return g_strndup(found->key, (gsize)(found->rest - found->key) + strcspn(found->rest, "/"));
}

int cli_path_make_parents(CliPath *found) {
  for (const char *slash; (slash = strchr(found->rest, '/')) != NULL; found->rest = slash + 1) {
    g_autofree char *name = g_strndup(found->rest, (gsize)(slash - found->rest));
    if (mkdirat(found->dir, name, 0777) != 0 && errno != EEXIST)
      return errno;
    g_auto(CliFd) above = found->dir;
    struct stat st;
    found->dir = cli_open_below(above, name, O_PATH | O_DIRECTORY);
    if (found->dir < 0 || fstat(found->dir, &st) != 0)
      return errno;
    found->dir_ino = st.st_ino;
  }
  return 0;
}

void cli_path_let_go(CliPath *found) {
  cli_fd_replace(&found->file, -1);
}
