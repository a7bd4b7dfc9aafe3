/* with.c - the `quorumfs with` command, which runs another command with a temporary store,
 * mainly for tests.
 *
 * Three processes are involved: this one, the daemon and the command. If any of them is killed,
 * the others notice. In particular, the kernel signals both children when this process dies.
 * Anything that is still left behind is removed when the next temporary store is created
 * (fs/daemon/ephemeral.h).
 */
#include "fs/cli/cli.h"
#include "fs/daemon/daemon.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/inherited.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"
#include "fs/daemon/serve.h"
#include "fs/util/log.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* These exit statuses follow the convention of env(1) and timeout(1). */
enum { WITH_FAILED = 125, WITH_NOT_EXECUTABLE = 126, WITH_NOT_FOUND = 127, WITH_SIGNAL = 128 };

static const int forwarded[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGALRM, SIGUSR1, SIGUSR2};

G_GNUC_NORETURN static void execute(char **command, pid_t parent) {
  qfs_end_with_parent(parent);
  /* A script's background jobs ignore these two signals, which would make forwarding them useless. */
  signal(SIGINT, SIG_DFL);
  signal(SIGQUIT, SIG_DFL);
  qfs_inherited_restore();
  execvp(command[0], command);
  const int error = errno;
  cli_error("with: cannot run %s: %s", command[0], g_strerror(error));
  _exit(error == ENOENT ? WITH_NOT_FOUND : WITH_NOT_EXECUTABLE);
}

/* Runs the command, forwards signals to it, and returns its wait status. The signals stay blocked
 * afterwards, so that they cannot interrupt the removal of the store. */
static int run_command(char **command, const char *path) {
  const pid_t parent = getpid();
  g_setenv("QUORUMFS", path, TRUE);
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  for (gsize i = 0; i < G_N_ELEMENTS(forwarded); i++)
    sigaddset(&awaited, forwarded[i]);
  sigprocmask(SIG_BLOCK, &awaited, NULL);
  const pid_t child = fork();
  if (child == 0)
    execute(command, parent);
  int status = W_EXITCODE(WITH_FAILED, 0);
  if (child < 0)
    cli_error("with: cannot create a process: %s", g_strerror(errno));
  while (child > 0 && waitpid(child, &status, WNOHANG) == 0) {
    siginfo_t info;
    const int number = sigwaitinfo(&awaited, &info);
    /* The terminal sends these signals to the whole process group. */
    const gboolean is_delivered = (number == SIGINT || number == SIGQUIT) &&
                                  info.si_code == SI_KERNEL && getpgid(child) == getpgrp();
    if (number > 0 && number != SIGCHLD && !is_delivered)
      kill(child, number);
  }
  return status;
}

/* Returns the exit status for the command's wait status. If a signal killed the command, this
 * process dies by the same signal instead, because only that makes a shell stop a loop at Ctrl-C. */
static int end_like_command(int status) {
  if (!WIFSIGNALED(status))
    return WEXITSTATUS(status);
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, WTERMSIG(status));
  prctl(PR_SET_DUMPABLE, 0); /* A second core dump would overwrite that of the command. */
  signal(WTERMSIG(status), SIG_DFL);
  sigprocmask(SIG_UNBLOCK, &set, NULL);
  raise(WTERMSIG(status));
  return WITH_SIGNAL + WTERMSIG(status); /* The init process of a container survives the signal. */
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
  const QfsDaemon daemon = {.print = cli_print, .print_error = cli_error};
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
    return WITH_FAILED;
  options->ephemeral = !options->is_etcd;
  if (is_right && qfs_options_finish(options, &error) &&
      qfs_options_resolve_counts(options, &error) && qfs_log_open(options->log, &error))
    options->temporary = qfs_ephemeral_make(&error);
  if (options->temporary == NULL) {
    cli_error("with: %s", error->message);
    g_error_free(error);
    return WITH_FAILED;
  }
  g_autofree char *path = g_build_filename(options->temporary, QFS_TEMPORARY_MOUNTPOINT, NULL);
  int status = W_EXITCODE(WITH_FAILED, 0);
  pid_t daemon = 0;
  if (start_daemon(options, path, &daemon)) {
    status = run_command(command, path);
    kill(daemon, SIGTERM);
    waitpid(daemon, NULL, 0);
  }
  qfs_ephemeral_remove(options->temporary); /* The daemon does this itself unless it is killed. */
  return end_like_command(status);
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
                 "point. The store is deleted when COMMAND exits or is killed. It is meant for\n"
                 "tests, and it is fast because it never syncs to disk.",
      .description =
          "With '-o engine=etcd,...', that store is mounted while COMMAND runs, and its\n"
          "files are kept afterwards.\n"
          "\n"
          "The exit status is that of COMMAND, or:\n"
          "  125    the store could not be mounted, or usage error\n"
          "  126    COMMAND could not be executed\n"
          "  127    COMMAND was not found\n"
          "  128+N  COMMAND was killed by signal N",
      .min = 1,
      .max = G_MAXINT,
      .runs_command = TRUE,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) command = cli_parse(argc, argv, &usage, entries, &status);
  if (command == NULL)
    return status == CLI_OK ? CLI_OK : WITH_FAILED;
  return run_with(lists, command);
}
