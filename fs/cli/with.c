/* with.c - the `quorumfs with` command, which runs another command with a temporary store,
 * mainly for tests.
 *
 * Three processes are involved: this one, the daemon and the command. If any of them is killed,
 * the others notice. In particular, the kernel signals both children when this process dies.
 * Anything that is still left behind is removed when the next temporary store is created
 * (fs/daemon/ephemeral.h).
 */
#include "fs/cli/client/path.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/child.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/mounting/mounting.h"
#include "fs/daemon/daemon.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"
#include "fs/serve.h"
#include "fs/util/log.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Runs the command, forwards signals to it, and returns its wait status. The signals stay blocked
 * afterwards, so that they cannot interrupt the removal of the store. */
static int run_command(char **command, const char *path) {
  const pid_t parent = getpid();
  g_setenv("QUORUMFS", path, TRUE);
  sigset_t awaited;
  cli_child_block_signals(&awaited);
  const pid_t child = fork();
  if (child == 0) {
    cli_child_end_with_parent(parent);
    cli_child_execute(command);
  }
  int status = W_EXITCODE(CLI_CHILD_NOT_STARTED, 0);
  if (child < 0)
    cli_error("with: cannot create a process: %s", g_strerror(errno));
  while (child > 0 && waitpid(child, &status, WNOHANG) == 0) {
    siginfo_t info;
    const int number = sigwaitinfo(&awaited, &info);
    if (number > 0 && number != SIGCHLD &&
        !(cli_child_is_from_terminal(&info) && getpgid(child) == getpgrp()))
      kill(child, number);
  }
  return status;
}

/* Starts a daemon that serves the store until this process stops it. On failure, prints an error
 * and returns FALSE. */
static gboolean start_daemon(QfsOptions *options, const char *path, pid_t *out_pid) {
  GError *error = NULL;
  g_autoptr(QfsMountpoint) point = qfs_mountpoint_examine(path, TRUE, &error);
  if (point == NULL) {
    cli_error("%s", error->message);
    g_error_free(error);
    return FALSE;
  }
  cli_warn_unsupported(options);
  const QfsDaemon daemon = {
      .print = cli_print, .print_error = cli_error, .print_warning = cli_warn};
  return cli_check_fuse(options, path) &&
         qfs_serve_in_child(options, point, daemon, out_pid) == CLI_OK;
}

static int run_with(char **lists, char **command) {
  g_autoptr(QfsOptions) options = qfs_options_new();
  GError *error = NULL;
  gboolean is_right = TRUE;
  for (char **list = lists; is_right && list != NULL && *list != NULL; list++)
    is_right = qfs_options_add(options, *list, &error);
  if (is_right && options->log != NULL && !cli_check_links(options->log))
    return CLI_CHILD_NOT_STARTED;
  options->ephemeral = !options->is_etcd;
  options->engine.faults |= !options->is_etcd;
  if (is_right && qfs_options_finish(options, &error) &&
      qfs_options_resolve_counts(options, &error) && qfs_log_open(options->log, &error))
    options->temporary = qfs_ephemeral_make(&error);
  if (options->temporary == NULL) {
    cli_error("with: %s", error->message);
    g_error_free(error);
    return CLI_CHILD_NOT_STARTED;
  }
  g_autofree char *path = g_build_filename(options->temporary, QFS_TEMPORARY_MOUNTPOINT, NULL);
  int status = W_EXITCODE(CLI_CHILD_NOT_STARTED, 0);
  pid_t daemon = 0;
  if (start_daemon(options, path, &daemon)) {
    status = run_command(command, path);
    kill(daemon, SIGTERM);
    waitpid(daemon, NULL, 0);
  }
  qfs_ephemeral_remove(options->temporary); /* The daemon does this itself unless it is killed. */
  return cli_child_end_like(status);
}

int cli_with(int argc, char **argv) {
  g_auto(GStrv) lists = NULL;
  const GOptionEntry entries[] = {
      {"options", 'o', 0, G_OPTION_ARG_FILENAME_ARRAY, &lists,
       "mount options; see 'quorumfs mount --help'", "OPTIONS"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "COMMAND [ARGUMENT...]",
      .summary = "Mount a new temporary store, and run COMMAND with $QUORUMFS set to its mount\n"
                 "point. The store is deleted when COMMAND ends. It is meant for tests: it never\n"
                 "syncs to disk, and it allows fault injection.",
      .description =
          "The exit status is that of COMMAND, or 125 if the store could not be mounted.\n",
      .min = 1,
      .max = G_MAXINT,
      .runs_command = TRUE,
      .is_ephemeral = TRUE,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) command = cli_parse(argc, argv, &usage, entries, &status);
  if (command == NULL)
    return status == CLI_OK ? CLI_OK : CLI_CHILD_NOT_STARTED;
  cli_child_obey_signals_as_init();
  return run_with(lists, command);
}
