/* process_group.c - the job control for one command. See process_group.h. */
#include "fs/cli/watching/process_group.h"

#include "fs/cli/client/path.h"
#include "fs/cli/common/child.h"
#include "fs/daemon/inherited.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static void enter_own_group(gpointer parent) {
  sigset_t none;
  setpgid(0, 0);
  cli_child_end_with_parent(GPOINTER_TO_INT(parent));
  qfs_inherited_restore_dispositions(); /* GLib has reset some of them. */
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
}

static void block_signals(sigset_t *out_blocked, sigset_t *out_before) {
  static const int passed[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
  sigemptyset(out_blocked);
  sigaddset(out_blocked, SIGCHLD);
  for (gsize i = 0; i < G_N_ELEMENTS(passed); i++)
    if (!qfs_inherited_ignores(passed[i]))
      sigaddset(out_blocked, passed[i]);
  sigprocmask(SIG_BLOCK, out_blocked, out_before);
}

/* Makes `to` the terminal's foreground group. Returns FALSE unless that was `from`. */
static gboolean pass_terminal(pid_t from, pid_t to) {
  g_auto(CliFd) terminal = open("/dev/tty", O_RDONLY | O_CLOEXEC);
  const sighandler_t before = signal(SIGTTOU, SIG_IGN);
  const gboolean is_passed =
      terminal >= 0 && tcgetpgrp(terminal) == from && tcsetpgrp(terminal, to) == 0;
  signal(SIGTTOU, before);
  return is_passed;
}

/* Stops this process by the signal `number` until it is continued. Returns FALSE if the signal has no
 * effect, as in an orphaned process group. */
static gboolean suspend(int number) {
  sigset_t before, continued;
  sigemptyset(&continued);
  sigaddset(&continued, SIGCONT);
  sigprocmask(SIG_BLOCK, &continued, &before);
  sigset_t stop;
  sigemptyset(&stop);
  sigaddset(&stop, number);
  raise(number);
  sigprocmask(SIG_UNBLOCK, &stop, NULL);
  const gboolean has_stopped = sigtimedwait(&continued, NULL, &(struct timespec){0}) == SIGCONT;
  sigprocmask(SIG_SETMASK, &before, NULL);
  return has_stopped;
}

/* Handles the stop of `group` by the signal `number`. The user's shell knows only this process, so it
 * stops too, unless it can give the command the terminal for which that waits. */
static void resume(pid_t group, int number) {
  if (number == SIGTSTP || !pass_terminal(getpgrp(), group)) {
    pass_terminal(group, getpgrp());
    if (!suspend(number) && number != SIGTSTP)
      kill(-group, SIGHUP); /* Nobody will ever give it the terminal. */
  }
  kill(-group, SIGCONT);
}

/* Reaps all children that have ended. Returns TRUE and stores its status if `leader` is among them. */
static gboolean reap(pid_t leader, int *out_status) {
  gboolean has_ended = FALSE;
  int status;
  for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
    if (pid == leader && !WIFSTOPPED(status)) {
      *out_status = status;
      has_ended = TRUE;
    } else if (pid == leader && WSTOPSIG(status) != SIGSTOP) {
      resume(leader, WSTOPSIG(status));
    }
  }
  return has_ended;
}

static gboolean has_members(pid_t group) {
  siginfo_t info;
  return waitid(P_PGID, (id_t)group, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

/* Returns the wait status of the group's leader, unless this process is told to stop. */
static int supervise(pid_t group, const sigset_t *blocked) {
  int status = 0, fatal = 0;
  gboolean has_ended = FALSE;
  while (!has_ended || (fatal != 0 && has_members(group))) {
    const int number = sigwaitinfo(blocked, NULL);
    const gboolean is_repeated = number == fatal;
    if (number == SIGTSTP) {
      kill(-group, number);
      resume(group, number);
    } else if (number > 0 && number != SIGCHLD) {
      fatal = number;
      kill(-group, number);
      kill(-group, SIGCONT);
    }
    has_ended |= reap(group, &status);
    /* While the command has the terminal, Ctrl-C does not reach this process. */
    if (has_ended && pass_terminal(group, getpgrp()) && WIFSIGNALED(status) &&
        WTERMSIG(status) == SIGINT)
      fatal = SIGINT;
    /* The background jobs of a shell ignore these two signals. */
    if (has_ended && (fatal == SIGINT || fatal == SIGQUIT) && is_repeated)
      kill(-group, SIGTERM);
  }
  if (fatal != 0)
    _exit(cli_child_end_like(W_EXITCODE(0, fatal)));
  return status;
}

/* After a logout, each write to the terminal would fail, and with it most commands. */
static void replace_closed_terminal(void) {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
    struct pollfd state = {.fd = fd};
    struct stat st;
    if (poll(&state, 1, 0) == 1 && (state.revents & POLLHUP) != 0 && fstat(fd, &st) == 0 &&
        S_ISCHR(st.st_mode)) {
      g_auto(CliFd) null = open("/dev/null", O_RDWR | O_CLOEXEC);
      if (null >= 0)
        dup2(null, fd);
    }
  }
}

gboolean cli_process_group_run(const char *command, const char *directory, char **env,
                               GError **error) {
  const char *argv[] = {"/bin/sh", "-c", command, NULL};
  sigset_t blocked, before;
  GPid leader;
  prctl(PR_SET_CHILD_SUBREAPER, 1); /* Members that outlive their parent can then be awaited. */
  signal(SIGCHLD, SIG_DFL);
  replace_closed_terminal();
  block_signals(&blocked, &before);
  const gboolean has_succeeded =
      g_spawn_async(directory, (char **)argv, env,
                    G_SPAWN_LEAVE_DESCRIPTORS_OPEN | G_SPAWN_DO_NOT_REAP_CHILD, enter_own_group,
                    GINT_TO_POINTER(getpid()), &leader, error) &&
      g_spawn_check_wait_status(supervise(leader, &blocked), error);
  signal(SIGCHLD, SIG_IGN); /* A service that the command has started must not become a zombie. */
  sigprocmask(SIG_SETMASK, &before, NULL);
  return has_succeeded;
}
