/* umount.c - the `quorumfs umount` command. It unmounts a store and waits until the daemon has
 * closed it, so that the next mount does not find the store locked.
 *
 * A bind mount would keep the store open. The command therefore refuses while a subdirectory is
 * bind-mounted. If the whole store is, it unmounts first and then reports that.
 */
#include "fs/cli/client/control_files.h"
#include "fs/cli/client/daemon.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/common/store_choice.h"
#include "fs/cli/mounting/mounting.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/mount_users.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"
#include "fs/daemon/remount.h"
#include "fs/daemon/utab.h"
#include "fs/daemon/watchdog.h"
#include "fs/util/shell.h"
#include "storage/os/process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXIT_WAIT_MS 30000
#define POLL_MS 200
#define ETCD_ENDS_MS 10000
#define BUSY_TIMEOUT_US (100 * 1000)
#define RECORDING_TIMEOUT_US (5 * G_USEC_PER_SEC)
#define WATCHERS_TIMEOUT_US (10 * G_USEC_PER_SEC)

/* Observes a daemon across an unmount. A descriptor is -1 if it is not available. */
typedef struct {
  int pid;
  int pidfd;        /* Becomes readable when the daemon exits. */
  int inotify;      /* Reports IN_UNMOUNT when the kernel releases the filesystem's last mount. */
  gboolean is_gone; /* That report has been read. */
} DaemonWatch;

static void daemon_watch_clear(DaemonWatch *watch) {
  if (watch->pidfd >= 0)
    close(watch->pidfd);
  if (watch->inotify >= 0)
    close(watch->inotify);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(DaemonWatch, daemon_watch_clear)

/* Starts observing the daemon of `mount`. The mount is accessed only if `answers` is set. */
static DaemonWatch watch_daemon(const QfsMount *mount, gboolean answers) {
  DaemonWatch watch = {.pidfd = -1, .inotify = -1};
  if (!answers)
    return watch;
  /* The control files are out of reach in another user's mount and in a bound subdirectory. */
  g_autoptr(CliDaemon) daemon = cli_daemon_at(mount->path, NULL);
  watch.pid = daemon != NULL ? daemon->pid : qfs_remount_daemon(mount);
  if (watch.pid > 0)
    watch.pidfd = (int)syscall(SYS_pidfd_open, watch.pid, 0);
  const int inotify = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
  if (inotify >= 0 && inotify_add_watch(inotify, mount->path, IN_UNMOUNT) >= 0)
    watch.inotify = inotify;
  else if (inotify >= 0)
    close(inotify);
  return watch;
}

/* Returns TRUE if inotify has reported the end of the filesystem's last mount in any namespace. The
 * watch also ends if the mount showed a deleted file or directory, and can then report nothing more. */
static gboolean is_gone_everywhere(DaemonWatch *watch) {
  struct inotify_event event;
  if (watch->inotify >= 0 && read(watch->inotify, &event, sizeof event) == sizeof event) {
    watch->is_gone = (event.mask & IN_UNMOUNT) != 0;
    close(watch->inotify);
    watch->inotify = -1;
  }
  return watch->is_gone;
}

/* Returns TRUE if the daemon is about to exit, because `mount`, which has just been unmounted, was
 * its last one. Only inotify also knows of detached mounts and of those of other users. */
static gboolean was_last_mount(const QfsMount *mount, DaemonWatch *watch) {
  g_autofree char *path = NULL;
  return is_gone_everywhere(watch) ||
         (watch->inotify < 0 && qfs_mount_elsewhere(mount->minor, mount->source, &path) == 0);
}

/* Returns the allocated path of another mount of the same daemon in this mount namespace, or NULL.
 * With `only_partial`, it must be a bind mount of a subdirectory or a file. */
static char *find_sibling(const QfsMount *mount, gboolean only_partial) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *other = g_ptr_array_index(mounts, i);
    if (other->minor == mount->minor && other->id != mount->id &&
        (!only_partial || qfs_mount_is_partial(other)))
      return g_strdup(other->path);
  }
  return NULL;
}

/* Returns TRUE if `mount` is the store's own mount, which is the oldest one of the whole store, or
 * if it covers that mount. */
static gboolean is_original(const QfsMount *mount) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *other = g_ptr_array_index(mounts, i);
    if (other->minor == mount->minor && !qfs_mount_is_partial(other))
      return g_str_equal(other->path, mount->path);
  }
  return FALSE;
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
    cli_fail(CLI_CODE_WARNING,
             "%s: unmounted, but one node could not be closed because its disk is not responding; "
             "the daemon (process %d) will exit when the disk responds",
             path, pid);
    return TRUE;
  }
  if (result != 1)
    cli_error("%s: unmounted, but its daemon (process %d) is still closing the store", path, pid);
  return result == 1;
}

/* Waits until the daemon has stored its postponed truncations, and the refused pages of closed files or
 * else which of them are missing. Returns FALSE if some of that is still only in its memory. */
static gboolean await_recorded_losses(const QfsMount *mount) {
  g_autoptr(CliStore) store = cli_store_at(mount->path);
  const gint64 until_us = g_get_monotonic_time() + RECORDING_TIMEOUT_US;
  for (;; g_usleep(20000)) {
    g_autoptr(json_t) status = cli_read_status(store, NULL);
    const json_t *unstored = json_object_get(status, "unstored_files");
    const gboolean is_known = json_is_integer(unstored);
    if (!is_known || json_integer_value(unstored) == 0)
      return TRUE;
    if (g_get_monotonic_time() > until_us)
      return FALSE;
  }
}

static int report_unrecorded_losses(const QfsMount *mount, gboolean is_unmounted) {
  g_autofree char *path = qfs_shell_word(mount->path), *program = qfs_shell_program();
  if (is_unmounted)
    cli_error("%s: unmounted, but the store could not record a truncation or the changes of a "
              "mapping, so some files will show older bytes or zeros; the log names them",
              mount->path);
  else
    cli_error("cannot unmount %s: the store has yet to record a truncation, or that a file is "
              "incomplete; make it writable, or delete the files that '%s status' names; to "
              "unmount anyway, run: %s umount --lazy %s",
              mount->path, program, program, path);
  return CLI_FAILED;
}

/* Unmounts, retrying briefly while the mount is busy, because programs such as df(1) hold it for
 * a short time. If only `quorumfs watch` and `sync` processes still use the mount after that, they are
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
    /* The process that kept the mount busy may have ended, and queued its pages. */
    qfs_watchdog_await_queued_pages(mount->minor);
  }
}

static void report_users(const QfsMount *mount) {
  g_autoptr(QfsMount) inner = qfs_mounts_find_in(mount);
  if (inner != NULL) {
    cli_refuse(CLI_CODE_BUSY, CLI_REASON_INNER_MOUNT,
               "cannot unmount %s: %s is mounted inside it; unmount that first", mount->path,
               inner->path);
    return;
  }
  g_autofree char *users = qfs_mount_users(mount->minor);
  g_autofree char *path = qfs_shell_word(mount->path);
  g_autofree char *program = qfs_shell_program();
  cli_fail(CLI_CODE_BUSY,
           "cannot unmount %s: it is in use by %s; to detach it anyway, run: %s umount --lazy %s",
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
    return !qfs_ephemeral_has(mount->path);
  g_autofree char *usual = qfs_options_default_store(),
                  *conf = g_build_filename(mount->source, "store.conf", NULL);
  return g_path_is_absolute(mount->source) && strcmp(mount->source, usual) != 0 &&
         access(conf, F_OK) == 0 && !qfs_ephemeral_has(mount->source);
}

/* `is_closed` is set unless the daemon keeps serving open files or other mounts. */
static int confirm(const QfsMount *mount, const char *options, gboolean is_closed) {
  g_autofree char *path = qfs_shell_word(mount->path),
                  *command = is_closed && must_be_named(mount)
                                 ? qfs_remount_command_with(mount, options)
                                 : NULL;
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_text(result, "mountpoint", mount->path);
  qfs_json_set_text(result, "mount_command", command);
  return command != NULL
             ? cli_confirm(result, "unmounted %s\nmount again with: %s\n", path, command)
             : cli_confirm(result, "unmounted %s\n", path);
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
    cli_fail(CLI_CODE_BUSY,
             "cannot unmount %s: it contains a layer of the overlay filesystem at %s; unmount the "
             "overlay first",
             path, overlay->path);
    return CLI_FAILED;
  }
  /* The next command of a script may copy or delete the store's directory, so success must mean
   * that the store is closed. Another mount of the whole store may be a propagated copy that
   * vanishes with this one, so it can only be reported afterwards. */
  const gboolean must_close = !lazy && !stale && is_original(mount);
  g_autofree char *part = must_close ? find_sibling(mount, TRUE) : NULL;
  if (part != NULL) {
    cli_fail(CLI_CODE_BUSY, "cannot unmount %s: a part of it is mounted at %s; unmount that first",
             path, part);
    return CLI_FAILED;
  }
  /* Read the saved mount options now, because unmounting an etcd store deletes them. */
  g_autofree char *options = qfs_remount_options(mount);
  g_auto(DaemonWatch) watch = watch_daemon(mount, answers && !stale);
  g_autofree char *sibling = find_sibling(mount, FALSE);
  gboolean stays_mounted = sibling != NULL || qfs_mount_is_partial(mount);
  g_autoptr(GError) error = NULL;
  if (answers)
    qfs_watchdog_await_queued_pages(mount->minor);
  const gboolean loses_data = answers && !stale && !stays_mounted && !await_recorded_losses(mount);
  if (loses_data && !lazy)
    return report_unrecorded_losses(mount, FALSE);
  if (!unmount_with_retries(mount, lazy || stale, &error)) {
    if (g_error_matches(error, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_BUSY))
      report_users(mount);
    else
      cli_error("%s", error->message);
    return CLI_FAILED;
  }
  const gboolean can_wait = watch.pidfd >= 0 && !lazy;
  /* Mount propagation may have removed the other mounts too. */
  stays_mounted = stays_mounted && !(can_wait && was_last_mount(mount, &watch));
  if (stale)
    qfs_utab_remove(path);
  if (stale || stays_mounted)
    qfs_mountpoint_remove_marked(path);
  g_autofree char *remaining = must_close && stays_mounted ? find_sibling(mount, FALSE) : NULL;
  if (remaining != NULL) {
    cli_fail(CLI_CODE_BUSY,
             "%s: unmounted, but the mount at %s keeps the store open; unmount that too", path,
             remaining);
    return CLI_FAILED;
  }
  const gboolean closes = must_close || (!lazy && !stays_mounted);
  if (can_wait && closes &&
      ((!is_gone_everywhere(&watch) && report_other_namespace(mount, watch.pidfd, watch.pid)) ||
       !wait_for_end(watch.pidfd, path, watch.pid)))
    return CLI_FAILED;
  if (stale && qfs_mount_is_etcd(mount))
    qfs_remount_forget(path, qfs_remount_daemon(mount));
  return loses_data ? report_unrecorded_losses(mount, TRUE) : confirm(mount, options, closes);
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

/* Unlike `quorumfs umount`, this unmounts whenever umount(8) alone would. */
static int unmount_for_umount8(const QfsMount *mount, gboolean lazy, gboolean force) {
  const char *path = mount->path;
  const gboolean answers =
      !lazy && cli_probe(path) != CLI_PROBE_TIMEOUT && !qfs_mountpoint_is_dead(path);
  g_auto(DaemonWatch) watch = watch_daemon(mount, answers);
  g_autoptr(GError) error = NULL;
  if (!lazy && !force)
    qfs_watchdog_await_queued_pages(mount->minor);
  const gboolean is_recorded = !answers || force || await_recorded_losses(mount);
  const gboolean is_forced = force && umount2(path, MNT_FORCE | UMOUNT_NOFOLLOW) == 0;
  if (!is_forced && !qfs_mountpoint_unmount(path, lazy, &error)) {
    cli_error("%s", error->message);
    return CLI_FAILED;
  }
  if (!answers) /* Otherwise the daemon does this when it ends. */
    qfs_utab_remove(path);
  if (watch.pidfd < 0 || !was_last_mount(mount, &watch))
    return CLI_OK;
  if (!wait_for_end(watch.pidfd, path, watch.pid))
    return CLI_FAILED;
  return is_recorded ? CLI_OK : report_unrecorded_losses(mount, TRUE);
}

int cli_umount_for_umount8(int argc, char **argv) {
  gboolean lazy = FALSE, force = FALSE, or_read_only = FALSE, is_valid = TRUE;
  const char *target = NULL, *namespace = NULL;
  /* The leading '-' returns the mount point as option 1, even if POSIXLY_CORRECT is set. */
  for (int option; (option = getopt(argc, argv, "-:cflnrvt:N:")) != -1;) {
    lazy |= option == 'l';
    force |= option == 'f';
    or_read_only |= option == 'r';
    is_valid &= option != '?' && option != ':' && (option != 1 || target == NULL);
    target = option == 1 ? optarg : target;
    namespace = option == 'N' ? optarg : namespace;
  }
  if (!is_valid || target == NULL) {
    cli_error("usage: umount.fuse.quorumfs MOUNTPOINT [-flnrv] [-N NAMESPACE] [-t TYPE]");
    return CLI_USAGE;
  }
  if (namespace != NULL && setns(open(namespace, O_RDONLY | O_CLOEXEC), CLONE_NEWNS) != 0) {
    cli_error("cannot enter the mount namespace %s: %s", namespace, g_strerror(errno));
    return CLI_FAILED;
  }
  /* umount(8) passes the path from the mount table. Resolving it could block on a hung daemon. */
  g_autofree char *path = g_canonicalize_filename(target, NULL);
  g_autoptr(QfsMount) present = qfs_mounts_find(path);
  if (!qfs_mount_is_ours(present)) {
    cli_error("%s: no quorumfs store is mounted there", path);
    return CLI_FAILED;
  }
  leave_mount();
  const int status = unmount_for_umount8(present, lazy, force);
  return status != CLI_OK && or_read_only ? cli_remount(path, "remount,ro") : status;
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
          "mount of a crashed daemon.",
      .description =
          "The default MOUNTPOINT is $QUORUMFS, or else the mount that contains the working\n"
          "directory, or else your only mount.\n",
      .min = 0,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  qfs_watchdog_abort_dead_mounts();
  g_autofree char *chosen = cli_choose_mount("umount", arguments[0], CLI_INTERRUPTS);
  if (chosen == NULL)
    return CLI_USAGE;
  CliPath *resolved = cli_resolve(chosen, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  if (resolved == NULL)
    return CLI_FAILED;
  g_autofree char *path = g_strdup(resolved->absolute);
  cli_path_free(resolved); /* Its descriptors would keep the mount busy. */
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  if (!qfs_mount_is_ours(mount)) {
    cli_fail(CLI_CODE_OUTSIDE, "%s: no quorumfs store is mounted there", path);
    return CLI_FAILED;
  }
  if (geteuid() != 0 && mount->uid != geteuid()) {
    cli_fail(CLI_CODE_DENIED, "%s: only root and the user who mounted the store may unmount it",
             path);
    return CLI_FAILED;
  }
  leave_mount();
  return unmount(mount, lazy);
}
