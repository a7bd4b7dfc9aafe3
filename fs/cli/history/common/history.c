/* history.c - finds paths and snapshots for the history commands. See history.h. */
#include "fs/cli/history/common/history.h"
#include "fs/cli/client/control_files.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/rpc.h"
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
  json_decref(history->status);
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

json_t *cli_history_status(const CliHistory *history) {
  g_autoptr(GError) error = NULL;
  g_autoptr(json_t) status = cli_read_status(history->store, &error);
  if (status == NULL)
    cli_error("%s: %s", history->command, error->message);
  return g_steal_pointer(&status);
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
  g_auto(CliFd) at = cli_open_control(history->store, QFS_AT_NAME, CLI_OPEN_DIRECTORY);
  char entries[1024];
  const int error =
      at < 0 || (!history->is_multihost && getdents64(at, entries, sizeof entries) < 0) ? errno : 0;
  if (error == EACCES)
    cli_fail(CLI_CODE_DENIED, "%s: only root and the user who mounted the store may read %s",
             history->command, !history->is_multihost ? "snapshots" : "the trash");
  return error == 0        ? CLI_OK
         : error == EACCES ? CLI_FAILED
                           : cli_history_fail(history, history->root, error);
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

/* Only a store in etcd has a clock of its own. */
static gint64 skew_of(json_t *status) {
  json_t *hosts = json_object_get(status, "hosts");
  for (guint i = 0; hosts != NULL && i < qfs_json_length(hosts); i++) {
    json_t *host = json_array_get(hosts, i);
    if (json_is_true(json_object_get(host, "this")))
      return qfs_json_get_number(host, "clock_skew_ms", 0);
  }
  return 0;
}

static int adopt(CliHistory *history, CliStore *store, const char *key) {
  history->store = store;
  history->root = store->path;
  history->is_multihost = cli_is_multihost(store);
  history->key = g_strdup(key);
  if (check_access(history) != CLI_OK || (history->status = cli_history_status(history)) == NULL)
    return CLI_FAILED;
  if (history->began_us == 0)
    history->began_us = g_get_real_time();
  history->skew_ms = skew_of(history->status);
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
  return slash != NULL ? slash + 1 : key[0] != '\0' ? key : ".";
}

/* ---- Finding a snapshot ---- */

const char *cli_history_when(json_t *snapshot) {
  return qfs_json_get_text(snapshot,
                           json_is_null(json_object_get(snapshot, "name")) ? "time" : "name", NULL);
}

json_t *cli_history_snapshot(json_t *status, const char *when) {
  json_t *snapshots = json_object_get(status, "snapshots");
  json_t *found = NULL;
  for (guint i = 0; i < qfs_json_length(snapshots); i++) {
    json_t *snapshot = json_array_get(snapshots, i);
    if (g_strcmp0(cli_history_when(snapshot), when) == 0 &&
        (found == NULL || !json_is_null(json_object_get(snapshot, "name"))))
      found = snapshot;
  }
  return found;
}

int cli_history_change_snapshot(const CliHistory *history, const char *name, gboolean deletes) {
  g_auto(CliFd) dir = cli_open_control(history->store, QFS_SNAPSHOTS_NAME, O_PATH);
  return dir < 0 || (deletes ? unlinkat(dir, name, AT_REMOVEDIR) : mkdirat(dir, name, 0700)) != 0
             ? errno
             : 0;
}

static int open_in(const CliHistory *history, const char *dir, const char *name, int flags) {
  g_autofree char *path = g_build_filename(dir, name, NULL);
  return cli_open_control(history->store, path, flags);
}

static int open_named(const CliHistory *history, const char *name, int flags) {
  errno = ENOENT;
  return !history->is_multihost ? open_in(history, QFS_SNAPSHOTS_NAME, name, flags) : -1;
}

gboolean cli_history_has_snapshot(const CliHistory *history, const char *name) {
  g_auto(CliFd) fd = open_named(history, name, O_PATH);
  return fd >= 0;
}

int cli_history_open(const CliHistory *history, const char *when) {
  if (when == NULL)
    return cli_open_below(history->store->root, "", CLI_OPEN_DIRECTORY);
  const int fd = open_named(history, when, CLI_OPEN_DIRECTORY);
  return fd >= 0 || errno != ENOENT ? fd : open_in(history, QFS_AT_NAME, when, CLI_OPEN_DIRECTORY);
}

/* The kernel answers for a removed directory by itself: it finds no name there, and lists none. Opening
 * the directory again asks the daemon, which knows the snapshot by its ID. */
int cli_history_check(int top) {
  g_auto(CliFd) root = cli_open_below(top, "", CLI_OPEN_DIRECTORY);
  return root >= 0 ? 0 : errno == ENOENT ? ESTALE : errno;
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

#define MEASURE_POLL_US (20 * 1000)
/* On a busy store a measurement may never be current. An earlier one is then used. */
#define MEASURE_POLLS_MAX (10 * G_USEC_PER_SEC / MEASURE_POLL_US)

json_t *cli_read_measured_status(const CliStore *store) {
  const gboolean is_measuring = cli_write_control(store, "gc", "measure") == 0;
  for (guint polls = 0;; polls++) {
    g_autoptr(json_t) status = cli_read_status(store, NULL);
    if (status == NULL || !is_measuring || polls == MEASURE_POLLS_MAX ||
        !json_is_true(json_object_get(status, "history_gc_running")) ||
        qfs_json_get_text(status, "history_gc_waits_for", NULL) != NULL)
      return g_steal_pointer(&status);
    g_usleep(MEASURE_POLL_US);
  }
}
