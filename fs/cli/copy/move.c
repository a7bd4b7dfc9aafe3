/* move.c - checks and retires the source of `copy --move`. See move.h. */
#include "fs/cli/copy/move.h"

#include "fs/cli/client/info.h"
#include "fs/cli/client/key.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/daemon/mountpoint.h"
#include "fs/util/shell.h"
#include "fs/version.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

void copy_move_clear(CopyMove *move) {
  g_free(move->successor);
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

/* ---- Before the copy ---- */

/* Fills in `state` for either engine. The lock of an embedded store refuses a second mount by itself. */
static int examine(const CopyEndpoint *endpoint, QfsRetirement *state) {
  if (endpoint->parsed == NULL) {
    cli_fail(CLI_CODE_BUSY,
             "copy: --move needs both stores unmounted; unmount %s, and name the %s by its mount "
             "options",
             endpoint->mounted->path, role_of(endpoint));
    return CLI_USAGE;
  }
  if (!is_etcd(endpoint)) {
    g_autofree char *successor = NULL;
    qfs_store_check_not_moved(endpoint->store, &successor, NULL);
    g_strlcpy(state->moved_to, successor != NULL ? successor : "", sizeof state->moved_to);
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
  cli_fail(CLI_CODE_USAGE, "copy: %s: " QFS_MOVED_TO "%s", role_of(endpoint), successor);
  return CLI_USAGE;
}

int copy_move_begin(CopyMove *move) {
  QfsRetirement *source = &move->etcd, target = {0};
  int status = examine(move->source, source);
  if (status == CLI_OK)
    status = examine(move->target, &target);
  if (status != CLI_OK)
    return status;
  move->successor = qfs_options_store_name(&move->target->parsed->engine);
  if (*target.moved_to != '\0')
    return refuse_as_moved(move->target, target.moved_to);
  if (*source->uuid != '\0' && strcmp(source->uuid, target.uuid) == 0) {
    cli_fail(CLI_CODE_USAGE, "copy: source and target are the same store");
    return CLI_USAGE;
  }
  if (*source->moved_to == '\0')
    return CLI_OK;
  const gboolean has_target =
      is_etcd(move->target) ? *target.uuid != '\0' : copy_endpoint_may_exist(move->target);
  move->is_repeat = has_target && strcmp(source->moved_to, move->successor) == 0;
  return move->is_repeat ? CLI_OK : refuse_as_moved(move->source, source->moved_to);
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

static int retire_in_etcd(CopyMove *move) {
  copy_endpoint_unmount(move->source); /* Its own session would count as a host. */
  QfsRetirement retirement = {.successor = move->successor, .revision = move->etcd.revision};
  const int status = ask_etcd(move->source, &retirement);
  if (status != CLI_OK)
    return status;
  if (*retirement.moved_to == '\0')
    return fail_as_changed(retirement.hosts);
  if (strcmp(retirement.moved_to, move->successor) != 0)
    return refuse_as_moved(move->source, retirement.moved_to);
  return CLI_OK;
}

static gboolean sync_directory(const char *path) {
  int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const gboolean is_synced = dir >= 0 && fsync(dir) == 0;
  const int error = errno;
  cli_fd_replace(&dir, -1);
  errno = error;
  return is_synced;
}

/* A daemon that answers after the marker was written has held the store's lock since before the copy. */
static int retire_embedded(CopyMove *move) {
  const char *store = move->source->store;
  g_autoptr(GError) error = NULL;
  g_autofree char *path = g_build_filename(store, QFS_MOVED_FILE, NULL),
                  *text = g_strconcat(move->successor, "\n", NULL);
  if (!g_file_set_contents_full(path, text, -1,
                                G_FILE_SET_CONTENTS_CONSISTENT | G_FILE_SET_CONTENTS_DURABLE, 0644,
                                &error)) {
    cli_error("copy: the source was not retired: %s", error->message);
    return CLI_FAILED;
  }
  g_autoptr(CliStoreInfo) info = cli_info_read(move->source->mounted, NULL);
  if ((info == NULL && unlink(path) != 0) || !sync_directory(store)) {
    cli_error("copy: it is unknown whether the source was retired (%s: %s); delete that file, and "
              "run the command again",
              path, g_strerror(errno));
    return CLI_UNKNOWN;
  }
  copy_endpoint_unmount(move->source);
  return info != NULL ? CLI_OK : fail_as_changed("");
}

int copy_move_finish(CopyMove *move) {
  copy_endpoint_unmount(move->target);
  return is_etcd(move->source) ? retire_in_etcd(move) : retire_embedded(move);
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
                    *names_word = qfs_shell_word(names), *data_word = qfs_shell_word(data);
    /* The successor may have the same prefix in another cluster. */
    g_autofree char *endpoints = g_strjoinv(",", move->source->parsed->engine.etcd.endpoints),
                    *word = qfs_shell_word(endpoints),
                    *deletion =
                        g_strconcat("ETCDCTL_ENDPOINTS=", word, " etcdctl del --prefix", NULL);
    return g_strdup_printf("%s %s && %s %s", deletion, names_word, deletion, data_word);
  }
  GString *command = g_string_new("rm -r");
  for (char **dir = move->node_dirs; *dir != NULL; dir++) {
    g_autofree char *word = qfs_shell_path(*dir);
    g_string_append_printf(command, " %s/replica.*",
                           word); /* The directory may hold other files too. */
  }
  return g_string_free(command, FALSE);
}

static char *revive_command(const CopyEndpoint *source) {
  g_autofree char *marker =
      is_etcd(source) ? NULL : g_build_filename(source->store, QFS_MOVED_FILE, NULL);
  g_autofree char *word =
      qfs_shell_word(is_etcd(source) ? source->options + strspn(source->options, ",") : marker);
  return g_strconcat(is_etcd(source) ? "quorumfs takeover -o " : "rm ", word, NULL);
}

char *copy_move_report(const CopyMove *move, json_t *result) {
  qfs_json_set_text(result, "moved_to", move->successor);
  if (cli_run.dry_run && !move->is_repeat)
    return g_strdup("the source would be retired\n");
  g_autofree char *erase = erase_command(move), *revive = revive_command(move->source);
  qfs_json_set_text(result, "erase_command", erase);
  qfs_json_set_text(result, "undo_command", revive);
  GString *text = g_string_new("the source is retired; change the mount options on every host\n");
  if (erase != NULL)
    g_string_append_printf(text, "to erase it:  %s\n", erase);
  const char *bucket = move->source->parsed->engine.etcd.s3_url;
  if (erase != NULL && bucket != NULL) {
    g_autofree char *folder = g_build_path("/", bucket, move->etcd.uuid, "/", NULL);
    g_string_append_printf(text, "              and delete the objects below %s\n", folder);
  }
  g_string_append_printf(text, "to revive it: %s\n", revive);
  return g_string_free(text, FALSE);
}
