/* guard.c - the process that stops a command in time, and the supervisor's side of it. See guard.h. */
#include "fs/cli/lock/guard.h"

#include "fs/cli/child.h"
#include "fs/cli/cli.h"
#include "fs/cli/lock/descendants.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define KILL_INTERVAL_MS 50

/* This is in memory that both processes share. A string literal has the same address in both. */
struct LockGuard {
  gint64 grace_ms;
  /* Each byte in this pipe is a signal for the command, or 0 to wake the guard. The supervisor keeps
   * both ends, so that it gets no SIGPIPE. */
  int pipe[2];

  /* The supervisor writes these members. */
  pid_t pid;
  sigset_t blocked;
  _Atomic gint64 deadline_ms;
  const char *_Atomic stop_request;

  /* The guard writes these. */
  int timer, child_events;
  _Atomic pid_t command; /* 0 unless the command is running. */
  int status;
  const char *stop_reason;
  gboolean has_leftovers; /* Descendants had to be stopped although the command has succeeded. */
};

gint64 lock_now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Collects the children that have ended. Returns TRUE if any are left. */
static gboolean reap(LockGuard *guard) {
  pid_t pid;
  for (int status; (pid = waitpid(-1, &status, WNOHANG | __WALL)) > 0;) {
    if (pid == guard->command) {
      guard->command = 0;
      guard->status = status;
    }
  }
  return pid == 0;
}

static void kill_descendants(LockGuard *guard) {
  while (reap(guard)) {
    lock_signal_descendants(SIGKILL);
    const pid_t command = guard->command;
    if (command > 0) /* This works without /proc. */
      kill(command, SIGKILL);
    g_usleep(KILL_INTERVAL_MS * G_TIME_SPAN_MILLISECOND);
  }
}

/* ---- The guard ---- */

/* Sleeps until `until_ms`, the end of a child, or input on `fd`, which may be -1. The timeout of poll(2)
 * would not count a suspend. */
static void await_event(const LockGuard *guard, gint64 until_ms, int fd) {
  const struct itimerspec when = {.it_value = {until_ms / 1000, until_ms % 1000 * 1000000}};
  timerfd_settime(guard->timer, TFD_TIMER_ABSTIME, &when, NULL);
  struct pollfd fds[] = {
      {guard->timer, POLLIN, 0}, {guard->child_events, POLLIN, 0}, {fd, POLLIN, 0}};
  poll(fds, G_N_ELEMENTS(fds), -1);
  struct signalfd_siginfo event;
  (void)!read(guard->child_events, &event, sizeof event);
}

/* Returns NULL when the command has ended, or the reason why it must be stopped. Helpers that outlive it,
 * as in `tar cf >(gzip >file)`, get one grace period to finish. */
static const char *watch_command(LockGuard *guard) {
  gint64 finished_ms = LOCK_NEVER;
  while (reap(guard) && lock_now_ms() < finished_ms) {
    if (guard->command == 0 && !WIFEXITED(guard->status))
      return NULL;
    if (guard->command == 0 && finished_ms == LOCK_NEVER)
      finished_ms = lock_now_ms() + guard->grace_ms;
    const gint64 stop_ms = guard->deadline_ms - guard->grace_ms;
    if (guard->stop_request != NULL)
      return guard->stop_request;
    if (lock_now_ms() >= stop_ms)
      return "no renewal of the etcd lease was confirmed in time";
    await_event(guard, MIN(stop_ms, finished_ms), guard->pipe[0]);
    guint8 number = 0;
    if (read(guard->pipe[0], &number, 1) == 0)
      return "the supervisor was killed";
    if (number != 0 && guard->command != 0)
      kill(guard->command, number);
  }
  return NULL;
}

static void stop_descendants(LockGuard *guard) {
  const gint64 graceful_ms = lock_now_ms() + guard->grace_ms, deadline_ms = guard->deadline_ms;
  const gint64 kill_ms = MIN(graceful_ms, deadline_ms);
  if (reap(guard) && lock_now_ms() < kill_ms)
    lock_signal_descendants(SIGTERM);
  while (reap(guard) && lock_now_ms() < kill_ms)
    await_event(guard, kill_ms, -1);
  kill_descendants(guard);
}

/* posix_spawn(3) would wait for the execve, which may access the mount. */
static pid_t start_command(char **command) {
  const pid_t parent = getpid(), child = fork();
  if (child != 0)
    return child;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent)
    _exit(CLI_CHILD_NOT_STARTED);
  cli_child_execute(command);
}

G_GNUC_NORETURN static void run_guard(LockGuard *guard, char **command) {
  sigset_t all, child_ended;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, NULL);
  sigemptyset(&child_ended);
  sigaddset(&child_ended, SIGCHLD);
  close(guard->pipe[1]);
  if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
      (guard->timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC)) < 0 ||
      (guard->child_events = signalfd(-1, &child_ended, SFD_CLOEXEC | SFD_NONBLOCK)) < 0 ||
      (guard->command = start_command(command)) < 0) {
    cli_error("lock: cannot start %s: %s", command[0], g_strerror(errno));
    guard->status = W_EXITCODE(CLI_CHILD_NOT_STARTED, 0);
    _exit(0);
  }
  setsid(); /* A SIGKILL or SIGSTOP for the caller's process group must spare the guard. */
  guard->stop_reason = watch_command(guard);
  guard->has_leftovers = guard->stop_reason == NULL && guard->status == 0 && reap(guard);
  stop_descendants(guard);
  _exit(0);
}

/* ---- The supervisor ---- */

LockGuard *lock_guard_start(char **command, gint64 deadline_ms, gint64 grace_ms) {
  LockGuard *guard =
      mmap(NULL, sizeof *guard, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (guard == MAP_FAILED || pipe2(guard->pipe, O_CLOEXEC | O_NONBLOCK) != 0 ||
      prctl(PR_SET_CHILD_SUBREAPER, 1) != 0)
    return NULL;
  guard->deadline_ms = deadline_ms;
  guard->grace_ms = grace_ms;
  cli_child_block_signals(&guard->blocked);
  const pid_t pid = fork();
  if (pid == 0)
    run_guard(guard, command);
  guard->pid = pid;
  return pid > 0 ? guard : NULL;
}

static void wake_guard(const LockGuard *guard, int signal_number) {
  (void)!write(guard->pipe[1], &(guint8){(guint8)signal_number}, 1);
}

void lock_guard_extend(LockGuard *guard, gint64 deadline_ms) {
  guard->deadline_ms = deadline_ms;
}

void lock_guard_stop(LockGuard *guard, const char *reason) {
  guard->stop_request = reason;
  wake_guard(guard, 0);
}

const char *lock_guard_wait(LockGuard *guard, int *out_status) {
  int status = 0;
  while (waitpid(guard->pid, &status, WNOHANG) == 0) {
    siginfo_t info;
    const int number = sigwaitinfo(&guard->blocked, &info);
    if (number > 0 && number != SIGCHLD &&
        !(cli_child_is_from_terminal(&info) && getpgid(guard->command) == getpgrp()))
      wake_guard(guard, number);
  }
  if (status != 0)
    kill_descendants(guard);
  pthread_sigmask(SIG_UNBLOCK, &guard->blocked, NULL);
  if (guard->has_leftovers)
    cli_error("lock: warning: the command left processes running, which were stopped");
  *out_status = guard->status;
  return status != 0 ? "the guard process was killed" : guard->stop_reason;
}
