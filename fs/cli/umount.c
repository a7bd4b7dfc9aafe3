/* umount.c - the `quorumfs umount` command. It unmounts a store and waits until the daemon has
 * closed it, so that the next mount does not find the store locked. */
#include "fs/cli/cli.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/mount_users.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"
#include "fs/daemon/remount.h"
#include "fs/daemon/watchdog.h"
#include "fs/util/shell.h"
#include "storage/files/exiting_process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXIT_WAIT_MS 30000
#define POLL_MS 200
#define ETCD_ENDS_MS 10000
#define BUSY_TIMEOUT_US (100 * 1000)
#define WATCHERS_TIMEOUT_US (10 * G_USEC_PER_SEC)

/* Returns a descriptor that becomes readable when process `pid` exits. Returns -1 if the process
 * has already exited or is not visible in this namespace. */
static int watch_process(int pid) {
  if (pid <= 0)
    return -1;
  return (int)syscall(SYS_pidfd_open, pid, 0);
}

/* Waits for the daemon to exit. If the daemon is still closing the store after EXIT_WAIT_MS,
 * prints an error and returns FALSE. If only an unresponsive disk keeps the exiting daemon
 * alive, prints a warning and returns TRUE. */
static gboolean wait_for_end(int pidfd, const char *path, int pid) {
  struct pollfd poll_fd = {.fd = pidfd, .events = POLLIN};
  const gint64 until_us = g_get_monotonic_time() + (gint64)EXIT_WAIT_MS * 1000;
  int result = 0;
  while (result != 1 && g_get_monotonic_time() < until_us && !qfs_process_is_exiting(pid))
    result = poll(&poll_fd, 1, POLL_MS);
  if (result != 1)
    /* The remaining threads of a dying daemon usually exit during this last poll. */
    result = poll(&poll_fd, 1, POLL_MS);
  if (result != 1 && qfs_process_is_exiting(pid)) {
    cli_error("%s: unmounted, but one node could not be closed because its disk is not responding; "
              "the daemon (process %d) will exit when the disk responds",
              path, pid);
    return TRUE;
  }
  if (result != 1)
    cli_error("%s: unmounted, but its daemon (process %d) is still closing the store", path, pid);
  return result == 1;
}

/* Unmounts, retrying briefly while the mount is busy, because programs such as df(1) hold it for
 * a short time. If only `quorumfs watch` processes still use the mount after that, they are
 * asked to exit. */
static gboolean unmount_with_retries(const QfsMount *mount, gboolean lazy, GError **error) {
  const char *path = mount->path;
  gint64 until_us = g_get_monotonic_time() + BUSY_TIMEOUT_US;
  gboolean has_asked = FALSE;
  for (;;) {
    GError *failure = NULL;
    if (qfs_mountpoint_unmount(path, lazy, &failure))
      return TRUE;
    const gboolean is_busy =
        g_error_matches(failure, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_BUSY);
    if (is_busy && !has_asked && g_get_monotonic_time() > until_us) {
      has_asked = TRUE;
      until_us += qfs_mount_end_watchers(mount->minor) ? WATCHERS_TIMEOUT_US : 0;
    }
    if (!is_busy || g_get_monotonic_time() > until_us) {
      g_propagate_error(error, failure);
      return FALSE;
    }
    g_error_free(failure);
    g_usleep(10000);
  }
}

static void report_users(const QfsMount *mount) {
  g_autoptr(QfsMount) inner = qfs_mounts_find_in(mount);
  if (inner != NULL) {
    cli_error("cannot unmount %s: %s is mounted inside it; unmount that first", mount->path,
              inner->path);
    return;
  }
  g_autofree char *users = qfs_mount_users(mount->minor);
  g_autofree char *path = qfs_shell_word(mount->path);
  g_autofree char *program = qfs_shell_program();
  cli_error("cannot unmount %s: it is in use by %s; to detach it anyway, run: %s umount --lazy %s",
            mount->path, users != NULL ? users : "a process that you are not permitted to inspect",
            program, path);
}

/* Prints an error and returns TRUE if the store is still mounted in another mount namespace,
 * which keeps the daemon running.
 *
 * Mounts are matched by device number and source. All etcd mounts have the same source, so an
 * unrelated new mount that reused the device number can match too. For an etcd mount, the match
 * is therefore ignored if the daemon exits within ETCD_ENDS_MS.
 */
static gboolean report_other_namespace(const QfsMount *mount, int pidfd, int daemon_pid) {
  g_autofree char *there = NULL;
  int pid = qfs_mount_elsewhere(mount->minor, mount->source, &there);
  struct pollfd daemon = {.fd = pidfd, .events = POLLIN};
  if (pid == 0 || (qfs_mount_is_etcd(mount) && poll(&daemon, 1, ETCD_ENDS_MS) > 0))
    return FALSE;
  /* Remove the mount point if quorumfs created it and marked it for removal, so that nothing is
   * written to the underlying directory. Removing the directory also detaches the mounts on it
   * in other namespaces. */
  qfs_mountpoint_remove_marked(mount->path);
  g_clear_pointer(&there, g_free);
  if ((pid = qfs_mount_elsewhere(mount->minor, mount->source, &there)) == 0)
    return FALSE;
  g_autofree char *path = qfs_shell_word(there);
  cli_error("%s: unmounted here, but still mounted in the mount namespace of process %d; stop the "
            "daemon with 'kill %d', or unmount it there with: nsenter -t %d -m umount %s",
            mount->path, pid, daemon_pid, pid, path);
  return TRUE;
}

/* Returns TRUE if the user must name this store to mount it again, because a mount without
 * options would select the default store. Returns FALSE for a temporary store, which is not
 * meant to be mounted again. */
static gboolean must_be_named(const QfsMount *mount) {
  if (qfs_mount_is_etcd(mount))
    return !qfs_temporary_has(mount->path);
  g_autofree char *usual = qfs_options_default_store(),
                  *conf = g_build_filename(mount->source, "store.conf", NULL);
  return g_path_is_absolute(mount->source) && strcmp(mount->source, usual) != 0 &&
         access(conf, F_OK) == 0 && !qfs_temporary_has(mount->source);
}

static void print_remount_command(const QfsMount *mount, const char *options) {
  if (!must_be_named(mount))
    return;
  g_autofree char *command = qfs_remount_command_with(mount, options),
                  *line = g_strdup_printf("mount again with: %s\n", command);
  cli_print(line);
}

static int unmount(const QfsMount *mount, gboolean lazy) {
  const char *path = mount->path;
  const gboolean answers = cli_check_responsive("umount", path);
  if (!answers && !lazy)
    return CLI_FAILED;
  const gboolean stale = answers && qfs_mountpoint_is_dead(path);
  /* Refuse to unmount a store that holds a layer of an overlay file system. The kernel would
   * detach the mount, but the overlay would keep the daemon running. */
  g_autoptr(QfsMount) overlay = lazy || stale ? NULL : qfs_mounts_find_overlay(mount);
  if (overlay != NULL) {
    cli_error("cannot unmount %s: it contains a layer of the overlay filesystem at %s; unmount the "
              "overlay first",
              path, overlay->path);
    return CLI_FAILED;
  }
  /* Read the saved mount options now, because unmounting an etcd store deletes them. */
  g_autofree char *options = qfs_remount_options(mount);
  int pid = 0;
  if (answers && !stale)
    cli_read_daemon(path, &pid, NULL);
  const int pidfd = watch_process(pid);
  g_autoptr(GError) error = NULL;
  int status = CLI_OK;
  if (!unmount_with_retries(mount, lazy || stale, &error)) {
    status = CLI_FAILED;
    if (g_error_matches(error, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_BUSY))
      report_users(mount);
    else
      cli_error("%s", error->message);
  } else if (pidfd >= 0 && !lazy &&
             (report_other_namespace(mount, pidfd, pid) || !wait_for_end(pidfd, path, pid))) {
    status = CLI_FAILED;
  }
  if (pidfd >= 0)
    close(pidfd);
  if (status == CLI_OK && stale)
    qfs_mountpoint_remove_marked(path);
  if (status == CLI_OK && stale && qfs_mount_is_etcd(mount))
    qfs_remount_forget(path, qfs_remount_daemon(mount));
  if (status == CLI_OK && !lazy)
    print_remount_command(mount, options);
  return status;
}

/* Moves the working directory and standard input away from the mount. If this command was
 * started inside the mount, either of them would keep the mount busy. */
static void leave_mount(void) {
  const int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
  if (chdir("/") != 0 || nothing < 0)
    return; /* If the mount stays busy, the error message will name this process. */
  dup2(nothing, STDIN_FILENO);
  close(nothing);
}

int cli_umount(int argc, char **argv) {
  gboolean lazy = FALSE;
  const GOptionEntry entries[] = {
      {"lazy", 'l', 0, G_OPTION_ARG_NONE, &lazy,
       "detach now, and close the store when no file is open", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "[MOUNTPOINT]",
      .summary =
          "Unmount a store and wait until its daemon has closed it. This also cleans up the\n"
          "mount of a crashed daemon, and stops any 'quorumfs watch' on the store. For a\n"
          "store other than the default one, it prints the command that mounts it again.",
      .description =
          "The default MOUNTPOINT is $QUORUMFS, or else the mount that contains the working\n"
          "directory, or else your only mount.\n"
          "\n"
          "Exit status:\n"
          "  0  the store was unmounted\n"
          "  1  failure\n"
          "  2  usage error, or no store could be chosen",
      .min = 0,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  qfs_watchdog_abort_dead_mounts();
  g_autofree char *chosen = cli_choose_mount("umount", arguments[0], CLI_DISRUPTS);
  if (chosen == NULL)
    return CLI_USAGE;
  g_autofree char *path = qfs_mountpoint_resolve(chosen);
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  if (!qfs_mount_is_ours(mount)) {
    cli_error("%s: no quorumfs store is mounted there", path);
    return CLI_FAILED;
  }
  if (geteuid() != 0 && mount->uid != geteuid()) {
    cli_error("%s: only root and the user who mounted the store may unmount it", path);
    return CLI_FAILED;
  }
  leave_mount();
  return unmount(mount, lazy);
}
