/* mounting.h - checks and mounts a store, for `mount`, `with` and `copy`.
 *
 * Errors: a function that returns an exit status or FALSE has printed its error.
 */
#pragma once

#include "cluster/settings.h"
#include "fs/daemon/options.h"

typedef struct {
  char **lists; /* The arguments of all -o options. */
  gboolean foreground, reuse, create;
  gboolean is_for_mount8; /* See cli_mount_for_mount8. */
  gboolean existing;
  QfsSettings initial; /* See cli_mount_for_command. */
  pid_t *out_child;    /* Receives the daemon's PID for cli_mount_for_command; otherwise NULL. */
} CliMountRequest;

/* Mounts a store at the path `given`. Returns an exit status. */
int cli_mount_at(const CliMountRequest *flags, const char *given);
/* Mounts a store for the duration of one command. The effect is that of `quorumfs mount -q
 * -o LIST PATH`, except that the daemon is a child process that exits when this process
 * does. If `existing` is set, a missing store is an error and is not created. Returns the exit
 * status of the mount. *out_daemon receives the daemon's PID, or 0 if no daemon was started.
 * If the mount creates a store in etcd, `initial` has the settings that LIST does not name. */
int cli_mount_for_command(const char *list, gboolean existing, const QfsSettings *initial,
                          const char *path, pid_t *out_daemon);
/* Prints a warning for each of the given options that is accepted but not supported. */
void cli_warn_unsupported(const QfsOptions *options);
/* Checks that the kernel and fusermount3 will allow this user to mount, so that a problem is
 * reported before a store is created. Otherwise prints the remedy and returns FALSE. */
gboolean cli_check_fuse(const QfsOptions *options, const char *mountpoint);
/* Serves `mount -o remount` for the store at `mountpoint`. `list` holds the comma-separated options
 * that mount(8) passes. Changes the flags ro, nosuid, nodev and noexec, and warns about other
 * options. Prints any error, after which the mount is unchanged, and returns an exit status. */
int cli_remount(const char *mountpoint, const char *list);
