/* history.c - finds paths and snapshots for the history commands. See history.h. */
#include "fs/cli/history/common/history.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/job.h"
#include "fs/cli/client/states.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/record.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

void cli_history_clear(CliHistory *history) {
  g_free(history->path);
  cli_store_free(history->store);
  g_free(history->key);
  qfs_store_info_free(history->info);
}

static const char *explain(const CliHistory *history, int error) {
  if (error == QFS_ETOODEEP)
    return "the tree has more than " G_STRINGIFY(
        CLI_DEPTH_MAX) " levels, or a path longer than "
                       "256 KiB; move that part away, or name another directory";
  return cli_strerror(history->store, CLI_WHILE_UNDOING, error);
}

static CliReason reason_for(int error) {
  switch (error) {
  case EXDEV:
    return CLI_REASON_INNER_MOUNT;
  case EISDIR:
  case ENOTDIR:
    return CLI_REASON_WRONG_TYPE;
  default:
    return CLI_REASON_NONE;
  }
}

int cli_history_require_snapshots(const CliHistory *history) {
  if (!history->is_multihost)
    return CLI_OK;
  cli_fail(CLI_CODE_UNSUPPORTED, "%s: " QFS_NO_HISTORY, history->command);
  return CLI_FAILED;
}

int cli_history_fail(const CliHistory *history, const char *what, int error) {
  if (error == ESTALE && history->is_multihost)
    cli_refuse(cli_code(error), CLI_REASON_NO_VERSION,
               "%s: %s: the trash entry was discarded, or its data was changed after the deletion "
               "through an open descriptor or another hard link",
               history->command, what);
  else if (error == EAGAIN)
    cli_fail(CLI_CODE_BUSY, "%s: %s: left as it is, because another program is changing it",
             history->command, what);
  else if (error == QFS_EOWNER)
    cli_fail(CLI_CODE_DENIED,
             "%s: %s: restored without its owner or group, and without set-ID bits; only root can "
             "keep them",
             history->command, what);
  else
    cli_refuse(cli_code(error), reason_for(error), "%s: %s: %s", history->command, what,
               explain(history, error));
  return CLI_FAILED;
}

int cli_history_fail_reading(const CliHistory *history, const char *what, int error) {
  if (error != ESTALE || !history->is_multihost)
    return cli_history_fail(history, what, error);
  cli_refuse(
      cli_code(error), CLI_REASON_NO_VERSION,
      "%s: %s: nothing was changed, because etcd has discarded that revision, or the old data of "
      "a large file; the settings compact and gc_delay say how long those last",
      history->command, what);
  return CLI_FAILED;
}

int cli_history_fail_expired(const CliHistory *history, const char *when) {
  g_autofree char *path = qfs_shell_path(history->path),
                  *at = qfs_shell_word(when != NULL ? when : "");
  cli_refuse(
      CLI_CODE_NOT_FOUND, CLI_REASON_EXPIRED,
      "%s: %s: the deadline of that version has passed; to copy its bytes, run: quorumfs undelete "
      "%s%s%s--into DIR %s",
      history->command, history->path, when != NULL ? "--at " : "", when != NULL ? at : "",
      when != NULL ? " " : "", path);
  return CLI_FAILED;
}

void cli_history_append_expiring(GString *text, guint count) {
  if (count > 0)
    g_string_append_printf(text,
                           "%u expiring key%s skipped; name one to restore it with its deadline\n",
                           count, count == 1 ? "" : "s");
}

CliStoreInfo *cli_history_measure(const CliHistory *history) {
  g_autoptr(GError) error = NULL;
  CliStoreInfo *info = cli_job_measure_history(history->store, &error);
  if (info == NULL)
    cli_report_for(history->command, error);
  return info;
}

char *cli_path_word(const char *root, const char *key, gboolean is_directory) {
  g_autofree char *path = g_build_filename(root, key, is_directory ? "/" : "", NULL);
  return qfs_shell_word(path);
}

void cli_set_size(json_t *object, gint64 size) {
  if (size >= 0)
    qfs_json_set_number(object, "size", size);
  else
    json_object_set_new(object, "size", json_null());
}

/* ---- Finding a path ---- */

/* Checks access to the history by opening .quorumfs/at, and by listing it if the store keeps
 * snapshots. Returns an exit status. */
static int check_access(const CliHistory *history) {
  g_auto(CliFd) at = cli_states_open(history->store, "", CLI_OPEN_DIRECTORY);
  char entries[1024];
  if (at >= 0 && (history->is_multihost || getdents64(at, entries, sizeof entries) >= 0))
    return CLI_OK;
  if (errno != EACCES)
    return cli_history_fail(history, history->root, errno);
  cli_fail(CLI_CODE_DENIED, "%s: only root and the user who mounted the store may read %s",
           history->command, history->is_multihost ? "the trash" : "snapshots");
  return CLI_FAILED;
}

/* Returns a newly allocated copy of `path`, which is made absolute if the working directory has been
 * deleted, since the user may want to restore that directory. The kernel still knows its path. That has
 * no links, so a leading ".." can be applied to its text. */
static char *resolve_in_deleted_cwd(const char *path) {
  static const char mark[] = " (deleted)";
  g_autofree char *now = getcwd(NULL, 0);
  g_autofree char *previous =
      now == NULL && errno == ENOENT ? g_file_read_link("/proc/self/cwd", NULL) : NULL;
  if (path[0] == '/' || previous == NULL || !g_str_has_suffix(previous, mark))
    return g_strdup(path);
  previous[strlen(previous) - strlen(mark)] = '\0';
  const char *rest = path;
  for (gsize dots; (dots = strspn(rest, ".")) <= 2 && dots > 0 && strcspn(rest, "/") == dots;)
    rest += dots + strspn(rest + dots, "/");
  g_autofree char *leading = g_strndup(path, (gsize)(rest - path)),
                  *dir = g_canonicalize_filename(leading, previous);
  return g_build_filename(dir, rest, NULL);
}

static int adopt(CliHistory *history, CliStore *store, const char *key) {
  history->store = store;
  history->root = store->path;
  history->key = g_strdup(key);
  history->info = cli_describe_store(history->command, store);
  if (history->info == NULL)
    return CLI_FAILED;
  history->is_multihost = history->info->is_multihost;
  if (check_access(history) != CLI_OK)
    return CLI_FAILED;
  /* The check may have waited until the daemon knew its snapshots. */
  g_autoptr(GError) error = NULL;
  if (!history->is_multihost && !cli_info_refresh(history->info, store, &error))
    return cli_report_for(history->command, error);
  if (history->began_us == 0)
    history->began_us = g_get_real_time();
  history->skew_ms = history->is_multihost ? history->info->etcd.clock_skew_ms : 0;
  history->now_s = (history->began_us / 1000 - history->skew_ms) / 1000;
  return CLI_OK;
}

int cli_history_find(CliHistory *history, const char *path, CliPathFlags flags) {
  history->path = resolve_in_deleted_cwd(path);
  g_autoptr(CliPath) found = cli_find(history->path, flags);
  if (found == NULL || cli_refuse_reserved(history->path, found->key))
    return CLI_FAILED;
  return adopt(history, g_steal_pointer(&found->store), found->key);
}

int cli_history_find_store(CliHistory *history, const char *path, CliAccess access) {
  history->path = cli_choose_mount(history->command, path, access);
  if (history->path == NULL)
    return CLI_USAGE;
  CliStore *store = cli_find_store(history->command, history->path, access, NULL);
  return store != NULL ? adopt(history, store, "") : CLI_FAILED;
}

int cli_open_parent(int top, const char *key) {
  const char *slash = strrchr(key, '/');
  g_autofree char *above = g_strndup(key, slash != NULL ? (gsize)(slash - key) : 0);
  const int fd = top >= 0 ? cli_open_below(top, above, O_PATH | O_DIRECTORY) : -1;
  if (fd < 0 && (errno == ENOTDIR || errno == ELOOP))
    errno = ENOENT;
  return fd;
}

static gint by_name(gconstpointer a, gconstpointer b) {
  return strcmp(*(char *const *)a, *(char *const *)b);
}

GPtrArray *cli_list_names(int dir) {
  struct dirent **entries;
  const int count = scandirat(dir, ".", &entries, NULL, NULL);
  if (count < 0)
    return NULL;
  GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
  for (int i = 0; i < count; i++) {
    if (strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
      g_ptr_array_add(names, g_strdup(entries[i]->d_name));
    free(entries[i]);
  }
  free(entries);
  g_ptr_array_sort(names, by_name);
  return names;
}

gboolean cli_is_too_deep(const char *key) {
  guint depth = 1;
  for (const char *slash = key; (slash = strchr(slash, '/')) != NULL; slash++)
    depth++;
  return depth > CLI_DEPTH_MAX || strlen(key) > CLI_KEY_BYTES_MAX;
}

const char *cli_name_of(const char *key) {
  const char *slash = strrchr(key, '/');
  if (slash != NULL)
    return slash + 1;
  return key[0] != '\0' ? key : ".";
}

/* ---- Finding a snapshot ---- */

int cli_history_change_snapshot(const CliHistory *history, const char *name, gboolean deletes) {
  g_autoptr(GError) error = NULL;
  const gboolean is_done = deletes ? cli_states_delete_named(history->store, name, &error)
                                   : cli_states_create_named(history->store, name, &error);
  return is_done ? 0 : error->code;
}

static int open_named(const CliHistory *history, const char *name, int flags) {
  errno = ENOENT;
  return !history->is_multihost ? cli_states_open_named(history->store, name, flags) : -1;
}

gboolean cli_history_has_snapshot(const CliHistory *history, const char *name) {
  g_auto(CliFd) fd = open_named(history, name, O_PATH);
  return fd >= 0;
}

int cli_history_open(const CliHistory *history, const char *when) {
  if (when == NULL)
    return cli_open_below(history->store->root, "", CLI_OPEN_DIRECTORY);
  const int fd = open_named(history, when, CLI_OPEN_DIRECTORY);
  return fd >= 0 || errno != ENOENT ? fd
                                    : cli_states_open(history->store, when, CLI_OPEN_DIRECTORY);
}

/* The kernel answers for a removed directory by itself: it finds no name there, and lists none. Opening
 * the directory again asks the daemon, which knows the snapshot by its ID. */
int cli_history_check(int top) {
  g_auto(CliFd) root = cli_open_below(top, "", CLI_OPEN_DIRECTORY);
  if (root >= 0)
    return 0;
  return errno == ENOENT ? ESTALE : errno;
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
