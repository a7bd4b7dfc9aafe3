/* move.c - checks and retires the source of `copy --move`. See move.h. */
#include "fs/cli/copy/move.h"

#include "fs/cli/client/info.h"
#include "fs/cli/client/key.h"
#include "fs/cli/common/background_job.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/copy/settings.h"
#include "fs/daemon/mountpoint.h"
#include "fs/util/shell.h"
#include "fs/version.h"
#include "storage/os/sync_switch.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

void copy_move_clear(CopyMove *move) {
  g_free(move->name);
  g_strfreev(move->node_dirs);
}

static gboolean is_etcd(const CopyEndpoint *endpoint) {
  return endpoint->parsed->is_etcd;
}

static const char *role_of(const CopyEndpoint *endpoint) {
  return endpoint->is_target ? "target" : "source";
}

/* ---- Asking etcd ---- */

/* Leaves retirement->uuid empty if a target does not exist yet. */
static int ask_etcd(const CopyEndpoint *endpoint, QfsRetirement *retirement) {
  g_autoptr(GError) error = NULL;
  QfsEngineConfig config = endpoint->parsed->engine;
  config.existing = TRUE;
  config.is_read_only = FALSE;
  config.etcd.retirement = retirement;
  retirement->seeks_foreign_keys = endpoint->is_target;
  config.etcd.host_version = QFS_VERSION;
  QfsEngine *engine = qfs_engine_open_etcd(&config, &error);
  if (engine != NULL) {
    qfs_engine_close(engine, config.timeout_ms);
    return CLI_OK;
  }
  const gboolean is_absent = g_error_matches(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_ABSENT);
  if (is_absent && endpoint->is_target)
    return CLI_OK;
  if (retirement->is_unknown) {
    cli_error("copy: it is unknown whether the source was retired (%s); run the command again",
              error->message);
    return CLI_UNKNOWN;
  }
  cli_error("copy: %s: %s", role_of(endpoint), error->message);
  const gboolean is_refusal =
      is_absent || g_error_matches(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG);
  return is_refusal ? CLI_USAGE : CLI_FAILED;
}

/* The engine's libraries keep threads, which the daemons that this process forks later would lack. */
static int ask_etcd_in_child(const CopyEndpoint *endpoint, QfsRetirement *out) {
  QfsRetirement *shared =
      mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED)
    return cli_fail_errno("copy", errno, NULL);
  cli_progress_run(FALSE);
  const pid_t child = fork();
  if (child == 0)
    _exit(ask_etcd(endpoint, shared));
  int status = 0;
  const gboolean has_exited = child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status);
  *out = *shared;
  munmap(shared, sizeof *shared);
  if (has_exited)
    return WEXITSTATUS(status);
  cli_error("copy: cannot examine the %s", role_of(endpoint));
  return CLI_FAILED;
}

/* ---- The marks of an embedded store ---- */

/* Returns the directories of the store's replicas. state->uuid is empty if it has none. */
static char **read_marks(const CopyEndpoint *endpoint, QfsRetirement *state) {
  char **dirs =
      qfs_store_find_nodes(endpoint->store, endpoint->parsed->engine.node_dirs, state->uuid);
  if (*dirs == NULL)
    *state->uuid = '\0';
  g_autofree char *successor = NULL;
  qfs_store_check_not_moved(endpoint->store, &successor, NULL);
  g_strlcpy(state->moved_to, successor != NULL ? successor : "", sizeof state->moved_to);
  return dirs;
}

/* A failing disk is a reason to move a store, so it does not fail the move. */
static void mark_nodes(const CopyMove *move, const char *successor) {
  char uuid[sizeof move->before.uuid];
  g_auto(GStrv) dirs =
      qfs_store_find_nodes(move->source->store, move->source->parsed->engine.node_dirs, uuid);
  for (char **dir = dirs; *dir != NULL; dir++) {
    g_autofree char *path = g_build_filename(*dir, QFS_NODE_MOVED_FILE, NULL);
    g_autoptr(GError) error = NULL;
    if (!qfs_store_write_moved(path, uuid, successor, &error) || !qfs_sync_directory(*dir))
      cli_warn("copy: cannot mark the node in %s as retired: %s", *dir,
               error != NULL ? error->message : g_strerror(errno));
  }
}

/* The store's own mark goes last, so that an interruption leaves the store retired. */
static char *revive_command(const CopyMove *move) {
  const CopyEndpoint *source = move->source;
  if (is_etcd(source)) {
    g_autofree char *word = qfs_shell_portable_word(source->options + strspn(source->options, ","));
    return g_strconcat("quorumfs takeover -o ", word, NULL);
  }
  GString *command = g_string_new("rm -f");
  for (char **dir = move->node_dirs; *dir != NULL; dir++) {
    g_autofree char *word = qfs_shell_portable_word(*dir);
    g_string_append_printf(command, " %s/" QFS_NODE_MOVED_FILE, word);
  }
  g_autofree char *word = qfs_shell_portable_word(source->store);
  g_string_append_printf(command, " %s/" QFS_MOVED_FILE, word);
  return g_string_free(command, FALSE);
}

/* ---- Before the copy ---- */

/* Fills in `state` for either engine. The lock of an embedded store refuses a second mount by itself. */
static int examine(CopyMove *move, const CopyEndpoint *endpoint, QfsRetirement *state) {
  if (endpoint->parsed == NULL) {
    cli_fail(CLI_CODE_BUSY,
             "copy: --move needs both stores unmounted; unmount %s, and name the %s by its mount "
             "options",
             endpoint->mounted->path, role_of(endpoint));
    return CLI_USAGE;
  }
  if (!is_etcd(endpoint)) {
    g_auto(GStrv) dirs = read_marks(endpoint, state);
    if (!endpoint->is_target)
      move->node_dirs = g_steal_pointer(&dirs);
    return CLI_OK;
  }
  const int status = ask_etcd_in_child(endpoint, state);
  if (status != CLI_OK || *state->hosts == '\0')
    return status;
  cli_fail(CLI_CODE_BUSY,
           "copy: the %s is mounted by %s; unmount it everywhere, or wait until a dead host's "
           "lease expires",
           role_of(endpoint), state->hosts);
  return CLI_USAGE;
}

static int refuse_as_moved(const CopyEndpoint *endpoint, const char *successor) {
  cli_fail(CLI_CODE_USAGE, "copy: %s: " QFS_MOVED_TO "%s", role_of(endpoint),
           qfs_successor_name(successor));
  return CLI_USAGE;
}

/* A name alone would also fit an empty store that has taken the successor's place. */
static int repeat(CopyMove *move, const char *target_uuid) {
  const char *successor = move->before.moved_to;
  if (strcmp(qfs_successor_name(successor), move->name) != 0)
    return refuse_as_moved(move->source, successor);
  if (*target_uuid == '\0' || !g_str_has_prefix(successor, target_uuid)) {
    g_autofree char *revive = revive_command(move);
    cli_fail(CLI_CODE_USAGE,
             "copy: the source was moved to %s, but %s; restore the successor, or, unless you have "
             "erased the source, revive that with: %s",
             move->name,
             *target_uuid == '\0' ? "that no longer exists or cannot be read"
                                  : "what is there now is another store",
             revive);
    return CLI_USAGE;
  }
  move->is_repeat = TRUE;
  if (!is_etcd(move->source) && !cli_run.dry_run)
    mark_nodes(move, successor);
  return CLI_OK;
}

int copy_move_begin(CopyMove *move) {
  QfsRetirement *source = &move->before, target = {0};
  int status = examine(move, move->source, source);
  if (status == CLI_OK)
    status = examine(move, move->target, &target);
  if (status != CLI_OK)
    return status;
  move->name = qfs_options_store_name(&move->target->parsed->engine);
  move->shares_etcd = target.may_share_etcd;
  if (*target.moved_to != '\0')
    return refuse_as_moved(move->target, target.moved_to);
  /* A copy of an embedded store's directory has its ID too. */
  if (is_etcd(move->source) && strcmp(source->uuid, target.uuid) == 0) {
    cli_fail(CLI_CODE_USAGE, "copy: source and target are the same store");
    return CLI_USAGE;
  }
  return *source->moved_to != '\0' ? repeat(move, target.uuid) : CLI_OK;
}

static gboolean is_within(const char *path, const char *dir) {
  g_autofree char *inner = qfs_mountpoint_resolve(path), *outer = qfs_mountpoint_resolve(dir);
  return cli_is_within(inner, outer);
}

int copy_move_check_nodes(CopyMove *move) {
  if (is_etcd(move->source))
    return CLI_OK;
  g_autoptr(GError) error = NULL;
  g_autoptr(CliStoreInfo) info = cli_info_read(move->source->mounted, &error);
  if (info == NULL)
    return cli_report_for("copy", error);
  g_strfreev(move->node_dirs);
  move->node_dirs = g_strdupv(info->node_dirs);
  if (is_etcd(move->target))
    return CLI_OK;
  const QfsEngineConfig *target = &move->target->parsed->engine;
  gboolean is_placed = move->target->nodes != 0 || copy_endpoint_may_exist(move->target);
  for (guint i = 0; i < QFS_NODES_MAX; i++)
    is_placed = is_placed || target->node_dirs[i] != NULL;
  for (char **dir = move->node_dirs; *dir != NULL; dir++) {
    if (!is_placed && !is_within(*dir, move->source->store)) {
      cli_fail(CLI_CODE_USAGE,
               "copy: the source has a node in %s; give the target its own directories with "
               "nodeI=, or nodes= to "
               "keep all its nodes in one place",
               *dir);
      return CLI_USAGE;
    }
  }
  return CLI_OK;
}

/* ---- After the copy ---- */

static int fail_as_changed(const char *hosts) {
  cli_fail(CLI_CODE_CONFLICT,
           "copy: the source was not retired, because it was %s%s meanwhile; unmount it "
           "everywhere, and run the "
           "command again",
           *hosts != '\0' ? "mounted by " : "mounted or changed", hosts);
  return CLI_CONFLICT;
}

static int retire_in_etcd(CopyMove *move, const char *successor) {
  copy_endpoint_unmount(move->source); /* Its own session would count as a host. */
  QfsRetirement retirement = {.successor = successor, .revision = move->before.revision};
  const int status = ask_etcd(move->source, &retirement);
  if (status != CLI_OK)
    return status;
  if (*retirement.moved_to == '\0')
    return fail_as_changed(retirement.hosts);
  if (strcmp(retirement.moved_to, successor) != 0)
    return refuse_as_moved(move->source, retirement.moved_to);
  return CLI_OK;
}

/* A daemon that answers after the marker was written has held the store's lock since before the copy. */
static int retire_embedded(CopyMove *move, const char *successor) {
  const char *store = move->source->store;
  g_autoptr(GError) error = NULL;
  g_autofree char *path = g_build_filename(store, QFS_MOVED_FILE, NULL);
  if (!qfs_store_write_moved(path, move->before.uuid, successor, &error)) {
    cli_error("copy: the source was not retired: %s", error->message);
    return CLI_FAILED;
  }
  g_autoptr(CliStoreInfo) info = cli_info_read(move->source->mounted, NULL);
  if ((info == NULL && unlink(path) != 0) || !qfs_sync_directory(store)) {
    cli_error("copy: it is unknown whether the source was retired (%s: %s); delete that file, and "
              "run the command again",
              path, g_strerror(errno));
    return CLI_UNKNOWN;
  }
  if (info != NULL)
    mark_nodes(move, successor);
  copy_endpoint_unmount(move->source);
  return info != NULL ? CLI_OK : fail_as_changed("");
}

static int judge_scrub(const CliStoreInfo *target) {
  if (target->scrub.last_lost == 0)
    return CLI_OK;
  cli_fail(CLI_CODE_IO,
           "copy: the source was not retired, because files that the target had from an "
           "earlier copy are damaged; move into a new store");
  return CLI_FAILED;
}

int copy_move_finish(CopyMove *move, gboolean has_unread_files) {
  static const CliJob scrub = {
      .command = "copy", .job = QFS_JOB_SCRUB, .access = CLI_HARMLESS, .on_finished = judge_scrub};
  int status = has_unread_files ? cli_run_job(move->target->mounted->path, &scrub) : CLI_OK;
  if (status == CLI_OK)
    status = copy_settings_hand_over(move->target, move->source, move->shares_etcd);
  if (status != CLI_OK)
    return status;
  g_autoptr(GError) error = NULL;
  g_autoptr(CliStoreInfo) target = cli_info_read(move->target->mounted, &error);
  if (target == NULL)
    return cli_report_for("copy: the source was not retired", error);
  g_autofree char *successor = g_strconcat(target->id, " ", move->name, NULL);
  copy_endpoint_unmount(move->target);
  return is_etcd(move->source) ? retire_in_etcd(move, successor) : retire_embedded(move, successor);
}

/* ---- The report ---- */

/* Returns NULL after a repeat, which has not compared the stores. The mark of the move is spared, so that no mount creates an empty
 * store in its place. In etcd, these two ranges have all files (cluster/etcd/protocol/schema.h). */
static char *erase_command(const CopyMove *move) {
  if (move->is_repeat)
    return NULL;
  if (is_etcd(move->source)) {
    const char *prefix = move->source->parsed->engine.etcd.prefix;
    g_autofree char *names = g_build_filename(prefix, "fs/", NULL),
                    *data = g_build_filename(prefix, "data/", NULL),
                    *names_word = qfs_shell_portable_word(names),
                    *data_word = qfs_shell_portable_word(data);
    /* The successor may have the same prefix in another cluster. */
    g_autofree char *endpoints = g_strjoinv(",", move->source->parsed->engine.etcd.endpoints),
                    *word = qfs_shell_portable_word(endpoints),
                    *deletion =
                        g_strconcat("ETCDCTL_ENDPOINTS=", word, " etcdctl del --prefix", NULL);
    return g_strdup_printf("%s %s && %s %s", deletion, names_word, deletion, data_word);
  }
  GString *command = g_string_new("rm -r");
  for (char **dir = move->node_dirs; *dir != NULL; dir++) {
    g_autofree char *word = qfs_shell_portable_word(*dir);
    g_string_append_printf(command, " %s/replica.*",
                           word); /* The directory may hold other files too. */
  }
  return g_string_free(command, FALSE);
}

char *copy_move_report(const CopyMove *move, json_t *result) {
  qfs_json_set_text(result, "moved_to", move->name);
  if (cli_run.dry_run && !move->is_repeat)
    return g_strdup("the source would be retired\n");
  g_autofree char *erase = erase_command(move), *revive = revive_command(move);
  qfs_json_set_text(result, "erase_command", erase);
  qfs_json_set_text(result, "undo_command", revive);
  GString *text = g_string_new("the source is retired; change the mount options on every host\n");
  if (erase != NULL)
    g_string_append_printf(text, "to erase it:  %s\n", erase);
  const char *bucket = move->source->parsed->engine.etcd.s3_url;
  if (erase != NULL && bucket != NULL) {
    g_autofree char *folder = g_build_path("/", bucket, move->before.uuid, "/", NULL);
    g_string_append_printf(text, "              and delete the objects below %s\n", folder);
  }
  g_string_append_printf(text, "to revive it: %s\n", revive);
  return g_string_free(text, FALSE);
}
