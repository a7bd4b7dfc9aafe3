/* history.c - finds paths and snapshots for the history commands. See history.h. */
#include "fs/cli/history/history.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/record.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

void cli_fd_close(CliFd fd) {
  const int error = errno;
  close(fd);
  errno = error;
}

void cli_history_clear(CliHistory *history) {
  g_free(history->path);
  g_free(history->root);
  g_free(history->key);
}

int cli_history_fail(const CliHistory *history, const char *what, int error) {
  if (error == EOPNOTSUPP && cli_is_multihost(history->root))
    cli_fail(CLI_CODE_UNSUPPORTED, "%s: " QFS_NO_HISTORY, history->command);
  else
    cli_fail(cli_code(error), "%s: %s: %s", history->command, what,
             error == ESTALE ? "the snapshot or trash entry was deleted while it was being read"
             : error == EPROTO
                 ? "the daemon runs a different version of quorumfs; mount the store again"
                 : g_strerror(error));
  return CLI_FAILED;
}

JsonObject *cli_history_status(const CliHistory *history, JsonParser *parser) {
  g_autoptr(GError) error = NULL;
  JsonObject *status = cli_read_status(history->root, parser, &error);
  if (status == NULL)
    cli_error("%s: %s", history->command, error->message);
  return status;
}

/* ---- Finding a path ---- */

/* Checks access to the history by listing .quorumfs/at, which fails if the engine has no
 * snapshots or this user may not read them. Returns an exit status. */
static int check_access(const CliHistory *history) {
  g_autofree char *path = g_build_filename(history->root, ".quorumfs", QFS_AT_NAME, NULL);
  DIR *entries = opendir(path);
  const int error = entries == NULL || (errno = 0, readdir(entries)) == NULL ? errno : 0;
  if (entries != NULL)
    closedir(entries);
  if (error == EACCES)
    cli_fail(CLI_CODE_DENIED, "%s: only root and the user who mounted the store may read snapshots",
             history->command);
  return error == 0        ? CLI_OK
         : error == EACCES ? CLI_FAILED
                           : cli_history_fail(history, path, error);
}

/* Returns a newly allocated copy of `path`, resolved against $PWD if the working directory no
 * longer exists. The user may want to restore the working directory itself, and the shell still
 * knows its path. */
static char *resolve_in_deleted_cwd(const char *path) {
  g_autofree char *now = getcwd(NULL, 0);
  const char *previous = g_getenv("PWD");
  return now == NULL && path[0] != '\0' && previous != NULL && previous[0] == '/'
             ? g_canonicalize_filename(path, previous)
             : g_strdup(path);
}

int cli_history_find(CliHistory *history, const char *path) {
  history->path = resolve_in_deleted_cwd(path);
  if (!cli_find_target(history->path, TRUE, FALSE, &history->root, &history->key) ||
      cli_is_reserved(history->path, history->key))
    return CLI_FAILED;
  return check_access(history);
}

int cli_open_parent(int top, const char *key) {
  g_auto(GStrv) way = g_strsplit(key, "/", -1);
  int fd = top >= 0 ? fcntl(top, F_DUPFD_CLOEXEC, 0) : -1;
  for (guint i = 0; fd >= 0 && way[i] != NULL && way[i + 1] != NULL; i++) {
    g_auto(CliFd) above = fd;
    fd = openat(above, way[i], CLI_OPEN_DIRECTORY | O_NOFOLLOW);
    if (fd < 0 && (errno == ENOTDIR || errno == ELOOP))
      errno = ENOENT;
  }
  return fd;
}

const char *cli_name_of(const char *key) {
  const char *slash = strrchr(key, '/');
  return slash != NULL ? slash + 1 : key[0] != '\0' ? key : ".";
}

/* ---- Finding a snapshot ---- */

const char *cli_history_when(JsonObject *snapshot) {
  return json_object_get_string_member(
      snapshot, json_object_get_null_member(snapshot, "name") ? "time" : "name");
}

char *cli_history_snapshot_path(const CliHistory *history, const char *name) {
  return g_build_filename(history->root, ".quorumfs", QFS_SNAPSHOTS_NAME, name, NULL);
}

int cli_history_open(const CliHistory *history, const char *when) {
  g_autofree char *named = cli_history_snapshot_path(history, when);
  g_autofree char *automatic =
      g_build_filename(history->root, ".quorumfs", QFS_AT_NAME, when, NULL);
  const int fd = open(named, CLI_OPEN_DIRECTORY);
  return fd >= 0 || errno != ENOENT ? fd : open(automatic, CLI_OPEN_DIRECTORY);
}

static int resolve_time(const CliHistory *history, char **when) {
  const gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
  gint64 time_s;
  g_autofree char *age = g_strconcat("-", *when, NULL);
  const char *time = qfs_snapshot_time_parse(age, now_s, &time_s) ? age : *when;
  if (!qfs_snapshot_time_parse(time, now_s, &time_s)) {
    cli_fail(CLI_CODE_USAGE,
             "%s: invalid time '%s': expected the name of a snapshot, or a time such as 2h or "
             "2026-12-18T10:00:00Z; see 'quorumfs snapshot list' and 'quorumfs %s --help'",
             history->command, *when, history->command);
    return CLI_USAGE;
  }
  g_autofree char *link = g_build_filename(history->root, ".quorumfs", QFS_AT_NAME, time, NULL);
  char target[PATH_MAX] = "";
  const int error = readlink(link, target, sizeof target - 1) < 0 ? errno : 0;
  if (error == EINVAL) /* The exact time of an automatic snapshot is a directory. */
    return CLI_OK;
  if (error == ENOENT)
    cli_fail(CLI_CODE_NOT_FOUND,
             "%s: no snapshot exists at or before %s; see 'quorumfs snapshot list'",
             history->command, *when);
  if (error != 0)
    return error == ENOENT ? CLI_FAILED : cli_history_fail(history, *when, error);
  /* A time without a date, such as "23:59", refers to today. If the user meant yesterday, the
   * parsed time can lie in the future. */
  if (time_s > now_s) {
    cli_fail(CLI_CODE_USAGE,
             "%s: %s is in the future; include the date if you meant an earlier day",
             history->command, *when);
    return CLI_USAGE;
  }
  g_free(*when);
  *when = g_strdup(cli_name_of(target));
  return CLI_OK;
}

int cli_history_resolve(const CliHistory *history, char **when) {
  if (!qfs_name_is_valid(*when, NULL)) {
    cli_fail(CLI_CODE_USAGE, "%s: expected a time or the name of a snapshot, not a path",
             history->command);
    return CLI_USAGE;
  }
  g_autofree char *named = cli_history_snapshot_path(history, *when);
  if (access(named, F_OK) == 0)
    return CLI_OK;
  return errno == ENOENT ? resolve_time(history, when) : cli_history_fail(history, *when, errno);
}

/* ---- Stopping ---- */

volatile sig_atomic_t cli_stopped_by;

static void note_signal(int number) {
  cli_stopped_by = number;
}

void cli_stop_at_signals(void) {
  static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE};
  const struct sigaction action = {.sa_handler = note_signal, .sa_flags = SA_RESTART};
  for (gsize i = 0; i < G_N_ELEMENTS(numbers); i++) {
    struct sigaction before;
    if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
      sigaction(numbers[i], &action, NULL);
  }
}
