/* states.c - the directories .quorumfs/at and .quorumfs/snapshots. See states.h. */
#include "fs/cli/client/states.h"

#include "fs/cli/client/control_files.h"
#include "fs/util/snapshot_name.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

static int open_in(const CliStore *store, const char *dir, const char *below, int flags) {
  g_autofree char *path = g_build_filename(dir, below, NULL);
  return cli_open_control(store, path, flags);
}

int cli_states_open(const CliStore *store, const char *path, int flags) {
  return open_in(store, QFS_AT_NAME, path, flags);
}

int cli_states_open_named(const CliStore *store, const char *name, int flags) {
  return open_in(store, QFS_SNAPSHOTS_NAME, name, flags);
}

char *cli_states_resolve(const CliStore *store, const char *name, GError **error) {
  g_auto(CliFd) at = cli_states_open(store, "", O_PATH);
  char target[PATH_MAX] = "";
  if (at >= 0 && readlinkat(at, name, target, sizeof target - 1) >= 0)
    return g_path_get_basename(target);
  if (errno == EINVAL) /* It is a directory. */
    return g_strdup(name);
  cli_set_errno(error, NULL, errno, NULL);
  return NULL;
}

gboolean cli_states_create_named(const CliStore *store, const char *name, GError **error) {
  g_auto(CliFd) dir = cli_open_control(store, QFS_SNAPSHOTS_NAME, O_PATH);
  if (dir < 0 || mkdirat(dir, name, 0700) != 0)
    return cli_set_errno(error, NULL, errno, NULL);
  return TRUE;
}

gboolean cli_states_delete_named(const CliStore *store, const char *name, GError **error) {
  g_auto(CliFd) dir = cli_open_control(store, QFS_SNAPSHOTS_NAME, O_PATH);
  if (dir < 0 || unlinkat(dir, name, AT_REMOVEDIR) != 0)
    return cli_set_errno(error, NULL, errno, NULL);
  return TRUE;
}
