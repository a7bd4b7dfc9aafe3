/* remount.c - serves `mount -o remount`, which switches a mount between read-only and read-write.
 *
 * The kernel enforces the flags that a remount changes, so the daemon takes no part in it. mount(8)
 * passes the options of the fstab entry or of the mount table together with those of its command
 * line, and it omits a flag such as noexec to turn it off.
 */
#include "fs/cli/client/daemon.h"
#include "fs/cli/common/error.h"
#include "fs/cli/mounting/mounting.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"

#include <errno.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>

static const struct {
  const char *on, *off;
  unsigned long flag;
} switches[] = {
    {"ro", "rw", MS_RDONLY},
    {"nosuid", "suid", MS_NOSUID},
    {"nodev", "dev", MS_NODEV},
    {"noexec", "exec", MS_NOEXEC},
};

/* Applies `item` to *flags. Returns FALSE if it is not one of the switches. */
static gboolean apply_switch(const char *item, unsigned long *flags) {
  for (gsize i = 0; i < G_N_ELEMENTS(switches); i++) {
    if (strcmp(item, switches[i].on) == 0)
      *flags |= switches[i].flag;
    else if (strcmp(item, switches[i].off) == 0)
      *flags &= ~switches[i].flag;
    else
      continue;
    return TRUE;
  }
  return FALSE;
}

/* Returns TRUE if the mount table shows the option `item` for the mount. */
static gboolean is_in_effect(const char *item, const QfsMount *present, const struct statvfs *st) {
  g_auto(GStrv) options = g_strsplit(present->options, ",", -1);
  return g_strv_contains((const char *const *)options, item) ||
         (strcmp(item, "noatime") == 0 && (st->f_flag & ST_NOATIME) != 0) ||
         (strcmp(item, "nodiratime") == 0 && (st->f_flag & ST_NODIRATIME) != 0);
}

/* Returns TRUE if the first of `items` asks for access times although the mount has turned them off,
 * and no later one cancels it. */
static gboolean enables_atime(char **items, const struct statvfs *st) {
  const char *item = items[0];
  return (strcmp(item, "atime") == 0 || strcmp(item, "relatime") == 0 ||
          strcmp(item, "strictatime") == 0) &&
         (st->f_flag & ST_NOATIME) != 0 && !g_strv_contains((const char *const *)items, "noatime");
}

/* Checks that the daemon at `path` may write. A daemon that was started with `ro` has opened its
 * store for reading, and with etcd it has not proved that it owns the bucket. */
static gboolean check_daemon_writes(const char *path) {
  g_autoptr(CliDaemon) daemon = cli_daemon_at(path, NULL);
  if (daemon != NULL && !daemon->was_started_read_only)
    return TRUE;
  cli_error("cannot make %s writable, because %s; unmount the store and mount it again", path,
            daemon != NULL ? "its daemon was started with the option ro"
                           : "the status of its daemon cannot be read");
  return FALSE;
}

/* Checks that the store at `path` uses the embedded engine. With fsname=, the mount table does not tell. */
static gboolean check_suid_is_safe(const char *path) {
  g_autoptr(CliDaemon) daemon = cli_daemon_at(path, NULL);
  if (daemon != NULL && !daemon->is_multihost)
    return TRUE;
  cli_error(
      "cannot remount %s: %s", path,
      daemon != NULL
          ? QFS_OPTIONS_NO_SUID
          : "allow_suid requires the embedded engine, and the status of the daemon cannot be read");
  return FALSE;
}

int cli_remount(const char *mountpoint, const char *list) {
  g_autofree char *path = qfs_mountpoint_resolve(mountpoint);
  g_autoptr(QfsMount) present = qfs_mounts_find(path);
  struct statvfs st;
  if (!qfs_mount_is_ours(present)) {
    cli_error("cannot remount %s: no store is mounted there", path);
    return CLI_USAGE;
  }
  if (statvfs(path, &st) != 0) {
    cli_error("cannot remount %s: %s", path, g_strerror(errno));
    return CLI_FAILED;
  }
  /* nosuid and nodev are the defaults of FUSE, so an fstab entry does not turn them off by omitting
   * them. The kernel keeps the atime flags if none is given. */
  unsigned long flags =
      (st.f_flag & ST_NOSUID ? MS_NOSUID : 0) | (st.f_flag & ST_NODEV ? MS_NODEV : 0);
  g_auto(GStrv) items = qfs_options_split(list);
  g_autoptr(QfsOptions) options = qfs_options_new();
  g_autoptr(GString) unapplied = g_string_new(NULL);
  for (char **item = items; *item != NULL; item++) {
    g_autoptr(GError) error = NULL;
    if (strcmp(*item, "remount") == 0 || apply_switch(qfs_options_kernel_name(*item), &flags) ||
        is_in_effect(*item, present, &st))
      continue;
    if (!qfs_options_add(options, *item, &error)) {
      cli_error("%s", error->message);
      return CLI_USAGE;
    }
    if (qfs_options_is_ignored(*item) && !enables_atime(item, &st))
      continue;
    g_autofree char *name = qfs_options_name_of(*item);
    g_string_append_printf(unapplied, ", %s", name);
  }
  if ((flags & MS_NOSUID) == 0 && (st.f_flag & ST_NOSUID) != 0 && !check_suid_is_safe(path))
    return CLI_USAGE;
  if ((flags & MS_RDONLY) == 0 && (st.f_flag & ST_RDONLY) != 0 && !check_daemon_writes(path))
    return CLI_FAILED;
  if (mount(NULL, path, NULL, MS_REMOUNT | flags, NULL) != 0) {
    cli_error("cannot remount %s: %s", path,
              errno == EBUSY ? "a file is open for writing, or was deleted while it is open; close "
                               "it and try again"
                             : g_strerror(errno));
    return CLI_FAILED;
  }
  cli_warn_unsupported(options);
  if (unapplied->len > 0)
    cli_error("a remount leaves these options as they were: %s; to change them, use 'quorumfs "
              "config', or unmount and mount again",
              unapplied->str + 2);
  return CLI_OK;
}
