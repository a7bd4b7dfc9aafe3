/* probe.c - checks whether the daemon of a mount responds. Diagnostic commands do this before
 * they access the mount.
 *
 * A system call that the daemon has received but does not answer cannot be interrupted, not even
 * by kill -9. A child process therefore makes the call, and the command continues if the child
 * takes too long.
 */
#include "fs/cli/client/probe.h"
#include "fs/cli/client/failure.h"
#include "fs/daemon/daemon.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/remount.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define ANSWER_MS 2500
#define POLL_MS 50

QfsMount *cli_mount_of(const char *path) {
  /* GLib would start from $PWD, which may lead through a symbolic link in another mount. */
  g_autofree char *here = getcwd(NULL, 0), *absolute = g_canonicalize_filename(path, here);
  g_autoptr(GPtrArray) mounts = qfs_mounts_of_process("self");
  const char *best = NULL;
  guint top = 0; /* The last mount at `best`, which hides the others. */
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    const gsize len = strlen(mount->path);
    if (qfs_mount_is_ours(mount) && strncmp(absolute, mount->path, len) == 0 &&
        (absolute[len] == '/' || absolute[len] == '\0') && (best == NULL || len >= strlen(best)))
      best = mount->path;
    if (g_strcmp0(mount->path, best) == 0)
      top = i;
  }
  return best != NULL ? g_ptr_array_steal_index(mounts, top) : NULL;
}

/* Returns the PID of the mount's daemon, or 0 if it is unknown or has exited. */
static int daemon_of(const QfsMount *mount) {
  const int pid = qfs_remount_daemon(mount);
  return pid > 0 && kill(pid, 0) == 0 ? pid : 0;
}

static gboolean fail_as_stopped(const char *where, int pid, GError **error) {
  return cli_set_failure(
      error, CLI_CODE_NO_ANSWER, CLI_REASON_NONE,
      "%s: the daemon (process %d) is suspended; resume it with 'kill -CONT %d', or terminate "
      "it with 'kill -9 %d'",
      where, pid, pid, pid);
}

static gboolean fail_as_silent(const char *path, GError **error) {
  g_autoptr(QfsMount) mount = cli_mount_of(path);
  const int pid = mount != NULL ? daemon_of(mount) : 0;
  const char *where = mount != NULL ? mount->path : path;
  if (pid == 0)
    return cli_set_failure(error, CLI_CODE_NO_ANSWER, CLI_REASON_NONE,
                           "%s: the daemon is not responding", where);
  if (qfs_process_is_stopped(pid))
    return fail_as_stopped(where, pid, error);
  return cli_set_failure(
      error, CLI_CODE_NO_ANSWER, CLI_REASON_NONE,
      "%s: the daemon (process %d) is not responding; terminate it with 'kill -9 %d' and "
      "mount again; no acknowledged write will be lost",
      where, pid, pid);
}

CliProbeResult cli_probe_for(const char *path, int wait_ms) {
  const pid_t child = fork();
  if (child == 0) {
    /* The child may outlive the command, so it must not hold the command's output pipe open. */
    close_range(0, ~0u, 0);
    struct stat st;
    /* The kernel may answer stat(2) from its cache, but statfs(2) always goes to the daemon. */
    struct statfs fs;
    _exit(stat(path, &st) == 0 && statfs(path, &fs) == 0 ? 0 : 1);
  }
  if (child < 0)
    /* fork failed, so skip the check and let the command access the mount directly. */
    return CLI_PROBE_OK;
  const int pidfd = (int)syscall(SYS_pidfd_open, child, 0);
  struct pollfd poll_fd = {.fd = pidfd, .events = POLLIN};
  gboolean is_late = pidfd >= 0;
  /* Count short polls instead of elapsed time, so that a pause of the whole machine uses up only
   * one poll. */
  for (int polls = wait_ms / POLL_MS; is_late && polls > 0; polls--)
    is_late = poll(&poll_fd, 1, POLL_MS) == 0;
  if (pidfd >= 0)
    close(pidfd);
  if (is_late) {
    kill(child, SIGKILL); /* The child may remain blocked until the daemon exits. */
    return CLI_PROBE_TIMEOUT;
  }
  int status = 0;
  waitpid(child, &status, 0);
  return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? CLI_PROBE_OK : CLI_PROBE_ERROR;
}

CliProbeResult cli_probe(const char *path) {
  return cli_probe_for(path, ANSWER_MS);
}

gboolean cli_probe_check_responsive(const char *path, GError **error) {
  return cli_probe(path) != CLI_PROBE_TIMEOUT || fail_as_silent(path, error);
}

gboolean cli_probe_check_running(const char *path, GError **error) {
  g_autoptr(QfsMount) mount = cli_mount_of(path);
  const int pid = mount != NULL ? daemon_of(mount) : 0;
  const gint64 until_us = g_get_monotonic_time() + ANSWER_MS * 1000;
  while (pid != 0 && qfs_process_is_stopped(pid)) {
    if (g_get_monotonic_time() >= until_us)
      return fail_as_stopped(mount->path, pid, error);
    g_usleep(POLL_MS * 1000);
  }
  return TRUE;
}

char *cli_as_mountpoint(const char *path) {
  g_autofree char *absolute = g_canonicalize_filename(path, NULL);
  g_autoptr(QfsMount) mount = cli_mount_of(absolute);
  return mount != NULL && strcmp(mount->path, absolute) == 0 ? g_steal_pointer(&absolute) : NULL;
}

char *cli_example_mount(void) {
  const char *variable = g_getenv("QUORUMFS");
  char *example = variable != NULL ? cli_as_mountpoint(variable) : NULL;
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = 0; example == NULL && i < mounts->len; i++) {
    const QfsMount *mount = mounts->pdata[i];
    if (mount->uid == geteuid() && !qfs_mount_is_partial(mount) && !qfs_ephemeral_has(mount->path))
      example = g_strdup(mount->path);
  }
  return example;
}
