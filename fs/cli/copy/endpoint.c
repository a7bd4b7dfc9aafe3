/* endpoint.c - interprets the SOURCE and TARGET arguments of `quorumfs copy` and mounts their
 * stores. See endpoint.h. */
#include "fs/cli/copy/endpoint.h"

#include "fs/cli/client/info.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/common/store_choice.h"
#include "fs/cli/copy/channel.h"
#include "fs/cli/mounting/mounting.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/remount.h"
#include "fs/util/shell.h"
#include "storage/os/plain_file.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

/* Rejects mount options that would permanently change the source store, namely any setting and
 * any change in the number of nodes or replicas. Call this before the defaults are filled into
 * `options`. */
static gboolean check_source_options(const QfsOptions *options) {
  const QfsEngineConfig *given = &options->engine;
  g_autofree char *settings = qfs_settings_to_list(&options->settings);
  guint nodes, replicas;
  if (options->is_etcd)
    return TRUE;
  if (*settings != '\0') {
    cli_fail(CLI_CODE_USAGE,
             "copy: %s would change the source store; give settings only for the target", settings);
    return FALSE;
  }
  if (given->store != NULL && qfs_store_probe(given->store, given->node_dirs, &nodes, &replicas) &&
      ((given->nodes != 0 && given->nodes != nodes) ||
       (given->replicas != 0 && given->replicas != replicas))) {
    cli_fail(
        CLI_CODE_USAGE,
        "copy: nodes= or replicas= would resize the source store; give them only for the target");
    return FALSE;
  }
  return TRUE;
}

static int examine_options(CopyEndpoint *endpoint, const char *list) {
  g_autoptr(QfsOptions) options = qfs_options_new();
  g_autoptr(GError) error = NULL;
  const gboolean is_parsed = qfs_options_add(options, list, &error);
  if (is_parsed && !endpoint->is_target && !check_source_options(options))
    return CLI_USAGE;
  endpoint->nodes = options->engine.nodes;
  endpoint->replicas = options->engine.replicas;
  if (!is_parsed || !qfs_options_finish(options, &error)) {
    cli_fail(CLI_CODE_USAGE, "copy: %s", error->message);
    return CLI_USAGE;
  }
  if (options->ephemeral) {
    cli_fail(CLI_CODE_USAGE, "copy: the option 'ephemeral' is not allowed, because the store would "
                             "be deleted after the copy");
    return CLI_USAGE;
  }
  g_autofree char *limits =
      options->engine.store != NULL ? qfs_remount_limits(options->engine.store) : g_strdup("");
  endpoint->is_encrypted = options->engine.etcd.encryption_key_file != NULL;
  endpoint->store = g_strdup(options->engine.store);
  endpoint->options = g_strconcat(limits, ",", list, NULL);
  endpoint->parsed = g_steal_pointer(&options);
  return CLI_OK;
}

static int examine_mount(CopyEndpoint *endpoint, CliPath *resolved, const char *path) {
  g_autoptr(GError) error = NULL;
  if (!cli_path_open_store(resolved, path, &error))
    return cli_report(error);
  endpoint->mounted = g_steal_pointer(&resolved->store);
  if (*resolved->key != '\0') {
    cli_fail(CLI_CODE_USAGE, "copy: %s: cannot copy part of a store; specify its mount point, %s",
             path, endpoint->mounted->path);
    return CLI_USAGE;
  }
  g_autoptr(CopyChannel) channel =
      copy_channel_open(endpoint->mounted, endpoint->is_target, &error);
  if (channel == NULL) {
    cli_fail(cli_code(error->code), "copy: %s", error->message);
    return CLI_FAILED;
  }
  g_autoptr(CliStoreInfo) info = cli_info_read(endpoint->mounted, &error);
  if (info == NULL)
    return cli_report_for("copy", error);
  endpoint->is_encrypted = info->is_encrypted;
  return CLI_OK;
}

static gboolean is_retired(const char *dir) {
  g_autofree char *successor = NULL;
  qfs_store_check_not_moved(dir, &successor, NULL);
  return successor != NULL;
}

int copy_endpoint_examine(CopyEndpoint *endpoint, const char *argument) {
  guint nodes, replicas;
  if (g_regex_match_simple("^[\\w,]+=", argument, G_REGEX_RAW, 0))
    return examine_options(endpoint, argument);
  /* The source must be as trustworthy as the target, because its files end up there. */
  g_autoptr(GError) error = NULL;
  if (!cli_probe_check_running(argument, &error))
    return cli_report(error);
  g_autoptr(CliPath) resolved = cli_resolve(argument, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  if (resolved == NULL)
    return CLI_FAILED;
  g_autofree char *option = qfs_options_escape("store=", resolved->absolute),
                  *store = qfs_shell_word(option);
  g_autoptr(QfsMount) mount = cli_mount_of(resolved->absolute);
  if (mount != NULL)
    return examine_mount(endpoint, resolved, argument);
  if (qfs_store_probe(resolved->absolute, NULL, &nodes, &replicas) ||
      is_retired(resolved->absolute))
    return examine_options(endpoint, option);
  /* The path may be a mount point on which nothing is mounted at present. A store is therefore
   * created there only if the user asks for that with store=DIR. */
  cli_fail(CLI_CODE_OUTSIDE,
           "copy: %s: not a quorumfs mount point or a readable store directory%s%s", argument,
           endpoint->is_target ? "; to create a store there, specify " : "",
           endpoint->is_target ? store : "");
  return CLI_USAGE;
}

/* A store whose store.conf cannot be read at the moment must keep its settings too. */
gboolean copy_endpoint_may_exist(const CopyEndpoint *endpoint) {
  const char *dir = endpoint->store;
  guint nodes, replicas;
  g_autofree char *conf = g_build_filename(dir, "store.conf", NULL);
  return qfs_presence(conf, NULL) != QFS_ABSENT || qfs_store_probe(dir, NULL, &nodes, &replicas);
}

/* Returns the allocated options with which the store is mounted. A dry run must neither change nor
 * create a store, so an empty temporary one stands in for a new target. A source in etcd is always read-only,
 * because a writable host may delete keys and trash entries by its own wall clock. */
static char *mount_options(const CopyEndpoint *endpoint) {
  guint nodes, replicas;
  if (!cli_run.dry_run && (endpoint->is_target || endpoint->store != NULL))
    return g_strdup(endpoint->options);
  if (endpoint->is_target && endpoint->store != NULL &&
      !qfs_store_probe(endpoint->store, NULL, &nodes, &replicas))
    return g_strdup("ephemeral");
  return g_strconcat(endpoint->options, ",ro", NULL);
}

int copy_endpoint_mount(CopyEndpoint *endpoint) {
  g_autoptr(GError) error = NULL;
  if (endpoint->options == NULL)
    return CLI_OK;
  endpoint->temporary = qfs_ephemeral_make(&error);
  if (endpoint->temporary == NULL) {
    cli_error("copy: %s", error->message);
    return CLI_FAILED;
  }
  g_autofree char *mountpoint =
                      g_build_filename(endpoint->temporary, QFS_TEMPORARY_MOUNTPOINT, NULL),
                  *options = mount_options(endpoint);
  const int status = cli_mount_for_command(options, !endpoint->is_target, &endpoint->inherited,
                                           mountpoint, &endpoint->daemon);
  if (status != CLI_OK)
    return status;
  endpoint->mounted = cli_find_store("copy", mountpoint, CLI_READS, NULL);
  return endpoint->mounted != NULL ? CLI_OK : CLI_FAILED;
}

void copy_endpoint_unmount(CopyEndpoint *endpoint) {
  g_clear_pointer(&endpoint->mounted, cli_store_free);
  if (endpoint->daemon > 0) {
    kill(endpoint->daemon, SIGTERM);
    waitpid(endpoint->daemon, NULL, 0);
  }
  endpoint->daemon = 0;
}

void copy_endpoint_clear(CopyEndpoint *endpoint) {
  copy_endpoint_unmount(endpoint);
  qfs_ephemeral_remove(endpoint->temporary);
  g_clear_pointer(&endpoint->parsed, qfs_options_free);
  g_free(endpoint->options);
  g_free(endpoint->store);
  g_free(endpoint->temporary);
}
